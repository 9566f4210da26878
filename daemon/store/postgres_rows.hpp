// Keys, responses and ids as the parameters of statements, and the rows of results. Private to store/.
#pragma once

#include <algorithm>
#include <iterator>

#include "daemon/store/postgres_connection.hpp"

namespace ringside::store {

using Numbers = std::vector<std::int64_t>;

// Keys as the parameters of a statement.
struct KeyArrays {
  explicit KeyArrays(std::span<const std::string_view> keys) {
    for (const auto key : keys) {
      texts.push_back(key_text(key));
      slices.push_back(keys::slice_of(key));
    }
  }
  std::vector<std::string> texts;
  Numbers slices;
};

// Stored responses as the rows of insert_answers. The responses are not copied.
class AnswerRows {
 public:
  void add(std::string_view key, const keys::StoredResponse& answer) {
    const std::string& id = texts_.emplace_back(to_string(answer.id));
    const std::string& encoded = texts_.emplace_back(key_text(key));
    slices.push_back(keys::slice_of(key));
    cells.insert(cells.end(), {id, encoded, Bytes{answer.response}, millis(answer.expires), slices.back()});
  }
  std::vector<Parameter> cells;
  Numbers slices;

 private:
  std::deque<std::string> texts_;
};

// Returns the cells of the rows with these indexes.
inline std::vector<Parameter> pick(std::span<const Parameter> cells, std::size_t width,
                                   std::span<const std::size_t> rows) {
  std::vector<Parameter> picked;
  for (const std::size_t row : rows)
    std::ranges::copy(cells.subspan(row * width, width), std::back_inserter(picked));
  return picked;
}

inline PgParameters parameters_of(std::span<const Parameter> values) {
  PgParameters parameters(values.size());
  for (const Parameter& value : values) parameters.add(value);
  return parameters;
}

// The slices of these messages, and their ids.
inline PgParameters by_ids(std::span<const keys::RepeatId> ids) {
  Numbers slices;
  std::vector<std::string> texts;
  for (const keys::RepeatId id : ids) {
    slices.push_back(keys::slice_of(id));
    texts.push_back(to_string(id));
  }
  return PgParameters::of(slices, texts);
}

inline keys::RepeatId id_in(const ResultRow& row) {
  return keys::parse_repeat_id(row.text(0)).value_or(keys::RepeatId{});
}

class PgRow final : public ResultRow {
 public:
  PgRow(const PgRows& rows, int row) : rows_(rows), row_(row) {}
  [[nodiscard]] bool is_null(int column) const override { return rows_.is_null(row_, column); }
  [[nodiscard]] std::string_view text(int column) const override { return rows_.text(row_, column); }
  [[nodiscard]] std::int64_t number(int column) const override { return rows_.number(row_, column); }

 private:
  const PgRows& rows_;
  int row_;
};

}  // namespace ringside::store
