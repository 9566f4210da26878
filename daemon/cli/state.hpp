// Helpers shared by the subcommands of `ringside state`: checking arguments, listing keys, and accessing a
// store directly.
//
// Stop is the exception that ends a command with an error message and an exit code.
#pragma once

#include <memory>
#include <span>
#include <string>

#include "daemon/cli/output.hpp"
#include "daemon/store/store.hpp"

namespace ringside::cli {

// Throws Stop unless exactly `count` arguments follow the subcommand. `form` is the usage to show in the
// error.
void expect_words(const Context&, std::size_t count, const std::string& form);
// Fetches all pages of the list at `path`, and returns the items of each page's array `field`.
[[nodiscard]] Json fetch_all(const Context&, std::string path, const char* field);
[[nodiscard]] std::string listed_key(const Json& item);  // the decoded key of a fetch_all() item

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
[[nodiscard]] WallTime time_of(store::Store&);  // the store's current time; throws Stop on error
// Whether the row has a value, an alarm, or any feature's data that hasn't expired.
[[nodiscard]] bool has_state(const keys::Row&, WallTime now);
// Writes the rows. Throws Stop with the reason if any row is not stored.
void write_all(store::Store& to, std::span<const keys::Write>, WallTime now);

Run import_state;  // `ringside state import`; migrates actors from another runtime, if the build supports it

}  // namespace ringside::cli
