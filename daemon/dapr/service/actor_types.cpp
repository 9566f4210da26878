#include "daemon/dapr/service/actor_types.hpp"

#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/obs/log.hpp"
#include "proto/http/origin.hpp"

namespace ringside::dapr {

using control::OneShotRequest;

ActorTypes::ActorTypes(boost::asio::io_context& io, const control::AppWatch& app,
                       std::function<void(std::string types)> changed)
    : io_(io), app_(app), on_changed_(std::move(changed)), timers_(io), retry_timer_(timers_, [this] {
        fetch_config();
      }) {}

// Updates AppConfig::process first, so that workers learn of an app restart before they resume requests.
// The previous actor types remain valid until the app responds to GET /dapr/config.
void ActorTypes::on_app() {
  const bool up = app_.app().state == api::AppState::up;
  if (up == std::exchange(is_app_up_, up) || !up) return;
  AppConfig next = config_ ? AppConfig(*config_) : AppConfig();
  next.process = app_.process();
  config_ = std::make_shared<const AppActors>(std::move(next));
  has_warned_ = false;
  fetch_config();
}

void ActorTypes::fetch_config() {
  if (!is_app_up_) return;
  finished_request_.reset();
  const std::string& origin = app_.settings().origin;
  request_ = std::make_unique<OneShotRequest>(
      io_, timers_,
      OneShotRequest::Question{
          .at = app_.addresses(),
          .bytes = "GET /dapr/config HTTP/1.1\r\nHost: " + std::string(http::Origin(origin).authority) +
                   "\r\nUser-Agent: ringside/" RINGSIDE_VERSION
                   "\r\nAccept: application/json\r\nConnection: close\r\n" +
                   control::internal_header_lines(origin) +
                   (app_.token() ? "Ringside-App-Token: " + *app_.token() + "\r\n" : "") + "\r\n",
          .read = control::http_answer(limits::actor_config_bytes, true),
          .connect_timeout = app_.settings().connect_timeout,
          .timeout = limits::app_answer_time},
      [this](const OneShotRequest::Answer& answer) { on_response(answer); });
}

void ActorTypes::on_response(const OneShotRequest::Answer& answer) {
  finished_request_ = std::move(request_);
  auto parsed = answer.status == 200 ? parse_app_config(answer.start) : std::nullopt;
  const bool has_none = answer.status == 404;
  if (!parsed && !has_none) {
    if (answer.status != 0 && !std::exchange(has_warned_, true))
      obs::log(obs::Level::warn, "actor_types_unknown",
               {{"app", app_.settings().address},
                {"cause",
                 "GET /dapr/config returned " +
                     (answer.status == 200 ? "no JSON object" : "status " + std::to_string(answer.status))},
                {"remedy", "return the app's actor types from that path, or 404 if it has none"}});
    retry_timer_.after(limits::actor_config_pause);
    return;
  }
  auto [config, ignored] = std::move(parsed).value_or(ParsedConfig());
  for (const std::string& cause : ignored)
    obs::log(obs::Level::warn, "actor_setting_ignored",
             {{"app", app_.settings().address},
              {"cause", cause},
              {"remedy", "fix the app's response to GET /dapr/config; the default applies until then"}});
  config.process = config_->process;
  if (config == *config_) return;
  std::string names;
  for (const auto& type : config.types) names += (names.empty() ? "" : ",") + type.name;
  obs::log(obs::Level::info, "actor_types", {{"app", app_.settings().address}, {"types", names}});
  config_ = std::make_shared<const AppActors>(std::move(config));
  on_changed_(label_of(*config_));
}

}  // namespace ringside::dapr
