// The parts of ServerThreads that both server_threads.cpp and server_threads_reads.cpp need.
//
// A *shard* is a separately locked subset of the keys in memory.
#pragma once

#include <algorithm>
#include <iterator>

#include "daemon/base/limits.hpp"
#include "daemon/key_service/server_threads.hpp"

namespace ringside::keys {

// Records which part of a batch each shard has added, so that each shard gets the results of its own part.
class ServerThreads::BatchShares {
 public:
  // `add_work` adds a table's work to the batch, and returns the number of items that it has added.
  BatchShares(const ServerThreads& server, ShardSet shards, std::size_t first,
              const std::function<std::size_t(Table&)>& add_work)
      : server_(server) {
    const auto add = [&](Table& table, std::size_t shard) {
      const std::size_t count = add_work(table);
      shares_[shard] = {size_, count};
      size_ += count;
      if (count > 0) shards_ |= ShardSet{1} << shard;
    };
    server.service_.in_shards(shards, add, first);
  }

  [[nodiscard]] bool empty() const { return size_ == 0; }

  // Calls `report` for each contributing shard, with its table, its part of the results, and the current
  // time.
  template <class Result>
  void give(const std::vector<Result>& results, const auto& report) const {
    const Now now = server_.service_.now();
    std::vector<Loss> losses;
    server_.service_.in_shards(shards_, [&](Table& table, std::size_t shard) {
      report(table, std::span(results).subspan(shares_[shard].first, shares_[shard].second), now);
      std::ranges::move(table.take_losses(), std::back_inserter(losses));
    });
    server_.shared_.health.report(losses);
  }

 private:
  const ServerThreads& server_;
  ShardSet shards_ = 0;
  std::array<std::pair<std::size_t, std::size_t>, limits::key_shards> shares_{};  // per shard: offset, count
  std::size_t size_ = 0;
};

template <class Function>
std::invoke_result_t<Function, store::Store&> ServerThreads::with_connection(Role role,
                                                                             const Function& function) {
  const auto store = connection_of(role);
  if (!store) return store.error();
  return function(**store);
}

}  // namespace ringside::keys
