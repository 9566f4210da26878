// Formats times for HTTP: deadlines, and the Date header of responses (RFC 9110 6.6.1), which is rebuilt once
// a second.
#pragma once

#include <string>
#include <string_view>

#include "daemon/base/text.hpp"
#include "daemon/base/time.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

class DateField {
 public:
  // Adds Date unless the app has set it. The header's value is valid until the next call.
  void add_to(http::ResponseHead&);

 private:
  Instant text_expires_at_{};
  std::string text_;
};

// Formats instants as wall-clock times. The text is cached, as consecutive instants mostly share a second.
class Times {
 public:
  // RFC 3339: "2025-01-02T03:04:05.678Z". The view is valid until the next call.
  [[nodiscard]] std::string_view at(Instant);

 private:
  Instant second_began_at_ = never;  // start of the second that text_ shows
  TimeText text_{};
};

}  // namespace ringside::worker
