// Converts an app's actors from a Dapr installation. The input consists of the rows of Dapr's state store
// and, for reminders, the keys in its scheduler's etcd. This class does no I/O; commands/state_import.cpp
// reads the sources. These are the keys that Dapr uses:
//
//   APP||TYPE||ID||KEY                               one value of an actor's state
//   dapr/jobs/actorreminder||SPACE||TYPE||ID||NAME   a reminder (go-etcd-cron, stored.Job)
//   dapr/counters/...                                how often a reminder has fired (stored.Counter)
//   dapr/jobs/...                                    other jobs, which ringside does not run
//   actors||TYPE...                                  rows with lists of reminders, from Dapr before 1.15
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "daemon/base/time.hpp"
#include "daemon/dapr/document.hpp"

namespace ringside::dapr {

inline constexpr std::string_view all_jobs_prefix = "dapr/jobs/";
inline constexpr std::string_view jobs_prefix = "dapr/jobs/actorreminder||";
inline constexpr std::string_view counters_prefix = "dapr/counters/actorreminder||";

class Import {
 public:
  Import(std::string app, WallTime now) : app_(std::move(app)), now_(now) {}

  // Adds a row of Dapr's state store. If `expires` is the epoch, the row never expires.
  void add_row(std::string_view key, std::string value, WallTime expires);
  // Adds a key and value of the scheduler's etcd. Add all counters first, because a job looks up its counter.
  void add_key(std::string_view key, std::string_view value);
  // Adds a line to problems(). `subject` is usually a Dapr key. `text` must not quote the key's value.
  void add_problem(std::string_view subject, std::string_view text);
  // Runs the checks that need the complete data, so call it after adding all input. `value_max` is the value
  // of state.value_max, in bytes.
  void finish(std::int64_t value_max);

  // The imported actors, by their ringside keys.
  [[nodiscard]] const std::map<std::string, Document>& documents() const { return documents_; }
  struct Counts {
    std::size_t values = 0, reminders = 0;
    std::size_t expired = 0;  // values and reminders left out because they have expired or finished
  };
  [[nodiscard]] Counts counts() const;
  // One line for each item that is not imported or will not work afterwards.
  [[nodiscard]] const std::set<std::string>& problems() const { return problems_; }

 private:
  struct Counter {
    std::int64_t job = 0;  // the scheduler's "partition id" of the job whose calls are counted
    int calls = 0;
    WallTime last{};
  };
  struct ActorItem {
    std::string key, name;  // ringside's key of the actor, and the name of its value or reminder
  };

  [[nodiscard]] std::optional<ActorItem> parse_actor_item(std::string_view subject, std::string_view text);
  void add_old_reminders(std::string_view key, std::string_view value);
  void add_counter(std::string_view name, std::string_view value);
  void add_job(std::string_view key, std::string_view value);

  std::string app_;
  WallTime now_;
  std::map<std::string, Document> documents_;
  std::map<std::string, std::optional<Counter>, std::less<>> counters_;  // by job name; nullopt: unreadable
  // The reminders of all apps, as TYPE||ID||NAME. scheduler_reminders_ lists those found in the scheduler,
  // and old_reminders_ those that Dapr kept in the state store before 1.15.
  std::set<std::string> scheduler_reminders_, old_reminders_;
  std::set<std::string> namespaces_;  // namespaces of the app's reminders
  std::size_t expired_count_ = 0;
  std::set<std::string> problems_;
};

}  // namespace ringside::dapr
