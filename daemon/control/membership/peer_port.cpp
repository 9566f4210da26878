// Accepts connections on the port that members use to talk to each other, and detects each connection's
// protocol from its first bytes. Until then, the connection is called undecided.
#include "daemon/control/membership/peer_port.hpp"

#include <utility>

#include "daemon/net/tchannel_handshake.hpp"
#include "daemon/security/tls.hpp"
#include "proto/http2/preface.hpp"

namespace ringside::control {
namespace {

constexpr std::size_t first_bytes_max = 8 * 1024;  // enough bytes to detect the protocol
constexpr std::string_view plain_refusal =
    "this member speaks TLS only: give yours the same security.cluster_key_file";

// Distinguishes relayed calls from gossip by the init frame. A malformed frame counts as gossip, and is
// rejected later.
PeerProtocol classify_tchannel(std::string_view bytes) {
  if (net::init_too_large(bytes)) return PeerProtocol::tchannel;
  const auto step = tchannel::next_frame({reinterpret_cast<const std::uint8_t*>(bytes.data()), bytes.size()});
  if (std::holds_alternative<tchannel::NeedMore>(step)) return PeerProtocol::undecided;
  const auto* frame = std::get_if<tchannel::FrameView>(&step);
  if (frame == nullptr || frame->type != tchannel::FrameType::init_req) return PeerProtocol::tchannel;
  const auto identity = net::validate_init(frame->payload);
  return identity && identity->hop > 0 ? PeerProtocol::calls : PeerProtocol::tchannel;
}

}  // namespace

PeerProtocol detect_protocol(std::string_view first_bytes) {
  if (first_bytes.starts_with(security::handshake_record)) return PeerProtocol::tls;
  const auto preface = http2::detect_preface(first_bytes);
  if (preface == http2::Preface::no) return classify_tchannel(first_bytes);
  return preface == http2::Preface::yes ? PeerProtocol::http2 : PeerProtocol::undecided;
}

// A connection whose protocol is not known yet. Each of its event handlers may destroy it.
struct PeerPort::Undecided final : net::StreamEvents {
  Undecided(PeerPort& its_port, std::uint64_t number, net::Socket socket, std::string from)
      : port(its_port),
        serial(number),
        remote(std::move(from)),
        stream(std::move(socket), *this, first_bytes_max) {
    timer.after(port.silence_timeout_);
    stream.read();
  }
  void on_bytes() override { port.detect_and_hand_over(*this); }
  void on_eof() override { port.undecided_.erase(serial); }
  void on_drained() override {}
  void on_broken(boost::system::error_code) override { port.undecided_.erase(serial); }

  PeerPort& port;
  std::uint64_t serial;
  std::string remote;
  net::Timer timer{port.timers_, [this] { port.drop(*this, TurnedAway::silent); }};
  net::Stream stream;
};

PeerPort::PeerPort(boost::asio::io_context& io, const net::ListeningSocket& listening,
                   std::size_t undecided_max, Duration silence, Events events)
    : undecided_max_(undecided_max),
      silence_timeout_(silence),
      events_(std::move(events)),
      timers_(io),
      acceptor_(io, listening, std::bind_front(&PeerPort::accept, this)) {}

PeerPort::~PeerPort() = default;

void PeerPort::take(bool plain, bool tls) {
  takes_plain_ = plain;
  takes_tls_ = tls;
}

void PeerPort::accept(net::Socket socket, std::string remote) {
  if (events_.allows && !events_.allows(remote)) return events_.turned_away(TurnedAway::stranger, remote);
  // At the limit, drops the oldest undecided connection, because real peers send their first bytes quickly.
  // Refusing the new connection instead would let silent connections lock out every new peer.
  if (undecided_.size() >= undecided_max_) drop(*undecided_.begin()->second, TurnedAway::too_many);
  const std::uint64_t serial = next_serial_++;
  undecided_.emplace(serial,
                     std::make_unique<Undecided>(*this, serial, std::move(socket), std::move(remote)));
}

void PeerPort::drop(const Undecided& connection, TurnedAway why) {
  const auto dropped = undecided_.extract(connection.serial);
  events_.turned_away(why, connection.remote);
}

void PeerPort::detect_and_hand_over(Undecided& connection) {
  const std::string_view bytes = connection.stream.buffered();
  const bool is_tls = bytes.starts_with(security::handshake_record);
  if (is_tls && !takes_tls_) return drop(connection, TurnedAway::tls);
  if (!is_tls && !takes_plain_) {  // tells the peer why in a TChannel error frame, so the peer can log it
    tchannel::write(connection.stream.out(), tchannel::no_message_id,
                    tchannel::Error{tchannel::ErrorCode::fatal, {}, std::string(plain_refusal)});
    connection.stream.flush();
    return drop(connection, TurnedAway::plain);
  }
  const auto protocol = detect_protocol(bytes);
  if (protocol == PeerProtocol::undecided) return;
  const auto decided = undecided_.extract(connection.serial);
  events_.adopt(protocol, connection.stream.release(), std::move(connection.remote));
}

}  // namespace ringside::control
