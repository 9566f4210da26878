#include "daemon/routes/key.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "daemon/base/text.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::routes {
namespace {

// Collects the values of a repeated header, cookie or parameter: keeps the first, and notes if any differs.
struct OnlyValue {
  std::optional<std::string_view> first;
  bool differs = false;

  void offer(std::string_view value) {
    if (!first) first = value;
    differs = differs || *first != value;
  }
};

OnlyValue find_header(const http::RequestHead& head, std::string_view name) {
  OnlyValue found;
  for (const auto& field : head.fields)
    if (http::equals_ignore_case(field.name, name)) found.offer(field.value);
  return found;
}

// Finds a cookie among name=value pairs (RFC 6265 4.2.1), which may span several fields (RFC 9113 8.2.3).
OnlyValue find_cookie(const http::RequestHead& head, std::string_view name) {
  OnlyValue found;
  for (const auto& field : head.fields) {
    if (!http::equals_ignore_case(field.name, "cookie")) continue;
    for (std::string_view rest = field.value; !rest.empty();) {
      const auto pair = take_until(rest, ';');
      const auto equals = pair.find('=');
      if (equals != pair.npos && http::trim(pair.substr(0, equals)) == name)
        found.offer(http::trim(pair.substr(equals + 1)));
    }
  }
  return found;
}

// Decodes a form value: + is a space, %XX a byte.
std::optional<std::string> form_decode(std::string_view text) {
  std::string spaced(text);
  std::ranges::replace(spaced, '+', ' ');
  return http::percent_decode(spaced);
}

OnlyValue find_parameter(const http::RequestHead& head, std::string_view name) {
  OnlyValue found;
  std::string_view query = head.target;
  take_until(query, '?');
  while (!query.empty()) {
    std::string_view parameter = take_until(query, '&');
    const auto raw = take_until(parameter, '=');
    const bool coded = raw.find_first_of("%+") != raw.npos;
    if (coded ? form_decode(raw) == name : raw == name) found.offer(parameter);
  }
  return found;
}

}  // namespace

Result<Key::Part, std::string> Key::parse_part(std::string_view inside, const Path& path) {
  const std::string shown = "{" + std::string(inside) + "}";
  const auto colon = inside.find(':');
  if (colon == inside.npos) {
    const auto& variables = path.variables();
    const auto found = std::ranges::find(variables, inside);
    if (found != variables.end())
      return Part{Source::variable, std::string(inside), static_cast<std::size_t>(found - variables.begin())};
    if (inside == "client") return Part{Source::client, {}};
    if (!is_variable_name(inside)) return shown + " is not a variable; a variable is {name}";
    const auto near = closest(inside, variables);
    return "the path has no variable " + shown +
           (near.empty() ? "; a header is {header:Name}, and so are query and cookie"
                         : "; did you mean {" + near + "}?");
  }
  const auto kind = inside.substr(0, colon);
  const auto name = inside.substr(colon + 1);
  const bool token = http::all_of(name, http::token_byte);
  if (kind == "header") {
    if (!token) return shown + ": " + quote(name) + " is not the name of a header field";
    if (http::equals_ignore_case(name, "host")) return Part{Source::host, std::string(name)};
    if (http::equals_ignore_case(name, "ringside-key")) return Part{Source::header_key, std::string(name)};
    return Part{Source::header, std::string(name)};
  }
  if (kind == "query") {
    if (name.empty()) return shown + " names no query parameter";
    return Part{Source::query, std::string(name)};
  }
  if (kind == "cookie") {
    if (!token) return shown + ": " + quote(name) + " is not the name of a cookie";
    return Part{Source::cookie, std::string(name)};
  }
  const std::vector<std::string> kinds{"header", "query", "cookie"};
  const auto near = closest(kind, kinds);
  return shown + ": " + quote(kind) + " is not one of header, query, cookie" +
         (near.empty() ? "" : "; did you mean {" + near + ":" + std::string(name) + "}?");
}

