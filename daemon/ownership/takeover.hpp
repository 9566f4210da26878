// The new owner's side of a handover (decisions/0104). A pure state machine: control/handover_driver.hpp reports the
// events and carries out the actions. releases.hpp is the other side.
//
// Each layout change starts a *round*, in which this node asks the former owners of its keys for their
// *reports*. A member only reports once it has the same layout, which guarantees that it won't start another
// turn for those keys. The report lists the keys that the member is still using. Each of these keys waits for
// its *release*, while all the others can be served right away.
//
// Members may pass through different layouts before they converge. So a report also names the members that
// may have owned the keys without this node knowing, and it only counts once those members have reported too.
//
// A *layout* is the ring plus the actor types that each member supports. A *turn* is the app's handling of
// one request for a key. A *pin* keeps a key on one member, regardless of who owns it in the hash ring. A
// *claim* is a member's report that a key is pinned to it. A *fence* is an increment of the row's version,
// which makes a late write by the former owner fail.
#pragma once

#include <deque>
#include <map>
#include <variant>

#include "daemon/base/time.hpp"
#include "daemon/ownership/handover.hpp"
#include "daemon/ownership/layout.hpp"
#include "daemon/ring/ranges.hpp"

namespace ringside::ownership {

// While the ring is empty, the draining members *stand in* as the owner of all keys, one after another.
// Returns whether the member at address `one` does so before `other`. If so, `one` only reports to `other`
// once it has finished draining.
[[nodiscard]] inline bool stands_in_before(const ring::Snapshot& ring, std::string_view one,
                                           std::string_view other) {
  return ring.servers().empty() && one < other;
}

class Takeover {
 public:
  struct Peer {
    std::string name;
    bool has_left = false;  // the member is out of the ring, and may be draining
  };
  // What this node knows about the cluster.
  struct Cluster {
    Layout layout{};
    std::string self{};                   // this node's address
    std::map<std::string, Peer> peers{};  // the members that may use keys, by address. Any other is *gone*
    bool has_joined = true;
    bool has_pins = false;          // keys may be pinned to any member
    bool has_longer_turns = false;  // a turn may last longer than `max_wait`
    Duration max_wait{};  // a member that is silent for this long is *overdue*, and no longer waited for
    // How often this node has refuted gossip about itself. A refutation is the only sign that other members
    // may have taken over its keys, because this node only hears of the suspicion, and its own ring never
    // changes as a result.
    std::uint64_t refutations = 0;
  };

  // --- actions. For each Ask action, call on_report() or on_releases() exactly once.
  struct Call {
    std::string to;  // an address
    std::uint64_t number = 0;
    std::string via{};    // the member that relays the call, as the direct link may be broken; empty: none
    std::size_t way = 0;  // how many calls to the member had failed before this one
  };
  struct AskForReport {
    Call call;
    HeldQuestion question;
    std::string after;  // the last key of the previous page
  };
  struct AskForReleases {
    Call call;
    std::vector<std::string> received;  // the keys of the previous answer
  };
  struct Await {                    // don't start a turn for the key until its Release
    std::string key, former_owner;  // `former_owner` is an address
  };
  struct Claims {             // the round has ended
    std::vector<HeldBy> all;  // the pinned keys that each member has claimed in this round
    Instant asked;            // when the round began
  };
  // The member has been silent for Cluster::max_wait.
  struct Overdue {
    std::string name;
  };
  using Action = std::variant<AskForReport, AskForReleases, Await, Release, Claims, Overdue>;

  // --- events

  void on_cluster(Instant now, Cluster);  // call first
  void ask_again(Instant now);            // starts a round to collect claims, without making more keys wait
  // For these two events, nullopt means that the call has failed.
  void on_report(Instant now, const Call&, std::optional<HeldAnswer>);
  void on_releases(Instant now, const Call&, std::optional<ReleaseAnswer>);
  // Call when a key that was just learned on this node (found in a response of its app) is still in use at
  // its owner (Announced::in_use).
  void on_in_use(Instant now, const std::string& owner, const std::string& key);
  void on_time(Instant now);  // call at next_deadline()

