// One worker's pool of HTTP/1.1 connections to this node's app, over TCP or a unix socket. forward/keep_alive
// and forward/write_reuse decide which requests use a kept (keep-alive) connection, and how long connections
// are kept. The most recently used connection is reused first, because its caches are warm. At most
// limits::app_connections_idle are kept. Idle connections are still read, so that we notice before the next
// request if the app closes one.
//
// An exchange (HttpExchange) routes one request and relays its response. Each try at sending the request is
// an attempt.
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/base/time.hpp"
#include "daemon/forward/keep_alive.hpp"
#include "daemon/forward/write_reuse.hpp"
#include "daemon/net/connect.hpp"
#include "daemon/net/owned.hpp"
#include "daemon/net/peer_sockets.hpp"
#include "daemon/net/stream.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"
#include "proto/http1/parser.hpp"
#include "proto/http1/writer.hpp"

namespace ringside::worker {

// Stops idle connections from using up the app's capacity. If the app has one thread per connection, an idle
// connection can leave a new one stuck in the app's accept queue. So a request that is waiting on a new
// connection makes a "claim", which asks the workers to close one idle connection. If none is idle, the next
// connection to complete a response is closed.
//
// All workers share this object, without a lock. If app.max_concurrency is set, the app is assumed to handle
// that many connections. Otherwise its capacity is unknown, and a request makes a claim once it has waited
// for a while (forward/keep_alive).
class AppCapacity {
 public:
  // `connections_max`: how many connections the app accepts at once; 0: unknown.
  AppCapacity(int connections_max, std::size_t workers)
      : connections_max_(connections_max), workers_(workers) {}

  // Registers the callback by which claim() asks `worker` to close an idle connection. The callback may run
  // on any worker's thread. Call this before the threads start.
  void register_worker(std::size_t worker, std::function<void()> close_one_idle) {
    workers_[worker].close_one_idle = std::move(close_one_idle);
  }

  // Sets the number of connections that this worker has, and how many of them are idle.
  void set_connection_counts(std::size_t worker, std::size_t open, std::size_t idle) noexcept {
    workers_[worker].open.store(open, std::memory_order_relaxed);
    workers_[worker].idle.store(idle, std::memory_order_relaxed);
  }

  // Call after opening a connection. If the total now exceeds the app's limit, an idle connection is closed.
  void on_connection_opened() {
    if (connections_max_ == 0) return;
    std::size_t open = 0;
    for (const Worker& worker : workers_) open += worker.open.load(std::memory_order_relaxed);
    if (open > static_cast<std::size_t>(connections_max_) && any_idle()) claim();
  }

  [[nodiscard]] bool any_idle() const noexcept {
    for (const Worker& worker : workers_)
      if (worker.idle.load(std::memory_order_relaxed) > 0) return true;
    return false;
  }

  // Asks the workers to close one connection: an idle one now, or else the next that becomes idle.
  void claim() {
    claims_.fetch_add(1);
    for (const Worker& worker : workers_)
      if (worker.idle.load(std::memory_order_relaxed) > 0) return worker.close_one_idle();
  }

  [[nodiscard]] bool has_pending_claim() const noexcept {
    return claims_.load(std::memory_order_relaxed) > 0;
  }

  // Removes one pending claim() and returns true, or returns false if none is pending. A worker calls this
  // before it closes a connection to satisfy a claim, or to withdraw its own claim.
  [[nodiscard]] bool take_claim() noexcept {
    int claims = claims_.load(std::memory_order_relaxed);
    while (claims > 0)
      if (claims_.compare_exchange_weak(claims, claims - 1)) return true;
    return false;
  }

  // Suspends reuse: before `until`, no worker keeps a connection after its response.
  void pause_reuse(Instant until) noexcept { paused_until_.store(until, std::memory_order_relaxed); }
  [[nodiscard]] bool is_reuse_paused() noexcept {
    const Instant until = paused_until_.load(std::memory_order_relaxed);
    if (until == Instant{}) return false;
    if (Clock::now() < until) return true;
    paused_until_.store({}, std::memory_order_relaxed);
    return false;
  }

  forward::WriteReuse write_reuse;

 private:
  struct alignas(64) Worker {  // each has its own cache line, because every request writes to it
    std::atomic<std::size_t> open = 0, idle = 0;
    std::function<void()> close_one_idle;
  };

  int connections_max_;
  std::vector<Worker> workers_;
  std::atomic<int> claims_ = 0;  // claims that no worker has satisfied yet
  std::atomic<Instant> paused_until_{};
};

class AppConnection;

class AppPool {
 public:
  AppPool(Context&, std::shared_ptr<AppCapacity>, std::size_t worker);
  ~AppPool();

