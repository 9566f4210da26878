// Drives the keys::Turn state machine on the node whose app serves the request.
//
// The request waits for its key's turn (the exclusive right to handle a request for the key) and value. Reads
// share a turn (decisions/0088). The turn ends when the app responds, when the connection to the app breaks,
// or after forward.timeout. It does not end when the client leaves (decisions/0078). The change in the
// response is committed, and the response is held back until everything that the request has seen and changed
// is in the store.
//
// The response headers are usually enough to commit. The whole response is buffered ("gathered") first only
// if it will be stored for an Idempotency-Key (replay.hpp), or if its gRPC status is still to come. If the
// response turns out to be too large or a stream, buffering stops and the change is committed at once.
//
// With `turn: body`, a second guard (body_turn_guard_) inherits the turn at the commit and holds it until the
// response ends, so that two streamed responses for one key do not interleave. If the client leaves, the
// handler may keep running. The rest of the response is then read and discarded, for at most the length of a
// turn.
//
// A delivery is a request that ringside has stored and retries until it succeeds, such as a message or an
// alarm. Effects are the side effects that the app lists in its Ringside-Effects response header. A stage is
// request middleware. A condition is an additional requirement that must be met before the request gets its
// turn.
#pragma once

#include "daemon/base/hex.hpp"
#include "daemon/worker/stages/history.hpp"
#include "daemon/worker/stages/replay.hpp"
#include "daemon/worker/stages/waits.hpp"
#include "daemon/worker/state/key_call.hpp"
#include "daemon/worker/state/turn_effects.hpp"

namespace ringside::worker {

class TurnStage final : public Stage, keys::AccessGuard::Listener {
 public:
  TurnStage(HttpExchange& exchange, AffinityStage& affinity, WaitsStage& waits, TimingStage& timing,
            HistoryStage& history)
      : Stage(exchange), affinity_(affinity), waits_(waits), timing_(timing), history_(history) {}

  [[nodiscard]] const keys::Turn& turn() const { return turn_; }
  [[nodiscard]] HistoryStage& history() { return history_; }
  [[nodiscard]] TimingStage& timing() { return timing_; }
  void set_rules(keys::Turn::Rules rules) { turn_.set_rules(rules); }           // for earlier stages
  [[nodiscard]] keys::TransactionGuard& transaction() { return transaction_; }  // for later stages

  // Makes the request wait for a condition as well as for its turn. Call from on_source(). Each attempt gets
  // a new condition.
  void set_condition(std::function<std::shared_ptr<keys::Condition>()> make) {
    make_condition_ = std::move(make);
  }
  void go_first() {
    goes_first_ = true;
  }  // puts the request at the front of the key's queue, if it has to wait
  // The function is called when the request's change has been applied, if its response then waits for the store. Call
  // from on_start().
  void set_commit_listener(std::function<void()> listener) { on_commit_ = std::move(listener); }
  // The function is called when the body of a response ends while this stage holds it back. Call from on_start().
  void set_body_end_listener(std::function<void()> listener) { on_body_end_ = std::move(listener); }
  // Gives up the turn without a commit.
  void release() {
    check_timer_.cancel();
    if (effects_) effects_->cancel();
    transaction_.release();
    guard_.release();
    turn_.released();
  }

  // Whether this request holds the turn while others wait for it.
  [[nodiscard]] bool blocks_others() const {
    return (is_running() && guard_.has_waiting()) ||
           (body_turn_guard_.is_active() && forwarding_.has_response() && body_turn_guard_.has_waiting());
  }

  // The longer of forward.timeout and the route's timeout, if the route has one.
  [[nodiscard]] Millis length_of_turn() const {
    const Millis default_timeout = context_.config.forward.timeout,
                 route_timeout = request_.response_time(context_);
    return route_timeout < limits::timeout_max ? std::max(route_timeout, default_timeout) : default_timeout;
  }

