// Decides which member serves the request's key (ownership/placement.hpp). On routes with `pin`, the key
// remains pinned to this node while the request is at the app. From the responses of other members, this
// stage learns which member a key is pinned to (its pin holder) and which members refuse it.
//
// After a key has moved, its former owner may still be running a turn (decisions/0104). Until that member
// releases the key, two kinds of request are sent to it as if it were the pin holder: requests that need no
// turn of their own, and calls from handlers, because only that member can detect their deadlocks. These are
// called handoff requests. The former owner refuses them only after it has released the key.
//
// A turn is the exclusive right to handle a request for a key. The entry member is the one that received the
// request from the client. A stand-in serves keys while the ring is empty. A detour goes through a third
// member when the target can't be reached directly. An offer is an attempt that the receiver may refuse if it
// is too loaded. A stage is request middleware.
#pragma once

#include "daemon/base/hex.hpp"
#include "daemon/worker/stages/pin.hpp"

namespace ringside::worker {

class AffinityStage final : public Stage {
 public:
  explicit AffinityStage(HttpExchange& exchange) : Stage(exchange), pin_(exchange, offers_) {}

  [[nodiscard]] Offers& offers() { return offers_; }
  // Call before each request. on_end() cannot do this, because the response may refer to these strings.
  void reset() {
    offers_.to.clear();
    offers_.load.clear();
    redirect_target_.clear();
  }

  // Whether this node has lost the key's pin during the request. That happens if another member wins the key,
  // or if this node's app goes out of service. `serving_address` is the address that serves the key now.
  [[nodiscard]] bool has_lost_key(std::string_view serving_address) const {
    return pin_.was_pinned_here() && (serving_address != context_.view->address || !pin_.is_pinned_here());
  }

  // Whether the key is pinned to the member that serves this request. On a route with `learn`, the key may
  // not have been learned, and is then not pinned.
  [[nodiscard]] bool uses_pin() const {
    if (forwarding_.at_app())
      return request_.uses_pin() && (!request_.metadata.learns || pin_.was_pinned_here());
    return request_.uses_pin() || forwarding_.routing().to_holder() ||
           (was_relayed_ && pin_.may_name_pinned_key());
  }

  // Whether this node serves the request as the key's former owner.
  [[nodiscard]] bool is_handoff() const { return placement_ == Placement::as_handoff; }

  // Adds to `access` why this node may serve the request, and when the request began to wait.
  void add_placement_to(keys::Access& access) const {
    access.is_handoff = is_handoff();
    access.needs_pin = placement_ == Placement::by_pin;
    access.needs_fence = context_.view->lacks_report && !access.reads_only;
    access.arrived =
        was_at_app_ ? Clock::now() : first_arrival_time();  // a second run joins the end of the queue
  }

  // Call when the ring changes while the request waits for its turn. A member that relayed the request may be
  // leaving, which would cut the request off, so we ask the entry member to resend it directly to this node.
  Next resend_if_relayed() {
    const bool is_relayed = request_.metadata.hops > 1 && request_.follows_ring() && !is_handoff();
    return is_relayed && sender_can_resend() ? ask_for_direct_resend() : Next::go;
  }

  // Responds with not_owner, so that the sender routes the request again.
  Next answer_not_owner() {
    return answer({api::Code::not_owner, "the key is no longer served by " + context_.view->name});
  }

  void record_state_change() {
    pin_.record_acceptance();
  }  // a state change counts as accepted, whatever the status

