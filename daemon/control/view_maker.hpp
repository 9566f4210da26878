// Builds the View for the workers and the API, including its ring snapshot, from the member list of
// swim::Node. A new ring is derived from the previous one only when the ring's servers may have changed. Also
// sets the gauges for members, ring size and readiness. Runs on the control thread.
//
// A View is an immutable snapshot of the members, the ring, readiness and warnings.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/api/view.hpp"
#include "daemon/config/config.hpp"
#include "daemon/control/app/app_watch.hpp"
#include "daemon/control/membership/peer_kinds.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/ownership/lease_arbiter.hpp"
#include "daemon/swim/node.hpp"
#include "daemon/swim/shared_settings.hpp"

namespace ringside::control {

struct PhaseInput {
  bool draining = false;
  bool leaving = false;            // the node leaves for good; implies `draining`
  bool was_ready = false;          // the node has been ready before, so it does not wait for the seeds again
  std::string address_taken_by{};  // name of another process that answers at this node's address, or ""
  bool round_done = false;         // a join round over all seeds has ended, or there was nobody to join
  bool seeds_looked_up = false;    // the seeds have been resolved at least once
  std::size_t seeds = 0;           // number of items in join.seeds
  // A seed has responded, or the seeds resolve only to this member. Ignored if there are no seeds.
  bool joined = true;
  // The member may serve although no seed responded: join.alone is set, or it is the cluster's first member.
  bool may_be_alone = false;
  bool turned_away = false;       // a seed is up and has refused this node
  bool lacks_own_record = false;  // the seeds come from DNS, which does not list this node
  std::string last_error{};       // why the last contacted seed did not respond; empty: unknown
  std::size_t known = 0;          // members that are not faulty, including this node
  int min_members = 1;
  std::string store_trouble{};  // why the state store has not been reached yet; empty: no error
  // Set if the member finds the others through the store: why it may not serve yet, or "" if it may.
  std::optional<std::string> store_obstacle{};
  std::string outvoted_by{};  // a member on the winning side of a partition that this node lost, or ""
  std::string name{};         // this node's name
};
struct PhaseOutput {
  api::Phase phase = api::Phase::joining;
  std::string reason;  // one sentence with the remedy; empty when ready
};
// Decides this node's phase. The node serves nothing while joining, its keys when ready, and only the work it
// already has while draining. A pure function, so that the user-facing reasons are in one place and tested.
[[nodiscard]] PhaseOutput decide_phase(const PhaseInput&);

class ViewMaker {
 public:
  // `config` is the startup configuration. `random_bits` become the boot id.
  ViewMaker(const config::Config&, obs::ControlMetrics&, std::uint64_t random_bits);

  api::View base;  // each new view starts as a copy of this; holds the fields that seldom change

  void set_settings(const config::Config& in_force);
  // Sets the secrets that hash member names for session ids. The first secret is used for new sessions.
  void set_session_suffix_secrets(std::vector<std::string> secrets) {
    session_suffix_secrets_ = std::move(secrets);
    suffixes_.clear();
  }
  void on_ring_input_changed() { ring_stale_ = true; }

  struct ViewInputs {
    const api::DrainView& drain;
    const PhaseInput& joining;  // fields about seeds, address and store; set_phase() fills in the rest
    const PeerKinds& kinds;
    const AppWatch& app;
    Instant now;
    std::string cluster_app{};  // app.id of this cluster; empty: not known
    // The setting on which this node disagrees with the ring, which keeps it out of the ring.
    std::optional<swim::SharedSetting> mismatched_setting{};
    std::span<const api::Warning> store_warnings{};
    std::shared_ptr<const api::AdapterView> adapter{};
    // Whether the leases in the store show that this member is cut off and must stop serving.
    ownership::LeaseArbiter::Verdict lease_verdict{};
  };
  std::shared_ptr<api::View> make(const swim::Node&, const ViewInputs&);

 private:
  void build_ring(const swim::Node&, const std::vector<swim::MemberRow>&);
  [[nodiscard]] std::vector<api::SessionSuffix> session_suffixes(const std::vector<api::MemberView>&);
  void set_phase(const swim::Node&, const ViewInputs&, std::size_t known, api::View&);
  void warn_of_ringpop_node(api::View&) const;
  // Warns if weights or ring.points make this node disagree with a Ringpop member on owners.
  void warn_of_ringpop_weights(api::View&) const;
  void warn_of_settings(const std::vector<swim::MemberRow>&, const ViewInputs&, api::View&) const;
  void warn_of_self(const swim::Node&, const ViewInputs&, api::View&) const;
  void warn_of_lease_verdict(const ownership::LeaseArbiter::Verdict&, api::View&) const;
  void add_error(api::View&, api::Warning) const;

  const config::Config& config_;
  obs::ControlMetrics& metrics_;
  std::vector<std::string> session_suffix_secrets_;
  // Cache for session_suffixes(). Maps a member's name plus its app_life to one session suffix per secret.
  std::map<std::string, std::vector<std::string>> suffixes_;
  bool was_ready_ = false;
  ring::SnapshotPtr ring_;
  bool ring_stale_ = true;
  ring::OwnershipHistoryPtr ownership_ =
      std::make_shared<const ring::OwnershipHistory>();  // copied to View::ownership
  std::int64_t cache_valid_since_ = 1;                   // copied to View::cache_valid_since
  std::int64_t latest_since_ = 1;  // the maximum of cache_valid_since_ and all times in ownership_ so far
  std::int64_t incarnation_ = 0;   // this node's incarnation in previous_view_
  api::ViewPtr previous_view_;     // the previous view
};

}  // namespace ringside::control
