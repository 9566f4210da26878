// Which tables, columns and indexes a store gets, and which stores are refused.
#include "daemon/store/schema.hpp"

#include <catch2/catch.hpp>

namespace ringside::schema_test {
namespace {

using Names = std::set<std::string>;
using Statements = std::vector<std::string>;

const store::Identity shop{"id", store::plain_format, "shop"};
const Names before_slices{"ringside_state",       "ringside_state.alarm", "ringside_state_expires",
                          "ringside_state_alarm", "ringside_answers",     "ringside_answers_expires",
                          "ringside_answers_key", "ringside_store"};
const Names since_slices{"ringside_answers.slice",    "ringside_state.slice",
                         "ringside_state_due",        "ringside_messages",
                         "ringside_messages_id",      "ringside_streams",
                         "ringside_chunks",           "ringside_state.alarm_trace",
                         "ringside_messages_failing", "ringside_state.next_message",
                         "ringside_state_next",       "ringside_streams.tail",
                         "ringside_streams_expires",  "ringside_state.streams_until",
                         "ringside_streams.forks",    "ringside_store.generation"};

Names all_but(const std::string& name = {}) {
  Names names = before_slices;
  names.insert(since_slices.begin(), since_slices.end());
  names.erase(name);
  return names;
}

store::Answer<Statements> missing(const store::Contents& has, const std::string& app = "shop",
                                  const std::string& known_id = {}) {
  return store::missing_parts(has, {"text", "bytea"}, "the place", {app, known_id});
}

}  // namespace

TEST_CASE("an empty store gets all parts, and a complete one gets none") {
  const auto all = missing({});
  REQUIRE(all.has_value());
  CHECK(all->size() == all_but().size());
  CHECK_THAT(all->back(), Catch::Contains(" ringside_store "));
  for (const int format : {store::plain_format, store::distributed_format})
    for (const char* const app : {"shop", ""}) {
      const auto none = missing({store::Identity{"id", format, "shop"}, all_but()}, app, "id");
      CHECK((none.has_value() && none->empty()));
    }
}

TEST_CASE("a store of the earlier version gets only additions, with which that version can still write") {
  const auto added = missing({shop, before_slices});
  REQUIRE(added.has_value());
  CHECK(added->size() == since_slices.size());
  Statements alterations;
  for (const std::string& sql : *added)
    if (!sql.starts_with("CREATE ")) alterations.push_back(sql);
  CHECK(alterations ==
        Statements{"ALTER TABLE ringside_answers ADD COLUMN slice bigint NOT NULL DEFAULT -1",
                   "ALTER TABLE ringside_state ADD COLUMN slice bigint NOT NULL DEFAULT -1",
                   "ALTER TABLE ringside_state ADD COLUMN alarm_trace bytea",
                   "ALTER TABLE ringside_state ADD COLUMN next_message bigint NOT NULL DEFAULT 0",
                   "ALTER TABLE ringside_streams ADD COLUMN tail bytea",
                   "ALTER TABLE ringside_state ADD COLUMN streams_until bigint NOT NULL DEFAULT 0",
                   "ALTER TABLE ringside_streams ADD COLUMN forks text NOT NULL DEFAULT ''",
                   "ALTER TABLE ringside_store ADD COLUMN generation bigint NOT NULL DEFAULT 0"});
}

TEST_CASE("a creation or conversion that was interrupted is completed") {
  for (const std::string& name : all_but()) {
    CAPTURE(name);
    const auto rest = missing({std::nullopt, all_but(name)});
    REQUIRE((rest.has_value() && rest->size() == 1));
    CHECK_THAT(rest->front(), Catch::Contains(" " + name.substr(name.find('.') + 1) + " "));
  }
  CHECK(missing({shop, {"ringside_state", "ringside_store"}}).has_value());  // a version without responses
}

TEST_CASE("a store that has lost tables, or is not this member's, is refused for good") {
  struct Case {
    store::Contents has;
    std::string known_id, words;
  };
  for (const auto& [has, known_id, words] : std::vector<Case>{
           {{}, "id", "the tables were dropped"},
           {{shop, all_but()}, "other", "another store"},
           {{shop, all_but("ringside_state")}, "", "ringside_state was dropped"},
           {{shop, all_but("ringside_answers")}, "", "ringside_answers was dropped"},
           {{shop, all_but("ringside_messages")}, "", "ringside_messages was dropped"},
           {{shop, all_but("ringside_streams")}, "", "ringside_streams was dropped"},
           {{shop, all_but("ringside_chunks")}, "", "ringside_chunks was dropped"},
           {{store::Identity{"id", store::distributed_format + 1, "shop"}, all_but()},
            "",
            "update this ringside"},
           {{store::Identity{"id", store::plain_format, "chat"}, all_but()}, "", "the app 'chat'"},
           {{store::Identity{"id", store::plain_format, "shop", store::unfinished}, all_but()},
            "",
            "has not finished"},
       }) {
    CAPTURE(words);
    const auto refused = missing(has, "shop", known_id);
    REQUIRE_FALSE(refused.has_value());
    CHECK(refused.error().is_lasting);
    CHECK_THAT(refused.error().text, Catch::StartsWith("the place ") && Catch::Contains(words));
  }
}

}  // namespace ringside::schema_test
