// A whole data plane in one process: workers with hand-made views, apps that follow a script, and a blocking
// client. The test gives each worker its ring in place of gossip, so that it can make nodes
// disagree on purpose.
#pragma once

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <boost/asio/executor_work_guard.hpp>
#include <filesystem>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "daemon/api/events.hpp"
#include "daemon/app/features.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/control/membership/peer_port.hpp"
#include "daemon/net/io_thread.hpp"
#include "daemon/net/resolve.hpp"
#include "daemon/worker/worker.hpp"
#include "tests/support/net_io.hpp"

namespace ringside::test {

// A blocking socket of the test's own threads; reads give up after ten seconds, so that a bug is a failure,
// not a hang.
class Peer {
 public:
  explicit Peer(int fd) : fd_(fd) {
    const timeval timeout{10, 0};
    ::setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  }
  static Peer connect(std::uint16_t port) {
    const int fd = ::socket(AF_INET, SOCK_STREAM, 0);
    sockaddr_in to{};
    to.sin_family = AF_INET;
    to.sin_port = htons(port);
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (::connect(fd, reinterpret_cast<const sockaddr*>(&to), sizeof to) != 0)
      throw std::runtime_error("connect failed");
    return Peer(fd);
  }
  Peer(Peer&& other) noexcept : fd_(std::exchange(other.fd_, -1)), buffer_(std::move(other.buffer_)) {}
  Peer& operator=(Peer&&) = delete;
  ~Peer() {
    if (fd_ >= 0) ::close(fd_);
  }
  void send(std::string_view bytes) { (void)try_send(bytes); }
  // False: the other side accepts no more data.
  bool try_send(std::string_view bytes) {
    while (!bytes.empty()) {
      const ssize_t count = TEMP_FAILURE_RETRY(::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL));
      if (count <= 0) return false;
      bytes.remove_prefix(static_cast<std::size_t>(count));
    }
    return true;
  }
  // Reads through `end`. Returns the rest if the connection ends first.
  std::string read_until(std::string_view end) {
    for (;;) {
      const auto at = buffer_.find(end);
      if (at != std::string::npos) return take(at + end.size());
      if (!receive()) return take(buffer_.size());
    }
  }
  std::string read_bytes(std::size_t count) {
    while (buffer_.size() < count && receive()) {
    }
    return take(std::min(count, buffer_.size()));
  }
  std::string read_all() {
    while (receive()) {
    }
    return take(buffer_.size());
  }
  // Returns the buffered or next bytes; empty at the end of the connection.
  std::string read_some() {
    if (buffer_.empty()) (void)receive();
    return take(buffer_.size());
  }
  [[nodiscard]] bool was_reset() const { return error_ == ECONNRESET; }
  [[nodiscard]] bool has_failed() const { return error_ != 0; }  // a read met a reset, or its timeout
  void end_output() { ::shutdown(fd_, SHUT_WR); }
  // Fixes the size of the kernel's buffers on the way to this side. Otherwise they grow to several MiB, at any time.
  // False: the other end is no socket of this process.
  [[nodiscard]] bool limit_buffers(int bytes) const {
    const auto ports = [](int fd) {
      sockaddr_in own{}, other{};
      socklen_t own_size = sizeof own, other_size = sizeof other;
      ::getsockname(fd, reinterpret_cast<sockaddr*>(&own), &own_size);
      ::getpeername(fd, reinterpret_cast<sockaddr*>(&other), &other_size);
      return std::pair(own.sin_port, other.sin_port);
    };
    const auto [here, there] = ports(fd_);
    for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
      const int fd = std::stoi(entry.path().filename());
      if (ports(fd) == std::pair(there, here))
        return ::setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof bytes) == 0 &&
               ::setsockopt(fd_, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes) == 0;
    }
    return false;
  }
  // RST instead of FIN.
  void reset() {
    const linger at_once{1, 0};
    ::setsockopt(fd_, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
    ::close(std::exchange(fd_, -1));
  }
  // Sends until all buffers on the way are full: the other side has taken nothing for a while.
  void fill() {
    const std::string piece(64 * 1024, 'x');
    const timeval timeout{0, 200'000};
    ::setsockopt(fd_, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    while (TEMP_FAILURE_RETRY(::send(fd_, piece.data(), piece.size(), MSG_NOSIGNAL)) > 0) {
    }
  }

 private:
  bool receive() {
    char chunk[16384];
    // The io_uring of an earlier test interrupts this (findings/liburing-close-interrupts-recv.sh).
    const ssize_t count = TEMP_FAILURE_RETRY(::recv(fd_, chunk, sizeof chunk, 0));
    if (count < 0) error_ = errno;
    if (count <= 0) return false;
    buffer_.append(chunk, static_cast<std::size_t>(count));
    return true;
  }
  std::string take(std::size_t count) {
    std::string taken = buffer_.substr(0, count);
    buffer_.erase(0, count);
    return taken;
  }
  int fd_;
  std::string buffer_;
  int error_ = 0;
};

// Listens and gives each connection to the script, on a thread of its own.
class ScriptedApp {
 public:
  using Script = std::function<void(Peer&, int connection)>;  // `connection` counts from 1
  explicit ScriptedApp(Script script) : script_(std::move(script)) {
    fd_ = ::socket(AF_INET, SOCK_STREAM, 0);
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof at;
    if (::bind(fd_, reinterpret_cast<const sockaddr*>(&at), size) != 0 || ::listen(fd_, 256) != 0 ||
        ::getsockname(fd_, reinterpret_cast<sockaddr*>(&at), &size) != 0)
      throw std::runtime_error("cannot listen");
    port_ = ntohs(at.sin_port);
    acceptor_ = std::thread([this] { accept(); });
  }
  ~ScriptedApp() {
    ::shutdown(fd_, SHUT_RDWR);
    acceptor_.join();
    for (auto& thread : threads_) thread.join();
    ::close(fd_);
  }
  [[nodiscard]] std::string address() const { return "127.0.0.1:" + std::to_string(port_); }
  [[nodiscard]] int connections() const { return connections_; }

 private:
  void accept() {
    for (;;) {
      const int fd = ::accept(fd_, nullptr, nullptr);
      if (fd < 0) return;
      const int number = ++connections_;
      threads_.emplace_back([this, fd, number] {
        Peer peer(fd);
        script_(peer, number);
      });
    }
  }
  Script script_;
  int fd_ = -1;
  std::uint16_t port_ = 0;
  std::atomic<int> connections_ = 0;
  std::thread acceptor_;
  std::vector<std::thread> threads_;
};

// Reads each request (head and counted body) and responds, until the connection ends.
inline ScriptedApp::Script answering(std::string reply, std::atomic<int>* served = nullptr) {
  return [reply = std::move(reply), served](Peer& peer, int) {
    for (;;) {
      const std::string head = peer.read_until("\r\n\r\n");
      if (head.empty()) return;
      const auto at = head.find("Content-Length: ");
      if (at != std::string::npos) (void)peer.read_bytes(std::stoul(head.substr(at + 16)));
      if (served != nullptr) ++*served;
      peer.send(reply);
    }
  };
}

inline std::string ok_reply(std::string_view body) {
  return "HTTP/1.1 200 OK\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" + std::string(body);
}

// A control thread that does nothing.
struct IdleControl : worker::Control {
  virtual ~IdleControl() = default;
  void run(api::Command, api::Reply) override {}
  void proxy(net::ProxyCall) override {}
  void receive(net::IncomingCall) override {}
  void adopt_gossip(net::Stream::Released connection, std::string) override { ::close(connection.fd); }
  void announce(std::string, std::function<void(ownership::Announced)>) override {}
  void check_app() override {}
  void peer_lost(const std::string&) override {}
  void gather_stats(std::function<void(std::shared_ptr<const api::Stats>)>) override {}
};

// One ringside without its control plane.
class Host {
 public:
  Host(std::string name, std::string app_address) : name_(std::move(name)) {
    config.node.name = name_;
    config.security.api_hosts = {"a"};  // the Host that get() and post() send
    config.app.address = std::move(app_address);
    metrics_.workers.push_back(std::make_unique<obs::WorkerMetrics>());
  }
  ~Host() {
    peer_thread_.stop_and_join();  // it hands connections to the worker
    worker_.reset();
    peer_port_.reset();
  }
  void open() {
    api_.push_back(*net::ListeningSocket::open({"127.0.0.1", 0, {}}, "listen.api"));
    ingress_.push_back(*net::ListeningSocket::open({"127.0.0.1", 0, {}}, "listen.ingress"));
    tchannel_.push_back(*net::ListeningSocket::open({"127.0.0.1", 0, {}}, "listen.tchannel"));
    peer_ = std::make_unique<net::ListeningSocket>(
        *net::ListeningSocket::open({"127.0.0.1", 0, {}}, "listen.peer"));
  }
  [[nodiscard]] ring::Server server() const { return {name_, peer_->address().to_string()}; }
  [[nodiscard]] std::uint16_t port() const { return api_.front().address().port; }
  [[nodiscard]] std::uint16_t ingress_port() const { return ingress_.front().address().port; }
  [[nodiscard]] std::uint16_t tchannel_port() const { return tchannel_.front().address().port; }
  [[nodiscard]] std::uint16_t peer_port() const { return peer_->address().port; }
  void relay(net::TunnelUpdate news) { worker_->pass_tunnel_update(std::move(news)); }
  void start(std::vector<ring::Server> ring) {
    shared_.emplace(config, metrics_, app::features(), 1);
    worker_ = std::make_unique<worker::Worker>(0, config, metrics_, 1, view(std::move(ring)), control_,
                                               *shared_, client_limits);
    const auto adopt = [this](control::PeerProtocol protocol, net::Stream::Released it, const std::string&) {
      if (protocol == control::PeerProtocol::http2) return worker_->adopt_http2(it.fd, std::move(it.bytes));
      if (protocol == control::PeerProtocol::calls)
        return worker_->adopt_tchannel(it.fd, std::move(it.bytes));
      ::close(it.fd);
    };
    peer_port_ = std::make_unique<control::PeerPort>(peer_thread_.context(), *peer_, limits::peer_connections,
                                                     limits::tchannel_init_time,
                                                     control::PeerPort::Events{.adopt = adopt});
    peer_thread_.start();
    worker_->start({api_, ingress_, tchannel_}, chosen_uring());
  }
  void set_ring(std::vector<ring::Server> ring) { worker_->set_view(view(std::move(ring))); }
  void send_app(std::string token) {
    worker_->set_security({.app_token = std::make_shared<const std::string>(std::move(token))});
  }
  void set_view(api::ViewPtr view) { worker_->set_view(std::move(view)); }
  api::ViewPtr view(std::vector<ring::Server> ring, api::Phase phase = api::Phase::ready) {
    auto made = std::make_shared<api::View>();
    made->events = std::make_shared<const api::EventLog>();
    for (const auto& each : ring)
      made->members.push_back(
          {each.name, each.address, ringpop::Status::alive, 1, {}, each.name == name_, kinds[each.address]});
    std::ranges::sort(made->members, {}, &api::MemberView::address);
    made->ring = ring::build(std::move(ring), 100, ++version_);
    made->ownership = ownership_ = std::make_shared<const ring::OwnershipHistory>(ownership_->after(
        *made->ring, server().address, first_moment + static_cast<std::int64_t>(version_), 0));
    made->phase = phase;
    made->has_joined = phase != api::Phase::joining;
    made->join_deadline = join_deadline;
    made->app.state = app_state;
    made->app_settings = config.app;
    if (const auto app = parse_address(config.app.address)) made->app_addresses = net::known_addresses(*app);
    made->drain = drain_view;
    made->app_id = app_id;
    made->phase_reason = phase == api::Phase::joining ? "the test says so" : "";
    made->name = name_;
    made->address = server().address;
    made->boot_id = "b007b007";
    return made;
  }
  void drain(std::function<void()> done) { worker_->drain(std::move(done)); }
  void cut(bool all) { worker_->cut(all); }
  [[nodiscard]] const obs::WorkerMetrics& counters() const { return *metrics_.workers.front(); }

  void serve_proxied(net::ProxiedRequest request) { worker_->serve_proxied(std::move(request)); }

  // The first ring is dated one millisecond after this, and each further ring one millisecond later.
  static constexpr std::int64_t first_moment = 1'700'000'000'000;

  config::Config config;
  worker::ClientLimits client_limits;
  std::map<std::string, PeerKind> kinds;                      // by address, of members that are no ringsides
  std::function<void(net::ProxyCall)> call_proxy;             // on the worker's thread
  std::function<void(net::IncomingCall)> to_control;          // on the worker's thread
  std::function<void()> check_app;                            // the same
  std::function<void(api::Command, api::Reply)> run_command;  // the same
  Instant join_deadline = never;                              // in the next views
  api::AppState app_state = api::AppState::none;              // in the next views
  api::DrainView drain_view;                                  // the same
  std::string app_id;                                         // the same

 private:
  struct Control final : IdleControl {
    explicit Control(Host& played) : host(played) {}
    void run(api::Command command, api::Reply reply) override {
      host.run_command(std::move(command), std::move(reply));
    }
    void proxy(net::ProxyCall call) override { host.call_proxy(std::move(call)); }
    void receive(net::IncomingCall call) override { host.to_control(std::move(call)); }
    void check_app() override {
      if (host.check_app) host.check_app();
    }
    void gather_stats(std::function<void(std::shared_ptr<const api::Stats>)> answer) override {
      const auto sum = std::make_shared<api::Stats>();
      host.worker_->add_stats(sum, [sum, answer = std::move(answer)] { answer(sum); });
    }
    Host& host;
  };

  std::string name_;
  Control control_{*this};
  obs::Metrics metrics_;
  std::vector<net::ListeningSocket> api_, ingress_, tchannel_;
  std::unique_ptr<net::ListeningSocket> peer_;
  net::IoThread peer_thread_{"peers"};
  std::unique_ptr<control::PeerPort> peer_port_;
  std::optional<worker::Shared> shared_;
  std::unique_ptr<worker::Worker> worker_;
  std::uint64_t version_ = 0;
  ring::OwnershipHistoryPtr ownership_ = std::make_shared<const ring::OwnershipHistory>();
};

// Sends one request on a new connection, and reads until the connection ends.
inline std::string exchange(std::uint16_t port, std::string_view request) {
  Peer client = Peer::connect(port);
  client.send(request);
  return client.read_all();
}
inline std::string get(std::string_view path, std::string_view fields = {}) {
  return "GET " + std::string(path) + " HTTP/1.1\r\nHost: a\r\nConnection: close\r\n" + std::string(fields) +
         "\r\n";
}
inline std::string post(std::string_view path, std::string_view body, std::string_view fields = {}) {
  return "POST " + std::string(path) +
         " HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: " + std::to_string(body.size()) +
         "\r\n" + std::string(fields) + "\r\n" + std::string(body);
}

}  // namespace ringside::test
