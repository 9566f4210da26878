// A message is a stored request that one key sends to another key, or to itself (decisions/0093, 0114). Pure.
//
// A message may be delivered more than once. The receiver detects that because it stores a receipt, a record
// of the message's id, together with its change.
//
// The message waits in the sending key's outbox. An isolated retry runs a message that is suspected of
// crashing the app apart from other deliveries. A turn is a request's exclusive access to its key, and its
// changes are committed together. An adapter serves some keys to the app through another protocol.
#pragma once

#include "daemon/keys/receipt.hpp"
#include "daemon/messages/limits.hpp"

namespace ringside::messages {

inline constexpr std::string_view alarm_name = "alarm", notice_prefix = "dead:";
inline constexpr std::string_view deadline_cause = "deadline_passed";  // a Message::cause

// The queues of messages that ringside makes itself. Their names begin with own_queue_prefix.
inline constexpr std::string_view alarm_queue = "ringside:alarms", reminder_queue = "ringside:reminders";
// An urgent event (EventProducer) moves to this queue while a request for its key is waiting for it.
inline constexpr std::string_view awaited_queue = "ringside:awaited";
// A key waits in this queue to take back some of the messages that it has spilled (spill.hpp).
inline constexpr std::string_view refill_queue = "ringside:refills";

// The queue of a message that names none: the first segment of its path, or "default" for the path /.
[[nodiscard]] std::string default_queue(std::string_view target);

// Settings that few messages use. An empty or zero field is unset.
struct MessageOptions {
  std::string cron{};                   // a cron expression (calendar/cron.hpp)
  std::string on_dead{};                // where the outbox's key is notified if the message is dead-lettered
  Millis timeout{};                     // per attempt; overrides forward.timeout
  std::int64_t most_runs = 0;           // maximum number of runs; replaces limits::message_retry_time
  std::string tracestate{}, baggage{};  // the W3C headers of the same names
  // Set if another feature has stored the message to tell the app about an event (EventProducer). The text is
  // that feature's own, except that it begins with two words: the kind of the event and what it has happened
  // to.
  std::string event{};
  // No attempt starts later than this after Message::scheduled_at(). Negative if it had passed from the start.
  std::optional<Millis> deadline{};

  friend bool operator==(const MessageOptions&, const MessageOptions&) = default;
};

// Whether a message is suspected of crashing the app. `watched` and `isolated` are attempt markers: they are
// stored before an attempt and cleared by its result, so finding one means that the attempt never finished.
enum class PoisonStatus : std::uint8_t {
  none,
  inherited,  // was already due when its key moved to this member, and hasn't run since
  watched,    // attempt marker: an `inherited` message is running alongside others
  suspect,    // was in flight when an app or member died. Its next attempt is an isolated retry
  cut_off,   // lost its connection in its last attempt, maybe due to another request. Gets one isolated retry
  isolated,  // attempt marker: the app is handling the message in an isolated retry
};

[[nodiscard]] constexpr bool needs_isolated_retry(PoisonStatus poison_status) {
  return poison_status > PoisonStatus::inherited;
}

// The history of a message's delivery attempts.
struct Attempts {
  PoisonStatus poison_status = PoisonStatus::none;
  std::int64_t runs = 0;     // attempts that may have reached an app
  std::int64_t crashes = 0;  // isolated retries during which the app died
  Millis without_handler{};  // total backoff after attempts that found no handler
  WallTime last{};           // when the last failed attempt ended
  std::int64_t closed = 0;   // consecutive attempts that lost their connection
  WallTime waits_since{};    // the original due time, if every attempt since then found the receiver busy
  // A run of the schedule was dead-lettered because the app had no handler, and no run has found one since.
  bool lacks_handler = false;

