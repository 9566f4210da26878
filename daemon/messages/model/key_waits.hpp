// Decides how long a job may hold its queue's permit while it waits for its key (decisions/0127). Pure: no clock, I/O or
// threads.
//
// A job that has waited too long returns its permit, and asks for another once the key has become free. If that takes too
// long, the key is busy again. That could starve the job, so the time grows with each round.
#pragma once

#include <algorithm>
#include <map>

#include "daemon/keys/receipt.hpp"
#include "daemon/messages/limits.hpp"

namespace ringside::messages {

class KeyWaits {
 public:
  [[nodiscard]] Millis limit_for(keys::RepeatId job) const {
    const auto at = limits_.find(job);
    return at == limits_.end() ? limits::permit_key_wait : at->second;
  }

  [[nodiscard]] bool has_waited(keys::RepeatId job) const { return limits_.contains(job); }

  // Call when a job returns its permit because the key is busy.
  void extend(keys::RepeatId job) {
    const Millis longer = std::min<Millis>(4 * limit_for(job), limits::timeout_max);
    if (limits_.size() >= limits::remembered_key_waits)
      limits_.clear();  // cancelled jobs leave their entries behind
    limits_[job] = longer;
  }
  void reset(keys::RepeatId job) { limits_.erase(job); }  // call when a job has got the key's turn

 private:
  std::map<keys::RepeatId, Millis> limits_;
};

}  // namespace ringside::messages
