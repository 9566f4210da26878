#include "daemon/config/show.hpp"

#include <algorithm>
#include <boost/algorithm/string/case_conv.hpp>
#include <boost/algorithm/string/replace.hpp>
#include <cctype>
#include <nlohmann/json.hpp>
#include <utility>

#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/config/queues.hpp"
#include "daemon/config/webhooks.hpp"

namespace ringside::config {
namespace {

constexpr std::size_t width = 100;

using Json = nlohmann::ordered_json;

// Quotes the text unless every YAML reader would read it back unchanged. JSON strings are valid YAML.
std::string yaml_text(const std::string& text) {
  static constexpr std::string_view letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
  static constexpr std::string_view more = "0123456789._/:@+-";
  static const std::vector<std::string> reserved = {"null", "true", "false", "yes", "no",
                                                    "on",   "off",  "y",     "n"};
  const std::string lower = boost::to_lower_copy(text);
  const bool plain = text.find_first_not_of(std::string(letters) + std::string(more)) == text.npos &&
                     text.find_first_of(letters) != text.npos && text.find_first_of("-:@+.") != 0 &&
                     !text.ends_with(':') && std::ranges::find(reserved, lower) == reserved.end();
  const bool address = text.find_first_not_of("0123456789.:") == text.npos &&
                       std::ranges::count(text, '.') == 3 && !text.ends_with(':') && !text.starts_with('.');
  if (plain || address) return text;
  const std::string quoted = Json(text).dump(-1, ' ', false, Json::error_handler_t::replace);
  return boost::replace_all_copy(quoted, "\x7f", "\\u007f");  // JSON allows a bare DEL, load_yaml() does not
}

Json json_of(const routes::Rule& rule) {
  Json json{{"match", rule.match}};
  if (!rule.methods.empty()) json["methods"] = rule.methods;
  if (!rule.key.empty()) json["key"] = rule.key.size() == 1 ? Json(rule.key.front()) : Json(rule.key);
  json["on_missing_key"] = routes::missing_words[static_cast<std::size_t>(rule.missing)];
  if (rule.timeout) json["timeout"] = print_duration(*rule.timeout);
  if (rule.retry) json["retry"] = *rule.retry;
  if (rule.concurrency) json["concurrency"] = *rule.concurrency;
  if (!rule.node.empty()) json["node"] = rule.node;
  if (rule.upgrade) json["upgrade"] = true;
  if (rule.long_poll) json["long_poll"] = true;
  if (rule.pin) json["pin"] = rule.pin == limits::pin_idle ? Json(true) : Json(print_duration(*rule.pin));
  if (!rule.learn.empty()) json["learn"] = rule.learn;
  if (rule.spill) json["spill"] = true;
  if (rule.abort) json["abort"] = true;
  if (rule.socket) json["socket"] = true;
  if (!rule.origins.empty()) json["origins"] = rule.origins;
  if (const routes::Heartbeat& heartbeat = rule.heartbeat; !heartbeat.send.empty())
    json["heartbeat"] = {{"send", heartbeat.send}, {"every", print_duration(heartbeat.every)}};
  if (!rule.heartbeat.receive.empty()) json["heartbeat"]["receive"] = rule.heartbeat.receive;
  if (!rule.heartbeat.reply.empty()) json["heartbeat"]["reply"] = rule.heartbeat.reply;
  if (rule.turn) json["turn"] = routes::word_of(*rule.turn);
  if (rule.session) json["session"] = routes::print_session(*rule.session);
  return json;
}

Json json_of(const Webhook& hook) {
  Json json{{"url", hook.url}};
  if (!hook.types.empty()) json["types"] = hook.types;
  if (!hook.secret_file.empty()) json["secret_file"] = hook.secret_file;
  if (!hook.ca_file.empty()) json["ca_file"] = hook.ca_file;
  return json;
}

Json json_of(const QueueLimit& limit) {
  Json json{{"match", limit.match}};
  if (limit.concurrency > 0) json["concurrency"] = limit.concurrency;
  if (limit.rate > 0) json["rate"] = print_rate(limit);
  return json;
}

template <class Item>
Json json_of(const std::vector<Item>& items) {
  Json all = Json::array();
  for (const Item& item : items) all.push_back(json_of(item));
  return all;
}

// Returns an option's value as JSON. Durations, sizes and percentages become strings, such as "5s".
Json json_value(const Option& option, const Config& config) {
  const Raw value = value_of(option, config);
  if (const auto* text = std::get_if<std::string>(&value)) {
    if (has_type<bool>(option)) return *text == "true";
    if (has_type<int>(option)) return *parse_integer(*text);
    return *text;
  }
  if (const auto* list = std::get_if<List>(&value)) return *list;
  if (const auto* map = std::get_if<Map>(&value)) return Json::object_t(map->begin(), map->end());
  if (const auto* queues = std::get_if<QueueLimits>(&value)) return json_of(*queues);
  return has_type<Webhooks>(option) ? json_of(std::get<Webhooks>(value))
                                    : json_of(std::get<routes::Rules>(value));
}

// Formats a value as YAML in flow style, on one line.
std::string flow_yaml(const Json& value) {
  if (value.is_string()) return yaml_text(value.get<std::string>());
  if (value.is_array()) return "[" + joined(value, ", ", flow_yaml) + "]";
  if (!value.is_object()) return value.dump();
  const auto field = [](const auto& item) { return yaml_text(item.key()) + ": " + flow_yaml(item.value()); };
  return "{" + joined(value.items(), ", ", field) + "}";
}

// Formats one map of a list as YAML. The session "header Mcp-Session-Id" becomes {header: Mcp-Session-Id}.
std::string item_yaml(Json item) {
  const std::string session = item.value("session", "");
  if (const auto space = session.find(' '); space != session.npos)
    item["session"] = Json::object({{session.substr(0, space), session.substr(space + 1)}});
  return flow_yaml(item);
}

// Formats an option's value as YAML. `line_break` is inserted before each map of a list.
std::string yaml_value(const Option& option, const Config& config, const std::string& line_break = "") {
  const Json value = json_value(option, config);
  if (value.is_string() && !has_type<std::string>(option))
    return value.get<std::string>();  // a duration, size, percentage or enum value needs no quotes
  if (!value.is_array() || value.empty() || has_type<List>(option)) return flow_yaml(value);
  return "[" + line_break + joined(value, line_break.empty() ? ", " : "," + line_break, item_yaml) + "]";
}

std::string yaml_syntax_hint(const Option& option) {
  if (has_type<List>(option)) return "[" + std::string(option.syntax.placeholder) + ", ...]";
  return has_type<Map>(option) ? "{KEY: VALUE, ...}" : form_of(option);
}

// Masks the query of each webhook URL, which often contains a secret. Nothing else needs masking, because
// other secrets are stored in files and the configuration only contains their paths.
Config with_secrets_masked(Config config) {
  for (auto& hook : config.events.webhooks) hook.url = without_query(std::move(hook.url));
  return config;
}

// Tracks the open YAML sections, so that options with dotted paths are printed as a nested document.
class SectionNesting {
 public:
  // Returns the section headers that `path` still needs: e.g. "gossip:" and "reap:" for gossip.reap.faulty.
  std::string enter(std::string_view path) {
    const auto parts = split(path, '.');
    std::size_t same = 0;
    while (same < open_sections_.size() && same + 1 < parts.size() && open_sections_[same] == parts[same])
      ++same;
    open_sections_.assign(parts.begin(), parts.end() - 1);
    std::string headers;
    for (std::size_t i = same; i < open_sections_.size(); ++i)
      headers += std::string(2 * i, ' ') + open_sections_[i] + ":\n";
    return headers;
  }
  [[nodiscard]] std::string indent() const { return std::string(2 * open_sections_.size(), ' '); }

