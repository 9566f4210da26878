// The format of the file in node.data_dir that lists the members to contact after a restart. It holds the
// addresses of all known members, including faulty ones, because after a power cut all others may be faulty.
// It is never trusted as membership, so it contains neither status nor incarnation.
//
//   ringside members 1
//   cluster: shop
//   member: 10.0.0.1:7601
//   member: 10.0.0.2:7601
//   name: shop-b
//   checksum: 72fe9003
//
// A name belongs to the member before it.
// The checksum is CRC-32C of all lines before its own. Unknown fields from later releases are skipped. A
// release that changes a field's meaning changes the number in the first line. Pure: no file I/O.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/result.hpp"

namespace ringside::control {

using MemberNames = std::map<std::string, std::string>;  // by address; members without a name are left out

struct MembersFile {
  std::string cluster;                 // its name: printable, without spaces
  std::vector<std::string> addresses;  // host:port
  MemberNames names{};
  friend bool operator==(const MembersFile&, const MembersFile&) = default;
};

[[nodiscard]] std::string write_members_file(const MembersFile&);
// The error is a phrase that continues "the file", such as "is cut short".
// Bounds: limits::members_file_bytes, limits::members.
[[nodiscard]] Result<MembersFile, std::string> read_members_file(std::string_view text);

}  // namespace ringside::control
