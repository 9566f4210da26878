#include "daemon/worker/request/own_request.hpp"

#include "daemon/api/problem.hpp"

namespace ringside::worker {

OwnResult result_of(const http::ResponseHead& head) {
  const auto error = http::find(head.fields, "ringside-error");
  const api::CodeRow* const problem = error ? api::find_row(*error) : nullptr;
  if (problem != nullptr &&
      (problem->code == api::Code::state_differs || problem->code == api::Code::not_owner))
    return {.end = OwnResult::End::is_void, .cause = {}};
  if (error)
    return {.cause = std::string(*error), .remedy = "config/reference.md explains this error of ringside"};
  if (head.status / 100 == 2) return {.end = OwnResult::End::done, .cause = {}};
  OwnResult failure{.cause = "status " + std::to_string(head.status)};
  if (const auto location = http::find(head.fields, http::Name::location);
      location && head.status / 100 == 3) {
    failure.cause.append(", a redirect to ").append(location->substr(0, location->find('?')));
    failure.remedy =
        "ringside calls this path by plain HTTP and follows no redirect; exempt it from the redirect";
  } else if (head.status == 401 || head.status == 403) {
    failure.remedy =
        "ringside calls this path without a login or a CSRF token; exempt it, and check Ringside-App-Token "
        "instead";
  } else if (head.status == 404 || head.status == 405 || head.status == 415) {
    failure.remedy = "let the app serve this path, or correct it in the configuration";
  }
  return failure;
}

OwnResult result_of_grpc(std::string_view status) {
  if (status == "0") return {.end = OwnResult::End::done, .cause = {}};
  return {.cause = status.empty() ? "no grpc-status" : "grpc-status " + std::string(status)};
}

}  // namespace ringside::worker
