#include "daemon/dapr/import.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "daemon/dapr/actor_name.hpp"
#include "daemon/dapr/fields.hpp"

namespace ringside::dapr {
namespace {

constexpr std::string_view bars = "||";

std::string_view take_part(std::string_view& rest) {
  const auto end = rest.find(bars);
  const auto part = rest.substr(0, end);
  rest.remove_prefix(end == rest.npos ? rest.size() : end + bars.size());
  return part;
}

// TYPE||ID||NAME. An id may have bars itself; a name seldom does.
struct Named {
  ActorName actor;
  std::string name;
};
std::optional<Named> split_name(std::string_view text) {
  Named named;
  named.actor.type = take_part(text);
  const auto last = text.rfind(bars);
  if (last == text.npos || last == 0 || named.actor.type.empty()) return std::nullopt;
  named.actor.id = text.substr(0, last);
  named.name = text.substr(last + bars.size());
  return named.name.empty() ? std::nullopt : std::optional(std::move(named));
}

// google.protobuf.Timestamp
WallTime read_time(protozero::pbf_reader message) {
  std::int64_t seconds = 0, nanos = 0;
  while (message.next()) {
    if (message.tag() == 1)
      seconds = number_of(message);
    else if (message.tag() == 2)
      nanos = number_of(message);
    else
      message.skip();
  }
  return WallTime(std::chrono::seconds(seconds) + Millis(nanos / 1'000'000));
}

// The bytes in a google.protobuf.BytesValue in a google.protobuf.Any.
std::string read_data(protozero::pbf_reader any) {
  while (any.next(2)) {
    auto value = part_of(any);
    if (value.next(1)) return text_of(value);
  }
  return {};
}

struct Job {
  std::string schedule, app, data;
  int repeats = 0;  // 0: any number
  WallTime starts{}, due{}, ends{};
};

void read_api_job(protozero::pbf_reader message, Job& job) {
  while (message.next()) {
    if (message.tag() == 1) {
      job.schedule = text_of(message);
    } else if (message.tag() == 4) {
      job.repeats = static_cast<int>(number_of(message));
    } else if (message.tag() == 5) {  // Any with a JobMetadata, whose first field is the app's id
      auto any = part_of(message);
      while (any.next(2)) {
        auto metadata = part_of(any);
        if (metadata.next(1)) job.app = text_of(metadata);
      }
    } else if (message.tag() == 6) {
      job.data = read_data(part_of(message));
    } else {
      message.skip();
    }
  }
}

Job read_job(std::string_view bytes) {
  Job job;
  protozero::pbf_reader message(bytes.data(), bytes.size());
  while (message.next()) {
    if (message.tag() == 2)
      job.starts = read_time(part_of(message));
    else if (message.tag() == 3)
      job.due = read_time(part_of(message));
    else if (message.tag() == 4)
      job.ends = read_time(part_of(message));
    else if (message.tag() == 5)
      read_api_job(part_of(message), job);
    else
      message.skip();
  }
  return job;
}

}  // namespace

void Import::add_row(std::string_view key, std::string value, WallTime expires) {
  if (key.starts_with("actors||")) {
    ++counts_.old_reminders;
    return;
  }
  std::string_view rest = key;
  if (take_part(rest) != app_) return;
  const auto named = split_name(rest);
  if (!named) {
    ++counts_.of_no_actor;
    return;
  }
  if (expires != WallTime{} && expires <= now_) {
    ++counts_.expired;
    return;
  }
  Document& document = documents_[key_of(named->actor)];
  const Operation operation{.key = named->name,
                            .value = std::move(value),
                            .ttl = expires == WallTime{} ? Millis() : expires - now_};
  document.apply({&operation, 1}, now_, 1);
  ++counts_.values;
}

void Import::add_key(std::string_view key, std::string_view value) {
  try {
    if (key.starts_with(jobs_prefix)) return add_job(key.substr(jobs_prefix.size()), value);
    if (!key.starts_with(counters_prefix)) return;
    Counter& counter = counters_[std::string(key.substr(counters_prefix.size()))];
    protozero::pbf_reader message(value.data(), value.size());
    while (message.next()) {
      if (message.tag() == 2)
        counter.calls = static_cast<int>(number_of(message));
      else if (message.tag() == 3)
        counter.last = read_time(part_of(message));
      else
        message.skip();
    }
  } catch (const protozero::exception&) {
    ++counts_.unreadable;
  }
}

// `name`: SPACE||TYPE||ID||NAME.
void Import::add_job(std::string_view name, std::string_view value) {
  const Job job = read_job(value);
  if (job.app != app_) return;
  std::string_view rest = name;
  take_part(rest);
  const auto named = split_name(rest);
  const auto schedule = make_schedule({.period = job.schedule}, Begins::now, now_);
  if (!named || !schedule) {
    ++counts_.unreadable;
    return;
  }
  // The scheduler's `@every 5s` is `5s` in the words of the app that has registered it.
  constexpr std::string_view every = "@every ";
  const std::string period = job.schedule.substr(job.schedule.starts_with(every) ? every.size() : 0);
  Reminder reminder{
      .name = named->name, .data = job.data, .times = {.period = period}, .schedule = *schedule};
  Schedule& next = reminder.schedule;
  next.calls_left = next.period.is_zero() ? 1 : job.repeats;
  next.ends = job.ends;
  next.due = job.due == WallTime{} ? job.starts + next.period : job.due;
  const auto counter = counters_.find(name);
  bool is_over = false;
  if (counter != counters_.end() && counter->second.calls > 0) {
    is_over = next.period.is_zero() || (job.repeats > 0 && counter->second.calls >= job.repeats);
    if (job.repeats > 0) next.calls_left = job.repeats - counter->second.calls;
    next.due = counter->second.last + next.period;
  }
  is_over = is_over || (next.ends != WallTime{} && next.ends <= std::max(next.due, now_));
  if (is_over) {
    ++counts_.expired;
    return;
  }
  documents_[key_of(named->actor)].set(std::move(reminder));
  ++counts_.reminders;
}

}  // namespace ringside::dapr
