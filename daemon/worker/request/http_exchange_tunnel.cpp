// Open-ended requests. Event streams, long polls and tunnels end when their key moves. A tunnel begins with
// the app's 101. Bytes then flow both ways, with the same back-pressure as bodies, until both sides have
// closed. A tunnel has no idle timeout until one side half-closes; forward.idle_timeout then applies to the
// other side.
//
// This node closes a tunnel when the key moves or the node leaves. In each direction it completes the current
// frame, sends a Close frame and ends the stream. Both sides have limits::upgrade_close_time to disconnect.
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/worker/held_keys.hpp"
#include "daemon/worker/request/http_exchange.hpp"

namespace ringside::worker {
namespace {

std::string_view reason(UpgradeEnd why) {
  return why == UpgradeEnd::moved ? "the key has moved to another member" : "this member is leaving";
}

}  // namespace

void HttpExchange::join_open() {
  if (open_place_) return;
  open_place_ = context_.open_ended.size();
  context_.open_ended.push_back(this);
}

void HttpExchange::leave_open() {
  if (!open_place_) return;
  auto& all = context_.open_ended;
  all[*open_place_] = all.back();
  all[*open_place_]->open_place_ = open_place_;
  all.pop_back();
  open_place_.reset();
}

void HttpExchange::begin_upgrade(std::string_view protocol) {
  upgrade_ = std::make_unique<Upgrade>();
  upgrade_->is_websocket = http::equals_ignore_case(protocol, "websocket");
  join_open();
  context_.metrics.upgrades.add();
  context_.metrics.upgrades_open.add(1);
  body_.become_tunnel();
}

void HttpExchange::leave_upgraded() {
  context_.metrics.upgrades_open.add(-1);
  upgrade_.reset();
}

// --- bytes

void HttpExchange::upgraded_body(std::string_view data) {
  auto& way = upgrade_->to_app;
  if (way.ended) return;  // closed by this node: the data is dropped
  if (upgrade_->closing) {
    attempt_.send_body(data.substr(0, way.frames.next(data)));
    return close_to_app();
  }
  if (!request_.flow()->endless) (void)request_.piece_passed(Clock::now(), data.size());
  if (upgrade_->is_websocket) way.frames.pass(data);
  attempt_.send_body(data);
}

void HttpExchange::upgraded_reply(std::string_view data) {
  auto& way = upgrade_->to_asker;
  if (way.ended) return;
  if (upgrade_->closing) {
    downstream_->send_reply_body(data.substr(0, way.frames.next(data)));
    return close_to_asker();
  }
  if (request_.piece_passed(Clock::now(), data.size())) set_timer();
  if (upgrade_->is_websocket) way.frames.pass(data);
  downstream_->send_reply_body(data);
}

// --- ends

void HttpExchange::upgraded_body_end() {
  if (!upgrade_->to_app.ended) end_to_app();
  half_ended();
}

void HttpExchange::upgraded_reply_end() {
  upgrade_->app_ended = true;
  if (!upgrade_->to_asker.ended) end_to_asker();
  half_ended();
}

void HttpExchange::end_to_app() {
  upgrade_->to_app.ended = true;
  attempt_.send_end({});
}

void HttpExchange::end_to_asker() {
  upgrade_->to_asker.ended = true;
  downstream_->send_reply_end({});
}

void HttpExchange::half_ended() {
  if (body_.ended() && upgrade_->app_ended) {
    finish();
    return downstream_->send_reply_end({});
  }
  if (upgrade_->closing) return;
  act(request_.tunnel_half_closed(Clock::now(), downstream_->reply_backlog()));
}

// --- closed by this node

// Ends the request if its key has moved. The client reconnects and reaches the new owner.
void HttpExchange::ring_moved() {
  // A request for a specific app does not depend on the ring, and a generated key has no owner.
  if (!open_place_ || !asked_.follows_ring() || asked_.passport.keyless) return;
  const bool has_lost_key = holds_key_ && !context_.held_keys->peek(asked_.key, Clock::now()).here;
  if (asked_.stays() && !has_lost_key) return;
  const auto& ring = *context_.view->ring;
  const auto owner = ring.owner(asked_.key);
  if (!has_lost_key && owner && ring.server(*owner).address == request_.routing().owner_address()) return;
  // Without an owner the app goes on serving the key, unless this is the last member, and it leaves.
  if (!owner && context_.view->drain.state == api::DrainState::none) return;
  if (upgrade_ != nullptr) return close_upgrade(owner ? UpgradeEnd::moved : UpgradeEnd::draining);
  if (request_.has_response()) return act(request_.cut());
  if (!request_.is<forward::Attempting>()) return;  // a waiting request goes to the new owner
  attempt_.cancel();
  if (!owner) {  // not `draining`, which says that no app has got the request
    auto ended = problem(api::Code::key_moved, context_.view->name + " is the last member, and it leaves");
    ended.remedy = "Send it again when a member has returned.";
    return answer(ended);
  }
  // A browser never reconnects an event stream after an error response. This stream has sent nothing yet, so
  // it can start again.
  if (asked_.is_event_stream() && body_.replayable()) return act(request_.begin_anew(facts()));
  answer(problem(api::Code::key_moved,
                 "the key has moved to " + (has_lost_key ? "another member" : ring.server(*owner).name)));
}

void HttpExchange::close_upgrade(UpgradeEnd why) {
  if (upgrade_ == nullptr || upgrade_->closing) return;
  (why == UpgradeEnd::moved ? context_.metrics.upgrades_moved : context_.metrics.upgrades_drained).add();
  if (!upgrade_->is_websocket || upgrade_->to_app.frames.lost() || upgrade_->to_asker.frames.lost()) {
    return carry_out(forward::Abort{});
  }
  upgrade_->closing = true;
  upgrade_->why = why;
  request_.close_tunnel(Clock::now() + limits::upgrade_close_time);
  set_timer();
  close_to_asker();
  close_to_app();
}

// Sends the Close frame after the current frame. It is omitted if the sender has already sent its own Close.
void HttpExchange::close_to_app() {
  const auto& way = upgrade_->to_app;
  if (way.ended || !(way.frames.open() || way.frames.closed())) return;
  if (way.frames.open())
    attempt_.send_body(websocket::close_frame(websocket::service_restart, reason(upgrade_->why), true));
  end_to_app();
}

void HttpExchange::close_to_asker() {
  const auto& way = upgrade_->to_asker;
  if (way.ended || !(way.frames.open() || way.frames.closed())) return;
  if (way.frames.open())
    downstream_->send_reply_body(
        websocket::close_frame(websocket::service_restart, reason(upgrade_->why), false));
  end_to_asker();
}

}  // namespace ringside::worker
