#include "daemon/enqueue/model/imports.hpp"

#include <algorithm>

namespace ringside::enqueue {

std::size_t LastImport::cached_bytes() const {
  return sizeof(*this) + unstored.size() * sizeof(std::int64_t);
}

keys::PartPtr LastImport::trimmed(const keys::Parts&, keys::Version stored) const {
  return unstored.empty() || stored < version ? this : new LastImport(version, {});
}

keys::Version last_import(const keys::Parts& parts) {
  const LastImportPtr last = parts.get<LastImport>();
  return last ? last->version : keys::Version();
}

// The store deletes a key's enqueued rows when the key is erased, so an erasure counts as an import.
bool ImportType::apply(keys::Draft& draft) const {
  const auto imports = draft.operations.of<Import>();
  if (draft.commit == nullptr || (imports.empty() && !draft.commit->change.erases)) return true;
  std::vector<std::int64_t> numbers;
  for (const Import& each : imports) {  // a turn can cancel several times
    const keys::TurnQueue::Running& turn = draft.commit->request;
    if (turn.has_erased() && each.read_at == last_import(turn.erased_parts)) continue;  // the rows are gone
    if (each.read_at != last_import(draft.before)) return false;
    numbers.insert(numbers.end(), each.numbers.begin(), each.numbers.end());
  }
  std::ranges::sort(numbers);
  draft.set(LastImportPtr(new LastImport(draft.version, std::move(numbers))));
  return true;
}

}  // namespace ringside::enqueue
