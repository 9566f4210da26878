#include "tests/simulator/app.hpp"

#include <array>

namespace ringside::simulator {

using std::to_string;

Handler::Handler(History& history, Operation& operation, const HttpMessage& request)
    : history_(history),
      operation_(operation),
      chain_(request.field("ringside-call-chain")),
      run_(history.add(Run{operation.id, process_.host.name, id_in(request.field("ringside-state")),
                           request.field("ringside-message-id"), request.field("ringside-attempt")})) {}

HttpMessage Handler::respond() {
  Script& script = operation_.script;
  const Duration before_calls = between(process_.chance, 0s, script.takes);
  sleep(before_calls);
  const bool calls_worked = make_calls();
  sleep(script.takes - before_calls);

  // A failure names a value and an alarm too, which ringside must not store.
  HttpMessage response{.body = to_string(script.writes == Script::Writes::nothing ? run_.saw : run_.id),
                       .status = !calls_worked || script.failing_runs-- > 0 ? script.failure : script.status};
  if (script.writes == Script::Writes::by_header) response.fields["ringside-state"] = to_string(run_.id);
  if (script.alarm > 0s) response.fields["ringside-alarm"] = to_string(script.alarm / 1ms) + "ms";
  if (script.retry_after > 0s) response.fields["retry-after"] = to_string(script.retry_after / 1s);
  if (!effects_.empty()) response.fields["ringside-effects"] = "[" + effects_.substr(1) + "]";
  if (script.after_response) spawn([self = *this]() mutable { self.operation_.script.after_response(self); });
  if (script.sends_late)
    spawn([self = *this]() mutable {
      Rng& rng = self.process_.chance;
      sleep(between(rng, 1us, rng.chance(1, 2) ? 100us : 50ms));  // it races with the response or the commit
      self.send_to(self.operation_.key);
    });
  run_.status = response.status;
  if (script.is_invalid) {
    response.fields["ringside-alarm"] = "tomorrow";
    response.body.clear();
    run_.status = 502;
  }
  run_.span.end = now();
  return response;
}

// Returns whether all calls that are part of the turn have joined it.
bool Handler::make_calls() {
  const Script& script = operation_.script;
  const std::string &key = operation_.key, id = to_string(run_.id);
  if (!script.calls.empty()) call_key(script.calls);
  for (const std::string& receiver : script.sends_to)
    if (!send_to(receiver, script.uses_effects)) return false;
  for (const HttpMessage& request : script.joined_calls)
    if (!joins(request)) return false;
  if (script.further_calls && !script.further_calls(*this)) return false;
  return script.writes != Script::Writes::by_call || joins({"PUT", "/v1/state/" + key, {}, id});
}

// A call changes another key, which may read its caller's key in turn.
void Handler::call_key(const std::string& key) {
  const bool comes_back = key == operation_.key || operation_.parent != 0;
  const bool reads = comes_back && !operation_.script.call_writes;
  Operation& called = history_.add({.kind = reads ? Operation::Kind::get : Operation::Kind::post,
                                    .key = key,
                                    .parent = run_.id,
                                    .has_turn = !comes_back,
                                    .may_fail = may_be_outdated()});
  if (reads)
    called.script.writes = Script::Writes::nothing;
  else if (!comes_back && process_.chance.chance(1, 2))
    called.script.calls = operation_.key;
  else if (!comes_back)
    called.script.sends_to = operation_.script.sends_to;  // these belong to the inner turn
  call({key, called.id}, {reads ? "GET" : "POST", "/v1/route/" + key + "/" + to_string(called.id)});
}

bool Handler::send_to(const std::string& receiver, bool by_effect) {
  const Script script{.takes = operation_.script.deliveries_take + between(process_.chance, 0s, 10ms),
                      .failing_runs = process_.chance.chance(1, 10) ? 1 : 0,
                      .failure = std::array{404, 408, 429, 500}[process_.chance.below(4)]};
  Operation& message = history_.add({Operation::Kind::message, receiver, script, run_.id});
  // Slow messages share a queue. Each of the others has its own, because the first segment of its path is its id.
  const std::string path = (operation_.script.deliveries_take > 0s ? "/slow/" : "/") + to_string(message.id);
  if (by_effect) {
    effects_ += R"(,{"send":")" + receiver + R"(","path":")" + path + R"("})";
    message.promise = Operation::Promise::arrives;
    return true;
  }
  const Call& sent = call({operation_.key}, {"POST", "/v1/send/" + receiver + path});
  message.promise = sent.promise();
  return sent.response.is_success();
}

bool Handler::joins(HttpMessage request) {
  return call({.key = operation_.key, .may_fail = may_be_outdated() || operation_.script.may_be_aborted},
              std::move(request))
             .response.status == 202;
}

const Call& Handler::call(Call about, HttpMessage request) {
  about.entry = run_.host;
  about.caller = run_.id;
  request.fields["ringside-call-chain"] = chain_;
  return history_.call(std::move(about), {loopback_ip, api_port}, request);
}

namespace {

// The name of a method is the id of its operation. Other requests activate or deactivate an actor.
HttpMessage handle_actors(History& history, const HttpMessage& request, Id id) {
  const std::string &host = Scheduler::current()->process.host.name, type = actor_type_of(host);
  if (request.target == "/dapr/config") return {.body = R"({"entities":[")" + type + R"("]})", .status = 200};
  if (!request.target.starts_with("/actors/" + type + "/"))
    history.violations.push_back({"wrong_actor_type", "", now(), request.target + " came to " + host});
  return id == 0 ? HttpMessage{.status = 200} : Handler(history, history.operation(id), request).respond();
}

// Alarms fail only during the load, so that the last pause ends in time.
Script script_of_alarm() {
  Rng& rng = Scheduler::current()->process.chance;
  if (now() > Plan::load_ends || rng.chance(4, 5)) return {};
  return {.status = rng.chance(1, 2) ? 302 : 500};
}

// The values of a key only grow, so a lower one is from before the turn.
void check_sender_is_stored(History& history, Cluster& cluster, const Operation& message) {
  const std::string& sender = history.operation(history.run(message.parent).operation).key;
  if (id_in(cluster.stored_value(sender)) < message.parent)
    history.violations.push_back(
        {"unsent_message_arrived", sender, now(),
         "run " + to_string(message.parent) + " is not stored, and its message has come"});
}

HttpMessage handle(History& history, Cluster& cluster, const HttpMessage& request) {
  const std::string& target = request.target;
  const std::string key = request.field("ringside-key"), last = target.substr(target.rfind('/') + 1);
  if (target == "/") return {.status = 200};
  if (target == "/dapr/config" || target.starts_with("/actors/"))
    return handle_actors(history, request, id_in(last));
  for (const auto& feature : cluster.feature_work())
    if (auto response = feature->handle(request)) return std::move(*response);
  if (target.starts_with("/learn/new/"))
    return {.fields = {{"location", "/learn/keys/" + last}},
            .body = Scheduler::current()->process.host.name,
            .status = 201};
  Operation& operation = target == "/alarm" ? history.add({Operation::Kind::alarm, key, script_of_alarm()})
                                            : history.operation(id_in(last));
  if (operation.key != key)
    history.violations.push_back({"wrong_key", operation.key, now(), target + " came for " + key});
  if (operation.kind == Operation::Kind::message && operation.parent != 0)
    check_sender_is_stored(history, cluster, operation);
  HttpMessage response = Handler(history, operation, request).respond();
  if (operation.script.ends != Script::Ends::nothing) {
    cluster.crash(Scheduler::current()->process.host, operation.script.ends == Script::Ends::app_and_daemon);
    sleep(1ms);
    return {.status = 500};  // the member was spared
  }
  if (request.fields.contains("upgrade")) {
    response.status = 101;
    response.fields.insert({{"connection", "upgrade"}, {"upgrade", "websocket"}});
  }
  return response;
}

}  // namespace

std::string actor_type_of(const std::string& member) {
  return member.front() % 2 == 0 ? "Even" : "Odd";
}

void run_app(History& history, Cluster& cluster) {
  serve_http(app_port, std::bind_front(handle, std::ref(history), std::ref(cluster)));
}

}  // namespace ringside::simulator
