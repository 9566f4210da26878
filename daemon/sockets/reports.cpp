#include "daemon/sockets/reports.hpp"

#include "daemon/worker/state/placement.hpp"

namespace ringside::sockets {

std::uint64_t owner_id(const worker::Context& context, std::string_view key) {
  return TextHash()(worker::place_of(context, key).member.address);
}

void SocketReports::add(std::string key, std::string subject, std::string details) {
  if (pending_.size() >= 2 * limits::worker_sockets) return;
  const auto [at, is_new] = pending_.try_emplace({std::move(key), std::move(subject)});
  if (!is_new) return;
  at->second.name = &at->first;
  at->second.details = std::move(details);
  enqueue(at->second);
}

void SocketReports::drop_waiting() {
  for (auto at = pending_.begin(); at != pending_.end();) {
    const bool is_waiting = at->second.is_waiting();
    if (is_waiting) at->second.release();
    at = is_waiting ? pending_.erase(at) : std::next(at);
  }
}

void SocketReports::enqueue(Report& report) {
  const std::string& key = report.name->first;
  if (limiter_.acquire(report, owner_id(context_, key), room_id(key))) send(report);
}

void SocketReports::send(Report& report) {
  const auto call = calls_.emplace(calls_.end(), context_);
  const std::string target = std::string(report_path) + "?" + report.name->second + report.details;
  call->send({.key = report.name->first, .method = "POST", .target = target, .timeout = limits::push_timeout},
             [this, call, &report](const worker::OwnCall::Answer& answer) {
               report.release();
               if (answer.status == 204 || answer.status == 400 || repeats_ == Repeats::no)
                 pending_.erase(pending_.find(*report.name));
               else
                 failed_reports_.push_back(&report);
               if (!failed_reports_.empty() && !retry_timer_.pending())
                 retry_timer_.after(limits::socket_pause_max);
               calls_.erase(call);
               while (RoomLimiter::Claim* const next = limiter_.next()) send(static_cast<Report&>(*next));
             });
}

void CloseAnnouncements::add(const std::string& key, SocketId id, Millis timeout) {
  Announcement& added = announcements_.try_emplace(id.number, context_).first->second;
  if (!limiter_.acquire(added.slot, owner_id(context_, key), room_id(key))) return withdraw(id.number);
  const std::string target = std::string(report_path) + "?closing=" + to_string(id);
  added.call.send({.key = key, .method = "POST", .target = target, .timeout = timeout},
                  [this, id](const worker::OwnCall::Answer&) { withdraw(id.number); });
}

void CloseAnnouncements::withdraw(std::uint64_t socket_number) {
  auto withdrawn = announcements_.extract(socket_number);
  if (!withdrawn) return;
  withdrawn.mapped().slot.release();
  withdrawn.mapped().call.cancel();
}

void CloseAnnouncements::withdraw_all() {
  while (!announcements_.empty()) withdraw(announcements_.begin()->first);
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
