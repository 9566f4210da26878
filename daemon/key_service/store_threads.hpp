// Runs the background threads that connect the KeyService to the store. Each database server gets its own
// threads (server_threads.hpp), so a failed server only affects the keys in its slices. The map of slices and
// the clock follow what server 0 reports. One more thread is a watchdog that detects process pauses and
// overdue reads.
//
// Server 0 is the store's main database server, and any others are Citus workers. A *slice* is one of the
// fixed groups into which keys are divided by hash.
#pragma once

#include <array>
#include <thread>

#include "daemon/key_service/server_threads.hpp"

namespace ringside::keys {

class StoreThreads {
 public:
  // `on_health` is the `on_change` callback of StoreHealth.
  StoreThreads(KeyService&, store::Connector, obs::StateMetrics&,
               std::function<void(const StoreHealth::Report&)> on_health);
  ~StoreThreads() { stop(); }

  // Connects to the store. A permanent failure is returned as one sentence. Other failures are logged and
  // retried until the store responds.
  Result<void, std::string> start();
  // Stores pending changes and joins the threads. Call when the workers have stopped but still exist.
  void stop();

  // --- called by workers, after start(). The callbacks may run on any thread.

  // Queues `run` with ServerThreads::query() on the key's server, or on server 0 if no key is given.
  void query(auto run, auto on_result, std::string_view key = {}, QueryKind kind = QueryKind::background) {
    const ServerId server = key.empty() ? 0 : service_.store.server_of(ring::fingerprint32(key));
    servers_[server]->query(std::move(run), std::move(on_result), kind, key);
  }
  // Jumps the queue of a server that has appeared in StoreStatus::map. The caller must limit such queries.
  void query_server(ServerId server, auto run, auto on_result) {
    servers_[server]->query(std::move(run), std::move(on_result), QueryKind::urgent);
  }
  [[nodiscard]] StoreHealth& health() { return health_; }
  // Jumps the queue, so that listings don't delay alarms. The server must have appeared in StoreStatus::map.
  void scan_alarms(ServerId, AlarmScan, std::function<void(store::Answer<AlarmPage>)>);
  // Explains a failure: why the key's row is locked or, if it isn't, why its server is unavailable.
  [[nodiscard]] std::string trouble(std::string_view key) const;

 private:
  void adopt_status(const store::Status&);  // adopts server 0's clock and its map of slices
  void run_watchdog();

  KeyService& service_;
  StoreHealth health_;
  ServerThreads::Shared shared_;

  // Guards stopping_, layout_ and servers_. An element of servers_ that is already set can be read without
  // the lock.
  std::mutex mutex_;
  std::condition_variable has_stopped_;
  bool stopping_ = false;
  std::shared_ptr<const store::Layout> layout_;
  std::array<std::unique_ptr<ServerThreads>, most_servers>
      servers_;  // an element is set before StoreStatus::map refers to it

  std::thread watchdog_;
};

}  // namespace ringside::keys
