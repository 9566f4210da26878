// Connects the keys with the store. Each of its servers gets threads of its own (server_threads.hpp), so a
// server that fails stops only the keys of its slices. The slices and the clock follow what server 0 reports.
// One more thread watches the time: it detects pauses of the process, and reads that take too long.
#pragma once

#include <array>
#include <thread>

#include "daemon/key_service/server_threads.hpp"

namespace ringside::keys {

class StoreThreads {
 public:
  // `on_health` is as for StoreHealth.
  StoreThreads(KeyService&, store::Connector, obs::StateMetrics&,
               std::function<void(const StoreHealth::Report&)> on_health);
  ~StoreThreads() { stop(); }

  // Connects to the store. A permanent failure is returned as one sentence. Other failures are logged and
  // retried until the store responds.
  Result<void, std::string> start();
  // Stores pending changes and joins the threads. Call when the workers have stopped but still exist.
  void stop();

  // --- from workers, after start(). The callbacks run on any thread.

  // Queues `run` for the key's server, or for server 0, as ServerThreads::query() does. It fails if limits::state_lists
  // are queued.
  void query(auto run, auto on_result, std::string_view key = {}) {
    const ServerId server = key.empty() ? 0 : service_.store.server_of(ring::fingerprint32(key));
    servers_[server]->query(std::move(run), std::move(on_result), false);
  }
  // For a query of server 0, as ServerThreads::read_paused().
  [[nodiscard]] store::Answer<PausedPaths> read_paused(store::Store& store) {
    return servers_[0]->read_paused(store);
  }
  // Jumps the queue, so listings do not delay alarms. The server must have occurred in StoreStatus::map.
  void scan_alarms(ServerId, AlarmScan, std::function<void(store::Answer<AlarmPage>)>);
  // Queues Store::read_chunks() for the key's server. It fails if limits::stream_page_reads are queued there.
  void read_chunks(const std::string& key, StreamPtr, std::int64_t from,
                   std::function<void(store::Answer<std::vector<Chunk>>)>);

  // For use after a failure: why the key's row is locked, or else why its server is unavailable.
  [[nodiscard]] std::string trouble(std::string_view key) const;

 private:
  void follow(const store::Status&);
  void watch_time();

  KeyService& service_;
  StoreHealth health_;
  ServerThreads::Shared shared_;
  std::array<std::atomic<std::size_t>, most_servers> page_reads_{};

  std::mutex mutex_;  // guards the three fields after has_stopped_, except items of `servers_` that are set
  std::condition_variable has_stopped_;
  bool stopping_ = false;
  std::shared_ptr<const store::Layout> layout_;
  std::array<std::unique_ptr<ServerThreads>, most_servers>
      servers_;  // an item is set before the map names it

  std::thread watch_;
};

}  // namespace ringside::keys
