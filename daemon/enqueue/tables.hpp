// The table ringside_enqueued, which holds the jobs that apps have enqueued with SQL until they are imported into
// their keys' outboxes. A slice is one of the fixed ranges of key hashes by which rows are indexed.
#pragma once

#include <limits>

#include "daemon/enqueue/model/imports.hpp"
#include "daemon/store/part_tables.hpp"

namespace ringside::enqueue {

[[nodiscard]] const store::PartTables& tables();

struct EnqueuedJob {
  std::int64_t number;
  WallTime sent_at;
  std::string effect;  // the JSON of a `send` effect, without its body
  std::string body;
};

struct EnqueuedJobs {
  keys::Version last_import{};      // the key's LastImport::version, from the same snapshot as the jobs
  std::vector<EnqueuedJob> jobs{};  // in the order of their calls
  bool may_have_more = false;
};
// Reads the key's first jobs, within limits::import_jobs and limits::import_bytes.
[[nodiscard]] store::Answer<EnqueuedJobs> read_jobs(store::Sql&, std::string_view key);

struct NumberRange {
  std::int64_t first = std::numeric_limits<std::int64_t>::min(),
               last = std::numeric_limits<std::int64_t>::max();
};
// Visits up to `limit` of the key's jobs in the order of their calls, without their bodies. If there are
// any, returns the key's LastImport::version from the same snapshot.
[[nodiscard]] store::Answer<keys::Version> scan_jobs(store::Sql&, std::string_view key, NumberRange,
                                                     std::size_t limit,
                                                     const std::function<void(EnqueuedJob)>& visit);
// Reads the bodies of jobs that scan_jobs() has found. Drops the last jobs if they exceed the limits of read_jobs().
[[nodiscard]] store::Answer<void> read_bodies(store::Sql&, std::string_view key, std::vector<EnqueuedJob>&);

// Lists the keys in these slices that have jobs and come after `after`, in the order of the store. The cost of a
// page doesn't depend on how many jobs a key has.
[[nodiscard]] store::Answer<store::Page<std::string>> keys_with_jobs(store::Sql&, const ring::Slices&,
                                                                     std::string_view after);

}  // namespace ringside::enqueue
