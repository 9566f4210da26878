// Tracks which member each pinned key is pinned to (decisions/0067, 0092). Pure: no clock, I/O or threads.
//
// A key is pinned to the member whose app serves it, the *pin holder*, until it has been idle for the time
// that its route specifies. The key's owner in the ring keeps a *registration* that names the pin holder.
// Together, these registrations form the cluster's directory of pinned keys.
//
// A pin is provisional until the app has accepted a request. A provisional pin ends with its last open
// request, so that rejected requests leave nothing behind (decisions/0097).
//
// A *hint* is another member's unconfirmed guess at the pin holder. A *learned* key is an id that the app
// generated and ringside found in a response. A *slice* is one of the fixed groups into which keys are
// divided by hash.
#pragma once

#include <boost/flyweight.hpp>
#include <boost/intrusive/set.hpp>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "daemon/base/deadline_queue.hpp"
#include "daemon/ownership/handover.hpp"
#include "daemon/ring/slice.hpp"

namespace ringside::ownership {

// Where a key is pinned, as far as this node knows.
struct Holder {
  bool here = false;     // the key is pinned to this node
  std::string member{};  // the name of the other member that the key is pinned to; empty: none is known
  bool is_hint = false;  // `member` is only known from a response
  bool is_provisional = false;  // with `here`: the app has not accepted a request yet
  bool is_unannounced = false;  // with `here`: the key was just learned, and its owner may still be using it
};

enum class PinUse : std::uint8_t {
  request,  // a request on a route with `pin`, which may create the pin or renew it
  learned,  // a request on a route with `learn`, which may only renew an existing pin
  // Any other request for the key: an alarm, a /v1/state call, or a request on another route. It also goes to
  // the pin holder, but neither creates the pin nor renews it.
  visit,
};

// One round in which a ring owner has asked all members for their claims, meaning the keys that are pinned to
// them (handover.hpp).
struct ClaimRound {
  Instant began;
  std::span<const std::string> silent;  // members that have not answered; their earlier claims remain
};

// What this node knows about the pin of one key. A reply from another member can only correct what was known
// when the question was sent, so it never overrides a newer registration.
class Pin {
 public:
  [[nodiscard]] Holder holder(Instant now) const;  // where the key is pinned at this time
  // Whether this node's app is handling a request for the key.
  [[nodiscard]] bool is_open() const { return open_ > 0; }
  void touch(Instant now);  // renews a hint when a request for the key passes through this node

  // --- at the pin holder

  // Call when a request is passed to this node's app. The pin can't expire until leave() is called.
  void enter(PinUse, Instant now);
  void accept() { is_accepted_ = true; }  // the app has accepted an open request, other than a PinUse::visit
  void set_unannounced(bool value) { is_unannounced_ = value; }  // the key's owner hasn't recorded the pin
  // Restarts the idle timeout, which is the longest `idle` passed so far (at most limits::pin_max). Pass
  // nullopt for a request that was rejected or is a PinUse::visit, so that it doesn't renew the pin.
  void leave(std::optional<Millis> idle, Instant now);
  // Keeps the pin for an expected request, until that time or until a request enters.
  void await(Instant until);
  void give_up();  // unpins the key from this node, even if requests are open. Those must still call leave()

  // --- at other members

  // Records `member` as a hint: a response came from it, although the ring names another owner.
  void hint(std::string_view member, Instant now);
  // Call when `member` has denied that the key is pinned to it, in reply to a message sent at `asked`.
  void forget(std::string_view member, Instant asked);

  // --- at the owner

  void record(std::string_view member, Instant now);  // `member` has reported that the key is pinned to it
  // Assigns the pin to `member`. Attempts to send it a request then carry this assignment, and are called
  // *grants*. The member becomes the pin holder when it accepts the first one.
  void grant(std::string_view member, std::uint32_t bound, Instant now);
  // The load at which the member should refuse the request, sent with each grant. There is no bound once a
  // grant has ended without a response.
  [[nodiscard]] std::uint32_t grant_bound() const {
    return idle_or_bound_ == 0 ? UINT32_MAX : idle_or_bound_;
  }
  // Returns whether an attempt sent to `member` now would be a grant. If so, end_grant() must follow.
  [[nodiscard]] bool begin_grant(std::string_view member);
  // `provisional`: the member has taken the grant, but its app may not have accepted the request.
  enum class GrantEnd : std::uint8_t { accepted, provisional, refused, not_sent, unknown };
  void end_grant(std::string_view member, GrantEnd, Instant now);
  // Call when `member` has reported a pin that isn't provisional, in reply to a message sent at `asked`.
  void confirm(std::string_view member, Instant asked);

