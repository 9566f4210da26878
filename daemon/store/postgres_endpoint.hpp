// The address of a PostgreSQL server, and what this process has learned about reaching it. All connections to
// the server share one endpoint, so only one of them has to pay for discovering a failover or a refused
// login. Private to store/.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "daemon/store/store.hpp"

namespace ringside::store {

using PgSettings = std::map<std::string, std::string>;  // libpq's connection parameters, by keyword

// Parses a connection URL. Fails if libpq is not installed or might misread the URL. Errors never include the
// password. If `writes` is false, the settings also accept a read-only session, and a standby if it is the
// only host.
[[nodiscard]] Answer<PgSettings> parse_url(const std::string& url, bool writes = true);

// All functions are thread-safe.
class PgEndpoint {
 public:
  explicit PgEndpoint(PgSettings settings, std::shared_ptr<Password> password = std::make_shared<Password>())
      : settings_(std::move(settings)), password_(std::move(password)) {}

  [[nodiscard]] const PgSettings& settings() const { return settings_; }
  [[nodiscard]] const std::shared_ptr<Password>& password() const { return password_; }
  // Returns the parameters for the next login, with the host that is most likely to respond listed first.
  // During the backoff after a refused login, returns that refusal instead.
  [[nodiscard]] Answer<PgSettings> next_login() const;
  // Makes the next login start with this host, and resets the backoff.
  void record_login(const std::string& host, const std::string& port);
  // Starts an exponential backoff for further logins, unless the failure is transient.
  void record_refused_login(const Failure&);
  // Makes the next login start with the host after this one.
  void record_silent_host(const std::string& host, const std::string& port);

  // A connection opened in an earlier generation may point to a former primary, and must be closed. This
  // counter is unrelated to keys::Generation, which changes when the store is restored.
  [[nodiscard]] std::uint64_t generation() const { return generation_; }
  std::uint64_t next_generation() { return ++generation_; }
  // When any connection last completed a round trip.
  void record_round_trip(Instant now) { last_round_trip_ = now; }
  [[nodiscard]] Instant last_round_trip() const { return last_round_trip_; }

 private:
  [[nodiscard]] std::size_t index_of_host(const std::string& host, const std::string& port) const;

  const PgSettings settings_;
  const std::shared_ptr<Password> password_;
  std::atomic<std::uint64_t> generation_ = 0;
  std::atomic<Instant> last_round_trip_ = Instant::min();

  mutable std::mutex mutex_;
  std::size_t first_host_ = 0;  // index in the list of hosts, modulo its size
  Failure refusal_;
  Millis login_backoff_{};  // the current backoff after a refused login
  Instant backoff_ends_at_{};
};

}  // namespace ringside::store
