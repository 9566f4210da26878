// The endpoints that start a drain or leave the cluster, and that report the drain's progress.
//
// A drain takes this node out of the ring gracefully: its keys move to other members, and its requests
// finish.
#include <algorithm>

#include "daemon/api/admin.hpp"
#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/text.hpp"

namespace ringside::api {
namespace {

constexpr Millis timeout_max{24 * 3600 * 1000};  // the same maximum as for the option drain.timeout

// Returns a command that calls `start` with the timeout in `text`. `where` names the parameter in errors.
Response command_with_timeout(Response (Admin::*start)(std::optional<Millis>),
                              std::optional<std::string_view> text, const std::string& where) {
  std::optional<Millis> timeout;
  if (text) {
    const auto given = parse_duration(*text);
    if (!given) return problem(Code::bad_request, where + ": " + given.error());
    if (*given > timeout_max) return problem(Code::bad_request, where + " must be at most 24h");
    timeout = *given;
  }
  return admin_command(start, timeout);
}

}  // namespace

Response drain_answer(const Context& context, int status) {
  const DrainView& drain = context.view.drain;
  const std::int64_t streams = context.metrics.sum(&obs::WorkerMetrics::app_streams);
  Json body;
  body["state"] = to_string(drain.state);
  body["leaving"] = drain.leaving;
  if (drain.state != DrainState::none) {
    body["since"] = rfc3339(drain.since);
    body["deadline"] = rfc3339(drain.deadline);
    body["left"] = print_duration(std::max(Millis{0}, drain.deadline - context.now));
  }
  if (drain.cut > 0) body["cut"] = drain.cut;
  body["in_flight"] = context.metrics.sum(&obs::WorkerMetrics::app_open) - streams;
  body["streams"] = streams;
  body["sessions"] = context.metrics.sessions_and_keys(Clock::now());
  body["share"] = share_at(*context.view.ring, context.view.address);  // fraction of keys still owned here
  return json_response_with_index(context, body, status);
}

std::string drain_notice(const View& view, const std::vector<std::string>& keys, bool complete,
                         WallTime until) {
  return dump({{"node", view.name},
               {"leaving", view.drain.leaving},
               {"deadline", rfc3339(until)},
               {"keys", keys},
               {"complete", complete}});
}

Response drain_page(const Call& call) {
  return drain_answer(call.context, 200);
}

// Serves the app's preStop hook in Kubernetes, by waiting until the drain has finished. The hook that starts
// the drain runs concurrently, so this request may arrive first and must wait for the drain to begin. That
// wait is limited, because no drain begins at all if only the app's container is being stopped.
Response drained_page(const Call& call) {
  const DrainView& drain = call.context.view.drain;
  if (drain.state == DrainState::drained || drain.app_is_free) return no_content();
  if (drain.state == DrainState::none && call.context.waited)
    return problem(Code::conflict, "this node is not draining; start a drain with `ringside drain`");
  return wait_for_change(call.context, limits::drain_begin_time);
}

// The body is empty, or {"timeout": "30s"}.
Response start_drain(const Call& call) {
  if (auto refusal = refuse_if_oversized(call, "a duration")) return *refusal;
  const Json body = call.request.body.empty() ? Json::object() : parse_json(call.request.body);
  const auto timeout = only_text(body, "timeout");
  if (!timeout && !(body.is_object() && body.empty()))
    return problem(Code::bad_request, R"(the body must look like {"timeout": "30s"})");
  return command_with_timeout(&Admin::start_drain, timeout, "timeout");
}

Response leave_cluster(const Call& call) {
  return command_with_timeout(&Admin::leave, call.query.get("wait"), "wait");
}

}  // namespace ringside::api
