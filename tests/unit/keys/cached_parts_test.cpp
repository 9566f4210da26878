// A read that only confirms the cached version of a row doesn't load its parts.
#include <catch2/catch.hpp>

#include "tests/unit/keys/table_node.hpp"

namespace ringside::cached_parts_test {
namespace {

using namespace table_node;

struct Marker final : Part {
  [[nodiscard]] std::size_t cached_bytes() const override { return 0; }
};

// Has cached the key "k" with a part. Each later request has to check the key's version.
struct CheckingNode : Node {
  CheckingNode() {
    others_write("first");
    renew_stored_part();
    REQUIRE(begin(1) == Begun::waits);
    read();
    REQUIRE(events() == "1 runs");
    cached = snapshot.parts.get<Marker>();
    ++ownership;
  }
  void renew_stored_part() { store["k"].parts.set<Marker>(new Marker); }

  boost::intrusive_ptr<const Marker> cached;
};

}  // namespace

TEST_CASE_METHOD(CheckingNode,
                 "the cached parts are kept unless the row's version or generation has changed") {
  const std::string changed = GENERATE("nothing", "version", "generation");
  REQUIRE(unchanged(1) == Committed::stored);
  if (changed == "version") others_write("second");
  if (changed == "generation") ++store["k"].generation;
  renew_stored_part();
  REQUIRE(begin(2) == Begun::waits);
  const auto rows = take_reads();
  CHECK(rows.at(0).omits_parts == (changed == "nothing"));
  table.read(rows, now);
  REQUIRE(events() == "2 runs");
  CHECK(snapshot.parts.get<Marker>() == (changed == "nothing" ? cached : store["k"].parts.get<Marker>()));
}

TEST_CASE_METHOD(CheckingNode, "a read that finds the version of a write in flight loads no parts") {
  const bool is_confirmed_first = GENERATE(false, true);
  REQUIRE(change(1, "second") == Committed::waits);
  const auto results = reach_store(take());
  REQUIRE(begin(2) == Begun::waits);
  const auto rows = take_reads();
  CHECK(rows.at(0).omits_parts);
  if (is_confirmed_first) table.written(results, now);
  table.read(rows, now);
  CHECK_THAT(events(), Catch::Contains("2 runs"));
  CHECK(snapshot.parts.get<Marker>() == cached);
}

TEST_CASE_METHOD(CheckingNode,
                 "a row without parts is read again if its cached version was dropped meanwhile") {
  REQUIRE(change(1, "second") == Committed::waits);
  const auto writes = take();
  REQUIRE(begin(2) == Begun::waits);
  const auto rows = take_reads();
  REQUIRE(rows.at(0).omits_parts);
  store["k"].version = {};  // a failover loses the row, and another member writes it anew
  others_write("theirs");
  renew_stored_part();
  write(writes);
  REQUIRE(events() == "1 void");
  table.read(rows, now);
  CHECK(events().empty());
  read();
  REQUIRE(events() == "2 runs");
  CHECK(value() == "theirs");
  CHECK(snapshot.parts.get<Marker>() == store["k"].parts.get<Marker>());
}

}  // namespace ringside::cached_parts_test
