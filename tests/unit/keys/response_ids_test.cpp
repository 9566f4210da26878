// The ids of stored responses that a key knows, and the lookups that they save (decisions/0088).
#include "daemon/keys/response_ids.hpp"

#include "tests/unit/keys/table_node.hpp"

namespace ringside::response_ids_test {
namespace {

using namespace table_node;
using List = std::vector<ResponseId>;

constexpr WallTime noon(12h), far(1000h);
constexpr Version since{5};

RepeatId id(std::uint64_t number) {
  return {0, number};
}
ResponseIds::Stored generation(const List& list) {
  return {list, {}};
}
ResponseIds known(const List& list = {}) {
  ResponseIds ids(since);
  ids.add_stored(since, generation(list));
  return ids;
}
// Those of the ids 1 to 5 that may have a response, as in "13".
std::string possible(const ResponseIds& ids, WallTime now = noon) {
  std::string text;
  for (std::uint64_t i = 1; i <= 5; ++i)
    if (ids.may_have(id(i), now)) text += std::to_string(i);
  return text;
}

// The row of "k" is cached, and came with these ids.
struct ListingNode : Node {
  explicit ListingNode(ResponseList list, Settings settings = {}) : Node(settings) {
    listed = std::move(list);
    others_write("a");
    reread();
  }
  void reread() {
    ++ownership;
    REQUIRE(begin(++last) == Begun::waits);
    read();
    (void)events();
    REQUIRE(unchanged(last) == Committed::stored);
  }
  // Sends a request with this id, which gives up afterwards. The store has no response for it.
  bool looks_up(std::uint64_t number) {
    if (begin(++last, "k", {.repeat = id(number)}) == Begun::waits && table.servers_with_reads() != 0) read();
    const std::size_t lookups = take_lookups().size();
    listing = table.take_listing();
    table.looked_up(std::vector<StoredResponsePtr>(lookups), now);
    table.end("k", {last}, now);
    (void)events();
    return lookups > 0;
  }

