// Where a key is served: one row for each rule of place(), and for each precedence between two rules.
#include "daemon/ownership/placement.hpp"

#include <catch2/catch.hpp>
#include <string>
#include <vector>

#include "daemon/ring/hash.hpp"

namespace ringside::placement_test {
namespace {

using namespace ownership;

using enum Place::Rule;

// A member's name is one letter.
std::string address_of(std::string_view name) {
  return name.empty() ? "" : std::string(name) + ":7000";
}

ring::SnapshotPtr ring_of(std::string_view names) {
  std::vector<ring::Server> servers;
  for (const char name : names) servers.push_back({{name}, address_of({&name, 1})});
  return ring::build(std::move(servers), 100, 1);
}

// A key whose owners in ring order are a, c, b.
std::string find_key() {
  const auto ring = ring_of("abc");
  for (int i = 0;; ++i) {
    std::vector<MemberId> ids(3);
    ring->owners(std::to_string(i), ids);
    if (ring->server(ids[0]).name == "a" && ring->server(ids[1]).name == "c") return std::to_string(i);
  }
}

struct Given {
  std::string_view ring = "abc", self = "a", holder{};
  std::vector<const char*> earlier{};  // the handover rings before `ring`; null: no member has reported
  bool needs_handover = !earlier.empty();
  bool may_stand_in = false;
  const char* hosts = nullptr;  // null: all
  bool has_joined = true;
  std::string_view reported = "d";
  bool may_be_pinned = false;
};

struct Case {
  std::string_view title;
  Given given;
  Place::Rule rule;
  std::string_view member{};
  bool awaits_handover = false;
};

const std::vector<Case> cases{
    {"this node owns the key", {}, owner, "a"},
    {"another member owns the key", {.self = "b"}, owner, "a"},

    {"the key stays at another member", {.holder = "b"}, holder, "b"},
    {"the key stays at this node", {.self = "b", .holder = "b"}, holder, "b"},
    {"the key stays at its owner", {.holder = "a"}, owner, "a"},
    {"the holder has left the ring", {.ring = "ac", .holder = "b"}, holder, "b"},
    {"a holder comes before a stand-in", {.ring = "", .holder = "b", .may_stand_in = true}, holder, "b"},
    {"a holder comes before a host", {.holder = "b", .hosts = "c"}, holder, "b"},
    {"a known holder needs no handover", {.holder = "b", .earlier = {"bc"}}, holder, "b"},
    {"an owner that holds the key needs no handover", {.holder = "a", .earlier = {"bc"}}, owner, "a"},

    {"the ring is empty", {.ring = ""}, no_owner},
    {"this node stands in", {.ring = "", .may_stand_in = true}, stand_in},
    {"an owner comes before a stand-in", {.self = "b", .may_stand_in = true}, owner, "a"},
    {"an empty ring comes before the hosts", {.ring = "", .hosts = "a"}, no_owner},

    {"the owner can host the key", {.hosts = "abc"}, owner, "a"},
    {"the next member in the ring hosts the key", {.hosts = "bc"}, host, "c"},
    {"only the last member can host the key", {.hosts = "b"}, host, "b"},
    {"no member of the ring can host the key", {.hosts = "d"}, no_host},

    {"a node that has never joined owns no key", {.has_joined = false}, no_owner},
    {"it hosts no key", {.self = "c", .hosts = "c", .has_joined = false}, no_owner},
    {"it reports that it knows no host", {.hosts = "d", .has_joined = false}, no_host},
    {"it does not stand in", {.ring = "", .may_stand_in = true, .has_joined = false}, no_owner},
    {"it names no other owner", {.self = "b", .has_joined = false}, no_owner},
    {"it names no holder", {.holder = "a", .has_joined = false}, no_owner},

    {"the members have reported for this ring", {.needs_handover = true}, owner, "a"},
    {"the members have never reported", {.earlier = {nullptr}}, owner, "a", true},
    {"the key has moved to this node", {.earlier = {"bc"}}, owner, "a", true},
    {"its former owner has reported", {.earlier = {"bc"}, .reported = "c"}, owner, "a"},
    {"any member may hold it", {.earlier = {"bc"}, .reported = "c", .may_be_pinned = true}, owner, "a", true},
    {"only one of its former owners has", {.earlier = {"b", "bc"}, .reported = "c"}, owner, "a", true},
    {"the key has been here in all rings", {.earlier = {"a", "ab"}}, owner, "a"},
    {"the key has moved away and back", {.earlier = {"abc", "bc"}}, owner, "a", true},
    {"an earlier ring was empty", {.earlier = {""}}, owner, "a", true},
    {"only the owner awaits a handover", {.self = "b", .earlier = {"bc"}}, owner, "a"},
    {"the key has moved to this host", {.self = "c", .earlier = {"ab"}, .hosts = "bc"}, host, "c", true},
    {"the host has remained", {.self = "c", .earlier = {"bc"}, .hosts = "bc"}, host, "c"},
    {"the host has become the owner",
     {.ring = "bc", .self = "c", .earlier = {"abc"}, .hosts = "bc"},
     owner,
     "c"},
};

}  // namespace

TEST_CASE("the first rule of placement that applies decides where a key is served") {
  const std::string key = find_key();
  for (const Case& each : cases) {
    CAPTURE(each.title);
    const Given& given = each.given;
    const auto ring = ring_of(given.ring);
    AwaitedReports awaited{.reported = {address_of(given.reported)}};
    for (const char* names : given.earlier)
      awaited.former.push_back({names == nullptr ? nullptr : ring_of(names)});
    if (given.needs_handover) awaited.former.push_back({ring});
    const std::string self = address_of(given.self), holder_address = address_of(given.holder);
    PlacementInputs known{*ring, self, {given.holder, holder_address}, &awaited, given.may_stand_in};
    known.has_joined = given.has_joined;
    known.may_be_pinned = given.may_be_pinned;
    if (given.hosts != nullptr)
      known.can_host = [&](std::string_view address, const Layout*) {
        return address.find_first_of(given.hosts) == 0;
      };

    const Place place = ownership::place(key, ring::fingerprint32(key), known);
    CHECK(place.rule == each.rule);
    CHECK(place.member.name == each.member);
    CHECK(place.member.address == address_of(each.member));
    CHECK(place.awaits_handover == each.awaits_handover);
  }
}

}  // namespace ringside::placement_test