  // Called before the request is routed.
  Next on_start() override {
    pin_.begin();
    if (pin_.affects_routing() && !request_.from_member) request_.metadata.direct = direct_preference();
    if (!request_.metadata.to_holder) return Next::go;
    if (request_.metadata.offer && pin_.pin_use() == ownership::PinUse::request)
      pin_.accept_offer(*request_.metadata.offer);
    const forward::Cluster cluster = exchange_.facts().cluster;
    if (is_handoff() || placement_ == Placement::at_former_owner || cluster.awaits_handover) return Next::go;
    if (forwarding_.routing().is_ours(cluster))
      return request_.metadata.direct == Direct::wanted && request_.metadata.hops > 1
                 ? ask_for_direct_resend()
                 : Next::go;
    if (pin_.is_pinned_here())  // this node stops regarding itself as the pin holder
      context_.key_service->use_pin(request_.key, [](ownership::Pin& pin) {
        if (!pin.is_open()) pin.give_up();
      });
    return answer_not_owner();
  }

  // Called to collect the inputs of a routing decision.
  void on_facts(forward::Facts& facts) override {
    const Metadata& metadata = request_.metadata;
    const bool app_is_up = context_.view->app.state == api::AppState::up;
    const PlacementOptions options{
        .is_exclusive =
            pin_.affects_routing() && (request_.uses_pin() || request_.has_turns(context_) ||
                                       (pin_.may_name_pinned_key() && context_.routes.back().learns())),
        .uses_pin = metadata.uses_pin,
        .pin_use = pin_.affects_routing() ? pin_.pin_use() : std::nullopt,
        .may_stand_in = !metadata.to_holder,  // a stand-in cannot replace the pin holder
        .is_awaited_by_drain =
            metadata.is_state_call ||
            ((!metadata.callers.empty() || (request_.from_member && context_.view->has_turns)) && app_is_up),
        .needs_no_app = request_.calls(&Endpoint::needs_no_app) && context_.store != nullptr,
        .started = exchange_.started(),
        .offered = metadata.uses_pin ? std::string_view() : offers_.to,
        .holder = metadata.holder == context_.view->name ? std::string_view() : metadata.holder};
    const ownership::Place place =
        place_of(context_, request_.key, forwarding_.routing().key_hash(), options, facts.now);
    facts.cluster = cluster_of(context_, place, metadata.hops);
    placement_ = facts.cluster.is_holder ? Placement::by_pin : Placement::by_ring;
    if (options.is_exclusive &&
        (metadata.to_holder || !metadata.holder.empty() || context_.key_service->awaits_releases()))
      route_to_former_owner(facts.cluster);
  }

  // Called before a routing decision is carried out.
  [[gnu::always_inline]] Next on_action(const forward::Action& action) override {
    if (pin_.affects_routing() && update_pin_for(action) == Next::stop) return Next::stop;
    if (const auto* const send = std::get_if<forward::SendToPeer>(&action))
      exchange_.attempt().has_alternative = offers_.to == send->to.address && !offers_.is_final;
    return Next::go;
  }

  // Called with the headers that are about to be sent to another member.
  void on_forward(UpstreamHead& head) override {
    if (!offers_.to.empty() && !exchange_.attempt().is_detour &&
        offers_.to == forwarding_.routing().owner_address())
      head.add("Ringside-Offer", offers_.text);
    if (pin_.affects_routing()) add_age_header(head);
  }

  // Called with the headers that are about to be sent to this node's app. Records the key as served, so that
  // a drain can list it in its notice to the app (drain.app_path).
  void on_send(UpstreamHead&) override {
    was_at_app_ = true;
    if (pin_.affects_routing()) pin_.record_sent();
    if (context_.config.drain.app_path.empty() || !request_.has_key() || request_.for_other_app) return;
    context_.key_service->with_key(request_.key,
                                   [this](keys::Table& table) { table.note_served(request_.key); });
  }