  // --- the request

  // Called first, with where the request came from.
  void on_source(RequestSource source) override {
    is_own_delivery_ = source.internal_request != nullptr && source.internal_request->is_own_delivery();
    make_condition_ = nullptr;
    goes_first_ = false;
    on_commit_ = on_body_end_ = nullptr;
  }

  // Called before the request is sent to this node's app.
  Next on_app() override {
    if (turn_.is(State::idle) && acquire_turn() == Next::stop) return Next::stop;
    if (turn_lasts_for_body() && !body_turn_guard_.is_active()) body_turn_guard_.inherit(guard_);
    using enum keys::Turn::Start;
    switch (turn_.start()) {
      case run: return Next::go;
      case run_and_record: {
        replay_.begin();
        auto refusal = refuse_new_response(context_, *turn_.snapshot());
        return refusal ? answer(std::move(*refusal)) : Next::go;
      }
      case replay:
        replay_.begin();
        replay_.replay();
        break;
      case confirm_delivery: {
        http::ResponseHead head;
        head.status = 204;
        context_.metrics.replays.add();
        send_stored_response({OwnedResponseHead(head)});
        break;
      }
    }
    return Next::stop;
  }

  // Called with the headers that are about to be sent to this node's app.
  void on_send(UpstreamHead& head) override {
    turn_.sent(Clock::now());
    // The app's server would obey grpc-timeout by ending the stream, and so the turn, while the handler runs.
    head.remove(http::Name::grpc_timeout);
    // The response timeout counts from the last piece of the body, and a caller may set a long one. Without a
    // limit for the upload a client could hold its key indefinitely.
    if (!exchange_.body_finished())
      check_timer_.after(std::max(request_.response_time(context_), context_.config.forward.timeout));
    else if (turn_.joins_others())
      check_timer_.after(limits::queued_grace);
    open_transaction(head);
    value_.add_to(head);
  }

  // Called for each piece of the request body.
  Next on_body(std::string_view data) override {
    replay_.add_body(data);
    return Next::go;
  }

  Next on_body_end() override {
    if (!is_gathering()) return Next::go;
    if (pending_->has_ended()) return on_response_gathered();
    set_gather_timer();
    return Next::go;
  }

  // Called when the request's timer fires.
  Next on_timeout(const forward::Facts& facts) override {
    // If the client's deadline has passed but not the turn's, the client gets an error and the turn goes on.
    const bool is_uploading = exchange_.body_room() > 0 && !request_.has_caller_timeout();
    if (!exchange_.has_client() || is_uploading || facts.now < forwarding_.deadline() || !is_running() ||
        end_of_turn(facts.now) <= facts.now + limits::wait_margin)
      return Next::go;
    exchange_.fail_client(forward::Failure::no_answer);
    return Next::stop;
  }

  void on_client_left(std::optional<Instant>& until) override {
    if (is_running() && (exchange_.body_finished() || (!pending_ && exchange_.attempt().break_off_body())))
      until = end_of_turn(Clock::now());
    const bool is_replying = forwarding_.is<forward::Replying>();
    if (until || !body_turn_guard_.is_active() || !exchange_.attempt().active() || !exchange_.body_finished())
      return;
    if (!is_replying && !forwarding_.is<forward::AwaitingStore>()) return;
    until = Clock::now() + length_of_turn();
    if (!is_replying) return;
    exchange_.divert(this);
    resume_timer_.after(
        {});  // the app's connection may be paused for the client; it must not be re-entered here
  }

  // Called before a routing decision is carried out.
  Next on_action(const forward::Action& action) override {
    // Another attempt takes a new turn.
    if (body_turn_guard_.is_active() &&
        (leaves_app(action) || std::holds_alternative<forward::SendToApp>(action)))
      body_turn_guard_.release();
    if (leaves_app(action)) release();
    return Next::go;
  }

