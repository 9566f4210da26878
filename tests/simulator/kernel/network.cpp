#include "tests/simulator/kernel/network.hpp"

#include <algorithm>
#include <cerrno>
#include <utility>

namespace ringside::simulator {

// One end of a connection. It outlives its socket until its segments are acknowledged.
class TcpEnd : public std::enable_shared_from_this<TcpEnd> {
 public:
  enum class State : std::uint8_t { connecting, open, broken };
  struct Segment {
    enum class Kind : std::uint8_t { syn, data, fin, probe } kind;
    std::string bytes{};
    Time sent{}, due{};
    bool has_arrived = false;
  };

  TcpEnd(Socket& owner, Host& other) : socket(&owner), host_(owner.host_), peer_host_(other) {}

  void send(Segment segment) {
    segment.sent = now();
    segment.due = now() + network_.delay(host_, peer_host_);
    unacknowledged += segment.bytes.size();
    output_.push_back(std::move(segment));
    if (output_.size() == 1) transmit_at(output_.front().due);
  }

  [[nodiscard]] std::size_t room() const {
    const auto peer = peer_.lock();
    const std::size_t window = network_.settings_.window;
    return window - std::min(window, unacknowledged + (peer ? peer->input.size() : 0));
  }

  void consume(std::size_t bytes) {
    input.erase(0, bytes);
    if (const auto peer = peer_.lock()) peer->report_room();
  }

  void close() {
    const bool resets = std::exchange(socket, nullptr)->options.resets_at_close || !input.empty();
    if (state != State::open || !host_.has_power) return fail(0);
    if (resets) return reset();
    if (!std::exchange(has_sent_fin, true)) send({Segment::Kind::fin});
  }

  Socket* socket;  // null: closed
  State state = State::connecting;
  std::string input;
  std::size_t unacknowledged = 0;
  int error = 0;
  bool has_fin = false, has_sent_fin = false, was_full = false;

 private:
  void signal(std::uint32_t events) {
    if (socket != nullptr) socket->signal(events);
  }

  void report_room() {
    if (room() > 0 && std::exchange(was_full, false)) signal(EPOLLOUT);
  }

  void fail(int cause) {
    if (std::exchange(state, State::broken) == State::broken) return;
    error = cause == ECONNRESET && has_fin ? EPIPE : cause;
    signal(EPOLLERR);
  }

  // What is on the wire arrives before the RST. That is sent only once.
  void reset() {
    fail(0);
    Scheduler::get().at(now() + network_.delay(host_, peer_host_), [this, self = shared_from_this()] {
      const auto peer = peer_.lock();
      if (!peer || !network_.reaches(host_, peer_host_)) return;
      for (Segment& segment : output_) arrive(segment);
      peer->fail(ECONNRESET);
    });
  }

  void transmit_at(Time time) {
    Scheduler::get().at(time, [self = shared_from_this()] { self->transmit(); });
  }

  void transmit() {
    if (!host_.has_power) fail(0);
    while (state != State::broken && !output_.empty()) {
      Segment& next = output_.front();
      if (next.due > now()) return transmit_at(next.due);
      const bool is_syn = next.kind == Segment::Kind::syn;
      if (!network_.reaches(host_, peer_host_)) return retransmit(next);
      const bool is_known = is_syn || arrive(next);
      if (!network_.reaches(peer_host_, host_) || (is_syn && !shake_hands())) return retransmit(next);
      if (!is_known) return refused_by_peer();
      unacknowledged -= next.bytes.size();
      output_.pop_front();
      report_room();
    }
  }

  // The RST follows what the peer has sent before it closed.
  void refused_by_peer() {
    if (const auto peer = peer_.lock(); peer && peer->state == State::open) peer->reset();
    Scheduler::get().at(now() + 3 * network_.delay(peer_host_, host_),
                        [self = shared_from_this()] { self->fail(ECONNRESET); });
  }

  // Each pause is as long as all before it.
  void retransmit(const Segment& segment) {
    Duration limit = segment.kind == Segment::Kind::probe ? 15s : 15min;
    if (socket != nullptr && socket->options.user_timeout > 0s) limit = socket->options.user_timeout;
    const Duration waited = now() - segment.sent;
    if (waited >= limit) return fail(ETIMEDOUT);
    const Duration first = segment.kind == Segment::Kind::syn ? 1s : 200ms;
    transmit_at(std::min(now() + std::min<Duration>(first + waited, 2min), segment.sent + limit));
  }

  // Returns false if the peer answers with RST.
  bool arrive(Segment& segment) {
    const auto peer = peer_.lock();
    if (!peer || peer->state == State::broken || peer->socket == nullptr)
      return segment.kind == Segment::Kind::fin && (has_fin || (peer && peer->state == State::open));
    if (std::exchange(segment.has_arrived, true) || segment.kind == Segment::Kind::probe) return true;
    peer->input += segment.bytes;
    peer->has_fin = segment.kind == Segment::Kind::fin;
    peer->signal(EPOLLIN | (peer->has_fin ? EPOLLRDHUP : 0U));
    return true;
  }

  // Returns false if the SYN is dropped.
  bool shake_hands() {
    const auto found = network_.listeners_.find({peer_host_.ip, socket->remote.port});
    if (found == network_.listeners_.end()) {
      fail(ECONNREFUSED);
      return true;
    }
    Socket& listener = *found->second;
    if (listener.options.drops_syns) return false;
    Socket& accepted = *listener.backlog_.emplace_back(std::make_shared<Socket>(peer_host_));
    accepted.local = socket->remote;
    accepted.remote = socket->local;
    accepted.end_ = std::make_shared<TcpEnd>(accepted, host_);
    accepted.end_->open(shared_from_this());
    open(accepted.end_);
    listener.signal(EPOLLIN);
    return true;
  }

