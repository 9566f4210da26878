// The lifecycle of a held socket at its entry member (decisions/0116). This is a pure state machine:
// HeldSocket reports events, and then carries out the steps that poll() returns.
//
// It tracks three things:
//
//   the client   opening -> connected -> closing -> gone
//   a message    queued -> due -> in flight (one at a time), and due again after a failure
//   the close    requested -> reported to the owner after the last message -> confirmed by the owner
//
// The client gets our Close frame together with the owner's confirmation, and therefore after all earlier
// output. A browser that reloads the page does not wait for that frame. So if messages are still queued ahead
// of a close, the close is announced to the owner at once, and the owner delays new opens until the close has
// been handled.
//
// A held socket is a WebSocket or event stream that ringside keeps open for the app. A socket's entry member
// is the cluster member that has the client's connection. The "owner" is the member that serves the socket's
// key and keeps its socket registry, the stored list of its sockets. An "open" is the request that tells the
// app about a new socket.
#pragma once

#include <list>
#include <optional>
#include <string>
#include <variant>

#include "daemon/base/rng.hpp"
#include "daemon/base/time.hpp"

namespace ringside::sockets {

// The pause before retrying an event that has found its key or the app busy, after `failures` earlier retries.
[[nodiscard]] Millis short_backoff(int failures);

class Connection {
 public:
  // Why a socket closes. `vanished`: the client left without a Close frame. `leaving`: this member is
  // shutting down. `unlisted`: the socket is no longer in the socket registry.
  enum class Cause : std::uint8_t { client, app, vanished, invalid, failed, overloaded, leaving, unlisted };
  struct End {
    Cause cause;
    std::uint16_t code;
    std::string reason{};
  };
  struct Periods {
    Millis ping;
    Millis heartbeat{};  // 0: the route sends no heartbeats
  };
  struct Message {
    std::string data{};
    bool is_text = true;
  };
  // What the owner needs to take over a message that the entry member can no longer wait for.
  struct Deferral {
    Millis delay;     // the remaining backoff after the app's last failure
    int crashes;      // attempts during which the app or its host died
    bool is_awaited;  // later opens should wait for this message
  };
  // The outcome of one attempt to deliver a message to the app.
  enum class Attempt : std::uint8_t {
    answered,
    app_lost,     // the app received the message, but gave no usable response
    member_lost,  // the owner was lost with the message in flight
    unanswered,   // a timeout, or a 502 or 504 from a proxy in front of the app
    declined,     // the app asked for a retry with 429 or 503, or its effects found the outbox full
    postponed,    // the message has reached no app, for example because its key is busy
  };
  enum class Step : std::uint8_t {
    none,
    send_message,  // attempt_ended() must follow
    ping,
    heartbeat,
    drop_output,
    announce_close,
    withdraw_announcement,  // the messages ahead of the close are failing or slow
    report_end,
    close_client,  // client_left() follows when the Close frame has been passed on
    abort_client,  // client_left() follows
    remove,        // the last step
  };

  // --- events

  void accepted(Instant now, Periods);  // the app has accepted the handshake
  void on_client_input();               // the client has sent something
  void client_read(Instant now);        // the client has read some of its pending output
  // Sets how many bytes of output are waiting for the client. Returns true if the client has just fallen
  // behind, in which case the caller should start measuring its progress.
  bool set_backlog(Instant now, std::size_t bytes);
  // Sets whether input is being left unread because the queue is full. That input may hide a pong or a Close
  // frame.
  void set_backpressure(bool is_on) { has_backpressure_ = is_on; }
  void client_left(Instant now);  // also call end(), after processing the remaining input
  // This member is leaving, so messages no longer wait for the client to read its output.
  void set_leaving() { is_leaving_ = true; }
  // Queues a message. `timeout` starts when the message reaches the front of the queue. Requires
  // takes_frames().
  void add_message(Message, Millis timeout);
  void attempt_ended(Instant now, Attempt, Rng&, Millis retry_after = {});
  void skip_backoff(Instant now);             // retries a waiting message at once, so that it can be deferred
  [[nodiscard]] Deferral defer(Instant now);  // call after send_message to defer the message
  void abort_at(Instant);                     // shortens the time for which a closing client may linger
  void expire_at(Instant);                    // `never` removes the expiry

  // Ways to close the socket. A close that loses messages overrides an earlier reason, so that nobody
  // mistakes it for a clean close.
  void end(End);                // closes after handling the queued messages
  void give_up(End);            // closes and drops the queued messages
  void shed(Instant now, End);  // closes at once, and drops both queued messages and output
  // Call when the socket is no longer in its key's socket registry. The client keeps getting output until
  // `close_at`. Calling this again replaces that time.
  void unlisted(Instant close_at, End);
  // Call when the socket is missing from the store and its owner has not said why. We wait briefly for the
  // owner's reason before closing, but not for a message in flight, because the owner may be unreachable.
  void missing(Instant now, End);
  // Frees the data of a message that was dropped after Step::send_message but before its request was sent.
  void free_dropped_message();

