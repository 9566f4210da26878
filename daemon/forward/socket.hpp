// The life of a held socket at its entry (decisions/0116). A pure state machine: HeldSocket reports the events, and
// then carries out the steps of poll().
//
//   the client   opening -> connected -> closing -> gone
//   a message    due -> in flight, and again after a failure. There is one at a time
//   the end      wanted -> reported to the owner, after the last message -> confirmed by the owner's output
//
// The client gets its Close with the confirmation, and so after all earlier output.
#pragma once

#include <optional>
#include <string>
#include <variant>

#include "daemon/base/rng.hpp"
#include "daemon/base/time.hpp"

namespace ringside::forward {

class Socket {
 public:
  enum class Cause : std::uint8_t { client, app, vanished, invalid, failed, overloaded, leaving, unlisted };
  struct End {
    Cause cause;
    std::uint16_t code;
    std::string reason{};
  };
  enum class Attempt : std::uint8_t {
    answered,
    app_lost,   // the app has had the message, and has given no usable response
    postponed,  // any other failure
  };
  enum class Step : std::uint8_t {
    none,
    send_message,  // attempt_ended() must follow
    ping,
    drop_output,
    report_end,
    close_client,  // client_left() follows when the Close has been passed on
    abort_client,  // client_left() follows
    remove,        // the last step
  };

  // --- events

  void accepted(Instant now);
  void heard(Instant now);  // the client has sent something, or has read
  // Whether to ping a client whose input waits. Its FIN would wait too, and only a write shows that it has left.
  [[nodiscard]] bool takes_probe(Instant now);
  void set_backlog(Instant now, std::size_t bytes);
  void client_left(Instant now);  // its input is still read for a moment. Call end() after the last
  void add_message(Instant now, Millis timeout);  // requires takes_frames(), and no other message
  void attempt_ended(Instant now, Attempt, Rng&);
  void end(End);                // has no effect if there is one
  void shed(Instant now, End);  // ends at once, without the waiting output and message
  // The key's roster no longer has the socket. Its client gets output until `close_at`, which a further call replaces.
  void unlisted(Instant close_at, End);
  // The store lacks the socket, and its owner has not said why. The client waits a moment for that, but not for the
  // message in flight, whose owner may be out of reach.
  void missing(Instant now, End);

  [[nodiscard]] Step poll(Instant now);
  [[nodiscard]] Instant wake_at() const;  // after Step::none

  // --- queries

  [[nodiscard]] bool is_opening() const { return std::holds_alternative<Opening>(client_); }
  [[nodiscard]] bool is_closing() const { return std::holds_alternative<Closing>(client_); }
  [[nodiscard]] bool takes_frames() const { return !ending_ && !is_opening(); }
  [[nodiscard]] bool takes_output() const {
    return is_opening() || std::holds_alternative<Connected>(client_);
  }
  [[nodiscard]] bool has_message() const { return message_.has_value(); }
  [[nodiscard]] std::int64_t messages() const { return messages_; }  // so far
  [[nodiscard]] Millis time_for_attempt(Instant now) const;  // 0: the message is not to be sent any more
  [[nodiscard]] bool is_last_attempt() const;
  [[nodiscard]] const End& ending() const { return ending_->end; }

 private:
  struct Opening {};
  struct Connected {
    Instant heard_at;
    Instant pinged_at = never, behind_since = never;

    [[nodiscard]] Instant check_at() const;
    [[nodiscard]] Instant too_slow_at() const;
  };
  struct Closing {
    Instant until;
  };
  struct Gone {
    Instant reads_until;
  };
  struct Message {
    Instant due;  // `never`: it is in flight
    Instant deadline;
    int failures = 0, apps_lost = 0;
  };
  struct Ending {
    End end;
    Instant report_at{};  // `never`: the owner knows
    Instant close_at = never;
    bool drops_output = false;
  };

  [[nodiscard]] Step poll_client(Instant now);
  void drop_message();

  std::variant<Opening, Connected, Closing, Gone> client_;
  std::optional<Message> message_;
  std::optional<Ending> ending_;
  std::int64_t messages_ = 0;
  Instant probe_at_{};
};

}  // namespace ringside::forward
