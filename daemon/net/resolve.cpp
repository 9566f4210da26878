#include "daemon/net/resolve.hpp"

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
#include <optional>
#include <system_error>
#include <thread>

#include "daemon/base/address.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/net/resolve_names.hpp"

namespace ringside::net {
namespace {

// What a seed asks for: addresses that are known at once, or a name to look up.
struct Plan {
  std::vector<std::string> addresses;
  std::optional<NameLookup> lookup;
  std::string error;
  bool no_such_name = false;
};

std::vector<std::string> to_strings(const std::vector<Address>& addresses) {
  std::vector<std::string> texts;
  for (const Address& address : addresses) texts.push_back(address.to_string());
  return texts;
}

Plan plan_host(std::string_view text) {
  const auto address = parse_address(text, default_peer_port);
  if (!address) return {{}, {}, std::move(address).error()};
  if (address->is_unix()) return {{}, {}, "a seed is a peer's TCP address"};
  if (const auto known = known_addresses(*address); !known.empty()) return {to_strings(known), {}, {}};
  return {{}, NameLookup{NameLookup::Kind::host, address->host, address->port}, {}};
}

Plan plan_file(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return {{}, {}, "cannot read " + path + ": " + std::strerror(errno)};
  std::string text(std::istreambuf_iterator<char>(file), {});
  if (text.size() > limits::seed_file_bytes) return {{}, {}, path + " is over 1 MiB"};
  Plan plan;
  for (const auto& entry : seeds_in_file(text)) {
    const auto address = parse_address(entry, default_peer_port);
    const auto known = address && !address->is_unix() ? known_addresses(*address) : std::vector<Address>();
    if (!known.empty())
      std::ranges::copy(to_strings(known), std::back_inserter(plan.addresses));
    else
      plan.error = path + ": '" + entry + "' is not an ip:port";
  }
  if (plan.addresses.empty() && plan.error.empty()) plan.error = path + " lists no address";
  return plan;
}

Plan plan_seed(const std::string& seed) {
  if (seed.starts_with("dns://")) return plan_host(std::string_view(seed).substr(6));
  if (seed.starts_with("file:")) return plan_file(seed.substr(5));
  if (!seed.starts_with("srv://")) return plan_host(seed);
  if (seed.size() == 6) return {{}, {}, "a name is missing behind srv://"};
  return {{}, NameLookup{NameLookup::Kind::srv, seed.substr(6), 0}, {}};
}

}  // namespace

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
      // A bracket belongs to an IPv6 address when a ':' follows soon; JSON's stand alone or next to a quote.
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

// One resolve(). Waits for all lookups or the time limit, whichever is first. Once every lookup has a result,
// further addresses have limits::late_address_time to arrive.
struct SeedResolver::Round : std::enable_shared_from_this<Round> {
  Round(boost::asio::io_context& context, std::string ourselves, Done callback)
      : io(context), timer(context), own(std::move(ourselves)), done(std::move(callback)) {}

  struct Pending {
    explicit Pending(boost::asio::io_context& context) : from_helper(context) {}
    boost::asio::local::stream_protocol::socket from_helper;
    std::string text;
    std::array<char, 1024> piece{};
    bool ended = false;
  };
  struct Slot {
    std::string seed;
    Plan plan;
    std::unique_ptr<Pending> pending;
  };

  void start(const std::vector<std::string>& seeds, Duration time_limit) {
    for (const auto& seed : seeds) {
      slots.push_back({seed, plan_seed(seed), nullptr});
      if (slots.back().plan.lookup) look_up(slots.back());
    }
    for (auto& slot : slots)
      if (slot.pending) read(*slot.pending);
    deadline = Clock::now() + time_limit;
    finish_at(deadline);
    if (waiting == 0) boost::asio::post(io, [self = shared_from_this()] { self->finish(); });
  }

