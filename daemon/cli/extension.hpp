// What a feature (such as messages or streams) adds to the command line: its own commands, and its share of
// `inspect` and `state restore`.
#pragma once

#include <span>
#include <string>

#include "daemon/base/type_tag.hpp"
#include "daemon/cli/output.hpp"
#include "daemon/keys/row.hpp"

namespace ringside::cli {

class Backup;
class RestoreTarget;

// A section of `ringside inspect`, which shows the first page of one of the feature's lists.
struct InspectedList {
  const char* name;        // the JSON array in the response, and the section's heading
  std::string_view query;  // the target to GET, to which the percent-encoded key is appended
  std::string (*render)(const Json& items);
};

// `ringside state restore` puts single keys back into a running cluster, so it has to go through the
// feature's API. (`state copy` restores a whole store, and needs nothing from a feature except its tables.)
struct RestoredPart {
  TypeTag part;  // identifies the type of the data (keys::Part) that the feature keeps for a key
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
