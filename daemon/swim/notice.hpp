// What swim::Node reports: notices about events, and measurements for statistics. The node does no logging
// itself. Instead, obs/ turns each notice into a log line and metrics, and the control plane rebuilds the
// ring after some of them.
//
// A helper is a member that pings a target on this node's behalf, in response to a ping-req. The shell is the
// code that drives the node and does its I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>

#include "proto/ringpop/messages.hpp"

namespace ringside::swim {

// A member's row changed.
struct MemberChanged {
  std::string address;
  std::string name;                       // its identity label, else the address
  std::optional<ringpop::Status> before;  // empty: the member is new
  std::optional<ringpop::Status> after;   // empty: the member was removed from the list
  std::int64_t incarnation = 0;
  std::string source;  // the member that declared the change
};
struct RingInputChanged {};  // the ring must be rebuilt
struct JoinRound {           // one round over the seeds has ended
  int asked = 0, joined = 0, failed = 0;
  std::string last_error;  // the error of the last seed that failed
};
struct JoinComplete {  // enough seeds have answered, or there are no other members
  int joined = 0;
};
struct ProbeFailed {  // a direct ping got no valid response
  std::string target;
};
struct ProbeInconclusive {  // no helper could tell whether the target is alive
  std::string target;
};
struct DeathProved {  // the host at `address` refused connections from this node and from `witnesses` helpers
  std::string address;
  std::int64_t incarnation = 0;
  int witnesses = 0;
};
struct Refuted {  // this node refuted incorrect gossip about itself, using the new `incarnation`
  std::int64_t incarnation = 0;
  bool was_alive = false;  // the gossip said `alive`, which suggests that another process used this address
};
struct FullSync {
  std::string peer;
  bool reverse = false;  // true: this node received the member list; false: it sent the list
  std::size_t members = 0;
};
struct Damped {  // this node leaves the ring for `millis`, until its flap score has decayed
  int score = 0;
  std::int64_t millis = 0;
};
struct DampingEnded {};
struct NameConflict {  // two live members have the same name
  std::string name, address, other_address;
};
// Reports whether other members can connect to this node. Issued for the first result and for each change.
struct ReachabilityChecked {
  std::string address;
  bool reachable = false;
  std::string helper;    // the member whose response completed the check
  bool refused = false;  // the helper's connection was refused
};
struct MemberUnreachable {  // another member reports itself unreachable
  std::string name, address;
};
struct HealDue {};  // asks the shell to call Node::heal() now, with the current seeds
struct HealEnded {  // an attempt to find lost partitions is over
  std::size_t reached = 0, failed = 0;
  std::string last_error;
};
struct OtherDialect {  // the peer uses the other checksum format (ringpop-go or ringpop-node)
  std::string peer;
  bool peer_is_go = false;
};
struct ProcessPaused {  // this process was not scheduled for `millis`
  std::int64_t millis = 0;
};
struct ChangesRefused {  // counts the refused changes of one message, by reason
  // In order: the member list is full, the incarnation is out of range, the address cannot be dialled, and
  // the sender has exceeded its quota of new members.
  std::size_t above_cap = 0, ahead_of_time = 0, bad_address = 0, too_many_new = 0;
  std::string source;  // the member that declared the last refused change
};

using Notice =
    std::variant<MemberChanged, RingInputChanged, JoinRound, JoinComplete, ProbeFailed, ProbeInconclusive,
                 DeathProved, Refuted, FullSync, Damped, DampingEnded, NameConflict, HealDue, HealEnded,
                 OtherDialect, ProcessPaused, ChangesRefused, ReachabilityChecked, MemberUnreachable>;

// Ringpop's own statistics (spec J); obs/ knows their names.
enum class Stat : std::uint8_t {
  // The value is a number of changes with one status.
  changes_received,
  changes_applied,
  changes_declared,  // changes that this node itself declared
  // The value is a count.
  changes_issued,    // changes sent in one message
  changes_filtered,  // changes left out of a response because the requester declared them
  changes_refused,
  members_reachable,
  piggyback_limit,
  helpers_asked,
  join_rounds,
  // Events: the value is always 1.
  not_ready_ping,
  not_ready_ping_req,
  full_sync_pull,
  full_sync_pull_omitted,
  full_sync_pull_useless,
  full_sync_pull_failed,
  heal_started,
  heal_attempted,
  // The value is a duration in microseconds.
  ping_time,
  ping_req_time,
  ping_for_other_time,
  period_time,
  period_delay,
  join_time,
  self_eviction_time,
};

struct Measure {
  Stat stat;
  std::int64_t value = 1;
  ringpop::Status status = ringpop::Status::alive;  // used only by statistics that count changes by status
};

}  // namespace ringside::swim
