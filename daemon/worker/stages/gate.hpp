// Takes the key's turn, on the node whose app serves the request. The request waits for the turn and the
// key's value. Reads share a turn (decisions/0088). The turn ends with the app's response (commit.hpp), with
// the app's connection, or with forward.timeout. It does not end when the client leaves (decisions/0078).
#pragma once

#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/stages/waits.hpp"
#include "daemon/worker/state/key_call.hpp"
#include "daemon/worker/state/row_edit.hpp"
#include "daemon/worker/state/stored_response.hpp"

namespace ringside::worker {

class GateStage final : public Stage, keys::Lease::Listener {
 public:
  // Data about the key's turn that GateStage shares with other stages.
  struct Turn {
    // An adapter's stage may set the next three fields before GateStage runs.
    bool has_state_fields = true;    // with a store, the app gets the value and its response may change it
    std::uint64_t chain_ticket = 0;  // the ticket that all calls of the request's chain share; 0: none
    int length_factor = 1;           // the turn may last this many times forward.timeout

    std::optional<keys::Seen> seen{};  // the key's state when the turn began; nullopt: there is no store
    std::uint64_t ticket = 0;          // identifies the request in call chains (keys::Access::ticket)
    keys::RepeatId message{};          // the message that the request delivers; zero: none
    keys::RepeatId repeat{};           // identifies repeats of the request; zero: the response is not stored
    bool lasts_for_body = false;       // the turn ends with the end of the response, not with its head
  };

  GateStage(HttpExchange& exchange, WaitsStage& waits, TimingStage& timing)
      : Stage(exchange),
        waits_(waits),
        timing_(timing),
        timer_(context_.timers, [this] { on_timer(); }),
        lease_(*context_.leases, *this) {}

  Turn turn;
  keys::TurnLease transaction{*context_.leases};  // is opened by TransactionStage, and ends with the turn
  [[nodiscard]] const keys::Lease& lease() const { return lease_; }

  // Ends the turn. If this returns Committed::waits, `on_settled` is called later unless the request ends.
  [[nodiscard]] keys::Committed commit(const std::optional<keys::Change>& change,
                                       std::function<void(const keys::Settled&)> on_settled) {
    waits_.stop_watching();
    on_settled_ = std::move(on_settled);
    const keys::Committed committed = lease_.commit(change ? &*change : nullptr);
    if (committed == keys::Committed::waits) timing_.enter(obs::Step::commit);
    if (committed == keys::Committed::stored) transaction.confirm();
    return committed;
  }

  void renew_ticket() {
    lease_.set_ticket(turn.ticket = transaction.new_ticket());
    waits_.watch(turn.ticket);
  }

  void release() {
    timer_.cancel();
    transaction.release();
    lease_.release();
  }

  // Call when the commit has found a conflict. Returns the outcome of the attempt. The next one runs alone.
  [[nodiscard]] forward::Outcome after_conflict() {
    const bool has_shared = may_share();
    has_had_conflict_ = true;
    transaction.release();
    return has_shared ? forward::Outcome::outdated : forward::Outcome::maybe_executed;
  }

  [[nodiscard]] bool blocks_others() const { return is_running() && lease_.has_waiting(); }

  // Whether the request is gRPC. Any client can send gRPC's content type, so the app must also speak HTTP/2.
  [[nodiscard]] bool is_grpc_call() const {
    return context_.view->app_settings.protocol == config::AppProtocol::h2c &&
           is_grpc(request_.http().fields);
  }

  // The longer of forward.timeout and the route's timeout, if the route has one.
  [[nodiscard]] Millis length_of_turn() const {
    const Millis usual = context_.config.forward.timeout, own = request_.response_time(context_);
    return own < limits::timeout_max ? std::max(own, usual) : usual;
  }

  // Returns when the turn would end if the client left now. The turn starts at sent_at_ and normally lasts
  // length_of_turn(). If the request's deadline is later, the turn lasts until that deadline, but at most that
  // length from now.
  [[nodiscard]] Instant end_of_turn(Instant now) const {
    const Millis usual = context_.config.forward.timeout, length = length_of_turn();
    return std::max<Instant>(sent_at_ + std::max(length, turn.length_factor * usual),
                             std::min<Instant>(forwarding_.deadline(), now + length));
  }

  Next on_app() override { return lease_.is_active() ? Next::go : acquire(); }

  void on_send(UpstreamHead& head) override {
    sent_at_ = Clock::now();
    // The app's server would obey grpc-timeout by ending the stream, and so the turn, while the handler runs.
    head.remove(http::Name::grpc_timeout);
    // The response timeout counts from the last piece of the body, and a caller may set a long one. Without a limit
    // for the upload a client could hold its key indefinitely.
    if (!exchange_.body_finished())
      timer_.after(std::max(request_.response_time(context_), context_.config.forward.timeout));
    else if (turn.seen && turn.seen->joins_turn)
      timer_.after(limits::queued_grace);
  }

  Next on_timeout(const forward::Facts& facts) override {
    // If the client's deadline has passed but not the turn's, the client gets an error and the turn goes on.
    const bool is_uploading = exchange_.body_room() > 0 && !request_.is_limited();
    if (!exchange_.has_client() || is_uploading || facts.now < forwarding_.deadline() || !is_running() ||
        end_of_turn(facts.now) <= facts.now + limits::wait_margin)
      return Next::go;
    exchange_.fail_client(forward::Failure::no_answer);
    return Next::stop;
  }

