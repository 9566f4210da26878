// Jobs whose handlers record steps, and fail or are cut off between them. Each job has keys of its own.
#include <algorithm>

#include "tests/simulator/app.hpp"
#include "tests/simulator/clients.hpp"

namespace ringside::simulator {
namespace {

class StepWork final : public FeatureWork {
 public:
  using FeatureWork::FeatureWork;

  void begin_load() override {
    if (!plan_.has(Work::steps)) return;
    for (int i = 0; i < 3; ++i) begin(between(rng_, Plan::load_begins, Plan::load_ends));
  }

  void meet(const Fault& fault) override {
    if (plan_.has(Work::steps)) begin(fault.at - between(rng_, 0s, 1s));
  }

  void check_after_stop() override {
    for (const Job& job : jobs_)
      if (!job.key.empty()) check_store(job);
  }

 private:
  struct Recording {
    std::string step, result;
    Time confirmed = forever;
  };
  struct Job {
    int failures;       // so many more attempts fail after a step
    std::string key{};  // the one that handles it; empty: it hasn't run
    std::deque<Recording> recordings{};
  };

  void begin(Time at) {
    clients_.begin_at(at, 1, [this](Clients&, const std::string& key) { send_job(key); });
  }

  // Some jobs are dead-lettered by their first failure, and half of those are retried.
  void send_job(const std::string& sender) {
    Job& job = jobs_.emplace_back(Job{static_cast<int>(rng_.below(3))});
    const bool may_die = rng_.chance(1, 3);
    const Script script{.further_calls = [this, &job](Handler& handler) { return run_steps(job, handler); }};
    clients_.send_job(sender, script, may_die ? Fields{{"ringside-max-attempts", "1"}} : Fields{});
    if (!may_die || rng_.chance(1, 2)) return;
    sleep(5s);
    clients_.call({.key = sender, .may_fail = true}, {"POST", "/v1/messages/" + sender + "/job/retry"});
  }

  // Returns whether the attempt succeeds.
  bool run_steps(Job& job, Handler& handler) {
    job.key = history_.operation(history_.run(handler.run()).operation).key;
    for (const char* step : {"reserve", "charge", "ship"}) {
      if (!run_step(job, handler, step)) return false;
      if (rng_.chance(1, 2) && job.failures-- > 0) return false;
    }
    return true;
  }

  bool run_step(Job& job, Handler& handler, const std::string& step) {
    const std::string path =
        "/v1/steps/" + job.key + "/" + history_.run(handler.run()).message_id + "/" + step;
    const Call& lookup = handler.call({job.key}, {"GET", path});
    if (lookup.has_failed()) return false;
    if (lookup.response.is_success()) {
      if (std::ranges::count(job.recordings, lookup.response.body, &Recording::result) == 0 ||
          !lookup.response.body.starts_with(step))
        clients_.report("wrong_step", job.key, lookup.request + " gives " + lookup.response.body);
      return true;
    }
    const auto was_recorded = [&](const Recording& each) {
      return each.step == step && each.confirmed < lookup.span.begin;
    };
    // After a failure, a handler can outlast the attempt that has completed its job.
    if (std::ranges::any_of(job.recordings, was_recorded) && completing_run(job) == 0)
      clients_.report("step_ran_twice", job.key,
                      lookup.request + " finds no result, although one was recorded");

    sleep(between(rng_, 0s, 500ms));
    Recording& recording = job.recordings.emplace_back(Recording{step, step + std::to_string(handler.run())});
    if (!handler.call({job.key}, {"PUT", path, {}, recording.result}).response.is_success()) return false;
    recording.confirmed = now();
    return true;
  }

  // Returns 0 if the job is not complete. The key's value may also be from the turn that has sent the job.
  Id completing_run(const Job& job) {
    const Id id = id_in(cluster_.stored_value(job.key));
    return id != 0 && history_.operation(history_.run(id).operation).kind == Operation::Kind::message ? id
                                                                                                      : 0;
  }

  void check_store(const Job& job) {
    const auto stored = cluster_.stored_pairs("SELECT name, result FROM ringside_steps", job.key);
    const Id completed = completing_run(job);
    for (const Recording& each : job.recordings) {
      const auto found = stored.find(each.step);
      if (completed == 0 && each.confirmed != forever && found == stored.end())
        history_.violations.push_back(
            {"lost_step", job.key, each.confirmed, each.result + " is gone, and its job is not"});
      // A result that arrives after the job's completion is left to the periodic cleanup.
      if (completed != 0 && each.confirmed <= history_.run(completed).span.end && found != stored.end() &&
          found->second == each.result)
        history_.violations.push_back(
            {"step_outlasts_job", job.key, each.confirmed, each.result + " is still stored"});
    }
  }

  std::deque<Job> jobs_;
};

[[maybe_unused]] const bool has_steps = add_feature(Work::steps, {start_work<StepWork>, {}});

}  // namespace
}  // namespace ringside::simulator
