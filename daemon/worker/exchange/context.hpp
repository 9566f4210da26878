// State shared by the components of one worker. Only that worker's thread may access it.
//
// A view is a snapshot of the cluster's members and hash ring. A link is an HTTP/2 connection between two
// members. A stage is request middleware. Effects are the side effects that the app lists in its
// Ringside-Effects response header. The adapter serves the API of another runtime, so that apps written for
// it can use keys.
#pragma once

#include <array>
#include <boost/asio/io_context.hpp>
#include <boost/intrusive/list.hpp>
#include <list>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/api/api.hpp"
#include "daemon/api/view.hpp"
#include "daemon/base/cluster_id.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/rng.hpp"
#include "daemon/config/config.hpp"
#include "daemon/forward/past_rings.hpp"
#include "daemon/forward/retry_budget.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/net/write_batch.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/obs/log_throttle.hpp"
#include "daemon/ring/hash.hpp"
#include "daemon/routes/table.hpp"
#include "daemon/security/tls.hpp"
#include "daemon/security/tokens.hpp"
#include "daemon/worker/exchange/control.hpp"
#include "daemon/worker/exchange/feature.hpp"
#include "daemon/worker/exchange/ring_waiters.hpp"
#include "daemon/worker/request/access_record.hpp"
#include "daemon/worker/request/client.hpp"
#include "daemon/worker/request/date.hpp"
#include "daemon/worker/request/route.hpp"
#include "proto/http/message.hpp"
#include "proto/http1/parser.hpp"
#include "proto/http2/session.hpp"

namespace ringside::keys {
class KeyService;
class AccessGuards;
class StoreThreads;
}  // namespace ringside::keys

namespace ringside::trace {
class SpanQueue;
}

namespace ringside::worker {

// The limits of base/limits.hpp, in the form that the HTTP/1 parser takes.
inline constexpr http1::Limits http_limits{.request_line = limits::request_line_bytes,
                                           .field_line = limits::field_line_bytes,
                                           .head = limits::head_bytes,
                                           .fields = limits::fields,
                                           .method = limits::method_bytes,
                                           .chunk_line = limits::chunk_line_bytes,
                                           .trailer_fields = limits::trailer_fields,
                                           .trailer = limits::trailer_bytes};
// The app's response headers may have longer lines, because Ringside-Effects has its own size limit.
inline constexpr http1::Limits response_limits = [] {
  http1::Limits wider = http_limits;
  wider.field_line = wider.head;
  return wider;
}();

// Settings of a link between members. Both ends use the same values.
inline constexpr http2::Settings link_settings{.stream_window = limits::stream_window_bytes,
                                               .frame_bytes = limits::link_frame_bytes,
                                               .trailer_bytes_max = limits::h2_trailer_bytes,
                                               .upgrades = true};

// Settings of a client connection. The header limits are those of HTTP/1, plus four pseudo-headers.
inline constexpr http2::Settings client_settings{.streams_max = limits::client_streams,
                                                 .stream_window = limits::stream_window_bytes,
                                                 .head_bytes_max = limits::head_bytes + 32 * limits::fields,
                                                 .fields_max = limits::fields + 4,
                                                 .trailer_bytes_max = limits::h2_trailer_bytes,
                                                 .resets_burst = limits::client_resets_burst,
                                                 .resets_per_second = limits::client_resets_per_second};

// Settings of a connection to an HTTP/2 app. Until the app announces its stream limit, this node assumes 100,
// the lowest limit that RFC 9113 recommends.
inline constexpr http2::Settings app_settings{.streams_max = 100,
                                              .stream_window = limits::stream_window_bytes,
                                              .trailer_bytes_max = limits::h2_trailer_bytes,
                                              .trailers_of = http::TrailersOf::app};

class Adapter;
class AppQueue;
class DetachedRequests;
class Dispatcher;
class HttpExchange;
class OpenEndedStage;
class Pipeline;
class Relay;
class RestartQueue;
class UpstreamHeads;
class Watches;
class Breakers;
struct Load;

// Selects the in-flight requests that a cut() function aborts, when a drain runs out of time or the app
// hangs.
enum class Cut : std::uint8_t {
  hanging,  // reads stuck on this node's unresponsive app; they move to the next owner
  at_app,   // requests that this node's app is serving, or that are queued for it
  all,
};

// The components that a worker's requests use. Worker owns them or shares them with the other workers.
struct Components {
  Control* control = nullptr;             // the control thread
  Dispatcher* dispatcher = nullptr;       // connections to this node's app and to other members
  AppQueue* app_queue = nullptr;          // limits concurrent requests to this node's app
  Breakers* breakers = nullptr;           // circuit breakers for members whose connections fail repeatedly
  Relay* relay = nullptr;                 // TChannel: connections and calls
  RestartQueue* restart_queue = nullptr;  // holds requests while the app restarts
  Watches* watches = nullptr;             // API requests that wait for a change
  DetachedRequests* detached = nullptr;   // requests that continue after their client has left
  const Declarations* declarations = nullptr;  // the endpoints, effects and headers of all features
  const ByType<FeatureWorker>* features = nullptr;
  UpstreamHeads* upstream_heads = nullptr;  // a pool of outgoing request heads
  Load* load = nullptr;                     // request counts and times, by owner and by key
  keys::KeyService* key_service = nullptr;
  keys::AccessGuards* access_guards = nullptr;
  keys::StoreThreads* store = nullptr;  // null without state.store
  // Serves the API of another runtime. Null without state.store, or in a build without an adapter.
  Adapter* adapter = nullptr;
  trace::SpanQueue* spans = nullptr;  // null: no traces are sent
  std::unique_ptr<Pipeline> (*make_pipeline)(HttpExchange&) = nullptr;
};

// Keys, certificates and tokens, for connections that are dialled or accepted from now on.
struct Credentials {
  security::PeerSecurity security;  // for connections between members
  security::TlsPtr client_tls;      // for TLS clients; null: no listener uses TLS
  security::AppTokenPtr app_token;  // for the app; null: none
};

// Rate limits for log lines that untrusted parties can trigger.
struct LogThrottles {
  obs::LogThrottle bad_proxy_header_log, bad_handshake_log, refused_client_log, large_head_log,
      unlearned_key_log, unannounced_key_log;
  // For warnings about response headers. Indexed by a hash of the header's name and the cause.
  std::array<obs::LogThrottle, 256> response_field_logs;
};

// Memory that is reused for each request.
struct Scratch {
  DateField date;                    // Date header of responses to clients
  Times deadlines;                   // formats the deadlines that are sent to apps
  http::ResponseHead scratch_reply;  // response headers that are being written
  Route route;                       // routing result of the current request
};

// Ring state that this worker keeps in addition to its view, and the requests that depend on ring changes.
struct RingState {
  explicit RingState(obs::WorkerMetrics& metrics) : ring_waiters(waiting_limit, metrics) {}

