// Ends tunnels, long polls and the event streams of GET requests when their key moves, because they would not
// end on their own. The client then reconnects to the new owner. This stage also ends any response early when
// this node has to leave.
//
// While the key's last turn (a request with exclusive use of the key) is still running at the former owner,
// new events come from that member's app. So event streams and long polls are still served there (these are
// called handoff requests), and are ended again when the key is released.
//
// A stage is request middleware. A view is a snapshot of the cluster's members and hash ring. A pin keeps a
// key on the member whose app serves it, even if the hash ring names another owner.
#pragma once

#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/stages/affinity.hpp"
#include "daemon/worker/stages/tunnel.hpp"

namespace ringside::worker {

class OpenEndedStage final : public Stage {
 public:
  OpenEndedStage(HttpExchange& exchange, AffinityStage& affinity, TunnelStage& tunnel)
      : Stage(exchange), affinity_(affinity), tunnel_(tunnel) {}

  // The worker calls end_for_drain() and end_if_moved() for the stages in Context::open_ended. A tunnel that
  // only passes through this node does not need its app, and lasts until the drain's deadline.
  void end_for_drain() {
    if (request_.calls(&Endpoint::is_poll)) return end_poll();
    if (forwarding_.at_app()) close_tunnel();
  }

  void end_if_moved() {
    if (request_.calls(&Endpoint::is_poll)) return;  // the owner ends waiting polls itself
    // A request for a specific app does not depend on the ring, and a generated key has no owner.
    if (!request_.follows_ring() || request_.metadata.keyless) return;
    const forward::Facts facts = exchange_.facts();
    const forward::Peer owner = facts.cluster.owner;
    const bool has_lost_key = affinity_.has_lost_key(owner.address);
    if (affinity_.uses_pin() && !has_lost_key && !release_watch_) return;
    const bool has_owner = !owner.address.empty();
    if (!has_lost_key && has_owner && owner.address == forwarding_.routing().owner_address()) return;
    // If the key has no owner, the app goes on serving it, unless this node drains as the last member or is
    // on the losing side of a network partition.
    if (!has_owner && facts.cluster.joined && context_.view->drain.state == api::DrainState::none) return;

    if (forwarding_.is<forward::Tunnel>())
      return has_owner ? tunnel_.close(TunnelStage::CloseReason::moved) : close_tunnel();
    if (forwarding_.has_response()) return exchange_.act(forwarding_.cut());
    if (!forwarding_.is<forward::Attempting>()) return;  // a waiting request is rerouted when it wakes
    exchange_.attempt().cancel();
    if (release_watch_ && request_.is_event_stream())
      return void(affinity_.answer_not_owner());  // the owner restarts it
    if (!has_owner)  // key_moved, because the error `draining` promises that no app has got the request
      return exchange_.answer({.code = api::Code::key_moved,
                               .detail = facts.cluster.joined
                                             ? context_.view->name + " is the last member and is leaving"
                                             : context_.view->phase_reason,
                               .remedy = "Retry once a member is back."});
    // An event stream is restarted at the new owner, because a browser never reconnects after an error
    // response. The restart is safe, as the client has received nothing yet.
    if (request_.is_event_stream() && facts.replayable)
      return exchange_.act(forwarding_.restart_at_new_owner(facts));
    exchange_.answer({api::Code::key_moved,
                      "the key has moved to " + std::string(has_lost_key ? "another member" : owner.name)});
  }

  // Called before the request is routed.
  Next on_start() override {
    view_index_ = context_.view->index;
    if (request_.metadata.is_long_poll && !request_.is_own()) add_to_open_ended();
    return Next::go;
  }

  // Called before the request is sent to this node's app.
  Next on_app() override {
    if (list_index_ && !release_watch_ && affinity_.is_handoff() && !request_.metadata.is_state_call)
      release_watch_ = std::make_unique<ReleaseWatch>(*this);
    return Next::go;
  }

