#include "tests/simulator/run.hpp"

#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iomanip>
#include <iostream>

#include "daemon/obs/log_tap.hpp"
#include "tests/simulator/checks.hpp"
#include "tests/simulator/clients.hpp"
#include "tests/simulator/kernel/sanitizer.hpp"
#include "tests/simulator/silence.hpp"

namespace ringside::simulator {
namespace {

constexpr Duration delivery_time = 330s;   // the longest pause between two attempts is 300 s
constexpr Duration idle_time = 150s;       // an owner learns within a minute that a stay has ended
constexpr rlim_t processor_seconds = 300;  // a run that needs more is in an endless loop

// These gauges are 0 in an idle member.
std::vector<std::string> idle_gauges() {
  std::vector<std::string> all{"requests_in_flight", "request_streams", "app_requests_open", "app_streams",
                               "app_queue",          "app_waiting",     "turn_waiting",      "owner_waiting",
                               "state_unstored",     "keys_pinned",     "keys_placed",       "messages_due",
                               "messages_failing",   "breakers_open"};
  for (const auto& [kind, feature] : features())
    all.insert(all.end(), feature.idle_gauges.begin(), feature.idle_gauges.end());
  return all;
}

class Director {
 public:
  Director(const Plan& plan, History& history, const std::string& folder)
      : plan_(plan), history_(history), cluster_(plan, history, folder), clients_(plan, history, cluster_) {}

  void run() {
    if (plan_.is_year) {
      sleep(Plan::load_begins - now());
      clients_.live_a_year("nightly");
      return;
    }
    std::vector<Thread*> faults;
    if (plan_.has(Work::poison)) {
      if (!plan_.has_only_sockets) faults.push_back(&spawn([this] { clients_.poison("poison1"); }));
      faults.push_back(&spawn([this] {
        if (std::ranges::none_of(cluster_.feature_work(), &FeatureWork::play_poison))
          clients_.poison("poison2");
      }));
    }
    for (const Fault& fault : plan_.faults)
      faults.push_back(&spawn([this, fault] {
        sleep(fault.at - now());
        if (fault.follows_write) cluster_.await_write(fault, 1s);
        cluster_.play(fault);
      }));
    faults.push_back(&spawn([this] { check_silence(plan_, history_, cluster_); }));
    sleep(Plan::load_begins - now());
    clients_.make_load();
    for (Thread* fault : faults) Scheduler::get().join(*fault);

    const bool has_healed = within(healing_time, &Director::unhealed);
    bool has_settled = false;
    if (has_healed) {
      clients_.await_work();
      clients_.cancel_schedules();
      within(delivery_time, &Director::owed);
      for_features(&FeatureWork::leave);
      within(delivery_time, &Director::owed);
      has_settled = within(delivery_time, &Director::undelivered);
      for_features(&FeatureWork::finish);
      if (has_settled) within(idle_time, &Director::leak);
    }
    check_stored_responses();
    check_isolation(plan_, history_);
    for_features(&FeatureWork::check_before_stop);
    cluster_.stop();
    check_history(
        history_, [this](const std::string& key) { return cluster_.stored_value(key); }, has_settled);
    for_features(&FeatureWork::check_after_stop);
  }

 private:
  using Trouble = std::optional<Violation>;

  void for_features(void (FeatureWork::*step)()) {
    for (const auto& feature : cluster_.feature_work()) std::invoke(step, *feature);
  }

  // Looks for the trouble until it is gone. If it lasts, it is reported, and the result is false.
  bool within(Duration limit, Trouble (Director::*find)()) {
    Duration pause = 100ms;  // most trouble is brief, and idle members cost processor time too
    for (const Time deadline = now() + limit;; sleep(pause)) {
      const bool is_last = now() >= deadline;
      const Trouble trouble = (this->*find)();
      if (trouble && is_last) history_.violations.push_back(*trouble);
      if (!trouble || is_last) return !trouble;
      pause = std::min(2 * pause, limit / 60);
    }
  }

  Trouble unhealed() {
    const auto running = cluster_.running();
    const auto gateways = static_cast<std::size_t>(std::ranges::count(running, plan_.gateway, &Host::name));
    for (const Host* host : running) {
      const std::string metrics = metrics_of(*host);
      const std::size_t servers = value_of(metrics, "ring_servers");
      if (servers != running.size() - gateways ||
          history_.rings[host->name] != history_.rings[running.front()->name])
        return Violation{"not_healed", "", now(),
                         "the ring of " + host->name + " is not that of the running members"};
      if (value_of(metrics, "ready") != 1)
        return Violation{"not_healed", "", now(), host->name + " is not ready"};
    }
    const Call* const failed = clients_.try_all_keys();
    if (failed == nullptr) return {};
    return Violation{"not_healed", failed->key, now(), failed->request + ": " + failed->response.outcome()};
  }

  Trouble owed() {
    for (const auto& feature : cluster_.feature_work())
      if (Trouble trouble = feature->owed()) return trouble;
    return {};
  }

  Trouble undelivered() {
    const std::string key = cluster_.key_with_delivery();
    return key.empty() ? Trouble()
                       : Violation{"not_delivered", key, now(), "an alarm or a message is still stored"};
  }

