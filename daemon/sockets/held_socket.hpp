// A WebSocket or EventSource connection that this member holds open for the app. It drives the
// Connection state machine.
//
// The event functions only record what has happened. advance() does the work later in the same iteration of
// the event loop, so that neither the connection nor an exchange is re-entered. The socket outlives its
// connection until its last message has been handled.
//
// The "open" is the request that tells the app about a new socket, and the "owner" is the member that serves
// the socket's key.
#pragma once

#include "daemon/sockets/client_output.hpp"
#include "daemon/sockets/message_request.hpp"
#include "daemon/sockets/model/connection.hpp"
#include "daemon/sockets/model/room_limiter.hpp"
#include "daemon/sockets/pending_open.hpp"
#include "daemon/sockets/wire.hpp"
#include "daemon/streams/reader.hpp"
#include "proto/websocket/reader.hpp"

namespace ringside::sockets {

class HeldSockets;

// The base class is the slot of the socket's open or message, of which only one is in flight at a time.
class HeldSocket : RoomLimiter::Claim {
 public:
  struct Handshake {
    SocketId id;
    std::string key, target;
    Millis timeout;  // for handling one message
    bool is_websocket;
    const routes::Heartbeat& heartbeat;  // survives a reload, as workers keep their old routes
    std::string flow;                    // see flow_of_client()
  };

  HeldSocket(HeldSockets&, worker::Downstream& client, Handshake);

  // Forwards the open to the owner as soon as its room has a slot for it.
  void open(std::unique_ptr<PendingOpen>);

  // --- Called by the connection, which makes no further calls after refused() or client_left().
  void accept(const AcceptedSocket&);
  [[nodiscard]] bool retries_open_after(std::string_view error);  // as Takeover::retries_after()
  void refused();  // the handshake failed, and the client gets a different response
  [[nodiscard]] std::size_t input_room() const;  // how many more bytes input() accepts
  void input(std::string_view);                  // may exceed input_room() only just before client_left()
  void input_ended();
  void client_reset();  // input that arrived before the reset is still delivered afterwards
  void drained();       // the connection can take more output
  void client_left();

  const Handshake handshake;

 private:
  friend class HeldSockets;
  using Cause = Connection::Cause;

  // Sends the client the stream that the app has named. Stream pages travel separately from the owner's
  // output, so the order is enforced here: the stream starts after the body of the open's response, and is
  // sent up to its current end before the app's close.
  class Feed final : worker::Downstream {
   public:
    Feed(HeldSocket&, streams::StreamRead, bool awaits_body);
    void drained();
    [[nodiscard]] bool end_at_tail();  // false: there is nothing to wait for

   private:
    void resume();
    void end(Connection::End);
    void send_reply(const http::ResponseHead&, bool end) override;
    void send_reply_body(std::string_view) override;
    void send_reply_end(const http::Trailers&) override;
    void abort_reply() override;
    // All or nothing, so that no other output is inserted in the middle of a frame.
    [[nodiscard]] std::size_t reply_room() const override { return socket_.output_.empty() ? SIZE_MAX : 0; }

    HeldSocket& socket_;
    streams::StreamReader reader_;
    bool ends_at_tail_ = false;
    // Limits the wait for the body of the open's response, which is lost if the owner crashes.
    net::Timer body_timer_{socket_.context_.timers, [this] { resume(); }};
  };

  void follow_stream(const Result<streams::StreamRead, api::Problem>&, bool awaits_body);
  [[nodiscard]] bool accepts_stream_data() const;  // whether stream data is still sent to the client
  void on_closed_by_owner(Connection::End);
  void schedule();  // has advance() called later in this iteration of the event loop
  void end(Connection::End);
  // For a member that is leaving. The Close frame has to wait for the queued messages, and until the client
  // has it, the client will go on sending. So the socket stays fully open until all of its input has been
  // handled.
  void end_when_idle();
  void send(ClientOutput::Item);
  void send_unshared(std::string bytes, bool is_paced = false);  // bytes that no other socket shares
  void send_heartbeat(const std::string& text);
  void set_ttl(Instant now, Millis);
  // Checks how much output the client has acknowledged over TCP.
  void measure_progress(Instant now);
  [[nodiscard]] bool advance(Instant now);  // false: the socket is to be destroyed
  void handle_response(Instant now, MessageRequest::Answer);
  [[nodiscard]] bool should_read_input() const;  // whether to read more input; false applies backpressure
  [[nodiscard]] bool has_unread_input() const;
  void read_frames();
  void handle_frame(websocket::Received);
  void carry_out_step(Instant now, Connection::Step);
  void advance_open(Instant now);
  void acquire_slot(Instant now, RoomLimiter&);
  void use_slot(Instant now);           // sends the open or the message that has got a slot
  [[nodiscard]] std::uint64_t owner();  // the owner_id() of the key
  void send_message(Instant now);
  void write_output_to_client(Instant now);
  void end_connection(Instant now);
  void answer_ping();
  void send_control(std::string_view frame);
  [[nodiscard]] std::size_t queued_bytes() const;  // messages and output, without the OutputBytes
  void update_memory_gauge();

  HeldSockets& worker_sockets_;  // this worker's sockets
  worker::Context& context_;
  worker::Downstream* client_;  // null: the connection is gone
  Connection core_;             // the state machine
  Instant accepted_at_ = never;
  bool is_scheduled_ = false, has_input_ended_ = false, was_reset_ = false, has_paused_input_ = false;
  bool has_owners_output_ = false;  // some output from the owner has arrived

  std::string input_;  // input that has not been parsed yet
  websocket::FrameReader frame_reader_{limits::socket_message_bytes};
  std::unique_ptr<MessageRequest> request_;     // null: none is in flight
  std::unique_ptr<PendingOpen> open_;           // null once the handshake has ended
  std::uint64_t owner_ = 0;                     // caches owner(); 0: the key may have moved since
  std::optional<std::string> unanswered_ping_;  // payload of the last unanswered ping

  OutputFilter filter_;
  ClientOutput output_;
  std::unique_ptr<Feed> feed_;
  // The bytes that the client had and had not acknowledged over TCP at the last measurement.
  std::int64_t acknowledged_bytes_ = 0, unacknowledged_bytes_ = 0;
  std::size_t counted_memory_ = 0;  // this socket's part of the memory gauge, without the OutputBytes
  net::Timer timer_;
};

// The connection's handle on its HeldSocket, which HeldSockets owns.
class SocketLink final : public worker::Takeover {
 public:
  explicit SocketLink(HeldSocket& socket) : socket_(&socket) {}

  void accept(const AcceptedSocket& accepted) { socket_->accept(accepted); }

 private:
  [[nodiscard]] bool is_long_lived() const override { return true; }
  [[nodiscard]] bool is_session() const override { return true; }  // each event is logged separately
  void drained() override { socket_->drained(); }
  void client_left() override {
    if (socket_ != nullptr) std::exchange(socket_, nullptr)->client_left();
  }
  [[nodiscard]] bool retries_after(std::string_view error) override {
    return socket_ != nullptr && socket_->retries_open_after(error);
  }
  // The client has got another response instead of the socket.
  void declined() override {
    if (socket_ != nullptr) std::exchange(socket_, nullptr)->refused();
  }
  [[nodiscard]] std::size_t input_room() const override { return socket_->input_room(); }
  void input(std::string_view data) override { socket_->input(data); }
  void input_ended() override { socket_->input_ended(); }
  void client_reset() override { socket_->client_reset(); }

  HeldSocket* socket_;  // null once the connection has let go of it
};

}  // namespace ringside::sockets
