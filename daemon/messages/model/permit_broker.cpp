#include "daemon/messages/model/permit_broker.hpp"

#include <algorithm>

#include "daemon/messages/limits.hpp"

namespace ringside::messages {
namespace {

constexpr int lease_ticks = limits::permit_lease / limits::permit_heartbeat;
constexpr std::size_t most_past_rings = 16;

}  // namespace

PermitBroker::PermitBroker(Cluster cluster, WallTime started, FindPermitLimit find_limit)
    : cluster_(std::move(cluster)),
      find_limit_(std::move(find_limit)),
      last_batch_(started.time_since_epoch().count() * 1'000'000) {}

std::string PermitBroker::owner_of(std::string_view queue) const {
  const auto owner = cluster_.ring->owner(queue);
  return owner ? cluster_.ring->server(*owner).address : std::string();
}

PermitBroker::Peer& PermitBroker::contact(const std::string& address) {
  const auto [at, is_new] = peers_.try_emplace(address);
  at->second.must_ask |= is_new;
  return at->second;
}

// --- permits for this member's deliveries

PermitBroker::Usage& PermitBroker::change(const std::string& queue) {
  Peer& owner = contact(owner_of(queue));
  const auto at = owner.usages.try_emplace(queue).first;
  if (!std::exchange(at->second.is_changed, true)) owner.changed.push_back(at);
  return at->second;
}

void PermitBroker::want(const std::string& queue) {
  ++change(queue).waiting;
}

void PermitBroker::withdraw(const std::string& queue) {
  change(queue).waiting = 0;
}

void PermitBroker::started(const std::string& queue) {
  Usage& usage = change(queue);
  RINGSIDE_ASSERT(usage.unstarted > 0);
  --usage.unstarted;
}

void PermitBroker::release(const std::string& queue, bool was_started, Millis pause, Instant now) {
  Usage& usage = change(queue);
  RINGSIDE_ASSERT(usage.held > 0);
  --usage.held;
  usage.unused += !was_started;
  usage.unstarted -= !was_started;
  usage.paused_until = std::max(usage.paused_until, now + pause);
}

bool PermitBroker::is_paused(const std::string& queue, Instant now) const {
  return peers_.at(owner_of(queue)).usages.at(queue).paused_until > now;
}

// A member may only have a few permits whose deliveries haven't started. Otherwise a member whose app has stalled would
// keep all of a queue's concurrency from the others, or save up its rate and then use it in one burst.
std::int64_t PermitBroker::wanted(std::string_view queue, const Usage& usage) const {
  const PermitLimit limit = find_limit_(queue);
  std::int64_t ahead = limits::permits_ahead;
  if (limit.concurrency > 0) ahead = std::min(ahead, (limit.concurrency + 1) / 2);
  if (limit.interval > Duration::zero())
    ahead = std::min<std::int64_t>(ahead, 1 + limits::rate_catch_up / limit.interval);
  return std::clamp<std::int64_t>(ahead - usage.unstarted, 0, usage.waiting);
}

void PermitBroker::accept(const PermitGrant& grant, Instant now) {
  Usage& usage = change(grant.queue);
  const std::int64_t count = usage.paused_until > now ? 0 : std::min(grant.count, wanted(grant.queue, usage));
  usage.waiting -= count;
  usage.held += count;
  usage.unstarted += count;
  usage.unused += grant.count - count;
  if (count > 0) granted_.push_back({grant.queue, count});
}

void PermitBroker::limits_changed() {
  for (auto& [address, peer] : peers_) {
    peer.own_report = 0;
    peer.must_send = true;
  }
  issuer_.reconsider_all();
}

// --- batches

// Members only deal with each other while their rings agree, so a member never uses the permits of two owners of one
// queue without the later owner knowing. Whichever of the two changes its ring next starts over with reports.
void PermitBroker::receive(const PermitBatch& batch, Instant now) {
  Peer& peer = peers_[batch.from];
  if (batch.number <= peer.last_batch) return;  // a call that its sender has given up on
  // So far our claims have acknowledged nothing, so the peer may have taken them to be out of date.
  const bool is_first = std::exchange(peer.last_batch, batch.number) == 0;
  if (batch.ring != cluster_.ring->digest()) return;
  peer.silent_ticks = 0;
  if (batch.asks_for_report || is_first) {
    peer.own_report = 0;
    peer.must_send = true;
  }
  if (batch.report == batch.number) {
    peer.report = batch.report;
    peer.has_reported = false;
  }
  peer.must_ask |= batch.report != peer.report;

  for (const PermitClaim& claim : batch.claims) issuer_.apply(batch, claim, now);
  if (batch.is_report_complete && batch.report == peer.report && !std::exchange(peer.has_reported, true))
    issuer_.remove_unreported(batch);
  for (const PermitGrant& grant : batch.grants) accept(grant, now);
}

void PermitBroker::sent(const std::string& to, bool has_arrived, Instant now) {
  Peer& peer = peers_.at(to);
  peer.is_sending = false;
  if (has_arrived) return;
  peer.own_report = 0;   // our claims may be lost
  peer.must_ask = true;  // and so may our grants
  peer.retry_at = now + limits::permit_retry;
}

void PermitBroker::has_no_store(const std::string& member) {
  Peer& peer = peers_.at(member);
  peer.is_sending = false;
  peer.has_reported = true;
  peer.silent_ticks = 0;
}

PermitBatch PermitBroker::next_batch(const std::string& to, Peer& peer, Instant now) {
  const std::int64_t number = ++last_batch_;
  if (peer.own_report == 0) {
    peer.own_report = number;
    for (auto at = peer.usages.begin(); at != peer.usages.end(); ++at)
      if (!std::exchange(at->second.is_changed, true)) peer.changed.push_back(at);
    peer.unreported = peer.changed.size();
  }
  PermitBatch batch{.from = cluster_.self,
                    .ring = cluster_.ring->digest(),
                    .number = number,
                    .acknowledged = peer.last_batch,
                    .report = peer.own_report,
                    .asks_for_report = std::exchange(peer.must_ask, false),
                    .grants = issuer_.take_grants(to, number, limits::permit_batch_lines)};
  for (; !peer.changed.empty() && batch.claims.size() < limits::permit_batch_lines;
       peer.changed.pop_front()) {
    auto& [queue, usage] = *peer.changed.front();
    usage.is_changed = false;
    batch.claims.push_back({queue, usage.held, wanted(queue, usage), std::exchange(usage.unused, 0),
                            std::chrono::ceil<Millis>(std::max(usage.paused_until, now) - now)});
    if (usage.held == 0 && usage.waiting == 0) peer.usages.erase(peer.changed.front());
  }
  peer.unreported -= std::min(peer.unreported, batch.claims.size());
  batch.is_report_complete = peer.unreported == 0;
  peer.must_send = false;
  return batch;
}

// --- membership

void PermitBroker::set_cluster(Cluster next) {
  const Cluster before = std::exchange(cluster_, std::move(next));
  for (auto& [address, peer] : peers_)
    if (std::ranges::binary_search(before.members, address) &&
        !std::ranges::binary_search(cluster_.members, address))
      forget(address, peer);
  const bool has_lost_all = before.epoch != cluster_.epoch || before.self != cluster_.self;
  if (before.members != cluster_.members && std::exchange(has_asked_all_, false)) issuer_.reconsider_all();
  if (before.ring == cluster_.ring && !has_lost_all) return;

  past_rings_.push_back(before.ring);
  if (has_lost_all || past_rings_.size() > most_past_rings) past_rings_ = {nullptr};
  takeover_ticks_ = 0;
  has_asked_all_ = false;
  issuer_.keep_only([this](std::string_view queue) { return owner_of(queue) == cluster_.self; });
  issuer_.reconsider_all();

  Usages all;
  for (auto& [address, peer] : peers_) {
    all.merge(peer.usages);
    peer.changed.clear();
    peer.own_report = peer.report = 0;
    peer.has_reported = false;
    peer.must_ask = true;
  }
  while (!all.empty()) {
    auto usage = all.extract(all.begin());
    usage.mapped().is_changed = false;
    contact(owner_of(usage.key())).usages.insert(std::move(usage));
  }
}

// Takes back the peer's permits. If it is alive after all, its next batch makes us ask for a report.
void PermitBroker::forget(const std::string& address, Peer& peer) {
  issuer_.remove_member(address);
  peer.last_batch = peer.report = 0;
  peer.has_reported = false;
}

// A queue that has just moved here may have permits from its former owner, so all members must report first.
bool PermitBroker::may_grant(std::string_view queue) {
  const auto was_ours = [&](const ring::SnapshotPtr& ring) {
    const auto owner = ring ? ring->owner(queue) : std::nullopt;
    return owner && ring->server(*owner).address == cluster_.self;
  };
  if (std::ranges::all_of(past_rings_, was_ours)) return true;
  if (!std::exchange(has_asked_all_, true)) {
    contact(cluster_.self);
    for (const std::string& member : cluster_.members) contact(member);
  }
  return false;
}

// Members with permits report without being asked when their ring changes. So after the length of a lease, any that
// haven't are as good as dead.
void PermitBroker::end_takeover_if_reported() {
  if (past_rings_.empty()) return;
  const auto has_reported = [this](const std::string& address) {
    const auto peer = peers_.find(address);
    return peer != peers_.end() && peer->second.has_reported;
  };
  if (takeover_ticks_ < lease_ticks &&
      !(has_reported(cluster_.self) && std::ranges::all_of(cluster_.members, has_reported)))
    return;
  past_rings_.clear();
  issuer_.reconsider_all();
}

// --- time

void PermitBroker::tick() {
  takeover_ticks_ += !past_rings_.empty();
  for (auto& [address, peer] : peers_) {
    if (++peer.silent_ticks % lease_ticks == 0) forget(address, peer);
    peer.must_send |= !peer.usages.empty() || issuer_.has_claims_of(address);
  }
}

PermitBroker::Output PermitBroker::step(Instant now) {
  if (next_tick_ <= now) {
    next_tick_ = never;
    tick();
  }
  const auto has_news = [this](const std::string& address, const Peer& peer) {
    return peer.must_send || peer.must_ask || !peer.changed.empty() || issuer_.has_grants_for(address);
  };
  for (;;) {  // batches to this member itself need no call
    end_takeover_if_reported();
    issuer_.issue(now, [this](std::string_view queue) { return may_grant(queue); });
    const auto self = peers_.find(cluster_.self);
    if (self == peers_.end() || !has_news(self->first, self->second)) break;
    receive(next_batch(self->first, self->second, now), now);
  }

  Output output{.granted = std::exchange(granted_, {})};
  std::erase_if(peers_, [](const auto& each) {
    const Peer& peer = each.second;
    return peer.silent_ticks >= lease_ticks && peer.usages.empty() && !peer.is_sending;
  });
  for (auto& [address, peer] : peers_) {
    if (address.empty() || peer.is_sending || !has_news(address, peer)) continue;
    peer.is_sending = peer.retry_at <= now;
    if (peer.is_sending)
      output.batches.emplace_back(address, next_batch(address, peer, now));
    else
      output.wake_at = std::min(output.wake_at, peer.retry_at);
  }
  if (next_tick_ == never && !(peers_.empty() && past_rings_.empty()))
    next_tick_ = now + limits::permit_heartbeat;
  output.wake_at = std::min({output.wake_at, next_tick_, issuer_.next_issue()});
  return output;
}

}  // namespace ringside::messages
