// The requests of clients, and how the members and their apps respond.
#include <algorithm>
#include <optional>

#include "tests/unit/keys/members.hpp"

namespace ringside::state_world {

void World::send(std::size_t key) {
  Request& request = draw(key);
  if (request.access.repeat)
    for (auto times = rng_.below(3); times > 0; --times)
      queue_.plan(now_ + up_to(1s), [this, &request] { repeat(request); });
  deliver(request);
}

// The client sends the same request again, to any member, regardless of the result of the first one.
void World::repeat(const Request& request) {
  Request& again = requests_.emplace_back();
  again.key = request.key;
  again.first = request.first;
  again.changes = true;
  again.sent = now_;
  again.runs_for = up_to(20ms);
  again.access = {.id = {requests_.size()}, .repeat = request.access.repeat};
  again.node = is_calm_ ? owners_[request.key] : rng_.below(nodes_.size());
  deliver(again);
}

void World::deliver(Request& request) {
  if (!nodes_[request.node].table) return end(request, Ending::member_died);
  at(request.node, now_, [this, &request] { begin(request); });
  if (rng_.chance(1, 15)) at(request.node, now_ + up_to(100ms), [this, &request] { give_up(request); });
}

Request& World::draw(std::size_t key) {
  const bool is_counted = keys_[key].is_counted;
  Request& request = requests_.emplace_back();
  request.key = key;
  request.sent = now_;
  request.access.id = {requests_.size()};
  request.first = requests_.size();
  request.runs_for = up_to(20ms);
  request.app_fails = rng_.chance(1, 20);
  const auto kind = is_mostly_read_ && rng_.chance(2, 3) ? 80 + rng_.below(10) : rng_.below(100);
  request.changes = settings_.stored && (kind < 65 || kind >= 88);
  request.access.takes_turn = kind < 50 || kind >= 80;
  request.access.reads_only = kind >= 65 && kind < 90;
  request.access.may_share = request.access.reads_only && request.access.takes_turn && rng_.chance(7, 8);
  if (kind >= 75 && kind < 80) request.runs_for = up_to(2s);  // a long poll
  if (kind >= 50 && kind < 65)
    request.over = rng_.chance(1, 2) ? Request::Over::earlier
                                     : (is_counted ? Request::Over::seen : Request::Over::nothing);
  if (!is_counted) {
    request.deletes = rng_.chance(1, 4);
    if (rng_.chance(1, 3)) request.lifetime = Millis(1 + rng_.below(500));
  }
  if (is_counted && settings_.stored && kind < 50 && rng_.chance(1, 3))
    request.access.repeat = {request.first, 1};
  // In a calm run a member that does not own the key is asked for the value only.
  do request.node = rng_.below(nodes_.size());
  while (nodes_[request.node].keys[key].tenure == 0 && rng_.chance(3, 4));
  if (is_calm_ && request.changes) request.node = owners_[key];
  return request;
}

void World::begin(Request& request) {
  if (request.phase == Phase::over) return;
  OfKey& local = of(request);
  request.access.tenure = is_probing_ && !is_calm_ ? 0 : local.tenure;
  const bool limited = request.access.takes_turn && settings_.concurrency != 0;
  Seen seen;
  switch (nodes_[request.node].table->begin(keys_[request.key].name, request.access, now(), seen)) {
    case Begun::runs:
      if (limited && !local.queue.empty() && !seen.response)
        judge_.violated("a request has overtaken others");
      return runs(request, seen);
    case Begun::waits:
      say(request, "waits");
      if (request.access.takes_turn) local.queue.push_back(request.access.id.value);
      return;
    case Begun::queue_full:
      if (local.queue.size() < settings_.queue) judge_.violated("the queue is not full");
      return end(request, Ending::queue_full);
    case Begun::store_unavailable:
      if (is_calm_) judge_.violated("the store is not away");
      return end(request, Ending::store_away);
  }
}

void World::runs(Request& request, const Seen& seen) {
  say(request, "runs and sees ", seen.version, " ", seen.value);
  request.phase = Phase::running;
  request.saw = seen.version;
  request.changes_before = of(request).changes;
  request.shows = text_of(seen.value);
  if (seen.response) {
    say(request, "was answered before");
    request.is_replayed = true;
    request.access.takes_turn = request.app_fails = false;
    request.shows = seen.response->response;
    return at(request.node, now_, [this, &request] { app_answers(request); });
  }
  judge_.on_run(request, is_calm_);
  if (request.access.takes_turn) take_turn(request);
  if (seen.unchecked && (is_calm_ || !request.access.reads_only)) judge_.violated("the value was not read");
  if (!keys_[request.key].is_counted)
    for (const Request& each : requests_)
      if (each.expires != WallTime{} && each.expires <= now().wall &&
          mark(each.access.id.value) == request.shows)
        judge_.violated("a request sees a value that has expired");
  at(request.node, now_ + request.runs_for, [this, &request] { app_answers(request); });
}

// The table decides whether a read shares its turn. It needs a reason not to.
void World::take_turn(Request& request) {
  const auto& running = record_of(request).traffic->queue.running;
  request.shares = std::ranges::find(running, request.access.id, &TurnQueue::Running::id)->shares;
  OfKey& local = of(request);
  if (request.shares && !request.access.may_share) judge_.violated("an exclusive request shares its turn");
  if (!request.shares && request.access.may_share && !local.has_changing_reads)
    judge_.violated("a read runs alone, although no read has changed the key");
  if (!has_room(request, request.shares)) judge_.violated("too many requests run at once");
  ++(request.shares ? local.shared : local.alone);
}

// Shared and exclusive turns never overlap, and each kind has its limit.
bool World::has_room(const Request& request, bool shares) {
  const OfKey& local = of(request);
  if (settings_.concurrency == 0) return true;
  if (shares) return local.alone == 0 && std::cmp_less(local.shared, settings_.sharing);
  return local.shared == 0 && local.alone < settings_.concurrency;
}

void World::app_answers(Request& request) {
  if (request.phase != Phase::running) return;
  Table& table = *nodes_[request.node].table;
  const std::string& key = keys_[request.key].name;
  leave_app(request);
  if (request.app_fails) {
    table.end(key, request.access.id, now());
    return end(request, Ending::gave_up);
  }
  std::optional<Change> change;
  if (request.changes && !request.is_replayed) change = change_of(request);
  if (change && request.access.may_share) of(request).has_changing_reads = true;
  switch (table.commit(key, request.access.id, change ? &*change : nullptr, now())) {
    case Committed::stored:
      if (change) judge_.violated("a change is stored before it was written");
      return end(request, Ending::stored_at_once);
    case Committed::waits:
      say(request, "is answered");
      request.phase = Phase::settling;
      if (change) request.told = Told::unsure;
      if (change) ++of(request).changes;
      return;
    case Committed::changed:
    case Committed::changed_by_own_call:
      if (is_calm_ && !moves_keys_ && request.over != Request::Over::earlier &&
          request.changes_before == of(request).changes)
        judge_.violated("the key has not changed");
      return end(request, request.shares ? Ending::outdated : Ending::changed);
    case Committed::caller_is_stale: return judge_.violated("a request without a caller has a stale one");
  }
}

Change World::change_of(Request& request) {
  const auto& [known_version, known_value] = known_[request.key];
  const bool is_earlier = request.over == Request::Over::earlier;
  std::string value = keys_[request.key].is_counted ? (is_earlier ? known_value : request.shows) : "";
  value += mark(request.first);
  Change change{Value::make(value), request.lifetime};
  if (request.access.repeat)
    change.response = std::make_shared<const StoredResponse>(
        StoredResponse{request.access.repeat, value, now().wall + 24h});
  if (request.deletes) change = {};
  if (request.over != Request::Over::nothing) change.over = is_earlier ? known_version : request.saw;
  if (change.value && request.lifetime > 0ms) request.expires = now().wall + request.lifetime;
  request.shows = request.deletes ? "" : value;
  return change;
}

void World::give_up(Request& request) {
  if (request.phase == Phase::over) return;
  if (request.phase == Phase::running) leave_app(request);
  nodes_[request.node].table->end(keys_[request.key].name, request.access.id, now());
  end(request, Ending::gave_up);
}

void World::leave_app(Request& request) {
  if (request.access.takes_turn) --(request.shares ? of(request).shared : of(request).alone);
}

void World::end(Request& request, Ending ending) {
  say(request, "ends: ", ending_names[static_cast<std::size_t>(ending)]);
  ++played_.endings[static_cast<std::size_t>(ending)];
  request.phase = Phase::over;
  request.ended = now_;
  std::erase(of(request).queue, request.access.id.value);
  if (is_probing_ && ending != Ending::stored_at_once && ending != Ending::stored_later)
    judge_.violated("a request fails although all is well");
  if (is_probing_ && !request.changes && request.shows != text_of(store_[request.key].value_at(now().wall)))
    judge_.violated("a member does not show what the store has");
  if (ending != Ending::stored_at_once && ending != Ending::stored_later) return;
  if (request.changes) request.told = Told::changed;
  judge_.on_answer(request, (is_calm_ || is_probing_) && !request.is_replayed);
  if (request.is_replayed) return;
  known_[request.key] = {request.saw, request.shows};
}

void World::on_event(const Event& event) {
  const auto id = id_of(event).value;
  Request& request = requests_[id - 1];
  std::vector<std::uint64_t>& queue = of(request).queue;
  if (const auto* settled = std::get_if<Settled>(&event)) {
    if (request.phase != Phase::settling)
      return judge_.violated("a request is settled that was not answered");
    request.saw = settled->version;
    if (settled->result == CommitResult::stored) return end(request, Ending::stored_later);
    if (is_calm_ && (!moves_keys_ || settled->result == CommitResult::unsure))
      judge_.violated("a change is not stored, and no other member has changed the key");
    if (settled->result == CommitResult::refused || settled->result == CommitResult::dropped)
      request.told = Told::not_changed;
    if (settled->result == CommitResult::dropped) return end(request, Ending::dropped);
    return end(request, settled->result == CommitResult::refused ? Ending::refused : Ending::unsure);
  }
  if (request.phase != Phase::waiting) return judge_.violated("a request is told twice that it runs");
  if (std::holds_alternative<Refused>(event)) {
    if (is_calm_) judge_.violated("the store is not away");
    return end(request, Ending::store_away_later);
  }
  const Seen& seen = std::get<Runs>(event).seen;
  if (request.access.takes_turn && settings_.concurrency != 0 && queue.front() != id && !seen.response)
    judge_.violated("a request has overtaken others");
  std::erase(queue, id);
  runs(request, seen);
}

// One request for each key at each member, one after the other.
void World::probe(bool changes) {
  for (std::size_t key = 0; key < keys_.size(); ++key)
    for (std::size_t node = 0; node < nodes_.size(); ++node) {
      if (is_calm_ && changes && node != owners_[key]) continue;
      now_ += 1s;
      queue_.plan(now_, [this, key, node, changes] {
        Request& request = requests_.emplace_back();
        request.first = requests_.size();
        request.key = key;
        request.node = node;
        request.sent = now_;
        request.changes = changes;
        request.access = {.id = {requests_.size()}, .reads_only = !changes};
        at(node, now_, [this, &request] { begin(request); });
      });
    }
}

}  // namespace ringside::state_world
