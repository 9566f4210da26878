// Joins the cluster through the addresses in the store, for a member that has a store but no join.seeds. Also
// explains why such a member isn't serving yet. ownership/admission.hpp has the rules. Control thread.
#pragma once

#include <map>
#include <string>

#include "daemon/base/result.hpp"
#include "daemon/ownership/admission.hpp"
#include "daemon/swim/node_types.hpp"

namespace ringside::control {

class ControlPlane;

class StoreSeeds {
 public:
  explicit StoreSeeds(ControlPlane& plane) : plane_(plane) {}

  // `unheard` are the members that hold a lease although gossip can't reach them, once this one has joined.
  void update(ownership::Admission::Verdict, ownership::AddressBook unheard);
  void retry();  // contacts the addresses again; call about once a second
  // If the join goes to an address from the store, adds the name that the store has for it.
  void prepare_join(swim::Send&);
  void on_response(CallId, const Result<ringpop::Response>&);  // ignores calls other than those joins

  // Why this member may not serve yet, and what to do about it. Empty once it is admitted.
  [[nodiscard]] std::string obstacle() const;

 private:
  struct JoinError {
    std::string text;
    bool is_refusal = false;  // the process there has rejected our key or certificate
  };

  [[nodiscard]] std::string last_error() const;  // requires verdict_.waits_for
  // Explains that a running member keeps this one from serving and rejects its key. Empty if none does.
  [[nodiscard]] std::string refusal() const;
  void log_obstacle();

  ControlPlane& plane_;
  ownership::Admission::Verdict verdict_;
  ownership::AddressBook to_contact_;
  std::size_t next_index_ = 0;               // the item of to_contact_ to try next
  std::map<CallId, std::string> joins_;      // the addresses of the joins that await a response
  std::map<std::string, JoinError> errors_;  // why the last join failed, for addresses in to_contact_
  std::string logged_subject_;               // what the last log event was about
};

}  // namespace ringside::control
