// Does the I/O for a handover: after a ring change, a key's new owner asks the other members which keys they
// still use, and waits until they release them.
//
// A turn is the period in which a request has access to its key, normally exclusive. A pinned key stays on
// one member while it is in use, even if the ring changes. A claim is a member's report that a key is pinned
// to it. Fencing a key makes the store reject writes from its former owner. A view is the snapshot of the
// members and the ring that the control thread publishes to the workers.
#include "daemon/control/handover_driver.hpp"

#include <algorithm>
#include <limits>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/control/control_plane.hpp"
#include "daemon/control/peer_calls.hpp"
#include "daemon/key_service/key_service.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::control {
namespace {

ownership::Layout layout_of(const api::View& view) {
  ownership::Layout layout{view.ring};
  for (const ring::Server& server : view.ring->servers()) {
    const api::MemberView* const member = api::member_at(view, server.address);
    layout.actor_types.push_back(member != nullptr ? member->actor_types : "");
  }
  return layout;
}

// The longest time that the configured timeouts allow a turn to take.
Duration longest_turn(const config::Config& config, const routes::Rules& routes) {
  Duration longest = std::max<Duration>(config.forward.timeout, limits::holders_ask_time);
  for (const routes::Rule& rule : routes)
    longest = std::max<Duration>(longest, rule.timeout.value_or(Millis()));
  return longest;
}

// Whether a turn can outlast longest_turn(). A route with `turn: body` has no deadline, and an actor's turn
// has a longer one.
bool has_longer_turns(const ownership::Layout& layout, const routes::Rules& routes) {
  return std::ranges::any_of(routes,
                             [](const routes::Rule& rule) { return rule.turn == routes::TurnMode::body; }) ||
         !std::ranges::all_of(layout.actor_types, &std::string::empty);
}

bool stands_in_for(const api::View& view, std::string_view asker) {
  return view.has_turns && view.has_joined && api::awaits_app(view.drain) &&
         view.app.state == api::AppState::up && ownership::stands_in_before(*view.ring, view.address, asker);
}

// Sorts the members' claims to pinned keys so that the member with the oldest incarnation wins. A key can end
// up pinned to two members if one of them was wrongly declared dead. That member has missed changes and
// should lose, and it will have come back with a newer incarnation. This is only a heuristic, because after a
// partition both members have new incarnations.
void sort_claims_by_priority(std::vector<ownership::HeldBy>& claims, const api::View& view) {
  const auto incarnation = [&view](std::string_view name) {
    const api::MemberView* const member = api::find_member(view, name);
    return member == nullptr ? std::numeric_limits<std::int64_t>::max() : member->incarnation;
  };
  std::ranges::sort(claims, {}, [&](const ownership::HeldBy& claim) {
    return std::pair(incarnation(claim.member), std::string_view(claim.member));
  });
  for (ownership::HeldBy& claim : claims)
    claim.outranks_owner = incarnation(claim.member) < incarnation(view.name);
}

}  // namespace

// --- as the new owner

void HandoverDriver::complete(api::View& view) {
  ownership::Takeover::Cluster cluster{.layout = layout_of(view),
                                       .self = view.address,
                                       .has_joined = view.has_joined,
                                       .refutations = refutations_};
  layout_digest_ = cluster.layout.digest();
  const bool has_pins = cluster.has_pins = view.routes && routes::has_pinning_route(*view.routes);
  is_active_ = is_active_ || has_pins || (view.has_turns && view.routes);
  if (!is_active_) return;
  cluster.max_wait = view.has_turns ? longest_turn(plane_.config, *view.routes) : limits::holders_ask_time;
  cluster.has_longer_turns = view.has_turns && has_longer_turns(cluster.layout, *view.routes);
  // A member whose app has been unregistered still finishes its turns, so it remains a peer.
  for (const api::MemberView& member : view.members)
    if (takeover_.has_peer(member.address) ? api::is_running_peer(member) : api::may_use_keys(member))
      cluster.peers[member.address] = {member.name, member.status == ringpop::Status::leave};

  takeover_.on_cluster(Clock::now(), std::move(cluster));
  carry_out(view);
  view.awaited = takeover_.awaited();
  view.lacks_report = takeover_.has_overdue();
}

void HandoverDriver::await_learned(const std::string& key, const std::string& owner) {
  step([&](Instant now) { takeover_.on_in_use(now, owner, key); });
}

void HandoverDriver::step(const std::function<void(Instant)>& event) {
  if (*plane_.stopped_) return;
  event(Clock::now());
  const api::ViewPtr view = plane_.view;
  carry_out(*view);
  if (view->awaited != takeover_.awaited() || view->lacks_report != takeover_.has_overdue())
    plane_.publish_soon();
}

void HandoverDriver::carry_out(const api::View& view) {
  for (auto& action : takeover_.take_actions())
    std::visit([&](auto& each) { carry_out(view, each); }, action);
  deadline_.at(takeover_.next_deadline());
}

