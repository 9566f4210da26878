// The types that a Node (node.hpp) exchanges with the code that drives it: configuration, outputs and member
// rows.
#pragma once

#include <string>
#include <vector>

#include "daemon/base/ids.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/swim/notice.hpp"
#include "daemon/swim/settings.hpp"

namespace ringside::swim {

// The state of a member's app. Only members whose app is ready own keys. `excluded` means that the app is up,
// but the member is kept out of the ring because its ring.points differs (shared_settings.hpp).
enum class App : std::uint8_t { ready, down, none, excluded };

struct Config : Settings {
  std::string app = "ringside";  // name of the cluster; joins and pings with another name are refused
  std::string name;            // identity label; empty: the ring hashes the address (ring.identity: address)
  ringpop::Labels labels;      // the operator's labels, without internal ones
  int weight = 1;              // multiplies the member's ring points; must be 1 if `name` is empty
  App app_state = App::ready;  // the app's state when the node starts
  std::string store{};         // id of the state store; empty: there is none
  std::string process{};       // id of this process in the store; empty: not gossiped
  std::string actor_types{};   // the app's actor types, as the value of actors_label; empty: none
  std::string app_life{};      // changes when the app loses its in-memory state; empty: not gossiped
  int points = limits::ringpop_points;  // ring.points; any other value requires a `name`
  Millis join_timeout{1000};
  int join_size = 3;  // number of seeds that must respond to complete a join
  int join_parallelism = 2;
  Millis join_backoff_min{100};
  Millis join_backoff_max{60 * 1000};
  int full_syncs_max = limits::full_syncs;
  std::size_t members_max = limits::members;
  int heal_base_probability = 3;   // expected heal attempts per heal period in the whole cluster
  int heal_failures_max = 10;      // a heal attempt ends after this many unreachable targets
  int evict_ping_percent = 40;     // share of the members notified of a self-eviction
  Millis app_pause{2000};          // minimum time between two status changes caused by the app
  Millis left_member_max_wait{};   // how long a draining member may miss pings before it counts as silent
  Millis left_ping_pause{10'000};  // ping interval for a `leave` member that is silent or does not gossip
  // A member that has left for good becomes a tombstone after being silent for this long.
  Millis left_remembered{30'000};
};

struct Send {
  CallId call;
  std::string to;  // the destination's ip:port
  ringpop::Request body;
  Instant deadline;
  // The name of the member that is expected at `to`. Any other member must reject the call with
  // other_member_rejection (decision 0081). Empty: any member at the address may answer.
  std::string addressee{};
  bool is_from_join = false;  // `to` is a seed given to join(), not a peer added by Joiner::offer()
};
inline constexpr std::string_view other_member_rejection = "ringside.other-member";  // a Rejection's type
struct Reply {
  ReplyId to;
  ringpop::Response body;
};
// Reports that a command with a CommandId has completed.
struct Done {
  CommandId command_id;
  std::vector<std::string> targets;  // for heal(): the partitioned members that were reached
  std::string error;                 // empty: success
};
struct Outbox {
  std::vector<Send> sends;
  std::vector<Reply> replies;
  std::vector<Notice> notices;
  std::vector<Measure> measures;
  std::vector<Done> done;
  void clear() {
    sends.clear();
    replies.clear();
    notices.clear();
    measures.clear();
    done.clear();
  }
};

// A member's row, as shown to users and used to build the ring.
struct MemberRow {
  std::string address;
  std::string name;  // identity label, else the address
  ringpop::Status status = ringpop::Status::alive;
  std::int64_t incarnation = 0;
  ringpop::Labels labels;    // as gossiped, internal ones included
  App app = App::ready;      // app state from app_label; meaningless if the member is faulty or has left
  bool silent = false;       // has status `leave`, and has said goodbye or missed the last ping
  bool damped = false;       // out of the ring for a while: flap damping
  bool unreachable = false;  // out of the ring: it reports that no member can connect to it
  bool unverified = false;   // not in this node's ring yet: known by gossip only
  bool holds_place = false;  // dead, but kept in the ring until its new address has been pinged
  int weight = 1;            // multiplies the member's number of ring points
  friend bool operator==(const MemberRow&, const MemberRow&) = default;
};

}  // namespace ringside::swim
