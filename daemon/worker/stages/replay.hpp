// Handles Idempotency-Key. The first response is stored together with its state change, and is replayed for
// any retry. The app never sees the retry, so this node must check that the retry's Fingerprint matches the
// original's.
//
// A turn is the exclusive right to handle a request for a key. A stage is request middleware.
#pragma once

#include "daemon/worker/stages/state.hpp"
#include "daemon/worker/state/stored_response.hpp"

namespace ringside::worker {

// A helper of TurnStage. While the body of a retry arrives, it acts as the Upstream and keeps only the body's
// digest.
class Replay final : Upstream {
 public:
  using SendResponse = std::function<void(WholeResponse)>;  // sends a stored response in place of the app's

  Replay(HttpExchange& exchange, const keys::Turn& turn, TimingStage& timing, SendResponse send)
      : exchange_(exchange), turn_(turn), timing_(timing), send_response_(std::move(send)) {}

  // Builds the response to store, and may change `replayable`. A response that arrived before the request
  // body was complete cannot be replayed, because there is no body digest to compare a retry with.
  [[nodiscard]] keys::StoredResponsePtr make_stored_response(WholeResponse& response,
                                                             Replayable& replayable) const {
    if (!exchange_.body_finished()) replayable = Replayable::stream;
    if (replayable == Replayable::yes &&
        std::cmp_greater(response.body.size(), context_.config.state.idempotency_max_response))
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
        keys::StoredResponse{turn_.request().repeat, to_bytes(std::move(head), body, trailers),
                             context_.key_service->now().wall + context_.config.state.idempotency_ttl});
  }

  // Call before make_stored_response() or replay(). The fingerprint gets the buffered body here, and the rest
  // by add_body().
  void begin() {
    if (fingerprint_) return;
    fingerprint_ = std::make_unique<Fingerprint>(exchange_.request().http(), turn_.request().repeat);
    fingerprint_->add_body(exchange_.request_body().kept());
  }
  void add_body(std::string_view data) {
    if (fingerprint_) fingerprint_->add_body(data);
  }
  void end() { fingerprint_.reset(); }

  // Sends the stored response, or an error if it cannot be replayed. It first waits for the end of the
  // request body, because many clients read nothing until then. A gRPC call gets its response at once if no
  // body digest is stored, because a streaming client may wait for the response before it ends the body.
  void replay() {
    auto response = parse_response(turn_.snapshot()->response->response);
    const bool has_digest = response && http::find(response->head.get().fields, Fingerprint::body_field);
    if (!exchange_.body_finished() && (has_digest || !is_grpc_call(exchange_))) {
      attach(exchange_.attempt());
      timing_.enter(obs::Step::body);
      exchange_.forwarding().allow_body();
      return exchange_.accepted();
    }
    context_.metrics.replays.add();
    if (auto refusal = replay_error(response ? response->head.get() : http::ResponseHead()))
      return exchange_.answer(std::move(*refusal));
    take_reply(response->head.get());
    send_response_(std::move(*response));
  }

 private:
  // Returns why the stored response cannot be replayed for this request, or nullopt if it can.
  [[nodiscard]] std::optional<api::Problem> replay_error(const http::ResponseHead& stored) const {
    const auto not_stored_error = [](std::string detail, std::string_view remedy = {}) {
      return api::Problem{
          .code = api::Code::response_not_stored, .detail = std::move(detail), .remedy = remedy};
    };
    if (turn_.snapshot()->response->response == keys::erased_response)
      return not_stored_error("the stored response was erased with the key's state",
                              "To run the request again, send it with a new Idempotency-Key.");
    const auto body = http::find(stored.fields, Fingerprint::body_field),
               why = http::find(stored.fields, repeat_field);
    if (!body && !why)
      return not_stored_error("the stored response is corrupt",
                              "Send a separate request to find out what the original one changed.");
    if (http::find(stored.fields, Fingerprint::credentials_field) != fingerprint_->credentials())
      return not_stored_error(
          "this Idempotency-Key was already used for a request with different headers, which may be "
          "credentials",
          "Send the original headers when you retry, and use a new Idempotency-Key for a new request.");
    if (body && *body != fingerprint_->body())
      return api::Problem{api::Code::idempotency_mismatch,
                          "this Idempotency-Key was already used for a request with a different body"};
    if (!why) return std::nullopt;
    return not_stored_error(*why == repeat_note(Replayable::stream)
                                ? "the response was streamed, or arrived before the request body was complete"
                                : "the response was larger than " +
                                      std::to_string(context_.config.state.idempotency_max_response) +
                                      " bytes (state.idempotency_max_response)");
  }

  // The Upstream interface. The body is discarded, and its end triggers the replay.
  void send_body(std::string_view) override {}
  void send_end(const http::Trailers&) override {
    release();
    replay();
  }
  [[nodiscard]] std::size_t body_backlog() const override { return 0; }
  [[nodiscard]] bool sent() const override { return true; }
  void more_reply() override {}
  void cancel() override {}

  HttpExchange& exchange_;
  Context& context_ = exchange_.context();
  const keys::Turn& turn_;
  TimingStage& timing_;
  SendResponse send_response_;
  std::unique_ptr<Fingerprint> fingerprint_;  // null: the response is not stored
};

}  // namespace ringside::worker
