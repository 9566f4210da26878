// The app's callbacks: the paths at which ringside calls the app for a key's alarm (its timer), a drain
// (graceful shutdown), an event or an actor. The app trusts these requests, so clients must never be able to
// reach these paths.
//
// Servers and routers map many spellings of a path to the same handler (spellings.hpp), so a callback matches
// all of those spellings. The rules are in proto/spec/forwarding.md, section "Callbacks". Pure: no clock, I/O
// or threads.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "proto/http/message.hpp"

namespace ringside::routes {

inline constexpr std::string_view actors_folder = "/actors/";  // path prefix of calls to an app's actors

class Callback {
 public:
  // Creates a callback at `target` (path and query). `option` names the option that configures it, and must
  // be a string literal.
  [[nodiscard]] static Callback at(std::string_view option, std::string_view target);
  // A callback for all paths below `folder`, but not the folder itself.
  [[nodiscard]] static Callback below(std::string_view option, std::string_view folder);

  // Whether the app might route this request to the callback's handler. `target` is the path and query.
  [[nodiscard]] bool matches(std::string_view method, std::string_view target) const;

  // The path, such as "/alarm" or "/actors/". The query is left out, because it may hold a secret.
  [[nodiscard]] const std::string& path() const { return path_; }
  // Why a request is refused, in one sentence that names the option.
  [[nodiscard]] std::string refusal() const;

 private:
  Callback(std::string_view option, std::string_view target);
  // Matches one of the ways in which a server might read the path. `is_safe`: the method is safe, like GET.
  [[nodiscard]] bool matches_reading(std::string_view path, bool is_safe) const;

  std::string_view option_;
  std::string path_;
  std::vector<std::string> segments_;  // the segments of path_, decoded and in lower case
  bool matches_own_path_ = true;       // whether a request for path_ itself matches
  bool matches_subpaths_ = false;      // whether requests for paths below path_ match
  bool is_shared_with_pages_ =
      false;  // the app may also serve pages at path_, so safe methods (GET) never match
};

using Callbacks = std::vector<Callback>;

// Returns the first callback that the request matches, or nullptr. This is cheap enough for every request:
// most paths are ruled out without an allocation.
[[nodiscard]] const Callback* find_callback(const Callbacks&, std::string_view method,
                                            std::string_view target);
// Like the overload above, but also tries the path minus the prefix that a SCRIPT_NAME header names.
[[nodiscard]] const Callback* find_callback(const Callbacks&, const http::RequestHead&);

}  // namespace ringside::routes
