// Serves /v1/sockets at the key's owner, and the internal calls that members make for held sockets
// (decisions/0116).
//
// A held socket is a WebSocket or event stream that ringside keeps open for the app. A socket's entry member
// is the cluster member that has the client's connection. A push is a request that carries a batch of output
// from a key's owner to an entry member. A key's socket registry is the stored list of its sockets.
#pragma once

#include "daemon/sockets/wire.hpp"
#include "daemon/worker/state/key_call.hpp"

namespace ringside::sockets {

// The status with which an owner says that a socket is closed, or an entry member says that a push was meant
// for another process. It is not an error status, because like any normal response it has to wait for the
// store. A 205 from the app is changed to 204.
inline constexpr int socket_is_gone = 205;

class SocketCall final : public worker::KeyCall, keys::AccessGuard::Listener {
 public:
  explicit SocketCall(worker::HttpExchange& owner)
      : worker::KeyCall(owner), row_edit_(context_, handoff_test()) {}

 private:
  void start(const worker::IncomingRequest&, bool end) override;
  void send_body(std::string_view) override {}
  void send_end(const http::Trailers&) override;
  void cancel() override;

  void handle_push(const api::Query&);
  void handle_report(const api::Query&);
  void delay_opens_until_closed(SocketId closing);  // makes new sockets wait until this one has closed
  void defer_message(SocketId, const api::Query&);  // stores a socket message for later delivery
  void reply_with_list(const api::Query&, std::string_view path);
  void send_or_close(const api::Query&, std::string_view id);
  // With `needs_socket`, responds with 404 if the change's socket isn't open.
  void commit_change(SocketChange, bool needs_socket);

  // Callbacks for announcement_, which only needs to be held and does no work.
  void on_granted(keys::StateSnapshot&&) override {}
  void on_store_unavailable() override { refuse(worker::store_unavailable(context_, request().key)); }
  void on_settled(const keys::Settled&) override {}

  SocketRegistryPtr registry_;   // the socket registry that the last edit saw
  bool is_outbox_full_ = false;  // the last edit found the outbox full
  worker::RowEdit row_edit_;
  // While this is held, new sockets of the key wait for the close that the call has announced.
  keys::AccessGuard announcement_{*context_.access_guards, *this};
};

}  // namespace ringside::sockets
