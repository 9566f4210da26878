// The ways in which HTTP servers and routers may interpret a path or a name. They differ from each other, and
// ringside doesn't know which one the app uses. Routes and callbacks both rely on these functions. The rules
// are in proto/spec/forwarding.md, section "Requests with two meanings". Pure: no clock, I/O or threads.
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

// Returns the canonical form of a path, which is the same however the path was percent-encoded. Only % / \ ;
// ? and bytes that are illegal in a request target stay escaped, with upper-case hex digits. This extends RFC
// 3986 6.2.2.
[[nodiscard]] std::string normal_path(std::string_view path);

// Whether readings_of() would return just this path. Does not allocate.
[[nodiscard]] bool is_plain_path(std::string_view path) noexcept;

// Returns every path that a server might interpret `path` as, in the form of normal_path(). The first is
// `path` itself. The error says why no route accepts the path, such as "has a backslash".
[[nodiscard]] Result<std::vector<std::string>, std::string> readings_of(std::string_view path);

// Returns the path in lower case, with backslashes turned into slashes. Percent escapes are decoded
// repeatedly, so %2561 becomes "a". A % without two hex digits is kept.
[[nodiscard]] std::string decoded_path(std::string_view path);
// Returns the path without the ";name=value" of each segment (RFC 3986 3.3).
[[nodiscard]] std::string without_parameters(std::string_view path);
// Splits a decoded path into segments, without parameters or surrounding whitespace. Empty segments and "."
// are left out.
[[nodiscard]] std::vector<std::string> segments_of(std::string_view path);
// Whether a server might read a segment of the target's path as "..", and so leave the path's folder.
[[nodiscard]] bool has_parent_segment(std::string_view target);

// If the header is SCRIPT_NAME (RFC 3875 4.1.13) and its value occurs in the target, returns the part of the
// target after that value. The app's server may strip everything before that part, because it trusts headers
// that come from its own host.
[[nodiscard]] std::optional<std::string_view> target_after_script_name(const http::Field&,
                                                                       std::string_view target);

// Whether a server might treat `name`, the decoded name of a header, cookie or parameter, as `wanted`. Case
// is ignored, and all punctuation characters are equivalent, as in CGI variables (RFC 3875 4.1.18). A name
// ends at a NUL, and may be followed by an index or enclosed in brackets, as in user[] and [user].
[[nodiscard]] bool resembles(std::string_view name, std::string_view wanted) noexcept;

}  // namespace ringside::routes
