// Records the changes to this member's ring, and uses them to work out who owned a key at an earlier time.
// Each member gives its own answer in a report, and the best-confirmed report wins.
#include "daemon/api/ring_history.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "daemon/api/json_body.hpp"
#include "daemon/base/text.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::api {
namespace {

using Move = RingHistory::Move;

std::vector<ring::Server> servers_only_in(const ring::Snapshot& ring, const ring::Snapshot& other) {
  std::vector<ring::Server> only;
  const auto order = [](const ring::Server& server) {
    return std::tie(server.address, server.name, server.weight);
  };
  std::ranges::set_difference(ring.servers(), other.servers(), std::back_inserter(only), {}, order, order);
  return only;
}

bool has_other_weight(const ring::Server& server, const ring::Snapshot& other) {
  const auto same = other.find_name(server.name);
  return same && other.server(*same).weight != server.weight;
}

std::string app_down_cause(const ring::Server& server) {
  return "the app of " + server.name + " went down";
}

std::string cause_of_arrival(const ring::Server& server, const RingHistory& history) {
  for (auto change = history.changes.rbegin(); change != history.changes.rend(); ++change)
    for (const Move& last : (*change)->departures)
      if (last.server.name == server.name)
        return last.cause == app_down_cause(server) ? "the app of " + server.name + " came back"
                                                    : server.name + " joined";
  return server.name + " joined";
}

std::string cause_of_departure(const ring::Server& server, const View& after) {
  const MemberView* const member = member_at(after, server.address);
  if (member == nullptr || member->status == ringpop::Status::tombstone) return server.name + " was removed";
  if (member->status == ringpop::Status::faulty) return server.name + " failed";
  if (member->damped) return server.name + " was damped";
  if (member->unreachable) return server.name + " could not be reached";
  if (member->app == MemberApp::down) return app_down_cause(server);
  return server.name + " left";
}

// A ring's servers, sorted by how close their nearest point is after one given hash. The first server owns
// the hash, and each later one would own it if those before it were removed.
class Successors {
 public:
  Successors(const View& view, std::uint32_t hash)
      : points_per_weight_(static_cast<std::uint32_t>(view.points)), hash_(hash) {
    for (const ring::Server& server : view.ring->servers()) add(server);
  }

  void add(const ring::Server& server) { by_distance_.insert(item_of(server)); }
  void remove(const ring::Server& server) { by_distance_.erase(item_of(server)); }
  // Returns the owner's name, or an empty string if there are no servers.
  [[nodiscard]] std::string owner() const {
    return by_distance_.empty() ? "" : std::get<2>(*by_distance_.begin());
  }

 private:
  // Distance, address and name. Sorting by these breaks ties in the same way as the ring.
  using Item = std::tuple<std::uint32_t, std::string, std::string>;

  [[nodiscard]] Item item_of(const ring::Server& server) {
    const auto [distance, is_new] = distances_.try_emplace(server, ~std::uint32_t{0});
    std::vector<ring::Point> points;
    if (is_new)
      ring::append_points(server, {}, points_per_weight_ * static_cast<std::uint32_t>(server.weight), points);
    for (const ring::Point& point : points) distance->second = std::min(distance->second, point.hash - hash_);
    return {distance->second, server.address, server.name};
  }

  std::uint32_t points_per_weight_, hash_;
  std::set<Item> by_distance_;
  std::map<ring::Server, std::uint32_t> distances_;  // cache, so that each server is hashed only once
};

// Explains why a key moved: because its old owner departed or, failing that, because its new owner arrived.
std::string cause_of_move(const RingHistory::Change& change, const std::string& from, const std::string& to) {
  for (const auto& [moves, name] : {std::tie(change.departures, from), std::tie(change.arrivals, to)})
    for (const Move& move : moves)
      if (move.server.name == name) return move.cause;
  return {};
}

Json name_or_null(const std::string& name) {
  return name.empty() ? Json() : Json(name);
}

// Ranks the reports of members (past_owner_report) by how many others confirm them.
class ReportRanking {
 public:
  explicit ReportRanking(std::span<const Json> reports) {
    for (const Json& report : reports) {
      ++by_owner_[text_at(report, "owner")];
      by_moves_[moves_of(report)].push_back(text_at(report, "known_since"));
    }
    for (auto& [moves, starts] : by_moves_) std::ranges::sort(starts);
  }

  // Returns a rank to compare reports by, where higher is better. The criteria are, in order:
  // 1. How many reports name the same owner.
  // 2. How many list the same ownership changes. A member that was cut off has recorded failures that never
  //    happened.
  // 3. How many changes the report lists. A member that was frozen has missed its own failure.
  [[nodiscard]] auto rank(const Json& report) const {
    const Moves moves = moves_of(report);
    auto same = std::ssize(by_moves_.at(moves));
    if (!moves.empty())  // members that joined after the first change can only confirm the later ones
      same += count_joined_after(text_at(report["changes"][0], "at"), {moves.begin() + 1, moves.end()});
    return std::tuple(by_owner_.at(text_at(report, "owner")), same, moves.size());
  }

 private:
  using Moves = std::vector<std::pair<std::string, std::string>>;  // the owners before and after each change

  static Moves moves_of(const Json& report) {
    Moves moves;
    for (const Json& change : report["changes"])
      moves.emplace_back(text_at(change, "from"), text_at(change, "to"));
    return moves;
  }

