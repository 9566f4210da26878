#include "daemon/routes/key.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "daemon/base/text.hpp"
#include "daemon/base/utf8.hpp"
#include "daemon/routes/spellings.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::routes {
namespace {

// Common query parsers ignore any parameters beyond this many.
constexpr std::size_t app_query_parameters_max = 1000;

// Collects the values of a header, cookie or parameter that may be repeated. Keeps the last value, and notes
// any reason why the app might see a different one.
struct UniqueValue {
  std::optional<std::string_view> last;
  std::string_view ambiguity;  // such as " appears twice"; empty if the value is unambiguous

  void add_value(std::string_view value) {
    if (last && *last != value) ambiguity = " has several different values";
    last = value;
  }
  // For values that servers join with commas. Even an identical duplicate is ambiguous, because "a" twice
  // becomes "a,a".
  void add_unrepeatable_value(std::string_view value) {
    if (last) ambiguity = " appears twice";
    add_value(value);
  }
  void add_value_if_named(std::string_view pair, std::string_view name) {
    const auto equals = pair.find('=');
    if (equals != pair.npos && http::trim(pair.substr(0, equals)) == name)
      add_value(http::trim(pair.substr(equals + 1)));
  }
  void mark_similar_name() { ambiguity = " appears with a different spelling"; }
  // Proxies remove the headers that Connection lists (RFC 9110 7.6.1).
  void check_not_hop_by_hop(const Message& message, std::string_view field_name) {
    for (const auto& field : message.fields)
      if (last && field.known == http::Name::connection && http::list_contains(field.value, field_name))
        ambiguity = " would not reach the app, because the Connection header lists it";
  }
};

// Decodes a form value: + is a space, %XX a byte.
std::optional<std::string> form_decode(std::string_view text) {
  std::string spaced(text);
  std::ranges::replace(spaced, '+', ' ');
  return http::percent_decode(spaced);
}

// Whether a server might treat the name in this name=value pair as `wanted`, with or without percent-decoding
// it.
bool has_similar_name(std::string_view pair, std::string_view wanted) {
  const auto name = take_until(pair, '=');
  if (name.size() < wanted.size()) return false;
  if (resembles(name, wanted)) return true;
  if (name.find_first_of("%+") == name.npos) return false;
  std::string decoded;  // some decoders carry on after an invalid escape
  for (std::size_t i = 0; i < name.size(); ++i) {
    const auto byte = name[i] == '%' ? http::percent_decode(name.substr(i, 3)) : std::nullopt;
    decoded += byte ? byte->front() : name[i] == '+' ? ' ' : name[i];
    if (byte) i += 2;
  }
  return resembles(decoded, wanted);
}

UniqueValue find_header(const Message& message, std::string_view name) {
  UniqueValue found;
  for (const auto& field : message.fields) {
    if (http::equals_ignore_case(field.name, name))
      found.add_unrepeatable_value(field.value);
    else if (field.name.size() == name.size() && resembles(field.name, name))
      found.mark_similar_name();
  }
  found.check_not_hop_by_hop(message, name);
  return found;
}

// Whether a Set-Cookie header deletes its cookie (RFC 6265 5.2.2). The value is then empty or a placeholder,
// such as PHP's "deleted".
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

// In Set-Cookie only the first pair is a cookie (RFC 6265 4.1.1).
UniqueValue find_set_cookie(const Message& message, std::string_view name) {
  UniqueValue found;
  for (const auto& field : message.fields)
    if (http::equals_ignore_case(field.name, "set-cookie") && !removes_cookie(field.value))
      found.add_value_if_named(field.value.substr(0, field.value.find(';')), name);
  return found;
}

// Whether a parser that also splits cookies at commas (RFC 2109 4.3.4) or whitespace would find a cookie
// called `name` inside this value.
bool hides_cookie(std::string_view value, std::string_view name) {
  for (auto at = value.find_first_of(", \t"); at != value.npos; at = value.find_first_of(", \t")) {
    value.remove_prefix(at + 1);
    const auto end = value.find_first_of("=, \t");
    if (end != value.npos && has_similar_name(value.substr(0, end), name) &&
        http::trim(value.substr(end)).starts_with('='))
      return true;
  }
  return false;
}

// Finds a cookie among name=value pairs (RFC 6265 4.2.1). HTTP/2's separate Cookie headers have already been
// joined into one.
UniqueValue find_cookie(const Message& message, std::string_view name) {
  UniqueValue found;
  std::size_t fields = 0;
  bool is_in_quotes = false;  // some parsers let a quoted value continue past a semicolon
  for (const auto& field : message.fields) {
    if (!http::equals_ignore_case(field.name, "cookie")) continue;
    ++fields;
    for (auto rest = field.value; !rest.empty();) {
      const auto untrimmed = take_until(rest, ';'), pair = http::trim(untrimmed);
      const auto equals = std::min(pair.find('='), pair.size());
      const auto value = http::trim(pair.substr(std::min(equals + 1, pair.size())));
      if (equals < pair.size() && http::trim(pair.substr(0, equals)) == name) {
        found.add_value(value);
        if (untrimmed.substr(untrimmed.find('=') + 1) != value)
          found.ambiguity = " has whitespace around its value";
        if (is_in_quotes) found.ambiguity = " follows an unclosed quote";
      } else if (has_similar_name(pair, name)) {
        found.mark_similar_name();
      }
      if (hides_cookie(pair, name)) found.ambiguity = " follows a comma or a space instead of a semicolon";
      if (value.starts_with('"') && (!value.substr(1).ends_with('"') || value.ends_with("\\\"")))
        is_in_quotes = true;
    }
  }
  if (found.last && fields > 1) found.ambiguity = " is in one of several Cookie headers";  // RFC 6265 5.4
  found.check_not_hop_by_hop(message, "cookie");
  return found;
}

// Whether some servers would read a cookie's value as a different, plainer one. They may remove quotes,
// decode escapes, or stop at a comma or whitespace, while other servers don't.
bool is_ambiguous_cookie_value(std::string_view value) {
  for (auto at = value.find('%'); at != value.npos; at = value.find('%', at + 1))
    if (const auto byte = http::percent_decode(value.substr(at, 3));
        byte && http::is_letter_or_digit(byte->front()))
      return true;
  // In Latin-1 the bytes 0x85 and 0xA0 are white space, which servers trim.
  constexpr std::string_view trimmed = "\x85\xa0";
  if (value.find_first_of(trimmed) == 0 || (!value.empty() && trimmed.find(value.back()) != trimmed.npos))
    return true;
  if (value.size() < 2 || !value.starts_with('"') || !value.ends_with('"'))
    return value.starts_with('"') || value.find_first_of(", \t") != value.npos;
  return value.find('\\') != value.npos || http::all_of(value.substr(1, value.size() - 2), http::token_byte);
}

// Whether a server might parse the body as something other than UTF-8 JSON, and so find a value other than
// `value` for `name`. A form content type is not enough on its own, because clients such as curl use it by
// default for any body. A missing content type counts as a form, because Rack treats it as one.
bool has_other_reading(const Message& message, std::string_view name, std::string_view value) {
  const bool is_ascii = std::ranges::none_of(value, [](char c) { return (c & 0x80) != 0; });
  bool has_type = false, is_form = false;
  for (const auto& field : message.fields) {
    is_form |= field.known == http::Name::connection && http::list_contains(field.value, "content-type");
    if (field.known != http::Name::content_type) continue;
    const std::string type = decoded_path(field.value);  // in lower case
    if (type.find("multipart/") != type.npos) return true;
    for (auto at = type.find("charset"); at != type.npos; at = type.find("charset", at + 1)) {
      auto charset =
          std::string_view(type).substr(std::min(type.find_first_not_of("=\"' \t", at + 7), type.size()));
      charset = charset.substr(0, charset.find_first_of("\"',; \t"));
      const bool extends_ascii = charset == "us-ascii" || charset == "ascii" || charset == "iso-8859-1";
      if (charset != "utf-8" && charset != "utf8" && !(extends_ascii && is_ascii)) return true;
    }
    has_type |= !type.empty() && type.front() != ';' && type.front() != ',';
    is_form |= type.find("urlencoded") != type.npos;
  }
  for (auto rest = is_form || !has_type ? message.body.text : std::string_view(); !rest.empty();)
    if (has_similar_name(take_until(rest, '&'), name)) return true;
  return false;
}

// Finds ;name=value in any segment of the path (RFC 3986 3.3).
UniqueValue find_path_parameter(std::string_view path, std::string_view name) {
  UniqueValue found;
  while (!path.empty()) {
    auto segment = take_until(path, '/');
    take_until(segment, ';');
    while (!segment.empty()) found.add_value_if_named(take_until(segment, ';'), name);
  }
  return found;
}

// Returns the position of the } that closes the { at the start of `text`, or npos. A regex inside may contain
// braces of its own, if they are balanced or escaped with a backslash.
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

UniqueValue find_parameter(const http::RequestHead& head, std::string_view name) {
  UniqueValue found;
  std::string_view query = head.target;
  take_until(query, '?');
  for (std::size_t count = 1; !query.empty(); ++count) {
    const std::string_view parameter = take_until(query, '&');
    std::string_view value = parameter;
    const auto raw = take_until(value, '=');
    const bool is_escaped = raw.find_first_of("%+") != raw.npos;
    const bool is_wanted = is_escaped ? form_decode(raw) == name : raw == name;
    if (is_wanted)
      found.add_unrepeatable_value(value);
    else if (has_similar_name(parameter, name))
      found.mark_similar_name();
    if (is_wanted && count > app_query_parameters_max) found.ambiguity = " follows too many other parameters";
    if (parameter.find(';') == parameter.npos) continue;
    // Some servers also split parameters at semicolons (HTML 4.01 B.2.2), and others drop a parameter that
    // contains one.
    for (auto rest = parameter; !rest.empty();)
      if (has_similar_name(take_until(rest, ';'), name))
        found.ambiguity = " is next to a semicolon; encode the semicolon as %3B";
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
    const auto suggestion = closest(inside, variables);
    return "the path has no variable " + shown +
           (suggestion.empty()
                ? "; add " + shown + " to the path, or use {header:Name}, {query:name} or {cookie:name}"
                : "; did you mean {" + suggestion + "}?");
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
  const auto suggestion = closest(kind, kinds);
  return shown + ": " + quote(kind) + " is not one of header, query, cookie, param, json" +
         (suggestion.empty() ? "" : "; did you mean {" + suggestion + ":" + std::string(name) + "}?");
}

Result<Key, std::string> Key::parse(std::string_view text, const Path* path) {
  if (text.size() > limits::route_text_bytes)
    return "the key has " + std::to_string(text.size()) + " bytes, the limit is " +
           std::to_string(limits::route_text_bytes);
  // Catches forgotten braces, which would give every request the same key.
  for (const std::string_view kind : {"header:", "query:", "cookie:", "json:/"})
    if (text.starts_with(kind))
      return quote(text) + " is literal text; did you mean {" + std::string(text) + "}?";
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
    return std::string("literal text without braces reads nothing from the response");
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

Found Key::append_part_value(const Part& part, const Message& message, std::string& out) {
  const http::RequestHead* const head = message.request;
  const auto bad = [&](const std::string& what) {
    out = "the " + name_of(part) + what;
    return Found::bad;
  };
  const auto missing = [&](const std::string& what = {}) {
    out = name_of(part) + what;
    return Found::no;
  };
  const auto append_value = [&](std::string_view value) {
    const bool is_whole = part.source != Source::body || message.body.is_whole;
    if (const Found found = part.pattern ? part.pattern->narrow(value, is_whole) : Found::yes;
        found != Found::yes)
      return found == Found::bad ? bad(" is too expensive to search for " + quote(part.pattern->text()))
                                 : missing(" with a match of " + quote(part.pattern->text()));
    if (part.source == Source::cookie && head != nullptr && is_ambiguous_cookie_value(value))
      return bad(
          " has unnecessary quotes or escapes, or a comma or a space without quotes; percent-encode all "
          "punctuation and non-ASCII bytes, and nothing else");
    if (value.empty()) return head != nullptr ? bad(" is empty") : missing();
    if (part.source == Source::json && value.size() > limits::json_key_bytes)
      out += hash_text(value);
    else
      out += value;
    return Found::yes;
  };
  const auto append_decoded = [&](const std::optional<std::string>& value) {
    if (!value) return bad(" contains a % that is not followed by two hex digits");
    return is_utf8(*value) ? append_value(*value)
                           : bad(" is not UTF-8");  // servers replace or drop such bytes
  };
  const auto append_unique = [&](const UniqueValue& found) {
    if (!found.ambiguity.empty() && head != nullptr) return bad(std::string(found.ambiguity));
    if (!found.last) return missing();
    if (part.source == Source::query) return append_decoded(form_decode(*found.last));
    return part.source == Source::param ? append_decoded(http::percent_decode(*found.last))
                                        : append_value(*found.last);
  };
  const auto path = [head] { return path_of(head->target); };
  switch (part.source) {
    case Source::text: out += part.text; return Found::yes;
    case Source::variable: {
      const auto value = (*message.values)[part.variable];
      return value.find('%') == value.npos ? append_value(value)
                                           : append_decoded(http::percent_decode(value));
    }
    case Source::header: return append_unique(find_header(message, part.text));
    case Source::header_key: {
      std::string text;
      const Found found = routes::header_key(*head, text);
      if (found == Found::yes) return append_value(text);
      out = found == Found::no ? name_of(part) : std::move(text);
      return found;
    }
    case Source::host: {
      if (head->authority.ends_with('.') || head->authority.find(".:") != std::string_view::npos)
        return bad(" ends with a dot");  // some servers remove it
      std::string host(head->authority);
      std::ranges::transform(host, host.begin(), http::lower);
      return host.empty() ? missing() : append_value(host);
    }
    case Source::query: return append_unique(find_parameter(*head, part.text));
    case Source::cookie:
      return append_unique(head != nullptr ? find_cookie(message, part.text)
                                           : find_set_cookie(message, part.text));
    case Source::param: return append_unique(find_path_parameter(path(), part.text));
    case Source::path:
      return path().find('%') == std::string_view::npos ? append_value(path())
                                                        : append_value(normal_path(path()));
    case Source::whole_query:
      return path().size() + 1 < head->target.size() ? append_value(head->target.substr(path().size() + 1))
                                                     : missing();
    case Source::client: return append_value(message.client);
    case Source::body: return append_value(message.body.text);
    case Source::json: {
      const JsonValue found =
          may_be_json(message.body.text) ? find_json(message.body.text, part.pointer) : JsonValue();
      if (found.has_duplicate_name) return bad(", or an object around it, appears twice");
      if (found.has_look_alike && head != nullptr)
        return bad(", or an object around it, appears with a different spelling");
      if (found.is_valid && head != nullptr && !part.pointer.empty() &&
          has_other_reading(message, part.pointer.front(), found.text))
        return bad(" could be read differently because of the Content-Type; send application/json in UTF-8");
      // A response may be a sequence of JSON documents, so it doesn't have to be valid as a whole. A request
      // that the app cannot parse has no key.
      if (!found.is_valid && head != nullptr && message.body.is_whole)
        return missing(" (the body is not a JSON object or array)");
      return found.text.empty() ? missing() : append_value(found.text);
    }
  }
  return Found::no;
}

bool Key::reads_same_path(const Message& one, const Message& other) const {
  return std::ranges::all_of(parts_, [&](const Part& part) {
    if (part.source != Source::variable && part.source != Source::path) return true;
    std::string first, second;
    const Found found = append_part_value(part, one, first);
    return found == append_part_value(part, other, second) && first == second;
  });
}

bool Key::reads_header(std::string_view name) const {
  return std::ranges::any_of(parts_, [name](const Part& part) {
    return part.source == Source::header && http::equals_ignore_case(part.text, name);
  });
}

bool Key::reads_similar_header(std::string_view name) const {
  return std::ranges::any_of(parts_, [name](const Part& part) {
    return part.source == Source::header && resembles(name, part.text);
  });
}

// "session" and "auth" only count in header names. In a JSON body they more often refer to a conversation and
// an author.
bool Key::reads_credential() const {
  return std::ranges::any_of(parts_, [](const Part& part) {
    const auto has_any = [&part](std::initializer_list<std::string_view> words) {
      return std::ranges::any_of(words, [&part](std::string_view word) {
        return !std::ranges::search(part.text, word, {}, http::lower).empty();
      });
    };
    if (part.source != Source::header && part.source != Source::json) return part.source == Source::cookie;
    return has_any(
               {"token", "secret", "password", "jwt", "api-key", "api_key", "apikey", "subscription-key"}) ||
           (part.source == Source::header && has_any({"auth", "cookie", "session"}));
  });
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
  for (std::size_t i = 0; i < parts_.size(); ++i) {
    const std::size_t start = out.size();
    if (const Found found = append_part_value(parts_[i], message, out); found != Found::yes) return found;
    if (message.request == nullptr || i + 2 >= parts_.size() || parts_[i + 1].source != Source::text)
      continue;
    // A value must not contain the separator that follows it, or {a}:{b} would give the same key for a:b and
    // c as for a and b:c. Separators made of - _ and . are exempt because ids often contain them. So are
    // paths, hosts and addresses, which have punctuation of their own.
    const Source source = parts_[i].source;
    const std::string& separator = parts_[i + 1].text;
    if (source == Source::path || source == Source::host || source == Source::client ||
        separator.find_first_not_of("-_.") == separator.npos)
      continue;
    // Search with the separator appended, because one such as :: could also begin in the value's last bytes.
    if ((out + separator).find(separator, start) == out.size()) continue;
    out = "the " + name_of(parts_[i]) + " runs into " + quote(separator) +
          ", which separates the parts of the key; send another value, or change the route's separator";
    return Found::bad;
  }
  std::string fault = key_validation_error(out);
  if (fault.empty()) return Found::yes;
  out = std::move(fault);
  return Found::bad;
}

}  // namespace ringside::routes
