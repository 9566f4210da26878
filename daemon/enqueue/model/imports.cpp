#include "daemon/enqueue/model/imports.hpp"

#include "daemon/base/assert.hpp"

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
  RINGSIDE_ASSERT(imports.size() <= 1);
  if (draft.commit == nullptr || (imports.empty() && !draft.commit->change.erases)) return true;
  if (!imports.empty() && imports.front().read_at != last_import(draft.before)) return false;
  draft.set(LastImportPtr(new LastImport(
      draft.version, imports.empty() ? std::vector<std::int64_t>() : imports.front().numbers)));
  return true;
}

}  // namespace ringside::enqueue
