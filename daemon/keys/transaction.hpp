// Each turn (the time during which the app handles one request for a key) is one transaction
// (decisions/0093). The API calls that the app makes during a turn are collected here, and are either
// committed together with its response or not at all. Pure.
//
// A *part* is the data that one feature keeps in a key's row. An *operation* is one change to a part.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <functional>
#include <set>

#include "daemon/base/result.hpp"
#include "daemon/keys/part_type.hpp"

namespace ringside::keys {

// Returns the change to make to the given state, or nullopt for none.
using Edit = std::function<std::optional<Change>(const StateSnapshot&)>;

struct Transaction {
  enum class State : std::uint8_t { open, committing, committed, aborted, unknown };

  // The kind of request. A `delivery` is one that ringside has stored and sends itself, and an `observer` is
  // on a route with `turn: none`.
  enum class Of : std::uint8_t { request, delivery, observer };
  // The properties of the turn, which are fixed when it begins.
  struct Terms {
    Of of = Of::request;
    bool lasts_for_body = false;  // the turn continues after its commit, until the response body ends
    bool is_alone = false;        // no other turn of the key runs at the same time
  };

  State state = State::open;
  std::string key{};
  Terms terms{};
  // The key's state, with the changes of the turn's calls. A changed value has a provisional version.
  StateSnapshot snapshot{};
  Parts base{};                                // snapshot.parts without the turn's changes
  std::optional<Change> change{};              // the combined change of all calls; nullopt: none so far
  std::vector<StoredResponsePtr> responses{};  // the responses to calls with an Idempotency-Key
  std::vector<TurnUsage> usage{};              // for each PartType
  Operations preconditions{};                  // for Change::preconditions, if the turn changes anything
  Operations notes{};  // what features remember about the turn until it ends; never committed
  // The calls that have added only part of a list of changes, because they are still running or have failed.
  // The turn can only commit if there are none.
  int unfinished_calls = 0;
  // A change was refused because the key has no room for it at present, so the same turn may succeed later.
  bool lacks_room = false;
  // Stops refresh() from updating the parts. An update applies all of the turn's operations again, so a long list
  // would take quadratic time on a key whose parts keep changing.
  bool keeps_parts = false;

  // Whether the app may still be working in this turn.
  [[nodiscard]] bool runs() const { return state == State::open || terms.lasts_for_body; }
  void refresh(const Row&, WallTime now, PartTypes);  // call before add(), with the key's present row
  // Runs one call. If the turn has already made a call with the same `repeat`, `edit` gets that call's
  // response in StateSnapshot::response. If the call would exceed one of the turn's limits, nothing is changed,
  // and the error is the result of PartType::add_usage().
  [[nodiscard]] Result<void, std::string> add(const Edit& edit, RepeatId repeat, WallTime now, PartTypes);
  // Inserts operations before those that the turn has so far. They don't count towards its limits, and its
  // snapshot doesn't show them.
  void put_first(Operations);
};

// Merges the change made by a turn's calls into the change made by its response. The response's lifetime and
// alarm take precedence. At most one of the two changes may set the value.
void merge(Change& response, Change calls);

// Returns the last transaction id in a Ringside-Call-Chain, which belongs to the request whose handler is
// making the call. Returns 0 if it is malformed.
[[nodiscard]] std::uint64_t last_transaction_id(std::string_view callers);

// Issues the transaction ids of one worker, and tracks the outcome of their turns. Ids are consecutive, so
// only aborted turns need to be remembered: an id that was issued, and is neither open nor aborted, must have
// been committed.
class TransactionTable {
 public:
  explicit TransactionTable(std::uint64_t seed)
      : first_known_id_((seed >> 1) + 1), next_id_(first_known_id_) {}

  // Returns a new transaction id.
  [[nodiscard]] std::uint64_t issue() { return next_id_++; }
  // The transaction must not be moved or destroyed until close(), which records it as aborted unless it was
  // committed.
  void open(std::uint64_t transaction_id, Transaction& transaction) {
    open_.emplace(transaction_id, &transaction);
  }
  void close(std::uint64_t transaction_id);
  // Returns the state of the transaction with this id, and calls `use` if it hasn't been closed yet.
  Transaction::State find(std::uint64_t transaction_id, const std::function<void(Transaction&)>& use) const;

 private:
  // The state of lower ids is unknown, because they belong to another process or have been dropped from
  // `aborted_`.
  std::uint64_t first_known_id_;
  std::uint64_t next_id_;
  boost::unordered_flat_map<std::uint64_t, Transaction*> open_;
  std::set<std::uint64_t> aborted_;
};

}  // namespace ringside::keys
