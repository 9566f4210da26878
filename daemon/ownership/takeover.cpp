// The new owner's side of moving keys between members. Each change of the *layout* (the ring and the members'
// actor types) starts a *round*, in which this node asks the former owners for *reports* of the keys that
// they still use. Each such key waits for its *release*. A report also has the member's *claims*, which are
// the keys pinned to (kept on) that member.
#include "daemon/ownership/takeover.hpp"

#include <algorithm>

#include "daemon/base/limits.hpp"

namespace ringside::ownership {
namespace {

// The layout that the other members had before the member at `address` joined or came back.
Layout without_member(Layout layout, std::string_view address) {
  const auto id = layout.ring->find_address(address);
  if (!id) return layout;
  std::vector servers(layout.ring->servers().begin(), layout.ring->servers().end());
  servers.erase(servers.begin() + id->value);
  layout.actor_types.erase(layout.actor_types.begin() + id->value);
  layout.ring = ring::change(*layout.ring, std::move(servers), 0);
  return layout;
}

}  // namespace

// --- rounds

void Takeover::on_cluster(Instant now, Cluster cluster) {
  Cluster before = std::exchange(cluster_, std::move(cluster));
  while (!past_layouts_.empty() && now - past_layouts_.front().replaced_at > cluster_.max_wait)
    past_layouts_.pop_front();
  bool has_lost_report = false;
  for (auto at = members_.begin(); at != members_.end();) {
    const bool is_gone = !cluster_.peers.contains(at->first);
    if (is_gone) abandon_keys(at->second);
    has_lost_report = has_lost_report || (is_gone && at->second.blocks_round());
    at = is_gone ? members_.erase(at) : std::next(at);
  }

  if (!before.layout.ring || !before.has_joined) {
    // A member that was on the losing side of a partition joins again.
    for (auto& [address, member] : members_) abandon_keys(member);
    members_.clear();
    is_first_round_ = true;
    awaited_reports_.former = {without_member(cluster_.layout, cluster_.self)};
    // Other members may have joined at the same time, and mistake this node for the former owner of keys that
    // it never had.
    past_layouts_ = {{Layout(), now, false}};
    begin_round(now);
  } else {
    const bool has_changed = before.layout != cluster_.layout;
    const bool has_refuted = before.refutations != cluster_.refutations;
    // If this node was alone, the members that now find it may have been serving all of its keys, for example
    // while it restarted.
    if (has_refuted || before.peers.empty()) rejoin_window_until_ = now + limits::return_time;
    const auto is_new = [&before](const auto& peer) { return !before.peers.contains(peer.first); };
    const bool has_new_peer = std::ranges::any_of(cluster_.peers, is_new);
    const bool has_rejoined = has_refuted || (has_new_peer && now < rejoin_window_until_);
    if (has_changed) record_layout_change(now, std::move(before.layout));
    if (has_rejoined) await_layout(without_member(cluster_.layout, cluster_.self));
    if (has_changed || has_rejoined) begin_round(now);
    // A member that enters the ring may come from a different ring, in which it owned some of this node's
    // keys.
    for (const auto& peer : cluster_.peers)
      if (has_changed && is_new(peer) && !peer.second.has_left) want_report(now, peer.first, true);
  }
  if (has_lost_report) ask_on_behalf_of_gone_members(now);
  on_time(now);
}

void Takeover::record_layout_change(Instant now, Layout before) {
  for (auto& [address, member] : members_)
    if (!member.has_more_to_ask()) member.way = 0;  // the link may work again, and the relay may be leaving
  if (past_layouts_.size() == limits::past_rings) {
    past_layouts_.pop_front();
    past_layouts_.front() = {Layout(), past_layouts_.front().replaced_at, false};
  }
  past_layouts_.push_back({before, now, awaited_reports_.former.empty()});
  await_layout(std::move(before));
}

void Takeover::await_layout(Layout former) {
  if (awaited_reports_.former.size() == limits::past_rings) awaited_reports_.former = {Layout()};
  awaited_reports_.former.push_back(std::move(former));
}

void Takeover::ask_again(Instant now) {
  if (awaited_reports_.former.empty()) awaited_reports_.former = {cluster_.layout};
  begin_round(now);
  on_time(now);
}

// Reports that are still missing from an earlier round remain wanted, because the member that pointed to them
// may be gone by now.
void Takeover::begin_round(Instant now) {
  claims_ = {{}, now};
  for (auto& [address, member] : members_)
    if (std::exchange(member.report, Member::Report::not_needed) == Member::Report::wanted) {
      const Instant since = member.silent_since;
      want_report(now, address, member.is_only_for_pins);
      member.silent_since = since;
    }
  const auto our_ranges = ring::ranges_at(*cluster_.layout.ring, cluster_.self);
  std::set<std::string> owners;
  for (const Layout& layout : awaited_reports_.former) owners.merge(owners_in(layout, our_ranges));
  if (is_first_round_ || cluster_.layout.ring->servers().empty()) owners.merge(owners_in({}, our_ranges));
  owners.erase(cluster_.self);
  for (const std::string& address : owners) want_report(now, address);
  if (!std::ranges::all_of(owners, [this](const auto& address) { return cluster_.peers.contains(address); }))
    ask_on_behalf_of_gone_members(now);
  if (cluster_.has_pins)
    for (const auto& [address, peer] : cluster_.peers) want_report(now, address, true);
}

// The addresses of the members that may have used keys in these ranges under the given layout. If its ring is
// empty, any draining member may have stood in as the owner.
std::set<std::string> Takeover::owners_in(const Layout& layout, std::span<const ring::Range> ranges) const {
  if (layout.ring && !layout.ring->servers().empty() && layout.has_equal_apps() &&
      cluster_.layout.has_equal_apps())
    return ring::owners_of(*layout.ring, ranges);
  std::set<std::string> all;
  for (const auto& [address, peer] : cluster_.peers) all.insert(address);
  return all;
}

// A member that is gone can't say whose releases it was waiting for. So ask all the candidates: the members
// that are draining, and those that owned the keys before it.
void Takeover::ask_on_behalf_of_gone_members(Instant now) {
  auto gained = ring::ranges_at(*cluster_.layout.ring, cluster_.self);
  if (awaited_reports_.former.size() == 1)
    gained = ring::difference(gained, ring::ranges_at(*awaited_reports_.former.front().ring, cluster_.self));
  for (const PastLayout& past : past_layouts_)
    for (const std::string& address : owners_in(past.layout, gained)) want_report(now, address);
  for (const auto& [address, peer] : cluster_.peers)
    if (peer.has_left || cluster_.has_longer_turns) want_report(now, address);
}

// Discards any question in flight to the member, because a release in its answer could be older than the new
// report.
void Takeover::want_report(Instant now, const std::string& address, bool is_only_for_pins) {
  if (!cluster_.peers.contains(address)) return;
  Member& member = members_[address];
  const bool is_new = member.report == Member::Report::not_needed;
  if (!is_new) {
    if (!is_only_for_pins && std::exchange(member.is_only_for_pins, false))
      for (const std::string& other : member.others) want_report(now, other);
    return;
  }
  member.is_only_for_pins = is_only_for_pins;
  if (!member.has_more_to_ask()) member.silent_since = now;
  member.report = Member::Report::wanted;
  member.after.clear();
  member.others.clear();
  member.received.clear();
  member.call = 0;
  member.ask_at = now;
}

void Takeover::end_round() {
  for (const auto& [address, member] : members_)
    if (member.report == Member::Report::wanted)
      claims_.all.push_back({.member = cluster_.peers.at(address).name, .keys = {}, .has_answered = false});
  actions_.emplace_back(std::exchange(claims_, {}));
  awaited_reports_ = {};
  is_first_round_ = false;
}

// --- answers

// Returns the member if the answer should be used, and otherwise null. If a discarded question fails, the
// current question is treated as failed too if it took the same path (direct or relayed). This is needed
// because new rounds may start faster than a question can time out.
Takeover::Member* Takeover::accept_answer(Instant now, const Call& call, bool has_answer, bool is_valid) {
  const auto at = members_.find(call.to);
  if (at == members_.end()) return nullptr;
  Member& member = at->second;
  const bool shows_broken_path = !has_answer && member.call != 0 && member.way == call.way;
  if (member.call != call.number && !shows_broken_path) return nullptr;
  member.call = 0;
  if (!has_answer) ++member.way;
  if (!is_valid) {
    member.ask_at = now + (member.is_overdue ? Duration(limits::handover_hold) : limits::holders_ask_pause);
    return nullptr;
  }
  member.silent_since = now;
  member.is_overdue = false;
  return &member;
}

void Takeover::on_report(Instant now, const Call& call, std::optional<HeldAnswer> answer) {
  Member* const member =
      accept_answer(now, call, answer.has_value(), answer && answer->ring == cluster_.layout.digest());
  if (member == nullptr) return on_time(now);
  for (const std::string& key : answer->in_use)
    if (member->keys.insert(key).second) actions_.emplace_back(Await{key, call.to});
  // The member was overdue, so its claims need a new round.
  if (awaited_reports_.former.empty()) return ask_again(now);

  member->after = next_page(*answer);
  if (member->after.empty()) member->report = Member::Report::given;
  if (!answer->keys.empty())
    claims_.all.push_back({cluster_.peers.at(call.to).name, std::move(answer->keys)});
  for (const std::string& other : answer->others) {
    member->others.insert(other);
    if (!member->is_only_for_pins) want_report(now, other);
  }
  on_time(now);
}

void Takeover::on_releases(Instant now, const Call& call, std::optional<ReleaseAnswer> answer) {
  if (Member* const member = accept_answer(now, call, answer.has_value(), answer.has_value())) {
    member->received.clear();
    for (const Release& each : answer->releases) {
      member->received.push_back(each.key);
      release_key(*member, each);
    }
    // The member has restarted, or believes that this node is dead.
    if (!answer->has_more) abandon_keys(*member);
  }
  on_time(now);
}

// Discards any question about releases that is in flight, because its answer could be older than this
// information.
void Takeover::on_in_use(Instant now, const std::string& owner, const std::string& key) {
  if (!cluster_.peers.contains(owner)) return;
  Member& member = members_[owner];
  if (member.is_overdue) return;
  if (!member.has_more_to_ask()) member.silent_since = now;
  if (member.report != Member::Report::wanted) member.call = 0;
  std::erase(member.received, key);
  if (member.keys.insert(key).second) actions_.emplace_back(Await{key, owner});
  on_time(now);
}

// After a network partition, two members may be using the same key. It is only released once both have
// finished.
void Takeover::release_key(Member& member, Release released) {
  if (member.keys.erase(released.key) == 0) return;
  if (released.needs_fence) keys_to_fence_.insert(released.key);
  for (const auto& [address, other] : members_)
    if (other.keys.contains(released.key)) return void(actions_.emplace_back(Await{released.key, address}));
  released.needs_fence = keys_to_fence_.erase(released.key) > 0;
  actions_.emplace_back(std::move(released));
}

void Takeover::abandon_keys(Member& member) {
  while (!member.keys.empty()) release_key(member, {*member.keys.begin(), true});
}

// --- questions

void Takeover::on_time(Instant now) {
  if (!cluster_.has_joined) return;
  for (auto& [address, member] : members_) {
    if (!member.has_more_to_ask()) continue;
    if (now >= member.silent_since + cluster_.max_wait && !std::exchange(member.is_overdue, true)) {
      actions_.emplace_back(Overdue{cluster_.peers.at(address).name});
      abandon_keys(member);
      member.report = Member::Report::not_needed;
      want_report(now, address);
    }
    if (member.call == 0 && now >= member.ask_at) send_question(address, member);
  }
  if (awaited_reports_.former.empty()) return;
  const auto first =
      std::ranges::find_if(members_, [](const auto& each) { return each.second.blocks_round(); });
  if (first == members_.end()) return end_round();
  update_reported();
  const bool stands_in = stands_in_before(*cluster_.layout.ring, first->first, cluster_.self);
  awaited_reports_.stand_in_name = stands_in ? cluster_.peers.at(first->first).name : "";
  awaited_reports_.stand_in_address = stands_in ? first->first : "";
}

// Returns a member to relay the question through, a different one for each `attempt`, or an empty string if
// there is none. Members that couldn't be reached directly are tried last, because each failure takes
// seconds.
std::string Takeover::choose_relay(const std::string& address, std::size_t attempt) const {
  std::vector<std::string> others;
  for (const bool has_failed : {false, true})
    for (const auto& [other, peer] : cluster_.peers) {
      const auto known = members_.find(other);
      if (other != address && has_failed == (known != members_.end() && known->second.way > 0))
        others.push_back(other);
    }
  return others.empty() ? std::string() : others[attempt % others.size()];
}

// After each failure, switches between asking directly and asking through a relay.
void Takeover::send_question(const std::string& address, Member& member) {
  Call call{.to = address, .number = member.call = ++last_call_number_, .way = member.way};
  if (member.way % 2 == 1) call.via = choose_relay(address, member.way / 2);
  if (member.report != Member::Report::wanted)
    return void(actions_.emplace_back(AskForReleases{call, member.received}));
  const bool is_known = !awaited_reports_.former.empty() && awaited_reports_.former.front().ring;
  const std::uint32_t since = is_known ? awaited_reports_.former.front().digest() : 0;
  actions_.emplace_back(AskForReport{call, {cluster_.layout.digest(), since, cluster_.self}, member.after});
}

// A member that is gone counts as not having reported, so its keys wait for the end of the round.
bool Takeover::has_reported(const std::string& address, std::set<std::string>& seen) const {
  if (address == cluster_.self || !seen.insert(address).second) return true;
  const auto at = members_.find(address);
  return at != members_.end() && at->second.report == Member::Report::given &&
         std::ranges::all_of(at->second.others, [&](const auto& other) { return has_reported(other, seen); });
}

// In the first round, no report counts until all draining members have reported. This node's previous process
// may have been waiting for their releases, and no other member would know about that.
void Takeover::update_reported() {
  awaited_reports_.reported.clear();
  const auto may_have_any_key = [this](const auto& each) {
    return each.second.blocks_round() && is_first_round_ && cluster_.peers.at(each.first).has_left;
  };
  if (std::ranges::any_of(members_, may_have_any_key)) return;
  for (const auto& [address, member] : members_)
    if (std::set<std::string> seen; has_reported(address, seen)) awaited_reports_.reported.insert(address);
}

bool Takeover::has_overdue() const {
  return std::ranges::any_of(members_, [](const auto& each) { return each.second.is_overdue; });
}

Instant Takeover::next_deadline() const {
  Instant next = never;
  for (const auto& [address, member] : members_) {
    if (!cluster_.has_joined || !member.has_more_to_ask()) continue;
    if (member.call == 0) next = std::min(next, member.ask_at);
    if (!member.is_overdue) next = std::min(next, member.silent_since + cluster_.max_wait);
  }
  return next;
}

// Includes the members that owned any of `owner`'s current ranges in layouts that `owner` may have missed,
// since this node may have reported to them. Also includes the members that this node is still waiting for.
std::vector<std::string> Takeover::others_for(const std::string& owner, std::uint32_t since) const {
  if (!cluster_.layout.ring) return {};
  std::set<std::string> others;
  const auto their_ranges = ring::ranges_at(*cluster_.layout.ring, owner);
  for (auto past = past_layouts_.rbegin();
       past != past_layouts_.rend() && !(past->was_complete && past->layout.digest() == since); ++past)
    others.merge(owners_in(past->layout, their_ranges));
  for (const auto& [address, member] : members_)
    if ((member.report == Member::Report::wanted && !member.is_only_for_pins) || !member.keys.empty())
      others.insert(address);
  others.erase(owner);
  others.erase(cluster_.self);
  return {others.begin(), others.end()};
}

}  // namespace ringside::ownership