  void finish_at(Instant when) {
    timer.expires_at(when);
    timer.async_wait([self = shared_from_this()](boost::system::error_code aborted) {
      if (!aborted) self->finish();
    });
  }

  void look_up(Slot& slot) {
    int ends[2];
    if (waiting >= limits::seed_look_ups || ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
      slot.plan.error = "too many names are being looked up";
      return;
    }
    slot.pending = std::make_unique<Pending>(io);
    slot.pending->from_helper.assign(boost::asio::local::stream_protocol(), ends[0]);
    ++waiting;
    try {
      std::thread(look_up_name, *slot.plan.lookup, ends[1]).detach();
    } catch (const std::system_error&) {  // no more threads: the closed end reads as an empty answer
      ::close(ends[1]);
    }
  }

  void read(Pending& pending) {
    pending.from_helper.async_read_some(
        boost::asio::buffer(pending.piece),
        [self = shared_from_this(), &pending](boost::system::error_code end, std::size_t size) {
          if (self->done) self->on_read(pending, end.failed(), {pending.piece.data(), size});
        });
  }

  void on_read(Pending& pending, bool ended, std::string_view piece) {
    pending.text += piece;
    pending.ended = ended;
    if (ended && --waiting == 0) return finish();
    if (!ended) read(pending);
    const bool found = std::ranges::all_of(slots, [](const Slot& slot) {
      return !slot.pending || slot.pending->ended || slot.pending->text.ends_with('\n');
    });
    if (found && !std::exchange(hurried, true))
      finish_at(std::min<Instant>(deadline, Clock::now() + limits::late_address_time));
  }

  void finish() {
    const auto callback = std::exchange(done, nullptr);
    if (!callback) return;
    timer.cancel();
    Resolved resolved;
    for (auto& slot : slots) {
      if (slot.pending) collect(slot);
      leave_out_ourselves(slot.plan.addresses);
      for (auto& address : slot.plan.addresses)
        if (std::find(resolved.addresses.begin(), resolved.addresses.end(), address) ==
            resolved.addresses.end())
          resolved.addresses.push_back(address);
      if (!slot.plan.error.empty())
        resolved.failures.push_back({slot.seed, slot.plan.error, slot.plan.no_such_name});
    }
    stop();
    callback(std::move(resolved));
  }

  // This node's address of the other family is not a seed: either nothing listens there, or this node does.
  void leave_out_ourselves(std::vector<std::string>& addresses) const {
    if (std::ranges::count(addresses, own) == 0) return;
    std::erase_if(addresses, [this](const std::string& address) {
      return address.starts_with('[') != own.starts_with('[');
    });
  }

  static void collect(Slot& slot) {
    auto answer = read_name_answer(slot.pending->text);
    slot.plan.addresses = std::move(answer.addresses);
    slot.plan.error = std::move(answer.error);
    slot.plan.no_such_name = answer.no_such_name;
    if (slot.plan.addresses.empty() && slot.plan.error.empty())
      slot.plan.error =
          slot.pending->ended ? "the name has no address" : "the name server did not answer in time";
  }

  void stop() {
    done = nullptr;
    timer.cancel();
    boost::system::error_code ignored;
    for (auto& slot : slots)
      if (slot.pending) slot.pending->from_helper.close(ignored);
  }

  boost::asio::io_context& io;
  boost::asio::steady_timer timer;
  const std::string own;
  Done done;
  std::vector<Slot> slots;
  std::size_t waiting = 0;
  Instant deadline{};
  bool hurried = false;
};

SeedResolver::SeedResolver(boost::asio::io_context& io, Duration time_limit, std::string own)
    : io_(io), time_limit_(time_limit), own_(std::move(own)) {}

SeedResolver::~SeedResolver() {
  if (round_) round_->stop();
}

void SeedResolver::resolve(const std::vector<std::string>& seeds, Done done) {
  if (round_) round_->stop();
  round_ = std::make_shared<Round>(io_, own_, std::move(done));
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