  // Called when routing gives up, and may rewrite the error.
  void on_failure(forward::Failure why, api::Problem& problem) override {
    if (why == forward::Failure::not_stored && is_gathering())
      problem.detail = "the app's response was not complete when the request timed out";
    if (why == forward::Failure::key_busy)
      if (const auto* former_owner =
              api::member_at(*context_.view, context_.key_service->former_owner_of(request_.key)))
        problem.detail +=
            "; the key has moved, and its last turn on " + former_owner->name + " has not ended";
    if (why == forward::Failure::maybe_executed && turn_.has_had_conflict())
      problem = {api::Code::state_changed,
                 "the app of " + context_.view->name +
                     " responded, but the key's state had changed since it received the request"};
    if (why == forward::Failure::maybe_executed && problem.code == api::Code::app_error)
      problem.detail += value_.head_size_hint(false);
  }

  // Called when the request has ended.
  void on_end() override {
    replay_.end();
    gather_timer_.cancel();
    pending_.reset();
    if (turn_lasts_for_body() || effects_) {
      resume_timer_.cancel();
      body_turn_guard_.release();
    }
    release();
    turn_.clear();
  }

  // --- the response

  Next on_response(Response& response) override {
    http::ResponseHead& head = response.head;
    if (auto problem = value_.validate_status(head.status)) return answer(std::move(*problem));
    // If the client has left during its upload, nothing is committed.
    if (turn_.is(State::idle) || (!exchange_.has_client() && !exchange_.body_finished()))
      return drop_if_client_left(response);
    if (turn_.responded(head.status, !response.end && is_grpc(head.fields)))
      return start_gathering(head, response.end);
    if (has_effects(head.fields) && turn_.has_state()) {
      keep_pending({OwnedResponseHead(head)}, response.end);
      return apply_effects_and_commit(response.end ? Replayable::yes : Replayable::stream);
    }

    http::Trailers none;
    const auto change = value_.take_change(head, none, is_failure(head, response.end ? &none : nullptr));
    if (!change) return answer(change.error());
    const End end = commit(*change);
    if (end == End::wait) keep_pending({OwnedResponseHead(head)}, response.end);
    return end == End::pass_on ? drop_if_client_left(response) : Next::stop;
  }

  void on_trailers(http::Trailers& trailers) override { value_.refuse_late_fields(trailers); }

  // In the next four hooks, a null pending_ means that the response is being discarded, because its client has left.
  // Returns how many response bytes this stage is holding back, for backpressure.
  [[nodiscard]] std::optional<std::size_t> backlog() const override {
    return !pending_ || is_gathering() ? 0 : pending_->body.size();
  }

  Next on_response_body(std::string_view data) override {
    if (!pending_) return needs_discarded_body() ? Next::stop : end_exchange();
    if (is_gathering() && request_.is_delivery()) return Next::stop;  // only its final status is needed
    pending_->body.append(data);
    if (!is_gathering()) return Next::stop;
    auto most = static_cast<std::size_t>(context_.config.state.idempotency_max_response);
    if (is_grpc(pending_->head.get().fields)) {
      most = limits::rpc_message_bytes + empty_grpc_message.size();
      const Instant latest = Clock::now() + limits::answer_gather_time;  // data came: shorten the wait
      if (gather_timer_.pending() && gather_timer_.due() > latest) gather_timer_.at(latest);
    }
    if (pending_->body.size() > most) end_gathering(Replayable::too_large);
    return Next::stop;
  }

  Next on_response_end(const http::Trailers& trailers) override {
    if (!pending_) return end_exchange();
    pending_->trailers.emplace().assign(trailers);
    if (on_body_end_) on_body_end_();
    return is_gathering() ? on_response_gathered() : Next::stop;
  }

