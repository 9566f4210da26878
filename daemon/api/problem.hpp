// The error responses that ringside itself generates. They are defined by one table of codes, and rendered as
// application/problem+json (RFC 9457). Each response says whether an app may have run the request
// (`executed`), and what to do about the error.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ringside::api {

enum class Code : std::uint8_t {
  bad_request,
  bad_key,
  missing_key,
  wrong_host,
  wrong_origin,
  unauthorized,
  forbidden,
  not_found,
  method_not_allowed,
  body_too_large,
  overloaded,
  key_queue_full,
  no_state,
  state_differs,
  state_changed,
  state_too_large,
  response_not_stored,
  idempotency_full,
  idempotency_mismatch,
  turn_aborted,
  outbox_full,
  no_stream,
  bad_offset,
  stream_gone,
  stream_conflict,
  stale_producer,
  stream_full,
  not_implemented,
  store_unreachable,
  state_unconfirmed,
  state_not_stored,
  circuit_open,
  not_joined,
  no_owner,
  app_down,
  app_error,
  app_ended,
  deadline_passed,
  effect_refused,
  draining,
  name_conflict,
  not_owner,
  key_moved,
  peer_unreachable,
  peer_has_no_http,
  app_protocol,
  timeout,
  low_coverage,
  deadlock,
  loop,
  unknown_node,
  unknown_app,
  no_route,
  reserved_path,
  conflict,
  bad_setting,
  keyring_refused,
  internal,
};

// The table entry for one error code.
struct CodeRow {
  Code code;
  std::string_view name;  // the code as text, such as "not_owner"; also sent in Ringside-Error
  int status;
  std::string_view title;
  std::string_view remedy;  // what the caller or operator can do about it
  bool executed_maybe;      // false: it is certain that no app ran the request
  int retry_after_s;        // 0: no Retry-After
};
const CodeRow& row(Code) noexcept;
const CodeRow* find_row(std::string_view name) noexcept;  // nullptr: no such code

using Fields = std::vector<std::pair<std::string, std::string>>;  // HTTP headers, as name and value

// One error, with the details that go into its response.
struct Problem {
  Code code = Code::internal;
  std::string detail{};  // what happened to this request, and why
  std::string key{};     // the request's key; empty: none
  std::string owner{};   // name of the owner, when known
  int attempts = 0;
  std::string request_id{};
  std::vector<std::string> errors{};   // individual errors, such as each invalid setting of a reload
  std::optional<int> status{};         // overrides CodeRow::status (parser errors: 400, 413, 414, ...)
  std::optional<int> retry_after_s{};  // overrides CodeRow::retry_after_s
  std::string_view remedy{};           // overrides CodeRow::remedy unless empty; must be a string literal
  bool has_reached_app = false;        // true forces `executed: maybe`, overriding CodeRow::executed_maybe
  Fields fields{};                     // extra response headers

  [[nodiscard]] bool executed_maybe() const { return has_reached_app || row(code).executed_maybe; }
};
std::string to_json(const Problem&);
// Returns the `detail` of a body that to_json() has made, or an empty string for any other text.
[[nodiscard]] std::string detail_of(std::string_view problem_json);

}  // namespace ringside::api
