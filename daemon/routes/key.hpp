// A key template builds a key from literal text and from placeholders in braces, which stand for parts of a
// request or response.
//
//   user:{id}                  a path variable, percent-decoded
//   tenant-{header:X-Tenant}   a header, unchanged ({header:Host} gives the host in lower case)
//   {query:user}               a query parameter, decoded like a form: %XX, and + for a space
//   {cookie:session}           a cookie, unchanged
//   {client}                   the client's address, unless the path has a variable of that name
//   {path}, {query}            the normal_path() or the unchanged query, with the same exception
//   {param:jsessionid}         a parameter of a path segment (;name=value), percent-decoded
//   {json:/params/id}          a value in the body (json_pointer.hpp)
//   {header:Location ~ /(.+)}  what a regex (pattern.hpp) matches in a part; also {body ~ PATTERN}
//
// A request that lacks one of the template's parts has no key. A request is invalid if a part is empty, or if
// the app might read a different value than ringside does. That is the case if the part appears twice,
// appears under a similar name (spellings.hpp), or would not reach the app.
//
// In a response, an empty part counts as missing, and the last of several values wins, as in a browser.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/routes/header_key.hpp"
#include "daemon/routes/json_pointer.hpp"
#include "daemon/routes/path.hpp"
#include "daemon/routes/pattern.hpp"
#include "proto/http/message.hpp"

namespace ringside::routes {

// A complete body, or the beginning of one.
struct Body {
  std::string_view text{};
  bool is_whole = true;
};

// The request or response that a template is applied to.
struct Message {
  std::span<const http::Field> fields;
  Body body{};
  const http::RequestHead* request = nullptr;  // null: the message is a response
  const Values* values = nullptr;              // set with `request`
  std::string_view client{};
};

// Whether the headers declare a Content-Encoding, in which case the body cannot be searched.
[[nodiscard]] bool is_encoded(std::span<const http::Field>);

class Key {
 public:
  // The order matters: only the sources from `header` onwards are available in a response.
  enum class Source : std::uint8_t {
    variable,
    header_key,
    host,
    query,
    param,
    path,
    whole_query,
    client,
    header,
    cookie,
    json,
    body,
    text
  };

  // Parses a template, which may use the variables of the route's `path`. Pass null for a template that
  // applies to responses. The error is one sentence.
  [[nodiscard]] static Result<Key, std::string> parse(std::string_view text, const Path* path);

  // Writes the message's key to `out`. With Found::no, `out` instead names what is missing ("query parameter
  // user"). With Found::bad, `out` is the error, in one sentence.
  Found make(const Message&, std::string& out) const;

  // Whether the parts that read the path yield the same values for two requests that both match the route.
  [[nodiscard]] bool reads_same_path(const Message&, const Message&) const;

  [[nodiscard]] bool reads_header(std::string_view name) const;
  [[nodiscard]] bool reads_similar_header(std::string_view name) const;  // by resembles()
  [[nodiscard]] bool reads(Source source) const {
    return (sources_ >> static_cast<unsigned>(source) & 1U) != 0;
  }
  // Whether a part is a cookie, or a header with a name like Authorization or X-Api-Key.
  [[nodiscard]] bool reads_credential() const;
  [[nodiscard]] std::string prefix() const;  // the literal text that every key from this template starts with
  [[nodiscard]] bool reads_body() const { return reads(Source::json) || reads(Source::body); }
  // Whether the rest of a body may change the result of make().
  [[nodiscard]] bool needs_more(std::string_view body_start) const;

 private:
  struct Part {
    Source source = Source::text;
    std::string text;          // the literal text, or the name of the header, parameter or cookie
    std::size_t variable = 0;  // for a path variable, its index in Values
    JsonPointer pointer{};
    std::optional<Pattern> pattern{};
  };
  static Result<Part, std::string> parse_part(std::string_view inside, const Path*);
  static Result<Part, std::string> parse_source(std::string_view inside, const Path*);
  // Appends the part's value to `out`. On Found::no or Found::bad, `out` becomes the message, as in make().
  static Found append_part_value(const Part&, const Message&, std::string& out);
  static std::string name_of(const Part&);
  std::vector<Part> parts_;
  unsigned sources_ = 0;  // a bit for each Source among the parts
};

}  // namespace ringside::routes
