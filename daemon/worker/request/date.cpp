#include "daemon/worker/request/date.hpp"

#include <array>
#include <ctime>

#include "daemon/net/clock.hpp"

namespace ringside::worker {
namespace {

// Formats the time in the form "Sun, 06 Nov 1994 08:49:37 GMT". The daemon never leaves the "C" locale.
std::string http_date(WallTime time) {
  const std::time_t seconds = std::chrono::system_clock::to_time_t(time);
  std::tm parts{};
  ::gmtime_r(&seconds, &parts);
  std::array<char, 40> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%a, %d %b %Y %H:%M:%S GMT", &parts)};
}

}  // namespace

void DateField::add_to(http::ResponseHead& head) {
  if (http::find(head.fields, http::Name::date)) return;
  const auto now = Clock::now();
  if (now >= text_expires_at_) {
    const auto wall = net::wall_now();
    text_ = http_date(wall);
    text_expires_at_ = now + std::chrono::seconds(1) - wall.time_since_epoch() % std::chrono::seconds(1);
  }
  head.fields.push_back({"Date", text_, http::Name::date});
}

// The system clock is read again whenever `moment` is in another second, because that clock may be adjusted.
std::string_view Times::at(Instant moment) {
  using namespace std::chrono;
  constexpr std::size_t millis_offset = 20;  // the length of "2025-01-02T03:04:05."
  if (second_began_at_ == never || moment < second_began_at_ || moment >= second_began_at_ + seconds(1)) {
    const auto wall = floor<Millis>(system_clock::now() + (moment - Clock::now()));
    second_began_at_ = moment - wall.time_since_epoch() % seconds(1);
    text_ = rfc3339_text(wall);
  }
  auto millis = static_cast<unsigned>(floor<milliseconds>(moment - second_began_at_).count());
  for (std::size_t i = millis_offset + 3; i-- > millis_offset; millis /= 10)
    text_[i] = static_cast<char>('0' + millis % 10);
  return {text_.data(), text_.size()};
}

}  // namespace ringside::worker
