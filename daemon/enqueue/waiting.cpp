#include "daemon/enqueue/waiting.hpp"

#include <algorithm>
#include <map>

#include "daemon/enqueue/limits.hpp"
#include "daemon/messages/effects.hpp"
#include "daemon/worker/request/fields.hpp"

namespace ringside::enqueue {
namespace {

// Chooses the overtaking jobs from a key's rows, which it must see in the order of their calls. Jobs without a delay
// keep their order, as do jobs with the same name.
class Overtaking {
 public:
  explicit Overtaking(Openings openings) : openings_(std::move(openings)) {}

  void consider(const api::Effect& effect, EnqueuedJob job) {
    const std::string name(effect.get("name").value_or(""));
    const auto delay = effect.get("delay");
    const bool repeats = effect.get("every") || effect.get("cron"), keeps_order = !delay && !repeats;
    const bool is_accepted = openings_.names.contains(name) || (!repeats && is_due(delay, job.sent_at));
    if (held_names_.contains(name) || (keeps_order && (holds_ordered_ || !is_accepted))) {
      holds_ordered_ = holds_ordered_ || keeps_order;
      if (!name.empty()) held_names_.insert(name);
    } else if (is_accepted) {
      choose(name, std::move(job));
    } else if (!name.empty()) {
      skipped_[name].push_back(std::move(job));
    }
  }

  [[nodiscard]] std::vector<EnqueuedJob> take_chosen() { return std::move(chosen_); }

 private:
  [[nodiscard]] bool is_due(std::optional<std::string_view> delay, WallTime sent_at) const {
    if (!openings_.due_by || !delay) return openings_.due_by.has_value();
    const auto due = worker::parse_alarm(*delay, sent_at);
    return !due || *due <= *openings_.due_by;  // an invalid job is dead-lettered, so it needs no place
  }

  // The earlier rows with the job's name come along, or they would replace it later. So do the later ones, or it
  // might run although it has been replaced.
  void choose(const std::string& name, EnqueuedJob job) {
    if (auto earlier = skipped_.extract(name))
      std::ranges::move(earlier.mapped(), std::back_inserter(chosen_));
    if (!name.empty()) openings_.names.insert(name);
    chosen_.push_back(std::move(job));
  }

  Openings openings_;
  std::vector<EnqueuedJob> chosen_;
  std::map<std::string, std::vector<EnqueuedJob>> skipped_;  // by name; these only lack a place
  bool holds_ordered_ = false;        // a job without a delay has to wait, and so do all later ones
  std::set<std::string> held_names_;  // the names of those jobs
};

using Depth = messages::StagedSearch::Depth;

// Returns the operation that deletes the rows in this range that have this name, or nullopt if the search gives up.
store::Answer<std::optional<Import>> named_rows(store::Sql& db, std::string_view key, std::string_view name,
                                                NumberRange range, Depth depth) {
  const std::size_t page = depth == Depth::quick ? limits::import_jobs : limits::scanned_rows;
  Import rows{};
  for (std::size_t count = page; count == page;) {
    count = 0;
    // The oldest version counts, so that no import goes unnoticed.
    const bool has_version = !rows.numbers.empty();
    auto version = scan_jobs(db, key, range, page, [&](const EnqueuedJob& job) {
      ++count;
      range.first = job.number + 1;
      if (job.effect.find(R"("name")") == std::string::npos) return;  // much cheaper than parsing
      if (const auto effect = effect_of(key, job); effect && effect->get("name") == name)
        rows.numbers.push_back(job.number);
    });
    if (!version) return std::move(version).error();
    if (!has_version) rows.read_at = *version;
    if ((depth == Depth::quick && count == page) || rows.numbers.size() > limits::scanned_rows)
      return {boost::system::in_place_value, std::nullopt};
  }
  return {boost::system::in_place_value, std::move(rows)};
}

}  // namespace

std::optional<api::Effect> effect_of(std::string_view key, const EnqueuedJob& job) {
  const std::array kinds{&messages::send_syntax()};
  std::vector<api::Effect> effects;
  const auto parsed = api::parse_effects("[" + job.effect + "]", kinds, effects);
  if (!parsed || effects.size() != 1 || effects.front().subject() != key) return std::nullopt;
  return std::move(effects.front());
}

store::Answer<messages::StagedSearch> find_named_jobs(store::Sql& db, std::string_view key,
                                                      std::string_view name, Depth depth) {
  auto result = named_rows(db, key, name, {}, depth);
  // Searching a long backlog may take longer than the time between two imports, so get a fresh version.
  if (depth == Depth::full && result && *result && !(*result)->numbers.empty())
    result = named_rows(db, key, name, {(*result)->numbers.front(), (*result)->numbers.back()}, depth);
  if (!result) return std::move(result).error();
  const std::optional<Import>& rows = *result;
  messages::StagedSearch search{.has_given_up = !rows};
  if (rows && !rows->numbers.empty())
    search.found = {rows->read_at, last_import,
                    [removal = *rows](keys::Operations& operations) { operations.add(Import(removal)); }};
  return search;
}

Openings::Openings(std::string_view key, const messages::OutboxPtr& outbox, WallTime now) {
  std::size_t due = 0, due_bytes = 0;
  for (const messages::MessagePtr& each : messages::messages_of(outbox)) {
    if (!each->name.empty() && each->receiver == key && !each->is_detached) names.insert(each->name);
    if (!each->keeps_order && each->failures == 0 && each->due > now) continue;
    ++due;
    due_bytes += each->bytes();
  }
  // Only the head of a delayed list is known to be due. A refill soon takes it, unless due jobs are piling up.
  const bool is_backed_up = due > limits::resident_per_queue / 2 || due_bytes > limits::resident_bytes / 2;
  for (const messages::SpillList& list : outbox ? outbox->lists : std::span<const messages::SpillList>()) {
    if (list.kind == messages::SpillList::Kind::delayed && (list.totals.due > now || !is_backed_up)) continue;
    due += static_cast<std::size_t>(list.totals.messages);
    due_bytes += static_cast<std::size_t>(list.totals.bytes);
  }
  // A due job can bring a delayed replacement with it, so even these imports could fill the reserve in the end.
  const bool is_reserve_low = outbox && (outbox->messages.size() >= limits::outbox_messages * 3 / 2 ||
                                         outbox->bytes >= limits::outbox_bytes * 3 / 2);
  if (due < limits::import_jobs && due_bytes < limits::import_bytes && !is_reserve_low) due_by = now;
}

// One statement scans the rows. With several, it could miss a job that commits in between, yet see a later one.
store::Answer<EnqueuedJobs> read_overtaking_jobs(store::Sql& db, std::string_view key, Openings openings) {
  Overtaking overtaking(std::move(openings));
  auto version = scan_jobs(db, key, {}, limits::scanned_rows, [&](EnqueuedJob job) {
    const auto effect = effect_of(key, job);
    overtaking.consider(effect ? *effect : api::Effect{&messages::send_syntax()}, std::move(job));
  });
  if (!version) return std::move(version).error();
  EnqueuedJobs found{*version, overtaking.take_chosen(), true};
  if (auto done = read_bodies(db, key, found.jobs); !done) return std::move(done).error();
  return found;
}

}  // namespace ringside::enqueue
