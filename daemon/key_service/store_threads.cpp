#include "daemon/key_service/store_threads.hpp"

#include <algorithm>
#include <numeric>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::keys {

// Records which part of a batch each shard has added, so that each shard gets the results of its own part.
class StoreThreads::Shares {
 public:
  // `take` adds a table's work to the batch, and returns the number of items that it has added.
  Shares(KeyService& service, ShardSet shards, std::size_t first,
         const std::function<std::size_t(Table&)>& take)
      : service_(service) {
    const auto add = [&](Table& table, std::size_t shard) {
      const std::size_t count = take(table);
      parts_[shard] = {size_, count};
      size_ += count;
      if (count > 0) shards_ |= ShardSet{1} << shard;
    };
    service.in_shards(shards, add, first);
  }

  [[nodiscard]] bool empty() const { return size_ == 0; }

  template <class Result>
  void give(const std::vector<Result>& results, void (Table::*report)(std::span<const Result>, Now)) const {
    const Now now = net::now();
    service_.in_shards(shards_, [&](Table& table, std::size_t shard) {
      (table.*report)(std::span(results).subspan(parts_[shard].first, parts_[shard].second), now);
    });
  }

 private:
  KeyService& service_;
  ShardSet shards_ = 0;
  std::array<std::pair<std::size_t, std::size_t>, limits::key_shards> parts_{};  // per shard: offset, count
  std::size_t size_ = 0;
};

store::Answer<void> StoreThreads::Connection::open() {
  if (store_) return {};
  auto opened = store::open(options_);
  if (!opened) return std::move(opened).error();
  store_ = std::move(*opened);
  return {};
}

Result<void, std::string> StoreThreads::start(OnStatus on_status) {
  on_status_ = std::move(on_status);
  Connection reading(options_), writing(options_), maintaining(options_);
  auto opened = maintaining.open();
  if (!opened && opened.error().is_lasting) return std::move(opened).error().text;
  // Opens all SQLite connections now: if the file were deleted, a later open would create an empty store.
  // Errors are ignored here, because they recur at the first use and are reported then.
  if (opened && options_.where.starts_with("file:"))
    for (Connection* each : {&reading, &writing}) static_cast<void>(each->open());
  if (opened)
    works(maintainer, maintaining);
  else
    failed(maintainer, opened.error());

  service_.note_awake(Clock::now());
  threads_.emplace_back(&StoreThreads::serve_reads, this, std::move(reading));
  threads_.emplace_back(&StoreThreads::serve_writes, this, std::move(writing));
  threads_.emplace_back(&StoreThreads::maintain, this, std::move(maintaining));
  // The heartbeat for KeyService::was_paused() has its own thread, so that a slow store cannot delay it.
  threads_.emplace_back([this] {
    while (!stops_within(limits::state_pause / 3)) service_.note_awake(Clock::now());
  });
  return {};
}

void StoreThreads::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  has_queries_.notify_all();
  has_stopped_.notify_all();
  service_.to_read.add(all_shards);  // wakes the thread, which then sees `stopping_`
  service_.to_write.add(all_shards);
  for (auto& thread : std::exchange(threads_, {})) thread.join();
}

bool StoreThreads::stops_within(Duration pause) {
  std::unique_lock lock(mutex_);
  return has_stopped_.wait_for(lock, pause, [this] { return stopping_.load(); });
}

// --- reads

void StoreThreads::serve_reads(Connection connection) {
  for (;;) {
    const ShardSet shards = service_.to_read.take();
    if (stopping_) return;
    auto outcome = read_rows(connection, shards);
    if (outcome) outcome = read_responses(connection, shards);
    for (; !outcome; outcome = probe_reads(connection)) {
      failed(reader, outcome.error());
      service_.in_shards(all_shards, [](Table& table, std::size_t) { table.reads_failed(net::now()); });
      if (stops_within(limits::store_pause)) return;
    }
  }
}

