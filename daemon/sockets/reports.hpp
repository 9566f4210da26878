// The tools with which a member keeps socket registries accurate: scanning them in the store, and sending
// reports to the owners of their keys.
//
// A key's socket registry is the stored list of its sockets. A sender record in that list names an owner
// process that may still have output in transit. A report tells the owner to update the list, for example
// because a socket has closed.
#pragma once

#include <deque>
#include <map>

#include "daemon/base/text_hash.hpp"
#include "daemon/sockets/model/room_limiter.hpp"
#include "daemon/sockets/wire.hpp"
#include "daemon/worker/state/own_call.hpp"
#include "daemon/worker/state/store_query.hpp"

namespace ringside::sockets {

// How a RoomLimiter identifies a key, and the member that serves the key now.
[[nodiscard]] inline std::uint64_t room_id(std::string_view key) {
  return TextHash()(key);
}
[[nodiscard]] std::uint64_t owner_id(const worker::Context&, std::string_view key);

inline constexpr RoomLimiter::Limits report_limits{.total = 4 * limits::socket_reports,
                                                   .per_owner = limits::socket_reports,
                                                   .per_room = limits::socket_reports / 2};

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
  using Name = std::pair<std::string, std::string>;  // the key and the subject
  struct Report : RoomLimiter::Claim {
    const Name* name = nullptr;  // points into pending_
    std::string details;
  };

  void enqueue(Report&);
  void send(Report&);

  worker::Context& context_;
  const Repeats repeats_;
  std::map<Name, Report> pending_;
  RoomLimiter limiter_{report_limits};
  std::deque<Report*> failed_reports_;
  std::list<worker::OwnCall> calls_;
  net::Timer retry_timer_{context_.timers, [this] {
                            for (Report* report : std::exchange(failed_reports_, {})) enqueue(*report);
                          }};
};

// Tells owners that a socket's Close frame has arrived while its last messages are still on their way. The
// owner leaves such a call unanswered, and holds later opens back for as long as the call lasts and the
// socket is open. So if this member dies, or the call times out, nothing is left to clean up.
class CloseAnnouncements {
 public:
  explicit CloseAnnouncements(worker::Context& context) : context_(context) {}

  // Does nothing if the room or its owner already has its share of announcements, because a late one is useless.
  void add(const std::string& key, SocketId, Millis timeout);
  void withdraw(std::uint64_t socket_number);  // does nothing if the socket has no announcement
  void withdraw_all();

 private:
  struct Announcement {
    explicit Announcement(worker::Context& context) : call(context) {}

    RoomLimiter::Claim slot;
    worker::OwnCall call;
  };

  worker::Context& context_;
  RoomLimiter limiter_{report_limits};
  std::map<std::uint64_t, Announcement> announcements_;  // by SocketId::number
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