  // Called when the response body is cut off.
  Next on_response_broken() override {
    if (!pending_) return end_exchange();
    pending_->is_broken = true;
    if (!is_gathering()) return Next::stop;
    turn_.gathering_ended();
    take_pending();  // discards the truncated response without committing its change
    exchange_.failed(forward::Outcome::maybe_executed, "the app's response was cut off");
    return Next::stop;
  }

 private:
  using State = keys::Turn::State;
  using End = keys::Turn::End;

  // A response that is held back until its change is stored.
  struct PendingResponse : WholeResponse {
    bool is_bodyless = false;
    bool is_broken = false;           // the app's response was cut off
    http::Trailers state_trailers{};  // until the commit: views of gRPC trailers, which may set state
    std::string_view repeat{};        // the Ringside-Repeat value to send; empty: none
    [[nodiscard]] bool has_ended() const { return is_bodyless || trailers; }
  };

  [[nodiscard]] bool is_gathering() const { return turn_.is(State::gathering); }
  [[nodiscard]] bool turn_lasts_for_body() const { return request_.metadata.turn == routes::TurnMode::body; }
  // Whether to keep reading a response that no client will get. We read an error's text for the key's history,
  // unless the upload is unfinished, because the app might then never finish its response.
  [[nodiscard]] bool needs_discarded_body() const {
    return turn_lasts_for_body() || (exchange_.error_response().wants_body() && exchange_.body_finished());
  }
  // Whether the app is handling the request in its turn.
  [[nodiscard]] bool is_running() const {
    return turn_.occupies_app((forwarding_.is<forward::Attempting>() && exchange_.attempt().sent()) ||
                              pending_);
  }
  [[nodiscard]] Instant end_of_turn(Instant now) const {
    return turn_.ends_at(now, forwarding_.deadline(), length_of_turn(), context_.config.forward.timeout);
  }

  // --- acquiring and running the turn

  Next acquire_turn() {
    const bool has_store = context_.store != nullptr;
    if (auto validation_error = has_store ? validate_key(exchange_.upstream_head().key()) : std::nullopt)
      return answer(std::move(*validation_error));

    const keys::Turn::Rules& rules = turn_.rules();
    const Metadata& metadata = request_.metadata;
    keys::Turn::Request turn_request{.transaction_id = rules.chain_transaction_id != 0
                                                           ? rules.chain_transaction_id
                                                           : transaction_.new_transaction_id(),
                                     .is_own_delivery = is_own_delivery_,
                                     .is_read = request_.is_read(),
                                     .is_long_poll = metadata.is_long_poll,
                                     .observes = request_.observes()};
    turn_request.is_optimistic = turn_request.is_read && turn_request.has_transaction() &&
                                 rules.has_state_fields && !turn_.has_had_conflict() &&
                                 request_.is_optimistic;
    // Reads do not share a turn if the operator has set app.key_concurrency.
    turn_request.runs_alone =
        !request_.http().upgrade.empty() || metadata.turn || context_.config.app.key_concurrency != 0;
    if (has_store && rules.has_state_fields && !turn_request.observes &&
        context_.config.state.idempotency_ttl > Millis::zero())
      turn_request.repeat = repeat_id(request_.http(), request_.key);
    if (has_store)
      turn_request.delivery = keys::parse_repeat_id(metadata.delivery).value_or(keys::RepeatId());
    keys::StateSnapshot snapshot;
    keys::Access access = turn_.ask(turn_request, metadata.callers);
    affinity_.add_placement_to(access);
    if (request_.is_delivery() || request_.event)
      access.traffic = request_.is_delivery() ? keys::Traffic::delivery : keys::Traffic::event;
    if (goes_first_) access.arrived = {};
    if (make_condition_) access.condition = make_condition_();
    is_handoff_ = access.is_handoff;
    switch (guard_.acquire(request_.key, std::move(access), false, snapshot)) {
      case keys::Begun::runs: begin_turn(std::move(snapshot)); return Next::go;
      case keys::Begun::waits:
        turn_.queued();
        forwarding_.key_awaited(Clock::now());
        exchange_.set_timer();
        waits_.watch(turn_.request().transaction_id);
        timing_.enter(obs::Step::turn);
        break;
      case keys::Begun::queue_full:
        exchange_.limit_reached(api::Code::key_queue_full, context_.metrics.full_key,
                                "too many requests are waiting for the key's turn (forward.queue_per_key)");
        break;
      case keys::Begun::store_unavailable: on_store_unavailable(); break;
      case keys::Begun::moved:
        exchange_.failed(forward::Outcome::not_executed, "the key has moved to another member");
        break;
    }
    return Next::stop;
  }

