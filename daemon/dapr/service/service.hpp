// The Dapr actors on this node, shared by all threads (decisions/0076). Each shard of the KeyService has one
// Actors object, which is protected by that shard's lock.
#pragma once

#include <algorithm>
#include <deque>
#include <list>
#include <mutex>

#include "daemon/dapr/actors.hpp"
#include "daemon/dapr/document.hpp"
#include "daemon/dapr/service/actor_types.hpp"
#include "daemon/messages/model/outbox.hpp"
#include "daemon/worker/state/adapter.hpp"
#include "daemon/worker/state/row_edit.hpp"

namespace ringside::dapr {

using namespace worker;  // the code in this folder runs in the workers and uses their types

// The outgoing calls of this node's app that have been waiting for a long time. They are used to detect
// deadlocks during an actor's deactivation. Thread-safe.
class SlowCalls {
 public:
  struct Call {
    Instant began;
    std::string key;
  };
  using Handle = std::list<Call>::iterator;
  // How long a call must wait to count as slow. This has to be shorter than typical client timeouts, because
  // a client that times out and retries is still stuck in the same deadlock.
  [[nodiscard]] static Duration threshold(const config::Config& config) {
    return std::min<Duration>(Millis(400), Duration(config.forward.timeout) / 4);
  }

  [[nodiscard]] Handle add(Call call) {
    const std::lock_guard lock(mutex_);
    return calls_.insert(calls_.begin(), std::move(call));
  }
  void remove(Handle call) {
    const std::lock_guard lock(mutex_);
    calls_.erase(call);
  }
  // Whether any slow call could have been made by the handler of actor `key` that was invoked at time
  // `called`.
  [[nodiscard]] bool may_be_from(std::string_view key, Instant called) const {
    const std::lock_guard lock(mutex_);
    return std::ranges::any_of(calls_,
                               [&](const Call& each) { return each.began >= called && each.key != key; });
  }

 private:
  mutable std::mutex mutex_;
  std::list<Call> calls_;  // limited by forward.in_flight
};

class Service {
 public:
  // `is_on` is true if listen.dapr is set. If it is false, this node hosts no actors and only routes to them.
  Service(keys::KeyService&, bool is_on);

  [[nodiscard]] bool is_on() const { return is_on_; }
  [[nodiscard]] std::unique_ptr<Adapter> make_adapter(Context&,
                                                      bool is_first);  // for worker::Shared::make_adapter

  // Called on the control thread with each new view (a snapshot of the cluster and the app), before the
  // workers receive it.
  void on_view(const api::View&);

  // Calls `use` with the Actors object of the key's shard, under the shard's lock, and returns the result.
  template <class Use>
  auto use(std::string_view key, const Use& use) {
    const std::size_t shard = keys_.shard_of(ring::fingerprint32(key));
    return keys_.in_shard(shard, [&](keys::Table&) { return use(shards_[shard]); });
  }
  void use_all(const std::function<void(Actors&)>& use) {
    keys_.in_shards(keys::all_shards, [&](keys::Table&, std::size_t shard) { use(shards_[shard]); });
  }

  SlowCalls slow_calls;

 private:
  void scan_actors(const std::function<void(Actors&, keys::Key&)>& visit);  // visits each actor in memory

  keys::KeyService& keys_;
  const bool is_on_;
  Actors::Totals totals_;
  std::deque<Actors> shards_;
  // The app's process, all members' actor types and the ring as of the previous view, kept to detect changes.
  std::string process_, types_;
  // Whether the app was up in the previous view.
  bool was_up_ = true;
  ring::SnapshotPtr ring_;
};

// Returns the actor configuration of this node's app, or null if the app has not been up yet.
[[nodiscard]] inline const AppConfig* app_of(const api::View& view) {
  return static_cast<const AppActors*>(view.adapter.get());
}

// Finds the member that hosts an actor. That is the key's owner or, if the owner's app lacks the actor's
// type, the next member on the ring whose app has the type. Members announce their app's types in a gossip
// label.
[[nodiscard]] ownership::Place place_of_actor(const api::View&, std::string_view key);
// Whether this node's app has the actor's type.
[[nodiscard]] bool has_type_of(const api::View&, std::string_view key);

// Each reminder is stored as a message from the actor to itself. The actor's document (its stored value)
// keeps only the reminder's name, with a placeholder due time that is never reached. Because the document
// lists the reminder, `ringside state import` can replace it, and deleting the key's value cancels it.

// Decodes the value of an actor's key, and fills in the reminders from the key's outbox of unsent messages.
// Returns nullopt if the value is not an actor's document.
[[nodiscard]] std::optional<Document> document_in(const keys::StateSnapshot&);
// Returns the change that replaces the state in `snapshot` with the document, and updates the reminders in
// the outbox to match.
[[nodiscard]] keys::Change change_to(Document, const std::string& key, const keys::StateSnapshot& snapshot,
                                     WallTime now, Rng&);
[[nodiscard]] std::optional<Reminder> reminder_in(const messages::Message&);  // nullopt: not a reminder

}  // namespace ringside::dapr
