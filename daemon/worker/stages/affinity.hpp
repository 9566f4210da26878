// Decides where the request's key is served (keys/placement.hpp). A key with `stay` is kept at this node
// while the request is at the app. Other members' responses tell this stage who holds the key, and who
// refuses it.
#pragma once

#include "daemon/key_service/lease.hpp"
#include "daemon/worker/state/adapter.hpp"
#include "daemon/worker/state/placement.hpp"

namespace ringside::worker {

class AffinityStage final : public Stage {
 public:
  explicit AffinityStage(HttpExchange& exchange) : Stage(exchange), stay_(*context_.key_service) {}

  // Whether this node has stopped holding the key during the request. That happens if another member wins
  // the key, or if this node's app goes out of service. `placed` is the address that serves the key now.
  [[nodiscard]] bool has_lost_key(std::string_view placed) const {
    return stay_.use() == keys::StayUse::request && (placed != context_.view->address || !is_held_here());
  }

  Next on_start() override {
    if (request_.from_member && request_.here_only) ignore_name_of_host();
    if (!request_.metadata.to_holder || forwarding_.routing().is_ours(exchange_.facts().cluster))
      return Next::go;
    if (is_held_here()) use_stay(&keys::Stay::forget);  // this node stops regarding itself as the holder
    return answer({api::Code::not_owner, "the key is not in use at " + context_.view->name + " any more"});
  }

  void on_facts(forward::Facts& facts) override {
    const Metadata& metadata = request_.metadata;
    const bool app_is_up = context_.view->app.state == api::AppState::up;
    const PlaceWish wish{.is_exclusive = request_.stays() || request_.keeps_state(context_),
                         .by_holder = stay_use(),
                         .may_stand_in = !metadata.to_holder,  // a stand-in cannot replace the key's holder
                         .is_of_handler = metadata.of_state || (!metadata.callers.empty() && app_is_up)};
    const keys::Place place =
        place_of(context_, request_.key, forwarding_.routing().key_hash(), wish, facts.now);
    request_.goes_to_host = place.rule == keys::Place::Rule::host;
    facts.cluster = cluster_of(context_, place, metadata.hops);
  }

  Next on_action(const forward::Action&) override {
    if (!forwarding_.at_app()) {
      on_end();
    } else if (!stay_.use() && !forwarding_.has_response()) {
      // stay_ keeps the key at this node until the response ends, so that no tunnel or stream is left at a
      // former holder. A read of /v1/state does not acquire stay_, because it changes nothing.
      const auto use = stay_use();
      if (use && !(request_.metadata.of_state && request_.is_read())) stay_.acquire(request_.key, *use);
      count_as_session();
    }
    return Next::go;
  }

  // Records the key as served, so that a drain can list it in its notice to the app (drain.app_path).
  void on_send(UpstreamHead&) override {
    if (context_.config.drain.app_path.empty() || !request_.has_key() || !request_.other_app.empty()) return;
    context_.key_service->with_key(request_.key,
                                   [this](keys::Table& table) { table.note_served(request_.key); });
  }

  Next on_response(Response& response) override {
    if (forwarding_.at_app()) return Next::go;
    const ReplyNotes& notes = response.notes;
    if (const api::CodeRow* refusal = notes.error.empty() ? nullptr : api::find_row(notes.error))
      if (on_refusal(*refusal, notes.served_by) == Next::stop) return Next::stop;
    // Remembers the holder, so that the next request goes there directly.
    if (request_.stays() && !notes.served_by.empty() && notes.served_by != forwarding_.routing().owner())
      use_stay([&](keys::Stay& stay) { stay.learn(notes.served_by, Clock::now()); });
    return Next::go;
  }

  void on_end() override {
    count_as_session();
    stay_.release();
  }

 private:
  // Returns how the request uses its key's stay; nullopt: not at all. The adapter's keys never stay.
  [[nodiscard]] std::optional<keys::StayUse> stay_use() const {
    if (request_.stays()) return keys::StayUse::request;
    const bool visits = context_.key_service->has_stays() && request_.follows_ring() &&
                        request_.keeps_state(context_) &&
                        !(context_.adapter != nullptr && context_.adapter->owns(request_.key));
    return visits ? std::optional(keys::StayUse::visit) : std::nullopt;
  }

  [[nodiscard]] bool is_held_here() const {
    return context_.key_service->holder(request_.key, keys::StayUse::visit, Clock::now()).here;
  }

  void use_stay(const std::function<void(keys::Stay&)>& use) {
    context_.key_service->use_stay(request_.key, use);
  }

  // Counts a key that this node holds as a session, so that a drain waits for it.
  void count_as_session() {
    if (stay_.use() == keys::StayUse::request)
      context_.all_metrics.sessions.touch(forwarding_.routing().key_hash(), Clock::now());
  }

  // Routes an adapter's key by the key again, because this node may have handed it over in the meantime. The
  // sender has named this node only for the sake of older ringsides (IncomingRequest::goes_to_host).
  void ignore_name_of_host() {
    if (request_.metadata.session || context_.adapter == nullptr || !context_.adapter->place(request_.key))
      return;
    request_.here_only = false;
    exchange_.renew_routing();
  }

  // Handles an error generated by another ringside. Returns Next::go if the client is to get that error.
  Next on_refusal(const api::CodeRow& refusal, std::string_view served_by) {
    using api::Code;
    const Code code = refusal.code;
    const forward::Routing& routing = forwarding_.routing();
    const bool of_session = !request_.session_host.empty(), is_detour = exchange_.attempt().is_detour;
    const auto retry = [&](forward::Outcome outcome) {
      exchange_.failed(outcome, refusal.name);
      return Next::stop;
    };
    // These codes say that the responding member does not serve the key and has not run the request.
    const bool is_not_owner = code == Code::not_owner || code == Code::not_joined || code == Code::draining;
    // These codes say that the responding member no longer serves its sessions or the keys that it held.
    const bool has_stopped = is_not_owner || code == Code::app_down || code == Code::unknown_node;

    // The error comes from the member that was to relay the request, not from the session's host. The host
    // may still serve the session, so the request is retried.
    if (is_detour && of_session && served_by != request_.session_host &&
        (has_stopped || code == Code::peer_unreachable || code == Code::circuit_open))
      return retry(forward::Outcome::not_executed);
    if (of_session || routing.to_holder() ? has_stopped : is_not_owner && request_.node.empty()) {
      if (routing.to_holder() && !is_detour) use_stay(&keys::Stay::forget);
      return retry(forward::Outcome::ring_differs);
    }
    const bool too_many = code == Code::key_queue_full || code == Code::overloaded;
    if (too_many && routing.has_waited() && exchange_.request_body().replayable())
      return retry(forward::Outcome::not_executed);
    // The refusal says "executed: no". If an earlier attempt may have run, answer() sends app_error instead.
    if (refusal.executed_maybe || !routing.executed_maybe()) return Next::go;
    return answer({code, "an earlier try was lost in flight, and " + routing.owner() +
                             " answered the last one with " + std::string(refusal.name)});
  }

  keys::StayLease stay_;
};

}  // namespace ringside::worker
