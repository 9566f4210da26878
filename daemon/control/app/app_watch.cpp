// Sends health probes to the app, passes their results to the AppHealth state machine, and logs changes in
// the app's state.
#include "daemon/control/app/app_watch.hpp"

#include <algorithm>
#include <fstream>

#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/control/app/run_app.hpp"
#include "daemon/control/one_shot_request.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/net/local_server.hpp"
#include "daemon/net/tchannel_handshake.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/ring/hash.hpp"
#include "proto/http/origin.hpp"
#include "proto/tchannel/message.hpp"

namespace ringside::control {
namespace {

using api::AppState;
using config::AppProtocol;
using obs::Level;

std::string http_probe_request(const config::AppSettings& settings, const security::AppTokenPtr& token) {
  const auto& health = settings.health;
  return "GET " + (health.path.empty() ? "/" : health.path) +
         " HTTP/1.1\r\nHost: " + std::string(http::Origin(settings.origin).authority) +
         "\r\nUser-Agent: ringside/" RINGSIDE_VERSION
         " (health check)\r\nAccept: */*\r\nConnection: close\r\n" +
         internal_header_lines(settings.origin) + (token ? "Ringside-App-Token: " + *token + "\r\n" : "") +
         "\r\n";
}

// Returns a reader that succeeds if the first frame has this type. `type_at`: the type's offset in the frame.
OneShotRequest::Reader first_frame_reader(std::size_t type_at, char type, const char* protocol) {
  return [=](std::string_view bytes, bool) -> std::optional<OneShotRequest::Answer> {
    if (bytes.size() <= type_at) return std::nullopt;
    if (bytes[type_at] == type) return OneShotRequest::Answer{};
    return OneShotRequest::Answer{.error = std::string("it does not speak ") + protocol};
  };
}

std::string tchannel_probe_request() {
  std::string bytes;
  tchannel::write_init(bytes, tchannel::FrameType::init_req, 1,
                       net::make_init({std::string(net::nowhere), "ringside", RINGSIDE_VERSION, 0}));
  return bytes;
}

OneShotRequest::Question probe_request_for(const config::AppSettings& settings,
                                           const security::AppTokenPtr& token) {
  constexpr std::size_t h2_type_at = 3, tchannel_type_at = 2;
  constexpr char h2_settings = 4;
  switch (settings.protocol) {
    case AppProtocol::http1:
      return {.bytes = http_probe_request(settings, token), .read = http_answer(limits::app_refusal_bytes)};
    case AppProtocol::h2c:
      return {.bytes = std::string("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0", 33),
              .read = first_frame_reader(h2_type_at, h2_settings, "HTTP/2")};
    case AppProtocol::tchannel:
      return {.bytes = tchannel_probe_request(),
              .read = first_frame_reader(tchannel_type_at, static_cast<char>(tchannel::FrameType::init_res),
                                         "TChannel")};
  }
  return {};
}

// Replaces control characters, so that a response body takes only one log line.
std::string in_one_line(std::string text) {
  std::ranges::replace_if(text, [](char c) { return static_cast<unsigned char>(c) < ' '; }, ' ');
  return text;
}

Address address_of(const config::AppSettings& settings) {
  auto parsed = parse_address(settings.address);
  return parsed ? *parsed : Address{};  // fails only if there is no app: addresses are validated on input
}

}  // namespace

// One probe of the app. It either just connects, or sends a request that any app of that protocol responds
// to:
//
//   http1     GET of app.health.path, or else of /. Any status proves that the app speaks HTTP, and for /
//             even closing the connection counts. A 503 may mean that the app is still loading.
//   h2c       the connection preface, to which the app responds with SETTINGS (RFC 9113 section 3.4)
//   tchannel  init req, to which the app responds with init res
//
// The response may take a long time, because a single-threaded app finishes its current work first. The
// request is never retried, since retries would fill the app's queue with abandoned requests.
class AppProbe {
 public:
  using OnDone = std::function<void(ProbeOutcome)>;
  // `token` is sent to the app unless null. `on_done` is called at most once, and must not destroy the probe.
  AppProbe(boost::asio::io_context& io, net::Timers& timers, std::vector<Address> app,
           const config::AppSettings& settings, ProbeKind kind, const security::AppTokenPtr& token,
           OnDone on_done)
      : io_(io), timers_(timers), settings_(settings), on_done_(std::move(on_done)) {
    if (kind != ProbeKind::connection) question_ = probe_request_for(settings, token);
    question_.at = std::move(app);
    question_.connect_timeout = settings.connect_timeout;
    question_.timeout = limits::app_answer_time;
    if (passes_when_closed()) question_.half_close_after = limits::app_half_close_time;
    if (kind != ProbeKind::answer_with_idle_connection) {
      send_request();
      return;
    }
    idle_connector_.emplace(
        io, timers, question_.at, settings.connect_timeout, [this](Result<net::Socket> socket) {
          if (!socket)
            return on_answer(
                {.error = socket.error().message(), .nobody_listens = net::nobody_listens(socket.error())});
          idle_socket_.emplace(std::move(*socket));
          idle_close_timer_.after(limits::app_silence_time);
          send_request();
        });
  }

