// The rows of the members, in both engines.
#include "tests/unit/store/place.hpp"

namespace ringside::members_test {

TEST_CASE("a renewal tells of the doubts of others, and of the removal of its own row") {
  using enum ownership::Renewal;
  const test::StorePlace place(GENERATE(from_range(test::engines())));
  const auto store = test::open_store(place.where());
  const auto renew = [&](ownership::Presence& row, bool inserts = false) {
    ++row.beat;
    const auto renewal = store->renew_member(row, inserts);
    REQUIRE(renewal.has_value());
    return *renewal;
  };
  ownership::Presence a{
      {"shop", "a b", "10.0.0.1:7601", ownership::MemberRecord::Role::owner, 0xffffffff, true}, "1"};
  a.ring_size = 5000;
  a.is_alone = GENERATE(false, true);
  ownership::Presence b{{"shop", "b", "10.0.0.2:7601"}, "2", 0, true};
  CHECK(renew(a, true) == calm);
  CHECK(renew(a, true) == calm);  // as after a lost reply
  CHECK(renew(b, true) == calm);
  CHECK(renew(a) == in_doubt);

  ownership::Presence earlier = b;
  CHECK(renew(b) == calm);
  REQUIRE(store->renew_member(earlier, false).has_value());
  REQUIRE(store->remove_member(earlier).has_value());
  CHECK(renew(b) == calm);
  REQUIRE(store->remove_member(b).has_value());
  CHECK(renew(b) == removed);
  CHECK(renew(a) == calm);
  const auto rows = store->members();
  CHECK((rows.has_value() && *rows == std::vector{a}));
}

}  // namespace ringside::members_test
