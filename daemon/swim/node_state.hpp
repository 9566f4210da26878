// The parts of a Node and the functions that connect them. They are defined in node.cpp (inputs, changes of
// the member list), node_probe.cpp, node_death.cpp, node_serve.cpp, node_join.cpp, node_self.cpp (this node's
// row), node_heal.cpp and node_admin.cpp. Control thread only.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "daemon/swim/damping.hpp"
#include "daemon/swim/death_probe.hpp"
#include "daemon/swim/dissemination.hpp"
#include "daemon/swim/healer.hpp"
#include "daemon/swim/joiner.hpp"
#include "daemon/swim/local_health.hpp"
#include "daemon/swim/membership.hpp"
#include "daemon/swim/newcomers.hpp"
#include "daemon/swim/node.hpp"
#include "daemon/swim/own_reach.hpp"
#include "daemon/swim/prober.hpp"
#include "daemon/swim/transitions.hpp"

namespace ringside::swim {

[[nodiscard]] inline std::int64_t micros(Duration time) {
  return std::chrono::duration_cast<std::chrono::microseconds>(time).count();
}

// Ringpop's answer to a ping of another cluster.
inline constexpr std::string_view other_cluster_message = "Pinged ringpop has a different app name";

struct Node::State {
  // Why a call was made. Each purpose has an on_answer() of its own.
  struct ProbePing {  // of the protocol period
    std::uint64_t probe;
  };
  struct ProbeHelp {  // a ping-req of the same probe
    std::uint64_t probe;
  };
  struct DeathPing {
    std::uint64_t number;
  };
  struct DeathHelp {
    std::uint64_t number;
    std::string target;
  };
  struct NewcomerPing {};
  struct UrgentPing {};
  struct ReachHelp {  // a ping-req with this node as the target
    std::uint64_t check;
  };
  struct PingForOther {  // this node is the helper
    ReplyId asked;
    std::string requester;
    std::int64_t requester_incarnation;
    std::uint32_t requester_checksum;
    bool again = false;  // the second ping, over a fresh connection
  };
  struct JoinSeed {};
  struct FetchList {};  // reverse full sync (spec D.4)
  struct CatchUpList {};
  struct HealJoin {
    std::uint64_t heal;
    bool to_seed;
  };
  struct HealPing {
    std::uint64_t heal;
  };
  struct EvictionPing {};
  using Purpose =
      std::variant<ProbePing, ProbeHelp, DeathPing, DeathHelp, NewcomerPing, UrgentPing, ReachHelp,
                   PingForOther, JoinSeed, FetchList, CatchUpList, HealJoin, HealPing, EvictionPing>;
  struct Call {
    Purpose purpose;
    std::string to;
    Instant sent;
    Dissemination::Mark told;  // changes that the request carried
  };
  using Answer = Result<ringpop::Response>;

  // How changes became known. Those of a join or while catching up are not gossiped (spec C.3). The sender of
  // a list is the source of all its rows, so it does not count as an accuser.
  enum class Learned : std::uint8_t { by_gossip, by_list, by_join, by_catch_up };

  State(std::string self, Config config, Rng rng, Now now);
  [[nodiscard]] static Member first_self(const Config& config, Now now);

  // node.cpp
  // `sender`: of the message. Returns whether anything was new.
  bool apply(Now now, std::span<const ringpop::Change> changes, Learned how, std::string_view sender,
             Outbox& out);
  void follow_up(Now now, const Update& update, Learned how, Newcomers newcomers, Outbox& out);
  void keep_places(std::span<const Update> updates);
  void take_vouched(Now now, std::span<const ringpop::Change> changes, Learned how, std::string_view sender,
                    Outbox& out);
  void spread(const ringpop::Change& change, Learned how);
  void take_confirmations(std::span<const ringpop::Change> changes);
  // Declares another member's status at this incarnation, as if by gossip from this node.
  void declare(Now now, const std::string& address, ringpop::Status status, std::int64_t incarnation,
               Outbox& out);
  void run_transition(Now now, const Transitions::Due& due, Outbox& out);
  void remove(Now now, const std::string& address, Outbox& out);  // the member must be in the list
  void detect_pause(Now now, Outbox& out);
  void send(Now now, Purpose purpose, const std::string& to, ringpop::Request body, Duration wait,
            Outbox& out);
  [[nodiscard]] ringpop::Join join_request() const {
    return {config.app, members.self(), members.me().incarnation};
  }
  [[nodiscard]] std::int64_t incarnation_max(Now now) const;
  [[nodiscard]] std::uint32_t checksum() const { return members.checksum(config.checksum); }
  [[nodiscard]] Instant next_deadline() const;

