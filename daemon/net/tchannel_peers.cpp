// The control thread's pool of TChannel connections to its peers. Each connection is a link (TchannelLink).
// Draining a link stops new calls, and closes it once its open calls have ended.
#include "daemon/net/tchannel_peers.hpp"

#include <unistd.h>

#include <algorithm>
#include <boost/asio/ip/address.hpp>
#include <boost/asio/post.hpp>
#include <map>
#include <optional>
#include <utility>

#include "daemon/base/address.hpp"

namespace ringside::net {

using LinkPtr = std::shared_ptr<TchannelLink>;

struct TchannelPeers::State final : TchannelLinkEvents, std::enable_shared_from_this<State> {
  State(boost::asio::io_context& context, TchannelOptions o, std::size_t max, Events e)
      : io(context),
        options(std::make_shared<const TchannelOptions>(std::move(o))),
        connections_max(max),
        events(std::move(e)),
        timers(context) {}

  struct LinkEntry {
    LinkPtr link;
    std::uint64_t number;
    bool tunnelled = false;  // a worker has relayed calls from this link, so on_closed() must notify it
  };

  [[nodiscard]] TchannelLink* find(const std::string& address, Over over = Over::any,
                                   bool secured = false) const {
    TchannelLink* opening = nullptr;
    secured = secured || !security.dials_plain;
    const auto range = by_address.equal_range(address);
    for (auto i = range.first; i != range.second; ++i) {
      TchannelLink* link = i->second;
      if (!link->takes_calls() || (secured && !link->secured())) continue;
      if (over == Over::dialled && link->dialled() != address) continue;
      if (link->is_open()) return link;
      opening = link;
    }
    return opening;
  }

  // Returns the links, oldest first. `links` itself is ordered by pointer value, which differs between runs.
  [[nodiscard]] std::vector<LinkPtr> links_by_age() const {
    std::vector<LinkPtr> all;
    for (const auto& [link, record] : links) all.push_back(record.link);
    std::ranges::sort(all, {}, [this](const LinkPtr& link) { return links.at(link.get()).number; });
    return all;
  }

  // Drains the dialled connection that has been idle longest. In a large cluster most connections are idle
  // for minutes between pings. Returns false if all are in use.
  [[nodiscard]] bool drain_idlest_link() const {
    TchannelLink* idlest = nullptr;
    for (const LinkPtr& link : links_by_age()) {
      const bool idle = !link->dialled().empty() && link->is_open() && link->unused();
      if (idle && (idlest == nullptr || link->last_active() < idlest->last_active())) idlest = link.get();
    }
    if (idlest == nullptr) return false;
    idlest->drain("another member is to be called");
    return true;
  }

  Result<TchannelLink*, CallFailure> dial(const std::string& address, const security::Tls* tls) {
    const auto to = parse_ip_address(address);
    if (!to) return CallFailure{Errc::bad_message, "'" + address + "' is not an ip:port that can be dialled"};
    if (links.size() - accepted_links >= connections_max && !drain_idlest_link())
      return CallFailure{Errc::too_large,
                         "too many open connections (" + std::to_string(connections_max) + ")"};
    TchannelLink& link = add(address, address);
    by_address.emplace(address, &link);
    link.dial(*to, tls == nullptr ? nullptr : tls->dial(security::Protocol::gossip, name_of(address)));
    return &link;
  }

  static std::optional<Address> parse_ip_address(const std::string& address) {
    const auto parsed = parse_address(address);
    if (!parsed || parsed->port == 0) return std::nullopt;
    boost::system::error_code not_literal;
    boost::asio::ip::make_address(parsed->host, not_literal);
    return not_literal ? std::nullopt : std::optional(*parsed);
  }

  TchannelLink& add(const std::string& dialled, const std::string& remote) {
    const auto link = std::make_shared<TchannelLink>(io, timers, *this, options, dialled, remote);
    links.emplace(link.get(), LinkEntry{link, next_number++});
    if (dialled.empty()) ++accepted_links;
    return *link;
  }

