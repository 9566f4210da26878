// Chooses the stages (middleware) that each request passes through, and calls their hooks in order. A turn is
// the exclusive right to handle a request for a key. A slot is one of the app.max_concurrency requests that
// the app may handle at a time.
//
// To add a stage: derive a final class from Stage in a header of this folder, make it a member here, and give
// it its place in choose(). A feature adds its stages through FeatureStages instead. tests/unit/stages runs
// stages without sockets.
#include "daemon/worker/stages/pipeline.hpp"

#include "daemon/worker/stages/admission.hpp"
#include "daemon/worker/stages/app.hpp"
#include "daemon/worker/stages/feature_stages.hpp"
#include "daemon/worker/stages/learn.hpp"
#include "daemon/worker/stages/open_ended.hpp"
#include "daemon/worker/stages/sessions.hpp"
#include "daemon/worker/stages/slow_client.hpp"
#include "daemon/worker/stages/small_body.hpp"
#include "daemon/worker/stages/state_api.hpp"
#include "daemon/worker/stages/trace.hpp"
#include "daemon/worker/stages/turn.hpp"

namespace ringside::worker {
namespace {

// The stages that run a key's requests one at a time. Allocated on first use, because most stateless services
// never need them.
struct TurnStages {
  TurnStages(HttpExchange& exchange, AffinityStage& affinity, WaitsStage& waits, TimingStage& timing,
             HistoryStage& history)
      : turn(exchange, affinity, waits, timing, history), small_body(exchange, turn.turn(), timing) {}

  TurnStage turn;
  SmallBodyStage small_body;
};

// Owns all the stages of one exchange.
class Stages {
 public:
  explicit Stages(HttpExchange& exchange) : exchange_(exchange) {}

  SessionStage& sessions() { return sessions_; }

  // Returns the stages in order, with a null pointer for each stage that this request skips.
  auto choose(const Context& context, const IncomingRequest& request) {
    affinity_.reset();
    const bool is_for_app = !request.metadata.is_state_call && !request.for_other_app;
    const bool has_turn = is_for_app && context.key_service->gives_turns() && request.has_key();
    const Metadata& metadata = request.metadata;
    const bool has_offers = request.seeks_capacity || metadata.uses_pin || metadata.offer || metadata.learns;
    // A body of unknown length may be a two-way stream with the app, so it is awaited only before a turn, not
    // before a slot.
    const http::Framing& framing = request.http().framing;
    const bool slot_awaits_body = is_for_app && context.config.app.max_concurrency > 0 &&
                                  framing.kind == http::BodyKind::length && framing.length > 0 &&
                                  framing.length <= context.replay_bytes();
    using enum FeatureStages::Position;
    feature_stages_.begin_request(has_turn);
    if (metadata.is_state_call || context.key_service->gives_turns())
      for (const auto& feature : *context.features) feature->choose_stages(feature_stages_);
    if (context.adapter != nullptr && (request.for_other_app || context.adapter->owns(request.key)))
      context.adapter->choose_stages(feature_stages_);
    return std::tuple{
        // These stages act at every member that the request passes.
        request.is_own() && is_for_app && context.access_log.is_on() ? &internal_log_ : nullptr,
        &feature_fields_,
        feature_stages_.at(first),
        context.spans != nullptr && (request.endpoint == nullptr || request.endpoint->is_traced)
            ? &trace_stage()
            : nullptr,
        &timing_,
        &admission_,
        &slow_client_,
        &open_ended_,
        &affinity_,
        !request.http().upgrade.empty() ? &tunnel_ : nullptr,
        sessions_.is_needed() ? &sessions_ : nullptr,
        has_offers ? &offer_stage() : nullptr,
        &report_,
        &waits_,
        // Most of the stages below act only at the serving member, but that member is not known yet.
        has_turn || HistoryStage::should_record_call(request) ? &history_ : nullptr,
        feature_stages_.at(after_routing),
        feature_stages_.at(before_call),
        request.metadata.is_state_call ? &state_api_stage() : nullptr,
        metadata.learns ? &learn_stage() : nullptr,
        is_for_app ? &app_ : nullptr,
        has_turn || slot_awaits_body ? &turn_stages().small_body : nullptr,
        feature_stages_.at(before_turn),
        has_turn ? &turn_stages().turn : nullptr,
        feature_stages_.at(in_turn),
        is_for_app ? &app_slot_ : nullptr,
    };
  }

