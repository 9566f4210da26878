// A *part* is the data that one feature keeps for one key. It belongs to the key's row, so it is stored in the
// same transaction as the value and is protected by the row's version (decisions/0123). The core passes parts
// around without knowing what is in them. Pure.
#pragma once

#include <boost/container/small_vector.hpp>
#include <boost/smart_ptr/intrusive_ptr.hpp>
#include <boost/smart_ptr/intrusive_ref_counter.hpp>
#include <span>

#include "daemon/base/time.hpp"
#include "daemon/base/type_tag.hpp"
#include "daemon/keys/version.hpp"

namespace ringside::keys {

class Part;
class Parts;
using PartPtr = boost::intrusive_ptr<const Part>;

// Parts are immutable, so threads may share them, and a request's snapshot of them costs one pointer. A
// change makes a new part, which should share whatever is large with the old one.
//
// A part need not hold all of the feature's data. It must hold the changes that aren't stored yet, but may
// drop the rest in trimmed(), and read it from the store when a request needs it. It may also know
// things that the store doesn't, because it is kept for as long as the row's version is unchanged.
class Part : public boost::intrusive_ref_counter<Part> {
 public:
  virtual ~Part() = default;

  // The memory that counts towards state.memory, in bytes.
  [[nodiscard]] virtual std::size_t cached_bytes() const = 0;
  // What the next write costs the store beyond the bytes that it carries, as an equivalent number of bytes. This
  // keeps a batch from having so many rows that it delays other keys.
  [[nodiscard]] virtual std::size_t write_overhead() const { return 0; }
  // Called when the store has confirmed the row's `version`, whose parts are `stored`. Returns the part to
  // keep in memory from now on, which may be this one, or null.
  [[nodiscard]] virtual PartPtr trimmed(const Parts& /*stored*/, Version /*version*/) const { return this; }
  // When the last of the part's data expires.
  [[nodiscard]] virtual WallTime lasts_until() const { return WallTime::max(); }
  // How many requests the part has yet to deliver. A call that erases the key reports how many it has
  // discarded.
  [[nodiscard]] virtual std::int64_t undelivered() const { return 0; }
  // How long to collect changes between two commits of this key, given that `queued` requests are waiting to
  // run. Zero means the usual interval.
  [[nodiscard]] virtual Duration commit_interval(std::size_t /*queued*/) const { return {}; }
};

// The parts of one key, at most one of each type. Most keys have none, which costs a null pointer. Copies
// share their contents.
class Parts {
 public:
  struct Entry {
    TypeTag type;
    PartPtr part;  // never null
  };

  // Returns null if the key has no part of this type.
  template <class T>
  [[nodiscard]] boost::intrusive_ptr<const T> get() const {
    return static_cast<const T*>(find(type_tag<T>));
  }
  // Null removes the part.
  template <class T>
  void set(const boost::intrusive_ptr<const T>& part) {
    set(type_tag<T>, part);
  }

  [[nodiscard]] const Part* find(TypeTag type) const {
    for (const Entry& each : entries())
      if (each.type == type) return each.part.get();
    return nullptr;
  }
  void set(TypeTag, PartPtr);

  [[nodiscard]] bool empty() const { return !list_; }
  [[nodiscard]] std::span<const Entry> entries() const {
    return list_ ? std::span(list_->entries.data(), list_->entries.size()) : std::span<const Entry>();
  }
  // These three apply the Part function of the same name to all parts.
  [[nodiscard]] std::size_t cached_bytes() const;
  [[nodiscard]] std::int64_t undelivered() const;
  [[nodiscard]] Parts trimmed(const Parts& stored, Version) const;

  // Compares identity rather than contents, so `true` means that no part has changed.
  friend bool operator==(const Parts&, const Parts&) = default;

 private:
  struct List : boost::intrusive_ref_counter<List> {
    boost::container::small_vector<Entry, 2> entries;
  };

  boost::intrusive_ptr<const List> list_;
};

}  // namespace ringside::keys
