// What `state copy` and `state import` share: direct access to a store.
#pragma once

#include <memory>
#include <span>
#include <string>

#include "daemon/cli/cli.hpp"
#include "daemon/store/store.hpp"

namespace ringside::cli {

// Returns the value of `answer`, or throws Stop with the store's error.
template <class T>
T must(store::Answer<T> answer) {
  if (!answer) throw Stop(failed, answer.error().text);
  if constexpr (!std::is_void_v<T>) return std::move(*answer);
}

// check_store_name() and open_store() throw Stop on error. `where` has the syntax of the option state.store.
void check_store_name(const std::string& where);
[[nodiscard]] std::unique_ptr<store::Store> open_store(
    const Context&, const std::string& where, store::Options::Prepares = store::Options::Prepares::tables);
[[nodiscard]] WallTime time_of(store::Store&);                 // by the store's clock; throws Stop on error
[[nodiscard]] bool has_state(const keys::Row&, WallTime now);  // a value, an alarm, messages or streams
// Throws Stop with the cause unless every row is stored.
void write_all(store::Store& to, std::span<const keys::Write>, WallTime now);

Run import_state;  // `ringside state import`; defined in cli.cpp, which knows if the adapter is built

}  // namespace ringside::cli
