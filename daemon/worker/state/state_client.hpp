// One worker's interface to the state of keys (StateService). Events are delivered on the worker's thread.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "daemon/api/problem.hpp"
#include "daemon/worker/context.hpp"
#include "daemon/worker/state/state_service.hpp"

namespace ringside::worker {

class StateClient {
 public:
  // A request for a key. Each has at most one access at a time.
  class User {
   public:
    virtual void state_is_here(state::Seen&&) = 0;           // after Begun::waits
    virtual void store_is_away() = 0;                        // after Begun::waits; ends the access
    virtual void answer_settled(const state::Settled&) = 0;  // after Answered::waits; ends the access
    virtual void ring_moved_while_waiting() = 0;             // after Begun::waits
    [[nodiscard]] bool uses_state() const { return access_.value != 0; }

   protected:
    User() = default;
    virtual ~User() = default;

   private:
    friend class StateClient;
    state::AccessId access_{};  // 0: none
  };

  StateClient(Context&, StateService&, std::size_t worker);

  struct Wish {
    bool takes_turn = true, reads_only = false;  // state::Access
    bool anew = false;                           // ignores the value in memory
    std::uint64_t ticket = 0;                    // state::Access
    std::string_view callers{};                  // likewise
    state::RepeatId repeat{};                    // likewise
  };
  [[nodiscard]] state::Begun begin(User&, std::string_view key, Wish, state::Seen&);
  [[nodiscard]] state::Answered answer(User&, std::string_view key, const state::Change*);
  void end(User&, std::string_view key);
  // Whether the app has read the value by a call that names the user's ticket (state::Table::note_shown).
  [[nodiscard]] bool was_shown(const User& user, std::string_view key) const {
    return service_.was_shown(key, user.access_);
  }
  // The error for a response whose commit result is `unsure`, `late` or `dropped`.
  [[nodiscard]] api::Problem problem_of(const state::Settled&) const;
  void ring_changed();
  [[nodiscard]] StateService& service() const { return service_; }

 private:
  void take(std::vector<state::Event>);

  Context& context_;
  StateService& service_;
  std::size_t worker_;
  std::uint64_t last_ = 0;
  boost::unordered_flat_map<std::uint64_t, User*> waiting_;  // users that wait for an event
};

}  // namespace ringside::worker
