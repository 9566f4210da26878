// Passes the key's value to the app in request headers, and reads the change from the app's response.
//
// A turn is the exclusive right to handle a request for a key. A delivery is a request that ringside has
// stored and retries until it succeeds, such as a message or an alarm. A ConnectionEvent is a request that
// tells the app about a connection that ringside holds for it. A stage is request middleware.
#pragma once

#include "daemon/keys/turn.hpp"
#include "daemon/worker/stages/affinity.hpp"
#include "daemon/worker/stages/report.hpp"
#include "daemon/worker/stages/timing.hpp"
#include "daemon/worker/state/row_edit.hpp"
#include "daemon/worker/state/state_fields.hpp"

namespace ringside::worker {

// A ConnectionEvent gets effect_refused, because its feature would retry it after state_changed.
[[nodiscard]] inline api::Problem value_changed_twice_error(const IncomingRequest& request) {
  return {.code = request.event ? api::Code::effect_refused : api::Code::state_changed,
          .detail = "the response sets the state, but a call from the same request has already changed it",
          .remedy =
              "Change the state in only one way per turn: with Ringside-State, with a PUT that has "
              "Ringside-Call-Chain, or with a request to the key."};
}

// Whether the request is gRPC. Any client can send gRPC's content type, so the app must also speak HTTP/2.
[[nodiscard]] inline bool is_grpc_call(HttpExchange& exchange) {
  return exchange.context().view->app_settings.protocol == config::AppProtocol::h2c &&
         is_grpc(exchange.request().http().fields);
}

// A helper of TurnStage; not a stage itself.
// Sends the key's value with the request, and extracts the change from the response.
class TurnValue {
 public:
  using MaybeChange = Result<std::optional<keys::Change>, api::Problem>;

  TurnValue(HttpExchange& exchange, const keys::Turn& turn, const keys::AccessGuard& guard,
            keys::TransactionGuard& transaction, AffinityStage& affinity, const TimingStage& timing)
      : exchange_(exchange),
        turn_(turn),
        guard_(guard),
        transaction_(transaction),
        affinity_(affinity),
        timing_(timing) {}

  // Returns why the response must not change the key, or an empty string if it may.
  [[nodiscard]] std::string_view why_no_change(const http::ResponseHead& head, bool failed) const {
    if (failed) return "the response is an error, so the key's state is unchanged";
    return request_.is_delivery() && head.status / 100 != 2
               ? "the delivery failed, so the key's state is unchanged"
               : "";
  }

  // Removes the state headers from a response, and returns the turn's combined change: what those headers ask
  // for, what the app's API calls did, and the completion of a delivery. A response that has
  // `failed` changes nothing.
  [[nodiscard]] MaybeChange take_change(http::ResponseHead& head, http::Trailers& trailers, bool failed) {
    if (!has_state()) return std::optional<keys::Change>();
    const std::string_view why_not = why_no_change(head, failed);
    auto api_change = transaction_.seal();
    if (!why_not.empty()) transaction_.release();
    StateFields fields;
    fields.read(head.fields);
    fields.read(trailers);
    remove_state_fields(exchange_, head.fields, why_not);
    remove_state_fields(exchange_, trailers, why_not);
    if (transaction_.has_unfinished_calls())
      return refuse_effects(exchange_, "the handler's POST /v1/effects was refused, or had not returned yet");
    if (!why_not.empty() || !(fields.any() || api_change || request_.is_delivery()))
      return std::optional<keys::Change>();

    auto change = change_of(fields, context_.config.state.ttl, context_.key_service->now().wall);
    if (const auto refused = change ? refusal_of(*change) : change.error()) {
      warn_about_header(exchange_, refused->name, "the response was rejected: the header " + refused->cause);
      return api::Problem{.code = api::Code::app_error,
                          .detail = std::string(refused->name) + " in the app's response " + refused->cause +
                                    "; nothing was stored",
                          .remedy = refused->remedy};
    }
    if (api_change && api_change->value && change->value) return value_changed_twice_error(request_);
    if (api_change) keys::merge(*change, std::move(*api_change));
    if (fields.ttl && !change->value && snapshot().value == nullptr)
      warn_about_header(exchange_, "Ringside-State-TTL",
                        "the key has no state, and the response does not set any");
    if (turn_.request().is_own_delivery)
      change->delivered = turn_.request().delivery;
    else if (turn_.request().delivery)
      change->response = keys::receipt_of(turn_.request().delivery, context_.key_service->now().wall);
    change->preconditions = transaction_.take_preconditions();
    change->callers = request_.metadata.callers;
    change->span = timing_.span();
    if (!change->operations.empty())
      for (const auto& feature : *context_.features) feature->before_commit(request_, *change);
    affinity_.record_state_change();
    return std::optional(std::move(*change));
  }

  // Adds the value to the request. If it is too long or not valid in a header, the app has to read it with
  // GET /v1/state/{key} instead.
  void add_to(UpstreamHead& head) {
    if (!has_state()) return;
    version_ = to_string(snapshot().version);
    head.add("Ringside-State-Version", version_);
    is_withheld_ = false;
    if (!snapshot().value) return;
    const std::string_view text = snapshot().value->bytes();
    if (const auto field = in_header(text, is_grpc_call(exchange_), escaped_))
      return head.add("Ringside-State", *field, http::Name::ringside_state);
    is_withheld_ = !text.empty();
    length_ = std::to_string(text.size());
    head.add("Ringside-State-Length", length_);
  }

