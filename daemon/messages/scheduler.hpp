// Turns the due timers of this node's keys (keys/timers.hpp) into requests. Only one worker has a Scheduler.
//
// The store holds the messages of all keys, including alarms and reminders. The scheduler polls the store,
// and sets timers for those of this node's keys that have a message due soon. A message is delivered as a
// POST to its receiver, which is routed, waits for its turn and changes state like any other request. The
// adapter sends the requests for its own keys.
//
// A pinned key stays on one member, the pin holder, until it has been idle for a while, and that member sends
// its messages. The ring owner is not notified when a pin expires. So when a message is due, the owner asks
// the pin holder, and sends the message itself if the key is no longer pinned there.
//
// A turn is a request's exclusive access to its key, and its changes are committed together. An adapter
// serves some keys to the app through another protocol. A lane is a class of timers with its own limit on
// requests in flight. Lane::stored has the messages and alarms.
//
// A due message may have to wait in four places, none of which writes to the store: for a permit if its queue is limited
// (QueuePermits), for its queue's turn (Backlog), for its destination (Destinations), and at its receiver (JobSlots).
#pragma once

#include <deque>
#include <list>
#include <map>

#include "daemon/messages/delivery_log.hpp"
#include "daemon/messages/model/alarm_polls.hpp"
#include "daemon/messages/model/backlog.hpp"
#include "daemon/messages/model/destinations.hpp"
#include "daemon/messages/model/key_waits.hpp"
#include "daemon/messages/node.hpp"
#include "daemon/messages/queue_permits.hpp"
#include "daemon/worker/exchange/exchange_handle.hpp"
#include "daemon/worker/state/own_call.hpp"
#include "daemon/worker/state/row_edit.hpp"
#include "daemon/worker/state/store_query.hpp"

namespace ringside::messages {

class Scheduler;

// The handling of one due timer. The objects are reused, to avoid allocations for each timer.
class Delivery final : worker::Downstream {
 public:
  Delivery(Scheduler&, worker::Context&);

  // Sends a request for the timer's key. `then` is always called asynchronously, and the request body must
  // remain valid until then. `field` names a response header to copy into OwnResult::field.
  void send(worker::OwnRequest, std::function<void(const OwnResult&)> then, std::string_view field = {});
  // Ends the delivery; call it exactly once. `end` matters only for Lane::stored.
  void finish(DueEnd end = DueEnd::goes_on);
  void finish(const OwnResult&);  // likewise, but applies the retry policy (messages/model/retry_policy.hpp)

  Due due;
  keys::StateSnapshot snapshot;  // for Lane::stored: the key's state, containing `due.message`
  worker::RowEdit row;           // lets the adapter read or change the key's row
  std::string body;              // storage for the body of the adapter's request

 private:
  friend class Scheduler;

  // The exchange calls these six. admitted() frees the delivery's slot in its Backlog. The next four pass on the
  // response, and more_body() asks for more of the request.
  void admitted() override;
  void send_interim(const http::ResponseHead&) override;
  void send_reply(const http::ResponseHead&, bool end) override;
  void send_reply_end(const http::Trailers&) override;
  void abort_reply() override { post_result(); }
  void more_body() override { exchange_.send_body(unsent_body_); }
  void post_result();  // schedules the call of `on_result_`
  void give_up_on_error_body();
  void count_as_started();                     // for the rate of its queue
  [[nodiscard]] bool may_be_followed() const;  // whether other messages may start once its turn has ended
  void release_permit();
  void release();  // makes the object available for the next timer

  Scheduler& scheduler_;
  keys::Lane lane_{};
  Backlog* backlog_ = nullptr;       // where the delivery holds a slot; null: it holds none
  Millis queue_pause_{};             // how long the app has asked the whole queue to wait
  bool has_attempt_marker_ = false;  // the attempt may have stored an attempt marker (PoisonStatus)
  bool is_message_gone_ = false;     // the message was cancelled or replaced before it was sent
  WallTime began_at_{};
  std::string_view unsent_body_, wanted_header_;
  std::function<void(const OwnResult&)> on_result_;
  OwnResult result_;
  bool awaits_grpc_status_ = false;  // the result is in the gRPC status, which is still to come
  worker::ExchangeHandle exchange_;
  worker::StoreQuery query_;                    // for refill_queue
  net::Timer retry_timer_;                      // pending while the receiver is busy
  net::Timer error_body_timer_;                 // pending while the body of an error response is arriving
  std::unique_ptr<worker::OwnCall> turn_call_;  // set while it waits for its receiver without a permit
};

// An adapter (worker/state/adapter.hpp) sends the requests for its own keys.
class TimerAdapter {
 public:
  virtual void deliver(Delivery&) = 0;  // a timer or a message of one of the adapter's keys is due

