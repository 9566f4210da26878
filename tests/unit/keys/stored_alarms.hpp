// Alarms in memory, which are scanned as store::Store::scan_alarms() specifies.
#pragma once

#include <set>
#include <tuple>

#include "daemon/keys/row.hpp"

namespace ringside::test {

class StoredAlarms {
 public:
  void add(ring::Slice slice, const keys::Alarm& alarm) { rows_.emplace(slice, alarm.due, alarm.key); }
  void remove_due(WallTime now) {
    std::erase_if(rows_, [now](const auto& row) { return std::get<WallTime>(row) < now; });
  }

  [[nodiscard]] keys::AlarmPage page(const keys::AlarmScan& scan, int most) const {
    keys::AlarmPage page;
    const auto& after = scan.after;
    auto row = after ? rows_.upper_bound({after->slice, after->alarm.due, after->alarm.key}) : rows_.begin();
    for (; row != rows_.end() && !page.last; ++row) {
      const auto& [slice, due, key] = *row;
      const bool is_wanted = scan.slices[static_cast<std::size_t>(slice)];
      if (!is_wanted || due < scan.from || due >= scan.until) continue;
      page.alarms.push_back({key, due});
      if (std::ssize(page.alarms) == most) page.last = {slice, page.alarms.back()};
    }
    return page;
  }

 private:
  std::set<std::tuple<ring::Slice, WallTime, std::string>> rows_;
};

}  // namespace ringside::test
