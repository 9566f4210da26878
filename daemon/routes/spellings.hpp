// How servers and routers may read a path or a name. They differ, and ringside does not know which one the app
// has. Routes and callbacks both rely on these functions. The rules are in proto/spec/forwarding.md, section
// "Requests with two meanings". Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "proto/http/message.hpp"

namespace ringside::routes {

// The path of a target: everything before the query.
[[nodiscard]] inline std::string_view path_of(std::string_view target) {
  return target.substr(0, target.find('?'));
}

// Returns the one spelling that all encodings of a path share. Only % / \ ; ? and the bytes that no target can
// hold stay escaped, with upper-case digits. This extends RFC 3986 6.2.2.
[[nodiscard]] std::string normal_path(std::string_view path);

// Whether readings_of() would return just this path. Does not allocate.
[[nodiscard]] bool is_plain_path(std::string_view path) noexcept;

// Returns each path that a server may take `path` for, as normal_path() spells it. The first is the path itself.
// The error says why no route takes such a path, such as "has a backslash".
[[nodiscard]] Result<std::vector<std::string>, std::string> readings_of(std::string_view path);

// Returns the path in lower case, with backslashes turned into slashes. Percent escapes are decoded
// repeatedly, so %2561 becomes "a". A % without two hex digits is kept.
[[nodiscard]] std::string decoded_path(std::string_view path);
// Returns the path without the ";name=value" of each segment (RFC 3986 3.3).
[[nodiscard]] std::string without_parameters(std::string_view path);
// The segments of a decoded path, without parameters and surrounding blanks. Empty ones and "." are left out.
[[nodiscard]] std::vector<std::string> segments_of(std::string_view path);
// Whether a server might read a segment of the target's path as "..", and so leave the path's folder.
[[nodiscard]] bool has_parent_segment(std::string_view target);

// If the field is SCRIPT_NAME (RFC 3875 4.1.13) and names a part of the target, returns what follows. The app's
// server may strip the rest, because it trusts headers from its own host.
[[nodiscard]] std::optional<std::string_view> behind_script_name(const http::Field&, std::string_view target);

// Whether a server may take the decoded name of a header, cookie or parameter for `wanted`. Case is ignored, and
// all signs count as one, as in CGI's variables (RFC 3875 4.1.18). A name ends at a NUL, and may be followed
// by an index or stand in brackets, as in user[] and [user].
[[nodiscard]] bool resembles(std::string_view name, std::string_view wanted) noexcept;

}  // namespace ringside::routes
