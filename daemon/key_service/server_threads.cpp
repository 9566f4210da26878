// The writer and maintenance threads of one database server, and their connections. Server 0 is the store's
// main database server, and any others are Citus workers. A *slice* is one of the fixed groups into which
// keys are divided by hash. A *shard* is a separately locked subset of the keys in memory. The *lease* is a
// row that this member must keep renewing in the store in order to confirm changes.
#include "daemon/key_service/server_threads.hpp"

#include <algorithm>
#include <iterator>
#include <numeric>
#include <random>

#include "daemon/base/limits.hpp"
#include "daemon/key_service/server_threads_private.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::keys {
namespace {

// A key may ask for a longer interval if no client of another key was waiting for this batch. No client waits for a write
// that stores receipts, which record the deliveries that a key has handled.
Duration commit_interval_after(const Batch& batch) {
  const auto is_receipt = [](const StoredResponsePtr& each) { return each->response == erased_response; };
  Duration interval = limits::commit_period;
  std::size_t others = 0;
  for (const Write& write : batch.writes) {
    if (!write.answers.empty() && std::ranges::all_of(write.answers, is_receipt) && batch.writes.size() > 1)
      continue;
    if (++others > 1) return limits::commit_period;
    for (const Parts::Entry& each : write.row.parts.entries())
      interval = std::max(interval, each.part->commit_interval(batch.queued));
  }
  return interval;
}

}  // namespace

// --- connections

store::Answer<store::Store*> ServerThreads::connection_of(Role role) {
  auto& store = connections_[static_cast<std::size_t>(role)];
  if (lacks_connections()) {
    store.reset();
    const std::lock_guard lock(mutex_);
    return connect_failure_;
  }
  if (store) return store.get();
  auto opened = shared_.connector(id_);
  if (!opened) return std::move(opened).error();
  store = std::move(*opened);
  return store.get();
}

// Runs `check`, unless the server is a Citus worker that no longer holds any slices. In that case the role's
// connection is closed instead.
store::Answer<void> ServerThreads::check_if_used(Role role,
                                                 const std::function<store::Answer<void>()>& check) {
  if (id_ == 0 || service_.store.slices_of(id_).any()) return check();
  connections_[static_cast<std::size_t>(role)].reset();
  return {};
}

store::Answer<store::Status> ServerThreads::fetch_status(Role role) {
  auto status = with_connection(role, [](store::Store& store) { return store.status(); });
  service_.store.servers[id_].is_down = !status;
  return status;
}

void ServerThreads::report_healthy(Role role) {
  const auto& store = connections_[static_cast<std::size_t>(role)];
  shared_.health.works(id_, role, store ? store->id() : std::string());
}

// Returns how long a thread should back off after a failure.
//
// A member that can't get all its connections to server 0 owns no keys. So all its threads close their
// connections to free them for other members, and retry together after a delay with jitter. The delay matters
// because each refused login costs the full server a process.
Duration ServerThreads::backoff_after(Role role, const store::Failure& failure) {
  if (!failure.lacks_connections) return limits::store_pause;
  if (id_ != 0) return limits::store_check;
  connections_[static_cast<std::size_t>(role)].reset();
  if (std::unique_lock lock(mutex_); !lacks_connections()) {
    connect_failure_ = failure;
    reconnect_at_ = Clock::now() + limits::store_check + Millis(std::random_device()() % 500);
    lock.unlock();
    service_.to_read[id_].add(all_shards);
    service_.to_write[id_].add(all_shards);
    wake_maintainer();
  }
  return reconnect_at_.load() - Clock::now();
}

// Opens all connections up front, for two reasons. A member that can't get all of them must not become ready.
// And if the SQLite file were deleted, a later open would create an empty store.
store::Answer<void> ServerThreads::open() {
  for (const Role role : roles)
    if (const auto store = connection_of(role); !store) return store.error();
  if (auto checked = check_server(); !checked) return checked;
  for (const Role role : roles) report_healthy(role);
  return {};
}

void ServerThreads::start() {
  for (const auto serve :
       {&ServerThreads::serve_reads, &ServerThreads::serve_writes, &ServerThreads::run_maintenance})
    threads_.emplace_back(serve, this);
}

void ServerThreads::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  has_queries_.notify_all();
  has_stopped_.notify_all();
  has_backlog_.notify_all();
  service_.to_read[id_].add(all_shards);  // wakes the thread, which then sees `stopping_`
  service_.to_write[id_].add(all_shards);
}

