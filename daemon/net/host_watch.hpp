// Caches the IP addresses of one configured peer, such as the app or a webhook server. The peer's name is
// resolved in the background every limits::host_refresh_time, and sooner after refresh_soon() or while no
// address is known. Once the name has been resolved, a slow or dead name server therefore causes no delays.
//
// The cached addresses are kept while lookups fail, because a DNS outage doesn't take the peer down. They are
// dropped only after the name servers have reported "no such name" for limits::host_gone_time, since the
// addresses may then be reassigned to another machine.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <string>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/base/time.hpp"
#include "daemon/net/resolve.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::net {

class HostWatch {
 public:
  // `changed` is called when addresses() has changed. It runs from the event loop, never from inside a method
  // of this class.
  HostWatch(boost::asio::io_context&, Timers&, std::function<void()> changed);

  // Switches to watching this peer. An address that needs no lookup (an IP address, localhost or a unix
  // socket) is available immediately. An empty address stops the watch.
  void follow(const Address&);

  // The peer's IP addresses or unix socket, in the order in which they are to be dialled.
  [[nodiscard]] const std::vector<Address>& addresses() const { return addresses_; }
  // Why addresses() is empty, in one sentence.
  [[nodiscard]] const std::string& trouble() const { return trouble_; }

  void refresh_soon();             // call when the peer is unreachable: resolves the name again soon
  bool put_first(const Address&);  // prefers a working address; false if already first or unknown
  void put_last(const Address&);   // demotes an address that has failed a health probe

 private:
  void look_up();
  void on_resolved(const Resolved&);
  void replace_addresses(const std::vector<std::string>& found);

  std::function<void()> on_change_;
  SeedResolver resolver_;
  Timer timer_;
  Address host_;
  std::vector<Address> addresses_;
  std::string trouble_;
  bool is_resolving_ = false;
  Instant looked_up_at_{};
  Instant name_missing_since_ = never;
};

}  // namespace ringside::net
