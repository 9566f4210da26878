// Owns objects that ask for their own removal, such as connections. They are listed in the order of their arrival. An
// order by address would differ between runs, and the simulator could not repeat a seed.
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
    places_.emplace(&added, objects_.insert(objects_.end(), std::move(object)));
    return added;
  }
  // Returns null if the object is not here.
  [[nodiscard]] std::unique_ptr<T> take(const T& object) {
    const auto place = places_.extract(&object);
    if (!place) return nullptr;
    auto taken = std::move(*place.mapped());
    objects_.erase(place.mapped());
    return taken;
  }

  // For a loop that may add or remove objects.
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
  std::unordered_map<const T*, typename List::iterator> places_;
  List objects_;
};

}  // namespace ringside::net
