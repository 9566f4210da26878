#include "daemon/routes/key.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "daemon/base/text.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::routes {
namespace {

// Collects the values of a repeated header, cookie or parameter: keeps the last, and notes if any differs.
struct OnlyValue {
  std::optional<std::string_view> last;
  bool differs = false;

  void offer(std::string_view value) {
    differs = differs || (last && *last != value);
    last = value;
  }
  void offer_pair(std::string_view pair, std::string_view name) {
    const auto equals = pair.find('=');
    if (equals != pair.npos && http::trim(pair.substr(0, equals)) == name)
      offer(http::trim(pair.substr(equals + 1)));
  }
};

OnlyValue find_header(const Message& message, std::string_view name) {
  OnlyValue found;
  for (const auto& field : message.fields)
    if (http::equals_ignore_case(field.name, name)) found.offer(field.value);
  return found;
}

// Whether a Set-Cookie field removes its cookie (RFC 6265 5.2.2). The value is then empty or a filler, such as PHP's "deleted".
bool removes_cookie(std::string_view value) {
  auto cookie = take_until(value, ';');
  take_until(cookie, '=');
  if (http::trim(cookie).empty()) return true;
  while (!value.empty()) {
    auto attribute = take_until(value, ';');
    if (!http::equals_ignore_case(http::trim(take_until(attribute, '=')), "max-age")) continue;
    if (const auto seconds = parse_integer(http::trim(attribute))) return *seconds <= 0;
  }
  return false;
}

// Finds a cookie among name=value pairs (RFC 6265 4.2.1), which may span several fields (RFC 9113 8.2.3). In
// Set-Cookie only the first pair is a cookie (RFC 6265 4.1.1).
OnlyValue find_cookie(const Message& message, std::string_view name) {
  OnlyValue found;
  for (const auto& field : message.fields) {
    if (!http::equals_ignore_case(field.name, message.request != nullptr ? "cookie" : "set-cookie")) continue;
    if (message.request == nullptr && removes_cookie(field.value)) continue;
    auto rest = message.request != nullptr ? field.value : field.value.substr(0, field.value.find(';'));
    while (!rest.empty()) found.offer_pair(take_until(rest, ';'), name);
  }
  return found;
}

// Finds ;name=value in any segment of the path (RFC 3986 3.3).
OnlyValue find_path_parameter(std::string_view path, std::string_view name) {
  OnlyValue found;
  while (!path.empty()) {
    auto segment = take_until(path, '/');
    take_until(segment, ';');
    while (!segment.empty()) found.offer_pair(take_until(segment, ';'), name);
  }
  return found;
}

// The position of the } that closes the { at the start of `text`, or npos. A pattern may have braces of its own,
// in pairs or after a backslash.
std::size_t closing_brace(std::string_view text) {
  const auto first = text.find_first_of("{}", 1);
  if (first == text.npos || text.substr(0, first).find(" ~ ") == text.npos)
    return first != text.npos && text[first] == '}' ? first : text.npos;
  for (std::size_t i = 0, depth = 0; i < text.size(); i += text[i] == '\\' ? 2U : 1U) {
    if (text[i] == '{') ++depth;
    if (text[i] == '}' && --depth == 0) return i;
  }
  return text.npos;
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

bool is_encoded(std::span<const http::Field> fields) {
  return std::ranges::any_of(fields, [](const http::Field& field) {
    return field.known == http::Name::content_encoding && !http::equals_ignore_case(field.value, "identity");
  });
}

Result<Key::Part, std::string> Key::parse_part(std::string_view inside, const Path* path) {
  const auto tilde = inside.find(" ~ ");
  if (tilde == inside.npos && (inside.starts_with("body~") || inside.starts_with("path~")))
    return std::string("a pattern needs a space on each side of the ~");
  auto part = parse_source(inside.substr(0, tilde), path);
  if (!part) return part;
  if (path == nullptr && part->source < Source::header)
    return "a response has no {" + std::string(inside) + "}; it has header, cookie, json and body";
  if (tilde == inside.npos) {
    if (part->source == Source::body) return std::string("{body} needs a pattern, e.g. {body ~ id=([0-9]+)}");
    return part;
  }
  auto pattern = Pattern::parse(inside.substr(tilde + 3));
  if (!pattern) return std::move(pattern).error();
  part->pattern = std::move(*pattern);
  return part;
}

Result<Key::Part, std::string> Key::parse_source(std::string_view inside, const Path* path) {
  const std::string shown = "{" + std::string(inside) + "}";
  const auto colon = inside.find(':');
  if (colon == inside.npos) {
    const auto variables = path != nullptr ? path->variables() : std::vector<std::string>();
    const auto found = std::ranges::find(variables, inside);
    if (found != variables.end())
      return Part{Source::variable, std::string(inside), static_cast<std::size_t>(found - variables.begin())};
    if (inside == "client") return Part{Source::client, {}};
    if (inside == "path") return Part{Source::path, {}};
    if (inside == "query") return Part{Source::whole_query, {}};
    if (inside == "body") return Part{Source::body, {}};
    if (!is_variable_name(inside)) return shown + " is not a variable; a variable is {name}";
    if (path == nullptr) return Part{Source::variable, {}};  // refused by the caller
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
  if (kind == "param") {
    if (!token) return shown + ": " + quote(name) + " is not the name of a path parameter";
    return Part{Source::param, std::string(name)};
  }
  if (kind == "json") {
    auto pointer = parse_json_pointer(name);
    if (!pointer) return shown + ": " + quote(name) + " is not a JSON pointer such as /params/id";
    return Part{Source::json, std::string(name), 0, std::move(*pointer)};
  }
  const std::vector<std::string> kinds{"header", "query", "cookie", "param", "json"};
  const auto near = closest(kind, kinds);
  return shown + ": " + quote(kind) + " is not one of header, query, cookie, param, json" +
         (near.empty() ? "" : "; did you mean {" + near + ":" + std::string(name) + "}?");
}

Result<Key, std::string> Key::parse(std::string_view text, const Path* path) {
  if (text.size() > limits::route_text_bytes)
    return "the key has " + std::to_string(text.size()) + " bytes, the limit is " +
           std::to_string(limits::route_text_bytes);
  // Catches forgotten braces, which would give every request the same key.
  for (const std::string_view kind : {"header:", "query:", "cookie:", "json:/"})
    if (text.starts_with(kind)) return quote(text) + " is a text; did you mean {" + std::string(text) + "}?";
  Key key;
  while (!text.empty()) {
    const auto brace = text.find_first_of("{}");
    if (brace > 0) key.parts_.push_back({Source::text, std::string(text.substr(0, brace))});
    if (brace == text.npos) break;
    if (text[brace] == '}') return std::string("a } has no {");
    text.remove_prefix(brace);
    const auto close = closing_brace(text);
    if (close == text.npos) return std::string("a { is not closed");
    auto part = parse_part(text.substr(1, close - 1), path);
    if (!part) return std::move(part).error();
    key.sources_ |= 1U << static_cast<unsigned>(part->source);
    key.parts_.push_back(std::move(*part));
    text.remove_prefix(close + 1);
  }
  if (key.parts_.size() > limits::route_key_parts)
    return "more than " + std::to_string(limits::route_key_parts) + " parts";
  if (path == nullptr && key.sources_ == 0)
    return std::string("a text without braces reads nothing of a response");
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
    case Source::param: return "path parameter " + quote(part.text);
    case Source::path: return "path";
    case Source::whole_query: return "query";
    case Source::json: return "JSON field " + quote(part.text);
    case Source::body: return "body";
  }
  return {};
}

Found Key::add(const Part& part, const Message& message, std::string& out) {
  const http::RequestHead* const head = message.request;
  const auto bad = [&](const std::string& what) {
    out = "the " + name_of(part) + what;
    return Found::bad;
  };
  const auto missing = [&](const std::string& what = {}) {
    out = name_of(part) + what;
    return Found::no;
  };
  const auto take = [&](std::string_view value) {
    const bool is_whole = part.source != Source::body || message.body.is_whole;
    if (const Found found = part.pattern ? part.pattern->narrow(value, is_whole) : Found::yes;
        found != Found::yes)
      return found == Found::bad ? bad(" is too expensive to search for " + quote(part.pattern->text()))
                                 : missing(" with a match of " + quote(part.pattern->text()));
    if (value.empty()) return head != nullptr ? bad(" is empty") : missing();
    if (part.source == Source::json && value.size() > limits::json_key_bytes)
      out += hash_text(value);
    else
      out += value;
    return Found::yes;
  };
  const auto take_decoded = [&](const std::optional<std::string>& value) {
    return value ? take(*value) : bad(" holds a % that is not followed by two hex digits");
  };
  const auto take_only = [&](const OnlyValue& found) {
    if (!found.last) return missing();
    if (found.differs && head != nullptr) return bad(" has several different values");
    if (part.source == Source::query) return take_decoded(form_decode(*found.last));
    return part.source == Source::param ? take_decoded(http::percent_decode(*found.last)) : take(*found.last);
  };
  const auto path = [head] { return head->target.substr(0, head->target.find('?')); };
  switch (part.source) {
    case Source::text: out += part.text; return Found::yes;
    case Source::variable: {
      const auto value = (*message.values)[part.variable];
      return value.find('%') == value.npos ? take(value) : take_decoded(http::percent_decode(value));
    }
    case Source::header: return take_only(find_header(message, part.text));
    case Source::header_key: {
      std::string text;
      const Found found = routes::header_key(*head, text);
      if (found == Found::yes) return take(text);
      out = found == Found::no ? name_of(part) : std::move(text);
      return found;
    }
    case Source::host: {
      std::string host(head->authority);
      std::ranges::transform(host, host.begin(), http::lower);
      return host.empty() ? missing() : take(host);
    }
    case Source::query: return take_only(find_parameter(*head, part.text));
    case Source::cookie: return take_only(find_cookie(message, part.text));
    case Source::param: return take_only(find_path_parameter(path(), part.text));
    case Source::path: return take(path());
    case Source::whole_query:
      return path().size() + 1 < head->target.size() ? take(head->target.substr(path().size() + 1))
                                                     : missing();
    case Source::client: return take(message.client);
    case Source::body: return take(message.body.text);
    case Source::json: {
      const JsonValue found =
          may_be_json(message.body.text) ? find_json(message.body.text, part.pointer) : JsonValue();
      if (found.is_twice) return bad(", or an object around it, is there twice");
      // A response may be a sequence of documents. A request that the app cannot parse is for no key.
      if (!found.is_valid && head != nullptr && message.body.is_whole)
        return missing(" (the body is no JSON object or array)");
      return found.text.empty() ? missing() : take(found.text);
    }
  }
  return Found::no;
}

std::string Key::prefix() const {
  return !parts_.empty() && parts_.front().source == Source::text ? parts_.front().text : "";
}

bool Key::needs_more(std::string_view start) const {
  return (reads(Source::json) && may_be_json(start)) ||
         (reads(Source::body) && start.size() <= limits::searched_bytes);
}

Found Key::make(const Message& message, std::string& out) const {
  out.clear();
  for (const Part& part : parts_)
    if (const Found found = add(part, message, out); found != Found::yes) return found;
  std::string fault = key_fault(out);
  if (fault.empty()) return Found::yes;
  out = std::move(fault);
  return Found::bad;
}

}  // namespace ringside::routes