  // Deadlock checks continue during the turn, unless all calls in the chain share one transaction id.
  void begin_turn(keys::StateSnapshot&& snapshot) {
    turn_.granted(std::move(snapshot), context_.store != nullptr);
    if (turn_.rules().chain_transaction_id != 0) return waits_.stop_watching();
    waits_.watch(turn_.request().transaction_id);
  }

  // Called when the waiting request gets its turn.
  void on_granted(keys::StateSnapshot&& snapshot) override {
    const forward::Action next = forwarding_.key_free(exchange_.facts());
    begin_turn(std::move(snapshot));
    if (!std::holds_alternative<forward::Proceed>(next)) release();
    act(next);
  }

  void on_store_unavailable() override { answer(store_unavailable(context_, request_.key)); }

  // Called when the key is released to its new owner while the request waits.
  void on_moved() override {
    release();
    act(forwarding_.key_free(exchange_.facts()));
  }

  // A request that waits for the turn is routed again. It keeps its position in the queue.
  void on_ring_change(bool has_new_ownership) override {
    if (!forwarding_.is<forward::AwaitingKey>()) return;
    const forward::Facts facts = exchange_.facts();
    const bool is_ours = forwarding_.routing().is_ours(facts.cluster);
    if (is_ours && affinity_.resend_if_relayed() == Next::stop) return;
    if (is_ours && !has_new_ownership && facts.cluster.is_handoff == is_handoff_) return;
    release();
    act(forwarding_.key_free(facts));
  }

  // Fails a slow upload if other requests are waiting for the key. A slow read that shares its turn is
  // counted as queued. That way each slow key has only one request in flight, and a few such keys cannot
  // exhaust this node's limit.
  void check_slow_request() {
    if (!is_running()) return;
    if (exchange_.body_finished() && turn_.joins_others()) act(forward::CountAsQueued{});
    if (exchange_.body_finished()) return;
    if (!guard_.has_waiting()) return check_timer_.after(limits::upload_check_pause);
    answer(
        {.code = api::Code::timeout,
         .detail =
             "the body was not complete when the turn timed out, and other requests are waiting for the key",
         .remedy = "Send the body faster, or give its route a longer timeout."});
  }

  // Gives the app the transaction id with which its calls join the turn's transaction (keys/transaction.hpp).
  void open_transaction(UpstreamHead& head) {
    // Each attempt gets its own transaction id. Otherwise the calls of a handler that has lost its connection
    // would be applied in addition to those of the retry.
    if (transaction_.is_active() && !request_.observes()) {
      turn_.renew_transaction_id(transaction_.new_transaction_id());
      guard_.set_transaction_id(turn_.request().transaction_id);
      waits_.watch(turn_.request().transaction_id);
    }
    if (turn_.has_state())
      transaction_.open(turn_.request().transaction_id, request_.key, *turn_.snapshot(),
                        turn_.terms(turn_lasts_for_body(), !request_.metadata.callers.empty(),
                                    context_.config.app.key_concurrency));
    if (!turn_.request().has_transaction())
      transaction_.confirm();  // it has no turn, so its calls are stored on their own
    call_chain_ = request_.metadata.callers;
    if (!call_chain_.empty()) call_chain_ += ' ';
    // A chain's shared transaction id is already among the callers, and is not in any transaction table, so a
    // fresh id is appended instead.
    append_hex(call_chain_,
               turn_.rules().chain_transaction_id != 0 ? transaction_.new_transaction_id()
                                                       : turn_.request().transaction_id,
               16);
    head.add("Ringside-Call-Chain", call_chain_);
    // Tells a library that its calls would be committed one by one, rather than with the response.
    if (turn_.has_state() && !turn_.request().has_transaction()) head.add("Ringside-Turn", "none");
  }

