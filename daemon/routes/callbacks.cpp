#include "daemon/routes/callbacks.hpp"

#include <algorithm>
#include <utility>

#include "daemon/routes/spellings.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::routes {

Callback::Callback(std::string_view option, std::string_view target)
    : option_(option), path_(path_of(target)), segments_(segments_of(decoded_path(path_))) {}

Callback Callback::at(std::string_view option, std::string_view target) {
  Callback callback(option, target);
  const bool is_root = callback.segments_.empty();
  callback.is_shared_with_pages_ = is_root || callback.path_ != target;
  // The handler of a folder (/a/) or of a script (/a.php) also gets the paths below it (RFC 3875 4.1.5).
  callback.matches_subpaths_ =
      !is_root && (callback.path_.ends_with('/') || callback.segments_.back().find('.') != std::string::npos);
  return callback;
}

Callback Callback::below(std::string_view option, std::string_view folder) {
  Callback callback(option, folder);
  callback.matches_own_path_ = false;
  callback.matches_subpaths_ = true;
  return callback;
}

bool Callback::matches(std::string_view method, std::string_view target) const {
  const std::string_view path = path_of(target);
  const bool is_safe = http::is_safe(method);
  if (is_shared_with_pages_ && is_safe) return false;
  const auto is_missing = [path](std::string_view segment) {
    return std::ranges::search(path, segment, {}, http::lower).empty();
  };
  if (path.find('%') == path.npos && std::ranges::any_of(segments_, is_missing)) return false;
  // HTTP servers differ: they strip ";name=value" before or after decoding, and some cut the path at a
  // decoded ?, # or NUL. The request matches if any of these interpretations does.
  constexpr std::string_view ends("?#\0", 3);
  for (const std::string& decoded : {decoded_path(path), decoded_path(without_parameters(path))})
    if (matches_reading(decoded, is_safe) ||
        matches_reading(decoded.substr(0, decoded.find_first_of(ends)), is_safe))
      return true;
  return false;
}

bool Callback::matches_reading(std::string_view path, bool is_safe) const {
  const auto segments = segments_of(path);
  // ".." and a leading "//" make servers drop segments, and servers differ in which ones. In such a path,
  // matching may therefore skip any segment.
  const bool may_drop = path.starts_with("//") || std::ranges::find(segments, "..") != segments.end();
  std::size_t found = 0, seen = 0;
  for (; found < segments_.size() && seen < segments.size(); ++seen) {
    // The app's router may treat a suffix as a response format, so POST /alarm.json matches /alarm. Safe
    // methods are exempt, because GET /alarm.mp3 more likely asks for a file.
    const bool may_have_suffix = matches_own_path_ && !is_safe && found + 1 == segments_.size();
    if (segments[seen] == segments_[found] ||
        (may_have_suffix && segments[seen].starts_with(segments_[found] + ".")))
      ++found;
    else if (!may_drop)
      return false;
  }
  if (found < segments_.size()) return false;
  return seen == segments.size() ? matches_own_path_ : matches_subpaths_ || may_drop;
}

std::string Callback::refusal() const {
  return "only ringside may call the app " + std::string(matches_own_path_ ? "at " : "below ") + path_ +
         " (" + std::string(option_) + ")";
}

const Callback* find_callback(const Callbacks& callbacks, std::string_view method, std::string_view target) {
  const auto found =
      std::ranges::find_if(callbacks, [&](const Callback& each) { return each.matches(method, target); });
  return found == callbacks.end() ? nullptr : &*found;
}

const Callback* find_callback(const Callbacks& callbacks, const http::RequestHead& head) {
  if (callbacks.empty()) return nullptr;
  bool has_prefix = false;
  for (const auto& field : head.fields) {
    const auto rest = field.value.empty() ? std::nullopt : target_after_script_name(field, head.target);
    if (!rest) continue;
    // Reject a request with several matching SCRIPT_NAME headers outright, because each would cost another
    // pass over the path.
    if (std::exchange(has_prefix, true)) return &callbacks.front();
    if (const Callback* found = find_callback(callbacks, head.method, *rest)) return found;
  }
  return find_callback(callbacks, head.method, head.target);
}

}  // namespace ringside::routes