  void open(const std::shared_ptr<TcpEnd>& peer) {
    peer_ = peer;
    state = State::open;
    signal(EPOLLOUT);
    if (&host_ != &peer_host_) keep_alive();
  }

  void keep_alive() {
    Scheduler::get().at(now() + 15s, [weak = weak_from_this()] {
      const auto self = weak.lock();
      if (!self || self->socket == nullptr || self->state != State::open) return;
      if (self->socket->options.keeps_alive && self->output_.empty()) self->send({Segment::Kind::probe});
      self->keep_alive();
    });
  }

  Network& network_ = Network::get();
  Host &host_, &peer_host_;
  std::weak_ptr<TcpEnd> peer_;
  std::deque<Segment> output_;  // not acknowledged; while it has any, one transmit() is due
};

Network& Network::create(Rng rng, Settings settings) {
  return *(instance_ = new Network(rng, settings));
}

Host& Network::add_host(Host host) {
  return hosts_.emplace(host.ip, host).first->second;
}

bool Network::reaches(const Host& from, const Host& to) const {
  return from.has_power && to.has_power && !cuts_.contains({from.ip, to.ip});
}

Duration Network::delay(const Host& from, const Host& to) {
  const Duration least = &from == &to ? 5us : settings_.latency;
  return between(rng_, least, 2 * least);
}

Socket::~Socket() {
  if (listens_) Network::get().listeners_.erase({host_.ip, local.port});
  for (const auto& waiting : backlog_) waiting->options.resets_at_close = true;
  if (end_) end_->close();
}

std::uint32_t Socket::events() {
  if (listens_) return backlog_.empty() ? 0U : EPOLLIN;
  if (!end_) return EPOLLOUT | EPOLLHUP;
  if (end_->state == TcpEnd::State::connecting) return 0;
  if (end_->state == TcpEnd::State::broken)
    return EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLHUP | (end_->error != 0 ? EPOLLERR : 0U);
  std::uint32_t found = end_->input.empty() ? 0U : EPOLLIN;
  if (end_->has_fin) found |= EPOLLIN | EPOLLRDHUP | (end_->has_sent_fin ? EPOLLHUP : 0U);
  if (end_->room() > 0) return found | EPOLLOUT;
  end_->was_full = true;
  return found;
}

int Socket::listen() {
  listens_ = Network::get().listeners_.emplace(Endpoint{host_.ip, local.port}, this).second;
  return listens_ ? 0 : -EADDRINUSE;
}

std::shared_ptr<Socket> Socket::accept() {
  if (backlog_.empty()) return nullptr;
  auto first = std::move(backlog_.front());
  backlog_.pop_front();
  return first;
}

int Socket::connect(Endpoint to) {
  Network& network = Network::get();
  const auto other = network.hosts_.find(to.ip == loopback_ip ? host_.ip : to.ip);
  if (other == network.hosts_.end()) return -EHOSTUNREACH;
  remote = to;
  local = {to.ip == loopback_ip ? loopback_ip : host_.ip,
           static_cast<std::uint16_t>(32768 + network.rng_.below(28000))};
  end_ = std::make_shared<TcpEnd>(*this, other->second);
  end_->send({TcpEnd::Segment::Kind::syn});
  return -EINPROGRESS;
}

int Socket::send(std::string_view bytes) {
  if (const int error = take_error()) return -error;
  if (!is_connected() || end_->has_sent_fin) return -EPIPE;
  if (bytes.empty()) return 0;
  if (local.port == untraced_port) {
    end_->send({TcpEnd::Segment::Kind::data, std::string(bytes)});
    return static_cast<int>(bytes.size());
  }
  if (bytes.size() > end_->room()) end_->was_full = true;
  bytes = bytes.substr(0, end_->room());
  if (bytes.empty()) return -EAGAIN;
  Scheduler::get().note(bytes);
  Rng& rng = Network::get().rng_;
  const std::size_t first = rng.chance(1, 20) ? rng.below(bytes.size()) : 0;
  for (const std::string_view piece : {bytes.substr(0, first), bytes.substr(first)})
    if (!piece.empty()) end_->send({TcpEnd::Segment::Kind::data, std::string(piece)});
  return static_cast<int>(bytes.size());
}

int Socket::receive(std::span<char> room) {
  if (const std::size_t count = end_->input.copy(room.data(), room.size())) {
    end_->consume(count);
    return static_cast<int>(count);
  }
  if (end_->has_fin) return 0;
  return end_->state == TcpEnd::State::broken ? -take_error() : -EAGAIN;
}

void Socket::shut_down() {
  if (!is_connected() || std::exchange(end_->has_sent_fin, true)) return;
  end_->send({TcpEnd::Segment::Kind::fin});
  if (end_->has_fin) signal(EPOLLHUP);
}

int Socket::take_error() {
  return end_ ? std::exchange(end_->error, 0) : 0;
}

bool Socket::is_connected() const {
  return end_ && end_->state == TcpEnd::State::open;
}

std::size_t Socket::unacknowledged() const {
  return end_->unacknowledged;
}

}  // namespace ringside::simulator
