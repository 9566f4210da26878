// Flap damping. A member that repeatedly leaves and re-enters the ring makes its keys move each time, so it
// is kept out for a while. Each return to the ring adds points to the member's score, which halves every
// half_life. RFC 2439 damps flapping routes in the same way.
//
// All members must agree on the ring, so a member only ever damps itself: it gossips the status `leave` with
// a label that gives the reason (decision 0021). A member loses its own score when it restarts, so the other
// members include that score in their responses to its join. The arithmetic is in integers, because
// floating-point results differ between compilers. Control thread only.
#pragma once

#include <cstddef>
#include <map>
#include <span>
#include <string>
#include <string_view>

#include "daemon/base/time.hpp"

namespace ringside::swim {

class DampScore {
 public:
  static constexpr int penalty = 500;  // points added for each return to the ring; Ringpop's value
  static constexpr int most = 10'000;  // highest score, as in Ringpop; limits how long damping lasts

  explicit DampScore(Millis half_life) : half_life_(half_life) {}
  void add(Instant now, int points) { raise_to(now, at(now) + points); }
  void raise_to(Instant now, int points);  // never lowers the score
  // The score after decaying until `now`.
  [[nodiscard]] int at(Instant now) const;
  // Returns when the score will have decayed to `points`. The precision is a sixteenth of the half-life.
  [[nodiscard]] Instant falls_to(int points) const;

 private:
  Millis half_life_;
  int points_ = 0;
  Instant as_of_{};
};

// The flap scores of the other members, by name, as this node has counted them.
class FlapMemory {
 public:
  FlapMemory(Millis half_life, std::size_t names_max) : half_life_(half_life), names_max_(names_max) {}
  // Records that the member has re-entered the ring.
  void record_return(Instant now, std::string_view name);
  [[nodiscard]] int score(Instant now, std::string_view name) const;

 private:
  Millis half_life_;
  std::size_t names_max_;
  std::map<std::string, DampScore, std::less<>> scores_;
};

// Returns the second highest of the scores that members reported, so that no single member decides. If there
// is only one score, returns it. Sorts the scores.
[[nodiscard]] int agreed_score(std::span<int> scores);

// Whether one more member may be damped. At least two other members must remain in the ring, and at most
// `max_share_percent` of all members may be damped, although any nonzero share allows at least one.
[[nodiscard]] bool may_damp(std::size_t members, std::size_t damped, std::size_t others_in_ring,
                            int max_share_percent);

}  // namespace ringside::swim
