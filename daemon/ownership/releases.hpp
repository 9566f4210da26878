// The former owner's side of a handover (decisions/0104). Tracks which keys this node has reported as in use,
// and to which new owner. takeover.hpp has the other side. Pure: no clock, I/O or threads.
//
// An answer may be lost, so each release is sent again until the new owner acknowledges it.
//
// A *handover* moves keys to their new owner after a ring change. A *release* tells that owner that this node
// has stopped using a key.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <span>

#include "daemon/ownership/handover.hpp"

namespace ringside::ownership {

// Each `owner` parameter is the address of the new owner that has asked for the report.
class Releases {
 public:
  // This node has told `owner` that it still uses these keys.
  void on_reported(const std::string& owner, std::span<const std::string> in_use);
  void on_released(const Release&);  // this node has stopped using the key
  // The owner has acknowledged the releases of these keys.
  void on_received(const std::string& owner, std::span<const std::string> keys);
  void forget_owners(const std::function<bool(const std::string& owner)>& is_gone);

  [[nodiscard]] ReleaseAnswer answer_to(const std::string& owner) const;  // its unacknowledged releases
  // Whether the key was reported to `owner` as in use, and hasn't been released since.
  [[nodiscard]] bool is_in_use(const std::string& owner, const std::string& key) const;
  [[nodiscard]] bool has_keys_in_use() const;

 private:
  struct KeysOfOwner {
    std::set<std::string> in_use;
    std::map<std::string, bool> released;  // by key: whether a write by this node may still reach the store
  };

  std::map<std::string, KeysOfOwner> owners_;
};

}  // namespace ringside::ownership
