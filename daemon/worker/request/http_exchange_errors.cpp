// The error responses of this node. They say why no app has responded, whether an app may have run the
// request, and what to do.
#include <algorithm>
#include <utility>

#include "daemon/api/api.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/worker/downstream/api_request.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "daemon/worker/request/http_exchange.hpp"

namespace ringside::worker {

using api::Code;
using forward::Failure;

void HttpExchange::carry_out(const forward::GiveUp& end) {
  if (end.why == Failure::no_slot)
    return refuse(Code::overloaded, context_.metrics.full_queue_wait,
                  "no slot at the app within forward.queue_wait (app.max_concurrency)");
  // A timeout counts against the app only if the app had its full time. A caller with a shorter timeout or a
  // slow upload says nothing about the app.
  const bool full_time =
      body_.ended() && (!asked_.is_limited() || asked_.passport.timeout >= context_.config.forward.timeout);
  if (end.why == Failure::no_answer && request_.routing().local() && full_time)
    context_.metrics.app_timeouts.add();
  if (end.why == Failure::no_answer) abandon_actor();
  answer(problem_of(end));
}

api::Problem HttpExchange::problem_of(const forward::GiveUp& end) const {
  const api::View& view = *context_.view;
  const std::string& owner = request_.routing().owner();
  const std::string app = "the app at " + view.app_settings.address;
  const bool local = request_.routing().local();
  switch (end.why) {
    case Failure::not_joined: return problem(Code::not_joined, view.phase_reason);
    case Failure::no_owner:
      if (view.app.state == api::AppState::down || view.app.state == api::AppState::starting)
        return problem(Code::app_down, app + " is down (" + view.app.reason +
                                           "), and no other member has a place in the ring");
      return problem(Code::no_owner, "none of the " + std::to_string(view.members.size()) + " members that " +
                                         view.name + " knows has a place in the ring");
    case Failure::handover: {
      auto late =
          problem(Code::timeout,
                  "the request's time ended while its key moved to another member; the app has not got it");
      late.remedy = "Send it again, with a timeout of at least a second.";
      return late;
    }
    case Failure::body_late:
      return problem(Code::timeout, "the request's time ended before its body was complete");
    case Failure::kept_here:
      return problem(Code::not_owner, owner + " owns the key, and the request is for the owner on " +
                                          view.name + " alone (Ringside-Route: local-only)");
    case Failure::not_owner:
      return problem(Code::not_owner,
                     view.name + " does not own the key and " +
                         (last_failure_.empty() ? "the request has been passed on " +
                                                      std::to_string(asked_.passport.hops) + " times"
                                                : owner + ", the owner it knows, says " + last_failure_));
    case Failure::unreachable:
      if (local) return problem(Code::app_down, last_failure_);
      return problem(end.executed_maybe ? Code::app_error : Code::peer_unreachable,
                     receiver() + " cannot be reached: " + last_failure_);
    case Failure::maybe_executed:
      if (state_changed_)
        return problem(Code::state_changed, "the app of " + view.name +
                                                " has answered, and the key's state had "
                                                "changed since it was asked");
      return problem(Code::app_error, (local ? "the app of " + view.name : receiver()) +
                                          " was lost with the request under way: " + last_failure_ +
                                          (local ? note_on_size(false) : ""));
    case Failure::timed_out:
      return problem(Code::timeout,
                     "the request's time is over" +
                         (last_failure_.empty() ? "" : "; the last try failed: " + last_failure_));
    case Failure::key_busy: {
      auto late = problem(
          Code::overloaded,
          "the request's time ended while it waited for earlier requests of its key, or for the key's value");
      late.remedy =
          "Send it again with a longer timeout; if it lasts, find the slow request of this key in the access "
          "log.";
      return late;
    }
    case Failure::not_stored:
      if (gathers())
        return problem(Code::timeout, "the app's answer was not complete within the request's time");
      return problem(Code::timeout, "the app has answered, and the store did not confirm the state in time");
    case Failure::app_down:
      return problem(Code::app_down, app + " does not accept connections: " + last_failure_);
    case Failure::app_not_back:
      return problem(Code::app_down, app + " restarts and was not back within the request's time");
    case Failure::limit:
    case Failure::no_slot:
    case Failure::app_refused: return problem(Code::overloaded, last_failure_);
    case Failure::no_connection:
      if (!local)
        return problem(Code::peer_unreachable, receiver() + " took no connection within the request's time");
      return problem(Code::overloaded,
                     app +
                         " took no connection within the request's time; more may wait for "
                         "it than its accept queue holds" +
                         (last_failure_.empty() ? "" : " (the last error: " + last_failure_ + ")"));
    case Failure::no_answer: return problem(Code::timeout, "no answer within the request's time");
    case Failure::delayed: return problem(Code::timeout, "late on purpose (/v1/faults)");
    case Failure::leaving:
      return problem(Code::draining, "this member had to leave before the request's turn came");
    case Failure::leaving_busy:
      return problem(Code::timeout, "no answer before this member had to leave (drain.timeout)");
  }
  return problem(Code::internal, {});
}

// The member that the last attempt was for.
std::string HttpExchange::receiver() const {
  return (asked_.node.empty() ? "the owner " : "the member ") + request_.routing().owner();
}

api::Problem HttpExchange::problem(Code code, std::string detail) const {
  const forward::Routing& routing = request_.routing();
  // If an earlier attempt may have run, `executed: no` would be wrong, whatever stopped the later attempts. A
  // stale alarm keeps its code, because its caller is this node, which needs the cause.
  const bool is_stale_alarm = asked_.alarm && code == Code::state_differs;
  if (routing.executed_maybe() && !api::row(code).executed_maybe && !is_stale_alarm) code = Code::app_error;
  return {.code = code,
          .detail = std::move(detail),
          .key = asked_.key,
          .owner = asked_.here_only ? context_.view->name : routing.owner(),
          .attempts = routing.attempts(),
          .request_id = asked_.passport.request_id};
}

// Refuses the request because a limit is reached.
void HttpExchange::refuse(Code code, obs::Counter& limit, std::string detail) {
  limit.add();
  if (&limit != &context_.metrics.full_queue_wait)
    context_.metrics.refusal_seconds.observe_us(static_cast<std::uint64_t>(
        std::chrono::duration_cast<std::chrono::microseconds>(Clock::now() - started_).count()));
  answer(problem(code, std::move(detail)));
}

// Returns a note for a failure that the key's value may have caused by making the head too large for the
// app's server. The note is empty unless the value pushes the head over a usual limit. `was_named`: the app
// has reported that the head is too large, so a value of an eighth of the head is also enough.
std::string HttpExchange::note_on_size(bool was_named) const {
  if (!asked_.state) return {};
  const auto [all, value] = upstream_head_->size();
  const bool crosses = std::ranges::any_of(
      usual_head_limits,
      [without = all - value, with = all](std::size_t limit) { return without <= limit && with > limit; });
  if (!crosses && !(was_named && value >= all / 8)) return {};
  return "; its head had about " + std::to_string(all) + " bytes, " + std::to_string(value) +
         " of them in Ringside-State, which may be more than the app's server takes";
}

// Returns true if the request has been answered. A 400 or 413 may have any cause, so it is passed on to the
// client and the note is only logged.
bool HttpExchange::takes_refusal_of_size(int status) {
  if (status != 431 && status != 400 && status != 413) return false;
  const std::string note = note_on_size(status == 431);
  if (note.empty()) return false;
  const std::string detail = "the app has refused the request with " + std::to_string(status) + note;
  if (status != 431) {
    if (context_.large_heads.due(Clock::now()))
      obs::log(obs::Level::warn, "head_too_large",
               {{"cause", detail}, {"request_id", asked_.passport.request_id}});
    return false;
  }
  auto refusal = problem(Code::app_error, detail);
  refusal.remedy = "Raise the limit for headers of the app's server, or keep the value smaller.";
  answer(refusal);
  return true;
}

void HttpExchange::answer(const api::Problem& problem) {
  finish();
  if (handle_ != nullptr) send_problem(*downstream_, problem);
}

void HttpExchange::send_problem(Downstream& client, const api::Problem& problem) {
  const auto& row = api::row(problem.code);
  (row.executed_maybe ? context_.metrics.errors_executed_maybe : context_.metrics.errors_executed_no).add();
  const api::Response response =
      is_grpc(asked_.http().fields) ? render_for_grpc(problem) : api::render(problem);
  http::ResponseHead head = head_of(response);
  head.fields.push_back({"Ringside-Served-By", context_.view->name, http::Name::ringside_served_by});
  const std::string hops = std::to_string(asked_.passport.hops);
  if (!asked_.from_member) head.fields.push_back({"Ringside-Hops", hops, http::Name::ringside_hops});
  add_routing_fields(head);
  head.fields.push_back({"X-Request-Id", asked_.passport.request_id, http::Name::x_request_id});
  const bool without_body = to_head() || response.body.empty();
  client.send_reply(head, without_body);
  if (without_body) return;
  client.send_reply_body(response.body);
  client.send_reply_end({});
}

}  // namespace ringside::worker
