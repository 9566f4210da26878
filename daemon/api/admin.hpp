// Admin commands: API requests that the control thread executes. The route's handler validates the request
// and returns a function (api::Command). The worker posts that function to the control thread, which calls it
// with its Admin and posts the reply back.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/api/api.hpp"
#include "daemon/base/faults.hpp"
#include "daemon/base/result.hpp"
#include "daemon/base/time.hpp"
#include "daemon/config/config.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/obs/turn_details.hpp"

namespace ringside::api {

// A command that lists or changes the cluster keys, the secrets that members share (keyring.hpp).
struct KeyringCommand {
  enum class Kind : std::uint8_t {
    list,
    install,  // the key is accepted from now on
    use,      // the key is used for outgoing connections from now on
    remove,   // the key is no longer accepted
  };
  Kind kind = Kind::list;
  std::string id{};   // the key's id; for Kind::use and Kind::remove
  std::string key{};  // for install, in `ringside keygen` format; secret: never logged or returned
};

// A change of this node's labels and weight. Omitted values are unchanged.
struct SelfPatch {
  bool without_labels = false;  // removes all existing labels before `labels` is applied
  std::vector<std::pair<std::string, std::optional<std::string>>> labels{};  // no value: removes the label
  std::optional<int> weight{};
};

// The body of PUT /v1/app, which an app sends to register itself. Omitted settings keep their configured
// values.
struct AppOverrides {
  std::string id{};
  std::vector<std::pair<std::string, std::string>> settings{};  // option name ("app.address") and value text
};

// The running daemon's configuration, including the secrets read from the files that it names. Only the
// control thread may use this interface.
class Configuration {
 public:
  // Rereads the file, environment and flags. `by` names the signal or request that triggered the reload, for
  // the log.
  virtual void reload(std::string by, Reply) = 0;
  // Sets the log level until the next reload or restart.
  [[nodiscard]] virtual Response set_log_level(obs::Level) = 0;
  // Returns the configured app settings, overridden by the given ones. Each error is one line.
  [[nodiscard]] virtual Result<config::AppSettings, std::vector<std::string>> read_app(
      const AppOverrides&) const = 0;
  // The result of change_keys(): the ids of this member's cluster keys, once the change is on disk. Outgoing
  // connections use the first key. The error is one sentence and means that nothing was changed.
  using KeyIds = Result<std::vector<std::string>, std::string>;
  virtual void change_keys(const KeyringCommand&, std::function<void(KeyIds)>) = 0;

 protected:
  ~Configuration() = default;
};

// The operations available to admin commands. Called on the control thread.
class Admin {
 public:
  virtual Configuration& configuration() = 0;

  // Starts to drain this node: it leaves the ring and finishes its requests. Without `timeout`, the option
  // drain.timeout applies.
  [[nodiscard]] virtual Response start_drain(std::optional<Millis> timeout) = 0;
  [[nodiscard]] virtual Response cancel_drain() = 0;
  // Drains this node, and then exits the process.
  [[nodiscard]] virtual Response leave(std::optional<Millis> timeout) = 0;

  // Removes the member with the address `member` from the cluster.
  [[nodiscard]] virtual Response evict(const std::string& member) = 0;
  // Turns the faulty members into tombstones, the entries that mark a member as removed.
  [[nodiscard]] virtual Response reap() = 0;
  // Tries to merge a partitioned cluster.
  virtual void heal(Reply) = 0;
  // Joins the cluster of `peers`, which are written like the items of join.seeds.
  virtual void join(const std::vector<std::string>& peers, Reply) = 0;
  // These commands query the other members. In order, they serve GET /v1/partitions, /v1/cluster,
  // /v1/owners/{key}, /v1/keys/{key}, /v1/failed-turns and /v1/lookup/{key}?at=, and the /v1/keyring endpoints.
  virtual void find_partitions(Reply) = 0;
  virtual void report_cluster(Reply) = 0;
  virtual void ask_owners(const std::string& key, Reply) = 0;
  virtual void inspect_key(const std::string& key, bool with_details, Reply) = 0;
  virtual void list_failed_turns(Reply) = 0;
  virtual void find_past_owner(const std::string& key, WallTime at, Reply) = 0;
  virtual void change_keyring(const KeyringCommand&, Reply) = 0;
  // Removes the details of these keys' recent turns from all members that respond. Part of erasing a key.
  virtual void erase_turn_details(const obs::ErasedKeys&, Reply) = 0;

  [[nodiscard]] virtual Response change_self(const SelfPatch&) = 0;
  [[nodiscard]] virtual Response register_app(const AppOverrides&) = 0;
  [[nodiscard]] virtual Response unregister_app() = 0;
  // For tests: injects a fault into traffic to the address `peer`, or removes the fault if given nullopt. The
  // peer "*" sets the default for all peers.
  [[nodiscard]] virtual Response set_fault(const std::string& peer, const std::optional<Fault>&) = 0;

 protected:
  ~Admin() = default;
};

}  // namespace ringside::api
