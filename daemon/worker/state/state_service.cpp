#include "daemon/worker/state/state_service.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::worker {

using state::Event;

StateService::StateService(Settings settings, obs::StateMetrics& metrics, std::size_t workers,
                           std::uint64_t seed)
    : settings_(std::move(settings)), metrics_(metrics), workers_(workers), table_(settings_.table, seed) {}

void StateService::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  for (auto* each : {&reads_, &writes_, &maintenance_, &end_}) each->notify_all();
  for (auto& thread : threads_) thread.join();
  threads_.clear();
}

Result<void, std::string> StateService::start(Told told) {
  if (!has_store()) return {};
  told_ = std::move(told);
  Connection reading(settings_.store), writing(settings_.store), maintaining(settings_.store);
  auto opened = maintaining.get();
  if (!opened && opened.error().is_lasting) return std::move(opened).error().text;
  // A connection that is opened after the file was deleted would create an empty store. A failure here occurs
  // again at the first use, and is reported then.
  if (opened && settings_.store.where.starts_with("file:"))
    for (Connection* each : {&reading, &writing}) static_cast<void>(each->get());
  {
    const Lock lock(mutex_);
    awake_ = Clock::now();
    if (opened)
      works(maintainer, **opened);
    else
      failed(maintainer, opened.error());
  }
  threads_.emplace_back(&StateService::serve_reads, this, std::move(reading));
  threads_.emplace_back(&StateService::write_rows, this, std::move(writing));
  threads_.emplace_back(&StateService::maintain, this, std::move(maintaining));
  threads_.emplace_back([this] { watch_for_pauses(); });
  return {};
}

void StateService::connect(std::size_t worker, Take take) {
  workers_[worker] = std::move(take);
}

// --- from workers

state::Begun StateService::begin(std::string_view key, const state::Access& access, state::Seen& seen) {
  Lock lock(mutex_);
  const Now now = net::now();
  state::Access sure = access;
  if (now.steady - awake_ > limits::state_pause || now.steady < doubts_until_) sure.tenure = 0;
  const auto begun = table_.begin(key, sure, now, seen);
  deliver(lock);
  return begun;
}

state::Answered StateService::answer(std::string_view key, state::AccessId id, const state::Change* change) {
  Lock lock(mutex_);
  const auto answered = table_.answer(key, id, change, net::now());
  deliver(lock);
  return answered;
}

void StateService::end(std::string_view key, state::AccessId id) {
  Lock lock(mutex_);
  table_.end(key, id, net::now());
  deliver(lock);
}

bool StateService::has_waiting(std::string_view key) const {
  const std::lock_guard lock(mutex_);
  return table_.has_waiting(key);
}

void StateService::note_shown(std::string_view key, std::string_view callers) {
  const std::lock_guard lock(mutex_);
  table_.note_shown(key, callers);
}

bool StateService::was_shown(std::string_view key, state::AccessId id) const {
  const std::lock_guard lock(mutex_);
  return table_.was_shown(key, id);
}

state::WaitPaths StateService::waits_for(const std::string& key) const {
  const std::lock_guard lock(mutex_);
  const std::uint64_t holder = table_.holder(key);
  return holder == 0 ? state::WaitPaths()
                     : call_waits_.from({holder, key.substr(0, limits::deadlock_key_bytes)});
}

state::WaitPaths StateService::waits_of(std::uint64_t ticket) const {
  const std::lock_guard lock(mutex_);
  return call_waits_.of(ticket);
}

void StateService::set_waits(std::uint64_t caller, std::uint64_t call, state::WaitPaths paths) {
  const std::lock_guard lock(mutex_);
  call_waits_.set(caller, call, std::move(paths));
}

template <class Run, class OnResult>
StateService::Query StateService::make_query(Run run, OnResult on_result) {
  return [run, on_result](store::Answer<store::Store*> store) {
    decltype(run(**store)) result = store ? run(**store) : store.error();
    const auto outcome = result ? store::Answer<void>() : result.error();
    on_result(std::move(result));
    return outcome;
  };
}

