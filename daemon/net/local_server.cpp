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

// Calls `take` with the inet_diag_msg of each TCP socket that has this local port and one of these states.
template <class Take>
void for_each_socket(std::uint16_t port, std::uint32_t states, Take take) {
  const int netlink = ::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
  if (netlink < 0) return;
  constexpr timeval patience{0, 100'000};  // the kernel responds at once
  ::setsockopt(netlink, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
  for (const int family : {AF_INET, AF_INET6}) {
    struct {
      nlmsghdr head;
      inet_diag_req_v2 body;
    } question{};
    question.head = {.nlmsg_len = sizeof question,
                     .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                     .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP,
                     .nlmsg_seq = 0,
                     .nlmsg_pid = 0};
    question.body.sdiag_family = static_cast<std::uint8_t>(family);
    question.body.sdiag_protocol = IPPROTO_TCP;
    question.body.idiag_states = states;
    question.body.id.idiag_sport = htons(port);
    if (::send(netlink, &question, sizeof question, 0) < 0) break;

    alignas(nlmsghdr) std::array<char, 32 * 1024> answer;
    for (bool more = true; more;) {
      const ssize_t size = ::recv(netlink, answer.data(), answer.size(), 0);
      more = size > 0;
      for (std::size_t at = 0; more && at + sizeof(nlmsghdr) <= static_cast<std::size_t>(size);) {
        const auto* head = reinterpret_cast<const nlmsghdr*>(answer.data() + at);
        more = head->nlmsg_type == SOCK_DIAG_BY_FAMILY;  // else this is the end
        if (more) take(*reinterpret_cast<const inet_diag_msg*>(answer.data() + at + sizeof(nlmsghdr)));
        at += NLMSG_ALIGN(head->nlmsg_len);
      }
    }
  }
  ::close(netlink);
}

}  // namespace

bool all_untaken(std::uint16_t port) {
  int open = 0, taken = 0;
  for_each_socket(port, 1U << TCP_ESTABLISHED, [&](const inet_diag_msg& connection) {
    ++open;
    const bool accepted = connection.idiag_inode != 0;  // a socket has no inode until it is accepted
    if (accepted && connection.idiag_rqueue == 0) ++taken;
  });
  return open > 0 && taken == 0;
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

}  // namespace ringside::net
