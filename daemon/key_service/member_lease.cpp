// Thread-safe access to this member's lease. The *lease* is a row that this member must keep renewing in the
// store in order to confirm changes. The *epoch* is incremented whenever all cached rows become invalid.
#include "daemon/key_service/member_lease.hpp"

#include <algorithm>
#include <array>

#include "daemon/base/limits.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/store/store.hpp"

namespace ringside::keys {
namespace {

store::Answer<ownership::Renewal> run_round(store::Store& store, const ownership::LeaseArbiter::Round& round,
                                            std::vector<ownership::Presence>& rows) {
  auto renewal = store.renew_member(round.own, round.inserts);
  if (!renewal) return renewal;
  for (const ownership::Presence& row : round.removes)
    if (auto removed = store.remove_member(row); !removed) return std::move(removed).error();
  if (round.reads) {
    auto found = store.members();
    if (!found) return std::move(found).error();
    rows = std::move(*found);
  }
  for (const ownership::Presence& row : round.removes)
    if (row.application == ownership::Application::none &&
        std::ranges::count(rows, row.id, &ownership::Presence::id) == 0)
      obs::log(obs::Level::info, "lease_ended", {{"member", row.name}, {"address", row.address}});
  return renewal;
}

}  // namespace

void MemberLease::open(std::string id, std::function<void()> on_rows_read,
                       std::optional<ownership::Admission> admission) {
  const std::lock_guard lock(mutex_);
  arbiter_.emplace(std::move(id));
  if (admission) admission_.emplace(std::move(*admission));
  on_rows_read_ = std::move(on_rows_read);
  is_open_ = true;
  publish_permit();
}

void MemberLease::mute() {
  const std::lock_guard lock(mutex_);
  on_rows_read_ = nullptr;
}

void MemberLease::close() {
  const std::lock_guard lock(mutex_);
  is_open_ = false;
  changed_.notify_all();
}

void MemberLease::use(const std::function<void(ownership::LeaseArbiter&)>& use) {
  std::unique_lock lock(mutex_);
  const Instant before = next_round_;
  use(*arbiter_);
  publish_permit();
  const bool is_sooner = next_round() < before;
  lock.unlock();
  if (is_sooner && on_earlier_round_) on_earlier_round_();
}

void MemberLease::on_gossip(Instant now, const ownership::GossipView& gossip_view) {
  use([&](ownership::LeaseArbiter& arbiter) {
    arbiter.on_gossip(now, gossip_view);
    if (admission_) admission_->on_gossip(gossip_view);
  });
}

void MemberLease::on_refusal(const std::string& address) {
  use([&](ownership::LeaseArbiter&) { admission_->on_refusal(address); });
}

ownership::Admission::Verdict MemberLease::admission() {
  const std::lock_guard lock(mutex_);
  return admission_->verdict();
}

// epoch_ is written before trusts_until_, and cache_epoch() reads them in the opposite order. So a worker
// never trusts rows from an earlier epoch.
void MemberLease::publish_permit() {
  permit_ = arbiter_->permit();
  epoch_ = permit_.epoch;
  trusts_until_ = permit_.trusts_until;
  next_round_ = std::min(arbiter_->next_round(), admission_ ? admission_->next_round() : never);
  changed_.notify_all();
}

std::optional<store::Failure> MemberLease::renew(store::Store& store) {
  if (Clock::now() < next_round() || is_in_round_.exchange(true)) return std::nullopt;
  std::unique_lock lock(mutex_);
  const bool is_applicant = admission_ && admission_->next_round() != never;
  const auto round =
      is_applicant ? admission_->begin_round(Clock::now()) : arbiter_->begin_round(Clock::now());
  lock.unlock();
  std::vector<ownership::Presence> rows;
  const auto renewal = run_round(store, round, rows);
  if (!is_applicant && renewal && *renewal == ownership::Renewal::removed)
    obs::log(obs::Level::warn, "lease_lost",
             {{"cause",
               "another member declared this one dead, for example after a pause or a lost connection to the "
               "store"},
              {"meaning", "state changes on this member are delayed for a few seconds"}});

  lock.lock();
  if (is_applicant && renewal)
    admission_->end_round(Clock::now(), round, *renewal, rows);
  else if (is_applicant)
    admission_->on_failure();
  else if (renewal)
    arbiter_->end_round(Clock::now(), round, *renewal, rows);
  else
    arbiter_->on_failure(false);
  publish_permit();
  is_in_round_ = false;
  if (round.reads && on_rows_read_) on_rows_read_();
  return renewal ? std::nullopt : std::optional(renewal.error());
}

void MemberLease::on_store_down() {
  const std::lock_guard lock(mutex_);
  if (!arbiter_) return;
  arbiter_->on_failure(true);
  if (admission_) admission_->on_failure();
  publish_permit();
}

// If the store is failing, we exit without removing our row. The next member that reads the row will remove
// it.
void MemberLease::resign(store::Store& store) {
  std::unique_lock lock(mutex_);
  if (!arbiter_ || (arbiter_->is_failing() && arbiter_->own_row())) return;
  const std::array rows{arbiter_->own_row(), admission_ ? admission_->own_row() : std::nullopt};
  lock.unlock();
  for (const auto& row : rows)
    if (const auto removed = row ? store.remove_member(*row) : store::Answer<void>(); !removed)
      obs::log(obs::Level::info, "lease_left_behind", {{"cause", removed.error().text}});
}

bool MemberLease::may_confirm(ServerId server) const {
  const Instant now = Clock::now();
  return !is_open_ || now < permit_.confirms_until || (server != 0 && now < permit_.quiet_until);
}

bool MemberLease::wait_until_true(const auto& is_done, const std::function<void()>& while_waiting) {
  for (const Instant end = Clock::now() + limits::member_lease_max_wait; Clock::now() < end;) {
    std::unique_lock lock(mutex_);
    if (changed_.wait_for(lock, limits::member_watch, is_done)) return true;
    lock.unlock();
    while_waiting();
  }
  return false;
}

void MemberLease::await_before_write(ServerId server, const std::function<void()>& while_waiting) {
  wait_until_true([&] { return may_confirm(server) || arbiter_->is_failing(); }, while_waiting);
}

bool MemberLease::await_confirmation(ServerId server, const std::function<void()>& while_waiting) {
  return wait_until_true([&] { return may_confirm(server); }, while_waiting);
}

}  // namespace ringside::keys
