#include "tests/unit/keys/world.hpp"

#include <algorithm>

#include "tests/unit/keys/members.hpp"

namespace ringside::state_world {
namespace {

constexpr Duration troubled_time = 4s;  // then all faults are over
constexpr std::size_t most_events = 100'000;

std::vector<std::string> keys_in_use(Table& table) {
  std::vector<std::string> names;
  table.scan(Table::List::in_use, table.size(Table::List::in_use), [&](const Key& key) {
    if (key.is_in_use()) names.push_back(key.name);
  });
  return names;
}

}  // namespace

std::vector<SimulatedKey> draw_keys(Rng& rng) {
  std::vector<SimulatedKey> keys{{"a"}};
  if (rng.chance(1, 2)) keys.push_back({"b", false});
  if (rng.chance(1, 3)) keys.push_back({"c"});
  return keys;
}

World::World(std::uint64_t seed, bool is_traced)
    : rng_(seed),
      is_traced_(is_traced),
      server_rng_(~seed),
      servers_(seed % 2 == 1 ? 1 : 2 + server_rng_.below(2)) {
  store_.resize(keys_.size());
  known_.resize(keys_.size());
  settings_.stored = !rng_.chance(1, 20);
  if (rng_.chance(1, 4)) settings_.concurrency = static_cast<int>(rng_.below(4));
  if (rng_.chance(1, 4)) settings_.queue = 1 + rng_.below(4);
  if (rng_.chance(1, 4)) settings_.sharing = 1 + rng_.below(3);
  if (rng_.chance(1, 3)) settings_.memory = rng_.below(2) * 600;
  if (rng_.chance(1, 3)) batch_bytes_ = rng_.below(2) * 600;
  if (rng_.chance(1, 2)) lost_replies_ = rng_.below(20);
  nodes_.resize(1 + rng_.below(4));
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    nodes_[i].keys.resize(keys_.size());
    start_node(i);
  }
  for (std::size_t key = 0; key < keys_.size(); ++key) {
    owners_.push_back(rng_.below(nodes_.size()));
    nodes_[owners_[key]].keys[key].tenure = ++tenures_;
  }
}

Played World::play() {
  for (std::size_t burst = 2 + rng_.below(8); burst > 0; --burst) {
    const Instant when = start + up_to(troubled_time);
    const Duration gap = up_to(30ms);
    const std::size_t key = rng_.below(keys_.size());
    for (std::size_t i = 1 + rng_.below(12); i > 0; --i)
      queue_.plan(when + i * gap, [this, key] { send(key); });
  }
  plan_trouble();
  run();
  if (judge_.violations().empty()) judge_.at_the_end();
  // All faults are over, and no requests come. A day later the store has forgotten the deleted rows.
  now_ += 24h;
  for (Row& row : store_)
    if (!row.value_at(now().wall)) row = {};
  is_probing_ = true;
  probe(settings_.stored);
  run();
  probe(false);
  run();
  if (judge_.violations().empty()) judge_.at_the_end();
  for (const Node& node : nodes_) {
    if (!judge_.violations().empty()) break;
    Table& table = *node.table;
    if (table.counts().unstored > 0) judge_.violated("a member has changes that it does not store");
    if (!keys_in_use(table).empty()) judge_.violated("a key stays in use");
    if (table.counts().bytes > settings_.memory) judge_.violated("a member keeps more than it may");
  }
  played_.violations = judge_.violations();
  return std::move(played_);
}

// --- time

void World::run() {
  for (std::size_t events = 0; queue_.next() != never && judge_.violations().empty(); ++events) {
    if (events > most_events) return judge_.violated("the members never come to rest");
    now_ = queue_.next();
    queue_.pop()();
  }
}

// An action of a paused member runs when the member resumes. An action of a dead member never runs.
void World::at(std::size_t node, Instant when, std::function<void()> action) {
  queue_.plan(when, [this, node, life = nodes_[node].life, action = std::move(action)]() mutable {
    if (nodes_[node].life != life || !nodes_[node].table) return;
    if (nodes_[node].asleep_until > now_) return at(node, nodes_[node].asleep_until, std::move(action));
    action();
    pump(node);
  });
}

// --- members

