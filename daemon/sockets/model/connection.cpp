// The state machine of one socket at its entry member, the member that has the client's connection. The
// "owner" is the member that serves the socket's key. A turn is a request's exclusive access to that key.
#include "daemon/sockets/model/connection.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/assert.hpp"
#include "daemon/base/retry_after.hpp"
#include "daemon/sockets/limits.hpp"
#include "proto/websocket/codes.hpp"

namespace ringside::sockets {
namespace {

// Rounds down to whole seconds, so that the pings of many sockets share one wakeup. A nonzero period is at
// least one second.
Instant next_tick(Instant now, Millis period) {
  return period == Millis::zero() ? never : std::chrono::floor<std::chrono::seconds>(now + period);
}

Instant add_unless_never(Instant since, Duration time) {
  return since == never ? never : since + time;
}

// Includes the list node and the allocator's overhead, which outweigh a short message.
std::size_t memory_of(const Connection::Message& message) {
  return sizeof(message) + 6 * sizeof(void*) + message.data.capacity();
}

}  // namespace

Millis short_backoff(int failures) {
  return std::min<Millis>(limits::socket_pause * (1 << std::min(failures, 8)), limits::socket_pause_max);
}

// --- the client

// Being far behind is tolerated for a short time, because a large commit briefly puts any client far behind.
Instant Connection::Connected::too_slow_at() const {
  return std::min(add_unless_never(stalled_since, limits::socket_stall_time),
                  add_unless_never(far_behind_since, limits::socket_backlog_max_time));
}

void Connection::accepted(Instant now, Periods periods) {
  // The first heartbeat must not come early, or it could overtake the first message of the app's protocol.
  client_ = Connected{periods, next_tick(now, periods.ping),
                      next_tick(now + std::chrono::seconds(1), periods.heartbeat)};
}

void Connection::on_client_input() {
  if (auto* const client = std::get_if<Connected>(&client_)) client->silent_since = never;
}

void Connection::client_read(Instant now) {
  on_client_input();
  if (auto* const client = std::get_if<Connected>(&client_); client && client->stalled_since != never)
    client->stalled_since = now;
}

bool Connection::set_backlog(Instant now, std::size_t bytes) {
  auto* const client = std::get_if<Connected>(&client_);
  if (client == nullptr) return false;
  const bool is_behind = bytes > limits::socket_backlog_bytes, was_behind = client->stalled_since != never;
  client->has_backlog = bytes > 0;
  client->stalled_since = is_behind ? std::min(client->stalled_since, now) : never;
  client->far_behind_since =
      bytes > limits::socket_backlog_max_bytes ? std::min(client->far_behind_since, now) : never;
  return is_behind && !was_behind;
}

// The open request may still be running in its turn. If it outlasts this wait, the entry member's periodic
// audit finds the socket later.
void Connection::client_left(Instant now) {
  if (is_opening() && !ending_)
    ending_ = {{Cause::vanished, websocket::abnormal_closure}, now + limits::socket_close_time};
  client_ = Gone{now, messages_};
}

void Connection::abort_at(Instant time) {
  if (auto* const closing = std::get_if<Closing>(&client_)) closing->until = std::min(closing->until, time);
}

void Connection::expire_at(Instant time) {
  if (auto* const client = std::get_if<Connected>(&client_)) client->expires_at = time;
}

// --- messages

void Connection::add_message(Message message, Millis timeout) {
  RINGSIDE_ASSERT(takes_frames());
  message_timeout_ = timeout;
  // If the message arrived in pieces, its buffer grew by doubling and may have a lot of unused capacity.
  if (message.data.size() >= limits::socket_input_bytes / 4) message.data.shrink_to_fit();
  queue_bytes_ += memory_of(queue_.emplace_back(std::move(message)));
}

void Connection::remove_from_queue(std::list<Message>::iterator message) {
  queue_bytes_ -= memory_of(*message);
  queue_.erase(message);
}

// A message that is in flight is only flagged as dropped, because its request still points to the data.
void Connection::drop_messages() {
  if (current_message_ && current_message_->due == never)
    current_message_->is_dropped = true;
  else
    current_message_.reset();
  while (queue_.size() > (current_message_ ? 1 : 0)) remove_from_queue(std::prev(queue_.end()));
}

void Connection::free_dropped_message() {
  if (!current_message_ || !current_message_->is_dropped) return;
  std::string().swap(queue_.front().data);
  queue_bytes_ = memory_of(queue_.front());
}

Millis Connection::time_for_attempt(Instant now) const {
  if (current_message_->is_dropped) return Millis::zero();
  return std::max<Millis>(std::chrono::ceil<Millis>(current_message_->deadline - now), Millis::zero());
}

bool Connection::is_last_attempt() const {
  return current_message_->crashes + 1 == limits::socket_crashes;
}

void Connection::attempt_ended(Instant now, Attempt attempt, Rng& rng, Millis retry_after) {
  RINGSIDE_ASSERT(current_message_ && current_message_->due == never);
  if (ending_)
    ending_->announced_until = std::min(
        ending_->announced_until, attempt == Attempt::answered ? now + limits::socket_awaited_time : now);
  if (attempt == Attempt::answered || current_message_->is_dropped) {
    current_message_.reset();
    return remove_from_queue(queue_.begin());
  }
  if (auto why = schedule_retry(now, attempt, retry_after, rng)) {
    current_message_.reset();
    give_up(std::move(*why));
  }
}

// Schedules the next attempt of the message. If no attempt is left, returns the reason to close the socket.
std::optional<Connection::End> Connection::schedule_retry(Instant now, Attempt attempt, Millis retry_after,
                                                          Rng& rng) {
  using enum Attempt;
  RetryState& retry = *current_message_;
  // A poison message may crash its whole host, so crashes are counted across owners. But losing a member may
  // just as well be our own failure, so in that case the close code tells the client to reconnect.
  retry.has_lost_member = retry.has_lost_member || attempt == member_lost;
  if ((attempt == app_lost || attempt == member_lost) && ++retry.crashes == limits::socket_crashes)
    return End{Cause::failed, retry.has_lost_member ? websocket::try_again_later : websocket::internal_error,
               "the app failed on every attempt to handle a message"};
  if (attempt == unanswered && ++retry.unanswered == limits::socket_unanswered)
    return End{Cause::failed, websocket::try_again_later,
               "the app did not respond to any attempt of a message"};

  const Millis backoff = attempt == unanswered
                             ? Millis(limits::socket_unanswered_pause) * (1 << (retry.unanswered - 1))
                             : short_backoff(retry.failures++);
  retry.due = now + with_jitter(std::max(backoff, retry_after), rng);
  if (attempt != postponed) retry.app_backoff_until = retry.due;
  // A client that has left cannot be asked to resend the message, so the deadline is extended unless the app
  // itself has declined the message.
  const bool may_have_left =
      ending_ ? ending_->end.cause == Cause::client || std::holds_alternative<Gone>(client_)
              : has_backpressure_;
  if (may_have_left && attempt != declined && now < retry.began + limits::socket_last_messages_time)
    retry.deadline = retry.due + message_timeout_;
  // An attempt that begins just before the deadline would time out before it reaches the app, and so extend the deadline.
  const Duration needed = attempt == declined ? Duration(2 * limits::wait_margin) : Duration();
  if (retry.due + needed < retry.deadline) return std::nullopt;
  return End{Cause::overloaded, websocket::try_again_later, "no app handled a message in time"};
}

void Connection::skip_backoff(Instant now) {
  if (current_message_ && current_message_->due != never)
    current_message_->due = std::min(current_message_->due, now);
}

Connection::Deferral Connection::defer(Instant now) {
  may_be_overtaken_ = may_be_overtaken_ || !should_delay_opens();
  return {std::max(std::chrono::ceil<Millis>(current_message_->app_backoff_until - now), Millis::zero()),
          current_message_->crashes, should_delay_opens()};
}

// --- closing

bool Connection::should_delay_opens() const {
  const bool is_failing = current_message_ && current_message_->app_backoff_until != Instant();
  return queue_.size() <= limits::socket_awaited_messages && !is_failing;
}

void Connection::end(End why) {
  if (ending_) return;
  const bool is_client_close = why.cause == Cause::client;
  ending_ = {.end = std::move(why), .awaits_confirmation = is_client_close};
  if (is_client_close && has_messages() && should_delay_opens()) ending_->announcement = Announcement::due;
}

void Connection::give_up(End why) {
  if (ending_ && ending_->report_at != never && has_messages() &&
      !(current_message_ && current_message_->is_dropped))
    ending_->end = std::move(why);
  else
    end(std::move(why));
  drop_messages();
}

void Connection::shed(Instant now, End why) {
  const bool loses_messages = why.cause == Cause::leaving && has_messages();
  give_up(std::move(why));
  ending_->has_lost_messages = loses_messages;
  ending_->close_at = now;
  ending_->drops_output = true;
  if (is_closing()) client_ = Closing{now};
}

// The owner's close code replaces ours, because that is the code that the app receives.
void Connection::unlisted(Instant close_at, End why) {
  if (ending_ && ending_->end.code == why.code) why.cause = ending_->end.cause;
  ending_ = {std::move(why), never, close_at};
  drop_messages();
}

void Connection::missing(Instant now, End why) {
  give_up(std::move(why));
  ending_->close_at = std::min(ending_->close_at, now + limits::socket_close_time);
  ending_->awaits_confirmation = false;
}

// --- the steps

Connection::Step Connection::poll_client(Instant now, Connected& client) {
  if (now >= client.too_slow_at()) {
    set_backlog(now, 0);
    shed(now, {Cause::overloaded, websocket::try_again_later, "the client reads too slowly"});
  }
  // An expired socket is closed promptly, without waiting for its last messages to be handled.
  if (now >= client.expires_at) {
    client.expires_at = never;
    has_expired_ = true;
    end({Cause::app, websocket::service_restart, "the socket has expired"});
    ending_->close_at = std::min(ending_->close_at, now + limits::socket_close_time);
  }
  if (ending_ && std::exchange(ending_->drops_output, false)) return Step::drop_output;
  if (ending_ && now >= ending_->close_at) {
    const bool aborts = ending_->awaits_confirmation || ending_->has_lost_messages ||
                        (may_be_overtaken_ && ending_->end.cause == Cause::client);
    client_ = Closing{aborts ? never : now + limits::socket_linger_time};
    return aborts ? Step::abort_client : Step::close_client;
  }
  if (now >= client.heartbeat_at) {
    client.heartbeat_at = next_tick(now, client.periods.heartbeat);
    return Step::heartbeat;
  }
  if (now < client.ping_at) return Step::none;
  // Pings are sent regardless of other traffic, because some proxies time out each direction separately.
  client.ping_at = next_tick(now, client.periods.ping);
  if (has_backpressure_) on_client_input();
  if (ending_ || now < add_unless_never(client.silent_since, limits::socket_pong_time)) {
    client.silent_since = std::min(client.silent_since, now);
    return Step::ping;
  }
  end({Cause::vanished, websocket::abnormal_closure, "the client did not respond to a ping"});
  client_ = Closing{never};
  return Step::abort_client;
}

// A client that left without a Close frame cannot expect its last messages to be handled. We still try, but
// only up to a limit, so that a flood of messages cannot keep the socket registered and its key busy for
// minutes.
bool Connection::has_vanished_long_ago(Instant now) const {
  const auto* const gone = std::get_if<Gone>(&client_);
  return gone != nullptr && ending_ && ending_->end.cause == Cause::vanished &&
         now >= gone->since + limits::socket_close_time &&
         messages_ >= gone->messages + limits::socket_last_messages;
}

Connection::Step Connection::poll_announcement(Instant now) {
  using enum Announcement;
  if (!ending_ || ending_->announcement == none) return Step::none;
  if (std::exchange(ending_->announcement, made) == due) return Step::announce_close;
  if (now < ending_->announced_until) return Step::none;
  ending_->announcement = none;
  return Step::withdraw_announcement;
}

// Applies backpressure: the next message is not sent while the client has unread output.
Connection::Step Connection::poll_messages(Instant now) {
  if (!current_message_) {
    const auto* const client = std::get_if<Connected>(&client_);
    if (client != nullptr && client->has_backlog && !ending_ && !is_leaving_) return Step::none;
    ++messages_;
    current_message_ = {now, now, now + message_timeout_};
  }
  if (now < current_message_->due) return Step::none;
  current_message_->due = never;
  return Step::send_message;
}

Connection::Step Connection::poll(Instant now) {
  if (auto* const client = std::get_if<Connected>(&client_)) {
    if (const Step step = poll_client(now, *client); step != Step::none) return step;
  } else if (auto* const closing = std::get_if<Closing>(&client_); closing && now >= closing->until) {
    closing->until = never;
    return Step::abort_client;
  }
  if (const Step step = poll_announcement(now); step != Step::none) return step;
  if (has_messages() && !current_message_ && has_vanished_long_ago(now)) drop_messages();
  if (has_messages()) return poll_messages(now);
  if (!ending_ || is_opening()) return Step::none;
  if (now >= ending_->report_at) {
    ending_->report_at = never;
    const Duration wait =
        ending_->awaits_confirmation ? limits::socket_confirm_time : limits::socket_close_time;
    ending_->close_at = std::min(ending_->close_at, now + wait);
    return Step::report_end;
  }
  return ending_->report_at == never && std::holds_alternative<Gone>(client_) ? Step::remove : Step::none;
}

Instant Connection::wake_at() const {
  if (is_opening()) return never;
  Instant next = current_message_ ? current_message_->due : ending_ ? ending_->report_at : never;
  if (ending_ && ending_->announcement == Announcement::made) next = std::min(next, ending_->announced_until);
  if (const auto* const client = std::get_if<Connected>(&client_))
    return std::min({next, client->too_slow_at(), client->ping_at, client->heartbeat_at, client->expires_at,
                     ending_ ? ending_->close_at : never});
  return is_closing() ? std::min(next, std::get<Closing>(client_).until) : next;
}

}  // namespace ringside::sockets
