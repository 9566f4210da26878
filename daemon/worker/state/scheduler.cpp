#include "daemon/worker/state/scheduler.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>

#include "daemon/base/text.hpp"
#include "daemon/key_service/store_threads.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/state/adapter.hpp"
#include "daemon/worker/state/placement.hpp"

namespace ringside::worker {
namespace {

using keys::DueEnd;
using keys::Lane;

// Converts the grpc-status of a complete response to a result. An empty `status`: the response has none. The final
// ones are those that google.rpc.Code maps to a status of HTTP below 500, except ABORTED, which asks for a retry.
OwnResult result_of_grpc(std::string_view status) {
  constexpr std::array<std::string_view, 7> finals{"3", "5", "6", "7", "9", "11", "16"};
  if (status == "0") return {.end = OwnResult::End::done, .cause = {}};
  return {.cause = status.empty() ? "no grpc-status" : "grpc-status " + std::string(status),
          .is_final = std::ranges::count(finals, status) > 0};
}

OwnResult result_of(const http::ResponseHead& head) {
  const auto error = http::find(head.fields, "ringside-error");
  const api::CodeRow* const problem = error ? api::find_row(*error) : nullptr;
  if (problem != nullptr && problem->code == api::Code::state_differs)
    return {.end = OwnResult::End::stale, .cause = std::string(*error)};
  if (problem != nullptr && problem->code == api::Code::not_owner)
    return {.end = OwnResult::End::moved, .cause = std::string(*error)};
  if (error)
    return {.cause = std::string(*error),
            .remedy = problem != nullptr && problem->code == api::Code::state_changed
                          ? "if this repeats, the handler changes the value both by a call and by its "
                            "response; do only one"
                          : "config/reference.md explains this error of ringside",
            .was_not_run = problem != nullptr && !problem->executed_maybe,
            .found_no_room = problem != nullptr && problem->code == api::Code::overloaded};
  if (head.status / 100 == 2) return result_of_grpc(http::find(head.fields, "grpc-status").value_or("0"));

  OwnResult failure{.cause = "status " + std::to_string(head.status),
                    .is_final = head.status < 500 && head.status != 408 && head.status != 429};
  if (const auto location = http::find(head.fields, http::Name::location);
      location && head.status / 100 == 3) {
    failure.cause.append(", a redirect to ").append(location->substr(0, location->find('?')));
    failure.remedy =
        "ringside calls this path by plain HTTP and follows no redirect; exempt it from the redirect";
  } else if (head.status == 401 || head.status == 403) {
    failure.remedy =
        "ringside calls this path without a login or a CSRF token; exempt it, and check Ringside-App-Token "
        "instead";
  } else if (head.status == 404 || head.status == 405 || head.status == 415) {
    failure.remedy = "let the app serve this path, or correct it in the configuration";
  }
  return failure;
}

// More than the app takes would only wait in its queue, in front of its clients.
std::size_t deliveries_at_once(const config::Config& config) {
  const auto most = static_cast<std::size_t>(config.app.max_concurrency);
  return most == 0 ? limits::alarms_at_once : std::min(most, limits::alarms_at_once);
}

// Whether the app has nothing to serve but the ends of moves. The calls of a running turn would need slots.
bool serves_only_moves(const Context& context) {
  const api::View& view = *context.view;
  return api::awaits_app(view.drain) && !view.ring->find_address(view.address) &&
         context.all_metrics.sum(&obs::WorkerMetrics::at_app) == context.moves_at_app &&
         !(view.routes && routes::have_keys_that_stay(*view.routes));
}

// Other requests keep half of the app's slots.
std::size_t moves_at_once(const config::Config& config) {
  const auto most = static_cast<std::size_t>(config.app.max_concurrency);
  return most == 0 ? limits::alarms_at_once : std::clamp<std::size_t>(most / 2, 1, limits::alarms_at_once);
}

// The other half is for their saves. A request beyond forward.in_flight would be refused.
std::size_t awaited_moves_at_once(const config::Config& config) {
  return static_cast<std::size_t>(std::max(1, config.forward.in_flight / 2));
}

}  // namespace

// --- Delivery: sends the request for one due timer

void Delivery::send(OwnRequest request, std::function<void(const OwnResult&)> then, std::string_view field) {
  request.key = due.key;
  request.ends_move = lane_ == Lane::moved || lane_ == Lane::awaited;
  const std::string id = due.message ? to_string(due.message->id) : "";
  if (due.message) {
    request.message = id;
    request.receiver = due.message->receiver;
    request.link = due.message->trace;
    if (due.message->has_sender) request.sender = due.key;
  }
  unsent_ = request.body;
  field_ = field;
  then_ = std::move(then);
  result_ = {};
  exchange_->start_from_node(request);
  more_body();
}

// The app would otherwise be idle during each commit, and the commits would be small.
void Delivery::app_is_done() {
  if (!slot_ || scheduler_.committing_ == limits::deliveries_committing) return;
  is_committing_ = true;
  ++scheduler_.committing_;
  leave_window();
}

void Delivery::send_reply(const http::ResponseHead& head, bool end) {
  result_ = result_of(head);
  awaits_status_ = result_.end == OwnResult::End::done && is_grpc(head.fields);
  if (awaits_status_) result_ = end ? result_of_grpc(grpc_status_of(head, {})) : OwnResult{};
  if (!field_.empty()) result_.field = http::find(head.fields, field_).value_or("");
  if (end) report();
}

void Delivery::send_reply_end(const http::Trailers& trailers) {
  if (awaits_status_) result_ = result_of_grpc(grpc_status_of({}, trailers));
  report();
}

// Defers `then_`, which may send another request, because the exchange is still ending its response.
void Delivery::report() {
  boost::asio::post(scheduler_.context_.io,
                    [this] { std::exchange(then_, nullptr)(OwnResult(std::move(result_))); });
}

void Delivery::finish(DueEnd end) {
  if (lane_ == Lane::stored)
    scheduler_.service_.with_key(
        due.key, [&](keys::Table& table) { table.end_due(due, end, scheduler_.service_.now()); });
  scheduler_.destinations_.release(due);
  release();
}

void Delivery::leave_window() {
  if (slot_) scheduler_.windows_.of(lane_).end(*std::exchange(slot_, std::nullopt), Clock::now());
  scheduler_.run_soon();
}

void Delivery::release() {
  seen = {};
  due.message.reset();
  scheduler_.committing_ -= std::exchange(is_committing_, false);
  scheduler_.spare_.push_back(this);
  leave_window();
}

// --- which timers are due

Scheduler::Scheduler(Context& context)
    : context_(context),
      service_(*context.key_service),
      destinations_(deliveries_at_once(context.config) / 4),
      windows_{{keys::SendWindow(deliveries_at_once(context.config), limits::alarms_slow),
                keys::SendWindow(limits::alarms_at_once, 0),
                keys::SendWindow(moves_at_once(context.config), 0),
                keys::SendWindow(awaited_moves_at_once(context.config), 0)}},
      next_poll_(context.timers, [this] { poll(); }),
      next_due_(context.timers, [this] { run(); }) {
  service_.on_sooner([this] { boost::asio::post(context_.io, [this] { run_soon(); }); });
}

// Removes the callback, because other threads may use the service after this worker has ended.
Scheduler::~Scheduler() {
  service_.on_sooner(nullptr);
}

void Scheduler::start() {
  if (context_.store != nullptr) poll();
  run_soon();
}

void Scheduler::cut(Cut what) {
  for (const Delivery& delivery : deliveries_) delivery.exchange_->cut(what);
}

// This node serves the keys of its ranges and those that stay at it. It also serves actors in place of members
// whose apps lack their types.
keys::Slices Scheduler::own_slices() const {
  const api::View& view = *context_.view;
  const api::MemberView* const self = api::member_at(view, view.address);
  const auto may_be_skipped = [&](std::string_view address) {
    if (self == nullptr || self->actor_types.empty()) return false;
    const api::MemberView* const other = api::member_at(view, address);
    return other == nullptr || other->actor_types != self->actor_types;
  };
  return keys::slices_at(*view.ring, view.address, may_be_skipped) | service_.slices_with_stays();
}

void Scheduler::poll() {
  next_poll_.after(limits::alarm_poll);
  stalled_ = destinations_.count_stalled();
  if (context_.view->app.state == api::AppState::up) {
    keys::Slices rest = own_slices();
    std::map<keys::ServerId, keys::Slices> slices;
    for (keys::ServerId server = 0; server < keys::most_servers && rest.any(); ++server) {
      const keys::Slices its = rest & service_.store.slices_of(server);
      if (its.any()) slices[server] = its;
      rest ^= its;
    }
    for (const auto& [server, its] : slices)
      for (const bool of_messages : {false, true}) polls_.try_emplace({server, of_messages});
    const Now now = service_.now();
    for (auto& [id, polls] : polls_) polls.tick(now, slices[id.first], service_.peek_due(Lane::stored));
  }
  read_pages();
}

// Keys that wait for a receiver or a member which hangs must not stop the polls.
void Scheduler::read_pages() {
  const std::size_t untried = service_.untried_alarms();
  for (auto& [source, polls] : polls_) {
    auto scan = polls.next(untried - std::min(untried, stalled_));
    if (!scan) continue;
    scan->of_messages = source.second;
    context_.store->scan_alarms(
        source.first, std::move(*scan), [this, id = source](store::Answer<keys::AlarmPage> result) {
          boost::asio::post(context_.io, [this, id, page = std::move(result)]() mutable {
            if (!page)
              return polls_[id].failed();  // the store's thread logs it, and the next poll tries again
            std::ranges::sort(page->alarms, {}, &keys::Alarm::due);
            add(page->alarms);
            polls_[id].read(*page);
            read_pages();
          });
        });
  }
}

void Scheduler::add(std::span<const keys::Alarm> alarms) {
  const std::string_view self = context_.self_address;
  for (const keys::Alarm& alarm : alarms) {
    const keys::Place place = place_of(context_, alarm.key);
    const auto owner = [&] {
      return place_of(context_, alarm.key, ring::fingerprint32(alarm.key), {}, {}).member;
    };
    if (place.member.address == self || (place.rule == keys::Place::Rule::holder && owner().address == self))
      service_.with_key(alarm.key, [&](keys::Table& table) { table.add_alarm(alarm, service_.now()); });
  }
}

// Defers run(), because the delivery that has just finished may still be in use further up the stack.
void Scheduler::run_soon() {
  if (std::exchange(runs_soon_, true)) return;
  boost::asio::post(context_.io, [this] {
    runs_soon_ = false;
    run();
  });
}

// Resumed deliveries and due timers alternate, so that a backlog of either does not starve the other.
std::optional<keys::Due> Scheduler::take_next(Lane lane, Now now) {
  if (lane != Lane::stored || !destinations_.can_resume()) return service_.take_due(lane, now);
  auto due = has_resumed_ ? service_.take_due(lane, now) : std::nullopt;
  has_resumed_ = !due;
  return due ? std::move(due) : destinations_.resume();
}

void Scheduler::run() {
  if (on_idle_ && idle()) on_idle_();
  if (on_idle_) return;
  const Now now = service_.now();
  if (const auto& config = context_.config; config.app.max_concurrency > 0)
    windows_.of(Lane::moved)
        .resize(serves_only_moves(context_) ? deliveries_at_once(config) : moves_at_once(config));
  Instant wake_at = never;
  for (const Lane lane : keys::lanes) {
    const keys::SendWindow& window = windows_.of(lane);
    while (auto due = window.opens_at() <= now.steady ? take_next(lane, now) : std::nullopt)
      deliver(lane, std::move(*due), now.steady);
    const Instant next =
        lane == Lane::stored && destinations_.can_resume() ? now.steady : service_.next_due(lane);
    wake_at = std::min(wake_at, std::max(next, window.opens_at()));
  }
  if (wake_at != never) next_due_.at(wake_at);
  read_pages();

  if (const std::size_t slow = windows_.of(Lane::stored).slow(); slow > 0 && slow_.due(now.steady))
    obs::log(
        obs::Level::warn, "alarms_slow",
        {{"count", std::uint64_t{slow}},
         {"cause", "the app has not answered these within " + print_duration(limits::alarm_slow_time) +
                       ", so other alarms and messages are late"},
         {"remedy",
          "let the handler answer sooner; if the app takes few requests at once, set app.max_concurrency"}});
}

void Scheduler::deliver(Lane lane, keys::Due due, Instant now) {
  if (spare_.empty()) spare_.push_back(&deliveries_.emplace_back(*this, context_));
  Delivery& delivery = *spare_.back();
  spare_.pop_back();
  delivery.due = std::move(due);
  delivery.lane_ = lane;
  delivery.slot_ = windows_.of(lane).begin(now);
  if (lane != Lane::stored) return context_.adapter->deliver(delivery);
  const keys::ServerId server = service_.store.server_of(ring::fingerprint32(delivery.due.key));
  if (serves(delivery.due.key) && service_.member_lease.is_valid(server)) return look(delivery);
  if (!delivery.due.message && stays_elsewhere(delivery.due.key)) return ask_holder(delivery);
  delivery.finish(DueEnd::elsewhere);
}

// --- messages

// Reads the key's row, and sends its next message. One that has waited for a permit may be cancelled by now. The row
// is opened for a change, so that nothing is sent while the store could not record the result.
void Scheduler::look(Delivery& delivery) {
  keys::Due& due = delivery.due;
  const auto claim = [this, &delivery, &due](const keys::Seen& seen) {
    delivery.seen = seen;
    if (!due.message)
      due.message = service_.with_key(
          due.key, [&](keys::Table& table) { return table.claim(due.key, service_.now()); });
    return std::optional<keys::Change>();
  };
  const auto then = [this, &delivery, &due](const RowEdit::End& end) {
    if (!end) return delivery.finish(DueEnd::failed);
    if (!due.message) return delivery.release();
    if (!due.permits.empty() && !delivery.seen.has_message(due.message->id)) return delivery.finish();
    if (context_.adapter != nullptr && context_.adapter->owns(due.key))
      return context_.adapter->deliver(delivery);
    if (!due.message->is_alarm() && due.message->target.empty()) {
      report(
          due,
          {.cause = "it is the reminder of an actor", .remedy = "enable actors at this member, or cancel it"},
          false);
      return delivery.finish(DueEnd::failed);
    }
    due.message->receiver == due.key ? send_message(delivery) : take_permits(delivery);
  };
  delivery.row.start(due.key, RowEdit::Kind::change, claim, then, {.awaits_store = false, .rereads = false});
}

// The window is for this node's app, so a delivery to another member leaves it.
void Scheduler::take_permits(Delivery& delivery) {
  const std::string& receiver = delivery.due.message->receiver;
  const std::string member(place_of(context_, receiver).member.address);
  const bool is_local = member == context_.self_address;
  const keys::Destinations::Limit permits[] = {
      {"k" + receiver, limits::receiver_in_flight, limits::receiver_waiting},
      {"m" + member, limits::member_in_flight, limits::deliveries_waiting},
      {"", limits::members_in_flight, limits::deliveries_waiting}};
  using enum keys::Destinations::Taken;
  const auto taken = destinations_.take(delivery.due, std::span(permits).first(is_local ? 1 : 3));
  if (taken == waits) return delivery.release();
  if (taken == too_many_wait)
    return message_ended(delivery, {.cause = "too many messages wait for this or other receivers"});
  if (!is_local) delivery.leave_window();
  send_message(delivery);
}

// A message without a delay continues its sender's trace. Any other begins a trace that links to it.
void Scheduler::send_message(Delivery& delivery) {
  const keys::Message& message = *delivery.due.message;
  OwnRequest request{.method = "POST", .target = message.target};
  const std::string time = message.is_alarm() ? rfc3339(message.due) : "";
  if (message.is_alarm()) {
    const auto& app = context_.view->app_settings;
    request.target = app.alarm_path;
    request.field = {"Ringside-Alarm", time, http::Name::ringside_alarm};
    if (app.protocol == config::AppProtocol::h2c && is_grpc_method(app.alarm_path))
      std::tie(request.body, request.type) = std::pair(empty_grpc_message, "application/grpc");
  } else {
    std::tie(request.body, request.type) = std::pair(message.body->bytes(), message.body->type());
    if (message.keeps_order && !message.trace.empty())
      request.field = {"traceparent", message.trace, http::Name::traceparent};
  }
  delivery.seen = {};
  delivery.send(
      request, [this, &delivery](const OwnResult& result) { message_ended(delivery, result); },
      "ringside-attempts");
}

// Records the result in the outbox. The next message need not wait until a success is stored, because the receipt
// covers its loss.
void Scheduler::message_ended(Delivery& delivery, const OwnResult& result) {
  const keys::Due& due = delivery.due;
  const bool is_done = result.end == OwnResult::End::done;
  keys::Change change;
  switch (end_of_delivery(due.key, *due.message, result, [&] { return serves(due.key); })) {
    case DeliveryEnd::cancelled: return delivery.finish();
    case DeliveryEnd::cancelled_after_attempt:
      report(due,
             {.cause = "an attempt stored nothing, and the message was cancelled or erased meanwhile",
              .remedy = "a handler that erases its own key must set neither a value nor an alarm"},
             false);
      return delivery.finish();
    case DeliveryEnd::elsewhere: return delivery.finish(DueEnd::elsewhere);
    case DeliveryEnd::removed_by_turn: report(due, result, false); return delivery.finish();
    case DeliveryEnd::alarm_failed: report(due, result, false); return delivery.finish(DueEnd::failed);
    case DeliveryEnd::remove: change.delivered = due.message->id; break;
    case DeliveryEnd::record_failure: {
      const keys::Message next = after_failure(*due.message, result, service_.now().wall, context_.rng);
      change.messages = {{next.id, next}};
    }
  }
  report(due, result, !is_done && change.messages.front().message->is_dead());
  delivery.row.start(
      due.key, RowEdit::Kind::change, [change](const keys::Seen&) { return change; },
      [&delivery](const RowEdit::End& end) { delivery.finish(end ? DueEnd::goes_on : DueEnd::failed); },
      {.awaits_store = !is_done});
}

void Scheduler::report(const keys::Due& due, const OwnResult& result, bool is_dead) {
  auto& metrics = context_.metrics;
  const keys::Message& message = *due.message;
  if (result.end == OwnResult::End::done)
    return (message.is_alarm() ? metrics.alarms_sent : metrics.messages_delivered).add();
  (message.is_alarm() ? metrics.alarms_failed
   : is_dead          ? metrics.messages_dead
                      : metrics.messages_failed)
      .add();
  if (!(is_dead ? deaths_ : failures_).due(Clock::now())) return;
  const std::string_view remedy = result.remedy.empty() ? "see the app's log" : result.remedy;
  const std::string path = message.is_alarm() ? context_.view->app_settings.alarm_path
                                              : message.target.substr(0, message.target.find('?'));
  if (message.is_alarm())
    return obs::log(obs::Level::warn, "alarm_failed",
                    {{"key", due.key}, {"path", path}, {"cause", result.cause}, {"remedy", remedy}});
  obs::log(obs::Level::warn, is_dead ? "message_dead" : "message_failed",
           {{"key", due.key},
            {"receiver", message.receiver},
            {"path", path},
            {"cause", result.cause},
            {"remedy", remedy}});
}

// Asks the holder by HEAD /v1/state whether it still holds the key. If not, this node looks at the key itself.
void Scheduler::ask_holder(Delivery& delivery) {
  delivery.send({.method = "HEAD", .target = "/v1/state/", .of_state = true},
                [this, &delivery](const OwnResult&) {
                  delivery.finish(stays_elsewhere(delivery.due.key) ? DueEnd::elsewhere : DueEnd::goes_on);
                });
}

bool Scheduler::serves(std::string_view key) const {
  const keys::Place place = place_of(context_, key);
  if (place.rule == keys::Place::Rule::holder &&
      service_.holder(key, keys::StayUse::visit, Clock::now()).is_unannounced)
    return false;
  return place.member.address == context_.self_address && !place.awaits_handover &&
         !context_.view->awaits_lease &&
         (!service_.awaits_releases() || service_.former_owner_of(key).empty());
}

bool Scheduler::stays_elsewhere(std::string_view key) const {
  const keys::Place place = place_of(context_, key);
  return place.rule == keys::Place::Rule::holder && place.member.address != context_.self_address;
}

}  // namespace ringside::worker
