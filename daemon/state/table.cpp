#include "daemon/state/table.hpp"

#include <algorithm>
#include <cassert>
#include <optional>
#include <utility>

#include "daemon/base/hex.hpp"

namespace ringside::state {
namespace {

// Bytes in addition to key and value: the entry, the Value object and the map's node.
constexpr std::size_t entry_overhead = 256;
constexpr std::size_t spare_traffic = 256;

}  // namespace

// The requests and store operations in progress for a key. Entries that are not in use have none.
struct Table::Traffic {
  // Whether the value has changed since a request began to run.
  enum class Changed : std::uint8_t { no, by_own_call, here, elsewhere };
  struct Running {
    AccessId id;
    Version saw;
    std::uint64_t ticket, turn;
    bool takes_turn, reads_only;
    RepeatId repeat;
    WallTime began;
    bool replays;            // it replays a stored response
    bool void_ = false;      // it has seen a change that was refused later, or an erased response
    bool is_erased = false;  // the key was erased while it ran, so its response may contain erased data
    Changed changed = Changed::no;
    bool was_shown = false;  // Table::note_shown()

    [[nodiscard]] bool is_among(std::string_view callers) const {
      return ticket != 0 && callers.find(hex(ticket, 16)) != callers.npos;
    }
    // A version created only for a stored response or an alarm has the same value as its predecessor.
    [[nodiscard]] bool comes_too_late(const Change& change, Version latest) const {
      if (is_erased && change.alarm) return true;  // the alarm would bring the key back
      if (!change.value && change.lifetime) return changed > Changed::by_own_call;
      if (!change.value) return changed == Changed::elsewhere;  // its response may be stored already
      return change.over && *change.over != latest && (*change.over != saw || changed != Changed::no);
    }
  };
  struct Waiting : Access {
    std::uint64_t read = 0;    // the number of the read that it waits for; 0: none
    std::uint64_t lookup = 0;  // the number of the lookup of its stored response; 0: none yet, or invalidated
    KeptAnswerPtr answer{};    // the result of the lookup
    bool is_looked_up = false;  // the lookup has finished
    bool unchecked = false;     // the read failed, so it is served from memory
  };
  struct Kept {  // a response for repeats that this node has produced
    KeptAnswerPtr answer;
    Version made;
    std::uint64_t lookups =
        0;  // the number of the first lookup that can find it in the store; 0: not stored yet
  };
  struct Held {  // a response that waits until its version is stored
    AccessId id;
    Version saw;
  };
  std::vector<Running> running;
  std::vector<Waiting> waiting;  // in arrival order
  std::vector<Held> held;
  std::vector<Kept> kept;
  std::uint64_t lookups_taken = 0;
  std::uint64_t others_changes = 0;          // how often a change of another member was found
  std::optional<Version> erasure;            // version of the latest erasure, until stored or dropped
  std::uint64_t lookups_before_erasure = 0;  // lookups_taken when the latest erasure was stored
  bool lookup_wanted = false;
  int looking_up = 0;
  std::uint64_t reads_taken = 0, reads_done = 0;
  bool read_wanted = false, write_wanted = false;
  bool reading = false, writing = false;
  bool written_since = false;      // a write has completed since the read began
  std::optional<Row> replaced_by;  // a read row that conflicts with the pending write; used after it
  // Versions of the last write and of earlier writes that got no reply. Any of them may be in the store.
  std::vector<Version> tried;
  bool in_doubt = false;         // a write got no reply
  Instant locked_since = never;  // all writes since then have found the row locked
  std::string lock_cause;
  std::int64_t tenure_wanted = 0, tenure_reading = 0;

