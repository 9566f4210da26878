#include "daemon/steps/feature.hpp"

#include "daemon/steps/call.hpp"
#include "daemon/steps/tables.hpp"

namespace ringside::steps {
namespace {

using worker::Endpoint;

class Node final : public worker::FeatureNode {
 public:
  Node() : FeatureNode(type_tag<Node>) {}

  [[nodiscard]] keys::PartType& part_type() override { return part_type_; }

 private:
  StepsType part_type_;
};

std::unique_ptr<worker::FeatureNode> make_node(worker::NodeSetup&) {
  return std::make_unique<Node>();
}

constexpr Endpoint endpoints[] = {
    {.path = steps_path,
     .methods = "GET HEAD",
     .make_call = worker::make_call<StepCall>,
     .usage = "/{key}/{id}/{name}",
     .joins = Endpoint::Joins::never,
     .is_for_any_member = true},
    {.path = steps_path,
     .make_call = worker::make_call<StepCall>,
     .usage = "/{key}/{id}/{name}",
     .body_max = limits::step_bytes,
     .joins = Endpoint::Joins::only_own_key,  // only to find the turn, because a step is committed on its own
     .other_key_error = "a handler can only record the steps of its own key",
     .other_key_remedy = "Use the request's Ringside-Key in the path."},
};

constexpr std::string_view usage =
    "PUT  /v1/steps/{key}/{id}/..  record the result of a job's step, under its name (GET looks it up)\n";

}  // namespace

const worker::Feature& feature() {
  static const worker::Feature declaration{
      .tables = tables(), .start = make_node, .endpoints = endpoints, .usage = usage};
  return declaration;
}

}  // namespace ringside::steps
