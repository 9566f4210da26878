// Serves the calls of all endpoints (request/endpoint.hpp) in place of the app.
//
// A call with Ringside-Call-Chain belongs to the turn of the last request in the chain. Only the member that
// runs the turn knows about it, and that is the member that the app calls. So the entry member decides
// whether the call joins the turn, is rejected because the turn was aborted, or is committed separately at
// its key's owner (decisions/0093).
//
// An endpoint is an API call that ringside serves from the store, such as /v1/state. A turn is the exclusive
// right to handle a request for a key. The entry member is the one that received the request from the client.
// A stage is request middleware.
#pragma once

#include "daemon/worker/stages/history.hpp"
#include "daemon/worker/state/state_call.hpp"

namespace ringside::worker {

class StateApiStage final : public Stage {
 public:
  StateApiStage(HttpExchange& exchange, TimingStage& timing, HistoryStage& history)
      : Stage(exchange),
        timing_(timing),
        history_(history),
        resume_timer_(context_.timers, [this] { resume_call(); }) {}

  // Called before the request is routed.
  Next on_start() override {
    if (request_.is_changing_call()) buffer_whole_body();
    if (endpoint().serve_at_entry != nullptr) {
      endpoint().serve_at_entry(exchange_);
      return Next::stop;
    }
    const Endpoint::Joins joins = request_.may_join_turn ? endpoint().joins : Endpoint::Joins::never;
    if (joins == Endpoint::Joins::never || request_.from_member || request_.metadata.callers.empty() ||
        (!request_.has_key() && joins != Endpoint::Joins::any_key) || context_.store == nullptr)
      return Next::go;
    const std::uint64_t transaction_id = keys::last_transaction_id(request_.metadata.callers);
    const State state = context_.key_service->with_turn(transaction_id, [this](keys::Transaction& turn) {
      scope_.key = turn_key_ = turn.key;
      scope_.of = turn.terms.of;
    });
    if (scope_.of == keys::Transaction::Of::observer && scope_.key == request_.key && !request_.is_read() &&
        endpoint().changes_value)
      return answer({.code = api::Code::conflict,
                     .detail = "a request on a route with turn: none cannot change its key's state",
                     .remedy = "Have the handler send a message to its own key instead."});
    if (state == State::aborted || state == State::unknown)
      return request_.is_read() ? Next::go : answer(turn_aborted(state));
    if (state == State::open && scope_.key != request_.key && !request_.is_read() &&
        joins == Endpoint::Joins::only_own_key)
      return answer({.code = api::Code::conflict,
                     .detail = std::string(endpoint().other_key_error),
                     .remedy = endpoint().other_key_remedy});
    if (state == State::committed || (joins != Endpoint::Joins::any_key && scope_.key != request_.key))
      return Next::go;

    scope_.transaction_id = transaction_id;
    request_.here_only = true;
    exchange_.renew_routing();
    return Next::go;
  }

  // Called before the request is sent to this node's app.
  Next on_app() override {
    enter_timing_step();
    if (scope_.transaction_id != 0 && !request_.is_read() && await_turn() == Next::stop) return Next::stop;
    serve_call();
    return Next::stop;
  }

  // Called with the headers that are about to be sent to another member. A call gets its deduplication id
  // when it is first forwarded. A call served at its entry member needs none, because it cannot be lost in
  // flight.
  void on_forward(UpstreamHead& head) override {
    if (!request_.is_changing_call()) return;
    const forward::Routing& routing = forwarding_.routing();
    std::string& text = request_.metadata.call_id;
    if (text.empty()) {
      assigned_call_id_ = context_.access_guards->call_slots().take(
          routing.key_hash(), context_.key_service->now().wall, context_.rng);
      text = to_string(assigned_call_id_);
    }
    if (routing.executed_maybe()) text = to_string(call_id_of(exchange_));
    head.add("Ringside-Call-Id", text);
  }

