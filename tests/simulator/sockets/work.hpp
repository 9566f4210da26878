// The clients, the app and the checks of sockets, as a run sees them.
#pragma once

#include "tests/simulator/clients.hpp"
#include "tests/simulator/sockets/room.hpp"
#include "tests/simulator/sockets/websocket.hpp"

namespace ringside::simulator {

class SocketWork final : public FeatureWork {
 public:
  using FeatureWork::FeatureWork;

  // Handles an event of a socket, or a plain request of its route (app_of_rooms.cpp).
  std::optional<HttpMessage> handle(const HttpMessage&) override;
  void begin_load() override;
  bool play_poison() override;
  std::optional<Violation> owed() override;
  // Sockets stay open after the load, until this call. It waits until their clients have left.
  void leave() override;
  void check_before_stop() override;

 private:
  // --- stories_of_sockets.cpp
  void fill_rooms();
  void poison_room();
  // A room whose list differs from its open sockets.
  std::optional<Violation> wrong_presence();
  Duration pause_in_room(Duration longest);
  Script script_in_room(std::uint64_t fails_one_in);
  void announce(const std::string& key);
  void visit_room(const std::string& key);
  void reload_page(const std::string& key);
  void leave_busy_room(const std::string& key);
  void occupy_room(const std::string& key, Duration);  // starts a turn that takes so long
  // Adds the visit to its room, and makes the handshake, at Visit::entry if that is ready.
  Visit& enter_room(const std::string& key, WebSocket&, Visit);
  // Returns the code with which ringside has closed the socket. Nothing: the client wants to leave.
  std::optional<int> converse(const std::string& key, WebSocket&, Visit&);
  Script script_of_message();
  void say(const std::string& key, WebSocket&, Visit&, const Script&);
  void probe(WebSocket&, Visit&);  // sends a ping or a heartbeat

  Rooms rooms_;  // apps and clients share them
  std::vector<Thread*> visitors_;
  bool leaves_rooms_ = false;
};

}  // namespace ringside::simulator
