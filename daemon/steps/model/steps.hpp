// A step is a part of a job's handler whose result is recorded as soon as it exists, so that a retry of the job
// doesn't run it again (decisions/0125). The results belong to the key that handles the job, and are deleted by
// the commit that completes it. Pure: no clock, I/O or threads.
#pragma once

#include <map>

#include "daemon/keys/part_type.hpp"
#include "daemon/steps/limits.hpp"

namespace ringside::steps {

// The operation of this feature, which records one result.
struct Step {
  keys::RepeatId job;  // the id of the job's message
  std::string name;
  keys::ValuePtr result;
};

// The part of a key's row. The results themselves stay in the store.
struct Steps final : keys::Part {
  struct Unstored {
    keys::Version version;  // the row's version that has this change
    WallTime time;
    Step step;  // without a result: deletes all steps of the job
    std::size_t deleted_bytes = 0;
  };

  struct Usage {
    std::size_t steps = 0, bytes = 0;
  };

  std::map<keys::RepeatId, Usage> counts;  // what each job has recorded
  bool has_uncounted_jobs = false;         // more jobs have steps than limits::counted_jobs
  std::vector<Unstored> unstored;          // the changes that the store hasn't confirmed, oldest first

  [[nodiscard]] bool has_steps() const { return !counts.empty() || has_uncounted_jobs; }
  [[nodiscard]] std::size_t cached_bytes() const override;
  [[nodiscard]] std::size_t write_overhead() const override;
  [[nodiscard]] keys::PartPtr trimmed(const keys::Parts&, keys::Version) const override;
};
using StepsPtr = boost::intrusive_ptr<const Steps>;  // null: the key has no steps

// Whether this step keeps its job within limits::job_steps and limits::job_step_bytes.
[[nodiscard]] bool has_room(const keys::Parts&, const Step&);

class StepsType final : public keys::PartType {
 public:
  StepsType() : PartType(type_tag<Steps>) {}

  [[nodiscard]] bool apply(keys::Draft&) const override;
  // A step is never part of a turn's transaction, so it doesn't count towards a turn's limits.
  [[nodiscard]] std::string add_usage(keys::TurnUsage&, const keys::Operations&) const override { return {}; }
};

}  // namespace ringside::steps
