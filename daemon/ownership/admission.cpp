// Decides when a member that has no seeds may start to serve. admission.hpp explains the rules and the terms.
#include "daemon/ownership/admission.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "daemon/base/limits.hpp"

namespace ringside::ownership {
namespace {

bool is_admitted(const Presence& row) {
  return row.application == Application::none || row.application == Application::admitted;
}

bool outranks(const Presence& one, const Presence& other) {
  return std::tie(one.ring_size, one.id) > std::tie(other.ring_size, other.id);
}

}  // namespace

void Admission::on_gossip(GossipView gossip_view) {
  if (gossip_view_ && gossip_view.peers.size() != gossip_view_->peers.size()) is_urgent_ = true;
  gossip_view_ = std::move(gossip_view);
}

void Admission::on_refusal(const std::string& address) {
  for (auto& [id, each] : watched_rows_)
    if (each.row.address == address) each.has_refused = true;
  find_refusing_member();
}

// Only a row that is being renewed counts, because a stale address may belong to another cluster by now.
void Admission::find_refusing_member() {
  for (const auto& [id, each] : watched_rows_) {
    if (verdict_.is_admitted || verdict_.refused_by) return;
    if (!each.has_refused || !each.has_renewed || !is_admitted(each.row)) continue;
    verdict_.refused_by = each.row;
    is_urgent_ = true;
  }
}

// A member that is shut out may wait for days, so only its first rounds follow each other quickly.
Instant Admission::next_round() const {
  if (!gossip_view_ || gossip_view_->has_joined) return never;
  if (is_urgent_ || is_failing_) return round_began_at_;
  const bool is_starting = beat_ * limits::member_watch < 2 * limits::member_lease_wait;
  return round_began_at_ + (is_starting ? Duration(limits::member_watch) : limits::store_check);
}

// The role stays `idle`, so that the members' arbiters don't take an applicant for a rival.
Presence Admission::make_own_row() const {
  const MemberRecord& self = gossip_view_->self;
  Presence row{{self.cluster, self.name, self.address}, id_, beat_};
  const auto is_heard = [](const auto& peer) { return peer.second.status == GossipView::Status::heard; };
  row.ring_size = 1 + static_cast<std::uint32_t>(std::ranges::count_if(gossip_view_->peers, is_heard));
  if (verdict_.refused_by) row.ring_size = 0;  // outranks nobody, so no other applicant waits for it
  row.application = application_;
  return row;
}

std::optional<Presence> Admission::own_row() const {
  return has_row_ && !is_failing_ ? std::optional(make_own_row()) : std::nullopt;
}

LeaseArbiter::Round Admission::begin_round(Instant now) {
  round_began_at_ = now;
  is_urgent_ = false;
  ++beat_;
  LeaseArbiter::Round round{.own = make_own_row(), .inserts = !has_row_, .reads = !verdict_.is_admitted};
  for (const auto& [id, each] : watched_rows_)
    if (each.has_expired) round.removes.push_back(each.row);
  return round;
}

void Admission::end_round(Instant now, const LeaseArbiter::Round& round, Renewal renewal,
                          const std::vector<Presence>& rows) {
  is_failing_ = false;
  has_row_ = renewal != Renewal::removed;
  if (!round.reads) return watched_rows_.clear();
  if (!has_row_) return;  // nobody could see this round's claim
  update_watched_rows(now, rows);
  // An expired row still counts until this member has tried to remove it, because it may be renewed first.
  // If it is still there unchanged, someone has locked it, and the arbiter deals with that.
  std::erase_if(watched_rows_,
                [&](const auto& each) { return std::ranges::count(round.removes, each.second.row) > 0; });
  find_refusing_member();
  decide(round.own);
}

// The other members may have been unable to reach the store too, so the timing of their rows starts over.
void Admission::on_failure() {
  is_failing_ = true;
  for (auto& [id, each] : watched_rows_) {
    each.beat_since = never;
    each.has_expired = false;
  }
}

void Admission::update_watched_rows(Instant now, const std::vector<Presence>& rows) {
  const MemberRecord& self = gossip_view_->self;
  auto before = std::exchange(watched_rows_, {});
  for (const Presence& row : rows) {
    if (row.id == id_ || row.cluster != self.cluster || (is_one_host_ && row.address == self.address))
      continue;
    WatchedRow& each = watched_rows_[row.id] = std::move(before[row.id]);
    if (each.beat_since == never || each.row.beat != row.beat) {
      each.has_renewed = each.has_renewed || each.beat_since != never;
      each.beat_since = now;
    }
    each.row = row;
    each.has_expired = round_began_at_ >= each.beat_since + limits::member_lease_wait;
  }
}

GossipView::Status Admission::status_of(const Presence& row) const {
  const auto peer = gossip_view_->peers.find(row.address);
  const bool is_known = peer != gossip_view_->peers.end() && peer->second.has_written(row);
  return is_known ? peer->second.status : GossipView::Status::absent;
}

// If an applicant has the same address as an admitted row, gossip may only know the applicant. The other row
// is then stale, or belongs to a member in another network.
bool Admission::is_stranger(const Presence& row) const {
  const auto shadows = [&row](const auto& each) {
    return each.second.row.address == row.address && !is_admitted(each.second.row);
  };
  return status_of(row) >= GossipView::Status::gone ||
         (is_admitted(row) && std::ranges::any_of(watched_rows_, shadows));
}

// `written` is this applicant's row as it was stored before the rows were read.
void Admission::decide(const Presence& written) {
  std::vector<const WatchedRow*> strangers;
  bool knows_member = false;
  for (const auto& [id, each] : watched_rows_) {
    const Presence& row = each.row;
    const bool has_left = row.application == Application::none && row.role != MemberRecord::Role::owner &&
                          status_of(row) == GossipView::Status::gone;
    if (!is_stranger(row))
      knows_member = knows_member || is_admitted(row);
    else if (!has_left)
      strangers.push_back(&each);
  }

  verdict_ = {.has_read = true, .refused_by = verdict_.refused_by};
  Application next = verdict_.refused_by ? Application::waits : Application::claims;
  for (const WatchedRow* each : strangers) {
    const Presence& row = each->row;
    // Of several rows with one address, the one that is being renewed has the right name.
    if (row.address != written.address && (each->has_renewed || !verdict_.to_contact.contains(row.address)))
      verdict_.to_contact[row.address] = row.name;
    const bool has_precedence = is_admitted(row) || outranks(row, written);
    if (has_precedence) next = Application::waits;
    if (!has_precedence && row.application != Application::claims) continue;
    if (!verdict_.waits_for || (each->has_renewed && !verdict_.is_alive)) {
      verdict_.waits_for = row;
      verdict_.is_alive = each->has_renewed;
    }
  }
  const bool has_only_claim = written.application == Application::claims && !verdict_.waits_for;
  if (knows_member || (has_only_claim && !verdict_.refused_by)) {
    next = Application::admitted;
    verdict_ = {.has_read = true, .is_admitted = true};
  }
  if (std::exchange(application_, next) != next) is_urgent_ = true;
}

}  // namespace ringside::ownership
