// The blocking half of name resolution. A helper thread looks up one name with the system's resolver and owns
// only one end of a socket pair. It writes each result as one line, as soon as it is known: an address; "!"
// followed by the cause of a failure; or "-" followed by the cause if the name servers report that there is
// no such name.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace ringside::net {

struct NameLookup {
  enum class Kind : std::uint8_t {
    host,  // IPv4 addresses, then IPv6 ones
    srv,   // targets and ports of the SRV records, then their addresses
  };
  Kind kind = Kind::host;
  std::string name;
  std::uint16_t port = 0;
};

// Runs in the helper thread; writes the answer to `fd` and closes it.
void look_up_name(const NameLookup&, int fd);

struct NameAnswer {
  std::vector<std::string> addresses;  // ip:port
  std::string error;                   // why there are none, or not all; one sentence
  bool no_such_name = false;           // the name servers reported the error; it is not a timeout
};
// Parses only complete lines; the rest has not arrived yet.
NameAnswer read_name_answer(std::string_view text);

}  // namespace ringside::net
