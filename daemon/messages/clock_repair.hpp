// Brings back the schedules and retries that a wrong clock has put far into the future, where no poll for due
// messages would ever find them. The node's periodic query finds their keys, and this class has each key's
// owner correct them. Only the first worker has one.
#pragma once

#include "daemon/messages/delivery_call.hpp"
#include "daemon/messages/node.hpp"
#include "daemon/worker/state/own_call.hpp"
#include "daemon/worker/state/placement.hpp"

namespace ringside::messages {

class ClockRepair {
 public:
  ClockRepair(worker::Context& context, Node& node) : context_(context), node_(node), call_(context) {
    node_.on_wrong_clock([this](std::vector<std::string> keys) {
      boost::asio::post(context_.io, [this, found = std::move(keys)] {
        if (keys_.empty()) keys_ = found;
        if (call_.is_idle()) repair_next();
      });
    });
  }
  ~ClockRepair() { node_.on_wrong_clock(nullptr); }

 private:
  // Every member finds the same keys, so each takes only its own. If a call fails, the next query finds the key
  // again.
  void repair_next() {
    while (!keys_.empty()) {
      const std::string key = std::move(keys_.back());
      keys_.pop_back();
      if (worker::place_of(context_, key).member.address != context_.self_address) continue;
      return call_.send(
          {.key = key, .method = "POST", .target = replan_path, .timeout = limits::store_timeout},
          [this](const worker::OwnCall::Answer&) { repair_next(); });
    }
  }

  worker::Context& context_;
  Node& node_;
  std::vector<std::string> keys_;  // those still to be repaired
  worker::OwnCall call_;
};

}  // namespace ringside::messages
