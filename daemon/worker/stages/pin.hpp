// Keeps a key pinned to this node while its request is at the app (ownership/pin.hpp). If the key is not
// pinned yet, its owner may instead assign the pin to a less loaded member (decisions/0092).
//
// A pin keeps a key on the member whose app serves it (the pin holder), even if the hash ring names another
// owner. In the code, such an assignment is called a grant. A hint is a member's cached guess at the pin
// holder. A turn is the exclusive right to handle a request for a key. A stage is request middleware. An
// offer is an attempt that the receiver may refuse if it is too loaded.
#pragma once

#include "daemon/key_service/guards.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/stages/offer.hpp"
#include "daemon/worker/state/adapter.hpp"

namespace ringside::worker {

// A helper of AffinityStage; not a stage itself.
class RequestPin {
 public:
  RequestPin(HttpExchange& exchange, Offers& offers)
      : context_(exchange.context()),
        request_(exchange.request()),
        offers_(offers),
        routing_(exchange.forwarding().routing()),
        key_service_(*context_.key_service),
        guard_(key_service_) {}

  // Returns how the request uses its key's pin, or nullopt if it does not. The adapter's keys are never
  // pinned.
  [[nodiscard]] std::optional<ownership::PinUse> pin_use() const {
    if (request_.uses_pin())
      return request_.metadata.learns ? ownership::PinUse::learned : ownership::PinUse::request;
    const bool visits =
        (may_name_pinned_key() || (key_service_.has_pins() && request_.has_turns(context_))) &&
        request_.follows_ring() && !(context_.adapter != nullptr && context_.adapter->owns(request_.key));
    return visits ? std::optional(ownership::PinUse::visit) : std::nullopt;
  }
  // Call at the start of each request. If affects_routing() is false afterwards, no other function needs to
  // be called.
  void begin() {
    may_name_pinned_key_ =
        !request_.seeks_capacity && context_.routes.back().may_be_pinned(request_.key) && request_.has_key();
    affects_routing_ = may_name_pinned_key_ || request_.metadata.uses_pin || request_.metadata.to_holder ||
                       request_.has_turns(context_);
  }
  // Whether pins can affect where this request is served.
  [[nodiscard]] bool affects_routing() const { return affects_routing_; }
  // The result of routes::Table::may_be_pinned() for the request's key.
  [[nodiscard]] bool may_name_pinned_key() const { return may_name_pinned_key_; }
  // Whether the request holds the key's pin.
  [[nodiscard]] bool is_acquired() const { return guard_.use().has_value(); }
  // The key was pinned here when the request acquired the pin.
  [[nodiscard]] bool was_pinned_here() const { return was_pinned_here_; }
  [[nodiscard]] bool is_pinned_here() const {
    return key_service_.holder(request_.key, ownership::PinUse::visit, Clock::now()).here;
  }

  // Accepts the pin that the key's owner assigns to this node, if there is spare capacity and both have the
  // same ring. With a different ring, this node may already have told a new owner that the key is not pinned
  // here.
  void accept_offer(const Offer& offer) {
    const api::View& view = *context_.view;
    const ownership::Load load = key_service_.loads.own();
    offers_.load = ownership::to_text(load);
    const bool has_room = takes_offers(view) && load.keys < offer.bound && !key_service_.is_full();
    if (has_room && offer.ring == view.ring->digest())
      was_pinned_here_ =
          guard_.acquire(request_.key, ownership::PinUse::request, [](ownership::Pin&) { return true; });
  }

  // Call acquire() before an attempt at this node's app, because the key may have been pinned or unpinned
  // since the request was routed.
  enum class Acquired : std::uint8_t { yes, is_elsewhere, is_full };
  [[nodiscard]] Acquired acquire(ownership::PinUse use) {
    if (use == ownership::PinUse::visit && !holds_pin_without_renewal()) return Acquired::yes;
    // A busy key is not assigned to another member, because that member would wait neither for the former
    // owner's release nor for a turn that began before the route had `pin`.
    const bool is_awaited =
        key_service_.awaits_releases() && !key_service_.former_owner_of(request_.key).empty();
    const bool is_busy = is_awaited || (use == ownership::PinUse::request && context_.view->has_turns &&
                                        key_service_.is_in_use(request_.key));
    Acquired acquired = Acquired::is_elsewhere;
    guard_.acquire(request_.key, use, [&](ownership::Pin& pin) {
      const ownership::Holder holder = pin.holder(Clock::now());
      const bool is_new = use == ownership::PinUse::request && !holder.here;
      if (!holder.here && (routing_.to_holder() || api::is_serving_holder(*context_.view, holder.member)))
        return false;
      if (is_new && key_service_.is_full())
        acquired = Acquired::is_full;
      else if (!is_new || pin.is_open() || is_busy || !try_assign_elsewhere(pin))
        acquired = Acquired::yes;
      was_pinned_here_ =
          acquired == Acquired::yes && use != ownership::PinUse::visit && (holder.here || is_new);
      return acquired == Acquired::yes;
    });
    return acquired;
  }
  // Undoes acquire().
  void release() {
    guard_.release();
    was_pinned_here_ = false;
  }

