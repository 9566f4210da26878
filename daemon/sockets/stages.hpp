// The two stages that handle the events of held sockets: HandshakeStage at the entry member, and SocketStage
// in the key's turn (decisions/0116).
//
// A held socket is a WebSocket or event stream that ringside keeps open for the app. A socket's entry member
// is the cluster member that has the client's connection. A turn is a request's exclusive access to its key,
// and its changes are committed together. The "open" is the request that tells the app about a new socket. A
// key's socket registry is the stored list of its sockets. A stage is one step in the handling of a request.
#pragma once

#include "daemon/base/utf8.hpp"
#include "daemon/messages/delivery_call.hpp"
#include "daemon/sockets/call.hpp"
#include "daemon/sockets/worker.hpp"
#include "daemon/streams/reads.hpp"
#include "daemon/worker/request/handshake.hpp"
#include "daemon/worker/stages/turn.hpp"
#include "proto/websocket/codes.hpp"

namespace ringside::sockets {

// The owner appends this to Ringside-Stream if the response to the open had a body, which is sent separately
// as socket output.
inline constexpr std::string_view after_body_suffix = "; after-body";

// Runs at the entry member. Hands the client connection to its HeldSocket once the open has been committed.
class HandshakeStage final : public worker::Stage {
 public:
  using Stage::Stage;

  worker::Next on_response(worker::Response& response) override {
    if (response.head.status / 100 != 2) return worker::Next::go;
    context_.dispatcher->answered(exchange_);
    AcceptedSocket accepted{worker::accepting_response(request_.http(), response.head)};
    accepted.ttl = socket_ttl_of(http::find(response.notes.feature_fields, ttl_field).value_or(""))
                       .value_or(Millis::zero());
    if (const auto named = streams::named_stream(response)) {
      using enum streams::StreamRead::Frames;
      std::string_view stream = *named;
      accepted.feed_awaits_body = stream.ends_with(after_body_suffix);
      if (accepted.feed_awaits_body) stream.remove_suffix(after_body_suffix.size());
      auto& read = accepted.feed.emplace(streams::read_named_by_app(exchange_, stream));
      if (read) read->mode = streams::StreamRead::Mode::events;
      if (read && accepted.head.status == 101)
        read->frames = worker::query_of(request_.http().target)->flag("control") ? with_control : data;
    }
    exchange_.finish();
    exchange_.downstream().hand_over(
        [&](std::unique_ptr<worker::Takeover>& link) { static_cast<SocketLink&>(*link).accept(accepted); });
    return worker::Next::stop;
  }
};

// Runs in the turn. Checks the event against the key's socket registry, and adds the app's response to the
// turn's transaction. The response body is sent as socket output, so that it is ordered with the key's other
// sends. The stages above get only the response headers.
class SocketStage final : public worker::Stage {
 public:
  SocketStage(worker::HttpExchange& exchange, worker::TurnStage& turn, Worker& feature)
      : worker::Stage(exchange), turn_(turn), sockets_worker_(feature) {}

  // Call for each request, before on_source(). At the app, the kinds of event take turns, and so do the clients within each
  // kind. Rooms don't, because a client can open sockets in as many as it likes. An event that an open is waiting for is a
  // kind of its own, or it would wait for the same client's closes in other rooms.
  void begin(const SocketEvent& event, std::string_view flow) {
    event_ = event;
    client_flow_ = flow;
    if (context_.config.app.max_concurrency == 0) return;
    const bool is_awaited =
        request_.feature_field(messages::queue_field).starts_with(messages::awaited_queue);
    flow_ = is_awaited ? "awaited" : event.has_backlog ? "backlog" : event.word();
    flow_.append(1, queue_group_separator).append(flow);
    request_.flow = flow_;
  }

  // The first hook of each request. Makes an open wait for the close events of earlier sockets.
  void on_source(worker::RequestSource) override {
    if (event_.kind == Kind::open)
      turn_.set_condition([this] { return sockets_worker_.node.registries.after_earlier_closes(); });
    was_forwarded_ = false;
    stream_field_values_.clear();
  }

