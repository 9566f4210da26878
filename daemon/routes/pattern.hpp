// A regular expression of a key template, in Perl's syntax. Immutable, so threads can share it.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "daemon/base/result.hpp"
#include "daemon/routes/header_key.hpp"

namespace ringside::routes {

class Pattern {
 public:
  [[nodiscard]] static Result<Pattern, std::string> parse(
      std::string_view text);  // the error is one sentence

  // Searches the first limits::searched_bytes of `value`, and narrows it to the first group, or else to the
  // match. An empty result is no match. Neither is one that ends with an incomplete text, as it may go on.
  // Found::bad: the search was too expensive.
  [[nodiscard]] Found narrow(std::string_view& value, bool is_whole) const;
  [[nodiscard]] std::string text() const;

 private:
  struct Compiled;
  std::shared_ptr<const Compiled> compiled_;
};

}  // namespace ringside::routes
