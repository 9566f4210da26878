// std::stable_sort without its temporary buffer: that of libstdc++ 12 is deprecated, and clang refuses to
// compile it. Equal elements keep their order, so the result is the same in every library.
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
