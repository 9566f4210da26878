// Tells how many bytes the other end of a TCP connection had read when it was closed, if that end is in this
// network namespace. TCP itself cannot: it acknowledges bytes before the application reads them.
//
// Linux reports each destroyed socket to the subscribers of sock_diag(7), with the bytes that it has received
// and the bytes that were still unread. This needs no privilege. One object serves one thread.
#pragma once

#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <functional>
#include <memory>

namespace ringside::net {

class PeerSockets {
  struct Subscription;

 public:
  // Gets the number of bytes read. It gets 0 if the kernel has reset its counters, as SO_LINGER 0 does. It may
  // never be called, because the kernel drops reports when too many are queued. It may destroy its Watch.
  using OnClosed = std::function<void(std::uint64_t bytes_read)>;

  // The callback is not called after its Watch has been destroyed.
  class Watch {
   public:
    Watch(std::shared_ptr<Subscription>, std::uint64_t cookie, OnClosed);
    ~Watch();
    Watch(const Watch&) = delete;
    Watch& operator=(const Watch&) = delete;

   private:
    std::shared_ptr<Subscription> subscription_;
    std::uint64_t cookie_;
  };

  explicit PeerSockets(boost::asio::io_context& io) : io_(io) {}

  // Watches the other end of the connected socket `fd`. Returns null if that is impossible: the socket is not
  // TCP, its other end is elsewhere or closed, or the kernel or a sandbox does not offer sock_diag.
  [[nodiscard]] std::unique_ptr<Watch> watch(int fd, OnClosed);

 private:
  boost::asio::io_context& io_;
  // The watches own the subscription. While there is none, closing a socket costs the kernel nothing extra.
  std::weak_ptr<Subscription> subscription_;
};

}  // namespace ringside::net