 private:
  TurnStages& turn_stages() {
    if (!turn_stages_)
      turn_stages_ = std::make_unique<TurnStages>(exchange_, affinity_, waits_, timing_, history_);
    return *turn_stages_;
  }

  // Returns the turn's time limit if this request has its key's turn and others are waiting for it.
  [[nodiscard]] std::optional<Millis> contended_turn_length() const {
    if (!turn_stages_ || !turn_stages_->turn.blocks_others()) return std::nullopt;
    return turn_stages_->turn.length_of_turn();
  }

  StateApiStage& state_api_stage() {
    if (!state_api_) state_api_ = std::make_unique<StateApiStage>(exchange_, timing_, history_);
    return *state_api_;
  }

  OfferStage& offer_stage() {
    if (!offer_) offer_ = std::make_unique<OfferStage>(exchange_, affinity_.offers());
    return *offer_;
  }

  LearnStage& learn_stage() {
    if (!learn_) learn_ = std::make_unique<LearnStage>(exchange_);
    return *learn_;
  }

  TraceStage& trace_stage() {
    if (!trace_) trace_ = std::make_unique<TraceStage>(exchange_, timing_);
    return *trace_;
  }

  HttpExchange& exchange_;
  FeatureFieldsStage feature_fields_{exchange_};
  TimingStage timing_{exchange_};
  AppSlotStage app_slot_{exchange_, timing_};
  SessionStage sessions_{exchange_};
  AdmissionStage admission_{exchange_, app_slot_, sessions_};
  SlowClientStage slow_client_{exchange_, admission_, app_slot_, [this] { return contended_turn_length(); }};
  AffinityStage affinity_{exchange_};
  TunnelStage tunnel_{exchange_};
  OpenEndedStage open_ended_{exchange_, affinity_, tunnel_};
  ReportStage report_{exchange_};
  WaitsStage waits_{exchange_};
  AppStage app_{exchange_};
  HistoryStage history_{exchange_, timing_};
  InternalRequestLogStage internal_log_{exchange_};
  std::unique_ptr<TurnStages> turn_stages_;
  // Declared after turn_stages_, because its stages may refer to that.
  FeatureStages feature_stages_{exchange_, [this]() -> TurnStage& { return turn_stages().turn; }};
  std::unique_ptr<StateApiStage> state_api_;
  std::unique_ptr<OfferStage> offer_;
  std::unique_ptr<LearnStage> learn_;
  std::unique_ptr<TraceStage> trace_;
};

// Makes a function that calls this hook on a stage.
#define HOOK(call) [&](auto& stage) { return stage.call; }

// Calls hooks through each stage's final type, so that the compiler drops empty hooks (decisions/0086).
class TypedPipeline final : public Pipeline {
 public:
  using Pipeline::Pipeline;

  void read_route(const Route& route, const Client& client) override {
    stages_.sessions().read_session_ids(route, client);
  }

