// Makes a request wait while this node's app restarts.
//
// A stage is request middleware.
#pragma once

#include "daemon/worker/exchange/http_exchange.hpp"
#include "daemon/worker/exchange/restart_queue.hpp"

namespace ringside::worker {

// Whether the action takes the request away from this node's app, so that it must release its turn (exclusive
// use of its key) and its slot (its share of app.max_concurrency).
[[nodiscard]] inline bool leaves_app(const forward::Action& action) {
  return std::holds_alternative<forward::SendToPeer>(action) ||
         std::holds_alternative<forward::Wait>(action) || std::holds_alternative<forward::AwaitApp>(action);
}

// The maximum number of bytes that the request holds in memory while it waits.
[[nodiscard]] inline std::size_t bytes_kept_by(HttpExchange& exchange) {
  const http::RequestHead& head = exchange.request().http();
  std::size_t bytes = head.target.size() + exchange.request_body().bytes(head.framing);
  for (const auto& field : head.fields) bytes += field.name.size() + field.value.size();
  return bytes;
}

class AppStage final : public Stage, AppWaiter {
 public:
  using Stage::Stage;

  // Called before the request is sent to this node's app.
  Next on_app() override {
    const api::View& view = *context_.view;
    if (view.app_settings.address.empty())
      return answer({api::Code::app_down, "this node has no app (app.address is not set)"});
    if (view.app_settings.protocol == config::AppProtocol::tchannel)
      return answer(
          {api::Code::app_protocol, "the app of " + view.name + " is called over TChannel (app.protocol)"});
    if (!context_.restart_queue->must_wait(*this)) return Next::go;
    exchange_.set_last_failure("the app is restarting");
    return act(forwarding_.app_restarts(exchange_.facts()));
  }

  // Called when connecting to the app has failed.
  Next on_unreachable(const std::string&, bool nobody_listens) override {
    const bool busy = context_.view->app.state == api::AppState::up && !nobody_listens;
    const bool may_wait =
        exchange_.request_body().replayable() && context_.restart_queue->may_wait(*this, nobody_listens);
    return act(forwarding_.app_unreachable(exchange_.facts(), busy, may_wait));
  }

  // Called before a routing decision is carried out.
  Next on_action(const forward::Action& action) override {
    if (const auto* end = std::get_if<forward::GiveUp>(&action);
        end != nullptr && counts_as_app_timeout(end->why))
      context_.metrics.app_timeouts.add();
    if (!std::holds_alternative<forward::AwaitApp>(action)) {
      if (leaves_app(action)) on_end();
      return Next::go;
    }
    assert(!exchange_.attempt().active());
    if (context_.restart_queue->enter(*this, bytes_kept_by(exchange_))) return Next::go;
    return answer({api::Code::overloaded, "too many requests are waiting for the app of " +
                                              context_.view->name + ", which is restarting"});
  }

  Next on_response(Response&) override {
    on_end();
    return Next::go;
  }

  // Called when the request has ended.
  void on_end() override { context_.restart_queue->leave(*this); }

 private:
  // Whether the failure counts in the metric app_timeouts. It does not count if the caller's timeout was
  // shorter than forward.timeout or the upload was incomplete, because the app may not be at fault.
  [[nodiscard]] bool counts_as_app_timeout(forward::Failure why) const {
    if (request_.metadata.is_long_poll && !exchange_.has_client())
      return false;  // it may have had nothing to send
    return why == forward::Failure::no_answer && forwarding_.routing().local() && exchange_.body_finished() &&
           (!request_.has_caller_timeout() || request_.metadata.timeout >= context_.config.forward.timeout);
  }

  // Whether the restart queue waits for this request's response before it releases more requests. It does not
  // wait for a delivery (a stored message or alarm).
  [[nodiscard]] bool paces_others() const override { return !request_.is_delivery(); }
  // Called when the restart queue lets this request try the app.
  void app_is_back() override { act(forwarding_.app_is_back(Clock::now())); }

  // Called when the app is not expected back soon.
  void app_is_gone() override {
    const api::View& view = *context_.view;
    const std::string why = "the app at " + view.app_settings.address + " is down: " + view.app.reason;
    const bool blocks_release = request_.is_call() && exchange_.facts().cluster.is_handoff;
    if (view.app.required && !blocks_release) return reroute(why);
    answer({api::Code::app_down, why});
  }

  // Called when the ring changes while the request waits for the app.
  void on_ring_change() override {
    if (!forwarding_.routing().is_ours(exchange_.facts().cluster))
      reroute("the key has moved to another member");
  }

  void reroute(std::string_view why) {
    exchange_.set_last_failure(why);
    on_end();
    act(forwarding_.key_moved(exchange_.facts()));
  }
};

}  // namespace ringside::worker
