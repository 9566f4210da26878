// Decides which messages an outbox spills to the store, and when it takes them back (spill.hpp).
//
// Messages from one key to another keep their order because they move towards memory in that order: from a `queue`
// list, perhaps through the receiver's list, to the resident messages. The exceptions are marked with
// Message::may_be_early.
#include "daemon/messages/model/spill.hpp"

#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/unordered/unordered_flat_set.hpp>

#include "daemon/base/text_hash.hpp"
#include "daemon/messages/model/outbox.hpp"

namespace ringside::messages {
namespace {

using ListKind = SpillList::Kind;

constexpr std::size_t log_page_size = 64;

// How a queue's resident messages are doing. Those that wait for an earlier message or a later time don't count.
struct QueueLoad {
  std::size_t working = 0;
  Outbox::Usage failing{}, paused{};
};

// A few stuck messages must not stop their queue just because other queues have used up the outbox's memory.
bool are_many(Outbox::Usage stuck) {
  return stuck.count >= limits::refill_min || stuck.bytes >= limits::resident_bytes / 2;
}

}  // namespace

void SpillLog::add(Entry entry) {
  bytes_ += entry.message->bytes();
  tail_.push_back(std::move(entry));
  if (tail_.size() == log_page_size)
    pages_.push_back(std::make_shared<const std::vector<Entry>>(std::exchange(tail_, {})));
}

SpillLog SpillLog::after(keys::Version stored) const {
  std::vector<const Entry*> later;
  visit_backwards([&](const Entry& entry) {
    if (entry.version > stored) later.push_back(&entry);
    return entry.version > stored;
  });
  SpillLog rest;
  for (auto entry = later.rbegin(); entry != later.rend(); ++entry) rest.add(**entry);
  return rest;
}

// --- spilling

bool Outbox::is_crowded() const {
  return spillable_.count >= limits::resident_messages || spillable_.bytes >= limits::resident_bytes;
}

bool Outbox::is_full() const {
  return spillable_.count >= limits::outbox_messages || spillable_.bytes >= limits::resident_bytes_max;
}

std::int64_t Outbox::first_queue_place() const {
  std::int64_t first = std::numeric_limits<std::int64_t>::max();
  for (const SpillList& list : lists)
    if (list.kind == ListKind::queue) first = std::min(first, list.totals.first_place);
  return first;
}

bool Outbox::has_list(ListKind kind) const {
  return std::ranges::find(lists, kind, &SpillList::kind) != lists.end();
}

SpillList* Outbox::find_list(ListKind kind, std::string_view name) {
  const auto found = std::ranges::find_if(
      lists, [&](const SpillList& each) { return each.kind == kind && each.name == name; });
  return found == lists.end() ? nullptr : &*found;
}

SpillList* Outbox::find_list(std::int64_t id) {
  const auto found = std::ranges::find(lists, id, &SpillList::id);
  return found == lists.end() ? nullptr : &*found;
}

// Whether an ordered message that no `queue` list holds back belongs in its receiver's list.
bool Outbox::belongs_in_receiver_list(const Message& message) {
  if (find_list(ListKind::receiver, message.receiver) != nullptr) return true;
  const std::size_t most = is_crowded() ? 1 : limits::resident_per_receiver;
  if (messages.size() < most) return false;
  const auto ahead = std::ranges::count_if(messages, [&](const MessagePtr& each) {
    return each->keeps_order && each->number < message.number && each->order_key() == message.receiver;
  });
  return std::cmp_greater_equal(ahead, most);
}

// Counts receivers rather than messages, so that a long backlog for a few of them doesn't spill the rest of the queue.
bool Outbox::has_enough_receivers(std::string_view queue) const {
  const std::size_t most = is_crowded() ? limits::refill_min : limits::resident_per_queue;
  if (spillable_.count < most) return false;
  boost::unordered_flat_set<std::string_view, TextHash> receivers;
  for (const MessagePtr& each : messages)
    if (each->keeps_order && each->queue == queue) receivers.insert(each->receiver);
  return receivers.size() >= most;
}

// We don't know which receivers a `queue` list has messages for. So while there is one, every ordered message spills.
std::optional<ListKind> Outbox::choose_list_kind(const Message& message) {
  if (!message.keeps_order)
    return spillable_.count >= limits::resident_delayed || is_crowded() ? std::optional(ListKind::delayed)
                                                                        : std::nullopt;
  if (has_list(ListKind::queue)) return ListKind::queue;
  if (belongs_in_receiver_list(message)) return ListKind::receiver;
  if (is_full() || has_enough_receivers(message.queue)) return ListKind::queue;
  return std::nullopt;
}

void Outbox::spill(const MessagePtr& message, ListKind kind, std::int64_t from, keys::Version version) {
  std::string_view name = kind == ListKind::receiver ? message->receiver : message->queue;
  SpillList* list = find_list(kind, name);
  if (list == nullptr && kind != ListKind::receiver &&
      std::cmp_greater_equal(std::ranges::count(lists, kind, &SpillList::kind), limits::spilled_queues))
    list = find_list(kind, name = {});
  if (list == nullptr) {
    std::int64_t id = 1 + static_cast<std::int64_t>((message->id.low ^ message->id.high) >> 2);
    while (find_list(id) != nullptr) ++id;
    list = &*lists.insert(std::ranges::upper_bound(lists, id, {}, &SpillList::id),
                          SpillList{id, kind, std::string(name)});
    list->totals = {.first_place = list->place_of(*message), .due = message->due};
    is_index_stale_ = true;
  }
  SpillList::Totals& totals = list->totals;
  ++totals.messages;
  totals.bytes += static_cast<std::int64_t>(message->bytes());
  totals.first_place = std::min(totals.first_place, list->place_of(*message));
  totals.last_number = std::max(totals.last_number, message->number);
  totals.due = std::min(totals.due, message->due);
  list->last_added = version;
  list->added_due = std::min(list->added_due, message->due);
  spill_log.add({message, from, list->id, version});
}

bool Outbox::may_have_spilled_before(const Message& message) const {
  if (!message.may_be_early) return false;
  return std::ranges::any_of(lists, [&](const SpillList& list) {
    return list.totals.first_place < message.number &&
           ((list.kind == ListKind::queue && message.queue_check != QueueCheck::clear) ||
            (list.kind == ListKind::receiver && list.name == message.receiver));
  });
}

// --- refilling

void Outbox::leave_list(const SpilledMessage& spilled, keys::Version version) {
  last_spill_removal = std::max(last_spill_removal, version);
  SpillList* const list = find_list(spilled.list);
  if (list == nullptr) return;  // another program has changed the table
  --list->totals.messages;
  list->totals.bytes =
      std::max<std::int64_t>(0, list->totals.bytes - static_cast<std::int64_t>(spilled.message->bytes()));
  if (list->kind == ListKind::queue) unblock_after(spilled.message->number);
}

// A message only blocks later ones, so the earlier ones needn't be read again when it has left its `queue` list.
void Outbox::unblock_after(std::int64_t place) {
  for (SpillList& each : lists) each.totals.blocked_before = std::min(each.totals.blocked_before, place);
}

void Outbox::make_resident(const SpilledMessage& spilled, bool is_out_of_turn, keys::Version version) {
  leave_list(spilled, version);
  spill_log.add({spilled.message, spilled.list, 0, version});
  Message message = *spilled.message;
  message.may_be_early = is_out_of_turn && message.keeps_order;
  message.was_spilled_here = true;
  insert(std::make_shared<const Message>(std::move(message)));
}

// A turn may cancel a message that it has just sent, and that the store therefore doesn't have.
void Outbox::unspill_if_new(keys::RepeatId id, keys::Version version) {
  std::optional<SpilledMessage> found;
  spill_log.visit_backwards([&](const SpillLog::Entry& entry) {
    if (entry.version != version) return false;
    if (entry.message->id == id && entry.to != 0) found = {entry.message, entry.to};
    return entry.message->id != id;
  });
  if (!found) return;
  unspilled_.clear();
  make_resident(*found, true, version);
  drop_empty_lists();
}

// Earlier refills can't be repaired if a list ends, or if they may have found messages to be blocked by one of these.
void Outbox::unspill(std::span<const SpilledMessage> found, keys::Version version) {
  if (unspilled_.empty()) unspilled_since_ = last_spill_removal;
  const bool has_several_queues = std::ranges::count(lists, ListKind::queue, &SpillList::kind) > 1;
  bool outdates_refills = unspilled_.size() + found.size() > limits::remembered_unspills;
  for (const SpilledMessage& each : found) {
    const SpillList* const list = find_list(each.list);
    outdates_refills =
        outdates_refills || list == nullptr || list->totals.messages <= 1 ||
        (list->kind == ListKind::queue && (has_several_queues || list->totals.blocked_before != 0));
    make_resident(each, true, version);
    unspilled_.push_back(each.message->id);
  }
  if (outdates_refills) unspilled_.clear();
}

bool Outbox::was_unspilled(const Message& message) const {
  return std::ranges::find(unspilled_, message.id) != unspilled_.end();
}

void Outbox::drop_empty_lists() {
  std::erase_if(lists, [](const SpillList& each) { return each.totals.messages <= 0; });
}

// Messages may have been added to the list since the page was read. In a `delayed` list they can belong anywhere, and
// in the others they come after the page. A page of a `queue` list may have skipped blocked messages. Whatever blocks
// those also blocks the later ones to the same receivers, so they keep their order.
void Outbox::take_page(const Refill& page, WallTime now, keys::Version version) {
  const SpillList before = *find_list(page.list);
  boost::unordered_flat_set<std::string_view, TextHash> blocked_receivers;
  MessagePtr first_left,
      first_unseen;  // `first_unseen` is where we stopped for lack of room, or because it isn't due
  std::size_t left = 0;
  Usage added;
  for (const SpilledMessage& each : page.messages) {
    const Message& message = *each.message;
    // Thousands of receivers may each have a list, so they share an allowance beyond a full outbox.
    const bool has_allowance = spillable_.count < limits::outbox_messages + limits::resident_messages &&
                               spillable_.bytes < limits::resident_bytes_max + limits::resident_bytes;
    const bool has_minimum =
        added.count >= (!has_allowance && before.kind == ListKind::receiver ? 1 : limits::refill_min) ||
        added.bytes >= limits::resident_bytes / 2;
    const bool is_too_early = before.kind == ListKind::delayed && message.due > now + limits::alarm_ahead;
    if (!first_unseen && (is_too_early || (has_minimum && is_crowded()))) first_unseen = each.message;
    if (each.is_blocked) blocked_receivers.insert(message.receiver);
    // Nobody has checked that the other list's queue has room, and it may be paused.
    const bool is_own = each.list == page.list;
    if (!is_own && is_crowded() && find_list(ListKind::receiver, message.receiver) == nullptr)
      blocked_receivers.insert(message.receiver);
    if (first_unseen || blocked_receivers.contains(message.receiver)) {
      if (is_own && left++ == 0) first_left = each.message;
      continue;
    }
    if (before.kind == ListKind::queue && belongs_in_receiver_list(message)) {
      leave_list(each, version);
      spill(each.message, ListKind::receiver, each.list, version);
    } else {
      make_resident(each, false, version);
      added.add(message);
    }
  }

  SpillList& list = *find_list(page.list);
  SpillList::Totals& totals = list.totals;
  const bool has_grown = before.last_added > page.since;
  const bool has_skipped = before.totals.blocked_before > before.totals.first_place;
  if (!first_left) first_left = page.next;
  if (!first_unseen) first_unseen = page.next;
  if (page.next) totals.last_number = std::max(totals.last_number, page.next->number);
  if (before.kind == ListKind::delayed) {
    totals.due = std::min(first_left ? first_left->due : WallTime::max(),
                          has_grown ? before.added_due : WallTime::max());
    totals.first_place = totals.due.time_since_epoch().count();
  } else if (first_left && !has_skipped) {
    std::tie(totals.first_place, totals.due) = std::tie(first_left->number, first_left->due);
  } else if (!page.messages.empty() && !has_skipped) {
    totals.first_place = page.messages.back().message->number + 1;
    totals.due = page.messages.back().message->due;
  }
  // The store's rows take precedence over our totals, in case another program has added or deleted some.
  const auto known = static_cast<std::int64_t>(left + (page.next ? 1 : 0));
  const bool has_seen_all = !page.next && !has_grown && !has_skipped;
  if (has_seen_all && totals.messages > known) unblock_after(0);
  totals.messages = has_seen_all ? known : std::max(totals.messages, known);
  if (!has_skipped && blocked_receivers.empty())
    totals.blocked_before = 0;
  else if (first_unseen)
    totals.blocked_before = first_unseen->number;
  else if (!has_grown)
    totals.blocked_before = totals.last_number + 1;
  else if (!page.messages.empty())
    totals.blocked_before = page.messages.back().message->number + 1;
  list.added_due = WallTime::max();
  list.last_refill = last_spill_removal = version;
}

// Earlier messages never enter a `queue` list, so QueueCheck::clear is final. A blocked message is checked again whenever
// a refill has a message for its receiver, which may be the last one that it was waiting for.
void Outbox::update_queue_checks(const Refill& refill) {
  boost::unordered_flat_set<std::string_view, TextHash> receivers;
  for (const SpilledMessage& each : refill.messages) receivers.insert(each.message->receiver);
  for (MessagePtr& each : messages) {
    if (!each->may_be_early) continue;
    QueueCheck check = each->queue_check;
    for (const auto& [id, result] : refill.checked)
      if (id == each->id) check = result;
    if (check == QueueCheck::blocked && receivers.contains(each->receiver)) check = QueueCheck::needed;
    if (check == each->queue_check) continue;
    Message updated = *each;
    updated.queue_check = check;
    each = std::make_shared<const Message>(std::move(updated));
  }
}

OutboxPtr Outbox::refilled(const OutboxPtr& before, const Refill& as_read, WallTime now,
                           keys::Version version) {
  auto outbox = std::make_unique<Outbox>(*before);
  Refill refill = as_read;
  std::erase_if(refill.messages,
                [&](const SpilledMessage& each) { return before->was_unspilled(*each.message); });
  outbox->update_queue_checks(refill);
  if (refill.list != 0) {
    outbox->take_page(refill, now, version);
    outbox->unspilled_.clear();
  } else {
    outbox->unspill(refill.messages, version);
  }
  outbox->drop_empty_lists();
  outbox->is_index_stale_ = true;
  return seal(std::move(outbox));
}

bool is_current(const OutboxPtr& outbox, const Refill& refill) {
  if (!outbox || (refill.list != 0 && std::ranges::count(outbox->lists, refill.list, &SpillList::id) == 0))
    return false;
  if (outbox->last_spill_removal <= refill.since) return true;
  return !outbox->unspilled_.empty() && outbox->unspilled_since_ <= refill.since && refill.checked.empty() &&
         !(refill.next && outbox->was_unspilled(*refill.next));
}

// A list is refilled while about half of its share is still resident, so that deliveries needn't wait for the store.
// Messages that are stuck don't count towards that share, or a few failures would stop their whole queue.
Outbox::NextRefill Outbox::next_refill(const PausedPaths& paused, WallTime now) const {
  NextRefill next;
  if (lists.empty()) return next;
  boost::unordered_flat_map<std::string_view, QueueLoad, TextHash> loads;
  QueueLoad of_all;
  if (is_fan_out() && paused.patterns.empty()) {
    const auto later = std::ranges::upper_bound(messages, now + limits::alarm_ahead, {}, &Message::due);
    loads[only_queue()].working = of_all.working = static_cast<std::size_t>(later - messages.begin());
  } else {
    QueueLoad* of_queue = nullptr;
    std::string_view queue;
    for (const std::uint32_t index : ready_) {
      const Message& message = *messages[index];
      const bool is_paused = !paused.patterns.empty() && paused.has(message),
                 is_stuck = is_paused || message.failures > 0;
      if (!is_spillable(message) || (!is_stuck && message.due > now + limits::alarm_ahead)) continue;
      if (of_queue == nullptr || (!has_one_queue_ && message.queue != queue))
        of_queue = &loads[queue = message.queue];
      for (QueueLoad* load : {&of_all, of_queue})
        if (is_stuck)
          (is_paused ? load->paused : load->failing).add(message);
        else
          ++load->working;
      if (has_one_queue_ && of_all.working > limits::resident_per_queue / 2)
        break;  // the queue has no room anyway
    }
  }

  const auto has_room = [&](std::size_t index) {
    const SpillList& list = lists[index];
    if (list.kind == ListKind::receiver)
      return ahead_of_list_[index] <= (is_crowded() ? 0 : limits::resident_per_receiver / 2);
    const QueueLoad load = list.name.empty() ? of_all : loads[list.name];
    return list.totals.blocked_before <= list.totals.last_number && !paused.has_queue(list.name) &&
           !(is_full() && are_many(load.failing)) && !(is_crowded() && are_many(load.paused)) &&
           load.working <= (is_crowded() ? limits::refill_min : limits::resident_per_queue) / 2;
  };
  const SpillList* chosen = nullptr;
  for (std::size_t index = 0; index < lists.size(); ++index) {
    const SpillList& list = lists[index];
    if (!has_room(index)) {
      next.is_held_back = next.is_held_back || list.kind != ListKind::receiver;
      continue;
    }
    const WallTime at =
        list.kind == ListKind::delayed ? std::max(now, list.totals.due - limits::alarm_ahead / 2) : now;
    if (chosen != nullptr && std::tie(at, list.last_refill) >= std::tie(next.at, chosen->last_refill))
      continue;
    chosen = &list;
    next.at = at;
  }
  if (!unchecked_.empty() && next.at > now) {
    next.at = now;
    next.page.since = last_spill_removal;
  } else if (chosen != nullptr) {
    next.page = page_of(*chosen, now);
  }
  for (const std::uint32_t index : unchecked_) next.page.to_check.push_back(messages[index]);
  next.page.checks_from = first_queue_place();
  return next;
}

WantedPage Outbox::page_of(const SpillList& list, WallTime now) const {
  const std::size_t most = list.kind != ListKind::receiver ? limits::resident_per_queue
                           : is_crowded()                  ? limits::refill_min
                                                           : limits::resident_per_receiver;
  WantedPage page{list.id, std::max(list.totals.first_place, list.totals.blocked_before),
                  static_cast<int>(most), std::max(list.last_added, last_spill_removal)};
  if (list.kind == ListKind::delayed)
    page.last_place = (now + limits::alarm_ahead).time_since_epoch().count();
  if (list.kind != ListKind::queue) return page;
  // A later message may be blocked by a list that doesn't exist yet.
  page.last_place = list.totals.last_number;
  for (const SpillList& other : lists)
    if (other.kind == ListKind::queue && other.id != list.id)
      page.others_first_place =
          std::min(page.others_first_place.value_or(other.totals.first_place), other.totals.first_place);
  return page;
}

}  // namespace ringside::messages
