// A key template: text with parts of the request in braces, which gives the key of the request.
//
//   user:{id}                  the path's variable, percent-decoded
//   tenant-{header:X-Tenant}   a header field, unchanged ({header:Host}: the host, in lower case)
//   {query:user}               a parameter of the query, decoded like a form: %XX, and + for a space
//   {cookie:session}           a cookie, unchanged
//   {client}                   the client's address, unless the path has a variable of that name
//
// A request that lacks one of the template's parts has no key. A request is invalid if a part is empty. It is
// also invalid if a part has several different values, because the app might use another value than ringside.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/routes/header_key.hpp"
#include "daemon/routes/path.hpp"
#include "proto/http/message.hpp"

namespace ringside::routes {

class Key {
 public:
  // Parses a template, which may use the variables of the route's `path`. The error is one sentence.
  [[nodiscard]] static Result<Key, std::string> parse(std::string_view text, const Path& path);

  // Writes the request's key to `out`. With Found::no, `out` instead names what is missing ("query parameter
  // user"). With Found::bad, `out` is the error, in one sentence.
  Found make(const http::RequestHead&, const Values&, std::string_view client, std::string& out) const;

  [[nodiscard]] bool wants_client() const;

 private:
  enum class Source : std::uint8_t { text, variable, header, header_key, host, query, cookie, client };
  struct Part {
    Source source = Source::text;
    std::string text;          // the literal text, or the name of the field, parameter or cookie
    std::size_t variable = 0;  // for a path variable, its index in Values
  };
  static Result<Part, std::string> parse_part(std::string_view inside, const Path& path);
  // Appends the part's value to `out`. On Found::no or Found::bad, `out` becomes the message, as in make().
  static Found add(const Part&, const http::RequestHead&, const Values&, std::string_view client,
                   std::string& out);
  static std::string name_of(const Part&);
  std::vector<Part> parts_;
};

}  // namespace ringside::routes
