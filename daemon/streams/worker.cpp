#include "daemon/streams/worker.hpp"

#include "daemon/streams/live_stage.hpp"
#include "daemon/streams/reads.hpp"
#include "daemon/worker/stages/feature_stages.hpp"

namespace ringside::streams {

std::unique_ptr<worker::FeatureWorker> Node::make_worker(worker::WorkerSetup) {
  return std::make_unique<Worker>(*this);
}

void Worker::choose_stages(worker::FeatureStages& stages) {
  worker::IncomingRequest& request = stages.request();
  const http::RequestHead& head = request.http();
  if (request.endpoint != nullptr) {
    if (find_field(*request.endpoint, live_field) == nullptr || live_value(head).empty()) return;
    request.may_join_turn = false;
    stages.add<LiveStage>(worker::FeatureStages::Position::before_call);
  } else if (stages.has_turn() && head.method == "GET" && !request.metadata.turn && head.upgrade.empty()) {
    // The client expects the app to name a stream to read, which needs no turn (exclusive access to the key).
    request.is_optimistic = stages.context().store != nullptr && has_stream_query(head.target);
  }
}

bool Worker::take_response(worker::HttpExchange& exchange, worker::Response& response) {
  const auto named = named_stream(response);
  if (named) follow_named_stream(exchange, response.head, *named);
  return named.has_value();
}

}  // namespace ringside::streams
