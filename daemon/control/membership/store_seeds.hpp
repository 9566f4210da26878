// Joins the cluster through the addresses in the store, for a member that has a store but no join.seeds. Also
// explains why such a member isn't serving yet. ownership/admission.hpp has the rules. Control thread.
#pragma once

#include <string>

#include "daemon/ownership/admission.hpp"
#include "daemon/swim/notice.hpp"

namespace ringside::control {

class ControlPlane;

class StoreSeeds {
 public:
  explicit StoreSeeds(ControlPlane& plane) : plane_(plane) {}

  // `unheard` are the members that hold a lease although gossip can't reach them, once this one has joined.
  void update(ownership::Admission::Verdict, ownership::AddressBook unheard);
  void retry();  // contacts the addresses again; call about once a second
  void on_notice(const swim::Notice&);

  // The name that the store has for an address that is being contacted, or "".
  [[nodiscard]] std::string name_at(const std::string& address) const;
  // Why this member may not serve yet, and what to do about it. Empty once it is admitted.
  [[nodiscard]] std::string obstacle() const;

 private:
  [[nodiscard]] std::string last_error() const;  // requires verdict_.waits_for

  ControlPlane& plane_;
  ownership::Admission::Verdict verdict_;
  ownership::AddressBook to_contact_;
  std::size_t next_index_ = 0;  // the item of to_contact_ to try next
  std::string last_error_;      // of the last attempt to reach an address; empty if it succeeded
  std::string logged_address_;  // the member that the last warning was about
};

}  // namespace ringside::control
