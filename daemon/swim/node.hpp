// One member of the cluster as a value: SWIM as Ringpop speaks it (proto/spec/ringpop.md, sections B to E).
//
// Inputs are requests from peers, answers to this node's calls, deadlines and commands. All outputs go into
// the caller's Outbox: calls, replies and notices. There is no clock, socket, thread or logger here, and one
// next_deadline() covers all timers. A Node runs on the control thread; the simulator runs hundreds.
//
// A shell has to complete every Send exactly once by on_response (it times calls out at Send::deadline). It
// can rely on this: every on_request is answered exactly once, at once or later; after on_deadline(now) the
// next deadline is later than now.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "daemon/base/ids.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/result.hpp"
#include "daemon/base/rng.hpp"
#include "daemon/base/time.hpp"
#include "daemon/swim/notice.hpp"
#include "daemon/swim/settings.hpp"
#include "proto/ringpop/messages.hpp"

namespace ringside::swim {

// State of the app beside a member. Only members whose app is ready own keys.
enum class App : std::uint8_t { ready, down, none };

struct Config : Settings {
  std::string app = "ringside";  // name of the cluster; joins and pings with another name are refused
  std::string name;            // identity label; empty: the ring hashes the address (ring.identity: address)
  ringpop::Labels labels;      // the operator's labels, without internal ones
  int weight = 1;              // times the ring's points; a weight other than 1 needs a name
  App app_state = App::ready;  // at the start
  std::string store{};         // names the store of the keys' state; empty: there is none
  std::string actor_types{};   // of the app, in label format; empty: none
  std::string app_life{};      // changes with each life of the app; empty: not gossiped
  Millis join_timeout{1000};
  int join_size = 3;  // answers wanted from a join round
  int join_parallelism = 2;
  Millis join_backoff_min{100};
  Millis join_backoff_max{60 * 1000};
  int full_syncs_max = limits::full_syncs;
  std::size_t members_max = limits::members;
  int heal_base_probability = 3;  // attempts to heal in a period, in the whole cluster
  int heal_failures_max = 10;     // unreachable targets after which an attempt ends
  int evict_ping_percent = 40;    // share of the members notified of a self-eviction
  Millis app_pause{2000};         // minimum time between two status changes caused by the app
  Millis left_ping_pause{10 *
                         1000};  // between pings of a member that has left or is silent with status `leave`
};

struct Send {
  CallId call;
  std::string to;  // address
  ringpop::Request body;
  Instant deadline;
  // The name of the member that is known at that address. Any other member must reject the call with
  // other_member_rejection (decision 0081). Empty: any member at the address may answer.
  std::string addressee{};
  bool is_from_join = false;  // `to` was given to join() and has not called this node
};
inline constexpr std::string_view other_member_rejection = "ringside.other-member";  // a Rejection's type
struct Reply {
  ReplyId to;
  ringpop::Response body;
};
// A command with a ticket has ended.
struct Done {
  TicketId ticket;
  std::vector<std::string> targets;  // of heal(): members of lost partitions that were reached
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
  [[nodiscard]] bool empty() const {
    return sends.empty() && replies.empty() && notices.empty() && measures.empty() && done.empty();
  }
};

// A member's row, as shown to users and used to build the ring.
struct MemberRow {
  std::string address;
  std::string name;  // identity label, else the address
  ringpop::Status status = ringpop::Status::alive;
  std::int64_t incarnation = 0;
  ringpop::Labels labels;    // as gossiped, internal ones included
  App app = App::ready;      // by its label; no information if the member is faulty or has left
  bool silent = false;       // has status `leave` and did not answer the last ping
  bool damped = false;       // out of the ring for a while: flap damping
  bool unreachable = false;  // out of the ring: it reports that no member can connect to it
  bool unverified = false;   // not in this node's ring yet: known by gossip only
  bool holds_place = false;  // dead, but in the ring until its successor has answered a ping
  int weight = 1;            // times the ring's points
  friend bool operator==(const MemberRow&, const MemberRow&) = default;
};

class Node {  // not thread-safe, no hidden inputs, never calls out
 public:
  // `self` is this node's ipv4:port as peers dial it. The first incarnation is now.wall.
  Node(std::string self, Config config, Rng rng, Now now);
  ~Node();
  Node(Node&&) noexcept;
  Node& operator=(Node&&) noexcept;

