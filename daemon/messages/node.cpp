#include "daemon/messages/node.hpp"

#include "daemon/base/joined.hpp"
#include "daemon/base/text.hpp"
#include "daemon/key_service/store_health.hpp"
#include "daemon/messages/worker.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::messages {
namespace {

bool are_large(const MessageCounts& counts) {
  return counts.due + counts.failing + counts.dead >= limits::shared_counts_from;
}

}  // namespace

std::string to_string(const MessageCounts& counts) {
  return std::to_string(counts.due) + " " + std::to_string(counts.failing) + " " +
         std::to_string(counts.dead) + " " + std::to_string(counts.oldest_due.count());
}

MessageCounts parse_counts(std::string_view text) {
  const auto next = [&text] { return integer_or(take_until(text, ' '), 0); };
  return {next(), next(), next(), Millis(next())};
}

Node::Node(keys::KeyService& service, obs::StateMetrics& metrics, const config::Config& config)
    : FeatureNode(type_tag<Node>),
      job_slots(config.app.max_concurrency),
      outboxes([this] { return paused(); }, [this](const Cancelled& message) { deliveries.cancel(message); },
               static_cast<std::size_t>(config.state.outbox_max)),
      metrics_(metrics) {
  service.add_store_poll(*this);
}

std::unique_ptr<worker::FeatureWorker> Node::make_worker(worker::WorkerSetup setup) {
  return std::make_unique<Worker>(*this, std::move(setup));
}

PausedPathsPtr Node::paused() const {
  static const PausedPaths none;
  if (!has_paused_)
    return {PausedPathsPtr(), &none};  // owns nothing, so threads don't contend for a reference count
  const std::lock_guard lock(paused_mutex_);
  return paused_;
}

store::Answer<void> Node::reload_paused_paths(store::Sql& db, keys::StoreHealth& health) {
  const auto found = paused_paths(db);
  if (!found) return found.error();
  {
    const std::lock_guard lock(paused_mutex_);
    if (*paused_ == *found) return {};
    paused_ = std::make_shared<const PausedPaths>(*found);
    has_paused_ = !found->patterns.empty();
  }
  obs::log(obs::Level::info, "messages_paused",
           {{"paths", joined(found->paths(), " ")}, {"queues", joined(found->queues(), " ")}});
  const std::lock_guard lock(counts_mutex_);
  publish_metrics_and_warnings(health);
  return {};
}

void Node::on_wrong_clock(std::function<void(std::vector<std::string>)> repair) {
  const std::lock_guard lock(counts_mutex_);
  on_wrong_clock_ = std::move(repair);
}

void Node::on_large_counts(std::function<void()> share) {
  const std::lock_guard lock(counts_mutex_);
  on_large_counts_ = std::move(share);
}

std::optional<MessageCounts> Node::own_counts() {
  const std::lock_guard lock(counts_mutex_);
  const auto is_old = [oldest = Clock::now() - limits::shared_counts_time](std::optional<Instant> at) {
    return at && *at < oldest;
  };
  if (borrowed_counts_ || std::ranges::any_of(counted_at_, is_old)) return std::nullopt;
  return total_counts();
}

// Small counts are cheap, and this member's own are more recent.
void Node::borrow_counts(const MessageCounts& counts) {
  if (!are_large(counts)) return stop_borrowing_counts();
  const std::lock_guard lock(counts_mutex_);
  borrowed_counts_ = counts;
  borrowed_until_ = Clock::now() + limits::shared_counts_time;
}

void Node::stop_borrowing_counts() {
  const std::lock_guard lock(counts_mutex_);
  borrowed_until_ = Instant::min();
}

bool Node::has_borrowed_counts() {
  const std::lock_guard lock(counts_mutex_);
  return Clock::now() < borrowed_until_;
}

void Node::receive_permits(PermitBatch batch) {
  const std::lock_guard lock(queues_mutex_);
  if (permit_receiver_) permit_receiver_(std::move(batch));
}

void Node::set_permit_receiver(std::function<void(PermitBatch)> receiver) {
  const std::lock_guard lock(queues_mutex_);
  permit_receiver_ = std::move(receiver);
}

