// Takes over what an installation of Dapr has of an app's actors. The sources are rows of its state store and, for reminders,
// keys of its scheduler's etcd. Pure; daemon/cli/state_import.cpp reads them.
//
//   APP||TYPE||ID||KEY                               a value of the state
//   dapr/jobs/actorreminder||SPACE||TYPE||ID||NAME   a reminder (go-etcd-cron, stored.Job)
//   dapr/counters/...                                how often it has called (stored.Counter)
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>

#include "daemon/base/time.hpp"
#include "daemon/dapr/document.hpp"

namespace ringside::dapr {

inline constexpr std::string_view jobs_prefix = "dapr/jobs/actorreminder||";
inline constexpr std::string_view counters_prefix = "dapr/counters/actorreminder||";

class Import {
 public:
  Import(std::string app, WallTime now) : app_(std::move(app)), now_(now) {}

  void add_row(std::string_view key, std::string value, WallTime expires);
  // A key of etcd and its value. The counters must come before the jobs.
  void add_key(std::string_view key, std::string_view value);

  [[nodiscard]] const std::map<std::string, Document>& documents() const {
    return documents_;
  }  // by ringside's keys
  struct Counts {
    std::size_t values = 0, reminders = 0;
    std::size_t expired = 0;        // values and reminders that are over
    std::size_t of_no_actor = 0;    // rows of the app that are no actor's
    std::size_t old_reminders = 0;  // rows with reminders as Dapr kept them before 1.15
    std::size_t unreadable = 0;
  };
  [[nodiscard]] const Counts& counts() const { return counts_; }

 private:
  void add_job(std::string_view name, std::string_view value);

  std::string app_;
  WallTime now_;
  std::map<std::string, Document> documents_;
  struct Counter {
    int calls = 0;
    WallTime last{};
  };
  std::map<std::string, Counter, std::less<>> counters_;
  Counts counts_;
};

}  // namespace ringside::dapr