 protected:
  ~TimerAdapter() = default;
};

class Scheduler {
 public:
  Scheduler(worker::Context&, Node&, WorkerDeliveries&);
  ~Scheduler();

  void set_adapter(TimerAdapter& adapter) { adapter_ = &adapter; }  // required if Context::adapter is set
  void start();
  // The view is this member's current picture of the cluster.
  void on_ring();                         // call when the view has a new ring
  void on_view() { permits_.on_view(); }  // call for any new view
  void cut(worker::Cut);                  // aborts the selected kind of requests in flight
  // Stops starting deliveries. `on_idle` is called when all deliveries in flight have ended.
  void drain(std::function<void()> on_idle);
  [[nodiscard]] bool idle() const {
    return spare_deliveries_.size() == deliveries_.size() && permits_.is_idle();
  }

 private:
  friend class Delivery;

  [[nodiscard]] ring::Slices own_slices() const;  // the hash ranges that may contain keys of this node
  void poll_store();
  void read_due_pages();
  void set_timers_for(std::span<const keys::Alarm>);  // each Alarm::label is a queue
  void start_due_deliveries_soon();
  void start_due_deliveries();
  [[nodiscard]] Instant start_messages(Now);  // these two return when they need to be called again
  [[nodiscard]] Instant start_timers(keys::Lane, Now);
  [[nodiscard]] bool has_room_for_message(const Backlog& from) const;
  [[nodiscard]] bool lacks_permit(const Due&);
  [[nodiscard]] std::size_t waiting() const {  // the due messages that this member has yet to send
    return app_queues_.size() + own_queues_.size() + unknown_queues_.size() + destinations_.waiting();
  }
  [[nodiscard]] Backlog& backlog_of(std::string_view queue);
  void start_or_queue(Due, Now);
  void start_queued(Now);
  void deliver(keys::Lane, Backlog*, Due, Now);
  void send_if_ours(Delivery&);
  void read_spilled_page(Delivery&);
  void refill(Delivery&, Refill page);
  void read_row_and_send(Delivery&);
  void take_destination_slots(Delivery&);  // applies the limits per receiving key and member
  void retry_later(Delivery&);
  void wait_for_receiver(Delivery&);
  void stop_waiting_for_receiver(Delivery&, bool is_free);
  void begin_attempt(Delivery&);
  [[nodiscard]] bool is_inherited(const Due&) const;  // was due before its key moved here
  void send_message(Delivery&);
  void record_attempt_result(Delivery&, const OwnResult&);
  void remove_succeeded_messages();
  [[nodiscard]] FailedAttempt failed_attempt(const Delivery&, const OwnResult&) const;
  [[nodiscard]] Message after_attempt(const Delivery&, Message, const OwnResult&);
  void record_failure(Delivery&, const OwnResult&);
  void on_cancelled(const Cancelled&);
  void ask_pin_holder(Delivery&);
  [[nodiscard]] bool is_pinned_elsewhere(std::string_view key) const;
  [[nodiscard]] bool serves_key(std::string_view key) const;

  worker::Context& context_;
  keys::KeyService& service_;
  Node& node_;
  WorkerDeliveries& incoming_deliveries_;  // the deliveries that this worker receives
  TimerAdapter* adapter_ = nullptr;
  std::map<std::pair<keys::ServerId, bool>, AlarmPolls>
      polls_;  // by server, and whether it is of messages rather than alarms
  // However many queues the app has, they can't delay ringside's own queues, or the keys whose queue isn't known yet.
  Backlog app_queues_, own_queues_, unknown_queues_;
  Destinations destinations_;
  QueuePermits permits_;
  KeyWaits key_waits_;
  keys::PerLane<std::size_t> in_flight_{};
  std::size_t unconfirmed_ = 0;              // the deliveries with Due::is_unconfirmed
  std::deque<Delivery> deliveries_;          // grows to the peak number in flight
  std::vector<Delivery*> spare_deliveries_;  // the unused elements of deliveries_
  std::vector<Delivery*> succeeded_;         // those to other keys whose messages have yet to be removed
  bool is_run_scheduled_ = false;
  std::function<void()> on_idle_;  // null: not draining
  std::list<worker::OwnCall> abort_calls_;
  PausedPaths paused_;                        // the paused paths last applied to polls_
  ring::OwnershipHistory ownership_history_;  // like View::ownership, but by the store's clock
  WallTime ring_changed_at_{};
  DeliveryLog log_{context_};
  net::Timer next_poll_, next_due_;
};

// Builds the on_dead message, which tells the outbox's key that one of its messages has been dead-lettered.
[[nodiscard]] Message on_dead_message(const std::string& key, const Message& dead, Rng&);
void add_on_dead_notice(keys::Operations& changes, const Outboxes&, const OutboxPtr&, Message notice);

}  // namespace ringside::messages
