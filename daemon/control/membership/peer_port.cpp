#include "daemon/control/membership/peer_port.hpp"

#include <map>
#include <utility>

#include "daemon/net/stream.hpp"
#include "daemon/net/tchannel_handshake.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/security/tls.hpp"
#include "proto/http2/preface.hpp"

namespace ringside::control {
namespace {

constexpr std::size_t first_bytes_max = 8 * 1024;  // by then the protocol is known
constexpr std::string_view plain_refusal =
    "this member speaks TLS only: give yours the same security.cluster_key_file";

// The init message says whose connection it is. Malformed ones go to the control thread, which reports them.
PeerProtocol tell_tchannel(std::string_view bytes) {
  if (net::init_too_large(bytes)) return PeerProtocol::tchannel;
  const auto step = tchannel::next_frame({reinterpret_cast<const std::uint8_t*>(bytes.data()), bytes.size()});
  if (std::holds_alternative<tchannel::NeedMore>(step)) return PeerProtocol::undecided;
  const auto* frame = std::get_if<tchannel::FrameView>(&step);
  if (frame == nullptr || frame->type != tchannel::FrameType::init_req) return PeerProtocol::tchannel;
  const auto identity = net::judge_init(frame->payload);
  return identity && identity->hop > 0 ? PeerProtocol::calls : PeerProtocol::tchannel;
}

}  // namespace

PeerProtocol tell_protocol(std::string_view first_bytes) {
  if (first_bytes.starts_with(security::handshake_record)) return PeerProtocol::tls;
  switch (http2::tell_preface(first_bytes)) {
    case http2::Preface::no: return tell_tchannel(first_bytes);
    case http2::Preface::undecided: return PeerProtocol::undecided;
    case http2::Preface::yes: return PeerProtocol::http2;
  }
  return PeerProtocol::undecided;
}

struct PeerPort::State {
  State(boost::asio::io_context& io, std::size_t max, Duration limit, Events e)
      : undecided_max(max), silence(limit), events(std::move(e)), timers(io) {}

  // Each event handler may destroy the connection.
  struct Undecided final : net::StreamEvents {
    Undecided(State& its_port, std::uint64_t number, net::Socket socket, std::string from)
        : port(its_port),
          serial(number),
          remote(std::move(from)),
          timer(port.timers, [this] { port.drop(*this, TurnedAway::silent); }),
          stream(std::move(socket), *this, first_bytes_max) {
      timer.after(port.silence);
      stream.read();
    }
    void on_bytes() override { port.decide(*this); }
    void on_eof() override { port.undecided.erase(serial); }
    void on_drained() override {}
    void on_broken(boost::system::error_code) override { port.undecided.erase(serial); }

    State& port;
    std::uint64_t serial;
    std::string remote;
    net::Timer timer;
    net::Stream stream;
  };

  void accept(net::Socket socket, std::string remote) {
    if (events.allows && !events.allows(remote)) return turn_away(TurnedAway::stranger, remote);
    // Active peers are classified quickly, so the oldest connection is the best one to drop. Otherwise silent
    // connections would lock out every new peer.
    if (undecided.size() >= undecided_max) drop(undecided.begin()->second, TurnedAway::too_many);
    const std::uint64_t serial = next_serial++;
    undecided.try_emplace(serial, *this, serial, std::move(socket), std::move(remote));
  }

  void turn_away(TurnedAway why, const std::string& remote) const {
    if (events.turned_away) events.turned_away(why, remote);
  }

  void drop(const Undecided& connection, TurnedAway why) {
    const auto dropped = undecided.extract(connection.serial);
    turn_away(why, dropped.mapped().remote);
  }

  void decide(Undecided& connection) {
    const std::string_view bytes = connection.stream.buffered();
    const bool is_tls = bytes.starts_with(security::handshake_record);
    if (is_tls && !takes_tls) return drop(connection, TurnedAway::tls);
    if (!is_tls && !takes_plain) return refuse_plain(connection);
    const auto protocol = tell_protocol(bytes);
    if (protocol == PeerProtocol::undecided) return;
    const auto decided = undecided.extract(connection.serial);
    auto released = connection.stream.release();
    std::string& remote = connection.remote;
    switch (protocol) {
      case PeerProtocol::tchannel:
        return events.tchannel(released.fd, std::move(released.bytes), std::move(remote));
      case PeerProtocol::calls: return events.calls(released.fd, std::move(released.bytes));
      case PeerProtocol::tls: return events.tls(released.fd, std::move(released.bytes), std::move(remote));
      case PeerProtocol::http2:
        return events.http2(released.fd, std::move(released.bytes), std::move(remote));
      case PeerProtocol::undecided: return;
    }
  }

  void refuse_plain(Undecided& connection) {  // Ringpop and older ringsides log the error
    tchannel::write(connection.stream.out(), tchannel::no_message_id,
                    tchannel::Error{tchannel::ErrorCode::fatal, {}, std::string(plain_refusal)});
    connection.stream.flush();
    drop(connection, TurnedAway::plain);
  }

  std::size_t undecided_max;
  Duration silence;
  Events events;
  bool takes_plain = true, takes_tls = false;
  net::Timers timers;
  std::map<std::uint64_t, Undecided> undecided;  // the oldest first
  std::uint64_t next_serial = 0;
};

PeerPort::PeerPort(boost::asio::io_context& io, const net::ListeningSocket& listening,
                   std::size_t undecided_max, Duration silence, Events events)
    : state_(std::make_unique<State>(io, undecided_max, silence, std::move(events))),
      acceptor_(io, listening, [state = state_.get()](net::Socket socket, std::string remote) {
        state->accept(std::move(socket), std::move(remote));
      }) {}

PeerPort::~PeerPort() = default;

void PeerPort::take(bool plain, bool tls) {
  state_->takes_plain = plain;
  state_->takes_tls = tls;
}

}  // namespace ringside::control
