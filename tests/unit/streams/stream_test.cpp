// The rules for changes of streams, and streams as a part of their key's row.
#include "daemon/streams/model/stream.hpp"

#include "daemon/keys/transaction.hpp"
#include "tests/unit/keys/table_node.hpp"

namespace ringside::stream_test {
namespace {

using namespace streams;
using namespace table_node;
using Kind = StreamChange::Kind;
using Changes = std::vector<StreamChange>;

constexpr WallTime start{1'000'000ms};

StreamChange creation(StreamChange change = {}) {
  change.kind = Kind::create;
  if (change.type.empty()) change.type = "text/plain";
  if (change.length_max == 0) change.length_max = limits::state_stream_max;
  return change;
}

StreamChange append(std::string_view bytes, StreamChange change = {}) {
  change = creation(change);
  change.kind = Kind::append;
  if (!bytes.empty()) change.data = Value::make(bytes);
  return change;
}

StreamChange produced(const std::string& id, std::int64_t epoch, std::int64_t seq) {
  StreamChange change = append("x");
  change.producer = Producer{id, epoch, seq};
  return change;
}

StreamsPtr after(const Changes& changes, const StreamsPtr& before = nullptr, WallTime now = start) {
  return Streams::with(before, changes, now).value();
}

Operations stream_ops(Changes changes) {
  return to_operations(std::move(changes));
}

Parts parts_with(const StreamsPtr& all) {
  Parts parts;
  parts.set(all);
  return parts;
}

StreamsPtr trimmed(const StreamsPtr& all, const StreamsPtr& stored) {
  return boost::static_pointer_cast<const Streams>(all->trimmed(parts_with(stored), {}));
}

std::string in_memory(const StreamsPtr& all) {
  const StreamPtr stream = find_stream(all, "");
  if (!stream) return "-";
  std::string bytes;
  for (const Chunk& chunk : stream->chunks) bytes += chunk.bytes->bytes();
  return bytes + stream->tail;
}

// The store has the key "k" with its own stream and the stream "other". Both are empty.
struct Owner : Node {
  explicit Owner(Settings settings = {}, std::uint64_t seed = 1) : Node(settings, seed) {
    table.add_part_type(type);
    store["k"] = {.version = Version().next(rng),
                  .value = nullptr,
                  .parts = parts_with(after({creation(), creation({.name = "other"})}))};
  }
  void open(std::uint64_t id) {
    if (begin(id, "k", {.takes_turn = false}) == Begun::runs) return;
    read();
    REQUIRE(events() == std::to_string(id) + " runs");
  }
  Committed commit(std::uint64_t id, const Change& edit) { return table.commit("k", {id}, &edit, now); }
  void call(std::uint64_t id, const Change& edit) {
    open(id);
    REQUIRE(commit(id, edit) == Committed::waits);
  }
  std::string flush() {
    write(take());
    return events();
  }
  // Watches a stream as a long poll does.
  void watch(const std::string& key, const std::string& name, AccessId id) {
    table.watch(key, StreamWatch{name}, id);
  }

  StreamsType type;
};

// Two members take themselves for the owner. Each producer repeats its append until one of them confirms it.
struct Rivals {
  struct Member : Owner {
    using Owner::Owner;
    std::vector<Write> sent;
    std::optional<Written> reply;
  };

  Rivals(std::uint64_t seed, std::map<std::string, int>& counters) : rng(seed), counts(counters) {}

  static std::string mark_of(const Producer& producer) {
    return "<" + producer.id + std::to_string(producer.seq) + ">";
  }

