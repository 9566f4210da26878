#include "daemon/run/ports.hpp"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <cerrno>
#include <fstream>
#include <random>

#include "daemon/run/descriptor.hpp"

namespace ringside::run {
namespace {

constexpr int tries = 1000;

// Without IPv6 all its ports count as free.
bool is_free(const sockaddr* at, socklen_t size) {
  const Descriptor socket(::socket(at->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int fd = socket.get();
  if (fd < 0) return errno == EAFNOSUPPORT;
  const int on = 1;  // as the listeners do: ignore closing connections of an earlier process
  ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  return (::bind(fd, at, size) == 0 && ::listen(fd, 1) == 0) || errno == EADDRNOTAVAIL;
}

}  // namespace

bool port_is_free(std::uint16_t port) {
  sockaddr_in v4{};
  v4.sin_family = AF_INET;
  v4.sin_port = htons(port);
  v4.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  sockaddr_in6 v6{};
  v6.sin6_family = AF_INET6;
  v6.sin6_port = htons(port);
  v6.sin6_addr = in6addr_loopback;
  return is_free(reinterpret_cast<const sockaddr*>(&v4), sizeof v4) &&
         is_free(reinterpret_cast<const sockaddr*>(&v6), sizeof v6);
}

std::uint16_t free_port() {
  int first_outgoing = 32'768;
  std::ifstream("/proc/sys/net/ipv4/ip_local_port_range") >> first_outgoing;
  const int low = first_outgoing > 12'000 ? 10'000 : 1'100;
  const int high = first_outgoing > 12'000 ? first_outgoing - 1 : 65'535;
  std::random_device device;
  std::uniform_int_distribution<int> any(low, high);
  for (int i = 0; i < tries; ++i) {
    const auto port = static_cast<std::uint16_t>(any(device));
    if (port_is_free(port)) return port;
  }
  return 0;
}

}  // namespace ringside::run
