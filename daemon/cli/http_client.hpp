// The CLI's blocking HTTP client, and helpers that use it to call a node's API. Every step has a deadline.
// Parsing and serialisation are left to proto/http1.
//
// Stop is the exception that ends a command with an error message and an exit code.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/cli/output.hpp"
#include "daemon/run/descriptor.hpp"
#include "daemon/security/tls.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {

inline constexpr Millis ask_timeout{10'000};

struct Endpoint {
  Address address;
  security::TlsPtr tls = nullptr;  // verifies the server's certificate; null: no TLS
  std::string token{};             // API token; sent in Ringside-Token, as the app may need Authorization
};

using Fields = std::vector<std::pair<std::string, std::string>>;

struct HttpRequest {
  // Requests other than GET get `json` as their body, or an empty body if `json` is null.
  HttpRequest(std::string path, std::string verb = "GET", const Json& json = {});
  [[nodiscard]] http::RequestHead head(std::string_view authority) const;  // has views into *this

  std::string target, method;
  Fields fields;
  std::optional<std::string> body;
  bool keep_alive = false;
};

struct HttpResponse {
  int status = 0;
  std::string reason{};
  Fields fields{};
  std::string body{};                                            // empty if a Sink received the body
  [[nodiscard]] std::string field(std::string_view name) const;  // case-insensitive; "" if absent
};

// Callbacks for streaming a response body instead of buffering it.
struct Sink {
  // Called with the status and headers. Returning false buffers the body in HttpResponse after all.
  std::function<bool(const HttpResponse&)> head{};
  std::function<void(std::string_view)> body{};
  std::function<bool()> over{};  // polled after each piece and at `end`; true: stop reading the body
  Instant end = never;
};

// One HTTP/1.1 connection. Errors are thrown as Stop, with a message that names the cause, the address and
// the remedy, and with one of these exit codes:
// - not_reachable: the host or socket doesn't exist, nothing is listening, or TLS failed.
// - failed: the connection closed early, or the server does not speak HTTP.
// - timed_out: the server did not respond in time.
class Connection {
 public:
  Connection(Endpoint at, Millis timeout);  // connects at once; throws Stop on failure
  // Sets how long, from now, the response headers may take. The same timeout then applies to each piece of
  // the body.
  void set_timeout(Millis timeout);
  // Sends the request and waits for its response.
  [[nodiscard]] HttpResponse ask(const HttpRequest&, const Sink& = {});
  [[nodiscard]] bool is_open() const { return keep_alive_; }  // the connection can take another request

 private:
  using Error = boost::system::error_code;
  Error dial();
  Error handshake();
  [[nodiscard]] Error wait_for(short events) const;
  Error send(std::string_view);
  Error receive();  // reads from the socket into tls_ or input_
  Error read();     // appends plaintext to input_; returns eof at the end of the stream
  HttpResponse read_head(bool is_head_request);
  void read_body(const Sink&);
  [[nodiscard]] std::string why_unreachable(const Error&) const;
  [[nodiscard]] Stop incomplete_response_error(const Error&) const;
  [[nodiscard]] Stop bad_server_error(std::string_view how) const;

  Endpoint endpoint_;
  Millis timeout_{};
  Instant deadline_;
  run::Descriptor socket_;
  security::TlsSessionPtr tls_;  // null: without TLS
  std::string input_;
  http::Framing framing_;  // how the end of the response's body is marked
  bool keep_alive_ = false;
};

// Sends one request over a new connection.
HttpResponse fetch(const Endpoint&, const HttpRequest&, Millis timeout = ask_timeout, const Sink& = {});

// --- Requests to a node's API, and the error messages for their failures.

// Parses host:port or unix:/path. Also accepts http://host:port/, https://host:port/ and unix:///path.
[[nodiscard]] Result<Address, std::string> parse_api_address(std::string_view text);
// Builds the endpoint for the address `text`. For https://, the server's certificate is verified against
// --ca-file or RINGSIDE_CA_FILE, in that order, or against the system's CAs if neither is set. Throws Stop.
[[nodiscard]] Endpoint api_endpoint(const Context&, std::string_view text, const std::string& error_prefix);
// Returns the API endpoint: --addr, else RINGSIDE_ADDR, else 127.0.0.1:7600. A bad address throws Stop.
[[nodiscard]] Endpoint api_address(const Context&);
// Loads the token from --token-file, else from RINGSIDE_API_TOKEN_FILE. An unusable --token-file throws Stop.
// An unusable RINGSIDE_API_TOKEN_FILE only prints a warning, and the result is "".
[[nodiscard]] std::string load_token(const Context&);

// Returns the body of a response with a 2xx status. Throws Stop for any other.
std::string body_of(HttpResponse);
// Sends the request to the node of api_address(). Throws Stop as fetch() and body_of() do.
[[nodiscard]] Json ask(const Context&, const HttpRequest&);
// Like ask(), but also prints the response with print(). `text` renders the human-readable form.
Json show(const Context&, const HttpRequest&, std::string_view rows,
          const std::function<std::string(const Json&)>& text);

// Returns `data` itself, the file's content for @FILE, or standard input for @-. Throws Stop on a read error.
[[nodiscard]] std::string read_data(const Terminal&, const std::string& data);

// Parses each -H "Name: value" flag into a name and a value. Throws Stop if a flag is malformed.
[[nodiscard]] Fields header_flags(const Arguments&);

// Formats an error response of the API, such as "no_owner: the ring is empty. Start ...". If the body has no
// error code, describes the status instead.
[[nodiscard]] std::string problem_text(const HttpResponse&);
// Returns the error of a failed fetch(): the Stop that fetch() threw, or a new Stop with problem_text().
[[nodiscard]] Stop failure_of(const Result<HttpResponse, Stop>&);

}  // namespace ringside::cli