  friend bool operator==(const Attempts&, const Attempts&) = default;
};
[[nodiscard]] std::string to_string(const Attempts&);  // comma-separated numbers
[[nodiscard]] Attempts parse_attempts(std::string_view);

// Whether a SpillList::Kind::queue has an earlier message for the same receiver. Only the store can tell.
enum class QueueCheck : std::uint8_t { needed, blocked, clear };

struct Message {
  keys::RepeatId id;
  std::string receiver{}, name{};  // `name` is empty for an unnamed message
  // Path and query of the POST; empty for an alarm, or if an adapter delivers the message.
  std::string target{};
  std::string queue{};       // never empty. Queues take turns, and may have limits
  keys::ValuePtr body{};     // with its Content-Type; null only for an alarm
  std::string trace{};       // the W3C traceparent of the span that sent the message; may be empty
  bool has_sender = false;   // the message was sent by a turn of the outbox's key
  bool keeps_order = false;  // waits for earlier ordered messages with the same order_key()
  bool is_detached = false;  // one run of a schedule, which continues without it
  // The message is resident, but earlier ones to its receiver may still be spilled (spill.hpp).
  bool may_be_early = false;
  QueueCheck queue_check = QueueCheck::needed;  // only with `may_be_early`
  // This process has made the message resident, so no other member can have tried to deliver it. Not stored.
  bool was_spilled_here = false;
  Millis every{};  // the repeat interval; 0: none
  WallTime due{};  // time of the next attempt; the epoch: the message is dead-lettered
  std::int64_t failures = 0;
  WallTime failing_since{};   // moved forward by any time during which no attempt was possible
  std::string cause{};        // the reason for the last failure
  keys::ValuePtr response{};  // the start of that failure's response; null: none
  std::int64_t number = 0;    // the position in the outbox; set by Outbox::with()
  Attempts attempts{};
  // For schedules and retries: the earliest time that a correct clock can show while `due` is pending.
  WallTime valid_from{};
  std::shared_ptr<const MessageOptions> own_options{};  // null: all options are unset

  [[nodiscard]] const MessageOptions& options() const;
  void set_options(MessageOptions);
  [[nodiscard]] std::string_view path() const { return std::string_view(target).substr(0, target.find('?')); }
  // Identifies the sequence within which messages keep their order: the first two words of an event, and
  // otherwise the receiver.
  [[nodiscard]] std::string_view order_key() const;
  [[nodiscard]] bool is_alarm() const { return id.low == 0; }
  [[nodiscard]] bool is_dead() const { return due == WallTime{}; }
  // The time that the message, or this run of its schedule, was scheduled for. Retries don't change it.
  [[nodiscard]] WallTime scheduled_at() const { return keys::time_of(id); }
  [[nodiscard]] WallTime deadline() const;  // WallTime::max(): it has none
  // When the message first became due, ignoring postponements because its receiver was busy.
  [[nodiscard]] WallTime due_since() const {
    return attempts.waits_since == WallTime{} ? due : attempts.waits_since;
  }
  [[nodiscard]] bool repeats() const { return every != Millis::zero() || !options().cron.empty(); }
  [[nodiscard]] std::size_t bytes() const;  // memory usage

  // The id that the API shows. The id of any repetition refers to the whole schedule, so the handle of a
  // detached repetition differs from its id in the last bit.
  [[nodiscard]] keys::RepeatId handle() const { return {id.high, id.low - is_detached}; }
  // Whether `other` refers to this message, or to any repetition of its schedule.
  [[nodiscard]] bool has_handle(keys::RepeatId other) const {
    return is_detached ? handle() == other : id.low == other.low;
  }
  // The name of the message that notifies MessageOptions::on_dead when this message is dead-lettered.
  [[nodiscard]] std::string notice_name() const { return std::string(notice_prefix) + to_string(handle()); }
  // Whether this message takes the place of `former`, because they have the same name and receiver.
  [[nodiscard]] bool replaces(const Message& former) const;
  // Whether it replaces `former`, and also repeats with the same interval or cron expression.
  [[nodiscard]] bool has_schedule_of(const Message& former) const;

