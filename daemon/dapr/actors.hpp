// Tracks the actors that are active in this node's app, and their timers. This is a state machine, with no
// clock, I/O or threads. Each keys::Table has one Actors object. An actor's data is attached to its key's
// record (keys::Key), and its deadlines are kept in the table's timer queue.
//
// An app caches an actor's state until ringside deactivates the actor with a DELETE request. This node
// therefore remembers which version of the state (Document::stamp) each actor instance has cached. If another
// member has changed the state since, the actor is deactivated before its next call. The same happens to
// instances left over from an earlier run of the daemon (decisions/0082).
#pragma once

#include <boost/unordered/unordered_flat_set.hpp>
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

#include "daemon/dapr/app_config.hpp"
#include "daemon/dapr/bodies.hpp"
#include "daemon/dapr/schedule.hpp"
#include "daemon/keys/table.hpp"

namespace ringside::dapr {

// An actor's turn (the exclusive right to handle a request for it) may last this many times as long as the
// turn of an ordinary key. Ending it early is unsafe, because Dapr's save requests don't identify their turn,
// so ringside could not reject a late save (decisions/0082).
inline constexpr int turn_factor = 10;

class Actors {
 public:
  struct Limits {
    // The maximum number of actors that are active or have timers. Above 90% of it, the least recently used
    // actors are deactivated.
    std::size_t actors = 250'000;
    std::size_t timers_of_actor = 1000;
    std::size_t timer_bytes = 64 * 1024 * 1024;  // total size of all timers
    std::size_t tables = 1;                      // number of key tables that share these limits
  };
  // Usage summed over the Actors of all key tables. The limits apply to these sums.
  struct Totals {
    std::atomic<std::size_t> actors = 0, timer_bytes = 0;
  };

  Actors(keys::Table& table, Totals& totals, Limits limits)
      : table_(table), totals_(totals), limits_(limits) {}
  Actors(const Actors&) = delete;
  Actors& operator=(const Actors&) = delete;

  // A timer call or deactivation that must be sent to the app now. The sender must call on_due_ended()
  // afterwards.
  struct Due {
    std::string key;
    std::uint64_t number = 0;  // identifies the request; never 0, never reused
    struct Timer {
      std::string name;
      Registration registration{};
    };
    std::optional<Timer> timer{};  // nullopt: a deactivation
    bool activates = false;        // true: send an activation instead of the deactivation (see Cleanup)
  };
  // How the request for a Due has ended.
  enum class End : std::uint8_t {
    over,         // the request has ended in any other way
    cancelled,    // the app has cancelled the timer
    undelivered,  // the app certainly didn't get the request, so it is retried after a delay
  };
  // Reports how the request for a Due ended.
  void on_due_ended(const Due&, End, Now);

  // --- calls; the caller holds the actor's turn
  // Whether a call may go to the app (`admitted`), or why not.
  enum class Verdict : std::uint8_t {
    admitted,
    outdated,   // the actor has to be deactivated first
    too_early,  // set_history() has not been called yet
    too_deep,   // the call would exceed ActorType::stack_depth
    stale,      // the timer or deactivation is no longer wanted
    full,       // the actor is new, and this node already has Limits::actors actors
  };
  // Decides whether a call may go to the app. `due` is the Due::number of a timer call or deactivation, and 0
  // for any other call. `stamp` identifies the stored version of the actor's state.
  [[nodiscard]] Verdict enter(std::string_view key, std::uint64_t due, std::uint64_t stamp, const ActorType&,
                              Instant now);
  // Ends a call for which enter() returned Verdict::admitted. `status` is the response's HTTP status, or
  // nullopt if there was no response but the app may have received the call. A deactivation is retried unless
  // `status` shows that the instance is gone.
  void leave(std::string_view key, std::uint64_t due, std::optional<int> status, Instant now);

  // --- the state
  [[nodiscard]] bool is_active(std::string_view key) const;
  // Whether the app's cached state of the actor is current. `stamp` identifies the version in the store.
  [[nodiscard]] bool is_cache_current(std::string_view key, std::uint64_t stamp) const;
  // Call when a save starts that changes the state's stamp from `from` to `to`. is_cache_current() accepts
  // both stamps until end_save() is called.
  void begin_save(std::string_view key, std::uint64_t from, std::uint64_t to);
  // Call when the save that wrote this stamp is confirmed.
  void end_save(std::string_view key, std::uint64_t stamp);
  void invalidate(std::string_view key, Instant now);   // marks the state that the app has cached as outdated
  void erase_state(std::string_view key, Instant now);  // calls invalidate(), and sets has_erased_instance()
  // Whether the actor's state was erased during a call, and the app's instance still has the old state.
  [[nodiscard]] bool has_erased_instance(std::string_view key) const;

  // --- timers
  // Sets a timer, replacing any timer of the same name. If a limit would be exceeded, changes nothing and
  // returns an error message.
  [[nodiscard]] std::optional<std::string> set_timer(std::string_view key, Due::Timer, const Schedule&, Now);
  void remove_timer(std::string_view key, std::string_view name);

