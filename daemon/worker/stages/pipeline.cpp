// To add a stage: derive a class from Stage in a header of this folder, make it a member here, and give it its place
// in choose(). tests/unit/stages runs stages without sockets.
#include "daemon/worker/stages/pipeline.hpp"

#include "daemon/worker/stages/admission.hpp"
#include "daemon/worker/stages/open_ended.hpp"
#include "daemon/worker/stages/replay.hpp"
#include "daemon/worker/stages/sessions.hpp"

namespace ringside::worker {
namespace {

// The stages for keys with turns. Allocated on first use, because most stateless services never need them.
struct TurnStages {
  TurnStages(HttpExchange& exchange, WaitsStage& waits)
      : gate(exchange, waits),
        state(exchange, gate),
        commit(exchange, gate, state,
               [this](auto& response, auto& replayable) { return replay.record(response, replayable); }),
        replay(exchange, gate, commit) {}

  GateStage gate;
  StateStage state;
  CommitStage commit;
  ReplayStage replay;
  AdapterStages adapter;  // null until the adapter gets a request
};

class Stages final : public Pipeline {
 public:
  explicit Stages(HttpExchange& exchange) : exchange_(exchange) {}

  void choose(const IncomingRequest& request) override {
    const Context& context = exchange_.context();
    const bool is_adapters =
        context.adapter != nullptr && (!request.other_app.empty() || context.adapter->owns(request.key));

    // These stages act at every member that the request passes.
    stages_ = {&admission_, &open_ended_, &affinity_};
    if (!request.http().upgrade.empty()) stages_.push_back(&tunnel_);
    if (request.metadata.session || !request.sessions.empty()) stages_.push_back(&sessions_);
    stages_.insert(stages_.end(), {&report_, &waits_});

    // The rest are for the serving member, and every member adds them: the request is not routed yet. Only
    // the adapter's first stage also acts elsewhere. It refuses a call that has no host.
    if (is_adapters) stages_.push_back(adapter_stages().before_turn.get());
    if (request.metadata.of_state) return stages_.push_back(&state_api());
    if (!request.other_app.empty()) return;
    stages_.push_back(&app_);
    if (context.key_service->gives_turns() && request.has_key()) {
      TurnStages& turn = turn_stages();
      stages_.insert(stages_.end(), {&turn.gate, &turn.commit, &turn.state});
      if (is_adapters)
        stages_.push_back(turn.adapter.in_turn.get());
      else if (http::find(request.http().fields, http::Name::idempotency_key))
        stages_.push_back(&turn.replay);
    }
    stages_.push_back(&app_slot_);
  }

 private:
  TurnStages& turn_stages() {
    if (!turn_) turn_ = std::make_unique<TurnStages>(exchange_, waits_);
    return *turn_;
  }

  AdapterStages& adapter_stages() {
    TurnStages& turn = turn_stages();
    if (!turn.adapter.before_turn)
      turn.adapter = exchange_.context().adapter->make_stages(exchange_, turn.gate);
    return turn.adapter;
  }

  Stage& state_api() {
    if (!state_api_) state_api_ = std::make_unique<StateApiStage>(exchange_);
    return *state_api_;
  }

  HttpExchange& exchange_;
  AppSlotStage app_slot_{exchange_};
  AdmissionStage admission_{exchange_, app_slot_};
  AffinityStage affinity_{exchange_};
  TunnelStage tunnel_{exchange_};
  OpenEndedStage open_ended_{exchange_, affinity_, tunnel_};
  SessionStage sessions_{exchange_};
  ReportStage report_{exchange_};
  WaitsStage waits_{exchange_};
  AppStage app_{exchange_};
  std::unique_ptr<TurnStages> turn_;
  std::unique_ptr<StateApiStage> state_api_;
};

}  // namespace

std::unique_ptr<Pipeline> make_pipeline(HttpExchange& exchange) {
  return std::make_unique<Stages>(exchange);
}

}  // namespace ringside::worker