  // Call before an attempt at the pin holder. If the holder may not know about the pin yet, the attempt also
  // carries the assignment.
  void prepare_attempt_at_holder(const forward::Peer& to) {
    sent_to_holder_at_ = Clock::now();
    if (pin_use() != ownership::PinUse::request || !may_assign_pins()) return;
    Offer offer{.ring = context_.view->ring->digest()};
    key_service_.use_pin(request_.key, [&](ownership::Pin& pin) {
      if (pin.begin_grant(to.name)) assignee_ = to.name;
      offer.bound = pin.grant_bound();
    });
    if (assignee_.empty()) return;
    offers_.to = to.address;
    offers_.text = to_text(offer);
    offers_.is_final = offer.bound == ownership::no_bound;
  }
  [[nodiscard]] bool is_assigning_pin() const { return !assignee_.empty(); }
  // Ends the pin assignment that the current attempt carries, if any.
  void end_attempt(ownership::Pin::GrantEnd end) {
    if (is_assigning_pin()) end_grant(end);
  }
  // Call when the member of the last attempt denies that the key is pinned to it.
  void record_holder_refusal() {
    end_attempt(ownership::Pin::GrantEnd::refused);
    key_service_.use_pin(request_.key,
                         [&](ownership::Pin& pin) { pin.forget(routing_.owner(), sent_to_holder_at_); });
  }

  // Only a request that the app accepts keeps the pin, confirms an assignment, or records a hint about the
  // pin holder (decisions/0097).
  void record_sent() { guard_.await_response(); }
  void record_refusal() { guard_.refuse(); }
  void record_acceptance() {
    guard_.accept(request_.metadata.pin_time);
    if (holder_hint_.empty()) return;
    key_service_.use_pin(request_.key, [this](ownership::Pin& pin) { pin.hint(holder_hint_, Clock::now()); });
    holder_hint_.clear();
  }
  void set_holder_hint(std::string_view member) { holder_hint_ = member; }  // call before record_response()
  // Call with the response headers, whether they come from this node's app or from another member.
  void record_response(const Response& response) {
    const bool is_ok = !is_refusal(response.head.status), is_call = is_grpc_type(response.notes.content_type);
    const bool is_accepted = is_ok && (!is_call || grpc_status_of(response.head, {}) == "0");
    awaits_grpc_result_ = is_ok && !is_accepted && !response.end;
    using enum ownership::Pin::GrantEnd;
    end_attempt(!response.notes.error.empty() ? unknown : is_accepted ? accepted : provisional);
    if (!awaits_grpc_result_) is_accepted ? record_acceptance() : record_refusal();
  }
  // A gRPC call counts as accepted once it returns its first message or the status OK. `end` is null for a
  // piece of the body.
  void record_grpc_result(const http::Trailers* end) {
    if (!std::exchange(awaits_grpc_result_, false)) return;
    end == nullptr || grpc_status_of({}, *end) == "0" ? record_acceptance() : record_refusal();
  }

  // Call at the end of each request.
  void end() {
    release();
    end_attempt(ownership::Pin::GrantEnd::unknown);
    refusing_members_.clear();
    holder_hint_.clear();
    awaits_grpc_result_ = false;
  }

 private:
  [[gnu::noinline]] void end_grant(
      ownership::Pin::GrantEnd end) {  // rare, so kept out of the hot end_attempt()
    key_service_.use_pin(request_.key,
                         [&](ownership::Pin& pin) { pin.end_grant(assignee_, end, Clock::now()); });
    if (end == ownership::Pin::GrantEnd::refused || end == ownership::Pin::GrantEnd::not_sent) {
      context_.metrics.offers_refused.add();
      refusing_members_.push_back(offers_.to);
    }
    assignee_.clear();
    offers_.to.clear();
    offers_.is_final = false;
  }

  // Whether a request that does not renew the pin must still hold it while it runs. A read of /v1/state need
  // not, because it changes nothing. Nor need a request that asks for this node's app regardless of where the
  // key is. At the owner, only turns and long-lived requests hold the pin.
  [[nodiscard]] bool holds_pin_without_renewal() const {
    if ((request_.metadata.is_state_call && request_.is_read()) || routing_.preferred() ||
        request_.is_unchecked(context_))
      return false;
    const bool needs_stable_pin =
        request_.has_turns(context_) || request_.metadata.is_long_poll || !request_.http().upgrade.empty();
    return (needs_stable_pin && may_name_pinned_key()) || routing_.to_holder();
  }

  // Whether this node owns the key and knows the pin holders of all its keys.
  [[nodiscard]] bool may_assign_pins() const {
    const ownership::Place place =
        place_of(context_, request_.key, routing_.key_hash(), {.is_exclusive = true, .uses_pin = true}, {});
    return place.member.address == context_.self_address && !place.awaits_handover;
  }

  // Tries to assign the new pin to a less loaded member. Returns false if the key is to be pinned here.
  [[nodiscard]] bool try_assign_elsewhere(ownership::Pin& pin) {
    const api::View& view = *context_.view;
    if (!key_service_.may_grant() || !may_assign_pins() || api::ringpop_member(view) != nullptr) return false;
    const auto choice = key_service_.loads.with([&](ownership::Loads& all, ownership::Load own) {
      return all.begin({*view.ring, view.address, own, refusing_members_}, true, limits::room_margin,
                       context_.rng);
    });
    if (!choice) return false;
    pin.grant(view.ring->server(choice->member).name, choice->bound, Clock::now());
    return true;
  }

  Context& context_;
  const IncomingRequest& request_;
  Offers& offers_;
  const forward::Routing& routing_;
  keys::KeyService& key_service_;
  keys::PinGuard guard_;
  bool affects_routing_ = false, may_name_pinned_key_ = false, was_pinned_here_ = false;
  bool awaits_grpc_result_ = false;  // only the headers of a gRPC response have arrived so far
  std::string holder_hint_;          // the pin holder to remember if its app accepts the request; empty: none
  Instant sent_to_holder_at_{};      // when the last attempt was sent to a pin holder
  std::string assignee_;             // the member that the current attempt assigns the pin to; empty: none
  std::vector<std::string> refusing_members_;  // addresses of members that refused the assignment
};

}  // namespace ringside::worker
