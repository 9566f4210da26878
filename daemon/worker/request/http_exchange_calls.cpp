// Deadlock detection. A call that an app sends while it serves another key's request (Ringside-Call-Chain)
// may wait for that request. So interim responses tell the caller's node what the call waits for, and
// state::CallWaits finds the cycle. A queued call waits for the request that has its key. A running call
// waits for everything that its own calls wait for.
#include <algorithm>
#include <charconv>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/worker/request/http_exchange.hpp"

namespace ringside::worker {

using api::Code;

// Called when the call starts to wait for its key, or starts to run.
void HttpExchange::watch_call() {
  // The calls of a chain of actors share one ticket, so a running one has nothing to add.
  const bool adds_nothing = asked_.actor && !request_.is<forward::AwaitingKey>();
  if (asked_.passport.callers.empty() || adds_nothing) return end_call_wait();
  tell_caller({});
  call_wait_->pause = limits::deadlock_look;
  call_wait_->is_in_deadlock = false;
  call_wait_->next_look.after(limits::deadlock_look);
}

void HttpExchange::look_at_call() {
  StateService& service = context_.state->service();
  const bool waits = request_.is<forward::AwaitingKey>();
  const auto paths = waits ? service.waits_for(asked_.key) : service.waits_of(asked_.ticket);
  if (waits && gives_way(paths)) return;
  tell_caller(write_waits(paths));
  // The number of updates is limited, so a call that is queued behind many others sends the rest less often.
  CallWait& wait = *call_wait_;
  const bool saves = wait.changes > limits::deadlock_changes / 2;
  wait.pause = std::min<Duration>(
      2 * wait.pause, saves ? Duration(limits::deadlock_look_longest) : limits::deadlock_look_usual);
  wait.next_look.after(wait.is_in_deadlock ? limits::deadlock_look : wait.pause);
}

// Returns true if the call has been refused. A call that has just resumed may still be recorded as waiting,
// so two consecutive checks must find the deadlock.
bool HttpExchange::gives_way(const state::WaitPaths& paths) {
  const auto deadlock = state::find_deadlock(paths, asked_.passport.callers);
  if (!std::exchange(call_wait_->is_in_deadlock, deadlock.is_victim) || !deadlock.is_victim) return false;
  std::string circle = quote(deadlock.keys.front());
  for (const auto& key : deadlock.keys)
    if (&key != &deadlock.keys.front()) circle += " waits for " + quote(key) + ", which";
  answer(problem(Code::deadlock, circle + " waits for " + quote(deadlock.keys.front())));
  return true;
}

// Handles Ringside-Waits from the member that the call was forwarded to.
void HttpExchange::take_waits(std::string_view text) {
  carry_out(forward::CountAsQueued{});
  if (context_.state == nullptr || asked_.passport.callers.empty()) return;
  tell_caller(std::string(text));
}

// The caller's node is this node, unless a member has forwarded the call.
void HttpExchange::tell_caller(std::string text) {
  if (!call_wait_)
    call_wait_.reset(new CallWait{.next_look = net::Timer(context_.timers, [this] { look_at_call(); })});
  CallWait& wait = *call_wait_;
  if (wait.told == text || (wait.changes >= limits::deadlock_changes && !text.empty())) return;
  ++wait.changes;
  wait.told = std::move(text);
  if (asked_.from_member) return send_waits();
  const std::string_view callers = asked_.passport.callers;
  const auto last = callers.substr(callers.size() - std::min<std::size_t>(callers.size(), 16));
  std::uint64_t caller = 0;
  std::from_chars(last.data(), last.data() + last.size(), caller, 16);
  const auto call = reinterpret_cast<std::uintptr_t>(this);
  context_.state->service().set_waits(caller, call, parse_waits(wait.told));
}

// Requests that wait for a few slow keys would otherwise exhaust forward.in_flight and
// forward.in_flight_per_owner, here and at the forwarding member, and so block all other keys.
void HttpExchange::carry_out(const forward::CountAsQueued&) {
  (void)context_.admission->become_stream(*this);
  attempt_.is_queued();
  if (asked_.from_member && !std::exchange(told_queued_, true)) send_waits();
}

void HttpExchange::send_waits() {
  http::ResponseHead head;
  head.status = 102;
  head.fields.push_back(
      {"Ringside-Waits", call_wait_ ? call_wait_->told : std::string_view(), http::Name::ringside});
  downstream_->send_interim(head);
}

void HttpExchange::end_call_wait() {
  if (!call_wait_) return;
  tell_caller({});
  call_wait_.reset();
}

}  // namespace ringside::worker
