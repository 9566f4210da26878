#include "daemon/control/one_shot_request.hpp"

#include <utility>
#include <variant>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/security/secret.hpp"
#include "proto/http/origin.hpp"
#include "proto/http1/parser.hpp"

namespace ringside::control {
namespace {

// Appends up to `wanted` bytes of the body to `start`. Returns false if more input is needed.
bool read_body_start(const http::Framing& framing, std::string_view bytes, std::size_t wanted,
                     std::string& start) {
  http1::BodyReader reader(framing);
  while (!reader.finished() && start.size() < wanted) {
    const auto step = reader.next(bytes);
    const auto* piece = std::get_if<http1::BodyReader::Piece>(&step);
    if (piece == nullptr) return true;
    start += piece->data.substr(0, wanted - start.size());
    bytes.remove_prefix(piece->consumed);
    if (piece->consumed == 0 && !piece->finished) return false;
  }
  return true;
}

}  // namespace

OneShotRequest::OneShotRequest(boost::asio::io_context& io, net::Timers& timers, Question question,
                               OnDone on_done)
    : question_(std::move(question)),
      on_done_(std::move(on_done)),
      timer_(timers,
             [this] {
               end_with_error("no response within " +
                              print_duration(std::chrono::floor<Millis>(question_.timeout)));
             }),
      half_close_timer_(timers, [this] {
        if (stream_) stream_->end_output();
      }) {
  timer_.after(question_.timeout);
  if (question_.half_close_after > Duration::zero()) half_close_timer_.after(question_.half_close_after);
  connector_.emplace(io, timers, question_.at, question_.connect_timeout,
                     [this](Result<net::Socket> socket) { on_connected(std::move(socket)); });
}

void OneShotRequest::on_connected(Result<net::Socket> socket) {
  if (!socket)
    return finish_with(
        {.error = socket.error().message(), .nobody_listens = net::nobody_listens(socket.error())});
  connected_ = true;
  if (question_.bytes.empty()) return finish_with({});
  stream_.emplace(std::move(*socket), *this, limits::head_bytes, std::move(question_.tls));
  stream_->out() = std::move(question_.bytes);
  stream_->flush();
  stream_->read();
}

void OneShotRequest::on_bytes() {
  if (auto answer = question_.read(stream_->buffered(), false)) finish_with(std::move(*answer));
}

void OneShotRequest::on_eof() {
  end_with_error("the connection was closed without a response", true);
}

void OneShotRequest::on_broken(boost::system::error_code error) {
  if (error == security::TlsErrc::closed)  // only the stream sees this, so the TLS session has no error text
    return end_with_error("the server closed the connection during the TLS handshake", false);
  const bool refused = error.category() == security::tls_category();
  end_with_error(refused && stream_->tls() != nullptr ? stream_->tls()->why() : error.message(), !refused);
}

// Fails with `why`, unless the reader accepts the bytes received so far as a response.
void OneShotRequest::end_with_error(std::string why, bool hung_up) {
  if (stream_)
    if (auto answer = question_.read(stream_->buffered(), true)) return finish_with(std::move(*answer));
  const bool silent = !stream_ || stream_->buffered().empty();
  finish_with({.error = std::move(why), .hung_up = hung_up && silent});
}

void OneShotRequest::finish_with(Answer answer) {
  timer_.cancel();
  half_close_timer_.cancel();
  if (connected_) answer.at = question_.at[connector_->accepted_by()];
  stream_.reset();
  if (const auto done = std::exchange(on_done_, nullptr)) done(std::move(answer));
}

Result<security::TlsPtr, std::string> client_tls(const std::string& ca_file) {
  const auto read = ca_file.empty() ? security::SecretText() : security::read_public_file(ca_file);
  if (!read) return read.error();
  return security::Tls::for_https_client(read->text, ca_file);
}

std::string http_post(std::string_view host, const std::string& path, const std::string& fields,
                      const std::string& body, const std::string& type) {
  return "POST " + path + " HTTP/1.1\r\nHost: " + std::string(host) +
         "\r\nUser-Agent: ringside/" RINGSIDE_VERSION "\r\nContent-Type: " + type +
         "\r\nConnection: close\r\nContent-Length: " + std::to_string(body.size()) + "\r\n" + fields +
         "\r\n" + body;
}

std::string internal_header_lines(std::string_view origin) {
  http::RequestHead head;
  http::make_internal(head, origin);
  std::string lines;
  for (const http::Field& field : head.fields)
    lines.append(field.name).append(": ").append(field.value).append("\r\n");
  return lines;
}

OneShotRequest::Reader http_answer(std::size_t body_bytes, bool always_read_body) {
  return [body_bytes, always_read_body](std::string_view bytes,
                                        bool is_input_over) -> std::optional<OneShotRequest::Answer> {
    http1::ResponseParser parser;
    for (;;) {
      const auto step = parser.next(bytes, false);
      if (std::holds_alternative<http1::NeedMore>(step)) return std::nullopt;
      if (const auto* refusal = std::get_if<http1::Refusal>(&step))
        return OneShotRequest::Answer{.error = "malformed response: " + std::string(refusal->reason)};
      const auto& head = std::get<http1::Complete<http::ResponseHead>>(step);
      const int status = head.head->status;
      const http::Framing framing = head.head->framing;
      bytes.remove_prefix(head.length);
      if (status < 200 && status != 101) continue;
      OneShotRequest::Answer answer{.status = status};
      answer.retry_after = http::find(head.head->fields, http::Name::retry_after).value_or("");
      const bool wanted = always_read_body || status < 200 || status >= 400;
      if (wanted && !read_body_start(framing, bytes, body_bytes, answer.start) && !is_input_over)
        return std::nullopt;
      return answer;
    }
  };
}

}  // namespace ringside::control
