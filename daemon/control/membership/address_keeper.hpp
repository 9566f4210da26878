// Maintains the address that this member advertises. If `advertise` is not set and listen.peer is a wildcard,
// ringside chooses one of this machine's addresses. It chooses again when there is a better candidate or the
// current one has failed:
//
// - the seeds name this member by another address, or it reaches them from another one (before it has
// joined);
// - a peer that joins has connected to another one (while it knows nobody);
// - this machine no longer has the address: a lease has ended, a container has changed its network;
// - the other members cannot connect to it, and there is one at which some are connected.
//
// A configured address is never changed; if this machine loses it, that is logged. The check runs once a
// second. Control thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/base/time.hpp"

namespace ringside::control {

class AddressKeeper {
 public:
  struct Network {
    std::function<std::vector<std::string>()> members;       // the others' ip:port, to find a route to them
    std::function<std::vector<std::string>()> connected_at;  // hosts of this machine with connections to them
    std::function<void(const std::string& address)> move;    // sets this node's new ip:port
    std::function<std::vector<std::string>()> own_hosts;     // control::own_hosts; replaced in tests
  };
  // `chosen`: by ringside, and not configured.
  AddressKeeper(boost::asio::io_context&, Address now, bool chosen, Network);

  void start();
  // Before this member has joined: the resolved seeds (ip:port, including this node's own).
  void on_seeds(const std::vector<std::string>& seeds);
  // A seed responded on a connection from this local address, or a peer connected to it.
  void on_connected(const std::string& host);
  // Whether the other members report that they can connect to the current address.
  void on_judged(bool reachable);

 private:
  void look();
  void try_next();
  void take(const std::string& host, std::string_view why);
  [[nodiscard]] bool is_better(const std::string& host) const;

  Address now_;
  bool chosen_;
  Network network_;
  boost::asio::steady_timer timer_;
  bool named_by_seeds_ = false;  // the seeds come from the operator, so they outrank connections
  bool had_it_ = false;          // the address was one of this machine's
  bool unreachable_ = false;
  Instant moved_{};
  std::set<std::string> tried_;  // since the others last reached this node
};

}  // namespace ringside::control
