// The two stages that the Dapr adapter adds to the request pipeline (worker/exchange/stage.hpp).
//
// A turn is the exclusive right to handle a request for an actor. An actor's host is the member whose app
// runs it. A stage is one step of the pipeline, and a view is a snapshot of the cluster and the app.
#pragma once

#include "daemon/base/hex.hpp"
#include "daemon/dapr/service/actor_storage.hpp"
#include "daemon/worker/stages/report.hpp"
#include "daemon/worker/stages/turn.hpp"

namespace ringside::dapr {

// Returns the settings of the actor's type, or the defaults if this node's app doesn't have that type.
[[nodiscard]] inline const ActorType& type_of_actor(const api::View& view, std::string_view key) {
  static const ActorType unknown;
  const AppConfig* const app = app_of(view);
  const ActorType* const type = app != nullptr ? app->type_of(key) : nullptr;
  return type == nullptr ? unknown : *type;
}

// Runs before the actor's turn. It handles requests that are not for this node's app: those for an actor's
// state, reminders and timers, and those for another app. For actor calls it configures the actor's turn.
class DestinationStage final : public Stage {
 public:
  DestinationStage(HttpExchange& exchange, Sidecar& sidecar, TurnStage& turn_stage)
      : Stage(exchange), sidecar_(sidecar), turn_stage_(turn_stage), actor_storage_(sidecar, exchange) {}

  // Called first, with the request's origin. `source.internal_request` is set if ringside itself made the request.
  void on_source(RequestSource source) override {
    if (request_.for_other_app) other_app_ = source.route->other_app;
    if (source.internal_request == nullptr && !request_.from_member)
      slow_call_timer_.after(SlowCalls::threshold(context_.config));
  }

  // Called when the request is over.
  void on_end() override {
    slow_call_timer_.cancel();
    if (slow_call_) sidecar_.service.slow_calls.remove(*std::exchange(slow_call_, std::nullopt));
  }

  // Called before the forwarding logic carries out its next action.
  // Refuses the request if no member hosts the actor's type any more. It must not fall back to the key's
  // owner, because the owner's app lacks the type, and a member without the adapter could mistake a reminder
  // request for a /v1/state call.
  Next on_action(const forward::Action& action) override {
    const bool is_for_app = std::holds_alternative<forward::SendToApp>(action);
    const bool is_sent = is_for_app || std::holds_alternative<forward::SendToPeer>(action);
    if (!is_sent || !request_.follows_ring() || request_.for_other_app || !needs_host()) return Next::go;
    const api::View& view = *context_.view;
    const bool serves_without_ring = is_for_app && view.ring->servers().empty();
    if (serves_without_ring ? has_type_of(view, request_.key)
                            : place_of_actor(view, request_.key).rule != ownership::Place::Rule::no_host)
      return Next::go;
    return answer({.code = api::Code::no_owner,
                   .detail = "no app in the cluster has this actor type any more",
                   .remedy = "Retry once an app with this actor type has started."});
  }

  // Called before each attempt is sent to the app.
  Next on_app() override {
    if (request_.for_other_app) return send_to_other_app();
    if (!request_.metadata.is_state_call) return join_call_chain();
    if (!request_.http().target.starts_with(actors_path)) return Next::go;
    actor_storage_.serve({.result = &turn_stage_.history().result()});
    return Next::stop;
  }

  // Called when connecting to the app has failed.
  Next on_unreachable(const std::string& why, bool) override {
    if (!request_.for_other_app) return Next::go;
    return answer({api::Code::peer_unreachable, "the ringside of " + other_app_ + ": " + why});
  }

 private:
  // Whether only the actor's host can serve the request. Any member can serve /v1/state for an actor's key.
  [[nodiscard]] bool needs_host() const {
    if (request_.metadata.is_state_call) return request_.http().target.starts_with(actors_path);
    return http::find(request_.http().fields, http::Name::actor_chain).has_value();
  }

  void record_slow_call() {
    slow_call_ = sidecar_.service.slow_calls.add({exchange_.started(), std::string(request_.key)});
  }

  Next send_to_other_app() {
    exchange_.compose(UpstreamHead::Towards::app);
    if (!sidecar_.other_apps.start(exchange_, other_app_))
      return answer({api::Code::overloaded, "the ringside of " + other_app_ + " cannot accept more streams"});
    exchange_.send_buffered_body();
    return Next::stop;
  }

  // Configures the turn of an actor call, whose call chain is identified by Dapr-Reentrancy-Id instead of
  // Ringside-Call-Chain. Only calls through listen.dapr and this node's own requests carry that header. Any
  // other request comes from an ordinary client that has used an actor's key, and is refused.
  Next join_call_chain() {
    if (!request_.has_key()) return Next::go;
    request_.metadata.callers.clear();
    const auto id = http::find(request_.http().fields, http::Name::actor_chain);
    if (!id)
      return answer(
          {.code = api::Code::bad_key,
           .detail = "the key belongs to a Dapr actor",
           .remedy = "Call the actor through listen.dapr, or use a key that does not begin with dapr/."});
    keys::Turn::Rules rules{.has_state_fields = false, .length_factor = turn_factor};
    if (type_of_actor(*context_.view, request_.key).reentrant) {
      rules.chain_transaction_id = std::hash<std::string_view>()(*id) | 1;
      request_.metadata.callers = hex(rules.chain_transaction_id, 16);
    }
    turn_stage_.set_rules(rules);
    return Next::go;
  }

