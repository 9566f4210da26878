#include "daemon/sockets/reports.hpp"

#include "daemon/worker/state/placement.hpp"

namespace ringside::sockets {

void SocketReports::add(std::string key, std::string subject, std::string details) {
  if (pending_.size() >= 2 * limits::worker_sockets) return;
  const auto [at, is_new] = pending_.try_emplace({std::move(key), std::move(subject)}, std::move(details));
  if (is_new) enqueue(at);
}

void SocketReports::drop_waiting() {
  for (auto& [owner, lane] : lanes_)
    for (const auto report : std::exchange(lane.waiting, {})) pending_.erase(report);
}

void SocketReports::enqueue(Pending::iterator report) {
  const std::string owner(worker::place_of(context_, report->first.first).member.address);
  const auto lane = lanes_.try_emplace(owner).first;
  lane->second.waiting.push_back(report);
  advance(lane);
}

// A hung owner could use up all the shared slots, so every owner is also guaranteed a few of its own.
void SocketReports::advance(Lanes::iterator at) {
  Lane& lane = at->second;
  while (!lane.waiting.empty() &&
         (calls_.size() < limits::socket_reports || lane.calls < limits::socket_reports / 8)) {
    send(at, lane.waiting.front());
    lane.waiting.pop_front();
  }
  if (lane.calls == 0) lanes_.erase(at);
}

void SocketReports::send(Lanes::iterator lane, Pending::iterator report) {
  ++lane->second.calls;
  const auto call = calls_.emplace(calls_.end(), context_);
  const std::string target = std::string(report_path) + "?" + report->first.second + report->second;
  call->send(
      {.key = report->first.first, .method = "POST", .target = target, .timeout = limits::push_timeout},
      [this, lane, call, report](const worker::OwnCall::Answer& answer) {
        if (answer.status == 204 || answer.status == 400 || repeats_ == Repeats::no)
          pending_.erase(report);
        else
          failed_.push_back(report);
        if (!failed_.empty() && !pause_.pending()) pause_.after(limits::socket_pause_max);
        calls_.erase(call);
        --lane->second.calls;
        advance(lane);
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

void SocketScanner::run(SocketId first, SocketId last, Then then) {
  found_.clear();
  then_ = std::move(then);
  read({.first = first, .last = last, .only_ids = true});
}

void SocketScanner::read(const SocketScan& scan) {
  query_.run(
      {}, [scan](store::Store& store) { return list_sockets(store, scan, limits::state_list); },
      [this, scan](store::Page<KeyedSocket> page) {
        for (auto& [key, socket] : page.items) found_.emplace_back(socket->id, std::move(key));
        if (!page.last) return end(std::exchange(found_, {}));
        read({page.last->socket->id, page.last->key, scan.last, scan.only_ids});
      });
}

}  // namespace ringside::sockets
