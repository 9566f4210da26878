#include "daemon/worker/request/grpc.hpp"

#include <algorithm>
#include <charconv>

#include "proto/http/syntax.hpp"

namespace ringside::worker {
namespace {

// Clients retry UNAVAILABLE automatically, so it is used only for requests that certainly reached no app.
GrpcStatus grpc_status_for(api::Code code) {
  switch (code) {
    case api::Code::bad_request:
    case api::Code::bad_key:
    case api::Code::missing_key:
    case api::Code::unknown_node:
    case api::Code::unknown_app:
    case api::Code::no_route:
    case api::Code::idempotency_mismatch:
    case api::Code::no_stream:
    case api::Code::bad_offset:
    case api::Code::stream_gone:
    case api::Code::stream_conflict:
    case api::Code::stale_producer:
    case api::Code::not_implemented:
    case api::Code::wrong_host: return GrpcStatus::invalid_argument;
    case api::Code::wrong_origin:
    case api::Code::reserved_path:
    case api::Code::forbidden: return GrpcStatus::permission_denied;
    case api::Code::unauthorized: return GrpcStatus::unauthenticated;
    case api::Code::body_too_large:
    case api::Code::state_too_large:
    case api::Code::key_queue_full:
    case api::Code::idempotency_full:
    case api::Code::outbox_full:
    case api::Code::stream_full:
    case api::Code::overloaded: return GrpcStatus::resource_exhausted;
    case api::Code::timeout: return GrpcStatus::deadline_exceeded;
    case api::Code::no_state:
    case api::Code::state_differs:
    case api::Code::state_changed:
    case api::Code::response_not_stored:
    case api::Code::turn_aborted:
    case api::Code::store_unreachable:
    case api::Code::state_unconfirmed:
    case api::Code::state_not_stored:
    case api::Code::circuit_open:
    case api::Code::not_found:
    case api::Code::method_not_allowed:
    case api::Code::not_joined:
    case api::Code::no_owner:
    case api::Code::app_down:
    case api::Code::app_ended:
    case api::Code::deadline_passed:
    case api::Code::effect_refused:
    case api::Code::app_error:
    case api::Code::draining:
    case api::Code::name_conflict:
    case api::Code::not_owner:
    case api::Code::key_moved:
    case api::Code::peer_unreachable:
    case api::Code::peer_has_no_http:
    case api::Code::app_protocol:
    case api::Code::low_coverage:
    case api::Code::loop:
    case api::Code::deadlock:
    case api::Code::conflict:
    case api::Code::bad_setting:
    case api::Code::keyring_refused:
    case api::Code::internal:
      return api::row(code).executed_maybe ? GrpcStatus::unknown : GrpcStatus::unavailable;
  }
  return GrpcStatus::unknown;
}

}  // namespace

// gRPC percent-encodes '%' and all bytes that are not printable ASCII. An HTTP/2 field must not begin or end
// with a space (RFC 9113 8.2.1), and clients end the connection if it does.
std::string encode_grpc_message(std::string_view text) {
  static constexpr char hex[] = "0123456789ABCDEF";
  std::string out;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    const auto byte = static_cast<unsigned char>(c);
    const bool is_outer_space = c == ' ' && (i == 0 || i + 1 == text.size());
    if (byte >= 0x20 && byte < 0x7f && c != '%' && !is_outer_space) {
      out += c;
    } else {
      out += '%';
      out += hex[byte >> 4];
      out += hex[byte & 15];
    }
  }
  return out;
}

bool is_grpc_type(std::string_view content_type) noexcept {
  constexpr std::string_view type = "application/grpc";
  if (!http::equals_ignore_case(content_type.substr(0, type.size()), type)) return false;
  // "+proto" and parameters may follow. grpc-web is a different protocol.
  const auto rest = content_type.substr(type.size());
  return rest.empty() || rest.front() == '+' || rest.front() == ';';
}

bool is_grpc(const std::vector<http::Field>& fields) noexcept {
  const auto found = http::find(fields, http::Name::content_type);
  return found && is_grpc_type(*found);
}

std::string_view grpc_status_of(const http::ResponseHead& head, const http::Trailers& trailers) noexcept {
  return http::find(trailers, "grpc-status").value_or(http::find(head.fields, "grpc-status").value_or(""));
}

bool has_grpc_message(std::string_view body) noexcept {
  if (body.size() < empty_grpc_message.size()) return false;
  std::size_t length = 0;
  for (const char byte : body.substr(1, 4)) length = length << 8 | static_cast<unsigned char>(byte);
  return body.size() - empty_grpc_message.size() >= length;
}

bool is_grpc_method(std::string_view path) noexcept {
  if (!path.starts_with('/') || std::ranges::count(path, '/') != 2 || path.ends_with('/')) return false;
  const auto service = path.substr(1, path.rfind('/') - 1);
  return service.find('.') != service.npos ||
         (!service.empty() && service.front() != http::lower(service.front()));
}

bool calls_grpc_method(const http::RequestHead& head) noexcept {
  const std::string_view path = head.target;
  if (!is_grpc(head.fields) || path.find('?') != path.npos || std::ranges::count(path, '/') < 2 ||
      path.ends_with('/'))
    return false;
  const auto last = path.rfind('/');
  return path[last + 1] != http::lower(path[last + 1]) ||
         is_grpc_method(path.substr(path.rfind('/', last - 1)));
}

std::optional<Millis> parse_grpc_timeout(std::string_view text) noexcept {
  constexpr std::size_t digits_max = 8;
  if (text.size() < 2 || text.size() > digits_max + 1) return std::nullopt;
  std::int64_t number = 0;
  const char* unit = text.data() + text.size() - 1;
  const auto parsed = std::from_chars(text.data(), unit, number);
  if (parsed.ec != std::errc() || parsed.ptr != unit || number < 0) return std::nullopt;
  const auto at_least_1ms = [](Millis time) { return std::max(time, Millis(1)); };
  switch (*unit) {
    case 'H': return at_least_1ms(std::chrono::hours(number));
    case 'M': return at_least_1ms(std::chrono::minutes(number));
    case 'S': return at_least_1ms(std::chrono::seconds(number));
    case 'm': return at_least_1ms(Millis(number));
    case 'u': return at_least_1ms(std::chrono::duration_cast<Millis>(std::chrono::microseconds(number)));
    case 'n': return at_least_1ms(std::chrono::duration_cast<Millis>(std::chrono::nanoseconds(number)));
    default: return std::nullopt;  // the client has sent an unknown unit
  }
}

api::Response render_for_grpc(const api::Problem& problem) {
  const api::CodeRow& row = api::row(problem.code);
  api::Response response = api::render(problem);
  response.status = 200;
  response.body.clear();
  response.headers.emplace_back("Content-Type", "application/grpc");
  const std::string message = "ringside: " + std::string(row.name) + ": " +
                              (problem.detail.empty() ? std::string(row.title) : problem.detail) + ". " +
                              std::string(problem.remedy.empty() ? row.remedy : problem.remedy);
  const GrpcStatus status =
      problem.status == 408 ? GrpcStatus::deadline_exceeded : grpc_status_for(problem.code);
  response.headers.emplace_back("grpc-status", std::to_string(static_cast<int>(status)));
  response.headers.emplace_back("grpc-message", encode_grpc_message(message));
  return response;
}

}  // namespace ringside::worker
