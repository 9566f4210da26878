// Finds the keys with the slowest requests, using constant memory and constant time per request. Pure: no
// clock, I/O or threads.
//
// The table is set-associative, like a CPU cache: a key's hash selects a small set of slots. A new key evicts
// the key in that set whose slowest request was fastest, but only if its own request was slower still. So
// even a million fast keys cannot displace a slow one. There is one table for the current period and one for
// the previous period.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <memory>
#include <string_view>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"

namespace ringside::obs {

// What a request is currently doing on a member. A request is always in exactly one step. Its turn is the
// exclusive right to use its key.
enum class Step : std::uint8_t {
  routing,   // just arrived
  owner,     // waiting for a member that can serve its key
  forward,   // forwarded to another member
  body,      // waiting for its own body, before its turn or before a stored response is sent
  turn,      // waiting for the key's turn or state
  queue,     // waiting for a free slot at the app, or for the app to restart
  app,       // being handled by this node's app
  commit,    // the app has responded, and the commit is waiting for the store
  response,  // the response headers have been passed on
};

// The total times of a set of requests, measured on the member that served them.
struct KeyTimes {
  std::uint64_t requests = 0;
  std::uint64_t at_app = 0, in_commit = 0;  // how many of the requests reached these steps
  Duration waited{}, app{}, commit{};       // `waited` covers Step::turn and Step::queue
  Duration longest{};                       // the largest waited + app + commit of any request
  Duration longest_wait{};                  // the largest waited + commit of any request

  [[nodiscard]] static KeyTimes of_request(Duration waited, Duration app, Duration commit) {
    return {1,
            app > Duration::zero(),
            commit > Duration::zero(),
            waited,
            app,
            commit,
            waited + app + commit,
            waited + commit};
  }
  void add(const KeyTimes& more) {
    requests += more.requests;
    at_app += more.at_app;
    in_commit += more.in_commit;
    waited += more.waited;
    app += more.app;
    commit += more.commit;
    longest = std::max(longest, more.longest);
    longest_wait = std::max(longest_wait, more.longest_wait);
  }

  // The app and commit means only cover requests that reached those steps. Otherwise a long queue would make
  // a handler look fast.
  [[nodiscard]] Duration mean_waited() const { return mean(waited, requests); }
  [[nodiscard]] Duration mean_app() const { return mean(app, at_app); }
  [[nodiscard]] Duration mean_commit() const { return mean(commit, in_commit); }

 private:
  static Duration mean(Duration sum, std::uint64_t count) {
    return sum / static_cast<Duration::rep>(std::max<std::uint64_t>(count, 1));
  }
};

class SlowKeys {
 public:
  struct Slot {
    std::uint32_t hash = 0, bytes = 0;  // of the whole key
    KeyTimes times{};                   // since the key got the slot; no requests: a free slot
    std::array<char, limits::hot_key_bytes> key_prefix{};  // the start of the key
    [[nodiscard]] std::string_view shown() const {
      return {key_prefix.data(), std::min<std::size_t>(bytes, key_prefix.size())};
    }
  };

  // Records a request that ended at `now`. Its time must be greater than zero. Only the first call allocates
  // memory.
  void count(std::string_view key, std::uint32_t hash, const KeyTimes& times, Instant now) {
    if (now >= period_ends_) begin_period(now);
    Set& set = (*current_)[hash % current_->size()];
    const std::string_view shown = key.substr(0, limits::hot_key_bytes);
    Slot* fastest = &set.front();
    for (Slot& slot : set) {
      if (slot.hash == hash && slot.bytes == key.size() && slot.shown() == shown)
        return slot.times.add(times);
      if (slot.times.longest < fastest->times.longest) fastest = &slot;
    }
    if (times.longest <= fastest->times.longest) return;
    fastest->hash = hash;
    fastest->bytes = static_cast<std::uint32_t>(key.size());
    fastest->times = times;
    std::ranges::copy(shown, fastest->key_prefix.begin());
  }

  // Calls `visit` for each used slot of the current and the previous period. A key may appear in both.
  void for_each(Instant now, const auto& visit) const {
    const auto visit_all = [&](const Table& table) {
      for (const Set& set : table)
        for (const Slot& slot : set)
          if (slot.times.requests > 0) visit(slot);
    };
    if (!current_) return;
    if (now < period_ends_) visit_all(*previous_);
    if (now < period_ends_ + limits::slow_keys_period) visit_all(*current_);
  }

 private:
  using Set = std::array<Slot, 4>;
  using Table = std::array<Set, limits::slow_keys_kept / std::tuple_size_v<Set>>;

  [[gnu::cold]] void begin_period(Instant now) {
    const bool is_consecutive = current_ && now < period_ends_ + limits::slow_keys_period;
    period_ends_ = (is_consecutive ? period_ends_ : now) + limits::slow_keys_period;
    for (auto* table : {&current_, &previous_})
      if (!*table) *table = std::make_unique<Table>();
    std::swap(current_, previous_);
    current_->fill({});
    if (!is_consecutive) previous_->fill({});
  }

  std::unique_ptr<Table> current_, previous_;
  Instant period_ends_ = Instant::min();
};

}  // namespace ringside::obs
