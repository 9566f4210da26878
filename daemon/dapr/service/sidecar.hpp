// The per-worker part of the Dapr adapter. Requests on listen.dapr start in dapr_request.hpp and pass through
// the stages in stages.hpp. This class also sends the requests that ringside itself makes to actors: PUT for
// reminders and timers that are due, and DELETE to deactivate idle or moved actors. Each of these requests
// waits for the actor's turn (the exclusive right to handle a request for it). A delivery is one attempt to
// send such a request.
#pragma once

#include "daemon/dapr/service/app_history.hpp"
#include "daemon/dapr/service/other_apps.hpp"
#include "daemon/messages/scheduler.hpp"
#include "daemon/messages/worker.hpp"
#include "daemon/worker/stages/feature_stages.hpp"

namespace ringside::dapr {

class Sidecar final : public Adapter, messages::TimerAdapter {
 public:
  Sidecar(Service& shared, Context& of_worker, bool is_first)
      : service(shared), context(of_worker), other_apps(of_worker) {
    if (is_first) context.features->get<messages::Worker>().scheduler().set_adapter(*this);
    if (is_first && service.is_on()) history_.emplace(service, context);
  }

  [[nodiscard]] bool owns(std::string_view key) const override { return service.is_on() && is_actor(key); }
  [[nodiscard]] std::optional<ownership::Place> place(std::string_view key) const override;
  [[nodiscard]] std::unique_ptr<AdapterRequest> make_request(Downstream& client) override;
  void choose_stages(FeatureStages&) override;
  void deliver(messages::Delivery&) override;
  void on_erase(std::string_view key) override;
  void on_view() override {
    if (history_) history_->on_view();
  }

  Service& service;
  Context& context;
  OtherApps other_apps;

 private:
  void call_actor(messages::Delivery&, OwnRequest, const std::string& path,
                  std::function<void(const messages::OwnResult&)> then);
  void send_timer(messages::Delivery&, const Actors::Due&);
  void send_reminder(messages::Delivery&, const Reminder&);
  // Applies `edit` to the actor's stored state and reminders, and finishes the delivery.
  void store(messages::Delivery&, std::function<void(Document&, WallTime now)> edit);
  void warn_of(const std::string& path, const messages::OwnResult&);

  std::optional<AppHistory> history_;  // on the first worker only
  obs::LogThrottle failure_log_throttle_;
};

}  // namespace ringside::dapr
