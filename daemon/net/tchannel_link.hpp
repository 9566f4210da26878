// Makes and serves whole calls over one TChannel connection of the control thread. It carries gossip, calls
// from and to Ringpop's tools and nodes, and calls between ringside members.
//
// A call's `done` callback never runs from inside call() or drain(), or while a response is being sent.
// daemon/decisions/0002-tchannel-edges.md describes how malformed or unusual input from a peer is handled.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/base/result.hpp"
#include "daemon/base/time.hpp"
#include "daemon/net/served_calls.hpp"
#include "daemon/net/tchannel_connection.hpp"

namespace ringside::net {

using CallResult = Result<tchannel::CallResponse, CallFailure>;
using CallDone = std::function<void(CallResult)>;  // called exactly once

struct TchannelOptions : TchannelSelf, CallLimits {
  std::size_t write_bytes = limits::tchannel_write_bytes;
  std::size_t app_bytes = limits::tchannel_app_bytes;  // limit of queued Lane::app bytes per link
  Duration connect_time = limits::peer_connect_time;
  Duration init_time = limits::tchannel_init_time;
  Duration idle_time = limits::idle_time;
};

class TchannelLink;

class TchannelLinkEvents {
 public:
  virtual void on_opened(TchannelLink&) = 0;  // the handshake is complete: identity() is known
  virtual void on_closed(TchannelLink&) = 0;  // called once; no event follows
  virtual void on_call(IncomingCall&&) = 0;
  virtual void on_misbehaved(TchannelLink&, const std::string& what) = 0;  // a protocol violation
  // If this returns true, calls for the app ("foreign calls") go frame by frame to on_foreign_frame(), and
  // send_foreign_response() sends their responses. If it returns false, all calls go to on_call().
  [[nodiscard]] virtual bool takes_foreign() const { return false; }
  virtual void on_foreign_frame(TchannelLink&, std::string_view /*frame*/) {}
  virtual void on_foreign_written(TchannelLink&, std::size_t /*bytes*/) {}  // response bytes sent or dropped