  // Destroys the link later, from the event loop, because callers up the stack may still use the link.
  void destroy_later(LinkPtr link) {
    closed_links.push_back(std::move(link));
    boost::asio::post(io, [weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->closed_links.clear();
    });
  }

  // --- events of the links

  void on_call(IncomingCall&& call) override {
    if (!closed) events.call(std::move(call));
  }

  void on_misbehaved(TchannelLink& link, const std::string& what) override {
    if (!closed && &link != identify_link.get()) events.misbehaved(link.remote(), what);
  }

  [[nodiscard]] bool takes_foreign() const override { return events.foreign != nullptr; }
  void on_foreign_frame(TchannelLink& link, std::string_view frame) override {
    send_tunnel_update(link, {.frames = std::string(frame)});
  }
  void on_foreign_written(TchannelLink& link, std::size_t bytes) override {
    send_tunnel_update(link, {.written = bytes});
  }

  void send_tunnel_update(TchannelLink& link, TunnelUpdate update) {
    const auto found = links.find(&link);
    if (found == links.end()) return;  // ignores calls on the temporary link of identify()
    found->second.tunnelled = true;
    update.connection = found->second.number;
    update.answer = [&context = io, weak = link.weak_from_this()](std::string frames, std::size_t taken) {
      boost::asio::post(context, [weak, frames = std::move(frames), taken] {
        if (const auto live_link = weak.lock()) live_link->send_foreign_response(frames, taken);
      });
    };
    events.foreign(std::move(update));
  }

  void on_opened(TchannelLink& link) override {
    if (&link == identify_link.get()) return on_identified(link);
    const auto& identity = link.identity();
    if (!identity.instance.empty() && identity.instance == options->instance) {
      // This process has dialled itself. Only the dialling end closes, so that its calls get Errc::oneself.
      if (identity.dialled) link.close({Errc::oneself, "that address belongs to this member"});
      return;
    }
    if (!check_same_cluster(link)) return;
    if (const auto wrong = certificate_name_error(link); !wrong.empty()) {
      if (!closed) events.misbehaved(link.remote(), wrong);
      return link.close({Errc::refused, wrong});
    }
    if (!identity.host_port.empty() && identity.host_port != link.dialled())
      by_address.emplace(identity.host_port, &link);
    if (!closed && events.met) events.met(identity);
    drain_if_plain_forbidden(link);  // TLS may have become mandatory during the handshake
  }

  void on_closed(TchannelLink& link) override {
    if (&link == identify_link.get()) return destroy_later(std::move(identify_link));
    std::erase_if(by_address, [&](const auto& record) { return record.second == &link; });
    const auto record = links.extract(&link);
    if (record.mapped().tunnelled) {
      TunnelUpdate end{.connection = record.mapped().number, .closed = true};
      events.foreign(std::move(end));
    }
    destroy_later(std::move(record.mapped().link));
    if (link.dialled().empty()) --accepted_links;
    if (!link.broke() || closed || !events.lost) return;
    const std::string& address = link.dialled().empty() ? link.identity().host_port : link.dialled();
    if (!address.empty()) events.lost(address);
  }

  // --- checks of a peer's identity

  void on_identified(TchannelLink& link) {
    const auto done = std::exchange(on_identity, nullptr);
    link.close({Errc::cancelled, "only the peer's identity was wanted"});
    if (!closed) done(link.identity());
  }

  // Drains a plain connection if plain connections are no longer permitted.
  void drain_if_plain_forbidden(TchannelLink& link) const {
    const bool plain_allowed = link.dialled().empty() ? security.takes_plain : security.dials_plain;
    if (!plain_allowed && !link.secured()) link.drain("this member speaks TLS from now on");
  }

  [[nodiscard]] std::string name_of(const std::string& address) const {
    return events.name_of ? events.name_of(address) : std::string();
  }