  // --- the pending response

  // Sends a stored response in place of the app's.
  void send_stored_response(WholeResponse response) {
    const bool is_bodyless = !response.trailers;
    keep_pending(std::move(response), is_bodyless);
    pending_->repeat = "replayed";
    commit_pending(std::nullopt);
  }

  void keep_pending(WholeResponse response, bool is_bodyless) {
    pending_.reset(new PendingResponse{std::move(response), is_bodyless});
    exchange_.divert(this);
    forwarding_.response_waits();
    exchange_.set_timer();
  }

  std::unique_ptr<PendingResponse> take_pending() {
    if (pending_) forwarding_.response_settled();
    gather_timer_.cancel();
    exchange_.divert(nullptr);
    return std::move(pending_);
  }

  // --- gathering: the whole response is buffered before the commit

  Next start_gathering(const http::ResponseHead& head, bool end) {
    keep_pending({OwnedResponseHead(head)}, end);
    if (end) return on_response_gathered();
    // The body of a delivery's response is discarded, so its headers must not announce a length.
    if (request_.is_delivery()) pending_->head.get().framing = {http::BodyKind::chunked};
    const auto type = http::find(head.fields, http::Name::content_type).value_or("");
    if (http::is_event_stream(type) || head.status == 101) return end_gathering(Replayable::stream);
    const auto most = static_cast<std::uint64_t>(context_.config.state.idempotency_max_response);
    if (head.framing.kind == http::BodyKind::length && head.framing.length > most && !is_grpc_type(type))
      return end_gathering(Replayable::too_large);
    return set_gather_timer();
  }

  // Sets the time at which buffering stops and the response counts as a stream. No time is set for a
  // delivery, because only the final gRPC status tells whether the app has handled it.
  Next set_gather_timer() {
    if (request_.is_delivery()) return Next::stop;
    const Instant now = Clock::now();
    Duration time = (end_of_turn(now) - now) / 2;  // leaves time for the commit
    if (!exchange_.body_finished() && !pending_->has_ended() && is_grpc_call(exchange_))
      time = std::min<Duration>(time, limits::duplex_gather_time);
    else if (!awaits_first_message(pending_->head.get(), pending_->body, bool(turn_.request().repeat)))
      time = std::min<Duration>(time, limits::answer_gather_time);
    gather_timer_.at(now + time);
    return Next::stop;
  }

  // Called when the whole response is buffered. Over HTTP/2 the app may respond before the frame that ends
  // the request body has arrived. With an Idempotency-Key the commit waits for that frame, because a retry is
  // verified against the digest of the complete body.
  Next on_response_gathered() {
    const auto& framing = request_.http().framing;
    const bool has_whole_body =
        framing.kind == http::BodyKind::length && framing.length == exchange_.request_body().received();
    if (turn_.request().repeat && !exchange_.body_finished() && (has_whole_body || is_grpc_call(exchange_)))
      return set_gather_timer();
    return end_gathering(Replayable::yes);
  }

  Next end_gathering(Replayable replayable) {
    turn_.gathering_ended();
    gather_timer_.cancel();
    return apply_effects_and_commit(replayable);
  }

  // --- ending the turn once the response is pending