  [[nodiscard]] const Running* find_caller(std::string_view callers) const {
    if (callers.empty()) return nullptr;
    const auto found =
        std::ranges::find_if(running, [callers](const Running& run) { return run.is_among(callers); });
    return found == running.end() ? nullptr : &*found;
  }
  // A call that shares its caller's turn inherits the turn if it outlasts the caller.
  Running stop(std::vector<Running>::iterator at) {
    const Running run = *at;
    running.erase(at);
    if (run.takes_turn && run.turn != 0)
      if (const auto heir = std::ranges::find(running, run.turn, &Running::turn); heir != running.end())
        heir->takes_turn = true;
    return run;
  }
  void note(Changed changed, std::string_view callers = {}) {
    for (auto& run : running)
      run.changed =
          std::max(run.changed, !callers.empty() && run.is_among(callers) ? Changed::by_own_call : changed);
  }
  [[nodiscard]] bool has_tried(Version version) const {
    return std::ranges::find(tried, version) != tried.end();
  }
  [[nodiscard]] KeptAnswerPtr answer_to(RepeatId id) const {
    const auto is_it = [id](const Kept& each) { return each.answer->id == id; };
    const auto found = std::ranges::find_if(kept, is_it);
    return found == kept.end() ? nullptr : found->answer;
  }
  // A lookup that began before the last erasure was stored may have read a response that is erased now.
  [[nodiscard]] KeptAnswerPtr as_found(const KeptAnswerPtr& answer) const {
    if (!erasure && lookups_taken > lookups_before_erasure) return answer;
    const KeptAnswerPtr own = answer_to(answer->id);
    return own ? own : erased(*answer);
  }
  void erase_answers(Version version) {
    erasure = version;
    for (auto& each : kept) each.answer = erased(*each.answer);
    for (auto& next : waiting)
      if (next.answer) next.answer = erased(*next.answer);
    for (auto& run : running) {
      run.is_erased = true;
      if (run.replays) run.void_ = true;
    }
  }
  void forget_lock() {
    locked_since = never;
    lock_cause.clear();
  }
  [[nodiscard]] bool runs_same(RepeatId id) const {
    return id && std::ranges::find(running, id, &Running::repeat) != running.end();
  }
  // Stored responses stay in memory for requests whose lookup was too early to find them.
  void drop_kept() {
    std::uint64_t earliest = lookups_taken + 1;
    for (const auto& next : waiting)
      if (next.lookup != 0) earliest = std::min(earliest, next.lookup);
    std::erase_if(kept,
                  [earliest](const Kept& each) { return each.lookups != 0 && each.lookups <= earliest; });
  }
  [[nodiscard]] bool idle() const {
    return running.empty() && waiting.empty() && held.empty() && !read_wanted && !write_wanted && !reading &&
           !writing && !lookup_wanted && looking_up == 0;
  }
  void clear() {
    kept.clear();
    reads_taken = reads_done = 0;
    tried.clear();
    in_doubt = false;
    replaced_by.reset();
    tenure_wanted = tenure_reading = 0;
  }
};

struct Table::Entry {
  const std::string* key = nullptr;
  Row row;                  // the newest row; the store may not have it yet
  Version stored;           // what the store has, as far as this node knows
  std::int64_t tenure = 0;  // the tenure in which the row is valid
  bool known = false;       // the row has been read
  std::uint32_t bytes = 0;  // its share of Table::bytes_
  std::unique_ptr<Traffic> traffic;
  Entry *newer = nullptr, *older = nullptr;