void World::start_node(std::size_t node) {
  Node& local = nodes_[node];
  local.status = std::make_unique<StoreStatus>();
  local.status->batch_bytes = batch_bytes_;
  local.table = std::make_unique<Table>(settings_, *local.status, rng_.next());
  for (std::size_t key = 0; key < keys_.size(); ++key) move_slice(node, key);
}

// Each member has its own map, because members learn of a change at different times.
void World::move_slice(std::size_t node, std::size_t key) {
  const auto server = static_cast<ServerId>(server_rng_.below(servers_));
  say(node, "has ", keys_[key].name, " at server ", server);
  nodes_[node].status->map[static_cast<std::size_t>(slice_of(keys_[key].name))] = server;
}

void World::kill_node(std::size_t node) {
  if (!nodes_[node].table) return;
  say(node, "dies");
  for (Request& request : requests_)
    if (request.node == node && request.phase != Phase::over) end(request, Ending::member_died);
  const int life = nodes_[node].life + 1;
  nodes_[node] = Node();
  nodes_[node].life = life;
  nodes_[node].keys.resize(keys_.size());
  queue_.plan(now_ + up_to(1s), [this, node] {
    say(node, "starts");
    start_node(node);
  });
}

void World::plan_trouble() {
  if (!is_calm_)
    for (std::size_t i = rng_.below(12); i > 0; --i)
      queue_.plan(start + up_to(troubled_time), [this] { make_trouble(); });
  if (is_calm_ && moves_keys_)
    for (std::size_t i = 1 + rng_.below(6); i > 0; --i)
      queue_.plan(start + up_to(troubled_time), [this] { move_key(rng_.below(keys_.size())); });
  for (std::size_t i = servers_ == 1 ? 0 : rng_.below(8 * servers_); i > 0; --i) {
    const std::size_t node = rng_.below(nodes_.size());
    at(node, start + up_to(troubled_time), [this, node] {
      if (rng_.chance(2, 3)) return move_slice(node, rng_.below(keys_.size()));
      const auto server = static_cast<ServerId>(server_rng_.below(servers_));
      if (!is_calm_ && rng_.chance(1, 2)) {
        say(node, "finds the reads of server ", server, " late");
        return nodes_[node].table->reads_are_late(now(), server);
      }
      say(node, "verifies server ", server);
      nodes_[node].table->verify(server);
    });
  }
  if (!is_calm_ && rng_.chance(1, 3)) queue_.plan(start + up_to(troubled_time), [this] { renew_store(); });
  queue_.plan(start + troubled_time, [this] {
    is_troubled_ = false;
    obstacles_.clear();
    for (Node& node : nodes_) {
      node.asleep_until = {};
      for (OfServer& each : node.servers) each.cut_off_until = {};
    }
  });
}

// As `ringside state renew` does. Each member notices that at its next check of the store.
void World::renew_store() {
  ++generation_;
  say(nodes_.size(), "has a new generation");
  for (std::size_t node = 0; node < nodes_.size(); ++node)
    at(node, now_ + up_to(limits::store_check), [this, node] {
      for (ServerId server = 0; server < servers_; ++server) nodes_[node].table->verify(server);
    });
}

void World::make_trouble() {
  const std::size_t node = rng_.below(nodes_.size()), key = rng_.below(keys_.size());
  const std::size_t server = server_rng_.below(servers_);
  const Instant until = now_ + up_to(3s);
  switch (rng_.below(8)) {
    case 0: return kill_node(node);
    case 1:
      say(node, "stands still");
      nodes_[node].asleep_until = until;
      return;
    case 2:
      say(node, "does not reach server ", server);
      nodes_[node].servers[server].cut_off_until = until;
      return;
    case 3:
      for (Node& each : nodes_) each.servers[server].cut_off_until = until;
      return;
    case 4:
      say(nodes_.size(), "has a lock on ", keys_[key].name);
      obstacles_[key] = {Obstacle::locked, until};
      return;
    case 5:
      say(nodes_.size(), "rejects ", keys_[key].name);
      obstacles_[key] = {Obstacle::rejected, until};
      return;
    default: break;
  }
  // The new owner knows at once. The others hear of it later or, if the message is lost, not at all.
  at(node, now_, [this, node, key] {
    nodes_[node].keys[key].tenure = ++tenures_;
    say(node, "owns ", keys_[key].name);
    if (rng_.chance(1, 2)) return;
    tell_keys_in_use(node, {keys_[key].name});
    at(node, now_ + up_to(500ms), [this, node] { tell_keys_in_use(node, {}); });
  });
  for (std::size_t other = 0; other < nodes_.size(); ++other)
    if (other != node && rng_.chance(3, 4))
      at(other, now_ + up_to(500ms), [this, other, key] { nodes_[other].keys[key].tenure = 0; });
}

