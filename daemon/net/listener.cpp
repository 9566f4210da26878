#include "daemon/net/listener.hpp"

#include <fcntl.h>
#include <linux/filter.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <boost/asio/basic_socket_acceptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <cerrno>
#include <cstring>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::net {
namespace {

// The kernel caps this at net.core.somaxconn. When many clients reconnect at once, those beyond the backlog have to
// retransmit their SYN, which takes seconds.
constexpr int backlog = 65535;

// Returns the text for an errno, followed by a remedy if there is one.
std::string explain_errno(int error, std::string_view option) {
  const std::string text = std::strerror(error);
  switch (error) {
    case EADDRINUSE:
      return text + "; is another ringside running here? stop it or choose another address with " +
             std::string(option);
    case EADDRNOTAVAIL: return text + "; no interface of this host has that address";
    case EACCES:
    case EPERM:
      return text +
             "; ports below 1024 and other users' directories need extra privileges, so choose another "
             "address";
    case ENOENT: return text + "; the folder of the socket does not exist";
    default: return text;
  }
}

// Closes the socket after a failed system call, and returns the explanation of errno.
std::string close_and_explain(int fd, std::string_view option) {
  const int error = errno;
  ::close(fd);
  return explain_errno(error, option);
}

// Whether `name` is a socket file left behind by a killed daemon, that is, one that nobody listens on.
bool is_stale_socket(const sockaddr_un& name) {
  struct stat info{};
  if (::lstat(name.sun_path, &info) != 0 || !S_ISSOCK(info.st_mode)) return false;
  const int probe = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (probe < 0) return false;
  const bool refused =
      ::connect(probe, reinterpret_cast<const sockaddr*>(&name), sizeof name) != 0 && errno == ECONNREFUSED;
  ::close(probe);
  return refused;
}

Result<int, std::string> open_unix(const Address& address, std::string_view option) {
  sockaddr_un name{};
  name.sun_family = AF_UNIX;
  address.unix_path.copy(name.sun_path, sizeof name.sun_path - 1);
  const int fd = ::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return explain_errno(errno, option);
  if (is_stale_socket(name)) ::unlink(name.sun_path);
  if (::bind(fd, reinterpret_cast<const sockaddr*>(&name), sizeof name) != 0 ||
      ::chmod(name.sun_path, 0660) != 0 || ::listen(fd, backlog) != 0)
    return close_and_explain(fd, option);
  return fd;
}

// If a name has addresses of both families, the IPv4 one is used, because most tools expect the daemon on
// 127.0.0.1.
const addrinfo& preferred_address(const addrinfo& found) {
  for (const addrinfo* each = &found; each != nullptr; each = each->ai_next)
    if (each->ai_family == AF_INET) return *each;
  return found;
}

// Returns a listening descriptor. `::` means all addresses of both families, or 0.0.0.0 without IPv6.
Result<int, std::string> open_tcp(Address& address, std::string_view option) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE | AI_NUMERICSERV;
  addrinfo* found = nullptr;
  const int code = ::getaddrinfo(address.host.c_str(), std::to_string(address.port).c_str(), &hints, &found);
  if (code != 0) return std::string(::gai_strerror(code));
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> guard(found, &::freeaddrinfo);
  const addrinfo& at = preferred_address(*found);
  const int fd = ::socket(at.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0 && errno == EAFNOSUPPORT && address.host == "::") {
    address.host = "0.0.0.0";
    return open_tcp(address, option);
  }
  if (fd < 0) return explain_errno(errno, option);
  set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
  if (at.ai_family == AF_INET6) set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, address.host == "::" ? 0 : 1);
  tune_for_loopback(fd, at.ai_addr);
  sockaddr_storage bound{};
  socklen_t size = sizeof bound;
  if (::bind(fd, at.ai_addr, at.ai_addrlen) != 0 || ::listen(fd, backlog) != 0 ||
      ::getsockname(fd, reinterpret_cast<sockaddr*>(&bound), &size) != 0)
    return close_and_explain(fd, option);
  address.port = ntohs(bound.ss_family == AF_INET6 ? reinterpret_cast<const sockaddr_in6&>(bound).sin6_port
                                                   : reinterpret_cast<const sockaddr_in&>(bound).sin_port);
  return fd;
}

