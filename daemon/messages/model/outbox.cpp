// Applies changes to a key's outbox, which holds the messages that it has yet to deliver. A turn is a
// request's exclusive access to its key, and its changes are committed together.
#include "daemon/messages/model/outbox.hpp"

#include <algorithm>
#include <boost/unordered/unordered_flat_set.hpp>

#include "daemon/base/text_hash.hpp"
#include "daemon/messages/limits.hpp"

namespace ringside::messages {

// Includes both halves of the id, because the repetitions of a schedule differ only in their time.
std::int64_t dead_number(keys::RepeatId id) {
  return first_dead_number | static_cast<std::int64_t>(id.low >> 2 ^ id.high >> 2);
}

OutboxPtr Outbox::seal(std::unique_ptr<Outbox> outbox) {
  if (outbox->messages.empty() && outbox->dead == 0 && outbox->dead_changes.empty()) return nullptr;
  outbox->bytes = 0;
  for (const MessagePtr& message : outbox->messages) outbox->bytes += message->bytes();
  return outbox.release();
}

OutboxPtr Outbox::make(std::vector<MessagePtr> ascending, std::int64_t dead, keys::Version version) {
  auto outbox = std::make_unique<Outbox>();
  outbox->messages = std::move(ascending);
  outbox->dead = dead;
  outbox->last_dead_removal = version;
  return seal(std::move(outbox));
}

OutboxPtr Outbox::with(const OutboxPtr& before, std::span<const MessageChange> changes, WallTime now,
                       keys::Version version) {
  auto outbox = before ? std::make_unique<Outbox>(*before) : std::make_unique<Outbox>();
  if (!before) outbox->last_dead_removal = version;
  for (const MessageChange& change : changes) outbox->apply(change, now, version);
  return seal(std::move(outbox));
}

OutboxPtr Outbox::after_delivery(const OutboxPtr& before, const Message& message, WallTime now,
                                 keys::Version version, keys::Version stored) {
  auto outbox = std::make_unique<Outbox>(*before);
  std::erase_if(outbox->delivered_, [stored](const auto& each) { return each.second <= stored; });
  outbox->delivered_.emplace_back(message.id, version);
  outbox->apply({message.handle(), message.next_repetition(now)}, now, version);
  return seal(std::move(outbox));
}

void Outbox::apply(const MessageChange& change, WallTime now, keys::Version version) {
  if (change.dead_since) {
    if (record_dead_letter_change({change.id, nullptr, version}) && change.message)
      append(*change.message, now);
  } else if (!change.id) {
    add_or_replace_by_name(*change.message, now);
  } else if (change.message) {
    replace(*change.message, change.id, now, version);
  } else {
    std::erase_if(messages, [&](const MessagePtr& each) { return each->has_handle(change.id); });
  }
}

std::size_t Outbox::cached_bytes() const {
  constexpr std::size_t message_overhead = 96;  // its pointers and allocations
  return bytes + message_overhead * messages.size();
}

bool Outbox::was_delivered(keys::RepeatId id) const {
  return std::ranges::any_of(delivered_, [id](const auto& each) { return each.first == id; });
}

keys::PartPtr Outbox::trimmed(const keys::Parts&, keys::Version stored) const {
  if (dead_changes.empty()) return this;
  auto outbox = std::make_unique<Outbox>(*this);
  std::erase_if(outbox->dead_changes, [stored](const DeadChange& each) { return each.version <= stored; });
  return seal(std::move(outbox));
}

// Numbers are based on the clock, so that they can't collide with leftover messages if another program has
// deleted the key's row.
void Outbox::append(Message message, WallTime now) {
  message.number =
      std::max(now.time_since_epoch().count() * 1000, messages.empty() ? 0 : messages.back()->number + 1);
  messages.push_back(std::make_shared<const Message>(std::move(message)));
}

// Declaring an existing schedule again only updates its request, and checks its stored time. If the schedule
// has changed or that time is wrong, it starts afresh, but a run that is due or failing stays behind as a
// message of its own.
void Outbox::add_or_replace_by_name(Message message, WallTime now) {
  if (message.name.empty()) return append(std::move(message), now);
  for (MessagePtr& former : messages) {
    if (!message.replaces(*former) || !message.repeats() || !former->repeats()) continue;
    // A run that is due may be in flight, and would run twice if its id changed.
    Message kept = former->due <= now ? *former : former->with_current_zone_rules();
    const bool continues = message.has_schedule_of(kept) && !kept.is_ahead_of_clock(now);
    if (!continues && kept.scheduled_at() > now && kept.failures == 0) break;
    if (kept.target != message.target) kept.attempts.lacks_handler = false;
    std::tie(kept.target, kept.queue, kept.body, kept.trace, kept.has_sender, kept.own_options) = std::tie(
        message.target, message.queue, message.body, message.trace, message.has_sender, message.own_options);
    if (!continues) {
      kept = kept.without_schedule();
      kept.is_detached = true;  // even if the new options have left it without a cron expression
      kept.valid_from = {};
      kept.due = std::min(kept.due, now);
    }
    former = std::make_shared<const Message>(std::move(kept));
    if (continues) return;
  }
  append(std::move(message), now);
  const MessagePtr added = messages.back();
  std::erase_if(messages, [&](const MessagePtr& each) { return each != added && added->replaces(*each); });
}

void Outbox::replace(Message message, keys::RepeatId id, WallTime now, keys::Version version) {
  const auto at = std::ranges::find(messages, id, &Message::id);
  if (at == messages.end()) return;
  message.number = (*at)->number;
  if (!message.is_dead()) return void(*at = std::make_shared<const Message>(std::move(message)));

  if (auto next = message.next_repetition(now)) {
    // The schedule may have been declared again in the meantime, with a different request.
    std::tie(next->target, next->body) = std::tie((*at)->target, (*at)->body);
    *at = std::make_shared<const Message>(std::move(*next));
  } else {
    messages.erase(at);
  }
  message.number = dead_number(id);
  record_dead_letter_change({id, std::make_shared<const Message>(message.without_schedule()), version});
}

// Returns false if the dead letter has already been removed, which can happen if one turn makes several
// calls.
bool Outbox::record_dead_letter_change(DeadChange change) {
  if (const auto at = std::ranges::find(dead_changes, change.id, &DeadChange::id); at != dead_changes.end()) {
    if (!at->message && !change.message) return false;
    dead_changes.erase(at);
  }
  dead = std::max<std::int64_t>(0, dead + (change.message ? 1 : -1));
  if (!change.message) last_dead_removal = std::max(last_dead_removal, change.version);
  dead_changes.push_back(std::move(change));
  return true;
}

std::span<const MessagePtr> messages_of(const OutboxPtr& outbox) {
  return outbox ? outbox->messages : std::span<const MessagePtr>();
}

MessagePtr find_message(const OutboxPtr& outbox, keys::RepeatId id) {
  const auto found = std::ranges::find(messages_of(outbox), id, &Message::id);
  return found == messages_of(outbox).end() ? nullptr : *found;
}

std::optional<Message> message_in(const keys::StateSnapshot& snapshot, std::string_view key,
                                  keys::RepeatId id) {
  if (id == alarm_id(snapshot.alarm)) return alarm_of(key, snapshot.alarm, snapshot.alarm_trace);
  const MessagePtr found = find_message(outbox_of(snapshot.parts), id);
  return found ? std::optional(*found) : std::nullopt;
}

bool has_message(const keys::StateSnapshot& snapshot, keys::RepeatId id) {
  return id == alarm_id(snapshot.alarm) || find_message(outbox_of(snapshot.parts), id);
}

void for_each_ready(const OutboxPtr& outbox, const std::function<void(const MessagePtr&)>& visit) {
  boost::unordered_flat_set<std::string_view, TextHash> order_keys;
  const auto is_first = [&](const MessagePtr& message) {  // avoids an allocation for a single message
    return outbox->messages.size() == 1 || order_keys.insert(message->order_key()).second;
  };
  for (const MessagePtr& message : messages_of(outbox))
    if (!message->keeps_order || is_first(message)) visit(message);
}

WallTime next_due(const OutboxPtr& outbox) {
  if (!outbox || outbox->undelivered() == 0) return {};
  WallTime first = WallTime::max();
  for_each_ready(outbox,
                 [&first](const MessagePtr& message) { first = std::min(first, message->due_since()); });
  return first;
}

bool has_room(const OutboxPtr& outbox, std::span<const MessageChange> changes, std::size_t factor) {
  std::size_t bytes = outbox ? outbox->bytes : 0;
  for (const MessageChange& change : changes) bytes += change.message ? change.message->bytes() : 0;
  if (messages_of(outbox).size() + changes.size() <= limits::outbox_messages && bytes <= limits::outbox_bytes)
    return true;  // the changes fit even if they replace no message
  // Events don't count. Otherwise a burst of them could fill the outbox and leave their handlers unable to
  // send anything.
  const auto count_and_bytes_of = [](const OutboxPtr& of) {
    std::pair<std::size_t, std::size_t> use;
    for (const MessagePtr& message : messages_of(of))
      if (message->options().event.empty()) use = {use.first + 1, use.second + message->bytes()};
    return use;
  };
  const auto before = count_and_bytes_of(outbox),
             after = count_and_bytes_of(Outbox::with(outbox, changes, {}));
  return after.first <= std::max(before.first, factor * limits::outbox_messages) &&
         after.second <= std::max(before.second, factor * limits::outbox_bytes);
}

bool can_remove_all(const OutboxPtr& outbox, std::span<const MessageChange> changes) {
  return std::ranges::all_of(changes, [&](const MessageChange& change) {
    if (change.id == alarm_id(keys::time_of(change.id))) return true;
    if (change.dead_since) return outbox && outbox->last_dead_removal <= *change.dead_since;
    const auto is_removed_message = [&change](const auto& message) {
      return message && message->has_handle(change.id);
    };
    return change.message || std::ranges::any_of(messages_of(outbox), is_removed_message) ||
           std::ranges::any_of(changes, [&](const MessageChange& each) {
             return (!each.id || each.dead_since) && is_removed_message(each.message);
           });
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

}  // namespace ringside::messages
