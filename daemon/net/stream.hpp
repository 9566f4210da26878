// One connected socket with its buffers. Reads ahead into one contiguous buffer that is parsed in place; what
// is appended to out() goes out with flush(), as much at once as the kernel takes, the rest when it can.
//
// With a TlsSession all of that is plaintext: the handshake goes on by itself, what is written waits for it,
// and nothing is reported before the other side has proved itself. Without one nothing is done for TLS.
//
// The owner is told through StreamEvents and may destroy the Stream from inside any of them. One thread.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/net/listener.hpp"
#include "daemon/net/pipe.hpp"
#include "daemon/net/uring.hpp"
#include "daemon/security/tls.hpp"

namespace ringside::net {

class StreamEvents {
 public:
  virtual void on_bytes() = 0;    // buffered() has grown
  virtual void on_eof() = 0;      // the other side has ended its half; what is buffered is all there is
  virtual void on_drained() = 0;  // output that had to wait has been written
  // Nothing can be read or written any more. After on_eof() too, as soon as the kernel knows.
  virtual void on_broken(boost::system::error_code) = 0;
  // The other side has reset the connection while reading was paused, or the buffer full. It takes nothing
  // more; what it sent before can still be read.
  virtual void on_reset() {}
  virtual void on_secured() {}  // the TLS handshake is over
  // How many of the next bytes the owner only passes on to another stream. If there are many and the connection is
  // plain, they may come by on_piped() instead of on_bytes(). It must empty the pipe.
  [[nodiscard]] virtual std::size_t passes_on() const { return 0; }
  virtual void on_piped(Pipe&) {}

 protected:
  ~StreamEvents() = default;
};

class Stream {
 public:
  // Takes a connected, non-blocking socket. `buffer_max`: reading stops while that much is unconsumed.
  // `tls`: a fresh session, or none for a plain connection.
  Stream(Socket, StreamEvents&, std::size_t buffer_max, security::TlsSessionPtr tls = nullptr);
  // The same connection for another owner, with what is buffered; nothing is reported before read().
  Stream(Stream&&, StreamEvents&, std::size_t buffer_max);
  // A connection that another thread has released. Its bytes are plaintext.
  struct Released {
    int fd = -1;
    security::TlsSessionPtr tls{};
    std::string bytes{};
  };
  Stream(boost::asio::io_context&, Released, StreamEvents&, std::size_t buffer_max);
  ~Stream();  // closes at once
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;

  // Keep reading and reporting, until pause(). Reading also stops while the buffer is full: after consuming
  // outside of on_bytes, call it again. Views into buffered() are good until then, or until on_bytes returns if all of
  // it has been consumed.
  void read();
  void pause();  // bytes stay in the kernel; the other side will feel it
  [[nodiscard]] bool reading() const;

  [[nodiscard]] std::string_view buffered() const;
  void consume(std::size_t bytes);
  // Acknowledges at once what has been read of an incomplete message. A sender that writes a message in pieces
  // waits for that (Nagle's algorithm), and the kernel would delay it by 40 ms.
  void expect_more();
  // Frees the buffers that are empty and larger than this. For connections that are idle most of the
  // time.
  void shrink(std::size_t above);
  // Puts bytes that were read from the socket before in front of what will be read.
  void feed(std::string_view bytes);
  // Of a plain connection: from here on it is TLS, and what is buffered belongs to its handshake.
  void secure(security::TlsSessionPtr);
  // Makes the connection close at once if this process is killed. Otherwise io_uring keeps it open for some more
  // milliseconds, and what the other side sends in that time is lost. Each read then costs system calls.
  void close_with_process();

  [[nodiscard]] std::string& out();  // append here, then flush()
  [[nodiscard]] std::size_t backlog() const;
  void flush();
  // Sends `data` after what is queued; only what the kernel does not take is copied. For long pieces. Errors of
  // the connection are reported by flush(), which must follow.
  void send_through(std::string_view data);
  void send_through(Pipe&, std::size_t bytes);  // the same with bytes from a pipe
  void end_output();                            // FIN when everything has been written
  void abort();                                 // RST: the other side must not take what it has for complete
  [[nodiscard]] bool half_closed() const;       // what is buffered is all there will be

  [[nodiscard]] std::string local_host() const;           // the address of this end, without the port
  [[nodiscard]] const security::TlsSession* tls() const;  // nullptr: plain
  [[nodiscard]] bool handshaking() const;                 // nothing of the owner's has left yet
  // The connection for another thread, with what is buffered; this Stream is at its end. The receiver owns
  // fd.
  [[nodiscard]] Released release();

 private:
  friend class SendBatch;
  struct State;
  std::shared_ptr<State> state_;
};

// Sends the output of many streams with one system call, if their thread has an io_uring. flush() of each must follow:
// it sends what is left and reports errors.
class SendBatch {
 public:
  void add(Stream&);  // once; the stream must not change until send()
  void send();

 private:
  std::vector<Stream::State*> streams_;
  std::vector<Uring::Send> sends_;
};

}  // namespace ringside::net
