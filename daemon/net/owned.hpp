// A container that owns objects which ask for their own removal, such as connections. It iterates in
// insertion order, because an order by memory address would differ between runs, and the simulator could then
// not reproduce a run from its seed.
#pragma once

#include <list>
#include <memory>
#include <unordered_map>
#include <vector>

namespace ringside::net {

template <class T>
class Owned {
 public:
  T& add(std::unique_ptr<T> object) {
    T& added = *object;
    positions_.emplace(&added, objects_.insert(objects_.end(), std::move(object)));
    return added;
  }
  // Removes the object and returns ownership of it, or returns null if it is not in the container.
  [[nodiscard]] std::unique_ptr<T> take(const T& object) {
    const auto place = positions_.extract(&object);
    if (!place) return nullptr;
    auto taken = std::move(*place.mapped());
    objects_.erase(place.mapped());
    return taken;
  }

  // Returns a copy of the list, for loops that may add or remove objects.
  [[nodiscard]] std::vector<T*> snapshot() const {
    std::vector<T*> all;
    for (const auto& object : objects_) all.push_back(object.get());
    return all;
  }
  [[nodiscard]] auto begin() const { return objects_.begin(); }
  [[nodiscard]] auto end() const { return objects_.end(); }
  [[nodiscard]] std::size_t size() const { return objects_.size(); }
  [[nodiscard]] bool empty() const { return objects_.empty(); }

 private:
  using List = std::list<std::unique_ptr<T>>;
  std::unordered_map<const T*, typename List::iterator> positions_;
  List objects_;
};

}  // namespace ringside::net
