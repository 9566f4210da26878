// The stage (a step in the handling of a request) that deals with the times of a message at its receiver. It
// tells the handler when the message was scheduled for, and keeps it from starting after its deadline.
#pragma once

#include "daemon/base/text.hpp"
#include "daemon/key_service/key_service.hpp"
#include "daemon/keys/receipt.hpp"
#include "daemon/messages/delivery_call.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"

namespace ringside::messages {

class ScheduleStage final : public worker::Stage {
 public:
  using Stage::Stage;

  // Called when the request has its key's turn, unless the key has a record of having handled the message.
  worker::Next on_app() override {
    is_unhandled_ = true;
    return check_deadline();
  }

  // Proceed ends a wait, such as the one for a slot at the app.
  worker::Next on_action(const forward::Action& action) override {
    return is_unhandled_ && std::holds_alternative<forward::Proceed>(action) ? check_deadline()
                                                                             : worker::Next::go;
  }

  void on_end() override { is_unhandled_ = false; }

  void on_send(worker::UpstreamHead& head) override {
    const keys::RepeatId id = keys::parse_repeat_id(request_.metadata.delivery).value_or(keys::RepeatId());
    scheduled_at_ = rfc3339(keys::time_of(id));
    head.add("Ringside-Scheduled-At", scheduled_at_);
  }

  void on_forward(worker::UpstreamHead& head) override {
    if (const std::string_view time = request_.feature_field(start_by_field); !time.empty())
      head.add(start_by_field, time);
    if (!request_.schedule.empty()) head.add(schedule_field, request_.schedule);
  }

 private:
  // An attempt that has already reached the app may finish.
  worker::Next check_deadline() {
    const std::string_view time = request_.feature_field(start_by_field);
    if (time.empty() || forwarding_.routing().executed_maybe() ||
        context_.key_service->now().wall < WallTime(Millis(integer_or(time, 0))))
      return worker::Next::go;
    return answer({api::Code::deadline_passed, "the message's deadline has passed"});
  }

  bool is_unhandled_ = false;
  std::string scheduled_at_;
};

}  // namespace ringside::messages
