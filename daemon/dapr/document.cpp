#include "daemon/dapr/document.hpp"

#include <algorithm>
#include <map>
#include <protozero/pbf_message.hpp>
#include <protozero/pbf_writer.hpp>
#include <utility>

#include "daemon/dapr/fields.hpp"

namespace ringside::dapr {
namespace {

enum class ActorField : protozero::pbf_tag_type { stamp = 1, state = 2, reminder = 3 };
enum class StateField : protozero::pbf_tag_type { key = 1, value = 2, expires = 3 };
enum class ReminderField : protozero::pbf_tag_type {
  name = 1,
  data = 2,
  due_time = 3,
  period = 4,
  ttl = 5,
  due = 6,
  calls_left = 7,
  ends = 8,
  failures = 9,
  retry = 10,
  retry_interval = 11,
  attempts = 12,
};

template <class Field>
constexpr protozero::pbf_tag_type tag(Field field) {
  return static_cast<protozero::pbf_tag_type>(field);
}

std::int64_t count(WallTime time) {
  return time.time_since_epoch().count();
}
WallTime time_of(std::int64_t count) {
  return WallTime(Millis(count));
}

template <class Field>
void add_text(protozero::pbf_writer& to, Field field, std::string_view text) {
  if (!text.empty()) to.add_bytes(tag(field), text.data(), text.size());
}
template <class Field>
void add_number(protozero::pbf_writer& to, Field field, std::int64_t number) {
  if (number != 0) to.add_int64(tag(field), number);
}

void add_reminder(protozero::pbf_writer& actor, const Reminder& reminder) {
  protozero::pbf_writer to(actor, tag(ActorField::reminder));
  add_text(to, ReminderField::name, reminder.name);
  add_text(to, ReminderField::data, reminder.data);
  add_text(to, ReminderField::due_time, reminder.times.due_time);
  add_text(to, ReminderField::period, reminder.times.period);
  add_text(to, ReminderField::ttl, reminder.times.ttl);
  add_number(to, ReminderField::due, count(reminder.schedule.due));
  add_number(to, ReminderField::calls_left, reminder.schedule.calls_left);
  add_number(to, ReminderField::ends, count(reminder.schedule.ends));
  add_number(to, ReminderField::failures, reminder.failures);
  add_number(to, ReminderField::retry, count(reminder.retry));
  add_number(to, ReminderField::retry_interval, reminder.policy.interval.count());
  add_number(to, ReminderField::attempts, reminder.policy.attempts);
}

// The period is parsed from its text again, so that the document does not store it twice.
std::optional<Reminder> read_reminder(std::string_view bytes) {
  Reminder reminder;
  protozero::pbf_message<ReminderField> message(bytes.data(), bytes.size());
  while (message.next()) {
    switch (message.tag()) {
      case ReminderField::name: reminder.name = text_of(message); break;
      case ReminderField::data: reminder.data = text_of(message); break;
      case ReminderField::due_time: reminder.times.due_time = text_of(message); break;
      case ReminderField::period: reminder.times.period = text_of(message); break;
      case ReminderField::ttl: reminder.times.ttl = text_of(message); break;
      case ReminderField::due: reminder.schedule.due = time_of(number_of(message)); break;
      case ReminderField::calls_left:
        reminder.schedule.calls_left = static_cast<int>(number_of(message));
        break;
      case ReminderField::ends: reminder.schedule.ends = time_of(number_of(message)); break;
      case ReminderField::failures: reminder.failures = number_of(message); break;
      case ReminderField::retry_interval: reminder.policy.interval = Millis(number_of(message)); break;
      case ReminderField::attempts: reminder.policy.attempts = number_of(message); break;
      case ReminderField::retry: reminder.retry = time_of(number_of(message)); break;
      default: message.skip();
    }
  }
  if (reminder.times.period.empty()) return reminder;
  const auto schedule = make_schedule({.period = reminder.times.period}, Begins::now, {});
  if (!schedule) return std::nullopt;
  reminder.schedule.period = schedule->period;
  return reminder;
}

StateValue read_state(std::string_view bytes) {
  StateValue value;
  protozero::pbf_message<StateField> message(bytes.data(), bytes.size());
  while (message.next()) {
    switch (message.tag()) {
      case StateField::key: value.key = text_of(message); break;
      case StateField::value: value.value = text_of(message); break;
      case StateField::expires: value.expires = time_of(number_of(message)); break;
      default: message.skip();
    }
  }
  return value;
}

bool is_over(WallTime expires, WallTime now) {
  return expires != WallTime{} && expires <= now;
}

// One second after each of the first failures, as in Dapr. Then the pause doubles each time.
Millis pause_after(std::int64_t failures) {
  constexpr int patience = 4;
  constexpr Millis longest = std::chrono::minutes(5);
  return std::min<Millis>(std::chrono::seconds(1 << std::clamp<std::int64_t>(failures - patience, 0, 10)),
                          longest);
}

}  // namespace

void Document::apply(std::span<const Operation> operations, WallTime now, std::uint64_t new_stamp) {
  // Sorted once, because one insertion for each operation takes quadratic time.
  std::map<std::string_view, const Operation*> last;
  for (const Operation& operation : operations) last[operation.key] = &operation;
  std::erase_if(
      state, [&](const StateValue& each) { return is_over(each.expires, now) || last.contains(each.key); });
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

bool Document::called(const Reminder& sent, bool succeeded, WallTime now) {
  const auto at = std::ranges::find(reminders, sent);
  if (at == reminders.end()) return false;
  if (!succeeded && ++at->failures != at->policy.attempts) {
    const Millis interval = at->policy.interval;
    at->retry = now + (interval == Millis::zero() ? pause_after(at->failures) : interval);
    const bool ends = is_over(at->schedule.ends, at->retry);
    if (ends) reminders.erase(at);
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
  actor.add_fixed64(tag(ActorField::stamp), document.stamp);
  for (const StateValue& each : document.state) {
    protozero::pbf_writer state(actor, tag(ActorField::state));
    add_text(state, StateField::key, each.key);
    add_text(state, StateField::value, each.value);
    add_number(state, StateField::expires, count(each.expires));
  }
  for (const Reminder& each : document.reminders) add_reminder(actor, each);
  return bytes;
}

std::size_t bytes_of_reminders(const Document& document) {
  std::string bytes;
  protozero::pbf_writer actor(bytes);
  for (const Reminder& each : document.reminders) add_reminder(actor, each);
  return bytes.size();
}

std::optional<Document> decode(std::string_view bytes) {
  Document document;
  try {
    protozero::pbf_message<ActorField> message(bytes.data(), bytes.size());
    while (message.next()) {
      switch (message.tag()) {
        case ActorField::stamp:
          expect(message, protozero::pbf_wire_type::fixed64);
          document.stamp = message.get_fixed64();
          break;
        case ActorField::state: document.state.push_back(read_state(view_of(message))); break;
        case ActorField::reminder: {
          auto reminder = read_reminder(view_of(message));
          if (!reminder) return std::nullopt;
          document.reminders.push_back(std::move(*reminder));
          break;
        }
        default: message.skip();
      }
    }
  } catch (const protozero::exception&) {
    return std::nullopt;
  }
  return document;
}

std::uint64_t stamp_of(std::string_view bytes) noexcept {
  try {
    protozero::pbf_message<ActorField> message(bytes.data(), bytes.size());
    if (message.next(ActorField::stamp, protozero::pbf_wire_type::fixed64)) return message.get_fixed64();
  } catch (const protozero::exception&) {
    return 0;
  }
  return 0;
}

Found find_value(std::string_view document, std::string_view key, WallTime now) noexcept {
  try {
    protozero::pbf_message<ActorField> message(document.data(), document.size());
    while (message.next(ActorField::state, protozero::pbf_wire_type::length_delimited)) {
      std::string_view found_key, value;
      WallTime expires{};
      const auto part = view_of(message);
      protozero::pbf_message<StateField> state(part.data(), part.size());
      while (state.next()) {
        switch (state.tag()) {
          case StateField::key: found_key = view_of(state); break;
          case StateField::value: value = view_of(state); break;
          case StateField::expires: expires = time_of(number_of(state)); break;
          default: state.skip();
        }
      }
      if (found_key != key) continue;
      if (is_over(expires, now)) return {};
      return {.value = value};
    }
  } catch (const protozero::exception&) {
    return {.readable = false};
  }
  return {};
}

}  // namespace ringside::dapr
