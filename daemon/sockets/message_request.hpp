// One attempt to deliver a socket message to the app. The app's reply arrives separately as socket output, so
// only the status and headers matter here.
#pragma once

#include "daemon/base/retry_after.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/sockets/open_event.hpp"
#include "daemon/worker/exchange/exchange_handle.hpp"

namespace ringside::sockets {

class MessageRequest final : worker::Downstream {
 public:
  struct Answer {
    int status = 0;
    std::optional<api::Code> error{};  // nullopt: the status is the app's
    Millis retry_after{};
    std::optional<Millis> ttl{};  // the socket's new Ringside-Socket-TTL
  };

  explicit MessageRequest(worker::Context& context) : exchange_(context, *this) {}

  // The body must remain valid until the attempt ends. `on_end` may be called from deep in any call stack, so
  // it must only schedule work.
  void send(const worker::OwnRequest& request, std::function<void()> on_end) {
    on_end_ = std::move(on_end);
    answer_ = {.error = api::Code::peer_unreachable};
    unsent_body_ = request.body;
    exchange_->start_from_node(request);
    more_body();
  }
  void cut(worker::Cut what) { exchange_->cut(what); }  // aborts the request if it is of this kind
  // Ends the attempt as if it had reached no app. If the app already has the message, its handler keeps
  // running.
  void abandon() {
    if (!on_end_) return;
    exchange_.leave();
    answer_ = {.error = api::Code::draining};
    notify_end();
  }
  // Returns nullopt while the attempt is in flight.
  [[nodiscard]] std::optional<Answer> answer() const {
    return on_end_ ? std::nullopt : std::optional(answer_);
  }

 private:
  // The exchange calls these four, to ask for more of the request and to pass on the response.
  void more_body() override { exchange_.send_body(unsent_body_); }
  void send_reply(const http::ResponseHead& head, bool end) override {
    const auto name = head.status < 400 ? std::nullopt : http::find(head.fields, "ringside-error");
    const api::CodeRow* const row = name ? api::find_row(*name) : nullptr;
    answer_ = {head.status, row == nullptr ? std::nullopt : std::optional(row->code)};
    if (head.status / 100 == 2)
      answer_.ttl = socket_ttl_of(http::find(head.fields, "ringside-socket-ttl").value_or(""));
    else if (const auto time = name ? std::nullopt : http::find(head.fields, http::Name::retry_after))
      answer_.retry_after = parse_retry_after(*time, net::wall_now());
    if (end) notify_end();
  }
  void send_reply_end(const http::Trailers&) override { notify_end(); }
  void abort_reply() override { notify_end(); }
  void notify_end() { std::exchange(on_end_, nullptr)(); }

  std::function<void()> on_end_;
  Answer answer_;
  std::string_view unsent_body_;
  worker::ExchangeHandle exchange_;
};

}  // namespace ringside::sockets
