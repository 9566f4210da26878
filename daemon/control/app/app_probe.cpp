// See app_probe.hpp.
#include "daemon/control/app/app_probe.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/net/tchannel_handshake.hpp"
#include "proto/tchannel/message.hpp"

namespace ringside::control {
namespace {

using config::AppProtocol;

std::string http_question(const config::AppSettings& settings, const security::AppTokenPtr& token) {
  const auto& health = settings.health;
  return "GET " + (health.path.empty() ? "/" : health.path) + " HTTP/1.1\r\nHost: " + health.host +
         "\r\nUser-Agent: ringside/" RINGSIDE_VERSION
         " (health check)\r\nAccept: */*\r\nConnection: close\r\n" +
         (token ? "Ringside-App-Token: " + *token + "\r\n" : "") + "\r\n";
}

// Requires the first frame to have this type. `type_at` is the offset of the type in the frame header.
AskOnce::Reader first_frame(std::size_t type_at, char type, const char* protocol) {
  return [=](std::string_view bytes, bool) -> std::optional<AskOnce::Answer> {
    if (bytes.size() <= type_at) return std::nullopt;
    if (bytes[type_at] == type) return AskOnce::Answer{};
    return AskOnce::Answer{.error = std::string("it does not speak ") + protocol};
  };
}

std::string tchannel_question() {
  std::string bytes;
  tchannel::write_init(bytes, tchannel::FrameType::init_req, 1,
                       net::make_init({std::string(net::nowhere), "ringside", RINGSIDE_VERSION, 0}));
  return bytes;
}

AskOnce::Question question_for(const config::AppSettings& settings, const security::AppTokenPtr& token) {
  constexpr std::size_t h2_type_at = 3, tchannel_type_at = 2;
  constexpr char h2_settings = 4;
  switch (settings.protocol) {
    case AppProtocol::http1:
      return {.bytes = http_question(settings, token), .read = http_answer(limits::app_refusal_bytes)};
    case AppProtocol::h2c:
      return {.bytes = std::string("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0", 33),
              .read = first_frame(h2_type_at, h2_settings, "HTTP/2")};
    case AppProtocol::tchannel:
      return {.bytes = tchannel_question(),
              .read = first_frame(tchannel_type_at, static_cast<char>(tchannel::FrameType::init_res),
                                  "TChannel")};
  }
  return {};
}

// Replaces control characters, so that a response body takes only one log line.
std::string in_one_line(std::string text) {
  std::ranges::replace_if(text, [](char c) { return static_cast<unsigned char>(c) < ' '; }, ' ');
  return text;
}

}  // namespace

AppProbe::AppProbe(boost::asio::io_context& io, net::Timers& timers, std::vector<Address> app,
                   const config::AppSettings& settings, Look look, const security::AppTokenPtr& token,
                   OnDone on_done)
    : io_(io), timers_(timers), settings_(settings), on_done_(std::move(on_done)), silence_(timers, [this] {
        silent_.reset();
      }) {
  if (look != Look::connection) question_ = question_for(settings, token);
  question_.at = std::move(app);
  question_.connect_timeout = settings.connect_timeout;
  question_.timeout = limits::app_answer_time;
  if (passes_when_closed()) question_.half_close_after = limits::app_half_close_time;
  if (look != Look::answer_beside) {
    ask();
    return;
  }
  beside_.emplace(io, timers, question_.at, settings.connect_timeout, [this](Result<net::Socket> socket) {
    if (!socket)
      return on_answer(
          {.error = socket.error().message(), .nobody_listens = net::nobody_listens(socket.error())});
    silent_.emplace(std::move(*socket));
    silence_.after(limits::app_silence_time);
    ask();
  });
}

void AppProbe::ask() {
  ask_ = std::make_unique<AskOnce>(io_, timers_, std::move(question_),
                                   [this](AskOnce::Answer answer) { on_answer(std::move(answer)); });
}

// Some working apps fail on GET / or never respond to it. A live app closes the connection at the latest when
// the probe half-closes it.
bool AppProbe::passes_when_closed() const {
  return settings_.health.path.empty() && settings_.protocol == AppProtocol::http1;
}

void AppProbe::on_answer(AskOnce::Answer answer) {
  using Result = Probed::Result;
  Probed probed{.result = Result::passed, .serves_several = silent_.has_value(), .at = std::move(answer.at)};
  const std::string& path = settings_.health.path;
  if (!answer.error.empty() && !(answer.hung_up && passes_when_closed())) {
    probed.result = answer.nobody_listens ? Result::refused : Result::failed;
    probed.why = std::move(answer.error);
  } else if (!path.empty() && (answer.status < 200 || answer.status >= 400)) {
    probed.result = Result::failed;
    probed.why = "GET " + path + " was answered " + std::to_string(answer.status) +
                 (answer.start.empty() ? "" : ": " + in_one_line(std::move(answer.start)));
  }
  silent_.reset();
  on_done_(std::move(probed));
}

}  // namespace ringside::control
