// Tracks whether members with status `leave` are still running (decision 0090). They own no keys, so they
// never become suspect. Those that still gossip, for example because only their app is down, are probed in
// the regular protocol periods. All others are pinged on a separate schedule, because a deleted pod's address
// doesn't respond at all, and each regular probe of it would stall gossip for a whole timeout. A member that
// remains silent becomes a tombstone, whereas Ringpop would keep it forever.
//
// A tombstone is the last status before removal from the list. A member says goodbye by gossiping that it no
// longer serves anything.
#pragma once

#include <boost/container/flat_map.hpp>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/swim/member.hpp"
#include "daemon/swim/node_types.hpp"

namespace ringside::swim {

class LeftMembers {
 public:
  explicit LeftMembers(const Config&);

  // Adds or updates a member with status `leave`. With `ping_now`, its first ping is sent without delay. This
  // is needed in clusters without labels (for ringpop-node), where a member that has just started looks as if
  // it had left.
  void add(Instant now, const ringpop::Change&, bool ping_now);
  void remove(std::string_view address);

  [[nodiscard]] bool is_probed(std::string_view address) const;  // whether regular probes cover it
  // When the next separately scheduled ping is due. Returns `never` while limits::left_pings are in flight.
  [[nodiscard]] Instant next_deadline() const;
  // Returns a member whose ping is due. The caller sends it, and calls end_ping() when it has ended.
  [[nodiscard]] std::optional<std::string> take_ping(Instant now);
  void end_ping() { --in_flight_; }

  // These two record the result of a regular probe or a separate ping. on_ping_failed() returns true if the
  // member should be forgotten.
  void on_ping_answered(Instant now, std::string_view address);
  [[nodiscard]] bool on_ping_failed(Instant now, std::string_view address);
  // Call after a missed ping, before on_ping_failed(). Returns true if the member is still within
  // Config::left_member_max_wait and so gets another ping.
  [[nodiscard]] bool may_retry_ping(Instant now, std::string_view address);
  // Call when a connection to the member has failed. The member may have exited, so it is pinged soon.
  void ping_soon(Instant now, std::string_view address);
  void ping_all_soon(Instant now);
  // Call when the member has sent a request. If it was silent, a network partition may have ended, so it is
  // pinged immediately.
  void heard_from(Instant now, std::string_view address);

  // Whether the member has said goodbye or missed its last ping, in which case it is assumed to serve
  // nothing.
  [[nodiscard]] bool silent(std::string_view address) const;

 private:
  enum class Kind : std::uint8_t {
    gossips,  // still gossips; a label says why it is out of the ring
    left,     // is draining, has exited, or has no labels
    gone,     // has said goodbye (Node::say_goodbye)
  };
  struct LeftMember {
    std::int64_t incarnation = 0;
    Kind kind = Kind::left;
    Instant next_ping = never;  // the next separate ping; `never` if none is scheduled or one is in flight
    std::optional<Instant> silent_since{};
    // When the current series of missed pings began; `never` if there is none.
    Instant misses_since = never;
  };
  void reset_timers(Instant now, LeftMember&) const;

  Millis max_wait_;
  Millis ping_interval_;            // interval between separate pings
  Millis gossiping_silence_limit_;  // silence allowed for Kind::gossips, which may just be cut off
  Millis left_silence_limit_;       // silence allowed for the other kinds
  boost::container::flat_map<std::string, LeftMember, std::less<>>
      members_;  // flat: next_deadline() scans it often
  std::size_t in_flight_ = 0;
};

}  // namespace ringside::swim
