// The former owner's side of a handover (decisions/0104): which keys it has reported as in use, and to whom. A pure
// value. takeover.hpp is the other side.
//
// An answer may be lost, so a release is repeated until its owner has named it as received.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <span>

#include "daemon/keys/handover.hpp"

namespace ringside::keys {

// An `owner` is the address of the member that has asked.
class Releases {
 public:
  void on_reported(const std::string& owner, std::span<const std::string> in_use);
  void on_released(const Release&);
  void on_received(const std::string& owner, std::span<const std::string> keys);
  void forget_owners(const std::function<bool(const std::string& owner)>& is_gone);

  [[nodiscard]] ReleaseAnswer answer_to(const std::string& owner) const;
  [[nodiscard]] bool is_in_use(const std::string& owner, const std::string& key) const;  // as reported to it
  [[nodiscard]] bool has_keys_in_use() const;

 private:
  struct Owner {
    std::set<std::string> in_use;
    std::map<std::string, bool> released;  // with Release::needs_fence
  };

  std::map<std::string, Owner> owners_;
};

}  // namespace ringside::keys
