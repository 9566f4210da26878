#include "daemon/calendar/cron.hpp"

#include <catch2/catch.hpp>

#include "daemon/base/text.hpp"

namespace ringside::cron_test {
namespace {

using namespace std::chrono_literals;

WallTime utc(const std::string& minute) {
  return parse_rfc3339(minute + ":00Z").value();
}

}  // namespace

TEST_CASE("the times of a cron expression follow its fields and the clock of its zone") {
  // Each time is in UTC, and is the next one after its predecessor. 2027 begins on a Friday.
  for (const auto& [expression, times] : std::vector<std::pair<std::string, std::string>>{
           {"* * * * *", "2027-12-31T23:58 2027-12-31T23:59 2028-01-01T00:00"},
           {" */25  * * * * UTC", "2027-01-01T00:25 2027-01-01T00:50 2027-01-01T01:00"},
           {"5,10-20/10 3 * * *", "2027-01-01T03:05 2027-01-01T03:10 2027-01-01T03:20 2027-01-02T03:05"},
           {"0 20/3 * * *", "2027-01-01T20:00 2027-01-01T23:00 2027-01-02T20:00"},
           {"0 0 31 * *", "2027-01-31T00:00 2027-03-31T00:00"},
           {"0 0 1 JAN,dec *", "2027-01-01T00:00 2027-12-01T00:00 2028-01-01T00:00"},
           {"0 0 * * 0", "2027-01-01T00:00 2027-01-03T00:00 2027-01-10T00:00"},
           {"0 0 * * 7", "2027-01-01T00:00 2027-01-03T00:00 2027-01-10T00:00"},
           {"0 0 * * sat-sun", "2027-01-01T00:00 2027-01-02T00:00 2027-01-03T00:00 2027-01-09T00:00"},
           // either field of days, unless one begins with a star
           {"0 0 5 * mon", "2027-01-01T00:00 2027-01-04T00:00 2027-01-05T00:00 2027-01-11T00:00"},
           {"0 0 */2 * mon", "2027-01-01T00:00 2027-01-11T00:00 2027-01-25T00:00"},
           // 2100 is no leap year
           {"0 0 29 2 *", "2096-02-29T00:00 2104-02-29T00:00"},
           {"0 0 29 2 */7", "2088-02-29T00:00 2128-02-29T00:00"},
           {"0 0 * * mon Asia/Kathmandu", "2027-01-01T00:00 2027-01-03T18:15"},
           // gaps, the last one of a whole day
           {"30 2 * * * Europe/Berlin", "2027-03-27T01:30 2027-03-28T01:00 2027-03-29T00:30"},
           {"*/30 * * * * Europe/Berlin", "2027-03-28T00:30 2027-03-28T01:00 2027-03-28T01:30"},
           {"0 12 * * * Pacific/Apia", "2011-12-29T22:00 2011-12-30T10:00 2011-12-30T22:00"},
           // repeated times
           {"30 2 * * * Europe/Berlin", "2027-10-30T00:30 2027-10-31T00:30 2027-11-01T01:30"},
           {"30 2 * * * Europe/Berlin", "2027-10-31T01:10 2027-11-01T01:30"},
           {"0,30 1-3 * * * Europe/Berlin", "2027-10-31T00:00 2027-10-31T00:30 2027-10-31T02:00"},
           {"*/30 * * * * Europe/Berlin",
            "2027-10-31T00:00 2027-10-31T00:30 2027-10-31T01:00 2027-10-31T01:30 2027-10-31T02:00"},
           {"10 0-23 * * * Europe/Berlin",
            "2027-10-30T23:10 2027-10-31T00:10 2027-10-31T01:10 2027-10-31T02:10"},
           {"*/40 2 * * * Europe/Berlin",
            "2027-10-31T00:40 2027-10-31T01:00 2027-10-31T01:40 2027-11-01T01:00"},
           {"@hourly America/Santiago", "2025-04-06T02:00 2025-04-06T03:00 2025-04-06T04:00"},  // at midnight
           {"@daily America/Havana", "2025-11-01T04:00 2025-11-02T04:00 2025-11-03T05:00"},
           // shorthands
           {"@hourly", "2027-01-01T00:00 2027-01-01T01:00"},
           {" @daily  Europe/Berlin", "2027-01-01T00:00 2027-01-01T23:00"},
           {"@midnight", "2027-01-01T00:00 2027-01-02T00:00"},
           {"@weekly", "2027-01-01T00:00 2027-01-03T00:00 2027-01-10T00:00"},
           {"@monthly", "2027-01-01T00:00 2027-02-01T00:00"},
           {"@yearly", "2027-01-01T00:00 2028-01-01T00:00"},
           {"@annually", "2027-01-01T00:00 2028-01-01T00:00"},
           // tzdata lists no change after 2037
           {"0 12 1 1,7 * Europe/Berlin", "2050-01-01T11:00 2050-07-01T10:00 2051-01-01T11:00"},
           {"30 2 * * * Europe/Berlin", "2040-03-24T01:30 2040-03-25T01:00 2040-03-26T00:30"},
       }) {
    const std::vector<std::string> all = split(times, ' ');
    for (std::size_t i = 1; i < all.size(); ++i)
      for (const WallTime after : {utc(all[i - 1]), utc(all[i]) - 1ms}) {
        CAPTURE(expression, rfc3339(after));
        const auto next = calendar::next_time(expression, after);
        CHECK((next ? rfc3339(*next) : next.error()) == rfc3339(utc(all[i])));
      }
  }
}

TEST_CASE("the error of a cron expression names the part that is wrong") {
  const auto refuses = [](const std::string& expression, const std::string& words) {
    CAPTURE(expression);
    const auto next = calendar::next_time(expression, utc("2027-01-01T00:00"));
    CHECK_THAT(next ? "accepted" : next.error(), Catch::Contains(words));
  };
  for (const char* whole :
       {"", "* * * *", "* * * * * UTC UTC", "* * * * * /etc/localtime", "CRON_TZ=UTC * * * * *"})
    refuses(whole, "five fields and an optional zone");
  for (const char* whole :
       {"0 * * * * *", "0 0 9 * * MON", "0 0 9 ? * mon-fri", "0 0 12 * * ?", "0 9 * * * 2027",
        "0 0 9 ? * FRI#3", "0 0 9 ? * L", "0 0 9 * * MON Europe/Berlin"})
    refuses(whole, "has six fields");
  refuses("0 0 12 * * ? 2027", "has seven fields");
  refuses("0 12 ? * mon", "write * instead");
  refuses("@every 5m", "Ringside-Every");
  refuses("@reboot", "when it starts");
  refuses("@dayly", "@daily");
  refuses("@daily 5", "followed by a zone");
  for (const std::string minute : {"60", "-1", "1-", "5-1", "1-2-3", "*-5", "*/", "*/0", "*/61", "/5", "1,",
                                   ",1", "jan", "99999999999999999999"})
    refuses(minute + " * * * *", "the minute '" + minute + "'");
  refuses("* 24 * * *", "the hour '24'");
  for (const std::string day : {"0", "32", "L"}) refuses("* * " + day + " * *", "the day of the month");
  for (const std::string month : {"0", "13", "anf"}) refuses("* * * " + month + " *", "the month '" + month);
  for (const std::string day : {"8", "monday", "fri-mon"}) refuses("* * * * " + day, "the day of the week");
  for (const std::string zone : {"Mars/Olympus", "Europe", "localtime", "Europe/../UTC", "Europe//Berlin"})
    refuses("* * * * * " + zone, "no time zone '" + zone + "'");
  refuses("0 0 30 feb *", "never occurs");
}

}  // namespace ringside::cron_test