  Next on_response(Response& response) override {
    if (forwarding_.at_app() && pin_.affects_routing()) pin_.record_response(response);
    if (forwarding_.at_app()) return Next::go;
    const ResponseMetadata& notes = response.notes;
    if (!notes.holder.empty()) return on_redirect(notes);
    if (const api::CodeRow* refusal = notes.error.empty() ? nullptr : api::find_row(notes.error))
      if (on_refusal(*refusal, notes) == Next::stop) return Next::stop;
    was_relayed_ = !notes.served_by.empty() && notes.served_by != forwarding_.routing().owner();
    // Remember the pin holder, so that the next request goes there directly.
    const bool is_new_holder =
        was_relayed_ || (!notes.served_by.empty() && notes.served_by == request_.metadata.holder);
    if (request_.uses_pin() && is_new_holder && notes.served_by != context_.view->name)
      pin_.set_holder_hint(notes.served_by);
    if (pin_.affects_routing()) pin_.record_response(response);
    return Next::go;
  }

  // Called for each piece of an event stream or gRPC response, and at its end.
  void on_endless_response(const http::Trailers* end) override { pin_.record_grpc_result(end); }

  // Called when ringside sends an error of its own, or aborts the response.
  void on_error(int status, std::string_view) override {
    if (status / 100 == 4) pin_.record_refusal();
  }

  // Called to add headers to ringside's own error response.
  void on_error_fields(std::vector<http::Field>& fields) override {
    if (!offers_.load.empty()) fields.push_back({"Ringside-Load", offers_.load, http::Name::ringside});
    if (!redirect_target_.empty())
      fields.push_back({"Ringside-Pinned-To", redirect_target_, http::Name::ringside});
  }

  // Called when the request has ended.
  void on_end() override {
    if (pin_.affects_routing()) pin_.end();
    was_relayed_ = was_routed_here_ = was_at_app_ = was_forwarded_ = was_redirected_ = false;
    former_owner_state_ = FormerOwnerState::not_asked;
  }

 private:
  // Why the key was last placed where it was.
  enum class Placement : std::uint8_t {
    by_ring,
    by_pin,           // at a pin holder that is not the owner
    as_handoff,       // at this node, which has yet to release the key
    at_former_owner,  // at another member, which has yet to release the key
  };
  enum class FormerOwnerState : std::uint8_t {
    not_asked,
    asked,        // the last forwarded attempt went to the former owner
    has_refused,  // the key is being released, and the request waits for that here
  };

  [[nodiscard]] Instant first_arrival_time() const { return exchange_.started() - request_.metadata.age; }

  // Adds Ringside-Age, unless this is the first attempt and the request has not waited anywhere.
  void add_age_header(UpstreamHead& head) {
    const forward::Routing& routing = forwarding_.routing();
    if (!std::exchange(was_forwarded_, true) && !was_routed_here_ && !routing.has_waited() &&
        request_.metadata.age == Duration())
      return;
    const std::int64_t age = (Clock::now() - first_arrival_time()) / std::chrono::microseconds(1);
    age_header_ = hex(static_cast<std::uint64_t>(std::min<std::int64_t>(age, UINT32_MAX)), 8);
    head.add("Ringside-Age", age_header_);
  }

  // Redirects the request to the member that has yet to release the key, if there is one.
  [[gnu::noinline]] void route_to_former_owner(forward::Cluster& cluster) {
    if (!request_.follows_ring()) return;
    const api::View& view = *context_.view;
    const bool is_here =
        (cluster.stands_in || cluster.owner.address == view.address) && !cluster.awaits_handover;
    // A request stuck at a hung app must be free to move on, even though it keeps the key in use itself. A
    // call from a handler must not move, because at the new owner it would wait for its own caller.
    const bool may_hang = was_at_app_ && view.app.state == api::AppState::down && !request_.is_call();
    // If the new owner cannot reach the former owner, it sends the request back with that member's name.
    const std::string& holder = request_.metadata.holder;
    const bool is_named = !holder.empty() && holder != cluster.owner.name && !is_here && !cluster.is_holder &&
                          view.has_turns && may_be_handoff();
    const bool is_handoff = (request_.metadata.to_holder || (is_named && holder == view.name)) && !is_here &&
                            !may_hang && context_.key_service->is_in_use(request_.key);
    const api::MemberView* member = is_handoff ? api::member_at(view, view.address) : nullptr;
    if (is_named && holder != view.name && api::is_serving_holder(view, holder))
      member = api::find_member(view, holder);
    if (is_here && may_be_handoff())
      member = api::member_at(view, context_.key_service->former_owner_of(request_.key));
    if (member == nullptr) return;
    placement_ = is_handoff ? Placement::as_handoff : Placement::at_former_owner;
    cluster.owner = {member->name, member->address};
    cluster.is_holder = true;
    cluster.awaits_handover = cluster.stands_in = false;
    cluster.is_handoff = is_handoff;
  }

