#include "daemon/key_service/store_health.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::keys {

std::string StoreHealth::ServerHealth::trouble() const {
  for (const ThreadHealth& thread : threads)
    if (thread.failure) return (address.empty() ? "" : "the worker " + address + ": ") + thread.failure->text;
  return {};
}

std::string StoreHealth::trouble(ServerId server) const {
  const std::lock_guard lock(mutex_);
  return servers_[server].trouble();
}

void StoreHealth::works(ServerId server, Role role, const std::string& store_id) {
  const std::lock_guard lock(mutex_);
  ThreadHealth& thread = servers_[server].threads[static_cast<std::size_t>(role)];
  if (thread.has_worked && !thread.failure) return;
  thread = {.has_worked = true};
  publish_report(store_id);
}

void StoreHealth::failed(ServerId id, Role role, const store::Failure& failure) {
  const std::lock_guard lock(mutex_);
  metrics_.store_failures.add();
  ServerHealth& server = servers_[id];
  const bool is_known = std::ranges::any_of(server.threads, [&](const ThreadHealth& each) {
    return each.failure && each.failure->text == failure.text;
  });
  server.threads[static_cast<std::size_t>(role)].failure = failure;
  publish_report({});
  if (is_known) return;
  if (server.address.empty())
    obs::log(obs::Level::error, "store_failed", {{"cause", failure.text}});
  else
    obs::log(obs::Level::error, "store_failed", {{"server", server.address}, {"cause", failure.text}});
}

void StoreHealth::read_failed(const std::string& key, const store::Failure& failure) {
  const std::lock_guard lock(mutex_);
  metrics_.store_failures.add();
  unreadable_key_ = key;
  unreadable_cause_ = failure.text;
  if (read_failure_log_.due(Clock::now()))
    obs::log(obs::Level::warn, "state_read_failed", {{"key", key}, {"cause", failure.text}});
}

std::string StoreHealth::read_failure(std::string_view key) const {
  const std::lock_guard lock(mutex_);
  return key == unreadable_key_ ? unreadable_cause_ : std::string();
}

void StoreHealth::publish_report(const std::string& store_id) {
  Report report{.id = report_.id, .warnings = report_.warnings};
  const auto& main_threads = servers_.front().threads;
  if (report.id.empty() && std::ranges::all_of(main_threads, [](const ThreadHealth& each) {
        return each.has_worked && !each.failure;
      }))
    report.id = store_id;
  report.lacks_connections = std::ranges::any_of(
      main_threads, [](const ThreadHealth& each) { return each.failure && each.failure->lacks_connections; });
  std::int64_t failing = 0;
  for (const ServerHealth& server : servers_)
    if (const std::string trouble = server.trouble(); !trouble.empty() && ++failing == 1)
      report.trouble = trouble;

  const bool is_up = !report.id.empty() && failing == 0;
  if (is_up && metrics_.store_up.value() == 0)
    obs::log(obs::Level::info, "store_works", {{"store", report.id}});
  metrics_.store_up.set(is_up ? 1 : 0);
  metrics_.servers_failing.set(failing);
  if (std::exchange(report_, report) != report) on_change_(report);
}

void StoreHealth::set_layout(const store::Layout* layout) {
  const std::lock_guard lock(mutex_);
  std::string description;
  std::int64_t count = 1;
  for (std::size_t id = 1; id < most_servers; ++id) {
    const std::string& address = servers_[id].address = layout != nullptr ? layout->addresses[id] : "";
    if (address.empty()) continue;
    description += (++count == 2 ? "" : ", ") + address + " has " +
                   std::to_string(std::ranges::count(layout->map, id)) + " slices";
  }
  metrics_.servers.set(count);
  if (count > 1) obs::log(obs::Level::info, "store_servers", {{"servers", description}});
}

void StoreHealth::warn(ServerId server, const std::string& warning) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(servers_[server].warning, warning) != warning && !warning.empty())
    obs::log(obs::Level::warn, "store_warning", {{"cause", warning}});
}

// Uses hysteresis: after a warning, the offset must drop below half the tolerance before it can cause
// another.
void StoreHealth::set_clock_offset(Millis offset) {
  const std::lock_guard lock(mutex_);
  const auto seconds = std::chrono::round<std::chrono::seconds>(offset);
  metrics_.clock_offset.set(seconds.count());
  if (2 * std::chrono::abs(offset) < limits::clock_tolerance) clock_differs_ = false;
  if (std::chrono::abs(offset) <= limits::clock_tolerance || std::exchange(clock_differs_, true)) return;
  obs::log(obs::Level::warn, "clock_differs",
           {{"cause", "the store's clock is " + print_duration(std::chrono::abs(seconds)) +
                          (offset > Millis::zero() ? " ahead of" : " behind") +
                          " this host's; alarms and expiry times follow the store's clock"},
            {"remedy", "synchronise the clocks of both hosts"}});
}

void StoreHealth::set_warnings(std::string_view feature, Warnings warnings) {
  const std::lock_guard lock(mutex_);
  warnings_[std::string(feature)] = std::move(warnings);
  Warnings all;
  for (const auto& [name, of_feature] : warnings_)
    all.insert(all.end(), of_feature.begin(), of_feature.end());
  if (std::exchange(report_.warnings, all) != all) on_change_(report_);
}

void StoreHealth::count_reads(std::size_t rows) {
  const std::lock_guard lock(mutex_);
  metrics_.reads.add(rows);
}

void StoreHealth::count_writes(std::span<const Write> writes, std::span<const Written> results,
                               Duration took) {
  const std::lock_guard lock(mutex_);
  metrics_.write_seconds.observe(took);
  for (std::size_t i = 0; i < writes.size(); ++i) {
    const Written& result = results[i];
    if (result.obstacle == Obstacle::none) {
      (result.stored ? metrics_.writes : metrics_.writes_refused).add();
      continue;
    }
    (result.obstacle == Obstacle::locked ? metrics_.writes_locked : metrics_.writes_rejected).add();
    if (row_failure_log_.due(Clock::now()))
      obs::log(obs::Level::warn, "state_row_failed", {{"key", writes[i].key}, {"cause", result.cause}});
  }
}

// Logs every key on its own line, because the operator needs the names to repair the data.
void StoreHealth::report(std::span<const Loss> losses) {
  if (losses.empty()) return;
  const std::lock_guard lock(mutex_);
  metrics_.lost.add(losses.size());
  for (const Loss& loss : losses)
    obs::log(obs::Level::error, "state_lost",
             {{"key", loss.key},
              {"had", to_string(loss.had)},
              {"has", to_string(loss.has)},
              {"remedy",
               "the store lost confirmed changes, after a failover to a lagging replica or a restore from "
               "backup; check this key's data, and use a synchronous standby"}});
}

}  // namespace ringside::keys
