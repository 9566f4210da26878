#include "daemon/keys/outbox.hpp"

#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/base/text_hash.hpp"

namespace ringside::keys {
namespace {

constexpr int time_shift = 16;

RepeatId with_time(RepeatId id, WallTime time) {
  const auto millis = static_cast<std::uint64_t>(time.time_since_epoch().count());
  return {millis << time_shift | (id.high & 0xffff), id.low};
}

}  // namespace

// --- messages

RepeatId message_id(WallTime time, std::string_view outbox_key, Rng& rng) {
  return with_time({static_cast<std::uint64_t>(slice_of(outbox_key)), rng.next() | 1}, time);
}

WallTime time_of(RepeatId message) {
  return WallTime(Millis(message.high >> time_shift));
}

Slice slice_of(RepeatId message) {
  return static_cast<Slice>(message.high % slice_count);
}

// The other half of the receipt's time allows for differences between clocks.
bool is_late(RepeatId message, WallTime now) {
  return now >= time_of(message) + limits::receipt_time / 2;
}

StoredResponsePtr receipt_of(RepeatId message, WallTime now) {
  return erased({.id = message, .expires = std::max(now, time_of(message)) + limits::receipt_time});
}

Millis pause_after(std::int64_t failures) {
  return std::min<Millis>(std::chrono::seconds(1 << std::clamp<std::int64_t>(failures - 1, 0, 10)),
                          limits::message_pause_max);
}

std::size_t Message::bytes() const {
  return sizeof(Message) + receiver.size() + name.size() + target.size() + trace.size() +
         body->bytes().size() + body->type().size();
}

Message Message::failed(std::string why, bool is_final, WallTime now) const {
  Message next = *this;
  if (next.failures++ == 0) next.failing_since = now;
  next.cause = std::move(why);
  const bool dies = is_final || now - next.failing_since >= limits::message_retry_time;
  next.due = dies ? WallTime{} : now + pause_after(next.failures);
  return next;
}

// The id stays, because an attempt whose response was lost may have had its effect.
Message Message::retried(WallTime now) const {
  Message next = *this;
  next.keeps_order = keeps_order && !is_dead();
  next.failures = 0;
  next.failing_since = {};
  next.cause.clear();
  next.due = now;
  return next;
}

// This delivery has made up for all times that were missed.
std::optional<Message> Message::delivered(WallTime now) const {
  if (every == Millis::zero()) return std::nullopt;
  const WallTime last = time_of(id);
  Message next = retried(last + (std::max(now - last, Millis::zero()) / every + 1) * every);
  next.id = with_time(id, next.due);
  return next;
}

RepeatId alarm_id(WallTime due) {
  return with_time({}, due);
}

MessagePtr alarm_of(std::string_view key, WallTime due, const ValuePtr& trace) {
  if (due == WallTime{}) return nullptr;
  return std::make_shared<const Message>(Message{.id = alarm_id(due),
                                                 .receiver = std::string(key),
                                                 .name = std::string(alarm_name),
                                                 .trace = std::string(trace ? trace->bytes() : ""),
                                                 .due = due});
}

// --- outboxes

void intrusive_ptr_add_ref(const Outbox* outbox) {
  boost::sp_adl_block::intrusive_ptr_add_ref(outbox);
}

void intrusive_ptr_release(const Outbox* outbox) {
  boost::sp_adl_block::intrusive_ptr_release(outbox);
}

OutboxPtr Outbox::make(std::vector<MessagePtr> ascending) {
  if (ascending.empty()) return nullptr;
  auto outbox = std::make_unique<Outbox>();
  for (const MessagePtr& message : ascending) outbox->bytes += message->bytes();
  outbox->messages = std::move(ascending);
  return outbox.release();
}

// Numbers follow the clock, so that none meets a message whose key's row another program has deleted.
OutboxPtr Outbox::with(const OutboxPtr& before, std::span<const MessageChange> changes, WallTime now) {
  std::vector<MessagePtr> all;
  all.reserve(messages_of(before).size() + changes.size());
  all.assign(messages_of(before).begin(), messages_of(before).end());
  for (auto [id, message] : changes) {
    if (!id) {
      message->number =
          std::max(now.time_since_epoch().count() * 1000, all.empty() ? 0 : all.back()->number + 1);
      if (const std::string& name = message->name; !name.empty())
        std::erase_if(all, [&name](const MessagePtr& each) { return each->name == name; });
      all.push_back(std::make_shared<const Message>(std::move(*message)));
    } else if (!message) {
      std::erase_if(all, [gone = id](const MessagePtr& each) { return each->is_repetition_of(gone); });
    } else if (const auto at = std::ranges::find(all, id, &Message::id); at != all.end()) {
      message->number = (*at)->number;
      *at = std::make_shared<const Message>(std::move(*message));
    }
  }
  return make(std::move(all));
}

std::span<const MessagePtr> messages_of(const OutboxPtr& outbox) {
  return outbox ? outbox->messages : std::span<const MessagePtr>();
}

MessagePtr find_message(const OutboxPtr& outbox, RepeatId id) {
  const auto found = std::ranges::find(messages_of(outbox), id, &Message::id);
  return found == messages_of(outbox).end() ? nullptr : *found;
}

MessagePtr find_message(const OutboxPtr& outbox, std::string_view name) {
  if (name.empty()) return nullptr;
  const auto found = std::ranges::find(messages_of(outbox), name, &Message::name);
  return found == messages_of(outbox).end() ? nullptr : *found;
}

void for_each_ready(const OutboxPtr& outbox, const std::function<void(const MessagePtr&)>& visit) {
  boost::unordered_flat_set<std::string_view, TextHash> receivers;
  const auto is_first = [&](const MessagePtr& message) {  // a lone message needs no memory for the set
    return outbox->messages.size() == 1 || receivers.insert(message->receiver).second;
  };
  for (const MessagePtr& message : messages_of(outbox))
    if (!message->is_dead() && (!message->keeps_order || is_first(message))) visit(message);
}

WallTime next_due(const OutboxPtr& outbox) {
  if (!outbox) return {};
  WallTime first = WallTime::max();
  for_each_ready(outbox, [&first](const MessagePtr& message) { first = std::min(first, message->due); });
  return first;
}

bool has_room(const OutboxPtr& outbox, std::span<const MessageChange> changes, std::size_t factor) {
  std::size_t bytes = outbox ? outbox->bytes : 0;
  for (const auto& [id, message] : changes) bytes += message ? message->bytes() : 0;
  if (messages_of(outbox).size() + changes.size() <= limits::outbox_messages && bytes <= limits::outbox_bytes)
    return true;  // even if no message is replaced
  const OutboxPtr after = Outbox::with(outbox, changes, {});
  return !after ||
         (after->messages.size() <= std::max(messages_of(outbox).size(), factor * limits::outbox_messages) &&
          after->bytes <= std::max(outbox ? outbox->bytes : 0, factor * limits::outbox_bytes));
}

bool has_all_removed(const OutboxPtr& outbox, std::span<const MessageChange> changes) {
  return std::ranges::all_of(changes, [&](const MessageChange& change) {
    const auto is_it = [&change](const auto& message) {
      return message && message->is_repetition_of(change.id);
    };
    return change.message || std::ranges::any_of(messages_of(outbox), is_it) ||
           std::ranges::any_of(changes,
                               [&](const MessageChange& each) { return !each.id && is_it(each.message); });
  });
}

std::vector<MessagePtr> only_in(const OutboxPtr& some, const OutboxPtr& others) {
  std::vector<MessagePtr> found;
  if (some == others) return found;
  auto rest = messages_of(others);
  for (const MessagePtr& message : messages_of(some)) {
    while (!rest.empty() && rest.front()->number < message->number) rest = rest.subspan(1);
    if (rest.empty() || rest.front() != message) found.push_back(message);
  }
  return found;
}

}  // namespace ringside::keys
