// Connects gossip to the lease arbiter (ownership/lease_arbiter.hpp), which uses leases in the store to
// decide whether a silent member is dead or just cut off. Also makes the calls to other members that the
// arbiter needs. It is only active with state.store, and runs on the control thread.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "daemon/net/incoming_call.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/ownership/lease_arbiter.hpp"
#include "daemon/swim/notice.hpp"

namespace ringside::control {

class ControlPlane;

// Responds with `true` if the member owns keys and can reach its store (ownership::LeaseArbiter::vouches()),
// and with `false` otherwise.
inline constexpr std::string_view has_store_endpoint = "/has-store";

class ArbiterDriver {
 public:
  ArbiterDriver(ControlPlane& plane, net::Timers& timers)
      : plane_(plane), timer_(timers, [this] { tick(); }) {}

  void start();
  void stop();
  [[nodiscard]] std::string process_id() const;  // identifies this process in the store and in gossip
  // A view is the snapshot of the members and the ring that the workers read.
  void on_view();  // call before the workers get the view
  void on_notice(const swim::Notice&);
  // Handles a call to has_store_endpoint.
  void receive(const net::IncomingCall&) const;

  [[nodiscard]] const ownership::LeaseArbiter::Verdict& verdict() const { return verdict_; }

 private:
  // Calls the function with the arbiter, unless this driver is inactive.
  void with_arbiter(const std::function<void(ownership::LeaseArbiter&)>&) const;
  // Whether requests that got access to a key before keys last moved may still be running or uncommitted.
  [[nodiscard]] bool has_earlier_turns() const;
  void tick();
  // Carries out the probes and accusations that the arbiter asks for, and applies its verdict.
  void carry_out_decisions();
  void apply_verdict(ownership::LeaseArbiter::Verdict);
  void probe_for_death(const std::string& address);
  void ask_peers_about_store();

  ControlPlane& plane_;
  net::Timer timer_;
  bool is_active_ = false;
  ownership::GossipView gossip_view_;
  Instant keys_moved_at_{};  // the last time that keys may have moved
  // Index of the ring server to ask next. It sticks with a server that can reach the store.
  std::size_t next_peer_index_ = 0;
  ownership::LeaseArbiter::Verdict verdict_;
};

}  // namespace ringside::control