  // Joins through these addresses, skipping this node's own. Rounds repeat with a back-off until join_size of
  // them, or all, have answered. Another call replaces the list. With no other address the node is ready at
  // once.
  void join(Now, std::span<const std::string> seeds, Outbox&);
  void on_request(Now, ReplyId, const ringpop::Request&, Outbox&);
  void on_response(Now, CallId, Result<ringpop::Response>, Outbox&);
  void on_deadline(Now, Outbox&);
  // A connection to this address broke or was refused: the member there is probed now. May be called at any
  // rate.
  void connection_lost(Now, const std::string& address, Outbox&);
  // Changes this node's address to this ip:port.
  void move(Now, const std::string& address, Outbox&);
  // Sets this node's status to `leave`. Gossip goes on until the shell stops driving the node.
  void leave(Now, Outbox&);
  // Returns to the ring after leave(), if the app is ready.
  void rejoin(Now, Outbox&);
  // Without a ready app this node has status `leave`, with a label for the reason, and gossip continues. A
  // change within app_pause of the last one is delayed until the pause ends.
  void set_app(Now, App, Outbox&);

  void set_app_life(Now, std::string life, Outbox&);      // Config::app_life
  void set_store(Now, std::string store, Outbox&);        // Config::store
  void set_actor_types(Now, std::string types, Outbox&);  // Config::actor_types
  // Replaces Config::labels and weight. A change is gossiped with a new incarnation.
  void set_words(Now, ringpop::Labels labels, int weight, Outbox&);

  // Ringpop's /admin/* commands. A ticket comes back in Outbox::done, exactly once.
  void stop_gossip();  // stops the protocol periods; peers are still answered and timers run
  void start_gossip(Now);
  // Runs one protocol period now, even when stopped. A period in progress is used instead.
  void tick(Now, TicketId, Outbox&);
  // Makes all faulty members tombstones (spec I.3). Returns how many.
  std::size_t reap(Now, Outbox&);
  // Makes any other member a tombstone. If it is alive it will refute.
  void evict(Now, const std::string& address, Outbox&);
  // Looks for members of lost partitions at these addresses and merges the lists (spec H). HealDue asks for
  // it from time to time. With a ticket it also joins a node whose seeds have not answered.
  void heal(Now, std::optional<TicketId>, std::span<const std::string> hosts, Outbox&);
  // Declares this node faulty and notifies some of the members at once (spec I.2).
  void evict_self(Now, TicketId, Outbox&);

  [[nodiscard]] Instant next_deadline() const;  // `never` when idle
  [[nodiscard]] bool ready() const;             // join is complete; pings are answered
  [[nodiscard]] bool first_round_done() const;  // one join round over all seeds has ended (or ready)
  struct Joining {                              // results of the seeds so far
    bool named_ourselves = false;               // one of them is this member itself
    bool turned_away = false;                   // one rejects this node, and none has answered
    std::string last_error;                     // of the last seed that failed, with its address
  };
  [[nodiscard]] Joining joining() const;
  [[nodiscard]] const std::string& self() const;
  [[nodiscard]] ringpop::Status status() const;  // of this node
  [[nodiscard]] bool left() const;               // by leave()
  // The live member that uses this node's name and for which this node left the ring; empty: none.
  [[nodiscard]] std::string yielded_to() const;
  [[nodiscard]] std::int64_t incarnation() const;
  [[nodiscard]] std::vector<MemberRow> members() const;  // sorted by address, including this node
  [[nodiscard]] std::size_t member_count() const;
  // Whether the member owns keys in this node's ring. If several share a name, ring_servers() picks one.
  [[nodiscard]] bool is_in_ring(const std::string& address) const;
  // Smoothed round-trip time of this node's direct pings; empty: none was answered yet.
  [[nodiscard]] std::optional<Duration> rtt(const std::string& address) const;
  // The member's flap score (damping.hpp), as counted by this node.
  [[nodiscard]] int damp_score(Instant now, const std::string& address) const;
  [[nodiscard]] std::size_t unverified_count() const;
  [[nodiscard]] std::uint32_t checksum() const;       // of the member list, in the configured format
  [[nodiscard]] std::size_t pending_changes() const;  // still being spread
  [[nodiscard]] int health() const;                   // Lifeguard's local health score; 0 is healthy
  [[nodiscard]] bool gossips() const;                 // protocol periods are run
  [[nodiscard]] std::span<const Duration> period_times() const;  // of the last protocol periods

 private:
  struct State;
  std::unique_ptr<State> state_;
};

// Checksum of any member list (spec F.1). Tombstones are skipped.
[[nodiscard]] std::uint32_t membership_checksum(std::span<const MemberRow> members, ChecksumDialect);

}  // namespace ringside::swim
