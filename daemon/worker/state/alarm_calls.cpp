#include "daemon/worker/state/alarm_calls.hpp"

#include <boost/asio/post.hpp>
#include <string>
#include <string_view>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/dapr/actor_name.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/worker/dapr/actor_callbacks.hpp"
#include "daemon/worker/held_keys.hpp"
#include "daemon/worker/request/cluster.hpp"
#include "daemon/worker/request/exchange_handle.hpp"
#include "daemon/worker/request/grpc.hpp"

namespace ringside::worker {

// One alarm request to the app. Calls are reused to avoid allocations per request.
class AlarmCalls::Call final : public Downstream {
 public:
  explicit Call(AlarmCalls& all) : all_(all), exchange_(all.context_, *this) {}

  void start(state::Alarm alarm) {
    alarm_ = std::move(alarm);
    result_ = {};
    if (all_.is_elsewhere(alarm_.key)) return ask_holder();
    asks_holder_ = false;
    const auto& app = all_.context_.view->app_settings;
    const bool is_grpc = app.protocol == config::AppProtocol::h2c && is_grpc_method(app.alarm_path);
    body_ = is_grpc ? empty_grpc_message : std::string_view();
    exchange_->start_from_node({.key = alarm_.key,
                                .method = "POST",
                                .target = app.alarm_path,
                                .alarm = alarm_.due,
                                .body = body_.size(),
                                .is_grpc = is_grpc});
    more_body();
  }
  // Sends a HEAD of /v1/state. If the holder refuses it, this node forgets the holder.
  void ask_holder() {
    asks_holder_ = true;
    body_ = {};
    exchange_->start_from_node(
        {.key = alarm_.key, .method = "HEAD", .target = "/v1/state/", .of_state = true});
  }
  void cut(Cut what) { exchange_->cut(what); }

  [[nodiscard]] const std::string& key() const { return alarm_.key; }
  [[nodiscard]] bool asks_holder() const { return asks_holder_; }
  [[nodiscard]] const OwnResult& result() const { return result_; }

  void send_continue() override {}
  void send_interim(const http::ResponseHead&) override {}
  void send_reply(const http::ResponseHead& head, bool end) override {
    result_ = result_of(head);
    awaits_status_ = result_.end == OwnResult::End::done && is_grpc(head.fields);
    if (awaits_status_) result_ = end ? result_of_grpc(grpc_status_of(head, {})) : OwnResult{};
    if (end) finish();
  }
  void send_reply_body(std::string_view) override {}
  void send_reply_end(const http::Trailers& trailers) override {
    if (awaits_status_) result_ = result_of_grpc(grpc_status_of({}, trailers));
    finish();
  }
  void abort_reply() override { finish(); }
  [[nodiscard]] std::size_t reply_backlog() const override { return 0; }
  void more_body() override {
    if (body_.empty() || exchange_->body_room() < body_.size()) return;
    exchange_->body(std::exchange(body_, {}));
    exchange_->body_end({});
  }

 private:
  // Deferred, because the exchange is still ending its response.
  void finish() {
    if (all_.ended_.empty()) boost::asio::post(all_.context_.io, [&all = all_] { all.end_calls(); });
    all_.ended_.push_back(this);
  }

