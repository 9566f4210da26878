// Helpers shared by the commands that work on stored data, such as `ringside state`: checking arguments, listing keys, and accessing a store directly.
//
// Stop is the exception that ends a command with an error message and an exit code.
#pragma once

#include <memory>
#include <span>
#include <string>

#include "daemon/cli/http_client.hpp"
#include "daemon/store/store.hpp"

namespace ringside::cli {

// Throws Stop unless exactly `count` arguments follow the subcommand. `form` is the usage to show in the
// error.
void expect_words(const Context&, std::size_t count, const std::string& form);
// Throws Stop if a flag belongs to another subcommand, because ignoring it could do harm. For example, `state rm --version-is` would delete the state regardless of its version. The help of each of the command's flags must begin like "with get and ls: ".
void reject_flags_of_other_subcommands(const Context&, std::string_view command);
// Asks `question` unless --yes was given. Throws Stop with the message `otherwise` if the user declines.
void confirm_deletion(const Context&, const std::string& question, const std::string& otherwise);
// Sends a request whose duration depends on the amount of stored data, such as an erasure, and returns the response's body. Allows it ten minutes, and shows `activity` while it waits. Throws Stop as ask() does.
std::string ask_slowly(const Context&, HttpRequest, const std::string& activity);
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