 private:
  void send_request() {
    request_.emplace(io_, timers_, std::move(question_), std::bind_front(&AppProbe::on_answer, this));
  }

  // Whether a connection that the app closes without a response counts as success. Some healthy apps never
  // answer GET /. They still close the connection once the probe half-closes it, which a hung app does not.
  [[nodiscard]] bool passes_when_closed() const {
    return settings_.health.path.empty() && settings_.protocol == AppProtocol::http1;
  }

  void on_answer(OneShotRequest::Answer answer) {
    using Result = ProbeOutcome::Result;
    ProbeOutcome outcome{
        .result = Result::passed, .serves_several = idle_socket_.has_value(), .at = std::move(answer.at)};
    const std::string& path = settings_.health.path;
    if (!answer.error.empty() && !(answer.hung_up && passes_when_closed())) {
      outcome.result = answer.nobody_listens ? Result::refused : Result::failed;
      outcome.why = std::move(answer.error);
    } else if (!path.empty() && (answer.status < 200 || answer.status >= 400)) {
      outcome.result = Result::failed;
      outcome.why = "GET " + path + " returned " + std::to_string(answer.status) +
                    (answer.start.empty() ? "" : ": " + in_one_line(std::move(answer.start)));
      if (const auto hint = http::internal_request_hint(answer.status); !hint.empty())
        outcome.why.append("; ").append(hint);
    } else if (answer.status == 503) {
      outcome.result = Result::unavailable;
      outcome.why =
          "GET / returned 503, so the app seems to be starting up; if it is not, set app.health.path";
    }
    idle_socket_.reset();
    on_done_(std::move(outcome));
  }