  Sidecar& sidecar_;
  TurnStage& turn_stage_;
  ActorStorage actor_storage_;
  std::string other_app_;  // the id of the app, if the request is for_other_app
  net::Timer slow_call_timer_{context_.timers, [this] { record_slow_call(); }};
  std::optional<SlowCalls::Handle> slow_call_;
};

// Runs during the actor's turn. Reports each call to Actors, and holds the call back if the state that the
// app has cached is outdated.
class InstanceStage final : public Stage {
 public:
  InstanceStage(HttpExchange& exchange, Service& service, TurnStage& turn_stage)
      : Stage(exchange), service_(service), turn_stage_(turn_stage) {}

  // Called first. `source.internal_request` is set if ringside itself made the request.
  void on_source(RequestSource source) override {
    due_number_ = source.internal_request != nullptr ? source.internal_request->timer : 0;
  }

  // Called before each attempt is sent to the app.
  Next on_app() override {
    using api::Code;
    if (is_call_admitted_) return Next::go;
    const keys::ValuePtr& value = turn_stage_.turn().snapshot()->value;
    const std::uint64_t stamp = value == nullptr ? 0 : stamp_of(value->bytes());
    const ActorType& type = type_of_actor(*context_.view, request_.key);
    const auto verdict = service_.use(request_.key, [&](Actors& actors) {
      return actors.enter(request_.key, due_number_, stamp, type, Clock::now());
    });
    switch (verdict) {
      case Actors::Verdict::admitted: is_call_admitted_ = true; return Next::go;
      case Actors::Verdict::stale:
        return answer({Code::state_differs, "the timer or deactivation is no longer due"});
      case Actors::Verdict::too_deep:
        return answer({Code::loop, "the call chain has entered the actor " +
                                       std::to_string(type.stack_depth) +
                                       " times (reentrancy.maxStackDepth)"});
      case Actors::Verdict::full:
        return answer({Code::overloaded,
                       context_.view->name + " hosts " + std::to_string(Actors::Limits().actors) +
                           " actors, and its app is not deactivating them as fast as new ones arrive"});
      case Actors::Verdict::outdated:
      case Actors::Verdict::too_early: break;
    }
    if (context_.draining)  // a retry would need a deactivation, and none starts during a drain
      return answer({Code::draining, "this member is leaving and cannot reactivate the actor"});
    turn_stage_.release();
    exchange_.failed(forward::Outcome::not_executed,
                     verdict == Actors::Verdict::outdated
                         ? "the actor's state is out of date, so it is being deactivated"
                         : "the member is still recording its app's process in the store");
    return Next::stop;
  }

  // Called as the request's headers are prepared for the app.
  void on_send(UpstreamHead& head) override {
    // Apps written for Dapr expect reused connections, because daprd keeps its connections open.
    head.wants_kept_connection = true;
    if (due_number_ != 0) deadlock_check_.after(context_.config.forward.timeout / 2);
  }

  // Called before the forwarding logic carries out its next action.
  Next on_action(const forward::Action& action) override {
    // After a timeout the app's handler may still run, so the actor's instance must no longer save state.
    const auto* const end = std::get_if<forward::GiveUp>(&action);
    if (is_call_admitted_ && end != nullptr && end->why == forward::Failure::no_answer)
      service_.use(request_.key, [this](Actors& actors) { actors.invalidate(request_.key, Clock::now()); });
    if (leaves_app(action)) on_end();
    return Next::go;
  }

  // Called when the response's headers arrive.
  Next on_response(Response& response) override {
    constexpr std::string_view why_not = "an actor's state can only be changed through Dapr's API";
    const bool is_refused = response.head.status < 500 && has_effects(response.head.fields);
    if (is_call_admitted_) remove_state_fields(exchange_, response.head.fields, why_not);
    leave(response.head.status);
    return is_refused ? answer(refuse_effects(exchange_, why_not)) : Next::go;
  }

  // Called when the request is over.
  // Ends a call that got no response. If the app has certainly not run the call, it is reported to Actors as
  // status 503.
  void on_end() override {
    leave(forwarding_.routing().executed_maybe() ? std::nullopt : std::optional(503));
  }

 private:
  // Breaks a deadlock in which the app's deactivation handler calls another actor, whose running call is in
  // turn waiting for this deactivation. SDKs attach no call chain to calls made during a deactivation, so the
  // only sign of the deadlock is a slow outgoing call from the app. The deactivation must be abandoned well
  // before the waiting call times out (decisions/0104).
  void check_deadlock() {
    if (!service_.slow_calls.may_be_from(request_.key, exchange_.started()) ||
        !service_.use(request_.key,
                      [this](Actors& actors) { return actors.is_awaited(request_.key, due_number_); }))
      return deadlock_check_.after(SlowCalls::threshold(context_.config));
    service_.use(request_.key, [this](Actors& actors) { actors.invalidate(request_.key, Clock::now()); });
    answer({api::Code::timeout, "a call is waiting for a moved actor to be deactivated"});
  }

  // Tells Actors that the call has ended, if it was admitted. nullopt: the app may have run it, but didn't
  // respond.
  void leave(std::optional<int> status) {
    if (!std::exchange(is_call_admitted_, false)) return;
    deadlock_check_.cancel();
    service_.use(request_.key,
                 [&](Actors& actors) { actors.leave(request_.key, due_number_, status, Clock::now()); });
  }

  Service& service_;
  TurnStage& turn_stage_;
  std::uint64_t due_number_ = 0;  // number of the timer call or deactivation; 0: any other call
  bool is_call_admitted_ = false;
  net::Timer deadlock_check_{context_.timers, [this] { check_deadlock(); }};
};

}  // namespace ringside::dapr