  // node_probe.cpp
  void start_period(Now now, Outbox& out);
  void end_period(Now now, Outbox& out, bool reached = true);
  [[nodiscard]] Duration ping_wait() const;   // the adaptive ping timeout
  [[nodiscard]] bool unheard(Now now) const;  // no recent message from any peer: probably cut off
  void send_ping(Now now, Purpose purpose, const std::string& target, Duration wait, Outbox& out);
  // Applies the answer to any ping. Returns false if it is no valid answer of the member that was pinged.
  bool take_pong(Now now, const Call& call, const Answer& answer, Outbox& out, Stat time = Stat::ping_time);
  // Returns up to `most` pingable, verified members other than `but`, in random order.
  [[nodiscard]] std::vector<const std::string*> pick_others(std::string_view but, int most);
  void send_ping_reqs(Now now, const Purpose& purpose, std::span<const std::string* const> helpers,
                      const std::string& target, Duration wait, Outbox& out);
  // Applies the answer to any ping-req.
  HelperSays take_help(Now now, const Call& call, const Answer& answer, Outbox& out);
  void ask_helpers(Now now, std::uint64_t probe, Outbox& out);
  void stop_waiting(Now now, Outbox& out);
  void conclude(Now now, Prober::Outcome outcome, Outbox& out);
  void on_answer(Now now, ProbePing& purpose, const Call& call, const Answer& answer, Outbox& out);
  void on_answer(Now now, ProbeHelp& purpose, const Call& call, const Answer& answer, Outbox& out);
  void ping_newcomers(Now now, Outbox& out);
  void on_answer(Now now, NewcomerPing& purpose, const Call& call, const Answer& answer, Outbox& out);
  void reached(Now now, const std::string& address, Outbox& out);  // it answered, or others vouch for it
  void not_reached(Now now, const std::string& newcomer, Outbox& out);
  void give_up_place(std::string_view successor, Outbox& out);
  void send_urgent(Now now, Outbox& out);
  void on_answer(Now now, UrgentPing& purpose, const Call& call, const Answer& answer, Outbox& out);

  // node_death.cpp
  void connection_lost(Now now, const std::string& address, Outbox& out);
  [[nodiscard]] bool may_probe_death(const std::string& address) const;
  bool continue_as_death_probe(Now now, const Prober::Target& target, DeathProbe::PingResult result,
                               Outbox& out);
  void ping_for_death(Now now, const std::string& address, DeathProbe& probe, Outbox& out);
  void advance(Now now, const std::string& address, DeathProbe& probe, DeathProbe::Next next, Outbox& out);
  void run_death_probes(Now now, Outbox& out);
  [[nodiscard]] bool alone_with(const std::string& address) const;  // there is no third member to ask
  [[nodiscard]] static DeathProbe::PingResult result_of(const Call& call, const Answer& failed);
  void on_answer(Now now, DeathPing& purpose, const Call& call, const Answer& answer, Outbox& out);
  void on_answer(Now now, DeathHelp& purpose, const Call& call, const Answer& answer, Outbox& out);

  // node_serve.cpp
  void serve(Now now, ReplyId id, const ringpop::Join& join, Outbox& out);
  void serve(Now now, ReplyId id, const ringpop::Ping& ping, Outbox& out);
  void serve(Now now, ReplyId id, const ringpop::PingReq& ping_req, Outbox& out);
  void on_answer(Now now, PingForOther& purpose, const Call& call, const Answer& answer, Outbox& out);
  struct Told {
    std::vector<ringpop::Change> changes;
    bool full_sync = false;
  };
  Told answer_to(Now now, const std::string& requester, std::int64_t incarnation,
                 std::uint32_t their_checksum, Outbox& out);
  void fetch_list(Now now, const std::string& peer, Outbox& out);
  void on_answer(Now now, FetchList& purpose, const Call& call, const Answer& answer, Outbox& out);

  // node_join.cpp
  void join(Now now, std::span<const std::string> seeds, Outbox& out);
  void ask_seeds(Now now, Outbox& out);
  void offer_to_joiner(Now now, const std::string& peer);
  void on_answer(Now now, JoinSeed& purpose, const Call& call, const Answer& answer, Outbox& out);
  void take_step(Now now, const Joiner::Step& step, Outbox& out);
  void take_first_list(Now now, const std::string& peer, const ringpop::JoinResponse& response, Outbox& out);
  void become_ready(Now now, int joined, Outbox& out);
  void catch_up_now(Now now, Outbox& out);
  void on_answer(Now now, CatchUpList& purpose, const Call& call, const Answer& answer, Outbox& out);
  void note_dialect(const std::string& peer, const ringpop::JoinResponse& response, Outbox& out);

