// The end of a turn. The change in the app's response is committed, and the response is held back until the store has
// everything that the request has seen and changed.
//
// Usually the head is enough for the commit. The whole response is gathered (buffered) first if it is stored
// for repeats (replay.hpp), or if its gRPC status is still to come. If the response turns out to be too large
// or a stream, the gathering stops and the change is committed at once.
#pragma once

#include "daemon/worker/stages/state.hpp"

namespace ringside::worker {

class CommitStage final : public Stage {
 public:
  // Builds the response to store for an Idempotency-Key. It may change the Replayable argument from `yes`.
  using Record = std::function<keys::StoredResponsePtr(WholeResponse&, Replayable&)>;

  CommitStage(HttpExchange& exchange, GateStage& gate, StateStage& state, Record record)
      : Stage(exchange),
        gate_(gate),
        state_(state),
        record_(std::move(record)),
        timer_(context_.timers,
               [this] { end_gathering(pending_->has_ended() ? Replayable::yes : Replayable::stream); }) {}

  // Sends a stored response in place of the app's.
  void replay(WholeResponse response) {
    const bool is_bodyless = !response.trailers;
    keep_pending(std::move(response), is_bodyless);
    pending_->repeat = "replayed";
    commit_pending(std::nullopt);
  }

  Next on_response(Response& response) override {
    if (!gate_.lease().is_active()) return Next::go;
    if (!exchange_.has_client() && !exchange_.body_finished())
      return Next::go;  // the client left during its upload, so nothing is committed
    http::ResponseHead& head = response.head;
    const bool awaits_status = !response.end && !request_.metadata.held && is_grpc(head.fields);
    if (head.status < 500 && (gate_.turn.repeat || awaits_status)) return gather(head, response.end);

    http::Trailers none;
    const auto change = state_.take_change(head, none, is_failure(head, response.end ? &none : nullptr));
    if (!change) return answer(change.error());
    const keys::Committed committed = commit(*change);
    if (committed == keys::Committed::waits) keep_pending({OwnedReply(head)}, response.end);
    return committed == keys::Committed::stored ? Next::go : Next::stop;
  }

  [[nodiscard]] std::optional<std::size_t> backlog() const override {
    return gathers() ? 0 : pending_->body.size();
  }

  Next on_response_body(std::string_view data) override {
    if (gathers() && request_.is_delivery()) return Next::stop;  // only its final status is needed
    pending_->body.append(data);
    if (!gathers()) return Next::stop;
    auto most = static_cast<std::size_t>(context_.config.state.answer_max);
    if (is_grpc(pending_->head.get().fields)) {
      most = limits::rpc_message_bytes + empty_grpc_message.size();
      const Instant latest = Clock::now() + limits::answer_gather_time;  // data came: shorten the wait
      if (timer_.pending() && timer_.due() > latest) timer_.at(latest);
    }
    if (pending_->body.size() > most) end_gathering(Replayable::too_large);
    return Next::stop;
  }

  Next on_response_end(const http::Trailers& trailers) override {
    pending_->trailers.emplace().assign(trailers);
    return gathers() ? gathered_all() : Next::stop;
  }

  Next on_response_broken() override {
    pending_->is_broken = true;
    if (!gathers()) return Next::stop;
    take_pending();  // discards the truncated response without committing its change
    exchange_.failed(forward::Outcome::maybe_executed, "the app's answer broke off");
    return Next::stop;
  }

  Next on_body_end() override {
    if (!gathers()) return Next::go;
    if (pending_->has_ended()) return gathered_all();
    time_gathering();
    return Next::go;
  }

  void on_failure(forward::Failure why, api::Problem& problem) override {
    if (why == forward::Failure::not_stored && gathers())
      problem.detail = "the app's answer was not complete within the request's time";
    if (why == forward::Failure::maybe_executed && was_stale_)
      problem = {api::Code::state_changed,
                 "the app of " + context_.view->name +
                     " has answered, and the key's state had changed since it was asked"};
  }

  void on_end() override {
    timer_.cancel();
    pending_.reset();
    was_stale_ = false;
  }

 private:
  struct Pending : WholeResponse {
    bool is_bodyless = false;
    bool is_broken = false;
    std::string_view repeat{};  // the Ringside-Repeat value to send; empty: none
    [[nodiscard]] bool has_ended() const { return is_bodyless || trailers; }
  };

  [[nodiscard]] bool gathers() const { return gate_.turn.lasts_for_body; }

  void keep_pending(WholeResponse response, bool is_bodyless) {
    pending_.reset(new Pending{std::move(response), is_bodyless});
    exchange_.divert(this);
    forwarding_.response_waits();
    exchange_.set_timer();
  }

  std::unique_ptr<Pending> take_pending() {
    if (pending_) forwarding_.response_settled();
    gate_.turn.lasts_for_body = false;
    timer_.cancel();
    exchange_.divert(nullptr);
    return std::move(pending_);
  }

  // --- gathering: the whole response is buffered before the commit

