#include "daemon/net/connect.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <boost/asio/error.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/post.hpp>
#include <boost/system/errc.hpp>
#include <cerrno>
#include <utility>

#include "daemon/base/limits.hpp"

namespace ringside::net {

bool nobody_listens(boost::system::error_code error) noexcept {
  namespace errc = boost::system::errc;
  return error == errc::connection_refused || error == errc::connection_reset ||
         error == errc::no_such_file_or_directory;  // a unix socket's file is gone
}

void set_silent_peer_timeout(int fd) noexcept {
  set_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, static_cast<int>(Millis(limits::silent_peer_time).count()));
}

struct Connector::State : std::enable_shared_from_this<State> {
  using Endpoint = boost::asio::generic::stream_protocol::endpoint;

  State(boost::asio::io_context& context, Timers& timers, const std::vector<Address>& to, Duration time,
        OnDone done, Duration pause)
      : io(context),
        on_done(std::move(done)),
        timeout(time),
        error_pause(pause),
        deadline_timer(timers, [this] { on_deadline(); }),
        next_address_timer(timers, [this] { dial_next(); }),
        unix_retry_timer(timers, [this] { dial_unix(); }) {
    endpoints.reserve(to.size());
    for (const Address& address : to) endpoints.push_back(endpoint_of(address));
    sockets.reserve(to.size());
  }

  // Names are not resolved here: for a host name, the result is an endpoint to which every connect fails.
  static Endpoint endpoint_of(const Address& address) {
    if (address.is_unix()) return boost::asio::local::stream_protocol::endpoint(address.unix_path);
    boost::system::error_code not_literal;
    const auto ip = boost::asio::ip::make_address(address.host, not_literal);
    return not_literal ? Endpoint() : Endpoint(boost::asio::ip::tcp::endpoint(ip, address.port));
  }

  void dial_next() {
    const std::size_t index = sockets.size();
    sockets.emplace_back(io.get_executor());
    ++pending_attempts;
    if (index + 1 < endpoints.size())
      next_address_timer.after(std::min<Duration>(limits::next_address_time, timeout / endpoints.size()));
    else
      next_address_timer.cancel();
    boost::system::error_code not_opened;
    sockets[index].open(endpoints[index].protocol(), not_opened);
    if (not_opened) return on_result(index, not_opened);
    if (endpoints[index].protocol().family() == AF_UNIX) return dial_unix();
    tune_for_loopback(sockets[index].native_handle(), endpoints[index].data());
    sockets[index].async_connect(endpoints[index],
                                 [self = shared_from_this(), index](boost::system::error_code error) {
                                   self->on_result(index, error);
                                 });
  }

  void on_result(std::size_t index, boost::system::error_code error) {
    if (!on_done) return;
    --pending_attempts;
    if (!error) return succeed(index);
    close(sockets[index]);
    if (!failure || !nobody_listens(failure)) failure = error;
    if (sockets.size() < endpoints.size()) return dial_next();
    if (pending_attempts == 0) fail(failure);
  }

  // Checks the sockets before reporting a timeout, because a busy thread may run this timer before it notices
  // that a connect has succeeded.
  void on_deadline() {
    for (std::size_t index = 0; index < sockets.size(); ++index) {
      boost::system::error_code not_connected;
      sockets[index].remote_endpoint(not_connected);
      if (!not_connected) return succeed(index);
    }
    finish(pending_attempts == 0 ? failure : make_error_code(Errc::timed_out));
  }

  void fail(boost::system::error_code error) {
    failure = error;
    if (nobody_listens(error) || error_pause == Duration::zero()) return finish(error);
    deadline_timer.after(error_pause);
  }

  // Calls connect(2) directly, because Asio would treat EAGAIN (a full accept queue) as success. There is
  // nothing to wait for, since a connect to a unix socket succeeds or fails immediately.
  void dial_unix() {
    const std::size_t index = sockets.size() - 1;
    Socket& socket = sockets[index];
    boost::system::error_code error;
    socket.non_blocking(true, error);
    if (error) return on_result(index, error);
    if (::connect(socket.native_handle(), endpoints[index].data(),
                  static_cast<socklen_t>(endpoints[index].size())) == 0)
      return on_result(index, {});
    if (errno == EAGAIN) return unix_retry_timer.after(limits::accept_queue_pause);
    on_result(index, {errno, boost::system::system_category()});
  }

  void succeed(std::size_t index) {
    accepted_index = index;
    Socket connected = std::move(sockets[index]);
    tune(connected);
    boost::system::error_code ignored;
    connected.non_blocking(true, ignored);
    finish(std::move(connected));
  }

  void finish(Result<Socket> result) {
    const auto done = std::exchange(on_done, nullptr);
    cancel_attempts();
    if (done) done(std::move(result));
  }

  void cancel_attempts() {
    on_done = nullptr;
    deadline_timer.cancel();
    next_address_timer.cancel();
    unix_retry_timer.cancel();
    for (Socket& socket : sockets) close(socket);
  }

  static void close(Socket& socket) {
    boost::system::error_code ignored;
    socket.close(ignored);
  }

  boost::asio::io_context& io;
  OnDone on_done;
  const Duration timeout, error_pause;
  std::vector<Endpoint> endpoints;
  std::vector<Socket> sockets;       // one per dialled endpoint; reserved up front, so they never move
  std::size_t pending_attempts = 0;  // attempts in progress
  std::size_t accepted_index = 0;
  boost::system::error_code failure;
  // `deadline_timer` fires at the overall timeout or after error_pause; `next_address_timer` starts the
  // attempt on the next address.
  Timer deadline_timer, next_address_timer;
  Timer unix_retry_timer;  // retries the connect while a unix socket's accept queue is full
};

Connector::Connector(boost::asio::io_context& io, Timers& timers, const std::vector<Address>& to,
                     Duration timeout, OnDone done, Duration error_pause)
    : state_(std::make_shared<State>(io, timers, to, timeout, std::move(done), error_pause)) {
  boost::asio::post(io, [state = state_] {
    if (!state->on_done) return;
    if (state->endpoints.empty()) return state->fail(boost::asio::error::host_not_found);
    state->deadline_timer.after(state->timeout);
    state->dial_next();
  });
}

Connector::~Connector() {
  state_->cancel_attempts();
}

std::size_t Connector::accepted_by() const {
  return state_->accepted_index;
}

}  // namespace ringside::net