void HandoverDriver::send(const ownership::Takeover::Call& call, tchannel::CallRequest request,
                          net::CallDone on_done) const {
  if (!call.via.empty()) request.headers.emplace_back(ownership::relay_header, call.to);
  plane_.peers->call(call.via.empty() ? call.to : call.via, std::move(request),
                     Clock::now() + limits::holders_ask_time, std::move(on_done));
}

void HandoverDriver::carry_out(const api::View& view, ownership::Takeover::AskForReport& ask) {
  auto request =
      json_call(net::ringside_service, ownership::held_keys_endpoint, ownership::to_text(ask.question));
  request.headers.emplace_back(ownership::member_header, view.name);
  if (!ask.after.empty()) request.arg2 = ">" + ask.after;
  // A member that was killed while draining is rarely pinged, and calls to its address may just time out, so
  // have gossip check on it now.
  if (!view.ring->find_address(ask.call.to)) plane_.peer_lost(ask.call.to);
  send(ask.call, std::move(request), [this, call = ask.call](const net::CallResult& result) {
    auto answer = result && result->code == 0 ? ownership::read_held_answer(result->arg3) : std::nullopt;
    step([&](Instant now) { takeover_.on_report(now, call, std::move(answer)); });
  });
}

void HandoverDriver::carry_out(const api::View& view, ownership::Takeover::AskForReleases& ask) {
  auto request = json_call(net::ringside_service, ownership::released_keys_endpoint,
                           ownership::to_text(ownership::HeldAnswer{0, std::move(ask.received)}));
  request.arg2 = view.address;
  send(ask.call, std::move(request), [this, call = ask.call](const net::CallResult& result) {
    auto answer = result && result->code == 0 ? ownership::read_release_answer(result->arg3) : std::nullopt;
    if (!result) plane_.peer_lost(call.to);
    step([&](Instant now) { takeover_.on_releases(now, call, std::move(answer)); });
  });
}

void HandoverDriver::carry_out(const api::View&, ownership::Takeover::Await& await) const {
  plane_.workers_.key_service().await_release(await.key, await.former_owner);
}

// Skips the fence if the key has already moved on, or if this node is on the losing side of a partition.
// Fencing would then fail a turn at the key's current owner.
void HandoverDriver::carry_out(const api::View& view, ownership::Release& release) const {
  if (!view.has_joined || plane_.workers_.owner_of(view, release.key) != view.address)
    release.needs_fence = false;
  plane_.workers_.key_service().take_over(release);
}

void HandoverDriver::carry_out(const api::View& view, ownership::Takeover::Claims& claims) {
  sort_claims_by_priority(claims.all, view);
  for (auto& loser : plane_.workers_.key_service().take_claims(claims.all, claims.asked))
    tell_member_to_unpin(view, std::move(loser));
}

void HandoverDriver::carry_out(const api::View&, ownership::Takeover::Overdue& member) {
  obs::log(
      obs::Level::warn, "handover_overdue",
      {{"member", member.name},
       {"cause", "it is alive, but has not reported which keys it is still using"},
       {"meaning", "this node serves them, and reads each value from the store until that member responds"},
       {"remedy", "check the network between the two, and compare their rings with `ringside partitions`"}});
}

// Tells `loser` to unpin keys that are also pinned to another member. If the call fails, a new round of
// queries is scheduled.
void HandoverDriver::tell_member_to_unpin(const api::View& view, ownership::HeldBy loser) {
  if (loser.member.empty()) return plane_.workers_.give_up_keys(loser.keys);
  const api::MemberView* const member = api::find_member(view, loser.member);
  if (member == nullptr) return;
  const std::string keys =
      ownership::to_text(ownership::HeldAnswer{view.ring->digest(), std::move(loser.keys)});
  plane_.peers->call(member->address, json_call(net::ringside_service, ownership::lost_keys_endpoint, keys),
                     Clock::now() + limits::holders_ask_time,
                     [this, name = loser.member](const net::CallResult& result) {
                       if (!result) return retry_timer_.after(limits::holders_ask_time);
                       if (result->code != 0)
                         obs::log(obs::Level::warn, "keys_pinned_twice",
                                  {{"member", name}, {"remedy", "restart ringside on that member"}});
                     });
}

// --- as the former owner

bool HandoverDriver::hand_over_learned(const std::string& key, const std::string& holder, bool is_awaited) {
  on_release();  // flush earlier releases first; see send_held_keys_report()
  const auto hand_over = [&key](keys::Table& table) {
    if (!table.is_in_use(key)) return false;
    table.hand_over(*table.find(key), Clock::now());
    return true;
  };
  if ((is_awaited && releases_.is_in_use(holder, key)) ||
      !plane_.workers_.key_service().with_key(key, hand_over))
    return false;
  releases_.on_reported(holder, std::span(&key, 1));
  return true;
}

