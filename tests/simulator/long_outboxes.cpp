// Keys send more messages than their outboxes keep in memory, so that they spill them to the store and take them back.
// The usual checks judge the result: each message has one effect, in order and not early.
#include "daemon/messages/limits.hpp"
#include "tests/simulator/app.hpp"
#include "tests/simulator/checks.hpp"
#include "tests/simulator/clients.hpp"

namespace ringside::simulator {
namespace {

class LongOutboxWork final : public FeatureWork {
 public:
  using FeatureWork::FeatureWork;

  void begin_load() override {
    if (!plan_.has(Work::long_outboxes)) return;
    for (const auto story :
         {&LongOutboxWork::drain_backlog, &LongOutboxWork::fan_out, &LongOutboxWork::delay_many})
      begin_at(Plan::load_begins + between(rng_, 0s, 15s), story);
  }

  void meet(const Fault& fault) override {
    if (!plan_.has(Work::long_outboxes) || faults_met_++ >= 2) return;
    begin_at(fault.at - between(rng_, 100ms, 700ms),
             rng_.chance(2, 3) ? &LongOutboxWork::drain_backlog : &LongOutboxWork::fan_out);
  }

 private:
  struct Send {
    std::string receiver, queue;
    bool is_named = false;
  };

  void begin_at(Time at, void (LongOutboxWork::*story)(const std::string&)) {
    clients_.begin_at(at, 1, [this, story](Clients&, const std::string& key) { (this->*story)(key); });
  }

  // `loses_commits` means that the story will have the store reject some, so that their handlers run again.
  void send_in_turn(const std::string& key, std::vector<Send> sends, bool loses_commits = false) {
    const auto add_effects = [this, sends = std::move(sends), loses_commits](Handler& handler) {
      for (const Send& each : sends) {
        const Script script{.takes = between(rng_, 0s, 2ms), .failing_runs = rng_.chance(1, 100) ? 1 : 0};
        Operation& message = history_.add({Operation::Kind::message, each.receiver, script, handler.run()});
        message.promise = Operation::Promise::arrives;
        message.may_fail = loses_commits;
        const std::string id = std::to_string(message.id);
        handler.add_effect(R"({"send":")" + each.receiver + R"(","path":"/)" + each.queue + "/" + id +
                           (each.is_named ? R"(","name":"n)" + id : "") + R"("})");
      }
      return true;
    };
    clients_.route(history_.add({Operation::Kind::post, key, {.further_calls = add_effects}}));
  }

  // The backlog is for the key itself or for one other key, and keeps growing while it drains.
  void drain_backlog(const std::string& key) {
    const std::string receiver = rng_.chance(1, 2) ? key : key + "-to";
    const bool loses_commits = rng_.chance(1, 2);
    for (const std::size_t count : {limits::resident_per_receiver + 40, std::size_t{40}, std::size_t{40}}) {
      std::vector<Send> sends(count, {receiver, "backlog"});
      sends[count - 1 - rng_.below(20)].is_named = true;
      send_in_turn(key, std::move(sends), loses_commits);
      sleep(between(rng_, 0s, 100ms));
    }
    for (int i = 0; loses_commits && i < 3; ++i) {
      cluster_.server().obstacles[receiver] = keys::Obstacle::locked;  // lets unconfirmed deliveries pile up
      sleep(between(rng_, 0s, 30ms));
      cluster_.server().obstacles[receiver] = keys::Obstacle::rejected;
      sleep(between(rng_, 1ms, 150ms));
      cluster_.server().obstacles.erase(receiver);
      sleep(between(rng_, 50ms, 1500ms));
    }
  }

  // A second queue has messages for the last receivers of the first, which it must not reach sooner.
  void fan_out(const std::string& key) {
    const auto receiver = [&key](std::size_t number) { return key + "-" + std::to_string(number); };
    const std::size_t receivers = limits::resident_per_queue + 60;
    std::vector<Send> sends;
    for (std::size_t number = 0; number < receivers; ++number) sends.push_back({receiver(number), "wide"});
    for (const std::string queue : {"second", "wide", "second"})
      for (int i = 0; i < 8; ++i)
        sends.push_back({receiver(receivers - 1 - rng_.below(6)), queue, rng_.chance(1, 12)});
    send_in_turn(key, std::move(sends));
    sleep(between(rng_, 0s, 100ms));
    send_in_turn(key, std::vector<Send>(4, {receiver(receivers - 1), "third"}));
  }

  // Some of the messages are cancelled by their ids, long before they are due.
  void delay_many(const std::string& key) {
    for (std::size_t i = 0; i < limits::resident_delayed + 25; ++i) {
      const bool cancels = i > limits::resident_delayed && rng_.chance(1, 4);
      const Millis delay(cancels ? 15'000 : 1 + rng_.below(12'000));
      Operation& message = history_.add({.kind = Operation::Kind::message, .key = key, .delay = delay});
      const Call& sent = clients_.send(message, {{"ringside-queue", "later"}});
      if (!sent.response.is_success()) return;
      if (cancels) cancel(message, sent);
    }
  }

  void cancel(Operation& message, const Call& sent) {
    constexpr std::string_view name = R"("id":")";
    const std::string id = sent.response.body.substr(sent.response.body.find(name) + name.size(), 32);
    message.promise = Operation::Promise::none;
    const Call& cancelled =
        clients_.call({message.key}, {"DELETE", "/v1/messages/" + message.key + "/" + id});
    if (now() >= message.began + message.delay - clock_error(history_, cancelled.span)) return;
    if (cancelled.response.is_success()) message.promise = Operation::Promise::never_arrives;
    if (cancelled.response.status == 404 && history_.is_calm({message.began, now()}))
      clients_.report("cancelled_message_stays", message.key, "a spilled message was not found");
  }

  int faults_met_ = 0;
};

[[maybe_unused]] const bool has_long_outboxes =
    add_feature(Work::long_outboxes, {start_work<LongOutboxWork>, {}});

}  // namespace
}  // namespace ringside::simulator
