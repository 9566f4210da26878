#include "daemon/net/resolve.hpp"

#include <arpa/nameser.h>
#include <netdb.h>
#include <netinet/in.h>
#include <resolv.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <boost/asio/buffer.hpp>
#include <boost/asio/ip/address.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <iterator>
#include <list>
#include <system_error>
#include <thread>
#include <variant>

#include "daemon/base/limits.hpp"

namespace ringside::net {
namespace {

// --- the blocking part: a helper thread looks up one name and writes the results to a socket pair

struct NameLookup {
  std::string name;
  std::uint16_t port = 0;
  bool srv = false;  // true: `name` has SRV records, which give the hosts to look up and their ports
};

// Sends results to the event loop. After a lookup timeout nobody reads them, and send() fails harmlessly.
void write_lines(int fd, std::string_view lines) {
  while (!lines.empty()) {
    const auto sent = ::send(fd, lines.data(), lines.size(), MSG_NOSIGNAL);
    if (sent <= 0) return;
    lines.remove_prefix(static_cast<std::size_t>(sent));
  }
}

// Writes the target's addresses of one family to `fd`. Returns the code of getaddrinfo(): 0 on success.
int write_addresses(const NameLookup& target, int family, int fd) {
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

// Looks up IPv4 and IPv6 separately, IPv4 first. Many name servers never respond to an IPv6 query, and that
// must not hold up the IPv4 addresses.
void write_addresses(const std::vector<NameLookup>& targets, int fd) {
  std::vector<int> v4_codes;
  for (const NameLookup& target : targets) v4_codes.push_back(write_addresses(target, AF_INET, fd));
  for (std::size_t i = 0; i < targets.size(); ++i) {
    const int v6_code = write_addresses(targets[i], AF_INET6, fd);
    if (v4_codes[i] == 0 || v6_code == 0) continue;
    const auto no_such_name = [](int code) { return code == EAI_NONAME || code == EAI_NODATA; };
    const bool unknown = no_such_name(v4_codes[i]) && no_such_name(v6_code);
    const int error_to_report = no_such_name(v4_codes[i]) ? v6_code : v4_codes[i];
    write_lines(fd, (unknown ? "-" : "!") + ("cannot look up " + targets[i].name) + ": " +
                        ::gai_strerror(error_to_report) + "\n");
  }
}

// Looks up the SRV records of `name`, and writes the addresses of their targets to `fd`.
void write_srv_addresses(const std::string& name, int fd) {
  struct __res_state state{};
  if (::res_ninit(&state) != 0) return write_lines(fd, "!the resolver cannot be set up\n");
  const std::unique_ptr<struct __res_state, decltype(&::res_nclose)> guard(&state, &::res_nclose);
  state.retrans = 1;
  state.retry = 2;
  std::array<unsigned char, 16384> reply{};
  const int size =
      ::res_nquery(&state, name.c_str(), ns_c_in, ns_t_srv, reply.data(), static_cast<int>(reply.size()));
  ns_msg message;
  if (size < 0 || ::ns_initparse(reply.data(), std::min(size, static_cast<int>(reply.size())), &message) != 0)
    return write_lines(fd, "!no SRV records for " + name + "\n");
  std::vector<NameLookup> targets;
  const std::size_t count = std::min<std::size_t>(ns_msg_count(message, ns_s_an), limits::srv_targets);
  for (std::size_t i = 0; i < count; ++i) {
    ns_rr record;
    if (::ns_parserr(&message, ns_s_an, static_cast<int>(i), &record) != 0 || ns_rr_type(record) != ns_t_srv)
      continue;
    const unsigned char* data = ns_rr_rdata(record);  // priority, weight, port (2 bytes each), target
    std::array<char, NS_MAXDNAME> target{};
    if (ns_rr_rdlen(record) < 7 || ::dn_expand(ns_msg_base(message), ns_msg_end(message), data + 6,
                                               target.data(), static_cast<int>(target.size())) < 0)
      continue;
    targets.push_back({target.data(), static_cast<std::uint16_t>(ns_get16(data + 4))});
  }
  write_addresses(targets, fd);
}

// Runs in the helper thread. Writes the results to `fd` and closes it.
void look_up_name(const NameLookup& lookup, int fd) {
  if (lookup.srv)
    write_srv_addresses(lookup.name, fd);
  else
    write_addresses({lookup}, fd);
  ::close(fd);
}

// --- seeds

// A parsed seed: either its addresses, if they need no DNS lookup, or the name to look up.
using SeedPlan = std::variant<LookupResult, NameLookup>;

SeedPlan plan_host(std::string_view text) {
  const auto address = parse_address(text, default_peer_port);
  if (!address) return LookupResult{{}, address.error()};
  if (address->is_unix()) return LookupResult{{}, "a seed is a peer's TCP address"};
  LookupResult answer;
  for (const Address& known : known_addresses(*address)) answer.addresses.push_back(known.to_string());
  if (answer.addresses.empty()) return NameLookup{address->host, address->port};
  return answer;
}

LookupResult read_seed_file(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return {{}, "cannot read " + path + ": " + std::strerror(errno)};
  std::string text(std::istreambuf_iterator<char>(file), {});
  if (text.size() > limits::seed_file_bytes) return {{}, path + " is over 1 MiB"};
  LookupResult answer;
  for (const auto& seed : seeds_in_file(text)) {
    const auto address = parse_address(seed, default_peer_port);
    const auto known = address && !address->is_unix() ? known_addresses(*address) : std::vector<Address>();
    for (const Address& each : known) answer.addresses.push_back(each.to_string());
    if (known.empty()) answer.error = path + ": '" + seed + "' is not an ip:port";
  }
  if (answer.addresses.empty() && answer.error.empty()) answer.error = path + " lists no address";
  return answer;
}

SeedPlan plan_seed(const std::string& seed) {
  if (seed.starts_with("dns://")) return plan_host(std::string_view(seed).substr(6));
  if (seed.starts_with("file:")) return read_seed_file(seed.substr(5));
  if (!seed.starts_with("srv://")) return plan_host(seed);
  if (seed.size() == 6) return LookupResult{{}, "a name is missing after srv://"};
  return NameLookup{.name = seed.substr(6), .srv = true};
}

}  // namespace

LookupResult parse_lookup_result(std::string_view text) {
  LookupResult answer;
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

std::vector<Address> known_addresses(const Address& address) {
  if (address.is_unix()) return {address};
  if (address.host == "localhost") return {{"127.0.0.1", address.port, {}}, {"::1", address.port, {}}};
  boost::system::error_code error;
  const auto ip = boost::asio::ip::make_address(address.host, error);
  if (error) return {};
  return {{ip.to_string(), address.port, {}}};
}

std::vector<std::string> seeds_in_file(std::string_view text) {
  std::vector<std::string> found;
  while (!text.empty()) {
    const auto line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    auto rest = line.substr(0, line.find('#'));
    for (;;) {
      // Brackets are kept in an IPv6 address ("[...]:port"). Those of a JSON array are stripped.
      const auto start = rest.find_first_not_of(" \t\r,\"");
      if (start == std::string_view::npos) break;
      rest.remove_prefix(start);
      auto word = rest.substr(0, rest.find_first_of(" \t\r,\""));
      rest.remove_prefix(word.size());
      if (word.starts_with('[') && word.find("]:") == std::string_view::npos) word.remove_prefix(1);
      if (word.ends_with(']') && !word.starts_with('[')) word.remove_suffix(1);
      if (!word.empty()) found.emplace_back(word);
    }
  }
  return found;
}

// The state of one resolve() call. The call finishes when all lookups have ended or the time limit expires.
// Once every lookup has produced its first result, it waits at most limits::late_address_time for more.
struct SeedResolver::Round : std::enable_shared_from_this<Round> {
  Round(boost::asio::io_context& context, std::string self_address, Done callback)
      : io(context), timer(context), own_address(std::move(self_address)), done(std::move(callback)) {}

  struct SeedLookup {
    std::string seed;
    boost::asio::local::stream_protocol::socket from_helper;  // open if the seed is being looked up
    LookupResult answer{};
    std::string text{};
    std::array<char, 1024> piece{};
    bool ended = false;
  };

  void start(const std::vector<std::string>& seeds, Duration time_limit) {
    for (const auto& seed : seeds) {
      SeedLookup& seed_lookup =
          seed_lookups.emplace_back(SeedLookup{seed, boost::asio::local::stream_protocol::socket(io)});
      SeedPlan plan = plan_seed(seed);
      if (const auto* lookup = std::get_if<NameLookup>(&plan))
        look_up(*lookup, seed_lookup);
      else
        seed_lookup.answer = std::get<LookupResult>(std::move(plan));
    }
    deadline = Clock::now() + time_limit;
    finish_at(deadline);
    if (pending_lookups == 0) boost::asio::post(io, [self = shared_from_this()] { self->finish(); });
  }

  void finish_at(Instant when) {
    timer.expires_at(when);
    timer.async_wait([self = shared_from_this()](boost::system::error_code aborted) {
      if (!aborted) self->finish();
    });
  }

  void look_up(const NameLookup& lookup, SeedLookup& seed_lookup) {
    int ends[2];
    if (pending_lookups >= limits::seed_look_ups ||
        ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
      seed_lookup.answer.error = "too many names are being looked up";
      return;
    }
    seed_lookup.from_helper.assign(boost::asio::local::stream_protocol(), ends[0]);
    ++pending_lookups;
    read(seed_lookup);
    try {
      std::thread(look_up_name, lookup, ends[1]).detach();
    } catch (const std::system_error&) {  // no thread could start; closing ends the lookup with no result
      ::close(ends[1]);
    }
  }

  void read(SeedLookup& seed_lookup) {
    seed_lookup.from_helper.async_read_some(
        boost::asio::buffer(seed_lookup.piece),
        [self = shared_from_this(), &seed_lookup](boost::system::error_code end, std::size_t size) {
          if (self->done) self->on_read(seed_lookup, end.failed(), {seed_lookup.piece.data(), size});
        });
  }

  void on_read(SeedLookup& seed_lookup, bool ended, std::string_view piece) {
    seed_lookup.text += piece;
    seed_lookup.ended = ended;
    if (ended && --pending_lookups == 0) return finish();
    if (!ended) read(seed_lookup);
    const bool found = std::ranges::all_of(seed_lookups, [](const SeedLookup& each) {
      return !each.from_helper.is_open() || each.ended || each.text.ends_with('\n');
    });
    if (found && !std::exchange(is_wait_shortened, true))
      finish_at(std::min<Instant>(deadline, Clock::now() + limits::late_address_time));
  }

  void finish() {
    const auto callback = std::exchange(done, nullptr);
    if (!callback) return;
    Resolved resolved;
    for (auto& seed_lookup : seed_lookups) {
      if (seed_lookup.from_helper.is_open()) parse_helper_output(seed_lookup);
      keep_own_ip_family(seed_lookup.answer.addresses);
      for (auto& address : seed_lookup.answer.addresses)
        if (std::ranges::count(resolved.addresses, address) == 0) resolved.addresses.push_back(address);
      if (!seed_lookup.answer.error.empty())
        resolved.failures.push_back(
            {seed_lookup.seed, seed_lookup.answer.error, seed_lookup.answer.no_such_name});
    }
    stop();
    callback(std::move(resolved));
  }

  // If `addresses` includes this node's own address, drops the addresses of the other IP family, because all
  // members use the same family.
  void keep_own_ip_family(std::vector<std::string>& addresses) const {
    if (std::ranges::count(addresses, own_address) == 0) return;
    std::erase_if(addresses, [this](const std::string& address) {
      return address.starts_with('[') != own_address.starts_with('[');
    });
  }

  static void parse_helper_output(SeedLookup& seed_lookup) {
    seed_lookup.answer = parse_lookup_result(seed_lookup.text);
    if (seed_lookup.answer.addresses.empty() && seed_lookup.answer.error.empty())
      seed_lookup.answer.error =
          seed_lookup.ended ? "the name has no address" : "the name server did not respond in time";
  }

  void stop() {
    done = nullptr;
    timer.cancel();
    boost::system::error_code ignored;
    for (auto& seed_lookup : seed_lookups) seed_lookup.from_helper.close(ignored);
  }

  boost::asio::io_context& io;
  boost::asio::steady_timer timer;
  const std::string own_address;
  Done done;
  std::list<SeedLookup> seed_lookups;  // a list, because pending reads hold references to the slots
  std::size_t pending_lookups = 0;
  Instant deadline{};
  // Whether the wait has been cut to limits::late_address_time.
  bool is_wait_shortened = false;
};

SeedResolver::~SeedResolver() {
  if (round_) round_->stop();
}

void SeedResolver::resolve(const std::vector<std::string>& seeds, Done done) {
  if (round_) round_->stop();
  round_ = std::make_shared<Round>(io_, own_address_, std::move(done));
  round_->start(seeds, time_limit_);
}

std::vector<Address> find_addresses(const Address& host, Duration time_limit) {
  auto found = known_addresses(host);
  if (!found.empty()) return found;
  boost::asio::io_context io{1};
  SeedResolver resolver(io, time_limit);
  resolver.resolve({Address{host.host, host.port, {}}.to_string()}, [&](const Resolved& resolved) {
    for (const std::string& text : resolved.addresses) found.push_back(*parse_address(text));
    io.stop();
  });
  io.run();
  return found;
}

}  // namespace ringside::net
