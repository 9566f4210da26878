// Routes and requests: what takes a request, what its key is, and what the app gets to see. Templates are
// matched here a second time, in the plainest way, and also with the path that a plain resolver of RFC 3986 gives.
//
// The payload: a line for each route, "MATCH KEY MISSING METHOD,...", of which all but the first may be
// missing; an empty line; the request's head, with plain line ends. Flag 0: the listener answers for the
// hosts a and *.b alone. Flag 1: the input is for templates.cpp instead.
#include "daemon/base/text.hpp"
#include "daemon/routes/decide.hpp"
#include "daemon/worker/request/route.hpp"
#include "proto/http/syntax.hpp"
#include "proto/http1/parser.hpp"
#include "tests/fuzz/carried.hpp"
#include "tests/fuzz/targets.hpp"
#include "tests/support/declarations.hpp"

namespace ringside::fuzz {
namespace {

using routes::Rule;
using routes::Rules;

Rule rule_of(const std::string& line) {
  const auto words = split(line, ' ');
  Rule rule;
  if (!words.empty()) rule.match = words[0];
  if (words.size() > 1) rule.key = {words[1]};
  if (words.size() > 2)
    for (std::size_t i = 0; i < routes::missing_words.size(); ++i)
      if (words[2] == routes::missing_words[i]) rule.missing = static_cast<routes::Missing>(i);
  if (words.size() > 3) rule.methods = split(words[3], ',');
  return rule;
}

// Behind the first slash, the parts between slashes.
std::vector<std::string> parts_of(std::string_view path) {
  std::vector<std::string> parts{""};
  for (const char c : path.substr(1)) {
    if (c == '/')
      parts.emplace_back();
    else
      parts.back() += c;
  }
  return parts;
}

bool reads_parameter(const Rule& rule) {
  return std::ranges::any_of(rule.key,
                             [](const std::string& key) { return key.find("{param:") != key.npos; });
}

bool takes(const Rule& rule, std::string_view method, std::string_view path) {
  const auto allowed = std::ranges::any_of(rule.methods, [&](const auto& each) { return each == method; });
  if ((!rule.methods.empty() && !allowed) || !path.starts_with('/')) return false;
  auto wanted = parts_of(rule.match);
  auto there = parts_of(path);
  if (reads_parameter(rule))
    for (std::string& part : there) part.resize(std::min(part.find(';'), part.size()));
  if (wanted.back() == "**" || wanted.back().ends_with("...}")) {
    if (wanted.back() == "**") wanted.pop_back();
    if (there.size() > wanted.size()) there.resize(wanted.size());
  }
  return std::equal(wanted.begin(), wanted.end(), there.begin(), there.end(),
                    [](const std::string& want, const std::string& part) {
                      const bool any = want == "*" || want.starts_with('{');
                      return any ? !part.empty() : want == part;
                    });
}

// From 1; 0: none.
std::size_t first_that_takes(const Rules& rules, const http::RequestHead& head) {
  for (std::size_t i = 0; i < rules.size(); ++i)
    if (takes(rules[i], head.method, routes::path_of(head.target))) return i + 1;
  return 0;
}

// Decodes the unreserved characters (RFC 3986 6.2.2.2), and removes the dot segments (5.2.4).
std::string resolved(std::string_view path) {
  std::string decoded;
  for (std::size_t i = 0; i < path.size(); ++i) {
    const char c = path[i] == '%' ? http::percent_decode(path.substr(i, 3)).value_or("%").front() : '%';
    const bool is_unreserved = http::is_letter_or_digit(c) || c == '-' || c == '.' || c == '_' || c == '~';
    decoded += is_unreserved ? c : path[i];
    if (is_unreserved) i += 2;
  }
  std::string out;
  const auto parts = parts_of(decoded);
  for (const std::string& part : parts) {
    if (part == ".." && !out.empty()) out.resize(out.rfind('/'));
    if (part != "." && part != "..") out += "/" + part;
  }
  return parts.back() == "." || parts.back() == ".." ? out + "/" : out;
}

// The decoded value of a template that is one variable; nullopt for all other templates.
std::optional<std::string> plain_key(const Rule& rule, const std::string& path) {
  const std::string& key = rule.key.front();
  if (!key.starts_with('{')) return std::nullopt;
  const auto wanted = parts_of(rule.match), there = parts_of(path);
  std::size_t start = 1;
  for (std::size_t i = 0; i < std::min(wanted.size(), there.size()); start += there[i++].size() + 1) {
    if (wanted[i] == key) return http::percent_decode(there[i]);
    if (wanted[i] == key.substr(0, key.size() - 1) + "...}") return http::percent_decode(path.substr(start));
  }
  return std::nullopt;
}

// A request that reaches an app has the same route and key for an app that resolves its path.
void check_resolved(const http::RequestHead& head, const Rules& rules, const routes::Decision& decision) {
  if (!decision.is_for_an_app() || decision.matched == nullptr) return;
  // The plain match compares bytes, so it cannot tell what a template with escapes means.
  if (std::ranges::any_of(rules, [](const Rule& rule) { return rule.match.find('%') != std::string::npos; }))
    return;
  const std::string path = resolved(routes::path_of(head.target));
  auto other = head;
  other.target = path;
  require(first_that_takes(rules, other) == decision.matched->number, "the resolved path has another route");
  if (decision.kind != routes::Decision::Kind::key) return;
  const Rule& rule = decision.matched->rule;
  if (const auto key = plain_key(rule, path))
    require_same(decision.text, *key, "the resolved path has another key");
  else if (rule.key.front() == "{path}")
    require(http::percent_decode(decision.text) == http::percent_decode(path),
            "the resolved path is another key");
}

// A route is called useless only if no request is its own.
void check_faults(const std::vector<routes::RuleError>& faults, const Rules& rules,
                  const http::RequestHead* head) {
  require(!faults.empty(), "refused without a fault");
  bool well_formed = true;
  for (const auto& fault : faults) {
    require(fault.number >= 1 && fault.number <= rules.size() + 1 && !fault.text.empty(),
            "a fault of no route, or without a text");
    well_formed = well_formed && fault.field.empty();
  }
  if (head == nullptr || !well_formed || rules.size() > limits::routes) return;
  for (const auto& fault : faults)
    require(first_that_takes(rules, *head) != fault.number, "a useless route takes a request");
}

void check_key(const std::string& key) {
  require(!key.empty() && key.size() <= limits::key_bytes, "a key that is none");
  std::string field;
  http::encode_value(key, field);
  require(http::all_of(field, http::value_byte) && http::trim(field) == field,
          "a key that no field can hold");
  require(http::percent_decode(field) == key, "a key is another one behind a field");
}

void check_target(const http::RequestHead& head, const worker::Route& route) {
  using Kind = worker::Route::Kind;
  if (route.kind == Kind::key) check_key(route.key);
  if (route.kind == Kind::refused) require(!route.problem.detail.empty(), "a refusal without a reason");
  if (route.kind == Kind::refused || route.kind == Kind::api || route.kind == Kind::needs_body) return;
  auto sent = head;
  sent.target = route.target;
  sent.framing = {};
  check_carried(sent);
}

// The decision, the explanation of `ringside route` (each route asked in turn) and the plain reading agree.
void check_decision(const http::RequestHead& head, const Rules& rules, const routes::Table& table,
                    const std::vector<std::string>& hosts) {
  routes::Decision decision;
  routes::decide(head, hosts, table, "10.0.0.1", decision);
  const auto plain = first_that_takes(rules, head);
  std::size_t explained = 0;
  routes::Values values;
  for (const auto& entry : table.rules()) {
    const auto miss = entry.match(head.method, routes::path_of(head.target), values);
    if (miss != routes::CompiledRule::Miss::none) continue;
    explained = entry.number;
    break;
  }
  require(explained == plain, "a route matches in one way and not in the other");
  const bool wrong_host = decision.kind == routes::Decision::Kind::wrong_host;
  const auto decided = decision.matched == nullptr ? 0 : decision.matched->number;
  require(wrong_host ? decided == 0 : decided == plain, "the decision is not what is explained");
  const bool refused = wrong_host || decision.kind == routes::Decision::Kind::ambiguous ||
                       decision.kind == routes::Decision::Kind::no_route ||
                       decision.kind == routes::Decision::Kind::missing_key ||
                       decision.kind == routes::Decision::Kind::bad_key;
  require(!refused || !decision.text.empty(), "a refusal without a reason");
  if (decision.kind == routes::Decision::Kind::key) check_key(decision.text);
  check_resolved(head, rules, decision);
}

}  // namespace

void routes(const Input& input) {
  if (input.flag(1)) return templates(input);
  const auto payload = input.payload();
  const auto middle = std::min(payload.find("\n\n"), payload.size());
  Rules rules;
  for (const auto& line : split(payload.substr(0, middle), '\n')) rules.push_back(rule_of(line));
  std::string request;
  for (const char c : payload.substr(std::min(middle + 2, payload.size())))
    request += c == '\n' ? "\r\n" : std::string(1, c);
  request += "\r\n\r\n";
  http1::RequestParser parser;
  const auto step = parser.next(request);
  const auto* read = std::get_if<http1::Complete<http::RequestHead>>(&step);
  const auto* head = read == nullptr ? nullptr : read->head;

  const auto table = routes::Table::compile(rules);
  if (!table) check_faults(table.error(), rules, head);
  if (head == nullptr) return;
  worker::Route route;
  worker::api_route(*head, test::declarations().endpoints, route);
  check_target(*head, route);
  if (!table) return;
  config::Config config;
  if (input.flag(0)) config.ingress.hosts = {"a", "*.b"};
  check_decision(*head, rules, *table, config.ingress.hosts);
  worker::ingress_route(*head, {}, config, *table, route);
  check_target(*head, route);
}

}  // namespace ringside::fuzz