void StateService::add_list(Query query) {
  Lock lock(mutex_);
  if (queries_.size() < limits::state_lists) {
    queries_.push_back(std::move(query));
    return maintenance_.notify_one();
  }
  lock.unlock();
  static_cast<void>(query(store::Failure{std::to_string(limits::state_lists) +
                                         " lists are waiting for the store; ask for fewer at a time"}));
}

void StateService::list(std::string prefix, std::string after, int most, OnList answer) {
  add_list(make_query([=](store::Store& store) { return store.list(prefix, after, most, net::wall_now()); },
                      std::move(answer)));
}

void StateService::alarms(state::Alarm after, WallTime until, int most, OnAlarms answer) {
  add_list(
      make_query([=](store::Store& store) { return store.alarms(after, until, most); }, std::move(answer)));
}

void StateService::poll_alarms(state::Alarm after, WallTime until, OnAlarms answer) {
  const Lock lock(mutex_);
  queries_.push_front(
      make_query([=](store::Store& store) { return store.alarms(after, until, limits::alarm_page); },
                 std::move(answer)));
  maintenance_.notify_one();
}

std::vector<std::string> StateService::in_use(const std::function<bool(std::string_view)>& wanted) const {
  const Lock lock(mutex_);
  return table_.in_use(wanted);
}

void StateService::set_in_use_elsewhere(std::vector<std::string> keys, bool wait) {
  Lock lock(mutex_);
  table_.set_in_use_elsewhere(std::move(keys), wait, net::now());
  deliver(lock);
}

void StateService::doubt(const std::vector<std::string>& keys) {
  const Lock lock(mutex_);
  for (const auto& key : keys) table_.doubt(key);
}

// Wakes the store's threads and passes each event to the worker of its request. It unlocks first: a thread
// that was woken earlier would block on the lock, and a worker may call again immediately.
void StateService::deliver(Lock& lock) {
  const bool reads = table_.has_reads() || table_.has_lookups(), writes = table_.has_writes();
  std::vector<Event> events;
  if (table_.has_events()) {
    events = table_.take_events();
    measure();
  }
  lock.unlock();
  if (reads) reads_.notify_one();
  if (writes) writes_.notify_one();
  if (events.empty()) return;
  std::vector<std::vector<Event>> all(workers_.size());
  for (auto& event : events) {
    const auto id = std::visit([](const auto& each) { return each.id; }, event);
    all[id.value >> 48].push_back(std::move(event));
  }
  for (std::size_t i = 0; i < all.size(); ++i)
    if (!all[i].empty()) workers_[i](std::move(all[i]));
}

std::string StateService::trouble() const {
  const Lock lock(mutex_);
  const std::string cause(first_trouble());
  return cause.empty() ? "it has not answered for " + print_duration(limits::store_patience) : cause;
}

std::string StateService::trouble(std::string_view key) const {
  Lock lock(mutex_);
  std::string cause = table_.lock_cause(key);
  lock.unlock();
  return cause.empty() ? trouble() : cause;
}

// --- the threads of the store

store::Answer<store::Store*> StateService::Connection::get() {
  if (store_) return store_.get();
  auto opened = store::open(options_);
  if (!opened) return std::move(opened).error();
  store_ = std::move(*opened);
  return store_.get();
}

template <class Ask>
auto StateService::ask(Connection& connection, Lock& lock, Ask ask) {
  lock.unlock();
  const auto store = connection.get();
  decltype(ask(**store)) answer = store ? ask(**store) : store.error();
  lock.lock();
  return answer;
}

void StateService::serve_reads(Connection connection) {
  Lock lock(mutex_);
  for (bool failing = false;;) {
    if (!failing)
      reads_.wait(lock, [this] { return stopping_ || table_.has_reads() || table_.has_lookups(); });
    if (stopping_) return;
    failing = failing ? !reads_again(connection, lock)
                      : !read_rows(connection, lock) || !read_answers(connection, lock);
    if (failing) refuse_reads();
    deliver(lock);
    lock.lock();
    if (failing && stops_within(lock, limits::store_pause)) return;
  }
}

// Requests that were queued behind a failed read would otherwise wait until the store is back.
void StateService::refuse_reads() {
  while (table_.has_reads() || table_.has_lookups()) {
    static_cast<void>(table_.take_reads(Clock::now()));
    table_.read_failed(net::now());
    static_cast<void>(table_.take_lookups(Clock::now()));
    table_.lookups_failed(net::now());
  }
}