  [[nodiscard]] bool has_unstored() const { return row.version != stored; }
};

Table::Table(const Settings& settings, std::uint64_t seed) : settings_(settings), rng_(seed) {}

Table::~Table() = default;

bool Table::is_late(Instant since, Instant now) const {
  return since != never && now - since > settings_.patience;
}

// --- requests

Begun Table::begin(std::string_view key, const Access& access, Now now, Seen& seen) {
  Entry& entry = open(key);
  Traffic& traffic = *entry.traffic;
  Traffic::Waiting wish{access};
  const Traffic::Running* const caller = traffic.find_caller(std::exchange(wish.callers, {}));
  wish.takes_turn = access.takes_turn && caller == nullptr;
  if (access.takes_turn) wish.turn = caller == nullptr ? access.ticket : caller->turn;
  const bool fresh = counts(entry, access);
  wish.unchecked = !fresh && cannot_read(now.steady);
  const bool needs_lookup = access.repeat && !traffic.answer_to(access.repeat);
  const bool helpless =
      (wish.unchecked && !(access.reads_only && entry.known)) || (needs_lookup && cannot_read(now.steady));
  // A read of a change that is not stored yet would have to wait for the store, too.
  const bool needs_write = !access.reads_only || entry.has_unstored();
  // A change in doubt cannot be dropped, so others would pile up on it for as long as the lock lasts.
  const bool is_stuck = traffic.in_doubt && is_late(traffic.locked_since, now.steady);
  if (helpless || is_stuck || (needs_write && cannot_write(now.steady))) {
    rest(entry);
    return Begun::store_away;
  }
  if (!fresh && !wish.unchecked) {
    want_read(entry, access);
    wish.read = traffic.reads_taken + 1;
  }
  const bool has_row = wish.read == 0 && !is_held_back(key);
  if (wish.repeat && has_row) wish.answer = traffic.answer_to(wish.repeat);
  if (wish.answer) wish.takes_turn = false;
  const bool known = !wish.repeat || wish.answer;
  const int most = settings_.concurrency;
  const auto turns = std::ranges::count_if(traffic.running, &Traffic::Running::takes_turn);
  const auto queued = std::ranges::count_if(traffic.waiting, &Access::takes_turn);
  if (known && has_row && (!wish.takes_turn || most == 0 || (queued == 0 && turns < most))) {
    run(entry, wish, now, seen, wish.unchecked, std::move(wish.answer));
    return Begun::runs;
  }
  if (wish.takes_turn && std::cmp_greater_equal(queued, settings_.queue)) {
    rest(entry);
    return Begun::queue_full;
  }
  if (!known && wish.read == 0) want_lookup(entry);
  traffic.waiting.push_back(std::move(wish));
  return Begun::waits;
}

// A change that has not been sent to the store is valid whichever member owns the key, because the store will
// check it. A change that may already be stored may have been replaced by another member since.
bool Table::counts(const Entry& entry, const Access& access) const {
  if (!settings_.stored) return true;
  if (entry.has_unstored() && !entry.traffic->has_tried(entry.row.version)) return true;
  return entry.known && access.tenure != 0 && entry.tenure == access.tenure && !is_elsewhere(*entry.key);
}

void Table::run(Entry& entry, const Access& access, Now now, Seen& seen, bool unchecked,
                KeptAnswerPtr answer) {
  seen = {entry.row.version, entry.row.value_at(now.wall), entry.row.alarm, unchecked, std::move(answer)};
  seen.has_expired = seen.value != entry.row.value;
  entry.traffic->running.push_back({access.id, entry.row.version, access.ticket, access.turn,
                                    access.takes_turn, access.reads_only, access.repeat, now.wall,
                                    seen.answer != nullptr});
}

// Requests that wait for a read keep their place in the queue.
void Table::give_turns(Entry& entry, Now now) {
  Traffic& traffic = *entry.traffic;
  if (traffic.waiting.empty() || is_held_back(*entry.key)) return;
  const int most = settings_.concurrency;
  auto turns = std::ranges::count_if(traffic.running, &Traffic::Running::takes_turn);
  bool queued = false;
  std::erase_if(traffic.waiting, [&](Traffic::Waiting& next) {
    bool ready = next.read <= traffic.reads_done;
    if (ready && next.repeat) {
      if (!next.answer) next.answer = traffic.answer_to(next.repeat);
      if (next.answer) next.takes_turn = false;
      if (!next.answer && next.lookup == 0) want_lookup(entry);
      ready = next.answer || (next.is_looked_up && !traffic.runs_same(next.repeat));
    }
    const bool free = !next.takes_turn || most == 0 || (!queued && turns < most);
    if (!ready || !free) {
      queued = queued || next.takes_turn;
      return false;
    }
    if (next.takes_turn) ++turns;
    Seen seen;
    run(entry, next, now, seen, next.unchecked, std::move(next.answer));
    events_.emplace_back(Runs{next.id, std::move(seen)});
    return true;
  });
}

Answered Table::answer(std::string_view key, AccessId id, const Change* change, Now now) {
  const auto found = entries_.find(key);
  assert(found != entries_.end() && found->second.traffic);
  Entry& entry = found->second;
  Traffic& traffic = *entry.traffic;
  const auto at = std::ranges::find(traffic.running, id, &Traffic::Running::id);
  assert(at != traffic.running.end());
  const Traffic::Running run = traffic.stop(at);

  Answered answered = Answered::stored;
  if (settings_.stored) {
    if (change != nullptr && run.comes_too_late(*change, entry.row.version)) {
      const bool by_own_call = run.changed == Traffic::Changed::by_own_call && !run.is_erased;
      answered = by_own_call ? Answered::changed_by_own_call : Answered::changed;
    } else if (change != nullptr) {
      this->change(entry, *change, now, run.began, run.is_erased);
      traffic.held.push_back({id, entry.row.version});
      answered = Answered::waits;
    } else if (run.void_) {
      answered = Answered::changed;
    } else if (entry.has_unstored() && run.saw.count() > entry.stored.count()) {
      traffic.held.push_back({id, run.saw});
      answered = Answered::waits;
    }
  }
  give_turns(entry, now);
  rest(entry);
  return answered;
}

void Table::change(Entry& entry, const Change& change, Now now, WallTime seen_at, bool erases_answer) {
  assert(!change.erases || (change.value && *change.value == nullptr));
  entry.row.version = entry.row.version.next(rng_);
  if (change.erases) entry.traffic->erase_answers(entry.row.version);
  if (change.value) {
    entry.row.value = *change.value;
    entry.row.expires = {};
    if (entry.row.value == nullptr) entry.row.alarm = {};
  }
  // A lifetime is for the value that the request has seen, even if that has expired during its turn.
  if (change.lifetime && entry.row.value_at(seen_at) != nullptr)
    entry.row.expires = *change.lifetime == Millis::zero() ? WallTime{} : now.wall + *change.lifetime;
  if (entry.row.value == nullptr) entry.row.expires = now.wall;
  if (change.ends_alarm == entry.row.alarm) entry.row.alarm = {};
  if (change.alarm) entry.row.alarm = *change.alarm;
  if (change.value) entry.traffic->note(Traffic::Changed::here, change.callers);
  if (change.answer)
    entry.traffic->kept.push_back(
        {erases_answer ? erased(*change.answer) : change.answer, entry.row.version});
  resize(entry);
  want_write(entry);
}

void Table::end(std::string_view key, AccessId id, Now now) {
  const auto found = entries_.find(key);
  if (found == entries_.end() || !found->second.traffic) return;
  Traffic& traffic = *found->second.traffic;
  const auto is_it = [id](const auto& each) { return each.id == id; };
  if (const auto at = std::ranges::find_if(traffic.running, is_it); at != traffic.running.end())
    traffic.stop(at);
  std::erase_if(traffic.waiting, is_it);
  std::erase_if(traffic.held, is_it);
  give_turns(found->second, now);
  rest(found->second);
}

void Table::note_shown(std::string_view key, std::string_view callers) {
  const auto found = entries_.find(key);
  if (found == entries_.end() || !found->second.traffic) return;
  for (auto& run : found->second.traffic->running) run.was_shown = run.was_shown || run.is_among(callers);
}

bool Table::was_shown(std::string_view key, AccessId id) const {
  const auto found = entries_.find(key);
  assert(found != entries_.end() && found->second.traffic);
  return std::ranges::any_of(found->second.traffic->running,
                             [id](const auto& run) { return run.id == id && run.was_shown; });
}

// --- the store

void Table::want_read(Entry& entry, const Access& access) {
  Traffic& traffic = *entry.traffic;
  traffic.tenure_wanted = std::max(traffic.tenure_wanted, access.tenure);
  if (!std::exchange(traffic.read_wanted, true)) to_read_.push_back(&entry);
}

void Table::want_write(Entry& entry) {
  if (entry.traffic->writing || std::exchange(entry.traffic->write_wanted, true)) return;
  to_write_.push_back(&entry);
}

std::vector<std::string_view> Table::take_reads(Instant now) {
  assert(reading_.empty());
  std::vector<std::string_view> keys;
  reading_.swap(to_read_);
  for (Entry* entry : reading_) {
    Traffic& traffic = *entry->traffic;
    traffic.read_wanted = false;
    traffic.reading = true;
    traffic.written_since = false;
    ++traffic.reads_taken;
    traffic.tenure_reading = std::exchange(traffic.tenure_wanted, 0);
    keys.push_back(*entry->key);
  }
  reading_since_ = keys.empty() ? never : now;
  return keys;
}

void Table::read(std::span<const Row> rows, Now now) {
  assert(rows.size() == reading_.size());
  reading_since_ = never;
  read_failed_ = false;
  const auto entries = std::exchange(reading_, {});
  for (std::size_t i = 0; i < rows.size(); ++i) {
    Entry& entry = *entries[i];
    Traffic& traffic = *entry.traffic;
    traffic.reading = false;
    const Version has = rows[i].version;
    // The store may have read the row before it wrote the one that is known by now.
    const bool is_older = traffic.written_since && has.count() < entry.stored.count();
    if (!entry.has_unstored() && !is_older) take(entry, rows[i], traffic.tenure_reading);
    // An unstored change stays if it is based on the store's row. Otherwise requests that wait for the row
    // must not see the change, and the result of the write decides its outcome.
    traffic.replaced_by.reset();
    if (is_older || has == entry.stored || traffic.has_tried(has))
      traffic.reads_done = traffic.reads_taken;
    else
      traffic.replaced_by = rows[i];
    give_turns(entry, now);
    rest(entry);
  }
}

// Refuses requests that wait for the read, except read-only requests for a key that is in memory.
void Table::read_failed(Now now) {
  reading_since_ = never;
  read_failed_ = true;
  for (Entry* entry : std::exchange(reading_, {})) {
    Traffic& traffic = *entry->traffic;
    traffic.reading = false;
    std::erase_if(traffic.waiting, [&](Traffic::Waiting& next) {
      if (next.read <= traffic.reads_done || next.read > traffic.reads_taken) return false;
      next.unchecked = next.reads_only && entry->known;
      if (!next.unchecked) events_.emplace_back(Refused{next.id});
      return !next.unchecked;
    });
    traffic.reads_done = traffic.reads_taken;
    traffic.replaced_by.reset();
    give_turns(*entry, now);
    rest(*entry);
  }
}

// Moves entries from the front of `from`, where the oldest changes are, to writing_.
void Table::fill_batch(std::vector<Entry*>& from) {
  std::size_t bytes = 0;
  auto end = from.begin();
  for (; end != from.end(); ++end) {
    bytes += (*end)->bytes;
    for (const auto& each : (*end)->traffic->kept)
      if (each.lookups == 0) bytes += (*end)->key->size() + each.answer->response.size();
    if (bytes > settings_.batch_bytes && end != from.begin()) break;
  }
  writing_.assign(from.begin(), end);
  from.erase(from.begin(), end);
}

std::vector<Write> Table::take_writes(Instant now) {
  assert(writing_.empty());
  std::vector<Write> writes;
  // Locked rows are probably still locked. In a batch with other rows they would fail it each time.
  const bool retries = retry_at() <= now;
  fill_batch(retries ? locked_ : to_write_);
  if (retries) retry_at_ = never;  // until the batch has a result
  // All members write in the same order; otherwise two transactions could deadlock.
  std::ranges::sort(writing_, {}, [](const Entry* entry) { return std::string_view(*entry->key); });
  for (Entry* entry : writing_) {
    Traffic& traffic = *entry->traffic;
    traffic.write_wanted = false;
    traffic.writing = true;
    if (!traffic.has_tried(entry->row.version)) traffic.tried.push_back(entry->row.version);
    writes.push_back({*entry->key, entry->row, entry->stored});
    writes.back().erases = traffic.erasure.has_value();
    for (const auto& each : traffic.kept)
      if (each.lookups == 0) writes.back().answers.push_back(each.answer);
  }
  writing_since_ = writes.empty() ? never : now;
  return writes;
}

void Table::written(std::span<const Written> results, Now now) {
  assert(results.size() == writing_.size());
  writing_since_ = never;
  writes_fail_since_ = never;
  const auto entries = std::exchange(writing_, {});
  for (std::size_t i = 0; i < results.size(); ++i) {
    Entry& entry = *entries[i];
    entry.traffic->writing = false;
    entry.traffic->written_since = true;
    const Version has = results[i].stored ? entry.traffic->tried.back() : results[i].now.version;
    const bool in_doubt = entry.traffic->in_doubt;
    if (results[i].obstacle == Obstacle::locked &&
        (in_doubt || !is_late(entry.traffic->locked_since, now.steady))) {
      wait_for_lock(entry, results[i].cause, now.steady);
      continue;
    }
    entry.traffic->forget_lock();
    if (entry.traffic->has_tried(has))
      stored(entry, has);
    else if (results[i].obstacle == Obstacle::none)
      refused(entry, results[i].now);
    else
      drop_changes(entry, results[i].now, in_doubt ? Fate::late : Fate::dropped, results[i].cause);
    if (entry.has_unstored())
      want_write(entry);
    else if (entry.traffic->replaced_by && !entry.traffic->reading)
      take_replacement(entry);
    give_turns(entry, now);
    rest(entry);
  }
  if (!locked_.empty()) retry_at_ = std::min(retry_at_, now.steady + settings_.lock_pause);
}

// After a lost reply this member's own write may hold the lock, so the change stays until the store decides.
void Table::wait_for_lock(Entry& entry, const std::string& cause, Instant now) {
  Traffic& traffic = *entry.traffic;
  traffic.locked_since = std::min(traffic.locked_since, now);
  traffic.lock_cause = cause;
  if (is_late(traffic.locked_since, now)) settle_held(traffic, Fate::late, cause);
  traffic.write_wanted = true;
  locked_.push_back(&entry);
}

void Table::settle_held(Traffic& traffic, Fate fate, const std::string& cause) {
  for (const auto& answer : std::exchange(traffic.held, {}))
    events_.emplace_back(Settled{answer.id, fate, answer.saw, cause});
}

void Table::stored(Entry& entry, Version version) {
  Traffic& traffic = *entry.traffic;
  entry.stored = version;
  traffic.tried.clear();
  traffic.in_doubt = false;
  if (traffic.erasure && traffic.erasure->count() <= version.count()) {
    traffic.erasure.reset();
    traffic.lookups_before_erasure = traffic.lookups_taken;
  }
  for (auto& each : traffic.kept)
    if (each.lookups == 0 && each.made.count() <= version.count()) each.lookups = traffic.lookups_taken + 1;
  traffic.drop_kept();
  std::erase_if(traffic.held, [&](const Traffic::Held& answer) {
    if (entry.has_unstored() && answer.saw.count() > entry.stored.count()) return false;
    events_.emplace_back(Settled{answer.id, Fate::stored, answer.saw});
    return true;
  });
}

// Another member has changed the key, so everything based on the former value is stale.
void Table::refused(Entry& entry, const Row& row) {
  drop_changes(entry, row, entry.traffic->in_doubt ? Fate::unsure : Fate::refused, {});
}

// The key continues from `row`, the store's current row.
void Table::drop_changes(Entry& entry, const Row& row, Fate fate, const std::string& cause) {
  Traffic& traffic = *entry.traffic;
  traffic.tried.clear();
  traffic.in_doubt = false;
  settle_held(traffic, fate, cause);
  for (auto& run : traffic.running) run.void_ = run.void_ || run.saw.count() > entry.stored.count();
  std::erase_if(traffic.kept, [](const Traffic::Kept& each) { return each.lookups == 0; });
  traffic.erasure.reset();
  take(entry, row, 0);  // another member may also serve the key
}

// Adopts the row that was read during the write, unless the write returned a later one.
void Table::take_replacement(Entry& entry) {
  Traffic& traffic = *entry.traffic;
  const Row row = *std::exchange(traffic.replaced_by, std::nullopt);
  if (row.version.count() > entry.stored.count()) take(entry, row, 0);
  traffic.reads_done = traffic.reads_taken;
}

// Replaces the entry's row with the store's row.
void Table::take(Entry& entry, const Row& row, std::int64_t tenure) {
  if (entry.row.version != row.version) {
    ++entry.traffic->others_changes;
    entry.traffic->note(Traffic::Changed::elsewhere);
    // The change may have added or erased stored responses.
    entry.traffic->kept.clear();
    for (auto& next : entry.traffic->waiting) {
      next.answer = nullptr;
      next.lookup = 0;
      next.is_looked_up = false;
    }
  }
  entry.row = row;
  entry.stored = row.version;
  entry.tenure = tenure;
  entry.known = true;
  resize(entry);
}

// --- answers to requests that may be repeats

void Table::want_lookup(Entry& entry) {
  if (!std::exchange(entry.traffic->lookup_wanted, true)) to_look_up_.push_back(&entry);
}

std::vector<RepeatId> Table::take_lookups(Instant now) {
  assert(looking_up_.empty());
  std::vector<RepeatId> lookups;
  for (Entry* entry : std::exchange(to_look_up_, {})) {
    Traffic& traffic = *entry->traffic;
    traffic.lookup_wanted = false;
    ++traffic.lookups_taken;
    for (auto& next : traffic.waiting) {
      if (!next.repeat || next.answer || next.lookup != 0 || next.read > traffic.reads_done) continue;
      next.lookup = traffic.lookups_taken;
      ++traffic.looking_up;
      looking_up_.push_back({entry, next.id, traffic.others_changes});
      lookups.push_back(next.repeat);
    }
    rest(*entry);  // the waiting requests may all have ended
  }
  reading_since_ = lookups.empty() ? never : now;
  return lookups;
}

void Table::looked_up(std::span<const KeptAnswerPtr> answers, Now now) {
  assert(answers.size() == looking_up_.size());
  reading_since_ = never;
  read_failed_ = false;
  const auto all = std::exchange(looking_up_, {});
  for (std::size_t i = 0; i < all.size(); ++i) {
    Traffic& traffic = *all[i].entry->traffic;
    --traffic.looking_up;
    const auto next = std::ranges::find(traffic.waiting, all[i].id, &Access::id);
    if (next != traffic.waiting.end()) {
      if (answers[i]) next->answer = traffic.as_found(answers[i]);
      next->is_looked_up = traffic.others_changes == all[i].others_changes;
    }
    if (i + 1 < all.size() && all[i + 1].entry == all[i].entry) continue;
    give_turns(*all[i].entry, now);
    rest(*all[i].entry);
  }
}

void Table::lookups_failed(Now now) {
  reading_since_ = never;
  read_failed_ = true;
  const auto all = std::exchange(looking_up_, {});
  for (const auto& [entry, id, ignored] : all) {
    --entry->traffic->looking_up;
    if (std::erase_if(entry->traffic->waiting, [id](const auto& next) { return next.id == id; }) > 0)
      events_.emplace_back(Refused{id});
  }
  for (std::size_t i = 0; i < all.size(); ++i) {
    if (i + 1 < all.size() && all[i + 1].entry == all[i].entry) continue;
    give_turns(*all[i].entry, now);
    rest(*all[i].entry);
  }
}

void Table::write_failed(Now now) {
  writes_fail_since_ = std::min({writes_fail_since_, writing_since_, now.steady});
  writing_since_ = never;
  for (Entry* entry : std::exchange(writing_, {})) {
    Traffic& traffic = *entry->traffic;
    traffic.writing = false;
    traffic.in_doubt = true;
    traffic.forget_lock();
    want_write(*entry);
  }
  if (!locked_.empty()) retry_at_ = std::min(retry_at_, now.steady + settings_.lock_pause);
  // This includes the changes that did not fit into the batch.
  if (is_late(writes_fail_since_, now.steady))
    for (Entry* entry : to_write_) settle_held(*entry->traffic, Fate::late, {});
}

// --- memory

Table::Entry& Table::open(std::string_view key) {
  auto found = entries_.find(key);
  if (found == entries_.end()) {
    found = entries_.emplace(std::string(key), Entry{}).first;
    found->second.key = &found->first;
    resize(found->second);
    link(found->second);
  }
  Entry& entry = found->second;
  if (entry.traffic) return entry;
  unlink(entry);
  if (spare_.empty()) {
    entry.traffic = std::make_unique<Traffic>();
  } else {
    entry.traffic = std::move(spare_.back());
    spare_.pop_back();
  }
  return entry;
}

// Makes the entry evictable if it is no longer in use.
void Table::rest(Entry& entry) {
  if (!entry.traffic->idle()) return;
  entry.traffic->clear();
  if (spare_.size() < spare_traffic) spare_.push_back(std::move(entry.traffic));
  entry.traffic.reset();
  link(entry);
  evict();
}

void Table::evict() {
  while (oldest_ != nullptr && (bytes_ > settings_.memory || !settings_.stored)) {
    Entry& entry = *oldest_;
    unlink(entry);
    bytes_ -= entry.bytes;
    entries_.erase(entries_.find(*entry.key));
  }
}

void Table::link(Entry& entry) {
  entry.older = newest_;
  entry.newer = nullptr;
  (newest_ != nullptr ? newest_->newer : oldest_) = &entry;
  newest_ = &entry;
}

void Table::unlink(Entry& entry) {
  (entry.newer != nullptr ? entry.newer->older : newest_) = entry.older;
  (entry.older != nullptr ? entry.older->newer : oldest_) = entry.newer;
  entry.newer = entry.older = nullptr;
}

void Table::resize(Entry& entry) {
  const ValuePtr& value = entry.row.value;
  const std::size_t size = entry_overhead + 2 * entry.key->size() +
                           (value == nullptr ? 0 : value->bytes.size() + value->type.size());
  bytes_ += size - entry.bytes;
  entry.bytes = static_cast<std::uint32_t>(size);
}

bool Table::has_waiting(std::string_view key) const {
  const auto found = entries_.find(key);
  return found != entries_.end() && found->second.traffic && !found->second.traffic->waiting.empty();
}

std::uint64_t Table::holder(std::string_view key) const {
  const auto found = entries_.find(key);
  if (found == entries_.end() || !found->second.traffic) return 0;
  const auto& running = found->second.traffic->running;
  const auto first = std::ranges::find_if(running, &Traffic::Running::takes_turn);
  if (first == running.end()) return 0;
  return std::any_of(first + 1, running.end(), [](const auto& run) { return run.takes_turn; })
             ? 0
             : first->ticket;
}

std::string Table::lock_cause(std::string_view key) const {
  const auto found = entries_.find(key);
  return found != entries_.end() && found->second.traffic ? found->second.traffic->lock_cause : std::string();
}

std::size_t Table::unstored() const {
  return to_write_.size() + writing_.size() + locked_.size();
}

std::vector<std::string> Table::in_use(const std::function<bool(std::string_view)>& wanted) const {
  const auto is_used = [this](std::string_view key, const Entry& entry) {
    if (entry.has_unstored()) return true;
    // A GET's response can change the value, too. A long poll takes no turn and would delay the new owner.
    const bool runs = std::ranges::any_of(entry.traffic->running,
                                          [](const auto& run) { return !run.reads_only || run.takes_turn; });
    return runs || (!entry.traffic->waiting.empty() && !is_elsewhere(key));
  };
  std::vector<std::string> keys;
  for (const auto& [key, entry] : entries_)
    if (entry.traffic && wanted(key) && is_used(key, entry)) keys.push_back(key);
  return keys;
}

void Table::doubt(std::string_view key) {
  const auto found = entries_.find(key);
  if (found == entries_.end()) return;
  Entry& entry = found->second;
  entry.tenure = 0;
  if (entry.traffic) entry.traffic->tenure_wanted = entry.traffic->tenure_reading = 0;
}

void Table::set_in_use_elsewhere(std::vector<std::string> keys, bool wait, Now now) {
  std::ranges::sort(keys);
  elsewhere_.swap(keys);
  elsewhere_waits_ = wait;
  for (const auto& key : keys) {
    const auto found = entries_.find(key);
    if (found == entries_.end() || is_held_back(key)) continue;
    Entry& entry = found->second;
    entry.tenure = 0;  // the former owner may have changed the key since the row was read
    if (!entry.traffic) continue;
    entry.traffic->tenure_reading = 0;
    if (settings_.stored)
      for (auto& next : entry.traffic->waiting) {
        want_read(entry, next);
        next.read = entry.traffic->reads_taken + 1;
      }
    give_turns(entry, now);
  }
}

}  // namespace ringside::state
