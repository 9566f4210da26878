// Reads or changes a key's row on behalf of this node, and retries after a concurrent change. By default an edit takes
// no turn, because the app may request an edit while it already holds the key's turn. Requires state.store.
//
// A row is everything that is stored for one key. A turn is the exclusive right to handle a request for a
// key.
#pragma once

#include "daemon/key_service/guards.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::worker {

class RowEdit final : keys::AccessGuard::Listener {
 public:
  enum class Kind : std::uint8_t { read, change };
  // Whether the edit runs at a former owner that has yet to release the key.
  enum class Handoff : std::uint8_t {
    no,
    yes,         // runs here although the key has moved
    only_reads,  // the same, but a Kind::change waits until the key is released
  };
  struct Options {
    // If false, the edit ends as soon as the row in memory has the change, which may then still be lost.
    bool awaits_store = true;
    bool rereads = true;      // a Kind::change that changes nothing is checked against the store's row
    keys::RepeatId repeat{};  // the edit gets StateSnapshot::response if one with this id is stored
    // The transaction id of an open turn. The edit sees the turn's state and is committed with it.
    std::uint64_t turn = 0;
    keys::OwnCallId call{};    // of all edits with this id, at most one changes the key
    bool trusts_cache = true;  // false: another member may serve the key, even if this node owns its hash
    // The edit waits until no request has the key's turn, other than one of `callers` (Access::callers), which
    // must stay valid until the edit ends.
    bool takes_turn = false;
    std::string_view callers{};
    obs::TurnLinks* effects = nullptr;  // if set, receives the change's effects once they are stored
  };
  // The edit function may be called several times, for example after a concurrent change. Only its last
  // result is used.
  using Edit = keys::Edit;
  // The version of the value that was read or set, or an error. After store_unreachable and state_not_stored
  // nothing has changed. After state_unconfirmed and state_changed the outcome is unknown.
  using End = Result<keys::Version, api::Problem>;

  // `handoff_test` is called each time the edit runs. A handoff edit fails with not_owner if its key is
  // released.
  explicit RowEdit(Context& context, std::function<Handoff()> handoff_test = {})
      : context_(context), handoff_test_(std::move(handoff_test)), guard_(*context.access_guards, *this) {}

  // Starts the edit. `on_end` gets the result, possibly before start() returns.
  void start(std::string_view key, Kind, Edit, std::function<void(const End&)> on_end, Options);
  void start(std::string_view key, Kind kind, Edit edit, std::function<void(const End&)> on_end) {
    start(key, kind, std::move(edit), std::move(on_end), Options());
  }
  // Stops the edit. If its change has already been applied to the row in memory, it may still be written to
  // the store.
  void cancel() { guard_.release(); }
  [[nodiscard]] bool is_queued() const { return is_queued_; }  // waiting for the row or the turn
  // Valid after the edit has ended. If an earlier attempt with the same Options::call has already made the
  // change, this is its result, and it overrides whatever the Edit function found.
  [[nodiscard]] const std::optional<keys::CallResult>& earlier() const { return earlier_result_; }

 private:
  // Starts or restarts the edit. `reread` bypasses the cached row.
  void acquire_row(bool reread);
  [[nodiscard]] Result<std::optional<keys::Change>, api::Problem> compute_change(const keys::StateSnapshot&);
  void fail(api::Problem);
  void end(const End&);                             // reports the result to on_end_
  void on_granted(keys::StateSnapshot&&) override;  // called when the row is available
  void on_store_unavailable() override;
  void on_ring_change(bool) override;              // the ring has changed while the edit was waiting
  void on_moved() override;                        // the key has been released to its new owner
  void on_settled(const keys::Settled&) override;  // called with the store's result for the change

  Context& context_;
  std::function<Handoff()> handoff_test_;
  Handoff handoff_ = Handoff::no;  // the result of handoff_test_ in the latest run
  std::string key_;
  Instant arrived_{};  // decides the place in the turn queue
  Edit edit_;
  std::function<void(const End&)> on_end_;
  Kind kind_ = Kind::read;
  Options options_;
  bool is_reread_ = false, is_queued_ = false, has_change_ = false;
  std::optional<keys::Version> unchanged_version_;  // the value's version; nullopt: the change sets a new one
  std::optional<keys::CallResult> earlier_result_;
  obs::TurnLinks effects_;      // those of the latest run, for Options::effects
  bool may_be_stored_ = false;  // a change of this edit may have been stored
  keys::AccessGuard guard_;
};

// Adds an edit to an open turn (keys/transaction.hpp), and returns the version of the value as the turn sees
// it. The edit is called at most once, before this function returns.
[[nodiscard]] RowEdit::End edit_turn(Context&, std::uint64_t transaction_id, const keys::Edit&,
                                     keys::RepeatId repeat = {});

// Replaces `out` with everything that the change does apart from setting the value, for the key's recent turns.
void list_effects(const Context&, const std::optional<keys::Change>&, obs::TurnLinks& out);

// The error for a request that the store cannot serve now.
[[nodiscard]] api::Problem store_unavailable(const Context&, std::string_view key);
// Call before a response is stored for a new Idempotency-Key. Returns an error, and counts it, if the key has
// reached state.idempotency_max_per_key.
[[nodiscard]] std::optional<api::Problem> refuse_new_response(Context&, const keys::StateSnapshot&);
[[nodiscard]] api::Problem stale_caller_error();  // the error for a call from a read whose state is outdated
// The error for a call whose turn is not open.
[[nodiscard]] api::Problem turn_aborted(keys::Transaction::State);
// The error for a commit result that is `unsure`, `late` or `dropped`, meaning that the store hasn't
// confirmed it.
[[nodiscard]] api::Problem commit_failure_error(const Context&, std::string_view key, const keys::Settled&);

}  // namespace ringside::worker