store::Answer<void> StoreThreads::read_rows(Connection& connection, ShardSet shards) {
  std::vector<std::string_view> keys;
  const Shares shares(service_, shards, 0,
                      [&](Table& table) { return table.take_reads(keys, Clock::now()); });
  if (shares.empty()) return {};
  const auto rows = connection.ask([&](store::Store& store) { return store.load(keys); });
  if (!rows) return rows.error();
  metrics_.reads.add(rows->size());
  shares.give(*rows, &Table::read);
  return {};
}

store::Answer<void> StoreThreads::read_responses(Connection& connection, ShardSet shards) {
  std::vector<RepeatId> ids;
  std::optional<Listing> listing;
  const Shares shares(service_, shards, 0, [&](Table& table) {
    const std::size_t count = table.take_lookups(ids, Clock::now());
    if (!listing && !is_listing_) listing = table.take_listing();
    return count;
  });
  if (listing) list_responses(std::move(*listing));
  if (shares.empty()) return {};
  const auto responses =
      connection.ask([&](store::Store& store) { return store.answers(ids, net::wall_now()); });
  if (!responses) return responses.error();
  shares.give(*responses, &Table::looked_up);
  return {};
}

// Tests whether reads work again. Reads a row and a stored response, as either SQL table may have failed.
store::Answer<void> StoreThreads::probe_reads(Connection& connection) {
  constexpr std::string_view any_key;
  constexpr RepeatId any_id;
  const auto found = connection.ask([&](store::Store& store) {
    const auto rows = store.load(std::span(&any_key, 1));
    return rows ? store.answers(std::span(&any_id, 1), net::wall_now()) : rows.error();
  });
  if (!found) return found.error();
  service_.store.read_failed = false;
  works(reader, connection);
  return {};
}

// --- writes

// Each batch begins with a different shard, so that no shard starves when batches are full.
void StoreThreads::serve_writes(Connection connection) {
  for (std::size_t first = 0;; ++first) {
    // When stopping, the thread stores all pending changes except those of locked rows. It checks every
    // shard, because a worker may have stopped before it added its shards to `to_write`.
    const bool is_last = stopping_;
    const ShardSet shards = is_last ? all_shards : service_.to_write.take(service_.store.retry_at);
    Batch batch = is_last ? Batch() : service_.store.next_batch(Clock::now());
    const Shares shares(service_, batch.retries_locked ? all_shards : shards, first,
                        [&](Table& table) { return table.take_writes(batch, Clock::now()); });
    if (shares.empty() && is_last) return;
    if (shares.empty()) continue;

    const Instant begun = Clock::now();
    const auto results = write(connection, batch.writes);
    if (results) {
      auto alarms = report(batch.writes, *results);
      works(writer, connection);
      const bool had_more = service_.to_write.any();  // before any client can react to this batch
      shares.give(*results, &Table::written);
      service_.store.end_batch(batch, Clock::now());
      if (!alarms.empty()) take_alarms_(std::move(alarms));
      if (Clock::now() < begun + limits::commit_period && expects_changes(batch, had_more))
        std::this_thread::sleep_until(begun + limits::commit_period);
      continue;
    }
    failed(writer, results.error());
    service_.in_shards(all_shards, [](Table& table, std::size_t) { table.write_failed(net::now()); });
    if (stops_within(limits::store_pause)) return;
  }
}

// Whether many changes are about to come, so that the next transaction should wait for them. Otherwise nearly
// each change gets its own, and those take the processor from the app. A lone writer must not wait, however
// many other keys are in use: its batches have one row, and its next change comes only after the result.
bool StoreThreads::expects_changes(const Batch& last, bool had_more) {
  if (last.queued >= limits::commit_siblings) return true;
  if (last.writes.size() == 1 && !had_more) return false;
  std::size_t in_use = 0;
  service_.in_shards(all_shards,
                     [&](Table& table, std::size_t) { in_use += table.size(Table::List::in_use); });
  return in_use >= limits::commit_siblings;
}