  // Returns an error message if the peer's certificate doesn't name the member at the address that the peer
  // announced. Otherwise returns an empty string.
  [[nodiscard]] std::string certificate_name_error(const TchannelLink& link) const {
    const auto& names = link.peer_names();
    const auto& announced = link.identity().host_port;
    const auto expected = names.empty() || announced.empty() ? std::string() : name_of(announced);
    if (expected.empty() || std::ranges::find(names, expected) != names.end()) return {};
    return "it says that it listens at " + announced + ", where " + expected +
           " is, and its certificate is for " + names.front();
  }

  // Returns false, and ends the link, if the peer belongs to another cluster.
  bool check_same_cluster(TchannelLink& link) {
    const ClusterId theirs = link.identity().cluster;
    if (may_be_same_cluster(options->cluster, theirs)) return true;
    if (!closed && events.other_cluster) events.other_cluster(link.remote(), theirs);
    if (link.dialled().empty())
      link.turn_away("this member belongs to " + to_text(options->cluster));
    else
      link.close({Errc::other_cluster, "that address belongs to a member of " + to_text(theirs)});
    return false;
  }

  // --- calls

  struct Call {
    std::string address;
    tchannel::CallRequest request;
    Instant deadline;
    CallDone done;
    Lane lane = Lane::gossip;
    Over over = Over::any;
    bool secured = false;
  };

  // Wraps `done` so that it is not called after close().
  CallDone unless_closed(CallDone done) {
    return [weak = weak_from_this(), done = std::move(done)](CallResult result) {
      if (const auto self = weak.lock(); self && !self->closed) done(std::move(result));
    };
  }

  void fail_later(CallDone done, CallFailure failure) {
    boost::asio::post(io, [done = std::move(done), failure = std::move(failure)] { done(failure); });
  }

  void start(Call call) {
    if (closed) return;
    call.done = unless_closed(std::move(call.done));
    const Fault* fault = faults ? faults->of(call.address) : nullptr;
    if (fault == nullptr) return send_call(std::move(call));
    // If the injected fault drops the call or delays it too long, the call times out at its deadline.
    const Instant due = std::min(fault->drop ? never : Clock::now() + fault->delay, call.deadline);
    const std::uint64_t number = next_number++;
    const auto fire = [this, number, due, call = std::move(call)] {
      delayed_calls.erase(number);
      if (closed) return;
      if (due == call.deadline)
        return call.done(CallFailure{Errc::timed_out, "lost on purpose (/v1/faults)"});
      send_call(call);
    };
    delayed_calls.try_emplace(number, timers, fire).first->second.at(due);
  }

  void send_call(Call call) {
    TchannelLink* link = find(call.address, call.over, call.secured);
    if (link == nullptr) {
      const auto* tls = call.secured ? security.tls.get() : security.dials_with();
      if (call.secured && tls == nullptr)
        return fail_later(call.done, {Errc::refused, "this member has no TLS"});
      const auto dialled = dial(call.address, tls);
      if (!dialled) return fail_later(call.done, dialled.error());
      link = *dialled;
    }
    link->call(std::move(call.request), call.deadline, std::move(call.done), call.lane);
  }

