// A request's query string, split into parameters and percent-decoded. '+' is not decoded to a space, because
// that rule applies to HTML forms, not to URIs in general.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/api/problem.hpp"
#include "daemon/base/result.hpp"

namespace ringside::api {

class Query {
 public:
  // Parses the text after '?'. Fails with a one-sentence message if a % is not followed by two hex digits.
  [[nodiscard]] static Result<Query, std::string> parse(std::string_view raw);

  [[nodiscard]] std::optional<std::string_view> get(std::string_view name) const;  // the first value
  // Returns every value of a repeated parameter.
  [[nodiscard]] std::vector<std::string_view> all(std::string_view name) const;
  // Reads a boolean parameter: true for `name`, `name=1` and `name=true`; false if absent or anything else.
  [[nodiscard]] bool flag(std::string_view name) const;
  [[nodiscard]] const std::vector<std::pair<std::string, std::string>>& parts() const { return parts_; }

 private:
  std::vector<std::pair<std::string, std::string>> parts_;
};

// Returns an error if a parameter is not in `known`, appears more than once, or is empty without being listed
// in `may_be_empty`.
[[nodiscard]] std::optional<Problem> refuse_other_parameters(
    const Query&, const std::vector<std::string_view>& known,
    const std::vector<std::string_view>& may_be_empty = {});

}  // namespace ringside::api
