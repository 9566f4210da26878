// An import moves jobs that an app has enqueued with SQL from their table into the key's outbox. The commit that adds
// the messages also deletes the rows, so a job is always in exactly one of the two places (decisions/0134). Pure.
//
// That leaves the risk of importing rows that were deleted after they had been read. So each commit that deletes any
// stores its version with the key. The rows are read together with that version, and are only imported if the key
// still has it.
#pragma once

#include "daemon/keys/part_type.hpp"

namespace ringside::enqueue {

// The operation of this feature, which deletes enqueued rows. It belongs in one change with their messages,
// unless they are being cancelled.
struct Import {
  keys::Version read_at;              // the key's LastImport::version in the store when the rows were read
  std::vector<std::int64_t> numbers;  // identify the rows
};

// The part of a key's row.
struct LastImport final : keys::Part {
  LastImport(keys::Version of_commit, std::vector<std::int64_t> numbers)
      : version(of_commit), unstored(std::move(numbers)) {}

  const keys::Version version;  // of the last commit that imported or cancelled rows, or erased the key
  // The rows that this commit deletes, until the store has confirmed it. The next import can't begin before that.
  const std::vector<std::int64_t> unstored;

  [[nodiscard]] std::size_t cached_bytes() const override;
  [[nodiscard]] keys::PartPtr trimmed(const keys::Parts&, keys::Version) const override;
  [[nodiscard]] WallTime lasts_until() const override { return {}; }  // it holds none of the app's data
};
using LastImportPtr = boost::intrusive_ptr<const LastImport>;

[[nodiscard]] keys::Version last_import(const keys::Parts&);  // 0: none

class ImportType final : public keys::PartType {
 public:
  ImportType() : PartType(type_tag<LastImport>) {}

  [[nodiscard]] bool apply(keys::Draft&) const override;
  // In a turn the operation only deletes rows, so it doesn't count towards the turn's limits.
  [[nodiscard]] std::string add_usage(keys::TurnUsage&, const keys::Operations&) const override { return {}; }
};

}  // namespace ringside::enqueue
