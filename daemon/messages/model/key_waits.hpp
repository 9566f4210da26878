// Decides how long a job may hold its queue's permit while it waits for its key (decisions/0127). Pure: no clock, I/O or
// threads.
//
// A job that has waited too long returns its permit, and asks for another once the key has become free. If that takes too
// long, the key is busy again. That could starve the job, so the time grows with each round.
#pragma once

#include <algorithm>
#include <array>
#include <map>

#include "daemon/messages/model/message.hpp"

namespace ringside::messages {

class KeyWaits {
 public:
  [[nodiscard]] Millis limit_for(const Message& job) const {
    Millis limit = limits::permit_key_wait;
    for (const std::string& name : names_of(job))
      if (const auto at = limits_.find(name); at != limits_.end()) limit = std::max(limit, at->second);
    return limit;
  }

  [[nodiscard]] bool has_waited(const Message& job) const { return limit_for(job) > limits::permit_key_wait; }

  // Call when a job returns its permit because the key is busy.
  void extend(const Message& job) {
    const Millis longer = std::min<Millis>(4 * limit_for(job), limits::timeout_max);
    if (limits_.size() >= limits::remembered_key_waits)
      limits_.clear();  // cancelled jobs leave their entries behind
    for (const std::string& name : names_of(job)) limits_[name] = longer;
  }

  // Call when a job has got the key's turn.
  void reset(const Message& job) {
    if (limits_.empty()) return;
    for (const std::string& name : names_of(job)) limits_.erase(name);
  }

 private:
  // A queue's jobs for one key share their progress, because any of them may be the next to get a permit. A job
  // also keeps its own, or a recurring job could use up its progress every time.
  [[nodiscard]] static std::array<std::string, 2> names_of(const Message& job) {
    return {job.queue + " " + job.receiver, to_string(job.id)};
  }

  std::map<std::string, Millis> limits_;
};

}  // namespace ringside::messages
