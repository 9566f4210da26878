#include "daemon/base/retry_after.hpp"

#include <algorithm>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"

namespace ringside {
namespace {

std::optional<WallTime> parse_http_date(std::string_view text) {
  constexpr std::string_view months = "Jan01Feb02Mar03Apr04May05Jun06Jul07Aug08Sep09Oct10Nov11Dec12";
  const std::vector<std::string> words = split(text, ' ');
  if (words.size() != 6 || words[2].size() != 3 || words[5] != "GMT") return std::nullopt;
  const std::size_t month = months.find(words[2]);
  if (month == months.npos) return std::nullopt;
  return parse_rfc3339(words[3] + "-" + std::string(months.substr(month + 3, 2)) + "-" + words[1] + "T" +
                       words[4] + "Z");
}

}  // namespace

Millis with_jitter(Millis pause, Rng& rng) {
  return pause + Millis(rng.below(static_cast<std::uint64_t>(pause.count()) / 4 + 1));
}

Millis parse_retry_after(std::string_view text, WallTime now) {
  const auto seconds = parse_time_left(std::string(text) + "s");
  const Millis pause = seconds && text.find_first_not_of("0123456789.") == text.npos
                           ? *seconds
                           : parse_http_date(text).value_or(now) - now;
  return std::clamp<Millis>(pause, Millis::zero(), limits::timeout_max);
}

}  // namespace ringside
