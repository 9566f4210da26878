// Store::scan_alarms() of both engines, against a model.
#include "tests/unit/keys/stored_alarms.hpp"
#include "tests/unit/store/place.hpp"

namespace ringside::scan_alarms_test {
namespace {

using Alarms = std::vector<keys::Alarm>;

constexpr WallTime now = test::store_now;

void write(store::Store& store, const Alarms& alarms) {
  std::vector<keys::Write> writes;
  for (const auto& [key, due, label] : alarms)
    writes.push_back(
        {key, {test::store_row(1, "").version, nullptr, now, due}, test::store_row(0, "").version});
  REQUIRE(test::outcomes(store.write(writes, now)) == std::string(alarms.size(), 's'));
}

}  // namespace

TEST_CASE("the pages of a scan have each alarm of its slices and times once") {
  const test::StorePlace place(GENERATE(from_range(test::engines())));
  const auto store = test::open_store(place.where());
  Rng rng(1);
  Alarms alarms;
  test::StoredAlarms model;
  // Few slices and times, so that pages end among alarms that have both in common.
  const std::vector<ring::Slice> used{0, 1, 2000, 4095};
  for (int i = 100'000; alarms.size() < 60; ++i) {
    const std::string key = "a b" + std::to_string(i);
    if (std::ranges::count(used, ring::slice_of(key)) == 0) continue;
    alarms.push_back({key, rng.chance(1, 10) ? WallTime{} : now + Millis(rng.below(4))});
    if (alarms.back().due != WallTime{}) model.add(ring::slice_of(key), alarms.back());
  }
  write(*store, alarms);

  std::size_t later_pages = 0;
  for (int round = 0; round < 80; ++round) {
    keys::AlarmScan scan{.from = rng.chance(1, 2) ? WallTime{} : now + Millis(rng.below(3)),
                         .until = now + Millis(1 + rng.below(4))};
    for (const ring::Slice slice : used) scan.slices[static_cast<std::size_t>(slice)] = rng.chance(2, 3);
    const int most = 1 + static_cast<int>(rng.below(round < 40 ? 12 : 60));
    CAPTURE(round, most);
    do {
      const auto page = store->scan_alarms(scan, most);
      const keys::AlarmPage expected = model.page(scan, most);
      REQUIRE(page.has_value());
      REQUIRE(page->alarms == expected.alarms);
      REQUIRE(page->last.has_value() == expected.last.has_value());
      if (page->last)
        REQUIRE((page->last->slice == expected.last->slice && page->last->alarm == expected.last->alarm));
      scan.after = page->last;
      later_pages += scan.after.has_value();
    } while (scan.after);
  }
  CHECK(later_pages > 40);
}

}  // namespace ringside::scan_alarms_test
