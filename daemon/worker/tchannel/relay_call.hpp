// Relays one TChannel call through this node, carrying out the decisions of forward::Request. The caller's
// frames go to the owner's app, and the response frames come back. Only the id and the ttl are rewritten,
// because each connection has its own ids and the ttl must be the time remaining.
//
// A copy of the request (up to limits::replay_bytes) is kept until the response begins, so that it can be
// sent later or retried. If the caller sends faster than the receiver reads, this node stops reading from
// the caller (FrameSink::has_room).
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "daemon/api/problem.hpp"
#include "daemon/forward/request.hpp"
#include "daemon/net/served_calls.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/worker/exchange/context.hpp"
#include "proto/tchannel/call_frames.hpp"
#include "proto/tchannel/message.hpp"

namespace ringside::worker {

// The interface through which a RelayCall writes frames to a connection and restarts its paused reading.
class FrameSink {
 public:
  virtual std::string& out() = 0;  // the output buffer: append whole frames, then call wants_flush()
  virtual void wants_flush() = 0;
  // Whether another frame fits. If not, the waiting senders' resume() is called once there is space.
  virtual bool has_room() = 0;
  virtual void resume() = 0;  // retries the received frames that were delayed for lack of space
  virtual void fail_protocol(std::uint32_t id, const std::string& why) = 0;  // reports a protocol violation

  template <class Message>
  void send(std::uint32_t id, const Message& message) {
    tchannel::write(out(), id, message);
    wants_flush();
  }
  void relay(std::uint32_t id, std::string_view frame) {  // sends another connection's frame under `id`
    tchannel::write_with_id(out(), frame, id);
    wants_flush();
  }

 protected:
  ~FrameSink() = default;
};

class IncomingCalls;
class TchannelSession;

class RelayCall final : public RingWaiter, public net::Deletable {
 public:
  // `hops` is how many times the call has been forwarded, or 0 if it comes directly from a client.
  RelayCall(Context&, IncomingCalls& table, FrameSink& caller, std::uint32_t id, int hops);
  ~RelayCall() override;  // sends a cancel to the callee if the call is still in flight

  // --- from the caller's connection
  void start(std::string_view frame, const tchannel::RequestHead&);
  [[nodiscard]] bool has_room_for(
      std::size_t bytes);  // whether a request frame fits; if not, retry on resume()
  void relay_request_frame(std::string_view frame, bool more);
  void on_cancel_frame(std::string_view frame, const std::string& why);
  void abandon();        // the caller's connection is gone
  void resume_callee();  // the caller's connection has space for the response

  // --- from the connection of the current attempt
  // These three serve ringpop_calls_: a call is complete, its result is ready, or its frames are invalid.
  void on_callee_open();  // the connection is ready for frames
  [[nodiscard]] bool has_room_for_response() { return caller_.has_room(); }  // false: retry after resume()
  // Takes a response frame; `head` is null except for the first. Returns false if it is out of sequence.
  [[nodiscard]] bool relay_response_frame(std::string_view frame, const tchannel::ResponseHead* head,
                                          bool more);
  void on_error_frame(std::string_view frame, const tchannel::Error&);
  // The connection has failed.
  void on_connection_lost(bool maybe_executed, const std::string& why);
  void resume_caller() { caller_.resume(); }  // the callee's connection has space

  void ring_changed() override;  // called while the call waits for its key to get an owner

 private:
  void perform(const forward::Action&);
  // The time and the cluster's state, which forward::Request needs with each event.
  [[nodiscard]] forward::Facts facts(Instant now = Clock::now()) const;
  void update_at_app_metric();
  void send_to_app();
  void send_on(TchannelSession&);
  void send_to_member(const std::string& address);
  void give_up(const forward::GiveUp&);
  void refuse(api::Code, const std::string& detail);
  void answer_error(tchannel::ErrorCode, const std::string& message);
  // Detaches this call from the callee's connection.
  void detach_callee();
  // Frees the call's resources. end_and_remove() also removes the call from its table.
  void free_resources();
  void end_and_remove();
  // Drops the copy of the request, so that it can no longer be retried.
  void drop_request_copy();

  Context& context_;
  IncomingCalls& incoming_calls_;
  FrameSink& caller_;
  std::uint32_t id_;
  int hops_;

  std::string key_;
  tchannel::Tracing tracing_;
  forward::Request request_;
  std::string last_failure_;
  std::string delayed_to_;  // the target address of an attempt that an injected fault delays (/v1/faults)

  TchannelSession* callee_ = nullptr;  // the connection of the current attempt
  std::uint32_t callee_id_ = 0;
  bool sent_ = false;            // frames were written to `callee_`
  bool counted_at_app_ = false;  // the call is counted in metrics.app_open; a drain waits for such calls

  std::string request_copy_;  // the request frames so far, buffered for a retry while `can_replay_` is set
  bool can_replay_ = true;
  bool request_ended_ = false;
  bool response_ended_ = false;  // the response is complete
  bool app_error_ = false;       // the response reports an application error
  net::Timer timer_;
};

// The calls that the other side of a connection has started and that have no complete response yet. Calls to
// the service `ringpop` are addressed to this node itself, so they are reassembled and passed to the control
// thread. All others are relayed frame by frame.
class IncomingCalls final : private net::ServedCalls::Owner {
 public:
  // `hops` is how many times this connection's calls have been forwarded. Calls with 0 hops come from the app
  // or the operator, so they may be admin commands that change this node.
  IncomingCalls(Context&, FrameSink&, int hops);

  void set_hops(int hops) { hops_ = hops; }
  // Takes a call req, its continuation or a cancel. Returns false if there is no space for the frame; pass it
  // again after resume().
  [[nodiscard]] bool receive_frame(const tchannel::FrameView&);
  [[nodiscard]] bool empty() const { return calls_.empty() && ringpop_calls_.size() == 0; }
  void resume_callees();          // this connection has space for more response frames
  void drop_all();                // the connection is gone, so no response is needed
  void remove(std::uint32_t id);  // called by a call that has ended

 private:
  // These four return false if there is no space for the frame, and true if it has been consumed.
  bool begin_call(const tchannel::FrameView&);
  bool continue_call(const tchannel::FrameView&);
  bool cancel(const tchannel::FrameView&);
  bool reject_frame(std::uint32_t id, const std::string& why);

  void on_call(net::IncomingCall&&) override;
  void write_answer(std::uint32_t id, const net::ResponseStyle&, net::CallOutcome) override;
  void fail_protocol(std::uint32_t id, const std::string& why) override {
    connection_.fail_protocol(id, why);
  }

  Context& context_;
  FrameSink& connection_;
  int hops_;
  boost::unordered_flat_map<std::uint32_t, std::unique_ptr<RelayCall>> calls_;
  net::ServedCalls ringpop_calls_;
};

}  // namespace ringside::worker
