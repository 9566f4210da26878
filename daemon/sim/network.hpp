// The links between the simulated hosts, modelled on calls over TCP. A message either arrives after a delay
// or is lost, in which case the call times out. Loss stands for a cut link, or for packet loss too severe for
// TCP to hide. A cut blocks one direction. Other faults are decided per message: extra delay (and so
// reordering), duplication, a connection reset, or refusal by a firewall.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <set>
#include <utility>

#include "daemon/base/ids.hpp"
#include "daemon/base/rng.hpp"
#include "daemon/base/time.hpp"

namespace ringside::sim {

using HostId = Id<struct HostTag, std::uint32_t>;

class Network {
 public:
  explicit Network(Rng rng) : rng_(rng) {}

  // Each per_mille setter sets how many of 1,000 messages are lost, reset, duplicated or delayed.
  void set_loss_per_mille(std::uint32_t loss) { loss_per_mille_ = loss; }
  void set_resets_per_mille(std::uint32_t resets) { resets_per_mille_ = resets; }
  void set_duplicates_per_mille(std::uint32_t duplicates) { duplicates_per_mille_ = duplicates; }
  void set_late_per_mille(std::uint32_t late) { late_per_mille_ = late; }
  void set_delay(Duration delay) { delay_ = delay; }  // added to every message
  // cut() drops all messages in one direction, until mend(). mend_all() also removes the firewalls.
  void cut(HostId from, HostId to) { cuts_.emplace(from, to); }
  void mend(HostId from, HostId to) { cuts_.erase({from, to}); }
  void mend_all() {
    cuts_.clear();
    firewalled_pairs_.clear();
    firewalled_hosts_.clear();
  }
  // A firewall between two hosts that refuses connections in both directions.
  void refuse(HostId some, HostId other) {
    firewalled_pairs_.insert(std::minmax(some, other));
    has_refused_ = true;
  }
  void accept(HostId some, HostId other) { firewalled_pairs_.erase(std::minmax(some, other)); }
  // A firewall in front of one host: it refuses incoming connections and allows outgoing ones.
  void shut(HostId host) {
    firewalled_hosts_.insert(host);
    has_refused_ = true;
  }
  void open(HostId host) { firewalled_hosts_.erase(host); }
  [[nodiscard]] bool refuses(HostId from, HostId to) const {
    return firewalled_hosts_.contains(to) || firewalled_pairs_.contains(std::minmax(from, to));
  }
  [[nodiscard]] bool has_refused() const { return has_refused_; }  // whether a firewall was ever set up

  // Returns the delay of one message; nullopt: the message is lost.
  std::optional<Duration> pass(HostId from, HostId to) {
    Duration delay = delay_ + std::chrono::microseconds(delays_us[rng_.below(delays_us.size())]);
    if (random_chance(late_per_mille_)) delay += Millis(static_cast<std::int64_t>(rng_.below(late_max_ms)));
    const bool lost = random_chance(loss_per_mille_);
    if (lost || cuts_.contains({from, to})) return std::nullopt;
    return delay;
  }
  // These two decide at random whether a message's connection is reset, and whether it is duplicated.
  bool breaks() { return random_chance(resets_per_mille_); }
  bool doubles() { return random_chance(duplicates_per_mille_); }

 private:
  bool random_chance(std::uint32_t per_mille) { return per_mille > 0 && rng_.chance(per_mille, 1000); }

  static constexpr std::uint64_t late_max_ms = 2000;
  // Message delays: the quantiles of a log-normal distribution with a median of 0.4 ms (sigma 0.8). They are
  // precomputed as integers, because floating-point results differ between compilers.
  static constexpr std::array<std::uint32_t, 32> delays_us{
      71,  105, 129, 150, 169, 188, 206, 224, 242, 261, 280, 300, 320,  342,  364,  388,
      413, 440, 468, 500, 534, 571, 613, 660, 714, 777, 853, 947, 1070, 1244, 1529, 2241};
  Rng rng_;
  std::uint32_t loss_per_mille_ = 0, resets_per_mille_ = 0, duplicates_per_mille_ = 0, late_per_mille_ = 0;
  Duration delay_{};
  std::set<std::pair<HostId, HostId>> cuts_, firewalled_pairs_;
  std::set<HostId> firewalled_hosts_;
  bool has_refused_ = false;
};

}  // namespace ringside::sim
