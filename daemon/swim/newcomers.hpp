// Limits how far gossip is trusted. Otherwise, a buggy or malicious member could fill the list with members
// that don't exist, or report healthy members as dead. Control thread only.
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

// Limits how many new members are accepted per minute from one member's gossip (decision 0022). A real member
// that exceeds the limit is still learned from other senders. Whole lists (joins and full syncs) do not
// count.
class NewcomerQuota {
 public:
  // A `per_minute` of 0 means no limit.
  explicit NewcomerQuota(int per_minute) : per_minute_(static_cast<std::size_t>(std::max(per_minute, 0))) {}
  [[nodiscard]] std::size_t remaining(Instant now, std::string_view sender) const;
  void consume(Instant now, std::string_view sender, std::size_t newcomers);

 private:
  struct SenderWindow {
    Instant began;
    std::size_t taken;
    [[nodiscard]] bool has_expired(Instant now) const { return now - began >= std::chrono::minutes(1); }
  };
  // Whether windows_ has reached its size limit, which protects against forged sender addresses.
  [[nodiscard]] bool is_table_full(Instant now) const;

  std::size_t per_minute_;
  std::map<std::string, SenderWindow, std::less<>> windows_;
};

// New members that are known only from gossip (decision 0023). They are in the member list and its checksum,
// but own no keys until they have answered a ping from this node. The first ping is sent immediately, and
// retries back off. Hundreds of members starting together would cause too many pings, so a new member is also
// accepted once two different members have vouched for it, either in their member lists or in their responses
// to a ping-req.
//
// When a member comes back with the same name at a new address (the "successor"), a single message reports
// that the old address is dead and the new one is alive. To keep its keys from moving, the old address stays
// in the ring until the first ping to the successor has succeeded or failed.
class UnverifiedMembers {
 public:
  explicit UnverifiedMembers(std::size_t max_pings_in_flight)
      : max_pings_in_flight_(max_pings_in_flight) {}  // `max_pings_in_flight`: most pings in flight

  // Schedules a ping to a new member. `vouched_soon` delays the ping, as record_voucher() may make it
  // unnecessary.
  void add(Instant now, const std::string& address, bool vouched_soon = false);
  // Records that `sender` has verified the member at `address`. Returns true if another peer has done so too.
  [[nodiscard]] bool record_voucher(std::string_view address, std::string_view sender);
  // Returns the next member to ping now. Call it until it returns nullopt.
  [[nodiscard]] std::optional<std::string> take_due_ping(Instant now);
  void on_ping_failed(Instant now,
                      std::string_view address);       // schedules a retry of the ping from take_due_ping()
  bool remove(Instant now, std::string_view address);  // returns whether the member was present

  // Records that the dead member called `name` stays in the ring until the first ping to `successor` ends.
  void set_predecessor(std::string_view successor, std::string name);
  [[nodiscard]] std::string take_predecessor(
      std::string_view successor);  // undoes set_predecessor(); returns its name

  [[nodiscard]] Instant next_deadline() const;
  [[nodiscard]] bool has_no_failed_ping(
      std::string_view address) const;  // no ping to the member has failed yet
  [[nodiscard]] bool contains(std::string_view address) const { return records_.contains(address); }
  [[nodiscard]] std::size_t size() const { return records_.size(); }

 private:
  struct Record {
    Instant next{};
    Duration pause{};
    bool pinging = false;
    std::string voucher{};  // address of the first peer whose list marked the new member as reached
    std::string
        predecessor_name{};  // name of the dead member that stays in the ring until the first ping ends
  };
  void end_ping(Instant now, Record& record);

  std::size_t max_pings_in_flight_;
  std::map<std::string, Record, std::less<>> records_;
  std::set<std::pair<Instant, std::string>> due_;  // next ping times; omits members being pinged now
  Instant capacity_freed_at_{};  // when the number of pings in flight last fell below max_pings_in_flight_
};

// Downgrades death reports from unreliable members to suspicions (decision 0027). A member that was cut off
// considers all others dead, so when a partition heals, its reports would remove healthy members from the
// ring. Therefore, if the reporter is suspect or faulty, or has recently returned, the accused member only
// becomes suspect and has time to refute. The same applies to a reporter outside the ring, such as a gateway,
// because such a member never becomes suspect and so its status can't show that it was cut off.
class UntrustedReporters {
 public:
  // `distrust_time` is how long a member is distrusted after record_return().
  explicit UntrustedReporters(Millis distrust_time) : distrust_time_(distrust_time) {}

  void record_return(Instant now, const std::string& address);  // a suspect or faulty member is alive again
  // Returns `changes` with deaths from untrusted reporters turned into `suspect`; empty if none is affected.
  [[nodiscard]] std::vector<ringpop::Change> downgrade_death_reports(
      Instant now, const Membership& members, std::span<const ringpop::Change> changes) const;

 private:
  [[nodiscard]] bool must_downgrade(Instant now, const Membership& members,
                                    const ringpop::Change& change) const;

  Millis distrust_time_;
  std::map<std::string, Instant, std::less<>> distrusted_until_;
};

}  // namespace ringside::swim
