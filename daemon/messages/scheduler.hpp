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
// requests in flight, called its window. Lane::stored has the messages and alarms.
#pragma once

#include <deque>
#include <list>
#include <map>

#include "daemon/messages/delivery_log.hpp"
#include "daemon/messages/model/alarm_polls.hpp"
#include "daemon/messages/model/send_limits.hpp"
#include "daemon/messages/node.hpp"
#include "daemon/worker/exchange/exchange_handle.hpp"
#include "daemon/worker/state/own_call.hpp"
#include "daemon/worker/state/row_edit.hpp"

namespace ringside::messages {

class Scheduler;

// The handling of one due timer. The objects are reused, to avoid allocations for each timer.
class Delivery final : worker::Downstream {
 public:
  Delivery(Scheduler& scheduler, worker::Context& context)
      : row(context), scheduler_(scheduler), exchange_(context, *this) {}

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

  // The exchange calls these five. app_is_done() means that the app has responded, though its commit may
  // still be pending. The next three pass on the response, and more_body() asks for more of the request.
  void app_is_done() override;
  void send_reply(const http::ResponseHead&, bool end) override;
  void send_reply_end(const http::Trailers&) override;
  void abort_reply() override { post_result(); }
  void more_body() override { exchange_.send_body(unsent_body_); }
  void post_result();   // schedules the call of `on_result_`
  void leave_window();  // frees the delivery's slot for another request
  void release();       // makes the object available for the next timer

  Scheduler& scheduler_;
  keys::Lane lane_{};
  SendWindow* window_ = nullptr;  // the window that `slot_` belongs to
  // nullopt if the request is not, or no longer, for this node's app.
  std::optional<SendWindow::Slot> slot_;
  // The app has responded, and the delivery is only waiting for the store.
  bool is_committing_ = false;
  bool has_attempt_marker_ = false;  // the attempt may have stored an attempt marker (PoisonStatus)
  bool is_message_gone_ = false;     // the message was cancelled or replaced before it was sent
  WallTime began_at_{};
  std::string_view unsent_body_, wanted_header_;
  std::function<void(const OwnResult&)> on_result_;
  OwnResult result_;
  bool awaits_grpc_status_ = false;  // the result is in the gRPC status, which is still to come
  worker::ExchangeHandle exchange_;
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
  void on_ring();         // call when the view has a new ring
  void cut(worker::Cut);  // aborts the selected kind of requests in flight
  // Stops starting deliveries. `on_idle` is called when all deliveries in flight have ended.
  void drain(std::function<void()> on_idle) { on_idle_ = std::move(on_idle); }
  [[nodiscard]] bool idle() const { return spare_deliveries_.size() == deliveries_.size(); }

 private:
  friend class Delivery;

  [[nodiscard]] ring::Slices own_slices() const;  // the hash ranges that may contain keys of this node
  void poll_store();
  void read_due_pages();
  void set_timers_for(std::span<const keys::Alarm>);
  void start_due_deliveries_soon();
  void start_due_deliveries();
  [[nodiscard]] std::optional<Due> take_due(keys::Lane, Now);
  [[nodiscard]] std::optional<Due> take_resumed_or_due(keys::Lane, Now);
  void deliver(keys::Lane, SendWindow&, Due, Now);
  void read_row_and_send(Delivery&);
  void take_permits(Delivery&);  // applies the limits per receiving key and member
  void begin_attempt(Delivery&);
  [[nodiscard]] bool is_inherited(const Due&) const;  // was due before its key moved here
  void send_message(Delivery&);
  void record_attempt_result(Delivery&, const OwnResult&);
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
  Destinations destinations_;
  keys::PerLane<SendWindow> windows_;
  // Slots reserved for urgent messages, so that long jobs cannot hold up the clients that are waiting for
  // them.
  SendWindow urgent_window_{limits::urgent_at_once, 0};
  std::deque<Delivery> deliveries_;          // grows to the peak number in flight
  std::vector<Delivery*> spare_deliveries_;  // the unused elements of deliveries_
  std::size_t committing_count_ = 0;         // deliveries that have left their window to wait for the store
  std::size_t stalled_count_ = 0;            // Destinations::count_stalled() at the last poll
  bool is_run_scheduled_ = false, was_last_resumed_ = false;
  std::function<void()> on_idle_;  // null: not draining
  std::list<worker::OwnCall> abort_calls_;
  PausedPaths paused_;                        // the paused paths last applied to polls_
  ring::OwnershipHistory ownership_history_;  // like View::ownership, but by the store's clock
  WallTime ring_changed_at_{};
  DeliveryLog log_{context_};
  obs::LogThrottle slow_log_throttle_;
  net::Timer next_poll_, next_due_;
};

}  // namespace ringside::messages
