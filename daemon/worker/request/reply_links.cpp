#include "daemon/worker/request/reply_links.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "daemon/base/address.hpp"

namespace ringside::worker {
namespace {

// A URL or an absolute path (RFC 3986 4.2). Relative paths such as "../a" are not represented.
struct Link {
  std::string_view scheme;     // "http:" or "https:"; empty: same as the containing page
  std::string_view authority;  // host and port; empty: same as the containing page
  std::string_view path;       // with query and fragment; begins with '/' unless there is an authority
};

bool starts_with_ignore_case(std::string_view text, std::string_view start) {
  return text.size() >= start.size() && http::equals_ignore_case(text.substr(0, start.size()), start);
}

std::optional<Link> parse_link(std::string_view text) {
  Link link;
  for (const std::string_view scheme : {"http:", "https:"})
    if (starts_with_ignore_case(text, scheme)) link.scheme = text.substr(0, scheme.size());
  const auto rest = text.substr(link.scheme.size());
  if (!rest.starts_with("//")) {
    link.path = rest;
    return link.scheme.empty() && rest.starts_with('/') ? std::optional(link) : std::nullopt;
  }
  const auto end = std::min(rest.find_first_of("/?#", 2), rest.size());
  link.authority = rest.substr(2, end - 2);
  link.path = rest.substr(end);
  return link;
}

// Removes the default port of http or https, so that equal authorities compare equal.
std::string_view without_default_port(std::string_view authority) {
  for (const std::string_view port : {":80", ":443"})
    if (authority.ends_with(port)) return authority.substr(0, authority.size() - port.size());
  return authority;
}

bool is_same_host(std::string_view a, std::string_view b) {
  return http::equals_ignore_case(without_default_port(a), without_default_port(b));
}

// Whether the path already has a ringside prefix. An app that knows about ringside writes such paths itself.
bool has_ringside_prefix(std::string_view path) {
  constexpr std::array<std::string_view, 3> prefixes{"/v1/route/", "/v1/nodes/", "/v1/local/"};
  return std::ranges::any_of(prefixes, [path](auto prefix) { return path.starts_with(prefix); });
}

// Applies `change` to the link in `text`. Returns nullopt if `text` is to stay as it is.
template <class Change>
std::optional<std::string> rewritten_link(std::string_view text, const Change& change) {
  const auto link = parse_link(text);
  return link ? change(*link) : std::nullopt;
}

// Rewrites the link in a Refresh value: `5; url=/next`, also with quotes (HTML, "shared declarative refresh
// steps").
template <class Change>
std::optional<std::string> rewritten_refresh(std::string_view value, const Change& change) {
  std::size_t at = value.find_first_of(";,");
  if (at == value.npos) return std::nullopt;
  at = std::min(value.find_first_not_of("; ,\t", at), value.size());
  if (!starts_with_ignore_case(value.substr(at), "url")) return std::nullopt;
  at = std::min(value.find_first_not_of(" \t", at + 3), value.size());
  if (at == value.size() || value[at] != '=') return std::nullopt;
  at = std::min(value.find_first_not_of(" \t", at + 1), value.size());
  auto url = value.substr(at);
  if (url.starts_with('"') || url.starts_with('\'')) {
    url = url.substr(1, url.find(url.front(), 1) - 1);
    ++at;
  }
  const auto text = rewritten_link(url, change);
  if (!text) return std::nullopt;
  return std::string(value.substr(0, at)) + *text + std::string(value.substr(at + url.size()));
}

// Prepends `prefix` to a cookie's Path, because the client matches Path against the paths that it requests
// (RFC 6265 5.1.4). A cookie without a Path, or with "/", needs no change.
std::optional<std::string> rewritten_cookie(std::string_view value, std::string_view prefix) {
  std::string out;
  bool has_changed = false;
  for (std::size_t at = 0; at < value.size();) {
    const auto end = std::min(value.find(';', at), value.size() - 1) + 1;
    const auto attribute = value.substr(at, end - at);
    const auto name = std::min(attribute.find_first_not_of(" \t"), attribute.size());
    const auto path = attribute.substr(std::min(attribute.size(), name + 5));
    const bool needs_prefix = at > 0 && starts_with_ignore_case(attribute.substr(name), "path=") &&
                              path.starts_with('/') && path.find_first_not_of("/; \t") != path.npos &&
                              !has_ringside_prefix(path);
    if (needs_prefix) {
      out.append(attribute.substr(0, name + 5)).append(prefix).append(path);
    } else {
      out.append(attribute);
    }
    has_changed = has_changed || needs_prefix;
    at = end;
  }
  return has_changed ? std::optional(std::move(out)) : std::nullopt;
}

void replace_value(http::Field& field, std::optional<std::string> value, LinkStore& store) {
  if (value) field.value = store.emplace_front(std::move(*value));
}

template <class Change>
void rewrite_links(http::ResponseHead& head, const Change& change, LinkStore& store) {
  for (auto& field : head.fields) {
    if (field.known == http::Name::location) replace_value(field, rewritten_link(field.value, change), store);
    if (field.known != http::Name::other) continue;
    if (http::equals_ignore_case(field.name, "content-location"))
      replace_value(field, rewritten_link(field.value, change), store);
    else if (http::equals_ignore_case(field.name, "refresh"))
      replace_value(field, rewritten_refresh(field.value, change), store);
  }
}

}  // namespace

void hide_app_address(http::ResponseHead& head, std::string_view app, LinkStore& store) {
  rewrite_links(
      head,
      [app](const Link& link) -> std::optional<std::string> {
        if (link.authority.empty()) return std::nullopt;
        const auto app_address = parse_address(app);
        const auto link_address = parse_address(link.authority, link.scheme == "https:" ? 443 : 80);
        if (!app_address || !link_address || app_address->is_unix() || link_address->is_unix() ||
            link_address->port != app_address->port)
          return std::nullopt;
        const bool same = http::equals_ignore_case(link_address->host, app_address->host) ||
                          (link_address->is_loopback() && app_address->is_loopback());
        if (!same) return std::nullopt;
        // On its own, a path that starts with "//" would be read as a host name (RFC 3986, section 4.2).
        // Browsers also treat a backslash as a slash.
        if (link.path.size() > 1 && link.path[0] == '/' &&
            std::string_view("/\\\t").find(link.path[1]) != link.path.npos)
          return "/." + std::string(link.path);
        return (link.path.starts_with('/') ? "" : "/") + std::string(link.path);
      },
      store);
}

void add_path_prefix(http::ResponseHead& head, std::string_view prefix, std::string_view authority,
                     LinkStore& store) {
  rewrite_links(
      head,
      [prefix, authority](const Link& link) -> std::optional<std::string> {
        if (!link.authority.empty() && !is_same_host(link.authority, authority)) return std::nullopt;
        if (has_ringside_prefix(link.path)) return std::nullopt;
        std::string out(link.scheme);
        if (!link.authority.empty()) out.append("//").append(link.authority);
        out.append(prefix).append(link.path.starts_with('/') ? "" : "/").append(link.path);
        return out;
      },
      store);
  for (auto& field : head.fields)
    if (field.known == http::Name::set_cookie)
      replace_value(field, rewritten_cookie(field.value, prefix), store);
}

}  // namespace ringside::worker
