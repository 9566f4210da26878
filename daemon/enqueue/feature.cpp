#include "daemon/enqueue/feature.hpp"

#include "daemon/enqueue/call.hpp"
#include "daemon/enqueue/worker.hpp"
#include "daemon/messages/node.hpp"

namespace ringside::enqueue {
namespace {

class Node final : public worker::FeatureNode {
 public:
  Node() : FeatureNode(type_tag<Node>) {}

  [[nodiscard]] keys::PartType& part_type() override { return part_type_; }
  [[nodiscard]] std::unique_ptr<worker::FeatureWorker> make_worker(worker::WorkerSetup setup) override {
    return std::make_unique<Worker>(setup);
  }

 private:
  ImportType part_type_;
};

std::unique_ptr<worker::FeatureNode> make_node(worker::NodeSetup& setup) {
  setup.earlier_features.get<messages::Node>().find_staged_jobs = find_named_jobs;
  return std::make_unique<Node>();
}

constexpr worker::Endpoint endpoints[] = {
    {.path = import_path,
     .paths = worker::Endpoint::Paths::exact,
     .make_call = worker::make_call<ImportCall>,
     .is_internal = true,
     .is_traced = false},
};

}  // namespace

const worker::Feature& feature() {
  static const worker::Feature declaration{.tables = tables(), .start = make_node, .endpoints = endpoints};
  return declaration;
}

}  // namespace ringside::enqueue
