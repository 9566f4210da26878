#include "daemon/config/options.hpp"

#include <array>

#include "daemon/base/limits.hpp"
#include "daemon/config/syntax.hpp"

// Initializes both Option::path and Option::field from a member of Config, such as gossip.period.
// The unary + turns the lambda into a function pointer, which the variant Field can hold.
#define RINGSIDE_OPTION(member) #member, .field = +[](Config& c) -> auto& { return c.member; }

namespace ringside::config {
namespace {

// Validates an item of an option that needs the Dapr adapter. A build without Dapr refuses every item.
template <auto check>
std::string check_with_dapr(const std::string& item) {
  if (RINGSIDE_DAPR) return check(item);
  return "this binary was built without Dapr; leave the option out, or build ringside with "
         "-DRINGSIDE_DAPR=ON";
}

// The rows are in the order of the fields of Config.
const auto option_table = std::to_array<Option>({
    {.path = RINGSIDE_OPTION(cluster),
     .help = "Name of the cluster. Members refuse to talk to a member with a different cluster name. Ringpop "
             "calls this the app name.",
     .reason = "you only need to name clusters when several share a network.",
     .syntax = {"NAME", check_cluster}},
    {.path = RINGSIDE_OPTION(node.name),
     .help = "Unique name of this member. It determines the member's position on the ring, so keep it the "
             "same across restarts. If empty, the host name is used.",
     .reason = "the host name is unique as long as each host runs one daemon.",
     .syntax = {"NAME", check_name},
     .alias = {"name"},
     .per_member = true},
    {.path = RINGSIDE_OPTION(node.labels),
     .help = "Labels that this member shares with the rest of the cluster. You can set up to 5, with keys of "
             "up to 32 bytes and values of up to 128 bytes.",
     .reason = "labels are optional, and ringpop-node doesn't support them.",
     .syntax = {.check = check_label},
     .per_member = true},
    {.path = RINGSIDE_OPTION(node.data_dir),
     .help = "Directory where this member remembers its peers and cluster keys across restarts. At startup "
             "it tries the saved addresses as well as join.seeds, and restores any keys changed with "
             "`ringside keyring`. The directory is created if needed, and each member needs its own. If "
             "empty, nothing is saved, and you can only change keys through security.cluster_key_file.",
     .reason = "a fixed path would clash when two members run on one machine.",
     .syntax = {"FOLDER"},
     .per_member = true},
    {.path = RINGSIDE_OPTION(node.weight),
     .help =
         "This member's share of the keys, relative to other members. A weight of 2 gives it twice the usual "
         "share. Leave it at 1 if the cluster has Ringpop members, because Ringpop doesn't support weights.",
     .reason = "most clusters run on hosts of the same size.",
     .range = {1, limits::weight, "times"},
     .per_member = true},
    {.path = RINGSIDE_OPTION(listen.api),
     .help = "Addresses to serve the HTTP API on. Each is host:port, unix:/path or https://host:port, which "
             "needs listen.tls.cert.",
     .reason = "only apps and operators on this host can connect.",
     .syntax = {"ADDRESS", check_listen_http},
     .per_member = true},
    {.path = RINGSIDE_OPTION(listen.peer),
     .help = "Address that other members connect to for gossip and forwarded requests. With PostgreSQL, a "
             "cluster key (or certificates) and no join.seeds, the default is 0.0.0.0:7601.",
     .reason = "loopback is safe without a cluster key. To span several hosts, set an address that the other "
               "hosts can reach.",
     .syntax = {"ADDRESS", check_listen_peer},
     .per_member = true},
    {.path = RINGSIDE_OPTION(listen.ingress),
     .help = "Addresses that accept client requests for your app, without exposing the API. Use "
             "https://host:port for TLS. If empty, there is no ingress listener.",
     .reason = "listen.api also accepts requests for the app, so you only need this for clients that must "
               "not reach the API.",
     .syntax = {"ADDRESS", check_listen_http},
     .per_member = true},
    {.path = RINGSIDE_OPTION(listen.tchannel),
     .help = "Addresses that accept TChannel calls for the app and Ringpop admin calls. Calls for the app "
             "are routed by their sk header. If empty, there is no TChannel listener.",
     .reason = "only TChannel apps and Ringpop's tools need it.",
     .syntax = {"ADDRESS", check_listen_tchannel},
     .per_member = true},
    {.path = RINGSIDE_OPTION(listen.telemetry),
     .help = "Addresses that serve only the health endpoints and /metrics, without authentication. Use "
             "https://host:port for TLS. If empty, these endpoints are only available on listen.api.",
     .reason =
         "you only need it when Prometheus or a load balancer connects from another host without a token.",
     .syntax = {"ADDRESS", check_listen_http},
     .per_member = true},
    {.path = RINGSIDE_OPTION(listen.dapr),
     .help = "Addresses to serve Dapr's actor and service invocation APIs on. HTTP and gRPC share the same "
             "port. Requires state.store. If empty, the Dapr APIs are off.",
     .reason = "only apps built on a Dapr SDK need it.",
     .syntax = {"ADDRESS", check_with_dapr<check_listen_http>},
     .alias = {.name = "dapr", .value = dapr_address},
     .per_member = true},
    {.path = RINGSIDE_OPTION(listen.tls.cert),
     .help = "PEM file containing the server certificate for https:// listeners, followed by any "
             "intermediate certificates.",
     .reason = "local listeners don't need TLS.",
     .syntax = local_file},
    {.path = RINGSIDE_OPTION(listen.tls.key),
     .help = "PEM file containing the private key for listen.tls.cert.",
     .reason = "local listeners don't need TLS.",
     .syntax = local_file},
    {.path = RINGSIDE_OPTION(advertise),
     .help = "Address that other members use to reach this one. If empty, ringside uses listen.peer, or the "
             "host's own address if listen.peer is a wildcard.",
     .reason = "you only need to set it behind NAT or a port mapping.",
     .syntax = {"ADDRESS", check_advertise},
     .per_member = true},
    {.path = RINGSIDE_OPTION(join.seeds),
     .help = "Members to contact when joining the cluster. Each seed is host:port, dns://name:port (every "
             "address of that name), srv://name or file:path (one address per line). A member skips its own "
             "address, so all members can share one list. Without seeds, a member finds the others in "
             "state.store.",
     .reason =
         "members that share a store don't need seeds, and the first member of a cluster has nobody to join.",
     .syntax = {"SEED", check_seed},
     .alias = {"join"},
     .per_member = true},
    {.path = RINGSIDE_OPTION(join.refresh),
     .help = "How often the DNS names in join.seeds are resolved again. Lookups are more frequent for the "
             "first few minutes after startup.",
     .reason = "this is a common TTL for service records. A seed file is reread whenever it changes.",
     .range = {second, hour}},
    {.path = RINGSIDE_OPTION(join.alone),
     .help = "Serve requests even if no seed has responded. Without this, the member isn't ready until it "
             "reaches a seed. The exception is a member that is itself listed in join.seeds, which starts a "
             "new cluster after 5s. Without seeds, this lets the member serve although it cannot reach the "
             "members in the store.",
     .reason = "otherwise a member with the wrong seed or cluster key would claim every key."},
    {.path = RINGSIDE_OPTION(join.min_members),
     .help = "Number of members that this one must know about before it serves requests. Members without an "
             "app count too.",
     .reason = "a single member should work on its own.",
     .range = {1, 4096, "members"}},
    {.path = RINGSIDE_OPTION(join.timeout),
     .help = "How long to wait at startup for a seed to respond and for join.min_members to be reached. "
             "After that, the daemon exits with an error. 0 means keep trying forever.",
     .reason = "members should be able to start in any order.",
     .range = {0, 24 * hour}},
    {.path = RINGSIDE_OPTION(gossip.period),
     .help = "Minimum interval between the gossip pings that this member sends.",
     .reason = "this matches Ringpop, and five pings a second detect a failed member quickly.",
     .range = {10, minute}},
    {.path = RINGSIDE_OPTION(gossip.ping_timeout),
     .help = "Maximum time to wait for a response to a ping. On a fast network, ringside lowers the timeout "
             "to as little as 300ms.",
     .reason = "this matches Ringpop.",
     .range = {10, minute}},
    {.path = RINGSIDE_OPTION(gossip.ping_req_timeout),
     .help = "Timeout for an indirect ping, in which another member pings the target on this one's behalf. "
             "It includes that member's ping, so it must be at least gossip.ping_timeout.",
     .reason = "this matches Ringpop.",
     .range = {10, 5 * minute}},
    {.path = RINGSIDE_OPTION(gossip.suspect_timeout),
     .help = "How long a suspect member has to show that it's alive before it is declared faulty and its "
             "keys move. It gets up to six times as long until other members confirm the suspicion.",
     .reason =
         "this matches Ringpop, and 25 gossip periods are enough for a refutation to cross a large cluster.",
     .range = {100, 10 * minute}},
    {.path = RINGSIDE_OPTION(gossip.checksum),
     .help = "Format of the membership checksum. All members of a cluster must use the same format.",
     .reason = "ringpop-go's format covers labels, which is how members share their names."},
    {.path = RINGSIDE_OPTION(gossip.reap.faulty),
     .help = "How long a faulty member stays in the member list before it becomes a tombstone. For a member "
             "that left gracefully, the limit is 30s.",
     .reason = "members still remember each other after a network partition of up to an hour.",
     .range = {second, 168 * hour}},
    {.path = RINGSIDE_OPTION(gossip.reap.tombstone),
     .help = "How long a tombstone stays in the member list before it is removed.",
     .reason = "this is many times longer than gossip takes to reach every member.",
     .range = {second, 24 * hour}},
    {.path = RINGSIDE_OPTION(gossip.heal.period),
     .help = "How often members check the seeds for a network partition to heal.",
     .reason = "this matches Ringpop. The whole cluster makes about three attempts per period.",
     .range = {second, hour}},
    {.path = RINGSIDE_OPTION(gossip.proof_of_death),
     .help = "Declare a member faulty as soon as its host refuses connections and other members confirm it.",
     .reason = "keys fail over immediately when a process crashes. A member that merely stops responding "
               "still gets gossip.suspect_timeout."},
    {.path = RINGSIDE_OPTION(gossip.damping.enabled),
     .help = "Temporarily keep a flapping member out of the ring. A member that leaves and returns about ten "
             "times within a few minutes stays out for five minutes.",
     .reason = "every flap moves the member's keys twice."},
    {.path = RINGSIDE_OPTION(gossip.profile),
     .help = "Whether to use ringside's gossip extensions or behave exactly like Ringpop. With ringpop, the "
             "member sends only Ringpop's messages and uses its fixed timeouts. That turns off Lifeguard, "
             "early failure announcements, fast partition healing, verification of new members and the label "
             "nonce, but doesn't affect gossip.proof_of_death or gossip.damping.enabled. You don't need it "
             "to share a cluster with Ringpop members.",
     .reason = "the extensions detect failures sooner and with fewer false alarms, even alongside Ringpop "
               "members."},
    {.path = RINGSIDE_OPTION(ring.points),
     .help = "Number of points (virtual nodes) that each member has on the hash ring. All members must use "
             "the same number.",
     .reason = "Ringpop always uses 100, and any other number assigns keys to different owners.",
     .range = {1, limits::ring_points, "points"}},
    {.path = RINGSIDE_OPTION(ring.identity),
     .help = "Whether members are placed on the ring by name or by address. Use address if the cluster has "
             "ringpop-node members.",
     .reason = "a member that is placed by name keeps its keys when its address changes."},
    {.path = RINGSIDE_OPTION(ring.without_app),
     .help = "Let this member own keys even though app.address isn't set. This is for apps that only use "
             "ringside to look up owners.",
     .reason = "keys should go to members that have an app to serve them."},
    {.path = RINGSIDE_OPTION(app.id),
     .help = "Name of the app. A request that names a different app in its Ringside-App header gets a 404. "
             "If empty, the app is unnamed.",
     .reason = "most deployments have only one app.",
     .syntax = {"NAME", check_name}},
    {.path = RINGSIDE_OPTION(app.address),
     .help = "Address of the app instance that this daemon serves. If empty, the member is a gateway: it "
             "forwards requests but owns no keys.",
     .reason = "there is no standard port for apps.",
     .syntax = {"ADDRESS", check_app_address},
     .alias = {.name = "app-port", .prefix = "localhost:"},
     .per_member = true},
    {.path = RINGSIDE_OPTION(app.origin),
     .help =
         "Public origin of the app, such as https://shop.example. It sets the Host, Origin and "
         "X-Forwarded-Proto headers of the requests that ringside itself sends, such as jobs, alarms and "
         "health checks. If ingress.hosts is set, it defaults to https:// plus the first name in that list.",
     .reason = "apps without a host allowlist accept localhost, and production apps expect HTTPS.",
     .syntax = {"ORIGIN", check_app_origin}},
    {.path = RINGSIDE_OPTION(app.protocol),
     .help = "Protocol that the app speaks: HTTP/1.1, HTTP/2 without TLS (for gRPC) or TChannel. TChannel "
             "calls can only reach TChannel apps, and HTTP requests can only reach HTTP apps.",
     .reason = "most apps speak HTTP/1.1."},
    {.path = RINGSIDE_OPTION(app.connect_timeout),
     .help = "Timeout for each attempt to connect to the app. As long as the app is up, ringside keeps "
             "trying until the request times out.",
     .reason = "the app is on the same host, so connecting either takes microseconds or fails.",
     .range = {10, minute}},
    {.path = RINGSIDE_OPTION(app.max_concurrency),
     .help = "Maximum number of concurrent requests to the app, across all workers. It also limits how many "
             "connections are kept open to the app. Excess requests wait in app.queue. 0 means no limit.",
     .reason = "ringside can't know how many threads or processes your app has.",
     .range = {0, 1'000'000, "requests"}},
    {.path = RINGSIDE_OPTION(app.queue),
     .help = "Maximum number of requests per worker that can queue for app.max_concurrency. When the queue "
             "is full, requests get a 503.",
     .reason = "this absorbs bursts, while forward.queue_wait limits how long each request waits.",
     .range = {0, 100'000, "requests"}},
    {.path = RINGSIDE_OPTION(app.key_concurrency),
     .help = "Maximum number of concurrent requests to the app for a single key. Excess requests queue, up "
             "to forward.queue_per_key per worker. 0 means no limit, except that with state.store only reads "
             "run concurrently.",
     .reason = "a limit only matters when a handler needs exclusive access to a key's state.",
     .range = {0, 1'000'000, "requests"}},
    {.path = RINGSIDE_OPTION(app.alarm_path),
     .help = "Path that ringside POSTs to when a key's alarm (Ringside-Alarm) fires. When state.store is "
             "set, clients can't request this path. If app.protocol is h2c, a path such as /shop.Cart/Alarm "
             "is called as a gRPC method.",
     .reason = "the name says what the path is for.",
     .syntax = {"PATH", check_path}},
    {.path = RINGSIDE_OPTION(app.grace),
     .help = "How long requests wait for a restarting app before its keys move to other members.",
     .reason = "most apps restart faster than this. It matches gossip.suspect_timeout, which is how long a "
               "failed host keeps its keys.",
     .range = {0, 10 * minute}},
    {.path = RINGSIDE_OPTION(app.health.path),
     .help = "Path of the app's health check, which must return a status from 200 to 399. If empty, any "
             "response to GET / passes, except a 503 from an app that has just started.",
     .reason = "your app doesn't need a health endpoint.",
     .syntax = {"PATH", check_path}},
    {.path = RINGSIDE_OPTION(app.health.check),
     .help = "Whether a health check needs a response from the app or just an accepted connection. Checks "
             "are skipped while the app is responding to real requests.",
     .reason = "a connection proves little, because a hung app or another program on the same port would "
               "accept it too."},
    {.path = RINGSIDE_OPTION(app.health.interval),
     .help = "How often to check the app's health while it is up.",
     .reason = "a refused request triggers a check immediately, so the interval only matters for idle apps.",
     .range = {50, hour}},
    {.path = RINGSIDE_OPTION(app.health.timeout),
     .help = "Timeout for each health check.",
     .reason = "most health endpoints are much faster, and a single slow response doesn't move any keys.",
     .range = {10, minute}},
    {.path = RINGSIDE_OPTION(app.health.fail),
     .help = "Number of consecutive failed health checks before the app is considered down.",
     .reason = "a single slow response shouldn't count as an outage.",
     .range = {1, 100, "probes"}},
    {.path = RINGSIDE_OPTION(app.health.pass),
     .help = "Number of consecutive successful health checks before the app is considered up.",
     .reason = "an app that responds is ready for traffic.",
     .range = {1, 100, "probes"}},
    {.path = RINGSIDE_OPTION(app.health.required),
     .help = "Own keys only while the app is up. If false, the app's health is still reported, but it never "
             "causes keys to move.",
     .reason = "keys should fail over to a member whose app is working."},
    {.path = RINGSIDE_OPTION(ingress.hosts),
     .help = "Host names to serve on listen.ingress, without ports. A pattern such as *.example.com matches "
             "all subdomains. Requests for any other host get a 421. If empty, all hosts are served.",
     .reason = "DNS and your proxies already decide which names reach ringside.",
     .syntax = {"NAME", check_host_name}},
    {.path = RINGSIDE_OPTION(ingress.forwarded),
     .help = "How listen.ingress handles the X-Forwarded-* and Forwarded headers. With replace, ringside "
             "drops values from untrusted clients and sets its own. With append, it keeps the incoming "
             "values and adds its own. With off, it passes the headers through unchanged.",
     .reason = "clients can't spoof the values, so your app can trust them."},
    {.path = RINGSIDE_OPTION(ingress.trusted),
     .help = "Proxies whose X-Forwarded-* and Forwarded headers are trusted. Each entry is a network such as "
             "10.0.0.0/8, a single address, or unix for clients on a unix socket.",
     .reason = "any client could forge these headers.",
     .syntax = {"NETWORK", check_network}},
    {.path = RINGSIDE_OPTION(ingress.proxy_protocol),
     .help = "Expect a PROXY protocol header (version 1 or 2) on connections from ingress.trusted. "
             "Connections from other addresses must not send one.",
     .reason = "only TCP load balancers need it, because HTTP proxies use X-Forwarded-For."},
    {.path = RINGSIDE_OPTION(ingress.ping_interval),
     .help = "How often ringside pings each WebSocket that it holds, or sends a comment to each EventSource. "
             "Keep it below the idle timeout of any proxy in front of ringside. A client that hasn't "
             "responded by the next ping is disconnected.",
     .reason = "many load balancers close a connection after 30s without traffic.",
     .range = {1000, hour}},
    {.path = RINGSIDE_OPTION(routes),
     .help = "Rules that say which paths listen.ingress serves and where to find the key in each request. "
             "The first matching route wins. Use `ringside route --explain` to see which route a request "
             "matches, and see config/guide/concepts/routes.md for the syntax.",
     .reason = "only you know which part of a request is its key. Without routes, every path is served and "
               "the key comes from the Ringside-Key header.",
     .live = true},
    {.path = RINGSIDE_OPTION(forward.timeout),
     .help = "Maximum time from receiving a request until the app sends its response headers.",
     .reason = "as in nginx, this leaves time for slow pages, reports and uploads. Failed apps and members "
               "are detected much sooner by other means.",
     .range = {10, hour}},
    {.path = RINGSIDE_OPTION(forward.idle_timeout),
     .help = "Maximum time to wait for the next chunk of a request or response body.",
     .reason = "this is twice the common keep-alive interval of 30s.",
     .range = {100, 24 * hour}},
    {.path = RINGSIDE_OPTION(forward.max_hops),
     .help = "Maximum number of times a request can be forwarded between members. A request for a pinned key "
             "gets one extra hop, to reach the member that the key is pinned to.",
     .reason = "a request needs one hop to reach the owner, and a second if the ring has just changed.",
     .range = {1, 8, "hops"}},
    {.path = RINGSIDE_OPTION(forward.check),
     .help = "What a member verifies before it passes a forwarded request to its app. With key, it checks "
             "that it owns the key. With view, it checks that it has the same ring as the sender. With none, "
             "it checks nothing. A request can override this with the Ringside-Check header.",
     .reason = "a request that reaches the wrong member is forwarded on to the right one."},
    {.path = RINGSIDE_OPTION(forward.without_key),
     .help = "Whether a TChannel call without an sk header is rejected or sent to this member's own app.",
     .reason = "an error makes a forgotten key easy to spot."},
    {.path = RINGSIDE_OPTION(forward.retry.max),
     .help = "Maximum number of retries for a request that may already have run but is safe to retry. "
             "Retries use exponential backoff, starting at 25ms. A request can lower the limit with the "
             "Ringside-Retry header.",
     .reason = "one retry covers a restart, and two cover losing two members at once. More would multiply "
               "the load on a struggling cluster.",
     .range = {0, 5, "retries"}},
    {.path = RINGSIDE_OPTION(forward.retry.budget),
     .help = "Maximum retries as a percentage of a worker's requests over the last ten seconds. It applies "
             "to the retries counted by forward.retry.max, and ten are always allowed.",
     .reason = "retries add at most a fifth to the load on a struggling app.",
     .range = {0, 100}},
    {.path = RINGSIDE_OPTION(forward.retry.buffer),
     .help = "How much of a request body is buffered so that the request can be retried. The buffer is kept "
             "until the request is accepted, and larger requests can't be retried.",
     .reason = "typical API calls fit, while buffering uploads would waste memory.",
     .range = {0, limits::stream_window_bytes}},
    {.path = RINGSIDE_OPTION(forward.breaker.failures),
     .help =
         "Number of consecutive failed connections to a member before its circuit breaker opens. While it's "
         "open, ringside sends that member only one probe per second. Requests for its keys wait for a new "
         "owner, or go through a third member that can still reach it. 0 disables the circuit breaker.",
     .reason = "a restart can drop one or two connections, but five in a row indicate a real failure.",
     .range = {0, 1000, "failures"}},
    {.path = RINGSIDE_OPTION(forward.in_flight),
     .help = "Maximum number of active requests per worker. A request stops counting one second after its "
             "response headers. Excess requests get a 503.",
     .reason = "this is about 0.1s of work for one core at 85 microseconds per request, so admitting more "
               "would only add latency.",
     .range = {1, 1'000'000, "requests"}},
    {.path = RINGSIDE_OPTION(forward.in_flight_per_owner),
     .help = "Maximum number of outstanding requests from one worker to any one member. Excess requests get "
             "a 503.",
     .reason = "this is a quarter of forward.in_flight, so one slow member can't use up all the capacity.",
     .range = {1, 1'000'000, "requests"}},
    {.path = RINGSIDE_OPTION(forward.queue_per_key),
     .help = "Maximum number of outstanding requests for a single key, per worker on the key's owner. Excess "
             "requests get a 429. When keys take turns, this many requests can queue, and as many reads "
             "again can be running.",
     .reason = "one instance can't keep up with more for a single key, and a hot key shouldn't slow down the "
               "others.",
     .range = {1, 60'000, "requests"}},
    {.path = RINGSIDE_OPTION(forward.queue_wait),
     .help = "Maximum time a request can queue for app.max_concurrency before it gets a 503.",
     .reason = "this smooths out short bursts. Longer waits would only add load as clients retry.",
     .range = {0, minute}},
    {.path = RINGSIDE_OPTION(forward.long_lived),
     .help = "Maximum number of long-lived requests per worker, such as downloads and server-sent events. A "
             "request is long-lived if its response continues for more than a second after the headers, or "
             "if it waits a long time for its key or its body. Beyond this limit they count towards "
             "forward.in_flight, of which long responses and uploads can use up to half.",
     .reason =
         "long-lived requests use memory rather than CPU, and ten thousand need only a few tens of MiB.",
     .range = {0, 1'000'000, "requests"}},
    {.path = RINGSIDE_OPTION(forward.body_max),
     .help = "Maximum size of a request body. Larger requests get a 413.",
     .reason = "bodies are streamed, so the limit is only there to stop runaway uploads.",
     .range = {0, std::numeric_limits<std::int64_t>::max()}},
    {.path = RINGSIDE_OPTION(state.store),
     .help = "Where to store the state of keys. Use file for a SQLite file shared by the cluster's members "
             "on this machine, file:/path to choose that file's location, or postgres://USER@HOST/DATABASE "
             "for a cluster that spans several machines. All members must use the same store. If empty, "
             "ringside stores no state.",
     .reason = "an app that manages its own state doesn't need a store.",
     .syntax = {"STORE", check_store},
     .alias = {.name = "state", .value = "file"},
     .per_member = true},
    {.path = RINGSIDE_OPTION(state.password_file),
     .help = "File containing the PostgreSQL password. If empty, the password comes from ?passfile= in "
             "state.store or from PGPASSWORD.",
     .reason = "a file store doesn't need a password.",
     .syntax = local_file},
    {.path = RINGSIDE_OPTION(state.fsync),
     .help = "How often a file store is flushed to disk. A power cut can lose the changes made since the "
             "last flush, but a crash of the app or of ringside loses nothing. 0 flushes before every "
             "response. PostgreSQL uses its own settings instead.",
     .reason = "this matches Redis. Power cuts are rare, and waiting for the disk adds milliseconds to every "
               "change.",
     .range = {0, minute}},
    {.path = RINGSIDE_OPTION(state.memory),
     .help = "Memory for caching state, so that repeated reads don't have to go to the store.",
     .reason = "this is enough for about 50,000 keys with 1 KB of state each.",
     .range = {1 << 20, std::int64_t{1} << 40}},
    {.path = RINGSIDE_OPTION(state.value_max),
     .help = "Maximum size of a key's state.",
     .reason = "every change rewrites the whole value, so large values are slow.",
     .range = {1, limits::state_value_max}},
    {.path = RINGSIDE_OPTION(state.ttl),
     .help = "Delete a key's state once it has gone unchanged for this long. The app can override this with "
             "Ringside-State-TTL. 0 means state never expires.",
     .reason = "only your app knows when its state is no longer needed.",
     .range = {0, 100 * 365 * 24 * hour}},
    {.path = RINGSIDE_OPTION(state.idempotency_ttl),
     .help = "How long to store the response to a request that has an Idempotency-Key. A retry within this "
             "time gets the stored response without running the handler again. 0 turns off stored responses.",
     .reason = "clients usually retry within minutes, and jobs within a day.",
     .range = {0, 30 * 24 * hour}},
    {.path = RINGSIDE_OPTION(state.idempotency_max_response),
     .help = "Maximum size of a response stored for an Idempotency-Key. A larger response still reaches the "
             "client, but a retry gets an error.",
     .reason = "most responses are small, and each one is stored for a day.",
     .range = {0, limits::state_idempotency_max_response}},
    {.path = RINGSIDE_OPTION(state.idempotency_max_per_key),
     .help = "Maximum total size of the stored responses for one key. Once it is reached, requests with a "
             "new Idempotency-Key get a 429. 0 means no limit.",
     .reason = "this holds about 100,000 small responses, and stops a runaway client from filling the disk.",
     .range = {0, limits::state_idempotency_max_per_key}},
    {.path = RINGSIDE_OPTION(state.stream_max),
     .help = "Maximum size of a stream. Appends that would exceed it are rejected.",
     .reason =
         "this is far more than a conversation needs, and stops a runaway writer from filling the disk.",
     .range = {1, limits::state_stream_max}},
    {.path = RINGSIDE_OPTION(state.outbox_max),
     .help = "Maximum total size of the jobs that one key has yet to deliver. Each job counts as its body "
             "plus about 500 bytes. Once it is reached, further jobs get a 429.",
     .reason = "this holds millions of jobs, and stops a runaway sender from filling the disk.",
     .range = {1 << 20, std::int64_t{1} << 40}},
    {.path = RINGSIDE_OPTION(queues),
     .help = "Cluster-wide limits for queues of jobs. Each entry has a match (a queue's name, or a prefix "
             "followed by *), and a concurrency, a rate such as 100/1m, or both. The first matching entry "
             "applies, to each queue separately. See config/guide/how-to/queue-limits.md.",
     .reason = "queues share your app fairly without any limits.",
     .live = true},
    {.path = RINGSIDE_OPTION(dapr.apps),
     .help = "Other apps that this one calls through Dapr service invocation. Each entry gives an app's "
             "app.id and the listen.dapr address of one of its members.",
     .reason = "ringside can't discover other apps, so you list the ones you call.",
     .syntax = {"APP", check_with_dapr<check_other_app>}},
    {.path = RINGSIDE_OPTION(ringpop.enforce_checksum),
     .help = "Reject requests from ringpop-node members whose ring checksum differs from this member's.",
     .reason = "this matches ringpop-node's enforceConsistency."},
    {.path = RINGSIDE_OPTION(ringpop.enforce_keys),
     .help = "Reject requests from ringpop-node members for keys that this member doesn't own.",
     .reason = "this matches ringpop-node's enforceKeyConsistency."},
    {.path = RINGSIDE_OPTION(net.io),
     .help =
         "Kernel interface that the workers use for network I/O. With uring they use io_uring, which needs "
         "Linux 6.1 or later. With auto they use io_uring if the kernel allows it, and epoll otherwise.",
     .reason = "io_uring is faster under load, but Docker and some hosts block it.",
     .per_member = true},
    {.path = RINGSIDE_OPTION(workers),
     .help = "Number of threads that forward requests. 0 starts one per available core, taking the cpuset "
             "and CPU limit into account.",
     .reason = "forwarding is CPU-bound and workers share nothing, so it scales with the number of cores.",
     .range = {0, 256, "threads"},
     .per_member = true},
    {.path = RINGSIDE_OPTION(dev),
     .help = "Enable fault injection through PUT /v1/faults/{peer}, which drops or delays traffic to other "
             "members.",
     .reason = "fault injection is only for testing."},
    {.path = RINGSIDE_OPTION(drain.timeout),
     .help = "Maximum time to wait for requests to finish during a drain or graceful shutdown. Any that are "
             "still running are then aborted. Long-lived connections are closed with a reason if their "
             "protocol supports one.",
     .reason = "most process supervisors wait at least 30s before they kill a process.",
     .range = {0, 24 * hour}},
    {.path = RINGSIDE_OPTION(drain.notice),
     .help = "Minimum time that a member keeps accepting requests after announcing that it is leaving.",
     .reason = "gossip spreads the news faster than this. If listen.ingress is set, the default is 5s, so "
               "that load balancers and keep-alive clients can move away.",
     .range = {0, 5 * minute},
     .per_member = true},
    {.path = RINGSIDE_OPTION(drain.app_path),
     .help = "Path that ringside POSTs to before this member drains or leaves, so that the app can save its "
             "work. The request lists the keys that the app served most recently, and they don't move until "
             "the app responds. Clients can't request this path. If empty, the app isn't notified.",
     .reason = "an app that keeps no state in memory has nothing to save.",
     .syntax = {"PATH", check_path}},
    {.path = RINGSIDE_OPTION(drain.app_timeout),
     .help =
         "Maximum time to wait for the app to respond at drain.app_path. After that, its keys move anyway.",
     .reason = "this is enough to save a few hundred keys, and less than the 10s after which some "
               "supervisors kill a process.",
     .range = {100, 24 * hour}},
    {.path = RINGSIDE_OPTION(drain.app_first),
     .help = "Wait for the app to stop listening on app.address before leaving, up to drain.timeout. This "
             "lets the app keep sending requests through ringside while it shuts down.",
     .reason = "the app is usually stopped after ringside."},
    {.path = RINGSIDE_OPTION(drain.status),
     .help =
         "Status that a member announces when it leaves: leave, or faulty to mimic Ringpop's self-eviction.",
     .reason = "leave describes what happened. The advantage of faulty is that Ringpop members forget faulty "
               "members automatically."},
    {.path = RINGSIDE_OPTION(security.api_hosts),
     .help = "Extra host names that listen.api accepts, written as name or name:port. A pattern such as "
             "*.example.com matches all subdomains. The API always accepts localhost, node.name, the "
             "machine's host name, the advertised host and the listener's own addresses, and returns a 421 "
             "for anything else. A single * accepts every name, which exposes the API to DNS rebinding "
             "attacks from web pages.",
     .reason = "ringside can't know about names that are assigned elsewhere, such as in a Compose file.",
     .syntax = {"NAME", check_api_host},
     .per_member = true},
    {.path = RINGSIDE_OPTION(security.api_origins),
     .help = "Origins of the web pages that may call listen.api, such as https://shop.example. Requests from "
             "other pages get a 403. Your app still decides what a page may read from its responses.",
     .reason = "only browsers send an Origin header, so other clients are unaffected.",
     .syntax = {"ORIGIN", check_origin}},
    {.path = RINGSIDE_OPTION(security.cluster_key_file),
     .help = "File containing the shared cluster key, which turns on TLS between members. Create a key with "
             "`ringside keygen` and give it to every member. For rotation, the file can hold up to 8 keys, "
             "one per line: the first is used for outgoing connections, and all are accepted. If empty, "
             "there is no cluster key.",
     .reason = "members on a single machine don't need a key.",
     .syntax = local_file,
     .alias = {.name = "cluster-key-file", .variable = "RINGSIDE_CLUSTER_KEY_FILE"},
     .live = true},
    {.path = RINGSIDE_OPTION(security.tls.mode),
     .help = "How members authenticate each other. With auto, they use the cluster key if there is one. With "
             "certs, they use certificates signed by security.tls.ca. With off, there is no authentication, "
             "as in Ringpop.",
     .reason = "a single shared secret is enough for most clusters.",
     .live = true},
    {.path = RINGSIDE_OPTION(security.tls.plain),
     .help = "Whether members may use plaintext connections while you migrate a cluster to TLS. With dial, a "
             "member connects in plaintext and accepts both kinds. With accept, it connects over TLS and "
             "accepts both kinds. With refuse, it only uses TLS.",
     .reason = "you only need plaintext during a migration, which goes from dial to accept to refuse.",
     .live = true},
    {.path = RINGSIDE_OPTION(security.tls.ca),
     .help = "PEM file containing the CA certificate that signed every member's certificate. Used when "
             "security.tls.mode is certs.",
     .reason = "you don't need certificates if you use a cluster key.",
     .syntax = local_file,
     .live = true},
    {.path = RINGSIDE_OPTION(security.tls.cert),
     .help = "PEM file containing this member's certificate. Its DNS names must include node.name.",
     .reason = "you don't need certificates if you use a cluster key.",
     .syntax = local_file,
     .live = true},
    {.path = RINGSIDE_OPTION(security.tls.key),
     .help = "PEM file containing the private key for security.tls.cert.",
     .reason = "you don't need certificates if you use a cluster key.",
     .syntax = local_file,
     .live = true},
    {.path = RINGSIDE_OPTION(security.allow_cidrs),
     .help = "Networks or single addresses that may connect to listen.peer, such as 10.0.0.0/8. Connections "
             "from anywhere else are closed immediately. If empty, any address may connect.",
     .reason = "the cluster key already authenticates members, so this is only an extra layer of defence.",
     .syntax = {"NETWORK", check_cidr}},
    {.path = RINGSIDE_OPTION(security.api_token_file),
     .help = "File containing the tokens that listen.api accepts, one per line. Write each as `ROLE TOKEN`, "
             "or just the token for the app role. Create a token with `ringside token new`. If empty, the "
             "API doesn't require a token.",
     .reason = "local listeners don't need a token.",
     .syntax = local_file,
     .alias = {.name = "api-token-file", .variable = "RINGSIDE_API_TOKEN_FILE"},
     .live = true},
    {.path = RINGSIDE_OPTION(security.app_token_file),
     .help = "File containing a token that ringside sends to the app in the Ringside-App-Token header of "
             "every request. Your app can check it to reject requests that bypassed ringside. Create a token "
             "with `ringside token new`. If empty, no token is sent.",
     .reason = "an app on loopback or a unix socket can only be reached from this machine.",
     .syntax = local_file,
     .alias = {.name = "app-token-file", .variable = "RINGSIDE_APP_TOKEN_FILE"},
     .live = true},
    {.path = RINGSIDE_OPTION(security.insecure),
     .help = "Allow listeners that other machines can reach to run without encryption or a token.",
     .reason = "this stops you from exposing an unprotected port by accident.",
     .alias = {"insecure"}},
    {.path = RINGSIDE_OPTION(events.webhooks),
     .help = "Webhooks that ringside POSTs cluster events to. Each has a url (HTTPS, HTTP on this machine, "
             "or a path on your app), and optionally types (patterns such as ring-*; all by default), a "
             "secret_file for signing and a ca_file. See config/guide/operations/monitoring.md.",
     .reason = "you can also read events from GET /v1/events, which needs no setup.",
     .per_member = true},
    {.path = RINGSIDE_OPTION(observability.log.level),
     .help = "Minimum level of the messages to log.",
     .reason = "this logs membership and ring changes, but not individual requests.",
     .live = true},
    {.path = RINGSIDE_OPTION(observability.log.format),
     .help = "Log format: text for people, or JSON for log collectors. Both have the same fields.",
     .reason = "text is easier to read when you're getting started."},
    {.path = RINGSIDE_OPTION(observability.access_log.file),
     .help = "File to write the access log to, with one line per client request to the app or the API. Use - "
             "for standard output. SIGHUP reopens the file. If empty, there is no access log.",
     .reason =
         "logging costs each worker a write per event loop iteration, and URLs can contain private data.",
     .syntax = local_file},
    {.path = RINGSIDE_OPTION(observability.access_log.format),
     .help = "Access log format: JSON, or the Common Log Format used by web servers. The latter has no "
             "fields for the owner or hops.",
     .reason = "JSON includes the key's owner, the serving member, the number of attempts and the duration."},
    {.path = RINGSIDE_OPTION(observability.access_log.sample),
     .help = "Percentage of requests to log, chosen at random.",
     .reason = "an access log should be complete unless you ask for sampling.",
     .range = {0, 100}},
    {.path = RINGSIDE_OPTION(observability.metrics),
     .help = "Serve GET /metrics for Prometheus and `ringside dev`.",
     .reason = "metrics cost nothing until they are scraped."},
    {.path = RINGSIDE_OPTION(observability.server_timing),
     .help = "Add a Server-Timing header to responses, showing the time spent waiting, in the app and in "
             "ringside.",
     .reason = "the header reveals internal timings to every client."},
    {.path = RINGSIDE_OPTION(observability.traceparent),
     .help = "How to handle the W3C Trace Context header, traceparent. With pass, it is forwarded unchanged. "
             "With make, ringside also creates one if it is missing or invalid.",
     .reason = "X-Request-Id already identifies each request, and a member that exports spans always creates "
               "the header."},
    {.path = RINGSIDE_OPTION(observability.statsd.address),
     .help = "StatsD server to send Ringpop-compatible statistics to, over UDP. If empty, none are sent.",
     .reason = "this is only for existing Ringpop dashboards, and /metrics works without a server.",
     .syntax = {"HOST:PORT", check_statsd_address}},
    {.path = RINGSIDE_OPTION(observability.statsd.file),
     .help =
         "File to write the StatsD statistics to instead, as lines of `<time>: <statistic>`, up to 1 GiB.",
     .reason = "this is meant for tests, and the file is never rotated.",
     .syntax = local_file},
    {.path = RINGSIDE_OPTION(observability.statsd.prefix),
     .help = "Prefix for StatsD names, without the trailing dot. If empty, it is ringpop.ADDRESS, where "
             "ADDRESS is the member's address with _ in place of the dots and the colon.",
     .reason =
         "this matches ringpop-go and ringpop-node, so a host keeps its metric names when you migrate it.",
     .syntax = {"PREFIX", check_statsd_prefix},
     .per_member = true},
});

}  // namespace

std::span<const Option> options() {
  return option_table;
}

}  // namespace ringside::config
