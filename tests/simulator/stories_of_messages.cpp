// Stories about messages. Each has new keys, and ends at the first step whose result is unknown.
#include <algorithm>
#include <set>

#include "daemon/messages/model/outbox.hpp"
#include "tests/simulator/checks.hpp"
#include "tests/simulator/clients.hpp"

namespace ringside::simulator {
namespace {

// The limits of config/guide/operations/job-queues.md.
constexpr int deliveries_of_outbox = 16, deliveries_to_key = 8 + 1;  // the last one is for another queue

std::string message_path(const Call& sent) {
  constexpr std::string_view name = R"("id":")";
  const std::string& body = sent.response.body;
  const std::size_t begin = body.find(name) + name.size();
  return "/v1/messages/" + sent.key + "/" + body.substr(begin, body.find('"', begin) - begin);
}

}  // namespace

// A story that has ended early may have left one, which would repeat for ever.
void Clients::cancel_schedules() {
  for (const auto& [key, message] : cluster_.stored_messages())
    if (message->repeats()) insist({key}, {"DELETE", "/v1/messages/" + key + "/" + to_string(message->id)});
}

// Cancels a message before it is due, or replaces it by its name.
void Clients::withdraw_message(const std::string& key) {
  const Fields name{{"ringside-name", "reminder"}};
  Operation& first = history_.add({.kind = Operation::Kind::message, .key = key, .delay = 8s});
  const Call& sent = send(first, name);
  if (!sent.response.is_success()) return;
  sleep(between(rng_, 0s, 4s));
  first.promise = Operation::Promise::none;
  const Call& withdrawn = rng_.chance(1, 2) ? call({key}, {"DELETE", message_path(sent)})
                                            : send(history_.add({Operation::Kind::message, key}), name);
  if (withdrawn.response.is_success() &&
      now() < first.began + first.delay - clock_error(history_, withdrawn.span))
    first.promise = Operation::Promise::never_arrives;
}

// The timer fires for a message whose cancellation is still waiting for a locked row. The next message isn't due yet.
void Clients::cancel_when_due(const std::string& key) {
  Operation& first = history_.add({.kind = Operation::Kind::message, .key = key, .delay = 1s});
  const Call& sent = send(first);
  if (!sent.response.is_success()) return;
  first.promise = Operation::Promise::none;
  send(history_.add({.kind = Operation::Kind::message, .key = key, .delay = 5s}));
  sleep(first.began + 850ms - now());
  cluster_.server().obstacles[key] = keys::Obstacle::locked;
  start([this, key, path = message_path(sent)] { call({key}, {"DELETE", path}); });
  sleep(350ms);
  cluster_.server().obstacles.erase(key);
}

// If its first deliveries fail, the message misses some of its times.
void Clients::repeat_message(const std::string& key) {
  const Script script{.takes = 200ms, .failing_runs = rng_.chance(1, 2) ? 2 : 0};
  Operation& message =
      history_.add({.kind = Operation::Kind::message, .key = key, .script = script, .period = 1s});
  const Call& sent = send(message, {{"idempotency-key", key}});
  message.promise = Operation::Promise::none;
  if (!sent.response.is_success()) return;
  sleep(8s);
  insist({key}, {"DELETE", message_path(sent)});
  if (!history_.is_calm({message.began, now()})) return;

  std::vector<Time> delivered;
  for (const Run& run : history_.runs)
    if (run.operation == message.id && run.status == 200) delivered.push_back(run.span.begin);
  if (delivered.size() < (script.failing_runs == 0 ? 8 : 4))
    return report("period_missed", key, "a message has skipped some of 8 periods");
  // The second delivery may have waited for the first.
  const Time origin = sent.span.begin - clock_error(history_, sent.span);
  for (const Time at : std::span(delivered).subspan(2))
    if ((at - origin) % message.period > sent.span.end - origin + 100ms)
      return report("period_missed", key,
                    "the delivery at " + seconds(at) + " is not at a multiple of the period");
}

// The message goes on repeating while a turn cancels it. Only a turn that commits has an effect.
void Clients::cancel_in_turn(const std::string& key) {
  Operation& message = history_.add(
      {.kind = Operation::Kind::message, .key = key + "-to", .script = {.takes = 200ms}, .period = 500ms});
  const auto turn = [&](const HttpMessage& joined, int status) {
    const Script script{.takes = between(rng_, 0s, 1500ms), .status = status, .joined_calls = {joined}};
    const Call& served = route(history_.add({Operation::Kind::post, key, script}));
    return !served.has_failed() && served.response.status == status;
  };
  const HttpMessage order{"POST",
                          "/v1/send/" + message.key + "/" + std::to_string(message.id),
                          {{"ringside-name", "rent"}, {"ringside-every", "500ms"}}};
  const HttpMessage cancel{"DELETE", "/v1/messages/" + key + "/rent"};
  if (turn(order, 200) && turn(cancel, 500)) {
    if (!messages::outbox_of(cluster_.stored_row(key).parts))
      report("failed_turn_stored", key, "it has cancelled a message");
    message.script.failing_runs = rng_.chance(1, 2) ? 1 : 0;
    if (turn(cancel, 200)) {
      sleep(1s);  // the end of a delivery must not bring it back
      if (messages::outbox_of(cluster_.stored_row(key).parts))
        report("cancelled_message_stays", key, "it is still stored");
    }
  }
}

