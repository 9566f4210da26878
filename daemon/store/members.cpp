// The statements for ringside_members, which holds the members' leases, for both engines. With Citus this
// table exists only on the coordinator.
#include "daemon/store/engines.hpp"

namespace ringside::store {
namespace {

// Versions 1.x cannot add columns (decisions/0100), so the `ring` column packs four fields: the ring's
// checksum in the low 32 bits, then one bit for Presence::is_alone, then Presence::ring_size, and two bits
// for Presence::application.
constexpr int alone_bit = 32, ring_size_bit = 33, application_bit = 61;
constexpr std::int64_t ring_size_mask = (std::int64_t{1} << (application_bit - ring_size_bit)) - 1;

std::int64_t ring_column(const ownership::Presence& row) {
  return row.ring | std::int64_t{row.is_alone} << alone_bit | std::int64_t{row.ring_size} << ring_size_bit |
         static_cast<std::int64_t>(row.application) << application_bit;
}

}  // namespace

// The UPDATE never lowers `beat` (the count of lease renewals), because an abandoned statement may still run
// after a newer one. The INSERT is a separate statement, because it can't contain a subquery in a Citus
// distributed schema.
Answer<ownership::Renewal> SqlStore::renew_member(const ownership::Presence& presence, bool inserts) {
  static const std::string insert =
      R"(INSERT INTO ringside_members (cluster, name, address, role, ring, settled, doubts, beat, id)
         VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9) ON CONFLICT (id) DO NOTHING RETURNING beat)";
  static const std::string update = R"(UPDATE ringside_members
      SET cluster = $1, name = $2, address = $3, role = $4, ring = $5, settled = $6, doubts = $7, beat = $8
      WHERE ringside_members.id = $9 AND ringside_members.beat <= $8
      RETURNING (SELECT doubts FROM ringside_members AS other WHERE other.doubts > 0 AND other.id <> $9 LIMIT 1))";
  const auto run = [&](const std::string& sql, const OnRow& on_row) {
    return modify_member_row(
        sql,
        {key_text(presence.cluster), key_text(presence.name), presence.address,
         static_cast<std::int64_t>(presence.role), ring_column(presence), std::int64_t{presence.is_settled},
         std::int64_t{presence.doubts}, presence.beat, presence.id},
        on_row);
  };
  auto renewal = ownership::Renewal::removed;
  auto done = inserts ? run(insert, [](const ResultRow&) {}) : Answer<void>();
  if (done)
    done = run(update, [&](const ResultRow& row) {
      renewal = row.is_null(0) ? ownership::Renewal::calm : ownership::Renewal::in_doubt;
    });
  if (!done) return std::move(done).error();
  if (inserts && renewal == ownership::Renewal::removed)
    return Failure{"the database has skipped this member's row; check the triggers of ringside_members"};
  return renewal;
}

// Skips a locked row, because waiting for the lock would stop this member from renewing its own lease.
Answer<void> SqlStore::remove_member(const ownership::Presence& row) {
  const std::string found = "SELECT id FROM ringside_members WHERE id = $1 AND beat = $2" + skip_locked_sql();
  return modify_member_row("DELETE FROM ringside_members WHERE id IN (" + found + ") RETURNING beat",
                           {row.id, row.beat}, [](const ResultRow&) {});
}

Answer<std::vector<ownership::Presence>> SqlStore::members() {
  std::vector<ownership::Presence> found;
  auto done =
      select("SELECT cluster, name, address, role, ring, settled, id, beat, doubts FROM ringside_members", {},
             [&](const ResultRow& row) {
               const std::int64_t ring = row.number(4);
               const ownership::MemberRecord member_record{
                   .cluster = key_of(row.text(0)),
                   .name = key_of(row.text(1)),
                   .address = std::string(row.text(2)),
                   .role = static_cast<ownership::MemberRecord::Role>(row.number(3)),
                   .ring = static_cast<std::uint32_t>(ring),
                   .is_settled = row.number(5) != 0};
               found.push_back({member_record, std::string(row.text(6)), row.number(7), row.number(8) != 0,
                                static_cast<std::uint32_t>(ring >> ring_size_bit & ring_size_mask),
                                (ring >> alone_bit & 1) != 0,
                                static_cast<ownership::Application>(ring >> application_bit & 3)});
             });
  if (!done) return std::move(done).error();
  return found;
}

}  // namespace ringside::store
