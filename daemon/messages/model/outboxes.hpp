// Connects messages to the table of keys. It applies MessageChanges when a key commits, and keeps an
// OutboxTimer for each key that has a message due soon. Pure: no clock, I/O or threads.
//
// A key's outbox holds the messages that it has yet to deliver.
#pragma once

#include "daemon/keys/table.hpp"
#include "daemon/messages/model/outbox_timer.hpp"

namespace ringside::messages {

class Outboxes final : public keys::PartType {
 public:
  using Abort = std::function<void(const Cancelled&)>;

  // Both functions are called on any thread, while a shard is locked. At most `failing_max` keys keep a timer
  // for their next retry. Any others wait for a later poll of the store. `most_bytes` is state.outbox_max.
  Outboxes(std::function<PausedPathsPtr()> paused, Abort abort, std::size_t most_bytes,
           std::size_t failing_max = limits::failing_timers)
      : PartType(type_tag<Outbox>),
        timer_context_{std::move(paused)},
        abort_(std::move(abort)),
        most_bytes_(most_bytes),
        failing_max_(failing_max) {}

  void set_event_producer(EventProducer source) {
    timer_context_.events = source;
  }  // call before the first request
  [[nodiscard]] const EventProducer& event_producer() const { return timer_context_.events; }
  [[nodiscard]] PausedPathsPtr paused() const { return timer_context_.paused(); }
  // Whether the changes keep the outbox within `factor` times its limits.
  [[nodiscard]] Room room_for(const OutboxPtr& outbox, std::span<const MessageChange> changes,
                              std::size_t factor = 1) const {
    return messages::room_for(outbox, changes, most_bytes_, factor);
  }
  // Counts the keys with messages scheduled or in flight, unless they are backing off after a failure.
  [[nodiscard]] std::size_t untried() const { return timer_context_.untried; }

  // These call the functions of OutboxTimer that have the same names. The table must be the key's, and be locked.
  // Alarm::label is the queue.
  void listed(keys::Table&, const keys::Alarm&, Now);
  void claim(keys::Table&, Due&, Now);  // sets Due::message, Due::after and Due::has_others
  void park(keys::Table&, const Due&, Now);
  [[nodiscard]] bool unpark(keys::Table&, const Due&);
  void handled(keys::Table&, const Due&, Now);
  void ended(keys::Table&, const Due&, DueEnd, Now);

  // Applies a commit's MessageChanges and Refills. Returns false if one of them no longer applies.
  [[nodiscard]] bool apply(keys::Draft&) const override;
  // Adds the messages to what a turn (a request's exclusive access to its key) has used. Returns the text of
  // the limit if that is exceeded, or else an empty string.
  [[nodiscard]] std::string add_usage(keys::TurnUsage&, const keys::Operations&) const override;
  void on_written(keys::Table&, keys::Key&, Now) override;    // this member has stored the key's row
  void on_take_over(keys::Table&, keys::Key&, Now) override;  // its former owner has released the key

 private:
  void abort_cancelled_deliveries(keys::Draft&, std::span<const MessageChange>) const;
  void with_timer(keys::Table&, keys::Key&, const std::function<void(OutboxTimer&)>& use);

  TimerContext timer_context_;
  const Abort abort_;
  const std::size_t most_bytes_, failing_max_;
};

}  // namespace ringside::messages
