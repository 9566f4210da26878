// Draining and leaving: the commands and their progress.
#include <algorithm>
#include <nlohmann/json.hpp>

#include "daemon/api/admin.hpp"
#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/text.hpp"

namespace ringside::api {
namespace {

using Json = nlohmann::ordered_json;

constexpr Millis timeout_max{24 * 3600 * 1000};  // as drain.timeout

std::int64_t sum(const obs::Metrics& metrics, obs::Gauge obs::WorkerMetrics::* gauge) {
  std::int64_t total = 0;
  for (const auto& worker : metrics.workers) total += (worker.get()->*gauge).value();
  return total;
}

Result<Millis, Response> read_timeout(std::string_view text, const std::string& where) {
  const auto timeout = parse_duration(text);
  if (!timeout) return problem(Code::bad_request, where + ": " + timeout.error());
  if (*timeout > timeout_max) return problem(Code::bad_request, where + " is at most 24h");
  return *timeout;
}

}  // namespace

std::string_view to_string(DrainState state) noexcept {
  switch (state) {
    case DrainState::none: return "none";
    case DrainState::preparing: return "preparing";
    case DrainState::announcing: return "announcing";
    case DrainState::finishing: return "finishing";
    case DrainState::drained: return "drained";
    case DrainState::departing: return "departing";
  }
  return "";
}

bool has_drained(const DrainView& drain) noexcept {
  return drain.overdue || drain.state == DrainState::drained || drain.state == DrainState::departing;
}

Response drain_answer(const Context& context, int status) {
  const DrainView& drain = context.view.drain;
  const std::int64_t streams = sum(context.metrics, &obs::WorkerMetrics::app_streams);
  Json body;
  body["state"] = to_string(drain.state);
  body["leaving"] = drain.leaving;
  if (drain.state != DrainState::none) {
    body["since"] = rfc3339(drain.since);
    body["deadline"] = rfc3339(drain.deadline);
    body["left"] = print_duration(std::max(Millis{0}, drain.deadline - context.now));
  }
  if (drain.cut > 0) body["cut"] = drain.cut;
  body["in_flight"] = sum(context.metrics, &obs::WorkerMetrics::app_open) - streams;
  body["streams"] = streams;
  body["sessions"] = context.metrics.sessions.count(Clock::now());
  const auto server = server_at(*context.view.ring, context.view.address);
  body["share"] =
      server ? context.view.ring->share_ppm(*server) / 1e6 : 0.0;  // fraction of the keys still owned here
  Response response = json_answer(context, body.dump());
  response.status = status;
  return response;
}

std::string drain_notice(const View& view, const std::vector<std::string>& keys, bool complete,
                         WallTime until) {
  Json body;
  body["node"] = view.name;
  body["leaving"] = view.drain.leaving;
  body["deadline"] = rfc3339(until);
  body["keys"] = keys;
  body["complete"] = complete;
  return dump(body);
}

Response drain_page(const Call& call) {
  return drain_answer(call.context, 200);
}

// The body is empty, or {"timeout": "30s"}.
Response start_drain(const Call& call) {
  std::optional<Millis> timeout;
  if (!call.request.body.empty()) {
    auto read = json_body(call, "a duration");
    if (!read) return std::move(read).error();
    const Json body = std::move(*read);
    const bool good =
        body.is_object() &&
        (body.empty() || (body.size() == 1 && body.contains("timeout") && body["timeout"].is_string()));
    if (!good) return problem(Code::bad_request, R"(the body is not like {"timeout": "30s"})");
    if (!body.empty()) {
      auto given = read_timeout(body["timeout"].get<std::string>(), "timeout");
      if (!given) return std::move(given).error();
      timeout = *given;
    }
  }
  return by_control([timeout](Admin& admin, const Reply& reply) { reply(admin.start_drain(timeout)); });
}

Response cancel_drain(const Call&) {
  return by_control([](Admin& admin, const Reply& reply) { reply(admin.cancel_drain()); });
}

Response leave_cluster(const Call& call) {
  std::optional<Millis> timeout;
  if (const auto wait = call.query.get("wait")) {
    auto given = read_timeout(*wait, "wait");
    if (!given) return std::move(given).error();
    timeout = *given;
  }
  return by_control([timeout](Admin& admin, const Reply& reply) { reply(admin.leave(timeout)); });
}

}  // namespace ringside::api
