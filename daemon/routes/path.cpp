#include "daemon/routes/path.hpp"

#include <algorithm>

#include "daemon/base/text.hpp"
#include "daemon/routes/spellings.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::routes {
namespace {

// Removes the first segment from `path` and returns it without its slash. `path` must start with a slash.
std::string_view take_segment(std::string_view& path) noexcept {
  path.remove_prefix(1);
  const auto segment = path.substr(0, path.find('/'));
  path.remove_prefix(segment.size());
  return segment;
}

}  // namespace

bool is_variable_name(std::string_view name) {
  const auto is_allowed = [](char c) { return http::is_letter_or_digit(c) || c == '_'; };
  return !name.empty() && !http::is(name.front(), http::digit_byte) && std::ranges::all_of(name, is_allowed);
}

Result<Path, std::string> Path::parse(std::string_view text) {
  if (!text.starts_with('/')) return quote(text) + " does not start with a slash";
  if (text.size() > limits::route_text_bytes)
    return "the path has " + std::to_string(text.size()) + " bytes, the limit is " +
           std::to_string(limits::route_text_bytes);
  if (text.find('?') != text.npos)
    return quote(text) +
           " contains a query string; routes only match paths, so use {query:name} in the key to read a "
           "parameter";
  if (!http::all_of(text, http::target_byte))  // the HTTP parser refuses other bytes (RFC 9112 3.2)
    return quote(text) + " contains a character that can't appear in a request path; percent-encode it";
  Path path;
  std::string_view last;
  while (!text.empty()) {
    const auto segment = take_segment(text);
    if (path.matches_rest_)
      return std::string(last) + " matches the rest of the path, so nothing can follow it";
    last = segment;
    if (segment == "**") {
      path.matches_rest_ = true;
    } else if (segment == "*") {
      path.segments_.push_back({.literal = false, .text = {}});
    } else if (segment.find('*') != segment.npos) {
      return quote(segment) + ": a * must be a whole path segment";
    } else if (segment.find_first_of("{}") == segment.npos) {
      path.segments_.push_back(
          {.literal = true, .text = std::string(segment), .normal = normal_path(segment)});
    } else {
      if (!segment.starts_with('{') || segment.find_first_of("{}", 1) != segment.size() - 1)
        return quote(segment) + ": a variable must be a whole segment, e.g. /users/{id}/cart";
      path.matches_rest_ = segment.ends_with("...}");
      const auto name = segment.substr(1, segment.size() - (path.matches_rest_ ? 5 : 2));
      if (!is_variable_name(name))
        return quote(name) +
               " is not a valid variable name: use letters, digits and _, and don't start with a digit";
      if (std::ranges::find(path.variables_, name) != path.variables_.end())
        return "the variable " + quote(name) + " is used twice";
      if (path.variables_.size() == limits::route_variables)
        return "more than " + std::to_string(limits::route_variables) + " variables";
      path.segments_.push_back({.literal = false,
                                .text = {},
                                .variable = static_cast<int>(path.variables_.size()),
                                .takes_rest = path.matches_rest_});
      path.variables_.emplace_back(name);
    }
  }
  return path;
}

bool Path::Segment::is(std::string_view other, Compare compare) const noexcept {
  return compare == Compare::exactly ? other == text : http::equals_ignore_case(other, normal);
}

std::span<const Path::Segment> Path::segments_to_compare(Compare compare) const noexcept {
  const bool ends_with_slash = !matches_rest_ && segments_.back().literal && segments_.back().text.empty();
  return {segments_.data(), segments_.size() - (compare == Compare::loosely && ends_with_slash ? 1 : 0)};
}

bool Path::match(std::string_view path, Values& values, Compare compare) const noexcept {
  if (!path.starts_with('/')) return false;  // such as "*", the target of "OPTIONS *"
  for (const Segment& wanted : segments_to_compare(compare)) {
    if (path.empty()) return false;
    const auto rest = path.substr(1);
    auto segment = take_segment(path);
    if (ignores_parameters_) segment = segment.substr(0, segment.find(';'));
    if (wanted.literal ? !wanted.is(segment, compare) : segment.empty()) return false;
    if (wanted.variable >= 0)
      values[static_cast<std::size_t>(wanted.variable)] = wanted.takes_rest ? rest : segment;
  }
  return matches_rest_ || path.empty() || (compare == Compare::loosely && path == "/");
}

bool Path::covers(const Path& other, Compare compare) const noexcept {
  const auto own_segments = segments_to_compare(compare), others = other.segments_to_compare(compare);
  if (matches_rest_ ? others.size() < own_segments.size()
                    : other.matches_rest_ || others.size() != own_segments.size())
    return false;
  return std::equal(own_segments.begin(), own_segments.end(), others.begin(),
                    [compare](const Segment& mine, const Segment& theirs) {
                      if (!mine.literal) return !theirs.literal || !theirs.text.empty();
                      return theirs.literal &&
                             mine.is(compare == Compare::exactly ? theirs.text : theirs.normal, compare);
                    });
}

}  // namespace ringside::routes
