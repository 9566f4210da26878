// lookup, ring, ranges, plan, dist: show the owners of keys, and which keys would move.
#include <algorithm>
#include <cmath>
#include <fstream>
#include <map>
#include <nlohmann/json.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/api_client.hpp"
#include "daemon/cli/output.hpp"
#include "daemon/cli/render.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {
namespace {

using Json = nlohmann::ordered_json;

std::string share_text(const Json& share) {
  return percent(share.get<double>(), 2);
}

std::string name_or_none(const Json& name) {
  return name.is_null() ? "(none)" : name.get<std::string>();
}

std::string render_ranges(const std::string& body) {
  const Json json = Json::parse(body);
  const Json& owned = json.at("ranges");
  std::vector<std::vector<std::string>> rows{{"FROM", "TO"}};
  for (const Json& range : owned)
    rows.push_back({name_or_none(range.at("from")), name_or_none(range.at("to"))});
  return name_or_none(json.at("node")) + " owns " + share_text(json.at("share")) + " of the hash space in " +
         plural(owned.size(), "range") + "\n\n" + table(rows);
}

std::string render_plan(const std::string& body) {
  const Json json = Json::parse(body);
  std::vector<std::vector<std::string>> moves{{"FROM", "TO", "KEYS"}};
  for (const Json& move : json.at("moves"))
    moves.push_back(
        {name_or_none(move.at("from")), name_or_none(move.at("to")), share_text(move.at("fraction"))});
  std::vector<std::vector<std::string>> members{{"NAME", "BEFORE", "AFTER"}};
  for (const Json& member : json.at("members"))
    members.push_back(
        {name_or_none(member.at("name")), share_text(member.at("before")), share_text(member.at("after"))});
  return (moves.size() > 1 ? table(moves) + "\n" : "") + table(members) + "\n" +
         share_text(json.at("moved").at("fraction")) + " of the keys would move\n";
}

// Parses "d", "d:2" (weight 2), "host:port" or "host:port:2". A number too large for a weight is a port.
Json joining_member(const std::string& text) {
  const auto colon = text.rfind(':');
  if (colon == text.npos) return {{"name", text}, {"weight", 1}};
  const auto weight = parse_integer(text.substr(colon + 1));
  if (!weight) throw Stop(usage, "--add takes NAME or NAME:WEIGHT, not '" + text + "'");
  if (*weight > limits::plan_weight) return {{"name", text}, {"weight", 1}};
  return {{"name", text.substr(0, colon)}, {"weight", *weight}};
}

// Describes in one line how evenly keys are distributed. `shares` has one entry per member and sums to 1.
std::string evenness(const std::vector<double>& shares) {
  if (shares.empty()) return "no member is in the ring\n";
  const double mean = 1.0 / static_cast<double>(shares.size());
  double squares = 0;
  for (const double share : shares) squares += (share - mean) * (share - mean);
  return "the largest share is " + percent(std::ranges::max(shares) / mean, 2) +
         " of the mean, the standard deviation " +
         percent(std::sqrt(squares / static_cast<double>(shares.size())) / mean, 2) + "\n";
}

// Counts keys by owner. `keys` has one key per line. Each request carries as many as the API permits.
std::map<std::string, std::uint64_t> count_keys(const Terminal& terminal, const Arguments& arguments,
                                                std::istream& keys) {
  std::map<std::string, std::uint64_t> counts;
  Json batch = Json::array();
  std::size_t bytes = 0;
  const auto look_up = [&] {
    const Json answer = Json::parse(
        tell(terminal, arguments, "POST", "/v1/lookup",
             Json{{"keys", std::exchange(batch, Json::array())}, {"key_encoding", "percent"}}.dump()));
    for (const auto& [owner, owned] : answer.at("by_owner").items()) counts[owner] += owned.size();
    bytes = 0;
  };
  for (std::string key; std::getline(keys, key);) {
    if (key.ends_with('\r')) key.pop_back();
    if (key.empty()) continue;
    batch.push_back(http::percent_encode(key));
    bytes += batch.back().get_ref<const std::string&>().size() + 3;
    if (batch.size() == limits::lookup_keys || bytes >= limits::api_body_bytes / 2) look_up();
  }
  if (!batch.empty()) look_up();
  return counts;
}

}  // namespace

