#include "daemon/routes/session.hpp"

#include <algorithm>
#include <array>
#include <cassert>

#include "daemon/base/text.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::routes {
namespace {

using Source = Session::Source;

constexpr char suffix_separator = '~';
constexpr std::size_t cookie_bytes = 4096;  // browsers' limit for name plus value (RFC 6265 6.1)

// Indexed by Source.
constexpr std::array<std::string_view, 4> sources{"cookie", "header", "query", "own_cookie"};

struct Attribute {
  std::string_view name;   // the attribute's name in a Set-Cookie header (RFC 6265 4.1)
  std::string_view value;  // its default value; empty: none
};
constexpr std::array attributes{Attribute{"Path", "/"}, Attribute{"Domain", {}}, Attribute{"Max-Age", {}},
                                Attribute{"SameSite", "Lax"}};

bool is_suffix_character(char c) noexcept {
  return (c >= 'a' && c <= 'z') || (c >= '2' && c <= '7');
}

bool is_quoted(std::string_view value) noexcept {
  return value.size() >= 2 && value.front() == '"' && value.back() == '"';
}

struct Pair {
  std::string_view name, value;
};

Pair split_pair(std::string_view text) noexcept {
  const auto equals = text.find('=');
  if (equals == text.npos) return {{}, http::trim(text)};
  return {http::trim(text.substr(0, equals)), http::trim(text.substr(equals + 1))};
}

std::string_view own_cookie_name(const Session& session) {
  if (session.source != Source::own_cookie || session.name.empty()) return own_session_cookie;
  return http::trim(std::string_view(session.name).substr(0, session.name.find(';')));
}

// The value of `attribute` in `cookie` (of the form `NAME; ATTRIBUTES`), or else the attribute's default.
std::string_view attribute_of(std::string_view cookie, const Attribute& attribute) {
  std::string_view found = attribute.value;
  while (!cookie.empty()) {
    const Pair pair = split_pair(take_until(cookie, ';'));
    if (http::equals_ignore_case(pair.name, attribute.name)) found = pair.value;
  }
  return found;
}

// Whether `part` of a cookie is `flag`, an attribute without a value such as Secure.
bool is_flag(std::string_view part, std::string_view flag) {
  return http::equals_ignore_case(http::trim(part), flag);
}

// Whether `cookie` (of the form `NAME; ATTRIBUTES`) contains the attribute `flag`.
bool has_flag(std::string_view cookie, std::string_view flag) {
  take_until(cookie, ';');
  while (!cookie.empty())
    if (is_flag(take_until(cookie, ';'), flag)) return true;
  return false;
}

// Whether browsers reject this cookie without Secure (RFC 6265bis 4.1.3 and 5.7; for Partitioned, CHIPS).
bool needs_secure(std::string_view cookie) {
  const auto begins = [cookie](std::string_view prefix) {
    return http::equals_ignore_case(cookie.substr(0, prefix.size()), prefix);
  };
  return begins("__Secure-") || begins("__Host-") || has_flag(cookie, "Partitioned") ||
         http::equals_ignore_case(attribute_of(cookie, {"SameSite", {}}), "None");
}

// Validates `NAME; ATTRIBUTES`, which configures ringside's own cookie: the one that it sets for apps without
// a session id.
bool is_valid_own_cookie_setting(std::string_view text) {
  const Pair name = split_pair(take_until(text, ';'));
  if (!name.name.empty() || !http::all_of(name.value, http::token_byte)) return false;
  while (!text.empty()) {
    const auto part = take_until(text, ';');
    if (is_flag(part, "Secure") || is_flag(part, "Partitioned")) continue;
    const Pair pair = split_pair(part);
    const auto is_same_attribute = [&](const Attribute& each) {
      return http::equals_ignore_case(pair.name, each.name);
    };
    if (std::ranges::none_of(attributes, is_same_attribute) || !http::all_of(pair.value, http::value_byte))
      return false;
  }
  return true;
}

std::string with_suffix(std::string_view value, std::string_view suffix) {
  std::string suffixed(is_quoted(value) ? value.substr(0, value.size() - 1) : value);
  suffixed.append(1, suffix_separator).append(suffix);
  if (is_quoted(value)) suffixed += '"';
  return suffixed;
}

std::string without_suffix(std::string_view value) {
  const std::string id(split_suffix(value).id);
  return is_quoted(value) ? '"' + id + '"' : id;
}

// Appends to `found` the session id from each pair in `pairs` that is called `name`. A browser sends one
// cookie for each path and domain that set it, so there may be several. Their number is capped, because
// thousands of ids would take far more memory than their text.
void find_ids(std::string_view pairs, char separator, std::string_view name, std::vector<SuffixedId>& found) {
  constexpr std::size_t most = 8;
  for (const std::size_t before = found.size(); !pairs.empty() && found.size() < before + most;) {
    const Pair pair = split_pair(take_until(pairs, separator));
    if (pair.name == name && !pair.value.empty()) found.push_back(split_suffix(pair.value));
  }
}

void find_cookies(const http::RequestHead& head, std::string_view name, std::vector<SuffixedId>& found) {
  for (const auto& field : head.fields)
    if (http::equals_ignore_case(field.name, "cookie")) find_ids(field.value, ';', name, found);
}

// Replaces each cookie in the request with `rewrite("name=value")`. An empty result drops the cookie. A
// Cookie header in which no cookie changes keeps its exact bytes.
template <class Rewrite>
void rewrite_cookies(http::RequestHead& head, Store& store, Rewrite rewrite) {
  for (auto field = head.fields.begin(); field != head.fields.end();) {
    std::string cookies;
    bool changed = false;
    for (auto rest = field->value; field->known == http::Name::cookie && !rest.empty();) {
      const auto old = http::trim(take_until(rest, ';'));
      const std::string cookie = rewrite(old);
      changed = changed || cookie != old;
      if (!cookie.empty()) cookies.append(cookies.empty() ? "" : "; ").append(cookie);
    }
    if (changed) field->value = store.emplace_front(std::move(cookies));
    field = changed && field->value.empty() ? head.fields.erase(field) : field + 1;
  }
}

bool is_id_header(const Session& session, const http::Field& field) {
  return session.source == Source::header && http::equals_ignore_case(field.name, session.name);
}

}  // namespace

