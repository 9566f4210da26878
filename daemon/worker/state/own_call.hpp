// An internal call from this node to the member that serves a key, or to a named member.
#pragma once

#include <boost/asio/post.hpp>

#include "daemon/worker/exchange/exchange_handle.hpp"

namespace ringside::worker {

class OwnCall final : Downstream {
 public:
  struct Answer {
    int status = 0;  // 0: the response was cut off
    std::string body{};
    std::string error{};  // the code in Ringside-Error; empty: none
  };
  using Callback = std::function<void(const Answer&)>;

  explicit OwnCall(Context& context) : context_(context), exchange_(context, *this) {}

  // Requires is_idle(). `on_answer` is always called asynchronously, and not at all if the call is cancelled
  // or destroyed first. The request body must remain valid until then.
  void send(OwnRequest request, Callback on_answer) {
    request.is_state_call = true;
    answer_ = {};
    callback_ = std::make_shared<Callback>(std::move(on_answer));
    unsent_body_ = request.body;
    exchange_->start_from_node(request);
    more_body();
  }
  void cancel() {
    callback_.reset();
    exchange_.leave();
  }
  [[nodiscard]] bool is_idle() const { return !callback_; }

 private:
  // The Downstream interface, through which the exchange asks for the body and delivers the response.
  void more_body() override { exchange_.send_body(unsent_body_); }
  void send_reply(const http::ResponseHead& head, bool end) override {
    answer_.status = head.status;
    answer_.error = http::find(head.fields, http::Name::ringside_error).value_or("");
    if (end) post_answer();
  }
  void send_reply_body(std::string_view data) override { answer_.body += data; }
  void send_reply_end(const http::Trailers&) override { post_answer(); }
  void abort_reply() override {
    answer_ = {};
    post_answer();
  }
  void post_answer() {
    boost::asio::post(context_.io, [this, weak = std::weak_ptr(callback_)] {
      if (!weak.expired()) (*std::exchange(callback_, nullptr))(std::exchange(answer_, {}));
    });
  }

  Context& context_;
  Answer answer_;
  std::string_view unsent_body_;
  std::shared_ptr<Callback> callback_;
  ExchangeHandle exchange_;
};

}  // namespace ringside::worker
