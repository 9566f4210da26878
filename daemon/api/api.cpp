// The route table and request dispatch. Also serves health, metrics and the front page.
//
// The handler of an endpoint is called a "page".
#include "daemon/api/api.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "daemon/api/embedded.hpp"
#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"

namespace ringside::api {
namespace {

std::string phase_reason(const View& view) {
  return view.phase_reason.empty() ? "the node is " + std::string(phase_name(view.phase)) : view.phase_reason;
}

// Returns why the app keeps this node from being ready, or an empty string if it doesn't.
std::string app_not_ready_reason(const View& view) {
  const AppView& app = view.app;
  if (!app.required || app.state == AppState::none || app.state == AppState::up) return "";
  const std::string how = app.state == AppState::starting ? " has not started yet"
                          : app.state == AppState::restarting
                              ? " is restarting and has been down since " + rfc3339(app.since)
                              : " has been down since " + rfc3339(app.since);
  return "the app at " + view.app_settings.address + how + (app.reason.empty() ? "" : ": " + app.reason);
}

Response not_ready_response(const View& view, const std::vector<std::string>& reasons) {
  Response response =
      json_response({{"ready", false}, {"phase", phase_name(view.phase)}, {"reasons", reasons}}, 503);
  const Code code = view.phase == Phase::draining                                ? Code::draining
                    : view.phase == Phase::joining || !view.phase_reason.empty() ? Code::not_joined
                    : view.name_conflict.empty()                                 ? Code::app_down
                                                                                 : Code::name_conflict;
  response.headers.emplace_back("Ringside-Error", row(code).name);
  response.headers.emplace_back("Retry-After", "1");
  return response;
}

Response live_page(const Call&) {
  return no_content();
}

Response ready_page(const Call& call) {
  const View& view = call.context.view;
  std::vector<std::string> reasons;
  if (view.phase != Phase::ready || !view.phase_reason.empty()) reasons.push_back(phase_reason(view));
  if (!view.name_conflict.empty()) reasons.push_back(view.name_conflict);
  if (auto reason = app_not_ready_reason(view); !reason.empty()) reasons.push_back(std::move(reason));
  return reasons.empty() ? no_content() : not_ready_response(view, reasons);
}

// Reports whether the app can send requests through this node: true after joining, even during a drain.
Response outbound_page(const Call& call) {
  const View& view = call.context.view;
  return view.phase == Phase::joining ? not_ready_response(view, {phase_reason(view)}) : no_content();
}

Response metrics_page(const Call& call) {
  if (!call.context.view.serves_metrics)
    return problem(Code::not_found, "metrics are disabled on this node (observability.metrics)");
  return {.content_type = "text/plain; version=0.0.4; charset=utf-8",
          .body = obs::render_prometheus(call.context.metrics, RINGSIDE_VERSION)};
}

Response openapi_page(const Call&) {
  return {.body = std::string(openapi_json())};
}

// The web UI is served without a token because it contains no data: its script calls the API with a token
// that the user enters. The referrer policy matters because, over plain HTTP, the Referer is the only
// evidence that those calls come from this page (see worker::WebGuard).
Response ui_page(const Call&) {
  return {.content_type = "text/html; charset=utf-8",
          .body = std::string(ui_html()),
          .headers = {{"Content-Security-Policy", std::string(ui_policy())},
                      {"Cache-Control", "no-cache"},
                      {"Referrer-Policy", "same-origin"},
                      {"X-Content-Type-Options", "nosniff"}}};
}

Response front_page(const Call& call) {
  const View& view = call.context.view;
  Response response{.content_type = "text/plain; charset=utf-8"};
  response.body =
      "ringside " RINGSIDE_VERSION ", node " + view.name + " of cluster " + view.cluster + ": " +
      std::string(phase_name(view.phase)) + "\n\n" +
      R"(ANY  /v1/route/{key}/{path}   forward a request to the app that owns the key
ANY  any path                 the same, with the key in the Ringside-Key header
ANY  /v1/local/{path}         forward a request to this node's own app
ANY  /v1/nodes/{name}/{path}  forward a request to that node's app
POST /v1/effects              add a JSON array of effects to the turn of Ringside-Call-Chain
)" + std::string(call.context.feature_usage) +
      R"(POST /v1/scatter              send a request to many apps at once: {"path": "/online", "timeout": "5s"}
GET  /v1/lookup/{key}         find a key's owner (?n=3, ?explain=true, ?at=10m; also ?key=, and POST {"keys": [..]})
GET  /v1/owners/{key}         ask every member who owns the key
GET  /v1/keys/{key}           inspect a key: its queue, recent and failed turns, alarm and pinned member
GET  /v1/failed-turns         list the newest failed requests, alarms and socket events of all keys
GET  /v1/ring                 show the ring (?points=true)
GET  /v1/ring/ranges          list the hash ranges that this node owns (?node=NAME)
POST /v1/ring/plan            preview which keys would move: {"add": [{"name": "d"}], "remove": ["b"]}
GET  /ui                      the web UI: the cluster, its keys and recent events
GET  /v1/cluster              list members with their own status and traffic reports
GET  /v1/members              list members (?status=alive, ?label=zone==eu), or show one at /v1/members/{name}
GET  /v1/self                 show this node (PATCH: {"labels": {"zone": "eu"}, "weight": 2})
GET  /v1/app                  show this node's app and its health (PUT: {"address": "127.0.0.1:5000"}; DELETE removes it)
GET  /v1/events               follow cluster events (?types=ring-*,member-*, ?follow=false)
GET  /v1/stats                show requests per owner, hot keys and slow keys
GET  /v1/logs                 show recent log lines (?follow=true, ?level=debug)
POST /v1/drain                leave the ring and finish requests in flight (GET shows progress, DELETE rejoins)
GET  /v1/drained              wait until the drain has finished, for the app's preStop hook
POST /v1/leave                drain, then shut down (?wait=30s)
GET  /v1/config               show the current configuration
POST /v1/reload               reload the configuration, like SIGHUP
PUT  /v1/log-level            change the log level: {"level": "debug"}
GET  /v1/keyring              list each member's cluster keys (POST, PUT .../primary, DELETE .../{id} change them)
GET  /v1/partitions           check whether all members see the same cluster
POST /v1/join /v1/heal /v1/reap, DELETE /v1/members/{name}
GET  /v1/livez  /v1/readyz  /v1/outboundz
GET  /metrics                 Prometheus metrics
GET  /openapi.json            the OpenAPI description of this API
Add ?index=N (from Ringside-Index) and &wait=30s to a read to long-poll for changes.
)";
  return response;
}

