// Admission control: decides whether a request is served at all, and counts it towards the worker's limits
// and for drains. A request counts in one of these categories:
//
//   in flight  from the request headers until the response ends, or until one second after the
//              response headers
//   stream     a response that lasts longer than that, a long poll or event stream, or a request that
//              waits a long time for its key's turn or its body. If there are too many streams, the
//              request keeps counting as in flight, but requests whose duration depends on the client
//              may use only half of the in-flight slots
//   waiting    waiting for an owner or for the app; limited by Context::waiting_limit
//
// A turn is the exclusive right to handle a request for a key. A drain is this node's graceful shutdown. A
// stage is request middleware. A slot is one of the app.max_concurrency requests that the app may handle at a
// time.
#pragma once

#include "daemon/routes/decide.hpp"
#include "daemon/worker/exchange/connection_limiter.hpp"
#include "daemon/worker/request/reconnect.hpp"
#include "daemon/worker/stages/app_slot.hpp"
#include "daemon/worker/stages/sessions.hpp"

namespace ringside::worker {

class AdmissionStage final : public Stage, RingWaiter {
 public:
  AdmissionStage(HttpExchange& exchange, AppSlotStage& slot, SessionStage& sessions)
      : Stage(exchange), app_slot_(slot), sessions_(sessions) {}

  // Counts the request as a stream if possible. Returns false if the worker has no room for another long
  // request.
  [[nodiscard]] bool admit_long_lived() {
    if (try_count_as_stream() || is_long_lived_in_flight_) return true;
    is_long_lived_in_flight_ = has_room_in_flight();
    context_.long_lived_in_flight += is_long_lived_in_flight_;
    return is_long_lived_in_flight_;
  }
  // Undoes admit_long_lived(). The request was already admitted, so the in-flight limit is not checked again.
  void count_in_flight() {
    if (request_.metadata.is_long_poll || category_ == Category::waiting) return;
    count_as(Category::nothing);
    count_as(Category::in_flight);
  }
  [[nodiscard]] std::string long_lived_limit_reason() const {
    if (descriptors_are_scarce(context_)) return "this member is running out of file descriptors (ulimit -n)";
    return std::to_string(context_.config.forward.long_lived) +
           " long-lived requests are open on this worker (forward.long_lived)";
  }
  // Whether this is a long-lived request and the worker has no room for another one.
  [[nodiscard]] bool holds_last_long_lived_slot() const {
    return (category_ == Category::stream || is_long_lived_in_flight_) && !has_room_for_stream() &&
           !has_room_in_flight();
  }

  // Whether the request's route has reached its concurrency. Each worker has its own counter, and the values
  // read here may be slightly stale. So the limit can be exceeded by one request per worker.
  [[nodiscard]] bool route_is_full() const {
    std::int64_t in_flight = 0;
    for (const auto& worker : context_.all_metrics.workers)
      in_flight += worker->route_requests[request_.route->number - 1].value();
    return in_flight >= *request_.route->rule.concurrency;
  }

  // Called before the request is routed.
  Next on_start() override {
    const api::View& view = *context_.view;
    if (!try_admit())
      return refuse(context_.metrics.full_in_flight,
                    request_.metadata.is_long_poll
                        ? long_lived_limit_reason()
                        : std::to_string(context_.config.forward.in_flight) +
                              " requests are in flight on this worker (forward.in_flight)");
    if (!take_route_slot())
      return refuse(context_.metrics.full_route, routes::name_of(*request_.route) + " has " +
                                                     std::to_string(*request_.route->rule.concurrency) +
                                                     " requests in flight (its concurrency limit)");
    if (request_.is_in_forwarding_loop(view.name))
      return answer({api::Code::loop, "the request's Via header lists " + view.name + " " +
                                          std::to_string(limits::via_same) + " times"});
    if (auto validation_error = request_.validation_error(view)) return answer(std::move(*validation_error));
    return Next::go;
  }

  // Called before a routing decision is carried out.
  Next on_action(const forward::Action& action) override {
    update_drain_gauges();
    if (std::holds_alternative<forward::BecomeStream>(action)) return on_long_response();
    if (std::holds_alternative<forward::CountAsQueued>(action)) (void)try_count_as_stream();
    if (std::holds_alternative<forward::Wait>(action)) return wait_for_owner();
    if (std::holds_alternative<forward::AwaitApp>(action)) count_as(Category::waiting);
    if (category_ == Category::waiting && forwarding_.is<forward::Attempting>()) {
      context_.ring_waiters.leave(*this);
      count_as(Category::nothing);
      // The result is ignored: a request that was admitted before its wait is not refused now.
      (void)try_admit();
    }
    return Next::go;
  }

  // Called when the request has ended.
  void on_end() override {
    update_drain_gauges();
    context_.ring_waiters.leave(*this);
    count_as(Category::nothing);
    if (std::exchange(has_route_slot_, false))
      context_.metrics.route_requests[request_.route->number - 1].add(-1);
  }

 private:
  enum class Category : std::uint8_t { nothing, in_flight, stream, waiting, waiting_poll };

  Next refuse(obs::Counter& limit, std::string why) {
    exchange_.refuse(api::Code::overloaded, limit, std::move(why));
    return Next::stop;
  }

