// Searches in a view.
#include "daemon/api/view.hpp"

#include <catch2/catch.hpp>

namespace view_test {

using namespace ringside;
using ringpop::Status;

TEST_CASE("an IP address identifies a member if exactly one member there is not dead") {
  api::View view;
  const auto add = [&](std::string name, std::string address, Status status) {
    view.members.push_back(
        {.name = std::move(name), .address = std::move(address), .status = status, .labels = {}});
  };
  add("alone", "10.0.0.1:7000", Status::alive);
  add("leaving", "10.0.0.10:7000", Status::leave);
  add("first", "10.0.0.2:7000", Status::alive);
  add("second", "10.0.0.2:7001", Status::suspect);
  add("before", "10.0.0.3:7000", Status::faulty);
  add("restarted", "10.0.0.3:7001", Status::alive);
  add("removed", "10.0.0.3:7002", Status::tombstone);
  add("dead", "10.0.0.4:7000", Status::faulty);
  add("six", "[fd00::1]:7000", Status::alive);
  std::ranges::sort(view.members, {}, &api::MemberView::address);

  const auto [host, name] = GENERATE(table<std::string, std::string>({{"10.0.0.1", "alone"},
                                                                      {"10.0.0.10", "leaving"},
                                                                      {"10.0.0.2", "none"},
                                                                      {"10.0.0.3", "restarted"},
                                                                      {"10.0.0.4", "none"},
                                                                      {"10.0.0.5", "none"},
                                                                      {"fd00::1", "six"},
                                                                      {"", "none"}}));
  const api::MemberView* const member = api::only_member_on(view, host);
  CHECK((member == nullptr ? "none" : member->name) == name);
}

TEST_CASE("a member that has moved while it is out of the ring is found at its new address") {
  const bool is_self = GENERATE(false, true);
  const auto [before, now] = GENERATE(table<std::string, std::string>(
      {{"10.0.0.1:7000", "10.0.0.2:7000"}, {"10.0.0.2:7000", "10.0.0.1:7000"}}));
  api::View view;
  view.ring = ring::build({}, 10, 1);
  view.members = {{.name = "a", .address = before, .status = Status::tombstone, .labels = {}},
                  {.name = "a", .address = now, .status = Status::leave, .labels = {}, .self = is_self}};
  std::ranges::sort(view.members, {}, &api::MemberView::address);
  CHECK(api::find_member(view, "a")->address == now);
}

}  // namespace view_test