void ServerThreads::join() {
  for (auto* threads : {&threads_, &extra_writers_})
    for (auto& thread : std::exchange(*threads, {})) thread.join();
}

void ServerThreads::wake_maintainer() {
  add_query([](const auto&) { return store::Answer<void>(); }, QueryKind::urgent);
}

void ServerThreads::verify_rows() {
  must_verify_ = true;
  service_.to_read[id_].add(all_shards);  // wakes the reader
}

// An overdue read or write makes all requests that need the server fail fast. That is right for an unresponsive server,
// but not for one large row, one large commit or one stalled connection. So each time the server responds to this check,
// the batches in flight get more time. Their connections still time out.
void ServerThreads::check_if_slow(Instant now) {
  ServerStatus& status = service_.store.servers[id_];
  if (now - status.silent_since() < service_.store.timeout / 4 || is_checking_if_slow_.exchange(true)) return;
  const auto on_status = [this, &status](const store::Answer<store::Status>& response) {
    if (response) status.answered_at = Clock::now();
    is_checking_if_slow_ = false;
  };
  query([](store::Store& store) { return store.status(); }, on_status, QueryKind::urgent);
}

void ServerThreads::resign() {
  if (const auto& store = connections_[static_cast<std::size_t>(Role::maintainer)])
    service_.member_lease.resign(*store);
}

bool ServerThreads::stops_within(Duration pause) {
  std::unique_lock lock(mutex_);
  return has_stopped_.wait_for(lock, pause, [this] { return stopping_.load(); });
}

// --- writes

// Waits for changes until `idle_until`, and fills the batch. Each batch begins with a different shard, so that no
// shard starves when batches are full. Only writer 0 retries after a failure, so that few statements can hang.
ServerThreads::BatchShares ServerThreads::take_batch(store::Store* store, Batch& batch, bool is_final_batch,
                                                     Instant idle_until) {
  const std::lock_guard lock(next_writer_mutex_);
  const ServerStatus& status = service_.store.servers[id_];
  const auto is_failing = [&status] { return status.writes_fail_since.load() != never; };
  if (needs_extra_writers()) std::this_thread::sleep_until(last_batch_begun_ + batch_interval_.load());
  // When stopping, check every shard, because a worker may have stopped before adding its shards to
  // `to_write`.
  ShardSet shards = stopping_ || is_failing()
                        ? all_shards
                        : service_.to_write[id_].take(std::min(status.retry_at.load(), idle_until));
  if (shards != 0)
    service_.member_lease.await_before_write(id_, [&] { renew_lease_if_late(store, batch.writer); });
  if (batch.writer != 0 && is_failing())
    service_.to_write[id_].add(std::exchange(shards, 0));
  else if (!is_final_batch)
    batch.retries_locked = service_.store.next_batch(Clock::now(), id_).retries_locked;
  BatchShares shares(*this, batch.retries_locked ? all_shards : shards, first_shard_++,
                     [&](Table& table) { return table.take_writes(batch, Clock::now()); });
  if (!shares.empty()) last_batch_begun_ = Clock::now();
  return shares;
}

// When stopping, the thread stores all pending changes except those of locked rows.
void ServerThreads::serve_writes() {
  const auto connect = [this] {
    return with_connection(Role::writer, [](store::Store& store) { return store.connect(); });
  };
  ServerStatus& status = service_.store.servers[id_];
  for (Instant idle_until{};;) {
    store::Store* const opened = connections_[static_cast<std::size_t>(Role::writer)].get();
    if (const auto failure = renew_lease_if_late(opened, 0)) write_failed(0, *failure);
    const bool is_final_batch = stopping_, is_failing = status.writes_fail_since.load() != never;
    Batch batch{.server = id_};
    const BatchShares shares = take_batch(opened, batch, is_final_batch, idle_until);
    if (shares.empty() && is_final_batch) return;
    const bool must_check = is_failing || lacks_connections() || Clock::now() >= idle_until;
    if (shares.empty() && (batch.retries_locked || !must_check)) continue;

    const auto outcome = shares.empty() ? check_if_used(Role::writer, connect)
                                        : with_connection(Role::writer, [&](store::Store& store) {
                                            return write_batch(store, batch, shares);
                                          });
    idle_until = Clock::now() + limits::store_check;
    if (outcome && shares.empty()) {
      if (is_failing) status.writes_fail_since = never;
      report_healthy(Role::writer);
    }
    if (outcome) continue;
    write_failed(0, outcome.error());
    if (stops_within(backoff_after(Role::writer, outcome.error()))) return;
  }
}

