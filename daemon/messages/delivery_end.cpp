// Classifies the response to a delivery (the request that carries a stored message) as an OwnResult, the
// outcome of a request that this node has made itself.
#include "daemon/messages/delivery_end.hpp"

#include <algorithm>

#include "daemon/api/problem.hpp"
#include "daemon/base/retry_after.hpp"
#include "proto/http/origin.hpp"

namespace ringside::messages {
namespace {

OwnResult result_of_error(std::string_view name) {
  using enum OwnResult::Outcome;
  using api::Code;
  OwnResult result{.cause = std::string(name)};
  const api::CodeRow* const row = api::find_row(name);
  if (row == nullptr) return result;
  result.remedy = row->remedy;
  switch (row->code) {
    case Code::state_differs: result.end = OwnResult::End::stale; break;
    case Code::not_owner: result.end = OwnResult::End::moved; [[fallthrough]];
    case Code::overloaded:
    case Code::key_queue_full: result.outcome = busy; break;
    case Code::deadline_passed: result.outcome = expired; break;
    case Code::timeout: result.outcome = timed_out; break;
    case Code::app_error: result.outcome = closed; break;
    case Code::app_ended:
      result.outcome = app_ended;
      result.remedy =
          "see the app's log, and inspect the message's body with `ringside messages KEY --show ID`";
      break;
    case Code::state_changed:
      result.remedy =
          "if this keeps happening, the handler is changing the state both with an API call and in its "
          "response; use only one of them";
      break;
    case Code::effect_refused:
      result.remedy =
          "look for effect_refused in the log of the member that ran the handler; it names the effect";
      break;
    default: result.outcome = row->executed_maybe ? failed : unavailable;
  }
  return result;
}

OwnResult::Outcome outcome_of_status(int status) {
  using enum OwnResult::Outcome;
  return status == 404 || status == 405                    ? no_handler
         : status >= 500 || status == 408 || status == 429 ? failed
                                                           : refused;
}

}  // namespace

// A status counts as a permanent refusal if google.rpc.Code maps it to an HTTP status below 500. The
// exception is ABORTED, which asks for a retry.
OwnResult result_of_grpc(std::string_view status) {
  constexpr std::array<std::string_view, 7> permanent_statuses{"3", "5", "6", "7", "9", "11", "16"};
  if (status == "0") return {.end = OwnResult::End::done, .cause = {}};
  return {.cause = status.empty() ? "no grpc-status" : "grpc-status " + std::string(status),
          .outcome = std::ranges::count(permanent_statuses, status) > 0 ? OwnResult::Outcome::refused
                                                                        : OwnResult::Outcome::failed};
}

std::optional<OwnResult> result_without_attempt(const Message& message, WallTime now) {
  if (message.is_premature(now)) return OwnResult{.cause = {}, .outcome = OwnResult::Outcome::premature};
  // An earlier attempt may have succeeded without our knowing, and only the receiver can tell. The on_dead handler
  // must not compensate for such a message.
  if (now < message.deadline() || !message.options().on_dead.empty()) return std::nullopt;
  return result_of_error(deadline_cause);
}

OwnResult result_of(const http::ResponseHead& head, const std::function<WallTime()>& now) {
  if (const auto error = http::find(head.fields, "ringside-error")) return result_of_error(*error);
  if (head.status / 100 == 2) return result_of_grpc(http::find(head.fields, "grpc-status").value_or("0"));

  OwnResult failure{.cause = "status " + std::to_string(head.status),
                    .outcome = outcome_of_status(head.status),
                    .is_rate_limited = head.status == 429};
  if (const auto pause = http::find(head.fields, http::Name::retry_after))
    failure.retry_after = parse_retry_after(*pause, now());
  if (const auto location = http::find(head.fields, http::Name::location);
      location && head.status / 100 == 3) {
    failure.cause.append(", a redirect to ").append(location->substr(0, location->find('?')));
    failure.remedy =
        "ringside does not follow redirects; exempt the handler from login, check the path and app.origin, "
        "and make the app trust X-Forwarded-Proto if it redirects to HTTPS "
        "(config/guide/how-to/host-and-csrf.md)";
  } else if (const auto hint = http::internal_request_hint(head.status); !hint.empty()) {
    failure.remedy = hint;
  } else if (head.status == 404 || head.status == 405 || head.status == 415) {
    failure.remedy = "add a handler for this path to the app, or fix the path in the configuration";
  }
  return failure;
}

}  // namespace ringside::messages
