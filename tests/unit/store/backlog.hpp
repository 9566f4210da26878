// SQL that fills a table with more rows than one page of a list examines.
#pragma once

#include <catch2/catch.hpp>
#include <functional>
#include <optional>
#include <string>

#include "daemon/base/limits.hpp"

namespace ringside::test {

inline constexpr int backlog = 5 * limits::state_list_rows / 2;

// The column `i` of `s` counts from 100001, so that its texts are in order.
inline std::string numbers(int count) {
  return " WITH RECURSIVE s (i) AS (SELECT 100001 UNION ALL SELECT i + 1 FROM s WHERE i < " +
         std::to_string(100'000 + count) + ") ";
}

// The start of a SELECT that yields the key and the slice of each row, and of a CASE for the two rows that last.
inline const std::string backlog_rows = numbers(backlog) + "SELECT 'k' || i, 0, ",
                         backlog_lasts = "CASE WHEN i IN (100002, 124000) THEN ";
// What all_pages() returns if only those two are listed.
inline const std::string pages_of_backlog = "k100002;;k124000;";

// Returns the keys of a list, with a semicolon after each page.
std::string all_pages(const auto& page_after, const auto& key_of) {
  std::string pages;
  for (std::optional<std::string> after(""); after;) {
    const auto page = page_after(*after);
    REQUIRE(page.has_value());
    for (const auto& item : page->items) pages += std::invoke(key_of, item);
    pages += ";";
    after = page->last ? std::optional(std::invoke(key_of, *page->last)) : std::nullopt;
  }
  return pages;
}

}  // namespace ringside::test
