#include "daemon/worker/downstream/tls_acceptor.hpp"

#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::worker {
namespace {

constexpr std::size_t handshake_buffer_max = 16 * 1024;

}  // namespace

class TlsAcceptor::Handshake final : public net::StreamEvents, public net::Deletable {
 public:
  Handshake(TlsAcceptor& peer_acceptor, std::uint64_t number, net::Socket socket,
            std::string_view first_bytes, std::string remote)
      : number_(number),
        remote_address_(std::move(remote)),
        acceptor_(peer_acceptor),
        stream_(std::move(socket), *this, handshake_buffer_max,
                peer_acceptor.context_.security.tls->accept()),
        timer_(peer_acceptor.context_.timers,
               [this] { acceptor_.refuse(*this, security::TlsErrc::too_slow); }) {
    timer_.after(limits::tls_handshake_time);
    stream_.feed(first_bytes);
    stream_.read();
  }

  void on_secured() override { acceptor_.hand_on_connection(*this); }
  void on_broken(boost::system::error_code error) override { acceptor_.refuse(*this, error); }
  // Unused: the stream is handed on after the handshake, and an EOF during the handshake calls on_broken().
  void on_bytes() override {}
  void on_eof() override {}
  void on_drained() override {}

  [[nodiscard]] std::uint64_t number() const { return number_; }
  [[nodiscard]] const std::string& remote() const { return remote_address_; }
  [[nodiscard]] net::Stream& stream() { return stream_; }
  void cancel_timeout() { timer_.cancel(); }

 private:
  std::uint64_t number_;
  std::string remote_address_;
  TlsAcceptor& acceptor_;
  net::Stream stream_;
  net::Timer timer_;
};

TlsAcceptor::TlsAcceptor(Context& context, ProtocolHandlers handlers)
    : context_(context), handlers_(std::move(handlers)) {}

TlsAcceptor::~TlsAcceptor() = default;

void TlsAcceptor::enter(net::Socket socket, std::string_view first_bytes, std::string remote) {
  if (!context_.security.tls) return;  // dropping the socket closes it
  if (handshakes_.size() >= limits::tls_handshakes) {
    context_.metrics.tls_too_many.add();
    remove_handshake(*handshakes_.begin()->second);
  }
  const auto number = next_number_++;
  handshakes_.emplace(
      number, std::make_unique<Handshake>(*this, number, std::move(socket), first_bytes, std::move(remote)));
}

// Removes the handshake. Its destruction is deferred, because the caller may be one of its callbacks.
void TlsAcceptor::remove_handshake(Handshake& handshake) {
  handshake.cancel_timeout();
  auto node = handshakes_.extract(handshake.number());
  if (!node.empty()) context_.batch.delete_later(std::move(node.mapped()), nullptr);
}

void TlsAcceptor::hand_on_connection(Handshake& handshake) {
  context_.metrics.tls_accepted.add();
  switch (handshake.stream().tls()->protocol()) {
    case security::Protocol::http2: handlers_.http2(std::move(handshake.stream())); break;
    case security::Protocol::calls: handlers_.calls(std::move(handshake.stream())); break;
    case security::Protocol::gossip:
      handlers_.gossip(handshake.stream().release(), handshake.remote());
      break;
  }
  remove_handshake(handshake);
}

void TlsAcceptor::refuse(Handshake& handshake, boost::system::error_code error) {
  if (error == security::TlsErrc::oneself)
    return remove_handshake(handshake);  // this node dialled itself as a seed
  context_.metrics.tls_refused.add();
  if (refusal_log_throttle_.due(Clock::now())) {
    const auto* tls = handshake.stream().tls();
    obs::log(obs::Level::warn, "peer_refused",
             {{"peer", handshake.remote()}, {"cause", tls->error() == error ? tls->why() : error.message()}});
  }
  remove_handshake(handshake);
}

}  // namespace ringside::worker
