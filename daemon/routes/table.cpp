// Validates and compiles routes. A route's `turn` option controls how its requests share a key, and `pin`
// keeps a key on one member while it is in use.
#include "daemon/routes/table.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::routes {
namespace {

// Compiles the templates into `keys`. Returns a one-sentence error, or an empty string. `path` is passed to
// Key::parse().
std::string compile_keys(const std::vector<std::string>& texts, const Path* path, std::vector<Key>& keys) {
  if (texts.size() > limits::route_templates)
    return "more than " + std::to_string(limits::route_templates) + " templates";
  for (const std::string& text : texts) {
    auto key = Key::parse(text, path);
    if (!key) return key.error();
    keys.push_back(std::move(*key));
  }
  return {};
}

bool any_reads(const std::vector<Key>& keys, Key::Source source) {
  return std::ranges::any_of(keys, [source](const Key& key) { return key.reads(source); });
}

std::string_view validate_heartbeat(const Rule& rule) {
  const Heartbeat& heartbeat = rule.heartbeat;
  if (heartbeat != Heartbeat() && !rule.socket) return "only applies to a route with socket: true";
  if (heartbeat.send.empty() != (heartbeat.every == Millis::zero()))
    return "needs both send and every, as in {send: ping, every: 15s}";
  if (!heartbeat.reply.empty() && heartbeat.receive.empty())
    return "has a reply, but no text to receive; write {receive: ping, reply: pong}";
  return {};
}

std::string_view validate_sockets(const Rule& rule) {
  if (rule.key.empty() || rule.missing != Missing::reject)
    return "needs a key for each request; set key, and remove on_missing_key";
  if (rule.takes_upgrades() || rule.long_poll || rule.spill)
    return "cannot be combined with upgrade, pin, learn, session, long_poll or spill: ringside holds the "
           "connection, not the app";
  if (rule.turn || rule.abort)
    return "cannot be combined with turn or abort: each socket event takes a full turn";
  if (!rule.methods.empty() && std::ranges::count(rule.methods, "GET") == 0)
    return "needs GET among the methods";
  return {};
}

Result<CompiledRule, RuleError> compile_rule(const Rule& rule, std::size_t number) {
  const auto fault = [number](std::string_view field, std::string text) {
    return RuleError{number, field, std::move(text)};
  };
  if (rule.match.empty())
    return fault("match", "is missing; set it to the path that the route serves, e.g. /users/{id}/**");
  auto path = Path::parse(rule.match);
  if (!path) return fault("match", path.error());
  if (const auto readings = readings_of(rule.match); !readings || readings->size() > 1)
    return fault("match",
                 quote(rule.match) + " " +
                     (readings ? "can be read as " + quote(readings->back()) : readings.error()) +
                     ", so its requests would be refused; write * for such a segment, or end with **");
  for (const auto& method : rule.methods)
    if (method.size() > limits::method_bytes || !http::all_of(method, http::token_byte))
      return fault("methods", quote(method) + " is not a method");
  if (!rule.node.empty() && (!rule.key.empty() || rule.session))
    return fault("node", "cannot be combined with key or session: each of them decides who serves a request");
  if (rule.turn && rule.key.empty()) return fault("turn", "only applies to a route with a key");
  if (rule.turn && rule.long_poll)
    return fault("turn",
                 "cannot be combined with long_poll: a long poll would block the change that it waits for");
  if (!rule.learn.empty() && (rule.session || !rule.node.empty()))
    return fault("learn",
                 "cannot be combined with session or node: each of them decides who serves a request");
  if (!rule.learn.empty() && rule.turn == TurnMode::body)
    return fault(
        "learn",
        "cannot be combined with turn: body; use a separate route for the requests that create keys");
  if (rule.spill && rule.key.empty()) return fault("spill", "only applies to a route with a key");
  if (rule.spill && (rule.pins_keys() || rule.turn))
    return fault("spill",
                 "cannot be combined with pin, learn or turn: a key that spills has no single owner");
  if (rule.pin && rule.key.empty() && rule.learn.empty())
    return fault("pin", rule.session ? "only applies to keys; sessions are always sticky"
                                     : "only applies to a route with a key");
  if (!rule.origins.empty() && !rule.socket)
    return fault("origins", "only applies to a route with socket: true");
  if (const auto why = validate_heartbeat(rule); !why.empty()) return fault("heartbeat", std::string(why));
  if (const auto why = rule.socket ? validate_sockets(rule) : ""; !why.empty())
    return fault("socket", std::string(why));
  CompiledRule route{number, rule, std::move(*path)};
  if (auto error = compile_keys(rule.learn, nullptr, route.learn); !error.empty())
    return fault("learn", error);
  if (rule.session) {
    const bool named = rule.session->source != Session::Source::own_cookie;
    if (named && !http::all_of(rule.session->name, http::token_byte))
      return fault("session",
                   quote(rule.session->name) + " is not the name of a cookie, header or parameter");
    if (!rule.key.empty())
      return fault("session",
                   "cannot be combined with key: a request is routed either by its session or by its key");
    if (rule.missing != Missing::reject)
      return fault(
          "session",
          "cannot be combined with on_missing_key: a request without a session starts one on any member");
  } else if (!rule.key.empty() || !rule.node.empty()) {
    const auto texts = rule.key.empty() ? std::vector{rule.node} : rule.key;
    if (auto error = compile_keys(texts, &route.path, route.keys); !error.empty())
      return fault(rule.key.empty() ? "node" : "key", error);
    if (any_reads(route.keys, Key::Source::param)) route.path.ignore_parameters();
    if (rule.socket && std::ranges::any_of(route.keys, &Key::reads_body))
      return fault("socket", "needs a key that is not in the body, because a handshake has none");
  } else if (rule.missing == Missing::reject) {
    return fault("key",
                 "is missing, and on_missing_key: reject would refuse every request; set key, or set "
                 "on_missing_key to local or random");
  }
  return route;
}

// Whether `one` matches every HTTP method that `other` matches.
bool takes_all_methods_of(const Rule& one, const Rule& other) {
  if (one.methods.empty()) return true;
  return !other.methods.empty() && std::ranges::all_of(other.methods, [&](const auto& method) {
    return std::ranges::find(one.methods, method) != one.methods.end();
  });
}

}  // namespace

