// Stories about the rules of config/guide/concepts/jobs.md. Each has new keys, and ends at the first step whose result is unknown.
#include <algorithm>

#include "daemon/messages/model/outbox.hpp"
#include "tests/simulator/clients.hpp"

namespace ringside::simulator {
namespace {

std::vector<const Run*> runs_of(const History& history, const Operation& operation) {
  std::vector<const Run*> found;
  for (const Run& run : history.runs)
    if (run.operation == operation.id) found.push_back(&run);
  return found;
}

bool comes_true(Duration max_wait, const std::function<bool()>& condition) {
  for (const Time deadline = now() + max_wait; now() < deadline; sleep(max_wait / 200))
    if (condition()) return true;
  return false;
}

bool has_dead(Cluster& cluster, const std::string& key) {
  const messages::OutboxPtr outbox = messages::outbox_of(cluster.stored_row(key).parts);
  return outbox && outbox->dead > 0;
}

// The queues few:* have this concurrency, and slow:* this time between two jobs (cluster.cpp).
constexpr std::size_t few_at_once = 2, limited_jobs = 20;
constexpr Duration slow_interval = 500ms, limited_jobs_time = 30s;

// The finished runs of the keys that begin with this prefix, in the order in which they began.
std::vector<Span> finished_runs(History& history, const std::string& prefix) {
  std::vector<Span> found;
  for (const Run& run : history.runs)
    if (const Operation& operation = history.operation(run.operation);
        run.status != 0 && operation.kind == Operation::Kind::message && operation.key.starts_with(prefix))
      found.push_back(run.span);
  return found;
}

// Counts the members that are hit by such faults during the span, or shortly before it. Each fault counts one more, for
// the members that it has cut off from those.
std::size_t members_hit(const History& history, Span span, const std::function<bool(const Fault&)>& is_such) {
  std::size_t count = 0;
  for (const History::Played& each : history.faults)
    if (is_such(each.fault) && span.overlaps({each.span.begin, each.span.end + healing_time}))
      count += 1 + each.fault.members.count();
  return count;
}

// 02:30 in Berlin, by the rule of the EU and without tzdata. That time is skipped in March, and occurs twice in October.
Duration half_past_two(std::chrono::sys_days day) {
  using namespace std::chrono;
  const year of_day = year_month_day(day).year();
  const sys_days spring(of_day / March / Sunday[last]), autumn(of_day / October / Sunday[last]);
  return day.time_since_epoch() + (day == spring ? 60min : day > spring && day <= autumn ? 30min : 90min);
}

}  // namespace

// The job has the name "job" in the outbox of `key`, and is for that key or for another. Null: the send has failed.
Operation* Clients::send_job(const std::string& key, Script script, Fields fields) {
  Operation& job =
      history_.add({Operation::Kind::message, rng_.chance(1, 2) ? key : key + "-to", std::move(script)});
  fields["ringside-name"] = "job";
  const HttpMessage request{"POST", "/v1/send/" + job.key + "/" + std::to_string(job.id), fields};
  const Operation& turn = history_.add({Operation::Kind::post, key, {.joined_calls = {request}}});
  return route(turn).response.is_success() ? &job : nullptr;
}

void Clients::stop_job(const std::string& key) {
  Operation* const job =
      send_job(key, {.takes = 5s, .writes = Script::Writes::by_call, .may_be_aborted = true});
  if (job == nullptr || !comes_true(5s, [&] { return !runs_of(history_, *job).empty(); })) return;
  const Run& run = *runs_of(history_, *job).front();
  sleep(between(rng_, 0s, 1s));
  const std::string path = "/v1/messages/" + key + "/job";
  const Call& shown = call({.key = key, .may_fail = true}, {"GET", path});
  const Call& cancelled = call({key}, {"DELETE", path});
  const bool is_in_time = cancelled.response.is_success() && now() < run.span.begin + 3s;
  sleep(5s);
  if (!is_in_time || history_.has_failure({job->began, now()})) return;
  job->promise = Operation::Promise::never_arrives;
  if (shown.response.body.find(R"("state":"running")") == std::string::npos)
    report("wrong_job_state", job->key, "a running job is shown as " + shown.response.body);
}

// The sender hears of the death once. Two operators then retry the job at the same time.
void Clients::exhaust_job(const std::string& key) {
  Operation& notice = history_.add({Operation::Kind::message, key});
  Operation* const job =
      send_job(key, {.status = rng_.chance(1, 2) ? 404 : 503, .retry_after = 3s},
               {{"ringside-max-attempts", "2"}, {"ringside-on-dead", "/" + std::to_string(notice.id)}});
  if (job == nullptr) return;
  notice.promise = Operation::Promise::arrives;
  if (!comes_true(10s, [&] { return has_dead(cluster_, key); })) return;
  const auto runs = runs_of(history_, *job);
  if (history_.is_undisturbed({job->began, now()}) &&
      (runs.size() != 2 || runs[1]->attempt != "2" || runs[1]->span.begin < runs[0]->span.end + 2900ms))
    report("wrong_attempts", job->key, "the job has not had two attempts with Retry-After between them");
  const auto is_heard = [&] {
    return history_.run(id_in(cluster_.stored_value(key))).operation == notice.id;
  };
  if (!comes_true(10s, is_heard)) return;  // a retry would withdraw the notice
  job->script.status = 200;
  notice.period = 1h;  // after a failure the job may die again, which is another notice
  for (int i = 0; i < 2; ++i)
    start([this, key, job] {
      sleep(between(rng_, 0s, 20 * plan_.store_latency));
      const Call& retried =
          call({.key = key, .may_fail = true}, {"POST", "/v1/messages/" + key + "/job/retry"});
      sleep(5s);
      if (retried.response.is_success() && !history_.has_failure({job->began, now()}))
        job->promise = Operation::Promise::arrives;
    });
}

// The effect has to fetch the dead message from the store, while the response waits.
void Clients::compensate_job(const std::string& key) {
  Operation& notice = history_.add({Operation::Kind::message, key, {.effects = R"(,{"cancel":"job"})"}});
  if (send_job(key, {.status = 400}, {{"ringside-on-dead", "/" + std::to_string(notice.id)}}) == nullptr)
    return;
  notice.promise = Operation::Promise::arrives;
  const auto is_heard = [&] {
    return history_.run(id_in(cluster_.stored_value(key))).operation == notice.id;
  };
  if (comes_true(10s, is_heard) && has_dead(cluster_, key))
    report("cancelled_message_stays", key, "an effect has cancelled its dead message");
}

// The limit begins with the turn, and the wait for a busy key is no failure.
void Clients::limit_job(const std::string& key) {
  start([this, key] { route(history_.add({Operation::Kind::post, key, {.takes = 5s}})); });
  sleep(200ms);
  const bool is_too_slow = rng_.chance(1, 2);
  Operation& job = history_.add({.kind = Operation::Kind::message,
                                 .key = key,
                                 .script = {.takes = is_too_slow ? 4s : 2s},
                                 .has_turn = !is_too_slow});
  send(job, {{"ringside-timeout", "3s"}, {"ringside-max-attempts", "1"}}).may_fail = true;
  const auto promise = std::exchange(job.promise, Operation::Promise::none);
  sleep(15s);
  if (!history_.has_failure({job.began, now()}))
    job.promise = is_too_slow ? Operation::Promise::never_arrives : promise;
}

// Planned changes never let a queue exceed its concurrency. A failure may add the limit once for each member that it hits.
void Clients::limit_concurrency(const std::string& key) {
  const Time began = now();
  for (std::size_t i = 0; i < limited_jobs; ++i)
    start([this, key, i] {
      send_job(key + "-" + std::to_string(i), {.takes = between(rng_, 100ms, 800ms)},
               {{"ringside-queue", "few:" + key}});
    });
  sleep(limited_jobs_time);
  const std::vector<Span> runs = finished_runs(history_, key + "-");
  if (runs.size() < limited_jobs && history_.is_calm({began, now()}))
    report("queue_stalled", key, "only " + std::to_string(runs.size()) + " of its jobs have run");
  for (const Span run : runs) {
    const auto at_once = static_cast<std::size_t>(std::ranges::count_if(
        runs, [&](Span other) { return other.begin <= run.begin && run.begin < other.end; }));
    const std::size_t failed = members_hit(history_, {began, run.end}, std::not_fn(&Fault::is_planned));
    if (at_once > few_at_once * (1 + failed))
      return report("queue_limit", key,
                    std::to_string(at_once) + " jobs ran at once at " + seconds(run.begin));
  }
}

// Each member may have saved up one permit, and each new owner of the queue grants one at once. Failures other than kills
// can hold up jobs that have started, which then reach the app together.
void Clients::limit_rate(const std::string& key) {
  const Time began = now();
  for (std::size_t i = 0; i < limited_jobs; ++i)
    start([this, key, i] {
      send(history_.add({Operation::Kind::message, key + "-" + std::to_string(i)}),
           {{"ringside-queue", "slow:" + key}});
    });
  sleep(limited_jobs_time);
  const Span span{began, now()};
  const std::vector<Span> runs = finished_runs(history_, key + "-");
  if (runs.size() < limited_jobs && history_.is_calm(span))
    report("queue_stalled", key, "only " + std::to_string(runs.size()) + " of its jobs have run");
  if (history_.has_fault(
          span, [](const Fault& fault) { return !fault.is_planned() && fault.kind != Fault::Kind::kill; }))
    return;
  const std::size_t extra =
      1 + most_members + 2 * members_hit(history_, span, [](const Fault&) { return true; });
  for (std::size_t first = 0; first < runs.size(); ++first)
    for (std::size_t last = first + extra; last < runs.size(); ++last)
      if (const Duration time = runs[last].begin - runs[first].begin;
          last - first > extra + static_cast<std::size_t>(time / slow_interval))
        return report("queue_limit", key,
                      std::to_string(last - first + 1) + " jobs began within " + seconds(time));
}

void Clients::pause_path(const std::string& key) {
  Operation& job = history_.add({Operation::Kind::message, key});
  const std::string path = "/v1/pauses/" + std::to_string(job.id);
  const Call& paused = call({key}, {"PUT", path});
  if (!paused.response.is_success()) return;
  send(job);
  sleep(5s);
  if (history_.is_undisturbed(paused.span) && !runs_of(history_, job).empty())
    report("paused_message_sent", key, "its path was paused");
  insist({key}, {"DELETE", path});
}

// The client of a turn watches it by a route with `turn: none`, and then leaves.
void Clients::watch_and_leave(const std::string& key) {
  const Operation& turn = history_.add({Operation::Kind::post, key, {.takes = 4s}});
  start([this, &turn] { route(turn, "/abort/", {}, 2500ms).client_left = true; });
  if (!comes_true(500ms, [&] { return !runs_of(history_, turn).empty(); })) return;
  sleep(between(rng_, 0s, 1s));
  const Operation& look = history_.add({.kind = Operation::Kind::post,
                                        .key = key,
                                        .script = {.writes = Script::Writes::nothing},
                                        .has_turn = false});
  const Call& looked = route(look, "/watch/");
  sleep(5s);
  if (history_.has_failure({turn.began, now()})) return;
  if (looked.span.end > turn.began + 2500ms ||
      looked.response.field("ringside-served-by") != runs_of(history_, turn).front()->host)
    report("needless_wait", key, "a request with turn: none has not reached the running turn");
  if (!cluster_.stored_value(key).empty()) report("failed_turn_stored", key, "its client has left");
}

// No other message may die of it, which check_history() sees.
void Clients::poison(const std::string& key) {
  sleep(between(rng_, Plan::load_begins, Plan::load_begins + 10s) - now());
  const bool ends_daemon = rng_.chance(1, 2);
  const std::size_t first = history_.operations.size();
  const bool is_sent =
      send_job(key, {.takes = between(rng_, 0s, 3s),
                     .status = 500,
                     .ends = ends_daemon ? Script::Ends::app_and_daemon : Script::Ends::app});
  Operation& job = history_.operations[first];
  if (is_sent && !comes_true(10min, [&] { return has_dead(cluster_, key); }))
    report("poison_survived", job.key, "its message is not dead");
  job.script = {.status = 410};
  const std::size_t crashes = runs_of(history_, job).size();
  if (is_sent && plan_.faults.empty() && (crashes < 4 || crashes > 5))
    report("wrong_attempts", job.key, "its message has ended " + std::to_string(crashes) + " apps");
}

// The clocks jump to shortly before each run. Members end and start around the runs, and the app declares the job anew.
void Clients::live_a_year(const std::string& key) {
  using enum Fault::Kind;
  const Operation& job = history_.add({.kind = Operation::Kind::message, .key = key, .period = 24h});
  const HttpMessage declaration{
      "POST",
      "/v1/send/" + key + "/" + std::to_string(job.id),
      {{"ringside-name", "nightly"}, {"ringside-cron", "30 2 * * * Europe/Berlin"}}};
  const auto wall = [] { return std::chrono::system_clock::now(); };
  const auto first_day = std::chrono::ceil<std::chrono::days>(wall());
  for (int days = 0; days < 366; ++days) {
    insist({key}, declaration);
    const Id before = id_in(cluster_.stored_value(key));
    const Time due = now() + 3s;
    cluster_.advance_clocks(half_past_two(first_day + std::chrono::days(days)) - 3s -
                            wall().time_since_epoch());
    const bool has_restart = rng_.chance(1, 8);
    if (has_restart) {
      sleep(between(rng_, 0s, 3100ms));
      const Fault::Kind kind = std::array{restart, kill, shutdown}[rng_.below(3)];
      cluster_.play(
          {kind, kind == shutdown ? ~Members() : Members().set(rng_.below(plan_.members)), now(), 1s});
      insist({key}, declaration);
    }
    if (!comes_true(40s, [&] { return id_in(cluster_.stored_value(key)) != before; }))
      return report("period_missed", key, "day " + std::to_string(days) + " has had no run");
    sleep(1s);
    const Run& run = history_.run(id_in(cluster_.stored_value(key)));
    if (run.saw != before || run.span.begin < due - 50ms)
      return report("early_delivery", key, "day " + std::to_string(days) + " has had a run too many");
  }
}

}  // namespace ringside::simulator
