#include "daemon/dapr/bodies.hpp"

#include <charconv>
#include <utility>

#include "daemon/base/text.hpp"
#include "daemon/dapr/fields.hpp"
#include "daemon/dapr/json_parts.hpp"

namespace ringside::dapr {
namespace {

using protozero::pbf_reader;

Error bad_operation(std::string why) {
  return {.status = 500, .code = save_failed, .message = std::move(why)};
}

// "30" of ttlInSeconds; -1 and 0 are no limit.
Result<Millis, Error> parse_ttl(std::string_view text) {
  constexpr std::int64_t most = std::int64_t{100} * 365 * 24 * 3600;
  std::int64_t seconds = 0;
  const auto read = std::from_chars(text.data(), text.data() + text.size(), seconds);
  if (read.ec != std::errc() || read.ptr != text.data() + text.size() || seconds > most)
    return bad_operation("ttlInSeconds is a number of seconds, not " + quote(text));
  return std::chrono::seconds(std::max<std::int64_t>(seconds, 0));
}

// `key` and `type` as they were sent.
Result<Operation, Error> make_operation(std::string_view type, std::string key, std::string value,
                                        std::string_view ttl) {
  if (type != "upsert" && type != "delete")
    return bad_operation("an operation is upsert or delete, not " + quote(type));
  if (key.empty()) return bad_operation("an operation has no key");
  Operation operation{.removes = type == "delete", .key = std::move(key)};
  if (operation.removes) return operation;
  operation.value = std::move(value);
  if (operation.value.empty()) operation.value = "null";
  if (!ttl.empty()) {
    const auto lifetime = parse_ttl(ttl);
    if (!lifetime) return lifetime.error();
    operation.ttl = *lifetime;
  }
  return operation;
}

Result<Operation, Error> read_json_operation(const Members& members) {
  const auto request = members_of(member(members, "request"));
  if (!request) return bad_operation("an operation has no request");
  std::string ttl;
  if (const auto metadata = members_of(member(*request, "metadata"))) {
    const auto text = member(*metadata, "ttlInSeconds");
    ttl = string_of(text).value_or(std::string(text));
  }
  return make_operation(string_of(member(members, "operation")).value_or(""),
                        string_of(member(*request, "key")).value_or(""),
                        std::string(member(*request, "value")), ttl);
}

// google.protobuf.Any: its type says nothing here.
std::string read_any(pbf_reader any) {
  std::string value;
  while (any.next()) {
    if (any.tag() == 2)
      value = text_of(any);
    else
      any.skip();
  }
  return value;
}

// TransactionalActorStateOperation
Result<Operation, Error> read_operation_message(pbf_reader message) {
  std::string type, key, value, ttl;
  while (message.next()) {
    switch (message.tag()) {
      case 1: type = text_of(message); break;
      case 2: key = text_of(message); break;
      case 3: value = read_any(part_of(message)); break;
      case 4: {
        auto [name, text] = entry_of(message);
        if (name == "ttlInSeconds") ttl = std::move(text);
        break;
      }
      default: message.skip();
    }
  }
  return make_operation(type, std::move(key), std::move(value), ttl);
}

Error not_readable(std::string why) {
  return {.status = 400, .code = malformed, .message = std::move(why)};
}

std::string json_of_bytes(std::string_view bytes) {
  return bytes.empty() ? std::string() : '"' + encode_padded_base64(bytes) + '"';
}

// RegisterActorTimerRequest and RegisterActorReminderRequest, which differ behind the period.
Registration read_registration_message(pbf_reader message, Registered what) {
  const bool timer = what == Registered::timer;
  const auto callback = timer ? 6U : 0U, data = timer ? 7U : 6U, ttl = timer ? 8U : 7U;
  const auto overwrite = timer ? 0U : 8U;
  Registration registration;
  while (message.next()) {
    const auto tag = message.tag();
    if (tag == 4)
      registration.times.due_time = text_of(message);
    else if (tag == 5)
      registration.times.period = text_of(message);
    else if (tag == callback)
      registration.callback = text_of(message);
    else if (tag == data)
      registration.data = json_of_bytes(text_of(message));
    else if (tag == ttl)
      registration.times.ttl = text_of(message);
    else if (tag == overwrite)
      registration.overwrites = number_of(message) != 0;
    else
      message.skip();
  }
  return registration;
}

// A text, or null, which is the same as nothing. False: it is something else.
bool take_text(const Members& members, std::string_view name, std::string& out) {
  const auto value = member(members, name);
  if (value.empty() || value == "null") return true;
  auto text = string_of(value);
  if (text) out = std::move(*text);
  return text.has_value();
}

void add_member(std::string& json, std::string_view name, std::string_view value) {
  json += json.size() == 1 ? "" : ",";
  json.append("\"").append(name).append("\":").append(value);
}

}  // namespace

Result<std::vector<Operation>, Error> read_operations(std::string_view body, Encoding encoding) {
  std::vector<Operation> operations;
  const auto add = [&operations](Result<Operation, Error> operation) -> std::optional<Error> {
    if (!operation) return std::move(operation).error();
    operations.push_back(std::move(*operation));
    return std::nullopt;
  };
  if (encoding == Encoding::json) {
    const auto elements = elements_of(body);
    if (!elements) return not_readable("the body is a JSON list of operations");
    for (const auto element : *elements) {
      const auto members = members_of(element);
      if (!members) return not_readable("an operation is a JSON object");
      if (auto error = add(read_json_operation(*members))) return std::move(*error);
    }
    return operations;
  }
  try {
    pbf_reader message(body.data(), body.size());
    while (message.next(3, protozero::pbf_wire_type::length_delimited))
      if (auto error = add(read_operation_message(part_of(message)))) return std::move(*error);
  } catch (const protozero::exception& error) {
    return not_readable(error.what());
  }
  return operations;
}

std::optional<Registration> read_registration(std::string_view body, Encoding encoding, Registered what) {
  if (encoding == Encoding::message) {
    try {
      return read_registration_message(pbf_reader(body.data(), body.size()), what);
    } catch (const protozero::exception&) {
      return std::nullopt;
    }
  }
  const auto members = members_of(body);
  Registration registration;
  Times& times = registration.times;
  if (!members || !take_text(*members, "dueTime", times.due_time) ||
      !take_text(*members, "period", times.period) || !take_text(*members, "ttl", times.ttl) ||
      !take_text(*members, "callback", registration.callback))
    return std::nullopt;
  registration.data = member(*members, "data");
  registration.overwrites = member(*members, "overwrite") != "false";
  return registration;
}

std::string timer_call(const Registration& timer) {
  std::string json = "{";
  if (!timer.data.empty()) add_member(json, "data", timer.data);
  add_member(json, "callback", to_json(timer.callback));
  add_member(json, "dueTime", to_json(timer.times.due_time));
  add_member(json, "period", to_json(timer.times.period));
  return json + "}";
}

std::string reminder_call(const Reminder& reminder) {
  std::string json = "{";
  add_member(json, "data", reminder.data.empty() ? "null" : reminder.data);
  add_member(json, "dueTime", to_json(reminder.times.due_time));
  add_member(json, "period", to_json(reminder.times.period));
  return json + "}";
}

std::string reminder_page(const ActorName& actor, const Reminder& reminder) {
  std::string json = "{";
  if (!reminder.data.empty()) add_member(json, "data", reminder.data);
  if (!reminder.times.due_time.empty()) add_member(json, "dueTime", to_json(reminder.times.due_time));
  if (!reminder.times.period.empty()) add_member(json, "period", to_json(reminder.times.period));
  if (!reminder.times.ttl.empty()) add_member(json, "ttl", to_json(reminder.times.ttl));
  add_member(json, "actorType", to_json(actor.type));
  add_member(json, "actorID", to_json(actor.id));
  return json + "}";
}

}  // namespace ringside::dapr
