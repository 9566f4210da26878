// What a feature (such as messages or streams) adds to the command line: its own commands, and its share of
// `inspect` and `state restore`.
#pragma once

#include <span>
#include <string>

#include "daemon/cli/output.hpp"
#include "daemon/keys/row.hpp"

namespace ringside::cli {

class Backup;
class RestoreTarget;

// A section of `ringside inspect`, which shows the first page of one of the feature's lists.
struct InspectedList {
  const char* name;          // the JSON array in the response, and the section's heading
  std::string_view target;   // what to GET; {key} stands for the percent-encoded key
  std::string_view command;  // the command that lists all pages when it's given the key, such as "stream ls"
  std::string (*render)(const Json& items);
};

// `ringside state restore` puts single keys back into a running cluster, so it has to go through the
// feature's API. (`state copy` restores a whole store, and needs nothing from a feature except its tables.)
struct RestoredPart {
  // Whether the backup has any of the feature's data for the key, whose row in the backup is `row`.
  bool (*has_data)(Backup&, const std::string& key, const keys::Row& row);
  // Makes the key's live data equal to that in `row`, which may have none. Throws Stop on error.
  void (*restore)(Backup&, RestoreTarget&, const std::string& key, const keys::Row& row);
};

// All of one feature's additions.
struct Extension {
  std::span<const Command> commands{};
  std::span<const InspectedList> inspected{};
  std::span<const RestoredPart> restored{};
};

}  // namespace ringside::cli
