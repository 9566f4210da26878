// An *operation* is one thing that a request does to a part of its key (the data that one feature keeps
// there), such as appending to it. Each feature defines a plain struct or variant for its operations. API
// calls and effects (instructions in the app's response) both parse into that type, and the feature's
// PartType applies it (part_type.hpp). Pure.
#pragma once

#include <memory>
#include <span>
#include <vector>

#include "daemon/base/type_tag.hpp"

namespace ringside::keys {

// The operations of one change. Those of the same type keep their order. There is no order between types,
// because each feature applies all of its operations at once.
class Operations {
 public:
  Operations() = default;
  Operations(const Operations& other)
      : first_list_(other.first_list_ ? other.first_list_->copy() : nullptr) {}
  Operations(Operations&&) = default;
  Operations& operator=(Operations other) {
    first_list_ = std::move(other.first_list_);
    return *this;
  }

  // Returns the operations of type T. The span is valid until operations are added.
  template <class T>
  [[nodiscard]] std::span<const T> of() const {
    const List* const list = find(type_tag<T>);
    return list ? std::span(static_cast<const ListOf<T>*>(list)->items) : std::span<const T>();
  }
  template <class T>
  [[nodiscard]] std::span<T> of() {
    List* const list = find(type_tag<T>);
    return list ? std::span(static_cast<ListOf<T>*>(list)->items) : std::span<T>();
  }

  template <class T>
  void add(T operation) {
    if (!find(type_tag<T>)) prepend_list(std::make_unique<ListOf<T>>());
    static_cast<ListOf<T>*>(find(type_tag<T>))->items.push_back(std::move(operation));
  }
  void append(Operations later);

  [[nodiscard]] bool empty() const { return !first_list_; }
  [[nodiscard]] bool has_several_types() const { return first_list_ && first_list_->next; }

 private:
  // The operations of one type, as a node in a linked list of types.
  struct List {
    explicit List(TypeTag of) : type(of) {}
    virtual ~List() = default;
    [[nodiscard]] virtual std::unique_ptr<List> copy() const = 0;  // including the lists after it
    virtual void append(List& of_same_type) = 0;

    const TypeTag type;
    std::unique_ptr<List> next;
  };

  template <class T>
  struct ListOf final : List {
    ListOf() : List(type_tag<T>) {}
    [[nodiscard]] std::unique_ptr<List> copy() const override {
      auto result = std::make_unique<ListOf>();
      result->items = items;
      if (next) result->next = next->copy();
      return result;
    }
    void append(List& of_same_type) override {
      for (T& each : static_cast<ListOf&>(of_same_type).items) items.push_back(std::move(each));
    }

    std::vector<T> items;  // never empty
  };

  [[nodiscard]] List* find(TypeTag type) const {
    List* list = first_list_.get();
    while (list != nullptr && list->type != type) list = list->next.get();
    return list;
  }
  void prepend_list(std::unique_ptr<List>);

  std::unique_ptr<List> first_list_;
};

// Returns Operations that consist of just this one.
template <class T>
[[nodiscard]] Operations just(T operation) {
  Operations all;
  all.add(std::move(operation));
  return all;
}

}  // namespace ringside::keys
