// One member of the cluster as a pure state machine. It implements Ringpop's variant of SWIM
// (proto/spec/ringpop.md, sections B to E).
//
// The inputs are requests from peers, responses to this node's calls, deadlines and commands. All outputs
// (calls, replies and notices) go into the caller's Outbox. There is no clock, socket, thread or logger here,
// and a single next_deadline() covers all timers. The daemon runs one Node on its control thread, while the
// simulator runs hundreds.
//
// The shell (the code that drives the node) must call on_response() exactly once for every Send, and must
// time calls out at Send::deadline. In return, the node answers every on_request() exactly once, either
// immediately or later, and guarantees that the next deadline after on_deadline(now) is later than `now`.
//
// The functions are defined in node.cpp (inputs, commands, changes of the member list), node_probe.cpp,
// node_death.cpp, node_serve.cpp, node_join.cpp, node_self.cpp (this node's row) and node_heal.cpp.
//
// A helper is a member that pings a target on this node's behalf, in response to a ping-req. An incarnation
// is the version number of a member's row, which the member raises to refute gossip about it. A tombstone is
// the last status before a member is removed from the list.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/swim/checksum.hpp"
#include "daemon/swim/damping.hpp"
#include "daemon/swim/death_probe.hpp"
#include "daemon/swim/dissemination.hpp"
#include "daemon/swim/failed_pings.hpp"
#include "daemon/swim/healer.hpp"
#include "daemon/swim/inbound_reachability.hpp"
#include "daemon/swim/joiner.hpp"
#include "daemon/swim/left_members.hpp"
#include "daemon/swim/local_health.hpp"
#include "daemon/swim/membership.hpp"
#include "daemon/swim/newcomers.hpp"
#include "daemon/swim/prober.hpp"
#include "daemon/swim/transitions.hpp"

namespace ringside::swim {

[[nodiscard]] inline std::int64_t micros(Duration time) {
  return std::chrono::duration_cast<std::chrono::microseconds>(time).count();
}

// Ringpop's error message for a ping that comes from another cluster.
inline constexpr std::string_view other_cluster_message = "Pinged ringpop has a different app name";

class Node {  // not thread-safe; does no I/O, reads no clock and invokes no callbacks
 public:
  // `self` is this node's ipv4:port as peers dial it. The first incarnation is now.wall.
  Node(std::string self, Config config, Rng rng, Now now);

  // Joins through these seeds, skipping this node's own address. Rounds repeat with a backoff until join_size
  // seeds have responded, or until a round ends with at least one response. Calling join() again replaces the
  // seeds. If there are no other addresses, the node is ready immediately.
  void join(Now, std::span<const std::string> seeds, Outbox&);
  void on_request(Now, ReplyId, const ringpop::Request&, Outbox&);
  void on_response(Now, CallId, Result<ringpop::Response>, Outbox&);
  void on_deadline(Now, Outbox&);
  // Reports a broken or refused connection, so that the member at `address` is probed at once. Repeated calls
  // start no second probe while the first one runs.
  void connection_lost(Now, const std::string& address, Outbox&);
  // Suspects a member based on evidence from outside gossip, and gives it the minimum time to refute.
  void accuse(Now, const std::string& address, Outbox&);
  // Changes this node's address to this ip:port.
  void move(Now, const std::string& address, Outbox&);
  // Sets this node's status to `leave`. Gossip goes on until the shell stops driving the node.
  void leave(Now, Outbox&);
  // Announces that this node, which has already left, no longer serves anything, so that other members stop
  // waiting for it. The command completes once the first few members have been told, and they gossip it to
  // the rest. Call it only once.
  void say_goodbye(Now, CommandId, Outbox&);
  // Returns to the ring after leave(), if the app is ready.
  void rejoin(Now, Outbox&);
  // Sets the app's state. While the app is not ready, this node has status `leave` with a label that gives
  // the reason, but it keeps gossiping. A change within app_pause of the previous change is delayed, unless
  // `is_urgent` is set.
  void set_app(Now, App, Outbox&, bool is_urgent = false);

  void set_app_life(Now, std::string life, Outbox&);                     // sets Config::app_life
  void set_store(Now, std::string store, std::string process, Outbox&);  // sets these fields of Config
  void set_actor_types(Now, std::string types, Outbox&);                 // sets Config::actor_types
  // Replaces Config::labels and weight. A change is gossiped with a new incarnation.
  void set_labels_and_weight(Now, ringpop::Labels labels, int weight, Outbox&);