  // --- results. Carry out the actions before requests see a new awaited().

  [[nodiscard]] std::vector<Action> take_actions() { return std::exchange(actions_, {}); }
  // The reports that keys which have moved here still wait for.
  [[nodiscard]] const AwaitedReports& awaited() const { return awaited_reports_; }
  [[nodiscard]] bool has_peer(const std::string& address) const { return cluster_.peers.contains(address); }
  // An overdue member may still change keys, so no row may be cached.
  [[nodiscard]] bool has_overdue() const;
  [[nodiscard]] Instant next_deadline() const;
  // Returns HeldAnswer::others for this node's own report to the member at `owner`. `since` is
  // HeldQuestion::since.
  [[nodiscard]] std::vector<std::string> others_for(const std::string& owner, std::uint32_t since) const;

 private:
  // The progress of the handover from one former owner.
  struct Member {
    enum class Report : std::uint8_t { not_needed, wanted, given };

    Report report = Report::not_needed;   // in the present round
    std::string after{};                  // the last key of the report's previous page
    std::set<std::string> others{};       // addresses of further members that its report says to ask
    std::set<std::string> keys{};         // the keys that the member has yet to release
    std::vector<std::string> received{};  // releases that this node has yet to acknowledge
    std::uint64_t call = 0;               // the question in flight; 0: none
    // The number of failed calls, which selects the direct path or a relay (Call::via). It is only reset by a
    // new layout and not by every round, because a broken link causes repeated suspicions, and each
    // refutation starts a round.
    std::size_t way = 0;
    Instant ask_at{};  // the earliest time for the next question
    Instant silent_since{};
    bool is_overdue = false;
    // Only pinned keys wait for this member's report, and its `others` aren't asked.
    bool is_only_for_pins = false;

    [[nodiscard]] bool has_more_to_ask() const {
      return report == Report::wanted || !keys.empty() || !received.empty();
    }
    [[nodiscard]] bool blocks_round() const { return report == Report::wanted && !is_overdue; }
  };
  // A layout that has been replaced.
  struct PastLayout {
    Layout layout;  // a null ring means unknown, as before this node joined
    Instant replaced_at;
    bool was_complete;  // this node had received all reports for this layout
  };

  void record_layout_change(Instant now, Layout before);
  void await_layout(Layout former);  // makes keys wait for the reports of their owners in that layout
  void begin_round(Instant now);
  void end_round();
  void want_report(Instant now, const std::string& address, bool is_only_for_pins = false);
  void ask_on_behalf_of_gone_members(Instant now);
  [[nodiscard]] std::set<std::string> owners_in(const Layout&, std::span<const ring::Range>) const;
  // Ends the call. Returns its member if the answer should be used, and otherwise null.
  [[nodiscard]] Member* accept_answer(Instant now, const Call&, bool has_answer, bool is_valid);
  void release_key(Member&, Release);
  void abandon_keys(Member&);  // stops waiting for the member's releases, and fences those keys
  [[nodiscard]] std::string choose_relay(const std::string& address, std::size_t attempt) const;
  void send_question(const std::string& address, Member&);
  [[nodiscard]] bool has_reported(const std::string& address, std::set<std::string>& seen) const;
  void update_reported();

  Cluster cluster_;
  std::deque<PastLayout> past_layouts_;  // the oldest first
  AwaitedReports awaited_reports_;
  std::map<std::string, Member> members_;  // by address; each is in Cluster::peers
  // Keys that need a fence once the last member using them has released them.
  std::set<std::string> keys_to_fence_;
  Claims claims_{};  // collected in the current round
  bool is_first_round_ = true;
  Instant rejoin_window_until_{};  // a peer that appears before then may have served the keys of this node
  std::uint64_t last_call_number_ = 0;
  std::vector<Action> actions_;
};

}  // namespace ringside::ownership
