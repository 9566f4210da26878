// The endpoints that list a member's hash ranges, and that preview which keys would move if members were
// added or removed.
#include <algorithm>
#include <optional>

#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/limits.hpp"

namespace ringside::api {
namespace {

// The share of the whole hash space that this many hashes make up.
double fraction_of_hash_space(std::uint64_t hashes) {
  return static_cast<double>(hashes) / static_cast<double>(ring::hash_space);
}

struct PlanRequest {
  std::vector<ring::Server> added;
  std::vector<MemberId> removed;
};

// Parses one item of a plan request's "add" array. `where`, such as "add[0]", begins each error message.
Result<ring::Server, std::string> read_newcomer(const View& view, const Json& item,
                                                const std::string& where) {
  if (!item.is_object()) return where + R"( must look like {"name": "d", "weight": 2})";
  ring::Server newcomer;
  for (const auto& [key, value] : item.items()) {
    if (key == "name" && value.is_string()) {
      newcomer.name = value.get<std::string>();
    } else if (key == "address" && value.is_string()) {
      newcomer.address = value.get<std::string>();
    } else if (key == "weight" && value.is_number_integer()) {
      const auto weight = value.get<std::int64_t>();
      if (weight < 1 || weight > limits::weight)
        return where + ": weight must be a number from 1 to " + std::to_string(limits::weight);
      newcomer.weight = static_cast<int>(weight);
    } else {
      return where + ": '" + key +
             "' is unknown or has the wrong type; expected name and address (strings) and " +
             "weight (a number)";
    }
  }
  const std::string& name = newcomer.name;
  std::string& address = newcomer.address;
  if (name.empty()) return where + " has no name";
  if (name.size() > limits::host_name_bytes || address.size() > limits::host_name_bytes)
    return where + ": a name or address is limited to " + std::to_string(limits::host_name_bytes) + " bytes";
  if (view.identity == "address") address = name;  // the ring hashes addresses, so `name` is the address
  if (view.ring->find_name(name)) return where + ": '" + name + "' is already in the ring";
  return newcomer;
}

Result<PlanRequest, std::string> read_plan_request(const View& view, std::string_view text) {
  Json body;
  if (const auto fault = read_json(text, body)) return *fault;
  if (!body.is_object())
    return std::string(R"(the body must look like {"add": [{"name": "d"}], "remove": ["b"]})");
  PlanRequest request;
  int weight = 0;
  for (const auto& [key, list] : body.items()) {
    if ((key != "add" && key != "remove") || !list.is_array())
      return "'" + key + "' is unknown or not a list; expected the lists add and remove";
    if (list.size() > limits::plan_changes)
      return key + " has " + std::to_string(list.size()) + " items, but the limit is " +
             std::to_string(limits::plan_changes) + " items";
    for (std::size_t i = 0; i < list.size(); ++i) {
      const std::string where = key + "[" + std::to_string(i) + "]";
      if (key == "add") {
        auto newcomer = read_newcomer(view, list[i], where);
        if (!newcomer) return std::move(newcomer).error();
        if (std::ranges::any_of(request.added,
                                [&](const auto& other) { return other.name == newcomer->name; }))
          return where + " appears twice";
        weight += newcomer->weight;
        if (weight > limits::plan_weight)
          return "the weights in add total more than " + std::to_string(limits::plan_weight);
        request.added.push_back(std::move(*newcomer));
      } else {
        if (!list[i].is_string()) return where + " is not a name";
        const auto name = list[i].get<std::string>();
        const MemberView* member = find_member(view, name);
        const auto id = member == nullptr ? std::nullopt : view.ring->find_address(member->address);
        if (!id) return where + ": '" + name + "' is not in the ring";
        if (std::ranges::find(request.removed, *id) == request.removed.end()) request.removed.push_back(*id);
      }
    }
  }
  return request;
}

Json plan_json(const View& view, const ring::Plan& plan) {
  const auto name = [&](std::optional<std::size_t> place) {
    return place ? Json(plan.shares[*place].server.name) : Json();
  };
  std::uint64_t moved = 0;
  Json moves = Json::array();
  for (const ring::Move& move : plan.moves) {
    moved += move.hashes;
    moves.push_back({{"from", name(move.from)},
                     {"to", name(move.to)},
                     {"hashes", move.hashes},
                     {"fraction", fraction_of_hash_space(move.hashes)}});
  }
  Json members = Json::array();
  for (const ring::Share& share : plan.shares)
    members.push_back({{"name", share.server.name},
                       {"before", fraction_of_hash_space(share.before)},
                       {"after", fraction_of_hash_space(share.after)}});
  return {{"version", view.ring->version()},
          {"checksum", hex32(view.ring->checksum())},
          {"moved", {{"hashes", moved}, {"fraction", fraction_of_hash_space(moved)}}},
          {"moves", std::move(moves)},
          {"members", std::move(members)}};
}

}  // namespace

Response ranges_page(const Call& call) {
  const View& view = call.context.view;
  const std::string_view node_name = call.query.get("node").value_or("self");
  const MemberView* member =
      node_name == "self" ? member_at(view, view.address) : find_member(view, node_name);
  if (member == nullptr && node_name != "self")
    return problem(Code::unknown_node, "no member is called '" + std::string(node_name) + "'");
  const std::string& address = member == nullptr ? view.address : member->address;
  const auto ranges = ranges_at(*view.ring, address);
  return json_response_with_index(call.context, {{"node", member == nullptr ? view.name : member->name},
                                                 {"address", address},
                                                 {"version", view.ring->version()},
                                                 {"checksum", hex32(view.ring->checksum())},
                                                 {"hashes", ring::hashes_in(ranges)},
                                                 {"share", fraction_of_hash_space(ring::hashes_in(ranges))},
                                                 {"ranges", ranges_json(ranges)}});
}

Response plan_page(const Call& call) {
  const View& view = call.context.view;
  const auto request = read_plan_request(view, call.request.body);
  if (!request) return problem(Code::bad_request, request.error());
  const auto plan =
      ring::plan(*view.ring, request->added, request->removed, static_cast<std::uint32_t>(view.points));
  return json_response_with_index(call.context, plan_json(view, plan));
}

}  // namespace ringside::api
