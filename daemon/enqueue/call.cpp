#include "daemon/enqueue/call.hpp"

#include "daemon/enqueue/worker.hpp"
#include "daemon/messages/effects.hpp"
#include "daemon/messages/scheduler.hpp"
#include "daemon/messages/worker.hpp"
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
  auto parsed = effect_of(key, job);
  const bool is_readable = parsed.has_value();
  const api::Effect effect = is_readable ? std::move(*parsed) : api::Effect{&messages::send_syntax()};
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
  pass_ = Pass::in_order;
  query_.run(
      call.key, [key = call.key](store::Store& store) { return read_jobs(store, key); },
      [this](EnqueuedJobs found) { import_jobs(std::move(found)); }, keys::QueryKind::read);
}

void ImportCall::import_jobs(EnqueuedJobs found) {
  if (found.jobs.empty()) return pass_ == Pass::in_order ? reply_text(all_imported) : refuse_full_outbox();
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
  auto change = take_first_jobs(outbox);
  if (!change) batch_.openings.emplace(request().key, outbox, context_.key_service->now().wall);
  return change;
}

void ImportCall::import_overtaking_jobs(Openings openings) {
  if (openings.names.empty() && !openings.due_by) return refuse_full_outbox();
  pass_ = openings.due_by ? Pass::using_reserve : Pass::replacing;
  query_.run(
      request().key,
      [key = request().key, openings = std::move(openings)](store::Store& store) {
        return read_overtaking_jobs(store, key, openings);
      },
      [this](EnqueuedJobs found) { import_jobs(std::move(found)); });
}

void ImportCall::refuse_full_outbox() {
  if (context_.features->get<Worker>().full_outbox_throttle.due(Clock::now()))
    obs::log(obs::Level::warn, "enqueue_blocked",
             {{"key", request().key},
              {"cause", "the key's outbox is full, so jobs from ringside_send are waiting in their table"},
              {"remedy", "cancel some of its jobs, or spread them over several keys"}});
  refuse({api::Code::outbox_full, "the key's outbox is full"});
}

// Takes fewer jobs if they don't all fit. The rest stay in their table, and so keep their order.
std::optional<keys::Change> ImportCall::take_first_jobs(const messages::OutboxPtr& outbox) {
  const messages::Outboxes& outboxes = messages::node_of(context_).outboxes;
  const std::size_t factor = pass_ == Pass::using_reserve ? limits::outbox_reserve_factor : 1;
  for (batch_.taken = batch_.messages.size(); batch_.taken > 0; batch_.taken /= 2) {
    keys::Change change;
    for (const Message& message : std::span(batch_.messages).first(batch_.taken)) {
      message.is_dead() ? add_dead_letter(change.operations, message)
                        : change.operations.add(MessageChange{.message = message});
      if (message.is_dead() && !message.options().on_dead.empty())
        messages::add_on_dead_notice(change.operations, outboxes, outbox,
                                     messages::on_dead_message(request().key, message, context_.rng));
    }
    if (outboxes.room_for(outbox, change.operations.of<MessageChange>(), factor) != messages::Room::enough)
      continue;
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
  if (batch.taken == 0 && !batch.is_stale)
    return pass_ == Pass::in_order ? import_overtaking_jobs(*batch.openings) : refuse_full_outbox();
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
