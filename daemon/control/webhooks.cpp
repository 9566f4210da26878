#include "daemon/control/webhooks.hpp"

#include <algorithm>
#include <cassert>
#include <utility>

#include "daemon/api/subscription.hpp"
#include "daemon/base/joined.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/config/webhooks.hpp"
#include "daemon/control/one_shot_request.hpp"
#include "daemon/net/clock.hpp"
#include "daemon/net/host_watch.hpp"
#include "daemon/obs/log.hpp"
#include "daemon/security/secret.hpp"
#include "daemon/security/tls.hpp"
#include "proto/http/origin.hpp"

namespace ringside::control {

using obs::Level;

WebhookVerdict classify_webhook_status(int status) noexcept {
  if (status >= 200 && status < 300) return WebhookVerdict::delivered;
  const bool is_retryable = status < 200 || status == 408 || status == 429 || status >= 500;
  return is_retryable ? WebhookVerdict::again : WebhookVerdict::refused;
}

struct Webhooks::Hook {
  Hook(Webhooks& all, config::WebhookUrl at, EventFilter filter)
      : owner(all), url(std::move(at)), index(all.hooks_.size()), queue(filter) {
    host.follow(url.address);  // the address is empty if the URL targets this node's app
  }

  // Sends the next event, if any, unless a POST is in flight or a backoff is running.
  void send_next() {
    if (post || timer.pending()) return;
    finished_post.reset();
    const WallTime now = net::wall_now();
    const auto next = queue.next(*owner.view_, now);
    if (!next) return;
    if (next->missed && backoff == Duration::zero()) {
      owner.metrics_.webhook_resets.add();
      obs::log(Level::warn, "webhook_reset",
               {{"url", url_for_log()},
                {"meaning", "it missed more events than are buffered, so it gets a full snapshot"}});
    }
    const auto& app = owner.view_->app_settings;
    if (url.at_app() && app.address.empty()) return retry_later("no app is registered");
    if (url.at_app() && app.protocol != config::AppProtocol::http1)
      return retry_later("the app does not speak HTTP/1.1; use a full URL that points to a server that does");
    const auto& at = url.at_app() ? owner.view_->app_addresses : host.addresses();
    if (at.empty()) return retry_later(url.at_app() ? "the app's address is not known yet" : host.trouble());
    const std::string_view authority = url.at_app() ? http::Origin(app.origin).authority : url.authority;
    const std::string lines =
        (url.at_app() ? internal_header_lines(app.origin) : "") + event_header_lines(*next, now);
    const security::TlsPtr& tls = owner.secrets_[index].tls;
    post = std::make_unique<OneShotRequest>(
        owner.io_, owner.timers_,
        OneShotRequest::Question{.at = at,
                                 .bytes = http_post(authority, url.path, lines, next->body),
                                 .read = http_answer(),
                                 .connect_timeout = limits::webhook_time,
                                 .timeout = limits::webhook_time,
                                 .tls = tls ? tls->dial_server(url.address.host) : nullptr},
        [this](OneShotRequest::Answer answer) { on_answer(std::move(answer)); });
  }

  [[nodiscard]] std::string event_header_lines(const api::WebhookQueue::Post& next, WallTime now) const {
    const std::string event =
        "Ringside-Event: " + std::string(next.type) + "\r\nRingside-Event-Id: " + next.id + "\r\n";
    const std::string& secret = owner.secrets_[index].key;
    if (secret.empty()) return event;
    const auto digest = security::hmac_sha256(secret, api::signed_text(now, next.body));
    return event + "Ringside-Signature: " + api::signature_field(now, security::hex(digest)) + "\r\n";
  }

