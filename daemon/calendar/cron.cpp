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
  bool has_fixed_times = true;    // it matches a time only once, even if the clock is set back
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

  // Returns the first match after `after`, in the order of the local times that begin at `from`.
  [[nodiscard]] std::optional<WallTime> search(WallTime from, WallTime after) const {
    constexpr int most_years = 40;  // longest gap until 29 February falls on the same weekday again
    const cctz::civil_minute start(local_time(from));
    for (cctz::civil_day day(start); day.year() <= start.year() + most_years; ++day) {
      if (!matches_day(day)) continue;
      for (auto local = std::max<cctz::civil_minute>(day, start); cctz::civil_day(local) == day; ++local) {
        if (!matches_time_of_day(local)) continue;
        const auto found = zone.lookup(local);
        const bool is_second_pass = found.kind == found.REPEATED && !has_fixed_times && from >= found.trans;
        const WallTime time = found.kind == found.SKIPPED ? found.trans
                              : is_second_pass            ? found.post
                                                          : found.pre;
        if (time > after) return time;
      }
    }
    return std::nullopt;
  }
  [[nodiscard]] cctz::civil_second local_time(WallTime time) const {
    return cctz::convert(std::chrono::floor<std::chrono::seconds>(time), zone);
  }
};

constexpr std::pair<std::string_view, std::string_view> cron_shorthands[] = {
    {"@hourly", "0 * * * *"},  {"@daily", "0 0 * * *"},  {"@midnight", "0 0 * * *"}, {"@weekly", "0 0 * * 0"},
    {"@monthly", "0 0 1 * *"}, {"@yearly", "0 0 1 1 *"}, {"@annually", "0 0 1 1 *"}};

Result<std::vector<std::string>, std::string> fields_of_shorthand(const std::string& word) {
  for (const auto& [name, fields] : cron_shorthands)
    if (word == name) return split(fields, ' ');
  if (word == "@every")
    return std::string(
        "@every is not supported; for a fixed interval, use the option every (Ringside-Every)");
  if (word == "@reboot")
    return std::string("@reboot is not supported; have the app send a job without a schedule when it starts");
  return quote(word) + " must be @hourly, @daily, @midnight, @weekly, @monthly, @yearly or @annually";
}

// Whether the last word of an expression is a field rather than a zone. Quartz also has `?`, `L` and `MON#2`.
bool looks_like_field(std::string_view word) {
  const auto name = word.substr(0, word.find_first_of(",-/#"));
  return word.find_first_of("0123456789*?") == 0 || name == "L" || cron_fields.back().value_of(name);
}

// Returns the five fields and the zone.
Result<std::vector<std::string>, std::string> words_of_cron(std::string_view expression) {
  std::vector<std::string> words = split(expression, ' ');
  std::erase(words, "");
  if (!words.empty() && words.front().starts_with('@')) {
    auto fields = fields_of_shorthand(words.front());
    if (!fields) return fields;
    if (words.size() > 2 || (words.size() == 2 && looks_like_field(words.back())))
      return words.front() + " can only be followed by a zone, as in '@daily Europe/Berlin'";
    fields->push_back(words.size() == 2 ? words.back() : "UTC");
    return fields;
  }
  if (words.size() == cron_fields.size() || (!words.empty() && looks_like_field(words.back())))
    words.emplace_back("UTC");
  const std::size_t fields = words.empty() ? 0 : words.size() - 1;
  if ((fields == 6 || fields == 7) && looks_like_field(words.front()) && looks_like_field(words[fields - 1]))
    return quote(expression) + " has " + (fields == 6 ? "six" : "seven") +
           " fields, but must have five fields, from the minute to the day of the week; leave out the "
           "seconds "
           "and the year, and write * instead of ?";
  if (fields != cron_fields.size() || words.back().front() < 'A' ||
      words.front().find('=') != std::string::npos)
    return quote(expression) + " must have five fields and an optional zone, as in '0 2 * * * Europe/Berlin'";
  if (std::ranges::count(words, "?") > 0) return quote(expression) + " has Quartz's ?; write * instead";
  return words;
}

Result<Cron, std::string> parse_cron(std::string_view expression) {
  const auto found = words_of_cron(expression);
  if (!found) return found.error();
  const std::vector<std::string>& words = *found;
  Cron cron{.takes_either_day = !words[2].starts_with('*') && !words[4].starts_with('*')};
  for (std::size_t i = 0; i < cron_fields.size(); ++i)
    for (const std::string& item : split(words[i], ','))
      if (const CronField& field = cron_fields[i]; !field.add_item(item, cron.values[i]))
        return "the " + std::string(field.what) + " " + quote(words[i]) +
               " must be a list of *, N or N-M, each with an optional /STEP, and with numbers from " +
               std::to_string(field.least) + " to " + std::to_string(field.most);
  cron.has_fixed_times =
      !words[0].starts_with('*') && !words[1].starts_with('*') && cron.values[1].count() < 24;
  const auto zone = find_zone(words.back());
  if (!zone)
    return "this host has no time zone " + quote(words.back()) +
           "; use a name such as Europe/Berlin, or install tzdata";
  cron.zone = *zone;
  return cron;
}

}  // namespace

Result<WallTime, std::string> next_time(std::string_view expression, WallTime after) {
  const auto cron = parse_cron(expression);
  if (!cron) return cron.error();
  const auto next = cron->search(after, after);
  if (!next) return quote(expression) + " specifies a date that never occurs";
  // If the clock is about to be set back, an earlier local time may come first.
  const auto now = cron->zone.lookup(cron->local_time(after));
  if (now.kind != now.REPEATED || after >= now.trans) return *next;
  return std::min(*next, cron->search(now.trans, after).value_or(*next));
}

Result<WallTime, std::string> nearest_time(std::string_view expression, WallTime time) {
  constexpr Millis largest_shift = std::chrono::hours(26);  // from UTC-12 to UTC+14
  const auto later = next_time(expression, time - Millis(1));
  if (!later || *later == time) return later;
  WallTime nearest = *later;
  for (auto earlier = next_time(expression, time - std::min(*later - time, largest_shift));
       earlier && *earlier < time; earlier = next_time(expression, *earlier))
    nearest = *earlier;
  return nearest;
}

}  // namespace ringside::calendar