// Blocks new TCP handshakes before a listener closes. A connection established after the last accept would be
// reset, and its client could not tell whether the request has run. If the SYN is dropped instead, the client
// retransmits it and gets a clean refusal. The filter's offsets are relative to the TCP header (socket(7),
// SO_ATTACH_FILTER). If the kernel rejects the filter, resets remain possible for a short time.
void drop_syns(int listening) {
  constexpr std::uint32_t flags_offset = 13, whole_packet = 0xffffffff;
  std::array<sock_filter, 4> code{{{BPF_LD | BPF_B | BPF_ABS, 0, 0, flags_offset},
                                   {BPF_JMP | BPF_JSET | BPF_K, 0, 1, TH_SYN},
                                   {BPF_RET | BPF_K, 0, 0, 0},
                                   {BPF_RET | BPF_K, 0, 0, whole_packet}}};
  const sock_fprog program{code.size(), code.data()};
  ::setsockopt(listening, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program);
}

}  // namespace

bool set_option(int socket, int level, int option, int value) noexcept {
  return ::setsockopt(socket, level, option, &value, sizeof value) == 0;
}

std::string host_of(const sockaddr* address, socklen_t size) {
  constexpr std::string_view mapped = "::ffff:";
  std::array<char, NI_MAXHOST> text{};
  if (::getnameinfo(address, size, text.data(), text.size(), nullptr, 0, NI_NUMERICHOST) != 0) return {};
  const std::string_view host(text.data());
  const bool v4 = host.starts_with(mapped) && host.find('.') != host.npos;
  return std::string(host.substr(v4 ? mapped.size() : 0));
}

// Selects Reno, which is available in every kernel and to every user (tcp(7)).
void tune_for_loopback(int socket, const sockaddr* address) {
  constexpr std::string_view reno = "reno";
  const auto* const v4 = reinterpret_cast<const sockaddr_in*>(address);
  const auto* const v6 = reinterpret_cast<const sockaddr_in6*>(address);
  if ((address->sa_family == AF_INET && ntohl(v4->sin_addr.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET) ||
      (address->sa_family == AF_INET6 && IN6_IS_ADDR_LOOPBACK(&v6->sin6_addr)))
    ::setsockopt(socket, IPPROTO_TCP, TCP_CONGESTION, reno.data(), reno.size());
}

void tune(Socket& socket) {
  const int fd = socket.native_handle();
  set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
  set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
  set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, 15);  // seconds
  set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, 5);  // seconds
  set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, 3);
}

Result<ListeningSocket, std::string> ListeningSocket::open(const Address& wanted, std::string_view option) {
  Address address = wanted;
  auto fd = address.is_unix() ? open_unix(address, option) : open_tcp(address, option);
  if (!fd) return "cannot listen on " + address.to_string() + " (" + std::string(option) + "): " + fd.error();
  return ListeningSocket(*fd, std::move(address));
}

ListeningSocket::~ListeningSocket() {
  if (fd_ < 0) return;
  ::close(fd_);
  if (address_.is_unix()) ::unlink(address_.unix_path.c_str());
}

ListeningSocket::ListeningSocket(ListeningSocket&& other) noexcept
    : fd_(std::exchange(other.fd_, -1)), address_(std::move(other.address_)) {}

ListeningSocket& ListeningSocket::operator=(ListeningSocket&& other) noexcept {
  std::swap(fd_, other.fd_);
  std::swap(address_, other.address_);
  return *this;
}

int ListeningSocket::duplicate() const {
  return ::fcntl(fd_, F_DUPFD_CLOEXEC, 0);
}

