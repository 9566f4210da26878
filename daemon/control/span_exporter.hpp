// Sends spans to an OpenTelemetry receiver (see "OTLP/HTTP" in the specification), one export at a time. It
// runs on its own thread, so that megabytes of spans delay neither requests nor gossip.
#pragma once

#include "daemon/control/one_shot_request.hpp"
#include "daemon/net/host_watch.hpp"
#include "daemon/net/io_thread.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/obs/log_throttle.hpp"
#include "daemon/security/tls.hpp"
#include "daemon/trace/span_queue.hpp"

namespace ringside::control {

class SpanExporter {
 public:
  // Returns null if the environment doesn't enable tracing. Unusable settings also return null, with a
  // warning rather than an error, because they may be meant for the app. The exporter is the only writer of
  // its metrics.
  [[nodiscard]] static std::unique_ptr<SpanExporter> start(
      std::span<const std::pair<std::string, std::string>> environment, const std::string& node,
      obs::ControlMetrics&);
  // Spends up to limits::last_spans_time sending the remaining spans. The workers must already have stopped.
  ~SpanExporter();

  [[nodiscard]] trace::SpanQueue& queue() { return queue_; }

 private:
  SpanExporter(trace::Settings, security::TlsPtr, obs::ControlMetrics&);
  void on_tick();
  void export_next_batch(bool only_full);
  void on_answer(const OneShotRequest::Answer&);
  void on_failure(int status, const std::string& cause,
                  Millis retry_after = {});        // status 0: there was no response
  [[nodiscard]] std::string receiver_url() const;  // the URL without its query, which may be a secret

  const trace::Settings settings_;
  const security::TlsPtr tls_;  // null: the URL is not https
  obs::ControlMetrics& metrics_;
  trace::SpanQueue queue_{settings_.sampler};
  net::IoThread thread_{"traces"};
  net::Timers timers_{thread_.context()};
  net::HostWatch host_{thread_.context(), timers_, [this] { export_next_batch(false); }};
  net::Timer tick_timer_{timers_, [this] { on_tick(); }};
  trace::SpanQueue::Batch batch_;  // in flight, or waiting for a retry
  std::unique_ptr<OneShotRequest> export_,
      finished_export_;  // `finished_export_` keeps an export alive during its callback
  Duration backoff_{};   // current backoff; 0: the last export was accepted
  Instant retry_at_{};
  obs::LogThrottle loss_log_throttle_;
  bool is_stopping_ = false;
};

}  // namespace ringside::control
