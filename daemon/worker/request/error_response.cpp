#include "daemon/worker/request/error_response.hpp"

#include "daemon/api/problem.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/utf8.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {

void ErrorResponse::begin(const http::ResponseHead& head) {
  body_.emplace();
  is_problem_ = http::find(head.fields, "ringside-error").has_value();
  const bool is_compressed =
      !http::equals_ignore_case(http::find(head.fields, "content-encoding").value_or("identity"), "identity");
  wanted_ = is_compressed ? 0 : is_problem_ ? limits::problem_bytes : limits::error_response_bytes;
}

void ErrorResponse::check_grpc_status(const std::vector<http::Field>& fields) {
  if (http::find(fields, "grpc-status").value_or("0") == "0") return;
  const std::string_view message = http::find(fields, "grpc-message").value_or("");
  set(http::percent_decode(message).value_or(std::string(message)));
}

void ErrorResponse::set(std::string_view text) {
  body_.emplace(text.substr(0, limits::error_response_bytes));
  wanted_ = 0;
  is_problem_ = false;
}

std::string ErrorResponse::text() const {
  if (!body_) return {};
  const std::string whole = is_problem_ ? api::detail_of(*body_) : *body_;
  std::string_view text = std::string_view(whole).substr(0, limits::error_response_bytes);
  if (text.size() == limits::error_response_bytes) text = without_split_character(text);
  constexpr std::string_view whitespace = " \t\r\n";
  text.remove_prefix(std::min(text.find_first_not_of(whitespace), text.size()));
  return std::string(text.substr(0, text.find_last_not_of(whitespace) + 1));
}

}  // namespace ringside::worker