struct Acceptor::State : std::enable_shared_from_this<State> {
  State(boost::asio::io_context& io, const ListeningSocket& listening, OnAccept callback)
      : acceptor(io), pause(io), on_accept(std::move(callback)), address(listening.address()) {
    const int family = address.is_unix()                             ? AF_UNIX
                       : address.host.find(':') == std::string::npos ? AF_INET
                                                                     : AF_INET6;
    acceptor.assign(boost::asio::generic::stream_protocol(family, 0), listening.duplicate());
    acceptor.non_blocking(true);
    // Without this option, Asio's accept() skips a connection that its client has aborted, and then blocks.
    acceptor.set_option(Socket::enable_connection_aborted(true));
  }

  // Uses async_wait, so that a connection stays in the kernel's queue until on_accept can take it. With
  // async_accept, stopping the Acceptor would reset a connection whose handler has not run yet.
  void accept() {
    acceptor.async_wait(Socket::wait_read, [self = shared_from_this()](boost::system::error_code error) {
      if (error == boost::asio::error::operation_aborted || !self->on_accept) return;
      if (error) return self->pause_after(error);
      self->accept_batch({});
    });
  }

  // An idle thread accepts one connection at a time, so that a burst is spread over all threads. A busy
  // thread rarely gets here, so it accepts more, in proportion to the time it has spent on `other_work`.
  // Otherwise new clients and health probes would wait in the accept queue for seconds.
  void accept_batch(Duration other_work) {
    boost::system::error_code error;
    const auto batch_size =
        std::min<Duration::rep>(1 + other_work / limits::work_per_accept, limits::accepts_at_once);
    for (int accepted = 0; accepted < batch_size && !error && on_accept; ++accepted) error = accept_one();
    if (!on_accept) return;
    if (!error)
      return boost::asio::post(acceptor.get_executor(), [self = shared_from_this(), since = Clock::now()] {
        self->accept_batch(Clock::now() - since);
      });

    const bool exhausted = error == boost::asio::error::no_descriptors || error.value() == ENFILE ||
                           error.value() == ENOBUFS || error.value() == ENOMEM ||
                           error.value() == ENOSPC;  // fs.epoll.max_user_watches is reached
    if (!exhausted)
      return accept();  // the queue is empty, or the error is harmless, e.g. the client has left
    pause_after(error);
  }

  // Backs off after an accept error, because an immediate retry would fail again and make the thread spin.
  void pause_after(boost::system::error_code error) {
    obs::log(obs::Level::warn, "accept_paused",
             {{"listener", address.to_string()}, {"cause", error.message()}});
    pause.expires_after(limits::out_of_descriptors_pause);
    pause.async_wait([self = shared_from_this()](boost::system::error_code aborted) {
      if (!aborted && self->on_accept) self->accept();
    });
  }

  boost::system::error_code accept_one() {
    boost::system::error_code error;
    Socket socket = acceptor.accept(peer, error);
    if (error) return error;
    if (!address.is_unix()) tune(socket);
    std::string remote =
        address.is_unix() ? "unix" : host_of(peer.data(), static_cast<socklen_t>(peer.size()));
    socket.non_blocking(true, error);
    on_accept(std::move(socket), std::move(remote));
    return {};
  }

  boost::asio::basic_socket_acceptor<boost::asio::generic::stream_protocol,
                                     boost::asio::io_context::executor_type>
      acceptor;
  boost::asio::generic::stream_protocol::endpoint peer;
  boost::asio::steady_timer pause;
  OnAccept on_accept;
  Address address;
};

Acceptor::Acceptor(boost::asio::io_context& io, const ListeningSocket& listening, OnAccept on_accept)
    : state_(std::make_shared<State>(io, listening, std::move(on_accept))) {
  state_->accept();
}

void Acceptor::drain_accept_queue() {
  if (!state_->address.is_unix()) drop_syns(state_->acceptor.native_handle());
  for (;;)
    if (const auto error = state_->accept_one(); error && error != boost::asio::error::connection_aborted)
      return;
}

Acceptor::~Acceptor() {
  state_->on_accept = nullptr;
  boost::system::error_code ignored;
  state_->acceptor.close(ignored);
  state_->pause.cancel();
}

}  // namespace ringside::net
