// Parses and prints the values of options, and derives their flag and variable names. There is one `read`
// overload for each field type.
#include <algorithm>
#include <cctype>
#include <type_traits>

#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/base/utf8.hpp"
#include "daemon/config/options.hpp"
#include "daemon/config/yaml.hpp"

namespace ringside::config {
namespace {

// Returns the names of enum E's values, as written in the configuration, in the enum's order.
template <class E>
List enum_names() {
  if constexpr (std::is_same_v<E, ChecksumDialect>) return {"go", "node"};
  if constexpr (std::is_same_v<E, GossipProfile>) return {"ringside", "ringpop"};
  if constexpr (std::is_same_v<E, Identity>) return {"name", "address"};
  if constexpr (std::is_same_v<E, GoodbyeStatus>) return {"leave", "faulty"};
  if constexpr (std::is_same_v<E, AppProtocol>) return {"http1", "tchannel", "h2c"};
  if constexpr (std::is_same_v<E, AppCheck>) return {"response", "connection"};
  if constexpr (std::is_same_v<E, WithoutKey>) return {"refuse", "local"};
  if constexpr (std::is_same_v<E, ForwardCheck>) return {"key", "view", "none"};
  if constexpr (std::is_same_v<E, TlsMode>) return {"auto", "certs", "off"};
  if constexpr (std::is_same_v<E, PlainPeers>) return {"refuse", "accept", "dial"};
  if constexpr (std::is_same_v<E, ForwardedFields>) return {"replace", "append", "off"};
  if constexpr (std::is_same_v<E, NetIo>) return {"auto", "uring", "epoll"};
  if constexpr (std::is_same_v<E, LogFormat>) return {"text", "json"};
  if constexpr (std::is_same_v<E, AccessLogFormat>) return {"json", "common"};
  if constexpr (std::is_same_v<E, Traceparent>) return {"pass", "make"};
  if constexpr (std::is_same_v<E, LogLevel>) return {"trace", "debug", "info", "warn", "error"};
}

using Error = std::optional<std::string>;  // an error message of one sentence; nullopt: success

template <class T>
Error set_in_range(const Option& option, const std::string& text, std::int64_t value, T& field) {
  if (value < option.range.least || value > option.range.most)
    return text + " is out of range, " + range_of(option);
  field = static_cast<T>(value);
  return std::nullopt;
}

// Each `read` parses the text and sets the field, or returns the error.
Error read(const Option& option, const std::string& text, std::string& field) {
  if (option.syntax.check != nullptr)
    if (auto error_text = option.syntax.check(text); !error_text.empty()) return error_text;
  field = text;
  return std::nullopt;
}

Error read(const Option& option, const std::string& text, std::int64_t& field) {
  const auto value = parse_size(text);
  return value ? set_in_range(option, text, *value, field) : value.error();
}

Error read(const Option& option, const std::string& text, int& field) {
  const auto value = parse_integer(text);
  return value ? set_in_range(option, text, *value, field) : value.error();
}

Error read(const Option& option, const std::string& text, Millis& field) {
  const auto value = parse_duration(text);
  return value ? set_in_range(option, text, value->count(), field) : value.error();
}

Error read(const Option& option, const std::string& text, Percent& field) {
  const auto value = parse_integer(text.ends_with('%') ? text.substr(0, text.size() - 1) : "");
  return value ? set_in_range(option, text, *value, field.value)
               : quote(text) + " is not a percentage such as 20%";
}

Error read(const Option&, const std::string& text, bool& field) {
  if (text != "true" && text != "false") return quote(text) + " is not true or false";
  field = text == "true";
  return std::nullopt;
}

template <class E>
  requires std::is_enum_v<E>
Error read(const Option&, const std::string& text, E& field) {
  const auto names = enum_names<E>();
  const auto found = std::ranges::find(names, text);
  if (found == names.end()) return quote(text) + " is not one of " + joined(names, ", ");
  field = static_cast<E>(found - names.begin());
  return std::nullopt;
}

Error read(const Option& option, const List& items, List& field) {
  for (const auto& item : items)
    if (auto error_text = option.syntax.check(item); !error_text.empty()) return error_text;
  field = items;
  return std::nullopt;
}

Error read(const Option& option, const std::string& text, List& field) {
  return read(option, split(text, ','), field);
}

Error read(const Option& option, Map items, Map& field) {
  std::ranges::sort(items);
  for (const auto& [key, value] : items)
    if (auto error_text = option.syntax.check(key + "=" + value); !error_text.empty()) return error_text;
  const auto duplicate = std::ranges::adjacent_find(items, {}, [](const auto& item) { return item.first; });
  if (duplicate != items.end()) return quote(duplicate->first) + " is given twice";
  field = std::move(items);
  return std::nullopt;
}

Error read(const Option& option, const std::string& text, Map& field) {
  Map items;
  for (const auto& item : split(text, ',')) {
    const auto equals = item.find('=');
    if (equals == std::string::npos) return quote(item) + " is not key=value";
    items.emplace_back(item.substr(0, equals), item.substr(equals + 1));
  }
  return read(option, std::move(items), field);
}

// Parses a list of maps, such as routes, from a string that holds the same YAML as the file would. An empty string is an
// empty list.
template <class T>
Error read_list(const std::string& text, Found<T> (*read_node)(const YAML::Node&), T& field) try {
  const auto [document, next] = load_yaml(text);
  if (!next.is_null()) return "a second YAML document";
  Found<T> found = document.IsNull() ? Found<T>(T{}) : read_node(document);
  if (!found) {
    const Problem first = found.error().front();  // a reference would dangle: error() returns a copy
    return first.message + (first.suggestion.empty() ? "" : "; " + first.suggestion);
  }
  field = std::move(*found);
  return std::nullopt;
} catch (const YAML::Exception& error) {
  return "not valid YAML: " + error.msg;
}

Error read(const Option&, const std::string& text, routes::Rules& field) {
  return read_list(text, read_routes, field);
}

Error read(const Option&, const std::string& text, QueueLimits& field) {
  return read_list(text, read_queue_limits, field);
}

Error read(const Option&, const std::string& text, Webhooks& field) {
  return read_list(text, read_webhooks, field);
}

// The fallback overload. It copies an already parsed list of maps, and refuses a value of the wrong type.
template <class Value, class T>
Error read(const Option& option, const Value& value, T& field) {
  if constexpr (std::is_same_v<Value, T>) {
    field = value;
    return std::nullopt;
  }
  return "expected " + form_of(option);
}

struct ValuePrinter {
  Raw operator()(int v) const { return std::to_string(v); }
  Raw operator()(std::int64_t v) const { return print_size(v); }
  Raw operator()(bool v) const { return std::string(v ? "true" : "false"); }
  Raw operator()(Millis v) const { return print_duration(v); }
  Raw operator()(Percent v) const { return std::to_string(v.value) + "%"; }
  template <class T>
  Raw operator()(const T& v) const {
    if constexpr (std::is_enum_v<T>)
      return enum_names<T>()[static_cast<std::size_t>(v)];
    else
      return v;
  }
};

struct SyntaxHint {
  const Option& option;
  std::string operator()(Access<std::string>) const { return option.syntax.placeholder; }
  std::string operator()(Access<int>) const { return "NUMBER"; }
  std::string operator()(Access<std::int64_t>) const { return "SIZE"; }
  std::string operator()(Access<bool>) const { return "true|false"; }
  std::string operator()(Access<Millis>) const { return "DURATION"; }
  std::string operator()(Access<Percent>) const { return "SHARE"; }
  std::string operator()(Access<List>) const { return std::string(option.syntax.placeholder) + ",..."; }
  std::string operator()(Access<Map>) const { return "KEY=VALUE,..."; }
  std::string operator()(Access<routes::Rules>) const { return "[{match: PATH, key: KEY, ...}, ...]"; }
  std::string operator()(Access<QueueLimits>) const {
    return "[{match: NAME, concurrency: N, rate: N/DURATION}, ...]";
  }
  std::string operator()(Access<Webhooks>) const { return "[{url: URL, types: [...], ...}, ...]"; }
  template <class E>
  std::string operator()(Access<E>) const {
    return joined(enum_names<E>(), "|");
  }
};

std::string print_bound(const Option& option, std::int64_t value) {
  if (has_type<Millis>(option)) return print_duration(Millis{value});
  if (has_type<std::int64_t>(option)) return print_size(value);
  if (has_type<Percent>(option)) return std::to_string(value) + "%";
  return std::to_string(value);
}

}  // namespace

const Option* find_option(std::string_view path) {
  const auto found = std::ranges::find(options(), path, &Option::path);
  return found == options().end() ? nullptr : &*found;
}

std::string flag_of(std::string_view path) {
  std::string flag = "--" + std::string(path);
  std::ranges::replace_if(flag, [](char c) { return c == '.' || c == '_'; }, '-');
  return flag;
}

std::string variable_of(std::string_view path) {
  std::string name = "RINGSIDE_" + std::string(path);
  for (char& c : name) c = c == '.' ? '_' : static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  return name;
}

std::string form_of(const Option& option) {
  return std::visit(SyntaxHint{option}, option.field);
}

std::string range_of(const Option& option) {
  const bool open = option.range.most == Range{}.most;
  if (open && option.range.least == Range{}.least) return "";
  if (open) return "at least " + print_bound(option, option.range.least);
  return print_bound(option, option.range.least) + " to " + print_bound(option, option.range.most);
}

std::optional<std::string> assign(const Option& option, Config& config, const Raw& raw) {
  // Settings are shown as YAML and JSON, which need UTF-8. load_yaml() has checked lists and maps already.
  if (const auto* text = std::get_if<std::string>(&raw); text != nullptr && !is_utf8(*text))
    return "the value is not UTF-8; convert it";
  return std::visit([&](auto access, const auto& value) { return read(option, value, access(config)); },
                    option.field, raw);
}

Raw value_of(const Option& option, const Config& config) {
  Config copy = config;  // the accessors need a non-const Config; calls are rare, so a copy is acceptable
  return std::visit([&](auto access) { return ValuePrinter{}(access(copy)); }, option.field);
}

std::string text_of(std::string_view path, const Config& config) {
  return std::get<std::string>(value_of(*find_option(path), config));
}

}  // namespace ringside::config
