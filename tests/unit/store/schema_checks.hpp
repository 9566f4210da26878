// Checks which tables and indexes a store gets, for the core alone or together with features.
#pragma once

#include <catch2/catch.hpp>

#include "daemon/store/schema.hpp"

namespace ringside::test {

class SchemaChecks {
 public:
  using Names = std::set<std::string>;

  // `names` lists the tables and indexes of these features in PostgreSQL.
  explicit SchemaChecks(std::vector<const store::PartTables*> features = {}, Names names = {})
      : schema_(std::move(features)), names_(std::move(names)) {
    names_.insert({"ringside_state", "ringside_state_expires", "ringside_state_alarm", "ringside_state_due",
                   "ringside_answers", "ringside_answers_expires", "ringside_store", "ringside_members",
                   "ringside_members_doubts"});
  }

  [[nodiscard]] Names all_but(const std::string& name = {}) const {
    Names rest = names_;
    rest.erase(name);
    return rest;
  }

  void check_empty_and_complete() const {
    const auto all = missing({});
    REQUIRE(all.has_value());
    CHECK(all->size() == names_.size());
    CHECK_THAT(all->back(), Catch::Contains(" ringside_store "));
    for (const int format : {store::plain_format, store::distributed_format})
      for (const char* const app : {"shop", ""}) {
        const auto none = missing({store::Identity{"id", format, "shop"}, names_}, app, "id");
        CHECK((none.has_value() && none->empty()));
      }
  }

  void check_interrupted() const {
    for (const std::string& name : names_) {
      CAPTURE(name);
      const auto rest = missing({std::nullopt, all_but(name)});
      REQUIRE((rest.has_value() && rest->size() == 1));
      CHECK_THAT(rest->front(), Catch::Contains(" " + name + " "));
    }
  }

  void check_refused(const store::Contents& has, const std::string& known_id,
                     const std::string& words) const {
    CAPTURE(words);
    const auto refused = missing(has, "shop", known_id);
    REQUIRE_FALSE(refused.has_value());
    CHECK(refused.error().is_permanent);
    CHECK_THAT(refused.error().text, Catch::StartsWith("the place ") && Catch::Contains(words));
  }

  void check_refused_without(const std::string& table) const {
    check_refused({store::Identity{"id", store::plain_format, "shop"}, all_but(table)}, "",
                  table + " was dropped");
  }

 private:
  [[nodiscard]] store::Answer<std::vector<std::string>> missing(const store::Contents& has,
                                                                const std::string& app = "shop",
                                                                const std::string& known_id = {}) const {
    return store::missing_objects(has, store::Dialect::postgres, "the place", {schema_, app, known_id});
  }

  const store::Schema schema_;
  Names names_;
};

}  // namespace ringside::test
