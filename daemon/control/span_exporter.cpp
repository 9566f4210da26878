#include "daemon/control/span_exporter.hpp"

#include <random>

#include "daemon/base/retry_after.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/security/secret.hpp"

namespace ringside::control {
namespace {

constexpr std::size_t export_answer_bytes = 4096;  // enough for the message of a partial success

Result<security::TlsPtr, std::string> tls_for(const trace::Settings& settings) {
  if (!settings.address.tls) return security::TlsPtr();
  auto tls = client_tls(settings.ca_file);
  if (!tls) return tls.error() + " (OTEL_EXPORTER_OTLP_CERTIFICATE)";
  return tls;
}

// The statuses that the OTLP specification defines as retryable. 0 means that there was no response.
bool is_retryable_export(int status) {
  return status == 0 || status == 429 || status == 502 || status == 503 || status == 504;
}

std::string_view remedy_for_export(int status, std::string_view cause) {
  if (cause.starts_with("no response within"))
    return "check the receiver, or raise OTEL_EXPORTER_OTLP_TIMEOUT, which is in milliseconds";
  if (cause.find("certificate") != cause.npos)
    return "set OTEL_EXPORTER_OTLP_CERTIFICATE to the CA that signed the receiver's certificate";
  if (status == 401 || status == 403) return "check OTEL_EXPORTER_OTLP_HEADERS";
  if (status != 0 && is_retryable_export(status)) return "see the receiver's log";
  return "check that OTEL_EXPORTER_OTLP_ENDPOINT points to an OTLP/HTTP receiver; its usual port is 4318, "
         "and 4317 is for gRPC";
}

}  // namespace

std::unique_ptr<SpanExporter> SpanExporter::start(
    std::span<const std::pair<std::string, std::string>> environment, const std::string& node,
    obs::ControlMetrics& metrics) {
  auto settings = trace::read_settings(environment, node, RINGSIDE_VERSION);
  if (settings && !*settings) return nullptr;
  auto tls = settings ? tls_for(**settings) : settings.error();
  if (!tls) {
    obs::log(obs::Level::warn, "traces_off", {{"cause", tls.error()}});
    return nullptr;
  }
  return std::unique_ptr<SpanExporter>(new SpanExporter(std::move(**settings), std::move(*tls), metrics));
}

SpanExporter::SpanExporter(trace::Settings settings, security::TlsPtr tls, obs::ControlMetrics& metrics)
    : settings_(std::move(settings)), tls_(std::move(tls)), metrics_(metrics) {
  obs::log(obs::Level::info, "tracing", {{"receiver", receiver_url()}, {"protocol", "http/protobuf"}});
  host_.follow(settings_.address);
  tick_timer_.after(limits::span_export_period);
  thread_.start();
}

SpanExporter::~SpanExporter() {
  thread_.stop_and_join();
  is_stopping_ = true;
  retry_at_ = {};
  thread_.context().restart();
  export_next_batch(false);
  const Instant deadline = Clock::now() + limits::last_spans_time;
  while (export_ && Clock::now() < deadline) thread_.context().run_one_until(deadline);

  std::uint64_t unsent = 0;
  for (; batch_.count > 0; batch_ = queue_.take(false)) unsent += batch_.count;
  if (unsent > 0)
    obs::log(obs::Level::warn, "spans_dropped",
             {{"spans", unsent}, {"cause", "the receiver did not accept them before the daemon exited"}});
}

void SpanExporter::on_tick() {
  tick_timer_.after(limits::span_export_period);
  const std::uint64_t dropped = queue_.take_dropped();
  metrics_.spans_dropped.add(dropped);
  if (dropped > 0 && backoff_ == Duration::zero() && loss_log_throttle_.due(Clock::now()))
    obs::log(obs::Level::warn, "spans_dropped",
             {{"spans", dropped},
              {"cause", "spans are produced faster than the receiver accepts them"},
              {"remedy", "sample fewer requests (OTEL_TRACES_SAMPLER), or use a collector on this host"}});
  export_next_batch(false);
}

void SpanExporter::export_next_batch(bool only_full) {
  if (export_ || Clock::now() < retry_at_) return;
  if (batch_.count == 0) batch_ = queue_.take(only_full);
  if (batch_.count == 0) return;
  if (host_.addresses().empty()) return on_failure(0, host_.trouble());
  export_ = std::make_unique<OneShotRequest>(
      thread_.context(), timers_,
      OneShotRequest::Question{.at = host_.addresses(),
                               .bytes = http_post(settings_.authority, settings_.path, settings_.fields,
                                                  trace::export_request(settings_.resource, batch_.spans),
                                                  "application/x-protobuf"),
                               .read = http_answer(export_answer_bytes, true),
                               .connect_timeout = settings_.timeout,
                               .timeout = settings_.timeout,
                               .tls = tls_ ? tls_->dial_server(settings_.address.host) : nullptr},
      [this](const OneShotRequest::Answer& answer) { on_answer(answer); });
}

void SpanExporter::on_answer(const OneShotRequest::Answer& answer) {
  finished_export_ = std::move(export_);
  if (answer.at == Address{}) host_.refresh_soon();
  if (answer.status / 100 != 2) {
    if (!is_retryable_export(answer.status)) metrics_.spans_refused.add(std::exchange(batch_, {}).count);
    return on_failure(answer.status,
                      answer.status == 0 ? answer.error : "answered " + std::to_string(answer.status),
                      parse_retry_after(answer.retry_after, net::wall_now()));
  }
  const auto rejections = trace::parse_rejections(answer.start);
  const std::uint64_t count = std::exchange(batch_, {}).count, refused = std::min(count, rejections.spans);
  metrics_.spans_sent.add(count - refused);
  metrics_.spans_refused.add(refused);
  if (refused > 0 && loss_log_throttle_.due(Clock::now()))
    obs::log(obs::Level::warn, "spans_refused", {{"spans", refused}, {"cause", rejections.message}});
  if (std::exchange(backoff_, {}) != Duration::zero())
    obs::log(obs::Level::info, "traces_back", {{"receiver", receiver_url()}});
  export_next_batch(!is_stopping_);
}

// Schedules the next export with exponential backoff. Only the first of consecutive failures is logged as a
// warning.
void SpanExporter::on_failure(int status, const std::string& cause, Millis retry_after) {
  obs::log(backoff_ == Duration::zero() ? obs::Level::warn : obs::Level::debug, "traces_failed",
           {{"receiver", receiver_url()}, {"cause", cause}, {"remedy", remedy_for_export(status, cause)}});
  backoff_ = std::clamp<Duration>(2 * backoff_, limits::span_export_period, limits::span_export_pause_max);
  Rng rng(std::random_device{}());
  retry_at_ = Clock::now() + with_jitter(std::max(std::chrono::ceil<Millis>(backoff_), retry_after), rng);
}

std::string SpanExporter::receiver_url() const {
  return (tls_ ? "https://" : "http://") + settings_.authority +
         settings_.path.substr(0, settings_.path.find('?'));
}

}  // namespace ringside::control
