#include "daemon/enqueue/call.hpp"

#include <set>

#include "daemon/enqueue/worker.hpp"
#include "daemon/messages/effects.hpp"
#include "daemon/messages/scheduler.hpp"
#include "daemon/worker/state/adapter.hpp"

namespace ringside::enqueue {
namespace {

using messages::Message;
using messages::MessageChange;

bool is_allowed_target(const worker::Context& context, std::string_view key, std::string_view target) {
  return http::is_plain_target(target) && target.size() <= limits::message_target_bytes &&
         routes::find_callback(context.view->callbacks, "POST", target) == nullptr &&
         (context.adapter == nullptr || !context.adapter->owns(key));
}

// An operator can retry a dead letter, so it must not keep a path that the job wasn't allowed to reach. Of the
// options it keeps those that help to find it, because any of the others may be what is wrong.
Message dead_letter(const worker::Context& context, const std::string& key, const api::Effect& effect,
                    const api::Problem& problem) {
  const std::string_view target = effect.get("path").value_or(""),
                         on_dead = effect.get("on_dead").value_or("");
  Message dead{.id = {}, .receiver = key, .name = std::string(effect.get("name").value_or(""))};
  dead.target =
      is_allowed_target(context, key, target)
          ? std::string(target)
          : "/ringside-refused?path=" + http::percent_encode(target.substr(0, limits::message_field_bytes));
  dead.queue = effect.get("queue").value_or(messages::default_queue(dead.target));
  if (is_allowed_target(context, key, on_dead)) dead.set_options({.on_dead = std::string(on_dead)});
  dead.failures = 1;
  dead.failing_since = dead.attempts.last = context.key_service->now().wall;
  dead.cause = (std::string(api::row(problem.code).name) + ": " + problem.detail)
                   .substr(0, limits::message_field_bytes);
  return dead;
}

Message message_of(worker::Context& context, const std::string& key, const EnqueuedJob& job) {
  const WallTime sent_at = std::min(job.sent_at, context.key_service->now().wall);
  const std::array kinds{&messages::send_syntax()};
  std::vector<api::Effect> effects;
  const auto parsed = api::parse_effects("[" + job.effect + "]", kinds, effects);
  const bool is_readable = parsed && effects.size() == 1 && effects.front().subject() == key;
  const api::Effect effect = is_readable ? std::move(effects.front()) : api::Effect{kinds.front()};
  auto read = is_readable ? messages::message_from_effect(context, effect, {}, sent_at)
                          : api::Problem{api::Code::bad_request, "the row was not written by ringside_send"};
  Message message = read ? std::move(*read) : dead_letter(context, key, effect, read.error());
  message.id = keys::delivery_id(message.is_dead() ? sent_at : message.due, key, context.rng);
  message.body = keys::Value::make(job.body, effect.get("type").value_or(""));
  return message;
}

// Only a message in the outbox can be dead-lettered. It's added without its name, so that it doesn't replace another.
void add_dead_letter(keys::Operations& changes, const Message& dead) {
  Message pending = dead;
  pending.name.clear();
  pending.due = dead.attempts.last;
  changes.add(MessageChange{.message = std::move(pending)});
  changes.add(MessageChange{dead.id, dead});
}

}  // namespace

void ImportCall::start(const worker::IncomingRequest& call, bool) {
  query_.run(
      call.key, [key = call.key](store::Store& store) { return read_jobs(store, key); },
      [this](EnqueuedJobs found) { import_jobs(std::move(found)); }, keys::QueryKind::read);
}

void ImportCall::import_jobs(EnqueuedJobs found) {
  if (found.jobs.empty()) return reply_text(all_imported);
  batch_ = {.rows = {found.last_import, {}}, .may_have_more = found.may_have_more};
  for (const EnqueuedJob& job : found.jobs) {
    batch_.rows.numbers.push_back(job.number);
    batch_.messages.push_back(message_of(context_, request().key, job));
  }
  row_edit_.start(
      request().key, worker::RowEdit::Kind::change,
      [this](const keys::StateSnapshot& snapshot) { return change_for(snapshot); },
      [this](const worker::RowEdit::End& end) { on_edit_end(end); });
}

std::optional<keys::Change> ImportCall::change_for(const keys::StateSnapshot& snapshot) {
  const messages::OutboxPtr outbox = messages::outbox_of(snapshot.parts);
  batch_.taken = 0;
  batch_.is_stale = last_import(snapshot.parts) != batch_.rows.read_at;
  if (batch_.is_stale) return std::nullopt;
  if (auto change = take_first_jobs(outbox)) return change;
  skip_blocked_jobs(outbox);
  return take_first_jobs(outbox);
}

// Leaves only the jobs that may overtake the first one, which doesn't fit. Those are replacements by name, since they
// take the place of another message. Ordered jobs keep their order, as do jobs with the same name.
void ImportCall::skip_blocked_jobs(const messages::OutboxPtr& outbox) {
  std::set<std::string> replaceable;
  for (const messages::MessagePtr& each : messages::messages_of(outbox))
    if (!each->name.empty() && each->receiver == request().key) replaceable.insert(each->name);
  Batch rest{.rows = {batch_.rows.read_at, {}}, .may_have_more = true};
  bool has_skipped_ordered = false;
  for (std::size_t i = 0; i < batch_.messages.size(); ++i) {
    Message& message = batch_.messages[i];
    if (i > 0 && replaceable.contains(message.name) && !(message.keeps_order && has_skipped_ordered)) {
      rest.rows.numbers.push_back(batch_.rows.numbers[i]);
      rest.messages.push_back(std::move(message));
    } else {
      has_skipped_ordered = has_skipped_ordered || message.keeps_order;
      replaceable.erase(message.name);
    }
  }
  batch_ = std::move(rest);
}

// Takes fewer jobs if they don't all fit. The rest stay in their table, and so keep their order.
std::optional<keys::Change> ImportCall::take_first_jobs(const messages::OutboxPtr& outbox) {
  for (batch_.taken = batch_.messages.size(); batch_.taken > 0; batch_.taken /= 2) {
    keys::Change change;
    for (const Message& message : std::span(batch_.messages).first(batch_.taken)) {
      message.is_dead() ? add_dead_letter(change.operations, message)
                        : change.operations.add(MessageChange{.message = message});
      if (message.is_dead() && !message.options().on_dead.empty())
        messages::add_on_dead_notice(change.operations, outbox,
                                     messages::on_dead_message(request().key, message, context_.rng));
    }
    if (!messages::has_room(outbox, change.operations.of<MessageChange>())) continue;
    Import rows = batch_.rows;
    rows.numbers.resize(batch_.taken);
    change.operations.add(std::move(rows));
    return change;
  }
  return std::nullopt;
}

void ImportCall::on_edit_end(const worker::RowEdit::End& end) {
  const Batch batch = std::exchange(batch_, {});
  if (!end) return refuse(end.error());
  if (batch.taken == 0 && !batch.is_stale) {
    if (context_.features->get<Worker>().full_outbox_throttle.due(Clock::now()))
      obs::log(obs::Level::warn, "enqueue_blocked",
               {{"key", request().key},
                {"cause", "the key's outbox is full, so jobs from ringside_send are waiting in their table"},
                {"remedy", "cancel some of its jobs, or spread them over several keys"}});
    return refuse({api::Code::outbox_full, "the key's outbox is full"});
  }
  for (const Message& message : std::span(batch.messages).first(batch.taken))
    if (message.is_dead())
      context_.features->get<Worker>().log.record_failure(request().key, message, message,
                                                          {.cause = message.cause,
                                                           .remedy = "correct the call to ringside_send",
                                                           .outcome = messages::OwnResult::Outcome::refused});
  reply_text(batch.may_have_more || batch.taken < batch.messages.size() ? more_to_import : all_imported);
}

void ImportCall::cancel() {
  row_edit_.cancel();
  query_.cancel();
  batch_ = {};
}

}  // namespace ringside::enqueue
