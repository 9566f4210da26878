// All TChannel connections of one worker: those accepted from clients and other ringsides, those dialled to
// owners and to the app, and those tunnelled through the control thread. RelayCall passes calls between them.
//
// A connection announces a single hop count for all its calls, so there is one connection per member and hop
// count. It is opened by the first call and kept until the member leaves. New calls to the app use the first
// connection in `to_app_`.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "daemon/net/owned.hpp"
#include "daemon/net/tchannel_tunnel.hpp"
#include "daemon/security/tls.hpp"
#include "daemon/worker/tchannel/relay_call.hpp"
#include "daemon/worker/tchannel/tchannel_session.hpp"

namespace ringside::worker {

// Receives the app calls that a Ringpop peer sends over its gossip connection. The control thread owns that
// connection and posts the calls' frames here. A RelayCall treats a Tunnel like any other connection.
// The peer chose this node as the key's owner, so each call counts as forwarded once.
class Tunnel final : public FrameSink, public net::Flushable, public net::Deletable {
 public:
  explicit Tunnel(Context&);
  void apply_update(net::TunnelUpdate);
  void drop_calls() { incoming_.drop_all(); }  // ends all calls without a response

  // --- FrameSink: where the calls write their response frames
  std::string& out() override { return pending_output_; }
  void wants_flush() override { context_.batch.flush(*this); }
  bool has_room() override;  // whether another response frame fits
  void resume() override;    // retries the received frames that had to wait for space
  void fail_protocol(std::uint32_t id, const std::string& why) override;
  void flush() override;

 private:
  void dispatch_frames();

  Context& context_;
  std::function<void(std::string frames, std::size_t removed)> post_to_control_;
  std::string received_frames_;     // frames that no call has consumed yet; bounded by the control thread
  std::size_t consumed_bytes_ = 0;  // bytes consumed since the last report to the control thread
  std::string pending_output_;      // response frames to post to the control thread after this loop iteration
  std::size_t unwritten_bytes_ = 0;  // response bytes that the control thread has yet to write to the peer
  bool stalled_ = false;             // incoming_ had no space for the first frame of received_frames_
  bool was_full_ = false;            // has_room() has returned false, so senders wait for resume()
  IncomingCalls incoming_;
};

class Relay {
 public:
  using OnIdle = std::function<void()>;
  Relay(Context&, OnIdle on_idle);  // on_idle is called whenever a connection has closed
  ~Relay();

  void accept_client(net::Socket);
  void accept_peer(net::Socket, std::string_view first_bytes);
  void accept_peer(net::Stream&&);
  void take(net::TunnelUpdate);  // passes the control thread's update to its Tunnel

  // These return the connection for a new call, and open one if necessary.
  TchannelSession& to_peer(const std::string& address, int hop);
  TchannelSession& to_app();

  void leave_app();  // call when the app's address changes; open calls finish at the old address
  // Call after the membership has changed. Closes connections that are no longer needed, and fails the calls
  // to unresponsive members that have been declared dead.
  void on_view();
  void end_plain(const security::PeerSecurity&);  // ends plaintext connections that are now forbidden
  void drain();                                   // tells accepted connections that this node is leaving
  // No accepted connection is left.
  [[nodiscard]] bool drained() const { return client_connections_ == 0 && peer_connections_ == 0; }

 private:
  TchannelSession& add_session(TchannelSession::Side);
  void on_closed(TchannelSession&);
  void count_connection(TchannelSession::Side, int change);

  Context& context_;
  OnIdle on_idle_;
  net::Owned<TchannelSession> sessions_;
  std::map<std::pair<std::string, int>, TchannelSession*> to_peers_;  // by address and hop count
  std::vector<TchannelSession*> to_app_;
  std::map<std::uint64_t, std::unique_ptr<Tunnel>> tunnels_;  // by TunnelUpdate::connection
  std::size_t client_connections_ = 0, peer_connections_ = 0;
};

}  // namespace ringside::worker