  // Only gRPC responses can set state in trailers. All other responses must set it in their headers.
  Next apply_effects_and_commit(Replayable replayable) {
    http::ResponseHead& head = pending_->head.get();
    if (pending_->trailers && is_grpc(head.fields)) pending_->state_trailers = pending_->trailers->get();
    http::Trailers& trailers = pending_->state_trailers;
    const bool failed = is_failure(head, replayable == Replayable::yes ? &trailers : nullptr);
    if (!(has_effects(head.fields) || has_effects(trailers)) || !value_.why_no_change(head, failed).empty())
      return commit_response(replayable, failed);
    if (!turn_.has_state() || !turn_.request().has_transaction())
      return answer(refuse_effects(exchange_,
                                   "effects need a turn, and long polls, server-sent events and routes with "
                                   "turn: none do not have one"));
    if (!effects_) effects_ = std::make_unique<TurnEffects>(context_, request_);
    const TurnEffects::Target target{turn_.request().transaction_id, request_.key, request_.is_delivery()};
    effects_->apply(
        target, head.fields, trailers, [this, replayable](const std::optional<api::Problem>& refusal) {
          if (!refusal)
            commit_response(replayable, false);
          else if (refusal->code == api::Code::outbox_full && request_.event && !request_.is_delivery() &&
                   transaction_.fails_for_lack_of_room(true))
            answer(*refusal);  // the member that holds the connection retries the event
          else if (refusal->code == api::Code::store_unreachable || refusal->code == api::Code::overloaded)
            answer({api::Code::state_not_stored, refusal->detail});  // the effect isn't at fault
          else
            answer(refuse_effects(exchange_, refusal->detail));
          if (exchange_.active() && !pending_)
            resume_timer_.after({});  // the app may have been paused meanwhile
        });
    return Next::stop;
  }

  Next commit_response(Replayable replayable, bool failed) {
    http::ResponseHead& head = pending_->head.get();
    http::Trailers trailers = std::move(pending_->state_trailers);
    const bool takes_trailers = !trailers.empty();
    auto change = value_.take_change(head, trailers, failed);
    if (!change) return answer(change.error());
    if (takes_trailers) {
      http::OwnedTrailers rest;
      rest.assign(trailers);
      pending_->trailers = std::move(rest);
    }
    // A response that changes the state is always stored, because a second run would change the state again.
    if (turn_.request().repeat && !failed &&
        (*change || should_store_without_change(head.status, *turn_.snapshot(),
                                                context_.config.state.idempotency_max_per_key))) {
      if (!*change) change->emplace();
      (*change)->response = replay_.make_stored_response(*pending_, replayable);
      pending_->repeat = repeat_note(replayable);
    }
    commit_pending(*change);
    return Next::stop;
  }

  // --- the commit result

  // Ends the turn. On a conflict this function retries or fails the request, so the caller must stop.
  End commit(const std::optional<keys::Change>& change) {
    waits_.stop_watching();
    // A long poll, or a turn at a member on the losing side of a network partition, does not prevent its key
    // from moving. If the key has moved, the new owner does not expect the change, so it is treated as a
    // conflict.
    const bool is_late = change && (turn_.request().is_long_poll || !context_.view->has_joined) &&
                         !forwarding_.routing().is_ours(exchange_.facts().cluster);
    const bool needs_turn = is_late || (change && turn_.request().is_optimistic);
    if (needs_turn) guard_.release();
    const keys::Committed committed =
        needs_turn ? keys::Committed::changed : guard_.commit(change ? &*change : nullptr);
    if (turn_.snapshot() && (committed == keys::Committed::stored || committed == keys::Committed::waits))
      history_.record_commit(*turn_.snapshot(), change, committed == keys::Committed::waits);
    const End end = turn_.committed(committed);
    switch (end) {
      case End::pass_on: transaction_.confirm(); break;
      case End::wait:
        timing_.enter(obs::Step::commit);
        if (change && on_commit_) on_commit_();
        break;
      case End::run_again: run_again(); break;
      case End::fail:
        answer(committed == keys::Committed::caller_is_stale ? stale_caller_error()
                                                             : value_changed_twice_error(request_));
    }
    return end;
  }

