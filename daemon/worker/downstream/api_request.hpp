// A request for ringside's own API, over HTTP/1.1 or HTTP/2. The whole request is buffered, and then served
// from the current view (this worker's snapshot of the cluster's state).
#pragma once

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/api/api.hpp"
#include "daemon/api/subscription.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/obs/log_tap.hpp"
#include "daemon/worker/exchange/context.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"
#include "daemon/worker/exchange/own_response.hpp"
#include "daemon/worker/request/client.hpp"
#include "proto/http/message.hpp"

namespace ringside::worker {

class ApiRequest {
 public:
  // begin() and add() return false if the body is, or will be, larger than limits::api_body_bytes.
  [[nodiscard]] bool begin(const http::RequestHead&, const Client&);
  [[nodiscard]] bool add(std::string_view body);
  // Tells answer() what a deferred request has already waited for.
  struct WaitState {
    bool is_polling = false;            // the request already counts towards limits::long_polls
    bool waited = false;                // the wait is over, because of the timeout or a shutdown
    const api::Stats* stats = nullptr;  // the statistics of all workers, once they are collected
  };
  // Computes the response. Its `later` field says whether the request has to wait or stream.
  [[nodiscard]] api::Response answer(const Context&, const WaitState&) const;

  [[nodiscard]] const Client& client() const { return *client_; }
  [[nodiscard]] const std::string& authority() const { return authority_; }
  [[nodiscard]] bool takes_trailers() const { return takes_trailers_; }
  // The caller's traceparent and tracestate headers as name-value pairs, which /v1/scatter passes on to the
  // apps.
  using TraceFields = std::vector<std::pair<std::string, std::string>>;
  [[nodiscard]] const TraceFields& trace_fields() const { return trace_fields_; }

 private:
  std::string method_, target_, authority_, body_, last_event_id_;
  TraceFields trace_fields_;
  bool takes_trailers_ = false;
  Role role_ = Role::none;
  const Client* client_ = nullptr;  // owned by the connection, which outlives its requests
};

// Whether `later` denotes an endless stream of events or log lines. Callers handle HEAD separately.
[[nodiscard]] inline bool has_no_end(api::Later later) {
  return later == api::Later::stream || later == api::Later::logs;
}

// The response to an API request whose body is too large.
[[nodiscard]] api::Problem api_body_too_large();

// An API request that doesn't get an immediate response: a long poll, a stream of events or log lines, or a
// request that collects data from all workers. It responds through Downstream, as a proxied request does.
// Events that a stream has not written yet stay in the event log (api/subscription.hpp), so a slow reader
// costs only a bounded buffer and doesn't delay other readers.
class Watch {
 public:
  // `initial` is the API's initial response, which says what to wait for. `to_head` means that the method is
  // HEAD, so no body is sent (a HEAD request for a stream needs no Watch at all). The Watch must not be
  // destroyed while it is calling send_reply_end() or abort_reply().
  Watch(Context&, Downstream&, ApiRequest, api::Response initial, bool to_head);
  ~Watch();
  Watch(const Watch&) = delete;
  Watch& operator=(const Watch&) = delete;

  // --- from the connection
  void drained();  // the connection has room for more of the response
  void cancel();   // the client is gone, or the response ends

  // --- from the worker
  void view_changed();
  void end();  // the worker is shutting down; only GET /v1/drained keeps waiting

 private:
  void begin_stream(const api::Response& initial);
  void subscribe_to_log(obs::Level);
  // These return the next output of a stream or of the log; `room` is the free buffer space in bytes.
  [[nodiscard]] std::string next_piece(std::size_t room);
  [[nodiscard]] std::string next_log_lines(std::size_t room);
  void gather_stats();
  void write_pending();
  void on_timer();
  // `waited` means that the wait is over, because of the timeout or a shutdown.
  void poll_again(bool waited);
  void check_stream_health();
  void answer(const api::Response&);

  Context& context_;
  Downstream& downstream_;
  ApiRequest request_;
  api::Later kind_;  // what the request waits for or streams; `no`: finished
  bool is_head_request_;
  std::size_t poll_counter_;  // index in Watches::long_poll_counts_
  std::optional<api::Subscription> subscription_;
  std::optional<obs::LogTap> log_tap_;
  std::uint64_t view_index_;      // index of the view that a long poll's client already has
  bool wrote_nothing_ = true;     // nothing was written to the stream since check_stream_health() last ran
  std::size_t last_backlog_ = 0;  // bytes of unread output when check_stream_health() last ran
  Instant stuck_since_ = never;   // when the reader stopped making progress
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);  // posted callbacks run only while this is set
  net::Timer timer_;
};

// All watches of one worker.
class Watches {
 public:
  // Whether the limit on long polls has been reached for this client's listener.
  [[nodiscard]] bool polls_full(const Client& client) const noexcept {
    return long_poll_counts_[poll_counter_of(client)] >= limits::long_polls;
  }
  void on_view();  // call when the cluster's state has changed
  void end_all();  // call when the worker shuts down

 private:
  friend class Watch;
  // Long polls on listen.telemetry have a separate limit. That listener needs no token, so its clients must
  // not be able to crowd out the others.
  [[nodiscard]] static std::size_t poll_counter_of(const Client& client) {
    return client.listener == Listener::telemetry ? 1 : 0;
  }
  std::vector<Watch*> open_watches_;
  std::array<std::size_t, 2> long_poll_counts_{};
};

}  // namespace ringside::worker
