// A one-shot client. It opens a new connection (over TLS if a session is given), sends one request, reads as
// much of the response as it needs, and closes the connection. Runs on the thread of the given io_context.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/net/connect.hpp"
#include "daemon/net/stream.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::control {

class OneShotRequest final : public net::StreamEvents {
 public:
  struct Answer {
    int status = 0;       // HTTP status; 0: no response, or the protocol is not HTTP
    std::string start{};  // the start of the body, up to the requested length
    std::string error{};  // why there is no response, one sentence; empty: success
    bool nobody_listens = false;
    bool hung_up = false;       // the server closed the connection without sending a byte
    Address at{};               // the item of Question::at that accepted the connection; empty: none
    std::string retry_after{};  // value of the Retry-After header
  };
  // Parses the response from all `bytes` received so far, or returns nullopt to wait for more.
  // `is_input_over` means that no more bytes will arrive.
  using Reader = std::function<std::optional<Answer>(std::string_view bytes, bool is_input_over)>;
  struct Question {
    std::vector<Address> at{};  // IP addresses and unix sockets, tried in this order
    std::string bytes{};        // the request to send; empty: only connect
    Reader read = nullptr;
    Duration connect_timeout{};
    Duration timeout{};           // time limit for connecting, sending and reading together
    Duration half_close_after{};  // shuts down sending if there is no response after this time; zero: never
    security::TlsSessionPtr tls = nullptr;
  };
  // Called once, never from the constructor. The OneShotRequest must live until the call returns. Destroying
  // the OneShotRequest before the call cancels the request without a callback.
  using OnDone = std::function<void(Answer)>;
  OneShotRequest(boost::asio::io_context&, net::Timers&, Question, OnDone);

  // Events of the connection to the server (net::StreamEvents).
  void on_bytes() override;
  void on_eof() override;
  void on_drained() override {}
  void on_broken(boost::system::error_code) override;

 private:
  void on_connected(Result<net::Socket>);
  void end_with_error(std::string why, bool hung_up = false);
  void finish_with(Answer);

  Question question_;
  OnDone on_done_;
  net::Timer timer_, half_close_timer_;
  std::optional<net::Connector> connector_;
  bool connected_ = false;
  std::optional<net::Stream> stream_;
};

// Returns a client TLS context that trusts the CAs in `ca_file`, or the system's CAs if that is empty. The
// error is one sentence.
[[nodiscard]] Result<security::TlsPtr, std::string> client_tls(const std::string& ca_file);

// Formats an HTTP/1.1 POST request. `fields` holds additional header lines, each ending in CRLF.
[[nodiscard]] std::string http_post(std::string_view host, const std::string& path, const std::string& fields,
                                    const std::string& body, const std::string& type = "application/json");

// Header lines for a request to this node's app, except for Host (see http::make_internal).
[[nodiscard]] std::string internal_header_lines(std::string_view origin);

// Reads an HTTP/1 response: its status and the first `body_bytes` of its body. Unless `always_read_body` is
// set, the body is read only if the status is outside 200 to 399.
[[nodiscard]] OneShotRequest::Reader http_answer(std::size_t body_bytes = 0, bool always_read_body = false);

}  // namespace ringside::control
