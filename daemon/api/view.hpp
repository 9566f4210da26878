// A view is an immutable snapshot of a node's ring, members and phase. The control thread builds a new view
// after each change and posts it to every worker. Workers serve API reads from their view, so that a flood of
// reads never delays gossip on the control thread.
//
// A turn is the exclusive right to handle a request for a key. A pinned key stays on the member that is
// serving it, even if the ring assigns it to another. A drain takes a node out of the ring gracefully, by
// letting its requests finish. The actor adapter is an optional component that serves a third-party actor
// API.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/base/faults.hpp"
#include "daemon/base/peer_kind.hpp"
#include "daemon/base/time.hpp"
#include "daemon/config/config.hpp"
#include "daemon/ownership/layout.hpp"
#include "daemon/ring/ownership_history.hpp"
#include "daemon/ring/snapshot.hpp"
#include "daemon/routes/callbacks.hpp"
#include "daemon/routes/rule.hpp"
#include "proto/ringpop/messages.hpp"

namespace ringside::api {

enum class Phase : std::uint8_t {
  // The node has not joined yet, or is on the losing side of a network partition. Requests wait, or get 503
  // not_joined.
  joining,
  ready,
  draining,  // leaving; requests in flight are completed
};

// The progress of this node's drain.
enum class DrainState : std::uint8_t {
  none,
  preparing,   // the app is told that its keys will move; they stay here until the app responds
  announcing,  // the other members are being notified; requests are served as before
  finishing,   // out of the ring; requests in flight at the app complete
  drained,     // no requests are in flight at the app
  departing,   // new requests are rejected; the process exits after the last request
};
[[nodiscard]] std::string_view to_string(DrainState) noexcept;
struct DrainView {
  DrainState state = DrainState::none;
  bool leaving = false;  // the process exits once it has drained
  bool overdue = false;  // the deadline has passed: open requests are aborted, the app gets no new ones
  WallTime since{}, deadline{};
  std::int64_t cut = 0;      // requests still in flight at the deadline
  bool app_is_free = false;  // the node is departing, and its app has no requests left
  // Keys pinned here may no longer start new turns. Set halfway through the drain's timeout or, on the ring's
  // last member, at closes_at.
  bool ends_pins = false;
  // From this time on, the ring's last member only accepts calls that running handlers make.
  Instant closes_at = never;
  friend bool operator==(const DrainView&, const DrainView&) = default;
};
// True once the drain is complete or overdue. The app then gets no more requests for its sessions or pinned
// keys.
[[nodiscard]] bool has_drained(const DrainView&) noexcept;
// Whether a drain has begun and is still waiting for the app to finish.
[[nodiscard]] inline bool awaits_app(const DrainView& drain) noexcept {
  return drain.state != DrainState::none && !has_drained(drain);
}

// The health state of this node's app, as determined by its health probes.
enum class AppState : std::uint8_t { none, starting, up, restarting, down };
struct AppView {
  AppState state = AppState::none;
  WallTime since{};
  std::string reason;    // why the last probe failed; empty when up
  bool required = true;  // the node leaves the ring while the app is down
  // A counter that tells workers when to retry the requests that they have queued for the app. It is
  // incremented when `state` changes, and when a health probe passes after the app refused a request.
  std::uint64_t answers = 0;
  bool is_silent = false;  // a health probe has timed out since the app was last up
};
[[nodiscard]] std::string_view to_string(AppState) noexcept;

// The state of a member's app, as far as gossip tells. It is `unknown` if, for example, the member is faulty.
enum class MemberApp : std::uint8_t { unknown, up, down, none };
[[nodiscard]] std::string_view to_string(MemberApp) noexcept;

struct MemberView {
  std::string name;
  std::string address;
  ringpop::Status status = ringpop::Status::alive;
  std::int64_t incarnation = 0;
  ringpop::Labels::List labels;  // the labels set by the operator, without internal ones (prefix "__")
  bool self = false;
  PeerKind kind = PeerKind::unknown;
  MemberApp app = MemberApp::unknown;
  bool silent = false;        // the member has no running app, and has stopped responding to pings
  bool damped = false;        // temporarily out of the ring because it flapped
  bool unreachable = false;   // out of the ring: it reports that nobody can connect to its address
  int weight = 1;             // multiplies its number of ring points
  std::string app_life{};     // changes with each restart of the member's app; empty: unknown
  std::string version{};      // ringside version from the handshake; empty: no contact yet, or not a ringside
  std::string actor_types{};  // the actor types that its app hosts; only the actor adapter parses this
  std::string process{};      // the id of its process, as in its lease in the store; empty: unknown
  bool gone = false;          // it has announced that it no longer serves any keys, and is about to exit
  friend bool operator==(const MemberView&, const MemberView&) = default;
};
// Measurements of a member. They change constantly, so a new measurement does not advance View::index.
struct Measured {
  std::optional<Duration> rtt{};  // smoothed round-trip time of this node's direct pings
  int damp_score = 0;             // rises when this node sees the member return to the ring (flapping)
};
// The status shown to users. A live member that is damped or has no running app gossips `leave`, but is shown
// as `alive`.
[[nodiscard]] ringpop::Status shown_status(const MemberView&) noexcept;

// Maps a session suffix to a member's name. The suffix is the part of a session id that says which member has
// the session (routes/session.hpp).
struct SessionSuffix {
  std::string suffix;
  std::string name;
  bool current = false;  // true: used for new session ids; false: derived from a non-primary cluster key
  friend bool operator==(const SessionSuffix&, const SessionSuffix&) = default;
};

// A problem that an operator should fix, but that this node tolerates for now.
struct Warning {
  std::string code;    // names the problem as the log does, such as "ringpop_node_peer"
  std::string detail;  // what is wrong, what it means, what to do
  friend bool operator==(const Warning&, const Warning&) = default;
};

// What the actor adapter (worker/state/adapter.hpp) has learned from this node's app. Opaque to other code.
struct AdapterView {
  virtual ~AdapterView() = default;
};

class EventLog;      // events.hpp
struct RingHistory;  // ring_history.hpp

// Facts about this process. All but `address` and `points` are constant for its lifetime.
struct Process {
  bool serves_metrics = true;
  bool has_turns = false;  // state.store or app.key_concurrency is set
  std::string name;        // this node's name
  std::string address;     // this node's advertised peer address
  std::string cluster;
  std::string boot_id;       // 8 hex digits, new at each start; prefixes the ids of events
  std::string identity;      // "name" or "address": what the ring hashes
  int points = 100;          // ring points per member; may differ from this node's ring.points
  int local_health_max = 0;  // upper bound of View::local_health; 0: local health is not tracked
  std::vector<std::string> api_listeners;
  std::string io = "epoll";  // the effective value of net.io: "epoll" or "uring"
  WallTime started{};
  Instant join_deadline = never;  // when the process exits if it has still not joined (join.timeout)
  std::int64_t pid = 0;
  bool dev = false;             // accepts fault injection commands
  routes::Callbacks callbacks;  // paths of the app that only ringside calls
};

struct View : Process {
  ring::SnapshotPtr ring;  // never null; empty before joining
  // Since when this node has owned each of its ranges; never null.
  ring::OwnershipHistoryPtr ownership = std::make_shared<const ring::OwnershipHistory>();
  // Invalidates cached rows. Each row is cached with a number that says since when this node has owned its
  // key. If that number is lower than this one, the row is stale, because another node may have changed it.
  // This value is raised above all earlier numbers when this node refutes its own death, when the ring's
  // actor types change, and when a number would otherwise be reused (decisions/0112).
  std::int64_t cache_valid_since = 0;
  std::vector<MemberView> members;                        // sorted by address, self included
  std::map<std::string, Measured, std::less<>> measured;  // round trips and flapping, by member address
  std::vector<SessionSuffix> session_suffixes;            // sorted by suffix; empty without session routes
  // Determines which of this node's keys are still waiting for their former owners to hand them over. A
  // former owner does so by reporting that it has stopped using the keys.
  ownership::AwaitedReports awaited;
  // A former owner's handover report is overdue, so that member may still change keys (see
  // ownership::Takeover::has_overdue()).
  bool lacks_report = false;
  int local_health = 0;  // how slow this node itself seems to be at gossiping; 0 is healthy
  std::uint32_t membership_checksum = 0;
  // Increases with every visible change to the view. It also increases across restarts, unless the clock is
  // set back.
  std::uint64_t index = 1;
  std::shared_ptr<const EventLog> events;      // recent events; the newest are those that led to this view
  std::shared_ptr<const RingHistory> history;  // the changes that led to `ring`; null before joining
  Phase phase = Phase::joining;
  // The node has been ready at some point. Also set during a drain if other members own all keys.
  bool has_joined = false;
  AppView app;
  std::string app_id;                // the id from PUT /v1/app; empty: app_settings.id applies
  config::AppSettings app_settings;  // an empty address means that there is no app
  // The app's addresses: IP literals and unix sockets, starting with the last one that responded. Empty:
  // there is no app, or its name is not resolved yet.
  std::vector<Address> app_addresses;
  std::shared_ptr<const AdapterView> adapter;  // what the actor adapter knows of the app; may be null
  FaultsPtr faults;                            // injected faults; null: none
  DrainView drain;
  struct ShownConfig {
    std::string json;    // the configuration in force, without secrets
    std::string digest;  // hash of the settings that all members should share
    std::vector<std::pair<std::string, std::string>> features;  // the enabled features and their modes
  };
  std::shared_ptr<const ShownConfig> settings;  // null until settings are published
  std::shared_ptr<const routes::Rules> routes;  // the routes of listen.ingress; null until published
  std::shared_ptr<const config::QueueLimits> queue_limits;  // the option `queues`; null if it is empty
  std::string phase_reason;  // why the node isn't ready and what to do, in one sentence; else empty
  // The message for the operator if this node left the ring because a live member has its name; else empty.
  std::string name_conflict;
  bool store_differs = false;  // this node is out of the ring, because the other members have another store
  // Other members are serving this node's keys without waiting for a handover. That happens when this node is
  // on the losing side of a network partition, or is the only one that can't reach the store.
  bool gives_way = false;
  // This node has just started and has no lease (a time-limited permission to serve its keys) yet, so it may
  // still turn out to be on the losing side of a partition.
  bool awaits_lease = false;
  std::vector<Warning> warnings;
  std::string cluster_app;  // app.id of the cluster's members; empty: not known yet
};

using ViewPtr = std::shared_ptr<const View>;

// The id by which clients may address this node's app; empty: none.
[[nodiscard]] std::string_view app_id_of(const View&) noexcept;

// Returns the suffix for new session ids on the member `name`, or an empty string if that member has none.
[[nodiscard]] std::string_view session_suffix_of(const View&, std::string_view name) noexcept;

// Returns the member with that name or address, or null. A member that changes its address is briefly listed
// twice under one name. In that case the entry that is in the ring is preferred, then this node's own entry,
// then one that is not a tombstone.
[[nodiscard]] const MemberView* find_member(const View&, std::string_view name) noexcept;
// The member at that address, or null. Uses a binary search.
[[nodiscard]] const MemberView* member_at(const View&, std::string_view address) noexcept;
// The member at that IP address (without brackets and port); null if there is none, or more than one.
// Dead members do not count.
[[nodiscard]] const MemberView* only_member_on(const View&, const std::string& host);
// Whether the member still serves its sessions and pinned keys. A leaving member does so until it has
// drained.
[[nodiscard]] bool still_serves(const View&, const MemberView&) noexcept;
// Whether keys can be pinned to this node. False if its app or store is unusable, or if its drain has ended
// the pins.
[[nodiscard]] bool can_pin_keys(const View&) noexcept;
// Whether this is another member that may be running turns or have keys pinned to it. That includes a member
// that has left the ring, until its app is idle.
[[nodiscard]] bool may_use_keys(const MemberView&) noexcept;
// Like may_use_keys(), but also true for a member without an app.
[[nodiscard]] bool is_running_peer(const MemberView&) noexcept;

// Whether requests for the keys pinned to the member `name` should still be sent there. `name` may be empty.
// If keys take turns, this stays true for as long as the member is running, because only a refusal from that
// member proves that a key's last turn there has ended.
[[nodiscard]] bool is_serving_holder(const View&, std::string_view name) noexcept;

// A member in the ring that runs Ringpop, or null.
[[nodiscard]] const MemberView* ringpop_member(const View&) noexcept;

// The kind of peer at that address; unknown if it is not a member.
[[nodiscard]] PeerKind kind_of(const View&, std::string_view address) noexcept;

}  // namespace ringside::api
