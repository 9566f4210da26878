// Cluster-wide admin commands: evict a member, heal partitions, query every member, inject faults.
#include <algorithm>
#include <map>
#include <set>

#include "daemon/api/answers.hpp"
#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/joined.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/stable_sort.hpp"
#include "daemon/base/text.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::api {
namespace {

bool is_list_of_peers(const Json& body) {
  const Json& peers = field_of(body, "peers");
  return body.size() == 1 && peers.is_array() && !peers.empty() &&
         std::ranges::all_of(peers, [](const Json& peer) { return peer.is_string() && peer != ""; });
}

// Converts a member's lookup response to {"owner", ...} or {"error"}. The caller adds the member's name.
Json lookup_result_json(const View& view, const OwnerLookupResult& asked) {
  if (!asked.answer) return {{"error", "no response within " + print_duration(limits::member_ask_time)}};
  const Json answer = parse_json(*asked.answer);
  const std::string owner = text_at(answer, "dest");
  if (owner.empty()) {
    const std::string why = text_at(answer, "message");
    return {{"error", why.empty() ? "its response does not name an owner" : why}};
  }
  const MemberView* member = member_at(view, owner);
  Json row{{"owner", member == nullptr ? owner : member->name}, {"owner_address", owner}};
  const Json& ring = field_of(answer, "ring");  // a Ringpop node omits this field
  if (const Json& version = field_of(ring, "version"); version.is_number_unsigned()) row["version"] = version;
  if (auto checksum = text_at(ring, "checksum"); !checksum.empty()) row["checksum"] = std::move(checksum);
  return row;
}

// Returns the address of the member named in the path, or "*" (all peers). The error is the response to send.
Result<std::string, Response> peer_in_path(const Call& call) {
  if (call.rest == "*" || call.rest == "%2A" || call.rest == "%2a") return std::string("*");
  const auto member = member_in_path(call.context.view, call.rest);
  if (!member) return member.error();
  if ((*member)->self) return problem(Code::conflict, "this is the node itself");
  return (*member)->address;
}

}  // namespace

// A live member would rejoin, so evicting it requires ?force=true.
Response evict_member(const Call& call) {
  const auto found = member_in_path(call.context.view, call.rest);
  if (!found) return found.error();
  const MemberView& member = **found;
  if (member.self) return problem(Code::conflict, "a node cannot evict itself; use POST /v1/leave instead");
  const auto status = shown_status(member);
  if (reachable(status) && !call.query.flag("force"))
    return problem(Code::conflict,
                   member.name + " is " + std::string(ringpop::to_string(status)) +
                       "; use ?force=true to evict it anyway, but it will rejoin if it is still running");
  if (call.context.view.has_turns && may_use_keys(member) && !call.query.flag("force"))
    return problem(Code::conflict, member.name +
                                       " is still running and may have turns in progress; use ?force=true to "
                                       "evict it and fail those turns");
  return admin_command(&Admin::evict, member.address);
}

Response join_peers(const Call& call) {
  if (auto refusal = refuse_if_oversized(call, "a short list of peers")) return *refusal;
  const Json body = parse_json(call.request.body);
  if (!is_list_of_peers(body))
    return problem(Code::bad_request, R"(the body must look like {"peers": ["10.0.0.5:7601"]})");
  auto peers = body["peers"].get<std::vector<std::string>>();
  if (peers.size() > limits::join_peers)
    return problem(Code::bad_request,
                   "at most " + std::to_string(limits::join_peers) +
                       " peers can be given at once; one reachable peer is enough to find the others");
  return admin_command(&Admin::join, std::move(peers));
}

Response evicted_answer(std::string_view address) {
  return json_response({{"evicted", address}}, 202);
}

Response reaped_answer(std::size_t members) {
  return json_response({{"reaped", members}}, 202);
}

Response healed_answer(std::span<const std::string> reached) {
  return json_response({{"reached", reached}}, 202);
}

Response joined_answer(std::span<const JoinedPeer> peers) {
  if (std::ranges::none_of(peers, [](const JoinedPeer& peer) { return peer.error.empty(); })) {
    const auto why = [](const JoinedPeer& peer) { return peer.peer + ": " + peer.error; };
    return problem(Code::peer_unreachable, "none of the peers could be reached: " + joined(peers, "; ", why));
  }
  Json all = Json::array();
  for (const JoinedPeer& peer : peers) {
    Json one{{"peer", peer.peer}, {"joined", peer.error.empty()}};
    if (!peer.error.empty()) one["error"] = peer.error;
    all.push_back(std::move(one));
  }
  return json_response({{"peers", std::move(all)}});
}

