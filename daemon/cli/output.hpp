// Output helpers for commands. The -o flag selects the format: `table` for people, `json` for a single
// document, or `jsonl` (JSON Lines) for one object per line.
//
// Stop is the exception that ends a command with an error message and an exit code.
#pragma once

#include <sys/types.h>

#include <array>
#include <cstdint>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/cli/cli.hpp"

namespace ringside::cli {

using Json = nlohmann::ordered_json;

inline constexpr std::array<std::string_view, 3> output_formats{"table", "json", "jsonl"};

[[nodiscard]] bool wants_text(const Arguments&);

// Prints `text()` for -o table, and the JSON `document` otherwise. With -o jsonl, each element of the array
// named `rows` gets a line; a missing array throws. If `rows` is empty, the whole document is one line.
void print(const Context&, const std::string& document, std::string_view rows,
           const std::function<std::string()>& text);

// A field of a JSON object as text: a string without its quotes, anything else as JSON. Throws if the field
// is missing.
[[nodiscard]] std::string text_at(const Json& object, const char* field);
// Like text_at(), but returns `otherwise` if the field is missing or null, or if `object` is not an object.
[[nodiscard]] std::string text_or(const Json& object, const char* field, const char* otherwise);

// A column of a table whose rows are JSON objects.
struct Column {
  using Cell = std::function<std::string(const Json& row)>;
  Column(const char* heading, Cell of_row) : title(heading), cell(std::move(of_row)) {}
  Column(const char* heading, const char* field, const char* otherwise = "-")
      : Column(heading, [=](const Json& row) { return text_or(row, field, otherwise); }) {}
  const char* title;
  Cell cell;
};
[[nodiscard]] Column::Cell percent_at(const char* field, int decimals = 1);  // shows 0.5 as "50.0%"
[[nodiscard]] std::string table_of(const Json& rows, const std::vector<Column>&);

// Formats columns two spaces apart, without trailing spaces. Control characters, which labels may contain,
// are shown as '?'.
[[nodiscard]] std::string table(const std::vector<std::vector<std::string>>& rows);
[[nodiscard]] std::string padded(std::string text, std::size_t bytes);  // pads with spaces; never truncates
// Replaces control characters with '?', so that the text is safe to print on a terminal.
[[nodiscard]] std::string printable(std::string text);
[[nodiscard]] std::string percent(double share, int decimals = 1);               // 0.5 is "50.0%"
[[nodiscard]] std::string plural(std::uint64_t count, const std::string& what);  // "2 members"

// Appends `piece` to `buffer` and calls `line` for each complete line, without its newline. An incomplete
// last line stays in `buffer`.
void take_lines(std::string& buffer, std::string_view piece,
                const std::function<void(std::string_view)>& line);

// Shows the progress of a long operation on standard error. On a terminal it overwrites one line. Otherwise
// it prints a line only for each change, so that logs stay short.
class Progress {
 public:
  explicit Progress(const Terminal& terminal) : terminal_(terminal) {}
  // Shows `text` followed by `aside`, such as the remaining time. Without a terminal, prints only if `text`
  // has changed.
  void show(const std::string& text, std::string_view aside);
  void done(const std::string& text);  // prints `text` as the final line; "" only ends the progress line

 private:
  void overwrite(const std::string& line);

  const Terminal& terminal_;
  std::string shown_;
  std::size_t width_ = 0;  // length of the progress line that the terminal shows
};

// Creates a file; throws Stop if it exists or cannot be written.
void write_new(const std::string& path, const std::string& bytes, mode_t mode);

}  // namespace ringside::cli