  // --- Ringpop's /admin/* commands. Those with a CommandId report completion exactly once, in Outbox::done.
  //
  // Stops the protocol periods. Peers are still answered, and timers keep running.
  void stop_gossip() { prober_.stop(); }
  void start_gossip(Now);
  // Runs one protocol period now, even after stop_gossip(). A period already in progress counts instead.
  void tick(Now, CommandId, Outbox&);
  // Makes all faulty members tombstones (spec I.3). Returns how many.
  std::size_t reap(Now, Outbox&);
  // Makes another member a tombstone, whatever its status. If that member is alive, it will refute.
  void evict(Now, const std::string& address, Outbox&);
  // Looks for partitioned members at these addresses and merges the member lists (spec H). Call it on each
  // HealDue notice. If a command id is given, it also completes this node's join when no seed has responded.
  void heal(Now, std::optional<CommandId>, std::span<const std::string> hosts, Outbox&);
  // Declares this node faulty and notifies some of the members at once (spec I.2).
  void evict_self(Now, CommandId, Outbox&);

  [[nodiscard]] Instant next_deadline() const;         // `never` when idle
  [[nodiscard]] bool ready() const { return ready_; }  // join is complete; pings are answered
  // Whether the node is ready, or at least one join round over all seeds has ended.
  [[nodiscard]] bool first_round_done() const { return joiner_.rounds() > 0 || ready_; }
  [[nodiscard]] Joining joining() const { return joiner_.results(); }
  [[nodiscard]] const std::string& self() const { return members_.self(); }
  [[nodiscard]] ringpop::Status status() const { return me().status; }  // this node's own status
  [[nodiscard]] bool left() const { return own_state_.left; }           // after leave() or evict_self()
  // If this node left the ring because a live member has its name, returns that member's address; else empty.
  [[nodiscard]] std::string yielded_to() const;
  [[nodiscard]] std::int64_t incarnation() const { return me().incarnation; }
  [[nodiscard]] std::vector<MemberRow> members() const;  // sorted by address, including this node
  [[nodiscard]] const Rows& rows() const { return members_.rows(); }  // like members(), without a copy
  [[nodiscard]] std::size_t member_count() const { return members_.rows().size(); }
  // Whether this node has joined and is not alone.
  [[nodiscard]] bool has_peers() const { return ready_ && members_.living_count() > 0; }
  [[nodiscard]] bool is_living(
      const std::string& address) const;  // a known member that gossips; see still_gossips()
  // Whether the member owns keys in this node's ring. If several share a name, ring_servers() picks one.
  [[nodiscard]] bool is_in_ring(const std::string& address) const;
  // Smoothed round-trip time of this node's direct pings; empty: none was answered yet.
  [[nodiscard]] std::optional<Duration> rtt(const std::string& address) const;
  // The member's flap score (damping.hpp), as counted by this node.
  [[nodiscard]] int damp_score(Instant now, const std::string& address) const;
  [[nodiscard]] std::size_t unverified_count() const;
  // The checksum of the member list, in the configured format.
  [[nodiscard]] std::uint32_t checksum() const { return members_.checksum(config_.checksum); }
  [[nodiscard]] std::size_t pending_changes() const { return dissemination_.size(); }  // changes to gossip
  [[nodiscard]] int health() const { return health_.score(); }      // Lifeguard's local score; 0 is healthy
  [[nodiscard]] bool gossips() const { return prober_.started(); }  // whether protocol periods are run
  // Since when this node's probes have been inconclusive with no message from any member of the ring. Returns
  // `never` if this node is not isolated.
  [[nodiscard]] Instant isolated_since() const { return isolated_since_; }
  // Whether a probe's ping has failed and no peer has been heard from since that ping was sent. This detects
  // a network outage sooner than isolated_since(), and still works after the node has declared all members
  // dead.
  [[nodiscard]] bool is_unanswered() const { return failed_ping_sent_ >= heard_at_; }
  // Whether this node cannot connect to any member, even though they can connect to it. If so, it stays out
  // of the ring.
  [[nodiscard]] bool cannot_call() const { return own_state_.failed_pings.are_blocked(); }
  // The durations of the last protocol periods.
  [[nodiscard]] std::span<const Duration> period_times() const { return prober_.times(); }

