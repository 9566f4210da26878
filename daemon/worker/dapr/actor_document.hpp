// Reads and changes an actor's document (dapr/document.hpp) in the state of its key. It takes no turn,
// because the app accesses the document during the actor's turn.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "daemon/dapr/document.hpp"
#include "daemon/worker/state/state_client.hpp"

namespace ringside::worker {

class ActorDocument final : public StateClient::User {
 public:
  enum class End : std::uint8_t {
    done,
    store_away,   // nothing was changed
    unconfirmed,  // the change may have been stored or not
    dropped,      // the key's row is locked or was rejected: nothing was changed
  };
  // Returns the change for the given state; nullopt: no change. It is called again after a concurrent change
  // of the key, or if it returned no change for a state that was not freshly read. The last result is used.
  using Edit = std::function<std::optional<state::Change>(const state::Seen&)>;
  using OnEnd = std::function<void(End)>;

  explicit ActorDocument(Context& context) : context_(context) {}
  ~ActorDocument() override { cancel(); }
  ActorDocument(const ActorDocument&) = delete;
  ActorDocument& operator=(const ActorDocument&) = delete;

  void read(std::string key, Edit look, OnEnd on_end) {
    start(std::move(key), false, std::move(look), std::move(on_end));
  }
  void change(std::string key, Edit edit, OnEnd on_end) {
    start(std::move(key), true, std::move(edit), std::move(on_end));
  }
  void cancel();
  [[nodiscard]] const api::Problem& problem() const { return problem_; }  // after `unconfirmed` and `dropped`

  void state_is_here(state::Seen&&) override;
  void store_is_away() override { end(End::store_away); }
  void answer_settled(const state::Settled&) override;
  void ring_moved_while_waiting() override {}

 private:
  void start(std::string key, bool writes, Edit, OnEnd);
  void run(bool anew);
  void end(End);

  Context& context_;
  api::Problem problem_{};
  std::string key_;
  Edit edit_;
  OnEnd on_end_;
  bool writes_ = false, anew_ = false, changes_ = false;
};

// nullopt: the value is not an actor's document.
[[nodiscard]] std::optional<dapr::Document> document_in(const state::Seen&);
[[nodiscard]] state::Change change_to(const dapr::Document&, WallTime now);

}  // namespace ringside::worker