// Lets a writer renew the lease if that is overdue. A slow listing or cleanup can keep the maintenance thread
// from renewing it, and no change can be confirmed without the lease. If the renewal fails during a batch,
// the batch fails because the lease is missing. `store` is the writer's own connection, or null.
std::optional<store::Failure> ServerThreads::renew_lease_if_late(store::Store* store, std::size_t writer) {
  if (id_ != 0 || store == nullptr || is_checking_ || stopping_) return std::nullopt;
  if (Clock::now() - limits::member_watch < service_.member_lease.next_round()) return std::nullopt;
  ServerStatus& status = service_.store.servers[id_];
  if (status.writes_fail_since.load() != never) return std::nullopt;
  status.writing_since[writer] = Clock::now();  // waiting changes time this like a batch in flight
  auto failure = service_.member_lease.renew(*store);
  // Neither the maintainer nor this writer gets a response.
  if (failure) service_.member_lease.on_store_down();
  status.writing_since[writer] = never;
  return failure;
}

bool ServerThreads::needs_extra_writers() const {
  return Clock::now() < backlogged_until_.load() &&
         service_.store.servers[id_].writes_fail_since.load() == never;
}

// Call when changes had to queue behind a transaction that lasted `duration`. If the server's latency is
// high, this activates the extra writers, starting their threads on first use.
void ServerThreads::note_write_backlog(Duration duration) {
  const Duration round_trip = round_trip_;
  if (round_trip < limits::store_far) return;
  batch_interval_ = std::min(duration, 4 * round_trip) /
                    limits::store_writers;  // one slow transaction must not delay the next
  const std::lock_guard lock(mutex_);
  backlogged_until_ = Clock::now() + limits::store_crowded;
  while (!stopping_ && extra_writers_.size() + 1 < limits::store_writers)
    extra_writers_.emplace_back(&ServerThreads::serve_as_extra_writer, this, extra_writers_.size() + 1);
  has_backlog_.notify_all();
}

// Extra writers are optional, so failing to get a connection for one isn't reported as a failure.
void ServerThreads::serve_as_extra_writer(std::size_t writer) {
  std::unique_ptr<store::Store> store;  // kept after a failure, as it tracks abandoned statements
  for (;;) {
    {
      std::unique_lock lock(mutex_);
      has_backlog_.wait(lock, [this] { return stopping_ || needs_extra_writers(); });
      if (stopping_) return;
    }
    if (!store)
      if (auto opened = shared_.connector(id_)) store = std::move(*opened);
    if (store && write_while_backlogged(*store, writer))
      store.reset();
    else if (stops_within(limits::store_crowded))
      return;
  }
}

// Returns false after a failure. When stopping, it keeps writing until the keys of its last batch have no
// more changes.
bool ServerThreads::write_while_backlogged(store::Store& store, std::size_t writer) {
  while (store.connect()) {
    const bool is_final_batch = stopping_;
    if (!is_final_batch && !needs_extra_writers()) return true;
    Batch batch{.server = id_, .writer = writer};
    const BatchShares shares = take_batch(&store, batch, is_final_batch, Clock::now() + limits::store_check);
    if (shares.empty() && is_final_batch) return true;
    if (const auto outcome = shares.empty() ? store::Answer<void>() : write_batch(store, batch, shares);
        !outcome) {
      write_failed(writer, outcome.error());
      break;
    }
  }
  return false;
}

void ServerThreads::write_failed(std::size_t writer, const store::Failure& failure) {
  shared_.health.failed(id_, Role::writer, failure);
  service_.in_shards(all_shards,
                     [&](Table& table, std::size_t) { table.write_failed(service_.now(), id_, writer); });
}

store::Answer<void> ServerThreads::write_batch(store::Store& store, Batch& batch, const BatchShares& shares) {
  const Instant begun = Clock::now();
  const auto results = write_sorted(store, batch.writes);
  if (!results) return results.error();
  const Duration duration = Clock::now() - begun;
  // Stop timing the write now, so that waiting for the lease doesn't count as a store failure.
  service_.store.servers[id_].writing_since[batch.writer] = never;
  // The lease may have expired during the write. The tables then treat the write as if its result had been
  // lost.
  if (!service_.member_lease.await_confirmation(id_, [&] { renew_lease_if_late(&store, batch.writer); }))
    return store::Failure{
        "this member cannot renew its lease in ringside_members, so it cannot confirm changes"};
  shared_.health.count_writes(batch.writes, *results, duration);

  const bool had_more = service_.to_write[id_].any();  // sampled before clients can react to this batch
  shares.give(*results,
              [&](Table& table, auto part, Now now) { table.written(part, now, id_, batch.writer); });
  service_.store.end_batch(batch, Clock::now());
  shared_.health.works(id_, Role::writer, store.id());  // only now do the tables accept changes again
  // Wake any other waiting writer, so that it learns when to retry the locked rows.
  if (needs_extra_writers() && service_.store.servers[id_].retry_at.load() != never)
    service_.to_write[id_].add(1);
  if (had_more) note_write_backlog(duration);
  const Instant next = begun + commit_interval_after(batch);
  if (Clock::now() < next && expects_changes(batch, had_more)) std::this_thread::sleep_until(next);
  return {};
}