void Node::meter_start(std::string_view queue, Instant now) {
  const std::lock_guard lock(queues_mutex_);
  meter_.count_start(queue, now);
}

void Node::meter_throttle(std::string_view queue, Instant until) {
  const std::lock_guard lock(queues_mutex_);
  meter_.throttle(queue, until, Clock::now());
}

QueueActivities Node::read_meter() {
  const std::lock_guard lock(queues_mutex_);
  return meter_.read(Clock::now());
}

// A starting member must not deliver to a paused path.
store::Answer<void> Node::on_open(store::Sql& db, keys::StoreHealth& health) {
  return reload_paused_paths(db, health);
}

// Counts the due, failing and dead-lettered messages.
store::Answer<void> Node::poll(store::Sql* db, keys::ServerId server, const ring::Slices& slices,
                               WallTime now, keys::StoreHealth& health) {
  if (auto read = server == 0 ? reload_paused_paths(*db, health) : store::Answer<void>(); !read) return read;
  const bool is_borrowed = has_borrowed_counts();
  const auto counts = db != nullptr && !is_borrowed ? count_messages(*db, slices, now) : MessageCounts();
  if (!counts) return counts.error();
  const auto ahead = db != nullptr ? keys_ahead_of_clock(*db, slices, now) : std::vector<std::string>();
  if (!ahead) return ahead.error();
  const std::lock_guard lock(counts_mutex_);
  if (!ahead->empty() && on_wrong_clock_) on_wrong_clock_(*ahead);
  if (!is_borrowed) std::tie(counts_[server], counted_at_[server]) = std::pair(*counts, Clock::now());
  if (Clock::now() >= borrowed_until_ && !is_borrowed) borrowed_counts_.reset();
  publish_metrics_and_warnings(health);
  if (are_large(total_counts()) && on_large_counts_) on_large_counts_();
  return {};
}

MessageCounts Node::total_counts() const {
  if (borrowed_counts_) return *borrowed_counts_;
  MessageCounts total;
  for (const MessageCounts& each : counts_) {
    total.due += each.due;
    total.failing += each.failing;
    total.dead += each.dead;
    total.oldest_due = std::max(total.oldest_due, each.oldest_due);
  }
  return total;
}

// Updates the metrics and the warnings of `ringside status`. Requires counts_mutex_.
void Node::publish_metrics_and_warnings(keys::StoreHealth& health) {
  const MessageCounts total = total_counts();
  const std::vector<std::string> paths = paused()->paths(), queues = paused()->queues();
  metrics_.messages_due.set(total.due);
  metrics_.messages_failing.set(total.failing);
  metrics_.messages_dead.set(total.dead);
  metrics_.oldest_due.set(total.oldest_due / std::chrono::seconds(1));
  metrics_.paused_paths.set(std::ssize(paths) + std::ssize(queues));

  const auto count_phrase = [](std::int64_t count) {
    return std::to_string(count) + (count == 1 ? " message is" : " messages are");
  };
  keys::StoreHealth::Warnings warnings;
  if (total.dead > 0)
    warnings.emplace_back("messages_dead",
                          count_phrase(total.dead) +
                              " dead-lettered; see `ringside messages --state dead`, then retry or cancel");
  if (total.oldest_due >= limits::message_late)
    warnings.emplace_back("messages_late",
                          count_phrase(total.due) + " due and not finished, the oldest for " +
                              print_duration(std::chrono::floor<std::chrono::minutes>(total.oldest_due)) +
                              "; see `ringside messages --state running` and `ringside alarms`");
  if (!paths.empty())
    warnings.emplace_back("messages_paused",
                          "messages to " + joined(paths, ", ") +
                              " are paused; resume them with `ringside messages --resume PATH`");
  if (!queues.empty())
    warnings.emplace_back("queues_paused", "these queues are paused: " + joined(queues, ", ") +
                                               "; resume them with `ringside queues --resume QUEUE`");
  health.set_warnings("messages", std::move(warnings));
}

}  // namespace ringside::messages
