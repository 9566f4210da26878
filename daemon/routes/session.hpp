// Sessions that an app creates: each request of a session goes to the host where the session began.
//
// The session's id names that host. On the way to the client a mark is appended to the id (`8f3c` becomes
// `8f3c~k7q2mx4d`), and on the way back it is removed, so the app sees only its own ids. Every ringside can
// read every mark, and no table of sessions is needed. HAProxy's `cookie prefix` and Envoy's envelope mode
// work in the same way.
//
// The functions are pure. When they change a field of a head, a `Store` owns the new value, so the Store must
// outlive the head.
#pragma once

#include <cstddef>
#include <cstdint>
#include <forward_list>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "proto/http/message.hpp"

namespace ringside::routes {

// Where a request carries the id of its session.
struct Session {
  enum class Source : std::uint8_t {
    cookie,      // a cookie that the app sets
    header,      // a header that the app sets in a response, and the client repeats in its requests
    query,       // a parameter of the query; the app appends the mark itself
    own_cookie,  // a cookie that ringside sets, for apps without an id of their own
  };
  Source source = Source::own_cookie;
  // The name of the cookie, header or parameter. For own_cookie, empty means own_session_cookie, and
  // attributes may follow the name, as in `NAME; Path=/shop; Max-Age=3600; Secure`.
  std::string name{};
  friend bool operator==(const Session&, const Session&) = default;
};

// Whether two `session` settings take their ids from the same cookie, header or query parameter.
[[nodiscard]] bool share_ids(const Session&, const Session&);

// Parses `cookie`, `cookie NAME`, `header NAME`, `query NAME`, `own_cookie NAME; ATTRIBUTES`; else nullopt.
[[nodiscard]] std::optional<Session> parse_session(std::string_view text);
[[nodiscard]] std::string print_session(const Session&);

inline constexpr std::string_view own_session_cookie = "ringside_session";  // the cookie's default name
inline constexpr std::size_t session_mark_length = 8;                       // characters a-z and 2-7: 40 bits

struct MarkedId {
  std::string_view id;    // the session id, without the mark and without a cookie's quotes
  std::string_view mark;  // names the session's host; empty: the id has no mark
  friend bool operator==(const MarkedId&, const MarkedId&) = default;
};

using Store = std::forward_list<std::string>;

// Splits "id~mark" into its parts. `value` may be in double quotes, which enclose both parts.
[[nodiscard]] MarkedId split_mark(std::string_view value) noexcept;
[[nodiscard]] std::string join_mark(const MarkedId&);

// Returns the request's session ids, as views into the head. A client may send several cookies of one name.
// The id in ringside's own cookie comes last. That cookie is read for every Source, because it carries the
// mark if the app's cookie is too long for one.
[[nodiscard]] std::vector<MarkedId> session_ids(const http::RequestHead&, const Session&);

// The id that the app sets in a response, without a mark; empty: none.
[[nodiscard]] std::string_view new_session_id(const http::ResponseHead&, const Session&);

// Removes the marks from the cookies and headers of these sessions. A mark in the query stays, because the
// app has appended that mark itself and treats it as part of the session id.
void remove_marks(http::RequestHead&, std::span<const Session>, Store&);
// Removes ringside's own cookies of these sessions.
void remove_own_cookies(http::RequestHead&, std::span<const Session>, Store&);

enum class Marked : std::uint8_t {
  none,      // the response sets no id
  yes,       // every id that the response sets now has a mark
  too_long,  // a cookie stays unmarked, because the mark would exceed browsers' size limit
};
// Appends `mark` to each session id that the response sets. An id listed in `kept` reuses its mark there.
Marked add_marks(http::ResponseHead&, const Session&, std::string_view mark, Store&,
                 std::span<const MarkedId> kept = {});

// Adds a Set-Cookie field for ringside's own cookie. `secure` (the client uses TLS) adds the Secure
// attribute. Secure is also added if it is configured, or if browsers require it for this cookie.
void set_own_cookie(http::ResponseHead&, const Session&, std::string_view id, std::string_view mark,
                    bool secure, Store&);

}  // namespace ringside::routes
