// Lets a feature read from the store regularly, for example to keep a gauge or a cluster-wide setting up to
// date. The functions run on each server's maintenance thread (server_threads.hpp), so they may block.
//
// Server 0 is the store's main database server, and any others are Citus workers. Each holds some *slices*,
// the fixed groups into which keys are divided by hash.
#pragma once

#include "daemon/store/store.hpp"

namespace ringside::keys {

class StoreHealth;

class StorePoll {
 public:
  // Called on server 0 until it succeeds. The member doesn't serve any keys before that.
  [[nodiscard]] virtual store::Answer<void> on_open(store::Sql&, StoreHealth&) = 0;
  // Called for each server once per limits::store_poll_period, or less often if it is slow. `sql` is null if
  // the server is a Citus worker that no longer holds any slices. A failure is logged.
  [[nodiscard]] virtual store::Answer<void> poll(store::Sql* sql, ServerId, const ring::Slices&, WallTime now,
                                                 StoreHealth&) = 0;

 protected:
  ~StorePoll() = default;
};

}  // namespace ringside::keys
