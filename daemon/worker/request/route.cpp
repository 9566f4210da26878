#include "daemon/worker/request/route.hpp"

#include <array>
#include <utility>

#include "daemon/api/api.hpp"
#include "daemon/api/query.hpp"
#include "daemon/routes/header_key.hpp"
#include "daemon/worker/downstream/web_guard.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {
namespace {

constexpr std::string_view route_prefix = "/v1/route";
constexpr std::string_view local_prefix = "/v1/local";
constexpr std::string_view nodes_prefix = "/v1/nodes";
constexpr std::string_view state_prefix = "/v1/state";
constexpr std::string_view alarms_page = "/v1/alarms";

void refuse(Route& out, api::Code code, std::string detail) {
  out.kind = Route::Kind::refused;
  out.problem = {.code = code, .detail = std::move(detail)};
}

// Requires out.key to be set and decoded.
void check_key(Route& out) {
  out.kind = Route::Kind::key;
  if (auto fault = routes::key_fault(out.key); !fault.empty())
    refuse(out, api::Code::bad_key, std::move(fault));
}

// `rest` is the part after the key, the name or "/v1/local". "" and "?q" mean the app's root.
void set_app_target(std::string_view target, std::string_view rest, Route& out) {
  out.target.assign(rest.starts_with('/') ? "" : "/").append(rest);
  out.prefix = target.substr(0, target.size() - rest.size());
}

// Removes the first segment from "/{segment}/{path}?q" and returns it.
std::string_view take_segment(std::string_view& rest) {
  rest.remove_prefix(1);
  const auto segment = rest.substr(0, rest.find_first_of("/?"));
  rest.remove_prefix(segment.size());
  return segment;
}

bool names_nothing(std::string_view rest) {
  return rest.empty() || rest == "/" || rest.starts_with('?') || rest.starts_with("/?");
}

void by_path(std::string_view target, Route& out) {
  auto rest = target.substr(route_prefix.size());
  if (names_nothing(rest))
    return refuse(out, api::Code::missing_key, "the path names no key: /v1/route/{key}/{path}");
  if (!rest.starts_with('/')) return;  // e.g. /v1/routes, which is left to the API
  const auto segment = take_segment(rest);
  if (!http::percent_decode(segment, out.key))
    return refuse(out, api::Code::bad_key,
                  "the key '" + std::string(segment) + "' holds a % that is not followed by two hex digits");
  set_app_target(target, rest, out);
  check_key(out);
}

// /v1/state/{key} or /v1/state?key=; without a key the call lists keys.
void by_state(std::string_view target, Route& out) {
  const auto rest = target.substr(state_prefix.size());
  if (!rest.empty() && rest.front() != '/' && rest.front() != '?') return;
  const auto mark = std::min(rest.find('?'), rest.size());
  auto text = rest.substr(0, mark);
  if (text.starts_with('/')) text.remove_prefix(1);
  const auto query = api::Query::parse(rest.substr(std::min(mark + 1, rest.size())));
  if (!query) return refuse(out, api::Code::bad_request, query.error());
  out.of_state = true;
  out.target = target;
  if (!text.empty() && !http::percent_decode(text, out.key))
    return refuse(out, api::Code::bad_key,
                  "the key '" + std::string(text) + "' holds a % that is not followed by two hex digits");
  const auto key = query->get("key");
  if (text.empty() && key) out.key = *key;
  out.kind = Route::Kind::local;
  if (!text.empty() || key) check_key(out);
}

void by_node(std::string_view target, Route& out) {
  auto rest = target.substr(nodes_prefix.size());
  if (names_nothing(rest) || rest.starts_with("//"))
    return refuse(out, api::Code::unknown_node, "the path names no node: /v1/nodes/{name}/{path}");
  if (!rest.starts_with('/')) return;
  const auto segment = take_segment(rest);
  if (!http::percent_decode(segment, out.node))
    return refuse(out, api::Code::bad_request,
                  "the name '" + std::string(segment) + "' holds a % that is not followed by two hex digits");
  out.kind = Route::Kind::node;
  set_app_target(target, rest, out);
}

void start_over(Route& out) {
  out.kind = Route::Kind::api;
  out.key.clear();
  out.node.clear();
  out.target.clear();
  out.prefix.clear();
  out.entry = nullptr;
  out.upgrades = Upgrades::websocket;
  out.authorization_is_ours = out.of_state = false;
}

// The path of an API request, without the query.
std::string_view page_of(const http::RequestHead& head) {
  return head.target.substr(0, head.target.find('?'));
}

// The role that a request for this destination requires.
Role role_needed(const http::RequestHead& head, Route::Kind kind) {
  return kind == Route::Kind::api ? api::role_needed(head.method, page_of(head)) : Role::app;
}

void refuse_role(const ApiAccess::Verdict& verdict, Role needed, Route& out) {
  static constexpr std::array<std::string_view, 4> names = {"none", "read", "app", "ops"};
  const std::string wanted(names[static_cast<std::size_t>(needed)]);
  if (verdict.wrong_token) return refuse(out, api::Code::unauthorized, "the token is none of this node's");
  if (verdict.role == Role::none)
    return refuse(out, api::Code::unauthorized, "a token of the role " + wanted + " is needed here");
  refuse(out, api::Code::forbidden,
         "the role " + wanted + " is needed, and this is " +
             std::string(names[static_cast<std::size_t>(verdict.role)]));
}

}  // namespace

