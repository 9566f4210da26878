// Resolves seeds, as an operator writes them, to addresses that can be dialled:
//
//   host:port         a literal, or all A and AAAA addresses of a name; port 7601 if absent
//   dns://name:port   the same
//   srv://name        the targets and ports of its SRV records, e.g. srv://_ringside._tcp.example.org
//   file:path         a file with addresses, one a line or as Ringpop's hosts.json: ["10.0.0.1:7601", ...]
//
// Runs on the thread of its io_context. The system's resolver blocks, so each name is looked up by a
// short-lived helper thread, which responds through a socket pair and shares nothing. A stuck resolver thus
// delays neither the loop nor shutdown. Lookups that time out are reported as failed; the rest are used.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/base/time.hpp"

namespace ringside::net {

// Returns the addresses that need no lookup. A unix socket or an IP address gives itself. localhost gives
// both loopback addresses, regardless of the hosts file and the name servers (RFC 6761 section 6.3). Empty
// for any other name.
[[nodiscard]] std::vector<Address> known_addresses(const Address&);

// Returns all addresses of a host, or none if the name does not exist or the lookup timed out. Blocks for at
// most `time_limit`. For the command line, and for a daemon that is not serving yet.
[[nodiscard]] std::vector<Address> find_addresses(const Address&, Duration time_limit);

struct Resolved {
  std::vector<std::string> addresses;  // ip:port, each once, in the order of the seeds
  struct Failure {
    std::string seed;
    std::string cause;          // one sentence
    bool no_such_name = false;  // the name does not exist; false: the failure may be temporary
  };
  std::vector<Failure> failures;
};

inline constexpr std::uint16_t default_peer_port = 7601;

class SeedResolver {
 public:
  using Done = std::function<void(Resolved)>;
  // `own`: the ip:port that this node advertises, if any. If a seed resolves to `own`, only its addresses of
  // the same IP family (IPv4 or IPv6) are returned, because all members use one family.
  SeedResolver(boost::asio::io_context& io, Duration time_limit, std::string own = {})
      : io_(io), time_limit_(time_limit), own_(std::move(own)) {}
  ~SeedResolver();  // cancels a resolve() in progress without calling its `done`
  SeedResolver(const SeedResolver&) = delete;
  SeedResolver& operator=(const SeedResolver&) = delete;

  // A second call cancels the first. `done` is called from the event loop, never from inside resolve().
  void resolve(const std::vector<std::string>& seeds, Done done);

 private:
  struct Round;
  boost::asio::io_context& io_;
  Duration time_limit_;
  std::string own_;
  std::shared_ptr<Round> round_;
};

// Returns the addresses in a seed file, which has one per line or is Ringpop's hosts.json. JSON punctuation
// is skipped like white space, so one parser reads both formats. '#' starts a comment.
std::vector<std::string> seeds_in_file(std::string_view text);

// What a lookup has found. Its helper thread writes each result as one line, as soon as it is known: an
// address; "!" followed by the cause of a failure; or "-" followed by the cause if the name servers report
// that there is no such name.
struct NameAnswer {
  std::vector<std::string> addresses;  // ip:port
  std::string error;                   // why some or all addresses are missing; one sentence
  bool no_such_name = false;           // the name servers report that the name does not exist
};
// Parses a helper thread's output. An incomplete last line is ignored, since its end has not arrived yet.
NameAnswer read_name_answer(std::string_view text);

}  // namespace ringside::net
