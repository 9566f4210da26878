#include "daemon/sockets/reports.hpp"

#include "daemon/worker/state/placement.hpp"

namespace ringside::sockets {

void SocketReports::add(std::string key, std::string subject, std::string details) {
  if (pending_.size() >= 2 * limits::worker_sockets) return;
  const auto [at, is_new] = pending_.try_emplace({std::move(key), std::move(subject)}, std::move(details));
  if (is_new) enqueue(at);
}

void SocketReports::drop_waiting() {
  for (auto& [owner, queue] : owner_queues_)
    for (const auto report : std::exchange(queue.waiting, {})) pending_.erase(report);
}

void SocketReports::enqueue(Pending::iterator report) {
  const std::string owner(worker::place_of(context_, report->first.first).member.address);
  const auto queue = owner_queues_.try_emplace(owner).first;
  queue->second.waiting.push_back(report);
  send_waiting(queue);
}

// A hung owner could use up all the shared slots, so every owner is also guaranteed a few of its own.
void SocketReports::send_waiting(OwnerQueues::iterator at) {
  OwnerQueue& queue = at->second;
  while (!queue.waiting.empty() &&
         (calls_.size() < limits::socket_reports || queue.calls < limits::socket_reports / 8)) {
    send(at, queue.waiting.front());
    queue.waiting.pop_front();
  }
  if (queue.calls == 0) owner_queues_.erase(at);
}

void SocketReports::send(OwnerQueues::iterator queue, Pending::iterator report) {
  ++queue->second.calls;
  const auto call = calls_.emplace(calls_.end(), context_);
  const std::string target = std::string(report_path) + "?" + report->first.second + report->second;
  call->send(
      {.key = report->first.first, .method = "POST", .target = target, .timeout = limits::push_timeout},
      [this, queue, call, report](const worker::OwnCall::Answer& answer) {
        if (answer.status == 204 || answer.status == 400 || repeats_ == Repeats::no)
          pending_.erase(report);
        else
          failed_reports_.push_back(report);
        if (!failed_reports_.empty() && !retry_timer_.pending()) retry_timer_.after(limits::socket_pause_max);
        calls_.erase(call);
        --queue->second.calls;
        send_waiting(queue);
      });
}

void CloseAnnouncements::add(const std::string& key, SocketId id, Millis timeout) {
  if (calls_.size() >= limits::socket_reports) return;
  const std::string target = std::string(report_path) + "?closing=" + to_string(id);
  worker::OwnCall& call = calls_.try_emplace(id.number, context_).first->second;
  call.send({.key = key, .method = "POST", .target = target, .timeout = timeout},
            [this, id](const worker::OwnCall::Answer&) { calls_.erase(id.number); });
}

void CloseAnnouncements::withdraw(std::uint64_t socket_number) {
  if (auto call = calls_.extract(socket_number)) call.mapped().cancel();
}

void CloseAnnouncements::withdraw_all() {
  while (!calls_.empty()) withdraw(calls_.begin()->first);
}

void SocketScanner::run(SocketId first, SocketId last, OnDone then) {
  found_.clear();
  on_done_ = std::move(then);
  read_page_from({.first = first, .last = last, .only_ids = true});
}

void SocketScanner::read_page_from(const SocketScan& scan) {
  query_.run(
      {}, [scan](store::Store& store) { return list_sockets(store, scan, limits::state_list); },
      [this, scan](store::Page<KeyedSocket> page) {
        for (auto& [key, socket] : page.items) found_.emplace_back(socket->id, std::move(key));
        if (!page.last) return report_result(std::exchange(found_, {}));
        read_page_from({page.last->socket->id, page.last->key, scan.last, scan.only_ids});
      });
}

}  // namespace ringside::sockets