  // The app's response is the id of its run, or of the value that it saw. The handlers of features' events differ.
  void check_stored_responses() {
    for (const auto& [key, message] : cluster_.stored_messages()) {
      if (!message->is_dead() || !message->cause.starts_with("status ") || !message->options().event.empty())
        continue;
      const std::string response(message->response ? message->response->bytes() : "");
      const auto has_sent_it = [&, id = to_string(message->id), &cause = message->cause](const Run& run) {
        return run.message_id == id && cause == "status " + std::to_string(run.status) &&
               (response == std::to_string(run.id) || response == std::to_string(run.saw));
      };
      // A fault can cut off the body after the status has arrived.
      if (response.empty() && !history_.faults.empty()) continue;
      if (std::ranges::none_of(history_.runs, has_sent_it))
        history_.violations.push_back(
            {"wrong_cause", key, now(),
             "no attempt of a dead letter has had " + message->cause + " with '" + response + "'"});
    }
  }

  Trouble leak() {
    for (const Host* host : cluster_.running()) {
      const std::string metrics = metrics_of(*host);
      for (const std::string& gauge : idle_gauges())
        if (value_of(metrics, gauge) != 0)
          return Violation{"leak", "", now(), gauge + " is not 0 at " + host->name};
      if (value_of(metrics, "messages_dead") != cluster_.stored_messages().size())
        return Violation{"wrong_gauge", "", now(), host->name + " has another count of dead messages"};
      if (plan_.has(Work::little_memory) && value_of(metrics, "state_bytes") > Plan::little_memory)
        return Violation{"leak", "", now(), host->name + " uses more than state.memory"};
    }
    return {};
  }

  const Plan& plan_;
  History& history_;
  Cluster cluster_;
  Clients clients_;
};

// Writes the outcome into the folder. Nothing is destroyed, because suspended threads still refer to it.
[[noreturn]] void run_as_child(const Plan& plan, bool prints_log, const std::string& folder) noexcept {
  const rlimit limit{processor_seconds, processor_seconds + 1};
  ::setrlimit(RLIMIT_CPU, &limit);
  ::clearenv();
  Rng rng(~plan.seed);
  Scheduler& scheduler = Scheduler::create(rng.next());
  constexpr Duration since_1970 = 1'800'000'000s;
  Host& host = Network::create(rng.fork(), plan.network).add_host({"clients", 0x0a000064, 1h, since_1970});

  History history;
  obs::divert_log(prints_log ? obs::Level::debug : obs::Level::info, [&](std::string_view line) {
    const std::string& member = Scheduler::current()->process.host.name;
    if (line.find(" ring_changed ") != line.npos) {
      history.ring_changes.emplace_back(now(), member);
      history.rings[member] = line.substr(line.find(" checksum="));
    }
    if (line.find(" outvoted ") != line.npos) history.outvoted.emplace_back(now(), member);
    if (line.find(" drained ") != line.npos) history.drained[member] = now();
    if (prints_log || line.find(" unexpected_exception ") != line.npos)
      std::cout << seconds(now()) << ' ' << member << line.substr(line.find(' ')) << std::endl;
  });
  Instant load_began, load_ended;  // outside a simulated thread the clock is real
  scheduler.at(Plan::load_begins, [&] { load_began = Clock::now(); });
  std::size_t requests = 0;
  scheduler.at(Plan::load_ends, [&] {
    load_ended = Clock::now();
    requests = history.calls.size();
  });
  std::optional<Director> director;
  scheduler.run_until_end_of(
      scheduler.spawn(scheduler.add_process(host), [&] { director.emplace(plan, history, folder).run(); }));
  if (sanitizer::finds_leaks())
    history.violations.push_back({"leak", "", now(), "see LeakSanitizer's report"});

  std::ofstream out(folder + "/outcome");
  out << scheduler.trace() << ' ' << now().count() << ' ' << (load_ended - load_began).count() << ' '
      << requests;
  std::map<std::string, const Violation*> first;
  for (const Violation& each : history.violations)
    if (auto& known = first[each.check]; known == nullptr || each.at < known->at) known = &each;
  for (const auto& [check, each] : first)
    out << ' ' << check << ' '
        << std::quoted("at " + seconds(each->at) + (each->key.empty() ? "" : ", key " + each->key) + ": " +
                       each->text + "\n" + history.story_of(*each));
  out.close();
  ::_exit(out ? 0 : 1);
}

Outcome read_outcome(const std::string& folder) {
  Outcome outcome;
  std::ifstream in(folder + "/outcome");
  Duration::rep simulated = 0, real = 0;
  in >> outcome.trace >> simulated >> real >> outcome.requests;
  outcome.simulated = Duration(simulated);
  outcome.real_for_load = Duration(real);
  for (std::string check; in >> check;) in >> std::quoted(outcome.violations[check]);
  return outcome;
}

}  // namespace

Outcome run_plan(const Plan& plan, bool prints_log) {
  std::string folder = "/dev/shm/ringside-simulator-XXXXXX";  // in memory, so that fsync(2) takes no time
  if (::mkdtemp(folder.data()) == nullptr) throw std::system_error(errno, std::system_category(), folder);
  std::cout.flush();
  const pid_t child = ::fork();
  if (child == 0) run_as_child(plan, prints_log, folder);
  int status = 0;
  if (child < 0 || ::waitpid(child, &status, 0) < 0)
    throw std::system_error(errno, std::system_category(), "fork");
  Outcome outcome = read_outcome(folder);
  if (status != 0)
    outcome.violations["crash"] = (WIFSIGNALED(status) ? ::strsignal(WTERMSIG(status))
                                                       : "exit code " + std::to_string(WEXITSTATUS(status))) +
                                  "\n";
  std::filesystem::remove_all(folder);
  return outcome;
}

}  // namespace ringside::simulator
