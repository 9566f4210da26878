// The state of held sockets in a member, and in each of its worker threads.
//
// A held socket is a WebSocket or event stream that ringside keeps open for the app. A key's socket registry
// is the stored list of its sockets.
#pragma once

#include "daemon/obs/log_throttle.hpp"
#include "daemon/sockets/held_sockets.hpp"
#include "daemon/sockets/model/registries.hpp"
#include "daemon/sockets/output_router.hpp"

namespace ringside::sockets {

class Node final : public worker::FeatureNode {
 public:
  explicit Node(worker::NodeSetup&);

  [[nodiscard]] keys::PartType& part_type() override { return registries; }
  [[nodiscard]] std::unique_ptr<worker::FeatureWorker> make_worker(worker::WorkerSetup) override;
  // Whether a leaving member still has sockets to close, or records of its output to remove.
  [[nodiscard]] bool delays_exit() const override { return router.delays_exit(); }

  OutputRouter router;
  Registries registries;
};

class Worker final : public worker::FeatureWorker {
 public:
  Worker(Node&, worker::WorkerSetup);

  // A web page only gets to see a close code, so the log has to explain why the app has refused its message.
  void log_refused_message(int status);

  Node& node;

 private:
  // Takes over a client's request if it is a handshake on a socket route. Returns true if it did.
  [[nodiscard]] bool intercept(worker::ClientRequest&, const http::RequestHead&, const worker::Route&,
                               const worker::Client&, bool end) override;
  // Adds the stages (steps in the handling of a request) that a request needs if it carries a socket event.
  void choose_stages(worker::FeatureStages&) override;
  void start() override;
  // Called when the view (this member's picture of the cluster) has changed.
  void on_view(const worker::ViewChange&) override;
  void cut(worker::Cut) override;  // aborts the selected kind of requests in flight
  [[nodiscard]] bool is_idle() const override { return !held_sockets_ || held_sockets_->idle(); }

  void begin_socket(worker::ClientRequest&, const http::RequestHead&, worker::Route, const worker::Client&,
                    bool end);

  worker::Context& context_;
  std::optional<HeldSockets> held_sockets_;  // only if a store is configured
  obs::LogThrottle wrong_origin_throttle_, refused_message_throttle_;
};

[[nodiscard]] inline OutputRouter& router_of(const worker::Context& context) {
  return context.features->get<Worker>().node.router;
}

}  // namespace ringside::sockets
