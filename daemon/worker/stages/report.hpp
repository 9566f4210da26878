// Replaces a response's Ringside-* headers with headers that say how the request was routed, and rewrites
// links to the app. If the app has set a Ringside-* header that no stage has used, it is logged rather than
// silently ignored.
//
// A stage is request middleware.
#pragma once

#include "daemon/obs/log.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"
#include "daemon/worker/exchange/own_response.hpp"
#include "daemon/worker/state/state_fields.hpp"

namespace ringside::worker {

// Logs a header of the app's response that has no effect. The key is not logged, because it may be a session
// secret.
inline void warn_about_header(HttpExchange& exchange, std::string_view name, std::string_view cause,
                              std::string_view event = "response_field_ignored") {
  const std::hash<std::string_view> hash;
  const auto kind = cause.substr(0, cause.find(':'));  // details after ':' vary, defeating the rate limit
  auto& throttles = exchange.context().response_field_logs;
  if (!throttles[(hash(name) ^ hash(kind)) % throttles.size()].due(Clock::now())) return;
  obs::log(obs::Level::warn, event,
           {{"field", name}, {"cause", cause}, {"request_id", exchange.request().metadata.request_id}});
}

// Removes the headers that would change the key's state. If `why_not` is set, logs each one with that cause.
inline void remove_state_fields(HttpExchange& exchange, std::vector<http::Field>& fields,
                                std::string_view why_not) {
  std::erase_if(fields, [&](const http::Field& field) {
    if (is_state_field(field.known) && !why_not.empty()) warn_about_header(exchange, field.name, why_not);
    return is_state_field(field.known);
  });
}

// Logs why a response's side effects (Ringside-Effects) were rejected, and returns the error for the client.
[[nodiscard]] inline api::Problem refuse_effects(HttpExchange& exchange, std::string_view fault) {
  const std::string cause(fault);
  warn_about_header(exchange, "Ringside-Effects", "the response was rejected: " + cause, "effect_refused");
  return {api::Code::effect_refused,
          "Ringside-Effects in the app's response: " + cause + "; nothing was stored"};
}

class ReportStage final : public Stage {
 public:
  using Stage::Stage;

  // Called first, with where the request came from.
  void on_source(RequestSource source) override {
    path_prefix_.clear();
    if (source.route != nullptr && !source.route->prefix.empty()) path_prefix_ = source.route->prefix;
  }

  // Called for each 1xx response.
  Next on_interim(http::ResponseHead& head) override {
    warn_about_unused_headers(head.fields, "it is in an interim response");
    take_reply(head);
    return Next::go;
  }

  Next on_response(Response& response) override {
    warn_about_unused_headers(response.head.fields, reason_for_no_state(), response.head.status);
    response.notes = take_reply(response.head, context_.declarations->response_fields);
    if (response.notes.has_effects && response.head.status < 500)
      return answer(
          refuse_effects(exchange_, "effects need a turn, and " + std::string(reason_for_no_state())));
    std::erase_if(response.notes.feature_fields, [&](const http::Field& field) {
      return !declared_field(field.name)->applies(request_, response.head.status);
    });
    const bool at_app = forwarding_.at_app();
    const std::string_view reported_server = at_app ? context_.view->name : response.notes.served_by;
    response.served_by = reported_server.empty() ? forwarding_.routing().owner() : reported_server;
    add_report_headers(response, at_app);

    // Rewrites links to the app itself, such as redirects, to use the route that the client came by.
    if (at_app) hide_app_address(response.head, context_.view->app_settings.address, response.values);
    if (!path_prefix_.empty()) {
      const std::string_view authority = request_.http().authority;
      add_path_prefix(response.head, path_prefix_, authority.empty() ? context_.view->name : authority,
                      response.values);
    }
    return Next::go;
  }

  void on_trailers(http::Trailers& trailers) override {
    warn_about_unused_headers(trailers, reason_for_no_state());
    trailers = without_own_fields(std::move(trailers));
  }

 private:
  [[nodiscard]] std::string_view reason_for_no_state() const {
    if (context_.config.state.store.empty()) return "there is no store (set state.store, or pass --state)";
    return "the request has no key, or its route has `session`";
  }

  // Returns null if no feature has declared this header.
  [[nodiscard]] const ResponseField* declared_field(std::string_view name) const {
    for (const ResponseField* each : context_.declarations->response_fields)
      if (http::equals_ignore_case(name, each->name)) return each;
    return nullptr;
  }

  void warn_about_unused_headers(const std::vector<http::Field>& fields, std::string_view why_not_state,
                                 int status = 0) {
    if (!forwarding_.at_app() || request_.metadata.is_state_call || request_.for_other_app) return;
    for (const auto& field : fields) {
      if (!http::is_ringside(field.known)) continue;
      if (field.known == http::Name::ringside_effects && !lists_effects(field)) continue;
      const ResponseField* const declared = declared_field(field.name);
      if (declared != nullptr && declared->applies(request_, status)) continue;
      if (is_state_field(field.known))
        warn_about_header(exchange_, field.name, why_not_state);
      else if (declared != nullptr && !declared->misuse.empty())
        warn_about_header(exchange_, field.name, declared->misuse);
      else
        warn_about_header(
            exchange_, field.name,
            "a response can set Ringside-State, Ringside-State-TTL, Ringside-Alarm, Ringside-Effects" +
                context_.declarations->response_fields_hint);
    }
  }

  void add_report_headers(Response& response, bool at_app) {
    auto& fields = response.head.fields;
    const ResponseMetadata& notes = response.notes;
    // A response of this node's app to a peer omits Ringside-Served-By and Ringside-Hops. The peer then
    // assumes that this node has served the request, and computes both values itself.
    if (!request_.from_member || !at_app) {
      hops_ = std::to_string(request_.metadata.hops + (at_app ? 0 : 1));
      fields.push_back({"Ringside-Served-By", response.served_by, http::Name::ringside_served_by});
      fields.push_back(
          {"Ringside-Hops", at_app || notes.hops.empty() ? hops_ : notes.hops, http::Name::ringside_hops});
    }
    if (const auto note = at_app ? response.repeat : notes.repeat; !note.empty())
      fields.push_back({"Ringside-Repeat", note, http::Name::ringside});
    if (notes.is_unchecked && request_.metadata.is_state_call)
      fields.push_back({"Ringside-State-Unchecked", "1", http::Name::ringside});
    if (!at_app && !notes.error.empty()) {
      fields.push_back({"Ringside-Error", notes.error});
      fields.push_back({"Ringside-Executed", notes.executed.empty() ? "maybe" : notes.executed});
      if (notes.executed != "no") forbid_retry(fields, request_);
    }
    add_routing_fields(fields, request_, forwarding_.routing(), attempts_);
    if (!request_.from_member && !notes.has_request_id)
      fields.push_back({"X-Request-Id", request_.metadata.request_id, http::Name::x_request_id});
  }

  std::string path_prefix_;      // prefix of the client's path that the app does not see
  std::string hops_, attempts_;  // storage for the values of added headers
};

}  // namespace ringside::worker
