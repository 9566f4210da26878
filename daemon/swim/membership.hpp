// The member list, which maps addresses to rows and includes this node. apply() merges a batch of gossip and
// reports what changed. node.cpp handles the consequences, such as further gossip, timers and notices.
// Control thread only.
#pragma once

#include <algorithm>
#include <boost/iterator/indirect_iterator.hpp>
#include <boost/unordered/unordered_flat_map.hpp>
#include <cassert>
#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/swim/member.hpp"
#include "daemon/swim/node_types.hpp"

namespace ringside::swim {

// The rows, sorted by address so that the order is the same on every machine. Simulated clusters hold a
// million rows and constantly iterate over them and search them, so there is both a sorted array and a hash
// index. Rows never move in memory.
class Rows {
 public:
  struct Row {
    const std::string address;
    Member member;
  };

  [[nodiscard]] Row* find(std::string_view address) const {
    const auto at = index_.find(address);
    return at == index_.end() ? nullptr : at->second;
  }
  // Adds an empty row and returns it. The address must not be in the list yet.
  Row& add(std::string address) {
    assert(find(address) == nullptr);
    const auto place = std::ranges::lower_bound(order_, address, {}, address_of);
    Row& row = **order_.insert(place, std::make_unique<Row>(Row{std::move(address), {}}));
    index_.emplace(row.address, &row);
    return row;
  }
  void remove(Row& row) {
    index_.erase(row.address);
    order_.erase(std::ranges::lower_bound(order_, row.address, {}, address_of));
  }

  [[nodiscard]] std::size_t size() const { return order_.size(); }
  [[nodiscard]] auto begin() { return boost::make_indirect_iterator(order_.begin()); }
  [[nodiscard]] auto end() { return boost::make_indirect_iterator(order_.end()); }
  [[nodiscard]] auto begin() const { return boost::make_indirect_iterator<const Row>(order_.begin()); }
  [[nodiscard]] auto end() const { return boost::make_indirect_iterator<const Row>(order_.end()); }

 private:
  using RowPtr = std::unique_ptr<Row>;
  static const std::string& address_of(const RowPtr& row) { return row->address; }

  std::vector<RowPtr> order_;
  boost::unordered_flat_map<std::string_view, Row*> index_;
};

// Whether `address` is an ip:port that other members can connect to. Only the canonical spelling is accepted,
// because two spellings of one address would be listed as two members.
[[nodiscard]] bool dialable(std::string_view address);

struct Update {  // a change that apply() has accepted; `change` points into the batch
  const ringpop::Change* change;
  std::optional<ringpop::Status> before;  // empty: the member is new
  bool returned = false;                  // the member is back after it was dead or its app was down
  bool says_unreachable = false;          // the member has just begun to report itself unreachable
};

// The result of Membership::apply().
struct Applied {
  std::vector<Update> updates;
  std::size_t newcomers = 0;
  bool ring_changed = false;
  // The highest incarnation in incorrect gossip about this node. The refutation must exceed it (spec C.4).
  std::optional<std::int64_t> refute_above;
  bool called_faulty = false, called_alive = false;  // what the incorrect gossip called this node
  ChangesRefused refused;
};

// Which new members may own keys before this node has pinged them: all of them (`vouched`), only those that
// the sender has verified (`as_told`), or none (`unverified`).
enum class Newcomers : std::uint8_t { vouched, as_told, unverified };

[[nodiscard]] constexpr bool is_vouched(const ringpop::Change& change, Newcomers newcomers) {
  return newcomers == Newcomers::vouched || (newcomers == Newcomers::as_told && !change.unverified);
}

class Membership {
 public:
  Membership(std::string self, Member me, std::size_t members_max);

  // Merges the changes into the list. Rejects incarnations above `incarnation_max` (so that a member can
  // always refute with a higher one), addresses that cannot be dialled, new members beyond members_max_, and
  // new members beyond `newcomers_max` in this batch.
  Applied apply(std::span<const ringpop::Change> changes, std::int64_t incarnation_max,
                std::size_t newcomers_max = std::numeric_limits<std::size_t>::max(),
                Newcomers newcomers = Newcomers::vouched);
  // Marks the member as verified, which allows it to own keys. Returns whether the ring changed.
  bool verify(std::string_view address);
  // Keeps a dead member in the ring until release_held_places() is called with its name, so its keys don't
  // move.
  void hold_place(std::string_view address);
  bool release_held_places(std::string_view name);  // returns whether the ring changed
  // Records the round-trip time of a ping. Ignores an unknown address.
  void record_round_trip(std::string_view address, Duration took);
  // Changes this node's row, with a higher incarnation. Returns whether the ring changed.
  bool set_self(ringpop::Status status, std::int64_t incarnation, const ringpop::Labels& labels);
  // Moves this node to an address that is not in the list yet. The old row becomes faulty, or a tombstone if
  // this node had left.
  void move_self(const std::string& address, std::int64_t incarnation);
  void evict(std::string_view address);
  // Returns the dead members to remove to make room for the new live members of this batch. Tombstones come
  // first, then members that were never reached.
  [[nodiscard]] std::vector<std::string> rows_to_evict_for(std::span<const ringpop::Change> changes) const;

  [[nodiscard]] const std::string& self() const { return self_; }
  [[nodiscard]] const Member& me() const { return *me_; }
  [[nodiscard]] const Rows& rows() const { return rows_; }
  [[nodiscard]] const Member* find(std::string_view address) const;
  [[nodiscard]] bool pingable(std::string_view address) const;  // reachable and not this node
  // Returns the addresses of all pingable members except `address`.
  [[nodiscard]] std::vector<const std::string*> pingable_except(std::string_view address) const;
  [[nodiscard]] std::size_t pingable_count() const { return pingable_count_; }
  // The number of other members that gossip, even if out of the ring (app down, for example); see
  // still_gossips().
  [[nodiscard]] std::size_t living_count() const { return living_count_; }
  [[nodiscard]] std::size_t faulty_count() const { return faulty_count_; }
  [[nodiscard]] std::size_t reachable_count() const {  // including this node
    return pingable_count_ + (reachable(me_->status) ? 1 : 0);
  }
  [[nodiscard]] std::uint32_t checksum(ChecksumDialect dialect) const;
  // Returns the whole list with this node as the source, as sent in a full sync or a join response (spec
  // D.3).
  [[nodiscard]] std::vector<ringpop::Change> as_changes() const;
  [[nodiscard]] std::vector<MemberRow> as_rows() const;

 private:
  [[nodiscard]] bool may_add_member(const ringpop::Change& change, bool too_many,
                                    ChangesRefused& refused) const;
  void update_counts(const Member& member, int sign);  // adds `sign` (1 or -1) to each *_count_ that applies
  void write_row(const ringpop::Change& change, const Standing& incoming, Newcomers newcomers,
                 Applied& applied);
  [[nodiscard]] bool shares_its_name(std::string_view address, std::string_view name) const;

  std::string self_;
  std::size_t members_max_;
  Rows rows_;
  Member* me_;  // this node's row; points into rows_
  std::size_t pingable_count_ = 0;
  std::size_t living_count_ = 0;
  std::size_t faulty_count_ = 0;
  struct Cache {
    ChecksumDialect dialect;
    std::uint32_t checksum;
  };
  mutable std::optional<Cache> cache_;  // the list's checksum; reset by every change, computed on demand
};

}  // namespace ringside::swim