  boost::asio::io_context& io_;
  net::Timers& timers_;
  const config::AppSettings settings_;
  OneShotRequest::Question question_;
  OnDone on_done_;
  // Opens the idle connection `idle_socket_`. An app that responds meanwhile serves several connections at
  // once.
  std::optional<net::Connector> idle_connector_;
  std::optional<net::Socket> idle_socket_;
  // Closes the idle connection after a delay, so that an app serving one connection at a time can respond.
  net::Timer idle_close_timer_{timers_, [this] { idle_socket_.reset(); }};
  std::optional<OneShotRequest> request_;
};

AppWatch::AppWatch(boost::asio::io_context& io, const config::AppSettings& settings, obs::Metrics& metrics,
                   std::function<void()> changed)
    : io_(io), metrics_(metrics), on_change_(std::move(changed)), health_(settings, net::now()) {
  host_.follow(address_of(settings));
}

AppWatch::~AppWatch() = default;

// Switches to another app. Cancels any probe of the previous app, because the result would be stale.
void AppWatch::move(const config::AppSettings& to) {
  host_.follow(address_of(to));
  probe_.reset();
  logged_causes_.clear();
  port_advice_.clear();
  pile_ups_ = {};
  watched_since_ = Clock::now();
  const AppState before = app().state;
  health_.move(to, net::now());
  report_state_change(before);
  advance();
}

void AppWatch::check() {
  health_.request_probe(net::now());
  advance();
}

void AppWatch::advance() {
  const AppState before = app().state;
  if (health_.on_time(net::now(), current_activity())) report_state_change(before);
  if (const auto kind =
          health_.take_probe(net::now(), current_activity()))  // the new probe cancels any old one
    probe_ = std::make_unique<AppProbe>(io_, timers_, host_.addresses(), settings(), *kind, token_,
                                        std::bind_front(&AppWatch::on_probe, this));
  const auto previous_tally = std::exchange(exported_tally_, health_.tally());
  metrics_.control.app_probes_passed.add(exported_tally_.passed - previous_tally.passed);
  metrics_.control.app_probes_failed.add(exported_tally_.failed - previous_tally.failed);
  const Instant next_sample = sample_load();
  timer_.at(std::min(health_.next_deadline(), next_sample));
}

// An idle app needs no timer for this, because its health probes come often enough.
Instant AppWatch::sample_load() {
  if (settings().max_concurrency > 0) return never;
  AppLoad load{.open = metrics_.sum(&obs::WorkerMetrics::app_open) -
                       metrics_.sum(&obs::WorkerMetrics::app_streams)};
  for (const auto& worker : metrics_.workers) {
    for (std::size_t i = 0; i < load.responses.size(); ++i) load.responses[i] += worker->app_seconds.count(i);
    load.response_us += worker->app_seconds.sum_us();
  }
  const Instant now = Clock::now();
  if (pile_ups_.on_sample(now, load)) {
    if (const auto warning = pile_up_warning())
      obs::log(Level::warn, warning->code, {{"cause", warning->detail}});
    on_change_();
  }
  return load.open > 0 ? now + PileUpDetector::sample_interval : never;
}

std::optional<api::Warning> AppWatch::pile_up_warning() const {
  const std::optional<PileUp>& found = pile_ups_.found();
  if (!found) return std::nullopt;
  const std::string capacity = std::to_string(found->capacity);
  return api::Warning{"app_queueing",
                      "requests are piling up in the app: it was given about " +
                          std::to_string(found->requests) + " at once, but seems to handle only " + capacity +
                          " at a time; set app.max_concurrency to " + capacity +
                          ", or to its number of workers or threads, so that ringside can queue them fairly"};
}

AppActivity AppWatch::current_activity() const {
  AppActivity activity{.is_only_owner = is_only_owner_};
  activity.heard = metrics_.sum(&obs::WorkerMetrics::app_reads);
  activity.timeouts = metrics_.sum(&obs::WorkerMetrics::app_timeouts);
  activity.open = metrics_.sum(&obs::WorkerMetrics::app_open);
  activity.slots = metrics_.sum(&obs::WorkerMetrics::at_app);
  const auto& at = host_.addresses();
  if (probe_ && activity.open > 0 && !at.empty() && !at.front().is_unix())
    activity.untaken = net::all_connections_stalled(at.front().port);
  return activity;
}

// Returns an id of the app's process, derived from its listening socket; empty if the app is not on loopback.
// A changed id means that the app has restarted. report_state_change() copies the id to process_ and life_.
std::string AppWatch::find_process_id() const {
  const auto& at = host_.addresses();
  if (at.empty() || at.front().is_unix() || !at.front().is_loopback()) return {};
  const std::uint64_t listener = net::oldest_listener(at.front().port);
  if (listener == 0) return {};
  std::string boot;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> boot;
  return hex(ring::fingerprint32(boot + std::to_string(listener)), 8);
}

void AppWatch::on_probe(ProbeOutcome outcome) {
  finished_probe_ = std::move(probe_);
  if (host_.addresses().empty()) outcome.why = host_.trouble();
  bool has_reordered_addresses = false;
  if (outcome.result == ProbeOutcome::Result::passed || outcome.result == ProbeOutcome::Result::unavailable) {
    has_reordered_addresses = host_.put_first(outcome.at);
  } else {
    host_.put_last(outcome.at);
    host_.refresh_soon();
  }
  const AppState before = app().state;
  if (before == AppState::starting && outcome.result == ProbeOutcome::Result::refused)
    look_for_other_ports();
  else
    port_advice_.clear();
  if (!port_advice_.empty()) outcome.why = port_advice_;
  if (health_.on_probe(net::now(), current_activity(), std::move(outcome)))
    report_state_change(before);
  else if (has_reordered_addresses)
    on_change_();
  // The log level rises over time.
  if (app().state == AppState::starting && !app().reason.empty()) log_why_not_up();
  advance();
}

void AppWatch::report_state_change(AppState before) {
  const AppState state = app().state;
  metrics_.control.app_up.set(state == AppState::up ? 1 : 0);
  if (state == AppState::up && before != AppState::up) {
    process_ = find_process_id();
    if (before != AppState::restarting) life_ = process_;
  }
  // Clearing life_ invalidates the app's session ids, even during a drain, when `down` is not gossiped.
  if (state == AppState::down && !may_own_keys()) life_.clear();
  if (state != before) metrics_.control.app_changes.add();
  if (state != before && state == AppState::up) {
    logged_causes_.clear();
    obs::log(Level::info, "app_up", {{"app", settings().address}});
  } else if (state != before && state == AppState::restarting) {
    obs::log(Level::warn, "app_restarting",
             {{"app", settings().address},
              {"cause", app().reason},
              {"grace_ms", std::int64_t{settings().grace.count()}},
              {"meaning", "requests for its keys will wait until it is back"}});
  } else if (state != before && state == AppState::down) {
    obs::log(Level::warn, "app_down",
             {{"app", settings().address},
              {"cause", app().reason},
              {"meaning", may_own_keys() ? "this member keeps its keys anyway (app.health.required: false)"
                                         : "its keys move to other members until it is back"}});
  } else if (state == before && state != AppState::up) {
    log_why_not_up();
  }
  on_change_();
}

// Logs why the app is not up, once per cause and log level. It is not a warning while the app is just
// starting.
void AppWatch::log_why_not_up() {
  const bool warns = app().state != AppState::starting || !port_advice_.empty() ||
                     Clock::now() - watched_since_ >= limits::start_max_wait;
  if (std::exchange(logs_as_warning_, warns) != warns) logged_causes_.clear();
  if (logged_causes_.size() >= limits::app_causes_told || !logged_causes_.insert(app().reason).second) return;
  obs::log(warns ? Level::warn : Level::info, "app_not_up_yet",
           {{"app", settings().address},
            {"cause", app().reason},
            {"meaning", "this member will own keys once its app responds at app.address"}});
}

// Checks whether the app started by `ringside run` listens on other ports than the expected one. Two searches
// in a row must find the same ports, because an app may open a debugging or metrics port first.
void AppWatch::look_for_other_ports() {
  const Instant now = Clock::now();
  if (now < next_port_search_) return;
  next_port_search_ = now + limits::app_port_search_pause;
  const auto& at = host_.addresses();
  if (at.empty() || at.front().is_unix() || !at.front().is_loopback()) return;
  const auto before = std::exchange(other_ports_, ports_of_run_app());
  const bool is_wrong = !before.empty() && before == other_ports_ && !before.contains(at.front().port);
  port_advice_ = is_wrong ? port_advice(other_ports_, at.front().port) : "";
}

}  // namespace ringside::control
