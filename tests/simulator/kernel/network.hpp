// TCP over IPv4 as a program on Linux sees it (tcp(7)): delays, writes that arrive in pieces, a limited window, resets,
// retransmissions with backoff, keepalive and TCP_USER_TIMEOUT. Acknowledgements take no time, but a cut stops them.
#pragma once

#include <compare>
#include <set>

#include "tests/simulator/kernel/files.hpp"

namespace ringside::simulator {

inline constexpr std::uint32_t loopback_ip = 0x7f000001;
// What a server sends from this port is no part of the trace, and its length has no effect on the run. It is for
// /metrics, which shows the memory of the real process.
inline constexpr std::uint16_t untraced_port = 9100;

struct Endpoint {
  std::uint32_t ip = 0;  // both in host byte order
  std::uint16_t port = 0;
  auto operator<=>(const Endpoint&) const = default;
};

class Socket;

// Like the Scheduler, it exists once and is never destroyed.
class Network {
 public:
  struct Settings {
    Duration latency;    // one way between two hosts; a segment takes up to twice as long
    std::size_t window;  // most bytes of a connection that are sent and not read
  };
  static Network& create(Rng, Settings);
  static Network& get() { return *instance_; }

  Host& add_host(Host);
  // Drops all packets in this direction, until there was a mend() for each cut().
  void cut(const Host& from, const Host& to) { cuts_.emplace(from.ip, to.ip); }
  void mend(const Host& from, const Host& to) { cuts_.erase(cuts_.find({from.ip, to.ip})); }
  [[nodiscard]] bool reaches(const Host& from, const Host& to) const;

 private:
  friend class Socket;
  friend class TcpEnd;
  Network(Rng rng, Settings settings) : rng_(rng), settings_(settings) {}
  Duration delay(const Host& from, const Host& to);

  static inline Network* instance_ = nullptr;
  Rng rng_;
  Settings settings_;
  std::map<std::uint32_t, Host> hosts_;  // by address
  std::multiset<std::pair<std::uint32_t, std::uint32_t>> cuts_;
  std::map<Endpoint, Socket*> listeners_;  // by the address of their host; each takes loopback too
};

// A non-blocking socket. Like the system calls of the same names, its functions return a count or a negative errno.
class Socket final : public File {
 public:
  explicit Socket(Host& host) : host_(host) {}
  ~Socket() override;
  [[nodiscard]] std::uint32_t events() override;

  int listen();                      // on `local`
  std::shared_ptr<Socket> accept();  // null: no connection waits
  int connect(Endpoint);
  int send(std::string_view);
  int receive(std::span<char>);
  void shut_down();  // SHUT_WR
  int take_error();  // SO_ERROR
  [[nodiscard]] bool is_connected() const;
  [[nodiscard]] std::size_t unacknowledged() const;  // TIOCOUTQ

  Endpoint local, remote;
  struct Options {
    Duration user_timeout{};  // zero: none
    bool keeps_alive = false, resets_at_close = false, drops_syns = false;
  } options;

 private:
  friend class TcpEnd;
  Host& host_;
  bool listens_ = false;
  std::deque<std::shared_ptr<Socket>> backlog_;
  std::shared_ptr<class TcpEnd> end_;  // null: not connected or connecting
};

}  // namespace ringside::simulator
