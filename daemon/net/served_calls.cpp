#include "daemon/net/served_calls.hpp"

#include <boost/asio/dispatch.hpp>

#include "daemon/net/tchannel_handshake.hpp"

namespace ringside::net {

using tchannel::Assembler;
using tchannel::Error;
using tchannel::ErrorCode;

ResponseStyle::ResponseStyle(const tchannel::CallRequest& request)
    : checksum(request.checksum), tracing(request.tracing), as(tchannel::find(request.headers, "as")) {
  if (as.empty()) as = "raw";
}

void write_outcome(std::string& out, std::uint32_t id, const ResponseStyle& style, CallOutcome outcome) {
  if (auto* error = std::get_if<tchannel::Error>(&outcome)) {
    error->tracing = style.tracing;
    return tchannel::write(out, id, *error);
  }
  auto& answer = std::get<CallAnswer>(outcome);
  tchannel::CallResponse response;
  response.code = answer.code;
  response.tracing = style.tracing;
  response.headers = {{"as", style.as}};
  response.checksum = style.checksum;  // if this is farmhash, tchannel::write() sends no checksum
  response.arg2 = std::move(answer.arg2);
  response.arg3 = std::move(answer.arg3);
  tchannel::write(out, id, response);
}

ServedCalls::ServedCalls(boost::asio::io_context& io, Timers& timers, Owner& owner, const CallLimits& limits)
    : io_(io), timers_(timers), owner_(owner), limits_(limits), assembler_(limits.assembler) {}

void ServedCalls::take(const tchannel::FrameView& frame) {
  const std::uint32_t id = frame.id;
  auto result = assembler_.take(frame);
  if (const auto* broken = std::get_if<Assembler::Broken>(&result)) {
    const std::string what = "malformed call: " + text_of(broken->error);
    if (broken->fatal) return owner_.fail_protocol(id, what);
    open_calls_.erase(id);
    owner_.on_misbehaved(what);
    return owner_.write_answer(id, {}, Error{ErrorCode::bad_request, {}, what});
  }
  if (frame.type == tchannel::FrameType::call_req)
    open_calls_.try_emplace(id, timers_, [this, id] { on_call_timeout(id); }, next_serial_++);
  if (auto* whole = std::get_if<std::pair<std::uint32_t, tchannel::CallRequest>>(&result))
    dispatch_call(id, std::move(whole->second));
  else if (frame.type == tchannel::FrameType::call_req)
    open_calls_.at(id).timer.after(limits_.fragment_time);
}

void ServedCalls::dispatch_call(std::uint32_t id, tchannel::CallRequest request) {
  if (request.ttl_ms == 0) return owner_.fail_protocol(id, "the ttl of a call must not be 0");
  OpenCall& call = open_calls_.at(id);
  const std::uint64_t serial = call.serial;
  call.whole = true;
  call.style = ResponseStyle(request);
  if (open_calls_.size() > limits_.in_flight)
    return answer(id, serial, Error{ErrorCode::busy, {}, "too many open calls"});
  const Instant deadline = Clock::now() + Millis(request.ttl_ms);
  call.timer.at(deadline);
  CallResponder responder([weak = std::weak_ptr(self_), &io = io_, id, serial](CallOutcome outcome) {
    boost::asio::dispatch(io, [weak, id, serial, outcome = std::move(outcome)]() mutable {
      if (const auto self = weak.lock()) (*self)->answer(id, serial, std::move(outcome));
    });
  });
  owner_.on_call({.request = std::move(request), .responder = std::move(responder), .deadline = deadline});
}

void ServedCalls::answer(std::uint32_t id, std::uint64_t serial, CallOutcome outcome) {
  const auto found = open_calls_.find(id);
  if (found == open_calls_.end() || found->second.serial != serial) return;
  const auto call = open_calls_.extract(found);
  owner_.write_answer(id, call.mapped().style, std::move(outcome));
}

void ServedCalls::cancel(std::uint32_t id) {
  const auto found = open_calls_.find(id);
  if (found == open_calls_.end()) return;
  assembler_.forget(id, true);
  answer(id, found->second.serial, Error{ErrorCode::cancelled, {}, "cancelled by the caller"});
}

void ServedCalls::on_call_timeout(std::uint32_t id) {
  const std::uint64_t serial = open_calls_.at(id).serial;
  if (open_calls_.at(id).whole)
    return answer(id, serial, Error{ErrorCode::timeout, {}, "the handler took longer than the ttl"});
  assembler_.forget(id, true);  // an incomplete call must not hold memory forever
  owner_.on_misbehaved("the rest of a call did not arrive");
  answer(id, serial, Error{ErrorCode::timeout, {}, "the rest of the call did not arrive"});
}

}  // namespace ringside::net
