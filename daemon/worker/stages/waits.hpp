// Uses interim responses (Ringside-Waits) to tell the forwarding member what a request waits for.
//
// Any such response says that the request has waited long for its key. The forwarding member then excludes it
// from forward.in_flight and forward.in_flight_per_owner, so that a few slow keys do not block all others.
//
// The header's value is used to detect deadlocks (keys/deadlock.hpp). A call that an app sends while it
// serves another key's request (Ringside-Call-Chain) may end up waiting for that very request. A queued call
// waits for the request that holds its key's turn, and a running call waits for everything that its own calls
// wait for.
//
// A turn is the exclusive right to handle a request for a key. A stage is request middleware.
#pragma once

#include "daemon/base/text.hpp"
#include "daemon/key_service/key_service.hpp"
#include "daemon/worker/stages/app_slot.hpp"
#include "daemon/worker/state/state_fields.hpp"

namespace ringside::worker {

class WaitsStage final : public Stage {
 public:
  using Stage::Stage;

  // Starts the deadlock checks. TurnStage calls it when the request begins to wait for its key, or to run.
  void watch(std::uint64_t transaction_id) {
    if (request_.metadata.callers.empty()) return stop_watching();
    report_waits({});
    set_blocked(false);
    deadlock_check_->transaction_id = transaction_id;
    deadlock_check_->check_interval = limits::deadlock_check;
    deadlock_check_->is_in_deadlock = false;
    deadlock_check_->next_check.after(limits::deadlock_check);
  }

  void stop_watching() {
    if (!deadlock_check_) return;
    report_waits({});
    set_blocked(false);
    deadlock_check_.reset();
  }

  // Called for each 1xx response. Only another ringside can report what a call waits for. The same header
  // from the app is ignored.
  Next on_interim(http::ResponseHead& head) override {
    const auto waits = forwarding_.at_app() ? std::nullopt : http::find(head.fields, "ringside-waits");
    if (!waits) return Next::go;
    act(forward::CountAsQueued{});
    if (context_.key_service->gives_turns() && !request_.metadata.callers.empty())
      report_waits(std::string(*waits));
    return Next::stop;
  }

  // Called before a routing decision is carried out.
  [[gnu::always_inline]] Next on_action(const forward::Action& action) override {
    if (leaves_app(action)) stop_watching();
    if (!std::holds_alternative<forward::CountAsQueued>(action)) return Next::go;
    exchange_.attempt().mark_queued();
    if (request_.from_member && !std::exchange(has_reported_queue_, true)) send_waits();
    return Next::go;
  }

  // Called when the request has ended.
  void on_end() override {
    stop_watching();
    has_reported_queue_ = false;
  }

 private:
  // The deadlock checks of a call from one key's handler to another key. Kept until the call has a response.
  struct DeadlockCheck {
    net::Timer next_check;
    std::uint64_t transaction_id = 0;
    std::string reported_waits{};  // the Ringside-Waits value last reported to the caller's node
    int changes = 0;               // how often `reported_waits` has changed
    Duration check_interval{};
    bool is_in_deadlock = false;                  // the result of the last check
    std::optional<std::string> blocked_caller{};  // set if the call was waiting for its key at the last check
  };

  void check_for_deadlock() {
    keys::KeyService& service = *context_.key_service;
    const bool waits = forwarding_.is<forward::AwaitingKey>();
    const auto paths = waits ? awaited_turns() : service.waits_of(deadlock_check_->transaction_id);
    set_blocked(waits && !paths.empty());  // not if it only waits for its key's row
    if (waits && refuse_if_deadlocked(paths) == Next::stop) return;
    report_waits(write_waits(paths));
    // report_waits() stops after limits::deadlock_changes updates, so checks slow down once half of those are
    // used.
    const bool slows_down = deadlock_check_->changes > limits::deadlock_changes / 2;
    deadlock_check_->check_interval = std::min<Duration>(
        2 * deadlock_check_->check_interval,
        slows_down ? Duration(limits::deadlock_check_longest) : limits::deadlock_check_usual);
    deadlock_check_->next_check.after(deadlock_check_->is_in_deadlock ? limits::deadlock_check
                                                                      : deadlock_check_->check_interval);
  }

  // The request that has the key's turn may be waiting for one of the app's slots that is being kept free for calls.
  void set_blocked(bool is_blocked) {
    AppSlots* const slots = context_.app_queue->slots();
    std::optional<std::string>& caller = deadlock_check_->blocked_caller;
    if (slots == nullptr || is_blocked == caller.has_value()) return;
    if (is_blocked) caller = last_caller(request_.metadata.callers);
    slots->add_blocked_calls(*caller, is_blocked ? 1 : -1);
    if (!is_blocked) caller.reset();
  }

  // A call that comes back to the key of one of its callers needs no turn. It may still wait for the key's
  // row. Nor does a call wait for a turn that another thread has just given it.
  [[nodiscard]] keys::WaitPaths awaited_turns() const {
    auto paths = context_.key_service->waits_for(request_.key);
    const auto begins_in_own_chain = [this](const keys::WaitPath& path) {
      const std::uint64_t holder = path.front().transaction_id;
      return holder == deadlock_check_->transaction_id || keys::is_caller(holder, request_.metadata.callers);
    };
    if (std::ranges::any_of(paths, begins_in_own_chain)) paths.clear();
    return paths;
  }

  // Two consecutive checks must find the deadlock: a call that has just resumed may still seem to wait.
  Next refuse_if_deadlocked(const keys::WaitPaths& paths) {
    const auto deadlock = keys::find_deadlock(paths, request_.metadata.callers);
    if (!std::exchange(deadlock_check_->is_in_deadlock, deadlock.is_victim) || !deadlock.is_victim)
      return Next::go;
    std::string cycle = quote(deadlock.keys.front());
    for (const auto& key : deadlock.keys)
      if (&key != &deadlock.keys.front()) cycle += " waits for " + quote(key) + ", which";
    return answer({api::Code::deadlock, cycle + " waits for " + quote(deadlock.keys.front())});
  }

  // Reports the waits to the caller's node: the member that has forwarded the call, or else this node.
  void report_waits(std::string waits) {
    if (!deadlock_check_)
      deadlock_check_.reset(
          new DeadlockCheck{.next_check = net::Timer(context_.timers, [this] { check_for_deadlock(); })});
    if (deadlock_check_->reported_waits == waits ||
        (deadlock_check_->changes >= limits::deadlock_changes && !waits.empty()))
      return;
    ++deadlock_check_->changes;
    deadlock_check_->reported_waits = std::move(waits);
    if (request_.from_member) return send_waits();

    context_.key_service->set_waits(keys::last_transaction_id(request_.metadata.callers),
                                    reinterpret_cast<std::uintptr_t>(this),
                                    parse_waits(deadlock_check_->reported_waits));
  }

  void send_waits() {
    http::ResponseHead head;
    head.status = 102;
    head.fields.push_back({"Ringside-Waits",
                           deadlock_check_ ? deadlock_check_->reported_waits : std::string_view(),
                           http::Name::ringside});
    exchange_.downstream().send_interim(head);
  }

  std::unique_ptr<DeadlockCheck> deadlock_check_;
  bool has_reported_queue_ = false;  // the sender has been told that the request is queued
};

}  // namespace ringside::worker
