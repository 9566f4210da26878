// Starts and stops the threads of each database server, and runs the watchdog. A *slice* is one of the fixed
// groups into which keys are divided by hash. Each slice lives on one server.
#include "daemon/key_service/store_threads.hpp"

#include <set>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/net/clock.hpp"

namespace ringside::keys {

StoreThreads::StoreThreads(KeyService& service, store::Connector connector, obs::StateMetrics& metrics,
                           std::function<void(const StoreHealth::Report&)> on_health)
    : service_(service),
      health_(metrics, std::move(on_health)),
      shared_{service, health_, std::move(connector),
              [this](const store::Status& status) { adopt_status(status); }} {
  servers_[0] = std::make_unique<ServerThreads>(shared_, 0);
  service.member_lease.on_sooner([this] { servers_[0]->wake_maintainer(); });
}

Result<void, std::string> StoreThreads::start() {
  health_.set_layout(nullptr);
  auto opened = servers_[0]->open();
  if (!opened && opened.error().is_permanent) return std::move(opened).error().text;
  if (!opened) health_.failed(0, Role::maintainer, opened.error());
  servers_[0]->start();
  service_.store.note_awake(Clock::now());
  watchdog_ = std::thread(&StoreThreads::run_watchdog, this);
  return {};
}

void StoreThreads::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  has_stopped_.notify_all();
  service_.member_lease.close();
  for (const auto step : {&ServerThreads::stop, &ServerThreads::join})
    for (const auto& server : servers_)
      if (server) (*server.*step)();
  if (!watchdog_.joinable()) return;
  watchdog_.join();
  servers_[0]->resign();
}

void StoreThreads::adopt_status(const store::Status& status) {
  service_.set_clock(status.clock, status.asked, status.answered);
  health_.set_clock_offset(service_.now().wall - net::wall_now());

  const std::lock_guard lock(mutex_);
  const bool had_layout = layout_ != nullptr;
  if (stopping_ || std::exchange(layout_, status.layout) == status.layout) return;
  health_.set_layout(layout_.get());
  std::vector<ServerThreads*> added;
  std::set<ServerId> servers_gaining_slices;
  for (std::size_t slice = 0; slice < ring::slice_count; ++slice) {
    const ServerId id = layout_ ? layout_->map[slice] : 0;
    if (!servers_[id]) added.push_back((servers_[id] = std::make_unique<ServerThreads>(shared_, id)).get());
    if (service_.store.map[slice].exchange(id) != id && had_layout) servers_gaining_slices.insert(id);
  }
  for (ServerThreads* server : added) server->start();
  // A slice may have moved away from its server before this member noticed that the server had restarted, so
  // reread the cached rows.
  for (const ServerId id : servers_gaining_slices) servers_[id]->verify_rows();
}

void StoreThreads::run_watchdog() {
  const auto stops_during_sleep = [this] {
    std::unique_lock lock(mutex_);
    return has_stopped_.wait_for(lock, limits::state_pause / 3, [this] { return stopping_; });
  };
  while (!stops_during_sleep()) {
    const Now now = service_.now();
    service_.store.note_awake(now.steady);
    for (ServerId id = 0; id < most_servers; ++id) {
      // Only a server whose threads have started can have a batch in flight.
      if (service_.store.servers[id].silent_since() != never) servers_[id]->check_if_slow(now.steady);
      const auto is_late = [&] { return service_.store.is_read_late(now.steady, id); };
      if (is_late())
        service_.in_shards(all_shards, [&](Table& table, std::size_t) {
          if (is_late()) table.reads_are_late(now, id);
        });
    }
  }
}

void StoreThreads::scan_alarms(ServerId server, AlarmScan scan,
                               std::function<void(store::Answer<AlarmPage>)> answer) {
  servers_[server]->query([scan](store::Store& store) { return store.scan_alarms(scan, limits::alarm_page); },
                          std::move(answer), QueryKind::urgent);
}

std::string StoreThreads::trouble(std::string_view key) const {
  std::string cause = service_.with_key(key, [key](const Table& table) { return table.lock_cause(key); });
  if (cause.empty()) cause = health_.trouble(service_.store.server_of(ring::fingerprint32(key)));
  if (cause.empty()) cause = health_.read_failure(key);
  return cause.empty() ? "it has not responded for " + print_duration(limits::store_timeout) : cause;
}

}  // namespace ringside::keys
