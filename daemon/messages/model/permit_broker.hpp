// One member's part in enforcing the limits of queues across the cluster (decisions/0127,
// proto/spec/queue-permits.md). Pure: no clock, I/O or threads.
//
// It gets permits for this member's deliveries from the owners of their queues, and has a PermitIssuer for the queues
// that this member owns. Both roles share one stream of batches to each peer, with one batch in flight at a time. A
// batch normally has only the claims that have changed. After anything unusual, such as a failed call or a new ring,
// the two members send each other a report of all their claims.
#pragma once

#include <deque>

#include "daemon/messages/model/permit_issuer.hpp"
#include "daemon/ring/snapshot.hpp"

namespace ringside::messages {

class PermitBroker {
 public:
  struct Cluster {
    std::string self;                  // this member's address
    ring::SnapshotPtr ring;            // never null
    std::vector<std::string> members;  // the sorted addresses of the other members that may hold permits
    // Changes when others may have taken over this member's queues without its ring showing that.
    std::int64_t epoch = 0;
  };
  struct Output {
    std::vector<std::pair<std::string, PermitBatch>>
        batches{};                       // by address. Call sent() or has_no_store() for each
    std::vector<PermitGrant> granted{};  // permits for this member's waiting deliveries
    Instant wake_at = never;             // when to call step() at the latest
  };

  // `started` is when this process started, which makes its batch numbers higher than those of its predecessor.
  PermitBroker(Cluster, WallTime started, FindPermitLimit);

  // --- Call step() soon after any of these.

  void want(const std::string& queue);      // one more delivery is waiting for a permit
  void withdraw(const std::string& queue);  // none of the queue's waiting deliveries needs a permit any more
  void started(const std::string& queue);   // at most once for each permit
  // `pause` stops the queue on all members for that long, and is at most limits::queue_pause_max.
  void release(const std::string& queue, bool was_started, Millis pause, Instant now);
  void receive(const PermitBatch&, Instant now);
  void sent(const std::string& to, bool has_arrived, Instant now);
  void has_no_store(const std::string& member);  // its answer to a batch; such a member delivers nothing
  void set_cluster(Cluster);
  void limits_changed();

  [[nodiscard]] Output step(Instant now);
  // Whether one of this member's deliveries has paused the queue. Requires that this member holds a permit of it.
  [[nodiscard]] bool is_paused(const std::string& queue, Instant now) const;
  [[nodiscard]] bool is_empty() const { return peers_.empty() && issuer_.queue_count() == 0; }

 private:
  // This member's use of one queue.
  struct Usage {
    std::int64_t waiting = 0, held = 0, unstarted = 0, unused = 0;  // `held` includes `unstarted`
    Instant paused_until = Instant::min();
    bool is_changed = false;  // it is in Peer::changed
  };
  using Usages = std::map<std::string, Usage>;  // by queue
  // Another member, or this one. While the ring is empty, a peer with an empty address owns all queues.
  struct Peer {
    Usages usages;                         // of the queues that the peer owns
    std::deque<Usages::iterator> changed;  // the claims to send
    // Sending
    std::int64_t own_report = 0;  // 0: the next batch begins a new report
    std::size_t unreported = 0;   // how many elements of `changed` that report still needs
    bool must_send = false, must_ask = false, is_sending = false;
    Instant retry_at = Instant::min();
    // Receiving
    std::int64_t last_batch = 0, report = 0;
    bool has_reported = false;  // completely, and for the current ring
    int silent_ticks = 0;
  };

  [[nodiscard]] std::string owner_of(std::string_view queue) const;
  Peer& contact(const std::string& address);  // if the peer is new, asks it for a report
  Usage& change(const std::string& queue);    // makes sure that the queue's claim is sent
  [[nodiscard]] std::int64_t wanted(std::string_view queue, const Usage&) const;
  void accept(const PermitGrant&, Instant now);
  void forget(const std::string& address, Peer&);
  [[nodiscard]] bool may_grant(std::string_view queue);
  void end_takeover_if_reported();
  void tick();
  [[nodiscard]] PermitBatch next_batch(const std::string& to, Peer&, Instant now);

  Cluster cluster_;
  FindPermitLimit find_limit_;
  PermitIssuer issuer_{find_limit_};
  std::map<std::string, Peer> peers_;  // by address; only those with recent traffic
  std::int64_t last_batch_;
  std::vector<PermitGrant> granted_;
  // The rings since this member last knew of all permits of its queues. Null stands for a ring in which it owned none.
  std::vector<ring::SnapshotPtr> past_rings_{nullptr};
  int takeover_ticks_ = 0;      // since the ring last changed
  bool has_asked_all_ = false;  // for their reports, since then
  // Timeouts are counted in ticks, so that a member that was frozen doesn't conclude that all the others were silent.
  Instant next_tick_ = never;
};

}  // namespace ringside::messages
