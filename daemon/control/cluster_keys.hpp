// Changes the cluster keys on all members. Asks every member for its keys, rejects a change that would
// disconnect members (api/keyring.hpp), sends the change to every member, and responds with a row for each.
// Also serves these calls from other members. The calls belong to the service `ringside` and require TLS, so
// both sides must already have a key. Control thread.
#pragma once

#include <functional>
#include <vector>

#include "daemon/api/keyring.hpp"
#include "daemon/control/control_plane.hpp"
#include "daemon/net/incoming_call.hpp"

namespace ringside::control {

class ClusterKeys {
 public:
  explicit ClusterKeys(ControlPlane::State& plane) : plane_(plane) {}

  // This member makes one change at a time. Listing is always allowed.
  void change(const api::KeyringVerb&, api::Reply);
  // A call of another member to api::keyring_endpoint.
  void receive(const net::IncomingCall&) const;

 private:
  using Rows = std::vector<api::MemberKeys>;
  using Done = std::function<void(const Rows&)>;
  void tell_all(const api::KeyringVerb&, const api::Reply&);
  void ask_all(const api::KeyringVerb&, Done);
  void ask_others(const api::KeyringVerb&, api::MemberKeys own, const Done&);

  ControlPlane::State& plane_;
  bool changing_ = false;
};

}  // namespace ringside::control
