#include "daemon/keys/operations.hpp"

#include <utility>

namespace ringside::keys {

void Operations::prepend_list(std::unique_ptr<List> list) {
  list->next = std::move(first_list_);
  first_list_ = std::move(list);
}

void Operations::append(Operations later) {
  while (std::unique_ptr<List> list = std::move(later.first_list_)) {
    later.first_list_ = std::move(list->next);
    if (List* const existing = find(list->type))
      existing->append(*list);
    else
      prepend_list(std::move(list));
  }
}

}  // namespace ringside::keys