// Sorts the writes by key, as all members do; otherwise two transactions could deadlock. The results are in
// the order of `writes`.
store::Answer<std::vector<Written>> StoreThreads::write(Connection& connection,
                                                        std::span<const Write> writes) {
  std::vector<std::size_t> order(writes.size());
  std::iota(order.begin(), order.end(), 0);
  std::ranges::sort(order, {}, [writes](std::size_t i) { return writes[i].key; });
  std::vector<Write> sorted;
  sorted.reserve(order.size());
  for (const std::size_t i : order) sorted.push_back(writes[i]);

  const Instant begun = Clock::now();
  auto results = connection.ask([&](store::Store& store) { return store.write(sorted, net::wall_now()); });
  if (!results) return results;
  metrics_.write_seconds.observe(Clock::now() - begun);
  std::vector<Written> in_order(writes.size());
  for (std::size_t i = 0; i < order.size(); ++i) in_order[order[i]] = std::move((*results)[i]);
  return in_order;
}

// Counts and logs the results. Returns the written alarms that are due too soon to wait for the next poll.
std::vector<Alarm> StoreThreads::report(std::span<const Write> writes, std::span<const Written> results) {
  std::vector<Alarm> alarms;
  const WallTime soon = net::wall_now() + limits::alarm_ahead;
  for (std::size_t i = 0; i < writes.size(); ++i) {
    const Written& result = results[i];
    if (result.obstacle != Obstacle::none) {
      (result.obstacle == Obstacle::locked ? metrics_.writes_locked : metrics_.writes_rejected).add();
      if (row_failures_.due(Clock::now()))
        obs::log(obs::Level::warn, "state_row_failed", {{"key", writes[i].key}, {"cause", result.cause}});
      continue;
    }
    (result.stored ? metrics_.writes : metrics_.writes_refused).add();
    if (const WallTime alarm = writes[i].row.alarm; alarm != WallTime{} && alarm < soon)
      alarms.push_back({std::string(writes[i].key), alarm});
  }
  return alarms;
}

// --- queries and maintenance

template <class Run, class OnResult>
StoreThreads::Query StoreThreads::make_query(Run run, OnResult on_result) {
  return [run, on_result](store::Answer<Connection*> connection) {
    auto result = connection ? (*connection)->ask(run) : connection.error();
    const auto outcome = result ? store::Answer<void>() : result.error();
    on_result(std::move(result));
    return outcome;
  };
}

void StoreThreads::add_list(Query query) {
  std::unique_lock lock(mutex_);
  if (queries_.size() < limits::state_lists) {
    queries_.push_back(std::move(query));
    return has_queries_.notify_one();
  }
  lock.unlock();
  static_cast<void>(query(store::Failure{std::to_string(limits::state_lists) +
                                         " lists are waiting for the store; ask for fewer at a time"}));
}

void StoreThreads::list(std::string prefix, std::string after, int most, OnList answer) {
  add_list(make_query([=](store::Store& store) { return store.list(prefix, after, most, net::wall_now()); },
                      std::move(answer)));
}

void StoreThreads::alarms(Alarm after, WallTime until, int most, OnAlarms answer) {
  add_list(
      make_query([=](store::Store& store) { return store.alarms(after, until, most); }, std::move(answer)));
}

void StoreThreads::poll_alarms(AlarmPolls::Page page, OnAlarms answer) {
  const std::lock_guard lock(mutex_);
  queries_.push_front(make_query(
      [page](store::Store& store) { return store.alarms(page.after, page.until, limits::alarm_page); },
      std::move(answer)));
  has_queries_.notify_one();
}