  Next on_response(Response& response) override {
    if (response.end) return Next::go;
    const std::string_view type = response.notes.content_type;
    const bool events = http::is_event_stream(type), grpc = is_grpc_type(type);
    const bool has_length = response.head.framing.kind == http::BodyKind::length;
    response.is_endless = events || grpc;
    // Clients only reconnect for a GET. Events in response to a POST, as in a chat API, are one finite
    // response.
    const bool client_reconnects = events && !has_length && request_.http().method == "GET";
    ending_ = grpc ? Ending::grpc_status : client_reconnects ? Ending::anywhere : Ending::abort;
    if (response.head.status != 101 && ending_ != Ending::anywhere) return Next::go;
    // The key may have moved while the app was preparing the response headers.
    if (!list_index_ && context_.view->index != view_index_) move_check_timer_.after({});
    add_to_open_ended();
    return Next::go;
  }

  // Called before a routing decision is carried out.
  Next on_action(const forward::Action& action) override {
    if (!std::holds_alternative<forward::EndEarly>(action)) return Next::go;
    if (forwarding_.is<forward::Tunnel>()) {
      close_tunnel();
    } else if (ending_ == Ending::abort) {
      act(forward::Abort{});
    } else {
      exchange_.finish();
      const http::Trailers status{{"grpc-status", "14"}, {"grpc-message", "this member is leaving"}};
      exchange_.downstream().send_reply_end(ending_ == Ending::grpc_status ? status : http::Trailers());
    }
    return Next::stop;
  }

  // Called when the request has ended.
  void on_end() override {
    if (!list_index_) return;
    move_check_timer_.cancel();
    release_watch_.reset();
    auto& all = context_.open_ended;
    all[*list_index_] = all.back();
    all[*list_index_]->list_index_ = list_index_;
    all.pop_back();
    list_index_.reset();
  }

 private:
  // How this node may end a response that is not complete.
  enum class Ending : std::uint8_t {
    abort,        // abort the response, so that the client does not take it for complete
    anywhere,     // the event stream of a GET: its client drops a partial event and reconnects
    grpc_status,  // a gRPC call: it ends with an error status in the trailers
  };

  // Detects the release of the key. The key table ends all watches when it releases a key, but also on some
  // changes, so the watch is renewed each time.
  class ReleaseWatch final : keys::AccessGuard::Listener {
   public:
    explicit ReleaseWatch(OpenEndedStage& stage) : stage_(stage) { watch(); }

   private:
    void watch() { guard_.watch(stage_.request_.key, {}); }
    void on_granted(keys::StateSnapshot&&) override {}
    void on_store_unavailable() override {}
    // Called when the key table ends the watch.
    void on_settled(const keys::Settled&) override {
      watch();
      stage_.move_check_timer_.after({});
    }

    OpenEndedStage& stage_;
    keys::AccessGuard guard_{*stage_.context_.access_guards, *this};
  };

  void close_tunnel() { tunnel_.close(TunnelStage::CloseReason::draining); }

  // Ends a waiting poll (Endpoint::is_poll) that passes through this node, because it would delay the node's
  // exit. The member that made the call then retries it.
  void end_poll() {
    request_.metadata.is_long_poll = false;  // for an attempt that is still to come
    if (!forwarding_.is<forward::Attempting>()) return;
    exchange_.attempt().cancel();
    exchange_.answer({api::Code::no_owner, context_.view->name + " is leaving"});
  }

  void add_to_open_ended() {
    if (list_index_) return;
    list_index_ = context_.open_ended.size();
    context_.open_ended.push_back(this);
  }

  AffinityStage& affinity_;
  TunnelStage& tunnel_;
  std::optional<std::size_t> list_index_;        // this stage's position in Context::open_ended
  std::unique_ptr<ReleaseWatch> release_watch_;  // null: this has not been a handoff request
  Ending ending_ = Ending::abort;
  std::uint64_t view_index_ = 0;  // View::index at the start of the request
  net::Timer move_check_timer_{context_.timers, [this] { end_if_moved(); }};
};

}  // namespace ringside::worker
