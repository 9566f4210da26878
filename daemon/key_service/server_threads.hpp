// The threads that make blocking calls to one database server, so that workers never have to. The reader
// loads rows and runs short queries, the writer stores them, and the maintenance thread runs health checks, cleanup and listings.
// Each has its own connection. A batch combines the work of all shards, so a busy member needs few
// transactions.
//
// With only one transaction in flight, a change can wait for up to two round trips. So when a high-latency
// server is busy, extra writers are started. They take it in turns to begin transactions, at even intervals
// (decisions/0089).
//
// Server 0 is the store's main database server, and any others are Citus workers. A *shard* is a separately
// locked subset of the keys in memory. The *lease* is a row that this member must keep renewing in the store
// in order to confirm changes.
#pragma once

#include <deque>
#include <thread>

#include "daemon/base/fair_queue.hpp"
#include "daemon/key_service/key_service.hpp"
#include "daemon/key_service/store_health.hpp"

namespace ringside::keys {

// Which thread runs a query, and in which order.
enum class QueryKind : std::uint8_t {
  background,  // the maintenance thread, for listings and anything else that may be slow
  // The same, but it jumps the queue and is exempt from limits::state_lists, so the caller must limit their
  // number itself.
  urgent,
  read,  // the reader, for a SELECT that takes a few milliseconds at most and that a request waits for
};

class ServerThreads {
 public:
  // Shared by the threads of all servers. The callbacks run on those threads.
  struct Shared {
    KeyService& service;
    StoreHealth& health;
    store::Connector connector;
    // Gets the status of server 0, once per limits::store_check.
    std::function<void(const store::Status&)> on_status;
  };

  ServerThreads(const Shared& shared, ServerId id) : shared_(shared), service_(shared.service), id_(id) {}

  // Opens all connections and checks the server. Optional; start() retries in the background.
  [[nodiscard]] store::Answer<void> open();
  void start();
  void stop();         // tells the threads to store pending changes and exit
  void join();         // required after start() and stop()
  void verify_rows();  // rereads the cached rows of this server
  // Call regularly while a batch is in flight. If it is taking long, asks the server on another connection whether it
  // still works.
  void check_if_slow(Instant now);
  // The next two functions are only for server 0, which stores this member's lease.
  void wake_maintainer();  // call when MemberLease::next_round() has changed
  void resign();           // gives up the lease; call after join()

  // Queues `run`, and passes its result to `on_result` on any thread. The query fails if the queue is full. Reads for different keys are served round-robin.
  template <class Run, class OnResult>
  void query(Run run, OnResult on_result, QueryKind kind, std::string_view key = {}) {
    add_query(
        [run, on_result](store::Answer<store::Store*> store) {
          auto result = store ? run(**store) : store.error();
          const auto outcome = result ? store::Answer<void>() : result.error();
          on_result(std::move(result));
          return outcome;
        },
        kind, key);
  }

 private:
  // A query passes its result to the requester, and also returns any failure to the maintenance thread.
  using Query = std::function<store::Answer<void>(store::Answer<store::Store*>)>;
  class BatchShares;  // which items of a batch belong to which shard
  template <class Result>
  struct ReadResults;

  // Opens the role's store on first use. If that fails, the next use tries again.
  [[nodiscard]] store::Answer<store::Store*> connection_of(Role);
  // Calls the function with the role's connection, or returns the failure to open it.
  template <class Function>
  [[nodiscard]] std::invoke_result_t<Function, store::Store&> with_connection(Role, const Function&);
  // Runs `check`, or closes the connection instead if the server no longer holds any keys.
  [[nodiscard]] store::Answer<void> check_if_used(Role, const std::function<store::Answer<void>()>& check);
  [[nodiscard]] store::Answer<store::Status> fetch_status(Role);  // sets ServerStatus::is_down
  void report_healthy(Role);                                      // reports that the role's thread is healthy
  // Whether the threads are backing off because the server has run out of connections.
  [[nodiscard]] bool lacks_connections() const { return Clock::now() < reconnect_at_.load(); }
  [[nodiscard]] Duration backoff_after(Role, const store::Failure&);

