// One stream of an accepted HTTP/2 connection: the framing that ClientRequest needs. Requests of another
// ringside have their key in the head. Those of a client are not trusted, as on an HTTP/1 connection
// (client_session.hpp).
#pragma once

#include <string>

#include "daemon/worker/downstream/client_request.hpp"
#include "daemon/worker/upstream/stream_window.hpp"
#include "proto/http2/session.hpp"

namespace ringside::worker {

class Http2Server;

class ServedStream final : public Downstream {
 public:
  explicit ServedStream(Http2Server& link);

  // --- from the Http2Server
  void begin(http2::StreamId id);  // may be called again after gone(), for another stream
  void begin_for_peer(const http::RequestHead&, bool end);
  void begin_for_client(const http::RequestHead&, const Client&, bool end);
  void take_body(std::string_view data);
  void take_end(const http::Trailers&);
  void writable();
  void gone();  // the stream has been closed
  void client_ended() {
    if (request_.is_exchange()) (void)request_.client_ended();
  }
  void cut(Cut what) { request_.cut(what); }
  [[nodiscard]] bool active() const { return request_.active(); }

  void send_continue() override;
  void send_interim(const http::ResponseHead&) override;
  void send_reply(const http::ResponseHead&, bool end) override;
  void send_reply_body(std::string_view) override;
  void send_reply_body_of(net::Pipe&) override;
  void send_reply_end(const http::Trailers&) override;
  void abort_reply() override;
  [[nodiscard]] std::size_t reply_backlog() const override;
  [[nodiscard]] std::size_t reply_room() const override;
  void more_body() override;
  [[nodiscard]] bool reads_answers() const override;

 private:
  void open_window();
  void body_sent(std::size_t bytes);

  Http2Server& link_;
  http2::StreamId id_ = 0;
  std::string pending_;    // body bytes that the request had no room for
  std::size_t taken_ = 0;  // how many of them the request has received
  StreamWindow window_{StreamWindow::Grows::no};
  http::OwnedTrailers trailers_;  // follow `pending_`
  bool body_ended_ = false;       // the sender has sent all of it
  bool gone_ = false;
  bool spliced_ = false;        // the reply passes from socket to socket, to a peer
  bool wants_continue_ = true;  // always for a peer: 100 tells it that the request was accepted

  ClientRequest request_;
};

}  // namespace ringside::worker
