// One request's turn on its key, from waiting for the turn to the result of the commit. This is a pure state
// machine: TurnStage (worker/stages/turn.hpp) reports the events and carries out the actions (decisions/0078,
// 0088, 0101).
//
//   idle -> [waiting] -> running -> [gathering] -> [committing] -> idle
//
// If the response is cut off, the state goes from `gathering` back to `running`. released() returns to `idle`
// from any state. After a conflict, the request may ask() again.
//
// A *turn* is the right to have the app handle a request for the key, normally held by one request at a time.
// An *access* is one request's use of a key. A *delivery* is a stored request that ringside retries until it
// succeeds, and its *receipt* is the record that stops it from running twice. A *call chain* is a request
// together with the calls that its handler makes, directly or indirectly. An *adapter* implements another
// system's API on top of ringside.
#pragma once

#include <algorithm>

#include "daemon/base/assert.hpp"
#include "daemon/keys/transaction.hpp"

namespace ringside::keys {

class Turn {
 public:
  enum class State : std::uint8_t {
    idle,        // the request has no access to its key
    waiting,     // waiting for earlier requests, or for the key's row to be read
    running,     // the request may go to the app
    gathering,   // the response is being buffered, because the commit needs more than its headers
    committing,  // the turn has passed to the next request, and the response waits for the store
  };
  struct Rules {                   // an adapter can override these for its keys
    bool has_state_fields = true;  // with a store, the app gets the value and its response may change it
    // The transaction id shared by all calls in the request's call chain. 0: none.
    std::uint64_t chain_transaction_id = 0;
    int length_factor = 1;  // the turn may last this many times forward.timeout
  };
  // The properties of the request that decide how it uses its key.
  struct Request {
    std::uint64_t transaction_id = 0;  // identifies the request in call chains (Access::transaction_id)
    RepeatId repeat{};                 // identifies retries of the request; zero: don't store the response
    RepeatId delivery{};               // the delivery's id; zero: the request is not a delivery
    bool is_own_delivery = false;      // the key delivers to itself, so no receipt is needed
    bool is_read = false;
    bool is_long_poll = false;  // the request waits for a change, so it must not block that change
    bool runs_alone = false;    // never shares its turn, even if it is a read
    bool observes = false;      // reads the value without taking a turn, and changes nothing
    // A feature expects the request to leave the key alone, so it runs without a turn. If it does change the
    // key, it is run again with a turn.
    bool is_optimistic = false;

    [[nodiscard]] bool has_transaction() const { return !is_long_poll && !observes; }
    [[nodiscard]] bool takes_turn() const { return has_transaction() && !is_optimistic; }
  };

  // --- actions
  // What to do once the request has the turn.
  enum class Start : std::uint8_t {
    run,
    run_and_record,    // run the request, and store its response for retries
    replay,            // respond with StateSnapshot::response
    confirm_delivery,  // the delivery has already taken effect
  };
  // What to do with the response after the commit.
  enum class End : std::uint8_t {
    pass_on,    // the response may be sent
    wait,       // settled() follows
    run_again,  // the response is based on outdated state. Call conflicted()
    fail,
  };

  // --- events

  void set_rules(Rules rules) { rules_ = rules; }  // call before ask()

  // Returns the access to begin. Call queued() or granted() unless the table refuses it.
  [[nodiscard]] Access ask(const Request& request, std::string_view callers) {
    RINGSIDE_ASSERT(is(State::idle));
    request_ = request;
    const bool needs_receipt = request.delivery && !request.is_own_delivery;
    return {.takes_turn = request.takes_turn(),
            .may_share = may_share(),
            .reads_only = request.is_read || request.observes,
            .transaction_id = request.observes ? 0 : request.transaction_id,
            .callers = callers,
            .repeat = needs_receipt ? request.delivery : request.repeat,
            .is_delivery = needs_receipt,
            .is_exclusive = request.delivery && rules_.has_state_fields};
  }
  // The table has queued the access.
  void queued() { transition(State::idle, State::waiting); }
  // The request may run now, and sees this state of the key.
  void granted(StateSnapshot&& snapshot, bool has_store) {
    RINGSIDE_ASSERT(is(State::idle) || is(State::waiting));
    state_ = State::running;
    if (has_store) snapshot_ = std::move(snapshot);
  }

  // Decides whether the app gets the request.
  [[nodiscard]] Start start() const {
    RINGSIDE_ASSERT(is(State::running));
    if (request_.delivery && snapshot_->response) return Start::confirm_delivery;
    if (!request_.repeat) return Start::run;
    return snapshot_->response ? Start::replay : Start::run_and_record;
  }
  // The request has been sent to the app.
  void sent(Instant now) { sent_at_ = now; }
  void renew_transaction_id(std::uint64_t transaction_id) { request_.transaction_id = transaction_id; }