Response partitions_answer(std::span<const AskedMember> members, std::span<const Warning> warnings) {
  std::map<std::uint32_t, std::vector<std::string>> by_checksum;
  std::vector<std::string> silent;
  for (const AskedMember& member : members)
    (member.checksum ? by_checksum[*member.checksum] : silent).push_back(member.name);
  std::vector<std::pair<std::uint32_t, std::vector<std::string>>> groups(by_checksum.begin(),
                                                                         by_checksum.end());
  stable_sort(groups, [](const auto& a, const auto& b) { return a.second.size() > b.second.size(); });
  Json groups_json = Json::array();
  for (auto& [checksum, names] : groups) {
    std::ranges::sort(names);
    groups_json.push_back({{"checksum", hex32(checksum)}, {"members", names}});
  }
  std::ranges::sort(silent);
  Json body{{"agree", groups.size() == 1}, {"groups", std::move(groups_json)}, {"silent", silent}};
  for (const Warning& warning : warnings)
    if (warning.code == "points_differ" || warning.code == "store_differs")
      body["settings"].push_back(warning.detail);
  return json_response(body);
}

std::optional<std::uint32_t> membership_checksum_in(std::string_view stats) {
  const Json body = parse_json(stats);
  const Json& checksum = field_of(field_of(body, "membership"), "checksum");
  if (!checksum.is_number_unsigned()) return std::nullopt;
  return checksum.get<std::uint32_t>();
}

std::optional<std::string> owner_lookup_body(std::string_view key) {
  if (!is_utf8(key)) return std::nullopt;
  return Json{{"key", key}, {"ring", true}}.dump();
}

Response owners_answer(const View& view, std::string_view key, std::span<const OwnerLookupResult> all) {
  std::set<std::string> owners;
  Json nodes = Json::array();
  for (const OwnerLookupResult& asked : all) {
    const Json row = lookup_result_json(view, asked);
    if (row.contains("owner_address")) owners.insert(row["owner_address"].get<std::string>());
    Json node{{"name", asked.name}, {"address", asked.address}};
    node.update(row);
    nodes.push_back(std::move(node));
  }
  return json_response({{"key", key},
                        {"hash", hex32(ring::fingerprint32(key))},
                        {"agree", owners.size() <= 1},
                        {"nodes", std::move(nodes)}});
}

// /v1/faults drops or delays requests and gossip on purpose, for tests. These endpoints return 403 unless the
// node was started with --dev.

Response faults_page(const Call& call) {
  return faults_answer(call.context.view.faults);
}

Response set_fault(const Call& call) {
  if (auto refusal = refuse_if_oversized(call, "a short description of the fault")) return *refusal;
  const Json body = parse_json(call.request.body);
  const bool drop = body == Json{{"drop", true}};
  const auto delay = only_text(body, "delay");
  if (!drop && !delay)
    return problem(Code::bad_request, R"(the body must be {"drop": true} or look like {"delay": "200ms"})");
  auto peer = peer_in_path(call);
  if (!peer) return std::move(peer).error();
  Fault fault{.drop = drop};
  if (delay) {
    const auto time = parse_duration(*delay);
    if (!time) return problem(Code::bad_setting, "delay: " + time.error());
    if (*time <= Millis{} || *time > Millis(limits::fault_delay_max))
      return problem(Code::bad_setting, "delay must be greater than zero and at most " +
                                            print_duration(Millis(limits::fault_delay_max)));
    fault.delay = *time;
  }
  return admin_command(&Admin::set_fault, std::move(*peer), fault);
}

Response remove_fault(const Call& call) {
  auto peer = peer_in_path(call);
  if (!peer) return std::move(peer).error();
  return admin_command(&Admin::set_fault, std::move(*peer), std::nullopt);
}

Response faults_answer(const FaultsPtr& faults) {
  const auto one = [](std::string_view peer, const Fault& fault) {
    Json json{{"peer", peer}};
    if (fault.drop)
      json["drop"] = true;
    else
      json["delay"] = print_duration(fault.delay);
    return json;
  };
  Json list = Json::array();
  if (faults) {
    for (const auto& [address, fault] : faults->by_address) list.push_back(one(address, fault));
    if (faults->others) list.push_back(one("*", *faults->others));
  }
  return json_response({{"faults", std::move(list)}});
}

}  // namespace ringside::api
