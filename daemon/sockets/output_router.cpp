#include "daemon/sockets/output_router.hpp"

#include <algorithm>
#include <utility>

namespace ringside::sockets {

void OutputRouter::connect(std::size_t worker, std::function<void()> wake) {
  const std::lock_guard lock(mutex_);
  inboxes_[worker].wake = std::move(wake);
}

void OutputRouter::send(std::vector<Output> outputs) {
  const std::lock_guard lock(mutex_);
  for (Output& output : outputs) {
    const ProcessId entry = output.process;
    if (entry != self) has_pushed = true;
    entry == self ? route_to_socket_workers(std::move(output))
                  : add_to_inbox(entry % inboxes_.size(), std::move(output));
  }
}

void OutputRouter::receive(std::vector<SerialOutput> items) {
  constexpr std::chrono::hours sender_memory_time{1};  // no duplicate arrives later than this
  const Instant now = Clock::now();
  const std::lock_guard lock(mutex_);
  for (auto& [serial, output] : items) {
    if (!senders_.contains(output.owner))
      std::erase_if(senders_,
                    [&](const auto& each) { return each.second.heard_at + sender_memory_time < now; });
    Sender& sender = senders_[output.owner];
    if (serial != 0 && serial <= sender.serial) continue;
    sender = {std::max(serial, sender.serial), now};
    output.process = self;
    route_to_socket_workers(std::move(output));
  }
}

std::vector<Output> OutputRouter::take(std::size_t worker) {
  const std::lock_guard lock(mutex_);
  return std::exchange(inboxes_[worker].outputs, {});
}

void OutputRouter::note_loss(ProcessId entry, const std::vector<std::string>& keys) {
  const std::lock_guard lock(mutex_);
  losses_[entry].insert(keys.begin(), keys.end());
}

void OutputRouter::forget_losses(ProcessId entry) {
  const std::lock_guard lock(mutex_);
  losses_.erase(entry);
}

bool OutputRouter::has_loss(const std::string& key) {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(losses_, [&key](const auto& each) { return each.second.contains(key); });
}

// Splits the output by worker, relying on each worker's sockets being adjacent in the list. If all sockets
// belong to one worker, as for a reply, the output is moved instead of copied.
void OutputRouter::route_to_socket_workers(Output&& output) {
  std::vector<std::uint64_t> all = std::move(output.sockets);
  for (auto begin = all.begin(), end = begin; begin != all.end(); begin = end) {
    const std::size_t worker = *begin >> SocketId::worker_shift;
    end = std::find_if(begin, all.end(),
                       [worker](auto number) { return number >> SocketId::worker_shift != worker; });
    if (begin == all.begin() && end == all.end()) {
      output.sockets = std::move(all);
      return add_to_inbox(worker, std::move(output));
    }
    output.sockets.assign(begin, end);
    add_to_inbox(worker, Output(output));
  }
}

void OutputRouter::add_to_inbox(std::size_t worker, Output&& output) {
  if (worker >= inboxes_.size() || !inboxes_[worker].wake) return;
  Inbox& inbox = inboxes_[worker];
  inbox.outputs.push_back(std::move(output));
  if (inbox.outputs.size() == 1) inbox.wake();
}

}  // namespace ringside::sockets
