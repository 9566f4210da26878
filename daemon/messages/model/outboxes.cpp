// Commits changes to a key's outbox (the messages that it has yet to deliver), and maintains its timer. A
// turn is a request's exclusive access to its key, and its changes are committed together. A stale change no
// longer applies, and is refused.
#include "daemon/messages/model/outboxes.hpp"

#include "daemon/base/text.hpp"

namespace ringside::messages {

namespace {

// A delivery is only aborted once its cancellation is stored, because the cancellation could still be
// dropped.
class AbortDelivery final : public keys::Action {
 public:
  AbortDelivery(const Outboxes::Abort& abort, Cancelled message)
      : abort_(abort), message_(std::move(message)) {}
  void run(keys::Key&, keys::Version) override { abort_(message_); }

 private:
  const Outboxes::Abort& abort_;
  Cancelled message_;
};

// Removing a message is stale if it has since been delivered, cancelled or replaced, unless the request
// itself has erased it. Sends from a read in a shared turn are stale if other requests have since filled the
// outbox.
bool is_stale(const keys::Draft& draft, std::span<const MessageChange> changes, std::size_t most_bytes) {
  const keys::TurnQueue::Running& request = draft.commit->request;
  return !can_remove_all(outbox_of(request.has_erased() ? request.erased_parts : draft.before), changes) ||
         (request.may_share && room_for(outbox_of(draft.before), changes, most_bytes) != Room::enough);
}

void remove_delivered(keys::Draft& draft, std::span<const Delivered> deliveries) {
  const OutboxPtr before = outbox_of(draft.parts),
                  after = Outbox::after_deliveries(before, deliveries, draft.now, draft.version,
                                                   draft.commit->key.stored);
  if (after != before) draft.set(after);
}

// Removes the message or alarm that the committing request has delivered, if the key still has it.
void complete_delivery(keys::Draft& draft, keys::RepeatId id) {
  keys::Commit& commit = *draft.commit;
  if (id == alarm_id(commit.alarm)) commit.alarm = {};
  remove_delivered(draft, std::array{Delivered{id}});
}

}  // namespace

// --- commits

bool Outboxes::apply(keys::Draft& draft) const {
  const auto changes = draft.operations.of<MessageChange>();
  keys::Commit* const commit = draft.commit;
  if (commit != nullptr && (!changes.empty() || commit->change.erases)) {
    if (is_stale(draft, changes, most_bytes_)) return false;
    abort_cancelled_deliveries(draft, changes);
    // A change with the alarm's id updates the alarm's attempts.
    for (const MessageChange& each : changes)
      if (each.message && each.id && each.id == alarm_id(commit->alarm))
        commit->alarm_trace = alarm_trace_of(*each.message);
    if (!changes.empty() && changes.front().message) {
      const keys::RepeatId id = changes.front().message->id;
      commit->call_result = {static_cast<std::int64_t>(id.high), static_cast<std::int64_t>(id.low)};
    }
  }
  for (const Refill& refill : draft.operations.of<Refill>()) {
    if (!is_current(outbox_of(draft.parts), refill)) return false;
    draft.set(Outbox::refilled(outbox_of(draft.parts), refill, draft.now, draft.version));
  }
  if (!changes.empty()) draft.set(Outbox::with(outbox_of(draft.parts), changes, draft.now, draft.version));
  if (commit != nullptr && commit->change.delivered) complete_delivery(draft, commit->change.delivered);
  if (const auto deliveries = draft.operations.of<Delivered>(); !deliveries.empty())
    remove_delivered(draft, deliveries);
  return true;
}

void Outboxes::abort_cancelled_deliveries(keys::Draft& draft, std::span<const MessageChange> changes) const {
  keys::Commit& commit = *draft.commit;
  if (!commit.change.erases && std::ranges::none_of(changes, &MessageChange::aborts)) return;
  const std::string& key = commit.key.name;
  const auto abort = [&](const Message& message) {
    const std::string callers =
        std::string(commit.change.callers) + " " + hex(commit.request.transaction_id, 16);
    commit.actions.push_back(std::make_unique<AbortDelivery>(
        abort_, Cancelled{message.id, message.receiver != key, callers, message.is_alarm() ? key : ""}));
  };
  const OutboxTimer* const timer = commit.key.attached<OutboxTimer>();
  const auto in_flight = timer != nullptr ? timer->in_flight() : std::vector<MessagePtr>();
  if (commit.change.erases)
    for (const MessagePtr& sent : in_flight) abort(*sent);

  HandleSet aborted;
  for (const MessageChange& each : changes) {
    if (!each.aborts) continue;
    if (each.id == alarm_id(commit.alarm)) abort(alarm_of(key, commit.alarm, nullptr));
    aborted.add(each.id);
  }
  const OutboxPtr outbox = outbox_of(draft.parts);
  for (const MessagePtr& message : messages_of(outbox)) {
    if (!aborted.has(*message)) continue;
    if (message->due <= draft.now) abort(*message);
    // Also abort a delivery whose message was replaced while it ran, since there is no other way to refer
    // to it.
    for (const MessagePtr& sent : in_flight)
      if (sent->id != message->id && message->replaces(*sent)) abort(*sent);
  }
}

// A message that the turn has replaced or cancelled still counts, because it is still in memory.
std::string Outboxes::add_usage(keys::TurnUsage& used, const keys::Operations& operations) const {
  for (const MessageChange& each : operations.of<MessageChange>()) {
    ++used.count;
    if (!each.id) used.bytes += each.message->bytes();
  }
  if (used.count <= limits::turn_messages && used.bytes <= limits::turn_message_bytes) return {};
  return "send at most " + std::to_string(limits::turn_messages) + " messages with " +
         print_size(limits::turn_message_bytes) + " in total";
}

// --- timers

// Calls `use` with the key's timer, creating the timer if necessary. Afterwards the timer is kept only if it
// is still needed, so this may remove the key's record.
void Outboxes::with_timer(keys::Table& table, keys::Key& key, const std::function<void(OutboxTimer&)>& use) {
  OutboxTimer* timer = key.attached<OutboxTimer>();
  if (timer == nullptr)
    timer = &table.attach(key, std::make_unique<OutboxTimer>(table.timers(), key, timer_context_));
  use(*timer);
  const bool has_room =
      !timer->has_failed() || timer_context_.failing - timer->counts_as_failing() < failing_max_;
  const bool is_kept = timer->is_busy() || timer->awaits_release() || (timer->queued() && has_room);
  timer->update_counts(is_kept);
  if (!is_kept) table.detach(key, *timer);
}

void Outboxes::on_written(keys::Table& table, keys::Key& key, Now now) {
  const WallTime alarm = key.row.alarm;
  const bool may_be_due = key.row.parts.find(type_tag<Outbox>) != nullptr ||
                          (alarm != WallTime{} && alarm <= now.wall + limits::alarm_ahead);
  if (may_be_due || key.attached<OutboxTimer>() != nullptr)
    with_timer(table, key, [now](OutboxTimer& timer) { timer.stored(now); });
}

void Outboxes::on_take_over(keys::Table& table, keys::Key& key, Now now) {
  if (const OutboxTimer* const timer = key.attached<OutboxTimer>();
      timer != nullptr && timer->awaits_release())
    with_timer(table, key, [now](OutboxTimer& waiting) { waiting.resume(now); });
}

void Outboxes::listed(keys::Table& table, const keys::Alarm& alarm, Now now) {
  with_timer(table, table.record(alarm.key),
             [&](OutboxTimer& timer) { timer.listed(alarm.due, alarm.label, now); });
}

void Outboxes::claim(keys::Table& table, Due& due, Now now) {
  table.use(due.key, [&](keys::Key& key) {
    with_timer(table, key, [&](OutboxTimer& timer) { due.message = timer.claim(due.queue, now); });
    if (!due.message) return;
    if (due.message->receiver == due.key) key.activity->queue.has_own_delivery = true;
    const OutboxPtr outbox = outbox_of(key.row.parts);
    if (!outbox) return;
    due.has_others = outbox->messages.size() > 1 || !outbox->lists.empty();
    if (const MessagePtr predecessor = outbox->predecessor_of(*due.message)) due.after = predecessor->id;
  });
}

void Outboxes::handled(keys::Table& table, const Due& due, Now now) {
  with_timer(table, table.record(due.key), [&](OutboxTimer& timer) { timer.handled(due.message, now); });
}

void Outboxes::park(keys::Table& table, const Due& due, Now now) {
  with_timer(table, table.record(due.key), [&](OutboxTimer& timer) { timer.park(due.message, now); });
}

bool Outboxes::unpark(keys::Table& table, const Due& due) {
  bool is_in_flight = false;
  with_timer(table, table.record(due.key),
             [&](OutboxTimer& timer) { is_in_flight = timer.unpark(due.message); });
  return is_in_flight;
}

void Outboxes::ended(keys::Table& table, const Due& due, DueEnd end, Now now) {
  const auto end_timer = [&](OutboxTimer& timer) { timer.ended(due, end, now); };
  if (!due.message || due.message->receiver != due.key)
    return with_timer(table, table.record(due.key), end_timer);
  table.use(due.key, [&](keys::Key& key) {
    with_timer(table, key, end_timer);
    const OutboxTimer* const timer = key.attached<OutboxTimer>();
    key.activity->queue.has_own_delivery = timer != nullptr && timer->has_own_delivery();
  });
}

}  // namespace ringside::messages
