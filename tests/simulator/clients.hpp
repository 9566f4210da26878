// The scripted clients. Most work is for the plan's keys, and is judged after the run (checks.hpp). Work that needs a key
// of its own is a short story, which judges its own steps.
#pragma once

#include "tests/simulator/cluster.hpp"

namespace ringside::simulator {

class Clients {
 public:
  Clients(const Plan&, History&, Cluster&);

  // Starts work at the plan's rate until Plan::load_ends. Blocks until then.
  void make_load();
  void await_work();
  void cancel_schedules();
  // Reads each key, changes it, and reads it again. Returns the first call that has failed, or null.
  const Call* try_all_keys();
  // These stories play faults of their own (stories_of_jobs.cpp).
  void poison(const std::string& key);
  void live_a_year(const std::string& key);

  // --- for the work of features too

  // Starts the story for `count` new keys at that time.
  void begin_at(Time, int count, const Task& story);
  void start(std::function<void()>);
  Call& call(Call, const HttpMessage&, Duration max_wait = 70s);
  // Repeats the request until the response is no failure of the cluster, or until that should have healed.
  Call& insist(const Call&, const HttpMessage&);
  // Sends the operation to the app, by the API or by one of the ingress's routes.
  Call& route(const Operation&, std::string prefix = "", Fields = {}, Duration max_wait = 70s);
  Call& send(Operation& message, Fields = {});
  Operation* send_job(const std::string& key, Script, Fields = {});  // see stories_of_jobs.cpp
  void report(std::string check, const std::string& key, std::string text);
  [[nodiscard]] std::span<const std::string> plan_keys() const { return keys_; }

 private:
  friend class FeatureWork;

  void meet_faults();
  Script draw_script();
  const std::string& any_key() { return keys_[rng_.below(keys_.size())]; }
  bool sometimes(Work work, std::uint64_t one_in) { return plan_.has(work) && rng_.chance(1, one_in); }

  // Stories of turns and rows, each for a new key (stories_of_turns.cpp).
  void erase(const std::string& key);
  void expire(const std::string& key);
  void queue_up(const std::string& key);
  void write_in_reads(const std::string& key);
  void overwrite_unseen(const std::string& key);
  void repeat_with_other_body(const std::string& key);
  void upgrade(const std::string& key);
  void obstruct_row(const std::string& key);
  void contend(const std::string& key);
  void write_alone(const std::string& key);
  void repeat_after_rival(const std::string& key);
  void fill_memory(const std::string& key);
  void watch_job(const std::string& key);
  void keep_busy(const std::string& key);
  void begin_keys(const std::string& prefix);

  // Work for one of the plan's keys (clients.cpp).
  void post(const std::string& key);
  void route_or_leave(const Operation&);
  void get(const std::string& key);
  void repeat(const std::string& key);
  const Call& read_state(const std::string& key);
  void read_and_put(const std::string& key);
  void put_after_read(const std::string& key);
  void send_message(const std::string& key);

  // Stories about where a key is served (stories_of_placement.cpp).
  void pin(const std::string& key);
  void learn(const std::string& key);
  void learn_in_delivery(const std::string& key);
  void learn_twice(const std::string& key);
  void crowd(const std::string& key);
  void call_actor(const std::string& name);

  // --- stories_of_moves.cpp
  void span_move(const std::string& key);
  void queue_across_move(const std::string& key);
  void deadlock_across_move(const std::string& key);
  void outlast_drain(const std::string& key);
  const Call& read_learned(const std::string& key, Duration takes);
  void use_session(const std::string& key, const std::string& prefix, std::string holder, Time used);
  void expect_unknown(const std::string& key);
  void expect_holder(const std::string& key, const std::string& holder, const std::string& server);

  // Stories about ringside's own calls (stories_of_calls.cpp).
  void keep_calling(const std::string& key);
  [[nodiscard]] Duration calls_lead() const;  // how long before a fault that story begins

  // Stories about messages (stories_of_messages.cpp).
  void withdraw_message(const std::string& key);
  void cancel_when_due(const std::string& key);
  void repeat_message(const std::string& key);
  void cancel_in_turn(const std::string& key);
  void refuse_message(const std::string& key);
  void inherit_messages(const std::string& key);
  void fan_out(const std::string& key);
  void fan_in(const std::string& key);

  // Stories about jobs (stories_of_jobs.cpp).
  void stop_job(const std::string& key);
  void exhaust_job(const std::string& key);
  void compensate_job(const std::string& key);
  void limit_job(const std::string& key);
  void limit_concurrency(const std::string& key);
  void limit_rate(const std::string& key);
  void pause_path(const std::string& key);
  void watch_and_leave(const std::string& key);

  const Plan& plan_;
  History& history_;
  Cluster& cluster_;
  Rng rng_ = Scheduler::current()->process.chance.fork();
  std::vector<std::string> keys_;
  std::map<std::string, int> busy_;  // tasks of each key
  std::vector<Thread*> tasks_;
};

}  // namespace ringside::simulator