  Next gather(const http::ResponseHead& head, bool end) {
    keep_pending({OwnedReply(head)}, end);
    gate_.turn.lasts_for_body = true;
    if (end) return gathered_all();
    // The body of a delivery's response is dropped, so its head must not announce a length.
    if (request_.is_delivery()) pending_->head.get().framing = {http::BodyKind::chunked};
    const auto type = http::find(head.fields, http::Name::content_type).value_or("");
    if (http::is_event_stream(type) || head.status == 101) return end_gathering(Replayable::stream);
    const auto most = static_cast<std::uint64_t>(context_.config.state.answer_max);
    if (head.framing.kind == http::BodyKind::length && head.framing.length > most && !is_grpc_type(type))
      return end_gathering(Replayable::too_large);
    return time_gathering();
  }

  // Sets the time at which buffering stops and the response counts as a stream. No time is set for a message,
  // because only the final gRPC status tells whether the app has handled it.
  Next time_gathering() {
    if (request_.is_delivery()) return Next::stop;
    const Instant now = Clock::now();
    Duration time = (gate_.end_of_turn(now) - now) / 2;  // leaves time for the commit
    if (!exchange_.body_finished() && !pending_->has_ended() && gate_.is_grpc_call())
      time = std::min<Duration>(time, limits::duplex_gather_time);
    else if (!awaits_first_message(pending_->head.get(), pending_->body, bool(gate_.turn.repeat)))
      time = std::min<Duration>(time, limits::answer_gather_time);
    timer_.at(now + time);
    return Next::stop;
  }

  // Called when the whole response is buffered. Over HTTP/2 the app may respond before the frame that ends
  // the request body has arrived. With an Idempotency-Key the commit waits for that frame, because a repeat
  // is recognised by the digest of the complete body.
  Next gathered_all() {
    const auto& framing = request_.http().framing;
    const bool has_all =
        framing.kind == http::BodyKind::length && framing.length == exchange_.request_body().received();
    if (gate_.turn.repeat && !exchange_.body_finished() && (has_all || gate_.is_grpc_call()))
      return time_gathering();
    return end_gathering(Replayable::yes);
  }

  Next end_gathering(Replayable replayable) {
    gate_.turn.lasts_for_body = false;
    timer_.cancel();
    http::ResponseHead& head = pending_->head.get();
    // State fields in trailers count only for gRPC. Other responses must have them in the head.
    const bool takes_trailers = pending_->trailers && is_grpc(head.fields);
    http::Trailers trailers = takes_trailers ? pending_->trailers->get() : http::Trailers();
    const bool failed = is_failure(head, replayable == Replayable::yes ? &trailers : nullptr);
    auto change = state_.take_change(head, trailers, failed);
    if (!change) return answer(change.error());
    if (takes_trailers) {
      http::OwnedTrailers rest;
      rest.assign(trailers);
      pending_->trailers = std::move(rest);
    }
    // A response that changes the state is always stored, because a second run would change the state again.
    if (gate_.turn.repeat && !failed &&
        (*change ||
         is_stored_unchanged(head.status, *gate_.turn.seen, context_.config.state.answers_per_key))) {
      if (!*change) change->emplace();
      (*change)->response = record_(*pending_, replayable);
      pending_->repeat = repeat_note(replayable);
    }
    commit_pending(*change);
    return Next::stop;
  }

  // --- the commit result

  // Commits the change. On a conflict this function retries or fails the request, so the caller must stop.
  keys::Committed commit(const std::optional<keys::Change>& change) {
    const keys::Committed committed =
        gate_.commit(change, [this](const keys::Settled& settled) { on_settled(settled); });
    if (committed == keys::Committed::changed) run_again();
    // The app has changed the value by a call during this request. A retry would probably conflict again.
    if (committed == keys::Committed::changed_by_own_call) answer(value_changed_twice());
    if (committed == keys::Committed::caller_is_stale) answer(stale_caller());
    return committed;
  }

  void commit_pending(const std::optional<keys::Change>& change) {
    if (commit(change) == keys::Committed::stored) pass_on();
  }

  void on_settled(const keys::Settled& settled) {
    using Result = keys::CommitResult;
    // An Idempotency-Key makes `unsure` safe to retry: if the commit did succeed, the retry is a replay.
    if (settled.result == Result::refused || (settled.result == Result::unsure && gate_.turn.repeat))
      return run_again();
    if (settled.result != Result::stored)
      return exchange_.answer(not_committed(context_, request_.key, settled));
    pass_on();
    exchange_.attempt().more_reply();  // not in pass_on(), which may run inside an Upstream callback
  }

  void pass_on() {
    const auto pending = take_pending();
    Response response{.head = pending->head.get(), .end = pending->is_bodyless, .repeat = pending->repeat};
    exchange_.resume(*this, response);
    if (exchange_.active() && !pending->body.empty()) exchange_.reply_body(pending->body);
    if (!exchange_.active()) return;
    if (pending->is_broken) return exchange_.reply_broken();
    if (pending->trailers) exchange_.reply_end(pending->trailers->get());
  }

  // The app's response is based on outdated state. The request is retried if a second run is harmless.
  void run_again() {
    take_pending();
    was_stale_ = true;
    exchange_.failed(gate_.after_conflict(), "the key's state had changed");
  }

  GateStage& gate_;
  StateStage& state_;
  Record record_;
  std::unique_ptr<Pending> pending_;  // null: no response is held back
  net::Timer timer_;                  // limits the gathering; when it fires, the response counts as a stream
  bool was_stale_ = false;            // the state has changed during an attempt
};

}  // namespace ringside::worker
