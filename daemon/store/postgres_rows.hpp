// Helpers that turn keys and ids into PostgreSQL parameters, and that read result rows. Private to store/.
//
// A slice is one of the fixed ranges of key hashes by which rows are indexed and assigned to database
// servers.
#pragma once

#include "daemon/store/postgres_connection.hpp"

namespace ringside::store {

using Numbers = std::vector<std::int64_t>;

// Encoded keys and their slices, as parallel arrays to pass as parameters.
struct KeyArrays {
  explicit KeyArrays(std::span<const std::string_view> keys) {
    texts.reserve(keys.size());
    slices.reserve(keys.size());
    for (const auto key : keys) {
      texts.push_back(key_text(key));
      slices.push_back(ring::slice_of(key));
    }
  }
  std::vector<std::string> texts;
  Numbers slices;
};

inline PgParameters parameters_of(std::span<const Parameter> values) {
  PgParameters parameters(values.size());
  for (const Parameter& value : values) parameters.add(value);
  return parameters;
}

// Takes the ids of stored requests between keys. Returns two array parameters: the slices of the sending
// keys, and the ids as text.
inline PgParameters id_parameters(std::span<const keys::RepeatId> ids) {
  Numbers slices;
  std::vector<std::string> texts;
  for (const keys::RepeatId id : ids) {
    slices.push_back(keys::sender_slice(id));
    texts.push_back(to_string(id));
  }
  return PgParameters::of(slices, texts);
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
