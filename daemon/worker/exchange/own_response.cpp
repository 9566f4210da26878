// Builds and sends the responses that ringside generates itself, most of which are errors.
#include "daemon/worker/exchange/own_response.hpp"

#include "daemon/worker/request/grpc.hpp"

namespace ringside::worker {

using api::Code;
using forward::Failure;

namespace {

// Corrects an error that says `executed: no` when an earlier attempt may have run.
void account_for_earlier_attempt(api::Problem& problem, const IncomingRequest& request) {
  // A delivery (a stored message or alarm) that is no longer wanted keeps the code state_differs, because its
  // sender relies on that code to recognise it.
  const bool is_stale_delivery = request.is_delivery() && problem.code == Code::state_differs;
  if (is_stale_delivery || request.refuses_all_attempts(problem.code)) return;
  problem.detail = "an earlier attempt may have run; then " + problem.detail;
  problem.remedy = {};
  if (request.from_member && problem.code == Code::not_owner)
    problem.has_reached_app = true;  // the sender can still retry the request on the owner
  else
    problem.code = Code::app_error;
}

}  // namespace

void send_whole(Downstream& downstream, const api::Response& response, bool to_head,
                std::span<const http::Field> more) {
  http::ResponseHead head = head_of(response);
  head.fields.insert(head.fields.end(), more.begin(), more.end());
  const bool without_body = response.body.empty() || to_head;
  downstream.send_reply(head, without_body);
  if (without_body) return;
  downstream.send_reply_body(response.body);
  downstream.send_reply_end({});
}

Reconnects reconnecting_client_kind(const IncomingRequest& request, const Refusal& refusal) {
  const bool is_held_connection = request.event.has_value();
  if (!request.from_ingress || (!refusal.code && !is_held_connection) ||
      !is_transient(refusal.status, refusal.code))
    return Reconnects::no;
  return reconnects(request.http(), is_held_connection);
}

http::ResponseHead head_of(const api::Response& response) {
  http::ResponseHead head;
  head.status = response.status;
  if (response.status == 101) {
    head.upgrade = "websocket";  // the only protocol that ringside speaks itself
  } else if (!response.body.empty()) {
    head.framing = {http::BodyKind::length, response.body.size()};
    head.fields.push_back({"Content-Type", response.content_type});
  }
  for (const auto& [name, value] : response.headers) head.fields.push_back({name, value});
  return head;
}

[[gnu::flatten]] void add_routing_fields(std::vector<http::Field>& fields, const IncomingRequest& request,
                                         const forward::Routing& routing, std::string& attempts) {
  if (request.from_member || !request.follows_ring()) return;
  attempts = std::to_string(routing.attempts());
  if (!routing.owner().empty()) fields.push_back({"Ringside-Owner", routing.owner(), http::Name::ringside});
  fields.push_back({"Ringside-Forward-Attempts", attempts, http::Name::ringside});
}

void forbid_retry(std::vector<http::Field>& fields, const IncomingRequest& request) {
  if (!request.from_member && !request.metadata.repeatable) fields.push_back({"X-Should-Retry", "false"});
}

void send_problem(Downstream& client, api::Problem problem, Context& context, const IncomingRequest& request,
                  const forward::Routing& routing, Pipeline& stages) {
  const api::View& view = *context.view;
  if (routing.executed_maybe() && !api::row(problem.code).executed_maybe)
    account_for_earlier_attempt(problem, request);
  if (request.metadata.is_state_call && problem.code == Code::app_error)  // state calls never reach an app
    problem.code = request.is_read() ? Code::peer_unreachable : Code::state_unconfirmed;
  problem.key = request.key;
  problem.owner = request.here_only ? view.name : routing.owner();
  problem.attempts = routing.attempts();
  problem.request_id = request.metadata.request_id;

  std::string hops = std::to_string(request.metadata.hops), attempts;
  std::vector<http::Field> fields{{"Ringside-Served-By", view.name, http::Name::ringside_served_by}};
  if (!request.from_member) fields.push_back({"Ringside-Hops", hops, http::Name::ringside_hops});
  add_routing_fields(fields, request, routing, attempts);
  stages.on_error_fields(fields);
  if (problem.executed_maybe()) forbid_retry(fields, request);
  fields.push_back({"X-Request-Id", problem.request_id, http::Name::x_request_id});

  auto& metrics = context.metrics;
  // Declining a request for lack of spare capacity, declining to relay one, and redirecting to the member
  // that the key is pinned to are normal steps in placing a request, so they don't count as errors.
  const bool is_routing_step = problem.code == Code::not_owner
                                   ? request.metadata.offer || http::find(fields, "ringside-pinned-to")
                                   : problem.code == Code::circuit_open && request.metadata.came_as_detour;
  if (!is_routing_step && !request.calls(&Endpoint::is_poll))
    (problem.executed_maybe() ? metrics.errors_executed_maybe : metrics.errors_executed_no).add();
  const Refusal refusal{problem.status.value_or(api::row(problem.code).status), problem.code};
  if (const Reconnects kind = reconnecting_client_kind(request, refusal); kind != Reconnects::no) {
    api::Response reconnect_response = ask_to_reconnect(request.http(), kind, refusal, context.rng);
    for (const http::Field& field : fields) reconnect_response.headers.emplace_back(field.name, field.value);
    return client.turn_away(std::move(reconnect_response));
  }
  send_whole(client, is_grpc(request.http().fields) ? render_for_grpc(problem) : api::render(problem),
             request.to_head(), fields);
}

std::string receiver_of(const IncomingRequest& request, const forward::Routing& routing) {
  return (request.node.empty() ? "the owner " : "the member ") + routing.owner();
}

api::Problem describe(const forward::GiveUp& end, const api::View& view, const IncomingRequest& request,
                      const forward::Routing& routing, const std::string& last_failure) {
  const auto problem = [](Code code, std::string detail, std::string_view remedy = {}) {
    return api::Problem{.code = code, .detail = std::move(detail), .remedy = remedy};
  };
  const std::string& owner = routing.owner();
  const std::string app = "the app at " + view.app_settings.address;
  const bool local = routing.local();
  switch (end.why) {
    case Failure::not_joined: return problem(Code::not_joined, view.phase_reason);
    case Failure::no_owner:
      if (!view.has_joined)
        return problem(Code::draining, view.phase_reason);  // this node began to drain before it had joined
      if (view.app.state == api::AppState::down || view.app.state == api::AppState::starting)
        return problem(Code::app_down,
                       app + " is down (" + view.app.reason + "), and no other member is in the ring");
      return problem(Code::no_owner, "none of the " + std::to_string(view.members.size()) + " members that " +
                                         view.name + " knows is in the ring");
    case Failure::handover:
      if (end.executed_maybe)
        return problem(Code::timeout,
                       "an earlier attempt may have run; then the request timed out while its key was moving "
                       "to another member");
      return problem(
          Code::timeout,
          "the request timed out while its key was moving to another member; the app did not receive it",
          "Retry with a timeout of at least one second.");
    case Failure::body_late:
      return problem(Code::timeout, "the request timed out before its body was complete");
    case Failure::kept_here:
      return problem(Code::not_owner, owner + " owns the key, but the request may only be served by " +
                                          view.name + " (Ringside-Route: local-only)");
    case Failure::not_owner:
      return problem(Code::not_owner,
                     view.name + " does not own the key, and " +
                         (last_failure.empty()
                              ? "the request has already been forwarded " +
                                    std::to_string(request.metadata.hops) + " times"
                              : owner + ", which it believes to be the owner, responded: " + last_failure));
    case Failure::unreachable:
      if (local) return problem(Code::app_down, last_failure);
      return problem(end.executed_maybe ? Code::app_error : Code::peer_unreachable,
                     receiver_of(request, routing) +
                         (api::find_row(last_failure) ? " refused the request: " : " cannot be reached: ") +
                         last_failure);
    case Failure::maybe_executed:
      return problem(Code::app_error, (local ? "the app of " + view.name : receiver_of(request, routing)) +
                                          " was lost with the request in flight: " + last_failure);
    case Failure::timed_out:
      return problem(Code::timeout,
                     "the request timed out" +
                         (last_failure.empty() ? "" : "; the last attempt failed: " + last_failure));
    case Failure::key_busy:
      return problem(
          Code::overloaded,
          "the request timed out while waiting for earlier requests for its key, or for the key's state",
          "Retry with a longer timeout. If this keeps happening, use `ringside inspect KEY` to find the slow "
          "request.");
    case Failure::not_stored:
      return problem(Code::timeout,
                     "the app responded, but the store did not confirm the state change in time");
    case Failure::app_down:
      return problem(Code::app_down, app + " is not accepting connections: " + last_failure);
    case Failure::app_not_back:
      return problem(Code::app_down,
                     app + " is restarting and did not come back before the request timed out");
    case Failure::no_slot:
      return problem(
          Code::overloaded,
          std::string("the app had no spare capacity within ") +
              (request.is_event_stream() || request.is_delivery() || request.event ? "forward.timeout"
                                                                                   : "forward.queue_wait") +
              " (app.max_concurrency)");
    case Failure::limit:
    case Failure::app_refused: return problem(Code::overloaded, last_failure);
    case Failure::no_connection:
      if (!local)
        return problem(
            Code::peer_unreachable,
            receiver_of(request, routing) + " did not accept a connection before the request timed out");
      return problem(
          Code::overloaded,
          app + " did not accept a connection before the request timed out; its accept queue may be full" +
              (last_failure.empty() ? "" : " (last error: " + last_failure + ")"));
    case Failure::no_answer: return problem(Code::timeout, "no response before the request timed out");
    case Failure::delayed: return problem(Code::timeout, "delayed by an injected fault (/v1/faults)");
    case Failure::leaving:
      return problem(Code::draining, "this member had to shut down before the request got its turn");
    case Failure::leaving_busy:
      return problem(Code::timeout, "no response before this member had to shut down (drain.timeout)");
  }
  return problem(Code::internal, {});
}

}  // namespace ringside::worker
