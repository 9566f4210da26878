// Where a key of a route with `stay: true` is held (decisions/0067). A pure value.
//
// The key stays at the member whose app serves it, its holder, until it is unused for limits::stay_idle.
// The holder is often not the key's owner in the ring. A Stay is a timer, and removes itself when it ends.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "daemon/keys/handover.hpp"
#include "daemon/keys/timers.hpp"

namespace ringside::keys {

struct Holder {
  bool here = false;     // this node's app holds the key
  std::string member{};  // the holder's name, if another member holds the key; empty: none is known
};

enum class StayUse : std::uint8_t {
  request,  // a request on a route with `stay`: it begins a stay, or restarts the stay's idle time
  // A request for a key with state that arrives by any other path: an alarm, a /v1/state call, or a request
  // on another route. It also goes to the holder, but neither begins a stay nor restarts its idle time.
  visit,
};

// One round in which a ring owner has asked all members for their claims: the keys they hold (handover.hpp).
struct ClaimRound {
  std::uint64_t number;
  std::span<const std::string> silent;  // members that have not answered; their earlier claims remain
};

class Stay final : public Timer {
 public:
  Stay(TimerQueue& queue, Key& key) : Timer(queue, Lane::memory, key) {}

  [[nodiscard]] Holder holder(Instant now) const;
  void touch(Instant now);  // restarts the idle time when a request for the key passes this node

  // Call when a request enters this node's app. If this returns true, the stay cannot expire until leave()
  // is called. It returns false, and has no effect, for a visit of a key that this node does not hold.
  bool enter(StayUse, Instant now);
  void leave(StayUse, Instant now);

  // Records `member` as the holder: a response came from it, although the ring names another owner.
  void learn(std::string_view member, Instant now);
  void forget();   // forgets the holder, unless that is this node and a request is open
  void give_up();  // ends this node's stay even with open requests, which must still call leave()

  // claim() records that a member reports holding the key; the first claim of a round wins. If this node
  // holds the key too, the claim loses unless HeldBy::outranks_owner is set.
  enum class Verdict : std::uint8_t { wins, loses, displaces_this_node };
  [[nodiscard]] Verdict claim(const HeldBy&, const ClaimRound&, Instant now);
  void end_round(const ClaimRound&);  // drops a claim whose member has answered without repeating it

  // The table calls this after each change, to set the timer. Returns false if the stay has ended.
  [[nodiscard]] bool lasts(Instant now);
  std::optional<Due> fire(Now) override;

 private:
  enum class Basis : std::uint8_t {
    none,     // no holder is known; the Stay only counts open requests
    here,     // this node's app has served the key
    learned,  // a response for the key came from `member_`
    claimed,  // `member_` has reported that it holds the key; valid until all members are asked again
  };

  [[nodiscard]] bool is_current(Instant now) const;
  [[nodiscard]] bool is_claimed_in(const ClaimRound&) const;

  Basis basis_ = Basis::none;
  std::string member_;
  std::uint32_t open_ = 0;   // requests for the key now at this node's app, including visits
  std::uint64_t round_ = 0;  // ClaimRound::number of the claim
  Instant used_{};
};

}  // namespace ringside::keys
