// Applies changes to a key's outbox, which holds the messages that it has yet to deliver. A turn is a
// request's exclusive access to its key, and its changes are committed together.
#include "daemon/messages/model/outbox.hpp"

#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <set>

#include "daemon/base/text_hash.hpp"
#include "daemon/messages/limits.hpp"

namespace ringside::messages {

// Includes both halves of the id, because the repetitions of a schedule differ only in their time.
std::int64_t dead_number(keys::RepeatId id) {
  return first_dead_number | static_cast<std::int64_t>(id.low >> 2 ^ id.high >> 2);
}

void HandleSet::remove(const Message& message) {
  for (auto [at, end] = by_low_.equal_range(message.handle().low); at != end;)
    at = message.has_handle(at->second) ? by_low_.erase(at) : std::next(at);
}

bool HandleSet::has(const Message& message) const {
  const auto [first, end] = by_low_.equal_range(message.handle().low);
  return std::any_of(first, end, [&](const auto& each) { return message.has_handle(each.second); });
}

OutboxPtr Outbox::seal(std::unique_ptr<Outbox> outbox) {
  if (outbox->undelivered() == 0 && outbox->dead_changes.empty() && outbox->spill_log.empty()) return nullptr;
  if (std::exchange(outbox->is_index_stale_, false)) outbox->build_index();
  return outbox.release();
}

void Outbox::build_index() {
  struct Sequence {                     // the ordered messages with one order_key()
    std::optional<std::uint32_t> last;  // its position in `messages`
    const SpillList* list = nullptr;
  };
  boost::unordered_flat_map<std::string_view, Sequence, TextHash> sequences;
  for (const SpillList& list : lists)
    if (list.kind == SpillList::Kind::receiver) sequences[list.name].list = &list;
  if (messages.size() > 1) sequences.reserve(messages.size());
  const auto is_first = [&](std::uint32_t index) {
    const Message& message = *messages[index];
    if (messages.size() == 1 && lists.empty()) return true;  // saves an allocation
    Sequence& sequence = sequences[message.order_key()];
    if (sequence.list != nullptr && message.number < sequence.list->totals.first_place)
      ++ahead_of_list_[static_cast<std::size_t>(sequence.list - lists.data())];
    const auto predecessor = std::exchange(sequence.last, index);
    if (predecessor) successors_[*predecessor] = index;
    return !predecessor && !may_have_spilled_before(message);
  };

  has_one_queue_ = !messages.empty() && !messages.front()->queue.starts_with(own_queue_prefix);
  bytes = 0;
  spillable_ = unspillable_ = {};
  ready_.clear();
  unchecked_.clear();
  successors_.assign(messages.size(), 0);
  ahead_of_list_.assign(lists.size(), 0);
  for (std::uint32_t index = 0; index < messages.size(); ++index) {
    const Message* const message = messages[index].get();
    has_one_queue_ = has_one_queue_ && message->queue == messages.front()->queue;
    bytes += message->bytes();
    if (message->options().event.empty()) (is_spillable(*message) ? spillable_ : unspillable_).add(*message);
    if (!message->keeps_order || is_first(index)) ready_.push_back(index);
    if (message->may_be_early && message->queue_check == QueueCheck::needed &&
        unchecked_.size() < limits::refill_min && first_queue_place() < message->number)
      unchecked_.push_back(index);
  }
  index_fan_out();
}

void Outbox::index_fan_out() {
  const auto is_ordinary = [](const MessagePtr& each) { return each->keeps_order && each->failures == 0; };
  fan_out_receivers_.clear();
  if (messages.size() <= limits::outbox_in_flight || !has_one_queue_ || ready_.size() < messages.size() ||
      spillable_.count < messages.size() || !std::ranges::all_of(messages, is_ordinary) ||
      !std::ranges::is_sorted(messages, {}, &Message::due))
    return;
  for (const MessagePtr& each : messages) fan_out_receivers_.push_back(TextHash()(each->receiver));
}

bool Outbox::may_fan_out_to(std::string_view receiver) const {
  return std::ranges::find(fan_out_receivers_, TextHash()(receiver)) != fan_out_receivers_.end();
}

OutboxPtr Outbox::make(std::vector<MessagePtr> ascending, std::int64_t dead, keys::Version version,
                       std::vector<SpillList> ascending_lists) {
  auto outbox = std::make_unique<Outbox>();
  outbox->messages = std::move(ascending);
  outbox->dead = dead;
  outbox->lists = std::move(ascending_lists);
  outbox->last_dead_removal = outbox->last_spill_removal = version;
  return seal(std::move(outbox));
}

OutboxPtr Outbox::with(const OutboxPtr& before, std::span<const MessageChange> changes, WallTime now,
                       keys::Version version) {
  auto outbox = before ? std::make_unique<Outbox>(*before) : std::make_unique<Outbox>();
  if (!before) outbox->last_dead_removal = outbox->last_spill_removal = version;
  // Removals are collected, and share one pass over the messages. Only a plain new message may be added in between.
  HandleSet removed;
  for (const MessageChange& change : changes) {
    if (!change.message && !change.dead_since) {
      outbox->unspill_if_new(change.id, version);
      removed.add(change.id);
      continue;
    }
    if (change.id || !is_spillable(*change.message)) outbox->remove_all(std::exchange(removed, {}));
    outbox->apply(change, now, version);
  }
  outbox->remove_all(std::move(removed));
  return seal(std::move(outbox));
}

void Outbox::remove_all(HandleSet handles) {
  if (handles.empty()) return;
  is_index_stale_ = true;
  std::erase_if(messages, [&](const MessagePtr& each) { return handles.has(*each); });
}

OutboxPtr Outbox::after_deliveries(const OutboxPtr& before, std::span<const Delivered> deliveries,
                                   WallTime now, keys::Version version, keys::Version stored) {
  std::unique_ptr<Outbox> outbox;
  for (const auto& [id] : deliveries) {
    const MessagePtr message = find_message(before, id);
    if (!message) continue;
    if (!outbox) outbox = std::make_unique<Outbox>(*before);
    outbox->delivered_.emplace_back(id, version);
    outbox->apply({message->handle(), message->next_repetition(now)}, now, version);
  }
  if (!outbox) return before;
  std::erase_if(outbox->delivered_, [stored](const auto& each) { return each.second <= stored; });
  return seal(std::move(outbox));
}

void Outbox::apply(const MessageChange& change, WallTime now, keys::Version version) {
  if (change.dead_since) {
    if (record_dead_letter_change({change.id, nullptr, version}) && change.message)
      append(*change.message, now);
    return;
  }
  if (!change.id) return add(*change.message, now, version);
  if (!spill_log.empty()) unspill_if_new(change.id, version);
  is_index_stale_ = true;
  if (change.message) return replace(*change.message, change.id, now, version);
  std::erase_if(messages, [&](const MessagePtr& each) { return each->has_handle(change.id); });
}

std::int64_t Outbox::undelivered() const {
  std::int64_t count = std::ssize(messages) + dead;
  for (const SpillList& list : lists) count += list.totals.messages;
  return count;
}

std::size_t Outbox::cached_bytes() const {
  constexpr std::size_t message_overhead = 96;  // its pointers and allocations
  return bytes + message_overhead * messages.size() + spill_log.bytes() + sizeof(SpillList) * lists.size() +
         sizeof(keys::RepeatId) * unspilled_.size();
}

// No client waits for the commits of a draining backlog, so each can cover more deliveries.
Duration Outbox::commit_interval(std::size_t queued) const {
  const bool is_draining =
      !delivered_.empty() && std::min(queued, messages.size()) >= limits::commit_siblings;
  return is_draining ? limits::backlog_commit_period : Duration();
}

const MessagePtr* Outbox::successor_of(const Message& message) const {
  if (is_fan_out()) return nullptr;
  const auto at = std::ranges::lower_bound(messages, message.number, {}, &Message::number);
  const std::uint32_t next = successors_.at(static_cast<std::size_t>(at - messages.begin()));
  return next == 0 ? nullptr : &messages[next];
}

MessagePtr Outbox::predecessor_of(const Message& message) const {
  if (!message.keeps_order) return nullptr;
  for (auto at = std::ranges::lower_bound(messages, message.number, {}, &Message::number);
       at != messages.begin();)
    if (const MessagePtr& each = *--at; each->keeps_order && each->order_key() == message.order_key())
      return each;
  return nullptr;
}

bool Outbox::was_delivered(keys::RepeatId id) const {
  return std::ranges::any_of(delivered_, [id](const auto& each) { return each.first == id; });
}

keys::PartPtr Outbox::trimmed(const keys::Parts&, keys::Version stored) const {
  if (dead_changes.empty() && spill_log.empty()) return this;
  auto outbox = std::make_unique<Outbox>(*this);
  outbox->spill_log = spill_log.after(stored);
  std::erase_if(outbox->dead_changes, [stored](const DeadChange& each) { return each.version <= stored; });
  return seal(std::move(outbox));
}

// Numbers are based on the clock, so that they can't collide with leftover messages if another program has
// deleted the key's row.
std::int64_t Outbox::next_number(WallTime now) const {
  std::int64_t number =
      std::max(now.time_since_epoch().count() * 1000, messages.empty() ? 0 : messages.back()->number + 1);
  for (const SpillList& list : lists) number = std::max(number, list.totals.last_number + 1);
  return number;
}

void Outbox::add(Message message, WallTime now, keys::Version version) {
  if (!message.name.empty()) return add_or_replace_by_name(std::move(message), now);
  if (!is_spillable(message)) return append(std::move(message), now);
  message.number = next_number(now);
  const auto kind = choose_list_kind(message);
  auto added = std::make_shared<const Message>(std::move(message));
  kind ? spill(added, *kind, 0, version) : insert(std::move(added));
}

// Events have an order of their own, in which no message is ever spilled.
void Outbox::append(Message message, WallTime now) {
  message.number = next_number(now);
  message.may_be_early = message.keeps_order && message.options().event.empty() && !lists.empty();
  message.queue_check = QueueCheck::needed;
  insert(std::make_shared<const Message>(std::move(message)));
}

void Outbox::insert(MessagePtr message) {
  is_index_stale_ = true;
  if (is_spillable(*message)) spillable_.add(*message);
  const auto at = std::ranges::upper_bound(messages, message->number, {}, &Message::number);
  messages.insert(at, std::move(message));
}

// Declaring an existing schedule again only updates its request, and checks its stored time. If the schedule
// has changed or that time is wrong, it starts afresh, but a run that is due or failing stays behind as a
// message of its own.
void Outbox::add_or_replace_by_name(Message message, WallTime now) {
  is_index_stale_ = true;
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
  message.may_be_early = (*at)->may_be_early;
  message.queue_check = (*at)->queue_check;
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

std::vector<MessagePtr> spilled_in_turn(const OutboxPtr& outbox) {
  std::vector<MessagePtr> found;
  if (!outbox) return found;
  std::set<keys::RepeatId> taken_back;
  outbox->spill_log.visit_backwards([&](const SpillLog::Entry& entry) {
    if (entry.version != keys::Version()) return false;
    if (entry.to == 0) taken_back.insert(entry.message->id);
    if (!taken_back.contains(entry.message->id)) found.push_back(entry.message);
    return true;
  });
  return found;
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
  if (!outbox) return;
  for (const std::uint32_t index : outbox->ready_) visit(outbox->messages[index]);
}

WallTime next_due(const OutboxPtr& outbox) {
  if (!outbox || outbox->undelivered() == 0) return {};
  WallTime first = WallTime::max();
  for (const std::uint32_t index : outbox->ready_)
    first = std::min(first, outbox->messages[index]->due_since());
  for (std::size_t index = 0; index < outbox->lists.size(); ++index)
    if (outbox->ahead_of_list_[index] == 0) first = std::min(first, outbox->lists[index].totals.due);
  return first;
}

// Events don't count. Otherwise a burst of them could fill the outbox and leave their handlers unable to send
// anything.
Room room_for(const OutboxPtr& outbox, std::span<const MessageChange> changes, std::size_t most_bytes,
              std::size_t factor) {
  struct Use {
    Outbox::Usage in_memory;
    std::size_t bytes = 0;
  };
  const auto use_of = [](const OutboxPtr& of) {
    if (!of) return Use();
    Use use{of->unspillable_, of->unspillable_.bytes + of->spillable_.bytes};
    for (const SpillList& list : of->lists) use.bytes += static_cast<std::size_t>(list.totals.bytes);
    return use;
  };
  const Use before = use_of(outbox);
  const auto room_with = [&](const Use& after) {
    if (after.in_memory.count > std::max(before.in_memory.count, factor * limits::outbox_messages) ||
        after.in_memory.bytes > std::max(before.in_memory.bytes, factor * limits::outbox_bytes))
      return Room::lacks_memory;
    return after.bytes > std::max(before.bytes, factor * most_bytes) ? Room::lacks_store : Room::enough;
  };
  Use at_most = before;  // if the changes replace no message
  for (const MessageChange& change : changes) {
    if (!change.message) continue;
    at_most.bytes += change.message->bytes();
    if (!is_spillable(*change.message)) at_most.in_memory.add(*change.message);
  }
  return room_with(at_most) == Room::enough ? Room::enough
                                            : room_with(use_of(Outbox::with(outbox, changes, {})));
}

bool can_remove_all(const OutboxPtr& outbox, std::span<const MessageChange> changes) {
  HandleSet missing;
  for (const MessageChange& change : changes) {
    if (change.id == alarm_id(keys::time_of(change.id))) continue;
    if (change.dead_since && !(outbox && outbox->last_dead_removal <= *change.dead_since)) return false;
    if (!change.dead_since && !change.message) missing.add(change.id);
  }
  if (missing.empty()) return true;
  for (const MessagePtr& each : messages_of(outbox)) missing.remove(*each);
  for (const MessageChange& each : changes)
    if ((!each.id || each.dead_since) && each.message) missing.remove(*each.message);
  for (const MessagePtr& each : spilled_in_turn(outbox)) missing.remove(*each);
  return missing.empty();
}

std::vector<MessagePtr> only_in(const OutboxPtr& some, const OutboxPtr& others) {
  std::vector<MessagePtr> found;
  if (some == others) return found;
  auto rest = messages_of(others);
  for (const MessagePtr& message : messages_of(some)) {
    // Most messages are in both, and comparing the pointers first saves a cache miss for each of those.
    while (!rest.empty() && rest.front() != message && rest.front()->number < message->number)
      rest = rest.subspan(1);
    if (rest.empty() || rest.front() != message)
      found.push_back(message);
    else
      rest = rest.subspan(1);
  }
  return found;
}

}  // namespace ringside::messages