// Only one such query is queued at a time, so it needs no place among limits::state_lists.
void StoreThreads::list_responses(Listing listing) {
  is_listing_ = true;
  const auto run = [key = listing.key](store::Store& store) {
    return store.response_ids(key, limits::response_ids);
  };
  const auto take = [this, listing](const store::Answer<ResponseList>& list) {
    if (list && *list) {
      const ResponseIds::Generation ids(**list);
      service_.with_key(listing.key, [&](Table& table) { table.listed(listing, ids); });
    }
    is_listing_ = false;
  };
  const std::lock_guard lock(mutex_);
  queries_.push_back(make_query(run, take));
  has_queries_.notify_one();
}

// Dequeues and returns up to `most` queries. If the queue is empty, waits for a query until `until`.
std::vector<StoreThreads::Query> StoreThreads::take_queries(std::size_t most, Instant until) {
  std::unique_lock lock(mutex_);
  has_queries_.wait_until(lock, until, [this] { return stopping_ || !queries_.empty(); });
  std::vector<Query> taken;
  for (; !stopping_ && !queries_.empty() && taken.size() < most; queries_.pop_front())
    taken.push_back(std::move(queries_.front()));
  return taken;
}

// Runs the maintenance, and the listings of keys and alarms: they may be slow, and no request for a key waits
// for this thread. After a failed query the maintenance runs at once; if it fails too, the store has failed.
void StoreThreads::maintain(Connection connection) {
  obs::LogPace sweep_failures, query_failures;
  for (Instant due = Clock::now(); !stopping_;) {
    store::Answer<void> queried;
    for (const Query& query : take_queries(1, due)) queried = query(&connection);
    if (stopping_ || (queried && Clock::now() < due)) continue;

    auto next = connection.ask([](store::Store& store) { return store.maintain(net::wall_now()); });
    if (!next && next.error().obstacle != Obstacle::none) {  // some rows failed, but the store is available
      if (sweep_failures.due(Clock::now()))
        obs::log(obs::Level::warn, "state_sweep_failed", {{"cause", next.error().text}});
      next = store::Answer<Millis>(Millis(limits::store_timeout));
    }
    if (next && !queried && works_ && query_failures.due(Clock::now()))
      obs::log(obs::Level::warn, "state_query_failed", {{"cause", queried.error().text}});
    if (next)
      works(maintainer, connection);
    else
      failed(maintainer, next.error());
    // Fails all queued queries now. With an unresponsive store each would wait for its own timeout.
    if (!next && !queried)
      for (const Query& query : take_queries(limits::state_lists + 2, Clock::now()))
        static_cast<void>(query(next.error()));
    due = Clock::now() + (next ? *next : Millis(limits::store_pause));
  }
}

// --- the status

std::string StoreThreads::trouble(std::string_view key) const {
  std::string cause = service_.with_key(key, [key](const Table& table) { return table.lock_cause(key); });
  const std::lock_guard lock(mutex_);
  if (cause.empty()) cause = first_trouble();
  return cause.empty() ? "it has not answered for " + print_duration(limits::store_timeout) : cause;
}

std::string_view StoreThreads::first_trouble() const {
  const auto found = std::ranges::find_if(troubles_, [](const std::string& each) { return !each.empty(); });
  return found == troubles_.end() ? std::string_view() : *found;
}

void StoreThreads::failed(Role role, const store::Failure& failure) {
  const std::lock_guard lock(mutex_);
  metrics_.store_failures.add();
  metrics_.store_up.set(0);
  works_ = false;
  const bool is_known = std::ranges::find(troubles_, failure.text) != troubles_.end();
  troubles_[role] = failure.text;
  if (is_known) return;
  on_status_({}, failure.text);
  obs::log(obs::Level::error, "store_failed", {{"cause", failure.text}});
}

// Records a success of the thread `role`. The store is reported as working once no thread is failing.
void StoreThreads::works(Role role, const Connection& connection) {
  const std::lock_guard lock(mutex_);
  troubles_[role].clear();
  if (!first_trouble().empty() || works_.exchange(true)) return;
  metrics_.store_up.set(1);
  on_status_(connection.id(), {});
  obs::log(obs::Level::info, "store_works", {{"store", connection.id()}});
}

}  // namespace ringside::keys
