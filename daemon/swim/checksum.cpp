#include "daemon/swim/checksum.hpp"

#include <algorithm>
#include <span>

#include "daemon/base/joined.hpp"
#include "daemon/ring/hash.hpp"

namespace ringside::swim {
namespace {

void append_with_length(std::string& text, std::string_view field) {
  const auto size = static_cast<std::uint32_t>(field.size());
  for (const int shift : {24, 16, 8, 0}) text += static_cast<char>(static_cast<unsigned char>(size >> shift));
  text += field;
}

void append_line(std::string& text, const ChecksumLine& line, bool with_labels) {
  text += line.address;
  text += to_string(line.standing.status);
  text += std::to_string(line.standing.incarnation);
  if (with_labels && line.standing.label_checksum != 0) {
    text += "#labels";
    text += std::to_string(line.standing.label_checksum);
  }
  text += ';';
}

std::string ringpop_node_text(std::span<const ChecksumLine> lines) {
  std::string text;
  for (const ChecksumLine& line : lines) append_line(text, line, false);
  if (!text.empty()) text.pop_back();
  return text;
}

// ringpop-go sorts whole lines, so port 30000 (":30000alive") comes before port 3000 (":3000alive"). The
// input is sorted by address, which is usually the same order, so it is sorted again only if necessary.
std::string ringpop_go_text(std::span<const ChecksumLine> lines) {
  std::string text;
  text.reserve(lines.size() * 48);
  std::vector<std::size_t> ends;
  ends.reserve(lines.size());
  for (const ChecksumLine& line : lines) {
    append_line(text, line, true);
    ends.push_back(text.size());
  }
  std::vector<std::string_view> sorted;
  sorted.reserve(ends.size());
  std::size_t begin = 0;
  for (const std::size_t end : ends) {
    sorted.push_back(std::string_view(text).substr(begin, end - begin - 1));  // compared without the ';'
    begin = end;
  }
  if (std::is_sorted(sorted.begin(), sorted.end())) return text;
  std::sort(sorted.begin(), sorted.end());
  return joined(sorted, ";") + ";";
}

}  // namespace

std::int32_t label_checksum(const ringpop::Labels& labels) {
  std::uint32_t sum = 0;
  std::string text;
  for (const auto& [key, value] : labels) {
    text.clear();
    append_with_length(text, key);
    append_with_length(text, value);
    sum ^= ring::fingerprint32(text);
  }
  return static_cast<std::int32_t>(sum);
}

std::string checksum_text(std::vector<ChecksumLine> lines, ChecksumDialect dialect) {
  std::erase_if(lines,
                [](const ChecksumLine& line) { return line.standing.status == ringpop::Status::tombstone; });
  if (!std::ranges::is_sorted(lines, {}, &ChecksumLine::address))
    std::ranges::sort(lines, {}, &ChecksumLine::address);
  return dialect == ChecksumDialect::go ? ringpop_go_text(lines) : ringpop_node_text(lines);
}

std::uint32_t checksum_of(std::vector<ChecksumLine> lines, ChecksumDialect dialect) {
  return ring::fingerprint32(checksum_text(std::move(lines), dialect));
}

}  // namespace ringside::swim
