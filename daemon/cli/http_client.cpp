#include "daemon/cli/http_client.hpp"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <boost/asio/io_context.hpp>
#include <cerrno>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/net/connect.hpp"
#include "daemon/net/resolve.hpp"
#include "daemon/run/process.hpp"
#include "daemon/security/secret.hpp"
#include "daemon/security/tokens.hpp"
#include "proto/http1/parser.hpp"
#include "proto/http1/writer.hpp"

namespace ringside::cli {
namespace {

constexpr std::uint16_t default_port = 7600;
constexpr std::string_view default_address = "127.0.0.1:7600";

// The value of a flag or, if the flag is absent, of a non-empty environment variable.
struct Source {
  std::string text;
  std::string name;  // the flag or variable that supplied `text`; empty: neither is set
};
Source flag_or_variable(const Context& cli, const std::string& flag, const std::string& variable) {
  if (auto text = cli.get(flag)) return {std::move(*text), flag};
  const std::string value = cli.variable(variable).value_or("");
  return {value, value.empty() ? "" : variable};
}

}  // namespace

namespace sys = boost::system;
using TlsState = security::TlsSession::State;

HttpRequest::HttpRequest(std::string path, std::string verb, const Json& json)
    : target(std::move(path)), method(std::move(verb)) {
  if (method != "GET") body = json.is_null() ? "" : json.dump();
  if (!json.is_null()) fields.emplace_back("Content-Type", "application/json");
}

http::RequestHead HttpRequest::head(std::string_view authority) const {
  http::RequestHead head;
  head.method = method;
  head.target = target;
  head.authority = authority;
  for (const auto& [name, value] : fields) head.fields.push_back({name, value});
  if (body) head.framing = {http::BodyKind::length, body->size()};
  head.keep_alive = keep_alive;
  return head;
}

std::string HttpResponse::field(std::string_view name) const {
  for (const auto& [key, value] : fields)
    if (http::equals_ignore_case(key, name)) return value;
  return {};
}

HttpResponse fetch(const Endpoint& at, const HttpRequest& request, Millis timeout, const Sink& sink) {
  return Connection(at, timeout).ask(request, sink);
}

Connection::Connection(Endpoint at, Millis timeout) : endpoint_(std::move(at)) {
  set_timeout(timeout);
  if (const Error error = dial())
    throw error == Errc::timed_out ? incomplete_response_error(error)
                                   : Stop(not_reachable, why_unreachable(error));
}

void Connection::set_timeout(Millis timeout) {
  timeout_ = timeout;
  deadline_ = Clock::now() + timeout;
}

HttpResponse Connection::ask(const HttpRequest& request, const Sink& sink) {
  const Address& at = endpoint_.address;
  const std::string authority = at.is_unix() ? "localhost" : Address{at.host, at.port, ""}.to_string();
  http::RequestHead head = request.head(authority);
  if (!endpoint_.token.empty()) head.fields.insert(head.fields.begin(), {"Ringside-Token", endpoint_.token});
  std::string bytes;
  http1::write(bytes, head);
  // A send error is not fatal: a server that refuses a body may respond and close before reading all of it.
  const Error error = send(bytes + request.body.value_or(""));
  if (error == Errc::timed_out) throw incomplete_response_error(error);
  if (!error && !tls_) (void)wait_for(POLLIN);  // avoids a recv() before the response has arrived
  HttpResponse response = read_head(request.method == "HEAD");
  keep_alive_ = keep_alive_ && request.keep_alive;
  const auto buffer_piece = [&](std::string_view piece) { response.body += piece; };
  const bool to_sink = (!sink.head || sink.head(response)) && sink.body;
  read_body(to_sink ? sink : Sink{.body = buffer_piece, .over = sink.over, .end = sink.end});
  return response;
}

// Connects to the first of the host's addresses that accepts. A slow address does not block the others.
sys::error_code Connection::dial() {
  const auto addresses = net::find_addresses(endpoint_.address, deadline_ - Clock::now());
  Error error = Errc::timed_out;
  if (addresses.empty())
    return Clock::now() < deadline_ ? Error(EHOSTUNREACH, sys::system_category()) : error;
  boost::asio::io_context io{1};
  net::Timers timers(io);
  const auto done = [&](Result<net::Socket> socket) {
    error = socket ? Error() : socket.error();
    if (socket) socket_ = run::Descriptor(socket->release());
    io.stop();
  };
  const net::Connector connector(io, timers, addresses, deadline_ - Clock::now(), done);
  io.run();
  return !error && endpoint_.tls ? handshake() : error;
}

sys::error_code Connection::handshake() {
  tls_ = endpoint_.tls->dial_server(endpoint_.address.host);
  for (;;) {
    if (const Error error = send({})) return error;  // sends pending TLS output, including a failure alert
    if (tls_->state() == TlsState::open) return {};
    if (tls_->state() == TlsState::failed) return tls_->error();
    if (const Error error = receive())
      return error == boost::asio::error::eof ? make_error_code(security::TlsErrc::closed) : error;
  }
}

HttpResponse Connection::read_head(bool is_head_request) {
  http1::ResponseParser parser;
  for (int interim = 0; interim <= limits::interim_replies;) {
    const auto step = parser.next(input_, is_head_request);
    if (const auto* refusal = std::get_if<http1::Refusal>(&step))
      throw bad_server_error("does not speak HTTP (" + std::string(refusal->reason) + ")");
    if (const auto* complete = std::get_if<http1::Complete<http::ResponseHead>>(&step)) {
      const http::ResponseHead& head = *complete->head;
      HttpResponse response{.status = head.status, .reason = std::string(head.reason)};
      for (const auto& field : head.fields) response.fields.emplace_back(field.name, field.value);
      framing_ = head.framing;
      keep_alive_ = head.keep_alive;
      input_.erase(0, complete->length);
      if (response.status >= 200) return response;
      ++interim;
    } else if (const Error error = read()) {
      throw incomplete_response_error(error);
    }
  }
  throw bad_server_error("sent too many interim responses");
}

void Connection::read_body(const Sink& sink) {
  const auto over = [&] { return sink.over && sink.over(); };
  http1::BodyReader reader(framing_);
  while (!reader.finished()) {
    const auto step = reader.next(input_);
    if (const auto* refusal = std::get_if<http1::Refusal>(&step))
      throw bad_server_error("sent a malformed body (" + std::string(refusal->reason) + ")");
    const auto& piece = std::get<http1::BodyReader::Piece>(step);
    if (!piece.data.empty()) sink.body(piece.data);
    input_.erase(0, piece.consumed);
    if (piece.finished) break;
    if (!over()) {
      if (piece.consumed > 0) continue;
      deadline_ = std::min(sink.end, Clock::now() + timeout_);
      const Error error = read();
      if (!error) continue;
      if (!(error == boost::asio::error::eof && reader.at_eof()) && !over())
        throw incomplete_response_error(error);
    }
    keep_alive_ = false;
    break;
  }
}

sys::error_code Connection::read() {
  if (!tls_) return receive();
  std::array<char, 16 * 1024> piece;
  for (;;) {
    if (const auto count = tls_->read(piece.data(), piece.size())) {
      input_.append(piece.data(), count);
      return {};
    }
    if (tls_->state() == TlsState::ended) return boost::asio::error::eof;
    if (tls_->state() == TlsState::failed) return tls_->error();
    if (const Error error = receive()) return error;
  }
}

// Waits until the socket is ready for `events`.
sys::error_code Connection::wait_for(short events) const {
  std::array sources{pollfd{socket_.get(), events, 0}};
  while (sources[0].revents == 0) {
    if (Clock::now() >= deadline_) return Errc::timed_out;
    run::poll_until(sources, deadline_);
  }
  return {};
}

sys::error_code Connection::send(std::string_view bytes) {
  std::string ciphertext;
  if (tls_) {
    if (!bytes.empty()) tls_->write(bytes);
    tls_->take_output(ciphertext);
    bytes = ciphertext;
  }
  while (!bytes.empty()) {
    const ssize_t count = ::send(socket_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (count >= 0)
      bytes.remove_prefix(static_cast<std::size_t>(count));
    else if (errno != EAGAIN && errno != EINTR)
      return {errno, sys::system_category()};
    else if (const Error error = wait_for(POLLOUT))
      return error;
  }
  return {};
}

sys::error_code Connection::receive() {
  std::array<char, 16 * 1024> piece;
  ssize_t count = 0;
  while ((count = ::recv(socket_.get(), piece.data(), piece.size(), 0)) < 0) {
    if (errno != EAGAIN && errno != EINTR) return {errno, sys::system_category()};
    if (const Error error = wait_for(POLLIN)) return error;
  }
  if (count == 0) return boost::asio::error::eof;
  const std::string_view bytes(piece.data(), static_cast<std::size_t>(count));
  if (tls_)
    tls_->receive(bytes);
  else
    input_ += bytes;
  return {};
}

Stop Connection::incomplete_response_error(const Error& error) const {
  if (error != Errc::timed_out)
    return bad_server_error("closed the connection before the response was complete");
  return Stop(timed_out, endpoint_.address.to_string() + " did not respond within " +
                             print_duration(timeout_) + "; check its log");
}

Stop Connection::bad_server_error(std::string_view how) const {
  return Stop(failed, "the server at " + endpoint_.address.to_string() + " " + std::string(how) +
                          "; check that this is a ringside API address (--addr or RINGSIDE_ADDR)");
}

std::string Connection::why_unreachable(const Error& error) const {
  const Address& at = endpoint_.address;
  if (error == security::TlsErrc::untrusted)
    return at.to_string() + ": " + tls_->why() +
           "; pass the CA certificate with --ca-file or RINGSIDE_CA_FILE, and connect using a name that the "
           "server's certificate lists";
  if (error.category() == security::tls_category())
    return "the server at " + at.host + ":" + std::to_string(at.port) +
           " does not speak TLS; use http://, or the port of another listener";
  const std::string remedy =
      "start one with `ringside agent`, or point to another with --addr or RINGSIDE_ADDR";
  switch (error.value()) {
    case EACCES:
      return "permission denied for the socket " + at.unix_path + "; join its group or use another address";
    case EHOSTUNREACH:
      return "the host " + at.host + " is unknown or not reachable; check --addr or RINGSIDE_ADDR";
    case ECONNREFUSED:
      return "nothing is listening at " + at.to_string() + "; is the daemon running? " + remedy;
    case ENOENT: return "there is no socket " + at.unix_path + "; is the daemon running? " + remedy;
    default: return "cannot connect to " + at.to_string() + " (" + error.message() + "); " + remedy;
  }
}

Result<Address, std::string> parse_api_address(std::string_view text) {
  if (text.starts_with("unix:///")) return parse_address("unix:" + std::string(text.substr(7)));
  return parse_http_address(text, default_port);
}

Endpoint api_endpoint(const Context& cli, std::string_view text, const std::string& error_prefix) {
  const auto checked = [&](auto result, const std::string& source) {
    if (!result) throw Stop(usage, error_prefix + source + result.error());
    return std::move(*result);
  };
  const Address address = checked(parse_api_address(text), "");
  if (!address.tls) return {address, nullptr, cli.token};
  const auto [file, source] = flag_or_variable(cli, "--ca-file", "RINGSIDE_CA_FILE");
  const std::string ca = file.empty() ? "" : checked(security::read_public_file(file), source + ": ").text;
  return {address, checked(security::Tls::for_https_client(ca, file), ""), cli.token};
}

Endpoint api_address(const Context& cli) {
  const auto [text, source] = flag_or_variable(cli, "--addr", "RINGSIDE_ADDR");
  return api_endpoint(cli, source.empty() ? default_address : text, source + " is '" + text + "': ");
}

std::string load_token(const Context& cli) {
  const Source file = flag_or_variable(cli, "--token-file", "RINGSIDE_API_TOKEN_FILE");
  if (file.text.empty()) return {};
  const auto read = security::read_secret_file(file.text);
  const auto token = read ? security::strongest_token(read->text) : std::nullopt;
  if (token) return std::string(*token);
  const std::string why =
      file.name + ": " +
      (read ? file.text + " contains no token; `ringside token new` creates one" : read.error());
  if (file.name == "--token-file") throw Stop(usage, why);
  cli.err << "ringside: continuing without a token: " << why << "\n";
  return {};
}

std::string body_of(HttpResponse response) {
  if (response.status / 100 == 2) return std::move(response.body);
  throw Stop(response.status == 404 ? not_found : failed, problem_text(response));
}

Json ask(const Context& cli, const HttpRequest& call) {
  return Json::parse(body_of(fetch(api_address(cli), call)));
}

Json show(const Context& cli, const HttpRequest& request, std::string_view rows,
          const std::function<std::string(const Json&)>& text) {
  const std::string body = body_of(fetch(api_address(cli), request));
  Json json = Json::parse(body);
  print(cli, body, rows, [&] { return text(json); });
  return json;
}

std::string problem_text(const HttpResponse& response) {
  const Json body = Json::parse(response.body, nullptr, false);
  const std::string code = text_or(body, "code", "");
  if (code.empty())
    return "the node responded with " + std::to_string(response.status) + " " + response.reason;
  std::string detail = text_or(body, "detail", "");
  if (!detail.empty() && detail.back() != '.') detail += '.';
  std::string text = code + ": " + detail + " " + text_or(body, "remedy", "");
  if (const auto errors = body.find("errors"); errors != body.end() && errors->is_array())
    for (const auto& error : *errors)
      if (error.is_string()) text += "\n  " + error.get<std::string>();
  return text;
}

Stop failure_of(const Result<HttpResponse, Stop>& response) {
  return response ? Stop(failed, problem_text(*response)) : response.error();
}

}  // namespace ringside::cli
