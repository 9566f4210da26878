#include "daemon/worker/upstream/app_pool.hpp"

#include <boost/asio/post.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/worker/upstream/app_connection.hpp"

namespace ringside::worker {

AppPool::AppPool(Context& context, std::shared_ptr<AppRoom> room, std::size_t worker)
    : context_(context), room_(std::move(room)), worker_(worker) {
  room_->connect(worker_, [this] { boost::asio::post(context_.io, [this] { spare_one(); }); });
}

AppPool::~AppPool() {
  room_->count(worker_, 0, 0);  // the other workers may run a little longer
}

void AppPool::start(HttpExchange& exchange, bool end, bool fresh) {
  const bool keeps = exchange.may_use_kept_connection();
  if (keeps && !fresh && !idle_.empty()) {
    AppConnection* connection = idle_.back();
    idle_.pop_back();
    count();
    return connection->start(exchange, end, exchange.to_head());
  }
  auto made = std::make_unique<AppConnection>(context_, *this, moves_);
  AppConnection* connection = made.get();
  connections_.emplace(connection, std::move(made));
  context_.metrics.app_connections.set(static_cast<std::int64_t>(connections_.size()));
  count();
  connection->connect(context_.view->app_at);
  connection->start(exchange, end, !keeps || exchange.to_head() || room_->paused());
  room_->opened();
}

const HttpExchange* AppPool::first_exchange() const {
  const AppConnection* first = nullptr;
  for (const auto& entry : connections_)
    if (entry.first->awaits_answer() && (first == nullptr || entry.first->number() < first->number()))
      first = entry.first;
  return first == nullptr ? nullptr : first->exchange();
}

bool AppPool::keep(AppConnection& connection) {
  const bool full = idle_.size() >= limits::app_connections_idle;
  if (full || context_.draining || connection.moves() != moves_ || room_->paused() || room_->take_claim())
    return false;
  idle_.push_back(&connection);
  count();
  return true;
}

void AppPool::discard(AppConnection& connection) {
  const auto found = connections_.find(&connection);
  if (found == connections_.end()) return;
  std::erase(idle_, &connection);
  context_.batch.delete_later(std::move(found->second), &connection);
  connections_.erase(found);
  context_.metrics.app_connections.set(static_cast<std::int64_t>(connections_.size()));
  count();
}

// The connection that has been idle longest is the least likely to be used again.
void AppPool::spare_one() {
  if (!idle_.empty() && room_->take_claim()) idle_.front()->close();
}

void AppPool::served_again(std::optional<Instant> asked_at) {
  if (!asked_at) return keep_alive_.served({});
  keep_alive_.served(Clock::now() - *asked_at);
}

void AppPool::served_new(std::optional<Instant> claimed_at, int trial) {
  if (!claimed_at && !room_->any_idle()) return;  // says nothing about kept connections
  std::optional<Duration> waited;
  if (claimed_at) waited = room_->take_claim() ? Duration::max() : Clock::now() - *claimed_at;
  if (keep_alive_.served_beside(waited, trial)) pause();
}

void AppPool::found_spoilt() {
  if (keep_alive_.found_closed()) pause();
}

void AppPool::pause() {
  room_->pause(Clock::now() + limits::app_reuse_pause);
}

void AppPool::leave() {
  close_idle();
  ++moves_;
}

void AppPool::close_idle() {
  while (!idle_.empty()) idle_.back()->close();
}

}  // namespace ringside::worker
