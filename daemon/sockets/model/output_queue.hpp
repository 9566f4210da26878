// Queues this owner's output for the sockets of one other process (decisions/0116). Pure.
//
// Output is sent in batches called pushes. Only one push is in flight at a time, and it is retried until the
// entry member confirms it. A key can't move to a new owner while it has queued output, so the queue gives up
// if the entry member stalls. It then only remembers which sockets have lost output, and reports that once
// the entry member responds again.
//
// A socket's entry member is the cluster member that has the client's connection.
#pragma once

#include <deque>
#include <set>

#include "daemon/sockets/model/output.hpp"

namespace ringside::sockets {

class OutputQueue {
 public:
  // `serial` is shared by all queues of a worker, so that the numbering continues if the queue for an entry
  // member is recreated.
  OutputQueue(ProcessId self, std::uint64_t& serial) : self_(self), serial_(serial) {}

  void add(Output, Instant now);
  // Returns an empty string if there is nothing to send. Otherwise, call confirmed() or failed() with the
  // result.
  [[nodiscard]] std::string next_push();
  void confirmed(Instant now);
  void failed(Instant now,
              bool is_alive_in_gossip);  // `is_alive_in_gossip`: gossip hasn't given up on the entry member

  struct Ended {
    std::vector<std::string> keys{};  // the key of each output that has left the queue
    std::size_t lost = 0;             // how many of those outputs were lost
  };
  [[nodiscard]] Ended take_ended() { return std::exchange(ended_, {}); }
  // Whether there are losses that still have to be reported.
  [[nodiscard]] bool has_losses() const { return !lost_.empty() || !losses_in_flight_.empty(); }
  // Whether there is queued output, which keeps its keys from moving to a new owner.
  [[nodiscard]] bool holds_keys() const { return !queue_.empty(); }
  [[nodiscard]] Instant moved_at() const { return moved_at_; }  // when the queue last made progress

 private:
  void record_loss(Output&);
  void drop_queued_output();

  ProcessId self_;
  std::uint64_t& serial_;
  std::deque<SerialOutput> queue_;
  std::size_t bytes_ = 0;
  std::uint64_t last_sent_serial_ = 0;  // the last serial of the push in flight
  std::set<std::uint64_t> lost_,
      losses_in_flight_;  // socket numbers; `losses_in_flight_` are those in the push in flight
  Instant moved_at_{};
  Ended ended_;
};

}  // namespace ringside::sockets
