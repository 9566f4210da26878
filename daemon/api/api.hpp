// The local HTTP API, as a pure function. It takes a view of the cluster and a request, and returns either a
// response or a command for the control thread. It does no I/O and runs on the worker that accepted the
// connection. Requests for apps don't come here: the code in worker/ forwards them.
//
// A view is an immutable snapshot of the ring, the members and this node's state. The control thread runs
// gossip and admin commands, while worker threads serve connections.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/api/problem.hpp"
#include "daemon/api/subscription.hpp"
#include "daemon/api/view.hpp"
#include "daemon/base/role.hpp"
#include "daemon/base/time.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::api {

struct Stats;    // stats.hpp
struct Scatter;  // scatter.hpp
class Admin;     // admin.hpp
struct Response;

// Receives the response to an admin command. Called once, on the control thread.
using Reply = std::function<void(Response)>;
// An admin command: the part of a request that must run on the control thread. It may call the Reply
// immediately or later.
using Command = std::function<void(Admin&, const Reply&)>;

struct Request {
  std::string_view method;
  std::string_view path;                // raw, percent-encoded, without the query
  std::string_view query;               // raw, without '?'
  std::string_view body;                // the request's body; may be empty
  std::string_view last_event_id = {};  // the Last-Event-ID header; empty: none
  Role role = Role::none;  // the caller's, for an endpoint that shows more to a higher role than it requires
};

// Work that handle() defers to its caller, which owns the clock and the connection.
enum class Later : std::uint8_t {
  no,      // the response is complete
  poll,    // no change yet: call handle() again when the view's index changes or the wait times out
  stream,  // send an endless body, which Response::subscription produces
  stats,   // gather the workers' statistics, then call handle() again with Context::stats set
  logs,    // stream log lines at Response::log_level and above, indefinitely
};

struct Response {
  int status = 200;
  std::string content_type = "application/json";
  std::string body{};
  std::vector<std::pair<std::string, std::string>> headers{};  // besides Content-Type and Content-Length
  Later later = Later::no;
  Later full = Later::no;                         // for metrics: which limit rejected this request, if any
  Millis wait{};                                  // with Later::poll: the longest time to wait
  std::optional<Subscription> subscription = {};  // with Later::stream: produces the body
  obs::Level log_level{};                         // with Later::logs: the lowest level to send
  // If `command` or `scatter` is set, running it produces the response, and the fields above are ignored.
  Command command{};                         // to be run on the control thread, which responds
  std::shared_ptr<const Scatter> scatter{};  // a request to be sent to many apps
};

struct Context {
  const View& view;
  const obs::Metrics& metrics;
  WallTime now;
  bool waited = false;                              // a long poll has already waited for Response::wait
  bool polls_full = false;                          // this worker has reached limits::long_polls
  bool streams_full = false;                        // this worker has reached limits::event_streams
  const Stats* stats = nullptr;                     // gathered from all workers for GET /v1/stats
  bool logs_full = false;                           // this worker has reached limits::log_streams
  std::string (*recent_log)(obs::Level) = nullptr;  // returns the last log lines; null: none are available
  // Returns the name of the member that serves the key, which may differ from its owner on the ring; empty:
  // there is none.
  std::function<std::string(std::string_view key)> served_by{};
  std::string_view feature_usage{};  // the front page's lines about the endpoints of features
};

// Serves the endpoints of proto/openapi.yaml. Other requests get 404 not_found with a hint, or 405 with
// Allow. With ?index=, an endpoint that returns Ringside-Index waits for the index to change. HEAD is handled
// like GET, body included: the worker sends only its length. A 204 has neither content type nor body.
Response handle(const Context&, const Request&);

// Looks up the role that a request requires in the route table. An unknown path requires only `read`, so that
// a client with that role gets 404 rather than 403.
Role role_needed(std::string_view method, std::string_view path) noexcept;

// Whether listen.telemetry also serves this path. That listener offers health and metrics without a token.
bool is_telemetry(std::string_view path) noexcept;

// Whether the request's body contains a secret. These requests are accepted only from the local machine, so
// that nobody can read the secret on the network.
bool takes_secrets(std::string_view method, std::string_view path) noexcept;

// The progress of this node's drain (its graceful exit from the ring): the response to GET /v1/drain and to
// the commands that change it.
Response drain_answer(const Context&, int status);
// Builds the JSON that is sent to drain.app_path before this node drains. `keys` are the keys that the app
// has served, encoded as in Ringside-Key, and `complete` is false if some are missing from the list. The keys
// move to other members when the app responds, or at `until` at the latest.
std::string drain_notice(const View&, const std::vector<std::string>& keys, bool complete, WallTime until);
Response no_content();  // 204

// Converts an error to an application/problem+json response, including ringside's error headers.
Response render(const Problem&);

// Returns the JSON body that confirms that a message was sent. `id` must not need JSON escaping.
std::string sent_message_body(std::string_view key, std::string_view id);

}  // namespace ringside::api
