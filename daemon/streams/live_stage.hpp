// Checks live appends. A live append is stored at once, but only while the turn in its Ringside-Call-Chain is
// still running (decisions/0115). The endpoints of other features get the same check if they declare the header.
//
// Only the entry member knows that turn, so it checks the turn before each attempt. An append that has been
// forwarded can still arrive late. It therefore carries its turn's identity, and the stream rejects it if a
// later turn of the same key has appended in the meantime (StreamChange::turn).
//
// A turn is a request's exclusive access to its key. The entry member is the member that received the append
// from the app.
#pragma once

#include "daemon/streams/model/live.hpp"
#include "daemon/streams/wire.hpp"
#include "daemon/worker/state/key_call.hpp"

namespace ringside::streams {

// The error message for a malformed live call.
inline constexpr std::string_view live_misuse =
    "a live call must be a POST to a stream or to sockets, with Ringside-Live: true and the "
    "Ringside-Call-Chain of a running request";

// A stage is one step in the handling of a request.
class LiveStage final : public worker::Stage {
 public:
  using worker::Stage::Stage;

  worker::Next on_start() override {
    if (request_.from_member) return worker::Next::go;
    if (context_.store == nullptr) return answer(worker::no_store());
    if (live_value(request_.http()) != "true" || request_.http().method != "POST" ||
        request_.metadata.callers.empty())
      return answer({api::Code::bad_request, std::string(live_misuse)});
    if (!is_append()) {
      with_turn([this](keys::Transaction& turn) { turn_key_ = turn.key; });
      return require_running_turn();
    }
    const auto name = stream_name(request_.key, stream_path(request_.http().target).name);
    if (!name) return answer(name.error());
    stream_hash_ = std::hash<std::string>()(request_.key + "\n" + *name);
    bool is_replaced = false;
    with_turn([&](keys::Transaction& turn) {
      live_header_value_ = live_writer(turn, transaction_id(), stream_hash_);
      turn_key_ = turn.key;
      is_replaced = turn.key == request_.key && replaces_stream(turn, *name);
    });
    for (http::Field& field : request_.head.get().fields)
      if (http::equals_ignore_case(field.name, live_field)) field.value = live_header_value_;
    if (!is_replaced) return require_running_turn();
    return answer(
        {.code = api::Code::stream_conflict,
         .detail = "the turn creates or deletes this stream when it ends, which would undo the append",
         .remedy = "Send that PUT or DELETE without Ringside-Call-Chain."});
  }

  // Called before an attempt is served on this member.
  worker::Next on_app() override { return require_running_turn(); }
  worker::Next on_body_end() override {
    return forwarding_.has_response() ? worker::Next::go : require_running_turn();
  }
  // Called before each routing decision is carried out. Checks the turn if the action sends the append.
  worker::Next on_action(const forward::Action& action) override {
    row_edit_.cancel();
    const bool is_attempt = std::holds_alternative<forward::SendToPeer>(action) ||
                            std::holds_alternative<forward::SendToApp>(action);
    if (!is_attempt || request_.from_member) return worker::Next::go;
    return std::exchange(has_read_row_, true) ? require_running_turn() : read_turn_key_row();
  }

  worker::Next on_response(worker::Response& response) override {
    if (is_append() && !request_.from_member && response.head.status / 100 == 2)
      with_turn([this](keys::Transaction& turn) { record_live_append(turn, stream_hash_); });
    return worker::Next::go;
  }

  void on_end() override {
    row_edit_.cancel();
    has_read_row_ = false;
  }

 private:
  [[nodiscard]] bool is_append() const { return request_.http().target.starts_with(stream_prefix); }
  [[nodiscard]] std::uint64_t transaction_id() const {
    return keys::last_transaction_id(request_.metadata.callers);
  }
  void with_turn(const auto& use) {
    static_cast<void>(context_.key_service->with_turn(transaction_id(), use));
  }

  // Reads the row of the turn's key, because if this process was paused, only the store can reveal that
  // another member has taken over the key. The row is usually cached.
  worker::Next read_turn_key_row() {
    row_edit_.start(
        turn_key_, worker::RowEdit::Kind::read, [](const keys::StateSnapshot&) { return std::nullopt; },
        [this](const worker::RowEdit::End& end) {
          if (!end) return void(answer(end.error()));
          exchange_.renew_routing();
          act(forwarding_.start(exchange_.facts()));
        },
        {.awaits_store = false});
    return worker::Next::stop;
  }

  worker::Next require_running_turn() {
    if (request_.from_member) return worker::Next::go;
    bool runs = false;
    with_turn([&runs](keys::Transaction& turn) { runs = turn.runs(); });
    const auto keeps_turn = [this](const keys::Table& table) {
      return table.keeps_turn(turn_key_, transaction_id());
    };
    if (runs && context_.view->has_joined && context_.key_service->with_key(turn_key_, keeps_turn))
      return worker::Next::go;
    return answer({.code = api::Code::turn_aborted,
                   .detail = "the last request in Ringside-Call-Chain has no running turn on this member",
                   .remedy = "Stop the handler. A turn ends when the app sends its response headers, unless "
                             "the route has turn: body.",
                   .has_reached_app = forwarding_.routing().executed_maybe()});
  }

  std::string turn_key_;
  std::string live_header_value_;  // storage for the value of Ringside-Live
  std::size_t stream_hash_ = 0;    // a hash of the stream's key and name
  bool has_read_row_ = false;
  worker::RowEdit row_edit_{context_};
};

}  // namespace ringside::streams
