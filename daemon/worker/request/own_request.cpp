#include "daemon/worker/request/own_request.hpp"

#include "daemon/api/problem.hpp"

namespace ringside::worker {

OwnResult result_of(const http::ResponseHead& head) {
  const auto error = http::find(head.fields, "ringside-error");
  const api::CodeRow* const problem = error ? api::find_row(*error) : nullptr;
  if (problem != nullptr &&
      (problem->code == api::Code::state_differs || problem->code == api::Code::not_owner))
    return {.end = OwnResult::End::is_void, .cause = {}};
  if (head.status / 100 == 2) return {.end = OwnResult::End::done, .cause = {}};
  return {.cause = error ? std::string(*error) : "status " + std::to_string(head.status)};
}

}  // namespace ringside::worker