// The route handler for an admin command that has no parameters.
template <auto operation>
Response command(const Call&) {
  return admin_command(operation);
}

using Page = Response (*)(const Call&);
struct Route {
  std::string_view path;  // a path that ends in '/' matches as a prefix; any other must match exactly
  Page get = nullptr;
  Page post = nullptr;
  Page erase = nullptr;  // the handler for DELETE
  Page put = nullptr;
  Page patch = nullptr;
  // The role that a token needs for GET, HEAD and OPTIONS.
  Role to_read = Role::read;
  Role to_write = Role::ops;   // the role for methods other than GET, HEAD and OPTIONS
  bool takes_secrets = false;  // the body of a POST contains a secret
  bool telemetry = false;      // also served on listen.telemetry
  bool dev = false;            // requires --dev; otherwise the response is 403
  bool polled = false;         // long polls: GET with ?index= waits until Ringside-Index changes
};
constexpr Route routes[] = {
    {.path = "/v1/lookup/", .get = lookup_page, .polled = true},
    {.path = "/v1/lookup", .get = lookup_page, .post = lookup_many, .to_write = Role::app, .polled = true},
    {.path = "/v1/scatter", .post = scatter_page, .to_write = Role::app},
    {.path = "/v1/owners/", .get = owners_page},
    {.path = "/v1/owners", .get = owners_page},
    {.path = "/v1/keys/", .get = key_page},
    {.path = "/v1/keys", .get = key_page, .erase = erase_turn_details, .to_write = Role::app},
    {.path = "/v1/failed-turns", .get = failed_turns_page, .to_read = Role::app},
    {.path = "/v1/ring", .get = ring_page, .polled = true},
    {.path = "/v1/ring/ranges", .get = ranges_page, .polled = true},
    {.path = "/v1/ring/plan", .post = plan_page, .to_write = Role::read},  // this POST changes nothing
    {.path = "/v1/members/", .get = member_page, .erase = evict_member, .polled = true},
    {.path = "/v1/members", .get = members_page, .polled = true},
    {.path = "/v1/self",
     .get = self_page,
     .patch = patch_self,
     .to_write = Role::app,  // the app may set the labels and weight of its own node
     .polled = true},
    {.path = "/v1/app",
     .get = app_page,
     .erase = command<&Admin::unregister_app>,
     .put = register_app,
     .polled = true},
    {.path = "/v1/faults", .get = faults_page, .to_read = Role::ops, .dev = true},
    {.path = "/v1/faults/", .erase = remove_fault, .put = set_fault, .dev = true},
    {.path = "/v1/events", .get = events_page},
    {.path = "/v1/stats", .get = stats_page},
    {.path = "/v1/cluster", .get = command<&Admin::report_cluster>},
    {.path = "/ui", .get = ui_page, .to_read = Role::none},
    {.path = "/v1/logs", .get = logs_page, .to_read = Role::ops},
    {.path = "/v1/livez", .get = live_page, .telemetry = true},
    {.path = "/livez", .get = live_page, .telemetry = true},
    {.path = "/v1/readyz", .get = ready_page, .telemetry = true},
    {.path = "/readyz", .get = ready_page, .telemetry = true},
    {.path = "/v1/outboundz", .get = outbound_page, .telemetry = true},
    {.path = "/outboundz", .get = outbound_page, .telemetry = true},
    {.path = "/metrics", .get = metrics_page, .telemetry = true},
    {.path = "/openapi.json", .get = openapi_page},
    {.path = "/v1/drain",
     .get = drain_page,
     .post = start_drain,
     .erase = command<&Admin::cancel_drain>,
     .polled = true},
    {.path = "/v1/drained", .get = drained_page, .telemetry = true},
    {.path = "/v1/leave", .post = leave_cluster},
    {.path = "/v1/join", .post = join_peers},
    {.path = "/v1/reap", .post = command<&Admin::reap>},
    {.path = "/v1/heal", .post = command<&Admin::heal>},
    {.path = "/v1/partitions", .get = command<&Admin::find_partitions>},
    {.path = "/v1/config", .get = config_page},
    {.path = "/v1/reload", .post = reload_config},
    {.path = "/v1/log-level", .put = set_log_level},
    {.path = "/v1/keyring",
     .get = keyring_page,
     .post = install_key,
     .to_read = Role::ops,
     .takes_secrets = true},
    {.path = "/v1/keyring/primary", .put = use_key, .to_read = Role::ops},
    {.path = "/v1/keyring/", .erase = remove_key, .to_read = Role::ops},
};