  // The first hook of each request, so it chooses the stages. The other hooks only pass their event on.
  void on_source(RequestSource source) override {
    chosen_stages_ = stages_.choose(context_, request_);
    call_in_order(HOOK(on_source(source)));
  }
  Next on_start() override { return call_in_order(HOOK(on_start())); }
  void on_facts(forward::Facts& facts) override { call_in_order(HOOK(on_facts(facts))); }
  // Called before the request is sent to this node's app.
  Next on_app() override { return call_in_order(HOOK(on_app())); }
  void on_send(UpstreamHead& head) override { call_in_order(HOOK(on_send(head))); }
  void on_forward(UpstreamHead& head) override { call_in_order(HOOK(on_forward(head))); }
  Next on_body(std::string_view data) override { return call_in_order(HOOK(on_body(data))); }
  Next on_body_end() override { return call_in_order(HOOK(on_body_end())); }
  Next on_timeout(const forward::Facts& facts) override { return call_in_order(HOOK(on_timeout(facts))); }
  Next on_unreachable(const std::string& why, bool nobody_listens) override {
    return call_in_order(HOOK(on_unreachable(why, nobody_listens)));
  }
  void on_half_close() override { call_in_order(HOOK(on_half_close())); }
  void on_client_left(std::optional<Instant>& until) override { call_in_order(HOOK(on_client_left(until))); }
  void on_failure(forward::Failure why, api::Problem& out) override {
    call_in_order(HOOK(on_failure(why, out)));
  }
  void on_error(int status, std::string_view name) override { call_in_order(HOOK(on_error(status, name))); }
  void on_error_fields(std::vector<http::Field>& fields) override {
    call_in_order(HOOK(on_error_fields(fields)));
  }

  Next on_action(const forward::Action& action) override { return call_in_reverse(HOOK(on_action(action))); }
  Next on_interim(http::ResponseHead& head) override { return call_in_reverse(HOOK(on_interim(head))); }
  Next on_response(Response& response) override { return call_in_reverse(HOOK(on_response(response))); }
  void on_trailers(http::Trailers& trailers) override { call_in_reverse(HOOK(on_trailers(trailers))); }
  void on_endless_response(const http::Trailers* end) override {
    call_in_reverse(HOOK(on_endless_response(end)));
  }
  void on_end() override { call_in_reverse(HOOK(on_end())); }

  Next resume(const Stage& after, Response& response) override {
    bool is_past_stage = false;
    return call_in_reverse([&](auto& stage) {
      if (is_past_stage) return stage.on_response(response);
      is_past_stage = &stage == &after;
      return Next::go;
    });
  }

 private:
  Stages stages_{exchange_};
  decltype(stages_.choose(context_, request_)) chosen_stages_{};
  static constexpr int stage_count = std::tuple_size_v<decltype(chosen_stages_)>;

  Next call_in_order(const auto& hook) { return call_from<0, 1>(hook); }
  Next call_in_reverse(const auto& hook) { return call_from<stage_count - 1, -1>(hook); }

  template <int step>
  [[gnu::always_inline]] static Next call_stage(auto& stage, const auto& hook) {
    if constexpr (std::is_void_v<decltype(hook(stage))>) {
      hook(stage);
      return Next::go;
    } else {
      return hook(stage);
    }
  }
  template <int step>
  [[gnu::noinline]] static Next call_stage(const FeatureStages::List& list, const auto& hook) {
    for (std::size_t i = 0; i < list.size(); ++i)
      if (call_stage<step>(*list[step > 0 ? i : list.size() - 1 - i], hook) == Next::stop) return Next::stop;
    return Next::go;
  }

  // Calls the hook on the stage at index `at`, and on the following ones in the direction `step`.
  template <int at, int step>
  [[gnu::always_inline]] Next call_from(const auto& hook) {
    if (auto* const stage = std::get<at>(chosen_stages_))
      if (call_stage<step>(*stage, hook) == Next::stop) return Next::stop;
    if constexpr (at + step >= 0 && at + step < stage_count) return call_from<at + step, step>(hook);
    return Next::go;
  }
};

#undef HOOK

}  // namespace

std::unique_ptr<Pipeline> make_pipeline(HttpExchange& exchange) {
  return std::make_unique<TypedPipeline>(exchange);
}

}  // namespace ringside::worker
