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

using keys::AlarmEnd;
using keys::Lane;

OwnResult result_of(const http::ResponseHead& head) {
  const auto error = http::find(head.fields, "ringside-error");
  const api::CodeRow* const problem = error ? api::find_row(*error) : nullptr;
  if (problem != nullptr &&
      (problem->code == api::Code::state_differs || problem->code == api::Code::not_owner))
    return {.end = OwnResult::End::stale, .cause = {}};
  if (error)
    return {.cause = std::string(*error),
            .remedy = "config/reference.md explains this error of ringside",
            .was_not_run = problem != nullptr && !problem->executed_maybe};
  if (head.status / 100 == 2) return {.end = OwnResult::End::done, .cause = {}};

  OwnResult failure{.cause = "status " + std::to_string(head.status)};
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

// Converts the grpc-status of a complete response to a result. An empty `status`: the response has none.
OwnResult result_of_grpc(std::string_view status) {
  if (status == "0") return {.end = OwnResult::End::done, .cause = {}};
  return {.cause = status.empty() ? "no grpc-status" : "grpc-status " + std::string(status)};
}

}  // namespace

// --- Delivery: sends the request for one due timer

void Delivery::send(OwnRequest request, std::function<void(const OwnResult&)> then, std::string_view field) {
  request.key = due.key;
  unsent_ = request.body;
  field_ = field;
  then_ = std::move(then);
  result_ = {};
  exchange_->start_from_node(request);
  more_body();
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

void Delivery::finish(AlarmEnd end) {
  if (lane_ == Lane::stored)
    scheduler_.service_.with_key(
        due.key, [&](keys::Table& table) { table.end_alarm(due.key, end, scheduler_.service_.now()); });
  scheduler_.windows_.of(lane_).end(slot_);
  scheduler_.spare_.push_back(this);
  scheduler_.run_soon();
}

// --- which timers are due

Scheduler::Scheduler(Context& context)
    : context_(context),
      service_(*context.key_service),
      windows_{{keys::SendWindow(limits::alarms_at_once, limits::alarms_slow),
                keys::SendWindow(limits::alarms_at_once, 0)}},
      next_poll_(context.timers, [this] { poll(); }),
      next_due_(context.timers, [this] { run(); }) {
  service_.on_sooner([this] { boost::asio::post(context_.io, [this] { run_soon(); }); });
  if (context.store != nullptr)
    context.store->on_alarms([this](std::vector<keys::Alarm> alarms) {
      boost::asio::post(context_.io, [this, alarms = std::move(alarms)] { add(alarms); });
    });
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
  if (context_.view->app.state == api::AppState::up) {
    const keys::Slices own = own_slices();
    std::map<keys::ServerId, keys::Slices> slices;
    for (std::size_t slice = 0; slice < keys::slice_count; ++slice)
      if (own[slice]) slices[service_.store.map[slice]].set(slice);
    for (const auto& [server, its] : slices) polls_.try_emplace(server);
    const Now now = service_.now();
    for (auto& [server, polls] : polls_) polls.tick(now, slices[server], service_.peek_due(Lane::stored));
  }
  read_pages();
}

void Scheduler::read_pages() {
  for (auto& [server, polls] : polls_) {
    auto scan = polls.next(service_.untried_alarms());
    if (!scan) continue;
    context_.store->scan_alarms(
        server, std::move(*scan), [this, id = server](store::Answer<keys::AlarmPage> result) {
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

void Scheduler::run() {
  if (on_idle_ && idle()) on_idle_();
  if (on_idle_) return;
  const Now now = service_.now();
  Instant wake_at = never;
  for (const Lane lane : keys::lanes) {
    const keys::SendWindow& window = windows_.of(lane);
    while (auto due = window.opens_at() <= now.steady ? service_.take_due(lane, now) : std::nullopt)
      deliver(lane, std::move(*due), now.steady);
    wake_at = std::min(wake_at, std::max(service_.next_due(lane), window.opens_at()));
  }
  if (wake_at != never) next_due_.at(wake_at);
  read_pages();

  if (const std::size_t slow = windows_.of(Lane::stored).slow(); slow > 0 && slow_.due(now.steady))
    obs::log(obs::Level::warn, "alarms_slow",
             {{"count", std::uint64_t{slow}},
              {"cause", "the app has not answered these within " + print_duration(limits::alarm_slow_time) +
                            ", so other alarms are late"},
              {"remedy", "let the handler answer sooner, and set another alarm for what is left"}});
}

void Scheduler::deliver(Lane lane, keys::Due due, Instant now) {
  if (spare_.empty()) spare_.push_back(&deliveries_.emplace_back(*this, context_));
  Delivery& delivery = *spare_.back();
  spare_.pop_back();
  delivery.due = std::move(due);
  delivery.lane_ = lane;
  delivery.slot_ = windows_.of(lane).begin(now);
  if (context_.adapter != nullptr && context_.adapter->owns(delivery.due.key))
    return context_.adapter->deliver(delivery);
  if (stays_elsewhere(delivery.due.key)) return ask_holder(delivery);
  send_alarm(delivery);
}

// --- alarms

void Scheduler::send_alarm(Delivery& delivery) {
  const auto& app = context_.view->app_settings;
  const bool is_grpc = app.protocol == config::AppProtocol::h2c && is_grpc_method(app.alarm_path);
  delivery.send({.method = "POST",
                 .target = app.alarm_path,
                 .body = is_grpc ? empty_grpc_message : std::string_view(),
                 .is_grpc = is_grpc,
                 .alarm = delivery.due.alarm},
                [this, &delivery](const OwnResult& result) { alarm_ended(delivery, result); });
}

void Scheduler::alarm_ended(Delivery& delivery, const OwnResult& result) {
  if (result.end == OwnResult::End::stale)  // the app has not received the alarm
    return stays_elsewhere(delivery.due.key) ? ask_holder(delivery) : delivery.finish();
  const bool failed = result.end == OwnResult::End::failed;
  (failed ? context_.metrics.alarms_failed : context_.metrics.alarms_sent).add();
  if (failed && failures_.due(Clock::now()))
    obs::log(obs::Level::warn, "alarm_failed",
             {{"key", delivery.due.key},
              {"path", context_.view->app_settings.alarm_path},
              {"cause", result.cause},
              {"remedy", result.remedy.empty() ? "see the app's log" : result.remedy}});
  delivery.finish(failed ? AlarmEnd::failed : AlarmEnd::over);
}

// Asks the holder by HEAD /v1/state whether it still holds the key. If not, this node sends the alarm itself.
void Scheduler::ask_holder(Delivery& delivery) {
  delivery.send({.method = "HEAD", .target = "/v1/state/", .of_state = true},
                [this, &delivery](const OwnResult&) {
                  delivery.finish(stays_elsewhere(delivery.due.key) ? AlarmEnd::over : AlarmEnd::again);
                });
}

bool Scheduler::stays_elsewhere(std::string_view key) const {
  const keys::Place place = place_of(context_, key);
  return place.rule == keys::Place::Rule::holder && place.member.address != context_.self_address;
}

}  // namespace ringside::worker
