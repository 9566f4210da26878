// Computes the membership checksum that each ping carries (proto/spec/ringpop.md, F.1). Ringpop has two
// incompatible formats. ringpop-go sorts whole lines and ends each line with ';', while ringpop-node sorts by
// address, joins the lines with ';' and ignores labels. Both skip tombstones. Control thread only.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/swim/precedence.hpp"
#include "daemon/swim/settings.hpp"

namespace ringside::swim {

// Returns the checksum of a member's labels (spec F.2): a signed number, 0 if there are no labels.
[[nodiscard]] std::int32_t label_checksum(const ringpop::Labels& labels);

struct ChecksumLine {
  std::string_view address;
  Standing standing;
};

// Returns the text that is hashed. The lines may be in any order; input sorted by address is fastest.
[[nodiscard]] std::string checksum_text(std::vector<ChecksumLine> lines, ChecksumDialect);
[[nodiscard]] std::uint32_t checksum_of(std::vector<ChecksumLine> lines, ChecksumDialect);

// The checksum of a member list (spec F.1). Row is MemberRow or ringpop::Change. Tombstones are skipped.
template <class Row>
[[nodiscard]] std::uint32_t membership_checksum(const std::vector<Row>& members, ChecksumDialect dialect) {
  std::vector<ChecksumLine> lines;
  lines.reserve(members.size());
  for (const Row& row : members)
    lines.push_back({row.address, {row.status, row.incarnation, label_checksum(row.labels)}});
  return checksum_of(std::move(lines), dialect);
}

}  // namespace ringside::swim