  // Returns the next step to carry out. Call repeatedly until it returns Step::none.
  [[nodiscard]] Step poll(Instant now);
  [[nodiscard]] Instant wake_at() const;  // when to poll() again, after Step::none

  // --- queries

  [[nodiscard]] bool is_opening() const { return std::holds_alternative<Opening>(client_); }
  [[nodiscard]] bool is_closing() const { return std::holds_alternative<Closing>(client_); }
  // Whether new input from the client is still accepted.
  [[nodiscard]] bool takes_frames() const { return !ending_ && !is_opening(); }
  // Whether output for the client is still accepted.
  [[nodiscard]] bool takes_output() const {
    return is_opening() || std::holds_alternative<Connected>(client_);
  }
  // An expired client must get nothing more from the app while it waits for its Close frame.
  [[nodiscard]] bool has_expired() const { return has_expired_; }
  [[nodiscard]] bool is_leaving() const { return is_leaving_; }
  [[nodiscard]] bool has_messages() const { return !queue_.empty(); }
  [[nodiscard]] std::size_t message_bytes() const { return queue_bytes_; }  // memory used by the queue
  [[nodiscard]] const End& ending() const { return ending_->end; }

  // The message that is due or in flight. The four functions after is_sending() require that there is one.
  [[nodiscard]] bool is_sending() const { return current_message_.has_value(); }
  [[nodiscard]] const Message& message() const { return queue_.front(); }
  [[nodiscard]] bool has_further_messages() const { return queue_.size() > 1; }
  [[nodiscard]] std::int64_t message_number() const { return messages_; }  // counts from 1
  [[nodiscard]] Millis time_for_attempt(Instant now) const;                // 0: do not send it now
  [[nodiscard]] bool is_last_attempt() const;

 private:
  struct Opening {};
  struct Connected {
    Periods periods;
    Instant ping_at, heartbeat_at;
    Instant silent_since = never;   // when the oldest unanswered ping was sent
    Instant stalled_since = never;  // since when the client has been behind without reading
    Instant far_behind_since = never;
    Instant expires_at = never;
    bool has_backlog = false;

    [[nodiscard]] Instant too_slow_at() const;
  };
  struct Closing {
    Instant until;
  };
  struct Gone {
    Instant since;
    std::int64_t messages;  // the value of message_number() at that time
  };
  // The retry state of the first message in the queue.
  struct RetryState {
    Instant due;  // time of the next attempt; `never`: an attempt is in flight
    Instant began, deadline;
    Instant app_backoff_until{};  // zero: no attempt has failed at the app yet
    int failures = 0, crashes = 0, unanswered = 0;
    bool has_lost_member = false;
    bool is_dropped = false;  // the message was dropped while in flight
  };
  // The progress of telling the owner that a close will follow the queued messages.
  enum class Announcement : std::uint8_t { none, due, made };
  // The state of a close that has been requested.
  struct Ending {
    End end;
    Instant report_at{};  // when to report the close; `never`: the owner already knows
    Instant close_at = never;
    bool drops_output = false;
    // The client has sent a Close frame, but the owner has not stored the close yet. Sending our Close frame
    // now would let the client reconnect, and its new open could then overtake the close.
    bool awaits_confirmation = false;
    // The drain ended before all messages were handled. The client's own Close frame may still be unread, so
    // ours would look like a confirmation of a clean close.
    bool has_lost_messages = false;
    Announcement announcement = Announcement::none;
    Instant announced_until = never;  // set whenever an attempt of a message ahead of the close ends
  };

  [[nodiscard]] Step poll_client(Instant now, Connected&);
  [[nodiscard]] bool has_vanished_long_ago(Instant now) const;
  [[nodiscard]] bool should_delay_opens() const;
  [[nodiscard]] Step poll_announcement(Instant now);
  [[nodiscard]] Step poll_messages(Instant now);
  [[nodiscard]] std::optional<End> schedule_retry(Instant now, Attempt, Millis retry_after, Rng&);
  void remove_from_queue(std::list<Message>::iterator);
  void drop_messages();

  std::variant<Opening, Connected, Closing, Gone> client_;
  std::list<Message> queue_;  // a deque would cost an idle socket 600 bytes
  std::size_t queue_bytes_ = 0;
  std::optional<RetryState> current_message_;
  std::optional<Ending> ending_;
  Millis message_timeout_{};
  bool has_backpressure_ = false, has_expired_ = false, is_leaving_ = false;
  // Set if later opens will not wait for one of this socket's deferred messages, and so may overtake its
  // close.
  bool may_be_overtaken_ = false;
  std::int64_t messages_ = 0;  // how many messages have reached the front of the queue
};

}  // namespace ringside::sockets
