// State about this node's app that all workers share.
#pragma once

#include <cstddef>
#include <memory>

#include "daemon/worker/held_keys.hpp"
#include "daemon/worker/upstream/app_room.hpp"
#include "daemon/worker/upstream/app_slots.hpp"

namespace ringside::worker {

class ActorService;
class StateService;

struct SharedApp {
  // `max_concurrency`: app.max_concurrency.
  static SharedApp make(int max_concurrency, std::size_t workers) {
    return {max_concurrency > 0 ? std::make_shared<AppSlots>(max_concurrency, workers) : nullptr,
            std::make_shared<AppRoom>(max_concurrency, workers), std::make_shared<HeldKeys>()};
  }

  std::shared_ptr<AppSlots> slots;  // nullptr without app.max_concurrency
  std::shared_ptr<AppRoom> room;
  std::shared_ptr<HeldKeys> held_keys;
  std::shared_ptr<StateService> state{};   // nullptr without state.store and app.key_concurrency
  std::shared_ptr<ActorService> actors{};  // nullptr without listen.dapr
};

}  // namespace ringside::worker