 private:
  struct Call;
  using Answer = Result<ringpop::Response>;
  struct Requester {  // the sender of a ping-req for which this node is the helper
    ReplyId reply{};
    std::string address{};
    std::int64_t incarnation = 0;
    std::uint32_t checksum = 0;
    bool is_retry = false;  // the target is being pinged a second time, over a fresh connection
  };
  // What to do with a call's response: the handler, and the data that the handler needs.
  struct Purpose {
    void (Node::*on_answer)(Now, const Call&, const Answer&, Outbox&);
    // Identifies the probe, check or heal. For a ping to a member with status `leave`, this is the member's
    // incarnation.
    std::uint64_t number = 0;
    std::string target{};  // for a death probe's ping-req: the member that is probed
    Requester requester{};
  };
  struct Call : Purpose {
    std::string to;
    Instant sent;
    Dissemination::Mark last_change_sent;  // tells Dissemination::delivered() which changes the call carried
  };

  // Returns nullptr if the call has failed or the response has another type.
  template <class Body>
  [[nodiscard]] static const Body* body_of(const Answer& answer) {
    return answer ? std::get_if<Body>(&*answer) : nullptr;
  }

  // How this node learned of a batch of changes. Changes from a join or a catch-up are not gossiped (spec
  // C.3). A whole member list names its sender as the source of every row, so that sender does not count as
  // an accuser.
  enum class Learned : std::uint8_t { by_gossip, by_list, by_join, by_catch_up };

  // node.cpp
  // Merges the changes of a message from `sender` into the member list. Returns whether any change was new.
  bool apply(Now now, std::span<const ringpop::Change> changes, Learned how, std::string_view sender,
             Outbox& out);
  // Handles the consequences of one accepted change, such as further gossip, timers and notices.
  void handle_accepted_change(Now now, const Update& update, Learned how, Newcomers newcomers, Outbox& out);
  // Keeps a dead member in the ring while a new member with the same name is being pinged.
  void hold_predecessors_in_ring(std::span<const Update> updates);
  void accept_vouched_members(Now now, std::span<const ringpop::Change> changes, Learned how,
                              std::string_view sender, Outbox& out);
  void queue_for_gossip(const ringpop::Change& change, Learned how);
  void count_confirmations(std::span<const ringpop::Change> changes);
  // Declares another member's status at this incarnation, as if by gossip from this node.
  void declare_status(Now now, const std::string& address, ringpop::Status status, std::int64_t incarnation,
                      Outbox& out);
  void run_transition(Now now, const Transitions::Due& due, Outbox& out);
  void remove(Now now, const std::string& address, Outbox& out);  // the member must be in the list
  void detect_pause(Now now, Outbox& out);
  Send& send(Now now, Purpose purpose, const std::string& to, ringpop::Request body, Duration wait,
             Outbox& out);
  Send& request_list(Now now, Purpose purpose, const std::string& to, Outbox& out);  // sends a Join request
  [[nodiscard]] const Member& me() const { return members_.me(); }
  // The member's row as a change with this node as the source.
  [[nodiscard]] ringpop::Change change_of(const std::string& address, const Member& member) const;
  // Pings the peers, and completes the command once every ping has succeeded or failed.
  void notify_peers(Now now, CommandId command_id, std::span<const std::string* const> peers, Duration wait,
                    Outbox& out);
  void on_notification_response(Now now, const Call& call, const Answer& answer, Outbox& out);
  void end_notification(Now now, Outbox& out);

