// The calls that the other side of one connection has begun and that have no complete response yet. Calls for
// service `ringpop` are for this node itself: they are reassembled, and the control thread answers them. All
// others are relayed frame by frame.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <unordered_map>

#include "daemon/net/served_calls.hpp"
#include "daemon/worker/tchannel/relay_call.hpp"
#include "proto/tchannel/message.hpp"

namespace ringside::worker {

class IncomingCalls final : private net::ServedCalls::Owner {
 public:
  // `hops`: how often the calls of this connection have been forwarded. 0: they come from the app or the
  // operator, and may change this node's state.
  IncomingCalls(Context&, FrameSink&, int hops);
  ~IncomingCalls();

  void set_hops(int hops) { hops_ = hops; }
  // Takes a call req, its continuation or a cancel. Returns false if there is no space for the frame; pass it
  // again after resume().
  [[nodiscard]] bool take(const tchannel::FrameView&);
  [[nodiscard]] bool empty() const { return calls_.empty() && control_.size() == 0; }
  void resume_callees();          // this connection has space for more response frames
  void drop_all();                // the connection is gone, so no response is needed
  void remove(std::uint32_t id);  // called by a call that has ended

 private:
  bool begin(const tchannel::FrameView&);
  bool go_on(const tchannel::FrameView&);
  bool cancel(const tchannel::FrameView&);
  bool broken(std::uint32_t id, const std::string& why);

  void on_call(net::IncomingCall&&) override;
  void write_answer(std::uint32_t id, const net::AnswerStyle&, net::CallOutcome) override;
  void break_off(std::uint32_t id, const std::string& why) override { connection_.break_off(id, why); }

  Context& context_;
  FrameSink& connection_;
  int hops_;
  std::unordered_map<std::uint32_t, std::unique_ptr<RelayCall>> calls_;
  net::ServedCalls control_;
};

}  // namespace ringside::worker