bool StateService::read_rows(Connection& connection, Lock& lock) {
  if (!table_.has_reads()) return true;
  const auto keys = table_.take_reads(Clock::now());
  const auto rows = ask(connection, lock, [&](store::Store& store) { return store.read(keys); });
  if (rows) {
    metrics_.reads.add(rows->size());
    table_.read(*rows, net::now());
  } else {
    failed(reader, rows.error());
    table_.read_failed(net::now());
  }
  return rows.has_value();
}

bool StateService::read_answers(Connection& connection, Lock& lock) {
  if (!table_.has_lookups()) return true;
  const auto ids = table_.take_lookups(Clock::now());
  if (ids.empty()) return true;
  const auto answers =
      ask(connection, lock, [&](store::Store& store) { return store.answers(ids, net::wall_now()); });
  if (answers) {
    table_.looked_up(*answers, net::now());
  } else {
    failed(reader, answers.error());
    table_.lookups_failed(net::now());
  }
  return answers.has_value();
}

// Probes both tables, because either may have caused the failure.
bool StateService::reads_again(Connection& connection, Lock& lock) {
  constexpr std::string_view any_key;
  constexpr state::RepeatId any_id;
  const store::Store* asked = nullptr;
  const auto answer = ask(connection, lock, [&](store::Store& store) {
    asked = &store;
    const auto rows = store.read(std::span(&any_key, 1));
    return rows ? store.answers(std::span(&any_id, 1), net::wall_now()) : rows.error();
  });
  if (answer) {
    table_.reads_work();
    works(reader, *asked);
  } else {
    failed(reader, answer.error());
  }
  return answer.has_value();
}

void StateService::write_rows(Connection connection) {
  Lock lock(mutex_);
  for (;;) {
    const auto has_work = [this] { return stopping_ || table_.has_writes(); };
    if (table_.retry_at() == never)
      writes_.wait(lock, has_work);
    else
      writes_.wait_until(lock, table_.retry_at(), has_work);
    // Pending changes are stored before the thread ends, except those of locked rows.
    if (stopping_ && !table_.has_writes()) return;
    const auto writes = table_.take_writes(Clock::now());
    lock.unlock();
    const Instant begun = Clock::now();
    const auto store = connection.get();
    const auto results = store ? (*store)->write(writes, net::wall_now())
                               : store::Answer<std::vector<state::Written>>(store.error());
    auto alarms = results ? alarms_soon(writes, *results) : std::vector<state::Alarm>();
    lock.lock();
    if (results) {
      metrics_.write_seconds.observe_us(static_cast<std::uint64_t>(
          std::chrono::duration_cast<std::chrono::microseconds>(Clock::now() - begun).count()));
      for (std::size_t i = 0; i < writes.size(); ++i) report(writes[i], (*results)[i]);
      table_.written(*results, net::now());
      works(writer, **store);
    } else {
      failed(writer, results.error());
      table_.write_failed(net::now());
    }
    const bool failing = !results;
    measure();  // also if no request waits for these rows any more
    deliver(lock);
    if (!alarms.empty()) alarms_set_(std::move(alarms));
    lock.lock();
    if (failing && stops_within(lock, limits::store_pause)) return;
  }
}

// Returns the written alarms that the next poll of the store could find too late.
std::vector<state::Alarm> StateService::alarms_soon(std::span<const state::Write> writes,
                                                    std::span<const state::Written> results) const {
  std::vector<state::Alarm> found;
  if (!alarms_set_) return found;
  const WallTime until = net::wall_now() + limits::alarm_ahead;
  for (std::size_t i = 0; i < writes.size(); ++i)
    if (const auto& each = writes[i]; results[i].obstacle == state::Obstacle::none &&
                                      each.row.alarm != WallTime{} && each.row.alarm < until)
      found.push_back({std::string(each.key), each.row.alarm});
  return found;
}

