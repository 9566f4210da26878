// The actors that are active in this node's app, and their timers. A pure value: no clock, thread or socket.
//
// An app caches an actor's state until the actor is deactivated (DELETE). This node therefore tracks the
// state that each actor is based on (Document::stamp). If another member has changed the state, the actor is
// deactivated before its next call. So are instances left from an earlier run of the daemon (decisions/0082).
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>
#include <boost/unordered/unordered_map.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/deadline_queue.hpp"
#include "daemon/base/text_hash.hpp"
#include "daemon/base/time.hpp"
#include "daemon/dapr/app_config.hpp"
#include "daemon/dapr/bodies.hpp"
#include "daemon/dapr/schedule.hpp"

namespace ringside::dapr {

// An actor's saves do not identify their turn, so a late save cannot be refused. An actor's turn therefore
// lasts this many times as long as a normal turn (decisions/0082).
inline constexpr int turn_factor = 10;

class Actors {
 public:
  struct Limits {
    std::size_t at_once = 0;  // timers and deactivations in flight
    // Maximum of actors that are active or have timers. Above 90%, the least recently used are deactivated.
    std::size_t actors = 250'000;
    std::size_t timers_of_actor = 1000;
    std::size_t timer_bytes = 64 * 1024 * 1024;  // of all timers
  };
  explicit Actors(Limits limits) : limits_(limits) {}
  ~Actors();
  Actors(const Actors&) = delete;
  Actors& operator=(const Actors&) = delete;

  // A request that this node itself sends to the app. ended() must be called for each.
  struct Due {
    std::string key;
    std::uint64_t number = 0;  // never 0, never reused
    struct Timer {
      std::string name;
      Registration registration{};
    };
    std::optional<Timer> timer{};  // nullopt: a deactivation
    bool activates = false;        // without a timer: an activation that prepares a deactivation
  };
  [[nodiscard]] std::optional<Due> next(Now);  // nullopt: nothing is due, or Limits::at_once is reached
  enum class End : std::uint8_t {
    over,
    cancelled,    // the app has cancelled the timer
    undelivered,  // the app certainly did not receive it: the timer is due again after a pause
  };
  void ended(const Due&, End, Now);
  // When to call next() again. never: after ended(), or after something was added.
  [[nodiscard]] Instant wake_at() const;

  // --- calls, with the actor's turn
  enum class Entry : std::uint8_t {
    goes,
    outdated,   // the actor has to be deactivated first
    too_early,  // set_history() has not been called yet
    too_deep,   // its chain has too many calls at the actor
    is_void,    // the Due is stale
    full,       // Limits::actors is reached, and this actor is not among them
  };
  // `due`: the Due::number of this request; 0 for a client's call or a reminder.
  [[nodiscard]] Entry enter(std::string_view key, std::uint64_t due, std::uint64_t stamp, const ActorType&,
                            Instant now);
  // Call after Entry::goes. `status`: of the response; nullopt: none, but the app may have received the call.
  // A deactivation is repeated unless its status shows that the app has dropped its instance.
  void leave(std::string_view key, std::uint64_t due, std::optional<int> status, Instant now);

  // --- the state
  [[nodiscard]] bool is_active(std::string_view key) const;
  // Whether the actor's instance is based on the state with this stamp.
  [[nodiscard]] bool builds_on(std::string_view key, std::uint64_t stamp) const;
  // The app changes the state from one stamp to another. Both are valid until the store confirms the change.
  void saves(std::string_view key, std::uint64_t from, std::uint64_t to);
  void saved(std::string_view key, std::uint64_t stamp);
  void lose(std::string_view key, Instant now);  // the instance differs from the store: marks it outdated
  void erase_state(std::string_view key, Instant now);  // as lose()
  // Whether the state was erased during a call, and the instance that has seen it still exists.
  [[nodiscard]] bool has_erased_instance(std::string_view key) const;

