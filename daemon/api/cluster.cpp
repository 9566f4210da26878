// Cluster-wide admin commands: evict a member, heal partitions, query every member.
#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "daemon/api/answers.hpp"
#include "daemon/api/json_body.hpp"
#include "daemon/api/json_depth.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/stable_sort.hpp"
#include "daemon/base/text.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::api {
namespace {

using Json = nlohmann::ordered_json;

Json peer_list(std::span<const std::string> texts) {
  Json all = Json::array();
  for (const std::string& text : texts) all.push_back(text);
  return all;
}

bool is_list_of_peers(const Json& body) {
  if (!body.is_object() || body.size() != 1 || !body.contains("peers") || !body["peers"].is_array())
    return false;
  const Json& peers = body["peers"];
  return !peers.empty() &&
         std::ranges::all_of(peers, [](const Json& peer) { return peer.is_string() && !peer.empty(); });
}

std::string text_in(const Json& json, const char* name) {
  const auto at = json.find(name);
  return at != json.end() && at->is_string() ? at->get<std::string>() : "";
}

// Converts a member's response to a row without its name: {"owner", ...} or {"error"}.
Json row_of(const View& view, const ToldOwner& told) {
  if (!told.answer) return {{"error", "no answer within " + print_duration(limits::member_ask_time)}};
  const Json answer = nests_too_deep(*told.answer) ? Json() : Json::parse(*told.answer, nullptr, false);
  const std::string owner = answer.is_object() ? text_in(answer, "dest") : "";
  if (owner.empty()) {
    const std::string why = answer.is_object() ? text_in(answer, "message") : "";
    return {{"error", why.empty() ? "its answer names no owner" : why}};
  }
  const MemberView* member = member_at(view, owner);
  Json row{{"owner", member == nullptr ? owner : member->name}, {"owner_address", owner}};
  const auto ring = answer.find("ring");
  if (ring == answer.end() || !ring->is_object()) return row;  // a Ringpop node
  if (ring->contains("version") && ring->at("version").is_number_unsigned())
    row["version"] = ring->at("version");
  if (auto checksum = text_in(*ring, "checksum"); !checksum.empty()) row["checksum"] = std::move(checksum);
  return row;
}

}  // namespace

// A live member would rejoin, so evicting it requires ?force=true.
Response evict_member(const Call& call) {
  const auto found = member_in_path(call.context.view, call.rest);
  if (!found) return found.error();
  const MemberView& member = **found;
  if (member.self) return problem(Code::conflict, "this is the node itself; to take it away: POST /v1/leave");
  const auto status = shown_status(member);
  if (reachable(status) && !call.query.flag("force"))
    return problem(Code::conflict, member.name + " is " + std::string(ringpop::to_string(status)) +
                                       "; ?force=true evicts it all the same, but if it lives it comes back");
  return by_control(
      [address = member.address](Admin& admin, const Reply& reply) { reply(admin.evict(address)); });
}

Response reap_members(const Call&) {
  return by_control([](Admin& admin, const Reply& reply) { reply(admin.reap()); });
}

Response heal_partitions(const Call&) {
  return by_control([](Admin& admin, const Reply& reply) { admin.heal(reply); });
}

Response join_peers(const Call& call) {
  auto read = json_body(call, "a few peers");
  if (!read) return std::move(read).error();
  const Json body = std::move(*read);
  if (!is_list_of_peers(body))
    return problem(Code::bad_request, R"(the body is not like {"peers": ["10.0.0.5:7601"]})");
  auto peers = body["peers"].get<std::vector<std::string>>();
  if (peers.size() > limits::join_peers)
    return problem(Code::bad_request, "at most " + std::to_string(limits::join_peers) +
                                          " peers at once; the first one that is reached brings the others");
  return by_control(
      [peers = std::move(peers)](Admin& admin, const Reply& reply) { admin.join(peers, reply); });
}

Response partitions_page(const Call&) {
  return by_control([](Admin& admin, const Reply& reply) { admin.find_partitions(reply); });
}

Response cluster_page(const Call&) {
  return by_control([](Admin& admin, const Reply& reply) { admin.report_cluster(reply); });
}

Response evicted_answer(std::string_view address) {
  return json_response({{"evicted", address}}, 202);
}

Response reaped_answer(std::size_t members) {
  return json_response({{"reaped", members}}, 202);
}

Response healed_answer(std::span<const std::string> reached) {
  return json_response({{"reached", peer_list(reached)}}, 202);
}

Response joined_answer(std::span<const JoinedPeer> peers) {
  const bool any = std::ranges::any_of(peers, [](const JoinedPeer& peer) { return peer.error.empty(); });
  if (!any) {
    std::string why;
    for (const JoinedPeer& peer : peers) why += (why.empty() ? "" : "; ") + peer.peer + ": " + peer.error;
    return problem(Code::peer_unreachable, "none of the peers was reached: " + why);
  }
  Json all = Json::array();
  for (const JoinedPeer& peer : peers) {
    Json one{{"peer", peer.peer}, {"joined", peer.error.empty()}};
    if (!peer.error.empty()) one["error"] = peer.error;
    all.push_back(std::move(one));
  }
  return json_response({{"peers", std::move(all)}});
}

Response partitions_answer(std::span<const AskedMember> members) {
  std::map<std::uint32_t, std::vector<std::string>> by_checksum;
  std::vector<std::string> silent;
  for (const AskedMember& member : members)
    (member.checksum ? by_checksum[*member.checksum] : silent).push_back(member.name);
  std::vector<std::pair<std::uint32_t, std::vector<std::string>>> groups(by_checksum.begin(),
                                                                         by_checksum.end());
  stable_sort(groups, [](const auto& a, const auto& b) { return a.second.size() > b.second.size(); });
  Json shown = Json::array();
  for (auto& [checksum, names] : groups) {
    std::ranges::sort(names);
    shown.push_back({{"checksum", hex32(checksum)}, {"members", peer_list(names)}});
  }
  std::ranges::sort(silent);
  return json_response(
      {{"agree", groups.size() == 1}, {"groups", std::move(shown)}, {"silent", peer_list(silent)}});
}

std::optional<std::uint32_t> membership_checksum_in(std::string_view stats) {
  if (nests_too_deep(stats)) return std::nullopt;
  const Json body = Json::parse(stats, nullptr, false);
  if (!body.is_object() || !body.contains("membership") || !body["membership"].is_object())
    return std::nullopt;
  const Json& membership = body["membership"];
  if (!membership.contains("checksum") || !membership["checksum"].is_number_unsigned()) return std::nullopt;
  return membership["checksum"].get<std::uint32_t>();
}

std::optional<std::string> owners_question(std::string_view key) {
  try {
    return Json{{"key", key}, {"ring", true}}.dump();
  } catch (const Json::type_error&) {
    return std::nullopt;
  }
}

Response owners_answer(const View& view, std::string_view key, std::span<const ToldOwner> all) {
  std::set<std::string> owners;
  Json nodes = Json::array();
  for (const ToldOwner& told : all) {
    const Json row = row_of(view, told);
    if (row.contains("owner_address")) owners.insert(row["owner_address"].get<std::string>());
    Json node{{"name", told.name}, {"address", told.address}};
    node.update(row);
    nodes.push_back(std::move(node));
  }
  return json_response({{"key", key},
                        {"hash", hex32(ring::fingerprint32(key))},
                        {"agree", owners.size() <= 1},
                        {"nodes", std::move(nodes)}});
}

}  // namespace ringside::api
