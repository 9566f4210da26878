// What the parts of one worker share. Everything in here belongs to one thread.
#pragma once

#include <array>
#include <boost/asio/io_context.hpp>
#include <list>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/api/api.hpp"
#include "daemon/api/view.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/rng.hpp"
#include "daemon/config/config.hpp"
#include "daemon/forward/past_rings.hpp"
#include "daemon/forward/retry_budget.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/obs/log_pace.hpp"
#include "daemon/ring/hash.hpp"
#include "daemon/routes/table.hpp"
#include "daemon/security/tls.hpp"
#include "daemon/security/tokens.hpp"
#include "daemon/worker/control.hpp"
#include "daemon/worker/downstream/access_record.hpp"
#include "daemon/worker/downstream/client_limits.hpp"
#include "daemon/worker/request/date.hpp"
#include "daemon/worker/request/ring_waiters.hpp"
#include "daemon/worker/request/route.hpp"
#include "daemon/worker/request/served_keys.hpp"
#include "daemon/worker/write_batch.hpp"
#include "proto/http/message.hpp"
#include "proto/http1/parser.hpp"
#include "proto/http2/session.hpp"

namespace ringside::worker {

// The table's limits as the parser takes them.
inline constexpr http1::Limits http_limits{.request_line = limits::request_line_bytes,
                                           .field_line = limits::field_line_bytes,
                                           .head = limits::head_bytes,
                                           .fields = limits::fields,
                                           .method = limits::method_bytes,
                                           .chunk_line = limits::chunk_line_bytes,
                                           .trailer_fields = limits::trailer_fields,
                                           .trailer = limits::trailer_bytes};

// The same for both ends of a link.
inline constexpr http2::Settings link_settings{.stream_window = limits::stream_window_bytes,
                                               .frame_bytes = limits::link_frame_bytes,
                                               .trailer_bytes_max = limits::h2_trailer_bytes,
                                               .upgrades = true};

// A client's connection: its heads are those that HTTP/1 takes, beside four pseudo-fields.
inline constexpr http2::Settings client_settings{.streams_max = limits::client_streams,
                                                 .stream_window = limits::stream_window_bytes,
                                                 .head_bytes_max = limits::head_bytes + 32 * limits::fields,
                                                 .fields_max = limits::fields + 4,
                                                 .trailer_bytes_max = limits::h2_trailer_bytes,
                                                 .resets_burst = limits::client_resets_burst,
                                                 .resets_per_second = limits::client_resets_per_second};

// A connection to an app that speaks HTTP/2. Until the app has said how many streams it takes, it is asked
// for no more than the least that RFC 9113 5.1.2 recommends.
inline constexpr http2::Settings app_settings{.streams_max = 100,
                                              .stream_window = limits::stream_window_bytes,
                                              .trailer_bytes_max = limits::h2_trailer_bytes,
                                              .trailers_of = http::TrailersOf::app};

class ActorService;
class OtherApps;
class Admission;
class AppLinks;
class AppPool;
class Breakers;
class PeerLinks;
class DetachedRequests;
class HeldKeys;
class RingpopClient;
class Relay;
class UpstreamHeads;
class RestartQueue;
class StateClient;
class Watches;
struct Load;

class HttpExchange;

// Which of the requests under way are ended from here.
enum class Cut : std::uint8_t {
  hanging,  // reads at this node's app, which answers nobody: they go on to the next owner
  at_app,   // what is at this node's app, or waits for it
  all,
};

// The parts of one worker, which Worker owns. Null only while the worker is made.
struct Parts {
  Control* control = nullptr;             // the control thread
  Admission* admission = nullptr;         // how many requests this worker takes on
  AppPool* app = nullptr;                 // connections to this node's app
  AppLinks* app_links = nullptr;          // the same, when it speaks HTTP/2
  Breakers* breakers = nullptr;           // members whose connections fail again and again
  PeerLinks* peers = nullptr;             // links to the other ringsides
  RingpopClient* proxy = nullptr;         // requests to ringpop-node members
  Relay* relay = nullptr;                 // TChannel: connections and calls
  RestartQueue* restart_queue = nullptr;  // for requests while the app restarts
  Watches* watches = nullptr;             // requests of the API that wait for news
  HeldKeys* held_keys = nullptr;          // members that hold keys; shared by all workers
  StateClient* state = nullptr;  // the state of keys; stays null without state.store and app.key_concurrency
  ActorService* actors = nullptr;        // actors of Dapr at the app; stays null without listen.dapr
  OtherApps* other_apps = nullptr;       // ringsides of other apps; likewise
  DetachedRequests* detached = nullptr;  // requests without a client
  UpstreamHeads* upstream_heads = nullptr;
  Load* load = nullptr;  // which owners and keys are asked for
};

// Keys, certificates and tokens, for connections that are dialled or accepted from now on.
struct Credentials {
  security::PeerSecurity security;  // of members
  security::TlsPtr client_tls;      // of clients that come over TLS; null: no listener speaks it
  security::AppTokenPtr app_token;  // for the app; null: none
};

// Log lines that strangers can cause.
struct StrangersLog {
  obs::LogPace bad_proxy_headers, bad_handshakes, turned_away, large_heads;
  std::array<obs::LogPace, 256> response_fields;  // by a hash of the field's name and of the kind of cause
};

// Memory that each request uses again.
struct Scratch {
  DateField date;                    // of replies to clients
  Times deadlines;                   // that apps are told
  http::ResponseHead scratch_reply;  // a head that is being written
  Route route;                       // where a request belongs
};

// What this worker knows of the ring beside its view, and the requests that depend on its changes.
struct Waiting {
  explicit Waiting(obs::WorkerMetrics& metrics) : ring_waiters(waiting_limit, metrics) {}