void World::move_key(std::size_t key) {
  for (Node& node : nodes_) node.keys[key].tenure = 0;
  owners_[key] = rng_.below(nodes_.size());
  nodes_[owners_[key]].keys[key].tenure = ++tenures_;
  say(owners_[key], "owns ", keys_[key].name);
  queue_.plan(now_, [this] { ask_for_keys_in_use(); });  // after the requests that were sent at this moment
}

// Each owner learns which of its keys other members still use, as from control/holder_query.
void World::ask_for_keys_in_use() {
  bool asks_again = false;
  for (std::size_t owner = 0; owner < nodes_.size(); ++owner) {
    std::vector<std::string> keys;
    for (std::size_t other = 0; other < nodes_.size(); ++other)
      for (const std::string& name : keys_in_use(*nodes_[other].table))
        if (other != owner && owners_[key_called(name)] == owner) keys.push_back(name);
    asks_again = asks_again || !keys.empty();
    tell_keys_in_use(owner, keys);
  }
  if (asks_again) queue_.plan(now_ + 5ms, [this] { ask_for_keys_in_use(); });
}

void World::tell_keys_in_use(std::size_t node, const std::vector<std::string>& keys) {
  for (std::size_t key = 0; key < keys_.size(); ++key)
    nodes_[node].keys[key].is_elsewhere = std::ranges::count(keys, keys_[key].name) > 0;
  nodes_[node].table->set_handover(keys, Handover::awaited, now());
  pump(node);
}

// --- the store

void World::pump(std::size_t node) {
  Node& local = nodes_[node];
  for (const Event& event : local.table->take_events())
    if (judge_.violations().empty()) on_event(event);
  if (!local.table->take_losses().empty()) judge_.violated("a loss is reported, but the store loses nothing");
  bool is_idle = true;
  for (ServerId server = 0; server < servers_; ++server) is_idle = pump_server(node, server) && is_idle;
  if (!is_idle) return;
  for (const OfKey& key : local.keys) {
    if (key.queue.empty() || key.is_elsewhere || runs_same(key.queue.front())) continue;
    const Request& next = requests_[key.queue.front() - 1];
    if (has_room(next, next.access.may_share && !record_of(next).reads_change))
      judge_.violated("a request waits for nothing");
  }
}

// Returns whether the member has no work for the server.
bool World::pump_server(std::size_t node, ServerId server) {
  const Table& table = *nodes_[node].table;
  OfServer& threads = nodes_[node].servers[server];
  const auto& retry_at = nodes_[node].status->servers[server].retry_at;
  const auto is_among = [server](ServerSet servers) { return (servers >> server & 1) != 0; };
  if (!threads.reading && is_among(table.servers_with_reads())) start_read(node, server);
  if (!threads.reading && is_among(table.servers_with_reads())) start_lookup(node, server);
  if (!threads.writing && (is_among(table.servers_with_writes()) || retry_at.load() <= now_))
    start_write(node, server);
  // The keys of a failed write may have moved away. The idle writer then finds that the server works again.
  if (!threads.writing && retry_at.load() == never)
    nodes_[node].status->servers[server].writes_fail_since = never;
  if (threads.reading || threads.writing) return false;
  if (retry_at.load() == never) return true;
  if (std::exchange(threads.retry_at, retry_at.load()) != retry_at.load()) at(node, retry_at, [] {});
  return false;
}

// The request repeats one that is at the app of the same member.
bool World::runs_same(std::uint64_t id) const {
  const Request& request = requests_[id - 1];
  return std::ranges::any_of(requests_, [&](const Request& each) {
    return each.first == request.first && each.node == request.node && each.phase == Phase::running;
  });
}

