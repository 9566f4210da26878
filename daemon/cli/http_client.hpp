// The HTTP client of the command line: one connection, blocking, with a deadline for each step. The bytes are
// read and written by proto/http1.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/base/result.hpp"
#include "daemon/base/time.hpp"
#include "daemon/cli/cli.hpp"
#include "daemon/security/tls.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {

struct Endpoint {
  Address address;
  security::TlsPtr tls = nullptr;  // verifies the server's certificate; null: no TLS
};

using Fields = std::vector<std::pair<std::string, std::string>>;

struct HttpRequest {
  std::string method = "GET";
  std::string target = "/";
  Fields fields{};
  std::string body{};
  bool has_body = false;
  bool keep_alive = false;
};

struct HttpResponse {
  int status = 0;
  std::string reason{};
  Fields fields{};
  std::string body{};                                            // empty if a sink took it
  [[nodiscard]] std::string field(std::string_view name) const;  // case-insensitive; "" if absent
};

struct Failure {
  // not_reachable: no such host or socket, nobody listens, or TLS failed. failed: the connection ended early,
  // or the server does not speak HTTP. Otherwise timed_out.
  Exit code;
  std::string text;  // one sentence: what, at which address, and what to do
  [[nodiscard]] Stop stop() const { return {code, text}; }
};

// Receives the body piece by piece, as it arrives.
struct Sink {
  std::function<bool(const HttpResponse&)> head{};  // called first; false: HttpResponse::body gets the body
  std::function<void(std::string_view)> body{};
  std::function<bool()> over{};  // polled after each piece and at `end`; true: stop reading the body
  Instant end = never;
};

class Connection {
 public:
  explicit Connection(Endpoint at) : at_(std::move(at)) {}
  ~Connection() { close(); }
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  [[nodiscard]] bool is_open() const { return fd_ >= 0; }  // the last response left it open
  // Does nothing if it is open.
  [[nodiscard]] Result<void, Failure> connect(Millis timeout);
  // Connects if necessary. `timeout` runs from the start to the response head, and again for each piece of
  // the body.
  [[nodiscard]] Result<HttpResponse, Failure> ask(const HttpRequest&, Millis timeout, const Sink& = {});

 private:
  Result<void> dial(Instant deadline);
  Result<void> handshake(Instant deadline);
  Result<void> write(std::string_view, Instant deadline);
  Result<std::size_t> read(Instant deadline);  // appends to input_; 0 at the end of the stream
  Result<void> send(std::string_view, Instant deadline);
  Result<std::size_t> receive(std::string& out, Instant deadline);
  Result<void, Failure> read_more(Instant deadline, Millis timeout);
  Result<HttpResponse, Failure> read_head(bool to_head, Instant deadline, Millis timeout);
  Result<void, Failure> read_body(const std::function<void(std::string_view)>& take, const Sink&,
                                  Millis timeout);
  void close();
  [[nodiscard]] std::string serialize(const HttpRequest&) const;
  [[nodiscard]] Failure not_connected(const boost::system::error_code&, Millis timeout) const;
  [[nodiscard]] Failure no_answer(Millis timeout) const;
  [[nodiscard]] Failure broken(std::string_view how) const;

  Endpoint at_;
  int fd_ = -1;
  security::TlsSessionPtr tls_;  // null: without TLS
  std::string tls_fault_;        // why the handshake failed
  std::string input_;
  http::Framing framing_;  // of the response's body
  bool keep_alive_ = false, ended_ = false;
};

// Sends one request over a new connection.
[[nodiscard]] Result<HttpResponse, Failure> fetch(const Endpoint&, const HttpRequest&, Millis timeout,
                                                  const Sink& = {});

}  // namespace ringside::cli