  WaitingLimit waiting_limit;  // of requests that wait for an owner or for the app
  RingWaiters ring_waiters;
  Instant owner_until = Clock::now() + limits::owner_expected;  // while there is none, one is expected
  // Tunnels, event streams and long polls: they end when their key moves. Each knows its place.
  std::vector<HttpExchange*> open_ended;
  forward::PastRings past_rings;  // that named this node's keys until lately
};

struct Context : Parts, Credentials, StrangersLog, Scratch, Waiting {
  Context(boost::asio::io_context& io_context, const config::Config& configuration, const obs::Metrics& all,
          obs::WorkerMetrics& own, std::uint64_t seed)
      : Waiting(own),
        io(io_context),
        config(configuration),
        all_metrics(all),
        metrics(own),
        timers(io_context),
        batch(io_context),
        access_log(configuration, batch),
        rng(seed),
        routes{*routes::Table::compile(configuration.routes)},
        retry_budget(configuration.forward.retry.budget.value) {
    if (!configuration.drain.app_path.empty()) served_keys.emplace();
  }

  // Of the member at that address; empty: it has none, or there is none.
  [[nodiscard]] std::string name_of(std::string_view address) const {
    const api::MemberView* member = api::member_at(*view, address);
    return member == nullptr || member->name == address ? std::string() : member->name;
  }

  void take_routes() { routes.push_back(*routes::Table::compile(*view->routes)); }

  // After a view. Requests that are under way keep the address with which they began.
  void take_self_address() {
    if (view->address == self_address) return;
    self_address = *own_addresses.insert(view->address).first;
  }

  // Of this member's cluster, for a connection that the member with the name `server` accepts.
  [[nodiscard]] http2::ClusterMark cluster_mark(const std::string& server) const {
    const auto hash = [](const std::string& text) { return text.empty() ? 0 : ring::fingerprint32(text); };
    return {hash(view->cluster), hash(view->cluster_app), hash(server)};
  }
  [[nodiscard]] http2::Settings peer_settings(const std::string& server) const {
    http2::Settings settings = link_settings;
    // One link carries all that another worker has for this member.
    settings.streams_max = static_cast<std::uint32_t>(config.forward.streams + config.forward.in_flight);
    settings.mark = cluster_mark(server);
    return settings;
  }
  [[nodiscard]] bool is_of_other_cluster(const http2::ClusterMark& peer, const std::string& server) const {
    const auto differ = [](std::uint32_t a, std::uint32_t b) { return a != 0 && b != 0 && a != b; };
    const auto ours = cluster_mark(server);
    return differ(ours.cluster, peer.cluster) || differ(ours.app, peer.app) ||
           differ(ours.member, peer.member);
  }

  // What is to go wrong on purpose towards that member; null: nothing.
  [[nodiscard]] const Fault* fault_towards(std::string_view address) const {
    return view->faults ? view->faults->of(address) : nullptr;
  }

  // Of a request's body, kept so that a try can be repeated.
  [[nodiscard]] std::size_t replay_bytes() const {
    return static_cast<std::size_t>(config.forward.retry.buffer);
  }

  boost::asio::io_context& io;
  const config::Config& config;
  const obs::Metrics& all_metrics;
  obs::WorkerMetrics& metrics;
  net::Timers timers;
  WriteBatch batch;
  AccessLog access_log;
  Rng rng;                     // request ids
  ClientLimits client_limits;  // before the first connection
  // Of listen.ingress; checked when the configuration was loaded. The last table is in force. A request that is
  // under way keeps a pointer into its own.
  std::list<routes::Table> routes;
  forward::RetryBudget retry_budget;
  api::ViewPtr view;                      // of the latest membership and ring; replaced between two handlers
  std::string_view self_address;          // this node's in the ring, as of `view`
  std::set<std::string> own_addresses;    // all that this node has had
  std::optional<ServedKeys> served_keys;  // by this node's app; only if it is told of them
  bool draining = false;
};

}  // namespace ringside::worker