// The first route that matches, or null.
const Route* find_route(std::string_view path) {
  for (const Route& route : routes)
    if (route.path.ends_with('/') ? path.starts_with(route.path) : path == route.path) return &route;
  return nullptr;
}

// Returns a Later::poll response if the read must wait, an error response, or nullopt to serve the read now.
// The read waits only if ?index=, the last index that the client saw, equals View::index. A greater index
// comes from another node or from an earlier process, so that client gets the current state at once.
std::optional<Response> defer_if_long_poll(const Context& context, const Query& query) {
  const auto known_index = query.get("index");
  if (!known_index) return std::nullopt;
  const auto index = parse_integer(*known_index);
  if (!index || *index < 0)
    return problem(Code::bad_request, "index must be the Ringside-Index of an earlier response, not '" +
                                          std::string(*known_index) + "'");
  const std::string_view text = query.get("wait").value_or("");
  const auto wait = text.empty() ? Result<Millis, std::string>(limits::long_poll_time) : parse_duration(text);
  if (!wait) return problem(Code::bad_request, "wait: " + wait.error());
  if (context.waited || static_cast<std::uint64_t>(*index) != context.view.index) return std::nullopt;
  return wait_for_change(context, std::min(*wait, Millis(limits::long_poll_time_max)));
}