  [[nodiscard]] std::ptrdiff_t count_joined_after(const std::string& time, const Moves& moves) const {
    const auto found = by_moves_.find(moves);
    return found == by_moves_.end() ? 0 : found->second.end() - std::ranges::lower_bound(found->second, time);
  }

  std::map<std::string, std::size_t> by_owner_;
  // For each list of moves, the sorted `known_since` times of the reports that contain exactly that list.
  std::map<Moves, std::vector<std::string>> by_moves_;
};

}  // namespace

std::shared_ptr<const RingHistory> RingHistory::next(const View& before, const View& after, WallTime now) {
  // Past owners are computed with the current number of ring points, so the history restarts when that number
  // changes.
  if (!before.history || before.points != after.points)
    return after.has_joined ? std::make_shared<const RingHistory>(RingHistory{now}) : nullptr;
  if (before.ring == after.ring) return before.history;

  Change change{now};
  const auto new_weight = [](const ring::Server& server) {
    return "the weight of " + server.name + " changed";
  };
  for (const ring::Server& server : servers_only_in(*before.ring, *after.ring))
    change.departures.push_back({server, has_other_weight(server, *after.ring)
                                             ? new_weight(server)
                                             : cause_of_departure(server, after)});
  for (const ring::Server& server : servers_only_in(*after.ring, *before.ring))
    change.arrivals.push_back({server, has_other_weight(server, *before.ring)
                                           ? new_weight(server)
                                           : cause_of_arrival(server, *before.history)});
  if (change.departures.empty() && change.arrivals.empty()) return before.history;

  RingHistory history = *before.history;
  history.changes.push_back(std::make_shared<const Change>(std::move(change)));
  std::size_t moves = 0;
  const auto too_old = std::find_if(history.changes.rbegin(), history.changes.rend(), [&](const auto& each) {
    moves += each->departures.size() + each->arrivals.size();
    return moves > limits::ring_history_moves;
  });
  if (too_old != history.changes.rend()) history.since = (*too_old)->at;
  history.changes.erase(history.changes.begin(), too_old.base());
  return std::make_shared<const RingHistory>(std::move(history));
}

// Starts from the current ring and undoes the changes, newest first, until it reaches the change that gave
// the key to the member that owned it at the time `at`.
std::string past_owner_report(const View& view, std::string_view key, WallTime at) {
  Json report{{"node", view.name},
              {"known_since", view.history ? Json(rfc3339(view.history->since)) : Json()}};
  if (!view.history || at < view.history->since) return dump(report);

  Successors ring(view, ring::fingerprint32(key));
  std::string owner = ring.owner();
  std::vector<Json> changes;
  std::size_t later_changes = 0;
  for (auto each = view.history->changes.rbegin(); each != view.history->changes.rend(); ++each) {
    const RingHistory::Change& change = **each;
    for (const Move& move : change.arrivals) ring.remove(move.server);
    for (const Move& move : change.departures) ring.add(move.server);
    const std::string former_owner = ring.owner();
    if (former_owner == owner) continue;
    changes.push_back({{"at", rfc3339(change.at)},
                       {"from", name_or_null(former_owner)},
                       {"to", name_or_null(owner)},
                       {"cause", cause_of_move(change, former_owner, owner)}});
    if (change.at <= at) break;
    owner = former_owner;
    ++later_changes;
  }
  const std::size_t more = later_changes - std::min(later_changes, limits::owner_changes_shown);
  report.update(
      {{"owner", name_or_null(owner)},
       {"may_be_pinned", view.routes && routes::has_pinning_route(*view.routes)},
       {"changes", std::vector(changes.rbegin(), changes.rend() - static_cast<std::ptrdiff_t>(more))},
       {"more", more}});
  return dump(report);
}

Response past_owner_answer(std::string_view key, WallTime at, std::span<const MemberReport> all) {
  std::vector<Json> known;
  std::string earliest;  // UTC timestamps can be compared as strings
  for (const MemberReport& each : all) {
    Json report = parse_json(each.report.value_or(""));
    const std::string since = text_at(report, "known_since");
    if (!since.empty() && (earliest.empty() || since < earliest)) earliest = since;
    if (field_of(report, "changes").is_array()) known.push_back(std::move(report));
  }
  const ReportRanking ranking(known);
  const auto best =
      std::ranges::max_element(known, {}, [&](const Json& report) { return ranking.rank(report); });
  if (best != known.end()) {
    Json body, others = Json::array();
    for (const Json& report : known)
      if (text_at(report, "owner") != text_at(*best, "owner"))
        others.push_back(
            {{"node", text_at(report, "node")}, {"owner", name_or_null(text_at(report, "owner"))}});
    put_key(body, key);
    body.update({{"hash", hex32(ring::fingerprint32(key))}, {"at", rfc3339(at)}});
    body.update(*best);
    body["disagreeing"] = std::move(others);
    return json_response(body);
  }
  return render({.code = Code::not_found,
                 .detail = "no member has a record of the ring at " + rfc3339(at) +
                           (earliest.empty() ? "" : "; the earliest known time is " + earliest),
                 .key = std::string(key),
                 .remedy = "Ask for a later time. A member only remembers the ring since it started, so use "
                           "the access log to find earlier owners."});
}

}  // namespace ringside::api
