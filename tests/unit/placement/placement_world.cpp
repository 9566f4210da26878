#include "tests/unit/placement/placement_world.hpp"

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <sstream>

#include "daemon/forward/routing.hpp"
#include "daemon/keys/loads.hpp"
#include "daemon/keys/placement.hpp"
#include "daemon/keys/table.hpp"
#include "daemon/sim/event_queue.hpp"

namespace ringside::placement_world {
namespace {

using namespace std::chrono_literals;
using forward::Outcome;
using keys::DueEnd;
using keys::StayUse;
using Rule = keys::Place::Rule;

constexpr std::size_t members_max = 5;
constexpr std::array<std::string_view, members_max> names{"m0", "m1", "m2", "m3",
                                                          "m4"};  // also the addresses
constexpr auto request_time = 30s, alarm_lateness_max = 30s;
constexpr int gossip_ms = 400;  // longest delay of a join or a drain; far below limits::holders_ask_time
constexpr int events_max = 200'000;

// In the order in which a member passes them. `leaving`: out of the ring, but it serves the keys that it holds.
enum class Status : std::uint8_t { unknown, alive, leaving, gone };
constexpr std::array status_names{"unknown", "alive", "leaving", "gone"};
using Statuses = std::array<Status, members_max>;

bool serves(Status status) {
  return status == Status::alive || status == Status::leaving;
}

std::size_t index_of(std::string_view name) {
  return static_cast<std::size_t>(name[1] - '0');
}

// All runs share the 32 possible rings, because building them would take most of the time.
const ring::SnapshotPtr& ring_of(const Statuses& statuses) {
  static const auto rings = [] {
    std::vector<ring::SnapshotPtr> all{ring::build({}, 100, 1)};
    for (std::size_t set = 1; set < 1U << members_max; ++set) {
      std::vector<ring::Server> servers;
      for (std::size_t i = 0; i < members_max; ++i)
        if ((set >> i & 1U) != 0) servers.push_back({std::string(names[i]), std::string(names[i])});
      all.push_back(ring::change(*all.back(), std::move(servers), set + 1));
    }
    return all;
  }();
  std::size_t set = 0;
  for (std::size_t i = 0; i < members_max; ++i) set |= std::size_t{statuses[i] == Status::alive} << i;
  return rings[set];
}

enum class KeyKind : std::uint8_t { stays, state, actor, learned };
constexpr std::array key_kinds{KeyKind::stays, KeyKind::stays, KeyKind::state, KeyKind::actor};

struct Key {
  struct Presence {  // the simulator's own record of a stay
    int open = 0;
    Instant since{}, until{};
  };

  std::size_t index = 0;
  std::string name;
  std::uint32_t hash = 0;
  KeyKind kind{};
  Millis idle = limits::stay_idle;               // of its route
  bool is_made = false, is_named = false;        // of a learned key: an app has made it; a client knows it
  std::array<bool, members_max> was_accepted{};  // by each member's app, at any time
  keys::Row row;                                 // in the store
  std::array<Presence, members_max> stays{};
  // [a][b]: a has got a claim or a response of the holder b, and no refusal from it since
  std::array<std::array<bool, members_max>, members_max> heard{};

  [[nodiscard]] bool is(KeyKind wanted) const { return kind == wanted; }
};

std::string_view owner_in(const ring::Snapshot& ring, std::uint32_t hash) {
  const auto id = ring.owner_of(hash);
  return id ? std::string_view(ring.server(*id).address) : std::string_view();
}

// `stream` is a request with `stay` that takes no turn. `visit` is also the kind of an actor call, and `alarm`
// that of a reminder.
enum class Kind : std::uint8_t { stay, stream, visit, state_read, state_write, alarm };
constexpr std::array kind_names{"stay", "stream", "visit", "state read", "state write", "alarm"};

// A request, as it is at every member that it passes.
struct Request {
  Key* key;
  Kind kind;
  Duration length{};  // in the app
  WallTime alarm{};   // Kind::alarm: its time. Otherwise the alarm that the request sets; the epoch: none
  std::string_view looked_up{};  // the member that a lookup has just named
  std::size_t number = 0;
  std::uint64_t agreement = 0;  // World::agreement() when it began
  Instant deadline{};
  bool is_refused = false;  // by the app, without a change

  [[nodiscard]] bool stays() const { return kind == Kind::stay || kind == Kind::stream; }
  [[nodiscard]] bool of_state() const { return kind == Kind::state_read || kind == Kind::state_write; }
};

struct Reply {
  // `refused` and `broken` are failures of the connection.
  enum Code : std::uint8_t { served, conflict, not_owner, stale, failed, refused, broken } code;
  std::string_view by;  // Ringside-Served-By
};
constexpr std::array reply_names{"served", "conflict", "not_owner", "stale", "failed", "refused", "broken"};
using OnReply = std::function<void(Reply)>;

struct Hop {
  int count = 0;
  bool to_holder = false;  // Ringside-Stay: held
  struct Offer {
    bool has_bound;
    std::uint32_t ring;
  };
  std::optional<Offer> offer{};
};

struct Round {
  struct Member {
    std::size_t index;
    bool asked = false, answered = false;
    std::vector<std::string> in_use{};
  };

  std::uint64_t ring_version;
  Instant began, until, in_use_until;
  std::vector<Member> members{};
  std::vector<keys::HeldBy> held{};
  bool applied = false;
};

struct Exchange;

struct Node {
  Node(std::size_t number, std::uint64_t seed) : index(number), name(names[number]), table({}, store, seed) {}

  const std::size_t index;
  const std::string_view name;
  bool has_type = false;  // of the actor
  Instant started{};      // also its incarnation

  // --- the view
  Statuses known{};
  ring::SnapshotPtr ring;
  std::uint64_t ring_version = 0;
  std::vector<ring::SnapshotPtr> holder_rings{nullptr};
  std::array<std::int64_t, key_kinds.size()> tenures{};

  // --- the key service and the store's threads
  keys::StoreStatus store;
  keys::Table table;
  bool is_touched = false, has_stays = false, reads = false, writes = false;
  Instant armed = never;

  // --- the query of holders
  std::shared_ptr<Round> round;
  Instant pause = never, again = never;

  std::vector<Exchange*> open;
};

// A request at one member.
struct Exchange {
  enum class State : std::uint8_t { awaits_owner, at_peer, awaits_key, runs, awaits_store, over };

  Node& node;
  Request request;
  Hop hop;
  OnReply on_reply;
  forward::Routing routing;
  State state = State::awaits_owner;
  std::uint64_t step = 0;  // a timer of an earlier step is void
  std::optional<StayUse> stay{};
  std::optional<Millis> idle{};  // for Stay::leave()
  keys::AccessId access{};
  Instant asked{};                     // when the last attempt was sent to a holder
  std::string_view granted{};          // the member to which the attempt in flight is a grant
  std::vector<std::string> refused{};  // the members that have refused a grant

  // --- for the invariants
  bool is_in_stay = false, has_lost = false;
};
using State = Exchange::State;

class World {
 public:
  World(std::uint64_t seed, const Options& options) : options_(options), rng_(seed) {}