Page page_for_method(const Route& route, std::string_view method) {
  if (method == "GET" || method == "HEAD") return route.get;
  if (method == "POST") return route.post;
  if (method == "PUT") return route.put;
  if (method == "PATCH") return route.patch;
  return method == "DELETE" ? route.erase : nullptr;
}

std::string allowed_methods(const Route& route) {
  std::string all;
  for (const auto& [page, methods] :
       {std::pair{route.get, "GET, HEAD"}, std::pair{route.post, "POST"}, std::pair{route.put, "PUT"},
        std::pair{route.patch, "PATCH"}, std::pair{route.erase, "DELETE"}})
    if (page != nullptr) all += (all.empty() ? "" : ", ") + std::string(methods);
  return all;
}

Response serve_route(const Context& context, const Request& request, const Route& route) {
  const Page page = page_for_method(route, request.method);
  if (page == nullptr) {
    Response refusal = problem(Code::method_not_allowed, std::string(request.method) + " is not allowed on " +
                                                             std::string(request.path));
    refusal.headers.emplace_back("Allow", allowed_methods(route));
    return refusal;
  }
  const auto query = Query::parse(request.query);
  if (!query) return problem(Code::bad_request, query.error());
  if (route.dev && !context.view.dev)
    return problem(Code::forbidden, "fault injection is only available on a node started with --dev");
  if (route.polled && page == route.get)
    if (auto answer = defer_if_long_poll(context, *query)) return std::move(*answer);
  return page({context, request, *query, request.path.substr(route.path.size())});
}

}  // namespace

Response wait_for_change(const Context& context, Millis wait) {
  if (context.polls_full)
    return overloaded_response(Later::poll,
                               std::to_string(limits::long_polls) +
                                   " long polls are already waiting on this worker, which is the limit");
  return {.later = Later::poll, .wait = wait};
}

Role role_needed(std::string_view method, std::string_view path) noexcept {
  const Route* route = find_route(path);
  if (route == nullptr) return Role::read;
  const bool is_read = method == "GET" || method == "HEAD" || method == "OPTIONS";
  return is_read ? route->to_read : route->to_write;
}

bool takes_secrets(std::string_view method, std::string_view path) noexcept {
  const Route* route = method == "POST" ? find_route(path) : nullptr;
  return route != nullptr && route->takes_secrets;
}

bool is_telemetry(std::string_view path) noexcept {
  const Route* route = find_route(path);
  return route != nullptr && route->telemetry;
}

Response no_content() {
  return {.status = 204, .content_type = ""};
}

Response handle(const Context& context, const Request& request) {
  if (request.path == "*" && request.method == "OPTIONS")
    return no_content();  // clients use "OPTIONS *" as a ping (RFC 9110 9.3.7)
  if (request.path == "/") return serve_route(context, request, Route{"/", front_page});
  if (const Route* route = find_route(request.path)) return serve_route(context, request, *route);
  return problem(Code::not_found, "ringside's API has no path " + std::string(request.path) +
                                      ", and the request has no key to route it to an app");
}

// Using the JSON library here would account for a tenth of the time spent on a message, so it is only used
// for keys that need escaping.
std::string sent_message_body(std::string_view key, std::string_view id) {
  if (std::ranges::all_of(key, [](char c) { return c >= ' ' && c <= '~' && c != '"' && c != '\\'; }))
    return R"({"key":")" + std::string(key) + R"(","id":")" + std::string(id) + "\"}\n";
  Json body;
  put_key(body, key);
  body["id"] = id;
  return dump(body) + "\n";
}

}  // namespace ringside::api
