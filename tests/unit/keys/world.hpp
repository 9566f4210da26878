// A cluster in virtual time that exercises keys::Table: members with one table each, their shared store,
// their apps, and clients. The seed determines settings, key ownership, requests and faults. One run in three
// is calm: a key has one owner at a time, and the store always responds. Then every response must show the
// latest value. In the other runs two members may own a key, members pause or die, the store fails or gets a
// new generation, and rows are locked or rejected.
// With an even seed the keys move between several servers of the store.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace ringside::state_world {

// How requests ended. A sample of runs has to reach all of them.
enum class Ending : std::uint8_t {
  stored_at_once,
  stored_later,
  changed,
  outdated,  // like `changed`, in a shared turn
  refused,
  unsure,
  dropped,
  queue_full,
  store_away,
  store_away_later,
  gave_up,
  member_died,
  count_
};
inline constexpr std::array<std::string_view, static_cast<std::size_t>(Ending::count_)> ending_names{
    "stored at once", "stored later", "changed",    "outdated",         "refused", "unsure",
    "dropped",        "queue full",   "store away", "store away later", "gave up", "member died"};

struct Played {
  std::vector<std::string> violations;  // empty: a good run
  std::vector<std::string> trace;       // a line for each event, if it was asked for
  std::array<std::uint64_t, ending_names.size()> endings{};
};

[[nodiscard]] Played play(std::uint64_t seed, bool is_traced = false);

}  // namespace ringside::state_world
