// With certificates, a member may speak only for itself: its gossip about itself must match its certificate.
// Its gossip about other members is trusted, as SWIM requires. Pure.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "proto/ringpop/messages.hpp"

namespace ringside::control {

// The peer at the other end of a connection.
struct Speaker {
  std::string address;             // its listen address, as announced or as dialled
  std::vector<std::string> names;  // in its certificate; empty: no certificate, so nothing is checked
};
// The name of the member at an address; empty: unknown.
using NameOf = std::function<std::string(const std::string& address)>;

// Why the message cannot come from the speaker, in one sentence; empty: it is valid. A request must have the
// speaker as its source and match its certificate. A response must not give it another member's name.
[[nodiscard]] std::string false_source(const Speaker&, const ringpop::Request&, const NameOf&);
[[nodiscard]] std::string false_source(const Speaker&, const ringpop::Response&);

}  // namespace ringside::control
