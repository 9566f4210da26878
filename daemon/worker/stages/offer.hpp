// Load-based placement (ownership/loads.hpp, decisions/0092). This stage offers a request to a member with
// spare capacity, and handles the offers of other members. An offer is an attempt that the receiver may
// refuse if it is too loaded. The entry member offers requests that spill or that may start a session. Offers
// for pinned keys are made by affinity.hpp.
//
// The entry member is the one that received the request from the client. A request spills when it may go to a
// less loaded member than its key's owner. A pinned key stays on the member whose app serves it. A stage is
// request middleware.
#pragma once

#include "daemon/key_service/key_service.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"
#include "daemon/worker/state/placement.hpp"

namespace ringside::worker {

// Whether the error says that the responding member has not run the request, and does not serve its key.
[[nodiscard]] inline bool denies_key(api::Code code) {
  return code == api::Code::not_owner || code == api::Code::not_joined || code == api::Code::draining;
}
// Like denies_key(), but also true if the member no longer serves its sessions or pinned keys.
[[nodiscard]] inline bool has_stopped_serving(api::Code code) {
  return denies_key(code) || code == api::Code::app_down || code == api::Code::unknown_node;
}

// The offer that this node makes for a request, and its response to another member's offer. Owned by
// AffinityStage.
struct Offers {
  std::string to;         // the address to which the request is offered; empty: none
  std::string text;       // Ringside-Offer for that member
  bool is_final = false;  // the key may already be pinned to that member, so no other can take over
  std::string load;       // Ringside-Load for the member that offered us the request; empty: none
};

class OfferStage final : public Stage {
 public:
  OfferStage(HttpExchange& exchange, Offers& offers)
      : Stage(exchange), offers_(offers), loads_(context_.key_service->loads) {}

  // Called before the request is routed.
  Next on_start() override {
    const auto& offer = request_.metadata.offer;
    if (offer && !request_.metadata.uses_pin && !try_accept_offer(*offer)) {
      offers_.load = ownership::to_text(loads_.own());
      return answer({api::Code::not_owner, context_.view->name + " has no spare capacity for the request"});
    }
    if (request_.seeks_capacity && api::ringpop_member(*context_.view) == nullptr) choose_member();
    return Next::go;
  }

  // Called before the request is sent to this node's app.
  Next on_app() override {
    const bool makes_key = request_.metadata.learns && !request_.has_key();
    return makes_key && context_.key_service->is_full() ? answer(too_many_keys(context_.view->name))
                                                        : Next::go;
  }

  // Called before a routing decision is carried out.
  Next on_action(const forward::Action& action) override {
    if (std::holds_alternative<forward::SendToPeer>(action)) remove_from_load();
    if (!std::holds_alternative<forward::Wait>(action) || request_.metadata.uses_pin || offers_.to.empty())
      return Next::go;
    // The member cannot be reached. Any other one will do, so the request does not wait for it.
    remove_from_load();
    record_refusal();
    choose_member();
    return act(forwarding_.ring_changed(exchange_.facts()));
  }

  Next on_response(Response& response) override {
    if (forwarding_.at_app()) return finish_accepted_offer(response);
    const std::string& address = exchange_.attempt().address;
    if (const auto load =
            response.notes.load.empty() ? std::nullopt : ownership::read_load(response.notes.load))
      loads_.with([&](ownership::Loads& all, ownership::Load) { all.report(address, *load); });
    const api::CodeRow* const refusal = api::find_row(response.notes.error);
    if (request_.metadata.uses_pin || refusal == nullptr || address != offers_.to ||
        !has_stopped_serving(refusal->code))
      return Next::go;
    record_refusal();
    choose_member();
    exchange_.failed(forward::Outcome::declined, refusal->name);
    return Next::stop;
  }

  // Called when the request has ended.
  void on_end() override {
    remove_from_load();
    refusing_members_.clear();
  }

