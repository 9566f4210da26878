// The state of messages that all threads of a member share: the outboxes' timers, the deliveries in progress,
// the paused paths, and the size of the backlog.
//
// A key's outbox holds the messages that it has yet to deliver. A delivery is the request that carries a
// stored message to its receiving key.
#pragma once

#include <atomic>
#include <mutex>

#include "daemon/key_service/key_service.hpp"
#include "daemon/messages/delivery_guard.hpp"
#include "daemon/messages/job_slot_stage.hpp"
#include "daemon/messages/model/outboxes.hpp"
#include "daemon/messages/model/permit_batch.hpp"
#include "daemon/messages/model/queue_meter.hpp"
#include "daemon/messages/staged_jobs.hpp"
#include "daemon/messages/tables.hpp"
#include "daemon/worker/exchange/feature.hpp"

namespace ringside::messages {

// The four numbers of MessageCounts, separated by spaces. The time is in milliseconds.
[[nodiscard]] std::string to_string(const MessageCounts&);
[[nodiscard]] MessageCounts parse_counts(std::string_view);

class Node final : public worker::FeatureNode, keys::StorePoll {
 public:
  Node(keys::KeyService&, obs::StateMetrics&, const config::Config&);

  [[nodiscard]] keys::PartType& part_type() override { return outboxes; }
  [[nodiscard]] std::unique_ptr<worker::FeatureWorker> make_worker(worker::WorkerSetup) override;

  [[nodiscard]] PausedPathsPtr paused() const;
  // Reads the paused paths and applies them. Messages that this unpauses are picked up by a later poll of the
  // store. Call only on the maintenance thread of server 0.
  [[nodiscard]] store::Answer<void> reload_paused_paths(store::Sql&, keys::StoreHealth&);

  // The function is called on a store thread with the result of keys_ahead_of_clock(), unless that is empty.
  void on_wrong_clock(std::function<void(std::vector<std::string>)>);

  // These four are for SharedCounts. The function is called on a store thread after each poll, while the counts are
  // large. Borrowed counts take the place of this member's own queries.
  void on_large_counts(std::function<void()>);
  [[nodiscard]] std::optional<MessageCounts> own_counts();  // nullopt: they are borrowed, or too old to share
  void borrow_counts(const MessageCounts&);
  void stop_borrowing_counts();

  // Passes a batch from another member on to the scheduler's worker, which has set the receiver.
  void receive_permits(PermitBatch);
  void set_permit_receiver(std::function<void(PermitBatch)>);

  // Thread-safe access to the member's QueueMeter.
  void meter_start(std::string_view queue, Instant now);
  void meter_throttle(std::string_view queue, Instant until);
  [[nodiscard]] QueueActivities read_meter();

  SharedDeliveries deliveries;
  SharedJobSlots job_slots;
  Outboxes outboxes;
  FindStagedJobs find_staged_jobs = nullptr;  // a later feature may set this before the workers start

 private:
  // Called before the member serves any keys. Loads the paused paths.
  store::Answer<void> on_open(store::Sql&, keys::StoreHealth&) override;
  // Called periodically for each store server. Counts the due, failing and dead-lettered messages.
  store::Answer<void> poll(store::Sql*, keys::ServerId, const ring::Slices&, WallTime now,
                           keys::StoreHealth&) override;
  [[nodiscard]] bool has_borrowed_counts();
  [[nodiscard]] MessageCounts total_counts() const;  // requires counts_mutex_
  void publish_metrics_and_warnings(keys::StoreHealth&);

  obs::StateMetrics& metrics_;
  std::mutex counts_mutex_;  // also guards the metrics, which allow only one writer at a time
  std::array<MessageCounts, keys::most_servers> counts_{};
  std::array<std::optional<Instant>, keys::most_servers> counted_at_{};
  std::optional<MessageCounts> borrowed_counts_;  // shown until this member counts again
  Instant borrowed_until_ = Instant::min();
  std::function<void()> on_large_counts_;                         // guarded by counts_mutex_
  std::function<void(std::vector<std::string>)> on_wrong_clock_;  // guarded by counts_mutex_
  std::atomic<bool> has_paused_ = false;  // saves taking the lock, since usually nothing is paused
  mutable std::mutex paused_mutex_;       // may be taken while a shard is locked
  PausedPathsPtr paused_ = std::make_shared<const PausedPaths>();
  std::mutex queues_mutex_;  // guards the next two
  std::function<void(PermitBatch)> permit_receiver_;
  QueueMeter meter_;
};

}  // namespace ringside::messages