// A dead message does not block the next one. It is not sent again before its retry. Its schedule goes on.
void Clients::refuse_message(const std::string& key) {
  const Script script{.status = rng_.chance(1, 2) ? 302 : 409, .sends_to = {key + "-to"}, .sends_late = true};
  Operation& refused = history_.add({Operation::Kind::message, key, script});
  if (rng_.chance(1, 3)) refused.period = 1s;
  const Call& sent = send(refused);
  refused.promise = Operation::Promise::never_arrives;
  sleep(between(rng_, 0s, 2s));
  send(history_.add({Operation::Kind::message, key}));
  sleep(3s);
  if (refused.period > 0s && sent.response.is_success()) insist({key}, {"DELETE", message_path(sent)});
  if (!sent.response.is_success() || !history_.is_calm({refused.began, now()})) return;
  std::set<std::string> ids;
  for (const Run& run : history_.runs)
    if (run.operation == refused.id && !ids.insert(run.message_id).second)
      report("dead_message_sent", key, "a message that the app refuses has come again");
  if (ids.size() < (refused.period > 0s ? 2 : 1))
    report("period_missed", key, "a refused message has not come");
  if (refused.period > 0s) return;
  refused.script.status = 200;
  refused.promise = Operation::Promise::none;
  if (call({key}, {"POST", message_path(sent) + "/retry"}).response.is_success())
    refused.promise = Operation::Promise::arrives;
}

// A former owner's write reaches the store after the present owner has cached the row. It has three messages, which may
// be minutes old. The last one has had its effect, but the reply was lost. Its receipt may have expired, and those of
// the other two then displace it from the memory of the receiver.
void Clients::inherit_messages(const std::string& key) {
  if (!route(history_.add({Operation::Kind::post, key})).response.is_success()) return;
  const std::string receiver = key + "-to";
  const WallTime sent =
      std::chrono::floor<Millis>(std::chrono::system_clock::now() - between(rng_, 0s, 5min));
  std::vector<messages::MessageChange> messages;
  using enum Operation::Promise;
  for (const auto promise : {arrives, arrives, never_arrives}) {
    const Id id = history_.add({.kind = Operation::Kind::message, .key = receiver, .promise = promise}).id;
    messages.push_back({.message = messages::Message{.id = keys::delivery_id(sent, key, rng_),
                                                     .receiver = receiver,
                                                     .target = "/" + std::to_string(id),
                                                     .body = keys::Value::make(""),
                                                     .due = sent}});
  }
  cluster_.change_row(key, [&](keys::Write& write) {
    write.row.parts.set(messages::Outbox::with(messages::outbox_of(write.had), messages, sent));
  });
  cluster_.change_row(receiver, [&](keys::Write& write) {
    write.answers = {keys::receipt_of(messages.back().message->id, sent)};
  });
}

// Turns in quick succession send to more slow receivers than an outbox serves at once. Its alarm does not wait for them.
void Clients::fan_out(const std::string& key) {
  const Time began = now();
  for (int receivers = 0; receivers <= deliveries_of_outbox;) {
    Script script{.deliveries_take = 2s, .alarm = 500ms};
    for (int i = 0; i < 6; ++i) script.sends_to.push_back(key + "-to" + std::to_string(receivers++));
    start([this, key, script] { route(history_.add({Operation::Kind::post, key, script})); });
  }
  sleep(1s);
  start([this, key] { send(history_.add({Operation::Kind::message, key + "-other"})); });
  sleep(1s);
  if (!history_.is_calm({began, now()})) return;
  if (cluster_.stored_value(key + "-other").empty()) report("delivery_limit", key, "it delays another key");
  int deliveries = 0;
  bool has_rung = false;
  for (const Run& run : history_.runs) {
    const Operation& operation = history_.operation(run.operation);
    // A sleep may end late, when the first deliveries have made room for further ones.
    deliveries += operation.key.starts_with(key + "-to") && run.span.begin < began + 2s;
    has_rung |= operation.key == key && operation.kind == Operation::Kind::alarm;
  }
  if (deliveries != deliveries_of_outbox)
    report("delivery_limit", key, "its outbox has " + std::to_string(deliveries) + " deliveries at once");
  if (!has_rung) report("delivery_limit", key, "its alarm waits for the receivers of its messages");
}

// Many keys send to one that is busy. Only some deliveries of each member may wait in its queue.
void Clients::fan_in(const std::string& key) {
  const Time began = now();
  start([this, key] { route(history_.add({Operation::Kind::post, key, {.takes = 1s}})); });
  sleep(100ms);
  for (int i = 0; i < 19; ++i)  // a member shows 20 requests of a key
    start([this, key, i] {
      route(history_.add({Operation::Kind::post, key + "-from" + std::to_string(i), {.sends_to = {key}}}));
    });
  sleep(500ms);
  const std::string& shown = call({key}, {"GET", "/v1/keys/" + key}).response.body;
  int requests = 0, allowed = 0;
  for (std::size_t at = 0; (at = shown.find(R"("step":"turn")", at)) != shown.npos; ++at) ++requests;
  std::map<std::string, int> senders;  // at each member
  for (const Run& run : history_.runs)
    if (history_.operation(run.operation).key.starts_with(key + "-from"))
      allowed += ++senders[run.host] <= deliveries_to_key;
  if (requests > allowed && history_.is_calm({began, now()}))
    report("delivery_limit", key,
           std::to_string(requests) + " deliveries wait, not " + std::to_string(allowed));
}

}  // namespace ringside::simulator
