// The local HTTP API as a pure function: a view and a request in, a response out, or a command for the
// control thread. No thread, no socket; the worker that accepted the connection calls it. Requests for apps
// are forwarded elsewhere (worker/).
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

// Takes the response to an admin command. Called once, on the control thread.
using Reply = std::function<void(Response)>;
// An admin command: what the control thread is to do for a request, and how it replies, at once or later.
using Command = std::function<void(Admin&, const Reply&)>;

struct Request {
  std::string_view method;
  std::string_view path;                // raw, percent-encoded, without the query
  std::string_view query;               // raw, without '?'
  std::string_view body;                // of a POST
  std::string_view last_event_id = {};  // the field Last-Event-ID; empty: none
};

// What handle() leaves to its caller, who has clock and connection.
enum class Later : std::uint8_t {
  no,      // the answer is whole
  poll,    // nothing has changed yet: ask again when the view's index has moved, or the wait is over
  stream,  // the body has no end: the subscription gives it
  stats,   // ask again with Context::stats
  logs,    // the body has no end: the lines of the log from Response::log_level on
};

struct Response {
  int status = 200;
  std::string content_type = "application/json";
  std::string body;
  std::vector<std::pair<std::string, std::string>> headers{};  // besides Content-Type and Content-Length
  Later later = Later::no;
  Later full = Later::no;                         // refused, because the worker takes no more of these
  Millis wait{};                                  // with Later::poll
  std::optional<Subscription> subscription = {};  // with Later::stream
  obs::Level log_level{};                         // with Later::logs
  // If there is one of these, the other fields mean nothing.
  Command command{};                         // the control thread replies
  std::shared_ptr<const Scatter> scatter{};  // many apps reply
};

struct Context {
  const View& view;
  const obs::Metrics& metrics;
  WallTime now;
  bool waited = false;                              // the wait is over: answer with what there is
  bool polls_full = false;                          // no more long polls are taken
  bool streams_full = false;                        // no more subscriptions are taken
  const Stats* stats = nullptr;                     // gathered from all workers for GET /v1/stats
  bool logs_full = false;                           // no more readers of the log are taken
  std::string (*recent_log)(obs::Level) = nullptr;  // the last lines of the log; null: there are none
  // The name of the member where the key stays (decisions/0067); empty: none is known.
  std::function<std::string(std::string_view key)> holder_of{};
};

// The pages of proto/openapi.yaml. Anything else: 404 not_found with a hint, or 405 with Allow. A page that
// carries Ringside-Index waits for another one when it is asked with ?index=. HEAD is answered like GET, body
// included: the caller sends its length and not the body. A 204 has neither content type nor body.
Response handle(const Context&, const Request&);

// The role that a request needs; the table of routes has it beside each route. For an unknown path: read, so
// that the answer is 404.
Role role_needed(std::string_view method, std::string_view path) noexcept;

// Whether this page is on listen.telemetry as well: health and metrics, without a token.
bool is_telemetry(std::string_view path) noexcept;

// Whether the body of such a request is a secret. It is then taken from this machine only, so that nobody can
// read it on its way.
bool takes_secrets(std::string_view method, std::string_view path) noexcept;

// How far this node is with leaving the ring: GET /v1/drain, and the answer to the commands that change it.
Response drain_answer(const Context&, int status);
// What the app is told before its node drains (drain.app_path), as JSON. `keys`: as they stand in
// Ringside-Key; `complete`: the app has served no others. It keeps them until it has answered, at the latest
// `until`.
std::string drain_notice(const View&, const std::vector<std::string>& keys, bool complete, WallTime until);
Response no_content();  // 204

Response render(const Problem&);

// proto/openapi.yaml as JSON, embedded at build time.
std::string_view openapi_json() noexcept;
// page.html, and its Content-Security-Policy, which names the digests of its script and its style.
std::string_view ui_html() noexcept;
std::string_view ui_policy() noexcept;

}  // namespace ringside::api
