// The data of GET /v1/stats: requests per owner, and hot keys. Each worker counts separately; the counts are
// summed on request.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace ringside::api {

struct HotKey {
  std::string key;          // its first bytes, at most limits::hot_key_bytes
  std::uint64_t bytes = 0;  // of the whole key
  std::uint64_t count = 0;  // upper bound of the sampled requests with this key
  std::uint64_t error = 0;  // count - error is the lower bound
};
struct Stats {
  std::map<std::string, std::uint64_t> owners;  // by address: requests sent to its app or its ringside
  std::vector<HotKey> hot_keys;                 // unordered
  std::uint64_t counted = 0;                    // requests sampled for hot_keys
};

// Adds one worker's statistics to the sum.
void add(Stats& sum, const Stats& one);

}  // namespace ringside::api
