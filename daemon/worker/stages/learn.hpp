// For routes with `learn`: pins the keys that the app names in a response to this node (routes/learner.hpp).
// The part of the response that names a key is held back until the key's owner knows about the pin, because
// the client may use the key at once (decisions/0092).
//
// Pinning a key makes its requests come to this node, even if the hash ring names another owner.
//
// A stage is request middleware.
#pragma once

#include <boost/asio/post.hpp>
#include <list>

#include "daemon/key_service/guards.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/routes/learner.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"
#include "daemon/worker/state/placement.hpp"
#include "daemon/worker/state/state_fields.hpp"

namespace ringside::worker {

class LearnStage final : public Stage {
 public:
  using Stage::Stage;

  Next on_response(Response& response) override {
    if (!forwarding_.at_app() || !exchange_.has_client() || is_refusal(response.head.status) ||
        is_failure(response.head, nullptr))
      return Next::go;
    routes::Values values;
    const routes::CompiledRule* const route =
        request_.route != nullptr ? request_.route : context_.routes.back().find(request_.http(), values);
    if (route == nullptr || route->learn.empty()) {
      warn_not_learned("the route has no `learn` on this member; give all members the same routes");
      return Next::go;
    }
    search_ = std::make_shared<KeySearch>(response.head, route->learn);
    if (scan_for_keys({}, response.end) == Next::stop) return Next::stop;
    if (awaits_confirmation() || !search_->learner.is_done()) exchange_.divert(this);
    if (!awaits_confirmation()) return Next::go;
    search_->pending_head = {response.end, response.repeat};
    forwarding_.response_waits();
    exchange_.set_timer();
    return Next::stop;
  }

  // Returns how many response bytes this stage is holding back, for backpressure.
  [[nodiscard]] std::optional<std::size_t> backlog() const override {
    return awaits_confirmation() ? std::optional(search_->body.size()) : std::nullopt;
  }

  Next on_response_body(std::string_view data) override {
    if (scan_for_keys(data, false) == Next::stop) return Next::stop;
    if (awaits_confirmation()) search_->body += data;
    return delay_or_pass();
  }

  Next on_response_end(const http::Trailers& trailers) override {
    if (scan_for_keys({}, true) == Next::stop) return Next::stop;
    if (awaits_confirmation()) search_->trailers.emplace().assign(trailers);
    return delay_or_pass();
  }

  // Called when the response body is cut off.
  Next on_response_broken() override {
    search_->is_broken = true;
    return delay_or_pass();
  }

  // Called when routing gives up, and may rewrite the error.
  void on_failure(forward::Failure why, api::Problem& problem) override {
    if (why == forward::Failure::not_stored && awaits_confirmation())
      problem.detail = "the app responded, but the owner of the new key did not confirm it in time";
  }

  // Called when the request has ended.
  void on_end() override {
    search_.reset();
    pin_guards_.clear();
  }

 private:
  // The search for keys in one response.
  struct KeySearch {
    KeySearch(const http::ResponseHead& of, std::span<const routes::Key> templates)
        : head(of), learner(templates, head.get()) {}

    OwnedResponseHead head;
    routes::Learner learner;
    std::size_t unconfirmed = 0;  // keys whose owners have not confirmed the pin yet
    // The part of the response that is being held back.
    struct HeldHead {
      bool end;
      std::string_view repeat;
    };
    std::optional<HeldHead> pending_head;
    std::string body;
    std::optional<http::OwnedTrailers> trailers;
    bool is_broken = false;  // the app's response was cut off
  };

  [[nodiscard]] bool awaits_confirmation() const { return search_ && search_->unconfirmed > 0; }

  // Returns Next::stop while the response must be held back.
  Next delay_or_pass() {
    if (awaits_confirmation()) return Next::stop;
    if (search_->learner.is_done()) exchange_.divert(nullptr);  // long bodies need not pass through memory
    return Next::go;
  }

  // Returns Next::stop if the request has ended.
  Next scan_for_keys(std::string_view piece, bool is_last) {
    if (search_->learner.is_done()) return Next::go;
    for (auto& [index, found, text] : search_->learner.read(piece, is_last)) {
      if (found == routes::Found::bad) warn_not_learned(text);
      // Do not learn the request's own key from a redirect: a login redirect may echo an id that the client
      // made up.
      if (search_->head.get().status >= 300 && text == request_.key) continue;
      if (found == routes::Found::yes && pin_and_announce(std::move(text)) == Next::stop) return Next::stop;
    }
    return Next::go;
  }

