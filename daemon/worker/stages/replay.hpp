// Handles Idempotency-Key. The first response is stored with its change (commit.hpp) and replayed for a
// repeat. The app never sees the repeat, so this stage must check that the repeat's Fingerprint matches.
#pragma once

#include "daemon/worker/stages/commit.hpp"

namespace ringside::worker {

// While a repeat's body arrives, this stage acts as the Upstream. It keeps only the body's digest.
class ReplayStage final : public Stage, Upstream {
 public:
  ReplayStage(HttpExchange& exchange, const GateStage& gate, CommitStage& commit, TimingStage& timing)
      : Stage(exchange), gate_(gate), commit_(commit), timing_(timing) {}

  // Builds the response to store (CommitStage::Record). A response that came before the end of the request's
  // body cannot be replayed, because the body of a repeat could not be compared.
  [[nodiscard]] keys::StoredResponsePtr record(WholeResponse& response, Replayable& replayable) const {
    if (!exchange_.body_finished()) replayable = Replayable::stream;
    if (replayable == Replayable::yes &&
        std::cmp_greater(response.body.size(), context_.config.state.answer_max))
      replayable = Replayable::too_large;

    http::ResponseHead head;
    std::string_view body;
    http::Trailers trailers;
    if (replayable == Replayable::yes) {
      head = response.head.get();
      take_reply(head);
      body = response.body;
      if (response.trailers) trailers = without_own_fields(response.trailers->get());
    } else {
      head.status = 204;
      head.fields.push_back({repeat_field, repeat_note(replayable), http::Name::ringside});
    }
    const std::string body_digest = fingerprint_->body();
    head.fields.push_back(
        {Fingerprint::credentials_field, fingerprint_->credentials(), http::Name::ringside});
    if (exchange_.body_finished())
      head.fields.push_back({Fingerprint::body_field, body_digest, http::Name::ringside});
    return std::make_shared<const keys::StoredResponse>(
        keys::StoredResponse{gate_.turn.repeat, to_bytes(std::move(head), body, trailers),
                             context_.key_service->now().wall + context_.config.state.answer_ttl});
  }

  // Replays the stored response, if any. The fingerprint gets the buffered body here, the rest in on_body().
  Next on_app() override {
    if (!gate_.turn.repeat) return Next::go;
    if (!fingerprint_) {
      fingerprint_ = std::make_unique<Fingerprint>(request_.http(), gate_.turn.repeat);
      fingerprint_->add_body(exchange_.request_body().kept());
    }
    if (!gate_.turn.seen->response) {
      auto refusal = refuse_new_response(context_, *gate_.turn.seen);
      return refusal ? answer(std::move(*refusal)) : Next::go;
    }
    replay();
    return Next::stop;
  }

  Next on_body(std::string_view data) override {
    if (fingerprint_) fingerprint_->add_body(data);
    return Next::go;
  }

  void on_end() override { fingerprint_.reset(); }

 private:
  // Sends the stored response or a refusal. It first waits for the end of the request body, because many
  // clients read nothing until then. A gRPC call is answered at once if no body digest is stored, because a
  // streaming client may wait for the response before it ends the body.
  void replay() {
    auto response = parse_response(gate_.turn.seen->response->response);
    const bool has_digest = response && http::find(response->head.get().fields, Fingerprint::body_field);
    if (!exchange_.body_finished() && (has_digest || !gate_.is_grpc_call())) {
      attach(exchange_.attempt());
      timing_.enter(obs::Step::body);
      forwarding_.allow_body();
      return exchange_.accepted();
    }
    context_.metrics.replays.add();
    if (auto refusal = objection_to(response ? response->head.get() : http::ResponseHead()))
      return exchange_.answer(std::move(*refusal));
    take_reply(response->head.get());
    commit_.replay(std::move(*response));
  }

  [[nodiscard]] std::optional<api::Problem> objection_to(const http::ResponseHead& stored) const {
    const auto not_kept = [](std::string detail, std::string_view remedy = {}) {
      return api::Problem{.code = api::Code::answer_not_kept, .detail = std::move(detail), .remedy = remedy};
    };
    if (gate_.turn.seen->response->response == keys::erased_response)
      return not_kept("the answer has been erased with the key's state",
                      "Send a new request with a new Idempotency-Key if it is to run again.");
    const auto body = http::find(stored.fields, Fingerprint::body_field),
               why = http::find(stored.fields, repeat_field);
    if (http::find(stored.fields, Fingerprint::credentials_field) != fingerprint_->credentials())
      return not_kept(
          "a request with this Idempotency-Key and other headers, which may be credentials, has been "
          "answered",
          "Send a repeat with the headers of the first request, and a new request with a new "
          "Idempotency-Key.");
    if (body && *body != fingerprint_->body())
      return api::Problem{api::Code::idempotency_mismatch,
                          "a request with this Idempotency-Key and another body has been answered"};
    if (!why) return std::nullopt;
    return not_kept(*why == repeat_note(Replayable::stream)
                        ? "the answer was a stream, or came before the end of the request's body"
                        : "the answer had more than " + std::to_string(context_.config.state.answer_max) +
                              " bytes (state.answer_max)");
  }

  void send_body(std::string_view) override {}
  void send_end(const http::Trailers&) override {
    release();
    replay();
  }
  [[nodiscard]] std::size_t body_backlog() const override { return 0; }
  [[nodiscard]] bool sent() const override { return true; }
  void more_reply() override {}
  void cancel() override {}

  const GateStage& gate_;
  CommitStage& commit_;
  TimingStage& timing_;
  std::unique_ptr<Fingerprint> fingerprint_;  // null: the response is not stored
};

}  // namespace ringside::worker
