// The clients, handlers and checks of items. Each story has a key of its own.
//
// A turn that changes items also writes the key's value, which is the id of its run (history.hpp). So the value that a
// turn is given says exactly which items it must see, and the stored value says which items the store must have.
//
// A change from outside a turn, called a *batch* here, doesn't write the value. One client sends them one after the
// other, and each puts its number into reserved_item, from which a turn learns how many of them precede it.
#include <algorithm>
#include <array>
#include <set>

#include "daemon/items/limits.hpp"
#include "tests/simulator/app.hpp"
#include "tests/simulator/clients.hpp"
#include "tests/simulator/items/model.hpp"

namespace ringside::simulator {
namespace {

class ItemWork final : public FeatureWork {
 public:
  using FeatureWork::FeatureWork;

  void begin_load() override {
    if (!plan_.has(Work::items)) return;
    begin(Plan::load_begins, &ItemWork::share, 8s);  // these two outlast several owners
    begin(Plan::load_begins, &ItemWork::change_alone, 5s);
    for (const auto story : {&ItemWork::share, &ItemWork::share, &ItemWork::change_alone, &ItemWork::race})
      begin(between(rng_, Plan::load_begins, Plan::load_ends), story, 2ms);
  }

  void meet(const Fault& fault) override {
    if (!plan_.has(Work::items)) return;
    const auto pause = std::array<Duration, 3>{5ms, 100ms, 1s}[rng_.below(3)];
    const auto story = std::array{&ItemWork::share, &ItemWork::share, &ItemWork::change_alone,
                                  &ItemWork::race}[rng_.below(4)];
    begin(fault.at - between(rng_, 0s, 2 * pause), story, pause);
  }

  [[nodiscard]] std::string erased_target(const std::string& key) const override {
    return plan_.has(Work::items) ? "/v1/items/" + key + "/secret" : "";
  }

  void check_after_stop() override {
    for (const auto& [key, collection] : collections_) check_store(collection);
    for (const auto& [run, violation] : misreads_)
      if (had_turn(history_.run(run))) history_.violations.push_back(violation);
  }

 private:
  // The items after a turn.
  struct Moment {
    ItemMap items{};
    std::size_t batches = 0;  // how many precede the turn
  };
  struct Collection {
    std::string key;
    Duration pause;    // the longest between two requests of a client
    std::size_t bulk;  // see draw_item_changes()
    bool has_turns = false, has_batches = false;
    std::map<Id, Moment> after{{0, {}}};  // by run
    std::vector<ItemChanges> batches{};
    std::size_t confirmed = 0;  // all batches, or all but the last
  };
  using Story = void (ItemWork::*)(const std::string& key, Duration pause);

  void begin(Time at, Story story, Duration pause) {
    clients_.begin_at(at, 1, [=, this](Clients&, const std::string& key) { (this->*story)(key, pause); });
  }

  Collection& add_collection(const std::string& key, Duration pause, std::size_t bulk) {
    return collections_.emplace(key, Collection{key, pause, bulk}).first->second;
  }

  // Starts a client that takes up to `count` steps, for as long as they return true.
  void repeat(const Collection& collection, int count, std::function<bool()> step) {
    clients_.start([this, &collection, count, step = std::move(step)] {
      for (int i = 0; i < count && now() < Plan::load_ends && step(); ++i)
        sleep(between(rng_, 0s, collection.pause));
    });
  }

  // --- stories

  // Several clients use one key. With short pauses, a turn begins while the commits of earlier ones are in flight.
  void share(const std::string& key, Duration pause) {
    Collection& collection =
        add_collection(key, pause, rng_.chance(1, 6) ? limits::item_commit_deletes + 100 : 0);
    collection.has_turns = true;
    collection.has_batches = rng_.chance(1, 2);
    for (int i = 0; i < 3; ++i)
      repeat(collection, 7, [this, &collection] { return request_turn(collection); });
    repeat(collection, 12, [this, &collection] { return read_outside(collection); });
    if (collection.has_batches) repeat(collection, 7, [this, &collection] { return send_batch(collection); });
  }

