// The steps of jobs, from a key's commits to the table in both engines.
#include "daemon/messages/model/outbox.hpp"
#include "daemon/steps/tables.hpp"
#include "tests/unit/keys/table_node.hpp"
#include "tests/unit/store/place.hpp"
#include "tests/unit/store/schema_checks.hpp"

namespace ringside::steps::steps_test {
namespace {

using namespace std::chrono_literals;
using keys::RepeatId;

constexpr RepeatId job{1, 1}, other_job{2, 2};

// The owner of the key "k", with a real store.
struct JobOwner : table_node::Node {
  explicit JobOwner(const std::string& engine) : place(engine), db(test::open_store(place.where())) {
    table.add_part_type(type);
    now.wall = test::store_now;
  }

  void commit(const keys::Change& edit, keys::Access access = {.takes_turn = false}) {
    if (begin(++last_id, "k", access) != keys::Begun::runs) read();
    static_cast<void>(events());
    REQUIRE(table.commit("k", {last_id}, &edit, now) == keys::Committed::waits);
  }
  void record(RepeatId id, const std::string& name, std::string_view result) {
    commit({.operations = keys::just(Step{id, name, keys::Value::make(result, "a/b")})});
  }
  void flush() {
    const auto written = db->write(take(), now.wall);
    REQUIRE(test::outcomes(written) == "s");
    table.written(*written, now, 0);
  }
  std::string result(RepeatId id, const std::string& name, std::string_view key = "k") {
    const auto found = read_result(*db, key, {id, name, nullptr});
    REQUIRE(found.has_value());
    return *found ? std::string((*found)->bytes()) + " " + std::string((*found)->type()) : "none";
  }
  keys::Parts stored_parts() { return db->read(std::array<std::string_view, 1>{"k"})->front().parts; }

  const test::StorePlace place;
  const std::unique_ptr<store::Store> db;
  StepsType type;
  std::uint64_t last_id = 0;
};

}  // namespace

TEST_CASE("a step's result is found by its key, job and name, and the last one counts") {
  JobOwner owner(GENERATE(from_range(test::engines())));
  const std::string binary("\0\xff", 2);
  owner.record(job, "pay", "first");
  owner.record(job, "pay", "second");
  owner.record(job, binary, binary);
  owner.record(other_job, "pay", "");
  owner.flush();
  CHECK(owner.result(job, "pay") == "second a/b");
  CHECK(owner.result(job, binary) == binary + " a/b");
  CHECK(owner.result(other_job, "pay") == " a/b");
  CHECK(owner.result(job, "ship") == "none");
  CHECK(owner.result(job, "pay", "other key") == "none");
  owner.record(job, "pay", "third");
  owner.flush();
  CHECK(owner.result(job, "pay") == "third a/b");
  const Steps::Usage used = owner.stored_parts().get<Steps>()->counts.at(job);
  CHECK((used.steps == 2 && used.bytes == 7));
}

TEST_CASE("the commit that completes a job deletes its steps, and no others") {
  JobOwner owner(GENERATE(from_range(test::engines())));
  const bool is_stored_before = GENERATE(false, true);
  owner.record(job, "pay", "1");
  owner.record(other_job, "pay", "2");
  if (is_stored_before) owner.flush();
  owner.commit({.delivered = job});
  owner.flush();
  CHECK(owner.result(job, "pay") == "none");
  CHECK(owner.result(other_job, "pay") == "2 a/b");
  owner.commit({.delivered = other_job});
  owner.flush();
  CHECK(owner.stored_parts().empty());
}

TEST_CASE("a job's steps are deleted even if the key has too many jobs to count them all") {
  JobOwner owner(GENERATE(from_range(test::engines())));
  for (std::uint64_t i = 1; i <= limits::counted_jobs + 5; ++i) owner.record({i, i}, "pay", "1");
  owner.flush();
  const StepsPtr loaded = owner.stored_parts().get<Steps>();
  CHECK((loaded->counts.size() == limits::counted_jobs && loaded->has_uncounted_jobs));
  owner.commit({.delivered = job});
  owner.flush();
  CHECK(owner.result(job, "pay") == "none");
  CHECK(owner.result(other_job, "pay") == "1 a/b");
}

TEST_CASE("an erasure deletes all steps, and deleting the value leaves them alone") {
  JobOwner owner(GENERATE(from_range(test::engines())));
  const bool erases = GENERATE(false, true);
  owner.record(job, "pay", "1");
  owner.flush();
  owner.commit({.value = keys::ValuePtr(), .erases = erases});
  owner.flush();
  CHECK(owner.result(job, "pay") == (erases ? "none" : "1 a/b"));
}

TEST_CASE("the periodic cleanup deletes the steps of a job whose message is gone") {
  JobOwner owner(GENERATE(from_range(test::engines())));
  const WallTime now = owner.now.wall;
  const messages::Message waiting{.id = keys::delivery_id(now, "sender", owner.rng),
                                  .receiver = "k",
                                  .target = "/",
                                  .body = keys::Value::make(""),
                                  .due = now};
  const RepeatId cancelled = keys::delivery_id(now, "sender", owner.rng);
  keys::Write sent{.key = "sender", .row = test::store_row(1, ""), .was = {}};
  sent.row.parts.set(
      messages::Outbox::with(nullptr, std::vector<messages::MessageChange>{{.message = waiting}}, now));
  REQUIRE(test::outcomes(owner.db->write(std::array{sent}, now)) == "s");
  owner.record(waiting.id, "pay", "1");
  owner.record(cancelled, "pay", "2");
  owner.flush();
  for (const WallTime time : {now + 10min, now + 100h}) {
    for (int step = 0; step < 10; ++step) REQUIRE(owner.db->maintain(time, ring::all_slices).has_value());
    CHECK(owner.result(waiting.id, "pay") == "1 a/b");
    CHECK(owner.result(cancelled, "pay") == "none");
    CHECK(owner.stored_parts().get<Steps>());
  }
}

TEST_CASE("a job's steps are limited in number and in size") {
  boost::intrusive_ptr<Steps> part(new Steps);
  part->counts = {{job, {limits::job_steps, 0}},
                  {other_job, {limits::job_steps - 1, limits::job_step_bytes - 1}}};
  keys::Parts parts;
  CHECK(has_room(parts, {job, "a", keys::Value::make("")}));
  parts.set(StepsPtr(part));
  CHECK_FALSE(has_room(parts, {job, "a", keys::Value::make("")}));
  CHECK(has_room(parts, {other_job, "a", keys::Value::make("1")}));
  CHECK_FALSE(has_room(parts, {other_job, "a", keys::Value::make("12")}));
}

TEST_CASE("a store gets the table of steps, and is refused if it has lost it") {
  const test::SchemaChecks schema({&tables()}, {"ringside_steps", "ringside_steps_expires"});
  schema.check_empty_and_complete();
  schema.check_interrupted();
  schema.check_refused_without("ringside_steps");
}

}  // namespace ringside::steps::steps_test
