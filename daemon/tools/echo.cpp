#include "daemon/tools/echo.hpp"

#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <list>
#include <vector>

#include "daemon/api/json_body.hpp"
#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/cli/output.hpp"
#include "daemon/net/listener.hpp"
#include "daemon/run/descriptor.hpp"
#include "proto/http1/writer.hpp"

namespace ringside::tools {

using namespace cli;

namespace {

constexpr std::uint16_t default_port = 5000;

struct Client {
  run::Descriptor fd;
  EchoConnection connection;
};

// Reads and writes what is possible now; false when the connection has ended.
bool serve_client(Client& client, short events) {
  if ((events & (POLLIN | POLLHUP | POLLERR)) != 0) {
    std::array<char, 16 * 1024> bytes;
    const ssize_t size = ::recv(client.fd.get(), bytes.data(), bytes.size(), MSG_DONTWAIT);
    if (size == 0 || (size < 0 && errno != EAGAIN && errno != EINTR)) return false;
    if (size > 0) client.connection.receive({bytes.data(), static_cast<std::size_t>(size)});
  }
  const std::string& output = client.connection.output();
  if (!output.empty()) {
    const ssize_t size = ::send(client.fd.get(), output.data(), output.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    if (size < 0 && errno != EAGAIN && errno != EINTR) return false;
    if (size > 0) client.connection.sent(static_cast<std::size_t>(size));
  }
  return !(client.connection.closing() && client.connection.output().empty());
}

}  // namespace

void EchoConnection::receive(std::string_view bytes) {
  input_ += bytes;
  while (!closing_ && (in_body_ ? read_body() : read_head())) {
  }
}

// read_head() and read_body() return false when more bytes are needed.
bool EchoConnection::read_head() {
  const auto step = parser_.next(input_);
  if (std::holds_alternative<http1::NeedMore>(step)) return false;
  if (const auto* refusal = std::get_if<http1::Refusal>(&step)) return refuse(*refusal);
  const auto& complete = std::get<http1::Complete<http::RequestHead>>(step);
  const http::RequestHead& head = *complete.head;
  Json fields = Json::object();
  for (const auto& field : head.fields) fields[std::string(field.name)] = field.value;
  response_ = api::dump(
      Json{{"app", app_name_}, {"method", head.method}, {"path", head.target}, {"headers", fields}});
  response_.pop_back();
  keep_alive_ = head.keep_alive;
  is_head_request_ = head.method == "HEAD";
  is_http10_client_ = head.http10;
  if (head.expect_continue) output_ += "HTTP/1.1 100 Continue\r\n\r\n";
  body_ = http1::BodyReader(head.framing);
  body_bytes_ = 0;
  in_body_ = true;
  input_.erase(0, complete.length);
  return true;
}

bool EchoConnection::read_body() {
  while (!body_.finished()) {
    const auto step = body_.next(input_);
    if (const auto* refusal = std::get_if<http1::Refusal>(&step)) return refuse(*refusal);
    const auto& piece = std::get<http1::BodyReader::Piece>(step);
    body_bytes_ += piece.data.size();
    input_.erase(0, piece.consumed);
    if (piece.finished) break;
    if (piece.consumed == 0) return false;
  }
  in_body_ = false;
  respond(200, response_ + ",\"body_bytes\":" + std::to_string(body_bytes_) + "}\n");
  return true;
}

bool EchoConnection::refuse(const http1::Refusal& refusal) {
  keep_alive_ = is_head_request_ = false;
  respond(refusal.status, refusal.reason);
  return false;
}

void EchoConnection::respond(int status, std::string_view body) {
  http::ResponseHead head;
  head.status = status;
  head.reason = http1::reason_phrase(status);
  head.fields.push_back({"Content-Type", status == 200 ? "application/json" : "text/plain"});
  head.framing = {is_head_request_ ? http::BodyKind::none : http::BodyKind::length, body.size()};
  head.keep_alive = keep_alive_;
  http1::write(output_, head, is_http10_client_);
  if (!is_head_request_) output_ += body;
  closing_ = !keep_alive_;
}

void echo(const Context& cli) {
  const std::string name = cli.variable("RINGSIDE_NODE_NAME").value_or("echo");
  Address at{"127.0.0.1", default_port, ""};
  if (const auto value = cli.variable("PORT")) {
    const auto port = parse_integer(*value);
    if (!port || *port < 1 || *port > 65'535)
      throw Stop(usage, "PORT is '" + *value + "', which is not a port");
    at.port = static_cast<std::uint16_t>(*port);
  }
  if (const auto listen = cli.get("--listen")) {
    const auto address = parse_address(*listen);
    if (!address || address->is_unix())
      throw Stop(usage, "--listen takes HOST:PORT, e.g. 127.0.0.1:5000, not '" + *listen + "'");
    at = *address;
  }
  const run::Descriptor listener(value_of(net::ListeningSocket::open(at, "--listen"), failed).duplicate());
  std::list<Client> all;  // a list keeps each parser at a fixed address
  for (;;) {
    std::vector<pollfd> sources{{all.size() < limits::echo_connections ? listener.get() : -1, POLLIN, 0}};
    for (const auto& [fd, connection] : all)
      sources.push_back({fd.get(), static_cast<short>(connection.output().empty() ? POLLIN : POLLOUT), 0});
    if (::poll(sources.data(), sources.size(), -1) < 0) continue;
    auto client = all.begin();
    for (const pollfd& source : std::span(sources).subspan(1))
      client = source.revents == 0 || serve_client(*client, source.revents) ? std::next(client)
                                                                            : all.erase(client);
    if (sources[0].revents == 0) continue;
    run::Descriptor fd(::accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
    if (fd) all.push_back({std::move(fd), EchoConnection(name)});
  }
}

}  // namespace ringside::tools
