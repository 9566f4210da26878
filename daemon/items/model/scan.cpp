#include "daemon/items/model/scan.hpp"

#include <algorithm>

namespace ringside::items {

Scan::Scan(ItemRead read, Overlay overlay, bool ignores_store)
    : read_(std::move(read)), overlay_(std::move(overlay)), remaining_(read_.range) {
  if (const auto fetch = next();
      fetch && (ignores_store || (read_.names.empty() ? fetch->range.empty() : fetch->names.empty())))
    take({});
}

// Asks for one more row than fits, to learn whether another page follows. If rows have turned out to be deleted,
// more of them probably follow.
std::optional<Fetch> Scan::next() const {
  if (remaining_.empty()) return std::nullopt;
  Fetch fetch{.reverse = read_.reverse, .with_content = read_.wants == ItemRead::Wants::contents};
  for (const std::string& name : read_.names)
    if (!overlay_.hides(name)) fetch.names.push_back(name);
  if (!read_.names.empty()) return fetch;
  fetch.range = overlay_.skip_deleted(remaining_, read_.reverse);
  fetch.rows =
      read_.wants == ItemRead::Wants::count
          ? limits::item_statement_rows
          : std::min(read_.limit - items_.size() + 1 + 4 * skipped_rows_, limits::item_statement_rows);
  return fetch;
}

void Scan::take(Fetched fetched) {
  // A page ends early rather than mix two versions of the items.
  const bool has_changed = std::exchange(version_, fetched.version) != fetched.version;
  // An empty page can't end, so it starts over. That stops helping once a fetch can't hold the rows to skip.
  if (has_changed && items_.empty() && remaining_ != read_.range && read_.wants != ItemRead::Wants::count &&
      skipped_rows_ < limits::item_statement_rows) {
    remaining_ = read_.range;
    return;
  }
  has_more_ = read_.names.empty() ? has_changed && !items_.empty() : fetched.stopped_at.has_value();

  Range covered = remaining_;
  if (fetched.stopped_at) {
    remaining_ = remaining_.beyond(*fetched.stopped_at, read_.reverse);
    covered =
        covered.intersection(read_.reverse ? Range{.start = remaining_.end} : Range{.end = remaining_.start});
  }
  skipped_rows_ += fetched.deleted_rows + std::erase_if(fetched.items, [this](const Item& item) {
                     return overlay_.hides(item.name);
                   });

  for (Item& item : merged(std::move(fetched.items), covered)) {
    has_more_ = has_more_ || is_page_full();
    if (has_more_) break;
    ++count_;
    if (item.content) bytes_ += item.bytes;
    if (read_.wants != ItemRead::Wants::count) items_.push_back(std::move(item));
  }
  if (has_more_ || !fetched.stopped_at) remaining_ = {"", ""};
}

// Adds the overlay's items in the range that the fetch has covered, and puts all in the order of the read.
std::vector<Item> Scan::merged(std::vector<Item> stored, const Range& covered) const {
  const auto& changed = overlay_.items();
  for (auto at = changed.lower_bound(covered.start); at != changed.end() && at->first < covered.end; ++at) {
    const auto& [name, content] = *at;
    if (!content || (!read_.names.empty() && !std::ranges::binary_search(read_.names, name))) continue;
    stored.push_back({name, std::string(content->type()), content->bytes().size(),
                      read_.wants == ItemRead::Wants::contents ? content : nullptr});
  }
  std::ranges::sort(stored, {}, &Item::name);
  if (read_.reverse) std::ranges::reverse(stored);
  return stored;
}

bool Scan::is_page_full() const {
  return read_.names.empty() && read_.wants != ItemRead::Wants::count &&
         (items_.size() == read_.limit || bytes_ > limits::item_page_bytes);
}

}  // namespace ringside::items