  // Whether the request is of a kind that the key's former owner may serve.
  [[nodiscard]] bool may_be_handoff() const {
    const Metadata& metadata = request_.metadata;
    if (former_owner_state_ == FormerOwnerState::has_refused ||
        request_.overrides.place == forward::Place::local_only)
      return false;
    if (metadata.hops > context_.config.forward.max_hops) return false;
    if (metadata.is_state_call) return true;
    // OpenEndedStage ends such a handoff request when the key is released.
    if (metadata.is_long_poll) return true;
    return request_.is_call() || request_.observes();
  }

  // Whether the member that has sent the request can send it again.
  [[nodiscard]] bool sender_can_resend() const {
    return request_.from_member && !forwarding_.routing().executed_maybe() &&
           (!exchange_.has_sent_continue() || exchange_.can_resend_body());
  }

  // If the key has moved while the request waited here or at a later hop, the request goes back to its
  // sender. It may wait a long time at the new owner, and if we relayed it, a drain of this node would cut it
  // off.
  [[nodiscard]] bool must_return_to_sender() const {
    const forward::Routing& routing = forwarding_.routing();
    if (!sender_can_resend() || placement_ == Placement::at_former_owner) return false;
    const bool has_left = context_.view->drain.state != api::DrainState::none && !routing.to_holder();
    if (was_routed_here_) return has_left || request_.metadata.to_holder;
    // Once this node has announced its drain, only a sender with an outdated ring routes requests here.
    // Before the announcement, the request may be on a detour.
    const bool is_misdirected =
        context_.view->drain.state > api::DrainState::preparing && request_.follows_ring();
    return has_left && (routing.rerouted() || (is_misdirected && request_.has_turns(context_)));
  }

  // Whether the key has left this node and the ring is now empty. The sender may then serve the key itself,
  // as a stand-in.
  [[nodiscard]] bool is_for_stand_in(const forward::Action& action) const {
    const auto* const end = std::get_if<forward::GiveUp>(&action);
    const bool lacks_owner = end != nullptr ? end->why == forward::Failure::no_owner
                                            : std::holds_alternative<forward::Wait>(action);
    return lacks_owner && request_.metadata.to_holder && placement_ == Placement::by_ring &&
           context_.view->ring->servers().empty();
  }

  // A WebSocket, event stream or long poll would break whenever any member that relays it goes away. So if
  // such a request comes through the key's owner, the pin holder does not serve it. It responds with its own
  // name instead, and the entry member resends the request directly.
  [[nodiscard]] Direct direct_preference() const {
    if (!request_.uses_pin() && !pin_.may_name_pinned_key()) return Direct::no;
    if (!request_.http().upgrade.empty()) return Direct::wanted;
    const bool is_long_lived =
        request_.metadata.is_long_poll || http::accepts_event_stream(request_.http().fields);
    // Short requests on routes without `pin` omit Ringside-Direct, because it adds 4% to their instruction
    // count.
    if ((!is_long_lived && !request_.uses_pin()) || !exchange_.can_resend_body()) return Direct::no;
    return is_long_lived ? Direct::wanted : Direct::possible;
  }

