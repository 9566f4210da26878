// Limits client connections per listener, so that one listener's clients can't crowd out another's, or use up
// the file descriptors needed for the app, other members and the store (decisions/0098).
#pragma once

#include <array>
#include <boost/intrusive/list.hpp>

#include "daemon/net/stream.hpp"
#include "daemon/worker/exchange/context.hpp"

namespace ringside::worker {

// Whether the client and app connections of all workers together have reached
// limits::descriptors_percent_long_lived percent of RLIMIT_NOFILE.
[[nodiscard]] bool descriptors_are_scarce(const Context&);

// Returns how many bytes are still queued for the client, in this process and in the kernel. Costs a system
// call.
[[nodiscard]] std::int64_t bytes_in_transit(const net::Stream&);

// Any client can claim to speak gRPC, so the claim only counts if the app speaks HTTP/2. A node without an
// app leaves this check to the key's owner, to which it forwards the request.
[[nodiscard]] inline bool app_may_speak_grpc(const Context& context) {
  const auto& app = context.view->app_settings;
  return app.address.empty() || app.protocol == config::AppProtocol::h2c;
}

class ClientConnection : public boost::intrusive::list_base_hook<> {
 public:
  // Returns the time from which the connection may be evicted to make room for a new one, because it is idle
  // or its requests have stalled. Returns `never` if it is in use.
  [[nodiscard]] virtual Instant evictable_since() const = 0;
  virtual void close_for_eviction() = 0;  // closes the connection; must result in ConnectionLimiter::remove()

 protected:
  virtual ~ClientConnection() = default;

 private:
  friend class ConnectionLimiter;
  Listener listener_{};
};

// Tracks one worker's client connections, grouped by the kind of listener.
class ConnectionLimiter {
 public:
  explicit ConnectionLimiter(Context& context) : context_(context) {}

  [[nodiscard]] std::size_t limit(Listener) const;  // maximum number of connections on this worker
  // Returns false if a new connection must be refused. If a listener that needs no credentials is at its
  // limit, this function tries to evict an idle or stalled connection instead. It also evicts connections
  // when file descriptors are about to become scarce.
  [[nodiscard]] bool make_room(Listener);
  void add(ClientConnection&, Listener);
  void remove(ClientConnection&);  // does nothing for a connection that was not added

 private:
  using List = boost::intrusive::list<ClientConnection>;
  // Evicts a connection that was idle or stalled by `since`. Returns false if none of those sampled
  // qualifies.
  bool evict_one(List&, Instant since);
  List& list_of(Listener listener) { return lists_[static_cast<std::size_t>(listener)]; }

  Context& context_;
  std::array<List, static_cast<std::size_t>(Listener::adapter) + 1> lists_;
};

}  // namespace ringside::worker
