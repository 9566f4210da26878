// Finds this member's keys for which apps have enqueued jobs, and has those jobs imported into the keys' outboxes.
// Only the first worker has one.
//
// It keeps no position in the table, since transactions commit in any order. Instead, it searches all that is left
// whenever it's notified, and also polls because notifications can be lost. A slice is a fixed range of key hashes.
#pragma once

#include <deque>
#include <map>

#include "daemon/enqueue/notifications.hpp"
#include "daemon/worker/state/own_call.hpp"

namespace ringside::enqueue {

class Importer {
 public:
  explicit Importer(worker::Context& context) : context_(context) {}

  void start();
  void on_ring();
  void stop();  // starts nothing new; the jobs wait for the next owner

 private:
  // One pass over the rows of a database server.
  struct Search {
    ring::Slices slices;
    std::string after{};  // the last key of the previous page
    bool is_reading = false;
  };
  struct Found {
    store::Page<std::string> keys;
    std::shared_ptr<store::Subscription> subscription;
  };
  // The state of a key that has jobs.
  enum class Progress : std::uint8_t {
    queued,
    running,
    found_again,  // while running, so the import may have missed a job
    failed,       // it isn't tried again before the next poll
  };

  void poll();
  void advance();  // starts all imports and reads that the limits allow
  void start_import();
  void on_import_end(const std::string& key, int status);
  void begin_searches();
  void read_page(keys::ServerId, Search&);
  void on_page(keys::ServerId, store::Answer<Found>);
  void add_key(std::string key);

  worker::Context& context_;
  bool is_stopped_ = false;
  ring::Slices own_slices_, unsearched_;
  std::map<keys::ServerId, Search> searches_;
  std::map<std::string, Progress> keys_;
  std::deque<std::string> queue_;      // no further page is read while it has limits::enqueued_page keys
  std::deque<worker::OwnCall> calls_;  // grows to limits::imports_at_once
  std::size_t running_ = 0;
  net::Timer next_poll_{context_.timers, [this] { poll(); }};
  // Starts when the first job is found, so that members don't spend a connection on it unless apps enqueue jobs.
  std::optional<Notifications> notifications_;
};

}  // namespace ringside::enqueue