Trip World::draw_trip(std::size_t node, ServerId server) {
  Trip trip{up_to(8ms), up_to(8ms)};
  if (rng_.chance(1, 20)) (rng_.chance(1, 2) ? trip.there : trip.back) += up_to(is_troubled_ ? 3s : 300ms);
  if (!is_troubled_) return trip;
  const bool is_cut_off = nodes_[node].servers[server].cut_off_until > now_;
  if (is_cut_off || rng_.chance(lost_replies_, 100)) {
    trip.is_answered = false;
    trip.arrives = rng_.chance(1, is_cut_off ? 8 : 2);
    trip.back = up_to(300ms);
  }
  return trip;
}

void World::start_read(std::size_t node, ServerId server) {
  std::vector<std::string_view> names;
  nodes_[node].table->take_reads(names, now_, server);
  if (names.empty()) return;  // the keys to verify have been evicted
  nodes_[node].servers[server].reading = true;
  std::vector<std::size_t> keys;
  for (const auto name : names) keys.push_back(key_called(name));
  const Trip trip = draw_trip(node, server);
  if (!trip.is_answered)
    return at(node, now_ + trip.back, [this, node, server] {
      say(node, "cannot read");
      fail_reads(node, server);
    });
  queue_.plan(now_ + trip.there,
              [this, node, server, back = trip.back, keys = std::move(keys), life = nodes_[node].life] {
                if (nodes_[node].life != life) return;
                std::vector<Loaded> rows;
                for (const std::size_t key : keys)
                  rows.push_back({stored_row(key), response_ids(key, ids_with_row_)});
                at(node, now_ + back, [this, node, server, rows = std::move(rows)] {
                  for (const Loaded& each : rows)
                    say(node, "has read ", each.row.version, each.responses ? " with ids" : "");
                  nodes_[node].servers[server].reading = false;
                  nodes_[node].table->read(rows, now(), server);
                });
              });
}

void World::start_lookup(std::size_t node, ServerId server) {
  std::vector<WantedResponse> wanted;
  if (nodes_[node].table->take_lookups(wanted, now_, server) == 0) return;
  nodes_[node].servers[server].reading = true;
  for (const auto& [id, slice, is_receipt] : wanted) {
    const Request& first = requests_[id.high - 1];
    if (slice != slice_of(keys_[first.key].name)) judge_.violated("a response is looked up in another slice");
    check_lookup(first);
  }
  if (!nodes_[node].servers[server].listing) start_listing(node, server);
  const Trip trip = draw_trip(node, server);
  if (!trip.is_answered)
    return at(node, now_ + trip.back, [this, node, server] {
      say(node, "cannot look for answers");
      fail_reads(node, server);
    });
  queue_.plan(now_ + trip.there, [this, node, server, back = trip.back, wanted, life = nodes_[node].life] {
    if (nodes_[node].life != life) return;
    std::vector<StoredResponsePtr> found;
    for (const auto& [id, slice, is_receipt] : wanted)
      found.push_back(answers_.contains(id) ? answers_.at(id) : nullptr);
    at(node, now_ + back, [this, node, server, found = std::move(found)] {
      for (const auto& answer : found) say(node, "finds ", answer ? "an answer" : "no answer");
      nodes_[node].servers[server].reading = false;
      nodes_[node].table->looked_up(found, now(), server);
    });
  });
}

// If a key never changes its owner, the owner keeps the ids that it has got. Then a new id needs no lookup.
void World::check_lookup(const Request& first) {
  if (!is_calm_ || moves_keys_) return;
  const bool is_listed = settings_.memory == Settings().memory && of(first).listed_at < first.sent;
  const bool is_new = std::ranges::none_of(requests_, [&](const Request& each) {
    return each.first == first.first && each.told != Told::not_changed;
  });
  if (is_new && (is_listed || response_ids(first.key, ids_with_row_)))
    judge_.violated("a new id is looked up, although the member knows all ids of its key");
}