// Group commit: returns whether enough changes are about to arrive that the next transaction should wait for
// them. Otherwise almost every change gets its own transaction, which takes CPU time from the app. A single
// client that writes sequentially must never wait, however many other keys are in use. Its batches have one
// row, and it only sends its next change after getting the result.
bool ServerThreads::expects_changes(const Batch& last, bool had_more) {
  if (last.queued >= limits::commit_siblings) return true;
  if (last.writes.size() == 1 && !had_more) return false;
  std::size_t in_use = 0;
  service_.in_shards(all_shards,
                     [&](Table& table, std::size_t) { in_use += table.size(Table::List::in_use); });
  return in_use >= limits::commit_siblings;
}

// Sorts the writes by key, as all members do; otherwise two transactions could deadlock. The results are in
// the order of `writes`.
store::Answer<std::vector<Written>> ServerThreads::write_sorted(store::Store& store,
                                                                std::span<Write> writes) {
  std::vector<std::size_t> order(writes.size());
  std::iota(order.begin(), order.end(), 0);
  std::ranges::sort(order, {}, [writes](std::size_t i) { return writes[i].key; });
  std::vector<Write> sorted;
  sorted.reserve(order.size());
  for (const std::size_t i : order) sorted.push_back(std::move(writes[i]));

  auto results = store.write(sorted, service_.now().wall);
  for (std::size_t i = 0; i < order.size(); ++i) writes[order[i]] = std::move(sorted[i]);
  if (!results) return results;
  std::vector<Written> in_order(writes.size());
  for (std::size_t i = 0; i < order.size(); ++i) in_order[order[i]] = std::move((*results)[i]);
  return in_order;
}

// --- queries and maintenance

void ServerThreads::add_query(Query query, QueryKind kind, std::string_view key) {
  if (kind == QueryKind::read) return add_read(std::move(query), key);
  const bool is_urgent = kind == QueryKind::urgent;
  std::unique_lock lock(mutex_);
  if (is_urgent || queries_.size() < limits::state_lists) {
    queries_.insert(is_urgent ? queries_.begin() : queries_.end(), std::move(query));
    return has_queries_.notify_one();
  }
  lock.unlock();
  static_cast<void>(query(store::Failure{std::to_string(limits::state_lists) +
                                         " list requests are waiting for the store; send fewer at a time"}));
}

void ServerThreads::list_responses(Listing listing) {
  ++pending_listings_;
  const auto run = [listing](store::Store& store) { return store.response_ids(listing.key, listing.most); };
  const auto on_listed = [this, listing](const store::Answer<ResponseList>& list) {
    const Now now = service_.now();
    std::optional<ResponseIds::Stored> stored;
    if (list && *list) stored.emplace(**list, now.wall);
    service_.with_key(listing.key, [&](Table& table) { table.listed(listing, stored, now); });
    --pending_listings_;
  };
  query(run, on_listed,
        QueryKind::background);  // not urgent: those run last in, first out, so it could starve
}

// Dequeues and returns up to `most` queries. If the queue is empty, waits for a query until `until`.
std::vector<ServerThreads::Query> ServerThreads::take_queries(std::size_t most, Instant until) {
  std::unique_lock lock(mutex_);
  has_queries_.wait_until(lock, until, [this] { return stopping_ || !queries_.empty(); });
  std::vector<Query> taken;
  for (; !stopping_ && !queries_.empty() && taken.size() < most; queries_.pop_front())
    taken.push_back(std::move(queries_.front()));
  return taken;
}

