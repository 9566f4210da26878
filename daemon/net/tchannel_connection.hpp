// A TChannel connection over TCP or a unix socket. It handles dialling, TLS, the handshake, framing and
// graceful shutdown. After the handshake the connection is symmetric, so either side may call the other.
//
// The connection doesn't track calls. It passes their frames to its owner, which keeps the tables of open
// calls. TchannelLink assembles whole calls (for gossip), and worker::TchannelSession relays calls frame by
// frame.
//
// Output accumulates in out() until flush(). The owner calls flush() once per iteration of the event loop, so
// that many frames are sent in one write.
//
// Any function, even close(), may be called from a TchannelEvents callback. But the connection must outlive
// the callback, so its owner has to defer destruction to the event loop. Not thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/net/connect.hpp"
#include "daemon/net/stream.hpp"
#include "daemon/net/tchannel_handshake.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/security/tls.hpp"
#include "proto/tchannel/message.hpp"

namespace ringside::net {

// Why a call got no response, or why a connection ended. The message is human-readable, and is used in the
// log.
struct CallFailure {
  Errc code = Errc::connection_lost;
  std::string message;
  // For a failed call, whether it may have run at the peer. For a connection that ended, whether it was open
  // for calls at the time.
  bool maybe_executed = false;
};

class TchannelEvents {
 public:
  [[nodiscard]] virtual TchannelSelf introduction() const = 0;  // the contents of this side's init frame
  virtual void on_connected(int /*fd*/) {}                      // dial() has connected; set socket options
  virtual void on_open(TchannelIdentity&&) = 0;                 // the handshake is complete
  virtual void on_heard(std::size_t bytes) = 0;                 // `bytes` new bytes have been read
  // Delivers a call, cancel or ping req frame. Return false to pause reading: the connection then delivers
  // the same frame again after resume().
  [[nodiscard]] virtual bool on_frame(const tchannel::FrameView&) = 0;
  virtual void on_error(const tchannel::FrameView&, const tchannel::Error&) = 0;  // one call has failed
  virtual void on_peer_drains() = 0;  // the peer finishes open calls but accepts no new ones here
  virtual void on_misbehaved(const std::string& /*what*/) {}  // the peer violated the protocol
  virtual void wants_flush() = 0;                             // asks the owner to call flush() soon
  virtual void on_written() = 0;                              // all queued output has been written
  [[nodiscard]] virtual bool unused() const = 0;              // no call is open in either direction
  virtual void on_calls_aborted(const CallFailure&) = 0;      // all calls have failed; on_closed() follows
  virtual void on_closed(const CallFailure&) = 0;             // called once; no event follows

 protected:
  ~TchannelEvents() = default;
};

class TchannelConnection final : public StreamEvents {
 public:
  struct Options {
    Duration init_time = limits::tchannel_init_time;  // timeout of the handshake
    // The peer is disconnected if output is queued for it and it reads nothing for this long.
    Duration stall_time = limits::relay_stall_time;
    // Empty buffers larger than this are freed. Choose a low value for connections that are mostly idle.
    std::size_t idle_buffer_bytes = limits::link_buffer_bytes;
  };
  TchannelConnection(boost::asio::io_context&, Timers&, TchannelEvents&, const Options&);

  // Connects to the first address in `to` that accepts. `tls` is a new session, or null for a plain
  // connection.
  void dial(const std::vector<Address>& to, Duration timeout, security::TlsSessionPtr tls);
  // Takes over an accepted connection, with the bytes that have been read from it.
  void adopt(Stream::Released);
  void adopt(Stream&&);

  [[nodiscard]] std::string& out() { return out_; }  // append whole frames, then events.wants_flush()
  void flush();
  // The number of output bytes that the kernel has not accepted yet.
  [[nodiscard]] std::size_t backlog() const { return out_.size() + (stream_ ? stream_->backlog() : 0); }
  void answer_ping(std::uint32_t id);
  void resume();  // redelivers the frame that on_frame() refused, and continues reading
  // Returns the id for a new call or ping. Ids wrap around, so those still in use (`open`) are skipped.
  template <class Calls>
  [[nodiscard]] std::uint32_t take_id(const Calls& open) {
    for (;;) {
      const std::uint32_t id = next_id_;
      next_id_ = next_id_ + 1 == tchannel::no_message_id ? 1 : next_id_ + 1;
      if (!open.contains(id)) return id;
    }
  }