int lookup(Terminal& terminal, const Arguments& arguments) {
  const std::string key = http::percent_encode(arguments.words[0]);
  const auto wanted = arguments.number("--owners", 1, 1);
  if (!arguments.has("--all-nodes")) {
    // The human-readable output also shows the next owner.
    const auto asked = for_people(arguments) ? std::max<std::int64_t>(wanted, 2) : wanted;
    show(terminal, arguments,
         "/v1/lookup?key=" + key + "&n=" + std::to_string(asked) +
             (arguments.has("--explain") ? "&explain=true" : ""),
         "", [&](const std::string& body) { return render_lookup(body, static_cast<std::size_t>(wanted)); });
    return ok;
  }
  if (arguments.has("--owners") || arguments.has("--explain"))
    throw Stop(usage, "--all-nodes cannot be combined with --owners or --explain");
  const std::string body = show(terminal, arguments, "/v1/owners?key=" + key, "nodes", render_owners);
  if (Json::parse(body).at("agree") == true) return ok;
  throw Stop(failed, "the nodes disagree on the owner of " + arguments.words[0] +
                         "; if this lasts for more than a few seconds, see `ringside partitions`");
}

int ring(Terminal& terminal, const Arguments& arguments) {
  const bool points = arguments.has("--points");
  show(terminal, arguments, points ? "/v1/ring?points=true" : "/v1/ring", points ? "point_list" : "members",
       render_ring);
  return ok;
}

int ranges(Terminal& terminal, const Arguments& arguments) {
  const std::string node = arguments.words.empty() ? "self" : arguments.words[0];
  show(terminal, arguments, "/v1/ring/ranges?node=" + http::percent_encode(node), "ranges", render_ranges);
  return ok;
}

int plan(Terminal& terminal, const Arguments& arguments) {
  Json add = Json::array();
  for (const std::string& text : arguments.all("--add")) add.push_back(joining_member(text));
  const auto remove = arguments.all("--remove");
  if (add.empty() && remove.empty())
    throw Stop(usage, "name the members that join or leave: --add NAME, --remove NAME");
  const std::string body =
      tell(terminal, arguments, "POST", "/v1/ring/plan", Json{{"add", add}, {"remove", remove}}.dump());
  print(terminal, arguments, body, "moves", [&] { return render_plan(body); });
  return ok;
}

int dist(Terminal& terminal, const Arguments& arguments) {
  const Json ring = Json::parse(ask(terminal, arguments, "/v1/ring"));
  std::map<std::string, std::uint64_t> counts;
  const auto file = arguments.get("--keys");
  if (file) {
    std::ifstream opened;
    if (*file != "-") opened.open(*file);
    if (!opened) throw Stop(failed, "cannot read " + *file + ", the file of --keys");
    counts = count_keys(terminal, arguments, *file == "-" ? terminal.in : opened);
  }
  std::uint64_t all = 0;
  for (const auto& [name, count] : counts) all += count;

  std::vector<double> shares;
  Json members = Json::array();
  std::vector<std::vector<std::string>> rows{{"NAME", "HASHES"}};
  if (file) rows[0].insert(rows[0].end(), {"KEYS", "SHARE"});
  for (const Json& member : ring.at("members")) {
    const auto name = member.at("name").get<std::string>();
    const std::uint64_t keys = counts[name];
    const double share = all == 0 ? 0 : static_cast<double>(keys) / static_cast<double>(all);
    shares.push_back(file ? share : member.at("share").get<double>());
    rows.push_back({name, share_text(member.at("share"))});
    members.push_back({{"name", name}, {"share", member.at("share")}});
    if (!file) continue;
    rows.back().insert(rows.back().end(), {std::to_string(keys), percent(share, 2)});
    members.back()["keys"] = keys;
    members.back()["share_of_keys"] = share;
  }
  print(terminal, arguments, Json{{"members", members}, {"keys", all}}.dump(), "members",
        [&] { return table(rows) + "\n" + evenness(shares); });
  return ok;
}

}  // namespace ringside::cli
