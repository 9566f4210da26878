// Replaces std::stable_sort, whose temporary buffer in libstdc++ 12 is deprecated and fails to compile with
// clang. Equal elements keep their order, so the result is the same in every library.
#pragma once

#include <algorithm>
#include <iterator>
#include <list>
#include <vector>

namespace ringside {

// `before(a, b)`: whether a must come before b.
template <class T, class Before>
void stable_sort(std::vector<T>& elements, Before before) {
  if (std::ranges::is_sorted(elements, before)) return;
  std::list<T> sorted(std::make_move_iterator(elements.begin()), std::make_move_iterator(elements.end()));
  sorted.sort(before);
  std::ranges::move(sorted, elements.begin());
}

}  // namespace ringside
