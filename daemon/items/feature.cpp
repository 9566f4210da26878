#include "daemon/items/feature.hpp"

#include "daemon/items/calls.hpp"
#include "daemon/items/commands.hpp"
#include "daemon/items/tables.hpp"
#include "daemon/items/wire.hpp"
#include "daemon/items/worker.hpp"
#include "daemon/worker/state/turn_effects.hpp"

namespace ringside::items {
namespace {

using worker::Endpoint;
using worker::make_call;

class Node final : public worker::FeatureNode {
 public:
  Node() : FeatureNode(type_tag<Node>) {}

  [[nodiscard]] keys::PartType& part_type() override { return part_type_; }
  [[nodiscard]] std::unique_ptr<worker::FeatureWorker> make_worker(worker::WorkerSetup setup) override {
    return std::make_unique<Worker>(setup.context, unsent_bytes_);
  }

 private:
  ItemsType part_type_;
  std::atomic<std::size_t> unsent_bytes_ = 0;
};

std::unique_ptr<worker::FeatureNode> make_node(worker::NodeSetup&) {
  return std::make_unique<Node>();
}

void apply_effect(worker::TurnEffects& turn, api::Effect& effect) {
  auto change = parse_effect(turn.target().key, effect);
  if (!change) return turn.finish(change.error());
  const auto failure = turn.edit(
      [&](const keys::StateSnapshot&) { return keys::Change{.operations = keys::just(std::move(*change))}; });
  if (!failure) turn.context().metrics.item_changes.add();
  turn.finish(failure);
}

constexpr worker::EffectType effects[] = {
    {put_effect, apply_effect}, {delete_effect, apply_effect}, {delete_range_effect, apply_effect}};

// A change waits for its key's turn, so two handlers that changed each other's items could deadlock.
constexpr Endpoint endpoints[] = {
    {.path = items_path,
     .methods = "GET HEAD",
     .make_call = make_call<ReadCall>,
     .usage = "/{key}/{name}",
     .is_for_any_member = true},
    {.path = items_path,
     .make_call = make_call<ChangeCall>,
     .usage = "/{key}/{name}",
     .body_max = limits::item_batch_bytes,
     .joins = Endpoint::Joins::only_own_key,
     .other_key_error = "a handler can only change the items of its own key",
     .other_key_remedy = "Send the other key a message or a request, and change its items in that handler.",
     .is_in_history = true},
};

constexpr std::string_view usage =
    R"(ANY  /v1/items/{key}/{name}   one of a key's items: GET reads, PUT stores, DELETE removes
GET  /v1/items/{key}          list a key's items (?prefix=, ?start=, ?end=, ?reverse=true, ?count=true; POST and DELETE change many)
)";

void list_effects(const keys::Operations& operations, obs::TurnLinks& out) {
  for (const ItemChange& each : operations.of<ItemChange>()) {
    if (const Put* const put = std::get_if<Put>(&each))
      out.add({.kind = put->content ? "put_item" : "delete_item", .name = put->name});
    else
      out.add({.kind = "delete_items", .name = std::get<Range>(each).start});
  }
}

}  // namespace

const worker::Feature& feature() {
  static const worker::Feature declaration{.tables = tables(),
                                           .start = make_node,
                                           .endpoints = endpoints,
                                           .usage = usage,
                                           .effects = effects,
                                           .list_effects = list_effects,
                                           .command_line = &command_line()};
  return declaration;
}

}  // namespace ringside::items