  // Called before an attempt goes to this member's app. Responds itself to a duplicate or a closed socket.
  worker::Next on_app() override {
    if (!turn_.turn().has_state()) return answer({api::Code::bad_key, "a socket needs a key with state"});
    if (request_.is_delivery() && event_.kind != Kind::message) return worker::Next::go;
    const keys::StateSnapshot& snapshot = *turn_.turn().snapshot();
    socket_ = find_socket(registry_of(snapshot.parts), event_.id);
    if (request_.is_delivery()) return worker::Next::go;
    if (event_.kind == Kind::open) return admit_open(snapshot);
    const bool is_open = socket_ && socket_->is_open();
    if (is_open && socket_->handled < event_.number) return worker::Next::go;
    http::ResponseHead confirmation;
    confirmation.status = is_open ? 204 : socket_is_gone;
    if (is_open) {
      context_.metrics.replays.add();
      confirmation.fields.push_back({ttl_field, ttl_ = remaining_ttl(*socket_), http::Name::ringside});
    }
    return pass_headers_on(confirmation);
  }

  // Called just before the request is sent to the app. Adds the event's headers.
  void on_send(worker::UpstreamHead& head) override {
    if (event_.kind == Kind::open)
      client_description_ = describe_client(head.get(), head.app_origin(), client_flow_);
    else
      restore_client(head.get(), socket_ ? socket_->client : event_.client);
    head.add("Ringside-Socket-Event", event_.word());
    if (event_.kind == Kind::resume) return;
    head.add(event_field, id_ = to_string(event_.id));
    if (event_.kind == Kind::close) head.add("Ringside-Socket-Code", code_ = std::to_string(event_.number));
    if (const auto state = socket_ ? socket_->state : event_.state; !state.empty())
      head.add(state_field, state);
  }

  // Called just before the request is forwarded to another member.
  void on_forward(worker::UpstreamHead& head) override {
    head.add(event_field, request_.feature_field(event_field));
    if (!request_.is_delivery() && !client_flow_.empty()) head.add(flow_field, client_flow_);
    was_forwarded_ = true;
  }

  // Never retry an open that another member may have committed. The socket may even have been closed again
  // since, and then the socket registry could not recognise the duplicate.
  worker::Next on_action(const forward::Action& action) override {
    const bool repeats = forwarding_.routing().executed_maybe() &&
                         (worker::leaves_app(action) || std::holds_alternative<forward::SendToApp>(action));
    return event_.kind == Kind::open && was_forwarded_ && repeats ? answer(lost_open_error())
                                                                  : worker::Next::go;
  }

  // The entry member counts both errors as crashes of a message: app_error if the app was lost, and app_ended
  // if its whole member was.
  void on_failure(forward::Failure, api::Problem& problem) override {
    if (event_.kind == Kind::message && problem.code == api::Code::app_error &&
        !forwarding_.routing().local())
      problem.code = api::Code::app_ended;
  }

  worker::Next on_response(worker::Response& response) override {
    if (!forwarding_.routing().local()) return worker::Next::go;
    if (request_.is_delivery())
      return event_.kind == Kind::message ? add_deferred_response_to_turn(response.head) : worker::Next::go;
    // A handler whose API call has found the outbox full usually fails, but that is not the app's fault.
    if (turn_.transaction().fails_for_lack_of_room(response.head.status == 429 ||
                                                   response.head.status >= 500))
      return answer(
          {api::Code::outbox_full, "the handler has found the key's outbox full; nothing was stored"});
    // The entry member retries a message after a 429, so the turn must store nothing, as after a 5xx.
    if (event_.kind == Kind::message && response.head.status == 429) response.head.status = 503;
    if (response.head.status >= (event_.kind == Kind::open ? 300 : 500)) return worker::Next::go;
    if (response.end) return add_response_to_turn(response.head, {});
    head_.emplace(response.head);
    exchange_.divert(this);
    return worker::Next::stop;
  }

  // Reports no buffered bytes, so that backpressure never stalls the body that this stage collects.
  [[nodiscard]] std::optional<std::size_t> backlog() const override { return 0; }