  // Pins the key to this node, and announces that to the key's owner if necessary.
  Next pin_and_announce(std::string key) {
    keys::KeyService& service = *context_.key_service;
    const ownership::Member owner = place_of(context_, key, ring::fingerprint32(key), {}, {}).member;
    bool is_new = false, is_taken = false;
    const auto may_pin = [&](ownership::Pin& pin) {
      const ownership::Holder known = pin.holder(Clock::now());
      is_new = !known.here;
      is_taken = !known.is_hint && api::is_serving_holder(*context_.view, known.member);
      if (is_new && (is_taken || service.is_full())) return false;
      if (is_new) pin.set_unannounced(owner.address != context_.self_address);
      return true;
    };
    if (!pin_guards_.emplace_back(service).acquire(key, ownership::PinUse::request, may_pin))
      return on_announcement_result(is_taken ? ownership::Announced::taken : ownership::Announced::full,
                                    context_.view->name);
    pin_guards_.back().accept(request_.metadata.pin_time);
    // The request's own key needs no announcement if it is already pinned here. Any other key may still be
    // unconfirmed, even if it is pinned here.
    if ((!is_new && key == request_.key) ||
        (owner.address == context_.self_address && context_.view->awaited.former.empty()))
      return Next::go;

    ++search_->unconfirmed;
    const auto resume = [this, search = std::weak_ptr(search_),
                         name = std::string(owner.name)](ownership::Announced result) {
      if (search.expired()) return;  // the request has ended, and this stage may be gone
      --search_->unconfirmed;
      if (on_announcement_result(result, name) == Next::go && !awaits_confirmation()) release_response();
    };
    context_.control->announce(
        key, [key, is_new, resume, &service, &io = context_.io](ownership::Announced result) {
          // Keep an existing pin even if the owner is full, because clients already
          // use the key.
          if (result == ownership::Announced::full && !is_new &&
              service.holder(key, ownership::PinUse::visit, Clock::now()).here)
            result = ownership::Announced::unknown;
          if (result == ownership::Announced::taken || result == ownership::Announced::full)
            service.use_pin(key, &ownership::Pin::give_up);
          service.use_pin(key, [](ownership::Pin& pin) { pin.set_unannounced(false); });
          boost::asio::post(io, [resume, result] { resume(result); });
        });
    return Next::go;
  }

  Next on_announcement_result(ownership::Announced result, std::string_view member) {
    if (result == ownership::Announced::known) return Next::go;
    if (result == ownership::Announced::taken) {
      warn_not_learned(
          "the response names a key that is pinned to another member or has a turn running there");
    } else if (result == ownership::Announced::full) {
      api::Problem problem = too_many_keys(member);
      warn_not_learned(problem.detail);
      problem.code = api::Code::app_error;
      problem.detail = "the app created a key, but " + problem.detail;
      return forwarding_.has_response() ? act(forward::Abort{}) : answer(std::move(problem));
    } else if (context_.unannounced_key_log.due(Clock::now())) {
      obs::log(obs::Level::warn, "key_not_announced",
               {{"owner", member},
                {"meaning", "other members may not find a new key until the ring changes"},
                {"remedy", "check that this member can reach the owner"}});
    }
    return Next::go;
  }

  // The key is not logged, because it may be a session secret.
  void warn_not_learned(std::string_view cause) {
    if (context_.unlearned_key_log.due(Clock::now()))
      obs::log(obs::Level::warn, "key_not_learned",
               {{"cause", cause}, {"request_id", request_.metadata.request_id}});
  }

  // Passes on the part of the response that was held back.
  void release_response() {
    const auto search = search_;  // keeps the search alive if the request ends below
    exchange_.divert(nullptr);
    if (const auto pending = std::exchange(search->pending_head, std::nullopt)) {
      forwarding_.response_settled();
      http::ResponseHead head = search->head.get();  // a copy, because the other stages change it
      Response response{.head = head, .end = pending->end, .repeat = pending->repeat};
      exchange_.resume(*this, response);
    }
    if (search == search_ && !search->body.empty()) exchange_.reply_body(std::exchange(search->body, {}));
    if (search != search_) return;
    if (search->is_broken) return exchange_.reply_broken();
    if (search->trailers) return exchange_.reply_end(search->trailers->get());
    if (!search->learner.is_done()) exchange_.divert(this);
    exchange_.attempt().more_reply();
  }

  std::shared_ptr<KeySearch> search_;     // null before the response
  std::list<keys::PinGuard> pin_guards_;  // keep the named keys pinned until the response ends
};

}  // namespace ringside::worker
