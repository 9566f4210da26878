#include "daemon/worker/exchange/connection_limiter.hpp"

#include <sys/ioctl.h>
#include <sys/resource.h>

#include <algorithm>
#include <limits>

namespace ringside::worker {
namespace {

// The limit is read each time, because an operator can change it while the process runs (prlimit(1)).
std::size_t percent_of_descriptors(std::size_t percent) {
  rlimit files{RLIM_INFINITY, RLIM_INFINITY};
  ::getrlimit(RLIMIT_NOFILE, &files);
  return std::min<rlim_t>(files.rlim_cur, std::numeric_limits<int>::max()) * percent / 100;
}

// Whether the listener accepts clients that have no credentials.
bool is_public(Listener listener) {
  return listener == Listener::ingress || listener == Listener::telemetry;
}

bool descriptors_have_reached(const Context& context, std::size_t percent) {
  std::int64_t open = 0;
  for (const auto& worker : context.all_metrics.workers)
    open += worker->connections_open.value() + worker->app_connections.value();
  return std::cmp_greater_equal(open, percent_of_descriptors(percent));
}

}  // namespace

bool descriptors_are_scarce(const Context& context) {
  return descriptors_have_reached(context, limits::descriptors_percent_long_lived);
}

std::int64_t bytes_in_transit(const net::Stream& stream) {
  int unacknowledged = 0;
  ::ioctl(stream.descriptor(), TIOCOUTQ, &unacknowledged);  // tcp(7); a failure leaves it at 0
  return static_cast<std::int64_t>(stream.backlog()) + unacknowledged;
}

std::size_t ConnectionLimiter::limit(Listener listener) const {
  if (!is_public(listener)) return context_.client_limits.connections;
  const std::size_t process_limit =
      percent_of_descriptors(listener == Listener::ingress ? limits::descriptors_percent_ingress
                                                           : limits::descriptors_percent_telemetry);
  // Sockets that ringside holds have their own limits and need no connection to the app, so they count for
  // less here. That lets them reach descriptors_percent_long_lived even if they are spread unevenly over the
  // workers. The same goes for handshakes that are waiting to become such sockets.
  const auto held_sockets =
      listener == Listener::ingress
          ? static_cast<std::size_t>(context_.metrics.sockets_open.value()) + context_.postponed_requests
          : 0;
  return std::min(context_.client_limits.connections + held_sockets,
                  process_limit / context_.all_metrics.workers.size() + 1 + held_sockets * 2 / 5);
}

// Idle connections must not use up the descriptors that new streams need. So when descriptors run low, each
// new connection evicts two idle ones, which makes their number fall.
bool ConnectionLimiter::make_room(Listener listener) {
  constexpr std::size_t margin_percent = 5;
  List& open = list_of(listener);
  if (!is_public(listener)) return open.size() < limit(listener);
  for (int i = 0;
       i < 2 && descriptors_have_reached(context_, limits::descriptors_percent_long_lived - margin_percent);
       ++i)
    evict_one(open, Clock::now() - limits::stall_time);
  return open.size() < limit(listener) || evict_one(open, Clock::now());
}

// Scanning all connections would make a flood of new connections expensive. So each call samples only a few,
// and rotates the list so that the next call samples different ones.
bool ConnectionLimiter::evict_one(List& open, Instant since) {
  ClientConnection* oldest = nullptr;
  for (auto left = std::min(open.size(), limits::connections_compared); left > 0; --left) {
    ClientConnection& each = open.front();
    open.splice(open.end(), open, open.begin());
    if (const Instant evictable_at = each.evictable_since(); evictable_at <= since) {
      since = evictable_at;
      oldest = &each;
    }
  }
  if (oldest == nullptr) return false;
  context_.metrics.clients_refused.add();
  oldest->close_for_eviction();
  return true;
}

void ConnectionLimiter::add(ClientConnection& connection, Listener listener) {
  connection.listener_ = listener;
  list_of(listener).push_back(connection);
}

void ConnectionLimiter::remove(ClientConnection& connection) {
  List& open = list_of(connection.listener_);
  if (connection.is_linked()) open.erase(open.iterator_to(connection));
}

}  // namespace ringside::worker
