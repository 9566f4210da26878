// The hosts of a run, each with a daemon and an app, their store, and a load balancer. It plays the faults.
#pragma once

#include "daemon/messages/tables.hpp"
#include "tests/simulator/feature.hpp"
#include "tests/simulator/remote_store.hpp"

namespace ringside::simulator {

[[nodiscard]] std::string metrics_of(const Host&);
// A gauge that is missing or negative has the largest value.
[[nodiscard]] std::size_t value_of(std::string_view metrics, const std::string& gauge);

class Cluster {
 public:
  // Starts the first members. Call on a simulated thread. `folder` is an empty real one, for the store.
  Cluster(const Plan&, History&, const std::string& folder);
  ~Cluster();

  // Blocks from the beginning of the fault to its end. A member is spared if an earlier fault has stopped it, or if it
  // is the last one with an app and the fault is not for all.
  void play(Fault);
  // Blocks until the store has taken a write of the fault's first member, or for `max_wait`.
  void await_write(const Fault&, Duration max_wait);
  // Kills the app at once, unless a fault has stopped its member. A supervisor starts it again.
  // A handler of that app calls this, so it only returns if the app is spared.
  void crash(const Host&, bool with_daemon);
  void advance_clocks(Duration);  // the wall clocks of all hosts
  // Stops all daemons with SIGTERM, and waits for their exit.
  void stop();

  // A host that the load balancer takes for ready, or any if it has none. It is `wanted` if that is ready.
  [[nodiscard]] const Host& entry(std::string_view wanted = {});
  [[nodiscard]] std::vector<const Host*> running() const;
  [[nodiscard]] std::vector<std::unique_ptr<FeatureWork>>& feature_work() {
    return feature_work_;
  }  // apps and clients share them

  // These reach the store directly.
  [[nodiscard]] StoreServer& server() { return server_; }
  [[nodiscard]] keys::Row stored_row(std::string_view key);
  void change_row(std::string_view key, const std::function<void(keys::Write&)>&);
  void modify(const store::SqlCall&);
  [[nodiscard]] std::string stored_value(std::string_view key);
  // Runs `select`, which has two columns and no WHERE, for the key's rows. Maps the first column to the second.
  [[nodiscard]] std::map<std::string, std::string> stored_pairs(const std::string& select,
                                                                std::string_view key);
  [[nodiscard]] std::string
  key_with_delivery();  // one that has an alarm or a message that is not dead; empty: none
  [[nodiscard]] std::vector<messages::KeyedMessage> stored_messages();

 private:
  struct Member;
  void move_shards();
  void start_app(Member&);
  void start_daemon(Member&);
  void run_daemon(Member&);
  void terminate(Member&);
  void await_exit(Member&);
  [[nodiscard]] Time end_of_work(Time begun_by) const;
  void check_readiness(Member&);
  [[nodiscard]] bool is_spared(const Member&, const Fault&) const;
  void begin(Member&, const Fault&);
  void end(Member&, const Fault&);
  void order_drain(const Member&, const std::string& method);
  void change_links(const Member&, const Fault&, void (Network::*)(const Host&, const Host&));

  const Plan& plan_;
  History& history_;
  Scheduler& scheduler_ = Scheduler::get();
  Process& process_ = Scheduler::current()->process;
  Rng rng_ = Scheduler::current()->process.chance.fork();
  StoreServer server_{Scheduler::current()->process.host};
  std::string store_file_;
  std::unique_ptr<store::Store> store_;
  std::vector<Member> members_;  // never resized
  std::vector<std::unique_ptr<FeatureWork>> feature_work_;
};

}  // namespace ringside::simulator
