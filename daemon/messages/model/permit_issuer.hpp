// Decides who gets the permits of the limited queues that this member owns. Pure: no clock, I/O or threads.
//
// A delivery in a limited queue needs a permit. Members say what they hold and want in claims (permit_batch.hpp). A
// queue is only in memory while somebody has a claim on it, or while its rate or a pause would delay the next permit.
#pragma once

#include <functional>
#include <map>
#include <set>

#include "daemon/base/fair_queue.hpp"
#include "daemon/messages/model/permit_batch.hpp"

namespace ringside::messages {

struct PermitLimit {
  std::int64_t concurrency = 0;  // most permits that all members hold together; 0: no limit
  Duration interval{};           // the time between two permits; 0: no limit
};
using FindPermitLimit = std::function<PermitLimit(std::string_view queue)>;
using QueueFilter = std::function<bool(std::string_view queue)>;

class PermitIssuer {
 public:
  explicit PermitIssuer(FindPermitLimit find_limit) : find_limit_(std::move(find_limit)) {}

  void apply(const PermitBatch&, const PermitClaim&, Instant now);  // the claim is one of the batch
  // Call when the batch has completed a report. Removes the sender's claims that the report has left out.
  void remove_unreported(const PermitBatch&);
  void remove_member(const std::string& member);
  void keep_only(const QueueFilter&);
  // Makes issue() look at all queues again, because their limits or the answers of its filter have changed.
  void reconsider_all();

  // Grants all permits that the limits allow by now, in the queues that pass the filter.
  void issue(Instant now, const QueueFilter& may_grant);
  [[nodiscard]] Instant next_issue() const { return agenda_.empty() ? never : agenda_.begin()->first; }
  // Returns up to `most` of the member's unsent grants, for the batch with this number.
  [[nodiscard]] std::vector<PermitGrant> take_grants(const std::string& member, std::int64_t batch,
                                                     std::size_t most);

  [[nodiscard]] bool has_grants_for(const std::string& member) const;
  [[nodiscard]] bool has_claims_of(const std::string& member) const { return members_.contains(member); }
  [[nodiscard]] std::size_t queue_count() const { return queues_.size(); }

 private:
  using Line = FairQueue<std::string>;  // each member that wants permits is a flow, and its only entry
  struct Claim {
    std::int64_t held = 0, wanted = 0;  // including the effect of our grants since the member's last claim
    std::int64_t report = 0;            // the last report that has included the claim
    // The batch with our latest grant. A claim that was made before the member saw that batch is out of date.
    std::int64_t granted_in = 0;
    std::optional<Line::Ticket> ticket{};
  };
  using Claims = std::map<std::string, Claim>;  // by member
  struct Queue {
    Claims claims;
    Line line;
    std::int64_t held = 0;
    std::optional<Instant> last_permit;  // when it was due, which may be a little before it was granted
    Instant paused_until = Instant::min();
    Instant issue_at = never;  // its time in agenda_
  };
  using Queues = std::map<std::string, Queue, std::less<>>;
  struct Member {
    std::size_t claim_count = 0;
    std::map<std::string, std::int64_t> unsent_grants;  // by queue
  };

  void set_claim(Queues::iterator, Claims::iterator, std::int64_t held, std::int64_t wanted);
  void remove_claims(const std::string& member, const std::function<bool(const Claim&)>&);
  void issue(Queues::iterator, Instant now, const QueueFilter& may_grant);
  void schedule(Queues::iterator, Instant);

  FindPermitLimit find_limit_;
  Queues queues_;
  std::map<std::string, Member> members_;                  // those with claims
  std::set<std::pair<Instant, std::string_view>> agenda_;  // when to look at which queue
};

}  // namespace ringside::messages
