// The simulation that play() runs. Internal to its own files.
#pragma once

#include <algorithm>
#include <array>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "daemon/sim/event_queue.hpp"
#include "tests/unit/keys/judge.hpp"
#include "tests/unit/keys/world.hpp"

namespace ringside::state_world {

using namespace std::chrono_literals;
using namespace keys;
using std::chrono::duration_cast;
using Phase = Request::Phase;

inline constexpr Instant start = Instant(1h);

// One round trip to the store.
struct Trip {
  Duration there, back;
  bool is_answered = true;  // false: the member learns after `back` that it has failed
  bool arrives = true;
};

inline std::string text_of(std::string_view text) {
  return std::string(text);
}
inline std::string text_of(std::uint64_t number) {
  return std::to_string(number);
}
inline std::string text_of(Version version) {
  return to_string(version);
}
inline std::string text_of(const ValuePtr& value) {
  return std::string(value ? value->bytes() : "");
}

[[nodiscard]] std::vector<SimulatedKey> draw_keys(Rng&);

class World {
 public:
  World(std::uint64_t seed, bool is_traced);
  Played play();

 private:
  struct OfKey {  // a member's state for one key
    std::int64_t tenure = 0;
    bool is_elsewhere = false;         // its former owner still uses it
    std::vector<std::uint64_t> queue;  // requests that wait for their turn
    int alone = 0, shared = 0;         // requests that hold a turn
    bool has_changing_reads = false;   // a request that may share has tried to change the key
    Instant listed_at = never;         // when a listing of its stored responses has first arrived
    int changes = 0;                   // made by its requests
  };
  struct OfServer {  // a member's threads for one server of the store
    Instant cut_off_until{};
    Instant retry_at = never;  // when the next retry of its locked rows is planned
    bool reading = false, writing = false, listing = false;
  };
  struct Node {
    std::unique_ptr<StoreStatus> status;
    std::unique_ptr<Table> table;  // null: the member is dead
    int life = 0;
    Instant asleep_until{};
    std::array<OfServer, 3> servers{};
    std::vector<OfKey> keys;
  };

  // --- time
  [[nodiscard]] Now now() const {
    return {now_, WallTime(1'000'000ms + duration_cast<Millis>(now_ - start))};
  }
  Duration up_to(Duration most) { return Millis(rng_.below(static_cast<std::uint64_t>(most / 1ms) + 1)); }
  void at(std::size_t node, Instant when, std::function<void()> action);
  void run();

  // --- members
  void start_node(std::size_t node);
  void kill_node(std::size_t node);
  void plan_trouble();
  void make_trouble();
  void renew_store();
  void move_slice(std::size_t node, std::size_t key);
  void move_key(std::size_t key);
  void ask_for_keys_in_use();
  void tell_keys_in_use(std::size_t node, const std::vector<std::string>& keys);

  // --- requests
  void send(std::size_t key);
  void repeat(const Request& request);
  void deliver(Request& request);
  Request& draw(std::size_t key);
  void begin(Request& request);
  void runs(Request& request, const Seen& seen);
  void take_turn(Request& request);
  [[nodiscard]] bool has_room(const Request& request, bool shares);
  void app_answers(Request& request);
  [[nodiscard]] Change change_of(Request& request);
  void give_up(Request& request);
  void leave_app(Request& request);
  void end(Request& request, Ending ending);
  void on_event(const Event& event);
  void probe(bool changes);

  // --- the store
  void pump(std::size_t node);
  [[nodiscard]] bool pump_server(std::size_t node, ServerId server);
  [[nodiscard]] bool runs_same(std::uint64_t id) const;
  Trip draw_trip(std::size_t node, ServerId server);
  void start_read(std::size_t node, ServerId server);
  void start_lookup(std::size_t node, ServerId server);
  void check_lookup(const Request& first);
  void start_listing(std::size_t node, ServerId server);
  [[nodiscard]] ResponseList response_ids(std::size_t key, std::size_t most) const;
  void start_write(std::size_t node, ServerId server);
  void fail_reads(std::size_t node, ServerId server);
  [[nodiscard]] Instant after_pause() { return now_ + 10ms + up_to(200ms); }  // of a failed store thread
  [[nodiscard]] Row stored_row(std::size_t key) const;
  std::vector<Written> write(const std::vector<std::pair<std::size_t, Write>>& writes);

  OfKey& of(const Request& request) { return nodes_[request.node].keys[request.key]; }
  const Key& record_of(const Request& request) const {
    return *nodes_[request.node].table->find(keys_[request.key].name);
  }
  std::size_t key_called(std::string_view name) const {
    return static_cast<std::size_t>(std::ranges::find(keys_, name, &SimulatedKey::name) - keys_.begin());
  }
  // Adds a line to the trace. The parts are formatted only if the run is traced.
  template <class... Parts>
  void say(std::size_t node, const Parts&... parts) {
    if (!is_traced_) return;
    const std::string who = node == nodes_.size() ? "the store " : "member " + std::to_string(node) + " ";
    played_.trace.push_back(std::to_string((now_ - start) / 1ms) + " ms  " + who + (text_of(parts) + ...));
  }
  template <class... Parts>
  void say(const Request& request, const Parts&... parts) {
    say(request.node, "request ", request.access.id.value, " for ", keys_[request.key].name,
        request.access.takes_turn ? "" : ", beside the others,", request.changes ? ", a change, " : " ",
        parts...);
  }

  Rng rng_;
  bool is_traced_;
  Rng server_rng_;  // separate, so that a seed with one server plays the run in which it once found a fault
  // Keys lie on these servers. All servers share one `store_`, because each passes on the work of the others.
  std::size_t servers_;
  bool is_calm_ = rng_.chance(1, 3);
  bool moves_keys_ = rng_.chance(2, 3);
  bool is_mostly_read_ = rng_.chance(1, 4);
  std::size_t ids_with_row_ = std::array<std::size_t, 4>{0, 1, 3, limits::response_ids_read}[rng_.below(4)];
  bool is_troubled_ = !is_calm_;
  bool is_probing_ = false;
  std::uint64_t lost_replies_ = 0;  // of 100
  Settings settings_;
  std::size_t batch_bytes_ = StoreStatus().batch_bytes;
  Instant now_ = start;
  sim::EventQueue queue_;
  std::vector<SimulatedKey> keys_ = draw_keys(rng_);
  Generation generation_ = 0;                                      // of the store
  std::vector<Row> store_;                                         // by key
  std::map<RepeatId, StoredResponsePtr> answers_;                  // likewise in the store
  std::map<std::size_t, std::pair<Obstacle, Instant>> obstacles_;  // by key, and until when
  std::vector<std::size_t> owners_;                                // by key, in a calm run
  std::vector<std::pair<Version, std::string>> known_;             // by key: what a client was told last
  std::int64_t tenures_ = 0;
  std::vector<Node> nodes_;
  std::deque<Request> requests_;
  Judge judge_{keys_, requests_};
  Played played_;
};

}  // namespace ringside::state_world
