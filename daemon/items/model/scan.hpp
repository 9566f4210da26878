// Answers one read of a key's items. A Scan says which rows to fetch from the store, and merges them with the
// changes that the store doesn't have yet. Each fetch is small, so a long scan can't hold up other keys. Pure: no
// clock, I/O or threads.
//
//   Scan scan(read, overlay);
//   while (const auto fetch = scan.next()) scan.take(fetch_rows(*fetch));
#pragma once

#include "daemon/items/model/items.hpp"

namespace ringside::items {

// What a client wants to know.
struct ItemRead {
  enum class Wants : std::uint8_t { contents, names, count };

  Range range{};
  std::vector<std::string>
      names{};  // if not empty, only these items, which are sorted, unique and in `range`
  Wants wants = Wants::contents;
  std::size_t limit = limits::item_page_default;  // ignored for a count
  bool reverse = false;
};

struct Item {
  std::string name, type{};
  std::size_t bytes = 0;     // the size of the content
  keys::ValuePtr content{};  // null if it wasn't asked for
};

// One statement for the store: these names, or else the first `rows` rows of the range.
struct Fetch {
  Range range{};
  std::vector<std::string> names{};
  std::size_t rows = 0;
  bool reverse = false, with_content = false;
};
struct Fetched {
  std::optional<keys::Version> version{};  // the Items::version() in the store; nullopt: the key has no row
  std::vector<Item> items{};
  // The name of the last row that was read, if more may follow. For a fetch by name, this means that the items are
  // larger than limits::item_names_bytes.
  std::optional<std::string> stopped_at{};
  std::size_t deleted_rows = 0;  // how many of the rows were only waiting to be purged
};

class Scan {
 public:
  // `ignores_store` means that the store is known to have no items of the key.
  Scan(ItemRead, Overlay, bool ignores_store = false);

  [[nodiscard]] std::optional<Fetch> next() const;  // nullopt: the result is complete
  void take(Fetched);                               // call with the result of next()

  // --- the result
  [[nodiscard]] const ItemRead& read() const { return read_; }
  [[nodiscard]] const std::vector<Item>& items() const { return items_; }  // in the order of the read
  [[nodiscard]] std::size_t count() const { return count_; }
  // Whether the page ends before the range does. For a read by name: whether the result was too large.
  [[nodiscard]] bool has_more() const { return has_more_; }

 private:
  [[nodiscard]] std::vector<Item> merged(std::vector<Item> stored, const Range& covered) const;
  [[nodiscard]] bool is_page_full() const;

  ItemRead read_;
  Overlay overlay_;
  Range remaining_;                       // empty: the result is complete
  std::size_t skipped_rows_ = 0;          // fetched rows that have been deleted or replaced
  std::optional<keys::Version> version_;  // that of the previous fetch
  std::vector<Item> items_;
  std::size_t count_ = 0, bytes_ = 0;
  bool has_more_ = false;
};

}  // namespace ringside::items
