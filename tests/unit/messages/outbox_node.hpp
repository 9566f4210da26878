// A table of keys with the messages feature, without I/O. The test plays the requests and the store.
#pragma once

#include "daemon/messages/model/outboxes.hpp"
#include "tests/unit/keys/table_node.hpp"

namespace ringside::outbox_node {

using namespace table_node;

inline Operations message_ops(std::vector<messages::MessageChange> changes) {
  return to_operations(std::move(changes));
}

struct OutboxNode : Node {
  explicit OutboxNode(Settings settings = {}, std::size_t failing_max = limits::failing_timers)
      : Node(settings),
        outboxes([this] { return std::make_shared<const messages::PausedPaths>(paused); },
                 [this](const messages::Cancelled& each) { cancelled.push_back(each); }, limits::outbox_bytes,
                 failing_max) {
    table.add_part_type(outboxes);
  }

  messages::OutboxPtr stored_outbox() { return messages::outbox_of(store["k"].parts); }

  messages::PausedPaths paused;
  std::vector<messages::Cancelled> cancelled;  // the deliveries that are to be aborted
  messages::Outboxes outboxes;
};

}  // namespace ringside::outbox_node
