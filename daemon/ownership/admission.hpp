// Decides when a member that has no seeds may start to serve. Such a member finds the others through their
// rows in the store, and must not start a second ring next to one that it can't reach (decisions/0136). Pure:
// key_service/member_lease.hpp runs the store statements, as it does for the LeaseArbiter, which takes over
// once the member has joined.
//
// Until then the member is an *applicant*, with a temporary row. A *stranger* is a row of the same cluster
// whose process gossip doesn't know. An applicant is admitted in either of two cases:
//
// 1. Gossip has connected it to a member that is already admitted.
// 2. It wrote a claim in its row, and the read that followed found no stranger that is admitted or has a
//    claim. Of two applicants that write and then read, at least one sees the other's claim.
//
// When claims collide, the applicant that reaches fewer members withdraws its own. A row that isn't renewed
// for the length of a lease is removed. An applicant that a running member has refused never claims again,
// because it would take over, and lock the cluster out, as soon as the members restart or pause.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "daemon/ownership/lease_arbiter.hpp"

namespace ringside::ownership {

class Admission {
 public:
  struct Verdict {
    bool has_read = false;  // the rows have been read at least once
    bool is_admitted = false;
    AddressBook to_contact{};                  // the strangers; empty once this member is admitted
    std::optional<MemberRecord> waits_for{};   // the stranger that keeps this member from serving
    bool is_alive = false;                     // `waits_for` has renewed its row, so the row isn't stale
    std::optional<MemberRecord> refused_by{};  // the first running member that refused this process

    friend bool operator==(const Verdict&, const Verdict&) = default;
  };

  // `id` identifies the process. `is_one_host` says that all members of the store run on this host, so a row
  // with this member's address can only be from an earlier process.
  Admission(const std::string& id, bool is_one_host) : id_(id + "-applicant"), is_one_host_(is_one_host) {}

  void on_gossip(GossipView);
  void on_refusal(const std::string& address);  // the process there has rejected our key or certificate

  // As in LeaseArbiter. No round is due before the first on_gossip(), or after the member has joined.
  [[nodiscard]] Instant next_round() const;
  [[nodiscard]] LeaseArbiter::Round begin_round(Instant now);
  void end_round(Instant now, const LeaseArbiter::Round&, Renewal, const std::vector<Presence>& rows);
  void on_failure();
  [[nodiscard]] std::optional<Presence> own_row() const;  // nullopt: there is none, or the store is failing

  [[nodiscard]] const Verdict& verdict() const { return verdict_; }

 private:
  struct WatchedRow {
    Presence row;
    Instant beat_since = never;  // when a read first returned the current `beat`
    bool has_renewed = false, has_expired = false, has_refused = false;
  };

  [[nodiscard]] Presence make_own_row() const;
  [[nodiscard]] GossipView::Status status_of(const Presence&) const;
  [[nodiscard]] bool is_stranger(const Presence&) const;
  void update_watched_rows(Instant now, const std::vector<Presence>& rows);
  void find_refusing_member();
  void decide(const Presence& written);

  const std::string id_;
  const bool is_one_host_;
  std::optional<GossipView> gossip_view_;
  std::map<std::string, WatchedRow> watched_rows_;  // by id; only those of this cluster
  Application application_ = Application::claims;
  Verdict verdict_;
  std::int64_t beat_ = 0;
  Instant round_began_at_{};
  bool has_row_ = false, is_failing_ = false;
  bool is_urgent_ = true;  // the next round is due immediately
};

}  // namespace ringside::ownership
