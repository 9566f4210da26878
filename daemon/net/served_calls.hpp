// Tracks the incoming calls on one TChannel connection that this process serves itself rather than relays:
// gossip, and requests from Ringpop's tools. Each call is assembled from its frames and gets exactly one
// response. That is either the handler's response, or an error if the call's ttl expires, its last frame
// doesn't arrive, or the caller cancels it.
//
// Handlers may respond from any thread. daemon/decisions/0002-tchannel-edges.md lists the responses to
// malformed or unusual calls.
#pragma once

#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/net/incoming_call.hpp"
#include "daemon/net/timers.hpp"
#include "proto/tchannel/message.hpp"

namespace ringside::net {

// The fields that a response copies from its request: checksum type, header `as`, tracing (spec A.3, A.4).
struct ResponseStyle {
  ResponseStyle() = default;
  explicit ResponseStyle(const tchannel::CallRequest&);
  tchannel::ChecksumType checksum = tchannel::ChecksumType::none;
  tchannel::Tracing tracing{};
  std::string as = "raw";
};
// Appends the response frames or the error frame for call `id` to `out`.
void write_outcome(std::string& out, std::uint32_t id, const ResponseStyle&, CallOutcome);

struct CallLimits {
  tchannel::Assembler::Limits assembler{.message_bytes = limits::tchannel_message_bytes,
                                        .incomplete_calls = limits::tchannel_half_built};
  std::size_t in_flight = limits::tchannel_in_flight;   // limit of open calls, per direction
  Duration fragment_time = limits::tchannel_init_time;  // timeout for receiving all of a call's frames
};

class ServedCalls {
 public:
  class Owner {  // implemented by the connection that receives the calls
   public:
    virtual void on_call(IncomingCall&&) = 0;  // only request, responder and deadline are filled in
    virtual void write_answer(std::uint32_t id, const ResponseStyle&, CallOutcome) = 0;
    virtual void fail_protocol(std::uint32_t id, const std::string& why) = 0;  // protocol error: disconnects
    virtual void on_misbehaved(const std::string& /*what*/) {}  // a protocol violation limited to one call

   protected:
    ~Owner() = default;
  };
  ServedCalls(boost::asio::io_context&, Timers&, Owner&, const CallLimits& = {});

  // Handles a request frame. If the frame starts a new call, its id must not be in use (see contains()).
  void take(const tchannel::FrameView&);
  void cancel(std::uint32_t id);
  void drop_all() { open_calls_.clear(); }  // forgets all open calls; they get no response
  [[nodiscard]] bool contains(std::uint32_t id) const { return open_calls_.contains(id); }
  [[nodiscard]] std::size_t size() const { return open_calls_.size(); }

 private:
  struct OpenCall {
    OpenCall(Timers& timers, std::function<void()> on_timeout, std::uint64_t number)
        : serial(number), timer(timers, std::move(on_timeout)) {}
    std::uint64_t serial;  // distinguishes this call from a later one that reuses its id
    Timer timer;           // timeout for the call's last frame, then for its response
    // All frames of the request have arrived.
    bool whole = false;
    ResponseStyle style{};
  };
  void dispatch_call(std::uint32_t id, tchannel::CallRequest);
  void answer(std::uint32_t id, std::uint64_t serial, CallOutcome);
  void on_call_timeout(std::uint32_t id);

  boost::asio::io_context& io_;
  Timers& timers_;
  Owner& owner_;
  const CallLimits limits_;
  tchannel::Assembler assembler_;
  std::map<std::uint32_t, OpenCall> open_calls_;
  std::uint64_t next_serial_ = 1;
  std::shared_ptr<ServedCalls*> self_ = std::make_shared<ServedCalls*>(this);  // responders may outlive *this
};

}  // namespace ringside::net