  std::uint64_t last = 100;
  std::optional<Listing> listing;  // what the last call of looks_up() has asked for
};

}  // namespace

TEST_CASE("any id may have a response until the stored ids of the right version are added") {
  ResponseIds ids(since);
  ids.add({id(4), far}, noon);
  CHECK(possible(ids) == "12345");
  CHECK(ids.start_listing() == since);
  CHECK_FALSE(ids.start_listing());
  ids.add_stored(Version{6}, generation({{id(2), far}}));
  CHECK(possible(ids) == "12345");
  ids.add_stored(since, generation({{id(3), far}, {id(1), far}}));
  CHECK(possible(ids) == "134");
  CHECK_FALSE(known().start_listing());
}

TEST_CASE("a generation of ids is dropped only after its last response has expired") {
  ResponseIds ids = known({{id(1), noon + 3h}, {id(2), noon + 1h}});
  ids.add({id(3), noon + 5h}, noon + 2h);
  CHECK(possible(ids, noon + 2h) == "123");
  ids.add({id(4), noon + 6h}, noon + 3h);
  CHECK(possible(ids, noon + 3h) == "34");
  ids.add({id(5), noon + 8h}, noon + 5h);
  CHECK(possible(ids, noon + 5h) == "45");
}

TEST_CASE("at the limit the ids are dropped, and any id may have a response until those have expired") {
  ResponseIds ids = known();
  for (std::uint64_t i = 0; i < limits::response_ids; ++i) ids.add({id(10 + i), noon + 1h}, noon);
  CHECK(possible(ids) == "");
  CHECK(ids.bytes() >= 4 * limits::response_ids);
  ids.add({id(1), far}, noon);
  CHECK(ids.bytes() < 1000);
  CHECK(possible(ids, noon + 1h - 1ms) == "12345");
  CHECK(possible(ids, noon + 1h) == "1");
}

TEST_CASE("only an id that came with the row needs a lookup, whether or not the row was cached") {
  const std::size_t memory = GENERATE(0U, 1U << 20);
  ListingNode node(List{{id(1), far}}, {.memory = memory});
  CHECK_FALSE(node.looks_up(2));
  CHECK(node.looks_up(1));
  CHECK_FALSE(node.listing);
}

TEST_CASE("a key remembers the ids of the responses that it stores") {
  ListingNode node(List{});
  const auto response = std::make_shared<const StoredResponse>(StoredResponse{id(1), "done", far});
  REQUIRE(node.begin(1, "k", {.repeat = id(1)}) == Begun::runs);
  REQUIRE(node.begin(2, "k", {.takes_turn = false, .repeat = id(1)}) == Begun::waits);
  CHECK(node.table.servers_with_reads() == 0);
  const Change change{.response = response};
  REQUIRE(node.table.commit("k", {1}, &change, node.now) == Committed::waits);
  CHECK(node.events() == "2 runs");
  CHECK(node.snapshot.response == response);
  REQUIRE(node.unchanged(2) == Committed::waits);
  node.write(node.take());
  CHECK(node.looks_up(1));
  CHECK_FALSE(node.looks_up(2));
}

TEST_CASE("ids that did not come with the row are listed once, after the first lookup") {
  ListingNode node(std::nullopt);
  REQUIRE(node.looks_up(2));
  REQUIRE(node.listing);
  const Listing listing = *node.listing;
  CHECK(listing.key == "k");
  CHECK(node.looks_up(2));
  CHECK_FALSE(node.listing);

  const bool others_change = GENERATE(false, true);
  if (others_change) node.others_write("b");
  node.reread();
  const std::size_t bytes = node.table.counts().bytes;
  node.table.listed(listing, generation({{id(1), far}}), node.now);
  CHECK((node.table.counts().bytes > bytes) == !others_change);
  CHECK(node.looks_up(2) == others_change);
  CHECK(node.listing.has_value() == others_change);
  CHECK(node.looks_up(1));
}

TEST_CASE("a listing for a key that has been evicted is ignored") {
  ListingNode node(std::nullopt, {.memory = 0});
  REQUIRE(node.looks_up(1));
  node.table.listed(node.listing.value(), generation({}), node.now);
  CHECK(node.table.find("k") == nullptr);
}

TEST_CASE("a refused write discards the ids, so a waiting request looks its response up") {
  ListingNode node(List{});
  REQUIRE(node.begin(1) == Begun::runs);
  REQUIRE(node.begin(2) == Begun::waits);
  REQUIRE(node.begin(3, "k", {.repeat = id(1)}) == Begun::waits);
  REQUIRE(node.change(1, "mine") == Committed::waits);
  CHECK(node.table.servers_with_reads() == 0);
  node.others_write("theirs");
  node.write(node.take());
  CHECK(node.take_lookups() == std::vector{id(1)});
}

TEST_CASE("a response counts with its key and an overhead until it expires, and a receipt does not") {
  ResponseIds ids = known({{id(1), noon + 1h, 1000}, {id(2), noon + 1h, erased_response.size()}});
  ids.add({id(3), noon + 2h, 500}, noon);
  constexpr std::int64_t extra = 10 + limits::response_overhead_bytes;
  CHECK(ids.use(10, noon).bytes == 1500 + 2 * extra);
  CHECK(ids.use(10, noon).shrinks == noon + 1h);
  CHECK(ids.use(10, noon + 1h).bytes == 500 + extra);
  CHECK(ids.use(10, noon + 2h).bytes == 0);
  ids.erase();
  CHECK(ids.use(10, noon).bytes == 0);
  CHECK(possible(ids) == "123");
}

TEST_CASE("no response stops counting early, or more than a fifteenth of its lifetime late") {
  constexpr auto lifetime = 24h;
  constexpr std::int64_t each = 100 + limits::response_overhead_bytes, living = lifetime / 1min;
  ResponseSizes sizes;
  for (int i = 1; i < 5 * living; ++i) {
    const WallTime now = noon + i * 1min;
    sizes.add({id(1), now + lifetime, 100}, now);
    const std::int64_t counted = sizes.use(0, now).bytes / each;
    REQUIRE(counted >= std::min<std::int64_t>(i, living));
    REQUIRE(counted <= living + living / 15);
  }
  CHECK(sizes.bytes() < 1000);
}

TEST_CASE("a message that becomes late during its lookup is looked up again, as its receipt may be deleted") {
  Node node;
  node.put_stored(1, "k", "v");
  const RepeatId message = delivery_id(node.now.wall, "sender", node.rng);
  REQUIRE(node.begin(2, "k", {.repeat = message, .is_delivery = true}) == Begun::waits);
  for (const char* const events : {"", "2 runs"}) {
    REQUIRE(node.take_lookups() == std::vector{message});
    node.now.wall += 3min;
    node.table.looked_up(std::vector<StoredResponsePtr>(1), node.now);
    CHECK(node.events() == events);
  }
}

TEST_CASE("with a limit, a new id waits for the listing and sees the sizes; a message does not wait") {
  ListingNode node(std::nullopt, {.response_bytes = 1 << 20});
  REQUIRE(node.begin(1, "k", {.takes_turn = false, .repeat = id(1)}) == Begun::waits);
  REQUIRE(node.begin(2, "k", {.takes_turn = false, .repeat = id(2), .is_delivery = true}) == Begun::waits);
  const std::size_t lookups = node.take_lookups().size();
  const Listing listing = node.table.take_listing().value();
  CHECK(listing.most > (1 << 20) / limits::response_overhead_bytes);
  node.table.looked_up(std::vector<StoredResponsePtr>(lookups), node.now);
  CHECK(node.events() == "2 runs");

  const bool fails = GENERATE(false, true);
  const List stored{{id(3), node.now.wall + 1h, 1000}};
  node.table.listed(listing, fails ? std::nullopt : std::optional(generation(stored)), node.now);
  CHECK(node.events() == "1 runs");
  CHECK(node.snapshot.responses.bytes == (fails ? 0 : 1001 + std::int64_t{limits::response_overhead_bytes}));
}

}  // namespace ringside::response_ids_test