// Also runs queries for keys and alarms: both may be slow, and no request for a key waits for this thread.
// After a failed query the maintenance runs at once. If it fails too, the store counts as failed.
void StateService::maintain(Connection connection) {
  Lock lock(mutex_);
  obs::LogPace sweep_failures, query_failures;
  for (Instant due = Clock::now();;) {
    maintenance_.wait_until(lock, due, [this] { return stopping_ || !queries_.empty(); });
    if (stopping_) return;
    const auto queried = run_query(connection, lock);
    if (stopping_ || (queried && Clock::now() < due)) continue;
    const store::Store* asked = nullptr;
    auto next = ask(connection, lock, [&](store::Store& store) {
      asked = &store;
      return store.maintain(net::wall_now());
    });
    if (!next && next.error().obstacle != state::Obstacle::none) {  // the store itself works
      if (sweep_failures.due(Clock::now()))
        obs::log(obs::Level::warn, "state_sweep_failed", {{"cause", next.error().text}});
      next = store::Answer<Millis>(Millis(limits::store_patience));
    }
    if (next && !queried && works_ && query_failures.due(Clock::now()))
      obs::log(obs::Level::warn, "state_query_failed", {{"cause", queried.error().text}});
    if (next)
      works(maintainer, *asked);
    else
      failed(maintainer, next.error());
    if (!next && !queried) fail_queries(next.error(), lock);
    due = Clock::now() + (next ? *next : Millis(limits::store_pause));
  }
}

// Runs the next query, if there is one, and returns its failure.
store::Answer<void> StateService::run_query(Connection& connection, Lock& lock) {
  if (queries_.empty()) return {};
  const Query query = std::move(queries_.front());
  queries_.pop_front();
  lock.unlock();
  auto outcome = query(connection.get());
  lock.lock();
  return outcome;
}

// With a silent store each query would wait for its own timeout, and the queue would grow.
void StateService::fail_queries(const store::Failure& failure, Lock& lock) {
  const auto queries = std::exchange(queries_, {});
  lock.unlock();
  for (const Query& query : queries) static_cast<void>(query(failure));
  lock.lock();
}

bool StateService::stops_within(Lock& lock, Duration pause) {
  return end_.wait_for(lock, pause, [this] { return stopping_; });
}

// This thread never waits for the store, so a slow store does not look like a pause of the process.
void StateService::watch_for_pauses() {
  Lock lock(mutex_);
  while (!stops_within(lock, limits::state_pause / 3)) {
    const Instant now = Clock::now();
    if (now - awake_ > limits::state_pause) doubts_until_ = now + limits::state_doubt;
    awake_ = now;
  }
}

// --- logs and metrics

void StateService::report(const state::Write& write, const state::Written& result) {
  if (result.obstacle == state::Obstacle::none)
    return (result.stored ? metrics_.writes : metrics_.writes_refused).add();
  (result.obstacle == state::Obstacle::locked ? metrics_.writes_locked : metrics_.writes_rejected).add();
  if (row_failures_.due(Clock::now()))
    obs::log(obs::Level::warn, "state_row_failed", {{"key", write.key}, {"cause", result.cause}});
}

std::string_view StateService::first_trouble() const {
  const auto found = std::ranges::find_if(troubles_, [](const std::string& each) { return !each.empty(); });
  return found == troubles_.end() ? std::string_view() : *found;
}

void StateService::failed(Role role, const store::Failure& failure) {
  metrics_.store_failures.add();
  metrics_.store_up.set(0);
  works_ = false;
  const bool is_known = std::ranges::find(troubles_, failure.text) != troubles_.end();
  troubles_[role] = failure.text;
  if (is_known) return;
  told_({}, failure.text);
  obs::log(obs::Level::error, "store_failed", {{"cause", failure.text}});
}

// The store works again when all threads that have failed succeed. Each of them retries by itself.
void StateService::works(Role role, const store::Store& store) {
  troubles_[role].clear();
  if (!first_trouble().empty() || std::exchange(works_, true)) return;
  metrics_.store_up.set(1);
  told_(store.id(), {});
  obs::log(obs::Level::info, "store_works", {{"store", store.id()}});
}

void StateService::measure() {
  metrics_.keys.set(static_cast<std::int64_t>(table_.size()));
  metrics_.bytes.set(static_cast<std::int64_t>(table_.bytes()));
  metrics_.unstored.set(static_cast<std::int64_t>(table_.unstored()));
}

}  // namespace ringside::worker
