// Sticky sessions: every request in a session that the app has created goes to the member where that session
// began.
//
// The session id itself names the member. ringside appends a session suffix to the id on its way to the
// client (`8f3c` becomes `8f3c~k7q2mx4d`) and removes it on the way back, so the app only sees its own ids.
// Every member can interpret every suffix, so no session table is needed. HAProxy's `cookie prefix` and
// Envoy's envelope mode work in the same way.
//
// These functions use no clock, I/O or threads. When they change a header, a `Store` owns the new value, so
// the Store must outlive the RequestHead or ResponseHead.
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
    query,       // a query parameter; the app appends the suffix itself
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
inline constexpr std::size_t session_suffix_length = 8;                     // characters a-z and 2-7: 40 bits

struct SuffixedId {
  std::string_view id;      // the session id, without the suffix or a cookie's quotes
  std::string_view suffix;  // the suffix that names the session's member; empty: none
  friend bool operator==(const SuffixedId&, const SuffixedId&) = default;
};

// Owns the header values that these functions rewrite.
using Store = std::forward_list<std::string>;

// Splits "id~suffix" into its parts. `value` may be in double quotes, which enclose both parts.
[[nodiscard]] SuffixedId split_suffix(std::string_view value) noexcept;
[[nodiscard]] std::string join_suffix(const SuffixedId&);

// Returns the request's session ids, as views into its headers. There may be several, because a client can
// send several cookies with the same name. The id in ringside's own cookie comes last. That cookie is read
// for every Source, because it carries the suffix when the app's cookie is too long to take one.
[[nodiscard]] std::vector<SuffixedId> session_ids(const http::RequestHead&, const Session&);

// Returns the session id that the app sets in a response, without a suffix; empty if there is none.
[[nodiscard]] std::string_view new_session_id(const http::ResponseHead&, const Session&);

// Removes the suffixes from the cookies and headers of these sessions. A suffix in the query is left alone,
// because the app appended it itself and treats it as part of the session id.
void remove_suffixes(http::RequestHead&, std::span<const Session>, Store&);
// Removes ringside's own cookies of these sessions.
void remove_own_cookies(http::RequestHead&, std::span<const Session>, Store&);

enum class SuffixResult : std::uint8_t {
  none,      // the response sets no id
  yes,       // every id that the response sets now has a suffix
  too_long,  // a cookie got no suffix, because it would exceed browsers' size limit
};
// Appends `suffix` to each session id that the response sets. An id listed in `kept` gets the suffix that it
// has in that list instead.
SuffixResult add_suffixes(http::ResponseHead&, const Session&, std::string_view suffix, Store&,
                          std::span<const SuffixedId> kept = {});

// Adds a Set-Cookie header for ringside's own cookie. The cookie gets the Secure attribute if `secure` is
// true (the client uses TLS), if the attribute is configured, or if browsers require it for this cookie.
void set_own_cookie(http::ResponseHead&, const Session&, std::string_view id, std::string_view suffix,
                    bool secure, Store&);

}  // namespace ringside::routes
