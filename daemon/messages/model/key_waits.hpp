// Decides how long a job may hold its queue's permit while it waits for its key (decisions/0127). Pure: no clock, I/O or
// threads.
//
// A job that has waited too long returns its permit, and asks for another once the key has become free. If that takes too
// long, the key is busy again. That could starve the job, so the time grows with each round.
#pragma once

#include <algorithm>
#include <map>

#include "daemon/messages/model/message.hpp"

namespace ringside::messages {

class KeyWaits {
 public:
  [[nodiscard]] Millis limit_for(const Message& job) const {
    const auto at = limits_.find(name_of(job));
    return at == limits_.end() ? limits::permit_key_wait : at->second;
  }

  [[nodiscard]] bool has_waited(const Message& job) const { return limits_.contains(name_of(job)); }

  // Call when a job returns its permit because the key is busy.
  void extend(const Message& job) {
    const Millis longer = std::min<Millis>(4 * limit_for(job), limits::timeout_max);
    if (limits_.size() >= limits::remembered_key_waits)
      limits_.clear();  // cancelled jobs leave their entries behind
    limits_[name_of(job)] = longer;
  }
  void reset(const Message& job) { limits_.erase(name_of(job)); }  // call when a job has got the key's turn

 private:
  // A queue's jobs for one key share their progress, because any of them may be the next to get a permit.
  [[nodiscard]] static std::string name_of(const Message& job) { return job.queue + " " + job.receiver; }

  std::map<std::string, Millis> limits_;
};

}  // namespace ringside::messages
