// The worker's end of a TChannel connection of the control thread. A Ringpop peer sends its app's calls over
// its gossip connection, and their frames are posted here. A RelayCall treats it like any other connection.
// The peer chose this node as the owner, so each call counts as forwarded once.
#pragma once

#include <functional>
#include <string>

#include "daemon/net/tchannel_tunnel.hpp"
#include "daemon/worker/tchannel/incoming_calls.hpp"

namespace ringside::worker {

class Tunnel final : public FrameSink, public Flushable, public Deletable {
 public:
  explicit Tunnel(Context&);
  void take(net::TunnelNews);
  void drop_calls() { incoming_.drop_all(); }
  [[nodiscard]] bool unused() const { return incoming_.empty(); }

  std::string& out() override { return pending_; }
  void wants_flush() override { context_.batch.flush(*this); }
  bool has_room() override;
  void resume() override;
  void break_off(std::uint32_t id, const std::string& why) override;
  void flush() override;

 private:
  void take_frames();

  Context& context_;
  std::function<void(std::string frames, std::size_t taken)> answer_;
  std::string held_;           // frames that a call has no room for yet; bounded by the control thread
  std::size_t taken_ = 0;      // bytes consumed since the last report to the control thread
  std::string pending_;        // response frames, until the end of the loop iteration
  std::size_t unwritten_ = 0;  // response bytes not yet written to the peer
  bool stalled_ = false;       // held_ waits for room
  bool crowded_ = false;       // has_room() has returned false
  IncomingCalls incoming_;
};

}  // namespace ringside::worker
