// Reads the document of an actor (dapr/document.hpp) from the state of its key, and changes it. It takes no turn: the app asks
// for it while the actor's turn is running.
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
  // Looks at the state, and says what to change; nullopt: nothing. It is called again when others have changed the key
  // meanwhile, or when nothing is to be changed and the state was not read for this call. The last call counts.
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

// nullopt: the state is none of an actor.
[[nodiscard]] std::optional<dapr::Document> document_in(const state::Seen&);
[[nodiscard]] state::Change change_to(const dapr::Document&, WallTime now);

}  // namespace ringside::worker
