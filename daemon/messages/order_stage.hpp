// The stage (a step in the handling of a request) that lets ordered messages share a commit (decisions/0131). It tells
// the sender when a message's turn has ended, so that the next one can start before the change is stored.
//
// That change can still be lost, so the next message only runs if the key's row shows that its predecessor was handled.
// Its own change then comes later in the same row, and can't be stored without the predecessor's.
#pragma once

#include "daemon/messages/delivery_call.hpp"
#include "daemon/worker/stages/turn.hpp"

namespace ringside::messages {

class OrderStage final : public worker::Stage {
 public:
  OrderStage(worker::HttpExchange& exchange, worker::TurnStage& turn_stage)
      : Stage(exchange), turn_stage_(turn_stage) {}

  worker::Next on_start() override {
    if (!request_.feature_field(after_field).empty())
      turn_stage_.set_commit_listener([this] { report_handled(); });
    return worker::Next::go;
  }

  // Called when the request has its key's turn, unless the key has a record of having handled the message. The sender
  // doesn't count this refusal as an attempt.
  worker::Next on_app() override {
    return is_next() ? worker::Next::go
                     : answer({api::Code::overloaded, "an earlier message has yet to be handled"});
  }

  void on_forward(worker::UpstreamHead& head) override {
    if (const std::string_view after = request_.feature_field(after_field); !after.empty())
      head.add(after_field, after);
  }

  // Passes on the report of the receiver's member. Later stages would remove its header, as they do with the app's.
  worker::Next on_interim(http::ResponseHead& head) override {
    if (forwarding_.at_app() || !http::find(head.fields, handled_field)) return worker::Next::go;
    report_handled();
    return worker::Next::stop;
  }

 private:
  // A key's own messages leave no receipt. They leave its outbox instead.
  [[nodiscard]] bool is_next() const {
    const keys::Turn& turn = turn_stage_.turn();
    if (turn.request().is_own_delivery) {
      const OutboxPtr outbox = turn.snapshot() ? outbox_of(turn.snapshot()->parts) : nullptr;
      const MessagePtr message = find_message(outbox, turn.request().delivery);
      return !message || !outbox->predecessor_of(*message);
    }
    const auto predecessor = keys::parse_repeat_id(request_.feature_field(after_field));
    return !predecessor || context_.key_service->with_key(request_.key, [&](const keys::Table& table) {
      const keys::Key* const key = table.find(request_.key);
      return key != nullptr && key->responses && key->responses->has_recent_receipt(*predecessor);
    });
  }

  void report_handled() {
    http::ResponseHead head;
    head.status = 102;
    head.fields.push_back({handled_field, "1", http::Name::ringside});
    exchange_.downstream().send_interim(head);
  }

  worker::TurnStage& turn_stage_;
};

}  // namespace ringside::messages
