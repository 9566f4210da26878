// Rooms whose sockets enter at any member (decision 0116). The clients only record; checks_of_rooms.cpp judges.
#include "daemon/base/text.hpp"
#include "tests/simulator/app.hpp"
#include "tests/simulator/clients.hpp"

namespace ringside::simulator {
namespace {

using Opcode = WebSocket::Opcode;

// Records what comes until the deadline. Returns the code of the close if that has come.
std::optional<int> listen_until(Time deadline, WebSocket& socket, Visit& visit) {
  while (const auto frame = socket.receive(deadline)) {
    std::string_view text = frame->payload;
    const bool is_output = frame->opcode == Opcode::text || frame->code == Room::disconnect_code;
    if (is_output && take_prefix(text, "o"))
      visit.received.push_back(id_in(text));
    else if (frame->opcode == Opcode::text)
      visit.followed.push_back(id_in(text));
    if (frame->opcode == Opcode::ping && !visit.is_mute) socket.send(Opcode::pong, text);
    if (frame->opcode == Opcode::close) return frame->code;
  }
  return std::nullopt;
}

}  // namespace

void Clients::fill_rooms() {
  for (int number = 0; number < 3; ++number) {
    const std::string key = "room" + std::to_string(number) + "-" + std::to_string(rng_.below(100));
    cluster_.rooms()[key].has_stream = rng_.chance(1, 3);
    start([this, key] { announce(key); });
    for (auto seats = 1 + rng_.below(4); seats > 0; --seats)
      visitors_.push_back(&spawn([this, key] {
        for (sleep(between(rng_, 0s, 2s)); now() < Plan::load_ends; sleep(pause_in_room(3s))) visit_room(key);
      }));
  }
}

void Clients::leave_rooms() {
  leaves_rooms_ = true;
  for (Thread* visitor : visitors_) Scheduler::get().join(*visitor);
}

// Output is in flight for milliseconds. So many pauses end just before a fault, or while a member returns.
Duration Clients::pause_in_room(Duration longest) {
  const Duration turn = 2ms + 4 * (plan_.network.latency + plan_.store_latency);
  Duration pause = between(rng_, 0s, longest);
  for (const Fault& fault : plan_.faults)
    for (const Time at : {fault.at - 2 * turn, fault.at + fault.lasts})
      if (at > now() && rng_.chance(1, 2)) pause = std::min(pause, at - now() + between(rng_, 0s, 3 * turn));
  return pause;
}

Script Clients::script_in_room(std::uint64_t fails_one_in) {
  Script script{.takes = between(rng_, 0s, rng_.chance(1, 12) ? 1000ms : 2ms)};
  if (rng_.chance(1, fails_one_in)) script.status = 500;
  return script;
}

// Output also comes from plain turns, and from calls without a turn.
void Clients::announce(const std::string& key) {
  Room& room = cluster_.rooms()[key];
  for (Duration pause; now() + (pause = pause_in_room(12s)) < Plan::load_ends;) {
    sleep(pause);
    if (rng_.chance(2, 3)) {
      route(history_.add({Operation::Kind::post, key, script_in_room(4)}), "/rooms/");
      continue;
    }
    const std::string text = room.add({});
    Output& output = room.outputs.back();
    output.call = &call({key}, {"POST", "/v1/sockets/" + key, {}, text});
  }
}

void Clients::visit_room(const std::string& key) {
  Room& room = cluster_.rooms()[key];
  const Id open = history_.add({Operation::Kind::socket_open, key, script_in_room(15)}).id;
  const Id close =
      history_.add({Operation::Kind::socket_close, key, {.failing_runs = rng_.chance(1, 10)}}).id;
  Visit& visit = room.visits[open] = {.open = open,
                                      .close = close,
                                      .follows_stream = room.has_stream && rng_.chance(1, 2),
                                      .is_mute = rng_.chance(1, 15)};
  WebSocket socket;
  if (!shake_hands(key, socket, visit)) {
    visit.ended = now();
    return;
  }
  visit.accepted = now();
  const std::optional<int> code = converse(key, socket, visit);
  constexpr std::array own_codes = {Room::leaving_code, WebSocket::no_code, WebSocket::no_close_frame};
  visit.ended = now();
  visit.client_left = !code;
  visit.code = code.value_or(own_codes[rng_.below(own_codes.size())]);
  if (visit.code == WebSocket::no_close_frame) return;
  socket.send_close(visit.code);
  if (visit.client_left) listen_until(now() + 10s, socket, visit);
}

// Some clients are gone before the 101, perhaps after the commit.
bool Clients::shake_hands(const std::string& key, WebSocket& socket, Visit& visit) {
  const Host& entry = cluster_.entry();
  visit.entry = entry.name;
  const std::string target = "/rooms/" + key + "/" + std::to_string(visit.open);
  Call& made = history_.calls.emplace_back(Call{key, 0, entry.name, "GET " + target, {now()}});
  made.client_left = rng_.chance(1, 10);
  const Duration brief = between(rng_, 0s, 2ms + 10 * plan_.network.latency + 4 * plan_.store_latency);
  made.response = socket.open({entry.ip, ingress_port}, target, made.client_left ? brief : 70s);
  made.span.end = now();
  return made.response.status == 101;
}

std::optional<int> Clients::converse(const std::string& key, WebSocket& socket, Visit& visit) {
  // A message would tell the entry that its socket is no longer listed, so some clients only listen.
  const bool talks = !visit.is_mute && rng_.chance(3, 4), stays = rng_.chance(1, 2);
  while (talks) {
    if (const auto code = listen_until(std::min(now() + pause_in_room(8s), Plan::load_ends), socket, visit))
      return code;
    if (now() >= Plan::load_ends) break;
    for (auto left = 1 + rng_.below(3); left > 0; --left) say(key, socket, visit);
    if (!stays && rng_.chance(1, 3)) return std::nullopt;
  }
  // The load is shorter than the time after which an entry gives up a mute client.
  while (!leaves_rooms_ || (visit.is_mute && now() <= visit.accepted + Visit::longest_mute_time))
    if (const auto code = listen_until(now() + 500ms, socket, visit)) return code;
  return std::nullopt;
}

void Clients::say(const std::string& key, WebSocket& socket, Visit& visit) {
  Script script = script_in_room(60);
  if (rng_.chance(1, 60))
    script.status = Script::refusal;
  else if (rng_.chance(1, 5))
    script.writes = Script::Writes::nothing;
  visit.messages.push_back(history_.add({Operation::Kind::socket_message, key, script}).id);
  const std::string text = std::to_string(visit.messages.back());
  if (rng_.chance(9, 10)) return socket.send(rng_.chance(1, 4) ? Opcode::binary : Opcode::text, text);
  socket.send(Opcode::text, text.substr(0, 1), false);
  socket.send(Opcode::ping, "");
  socket.send(Opcode::continuation, text.substr(1) + std::string(200, '.'));
}

std::optional<Violation> Clients::wrong_presence() {
  for (const auto& [key, room] : cluster_.rooms()) {
    const HttpMessage& list = call({key}, {"GET", "/v1/sockets/" + key}).response;
    if (!list.is_success())
      return Violation{"wrong_presence", key, now(), "the list gives " + list.outcome()};
    for (const auto& [id, visit] : room.visits)
      if (!visit.socket.empty() && visit.is_open() == (list.body.find(visit.socket) == std::string::npos))
        return Violation{
            "wrong_presence", key, now(),
            "socket " + std::to_string(id) + (visit.is_open() ? " is not listed" : " is still listed")};
  }
  return std::nullopt;
}

}  // namespace ringside::simulator
