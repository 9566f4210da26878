// Decides how long a job may hold its queue's permit while it waits for its key (decisions/0127). Pure: no clock, I/O or
// threads.
//
// A job that has waited too long returns its permit, and asks for another once the key has become free. If that takes too
// long, the key is busy again. That could starve the job, so the time grows with each round.
#pragma once

#include <algorithm>
#include <map>

#include "daemon/messages/limits.hpp"

namespace ringside::messages {

class KeyWaits {
 public:
  [[nodiscard]] Millis limit_for(const std::string& key) const {
    const auto at = limits_.find(key);
    return at == limits_.end() ? limits::permit_key_wait : at->second;
  }

  [[nodiscard]] bool has_waited_for(const std::string& key) const { return limits_.contains(key); }

  // Call when a job returns its permit because the key is busy.
  void extend(const std::string& key) {
    const Millis longer = std::min<Millis>(4 * limit_for(key), limits::timeout_max);
    if (limits_.size() >= limits::busy_keys) limits_.clear();  // cancelled jobs leave their entries behind
    limits_[key] = longer;
  }
  void reset(const std::string& key) { limits_.erase(key); }  // call when a job has got the key's turn

 private:
  std::map<std::string, Millis> limits_;
};

}  // namespace ringside::messages
