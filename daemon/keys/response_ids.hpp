// Remembers the ids of one key's stored responses, so that a request with a new id needs no lookup in the
// store (decisions/0088). Also tracks their total size (decisions/0097). Pure: no clock, I/O or threads.
//
// Only 32 bits of each id are kept, since a false match only costs a lookup. The ids are kept in two
// generations that each expire as a whole, which avoids storing an expiry time per id.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "daemon/keys/row.hpp"

namespace ringside::keys {

// Adds up the sizes of responses, grouped by expiry time. A response counts until its group ends, which is at
// most one second, or a fifteenth of the longest lifetime, after the response expires. Erased responses don't
// count, and neither do receipts (the empty responses that deduplicate ringside's own deliveries).
class ResponseSizes {
 public:
  void add(const ResponseId&, WallTime now);
  // The total size of unexpired responses.
  [[nodiscard]] ResponseUse use(std::size_t key_bytes, WallTime now) const;
  [[nodiscard]] std::size_t bytes() const { return sizeof(Group) * groups_.capacity(); }  // memory usage

 private:
  // The responses that have all expired by the time `ends`.
  struct Group {
    WallTime ends;
    std::size_t count, bytes;
  };
  void insert(Group);

  std::vector<Group> groups_;  // sorted; fewer than limits::response_groups
  Millis group_width_{1000};   // each group ends at a multiple of this
};

// The ids of one key's stored responses. A *listing* is a query for all of them in the store.
class ResponseIds {
 public:
  // A set of ids that are treated as expiring at the same time.
  struct Generation {
    Generation() = default;
    explicit Generation(std::span<const ResponseId>);

    std::vector<std::uint32_t> ids;  // sorted
    WallTime expires{};              // the latest expiry time among them
  };

  // The result of listing the key's responses in the store.
  struct Stored : Generation {
    Stored(std::span<const ResponseId>, WallTime now);

    ResponseSizes sizes;
  };

  // `since` is the current version of the key's row. The ids stored up to that version are unknown until
  // add_stored() is called.
  explicit ResponseIds(Version since) : since_(since) {}

  // False: the key certainly has no unexpired response with this id.
  [[nodiscard]] bool may_have(RepeatId, WallTime now) const;
  void add(const ResponseId&, WallTime now);  // call for each response that this node stores
  // True only if the key's row, including its unstored changes, has this receipt. Only the last few that were
  // given to add_receipt() are known, and none after the row has been read again.
  [[nodiscard]] bool has_recent_receipt(RepeatId) const;
  void add_receipt(RepeatId);
  // Adds the ids from a listing that was made after the row reached version `since`. Does nothing if this
  // object was created with a different version.
  void add_stored(Version since, const Stored&);
  void listing_failed(Version since);
  // If the stored ids are unknown, returns the version to pass to add_stored(). This only happens once,
  // because a listing that was too long or too slow would fail again.
  [[nodiscard]] std::optional<Version> start_listing();
  [[nodiscard]] bool is_listing() const { return listing_state_ == ListingState::requested; }

  // Without a listing, only the responses that were given to add() count.
  [[nodiscard]] ResponseUse use(std::size_t key_bytes, WallTime now) const {
    return sizes_.use(key_bytes, now);
  }
  void erase() { sizes_ = {}; }  // the responses were erased; their ids remain

  [[nodiscard]] std::size_t bytes() const {
    return sizeof *this + sizes_.bytes() + sizeof(RepeatId) * recent_receipts_.capacity() +
           sizeof(std::uint32_t) * (older_.ids.capacity() + newer_.ids.capacity());
  }

 private:
  // The progress of listing the ids that are in the store.
  enum class ListingState : std::uint8_t { unknown, requested, failed, known };

  Version since_;  // the row version at which this object began to track the ids
  ListingState listing_state_ = ListingState::unknown;
  Generation older_, newer_;
  ResponseSizes sizes_;
  std::vector<RepeatId> recent_receipts_;  // oldest first
  // The ids that were dropped on reaching limits::response_ids have expired by then.
  WallTime incomplete_until_{};
};

}  // namespace ringside::keys
