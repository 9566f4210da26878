#include "daemon/worker/dapr/actor_callbacks.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>
#include <string>
#include <utility>
#include <variant>

#include "daemon/base/hex.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/worker/dapr/actor_document.hpp"
#include "daemon/worker/dapr/hosts.hpp"
#include "daemon/worker/request/exchange_handle.hpp"

namespace ringside::worker {

// One request to the app. Calls are reused to avoid allocations per request.
class ActorCallbacks::Call final : public Downstream {
 public:
  explicit Call(ActorCallbacks& all) : all_(all), document_(all.context_), exchange_(all.context_, *this) {}

  void carry_out(dapr::Actors::Due due) {
    const dapr::ActorName actor = dapr::actor_of(due.key).value_or(dapr::ActorName());
    const bool deactivates = !due.timer && !due.activates;
    target_ = path_of(actor);
    body_.clear();
    if (due.timer) {
      target_ += "/method/timer/" + http::percent_encode(due.timer->name);
      body_ = timer_call(due.timer->registration);
    } else if (due.activates) {
      // An SDK creates the instance before it looks up the method.
      target_ += "/method/RingsideActivate";
      body_ = "{}";
    }
    key_ = due.key;
    const std::uint64_t number = due.number;
    what_ = std::move(due);
    ask({.key = key_,
         .method = deactivates ? "DELETE" : "PUT",
         .target = target_,
         .pinned = true,
         .due = number});
  }

  // Reads the document first, to find the reminder that is due at the alarm's time.
  void remind(state::Alarm alarm) {
    key_ = alarm.key;
    what_ = std::move(alarm);
    reminder_.reset();
    following_.reset();
    document_.read(
        key_,
        [this](const state::Seen& seen) {
          reminder_.reset();
          const auto document = document_in(seen);
          const auto* const next = document ? document->next_reminder() : nullptr;
          if (next != nullptr && next->due() == std::get<state::Alarm>(what_).due) reminder_ = *next;
          return std::optional<state::Change>();
        },
        [this](ActorDocument::End end) {
          if (reminder_ && hosts_actor(*all_.context_.view, key_)) return send_reminder();
          document_ended(end);
        });
  }

  void cut(Cut what) { exchange_->cut(what); }

  [[nodiscard]] const OwnResult& result() const { return result_; }
  [[nodiscard]] bool must_repeat() const { return must_repeat_; }
  [[nodiscard]] std::optional<WallTime> following() const { return following_; }
  [[nodiscard]] const std::string& key() const { return key_; }
  [[nodiscard]] const std::string& target() const { return target_; }
  [[nodiscard]] const dapr::Actors::Due* due() const { return std::get_if<dapr::Actors::Due>(&what_); }
  [[nodiscard]] dapr::Actors::End end() const {
    using End = dapr::Actors::End;
    return must_repeat_ ? End::undelivered : cancelled_ ? End::cancelled : End::over;
  }

  // After the app's response to a reminder, stores the next due time. True: finish() is called again.
  [[nodiscard]] bool settle_reminder() {
    if (!reminder_ || result_.end == OwnResult::End::is_void || must_repeat_) return false;
    const dapr::Reminder reminder = *std::exchange(reminder_, std::nullopt);
    const bool good = result_.end == OwnResult::End::done;
    document_.change(
        key_,
        [this, reminder, good](const state::Seen& seen) -> std::optional<state::Change> {
          auto document = document_in(seen);
          const WallTime now = net::wall_now();
          if (!document || !document->called(reminder, good, now)) return std::nullopt;
          if (good && cancelled_) document->remove_reminder(reminder.name);
          auto change = change_to(*document, now);
          following_ = change.alarm == reminder.due() ? change.alarm : std::nullopt;
          return change;
        },
        [this](ActorDocument::End end) { document_ended(end); });
    return true;
  }

  void send_continue() override { more_body(); }
  void send_interim(const http::ResponseHead&) override {}
  void send_reply(const http::ResponseHead& head, bool end) override {
    result_ = result_of(head);
    // The failure policy counts only attempts that the app may have got.
    must_repeat_ = result_.end == OwnResult::End::failed &&
                   http::find(head.fields, http::Name::ringside_executed) == "no";
    cancelled_ = http::find(head.fields, "x-daprremindercancel") == "true";
    if (end) finish();
  }
  void send_reply_body(std::string_view) override {}
  void send_reply_end(const http::Trailers&) override { finish(); }
  void abort_reply() override { finish(); }
  [[nodiscard]] std::size_t reply_backlog() const override { return 0; }
  void more_body() override {
    while (body_sent_ < body_.size()) {
      const std::size_t count = std::min(exchange_->body_room(), body_.size() - body_sent_);
      if (count == 0) return;
      exchange_->body(std::string_view(body_).substr(std::exchange(body_sent_, body_sent_ + count), count));
    }
    if (!exchange_->body_finished()) exchange_->body_end({});
  }

