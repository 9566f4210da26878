// A request that was sent by an app for another key's request (Ringside-Call-Chain) may wait for that request: a deadlock.
// So while it waits for its key, its caller's node is told what it waits for, in interim responses, and state::CallWaits
// finds the circle.
#include <algorithm>
#include <charconv>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/worker/request/http_exchange.hpp"

namespace ringside::worker {

using api::Code;

void HttpExchange::begin_call_wait() {
  if (asked_.passport.callers.empty()) return;
  call_wait_.reset(new CallWait{.next_look = net::Timer(context_.timers, [this] { look_for_deadlock(); })});
  call_wait_->next_look.after(limits::deadlock_look);
}

// A call that has gone on a moment ago may still be known as waiting. So a deadlock has to be found twice. While others get
// the key in turn there is none, and the pauses grow.
void HttpExchange::look_for_deadlock() {
  CallWait& wait = *call_wait_;
  const auto paths = context_.state->service().waits_for(asked_.key);
  const auto deadlock = state::find_deadlock(paths, asked_.passport.callers);
  if (std::exchange(wait.is_in_deadlock, deadlock.is_victim) && deadlock.is_victim) {
    std::string circle = quote(deadlock.keys.front());
    for (const auto& key : deadlock.keys)
      if (&key != &deadlock.keys.front()) circle += " waits for " + quote(key) + ", which";
    return answer(problem(Code::deadlock, circle + " waits for " + quote(deadlock.keys.front())));
  }
  const int changes = wait.changes;
  tell_caller(write_waits(paths));
  if (wait.changes > changes) wait.pause = std::min<Duration>(2 * wait.pause, limits::deadlock_look_longest);
  wait.next_look.after(wait.is_in_deadlock ? limits::deadlock_look : wait.pause);
}

// Of the member that the call was forwarded to.
void HttpExchange::take_waits(std::string_view text) {
  if (context_.state == nullptr || asked_.passport.callers.empty()) return;
  if (!call_wait_) call_wait_.reset(new CallWait{.next_look = net::Timer(context_.timers, [] {})});
  tell_caller(std::string(text));
}

// The node of the caller is this one, unless a member has forwarded the call.
void HttpExchange::tell_caller(std::string text) {
  CallWait& wait = *call_wait_;
  if (wait.told == text || wait.changes == limits::deadlock_changes) return;
  ++wait.changes;
  wait.told = std::move(text);
  if (asked_.from_member) {
    http::ResponseHead head;
    head.status = 102;
    head.fields.push_back({"Ringside-Waits", wait.told, http::Name::ringside});
    return downstream_->send_interim(head);
  }
  const std::string_view callers = asked_.passport.callers;
  const auto last = callers.substr(callers.size() - std::min<std::size_t>(callers.size(), 16));
  std::uint64_t caller = 0;
  std::from_chars(last.data(), last.data() + last.size(), caller, 16);
  const auto call = reinterpret_cast<std::uintptr_t>(this);
  context_.state->service().set_waits(caller, call, parse_waits(wait.told));
}

void HttpExchange::end_call_wait() {
  if (!call_wait_) return;
  call_wait_->changes = 0;  // this has to be told in any case
  tell_caller({});
  call_wait_.reset();
}

}  // namespace ringside::worker