  // Starts the exchange's current attempt. `end` means that the request has no body. `needs_new_connection`
  // forces a new connection even if an idle one is available.
  void start(HttpExchange&, bool end, bool needs_new_connection);
  void close_idle();
  // The exchange that has waited longest for its response; nullptr if none waits.
  [[nodiscard]] const HttpExchange* oldest_exchange() const;
  // Call when the app's address has changed. Closes idle connections; busy ones close after their response.
  void leave();
  // Call when the app's health may have changed.
  void on_view();

 private:
  friend class AppConnection;
  using Verdict = forward::WriteReuse::Verdict;

  // Decides whether the request may use a kept connection. If the result is Verdict::yes, the last idle
  // connection (if any) is ready for it.
  [[nodiscard]] Verdict decide_reuse(HttpExchange&);
  // Takes back a connection whose response is complete. Returns false if the connection must be closed.
  [[nodiscard]] bool keep_for_reuse(AppConnection&);
  void discard(AppConnection&);  // removes a closed connection, and deletes it later

  // --- measurements for KeepAlive
  [[nodiscard]] bool should_sample() { return ++sample_counter_ % limits::app_measured == 0; }
  [[nodiscard]] Duration unblock_timeout() const { return keep_alive_.unblock_timeout(); }
  // Numbers the tests of whether closing an idle connection unblocks a new one. Requests that the same stall
  // of the app delays share a number, and so count only once.
  [[nodiscard]] int unblock_trial() const { return keep_alive_.trial(); }
  void record_response_on_kept(
      std::optional<Instant> request_began_at);  // a kept connection got a response; nullopt: not timed
  // Records that a new connection got a response. `claimed_at` is when its request called AppCapacity::claim,
  // or nullopt if it never did.
  void record_response_on_new(std::optional<Instant> claimed_at, int trial);
  // Records that a kept connection turned out to be unusable, and that its request is being resent.
  void record_unusable_connection();
  void record_closed_by_app() {
    capacity_->write_reuse.doubt(Clock::now());
  }  // the app closed a kept connection
  void record_lost_request(
      std::string_view why);  // a request that may have run has failed on a kept connection
  // Asks for an idle connection to be closed. A request's repeated claim is skipped while one is pending.
  void claim_capacity(bool has_claimed_before) {
    if (!has_claimed_before || !capacity_->has_pending_claim()) capacity_->claim();
  }
  void withdraw_claim() { (void)capacity_->take_claim(); }

  void close_one_idle();
  // Suspends connection reuse on all workers for a while.
  void pause_reuse();
  // Publishes this worker's connection counts to the other workers.
  void publish_counts() { capacity_->set_connection_counts(worker_, connections_.size(), idle_.size()); }