  void on_answer(OneShotRequest::Answer answer) {
    finished_post =
        std::move(post);  // keeps the OneShotRequest alive, because on_answer() runs inside its callback
    if (answer.at == Address{}) host.refresh_soon();
    const auto verdict = classify_webhook_status(answer.status);
    std::string cause = answer.status == 0 ? answer.error : "answered " + std::to_string(answer.status);
    if (const auto hint = http::internal_request_hint(answer.status); url.at_app() && !hint.empty())
      cause.append("; ").append(hint);
    if (verdict == WebhookVerdict::again) return retry_later(cause);
    const bool refused = verdict == WebhookVerdict::refused;
    (refused ? owner.metrics_.webhook_refused : owner.metrics_.webhook_delivered).add();
    if (refused)
      obs::log(Level::warn, "webhook_refused",
               {{"url", url_for_log()}, {"cause", cause}, {"meaning", "this event will not be retried"}});
    if (backoff != Duration::zero()) obs::log(Level::info, "webhook_back", {{"url", url_for_log()}});
    backoff = Duration::zero();
    queue.done();
    timer.after(Duration::zero());
  }

  // Retries with backoff. Only the first failure in a row is logged as a warning.
  void retry_later(const std::string& cause) {
    owner.metrics_.webhook_retried.add();
    obs::log(backoff == Duration::zero() ? Level::warn : Level::debug, "webhook_failed",
             {{"url", url_for_log()},
              {"cause", cause},
              {"meaning", "the event will be retried, and later events wait behind it"}});
    backoff = backoff == Duration::zero() ? Duration(limits::webhook_pause)
                                          : std::min<Duration>(2 * backoff, limits::webhook_pause_max);
    timer.after(backoff);
  }

  [[nodiscard]] std::string url_for_log() const {  // the URL without its query, for the log
    if (url.at_app()) return config::without_query(url.path);
    return config::without_query((url.address.tls ? "https://" : "http://") + url.authority + url.path);
  }

  Webhooks& owner;
  config::WebhookUrl url;
  const std::size_t index;  // in Webhooks::hooks_ and secrets_
  // Resolves the URL's host; unused if the URL targets the app.
  net::HostWatch host{owner.io_, owner.timers_, [this] { send_next(); }};
  api::WebhookQueue queue;
  Duration backoff{};  // backoff before the next attempt; 0: no retry is pending
  net::Timer timer{owner.timers_, [this] { send_next(); }};
  std::unique_ptr<OneShotRequest> post, finished_post;
};

Webhooks::Webhooks(boost::asio::io_context& io, const Secrets& secrets, obs::ControlMetrics& metrics)
    : io_(io), secrets_(secrets), metrics_(metrics) {}

Webhooks::~Webhooks() = default;

Result<Webhooks::Secrets, std::string> Webhooks::read_secrets(const config::Config& config) {
  Secrets all;
  for (const auto& configured : config.events.webhooks) {
    const auto url = config::parse_webhook_url(configured.url);
    if (!url) return "events.webhooks: " + url.error();
    auto secret = configured.secret_file.empty() ? security::SecretText()
                                                 : security::read_password_file(configured.secret_file);
    if (!secret) return secret.error() + " (events.webhooks, secret_file)";
    auto tls = url->address.tls ? client_tls(configured.ca_file) : security::TlsPtr();
    if (!tls) return tls.error() + " (events.webhooks, ca_file)";
    all.push_back({std::move(secret->text), std::move(*tls)});
  }
  return all;
}

Result<std::unique_ptr<Webhooks>, std::string> Webhooks::open(boost::asio::io_context& io,
                                                              const config::Config& config,
                                                              const Secrets& secrets,
                                                              obs::ControlMetrics& metrics) {
  assert(secrets.size() == config.events.webhooks.size());
  std::unique_ptr<Webhooks> webhooks(new Webhooks(io, secrets, metrics));
  for (const auto& configured : config.events.webhooks) {
    auto url = config::parse_webhook_url(configured.url);
    if (!url) return "events.webhooks: " + url.error();
    const auto filter =
        configured.types.empty() ? EventFilter() : EventFilter::parse(joined(configured.types, ","));
    if (!filter) return "events.webhooks: " + filter.error();
    webhooks->hooks_.push_back(std::make_unique<Hook>(*webhooks, std::move(*url), *filter));
  }
  return webhooks;
}

void Webhooks::on_view(api::ViewPtr view) {
  view_ = std::move(view);
  for (const auto& hook : hooks_) hook->send_next();
}

}  // namespace ringside::control
