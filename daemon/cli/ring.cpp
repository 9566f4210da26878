// lookup, ring, plan: show the owners of keys, and which keys would move.
#include <algorithm>
#include <cmath>
#include <fstream>
#include <map>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/api_client.hpp"
#include "daemon/cli/render.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {
namespace {

std::string render_ranges(const Json& json) {
  const Json& owned = json.at("ranges");
  return text_or(json, "node", "(none)") + " owns " + percent(json.at("share").get<double>(), 2) +
         " of the hash space in " + plural(owned.size(), "range") + "\n\n" +
         table_of(owned, {{"FROM", "from"}, {"TO", "to"}});
}

std::string render_plan(const Json& json) {
  const std::vector<Column> moves{
      {"FROM", "from", "(none)"}, {"TO", "to", "(none)"}, {"KEYS", percent_at("fraction", 2)}};
  const std::vector<Column> members{
      {"NAME", "name"}, {"BEFORE", percent_at("before", 2)}, {"AFTER", percent_at("after", 2)}};
  return (json.at("moves").empty() ? "" : table_of(json.at("moves"), moves) + "\n") +
         table_of(json.at("members"), members) + "\n" +
         percent(json.at("moved").at("fraction").get<double>(), 2) + " of the keys would move\n";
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
    const Json body{{"keys", std::exchange(batch, Json::array())}, {"key_encoding", "percent"}};
    const Json answer = ask(terminal, arguments, {"/v1/lookup", "POST", body});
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

void show_distribution(Terminal& terminal, const Arguments& arguments) {
  const Json ring = ask(terminal, arguments, {"/v1/ring"});
  std::vector<Column> columns{{"NAME", "name"}, {"HASHES", percent_at("share", 2)}};
  std::map<std::string, std::uint64_t> counts;
  const auto file = arguments.get("--keys");
  if (file) {
    std::ifstream opened;
    if (*file != "-") opened.open(*file);
    if (!opened) throw Stop(failed, "cannot read " + *file + ", the file of --keys");
    counts = count_keys(terminal, arguments, *file == "-" ? terminal.in : opened);
    columns.insert(columns.end(), {{"KEYS", "keys"}, {"SHARE", percent_at("share_of_keys", 2)}});
  }
  std::uint64_t all = 0;
  for (const auto& [name, count] : counts) all += count;

  std::vector<double> shares;
  Json members = Json::array();
  for (const Json& member : ring.at("members")) {
    const std::uint64_t keys = counts[text_at(member, "name")];
    const double share = all == 0 ? 0 : static_cast<double>(keys) / static_cast<double>(all);
    shares.push_back(file ? share : member.at("share").get<double>());
    members.push_back({{"name", member.at("name")}, {"share", member.at("share")}});
    if (file) members.back().update({{"keys", keys}, {"share_of_keys", share}});
  }
  print(terminal, arguments, Json{{"members", members}, {"keys", all}}.dump(), "members",
        [&] { return table_of(members, columns) + "\n" + evenness(shares); });
}

}  // namespace

int lookup(Terminal& terminal, const Arguments& arguments) {
  for (const char* other : {"--owners", "--explain"}) arguments.allow_one_of({"--all-nodes", other});
  const std::string key = http::percent_encode(arguments.words[0]);
  const auto wanted = static_cast<std::size_t>(arguments.number("--owners", 1, 1));
  if (!arguments.has("--all-nodes")) {
    // The human-readable output also shows the next owner.
    const auto asked = wants_text(arguments) ? std::max<std::size_t>(wanted, 2) : wanted;
    const std::string explain = arguments.has("--explain") ? "&explain=true" : "";
    show(terminal, arguments, {"/v1/lookup?key=" + key + "&n=" + std::to_string(asked) + explain}, "",
         [&](const Json& found) { return render_lookup(found, wanted); });
    return ok;
  }
  if (show(terminal, arguments, {"/v1/owners?key=" + key}, "nodes", render_owners).at("agree") == true)
    return ok;
  throw Stop(failed, "the nodes disagree on the owner of " + arguments.words[0] +
                         "; if this lasts for more than a few seconds, see `ringside partitions`");
}

int ring(Terminal& terminal, const Arguments& arguments) {
  for (const char* other : {"--distribution", "--keys"})
    arguments.allow_one_of({"--points", "--ranges", other});
  if (const auto node = arguments.get("--ranges"))
    show(terminal, arguments, {"/v1/ring/ranges?node=" + http::percent_encode(*node)}, "ranges",
         render_ranges);
  else if (arguments.has("--distribution") || arguments.has("--keys"))
    show_distribution(terminal, arguments);
  else if (arguments.has("--points"))
    show(terminal, arguments, {"/v1/ring?points=true"}, "point_list", render_ring);
  else
    show(terminal, arguments, {"/v1/ring"}, "members", render_ring);
  return ok;
}

int plan(Terminal& terminal, const Arguments& arguments) {
  Json add = Json::array();
  for (const std::string& text : arguments.all("--add")) add.push_back(joining_member(text));
  const auto remove = arguments.all("--remove");
  if (add.empty() && remove.empty())
    throw Stop(usage, "name the members that join or leave: --add NAME, --remove NAME");
  show(terminal, arguments, {"/v1/ring/plan", "POST", {{"add", add}, {"remove", remove}}}, "moves",
       render_plan);
  return ok;
}

}  // namespace ringside::cli
