// What clients of the simulated world were told, held against what its store has had.
//
// The value of a counted key is the list of all changes that it is built on. So a change that was lost or that
// counts twice can be seen in the value itself, and of two values of a key one is always the beginning of the other.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/state/table.hpp"

namespace ringside::state_world {

// Counted keys get conditional changes that add to the value. The others are overwritten, deleted, and expire.
struct Key {
  std::string name;
  bool is_counted = true;
};

enum class Told : std::uint8_t { not_changed, unsure, changed };

struct Request {
  enum class Phase : std::uint8_t { waiting, running, settling, over };
  enum class Over : std::uint8_t { seen, earlier, nothing };  // what its change is conditional on

  state::Access access{};
  std::size_t key = 0, node = 0;
  bool changes = false, deletes = false;
  bool app_fails = false;
  std::uint64_t first = 0;  // the request that it repeats, or its own number: their changes have one mark
  Over over = Over::seen;
  Millis lifetime{};
  Duration runs_for{};

  Phase phase = Phase::waiting;
  Instant sent{}, ended{};
  bool is_replayed = false;       // it got the answer to an earlier one
  state::Version saw{};           // or made
  int changes_before = 0;         // of the key, at its member
  std::string shows{};            // the value that its answer shows
  WallTime expires{};             // of the value that it has left; the epoch: never
  Told told = Told::not_changed;  // of its change; a client without an answer stays unsure
};

// The number of a request, as it stands in values.
[[nodiscard]] std::string mark(std::uint64_t id);

class Judge {
 public:
  Judge(const std::vector<Key>& keys, const std::deque<Request>& requests);

  void on_row(std::size_t key, const state::Row& before, const state::Row& row, Instant now);
  // A client has got an answer. `is_latest`: it must show the value as it was at some moment since the request.
  void on_answer(const Request& request, bool is_latest);
  // The app gets a request.
  void on_run(const Request& request);
  void at_the_end();
  void violated(const std::string& what) { violations_.push_back(what); }
  [[nodiscard]] const std::vector<std::string>& violations() const { return violations_; }

 private:
  struct Stored {
    std::string value;
    Instant since;
  };
  const std::vector<Key>& keys_;
  const std::deque<Request>& requests_;
  std::vector<std::vector<Stored>> stored_;  // by key, all that the store has had
  std::vector<std::string> violations_;
};

}  // namespace ringside::state_world
