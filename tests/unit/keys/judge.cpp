#include "tests/unit/keys/judge.hpp"

#include <algorithm>

namespace ringside::state_world {
namespace {

std::size_t count_of(const std::string& value, const std::string& what) {
  std::size_t count = 0;
  for (auto at = value.find(what); at != value.npos; at = value.find(what, at + what.size())) ++count;
  return count;
}

std::string name_of(const Request& request) {
  return "request " + std::to_string(request.access.id.value);
}

}  // namespace

std::string mark(std::uint64_t id) {
  return "<" + std::to_string(id) + ">";
}

Judge::Judge(const std::vector<SimulatedKey>& keys, const std::deque<Request>& requests)
    : keys_(keys), requests_(requests), stored_(keys.size(), {{{}, Instant{}}}) {}

void Judge::on_row(std::size_t key, const keys::Row& before, const keys::Row& row, Instant now) {
  const std::string value(row.value ? row.value->bytes() : "");
  const std::string& last = stored_[key].back().value;
  if (row.version.count() <= before.version.count()) violated("the version in the store has not grown");
  if (keys_[key].is_counted && (value.size() <= last.size() || !value.starts_with(last)))
    violated("the store has lost a change: " + last + " became " + value);
  stored_[key].push_back({value, now});
}

void Judge::on_answer(const Request& request, bool is_latest) {
  if (!keys_[request.key].is_counted) {
    const auto writer = std::ranges::find_if(requests_, [&](const Request& each) {
      return each.changes && request.shows == mark(each.access.id.value);
    });
    if (writer != requests_.end() && writer->told == Told::not_changed)
      violated(name_of(request) + " shows the value of " + name_of(*writer) + ", which has changed nothing");
    return;
  }
  const auto& rows = stored_[request.key];
  const auto size = [](const Stored& row) { return row.value.size(); };
  const auto first = std::ranges::lower_bound(rows, request.shows.size(), {}, size);
  const auto next = std::ranges::upper_bound(rows, request.shows.size(), {}, size);
  if (first == rows.end() || !first->value.starts_with(request.shows))
    violated(name_of(request) + " shows a value that the store never had: " + request.shows);
  else if (is_latest && next != rows.end() && next->since < request.sent)
    violated(name_of(request) + " shows a value that was replaced before it was sent: " + request.shows);
}

void Judge::on_run(const Request& request, bool is_latest) {
  if (!is_latest && count_of(request.shows, mark(request.first)) == 0) return;
  for (const Request& each : requests_)
    if (each.first == request.first && each.told == Told::changed && each.ended < request.sent)
      violated(name_of(request) + " runs, although " + name_of(each) + " was answered before it was sent");
}

void Judge::at_the_end() {
  for (const Request& request : requests_) {
    const std::string id = mark(request.first);
    if (request.phase != Request::Phase::over) violated(name_of(request) + " has never ended");
    if (!request.changes) continue;
    const auto& rows = stored_[request.key];
    if (!keys_[request.key].is_counted) {
      if (request.told == Told::not_changed && std::ranges::count(rows, id, &Stored::value) > 0)
        violated(name_of(request) + " was told that it has changed nothing, and was stored");
      continue;
    }
    const auto count = count_of(rows.back().value, id);
    const bool may_count = std::ranges::any_of(requests_, [&](const Request& each) {
      return each.first == request.first && each.told != Told::not_changed;
    });
    if (count > (may_count ? 1U : 0U) || (count == 0 && request.told == Told::changed))
      violated(name_of(request) + " counts " + std::to_string(count) + " times");
  }
}

}  // namespace ringside::state_world
