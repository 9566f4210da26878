// The control thread's main object. It drives swim::Node, talks TChannel to the peers, builds the ring,
// publishes the result as a View, and runs admin commands. Everything here runs on the single io_context
// passed in, so there are no locks.
//
// Gossip shares the peer port with HTTP/2. This class accepts connections on that port, inspects their first
// bytes, and hands those that are not for gossip to the workers.
//
// A View is an immutable snapshot of the members and the ring. A turn is the period in which a request has
// access to its key, normally exclusive. A pinned key stays on one member while it is in use, even if the
// ring changes.
#pragma once

#include <boost/asio/post.hpp>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "daemon/api/admin.hpp"
#include "daemon/api/keyring.hpp"
#include "daemon/api/stats.hpp"
#include "daemon/control/arbiter_driver.hpp"
#include "daemon/control/control_plane_state.hpp"
#include "daemon/control/handover_driver.hpp"
#include "daemon/control/membership/store_seeds.hpp"
#include "daemon/control/missed_erasures.hpp"
#include "daemon/control/pin_directory.hpp"
#include "daemon/control/ringpop/ringpop_tools.hpp"
#include "daemon/ownership/handover.hpp"

namespace ringside::keys {
class KeyService;
}

namespace ringside::control {

// The time of a key's alarm, or the epoch if it has none. The error says why the time is unknown.
using Alarm = Result<WallTime, std::string>;

// The control thread's interface to the worker threads. All functions are called on the control thread.
class Workers {
 public:
  // Gives the workers a new view. Called at least once before ControlPlane::start() returns, then whenever
  // anything in the view has changed.
  virtual void publish(api::ViewPtr) = 0;

  // Hands an HTTP/2 connection of the peer port to a worker, which takes ownership of `fd`. `first_bytes`
  // have already been read from the socket.
  virtual void adopt_http2(int fd, std::string first_bytes) = 0;
  // Hands over a connection on which another ringside's worker sends TChannel calls.
  virtual void adopt_calls(int fd, std::string first_bytes) = 0;
  virtual void adopt_tls(int fd, std::string first_bytes, std::string remote) = 0;  // a TLS connection

  virtual void serve_proxied(net::ProxiedRequest) = 0;  // serves a request forwarded by a ringpop-node
  // Gives a worker the calls that arrived on a Ringpop peer's gossip connection but are meant for the app.
  virtual void relay(net::TunnelUpdate) = 0;

  // Receives the keys that this node's app served most recently, encoded as in Ringside-Key. `complete`: the
  // app has served no other keys. Called once, on the control thread.
  using ServedKeys = std::function<void(const std::vector<std::string>& keys, bool complete)>;
  virtual void gather_served_keys(ServedKeys) = 0;
  // Calls `done` on the control thread once all workers have received the latest view.
  virtual void after_view(std::function<void()> done) = 0;
  // Returns the address of the key's owner in the view, or of its host if the key is an actor. Empty if there
  // is none.
  [[nodiscard]] virtual std::string_view owner_of(const api::View&, std::string_view key) const = 0;
  // Sums the counters of GET /v1/stats over all workers. Calls back on any thread.
  virtual void gather_stats(std::function<void(std::shared_ptr<const api::Stats>)>) = 0;
  // Like gather_stats(), but for a single key, and including its open requests.
  virtual void inquire(api::KeyInquiry, std::function<void(std::shared_ptr<const api::Stats>)>) = 0;
  // Removes the details of these keys' recent turns from all workers. Calls back on any thread.
  virtual void erase_turn_details(const obs::ErasedKeys&, std::function<void()> done) = 0;
  // Reads the time of the key's alarm from the store. Calls back on any thread.
  virtual void read_alarm(const std::string& key, std::function<void(Alarm)>) = 0;
  [[nodiscard]] virtual keys::KeyService& key_service() = 0;   // knows the pinned keys and the loads
  [[nodiscard]] virtual bool features_delay_exit() const = 0;  // a feature has work to finish before exit
  // Unpins keys that this member has lost to another member.
  virtual void give_up_keys(const std::vector<std::string>&) = 0;
  // Returns the adapter's observer, or null. It calls `changed` with the app's actor types, for gossip.
  virtual std::unique_ptr<AppObserver> observe_app(boost::asio::io_context&, const AppWatch&,
                                                   std::function<void(std::string)> /*changed*/) {
    return nullptr;
  }