  // --- timers
  // Replaces a timer of the same name. If a limit would be exceeded, changes nothing and returns a message.
  [[nodiscard]] std::optional<std::string> set_timer(std::string_view key, Due::Timer, const Schedule&, Now);
  void remove_timer(std::string_view key, std::string_view name);

  // --- this node
  enum class History : std::uint8_t {
    unknown,
    fresh,      // the app has only the instances that were activated here
    inherited,  // it may have any: each actor is activated and deactivated once before its first call
  };
  void set_history(History);  // has no effect once it is known
  void forget_all();          // call when the app's process was replaced
  // Deactivates the actors that another member serves from now on.
  void release(const std::function<bool(std::string_view key)>& is_ours, Instant now);
  using Counts = std::map<std::string, std::size_t, std::less<>>;
  [[nodiscard]] const Counts& count() const { return counts_; }  // active ones, by ActorType::keys

 private:
  // The next step for an instance that may or may not exist after a restart of the app or the daemon. SDKs
  // expect a deactivation only for an actor that they have, so the actor is activated first.
  enum class Cleanup : std::uint8_t { none, activate, deactivate };
  struct Record;
  struct Timer;
  struct Deadline : DeadlineQueue::Entry {
    Record* record = nullptr;
    Timer* timer = nullptr;  // null: the record's own deadline
  };
  struct Timer {
    Due::Timer what;
    Schedule schedule;
    std::uint64_t number = 0;  // Due::number of the call in flight; 0: none
    Deadline deadline{};
  };
  struct Record {
    const std::string* key = nullptr;
    std::uint64_t stamp = 0, stamp_before = 0;  // a change in flight may still be refused
    std::uint64_t leaving = 0;                  // Due::number of its deactivation
    std::uint64_t leaving_at_app = 0;           // that of a deactivation sent to the app; may outlast its Due
    std::uint64_t timer_call = 0;               // Due::number of its timer in flight; 0: none
    bool active = false;
    bool outdated = false;  // it is deactivated before its next call
    bool stale = false;     // the app's instance differs from the store, so it may not save
    bool erased = false;    // has_erased_instance()
    Cleanup cleanup = Cleanup::none;
    int calls = 0;
    int refusals = 0;  // deactivations in a row that the app has answered with an error
    int silences = 0;  // consecutive deactivations without a response
    int cleanups = 0;  // activations since its last call; after a few, the instance is assumed gone
    std::optional<std::list<Record*>::iterator> place{};  // in by_use_
    Instant used{};
    Millis idle_timeout{};
    Deadline deadline{};  // for its deactivation
    std::vector<std::unique_ptr<Timer>> timers{};
  };

  [[nodiscard]] const Record* find(std::string_view key) const;
  [[nodiscard]] Record* find(std::string_view key) {
    return const_cast<Record*>(std::as_const(*this).find(key));
  }
  Record& open(std::string_view key);
  void erase(Record&);
  void activate(Record&, std::uint64_t stamp);
  void deactivate(Record&);
  void own_call_ended(Record&, std::optional<int> status, Instant now);
  void deactivated(Record&);
  [[nodiscard]] bool may_be_inherited(std::string_view key) const;
  void drop_timer(Record&, std::string_view name);
  void expire(Record&, Instant now);
  void note_use(Record&, Instant now);
  void make_room(Instant now);
  void timer_ended(Record&, const Due&, End, Now);

  Limits limits_;
  std::size_t under_way_ = 0, timer_bytes_ = 0;
  History history_ = History::unknown;
  boost::unordered_flat_set<std::size_t> cleared_;  // hashes of actors that have no inherited instance
  Counts counts_;
  std::list<Record*> by_use_;  // active actors that make_room() has not chosen, the least recently used first
  std::uint64_t last_ = 0;
  DeadlineQueue queue_;
  boost::unordered_map<std::string, Record, TextHash, std::equal_to<>> records_;
};

}  // namespace ringside::dapr
