// The places in the pipeline (pipeline.cpp) at which features and the adapter can add their own stages.
//
// A stage is request middleware. A turn is the exclusive right to handle a request for a key. The adapter
// serves the API of another runtime, so that apps written for it can use keys.
#pragma once

#include <array>
#include <functional>
#include <memory>
#include <vector>

#include "daemon/worker/exchange/http_exchange.hpp"

namespace ringside::worker {

class TurnStage;

// The features' stages of one exchange. Each stage is created when a request first needs it, and is then
// reused.
class FeatureStages {
 public:
  // Stages at the same position run in the order in which they were added.
  enum class Position : std::uint8_t {
    first,          // above all of the core's stages, so it gets the response last
    after_routing,  // the member that serves the request is known
    before_call,    // before an endpoint or the app gets the request
    before_turn,    // for requests to the app
    in_turn,        // its on_app() runs when the request has its key's turn
  };
  using List = std::vector<Stage*>;

  FeatureStages(HttpExchange& exchange, std::function<TurnStage&()> turn_stage)
      : exchange_(exchange), turn_stage_(std::move(turn_stage)) {}

  [[nodiscard]] Context& context() const { return exchange_.context(); }
  [[nodiscard]] IncomingRequest& request() const { return exchange_.request(); }
  [[nodiscard]] bool has_turn() const { return has_turn_; }  // whether the request passes through TurnStage
  [[nodiscard]] TurnStage& turn_stage() const { return turn_stage_(); }

  // Adds a stage for the current request. On first use it is constructed as S(exchange, arguments...).
  template <class S, class... Arguments>
  S& add(Position position, Arguments&... arguments) {
    auto found = std::ranges::find(created_stages_, type_tag<S>, &TypedStage::first);
    if (found == created_stages_.end())
      found = created_stages_.emplace(found, type_tag<S>, std::make_unique<S>(exchange_, arguments...));
    stages_by_position_[static_cast<std::size_t>(position)].push_back(found->second.get());
    return static_cast<S&>(*found->second);
  }

  // --- for the pipeline
  void begin_request(bool has_turn) {
    has_turn_ = has_turn;
    if (!created_stages_.empty())
      for (List& list : stages_by_position_) list.clear();
  }
  // Returns null if the request has no stages there.
  [[nodiscard]] const List* at(Position position) const {
    const List& list = stages_by_position_[static_cast<std::size_t>(position)];
    return list.empty() ? nullptr : &list;
  }

 private:
  using TypedStage = std::pair<TypeTag, std::unique_ptr<Stage>>;

  HttpExchange& exchange_;
  std::function<TurnStage&()> turn_stage_;
  bool has_turn_ = false;
  std::array<List, 5> stages_by_position_;
  std::vector<TypedStage> created_stages_;
};

// Carries the features' response headers (ResponseField) to the member that the request came from. There, the
// features get to act on them.
class FeatureFieldsStage final : public Stage {
 public:
  using Stage::Stage;

  Next on_response(Response& response) override {
    return response.notes.feature_fields.empty() ? Next::go : handle_feature_fields(response);
  }

 private:
  [[gnu::noinline]] Next handle_feature_fields(Response& response) {
    const std::vector<http::Field>& fields = response.notes.feature_fields;
    if (request_.from_member || request_.is_own()) {
      response.head.fields.insert(response.head.fields.end(), fields.begin(), fields.end());
      return Next::go;
    }
    for (const auto& feature : *context_.features)
      if (feature->take_response(exchange_, response)) return Next::stop;
    return Next::go;
  }
};

}  // namespace ringside::worker
