#include "daemon/control/holder_query.hpp"

#include <algorithm>
#include <limits>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/control/control_plane.hpp"
#include "daemon/control/peer_calls.hpp"
#include "daemon/key_service/key_service.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/ring/ranges.hpp"

namespace ringside::control {
namespace {

using ringpop::Status;

// Whether another member might still be serving keys. A leaving member does so until its app is idle.
bool may_hold_keys(const api::MemberView& member) {
  return !member.self && !member.silent && !is_ringpop(member.kind) && member.status != Status::faulty &&
         member.status != Status::tombstone && member.app != api::MemberApp::none;
}

// Returns the addresses of the members that owned this node's new keys. nullopt: any member may have them.
std::optional<std::set<std::string>> former_owners(const api::View& view, const std::string& self) {
  // If the apps have different actor types, an actor may run at a non-owner, so all members must be asked.
  std::set<std::string_view> types;
  for (const api::MemberView& member : view.members)
    if (member.self || may_hold_keys(member) || view.ring->find_name(member.name))
      types.insert(member.actor_types);
  if (types.size() > 1) return std::nullopt;
  std::set<std::string> all;
  for (const auto& ring : view.holder_rings) {
    if (ring == nullptr) return std::nullopt;
    all.merge(ring::former_owners(*ring, *view.ring, self));
  }
  return all;
}

// Sorts the claims to keys so that the member with the oldest incarnation wins. Two members hold one key if
// one of them was wrongly declared dead. That member has missed changes and should lose, and it has returned
// with a newer incarnation. This is only a heuristic: after a partition both have new incarnations.
void rank_claims(std::vector<keys::HeldBy>& claims, const api::View& view) {
  const auto incarnation = [&view](std::string_view name) {
    const api::MemberView* const member = api::find_member(view, name);
    return member == nullptr ? std::numeric_limits<std::int64_t>::max() : member->incarnation;
  };
  std::ranges::sort(claims, {}, [&](const keys::HeldBy& claim) {
    return std::pair(incarnation(claim.member), std::string_view(claim.member));
  });
  for (keys::HeldBy& claim : claims)
    claim.outranks_owner = incarnation(claim.member) < incarnation(view.name);
}

}  // namespace

void HolderQuery::on_view() {
  const api::View& view = *plane_.view;
  const auto& rings = view.holder_rings;
  const bool known = rings.empty() || (rings.size() == 1 && rings.front() == view.ring);
  const std::int64_t incarnation = plane_.node->incarnation();
  const bool is_asked = round_ && round_->ring == view.ring && round_->incarnation == incarnation;
  if (is_asked && release_absent()) return advance();
  if (known || view.phase == api::Phase::joining || is_asked) return;
  again_.cancel();
  const Instant now = Clock::now();
  const bool stay = routes::have_keys_that_stay(*view.routes);
  auto former = stay ? std::nullopt : former_owners(view, plane_.self);
  if (former && round_)
    for (const auto& member : round_->members)
      if (!member.is_done()) former->insert(member.address);
  round_ = std::make_shared<Round>(
      Round{.ring = view.ring,
            .incarnation = incarnation,
            .began = now,
            .until = now + (stay ? limits::holders_ask_time : limits::keys_in_use_time),
            .pause = stay ? limits::holders_ask_pause : limits::keys_in_use_pause,
            .in_use_until = now + limits::keys_in_use_time});
  for (const auto& member : view.members) {
    if (!may_hold_keys(member) || (former && !former->contains(member.address))) continue;
    round_->members.push_back({.name = member.name, .address = member.address});
    // A member that was killed while it drained is pinged seldom, and its address may be silent.
    if (member.status == Status::leave) plane_.peer_lost(member.address);
  }
  ask();
}

// Stops waiting for the members that have gone since the round began. Returns whether there were any.
bool HolderQuery::release_absent() {
  bool released = false;
  for (Member& member : round_->members) {
    const api::MemberView* now = api::member_at(*plane_.view, member.address);
    if (member.is_done() || (now != nullptr && may_hold_keys(*now))) continue;
    member.answered = released = true;
    member.asked = false;
    member.in_use.clear();
  }
  return released;
}

void HolderQuery::ask_again() {
  plane_.view_maker.ask_holders_again();
  plane_.publish_soon();
}

// Queries each member that has not answered yet or still uses keys. A member gets one query at a time.
void HolderQuery::ask() {
  const auto round = round_;
  if (!round || *plane_.stopped_) return;
  auto question = json_call(net::ringside_service, keys::held_keys_endpoint,
                            keys::to_text(keys::HeldQuestion{round->ring->digest(), plane_.self}));
  question.headers.emplace_back(keys::member_header, plane_.view->name);
  for (Member& member : round->members) {
    if (member.is_done() || member.asked) continue;
    member.asked = true;
    // A member that has answered is only asked for its keys in use. It need not search its stays again.
    question.arg2 = member.answered ? ">\xff" : member.after.empty() ? "{}" : ">" + member.after;
    plane_.peers->call(member.address, question,
                       round->applied ? Clock::now() + limits::keys_in_use_time : round->until,
                       [this, round, &member](const net::CallResult& result) {
                         if (std::exchange(member.asked, false) && round == round_) on_answer(member, result);
                       });
  }
  advance();
}

void HolderQuery::on_answer(Member& member, const net::CallResult& result) {
  member.in_use.clear();
  if (result) {
    auto answer = result->code == 0 ? keys::read_held_answer(result->arg3) : std::nullopt;
    const bool same = !answer || answer->ring == round_->ring->digest();
    if (answer && same) member.in_use = std::move(answer->in_use);
    if (answer && same && !member.answered && !round_->applied && !answer->keys.empty()) {
      const bool has_more = keys::is_full_page(answer->keys);
      member.after = answer->keys.back();
      round_->held.push_back({member.name, std::move(answer->keys)});
      if (has_more) return ask();
    }
    member.answered = member.answered || same;
  }
  advance();
}

// Applies the round's result once all members have responded or the time is up. A member with a different
// ring is asked again after a pause, because either that member or this node is about to learn of a change.
void HolderQuery::advance() {
  if (round_->applied) return await_keys_in_use();
  const auto& members = round_->members;
  const bool over = Clock::now() >= round_->until || std::ranges::all_of(members, &Member::answered);
  if (!over) {
    if (std::ranges::none_of(members, &Member::asked)) pause_.after(round_->pause);
    return;
  }
  round_->applied = true;
  for (const Member& member : members) {
    if (member.answered || !routes::have_keys_that_stay(*plane_.view->routes)) continue;
    round_->held.push_back({.member = member.name, .keys = {}, .has_answered = false});
    again_.after(limits::holders_ask_time);
  }
  rank_claims(round_->held, *plane_.view);
  for (auto& loser : plane_.workers_.key_service().take_claims(round_->held, round_->began))
    tell_loser(std::move(loser));
  const auto ring = round_->ring;
  await_keys_in_use();
  plane_.view_maker.set_holders_known(ring);
  plane_.publish_soon();
}

// Tells `loser` to release keys that another member also holds. If the call fails, a new round is scheduled.
void HolderQuery::tell_loser(keys::HeldBy loser) {
  if (loser.member.empty()) return plane_.workers_.give_up_keys(loser.keys);
  const auto member = std::ranges::find(round_->members, loser.member, &Member::name);
  const std::string keys = keys::to_text(keys::HeldAnswer{round_->ring->digest(), std::move(loser.keys)});
  plane_.peers->call(member->address, json_call(net::ringside_service, keys::lost_keys_endpoint, keys),
                     Clock::now() + limits::holders_ask_time,
                     [this, name = loser.member](const net::CallResult& result) {
                       if (!result) return again_.after(limits::holders_ask_time);
                       if (result->code != 0)
                         obs::log(obs::Level::warn, "keys_held_twice",
                                  {{"member", name}, {"remedy", "restart ringside at that member"}});
                     });
}

void HolderQuery::receive_loss(const net::IncomingCall& call) const {
  const auto lost = keys::read_held_answer(call.request.arg3);
  if (!lost) return reject(call.responder, "ringside.bad-request", "no keys");
  // Releases the keys only if the sender has the same ring. Otherwise the sender may not be their owner.
  if (lost->ring == plane_.view->ring->digest()) plane_.workers_.give_up_keys(lost->keys);
  call.responder.answer(0, {});
}

// Tells the workers which keys a former owner still uses. Requests for them wait until Round::in_use_until.
// After that they proceed, but reread the state each time, because the former owner may still change it.
void HolderQuery::await_keys_in_use() {
  const Instant now = Clock::now();
  const bool wait = now < round_->in_use_until;
  std::vector<std::string> keys;
  if (now < round_->in_use_until + limits::keys_doubted_time)
    for (const Member& member : round_->members)
      keys.insert(keys.end(), member.in_use.begin(), member.in_use.end());
  const bool over = keys.empty();
  plane_.workers_.set_in_use_elsewhere(std::move(keys), wait);
  if (over) {
    round_ = nullptr;
    plane_.publish_soon();  // on_view() then starts another round if one is needed
  } else if (std::ranges::none_of(round_->members, &Member::asked)) {
    pause_.after(wait ? limits::keys_in_use_pause : limits::keys_doubted_pause);
  }
}

void HolderQuery::receive(const net::IncomingCall& call) const {
  const auto question = keys::read_held_question(call.request.arg3);
  if (!question) return reject(call.responder, "ringside.bad-request", "no question");
  const ring::SnapshotPtr ring = plane_.view->ring;
  if (ring->digest() != question->ring)
    return call.responder.answer(0, keys::to_text(keys::HeldAnswer{ring->digest(), {}, {}}));
  // Prefers the address that this node's ring has for the caller's name, as the caller may have moved since.
  std::string owner = question->owner;
  for (const auto& [header, name] : call.request.headers)
    if (const auto id = ring->find_name(name); id && header == keys::member_header)
      owner = ring->server(*id).address;
  const std::string& page = call.request.arg2;
  plane_.workers_.gather_held_keys(plane_.view, std::move(owner), page.starts_with('>') ? page.substr(1) : "",
                                   [ring, responder = call.responder](keys::HeldAnswer answer) {
                                     answer.ring = ring->digest();
                                     responder.answer(0, keys::to_text(answer));
                                   });
}

}  // namespace ringside::control