  // Asks the entry member to resend the request directly to this node.
  Next ask_for_direct_resend() {
    if (request_.uses_pin())
      context_.key_service->use_pin(
          request_.key, [](ownership::Pin& pin) { pin.await(Clock::now() + limits::redirect_time); });
    return redirect_to_holder(context_.view->name);
  }

  Next redirect_to_holder(std::string_view name) {
    redirect_target_ = name;
    return answer({api::Code::not_owner, "send the request directly to " + redirect_target_});
  }

  // Handles a response that names the member to send the request to directly. If that member then refuses the
  // request or is unreachable, an indirect path is acceptable.
  Next on_redirect(const ResponseMetadata& notes) {
    pin_.end_attempt(ownership::Pin::GrantEnd::provisional);
    context_.dispatcher->answered(exchange_);
    if (sender_can_resend()) return redirect_to_holder(notes.holder);
    request_.metadata.direct = Direct::no;
    request_.metadata.holder = notes.holder;
    const bool pauses = std::exchange(was_redirected_, true);  // no delay the first time
    exchange_.failed(pauses ? forward::Outcome::not_sent : forward::Outcome::declined,
                     "the key is served by another member");
    return Next::stop;
  }

  // Called after an attempt that has not run. Looks for an alternative to waiting for the same member.
  Next try_alternative_to_waiting() {
    const forward::Routing& routing = forwarding_.routing();
    const bool sender_may_try = sender_can_resend();  // the sender's connections may still work
    if (pin_.is_assigning_pin()) {
      pin_.end_attempt(ownership::Pin::GrantEnd::not_sent);  // the key can be pinned elsewhere
    } else if (!request_.metadata.holder.empty()) {
      request_.metadata.holder.clear();
      if (placement_ == Placement::at_former_owner) return Next::go;  // the owner would only name it again
    } else if (was_routed_here_ && !routing.local() && !routing.to_holder() && sender_may_try) {
      return answer_not_owner();
    } else {
      // A suspect pin holder may be dead. The request has not been sent yet, so it is safer to keep it here.
      const api::MemberView* const holder = api::find_member(*context_.view, routing.owner());
      const bool holder_is_healthy = routing.to_holder() && !routing.local() && holder != nullptr &&
                                     holder->status != ringpop::Status::suspect;
      const bool entry_may_try = placement_ == Placement::at_former_owner
                                     ? sender_may_try
                                     : request_.from_member && request_.metadata.direct != Direct::no;
      return holder_is_healthy && entry_may_try ? redirect_to_holder(routing.owner()) : Next::go;
    }
    return act(forwarding_.ring_changed(exchange_.facts()));
  }

  // Acquires or releases the pin as the action requires, and ends the pin assignment of a finished attempt.
  Next update_pin_for(const forward::Action& action) {
    const bool waits = std::holds_alternative<forward::Wait>(action);
    if (waits && !forwarding_.routing().executed_maybe() && try_alternative_to_waiting() == Next::stop)
      return Next::stop;
    const auto* const to_peer = std::get_if<forward::SendToPeer>(&action);
    if (to_peer != nullptr || forwarding_.at_app() || !forwarding_.active() || waits)
      pin_.end_attempt(ownership::Pin::GrantEnd::unknown);
    if (!forwarding_.at_app()) {
      pin_.release();
      if (to_peer == nullptr)
        return was_routed_here_ && is_for_stand_in(action) ? answer_not_owner() : Next::go;
      if (must_return_to_sender()) return answer_not_owner();
      const bool sends_handoff = placement_ == Placement::at_former_owner;
      if (former_owner_state_ != FormerOwnerState::has_refused)
        former_owner_state_ = sends_handoff ? FormerOwnerState::asked : FormerOwnerState::not_asked;
      if (forwarding_.routing().to_holder() && !sends_handoff) pin_.prepare_attempt_at_holder(to_peer->to);
      return Next::go;
    }
    was_routed_here_ = true;
    if (is_handoff()) return Next::go;
    // The key stays pinned here until the response ends, so that no tunnel or stream is left at a former pin
    // holder.
    const auto use = std::holds_alternative<forward::SendToApp>(action) && !pin_.is_acquired()
                         ? pin_.pin_use()
                         : std::nullopt;
    switch (use ? pin_.acquire(*use) : RequestPin::Acquired::yes) {
      case RequestPin::Acquired::yes: return Next::go;
      case RequestPin::Acquired::is_full: return answer(too_many_keys(context_.view->name));
      case RequestPin::Acquired::is_elsewhere: break;
    }
    exchange_.failed(forward::Outcome::not_sent, "the key is served by another member");
    return Next::stop;
  }