  // Called for each piece of the request body. Resumes through a timer, because the Downstream must not be
  // re-entered from here.
  Next on_body(std::string_view) override {
    if (forwarding_.is<forward::AwaitingBody>() && exchange_.request_body().room() == 0)
      resume_timer_.after({});
    return Next::go;
  }

  Next on_body_end() override {
    if (forwarding_.at_app() && exchange_.attempt().active()) enter_timing_step();
    if (!forwarding_.is<forward::AwaitingBody>()) return Next::go;
    resume_call();
    return Next::stop;
  }

  // Called when routing gives up, and may rewrite the error.
  void on_failure(forward::Failure why, api::Problem& problem) override {
    if (why == forward::Failure::no_answer && call_ != nullptr && forwarding_.routing().local())
      call_->explain_timeout(problem);
  }

  // Called when the request has ended.
  void on_end() override {
    resume_timer_.cancel();
    scope_ = {};
    call_ = nullptr;
    if (assigned_call_id_) context_.access_guards->call_slots().release(std::exchange(assigned_call_id_, {}));
  }

 private:
  using State = keys::Transaction::State;

  [[nodiscard]] const Endpoint& endpoint() const {
    return request_.endpoint != nullptr ? *request_.endpoint : adapter_endpoint;
  }

  // Buffers the whole body, because the call must be resent if the key moves or if its turn ends during the
  // upload.
  void buffer_whole_body() {
    const auto most =
        std::max(static_cast<std::size_t>(context_.config.state.value_max), endpoint().body_max);
    exchange_.request_body().begin(exchange_.body_finished(), most + 1);
    exchange_.request_body().reserve(request_.http().framing);
  }

  void serve_call() {
    const auto make = endpoint().make_call;
    auto found = std::ranges::find(call_handlers_, make, &decltype(call_handlers_)::value_type::first);
    if (found == call_handlers_.end()) found = call_handlers_.emplace(found, make, make(exchange_));
    scope_.span = timing_.span();
    scope_.result = &history_.result();
    scope_.effects = &history_.effects();
    call_ = found->second.get();
    call_->serve(scope_);
  }

  // A change waits for its body, and then for its commit, which includes any wait for a turn.
  void enter_timing_step() {
    if (!request_.is_read()) timing_.enter(exchange_.body_finished() ? obs::Step::commit : obs::Step::body);
  }

  // Returns Next::go if the call is complete and its turn is still open.
  Next await_turn() {
    if (!exchange_.body_finished() && exchange_.request_body().room() > 0) {
      forwarding_.body_awaited(Clock::now());
      exchange_.set_timer();
      if (forwarding_.awaits_continue()) exchange_.send_continue();
      return Next::stop;
    }
    const State state = context_.key_service->with_turn(scope_.transaction_id, [](auto&) {});
    if (state == State::open) return Next::go;
    if (state == State::committing) {
      forwarding_.key_awaited(Clock::now());
      exchange_.set_timer();
      resume_timer_.after(limits::commit_check_pause);
      return Next::stop;
    }
    if (state != State::committed) return answer(turn_aborted(state));
    scope_.transaction_id = 0;
    request_.here_only = !request_.has_key();
    exchange_.renew_routing();
    return act(forwarding_.start(exchange_.facts()));
  }

  void resume_call() {
    resume_timer_.cancel();
    const forward::Facts facts = exchange_.facts();
    act(forwarding_.is<forward::AwaitingBody>() ? forwarding_.body_ready(facts)
                                                : forwarding_.key_free(facts));
  }

  TimingStage& timing_;
  HistoryStage& history_;
  CallScope scope_;
  keys::OwnCallId assigned_call_id_;  // the id that this member has given the call
  std::string turn_key_;              // storage for scope_.key
  // Each kind of call is created on first use, because thousands of exchanges may only ever be waiting polls.
  std::vector<std::pair<decltype(Endpoint::make_call), std::unique_ptr<KeyCall>>> call_handlers_;
  KeyCall* call_ = nullptr;  // the one that has served this request; null: none yet
  net::Timer resume_timer_;
};

}  // namespace ringside::worker
