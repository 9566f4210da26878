// Serves Dapr's requests for an actor's state, reminders and timers. An actor's document is the stored value
// that holds its state and reminders, and its host is the member whose app runs it.
#include "daemon/dapr/service/actor_storage.hpp"

#include <algorithm>
#include <utility>

namespace ringside::dapr {
namespace {

std::string not_actor_state_message(const std::string& key) {
  return "the value of the key " + key + " is not actor state; remove it with `ringside state rm`";
}

}  // namespace

using api::Code;

void ActorStorage::start(const IncomingRequest& request, bool end) {
  const http::RequestHead& head = request.http();
  method_ = head.method;
  key_ = request.key;
  body_.clear();
  response_body_.clear();
  error_.reset();
  target_ = read_target(head.target);
  const auto type = http::find(head.fields, http::Name::content_type);
  encoding_ = type == message_type ? Encoding::message : Encoding::json;
  if (end) dispatch();
}

void ActorStorage::send_body(std::string_view data) {
  if (!is_active()) return;
  const auto most = static_cast<std::size_t>(context_.config.state.value_max);
  if (body_.size() + data.size() > 2 * most) {  // twice the limit, as JSON escapes enlarge a value
    if (target_.what == What::state) invalidate_actor();
    return refuse({.code = Code::state_too_large,
                   .detail = "the request has more than " + std::to_string(2 * most) +
                             " bytes, which is twice state.value_max"});
  }
  body_.append(data);
}

void ActorStorage::send_end(const http::Trailers&) {
  if (is_active() && !is_replying()) dispatch();
}

void ActorStorage::cancel() {
  row_edit_.cancel();
  if (std::exchange(is_saving_, false)) invalidate_actor();
}

// Deactivates the actor when a save is not confirmed, so that the app drops the unsaved state from its cache.
void ActorStorage::invalidate_actor() {
  sidecar_.service.use(key_, [this](Actors& actors) { actors.invalidate(key_, Clock::now()); });
}

void ActorStorage::dispatch() {
  const bool reads = method_ == "GET" || method_ == "HEAD", removes = method_ == "DELETE";
  const bool writes = method_ == "POST" || method_ == "PUT";
  switch (target_.what) {
    case What::state:
      if (reads && !target_.name.empty())
        return start_row_edit(RowEdit::Kind::read, &ActorStorage::read_value);
      if (writes && target_.name.empty()) return start_state_transaction();
      break;
    case What::reminder:
      if (reads) return start_row_edit(RowEdit::Kind::read, &ActorStorage::read_reminder);
      if (writes) return register_timer_or_reminder();
      if (removes) return start_row_edit(RowEdit::Kind::change, &ActorStorage::remove_reminder);
      break;
    case What::timer:
      if (writes) return register_timer_or_reminder();
      if (!removes) break;
      sidecar_.service.use(key_, [this](Actors& actors) { actors.remove_timer(key_, target_.name); });
      return reply_with(204, {});
    case What::call:
    case What::invoke:
    case What::health:
    case What::metadata:
    case What::unsupported_api:
    case What::unknown: break;
  }
  reply_error({.status = 405, .code = malformed, .message = "this path does not support " + method_});
}

// Runs `edit` on the actor's row. As in Dapr, any member can read any actor's state, but only the actor's
// host may trust its cached copy.
void ActorStorage::start_row_edit(RowEdit::Kind kind, Edit edit) {
  const ownership::Place place = place_of_actor(*context_.view, key_);
  const bool is_host = place.member.address == context_.self_address && !place.awaits_handover;
  row_edit_.start(
      key_, kind,
      [this, edit](const keys::StateSnapshot& snapshot) {
        error_.reset();
        auto change = (this->*edit)(snapshot);
        scope_.result->has_changed = change ? std::nullopt : std::optional(false);
        return change;
      },
      [this](const RowEdit::End& end) { on_edit_done(end); }, {.call = call_id(), .trusts_cache = is_host});
}

std::optional<keys::Change> ActorStorage::fail_edit(std::string why) {
  error_ = {.code = error_code(target_.what, method_), .message = std::move(why)};
  return std::nullopt;
}

// Returns the change that stores `document`, or fails if the document grows beyond state.value_max. A
// document that is already too large, for example after an import, may still shrink or keep its size.
std::optional<keys::Change> ActorStorage::change_within_limit(const Document& document,
                                                              const keys::StateSnapshot& snapshot) {
  auto change = change_to(document, key_, snapshot, context_.key_service->now().wall, context_.rng);
  const auto size = [](const keys::ValuePtr& value) { return value == nullptr ? 0 : value->bytes().size(); };
  const auto most = static_cast<std::size_t>(context_.config.state.value_max);
  if (size(*change.value) <= std::max(most, size(snapshot.value))) return change;
  return fail_edit("the actor's state and the names of its reminders would have more than " +
                   std::to_string(most) + " bytes (state.value_max)");
}

void ActorStorage::on_edit_done(const RowEdit::End& end) {
  if (std::exchange(is_saving_, false)) {
    if (end && !error_)
      sidecar_.service.use(key_, [this](Actors& actors) { actors.end_save(key_, stamp_); });
    else
      invalidate_actor();
  }
  if (!end) return refuse(end.error());
  if (!scope_.result->has_changed.has_value()) *scope_.result = {.version = end->number, .has_changed = true};
  if (error_ && !row_edit_.earlier()) return reply_error(*error_);
  const int status = response_body_.empty() ? 204 : 200;
  reply_with(status, std::move(response_body_));
}

// --- the state

std::optional<keys::Change> ActorStorage::read_value(const keys::StateSnapshot& snapshot) {
  response_body_.clear();
  if (snapshot.value == nullptr) return std::nullopt;
  const auto found = find_value(snapshot.value->bytes(), target_.name, context_.key_service->now().wall);
  if (snapshot.value->type() != document_type || !found.readable)
    return fail_edit(not_actor_state_message(key_));
  if (found.value) response_body_ = *found.value;
  return std::nullopt;
}

void ActorStorage::start_state_transaction() {
  auto operations = read_operations(body_, encoding_);
  if (!operations) return reply_error(operations.error());
  if (!sidecar_.service.use(key_, [this](Actors& actors) { return actors.is_active(key_); }))
    return reply_error({.status = 400,
                        .code = not_active,
                        .message = "the actor " + key_ + " is not active at " + context_.view->name +
                                   "; its state can only be changed on the member where it is active"});
  if (operations->empty()) return reply_with(204, {});
  operations_ = std::move(*operations);
  is_saving_ = true;
  start_row_edit(RowEdit::Kind::change, &ActorStorage::save_state);
}

std::optional<keys::Change> ActorStorage::save_state(const keys::StateSnapshot& snapshot) {
  auto document = document_in(snapshot);
  if (!document) return fail_edit(not_actor_state_message(key_));
  const std::uint64_t before = document->stamp;
  document->apply(operations_, context_.key_service->now().wall, context_.rng.next() | 1);
  stamp_ = document->stamp;
  auto change = change_within_limit(*document, snapshot);
  if (!change) return std::nullopt;
  const bool is_cache_current = sidecar_.service.use(key_, [&](Actors& actors) {
    const bool known = actors.is_cache_current(key_, before);
    if (known) actors.begin_save(key_, before, stamp_);
    return known;
  });
  if (!is_cache_current)
    return fail_edit(
        "another member or an erasure changed the actor's state, an earlier save failed, or a call timed "
        "out; the actor will be reactivated");
  return change;
}

// --- reminders and timers

void ActorStorage::register_timer_or_reminder() {
  const bool timer = target_.what == What::timer;
  auto registration = read_registration(body_, encoding_, timer ? Registered::timer : Registered::reminder);
  if (!registration) return reply_error(registration.error());
  if (timer) return set_timer(std::move(*registration));
  const auto schedule =
      make_schedule(registration->times, Begins::after_a_period, context_.key_service->now().wall);
  if (!schedule)
    return reply_error({.code = error_code(What::reminder, method_), .message = schedule.error()});
  reminder_ = {target_.name, std::move(registration->data), std::move(registration->times), *schedule,
               registration->policy};
  overwrites_ = registration->overwrites;
  start_row_edit(RowEdit::Kind::change, &ActorStorage::set_reminder);
}

void ActorStorage::set_timer(Registration registration) {
  const Now now = context_.key_service->now();
  const auto schedule = make_schedule(registration.times, Begins::now, now.wall);
  if (!schedule) return reply_error({.code = error_code(What::timer, method_), .message = schedule.error()});
  const auto refusal = sidecar_.service.use(key_, [&](Actors& actors) {
    return actors.set_timer(key_, {target_.name, std::move(registration)}, *schedule, now);
  });
  if (refusal) return reply_error({.code = error_code(What::timer, method_), .message = *refusal});
  reply_with(204, {});
}

std::optional<keys::Change> ActorStorage::read_reminder(const keys::StateSnapshot& snapshot) {
  const auto document = document_in(snapshot);
  if (!document) return fail_edit(not_actor_state_message(key_));
  const Reminder* const found = document->find_reminder(target_.name);
  response_body_ = found == nullptr ? "{}" : reminder_json(target_.actor, *found);
  return std::nullopt;
}

std::optional<keys::Change> ActorStorage::set_reminder(const keys::StateSnapshot& snapshot) {
  auto document = document_in(snapshot);
  if (!document) return fail_edit(not_actor_state_message(key_));
  // After an erasure, the app's actor instance may still cache erased data and put it into the reminder.
  if (sidecar_.service.use(key_, [this](Actors& actors) { return actors.has_erased_instance(key_); }))
    return fail_edit(
        "the actor's state was erased during a call; the actor will be reactivated after that call");
  if (!overwrites_ && document->find_reminder(target_.name) != nullptr) {
    error_ = {.status = 409,
              .code = reminder_exists,
              .message = "the actor already has a reminder " + target_.name + ", and overwrite is false"};
    return std::nullopt;
  }
  // Any client can register reminders, so they are limited to half of state.value_max, which leaves room for
  // the actor's state.
  const auto most = static_cast<std::size_t>(context_.config.state.value_max) / 2;
  const std::size_t before = bytes_of_reminders(*document);
  document->set(reminder_);
  if (bytes_of_reminders(*document) > std::max(most, before))
    return fail_edit("the actor's reminders would have more than " + std::to_string(most) +
                     " bytes, which is half of state.value_max; remove some, or give them less data");
  return change_within_limit(*document, snapshot);
}

std::optional<keys::Change> ActorStorage::remove_reminder(const keys::StateSnapshot& snapshot) {
  auto document = document_in(snapshot);
  if (!document) return fail_edit(not_actor_state_message(key_));
  if (!document->remove_reminder(target_.name)) return std::nullopt;
  return change_to(*document, key_, snapshot, context_.key_service->now().wall, context_.rng);
}

// --- the response

void ActorStorage::reply_with(int status, std::string json) {
  http::ResponseHead head;
  head.status = status;
  if (!json.empty()) head.fields.push_back({"Content-Type", "application/json", http::Name::content_type});
  reply(std::move(head), std::move(json));
}

void ActorStorage::reply_error(const Error& error) {
  reply_with(error.status, to_json(error));
}

}  // namespace ringside::dapr