  // claim() records a member's report that the key is pinned to it. The first claim in a round wins. If the
  // key is also pinned to this node, the claim loses unless HeldBy::outranks_owner is set.
  enum class Verdict : std::uint8_t { wins, loses, displaces_this_node };
  [[nodiscard]] Verdict claim(const HeldBy&, const ClaimRound&, Instant now);
  void end_round(const ClaimRound&);  // drops a claim whose member has answered without repeating it

 private:
  friend class Pins;
  // How this node knows the pin holder.
  enum class Basis : std::uint8_t {
    none,     // no pin holder is known; the Pin only counts open requests
    here,     // this node's app has served the key
    hinted,   // a response for the key came from `member_`
    claimed,  // `member_` has reported that the key is pinned to it
    granted,  // `member_` was assigned the pin, but may not know yet, or its pin may be provisional
  };

  [[nodiscard]] Instant expires_at() const;  // when the current basis expires; never: it doesn't
  [[nodiscard]] bool is_registration() const { return basis_ >= Basis::claimed; }
  // Whether the registration stays valid even if its member doesn't claim the key in this round.
  [[nodiscard]] bool survives_round(const ClaimRound&) const;
  void assign(Basis, std::string_view member, Instant now);  // replaces what is known about the pin

  // A member may have hundreds of thousands of pins, so the fields are packed into 24 bytes.
  boost::flyweight<std::string> member_;
  // For a registration, the time it was made, so that replies to older questions can be ignored. Otherwise,
  // the time of the last use.
  Instant at_{};
  std::uint32_t idle_or_bound_ = 0;  // `here`: the idle timeout in ms; `granted`: the load bound, or 0
  std::uint32_t open_ : 19 = 0;      // requests for the key now at this node's app, of any PinUse
  std::uint32_t grants_ : 8 = 0;     // grants in flight
  bool is_accepted_ : 1 = false;     // `here`: the pin is not provisional
  bool is_unannounced_ : 1 = false;
  Basis basis_ : 3 = Basis::none;
};

// The pins of one shard. They are kept separately from the key records (key.hpp), which are twice as large.
class Pins {
 public:
  Pins() = default;
  ~Pins();
  [[nodiscard]] bool empty() const { return records_.empty(); }
  // Also calls Pin::touch(), unless the use is PinUse::visit.
  [[nodiscard]] Holder holder(std::string_view key, PinUse, Instant now);
  // Calls `change` with the key's Pin, creating one if needed. If the pin has ended afterwards, it is
  // removed.
  void use(std::string_view key, Instant now, const std::function<void(Pin&)>& change);
  // Like use(), but for up to `count` keys after `cursor`, in sorted order. Advances `cursor`, and returns
  // false when it reaches the end.
  using Visit = std::function<void(const std::string& key, Pin&)>;
  bool scan(std::string& cursor, std::size_t count, Instant now, const Visit&);

  [[nodiscard]] Instant next_due() const { return timers_.next(); }
  bool fire(Instant now);  // handles the earliest timer if it is due, and returns whether it was
  // Adds the keys whose registrations are due to be checked (limits::holder_check_period,
  // limits::grant_check_period), grouped by the name of their pin holder.
  using ByMember = std::map<std::string, std::vector<std::string>>;
  void take_unchecked(ByMember&);

  [[nodiscard]] ring::Slices slices() const;  // the slices that contain at least one pin
  struct Counts {
    std::size_t held = 0;     // keys pinned to this node
    std::size_t placed = 0;   // `held` plus registrations, counted as for limits::placed_keys
    std::size_t granted = 0;  // the part of `placed` that is unconfirmed grants
    std::size_t hints = 0;
  };
  [[nodiscard]] const Counts& counts() const { return counts_; }

 private:
  // The key's bytes follow the record in the same allocation. A std::string would use 20% more memory.
  struct Record : DeadlineQueue::Item,
                  boost::intrusive::set_base_hook<boost::intrusive::optimize_size<true>> {
    Pin pin;
    std::size_t size = 0;
    [[nodiscard]] std::string_view key() const { return {reinterpret_cast<const char*>(this + 1), size}; }
  };
  struct KeyOf {
    using type = std::string_view;
    type operator()(const Record& record) const { return record.key(); }
  };
  static Record& create_record(std::string_view key);
  static void destroy_record(Record*);

  void change_pin(Record&, Instant now, const std::function<void(Pin&)>& change);
  // `sign` is 1 to add the record, or SIZE_MAX to subtract it.
  void add_to_counts(const Record&, std::size_t sign);

  // Owns the records. Unlike a hash table, a tree grows without pausing to rehash, and lets a scan resume
  // where it stopped.
  boost::intrusive::set<Record, boost::intrusive::key_of_value<KeyOf>> records_;
  DeadlineQueue timers_;
  ByMember unchecked_;  // registered keys that their pin holder must be asked about
  // The number of records in each nonempty slice.
  boost::unordered_flat_map<ring::Slice, std::size_t> records_per_slice_;
  Counts counts_;
};

}  // namespace ringside::ownership