bool share_ids(const Session& one, const Session& other) {
  if (one.source != other.source) return false;
  return one.source == Source::header ? http::equals_ignore_case(one.name, other.name)
                                      : one.name == other.name;
}

std::optional<Session> parse_session(std::string_view text) {
  if (text == "cookie") return Session{};
  const auto space = text.find(' ');
  const auto found = std::ranges::find(sources, text.substr(0, space));
  if (space == text.npos || found == sources.end()) return std::nullopt;
  if (found == &sources.back() && !is_valid_own_cookie_setting(text.substr(space + 1))) return std::nullopt;
  return Session{static_cast<Source>(found - sources.begin()), std::string(text.substr(space + 1))};
}

std::string print_session(const Session& session) {
  if (session == Session{}) return "cookie";
  return std::string(sources[static_cast<std::size_t>(session.source)]) + " " + session.name;
}

SuffixedId split_suffix(std::string_view value) noexcept {
  const std::string_view inner = is_quoted(value) ? value.substr(1, value.size() - 2) : value;
  if (inner.size() <= session_suffix_length) return {inner, {}};
  const auto at = inner.size() - session_suffix_length;
  const auto suffix = inner.substr(at);
  if (inner[at - 1] != suffix_separator || !std::ranges::all_of(suffix, is_suffix_character))
    return {inner, {}};
  return {inner.substr(0, at - 1), suffix};
}

std::string join_suffix(const SuffixedId& suffixed) {
  return suffixed.suffix.empty() ? std::string(suffixed.id) : with_suffix(suffixed.id, suffixed.suffix);
}

std::vector<SuffixedId> session_ids(const http::RequestHead& head, const Session& session) {
  std::vector<SuffixedId> found;
  if (session.source == Source::cookie) find_cookies(head, session.name, found);
  if (session.source == Source::header)
    for (const auto& field : head.fields)
      if (is_id_header(session, field) && !field.value.empty()) found.push_back(split_suffix(field.value));
  if (const auto query = head.target.find('?'); session.source == Source::query && query != head.target.npos)
    find_ids(head.target.substr(query + 1), '&', session.name, found);
  find_cookies(head, own_cookie_name(session), found);
  return found;
}

