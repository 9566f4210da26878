// The threads that wait for the store, so that no worker does. One reads rows, one writes them, and one does
// maintenance and lists keys and alarms. Each has its own connection. A batch has the work of all shards, so
// a busy node needs few transactions. A fourth thread detects pauses of the process.
#pragma once

#include <array>
#include <deque>
#include <thread>

#include "daemon/key_service/key_service.hpp"
#include "daemon/obs/log_pace.hpp"
#include "daemon/store/store.hpp"

namespace ringside::keys {

class StoreThreads {
 public:
  StoreThreads(KeyService& service, store::Options options, obs::StateMetrics& metrics)
      : service_(service), options_(std::move(options)), metrics_(metrics) {}
  ~StoreThreads() { stop(); }

  // Connects to the store. A permanent failure is returned as one sentence. Other failures are logged and
  // retried until the store responds. `on_status` is called on any thread: with the store's id when the store
  // starts to work, or with the cause when it fails.
  using OnStatus = std::function<void(std::string id, std::string trouble)>;
  Result<void, std::string> start(OnStatus on_status);
  // Stores pending changes and joins the threads. Call when the workers have stopped but still exist.
  void stop();

  // --- from workers. The callbacks run on any thread.

  // list() and alarms() queue the Store method of the same name. They fail if limits::state_lists are queued.
  using OnList = std::function<void(store::Answer<std::vector<store::Listed>>)>;
  using OnAlarms = std::function<void(store::Answer<std::vector<Alarm>>)>;
  void list(std::string prefix, std::string after, int most, OnList);
  void alarms(Alarm after, WallTime until, int most, OnAlarms);
  void poll_alarms(AlarmPolls::Page, OnAlarms);  // jumps the queue, so listings do not delay alarms
  // `take` gets the alarms that this node has stored and that are due too soon to wait for the next poll of
  // the store. Call before the first request.
  void on_alarms(std::function<void(std::vector<Alarm>)> take) { take_alarms_ = std::move(take); }

  // For use after a failure: why the key's row is locked, or else why the store is unavailable.
  [[nodiscard]] std::string trouble(std::string_view key) const;

 private:
  // Opens the store on first use. If that fails, the next use tries again.
  class Connection {
   public:
    explicit Connection(const store::Options& options) : options_(options) {}
    store::Answer<void> open();
    template <class Ask>
    std::invoke_result_t<Ask, store::Store&> ask(const Ask& ask) {
      if (auto opened = open(); !opened) return std::move(opened).error();
      return ask(*store_);
    }
    [[nodiscard]] const std::string& id() const { return store_->id(); }  // requires an open connection

   private:
    const store::Options& options_;
    std::unique_ptr<store::Store> store_;
  };
  // A query for the maintenance thread. It passes its result to the requester's callback, and returns any
  // failure to the thread. If it is given a failure instead of a connection, it reports that failure.
  using Query = std::function<store::Answer<void>(store::Answer<Connection*>)>;
  // Identifies a store thread. Each may fail alone, for example if a database privilege is missing.
  enum Role : std::uint8_t { reader, writer, maintainer, roles };
  class Shares;

  void serve_reads(Connection);
  [[nodiscard]] store::Answer<void> read_rows(Connection&, ShardSet);
  [[nodiscard]] store::Answer<void> read_responses(Connection&, ShardSet);
  [[nodiscard]] store::Answer<void> probe_reads(Connection&);
  void serve_writes(Connection);
  [[nodiscard]] bool expects_changes(const Batch& last, bool had_more);
  [[nodiscard]] store::Answer<std::vector<Written>> write(Connection&, std::span<const Write>);
  [[nodiscard]] std::vector<Alarm> report(std::span<const Write>, std::span<const Written>);
  template <class Run, class OnResult>
  [[nodiscard]] static Query make_query(Run, OnResult);
  void add_list(Query);
  void list_responses(Listing);
  [[nodiscard]] std::vector<Query> take_queries(std::size_t most, Instant until);
  void maintain(Connection);
  void failed(Role, const store::Failure&);
  void works(Role, const Connection&);
  [[nodiscard]] std::string_view first_trouble() const;  // empty: no thread is failing
  [[nodiscard]] bool stops_within(Duration);

  KeyService& service_;
  const store::Options options_;
  obs::StateMetrics& metrics_;
  OnStatus on_status_;
  std::function<void(std::vector<Alarm>)> take_alarms_;
  obs::LogPace row_failures_;
  std::atomic<bool> stopping_ = false, works_ = false;
  std::atomic<bool> is_listing_ = false;  // a query of list_responses() is queued or running

  mutable std::mutex mutex_;
  std::condition_variable has_queries_, has_stopped_;
  std::deque<Query> queries_;
  std::array<std::string, roles> troubles_;  // each thread's last failure; empty: it has succeeded since

  std::vector<std::thread> threads_;
};

}  // namespace ringside::keys
