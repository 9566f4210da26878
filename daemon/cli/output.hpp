// Output formats of -o: table for people, json as one document, jsonl (JSON Lines) as one object per line.
#pragma once

#include <sys/types.h>

#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/cli/cli.hpp"

namespace ringside::cli {

inline constexpr std::array<std::string_view, 3> output_formats{"table", "json", "jsonl"};

[[nodiscard]] bool for_people(const Arguments&);

// Prints a JSON document in the format of -o: the text of `for_people`, or JSON. `rows` names the list that
// jsonl prints line by line; empty: the whole document is one line. Throws if the list is missing.
void print(Terminal&, const Arguments&, const std::string& document, std::string_view rows,
           const std::function<std::string()>& for_people);

// Formats columns two spaces apart, without trailing spaces. Control characters, which labels may contain,
// are shown as '?'.
[[nodiscard]] std::string table(const std::vector<std::vector<std::string>>& rows);
[[nodiscard]] std::string printable(std::string text);
[[nodiscard]] std::string percent(double share, int decimals = 1);               // 0.5 is "50.0%"
[[nodiscard]] std::string plural(std::uint64_t count, const std::string& what);  // "2 members"

// Calls `line` for each complete line received, without the newline. Keeps the remainder in `buffer`.
void take_lines(std::string& buffer, std::string_view piece,
                const std::function<void(std::string_view)>& line);

// Shows the progress of a long operation on standard error. On a terminal it overwrites one line. Otherwise
// it prints a line only for each change, so that logs stay short.
class Progress {
 public:
  explicit Progress(Terminal& terminal) : terminal_(terminal) {}
  // Only a new `text` is a change; a new `aside` (the remaining time) is not.
  void show(const std::string& text, std::string_view aside);
  void done(const std::string& text);  // the last line; empty: ends the line on the terminal, if there is one

 private:
  void overwrite(const std::string& line);

  Terminal& terminal_;
  std::string shown_;
  std::size_t width_ = 0;  // of the line on the terminal
};

// Creates a file; throws Stop if it exists or cannot be written.
void write_new(const std::string& path, const std::string& bytes, mode_t mode);

}  // namespace ringside::cli
