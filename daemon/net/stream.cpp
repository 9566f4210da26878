// A buffered socket with optional TLS. The stream's owner is the object that receives its StreamEvents
// callbacks.
#include "daemon/net/stream.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <boost/asio/post.hpp>
#include <cassert>
#include <cerrno>
#include <cstring>
#include <utility>

#include "daemon/net/poller.hpp"

namespace ringside::net {
namespace {

constexpr int reads_at_once = 4;                      // maximum reads before yielding to other streams
constexpr std::size_t bulk_buffer_bytes = 64 * 1024;  // the largest single read of a long body
constexpr std::size_t initial_buffer_bytes =
    2 * 1024;  // initial input buffer; most requests fit; grows on demand
constexpr std::size_t min_splice_bytes = 32 * 1024;  // smallest splice; fewer bytes are faster to copy
constexpr int capped_reads_after_splice = 4;  // small reads after a splice, so the next body can be spliced
constexpr std::size_t record_bytes = 16 * 1024 + 256 + 5;  // the largest TLS record (RFC 8446 5.2)

struct Input {
  std::vector<char> buffer{};
  std::size_t begin = 0, end = 0;  // the unread bytes are buffer[begin, end)
  std::size_t buffer_max;
  bool wants_input = false, eof = false, eof_reported = false;
  bool last_read_was_full = false;  // the last read filled all the free space in the buffer
  int capped_reads_left = 0;        // remaining reads that are capped at initial_buffer_bytes bytes
  bool readable = false;            // the kernel may have unread bytes
  bool has_pending_eof = false;     // epoll has reported EOF or an error, but unread bytes may precede it
  bool reset = false;               // the peer accepts no more output
  bool reset_reported = false;
  bool pumping = false, pump_posted = false, report_posted = false;
};

// With TLS, output passes through three buffers. This size limits them, because an idle connection would
// otherwise keep each one at its peak size.
constexpr std::size_t kept_tls_bytes = 32 * 1024;

struct Output {
  std::string output;
  std::string encrypted;      // with TLS: the encrypted output
  std::size_t written = 0;    // bytes already sent from `encrypted` (with TLS) or `output`
  bool output_ended = false;  // this side has sent FIN
  bool waiting_to_write = false, was_blocked = false, end_when_written = false;
  bool write_failed = false;
};

}  // namespace

struct Stream::State final : WatchedSocket, Input, Output, std::enable_shared_from_this<State> {
  State(boost::asio::io_context& context, int fd, StreamEvents& e, std::size_t limit,
        security::TlsSessionPtr session)
      : WatchedSocket(Poller::of(context), fd),
        Input{.buffer_max = limit},
        io(context),
        events(&e),
        tls(std::move(session)) {}
  using WatchedSocket::poller;

  [[nodiscard]] std::size_t unread() const { return end - begin; }
  [[nodiscard]] bool may_send() const { return !waiting_to_write && !broken && !write_failed; }