  // Called when a drain times out. Aborts the requests that are in flight at the app, or every request if
  // `all` is set.
  virtual void cut(bool all) = 0;
  // Stops accepting new work. Calls `done` on the control thread when no connection is left.
  virtual void depart(std::function<void()> done) = 0;

 protected:
  ~Workers() = default;
};

class ControlPlane final : api::Admin, ControlState {
 public:
  // Called when this node has left the cluster, or has not joined within join.timeout (`error` then says why
  // in one sentence). The process must exit. Called at most once, as the last callback.
  using OnEnd = std::function<void(const std::string& error)>;
  // Keeps references to all arguments but OnEnd. `config` is the startup configuration, with node.name set.
  // Writes Metrics::control; the workers' metrics are read for StatsD.
  ControlPlane(boost::asio::io_context&, const config::Config&, obs::Metrics&, Workers&, api::Configuration&,
               OnEnd);
  ~ControlPlane() { stop(); }

  // Binds the peer port (port 0 picks one). The error names address, cause and remedy in one sentence.
  [[nodiscard]] Result<Address, std::string> listen();
  // The addresses of the API listeners, for the view. Call before start().
  void set_api_listeners(std::vector<std::string> all) { view_maker.base.api_listeners = std::move(all); }
  void set_io(std::string kind) { view_maker.base.io = std::move(kind); }
  // Sets the configuration that the view shows. Call before start() and after each change.
  void set_settings(const config::Config&);
  // Returns the address of a Ringpop node in the ring, or "" if none is known. Call it on the control thread.
  [[nodiscard]] std::string ringpop_member() const;
  // Publishes why the last reload failed. An empty string clears the error.
  void set_reload_error(std::string);
  // Sets the TLS settings between members, the token for the app and the secrets of the webhooks. Call before
  // listen(), and when any of them has changed.
  void set_security(security::PeerSecurity, security::AppTokenPtr, Webhooks::Secrets);
  // Sets the secrets with which a member's name is hashed for session ids. They apply from the next view on.
  void set_session_suffix_secrets(std::vector<std::string> secrets) {
    view_maker.set_session_suffix_secrets(std::move(secrets));
  }
  // Reports the id of state.store, or why the store is unreachable (`trouble`). While `lacks_connections` is
  // set, this member owns no keys. May be called from any thread.
  void set_store(std::string id, std::string trouble, bool lacks_connections, std::vector<api::Warning>);
  void start();  // resolves the seeds, joins, gossips
  // Leaves the ring, lets requests in flight complete and calls OnEnd (control/drain.hpp). Has no effect if
  // the node is already leaving.
  void leave(Millis timeout);
  void hurry() { drain.hurry(now()); }  // moves the drain's deadline to now, which aborts open requests
  void stop();                          // closes everything; no callback comes after it

  // --- from any thread, after start()

  // Runs an admin command of the API. Its reply comes on the control thread.
  void run(api::Command, api::Reply);
  // Handles a TChannel call that a worker received, but that is meant for this node and not its app.
  void receive(net::IncomingCall);
  // Sends a worker's request to a ringpop-node member.
  void call_proxy(net::ProxyCall);
  // Takes over a peer's gossip connection after a worker has done its TLS handshake.
  void adopt_gossip(net::Stream::Released, std::string remote);
  // Probes the app now, because it refused a request's connection or is not responding.
  void check_app();
  // Probes another member now, because a connection to it broke or was refused.
  void peer_lost(const std::string& address);
  // Tells the key's owner that the key is now pinned to this node.
  void announce(std::string key, std::function<void(ownership::Announced)> done);

 private:
  friend class PinDirectory;
  friend class HandoverDriver;
  friend class RingpopTools;
  friend class ArbiterDriver;
  friend class StoreSeeds;
  friend class MissedErasures;

