#include "daemon/worker/state/state_client.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <cassert>
#include <utility>

#include "daemon/worker/held_keys.hpp"

namespace ringside::worker {

using state::AccessId;

StateClient::StateClient(Context& context, StateService& service, std::size_t worker)
    : context_(context), service_(service), worker_(worker) {
  service.connect(worker, [this, &io = context.io](std::vector<state::Event> events) {
    boost::asio::post(io, [this, events = std::move(events)]() mutable { take(std::move(events)); });
  });
}

// Values in memory are validated by the tenure: the time since which no other member can have served the key.
state::Begun StateClient::begin(User& user, std::string_view key, Wish wish, state::Seen& seen) {
  assert(!user.uses_state());
  const api::View& view = *context_.view;
  const HeldKeys& held = *context_.held_keys;
  const bool anew = wish.anew || (held.was_used() && held.is_elsewhere(key, Clock::now()));
  const std::int64_t since = anew || view.alone_since == 0 ? 0 : view.tenure->since(ring::fingerprint32(key));
  const state::Access access{.id = StateService::id_of(worker_, ++last_),
                             .takes_turn = wish.takes_turn,
                             .reads_only = wish.reads_only,
                             .tenure = since == 0 ? 0 : std::max(since, view.alone_since),
                             .ticket = wish.ticket,
                             .callers = wish.callers,
                             .repeat = wish.repeat};
  const auto begun = service_.begin(key, access, seen);
  if (begun == state::Begun::runs || begun == state::Begun::waits) user.access_ = access.id;
  if (begun == state::Begun::waits) waiting_.emplace(access.id.value, &user);
  return begun;
}

state::Answered StateClient::answer(User& user, std::string_view key, const state::Change* change) {
  assert(user.uses_state());
  const auto answered = service_.answer(key, user.access_, change);
  if (answered == state::Answered::waits)
    waiting_.emplace(user.access_.value, &user);
  else
    user.access_ = {};
  return answered;
}

void StateClient::end(User& user, std::string_view key) {
  if (!user.uses_state()) return;
  const AccessId id = std::exchange(user.access_, {});
  waiting_.erase(id.value);
  service_.end(key, id);
}

api::Problem StateClient::problem_of(const state::Settled& settled) const {
  assert(settled.fate != state::Fate::stored && settled.fate != state::Fate::refused);
  return {.code = settled.fate == state::Fate::dropped ? api::Code::state_not_stored
                                                       : api::Code::state_unconfirmed,
          .detail = settled.cause.empty() ? service_.trouble() : settled.cause};
}

// A request may end while its event is in flight, so the user is looked up first.
void StateClient::take(std::vector<state::Event> events) {
  for (auto& event : events) {
    const AccessId id = std::visit([](const auto& each) { return each.id; }, event);
    const auto found = waiting_.find(id.value);
    if (found == waiting_.end()) continue;
    User& user = *found->second;
    waiting_.erase(found);
    if (auto* runs = std::get_if<state::Runs>(&event)) {
      user.state_is_here(std::move(runs->seen));
      continue;
    }
    user.access_ = {};
    if (const auto* settled = std::get_if<state::Settled>(&event))
      user.answer_settled(*settled);
    else
      user.store_is_away();
  }
}

void StateClient::ring_changed() {
  std::vector<std::uint64_t> all;
  for (const auto& [id, user] : waiting_) all.push_back(id);
  for (const auto id : all)
    if (const auto found = waiting_.find(id); found != waiting_.end())
      found->second->ring_moved_while_waiting();
}

}  // namespace ringside::worker