  Played play() {
    set_up();
    for (int events = 0; played_.violation.empty() && queue_.next() != never; ++events) {
      if (events == events_max) violate("the cluster does not come to rest");
      now_ = queue_.next();
      queue_.pop()();
      for (Node& node : nodes_)
        if (std::exchange(node.is_touched, false) && is_up(node)) serve_table(node);
      if (is_confused_ && agreement() != 0) is_confused_ = false;
    }
    check_end();
    return std::move(played_);
  }

 private:
  // --- time and records

  [[nodiscard]] Now now() const {
    return {now_, WallTime(std::chrono::duration_cast<Millis>(now_.time_since_epoch()))};
  }
  Millis between(int from, int to) {
    return Millis(from + static_cast<int>(rng_.below(static_cast<std::uint64_t>(to - from + 1))));
  }
  Millis latency() { return rng_.chance(1, 10) ? between(5, 60) : between(1, 4); }
  void after(Duration delay, sim::EventQueue::Action action) { queue_.plan(now_ + delay, std::move(action)); }
  // The action is dropped if the node's process has ended by then.
  void after(Duration delay, Node& node, auto action) {
    after(delay, [this, &node, action = std::move(action)] {
      if (is_up(node)) action();
    });
  }

  static std::string text(const auto&... parts) {
    std::ostringstream out;
    (out << ... << parts);
    return out.str();
  }
  void note(const auto&... parts) {
    if (options_.is_traced) played_.trace.push_back(text((now_ - start_) / 1ms, " ms: ", parts...));
  }
  void note_at(const Exchange& x, const auto&... parts) {
    note(x.node.name, " #", x.request.number, " (", kind_names[static_cast<std::size_t>(x.request.kind)], " ",
         x.request.key->name, ") ", parts...);
  }
  void violate(const auto&... parts) {
    if (played_.violation.empty()) played_.violation = text(parts...);
  }
  void reach(Situation situation) { ++played_.situations[static_cast<std::size_t>(situation)]; }

  // --- the scenario

