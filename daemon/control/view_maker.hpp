// Builds the View for the workers and the API, including its ring snapshot, from the core's member list. A
// new ring is derived from the previous one only when its input changed. Also sets the gauges for what it
// counts. Control thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/api/view.hpp"
#include "daemon/config/config.hpp"
#include "daemon/control/app/app_watch.hpp"
#include "daemon/control/membership/peer_kinds.hpp"
#include "daemon/control/phase.hpp"
#include "daemon/control/session_marks.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/swim/node.hpp"

namespace ringside::control {

class ViewMaker {
 public:
  ViewMaker(const config::Config&, std::uint64_t random_bits);  // the bits make the boot id

  void set_io(std::string io) { constant_.io = std::move(io); }
  void set_api_listeners(std::vector<std::string> listeners) {
    constant_.api_listeners = std::move(listeners);
  }

  void set_settings(const config::Config& in_force);

  // The id from the app's registration; empty: the configured one.
  void set_app_id(std::string id) { constant_.app_id = std::move(id); }
  // As SessionMarks takes them.
  void set_mark_secrets(std::vector<std::string> secrets) { marks_.emplace(std::move(secrets)); }
  // All members have reported their held keys for this ring (HolderQuery).
  void set_holders_known(const ring::SnapshotPtr& ring) {
    if (ring == ring_) holder_rings_ = {ring};
  }
  // Starts a round of HolderQuery for the same ring. Requests do not wait for it.
  void ask_holders_again() {
    if (holder_rings_.size() == 1) holder_rings_.push_back(ring_);
  }
  void set_faults(FaultsPtr faults) { constant_.faults = std::move(faults); }

  struct Circumstances {
    const api::DrainView& drain;
    const PhaseInput& joining;  // only the fields about seeds and address; the others are set here
    bool ring_changed = false;
    const PeerKinds& kinds;
    const AppWatch& app;
    Instant now;
    std::string cluster_app{};    // app.id of this cluster; empty: not known
    std::string other_store{};    // the member that keeps the keys' state elsewhere; empty: none
    std::string store_trouble{};  // why the store currently fails; empty: it works
    std::shared_ptr<const dapr::AppConfig> actors{};  // View::actors
  };
  api::ViewPtr make(const swim::Node&, const Circumstances&, obs::ControlMetrics&);

 private:
  void build_ring(const swim::Node&, const std::vector<swim::MemberRow>&, obs::ControlMetrics&);
  void warn(api::View&, obs::ControlMetrics&) const;
  void tell_of_shares(api::View&) const;
  void complain(api::View&, api::Warning) const;
  static void tell_of_namesake(const swim::Node&, api::View&);
  static void tell_of_damping(api::View&);
  static void tell_of_unreachable(api::View&);
  void remember(api::View&, obs::ControlMetrics&) const;
  void judge(const swim::Node&, const Circumstances&, std::size_t known, api::View&, obs::ControlMetrics&);

  api::View constant_;  // the fields that seldom or never change, and a template for the others
  std::size_t seeds_;
  int min_members_;
  bool fits_ringpop_node_;  // uses neither names nor labels, so it is compatible with ringpop-node
  std::vector<ring::SnapshotPtr> holder_rings_;  // View::holder_rings
  std::optional<SessionMarks> marks_;
  bool was_ready_ = false;
  ring::SnapshotPtr ring_;
  ring::TenurePtr tenure_ = std::make_shared<const ring::Tenure>();  // of this node in it
  std::int64_t alone_since_ = 1;                                     // View::alone_since, with a majority
  std::int64_t incarnation_ = 0;                                     // this node's, in the previous view
  api::ViewPtr last_;                                                // the previous view
};

}  // namespace ringside::control
