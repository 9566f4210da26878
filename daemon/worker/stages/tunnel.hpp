// Relays a connection that has been upgraded to another protocol. The tunnel begins with the app's 101
// response, and never moves to another member. Bytes then flow both ways, with the same backpressure as for
// bodies, until both sides have closed. A tunnel has no idle timeout until one side half-closes;
// forward.idle_timeout then applies to the other side.
//
// This node closes a tunnel when the key moves or the node leaves. In each direction of a WebSocket it
// completes the current frame, sends a Close frame and ends the stream. Both sides have
// limits::upgrade_close_time to disconnect. Any other protocol can only be aborted.
//
// A stage is request middleware.
#pragma once

#include "daemon/worker/exchange/http_exchange.hpp"
#include "proto/websocket/frames.hpp"

namespace ringside::worker {

class TunnelStage final : public Stage {
 public:
  enum class CloseReason : std::uint8_t { moved, draining };

  using Stage::Stage;

  void close(CloseReason why) {
    if (!tunnel_ || tunnel_->close_reason) return;
    (why == CloseReason::moved ? context_.metrics.upgrades_moved : context_.metrics.upgrades_drained).add();
    if (!tunnel_->is_websocket || tunnel_->to_app.frames.lost() || tunnel_->to_client.frames.lost())
      return exchange_.act(forward::Abort{});
    tunnel_->close_reason = why;
    forwarding_.close_tunnel(Clock::now() + limits::upgrade_close_time);
    exchange_.set_timer();
    send_close(tunnel_->to_client);
    send_close(tunnel_->to_app);
  }

  Next on_response(Response& response) override {
    if (response.head.status != 101 || response.end) return Next::go;
    tunnel_ = std::make_unique<OpenTunnel>();
    tunnel_->is_websocket = http::equals_ignore_case(response.head.upgrade, "websocket");
    context_.metrics.upgrades.add();
    context_.metrics.upgrades_open.add(1);
    exchange_.request_body().become_tunnel();
    exchange_.divert(this);
    return Next::go;
  }

  // Called for each piece of the request body.
  Next on_body(std::string_view data) override {
    if (!tunnel_) return Next::go;
    if (on_data(tunnel_->to_app, data) == Next::stop) return Next::stop;
    if (!forwarding_.flow()->endless) (void)forwarding_.piece_passed(Clock::now(), data.size());
    return Next::go;
  }

  Next on_response_body(std::string_view data) override { return on_data(tunnel_->to_client, data); }

  Next on_body_end() override { return tunnel_ ? end_direction(tunnel_->to_app) : Next::go; }

  Next on_response_end(const http::Trailers&) override {
    tunnel_->app_ended = true;
    return end_direction(tunnel_->to_client);
  }

  // Called when the response body is cut off. An app that closes its socket with unread input sends a reset.
  // If a Close frame is on its way to the client, an abort would discard it.
  Next on_response_broken() override {
    const Direction& to_client = tunnel_->to_client;
    const bool has_close = to_client.frames.closed() || (tunnel_->close_reason && to_client.ended);
    return has_close ? end_tunnel() : Next::go;
  }

  // Called when the request has ended.
  void on_end() override {
    if (std::exchange(tunnel_, nullptr)) context_.metrics.upgrades_open.add(-1);
  }

 private:
  struct Direction {
    websocket::FrameTracker frames;  // only for a WebSocket, to insert a Close frame between two frames
    bool ended = false;              // this node has sent the end of the stream in this direction
  };
  struct OpenTunnel {
    Direction to_app, to_client;
    bool is_websocket = false;
    bool app_ended = false;  // the app has signalled the end of its data
    std::optional<CloseReason>
        close_reason;  // why this node is closing the tunnel; nullopt: it is not closing
  };

  // Returns Next::go if all of `data` is to be passed on.
  Next on_data(Direction& direction, std::string_view data) {
    if (direction.ended) return Next::stop;  // closed by this node: the data is dropped
    if (tunnel_->close_reason) {
      send(direction, data.substr(0, direction.frames.next(data)));
      send_close(direction);
      return Next::stop;
    }
    if (tunnel_->is_websocket) direction.frames.pass(data);
    return Next::go;
  }

  void send(const Direction& direction, std::string_view data) {
    if (&direction == &tunnel_->to_app)
      exchange_.attempt().send_body(data);
    else
      exchange_.downstream().send_reply_body(data);
  }

  void send_end(Direction& direction) {
    if (std::exchange(direction.ended, true)) return;
    if (&direction == &tunnel_->to_app)
      exchange_.attempt().send_end({});
    else
      exchange_.downstream().send_reply_end({});
  }

  // Sends a Close frame, unless one has passed already, and ends the direction. Does nothing in mid-frame.
  void send_close(Direction& direction) {
    if (direction.ended || !(direction.frames.open() || direction.frames.closed())) return;
    const auto reason = tunnel_->close_reason == CloseReason::moved ? "the key has moved to another member"
                                                                    : "this member is leaving";
    if (direction.frames.open())
      send(direction,
           websocket::close_frame(websocket::service_restart, reason, &direction == &tunnel_->to_app));
    send_end(direction);
  }

  Next end_direction(Direction& direction) {
    send_end(direction);
    if (exchange_.body_finished() && tunnel_->app_ended) return end_tunnel();
    if (!tunnel_->close_reason)
      act(forwarding_.tunnel_half_closed(Clock::now(), exchange_.downstream().reply_backlog()));
    return Next::stop;
  }

  Next end_tunnel() {
    exchange_.finish();
    exchange_.downstream().send_reply_end({});
    return Next::stop;
  }

  std::unique_ptr<OpenTunnel> tunnel_;  // null: there is no tunnel
};

}  // namespace ringside::worker