  // The key has no value. Its largest ranges need several steps to be purged.
  void change_alone(const std::string& key, Duration pause) {
    const std::size_t bulk =
        limits::item_commit_deletes + 100 + (rng_.chance(1, 10) ? limits::item_statement_rows : 0);
    Collection& collection = add_collection(key, pause, rng_.chance(1, 2) ? bulk : 0);
    repeat(collection, 12, [this, &collection] {
      return rng_.chance(1, 6)   ? erase(collection)
             : rng_.chance(1, 5) ? nest_turns(collection)
                                 : send_batch(collection);
    });
    repeat(collection, 20, [this, &collection] { return read_outside(collection); });
  }

  // Concurrent GETs each add their operation's id to one item. They leave the value alone, so only the items' own
  // version can reveal their conflicts.
  void race(const std::string& key, Duration pause) {
    const std::string path = "/v1/items/" + key + "/list";
    const auto add_own_id = [=, this](Handler& handler) {
      const Call& read = handler.call({.key = key, .may_fail = true}, {"GET", path});
      if (read.has_failed()) return false;
      const std::string list = (read.response.is_success() ? read.response.body : ";") +
                               std::to_string(history_.run(handler.run()).operation) + ";";
      return handler.joins({"PUT", path, {}, list});
    };
    for (int i = 0; i < 4; ++i, sleep(between(rng_, 0s, pause)))
      clients_.start([=, this] {
        const Operation& get =
            history_.add({Operation::Kind::get,
                          key,
                          {.takes = 40ms, .writes = Script::Writes::nothing, .further_calls = add_own_id}});
        if (!route(get).response.is_success()) return;
        sleep(1s);
        if (stored_items(key)["list"].find(";" + std::to_string(get.id) + ";") == std::string::npos)
          clients_.report("lost_write", key,
                          "the item lacks what GET " + std::to_string(get.id) + " has added");
      });
  }

  // --- turns

  // A GET is run again after a conflict, but only a few times, and it can have a conflict at each new owner.
  const Call& route(const Operation& operation) {
    Call& call = clients_.route(operation);
    if (call.response.is_success()) served_.insert(operation.id);
    call.may_fail = operation.kind == Operation::Kind::get &&
                    call.response.field("ringside-error") == "state_changed" &&
                    history_.has_move(call.span) && runs_of(operation.id) > 2;
    return call;
  }

  [[nodiscard]] std::ptrdiff_t runs_of(Id operation) const {
    return std::ranges::count(history_.runs, operation, &Run::operation);
  }

  bool request_turn(Collection& collection) {
    using enum Script::Writes;
    const bool is_get = rng_.chance(1, 3), writes = !is_get || rng_.chance(1, 3);
    const auto handle_turn = [this, &collection, confirmed = collection.confirmed](Handler& handler) {
      return play_turn(collection, handler, confirmed);
    };
    const Script script{.takes = rng_.chance(1, 2) ? 0s : between(rng_, 0s, collection.pause / 8),
                        .writes = !writes             ? nothing
                                  : rng_.chance(1, 5) ? by_call
                                                      : by_header,
                        .status = writes && rng_.chance(1, 6) ? 500 : 200,
                        .further_calls = handle_turn};
    const Call& call =
        route(history_.add({is_get ? Operation::Kind::get : Operation::Kind::post, collection.key, script}));
    if (!writes && !call.response.is_success() && !call.may_fail && !history_.has_failure(call.span))
      clients_.report("request_failed", call.key, call.request + " was not run again after a conflict");
    return true;
  }

