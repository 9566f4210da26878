#include "daemon/swim/transitions.hpp"

#include <array>

namespace ringside::swim {
namespace {

// 1000 * ln(n), for n from 1.
constexpr std::array<std::int64_t, 11> logarithms{0,    693,  1099, 1386, 1609, 1792,
                                                  1946, 2079, 2197, 2303, 2398};

}  // namespace

using ringpop::Status;

Duration suspicion_time(Duration least, int suspect_factor, int confirmations, int wanted) {
  if (wanted <= 0 || suspect_factor <= 1 || confirmations >= wanted) return least;
  const auto log = [](int n) { return logarithms.at(static_cast<std::size_t>(n)); };
  const Duration most = least * suspect_factor;
  return most - (most - least) / log(wanted) * log(confirmations);
}

Suspicion::Suspicion(std::string_view first, int wanted, std::size_t others)
    : wanted_(std::min(wanted, static_cast<int>(std::min<std::size_t>(others, logarithms.size() - 1)))) {
  if (!first.empty()) accusers_.emplace_back(first);
}

bool Suspicion::confirm(std::string_view accuser) {
  if (accuser.empty() || confirmations() >= wanted_ ||
      std::ranges::find(accusers_, accuser) != accusers_.end())
    return false;
  accusers_.emplace_back(accuser);
  return true;
}

Duration Transitions::suspect_time(const Suspicion& suspicion) const {
  return suspicion_time(settings_.suspect_timeout, settings_.lifeguard.suspect_factor,
                        suspicion.confirmations(), suspicion.wanted());
}

std::optional<Duration> Transitions::timeout_for_status(Status status, const Suspicion& suspicion) const {
  switch (status) {
    case Status::alive:
    case Status::leave: return std::nullopt;
    case Status::suspect: return suspect_time(suspicion);
    case Status::faulty: return settings_.reap.faulty;
    case Status::tombstone: return settings_.reap.tombstone;
  }
  return std::nullopt;
}

void Transitions::on_status(Instant now, std::string_view address, Status status, std::int64_t incarnation,
                            Accusation accusation) {
  const auto at = timers_.find(address);
  const bool is_already_running =
      at != timers_.end() && at->second.from == status && at->second.incarnation == incarnation;
  if (is_already_running) return;
  cancel(address);
  Suspicion suspicion(accusation.accuser, settings_.lifeguard.confirmations, accusation.others);
  const auto time = timeout_for_status(status, suspicion);
  if (!time) return;
  const Instant deadline = now + *time;
  timers_.emplace(std::string(address), Timer{deadline, status, incarnation, now, std::move(suspicion)});
  by_deadline_.emplace(deadline, std::string(address));
}

Transitions::Timers::iterator Transitions::find_suspect(std::string_view address, std::int64_t incarnation) {
  const auto at = timers_.find(address);
  const bool is_match =
      at != timers_.end() && at->second.from == Status::suspect && at->second.incarnation == incarnation;
  return is_match ? at : timers_.end();
}

bool Transitions::confirm(std::string_view address, std::int64_t incarnation, std::string_view accuser) {
  const auto at = find_suspect(address, incarnation);
  if (at == timers_.end() || !at->second.suspicion.confirm(accuser)) return false;
  reschedule(at, std::min(at->second.deadline, at->second.began + suspect_time(at->second.suspicion)));
  return true;
}

void Transitions::confirm_all(std::string_view address, std::int64_t incarnation) {
  const auto at = find_suspect(address, incarnation);
  if (at != timers_.end())
    reschedule(at, std::min(at->second.deadline, at->second.began + settings_.suspect_timeout));
}

void Transitions::extend_after_pause(Instant now, Duration late, Duration grace) {
  for (auto at = timers_.begin(); at != timers_.end(); ++at) {
    if (at->second.from != Status::suspect) continue;
    at->second.began += late;
    reschedule(at, std::max(at->second.deadline + late, now + grace));
  }
}

void Transitions::reschedule(Timers::iterator at, Instant deadline) {
  by_deadline_.erase({at->second.deadline, at->first});
  at->second.deadline = deadline;
  by_deadline_.emplace(deadline, at->first);
}

void Transitions::cancel(std::string_view address) {
  const auto at = timers_.find(address);
  if (at == timers_.end()) return;
  by_deadline_.erase({at->second.deadline, at->first});
  timers_.erase(at);
}

std::optional<Transitions::Due> Transitions::pop_due(Instant now) {
  if (next_deadline() > now) return std::nullopt;
  const auto at = timers_.find(by_deadline_.begin()->second);
  Due due{at->first, at->second.from, at->second.incarnation};
  cancel(due.address);
  return due;
}

}  // namespace ringside::swim
