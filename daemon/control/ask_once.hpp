// One question on a connection of its own, in TLS if it is given a session for it: dials, sends, reads until
// the answer says enough, and hangs up. Control thread.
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

class AskOnce final : public net::StreamEvents {
 public:
  struct Answer {
    int status = 0;       // of HTTP; 0: none came, or it is not HTTP that was asked for
    std::string start{};  // of the body, as far as it was waited for
    std::string error{};  // why there is no answer, one sentence; empty: there is one
    bool nobody_listens = false;
    bool hung_up = false;  // the connection was closed without a byte
    Address at{};          // of those that were given, the one that was connected to; empty: none
  };
  // Gets all bytes that have come so far. Without an answer more are needed. `over`: no more will come.
  using Reader = std::function<std::optional<Answer>(std::string_view bytes, bool over)>;
  struct Question {
    std::vector<Address> at{};  // literals and unix sockets, tried in this order
    std::string bytes{};        // empty: the connection is all
    Reader read = nullptr;
    Duration connect_timeout{};
    Duration timeout{};           // for all of it
    Duration half_close_after{};  // from the start, without an answer; zero: never
    security::TlsSessionPtr tls = nullptr;
  };
  // Calls back once, never from inside the constructor, and then must live until that is over; destroying it
  // before gives up silently.
  using OnDone = std::function<void(Answer)>;
  AskOnce(boost::asio::io_context&, net::Timers&, Question, OnDone);
  ~AskOnce();
  AskOnce(const AskOnce&) = delete;
  AskOnce& operator=(const AskOnce&) = delete;

  void on_bytes() override;
  void on_eof() override;
  void on_drained() override {}
  void on_broken(boost::system::error_code) override;

 private:
  void on_connected(Result<net::Socket>);
  void end(std::string why, bool hung_up = false);
  void finish(Answer);

  Question question_;
  OnDone on_done_;
  net::Timer timer_, half_close_;
  std::optional<net::Connector> connector_;
  bool connected_ = false;
  std::optional<net::Stream> stream_;
};

// Reads an answer of HTTP/1: its status, and the first `body_bytes` of its body. `always` false: only of one behind a status
// other than 200 to 399.
[[nodiscard]] AskOnce::Reader http_answer(std::size_t body_bytes = 0, bool always = false);

}  // namespace ringside::control
