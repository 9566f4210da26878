#include "daemon/control/ringpop/statsd_exporter.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::control {
namespace {

using obs::RingpopStat;
using obs::WorkerMetrics;

constexpr Duration tick_interval = std::chrono::seconds(1);
constexpr int ticks_between_checksums = 5;                      // as in ringpop-go and ringpop-node
constexpr Duration look_up_interval = std::chrono::minutes(1);  // a typical TTL of a DNS record
constexpr Duration look_up_retry_delay = std::chrono::seconds(5);

// Maps a counter of the workers' metrics to the Ringpop statistic under which it is exported.
struct WorkerStat {
  obs::Counter WorkerMetrics::* counter;
  RingpopStat stat;
};
constexpr WorkerStat worker_stats[] = {
    {&WorkerMetrics::requests_forwarded, "requestProxy.egress"},
    {&WorkerMetrics::requests_received, "requestProxy.ingress"},
    {&WorkerMetrics::retries, "requestProxy.retry.attempted"},
    {&WorkerMetrics::reroutes, "requestProxy.retry.reroute.remote"},
    {&WorkerMetrics::proxy_send_success, "requestProxy.send.success"},
    {&WorkerMetrics::proxy_send_error, "requestProxy.send.error"},
};

std::int64_t count_missing_from(const ring::Snapshot& ring, std::span<const ring::Server> servers) {
  return std::ranges::count_if(
      servers, [&](const ring::Server& server) { return !ring.find_address(server.address); });
}

}  // namespace

StatsdExporter::StatsdExporter(boost::asio::io_context& io, const config::Config& config,
                               const std::string& self, obs::Metrics& metrics)
    : config_(config),
      metrics_(metrics),
      prefix_(config.observability.statsd.prefix.empty() ? obs::ringpop_prefix(self)
                                                         : config.observability.statsd.prefix),
      resolver_(io, limits::statsd_look_up_time),
      timers_(io) {}

Result<void, std::string> StatsdExporter::open() {
  const auto& statsd = config_.observability.statsd;
  second_timer_.after(tick_interval);
  if (statsd.file.empty())
    look_up();
  else if (const auto opened = sink_.write_to_file(statsd.file); !opened)
    return "cannot write " + statsd.file + " (observability.statsd.file): " + opened.error() +
           "; choose a file that this user may write";
  return {};
}

void StatsdExporter::look_up() {
  resolver_.resolve({config_.observability.statsd.address},
                    [this](const net::Resolved& resolved) { on_server_resolved(resolved); });
}

void StatsdExporter::on_server_resolved(const net::Resolved& resolved) {
  std::string cause = resolved.failures.empty() ? "" : resolved.failures.front().cause;
  if (!resolved.addresses.empty() && resolved.addresses.front() != server_) {
    const auto opened = sink_.send_to(*parse_address(resolved.addresses.front()));
    if (opened) {
      server_ = resolved.addresses.front();
      for (const auto& datagram : std::exchange(queued_datagrams_, {})) send(datagram);
    } else {
      cause = opened.error();
    }
  }
  if (!cause.empty() && cause != logged_error_)
    obs::log(obs::Level::warn, "statsd_unreachable",
             {{"server", config_.observability.statsd.address},
              {"cause", cause},
              {"remedy", "check observability.statsd.address; the lookup is retried automatically"}});
  logged_error_ = std::move(cause);
  look_up_timer_.after(server_.empty() ? look_up_retry_delay : look_up_interval);
}

void StatsdExporter::add(const obs::StatValue& value) {
  auto datagram = obs::statsd_datagram(prefix_, value);
  const bool is_unresolved = config_.observability.statsd.file.empty() && server_.empty();
  if (!is_unresolved) return send(datagram);
  if (queued_datagrams_.size() < limits::statsd_early)
    queued_datagrams_.push_back(std::move(datagram));
  else
    metrics_.control.statsd_dropped.add();
}

void StatsdExporter::send(std::string_view datagram) {
  if (!sink_.take(net::wall_now(), datagram)) metrics_.control.statsd_dropped.add();
}

void StatsdExporter::on_lookup(Duration took) {
  add({"lookup", std::chrono::duration_cast<std::chrono::microseconds>(took).count()});
}

void StatsdExporter::on_step(const swim::Outbox& outbox, std::uint32_t membership_checksum) {
  for (const auto& value : obs::ringpop_stats(outbox)) add(value);
  if (std::exchange(checksum_, membership_checksum) == membership_checksum) return;
  add({"membership.checksum-computed"});
  add({"checksum", membership_checksum});
  add({"membership.checksum", membership_checksum});
}

void StatsdExporter::on_ring(const ring::SnapshotPtr& ring) {
  const auto before = std::exchange(ring_, ring);
  if (before == ring) return;
  const std::int64_t added =
      before ? count_missing_from(*before, ring->servers()) : std::ssize(ring->servers());
  const std::int64_t removed = before ? count_missing_from(*ring, before->servers()) : 0;
  add({"ring.changed"});
  if (added > 0) add({"ring.server-added", added});
  if (removed > 0) add({"ring.server-removed", removed});
  replica_checksum_ = ring->replica_checksum();
  add({"ring.checksum-computed"});
  add({"ring.checksum", ring->checksum()});
  add({"ring.checksums.replica", replica_checksum_});
}

void StatsdExporter::on_second() {
  second_timer_.after(tick_interval);
  const auto add_increase = [this](RingpopStat stat, std::uint64_t total) {
    const auto increase = static_cast<std::int64_t>(total - std::exchange(last_totals_[stat.name], total));
    if (increase > 0) add({stat, increase});
  };
  for (const auto& [counter, stat] : worker_stats) add_increase(stat, metrics_.sum(counter));
  add_increase("requestProxy.checksumsDiffer", metrics_.control.proxy_checksums_differ.value());
  add_increase("requestProxy.keysDiffer", metrics_.control.proxy_keys_differ.value());
  add_increase("requestProxy.refused.inflight", metrics_.control.proxy_refused.value());
  add({"requestProxy.inflight", metrics_.sum(&WorkerMetrics::in_flight)});
  if (++seconds_ % ticks_between_checksums != 0) return;
  if (checksum_) add({"membership.checksum-periodic", *checksum_});
  if (!ring_) return;
  add({"ring.checksum-periodic", ring_->checksum()});
  add({"ring.checksums-periodic.replica", replica_checksum_});
}

}  // namespace ringside::control