 private:
  // Chooses a member and sets Offers::to. If no member is chosen, the ring decides where the request goes.
  void choose_member() {
    const api::View& view = *context_.view;
    const bool spills = !request_.metadata.keyless;  // a keyless request starts a session or creates a key
    for (;; record_refusal()) {
      const auto choice = spills ? choose_spill_target() : choose_for_session();
      offers_.to = choice ? view.ring->server(choice->member).address : "";
      if (!choice) return;
      const Offer offer{spills, choice->bound, view.ring->digest()};
      offers_.text = to_text(offer);
      if (offers_.to != view.address || try_accept_offer(offer)) return;
    }
  }

  std::optional<ownership::Choice> choose_spill_target() {
    return loads_.with([this](const ownership::Loads& all, ownership::Load own) {
      return all.spill({*context_.view->ring, context_.view->address, own, refusing_members_}, request_.key);
    });
  }

  std::optional<ownership::Choice> choose_for_session() {
    const api::View& view = *context_.view;
    // A browser sends several requests before it has the session cookie, and they must reach the same member.
    // With HTTP/2 they share a connection, and therefore a key.
    const bool shares_host = request_.metadata.session && request_.http().http2 && refusing_members_.empty();
    const std::uint32_t hash = forwarding_.routing().key_hash();
    Context::SessionHost& shared = context_.session_hosts[hash % context_.session_hosts.size()];
    if (shares_host && shared.hash == hash && exchange_.started() < shared.until)
      if (const auto id = view.ring->find_address(shared.address)) return ownership::Choice{*id};

    const bool may_stay_here =
        can_accept_offer(false) && std::ranges::count(refusing_members_, view.address) == 0;
    const bool is_long_lived = request_.is_event_stream() || !request_.http().upgrade.empty();
    auto choice = loads_.with([&](ownership::Loads& all, ownership::Load own) {
      return all.begin({*view.ring, view.address, own, refusing_members_}, may_stay_here,
                       is_long_lived ? limits::room_margin_of_streams : limits::room_margin, context_.rng);
    });
    if (!choice && may_stay_here) choice = ownership::Choice{*view.ring->find_address(view.address)};
    if (!choice || !shares_host) return choice;
    shared = {hash, view.ring->server(choice->member).address,
              exchange_.started() + limits::connection_host_time};
    return ownership::Choice{choice->member};  // no load bound, which could split up the requests
  }

  void record_refusal() {
    context_.metrics.offers_refused.add();
    refusing_members_.push_back(offers_.to);
  }

  [[nodiscard]] bool can_accept_offer(bool spills) const {
    return takes_offers(*context_.view) &&
           (spills || !request_.metadata.learns || !context_.key_service->is_full());
  }

  // Adds the request to this node's load. Returns false if that would exceed the offer's bound, or if this
  // node takes no offers.
  [[nodiscard]] bool try_accept_offer(Offer offer) {
    const auto slots = static_cast<std::uint32_t>(context_.config.app.max_concurrency);
    if (offer.spills && offer.bound != ownership::no_bound && slots > 0)
      offer.bound = std::min(offer.bound, slots);
    const auto counter = offer.spills ? &ownership::Load::requests : &ownership::Load::keys;
    if (!can_accept_offer(offer.spills) || !loads_.take(counter, offer.bound)) return false;
    load_counter_ = counter;
    return true;
  }

  void remove_from_load(bool began_session = false) {
    if (load_counter_ != nullptr) loads_.give_back(std::exchange(load_counter_, nullptr), began_session);
  }

  // A spilled request counts towards the load until it ends. Any other request has created its session or key
  // by now, which is counted instead.
  Next finish_accepted_offer(Response& response) {
    if (const auto& session = request_.metadata.session; load_counter_ == &ownership::Load::keys)
      remove_from_load(session && (session->source >= routes::Session::Source::query ||
                                   !routes::new_session_id(response.head, *session).empty()));
    if (!request_.metadata.offer) return Next::go;
    ownership::Load load = loads_.own();
    load.requests -= load_counter_ != nullptr;  // most responses end at once
    offers_.load = ownership::to_text(load);
    response.head.fields.push_back({"Ringside-Load", offers_.load, http::Name::ringside});
    return Next::go;
  }

  Offers& offers_;
  keys::SharedLoads& loads_;
  keys::SharedLoads::Part load_counter_ = nullptr;  // the load counter that includes this request
  std::vector<std::string> refusing_members_;       // addresses of the members that have refused the request
};

}  // namespace ringside::worker