std::string name_of(const CompiledRule& route) {
  return "route " + std::to_string(route.number) + " (" + route.rule.match + ")";
}

CompiledRule::Miss CompiledRule::match(std::string_view method, std::string_view wanted,
                                       Values& values) const noexcept {
  if (!path.match(wanted, values)) return Miss::path;
  if (!rule.methods.empty() && std::ranges::find(rule.methods, method) == rule.methods.end())
    return Miss::method;
  return Miss::none;
}

Result<Table, std::vector<RuleError>> Table::compile(const Rules& rules) {
  Table table;
  std::vector<RuleError> faults;
  if (rules.size() > limits::routes)
    faults.push_back({limits::routes + 1, {}, "more than " + std::to_string(limits::routes) + " routes"});
  for (std::size_t i = 0; i < std::min(rules.size(), limits::routes); ++i) {
    auto route = compile_rule(rules[i], i + 1);
    if (!route) {
      faults.push_back(route.error());
      continue;
    }
    const auto shadowing_route = std::ranges::find_if(table.rules_, [&](const CompiledRule& earlier) {
      return earlier.path.covers(route->path) && takes_all_methods_of(earlier.rule, route->rule);
    });
    if (shadowing_route != table.rules_.end())
      faults.push_back(
          {i + 1,
           {},
           "never matches: " + name_of(*shadowing_route) + " comes first and matches all of its requests"});
    table.wants_client_ = table.wants_client_ || any_reads(route->keys, Key::Source::client);
    table.reads_paths_ = table.reads_paths_ || !route->path.matches_all() ||
                         any_reads(route->keys, Key::Source::path) ||
                         any_reads(route->keys, Key::Source::param);
    table.learns_ = table.learns_ || !route->learn.empty();
    for (const Key& key : route->learn.empty() ? route->keys : route->learn)
      if (route->rule.pins_keys()) table.pin_prefixes_.push_back(key.prefix());
    const auto& session = rules[i].session;
    if (session && std::ranges::none_of(table.sessions_,
                                        [&](const Session& known) { return share_ids(known, *session); }))
      table.sessions_.push_back(*session);
    table.rules_.push_back(std::move(*route));
  }
  if (!faults.empty()) return faults;
  return table;
}

const CompiledRule* Table::find(const http::RequestHead& head, Values& values) const noexcept {
  const auto path = path_of(head.target);
  for (const CompiledRule& route : rules_)
    if (route.match(head.method, path, values) == CompiledRule::Miss::none) return &route;
  return nullptr;
}

}  // namespace ringside::routes
