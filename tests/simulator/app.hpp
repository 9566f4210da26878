// The scripted app. The path of a request ends with the id of its operation, whose Script says what to do.
#pragma once

#include "tests/simulator/cluster.hpp"

namespace ringside::simulator {

inline constexpr std::uint16_t app_port = 5000, api_port = 7600, peer_port = 7601, ingress_port = 8080,
                               dapr_port = 3500;

// An app has one of two types of Dapr's actors. So the owner of an actor's key often cannot be its host.
[[nodiscard]] std::string actor_type_of(const std::string& member);

// One run of the handler. The public functions other than respond() are for Script::further_calls.
class Handler {
 public:
  Handler(History&, Operation&, const HttpMessage& request);
  HttpMessage respond();

  [[nodiscard]] Id run() const { return run_.id; }
  const Call& call(Call about, HttpMessage request);
  bool joins(HttpMessage request);  // returns whether the call has joined the turn
  void add_effect(const std::string& json) { effects_ += "," + json; }

 private:
  bool make_calls();
  void call_key(const std::string& key);
  bool send_to(const std::string& receiver, bool by_effect = false);
  // The changes of a read are refused if another read has changed the value before.
  [[nodiscard]] bool may_be_outdated() const { return operation_.kind == Operation::Kind::get; }

  Process& process_ = Scheduler::current()->process;
  History& history_;
  Operation& operation_;
  std::string chain_, effects_ = operation_.script.effects;
  Run& run_;
};

// Serves on app_port of the current host. Never returns.
void run_app(History&, Cluster&);

}  // namespace ringside::simulator