  worker::Next on_response_body(std::string_view data) override {
    if (body_.size() + data.size() > limits::socket_message_bytes)
      return refuse_response("Content-Length", socket_output_too_large().detail);
    body_ += data;
    return worker::Next::stop;
  }

  worker::Next on_response_end(const http::Trailers&) override {
    worker::OwnedResponseHead head = std::move(*head_);
    exchange_.divert(nullptr);
    return add_response_to_turn(head.get(), std::exchange(body_, {}));
  }

  // Called if the app's response is cut off while its body is being collected.
  worker::Next on_response_broken() override {
    on_end();
    exchange_.divert(nullptr);
    exchange_.failed(forward::Outcome::maybe_executed, "the app's response was cut off");
    return worker::Next::stop;
  }

  void on_end() override {
    socket_.reset();
    head_.reset();
    std::string().swap(body_);
  }

 private:
  using Kind = SocketEvent::Kind;
  static constexpr std::string_view state_field = "Ringside-Socket-State";

  static api::Problem lost_open_error() {
    return {api::Code::state_unconfirmed, "the socket may have been opened, and that response was lost"};
  }

  worker::Next admit_open(const keys::StateSnapshot& snapshot) {
    if (socket_) return answer(lost_open_error());
    if (const auto* callback =
            routes::find_callback(context_.view->callbacks, "POST", request_.http().target))
      return answer({api::Code::reserved_path, callback->refusal()});
    if (!is_full(registry_of(snapshot.parts), messages::outbox_of(snapshot.parts))) return worker::Next::go;
    exchange_.refuse(api::Code::overloaded, context_.metrics.sockets_refused,
                     "the key has " + std::to_string(limits::key_sockets) + " sockets and waiting messages");
    return worker::Next::stop;
  }

  worker::Next refuse_response(std::string_view field, const std::string& cause) {
    worker::warn_about_header(exchange_, field, "the response was rejected: " + cause, "effect_refused");
    return answer({.code = api::Code::effect_refused,
                   .detail = cause + "; nothing was stored",
                   .remedy = "Correct the app's response."});
  }

  worker::Next refuse_invalid_state() {
    return refuse_response(state_field, std::string(state_field) + " must be one value of at most " +
                                            print_size(limits::socket_state_bytes) + ", in ASCII or JSON");
  }

  // Moves Ringside-Socket-State, if present, from the response to `state`. Returns false if the header is
  // invalid.
  static bool take_state(http::ResponseHead& head, std::optional<std::string>& state) {
    std::set<std::string_view> values;
    std::erase_if(head.fields, [&](const http::Field& field) {
      const bool is_state_field =
          field.known == http::Name::ringside && http::equals_ignore_case(field.name, state_field);
      if (is_state_field) values.insert(field.value);
      return is_state_field;
    });
    if (values.empty()) return true;
    std::string memory;
    state = values.begin()->empty() ? "" : worker::in_header(*values.begin(), false, memory);
    return values.size() == 1 && state && state->size() <= limits::socket_state_bytes;
  }

  // Returns the socket's remaining TTL. The confirmation of a duplicate message repeats it, because the
  // original response, which may have set it, was lost.
  [[nodiscard]] std::string remaining_ttl(const Socket& socket) const {
    if (socket.expires == WallTime{}) return "0s";
    return print_duration(std::max(socket.expires - context_.key_service->now().wall, Millis(1)));
  }

  // Reads the expiry that the response sets, in the form of HandleMessage::expires. The header is left
  // in place for the entry member.
  [[nodiscard]] Result<std::optional<WallTime>, std::string> expiry_of(const http::ResponseHead& head) const {
    std::optional<WallTime> expires;
    for (const http::Field& field : head.fields) {
      if (field.known != http::Name::ringside || !http::equals_ignore_case(field.name, ttl_field)) continue;
      const auto ttl = socket_ttl_of(field.value);
      if (!ttl || expires)
        return std::string(ttl_field) + " must be one duration such as 15m, or 0s for none";
      expires = *ttl == Millis::zero() ? WallTime{} : context_.key_service->now().wall + *ttl;
    }
    return expires;
  }

