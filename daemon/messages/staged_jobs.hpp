// Another feature may keep jobs in the store before it moves them into their receiver's outbox. These are *staged*
// jobs. Their senders consider them sent, so cancelling by name has to find them too.
#pragma once

#include <functional>
#include <optional>

#include "daemon/keys/part_type.hpp"
#include "daemon/store/part_tables.hpp"

namespace ringside::messages {

// Some staged jobs of one key, as they were read from the store.
struct StagedJobs {
  // Each commit that removes staged jobs gives the key a new version of them, which `version_in` returns.
  keys::Version version;
  keys::Version (*version_in)(const keys::Parts&);
  // Adds the operation that deletes the jobs. It is stale unless the key still has `version`.
  std::function<void(keys::Operations&)> add_removal;
};

// Returns the key's staged jobs with this name, or nullopt if there are none. Called on a store thread.
using FindStagedJobs = store::Answer<std::optional<StagedJobs>> (*)(store::Sql&, std::string_view key,
                                                                    std::string_view name);

}  // namespace ringside::messages
