#include "daemon/net/resolve_names.hpp"

#include <arpa/nameser.h>
#include <netdb.h>
#include <netinet/in.h>
#include <resolv.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <memory>

#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"

namespace ringside::net {
namespace {

// After a timeout the reader has gone and the write fails, which is harmless.
void write_lines(int fd, std::string_view lines) {
  while (!lines.empty()) {
    const auto sent = ::send(fd, lines.data(), lines.size(), MSG_NOSIGNAL);
    if (sent <= 0) return;
    lines.remove_prefix(static_cast<std::size_t>(sent));
  }
}

struct Target {
  std::string name;
  std::uint16_t port;
};

// The getaddrinfo() code; 0 when there are addresses.
int write_addresses(const Target& target, int family, int fd) {
  addrinfo hints{};
  hints.ai_family = family;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (const int code = ::getaddrinfo(target.name.c_str(), nullptr, &hints, &found); code != 0) return code;
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> guard(found, &::freeaddrinfo);
  std::string lines;
  for (const addrinfo* i = found; i != nullptr; i = i->ai_next) {
    std::array<char, NI_MAXHOST> host{};
    if (::getnameinfo(i->ai_addr, i->ai_addrlen, host.data(), host.size(), nullptr, 0, NI_NUMERICHOST) == 0)
      lines += Address{host.data(), target.port, {}}.to_string() + "\n";
  }
  write_lines(fd, lines);
  return 0;
}

// Each family has its own query. Many name servers never answer the IPv6 query, and the IPv4 results must not
// wait for it.
void write_addresses(const std::vector<Target>& targets, int fd) {
  std::vector<int> v4_codes;
  for (const Target& target : targets) v4_codes.push_back(write_addresses(target, AF_INET, fd));
  for (std::size_t i = 0; i < targets.size(); ++i) {
    const int v6_code = write_addresses(targets[i], AF_INET6, fd);
    if (v4_codes[i] == 0 || v6_code == 0) continue;
    const auto no_such_name = [](int code) { return code == EAI_NONAME || code == EAI_NODATA; };
    const bool unknown = no_such_name(v4_codes[i]) && no_such_name(v6_code);
    const int telling = no_such_name(v4_codes[i]) ? v6_code : v4_codes[i];
    write_lines(fd, (unknown ? "-" : "!") + ("cannot look up " + targets[i].name) + ": " +
                        ::gai_strerror(telling) + "\n");
  }
}

void write_targets(const std::string& name, int fd) {
  struct __res_state state{};
  if (::res_ninit(&state) != 0) {
    return write_lines(fd, "!the resolver cannot be set up\n");
  }
  const std::unique_ptr<struct __res_state, decltype(&::res_nclose)> guard(&state, &::res_nclose);
  state.retrans = 1;
  state.retry = 2;
  std::array<unsigned char, 16384> reply{};
  const int size =
      ::res_nquery(&state, name.c_str(), ns_c_in, ns_t_srv, reply.data(), static_cast<int>(reply.size()));
  ns_msg message;
  if (size < 0 ||
      ::ns_initparse(reply.data(), std::min(size, static_cast<int>(reply.size())), &message) != 0) {
    return write_lines(fd, "!no SRV records for " + name + "\n");
  }
  std::vector<Target> targets;
  const std::size_t count = std::min<std::size_t>(ns_msg_count(message, ns_s_an), limits::srv_targets);
  for (std::size_t i = 0; i < count; ++i) {
    ns_rr record;
    if (::ns_parserr(&message, ns_s_an, static_cast<int>(i), &record) != 0 || ns_rr_type(record) != ns_t_srv)
      continue;
    const unsigned char* data = ns_rr_rdata(record);  // priority:2 weight:2 port:2 target
    std::array<char, NS_MAXDNAME> target{};
    if (ns_rr_rdlen(record) < 7 || ::dn_expand(ns_msg_base(message), ns_msg_end(message), data + 6,
                                               target.data(), static_cast<int>(target.size())) < 0)
      continue;
    targets.push_back({target.data(), static_cast<std::uint16_t>(ns_get16(data + 4))});
  }
  write_addresses(targets, fd);
}

}  // namespace

void look_up_name(const NameLookup& lookup, int fd) {
  switch (lookup.kind) {
    case NameLookup::Kind::host: write_addresses({{lookup.name, lookup.port}}, fd); break;
    case NameLookup::Kind::srv: write_targets(lookup.name, fd); break;
  }
  ::close(fd);
}

NameAnswer read_name_answer(std::string_view text) {
  NameAnswer answer;
  for (auto end = text.find('\n'); end != text.npos; end = text.find('\n')) {
    const auto line = text.substr(0, end);
    text.remove_prefix(end + 1);
    if (line.starts_with('!') || line.starts_with('-')) {
      answer.error = line.substr(1);
      answer.no_such_name = line.front() == '-';
    } else if (!line.empty()) {
      answer.addresses.emplace_back(line);
    }
  }
  return answer;
}

}  // namespace ringside::net