  boost::asio::io_context& io;
  std::shared_ptr<const TchannelOptions> options;
  std::size_t connections_max;
  Events events;
  security::PeerSecurity security;
  FaultsPtr faults;
  bool closed = false;
  std::uint64_t next_number = 1;
  Timers timers;
  std::map<std::uint64_t, Timer> delayed_calls;  // calls that an injected fault (/v1/faults) delays or drops
  std::map<const TchannelLink*, LinkEntry> links;
  std::size_t accepted_links = 0;
  std::multimap<std::string, TchannelLink*> by_address;
  LinkPtr identify_link;  // the link of the identify() in progress; null: none
  Identified on_identity;
  std::vector<LinkPtr> closed_links;  // closed links, kept until nothing on the stack can use them
};

TchannelPeers::TchannelPeers(boost::asio::io_context& io, TchannelOptions options,
                             std::size_t connections_max, Events events)
    : state_(std::make_shared<State>(io, std::move(options), connections_max, std::move(events))) {}

void TchannelPeers::call(const std::string& address, tchannel::CallRequest request, Instant deadline,
                         CallDone done, Lane lane, Over over) {
  state_->start({address, std::move(request), deadline, std::move(done), lane, over});
}

void TchannelPeers::call_secured(const std::string& address, tchannel::CallRequest request, Instant deadline,
                                 CallDone done) {
  state_->start({address, std::move(request), deadline, std::move(done), Lane::gossip, Over::any, true});
}

void TchannelPeers::fail_later(CallDone done) {
  state_->fail_later(state_->unless_closed(std::move(done)), {Errc::cancelled, "not sent"});
}

std::vector<std::string> TchannelPeers::peer_names(const std::string& address) const {
  const auto* link = state_->find(address);
  return link == nullptr ? std::vector<std::string>() : link->peer_names();
}

void TchannelPeers::set_faults(FaultsPtr faults) {
  state_->faults = std::move(faults);
}

void TchannelPeers::meet(const std::string& address) {
  if (state_->closed || state_->find(address) != nullptr) return;
  // The result is ignored: the next ping reports an unreachable peer or too many connections.
  static_cast<void>(state_->dial(address, state_->security.dials_with()));
}

// Drains all links, because peers learn the new address or cluster only from a new connection's handshake.
void TchannelPeers::introduce(const std::string& host_port, const ClusterId& cluster) {
  auto options = *state_->options;
  if (options.host_port == host_port && options.cluster == cluster) return;
  options.host_port = host_port;
  options.cluster = cluster;
  state_->options = std::make_shared<const TchannelOptions>(std::move(options));
  for (const auto& link : state_->links_by_age()) link->drain("this member has changed its identity");
}

// Dials a separate connection, and closes it as soon as the handshake has shown the peer's identity.
void TchannelPeers::identify(const std::string& address, const Identified& done) {
  State& s = *state_;
  const auto to = State::parse_ip_address(address);
  if (s.closed || !to || s.identify_link) return;
  s.on_identity = done;
  s.identify_link = std::make_shared<TchannelLink>(s.io, s.timers, s, s.options, address, address);
  const auto* tls = s.security.dials_with();
  s.identify_link->dial(*to, tls == nullptr ? nullptr : tls->dial(security::Protocol::gossip, ""));
}

std::vector<std::string> TchannelPeers::reached_at() const {
  std::vector<std::string> hosts;
  for (const auto& link : state_->links_by_age()) {
    const bool from_peer = link->dialled().empty() && !link->identity().host_port.empty();
    if (!from_peer || !link->takes_calls()) continue;
    auto host = link->local_host();
    if (!host.empty() && std::ranges::find(hosts, host) == hosts.end()) hosts.push_back(std::move(host));
  }
  return hosts;
}

std::string TchannelPeers::local_host_towards(const std::string& address) const {
  const auto* link = state_->find(address);
  return link == nullptr ? std::string() : link->local_host();
}

void TchannelPeers::set_security(security::PeerSecurity security) {
  state_->security = std::move(security);
  for (const auto& link : state_->links_by_age()) state_->drain_if_plain_forbidden(*link);
}

void TchannelPeers::adopt(Stream::Released accepted, const std::string& remote) {
  const bool too_many = state_->accepted_links >= state_->connections_max;
  if (!state_->closed && !too_many) return state_->add({}, remote).adopt(std::move(accepted));
  ::close(accepted.fd);
  if (!state_->closed && state_->events.turned_away) state_->events.turned_away();
}

void TchannelPeers::close() {
  state_->closed = true;
  auto all = state_->links_by_age();
  if (state_->identify_link) all.push_back(state_->identify_link);
  for (const auto& link : all) link->close({Errc::cancelled, "shutting down"});
}

std::size_t TchannelPeers::connections() const {
  return state_->links.size();
}

}  // namespace ringside::net
