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
  capacity_->connect(worker_, [this] { boost::asio::post(context_.io, [this] { close_one_idle(); }); });
}

AppPool::~AppPool() {
  capacity_->count(worker_, 0, 0);  // other workers may still run, and must not count these connections
}

AppPool::Verdict AppPool::reuse_for(HttpExchange& exchange) {
  if (exchange.may_run_twice()) return Verdict::yes;
  const bool insists = exchange.upstream_head().wants_kept_connection;
  Verdict verdict = insists ? Verdict::yes : capacity_->write_reuse.verdict(Clock::now());
  if (!insists && (!exchange.can_resend_body() || (idle_.empty() && writes_get_no_body_)))
    verdict = Verdict::no;
  if (verdict != Verdict::yes || idle_.empty() || idle_.back()->watch_app() || insists) return verdict;
  capacity_->write_reuse.doubt(Clock::now());
  return Verdict::no;
}

void AppPool::start(HttpExchange& exchange, bool end, bool fresh) {
  const Verdict reuse = reuse_for(exchange);
  if (reuse == Verdict::yes && !fresh && !idle_.empty()) {
    AppConnection* connection = idle_.back();
    idle_.pop_back();
    count();
    return connection->start(exchange, end, exchange.request().to_head());
  }
  AppConnection* connection =
      &connections_.add(std::make_unique<AppConnection>(context_, *this, address_changes_));
  context_.metrics.app_connections.set(static_cast<std::int64_t>(connections_.size()));
  count();
  connection->connect(context_.view->app_addresses);
  connection->start(exchange, end,
                    reuse == Verdict::no || exchange.request().to_head() || capacity_->paused());
  capacity_->opened();
}

const HttpExchange* AppPool::oldest_exchange() const {
  const AppConnection* first = nullptr;
  for (const auto& each : connections_)
    if (each->awaits_answer() && (first == nullptr || each->number() < first->number())) first = each.get();
  return first == nullptr ? nullptr : first->exchange();
}

bool AppPool::keep(AppConnection& connection) {
  const bool full = idle_.size() >= limits::app_connections_idle;
  if (full || context_.draining || connection.address_changes() != address_changes_ || capacity_->paused() ||
      capacity_->take_claim())
    return false;
  if (capacity_->write_reuse.wants_trial()) capacity_->write_reuse.kept(Clock::now());
  idle_.push_back(&connection);
  count();
  return true;
}

void AppPool::discard(AppConnection& connection) {
  auto taken = connections_.take(connection);
  if (!taken) return;
  std::erase(idle_, &connection);
  context_.batch.delete_later(std::move(taken), &connection);
  context_.metrics.app_connections.set(static_cast<std::int64_t>(connections_.size()));
  count();
}

// If AppCapacity::claim() has asked for a connection to be closed, closes the one that has been idle longest.
void AppPool::close_one_idle() {
  if (!idle_.empty() && capacity_->take_claim()) idle_.front()->close();
}

void AppPool::served_on_kept(std::optional<Instant> asked_at) {
  if (!asked_at) return keep_alive_.served({});
  keep_alive_.served(Clock::now() - *asked_at);
}

void AppPool::served_on_new(std::optional<Instant> claimed_at, int trial) {
  if (!claimed_at && !capacity_->any_idle()) return;  // no kept connection could have delayed this request
  std::optional<Duration> waited;
  if (claimed_at) waited = capacity_->take_claim() ? Duration::max() : Clock::now() - *claimed_at;
  if (keep_alive_.served_on_new_connection(waited, trial)) pause();
}

void AppPool::found_unusable() {
  found_closed();
  if (keep_alive_.found_closed()) pause();
}

void AppPool::lost_request(std::string_view why) {
  found_unusable();
  const Duration pause = capacity_->write_reuse.lost(Clock::now());
  if (pause == Duration::zero()) return;
  obs::log(obs::Level::warn, "app_reuse_paused",
           {{"cause", why}, {"pause", print_duration(std::chrono::duration_cast<Millis>(pause))}});
}

void AppPool::pause() {
  capacity_->pause(Clock::now() + limits::app_reuse_pause);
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