  void serve_reads();
  [[nodiscard]] store::Answer<void> connect_reader();
  [[nodiscard]] store::Answer<void> read_rows(ShardSet);
  [[nodiscard]] store::Answer<void> read_responses(ShardSet);
  // Reads the items, and splits the batch after a failure to find the keys that cause it.
  template <class Item, class Read, class Result>
  [[nodiscard]] store::Answer<void> read_in_parts(std::span<const Item>, const Read&, ReadResults<Result>&);
  void add_read(Query, std::string_view key);
  [[nodiscard]] std::optional<Query> take_read();
  [[nodiscard]] store::Answer<void> run_reads();
  [[nodiscard]] store::Answer<void> probe_reads();  // tests whether reads work again
  void serve_writes();
  void serve_as_extra_writer(std::size_t writer);
  [[nodiscard]] bool write_while_backlogged(store::Store&, std::size_t writer);  // false: a failure
  std::optional<store::Failure> renew_lease_if_late(store::Store*, std::size_t writer);
  void note_write_backlog(Duration duration);
  [[nodiscard]] bool needs_extra_writers() const;
  [[nodiscard]] BatchShares take_batch(store::Store*, Batch&, bool is_final_batch, Instant idle_until);
  void write_failed(std::size_t writer, const store::Failure&);
  [[nodiscard]] store::Answer<void> write_batch(store::Store&, Batch&, const BatchShares&);
  // Whether enough changes are about to arrive that the next transaction should wait for them.
  [[nodiscard]] bool expects_changes(const Batch& last, bool had_more);
  [[nodiscard]] store::Answer<std::vector<Written>> write_sorted(store::Store&, std::span<Write>);
  void add_query(Query, QueryKind, std::string_view key = {});
  void list_responses(Listing);  // queues a query for the ids of a key's stored responses
  [[nodiscard]] std::vector<Query> take_queries(std::size_t most, Instant until);
  void run_maintenance();
  [[nodiscard]] store::Answer<void> check_server();
  [[nodiscard]] store::Answer<void> check_server_and_renew_lease();
  [[nodiscard]] store::Answer<void> run_cleanup_if_due();  // runs the store's cleanup if it is due
  [[nodiscard]] store::Answer<void> run_polls();  // runs the features' regular queries if they are due
  [[nodiscard]] bool stops_within(Duration);      // sleeps, but returns true as soon as stop() is called

  const Shared& shared_;
  KeyService& service_;
  const ServerId id_;
  // Each is used only by its role's thread.
  std::array<std::unique_ptr<store::Store>, roles.size()> connections_;
  std::atomic<bool> stopping_ = false;
  std::atomic<std::size_t> pending_listings_ = 0;  // queued or running list_responses() queries
  std::atomic<bool> is_checking_ = false;          // the server check is running, or has failed
  std::atomic<bool> is_checking_if_slow_ = false;  // the query of check_if_slow() is queued or running
  std::atomic<bool> must_verify_ = false;          // the reader has yet to handle verify_rows()
  std::atomic<Instant> reconnect_at_ = Instant();  // connection backoff: no thread connects before this time

  // --- state of the writers
  // Held by the writer that will begin the next transaction. Guards the next two fields.
  std::mutex next_writer_mutex_;
  Instant last_batch_begun_{};
  std::size_t first_shard_ = 0;
  // The minimum of round_trips_, because a busy host inflates some samples.
  std::atomic<Duration> round_trip_ = Duration();
  std::atomic<Duration> batch_interval_ = Duration();  // gap between transactions while needs_extra_writers()
  std::atomic<Instant> backlogged_until_ = Instant();

  // --- state of the maintenance thread
  std::optional<std::string> incarnation_;  // changes when the server restarts
  std::array<Duration, 4> round_trips_{};   // measured by the latest server checks
  Instant next_cleanup_at_{}, next_poll_at_{};
  obs::LogThrottle sweep_failures_;

  std::mutex mutex_;
  std::condition_variable has_queries_, has_stopped_, has_backlog_;
  std::deque<Query> queries_;                       // for the maintenance thread
  FairQueue<std::pair<std::string, Query>> reads_;  // for the reader, with their keys, which take turns
  store::Failure connect_failure_;                  // the failure that set reconnect_at_

  std::vector<std::thread> threads_;
  std::vector<std::thread> extra_writers_;  // guarded by mutex_ until stop()
};

}  // namespace ringside::keys
