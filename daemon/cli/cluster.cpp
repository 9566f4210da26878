// Commands about the cluster:
// - `members` and `partitions` show the membership.
// - `join`, `evict` and `partitions --heal` repair it.
// - `lookup`, `ring` and `plan` show who owns a key, and which keys would move.
#include <algorithm>
#include <cmath>
#include <fstream>
#include <map>

#include "daemon/base/joined.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/http_client.hpp"
#include "daemon/cli/render.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {
namespace {

std::string render_owners(const Json& json) {
  const auto ring = [](const Json& node) {
    return node.contains("error") ? "failed: " + text_at(node, "error") : text_or(node, "checksum", "-");
  };
  return table_of(json.at("nodes"),
                  {{"NODE", "name"}, {"OWNER", "owner"}, {"VERSION", "version"}, {"RING", ring}}) +
         (json.at("agree") == true ? "\nall nodes that responded agree on the owner\n"
                                   : "\nthe nodes disagree\n");
}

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

// Parses --add NAME[:WEIGHT]. NAME may be host:port, so a number above limits::plan_weight is read as a port.
Json parse_joining_member(const std::string& text) {
  const auto colon = text.rfind(':');
  if (colon == text.npos) return {{"name", text}, {"weight", 1}};
  const auto weight = parse_integer(text.substr(colon + 1));
  if (!weight) throw Stop(usage, "--add takes NAME or NAME:WEIGHT, not '" + text + "'");
  if (*weight > limits::plan_weight) return {{"name", text}, {"weight", 1}};
  return {{"name", text.substr(0, colon)}, {"weight", *weight}};
}

// Describes in one line how evenly keys are distributed. `shares` has one item per member and sums to 1.
std::string describe_evenness(const std::vector<double>& shares) {
  if (shares.empty()) return "no member is in the ring\n";
  const double mean = 1.0 / static_cast<double>(shares.size());
  double squares = 0;
  for (const double share : shares) squares += (share - mean) * (share - mean);
  return "the largest share is " + percent(std::ranges::max(shares) / mean, 2) +
         " of the mean, the standard deviation " +
         percent(std::sqrt(squares / static_cast<double>(shares.size())) / mean, 2) + "\n";
}

// Counts how many of the `keys` (one per line) each member owns. Looks them up in batches that fit the API's
// limits.
std::map<std::string, std::uint64_t> count_keys(const Context& cli, std::istream& keys) {
  std::map<std::string, std::uint64_t> counts;
  Json batch = Json::array();
  std::size_t bytes = 0;
  const auto flush_batch = [&] {
    const Json body{{"keys", std::exchange(batch, Json::array())}, {"key_encoding", "percent"}};
    const Json answer = ask(cli, {"/v1/lookup", "POST", body});
    for (const auto& [owner, owned] : answer.at("by_owner").items()) counts[owner] += owned.size();
    bytes = 0;
  };
  for (std::string key; std::getline(keys, key);) {
    if (key.ends_with('\r')) key.pop_back();
    if (key.empty()) continue;
    batch.push_back(http::percent_encode(key));
    bytes += batch.back().get_ref<const std::string&>().size() + 3;
    if (batch.size() == limits::lookup_keys || bytes >= limits::api_body_bytes / 2) flush_batch();
  }
  if (!batch.empty()) flush_batch();
  return counts;
}

void show_distribution(const Context& cli) {
  const Json ring = ask(cli, {"/v1/ring"});
  std::vector<Column> columns{{"NAME", "name"}, {"HASHES", percent_at("share", 2)}};
  std::map<std::string, std::uint64_t> counts;
  const auto file = cli.get("--keys");
  if (file) {
    std::ifstream opened;
    if (*file != "-") opened.open(*file);
    if (!opened) throw Stop(failed, "cannot read " + *file + " (--keys)");
    counts = count_keys(cli, *file == "-" ? cli.in : opened);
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
  print(cli, Json{{"members", members}, {"keys", all}}.dump(), "members",
        [&] { return table_of(members, columns) + "\n" + describe_evenness(shares); });
}

}  // namespace

void members(const Context& cli) {
  const bool wide = cli.has("--wide");
  std::string path = "/v1/members";
  for (const std::string filter : {"status", "label"})
    for (const std::string& value : cli.all("--" + filter))
      path += (path.find('?') == path.npos ? "?" : "&") + filter + "=" + http::percent_encode(value);
  if (cli.words.empty())
    show(cli, {path}, "members", [&](const Json& page) {
      // Hide tombstones by default. Every rollout leaves some behind, and they only exist to stop stale
      // gossip from reviving a removed member.
      Json listed = Json::array();
      for (const Json& member : page.at("members"))
        if (cli.has("--status") || member.at("status") != "tombstone") listed.push_back(member);
      return render_members(listed, wide);
    });
  else
    show(cli, {"/v1/members/" + http::percent_encode(cli.words[0])}, "",
         [&](const Json& member) { return render_members(Json::array({member}), wide); });
}

void partitions(const Context& cli) {
  if (cli.has("--heal"))
    show(cli, {"/v1/heal", "POST"}, "", [](const Json& done) {
      std::string out;
      for (const Json& address : done.at("reached")) out += "reached " + address.get<std::string>() + "\n";
      return out.empty() ? "no other partition was found among the seeds\n" : out;
    });
  else if (const Json found = show(cli, {"/v1/partitions"}, "groups", render_partitions);
           found.at("agree") != true || found.contains("settings"))
    throw Stop(failed);
}

void join(const Context& cli) {
  const auto line = [](const Json& peer) {
    return text_at(peer, "peer") + ": " + (peer.at("joined") == true ? "joined" : text_at(peer, "error")) +
           "\n";
  };
  show(cli, {"/v1/join", "POST", {{"peers", cli.words}}}, "peers",
       [&](const Json& done) { return joined(done.at("peers"), "", line); });
}

void evict(const Context& cli) {
  cli.allow_one_of({"--faulty", "--force"});
  if (cli.has("--faulty") != cli.words.empty())
    throw Stop(usage, "use `ringside evict NODE` or `ringside evict --faulty`");
  if (cli.has("--faulty"))
    show(cli, {"/v1/reap", "POST"}, "", [](const Json& done) {
      return "removed " + plural(done.at("reaped").get<std::uint64_t>(), "faulty member") + "\n";
    });
  else
    show(cli,
         {"/v1/members/" + http::percent_encode(cli.words[0]) + (cli.has("--force") ? "?force=true" : ""),
          "DELETE"},
         "", [](const Json& done) { return "removed " + text_at(done, "evicted") + "\n"; });
}

void lookup(const Context& cli) {
  for (const char* other : {"--owners", "--explain"}) cli.allow_one_of({"--all-nodes", "--at", other});
  const std::string key = http::percent_encode(cli.words[0]);
  const auto wanted = static_cast<std::size_t>(cli.number("--owners", 1, 1));
  if (const auto at = cli.get("--at")) {
    if (!parse_duration(*at) && !parse_rfc3339(*at))
      throw Stop(usage,
                 "--at takes a duration such as 10m, or an RFC 3339 time such as 2026-01-02T03:04:05Z, not " +
                     quote(*at));
    show(cli, {"/v1/lookup?key=" + key + "&at=" + http::percent_encode(*at)}, "", render_past_owner);
  } else if (!cli.has("--all-nodes")) {
    // Text output also shows who would take over the key, so it needs at least two owners.
    const auto asked = wants_text(cli) ? std::max<std::size_t>(wanted, 2) : wanted;
    const std::string explain = cli.has("--explain") ? "&explain=true" : "";
    show(cli, {"/v1/lookup?key=" + key + "&n=" + std::to_string(asked) + explain}, "",
         [&](const Json& found) { return render_lookup(found, wanted); });
  } else if (show(cli, {"/v1/owners?key=" + key}, "nodes", render_owners).at("agree") != true) {
    throw Stop(failed, "the nodes disagree on the owner of " + cli.words[0] +
                           "; if this lasts for more than a few seconds, see `ringside partitions`");
  }
}

void ring(const Context& cli) {
  for (const char* other : {"--distribution", "--keys"}) cli.allow_one_of({"--points", "--ranges", other});
  if (const auto node = cli.get("--ranges"))
    show(cli, {"/v1/ring/ranges?node=" + http::percent_encode(*node)}, "ranges", render_ranges);
  else if (cli.has("--distribution") || cli.has("--keys"))
    show_distribution(cli);
  else if (cli.has("--points"))
    show(cli, {"/v1/ring?points=true"}, "point_list", render_ring);
  else
    show(cli, {"/v1/ring"}, "members", render_ring);
}

void plan(const Context& cli) {
  Json add = Json::array();
  for (const std::string& text : cli.all("--add")) add.push_back(parse_joining_member(text));
  const auto remove = cli.all("--remove");
  if (add.empty() && remove.empty())
    throw Stop(usage, "specify the members to add or remove with --add NAME or --remove NAME");
  show(cli, {"/v1/ring/plan", "POST", {{"add", add}, {"remove", remove}}}, "moves", render_plan);
}

}  // namespace ringside::cli