  // Whether the time zone's rules have changed, so that this run of a cron schedule isn't due yet after all.
  [[nodiscard]] bool is_premature(WallTime now) const;
  // Whether `due` was computed by a clock that has since been set back.
  [[nodiscard]] bool is_ahead_of_clock(WallTime now) const { return now < valid_from; }
  void set_valid_from(WallTime now);  // call when `due` has been computed from this time

  // Each of these returns a modified copy that replaces this message.
  [[nodiscard]] Message without_schedule() const;  // only the current run, detached if the message repeats
  [[nodiscard]] Message without_deadline() const;
  [[nodiscard]] Message with_corrected_clock(WallTime now) const;  // requires is_ahead_of_clock()
  [[nodiscard]] Message with_current_zone_rules() const;  // moves a cron run that has yet to be attempted
  [[nodiscard]] Message retried(WallTime now) const;      // due now, with its failures forgotten
  [[nodiscard]] std::optional<Message> next_repetition(WallTime now) const;  // nullopt: it does not repeat

  // A copy that runs now, in addition to the regular runs of this schedule.
  [[nodiscard]] Message extra_run(keys::RepeatId new_id) const;
};
using MessagePtr = std::shared_ptr<const Message>;

// A key's alarm is treated as a message from the key to itself, named alarm_name. It is stored in Row::alarm
// and Row::alarm_trace instead of the outbox.
[[nodiscard]] keys::RepeatId alarm_id(WallTime time);
[[nodiscard]] Message alarm_of(std::string_view key, WallTime time, const keys::ValuePtr& alarm_trace);
[[nodiscard]] keys::ValuePtr alarm_trace_of(const Message& alarm);
[[nodiscard]] WallTime alarm_due(const keys::Row&);  // the alarm's Message::due; the epoch: no alarm

// Whether the path equals the pattern. A `*` at the end of the pattern matches any suffix.
[[nodiscard]] bool matches_path(std::string_view pattern, std::string_view path);

// A feature that stores its events as messages, so that they are delivered reliably and in order.
struct EventProducer {
  std::string_view field{};  // the header in which the receiving member gets MessageOptions::event
  // Whether clients are waiting for this event, so that it should go ahead of a backlog.
  bool (*is_urgent)(const Message&) = [](const Message&) { return false; };
  // A short name for whoever has caused the event, so that a flood from one client doesn't delay the events of others. There
  // must only be a few hundred of these names. Empty: the message is no such event.
  std::string_view (*flow_of)(const Message&) = [](const Message&) { return std::string_view(); };
};

// The paths and the queues whose deliveries are paused across the cluster.
struct PausedPaths {
  static constexpr std::string_view queue_prefix = "queue:";

  std::vector<std::string> patterns{};  // of a path, which begins with a slash, or queue_prefix and a queue's

  [[nodiscard]] bool has(std::string_view path) const;
  [[nodiscard]] bool has_queue(std::string_view queue) const;  // false for an empty name
  [[nodiscard]] bool has(const Message& message) const {
    return has(message.path()) || has_queue(message.queue);
  }
  [[nodiscard]] std::vector<std::string> paths() const;
  [[nodiscard]] std::vector<std::string> queues() const;  // without queue_prefix
  friend bool operator==(const PausedPaths&, const PausedPaths&) = default;
};
using PausedPathsPtr = std::shared_ptr<const PausedPaths>;  // never null

// A message whose cancellation has been stored, so any delivery in progress must be aborted.
struct Cancelled {
  keys::RepeatId id;
  bool tells_others = false;  // the receiver is another key, and the other members must still be told
  // The Access::callers of the cancelling call, so that a handler that cancels its own message isn't aborted.
  std::string callers{};
  std::string alarm_key{};  // only set for an alarm, because alarms of different keys can have the same id

  [[nodiscard]] bool is_for(std::string_view key) const { return alarm_key.empty() || alarm_key == key; }
};

}  // namespace ringside::messages