void HandoverDriver::receive_unpin_request(const net::IncomingCall& call) const {
  const auto lost = ownership::read_held_answer(call.request.arg3);
  if (!lost) return reject(call.responder, "ringside.bad-request", "no keys");
  // Unpins the keys only if the sender has the same ring, because otherwise the sender may not be their
  // owner.
  if (lost->ring == plane_.view->ring->digest()) plane_.workers_.give_up_keys(lost->keys);
  call.responder.answer(0, {});
}

void HandoverDriver::relay(const net::IncomingCall& call, const std::string& to) const {
  if (api::member_at(*plane_.view, to) == nullptr)
    return reject(call.responder, "ringside.bad-request", "no such member");
  auto request = json_call(net::ringside_service, call.request.arg1, call.request.arg3);
  request.arg2 = call.request.arg2;
  request.headers.emplace_back(ownership::member_header,
                               tchannel::find(call.request.headers, ownership::member_header));
  send({to}, std::move(request), [responder = call.responder](const net::CallResult& result) {
    if (!result) return reject(responder, "ringside.unreachable", "the member did not respond");
    responder.answer(result->code, result->arg3);
  });
}

void HandoverDriver::receive(const net::IncomingCall& call) {
  if (const auto to = tchannel::find(call.request.headers, ownership::relay_header); !to.empty())
    return relay(call, std::string(to));
  const bool wants_report = call.request.arg1 == ownership::held_keys_endpoint;
  Question question{call, wants_report ? ownership::read_held_question(call.request.arg3) : std::nullopt};
  const auto received = wants_report ? std::nullopt : ownership::read_held_answer(call.request.arg3);
  if (!question.report && !received) return reject(call.responder, "ringside.bad-request", "no question");
  const std::string asker = wants_report ? question.report->owner : call.request.arg2;
  if (received) releases_.on_received(asker, received->keys);

  if (const auto former = questions_.extract(asker)) try_answer(asker, former.mapped(), true);
  if (try_answer(asker, question, questions_.size() >= limits::peer_connections)) return;
  questions_.emplace(asker, std::move(question));
  if (!long_poll_timer_.pending()) long_poll_timer_.after(limits::handover_hold);
}

void HandoverDriver::on_view() {
  releases_.forget_owners([this](const std::string& address) {
    const api::MemberView* const member = api::member_at(*plane_.view, address);
    return member == nullptr || member->status == ringpop::Status::tombstone;
  });
  answer_questions(false);
}

void HandoverDriver::on_release() {
  for (const ownership::Release& release : plane_.workers_.key_service().take_releases())
    releases_.on_released(release);
  answer_questions(false);
}

void HandoverDriver::answer_questions(bool is_due) {
  std::erase_if(questions_, [&](const auto& each) { return try_answer(each.first, each.second, is_due); });
}

// Returns false if the query has to keep waiting. `is_due` forces a response.
bool HandoverDriver::try_answer(const std::string& asker, const Question& question, bool is_due) {
  const net::CallResponder& responder = question.call.responder;
  if (!question.report) {
    const ownership::ReleaseAnswer answer = releases_.answer_to(asker);
    if (answer.releases.empty() && answer.has_more && !is_due) return false;
    responder.answer(0, ownership::to_text(answer));
  } else if (question.report->ring == layout_digest_ && !stands_in_for(*plane_.view, asker)) {
    send_held_keys_report(question);
  } else {
    if (!is_due) return false;
    // Responding with a digest that differs from the caller's makes the caller ask again.
    responder.answer(0, ownership::to_text(ownership::HeldAnswer{
                            question.report->ring == layout_digest_ ? ~layout_digest_ : layout_digest_, {}}));
  }
  return true;
}

// Waits until all workers have the current view before it reports, because from then on none of them starts a
// turn for the caller's keys.
void HandoverDriver::send_held_keys_report(const Question& question) {
  plane_.workers_.after_view(plane_.unless_stopped([this, question, view = plane_.view] {
    const auto& [call, asked] = question;
    if (plane_.view->ring != view->ring || asked->ring != layout_digest_) return receive(call);
    // Prefers the address that this node's ring has for the caller's name, as the caller may have moved
    // since.
    const auto id = view->ring->find_name(tchannel::find(call.request.headers, ownership::member_header));
    const std::string& owner = id ? view->ring->server(*id).address : asked->owner;
    const std::string& page = call.request.arg2;

    // Flush earlier releases now, so that they can't be mistaken for the release of a turn that has started
    // since.
    on_release();
    const bool may_stand_in = view->has_turns && view->ring->servers().empty();
    const auto is_wanted = [&](std::string_view key) {
      return may_stand_in || plane_.workers_.owner_of(*view, key) == owner;
    };
    ownership::HeldAnswer answer =
        plane_.workers_.key_service().report(is_wanted, page.starts_with('>') ? page.substr(1) : "");
    // Any remaining pins were created by a worker with an outdated view.
    if (!api::can_pin_keys(*view)) answer.keys.clear();
    answer.ring = asked->ring;
    answer.others = takeover_.others_for(owner, asked->since);
    releases_.on_reported(asked->owner, answer.in_use);
    call.responder.answer(0, ownership::to_text(answer));
  }));
}

}  // namespace ringside::control
