// The table of sockets, in a store that also has those of the features before it.
#include "daemon/sockets/tables.hpp"

#include "daemon/messages/tables.hpp"
#include "daemon/streams/tables.hpp"
#include "tests/unit/store/schema_checks.hpp"

namespace ringside::tables_test {

TEST_CASE("a store gets the tables and indexes of sockets, and is refused if it has lost a table") {
  const test::SchemaChecks schema(
      {&messages::tables(), &streams::tables(), &sockets::tables()},
      {"ringside_state_next", "ringside_state_sends", "ringside_messages", "ringside_messages_id",
       "ringside_messages_failing", "ringside_messages_repeating", "ringside_messages_valid",
       "ringside_messages_list", "ringside_messages_sequence", "ringside_spill_lists", "ringside_streams",
       "ringside_streams_expires", "ringside_chunks", "ringside_sockets", "ringside_sockets_id"});
  schema.check_empty_and_complete();
  schema.check_interrupted();
  schema.check_refused_without("ringside_sockets");
}

}  // namespace ringside::tables_test
