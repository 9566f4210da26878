// One worker's pool of kept (keep-alive) HTTP/1.1 connections to the app. A "claim" asks the workers to close
// one idle connection, so that the app has the capacity to accept a new one.
#include "daemon/worker/upstream/app_pool.hpp"

#include <algorithm>
#include <boost/asio/post.hpp>

#include "daemon/base/text.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::worker {

AppPool::AppPool(Context& context, std::shared_ptr<AppCapacity> capacity, std::size_t worker)
    : context_(context), capacity_(std::move(capacity)), worker_(worker), app_sockets_(context.io) {
  capacity_->register_worker(worker_,
                             [this] { boost::asio::post(context_.io, [this] { close_one_idle(); }); });
}

AppPool::~AppPool() {
  capacity_->set_connection_counts(worker_, 0,
                                   0);  // other workers may still run, and must not count these connections
}

AppPool::Verdict AppPool::decide_reuse(HttpExchange& exchange) {
  if (exchange.may_run_twice()) return Verdict::yes;
  const bool requires_reuse = exchange.upstream_head().wants_kept_connection;
  Verdict verdict = requires_reuse ? Verdict::yes : capacity_->write_reuse.verdict(Clock::now());
  if (!requires_reuse && (!exchange.can_resend_body() || (idle_.empty() && writes_get_no_body_)))
    verdict = Verdict::no;
  if (verdict != Verdict::yes || idle_.empty() || idle_.back()->watch_app_reads() || requires_reuse)
    return verdict;
  capacity_->write_reuse.doubt(Clock::now());
  return Verdict::no;
}

void AppPool::start(HttpExchange& exchange, bool end, bool needs_new_connection) {
  const Verdict reuse = decide_reuse(exchange);
  if (reuse == Verdict::yes && !needs_new_connection && !idle_.empty()) {
    AppConnection* connection = idle_.back();
    idle_.pop_back();
    publish_counts();
    return connection->start(exchange, end, exchange.request().to_head());
  }
  AppConnection* connection =
      &connections_.add(std::make_unique<AppConnection>(context_, *this, address_changes_));
  context_.metrics.app_connections.set(static_cast<std::int64_t>(connections_.size()));
  publish_counts();
  connection->connect(context_.view->app_addresses);
  connection->start(exchange, end,
                    reuse == Verdict::no || exchange.request().to_head() || capacity_->is_reuse_paused());
  capacity_->on_connection_opened();
}

const HttpExchange* AppPool::oldest_exchange() const {
  const AppConnection* oldest = nullptr;
  for (const auto& each : connections_)
    if (each->awaits_answer() && (oldest == nullptr || each->request_number() < oldest->request_number()))
      oldest = each.get();
  return oldest == nullptr ? nullptr : oldest->exchange();
}

bool AppPool::keep_for_reuse(AppConnection& connection) {
  const bool full = idle_.size() >= limits::app_connections_idle;
  if (full || context_.draining || connection.address_changes() != address_changes_ ||
      capacity_->is_reuse_paused() || capacity_->take_claim())
    return false;
  if (capacity_->write_reuse.wants_trial()) capacity_->write_reuse.kept(Clock::now());
  idle_.push_back(&connection);
  publish_counts();
  return true;
}

void AppPool::discard(AppConnection& connection) {
  auto removed = connections_.take(connection);
  if (!removed) return;
  std::erase(idle_, &connection);
  context_.batch.delete_later(std::move(removed), &connection);
  context_.metrics.app_connections.set(static_cast<std::int64_t>(connections_.size()));
  publish_counts();
}

// If AppCapacity::claim() has asked for a connection to be closed, closes the one that has been idle longest.
void AppPool::close_one_idle() {
  if (!idle_.empty() && capacity_->take_claim()) idle_.front()->close();
}

void AppPool::record_response_on_kept(std::optional<Instant> request_began_at) {
  if (!request_began_at) return keep_alive_.served({});
  keep_alive_.served(Clock::now() - *request_began_at);
}

void AppPool::record_response_on_new(std::optional<Instant> claimed_at, int trial) {
  if (!claimed_at && !capacity_->any_idle()) return;  // no kept connection could have delayed this request
  std::optional<Duration> waited;
  if (claimed_at) waited = capacity_->take_claim() ? Duration::max() : Clock::now() - *claimed_at;
  if (keep_alive_.served_on_new_connection(waited, trial)) pause_reuse();
}

void AppPool::record_unusable_connection() {
  record_closed_by_app();
  if (keep_alive_.found_closed()) pause_reuse();
}

void AppPool::record_lost_request(std::string_view why) {
  record_unusable_connection();
  const Duration pause = capacity_->write_reuse.lost(Clock::now());
  if (pause == Duration::zero()) return;
  obs::log(obs::Level::warn, "app_reuse_paused",
           {{"cause", why}, {"pause", print_duration(std::chrono::duration_cast<Millis>(pause))}});
}

void AppPool::pause_reuse() {
  capacity_->pause_reuse(Clock::now() + limits::app_reuse_pause);
}

void AppPool::leave() {
  close_idle();
  ++address_changes_;
  capacity_->write_reuse.forget();
}

void AppPool::on_view() {
  if (context_.view->app.state != api::AppState::up) capacity_->write_reuse.forget();
}

void AppPool::close_idle() {
  while (!idle_.empty()) idle_.back()->close();
}

}  // namespace ringside::worker