  // Returns true if the response must be buffered before the commit. `awaits_status` means that a gRPC status
  // is still to come.
  [[nodiscard]] bool responded(int status, bool awaits_status) {
    const bool gathers = status < 500 && (request_.repeat || (awaits_status && request_.takes_turn()));
    transition(State::running, gathers ? State::gathering : State::running);
    return gathers;
  }
  void gathering_ended() { transition(State::gathering, State::running); }

  // A request that conflicts with its own calls fails, because running it again would probably cause the same
  // conflict.
  // Call with the immediate result of the commit.
  [[nodiscard]] End committed(Committed result) {
    transition(State::running, result == Committed::waits ? State::committing : State::idle);
    if (result == Committed::waits) return End::wait;
    if (result == Committed::changed) return End::run_again;
    return result == Committed::stored ? End::pass_on : End::fail;
  }
  // Call with the result of a commit that had to wait for the store.
  // An Idempotency-Key makes `unsure` safe to retry: if the commit did succeed, the retry is a replay.
  [[nodiscard]] End settled(CommitResult result) {
    transition(State::committing, State::idle);
    if (result == CommitResult::refused || (result == CommitResult::unsure && request_.repeat))
      return End::run_again;
    return result == CommitResult::stored ? End::pass_on : End::fail;
  }
  // Records a conflict, so that the next attempt runs alone. Returns whether the failed attempt was allowed
  // to run concurrently with other requests.
  [[nodiscard]] bool conflicted() {
    const bool has_shared = may_share() || request_.is_optimistic;
    has_had_conflict_ = true;
    return has_shared;
  }
  // The request has given up its access to the key.
  void released() { state_ = State::idle; }
  // Prepares for the next request.
  void clear() {
    RINGSIDE_ASSERT(is(State::idle));
    has_had_conflict_ = false;
    rules_ = {};
    request_ = {};
    snapshot_.reset();
  }

  // --- queries

  [[nodiscard]] bool is(State state) const { return state_ == state; }
  [[nodiscard]] const Rules& rules() const { return rules_; }
  [[nodiscard]] const Request& request() const { return request_; }
  // The key's state when the turn began; nullopt: none has begun, or there is no store.
  [[nodiscard]] const std::optional<StateSnapshot>& snapshot() const { return snapshot_; }
  // Whether the app gets the key's value with the request.
  [[nodiscard]] bool has_state() const { return snapshot_ && rules_.has_state_fields; }
  // Whether the request has joined a shared turn that was already running.
  [[nodiscard]] bool joins_others() const { return snapshot_ && snapshot_->joins_turn; }
  [[nodiscard]] bool has_had_conflict() const { return has_had_conflict_; }
  // `is_call` means that a handler sent the request, possibly a handler of this same key. `concurrency` is
  // app.key_concurrency.
  [[nodiscard]] Transaction::Terms terms(bool lasts_for_body, bool is_call, int concurrency) const {
    using enum Transaction::Of;
    return {.of = request_.observes   ? observer
                  : request_.delivery ? delivery
                                      : request,
            .lasts_for_body = lasts_for_body,
            .is_alone =
                !is_call && request_.takes_turn() && !may_share() && (request_.delivery || concurrency <= 1)};
  }
  // Whether the app may be working on the request during its turn. `is_sent` means that an attempt is waiting
  // for its response.
  [[nodiscard]] bool occupies_app(bool is_sent) const {
    return request_.takes_turn() && (is(State::gathering) || (is(State::running) && is_sent));
  }
  // Returns when the turn would end if the client left now. The turn starts with sent() and normally lasts
  // `length`. If the request's deadline is later, the turn lasts until that deadline, but at most that length
  // from now. `usual` is forward.timeout.
  [[nodiscard]] Instant ends_at(Instant now, Instant deadline, Millis length, Millis usual) const {
    return std::max<Instant>(sent_at_ + std::max(length, rules_.length_factor * usual),
                             std::min<Instant>(deadline, now + length));
  }

 private:
  void transition(State from, State to) {
    RINGSIDE_ASSERT(is(from));
    state_ = to;
  }
  // Calls to actors don't use the state headers, and never share a turn.
  [[nodiscard]] bool may_share() const {
    return request_.is_read && request_.takes_turn() && !request_.runs_alone && rules_.has_state_fields &&
           !has_had_conflict_;
  }

  State state_ = State::idle;
  bool has_had_conflict_ = false;  // the key's state has changed during an attempt
  Rules rules_;
  Request request_;
  Instant sent_at_{};  // when the request was sent to the app
  std::optional<StateSnapshot> snapshot_;
};

}  // namespace ringside::keys
