#include "daemon/cli/output.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>

#include "daemon/api/json_body.hpp"

namespace ringside::cli {
namespace {

// Returns the number of characters rather than bytes, since UTF-8 continuation bytes don't take up a column.
std::size_t display_width(const std::string& text) {
  return static_cast<std::size_t>(std::ranges::count_if(text, [](char c) { return (c & 0xC0) != 0x80; }));
}

}  // namespace

bool wants_text(const Arguments& arguments) {
  return arguments.get("--output").value_or("table") == "table";
}

void print(const Context& cli, const std::string& document, std::string_view rows,
           const std::function<std::string()>& text) {
  if (wants_text(cli))
    cli.out << text();
  else if (cli.get("--output") == "json")
    cli.out << document << (document.ends_with('\n') ? "" : "\n");
  else if (const auto json = Json::parse(document); rows.empty())
    cli.out << api::dump(json) << "\n";
  else
    for (const auto& row : json.at(std::string(rows))) cli.out << api::dump(row) << "\n";
}

std::string text_at(const Json& object, const char* field) {
  const Json& value = object.at(field);
  return value.is_string() ? value.get<std::string>() : api::dump(value);
}

std::string text_or(const Json& object, const char* field, const char* otherwise) {
  return object.contains(field) && !object.at(field).is_null() ? text_at(object, field) : otherwise;
}

Column::Cell percent_at(const char* field, int decimals) {
  return [=](const Json& row) { return percent(row.at(field).get<double>(), decimals); };
}

std::string table_of(const Json& rows, const std::vector<Column>& columns) {
  std::vector<std::vector<std::string>> cells(rows.size() + 1);
  for (const Column& column : columns) {
    cells[0].emplace_back(column.title);
    for (std::size_t i = 0; i < rows.size(); ++i) cells[i + 1].push_back(column.cell(rows[i]));
  }
  return table(cells);
}

std::string padded(std::string text, std::size_t bytes) {
  text.resize(std::max(text.size(), bytes), ' ');
  return text;
}

std::string printable(std::string text) {
  for (char& c : text)
    if (static_cast<unsigned char>(c) < 0x20 || c == 0x7F) c = '?';
  // Also replace the C1 controls (U+0080 to U+009F), which terminals interpret too, and the Unicode
  // bidirectional controls, which reorder text.
  const auto replace = [&](std::string_view start, unsigned char first, unsigned char last) {
    for (auto at = text.find(start); at != text.npos; at = text.find(start, at + 1))
      if (const auto next = static_cast<unsigned char>(text[at + start.size()]);
          next >= first && next <= last)
        text.replace(at, start.size() + 1, "?");
  };
  replace("\xC2", 0x80, 0x9F);
  replace("\xE2\x80", 0xAA, 0xAE);
  replace("\xE2\x81", 0xA6, 0xA9);
  return text;
}

std::string table(const std::vector<std::vector<std::string>>& rows) {
  std::vector<std::size_t> widths;
  for (const auto& row : rows) {
    widths.resize(std::max(widths.size(), row.size()));
    for (std::size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], display_width(row[i]));
  }
  std::string out;
  for (const auto& row : rows) {
    std::string line;
    for (std::size_t i = 0; i < row.size(); ++i)
      line += printable(row[i]) + std::string(widths[i] - display_width(row[i]) + 2, ' ');
    line.erase(line.find_last_not_of(' ') + 1);
    out += line + "\n";
  }
  return out;
}

std::string percent(double share, int decimals) {
  std::array<char, 32> text{};
  std::snprintf(text.data(), text.size(), "%.*f%%", decimals, share * 100);
  return text.data();
}

std::string plural(std::uint64_t count, const std::string& what) {
  return std::to_string(count) + " " + what + (count == 1 ? "" : "s");
}

void take_lines(std::string& buffer, std::string_view piece,
                const std::function<void(std::string_view)>& line) {
  const std::size_t searched_bytes =
      buffer.size();  // the buffered bytes have no newline, so the search skips them
  buffer += piece;
  std::size_t begin = 0;
  for (auto end = buffer.find('\n', searched_bytes); end != buffer.npos; end = buffer.find('\n', begin)) {
    line(std::string_view(buffer).substr(begin, end - begin));
    begin = end + 1;
  }
  buffer.erase(0, begin);
}

void Progress::show(const std::string& text, std::string_view aside) {
  const std::string line = aside.empty() ? text : text + ", " + std::string(aside);
  if (terminal_.live)
    overwrite(line);
  else if (text != shown_)
    terminal_.err << line << "\n" << std::flush;
  shown_ = text;
}

void Progress::done(const std::string& text) {
  if (terminal_.live && !text.empty())
    overwrite(text);
  else
    terminal_.err << text;
  if (width_ > 0 || !text.empty()) terminal_.err << "\n" << std::flush;
}

void Progress::overwrite(const std::string& line) {
  terminal_.err << "\r" << padded(line, width_) << std::flush;
  width_ = line.size();
}

void write_new(const std::string& path, const std::string& bytes, mode_t mode) {
  const int fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  if (fd < 0) throw Stop(failed, "cannot create " + path + ": " + std::strerror(errno));
  std::string_view rest = bytes;
  while (!rest.empty()) {
    const ssize_t count = ::write(fd, rest.data(), rest.size());
    if (count <= 0) break;
    rest.remove_prefix(static_cast<std::size_t>(count));
  }
  if (::close(fd) != 0 || !rest.empty())
    throw Stop(failed, "cannot write " + path + ": " + std::strerror(errno));
}

}  // namespace ringside::cli
