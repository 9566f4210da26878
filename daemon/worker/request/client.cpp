#include "daemon/worker/request/client.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>

#include "daemon/base/network.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::worker {
namespace {

// Whether `network` contains `address`. Parsing cannot fail: the configuration was validated on loading.
bool network_contains(const std::string& network, const std::string& address) {
  return network == address || (network != "unix" && Network::parse(network)->contains(address));
}

bool is_trusted(const config::Config& config, const std::string& address) {
  return std::ranges::any_of(config.ingress.trusted,
                             [&](const auto& each) { return network_contains(each, address); });
}

// Returns the bearer token in an Authorization header, or an empty string if there is none.
std::string_view bearer_token_of(std::string_view value) {
  constexpr std::string_view scheme = "bearer ";
  if (value.size() <= scheme.size() || !http::equals_ignore_case(value.substr(0, scheme.size()), scheme))
    return {};
  value.remove_prefix(scheme.size());
  return value.substr(std::min(value.find_first_not_of(' '), value.size()));
}

// Whether the socket is a unix socket with root or the daemon's own user at its other end.
bool is_operator(int socket) {
  int domain = 0;
  socklen_t size = sizeof domain;
  if (::getsockopt(socket, SOL_SOCKET, SO_DOMAIN, &domain, &size) != 0 || domain != AF_UNIX) return false;
  ucred peer{};
  size = sizeof peer;
  if (::getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) return false;
  return peer.uid == 0 || peer.uid == ::geteuid();
}

}  // namespace

ApiAccess::Caller ApiAccess::caller(int socket) const {
  return {.is_local = listener_is_local_, .is_operator = is_operator(socket)};
}

ApiAccess::Verdict ApiAccess::determine_role(const http::RequestHead& head, const Caller& caller) const {
  if (!tokens_) return {};
  Verdict verdict{.role = caller.is_operator ? Role::ops : caller.is_local ? Role::app : Role::none};
  for (const auto& [name, value, known] : head.fields) {
    const bool authorization = known == http::Name::authorization;
    if (!authorization && !http::equals_ignore_case(name, "ringside-token")) continue;
    const auto role = tokens_->role_of(authorization ? bearer_token_of(value) : value);
    verdict.by_token = verdict.by_token || role != Role::none;
    verdict.wrong_token = verdict.wrong_token || (!authorization && role == Role::none);
    verdict.authorization = verdict.authorization || (authorization && role != Role::none);
    verdict.role = std::max(verdict.role, role);
  }
  return verdict;
}

Client client_of_ingress(const config::Config& config, std::string address) {
  const bool trusted = is_trusted(config, address);
  auto forwarded = config.ingress.forwarded;
  if (forwarded == config::ForwardedFields::replace && trusted) forwarded = config::ForwardedFields::append;
  return {.listener = Listener::ingress,
          .forwarded = forwarded,
          .address = std::move(address),
          .trusted = trusted,
          .announced = config.ingress.proxy_protocol && trusted};
}

std::string address_of_client(const http::RequestHead& head, const Client& client,
                              const config::Config& config) {
  std::string address = client.address;
  for (auto field = head.fields.rbegin(); field != head.fields.rend(); ++field) {
    if (!http::equals_ignore_case(field->name, "x-forwarded-for")) continue;
    for (std::string_view rest = field->value; !rest.empty();) {
      if (!is_trusted(config, address)) return address;
      const auto comma = rest.rfind(',');
      address = http::trim(rest.substr(comma == rest.npos ? 0 : comma + 1));
      rest = rest.substr(0, comma == rest.npos ? 0 : comma);
    }
  }
  return address;
}

}  // namespace ringside::worker