  // The app may reject a request whose headers are too large because of the key's value. A 431 is replaced by
  // an error that explains this. A 400 or 413 can have other causes, so it is passed on to the client and we
  // only log a warning.
  [[nodiscard]] std::optional<api::Problem> validate_status(int status) const {
    if (status != 431 && status != 400 && status != 413) return std::nullopt;
    const std::string note = head_size_hint(status == 431);
    if (note.empty()) return std::nullopt;
    const std::string detail = "the app rejected the request with " + std::to_string(status) + note;
    if (status == 431)
      return api::Problem{
          .code = api::Code::app_error,
          .detail = detail,
          .remedy = "Raise the header size limit of the app's server, or keep the state smaller."};
    if (context_.large_head_log.due(Clock::now()))
      obs::log(obs::Level::warn, "head_too_large",
               {{"cause", detail}, {"request_id", request_.metadata.request_id}});
    return std::nullopt;
  }

  // Returns text for an error message if Ringside-State has pushed the request headers over one of
  // usual_head_limits, and otherwise an empty string. `is_431` means that the app responded with 431. In
  // that case the text is also returned if the value makes up at least an eighth of the headers.
  [[nodiscard]] std::string head_size_hint(bool is_431) const {
    if (!has_state()) return {};
    const http::RequestHead& head = exchange_.upstream_head().get();
    std::size_t head_bytes = head.method.size() + head.target.size() + head.authority.size() + 24;
    for (const auto& field : head.fields) head_bytes += field.name.size() + field.value.size() + 4;
    const std::size_t value = http::find(head.fields, http::Name::ringside_state).value_or("").size();
    const bool crosses_limit = std::ranges::any_of(usual_head_limits, [&](std::size_t limit) {
      return head_bytes - value <= limit && head_bytes > limit;
    });
    if (!crosses_limit && !(is_431 && value >= head_bytes / 8)) return {};
    return "; its headers were about " + std::to_string(head_bytes) + " bytes, " + std::to_string(value) +
           " of them in Ringside-State, which may be more than the app's server accepts";
  }

  // Removes state fields from trailers that arrive after the commit. A gRPC success is then changed to an
  // error.
  void refuse_late_fields(http::Trailers& trailers) const {
    if (!has_state() || std::ranges::none_of(trailers, is_state_field, &http::Field::known)) return;
    remove_state_fields(exchange_, trailers, "it is a trailer that arrived after the key's turn had ended");
    if (grpc_status_of({}, trailers) == "0")
      trailers = {{"grpc-status", "2"},
                  {"grpc-message",
                   "ringside: the state in the app's trailers was not stored, because the call had become a "
                   "stream; send the state in the response headers instead"}};
  }

 private:
  // Whether the turn has the key's state, and the request is served by this node's app.
  [[nodiscard]] bool has_state() const {
    return turn_.has_state() && exchange_.forwarding().routing().local();
  }
  [[nodiscard]] const keys::StateSnapshot& snapshot() const { return *turn_.snapshot(); }

  // Returns the reason to refuse a well-formed change, if there is one.
  [[nodiscard]] std::optional<RefusedField> refusal_of(const keys::Change& change) const {
    if (request_.observes())
      return RefusedField{change.value   ? "Ringside-State"
                          : change.alarm ? "Ringside-Alarm"
                                         : "Ringside-State-TTL",
                          "changes the key, but the route has turn: none",
                          "Have the handler send a message to its own key instead."};
    if (change.value && is_withheld_ && !guard_.was_read_by_api())
      return RefusedField{
          "Ringside-State",
          "would replace a value of " + std::to_string(snapshot().value->bytes().size()) +
              " bytes that the app has not seen, because it is too large for a header or is neither ASCII "
              "nor JSON (see Ringside-State-Length)",
          "Read the state first, using GET /v1/state/{key} with the request's Ringside-Call-Chain, or change "
          "it with PUT or DELETE."};
    const std::string& path = context_.view->app_settings.alarm_path;
    if (change.alarm.value_or(WallTime{}) != WallTime{} && !is_grpc_method(path) && is_grpc_call(exchange_))
      return RefusedField{"Ringside-Alarm",
                          "cannot be delivered, because app.alarm_path (" + path + ") is not a gRPC method",
                          "Set app.alarm_path to a method of the app, such as /shop.Cart/Alarm."};
    return std::nullopt;
  }

  HttpExchange& exchange_;
  Context& context_ = exchange_.context();
  const IncomingRequest& request_ = exchange_.request();
  const keys::Turn& turn_;
  const keys::AccessGuard& guard_;
  keys::TransactionGuard& transaction_;
  AffinityStage& affinity_;
  const TimingStage& timing_;
  bool is_withheld_ = false;                // the app was sent only the length of the value
  std::string version_, length_, escaped_;  // storage for the values of added headers
};

}  // namespace ringside::worker
