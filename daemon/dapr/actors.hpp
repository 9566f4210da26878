// The actors that are active in this node's app, and their timers: a value, without clock, thread or socket.
//
// An app keeps what it has read of an actor's state until the actor is deactivated (DELETE). So this node remembers on which
// state each actor builds (Document::stamp). If another member has changed the state meanwhile, the actor is deactivated before
// its next call. The same holds for instances that the app may have from an earlier run of the daemon (decisions/0082).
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

// An actor saves by calls that do not name their turn, so a late save cannot be refused. Its turn lasts this many times
// as long as another one (decisions/0082).
inline constexpr int turn_factor = 10;

class Actors {
 public:
  struct Limits {
    std::size_t at_once = 0;  // timers and deactivations in flight
    // Actors that are active or have timers. Above nine tenths of it, the least recently used are deactivated early.
    std::size_t actors = 250'000;
    std::size_t timers_of_actor = 1000;
    std::size_t timer_bytes = 64 * 1024 * 1024;  // of all timers
  };
  explicit Actors(Limits limits) : limits_(limits) {}
  ~Actors();
  Actors(const Actors&) = delete;
  Actors& operator=(const Actors&) = delete;

  // Something that this node does by itself. Each has to end.
  struct Due {
    std::string key;
    std::uint64_t number = 0;  // never 0, never used again
    struct Timer {
      std::string name;
      Registration registration{};
    };
    std::optional<Timer> timer{};  // none: the actor is deactivated
    bool activates = false;        // without a timer: it is activated instead, so that it can be deactivated
  };
  [[nodiscard]] std::optional<Due> next(Now);  // nullopt: nothing is due, or as many are under way as may be
  enum class End : std::uint8_t {
    over,
    cancelled,    // the app wants no other call of this timer
    undelivered,  // the app has surely not got it: the timer is due again after a pause
  };
  void ended(const Due&, End, Now);
  // When next() has to be called again; never: when one has ended, or something was added.
  [[nodiscard]] Instant wake_at() const;

  // --- calls, with the actor's turn
  enum class Entry : std::uint8_t {
    goes,
    outdated,   // the actor has to be deactivated first
    too_early,  // set_history() has not been called yet
    too_deep,   // its chain has too many calls at the actor
    is_void,    // what was due is not any more
    full,       // Limits::actors is reached, and this actor is not among them
  };
  // `due`: the Due that it carries out; 0: it is a call of others, or a reminder.
  [[nodiscard]] Entry enter(std::string_view key, std::uint64_t due, std::uint64_t stamp, const ActorType&,
                            Instant now);
  // After Entry::goes. `status`: of the app's response; nullopt: the app may have got the call, and has not answered.
  // A deactivation ends the actor only if the status shows that the app has dropped its instance, and is repeated otherwise.
  void leave(std::string_view key, std::uint64_t due, std::optional<int> status, Instant now);

  // --- the state
  [[nodiscard]] bool is_active(std::string_view key) const;
  // Whether the actor builds on the state with this stamp.
  [[nodiscard]] bool builds_on(std::string_view key, std::uint64_t stamp) const;
  // The app changes the state from one stamp to another. The actor builds on both until the store has confirmed it.
  void saves(std::string_view key, std::uint64_t from, std::uint64_t to);
  void saved(std::string_view key, std::uint64_t stamp);
  void lose(std::string_view key, Instant now);  // its instance differs from the store: the actor is outdated
  void erase_state(std::string_view key, Instant now);  // as lose()
  // Whether its state was erased during a call, and the instance that has seen the state is still there.
  [[nodiscard]] bool has_erased_instance(std::string_view key) const;

  // --- timers
  // Replaces one of the same name. Returns which limit it would exceed, as a sentence; then nothing has changed.
  [[nodiscard]] std::optional<std::string> set_timer(std::string_view key, Due::Timer, const Schedule&, Now);
  void remove_timer(std::string_view key, std::string_view name);

  // --- this node
  enum class History : std::uint8_t {
    unknown,
    fresh,      // the app has only the instances that were activated here
    inherited,  // it may have any: each actor is activated and deactivated once before its first call
  };
  void set_history(History);  // has no effect once it is known
  void forget_all();          // the app is another process
  // Actors that another member serves from now on are deactivated.
  void release(const std::function<bool(std::string_view key)>& is_ours, Instant now);
  using Counts = std::map<std::string, std::size_t, std::less<>>;
  [[nodiscard]] const Counts& count() const { return counts_; }  // active ones, by ActorType::keys

 private:
  // The next step for an instance that the app may or may not have: after a restart of either. SDKs expect a
  // deactivation only for an actor that they have, so the actor is activated first.
  enum class Cleanup : std::uint8_t { none, activate, deactivate };
  struct Record;
  struct Timer;
  struct Deadline : DeadlineQueue::Entry {
    Record* record = nullptr;
    Timer* timer = nullptr;  // null: of the record itself
  };
  struct Timer {
    Due::Timer what;
    Schedule schedule;
    std::uint64_t number = 0;  // of the call under way; 0: none
    Deadline deadline{};
  };
  struct Record {
    const std::string* key = nullptr;
    std::uint64_t stamp = 0, stamp_before = 0;  // a change that is under way may still be refused
    std::uint64_t leaving = 0;                  // Due::number of its deactivation
    std::uint64_t leaving_at_app = 0;  // the same of one that the app has got; it may outlast its Due
    std::uint64_t timer_call = 0;      // Due::number of its timer in flight; 0: none
    bool active = false;
    bool outdated = false;  // it is deactivated before its next call
    bool stale = false;     // the app's instance differs from the store, so it may not save
    bool erased = false;    // has_erased_instance()
    Cleanup cleanup = Cleanup::none;
    int calls = 0;
    int refusals = 0;  // deactivations in a row that the app has answered with an error
    int silences = 0;  // the same without a response
    int cleanups = 0;  // activations since its last call. After a few, it counts as gone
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
