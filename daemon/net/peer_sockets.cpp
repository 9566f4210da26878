// Uses sock_diag(7) to learn how many bytes the other end of a local TCP connection had read when it closed.
// A report is the netlink message that the kernel sends when it destroys a socket.
#include "daemon/net/peer_sockets.hpp"

#include <linux/filter.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <boost/asio/posix/basic_stream_descriptor.hpp>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

namespace ringside::net {
namespace {

// The layout of all requests and reports: a netlink header, then the body. Attributes follow a report's body.
template <class Body>
struct DiagMessage {
  nlmsghdr header;
  Body body;
};
using DiagReport = DiagMessage<inet_diag_msg>;
using DiagBuffer = std::array<char, 1024>;

// The offset of tcpi_bytes_received in the kernel's tcp_info (linux/tcp.h). glibc's struct ends before it.
constexpr std::size_t bytes_received_offset = 128;
constexpr int reports_at_once = 64;  // maximum reports read before yielding to other sockets

template <class T>
std::optional<T> copy_at(std::string_view bytes, std::size_t offset) {
  if (offset + sizeof(T) > bytes.size()) return std::nullopt;
  T value;
  std::memcpy(&value, bytes.data() + offset, sizeof value);
  return value;
}

std::optional<inet_diag_msg> socket_of(std::string_view message) {
  const auto report = copy_at<DiagReport>(message, 0);
  if (!report || report->header.nlmsg_type != SOCK_DIAG_BY_FAMILY) return std::nullopt;
  return report->body;
}

// Returns the kernel's id for a socket. Unlike addresses and ports, cookies are never reused.
std::uint64_t cookie_of(const inet_diag_msg& socket) {
  return std::uint64_t{socket.id.idiag_cookie[1]} << 32U | socket.id.idiag_cookie[0];
}

std::optional<std::uint64_t> bytes_received_of(std::string_view message) {
  std::size_t at = sizeof(DiagReport);
  for (std::optional<nlattr> next; (next = copy_at<nlattr>(message, at)) && next->nla_len >= sizeof(nlattr);
       at += (next->nla_len + 3U) & ~3U)
    if (next->nla_type == INET_DIAG_INFO)
      return copy_at<std::uint64_t>(message.substr(at, next->nla_len),
                                    sizeof(nlattr) + bytes_received_offset);
  return std::nullopt;
}

// Returns the next netlink message, or an empty one if its sender was a process rather than the kernel. On
// failure, returns nullopt and sets errno.
std::optional<std::string_view> receive_diag(int fd, DiagBuffer& buffer) {
  sockaddr_nl sender{};
  socklen_t size = sizeof sender;
  const auto count =
      ::recvfrom(fd, buffer.data(), buffer.size(), 0, reinterpret_cast<sockaddr*>(&sender), &size);
  if (count < 0) return std::nullopt;
  return std::string_view(buffer.data(), sender.nl_pid == 0 ? static_cast<std::size_t>(count) : 0);
}

int open_diag() {
  return ::socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
}

// Writes the address that `get_address` returns into a request. Returns false unless it is an IP address.
bool put_endpoint(int fd, decltype(::getsockname)* get_address, inet_diag_req_v2& request, __be16& port,
                  void* host) {
  sockaddr_in6 address{};
  socklen_t size = sizeof address;
  if (get_address(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) return false;
  request.sdiag_family = static_cast<std::uint8_t>(address.sin6_family);
  port = address.sin6_port;  // at the same offset in sockaddr_in
  const char* const bytes = reinterpret_cast<const char*>(&address);
  if (address.sin6_family == AF_INET6)
    std::memcpy(host, &address.sin6_addr, sizeof(in6_addr));
  else
    std::memcpy(host, bytes + offsetof(sockaddr_in, sin_addr), sizeof(in_addr));
  return address.sin6_family == AF_INET6 || address.sin6_family == AF_INET;
}

// Builds the sock_diag request that looks up the other end of the connection `fd`.
std::optional<inet_diag_req_v2> request_for_peer(int fd) {
  inet_diag_req_v2 request{};
  request.sdiag_protocol = IPPROTO_TCP;
  request.id.idiag_cookie[0] = request.id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
  if (!put_endpoint(fd, ::getpeername, request, request.id.idiag_sport, request.id.idiag_src) ||
      !put_endpoint(fd, ::getsockname, request, request.id.idiag_dport, request.id.idiag_dst))
    return std::nullopt;
  return request;
}

// Returns the cookie of the connected socket that matches the request. The kernel responds during send(), so
// there is no need to wait.
std::optional<std::uint64_t> find_cookie(const inet_diag_req_v2& request) {
  const int fd = open_diag();
  if (fd < 0) return std::nullopt;
  const DiagMessage<inet_diag_req_v2> message{{sizeof message, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, 0, 0},
                                              request};
  DiagBuffer buffer;
  const bool is_sent = ::send(fd, &message, sizeof message, 0) > 0;
  const auto found = socket_of(is_sent ? receive_diag(fd, buffer).value_or("") : "");
  ::close(fd);
  // If no connection matches, the kernel returns the socket that listens on the port instead.
  if (!found || found->idiag_state != TCP_ESTABLISHED) return std::nullopt;
  return cookie_of(*found);
}

// Subscribes to reports of destroyed TCP sockets with this local port. A BPF filter drops all other reports
// inside the kernel.
bool subscribe_to_port(int fd, std::uint16_t port) {
  constexpr std::uint32_t port_offset = offsetof(DiagReport, body.id.idiag_sport);
  std::array<sock_filter, 4> steps{{{BPF_LD | BPF_H | BPF_ABS, 0, 0, port_offset},
                                    {BPF_JMP | BPF_JEQ | BPF_K, 0, 1, port},
                                    {BPF_RET | BPF_K, 0, 0, sizeof(DiagBuffer)},
                                    {BPF_RET | BPF_K, 0, 0, 0}}};
  const sock_fprog filter{steps.size(), steps.data()};
  // An IPv6 listener also accepts IPv4 connections, so both groups are needed.
  const sockaddr_nl groups{AF_NETLINK, 0, 0,
                           1U << (SKNLGRP_INET_TCP_DESTROY - 1) | 1U << (SKNLGRP_INET6_TCP_DESTROY - 1)};
  // The queue must be large, because an app that exits closes all its connections at once. The kernel
  // silently caps the size at net.core.rmem_max.
  constexpr int queue_bytes = 4 << 20;
  return ::setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &queue_bytes, sizeof queue_bytes) == 0 &&
         ::setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) == 0 &&
         ::bind(fd, reinterpret_cast<const sockaddr*>(&groups), sizeof groups) == 0;
}

}  // namespace

