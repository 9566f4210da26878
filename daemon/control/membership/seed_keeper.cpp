// Periodically resolves the seeds, which are the configured addresses through which this node joins the
// cluster.
#include "daemon/control/membership/seed_keeper.hpp"

#include <algorithm>
#include <span>
#include <utility>

#include "daemon/obs/log.hpp"

namespace ringside::control {
namespace {

constexpr std::string_view file_prefix = "file:";

bool is_file(const std::string& seed) {
  return seed.starts_with(file_prefix);
}

}  // namespace

SeedKeeper::SeedKeeper(boost::asio::io_context& io, std::vector<std::string> seeds,
                       std::vector<std::string> remembered, Rng rng, std::string self, Duration refresh,
                       Found found)
    : io_(io),
      seeds_(std::move(seeds)),
      remembered_(std::move(remembered)),
      rng_(rng),
      self_(std::move(self)),
      refresh_(refresh),
      on_found_(std::move(found)) {
  std::erase(remembered_, self_);
  watch_seed_files();
}

void SeedKeeper::watch_seed_files() {
  std::vector<std::string> paths;
  for (const std::string& seed : seeds_)
    if (is_file(seed)) paths.push_back(seed.substr(file_prefix.size()));
  watch_.follow(net::stamps_of(paths));
}

void SeedKeeper::start() {
  std::vector<std::string> known;
  add_remembered(known);
  if (!known.empty()) on_found_(known);
  if (!seeds_.empty() || !known.empty()) return look_up();
  looked_up_ = true;
  on_found_({});
}

// Appends a random sample of the members that were saved before the restart. Any one of them is enough to
// join, and contacting thousands that no longer exist would slow down the startup.
void SeedKeeper::add_remembered(std::vector<std::string>& addresses) {
  rng_.shuffle(std::span(remembered_));
  const auto sample = std::span(remembered_).first(std::min(remembered_.size(), limits::remembered_seeds));
  const auto added = addresses.insert(addresses.end(), sample.begin(), sample.end());
  std::sort(added, addresses.end());  // undoes the shuffle, so that equal samples give equal lists
}

void SeedKeeper::look_up() {
  resolver_.resolve(seeds_, [this](const net::Resolved& resolved) { on_resolved(resolved); });
}

void SeedKeeper::on_resolved(const net::Resolved& resolved) {
  log_failures(resolved);
  auto found = addresses_without_self(resolved);
  added_ = found;
  std::erase_if(added_, [this](const std::string& address) { return names(address); });
  addresses_ = resolved.addresses;
  add_remembered(found);
  // Early DNS results are often stale or incomplete, because members start together and name servers cache.
  // So the interval starts short, and grows as a tenth of this node's uptime.
  const Duration pause = std::max<Duration>((Clock::now() - started_) / 10, limits::seed_look_up_pause);
  timer_.after(std::min(pause, refresh_));
  if (std::exchange(looked_up_, true) && found.empty()) return;
  on_found_(found);
}

std::vector<std::string> SeedKeeper::addresses_without_self(const net::Resolved& resolved) const {
  auto addresses = resolved.addresses;
  std::erase(addresses, self_);
  return addresses;
}

bool SeedKeeper::names(const std::string& address) const {
  return std::ranges::find(addresses_, address) != addresses_.end();
}

std::string SeedKeeper::last_failure() const {
  return logged_errors_.empty() ? ""
                                : logged_errors_.rbegin()->first + ": " + logged_errors_.rbegin()->second;
}

void SeedKeeper::set_self(std::string self) {
  self_ = std::move(self);
  std::erase(remembered_, self_);
}

void SeedKeeper::ask(Found answer) {
  waiting_callers_.push_back(std::move(answer));
  if (!is_answering_callers_) answer_waiting();
}

// Answers all waiting ask() calls with one lookup. Calls made during that lookup wait for a fresh one.
void SeedKeeper::answer_waiting() {
  is_answering_callers_ = true;
  on_demand_resolver_.resolve(
      seeds_, [this, callers = std::exchange(waiting_callers_, {})](const net::Resolved& resolved) {
        log_failures(resolved);
        const auto found = addresses_without_self(resolved);
        for (const Found& caller : callers) caller(found);
        is_answering_callers_ = false;
        if (!waiting_callers_.empty()) answer_waiting();
      });
}

void SeedKeeper::reload(const std::string& file, std::function<void(const std::string& error)> done) {
  const std::string seed = std::string(file_prefix) + file;
  if (std::ranges::none_of(seeds_, is_file))
    return done("no seed of this node is a file; restart it with " + seed + " in join.seeds");
  if (std::exchange(reloading_, true)) return done("another file is being read; try again in a moment");
  reload_resolver_.resolve({seed}, [this, seed, done = std::move(done)](const net::Resolved& resolved) {
    reloading_ = false;
    if (!resolved.failures.empty()) return done(resolved.failures.front().cause);
    std::erase_if(seeds_, is_file);
    seeds_.push_back(seed);
    watch_seed_files();
    look_up();
    obs::log(obs::Level::info, "seeds_reloaded", {{"seed", seed}, {"by", "admin"}});
    done("");
  });
}

void SeedKeeper::log_failures(const net::Resolved& resolved) {
  std::map<std::string, std::string> now;
  for (const auto& failure : resolved.failures) now.emplace(failure.seed, failure.cause);
  // A DNS name often has no records until its first member is running, so errors only become warnings after
  // the startup period.
  const bool warned = std::exchange(logs_as_warning_, Clock::now() - started_ >= limits::start_max_wait);
  for (const auto& [seed, cause] : now) {
    const auto before = logged_errors_.find(seed);
    if (before != logged_errors_.end() && before->second == cause && warned == logs_as_warning_) continue;
    obs::log(logs_as_warning_ ? obs::Level::warn : obs::Level::info, "seed_unusable",
             {{"seed", seed},
              {"cause", cause},
              {"remedy", "check join.seeds; the lookup is retried automatically"}});
  }
  logged_errors_ = std::move(now);
}

}  // namespace ringside::control
