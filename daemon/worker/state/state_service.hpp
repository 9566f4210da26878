// The state of keys for all workers of this node: one state::Table, and the threads that wait for the store. A worker
// calls functions that never block for longer than another one needs for a look into the table; what has to wait
// comes back as events on the worker's own thread (StateClient).
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "daemon/base/result.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/obs/log_pace.hpp"
#include "daemon/state/call_waits.hpp"
#include "daemon/state/table.hpp"
#include "daemon/store/store.hpp"

namespace ringside::worker {

class StateService {
 public:
  struct Settings {
    state::Table::Settings table;
    store::Options store;  // `where` empty: there is none, and the service only gives turns
  };
  StateService(Settings, obs::StateMetrics&, std::size_t workers, std::uint64_t seed);
  ~StateService() { stop(); }
  StateService(const StateService&) = delete;
  StateService& operator=(const StateService&) = delete;

  // Reaches the store for the first time. A failure that will not end by itself is returned, in one sentence; others are
  // logged, and tried again until the store answers.
  // `told`: on any thread, with the store's id when it begins to work, and with what is wrong when it does not.
  using Told = std::function<void(std::string id, std::string trouble)>;
  Result<void, std::string> start(Told told);
  // Stores what has been answered, and ends the threads. After the workers' threads have ended, and before the workers.
  void stop();

  // --- from workers
  // `take` is called on any thread with events of that worker's accesses. Before the first of these.
  using Take = std::function<void(std::vector<state::Event>)>;
  void connect(std::size_t worker, Take take);
  [[nodiscard]] static state::AccessId id_of(std::size_t worker, std::uint64_t number) {
    return {(std::uint64_t{worker} << 48) | number};
  }
  [[nodiscard]] state::Begun begin(std::string_view key, const state::Access&, state::Seen&);
  [[nodiscard]] state::Answered answer(std::string_view key, state::AccessId, const state::Change*);
  void end(std::string_view key, state::AccessId);
  [[nodiscard]] bool has_waiting(std::string_view key) const;
  void note_shown(std::string_view key, std::string_view callers);
  [[nodiscard]] bool was_shown(std::string_view key, state::AccessId) const;

  // As in state::CallWaits: the paths of a call that waits for the key's turn, and those of a call that runs.
  [[nodiscard]] state::WaitPaths waits_for(const std::string& key) const;
  [[nodiscard]] state::WaitPaths waits_of(std::uint64_t ticket) const;
  void set_waits(std::uint64_t caller, std::uint64_t call, state::WaitPaths);

  // Keys that have a value in the store, as Store::list(). `answer` is called on another thread.
  using OnList = std::function<void(store::Answer<std::vector<store::Listed>>)>;
  void list(std::string prefix, std::string after, int most, OnList answer);

  // The alarms that are due before `until`, behind `after`, as Store::alarms(). `answer` is called on another thread.
  using OnAlarms = std::function<void(store::Answer<std::vector<state::Alarm>>)>;
  void alarms(state::Alarm after, WallTime until, int most, OnAlarms answer);
  // `told` is called on any thread with alarms that were stored here and are due within limits::alarm_ahead. Before the
  // first request.
  void on_alarms(std::function<void(std::vector<state::Alarm>)> told) { alarms_set_ = std::move(told); }

  // --- from the control thread, after the ring has changed
  [[nodiscard]] std::vector<std::string> in_use(const std::function<bool(std::string_view)>& wanted) const;
  void set_in_use_elsewhere(std::vector<std::string> keys, bool wait);
  void doubt(const std::vector<std::string>& keys);  // state::Table::doubt

  [[nodiscard]] bool has_store() const { return !settings_.store.where.empty(); }
  [[nodiscard]] std::string trouble() const;  // why the store cannot be used, after it could not be
  [[nodiscard]] std::string trouble(std::string_view key) const;  // the same, or why this key's row cannot

 private:
  // A store that is opened when it is needed, and again after it could not be.
  class Connection {
   public:
    explicit Connection(const store::Options& options) : options_(options) {}
    [[nodiscard]] store::Answer<store::Store*> get();

   private:
    const store::Options& options_;
    std::unique_ptr<store::Store> store_;
  };
  using Lock = std::unique_lock<std::mutex>;

  void serve_reads();
  [[nodiscard]] bool read_rows(Connection&, Lock&);     // false: the store does not answer
  [[nodiscard]] bool read_answers(Connection&, Lock&);  // likewise
  [[nodiscard]] bool reads_again(Connection&, Lock&);   // likewise
  template <class Ask>
  static auto ask(Connection&, Lock&, Ask);  // unlocked
  void write_rows();
  void maintain();
  [[nodiscard]] std::vector<state::Alarm> alarms_soon(std::span<const state::Write>,
                                                      std::span<const state::Written>) const;
  void report(const state::Write&, const state::Written&);
  void deliver(Lock&);  // unlocks
  void failed(const store::Failure&);
  void works(const store::Store&);
  void measure();
  void stay_awake();
  [[nodiscard]] bool stops_within(Lock&, Duration);

  Settings settings_;
  obs::StateMetrics& metrics_;
  std::vector<Take> workers_;
  mutable std::mutex mutex_;
  state::Table table_;
  state::CallWaits call_waits_;
  std::condition_variable reads_, writes_, end_;
  std::deque<std::function<void(store::Answer<store::Store*>)>>
      questions_;  // for the thread that maintains the store
  std::function<void(std::vector<state::Alarm>)> alarms_set_;
  bool stopping_ = false;
  std::string trouble_;
  Told told_;
  bool works_ = false;
  obs::LogPace row_failures_;
  // The process may have been stopped, and others may serve its keys by now. Until it has heard of that, values in memory do
  // not count.
  Instant awake_ = Clock::now(), doubts_until_ = Clock::now();
  std::vector<std::thread> threads_;
};

}  // namespace ringside::worker
