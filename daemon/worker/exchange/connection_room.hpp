// Limits the connections of clients, so that one listener cannot use up the places of another one, or the file
// descriptors that the app, other members and the store need (decisions/0098).
#pragma once

#include <array>
#include <boost/intrusive/list.hpp>

#include "daemon/net/stream.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::worker {

// Whether the connections of clients and to the app, of all workers, have reached
// limits::descriptors_percent_lasting of RLIMIT_NOFILE.
[[nodiscard]] bool descriptors_are_scarce(const Context&);

// Returns the bytes that wait for the client, here and in the kernel. Costs a system call.
[[nodiscard]] std::int64_t bytes_in_transit(const net::Stream&);

// Any client can claim gRPC, so the app must speak HTTP/2. An entry without an app leaves that to the owner.
[[nodiscard]] inline bool app_may_speak_grpc(const Context& context) {
  const auto& app = context.view->app_settings;
  return app.address.empty() || app.protocol == config::AppProtocol::h2c;
}

class ClientConnection : public boost::intrusive::list_base_hook<> {
 public:
  // Returns the time from which the connection may be closed for a new one, because it is idle or its requests
  // have stalled. `never`: it is in use.
  [[nodiscard]] virtual Instant spare_since() const = 0;
  virtual void give_way() = 0;  // closes the connection, which must call ConnectionRoom::remove()

 protected:
  virtual ~ClientConnection() = default;

 private:
  friend class ConnectionRoom;
  Listener listener_{};
};

// The connections of one worker, by the kind of their listener.
class ConnectionRoom {
 public:
  explicit ConnectionRoom(Context& context) : context_(context) {}

  [[nodiscard]] std::size_t limit(Listener) const;  // most connections of this worker
  // Returns false if a new connection must be refused. At the limit of a listener that needs no credentials, this
  // function closes a spare connection instead, if it finds one. It also does so before descriptors become scarce.
  [[nodiscard]] bool make_room(Listener);
  void add(ClientConnection&, Listener);
  void remove(ClientConnection&);  // does nothing for a connection that was not added

 private:
  using List = boost::intrusive::list<ClientConnection>;
  bool close_spare(List&, Instant since);  // false: none that it has compared was spare at `since`
  List& list_of(Listener listener) { return lists_[static_cast<std::size_t>(listener)]; }

  Context& context_;
  std::array<List, static_cast<std::size_t>(Listener::adapter) + 1> lists_;
};

}  // namespace ringside::worker
