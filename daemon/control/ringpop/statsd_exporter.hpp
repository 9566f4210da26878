// Sends this node's Ringpop statistics to StatsD. Statistics about swim::Node steps, requests from peers and
// new rings are sent as they occur. Checksums are resent every 5 s, and other components' counters are read
// once a second. Runs on the control thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "daemon/config/config.hpp"
#include "daemon/net/resolve.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/obs/ringpop_stats.hpp"
#include "daemon/obs/statsd.hpp"
#include "daemon/ring/snapshot.hpp"

namespace ringside::control {

class StatsdExporter {
 public:
  StatsdExporter(boost::asio::io_context&, const config::Config&, const std::string& self, obs::Metrics&);

  // Starts the export, or returns a one-sentence error. A failed name lookup is retried rather than returned
  // as an error.
  [[nodiscard]] Result<void, std::string> open();

  // Sends the statistics of one step of swim::Node. Call before the outbox's contents are moved out.
  void on_step(const swim::Outbox&, std::uint32_t membership_checksum);
  void on_ring(const ring::SnapshotPtr&);
  void on_lookup(Duration took);
  void add(const obs::StatValue&);

 private:
  void send(std::string_view datagram);
  void look_up();
  void on_server_resolved(const net::Resolved&);
  void on_second();

  const config::Config& config_;
  obs::Metrics& metrics_;
  std::string prefix_;
  obs::StatsdSink sink_;
  net::SeedResolver resolver_;
  net::Timers timers_;
  net::Timer look_up_timer_{timers_, [this] { look_up(); }};
  net::Timer second_timer_{timers_, [this] { on_second(); }};
  std::string server_;                         // the StatsD server's address; empty: not resolved yet
  std::vector<std::string> queued_datagrams_;  // datagrams that wait until the server's address is resolved
  std::string logged_error_;                   // the last logged error about reaching the server
  int seconds_ = 0;
  std::optional<std::uint32_t> checksum_;
  ring::SnapshotPtr ring_;
  std::uint32_t replica_checksum_ = 0;
  std::map<std::string_view, std::uint64_t> last_totals_;  // statistic's name -> counter's total at last read
};

}  // namespace ringside::control