  // Returns whether all calls have worked. `confirmed` counts the batches before the client's request.
  bool play_turn(Collection& collection, Handler& handler, std::size_t confirmed) {
    const Run& run = history_.run(handler.run());
    const Operation& operation = history_.operation(run.operation);
    const bool writes = operation.script.writes != Script::Writes::nothing;
    const Call about{.key = collection.key, .may_fail = operation.kind == Operation::Kind::get};
    if (!collection.after.contains(run.saw)) return false;  // check_history() reports such a value
    Moment moment = collection.after.at(run.saw);

    if (collection.has_batches) {
      const Call& read = handler.call(about, {"GET", "/v1/items/" + collection.key + "/" + reserved_item});
      if (read.has_failed()) return false;
      const std::size_t batches = id_in(read.response.body);
      if (batches < moment.batches || batches > collection.batches.size()) note_misread(run, read);
      if (batches < confirmed && !history_.has_failure({operation.began, now()}))
        clients_.report("outdated_read", collection.key, read.request + " has missed a change from outside");
      while (moment.batches < std::min(batches, collection.batches.size()))
        apply_changes(moment.items, collection.batches[moment.batches++]);
    }

    for (auto left = rng_.below(4); left > 0; --left) {
      if (writes && rng_.chance(1, 3)) {
        const ItemChanges changes = draw_item_changes(rng_, "call" + std::to_string(run.id), collection.bulk);
        if (!handler.joins(call_for(collection.key, changes))) return false;
        apply_changes(moment.items, changes);
        continue;
      }
      ItemRead read = draw_item_read(rng_);
      for (std::string target = read.target(collection.key); !target.empty();) {
        const Call& call = handler.call(about, {"GET", target});
        if (call.has_failed()) return false;
        if (!read.is_answered_by(call.response, moment.items)) note_misread(run, call);
        target = rng_.chance(1, 2) ? read.advance(call.response) : "";
      }
    }
    if (!writes) return true;

    if (rng_.chance(2, 3)) {
      ItemChanges changes = draw_item_changes(rng_, "effect" + std::to_string(run.id), 0);
      for (const ItemChange& change : changes) handler.add_effect(change.as_effect());
      apply_changes(moment.items, changes);
    }
    collection.after[run.id] = std::move(moment);
    return true;
  }

  void note_misread(const Run& run, const Call& read) {
    misreads_.emplace(run.id, Violation{"wrong_items", read.key, now(),
                                        "run " + std::to_string(run.id) + " has the value " +
                                            std::to_string(run.saw) + ", but " + describe_read(read)});
  }

  static std::string describe_read(const Call& read) {
    return read.request + " at " + read.entry + " gives " + read.response.outcome() + " " +
           read.response.body.substr(0, 300);
  }

  // A failure can end a turn while its handler still runs, whose reads are then served like anybody's.
  bool had_turn(const Run& run) {
    if (!history_.has_failure(run.span)) return true;
    if (served_.contains(run.operation) && runs_of(run.operation) == 1) return true;
    Id id = stored_run(history_.operation(run.operation).key);
    while (id > run.id) id = history_.run(id).saw;
    return id == run.id;
  }

  // --- calls from outside turns

  const ItemChanges& add_batch(Collection& collection, std::size_t bulk) {
    const std::string number = std::to_string(collection.batches.size() + 1);
    ItemChanges changes = draw_item_changes(rng_, "batch" + number, bulk);
    if (collection.has_turns) changes.push_back({ItemChange::Kind::put, reserved_item, number});
    return collection.batches.emplace_back(std::move(changes));
  }

  // The next three return false if the result is unknown, because a later batch could then overtake this one.
  bool send_batch(Collection& collection) {
    HttpMessage request = call_for(collection.key, add_batch(collection, collection.bulk));
    if (rng_.chance(1, 2)) return settle(collection, clients_.call({collection.key}, request));
    request.fields["idempotency-key"] = std::to_string(history_.calls.size());
    return settle(collection, clients_.insist({collection.key}, request));
  }

  // Makes two batches with turns that write no value. A handler calls its own key, whose handler makes the first.
  // The outer one must then see that batch, and still be able to make the second.
  bool nest_turns(Collection& collection) {
    const auto reads = [this, &collection](Handler& handler) {
      const ItemRead read = draw_item_read(rng_);
      const Call& call = handler.call({collection.key}, {"GET", read.target(collection.key)});
      if (call.has_failed()) return false;
      if (!read.is_answered_by(call.response, states_since(collection, 0, collection.confirmed).front()))
        note_misread(history_.run(handler.run()), call);
      return true;
    };
    const auto add_effects = [this, &collection](Handler& handler) {
      for (const ItemChange& change : add_batch(collection, 0)) handler.add_effect(change.as_effect());
      return true;
    };
    const auto handle_outer = [=, this, &collection](Handler& handler) {
      if (!reads(handler)) return false;
      const Id inner = history_
                           .add({.kind = Operation::Kind::post,
                                 .key = collection.key,
                                 .script = {.writes = Script::Writes::nothing, .further_calls = add_effects},
                                 .parent = handler.run(),
                                 .has_turn = false})
                           .id;
      const std::string target = "/v1/route/" + collection.key + "/" + std::to_string(inner);
      if (!handler.call({collection.key, inner}, {"POST", target}).response.is_success()) return false;
      ++collection.confirmed;
      return reads(handler) && add_effects(handler);
    };
    const Call& call =
        route(history_.add({Operation::Kind::post,
                            collection.key,
                            {.writes = Script::Writes::nothing, .further_calls = handle_outer}}));
    return call.response.is_success() && settle(collection, call);
  }

