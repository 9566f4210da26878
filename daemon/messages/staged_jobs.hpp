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

struct StagedSearch {
  enum class Depth : std::uint8_t {
    quick,  // takes a few milliseconds at most, and gives up if the key has a backlog
    full,   // only gives up if there are more jobs with the name than one commit can delete
  };

  bool has_given_up = false;
  std::optional<StagedJobs> found{};  // nullopt: there are none
};

// Looks for the key's staged jobs with this name. Called on a store thread.
using FindStagedJobs = store::Answer<StagedSearch> (*)(store::Sql&, std::string_view key,
                                                       std::string_view name, StagedSearch::Depth);

}  // namespace ringside::messages
