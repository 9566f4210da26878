// Stores socket registries in the table ringside_sockets. All functions run on a store thread, and may block.
//
// A key's socket registry is the stored list of its sockets. A sender record in that list names an owner
// process that may still have output in transit.
#pragma once

#include "daemon/sockets/model/registry.hpp"
#include "daemon/store/part_tables.hpp"

namespace ringside::sockets {

[[nodiscard]] const store::PartTables& tables();

struct KeyedSocket {
  std::string key;
  SocketPtr socket;
};

// Selects the rows to list from the socket registries: open sockets and sender records. The result is ordered
// by id, then by encoded key.
struct SocketScan {
  SocketId first{};
  std::string after{};  // for the id `first`, list only the keys after this one
  SocketId last{UINT64_MAX, UINT64_MAX};
  bool only_ids = false;  // read only ids and keys, which an index covers
};
[[nodiscard]] store::Answer<store::Page<KeyedSocket>> list_sockets(store::Sql&, const SocketScan&, int most);

}  // namespace ringside::sockets
