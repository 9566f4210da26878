// A *part* is the data that one feature keeps in a key's row.
#include "daemon/keys/part.hpp"

#include <memory>

namespace ringside::keys {

void Parts::set(TypeTag type, PartPtr part) {
  if (find(type) == part.get()) return;
  auto next = std::make_unique<List>();
  for (const Entry& each : entries())
    if (each.type != type) next->entries.push_back(each);
  if (part) next->entries.push_back({type, std::move(part)});
  list_ = next->entries.empty() ? nullptr : next.release();
}

std::size_t Parts::cached_bytes() const {
  std::size_t sum = list_ ? sizeof(List) : 0;
  for (const Entry& each : entries()) sum += each.part->cached_bytes();
  return sum;
}

std::int64_t Parts::undelivered() const {
  std::int64_t sum = 0;
  for (const Entry& each : entries()) sum += each.part->undelivered();
  return sum;
}

Parts Parts::trimmed(const Parts& stored, Version version) const {
  Parts result = *this;
  for (const Entry& each : entries()) result.set(each.type, each.part->trimmed(stored, version));
  return result;
}

}  // namespace ringside::keys