void api_route(const http::RequestHead& head, Route& out) {
  start_over(out);
  switch (routes::header_key(head, out.key)) {
    case routes::Found::no: break;
    case routes::Found::bad: return refuse(out, api::Code::bad_key, out.key);
    case routes::Found::yes: out.target = head.target; return check_key(out);
  }
  if (head.target.starts_with(route_prefix)) return by_path(head.target, out);
  if (head.target.starts_with(nodes_prefix)) return by_node(head.target, out);
  if (head.target.starts_with(state_prefix)) return by_state(head.target, out);
  if (page_of(head) == alarms_page) {
    out.of_state = true;
    out.target = head.target;
    out.kind = Route::Kind::local;
    return;
  }
  if (!head.target.starts_with(local_prefix)) return;
  const auto rest = head.target.substr(local_prefix.size());
  if (!rest.empty() && rest.front() != '/' && rest.front() != '?') return;
  out.kind = Route::Kind::local;
  set_app_target(head.target, rest, out);
}

std::string_view upgrade_of(const http::RequestHead& head, Upgrades permitted) {
  if (head.upgrade.empty() || permitted == Upgrades::none || head.method != "GET") return {};
  for (auto rest = head.upgrade; !rest.empty();) {
    const auto protocol = http::next_element(rest);
    if (http::equals_ignore_case(protocol, "websocket")) {
      if (http::find(head.fields, "sec-websocket-key") && http::find(head.fields, "sec-websocket-version"))
        return protocol;
    } else if (permitted == Upgrades::any && http::all_of(protocol, http::token_byte) &&
               !http::equals_ignore_case(protocol, "h2c")) {
      return protocol;
    }
  }
  return {};
}

void ingress_route(const http::RequestHead& head, const Client& client, const config::Config& config,
                   const routes::Table& table, Route& out) {
  using Kind = routes::Decision::Kind;
  start_over(out);
  auto& decision = out.decision;
  const std::string address = table.wants_client() ? address_of_client(head, client, config) : std::string();
  routes::decide(head, config.ingress.hosts, table, address, decision);
  switch (decision.kind) {
    case Kind::server: return;
    case Kind::wrong_host: return refuse(out, api::Code::wrong_host, decision.text);
    case Kind::no_route: return refuse(out, api::Code::no_route, decision.text);
    case Kind::missing_key:
      refuse(out, api::Code::missing_key, decision.text);
      if (decision.entry != nullptr) out.problem.remedy = "Send what the detail names.";
      return;
    case Kind::bad_key: return refuse(out, api::Code::bad_key, decision.text);
    case Kind::key:
      out.kind = Route::Kind::key;
      out.key = decision.text;
      break;
    case Kind::local: out.kind = Route::Kind::local; break;
    case Kind::random: out.kind = Route::Kind::any; break;
    case Kind::session: out.kind = Route::Kind::session; break;
    case Kind::node:
      out.kind = Route::Kind::node;
      out.node = decision.text;
      break;
  }
  out.entry = decision.entry;
  if (out.entry != nullptr) out.upgrades = out.entry->rule.takes_upgrades() ? Upgrades::any : Upgrades::none;
  out.target = head.target;
}

void telemetry_route(const http::RequestHead& head, Route& out) {
  start_over(out);
  if (!api::is_telemetry(page_of(head)))
    refuse(out, api::Code::not_found, "listen.telemetry has the health pages and /metrics, and nothing else");
}

void route_of(const http::RequestHead& head, const Client& client, const config::Config& config,
              const routes::Table& table, Route& out) {
  switch (client.listener) {
    case Listener::ingress: return ingress_route(head, client, config, table, out);
    case Listener::telemetry: return telemetry_route(head, out);
    case Listener::dapr:  // worker/dapr/dapr_request.hpp
    case Listener::api: break;
  }
  const auto verdict =
      client.access != nullptr ? client.access->judge(head, client.caller) : ApiAccess::Verdict{};
  if (client.guard != nullptr && !verdict.by_token) {
    if (const auto problem = client.guard->refusal(head)) {
      start_over(out);
      return refuse(out, problem->code, problem->detail);
    }
  }
  api_route(head, out);
  out.authorization_is_ours = verdict.authorization;
  if (out.kind == Route::Kind::refused) return;
  const Role needed = role_needed(head, out.kind);
  if (verdict.wrong_token || verdict.role < needed) return refuse_role(verdict, needed, out);
  if (out.kind == Route::Kind::api && !client.caller.is_local && !client.secured &&
      api::takes_secrets(head.method, page_of(head)))
    refuse(out, api::Code::forbidden,
           "a secret is not taken over a connection that others can read; ask at https://, or on the node "
           "itself, at its unix socket or a listener on the loopback");
}

}  // namespace ringside::worker