  bool erase(Collection& collection) {
    collection.batches.push_back({{ItemChange::Kind::remove_range}});
    const Call& erasure =
        clients_.call({collection.key}, {"POST", "/v1/state/" + collection.key + "?erase=true"});
    if (erasure.response.is_success() &&
        !cluster_.stored_pairs("SELECT name, content FROM ringside_items", collection.key).empty())
      clients_.report("erased_items_stay", collection.key,
                      "the store has rows although the erasure has succeeded");
    return settle(collection, erasure);
  }

  static bool settle(Collection& collection, const Call& batch) {
    if (batch.response.is_success())
      ++collection.confirmed;
    else if (batch.had_no_effect())
      collection.batches.pop_back();
    return collection.confirmed == collection.batches.size();
  }

  // Each response must show what the store has had at some time during its call.
  bool read_outside(const Collection& collection) {
    ItemRead read = draw_item_read(rng_);
    for (std::string target = read.target(collection.key); !target.empty();) {
      const Id first = stored_run(collection.key);
      const std::size_t confirmed = collection.confirmed;
      const Call& call = clients_.call({collection.key}, {"GET", target});
      if (call.has_failed()) break;
      const std::vector<ItemMap> states = states_since(collection, first, confirmed);
      const bool has_changed = states.size() > 1;
      const auto fits = [&](const ItemMap& items) {
        return read.is_answered_by(call.response, items, has_changed);
      };
      // A read that has to go through more rows than one statement returns may span commits.
      if (std::ranges::none_of(states, fits) &&
          !(has_changed && collection.bulk > limits::item_statement_rows))
        clients_.report("wrong_items", collection.key, describe_read(call));
      target = rng_.chance(1, 2) ? read.advance(call.response) : "";
    }
    return true;
  }

  // --- the store

  Id stored_run(const std::string& key) { return id_in(cluster_.stored_value(key)); }
  ItemMap stored_items(const std::string& key) {
    return cluster_.stored_pairs("SELECT name, content FROM ringside_key_items", key);
  }

  // The states that the store may have had since it had the value `first` and at least `confirmed` batches.
  std::vector<ItemMap> states_since(const Collection& collection, Id first, std::size_t confirmed) {
    std::vector<ItemMap> states;
    std::size_t most = collection.batches.size();
    for (Id id = stored_run(collection.key); collection.after.contains(id); id = history_.run(id).saw) {
      Moment moment = collection.after.at(id);
      const std::size_t last = std::exchange(most, moment.batches);
      for (;; apply_changes(moment.items, collection.batches.at(moment.batches++))) {
        if (moment.batches >= confirmed) states.push_back(moment.items);
        if (moment.batches >= std::min(last, collection.batches.size())) break;
      }
      if (id <= first) break;
    }
    return states;
  }

  void check_store(const Collection& collection) {
    const auto states = states_since(collection, stored_run(collection.key), collection.confirmed);
    if (std::ranges::count(states, stored_items(collection.key)) == 0)
      history_.violations.push_back({"wrong_items", collection.key, Plan::load_ends,
                                     "the store's items are not those of its committed changes"});
  }

  std::map<std::string, Collection> collections_;  // by key
  std::map<Id, Violation> misreads_;               // the first wrong read of each run
  std::set<Id> served_;                            // the operations whose clients have seen them succeed
};

[[maybe_unused]] const bool has_items = add_feature(Work::items, {start_work<ItemWork>, {}});

}  // namespace
}  // namespace ringside::simulator
