// Pushes the socket output of this member's keys to the entry members that hold the sockets. It drives one
// OutputQueue per entry member.
//
// A socket's entry member is the cluster member that has the client's connection. A push is a request that
// carries a batch of output from a key's owner to an entry member.
#pragma once

#include <map>

#include "daemon/sockets/model/output_queue.hpp"
#include "daemon/worker/state/own_call.hpp"

namespace ringside::sockets {

class Pusher {
 public:
  // `on_progress` is called when idle() may have become true.
  Pusher(worker::Context& context, std::function<void()> on_progress)
      : context_(context), on_progress_(std::move(on_progress)) {}

  void add(Output);
  void flush();  // call after add()
  [[nodiscard]] bool idle() const;

 private:
  struct EntryMember {
    EntryMember(Pusher&, ProcessId, std::string member);

    const ProcessId process;
    const std::string name;
    OutputQueue queue;
    std::string push;  // the body in flight
    worker::OwnCall call;
    Duration pause{};  // backoff before the next push; 0: the last push was confirmed
    net::Timer timer;
  };

  void send_next_push(EntryMember&);
  void on_push_result(EntryMember&, bool is_confirmed);
  void release_keys(EntryMember&);  // lets keys move again once their output has left the queue
  void on_timer(EntryMember&);
  [[nodiscard]] bool is_alive_in_gossip(const EntryMember&) const;

  worker::Context& context_;
  std::function<void()> on_progress_;
  std::uint64_t serial_ = 0;
  std::map<ProcessId, EntryMember> entry_members_;
  std::set<ProcessId> members_to_flush_;
};

}  // namespace ringside::sockets
