// What the verbs of `ringside state` share: their arguments, lists of keys, and direct access to a store.
#pragma once

#include <memory>
#include <span>
#include <string>

#include "daemon/cli/output.hpp"
#include "daemon/store/store.hpp"

namespace ringside::cli {

// Throws Stop unless `count` words follow the verb. `form` is its usage.
void expect_words(const Context&, std::size_t count, const std::string& form);
// Fetches all pages of the list at `path`, and returns the items of each page's array `field`.
[[nodiscard]] Json fetch_all(const Context&, std::string path, const char* field);
[[nodiscard]] std::string listed_key(const Json& item);  // the key of such an item

// Returns the value of `answer`, or throws Stop with the store's error.
template <class T>
T must(store::Answer<T> answer) {
  if (!answer) throw Stop(failed, answer.error().text);
  if constexpr (!std::is_void_v<T>) return std::move(*answer);
}

// These three throw Stop on error. `where` has the syntax of the option state.store.
void check_store_name(const std::string& where);
[[nodiscard]] store::Options options_of(const Context&, const std::string& where);
[[nodiscard]] std::unique_ptr<store::Store> open_store(
    const Context&, const std::string& where, store::Options::Prepares = store::Options::Prepares::tables);
[[nodiscard]] WallTime time_of(store::Store&);                 // by the store's clock; throws Stop on error
[[nodiscard]] bool has_state(const keys::Row&, WallTime now);  // a value, an alarm, messages or streams
// Throws Stop with the cause unless every row is stored.
void write_all(store::Store& to, std::span<const keys::Write>, WallTime now);

Run import_state;  // `ringside state import`; defined in cli.cpp, which knows if the adapter is built

}  // namespace ringside::cli
