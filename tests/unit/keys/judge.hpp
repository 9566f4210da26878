// Compares what the clients of the simulation were told with the history of its store.
//
// The value of a counted key is the list of all changes that it is built on. So the value shows a lost or
// duplicated change, and of any two values of a key one is a prefix of the other.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/keys/table.hpp"

namespace ringside::state_world {

// Counted keys get conditional changes that add to the value. The others are overwritten, deleted, and expire.
struct SimulatedKey {
  std::string name;
  bool is_counted = true;
};

enum class Told : std::uint8_t { not_changed, unsure, changed };

struct Request {
  enum class Phase : std::uint8_t { waiting, running, settling, over };
  enum class Over : std::uint8_t { seen, earlier, nothing };  // what its change is conditional on

  keys::Access access{};
  std::size_t key = 0, node = 0;
  bool changes = false, deletes = false;
  bool app_fails = false;
  std::uint64_t first = 0;  // the request that it repeats, or its own number: their changes have one mark
  Over over = Over::seen;
  Millis lifetime{};
  Duration runs_for{};

  Phase phase = Phase::waiting;
  Instant sent{}, ended{};
  bool is_replayed = false;       // it got the stored response of an earlier request
  bool shares = false;            // it runs in a shared turn
  keys::Version saw{};            // the version that it saw or created
  int changes_before = 0;         // of the key, at its member
  std::string shows{};            // the value that its response shows
  WallTime expires{};             // of the value that it has left; the epoch: never
  Told told = Told::not_changed;  // about its change; without a response: unsure
};

// The number of a request, as it appears in values.
[[nodiscard]] std::string mark(std::uint64_t id);

class Judge {
 public:
  Judge(const std::vector<SimulatedKey>& keys, const std::deque<Request>& requests);

  void on_row(std::size_t key, const keys::Row& before, const keys::Row& row, Instant now);
  // A response arrived. `is_latest`: its value must have been current at some time since the request.
  void on_answer(const Request& request, bool is_latest);
  // The app gets a request. Unless `is_latest`, the member's row may be older than the first response, and then
  // a repeat may run. at_the_end() checks that its change does not count.
  void on_run(const Request& request, bool is_latest);
  void at_the_end();
  void violated(const std::string& what) { violations_.push_back(what); }
  [[nodiscard]] const std::vector<std::string>& violations() const { return violations_; }

 private:
  struct Stored {
    std::string value;
    Instant since;
  };
  const std::vector<SimulatedKey>& keys_;
  const std::deque<Request>& requests_;
  std::vector<std::vector<Stored>> stored_;  // by key, the history of its values
  std::vector<std::string> violations_;
};

}  // namespace ringside::state_world
