// How the work for an optional feature of the daemon plugs into a run. Each such feature has a folder here, which
// CMake finds, and which calls add_feature(). So the folder can be deleted together with the feature.
#pragma once

#include "tests/simulator/history.hpp"

namespace ringside::simulator {

class Clients;
class Cluster;

// A task of a client for one key.
using Task = std::function<void(Clients&, const std::string& key)>;

// A feature's clients, app and checks in one run. Every run has one, even if its plan lacks the feature's kind of work.
class FeatureWork {
 public:
  explicit FeatureWork(Clients&);
  virtual ~FeatureWork() = default;

  // Returns the app's response if the request is for one of the feature's routes.
  [[nodiscard]] virtual std::optional<HttpMessage> handle(const HttpMessage&) { return std::nullopt; }

  // --- the load

  virtual void begin_load() {}         // must not block
  virtual void meet(const Fault&) {}   // starts stories that are timed to run into the fault
  virtual void prepare_plan_keys() {}  // blocks until the plan's keys are ready for their other work
  [[nodiscard]] virtual std::vector<Task> stories() { return {}; }  // to draw from; a repeat adds weight
  // Plays a story in which a handler ends its app. Returns false at once if the feature has none.
  virtual bool play_poison() { return false; }

  // --- its share of the core's work

  virtual void extend_post(Operation&) {}  // a POST to one of the plan's keys is about to be sent
  // Makes calls that ringside answers itself until `end`.
  virtual void keep_calling(const std::string& /*key*/, Time /*end*/) {}
  // A target for PUT and GET whose text must be gone after an erasure of the key. Empty: none.
  [[nodiscard]] virtual std::string erased_target(const std::string& /*key*/) const { return {}; }

  // --- the end, in this order. The first three are only called if the cluster has healed

  [[nodiscard]] virtual std::optional<Violation> owed() {
    return std::nullopt;
  }  // polled before and after leave()
  virtual void leave() {}   // ends the connections that have outlasted the load
  virtual void finish() {}  // follows the last deliveries
  virtual void check_before_stop() {}
  virtual void check_after_stop() {}

 protected:
  Clients& clients_;
  const Plan& plan_;
  History& history_;
  Cluster& cluster_;
  Rng& rng_;  // that of `clients_`
};

struct Feature {
  std::unique_ptr<FeatureWork> (*start)(Clients&);
  std::vector<std::string> idle_gauges;  // these are 0 in an idle member
  std::string routes{};                  // lines of the configuration, for plans with this kind of work
};

template <class T>
std::unique_ptr<FeatureWork> start_work(Clients& clients) {
  return std::make_unique<T>(clients);
}

// Call it before main(), to initialise a constant. Returns true.
bool add_feature(Work, Feature);
[[nodiscard]] const std::map<Work, Feature>& features();

}  // namespace ringside::simulator
