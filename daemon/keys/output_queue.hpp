// The output of this owner for the sockets of one other process (decisions/0116). Pure.
//
// One push is in flight at a time, and is repeated until it is confirmed. The keys of queued output cannot move, so the
// queue gives up on an entry that stalls. It then keeps only which sockets have lost output, until the entry answers.
#pragma once

#include <deque>
#include <set>

#include "daemon/keys/output.hpp"

namespace ringside::keys {

class OutputQueue {
 public:
  // `serial` is shared by the queues of a worker, so that a new queue for the same entry goes on counting.
  OutputQueue(ProcessId self, std::uint64_t& serial) : self_(self), serial_(serial) {}

  void add(Output, Instant now);
  [[nodiscard]] std::string
  next_push();  // empty: there is nothing to send. Otherwise one of the next two follows
  void confirmed(Instant now);
  void failed(Instant now, bool is_heard);  // `is_heard`: gossip has not given up on the entry

  struct Ended {
    std::vector<std::string> keys{};  // one for each output that has left the queue
    std::size_t lost = 0;             // of these
  };
  [[nodiscard]] Ended take_ended() { return std::exchange(ended_, {}); }
  [[nodiscard]] bool has_losses() const { return !lost_.empty() || !reported_.empty(); }  // still to report
  [[nodiscard]] bool holds_keys() const { return !queue_.empty(); }
  [[nodiscard]] Instant moved_at() const { return moved_at_; }

 private:
  void lose(Output&);
  void give_up();

  ProcessId self_;
  std::uint64_t& serial_;
  std::deque<SerialOutput> queue_;
  std::size_t bytes_ = 0;
  std::uint64_t sent_ = 0;                   // the last serial of the push in flight
  std::set<std::uint64_t> lost_, reported_;  // numbers of sockets; the push in flight has `reported_`
  Instant moved_at_{};
  Ended ended_;
};

}  // namespace ringside::keys
