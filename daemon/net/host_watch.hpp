// Caches the addresses of one peer that the operator has named: the app, or a webhook's server. The name is
// resolved in the background every limits::host_refresh_time, and sooner after doubt() or while there are no
// addresses. So a slow or dead name server delays nothing once the name has been resolved.
//
// Addresses are kept while lookups fail, because the peer stays up during a name server outage. They are
// dropped only when the name servers have reported "no such name" for limits::host_gone_time, since another
// machine may then be given these addresses.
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
  // `changed` is called when addresses() has changed: from the event loop, never from a call of this class.
  HostWatch(boost::asio::io_context&, Timers&, std::function<void()> changed);

  // Watches this peer from now on. An address that needs no lookup (a literal, localhost, a unix socket) is
  // available at once. An empty address stops the watch.
  void follow(const Address&);

  // The peer's IP addresses or unix socket, in the order in which they are to be dialled.
  [[nodiscard]] const std::vector<Address>& addresses() const { return addresses_; }
  // Why addresses() is empty, in one sentence.
  [[nodiscard]] const std::string& trouble() const { return trouble_; }

  void doubt();                    // call when the peer is unreachable: resolves the name again soon
  bool put_first(const Address&);  // prefers an address that responds; false if already first or unknown
  void put_last(const Address&);   // demotes an address at which a probe of the peer has failed

 private:
  void look_up();
  void on_resolved(const Resolved&);
  void take(const std::vector<std::string>& found);

  std::function<void()> changed_;
  SeedResolver resolver_;
  Timer timer_;
  Address host_;
  std::vector<Address> addresses_;
  std::string trouble_;
  bool looking_ = false;
  Instant looked_up_{};
  Instant gone_since_ = never;
};

}  // namespace ringside::net
