#include "daemon/swim/dissemination.hpp"

#include <utility>

namespace ringside::swim {
namespace {

int ceil_log10(std::size_t number) {  // avoids floats, whose results differ between compilers
  int digits = 0;
  for (std::size_t power = 1; power < number; power *= 10) ++digits;
  return digits;
}

}  // namespace

bool Dissemination::set_limit(int factor, std::size_t pingable) {
  const int before = std::exchange(limit_, factor * ceil_log10(pingable + 1));
  return limit_ != before;
}

void Dissemination::record(ringpop::Change change) {
  std::string address = change.address;
  changes_.insert_or_assign(std::move(address), PendingChange{std::move(change), ++last_serial_});
}

void Dissemination::forget(std::string_view address) {
  const auto at = changes_.find(address);
  if (at != changes_.end()) changes_.erase(at);
}

std::vector<ringpop::Change> Dissemination::all() const {
  std::vector<ringpop::Change> changes;
  changes.reserve(changes_.size());
  for (const auto& [address, recorded] : changes_) changes.push_back(recorded.change);
  return changes;
}

void Dissemination::delivered(Mark mark) {
  for (auto at = changes_.begin(); at != changes_.end();)
    at = at->second.serial <= mark ? count_send(at) : std::next(at);
}

Dissemination::Batch Dissemination::answer_to(std::string_view requester,
                                              std::int64_t requester_incarnation) {
  Batch batch;
  batch.changes.reserve(changes_.size());
  for (auto at = changes_.begin(); at != changes_.end();) {
    const ringpop::Change& change = at->second.change;
    if (change.source == requester && change.source_incarnation == requester_incarnation) {
      ++batch.filtered;
      ++at;
    } else {
      batch.changes.push_back(change);
      at = count_send(at);
    }
  }
  return batch;
}

Dissemination::Changes::iterator Dissemination::count_send(Changes::iterator at) {
  return ++at->second.sends >= limit_ ? changes_.erase(at) : std::next(at);
}

}  // namespace ringside::swim
