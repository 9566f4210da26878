// A member's row in the store. Writing the row renews the member's lease (lease_arbiter.hpp).
//
// The lease lets other members tell whether this one has died or is merely cut off from gossip.
#pragma once

#include <cstdint>
#include <string>

namespace ringside::ownership {

// What a member tells the others about itself.
struct MemberRecord {
  enum class Role : std::uint8_t {
    idle,    // serves no keys
    holder,  // is not in its own ring, but may still serve keys
    owner,
  };

  std::string cluster{}, name{}, address{};
  Role role = Role::idle;
  std::int64_t ring = 0;    // the checksum of its ring
  bool is_settled = false;  // all requests that began before the member adopted that ring have ended

  friend bool operator==(const MemberRecord&, const MemberRecord&) = default;
};

// The state of a member that has no seeds and isn't serving yet (admission.hpp).
enum class Application : std::uint8_t {
  none,    // the row is a member's lease
  waits,   // another member or applicant has precedence
  claims,  // it will start to serve unless it finds a conflicting row
  admitted,
};

// The complete row, including the state of the lease.
struct Presence : MemberRecord {
  std::string id{};       // identifies the process
  std::int64_t beat = 0;  // incremented by each renewal
  bool doubts = false;    // some key may have two owners, so no member may trust its cache
  // During a network partition, these two fields let other members check which members are really on the same
  // side.
  std::uint32_t ring_size = 0;  // how many members of its ring use the store, and so should have a row
  bool is_alone = false;        // the member can't reach any other member
  // In an applicant's row, `ring_size` is the number of members that it reaches, including itself.
  Application application = Application::none;

  friend bool operator==(const Presence&, const Presence&) = default;
};

// The result of renewing the lease.
enum class Renewal : std::uint8_t {
  calm,      // renewed, and no other member's row has `doubts` set
  in_doubt,  // another member's row has `doubts` set
  removed,   // another member has declared this one dead; nothing was written
};

}  // namespace ringside::ownership
