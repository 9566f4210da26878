// Which tables and indexes a store gets, and which stores are refused. Each feature checks its own tables likewise.
#include "tests/unit/store/schema_checks.hpp"

namespace ringside::schema_test {

using test::SchemaChecks;

TEST_CASE_METHOD(SchemaChecks, "an empty store gets all parts, and a complete one gets none") {
  check_empty_and_complete();
}

TEST_CASE_METHOD(SchemaChecks, "a creation that was interrupted is completed") {
  check_interrupted();
}

TEST_CASE_METHOD(SchemaChecks, "a store that has lost tables, or is not this member's, is refused for good") {
  using store::Identity;
  check_refused({}, "id", "the tables were dropped");
  check_refused_without("ringside_state");
  check_refused_without("ringside_answers");
  check_refused({Identity{"id", store::plain_format, "shop"}, all_but()}, "other", "a different store");
  check_refused({Identity{"id", store::plain_format - 1, "shop"}, all_but()}, "", "an earlier build");
  check_refused({Identity{"id", store::distributed_format + 1, "shop"}, all_but()}, "",
                "update this ringside");
  check_refused({Identity{"id", store::plain_format, "chat"}, all_but()}, "", "the app 'chat'");
  check_refused({Identity{"id", store::plain_format, "shop", store::unfinished}, all_but()}, "",
                "has not finished");
}

}  // namespace ringside::schema_test
