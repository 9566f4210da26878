#include "daemon/calendar/cron.hpp"

#include <cctz/civil_time.h>
#include <cctz/time_zone.h>
#include <unistd.h>

#include <algorithm>
#include <bitset>
#include <cctype>
#include <map>
#include <mutex>

#include "daemon/base/text.hpp"

namespace ringside::calendar {
namespace {

using CronValues = std::bitset<60>;

// The syntax of one of the five fields of a cron expression.
struct CronField {
  std::string_view what;  // the field's name, such as "minute"
  std::int64_t least, most;
  std::string_view names{};  // three-letter names of the values, starting at `least`

  [[nodiscard]] std::optional<std::int64_t> value_of(std::string_view text) const {
    const auto lower = [](unsigned char c) { return std::tolower(c); };
    for (std::size_t at = 0; at < names.size(); at += 3)
      if (std::ranges::equal(text, names.substr(at, 3), {}, lower))
        return least + static_cast<std::int64_t>(at / 3);
    const auto number = parse_integer(text);
    return number && *number >= least && *number <= most ? std::optional(*number) : std::nullopt;
  }

  // Adds one item of a list. Returns false if it is malformed.
  bool add_item(std::string_view item, CronValues& values) const {
    const bool has_step = item.find('/') != item.npos;
    std::string_view range = take_until(item, '/');
    const auto step = parse_integer(has_step ? item : "1");
    const bool is_all = range == "*", has_end = range.find('-') != range.npos;
    const auto first = is_all ? least : value_of(take_until(range, '-'));
    auto last = has_end ? value_of(range) : is_all || has_step ? most : first;
    if (names.starts_with("sun") && first > 0 && last == 0) last = most;  // as in sat-sun
    if (!step || *step < 1 || *step > most + 1 || !first || !last || *first > *last) return false;
    for (std::int64_t value = *first; value <= *last; value += *step)
      values.set(static_cast<std::size_t>(value));
    return true;
  }
};

constexpr std::array<CronField, 5> cron_fields{{{"minute", 0, 59},
                                                {"hour", 0, 23},
                                                {"day of the month", 1, 31},
                                                {"month", 1, 12, "janfebmaraprmayjunjulaugsepoctnovdec"},
                                                {"day of the week", 0, 7, "sunmontuewedthufrisat"}}};

// The second folder is for the container image, from which apps copy only /usr/local.
constexpr std::array zone_folders{"/usr/share/zoneinfo/", "/usr/local/share/ringside/zoneinfo/"};

// cctz caches every name that it is given forever, so we only pass it the names of existing files. Requiring
// an initial capital excludes `localtime`, which could differ between members.
std::optional<cctz::time_zone> find_zone(const std::string& name) {
  static std::mutex mutex;
  static std::map<std::string, cctz::time_zone> known{{"UTC", cctz::utc_time_zone()}};
  const std::lock_guard lock(mutex);
  if (const auto found = known.find(name); found != known.end()) return found->second;
  if (name.front() < 'A' || name.front() > 'Z' || name.find('.') != name.npos || name.find("//") != name.npos)
    return std::nullopt;
  for (const char* folder : zone_folders)
    if (cctz::time_zone zone;
        ::access((folder + name).c_str(), R_OK) == 0 && cctz::load_time_zone(folder + name, &zone))
      return known[name] = zone;
  return std::nullopt;
}

struct Cron {
  std::array<CronValues, cron_fields.size()> values{};
  bool takes_either_day = false;  // a day only has to match the day of the month or the day of the week
  cctz::time_zone zone{};

  // Whether the expression matches this date.
  [[nodiscard]] bool matches_day(cctz::civil_day day) const {
    const auto& [minutes, hours, days, months, weekdays] = values;
    const auto weekday = static_cast<std::size_t>(cctz::get_weekday(day)) + 1;  // cctz counts from Monday
    const bool by_date = days[static_cast<std::size_t>(day.day())],
               by_weekday = weekdays[weekday] || weekdays[weekday % 7];
    return months[static_cast<std::size_t>(day.month())] &&
           (takes_either_day ? by_date || by_weekday : by_date && by_weekday);
  }
  [[nodiscard]] bool matches_time_of_day(cctz::civil_minute time) const {
    const auto& [minutes, hours, days, months, weekdays] = values;
    return minutes[static_cast<std::size_t>(time.minute())] && hours[static_cast<std::size_t>(time.hour())];
  }
};

Result<Cron, std::string> parse_cron(std::string_view expression) {
  std::vector<std::string> words = split(expression, ' ');
  std::erase(words, "");
  if (words.size() == cron_fields.size()) words.emplace_back("UTC");
  if (words.size() != cron_fields.size() + 1 || words.back().front() < 'A')
    return quote(expression) + " must have five fields and an optional zone, as in '0 2 * * * Europe/Berlin'";
  Cron cron{.takes_either_day = !words[2].starts_with('*') && !words[4].starts_with('*')};
  for (std::size_t i = 0; i < cron_fields.size(); ++i)
    for (const std::string& item : split(words[i], ','))
      if (const CronField& field = cron_fields[i]; !field.add_item(item, cron.values[i]))
        return "the " + std::string(field.what) + " " + quote(words[i]) +
               " must be a list of *, N or N-M, each with an optional /STEP, and with numbers from " +
               std::to_string(field.least) + " to " + std::to_string(field.most);
  const auto zone = find_zone(words.back());
  if (!zone)
    return "this host has no time zone " + quote(words.back()) +
           "; use a name such as Europe/Berlin, or install tzdata";
  cron.zone = *zone;
  return cron;
}

}  // namespace

Result<WallTime, std::string> next_time(std::string_view expression, WallTime after) {
  constexpr int most_years = 40;  // longest gap until 29 February falls on the same weekday again
  const auto cron = parse_cron(expression);
  if (!cron) return cron.error();
  const cctz::civil_minute start(cctz::convert(std::chrono::floor<std::chrono::seconds>(after), cron->zone));
  for (cctz::civil_day day(start); day.year() <= start.year() + most_years; ++day) {
    if (!cron->matches_day(day)) continue;
    for (auto local = std::max<cctz::civil_minute>(day, start); cctz::civil_day(local) == day; ++local) {
      if (!cron->matches_time_of_day(local)) continue;
      const auto found = cron->zone.lookup(local);
      const WallTime time = found.kind == found.SKIPPED ? found.trans : found.pre;
      if (time > after) return time;
    }
  }
  return quote(expression) + " specifies a date that never occurs";
}

}  // namespace ringside::calendar
