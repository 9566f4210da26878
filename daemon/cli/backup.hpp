// The commands for backups (decisions/0099). All functions throw Stop on error.
#pragma once

#include <optional>

#include "daemon/cli/state.hpp"

namespace ringside::cli {

// A store that is only read. What has expired counts as missing.
class Backup {
 public:
  Backup(const Context&, const std::string& where);
  [[nodiscard]] static std::optional<Backup> of_flag(const Context&);  // --from; nullopt: there is none

  [[nodiscard]] const std::string& app() const { return app_; }  // empty: unknown
  [[nodiscard]] WallTime now() const { return now_; }
  [[nodiscard]] keys::Row row(const std::string& key);  // with only a value and streams
  void for_each_key(const std::string& prefix, const std::function<void(const store::Listed&)>& visit);
  // Passes on the stream's bytes from `from` on. Each piece ends between two appends.
  void for_each_piece(const std::string& key, const keys::Stream&, std::int64_t from,
                      const std::function<void(std::string_view)>& take);

  // --- as the API of a node would answer
  [[nodiscard]] std::string value(const std::string& key);
  [[nodiscard]] Json list_keys(const std::string& prefix, bool with_values);
  [[nodiscard]] Json list_streams(const std::string& key);  // an empty key: of all keys
  void print_stream(std::ostream&, const std::string& key, const std::string& name,
                    const std::string& offset);

 private:
  // connect() fails if a file has been overwritten during the read.
  template <class T>
  T checked(store::Answer<T> result) {
    must(store_->connect());
    return must(std::move(result));
  }

  std::unique_ptr<store::Store> store_;
  std::string app_;
  WallTime now_;
};

Run copy_store, restore_keys, renew_store;  // ringside state copy, restore and renew

}  // namespace ringside::cli
