// The options of the cluster: the first part of the table of all options.
#include <array>

#include "daemon/base/limits.hpp"
#include "daemon/config/option_rows.hpp"
#include "daemon/config/syntax.hpp"

namespace ringside::config {
namespace {

const std::array rows = {
    Option{.path = RINGSIDE_OPTION(cluster),
           .help = "Name of the cluster. Members with another name are refused. Ringpop calls it the app.",
           .reason = "one cluster on a network needs no name of its own.",
           .check = check_cluster,
           .unit = "NAME"},
    Option{.path = RINGSIDE_OPTION(node.name),
           .help = "Name of this member. The ring hashes it, so it must stay the same after a restart. "
                   "Empty: the host name.",
           .reason = "host names are unique where each host runs one daemon.",
           .check = check_name,
           .unit = "NAME",
           .alias = "name",
           .per_member = true},
    Option{.path = RINGSIDE_OPTION(node.labels),
           .help = "Labels that other members see: at most 5, with keys of up to 32 bytes and values of up "
                   "to 128 bytes.",
           .reason = "ringpop-node drops labels.",
           .check = check_label,
           .per_member = true},
    Option{.path = RINGSIDE_OPTION(node.data_dir),
           .help = "Folder for data that survives a restart: the addresses of the other members, which are "
                   "tried in addition to join.seeds, and keys changed with `ringside keys`. Each member "
                   "needs a folder of its own. It is created if it does not exist. Empty: nothing is stored, "
                   "and keys change only through security.cluster_key_file.",
           .reason = "two members on one machine must not share a folder.",
           .unit = "FOLDER",
           .per_member = true},
    Option{.path = RINGSIDE_OPTION(node.weight),
           .help = "Share of keys relative to other members: 2 gives this member twice the usual share. "
                   "Ringpop has no weights, so the weight must be 1 in a cluster with Ringpop members.",
           .reason = "hosts usually have the same size.",
           .range = {1, limits::weight},
           .unit = "times",
           .per_member = true},
    Option{.path = RINGSIDE_OPTION(listen.api),
           .help = "Addresses of the HTTP API: host:port, unix:/path, or https://host:port for TLS with "
                   "listen.tls.cert.",
           .reason = "only the app and the operator on this host can connect.",
           .check = check_listen_http,
           .unit = "ADDRESS",
           .per_member = true},
    Option{.path = RINGSIDE_OPTION(listen.peer),
           .help = "Address for connections from other members, for gossip and forwarded requests.",
           .reason =
               "loopback needs no key. A cluster of several hosts sets an address that the others can reach.",
           .check = check_listen_peer,
           .unit = "ADDRESS",
           .per_member = true},
    Option{.path = RINGSIDE_OPTION(listen.ingress),
           .help = "Addresses for requests to the apps. The API is not served there. https://host:port uses "
                   "TLS. Empty: none.",
           .reason = "listen.api accepts requests to the apps too. This listener is for clients that must "
                     "not see the API.",
           .check = check_listen_http,
           .unit = "ADDRESS",
           .per_member = true},
    Option{.path = RINGSIDE_OPTION(listen.tchannel),
           .help = "Addresses for TChannel calls to the app, routed by their sk header, and for Ringpop's "
                   "admin calls. Empty: none.",
           .reason = "only TChannel apps and Ringpop's tools need it.",
           .check = check_listen_tchannel,
           .unit = "ADDRESS",
           .per_member = true},
    Option{.path = RINGSIDE_OPTION(listen.telemetry),
           .help = "Addresses for the health pages and /metrics, without authentication. Nothing else is "
                   "served there. https://host:port uses TLS. Empty: these pages are on listen.api only.",
           .reason = "it is for Prometheus and load balancers on other hosts, which have no token.",
           .check = check_listen_http,
           .unit = "ADDRESS",
           .per_member = true},
    Option{
        .path = RINGSIDE_OPTION(listen.dapr),
        .help =
            "Addresses for apps written for Dapr: its HTTP and gRPC API for actors and calls of apps. Both "
            "are served on the same port. Needs state.store. Empty: none.",
        .reason = "only apps that use an SDK of Dapr need it.",
        .check = check_listen_http,
        .unit = "ADDRESS",
        .alias = "dapr",
        .alias_value = dapr_address,
        .per_member = true},
    Option{.path = RINGSIDE_OPTION(listen.tls.cert),
           .help = "PEM file with the server certificate for https:// addresses, followed by its "
                   "intermediate certificates. SIGHUP reloads it.",
           .reason = "addresses of this machine alone need no TLS.",
           .unit = "FILE",
           .per_member = true},
    Option{.path = RINGSIDE_OPTION(listen.tls.key),
           .help = "PEM file with the private key of listen.tls.cert.",
           .reason = "addresses of this machine alone need no TLS.",
           .unit = "FILE",
           .per_member = true},
    Option{.path = RINGSIDE_OPTION(advertise),
           .help = "Address that the other members dial. Empty: listen.peer, or the host's own address when "
                   "that is a wildcard.",
           .reason = "it differs from listen.peer only behind address translation.",
           .check = check_advertise,
           .unit = "ADDRESS",
           .per_member = true},
    Option{.path = RINGSIDE_OPTION(join.seeds),
           .help = "Members to join through: host:port, dns://name:port (all its addresses), srv://name, "
                   "file:path (one a line). Our own address among them is skipped.",
           .reason = "the first member of a cluster has nobody to join.",
           .check = check_seed,
           .unit = "SEED",
           .alias = "join",
           .per_member = true},
    Option{.path = RINGSIDE_OPTION(join.refresh),
           .help = "Interval at which seed names are resolved again.",
           .reason = "it is a common TTL of service records. A file of seeds is read again when it changes.",
           .range = {second, hour}},
    Option{.path = RINGSIDE_OPTION(join.alone),
           .help = "Serve requests even if no seed has answered. By default such a member is not ready. A "
                   "member that is in join.seeds itself then starts a new cluster after 5 s.",
           .reason = "a member with a wrong seed or cluster key would own every key."},
    Option{.path = RINGSIDE_OPTION(join.min_members),
           .help = "Number of members that the ring must have had before this member serves requests.",
           .reason = "a single node must work.",
           .range = {1, 4096},
           .unit = "members"},
    Option{.path = RINGSIDE_OPTION(join.timeout),
           .help = "Exit with an error if no seed has answered, or join.min_members is not reached, within "
                   "this time after the start. 0: keep trying.",
           .reason = "members of a cluster start in any order.",
           .range = {0, 24 * hour}},
    Option{.path = RINGSIDE_OPTION(gossip.period),
           .help = "Minimum time between two pings sent by this member.",
           .reason = "Ringpop's value. Five pings a second find a dead member quickly.",
           .range = {10, minute}},
    Option{.path = RINGSIDE_OPTION(gossip.ping_timeout),
           .help = "Maximum time to wait for the answer to a ping. Where answers are fast, the wait shrinks "
                   "to 300ms.",
           .reason = "Ringpop's value.",
           .range = {10, minute}},
    Option{.path = RINGSIDE_OPTION(gossip.ping_req_timeout),
           .help = "Timeout of an indirect ping. It includes the helper's own ping, so it must not be "
                   "shorter than gossip.ping_timeout.",
           .reason = "Ringpop's value.",
           .range = {10, 5 * minute}},
    Option{.path = RINGSIDE_OPTION(gossip.suspect_timeout),
           .help = "Time that a suspect has to refute before it is declared faulty and its keys move. Until "
                   "other members confirm the suspicion, it has up to six times as long.",
           .reason = "Ringpop's value: 25 periods, enough for a refutation to cross a large cluster.",
           .range = {100, 10 * minute}},
    Option{.path = RINGSIDE_OPTION(gossip.checksum),
           .help = "Format of the membership checksum. All members of a cluster must use the same.",
           .reason = "ringpop-go's checksum covers labels, and names are sent as labels."},
    Option{.path = RINGSIDE_OPTION(gossip.reap.faulty),
           .help = "Time after which a faulty member becomes a tombstone.",
           .reason = "members are still known when a network recovers within an hour.",
           .range = {second, 168 * hour}},
    Option{.path = RINGSIDE_OPTION(gossip.reap.tombstone),
           .help = "Time after which a tombstone is removed.",
           .reason = "it is many times longer than gossip needs to reach all members.",
           .range = {second, 24 * hour}},
    Option{.path = RINGSIDE_OPTION(gossip.heal.period),
           .help = "Interval at which members look for a lost partition among the seeds.",
           .reason = "Ringpop's value: about three attempts a period in the whole cluster.",
           .range = {second, hour}},
    Option{.path = RINGSIDE_OPTION(gossip.proof_of_death),
           .help = "Declare a member faulty immediately when its host refuses connections and other members "
                   "confirm this.",
           .reason = "the keys of a killed process move at once. Silence alone proves nothing."},
    Option{.path = RINGSIDE_OPTION(gossip.damping.enabled),
           .help = "Keep a member out of the ring for a while when it leaves and returns repeatedly. About "
                   "ten returns within a few minutes keep it out for five minutes.",
           .reason = "each return moves its keys twice."},
    Option{.path = RINGSIDE_OPTION(gossip.profile),
           .help = "ringpop: send only Ringpop's messages, with its fixed timeouts. It switches off "
                   "Lifeguard, early news of deaths, fast healing, the checks of new members and the nonce "
                   "of labels. A cluster with Ringpop members does not need it. "
                   "gossip.proof_of_death and gossip.damping.enabled are not affected.",
           .reason = "failures are noticed sooner and false alarms are rarer, also among Ringpop members."},
    Option{.path = RINGSIDE_OPTION(ring.points),
           .help = "Number of points of each member on the hash ring. All members must use the same.",
           .reason = "every Ringpop uses 100. With another number the owners differ.",
           .range = {1, 10'000},
           .unit = "points"},
    Option{.path = RINGSIDE_OPTION(ring.identity),
           .help = "What the ring hashes: the member's name, or its address in clusters with ringpop-node.",
           .reason = "with names, a member keeps its keys when its address changes."},
    Option{.path = RINGSIDE_OPTION(ring.without_app),
           .help = "Own keys even without app.address. For apps that only look up owners.",
           .reason = "a key without an app is better owned by another member."},
};

}  // namespace

std::span<const Option> cluster_options() {
  return rows;
}

}  // namespace ringside::config