// The maintenance thread. Listings of keys and alarms run here too, because they may be slow and requests for
// keys don't wait for this thread, except in list_responses(). After a failed query the server is checked at
// once, and counts as failed only if that check fails too.
void ServerThreads::run_maintenance() {
  obs::LogThrottle query_failures;
  bool has_failed = false;
  for (Instant due{}; !stopping_;) {
    if (id_ == 0 && !has_failed) due = std::min(due, service_.member_lease.next_round());
    store::Answer<void> query_outcome;
    for (const Query& query : take_queries(1, due)) query_outcome = query(connection_of(Role::maintainer));
    if (stopping_ || (query_outcome && Clock::now() < due)) continue;

    const auto outcome = check_if_used(Role::maintainer, [this] {
      is_checking_ = true;
      const auto checked = id_ == 0 ? check_server_and_renew_lease() : check_server();
      is_checking_ = !checked;
      return checked ? run_cleanup_if_due() : checked;
    });
    has_failed = !outcome;
    due = Clock::now() +
          (outcome ? Duration(limits::store_check) : backoff_after(Role::maintainer, outcome.error()));
    if (outcome) {
      if (next_cleanup_at_ > Clock::now()) due = std::min(due, next_cleanup_at_);
      report_healthy(Role::maintainer);
      if (query_outcome) query_outcome = run_polls();
      if (!query_outcome && shared_.health.trouble(id_).empty() && query_failures.due(Clock::now()))
        obs::log(obs::Level::warn, "state_query_failed", {{"cause", query_outcome.error().text}});
      continue;
    }
    shared_.health.failed(id_, Role::maintainer, outcome.error());
    // Fails all queued queries now. With an unresponsive server each would wait for its own timeout.
    for (const Query& query : take_queries(query_outcome ? 0 : limits::state_lists + 2, Clock::now()))
      static_cast<void>(query(outcome.error()));
  }
}

store::Answer<void> ServerThreads::check_server() {
  const auto status = fetch_status(Role::maintainer);
  if (!status) return status.error();
  if (id_ == 0) shared_.on_status(*status);
  if (id_ == 0 && !incarnation_)
    for (StorePoll* poll : service_.store_polls()) {
      const auto open = [&](store::Store& store) { return poll->on_open(store, shared_.health); };
      if (auto opened = with_connection(Role::maintainer, open); !opened) return opened;
    }
  shared_.health.warn(id_, status->warning);
  std::shift_right(round_trips_.begin(), round_trips_.end(), 1);
  round_trips_.front() = status->answered - status->asked;
  round_trip_ = std::ranges::min(round_trips_);
  if (const auto former = std::exchange(incarnation_, status->incarnation); former && former != incarnation_)
    verify_rows();
  return {};
}

store::Answer<void> ServerThreads::check_server_and_renew_lease() {
  if (auto checked = check_server(); !checked) {
    service_.member_lease.on_store_down();
    return checked;
  }
  return with_connection(Role::maintainer, [this](store::Store& store) {
    const auto failure = service_.member_lease.renew(store);
    return failure ? *failure : store::Answer<void>();
  });
}

// Slow polls are repeated less often, but at least once a minute.
store::Answer<void> ServerThreads::run_polls() {
  const Instant began = Clock::now();
  if (began < next_poll_at_) return {};
  const ring::Slices slices = service_.store.slices_of(id_);
  const auto poll_all = [&](store::Sql* sql) {
    store::Answer<void> outcome;
    for (StorePoll* poll : service_.store_polls())
      if (outcome) outcome = poll->poll(sql, id_, slices, service_.now().wall, shared_.health);
    return outcome;
  };
  auto outcome =
      id_ != 0 && slices.none()
          ? poll_all(nullptr)
          : with_connection(Role::maintainer, [&](store::Store& store) { return poll_all(&store); });
  next_poll_at_ = began + std::clamp<Duration>(100 * (Clock::now() - began), limits::store_poll_period,
                                               4 * limits::store_poll_period);
  return outcome;
}

store::Answer<void> ServerThreads::run_cleanup_if_due() {
  if (Clock::now() < next_cleanup_at_) return {};
  const auto next = with_connection(Role::maintainer, [this](store::Store& store) {
    return store.maintain(service_.now().wall, service_.store.slices_of(id_));
  });
  if (!next && next.error().obstacle == Obstacle::none) return next.error();
  if (!next && sweep_failures_.due(Clock::now()))  // some rows failed, but the server is available
    obs::log(obs::Level::warn, "state_sweep_failed", {{"cause", next.error().text}});
  next_cleanup_at_ = Clock::now() + (next ? *next : Millis(limits::store_timeout));
  return {};
}

}  // namespace ringside::keys