  void on_client_left(std::optional<Instant>& until) override {
    if (is_running() &&
        (exchange_.body_finished() || (!turn.lasts_for_body && exchange_.attempt().break_off_body())))
      until = end_of_turn(Clock::now());
  }

  Next on_action(const forward::Action& action) override {
    if (leaves_app(action)) release();
    return Next::go;
  }

  // If the client has left, the response is dropped here. CommitStage has already handled its change.
  Next on_response(Response&) override {
    if (exchange_.has_client()) return Next::go;
    exchange_.finish();
    return Next::stop;
  }

  void on_end() override {
    release();
    turn = {};
    has_had_conflict_ = false;
  }

 private:
  // A held request waits for a change, so it must not block that change.
  [[nodiscard]] bool takes_turn() const { return !request_.metadata.held; }

  // Reads do not share if the operator has set a limit for a key's requests. Calls of actors never share.
  [[nodiscard]] bool may_share() const {
    return request_.is_read() && takes_turn() && request_.http().upgrade.empty() && !request_.metadata.turn &&
           context_.config.app.key_concurrency == 0 && turn.has_state_fields && !has_had_conflict_;
  }

  Next acquire() {
    const bool has_store = context_.store != nullptr;
    if (auto objection = has_store ? objection_to_key(exchange_) : std::nullopt)
      return answer(std::move(*objection));

    turn.ticket = turn.chain_ticket != 0 ? turn.chain_ticket : transaction.new_ticket();
    if (has_store && turn.has_state_fields && context_.config.state.answer_ttl > Millis::zero())
      turn.repeat = repeat_id(request_.http(), request_.key);
    if (has_store) turn.message = keys::parse_repeat_id(request_.metadata.message).value_or(keys::RepeatId());
    const bool needs_receipt = turn.message && !request_.ends_message;
    const keys::Access access{.takes_turn = takes_turn(),
                              .may_share = may_share(),
                              .reads_only = request_.is_read(),
                              .ticket = turn.ticket,
                              .callers = request_.metadata.callers,
                              .repeat = needs_receipt ? turn.message : turn.repeat,
                              .is_message = needs_receipt};
    keys::Seen seen;
    switch (lease_.acquire(request_.key, access, false, seen)) {
      case keys::Begun::runs: begin_turn(std::move(seen)); return Next::go;
      case keys::Begun::waits:
        forwarding_.key_awaited(Clock::now());
        exchange_.set_timer();
        waits_.watch(turn.ticket);
        timing_.enter(obs::Step::turn);
        break;
      case keys::Begun::queue_full:
        exchange_.limit_reached(api::Code::key_queue_full, context_.metrics.full_key,
                                "too many requests wait for the key's turn (forward.queue_per_key)");
        break;
      case keys::Begun::store_unavailable: on_store_unavailable(); break;
    }
    return Next::stop;
  }

  // Deadlock checks continue during the turn. They are not needed if all calls of the chain share one ticket.
  void begin_turn(keys::Seen&& seen) {
    if (context_.store != nullptr) turn.seen = std::move(seen);
    if (turn.chain_ticket != 0) return waits_.stop_watching();
    waits_.watch(turn.ticket);
  }

  void on_granted(keys::Seen&& seen) override {
    const forward::Action next = forwarding_.key_free(exchange_.facts());
    begin_turn(std::move(seen));
    if (!std::holds_alternative<forward::Proceed>(next)) release();
    act(next);
  }

  void on_store_unavailable() override { answer(store_unavailable(context_, request_.key)); }
  void on_settled(const keys::Settled& end) override {
    if (end.result == keys::CommitResult::stored) transaction.confirm();
    std::exchange(on_settled_, nullptr)(end);
  }

  // A request that waits for the turn is routed again. If its key has not moved, it keeps its queue position.
  void on_ring_change(bool has_new_tenure) override {
    if (!forwarding_.is<forward::AwaitingKey>()) return;
    const forward::Facts facts = exchange_.facts();
    if (!has_new_tenure && forwarding_.routing().is_ours(facts.cluster)) return;
    release();
    act(forwarding_.key_free(facts));
  }

  // Fails a slow upload if others wait for the key. A slow read beside others counts like one in the queue,
  // so that a slow key has one request in flight, and a few such keys cannot close this node.
  void on_timer() {
    if (!is_running()) return;
    if (exchange_.body_finished() && turn.seen && turn.seen->joins_turn) act(forward::CountAsQueued{});
    if (exchange_.body_finished()) return;
    if (!lease_.has_waiting()) return timer_.after(limits::upload_check_pause);
    answer(
        {.code = api::Code::timeout,
         .detail = "the body was not complete within the time of a turn, and other requests wait for the key",
         .remedy = "Send the body faster, or give its route a longer timeout."});
  }

  // Whether the app may be working on the request in its turn.
  [[nodiscard]] bool is_running() const {
    if (!lease_.is_active() || !takes_turn()) return false;
    return turn.lasts_for_body || (forwarding_.is<forward::Attempting>() && exchange_.attempt().sent());
  }

  WaitsStage& waits_;
  TimingStage& timing_;
  Instant sent_at_{};  // when the request was sent to the app
  net::Timer timer_;   // times the request during its turn (on_timer)
  bool has_had_conflict_ = false;
  std::function<void(const keys::Settled&)> on_settled_;
  keys::Lease lease_;
};

}  // namespace ringside::worker