  void commit_pending(const std::optional<keys::Change>& change) {
    if (commit(change) == End::pass_on) release_response();
  }

  // Called with the store's result for the commit.
  void on_settled(const keys::Settled& settled) override {
    history_.record_commit_result(settled);
    const End end = turn_.settled(settled.result);
    if (end == End::run_again) return run_again();
    if (end == End::fail) return exchange_.answer(commit_failure_error(context_, request_.key, settled));
    transaction_.confirm();
    release_response();
    exchange_.attempt().more_reply();  // not in release_response(), which may run inside an Upstream callback
  }

  // Passes the pending response on to the client.
  void release_response() {
    const auto pending = take_pending();
    Response response{.head = pending->head.get(), .end = pending->is_bodyless, .repeat = pending->repeat};
    if (drop_if_client_left(response) == Next::go) exchange_.resume(*this, response);
    if (exchange_.active() && !pending->body.empty()) exchange_.pass_on_body(pending->body);
    if (!exchange_.active()) return;
    if (pending->is_broken) return exchange_.reply_broken();
    if (pending->trailers) exchange_.reply_end(pending->trailers->get());
  }

  // Drops the response if its client has left. Its change has been handled by now.
  Next drop_if_client_left(const Response& response) {
    history_.record_response(response);
    if (exchange_.has_client()) return Next::go;
    if (!needs_discarded_body() || response.end || response.head.status == 101) return end_exchange();
    if (!turn_lasts_for_body()) {
      forwarding_.client_left(Clock::now() + limits::error_response_time);
      exchange_.set_timer();
    }
    timing_.enter(obs::Step::response);  // the stages above do not get this response
    exchange_.divert(this);
    return Next::stop;
  }

  Next end_exchange() {
    exchange_.finish();
    return Next::stop;
  }

  // The app's response is based on outdated state. The request is retried if a second run is harmless.
  void run_again() {
    take_pending();
    transaction_.release();
    exchange_.failed(turn_.conflicted() ? forward::Outcome::outdated : forward::Outcome::maybe_executed,
                     "the key's state had changed");
  }

  AffinityStage& affinity_;
  WaitsStage& waits_;
  TimingStage& timing_;
  HistoryStage& history_;
  bool goes_first_ = false;
  bool is_own_delivery_ = false;  // a delivery that the key has sent to itself
  bool is_handoff_ = false;       // served by a former owner that has yet to release the key
  std::function<std::shared_ptr<keys::Condition>()> make_condition_;
  std::function<void()> on_commit_;
  std::function<void()> on_body_end_;
  keys::Turn turn_;
  keys::TransactionGuard transaction_{*context_.access_guards};
  keys::AccessGuard guard_{*context_.access_guards, *this};            // active unless turn_ is idle
  keys::AccessGuard body_turn_guard_{*context_.access_guards, *this};  // never waits, so it gets no events
  TurnValue value_{exchange_, turn_, guard_, transaction_, affinity_, timing_};
  Replay replay_{exchange_, turn_, timing_,
                 [this](WholeResponse stored) { send_stored_response(std::move(stored)); }};
  std::unique_ptr<TurnEffects> effects_;      // null until a response has effects
  std::unique_ptr<PendingResponse> pending_;  // null: no response is being held back
  std::string call_chain_;                    // the value of Ringside-Call-Chain
  net::Timer check_timer_{context_.timers, [this] { check_slow_request(); }};
  // Limits how long a response is buffered. When it fires, an incomplete response counts as a stream.
  net::Timer gather_timer_{context_.timers, [this] {
                             end_gathering(pending_->has_ended() ? Replayable::yes : Replayable::stream);
                           }};
  net::Timer resume_timer_{context_.timers, [this] { exchange_.attempt().more_reply(); }};
};

}  // namespace ringside::worker
