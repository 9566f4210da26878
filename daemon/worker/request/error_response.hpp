// Keeps the start of a failed request's response, so that a developer can see why it failed without searching the
// app's logs (decisions/0142). No I/O happens here.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "proto/http/message.hpp"

namespace ringside::worker {

class ErrorResponse {
 public:
  // Call with the headers of a response whose status means failure. add() then collects its body.
  void begin(const http::ResponseHead&);
  void add(std::string_view body) {
    if (wants_body()) body_->append(body.substr(0, wanted_ - body_->size()));
  }
  // Records a failure if these headers or trailers have a gRPC status other than OK. Its text is the grpc-message.
  void check_grpc_status(const std::vector<http::Field>&);
  void set(std::string_view text);  // records a failure whose text is already known
  void clear() {
    body_.reset();
    wanted_ = 0;
  }

  [[nodiscard]] bool has_failed() const { return body_.has_value(); }
  [[nodiscard]] bool wants_body() const { return body_ && body_->size() < wanted_; }
  // At most limits::error_response_bytes, without surrounding whitespace. For an error of another ringside, this is
  // its `detail`. It is empty if the body was compressed, and may not be valid UTF-8.
  [[nodiscard]] std::string text() const;

 private:
  std::optional<std::string> body_;  // nullopt: the request hasn't failed
  std::uint16_t wanted_ = 0;         // how many bytes of the body to keep
  bool is_problem_ = false;          // the body is ringside's own application/problem+json
};

}  // namespace ringside::worker
