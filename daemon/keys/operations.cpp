#include "daemon/keys/operations.hpp"

#include <utility>

namespace ringside::keys {

void Operations::link(std::unique_ptr<List> list) {
  list->next = std::move(first_);
  first_ = std::move(list);
}

void Operations::append(Operations later) {
  while (std::unique_ptr<List> list = std::move(later.first_)) {
    later.first_ = std::move(list->next);
    if (List* const own = find(list->type))
      own->append(*list);
    else
      link(std::move(list));
  }
}

}  // namespace ringside::keys