 protected:
  ~TchannelLinkEvents() = default;
};

class TchannelLink final : public TchannelEvents,
                           public ServedCalls::Owner,
                           public std::enable_shared_from_this<TchannelLink> {
 public:
  // `dialled` is the address that will be passed to dial(), or empty for an accepted connection. `remote`
  // names the peer in log and error messages.
  TchannelLink(boost::asio::io_context&, Timers&, TchannelLinkEvents&, std::shared_ptr<const TchannelOptions>,
               std::string dialled, std::string remote);
  // `tls`: a new session, or null for a plain connection.
  void dial(const Address&, security::TlsSessionPtr tls = nullptr);
  void adopt(Stream::Released);

  // Sends a call, or queues it until the link is open. The request's ttl is set from `deadline`.
  void call(tchannel::CallRequest, Instant deadline, CallDone, Lane = Lane::gossip);
  void drain(const std::string& why);      // refuses new calls both ways; closes when open calls finish
  void turn_away(const std::string& why);  // sends the peer a fatal error, then disconnects
  void close(CallFailure failure) { connection_.close(std::move(failure)); }  // fails the open calls
  // Sends response frames for foreign calls. `taken` is the number of request bytes from on_foreign_frame()
  // that the worker has released, and that no longer count against limits::tchannel_foreign_bytes.
  void send_foreign_response(std::string_view frames, std::size_t taken);

  [[nodiscard]] bool is_open() const { return connection_.is_open(); }
  [[nodiscard]] bool is_closed() const { return connection_.is_closed(); }
  // Whether new calls may use this link. If a call times out and the peer has sent nothing in the meantime,
  // this returns false until input arrives. The peer may be gone, and a new connection would detect that
  // sooner.
  [[nodiscard]] bool takes_calls() const {
    return connection_.takes_calls() && !peer_drains_ && !is_peer_silent_;
  }
  // Whether the link closed unexpectedly, that is, while it was open and neither side was draining it.
  [[nodiscard]] bool broke() const { return broke_; }
  [[nodiscard]] const TchannelIdentity& identity() const { return identity_; }
  [[nodiscard]] const std::string& dialled() const { return dialled_address_; }
  [[nodiscard]] const std::string& remote() const { return remote_; }
  [[nodiscard]] bool secured() const { return connection_.secured(); }
  [[nodiscard]] std::string local_host() const { return connection_.local_host(); }
  [[nodiscard]] const std::vector<std::string>& peer_names() const { return connection_.peer_names(); }
  [[nodiscard]] Instant last_active() const { return last_active_; }  // when bytes last arrived
  [[nodiscard]] bool unused() const override {
    return outgoing_calls_.empty() && served_calls_.size() == 0 && foreign_calls_.empty() && app_bytes() == 0;
  }

 private:
  struct OutgoingCall {
    OutgoingCall(Timers& timers, std::function<void()> on_timeout, CallDone on_done, Lane which)
        : done(std::move(on_done)), timer(timers, std::move(on_timeout)), lane(which) {}
    CallDone done;
    Timer timer;  // fires at the call's deadline
    Instant sent = Clock::now();
    Lane lane;
    std::optional<tchannel::CallRequest> unsent{};  // holds the request until the link is open
  };
  struct ForeignCall {                 // a call relayed to a worker; erased once both flags are true
    bool is_request_complete = false;  // the last frame of the request has arrived
    bool is_answered = false;  // the response or a refusal is complete; further request frames are dropped
  };

  // Callbacks from the connection (TchannelEvents).
  [[nodiscard]] TchannelSelf introduction() const override { return *options_; }
  void on_connected(int fd) override;
  void on_open(TchannelIdentity&&) override;
  void on_heard(std::size_t bytes) override;
  bool on_frame(const tchannel::FrameView&) override;
  void on_error(const tchannel::FrameView&, const tchannel::Error&) override;
  void on_peer_drains() override { peer_drains_ = true; }
  void on_misbehaved(const std::string& what) override { events_.on_misbehaved(*this, what); }
  void wants_flush() override;
  void on_written() override;
  void on_calls_aborted(const CallFailure&) override;
  void on_closed(const CallFailure&) override;

  // Callbacks for the incoming calls that this process serves itself (ServedCalls::Owner).
  void on_call(IncomingCall&&) override;
  void write_answer(std::uint32_t id, const ResponseStyle&, CallOutcome) override;
  void fail_protocol(std::uint32_t id, const std::string& why) override {
    connection_.fail_protocol(id, why);
  }

  void on_request(const tchannel::FrameView&);
  void on_response(const tchannel::FrameView&);
  void on_cancel(const tchannel::FrameView&);
  void send(std::uint32_t id, OutgoingCall&, tchannel::CallRequest);
  void finish_call(std::uint32_t id, CallResult);
  // Called when an outgoing call reaches its deadline.
  void on_call_timeout(std::uint32_t id);
  void on_idle();
  [[nodiscard]] Duration idle_time() const;

  [[nodiscard]] bool is_foreign(const tchannel::FrameView&) const;
  void on_foreign(const tchannel::FrameView&);
  void refuse_foreign(std::uint32_t id, tchannel::ErrorCode, const std::string& message);
  void pass_to_worker(std::string_view frame);

  void flush();
  void flush_if_ending();
  void move_app_frames_to_connection();
  [[nodiscard]] std::size_t app_bytes() const { return app_out_.size() - app_out_offset_; }

  boost::asio::io_context& io_;
  Timers& timers_;
  TchannelLinkEvents& events_;
  const std::shared_ptr<const TchannelOptions> options_;
  const std::string dialled_address_, remote_;
  TchannelConnection connection_;
  TchannelIdentity identity_;
  Timer idle_timer_;  // the idle timeout while open, then the drain timeout
  Instant last_active_ = Clock::now();
  bool peer_drains_ = false;
  bool broke_ = false;
  bool is_peer_silent_ = false;  // an outgoing call has timed out, and nothing has arrived since it was sent
  bool flush_posted_ = false;

  tchannel::Assembler response_assembler_;
  std::map<std::uint32_t, OutgoingCall> outgoing_calls_;
  ServedCalls served_calls_;
  std::map<std::uint32_t, ForeignCall> foreign_calls_;
  std::size_t foreign_unreleased_ = 0;  // bytes of foreign calls' frames that the worker has not released yet
  std::size_t foreign_unwritten_ = 0;   // bytes of responses to foreign calls that wait in app_out_
  std::size_t foreign_writing_ = 0;     // bytes of responses to foreign calls that wait in connection_
  // Frames of Lane::app wait here so that gossip goes first. The unsent part starts at offset
  // app_out_offset_.
  std::string app_out_;
  std::size_t app_out_offset_ = 0;
};

}  // namespace ringside::net
