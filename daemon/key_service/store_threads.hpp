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

  // These three queue the Store method of the same name. They fail if limits::state_lists are queued.
  using OnList = std::function<void(store::Answer<std::vector<store::Listed>>)>;
  using OnAlarms = std::function<void(store::Answer<std::vector<Alarm>>)>;
  void list(std::string prefix, std::string after, int most, OnList);
  void list_answered(std::string first, std::string after, int most,
                     std::function<void(store::Answer<std::vector<std::string>>)>);
  void alarms(Alarm after, WallTime until, int most, OnAlarms);
  // Queues a read of the key's row in the same way, which bypasses the key's record.
  void read(std::string key, std::function<void(store::Answer<std::vector<Row>>)>);
  // Jumps the queue, so listings do not delay alarms. The server must have occurred in StoreStatus::map.
  void scan_alarms(ServerId, AlarmScan, std::function<void(store::Answer<AlarmPage>)>);
  // Sets ServerThreads::Shared::on_alarms. Call before the first request.
  void on_alarms(std::function<void(std::vector<Alarm>)> take) { shared_.on_alarms = std::move(take); }

  // For use after a failure: why the key's row is locked, or else why its server is unavailable.
  [[nodiscard]] std::string trouble(std::string_view key) const;

 private:
  void follow(const store::Status&);
  void watch_time();

  KeyService& service_;
  StoreHealth health_;
  ServerThreads::Shared shared_;

  std::mutex mutex_;  // guards the three fields after has_stopped_, except entries of `servers_` that are set
  std::condition_variable has_stopped_;
  bool stopping_ = false;
  std::shared_ptr<const store::Layout> layout_;
  std::array<std::unique_ptr<ServerThreads>, most_servers>
      servers_;  // an entry is set before the map names it

  std::thread watch_;
};

}  // namespace ringside::keys
