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
         {&LongOutboxWork::drain_backlog, &LongOutboxWork::lose_commits, &LongOutboxWork::fan_out,
          &LongOutboxWork::delay_many, &LongOutboxWork::delay_ever_less, &LongOutboxWork::replace_unconfirmed,
          &LongOutboxWork::share_limited_queue, &LongOutboxWork::cancel_resident,
          &LongOutboxWork::delay_behind_lookups})
      begin_at(Plan::load_begins + between(rng_, 0s, 15s), story);
    if (rng_.chance(1, 2))
      begin_at(Plan::load_begins + between(rng_, 0s, 15s), &LongOutboxWork::pause_fan_out);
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
    std::string shared_name{};  // if set, a later message may replace this one
    bool is_cancelled = false;  // by the same turn, just before it sends its next named message that isn't
  };

  void begin_at(Time at, void (LongOutboxWork::*story)(const std::string&)) {
    clients_.begin_at(at, 1, [this, story](Clients&, const std::string& key) { (this->*story)(key); });
  }

  [[nodiscard]] std::ptrdiff_t successes_at(const std::string& key) const {
    return std::ranges::count_if(history_.runs, [&](const Run& run) {
      return run.status == 200 && history_.operation(run.operation).key == key;
    });
  }

  // A refill only finds a spilled row if its list exists, and doesn't begin after it.
  void watch_spilled_rows(const std::string& key) {
    static const std::string select =
        "SELECT id, queue FROM (SELECT key, id, queue FROM ringside_messages AS spilled WHERE list > 0 AND "
        "NOT "
        "EXISTS (SELECT 1 FROM ringside_spill_lists AS lists WHERE lists.key = spilled.key AND lists.list = "
        "spilled.list AND lists.first_place <= spilled.place)) AS stranded";
    clients_.start([this, key] {
      for (int i = 0; i < 40; ++i, sleep(50ms))
        if (const auto rows = cluster_.stored_pairs(select, key); !rows.empty())
          return clients_.report("stranded_message", key, "no spill list leads to " + rows.begin()->first);
    });
  }

  // `loses_commits` means that the story will have the store reject some, so that their handlers run again.
  // Returns whether the turn is known to be stored.
  bool send_in_turn(const std::string& key, std::vector<Send> sends, bool loses_commits = false) {
    const auto add_effects = [this, sends = std::move(sends), loses_commits](Handler& handler) {
      std::vector<std::string> cancellations;
      for (const Send& each : sends) {
        if (each.is_named && !each.is_cancelled)
          for (const std::string& effect : std::exchange(cancellations, {})) handler.add_effect(effect);
        const Script script{.takes = between(rng_, 0s, 2ms), .failing_runs = rng_.chance(1, 100) ? 1 : 0};
        Operation& message = history_.add({Operation::Kind::message, each.receiver, script, handler.run()});
        if (each.shared_name.empty()) message.promise = Operation::Promise::arrives;
        if (each.is_cancelled) message.promise = Operation::Promise::never_arrives;
        message.may_fail = loses_commits;
        message.may_be_replaced = !each.shared_name.empty();
        const std::string id = std::to_string(message.id);
        const std::string name = each.is_named ? "n" + id : each.shared_name;
        const bool is_limited = each.queue.starts_with("few:");
        handler.add_effect(R"({"send":")" + each.receiver + R"(","path":"/)" +
                           (is_limited ? "limited" : each.queue) + "/" + id +
                           (is_limited ? R"(","queue":")" + each.queue : "") +
                           (name.empty() ? "" : R"(","name":")" + name) + R"("})");
        if (each.is_cancelled)
          cancellations.push_back(R"({"cancel":")" + name + R"(","receiver":")" + each.receiver + R"("})");
      }
      return true;
    };
    const Call& turn =
        clients_.route(history_.add({Operation::Kind::post, key, {.further_calls = add_effects}}));
    return turn.response.is_success();
  }

  // The backlog is for the key itself or for one other key, and keeps growing while it drains.
  void drain_backlog(const std::string& key) {
    const std::string receiver = rng_.chance(1, 2) ? key : key + "-to";
    const bool is_obstructed = rng_.chance(1, 2);
    watch_spilled_rows(key);
    for (const std::size_t count : {limits::resident_per_receiver + 40, std::size_t{40}, std::size_t{40}}) {
      std::vector<Send> sends(count, {receiver, "backlog"});
      sends[count - 1 - rng_.below(20)].is_named = true;
      send_in_turn(key, std::move(sends), is_obstructed);
      sleep(between(rng_, 0s, 100ms));
    }
    for (int i = 0; is_obstructed && i < 3; ++i) {
      cluster_.server().obstacles[receiver] = keys::Obstacle::locked;  // lets unconfirmed deliveries pile up
      sleep(between(rng_, 0s, 30ms));
      cluster_.server().obstacles[receiver] = keys::Obstacle::rejected;
      sleep(between(rng_, 1ms, 150ms));
      cluster_.server().obstacles.erase(receiver);
      sleep(between(rng_, 50ms, 1500ms));
    }
  }

  // The store rejects single commits while a backlog drains. The message that is then on its way could be stored.
  void lose_commits(const std::string& key) {
    for (const std::string& receiver : {key + "-to", key}) {
      send_in_turn(key, std::vector<Send>(60, {receiver, "backlog"}), true);
      for (int i = 0; i < 2; ++i, sleep(300ms)) reject_one_commit(receiver);
    }
  }

  void reject_one_commit(const std::string& key) {
    cluster_.server().await_statement(key, 2s);
    cluster_.server().await_statement(key, 2s);
    cluster_.server().obstacles[key] = keys::Obstacle::rejected;
    cluster_.server().await_statement(key, 100ms);
    cluster_.server().obstacles.erase(key);
  }

  // Senders on one member park their messages behind each other's, while the commits of their predecessors are lost.
  void share_limited_queue(const std::string& key) {
    const Send send{key + "-to", "few:" + key};
    for (int i = 0; i < 5; ++i)
      clients_.start([this, send, sender = key + "-" + std::to_string(i)] {
        send_in_turn(sender, std::vector<Send>(12, send), true);
      });
    for (int i = 0; i < 4; ++i) reject_one_commit(send.receiver);
  }

  // A new message finds none of its receiver's in memory, and must still wait for the spilled ones.
  void cancel_resident(const std::string& key) {
    const Send plain{key + "-to", "backlog"};
    std::vector<Send> sends(limits::resident_per_receiver, {plain.receiver, plain.queue, true, {}, true});
    sends.insert(sends.end(), {plain, plain, {key + "-other", plain.queue, true}, plain});
    send_in_turn(key, std::move(sends));
  }

  // The first message stays unconfirmed while its receiver's row is locked, so it could still run after its replacement.
  void replace_unconfirmed(const std::string& key) {
    const std::string receiver = key + "-to";
    const Send named{receiver, "replaced", false, "shared"};
    const Time began = now();
    cluster_.server().obstacles[receiver] = keys::Obstacle::locked;
    for (int i = 0; i < 2; ++i, sleep(200ms)) send_in_turn(key, {named, {key + "-other", "replaced"}}, true);
    if (successes_at(receiver) > 1 && history_.is_calm({began, now()}))
      clients_.report("message_overtaken", receiver,
                      "a message has run before the one that it replaced was confirmed");
    cluster_.server().obstacles.erase(receiver);
  }

  // More than a page of a second queue waits for a receiver of the paused one. The messages after those must not wait.
  void pause_fan_out(const std::string& key) {
    const std::string queue = "paused-" + key, pause = "/v1/pauses?queue=" + queue;
    const Time began = now();
    clients_.call({key}, {"PUT", pause});
    std::vector<Send> paused;
    for (std::size_t number = 0; number <= limits::resident_per_queue; ++number)
      paused.push_back({key + "-" + std::to_string(number), queue});
    std::vector<Send> behind(limits::resident_per_queue + 5, {paused.back().receiver, "behind"});
    for (const bool is_named : {false, true}) behind.push_back({key + "-free", "behind", is_named});
    const bool is_sent = send_in_turn(key, std::move(paused)) && send_in_turn(key, std::move(behind));
    sleep(5s);
    if (is_sent && history_.is_calm({began, now()}) && successes_at(key + "-free") < 2)
      clients_.report("starved", key, "a message waits for a paused queue that has nothing for its receiver");
    clients_.insist({key}, {"DELETE", pause});
  }

  // A second queue has messages for the last receivers of the first, which it must not reach sooner.
  void fan_out(const std::string& key) {
    const auto receiver = [&key](std::size_t number) { return key + "-" + std::to_string(number); };
    const std::size_t receivers = limits::resident_per_queue + 60;
    std::vector<Send> sends;
    for (std::size_t number = 0; number < receivers; ++number) sends.push_back({receiver(number), "wide"});
    sends.push_back({receiver(receivers - 7), "second", true});
    for (const std::string queue : {"second", "wide", "second"})
      for (int i = 0; i < 8; ++i)
        sends.push_back({receiver(receivers - 1 - rng_.below(6)), queue, rng_.chance(1, 12)});
    send_in_turn(key, std::move(sends));
    watch_spilled_rows(key);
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

  // Each of the later messages starts a refill, and goes to the front of its list while the previous refill is under way.
  void delay_ever_less(const std::string& key) {
    const auto send = [this, key](Duration delay) {
      clients_.send(history_.add({.kind = Operation::Kind::message, .key = key, .delay = delay}),
                    {{"ringside-queue", "later"}});
    };
    for (std::size_t i = 0; i <= limits::resident_delayed; ++i) send(10s);
    for (Millis delay = 900ms; delay > 0ms; delay -= 30ms) {
      clients_.start([send, delay] { send(delay); });
      sleep(between(rng_, 0s, 3 * plan_.store_latency));
    }
    watch_spilled_rows(key);
  }

  // Lookups of a missing id hold up a refill's query, so that a sooner message is stored after its page was chosen.
  void delay_behind_lookups(const std::string& key) {
    const auto add = [this, key](Duration delay) -> Operation& {
      return history_.add({.kind = Operation::Kind::message, .key = key, .delay = delay});
    };
    const auto send = [this](Operation& message) -> const Call& {
      return clients_.send(message, {{"ringside-queue", "later"}});
    };
    for (std::size_t i = 0; i <= limits::resident_delayed; ++i) send(add(12s));
    Operation& missing = add(15s);
    const Call& sent = send(missing);
    if (!sent.response.is_success()) return;
    cancel(missing, sent);
    for (int round = 0; round < 2; ++round, sleep(1500ms)) {
      for (int i = 0; i < 16; ++i)
        clients_.start([this, key, path = path_of(key, sent)] { clients_.call({key}, {"DELETE", path}); });
      sleep(between(rng_, 0s, 2 * plan_.store_latency));
      for (const Duration delay : {900ms, 300ms}) send(add(delay));
    }
    watch_spilled_rows(key);
  }

  static std::string path_of(const std::string& key, const Call& sent) {
    constexpr std::string_view name = R"("id":")";
    return "/v1/messages/" + key + "/" +
           sent.response.body.substr(sent.response.body.find(name) + name.size(), 32);
  }

  void cancel(Operation& message, const Call& sent) {
    message.promise = Operation::Promise::none;
    const Call& cancelled = clients_.call({message.key}, {"DELETE", path_of(message.key, sent)});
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