  // node_probe.cpp
  void start_period(Now now, Outbox& out);
  void end_period(Now now, Outbox& out, bool reached = true);
  [[nodiscard]] Duration adaptive_ping_timeout() const;  // the adaptive ping timeout
  [[nodiscard]] bool seems_cut_off(
      Now now) const;  // no recent message from any peer: this node may be cut off
  void send_ping(Now now, Purpose purpose, const std::string& target, Duration wait, Outbox& out);
  // Processes the response to any kind of ping. Returns true only for a valid response from the pinged
  // member.
  bool handle_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out,
                            Stat time = Stat::ping_time);
  // Returns up to `most` pingable, verified members other than `excluded`, in random order.
  [[nodiscard]] std::vector<const std::string*> pick_verified_peers(std::string_view excluded, int most);
  // Returns up to `most` other members that gossip, even if they own no keys, in random order.
  [[nodiscard]] std::vector<const std::string*> pick_gossiping_peers(int most);
  // Returns the members that should receive urgent updates. If no other member is in the ring, this includes
  // some draining members.
  [[nodiscard]] std::vector<const std::string*> pick_urgent_recipients();
  void send_ping_reqs(Now now, const Purpose& purpose, std::span<const std::string* const> helpers,
                      const std::string& target, Duration wait, Outbox& out);
  // Processes the response to any kind of ping-req. Returns what the helper reports about the target.
  HelperReport handle_ping_req_response(Now now, const Call& call, const Answer& answer, Outbox& out);
  void ask_helpers(Now now, std::uint64_t probe, Outbox& out);
  void conclude_probe(Now now, Prober::Outcome outcome, Outbox& out);
  void on_inconclusive(Now now, const std::string& address, Outbox& out);
  void on_probe_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out);
  void on_probe_ping_req_response(Now now, const Call& call, const Answer& answer, Outbox& out);
  // Handles a missed ping to a member with status `leave`.
  void on_left_member_missed_ping(Now, const std::string& address, DeathProbe::PingResult, Outbox&);
  void on_left_member_ping_req_response(Now, const Call&, const Answer&, Outbox&);
  void ping_left_members(Now now, Outbox& out);
  void on_left_member_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out);
  void ping_newcomers(Now now, Outbox& out);
  void on_newcomer_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out);
  void mark_verified(Now now, const std::string& address, Outbox& out);  // marks a new member as verified
  void on_newcomer_unreached(Now now, const std::string& newcomer, Outbox& out);
  // If `successor` is a member's new address, removes the old address that hold_predecessors_in_ring() kept
  // in the ring.
  void release_predecessor(std::string_view successor, Outbox& out);
  void send_urgent_pings(Now now, Outbox& out);
  void on_urgent_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out);

  // node_death.cpp
  [[nodiscard]] bool may_probe_death(const std::string& address) const;
  // Starts a death probe after a regular probe's ping was refused or lost. Returns false if none can start.
  bool continue_as_death_probe(Now now, const Prober::Target& target, DeathProbe::PingResult result,
                               Outbox& out);
  void advance_death_probe(Now now, const std::string& address, DeathProbe& probe, DeathProbe::Next next,
                           Outbox& out);
  // Returns nullptr if the member is being probed already, or if limits::inquests death probes are running.
  [[nodiscard]] DeathProbe* start_death_probe(const std::string& address, std::int64_t incarnation);
  [[nodiscard]] DeathProbe* find_death_probe(const std::string& address, std::uint64_t number);
  void run_death_probes(Now now, Outbox& out);
  [[nodiscard]] bool has_no_helper_for(const std::string& address) const;  // there is no third member to ask
  [[nodiscard]] static DeathProbe::PingResult classify_failed_ping(const Call& call, const Answer& failed);
  void on_death_probe_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out);
  void on_death_probe_ping_req_response(Now now, const Call& call, const Answer& answer, Outbox& out);

  // node_serve.cpp
  void serve(Now now, ReplyId id, const ringpop::Join& join, Outbox& out);
  void serve(Now now, ReplyId id, const ringpop::Ping& ping, Outbox& out);
  void serve(Now now, ReplyId id, const ringpop::PingReq& ping_req, Outbox& out);
  // Handles the result of a ping that this node sent as a helper.
  void on_helper_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out);
  Dissemination::Batch answer_to(Now now, const std::string& requester, std::int64_t incarnation,
                                 std::uint32_t their_checksum, Outbox& out);
  void fetch_list(Now now, const std::string& peer, Outbox& out);
  void on_fetched_list(Now now, const Call& call, const Answer& answer, Outbox& out);

  // node_join.cpp
  void ask_seeds(Now now, Outbox& out);
  // Lets a peer that has called this node serve as a seed during the join.
  void offer_to_joiner(Now now, const std::string& peer);
  void on_seed_list(Now now, const Call& call, const Answer& answer, Outbox& out);
  void merge_join_response(Now now, const std::string& peer, const ringpop::JoinResponse& response,
                           Outbox& out);
  void become_ready(Now now, int joined, Outbox& out);
  void catch_up_now(Now now, Outbox& out);
  void on_catch_up_list(Now now, const Call& call, const Answer& answer, Outbox& out);
  // Issues a notice if the peer uses the other checksum format (ringpop-go or ringpop-node).
  void check_checksum_dialect(const std::string& peer, const ringpop::JoinResponse& response, Outbox& out);

  // node_self.cpp
  [[nodiscard]] static Member initial_own_row(const Config& config, Now now);
  // Gives this node's row a new incarnation: above the last one, above `above`, and at least the wall time.
  void set_self(Now now, ringpop::Status status, std::int64_t above, Outbox& out);
  void update_self(Now now, Outbox& out);  // derives this node's status and labels from own_state_
  [[nodiscard]] ringpop::Labels own_labels_for(ringpop::Status status) const;
  void announce_self(Now now);
  void apply_wanted_app(Now now, Outbox& out);
  void count_own_return(Now now, Outbox& out);
  void consider_damping(Now now, Outbox& out);
  void end_damping(Now now, Outbox& out);
  void check_inbound_reachability(Now now, Outbox& out);
  void on_reachability_response(Now now, const Call& call, const Answer& answer, Outbox& out);
  void count_failed_ping(Now now, const Call& call, const std::string& target, Outbox& out);
  void forget_failed_pings(Now now, Outbox& out);
  [[nodiscard]] bool is_out_as_unreachable()
      const;  // whether it is out of the ring because nobody can connect to it
  // Whether `member` is another member that is in the ring and has this node's name.
  [[nodiscard]] bool is_namesake(const std::string& address, const Member& member) const;
  [[nodiscard]] std::vector<std::string> namesakes() const;
  void resolve_name_conflict(Now now, const std::string& address, Outbox& out);

  // node_heal.cpp
  void contact_next_heal_target(Now now, std::uint64_t number, Outbox& out);
  void on_heal_list(Now now, const Call& call, const Answer& answer, Outbox& out);
  void on_heal_ping_response(Now now, const Call& call, const Answer& answer, Outbox& out);

  Config config_;
  Rng rng_;
  Membership members_;
  bool ready_ = false;  // the join is complete

  std::map<CallId, Call> calls_;  // outgoing calls that await a response
  std::uint64_t last_call_ = 0;

  // Failure detection
  Rotation rotation_;
  LeftMembers left_members_{config_};
  Prober prober_{config_.period};
  std::map<std::string, DeathProbe> death_probes_;  // in progress, by address; at most limits::inquests
  std::uint64_t last_death_probe_ = 0;
  Transitions transitions_{config_};
  LocalHealth health_{config_.lifeguard.health_max};
  PauseDetector pauses_;
  Instant heard_at_;  // when the last message from any peer arrived
  Instant failed_ping_sent_ = Instant::min();
  Instant isolated_since_ = never;

  // Dissemination
  Dissemination dissemination_;
  UrgentGossip urgent_gossip_{config_.period};
  FullSyncs full_syncs_{config_.full_syncs_max, config_.full_sync_pause};
  NewcomerQuota newcomer_quota_{config_.newcomers};
  UnverifiedMembers unverified_{limits::newcomer_pings};
  UntrustedReporters untrusted_reporters_{config_.heal.doubt};
  FlapMemory flap_scores_{config_.damping.half_life, config_.members_max};  // other members' flap scores
  std::map<std::string, std::int64_t>
      same_name_incarnations_;                 // last incarnation seen at each address with this node's name
  std::set<std::string> other_dialect_peers_;  // peers for which an OtherDialect notice was issued

  // Joining
  Joiner joiner_{config_};
  CatchUp catch_up_{config_.catch_up, config_.period};
  struct {  // what the join responses say about this member's previous run
    std::vector<int> damp_scores;
    bool was_faulty = false;
  } previous_run_;

  struct {
    std::int64_t first_incarnation;  // the first incarnation of this process
    App app, wanted_app;             // `app` takes the value of `wanted_app` no later than next_app_change
    bool app_was_ready;              // the app has been ready at least once since this process started
    DampScore score;                 // this node's flap score; each return to the ring raises it
    InboundReachability reachability;
    FailedPings failed_pings{};
    Instant next_app_change{};
    Instant damped_until = never;
    bool damped = false;   // flap damping keeps this node out of the ring
    bool left = false;     // set by leave() or evict_self()
    bool gone = false;     // say_goodbye() was called
    bool yielded = false;  // this node left the ring because another member has the same name
  } own_state_;

  struct Heal {  // one attempt to merge partitions
    std::optional<CommandId> command_id;
    std::vector<std::string> seeds;
    std::vector<std::string> targets{};  // addresses still to be tried; taken from the back
    std::vector<std::string> reached{};
    std::vector<std::string> errors{};
  };
  HealClock heal_clock_{config_};
  std::map<std::uint64_t, Heal> heals_;  // in progress, by number
  std::uint64_t last_heal_ = 0;

  struct Notification {  // the announcement made by evict_self() or say_goodbye()
    CommandId command_id;
    Instant began;
    std::size_t unanswered = 0;
  };
  std::optional<Notification> notification_;
  std::vector<CommandId>
      pending_tick_commands_;  // command ids of tick() calls, which complete when the period ends
};

}  // namespace ringside::swim
