// Encodes, decodes and edits an actor's document: the Protobuf message that holds its state and its
// reminders.
#include "daemon/dapr/document.hpp"

#include <algorithm>
#include <map>
#include <protozero/pbf_writer.hpp>
#include <tuple>
#include <utility>

#include "daemon/dapr/fields.hpp"
#include "daemon/messages/model/retry_policy.hpp"

namespace ringside::dapr {
namespace {

constexpr int quick_retries = 3;  // extra retries at one second before the backoff grows, as in Dapr

enum ActorField : protozero::pbf_tag_type { stamp_field = 1, state_field = 2, reminder_field = 3 };

// A reminder's fields in the order of their Protobuf field numbers, starting at 1. This defines the stored
// format, so only append to the list.
auto fields_of(auto& reminder) {
  return std::tie(reminder.name, reminder.data, reminder.times.due_time, reminder.times.period,
                  reminder.times.ttl, reminder.schedule.due, reminder.schedule.calls_left,
                  reminder.schedule.ends, reminder.failures, reminder.retry, reminder.policy.interval,
                  reminder.policy.attempts);
}

// Writes one Protobuf field, unless its value is empty or zero.
template <class T>
void add_value(protozero::pbf_writer& to, protozero::pbf_tag_type tag, const T& value) {
  if (value == T{}) return;
  if constexpr (std::is_same_v<T, std::string>)
    to.add_bytes(tag, value);
  else if constexpr (std::is_same_v<T, WallTime>)
    to.add_int64(tag, value.time_since_epoch().count());
  else if constexpr (std::is_same_v<T, Millis>)
    to.add_int64(tag, value.count());
  else
    to.add_int64(tag, value);
}

// Adds a message whose fields 1, 2, ... are `values`: the reverse of read_fields().
void add_message(protozero::pbf_writer& actor, ActorField field, const auto&... values) {
  protozero::pbf_writer to(actor, field);
  protozero::pbf_tag_type tag = 0;
  (add_value(to, ++tag, values), ...);
}

void add_reminders(protozero::pbf_writer& actor, const Document& document) {
  const auto add = [&actor](const auto&... values) { add_message(actor, reminder_field, values...); };
  for (const Reminder& each : document.reminders) std::apply(add, fields_of(each));
}

// Decodes a stored reminder. Schedule::period is not stored, so it is parsed from Times::period again.
std::optional<Reminder> read_reminder(protozero::pbf_reader message) {
  Reminder reminder;
  std::apply([&message](auto&... values) { read_fields(message, values...); }, fields_of(reminder));
  if (reminder.times.period.empty()) return reminder;
  const auto schedule = make_schedule({.period = reminder.times.period}, Begins::now, {});
  if (!schedule) return std::nullopt;
  reminder.schedule.period = schedule->period;
  return reminder;
}

bool has_expired(WallTime expires, WallTime now) {
  return expires != WallTime{} && expires <= now;
}

}  // namespace

void Document::apply(std::span<const Operation> operations, WallTime now, std::uint64_t new_stamp) {
  // Collects each key's last operation and sorts `state` once. Sorted insertion would take quadratic time.
  std::map<std::string_view, const Operation*> last;
  for (const Operation& operation : operations) last[operation.key] = &operation;
  std::erase_if(state, [&](const StateValue& each) {
    return has_expired(each.expires, now) || last.contains(each.key);
  });
  for (const auto& [key, each] : last)
    if (!each->removes)
      state.push_back({each->key, each->value, each->ttl == Millis::zero() ? WallTime{} : now + each->ttl});
  std::ranges::sort(state, {}, &StateValue::key);
  stamp = state.empty() ? 0 : new_stamp;
}

void Document::set(Reminder reminder) {
  const auto at = std::ranges::find(reminders, reminder.name, &Reminder::name);
  if (at == reminders.end())
    reminders.push_back(std::move(reminder));
  else
    *at = std::move(reminder);
}

bool Document::remove_reminder(std::string_view name) {
  return std::erase_if(reminders, [name](const Reminder& each) { return each.name == name; }) > 0;
}

const Reminder* Document::find_reminder(std::string_view name) const {
  const auto at = std::ranges::find(reminders, name, &Reminder::name);
  return at == reminders.end() ? nullptr : &*at;
}

const Reminder* Document::next_reminder() const {
  const auto at = std::ranges::min_element(reminders, {}, &Reminder::due);
  return at == reminders.end() ? nullptr : &*at;
}

bool Document::record_reminder_call(const Reminder& sent, bool succeeded, WallTime now) {
  const auto at = std::ranges::find(reminders, sent);
  if (at == reminders.end()) return false;
  if (!succeeded && ++at->failures != at->policy.attempts) {
    const Millis interval = at->policy.interval;
    at->retry =
        now + (interval == Millis::zero() ? messages::backoff_after(at->failures - quick_retries) : interval);
    if (has_expired(at->schedule.ends, at->retry)) reminders.erase(at);
    return true;
  }
  at->failures = 0;
  at->retry = {};
  if (!at->schedule.advance(now)) reminders.erase(at);
  return true;
}

Millis Document::lifetime(WallTime now) const {
  WallTime last{};
  for (const StateValue& each : state) {
    if (each.expires == WallTime{}) return {};
    last = std::max(last, each.expires);
  }
  return reminders.empty() && !state.empty() ? std::max(last - now, Millis(1)) : Millis();
}

std::string encode(const Document& document) {
  std::string bytes;
  protozero::pbf_writer actor(bytes);
  actor.add_fixed64(stamp_field, document.stamp);
  // The arguments are the fields 1 to 3 of the stored format (document.hpp), so their order is fixed.
  for (const StateValue& each : document.state)
    add_message(actor, state_field, each.key, each.value, each.expires);
  add_reminders(actor, document);
  return bytes;
}

std::size_t bytes_of_reminders(const Document& document) {
  std::string bytes;
  protozero::pbf_writer actor(bytes);
  add_reminders(actor, document);
  return bytes.size();
}

std::optional<Document> decode(std::string_view bytes) {
  Document document;
  try {
    for (auto message = reader_of(bytes); message.next();) {
      if (message.tag() == stamp_field) {
        expect_wire_type(message, protozero::pbf_wire_type::fixed64);
        document.stamp = message.get_fixed64();
      } else if (message.tag() == state_field) {
        StateValue& each = document.state.emplace_back();
        read_fields(nested_message_of(message), each.key, each.value, each.expires);
      } else if (message.tag() == reminder_field) {
        auto reminder = read_reminder(nested_message_of(message));
        if (!reminder) return std::nullopt;
        document.reminders.push_back(std::move(*reminder));
      } else {
        message.skip();
      }
    }
  } catch (const protozero::exception&) {
    return std::nullopt;
  }
  return document;
}

std::uint64_t stamp_of(std::string_view bytes) noexcept {
  try {
    auto message = reader_of(bytes);
    return message.next(stamp_field, protozero::pbf_wire_type::fixed64) ? message.get_fixed64() : 0;
  } catch (const protozero::exception&) {
    return 0;
  }
}

Found find_value(std::string_view document, std::string_view key, WallTime now) noexcept {
  try {
    auto message = reader_of(document);
    while (message.next(state_field, protozero::pbf_wire_type::length_delimited)) {
      std::string_view found_key, value;
      WallTime expires{};
      read_fields(nested_message_of(message), found_key, value, expires);
      if (found_key != key) continue;
      if (has_expired(expires, now)) return {};
      return {.value = value};
    }
  } catch (const protozero::exception&) {
    return {.readable = false};
  }
  return {};
}

}  // namespace ringside::dapr
