// Keeps the seed list current. Resolves the seeds at startup, every join.refresh (sooner while none resolves)
// and when a seed file changes. Logs each seed's error once. Passes the addresses on for joining, together
// with a varying sample of the remembered members (members_keeper.hpp). Control thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "daemon/base/rng.hpp"
#include "daemon/net/file_watch.hpp"
#include "daemon/net/resolve.hpp"

namespace ringside::control {

class SeedKeeper {
 public:
  // `found` receives every address but this node's: always after the first lookup, later only if there are
  // any.
  using Found = std::function<void(const std::vector<std::string>&)>;
  SeedKeeper(boost::asio::io_context&, std::vector<std::string> seeds, std::vector<std::string> remembered,
             Rng rng, std::string self, Duration refresh, Found found);

  // Calls `found` at once if there are no seeds, or with the remembered members, because DNS may be slow.
  void start();
  [[nodiscard]] bool looked_up() const { return looked_up_; }
  // The result of the last lookup: ip:port each, including this node's address.
  [[nodiscard]] const std::vector<std::string>& addresses() const { return addresses_; }
  [[nodiscard]] bool names(const std::string& address) const;
  [[nodiscard]] bool all_found() const { return complaints_.empty(); }  // every seed resolved in that lookup
  [[nodiscard]] std::string last_failure() const;                       // of a failed seed; empty: none
  void set_self(std::string self);                                      // this node's address has changed
  // Resolves the seeds now, outside the schedule: rereads files and resolves names again.
  void ask(Found answer);
  // Replaces the files among the seeds with this one. If it is unusable, or if no seed is a file, nothing
  // changes and the error says why in one sentence.
  void reload(const std::string& file, std::function<void(const std::string& error)> done);

 private:
  void watch();
  void look_up();
  void on_resolved(const net::Resolved&);
  void complain(const net::Resolved&);
  void answer_askers();
  [[nodiscard]] std::vector<std::string> others(const net::Resolved&) const;
  void add_remembered(std::vector<std::string>& addresses);

  boost::asio::io_context& io_;
  std::vector<std::string> seeds_;
  std::vector<std::string> remembered_;
  Rng rng_;
  std::string self_;
  Duration refresh_;
  Found found_;
  std::optional<net::FileWatch> watch_;
  net::SeedResolver resolver_;
  // For ask(), so that it and the scheduled lookup do not cancel each other.
  net::SeedResolver asked_resolver_;
  net::SeedResolver reload_resolver_;
  bool reloading_ = false;
  std::vector<Found> askers_;
  bool answering_ = false;
  boost::asio::steady_timer timer_;
  Duration retry_;
  bool looked_up_ = false;
  std::vector<std::string> addresses_;
  std::map<std::string, std::string> complaints_;  // seed -> its last logged error
};

}  // namespace ringside::control
