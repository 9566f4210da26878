// Reads or changes a key's row (everything that is stored for the key), and retries after a concurrent
// change. An edit is a handoff if it runs at a former owner that has yet to release the key.
#include "daemon/worker/state/row_edit.hpp"

#include "daemon/base/text.hpp"
#include "daemon/key_service/store_threads.hpp"

namespace ringside::worker {

void RowEdit::start(std::string_view key, Kind kind, Edit edit, std::function<void(const End&)> on_end,
                    Options options) {
  key_ = key;
  kind_ = kind;
  edit_ = std::move(edit);
  on_end_ = std::move(on_end);
  options_ = options;
  earlier_result_.reset();
  effects_.clear();
  may_be_stored_ = is_queued_ = false;
  arrived_ = options.takes_turn ? Clock::now() : Instant();
  options.turn != 0 ? end(edit_turn(context_, options.turn, edit_, options.repeat)) : acquire_row(false);
}

void RowEdit::acquire_row(bool reread) {
  is_reread_ = reread;
  handoff_ = handoff_test_ ? handoff_test_() : Handoff::no;
  keys::StateSnapshot snapshot;
  const keys::Access access{.takes_turn = options_.takes_turn,
                            .reads_only = kind_ == Kind::read,
                            .callers = options_.callers,
                            .repeat = options_.repeat,
                            .is_exclusive = options_.takes_turn,
                            .is_handoff = handoff_ != Handoff::no,
                            .awaits_release = handoff_ == Handoff::only_reads && kind_ == Kind::change,
                            .arrived = arrived_};
  switch (guard_.acquire(key_, access, reread || !options_.trusts_cache, snapshot)) {
    case keys::Begun::runs: return on_granted(std::move(snapshot));
    case keys::Begun::waits: is_queued_ = true; return;
    case keys::Begun::moved: return on_moved();
    case keys::Begun::queue_full:
      context_.metrics.full_key.add();
      return fail({api::Code::key_queue_full,
                   "too many requests are waiting for the key's turn (forward.queue_per_key)"});
    case keys::Begun::store_unavailable: return on_store_unavailable();
  }
}

// Restarts a queued edit if its handoff status has changed. The key may have moved to an owner that does not
// know about the edit, or it may have come back.
void RowEdit::on_ring_change(bool) {
  if (!is_queued_ || !handoff_test_ || handoff_test_() == handoff_) return;
  guard_.release();
  acquire_row(is_reread_);
}

Result<std::optional<keys::Change>, api::Problem> RowEdit::compute_change(
    const keys::StateSnapshot& snapshot) {
  using enum keys::FoundCall::Is;
  const keys::OwnCallId call = options_.call;
  const keys::FoundCall found = call ? keys::find_call(snapshot.calls, call) : keys::FoundCall();
  earlier_result_ = found.is == done ? std::optional(found.result) : std::nullopt;
  if (found.is == unknown)
    return api::Problem{
        api::Code::state_unconfirmed,
        "the key has had too many other calls since then to tell whether this one was applied"};
  std::optional<keys::Change> change = earlier_result_ ? std::nullopt : edit_(snapshot);
  if (change && found.is == voided)
    return api::Problem{api::Code::state_unconfirmed, "the response was lost, and the key has changed since"};
  if (auto refusal = change && change->response ? refuse_new_response(context_, snapshot) : std::nullopt)
    return std::move(*refusal);
  // The first attempt may still be in transit. Record the call id with an empty change, so that it cannot
  // change the key after we have responded to this retry.
  if (!change && call && found.is == fresh && call.is_repeat) change.emplace();
  if (change) change->call = call;
  return change;
}

// A Kind::change that finds nothing to change runs again on a value freshly read from the store. The cached
// value may be stale, and without a write the store would not check its version.
void RowEdit::on_granted(keys::StateSnapshot&& snapshot) {
  is_queued_ = false;
  const auto wanted = compute_change(snapshot);
  if (!wanted) {
    guard_.release();
    return fail(wanted.error());
  }
  const std::optional<keys::Change>& change = *wanted;
  unchanged_version_ = change && change->value ? std::nullopt : std::optional(snapshot.version);
  has_change_ = change.has_value();
  if (options_.effects != nullptr) list_effects(context_, change, effects_);
  if (kind_ == Kind::change && !has_change_ && !is_reread_ && options_.rereads) {
    guard_.release();
    return acquire_row(true);
  }
  if (!has_change_ && !options_.awaits_store) {  // a commit could find a conflict, and run the edit again
    guard_.release();
    return end(snapshot.version);
  }
  switch (guard_.commit(change ? &*change : nullptr)) {
    case keys::Committed::stored: return end(snapshot.version);
    case keys::Committed::waits:
      if (options_.awaits_store) return;
      guard_.release();
      return end(snapshot.version);
    case keys::Committed::changed:
    case keys::Committed::changed_by_own_call: return acquire_row(true);
    case keys::Committed::caller_is_stale: return end(stale_caller_error());
  }
}

void RowEdit::on_store_unavailable() {
  fail(store_unavailable(context_, key_));
}

void RowEdit::on_moved() {
  end(api::Problem{.code = api::Code::not_owner,
                   .detail = "the key has moved away from " + context_.view->name,
                   .has_reached_app = may_be_stored_});
}

void RowEdit::on_settled(const keys::Settled& settled) {
  if (settled.result == keys::CommitResult::stored) return end(unchanged_version_.value_or(settled.version));
  if (settled.result == keys::CommitResult::refused || !has_change_) return acquire_row(true);
  if (settled.result == keys::CommitResult::unsure && options_.call) {
    may_be_stored_ = options_.call.is_repeat = true;  // the row tells whether the change was stored
    return acquire_row(true);
  }
  fail(commit_failure_error(context_, key_, settled));
}

// If a retry fails, the earlier attempt may still have been applied, so the outcome is reported as unknown.
void RowEdit::fail(api::Problem problem) {
  if (options_.call.is_repeat) problem.code = api::Code::state_unconfirmed;
  end(std::move(problem));
}

// Clears edit_ and on_end_ before the callback runs, because the callback may start another edit.
void RowEdit::end(const End& end) {
  edit_ = nullptr;
  if (end && options_.effects != nullptr) *options_.effects = effects_;
  std::exchange(on_end_, nullptr)(end);
}

RowEdit::End edit_turn(Context& context, std::uint64_t transaction_id, const keys::Edit& edit,
                       keys::RepeatId repeat) {
  keys::KeyService& service = *context.key_service;
  Result<void, std::string> added;
  keys::Version version;
  const auto state = service.with_turn(transaction_id, [&](keys::Transaction& turn) {
    if (turn.state != keys::Transaction::State::open) return;
    const WallTime now = service.now().wall;
    turn.refresh(
        service.with_key(turn.key, [&turn](const keys::Table& table) { return table.find(turn.key)->row; }),
        now, service.part_types());
    added = turn.add(edit, repeat, now, service.part_types());
    version = turn.snapshot.version;
  });
  if (state != keys::Transaction::State::open) return turn_aborted(state);
  if (added) return version;
  return api::Problem{.code = api::Code::outbox_full,
                      .detail = "one turn can " + added.error(),
                      .remedy = "Have the key send itself a message, and do the rest in that turn."};
}

void list_effects(const Context& context, const std::optional<keys::Change>& change, obs::TurnLinks& out) {
  out.clear();
  if (!change) return;
  if (change->alarm == WallTime{})
    out.add({"cancel_alarm"});
  else if (change->alarm)
    out.add({.kind = "alarm", .name = rfc3339(*change->alarm)});
  if (change->operations.empty()) return;
  for (const ListEffects list : context.declarations->list_effects) list(change->operations, out);
}

api::Problem store_unavailable(const Context& context, std::string_view key) {
  return {api::Code::store_unreachable, context.store->trouble(key)};
}

std::optional<api::Problem> refuse_new_response(Context& context, const keys::StateSnapshot& snapshot) {
  const std::int64_t most = context.config.state.idempotency_max_per_key;
  if (most == 0 || snapshot.responses.bytes < most) return std::nullopt;
  context.metrics.full_answers.add();
  const auto wait =
      std::chrono::ceil<std::chrono::seconds>(snapshot.responses.shrinks - context.key_service->now().wall);
  return api::Problem{.code = api::Code::idempotency_full,
                      .detail = "the key's stored responses use " + std::to_string(snapshot.responses.bytes) +
                                " bytes, and state.idempotency_max_per_key is " + print_size(most),
                      .retry_after_s = std::max(1, static_cast<int>(wait.count()))};
}

api::Problem stale_caller_error() {
  return {.code = api::Code::state_changed,
          .detail =
              "reads run concurrently, and the state has changed since the read making this call received it",
          .remedy =
              "Finish that request, and ringside will run it again on its own. To avoid this, set turn: "
              "exclusive on its route, or app.key_concurrency: 1."};
}

api::Problem turn_aborted(keys::Transaction::State state) {
  using enum keys::Transaction::State;
  return {api::Code::turn_aborted,
          state == unknown
              ? "this member does not know the last request in Ringside-Call-Chain; nothing was stored"
          : state == aborted
              ? "the last request in Ringside-Call-Chain has failed or timed out; nothing was stored"
              : "the call arrived at the same moment as the response; nothing from the call was stored"};
}

api::Problem commit_failure_error(const Context& context, std::string_view key,
                                  const keys::Settled& settled) {
  using keys::CommitResult;
  assert(settled.result != CommitResult::stored && settled.result != CommitResult::refused);
  if (settled.result == CommitResult::unsure)
    return {api::Code::state_changed,
            "a response from the store was lost, and another member has changed the key's state"};
  return {
      settled.result == CommitResult::dropped ? api::Code::state_not_stored : api::Code::state_unconfirmed,
      settled.cause.empty() ? context.store->trouble(key) : settled.cause};
}

}  // namespace ringside::worker