  AlarmCalls& all_;
  state::Alarm alarm_;
  std::string_view body_;  // the part that is not sent yet
  OwnResult result_;
  bool awaits_status_ = false;  // the response is a gRPC response
  bool asks_holder_ = false;
  ExchangeHandle exchange_;
};

AlarmCalls::AlarmCalls(Context& context, StateService& service, ActorCallbacks* actors)
    : context_(context),
      service_(service),
      actors_(actors),
      alarms_(limits::alarms_at_once),
      next_look_(context.timers, [this] { look(); }),
      next_alarm_(context.timers, [this] { send(); }) {
  service.on_alarms([this, &io = context.io](std::vector<state::Alarm> soon) {
    boost::asio::post(io, [this, soon = std::move(soon)] {
      take(soon);
      send();
    });
  });
}

AlarmCalls::~AlarmCalls() = default;

void AlarmCalls::cut(Cut what) {
  for (const auto& call : calls_) call->cut(what);
}

// --- which are due

void AlarmCalls::look() {
  next_look_.after(limits::alarm_look);
  if (queries_ > 0) return;  // polls of a slow store must not pile up
  more_.reset();
  if (context_.view->app.state == api::AppState::up) ask({}, net::wall_now() + limits::alarm_ahead);
}

void AlarmCalls::ask(state::Alarm after, WallTime until) {
  ++queries_;
  service_.poll_alarms(std::move(after), until,
                       [this, until, &io = context_.io](store::Answer<std::vector<state::Alarm>> found) {
                         boost::asio::post(io, [this, until, found = std::move(found)] {
                           --queries_;
                           if (!found) return;  // the service logs it; the next poll retries
                           take(*found);
                           send();
                           if (found->size() < limits::alarm_page) return;
                           more_ = {found->back(), until};
                           ask_for_more();
                         });
                       });
}

void AlarmCalls::ask_for_more() {
  const std::size_t known = alarms_.size() + (actors_ == nullptr ? 0 : actors_->reminders_known());
  if (!more_ || known >= limits::alarms_known) return;
  const auto [after, until] = *std::exchange(more_, std::nullopt);
  ask(after, until);
}

void AlarmCalls::take(const std::vector<state::Alarm>& found) {
  for (const auto& alarm : found) {
    if (actors_ != nullptr && dapr::is_actor(alarm.key))
      actors_->remind(alarm);
    else if (is_ours(alarm.key))
      alarms_.add(alarm.key, alarm.due);
  }
  if (actors_ != nullptr) actors_->go_on();
}

bool AlarmCalls::is_ours(std::string_view key) const {
  const ring::Snapshot& ring = *context_.view->ring;
  const auto owner = ring.owner(key);
  if (owner && ring.server(*owner).address == context_.self_address) return true;
  return context_.held_keys->peek(key, Clock::now()).here;
}

bool AlarmCalls::is_elsewhere(std::string_view key) const {
  return stays_elsewhere(context_, key);
}

// --- to the app

void AlarmCalls::send() {
  const WallTime now = net::wall_now();
  while (auto alarm = alarms_.next(now)) {
    if (idle_.empty()) {
      calls_.push_back(std::make_unique<Call>(*this));
      idle_.push_back(calls_.back().get());
    }
    Call* const call = idle_.back();
    idle_.pop_back();
    call->start(std::move(*alarm));
  }
  report_slow();
  const WallTime wake = alarms_.wake_at();
  if (wake != WallTime::max()) next_alarm_.after(wake - now);
}

void AlarmCalls::report_slow() {
  if (alarms_.slow() == 0 || !slow_.due(Clock::now())) return;
  obs::log(obs::Level::warn, "alarms_slow",
           {{"count", std::uint64_t{alarms_.slow()}},
            {"cause", "the app has not answered these within " + print_duration(limits::alarm_slow_time) +
                          ", so other alarms are late"},
            {"remedy", "let the handler answer sooner, and set another alarm for what is left"}});
}

void AlarmCalls::end_calls() {
  const WallTime now = net::wall_now();
  for (Call* const call : std::exchange(ended_, {})) {
    if (call->asks_holder()) {
      using End = state::Alarms::End;
      alarms_.ended(call->key(), is_elsewhere(call->key()) ? End::over : End::again, now);
      idle_.push_back(call);
      continue;
    }
    if (call->result().end == OwnResult::End::is_void && is_elsewhere(call->key())) {
      call->ask_holder();
      continue;
    }
    const bool failed = call->result().end == OwnResult::End::failed;
    if (call->result().end != OwnResult::End::is_void)  // otherwise the app did not receive it
      (failed ? context_.metrics.alarms_failed : context_.metrics.alarms_sent).add();
    if (failed && failures_.due(Clock::now()))
      obs::log(obs::Level::warn, "alarm_failed",
               {{"key", call->key()},
                {"path", context_.view->app_settings.alarm_path},
                {"cause", call->result().cause},
                {"remedy", call->result().remedy.empty() ? "see the app's log" : call->result().remedy}});
    alarms_.ended(call->key(), failed ? state::Alarms::End::failed : state::Alarms::End::over, now);
    idle_.push_back(call);
  }
  send();
  ask_for_more();
}

}  // namespace ringside::worker
