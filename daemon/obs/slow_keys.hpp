// Finds the keys with the slowest requests, in constant memory and constant time for each request. A value.
//
// The table is set-associative, like a processor's cache: a key's hash selects a few slots. A key without a slot
// takes the one whose slowest request was fastest, if its own request was slower. So a million fast keys cannot
// displace a slow one. There is one table for the present period, and one for the period before.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <memory>
#include <string_view>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"

namespace ringside::obs {

// What a request does at a member. Its steps follow each other without a gap.
enum class Step : std::uint8_t {
  routing,   // it has just arrived
  owner,     // it waits for a member that can serve its key
  forward,   // it is at another member
  body,      // it waits for its own body, before its turn or before a stored response
  turn,      // it waits for the key's turn or value
  queue,     // it waits for a slot at the app, or for an app that restarts
  app,       // it is at this node's app
  commit,    // the app's response waits for the store
  response,  // the head of the response has been passed on
};

// The sums of some requests' times, at the member that has served them.
struct KeyTimes {
  std::uint64_t requests = 0;
  std::uint64_t at_app = 0, in_commit = 0;  // how many of them have reached these steps
  Duration waited{}, app{}, commit{};       // `waited`: Step::turn and Step::queue
  Duration longest{};                       // all three times of one request
  Duration longest_wait{};                  // `waited` and `commit` of one request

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

  // A request that still waits does not count in the later means, or a long queue would make a handler look fast.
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
    KeyTimes times{};                   // since the key has had the slot; no requests: the slot is free
    std::array<char, limits::hot_key_bytes> first{};
    [[nodiscard]] std::string_view shown() const {
      return {first.data(), std::min<std::size_t>(bytes, first.size())};
    }
  };

  // Counts a request that has ended at `now`, and has taken some time. Only the first call allocates memory.
  void count(std::string_view key, std::uint32_t hash, const KeyTimes& times, Instant now) {
    if (now >= period_ends_) begin_period(now);
    Set& set = (*present_)[hash % present_->size()];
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
    std::ranges::copy(shown, fastest->first.begin());
  }

  // Calls `visit` with the slots of the present period and of the one before. A key may be in both.
  void for_each(Instant now, const auto& visit) const {
    const auto visit_all = [&](const Table& table) {
      for (const Set& set : table)
        for (const Slot& slot : set)
          if (slot.times.requests > 0) visit(slot);
    };
    if (!present_) return;
    if (now < period_ends_) visit_all(*previous_);
    if (now < period_ends_ + limits::slow_keys_period) visit_all(*present_);
  }

 private:
  using Set = std::array<Slot, 4>;
  using Table = std::array<Set, limits::slow_keys_kept / std::tuple_size_v<Set>>;

  [[gnu::cold]] void begin_period(Instant now) {
    const bool follows = present_ && now < period_ends_ + limits::slow_keys_period;
    period_ends_ = (follows ? period_ends_ : now) + limits::slow_keys_period;
    for (auto* table : {&present_, &previous_})
      if (!*table) *table = std::make_unique<Table>();
    std::swap(present_, previous_);
    present_->fill({});
    if (!follows) previous_->fill({});
  }

  std::unique_ptr<Table> present_, previous_;
  Instant period_ends_ = Instant::min();
};

}  // namespace ringside::obs
