// Converts the rows of Dapr's state store and the jobs of Dapr's scheduler into actors' state and reminders.
#include "daemon/dapr/import.hpp"

#include <algorithm>
#include <limits>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/dapr/actor_name.hpp"
#include "daemon/dapr/bodies.hpp"
#include "daemon/dapr/fields.hpp"
#include "daemon/json/text.hpp"
#include "proto/http/message.hpp"

namespace ringside::dapr {
namespace {

constexpr std::string_view key_separator = "||";
// The scheduler stores this policy for a reminder that was registered without one.
constexpr FailurePolicy scheduler_default_policy{.interval = std::chrono::seconds(1), .attempts = 4};

std::string_view take_segment(std::string_view& rest) {
  const auto end = rest.find(key_separator);
  const auto part = rest.substr(0, end);
  rest.remove_prefix(end == rest.npos ? rest.size() : end + key_separator.size());
  return part;
}

int read_count(protozero::pbf_reader& message) {
  const std::int64_t count = number_of(message);
  if (count < 0 || count > std::numeric_limits<int>::max()) throw protozero::exception();
  return static_cast<int>(count);
}

// Parses a google.protobuf.Timestamp.
WallTime read_time(protozero::pbf_reader message) {
  std::int64_t seconds = 0, nanos = 0;
  read_fields(message, seconds, nanos);
  constexpr std::int64_t year_10000 = 253'402'300'800;
  if (seconds < 0 || seconds >= year_10000 || nanos < 0 || nanos >= 1'000'000'000)
    throw protozero::exception();
  return WallTime(std::chrono::seconds(seconds) + Millis(nanos / 1'000'000));
}

// Returns the bytes of the google.protobuf.BytesValue that a google.protobuf.Any wraps.
std::string read_wrapped_bytes(std::string_view bytes) {
  for (auto any = reader_of(bytes); any.next(2);) {
    auto value = nested_message_of(any);
    if (!value.next()) continue;
    if (value.tag() != 1) throw protozero::exception();  // the Any does not hold a BytesValue
    return text_of(value);
  }
  return {};
}

struct Job {
  std::string schedule, app, payload, policy;
  std::int64_t id = 0;  // the scheduler's "partition id" of the job; Counter::job refers to it
  int repeats = 0;      // total number of calls; 0: no limit
  WallTime starts{}, due{}, ends{};
};

void read_api_job(protozero::pbf_reader message, Job& job) {
  while (message.next()) {
    switch (message.tag()) {
      case 1: job.schedule = text_of(message); break;
      case 4: job.repeats = read_count(message); break;
      case 5:  // Any with a JobMetadata, whose first field is the app's id
        for (auto any = nested_message_of(message); any.next(2);)
          if (auto metadata = nested_message_of(any); metadata.next(1)) job.app = text_of(metadata);
        break;
      case 6: job.payload = text_of(message); break;
      case 7: job.policy = text_of(message); break;
      default: message.skip();
    }
  }
}

Job read_job(std::string_view bytes) {
  Job job;
  for (auto message = reader_of(bytes); message.next();) {
    switch (message.tag()) {
      case 1: job.id = number_of(message); break;
      case 2: job.starts = read_time(nested_message_of(message)); break;
      case 3: job.due = read_time(nested_message_of(message)); break;
      case 4: job.ends = read_time(nested_message_of(message)); break;
      case 5: read_api_job(nested_message_of(message), job); break;
      default: message.skip();
    }
  }
  return job;
}

}  // namespace

void Import::add_problem(std::string_view subject, std::string_view text) {
  problems_.insert(std::string(subject).append(": ").append(text));
}

// Splits `text` (TYPE||ID||NAME) into the actor's key and NAME. On failure, adds a problem about `subject`.
std::optional<Import::ActorItem> Import::parse_actor_item(std::string_view subject, std::string_view text) {
  const auto type = take_segment(text);
  const auto last = text.rfind(key_separator);
  if (type.empty() || last == text.npos || last == 0 || last + key_separator.size() == text.size()) {
    add_problem(subject,
                "it does not belong to an actor, and ringside only implements Dapr's actor API; store it "
                "with PUT /v1/state/{key}");
    return std::nullopt;
  }
  const ActorName actor{std::string(type), std::string(text.substr(0, last))};
  ActorItem named{key_of(actor), std::string(text.substr(last + key_separator.size()))};
  if (type.starts_with("dapr.internal.")) {
    add_problem(
        named.key,
        "it belongs to a workflow, which ringside cannot run; let it finish under Dapr, then purge it");
    return std::nullopt;
  }
  std::string encoded;
  http::encode_value(named.key, encoded);
  if (encoded.size() > limits::state_key_bytes) {
    add_problem(subject, "its actor's key would have " + std::to_string(encoded.size()) +
                             " bytes, and the limit is " + std::to_string(limits::state_key_bytes) +
                             "; give the actor a shorter id");
    return std::nullopt;
  }
  // An extra `||` could be part of ID or of NAME. It is taken as part of ID, where it is more common.
  if (text.find(key_separator) != last)
    add_problem(subject, "its || separators are ambiguous; it is imported as " + quote(named.name) +
                             " of the actor " + quote(actor.id) +
                             ", and the app will not find it under any other name");
  return named;
}

void Import::add_row(std::string_view key, std::string value, WallTime expires) {
  std::string_view rest = key;
  if (const auto app = take_segment(rest); app != app_) {
    if (app == "actors") add_old_reminders(key, value);
    return;
  }
  if (expires != WallTime{} && expires <= now_) {
    ++expired_count_;
    return;
  }
  const auto named = parse_actor_item(key, rest);
  if (!named) return;
  Document& document = documents_[named->key];
  document.stamp = 1;
  // The value is inserted directly: Document::apply() would sort all of the actor's values for each row.
  auto at = std::ranges::lower_bound(document.state, named->name, {}, &StateValue::key);
  if (at == document.state.end() || at->key != named->name)
    at = document.state.emplace(at);
  else if (at->value != value)  // an identical duplicate is harmless, since Redis may list a key twice
    add_problem(
        key, "it was read twice with different values; import from one store only, and stop the apps first");
  *at = {named->name, std::move(value), expires};
}

// Reads a reminder list of Dapr before 1.15. Such rows do not say which app they belong to.
void Import::add_old_reminders(std::string_view key, std::string_view value) {
  if (key.ends_with("||metadata") || value.empty() || value == "null") return;
  const auto elements = json::elements_of(value);
  if (!elements)
    return add_problem(key, "it is not a list of reminders in the format that Dapr used before 1.15");
  for (const auto element : *elements) {
    const json::Members members = json::members_of_validated(element).value_or(json::Members());
    const auto part = [&members](std::string_view name) {
      return json::string_of(json::member(members, name)).value_or("?");
    };
    old_reminders_.insert(part("actorType")
                              .append(key_separator)
                              .append(part("actorID"))
                              .append(key_separator)
                              .append(part("name")));
  }
}

void Import::add_key(std::string_view key, std::string_view value) {
  if (key.starts_with(counters_prefix)) return add_counter(key.substr(counters_prefix.size()), value);
  try {
    if (key.starts_with(all_jobs_prefix)) add_job(key, value);
  } catch (const protozero::exception&) {
    add_problem(key, "it cannot be read as a job of Dapr's scheduler 1.15 or 1.16");
  }
}

// Stores a reminder's call counter for add_job(). A counter does not name its app, so all counters are kept.
void Import::add_counter(std::string_view name, std::string_view value) {
  std::optional<Counter> counter(std::in_place);
  try {
    for (auto message = reader_of(value); message.next();) {
      switch (message.tag()) {
        case 1: counter->job = number_of(message); break;
        case 2: counter->calls = read_count(message); break;
        case 3: counter->last = read_time(nested_message_of(message)); break;
        default: message.skip();
      }
    }
  } catch (const protozero::exception&) {
    counter.reset();
  }
  counters_[std::string(name)] = counter;
}

void Import::add_job(std::string_view key, std::string_view value) {
  const Job job = read_job(value);
  if (job.app.empty()) return add_problem(key, "the job does not say which app it belongs to");
  if (!key.starts_with(jobs_prefix)) {
    if (job.app == app_)
      add_problem(key,
                  "it is a job rather than a reminder, and ringside does not implement Dapr's jobs API; use "
                  "Ringside-Alarm");
    return;
  }
  const std::string_view name = key.substr(jobs_prefix.size());  // NAMESPACE||TYPE||ID||NAME
  std::string_view rest = name;
  const auto space = take_segment(rest);
  scheduler_reminders_.emplace(rest);
  if (job.app != app_) return;
  namespaces_.emplace(space);
  const auto named = parse_actor_item(key, rest);
  if (!named) return;
  const auto skip_reminder = [&](const std::string& why) {
    add_problem(key, why + "; register the reminder again after the migration");
  };
  const auto schedule = make_schedule({.period = job.schedule}, Begins::now, now_);
  if (!schedule) return skip_reminder(schedule.error());
  if (job.due == WallTime{} && job.starts == WallTime{})
    return skip_reminder("it has no time for its first call");
  const std::string data = read_wrapped_bytes(job.payload);
  if (!data.empty() && !nlohmann::ordered_json::accept(data)) return skip_reminder("its data is not JSON");
  const auto policy = read_failure_policy(job.policy);
  if (!policy) return skip_reminder("its failure policy cannot be used: " + policy.error().message);
  const auto found = counters_.find(name);
  if (found != counters_.end() && !found->second) return skip_reminder("its call count cannot be read");
  // A counter with a different job id is left over from an earlier registration, so it is ignored.
  const Counter counter =
      found != counters_.end() && found->second->job == job.id ? *found->second : Counter();
  // The scheduler stores `@every 5s` for a period that the app has registered as `5s`.
  constexpr std::string_view every = "@every ";
  const std::string period = job.schedule.substr(job.schedule.starts_with(every) ? every.size() : 0);
  Reminder reminder{.name = named->name, .data = data, .times = {.period = period}, .schedule = *schedule};
  if (*policy != scheduler_default_policy) reminder.policy = *policy;
  Schedule& next = reminder.schedule;
  next.calls_left = next.period.is_zero() ? 1 : job.repeats;
  next.ends = job.ends;
  next.due = job.due == WallTime{} ? job.starts + next.period : job.due;
  bool is_over = false;
  if (counter.calls > 0) {
    is_over = next.period.is_zero() || (job.repeats > 0 && counter.calls >= job.repeats);
    if (job.repeats > 0) next.calls_left = job.repeats - counter.calls;
    next.due = counter.last + next.period;
  }
  is_over = is_over || (next.ends != WallTime{} && next.ends <= std::max(next.due, now_));
  if (is_over) {
    ++expired_count_;
    return;
  }
  documents_[named->key].set(std::move(reminder));
}

void Import::finish(std::int64_t value_max) {
  const std::string remedy =
      "raise state.value_max (" + print_size(value_max) + "), and pass the new value with --value-max";
  for (const auto& [key, document] : documents_) {
    const std::size_t size = encode(document).size(), reminders = bytes_of_reminders(document);
    if (std::cmp_greater(size, value_max))
      add_problem(key, "its state and reminders have " + std::to_string(size) +
                           " bytes, so every save would fail; " + remedy);
    else if (std::cmp_greater(reminders, value_max / 2))
      add_problem(key,
                  "its reminders have " + std::to_string(reminders) +
                      " bytes, which is more than half of the limit, so every registration would fail; " +
                      remedy);
  }
  for (const std::string& name : old_reminders_)
    if (!scheduler_reminders_.contains(name))
      add_problem(name,
                  "this reminder is in the state store, as it was before Dapr 1.15, rather than in the "
                  "scheduler; unless it has expired or belongs to another app, run daprd 1.15 to migrate it");
  if (namespaces_.size() > 1)
    for (const std::string& space : namespaces_)
      add_problem("namespace " + space,
                  "several namespaces have reminders for an app with this id, and the import merges them");
  if (documents_.empty())
    add_problem(app_, "no actor of this app was found; check --dapr-app and the database of each source");
}

Import::Counts Import::counts() const {
  Counts counts{.expired = expired_count_};
  for (const auto& [key, document] : documents_) {
    counts.values += document.state.size();
    counts.reminders += document.reminders.size();
  }
  return counts;
}

}  // namespace ringside::dapr
