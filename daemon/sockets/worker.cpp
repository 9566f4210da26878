// Adds the handling of WebSockets and event streams to a worker thread. A socket's entry member is the
// cluster member that has the client's connection.
#include "daemon/sockets/worker.hpp"

#include "daemon/messages/node.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/sockets/open_event.hpp"
#include "daemon/sockets/stages.hpp"
#include "daemon/worker/downstream/client_request.hpp"
#include "daemon/worker/stages/feature_stages.hpp"
#include "proto/http/origin.hpp"

namespace ringside::sockets {

namespace {

// `text` is the encoded `event`. The result points into it.
worker::ConnectionEvent connection_event_of(const SocketEvent& event, std::string_view text) {
  using enum obs::RequestKind;
  constexpr std::array kinds{socket_open, socket_message, socket_close, socket_resume};
  take_until(text, ' ');
  const std::string_view id = event.kind == SocketEvent::Kind::resume ? "" : take_until(text, ' ');
  return {kinds[static_cast<std::size_t>(event.kind)],
          id,
          {{{"ringside.socket.event", event.word()}, {"ringside.socket.id", id}}}};
}

}  // namespace

Node::Node(worker::NodeSetup& setup)
    : FeatureNode(type_tag<Node>),
      router(setup.key_service.process, setup.metrics.workers.size()),
      registries(router.self, setup.earlier_features.get<messages::Node>().outboxes,
                 [this](std::vector<Output> outputs) { router.send(std::move(outputs)); }) {}

std::unique_ptr<worker::FeatureWorker> Node::make_worker(worker::WorkerSetup setup) {
  return std::make_unique<Worker>(*this, std::move(setup));
}

Worker::Worker(Node& shared, worker::WorkerSetup setup)
    : FeatureWorker(type_tag<Worker>), node(shared), context_(setup.context) {
  if (context_.store != nullptr)
    held_sockets_.emplace(context_, node.router, setup.index, std::move(setup.on_idle));
}

// --- requests

bool Worker::intercept(worker::ClientRequest& request, const http::RequestHead& head,
                       const worker::Route& route, const worker::Client& client, bool end) {
  if (!route.matched->rule.socket || !worker::is_handshake(head)) return false;
  begin_socket(request, head, route, client, end);
  return true;
}

// The socket is created before its open event is sent to the app, because output for it may arrive before the
// app's response does.
void Worker::begin_socket(worker::ClientRequest& request, const http::RequestHead& head, worker::Route route,
                          const worker::Client& client, bool end) {
  worker::AccessRecord* const record = request.access_record();
  if (record != nullptr) record->subject.kind = obs::RequestKind::socket_open;
  const routes::Rule& rule = route.matched->rule;
  auto validation_error = validate_handshake(head, rule, client, !end);
  if (validation_error && validation_error->code == api::Code::wrong_origin &&
      wrong_origin_throttle_.due(Clock::now()))
    obs::log(obs::Level::warn, "socket_origin_refused",
             {{"from", client.address},
              {"cause", validation_error->detail},
              {"remedy", validation_error->remedy}});
  if (!held_sockets_) validation_error = worker::no_store();  // a reload cannot add a store
  const auto added =
      validation_error
          ? *validation_error
          : held_sockets_->add(head, route, request.connection(),
                               flow_of_client(worker::address_of_client(head, client, context_.config)));
  if (!added && !validation_error) return turn_away(context_, request, head, added.error().code);
  if (!added) {
    context_.metrics.sockets_refused.add();
    return request.refuse(*validation_error);
  }

  HeldSocket& socket = **added;
  if (record != nullptr) record->subject.connection = to_string(socket.handshake.id);
  request.postpone(std::make_unique<SocketLink>(socket));
  socket.open(std::make_unique<PendingOpen>(context_, request, head, std::move(route), client));
}

void Worker::choose_stages(worker::FeatureStages& stages) {
  worker::IncomingRequest& request = stages.request();
  const std::string_view text = request.feature_field(event_field);
  if (text.empty()) return;
  const SocketEvent event = parse_socket_event(text);
  request.event = connection_event_of(event, text);
  if (!stages.has_turn()) return;

  using enum worker::FeatureStages::Position;
  if (request.route != nullptr) stages.add<HandshakeStage>(first);  // only at the entry member
  const std::string_view flow = request.is_delivery()                   ? event.stored_flow()
                                : request.from_member || !held_sockets_ ? request.feature_field(flow_field)
                                                                        : held_sockets_->flow_of(event.id);
  stages.add<SocketStage>(in_turn, stages.turn_stage(), *this).begin(event, flow);
}

// This is not a warning, because apps also use these statuses to disconnect a client on purpose.
void Worker::log_refused_message(int status) {
  const std::string_view hint = http::internal_request_hint(status);
  if (hint.empty() || !refused_message_throttle_.due(Clock::now())) return;
  obs::log(obs::Level::info, "socket_message_refused",
           {{"cause", "status " + std::to_string(status)}, {"remedy", hint}});
}

// --- the worker

void Worker::start() {
  if (held_sockets_) held_sockets_->on_view(true);
}

void Worker::on_view(const worker::ViewChange& change) {
  const api::View& view = *context_.view;
  if (held_sockets_)
    held_sockets_->on_view(change.keys_may_move || view.drain != change.before.drain ||
                           view.members != change.before.members);
}

void Worker::cut(worker::Cut what) {
  if (held_sockets_) held_sockets_->cut(what);
}

}  // namespace ringside::sockets
