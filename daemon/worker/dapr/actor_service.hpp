// The actors that are active in this node's app, for all its workers: one dapr::Actors behind a mutex.
#pragma once

#include <functional>
#include <mutex>
#include <string>
#include <utility>

#include "daemon/api/view.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/dapr/actors.hpp"

namespace ringside::worker {

class ActorService {
 public:
  // `sooner` is called on any thread when something is due before the last result of wake_at(). May be null.
  void on_sooner(std::function<void()> sooner);

  // Calls `use` with the actors.
  template <class Use>
  auto use(const Use& use) {
    const std::lock_guard lock(mutex_);
    const Alarm alarm{*this};
    return use(actors_);
  }
  // When dapr::Actors::next() has to be called again.
  [[nodiscard]] Instant wake_at();

  // Called on the control thread with the view that the workers get next.
  void on_view(const api::View&);

 private:
  struct Alarm {
    ActorService& service;
    ~Alarm() {
      const Instant next = service.actors_.wake_at();
      if (next >= service.armed_) return;
      service.armed_ = next;
      if (service.sooner_) service.sooner_();
    }
  };

  std::mutex mutex_;
  dapr::Actors actors_{{.at_once = limits::alarms_at_once}};
  Instant armed_ = never;
  std::function<void()> sooner_;
  // From the last view. The ring and the members' actor types determine the hosts of actors.
  std::string process_, types_;
  ring::SnapshotPtr ring_;
};

}  // namespace ringside::worker
