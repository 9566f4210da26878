// A backlog of jobs fills the apps' slots, and for a while a flood of requests competes with it. No kind of work may starve.
#include <algorithm>
#include <set>

#include "tests/simulator/clients.hpp"

namespace ringside::simulator {
namespace {

using Kind = Operation::Kind;

constexpr Duration job_time = 1s;
constexpr Duration slack = 500ms;  // for the network and the store
constexpr std::string_view export_prefix = "export";
constexpr Span flood{Plan::load_begins + 12s, Plan::load_begins + 18s};
constexpr Time backlog_lasts_until = Plan::load_begins + 22s;

class BacklogWork final : public FeatureWork {
 public:
  using FeatureWork::FeatureWork;

  void begin_load() override {
    if (!plan_.has(Work::backlog)) return;
    clients_.begin_at(Plan::load_begins, 1, [this](Clients&, const std::string&) { export_jobs(); });
    for (Time at = Plan::load_begins + 3s; at < backlog_lasts_until; at += between(rng_, 500ms, 2s))
      clients_.begin_at(at, 1, [this](Clients&, const std::string& key) { probe(key); });
    history_.flood = {flood.begin, flood.end + 2s};
    clients_.begin_at(flood.begin, static_cast<int>(plan_.members * Plan::app_slots * 3 / 2),
                      [this](Clients&, const std::string& key) { keep_requesting(key); });
  }

  void check_before_stop() override {
    if (!plan_.has(Work::backlog) || !plan_.faults.empty()) return;
    check_probes();
    check_slots();
    check_jobs_go_on();
  }

 private:
  struct Probe {
    std::string key;  // runs of this kind for this key must begin soon after `due`
    Kind kind;
    Time due;
  };

  // Half of the jobs are in their own key's outbox. The others are sent by turns, mostly to other members.
  void export_jobs() {
    for (std::size_t batch = 0; batch < 4 * plan_.members; ++batch)
      clients_.start([this, prefix = std::string(export_prefix) + std::to_string(batch) + "-"] {
        Script sender{.deliveries_take = job_time, .uses_effects = true};
        for (int i = 0; i < 40; ++i) sender.sends_to.push_back(prefix + "sent" + std::to_string(i));
        clients_.route(history_.add({Kind::post, prefix + "sender", sender}));
        for (int i = 0; i < 40; ++i)
          clients_.send(history_.add({Kind::message, prefix + std::to_string(i), {.takes = job_time}}),
                        {{"ringside-queue", "slow"}});
      });
    // After a fault, too few members may be left to finish the backlog in time.
    sleep(Plan::load_ends - now());
    for (Operation& each : history_.operations)
      if (each.key.starts_with(export_prefix)) each.script.takes = each.script.deliveries_take = {};
  }

  // A request, a job in another queue, a message to another key and an alarm.
  void probe(const std::string& key) {
    probes_.push_back({key, Kind::post, now()});
    clients_.route(history_.add({Kind::post, key, {.sends_to = {key + "-to"}, .alarm = 100ms}}));
    probes_.push_back({key, Kind::alarm, now() + 100ms});
    probes_.push_back({key + "-to", Kind::message, now()});
    clients_.send(history_.add({Kind::message, key + "-job"}));
    probes_.push_back({key + "-job", Kind::message, now()});
  }

  void keep_requesting(const std::string& key) {
    while (now() < flood.end) {
      clients_.route(history_.add({Kind::post, key, {.takes = 500ms}}));
      sleep(10ms);
    }
  }

  // During the flood, all jobs at a member share one or two slots in the order in which they got their key's turn.
  void check_probes() {
    for (const Probe& each : probes_) {
      const bool meets_flood = each.due > flood.begin - slack && each.due < flood.end + 2s;
      const Duration allowed = !meets_flood              ? slack
                               : each.kind == Kind::post ? 3s
                                                         : flood.end + 3s - each.due;
      const auto run = std::ranges::find_if(history_.runs, [&](const Run& candidate) {
        const Operation& operation = history_.operation(candidate.operation);
        return operation.key == each.key && operation.kind == each.kind;
      });
      if (run == history_.runs.end() || run->span.begin > each.due + allowed)
        history_.violations.push_back(
            {"starved", each.key, each.due,
             "it has not begun within " + seconds(allowed) + " s, behind a backlog of jobs"});
    }
  }

  void check_slots() {
    std::map<std::string, std::multiset<Time>> ends;  // of the jobs that are running at each host
    for (const Run& run : history_.runs) {
      if (!is_export_job(run)) continue;
      auto& running = ends[run.host];
      running.erase(running.begin(), running.upper_bound(run.span.begin));
      running.insert(run.span.end);
      if (running.size() > Plan::app_slots * 3 / 4)
        return history_.violations.push_back(
            {"delivery_limit", history_.operation(run.operation).key, run.span.begin,
             run.host + " runs " + std::to_string(running.size()) + " jobs of one queue at once"});
    }
  }

  void check_jobs_go_on() {
    for (Time at = flood.begin; at < flood.end; at += 2 * job_time)
      if (std::ranges::none_of(history_.runs, [&](const Run& run) {
            return is_export_job(run) && run.span.begin >= at && run.span.begin < at + 2 * job_time;
          }))
        history_.violations.push_back({"starved", "", at, "no job begins during a flood of requests"});
  }

  bool is_export_job(const Run& run) {
    const Operation& operation = history_.operation(run.operation);
    return operation.kind == Kind::message && operation.key.starts_with(export_prefix);
  }

  std::vector<Probe> probes_;
};

[[maybe_unused]] const bool has_backlog = add_feature(Work::backlog, {start_work<BacklogWork>, {}});

}  // namespace
}  // namespace ringside::simulator
