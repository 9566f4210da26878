#include "tests/simulator/sockets/work.hpp"

#include <iomanip>
#include <sstream>

#include "tests/simulator/sockets/checks_of_rooms.hpp"

namespace ringside::simulator {
namespace {

// The timer of a heartbeat could hide a missed wakeup, so only some sockets have one.
std::string routes_with_sockets() {
  std::ostringstream routes;
  routes << R"(
  - {match: "/rooms/{key}/**", key: "{key}", socket: true}
  - match: "/heartbeat/{key}/**"
    key: "{key}"
    socket: true
    heartbeat: {send: )"
         << std::quoted(Heartbeat::send) << ", every: " << Heartbeat::every / 1s
         << "s, receive: " << std::quoted(Heartbeat::receive) << ", reply: " << std::quoted(Heartbeat::reply)
         << "}\n";
  return routes.str();
}

[[maybe_unused]] const bool has_sockets = add_feature(
    Work::sockets, {start_work<SocketWork>, {"sockets_open", "sockets_bytes"}, routes_with_sockets()});

}  // namespace

void SocketWork::begin_load() {
  if (plan_.has(Work::sockets)) fill_rooms();
}

bool SocketWork::play_poison() {
  if (plan_.has(Work::sockets)) poison_room();
  return plan_.has(Work::sockets);
}

std::optional<Violation> SocketWork::owed() {
  const auto debt = owed_to_rooms(history_, cluster_, rooms_);
  return debt ? debt : wrong_presence();
}

void SocketWork::check_before_stop() {
  check_rooms(history_, cluster_, rooms_);
}

}  // namespace ringside::simulator
