// A path template: /users/{id}/cart, /files/*/raw, /users/{id}/**.
//
// Paths are compared segment by segment and byte by byte, exactly as received. Nothing is decoded or
// normalized, so the app gets the path that was matched. {id} and * match one non-empty segment. ** matches
// the rest of the path, which may be empty, and {name...} matches one non-empty segment plus the rest. Both
// of these must come last.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/base/result.hpp"

namespace ringside::routes {

// The segments that the variables matched, in the order of Path::variables(); views into the path.
using Values = std::array<std::string_view, limits::route_variables>;

// Whether the name consists of letters, digits and _, not starting with a digit.
[[nodiscard]] bool is_variable_name(std::string_view name);

// How strictly a path is compared with a template.
enum class Compare : std::uint8_t {
  exactly,
  loosely,  // Ignores case and a trailing slash, as many routers do. The path must come from normal_path().
};

class Path {
 public:
  // Parses a template. The error is one sentence.
  [[nodiscard]] static Result<Path, std::string> parse(std::string_view text);

  // Whether `path`, a target without its query, matches. Stores the variables' segments in the Values.
  [[nodiscard]] bool match(std::string_view path, Values&, Compare = Compare::exactly) const noexcept;
  // Whether every path that matches `other` matches this one too.
  [[nodiscard]] bool covers(const Path& other, Compare = Compare::exactly) const noexcept;
  // Whether the template is /**.
  [[nodiscard]] bool matches_all() const { return matches_rest_ && segments_.empty(); }

  // Makes match() ignore everything from the first semicolon in each segment.
  void ignore_parameters() { ignores_parameters_ = true; }

  [[nodiscard]] const std::vector<std::string>& variables() const { return variables_; }

 private:
  struct Segment {
    bool literal = true;
    std::string text;         // the text to match, if `literal`
    std::string normal{};     // normal_path() of the text
    int variable = -1;        // the variable's index in Values; -1: the segment is a literal or a *
    bool takes_rest = false;  // {name...}

    [[nodiscard]] bool is(std::string_view other, Compare) const noexcept;  // only for literal segments
  };
  [[nodiscard]] std::span<const Segment> segments_to_compare(Compare) const noexcept;

  std::vector<Segment> segments_;
  bool matches_rest_ = false, ignores_parameters_ = false;
  std::vector<std::string> variables_;
};

}  // namespace ringside::routes