 private:
  std::vector<std::string> open_sections_;
};

std::string last_path_component(const Option& option) {
  return std::string(option.path.substr(option.path.rfind('.') + 1));
}

// Formats a range, such as "100ms to 10m", with the unit of plain numbers; empty if there are no bounds.
std::string range_and_unit(const Option& option) {
  const std::string unit = option.range.unit;
  const auto range = range_of(option);
  return range.empty() || unit.empty() ? range : range + " " + unit;
}

}  // namespace

std::string generate_yaml() {
  const Config defaults;
  std::string out =
      "# Every ringside option, with its default value. This file is generated by\n#   ringside config "
      "default > config/ringside.yaml\n# You can also set any option with a flag or an environment variable. "
      "For example,\n# gossip.suspect_timeout is --gossip-suspect-timeout or "
      "RINGSIDE_GOSSIP_SUSPECT_TIMEOUT.\n# Flags override variables, and variables override this file.\n# "
      "Write durations as 200ms, 1.5s, 1m30s, 1h or 30d, and sizes as 64KiB, 10MiB or 64GiB.\n";
  SectionNesting nesting;
  for (const auto& option : options()) {
    const auto headers = nesting.enter(option.path);
    if (!headers.empty() || nesting.indent().empty()) out += '\n';
    out += headers;
    const auto value = yaml_value(option, defaults);
    const auto comment = [&](const std::string& text) {
      for (const auto& line : wrap(text, width - nesting.indent().size() - 2))
        out += nesting.indent() + "# " + line + "\n";
    };
    const auto range = range_and_unit(option);
    comment(std::string(option.help));
    comment(yaml_syntax_hint(option) + (range.empty() ? "" : ", " + range) + ". Default " + value + ": " +
            std::string(option.reason) + (option.live ? " Can be changed without a restart." : ""));
    out += nesting.indent() + last_path_component(option) + ": " + value + "\n";
  }
  return out;
}

std::string flags_help() {
  constexpr std::size_t column = 34;
  const Config defaults;
  std::string out;
  const auto row = [&](const std::string& flag, const std::string& text) {
    std::string line = "  " + flag;
    if (line.size() + 2 > column) out += std::exchange(line, "") + "\n";
    line.resize(column, ' ');
    out += line + joined(wrap(text, width - column), "\n" + std::string(column, ' ')) + "\n";
  };
  row("-c, --config FILE", "YAML configuration file to read (see `ringside config default`).");
  std::string section;
  for (const auto& option : options()) {
    const std::string_view first_part = option.path.substr(0, option.path.find('.'));
    if (std::exchange(section, first_part) != first_part) out += "\n" + section + "\n";
    const auto form = has_type<bool>(option) ? "" : " " + form_of(option);
    const auto range = range_and_unit(option);
    row(flag_of(option.path) + form, std::string(option.help) + " (" + (range.empty() ? "" : range + "; ") +
                                         "default " + yaml_value(option, defaults) + ")");
    if (option.alias.name.empty()) continue;
    const std::string prefix = option.alias.prefix, fixed = option.alias.value;
    const std::string value = prefix.empty() ? form : " N";
    row(flag_of(option.alias.name) + (fixed.empty() ? value : ""),
        "Short for " + flag_of(option.path) + (prefix.empty() ? "" : " " + prefix + "N") +
            (fixed.empty() ? "" : " " + fixed) + (has_type<List>(option) ? "; may be repeated." : "."));
  }
  return out;
}

std::string show(const Loaded& loaded, bool origin) {
  std::string out;
  SectionNesting nesting;
  for (const auto& option : options()) {
    out += nesting.enter(option.path);
    out += nesting.indent() + last_path_component(option) + ": " +
           yaml_value(option, loaded.config, "\n  " + nesting.indent());
    if (origin) out += "  # " + loaded.origin_of(option.path).to_string();
    out += '\n';
  }
  return out;
}

std::string show_json(const Loaded& loaded, bool origin) {
  Json root = Json::object();
  for (const auto& option : options()) {
    Json* place = &root;
    for (const auto& part : split(option.path, '.')) place = &(*place)[part];
    const Json value = json_value(option, loaded.config);
    *place = origin ? Json{{"value", value}, {"origin", loaded.origin_of(option.path).to_string()}} : value;
  }
  return root.dump(2, ' ', false, Json::error_handler_t::replace) + "\n";
}

std::string show_masked(const Config& config) {
  return show_json({with_secrets_masked(config), {}}, false);
}

std::string show_value(const Option& option, const Config& config) {
  return yaml_value(option, with_secrets_masked(config));
}

std::string render_problem(const Problem& problem) {
  std::string line = problem.source;
  if (problem.line != 0) line += ":" + std::to_string(problem.line) + ":" + std::to_string(problem.column);
  line += ": ";
  if (!problem.path.empty()) line += problem.path + ": ";
  line += problem.message;
  if (!problem.suggestion.empty()) line += "; " + problem.suggestion;
  // Messages quote the user's input, which must not break the line or control the terminal.
  std::ranges::replace_if(line, [](unsigned char c) { return std::iscntrl(c) != 0; }, '?');
  return line;
}

std::string render_problems(std::span<const Problem> problems) {
  std::string out;
  for (const auto& problem : problems) out += render_problem(problem) + '\n';
  const auto count = problems.size();
  return out + std::to_string(count) + (count == 1 ? " problem\n" : " problems\n");
}

}  // namespace ringside::config
