#include "daemon/routes/ambiguity.hpp"

#include <algorithm>

#include "daemon/base/text.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::routes {
namespace {

bool has_method(const CompiledRule& route, std::string_view method) {
  const auto is_same_method = [method](const std::string& each) {
    return http::equals_ignore_case(each, method);
  };
  return route.rule.methods.empty() || std::ranges::any_of(route.rule.methods, is_same_method);
}

bool overrides_method(std::string_view name) {
  return resembles(name, "x-http-method-override") || resembles(name, "x-http-method") ||
         resembles(name, "x-method-override");
}

// Returns up to two distinct methods from the method override headers and the _method parameter, which
// frameworks may use instead of the real method. Values are split at commas, because some frameworks pick one
// element of a list.
std::vector<std::string> overriding_methods(const http::RequestHead& head) {
  std::vector<std::string> methods;
  const auto add = [&methods](std::string_view list) {
    while (!list.empty() && methods.size() < 2)
      if (const auto method = http::next_element(list);
          methods.empty() || !http::equals_ignore_case(method, methods.front()))
        methods.emplace_back(method);
  };
  for (const auto& field : head.fields)
    if (overrides_method(field.name)) add(field.value);
  for (auto query = head.target.substr(std::min(path_of(head.target).size() + 1, head.target.size()));
       !query.empty();) {
    auto value = take_until(query, '&');
    const auto name = take_until(value, '=');
    if (name.find('%') == name.npos ? resembles(name, "_method") : resembles(decoded_path(name), "_method"))
      add(decoded_path(value));
  }
  return methods;
}

// A request, together with the route that matches it literally.
struct MatchedRequest {
  const http::RequestHead& head;
  const Table& table;
  const CompiledRule& route;
  const Values& values;
  const std::vector<std::string> overrides = overriding_methods(head);

  // Returns an earlier route that a lenient router would choose, or nullptr.
  [[nodiscard]] const CompiledRule* find_rival_route(std::string_view method, std::string_view path) const {
    Values unused;
    for (const CompiledRule* other = table.rules().data(); other != &route; ++other) {
      if (!has_method(*other, method) || !other->path.match(path, unused, Compare::loosely)) continue;
      // If both /a and /a/ have a route, for example, the app evidently distinguishes between them.
      const bool is_told_apart =
          other->path.covers(route.path, Compare::loosely) && !other->path.covers(route.path);
      if (!is_told_apart) return other;
    }
    return nullptr;
  }

  [[nodiscard]] bool has_same_key(std::string_view path, const Values& other_values) const {
    http::RequestHead other;
    other.target = path;
    return std::ranges::all_of(route.keys, [&](const Key& key) {
      return key.reads_same_path({{}, {}, &head, &values}, {{}, {}, &other, &other_values});
    });
  }

  // Checks that one interpretation of the path leads to the same route and key, with each method that the app
  // may see. Returns the reason if it doesn't, or else an empty string.
  [[nodiscard]] std::string check_reading(std::string_view path) const {
    const auto ambiguity_message = [path](std::string_view method, std::string_view what) {
      return "a server could read the request as " + std::string(method) + " " + std::string(path) +
             ", for another " + std::string(what);
    };
    Values other_values;
    if (!route.path.match(path, other_values, Compare::loosely) ||
        find_rival_route(head.method, path) != nullptr)
      return ambiguity_message(head.method, "route");
    if (path != path_of(head.target) && !has_same_key(path, other_values))
      return ambiguity_message(head.method, "key");
    // A router that ignores a trailing slash would leave it out of a {name...} variable.
    if (std::ranges::any_of(other_values, [](std::string_view value) { return value.ends_with('/'); }))
      return "a server could ignore the path's trailing slash and read a different key";
    if (overrides.size() > 1) return "the request has more than one method override";
    for (const std::string& method : overrides)
      if (!has_method(route, method) || find_rival_route(method, path) != nullptr)
        return ambiguity_message(method, "route");
    // Routers pass a HEAD request to the GET handler, unless there is a separate HEAD handler.
    if (head.method == "HEAD" && route.rule.methods.empty())
      if (const CompiledRule* other = find_rival_route("GET", path); other != nullptr && !other->keys.empty())
        return ambiguity_message("GET", "route");
    return {};
  }

  [[nodiscard]] std::string check_path(std::string_view path) const {
    if (!table.reads_paths()) return check_reading("/");
    if (is_plain_path(path)) return check_reading(path);
    const auto readings = readings_of(path);
    if (!readings) return "the path " + readings.error() + ", which servers read in different ways";
    for (const std::string& reading : *readings)
      if (auto why = check_reading(reading); !why.empty()) return why;
    return {};
  }
};

}  // namespace

std::string ambiguity(const http::RequestHead& head, const Table& table, const CompiledRule& route,
                      const Values& values) {
  if (head.method != "HEAD" && http::equals_ignore_case(head.method, "HEAD"))
    return "a server could read the method as HEAD; write it in upper case";
  const auto strips_prefix = [&head](const http::Field& field) {
    return !field.value.empty() && target_after_script_name(field, head.target);
  };
  if (table.reads_paths() && std::ranges::any_of(head.fields, strips_prefix))
    return "a server could remove a part of the path, because the header SCRIPT_NAME names it";
  return MatchedRequest{head, table, route, values}.check_path(path_of(head.target));
}

bool is_ambiguous_trailer(std::string_view name, const CompiledRule& route) {
  return overrides_method(name) || resembles(name, "script_name") || resembles(name, "content-type") ||
         std::ranges::any_of(route.keys, [name](const Key& key) { return key.reads_similar_header(name); });
}

}  // namespace ringside::routes
