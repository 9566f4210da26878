// Searches the rows that are waiting to be imported for a key. The searches run on a store thread.
#pragma once

#include <set>

#include "daemon/api/effects.hpp"
#include "daemon/enqueue/tables.hpp"
#include "daemon/messages/model/outbox.hpp"
#include "daemon/messages/staged_jobs.hpp"

namespace ringside::enqueue {

// Returns the job's `send` effect, or nullopt if ringside_send() can't have written the row.
[[nodiscard]] std::optional<api::Effect> effect_of(std::string_view key, const EnqueuedJob&);

// Implements messages::FindStagedJobs.
[[nodiscard]] store::Answer<messages::StagedSearch> find_named_jobs(store::Sql&, std::string_view key,
                                                                    std::string_view name,
                                                                    messages::StagedSearch::Depth);

// Which jobs a full outbox still accepts.
struct Openings {
  Openings(std::string_view key, const messages::OutboxPtr&, WallTime now);

  std::set<std::string> names;  // a job with one of these takes the place of another message
  // Jobs that are due by this time may use the outbox's reserve, because they will soon leave it again. It is nullopt
  // if the outbox already has enough work, since the rest of the reserve is for handlers.
  std::optional<WallTime> due_by;
};

// Returns jobs that the outbox accepts, and that may overtake the rows before them.
[[nodiscard]] store::Answer<EnqueuedJobs> read_overtaking_jobs(store::Sql&, std::string_view key, Openings);

}  // namespace ringside::enqueue
