// Holds back everything that would reveal a change to the outside world until the store has that change. If
// the change is lost, nobody has then seen it. The name and the idea come from the output gates of Cloudflare's
// Durable Objects. Pure: no clock, I/O or threads.
#pragma once

#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "daemon/keys/access.hpp"

namespace ringside::keys {

// Something that a feature does once a commit is stored, such as notifying a client. Both functions are
// called while the key's shard is locked, so they must be quick, and must not call the KeyService.
class Action {
 public:
  virtual ~Action() = default;
  // The store has the row's `version`, which is the one that the commit made or saw.
  virtual void run(Key&, Version version) = 0;
  // Called instead of run() if the commit was given up without knowing whether the store has it. If the commit
  // was certainly not stored, the action is just destroyed.
  virtual void abandon(Key&, Version) {}
};
using ActionPtr = std::unique_ptr<Action>;

// The responses and actions of one key that are waiting for the store, in the order of their commits.
class OutputGate {
 public:
  // Holds back a response or an action until the store has `version`.
  void hold(Version version, AccessId response) { held_outputs_.push_back({version, response}); }
  void hold(Version version, ActionPtr action) { held_outputs_.push_back({version, std::move(action)}); }
  void remove(AccessId response);  // does nothing if the response isn't waiting

  // Lets through whatever waits for `stored` or an earlier version. Each response gets a Settled event.
  void open(Key&, Version stored, std::vector<Event>&);
  // Ends the wait of all responses with this result. The actions keep waiting.
  void fail_responses(CommitResult, const std::string& cause, std::vector<Event>&);
  // Call after fail_responses(), when the unstored changes are discarded.
  void drop_actions(Key&, bool may_be_stored);

  [[nodiscard]] bool empty() const { return held_outputs_.empty(); }
  [[nodiscard]] bool has_responses() const;

 private:
  struct HeldOutput {
    Version version;
    std::variant<AccessId, ActionPtr> output;
  };

  std::vector<HeldOutput> held_outputs_;
};

}  // namespace ringside::keys
