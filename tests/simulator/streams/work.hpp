// The clients and the checks of streams, as a run sees them.
#pragma once

#include <set>

#include "tests/simulator/clients.hpp"

namespace ringside::simulator {

class StreamWork final : public FeatureWork {
 public:
  using FeatureWork::FeatureWork;

  void meet(const Fault&) override;
  void prepare_plan_keys() override;
  std::vector<Task> stories() override;
  void extend_post(Operation&) override;
  void keep_calling(const std::string& key, Time end) override;
  [[nodiscard]] std::string erased_target(const std::string& key) const override {
    return "/v1/stream/" + key;
  }
  // Closes the streams, waits for their readers, and records what each stream contains.
  void finish() override;
  void check_after_stop() override;

 private:
  struct Stream {
    std::size_t produced = 0;             // confirmed appends of its producer
    std::vector<const Call*> plain;       // the appends without a producer, by their number
    std::deque<std::string> read;         // what each reader has got
    std::optional<std::string> contents;  // at the end; missing if the cluster has not healed
  };

  // Work for one of the plan's keys (work.cpp).
  void produce(const std::string& key);
  bool append_record(const std::string& key, std::size_t padding);  // false: it is not confirmed
  void append_plainly(const std::string& key);
  void follow(const std::string& key);
  void check_stream(const std::string& name, const Stream&);

  // --- stories_of_streams.cpp
  void stream_tokens(const std::string& key);
  void outgrow_retention(const std::string& key);
  void await_append(const std::string& key);

  std::map<std::string, Stream> streams_;  // by key
  std::set<Id> appending_;                 // the operations whose turns append
  std::vector<Thread*> readers_;
};

}  // namespace ringside::simulator
