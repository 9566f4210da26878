// Serves the internal calls with which members coordinate message deliveries. An isolated retry runs a
// message that is suspected of crashing the app apart from other deliveries. An attempt marker is stored
// before such an attempt and cleared by its result, so a crash leaves evidence.
#include "daemon/messages/delivery_call.hpp"

#include "daemon/messages/worker.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::messages {

worker::RowEdit::Edit store_attempt_marker(std::string key, keys::RepeatId id, PoisonStatus status,
                                           bool& is_gone) {
  return [=, key = std::move(key),
          &is_gone](const keys::StateSnapshot& snapshot) -> std::optional<keys::Change> {
    auto message = message_in(snapshot, key, id);
    is_gone = !message;
    if (is_gone) return std::nullopt;
    message->attempts.poison_status = status;
    return keys::Change{.operations = keys::just(MessageChange{id, std::move(message)})};
  };
}

void DeliveryCall::start(const worker::IncomingRequest& call, bool) {
  const std::string_view target = call.http().target;
  Node& node = node_of(context_);
  if (target == running_path) {
    std::string lines;
    for (const keys::RepeatId id : node.deliveries.running()) lines += to_string(id) + "\n";
    return reply_text(200, std::move(lines), "text/plain");
  }
  if (target == activity_path) return reply_text(200, to_string(node.read_meter()), "text/plain");
  if (target == counts_path) {
    const auto counts = node.own_counts();
    return counts ? reply_text(200, to_string(*counts), "text/plain") : reply_text(204);
  }
  if (target == paused_path)
    return query_.run(
        {},
        [&node, &health = context_.store->health()](store::Store& store) -> store::Answer<bool> {
          const auto read = node.reload_paused_paths(store, health);
          return read ? store::Answer<bool>(true) : read.error();
        },
        [this](bool) { reply_text(204); });
  if (target == replan_path) return replan(call.key);
  if (target == turn_path) return reserve_turn(call.key);

  const auto query = worker::query_of(target);
  const auto id = query ? keys::parse_repeat_id(query->get("id").value_or("")) : std::nullopt;
  if (!id || !*id) return refuse({api::Code::bad_request, "the call does not specify a message"});
  if (target.starts_with(abort_path)) {
    node.deliveries.cancel({.id = *id, .callers = std::string(query->get("callers").value_or(""))});
    return reply_text(204);
  }
  row_edit_.start(call.key, worker::RowEdit::Kind::change,
                  store_attempt_marker(call.key, *id, PoisonStatus::isolated, is_message_gone_),
                  [this](const worker::RowEdit::End& end) {
                    if (!end) return refuse(end.error());
                    is_message_gone_ ? refuse(message_is_gone()) : reply_text(204);
                  });
}

void DeliveryCall::replan(const std::string& key) {
  const auto edit = [this, key](const keys::StateSnapshot& snapshot) -> std::optional<keys::Change> {
    const WallTime now = context_.key_service->now().wall;
    const OutboxPtr outbox = outbox_of(snapshot.parts);
    keys::Change change;
    for (const MessagePtr& each : messages_of(outbox))
      if (each->is_ahead_of_clock(now))
        change.operations.add(MessageChange{each->id, each->with_corrected_clock(now)});
    if (change.operations.of<MessageChange>().empty()) return std::nullopt;
    obs::log(obs::Level::info, "messages_replanned",
             {{"key", key}, {"cause", "the clock has been set back since they were planned"}});
    return change;
  };
  row_edit_.start(key, worker::RowEdit::Kind::change, edit,
                  [this](const worker::RowEdit::End& end) { end ? reply_text(204) : refuse(end.error()); });
}

void DeliveryCall::reserve_turn(std::string_view key) {
  TurnReservation::List& all = context_.features->get<Worker>().reservations;
  const auto added = all.emplace(all.end(), context_, all);
  reservation_ = &*added;
  added->start(added, key, [this](bool has_turn) {
    reservation_ = nullptr;
    has_turn ? reply_text(204) : refuse({api::Code::overloaded, "the key's turn can't be had here now"});
  });
}

void DeliveryCall::cancel() {
  if (reservation_ != nullptr) std::exchange(reservation_, nullptr)->remove();
  row_edit_.cancel();
  query_.cancel();
}

}  // namespace ringside::messages
