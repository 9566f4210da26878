// Limits how far gossip is trusted: caps the new members accepted from one sender, schedules the pings that
// verify them, and downgrades death reports from unreliable members to suspicions.
#include "daemon/swim/newcomers.hpp"

#include <cassert>
#include <limits>

#include "daemon/base/limits.hpp"

namespace ringside::swim {
namespace {

using namespace std::chrono_literals;
using ringpop::Status;

constexpr Duration first_retry_delay = 1s;
constexpr Duration max_retry_delay = 30s;
constexpr Duration next_list_time = 400ms;  // long enough for CatchUp to fetch another member list

}  // namespace

std::size_t NewcomerQuota::remaining(Instant now, std::string_view sender) const {
  if (per_minute_ == 0) return std::numeric_limits<std::size_t>::max();
  const auto at = windows_.find(sender);
  if (at == windows_.end()) return is_table_full(now) ? 0 : per_minute_;
  return at->second.has_expired(now) ? per_minute_ : per_minute_ - std::min(at->second.taken, per_minute_);
}

void NewcomerQuota::consume(Instant now, std::string_view sender, std::size_t newcomers) {
  if (per_minute_ == 0 || newcomers == 0) return;
  std::erase_if(windows_, [&](const auto& record) { return record.second.has_expired(now); });
  windows_.try_emplace(std::string(sender), SenderWindow{now, 0}).first->second.taken += newcomers;
}

bool NewcomerQuota::is_table_full(Instant now) const {
  return windows_.size() >= limits::gossip_sources &&
         std::ranges::none_of(windows_, [&](const auto& record) { return record.second.has_expired(now); });
}

void UnverifiedMembers::add(Instant now, const std::string& address, bool vouched_soon) {
  const Instant first_ping = vouched_soon ? now + next_list_time : now;
  const auto [at, is_new] = records_.try_emplace(address, Record{first_ping, first_retry_delay});
  if (is_new) due_.emplace(first_ping, address);
}

bool UnverifiedMembers::record_voucher(std::string_view address, std::string_view sender) {
  const auto at = records_.find(address);
  if (at == records_.end()) return false;
  std::string& voucher = at->second.voucher;
  if (voucher.empty()) voucher = sender;
  return voucher != sender;
}

std::optional<std::string> UnverifiedMembers::take_due_ping(Instant now) {
  if (next_deadline() > now) return std::nullopt;
  std::string address = due_.begin()->second;
  due_.erase(due_.begin());
  records_.find(address)->second.pinging = true;
  return address;
}

void UnverifiedMembers::end_ping(Instant now, Record& record) {
  if (records_.size() - due_.size() >= max_pings_in_flight_) capacity_freed_at_ = now;
  record.pinging = false;
}

void UnverifiedMembers::on_ping_failed(Instant now, std::string_view address) {
  const auto at = records_.find(address);
  if (at == records_.end() || !at->second.pinging) return;
  Record& record = at->second;
  end_ping(now, record);
  record.next = now + record.pause;
  record.pause = std::min(2 * record.pause, max_retry_delay);
  due_.emplace(record.next, at->first);
}

bool UnverifiedMembers::remove(Instant now, std::string_view address) {
  const auto at = records_.find(address);
  if (at == records_.end()) return false;
  if (at->second.pinging)
    end_ping(now, at->second);
  else
    due_.erase({at->second.next, at->first});
  records_.erase(at);
  return true;
}

void UnverifiedMembers::set_predecessor(std::string_view successor, std::string name) {
  const auto at = records_.find(successor);
  assert(at != records_.end() && !name.empty());
  at->second.predecessor_name = std::move(name);
}

std::string UnverifiedMembers::take_predecessor(std::string_view successor) {
  const auto at = records_.find(successor);
  return at == records_.end() ? std::string() : std::exchange(at->second.predecessor_name, {});
}

bool UnverifiedMembers::has_no_failed_ping(std::string_view address) const {
  const auto at = records_.find(address);
  return at != records_.end() && at->second.pause == first_retry_delay;
}

Instant UnverifiedMembers::next_deadline() const {
  if (due_.empty() || records_.size() - due_.size() >= max_pings_in_flight_) return never;
  return std::max(due_.begin()->first, capacity_freed_at_);
}

void UntrustedReporters::record_return(Instant now, const std::string& address) {
  if (distrust_time_ == Millis(0)) return;
  std::erase_if(distrusted_until_, [now](const auto& record) { return record.second <= now; });
  distrusted_until_[address] = now + distrust_time_;
}

std::vector<ringpop::Change> UntrustedReporters::downgrade_death_reports(
    Instant now, const Membership& members, std::span<const ringpop::Change> changes) const {
  std::vector<ringpop::Change> softened;
  for (std::size_t i = 0; i < changes.size(); ++i) {
    if (!must_downgrade(now, members, changes[i])) continue;
    if (softened.empty()) softened.assign(changes.begin(), changes.end());
    softened[i].status = Status::suspect;
  }
  return softened;
}

bool UntrustedReporters::must_downgrade(Instant now, const Membership& members,
                                        const ringpop::Change& change) const {
  if (distrust_time_ == Millis(0) || change.address == members.self()) return false;
  if (change.status != Status::faulty && change.status != Status::tombstone) return false;
  const Member* accused = members.find(change.address);
  if (accused == nullptr || !reachable(accused->status)) return false;
  const Member* member = change.source == members.self() ? nullptr : members.find(change.source);
  if (member == nullptr) return false;
  // A member is trusted when it reports its own death, or the death of its previous process.
  if (name_of(change.source, member->labels) == name_of(change.address, accused->labels)) return false;
  if (member->status != Status::alive) return true;
  const auto at = distrusted_until_.find(change.source);
  return at != distrusted_until_.end() && now < at->second;
}

}  // namespace ringside::swim
