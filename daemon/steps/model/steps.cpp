#include "daemon/steps/model/steps.hpp"

#include <algorithm>

namespace ringside::steps {
namespace {

constexpr std::size_t count_bytes = 64;  // roughly a node of Steps::counts

// The id of the job that this commit completes; zero: none. A job that the key has sent to itself is removed in
// the same commit, and any other leaves a stored response.
keys::RepeatId completed_job(const keys::Commit& commit) {
  if (commit.change.delivered) return commit.change.delivered;
  return commit.request.is_delivery && commit.change.response ? commit.request.repeat : keys::RepeatId();
}

}  // namespace

std::size_t Steps::cached_bytes() const {
  std::size_t bytes = sizeof(*this) + counts.size() * count_bytes;
  for (const auto& [version, time, step, deleted_bytes] : unstored)
    bytes += sizeof(Unstored) + step.name.size() + (step.result ? step.result->bytes().size() : 0);
  return bytes;
}

std::size_t Steps::write_overhead() const {
  std::size_t bytes = 0;
  for (const Unstored& each : unstored) bytes += each.deleted_bytes;
  return bytes;
}

keys::PartPtr Steps::trimmed(const keys::Parts&, keys::Version confirmed) const {
  if (unstored.empty() || unstored.front().version > confirmed) return this;
  boost::intrusive_ptr<Steps> rest(new Steps(*this));
  std::erase_if(rest->unstored, [confirmed](const Unstored& each) { return each.version <= confirmed; });
  return rest->has_steps() || !rest->unstored.empty() ? rest : nullptr;
}

bool has_room(const keys::Parts& parts, const Step& step) {
  const StepsPtr steps = parts.get<Steps>();
  if (!steps || !steps->counts.contains(step.job)) return true;
  const Steps::Usage used = steps->counts.at(step.job);
  return used.steps < limits::job_steps && used.bytes + step.result->bytes().size() <= limits::job_step_bytes;
}

bool StepsType::apply(keys::Draft& draft) const {
  if (draft.commit == nullptr) return true;
  const auto recorded = draft.operations.of<Step>();
  const StepsPtr before = draft.parts.get<Steps>();
  const keys::RepeatId completed = before ? completed_job(*draft.commit) : keys::RepeatId();
  const bool deletes = completed && (before->has_uncounted_jobs || before->counts.contains(completed));
  if (recorded.empty() && !deletes) return true;

  boost::intrusive_ptr<Steps> after(before ? new Steps(*before) : new Steps);
  for (const Step& step : recorded) {
    if (after->counts.size() >= limits::counted_jobs && !after->counts.contains(step.job)) {
      after->counts.erase(after->counts.begin());  // ids begin with a time, so this is the oldest job
      after->has_uncounted_jobs = true;
    }
    Steps::Usage& used = after->counts[step.job];
    used = {used.steps + 1, used.bytes + step.result->bytes().size()};
    after->unstored.push_back({draft.version, draft.now, step});
  }
  if (deletes) {
    after->unstored.push_back(
        {draft.version, draft.now, {completed, {}, nullptr}, after->counts[completed].bytes});
    after->counts.erase(completed);
  }
  draft.set(StepsPtr(after));
  return true;
}

}  // namespace ringside::steps