  WaitingLimit waiting_limit;  // limits the requests that wait for an owner or for the app
  RingWaiters ring_waiters;
  Instant owner_until = Clock::now() + limits::owner_expected;  // requests wait for an owner until then
  // The stages of all tunnels, event streams and long polls. These requests are ended when their key moves.
  std::vector<OpenEndedStage*> open_ended;
  forward::PastRings past_rings;  // recent rings, to tell whether this node used to own a key
};

// Links a request whose body is being searched for its key (BodyKeySearch) into Context::open_searches.
struct SearchHook
    : boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {};

struct Context : Components, Credentials, LogThrottles, Scratch, RingState {
  Context(boost::asio::io_context& io_context, const config::Config& configuration, const obs::Metrics& all,
          obs::WorkerMetrics& own, std::uint64_t seed)
      : RingState(own),
        io(io_context),
        config(configuration),
        all_metrics(all),
        metrics(own),
        timers(io_context),
        batch(io_context),
        access_log(configuration, batch),
        rng(seed),
        routes{*routes::Table::compile(configuration.routes)},
        retry_budget(configuration.forward.retry.budget.value) {}

  // Returns the name of the member at `address`; empty if there is no such member or it has no name.
  [[nodiscard]] std::string name_of(std::string_view address) const {
    const api::MemberView* member = api::member_at(*view, address);
    return member == nullptr || member->name == address ? std::string() : member->name;
  }

  // Whether a connection from this node's address `origin` to the member `name` at `target` is stale. It is
  // stale if this node's address has changed, or if `target` now belongs to a different member. `name` is
  // empty if the member's name was unknown.
  [[nodiscard]] bool is_stale(std::string_view origin, std::string_view target, std::string_view name) const {
    const std::string current_name = name.empty() ? std::string() : name_of(target);
    return origin != self_address || (!current_name.empty() && current_name != name);
  }

