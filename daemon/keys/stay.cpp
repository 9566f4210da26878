#include "daemon/keys/stay.hpp"

#include <algorithm>
#include <cassert>

#include "daemon/base/limits.hpp"
#include "daemon/keys/key.hpp"

namespace ringside::keys {

bool Stay::is_current(Instant now) const {
  return basis_ != Basis::none && (open_ > 0 || basis_ == Basis::claimed || now - used_ < limits::stay_idle);
}

Holder Stay::holder(Instant now) const {
  if (!is_current(now)) return {};
  return basis_ == Basis::here ? Holder{.here = true} : Holder{.member = member_};
}

void Stay::touch(Instant now) {
  if (is_current(now)) used_ = now;
}

bool Stay::enter(StayUse use, Instant now) {
  if (use == StayUse::request) {
    basis_ = Basis::here;
    used_ = now;
  } else if (!holder(now).here) {
    return false;
  }
  ++open_;
  return true;
}

void Stay::leave(StayUse use, Instant now) {
  assert(open_ > 0);
  --open_;
  if (use == StayUse::request) used_ = now;
}

void Stay::learn(std::string_view member, Instant now) {
  // Never overwrites Basis::here: `member` may be this node itself, if the request was forwarded back to it.
  if (open_ > 0 || holder(now).here || holder(now).member == member) return;
  basis_ = Basis::learned;
  member_ = member;
  used_ = now;
}

void Stay::forget() {
  if (open_ == 0 || basis_ != Basis::here) basis_ = Basis::none;
}

void Stay::give_up() {
  if (basis_ == Basis::here) basis_ = Basis::none;
}

bool Stay::is_claimed_in(const ClaimRound& round) const {
  return basis_ == Basis::claimed &&
         (round_ == round.number || std::ranges::count(round.silent, member_) > 0);
}

// The claiming member may change the key, so doubt() invalidates the cached row. Rows that are read later,
// while that member holds the key, are not trusted either (Key::begin()).
Stay::Verdict Stay::claim(const HeldBy& claim, const ClaimRound& round, Instant now) {
  key().doubt();
  const bool is_here = holder(now).here;
  if (is_claimed_in(round) || (is_here && !claim.outranks_owner)) return Verdict::loses;
  basis_ = Basis::claimed;
  member_ = claim.member;
  round_ = round.number;
  return is_here ? Verdict::displaces_this_node : Verdict::wins;
}

void Stay::end_round(const ClaimRound& round) {
  if (basis_ == Basis::claimed && !is_claimed_in(round)) basis_ = Basis::none;
}

// touch() does not move the timer, so the timer may fire before the stay ends. lasts() then sets it again.
bool Stay::lasts(Instant now) {
  if (open_ > 0 || basis_ == Basis::claimed) return true;
  if (!is_current(now)) return false;
  if (!queued()) set(used_ + limits::stay_idle);
  return true;
}

std::optional<Due> Stay::fire(Now now) {
  if (!lasts(now.steady)) key().stay.reset();
  return std::nullopt;
}

}  // namespace ringside::keys
