// Keeps the seed list current. Resolves the seeds at startup, every join.refresh (sooner in the first
// minutes) and when a seed file changes. Logs each seed's error once. Passes the addresses on for joining,
// together with a varying sample of the remembered members (members_keeper.hpp). Control thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/base/rng.hpp"
#include "daemon/net/file_watch.hpp"
#include "daemon/net/resolve.hpp"
#include "daemon/net/timers.hpp"

namespace ringside::control {

class SeedKeeper {
 public:
  // Receives the addresses to join, without this node's. The constructor's `found` is always called after the
  // first lookup, and after later lookups only if the list is not empty.
  using Found = std::function<void(const std::vector<std::string>&)>;
  SeedKeeper(boost::asio::io_context&, std::vector<std::string> seeds, std::vector<std::string> remembered,
             Rng rng, std::string self, Duration refresh, Found found);

  // Starts the lookups. DNS may be slow, so `found` first gets the remembered members, if there are any.
  // Without seeds and remembered members, `found` is called at once with an empty list.
  void start();
  // Whether the first lookup has finished.
  [[nodiscard]] bool looked_up() const { return looked_up_; }
  // The result of the last lookup: ip:port each, including this node's address.
  [[nodiscard]] const std::vector<std::string>& addresses() const { return addresses_; }
  // The addresses of other members that are new in the last lookup.
  [[nodiscard]] const std::vector<std::string>& added() const { return added_; }
  // Whether `address` is among the resolved seeds.
  [[nodiscard]] bool names(const std::string& address) const;
  [[nodiscard]] bool all_found() const {
    return logged_errors_.empty();
  }  // no seed failed in the last lookup
  [[nodiscard]] std::string last_failure() const;  // "seed: error" of a failed seed; empty: none
  void set_self(std::string self);                 // this node's address has changed
  // Resolves the seeds now, outside the schedule: rereads files and resolves names again.
  void ask(Found answer);
  // Replaces all `file:` seeds with `file`. If `file` is unusable, or if no seed is a file, nothing changes
  // and the error says why in one sentence.
  void reload(const std::string& file, std::function<void(const std::string& error)> done);

 private:
  void watch_seed_files();
  void look_up();
  void on_resolved(const net::Resolved&);
  void log_failures(const net::Resolved&);
  void answer_waiting();
  [[nodiscard]] std::vector<std::string> addresses_without_self(const net::Resolved&) const;
  void add_remembered(std::vector<std::string>& addresses);

  boost::asio::io_context& io_;
  std::vector<std::string> seeds_;
  std::vector<std::string> remembered_;
  Rng rng_;
  std::string self_;
  Duration refresh_;
  Found on_found_;
  net::FileWatch watch_{io_, [this] { look_up(); }};
  net::SeedResolver resolver_{io_, limits::seed_look_up_time, self_};
  // A separate resolver for ask(), so that ask() and the scheduled lookup do not cancel each other.
  net::SeedResolver on_demand_resolver_{io_, limits::seed_look_up_time, self_};
  net::SeedResolver reload_resolver_{io_, limits::seed_look_up_time, self_};
  bool reloading_ = false;
  std::vector<Found> waiting_callers_;
  bool is_answering_callers_ = false;
  net::Timers timers_{io_};
  net::Timer timer_{timers_, [this] { look_up(); }};
  const Instant started_ = Clock::now();
  bool looked_up_ = false;
  bool logs_as_warning_ = false;  // lookup errors are now logged as warnings
  std::vector<std::string> addresses_, added_;
  std::map<std::string, std::string> logged_errors_;  // seed -> its last logged error
};

}  // namespace ringside::control