  // Gives this node's row a new incarnation: above the last one, above `above`, and at least the wall time.
  void set_self(Now now, ringpop::Status status, std::int64_t above, Outbox& out);
  void update_self(Now now, Outbox& out);  // to the status and labels that follow from `own`
  [[nodiscard]] const ringpop::Labels& labels_in(ringpop::Status status) const;
  [[nodiscard]] ringpop::Change self_change() const;
  void announce_self(Now now);
  void take_app(Now now, Outbox& out);
  void count_own_return(Now now, Outbox& out);
  void consider_damping(Now now, Outbox& out);
  void end_damping(Now now, Outbox& out);
  void check_own_reach(Now now, Outbox& out);
  void on_answer(Now now, ReachHelp& purpose, const Call& call, const Answer& answer, Outbox& out);
  [[nodiscard]] bool is_kept_out() const;  // out of the ring because no member can connect
  void move(Now now, const std::string& address, Outbox& out);
  [[nodiscard]] std::vector<std::string> namesakes() const;  // others in the ring with this node's name
  void meet_namesake(Now now, const std::string& address, Outbox& out);

  // node_heal.cpp
  void consider_heal(Now now, Outbox& out);
  void start_heal(Now now, std::optional<TicketId> ticket, std::span<const std::string> hosts, Outbox& out);
  void next_heal_target(Now now, std::uint64_t number, Outbox& out);
  void on_answer(Now now, HealJoin& purpose, const Call& call, const Answer& answer, Outbox& out);
  void on_answer(Now now, HealPing& purpose, const Call& call, const Answer& answer, Outbox& out);

  // node_admin.cpp
  void tick(Now now, TicketId ticket, Outbox& out);
  std::size_t reap(Now now, Outbox& out);
  void evict(Now now, const std::string& address, Outbox& out);
  void evict_self(Now now, TicketId ticket, Outbox& out);
  void on_answer(Now now, EvictionPing& purpose, const Call& call, const Answer& answer, Outbox& out);
  void end_eviction(Now now, Outbox& out);

  Config config;
  Rng rng;
  Membership members;
  bool ready = false;  // the join is complete

  struct {
    std::map<CallId, Call> open;
    std::uint64_t last = 0;
  } calls;

  // Failure detection
  Rotation rotation;
  LeftMembers left_members;
  Prober prober;
  DeathProbes death_probes;
  Transitions transitions;
  struct {
    LocalHealth health;
    PauseDetector pauses;
    Instant heard_at;  // the last message of any peer
  } local;

  // Dissemination
  Dissemination dissemination;
  UrgentGossip urgent;
  FullSyncs full_syncs;
  struct {
    NewcomerQuota quota;
    Unverified unverified;
    UntrustedReporters reporters;
  } trust;
  FlapMemory flaps;                         // of the others
  std::map<std::string, std::int64_t> met;  // members with this node's name -> incarnation last compared
  std::set<std::string> other_dialect;      // peers already reported for their checksum format

  // Joining
  Joiner joiner;
  CatchUp catch_up;
  struct {  // what the join answers said about this node and the current time
    std::int64_t highest_incarnation = 0;
    std::vector<int> damp_scores;
    bool was_faulty = false;
  } past;

  // The labels of this node's row, for each reason to be in the ring or out of it.
  struct OwnLabels {
    explicit OwnLabels(const Config& config);
    [[nodiscard]] const ringpop::Labels& with(App app) const;
    ringpop::Labels plain, app_down, no_app, damped, unreachable;
  };
  struct {
    std::int64_t born;  // the first incarnation of this process
    OwnLabels labels;
    App app, wanted_app;  // wanted_app takes effect at next_app_change
    bool app_was_ready;   // in this process
    DampScore score;      // of this node's returns to the ring
    OwnReach reach;
    Instant next_app_change{};
    Instant damped_until = never;
    bool damped = false;   // out of the ring for a while
    bool left = false;     // by leave()
    bool yielded = false;  // to another member that uses this node's name
  } own;

  struct RunningHeal {
    Heal heal;
    std::optional<TicketId> ticket;
    std::vector<std::string> seeds;
  };
  struct {
    HealClock clock;
    std::map<std::uint64_t, RunningHeal> running{};
    std::uint64_t last = 0;
  } heals;

  struct Eviction {
    TicketId ticket;
    Instant began;
    std::size_t unanswered = 0;
  };
  struct {
    std::vector<TicketId> ticks;  // completed at the end of the period
    std::optional<Eviction> eviction;
  } admin;
};

}  // namespace ringside::swim
