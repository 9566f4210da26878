#include "daemon/control/session_marks.hpp"

#include <algorithm>
#include <string_view>
#include <utility>

#include "daemon/config/config.hpp"
#include "daemon/security/secret.hpp"

namespace ringside::control {
namespace {

std::string make_mark(const std::string& secret, const std::string& host) {
  static constexpr std::string_view characters = "abcdefghijklmnopqrstuvwxyz234567";
  const auto digest = security::hmac_sha256(secret, "session mark of " + host);
  std::string mark;
  for (std::size_t i = 0; i < routes::session_mark_length; ++i) mark += characters[digest[i] % 32];
  return mark;
}

}  // namespace

std::vector<api::SessionMark> SessionMarks::of(const std::vector<api::MemberView>& members) {
  // A member that has moved to another address may appear twice.
  std::map<std::string_view, const api::MemberView*> hosts;
  for (const auto& member : members) {
    const api::MemberView*& host = hosts[member.name];
    if (host == nullptr || reachable(member.status)) host = &member;
  }
  std::map<std::string, std::vector<std::string>, std::less<>> made;
  std::vector<api::SessionMark> all;
  for (const auto& [name, member] : hosts) {
    const std::string host = member->name + (member->app_life.empty() ? "" : " since " + member->app_life);
    auto& marks = made[host];
    if (const auto known = made_.find(host); known != made_.end()) marks = std::move(known->second);
    if (marks.empty())
      for (const auto& secret : secrets_) marks.push_back(make_mark(secret, host));
    for (const auto& mark : marks) all.push_back({mark, member->name, &mark == &marks.front()});
  }
  std::ranges::sort(all, {}, &api::SessionMark::mark);
  made_ = std::move(made);  // drops the hosts that are gone
  return all;
}

}  // namespace ringside::control
