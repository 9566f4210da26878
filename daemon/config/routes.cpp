// Parses the `routes` option, either from the YAML file or from the same YAML given as a string in a flag or
// variable.
#include <algorithm>

#include "daemon/base/text.hpp"
#include "daemon/base/utf8.hpp"
#include "daemon/config/syntax.hpp"
#include "daemon/config/yaml.hpp"
#include "daemon/routes/table.hpp"

namespace ringside::config {
namespace {

using routes::Missing;
using routes::missing_words;
using routes::Rule;

std::string set_integer(const std::string& text, int least, int most, std::optional<int>& field) {
  const auto value = parse_integer(text);
  if (!value) return value.error();
  if (*value < least || *value > most)
    return text + " is out of range, " + std::to_string(least) + " to " + std::to_string(most);
  field = static_cast<int>(*value);
  return "";
}

std::string set_switch(const std::string& text, bool& field) {
  field = text == "true";
  return field || text == "false" ? "" : "'" + text + "' is not one of true, false";
}

// Parses `pin`: how long an idle key stays on its member, even if the ring assigns it to another.
std::string set_pin(const std::string& text, std::optional<Millis>& field) {
  if (text == "false") return "";
  const auto time = text == "true" ? Millis(limits::pin_idle) : parse_duration(text);
  if (!time || *time > limits::pin_max)
    return quote(text) + " is not one of true, false, or a duration from 0s to " +
           print_duration(limits::pin_max) + ", such as 90s";
  field = *time;
  return "";
}

// Sets a field of the rule from its text. Returns the error in one sentence, or an empty string.
std::string set_field(Rule& rule, const std::string& name, const std::string& text) {
  if (name == "retry") return set_integer(text, 0, limits::retries, rule.retry);
  if (name == "concurrency") return set_integer(text, 1, 1'000'000, rule.concurrency);
  if (name == "upgrade") return set_switch(text, rule.upgrade);
  if (name == "long_poll") return set_switch(text, rule.long_poll);
  if (name == "spill") return set_switch(text, rule.spill);
  if (name == "abort") return set_switch(text, rule.abort);
  if (name == "socket") return set_switch(text, rule.socket);
  if (name == "origins") return check_origin_pattern(rule.origins.emplace_back(text));
  if (name == "pin") return set_pin(text, rule.pin);
  if (name == "match") rule.match = text;
  if (name == "methods") rule.methods.push_back(text);
  if (name == "node") rule.node = text;
  if (name == "key" || name == "learn") {
    if (text.empty()) return "is empty; remove the line if you don't need it";
    (name == "key" ? rule.key : rule.learn).push_back(text);
  } else if (name == "on_missing_key") {
    const auto* found = std::ranges::find(missing_words, std::string_view(text));
    if (found == missing_words.end())
      return quote(text) + " is not one of reject, local, random, least_loaded";
    rule.missing = static_cast<Missing>(found - missing_words.begin());
  } else if (name == "turn") {
    rule.turn = routes::parse_turn(text);
    if (!rule.turn) return quote(text) + " is not one of exclusive, body, none";
  } else if (name == "timeout") {
    const auto value = parse_duration(text);
    if (!value) return value.error();
    if (*value > Millis(limits::timeout_max)) return text + " is out of range, 0s to 24h";
    rule.timeout = *value;
  } else if (name == "session") {  // `text` is "cookie", or "SOURCE NAME" for the YAML {SOURCE: NAME}
    rule.session = routes::parse_session(text);
    if (!rule.session)
      return "expected cookie, {cookie: NAME}, {header: NAME}, {query: NAME} or {own_cookie: \"NAME; "
             "Path=PATH; Domain=DOMAIN; Max-Age=SECONDS; SameSite=POLICY; Secure; Partitioned\"}";
  }
  return "";
}

// Puts the field's name before an error: "key is empty", or "timeout: '2' needs a unit".
std::string field_error(const std::string& name, const std::string& error) {
  return name.empty() ? error : name + (error.starts_with("is ") ? " " : ": ") + error;
}

// Returns the error in one sentence, or an empty string.
std::string set_heartbeat_field(routes::Heartbeat& heartbeat, const std::string& name,
                                const YAML::Node& value) {
  std::string* const text = name == "send"      ? &heartbeat.send
                            : name == "receive" ? &heartbeat.receive
                            : name == "reply"   ? &heartbeat.reply
                                                : nullptr;
  if (text == nullptr && name != "every") return quote(name) + " is not one of send, every, receive, reply";
  if (text != nullptr ? !text->empty() : heartbeat.every != Millis::zero()) return name + " is given twice";
  if (!value.IsScalar() || value.Scalar().empty()) return name + " must be a string; put quotes around JSON";
  if (text != nullptr) {
    *text = value.Scalar();
    return text->size() <= limits::heartbeat_bytes && is_utf8(*text)
               ? ""
               : name + " must be UTF-8 of at most " + print_size(limits::heartbeat_bytes);
  }
  const auto every = parse_duration(value.Scalar());
  if (!every) return "every: " + every.error();
  heartbeat.every = *every;
  const bool is_in_range = *every >= std::chrono::seconds(1) && *every <= std::chrono::hours(1);
  return is_in_range ? "" : "every: " + value.Scalar() + " is out of range, 1s to 1h";
}

void read_heartbeat(ListReader& reader, routes::Heartbeat& heartbeat, const YAML::Node& value) {
  if (!value.IsMap() || value.size() == 0)
    return reader.refuse(value.Mark(), "heartbeat: expected a map with send, every, receive or reply",
                         "for example {receive: ping, reply: pong}");
  for (const auto& field : value)
    if (const auto error = set_heartbeat_field(heartbeat, field.first.Scalar(), field.second); !error.empty())
      reader.refuse(field.first.Mark(), "heartbeat: " + error);
}

void read_route_field(ListReader& reader, Rule& rule, const std::string& name, const YAML::Mark& key,
                      const YAML::Node& value) {
  const auto set = [&](const std::string& text) {
    if (const auto error = set_field(rule, name, text); !error.empty())
      reader.refuse(value.Mark(), field_error(name, error));
  };
  if (value.IsNull()) return reader.refuse(key, name + " has no value", "add a value or remove it");
  if (name == "heartbeat") return read_heartbeat(reader, rule.heartbeat, value);
  if (value.IsScalar()) return set(value.Scalar());
  if (name == "session" && value.IsMap() && value.size() == 1 && value.begin()->second.IsScalar())
    return set(value.begin()->first.Scalar() + " " + value.begin()->second.Scalar());
  const bool is_template = name == "key" || name == "learn";
  const bool is_list = name == "methods" || name == "origins";
  if ((!is_list && !is_template) || !value.IsSequence())
    return reader.refuse(value.Mark(),
                         name + ": expected a " + (is_list ? "list" : "string") + ", found a " +
                             (value.IsMap() ? "map" : "list"),
                         is_template || name == "match" ? "braces need quotes around them" : "");
  if (is_template && value.size() == 0) return set("");
  for (const auto& each : value) {
    if (!each.IsScalar())
      return reader.refuse(each.Mark(),
                           name + (is_template ? " must contain strings, and braces need quotes around them"
                                               : " must contain words, e.g. [GET, HEAD]"));
    set(each.Scalar());
  }
}

}  // namespace

Found<routes::Rules> read_routes(const YAML::Node& node) {
  ListReader reader{.path = "routes",
                    .noun = "route",
                    .example = R"({match: "/users/{id}/**", key: "user:{id}"})",
                    .keys = {"match", "methods", "key", "on_missing_key", "timeout", "retry", "node",
                             "upgrade", "long_poll", "pin", "session", "concurrency", "turn", "learn",
                             "spill", "abort", "socket", "origins", "heartbeat"}};
  if (!reader.expect_list(node)) return reader.problems;
  routes::Rules rules;
  std::vector<ListReader::Marks> marks;  // for each route, the YAML positions of its fields
  for (const auto& item : node)
    marks.push_back(reader.read_item(
        item, std::bind_front(read_route_field, std::ref(reader), std::ref(rules.emplace_back()))));
  if (!reader.problems.empty()) return reader.problems;
  for (std::size_t i = 0; i < rules.size(); ++i) {
    if (rules[i].learn.empty()) continue;
    if (!marks[i].contains("on_missing_key")) rules[i].missing = Missing::least_loaded;
    reader.number = i + 1;
    if (marks[i].contains("pin") && !rules[i].pin)
      reader.refuse(marks[i].at("pin"), "pin: a learned key is always pinned",
                    "give a duration, or remove pin");
  }
  if (!reader.problems.empty()) return reader.problems;
  // The table is compiled here only to find errors, such as an invalid `match` or `key` template.
  const auto table = routes::Table::compile(rules);
  if (table) return rules;
  for (const auto& fault : table.error()) {
    reader.number = fault.number;
    const auto& of_route = marks[std::min(fault.number, marks.size()) - 1];
    const std::string field(fault.field);
    reader.refuse(of_route.at(of_route.contains(field) ? field : ""), field_error(field, fault.text));
  }
  return reader.problems;
}

}  // namespace ringside::config
