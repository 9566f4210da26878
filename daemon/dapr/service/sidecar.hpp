// The per-worker part of the Dapr adapter (the code that makes ringside act as Dapr's sidecar). Requests on
// listen.dapr start in dapr_request.hpp and pass through the stages in stages.hpp. This class also sends the
// requests that ringside itself makes to actors: PUT for reminders and timers that are due, and DELETE to
// deactivate idle or moved actors. Each of these requests waits for the actor's turn (the exclusive right to
// handle a request for it). A delivery is one attempt to send such a request.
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

  // Whether the key is an actor's key that this adapter handles.
  [[nodiscard]] bool owns(std::string_view key) const override { return service.is_on() && is_actor(key); }
  // Returns the member that serves an actor's key; nullopt: place it like an ordinary key.
  [[nodiscard]] std::optional<ownership::Place> place(std::string_view key) const override;
  [[nodiscard]] std::unique_ptr<AdapterRequest> make_request(Downstream& client) override;
  // Adds the adapter's steps (stages) to a request's pipeline.
  void choose_stages(FeatureStages&) override;
  // Called when a timer, reminder or deactivation is due.
  void deliver(messages::Delivery&) override;
  // Called before any key is erased.
  void on_erase(std::string_view key) override;
  // Called when the worker has a new view (a snapshot of the cluster and the app).
  void on_view() override {
    if (history_) history_->on_view();
  }

  // Shared by all workers.
  Service& service;
  Context& context;
  OtherApps other_apps;

 private:
  // Sends a request that ringside itself makes (an OwnRequest), and passes its result to `then`.
  void call_actor(messages::Delivery&, OwnRequest, const std::string& path,
                  std::function<void(const messages::OwnResult&)> then);
  void send_timer(messages::Delivery&, const Actors::Due&);
  void send_reminder(messages::Delivery&, const Reminder&);
  // Applies `edit` to the actor's stored state and reminders, and finishes the delivery.
  void edit_document(messages::Delivery&, std::function<void(Document&, WallTime now)> edit);
  void warn_if_failed(const std::string& path, const messages::OwnResult&);

  std::optional<AppHistory> history_;  // on the first worker only
  obs::LogThrottle failure_log_throttle_;
};

}  // namespace ringside::dapr
