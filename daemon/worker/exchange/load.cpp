#include "daemon/worker/exchange/load.hpp"

#include "daemon/base/limits.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/ring/hash.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"

namespace ringside::worker {
namespace {

api::KeyLoad& load_of(api::Stats& sum, std::uint32_t hash, std::string_view key, std::size_t bytes) {
  api::KeyLoad& load = sum.key_loads[{hash, std::string(key.substr(0, limits::hot_key_bytes))}];
  load.bytes = bytes;
  return load;
}

// Includes the time that an unfinished request has spent so far, so that a hanging handler shows up while it
// is still running.
void add_open_request(api::Stats& sum, const TimedRequest& open, Instant now) {
  if (!open.awaits_counting || !open.is_measured(open.step)) return;
  TimedRequest::Spent spent = open.spent;
  spent.of(open.step) += now - open.since;
  api::KeyLoad& load = load_of(sum, open.key_hash(), open.key(), open.key().size());
  load.times.add(spent.times());
  ++(open.step < obs::Step::app ? load.waiting : load.running);
}

api::OpenRequest describe_open_request(const TimedRequest& open, Instant now) {
  const IncomingRequest& request = open.exchange.request();
  const std::string_view target = request.http().target;
  const Instant started = open.exchange.started();
  return {.id = request.metadata.request_id,
          .method = std::string(request.http().method),
          .path = std::string(target.substr(0, std::min(target.find('?'), limits::span_text_bytes))),
          .step = open.step,
          .age = now - started,
          .in_step = now - std::max(open.since, started)};
}

}  // namespace

std::string_view TimedRequest::key() const {
  return exchange.request().has_key() ? std::string_view(exchange.request().key) : "";
}

std::uint32_t TimedRequest::key_hash() const {
  return exchange.request().has_key() ? exchange.forwarding().routing().key_hash() : 0;
}

void Load::count(std::string_view address, std::string_view key) {
  const auto owner = owners.find(address);
  if (owner != owners.end())
    ++owner->second;
  else
    owners.emplace(address, std::uint64_t{1});
  if (!key.empty() && rng.below(limits::hot_key_sample) == 0) keys.count(key, ring::fingerprint32(key));
}

// Counters of departed members are kept until the table exceeds limits::members.
void Load::forget_departed_members(const api::View& view) {
  if (owners.size() <= limits::members) return;
  boost::unordered::erase_if(
      owners, [&](const auto& item) { return api::kind_of(view, item.first) == PeerKind::unknown; });
}

void Load::erase_turn_details(const obs::ErasedKeys& erased) {
  recent_turns.erase_details(erased);
  for (TimedRequest& open : at_app)
    if (erased.has(open.key())) open.is_key_erased = true;
}

void Load::add_to(api::Stats& sum, Instant now) const {
  api::Stats stats;
  for (const auto& [address, requests] : owners) stats.owners.emplace(address, requests);
  for (const auto& slot : keys.sorted())
    stats.hot_keys.push_back({std::string(slot.shown()), slot.bytes, slot.count, slot.error});
  stats.counted = keys.counted();
  api::add(sum, stats);

  const std::string_view inquired_key = sum.inquiry ? std::string_view(sum.inquiry->key) : "";
  const std::uint32_t hash = ring::fingerprint32(inquired_key);
  slow_keys.for_each(now, [&](const obs::SlowKeys::Slot& slot) {
    if (!sum.inquiry ||
        (slot.hash == hash && slot.bytes == inquired_key.size() && inquired_key.starts_with(slot.shown())))
      load_of(sum, slot.hash, slot.shown(), slot.bytes).times.add(slot.times);
  });
  if (sum.inquiry) {
    if (inquired_key.empty()) {
      recent_turns.collect_newest_failures(sum.inquiry->failed_turns);
    } else {
      recent_turns.collect(inquired_key, sum.inquiry->turns);
      recent_turns.collect(inquired_key, sum.inquiry->failed_turns);
    }
    sum.inquiry->clocks = {Clock::now(), net::wall_now()};
  }
  std::size_t shown = 0;
  for (const TimedRequest& open : at_app) {
    if (sum.inquiry && open.key() != inquired_key) continue;
    add_open_request(sum, open, now);
    if (sum.inquiry && shown++ < limits::key_requests_shown)
      sum.inquiry->requests.push_back(describe_open_request(open, now));
  }
}

}  // namespace ringside::worker
