// Cron expressions with a time zone. The fields are those of crontab(5):
//
//   minute  hour  day of the month  month  day of the week  [IANA zone; the default is UTC]
//
// A field is a list of `*`, `N` and `N-M`, each with an optional `/STEP`. Months and days of the week have English
// names of three letters. Sunday is 0 or 7. If neither field of days begins with `*`, a day needs to match only one.
#pragma once

#include <string>
#include <string_view>

#include "daemon/base/result.hpp"
#include "daemon/base/time.hpp"

namespace ringside::calendar {

// Returns the first time of the expression that is later than `after`. A time that a change of the clock skips is
// moved to the end of the gap. Of a time that occurs twice, only the first counts.
//
// The error is one sentence: the expression is malformed, its day never comes, or this host lacks its zone. A zone is
// read from the system's tzdata on its first use, and is then kept. Thread-safe.
[[nodiscard]] Result<WallTime, std::string> next_time(std::string_view expression, WallTime after);

}  // namespace ringside::calendar
