#include "daemon/forward/socket.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/assert.hpp"
#include "daemon/base/limits.hpp"
#include "proto/websocket/codes.hpp"

namespace ringside::forward {

// Whole seconds let the pings of many sockets share one wakeup.
Instant Socket::Connected::check_at() const {
  return std::chrono::ceil<std::chrono::seconds>(pinged_at == never ? heard_at + limits::socket_ping_time
                                                                    : pinged_at + limits::socket_pong_time);
}

// Any client is behind for a moment after a large commit.
Instant Socket::Connected::too_slow_at() const {
  return behind_since == never ? never : behind_since + limits::socket_backlog_time;
}

void Socket::accepted(Instant now) {
  client_ = Connected{now};
  probe_at_ = now + limits::socket_pong_time;
}

bool Socket::takes_probe(Instant now) {
  if (now < probe_at_) return false;
  probe_at_ = now + limits::socket_pong_time;
  return true;
}

void Socket::heard(Instant now) {
  if (auto* const client = std::get_if<Connected>(&client_)) *client = {now, never, client->behind_since};
}

void Socket::set_backlog(Instant now, std::size_t bytes) {
  if (auto* const client = std::get_if<Connected>(&client_))
    client->behind_since = bytes > limits::socket_backlog_bytes ? std::min(client->behind_since, now) : never;
}

// The open may still be in its turn. If it takes longer than this wait, the entry's audit finds the socket.
void Socket::client_left(Instant now) {
  if (is_opening() && !ending_)
    ending_ = {{Cause::vanished, websocket::abnormal_closure}, now + limits::socket_close_time};
  client_ = Gone{now + limits::socket_close_time};
}

void Socket::add_message(Instant now, Millis timeout) {
  RINGSIDE_ASSERT(takes_frames() && !message_);
  ++messages_;
  message_ = {now, now + timeout};
}

Millis Socket::time_for_attempt(Instant now) const {
  return std::max<Millis>(std::chrono::ceil<Millis>(message_->deadline - now), Millis::zero());
}

bool Socket::is_last_attempt() const {
  return message_->apps_lost + 1 == limits::socket_attempts;
}

// Half of the pause is random, as the sockets of a key fail together.
void Socket::attempt_ended(Instant now, Attempt attempt, Rng& rng) {
  RINGSIDE_ASSERT(message_ && message_->due == never);
  heard(now);  // its input was not read meanwhile
  Message message = *std::exchange(message_, std::nullopt);
  if (attempt == Attempt::answered) return;
  if (attempt == Attempt::app_lost && ++message.apps_lost == limits::socket_attempts)
    return end({Cause::failed, websocket::internal_error, "the app has failed on each attempt of a message"});
  const Duration pause = std::min<Duration>(limits::socket_pause * (1 << std::min(message.failures++, 8)),
                                            limits::socket_pause_max);
  message.due = now + pause - pause / 200 * static_cast<int>(rng.below(100));
  if (message.due >= message.deadline)
    return end({Cause::overloaded, websocket::try_again_later, "no app has handled a message in time"});
  message_ = message;
}

void Socket::end(End end) {
  if (!ending_) ending_ = {std::move(end)};
}

void Socket::shed(Instant now, End why) {
  end(std::move(why));
  ending_->close_at = now;
  ending_->drops_output = true;
  drop_message();
  if (is_closing()) client_ = Closing{now};
}

// The owner's code is the one that the app gets.
void Socket::unlisted(Instant close_at, End why) {
  if (ending_ && ending_->end.code == why.code) why.cause = ending_->end.cause;
  ending_ = {std::move(why), never, close_at};
  drop_message();
}

void Socket::missing(Instant now, End why) {
  end(std::move(why));
  ending_->close_at = std::min(ending_->close_at, now + limits::socket_close_time);
  drop_message();
}

void Socket::drop_message() {
  if (message_ && message_->due == never)
    message_->deadline = {};
  else
    message_.reset();
}

Socket::Step Socket::poll_client(Instant now) {
  if (const auto* gone = std::get_if<Gone>(&client_); gone != nullptr && now >= gone->reads_until)
    end({Cause::vanished, websocket::abnormal_closure});
  auto* const client = std::get_if<Connected>(&client_);
  if (client != nullptr && now >= client->too_slow_at()) {
    client->behind_since = never;
    shed(now, {Cause::overloaded, websocket::try_again_later, "the client reads too slowly"});
  }
  if (ending_ && std::exchange(ending_->drops_output, false)) return Step::drop_output;
  if (client != nullptr && ending_ && now >= ending_->close_at) {
    client_ = Closing{now + limits::socket_linger_time};
    return Step::close_client;
  }
  if (client != nullptr && !message_ && now >= client->check_at()) {
    if (std::exchange(client->pinged_at, now) == never) return Step::ping;
    end({Cause::vanished, websocket::abnormal_closure, "the client has not answered a ping"});
    client_ = Closing{now};
  }
  if (!is_closing() || now < std::get<Closing>(client_).until) return Step::none;
  client_ = Closing{never};
  return Step::abort_client;
}

Socket::Step Socket::poll(Instant now) {
  if (const Step step = poll_client(now); step != Step::none) return step;
  if (message_ && now >= message_->due) {
    message_->due = never;
    return Step::send_message;
  }
  if (message_ || !ending_ || is_opening()) return Step::none;
  if (now >= ending_->report_at) {
    ending_->report_at = never;
    ending_->close_at = now + limits::socket_close_time;
    return Step::report_end;
  }
  return ending_->report_at == never && std::holds_alternative<Gone>(client_) ? Step::remove : Step::none;
}

Instant Socket::wake_at() const {
  if (is_opening()) return never;
  const Instant next = message_ ? message_->due : ending_ ? ending_->report_at : never;
  if (const auto* const client = std::get_if<Connected>(&client_))
    return std::min({next, client->too_slow_at(), message_ ? never : client->check_at(),
                     ending_ ? ending_->close_at : never});
  return is_closing() ? std::min(next, std::get<Closing>(client_).until) : next;
}

}  // namespace ringside::forward
