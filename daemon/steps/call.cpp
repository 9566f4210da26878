#include "daemon/steps/call.hpp"

#include <algorithm>

#include "daemon/base/text.hpp"
#include "daemon/json/text.hpp"
#include "daemon/steps/tables.hpp"

namespace ringside::steps {
namespace {

using api::Code;

// Returns the step without a result. Its name is empty if the target ends with the job.
Result<Step, api::Problem> step_in(std::string_view key, std::string_view target) {
  std::string_view path = take_until(target, '?').substr(steps_path.size() + 1);
  take_until(path, '/');  // the key
  const bool names_step = path.find('/') != path.npos;
  const auto job = keys::parse_repeat_id(take_until(path, '/'));
  auto name = http::percent_decode(path);
  if (!job || !*job || !target.empty())
    return api::Problem{
        .code = Code::bad_request,
        .detail = job && *job ? "a step takes no parameters"
                              : "the id in /v1/steps/{key}/{id}/{name} must be 32 hex digits",
        .remedy = "Use the job's Ringside-Message-Id as the id. Other requests can't have steps."};
  if (!name || (names_step && name->empty()) || name->size() > limits::step_name_bytes)
    return api::Problem{Code::bad_request, "a step's name must be percent-encoded, and have 1 to " +
                                               std::to_string(limits::step_name_bytes) + " bytes"};
  if (store::key_text(key).size() + name->size() > limits::state_key_bytes)  // both are in one index entry
    return api::Problem{Code::bad_request, "a step's name and the percent-encoded key are limited to " +
                                               std::to_string(limits::state_key_bytes) + " bytes together"};
  return Step{*job, std::move(*name), nullptr};
}

}  // namespace

void StepCall::start(const worker::IncomingRequest& call, bool end) {
  awaits_body_ = false;
  if (!call.is_read() && call.http().method != "PUT")
    return refuse({.code = Code::method_not_allowed,
                   .detail = "a step supports GET and PUT, and is deleted together with its job",
                   .fields = {{"Allow", "GET, HEAD, PUT"}}});
  auto step = step_in(call.key, call.http().target);
  if (!step) return refuse(std::move(step).error());
  step_ = std::move(*step);
  if (call.is_read()) return step_.name.empty() ? list() : look_up();
  if (step_.name.empty())
    return refuse({Code::bad_request, "a step needs a name; use /v1/steps/{key}/{id}/{name}"});
  awaits_body_ = true;
  if (end) send_end({});
}

void StepCall::list() {
  const auto on_steps = [this](const std::vector<ListedStep>& steps) {
    std::string entries;
    for (const ListedStep& each : steps)
      entries += std::string(entries.empty() ? "" : ",") + "{\"name\":" + json::quoted(each.name) +
                 ",\"bytes\":" + std::to_string(each.bytes) + ",\"recorded\":\"" + rfc3339(each.recorded) +
                 "\"}";
    reply_text(200, "{\"steps\":[" + entries + "]}\n");
  };
  query_.run(
      request().key,
      [key = request().key, job = step_.job](store::Sql& db) { return list_steps(db, key, job); }, on_steps);
}

void StepCall::look_up() {
  const auto on_result = [this](const keys::ValuePtr& result) {
    if (result) return reply_stored_data(std::string(result->bytes()), result->type());
    refuse({.code = Code::not_found,
            .detail = "the step has no result yet",
            .remedy = "Run it, and PUT its result here."});
  };
  query_.run(
      request().key,
      [key = request().key, step = step_](store::Sql& db) { return read_result(db, key, step); }, on_result,
      keys::QueryKind::read);
}

void StepCall::send_body(std::string_view) {
  if (!awaits_body_ || request_body().received() <= limits::step_bytes) return;
  awaits_body_ = false;
  refuse({.code = Code::body_too_large,
          .detail = "a step's result is limited to " + print_size(limits::step_bytes),
          .remedy = "Store the data elsewhere, and record a reference to it."});
}

void StepCall::send_end(const http::Trailers&) {
  if (std::exchange(awaits_body_, false)) record();
}

void StepCall::record() {
  const std::string_view type = http::find(request().http().fields, http::Name::content_type).value_or("");
  if (type.size() > limits::step_type_bytes ||
      !std::ranges::all_of(type, [](char c) { return c >= ' ' && c <= '~'; }))
    return refuse({Code::bad_request, "Content-Type must be ASCII, and at most " +
                                          std::to_string(limits::step_type_bytes) + " bytes"});
  for (const char* name : {"If-Match", "If-None-Match", "Content-Encoding"})
    if (http::find(request().http().fields, name))
      return refuse({Code::bad_request, std::string("a step cannot have ") + name});
  step_.result = keys::Value::make(request_body().kept(), type);

  const auto edit = [this](const keys::StateSnapshot& snapshot) -> std::optional<keys::Change> {
    refusal_ = refusal_of(snapshot);
    if (refusal_) return std::nullopt;
    return keys::Change{.operations = keys::just(step_)};
  };
  const auto on_end = [this](const worker::RowEdit::End& end) {
    cancel();
    if (!end || refusal_) return refuse(end ? *refusal_ : end.error());
    context_.metrics.steps.add();
    reply_text(204);
  };
  refusal_.reset();
  row_edit_.start(request().key, worker::RowEdit::Kind::change, edit, on_end, {.call = call_id()});
}

// The turn is checked again in each edit, because reading the row may reveal that another member has taken the key.
std::optional<api::Problem> StepCall::refusal_of(const keys::StateSnapshot& snapshot) const {
  const std::string& key = request().key;
  const auto keeps_turn = [&](const keys::Table& table) {
    return table.keeps_turn(key, scope_.transaction_id);
  };
  if (!request().metadata.callers.empty() &&
      (scope_.transaction_id == 0 || !context_.key_service->with_key(key, keeps_turn)))
    return api::Problem{.code = Code::turn_aborted,
                        .detail = "the job's attempt has ended, so the step was not recorded",
                        .remedy = "Stop the handler. Any retry of the job runs this step again."};
  if (has_room(snapshot.parts, step_)) return std::nullopt;
  return api::Problem{.code = Code::conflict,
                      .detail = "a job can record at most " + std::to_string(limits::job_steps) +
                                " steps, of " + print_size(limits::job_step_bytes) + " in total",
                      .remedy = "Have the job send another job for the rest of the work."};
}

// Frees the result, because this object outlives its request.
void StepCall::cancel() {
  query_.cancel();
  row_edit_.cancel();
  step_.result.reset();
  awaits_body_ = false;
}

}  // namespace ringside::steps
