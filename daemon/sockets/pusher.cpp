// Sends socket output to other members. A socket's entry member is the cluster member that has the client's
// connection. A push is a request that carries a batch of output from a key's owner to an entry member.
#include "daemon/sockets/pusher.hpp"

#include "daemon/key_service/key_service.hpp"
#include "daemon/sockets/call.hpp"
#include "daemon/sockets/worker.hpp"

namespace ringside::sockets {

Pusher::EntryMember::EntryMember(Pusher& pusher, ProcessId id, std::string member)
    : process(id),
      name(std::move(member)),
      queue(router_of(pusher.context_).self, pusher.serial_),
      call(pusher.context_),
      timer(pusher.context_.timers, [this, &pusher] { pusher.on_timer(*this); }) {}

void Pusher::add(Output output) {
  EntryMember& entry =
      entry_members_.try_emplace(output.process, *this, output.process, output.entry).first->second;
  entry.queue.add(std::move(output), Clock::now());
  members_to_flush_.insert(entry.process);
}

void Pusher::flush() {
  for (const ProcessId process : std::exchange(members_to_flush_, {})) {
    EntryMember& entry = entry_members_.at(process);
    release_keys(entry);
    if (entry.call.is_idle() && entry.pause == Duration()) send_next_push(entry);
  }
}

bool Pusher::idle() const {
  return std::ranges::none_of(entry_members_,
                              [](const auto& each) { return each.second.queue.holds_keys(); });
}

bool Pusher::is_alive_in_gossip(const EntryMember& entry) const {
  const api::MemberView* const member = api::find_member(*context_.view, entry.name);
  return member != nullptr && api::is_running_peer(*member);
}

// If another process now runs under the entry member's name, it responds with socket_is_gone. That counts as
// confirmed, because no client is waiting for the output.
void Pusher::send_next_push(EntryMember& entry) {
  entry.push = entry.queue.next_push();
  if (entry.push.empty()) return entry.timer.after(limits::push_idle_time);
  entry.timer.cancel();
  if (api::find_member(*context_.view, entry.name) == nullptr) return on_push_result(entry, false);
  const std::string target = std::string(push_path) + "?process=" + std::to_string(entry.process);
  entry.call.send({.method = "POST",
                   .target = target,
                   .body = entry.push,
                   .timeout = limits::push_timeout,
                   .node = entry.name},
                  [this, &entry](const worker::OwnCall::Answer& answer) {
                    on_push_result(entry, answer.status == 204 || answer.status == socket_is_gone);
                  });
}

void Pusher::on_push_result(EntryMember& entry, bool is_confirmed) {
  is_confirmed ? entry.queue.confirmed(Clock::now())
               : entry.queue.failed(Clock::now(), is_alive_in_gossip(entry));
  release_keys(entry);
  if (!entry.queue.has_losses()) router_of(context_).forget_losses(entry.process);
  entry.pause = is_confirmed
                    ? Duration()
                    : std::clamp<Duration>(2 * entry.pause, limits::socket_pause, limits::socket_pause_max);
  is_confirmed ? send_next_push(entry) : entry.timer.after(entry.pause);
  on_progress_();
}

void Pusher::release_keys(EntryMember& entry) {
  const OutputQueue::Ended ended = entry.queue.take_ended();
  context_.metrics.socket_outputs_lost.add(ended.lost);
  if (ended.lost > 0) router_of(context_).note_loss(entry.process, ended.keys);
  for (const std::string& key : ended.keys)
    context_.key_service->with_key(key, [&key](keys::Table& table) { table.end_hold(key); });
}

// Retries a push, or forgets an idle or lost entry member. If a member has been silent this long, its sockets
// have already been closed.
void Pusher::on_timer(EntryMember& entry) {
  const bool is_lost = !entry.queue.holds_keys() && !is_alive_in_gossip(entry) &&
                       Clock::now() - entry.queue.moved_at() >= limits::push_idle_time;
  if (entry.pause != Duration() && !is_lost) return send_next_push(entry);
  router_of(context_).forget_losses(entry.process);
  entry_members_.erase(entry_members_.find(entry.process));
}

}  // namespace ringside::sockets