struct PeerSockets::Subscription : std::enable_shared_from_this<Subscription> {
  Subscription(boost::asio::io_context& io, std::uint16_t of_port) : socket(io), port(of_port) {}

  // Subscribes to the reports for `port`. Returns false if the kernel refuses.
  [[nodiscard]] bool open() {
    const int fd = open_diag();
    if (fd < 0) return false;
    boost::system::error_code error;
    socket.assign(fd, error);
    if (error) ::close(fd);
    if (error || !subscribe_to_port(fd, port)) return false;
    wait();
    return true;
  }

  void wait() {
    socket.async_wait(socket.wait_read, [weak = weak_from_this()](boost::system::error_code error) {
      if (const auto self = weak.lock(); self && !error) self->read();
    });
  }

  // ENOBUFS only means that some reports were dropped. Later reports are still valid, so reading continues.
  void read() {
    DiagBuffer buffer;
    for (int i = 0; i < reports_at_once; ++i) {
      const auto message = receive_diag(socket.native_handle(), buffer);
      if (!message && errno != ENOBUFS) break;
      if (message) handle_report(*message);
    }
    wait();
  }

  void handle_report(std::string_view message) {
    const auto closed = socket_of(message);
    const auto received = bytes_received_of(message);
    if (!closed || !received) return;
    if (auto watch = watches.extract(cookie_of(*closed)))
      watch.mapped()(*received - std::min<std::uint64_t>(*received, closed->idiag_rqueue));
  }

  boost::asio::posix::basic_stream_descriptor<boost::asio::io_context::executor_type> socket;
  const std::uint16_t port;
  std::map<std::uint64_t, OnClosed> watches;  // by cookie
};

PeerSockets::Watch::Watch(std::shared_ptr<Subscription> subscription, std::uint64_t cookie,
                          OnClosed on_closed)
    : subscription_(std::move(subscription)), cookie_(cookie) {
  subscription_->watches.emplace(cookie_, std::move(on_closed));
}

PeerSockets::Watch::~Watch() {
  subscription_->watches.erase(cookie_);
}

// Subscribes before looking up the socket, so that the socket cannot close unnoticed in between.
std::unique_ptr<PeerSockets::Watch> PeerSockets::watch(int fd, OnClosed on_closed) {
  const auto request = request_for_peer(fd);
  if (!request) return nullptr;
  const std::uint16_t port = ntohs(request->id.idiag_sport);
  auto subscription = subscription_.lock();
  if (!subscription || subscription->port != port) {
    subscription = std::make_shared<Subscription>(io_, port);
    if (!subscription->open()) return nullptr;
    subscription_ = subscription;
  }
  const auto cookie = find_cookie(*request);
  return cookie ? std::make_unique<Watch>(std::move(subscription), *cookie, std::move(on_closed)) : nullptr;
}

}  // namespace ringside::net
