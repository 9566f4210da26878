// Stories about keys that move during long turns (decision 0104).
#include <algorithm>

#include "tests/simulator/clients.hpp"

namespace ringside::simulator {

// A long turn or delivery runs, and further ones queue. Reads of the value need no turn, so they must not wait for it.
void Clients::span_move(const std::string& key) {
  using Kind = Operation::Kind;
  const auto take_turn = [=, this](Duration takes) {
    if (rng_.chance(1, 3)) return void(send(history_.add({Kind::message, key, {takes}})));
    Script script{takes};
    script.calls = rng_.chance(1, 3) ? key : rng_.chance(1, 2) ? key + "-callee" : "";
    route(history_.add({Kind::post, key, script}));
  };
  start([=, this] { take_turn(between(rng_, 1s, 8s)); });
  const bool has_queue = rng_.chance(1, 2);  // a write would correct an outdated value
  for (int i = 0; i < 6; ++i) {
    sleep(between(rng_, 0s, 3s));
    if (has_queue && i < 3) start([=, this] { take_turn(between(rng_, 0s, 2s)); });
    const Span read = read_state(key).span;
    if (read.end - read.begin > 2s && !history_.has_failure(read))
      report("needless_wait", key, "a read of the value has taken " + seconds(read.end - read.begin) + " s");
  }
}

// Requests queue behind a long turn, before and after its key moves. They keep their order.
void Clients::queue_across_move(const std::string& key) {
  const Time began = now();
  std::vector<Id> queue;
  std::vector<Thread*> clients;
  for (int i = 0; i < 6; ++i, sleep(300ms)) {
    Operation& operation = history_.add({Operation::Kind::post, key, {i == 0 ? 4000ms : 20ms}});
    queue.push_back(operation.id);
    clients.push_back(&spawn([this, &operation] { route(operation); }));
  }
  for (Thread* client : clients) Scheduler::get().join(*client);
  // Requests that are on their way to another member cannot take a turn that becomes free.
  if (history_.has_failure({began, now()}) || history_.has_move({began + 4s, now()}) ||
      history_.has_move({began - 200ms, began - 200ms}))
    return;
  const auto run_of = [this](Id operation) {
    return std::ranges::find(history_.runs, operation, &Run::operation);
  };
  if (!std::ranges::is_sorted(queue, {}, run_of))
    report("turns_out_of_order", key, "the move has reordered the queue");
}

// The long turns of two keys call each other. If a key moves meanwhile, the call to it has to queue at the former owner,
// because only that member knows what the turn is waiting for. Otherwise nobody sees the deadlock, and the turns time out.
void Clients::deadlock_across_move(const std::string& key) {
  const auto take_turn = [this](const std::string& caller, const std::string& callee) {
    route(history_.add({Operation::Kind::post, caller, {.takes = between(rng_, 2s, 4s), .calls = callee}}));
  };
  const std::string partner = key + "-partner";
  start([=] { take_turn(partner, key); });
  take_turn(key, partner);
}

// A key that stays is never idle, for longer than drain.timeout.
void Clients::outlast_drain(const std::string& key) {
  for (int client = 0; client < 2; ++client)
    start([=, this, end = now() + 33s] {
      while (now() < end)
        if (route(history_.add({Operation::Kind::post, key, {between(rng_, 1s, 4s)}}), "/stay/").has_failed())
          return;
    });
}

}  // namespace ringside::simulator
