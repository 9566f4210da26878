// Polls the store for due messages and alarms, delivers them, and records each result in the sending key's
// outbox.
#include "daemon/messages/scheduler.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>

#include "daemon/base/retry_after.hpp"
#include "daemon/base/text.hpp"
#include "daemon/calendar/cron.hpp"
#include "daemon/key_service/store_threads.hpp"
#include "daemon/messages/delivery_call.hpp"
#include "daemon/messages/wire.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/state/adapter.hpp"
#include "daemon/worker/state/placement.hpp"

namespace ringside::messages {
namespace {

using keys::Lane;

// Firing more timers in one go would delay the worker's connections.
constexpr int timers_per_run = 256;

std::string_view key_busy_cause() {
  return api::row(api::Code::key_queue_full).name;
}

// Enough deliveries are prepared to refill all of the app's slots for jobs.
FairLimits backlog_limits(const config::Config& config, char group_separator) {
  return {.slots = job_limits(config.app.max_concurrency).slots,
          .reserve = limits::queue_reserve,
          .group_separator = group_separator};
}

// Whether the app is handling only the requests that let moved keys be released. Otherwise some slots must
// remain free for the calls that running handlers make.
bool serves_only_moves(const worker::Context& context) {
  const api::View& view = *context.view;
  return api::awaits_app(view.drain) && !view.ring->find_address(view.address) &&
         context.all_metrics.sum(&obs::WorkerMetrics::at_app) == context.key_move_requests_at_app &&
         !(view.routes && routes::has_pinning_route(*view.routes));
}

// The limit on requests in flight for any lane but Lane::stored.
std::size_t requests_at_once(const worker::Context& context, Lane lane) {
  const config::Config& config = context.config;
  // The other half of forward.in_flight is for the calls with which these handlers save their state, which would
  // otherwise be rejected.
  if (lane == Lane::awaited) return static_cast<std::size_t>(std::max(1, config.forward.in_flight / 2));
  const auto slots = static_cast<std::size_t>(config.app.max_concurrency);
  if (lane == Lane::memory || slots == 0) return limits::jobs_at_once;
  return std::clamp<std::size_t>(serves_only_moves(context) ? slots : slots / 2, 1, limits::jobs_at_once);
}

// Returns the value of Ringside-Trial, or an empty string if the attempt is not an isolated retry (one that
// runs apart from other deliveries, because the message may crash the app).
std::string isolated_retry_header(const Due& due) {
  const Attempts& attempts = due.message->attempts;
  if (!needs_isolated_retry(attempts.poison_status)) return {};
  const auto kind = attempts.poison_status == PoisonStatus::isolated ? lost_isolated_retry
                    : attempts.poison_status == PoisonStatus::cut_off
                        ? cut_off_isolated_retry
                        : isolated_retry_words[std::min(static_cast<std::size_t>(attempts.crashes),
                                                        isolated_retry_words.size() - 1)];
  return std::string(kind) + " " + http::percent_encode(due.key);
}

// Returns the value of schedule_field, which is empty unless the message repeats.
std::string schedule_header(const Message& message) {
  return message.every != Millis::zero() ? "every " + print_duration(message.every) : message.options().cron;
}

}  // namespace

Message on_dead_message(const std::string& key, const Message& dead, Rng& rng) {
  const std::string body = render_message_with_body({key, std::make_shared<const Message>(dead)}, {});
  Message notice{.id = keys::delivery_id(dead.attempts.last, key, rng),
                 .receiver = key,
                 .name = dead.notice_name(),
                 .target = dead.options().on_dead,
                 .queue = default_queue(dead.options().on_dead),
                 .body = keys::Value::make(body, "application/json"),
                 .trace = dead.trace,
                 .due = dead.attempts.last};
  notice.set_options({.baggage = dead.options().baggage});
  return notice;
}

// Every run of a schedule can add an on_dead notice, so the outbox may fill up. A notice that does not fit is
// dead-lettered at once, so that an operator can retry it.
void add_on_dead_notice(keys::Operations& changes, const Outboxes& outboxes, const OutboxPtr& outbox,
                        Message notice) {
  changes.add(MessageChange{.message = notice});
  if (outboxes.room_for(outbox, changes.of<MessageChange>(), limits::outbox_reserve_factor) == Room::enough)
    return;
  notice.attempts.last = std::exchange(notice.due, {});
  notice.failures = 1;
  notice.cause = api::row(api::Code::outbox_full).name;
  changes.add(MessageChange{notice.id, notice});
}

// --- Delivery: sends the request for one due timer

Delivery::Delivery(Scheduler& scheduler, worker::Context& context)
    : row(context),
      scheduler_(scheduler),
      exchange_(context, *this),
      query_(context, [this](const api::Problem&) { finish(DueEnd::failed); }),
      retry_timer_(context.timers, [this] { finish(DueEnd::postponed); }),
      error_body_timer_(context.timers, [this] { give_up_on_error_body(); }) {}

void Delivery::send(worker::OwnRequest request, std::function<void(const OwnResult&)> then,
                    std::string_view field) {
  request.key = due.key;
  request.completes_move = lane_ == Lane::moved || lane_ == Lane::awaited;
  const std::string id = due.message ? to_string(due.message->id) : "";
  const std::int64_t runs = due.message ? due.message->attempts.runs : 0;
  const std::string attempt = runs > 0 ? std::to_string(runs + 1) : std::string(),
                    isolated_retry = due.message ? isolated_retry_header(due) : std::string(),
                    schedule = due.message ? schedule_header(*due.message) : std::string();
  // An expired message has no permit, so it must not run even if the receiver's clock is behind.
  const std::string start_by = due.is_expired ? "0"
                               : due.message && due.message->options().deadline
                                   ? std::to_string(due.message->deadline().time_since_epoch().count())
                                   : std::string();
  std::string key_wait;
  if (due.has_permit && scheduler_.permits_.limits_concurrency(due.queue)) {
    key_wait = std::to_string(scheduler_.key_waits_.limit_for(*due.message).count());
    if (scheduler_.key_waits_.has_waited(*due.message)) key_wait += goes_first_suffix;
  }
  const std::string after =
      due.after ? to_string(due.after) : std::string(may_be_followed() ? no_predecessor : "");
  if (due.message) {
    request.delivery = id;
    request.feature_fields = {
        {{attempt_field, attempt},
         {isolated_retry_field, isolated_retry},
         {queue_field, due.queue},
         {start_by_field, start_by},
         {schedule_field, schedule},
         {key_wait_field, key_wait},
         {after_field, after},
         {scheduler_.node_.outboxes.event_producer().field, due.message->options().event}}};
    request.receiver = due.message->receiver;
    request.link = due.message->trace;
    if (due.message->has_sender) request.sender = due.key;
  }
  unsent_body_ = request.body;
  wanted_header_ = field;
  on_result_ = std::move(then);
  result_ = {};
  exchange_->start_from_node(request);
  more_body();
}

// A message only counts as started once its request has got this far. Otherwise a stalled app would collect the requests
// of a queue with a rate, and then get them all at once.
void Delivery::admitted() {
  if (on_result_ && due.message) count_as_started();
  if (backlog_ == nullptr) return;
  std::exchange(backlog_, nullptr)->release(due.queue);
  scheduler_.start_due_deliveries_soon();
}

void Delivery::count_as_started() {
  if (std::exchange(due.has_started, true)) return;
  if (!due.message->is_alarm()) scheduler_.node_.meter_start(due.message->queue, Clock::now());
  if (due.has_permit) scheduler_.permits_.started(due.queue);
}

// An attempt marker must be cleared before the next one is set, and the features that store events, alarms and
// reminders expect them to run one at a time.
bool Delivery::may_be_followed() const {
  return due.message && due.has_others && !has_attempt_marker_ && !due.message->target.empty() &&
         due.message->options().event.empty();
}

// The receiver's turn has ended, so the delivery no longer needs its place there, or among its outbox's deliveries.
void Delivery::send_interim(const http::ResponseHead& head) {
  if (!http::find(head.fields, handled_field) || !on_result_ || !may_be_followed() || due.is_unconfirmed ||
      scheduler_.unconfirmed_ >= limits::member_unconfirmed)
    return;
  due.is_unconfirmed = true;
  ++scheduler_.unconfirmed_;
  scheduler_.service_.with_key(due.key, [&](keys::Table& table) {
    scheduler_.node_.outboxes.handled(table, due, scheduler_.service_.now());
  });
  scheduler_.destinations_.release(due);
  scheduler_.start_due_deliveries_soon();
}

void Delivery::send_reply(const http::ResponseHead& head, bool end) {
  result_ = result_of(head, [this] { return scheduler_.service_.now().wall; });
  awaits_grpc_status_ = result_.end == OwnResult::End::done && worker::is_grpc(head.fields);
  if (awaits_grpc_status_) result_ = end ? result_of_grpc(worker::grpc_status_of(head, {})) : OwnResult{};
  if (!wanted_header_.empty()) result_.field = http::find(head.fields, wanted_header_).value_or("");
  if (end) return post_result();
  if (result_.end == OwnResult::End::failed && !awaits_grpc_status_)
    error_body_timer_.after(limits::error_response_time);
}

// The status has decided the result, so a body that stalls must not hold up the messages behind this one.
void Delivery::give_up_on_error_body() {
  post_result();
  exchange_.leave();
}

void Delivery::send_reply_end(const http::Trailers& trailers) {
  if (awaits_grpc_status_) result_ = result_of_grpc(worker::grpc_status_of({}, trailers));
  post_result();
}

// Defers `on_result_`, which may send another request, because the exchange is still ending its response.
void Delivery::post_result() {
  error_body_timer_.cancel();
  if (result_.end == OwnResult::End::failed) result_.response = exchange_->error_response().text();
  boost::asio::post(scheduler_.context_.io,
                    [this] { std::exchange(on_result_, nullptr)(OwnResult(std::move(result_))); });
}

void Delivery::finish(DueEnd end) {
  if (lane_ == Lane::stored)
    scheduler_.service_.with_key(due.key, [&](keys::Table& table) {
      scheduler_.node_.outboxes.ended(table, due, end, scheduler_.service_.now());
    });
  scheduler_.destinations_.release(due);
  release_permit();
  release();
}

void Delivery::finish(const OwnResult& result) {
  scheduler_.record_attempt_result(*this, result);
}

void Delivery::release_permit() {
  if (std::exchange(due.has_permit, false))
    scheduler_.permits_.release(due.queue, due.has_started, queue_pause_);
}

void Delivery::release() {
  admitted();
  snapshot = {};
  due.message.reset();
  scheduler_.unconfirmed_ -= std::exchange(due.is_unconfirmed, false);
  --scheduler_.in_flight_.of(lane_);
  scheduler_.spare_deliveries_.push_back(this);
  scheduler_.start_due_deliveries_soon();
}

// --- which timers are due

Scheduler::Scheduler(worker::Context& context, Node& node, WorkerDeliveries& received)
    : context_(context),
      service_(*context.key_service),
      node_(node),
      incoming_deliveries_(received),
      app_queues_(backlog_limits(context.config, queue_group_separator)),
      own_queues_(backlog_limits(context.config, event_flow_separator)),
      unknown_queues_({.slots = limits::jobs_at_once}),
      permits_(context, node,
               [this](Due due) {
                 app_queues_.push(std::move(due));
                 start_due_deliveries_soon();
               }),
      next_poll_(context.timers, [this] { poll_store(); }),
      next_due_(context.timers, [this] { start_due_deliveries(); }) {
  service_.on_sooner([this] { boost::asio::post(context_.io, [this] { start_due_deliveries_soon(); }); });
  incoming_deliveries_.on_cancelled = std::bind_front(&Scheduler::on_cancelled, this);
}

// Removes the callbacks, because other threads may use the service after this worker has ended.
Scheduler::~Scheduler() {
  service_.on_sooner(nullptr);
  incoming_deliveries_.on_cancelled = nullptr;
}

void Scheduler::start() {
  permits_.on_view();
  if (context_.store != nullptr) poll_store();
  start_due_deliveries_soon();
}

void Scheduler::on_ring() {
  if (context_.store == nullptr) return;
  ring_changed_at_ = service_.now().wall;
  ownership_history_ = ownership_history_.after(*context_.view->ring, context_.self_address,
                                                ring_changed_at_.time_since_epoch().count(), 0);
}

void Scheduler::drain(std::function<void()> on_idle) {
  on_idle_ = std::move(on_idle);
  permits_.drain([this] { start_due_deliveries_soon(); });
  if (waiting() > 0) start_due_deliveries_soon();
  for (Delivery& delivery : deliveries_) {
    if (delivery.turn_call_) stop_waiting_for_receiver(delivery, false);
    if (delivery.retry_timer_.pending()) delivery.retry_timer_.after({});
  }
}

void Scheduler::cut(worker::Cut what) {
  for (const Delivery& delivery : deliveries_) delivery.exchange_->cut(what);
}

// Returns the slices (fixed hash ranges by which rows are indexed) that may contain keys served by this node:
// those in its ring ranges and those with keys pinned here. This node also serves actors in place of members
// whose apps lack those actor types.
ring::Slices Scheduler::own_slices() const {
  const api::View& view = *context_.view;
  const api::MemberView* const self = api::member_at(view, view.address);
  const auto may_be_skipped = [&](std::string_view address) {
    if (self == nullptr || self->actor_types.empty()) return false;
    const api::MemberView* const other = api::member_at(view, address);
    return other == nullptr || other->actor_types != self->actor_types;
  };
  return ring::slices_at(*view.ring, view.address, may_be_skipped) | service_.slices_with_pins();
}

void Scheduler::poll_store() {
  next_poll_.after(limits::alarm_poll);
  if (context_.view->app.state == api::AppState::up) {
    ring::Slices rest = own_slices();
    std::map<keys::ServerId, ring::Slices> slices;
    for (keys::ServerId server = 0; server < keys::most_servers && rest.any(); ++server) {
      const ring::Slices server_slices = rest & service_.store.slices_of(server);
      if (server_slices.any()) slices[server] = server_slices;
      rest ^= server_slices;
    }
    for (const auto& [server, server_slices] : slices)
      for (const bool of_messages : {false, true}) polls_.try_emplace({server, of_messages});
    const PausedPathsPtr paused = node_.paused();
    bool has_new_room = std::exchange(paused_, *paused) != *paused;
    for (Backlog* backlog : {&app_queues_, &own_queues_, &unknown_queues_})
      has_new_room = backlog->take_sweep_request() || has_new_room;
    const Now now = service_.now();
    for (auto& [id, polls] : polls_) {
      if (has_new_room) polls.sweep_soon();
      polls.tick(now, slices[id.first], waiting() > 0);
    }
  }
  read_due_pages();
}

// Keys that are waiting for their turn aren't counted, so that a backlog or a hung receiver cannot stop the polling.
void Scheduler::read_due_pages() {
  const std::size_t untried = node_.outboxes.untried();
  for (auto& [source, polls] : polls_) {
    auto scan = polls.next(untried - std::min(untried, waiting()));
    if (!scan) continue;
    if (source.second) std::tie(scan->column, scan->label) = std::pair(next_due_column, only_queue_sql());
    context_.store->scan_alarms(
        source.first, std::move(*scan), [this, id = source](store::Answer<keys::AlarmPage> result) {
          boost::asio::post(context_.io, [this, id, page = std::move(result)]() mutable {
            if (!page)
              return polls_[id].failed();  // the store's thread logs it, and the next poll tries again
            std::ranges::sort(page->alarms, {}, &keys::Alarm::due);
            if (!id.second)
              for (keys::Alarm& alarm : page->alarms) alarm.label = alarm_queue;
            set_timers_for(page->alarms);
            polls_[id].read(*page);
            read_due_pages();
          });
        });
  }
}

void Scheduler::set_timers_for(std::span<const keys::Alarm> alarms) {
  const std::string_view self = context_.self_address;
  for (const keys::Alarm& alarm : alarms) {
    if (paused_.has_queue(alarm.label) || backlog_of(alarm.label).is_full(alarm.label)) continue;
    const ownership::Place place = worker::place_of(context_, alarm.key);
    const auto owner = [&] {
      return worker::place_of(context_, alarm.key, ring::fingerprint32(alarm.key), {}, {}).member;
    };
    if (place.member.address == self ||
        (place.rule == ownership::Place::Rule::holder && owner().address == self))
      service_.with_key(alarm.key,
                        [&](keys::Table& table) { node_.outboxes.listed(table, alarm, service_.now()); });
  }
}

// Defers start_due_deliveries(), because the delivery that has just finished may still be in use further up
// the stack.
void Scheduler::start_due_deliveries_soon() {
  if (std::exchange(is_run_scheduled_, true)) return;
  boost::asio::post(context_.io, [this] {
    is_run_scheduled_ = false;
    start_due_deliveries();
  });
}

void Scheduler::start_due_deliveries() {
  remove_succeeded_messages();
  const Now now = service_.now();
  if (on_idle_) {
    start_queued(now);  // delivers no more messages, but returns the permits of those that are waiting
    if (idle()) on_idle_();
    return;
  }
  Instant wake_at = never;
  for (const Lane lane : keys::lanes)
    wake_at = std::min(wake_at, lane == Lane::stored ? start_messages(now) : start_timers(lane, now));
  if (wake_at != never) next_due_.at(wake_at);
  read_due_pages();
}

Instant Scheduler::start_timers(Lane lane, Now now) {
  if (const Instant next = service_.next_due(lane); next > now.steady) return next;
  while (in_flight_.of(lane) < requests_at_once(context_, lane)) {
    auto fired = service_.take_due(lane, now);
    if (!fired) return service_.next_due(lane);
    deliver(lane, nullptr, {.key = std::move(fired->key), .what = std::move(fired->what)}, now);
  }
  return never;
}

// Timers fire even if nothing can be sent now, because a key only competes for its turn once it is in its queue.
Instant Scheduler::start_messages(Now now) {
  start_queued(now);
  for (int count = 0; count < timers_per_run; ++count) {
    auto fired = service_.take_due(Lane::stored, now);
    if (!fired) break;
    start_or_queue(
        {.key = std::move(fired->key), .queue = std::any_cast<std::string>(std::move(fired->what))}, now);
  }
  return service_.next_due(Lane::stored);
}

Backlog& Scheduler::backlog_of(std::string_view queue) {
  return queue.empty() ? unknown_queues_ : queue.starts_with(own_queue_prefix) ? own_queues_ : app_queues_;
}

bool Scheduler::lacks_permit(const Due& due) {
  return !due.has_permit && !due.is_expired && permits_.is_limited(due.queue) &&
         &backlog_of(due.queue) == &app_queues_;
}

// The app's queues leave some room for alarms and the other queues of ringside itself.
bool Scheduler::has_room_for_message(const Backlog& from) const {
  const std::size_t reserved = &from == &app_queues_ ? limits::jobs_at_once : 0;
  return in_flight_.of(keys::Lane::stored) + reserved < limits::deliveries_in_flight;
}

void Scheduler::start_or_queue(Due due, Now now) {
  Backlog& backlog = backlog_of(due.queue);
  const bool needs_permit = lacks_permit(due);
  if (!needs_permit && has_room_for_message(backlog) && backlog.try_start(due.queue))
    return deliver(Lane::stored, &backlog, std::move(due), now);
  if (!backlog.admit(due.queue)) {
    destinations_.release(due);
    return service_.with_key(
        due.key, [&](keys::Table& table) { node_.outboxes.ended(table, due, DueEnd::elsewhere, now); });
  }
  needs_permit ? permits_.acquire(std::move(due)) : backlog.push(std::move(due));
}

// The sources take turns, because there may not be room for all of them.
void Scheduler::start_queued(Now now) {
  for (bool has_started = true; std::exchange(has_started, false);) {
    for (Backlog* backlog : {&own_queues_, &unknown_queues_, &app_queues_}) {
      auto due = has_room_for_message(*backlog) ? backlog->pop() : std::nullopt;
      if (!due) continue;
      has_started = true;
      if (!lacks_permit(*due)) {
        deliver(Lane::stored, backlog, std::move(*due), now);
      } else {  // a reload has limited the queue in the meantime
        backlog->release(due->queue);
        start_or_queue(std::move(*due), now);
      }
    }
    if (auto due = has_room_for_message(app_queues_) ? destinations_.resume() : std::nullopt) {
      has_started = true;
      // It may wait a long time for a permit, so it must not hold slots that other queues need.
      if (due->destinations.empty() && lacks_permit(*due) && !on_idle_)
        start_or_queue(std::move(*due), now);
      else
        deliver(Lane::stored, nullptr, std::move(*due), now);
    }
  }
}

// `backlog` is where the delivery holds a slot, if anywhere.
void Scheduler::deliver(Lane lane, Backlog* backlog, Due due, Now now) {
  if (spare_deliveries_.empty()) spare_deliveries_.push_back(&deliveries_.emplace_back(*this, context_));
  Delivery& delivery = *spare_deliveries_.back();
  spare_deliveries_.pop_back();
  ++in_flight_.of(lane);
  delivery.due = std::move(due);
  delivery.lane_ = lane;
  delivery.backlog_ = backlog;
  delivery.queue_pause_ = {};
  delivery.began_at_ = now.wall;
  delivery.has_attempt_marker_ = delivery.is_message_gone_ = false;
  lane == Lane::stored ? send_if_ours(delivery) : adapter_->deliver(delivery);
}

void Scheduler::send_if_ours(Delivery& delivery) {
  const keys::ServerId server = service_.store.server_of(ring::fingerprint32(delivery.due.key));
  if (!on_idle_ && serves_key(delivery.due.key) && service_.member_lease.is_valid(server))
    return delivery.due.queue == refill_queue ? read_spilled_page(delivery) : read_row_and_send(delivery);
  if (!delivery.due.message && is_pinned_elsewhere(delivery.due.key)) return ask_pin_holder(delivery);
  delivery.finish(DueEnd::elsewhere);
}

// --- refills

// Waits for the key's changes to be stored, because the query couldn't find the messages that they have spilled.
void Scheduler::read_spilled_page(Delivery& delivery) {
  const auto look = [&delivery](const keys::StateSnapshot& snapshot) {
    delivery.snapshot = snapshot;
    return std::optional<keys::Change>();
  };
  const auto then = [this, &delivery](const worker::RowEdit::End& end) {
    if (!end) return delivery.finish(DueEnd::failed);
    const OutboxPtr outbox = outbox_of(std::exchange(delivery.snapshot, {}).parts);
    const WallTime now = service_.now().wall;
    const auto next = outbox ? outbox->next_refill(*node_.paused(), now) : Outbox::NextRefill();
    if (next.at > now) return delivery.finish();
    delivery.query_.run(
        delivery.due.key,
        [key = delivery.due.key, page = next.page](store::Store& store) {
          return read_spilled(store, key, page);
        },
        [this, &delivery](Refill page) { refill(delivery, std::move(page)); }, keys::QueryKind::read);
  };
  delivery.row.start(delivery.due.key, worker::RowEdit::Kind::change, look, then, {.rereads = false});
}

// If the page is out of date, the key's timer asks for another.
void Scheduler::refill(Delivery& delivery, Refill page) {
  if (!serves_key(delivery.due.key)) return delivery.finish(DueEnd::elsewhere);
  const auto edit = [page = std::move(page)](const keys::StateSnapshot& snapshot) {
    return is_current(outbox_of(snapshot.parts), page)
               ? std::optional(keys::Change{.operations = keys::just(page)})
               : std::nullopt;
  };
  delivery.row.start(delivery.due.key, worker::RowEdit::Kind::change, edit,
                     [&delivery](const worker::RowEdit::End& end) {
                       delivery.finish(end ? DueEnd::goes_on : DueEnd::failed);
                     });
}

// --- messages

// Reads the key's row and sends its next message. A message that has waited for its destination may have been
// cancelled, paused, limited or throttled in the meantime. The row is opened for a change, so that nothing is sent while the
// store would be unable to record the result.
void Scheduler::read_row_and_send(Delivery& delivery) {
  Due& due = delivery.due;
  const bool has_waited = due.message != nullptr;
  const auto claim = [this, &delivery, &due](const keys::StateSnapshot& snapshot) {
    delivery.snapshot = snapshot;
    if (!due.message)
      service_.with_key(due.key,
                        [&](keys::Table& table) { node_.outboxes.claim(table, due, service_.now()); });
    else if (due.is_parked)
      due.is_parked =
          !service_.with_key(due.key, [&](keys::Table& table) { return node_.outboxes.unpark(table, due); });
    return std::optional<keys::Change>();
  };
  const auto then = [this, &delivery, &due, has_waited](const worker::RowEdit::End& end) {
    if (!end) return delivery.finish(DueEnd::failed);
    if (!due.message) {
      delivery.release_permit();
      return delivery.release();
    }
    // Otherwise the expired jobs of an overloaded queue would use up its whole rate.
    if (due.message->options().deadline && service_.now().wall >= due.message->deadline())
      due.is_expired = true;
    if (due.is_expired) delivery.release_permit();
    if (has_waited && (due.is_parked || !has_message(delivery.snapshot, due.message->id) ||
                       node_.paused()->has(*due.message) || lacks_permit(due) || permits_.is_revoked(due)))
      return delivery.finish();
    due.message->receiver == due.key ? begin_attempt(delivery) : take_destination_slots(delivery);
  };
  delivery.row.start(due.key, worker::RowEdit::Kind::change, claim, then,
                     {.awaits_store = false, .rereads = false});
}

// A delivery to another member doesn't wait for this member's app, so it frees its slot in the backlog at once.
void Scheduler::take_destination_slots(Delivery& delivery) {
  using enum Destinations::Taken;
  const auto place = delivery.due.has_permit ? destinations_.take_first_place(delivery.due) : all;
  if (place == too_many_wait) return delivery.finish(DueEnd::elsewhere);
  if (place == waits) {
    service_.with_key(delivery.due.key,
                      [&](keys::Table& table) { node_.outboxes.park(table, delivery.due, service_.now()); });
    delivery.release_permit();
    return delivery.release();
  }
  const std::string_view member = worker::place_of(context_, delivery.due.message->receiver).member.address;
  const bool is_local = member == context_.self_address;
  // A member only gets a queue's next permit once it has used the last, and one hung key or member must not stop the whole queue.
  if (delivery.due.has_permit && (!is_local || destinations_.is_busy(delivery.due.message->receiver)))
    delivery.count_as_started();
  const auto taken = destinations_.take(delivery.due, is_local ? std::string_view() : member);
  if (taken == waits) return delivery.release();
  if (taken == too_many_wait) return delivery.finish(DueEnd::elsewhere);
  if (!is_local) delivery.admitted();
  begin_attempt(delivery);
}

// A busy receiver hasn't run the message, so there is nothing to store, and the message just rejoins its queue. The
// delivery keeps its slots during the backoff. Otherwise each refusal would start another delivery to the same receiver.
// A message that was sent ahead of its predecessor's confirmation waits for that instead.
void Scheduler::retry_later(Delivery& delivery) {
  if (delivery.due.after) return delivery.finish(DueEnd::postponed);
  delivery.retry_timer_.after(on_idle_ ? Millis::zero() : with_jitter(backoff_after(1), context_.rng));
}

// Other jobs can use the permit until the receiver is free. Then the message rejoins its queue.
void Scheduler::wait_for_receiver(Delivery& delivery) {
  delivery.release_permit();
  const std::string& receiver = delivery.due.message->receiver;
  key_waits_.extend(*delivery.due.message);
  delivery.turn_call_ = std::make_unique<worker::OwnCall>(context_);
  delivery.turn_call_->send(
      {.key = receiver, .method = "POST", .target = turn_path, .timeout = limits::busy_key_wait},
      [this, &delivery](const worker::OwnCall::Answer& answer) {
        stop_waiting_for_receiver(delivery, answer.status == 204);
      });
}

// Only a stored result clears an attempt marker.
void Scheduler::stop_waiting_for_receiver(Delivery& delivery, bool is_free) {
  delivery.turn_call_.reset();
  if (is_free && !delivery.has_attempt_marker_) return delivery.finish(DueEnd::postponed);
  record_attempt_result(delivery,
                        {.cause = std::string(key_busy_cause()), .outcome = OwnResult::Outcome::busy});
}

// Whether the message was already due before its key moved to this member. If so, it may have crashed the
// former owner.
bool Scheduler::is_inherited(const Due& due) const {
  if (due.message->attempts.poison_status == PoisonStatus::inherited) return true;
  if (due.message->due >= ring_changed_at_ || due.message->was_spilled_here) return false;
  const std::int64_t since =
      ownership_history_.since(ring::fingerprint32(due.key));  // 0: here by pin or actor type
  return since == 0 || due.message->due < WallTime(Millis(since));
}

void Scheduler::begin_attempt(Delivery& delivery) {
  const Due& due = delivery.due;
  const bool is_suspect = needs_isolated_retry(due.message->attempts.poison_status);
  delivery.has_attempt_marker_ = is_suspect || is_inherited(due);
  if (is_suspect || !delivery.has_attempt_marker_) return send_message(delivery);
  delivery.row.start(
      due.key, worker::RowEdit::Kind::change,
      store_attempt_marker(due.key, due.message->id, PoisonStatus::watched, delivery.is_message_gone_),
      [this, &delivery](const worker::RowEdit::End& end) {
        if (!end) return delivery.finish(DueEnd::failed);
        delivery.is_message_gone_ ? delivery.finish() : send_message(delivery);
      });
}

// A message without a delay continues its sender's trace. Any other message starts a new trace that links to
// the sender's.
void Scheduler::send_message(Delivery& delivery) {
  if (context_.adapter != nullptr && context_.adapter->owns(delivery.due.key))
    return adapter_->deliver(delivery);
  const Message& message = *delivery.due.message;
  const MessageOptions& options = message.options();
  const auto give_up = [&](std::string cause, std::string_view remedy) {
    record_attempt_result(
        delivery, {.cause = std::move(cause), .remedy = remedy, .outcome = OwnResult::Outcome::unavailable});
  };
  if (!message.is_alarm() && message.target.empty())
    return give_up("it is an actor's reminder", "enable actors on this member, or cancel it");
  if (!options.cron.empty())
    if (const auto next = calendar::next_time(options.cron, delivery.began_at_); !next)
      return give_up(next.error(), "give all members the same tzdata");
  if (const auto result = result_without_attempt(message, service_.now().wall))
    return record_attempt_result(delivery, *result);

  worker::OwnRequest request{.method = "POST", .target = message.target};
  if (options.timeout != Millis::zero()) request.timeout = options.timeout;
  const std::string time = message.is_alarm() ? rfc3339(keys::time_of(message.id)) : "";
  if (message.is_alarm()) {
    const auto& app = context_.view->app_settings;
    request.target = app.alarm_path;
    request.fields[0] = {"Ringside-Alarm", time, http::Name::ringside_alarm};
    if (app.protocol == config::AppProtocol::h2c && worker::is_grpc_method(app.alarm_path))
      std::tie(request.body, request.type) = std::pair(worker::empty_grpc_message, "application/grpc");
  } else {
    std::tie(request.body, request.type) = std::pair(message.body->bytes(), message.body->type());
    request.fields[0] = {"baggage", options.baggage};
    if (message.keeps_order && !message.trace.empty()) {
      request.fields[1] = {"traceparent", message.trace, http::Name::traceparent};
      request.fields[2] = {"tracestate", options.tracestate, http::Name::tracestate};
    }
  }
  delivery.snapshot = {};
  delivery.send(
      request, [this, &delivery](const OwnResult& result) { record_attempt_result(delivery, result); },
      "ringside-forward-attempts");
}

// Records the result in the outbox. The next message need not wait until a success is stored, because if that
// write is lost, the receiver's receipt (its stored record of the message) prevents a second run.
void Scheduler::record_attempt_result(Delivery& delivery, const OwnResult& result) {
  Due& due = delivery.due;
  const Message& message = *due.message;
  if (due.has_permit && !on_idle_ && result.is_busy() && result.cause == key_busy_cause())
    return wait_for_receiver(delivery);
  if (result.is_busy() && !delivery.has_attempt_marker_) return retry_later(delivery);
  if (due.has_permit && !result.is_busy()) key_waits_.reset(message);
  if (result.is_rate_limited) delivery.queue_pause_ = result.retry_after;
  switch (end_of_delivery(due.key, message, result, delivery.has_attempt_marker_,
                          [&] { return serves_key(due.key); })) {
    case DeliveryEnd::cancelled: return delivery.finish();
    case DeliveryEnd::cancelled_after_attempt:
      log_.record_failure(
          due.key, message, message,
          {.cause = "an attempt stored nothing, and the message was cancelled or erased meanwhile",
           .remedy = "a handler that erases its own key must not set state or an alarm"});
      return delivery.finish();
    case DeliveryEnd::elsewhere: return delivery.finish(DueEnd::elsewhere);
    case DeliveryEnd::removed_by_turn: log_.record_success(message); return delivery.finish();
    case DeliveryEnd::alarm_failed:
      log_.record_failure(due.key, message, message, result);
      due.pause = after_attempt(delivery, message, result).due - service_.now().wall;
      return delivery.finish(DueEnd::failed);
    case DeliveryEnd::record_failure: return record_failure(delivery, result);
    case DeliveryEnd::remove: log_.record_success(message);
  }
  if (message.receiver != due.key) {
    succeeded_.push_back(&delivery);
    return start_due_deliveries_soon();
  }
  delivery.row.start(
      due.key, worker::RowEdit::Kind::change,
      [id = message.id](const keys::StateSnapshot&) { return keys::Change{.delivered = id}; },
      [&delivery](const worker::RowEdit::End& end) {
        delivery.finish(end ? DueEnd::goes_on : DueEnd::failed);
      },
      {.awaits_store = false});
}

// Each change copies the outbox, and one commit often confirms many of its deliveries, so those are removed together.
void Scheduler::remove_succeeded_messages() {
  std::vector<Delivery*> all = std::exchange(succeeded_, {});
  std::ranges::sort(all, {}, [](const Delivery* each) -> std::string_view { return each->due.key; });
  for (auto first = all.begin(); first != all.end();) {
    Delivery& leader = **first;
    const auto last =
        std::find_if(first, all.end(), [&](const Delivery* each) { return each->due.key != leader.due.key; });
    std::vector<Delivery*> of_key(std::exchange(first, last), last);
    keys::Change change;
    for (const Delivery* each : of_key) change.operations.add(Delivered{each->due.message->id});
    leader.row.start(
        leader.due.key, worker::RowEdit::Kind::change,
        [change = std::move(change)](const keys::StateSnapshot&) { return change; },
        [of_key = std::move(of_key)](const worker::RowEdit::End& end) {
          for (Delivery* each : of_key) each->finish(end ? DueEnd::goes_on : DueEnd::failed);
        },
        {.awaits_store = false});
  }
}

FailedAttempt Scheduler::failed_attempt(const Delivery& delivery, const OwnResult& result) const {
  return {result.outcome,      result.cause,       delivery.began_at_,
          service_.now().wall, result.retry_after, delivery.due.message->attempts.poison_status,
          result.response};
}

Message Scheduler::after_attempt(const Delivery& delivery, Message message, const OwnResult& result) {
  return messages::after_attempt(std::move(message), failed_attempt(delivery, result), context_.rng,
                                 node_.outboxes.event_producer());
}

// Works on the outbox's current version of the message, which may since have been marked as running (an
// attempt marker), retried or redeclared.
void Scheduler::record_failure(Delivery& delivery, const OwnResult& result) {
  const auto edit = [this, &delivery, result, is_logged = false](
                        const keys::StateSnapshot& snapshot) mutable -> std::optional<keys::Change> {
    const Due& due = delivery.due;
    const auto before = message_in(snapshot, due.key, due.message->id);
    if (!before) return std::nullopt;
    if (auto dropped = drop_or_move(*before, failed_attempt(delivery, result))) {
      if (!std::exchange(is_logged, true)) log_.record_drop(due.key, *before, result);
      return keys::Change{.operations = keys::just(std::move(*dropped))};
    }
    Message after = after_attempt(delivery, *before, result);
    if (is_excess_dead_letter(after, outbox_of(snapshot.parts))) {
      if (!std::exchange(is_logged, true)) log_.record_excess_dead_letter(due.key, after, result);
      return keys::Change{.operations = keys::just(
                              MessageChange{after.handle(), after.next_repetition(service_.now().wall)})};
    }
    if (after.is_dead())
      std::tie(after.target, after.body) = std::tie(due.message->target, due.message->body);
    keys::Change change{.operations = keys::just(MessageChange{after.id, after})};
    if (after.is_dead()) after = after.without_schedule();
    if (after.is_dead() && !after.options().on_dead.empty())
      add_on_dead_notice(change.operations, node_.outboxes, outbox_of(snapshot.parts),
                         on_dead_message(due.key, after, context_.rng));
    if (!std::exchange(is_logged, true)) log_.record_failure(due.key, *before, after, result);
    return change;
  };
  delivery.row.start(
      delivery.due.key, worker::RowEdit::Kind::change, edit,
      [&delivery](const worker::RowEdit::End& end) {
        delivery.finish(end && !delivery.due.message->is_alarm() ? DueEnd::goes_on : DueEnd::failed);
      },
      {.rereads = false});
}

// Former owners of the outbox may have sent the message, possibly to former owners of the receiver. So all
// members are told to abort it, even if this node has not sent it, unless too many aborts are already in
// flight.
void Scheduler::on_cancelled(const Cancelled& message) {
  bool is_in_flight = false;
  for (Delivery& each : deliveries_)
    if (each.due.message && each.due.message->id == message.id && message.is_for(each.due.key))
      is_in_flight = each.is_message_gone_ = true;
  if (!message.tells_others) return;
  const auto& members = context_.view->members;
  const std::size_t most = is_in_flight ? 2 * limits::members_in_flight : limits::outbox_in_flight;
  if (abort_calls_.size() >= most * members.size()) return;
  const std::string target = std::string(abort_path) + "?id=" + to_string(message.id) +
                             "&callers=" + http::percent_encode(message.callers);
  for (const api::MemberView& member : members) {
    if (!api::may_use_keys(member)) continue;
    const auto call = abort_calls_.emplace(abort_calls_.end(), context_);
    call->send({.method = "POST", .target = target, .timeout = limits::store_timeout, .node = member.name},
               [this, call](const worker::OwnCall::Answer&) { abort_calls_.erase(call); });
  }
}

// Uses HEAD /v1/state to ask the pin holder (the member that keeps the key until it is idle) whether the key
// is still pinned there. If it is not, this node handles the key's messages itself.
void Scheduler::ask_pin_holder(Delivery& delivery) {
  delivery.send(
      {.method = "HEAD", .target = "/v1/state/", .is_state_call = true}, [this, &delivery](const OwnResult&) {
        delivery.finish(is_pinned_elsewhere(delivery.due.key) ? DueEnd::elsewhere : DueEnd::goes_on);
      });
}

bool Scheduler::serves_key(std::string_view key) const {
  const ownership::Place place = worker::place_of(context_, key);
  if (place.rule == ownership::Place::Rule::holder &&
      service_.holder(key, ownership::PinUse::visit, Clock::now()).is_unannounced)
    return false;
  return place.member.address == context_.self_address && !place.awaits_handover &&
         !context_.view->awaits_lease &&
         (!service_.awaits_releases() || service_.former_owner_of(key).empty());
}

bool Scheduler::is_pinned_elsewhere(std::string_view key) const {
  const ownership::Place place = worker::place_of(context_, key);
  return place.rule == ownership::Place::Rule::holder && place.member.address != context_.self_address;
}

}  // namespace ringside::messages
