// Stores the results of steps in the table ringside_steps.
#pragma once

#include "daemon/steps/model/steps.hpp"
#include "daemon/store/part_tables.hpp"

namespace ringside::steps {

[[nodiscard]] const store::PartTables& tables();

// Returns the step's recorded result, or null if it has none. Blocks, so call it on a store thread.
[[nodiscard]] store::Answer<keys::ValuePtr> read_result(store::Sql&, std::string_view key, const Step&);

struct ListedStep {
  std::string name;
  std::int64_t bytes;  // the size of the result
  WallTime recorded;
};
// Returns the job's steps in the order in which they were recorded. Blocks too.
[[nodiscard]] store::Answer<std::vector<ListedStep>> list_steps(store::Sql&, std::string_view key,
                                                                keys::RepeatId job);

}  // namespace ringside::steps
