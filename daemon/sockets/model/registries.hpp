// Connects sockets to the table of keys. It applies SocketChanges when a key commits, and makes a new socket
// wait for the close events of earlier ones. Pure: no clock, I/O or threads.
//
// A key's socket registry is the stored list of its sockets. A turn is a request's exclusive access to its
// key, and its changes are committed together.
#pragma once

#include "daemon/messages/model/outboxes.hpp"
#include "daemon/sockets/model/registry.hpp"

namespace ringside::sockets {

class Registries final : public keys::PartType {
 public:
  using Send = std::function<void(std::vector<Output>)>;

  // `send` gets the output of each commit once it is stored, in order, while the key's shard is locked. The
  // key isn't released to its next owner until Table::end_hold() has been called for each output that is
  // addressed to another process.
  Registries(ProcessId self, messages::Outboxes&, Send send);

  // A handler can't know that a client has left during its turn, so sending to that socket must not be an
  // error.
  [[nodiscard]] bool is_fixed_for_turn() const override { return true; }
  // Applies a commit's SocketChanges. Returns false if they repeat an event that was already handled.
  [[nodiscard]] bool apply(keys::Draft&) const override;
  // Adds the output to what a turn has used. Returns the text of the limit if that is exceeded, or else "".
  [[nodiscard]] std::string add_usage(keys::TurnUsage&, const keys::Operations&) const override;

  // Returns the condition that the request that opens a socket must wait for: that the app has been sent
  // the close events of earlier sockets.
  [[nodiscard]] std::shared_ptr<keys::Condition> after_earlier_closes() const;

 private:
  const ProcessId self_;
  messages::Outboxes& outboxes_;
  const Send send_;
};

// The keys::Access::marker that announces that this socket is about to close. While that access is running
// and the socket is still open, requests that open a socket wait for this close too.
[[nodiscard]] inline keys::RepeatId closing_marker(SocketId id) {
  return {id.process, id.number};
}

// The header in which members tell each other which SocketEvent a request delivers. The app gets only the
// socket's id in it.
inline constexpr std::string_view event_field = "Ringside-Socket";
// The header in which an entry member passes on the flow_of_client() of an open or a message.
inline constexpr std::string_view flow_field = "Ringside-Socket-Flow";

}  // namespace ringside::sockets
