// Cron expressions with a time zone. The fields are those of crontab(5):
//
//   minute  hour  day of the month  month  day of the week  [IANA zone; the default is UTC]
//
// A field is a list of `*`, `N` and `N-M`, each with an optional `/STEP`. Months and days of the week can
// also be written as three-letter English names. Sunday is 0 or 7. If neither of the two day fields begins
// with `*`, a day only has to match one of them. The shorthands @hourly, @daily, @midnight, @weekly, @monthly,
// @yearly and @annually can replace the five fields.
#pragma once

#include <string>
#include <string_view>

#include "daemon/base/result.hpp"
#include "daemon/base/time.hpp"

namespace ringside::calendar {

// Returns the first time after `after` that matches the expression. If a clock change such as daylight saving
// time skips the matching time, it moves to the end of the gap. If a time occurs twice, only the first
// occurrence counts for a job at fixed times. As in Debian's cron, both count if the minute or the hour begins
// with `*`. They also do if the expression lists every hour.
//
// Fails with a one-sentence error if the expression is malformed, its date never occurs, or this host lacks
// its time zone. A zone is loaded from the system's tzdata on first use, and then cached. Thread-safe.
[[nodiscard]] Result<WallTime, std::string> next_time(std::string_view expression, WallTime after);

// Returns the match that is closest to `time`, which is `time` itself if it matches. Given a match from before
// the zone's rules changed, this is where that match has moved to. Fails like next_time().
[[nodiscard]] Result<WallTime, std::string> nearest_time(std::string_view expression, WallTime time);

}  // namespace ringside::calendar