Result<Key, std::string> Key::parse(std::string_view text, const Path& path) {
  if (text.size() > limits::route_text_bytes)
    return "the key has " + std::to_string(text.size()) + " bytes, the limit is " +
           std::to_string(limits::route_text_bytes);
  // Catches forgotten braces, which would give every request the same key.
  for (const std::string_view kind : {"header:", "query:", "cookie:"})
    if (text.starts_with(kind)) return quote(text) + " is a text; did you mean {" + std::string(text) + "}?";
  Key key;
  while (!text.empty()) {
    const auto brace = text.find_first_of("{}");
    if (brace > 0) key.parts_.push_back({Source::text, std::string(text.substr(0, brace))});
    if (brace == text.npos) break;
    const auto close = text.find_first_of("{}", brace + 1);
    if (text[brace] == '}' || close == text.npos || text[close] == '{')
      return std::string(text[brace] == '}' ? "a } has no {" : "a { is not closed");
    auto part = parse_part(text.substr(brace + 1, close - brace - 1), path);
    if (!part) return std::move(part).error();
    key.parts_.push_back(std::move(*part));
    text.remove_prefix(close + 1);
  }
  if (key.parts_.size() > limits::route_key_parts)
    return "more than " + std::to_string(limits::route_key_parts) + " parts";
  return key;
}

std::string Key::name_of(const Part& part) {
  switch (part.source) {
    case Source::text: return part.text;
    case Source::variable: return "path variable " + quote(part.text);
    case Source::header:
    case Source::header_key:
    case Source::host: return "header " + quote(part.text);
    case Source::query: return "query parameter " + quote(part.text);
    case Source::cookie: return "cookie " + quote(part.text);
    case Source::client: return "client's address";
  }
  return {};
}

Found Key::add(const Part& part, const http::RequestHead& head, const Values& values, std::string_view client,
               std::string& out) {
  const auto bad = [&](const std::string& what) {
    out = "the " + name_of(part) + what;
    return Found::bad;
  };
  const auto take = [&](std::string_view value) {
    if (value.empty()) return bad(" is empty");
    out += value;
    return Found::yes;
  };
  const auto take_decoded = [&](const std::optional<std::string>& value) {
    return value ? take(*value) : bad(" holds a % that is not followed by two hex digits");
  };
  const auto take_only = [&](const OnlyValue& found, bool coded) {
    if (!found.first) {
      out = name_of(part);
      return Found::no;
    }
    if (found.differs) return bad(" has several different values");
    return coded ? take_decoded(form_decode(*found.first)) : take(*found.first);
  };
  switch (part.source) {
    case Source::text: out += part.text; return Found::yes;
    case Source::variable: {
      const auto value = values[part.variable];
      return value.find('%') == value.npos ? take(value) : take_decoded(http::percent_decode(value));
    }
    case Source::header: return take_only(find_header(head, part.text), false);
    case Source::header_key: {
      std::string text;
      const Found found = routes::header_key(head, text);
      if (found == Found::yes) return take(text);
      out = found == Found::no ? name_of(part) : std::move(text);
      return found;
    }
    case Source::host:
      if (head.authority.empty()) return take_only({}, false);
      std::ranges::transform(head.authority, std::back_inserter(out), http::lower);
      return Found::yes;
    case Source::query: return take_only(find_parameter(head, part.text), true);
    case Source::cookie: return take_only(find_cookie(head, part.text), false);
    case Source::client: return take(client);
  }
  return Found::no;
}

bool Key::wants_client() const {
  return std::ranges::any_of(parts_, [](const Part& part) { return part.source == Source::client; });
}

Found Key::make(const http::RequestHead& head, const Values& values, std::string_view client,
                std::string& out) const {
  out.clear();
  for (const Part& part : parts_)
    if (const Found found = add(part, head, values, client, out); found != Found::yes) return found;
  std::string fault = key_fault(out);
  if (fault.empty()) return Found::yes;
  out = std::move(fault);
  return Found::bad;
}

}  // namespace ringside::routes