 private:
  void send_reminder() {
    const dapr::ActorName actor = dapr::actor_of(key_).value_or(dapr::ActorName());
    target_ = path_of(actor) + "/method/remind/" + http::percent_encode(reminder_->name);
    body_ = reminder_call(*reminder_);
    const auto host = host_of_actor(*all_.context_.view, key_);
    ask({.key = key_,
         .method = "PUT",
         .target = target_,
         .alarm = std::get<state::Alarm>(what_).due,
         .pinned = host && !host->owns_key,
         // The timeout is the whole turn; a shorter one would repeat a reminder whose handler succeeds.
         .timeout = dapr::turn_factor * all_.context_.config.forward.timeout});
  }

  void ask(OwnRequest request) {
    result_ = {};
    must_repeat_ = false;
    cancelled_ = false;
    body_sent_ = 0;
    chain_ = hex(all_.context_.rng.next(), 16);
    request.chain = chain_;
    request.body = body_.size();
    exchange_->start_from_node(request);
    if (!body_.empty() && exchange_->active()) more_body();
  }

  // Ends the call after a document access: there was no reminder to send, or storing its next time has ended.
  void document_ended(ActorDocument::End end) {
    result_.end = OwnResult::End::is_void;
    must_repeat_ = end != ActorDocument::End::done;
    finish();
  }

  // Deferred, because the exchange is still ending its response.
  void finish() {
    if (all_.ended_.empty()) boost::asio::post(all_.context_.io, [&all = all_] { all.end_calls(); });
    all_.ended_.push_back(this);
  }

  ActorCallbacks& all_;
  std::variant<dapr::Actors::Due, state::Alarm> what_;
  std::string key_, target_, body_, chain_;
  std::size_t body_sent_ = 0;
  OwnResult result_;
  bool must_repeat_ =
      false;  // it has not reached the app, or a reminder's document could not be read or written
  bool cancelled_ = false;  // by the app
  std::optional<dapr::Reminder> reminder_;
  // Set if another reminder is due at the same time. The row's alarm is then unchanged and is not announced.
  std::optional<WallTime> following_;
  ActorDocument document_;
  ExchangeHandle exchange_;
};

ActorCallbacks::ActorCallbacks(Context& context, ActorService& service)
    : context_(context),
      service_(service),
      history_(context),
      reminders_(limits::alarms_at_once),
      timer_(context.timers, [this] { go_on(); }) {
  service.on_sooner([this, &io = context.io] { boost::asio::post(io, [this] { go_on(); }); });
}

// Other workers and the control thread may use the service after this worker has ended.
ActorCallbacks::~ActorCallbacks() {
  service_.on_sooner(nullptr);
}

void ActorCallbacks::cut(Cut what) {
  for (const auto& call : calls_) call->cut(what);
}

void ActorCallbacks::remind(const state::Alarm& alarm) {
  if (hosts_actor(*context_.view, alarm.key)) reminders_.add(alarm.key, alarm.due);
}

ActorCallbacks::Call& ActorCallbacks::free_call() {
  if (idle_.empty()) {
    calls_.push_back(std::make_unique<Call>(*this));
    idle_.push_back(calls_.back().get());
  }
  Call& call = *idle_.back();
  idle_.pop_back();
  return call;
}

void ActorCallbacks::go_on() {
  if (on_idle_) return;
  const Now now = net::now();
  while (auto alarm = reminders_.next(now.wall)) free_call().remind(std::move(*alarm));
  while (auto due = service_.use([now](dapr::Actors& actors) { return actors.next(now); }))
    free_call().carry_out(std::move(*due));
  Instant next = service_.wake_at();
  if (const WallTime reminder = reminders_.wake_at(); reminder != WallTime::max())
    next = std::min<Instant>(next, now.steady + (reminder - now.wall));
  if (next == never)
    timer_.cancel();
  else
    timer_.at(next);
}

void ActorCallbacks::end_calls() {
  const Now now = net::now();
  for (Call* const call : std::exchange(ended_, {})) {
    // An activation gets an error by design, and a request that has not reached the app is retried.
    const bool expects_error = call->due() != nullptr && (call->due()->activates || call->must_repeat());
    const bool failed = call->result().end == OwnResult::End::failed && !expects_error;
    if (failed && failures_.due(Clock::now()))
      obs::log(obs::Level::warn, "actor_callback_failed",
               {{"path", call->target()}, {"cause", call->result().cause}});
    if (const dapr::Actors::Due* const due = call->due()) {
      service_.use([&](dapr::Actors& actors) { actors.ended(*due, call->end(), now); });
    } else {
      if (call->settle_reminder()) continue;
      reminders_.ended(call->key(),
                       call->must_repeat() ? state::Alarms::End::failed : state::Alarms::End::over, now.wall);
      if (const auto following = call->following()) reminders_.add(call->key(), *following);
    }
    idle_.push_back(call);
  }
  if (on_idle_ && idle()) on_idle_();
  go_on();
}

}  // namespace ringside::worker
