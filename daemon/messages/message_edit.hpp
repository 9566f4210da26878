// Changes a key's outbox (the messages that it has yet to deliver) on behalf of an API call or of an effect
// in a response.
//
// An effect is an action that the app requests in its response. A turn is a request's exclusive access to its
// key, and its changes are committed together.
#pragma once

#include "daemon/api/effects.hpp"
#include "daemon/messages/staged_jobs.hpp"
#include "daemon/messages/tables.hpp"
#include "daemon/worker/state/row_edit.hpp"
#include "daemon/worker/state/store_query.hpp"

namespace ringside::messages {

// The options of POST /v1/send and of the effect `send`.
namespace option {
inline constexpr api::Option name{"name", "Ringside-Name"}, delay{"delay", "Ringside-Delay"},
    every{"every", "Ringside-Every"}, cron{"cron", "Ringside-Cron"}, timeout{"timeout", "Ringside-Timeout"},
    max_attempts{"max_attempts", "Ringside-Max-Attempts"}, on_dead{"on_dead", "Ringside-On-Dead"},
    queue{"queue", "Ringside-Queue"}, deadline{"deadline", "Ringside-Job-Deadline"};
}  // namespace option

// A request to send a message.
struct Send {
  api::Arguments arguments;
  const http::RequestHead& trace_parent;  // the request whose trace the message continues
  std::string_view receiver, target;
  Millis timeout;                     // per attempt; 0: forward.timeout
  std::optional<WallTime> sent_at{};  // the time from which a delay counts; nullopt: now
};

// Validates the options and returns the message, without its id and body.
[[nodiscard]] Result<Message, api::Problem> read_message(const worker::Context&, const Send&);

// Takes tracestate and baggage from the request, unless the message has its own.
void inherit_trace_context(MessageOptions&, const http::RequestHead&);

class MessageEdit {
 public:
  struct Scope {                        // the views must be valid until the edit ends
    std::string_view key{};             // the key of the outbox
    std::uint64_t turn = 0;             // the transaction id of the turn to join; 0: none
    keys::OwnCallId call{};             // identifies the call, so that a retry is recognised
    bool has_reserve = false;           // the turn is a delivery, which may use limits::outbox_reserve_factor
    std::string_view callers{};         // the call's Ringside-Call-Chain
    obs::TurnLinks* effects = nullptr;  // as in RowEdit::Options
  };
  enum class Verb : bool { cancel, retry };
  using End = Result<keys::RepeatId, api::Problem>;  // after send(): the id of the message

  // `on_end` gets the result of each edit, possibly before the function that starts it returns.
  MessageEdit(worker::Context&, std::function<void(const End&)> on_end,
              std::function<worker::RowEdit::Handoff()> handoff_test = {});

  // `repeat` comes from the call's Idempotency-Key; zero: it has none.
  void send(const Scope&, Message, keys::ValuePtr body, keys::RepeatId repeat = {});
  // Returns the ids that the next edits will choose, stopping once it has `most`.
  using LaterIds = std::function<std::vector<keys::RepeatId>(std::size_t most)>;
  // Cancels or retries the chosen messages. If they have to be fetched from a spill list, the later ones are too.
  void change(const Scope&, Verb, MessageChoice, LaterIds = {});
  void cancel();  // `on_end` is not called

 private:
  [[nodiscard]] std::optional<keys::Change> change_for_send(const keys::StateSnapshot&,
                                                            keys::RepeatId repeat);
  void inspect_row();
  [[nodiscard]] bool must_fetch_staged_jobs(const keys::StateSnapshot&) const;
  void fetch_staged_jobs(StagedSearch::Depth);
  [[nodiscard]] std::vector<MessagePtr> chosen_in_memory(const OutboxPtr&) const;
  [[nodiscard]] bool must_unspill(const keys::StateSnapshot&) const;
  [[nodiscard]] MessageChoice choice_to_unspill() const;
  void unspill_chosen();
  void fetch_dead_letters();
  [[nodiscard]] bool are_staged_jobs_outdated(const keys::StateSnapshot&) const;
  void start_cancel_or_retry(std::optional<DeadMessages>);
  [[nodiscard]] bool must_fetch_dead_letters(const keys::StateSnapshot&) const;
  [[nodiscard]] std::optional<keys::Change> change_for_cancel_or_retry(const keys::StateSnapshot&,
                                                                       const std::optional<DeadMessages>&);
  // Adds the changes that run the chosen waiting messages now. Returns false if there are no such messages.
  bool run_waiting_messages(const OutboxPtr&, WallTime now, std::vector<MessageChange>&);
  [[nodiscard]] bool is_retry() const { return verb_ == Verb::retry; }
  [[nodiscard]] api::Problem outbox_full_error(const Message& dead) const;
  void on_query_failure(api::Problem);
  void report_result(const worker::RowEdit::End&);

  worker::Context& context_;
  std::function<void(const End&)> on_end_;
  Scope scope_;
  Message message_;
  keys::RepeatId sent_id_;
  Verb verb_{};
  MessageChoice choice_;
  LaterIds later_ids_;
  std::size_t most_later_ids_ = 0;  // as many of the key's spilled messages as fit in limits::outbox_bytes
  std::vector<keys::RepeatId> last_batch_;  // the last ids that were looked up together with later ones
  std::optional<StagedJobs> staged_;        // those that the cancellation has found
  bool needs_staged_jobs_ = false;          // the last edit needs staged jobs from the store
  bool needs_dead_letters_ = false;         // the last edit needs dead letters from the store
  bool needs_unspilling_ = false;           // the last edit lacks messages that may be spilled
  bool has_unspilled_ = false;              // none of the chosen messages is spilled any more
  std::optional<api::Problem> refusal_;     // why the last edit was rejected
  net::Timer restart_timer_{context_.timers, [this] { inspect_row(); }};
  worker::RowEdit row_edit_;
  worker::StoreQuery query_{context_, [this](api::Problem problem) { on_query_failure(std::move(problem)); }};
};

}  // namespace ringside::messages
