// Parses the JSON and Protobuf bodies of Dapr requests for an actor's state, timers and reminders.
#include "daemon/dapr/bodies.hpp"

#include <algorithm>
#include <charconv>
#include <initializer_list>
#include <utility>

#include "daemon/base/text.hpp"
#include "daemon/dapr/fields.hpp"
#include "daemon/json/text.hpp"
#include "proto/http/message.hpp"

namespace ringside::dapr {
namespace {

using protozero::pbf_reader;

Error not_json_error(const std::string& form) {
  return malformed_request("the body must be a JSON " + form +
                           ", with no numbers beyond the range of a double");
}

Error bad_operation(std::string why) {
  return {.status = 500, .code = save_failed, .message = std::move(why)};
}

Error etag_mismatch(std::string_view key) {
  return bad_operation("the etag of the operation on " + quote(key) +
                       " does not match: actor state has no etags, because turns already protect it; send "
                       "the operation without one");
}

bool is_absent(std::string_view json) {
  return json.empty() || json == "null";
}

bool has_etag(const json::Members& members) {
  const auto etag = json::member(members, "etag");
  return !is_absent(etag) && etag != R"("")";
}

// Parses ttlInSeconds, such as "30". -1 and 0 mean no limit.
Result<Millis, Error> parse_ttl(std::string_view text) {
  constexpr std::int64_t most = std::int64_t{100} * 365 * 24 * 3600;
  const auto seconds = parse_integer(text);
  if (!seconds || *seconds > most)
    return bad_operation("ttlInSeconds must be a number of seconds, not " + quote(text));
  return std::chrono::seconds(std::max<std::int64_t>(*seconds, 0));
}

// Checks and builds one operation of a transaction. `key` and `type` are as the app sent them.
Result<Operation, Error> make_operation(std::string_view type, std::string key, std::string value,
                                        std::string_view ttl) {
  if (type != "upsert" && type != "delete")
    return bad_operation("an operation must be upsert or delete, not " + quote(type));
  if (key.empty()) return bad_operation("an operation has no key");
  Operation operation{.removes = type == "delete", .key = std::move(key)};
  if (operation.removes) return operation;
  operation.value = value.empty() ? "null" : std::move(value);
  if (ttl.empty()) return operation;
  const auto lifetime = parse_ttl(ttl);
  if (!lifetime) return lifetime.error();
  operation.ttl = *lifetime;
  return operation;
}

Result<Operation, Error> read_json_operation(const json::Members& members) {
  const auto request = json::members_of_validated(json::member(members, "request"));
  if (!request) return bad_operation("an operation has no request");
  std::string key = json::string_of(json::member(*request, "key")).value_or("");
  const auto metadata =
      json::members_of_validated(json::member(*request, "metadata")).value_or(json::Members());
  if (has_etag(members) || has_etag(*request) || has_etag(metadata)) return etag_mismatch(key);
  const auto ttl = json::member(metadata, "ttlInSeconds");
  return make_operation(json::string_of(json::member(members, "operation")).value_or(""), std::move(key),
                        std::string(json::member(*request, "value")),
                        json::string_of(ttl).value_or(std::string(ttl)));
}

// Returns the value of a google.protobuf.Any. Its type is ignored.
std::string read_any(pbf_reader any) {
  std::string value;
  while (any.next(2)) value = view_of(any);
  return value;
}

// Parses the Protobuf message TransactionalActorStateOperation.
Result<Operation, Error> read_operation_message(pbf_reader message) {
  std::string type, key, value, ttl, etag;
  while (message.next()) {
    switch (message.tag()) {
      case 1: type = text_of(message); break;
      case 2: key = text_of(message); break;
      case 3: value = read_any(nested_message_of(message)); break;
      case 4: {
        std::string_view name, text;  // field 4 is one item of the operation's metadata map
        read_fields(nested_message_of(message), name, text);
        if (name == "ttlInSeconds") ttl = text;
        if (http::equals_ignore_case(name, "etag")) etag = text;
        break;
      }
      default: message.skip();
    }
  }
  if (!etag.empty()) return etag_mismatch(key);
  return make_operation(type, std::move(key), std::move(value), ttl);
}

std::string json_of_bytes(std::string_view bytes) {
  return bytes.empty() ? std::string() : '"' + encode_padded_base64(bytes) + '"';
}

// --- failure policies: {"drop": {}} or {"constant": {"interval": "1s", "maxRetries": 3}}
// Both fields of "constant" are optional.

constexpr FailurePolicy drop_policy{.attempts = 1}, constant_policy{.interval = std::chrono::seconds(1)};
constexpr Millis least_interval{1};

Error unknown_field(std::string_view name, std::string_view of) {
  return malformed_request("ringside does not support the field " + quote(name) + " of " + std::string(of) +
                           "; leave it out");
}

bool is_one_of(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::ranges::any_of(names, [name](auto each) { return http::equals_ignore_case(name, each); });
}

// Parses a google.protobuf.Duration; nullopt: it is negative, or longer than 100 years.
std::optional<Millis> read_duration(pbf_reader message) {
  std::chrono::seconds seconds{};
  std::chrono::nanoseconds nanos{};
  read_fields(message, seconds, nanos);
  if (seconds.count() < 0 || nanos.count() < 0 || seconds > std::chrono::years(100) ||
      nanos >= std::chrono::seconds(1))
    return std::nullopt;
  return std::chrono::ceil<Millis>(seconds + nanos);
}

// Parses the Protobuf message JobFailurePolicyConstant.
Result<FailurePolicy, Error> read_constant_message(pbf_reader message) {
  FailurePolicy policy = constant_policy;
  while (message.next()) {
    if (message.tag() == 1) {
      const auto interval = read_duration(nested_message_of(message));
      if (!interval)
        return malformed_request("the interval of a failure policy must be between 0 and 100 years");
      policy.interval = std::max(*interval, least_interval);
    } else if (message.tag() == 2) {
      policy.attempts = std::int64_t{static_cast<std::uint32_t>(number_of(message))} + 1;
    } else {
      return unknown_field(std::to_string(message.tag()), "a constant failure policy");
    }
  }
  return policy;
}

Result<FailurePolicy, Error> read_json_constant(const json::Members& members) {
  FailurePolicy policy = constant_policy;
  for (const auto& [name, value] : members) {
    if (is_absent(value)) continue;
    if (is_one_of(name, {"interval"})) {
      const auto step = parse_step(json::string_of(value).value_or(""));
      if (!step || step->months != 0)
        return malformed_request("the interval of a failurePolicy must be a string such as 1.5s, not " +
                                 quote(value));
      policy.interval = std::max(step->time, least_interval);
    } else if (is_one_of(name, {"maxRetries", "max_retries"})) {
      std::uint32_t retries = 0;
      const auto read = std::from_chars(value.data(), value.data() + value.size(), retries);
      if (read.ec != std::errc() || read.ptr != value.data() + value.size())
        return malformed_request("maxRetries of a failurePolicy must be 0 or more, not " + quote(value));
      policy.attempts = std::int64_t{retries} + 1;
    } else {
      return unknown_field(name, "a constant failurePolicy");
    }
  }
  return policy;
}

Result<FailurePolicy, Error> read_json_policy(std::string_view json) {
  auto kinds = json::members_of(json);
  if (kinds) std::erase_if(*kinds, [](const auto& each) { return is_absent(each.second); });
  if (kinds && kinds->empty()) return FailurePolicy();
  const auto settings =
      kinds && kinds->size() == 1 ? json::members_of_validated(kinds->front().second) : std::nullopt;
  if (!settings)
    return malformed_request("a failurePolicy must contain exactly one object, either drop or constant");
  const std::string& kind = kinds->front().first;
  if (is_one_of(kind, {"constant"})) return read_json_constant(*settings);
  if (!is_one_of(kind, {"drop"})) return unknown_field(kind, "a failurePolicy");
  if (!settings->empty()) return unknown_field(settings->front().first, "the failurePolicy drop");
  return drop_policy;
}

// --- registrations

// Parses a RegisterActorTimerRequest or RegisterActorReminderRequest. The two differ from field 6 on.
Result<Registration, Error> read_registration_message(pbf_reader message, Registered what) {
  const bool timer = what == Registered::timer;
  const auto callback = timer ? 6U : 0U, data = timer ? 7U : 6U, ttl = timer ? 8U : 7U;
  const auto overwrite = timer ? 0U : 8U, failure_policy = timer ? 0U : 9U;
  Registration registration;
  while (message.next()) {
    const auto tag = message.tag();
    if (tag <= 3) {
      message.skip();  // the actor's type, its id and the name are taken from the request's path
    } else if (tag == 4) {
      registration.times.due_time = text_of(message);
    } else if (tag == 5) {
      registration.times.period = text_of(message);
    } else if (tag == callback) {
      registration.callback = text_of(message);
    } else if (tag == data) {
      registration.data = json_of_bytes(view_of(message));
    } else if (tag == ttl) {
      registration.times.ttl = text_of(message);
    } else if (tag == overwrite) {
      registration.overwrites = number_of(message) != 0;
    } else if (tag == failure_policy) {
      const auto policy = read_failure_policy(view_of(message));
      if (!policy) return policy.error();
      registration.policy = *policy;
    } else {
      return unknown_field(std::to_string(tag), timer ? "a timer" : "a reminder");
    }
  }
  return registration;
}

// Returns the member of `registration` that stores the JSON string field `name`, or null if there is no such
// field.
std::string* string_field_named(std::string_view name, Registered what, Registration& registration) {
  if (is_one_of(name, {"dueTime"})) return &registration.times.due_time;
  if (is_one_of(name, {"period"})) return &registration.times.period;
  if (is_one_of(name, {"ttl"})) return &registration.times.ttl;
  return what == Registered::timer && is_one_of(name, {"callback"}) ? &registration.callback : nullptr;
}

Result<Registration, Error> read_json_registration(const json::Members& members, Registered what) {
  const bool reminder = what == Registered::reminder;
  Registration registration{.data = std::string(json::member(members, "data"))};
  for (const auto& [name, value] : members) {
    // Some SDKs repeat the name, type and id from the path in the body. These fields are ignored.
    if (is_absent(value) || is_one_of(name, {"data", "name", "reminderName", "actorType", "actorId"}))
      continue;
    if (std::string* const text = string_field_named(name, what, registration)) {
      auto read = json::string_of(value);
      if (!read) return malformed_request(name + " must be a string, not " + quote(value));
      *text = std::move(*read);
    } else if (reminder && is_one_of(name, {"overwrite"})) {
      if (value != "true" && value != "false")
        return malformed_request("overwrite must be true or false, not " + quote(value));
      registration.overwrites = value == "true";
    } else if (reminder && is_one_of(name, {"failurePolicy", "failure_policy"})) {
      const auto policy = read_json_policy(value);
      if (!policy) return policy.error();
      registration.policy = *policy;
    } else if (value != R"("")") {
      return unknown_field(name, reminder ? "a reminder" : "a timer");
    }
  }
  return registration;
}

// Builds a JSON object from values that are already JSON. A member with an empty value is left out.
std::string json_object(std::initializer_list<std::pair<std::string_view, std::string_view>> members) {
  std::string json = "{";
  for (const auto& [name, value] : members)
    if (!value.empty()) json.append(json.size() == 1 ? "\"" : ",\"").append(name).append("\":").append(value);
  return json + "}";
}

}  // namespace

Error malformed_request(std::string why) {
  return {.status = 400, .code = malformed, .message = std::move(why)};
}

Result<std::vector<Operation>, Error> read_operations(std::string_view body, Encoding encoding) {
  std::vector<Operation> operations;
  const auto add = [&operations](Result<Operation, Error> operation) -> std::optional<Error> {
    if (!operation) return std::move(operation).error();
    operations.push_back(std::move(*operation));
    return std::nullopt;
  };
  if (encoding == Encoding::json) {
    const auto elements = json::elements_of(body);
    if (!elements) return not_json_error("list of operations");
    for (const auto element : *elements) {
      const auto members = json::members_of_validated(element);
      if (!members) return malformed_request("an operation must be a JSON object");
      if (auto error = add(read_json_operation(*members))) return std::move(*error);
    }
    return operations;
  }
  try {
    pbf_reader message = reader_of(body);
    while (message.next(3, protozero::pbf_wire_type::length_delimited))
      if (auto error = add(read_operation_message(nested_message_of(message)))) return std::move(*error);
  } catch (const protozero::exception& error) {
    return malformed_request(error.what());
  }
  return operations;
}

Result<Registration, Error> read_registration(std::string_view body, Encoding encoding, Registered what) {
  if (encoding == Encoding::json) {
    const auto members = json::members_of(body);
    if (!members) return not_json_error("object with the strings dueTime, period and ttl");
    return read_json_registration(*members, what);
  }
  try {
    return read_registration_message(reader_of(body), what);
  } catch (const protozero::exception& error) {
    return malformed_request(error.what());
  }
}

Result<FailurePolicy, Error> read_failure_policy(std::string_view bytes) {
  pbf_reader message = reader_of(bytes);
  Result<FailurePolicy, Error> policy = FailurePolicy();
  while (policy && message.next()) {
    if (message.tag() == 2) {
      policy = read_constant_message(nested_message_of(message));
    } else if (message.tag() == 1) {
      policy = drop_policy;
      message.skip();
    } else {
      return unknown_field(std::to_string(message.tag()), "a failure policy");
    }
  }
  return policy;
}

std::string timer_call(const Registration& timer) {
  return json_object({{"data", timer.data},
                      {"callback", json::quoted(timer.callback)},
                      {"dueTime", json::quoted(timer.times.due_time)},
                      {"period", json::quoted(timer.times.period)}});
}

std::string reminder_call(const Reminder& reminder) {
  return json_object({{"data", reminder.data.empty() ? "null" : reminder.data},
                      {"dueTime", json::quoted(reminder.times.due_time)},
                      {"period", json::quoted(reminder.times.period)}});
}

std::string reminder_json(const ActorName& actor, const Reminder& reminder) {
  const auto if_set = [](const std::string& text) { return text.empty() ? text : json::quoted(text); };
  return json_object({{"data", reminder.data},
                      {"dueTime", if_set(reminder.times.due_time)},
                      {"period", if_set(reminder.times.period)},
                      {"ttl", if_set(reminder.times.ttl)},
                      {"actorType", json::quoted(actor.type)},
                      {"actorID", json::quoted(actor.id)}});
}

}  // namespace ringside::dapr
