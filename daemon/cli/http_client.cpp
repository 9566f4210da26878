#include "daemon/cli/http_client.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <boost/asio/io_context.hpp>
#include <cerrno>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/net/connect.hpp"
#include "daemon/net/resolve.hpp"
#include "proto/http1/parser.hpp"
#include "proto/http1/writer.hpp"

namespace ringside::cli {
namespace {

namespace sys = boost::system;

sys::error_code last_error() {
  return {errno, sys::system_category()};
}

// Waits until the socket is ready for `events`.
sys::error_code wait_for(int fd, short events, Instant deadline) {
  for (;;) {
    const auto left = std::chrono::ceil<Millis>(deadline - Clock::now()).count();
    if (left <= 0) return Errc::timed_out;
    pollfd source{fd, events, 0};
    const int count = ::poll(&source, 1, static_cast<int>(std::min<std::int64_t>(left, 60'000)));
    if (count > 0) return {};
    if (count < 0 && errno != EINTR) return last_error();
  }
}

HttpResponse copy(const http::ResponseHead& head) {
  HttpResponse response{.status = head.status, .reason = std::string(head.reason)};
  for (const auto& field : head.fields) response.fields.emplace_back(field.name, field.value);
  return response;
}

}  // namespace

std::string HttpResponse::field(std::string_view name) const {
  for (const auto& [key, value] : fields)
    if (http::equals_ignore_case(key, name)) return value;
  return {};
}

Result<HttpResponse, Failure> fetch(const Endpoint& at, const HttpRequest& request, Millis timeout,
                                    const Sink& sink) {
  return Connection(at).ask(request, timeout, sink);
}

Result<void, Failure> Connection::connect(Millis timeout) {
  if (fd_ >= 0) return {};
  const auto done = dial(Clock::now() + timeout);
  if (done) return {};
  close();
  return not_connected(done.error(), timeout);
}

Result<HttpResponse, Failure> Connection::ask(const HttpRequest& request, Millis timeout, const Sink& sink) {
  const Instant deadline = Clock::now() + timeout;
  if (const auto connected = connect(timeout); !connected) return connected.error();
  // A server may respond and close before it has read a body that it refuses. That response is still valid.
  const auto written = write(serialize(request), deadline);
  if (written && !tls_) (void)wait_for(fd_, POLLIN, deadline);  // saves a read that would find nothing
  auto response = !written && written.error() == Errc::timed_out
                      ? Result<HttpResponse, Failure>(no_answer(timeout))
                      : read_head(request.method == "HEAD", deadline, timeout);
  keep_alive_ = keep_alive_ && request.keep_alive;
  if (response) {
    const bool to_sink = (!sink.head || sink.head(*response)) && sink.body;
    const auto take = [&](std::string_view piece) {
      if (to_sink)
        sink.body(piece);
      else
        response->body += piece;
    };
    if (const auto done = read_body(take, sink, timeout); !done) response = done.error();
  }
  if (!response || !keep_alive_) close();
  return response;
}

// Connects like the daemon: it tries all addresses of the host, and a slow one does not delay the others.
Result<void> Connection::dial(Instant deadline) {
  const auto addresses = net::find_addresses(at_.address, deadline - Clock::now());
  if (addresses.empty())
    return Clock::now() < deadline ? sys::error_code(EHOSTUNREACH, sys::system_category())
                                   : make_error_code(Errc::timed_out);
  boost::asio::io_context io{1};
  net::Timers timers(io);
  sys::error_code error = Errc::timed_out;
  const net::Connector connector(io, timers, addresses, deadline - Clock::now(),
                                 [&](Result<net::Socket> socket) {
                                   error = socket ? sys::error_code() : socket.error();
                                   if (socket) fd_ = socket->release();
                                   io.stop();
                                 });
  io.run();
  if (error) return error;
  return at_.tls ? handshake(deadline) : Result<void>();
}

Result<void> Connection::handshake(Instant deadline) {
  using State = security::TlsSession::State;
  tls_ = at_.tls->dial_server(at_.address.host);
  for (;;) {
    std::string output, input;
    tls_->take_output(output);  // includes the alert for an untrusted server
    if (const auto sent = send(output, deadline); !sent) return sent;
    if (tls_->state() == State::open) return {};
    if (tls_->state() == State::failed) break;
    const auto count = receive(input, deadline);
    if (!count) return count.error();
    if (*count == 0) return make_error_code(security::TlsErrc::closed);
    tls_->receive(input);
  }
  tls_fault_ = tls_->why();
  return tls_->error();
}

Result<HttpResponse, Failure> Connection::read_head(bool to_head, Instant deadline, Millis timeout) {
  http1::ResponseParser parser;
  for (int interim = 0; interim <= limits::interim_replies;) {
    const auto step = parser.next(input_, to_head);
    if (const auto* refusal = std::get_if<http1::Refusal>(&step))
      return broken("does not speak HTTP (" + std::string(refusal->reason) + ")");
    if (const auto* complete = std::get_if<http1::Complete<http::ResponseHead>>(&step)) {
      HttpResponse response = copy(*complete->head);
      framing_ = complete->head->framing;
      keep_alive_ = complete->head->keep_alive;
      input_.erase(0, complete->length);
      if (response.status >= 200) return response;
      ++interim;
    } else if (const auto more = read_more(deadline, timeout); !more) {
      return more.error();
    }
  }
  return broken("sends one interim response after the other");
}

Result<void, Failure> Connection::read_body(const std::function<void(std::string_view)>& take,
                                            const Sink& sink, Millis timeout) {
  const auto over = [&] { return sink.over && sink.over(); };
  http1::BodyReader reader(framing_);
  while (!reader.finished()) {
    const auto step = reader.next(input_);
    if (const auto* refusal = std::get_if<http1::Refusal>(&step))
      return broken("sends a malformed body (" + std::string(refusal->reason) + ")");
    const auto& piece = std::get<http1::BodyReader::Piece>(step);
    if (!piece.data.empty()) take(piece.data);
    input_.erase(0, piece.consumed);
    if (piece.finished) break;
    if (!over()) {
      if (piece.consumed > 0) continue;
      const auto more = read_more(std::min(sink.end, Clock::now() + timeout), timeout);
      if (more) continue;
      if (!(ended_ && reader.at_eof()) && !over()) return more.error();
    }
    keep_alive_ = false;
    break;
  }
  return {};
}

Result<void, Failure> Connection::read_more(Instant deadline, Millis timeout) {
  const auto count = read(deadline);
  if (count && *count > 0) return {};
  ended_ = count.has_value();
  if (!count && count.error() == Errc::timed_out) return no_answer(timeout);
  return broken("closed the connection before the response was complete");
}

Result<void> Connection::write(std::string_view bytes, Instant deadline) {
  if (!tls_) return send(bytes, deadline);
  tls_->write(bytes);
  std::string output;
  tls_->take_output(output);
  return send(output, deadline);
}

Result<std::size_t> Connection::read(Instant deadline) {
  if (!tls_) return receive(input_, deadline);
  std::array<char, 16 * 1024> piece;
  for (;;) {
    if (const auto count = tls_->read(piece.data(), piece.size())) {
      input_.append(piece.data(), count);
      return count;
    }
    if (tls_->state() == security::TlsSession::State::ended) return std::size_t{0};
    if (tls_->state() == security::TlsSession::State::failed) return tls_->error();
    std::string ciphertext;
    const auto count = receive(ciphertext, deadline);
    if (!count || *count == 0) return count;
    tls_->receive(ciphertext);
  }
}

Result<void> Connection::send(std::string_view bytes, Instant deadline) {
  while (!bytes.empty()) {
    const ssize_t count = ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (count >= 0) {
      bytes.remove_prefix(static_cast<std::size_t>(count));
    } else if (errno == EAGAIN) {
      if (const auto error = wait_for(fd_, POLLOUT, deadline)) return error;
    } else if (errno != EINTR) {
      return last_error();
    }
  }
  return {};
}

Result<std::size_t> Connection::receive(std::string& out, Instant deadline) {
  std::array<char, 16 * 1024> piece;
  for (;;) {
    const ssize_t count = ::recv(fd_, piece.data(), piece.size(), 0);
    if (count >= 0) {
      out.append(piece.data(), static_cast<std::size_t>(count));
      return static_cast<std::size_t>(count);
    }
    if (errno == EAGAIN) {
      if (const auto error = wait_for(fd_, POLLIN, deadline)) return error;
    } else if (errno != EINTR) {
      return last_error();
    }
  }
}

void Connection::close() {
  if (fd_ >= 0) ::close(std::exchange(fd_, -1));
  tls_.reset();
  input_.clear();
}

std::string Connection::serialize(const HttpRequest& request) const {
  http::RequestHead head;
  head.method = request.method;
  head.target = request.target;
  const Address& at = at_.address;
  const std::string authority = at.is_unix() ? "localhost" : Address{at.host, at.port, ""}.to_string();
  head.authority = authority;
  for (const auto& [name, value] : request.fields) head.fields.push_back({name, value});
  if (request.has_body) head.framing = {http::BodyKind::length, request.body.size()};
  head.keep_alive = request.keep_alive;
  std::string out;
  http1::write(out, head);
  return out + request.body;
}

Failure Connection::no_answer(Millis timeout) const {
  return {timed_out,
          at_.address.to_string() + " did not answer within " + print_duration(timeout) + "; check its log"};
}

Failure Connection::broken(std::string_view how) const {
  return {failed, "the server at " + at_.address.to_string() + " " + std::string(how) +
                      "; check that this is the API address of a ringside (--addr or "
                      "RINGSIDE_ADDR)"};
}

Failure Connection::not_connected(const sys::error_code& error, Millis timeout) const {
  const Address& at = at_.address;
  if (error == Errc::timed_out) return no_answer(timeout);
  std::string text;
  if (error == security::TlsErrc::untrusted) {
    text = at.to_string() + ": " + tls_fault_ +
           "; name the authority that signed the certificate with --ca-file or RINGSIDE_CA_FILE, and the "
           "server by a name in it";
  } else if (error.category() == security::tls_category()) {
    text = "the server at " + at.host + ":" + std::to_string(at.port) +
           " does not speak TLS; use http://, or the port of another listener";
  } else if (error.value() == EACCES) {
    text = "permission denied for the socket " + at.unix_path + "; join its group or use another address";
  } else if (error.value() == EHOSTUNREACH) {
    text = "the host " + at.host + " is unknown or not reachable; check --addr or RINGSIDE_ADDR";
  } else {
    text = error.value() == ECONNREFUSED
               ? "nothing listens at " + at.to_string() + "; is the daemon running? "
           : error.value() == ENOENT ? "there is no socket " + at.unix_path + "; is the daemon running? "
                                     : "cannot connect to " + at.to_string() + " (" + error.message() + "); ";
    text += "start one with `ringside agent`, or name another with --addr or RINGSIDE_ADDR";
  }
  return {not_reachable, text};
}

}  // namespace ringside::cli
