// The reader thread, which loads rows and stored responses, and runs the queries of QueryKind::read. It also distinguishes an unreadable key from a
// failing server.
#include <algorithm>
#include <iterator>

#include "daemon/base/limits.hpp"
#include "daemon/key_service/server_threads_private.hpp"

namespace ringside::keys {
namespace {

// A failed read is split into this many parts. Bisection would need more rounds, and each part that contains
// a slow key costs a timeout.
constexpr std::size_t parts_of_failed_read = 16;
constexpr std::size_t max_unreadable_keys = 3;  // keys per batch; with more, we blame the server

}  // namespace

template <class Result>
struct ServerThreads::ReadResults {
  std::vector<Result> found;  // in the order of the batch, with placeholders for unreadable keys
  std::vector<std::string> unreadable;
};

// After a server restart, the cached rows must be read again. If this thread's last read failed, it probes
// the new server before it invalidates them. Otherwise that outdated failure would cause requests for those
// rows to be refused, even though writes work again.
void ServerThreads::serve_reads() {
  std::atomic<bool>& read_failed = service_.store.servers[id_].read_failed;
  for (Instant idle_until{};; idle_until = Clock::now() + limits::store_check) {
    const ShardSet shards = read_failed ? 0 : service_.to_read[id_].take(idle_until);
    if (stopping_) return;
    const bool must_verify = must_verify_.exchange(false);
    auto outcome = shards != 0 && !lacks_connections() ? read_rows(shards) : check_if_used(Role::reader, [&] {
      return read_failed ? probe_reads() : connect_reader();
    });
    if (outcome) outcome = read_responses(shards);
    if (outcome) outcome = run_reads();
    if (outcome) {
      read_failed = false;
      report_healthy(Role::reader);
    } else {
      shared_.health.failed(id_, Role::reader, outcome.error());
      read_failed = true;
      // Check the server now. The waiting reads need to know whether it is down, and the maintenance thread
      // may take a second to notice an outage.
      if (!stopping_ && !service_.store.servers[id_].is_down) static_cast<void>(fetch_status(Role::reader));
      service_.in_shards(all_shards,
                         [this](Table& table, std::size_t) { table.reads_failed(service_.now(), id_); });
      while (const auto query = take_read()) static_cast<void>((*query)(outcome.error()));
    }
    if (must_verify) service_.in_shards(all_shards, [this](Table& table, std::size_t) { table.verify(id_); });
    if (!outcome && stops_within(backoff_after(Role::reader, outcome.error()))) return;
  }
}

// Like the writer, the reader keeps its connection open while idle. Otherwise the member wouldn't notice that
// the server has run out of connections until a request failed.
store::Answer<void> ServerThreads::connect_reader() {
  std::atomic<Instant>& since = service_.store.servers[id_].reading_since;
  since = Clock::now();  // waiting reads time this like a batch in flight
  auto connected = with_connection(Role::reader, [](store::Store& store) { return store.connect(); });
  since = never;
  return connected;
}

// Reads `items` and appends the results. If the read fails while other reads work, it is retried in parts, so
// that only the keys that cause the failure are refused. Returns a failure only if the server is at fault.
template <class Item, class Read, class Result>
store::Answer<void> ServerThreads::read_in_parts(std::span<const Item> items, const Read& read,
                                                 ReadResults<Result>& results) {
  auto found = with_connection(Role::reader, [&](store::Store& store) { return read(store, items); });
  if (found) {
    std::ranges::move(*found, std::back_inserter(results.found));
    return {};
  }
  const bool is_down = service_.store.servers[id_].is_down || service_.store.is_read_late(Clock::now(), id_);
  if (stopping_ || is_down || results.unreadable.size() == max_unreadable_keys || !probe_reads())
    return found.error();
  if (items.size() == 1) {
    results.found.emplace_back();
    shared_.health.read_failed(results.unreadable.emplace_back(items.front().key), found.error());
    return {};
  }
  const std::size_t step = (items.size() + parts_of_failed_read - 1) / parts_of_failed_read;
  for (std::size_t first = 0; first < items.size(); first += step)
    if (auto done = read_in_parts(items.subspan(first, std::min(step, items.size() - first)), read, results);
        !done)
      return done;
  return {};
}

store::Answer<void> ServerThreads::read_rows(ShardSet shards) {
  std::vector<WantedRow> wanted;
  const BatchShares shares(*this, shards, 0,
                           [&](Table& table) { return table.take_reads(wanted, Clock::now(), id_); });
  if (shares.empty()) return {};
  ReadResults<Loaded> rows;
  const auto load = [](store::Store& store, std::span<const WantedRow> part) { return store.load(part); };
  if (auto done = read_in_parts(std::span<const WantedRow>(wanted), load, rows); !done) return done;
  shared_.health.count_reads(rows.found.size() - rows.unreadable.size());
  shares.give(rows.found,
              [&](Table& table, auto part, Now now) { table.read(part, now, id_, rows.unreadable); });
  return {};
}

store::Answer<void> ServerThreads::read_responses(ShardSet shards) {
  std::vector<WantedResponse> wanted;
  std::vector<Listing> listings;
  const BatchShares shares(*this, shards, 0, [&](Table& table) {
    const std::size_t count = table.take_lookups(wanted, Clock::now(), id_);
    while (pending_listings_ + listings.size() < limits::response_listings) {
      auto listing = table.take_listing(id_);
      if (!listing) break;
      listings.push_back(std::move(*listing));
    }
    return count;
  });
  for (Listing& listing : listings) list_responses(std::move(listing));
  if (shares.empty()) return {};
  ReadResults<StoredResponsePtr> responses;
  const auto look_up = [this](store::Store& store, std::span<const WantedResponse> part) {
    return store.answers(part, service_.now().wall);
  };
  if (auto done = read_in_parts(std::span<const WantedResponse>(wanted), look_up, responses); !done)
    return done;
  shares.give(responses.found, [&](Table& table, auto part, Now now) {
    table.looked_up(part, now, id_, responses.unreadable);
  });
  return {};
}

void ServerThreads::add_read(Query query, std::string_view key) {
  if (service_.store.cannot_read(Clock::now(), id_)) {
    const std::string trouble = shared_.health.trouble(id_);
    return static_cast<void>(
        query(store::Failure{trouble.empty() ? "it is not responding to reads" : trouble}));
  }
  std::unique_lock lock(mutex_);
  const bool has_room =
      reads_.waiting() < limits::store_reads && reads_.waiting(key) < limits::store_reads_per_key;
  if (has_room) reads_.push(key, {std::string(key), std::move(query)});
  lock.unlock();
  if (has_room) return service_.to_read[id_].add(1);  // any shard wakes the reader
  static_cast<void>(
      query(store::Failure{.text = "too many reads are waiting for the store", .is_overload = true}));
}

std::optional<ServerThreads::Query> ServerThreads::take_read() {
  const std::lock_guard lock(mutex_);
  auto read = reads_.pop();
  if (!read) return std::nullopt;
  reads_.release(read->first);  // the reader runs one query at a time, so there are no slots to count
  return std::move(read->second);
}

// A query that fails only fails its own request, unless other reads don't work either.
store::Answer<void> ServerThreads::run_reads() {
  std::atomic<Instant>& since = service_.store.servers[id_].reading_since;
  const Instant until = Clock::now() + limits::store_reads_time;
  while (const auto query = take_read()) {
    since = Clock::now();  // waiting reads time this like a batch in flight
    auto outcome = (*query)(connection_of(Role::reader));
    if (!outcome && !service_.store.is_read_late(Clock::now(), id_)) outcome = probe_reads();
    since = never;
    if (!outcome) return outcome;
    if (Clock::now() < until) continue;
    service_.to_read[id_].add(1);  // comes back here after the rows that are waiting
    break;
  }
  return {};
}

// Tests whether reads work again. Reads both a row and a stored response, because either SQL table may be the
// one that failed. The key must belong to this server, or the result would depend on another server.
store::Answer<void> ServerThreads::probe_reads() {
  const ring::Slices slices = service_.store.slices_of(id_);
  return with_connection(Role::reader, [&](store::Store& store) -> store::Answer<void> {
    if (slices.none()) return store.connect();
    std::string any_key;
    for (int i = 0; !slices[static_cast<std::size_t>(ring::slice_of(any_key))]; ++i)
      any_key = std::to_string(i);
    const WantedRow row{any_key};
    const WantedResponse response{{}, any_key};
    const auto rows = store.load(std::span(&row, 1));
    const auto found = rows ? store.answers(std::span(&response, 1), service_.now().wall) : rows.error();
    return found ? store::Answer<void>() : found.error();
  });
}

}  // namespace ringside::keys
