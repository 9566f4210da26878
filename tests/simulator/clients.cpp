#include "tests/simulator/clients.hpp"

#include "tests/simulator/app.hpp"

namespace ringside::simulator {
namespace {

using Kind = Operation::Kind;
using std::to_string;

// No queue gets long enough to excuse a failure. Reads have more room, so that they go on during a long turn.
constexpr int tasks_per_key = 3, reads_per_key = 20;
constexpr Time last_try = Plan::load_ends + 4 * healing_time;

}  // namespace

Clients::Clients(const Plan& plan, History& history, Cluster& cluster)
    : plan_(plan), history_(history), cluster_(cluster) {
  for (std::size_t i = 0; i < plan.keys; ++i)
    keys_.push_back("key" + to_string(i) + "-" + to_string(rng_.below(100)));
  for (const auto& [kind, feature] : features()) cluster.feature_work().push_back(feature.start(*this));
}

void Clients::begin_at(Time at, int count, const Task& story) {
  for (int i = 0; i < count; ++i)
    start([this, at, story, key = "story" + to_string(tasks_.size())] {
      sleep(at - now());
      story(*this, key);
    });
}

// A handover takes milliseconds, and some faults are short. So work that begins at random times seldom meets one.
void Clients::meet_faults() {
  bool follows_failure = false;
  for (const Fault& fault : plan_.faults) {
    if (fault.is_of_store()) begin_at(fault.at, 3, &Clients::contend);
    if (fault.kind == Fault::Kind::lost_replies)  // only some of them are lost
      for (int i = 1; i < 8; ++i) begin_at(fault.at + i * fault.lasts / 8, 3, &Clients::contend);
    if (fault.kind == Fault::Kind::lost_replies) begin_at(fault.at, 3, &Clients::write_alone);
    if (fault.is_planned() && plan_.has(Work::busy_keys)) {
      begin_at(fault.at - 200ms, 3, &Clients::keep_busy);
      begin_at(fault.at - 3 * plan_.store_latency - 6 * plan_.network.latency, 1, &Clients::begin_keys);
    }
    if (plan_.has(Work::long_turns)) {
      begin_at(fault.at - 500ms, 4, &Clients::span_move);
      if (fault.lasts < Plan::load_ends - fault.at) begin_at(fault.at + fault.lasts, 4, &Clients::span_move);
    }
    if (plan_.has(Work::state_calls)) begin_at(fault.at - calls_lead(), 3, &Clients::keep_calling);
    for (const auto& feature : cluster_.feature_work()) feature->meet(fault);
    if (plan_.has(Work::jobs))
      for (const auto story : {&Clients::limit_concurrency, &Clients::limit_rate})
        begin_at(fault.at - 2s, 1, story);
    follows_failure |= !fault.is_planned();
    if (follows_failure) continue;  // the remaining stories check only what a planned change promises
    if (plan_.has(Work::jobs))
      for (const auto story : {&Clients::stop_job, &Clients::watch_and_leave})
        begin_at(fault.at - 500ms, 3, story);
    if (plan_.has(Work::queues)) begin_at(fault.at - 1s, 2, &Clients::queue_across_move);
    if (plan_.has(Work::long_turns) && plan_.has(Work::calls_among_keys))
      begin_at(fault.at - 500ms, 3, &Clients::deadlock_across_move);
    if (plan_.has(Work::pin) || plan_.has(Work::learn)) begin_at(fault.at - 500ms, 12, &Clients::learn_twice);
    if (plan_.has(Work::pin) && plan_.has(Work::long_turns) && &fault == &plan_.faults.front())
      begin_at(fault.at - 1s, 3, &Clients::outlast_drain);
    if (RINGSIDE_DAPR && plan_.has(Work::actors)) begin_at(fault.at - 200ms, 6, &Clients::call_actor);
  }
}

void Clients::make_load() {
  for (const auto& feature : cluster_.feature_work()) feature->begin_load();
  if (plan_.has_only_sockets) return sleep(Plan::load_ends - now());
  meet_faults();
  if (plan_.faults.empty() && plan_.has(Work::timed_messages)) begin_at(now(), 1, &Clients::cancel_when_due);
  if (plan_.has(Work::jobs))
    for (const auto story : {&Clients::limit_concurrency, &Clients::limit_rate}) begin_at(now(), 1, story);
  for (const auto& feature : cluster_.feature_work()) feature->prepare_plan_keys();

  struct Choice {
    Task task;
    bool is_story;
    int most_per_key = tasks_per_key;
  };
  std::vector<Choice> choices;
  const auto offer = [&](bool is_planned, std::size_t weight, const Choice& choice) {
    if (is_planned) choices.insert(choices.end(), weight, choice);
  };
  offer(true, 40, {&Clients::post, false});
  offer(true, plan_.has(Work::few_writes) ? 200 : 40, {&Clients::get, false, reads_per_key});
  offer(plan_.has(Work::long_turns), plan_.has(Work::few_writes) ? 20 : 4, {&Clients::watch_job, true});
  offer(plan_.has(Work::queues), 2, {&Clients::queue_up, true});
  for (const auto task : {&Clients::write_in_reads, &Clients::overwrite_unseen,
                          &Clients::repeat_with_other_body, &Clients::upgrade})
    offer(plan_.has(Work::odd_turns), 1, {task, true});
  offer(plan_.has(Work::obstructed_rows), 2, {&Clients::obstruct_row, true});
  for (const auto task : {&Clients::contend, &Clients::repeat_after_rival})
    offer(plan_.has(Work::rivals), 3, {task, true});
  offer(plan_.has(Work::little_memory), 1, {&Clients::fill_memory, true});
  for (const auto& feature : cluster_.feature_work())
    for (const Task& task : feature->stories()) offer(true, 1, {task, true});
  offer(plan_.has(Work::repeats), 15, {&Clients::repeat, false});
  offer(plan_.has(Work::state_calls), 15, {&Clients::read_and_put, false});
  offer(plan_.has(Work::messages), 10, {&Clients::send_message, false});
  offer(plan_.has(Work::erasure), 2, {&Clients::erase, true});
  offer(plan_.has(Work::expiry), 2, {&Clients::expire, true});
  offer(plan_.has(Work::pin), 4, {&Clients::pin, true});
  offer(plan_.has(Work::pin), 8, {&Clients::crowd, true});
  offer(plan_.has(Work::learn), 4, {&Clients::learn, true});
  for (const auto task : {&Clients::withdraw_message, &Clients::repeat_message, &Clients::cancel_in_turn,
                          &Clients::refuse_message, &Clients::inherit_messages})
    offer(plan_.has(Work::timed_messages), 1, {task, true});
  for (const auto task : {&Clients::fan_out, &Clients::fan_in})
    offer(plan_.has(Work::messages), 1, {task, true});
  for (const auto task : {&Clients::stop_job, &Clients::exhaust_job, &Clients::compensate_job,
                          &Clients::limit_job, &Clients::pause_path, &Clients::watch_and_leave})
    offer(plan_.has(Work::jobs), 1, {task, true});

  for (; now() < Plan::load_ends; sleep(between(rng_, 0s, Duration(2s) / plan_.tasks_a_second))) {
    const Choice choice = choices[rng_.below(choices.size())];
    const std::string key = choice.is_story ? "story" + to_string(tasks_.size()) : any_key();
    if (busy_[key] >= choice.most_per_key) continue;
    ++busy_[key];
    start([this, choice, key] {
      choice.task(*this, key);
      --busy_[key];
    });
  }
}

void Clients::start(std::function<void()> task) {
  tasks_.push_back(&spawn(std::move(task)));
}

void Clients::await_work() {
  for (std::size_t i = 0; i < tasks_.size(); ++i)
    Scheduler::get().join(*tasks_[i]);  // a task may start others
}

const Call* Clients::try_all_keys() {
  for (const std::string& key : keys_)
    for (const Kind kind : {Kind::get, Kind::post, Kind::get}) {
      const Script script{.writes = kind == Kind::get ? Script::Writes::nothing : Script::Writes::by_header};
      if (const Call& tried = route(history_.add({kind, key, script}), "", {}, 20s);
          !tried.response.is_success())
        return &tried;
    }
  return nullptr;
}

void Clients::report(std::string check, const std::string& key, std::string text) {
  history_.violations.push_back({std::move(check), key, now(), std::move(text)});
}

// --- requests

Call& Clients::call(Call about, const HttpMessage& request, Duration max_wait) {
  const Host& entry = cluster_.entry(about.entry);
  about.entry = entry.name;
  const std::uint16_t port = request.target.starts_with("/v1/")     ? api_port
                             : request.target.starts_with("/v1.0/") ? dapr_port
                                                                    : ingress_port;
  return history_.call(std::move(about), {entry.ip, port}, request, max_wait);
}

Call& Clients::insist(const Call& about, const HttpMessage& request) {
  for (;; sleep(500ms))
    if (Call& tried = call(about, request); !tried.has_failed() || now() > last_try) return tried;
}

Call& Clients::route(const Operation& operation, std::string prefix, Fields fields, Duration max_wait) {
  if (prefix.empty()) prefix = operation.id % 2 == 0 ? "/v1/route/" : "/keys/";
  return call({operation.key, operation.id},
              {operation.kind == Kind::get ? "GET" : "POST",
               prefix + operation.key + "/" + to_string(operation.id), std::move(fields)},
              max_wait);
}

Call& Clients::send(Operation& message, Fields fields) {
  if (message.delay > 0s) fields["ringside-delay"] = to_string(message.delay / 1ms) + "ms";
  if (message.period > 0s) fields["ringside-every"] = to_string(message.period / 1ms) + "ms";
  const HttpMessage request{"POST", "/v1/send/" + message.key + "/" + to_string(message.id), fields};
  const bool repeats = fields.contains("idempotency-key");
  Call& sent = repeats ? insist({message.key}, request) : call({message.key}, request);
  if (sent.response.is_success() || !repeats) message.promise = sent.promise();
  return sent;
}

Script Clients::draw_script() {
  const Duration longest = sometimes(Work::long_turns, plan_.has(Work::few_writes) ? 2 : 10) ? 3000ms : 20ms;
  Script script{.takes = between(rng_, 0s, longest)};
  if (sometimes(Work::state_calls, 5)) script.writes = Script::Writes::by_call;
  if (sometimes(Work::failing_turns, 5)) script.status = 500;
  if (sometimes(Work::calls_among_keys, 5)) script.calls = any_key();
  if (sometimes(Work::alarms, 5)) script.alarm = Millis(1 + rng_.below(4000));
  while (sometimes(Work::messages, 4)) {
    const std::string& receiver = any_key();
    script.sends_to.insert(script.sends_to.end(), 1 + rng_.below(2), receiver);
  }
  script.sends_late = sometimes(Work::messages, 2);
  script.uses_effects = rng_.chance(1, 2);
  return script;
}

// --- work for the plan's keys

void Clients::post(const std::string& key) {
  Operation& operation = history_.add({Kind::post, key, draw_script()});
  for (const auto& feature : cluster_.feature_work()) feature->extend_post(operation);
  route_or_leave(operation);
}

void Clients::route_or_leave(const Operation& operation) {
  if (sometimes(Work::leaving_clients, 10))
    route(operation, "", {}, between(rng_, 0s, 50ms)).client_left = true;
  else
    route(operation);
}

void Clients::get(const std::string& key) {
  const Duration longest = sometimes(Work::long_turns, 20) ? 1000ms : 20ms;
  route_or_leave(history_.add({Kind::get, key, {between(rng_, 0s, longest), Script::Writes::nothing}}));
}

// One repeat meets the first request, and one comes much later.
void Clients::repeat(const std::string& key) {
  const Operation& operation = history_.add({Kind::post, key, draw_script()});
  const auto send_once = [this, &operation] {
    route(operation, "", {{"idempotency-key", to_string(operation.id)}});
  };
  for (const Duration latest : {30ms, 8000ms})
    if (rng_.chance(1, 2))
      start([=, this] {
        sleep(between(rng_, 0s, latest));
        send_once();
      });
  send_once();
}

const Call& Clients::read_state(const std::string& key) {
  const Id read = history_.add({Kind::state_get, key, {.writes = Script::Writes::nothing}}).id;
  return call({key, read}, {"GET", "/v1/state/" + key});
}

// A change from outside would void a running turn, so the PUT has keys of its own.
void Clients::read_and_put(const std::string& key_with_turns) {
  if (rng_.chance(1, 2))
    put_after_read("put-" + key_with_turns);
  else
    read_state(key_with_turns);
}

void Clients::put_after_read(const std::string& key) {
  const std::string target = "/v1/state/" + key;
  const Call& got = read_state(key);
  if (got.has_failed()) return;

  const Id put = history_.add({Kind::state_put, key}).id;
  Run& run = history_.add(Run{put, "", id_in(got.response.body)});
  run.span.end = now();
  run.status = 200;
  const Fields condition =
      run.saw == 0 ? Fields{{"if-none-match", "*"}} : Fields{{"if-match", got.response.field("etag")}};
  HttpMessage& response = call({key, put}, {"PUT", target, condition, to_string(run.id)}).response;
  if (response.is_success()) response.body = to_string(run.id);  // as the app would respond
}

void Clients::send_message(const std::string& key) {
  Operation& message = history_.add({Kind::message, key, {between(rng_, 0s, 20ms)}});
  if (sometimes(Work::timed_messages, 3)) message.delay = Millis(1 + rng_.below(5000));
  send(message, sometimes(Work::repeats, 2) ? Fields{{"idempotency-key", to_string(message.id)}} : Fields{});
}

}  // namespace ringside::simulator
