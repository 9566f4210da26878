// One worker's share of the work for held sockets (decisions/0116). It manages the sockets whose connections
// are on this worker, and pushes part of this member's output to other entry members.
//
// A held socket is a WebSocket or event stream that ringside keeps open for the app. A socket's entry member
// is the cluster member that has the client's connection.
#pragma once

#include <set>

#include "daemon/sockets/held_socket.hpp"
#include "daemon/sockets/output_router.hpp"
#include "daemon/sockets/pusher.hpp"
#include "daemon/sockets/sweeps.hpp"

namespace ringside::sockets {

class HeldSockets final : net::Flushable {
 public:
  // Requires a store. `on_progress` is called when idle() may have become true.
  HeldSockets(worker::Context&, OutputRouter&, std::size_t worker, std::function<void()> on_progress);
  ~HeldSockets() override;

  // Adds a socket for a handshake. The pointer remains valid until the connection calls refused() or
  // client_left().
  [[nodiscard]] Result<HeldSocket*, api::Problem> add(const http::RequestHead&, const worker::Route&,
                                                      worker::Downstream&, std::string flow);
  [[nodiscard]] std::string_view flow_of(SocketId) const;  // as given to add(); empty: the socket is gone
  // Call when the view (this member's picture of the cluster) has changed.
  void on_view(bool have_members_changed);
  void cut(worker::Cut);  // aborts the selected kind of requests in flight
  [[nodiscard]] bool idle() const { return pusher_.idle(); }

 private:
  friend class HeldSocket;

  // --- used by HeldSocket
  [[nodiscard]] static Connection::End unlisted();  // the close for a socket that its key no longer lists
  [[nodiscard]] static Connection::End leaving();   // the close for when this member shuts down
  void schedule(HeldSocket&);
  [[nodiscard]] bool has_room_in_flight(std::size_t message_bytes) const;
  [[nodiscard]] bool has_room_to_wait(std::size_t handshake_bytes) const;
  [[nodiscard]] std::unique_ptr<MessageRequest> take_request();
  void recycle_request(std::unique_ptr<MessageRequest>);  // keeps the object for reuse by take_request()
  // Whether this member is about to exit, and therefore asks the owners to store the remaining messages for
  // later delivery.
  [[nodiscard]] bool defers_messages() const { return leaving_ && leaving_->defer_at == never; }
  void report_close(const std::string& key, SocketId, const Connection::End&);

  [[nodiscard]] std::optional<api::Problem> validation_error() const;  // why no socket can be added now
  void follow_ring();
  void dispatch_outputs();
  void deliver_to_sockets(const Output&);
  void queue_loss_report(const std::string& key);
  void report_losses();
  // Called at the end of the event loop iteration. Advances the scheduled sockets.
  void flush() override;
  void remove(HeldSocket&);
  void enforce_memory_limit();
  void audit();  // checks the stored lists of sockets against the actual connections
  // Reports the listed sockets that have no connection, and closes the connections that aren't listed.
  void reconcile(const SocketScanner::Found&, Instant read_at);
  void begin_to_leave();
  void close_next_sockets();

  worker::Context& context_;
  OutputRouter& router_;
  const std::size_t worker_index_;
  const std::uint64_t first_number_;  // the number of this worker's first socket
  std::uint64_t next_number_ = first_number_;
  std::map<std::uint64_t, HeldSocket> sockets_;
  std::vector<std::uint64_t> scheduled_numbers_;
  std::vector<std::unique_ptr<MessageRequest>> spare_requests_;
  // Opens have a limiter of their own, so that neither they nor messages can crowd out the other.
  RoomLimiter message_limiter_, open_limiter_;
  // An owner gets last attempts one at a time, so that a message that crashes its app does not also use up the last
  // attempts of other messages.
  RoomLimiter last_attempt_limiter_{{.total = limits::worker_sockets, .per_owner = 1, .per_room = 1}};
  std::size_t opening_bytes_ = 0;         // memory used by handshakes that haven't ended
  std::size_t bytes_in_flight_ = 0;       // total size of the messages in flight
  std::set<std::string> keys_with_loss_;  // keys whose lost output has not been reported yet

  // The schedule for closing this worker's sockets when the member shuts down.
  struct Leaving {
    Instant next_at;
    Duration step;  // interval between closing two sockets
    // Each of these three times is set to `never` once it has passed.
    Instant defer_at;    // from then on, new attempts defer their messages
    Instant abandon_at;  // attempts that are still in flight are abandoned
    // Sockets stop waiting for an idle moment, unless backpressure has kept their input unread.
    Instant close_at;
    std::uint64_t next = 0;  // sockets with lower numbers have been told to close
    Instant until = never;   // when to stop waiting for pending reports
  };
  std::optional<Leaving> leaving_;  // only if this worker has had sockets
  bool accepts_sockets_ = true;

  Pusher pusher_;
  SocketReports reports_{context_, SocketReports::Repeats::until_confirmed};
  CloseAnnouncements announcements_{context_};
  SocketScanner scanner_{context_};
  OrphanSweep orphan_sweep_{context_};
  SenderRecordSweep sender_record_sweep_{context_};
  net::Timer batch_timer_{context_.timers, [this] { context_.batch.flush_link(*this); }};
  net::Timer audit_timer_{context_.timers, [this] { audit(); }};
  net::Timer loss_timer_{context_.timers, [this] { report_losses(); }};
  net::Timer memory_timer_{context_.timers,
                           [this] { enforce_memory_limit(); }};  // limits how often that runs
  net::Timer leave_start_timer_{context_.timers, [this] { begin_to_leave(); }};
  net::Timer leave_timer_{context_.timers, [this] { close_next_sockets(); }};
};

}  // namespace ringside::sockets
