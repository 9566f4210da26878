// Decides what a member may do when others stop responding. Each member holds a *lease* by renewing its row
// in the store, and each renewal is a *round*. A member starts a *doubt*, by setting `doubts` in its row,
// when some key may have two owners. No member trusts its cache during a doubt.
//
// A *gossip view* is the state of the cluster according to gossip. A *rival* is a member that may serve the
// same key as this one. A row's `beat` counts its renewals.
#include "daemon/ownership/lease_arbiter.hpp"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "daemon/base/limits.hpp"

namespace ringside::ownership {
namespace {

// The owners on one side of a network partition.
struct PartitionSide {
  std::set<std::pair<std::string, std::string>> owners{};  // their names and addresses
  bool is_alone = false;      // the side's only owner can't reach any member, not even one without an app
  std::size_t ring_size = 0;  // how many owners there should be, according to their rows
  // The owners' process ids. They break the tie between hosts that have the same name and the same address.
  std::set<std::string> ids{};

  void add(const MemberRecord& member, const std::string& id) {
    owners.emplace(member.name, member.address);
    ids.insert(id);
  }
  // Whether this side keeps serving rather than `other`. The larger side wins.
  [[nodiscard]] bool beats(const PartitionSide& other) const {
    if (owners.size() != other.owners.size()) return owners.size() > other.owners.size();
    return std::tie(is_alone, owners, ids) < std::tie(other.is_alone, other.owners, other.ids);
  }
};

bool has_new_owner(const GossipView& before, const GossipView& after) {
  return std::ranges::any_of(after.peers, [&before](const auto& each) {
    const auto known = before.peers.find(each.first);
    return each.second.should_have_row && (known == before.peers.end() || !known->second.should_have_row);
  });
}

// Whether the row belongs to another process that hasn't joined yet (admission.hpp). Its address may be a loopback
// address of another host, so what we find at that address says nothing about it, and the row has to expire. Removing
// it early would let the applicant's neighbors mistake it for the member that has the same address.
bool is_other_applicant(const Presence& row, const std::string& own_id) {
  return row.application != Application::none && row.id != own_id + "-applicant";
}

}  // namespace

// --- gossip

bool GossipView::Peer::has_written(const Presence& row) const {
  if (!process.empty()) return row.id == process || row.id == process + "-applicant";
  return name.empty() || name == row.name;
}

void LeaseArbiter::on_gossip(Instant now, GossipView gossip_view) {
  using enum GossipView::Status;
  for (const auto& [address, before] : gossip_view_.peers) {
    const auto found = gossip_view.peers.find(address);
    const auto status = found == gossip_view.peers.end() ? absent : found->second.status;
    if (!gossip_view_.has_joined || status == before.status || before.status == gone) continue;
    last_change_at_ = now;
    if (status == suspect || status == absent) is_urgent_ = true;
    // A proof of death doesn't apply to the next process at the same address.
    if (status == heard && lost_members_.contains(address) && lost_members_[address].is_dead)
      lost_members_.erase(address);
    if (status != absent) continue;
    LostMember& lost = lost_members_[address];
    lost.beat = beat_;
    if (!lost.is_dead) addresses_to_probe_.push_back(address);
  }
  if (gossip_view.self.role != gossip_view_.self.role ||
      gossip_view.self.address != gossip_view_.self.address)
    is_urgent_ = true;
  if (gossip_view.self != gossip_view_.self) last_change_at_ = now;
  if (peers_have_store(now)) peers_have_store_until_ += stall_before(now);
  gossip_at_ = now;
  if (now < awake_until_) awake_until_ = now + limits::member_lease;
  // Other members don't start a doubt when they find the row of a member that has just started (see
  // update_watched_rows()). But they may have served any key until they met this member. So for
  // member_young_time after acquiring or regaining its lease, a member invalidates its cache whenever it
  // learns of another owner.
  if (now - limits::member_young_time < held_since_ && has_new_owner(gossip_view_, gossip_view)) ++epoch_;
  gossip_view_ = std::move(gossip_view);
  if (gossip_view_.lacks_report) begin_doubt(true);
  find_winning_side();
}

void LeaseArbiter::on_inconclusive(Instant now) {
  inconclusive_until_ = now + 2 * limits::member_lease_wait;
}

void LeaseArbiter::on_proof_of_death(const std::string& address) {
  if (!gossip_view_.has_joined) return;
  lost_members_[address] = {beat_, true};
  for (auto& [id, each] : watched_rows_)
    if (each.row.address == address && !is_other_applicant(each.row, id_)) each.refuses_connections = true;
  is_urgent_ = true;
}

// This member now gives up its keys, because it can't store their changes. It starts a doubt, since those
// changes may still be stored later.
void LeaseArbiter::on_peer_has_store(Instant now) {
  if (!asks_peers(now)) return;
  peers_have_store_until_ = now + limits::store_lost_time;
  begin_doubt(true);
}

// A stalled process couldn't ask its peers again. If their answer expired in the meantime, it would take its keys back on waking
// up, and serve outdated values from memory.
bool LeaseArbiter::peers_have_store(Instant now) const {
  return now - stall_before(now) < peers_have_store_until_;
}

Duration LeaseArbiter::stall_before(Instant now) const {
  return now > gossip_at_ + limits::member_lease ? now - gossip_at_ : Duration();
}

std::vector<std::string> LeaseArbiter::take_probes() {
  return std::exchange(addresses_to_probe_, {});
}

std::vector<std::string> LeaseArbiter::take_accused() {
  return std::exchange(accused_addresses_, {});
}

AddressBook LeaseArbiter::unheard_members() const {
  AddressBook found;
  for (const auto& [id, each] : watched_rows_)
    if (each.is_alive_unheard && !each.has_lease_expired && each.row.application == Application::none &&
        each.row.cluster == gossip_view_.self.cluster && status_of(each.row) == GossipView::Status::absent)
      found[each.row.address] = each.row.name;
  return found;
}

bool LeaseArbiter::asks_peers(Instant now) const {
  return gossip_view_.has_joined && is_failing() && now >= renewed_at_ + limits::store_lost_time;
}

// The store must have been working for a while, so that after a complete outage the asking member has time to
// reconnect.
bool LeaseArbiter::vouches(Instant now) const {
  return gossip_view_.self.role == MemberRecord::Role::owner && now < permit().confirms_until &&
         now - held_since_ >= limits::store_lost_time;
}

// --- other members

// A member that has announced its exit owns no keys, so an owner's row with its address belongs to a new
// process.
GossipView::Status LeaseArbiter::status_of(const Presence& row) const {
  using enum GossipView::Status;
  const auto peer = gossip_view_.peers.find(row.address);
  if (peer == gossip_view_.peers.end() || !peer->second.has_written(row)) return absent;
  return peer->second.status == gone && row.role == MemberRecord::Role::owner ? absent : peer->second.status;
}

bool LeaseArbiter::may_serve(const WatchedRow& each) const {
  return each.row.role != MemberRecord::Role::idle && !each.is_dead() &&
         status_of(each.row) != GossipView::Status::gone;
}

// Whether that member and this one may serve the same key.
bool LeaseArbiter::is_rival(const WatchedRow& each) const {
  return may_serve(each) && (each.was_lost || status_of(each.row) == GossipView::Status::absent);
}

bool LeaseArbiter::has_suspects() const {
  return std::ranges::any_of(
      gossip_view_.peers, [](const auto& each) { return each.second.status == GossipView::Status::suspect; });
}

bool LeaseArbiter::has_rivals() const {
  return std::ranges::any_of(lost_members_, [](const auto& each) { return !each.second.is_dead; }) ||
         std::ranges::any_of(watched_rows_, [this](const auto& each) { return is_rival(each.second); });
}

// A member that is merely late with its renewal keeps its row, because it would start a doubt when it came
// back. The exception is when keeping the row would prolong an existing doubt.
bool LeaseArbiter::is_removable(const WatchedRow& each) const {
  const bool is_given_up = each.was_lost || status_of(each.row) >= GossipView::Status::gone;
  return each.is_dead() || (each.has_lease_expired && (is_given_up || each.row.doubts || doubt_));
}

bool LeaseArbiter::all_agree_on_ring() const {
  return gossip_view_.self.is_settled && !gossip_view_.lacks_report &&
         std::ranges::all_of(watched_rows_, [this](const auto& each) {
           const Presence& row = each.second.row;
           return !may_serve(each.second) || (status_of(row) == GossipView::Status::heard &&
                                              row.ring == gossip_view_.self.ring && row.is_settled);
         });
}

// Decides whether this member must yield to another side of a network partition. It counts every member that
// it hasn't given up on for its own side, and never counts more members for another side than that side
// counts for itself. As a result, the strongest side always keeps serving.
void LeaseArbiter::find_winning_side() {
  PartitionSide own_side{.is_alone = std::ranges::all_of(gossip_view_.peers, [](const auto& each) {
                           return each.second.status >= GossipView::Status::gone;
                         })};
  if (gossip_view_.self.role == MemberRecord::Role::owner) own_side.add(gossip_view_.self, id_);
  // The other sides, grouped by ring. A member that can't reach anybody is a side of its own, whatever its
  // ring still says, so its id is added to the map key.
  std::map<std::pair<std::int64_t, std::string>, PartitionSide> others;
  for (const auto& [id, each] : watched_rows_) {
    const Presence& row = each.row;
    if (each.has_lease_expired || row.role != MemberRecord::Role::owner ||
        row.cluster != gossip_view_.self.cluster)
      continue;
    if (status_of(row) != GossipView::Status::absent) {
      own_side.add(row, id);
    } else if (each.is_alive_unheard) {
      PartitionSide& side = others[{row.ring, row.is_alone ? id : ""}];
      side.add(row, id);
      side.is_alone = row.is_alone;
      side.ring_size = std::max<std::size_t>(side.ring_size, row.is_alone ? 1 : row.ring_size);
    }
  }
  // Members keep their old ring until they notice the partition, even if they can't reach each other. So
  // having the same ring only proves that members form a side if all members of that ring are on that side. A
  // member that has already lost doesn't require this proof again, or it would start serving keys whenever a
  // member of the winning side fails or restarts.
  const PartitionSide* best = &own_side;
  for (const auto& [ring, side] : others)
    if ((side.owners.size() >= side.ring_size || !outvoted_by_.empty()) && side.beats(*best)) best = &side;
  outvoted_by_ = best == &own_side ? std::string() : best->owners.begin()->first;
}

Presence LeaseArbiter::make_own_row() const {
  Presence row{gossip_view_.self, id_, beat_, doubt_.has_value()};
  row.ring_size = gossip_view_.self.role == MemberRecord::Role::owner ? 1 : 0;
  bool hears_somebody = false;
  for (const auto& [address, peer] : gossip_view_.peers) {
    if (peer.should_have_row) ++row.ring_size;
    if (peer.status == GossipView::Status::heard) hears_somebody = true;
  }
  row.is_alone = gossip_view_.is_unanswered || !hears_somebody;
  return row;
}

// --- rounds

Instant LeaseArbiter::next_round() const {
  if (!gossip_view_.has_joined) return never;
  if (is_urgent_ || is_failing()) return round_began_at_;
  return round_began_at_ + (must_delay_changes() ? Duration(limits::member_watch) : limits::store_check);
}

// During a doubt, each member limits how many rows it reads per second, so that the load on the store grows
// only linearly with the cluster's size. This is safe, because renewals alone are enough to keep the caches
// disabled, and only a read can end a doubt.
bool LeaseArbiter::should_pause_reads(Instant now) const {
  const auto is_due_for_removal = [this](const auto& each) { return is_removable(each.second); };
  // In these cases, this member needs to read the rows in case it has to start a doubt of its own.
  const bool is_alert = must_delay_changes() || now < inconclusive_until_ || has_suspects();
  if (!doubt_ && (is_alert || renewal_ != Renewal::in_doubt)) return false;
  if (std::ranges::any_of(watched_rows_, is_due_for_removal)) return false;
  Duration pause = std::ssize(watched_rows_) * limits::doubt_row_pause;
  if (is_alert || now < last_change_at_ + limits::doubt_quiet_time)
    pause = (std::ssize(watched_rows_) - limits::pause_free_rows) * limits::active_row_pause;
  if (!outvoted_by_.empty()) pause = std::min<Duration>(pause, limits::outvoted_pause);
  return now < read_at_ + pause;
}

bool LeaseArbiter::should_read_rows(Instant now) const {
  const auto is_unresolved = [this](const auto& each) {
    return each.second.was_lost || status_of(each.second.row) == GossipView::Status::absent;
  };
  if (awaits_lease_ || !lost_members_.empty()) return true;
  if (should_pause_reads(now)) return false;
  return now < inconclusive_until_ || has_suspects() || renewal_ != Renewal::calm || doubt_ ||
         std::ranges::any_of(watched_rows_, is_unresolved);
}

LeaseArbiter::Round LeaseArbiter::begin_round(Instant now) {
  round_began_at_ = now;
  is_urgent_ = false;
  ++beat_;
  Round round{.own = make_own_row(), .inserts = renewal_ == Renewal::removed, .reads = should_read_rows(now)};
  for (const auto& [id, each] : watched_rows_)
    if (is_removable(each)) round.removes.push_back(each.row);
  return round;
}

void LeaseArbiter::end_round(Instant now, const Round& round, Renewal renewal,
                             const std::vector<Presence>& rows) {
  store_contact_ = StoreContact::works;
  if (!round.reads && !round.own.doubts && renewal_ == Renewal::calm) watched_rows_.clear();
  // A doubt may have started and ended unnoticed while this member had no lease.
  const bool has_gap = round.inserts || now >= renewed_at_ + limits::member_lease;
  if (has_gap || renewal == Renewal::in_doubt) ++epoch_;
  if (has_gap) held_since_ = last_change_at_ = now;
  renewal_ = renewal;
  if (renewal == Renewal::removed) {
    doubt_.reset();  // restart the doubt, since no row has been announcing it
    return begin_doubt(true);
  }
  renewed_at_ = round_began_at_;
  awake_until_ = std::max(awake_until_, renewed_at_ + limits::member_lease);
  if (doubt_ && round.own.doubts) doubt_->stored_at = std::min(doubt_->stored_at, now);
  if (!round.reads) return;
  read_at_ = round_began_at_;
  update_watched_rows(now, rows);
  find_winning_side();
  accuse(now);
  update_doubt(now);
  // A row that someone has locked can't be removed, so changes wait instead until this member's own row has
  // had `doubts` set for longer than a lease.
  for (const Presence& row : round.removes)
    if (const auto kept = watched_rows_.find(row.id);
        kept != watched_rows_.end() && kept->second.has_lease_expired && is_rival(kept->second))
      begin_doubt(true);
  awaits_lease_ = awaits_lease_ && must_delay_changes();
  const auto is_due_for_removal = [this](const auto& each) { return is_removable(each.second); };
  if (round.removes.empty() && std::ranges::any_of(watched_rows_, is_due_for_removal)) is_urgent_ = true;
}

// The other members may have been unable to reach the store too, so the timing of their leases starts over.
void LeaseArbiter::on_failure(bool is_store_down) {
  store_contact_ = is_store_down ? StoreContact::store_down : StoreContact::fails;
  for (auto& [id, each] : watched_rows_) each.beat_since = never;
}

void LeaseArbiter::update_watched_rows(Instant now, const std::vector<Presence>& rows) {
  auto before = std::exchange(watched_rows_, {});
  for (const Presence& row : rows) {
    if (row.id == id_) continue;
    WatchedRow& each = watched_rows_[row.id] = std::move(before[row.id]);
    if (static_cast<const MemberRecord&>(row) != each.row || row.doubts != each.row.doubts)
      last_change_at_ = now;
    const bool has_renewed = std::exchange(each.row, row).beat != row.beat;
    if (has_renewed || each.beat_since == never) each.beat_since = now;
    each.has_lease_expired = !has_renewed && (each.has_lease_expired ||
                                              round_began_at_ >= each.beat_since + limits::member_lease_wait);
    if (const auto lost = lost_members_.find(row.address); lost != lost_members_.end()) {
      each.was_lost = each.is_probed = true;
      each.refuses_connections = each.refuses_connections || lost->second.is_dead;
    }
    // Presumably an earlier process. If it is running on another host instead, it writes its row again with
    // `doubts` set, and is then treated as another side of a partition.
    if (row.address == gossip_view_.self.address) each.refuses_connections = each.is_probed = true;
    if (is_other_applicant(row, id_)) each.refuses_connections = false;

    const auto status = status_of(row);
    if (status == GossipView::Status::heard && !each.was_lost) {
      each = {.row = row, .beat_since = each.beat_since, .has_lease_expired = each.has_lease_expired};
      continue;
    }
    // Gossip takes a moment to spread the word about a member that has just started. But an unknown member
    // that has been running for longer must have been serving keys on its own.
    if (status == GossipView::Status::absent && row.beat > limits::member_young_beats) each.was_lost = true;
    each.unheard_since = std::min(each.unheard_since, now);
    if (has_renewed && now >= each.unheard_since + limits::ring_propagation_time)
      each.is_alive_unheard = true;
    if (status == GossipView::Status::absent && !std::exchange(each.is_probed, true))
      addresses_to_probe_.push_back(row.address);
  }
  if (watched_rows_.size() != before.size()) last_change_at_ = now;
  std::erase_if(lost_members_, [this](const auto& each) { return each.second.beat < beat_; });
}

void LeaseArbiter::accuse(Instant now) {
  std::set<std::string> with_row, running, doubting;
  for (const auto& [id, each] : watched_rows_) {
    with_row.insert(each.row.address);
    if (!each.has_lease_expired) running.insert(each.row.address);
    if (each.row.doubts) doubting.insert(each.row.address);
  }
  const bool is_isolated = gossip_view_.isolated_since <= now - limits::member_lease_wait;
  accused_addresses_.clear();
  for (const auto& [address, peer] : gossip_view_.peers) {
    if (peer.status > GossipView::Status::suspect || (!peer.should_have_row && !with_row.contains(address)))
      continue;
    const bool is_suspect = peer.status == GossipView::Status::suspect;
    const bool has_died = !running.contains(address) && (is_suspect || now < inconclusive_until_);
    // A suspect that is merely slow still hears from the other members, so it wouldn't have set `doubts`.
    if (is_isolated || has_died || (is_suspect && doubting.contains(address)))
      accused_addresses_.push_back(address);
  }
}

// A doubt starts as soon as a member is suspected, because changes to its keys may have to wait until the
// doubt has outlasted a lease. That wait is then usually over by the time the keys are taken over.
void LeaseArbiter::update_doubt(Instant now) {
  // The extra second gives the changes that were held back time to be stored.
  const bool has_lasted = doubt_ && (!doubt_->may_have_served_foreign_keys ||
                                     has_doubted_for(limits::member_lease_wait + limits::store_check));
  if (has_lasted && !has_rivals() && !peers_have_store(now) && all_agree_on_ring()) doubt_.reset();
  for (auto& [id, each] : watched_rows_) {
    if (!each.is_alive_unheard || each.has_lease_expired) continue;
    if (may_serve(each)) begin_doubt(is_rival(each));
    each.was_lost = false;
  }
}

void LeaseArbiter::begin_doubt(bool may_have_served_foreign_keys) {
  if (!doubt_) {
    doubt_ = Doubt();
    is_urgent_ = true;
    ++epoch_;
  }
  doubt_->may_have_served_foreign_keys = doubt_->may_have_served_foreign_keys || may_have_served_foreign_keys;
}

// --- results

bool LeaseArbiter::has_doubted_for(Duration time) const {
  return doubt_ && doubt_->stored_at <= renewed_at_ - time;
}

bool LeaseArbiter::must_delay_changes() const {
  return (has_rivals() || (doubt_ && doubt_->may_have_served_foreign_keys)) &&
         !has_doubted_for(limits::member_lease_wait);
}

std::optional<Presence> LeaseArbiter::own_row() const {
  if (renewal_ == Renewal::removed) return std::nullopt;
  return make_own_row();
}

LeaseArbiter::Permit LeaseArbiter::permit() const {
  Permit permit{.epoch = epoch_};
  // Before it joins, a member only writes ringside's own rows. Making those wait for the lease would prevent
  // it from joining. It isn't in its own ring yet, so it has no keys to change.
  if (!gossip_view_.has_joined) permit.confirms_until = never;
  if (renewal_ == Renewal::removed || must_delay_changes()) return permit;
  permit.confirms_until = renewed_at_ + limits::member_lease;
  if (doubt_ || renewal_ == Renewal::in_doubt) return permit;
  if (gossip_view_.isolated_since == never && !has_suspects()) permit.quiet_until = awake_until_;
  // While the store is down, the member keeps serving from its cache as long as gossip gives no reason for
  // doubt.
  permit.trusts_until =
      store_contact_ == StoreContact::store_down ? permit.quiet_until : permit.confirms_until;
  return permit;
}

// A member that regains the store keeps reporting `lacks_store` until it may confirm changes again.
LeaseArbiter::Verdict LeaseArbiter::verdict(Instant now) const {
  return {.outvoted_by = outvoted_by_,
          .lacks_store = peers_have_store(now) && (is_failing() || must_delay_changes()),
          .in_doubt = doubt_ || renewal_ == Renewal::in_doubt,
          .awaits_lease = awaits_lease_};
}

}  // namespace ringside::ownership