  // --- this node
  enum class History : std::uint8_t {
    unknown,
    fresh,      // the app has only instances activated by this run of the daemon
    inherited,  // the app may have instances from an earlier run; each is deactivated before its first call
  };
  void set_history(History);  // has no effect once the history is known
  // After an app restart, call new_process(), and then forget() for each key that the table has in memory.
  void new_process();
  [[nodiscard]] static bool has_record(
      const keys::Key&);  // whether the key is an actor that this member knows
  void forget(keys::Key&);
  // Deactivates the key's actor, because another member serves it from now on.
  void release(keys::Key&, Instant now);
  // Unless a call is running, marks the actor's instance as stale so that it can no longer save. The actor's
  // next host then doesn't have to wait for this node's app to deactivate it.
  void abandon(keys::Key&);
  // Whether the actor has moved to another member, and a call is waiting for the deactivation with this
  // Due::number to finish.
  [[nodiscard]] bool is_awaited(std::string_view key, std::uint64_t due) const;

  using Counts = std::map<std::string, std::size_t, std::less<>>;
  [[nodiscard]] const Counts& count() const { return counts_; }  // active actors by "dapr/TYPE/" prefix

 private:
  // The next step in removing an instance that the app may or may not still have after a restart. ringside
  // first activates the actor and then deactivates it, because SDKs return an error when asked to deactivate
  // an actor that they don't have.
  enum class Cleanup : std::uint8_t { none, activate, deactivate };
  struct Record;
  struct Timer final : keys::Timer {
    Timer(Record& of, Due::Timer timer, const Schedule& times);
    std::optional<keys::FiredTimer> fire(Now) override;

    Record& record;
    Due::Timer what;
    Schedule schedule;
    std::uint64_t number = 0;  // Due::number of the call in flight; 0: none
  };
  // The data of one actor. Its keys::Timer base fires when the actor is due for deactivation.
  struct Record final : keys::Attachment, keys::Timer {
    Record(Actors& all, keys::Key& key, keys::TimerQueue& timer_queue)
        : keys::Timer(timer_queue, keys::Lane::memory, key), actors(all), queue(timer_queue) {}
    std::optional<keys::FiredTimer> fire(Now) override;
    // An active instance keeps its key in use, because it may still save state while it is being deactivated.
    [[nodiscard]] bool uses_key() const override { return active && !stale; }
    void hand_over(Instant due, keys::Lane) override;  // the actor is moving: deactivates it at `due`

    Actors& actors;
    keys::TimerQueue& queue;
    std::uint64_t stamp = 0, stamp_before = 0;  // versions of the app's cached state; differ during a save
    std::uint64_t deactivation = 0;             // Due::number of the pending deactivation; 0: none
    std::uint64_t deactivation_at_app = 0;      // Due::number of the last deactivation sent to the app
    std::uint64_t timer_call = 0;               // Due::number of the actor's timer call in flight; 0: none
    bool active = false;
    bool outdated = false;    // the actor must be deactivated before its next call
    bool stale = false;       // the app's cached state is outdated, so any save is refused
    bool erased = false;      // the state was erased during a call, but the instance still has it
    bool has_moved = false;   // the actor has moved, and its next host is waiting for the deactivation
    bool is_awaited = false;  // a call is also waiting for the deactivation, which is therefore urgent
    Cleanup cleanup = Cleanup::none;
    int calls = 0;     // calls in progress at the app
    int refusals = 0;  // consecutive deactivations that got an error response
    int timeouts = 0;  // consecutive deactivations without a response
    int cleanups = 0;  // activations sent for Cleanup since the last normal call; at most refusals_max
    std::optional<std::list<Record*>::iterator> lru_position{};  // the record's position in lru_list_
    Instant last_used{};
    Millis idle_timeout{};
    std::vector<std::unique_ptr<Actors::Timer>> timers{};
  };

  [[nodiscard]] Record* find(std::string_view key) const;
  Record& find_or_create_record(std::string_view key);  // finds or creates the actor's record
  void erase(Record&);
  void mark_active(Record&, std::uint64_t stamp);
  void mark_inactive(Record&);
  // Handles the end of a deactivation or activation that ringside itself has sent.
  void on_lifecycle_call_ended(Record&, std::optional<int> status, Instant now);
  void finish_deactivation(Record&);
  // Whether the app may still have an instance of this actor from an earlier run of the daemon.
  [[nodiscard]] bool may_be_inherited(std::string_view key) const;
  void drop_timer(Record&, std::string_view name);
  void mark_outdated(Record&, Instant now);  // marks the actor as outdated, and schedules its deactivation
  void mark_used(Record&, Instant now);
  void make_room(Instant now);  // near the actor limit, deactivates the least recently used actor
  void on_timer_call_ended(Record&, const Due&, End, Now);

  keys::Table& table_;
  Totals& totals_;
  Limits limits_;
  History history_ = History::unknown;
  // The key hashes of the actors that are known to have no instance left from an earlier run of the daemon.
  boost::unordered_flat_set<std::size_t> free_of_old_instances_;
  Counts counts_;
  std::list<Record*>
      lru_list_;  // the active actors that make_room() can deactivate, least recently used first
  std::uint64_t last_due_number_ = 0;
};

}  // namespace ringside::dapr
