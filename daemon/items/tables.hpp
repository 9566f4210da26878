// Stores items in the tables ringside_items and ringside_deleted_ranges.
#pragma once

#include "daemon/items/model/scan.hpp"
#include "daemon/store/part_tables.hpp"

namespace ringside::items {

[[nodiscard]] const store::PartTables& tables();

// Reads rows of the key's items, together with their version and all from one moment. Blocks, so call it on a
// store thread. It returns fewer rows than asked for if they hold more than about limits::item_page_bytes.
[[nodiscard]] store::Answer<Fetched> fetch_rows(store::Sql&, std::string_view key, const Fetch&);

}  // namespace ringside::items
