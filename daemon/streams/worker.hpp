// The state of streams in a member, and in each of its worker threads.
#pragma once

#include <array>
#include <atomic>

#include "daemon/streams/reader.hpp"

namespace ringside::streams {

class Node final : public worker::FeatureNode {
 public:
  Node() : FeatureNode(type_tag<Node>) {}

  [[nodiscard]] keys::PartType& part_type() override { return part_type_; }
  [[nodiscard]] std::unique_ptr<worker::FeatureWorker> make_worker(worker::WorkerSetup) override;

  // For each store server, the reads of stream data that are queued or running. Limiting them leaves room in
  // its queue for listings.
  std::array<std::atomic<std::size_t>, keys::most_servers> chunk_reads{};

 private:
  StreamsType part_type_;
};

class Worker final : public worker::FeatureWorker {
 public:
  explicit Worker(Node& shared) : FeatureWorker(type_tag<Worker>), node(shared) {}

  Node& node;
  StreamReaders readers;

 private:
  // Adds the stage (a step in the handling of a request) that checks a live append.
  void choose_stages(worker::FeatureStages&) override;
  // Replaces an app's response that has Ringside-Stream with that stream. Returns true if it did.
  [[nodiscard]] bool take_response(worker::HttpExchange&, worker::Response&) override;
  void drain() override { readers.drain(); }
};

[[nodiscard]] inline Worker& worker_of(const worker::Context& context) {
  return context.features->get<Worker>();
}

}  // namespace ringside::streams