std::string_view new_session_id(const http::ResponseHead& head, const Session& session) {
  for (const auto& field : head.fields) {
    if (is_id_header(session, field)) return split_suffix(field.value).id;
    if (session.source != Source::cookie || !http::equals_ignore_case(field.name, "set-cookie")) continue;
    const Pair cookie = split_pair(field.value.substr(0, field.value.find(';')));
    if (cookie.name == session.name) return split_suffix(cookie.value).id;
  }
  return {};
}

void remove_suffixes(http::RequestHead& head, std::span<const Session> sessions, Store& store) {
  rewrite_cookies(head, store, [sessions](std::string_view text) {
    const Pair cookie = split_pair(text);
    const bool holds_id = std::ranges::any_of(sessions, [&](const Session& session) {
      return cookie.name == own_cookie_name(session) ||
             (session.source == Source::cookie && cookie.name == session.name);
    });
    return holds_id ? std::string(cookie.name) + "=" + without_suffix(cookie.value) : std::string(text);
  });
  for (http::Field& field : head.fields)
    if (std::ranges::any_of(sessions, [&](const Session& session) { return is_id_header(session, field); }))
      field.value = store.emplace_front(without_suffix(field.value));
}

void remove_own_cookies(http::RequestHead& head, std::span<const Session> sessions, Store& store) {
  rewrite_cookies(head, store, [sessions](std::string_view text) {
    const bool is_own = std::ranges::find(sessions, split_pair(text).name, own_cookie_name) != sessions.end();
    return std::string(is_own ? std::string_view() : text);
  });
}

SuffixResult add_suffixes(http::ResponseHead& head, const Session& session, std::string_view suffix,
                          Store& store, std::span<const SuffixedId> kept) {
  assert(suffix.size() == session_suffix_length);
  const auto suffixed_id = [&](std::string_view value) {
    const auto same = std::ranges::find_if(kept, [id = split_suffix(value).id](const SuffixedId& each) {
      return each.id == id && !each.suffix.empty();
    });
    return with_suffix(value, same == kept.end() ? suffix : same->suffix);
  };
  SuffixResult result = SuffixResult::none;
  for (auto& field : head.fields) {
    if (is_id_header(session, field)) {
      if (field.value.empty()) continue;
      field.value = store.emplace_front(suffixed_id(field.value));
      result = SuffixResult::yes;
    }
    if (session.source != Source::cookie || !http::equals_ignore_case(field.name, "set-cookie")) continue;
    const auto end = std::min(field.value.find(';'), field.value.size());
    const Pair cookie = split_pair(field.value.substr(0, end));
    if (cookie.name != session.name || cookie.value.empty()) continue;
    if (cookie.name.size() + cookie.value.size() + 1 + session_suffix_length > cookie_bytes)
      return SuffixResult::too_long;
    std::string suffixed(cookie.name);
    suffixed.append("=").append(suffixed_id(cookie.value)).append(field.value.substr(end));
    field.value = store.emplace_front(std::move(suffixed));
    result = SuffixResult::yes;
  }
  return result;
}

void set_own_cookie(http::ResponseHead& head, const Session& session, std::string_view id,
                    std::string_view suffix, bool secure, Store& store) {
  std::string cookie(own_cookie_name(session));
  cookie.append("=").append(id).append(1, suffix_separator).append(suffix);
  const std::string_view wanted = session.source == Source::own_cookie ? std::string_view(session.name) : "";
  for (const Attribute& attribute : attributes)
    if (const auto value = attribute_of(wanted, attribute); !value.empty())
      cookie.append("; ").append(attribute.name).append("=").append(value);
  cookie += "; HttpOnly";
  if (secure || has_flag(wanted, "Secure") || needs_secure(wanted)) cookie += "; Secure";
  if (has_flag(wanted, "Partitioned")) cookie += "; Partitioned";
  head.fields.push_back({"Set-Cookie", store.emplace_front(std::move(cookie))});
}

}  // namespace ringside::routes
