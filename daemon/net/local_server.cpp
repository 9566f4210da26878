#include "daemon/net/local_server.hpp"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>

namespace ringside::net {
namespace {

// Calls `visit` with the inet_diag_msg of each TCP socket whose local port is `port` (0: any) and whose state
// is in the bit mask `states`.
template <class Visit>
void for_each_socket(std::uint16_t port, std::uint32_t states, Visit visit) {
  const int netlink = ::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
  if (netlink < 0) return;
  constexpr timeval timeout{0, 100'000};  // only a safeguard: the kernel responds at once
  ::setsockopt(netlink, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  for (const int family : {AF_INET, AF_INET6}) {
    struct {
      nlmsghdr head;
      inet_diag_req_v2 body;
    } request{};
    request.head.nlmsg_len = sizeof request;
    request.head.nlmsg_type = SOCK_DIAG_BY_FAMILY;
    request.head.nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
    request.body.sdiag_family = static_cast<std::uint8_t>(family);
    request.body.sdiag_protocol = IPPROTO_TCP;
    request.body.idiag_states = states;
    request.body.id.idiag_sport = htons(port);
    if (::send(netlink, &request, sizeof request, 0) < 0) break;

    alignas(nlmsghdr) std::array<char, 32 * 1024> response;
    for (bool more = true; more;) {
      const ssize_t size = ::recv(netlink, response.data(), response.size(), 0);
      more = size > 0;
      for (std::size_t at = 0; more && at + sizeof(nlmsghdr) <= static_cast<std::size_t>(size);) {
        const auto* head = reinterpret_cast<const nlmsghdr*>(response.data() + at);
        more = head->nlmsg_type == SOCK_DIAG_BY_FAMILY;  // any other type ends the list
        if (more) visit(*reinterpret_cast<const inet_diag_msg*>(response.data() + at + sizeof(nlmsghdr)));
        at += NLMSG_ALIGN(head->nlmsg_len);
      }
    }
  }
  ::close(netlink);
}

}  // namespace

bool all_connections_stalled(std::uint16_t port) {
  int open = 0, fully_read = 0;
  for_each_socket(port, 1U << TCP_ESTABLISHED, [&](const inet_diag_msg& connection) {
    ++open;
    const bool accepted = connection.idiag_inode != 0;  // a socket has no inode until it is accepted
    if (accepted && connection.idiag_rqueue == 0) ++fully_read;
  });
  return open > 0 && fully_read == 0;
}

std::uint64_t oldest_listener(std::uint16_t port) {
  std::uint64_t oldest = 0;
  for_each_socket(port, 1U << TCP_LISTEN, [&](const inet_diag_msg& listener) {
    const std::uint64_t cookie =
        std::uint64_t{listener.id.idiag_cookie[1]} << 32 | listener.id.idiag_cookie[0];
    if (oldest == 0 || cookie < oldest) oldest = cookie;
  });
  return oldest;
}

std::set<std::uint16_t> listening_ports(const std::set<std::uint64_t>& inodes) {
  std::set<std::uint16_t> ports;
  for_each_socket(0, 1U << TCP_LISTEN, [&](const inet_diag_msg& listener) {
    if (inodes.contains(listener.idiag_inode)) ports.insert(ntohs(listener.id.idiag_sport));
  });
  return ports;
}

}  // namespace ringside::net