  void on_ready(std::uint32_t ready) override {
    if (!events) return;
    if ((ready & (EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) readable = true;
    if ((ready & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) has_pending_eof = true;
    if (waiting_to_write && (ready & (EPOLLOUT | EPOLLHUP | EPOLLERR)) != 0) {
      waiting_to_write = false;
      flush();
    }
    // Detects a reset. EPOLLHUP alone counts only before this side has sent FIN, because the kernel also
    // reports it when both sides have closed normally.
    if ((ready & EPOLLERR) != 0 || ((ready & EPOLLHUP) != 0 && !output_ended)) reset = true;
    pump();
  }

  // Reads while the owner wants input and some is available, but at most reads_at_once times so that other
  // streams are not starved. The owner is notified after each read, and may destroy the Stream in that
  // callback.
  void pump() {
    if (std::exchange(pumping, true)) return;
    for (int reads = 0; may_read(); ++reads) {
      if (reads == reads_at_once) {
        pump_later();
        break;
      }
      const std::size_t splice_bytes = bytes_to_splice();
      if (splice_bytes == 0) make_room();
      std::size_t room = buffer.size() - end;
      if (capped_reads_left > 0) room = std::min(room, initial_buffer_bytes);
      const auto count = splice_bytes > 0 ? poller.pipe().fill(descriptor(), splice_bytes)
                         : tls            ? receive_secured(buffer.data() + end, room)
                                          : receive(buffer.data() + end, room);
      if (count < 0) {
        if (errno == EINTR) continue;
        readable = false;
        if (errno != EAGAIN && errno != EWOULDBLOCK) fail({errno, boost::system::system_category()});
        break;
      }
      if (splice_bytes > 0 && count > 0) {
        last_read_was_full = static_cast<std::size_t>(count) >= min_splice_bytes;
        if (last_read_was_full) capped_reads_left = capped_reads_after_splice;
        events->on_piped(poller.pipe());
        assert(poller.pipe().size() == 0);
        continue;
      }
      end += static_cast<std::size_t>(count);
      if (capped_reads_left > 0) --capped_reads_left;
      eof = count == 0;
      last_read_was_full = static_cast<std::size_t>(count) == room;
      // A short read means that the socket is drained, so reading waits for the next event. The exceptions
      // are a pending EOF, which raises no further event, and TLS, where a read can be short although input
      // remains.
      if (eof || (static_cast<std::size_t>(count) < room && !has_pending_eof && !tls)) readable = false;
      report_input();
    }
    pumping = false;
    if (unread() == 0 && buffer.size() == initial_buffer_bytes) give_buffer_back();
    if (reset && events && !broken && !may_read()) report_reset();
  }

  // Reports a reset that no read will detect, because EOF has already been read or reading is stopped.
  void report_reset() {
    if (eof_reported) return fail(boost::asio::error::connection_reset);
    if (!std::exchange(reset_reported, true)) events->on_reset();
  }

  [[nodiscard]] bool may_read() const {
    return readable && wants_input && !eof && !broken && events != nullptr && unread() < buffer_max;
  }

  // Returns how many of the next input bytes may be spliced into the pipe instead of being buffered. 0: none.
  [[nodiscard]] std::size_t bytes_to_splice() const {
    if ((!last_read_was_full && capped_reads_left == 0) || tls || unread() > 0 || !may_splice()) return 0;
    const std::size_t most = events->spliceable_bytes();
    return most >= (capped_reads_left > 0 ? initial_buffer_bytes : min_splice_bytes) && poller.pipe().open()
               ? most
               : 0;
  }

  // Like recv(), but decrypts. EINTR means "retry if may_read()": a callback may have closed the stream.
  ssize_t receive_secured(char* to, std::size_t room) {
    using Session = security::TlsSession::State;
    if (const std::size_t count = tls->read(to, room)) return static_cast<ssize_t>(count);
    if (tls->state() == Session::ended) return 0;
    if (tls->state() == Session::failed) return fail_secured(tls->error());
    std::array<char, record_bytes> ciphertext;
    const auto count = receive(ciphertext.data(), ciphertext.size());
    const bool in_handshake = tls->state() == Session::handshake;
    if (count == 0 && in_handshake) return fail_secured(security::TlsErrc::closed);
    if (count <= 0) return count;
    tls->receive({ciphertext.data(), static_cast<std::size_t>(count)});
    if (in_handshake) secure();
    return fail_with_eintr();
  }

  // Sends this side's next handshake message. Once the handshake is complete, also sends the queued output.
  void secure() {
    flush();
    if (events != nullptr && tls->state() == security::TlsSession::State::open) events->on_secured();
  }

  static ssize_t fail_with_eintr() {
    errno = EINTR;
    return -1;
  }

  // Fails the stream after a TLS error. It first tries to send the TLS alert to the peer.
  ssize_t fail_secured(boost::system::error_code why) {
    flush();
    fail(why);
    return fail_with_eintr();
  }

  // Encrypts the pending output into `encrypted`.
  void encrypt_output() {
    const bool open = tls->state() == security::TlsSession::State::open ||
                      tls->state() == security::TlsSession::State::ended;
    if (open) {
      for (std::size_t at = 0; at < output.size(); at += kept_tls_bytes) {
        if (at > 0) tls->take_output(encrypted);
        tls->write(std::string_view(output).substr(at, kept_tls_bytes));
      }
      if (end_when_written) tls->end();
      output.clear();
    } else if (!output.empty()) {
      was_blocked = true;
    }
    tls->take_output(encrypted);
  }

  // Runs pump() from the event loop. Set `has_unreported` if there is buffered input that the owner has not
  // been told about.
  void pump_later(bool has_unreported = false) {
    report_posted = report_posted || has_unreported;
    if (std::exchange(pump_posted, true)) return;
    boost::asio::post(io, [self = shared_from_this()] {
      self->pump_posted = false;
      if (std::exchange(self->report_posted, false) && self->wants_input) self->report_input();
      self->pump();
    });
  }

  void make_room() {
    if (buffer.empty()) buffer.swap(poller.spare_buffer());
    if (buffer.size() < initial_buffer_bytes)
      buffer.resize(initial_buffer_bytes);  // feed() may have left a smaller buffer
    if (begin == end) begin = end = 0;
    if (last_read_was_full && end == 0 &&
        buffer.size() < bulk_buffer_bytes)  // grows the buffer for a fast sender
      buffer.resize(
          std::min({buffer.size() * 4, bulk_buffer_bytes, std::max(buffer_max, initial_buffer_bytes)}));
    if (end < buffer.size()) return;
    if (begin > 0) {
      std::memmove(buffer.data(), buffer.data() + begin, unread());
      end -= begin;
      begin = 0;
      if (end < buffer.size() / 2) return;
    }
    buffer.resize(std::min(buffer.size() * 2, std::max(buffer_max, buffer.size() + initial_buffer_bytes)));
  }

  void give_buffer_back() {
    begin = end = 0;
    if (poller.spare_buffer().empty()) buffer.swap(poller.spare_buffer());
    buffer = std::vector<char>();
  }

  // Reports new input and EOF to the owner.
  void report_input() {
    if (unread() > 0 && events) events->on_bytes();
    if (eof && !eof_reported && events && wants_input) {
      eof_reported = true;
      events->on_eof();
    }
  }

  void flush() {
    if (waiting_to_write || broken) return;
    if (write_failed) return output.clear();
    if (tls) encrypt_output();
    std::string& bytes = tls ? encrypted : output;
    const bool in_handshake =
        tls && !output.empty();  // encrypt_output() leaves `output` queued during the handshake
    const bool had_waited = !in_handshake && std::exchange(was_blocked, false);
    while (written < bytes.size()) {
      const auto count =
          ::send(descriptor(), bytes.data() + written, bytes.size() - written, MSG_NOSIGNAL | MSG_DONTWAIT);
      if (count < 0) {
        if (errno == EINTR) continue;
        if (errno == EAGAIN || errno == EWOULDBLOCK) return wait_writable(bytes);
        return give_up_writing({errno, boost::system::system_category()});
      }
      written += static_cast<std::size_t>(count);
    }
    written = 0;
    bytes.clear();
    if (tls && !in_handshake)
      for (std::string* buffer : {&output, &encrypted})
        if (buffer->capacity() > 2 * kept_tls_bytes) std::string().swap(*buffer);
    if (end_when_written && !in_handshake) {
      output_ended = true;
      end_when_written = false;
      ::shutdown(descriptor(), SHUT_WR);
    }
    if (had_waited && events) events->on_drained();
  }

  // Handles a failed send. Reading continues until EOF, because the peer may have sent an error response
  // before it closed. If EOF has already been read, no further event will come, so this function posts the
  // error to the stream's owner.
  void give_up_writing(boost::system::error_code why) {
    write_failed = wants_input = true;
    output.clear();
    encrypted.clear();
    written = 0;
    if (!eof) return pump_later();
    boost::asio::post(io, [self = shared_from_this(), why] { self->fail(why); });
  }

  // Sends `data` after the queued output. The part that the kernel accepts is not copied.
  void send_through(std::string_view data) {
    if (!may_send() || tls) {
      output.append(data);
      return;
    }
    std::array<iovec, 2> parts = {
        {{output.data() + written, output.size() - written}, {const_cast<char*>(data.data()), data.size()}}};
    msghdr message{};
    message.msg_iov = parts.data();
    message.msg_iovlen = parts.size();
    const auto count = ::sendmsg(descriptor(), &message, MSG_NOSIGNAL | MSG_DONTWAIT);
    const std::size_t taken = count > 0 ? static_cast<std::size_t>(count) : 0;  // flush() reports errors
    const std::size_t queued_bytes = parts[0].iov_len;
    if (taken < queued_bytes) {
      written += taken;
      output.append(data);
      return;
    }
    written = 0;
    output.assign(data.substr(taken - queued_bytes));
  }

  void send_through(Pipe& pipe, std::size_t bytes) {
    const std::size_t after = pipe.size() - bytes;
    const bool can_send_directly = may_send() && !tls;
    if (can_send_directly && written < output.size()) {
      const auto count = ::send(descriptor(), output.data() + written, output.size() - written,
                                MSG_NOSIGNAL | MSG_DONTWAIT | MSG_MORE);
      if (count > 0) written += static_cast<std::size_t>(count);
    }
    if (can_send_directly && written == output.size()) {
      written = 0;
      output.clear();
      while (pipe.size() > after && pipe.drain(descriptor(), pipe.size() - after) > 0) {
      }
    }
    // Buffers what was not sent. If a send above failed, flush() meets the error again and reports it.
    pipe.read(pipe.size() - after, output);
  }

  void wait_writable(std::string& bytes) {
    bytes.erase(0, std::exchange(written, 0));
    waiting_to_write = was_blocked = true;
    await_writable();
  }

  void fail(boost::system::error_code error) {
    if (std::exchange(broken, true) || !events) return;
    events->on_broken(error);
  }

  boost::asio::io_context& io;
  StreamEvents* events;         // null once the Stream is destroyed, so that late events are ignored
  security::TlsSessionPtr tls;  // null for a plain connection
  bool is_unix_socket = false;  // a unix socket; it has no TCP ACKs, so expect_more() does nothing
  bool broken = false;
};

Stream::Stream(Socket socket, StreamEvents& events, std::size_t buffer_max, security::TlsSessionPtr tls)
    : Stream(static_cast<boost::asio::io_context&>(socket.get_executor().context()),
             {.fd = socket.release(), .tls = std::move(tls)}, events, buffer_max) {
  if (state_->tls) state_->flush();  // the dialling side starts the handshake
}

Stream::Stream(boost::asio::io_context& io, Released from, StreamEvents& events, std::size_t buffer_max)
    : state_(std::make_shared<State>(io, from.fd, events, buffer_max, std::move(from.tls))) {
  if (const auto refused = state_->watch())  // if epoll refuses the socket, only this connection fails
    boost::asio::post(state_->io, [state = state_, refused] { state->fail(refused); });
  state_->buffer.assign(from.bytes.begin(), from.bytes.end());
  state_->end = from.bytes.size();
  state_->readable = state_->tls != nullptr;  // TLS may hold unread plaintext, which raises no event
}

Stream::Stream(Stream&& from, StreamEvents& events, std::size_t buffer_max) : state_(std::move(from.state_)) {
  state_->events = &events;
  state_->buffer_max = buffer_max;
  state_->wants_input = false;
}

Stream::~Stream() {
  if (!state_) return;
  state_->events = nullptr;
  state_->close(state_);
}

void Stream::read() {
  const bool was_reading = std::exchange(state_->wants_input, true);
  // Input that is already buffered raises no new event, so it has to be reported explicitly. This is deferred
  // to pump_later(), because the stream's owner doesn't expect a callback from inside read().
  const bool has_unreported =
      !was_reading && (state_->unread() > 0 || (state_->eof && !state_->eof_reported));
  if (has_unreported || (state_->may_read() && !state_->pumping)) state_->pump_later(has_unreported);
}

void Stream::pause() {
  state_->wants_input = false;
}

std::string_view Stream::buffered() const {
  return {state_->buffer.data() + state_->begin, state_->unread()};
}

// Only advances the offset. Moving bytes or starting a read here would disturb a read in progress, and
// invalidate the views into the buffer that the owner still uses.
void Stream::consume(std::size_t bytes) {
  state_->begin += bytes;
}

void Stream::shrink(std::size_t above) {
  for (std::string* bytes : {&state_->output, &state_->encrypted})
    if (bytes->empty() && bytes->capacity() > above) std::string().swap(*bytes);
  if (state_->unread() > 0 || state_->buffer.size() <= above) return;
  state_->buffer = std::vector<char>();
  state_->begin = state_->end = 0;
}

bool Stream::has_buffer_above(std::size_t bytes) const {
  return state_->buffer.size() > bytes || state_->output.capacity() > bytes;
}

std::size_t Stream::buffer_bytes() const {
  return state_->buffer.capacity() + state_->output.capacity() + state_->encrypted.capacity();
}

// TCP_QUICKACK is set each time, because the kernel resets it (tcp(7)). The option is not needed after a read
// that filled the buffer: while more bytes are waiting, the kernel sends acknowledgements anyway.
void Stream::expect_more() {
  if (state_->last_read_was_full || state_->is_unix_socket) return;
  state_->is_unix_socket = !set_option(state_->descriptor(), IPPROTO_TCP, TCP_QUICKACK, 1);
}

void Stream::feed(std::string_view bytes) {
  if (state_->tls) {
    state_->tls->receive(bytes);
    state_->readable = true;  // the kernel raises no event for these bytes
    return state_->flush();
  }
  state_->buffer.insert(state_->buffer.begin() + static_cast<std::ptrdiff_t>(state_->begin), bytes.begin(),
                        bytes.end());
  state_->end += bytes.size();
}

void Stream::secure(security::TlsSessionPtr tls) {
  const std::string ciphertext(buffered());
  consume(ciphertext.size());
  state_->tls = std::move(tls);
  feed(ciphertext);
}

void Stream::disable_uring_reads() {
  state_->stay_on_epoll();
}

std::string& Stream::out() {
  return state_->output;
}
std::size_t Stream::backlog() const {
  return state_->output.size() + state_->encrypted.size() - state_->written;
}
void Stream::flush() {
  state_->flush();
}

void Stream::send_through(std::string_view data) {
  state_->send_through(data);
}

void Stream::send_through(Pipe& pipe, std::size_t bytes) {
  state_->send_through(pipe, bytes);
}

void Stream::end_output() {
  state_->end_when_written = true;
  state_->flush();
}

void Stream::abort() {
  const linger now{1, 0};
  ::setsockopt(state_->descriptor(), SOL_SOCKET, SO_LINGER, &now, sizeof now);
  state_->events = nullptr;
  state_->broken = true;
  state_->close(state_);
}

bool Stream::half_closed() const {
  return state_->eof;
}

int Stream::descriptor() const {
  return state_->descriptor();
}

std::string Stream::local_host() const {
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  auto* const name = reinterpret_cast<sockaddr*>(&address);
  return ::getsockname(state_->descriptor(), name, &size) == 0 ? host_of(name, size) : std::string();
}

std::string Stream::remote_host() const {
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  auto* const name = reinterpret_cast<sockaddr*>(&address);
  return ::getpeername(state_->descriptor(), name, &size) == 0 ? host_of(name, size) : std::string();
}

const security::TlsSession* Stream::tls() const {
  return state_->tls.get();
}

bool Stream::handshaking() const {
  return state_->tls && state_->tls->state() == security::TlsSession::State::handshake;
}

Stream::Released Stream::release() {
  const auto state = std::exchange(state_, nullptr);
  state->events = nullptr;
  Released released{state->descriptor(), std::move(state->tls),
                    std::string(state->buffer.data() + state->begin, state->unread())};
  const std::string more = state->release(state);
  if (!released.tls)
    released.bytes += more;
  else if (!more.empty())
    released.tls->receive(more);
  return released;
}

void SendBatch::add(Stream& stream) {
  Stream::State& state = *stream.state_;
  if (state.poller.uring() == nullptr || !state.may_send()) return;
  if (state.tls) state.encrypt_output();
  const auto bytes = std::string_view(state.tls ? state.encrypted : state.output).substr(state.written);
  if (bytes.empty()) return;
  streams_.push_back(&state);
  sends_.push_back({state.descriptor(), bytes});
}

void SendBatch::send() {
  // For one stream, send(2) is cheaper.
  if (sends_.size() > 1) streams_.front()->poller.uring()->send(sends_);
  for (std::size_t i = 0; i < sends_.size(); ++i) streams_[i]->written += sends_[i].sent;
  streams_.clear();
  sends_.clear();
}

}  // namespace ringside::net
