// Requests to a node's API, and the error messages for their failures.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/base/address.hpp"
#include "daemon/cli/cli.hpp"
#include "daemon/cli/http_client.hpp"
#include "daemon/cli/output.hpp"

namespace ringside::cli {

inline constexpr Millis ask_timeout{10'000};

// Also accepts http://host:port/, https://host:port/ and unix:///path.
[[nodiscard]] Result<Address, std::string> parse_api_address(std::string_view text);
// At https:// the server needs a certificate signed by --ca-file, else RINGSIDE_CA_FILE, else by an authority
// that this machine trusts.
[[nodiscard]] Result<Endpoint, std::string> api_endpoint(const Terminal&, const Arguments&,
                                                         std::string_view text);
// --addr, else RINGSIDE_ADDR, else 127.0.0.1:7600. Throws Stop if it is malformed.
[[nodiscard]] Endpoint api_address(const Terminal&, const Arguments&);
// Loads the token from --token-file, else from RINGSIDE_API_TOKEN_FILE. If the file has no token, it throws
// Stop for the flag and only warns for the variable.
void load_token(Terminal&, const Arguments&);

struct ApiCall {
  std::string path;
  std::string method = "GET";
  Json body{};  // null: none
};

// Adds the token, if any. The token is not sent in Authorization, which the app may need.
[[nodiscard]] HttpRequest request_for(const Terminal&, const ApiCall&);

// Like fetch(), but throws Stop if there is no complete response.
HttpResponse fetch_or_stop(const Endpoint&, const HttpRequest&, Millis timeout = ask_timeout,
                           const Sink& = {});
// Returns the body of a response with a 2xx status. Throws Stop for any other.
std::string body_of(HttpResponse);
// Sends the call to the node of api_address(). Throws Stop as fetch_or_stop() and body_of() do.
[[nodiscard]] Json ask(const Terminal&, const Arguments&, const ApiCall&);
// Like ask(), and prints the response with print(). `text` renders the human-readable form.
Json show(Terminal&, const Arguments&, const ApiCall&, std::string_view rows,
          const std::function<std::string(const Json&)>& text);

// DATA itself, or the content of @FILE, or of standard input for @-. Throws Stop if the file cannot be read.
[[nodiscard]] std::string read_data(Terminal&, const std::string& data);

// Applies -X, -H and -d to the request. Throws Stop if they are malformed.
void add_content(Terminal&, const Arguments&, HttpRequest&);

// The value of -H, "Name: value", as name and value.
[[nodiscard]] Result<std::pair<std::string, std::string>, std::string> parse_header(const std::string& text);

// Formats an API problem as one line: "no_owner: the ring is empty. Start ...". Other responses are described
// by their status.
[[nodiscard]] std::string problem_text(const HttpResponse&);

}  // namespace ringside::cli
