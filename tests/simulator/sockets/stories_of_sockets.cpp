// Rooms whose sockets enter at any member (decision 0116). The clients only record; checks_of_rooms.cpp judges.
#include "daemon/base/text.hpp"
#include "tests/simulator/app.hpp"
#include "tests/simulator/sockets/work.hpp"

namespace ringside::simulator {
namespace {

using Opcode = WebSocket::Opcode;

// Longer than any message may wait, even if the entry is paused meanwhile.
constexpr Duration longest_wait = 150s;

// One pong may answer several pings (RFC 6455 5.5.3). Its payload is the number of pings up to the one that it answers.
void record_pong(Visit& visit, std::string_view payload) {
  for (std::size_t i = 0; i < id_in(payload); ++i)
    visit.own_pings.at(i).end = std::min(visit.own_pings.at(i).end, now());
}

void record_text(Visit& visit, std::string_view text) {
  const auto unanswered = std::ranges::find(visit.own_beats, forever, &Span::end);
  if (text == Heartbeat::send)
    visit.beats.push_back(now());
  else if (text == Heartbeat::reply && unanswered != visit.own_beats.end())
    unanswered->end = now();
  else if (take_prefix(text, "o"))
    visit.received.push_back(id_in(text));
  else
    visit.followed.push_back(id_in(text));
}

// Records what comes until the deadline. Returns the code of the close if that has come.
std::optional<int> listen_until(Time deadline, WebSocket& socket, Visit& visit) {
  while (const auto frame = socket.receive(deadline)) {
    // The app's replies have no type, so those to binary messages are binary.
    if (frame->opcode == Opcode::text || frame->opcode == Opcode::binary ||
        frame->code == Room::disconnect_code)
      record_text(visit, frame->payload);
    if (frame->opcode == Opcode::pong) record_pong(visit, frame->payload);
    if (frame->opcode == Opcode::ping) visit.pings.push_back(now());
    if (frame->opcode == Opcode::ping && !visit.is_mute && visit.is_open())
      socket.send(Opcode::pong, frame->payload);
    if (frame->opcode != Opcode::close) continue;
    visit.reason = frame->payload;
    return frame->code;
  }
  return std::nullopt;
}

// Ringside has closed the socket with this code.
void accept_close(WebSocket& socket, Visit& visit, int code) {
  visit.ended = now();
  visit.code = code;
  if (code != WebSocket::no_close_frame) socket.send_close(code);
}

// A client that does not wait for the answer ends its connection right behind its Close frame.
void leave_room(WebSocket& socket, Visit& visit, int code, bool awaits_answer) {
  visit.ended = now();
  visit.client_left = true;
  visit.code = code;
  if (code == WebSocket::no_close_frame) return;
  socket.send_close(code);
  if (!awaits_answer) return;
  const int answer = listen_until(now() + longest_wait, socket, visit).value_or(WebSocket::no_close_frame);
  visit.answer = {now(), answer};
}

}  // namespace

void SocketWork::fill_rooms() {
  for (int number = 0; number < 3; ++number) {
    const std::string key = "room" + std::to_string(number) + "-" + std::to_string(rng_.below(100));
    rooms_[key].has_stream = rng_.chance(1, 3);
    clients_.start([this, key] { announce(key); });
    for (auto seats = 1 + rng_.below(4); seats > 0; --seats)
      visitors_.push_back(&spawn([this, key] {
        for (sleep(between(rng_, 0s, 2s)); now() < Plan::load_ends; sleep(pause_in_room(3s))) visit_room(key);
      }));
  }
  // These have rooms of their own, where no handler of an ordinary visit waits behind their long turns.
  const auto repeat_in = [this](const std::string& key, auto story, Duration longest_pause) {
    rooms_[key];
    clients_.start([=, this] {
      for (Duration pause; now() + (pause = pause_in_room(longest_pause)) < Plan::load_ends;) {
        sleep(pause);
        (this->*story)(key);
      }
    });
  };
  const std::string suffix = std::to_string(rng_.below(100));
  for (int tabs = 0; tabs < 2; ++tabs) repeat_in("lobby-" + suffix, &SocketWork::reload_page, 20s);
  repeat_in("busy-" + suffix, &SocketWork::leave_busy_room, 10s);
}

void SocketWork::leave() {
  leaves_rooms_ = true;
  for (Thread* visitor : visitors_) Scheduler::get().join(*visitor);
}

// Output is in flight for milliseconds. So many pauses end just before a fault, or while a member returns.
Duration SocketWork::pause_in_room(Duration longest) {
  const Duration turn = 2ms + 4 * (plan_.network.latency + plan_.store_latency);
  Duration pause = between(rng_, 0s, longest);
  for (const Fault& fault : plan_.faults)
    for (const Time at : {fault.at - 2 * turn, fault.at + fault.lasts})
      if (at > now() && rng_.chance(1, 2)) pause = std::min(pause, at - now() + between(rng_, 0s, 3 * turn));
  return pause;
}

Script SocketWork::script_in_room(std::uint64_t fails_one_in) {
  Script script{.takes = between(rng_, 0s, rng_.chance(1, 12) ? 1000ms : 2ms)};
  if (rng_.chance(1, fails_one_in)) script.status = 500;
  return script;
}

// Output also comes from plain turns, and from calls without a turn.
void SocketWork::announce(const std::string& key) {
  Room& room = rooms_[key];
  for (Duration pause; now() + (pause = pause_in_room(12s)) < Plan::load_ends;) {
    sleep(pause);
    if (rng_.chance(2, 3)) {
      clients_.route(history_.add({Operation::Kind::post, key, script_in_room(4)}), "/rooms/");
      continue;
    }
    const std::string text = room.add({});
    Output& output = room.outputs.back();
    output.call = &clients_.call({key}, {"POST", "/v1/sockets/" + key, {}, text});
  }
}

void SocketWork::occupy_room(const std::string& key, Duration takes) {
  clients_.start(
      [=, this] { clients_.route(history_.add({Operation::Kind::post, key, {takes}}), "/rooms/"); });
}

void SocketWork::visit_room(const std::string& key) {
  const bool is_mute = rng_.chance(1, 15);
  WebSocket socket;
  Visit& visit = enter_room(key, socket,
                            {.follows_stream = rooms_[key].has_stream && rng_.chance(1, 2),
                             .expires = !is_mute && rng_.chance(1, 6),
                             .is_mute = is_mute});
  if (!visit.is_open()) return;
  if (const auto code = converse(key, socket, visit)) return accept_close(socket, visit, *code);
  constexpr std::array own_codes = {Room::leaving_code, WebSocket::no_code, WebSocket::no_close_frame};
  const bool waits = rng_.chance(3, 4);  // compilers draw the arguments of one call in different orders
  leave_room(socket, visit, own_codes[rng_.below(own_codes.size())], waits);
}

// The client reconnects as soon as its close is confirmed, while other turns keep the close event waiting.
void SocketWork::reload_page(const std::string& key) {
  std::string entry;
  for (auto left = 2 + rng_.below(4); left > 0; --left) {
    WebSocket socket;
    Visit& visit = enter_room(key, socket, {.entry = rng_.chance(1, 2) ? entry : ""});
    if (!visit.is_open()) return;
    entry = visit.entry;
    if (rng_.chance(1, 3)) say(key, socket, visit, script_in_room(60));
    for (auto turns = rng_.below(4); turns > 0; --turns) occupy_room(key, between(rng_, 0s, 100ms));
    if (const auto code = listen_until(now() + between(rng_, 0s, 50ms), socket, visit))
      return accept_close(socket, visit, *code);
    leave_room(socket, visit, Room::leaving_code, true);
  }
}

// The client's messages wait for up to 45 s, which is longer than any timeout of its connection. No single turn is
// so long that a drain would have to cut it off.
void SocketWork::leave_busy_room(const std::string& key) {
  WebSocket socket;
  Visit& visit = enter_room(key, socket, {});
  if (!visit.is_open()) return;
  occupy_room(key, between(rng_, 2s, 9s));
  const Duration longest = rng_.chance(1, 3) ? 3000ms : 2ms;
  auto code = listen_until(now() + 200ms, socket, visit);
  for (auto left = 1 + rng_.below(12); left > 0 && !code; --left) {
    say(key, socket, visit, {.takes = between(rng_, longest / 2, longest)});
    if (!rng_.chance(1, 3)) continue;
    probe(socket, visit);
    code = listen_until(now() + between(rng_, 0s, 2s), socket, visit);
  }
  if (code) return accept_close(socket, visit, *code);
  leave_room(socket, visit, Room::leaving_code, rng_.chance(1, 3));
  socket = {};
  // A page that reloads comes back while its last messages are still waiting.
  if (rng_.chance(1, 2)) {
    sleep(1s);
    if (Visit& next = enter_room(key, socket, {}); next.is_open())
      leave_room(socket, next, Room::leaving_code, false);
    socket = {};
  }
  // Further visits would make the queue of this room longer than an open may wait.
  sleep(9s + std::ssize(visit.messages) * longest);
}

// A gateway outlives the hosts that the message kills, so it could carry the message to all of them.
void SocketWork::poison_room() {
  sleep(between(rng_, Plan::load_begins + 1s, Plan::load_begins + 20s) - now());
  const std::string key = rooms_.rbegin()->first;
  WebSocket socket;
  Visit& visit = enter_room(key, socket, {.entry = rng_.chance(2, 3) ? plan_.gateway : ""});
  if (!visit.is_open()) return;
  say(key, socket, visit,
      {.takes = between(rng_, 0s, 100ms),
       .status = 500,
       .ends = rng_.chance(2, 3) ? Script::Ends::app_and_daemon : Script::Ends::app});
  if (rng_.chance(1, 2)) say(key, socket, visit, {});
  if (const auto code = listen_until(now() + longest_wait, socket, visit))
    return accept_close(socket, visit, *code);
  clients_.report("poison_survived", key, "socket " + std::to_string(visit.open) + " is still open");
  leave_room(socket, visit, WebSocket::no_close_frame, false);
}

// Some clients are gone before the 101, perhaps after the commit.
Visit& SocketWork::enter_room(const std::string& key, WebSocket& socket, Visit wanted) {
  Script opening = script_in_room(15);
  if (rng_.chance(1, 20)) opening.status = std::array{429, 502, 503, 504}[rng_.below(4)];
  const Script closing{.failing_runs = rng_.chance(1, 8) ? 1 + static_cast<int>(rng_.below(3)) : 0,
                       .failure = rng_.chance(1, 2) ? 500 : 503};
  const Host& entry = cluster_.entry(wanted.entry);
  wanted.entry = entry.name;
  wanted.open = history_.add({Operation::Kind::socket_open, key, opening}).id;
  wanted.close = history_.add({Operation::Kind::socket_close, key, closing}).id;
  wanted.has_heartbeat = rng_.chance(1, 3);
  Visit& visit = rooms_[key].visits[wanted.open] = wanted;

  const std::string target =
      (visit.has_heartbeat ? "/heartbeat/" : "/rooms/") + key + "/" + std::to_string(visit.open);
  Call& made = history_.calls.emplace_back(Call{key, 0, entry.name, "GET " + target, {now()}});
  visit.handshake = &made;
  made.client_left = rng_.chance(1, 10);
  const Duration brief = between(rng_, 0s, 2ms + 10 * plan_.network.latency + 4 * plan_.store_latency);
  made.response = socket.open({entry.ip, ingress_port}, target,
                              std::string(Room::first_protocol) + ", " + std::string(Room::second_protocol),
                              made.client_left ? brief : 70s);
  made.span.end = now();
  if (made.response.status == 101 && made.response.field("sec-websocket-protocol") == Room::second_protocol) {
    visit.accepted = now();
    return visit;
  }
  if (made.response.status == 101)
    visit.turned_away = listen_until(now() + longest_wait, socket, visit).value_or(0);
  visit.ended = now();
  return visit;
}

std::optional<int> SocketWork::converse(const std::string& key, WebSocket& socket, Visit& visit) {
  // A message would tell the entry that its socket is no longer listed, so some clients only listen.
  const bool talks = !visit.is_mute && rng_.chance(3, 4), stays = rng_.chance(1, 2);
  while (talks) {
    if (const auto code = listen_until(std::min(now() + pause_in_room(8s), Plan::load_ends), socket, visit))
      return code;
    if (now() >= Plan::load_ends) break;
    for (auto left = 1 + rng_.below(3); left > 0; --left) say(key, socket, visit, script_of_message());
    if (rng_.chance(1, 3)) probe(socket, visit);
    if (!stays && rng_.chance(1, 3)) return std::nullopt;
  }
  // A mute client stays until its entry must have given it up.
  while (!leaves_rooms_ || (visit.is_mute && now() <= visit.accepted + Visit::longest_mute_time))
    if (const auto code = listen_until(now() + 500ms, socket, visit)) return code;
  return std::nullopt;
}

// Some messages are put off a few times, and a few until ringside gives up.
Script SocketWork::script_of_message() {
  Script script = script_in_room(60);
  if (rng_.chance(1, 60))
    script.status = Script::refusal;
  else if (rng_.chance(1, 5))
    script.writes = Script::Writes::nothing;
  if (!rng_.chance(1, 15)) return script;
  script.failure = std::array{429, 502, 503, 504}[rng_.below(4)];
  script.failing_runs =
      rng_.chance(1, 8) ? std::numeric_limits<int>::max() : 1 + static_cast<int>(rng_.below(4));
  script.takes = std::min<Duration>(script.takes, 2ms);
  if (Script::means_not_now(script.failure) && rng_.chance(1, 2)) script.retry_after = 2s;
  return script;
}

void SocketWork::probe(WebSocket& socket, Visit& visit) {
  if (visit.has_heartbeat && rng_.chance(1, 2)) {
    visit.own_beats.push_back({now()});
    return socket.send(Opcode::text, Heartbeat::receive);
  }
  visit.own_pings.push_back({now()});
  socket.send(Opcode::ping, std::to_string(visit.own_pings.size()));
}

void SocketWork::say(const std::string& key, WebSocket& socket, Visit& visit, const Script& script) {
  visit.messages.push_back(history_.add({Operation::Kind::socket_message, key, script}).id);
  const std::string text = std::to_string(visit.messages.back());
  if (rng_.chance(9, 10)) return socket.send(rng_.chance(1, 4) ? Opcode::binary : Opcode::text, text);
  socket.send(Opcode::text, text.substr(0, 1), false);
  socket.send(Opcode::ping, "");
  socket.send(Opcode::continuation, text.substr(1) + std::string(200, '.'));
}

std::optional<Violation> SocketWork::wrong_presence() {
  for (const auto& [key, room] : rooms_) {
    const HttpMessage& list = clients_.call({key}, {"GET", "/v1/sockets/" + key}).response;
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
