// The scripted app. The path of a request ends with the id of its operation, whose Script says what to do.
#pragma once

#include "tests/simulator/cluster.hpp"

namespace ringside::simulator {

inline constexpr std::uint16_t app_port = 5000, api_port = 7600, peer_port = 7601, ingress_port = 8080,
                               dapr_port = 3500;

// An app has one of two types of Dapr's actors. So the owner of an actor's key often cannot be its host.
[[nodiscard]] std::string actor_type_of(const std::string& member);

// Handles an event of a socket, or a plain request of its route (app_of_rooms.cpp).
HttpMessage handle_room(History&, Cluster&, const HttpMessage& request);

// Serves on app_port of the current host. Never returns.
void run_app(History&, Cluster&);

}  // namespace ringside::simulator
