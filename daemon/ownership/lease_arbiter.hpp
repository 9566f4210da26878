// Decides what a member may safely do when other members stop responding. Gossip can't tell a dead member
// from one that is cut off, so each member also holds a lease in the store, by renewing its row there
// (presence.hpp, decisions/0105). Pure: key_service/member_lease.hpp runs the store statements, and
// control/arbiter_driver.hpp connects the arbiter to gossip.
//
// A member is *in doubt* when it has reason to believe that some key has two owners. It announces this by
// setting `doubts` in its row. Three rules prevent stale reads:
//
// 1. A member only trusts its cache and confirms changes while its lease is valid. No member trusts its cache
//    while any row has `doubts` set.
// 2. A member's row is only removed if its lease has expired, or if its process is proven dead.
// 3. After giving up on another member, a member confirms no changes until either the other's row is gone, or
//    its own row has had `doubts` set for longer than a lease. A member whose own row was removed must wait
//    for the second condition.
//
// A *round* is one renewal of the lease, which may also read or remove other members' rows. A row's `beat`
// counts its renewals. To *confirm* a change is to tell the client that it is stored.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "daemon/base/time.hpp"
#include "daemon/ownership/presence.hpp"

namespace ringside::ownership {

using AddressBook = std::map<std::string, std::string>;  // address -> the name of the member there

// The state of the cluster according to gossip.
struct GossipView {
  enum class Status : std::uint8_t {
    heard,  // alive and reachable
    suspect,
    gone,    // the member has announced that it no longer serves any keys
    absent,  // faulty, silent or unknown, so its keys are taken over without waiting for it
  };
  struct Peer {
    Status status = Status::heard;
    bool should_have_row = false;  // the member is in the ring and uses the store, so it should have a row
    std::string name{};            // empty: unknown
    std::string process{};         // the id of its process, as in its row; empty: unknown

    // Whether a row with this member's address is its own. It may instead be from an earlier process, or from a
    // host that has the same address in another network, such as a loopback address.
    [[nodiscard]] bool has_written(const Presence&) const;
  };

  MemberRecord self{};
  bool has_joined = false;              // false: this member has never served a key, and needs no row yet
  std::map<std::string, Peer> peers{};  // by address
  Instant isolated_since = never;       // since when no member of the ring has been heard from
  bool is_unanswered = false;           // nothing was heard since a failed ping was sent
  bool lacks_report = false;            // this member has taken keys from a live member without a handover
};

class LeaseArbiter {
 public:
  // The store statements of one lease renewal, in the order in which they run.
  struct Round {
    Presence own;                     // this member's row, as it is to be written
    bool inserts = false;             // the row doesn't exist, so it has to be created
    std::vector<Presence> removes{};  // each row is only removed if its `beat` is unchanged
    bool reads = false;               // whether to read the rows of all members
  };
  // What this member is currently allowed to do.
  struct Permit {
    Instant trusts_until{};  // cached rows may be used until then
    std::int64_t epoch = 0;  // incremented whenever all cached rows become invalid
    // Changes may be confirmed until then.
    Instant confirms_until{};
    // Until then, gossip gives no reason for doubt. That is enough to confirm changes on Citus workers, which
    // keep working without their coordinator.
    Instant quiet_until{};
  };
  // The arbiter's conclusions about this member's place in the cluster.
  struct Verdict {
    // If this member is on the losing side of a network partition, the name of the first member of the
    // winning side. Otherwise empty.
    std::string outvoted_by{};
    bool lacks_store = false;   // the store is failing for this member, but works for others
    bool in_doubt = false;      // some member's row has `doubts` set
    bool awaits_lease = false;  // this process has never been permitted to confirm a change

    // Whether this member must give up its keys.
    [[nodiscard]] bool gives_way() const { return lacks_store || !outvoted_by.empty(); }
    friend bool operator==(const Verdict&, const Verdict&) = default;
  };

  explicit LeaseArbiter(std::string id) : id_(std::move(id)) {}

  // --- gossip

  // Call with each new view before serving keys based on it, and at least once per limits::store_check.
  void on_gossip(Instant now, GossipView);
  void on_inconclusive(Instant now);  // none of the helpers of an indirect probe has answered
  void on_proof_of_death(const std::string& address);
  void on_peer_has_store(Instant now);  // another member has replied that its vouches() is true

  // Returns addresses that the caller should try to reach. A refused connection is proof of death.
  [[nodiscard]] std::vector<std::string> take_probes();
  // Returns suspected members that the store confirms to be lost. Their suspicion needs no confirmation from
  // other members.
  [[nodiscard]] std::vector<std::string> take_accused();
  // The members of this cluster that keep renewing their leases although gossip has given up on them.
  [[nodiscard]] AddressBook unheard_members() const;
  [[nodiscard]] bool asks_peers(Instant now) const;  // whether to ask peers if the store works for them
  [[nodiscard]] bool vouches(Instant now) const;     // the store has worked for this member for a while