  // Most requests are close to a change of the members. The pauses between changes are around limits::stay_idle.
  void set_up() {
    for (std::size_t i = 0; i < keys_.size(); ++i) {
      Key& key = keys_[i];
      key.index = i;
      key.kind = options_.has_offers && key_kinds[i] == KeyKind::state ? KeyKind::learned : key_kinds[i];
      if (options_.has_offers && rng_.chance(1, 3)) key.idle = {};
      key.name = std::array{"game", "cart", "actor", "task"}[static_cast<std::size_t>(key.kind)] +
                 std::to_string(rng_.below(1000) * keys_.size() + i);
      key.hash = ring::fingerprint32(key.name);
    }
    for (std::size_t i = 0; i < members_max; ++i)
      nodes_.emplace_back(i, rng_.next()).has_type = rng_.chance(3, 5);
    for (Node& node : nodes_) node.has_stays = options_.has_offers;
    started_ = 2 + rng_.below(3);
    std::fill_n(truth_.begin(), started_, Status::alive);
    for (std::size_t i = 0; i < started_; ++i) {
      Node& node = nodes_[i];
      node.known = truth_;
      build_ring(node);
      node.holder_rings = {node.ring};
    }
    for (const Node& node : nodes_) note(node.name, node.has_type ? " has" : " lacks", " the actor's type");

    Duration at = 5s;
    for (int episode = 0; episode < 2; ++episode) {
      Key& busy = keys_[rng_.below(keys_.size())];
      const auto plan_request = [&](Millis offset) {
        Key& key = rng_.chance(1, 2) ? busy : keys_[rng_.below(keys_.size())];
        after(at + offset, [this, &key] { send_any(key); });
        for (int i = 0; i < 3 && options_.has_offers && rng_.chance(1, 3); ++i)
          after(at + offset + between(0, 10), [this, &key] { send_any(key); });
      };
      after(at, [this] { change_members(); });
      if (rng_.chance(1, 2)) after(at + between(0, 1500), [this] { change_members(); });
      for (int i = 0; i < 3; ++i) plan_request(between(-4000, 0));
      for (int i = 0; i < 5; ++i) plan_request(between(-50, gossip_ms + 100));
      for (int i = 0; i < 2; ++i) plan_request(between(gossip_ms, 7000));
      for (int i = 0; i < 2; ++i) plan_request(between(7000, 90'000));
      at += between(2000, 80'000);
    }
    polls_until_ = now_ + at + 200s;
    poll_alarms();
  }

  Node& any_node() {
    for (;;)
      if (Node& node = nodes_[rng_.below(started_)]; is_up(node)) return node;
  }

  void send_any(Key& key) {
    if (key.is(KeyKind::learned) && !key.is_named) return make_key(any_node(), key);
    Request request{&key, Kind::visit, rng_.chance(1, 4) ? between(200, 3000) : between(1, 40)};
    const auto choice = rng_.below(10);
    if (choice < 6 && (key.is(KeyKind::stays) || key.is(KeyKind::learned)))
      request.kind = choice == 0 && key.is(KeyKind::stays) ? Kind::stream : Kind::stay;
    if (choice >= 8) request.kind = rng_.chance(1, 4) ? Kind::state_read : Kind::state_write;
    if (request.kind == Kind::stream) request.length = between(10'000, 100'000);
    if (request.of_state()) request.length = {};
    if (request.kind == Kind::state_write || (request.kind == Kind::stay && rng_.chance(1, 5)))
      request.alarm = now().wall + (rng_.chance(1, 2) ? between(1, 4000) : between(4000, 80'000));
    request.is_refused =
        options_.has_offers && request.kind == Kind::stay && request.alarm == WallTime{} && rng_.chance(1, 3);
    if (request.kind != Kind::state_read && agreement() != 0 &&
        (!options_.has_offers || key.is(KeyKind::actor))) {
      request.looked_up = place_of(nodes_[index_of(true_owner(key))], key).member.name;
      note("a lookup of ", key.name, " at its owner ", true_owner(key), " names ", request.looked_up);
      if (!key.is(KeyKind::actor)) check_named(key, nodes_[index_of(request.looked_up)]);
    }
    enter(any_node(), request, [](Reply) {});
  }

  // --- membership: gossip is a delay for each member

  [[nodiscard]] bool is_up(const Node& node) const { return serves(truth_[node.index]); }
  [[nodiscard]] std::string_view true_owner(const Key& key) const {
    return owner_in(*ring_of(truth_), key.hash);
  }

  // One member that all others know always remains, so no ring is empty.
  void change_members() {
    Node& node = any_node();
    const auto is_known = [this](const Node& each) { return now_ - each.started > 2 * Millis(gossip_ms); };
    const bool may_go = is_known(node) && std::ranges::any_of(nodes_, [&](const Node& other) {
                          return &other != &node && truth_[other.index] == Status::alive && is_known(other);
                        });
    if (started_ < members_max && (!may_go || rng_.chance(2, 5))) return join(nodes_[started_++], node);
    if (!may_go) return;
    if (truth_[node.index] == Status::alive && rng_.chance(1, 2)) return drain(node);
    reach(Situation::kill);
    if (std::ranges::any_of(keys_, [&](const Key& key) { return stays_at(key, node); }))
      reach(Situation::holder_killed);
    stop(node, rng_.chance(1, 2) ? gossip_ms : 7000);
  }

  void join(Node& node, const Node& seed) {
    reach(Situation::join);
    node.started = now_;
    node.known = seed.known;
    announce(node, Status::alive, gossip_ms);
    for (std::size_t i = 0; i < members_max; ++i) tell(node, i, gossip_ms);
  }

  // The drain ends at any time, like one with a timeout. The member has left the ring by then.
  void drain(Node& node) {
    reach(Situation::drain);
    announce(node, Status::leaving, gossip_ms);
    after(between(1000, 90'000), node, [this, &node] { stop(node, gossip_ms); });
  }

  void stop(Node& node, int delay_ms) {
    announce(node, Status::gone, delay_ms);
    for (Key& key : keys_) key.stays[node.index] = {};
    for (Exchange* x : std::exchange(node.open, {})) {
      set_state(*x, State::over);
      if (x->hop.count > 0) x->on_reply({Reply::broken, {}});
    }
  }

  void announce(Node& node, Status status, int delay_ms) {
    note(node.name, " is ", status_names[static_cast<std::size_t>(status)]);
    truth_[node.index] = status;
    disturb();
    if (is_up(node)) learn_status(node, node.index, status);
    for (Node& other : nodes_)
      if (is_up(other)) tell(other, node.index, delay_ms);
  }

  void tell(Node& node, std::size_t about, int delay_ms) {
    after(between(1, delay_ms), node,
          [this, &node, about, status = truth_[about]] { learn_status(node, about, status); });
  }

  void learn_status(Node& node, std::size_t about, Status status) {
    if (status <= node.known[about]) return;
    note(node.name, " learns that ", names[about], " is ", status_names[static_cast<std::size_t>(status)]);
    node.known[about] = status;
    disturb();
    if (ring_of(node.known) == node.ring) return;
    build_ring(node);
    wake(node, true);
    on_view(node);
  }

  // --- control/view_maker.cpp and Worker::set_view()

  // A new member renews all tenures (View::alone_since).
  void build_ring(Node& node) {
    const ring::SnapshotPtr before = std::exchange(node.ring, ring_of(node.known));
    const bool has_grown = !before || node.ring->servers().size() > before->servers().size();
    ++node.ring_version;
    node.holder_rings.push_back(node.ring);
    for (const Key& key : keys_) {
      std::int64_t& tenure = node.tenures[key.index];
      if (owner_in(*node.ring, key.hash) != node.name) {
        tenure = 0;
      } else if (tenure == 0 || has_grown) {
        if (tenure == 0) note(node.name, " owns ", key.name, " in its ring");
        tenure = static_cast<std::int64_t>(node.ring_version);
      }
    }
  }

  void wake(Node& node, bool ring_moved) {
    for (Exchange* x : std::vector(node.open)) {
      if (x->state == State::awaits_owner)
        act(*x, x->routing.on_wake(now_, cluster_of(*x)));
      else if (x->state == State::awaits_key && ring_moved)
        leave_if_moved(*x);
    }
  }

  // --- worker/state/placement.cpp and dapr::place_of_actor()

  keys::Place place_of(Node& node, const Key& key, std::optional<StayUse> by_holder, bool is_exclusive) {
    keys::Knowledge known{.ring = *node.ring, .self = node.name};
    if (const keys::Holder held = by_holder ? holder(node, key, *by_holder) : keys::Holder();
        held.here || !held.member.empty()) {
      const std::size_t member = held.here ? node.index : index_of(held.member);
      if (serves(node.known[member])) known.holder = {names[member], names[member]};
    }
    if (is_exclusive) known.handover_rings = node.holder_rings;
    return keys::place(key.name, key.hash, known);
  }

  keys::Place place_of(Node& node, const Key& key) {
    if (!key.is(KeyKind::actor)) return place_of(node, key, StayUse::visit, false);
    const auto has_type = [this](std::string_view address) { return nodes_[index_of(address)].has_type; };
    return keys::place(
        key.name, key.hash,
        {.ring = *node.ring, .self = node.name, .handover_rings = node.holder_rings, .can_host = has_type});
  }

  forward::Cluster cluster_of(Exchange& x) {
    const Key& key = *x.request.key;
    keys::Place place = key.is(KeyKind::actor) ? place_of(x.node, key) : keys::Place{Rule::no_host};
    if (place.member.address.empty()) place = place_of(x.node, key, stay_use(x), true);
    if (place.awaits_handover)
      reach(place.rule == Rule::host ? Situation::host_awaits_handover : Situation::handover_awaited);
    return {.ring_version = x.node.ring_version,
            .owner = {place.member.name, place.member.address},
            .is_holder = place.rule == Rule::holder,
            .awaits_handover = place.awaits_handover};
  }

  // --- key_service/key_service.cpp

  // serve_table() follows the current event.
  static keys::Table& table(Node& node) {
    node.is_touched = true;
    return node.table;
  }

  keys::Holder holder(Node& node, const Key& key, StayUse use) {
    return node.table.stays().holder(key.name, use, now_);
  }

  void use_stay(Node& node, std::string_view key, const std::function<void(keys::Stay&)>& use) {
    node.has_stays = true;
    table(node).use_stay(key, now_, use);
  }

  static void scan(Node& node, keys::Table::List list, const std::function<void(keys::Key&)>& visit) {
    if (const std::size_t size = node.table.size(list); size > 0) node.table.scan(list, size, visit);
  }

  keys::HeldAnswer report(Node& node, std::string_view owner) {
    keys::HeldAnswer answer{node.ring->digest(), {}};
    const auto is_wanted = [&](const Key& key) {
      return owner_in(*node.ring, key.hash) == owner ||
             (key.is(KeyKind::actor) && place_of(node, key).member.address == owner);
    };
    for (const Key& key : keys_)
      if (is_wanted(key) && holder(node, key, StayUse::visit).here) answer.keys.push_back(key.name);
    scan(node, keys::Table::List::in_use, [&](const keys::Key& key) {
      if (is_wanted(key_named(key.name)) && key.is_in_use()) answer.in_use.push_back(key.name);
    });
    return answer;
  }

  // Returns the losers. The first one is this node.
  std::vector<keys::HeldBy> take_claims(Node& node, const std::vector<keys::HeldBy>& claims) {
    using Verdict = keys::Stay::Verdict;
    std::vector<std::string> silent;
    for (const keys::HeldBy& claim : claims)
      if (!claim.has_answered) silent.push_back(claim.member);
    const keys::ClaimRound round{node.round->began, silent};
    std::vector<keys::HeldBy> losers(1);
    for (const keys::HeldBy& claim : claims) {
      losers.push_back({claim.member, {}});
      for (const std::string& key : claim.keys) {
        note(node.name, " gets the claim of ", claim.member, " for ", key);
        key_named(key).heard[node.index][index_of(claim.member)] = true;
        Verdict verdict{};
        use_stay(node, key, [&](keys::Stay& stay) { verdict = stay.claim(claim, round, now_); });
        if (verdict == Verdict::loses) losers.back().keys.push_back(key);
        if (verdict == Verdict::displaces_this_node) losers.front().keys.push_back(key);
      }
    }
    std::string cursor;
    table(node).stays().scan(cursor, keys_.size(), now_,
                             [&](const std::string&, keys::Stay& stay) { stay.end_round(round); });
    std::erase_if(losers, [](const keys::HeldBy& each) { return each.keys.empty(); });
    return losers;
  }

  // Carries out what the table asks for: events, store operations and its timer.
  void serve_table(Node& node) {
    for (keys::Event& event : node.table.take_events())
      after({}, node, [this, event = std::move(event)] { on_event(event); });
    if (!node.reads && node.table.servers_with_reads() != 0) read_rows(node);
    if (!node.writes && node.table.servers_with_writes() != 0) write_rows(node);
    const Instant due =
        std::min(node.table.next_due(keys::Lane::stored), node.table.next_due(keys::Lane::memory));
    if (due >= node.armed || due > polls_until_ + 200s) return;  // entries may be checked for ever
    node.armed = due;
    after(std::max(due, now_) - now_, node, [this, &node, due] {
      if (node.armed == due) fire_timers(node);
    });
  }

  // --- the store

  Key& key_named(std::string_view name) { return *std::ranges::find(keys_, name, &Key::name); }

  void read_rows(Node& node) {
    std::vector<std::string_view> wanted;
    node.table.take_reads(wanted, now_);
    std::vector<keys::Loaded> rows;
    for (const std::string_view name : wanted) rows.push_back({key_named(name).row});
    node.reads = true;
    after(latency(), node, [this, &node, rows = std::move(rows)] {
      node.reads = false;
      table(node).read(rows, now());
    });
  }

  void write_rows(Node& node) {
    keys::Batch batch = node.store.next_batch(now_);
    node.table.take_writes(batch, now_);
    node.writes = true;
    after(latency(), node, [this, &node, writes = std::move(batch.writes)] {
      std::vector<keys::Written> results;
      for (const keys::Write& write : writes) {
        keys::Row& row = key_named(write.key).row;
        results.push_back({row.version == write.was, row});
        if (results.back().stored) row = write.row;
      }
      node.writes = false;
      table(node).written(results, now());
    });
  }

  // --- control/holder_query.cpp, for a configuration that has a route with `stay`

  void set_timer(Node& node, Instant Node::* timer, Duration delay, void (World::*action)(Node&)) {
    node.*timer = now_ + delay;
    after(delay, node, [this, &node, timer, action] {
      if (node.*timer != now_) return;
      node.*timer = never;
      (this->*action)(node);
    });
  }

  void on_view(Node& node) {
    if (node.holder_rings.size() == 1 || (node.round && node.round->ring_version == node.ring_version))
      return;
    node.again = never;
    node.round = std::make_shared<Round>(
        Round{node.ring_version, now_, now_ + limits::holders_ask_time, now_ + limits::keys_in_use_time});
    for (std::size_t i = 0; i < members_max; ++i)
      if (i != node.index && serves(node.known[i])) node.round->members.push_back({i});
    ask(node);
  }

  void ask_again(Node& node) {
    if (node.holder_rings.size() == 1) node.holder_rings.push_back(node.ring);
    on_view(node);
  }

  void ask(Node& node) {
    if (!node.round) return;
    for (Round::Member& member : node.round->members) {
      if ((member.answered && member.in_use.empty()) || member.asked) continue;
      if (serves(node.known[member.index])) {
        ask_member(node, member);
      } else {
        member.answered = true;
        member.in_use.clear();
      }
    }
    advance(node);
  }

  // A failed call and an answer for another ring have the same effect, so both are nullopt.
  void ask_member(Node& node, Round::Member& member) {
    member.asked = true;
    after(latency(), [this, &node, &member, round = node.round, digest = node.ring->digest()] {
      Node& asked = nodes_[member.index];
      std::optional<keys::HeldAnswer> answer;
      if (is_up(asked) && asked.ring->digest() == digest) answer = report(asked, node.name);
      after(latency(), node, [this, &node, &member, round, answer = std::move(answer)] {
        member.asked = false;
        if (round != node.round) return;
        member.in_use = answer ? answer->in_use : std::vector<std::string>();
        if (answer && !member.answered && !answer->keys.empty())
          round->held.push_back({std::string(names[member.index]), answer->keys});
        member.answered = member.answered || answer;
        advance(node);
      });
    });
  }

  void advance(Node& node) {
    Round& round = *node.round;
    if (round.applied) return await_keys_in_use(node);
    if (now_ < round.until && !std::ranges::all_of(round.members, &Round::Member::answered)) {
      if (std::ranges::none_of(round.members, &Round::Member::asked))
        set_timer(node, &Node::pause, limits::holders_ask_pause, &World::ask);
      return;
    }
    round.applied = true;
    note(node.name, " knows the holders");
    for (const Round::Member& member : round.members) {
      if (member.answered) continue;
      round.held.push_back({.member = std::string(names[member.index]), .keys = {}, .has_answered = false});
      set_timer(node, &Node::again, limits::holders_ask_time, &World::ask_again);
      note_silence(node, nodes_[member.index]);
    }
    const auto incarnation = [this](const keys::HeldBy& claim) {
      return nodes_[index_of(claim.member)].started;
    };
    std::ranges::sort(round.held, {},
                      [&](const keys::HeldBy& claim) { return std::pair(incarnation(claim), claim.member); });
    for (keys::HeldBy& claim : round.held) claim.outranks_owner = incarnation(claim) < node.started;
    for (const keys::HeldBy& loser : take_claims(node, round.held)) tell_loser(node, loser);
    node.holder_rings = {node.ring};
    await_keys_in_use(node);
    wake(node, false);
  }

  void tell_loser(Node& node, const keys::HeldBy& loser) {
    if (loser.member.empty()) return give_up_keys(node, loser.keys, node.round->began);
    ++losses_in_flight_;
    after(latency(), [this, &node, loser, began = node.round->began, digest = node.ring->digest()] {
      Node& told = nodes_[index_of(loser.member)];
      if (!is_up(told))
        set_timer(node, &Node::again, limits::holders_ask_time, &World::ask_again);
      else if (told.ring->digest() == digest)
        give_up_keys(told, loser.keys, began);
      --losses_in_flight_;
      disturb();
    });
  }

  void give_up_keys(Node& node, const std::vector<std::string>& lost, Instant round_began) {
    for (const std::string& name : lost) {
      use_stay(node, name, &keys::Stay::give_up);
      note_loss(node, key_named(name), round_began);
    }
  }

  void await_keys_in_use(Node& node) {
    const Round& round = *node.round;
    const bool wait = now_ < round.in_use_until;
    std::vector<std::string> used;
    if (now_ < round.in_use_until + limits::keys_doubted_time)
      for (const Round::Member& member : round.members)
        used.insert(used.end(), member.in_use.begin(), member.in_use.end());
    table(node).set_handover(used, wait ? keys::Handover::awaited : keys::Handover::overdue, now());
    if (used.empty()) {
      node.round = nullptr;
      disturb();
      return after({}, node, [this, &node] { on_view(node); });
    }
    reach(Situation::key_in_use_elsewhere);
    if (std::ranges::none_of(round.members, &Round::Member::asked))
      set_timer(node, &Node::pause, wait ? limits::keys_in_use_pause : limits::keys_doubted_pause,
                &World::ask);
  }

  // --- worker/exchange/http_exchange.cpp with worker/stages/affinity.hpp

  // A request of a client or of this node. An actor call needs a host (dapr/service/dapr_request.cpp).
  void enter(Node& node, Request request, OnReply on_reply) {
    request.number = ++requests_;
    request.agreement = agreement();
    request.deadline = now_ + request_time;
    if (request.key->is(KeyKind::actor) && request.kind == Kind::visit &&
        place_of(node, *request.key).rule == Rule::no_host) {
      reach(Situation::actor_without_host);
      if (request.agreement != 0 && has_host()) violate("no host is found for ", request.key->name);
      return on_reply({Reply::failed, node.name});
    }
    start(node, request, {}, std::move(on_reply));
  }

  void start(Node& node, const Request& request, Hop hop, OnReply on_reply) {
    const bool is_alarm = request.kind == Kind::alarm;
    const forward::Subject subject{.key = request.key->name,
                                   .hops = hop.count,
                                   .repeatable = is_alarm || request.of_state(),
                                   .deadline = request.deadline,
                                   .place = is_alarm ? forward::Place::local_only : forward::Place::owner,
                                   .stays = true};
    Exchange& x = exchanges_.emplace_back(
        Exchange{node, request, hop, std::move(on_reply), forward::Routing({}, subject, node.name)});
    node.open.push_back(&x);
    if (hop.offer) accept(x, *hop.offer);
    const forward::Cluster cluster = cluster_of(x);
    if (!hop.to_holder || x.routing.is_ours(cluster)) return act(x, x.routing.start(now_, cluster));
    if (holder(node, *request.key, StayUse::visit).here)
      use_stay(node, request.key->name, [](keys::Stay& stay) {
        if (!stay.is_open()) stay.give_up();
      });
    reach(Situation::holder_refuses);
    finish(x, {Reply::not_owner, node.name});
  }

  static std::optional<StayUse> stay_use(const Exchange& x) {
    if (x.request.stays()) return x.request.key->is(KeyKind::learned) ? StayUse::learned : StayUse::request;
    return x.node.has_stays && !x.request.key->is(KeyKind::actor) ? std::optional(StayUse::visit)
                                                                  : std::nullopt;
  }

  static void set_state(Exchange& x, State state) {
    x.state = state;
    ++x.step;
  }

  // The action is dropped if the exchange has gone on by then.
  void at(Instant time, Exchange& x, auto action) {
    queue_.plan(std::max(time, now_), [&x, step = x.step, action] {
      if (x.step == step) action();
    });
  }

  // dapr/service/stages.hpp
  bool has_lost_last_host(Exchange& x) {
    const Key& key = *x.request.key;
    return key.is(KeyKind::actor) && !x.request.of_state() && place_of(x.node, key).rule == Rule::no_host;
  }

  void act(Exchange& x, const forward::Step& step) {
    const bool is_sent =
        std::holds_alternative<forward::SendToApp>(step) || std::holds_alternative<forward::SendToPeer>(step);
    if (is_sent && has_lost_last_host(x)) {
      reach(Situation::last_host_gone_during_call);
      release(x);
      return finish(x, {Reply::failed, x.node.name});
    }
    end_attempt(x, keys::Stay::GrantEnd::unknown);
    if (std::holds_alternative<forward::SendToApp>(step))
      return enter_stay(x) ? await_turn(x) : retry(x, Outcome::not_sent);
    release(x);
    if (const auto* send = std::get_if<forward::SendToPeer>(&step)) return forward_to(x, send->to.name);
    if (const auto* wait = std::get_if<forward::Wait>(&step)) {
      note_at(x, "waits");
      set_state(x, State::awaits_owner);
      return at(wait->until, x, [this, &x] { act(x, x.routing.on_wake(now_, cluster_of(x))); });
    }
    const auto [why, executed_maybe] = std::get<forward::GiveUp>(step);
    const bool is_elsewhere = why == forward::Failure::not_owner || why == forward::Failure::kept_here;
    finish(x, {is_elsewhere && !executed_maybe ? Reply::not_owner : Reply::failed, x.node.name});
  }

  // With offers, a connection may break. The request still arrives, even after its sender has noticed that.
  void forward_to(Exchange& x, std::string_view name) {
    const Hop hop{x.hop.count + 1, x.routing.to_holder(),
                  x.routing.to_holder() ? send_to_holder(x, name) : std::nullopt};
    const bool breaks = options_.has_offers && rng_.chance(1, 20);
    note_at(x, "goes to ", name,
            hop.offer       ? " as a grant"
            : hop.to_holder ? ", the holder"
                            : "",
            breaks ? "; the connection breaks" : "");
    set_state(x, State::at_peer);
    const auto respond = [this, &x](Reply reply) {
      after(latency(), x.node, [this, &x, reply] { on_response(x, reply); });
    };
    if (breaks) {
      if (hop.offer) reach(Situation::grant_unanswered);
      cut_off_.insert(x.request.number);
      respond({Reply::broken, {}});
    }
    after(latency(), [this, &x, &peer = nodes_[index_of(name)], hop,
                      on_reply = breaks ? OnReply([](Reply) {}) : OnReply(respond)] {
      if (!is_up(peer)) return on_reply({Reply::refused, {}});
      start(peer, x.request, hop, on_reply);
    });
  }

  void on_response(Exchange& x, Reply reply) {
    using enum keys::Stay::GrantEnd;
    if (reply.code == Reply::refused && !x.routing.executed_maybe()) end_attempt(x, not_sent);
    if (reply.code == Reply::refused) return retry(x, Outcome::not_executed);
    if (reply.code == Reply::broken) return retry(x, Outcome::maybe_executed);
    const std::string& key = x.request.key->name;
    if (reply.code == Reply::not_owner) {
      const bool was_grant = !x.granted.empty();
      if (x.routing.to_holder()) {
        note_at(x, "is refused by ", x.routing.owner());
        if (was_grant) x.refused.push_back(x.routing.owner());
        end_attempt(x, refused);
        use_stay(x.node, key, [&](keys::Stay& stay) { stay.forget(x.routing.owner(), x.asked); });
        x.request.key->heard[x.node.index][index_of(x.routing.owner())] = false;
      }
      return retry(x, was_grant ? Outcome::not_sent : Outcome::ring_differs);
    }
    const bool was_grant = !x.granted.empty();
    end_attempt(x, reply.code != Reply::served ? unknown : x.request.is_refused ? provisional : accepted);
    if (was_grant && x.request.is_refused && x.node.table.counts().granted == 0 &&
        holder(x.node, *x.request.key, StayUse::visit).member == reply.by)
      violate("a refusal has confirmed the grant of ", key);
    if (x.request.stays() && !x.request.is_refused && reply.by != x.routing.owner() &&
        reply.by != x.node.name) {
      note_at(x, "learns the holder ", reply.by);
      reach(Situation::holder_learned);
      x.request.key->heard[x.node.index][index_of(reply.by)] = true;
      use_stay(x.node, key, [&](keys::Stay& stay) { stay.hint(reply.by, now_); });
    }
    finish(x, reply);
  }

  void retry(Exchange& x, Outcome outcome) {
    act(x, x.routing.on_failure(now_, outcome, true, cluster_of(x)));
  }

  // --- worker/stages/stay.hpp. Chance replaces the loads.

  // Returns false if the key is at another member.
  bool enter_stay(Exchange& x) {
    const auto use = stay_use(x);
    if (x.stay || !use || x.request.kind == Kind::state_read) return true;
    use_stay(x.node, x.request.key->name, [&](keys::Stay& stay) {
      const keys::Holder known = stay.holder(now_);
      const bool is_elsewhere = !known.member.empty() && serves(x.node.known[index_of(known.member)]);
      if (!known.here && (x.routing.to_holder() || is_elsewhere)) return;
      if (use == StayUse::request && !known.here && !stay.is_open() && grant(x, stay)) return;
      stay.enter(*use, now_);
      x.stay = use;
    });
    return x.stay.has_value();
  }

  bool decides(Exchange& x) {
    const keys::Place place = place_of(x.node, *x.request.key, std::nullopt, true);
    return place.member.address == x.node.name && !place.awaits_handover;
  }

  bool grant(Exchange& x, keys::Stay& stay) {
    if (!options_.has_offers || !decides(x) || x.refused.size() >= limits::room_offers) return false;
    const auto servers = x.node.ring->servers();
    const std::string& member = servers[rng_.below(servers.size())].name;
    if (member == x.node.name || std::ranges::count(x.refused, member) > 0) return false;
    note_at(x, "chooses ", member);
    stay.grant(member, 1, now_);
    return true;
  }

  std::optional<Hop::Offer> send_to_holder(Exchange& x, std::string_view member) {
    x.asked = now_;
    std::optional<Hop::Offer> offer;
    if (stay_use(x) != StayUse::request || !decides(x)) return offer;
    use_stay(x.node, x.request.key->name, [&](keys::Stay& stay) {
      if (!stay.begin_grant(member)) return;
      x.granted = names[index_of(member)];
      offer = Hop::Offer{stay.grant_bound() != keys::no_bound, x.node.ring->digest()};
    });
    if (offer && std::ranges::any_of(x.node.open, [&](const Exchange* other) {
          return other != &x && other->request.key == x.request.key && !other->granted.empty();
        }))
      reach(Situation::grant_followed);
    return offer;
  }

  void end_attempt(Exchange& x, keys::Stay::GrantEnd end) {
    if (const std::string_view member = std::exchange(x.granted, {}); !member.empty())
      use_stay(x.node, x.request.key->name, [&](keys::Stay& stay) { stay.end_grant(member, end, now_); });
  }

  void accept(Exchange& x, const Hop::Offer& offer) {
    if (offer.ring != x.node.ring->digest()) return reach(Situation::grant_of_other_ring);
    if (offer.has_bound && rng_.chance(1, 2)) return reach(Situation::grant_refused);
    reach(Situation::grant_accepted);
    use_stay(x.node, x.request.key->name, [&](keys::Stay& stay) { stay.enter(StayUse::request, now_); });
    x.stay = StayUse::request;
  }

  void release(Exchange& x) {
    const std::string& key = x.request.key->name;
    if (x.access.value != 0) table(x.node).end(key, std::exchange(x.access, {}), now());
    if (!std::exchange(x.stay, std::nullopt)) return;
    use_stay(x.node, key, [&](keys::Stay& stay) {
      stay.leave(std::exchange(x.idle, std::nullopt), now_);
      const bool is_held = stay.holder(now_).here;
      if (x.request.is_refused && !stay.is_open())
        reach(is_held ? Situation::refusal_within_stay : Situation::refusal_ends_stay);
      if (is_held && !stay.is_open() && !x.request.key->was_accepted[x.node.index])
        violate(key, " remains at ", x.node.name, ", whose app has accepted no request");
    });
  }

  void finish(Exchange& x, Reply reply) {
    note_at(x, "ends: ", reply_names[reply.code]);
    end_attempt(x, keys::Stay::GrantEnd::unknown);
    release(x);
    set_state(x, State::over);
    std::erase(x.node.open, &x);
    if (x.hop.count == 0) check_reply(x.request, reply);
    x.on_reply(reply);
  }

  // --- worker/stages/learn.hpp and control/directory.cpp

  // The app of `node` names the key in a response.
  void make_key(Node& node, Key& key) {
    if (truth_[node.index] != Status::alive || std::exchange(key.is_made, true)) return;
    note(node.name, " makes ", key.name);
    use_stay(node, key.name, [&](keys::Stay& stay) {
      stay.enter(StayUse::request, now_);
      stay.accept();
    });
    key.was_accepted[node.index] = true;
    announce_key(node, key, now_ + limits::announce_time);
  }

  void announce_key(Node& node, Key& key, Instant until) {
    const auto again = [this, &node, &key, until] {
      after(limits::holders_ask_pause, node, [this, &node, &key, until] { announce_key(node, key, until); });
    };
    if (now_ >= until) return name_key(node, key, false);
    if (node.holder_rings.size() > 1) return again();
    Node& owner = nodes_[index_of(owner_in(*node.ring, key.hash))];
    if (&owner == &node) return name_key(node, key, true);
    after(latency(), [this, &node, &key, &owner, again] {
      if (!is_up(owner)) return again();
      note(owner.name, " records ", node.name, " as the holder of ", key.name);
      use_stay(owner, key.name, [&](keys::Stay& stay) { stay.record(node.name, now_); });
      after(latency(), node, [this, &node, &key] { name_key(node, key, true); });
    });
  }

  // The client gets the key, and uses it at once. The response may be a stream.
  void name_key(Node& node, Key& key, bool is_announced) {
    note("a client learns ", key.name, is_announced ? "" : ", which is not announced");
    key.is_named = is_announced;
    if (is_announced) {
      key.stays[node.index] = {.open = 1, .since = now_};
      after(latency(), [this, &key] { send_any(key); });
    }
    after(rng_.chance(1, 2) ? between(0, 3) : between(100, 20'000), node, [this, &node, &key] {
      if (Key::Presence& stay = key.stays[node.index]; key.is_named) {
        --stay.open;
        stay.until = now_ + key.idle;
      }
      use_stay(node, key.name, [&](keys::Stay& stay) { stay.leave(key.idle, now_); });
    });
  }

  void check_entries(Node& node) {
    keys::Stays::ByMember unchecked;
    node.table.stays().take_unchecked(unchecked);
    if (!options_.has_offers) return;
    for (const auto& [member, entries] : unchecked)
      for (const std::string& name : entries) check_entry(node, nodes_[index_of(member)], key_named(name));
  }

  void check_entry(Node& node, Node& asked, const Key& key) {
    const auto forget = [this, &node, &asked, &key, sent = now_] {
      note(node.name, " has checked that ", asked.name, " does not hold ", key.name);
      reach(Situation::entry_checked);
      use_stay(node, key.name, [&](keys::Stay& stay) { stay.forget(asked.name, sent); });
    };
    const auto confirm = [this, &node, &asked, &key, sent = now_] {
      const std::size_t before = node.table.counts().granted;
      use_stay(node, key.name, [&](keys::Stay& stay) { stay.confirm(asked.name, sent); });
      if (node.table.counts().granted < before) reach(Situation::grant_confirmed);
    };
    if (!serves(node.known[asked.index])) return forget();
    after(latency(), asked, [this, &node, &asked, &key, forget, confirm] {
      const keys::Holder held = holder(asked, key, StayUse::visit);
      if (!held.here) after(latency(), node, forget);
      if (held.here && !held.is_provisional) after(latency(), node, confirm);
    });
  }

  // --- worker/stages/turn.hpp, and the app

  void await_turn(Exchange& x) {
    const Request& request = x.request;
    accesses_.push_back(&x);
    x.access = {accesses_.size()};
    const keys::Access access{.id = x.access,
                              .takes_turn = request.kind != Kind::stream && !request.of_state(),
                              .reads_only = request.kind == Kind::stream || request.kind == Kind::state_read,
                              .tenure = x.node.tenures[request.key->index]};
    keys::Seen seen;
    const keys::Begun begun = table(x.node).begin(request.key->name, access, now(), seen);
    if (begun == keys::Begun::runs) return run(x, seen);
    if (begun != keys::Begun::waits) return violate("the table refuses #", request.number);
    if (std::ranges::any_of(x.node.open, [&](const Exchange* other) { return runs(*other, *request.key); }))
      reach(Situation::turn_awaited);
    set_state(x, State::awaits_key);
    at(request.deadline, x, [this, &x] { finish(x, {Reply::failed, x.node.name}); });
  }

  bool leave_if_moved(Exchange& x) {
    if (x.routing.is_ours(cluster_of(x))) return false;
    reach(Situation::moved_while_queued);
    retry(x, Outcome::not_executed);
    return true;
  }

  void on_event(const keys::Event& event) {
    const keys::AccessId id = keys::id_of(event);
    if (const auto look = looks_.extract(id.value)) return look.mapped()();
    Exchange& x = *accesses_[id.value - 1];
    if (x.access != id) return;
    if (const auto* granted = std::get_if<keys::Runs>(&event)) {
      if (leave_if_moved(x)) return;
      return run(x, granted->seen);
    }
    x.access = {};
    const bool is_stored = std::get<keys::Settled>(event).result == keys::CommitResult::stored;
    finish(x, {is_stored ? Reply::served : Reply::conflict, x.node.name});
  }

  void run(Exchange& x, const keys::Seen& seen) {
    const Request& request = x.request;
    if (request.kind == Kind::alarm && !seen.has_message(keys::alarm_id(request.alarm)))
      return finish(x, {Reply::stale, x.node.name});
    if (request.kind == Kind::state_read) return commit(x);
    note_at(x, "runs");
    check_run(x);
    set_state(x, State::runs);
    at(now_ + request.length, x, [this, &x] {
      note_end_of_run(x);
      if (x.request.stays() && !x.request.is_refused) {
        x.idle = x.request.key->idle;
        x.request.key->was_accepted[x.node.index] = true;
        use_stay(x.node, x.request.key->name, &keys::Stay::accept);
      }
      commit(x);
    });
  }

  void commit(Exchange& x) {
    const Request& request = x.request;
    keys::Change change;
    if (request.kind == Kind::alarm)
      change.delivered = keys::alarm_id(request.alarm);
    else
      change.alarm = request.alarm;
    const keys::Committed answered = table(x.node).commit(
        request.key->name, x.access, request.alarm == WallTime{} ? nullptr : &change, now());
    if (answered == keys::Committed::waits) return set_state(x, State::awaits_store);
    x.access = {};
    finish(x, {answered == keys::Committed::stored ? Reply::served : Reply::conflict, x.node.name});
  }

  // --- worker/state/scheduler.cpp. The alarm of an actor's key stands for a reminder.

  void poll_alarms() {
    for (const Key& key : keys_) {
      if (key.row.alarm == WallTime{} || key.row.alarm > now().wall + limits::alarm_ahead) continue;
      check_lateness(key);
      for (Node& node : nodes_) {
        if (!is_up(node)) continue;
        const keys::Place place = place_of(node, key);
        if (place.member.address == node.name ||
            (place.rule == Rule::holder &&
             place_of(node, key, std::nullopt, false).member.address == node.name))
          table(node).add_alarm({key.name, key.row.alarm}, now());
      }
    }
    if (now_ < polls_until_) after(limits::alarm_poll, [this] { poll_alarms(); });
  }

  void fire_timers(Node& node) {
    node.armed = never;
    for (const keys::Lane lane : keys::lanes)
      while (table(node).next_due(lane) <= now_)
        if (const auto due = node.table.fire(lane, now())) deliver(node, key_named(due->key));
    check_entries(node);
  }

  void deliver(Node& node, Key& key) {
    if (place_of(node, key).member.address == node.name) return look(node, key);
    if (stays_elsewhere(node, key)) return ask_holder(node, key);
    table(node).end_due({key.name}, DueEnd::elsewhere, now());
  }

  void look(Node& node, Key& key) {
    accesses_.push_back(nullptr);
    const keys::Access access{
        .id = {accesses_.size()}, .takes_turn = false, .tenure = node.tenures[key.index]};
    const auto claim = [this, &node, &key, id = access.id] {
      const keys::MessagePtr alarm = table(node).claim(key.name, now());
      node.table.end(key.name, id, now());
      if (alarm) send_alarm(node, key, alarm);
    };
    keys::Seen seen;
    if (table(node).begin(key.name, access, now(), seen) == keys::Begun::runs) return claim();
    looks_[access.id.value] = claim;
  }

  void send_alarm(Node& node, Key& key, const keys::MessagePtr& alarm) {
    enter(node, {&key, Kind::alarm, between(1, 400), alarm->due}, [this, &node, &key, alarm](Reply reply) {
      const DueEnd end = reply.code == Reply::not_owner                              ? DueEnd::elsewhere
                         : reply.code == Reply::served || reply.code == Reply::stale ? DueEnd::goes_on
                                                                                     : DueEnd::failed;
      table(node).end_due({key.name, alarm}, end, now());
    });
  }

  void ask_holder(Node& node, Key& key) {
    reach(Situation::holder_asked_for_alarm);
    enter(node, {&key, Kind::state_read}, [this, &node, &key](Reply) {
      const DueEnd end = stays_elsewhere(node, key) ? DueEnd::elsewhere : DueEnd::goes_on;
      table(node).end_due({key.name}, end, now());
    });
  }

  bool stays_elsewhere(Node& node, const Key& key) {
    const keys::Place place = place_of(node, key);
    return place.rule == Rule::holder && place.member.address != node.name;
  }

  // --- the invariants (placement_world.hpp)

  void disturb() {
    ++epoch_;
    disturbed_at_ = now_;
  }

  // A number that identifies the current agreement. 0: the members do not agree.
  [[nodiscard]] std::uint64_t agreement() const {
    const auto agrees = [this](const Node& node) {
      return !is_up(node) ||
             (node.known == truth_ && !node.round && node.holder_rings.size() == 1 && node.again == never);
    };
    return losses_in_flight_ == 0 && std::ranges::all_of(nodes_, agrees) ? epoch_ : 0;
  }
  [[nodiscard]] bool is_undisturbed(const Request& request) const { return request.agreement == epoch_; }

  [[nodiscard]] bool stays_at(const Key& key, const Node& node) const {
    return key.stays[node.index].open > 0 || now_ < key.stays[node.index].until;
  }
  static bool runs(const Exchange& x, const Key& key) {
    return x.state == State::runs && x.request.key == &key;
  }
  [[nodiscard]] bool has_host() const {
    return std::ranges::any_of(
        nodes_, [this](const Node& node) { return node.has_type && truth_[node.index] == Status::alive; });
  }
  [[nodiscard]] bool awaits_alarm(const Key& key) const {
    return key.row.alarm != WallTime{} && (!key.is(KeyKind::actor) || has_host());
  }

  void note_silence(const Node& node, const Node& silent) {
    note(node.name, " has no answer from ", silent.name);
    reach(Situation::round_timed_out);
    if (!is_up(silent)) return;
    is_confused_ = true;
    if (played_.situations[static_cast<std::size_t>(Situation::kill)] == 0)
      violate("a round of ", node.name, " has timed out without a kill");
  }

  void note_loss(const Node& node, Key& key, Instant round_began) {
    note(node.name, " loses ", key.name);
    reach(Situation::claim_lost);
    if (!is_confused_ && stays_at(key, node)) {
      if (key.stays[node.index].since < round_began)
        violate(key.name, " is taken from its only holder ", node.name);
      reach(Situation::outdated_claim_wins);
    }
    key.stays[node.index] = {};
    for (Exchange* x : node.open) {
      if (!runs(*x, key)) continue;
      x->has_lost = true;
      x->is_in_stay = false;
    }
  }

  void check_run(Exchange& x) {
    Key& key = *x.request.key;
    for (const Node& other : nodes_) {
      if (&other == &x.node) continue;
      if (!is_confused_ && stays_at(key, other))
        violate(key.name, " runs at ", x.node.name, " while it stays at ", other.name);
      if (stays_at(key, other) && stay_use(x) != StayUse::request && !stays_at(key, x.node))
        x.has_lost = true;
      for (const Exchange* earlier : other.open)
        if (runs(*earlier, key) && !earlier->has_lost) check_overlap(*earlier, x);
    }
    if (key.is(KeyKind::actor) && !x.node.has_type && !x.request.of_state())
      violate(key.name, " runs at ", x.node.name, ", whose app lacks its type");
    if (x.request.kind == Kind::alarm && now().wall < x.request.alarm)
      violate(key.name, " gets its alarm early");
    if (!x.request.looked_up.empty() && is_undisturbed(x.request)) check_lookup(x);
    count_run(x);
    if (!stays_at(key, x.node)) key.stays[x.node.index].since = now_;
    x.is_in_stay = stay_use(x) == StayUse::request || stays_at(key, x.node);
    key.stays[x.node.index].open += x.is_in_stay;
  }

  void note_end_of_run(const Exchange& x) {
    if (!x.is_in_stay) return;
    Key::Presence& stay = x.request.key->stays[x.node.index];
    --stay.open;
    if (x.request.stays() && !x.request.is_refused) stay.until = now_ + x.request.key->idle;
  }

  void check_overlap(const Exchange& earlier, const Exchange& x) {
    if (agreement() == 0) return reach(Situation::overlap_without_agreement);
    violate(x.request.key->name, " runs at ", earlier.node.name, " and ", x.node.name,
            " while the members agree");
  }

  void check_named(const Key& key, const Node& named) {
    const std::size_t owner = index_of(true_owner(key));
    if (named.index != owner && !key.heard[owner][named.index])
      violate("a lookup of ", key.name, " names ", named.name,
              ", which the owner does not know as its holder");
  }

  void check_lookup(const Exchange& x) {
    const Key& key = *x.request.key;
    const Node& named = nodes_[index_of(x.request.looked_up)];
    const bool is_at_owner = x.node.name == true_owner(key);
    if (&named == &x.node)
      return reach(is_at_owner              ? Situation::lookup_of_owner
                   : key.is(KeyKind::actor) ? Situation::lookup_of_host
                                            : Situation::lookup_of_holder);
    if (is_at_owner && key.is(KeyKind::stays) && !stays_at(key, named))
      return reach(Situation::lookup_of_former_holder);
    violate("a lookup of ", key.name, " has named ", named.name, ", but it runs at ", x.node.name);
  }

  void count_run(const Exchange& x) {
    const Key& key = *x.request.key;
    const Kind kind = x.request.kind;
    const bool is_at_owner = x.node.name == true_owner(key);
    if (key.is(KeyKind::actor)) {
      if (kind == Kind::alarm)
        reach(is_at_owner ? Situation::reminder_at_owner : Situation::reminder_at_host);
      if (kind == Kind::visit && x.node.has_type && !is_at_owner) reach(Situation::actor_at_host);
      return;
    }
    if (is_at_owner && kind == Kind::alarm) reach(Situation::alarm_at_owner);
    if (is_at_owner || !stays_at(key, x.node)) return;
    if (key.is(KeyKind::learned)) reach(Situation::learned_key_found);
    reach(x.request.stays()     ? Situation::runs_at_holder
          : kind == Kind::visit ? Situation::visit_at_holder
          : kind == Kind::alarm ? Situation::alarm_at_holder
                                : Situation::state_call_at_holder);
    if (truth_[x.node.index] == Status::leaving) reach(Situation::runs_at_draining_holder);
    if (now_ >= key.stays[x.node.index].until) reach(Situation::stay_kept_by_open_request);
  }

  // An alarm may be stale, and its key's stay may end before it is sent.
  void check_reply(const Request& request, Reply reply) {
    const bool has_run = reply.code == Reply::served || reply.code == Reply::conflict;
    if (!has_run && request.kind != Kind::alarm && is_undisturbed(request) &&
        !cut_off_.contains(request.number))
      violate("#", request.number, " fails while the members agree: ", reply_names[reply.code]);
  }

  void check_lateness(const Key& key) {
    if (awaits_alarm(key) && now().wall - key.row.alarm > alarm_lateness_max &&
        now_ - disturbed_at_ > alarm_lateness_max && agreement() != 0)
      violate("the alarm of ", key.name, " is late while the members agree");
  }

  void check_end() {
    if (agreement() == 0) violate("the members never agree");
    for (const Key& key : keys_)
      if (awaits_alarm(key)) violate("the alarm of ", key.name, " is never delivered");
    for (Node& node : nodes_) {
      if (!node.open.empty()) violate("#", node.open.front()->request.number, " never ends at ", node.name);
      if (is_up(node) && node.table.size(keys::Table::List::in_use) > 0)
        violate("a key remains in use at ", node.name);
      if (is_up(node) && options_.has_offers && !node.table.stays().empty())
        violate("a stay or an entry of the directory remains at ", node.name);
    }
  }

  const Options options_;
  Rng rng_;
  Played played_;
  sim::EventQueue queue_;
  const Instant start_{1000h};
  Instant now_ = start_, polls_until_{};

  std::array<Key, key_kinds.size()> keys_;
  std::deque<Node> nodes_;
  Statuses truth_{};
  std::size_t started_ = 0, requests_ = 0;
  std::deque<Exchange> exchanges_;
  std::vector<Exchange*> accesses_;                       // by AccessId, from 1
  std::map<std::uint64_t, std::function<void()>> looks_;  // by access; they wait for their rows

  std::uint64_t epoch_ = 1;  // increases with everything that begins or ends an agreement
  Instant disturbed_at_ = start_;
  int losses_in_flight_ = 0;
  std::set<std::size_t> cut_off_;  // the numbers of the requests whose connection has broken
  bool is_confused_ = false;       // invariant 2 is suspended
};

}  // namespace

Played play(std::uint64_t seed, const Options& options) {
  return World(seed, options).play();
}

}  // namespace ringside::placement_world