  // Handles an error generated by another ringside. Returns Next::go if the client is to get that error.
  Next on_refusal(const api::CodeRow& refusal, const ResponseMetadata& notes) {
    using api::Code;
    const Code code = refusal.code;
    const forward::Routing& routing = forwarding_.routing();
    const bool is_sticky = request_.is_sticky, is_detour = exchange_.attempt().is_detour;
    const auto retry = [&](forward::Outcome outcome) {
      pin_.end_attempt(ownership::Pin::GrantEnd::unknown);
      // The key may have left that member after an attempt there.
      exchange_.failed(notes.executed == "maybe" ? forward::Outcome::maybe_executed : outcome, refusal.name);
      return Next::stop;
    };
    const bool has_stopped = has_stopped_serving(code);

    if (is_detour && code == Code::circuit_open) {
      context_.dispatcher->detour_failed(exchange_);
      return retry(forward::Outcome::declined);
    }
    // The error comes from the member that was to relay the request, not from the session's host. The host
    // may still serve the session, so the request is retried.
    if (is_detour && is_sticky && notes.served_by != request_.node &&
        (has_stopped || code == Code::peer_unreachable))
      return retry(forward::Outcome::not_executed);
    // A pin holder that responds with app_down still keeps its pins.
    if (is_sticky ? has_stopped : denies_key(code) && request_.node.empty()) {
      // A refused pin assignment does not mean that the rings differ. If the assignment is final, it is
      // retried at the same member after a delay.
      using enum forward::Outcome;
      const auto outcome = !pin_.is_assigning_pin() ? ring_differs : offers_.is_final ? not_sent : declined;
      if (former_owner_state_ == FormerOwnerState::asked)
        former_owner_state_ = FormerOwnerState::has_refused;
      else if (routing.to_holder() && !is_detour)
        pin_.record_holder_refusal();
      request_.metadata.holder.clear();
      return retry(outcome);
    }
    const bool is_overload = code == Code::key_queue_full || code == Code::overloaded;
    if (is_overload && notes.executed != "maybe" && routing.has_waited() &&
        exchange_.request_body().replayable())
      return retry(forward::Outcome::not_executed);
    // The refusal says "executed: no". If an earlier attempt may have run, answer() sends app_error instead.
    if (refusal.executed_maybe || !routing.executed_maybe() || request_.refuses_all_attempts(code))
      return Next::go;
    return answer({code, "an earlier attempt was lost in flight, and " + routing.owner() +
                             " responded to the last one with " + std::string(refusal.name)});
  }

  Offers offers_;
  std::string redirect_target_;  // Ringside-Pinned-To value when sending the request back; empty: none
  RequestPin pin_;
  bool was_relayed_ = false;      // the response came from a member other than the one we asked
  bool was_routed_here_ = false;  // an attempt was routed to this node
  bool was_at_app_ = false;       // the request was also sent to this node's app
  bool was_forwarded_ = false;    // an attempt was sent to another member
  bool was_redirected_ = false;   // a member has redirected the request to another member
  Placement placement_ = Placement::by_ring;
  FormerOwnerState former_owner_state_ = FormerOwnerState::not_asked;
  std::string age_header_;  // the value of Ringside-Age
};

}  // namespace ringside::worker