  // --- the store. Every round that has begun must be ended by end_round() or on_failure().

  [[nodiscard]] Instant next_round() const;
  [[nodiscard]] Round begin_round(Instant now);
  void end_round(Instant now, const Round&, Renewal, const std::vector<Presence>& rows);
  void on_failure(bool is_store_down);  // false: the store responds, but didn't renew the lease
  [[nodiscard]] bool is_failing() const { return store_contact_ != StoreContact::works; }
  [[nodiscard]] std::optional<Presence> own_row() const;  // nullopt: the store has no row for this member

  [[nodiscard]] Permit permit() const;
  [[nodiscard]] Verdict verdict(Instant now) const;

 private:
  // The outcome of the latest attempt to renew the lease.
  enum class StoreContact : std::uint8_t { works, fails, store_down };
  // A member that gossip has given up on. The entry is kept until a round has looked for the member's row.
  struct LostMember {
    std::int64_t beat = 0;  // the last round that began before the member was lost
    bool is_dead = false;
  };
  // Another member's row. Its lease is timed with this member's clock, starting at the read that first
  // returned the current `beat`.
  struct WatchedRow {
    Presence row;
    Instant beat_since{};
    Instant unheard_since = never;
    bool has_lease_expired = false;    // its lease has expired
    bool is_alive_unheard = false;     // it has renewed its lease while gossip couldn't reach it
    bool was_lost = false;             // its keys were taken over, although it may be reachable again by now
    bool is_probed = false;            // its address has been queued for a connection attempt
    bool refuses_connections = false;  // its address refuses connections

    // A firewall can refuse connections too, so a refusal doesn't prove death if there is any sign of life.
    [[nodiscard]] bool is_dead() const { return refuses_connections && !is_alive_unheard && !row.doubts; }
  };
  // This member's own suspicion that some key has two owners.
  struct Doubt {
    Instant stored_at = never;  // when this member's row was first stored with `doubts` set
    bool may_have_served_foreign_keys =
        false;  // this member may have served another member's keys, so its changes must wait
  };

  [[nodiscard]] GossipView::Status status_of(const Presence&) const;
  [[nodiscard]] bool may_serve(const WatchedRow&) const;  // whether that member may still be serving keys
  [[nodiscard]] bool is_rival(const WatchedRow&) const;   // whether it and this member may serve the same key
  [[nodiscard]] bool peers_have_store(Instant now) const;  // whether on_peer_has_store() still has an effect
  [[nodiscard]] Duration stall_before(
      Instant now) const;  // how long the process has just been stalled, if at all
  [[nodiscard]] bool has_suspects() const;
  [[nodiscard]] bool has_rivals() const;
  [[nodiscard]] bool is_removable(const WatchedRow&) const;
  [[nodiscard]] bool has_doubted_for(Duration) const;
  [[nodiscard]] bool must_delay_changes() const;
  [[nodiscard]] bool should_pause_reads(Instant now) const;
  [[nodiscard]] bool should_read_rows(Instant now) const;
  [[nodiscard]] bool all_agree_on_ring() const;  // whether all serving members have settled on the same ring
  [[nodiscard]] Presence make_own_row() const;
  void find_winning_side();  // decides whether this member is on the losing side of a partition
  void update_watched_rows(Instant now, const std::vector<Presence>& rows);  // updates `watched_rows_`
  void accuse(Instant now);  // finds the members for take_accused()
  void update_doubt(Instant now);
  void begin_doubt(bool may_have_served_foreign_keys);

  const std::string id_;
  GossipView gossip_view_;
  Instant gossip_at_{};    // the last call of on_gossip()
  Instant awake_until_{};  // extended by on_gossip(), unless the process has stalled
  // Until when on_inconclusive() and on_peer_has_store() have an effect.
  Instant inconclusive_until_{}, peers_have_store_until_{};
  std::map<std::string, LostMember> lost_members_;  // by address
  std::map<std::string, WatchedRow> watched_rows_;  // by id; empty while the cluster is healthy
  Instant read_at_{};                               // the start of the round that last read `watched_rows_`
  Instant last_change_at_{};  // when gossip or a row last changed, not counting a row's `beat`
  std::vector<std::string> addresses_to_probe_, accused_addresses_;
  std::string outvoted_by_;  // as in Verdict

  std::int64_t beat_ = 0, epoch_ = 0;  // the number of rounds begun, and Permit::epoch
  bool awaits_lease_ = true;
  bool is_urgent_ = true;     // the next round is due immediately
  Instant round_began_at_{};  // the start of the latest round
  StoreContact store_contact_ = StoreContact::works;
  Renewal renewal_ = Renewal::removed;  // the latest result; `removed` before the first renewal
  // `renewed_at_` is when the latest renewal began. `held_since_` is the time since which the lease has been
  // held without a gap.
  Instant renewed_at_{}, held_since_ = never;
  std::optional<Doubt> doubt_;
};

}  // namespace ringside::ownership
