// Adds, cancels and retries the messages in a key's outbox, which holds those that it has yet to deliver. A
// turn is a request's exclusive access to its key, and its changes are committed together.
#include "daemon/messages/message_edit.hpp"

#include "daemon/api/api.hpp"
#include "daemon/base/text.hpp"
#include "daemon/calendar/cron.hpp"
#include "daemon/messages/wire.hpp"
#include "daemon/messages/worker.hpp"
#include "daemon/security/secret.hpp"
#include "daemon/worker/state/adapter.hpp"

namespace ringside::messages {
namespace {

api::Problem bad_request_error(std::string detail) {
  return {api::Code::bad_request, std::move(detail)};
}

std::optional<api::Problem> validate_target(const worker::Context& context, const std::string& target,
                                            const std::string& name) {
  if (target.size() > limits::message_target_bytes)
    return bad_request_error(name + " is limited to " + print_size(limits::message_target_bytes));
  if (const routes::Callback* callback = routes::find_callback(context.view->callbacks, "POST", target))
    return api::Problem{api::Code::reserved_path, name + " is reserved: " + callback->refusal()};
  return std::nullopt;
}

std::optional<api::Problem> read_options(const worker::Context& context, const Send& send, Message& message) {
  MessageOptions options{.timeout = send.timeout};
  if (options.timeout == Millis(1))  // 1 ms is also how a deadline in the past is parsed
    return bad_request_error(send.arguments.name_of(option::timeout) +
                             " leaves the handler no time; use a duration such as 10m");
  inherit_trace_context(options, send.trace_parent);
  if (const auto cron = send.arguments.get(option::cron)) options.cron = *cron;
  if (const auto text = send.arguments.get(option::max_attempts)) {
    const auto most = parse_integer(*text);
    if (!most || *most < 1)
      return bad_request_error(send.arguments.name_of(option::max_attempts) +
                               " must be a whole number, 1 or more, not " + quote(*text));
    options.most_runs = *most;
  }
  if (const auto target = send.arguments.get(option::on_dead)) {
    if (!http::is_plain_target(*target))
      return bad_request_error(send.arguments.name_of(option::on_dead) +
                               " must be a percent-encoded path, such as /refund?order=7");
    options.on_dead = *target;
    if (auto problem = validate_target(context, options.on_dead, send.arguments.name_of(option::on_dead)))
      return problem;
  }
  message.set_options(std::move(options));
  return std::nullopt;
}

std::optional<api::Problem> read_queue(const Send& send, Message& message) {
  const auto named = send.arguments.get(option::queue);
  message.queue = named ? std::string(*named) : default_queue(message.target);
  if (!named) return std::nullopt;
  if (!is_queue_name(*named))
    return bad_request_error(
        send.arguments.name_of(option::queue) + " must be 1 to " + std::to_string(limits::queue_name_bytes) +
        " ASCII characters without spaces or *, such as export:acme, not " + quote(*named));
  if (named->starts_with(own_queue_prefix))
    return bad_request_error(send.arguments.name_of(option::queue) + " cannot begin with " +
                             quote(own_queue_prefix) + ", which is reserved");
  return std::nullopt;
}

std::optional<api::Problem> read_times(const Send& send, WallTime now, Message& message) {
  const auto delay = send.arguments.get(option::delay), every = send.arguments.get(option::every);
  auto due = delay ? worker::parse_alarm(*delay, now) : now;
  if (!due && delay->starts_with('P'))
    return bad_request_error(send.arguments.name_of(option::delay) + ": " + due.error());
  if (!due || *due == WallTime{})
    return bad_request_error(send.arguments.name_of(option::delay) +
                             " must be a duration such as 30s or a time with a zone such as " + rfc3339(now) +
                             ", not " + quote(*delay));
  if (*due >= now + duration_max)
    return bad_request_error(send.arguments.name_of(option::delay) + " must be less than 200 years");
  const auto period = every ? parse_duration(*every) : Millis::zero();
  if (!period) return bad_request_error(send.arguments.name_of(option::every) + ": " + period.error());
  if (every && *period < limits::message_every_min)
    return bad_request_error(send.arguments.name_of(option::every) + " must be at least " +
                             print_duration(limits::message_every_min));
  if (const std::string& cron = message.options().cron; !cron.empty()) {
    if (every)
      return bad_request_error(send.arguments.name_of(option::cron) + " cannot be combined with " +
                               send.arguments.name_of(option::every));
    due = calendar::next_time(cron, std::max(*due - Millis(1), now));
    if (!due) return bad_request_error(send.arguments.name_of(option::cron) + ": " + due.error());
  }
  message.due = *due;
  message.every = *period;
  if (message.repeats() && !(delay && parse_rfc3339(*delay))) message.set_valid_from(now);
  message.keeps_order = !delay && !message.repeats();
  return std::nullopt;
}

// A time that has already passed is no error, because that would fail a turn just for being slow.
std::optional<api::Problem> read_deadline(const Send& send, Message& message) {
  const auto text = send.arguments.get(option::deadline);
  if (!text) return std::nullopt;
  const std::string name = send.arguments.name_of(option::deadline);
  MessageOptions options = message.options();
  if (const auto time = parse_rfc3339(*text)) {
    if (message.repeats())
      return bad_request_error(
          name + " applies to each run of a recurring message, so it must be a duration such as 10m");
    options.deadline = std::max(*time, WallTime{}) - message.due;
  } else if (const auto duration = parse_duration(*text); duration && *duration > Millis::zero()) {
    options.deadline = *duration;
  } else {
    return bad_request_error(name +
                             " must be a positive duration such as 10m or a time with a zone such as " +
                             rfc3339(message.due) + ", not " + quote(*text));
  }
  message.set_options(std::move(options));
  return std::nullopt;
}

// Returns an error if the changes would grow the outbox beyond `factor` times one of its limits.
std::optional<api::Problem> refuse_growth(worker::Context& context, const OutboxPtr& outbox,
                                          std::span<const MessageChange> changes, std::size_t factor = 1) {
  const auto size = [factor](auto bytes) {
    return print_size(static_cast<std::int64_t>(factor) * static_cast<std::int64_t>(bytes));
  };
  switch (node_of(context).outboxes.room_for(outbox, changes, factor)) {
    case Room::enough: break;
    case Room::lacks_memory:
      return api::Problem{
          .code = api::Code::outbox_full,
          .detail = "an outbox can hold at most " + std::to_string(factor * limits::outbox_messages) +
                    " named or recurring messages with " + size(limits::outbox_bytes) + " in total",
          .remedy = "Leave out the names and cancel by id, or spread the messages over several keys."};
    case Room::lacks_store:
      return api::Problem{
          .code = api::Code::outbox_full,
          .detail = "an outbox can hold at most " + size(context.config.state.outbox_max) + " of messages",
          .remedy = "Try again once some have been delivered, cancel some, or raise state.outbox_max."};
  }
  return std::nullopt;
}

// Cancels the pending on_dead notices of dead letters that are being retried, so that the app does not
// compensate for a message that may still succeed.
void cancel_on_dead_notices(std::span<const MessagePtr> chosen_dead_letters, const OutboxPtr& outbox,
                            std::vector<MessageChange>& changes) {
  for (const MessagePtr& dead : chosen_dead_letters) {
    if (dead->options().on_dead.empty()) continue;
    const auto pending = messages_of(outbox);
    if (const auto notice = std::ranges::find(pending, dead->notice_name(), &Message::name);
        notice != pending.end())
      changes.push_back({.id = (*notice)->handle()});
  }
}

// The messages that a turn has made resident stay so if it fails, and many such turns could load a whole backlog.
std::optional<api::Problem> refuse_unspilling_in_turn(const Outbox& outbox) {
  if (outbox.messages.size() < 2 * limits::turn_messages && outbox.bytes < 2 * limits::turn_message_bytes)
    return std::nullopt;
  return api::Problem{
      .code = api::Code::outbox_full,
      .detail =
          "too many of the key's messages are in memory, because this turn or failed ones have chosen them",
      .remedy = "Cancel fewer messages in one turn, or cancel them outside of a turn."};
}

// Messages for a later time don't count, because waiting wouldn't make room among those.
bool has_enough_work(const OutboxPtr& outbox, WallTime now) {
  std::size_t due = 0;
  Outbox::Usage due_or_failing;
  for (const MessagePtr& each : messages_of(outbox)) {
    due += each->due <= now;
    if (each->due <= now || each->failures > 0) due_or_failing.add(*each);
  }
  return due >= limits::outbox_messages / 4 || due_or_failing.count >= limits::outbox_messages ||
         due_or_failing.bytes >= limits::outbox_bytes;
}

std::size_t spilled_messages_in(std::size_t bytes, const OutboxPtr& outbox) {
  std::int64_t largest_average = 1;
  if (outbox)
    for (const SpillList& list : outbox->lists)
      largest_average = std::max(largest_average, list.totals.bytes / list.totals.messages);
  return bytes / static_cast<std::size_t>(largest_average);
}

}  // namespace

void inherit_trace_context(MessageOptions& options, const http::RequestHead& head) {
  const auto inherit_header = [&head](std::string& list, std::string_view name) {
    if (!list.empty()) return;
    for (const http::Field& field : head.fields)
      if (http::equals_ignore_case(field.name, name))
        list.append(list.empty() ? "" : ",").append(field.value);
    // Limit the size, because these headers may come from an untrusted client, and the message would be
    // dead-lettered if the app rejected its delivery for oversized headers.
    if (list.size() <= limits::message_context_bytes) return;
    const std::size_t last = list.rfind(',', limits::message_context_bytes);
    list.resize(last == list.npos ? 0 : last);
    list.shrink_to_fit();
  };
  inherit_header(options.tracestate, "tracestate");
  inherit_header(options.baggage, "baggage");
}

Result<Message, api::Problem> read_message(const worker::Context& context, const Send& send) {
  for (const api::Option& each : {api::content_type, option::delay, option::every, option::cron, option::name,
                                  option::max_attempts, option::on_dead, option::queue, option::deadline})
    if (auto fault = send.arguments.check(each, limits::message_field_bytes))
      return bad_request_error(std::move(*fault));
  Message message{.id = {},
                  .receiver = std::string(send.receiver),
                  .name = std::string(send.arguments.get(option::name).value_or("")),
                  .target = (send.target.starts_with('/') ? "" : "/") + std::string(send.target)};
  if (const auto span = worker::caller_span(send.trace_parent))
    trace::print_traceparent(*span, message.trace);
  if (message.name == alarm_name)
    return bad_request_error(send.arguments.name_of(option::name) +
                             " cannot be 'alarm', which is reserved for the key's alarm");
  if (auto problem = validate_target(context, message.target, "the path")) return *problem;
  if (context.adapter != nullptr && context.adapter->owns(message.receiver))
    return api::Problem{.code = api::Code::bad_key,
                        .detail = "the key belongs to an actor, and actors cannot receive messages",
                        .remedy = "Register a reminder for the actor instead."};
  if (auto problem = read_queue(send, message)) return *problem;
  if (auto problem = read_options(context, send, message)) return *problem;
  if (auto problem = read_times(send, send.sent_at.value_or(context.key_service->now().wall), message))
    return *problem;
  if (auto problem = read_deadline(send, message)) return *problem;
  return message;
}

MessageEdit::MessageEdit(worker::Context& context, std::function<void(const End&)> on_end,
                         std::function<worker::RowEdit::Handoff()> handoff_test)
    : context_(context), on_end_(std::move(on_end)), row_edit_(context, std::move(handoff_test)) {}

void MessageEdit::cancel() {
  row_edit_.cancel();
  query_.cancel();
  restart_timer_.cancel();
  message_.body.reset();
}

// If the call is a retry, its earlier attempt may have been applied.
void MessageEdit::on_query_failure(api::Problem problem) {
  if (scope_.call.is_repeat) problem.code = api::Code::state_unconfirmed;
  on_end_(std::move(problem));
}

void MessageEdit::report_result(const worker::RowEdit::End& end) {
  message_.body.reset();
  if (end && refusal_ && refusal_->code == api::Code::outbox_full && scope_.turn != 0)
    context_.key_service->with_turn(scope_.turn, [](keys::Transaction& turn) { turn.lacks_room = true; });
  if (!end) return on_end_(end.error());
  if (const auto& earlier = row_edit_.earlier())
    sent_id_ = {static_cast<std::uint64_t>(earlier->first), static_cast<std::uint64_t>(earlier->second)};
  else if (refusal_)
    return on_end_(*refusal_);
  on_end_(sent_id_);
}

// --- sends

void MessageEdit::send(const Scope& scope, Message message, keys::ValuePtr body, keys::RepeatId repeat) {
  scope_ = scope;
  message_ = std::move(message);
  message_.id = keys::delivery_id(message_.due, scope.key, context_.rng);
  message_.has_sender = scope.turn != 0;
  message_.body = std::move(body);
  row_edit_.start(
      scope.key, worker::RowEdit::Kind::change,
      [this, repeat](const keys::StateSnapshot& snapshot) { return change_for_send(snapshot, repeat); },
      [this](const worker::RowEdit::End& end) { report_result(end); },
      {.rereads = false, .repeat = repeat, .turn = scope.turn, .call = scope.call, .effects = scope.effects});
}

// For an Idempotency-Key, the stored response consists of a digest and the id of the original message. The
// digest omits the delay, because a caller may recompute it for each retry.
std::optional<keys::Change> MessageEdit::change_for_send(const keys::StateSnapshot& snapshot,
                                                         keys::RepeatId repeat) {
  refusal_.reset();
  const std::string digest =
      repeat ? security::hex(security::sha256(to_string(repeat) + print_duration(message_.every) +
                                              message_.options().cron + "\n" + message_.name + "\n" +
                                              std::string(message_.body->bytes())))
             : "";
  if (snapshot.response) {
    const std::string_view stored = snapshot.response->response;
    if (const auto id =
            stored.starts_with(digest) ? keys::parse_repeat_id(stored.substr(digest.size())) : std::nullopt)
      sent_id_ = *id;
    else if (stored == keys::erased_response)
      refusal_ = {api::Code::response_not_stored,
                  "the message was already sent, and has since been erased with the key's state"};
    else
      refusal_ = {
          api::Code::idempotency_mismatch,
          "this Idempotency-Key was already used for a message with a different body, name or period"};
    return std::nullopt;
  }
  const OutboxPtr outbox = outbox_of(snapshot.parts);
  sent_id_ = message_.id;
  if (message_.repeats())
    for (const MessagePtr& former : messages_of(outbox))
      if (message_.has_schedule_of(*former) && !former->is_ahead_of_clock(context_.key_service->now().wall))
        sent_id_ = former->id;
  // This way the id still names the schedule even if the former message is gone by the time of the commit.
  message_.id.low = sent_id_.low;
  keys::Change change{.operations = keys::just(MessageChange{.message = message_})};
  const std::size_t factor = scope_.has_reserve ? limits::outbox_reserve_factor : 1;
  refusal_ = refuse_growth(context_, outbox, change.operations.of<MessageChange>(), factor);
  if (refusal_) return std::nullopt;
  if (repeat)
    change.response = std::make_shared<const keys::StoredResponse>(
        keys::StoredResponse{repeat, digest + to_string(sent_id_),
                             context_.key_service->now().wall + context_.config.state.idempotency_ttl});
  return change;
}

// --- cancellations and retries

void MessageEdit::change(const Scope& scope, Verb verb, MessageChoice choice, LaterIds later_ids) {
  scope_ = scope;
  verb_ = verb;
  choice_ = std::move(choice);
  later_ids_ = std::move(later_ids);
  has_unspilled_ = false;
  inspect_row();
}

// A name may look like an id, so the query is only skipped for ids that the outbox has. A staged job may be about to
// replace a message with the same name, so finding that message isn't enough.
bool MessageEdit::must_fetch_staged_jobs(const keys::StateSnapshot& snapshot) const {
  if (is_retry() || node_of(context_).find_staged_jobs == nullptr || choice_.name == alarm_name) return false;
  if (!choice_.receiver.empty() && choice_.receiver != scope_.key) return false;
  const OutboxPtr outbox = outbox_of(snapshot.parts);
  return choice_.handles.empty() || std::ranges::all_of(chosen_in_memory(outbox), [this](const auto& each) {
           return each->name == choice_.name;
         });
}

// A turn can't read its row again, so if the row is the older of the two, the commit decides.
bool MessageEdit::are_staged_jobs_outdated(const keys::StateSnapshot& snapshot) const {
  if (!staged_) return false;
  const keys::Version current = staged_->version_in(snapshot.parts);
  return scope_.turn != 0 ? staged_->version < current : staged_->version != current;
}

std::vector<MessagePtr> MessageEdit::chosen_in_memory(const OutboxPtr& outbox) const {
  std::vector<MessagePtr> chosen =
      choice_.handles.empty() ? std::vector<MessagePtr>() : spilled_in_turn(outbox);
  const auto is_chosen = [this](const MessagePtr& each) { return choice_.has(*each); };
  std::erase_if(chosen, std::not_fn(is_chosen));
  std::ranges::copy_if(messages_of(outbox), std::back_inserter(chosen), is_chosen);
  return chosen;
}

// Each refill makes a turn apply its earlier changes again, so its cancellations share one. An id that the last batch
// didn't find starts no new batch, or a long list of missing ids would take quadratic time.
MessageChoice MessageEdit::choice_to_unspill() const {
  if (!later_ids_ || std::ranges::binary_search(last_batch_, choice_.handles.front())) return choice_;
  MessageChoice all{.name = choice_.name, .handles = later_ids_(most_later_ids_)};
  if (all.handles.empty()) return choice_;
  all.handles.insert(all.handles.end(), choice_.handles.begin(), choice_.handles.end());
  std::ranges::sort(all.handles);
  all.handles.erase(std::unique(all.handles.begin(), all.handles.end()), all.handles.end());
  return all;
}

// Makes the chosen messages resident if they are spilled. That happens outside of any turn, because it changes nothing
// that the app can see. A turn that removed them from their lists would conflict with every refill. The first read
// waits until everything that the key has spilled is in the store.
void MessageEdit::unspill_chosen() {
  const auto unspill = [this](Refill found, std::vector<keys::RepeatId> ids) {
    const auto edit = [this, found = std::move(found)](const keys::StateSnapshot& snapshot) {
      const OutboxPtr outbox = outbox_of(snapshot.parts);
      has_unspilled_ = found.messages.empty() || is_current(outbox, found);
      const bool applies = has_unspilled_ && !found.messages.empty();
      refusal_ = applies && scope_.turn != 0 ? refuse_unspilling_in_turn(*outbox) : std::nullopt;
      return applies && !refusal_ ? std::optional(keys::Change{.operations = keys::just(found)})
                                  : std::nullopt;
    };
    const auto then = [this, ids = std::move(ids)](const worker::RowEdit::End& end) {
      if (!end || refusal_) return on_end_(end ? *refusal_ : end.error());
      if (has_unspilled_ && ids.size() > choice_.handles.size()) last_batch_ = ids;
      inspect_row();
    };
    row_edit_.start(scope_.key, worker::RowEdit::Kind::change, edit, then,
                    {.call = {.is_repeat = scope_.call.is_repeat}});
  };
  const auto query = [this, unspill](const worker::RowEdit::End& end) {
    if (!end) return on_end_(end.error());
    const MessageChoice choice = choice_to_unspill();
    query_.run(
        scope_.key,
        [key = std::string(scope_.key), choice](store::Store& store) {
          return find_spilled(store, key, choice);
        },
        [unspill, ids = choice.handles](Refill found) { unspill(std::move(found), ids); },
        keys::QueryKind::read);
  };
  const auto look = [this](const keys::StateSnapshot& snapshot) {
    most_later_ids_ = spilled_messages_in(limits::outbox_bytes, outbox_of(snapshot.parts));
    return std::optional<keys::Change>();
  };
  row_edit_.start(scope_.key, worker::RowEdit::Kind::read, look, query,
                  {.call = {.is_repeat = scope_.call.is_repeat}});
}

bool MessageEdit::must_unspill(const keys::StateSnapshot& snapshot) const {
  const OutboxPtr outbox = outbox_of(snapshot.parts);
  return !has_unspilled_ && outbox && !outbox->lists.empty() &&
         chosen_in_memory(outbox).size() < choice_.handles.size();
}

// Whether dead letters must be fetched from the store. A name refers to dead letters only if no pending
// message has that name, or if this is a retry.
bool MessageEdit::must_fetch_dead_letters(const keys::StateSnapshot& snapshot) const {
  const OutboxPtr outbox = outbox_of(snapshot.parts);
  if (!outbox || outbox->dead == 0 || staged_) return false;
  const auto pending = std::ssize(chosen_in_memory(outbox));
  return choice_.handles.empty() ? pending == 0 || is_retry() : pending < std::ssize(choice_.handles);
}

// The row is read first. That read completes only when every dead letter it has seen is in the store, so the
// query cannot miss any.
void MessageEdit::inspect_row() {
  staged_.reset();
  const auto inspect = [this](const keys::StateSnapshot& snapshot) {
    needs_staged_jobs_ = must_fetch_staged_jobs(snapshot);
    needs_dead_letters_ = must_fetch_dead_letters(snapshot);
    needs_unspilling_ = must_unspill(snapshot);
    return std::optional<keys::Change>();
  };
  const auto then = [this](const worker::RowEdit::End& end) {
    if (!end) return on_end_(end.error());
    if (needs_unspilling_) return unspill_chosen();
    needs_staged_jobs_ ? fetch_staged_jobs(StagedSearch::Depth::quick) : fetch_dead_letters();
  };
  row_edit_.start(scope_.key, worker::RowEdit::Kind::read, inspect, then,
                  {.turn = scope_.turn, .call = {.is_repeat = scope_.call.is_repeat}});
}

// A staged job can only move into the outbox, so one that this query misses is in the outbox by the time of the edit.
// A long search must not run on the thread that loads the rows of all other keys.
void MessageEdit::fetch_staged_jobs(StagedSearch::Depth depth) {
  const bool is_quick = depth == StagedSearch::Depth::quick;
  query_.run(
      scope_.key,
      [find = node_of(context_).find_staged_jobs, key = std::string(scope_.key), name = choice_.name,
       depth](store::Store& store) { return find(store, key, name, depth); },
      [this, is_quick](StagedSearch search) {
        staged_ = std::move(search.found);
        if (!search.has_given_up) return fetch_dead_letters();
        if (is_quick) return fetch_staged_jobs(StagedSearch::Depth::full);
        on_end_(api::Problem{
            .code = api::Code::conflict,
            .detail = "too many jobs with this name are waiting for room in the outbox; nothing was changed",
            .remedy = "Cancel other jobs of the key to make room for them, and then try again."});
      },
      is_quick ? keys::QueryKind::read : keys::QueryKind::background);
}

void MessageEdit::fetch_dead_letters() {
  if (!needs_dead_letters_ || staged_) return start_cancel_or_retry(std::nullopt);
  query_.run(
      scope_.key,
      [key = std::string(scope_.key), choice = choice_](store::Store& store) {
        return find_dead(store, key, choice);
      },
      [this](DeadMessages dead) { start_cancel_or_retry(std::move(dead)); });
}

void MessageEdit::start_cancel_or_retry(std::optional<DeadMessages> dead) {
  if (dead && dead->messages.size() > limits::chosen_messages)
    return on_end_(
        api::Problem{.code = api::Code::conflict,
                     .detail = "more than " + std::to_string(limits::chosen_messages) +
                               " dead letters have this name; nothing was changed",
                     .remedy = "Use `ringside messages KEY --state dead` with --retry-all or --cancel-all."});
  row_edit_.start(
      scope_.key, worker::RowEdit::Kind::change,
      [this, dead = std::move(dead)](const keys::StateSnapshot& snapshot) {
        return change_for_cancel_or_retry(snapshot, dead);
      },
      [this](const worker::RowEdit::End& end) {
        const bool starts_over =
            end && (needs_staged_jobs_ || needs_dead_letters_ || needs_unspilling_) && !row_edit_.earlier();
        if (!starts_over) return report_result(end);
        // A turn can't wait for its row to be stored, and until then the query would return the same jobs.
        needs_staged_jobs_&& scope_.turn != 0 ? restart_timer_.after(limits::staged_jobs_retry)
                                              : inspect_row();
      },
      {.turn = scope_.turn, .call = scope_.call, .effects = scope_.effects});
}

std::optional<keys::Change> MessageEdit::change_for_cancel_or_retry(const keys::StateSnapshot& snapshot,
                                                                    const std::optional<DeadMessages>& dead) {
  refusal_.reset();
  needs_staged_jobs_ = are_staged_jobs_outdated(snapshot);
  if (needs_staged_jobs_) return std::nullopt;
  const WallTime now = context_.key_service->now().wall;
  const OutboxPtr outbox = outbox_of(snapshot.parts);
  keys::Change change{.callers = scope_.callers};
  std::vector<MessageChange> changes;
  const bool names_alarm =
      choice_.name == alarm_name || std::ranges::count(choice_.handles, alarm_id(snapshot.alarm)) > 0;
  if (names_alarm && snapshot.alarm != WallTime{} && !is_retry()) {
    change.alarm = WallTime{};
    changes.push_back({.id = alarm_id(snapshot.alarm), .aborts = true});
  }
  for (const MessagePtr& each : chosen_in_memory(outbox)) {
    if (!is_retry()) changes.push_back({.id = each->handle(), .aborts = true});
    if (is_retry() && each->failures > 0) changes.push_back({each->id, each->retried(now)});
  }
  auto chosen_dead_letters = dead ? dead->messages : std::vector<MessagePtr>();
  std::ranges::sort(chosen_dead_letters, {}, &Message::id);
  for (const MessagePtr& each : chosen_dead_letters)
    changes.push_back(
        {.id = each->id,
         .message = is_retry() ? std::optional(each->without_deadline().retried(now)) : std::nullopt,
         .dead_since = dead->since});
  if (is_retry()) cancel_on_dead_notices(chosen_dead_letters, outbox, changes);
  // Retrying a schedule's failed runs by its name must not also start an extra run.
  bool is_found = !changes.empty() || staged_;
  if (is_retry() && (!is_found || !choice_.handles.empty())) {
    if (names_alarm && snapshot.alarm > now) change.alarm = now;
    is_found = run_waiting_messages(outbox, now, changes) || change.alarm || is_found;
  }

  needs_dead_letters_ = dead ? !can_remove_all(outbox, changes) : must_fetch_dead_letters(snapshot);
  needs_unspilling_ = must_unspill(snapshot);
  if (!is_found && names_alarm && snapshot.alarm != WallTime{})
    refusal_ = {.code = api::Code::conflict,
                .detail = "the alarm is already due, and is retried automatically if it fails",
                .remedy = "To fire it again now, set it with Ringside-Alarm: 0s."};
  else if (!is_found)
    refusal_ = no_such_message(choice_);
  else if (is_retry())
    refusal_ = refuse_growth(context_, outbox, changes);
  // Retried dead letters are always resident, and must not use up the memory that the key needs for new messages.
  if (is_retry() && !chosen_dead_letters.empty() && (refusal_ || has_enough_work(outbox, now)))
    refusal_ = outbox_full_error(*chosen_dead_letters.front());
  if (needs_dead_letters_ || needs_unspilling_ || refusal_ || (changes.empty() && !change.alarm && !staged_))
    return std::nullopt;
  if (staged_) staged_->add_removal(change.operations);
  for (MessageChange& each : changes) change.operations.add(std::move(each));
  return change;
}

// The id of a schedule's earlier run chooses nothing here. Its caller meant to retry that run, and didn't
// know that it had succeeded. A reminder has no target, and its adapter decides when it runs.
bool MessageEdit::run_waiting_messages(const OutboxPtr& outbox, WallTime now,
                                       std::vector<MessageChange>& changes) {
  bool is_found = false;
  for (const MessagePtr& each : chosen_in_memory(outbox)) {
    if (each->failures > 0 || each->target.empty()) continue;
    if (each->name != choice_.name && std::ranges::count(choice_.handles, each->handle()) == 0) continue;
    is_found = true;
    if (each->due_since() <= now) continue;
    if (each->repeats())
      changes.push_back({.message = each->extra_run(keys::delivery_id(now, scope_.key, context_.rng))});
    else
      changes.push_back({each->id, each->retried(now)});
  }
  return is_found;
}

// After `outbox_full` a client waits and retries, which is pointless while the path or queue is paused, so that case
// gets a different error.
api::Problem MessageEdit::outbox_full_error(const Message& dead) const {
  const std::string detail =
      "the outbox of " + quote(scope_.key) + " is too full to retry dead letters right now";
  if (const PausedPathsPtr paused = node_of(context_).paused(); paused->has(dead))
    return {.code = api::Code::conflict,
            .detail = detail + ", and their " + (paused->has(dead.path()) ? "path" : "queue") + " is paused",
            .remedy = "Resume it first."};
  return {.code = api::Code::outbox_full,
          .detail = detail,
          .remedy = "Retry them once the key's other messages have been delivered."};
}

}  // namespace ringside::messages
