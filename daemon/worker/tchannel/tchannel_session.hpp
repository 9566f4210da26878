// A worker's TChannel connection to a client, the app or another member. Its calls are relayed frame by frame
// (RelayCall). IncomingCalls tracks the calls that the other side starts, and `outgoing_` tracks those that
// this side sends.
//
// Memory is bounded in both directions. Senders pause when the output queue reaches
// limits::relay_queue_bytes. If a frame's destination has no space, reading pauses on the whole connection,
// because TChannel has no per-call flow control. A peer that reads nothing for limits::relay_stall_time is
// disconnected, so that one slow reader does not block others for long.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "daemon/net/tchannel_connection.hpp"
#include "daemon/worker/tchannel/relay_call.hpp"
#include "daemon/worker/upstream/peer_watch.hpp"

namespace ringside::worker {

class TchannelSession final : public net::TchannelEvents,
                              public FrameSink,
                              public PeerWatch::Link,
                              public net::Flushable,
                              public net::Deletable {
 public:
  enum class Side : std::uint8_t {
    client,  // accepted on listen.tchannel
    peer,    // accepted on the peer port from another ringside
    owner,   // dialled: another member
    app,     // dialled: this node's app
  };
  using OnClosed = std::function<void(TchannelSession&)>;

  TchannelSession(Context&, Side, OnClosed);  // OnClosed must destroy the session; called at most once

  void accept(net::Stream::Released accepted) { connection_.adopt(std::move(accepted)); }
  void accept(net::Stream&& accepted) { connection_.adopt(std::move(accepted)); }  // after its TLS handshake
  void dial(const std::vector<Address>&, Duration timeout, int hop);

  // --- calls that are sent over this connection
  std::optional<std::uint32_t> attach(RelayCall&);  // returns the call's id; nullopt: too many calls
  void detach(std::uint32_t id);
  [[nodiscard]] bool is_open() const { return connection_.is_open(); }
  [[nodiscard]] bool takes_calls() const { return connection_.takes_calls() && !peer_watch_.silent(); }
  [[nodiscard]] std::size_t calls() const { return outgoing_.size(); }  // the number of open outgoing calls
  // Whether a closed connection ended gracefully, meaning that one side announced the close and no call was
  // lost.
  [[nodiscard]] bool ended_in_order() const { return connection_.ending() && outgoing_.empty(); }
  [[nodiscard]] bool unused() const override { return outgoing_.empty() && incoming_.empty(); }

  void drain() { connection_.drain("this node is leaving"); }
  // Starts no more calls on this connection, and closes it when the open ones have ended.
  void retire() { connection_.retire(); }
  void drop_calls() { incoming_.drop_all(); }  // ends the incoming calls without a response
  [[nodiscard]] Side side() const { return side_; }
  [[nodiscard]] const std::string& target() const { return target_; }  // the dialled address
  // Whether this node's address has changed, or the dialled address now belongs to another member.
  [[nodiscard]] bool is_stale() const {
    return context_.is_stale(self_address_at_open_, target_, member_name_);
  }
  void set_liveness(Liveness);
  [[nodiscard]] bool is_plaintext() const { return !connection_.secured(); }

  // --- FrameSink: where the calls write their frames
  std::string& out() override { return connection_.out(); }
  void wants_flush() override;
  bool has_room() override;  // whether another frame fits into the output queue
  // Retries the received frames that had to wait for space.
  void resume() override { connection_.resume(); }
  void fail_protocol(std::uint32_t id, const std::string& why) override {
    connection_.fail_protocol(id, why);
  }
  void flush() override;

 private:
  [[nodiscard]] net::TchannelSelf introduction() const override;  // this side's handshake data
  void on_connected(int fd) override;
  void on_open(net::TchannelIdentity&&) override;      // the handshake is complete
  void on_heard(std::size_t bytes) override;           // bytes have arrived
  bool on_frame(const tchannel::FrameView&) override;  // returns false if the frame must wait for space
  void on_error(const tchannel::FrameView&, const tchannel::Error&) override;
  void on_peer_drains() override { retire(); }  // the other side has announced that it is leaving
  void on_written() override;                   // queued output has been written
  void on_calls_aborted(const net::CallFailure&) override;
  void on_closed(const net::CallFailure&) override;

  bool on_response(const tchannel::FrameView&);  // returns false if the frame must wait for space
  [[nodiscard]] int incoming_hops(const net::TchannelIdentity&) const;
  [[nodiscard]] bool is_outgoing() const { return side_ == Side::owner || side_ == Side::app; }
  [[nodiscard]] bool is_with_member() const { return side_ == Side::owner || side_ == Side::peer; }
  [[nodiscard]] ClusterId own_cluster() const {
    return {context_.view->cluster, context_.view->cluster_app,
            is_outgoing() ? context_.name_of(target_) : context_.view->name};
  }
  void refuse_other_cluster(const ClusterId& other_cluster_id);
  void begin_peer_watch();
  // The next four serve PeerWatch.
  [[nodiscard]] bool awaits_answer() const override { return !outgoing_.empty(); }
  [[nodiscard]] bool in_use() const override { return !outgoing_.empty(); }
  void send_ping() override;
  void give_up() override;  // aborts the connection, because the member is gone
  void fail_calls(const net::CallFailure&);

  Context& context_;
  Side side_;
  OnClosed on_closed_;
  int hop_ = 0;              // the hop count that this side announces when it dials
  std::string target_;       // the address that was dialled
  std::string member_name_;  // the name of the member at `target_` when it was dialled; empty: unknown
  bool was_full_ = false;    // has_room() returned false, so on_written() must resume the paused senders
  std::string_view self_address_at_open_ = context_.self_address;
  net::TchannelConnection connection_;
  PeerWatch peer_watch_;  // checks that a dialled member is alive
  std::map<std::uint32_t, RelayCall*> outgoing_;
  IncomingCalls incoming_;
};

}  // namespace ringside::worker
