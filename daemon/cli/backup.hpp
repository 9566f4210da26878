// Reading backups, and the commands that create and restore them (decisions/0099). All functions throw Stop
// on error.
//
// Stop is the exception that ends a command with an error message and an exit code.
#pragma once

#include <optional>

#include "daemon/cli/http_client.hpp"
#include "daemon/cli/state.hpp"

namespace ringside::cli {

inline constexpr int backup_page = 100;  // items per page of a listing

// A store opened read-only as a backup. Expired values are treated as missing.
class Backup {
 public:
  Backup(const Context&, const std::string& where);
  // Opens --from; nullopt without that flag.
  [[nodiscard]] static std::optional<Backup> of_flag(const Context&);

  [[nodiscard]] const std::string& app() const { return app_; }  // the app id; empty: unknown
  [[nodiscard]] WallTime now() const { return now_; }
  [[nodiscard]] keys::Row row(const std::string& key);
  void for_each_key(const std::string& prefix, const std::function<void(const store::ListedKey&)>& visit);

  // --- These give the same results as a node's API would.
  [[nodiscard]] std::string value(const std::string& key);
  [[nodiscard]] Json list_keys(const std::string& prefix, bool with_values);

  // For a feature that reads its own tables. Pass each result through checked().
  [[nodiscard]] store::Sql& sql() { return *store_; }
  // Unwraps the result of a read. Also calls connect(), which fails if the backup's file was overwritten
  // during the read.
  template <class T>
  T checked(store::Answer<T> result) {
    must(store_->connect());
    return must(std::move(result));
  }

 private:
  std::unique_ptr<store::Store> store_;
  std::string app_;
  WallTime now_;
};

// The node that `ringside state restore` writes to, through the public API like any other client.
class RestoreTarget {
 public:
  RestoreTarget(const Context&, std::string app);
  // Sends the request with the backup's app id, so that the node rejects a backup of a different app.
  HttpResponse call(HttpRequest);

 private:
  const Endpoint node_;
  const std::string app_;
  std::optional<Connection> connection_;
};

Run copy_store, restore_keys, renew_store;  // ringside state copy, restore and renew

}  // namespace ringside::cli
