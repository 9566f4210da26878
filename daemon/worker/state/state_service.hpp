// The state of keys for all workers of this node: one state::Table, and the threads that wait for the store.
// A worker's call blocks only while another thread accesses the table. Results that require waiting arrive as
// events on the worker's own thread (StateClient).
#pragma once

#include <array>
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
    store::Options store;  // `where` empty: no store; the service only gives turns
  };
  StateService(Settings, obs::StateMetrics&, std::size_t workers, std::uint64_t seed);
  ~StateService() { stop(); }
  StateService(const StateService&) = delete;
  StateService& operator=(const StateService&) = delete;

  // Connects to the store. A permanent failure is returned as one sentence. Other failures are logged and
  // retried until the store responds.
  // `told` is called on any thread: with the store's id when it starts to work, or the cause when it fails.
  using Told = std::function<void(std::string id, std::string trouble)>;
  Result<void, std::string> start(Told told);
  // Stores pending changes and joins the threads. Call after the workers stop and before they are destroyed.
  void stop();

  // --- from workers
  // `take` is called on any thread with the events of that worker's accesses. Call before the first access.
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

  // Keys that have a value in the store, as Store::list(). `answer` is called on any thread. It gets a failure
  // if limits::state_lists lists are waiting.
  using OnList = std::function<void(store::Answer<std::vector<store::Listed>>)>;
  void list(std::string prefix, std::string after, int most, OnList answer);

  // Alarms due before `until` that follow `after`, as Store::alarms(). `answer` is as for list().
  using OnAlarms = std::function<void(store::Answer<std::vector<state::Alarm>>)>;
  void alarms(state::Alarm after, WallTime until, int most, OnAlarms answer);
  // The same for the scheduler of alarms. It runs before waiting lists, so that they delay no alarm.
  void poll_alarms(state::Alarm after, WallTime until, OnAlarms answer);
  // `told` is called on any thread with alarms that this node has stored and that are due within
  // limits::alarm_ahead. Call before the first request.
  void on_alarms(std::function<void(std::vector<state::Alarm>)> told) { alarms_set_ = std::move(told); }

  // --- from the control thread, after the ring has changed
  [[nodiscard]] std::vector<std::string> in_use(const std::function<bool(std::string_view)>& wanted) const;
  void set_in_use_elsewhere(std::vector<std::string> keys, bool wait);
  void doubt(const std::vector<std::string>& keys);  // state::Table::doubt

  [[nodiscard]] bool has_store() const { return !settings_.store.where.empty(); }
  [[nodiscard]] std::string trouble() const;  // why the store is unavailable; for use after a failure
  [[nodiscard]] std::string trouble(std::string_view key) const;  // the same, or why the key's row is locked

 private:
  // Opens the store on first use. If that fails, the next use tries again.
  class Connection {
   public:
    explicit Connection(const store::Options& options) : options_(options) {}
    [[nodiscard]] store::Answer<store::Store*> get();

   private:
    const store::Options& options_;
    std::unique_ptr<store::Store> store_;
  };
  using Lock = std::unique_lock<std::mutex>;
  // A query for the thread that maintains the store. It gives its result to its caller, and also returns a
  // failure to that thread.
  using Query = std::function<store::Answer<void>(store::Answer<store::Store*>)>;

  // The threads that use the store. Each may fail alone, for example if a privilege is missing.
  enum Role : std::uint8_t { reader, writer, maintainer, roles };

  void serve_reads(Connection);
  void refuse_reads();
  [[nodiscard]] bool read_rows(Connection&, Lock&);     // false: the store is unavailable
  [[nodiscard]] bool read_answers(Connection&, Lock&);  // likewise
  [[nodiscard]] bool reads_again(Connection&, Lock&);   // likewise
  template <class Ask>
  static auto ask(Connection&, Lock&, Ask);  // releases the lock while the store works
  void write_rows(Connection);
  template <class Run, class OnResult>
  [[nodiscard]] static Query make_query(Run, OnResult);
  void add_list(Query);
  void maintain(Connection);
  [[nodiscard]] store::Answer<void> run_query(Connection&, Lock&);
  void fail_queries(const store::Failure&, Lock&);
  void watch_for_pauses();
  [[nodiscard]] std::vector<state::Alarm> alarms_soon(std::span<const state::Write>,
                                                      std::span<const state::Written>) const;
  void report(const state::Write&, const state::Written&);
  void deliver(Lock&);  // unlocks
  void failed(Role, const store::Failure&);
  void works(Role, const store::Store&);
  [[nodiscard]] std::string_view first_trouble() const;  // empty: no thread is failing
  void measure();
  [[nodiscard]] bool stops_within(Lock&, Duration);

  Settings settings_;
  obs::StateMetrics& metrics_;
  std::vector<Take> workers_;
  mutable std::mutex mutex_;
  state::Table table_;
  state::CallWaits call_waits_;
  std::condition_variable reads_, writes_, maintenance_, end_;
  std::deque<Query> queries_;
  std::function<void(std::vector<state::Alarm>)> alarms_set_;
  bool stopping_ = false;
  std::array<std::string, roles> troubles_;  // each thread's last failure; empty: it has succeeded since
  Told told_;
  bool works_ = false;
  obs::LogPace row_failures_;
  // If the process was paused, other members may serve its keys by now. Values in memory are not valid until
  // this node has had time to learn of that.
  Instant awake_{}, doubts_until_{};
  std::vector<std::thread> threads_;
};

}  // namespace ringside::worker