  // Compiles the view's routes and makes them the current table.
  void compile_routes() { routes.push_back(*routes::Table::compile(*view->routes)); }

  // Updates self_address after a view change. In-flight requests keep the address with which they began.
  void update_self_address() {
    if (view->address == self_address) return;
    self_address = *own_addresses.insert(view->address).first;
  }

  // Returns the hashes that two peers compare to check that they are in the same cluster. `server` is the
  // name of the peer that accepts the connection.
  [[nodiscard]] http2::ClusterIdentity cluster_identity(const std::string& server) const {
    const auto hash = [](const std::string& text) { return text.empty() ? 0 : ring::fingerprint32(text); };
    return {hash(view->cluster + " " + std::string(member_protocol)), hash(view->cluster_app), hash(server)};
  }
  // Returns the settings for a link that the member named `server` accepts.
  [[nodiscard]] http2::Settings peer_settings(const std::string& server) const {
    http2::Settings settings = link_settings;
    // A remote worker sends all its requests over one link, so the link must allow the sum of the limits.
    settings.streams_max =
        static_cast<std::uint32_t>(2 * config.forward.long_lived + config.forward.in_flight);
    settings.mark = cluster_identity(server);
    return settings;
  }
  // Whether the peer's identity contradicts ours. A hash of 0 means unknown, and matches anything.
  [[nodiscard]] bool is_of_other_cluster(const http2::ClusterIdentity& peer,
                                         const std::string& server) const {
    const auto differ = [](std::uint32_t a, std::uint32_t b) { return a != 0 && b != 0 && a != b; };
    const auto ours = cluster_identity(server);
    return differ(ours.cluster, peer.cluster) || differ(ours.app, peer.app) ||
           differ(ours.member, peer.member);
  }

  // Returns the fault to inject into traffic to the member at `address`; null: none.
  [[nodiscard]] const Fault* fault_towards(std::string_view address) const {
    return view->faults ? view->faults->of(address) : nullptr;
  }

  // Maximum number of bytes of a request body that are buffered for a retry.
  [[nodiscard]] std::size_t replay_bytes() const {
    return static_cast<std::size_t>(config.forward.retry.buffer);
  }

  boost::asio::io_context& io;
  const config::Config& config;
  const obs::Metrics& all_metrics;  // of the whole node; `metrics` are this worker's
  obs::WorkerMetrics& metrics;
  net::Timers timers;
  net::WriteBatch batch;  // defers writes and deletions to the end of the event loop's iteration
  AccessLog access_log;
  Rng rng;                     // generates request ids
  ClientLimits client_limits;  // set before the first connection
  // Route tables for listen.ingress, validated when the configuration was loaded. The last one is current.
  // Older tables are kept because in-flight requests still point into them.
  std::list<routes::Table> routes;
  forward::RetryBudget retry_budget;
  api::ViewPtr view;                    // latest membership and ring; replaced only between handlers
  std::string_view self_address;        // this node's address in the ring, as of `view`
  std::set<std::string> own_addresses;  // this node's past and present addresses; string_views point here
  int long_lived_in_flight = 0;  // long-lived requests counted as in flight because the stream limit is full
  std::size_t postponed_requests = 0;  // client requests that wait in ClientRequest::postpone()
  // How many requests at the app must finish before their key can move to another member
  // (OwnRequest::completes_move).
  int key_move_requests_at_app = 0;
  int waiting_polls = 0;           // calls with Endpoint::is_poll that are waiting for a change
  std::size_t key_body_bytes = 0;  // memory used by request bodies that were buffered to find their key
  // The requests that hold part of key_body_bytes and whose body is still incomplete, oldest first.
  boost::intrusive::list<SearchHook, boost::intrusive::constant_time_size<false>> open_searches;
  std::size_t unread_bytes = 0;  // bytes of complete responses that HTTP/2 clients haven't read yet
  // Caches the member chosen for an HTTP/2 connection's new sessions, so that a browser's first requests all
  // go to the same member. Indexed by the hash of the connection's generated key.
  struct SessionHost {
    std::uint32_t hash = 0;
    std::string address;
    Instant until{};
  };
  std::array<SessionHost, 64> session_hosts;
  // This node is shutting down gracefully, and accepts no new connections.
  bool draining = false;
};

}  // namespace ringside::worker
