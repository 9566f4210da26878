#include "daemon/ownership/loads.hpp"

#include <catch2/catch.hpp>
#include <set>

#include "daemon/base/limits.hpp"

namespace ringside::loads_test {
namespace {

using namespace ownership;
using Names = std::vector<std::string>;
using Numbers = std::vector<std::uint32_t>;

// The members are a, b, c and so on, and this node is a. Each number is both parts of a load.
struct Known {
  explicit Known(const Numbers& numbers, const std::vector<int>& weights = {}) : own{numbers[0], numbers[0]} {
    std::vector<ring::Server> servers;
    for (std::size_t i = 0; i < numbers.size(); ++i) {
      const std::string name(1, static_cast<char>('a' + i));
      servers.push_back({name, name, weights.empty() ? 1 : weights[i]});
      loads.report(name, {numbers[i], numbers[i]});
    }
    ring = ring::build(std::move(servers), 10, 1);
  }

  // "b<5", "b" without a bound, or "none".
  [[nodiscard]] std::string text(const std::optional<Choice>& choice) const {
    if (!choice) return "none";
    return ring->server(choice->member).name +
           (choice->bound == no_bound ? "" : "<" + std::to_string(choice->bound));
  }
  std::string begin(const Names& refused = {}, bool may_keep = true,
                    std::uint32_t margin = limits::room_margin) {
    return text(loads.begin({*ring, "a", own, refused}, may_keep, margin, rng));
  }
  [[nodiscard]] std::string spill(const Names& refused = {}) const {
    return text(loads.spill({*ring, "a", own, refused}, "k"));
  }
  [[nodiscard]] Names order() const {  // of the members on the ring, from the key's owner on
    std::vector<MemberId> ids(ring->servers().size());
    ids.resize(ring->owners("k", ids));
    Names names;
    for (const MemberId id : ids) names.push_back(ring->server(id).name);
    return names;
  }

  Load own;
  Loads loads;
  ring::SnapshotPtr ring;
  Rng rng{1};
};

}  // namespace

TEST_CASE("a load survives encoding, later words are ignored, and a malformed one is refused") {
  CHECK(to_text(Load{7, 9}) == "7 9");
  CHECK(to_text(read_load("7 9 later").value()) == "7 9");
  for (const char* text : {"", "7", "7 x", "-1 0", "0 -1", "16777217 0", "0 99999999999999999999"})
    CHECK_FALSE(read_load(text));
}

TEST_CASE("a key is offered to the lightest member only if the loads differ clearly") {
  const auto [numbers, choice] = GENERATE(table<Numbers, std::string>({
      {{50}, "none"},
      {{0, 0, 0}, "none"},
      {{1, 0, 0}, "none"},
      {{100, 95, 105}, "none"},
      {{120, 89, 91}, "b<120"},
      {{100, 115, 85}, "c<100"},
      {{20, 20, 20, 20, 0}, "e<20"},
      {{0, 0, 90}, "none"},
  }));
  CAPTURE(numbers);
  CHECK(Known(numbers).begin() == choice);
}

TEST_CASE("a load is divided by the member's weight") {
  CHECK(Known({40, 20}, {2, 1}).begin() == "none");
  CHECK(Known({20, 20, 30}, {1, 1, 2}).begin() == "c<41");
}

TEST_CASE("a wider margin keeps a key that the usual one gives away") {
  CHECK(Known({16, 10}).begin() == "b<16");
  CHECK(Known({16, 10}).begin({}, true, limits::room_margin_of_streams) == "none");
}

TEST_CASE("a choice counts as a key of the chosen member until its next report") {
  Known known({30, 10, 11});
  std::string chosen;
  for (int i = 0; i < 7; ++i) chosen += known.begin()[0];
  CHECK(std::ranges::count(chosen, 'b') == 4);
  known.loads.report("c", {0, 0});
  CHECK(known.begin() == "c<30");
}

TEST_CASE("equally light members are chosen at random") {
  Known known({30, 0, 0, 0});
  std::set<std::string> chosen;
  for (int i = 0; i < 30; ++i) {
    for (const char* name : {"b", "c", "d"}) known.loads.report(name, {});
    chosen.insert(known.begin());
  }
  CHECK(chosen.size() == 3);
}

TEST_CASE("the load of a member that has left the ring is forgotten, so it counts as empty when it returns") {
  Known known({20, 20, 20});
  known.loads.keep_only(*Known({20, 20}).ring);
  CHECK(known.begin() == "c<20");
}

TEST_CASE("no member is asked twice, and after the last refusal this node keeps the key") {
  Known known({90, 1, 2, 3, 4, 5, 6, 7});
  Names refused;
  for (std::string choice; (choice = known.begin(refused)) != "none";) refused.push_back(choice.substr(0, 1));
  CHECK(refused.size() == limits::room_offers);
  CHECK(std::set(refused.begin(), refused.end()).size() == refused.size());
}

TEST_CASE("a node that cannot keep a key makes its last offer without a bound") {
  Known known({0, 10, 20, 30, 40, 50, 60, 70});
  Names refused;
  while (refused.size() < limits::room_offers) {
    const std::string choice = known.begin(refused, false);
    CHECK_THAT(choice, Catch::Contains("<"));
    refused.push_back(choice.substr(0, 1));
  }
  refused.push_back(known.begin(refused, false));
  CHECK(refused.back().size() == 1);
  CHECK(known.begin(refused, false) == "none");
  CHECK(Known({0, 50}).begin({}, false) == "b");
}

TEST_CASE(
    "a request spills along the ring with a bound of 1.25 times the mean, and at last to the lightest") {
  Known known(Numbers(10, 8));
  const Names order = known.order();
  Names refused;
  for (; refused.size() < limits::spill_members; refused.push_back(order[refused.size()]))
    CHECK(known.spill(refused) == order[refused.size()] + "<11");
  const std::string lightest = order[2] == "a" ? order[3] : order[2];
  known.loads.report(lightest, {8, 7});
  CHECK(known.spill(refused) == lightest);
  refused.push_back(lightest);
  CHECK(known.spill(refused) == "none");
}

TEST_CASE("the bound of a request that spills grows with the weight") {
  const Known known({12, 12, 7}, {3, 1, 4});
  Names refused = known.order();
  std::erase(refused, "c");
  CHECK(known.spill(refused) == "c<20");
}

TEST_CASE("the members to which a request may spill count as empty until they report") {
  Known known({11, 11, 11});
  known.loads.keep_only(*Known({11}).ring);
  CHECK(known.spill() == known.order()[0] + "<5");
}

}  // namespace ringside::loads_test