  void count_as(Category count) {
    const Category before = std::exchange(category_, count);
    if (count != Category::in_flight)
      context_.long_lived_in_flight -= std::exchange(is_long_lived_in_flight_, false);
    context_.metrics.in_flight.add((count == Category::in_flight) - (before == Category::in_flight));
    context_.metrics.streams.add((count == Category::stream) - (before == Category::stream));
    context_.waiting_polls += (count == Category::waiting_poll) - (before == Category::waiting_poll);
  }

  // Returns false if forward.in_flight is reached. Long polls and event streams are mostly idle, so they
  // count as streams.
  [[nodiscard]] bool try_admit() {
    // Idle polls must leave room for other requests, so beyond their own limit they return at once instead of
    // waiting. They also do so while this node is draining, because a waiting poll would delay its exit.
    bool& is_long_poll = request_.metadata.is_long_poll;
    const bool is_poll = is_long_poll && request_.calls(&Endpoint::is_poll);
    if (is_poll)
      is_long_poll = !context_.draining && context_.waiting_polls < context_.config.forward.long_lived;
    if (is_poll && is_long_poll) count_as(Category::waiting_poll);
    if (is_long_poll && !is_poll && !admit_long_lived()) return false;
    if (category_ != Category::nothing) return true;
    // The member that holds a connection already limits its events, so they may go beyond the limit. Otherwise a
    // flood of requests would get them refused.
    const std::int64_t limit = std::int64_t{context_.config.forward.in_flight} * (request_.event ? 2 : 1);
    if (context_.metrics.in_flight.value() >= limit && !request_.calls(&Endpoint::is_continuation))
      return false;
    count_as(Category::in_flight);
    return true;
  }

  [[nodiscard]] bool has_room_for_stream() const {
    return context_.metrics.streams.value() < context_.config.forward.long_lived &&
           !descriptors_are_scarce(context_);
  }

  // Whether another long-lived request may count as in flight.
  [[nodiscard]] bool has_room_in_flight() const {
    return 2 * context_.long_lived_in_flight < context_.config.forward.in_flight &&
           !descriptors_are_scarce(context_);
  }

  // Returns false if the worker has no room for another stream.
  [[nodiscard]] bool try_count_as_stream() {
    if (category_ != Category::stream && !has_room_for_stream()) return false;
    count_as(Category::stream);
    return true;
  }

  // Counts a long response as a stream. This node's own requests are instead aborted at their deadline.
  Next on_long_response() {
    const Instant now = Clock::now();
    if (request_.is_own() && now >= forwarding_.deadline()) return act(forward::Abort{});
    if (!request_.is_own()) {
      if (!admit_long_lived()) {
        context_.metrics.full_in_flight.add();
        return act(forward::Abort{});
      }
      app_slot_.release();
    }
    forwarding_.became_stream(now, !request_.is_own() && category_ == Category::stream,
                              exchange_.downstream().reply_backlog());
    exchange_.set_timer();
    update_drain_gauges();
    return Next::go;
  }

  // Returns false if the route has reached its concurrency limit.
  [[nodiscard]] bool take_route_slot() {
    const routes::CompiledRule* route = request_.route;
    if (route == nullptr || !route->rule.concurrency) return true;
    if (route_is_full()) return false;
    context_.metrics.route_requests[route->number - 1].add(1);
    has_route_slot_ = true;
    return true;
  }

  // Updates the gauges that a drain waits on. They count only requests at this node's app or waiting for it.
  void update_drain_gauges() {
    const bool at_app = forwarding_.at_app(), streams = at_app && forwarding_.is_stream();
    if (std::exchange(is_at_app_, at_app) != at_app) context_.metrics.app_open.add(at_app ? 1 : -1);
    if (std::exchange(is_stream_at_app_, streams) != streams)
      context_.metrics.app_streams.add(streams ? 1 : -1);
  }

  Next wait_for_owner() {
    assert(!exchange_.attempt().active());
    // Polls do not wait, because thousands of them would crowd out other requests.
    if (request_.calls(&Endpoint::is_poll))
      return answer({api::Code::no_owner, "the key is moving to another member"});
    // Waiting for the first owner could exceed a proxy's timeout, and after its 504 an EventSource never
    // reconnects.
    if (context_.view->ring->servers().empty() && request_.metadata.is_long_poll && request_.from_ingress &&
        reconnects(request_.http(), false) == Reconnects::event_source)
      return answer({api::Code::no_owner, "no member is in the ring yet"});
    count_as(Category::waiting);
    if (RingWaiters::contains(*this) || context_.ring_waiters.enter(*this, bytes_kept_by(exchange_)))
      return Next::go;
    return answer({api::Code::overloaded, "too many requests are waiting for their key to get an owner"});
  }

  // Called when the ring changes while the request waits for an owner.
  void ring_changed() override {
    // on_action() misses the end of the wait if a later stage takes over the request, for example to read the
    // key's row first.
    if (!forwarding_.is<forward::AwaitingOwner>()) return context_.ring_waiters.leave(*this);
    if (!sessions_.find_session_host_again(*context_.view))
      return exchange_.act(forwarding_.ring_changed(exchange_.facts()));
    exchange_.renew_routing();
    exchange_.act(forwarding_.start(exchange_.facts()));
  }

  AppSlotStage& app_slot_;
  SessionStage& sessions_;
  Category category_ = Category::nothing;
  bool has_route_slot_ = false;           // counts towards its route's concurrency limit
  bool is_long_lived_in_flight_ = false;  // counts in Context::long_lived_in_flight
  bool is_at_app_ = false, is_stream_at_app_ = false;
};

}  // namespace ringside::worker
