// A handshake whose open, the request that tells the app about a new socket, hasn't been answered yet. It keeps what is
// needed to forward the open later, because the open may have to wait for its room, or be retried.
#pragma once

#include "daemon/sockets/model/output.hpp"
#include "daemon/worker/downstream/client_request.hpp"

namespace ringside::sockets {

// The client's request must be postponed, and must still exist whenever forward() or turn_away() is called.
class PendingOpen {
 public:
  PendingOpen(worker::Context&, worker::ClientRequest&, const http::RequestHead&, worker::Route,
              const worker::Client&);

  void forward(Instant now, SocketId);
  void turn_away(api::Code);  // asks the client to reconnect
  // Call when the forwarded open has failed with this error. Returns true if it will be retried at `retry_at`.
  [[nodiscard]] bool schedule_retry(Instant now, std::string_view error);

  [[nodiscard]] bool is_in_flight() const { return is_in_flight_; }
  [[nodiscard]] std::size_t bytes() const { return bytes_; }  // memory usage

  Instant retry_at = never;
  Instant waits_until;  // an open that hasn't been forwarded by then is turned away

 private:
  worker::Context& context_;
  worker::ClientRequest& request_;
  const worker::Client& client_;  // belongs to the connection
  worker::OwnedHead head_;
  worker::Route route_;
  std::size_t bytes_;
  Millis attempt_time_;
  Instant deadline_;
  int failures_ = 0;
  bool is_in_flight_ = false;
};

// Asks the client of a handshake to reconnect, because this member can't take its socket now.
void turn_away(worker::Context&, worker::ClientRequest&, const http::RequestHead&, api::Code);

}  // namespace ringside::sockets
