// Sends ringside's own requests to Dapr actors: reminders, timers and deactivations. A delivery is one
// attempt to send such a request. A turn is the exclusive right to handle a request for an actor. An actor's
// document is the stored value with its state and the names of its reminders, which are themselves stored as
// delayed messages.
#include "daemon/dapr/service/sidecar.hpp"

#include "daemon/dapr/service/dapr_request.hpp"
#include "daemon/dapr/service/stages.hpp"

namespace ringside::dapr {
namespace {

// How long a deactivation waits for one of the app's concurrency slots. This is enough for a typical call to
// finish. If none finishes, the handlers in all slots, including the reserve, may be waiting for this very
// actor. The actor then moves without being deactivated.
constexpr Millis deactivation_slot_wait = std::chrono::seconds(10);

std::string path_of_key(std::string_view key) {
  return path_of(actor_of(key).value_or(ActorName()));
}

bool was_cancelled(const messages::OwnResult& result) {
  return result.field == "true";
}

}  // namespace

// Returns where an actor's key is served. nullopt tells the caller to place the key like any ordinary key.
std::optional<ownership::Place> Sidecar::place(std::string_view key) const {
  if (!is_actor(key)) return std::nullopt;
  const ownership::Place place = place_of_actor(*context.view, key);
  return service.is_on() || place.rule == ownership::Place::Rule::host ? std::optional(place) : std::nullopt;
}

std::unique_ptr<AdapterRequest> Sidecar::make_request(Downstream& client) {
  return std::make_unique<DaprRequest>(*this, client);
}

// DestinationStage also acts at members that only pass the request on: it refuses a call if no member hosts
// the actor.
void Sidecar::choose_stages(FeatureStages& stages) {
  using enum FeatureStages::Position;
  stages.add<DestinationStage>(after_routing, *this, stages.turn_stage());
  if (stages.has_turn()) stages.add<InstanceStage>(in_turn, service, stages.turn_stage());
}

// Invalidates the actor's instance before its state is erased, and schedules its deactivation. Otherwise the
// app could save its cached copy again.
void Sidecar::on_erase(std::string_view key) {
  if (owns(key)) service.use(key, [key](Actors& actors) { actors.erase_state(key, Clock::now()); });
}

// --- this node's own requests

void Sidecar::deliver(messages::Delivery& delivery) {
  if (const auto* due = std::any_cast<Actors::Due>(&delivery.due.what)) return send_timer(delivery, *due);
  const auto document = document_in(delivery.snapshot);
  const auto reminder = reminder_in(*delivery.due.message);
  if (document && reminder && std::ranges::count(document->reminders, *reminder) > 0)
    return send_reminder(delivery, *reminder);
  // Either the document contains complete reminders (from an import) that must now be converted to messages,
  // or it no longer lists this reminder. Rewriting the document handles both cases.
  edit_document(delivery, [](Document&, WallTime) {});
}

// Sends one of this node's own requests to an actor. Each starts a new call chain (Dapr-Reentrancy-Id).
void Sidecar::call_actor(messages::Delivery& delivery, OwnRequest request, const std::string& path,
                         std::function<void(const messages::OwnResult&)> then) {
  const std::string chain = hex(context.rng.next(), 16);
  request.target = path;
  request.body = delivery.body;
  if (!request.body.empty()) request.type = "application/json";
  request.fields[0] = {"Dapr-Reentrancy-Id", chain};
  delivery.send(request, std::move(then), "x-daprremindercancel");
}

void Sidecar::warn_if_failed(const std::string& path, const messages::OwnResult& result) {
  if (result.end == messages::OwnResult::End::failed && failure_log_throttle_.due(Clock::now()))
    obs::log(obs::Level::warn, "actor_callback_failed", {{"path", path}, {"cause", result.cause}});
}

void Sidecar::send_timer(messages::Delivery& delivery, const Actors::Due& due) {
  std::string path = path_of_key(due.key);
  delivery.body.clear();
  if (due.timer) {
    path += "/method/timer/" + http::percent_encode(due.timer->name);
    delivery.body = timer_call(due.timer->registration);
  } else if (due.activates) {
    path += "/method/RingsideActivate";  // an SDK creates the instance before it looks up the method
    delivery.body = "{}";
  }
  const OwnRequest request{.method = due.timer || due.activates ? "PUT" : "DELETE",
                           .timer = due.number,
                           .slot_wait = due.timer ? Millis() : deactivation_slot_wait,
                           .here_only = true};
  call_actor(delivery, request, path, [this, &delivery, &due, path](const messages::OwnResult& result) {
    // Two kinds of failure need no warning: RingsideActivate is not a real method, and an undelivered call is
    // retried. The exception is a deactivation that found the app too busy, because the actor's next host
    // doesn't wait for the retry.
    if (!due.activates &&
        (!result.was_not_run() || (result.outcome == messages::OwnResult::Outcome::busy && !due.timer)))
      warn_if_failed(path, result);
    using End = Actors::End;
    const End end = result.was_not_run()    ? End::undelivered
                    : was_cancelled(result) ? End::cancelled
                                            : End::over;
    service.use(due.key, [&](Actors& actors) { actors.on_due_ended(due, end, context.key_service->now()); });
    delivery.finish();
  });
}

// Calls the reminder. If app crashes have used up the attempts that its failure policy allows, skips ahead to
// its next scheduled time instead.
void Sidecar::send_reminder(messages::Delivery& delivery, const Reminder& reminder) {
  const std::int64_t crashes = delivery.due.message->attempts.crashes, most = reminder.policy.attempts;
  if (crashes > 0 && most > 0 && reminder.failures + crashes >= most)
    return edit_document(delivery, [reminder](Document& document, WallTime now) {
      document.record_reminder_call(reminder, true, now);
    });
  const std::string path =
      path_of_key(delivery.due.key) + "/method/remind/" + http::percent_encode(reminder.name);
  delivery.body = reminder_call(reminder);
  const OwnRequest request{
      .method = "PUT",
      // Waits as long as an actor's turn may last. An earlier timeout would repeat a call that is only slow.
      .timeout = turn_factor * context.config.forward.timeout};
  call_actor(delivery, request, path, [this, &delivery, reminder, path](const messages::OwnResult& result) {
    warn_if_failed(path, result);
    // An attempt that certainly did not reach the app doesn't count against the reminder's failure policy.
    // Neither does an app crash, unless a retry that runs alone shows that this reminder caused it.
    if (result.end == messages::OwnResult::End::stale) return delivery.finish();
    if (result.was_not_run() || result.end == messages::OwnResult::End::moved ||
        result.outcome == messages::OwnResult::Outcome::app_ended)
      return delivery.finish(result);
    edit_document(delivery, [reminder, result](Document& document, WallTime now) {
      const bool succeeded = result.end == messages::OwnResult::End::done;
      if (document.record_reminder_call(reminder, succeeded, now) && succeeded && was_cancelled(result))
        document.remove_reminder(reminder.name);
    });
  });
}

// Applies `edit` to the actor's document, marks the delivery's message as delivered in the same write, and
// finishes the delivery.
void Sidecar::edit_document(messages::Delivery& delivery, std::function<void(Document&, WallTime)> edit) {
  const auto change = [this, &due = delivery.due, edit](const keys::StateSnapshot& snapshot) {
    keys::Change result;
    if (auto document = document_in(snapshot)) {
      const WallTime now = context.key_service->now().wall;
      edit(*document, now);
      result = change_to(std::move(*document), due.key, snapshot, now, context.rng);
    }
    result.delivered = due.message->id;
    return result;
  };
  delivery.row.start(delivery.due.key, RowEdit::Kind::change, change, [&delivery](const RowEdit::End& end) {
    delivery.finish(end ? messages::DueEnd::goes_on : messages::DueEnd::failed);
  });
}

}  // namespace ringside::dapr
