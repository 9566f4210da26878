// Stories about the turns of a key, and about its row in the store. A story ends at a step whose result is unknown.
#include <algorithm>

#include "daemon/worker/state/stored_response.hpp"
#include "tests/simulator/app.hpp"
#include "tests/simulator/checks.hpp"
#include "tests/simulator/clients.hpp"

namespace ringside::simulator {
namespace {

// The store's id of a POST that has its operation's id as the Idempotency-Key, and is sent to /keys/.
keys::RepeatId stored_id_of(const Operation& operation) {
  const std::string name = std::to_string(operation.id), target = "/keys/" + operation.key + "/" + name;
  http::RequestHead head;
  head.method = "POST";
  head.target = target;
  head.fields.push_back({"idempotency-key", name});
  return worker::repeat_id(head, operation.key);
}

Fields repeatable(const Operation& operation) {
  return {{"idempotency-key", std::to_string(operation.id)}};
}

// Changes the key as another member would that takes itself for the owner. Returns the row that it has replaced.
keys::Row write_as_rival(Cluster& cluster, const std::string& key,
                         const std::vector<keys::RepeatId>& answered = {}, std::size_t bytes = 1) {
  const WallTime time = std::chrono::floor<Millis>(std::chrono::system_clock::now());
  const keys::Row old = cluster.stored_row(key);
  cluster.change_row(key, [&](keys::Write& write) {
    write.row.value = keys::Value::make(std::string(bytes, 'x'));
    write.row.value_version = write.row.version;
    for (const keys::RepeatId id : answered) write.answers.push_back(keys::erased({id, "", time + 1h}));
  });
  return old;
}

HttpMessage put_over(const std::string& key, keys::Version version, std::string value) {
  return {"PUT", "/v1/state/" + key, {{"if-match", '"' + to_string(version) + '"'}}, std::move(value)};
}

}  // namespace

void Clients::erase(const std::string& key) {
  const std::string value = "/v1/state/" + key;
  std::vector<std::string> targets{value};
  for (const auto& feature : cluster_.feature_work())
    if (std::string target = feature->erased_target(key); !target.empty())
      targets.push_back(std::move(target));
  for (const std::string& target : targets)
    if (!call({key}, {"PUT", target, {{"content-type", "text/plain"}}, "secret"}).response.is_success())
      return;
  sleep(between(rng_, 0s, 5s));
  const Call& erasure = call({key}, {"POST", value + "?erase=true"});
  if (!erasure.response.is_success()) return;
  for (const std::string& target : targets) {
    sleep(between(rng_, 0s, 3s));
    if (const Call& read = call({key}, {"GET", target}); read.response.is_success())
      report_outdated(history_, read, "the erasure");
  }
}

void Clients::expire(const std::string& key) {
  const Call& put = call({key}, {"PUT", "/v1/state/" + key, {{"ringside-state-ttl", "4s"}}, "brief"});
  if (!put.response.is_success()) return;
  for (int i = 0; i < 3; ++i) {
    sleep(between(rng_, 0s, 4s));
    const Call& read = call({key}, {"GET", "/v1/state/" + key});
    const Duration error = clock_error(history_, read.span);
    if (read.response.status == 404 && read.span.end < put.span.begin + 4s - error)
      report_outdated(history_, read, "the PUT");
    if (read.response.is_success() && read.span.begin > put.span.end + 4s + error)
      report("expired_value_read", key, "a value with a TTL of 4 s is still there");
  }
}

// Requests queue behind a long turn. They run in their order, and reads that follow each other run together.
void Clients::queue_up(const std::string& key) {
  using Kind = Operation::Kind;
  constexpr int length = 6;
  const Duration gap = 20 * plan_.network.latency + 5ms;  // more than the way to the owner takes
  const Time began = now();
  std::vector<const Operation*> queue;
  std::vector<Thread*> clients;
  for (int i = 0; i < length; ++i, sleep(gap)) {
    const bool reads = rng_.chance(1, 2);
    Operation& operation =
        history_.add({reads ? Kind::get : Kind::post, key, {i == 0 ? length * gap + 150ms : 20ms}});
    if (reads) operation.script.writes = Script::Writes::nothing;
    operation.may_fail = operation.script.is_invalid = rng_.chance(1, 8);
    const Fields fields = rng_.chance(1, 2) ? repeatable(operation) : Fields{};
    queue.push_back(&operation);
    clients.push_back(&spawn([this, &operation, fields] { route(operation, "/keys/", fields); }));
  }
  for (Thread* client : clients) Scheduler::get().join(*client);
  if (!history_.is_undisturbed({began, now()})) return;

  Time reads_end = forever, last_end{};  // of the first read in the present turn; of all requests so far
  Time turn_begins{};
  for (const Operation* operation : queue) {
    if (cluster_.server().looked_up.contains(stored_id_of(*operation)))
      return report("needless_read", key, "the store was asked for the response to a new Idempotency-Key");
    const auto run = std::ranges::find(history_.runs, operation->id, &Run::operation);
    if (run == history_.runs.end()) return report("turns_out_of_order", key, "a request has had no turn");
    const bool shares = operation->kind == Kind::get && reads_end != forever;
    if (!shares) {
      turn_begins = last_end;
      reads_end = operation->kind == Kind::get ? run->span.end : forever;
    }
    if (run->span.begin < turn_begins || run->span.begin > reads_end)
      return report("turns_out_of_order", key, "run " + std::to_string(run->id) + " is not in its turn");
    last_end = std::max(last_end, run->span.end);
  }
}

// Several GET requests see one value, and each changes it in one of the three ways.
void Clients::write_in_reads(const std::string& key) {
  using enum Script::Writes;
  const Time began = now();
  std::vector<Thread*> clients;
  for (int i = 0; i < 4; ++i) {
    Script script{between(rng_, 0s, 40ms), std::array{by_header, by_call, nothing}[rng_.below(3)]};
    if (script.writes == nothing) script.calls = key;
    script.call_writes = true;
    clients.push_back(&spawn([=, this] { route(history_.add({Operation::Kind::get, key, script})); }));
  }
  for (Thread* client : clients) Scheduler::get().join(*client);
  if (!history_.is_undisturbed({began, now()})) return;
  for (Id id = id_in(cluster_.stored_value(key)); id != 0; id = history_.run(id).saw) {
    const Id caller = history_.operation(history_.run(id).operation).parent;
    if (caller != 0 && history_.run(caller).saw != history_.run(id).saw)
      report("lost_write", key, "a call of run " + std::to_string(caller) + " has replaced a newer value");
  }
}

// A response cannot replace a value that was too large for the request.
void Clients::overwrite_unseen(const std::string& key) {
  const Call& put = call({key}, {"PUT", "/v1/state/" + key, {}, std::string(5000, 'x')});
  if (!put.response.is_success()) return;
  if (route(history_.add({.kind = Operation::Kind::post, .key = key, .may_fail = true}))
          .response.is_success())
    report("lost_write", key, "a response has replaced a value that the app has not seen");
}

void Clients::repeat_with_other_body(const std::string& key) {
  Operation& operation = history_.add({Operation::Kind::post, key});
  if (!route(operation, "/keys/", repeatable(operation)).response.is_success()) return;
  const HttpMessage other{"POST", "/keys/" + key + "/" + std::to_string(operation.id), repeatable(operation),
                          "x"};
  const Call& repeated = call({.key = key, .may_fail = true}, other);
  if (repeated.response.is_success() ||
      (history_.is_undisturbed(repeated.span) && repeated.response.status != 422))
    report("wrong_response", key, "a repeat with another body has got " + repeated.response.outcome());
}

// The app accepts a WebSocket with a new value, and closes it while the value is being stored.
void Clients::upgrade(const std::string& key) {
  const Operation& operation = history_.add({Operation::Kind::get, key});
  const Call& opened = route(operation, "", {{"connection", "upgrade"}, {"upgrade", "websocket"}});
  if (opened.response.status == 101 && cluster_.stored_value(key).empty())
    report("lost_write", key, "the value of an accepted upgrade is not stored");
}

// The row is locked or rejected while requests change and read it. A short lock only delays them.
void Clients::obstruct_row(const std::string& key) {
  const bool is_short = rng_.chance(1, 2);
  const auto obstacle = is_short || rng_.chance(1, 2) ? keys::Obstacle::locked : keys::Obstacle::rejected;
  cluster_.server().obstacles[key] = obstacle;
  for (int i = 0; i < (is_short ? 1 : 4); ++i) {
    Operation& operation = history_.add({.kind = Operation::Kind::post, .key = key, .may_fail = !is_short});
    if (i % 2 == 1) {
      operation.kind = Operation::Kind::get;
      operation.script = {between(rng_, 0s, 300ms), Script::Writes::nothing};
    }
    start([this, &operation] { route(operation); });
  }
  sleep(between(rng_, 0s, is_short ? 400ms : 3000ms));
  cluster_.server().obstacles.erase(key);
}

// A rival changes the row while the owner reads or writes it. A conditional PUT is refused only for a true reason.
void Clients::contend(const std::string& key) {
  write_as_rival(cluster_, key);
  for (int round = 0; round < 8 && now() < Plan::load_ends; ++round) {
    const keys::Version before = cluster_.stored_row(key).value_version;
    const keys::Version named = rng_.chance(1, 4) ? before.next(rng_) : before;
    const Call* first = nullptr;
    const std::string value = "round " + std::to_string(round);
    Thread& client = spawn([&] { first = &call({key}, put_over(key, named, value)); });
    do cluster_.server().await_statement(key, 500ms);
    while (first == nullptr && cluster_.stored_row(key).value_version == named && rng_.chance(7, 8));

    const bool was_stored = write_as_rival(cluster_, key).value->bytes() == value;
    const keys::Version latest = cluster_.stored_row(key).value_version;
    const bool rejects = was_stored && rng_.chance(1, 2);
    if (rejects) cluster_.server().obstacles[key] = keys::Obstacle::rejected;
    const Call& second = call({.key = key, .may_fail = rejects}, put_over(key, latest, "second"));
    if (second.response.status == 412 && cluster_.stored_row(key).value_version == latest)
      report("outdated_condition", key, "a PUT has named the stored version, and has got 412");
    Scheduler::get().join(client);
    cluster_.server().obstacles.erase(key);

    const bool is_refused =
        first->response.status == 412 || first->response.field("ringside-error") == "state_not_stored";
    if (was_stored && is_refused)
      report("refused_request_stored", key, "a PUT was stored, and has got " + first->response.outcome());
  }
}

// A key has more stored responses than are read with its row. A rival adds one while the owner lists them.
void Clients::repeat_after_rival(const std::string& key) {
  const Time began = now();
  const Script script{.writes = Script::Writes::nothing};
  std::vector<keys::RepeatId> many(2 * limits::response_ids_read);
  for (keys::RepeatId& id : many) id.low = rng_.next();
  write_as_rival(cluster_, key, many);
  const Operation& fresh =
      history_.add({.kind = Operation::Kind::post, .key = key, .script = script, .has_rival = true});
  Thread& client = spawn([&] { route(fresh, "/keys/", repeatable(fresh)); });
  for (int i = 0; i < 2; ++i) cluster_.server().await_statement(key, 2s);  // the row, and the list

  const Operation& answered =
      history_.add({.kind = Operation::Kind::post, .key = key, .script = script, .may_fail = true});
  write_as_rival(cluster_, key, {stored_id_of(answered)});
  call({key}, put_over(key, keys::Version().next(rng_), "never"));  // the owner reads the row again
  Scheduler::get().join(client);
  route(answered, "/keys/", repeatable(answered));
  if (history_.is_undisturbed({began, now()}) &&
      std::ranges::count(history_.runs, answered.id, &Run::operation) > 0)
    report("repeat_ran", key, "the app has got a request whose response was stored");
}

// Two such values exceed state.memory.
void Clients::fill_memory(const std::string& key) {
  write_as_rival(cluster_, key, {}, Plan::little_memory * 6 / 10);
  get(key);
}

// One client starts a long job, and another one polls for its result.
void Clients::watch_job(const std::string& key) {
  const Operation& job = history_.add({Operation::Kind::post, key, {between(rng_, 1s, 6s)}});
  Thread& starter = spawn([&] { route(job); });
  while (!Scheduler::get().join(starter, now() + between(rng_, 0s, 2s))) read_state(key);
  read_state(key);
}

// Two writers and a reader keep the key in short turns for half a second.
void Clients::keep_busy(const std::string& key) {
  for (const auto kind : {Operation::Kind::post, Operation::Kind::post, Operation::Kind::get})
    start([=, this, end = now() + 500ms] {
      const auto writes = kind == Operation::Kind::get ? Script::Writes::nothing : Script::Writes::by_header;
      while (now() < end)
        if (route(history_.add({kind, key, {between(rng_, 20ms, 60ms), writes}})).has_failed()) return;
    });
}

// New keys get their first value at short intervals, so that a change of the ring finds some rows being read.
void Clients::begin_keys(const std::string& prefix) {
  for (int i = 0; i < 20; ++i, sleep((plan_.store_latency + 2 * plan_.network.latency) / 6))
    start([this, key = prefix + "-" + std::to_string(i)] {
      const HttpMessage read{"GET", "/v1/state/" + key};
      start([=, this] {
        sleep(between(rng_, 0s, 3 * plan_.store_latency));
        call({key}, read);
      });
      const Call& put = call({key}, {"PUT", read.target, {}, "first"});
      if (!put.response.is_success()) return;
      if (const Call& after = call({key}, read); after.response.status == 404)
        report_outdated(history_, after, "the PUT");
    });
}

// A member whose write has lost its reply must recognise that write in the store. It soon leaves the ring for its
// trouble with the store, and from then on another member may really change the key. So this story only writes at
// the very start of the fault.
void Clients::write_alone(const std::string& key) {
  const Time began = now();
  for (int i = 0; i < 8; ++i) {
    const Call& post = route(history_.add({Operation::Kind::post, key}));
    const auto renews = [](const Fault& fault) { return fault.kind == Fault::Kind::renewal; };
    if (history_.ring_changes.back().first > began - 5s || history_.has_failure_of_members(post.span) ||
        history_.has_fault(post.span, renews))
      return;
    if (post.response.body.find("another member has changed") != std::string::npos)
      return report("wrong_error", key,
                    post.request + " blames another member, and the key has had one owner");
  }
}

}  // namespace ringside::simulator
