// Commits changes to socket registries (each key's stored list of its sockets). An "open" is the request that
// tells the app about a new socket. A turn is a request's exclusive access to its key, and its changes are
// committed together.
#include "daemon/sockets/model/registries.hpp"

#include "daemon/base/text.hpp"

namespace ringside::sockets {

namespace {

// Sends a commit's socket output once the commit is stored.
class SendOutput final : public keys::Action {
 public:
  SendOutput(const Registries::Send& send, std::vector<Output> outputs)
      : send_(send), outputs_(std::move(outputs)) {}

  void run(keys::Key& key, keys::Version version) override {
    for (Output& output : outputs_) {
      output.row_count = {key.row.generation, version.count()};
      key.activity->holds += output.process != output.owner;
    }
    send_(std::move(outputs_));
  }

  // The commit may have been stored, but nobody else would send its output. So it is reported as lost.
  void abandon(keys::Key& key, keys::Version version) override {
    for (Output& output : outputs_) output.payload = {Payload::Kind::loss};
    run(key, version);
  }

 private:
  const Registries::Send& send_;
  std::vector<Output> outputs_;
};

// A condition (something that a request waits for before it runs) that delays an open until the app has been
// told about earlier closes.
class AfterEarlierCloses final : public keys::Condition {
 public:
  explicit AfterEarlierCloses(messages::Outboxes& outboxes) : outboxes_(outboxes) {}

  // The first call fixes the set of close events that the open waits for.
  bool is_met(const keys::Key& key) override {
    std::vector<SocketId> announced;
    for (const keys::TurnQueue::Running& each : key.activity->queue.running)
      if (each.marker) announced.push_back({each.marker.high, each.marker.low});
    const SocketRegistryPtr registry = registry_of(key.row.parts);
    if (!closes_) closes_.emplace(registry, announced);
    return !closes_->are_pending(registry, announced, messages::outbox_of(key.row.parts),
                                 *outboxes_.paused());
  }

  // A key's timer is normally only set by a write or a poll. A key that has just moved here has had neither,
  // so its close events wouldn't be delivered yet.
  void prepare(keys::Table& table, keys::Key& key, Now now) override {
    if (const messages::OutboxPtr outbox = messages::outbox_of(key.row.parts))
      outboxes_.listed(table, {key.name, next_due(outbox)}, now);
  }

  // Another member may have confirmed closes that the outdated row didn't have.
  void start_over() override { closes_.reset(); }

 private:
  messages::Outboxes& outboxes_;
  std::optional<EarlierCloses> closes_;
};

}  // namespace

Registries::Registries(ProcessId self, messages::Outboxes& outboxes, Send send)
    : PartType(type_tag<SocketRegistry>), self_(self), outboxes_(outboxes), send_(std::move(send)) {
  const auto flow_of = [](const messages::Message& message) {
    return message.own_options ? parse_socket_event(message.options().event).stored_flow()
                               : std::string_view();
  };
  outboxes.set_event_producer({event_field, is_untried_event, flow_of});
}

// A turn doesn't see its own changes to sockets, so there is nothing to preview. A change that only sends
// output doesn't modify the row.
bool Registries::apply(keys::Draft& draft) const {
  if (draft.commit == nullptr) return true;
  if (const auto results = draft.operations.of<messages::MessageChange>(); !results.empty()) {
    const messages::OutboxPtr outbox = messages::outbox_of(draft.parts);
    if (const auto shed = shed_failed_closes(outbox, results, draft.version); !shed.empty())
      draft.set(messages::Outbox::with(outbox, shed, draft.now, draft.version));
  }
  const auto changes = draft.operations.of<SocketChange>();
  SocketRegistryPtr registry = registry_of(draft.before);
  if (changes.empty() && !registry) return true;
  if (repeats_event(registry, changes)) return false;

  keys::Commit& commit = *draft.commit;
  SocketRegistryEdit edit{
      commit.key.name, self_, draft.now, commit.rng, std::move(registry), messages::outbox_of(draft.before),
      draft.writes};
  edit.apply(changes, commit.change.erases);
  edit.follow_dead_letters(draft.operations.of<messages::MessageChange>());
  if (edit.writes) {
    const messages::OutboxPtr outbox = messages::outbox_of(draft.parts);
    edit.store_closes(outbox, *outboxes_.paused());
    draft.set(edit.registry);
    if (!edit.messages.empty())
      draft.set(messages::Outbox::with(outbox, edit.messages, draft.now, draft.version));
  }
  if (!edit.outputs.empty())
    commit.actions.push_back(std::make_unique<SendOutput>(send_, std::move(edit.outputs)));
  return true;
}

std::string Registries::add_usage(keys::TurnUsage& used, const keys::Operations& operations) const {
  for (const SocketChange& each : operations.of<SocketChange>()) used.bytes += bytes_of(each);
  if (used.bytes <= limits::turn_output_bytes) return {};
  return "send at most " + print_size(limits::turn_output_bytes) + " to sockets";
}

std::shared_ptr<keys::Condition> Registries::after_earlier_closes() const {
  return std::make_shared<AfterEarlierCloses>(outboxes_);
}

}  // namespace ringside::sockets
