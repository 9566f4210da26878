// A live append is stored at once, but only while the turn of its Ringside-Call-Chain runs (decisions/0115).
//
// Only the entry knows that turn, so it checks before each attempt. An append that has left may still arrive late. So it
// names its turn, and the stream refuses it once a later turn of the same key has appended (keys::StreamChange::turn).
#pragma once

#include "daemon/worker/state/key_call.hpp"

namespace ringside::worker {

class LiveStage final : public Stage {
 public:
  using Stage::Stage;

  Next on_start() override {
    if (request_.from_member) return Next::go;
    if (context_.store == nullptr) return answer(no_store());
    if (request_.metadata.live != "true" || !request_.is_stream_call() || request_.http().method != "POST" ||
        request_.metadata.callers.empty())
      return answer({api::Code::bad_request,
                     "a live append is a POST to /v1/stream/{key}/{name} with Ringside-Live: true and the "
                     "Ringside-Call-Chain of a running request"});
    with_turn(
        [this](keys::Transaction& turn) { request_.metadata.live = turn.live_writer(ticket(), stream()); });
    return check();
  }

  Next on_app() override { return check(); }
  Next on_body_end() override { return forwarding_.has_response() ? Next::go : check(); }
  Next on_action(const forward::Action& action) override {
    return std::holds_alternative<forward::SendToPeer>(action) ? check() : Next::go;
  }

  void on_forward(UpstreamHead& head) override { head.add("Ringside-Live", request_.metadata.live); }

  Next on_response(Response& response) override {
    if (!request_.from_member && response.head.status / 100 == 2)
      with_turn([this](keys::Transaction& turn) { turn.note_live_append(stream()); });
    return Next::go;
  }

 private:
  [[nodiscard]] std::uint64_t ticket() const { return keys::last_ticket(request_.metadata.callers); }
  [[nodiscard]] std::size_t stream() const { return std::hash<std::string_view>()(request_.http().target); }
  void with_turn(const auto& use) { static_cast<void>(context_.key_service->with_turn(ticket(), use)); }

  Next check() {
    if (request_.from_member) return Next::go;
    bool runs = false;
    with_turn([&runs](keys::Transaction& turn) { runs = turn.runs(); });
    if (runs) return Next::go;
    return answer(
        {.code = api::Code::turn_aborted,
         .detail = "the last request of Ringside-Call-Chain has no running turn at this member",
         .remedy =
             "End the handler. A turn ends with the head of its response, unless its route has turn: body.",
         .has_reached_app = forwarding_.routing().executed_maybe()});
  }
};

}  // namespace ringside::worker
