// Where a PostgreSQL server is, and what this process has learned about reaching it. All connections to the
// server share one endpoint, so that a failover or a refused login costs only one of them. Private to store/.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "daemon/store/store.hpp"

namespace ringside::store {

using PgSettings = std::map<std::string, std::string>;  // libpq's connection parameters, by keyword

// Parses a URL. Fails if libpq is not installed or might misread the URL. No error shows the password.
// Unless `writes`, a session that may only read is accepted too, and so is a standby if it is the only host.
[[nodiscard]] Answer<PgSettings> parse_url(const std::string& url, bool writes = true);

// All functions are thread-safe.
class PgEndpoint {
 public:
  explicit PgEndpoint(PgSettings settings, std::shared_ptr<Password> password = std::make_shared<Password>())
      : settings_(std::move(settings)), password_(std::move(password)) {}

  [[nodiscard]] const PgSettings& settings() const { return settings_; }
  [[nodiscard]] const std::shared_ptr<Password>& password() const { return password_; }
  // Returns the parameters for the next login, or the last refusal while the pause after it lasts. Of several
  // hosts, the one that is most likely to respond comes first.
  [[nodiscard]] Answer<PgSettings> next_login() const;
  void logged_in(const std::string& host, const std::string& port);
  void refused(const Failure&);  // pauses further logins, longer each time, unless a retry is likely to work
  void was_silent(const std::string& host, const std::string& port);

  // A connection that was opened in an earlier generation may lead to a former primary, and must be closed.
  [[nodiscard]] std::uint64_t generation() const { return generation_; }
  std::uint64_t next_generation() { return ++generation_; }
  // When any connection last completed a round trip.
  void note_answer(Instant now) { answered_at_ = now; }
  [[nodiscard]] Instant answered_at() const { return answered_at_; }

 private:
  [[nodiscard]] std::size_t index_of(const std::string& host, const std::string& port) const;

  const PgSettings settings_;
  const std::shared_ptr<Password> password_;
  std::atomic<std::uint64_t> generation_ = 0;
  std::atomic<Instant> answered_at_ = Instant::min();

  mutable std::mutex mutex_;
  std::size_t first_host_ = 0;  // index in the list of hosts, modulo its size
  Failure refusal_;
  Millis pause_{};
  Instant paused_until_{};
};

}  // namespace ringside::store