  // Passes one input to the core (swim::Node) and executes the core's outputs. `input` is a function of
  // swim::Node that takes the time, `arguments` and an outbox.
  template <class Input, class... Arguments>
  void step(Input input, Arguments&&... arguments) {
    swim::Outbox outbox;  // not a member variable, because carry_out() may call step() again
    std::invoke(input, *node, now(), std::forward<Arguments>(arguments)..., outbox);
    carry_out(outbox);
  }
  // Wraps `callback` so that it does nothing if it is called after stop() or after the destructor.
  auto unless_stopped(auto callback) const {
    return [stopped = stopped_, callback = std::move(callback)](const auto&... arguments) mutable {
      if (!*stopped) callback(arguments...);
    };
  }
  // Runs `work` later on the control thread. May be called from any thread.
  void post(auto work) const { boost::asio::post(io, unless_stopped(std::move(work))); }

  // --- control_plane.cpp: startup, swim::Node's outputs, views and shutdown
  // Creates swim::Node and the components around it.
  void create_components();
  void stop_and_exit(const std::string& error);
  // Sends the calls and replies in the outbox, and handles its notices.
  void carry_out(swim::Outbox&);
  // Returns a new id for a command to swim::Node, and registers `done` for its completion.
  [[nodiscard]] CommandId command_id(TaskDone done);
  void on_notice(const swim::Notice&);
  void log_join_failure(const swim::JoinRound&);
  // Tells swim::Node whether this member can own keys. Call it when the app or the store has changed state.
  void on_app(bool is_urgent = false);  // `is_urgent` enters or leaves the ring without the usual delay
  [[nodiscard]] std::optional<swim::SharedSetting> find_mismatched_setting() const;
  // Sets swim_timer_ to swim::Node's next deadline.
  void rearm_swim_timer();
  void publish_soon();
  void publish();
  void join_seeds(const std::vector<std::string>& addresses);
  void start_join_timeout();
  void on_join_timeout();
  [[nodiscard]] PhaseInput join_status() const;
  [[nodiscard]] std::vector<std::string> member_addresses() const;
  void remember_members();
  // Whether the settings allow this member to own keys, regardless of its app's health.
  [[nodiscard]] bool may_own_keys() const {
    return !app->settings().address.empty() || config.ring.without_app;
  }

  // --- control_plane_peers.cpp: connections with other members, and this node's advertised address
  // Routes an incoming TChannel call to the component that serves its endpoint.
  void dispatch(net::IncomingCall);
  [[nodiscard]] std::string load_for_ping() const;  // empty: pings carry no load
  void on_load(const std::string& peer, std::string_view load);
  void apply_security();
  void adopt(PeerProtocol, net::Stream::Released, std::string remote);
  // Whether security.allow_cidrs permits a connection from this host.
  [[nodiscard]] bool allows(const std::string& remote) const;
  void on_turned_away(PeerPort::TurnedAway, const std::string& peer);
  // Called when the TChannel handshake with a peer is complete.
  void on_peer_handshake(const net::TchannelIdentity&);
  void on_other_cluster(const std::string& peer, const ClusterId& theirs);
  void on_misbehaved(const std::string& peer, const std::string& what);
  void dial_unknown_peers();
  [[nodiscard]] std::string name_of(const std::string& address) const;
  void change_own_address(const std::string& address);
  // Checks whether another process has this node's advertised address. Called when a conflict is suspected.
  void check_own_address();
  void recheck_own_address();
  void on_address_taken(const net::TchannelIdentity& by);
  void on_address_free();  // resumes gossip once no other process has this node's advertised address
  void on_address_claimed(const net::TchannelIdentity& peer);  // the peer advertises this node's address