// The listing runs beside reads and lookups. It may fail even in a calm run, because it may be too long.
void World::start_listing(std::size_t node, ServerId server) {
  const auto listing = nodes_[node].table->take_listing(server);
  if (!listing) return;
  nodes_[node].servers[server].listing = true;
  const Trip trip = draw_trip(node, server);
  const Duration back = trip.back + up_to(rng_.chance(1, 2) ? 10ms : 1s);
  if (!trip.is_answered || rng_.chance(1, 10))
    return at(node, now_ + back, [this, node, server] { nodes_[node].servers[server].listing = false; });
  queue_.plan(now_ + trip.there, [this, node, server, back, listing = *listing, life = nodes_[node].life] {
    if (nodes_[node].life != life) return;
    const std::size_t key = key_called(listing.key);
    const ResponseIds::Stored ids(*response_ids(key, limits::response_ids), {});
    at(node, now_ + back, [this, node, server, key, listing, ids] {
      say(node, "has listed ", ids.ids.size(), " ids of ", listing.key, " since ", listing.since);
      Node& local = nodes_[node];
      local.servers[server].listing = false;
      local.keys[key].listed_at = std::min(local.keys[key].listed_at, now_);
      local.table->listed(listing, ids, now());
    });
  });
}

ResponseList World::response_ids(std::size_t key, std::size_t most) const {
  std::vector<ResponseId> ids;
  for (const auto& [id, answer] : answers_)
    if (requests_[id.high - 1].key == key) ids.push_back({id, answer->expires});
  return ids.size() <= most ? ResponseList(std::move(ids)) : std::nullopt;
}

void World::start_write(std::size_t node, ServerId server) {
  nodes_[node].servers[server].writing = true;
  Batch batch = nodes_[node].status->next_batch(now_, server);
  nodes_[node].table->take_writes(batch, now_);
  std::vector<std::pair<std::size_t, Write>> writes;
  for (const Write& write : batch.writes) {
    say(node, "writes ", write.row.version, " over ", write.was);
    writes.emplace_back(key_called(write.key), write);
  }
  const Trip trip = draw_trip(node, server);
  if (!trip.is_answered)
    at(node, now_ + trip.back, [this, node, server] {
      say(node, "cannot write");
      nodes_[node].table->write_failed(now(), server);
      at(node, after_pause(), [this, node, server] { nodes_[node].servers[server].writing = false; });
    });
  if (!trip.arrives) return;
  queue_.plan(now_ + trip.there,
              [this, node, server, trip, writes = std::move(writes), life = nodes_[node].life] {
                auto results = write(writes);
                if (!trip.is_answered || nodes_[node].life != life) return;
                at(node, now_ + trip.back, [this, node, server, results = std::move(results)] {
                  nodes_[node].servers[server].writing = false;
                  nodes_[node].table->written(results, now(), server);
                });
              });
}

// Like key_service/server_threads, the member probes the store until it responds, and reads nothing meanwhile.
void World::fail_reads(std::size_t node, ServerId server) {
  nodes_[node].table->reads_failed(now(), server);
  at(node, after_pause(), [this, node, server] {
    Node& local = nodes_[node];
    if (local.servers[server].cut_off_until > now_) return fail_reads(node, server);
    local.servers[server].reading = false;
    local.status->servers[server].read_failed = false;
  });
}

Row World::stored_row(std::size_t key) const {
  Row row = store_[key];
  row.generation = generation_;
  return row;
}

std::vector<Written> World::write(const std::vector<std::pair<std::size_t, Write>>& writes) {
  std::vector<Written> results;
  for (const auto& [key, write] : writes) {
    Row& row = store_[key];
    if (const auto found = obstacles_.find(key); found != obstacles_.end() && found->second.second > now_) {
      results.push_back({false, stored_row(key), found->second.first, "an obstacle"});
      continue;
    }
    const bool is_current = write.row.generation == generation_;
    const bool was_missing = is_current && row.version == Version{} && write.was != Version{};
    const bool takes = is_current && (row.version == write.was || was_missing);
    results.push_back({.stored = takes, .now = takes ? Row{} : stored_row(key), .was_missing = was_missing});
    if (!takes) continue;
    for (const auto& answer : write.answers) answers_[answer->id] = answer;
    judge_.on_row(key, row, write.row, now_);
    row = write.row;
    say(nodes_.size(), "has ", row.version, " ", row.value);
  }
  return results;
}

Played play(std::uint64_t seed, bool is_traced) {
  return World(seed, is_traced).play();
}

}  // namespace ringside::state_world
