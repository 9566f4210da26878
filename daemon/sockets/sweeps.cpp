// Periodically removes obsolete entries from socket registries (each key's stored list of its sockets). A
// sender record in such a list names an owner process that may still have output in transit. A socket's entry
// member is the cluster member that has the client's connection.
#include "daemon/sockets/sweeps.hpp"

#include "daemon/sockets/worker.hpp"
#include "daemon/worker/state/placement.hpp"

namespace ringside::sockets {

// --- dead processes

ProcessWatch::LifeSigns life_signs_of(ProcessId process, std::span<const ownership::Presence> leases,
                                      const api::View& view) {
  const std::string id = std::to_string(process);
  const auto lease = std::ranges::find(leases, id, &ownership::Presence::id);
  if (lease == leases.end()) {
    // With `ring.identity: address`, members don't gossip their process ids, so any running one may be this process.
    // A member that exits removes its own lease, so the lease of one that is gone won't come back.
    const auto may_be_it = [&](const api::MemberView& member) {
      return (member.process == id || member.process.empty()) && api::is_running_peer(member) && !member.gone;
    };
    return {.process = process, .is_heard = std::ranges::any_of(view.members, may_be_it)};
  }
  if (lease->cluster != view.cluster) return {.process = process, .beat = lease->beat, .is_foreign = true};
  const api::MemberView* const member = api::member_at(view, lease->address);
  return {process, lease->beat, member != nullptr && api::is_running_peer(*member)};
}

// The ring member with the lowest name is in charge, because that changes less often than the owner of any
// hash.
bool OrphanSweep::is_in_charge() const {
  const api::View& view = *context_.view;
  return view.phase == api::Phase::ready && !view.gives_way && view.ring->find_address(view.address) &&
         std::ranges::none_of(view.ring->servers(),
                              [&](const auto& server) { return server.name < view.name; });
}

// A member that is not in charge forgets how long others have been silent. If it was outvoted in a partition,
// it has heard from nobody, so those times would be wrong when it returns.
void OrphanSweep::on_membership_change() {
  have_members_changed_ = true;
  if (!is_in_charge()) {
    reports_.drop_waiting();
    watch_ = {};
  } else if (!is_running_ && (!timer_.pending() || timer_.due() > Clock::now() + limits::socket_sweep)) {
    timer_.after(limits::socket_pause_max);
  }
}

// Lists the processes that appear in socket registries. Each query skips all rows of one process.
store::Answer<OrphanSweep::ProcessList> OrphanSweep::list_processes(store::Store& store) {
  ProcessList listed;
  for (ProcessId next = 0; listed.processes.empty() || next != 0; next = listed.processes.back() + 1) {
    const auto page = list_sockets(store, {.first = {next}, .only_ids = true}, 1);
    if (!page) return page.error();
    if (page->items.empty()) break;
    listed.processes.push_back(std::max(next, page->items.front().socket->id.process));
  }
  if (listed.processes.empty()) return listed;
  auto leases = store.members();
  if (!leases) return leases.error();
  listed.leases = std::move(*leases);
  return listed;
}

void OrphanSweep::begin_sweep() {
  if (!is_in_charge()) return;
  is_running_ = true;
  have_members_changed_ = false;
  query_.run({}, list_processes, [this](const ProcessList& listed) { find_dead_processes(listed); });
}

// An open may be committed long after its entry member has died, and that may have been the only member with
// routes. So the sweep never stops, but it slows down while there are no sockets.
void OrphanSweep::find_dead_processes(const ProcessList& listed) {
  const api::View& view = *context_.view;
  if (!is_in_charge()) return end();
  if (listed.processes.empty())
    return end(have_members_changed_ ? limits::socket_sweep : limits::socket_idle_sweep);
  const ProcessId self = router_of(context_).self;
  ProcessWatch::Round round{.own_beat = life_signs_of(self, listed.leases, view).beat,
                            .has_suspects = std::ranges::count(view.members, ringpop::Status::suspect,
                                                               &api::MemberView::status) > 0};
  for (const ProcessId process : listed.processes)
    if (process != self) round.others.push_back(life_signs_of(process, listed.leases, view));
  report_dead_processes(watch_.find_dead(Clock::now(), round));
}

void OrphanSweep::report_dead_processes(std::vector<ProcessId> dead) {
  if (dead.empty()) return end();
  const SocketId record{dead.back()};
  dead.pop_back();
  scanner_.run(record, {record.process, UINT64_MAX},
               [this, record, dead](const std::optional<SocketScanner::Found>& found) {
                 if (!found || !is_in_charge()) return end();
                 for (const auto& [id, key] : *found) reports_.add(key, "dead=" + to_string(record));
                 report_dead_processes(dead);
               });
}

void OrphanSweep::end(Duration pause) {
  is_running_ = false;
  timer_.after(pause);
}

// --- sender records

void SenderRecordSweep::on_membership_change() {
  if (is_running_) return;
  if (gives_up_sockets(*context_.view)) return timer_.after({});
  if (!timer_.pending()) timer_.after(limits::socket_pause_max);
}

void SenderRecordSweep::begin_sweep() {
  const OutputRouter& router = router_of(context_);
  if (gives_up_sockets(*context_.view) && !router.has_pushed) timer_.after(limits::socket_leave_check);
  if (!router.has_pushed || router.has_removed_sender_records) return;
  is_running_ = true;
  scanner_.run({router.self}, {router.self}, std::bind_front(&SenderRecordSweep::report_moved_keys, this));
}

// The sender record of a key that is still in use is kept, because that key may still have output in transit.
void SenderRecordSweep::report_moved_keys(const std::optional<SocketScanner::Found>& records) {
  is_running_ = false;
  const bool leaves = gives_up_sockets(*context_.view), has_owners = !context_.view->ring->servers().empty();
  std::size_t left = 0;
  bool awaits_key_in_use = false;
  for (const auto& [record, key] : records.value_or(SocketScanner::Found())) {
    if (!leaves && (!has_owners || worker::place_of(context_, key).member.address == context_.self_address))
      continue;
    ++left;
    if (context_.key_service->is_in_use(key))
      awaits_key_in_use = has_owners;
    else if (!router_of(context_).has_loss(key))
      reports_.add(key, "moved=" + to_string(record));
  }
  const bool is_done = records && left == 0;
  if (!leaves) return is_done ? void() : timer_.after(limits::socket_sweep);

  const Instant now = Clock::now();
  if (left < fewest_records_ || awaits_key_in_use) give_up_at_ = now + limits::socket_close_time;
  fewest_records_ = std::min(fewest_records_, left);
  router_of(context_).has_removed_sender_records = is_done || now >= give_up_at_;
  timer_.after(limits::socket_leave_check);
}

}  // namespace ringside::sockets