  void confirm(AccessId id) {
    const Producer& producer = requests.at(id.value);
    const auto at = content.find(mark_of(producer));
    REQUIRE(at != content.npos);
    next[producer.id] = std::max(next[producer.id], producer.seq + 1);
    ++counts["confirmed"];
  }
  void run(Member& member, AccessId id, const StateSnapshot& snapshot) {
    const Producer& producer = requests.at(id.value);
    Change change{.operations = stream_ops({append(
                      mark_of(producer) + std::string(rng.below(rng.chance(1, 3) ? 90'000 : 400), '.'))})};
    StreamChange& appended = change.operations.of<StreamChange>()[0];
    appended.producer = producer;
    const StreamVerdict verdict = judge_stream_change(streams_in(snapshot.parts), appended, start);
    const bool is_repeat = verdict == StreamVerdict::repeated;
    if (verdict == StreamVerdict::gap) ++member.ownership;  // its row is out of date
    counts["repeated"] += is_repeat;
    if (member.table.commit("k", id, is_repeat ? nullptr : &change, member.now) == Committed::stored)
      confirm(id);
  }
  void request(Member& member) {
    const std::string name(1, "abc"[rng.below(3)]);
    const std::uint64_t id = requests.size();
    requests.push_back({name, 0, next[name]});
    if (member.begin(id, "k", {.takes_turn = false}) == Begun::runs) run(member, {id}, member.snapshot);
  }
  // Like the real stores, this one takes only the chunks that `had` lacks, and returns none.
  Written apply(const Write& write) {
    if (write.was != row.version) return {.now = row};
    Stream stream = *find_stream(streams_in(write.row.parts), "");
    const StreamPtr had = find_stream(streams_in(write.had), "");
    REQUIRE((had && had->length == std::ssize(content)));
    std::string added;
    for (const Chunk& chunk : std::exchange(stream.chunks, {}))
      if (chunk.start >= had->tail_start()) added += chunk.bytes->bytes();
    added += stream.tail;
    REQUIRE(added.starts_with(std::string_view(content).substr(static_cast<std::size_t>(had->tail_start()))));
    content.append(added, had->tail.size());
    REQUIRE(stream.length == std::ssize(content));
    row = write.row;
    row.parts.set(Streams::make({std::make_shared<const Stream>(stream)}));
    return {.stored = true};
  }
  void advance_write(Member& member) {
    if (member.sent.empty()) {
      member.sent = member.take();
      member.reply.reset();
    } else if (rng.chance(1, 8)) {
      ++counts[member.reply ? "reply lost" : "write lost"];
      member.sent.clear();
      member.table.write_failed(member.now);
    } else if (!member.reply) {
      member.reply = apply(member.sent[0]);
    } else {
      const auto before = find_stream(streams_in(member.sent[0].row.parts), "")->memory_start();
      member.sent.clear();
      member.table.written({&*member.reply, 1}, member.now);
      const Key* const key = member.table.find("k");
      counts["evicted"] += key == nullptr;
      counts["trimmed"] += key != nullptr && member.reply->stored &&
                           find_stream(streams_in(key->row.parts), "")->memory_start() > before;
      if (key != nullptr) check_readable(streams_in(key->stored_parts()));
    }
  }
  void check_readable(const StreamsPtr& stored) const {
    const auto from = static_cast<std::size_t>(find_stream(stored, "")->memory_start());
    REQUIRE(std::string_view(content).substr(from).starts_with(in_memory(stored)));
  }
  void step(Member& member) {
    rng.chance(1, 4) ? request(member) : advance_write(member);
    member.store["k"] = row;
    if (const auto rows = member.take_reads(); !rows.empty()) member.table.read(rows, member.now);
    while (member.table.has_events())
      for (const keys::Event& event : member.table.take_events()) {
        if (const auto* runs = std::get_if<Runs>(&event))
          run(member, runs->id, runs->snapshot);
        else if (std::get<Settled>(event).result == CommitResult::stored)
          confirm(id_of(event));
        else
          ++counts["refused"];
      }
  }

  Rng rng;
  std::map<std::string, int>& counts;
  Member first, second{Settings{.memory = 0}, 2};
  Row row = first.store["k"];
  std::string content;
  std::vector<Producer> requests{Producer()};  // by id, which is never 0
  std::map<std::string, std::int64_t> next;
};

}  // namespace

TEST_CASE("a change of a stream gets the verdict that the protocol prescribes") {
  using enum StreamVerdict;
  const auto verdict = [](const StreamsPtr& all, const StreamChange& change) {
    const StreamVerdict found = judge_stream_change(all, change, start);
    CHECK(Streams::with(all, {&change, 1}, start).has_value() == (found == applies));
    return found;
  };
  const StreamChange closing = append("", {.type = "any/type", .closes = true});
  const auto open =
      after({creation(), append("x", {.seq = "10"}), produced("pp", 2, 0), produced("pp", 2, 1)});
  const auto ended = after({closing}, open);
  int number = 0;
  const auto row = [&](const StreamChange& change, StreamVerdict if_open, StreamVerdict if_closed) {
    ++number;
    CAPTURE(number);
    CHECK(verdict(open, change) == if_open);
    CHECK(verdict(ended, change) == if_closed);
    CHECK(verdict(nullptr, change) == (change.kind == Kind::create ? applies : missing));
  };
  row(creation({.type = "TEXT/plain; charset=utf-8"}), repeated, differs);
  row(creation({.closes = true}), differs, repeated);
  row(creation({.type = "text/html"}), differs, differs);
  row(creation({.lifetime = 1h}), differs, differs);
  row(creation({.expires = start + 1h}), differs, differs);
  row(creation({.name = "b"}), applies, applies);
  row(append("x", {.name = "b"}), missing, missing);
  row(append("x", {.type = "text/html"}), differs, closed);
  row(append("x", {.length_max = 4}), applies, closed);
  row(append("xx", {.length_max = 4}), too_long, closed);
  row(append("x", {.seq = "10"}), stale_seq, closed);
  row(append("x", {.seq = "099"}), stale_seq, closed);
  row(append("x", {.seq = "2"}), applies, closed);
  row(closing, applies, repeated);
  row(produced("pp", 2, 0), repeated, repeated);
  row(produced("pp", 2, 1), repeated, repeated);
  row(produced("pp", 2, 2), applies, closed);
  row(produced("pp", 2, 3), gap, closed);
  row(produced("pp", 1, 0), stale_epoch, closed);
  row(produced("pp", 3, 0), applies, closed);
  row(produced("pp", 3, 1), bad_epoch, closed);
  row(produced("p", 1, 0), applies, closed);
  row(produced("p", 1, 1), gap, closed);
  row({.kind = Kind::renew}, applies, applies);
  row({.kind = Kind::remove}, applies, applies);
}

TEST_CASE("a stream lasts for its lifetime after each use, and its name is free afterwards") {
  const auto created = after({creation({.lifetime = 100s}), append("old")});
  CHECK_FALSE(created->streams[0]->needs_renewal(start + 10s));
  CHECK(created->streams[0]->needs_renewal(start + 11s));
  CHECK(find_stream(created, "", start + 100s));
  CHECK_FALSE(find_stream(created, "", start + 110s));
  CHECK(after({{.kind = Kind::renew}}, created, start + 50s)->expires == start + 160s);
  CHECK(after({creation({.expires = start + 1s}), append("x")})->expires == start + 1s);
  const auto again = after({creation(), append("new")}, created, start + 110s);
  CHECK(again->streams.size() == 1);
  CHECK(in_memory(again) == "new");
}

TEST_CASE("the streams of a key, their producers and their unstored bytes are limited") {
  std::vector<StreamPtr> many;
  for (int i = 0; i < limits::key_streams; ++i)
    many.push_back(
        std::make_shared<const Stream>(Stream{.name = std::to_string(100'000 + i), .expires = start + 1s}));
  CHECK(judge_stream_change(Streams::make(many), creation(), start) == StreamVerdict::too_many);
  CHECK(judge_stream_change(Streams::make(many), creation(), start + 1s) == StreamVerdict::applies);

  const auto empty = after({creation(), produced("idle", 0, 0)});
  auto all = empty;
  for (int i = 0; i < 200; ++i)
    all = after({produced("active", 0, i), produced(std::string(200, 'p') + std::to_string(i), 0, 0)}, all);
  CHECK(all->streams[0]->producers.size() <= limits::stream_producers_bytes);
  CHECK_FALSE(all->streams[0]->producer("idle").has_value());

  all = after({append(std::string(limits::streams_unstored_bytes, 'x'))}, empty);
  CHECK(judge_stream_change(trimmed(all, empty), append("x"), start) == StreamVerdict::busy);
  CHECK(judge_stream_change(trimmed(all, all), append("x"), start) == StreamVerdict::applies);
}

TEST_CASE("two owners never fork a stream, and each confirmed append is in it once") {
  std::map<std::string, int> counts;
  for (std::uint64_t seed = 0; seed < 40; ++seed) {
    CAPTURE(seed);
    Rivals world(seed, counts);
    bool is_first = true;
    for (int step = 0; step < 400; ++step) {
      if (world.rng.chance(1, seed % 2 == 0 ? 4 : 100)) is_first = !is_first;
      world.step(is_first ? world.first : world.second);
    }
    std::map<char, int> next;
    const std::string& content = world.content;
    for (auto at = content.find('<'); at != content.npos; at = content.find('<', at + 1)) {
      const int expected = next[content[at + 1]]++;
      REQUIRE(std::stoi(content.substr(at + 2, 5)) == expected);
    }
  }
  for (const char* what :
       {"confirmed", "repeated", "refused", "reply lost", "write lost", "trimmed", "evicted"}) {
    CAPTURE(what);
    CHECK(counts[what] >= 5);
  }
}

TEST_CASE("a watch ends when a change of its stream is stored, and keeps no row in memory") {
  for (const Change& change :
       {Change{.operations = stream_ops({append("x")})},
        Change{.operations = stream_ops({append("", {.closes = true})})},
        Change{.operations = stream_ops({{.kind = Kind::remove}, creation({.id = 1})})},
        Change{.value = ValuePtr(), .erases = true}}) {
    Owner owner({.memory = 0});
    owner.watch("k", "", {7});
    owner.watch("k", "", {8});
    owner.watch("l", "", {9});
    owner.table.end("k", {8}, owner.now);
    owner.call(1, {.operations = stream_ops({append("x", {.name = "other"}), {.kind = Kind::renew}})});
    CHECK(owner.flush() == "1 stored");
    CHECK(owner.table.find("k") == nullptr);
    owner.call(2, change);
    owner.reach_store(owner.take());
    owner.table.write_failed(owner.now);
    CHECK(owner.events().empty());
    CHECK(owner.flush() == "2 stored, 7 stored");
  }
}

TEST_CASE("a watch ends when another member has changed the stream, or holds the key") {
  Owner owner;
  owner.open(1);
  owner.watch("k", "", {7});
  owner.watch("k", "other", {8});
  Row& row = owner.store["k"];
  row.version = row.version.next(owner.rng);
  row.parts.set(after({append("x")}, streams_in(row.parts)));
  ++owner.ownership;
  REQUIRE(owner.begin(2) == Begun::waits);
  owner.read();
  CHECK(owner.events() == "2 runs, 7 stored");
  owner.table.use_pin("k", owner.now.steady, [&](ownership::Pin& stay) { stay.hint("b", owner.now.steady); });
  CHECK(owner.events() == "8 stored");
}

TEST_CASE("a turn's appends follow those of others, or are refused together with its other changes") {
  const bool closes = GENERATE(false, true);
  Owner owner;
  owner.open(1);
  const std::array<PartType*, 1> types{&owner.type};
  Transaction turn;
  const auto add = [&](const StreamChange& change) {
    turn.refresh(owner.table.find("k")->row, start, types);
    REQUIRE(turn.add([&](const StateSnapshot&) { return Change{.operations = stream_ops({change})}; }, {},
                     start, types));
  };
  add(creation({.name = "new"}));
  add(append("a"));
  owner.call(2, {.operations = stream_ops({append("b", {.closes = closes})})});
  add(append("c"));
  CHECK(in_memory(streams_in(turn.snapshot.parts)) == (closes ? "ac" : "bac"));
  Change response{.value = Value::make("v")};
  keys::merge(response, turn.change.value());
  CHECK(owner.commit(1, response) == (closes ? Committed::changed : Committed::waits));
  owner.flush();
  const Row& row = owner.store["k"];
  CHECK(in_memory(streams_in(row.parts)) == (closes ? "b" : "bac"));
  CHECK(!row.value == closes);
  CHECK(!find_stream(streams_in(row.parts), "new") == closes);
}

TEST_CASE("the appends of a turn are limited in number and size") {
  StreamsType type;
  const std::array<PartType*, 1> types{&type};
  for (const Changes& most : {Changes(limits::turn_appends, append("x")),
                              Changes{append(std::string(limits::turn_append_bytes, 'x'))}}) {
    Transaction turn;
    turn.snapshot.parts.set(after({creation()}));
    REQUIRE(turn.add([&](const StateSnapshot&) { return Change{.operations = stream_ops(most)}; }, {}, start,
                     types));
    CHECK_FALSE(turn.add([](const StateSnapshot&) { return Change{.operations = stream_ops({append("y")})}; },
                         {}, start, types));
    CHECK(turn.change->operations.of<StreamChange>().size() == most.size());
    CHECK(in_memory(streams_in(turn.snapshot.parts)).back() == 'x');
  }
}

TEST_CASE("streams outlast their key's value, and no running request brings one back after an erasure") {
  Owner owner;
  owner.call(1, {.value = ValuePtr()});
  owner.flush();
  CHECK(streams_of(streams_in(owner.store["k"].parts)).size() == 2);
  owner.open(2);
  owner.call(3, {.value = ValuePtr(), .erases = true});
  CHECK(owner.commit(2, {.operations = stream_ops({creation()})}) == Committed::changed);
  const Write write = owner.take().at(0);
  CHECK(streams_of(streams_in(write.row.parts)).empty());
  CHECK(streams_of(streams_in(write.had)).size() == 2);
}

}  // namespace ringside::stream_test