  Context& context_;
  std::shared_ptr<AppCapacity> capacity_;
  std::size_t worker_;
  forward::KeepAlive keep_alive_;
  net::PeerSockets app_sockets_;
  net::Owned<AppConnection> connections_;
  std::vector<AppConnection*> idle_;
  std::uint64_t requests_started_ =
      0;  // counts started requests; gives each its AppConnection::request_number()
  unsigned sample_counter_ = 0;
  // Set if the last response to a non-idempotent request had no body (a 204, for example), so that its
  // connection could not be kept. The next such request that opens a connection then asks the app to close
  // it, because ringside should avoid closing first (see AppConnection::close_gracefully()).
  bool writes_get_no_body_ = false;
  int address_changes_ =
      0;  // counts changes of the app's address; connections from before a change are not kept
};

// One HTTP/1.1 connection to the app, which carries one request at a time.
//
// Many apps only read as much of a body as Content-Length announces. So if the client has sent no length, the
// headers are held back until the body ends and its length is known. If limits::app_body_time passes first,
// or the body fills the retry buffer, the body is sent with chunked encoding instead.
class AppConnection final : public Upstream,
                            public net::StreamEvents,
                            public net::Flushable,
                            public net::Deletable {
 public:
  // `address_changes` is how many times the app's address has changed so far (AppPool::address_changes_).
  AppConnection(Context&, AppPool&, int address_changes);
  ~AppConnection() override;

  void connect(const std::vector<Address>&);
  // Sends exchange.head() once connected. If `is_last_request` is set, the app is asked to close the
  // connection after the response.
  void start(HttpExchange&, bool end, bool is_last_request);
  void close();
  // Asks the kernel to report how many bytes the app had read when it closes this kept connection. Returns
  // false if the kernel can't, or if the app's server is known to read and discard requests, so that the
  // count would prove nothing.
  [[nodiscard]] bool watch_app_reads();
  [[nodiscard]] int address_changes() const { return address_changes_; }
  [[nodiscard]] std::uint64_t request_number() const {
    return request_number_;
  }  // orders the pool's requests by their start
  [[nodiscard]] bool awaits_answer() const { return phase_ == Phase::awaiting_response && sent(); }

  // --- Upstream: called by the exchange. `end` is the end of the request, and `reply` is the app's response.
  void send_body(std::string_view) override;
  void send_end(const http::Trailers&) override;
  [[nodiscard]] std::size_t body_backlog() const override;
  [[nodiscard]] bool sent() const override { return request_headers_ == RequestHeaders::sent; }
  void more_reply() override;  // the client has room for more of the response
  void cancel() override;
  // Half-closes the connection, so that the app sees that the body is incomplete. Always returns true.
  [[nodiscard]] bool break_off_body() override;

  // --- events of the socket, and the flush at the end of each loop iteration
  void on_bytes() override;
  [[nodiscard]] std::size_t spliceable_bytes() const override;
  void on_piped(net::Pipe&) override;  // response bytes were spliced into the pipe
  void on_eof() override;
  void on_drained() override;  // all buffered output has been written
  void on_broken(boost::system::error_code) override;
  void flush() override;
  net::Stream* stream_to_flush() override;

 private:
  enum class Phase : unsigned char {
    idle,               // no request
    awaiting_response,  // a request is in progress, and no byte of its response has arrived
    reading_head,       // the response has begun, but its final headers are incomplete
    body,               // the response headers have been passed on, and the body is being read
    tunnel,             // upgraded: carries another protocol until both sides have ended it
    lost,  // a kept connection closed without a response; waiting to learn if the app read the request
    awaiting_close,  // request and response are complete; waits for the app to close the connection
    closed,
  };
  enum class RequestHeaders : unsigned char {
    held_back,  // the headers are held back until the body's length is known
    written,    // the headers are in the output buffer
    sent,       // the headers have been passed to the kernel
  };

  void on_connected(Result<net::Socket> socket);
  void write_counted(const auto& append);
  void write_head();
  void send_held_request();
  void append_body(std::string_view);
  [[nodiscard]] std::string& out() { return stream_ ? stream_->out() : waiting_output_; }
  void mark_head_sent();
  void wants_flush();  // schedules flush() for the end of this loop iteration
  void read_reply();
  // These five return true if read_reply() can go on, or false if more bytes are needed or the response has
  // ended or failed.
  bool read_head();
  bool refuse_head(std::string why);
  bool fail_invalid_response(std::string why);
  bool read_body();
  bool accept_upgrade(http::ResponseHead&, std::size_t length);
  void on_first_response_byte();
  void end_tunnel();
  void keep_or_close();  // called when the response is complete
  void become_idle(Duration idle_time);
  void close_gracefully();
  // Handles a connection that has broken, or that the app has closed.
  void on_connection_lost(std::string_view why);
  void on_reused_connection_lost(std::string_view why);
  void resend_if_unread();
  void on_timer();

  Context& context_;
  AppPool& pool_;
  int address_changes_;
  std::optional<net::Connector> connector_;
  std::optional<net::Stream> stream_;
  std::string waiting_output_;  // output that is buffered until the connection is open
  http1::ResponseParser parser_;
  http1::BodyReader body_;
  http::ResponseHead reply_;  // the response that is being passed on
  Phase phase_ = Phase::idle;

  // --- how much the app has read
  bool can_watch_reads_ = true;
  std::unique_ptr<net::PeerSockets::Watch> read_watch_;
  // Bytes written on this connection in total, and before the current request.
  std::uint64_t bytes_written_ = 0, bytes_before_request_ = 0;
  std::optional<std::uint64_t> bytes_read_by_app_;  // set once the app has closed its end
  std::string why_lost_;

  // --- state of the current request
  std::uint64_t request_number_ = 0;
  RequestHeaders request_headers_ = RequestHeaders::written;
  std::string held_body_;   // body bytes held back until the request headers are sent
  bool is_reused_ = false;  // the connection has served a request before
  bool is_last_request_ = false;
  bool chunked_request_ = false;
  bool request_ended_ = false;
  bool must_half_close_ =
      false;  // the request body is cut short: the next flush() half-closes the connection
  // break_off_body() was called, so a close by the app doesn't count against reuse.
  bool is_body_broken_off_ = false;
  bool app_ended_tunnel_ = false;  // for a tunnel: the app has ended its side
  int interim_responses_ = 0;
  forward::Answered response_summary_;

  // Depending on phase_, this is the idle timeout, or the timeout for the end of the request body, for the
  // app to close the connection, or for the kernel's report (watch_app_reads()). On a new connection it also
  // triggers AppCapacity::claim() if the response is late.
  net::Timer timer_;
  Duration idle_time_{};
  // The value of AppPool::unblock_trial() when the request was sent on a new connection.
  int unblock_trial_ = 0;
  bool stayed_idle_ = false;  // no request has used the connection since the idle timer last expired
  struct {
    std::optional<Instant> request_began;     // when the request began, if its response time is sampled
    std::optional<Instant> capacity_claimed;  // when AppCapacity::claim was called for this connection
  } since_;
};

}  // namespace ringside::worker
