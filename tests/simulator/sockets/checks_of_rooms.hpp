// Judges the promises of sockets. check_history() has those that events share with all turns, such as one effect.
#pragma once

#include "tests/simulator/cluster.hpp"
#include "tests/simulator/sockets/room.hpp"

namespace ringside::simulator {

// Something that a healed cluster still owes: a message's turn, output or a resume, a part of a stream, or a close.
[[nodiscard]] std::optional<Violation> owed_to_rooms(History&, Cluster&, const Rooms&);

// Reports what no later event can mend. Call it before the members stop, since that closes sockets.
void check_rooms(History&, Cluster&, const Rooms&);

}  // namespace ringside::simulator
