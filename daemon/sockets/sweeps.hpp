// The two sweeps that clean up socket registries (decisions/0116). The first worker runs them, and a
// membership change triggers both.
//
// A key's socket registry is the stored list of its sockets. A sender record in that list names an owner
// process that may still have output in transit.
#pragma once

#include "daemon/sockets/model/process_watch.hpp"
#include "daemon/sockets/reports.hpp"

namespace ringside::sockets {

// What the store's leases and gossip say about a process.
[[nodiscard]] ProcessWatch::LifeSigns life_signs_of(ProcessId, std::span<const ownership::Presence> leases,
                                                    const api::View&);

// Reports the sockets and sender records of dead processes to the keys' owners. One member of the ring does
// this for all keys.
class OrphanSweep {
 public:
  explicit OrphanSweep(worker::Context& context) : context_(context) {}
  void on_membership_change();  // call when the membership changes

 private:
  struct ProcessList {
    std::vector<ProcessId> processes;  // the processes that appear in socket registries
    std::vector<ownership::Presence> leases;
  };

  [[nodiscard]] static store::Answer<ProcessList> list_processes(store::Store&);
  [[nodiscard]] bool is_in_charge() const;  // whether this is the member that runs the sweep
  void begin_sweep();
  void find_dead_processes(const ProcessList&);
  void report_dead_processes(std::vector<ProcessId> dead);
  void end(Duration pause = limits::socket_sweep);

  worker::Context& context_;
  ProcessWatch watch_;
  bool is_running_ = false, have_members_changed_ = false;
  worker::StoreQuery query_{context_, [this](const api::Problem&) { end(); }};
  SocketScanner scanner_{context_};
  SocketReports reports_{context_, SocketReports::Repeats::no};  // the process may turn out to be alive
  net::Timer timer_{context_.timers, [this] { begin_sweep(); }};
};

// Removes this process's sender records from the socket registries of keys that have moved away. An owner
// stores such a record before it first pushes output for a key, so that output lost in a crash can be
// detected.
class SenderRecordSweep {
 public:
  explicit SenderRecordSweep(worker::Context& context) : context_(context) {}
  void on_membership_change();

 private:
  void begin_sweep();
  void report_moved_keys(const std::optional<SocketScanner::Found>&);

  worker::Context& context_;
  bool is_running_ = false;
  std::size_t fewest_records_ = SIZE_MAX;  // the fewest records that any scan has found during the drain
  Instant give_up_at_ = never;             // when to give up and exit with records remaining
  SocketScanner scanner_{context_};
  SocketReports reports_{context_, SocketReports::Repeats::no};
  net::Timer timer_{context_.timers, [this] { begin_sweep(); }};
};

// Whether this member is about to exit and the other members know it.
[[nodiscard]] inline bool gives_up_sockets(const api::View& view) {
  return view.drain.leaving && view.drain.state >= api::DrainState::finishing;
}

}  // namespace ringside::sockets
