// Resolves the configured seeds to addresses that can be dialled. A seed has one of these forms:
//
//   host:port         a literal, or all A and AAAA addresses of a name; port 7601 if absent
//   dns://name:port   the same
//   srv://name        the targets and ports of its SRV records, e.g. srv://_ringside._tcp.example.org
//   file:path         a file with addresses, one a line or as Ringpop's hosts.json: ["10.0.0.1:7601", ...]
//
// The resolver runs on the thread of its io_context. Because the system's resolver blocks, each name is
// looked up by a short-lived helper thread, which shares no memory and sends its results through a socket
// pair. A stuck lookup therefore delays neither the event loop nor shutdown. Lookups that time out are
// reported as failures, and the results of the others are still used.
#pragma once

#include <boost/asio/io_context.hpp>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "daemon/base/address.hpp"
#include "daemon/base/time.hpp"

namespace ringside::net {

// Returns the addresses that can be determined without a lookup. A unix socket or an IP address is returned
// as it is. localhost yields both loopback addresses, regardless of the hosts file and the name servers (RFC
// 6761 section 6.3). For any other name, the result is empty.
[[nodiscard]] std::vector<Address> known_addresses(const Address&);

// Returns all addresses of a host, or none if the name does not exist or the lookup times out. Blocks for up
// to `time_limit`, so use it only in the CLI or before the daemon starts serving.
[[nodiscard]] std::vector<Address> find_addresses(const Address&, Duration time_limit);

struct Resolved {
  std::vector<std::string> addresses;  // ip:port, without duplicates, in the order of the seeds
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
      : io_(io), time_limit_(time_limit), own_address_(std::move(own)) {}
  ~SeedResolver();  // cancels a resolve() in progress without calling its `done`
  SeedResolver(const SeedResolver&) = delete;
  SeedResolver& operator=(const SeedResolver&) = delete;

  // A second call cancels the first. `done` is called from the event loop, never from inside resolve().
  void resolve(const std::vector<std::string>& seeds, Done done);

 private:
  struct Round;
  boost::asio::io_context& io_;
  Duration time_limit_;
  std::string own_address_;
  std::shared_ptr<Round> round_;
};

// Returns the addresses in a seed file, which has one per line or is Ringpop's hosts.json. JSON punctuation
// is skipped like white space, so one parser reads both formats. '#' starts a comment.
std::vector<std::string> seeds_in_file(std::string_view text);

// The result of looking up one name. The helper thread writes each finding as one line as soon as it is
// known. A line is either an address, "-" followed by an error if the name servers report that the name
// doesn't exist, or "!" followed by any other error.
struct LookupResult {
  std::vector<std::string> addresses;  // ip:port
  std::string error;                   // why some or all addresses are missing; one sentence
  bool no_such_name = false;           // the name servers report that the name does not exist
};
// Parses a helper thread's output. An incomplete last line is ignored, since its end has not arrived yet.
LookupResult parse_lookup_result(std::string_view text);

}  // namespace ringside::net
