// Limits on the trust in gossip. A faulty or malicious member could fill the list with members that do not
// exist, or report healthy members as dead. Control thread only.
#pragma once

#include <algorithm>
#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/base/time.hpp"
#include "daemon/swim/membership.hpp"

namespace ringside::swim {

// Limits the new members that are accepted from one member's gossip in a minute (decision 0022). A real
// member above the limit is still learned from other senders. Whole lists (joins, full syncs) do not count.
class NewcomerQuota {
 public:
  // A `per_minute` of 0 means no limit.
  explicit NewcomerQuota(int per_minute) : per_minute_(static_cast<std::size_t>(std::max(per_minute, 0))) {}
  [[nodiscard]] std::size_t left(Instant now, std::string_view sender) const;
  void take(Instant now, std::string_view sender, std::size_t newcomers);

 private:
  struct Minute {
    Instant began;
    std::size_t taken;
    [[nodiscard]] bool over(Instant now) const { return now - began >= std::chrono::minutes(1); }
  };
  [[nodiscard]] bool full(Instant now) const;  // minutes_ is at its limit, which bounds forged senders

  std::size_t per_minute_;
  std::map<std::string, Minute, std::less<>> minutes_;
};

// New members that are known by gossip only (decision 0023). They are in the member list and its checksum,
// but own no keys until they have answered a ping from this node. The first ping is sent at once; retries
// back off. When hundreds start together there would be too many pings, so a new member is also accepted if
// two different members have reached it, as their lists or their answers to a ping-req say.
//
// A member that returns under its name at another address reports in one message that its old address is dead
// and its new address (the successor) is alive. No key should move, so the old address keeps its place in the
// ring until the first ping to the successor has ended.
class Unverified {
 public:
  explicit Unverified(std::size_t at_once) : at_once_(at_once) {}  // `at_once`: most pings in flight

  // Schedules a ping to a new member. `vouched_soon` delays the ping, as vouched() may make it unnecessary.
  void add(Instant now, const std::string& address, bool vouched_soon = false);
  // Records that `sender` has verified the member at `address`. Returns true if another peer has done so too.
  [[nodiscard]] bool vouched(std::string_view address, std::string_view sender);
  // Returns the next member to ping now. Call it until it returns nullopt.
  [[nodiscard]] std::optional<std::string> take(Instant now);
  void failed(Instant now, std::string_view address);  // schedules a retry of the ping from take()
  bool remove(Instant now, std::string_view address);  // returns whether the member was present

  // Records that the dead member called `name` stays in the ring until the first ping to `successor` ends.
  void set_place(std::string_view successor, std::string name);
  [[nodiscard]] std::string take_place(std::string_view successor);  // undoes set_place(); returns its name

  [[nodiscard]] Instant next_deadline() const;
  [[nodiscard]] bool is_promising(std::string_view address) const;  // no ping to the member has failed yet
  [[nodiscard]] bool contains(std::string_view address) const { return records_.contains(address); }
  [[nodiscard]] std::size_t size() const { return records_.size(); }

 private:
  struct Record {
    Instant next{};
    Duration pause{};
    bool pinging = false;
    std::string voucher{};   // address of the first peer whose list marked the new member as reached
    std::string place_of{};  // name of the dead member that stays in the ring until the first ping ends
  };
  void end_ping(Instant now, Record& record);

  std::size_t at_once_;
  std::map<std::string, Record, std::less<>> records_;
  std::set<std::pair<Instant, std::string>> due_;  // next ping times; omits members being pinged now
  Instant freed_{};  // when the number of pings in flight last fell below at_once_
};

// Members whose death reports only cause suspicion (decision 0027). A member that was cut off considers all
// others dead. When a partition heals, such reports would remove healthy members from rings. So if the
// reporter is suspect or faulty, or has returned lately, the accused member only becomes suspect and has time
// to refute. The same holds for a reporter outside the ring, such as a gateway: it never becomes suspect, so its
// status does not show that it was cut off.
class UntrustedReporters {
 public:
  explicit UntrustedReporters(Millis lasts) : lasts_(lasts) {}  // `lasts`: distrust after returned()

  void returned(Instant now, const std::string& address);  // a suspect or faulty member is alive again
  // Returns `changes` with deaths from untrusted reporters turned into `suspect`; empty if none is affected.
  [[nodiscard]] std::vector<ringpop::Change> soften(Instant now, const Membership& members,
                                                    std::span<const ringpop::Change> changes) const;

 private:
  [[nodiscard]] bool must_soften(Instant now, const Membership& members, const ringpop::Change& change) const;

  Millis lasts_;
  std::map<std::string, Instant, std::less<>> until_;
};

}  // namespace ringside::swim