  // Adds the app's complete response to the turn's transaction, and passes its headers on.
  worker::Next add_response_to_turn(http::ResponseHead& head, std::string_view body) {
    std::optional<std::string> state;
    if (!take_state(head, state)) return refuse_invalid_state();
    const auto expires = expiry_of(head);
    if (!expires) return refuse_response(ttl_field, expires.error());
    const bool is_success = head.status / 100 == 2;
    if (!is_success) sockets_worker_.log_refused_message(head.status);
    keys::Operations changes;
    if (event_.kind == Kind::open) {
      Socket socket{event_.id,          request_.metadata.from,           std::string(request_.http().target),
                    state.value_or(""), context_.key_service->now().wall, client_description_};
      socket.expires = expires->value_or(WallTime{});
      changes.add<SocketChange>(OpenSocket{std::make_shared<const Socket>(std::move(socket))});
      for (http::Field& field : head.fields)
        if (!body.empty() && http::equals_ignore_case(field.name, "ringside-stream"))
          field.value = stream_field_values_.emplace_front(field.value).append(after_body_suffix);
    } else {
      changes.add<SocketChange>(HandleMessage{
          event_.id, event_.number, std::move(state),
          is_success ? std::nullopt : std::optional(close_for_status(head.status, body)), *expires});
    }
    if (is_success && !body.empty()) {
      // A reply without a Content-Type is text or binary like the message that it replies to.
      auto type = http::find(head.fields, http::Name::content_type);
      if (!type && event_.kind == Kind::message)
        type = http::find(request_.http().fields, http::Name::content_type);
      changes.add<SocketChange>(SendToSocket{event_.id, payload_of(body, type.value_or("")), event_.number});
    }
    turn_.transaction().put_first(std::move(changes));
    if (head.status == socket_is_gone) head.status = 204;
    return pass_headers_on(head);
  }

  // A deferred message (one that was stored because its entry member had to exit) is delivered like a job,
  // which takes care of retries. Its client has gone, so there is no reply, but the app can still change the
  // socket's state, or refuse the message and with it the later ones.
  worker::Next add_deferred_response_to_turn(http::ResponseHead& head) {
    if (head.status == 429 || head.status >= 500) return worker::Next::go;
    HandleMessage handled{event_.id, HandleMessage::deferred};
    if (!take_state(head, handled.state)) return refuse_invalid_state();
    // The socket is closed, so it has no use for an expiry.
    std::erase_if(head.fields,
                  [](const http::Field& field) { return http::equals_ignore_case(field.name, ttl_field); });
    if (head.status / 100 != 2) {
      sockets_worker_.log_refused_message(head.status);
      handled.close = close_for_status(std::exchange(head.status, 200), {});
    }
    turn_.transaction().put_first(keys::just<SocketChange>(std::move(handled)));
    return worker::Next::go;
  }

  static Payload close_for_status(int status, std::string_view body) {
    if (status / 100 != 4)
      return {Payload::Kind::close, keys::Value::make("the app has redirected a message"),
              websocket::internal_error};
    const bool is_reason = body.size() <= websocket::reason_bytes && is_utf8(body);
    return {Payload::Kind::close, keys::Value::make(is_reason ? body : ""), websocket::policy_violation};
  }

  worker::Next pass_headers_on(http::ResponseHead& head) {
    head.framing = {};
    worker::Response response{head, true};
    exchange_.resume(*this, response);
    return worker::Next::stop;
  }

  worker::TurnStage& turn_;
  Worker& sockets_worker_;
  SocketEvent event_;
  SocketPtr socket_;                               // the socket's registry entry in the turn's snapshot
  std::optional<worker::OwnedResponseHead> head_;  // the response headers, while the body is being buffered
  std::string body_;
  std::string client_description_;  // for an open: the value of Socket::client
  std::string flow_;                // storage for IncomingRequest::flow
  std::string client_flow_;         // see flow_of_client()
  bool was_forwarded_ = false;
  std::string id_, code_, ttl_;            // storage for the values of added headers
  worker::LinkStore stream_field_values_;  // storage for rewritten Ringside-Stream values
};

}  // namespace ringside::sockets
