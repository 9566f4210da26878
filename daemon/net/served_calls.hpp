// The calls that the peer of one connection makes to this process itself: gossip, and requests of Ringpop's
// tools. They are assembled from their frames. Each gets exactly one response: from its handler, or an error
// if its ttl expires, its last frame does not arrive, or the caller cancels it.
//
// Handlers may respond from any thread. For the responses to irregular calls, see
// daemon/decisions/0002-tchannel-edges.md.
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

struct CallLimits {
  tchannel::Assembler::Limits assembler{.message_bytes = limits::tchannel_message_bytes,
                                        .half_built = limits::tchannel_half_built};
  std::size_t in_flight = limits::tchannel_in_flight;   // open calls, per direction
  Duration fragment_time = limits::tchannel_init_time;  // from a call's first frame to its last
};

class ServedCalls {
 public:
  class Owner {  // the connection
   public:
    virtual void on_call(IncomingCall&&) = 0;  // has request, responder and deadline
    virtual void write_answer(std::uint32_t id, const AnswerStyle&, CallOutcome) = 0;
    virtual void break_off(std::uint32_t id, const std::string& why) = 0;  // the peer broke the protocol
    virtual void on_misbehaved(const std::string& /*what*/) {}             // it broke a rule of one call

   protected:
    ~Owner() = default;
  };
  ServedCalls(boost::asio::io_context&, Timers&, Owner&, const CallLimits& = {});

  // A call req whose id is not open, or a continuation.
  void take(const tchannel::FrameView&);
  void cancel(std::uint32_t id);
  void drop_all() { open_.clear(); }  // their responses are no longer needed
  [[nodiscard]] bool contains(std::uint32_t id) const { return open_.contains(id); }
  [[nodiscard]] std::size_t size() const { return open_.size(); }

 private:
  struct Open {
    Open(Timers& timers, std::function<void()> late, std::uint64_t number)
        : serial(number), timer(timers, std::move(late)) {}
    std::uint64_t serial;  // ids are reused, serials are not
    Timer timer;           // for the last frame, then for the response
    bool whole = false;
    AnswerStyle style{};
  };
  void begin(std::uint32_t id, tchannel::CallRequest);
  void answer(std::uint32_t id, std::uint64_t serial, CallOutcome);
  void on_late(std::uint32_t id);

  boost::asio::io_context& io_;
  Timers& timers_;
  Owner& owner_;
  const CallLimits limits_;
  tchannel::Assembler assembler_;
  std::map<std::uint32_t, Open> open_;
  std::uint64_t next_serial_ = 1;
  std::shared_ptr<ServedCalls*> self_ = std::make_shared<ServedCalls*>(this);  // responders may outlive this
};

}  // namespace ringside::net