  // drain() and retire() stop new calls, and end the connection once no call is open. drain() announces this
  // to the peer with an error frame; retire() does not.
  void drain(const std::string& why);
  void retire();
  void leave();  // writes the queued output, sends FIN and waits briefly for the peer's EOF
  void close(CallFailure);
  void abort(CallFailure);  // like close(), but sends RST and discards unacknowledged output
  // Sends a fatal error frame with this id, then ends the connection as leave() does.
  void hang_up(std::uint32_t id, const std::string& why);
  // Like hang_up(), for a protocol violation by the peer. on_misbehaved() and on_calls_aborted() follow.
  void fail_protocol(std::uint32_t id, const std::string& why);

  [[nodiscard]] bool is_open() const { return stage_ == Stage::open; }
  [[nodiscard]] bool is_closed() const { return stage_ == Stage::closed; }
  [[nodiscard]] bool in_handshake() const {
    return stage_ == Stage::awaiting_init_req || stage_ == Stage::awaiting_init_res;
  }
  [[nodiscard]] bool ending() const { return ending_; }  // drain() or retire() was called
  [[nodiscard]] bool takes_calls() const { return stage_ <= Stage::open && !ending_; }
  [[nodiscard]] bool secured() const { return tls_ != nullptr || (stream_ && stream_->tls() != nullptr); }
  // The names in the peer's certificate; empty without one.
  [[nodiscard]] const std::vector<std::string>& peer_names() const;
  // The local address, without the port. Empty if not connected.
  [[nodiscard]] std::string local_host() const { return stream_ ? stream_->local_host() : std::string(); }

 private:
  // The phases of the connection's life, in order.
  enum class Stage : std::uint8_t {
    connecting,
    awaiting_init_res,  // dialled; init req has been sent
    awaiting_init_req,  // accepted; the peer's init req has not arrived yet
    open,
    leaving,  // discards input until the peer's EOF, then closes
    closed,
  };
  void begin_handshake(Stage);
  void on_connected(Result<Socket>);
  // Events of the socket (StreamEvents).
  void on_bytes() override;
  void on_eof() override;
  void on_drained() override;
  void on_broken(boost::system::error_code) override;
  // Called when the handshake, or the wait for the peer's EOF, has timed out.
  void on_timeout();
  void check_for_stall();
  // Both return false if no further frame can be handled now.
  [[nodiscard]] bool handle_next_frame();
  [[nodiscard]] bool on_frame(const tchannel::FrameView&);
  void on_init(const tchannel::FrameView&);
  void on_error_frame(const tchannel::FrameView&);
  void send_init(tchannel::FrameType, std::uint32_t id);
  void move_output_to_stream();

  boost::asio::io_context& io_;
  Timers& timers_;
  TchannelEvents& events_;
  const Options options_;
  Stage stage_ = Stage::connecting;
  bool ending_ = false;
  bool is_paused_ = false;  // on_frame() has refused a frame, so reading is paused until resume()
  std::uint32_t next_id_ = 1;

  std::optional<Connector> connector_;
  security::TlsSessionPtr tls_;  // kept here until stream_ is created and takes it
  std::optional<Stream> stream_;
  std::string out_;
  std::size_t unconsumed_bytes_ = 0;         // bytes of input left unconsumed by the last on_bytes()
  std::uint64_t bytes_given_to_stream_ = 0;  // total bytes of output given to stream_
  std::uint64_t bytes_sent_at_check_ =
      0;               // total bytes that the kernel had accepted when stall_timer_ was set
  Timer timer_;        // timeout for the handshake, later for the peer's EOF after leave()
  Timer stall_timer_;  // runs while output is queued
};

}  // namespace ringside::net
