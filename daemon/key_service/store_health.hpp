// Tracks the health of the store's threads, and reports it to the log, the metrics and the control plane. All
// functions are thread-safe.
//
// Server 0 is the store's main database server, and any others are Citus workers.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <mutex>
#include <span>

#include "daemon/obs/catalog.hpp"
#include "daemon/obs/log_throttle.hpp"
#include "daemon/store/store.hpp"

namespace ringside::keys {

// The three threads for each server. Each has its own connection and can fail independently, for example if a
// privilege is missing.
enum class Role : std::uint8_t { reader, writer, maintainer };
inline constexpr std::array roles{Role::reader, Role::writer, Role::maintainer};
static_assert(roles.size() == store::connections_per_server);

class StoreHealth {
 public:
  using Warnings = std::vector<std::pair<std::string, std::string>>;  // each as a code and a sentence

  struct Report {
    // The store's id. Empty until all threads of server 0 have been healthy at the same time.
    std::string id{};
    std::string trouble{};  // why a server is failing; empty if all are healthy
    // Server 0 has run out of connections. It may still work for other members, so they should serve the
    // keys.
    bool lacks_connections = false;
    Warnings warnings{};  // shown by `ringside status`

    friend bool operator==(const Report&, const Report&) = default;
  };
  // `on_change` is called on any thread, and must not call this object.
  StoreHealth(obs::StateMetrics& metrics, std::function<void(const Report&)> on_change)
      : metrics_(metrics), on_change_(std::move(on_change)) {}

  void works(ServerId, Role, const std::string& store_id);  // records a success of the server's thread
  void failed(ServerId, Role, const store::Failure&);
  void read_failed(const std::string& key, const store::Failure&);  // one key failed on a healthy server
  void set_layout(const store::Layout*);                            // null: there is only server 0
  // Logs the warning unless it repeats the server's previous warning.
  void warn(ServerId, const std::string& warning);
  void set_clock_offset(Millis);  // the store's clock minus this host's
  // Replaces the warnings that `ringside status` shows for one feature.
  void set_warnings(std::string_view feature, Warnings);

  void count_reads(std::size_t rows);
  void count_writes(std::span<const Write>, std::span<const Written>, Duration took);
  void report(std::span<const Loss>);  // logs confirmed changes that the store has lost

  [[nodiscard]] std::string trouble(ServerId) const;  // why the server is failing; empty if healthy
  // The cause of the latest read_failed() if that was for this key; otherwise empty.
  [[nodiscard]] std::string read_failure(std::string_view key) const;

 private:
  struct ThreadHealth {
    bool has_worked = false;
    std::optional<store::Failure> failure{};  // cleared by the next success
  };
  struct ServerHealth {
    std::array<ThreadHealth, roles.size()> threads{};
    std::string address{}, warning{};

    [[nodiscard]] std::string trouble() const;
  };

  void publish_report(const std::string& store_id);

  obs::StateMetrics& metrics_;
  const std::function<void(const Report&)> on_change_;

  mutable std::mutex mutex_;  // also guards the metrics, which allow only one writer at a time
  std::array<ServerHealth, most_servers> servers_;
  Report report_;
  std::map<std::string, Warnings> warnings_;  // by feature
  bool clock_differs_ = false;
  std::string unreadable_key_, unreadable_cause_;
  obs::LogThrottle row_failure_log_, read_failure_log_;
};

}  // namespace ringside::keys
