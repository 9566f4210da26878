// The tools with which a member keeps socket registries accurate: scanning them in the store, and sending
// reports to the owners of their keys.
//
// A key's socket registry is the stored list of its sockets. A sender record in that list names an owner
// process that may still have output in transit. A report tells the owner to update the list, for example
// because a socket has closed.
#pragma once

#include <deque>
#include <map>

#include "daemon/sockets/wire.hpp"
#include "daemon/worker/state/own_call.hpp"
#include "daemon/worker/state/store_query.hpp"

namespace ringside::sockets {

// Sends reports to key owners, as calls to report_path. Reports are idempotent.
class SocketReports {
 public:
  enum class Repeats : bool { no, until_confirmed };
  SocketReports(worker::Context& context, Repeats repeats) : context_(context), repeats_(repeats) {}

  // `subject` and `details` are parts of a query string. The report is dropped if one with the same key and
  // subject is pending, or if too many are pending. The next scan finds any socket or sender record that is
  // left behind.
  void add(std::string key, std::string subject, std::string details = {});
  void drop_waiting();  // drops the reports that haven't been sent yet
  [[nodiscard]] bool idle() const { return pending_.empty(); }

 private:
  // Maps a report's key and subject to its details.
  using Pending = std::map<std::pair<std::string, std::string>, std::string>;
  // The reports for one owner.
  struct OwnerQueue {
    std::deque<Pending::iterator> waiting;
    std::size_t calls = 0;  // calls in flight; the lane is removed when the last one ends
  };
  using OwnerQueues = std::map<std::string, OwnerQueue>;  // by the address of the owner

  void enqueue(Pending::iterator);
  void send_waiting(OwnerQueues::iterator);
  void send(OwnerQueues::iterator, Pending::iterator);

  worker::Context& context_;
  const Repeats repeats_;
  Pending pending_;
  OwnerQueues owner_queues_;
  std::deque<Pending::iterator> failed_reports_;
  std::list<worker::OwnCall> calls_;
  net::Timer retry_timer_{context_.timers, [this] {
                            for (const auto report : std::exchange(failed_reports_, {})) enqueue(report);
                          }};
};

// Tells owners that a socket's Close frame has arrived while its last messages are still on their way. The
// owner leaves such a call unanswered, and holds later opens back for as long as the call lasts and the
// socket is open. So if this member dies, or the call times out, nothing is left to clean up.
class CloseAnnouncements {
 public:
  explicit CloseAnnouncements(worker::Context& context) : context_(context) {}

  // Does nothing if limits::socket_reports announcements are already active.
  void add(const std::string& key, SocketId, Millis timeout);
  void withdraw(std::uint64_t socket_number);  // does nothing if the socket has no announcement
  void withdraw_all();

 private:
  worker::Context& context_;
  std::map<std::uint64_t, worker::OwnCall> calls_;  // by SocketId::number
};

// Reads the keys and ids of a range of sockets from the store, a page at a time.
class SocketScanner {
 public:
  using Found = std::vector<std::pair<SocketId, std::string>>;  // ascending
  using OnDone = std::function<void(std::optional<Found>)>;     // nullopt: the query failed

  explicit SocketScanner(worker::Context& context)
      : query_(context, [this](const api::Problem&) { report_result(std::nullopt); }) {}

  void run(SocketId first, SocketId last, OnDone);  // cancels any scan in progress

 private:
  void read_page_from(const SocketScan&);
  void report_result(std::optional<Found> found) { std::exchange(on_done_, nullptr)(std::move(found)); }

  worker::StoreQuery query_;
  Found found_;
  OnDone on_done_;
};

}  // namespace ringside::sockets
