// An API request that is not answered at once: a read that waits for a change (long poll), a stream of events
// or log lines, or a request that collects data from all workers. It uses the same connection interface as an
// HttpExchange. Events that a stream has not written yet stay in the event log (api/subscription.hpp), so a
// slow reader costs only a bounded buffer and delays no other reader.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "daemon/api/subscription.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/net/timers.hpp"
#include "daemon/obs/log_tap.hpp"
#include "daemon/worker/context.hpp"
#include "daemon/worker/downstream/api_request.hpp"
#include "daemon/worker/request/http_exchange.hpp"

namespace ringside::worker {

class Watch {
 public:
  // `first`: the initial response, which defers the rest. `to_head`: no body is sent; a HEAD request for a
  // stream needs no Watch. The Watch must outlive the reply_end or abort_reply call that it makes.
  Watch(Context&, Downstream&, ApiRequest, api::Response first, bool to_head);
  ~Watch();
  Watch(const Watch&) = delete;
  Watch& operator=(const Watch&) = delete;

  // --- from the connection
  void drained();  // reply_backlog() has fallen
  void cancel();   // the client is gone

  // --- from the worker
  void view_changed();
  void end();  // the worker is shutting down

 private:
  void begin_stream(const api::Response& first);
  void read_log(obs::Level);
  [[nodiscard]] std::string next_piece(std::size_t room);
  [[nodiscard]] std::string next_lines(std::size_t room);
  void gather();
  void write_on();
  void on_time();
  void look_after_stream();
  void answer(const api::Response&);
  void leave();

  Context& context_;
  Downstream& downstream_;
  ApiRequest request_;
  api::Later kind_;  // `no`: finished
  bool to_head_;
  std::optional<api::Subscription> subscription_;
  std::optional<obs::LogTap> log_;
  std::uint64_t index_;          // of the view that a long poll knows
  bool quiet_ = true;            // for a stream: nothing was written since the last check
  std::size_t backlog_ = 0;      // at the last check
  Instant stuck_since_ = never;  // since when the reader has made no progress
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);  // guards posted callbacks
  net::Timer timer_;
};

// All watches of one worker.
class Watches {
 public:
  [[nodiscard]] bool polls_full() const noexcept { return polls_ >= limits::long_polls; }
  [[nodiscard]] bool streams_full() const noexcept { return streams_ >= limits::event_streams; }
  [[nodiscard]] bool logs_full() const noexcept { return logs_ >= limits::log_streams; }
  void on_view();
  void end_all();

 private:
  friend class Watch;
  std::vector<Watch*> all_;
  std::size_t polls_ = 0, streams_ = 0, logs_ = 0;
};

}  // namespace ringside::worker