  // --- control_plane_admin.cpp: admin commands for the cluster as a whole
  // Makes the member a tombstone. reap() does so for all faulty members.
  [[nodiscard]] api::Response evict(const std::string& member) override;
  [[nodiscard]] api::Response reap() override { return api::reaped_answer(forget_faulty()); }
  // Contacts the seeds to merge a partitioned cluster.
  void heal(api::Reply) override;
  // Joins the given peers, which may be host names.
  void join(const std::vector<std::string>& peers_to_join, api::Reply) override;
  void find_partitions(api::Reply) override;
  void report_cluster(api::Reply) override;
  void report(std::function<void(std::string)> done);  // builds this node's report (api/stats.hpp)
  // Whether this is another member that runs ringside and is worth calling.
  [[nodiscard]] bool can_query(const api::MemberView&) const;
  // Sends the question to all members that can_query(). `done` receives this node's report
  // (`own_report`), followed by theirs.
  void query_ringside_members(std::string_view endpoint, std::string question, std::string own_report,
                              std::function<void(std::vector<api::MemberReport>&)> done);
  // Asks every member which member it considers the owner of the key.
  void ask_owners(const std::string& key, api::Reply) override;
  // Lists or changes the cluster keys of all members. A change is rejected while another one is in progress.
  void change_keyring(const api::KeyringCommand&, api::Reply) override;
  using OnKeys = std::function<void(const std::vector<api::MemberKeys>&)>;
  void send_keyring_command(const api::KeyringCommand&, OnKeys);
  // Handles another member's call to api::keyring_endpoint.
  void receive_keyring_command(const net::IncomingCall&);
  [[nodiscard]] std::size_t forget_faulty();  // returns how many faulty members were removed
  // Both heal functions contact the seeds or `hosts` to merge a partitioned cluster. `done` may be null.
  void heal_with_seeds(TaskDone done);
  void heal_with(const std::vector<std::string>& hosts, TaskDone done);
  void join_resolved_peers(const net::Resolved&, const api::Reply&);

  // --- control_plane_keys.cpp: queries about a single key
  void inspect_key(const std::string& key, bool with_details, api::Reply) override;
  void erase_turn_details(const obs::ErasedKeys&, api::Reply) override;
  void report_key(const api::KeyReportRequest&, std::function<void(std::string)> done);
  void list_failed_turns(api::Reply) override;
  void report_failed_turns(std::function<void(std::string)> done);
  void find_past_owner(const std::string& key, WallTime at, api::Reply) override;
  void receive_key_question(const net::IncomingCall&);

  // --- control_plane_admin.cpp: admin commands for this node and its app
  api::Configuration& configuration() override { return settings_; }
  [[nodiscard]] api::Response change_self(const api::SelfPatch&) override;
  [[nodiscard]] api::Response register_app(const api::AppOverrides&) override;
  [[nodiscard]] api::Response unregister_app() override;
  [[nodiscard]] api::Response set_fault(const std::string& peer, const std::optional<Fault>&) override;
  void switch_app(std::string id, const config::AppSettings&);

  // --- control_plane_drain.cpp: draining and leaving
  [[nodiscard]] api::Response start_drain(std::optional<Millis> timeout) override;
  [[nodiscard]] api::Response cancel_drain() override;
  [[nodiscard]] api::Response leave(std::optional<Millis> timeout) override;
  [[nodiscard]] api::Response drain_progress();
  [[nodiscard]] bool evicts_at_once() const;
  void leave_ring();
  // Tells the app which keys it is about to lose.
  void notify_app_of_drain();
  void send_drain_notice(const std::vector<std::string>& keys, bool complete);
  void advance_drain();
  // Executes one step of the drain.
  void run_drain_step(Drain::Step);
  [[nodiscard]] Drain::Inputs drain_inputs() const;

  Workers& workers_;
  api::Configuration& settings_;  // the configuration in force
  OnEnd on_end_;
  const std::shared_ptr<bool> stopped_ = std::make_shared<bool>(false);
  RingpopTools ringpop_tools_{*this};
  HandoverDriver handover_driver_{*this, timers};
  PinDirectory directory_{*this, timers};
  ArbiterDriver arbiter_{*this, timers};
  MissedErasures missed_erasures_{*this, timers};
  std::optional<StoreSeeds> store_seeds_;  // set if there is a store, but no join.seeds
  bool may_have_turns_ = false;            // this node has an app, or its former app is still running turns
  net::Timer swim_timer_{timers, [this] { step(&swim::Node::on_deadline); }};
  net::Timer join_timer_{timers, [this] { on_join_timeout(); }};
  net::Timer first_member_timer_{timers, [this] { publish(); }};
  net::Timer view_timer_{timers, [this] { publish(); }};
  net::Timer address_timer_{timers, [this] { recheck_own_address(); }};
  net::Timer last_turns_timer_{timers, [this] { on_app(); }};
  net::Timer drain_timer_{timers, [this] { advance_drain(); }};
};

}  // namespace ringside::control
