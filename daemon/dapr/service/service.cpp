// Decides which member hosts each Dapr actor, and stores an actor's reminders as delayed messages to itself
// in its outbox (the key's list of unsent messages). A view is a snapshot of the cluster and the app.
#include "daemon/dapr/service/service.hpp"

#include <map>

#include "daemon/base/text.hpp"
#include "daemon/dapr/service/sidecar.hpp"

namespace ringside::dapr {

Service::Service(keys::KeyService& keys, bool is_on) : keys_(keys), is_on_(is_on) {
  if (is_on)
    keys.in_shards(keys::all_shards, [this](keys::Table& table, std::size_t) {
      shards_.emplace_back(table, totals_, Actors::Limits{.tables = keys_.shards()});
    });
}

std::unique_ptr<Adapter> Service::make_adapter(Context& context, bool is_first) {
  return std::make_unique<Sidecar>(*this, context, is_first);
}

void Service::scan_actors(const std::function<void(Actors&, keys::Key&)>& visit) {
  keys_.scan(keys::Table::List::resident, [&](keys::Table&, keys::Key& key) {
    if (Actors::has_record(key)) visit(shards_[keys_.shard_of(key.hash)], key);
  });
}

void Service::on_view(const api::View& view) {
  if (!is_on_) return;
  // This node forgets its actors only if the app's process has changed. An app that was merely unhealthy
  // still has its actor instances.
  if (const AppConfig* const app = app_of(view); app != nullptr && !app->process.empty()) {
    const std::string former = std::exchange(process_, app->process);
    if (!former.empty() && former != process_) {
      use_all(&Actors::new_process);
      scan_actors(&Actors::forget);
    }
  }

  std::string types;
  for (const api::MemberView& member : view.members) types.append(member.actor_types).append(",");
  const bool is_up = view.app.state != api::AppState::down;
  if (std::exchange(was_up_, is_up) == is_up && view.ring == ring_ && types == types_) return;
  types_ = std::move(types);
  ring_ = view.ring;
  if (ring_->servers().empty()) return;
  const Instant now = Clock::now();
  scan_actors([&](Actors& actors, keys::Key& key) {
    if (place_of_actor(view, key.name).member.address == view.address) return;
    if (!is_up) actors.abandon(key);
    actors.release(key, now);
  });
}

ownership::Place place_of_actor(const api::View& view, std::string_view key) {
  const auto has_its_type = [&view, type = hash_of_type(key)](std::string_view address,
                                                              const ownership::Layout* former) {
    if (former != nullptr)
      return has_type(former->actor_types[former->ring->find_address(address)->value], type);
    const api::MemberView* const member = api::member_at(view, address);
    return member != nullptr && has_type(member->actor_types, type);
  };
  return ownership::place(key, ring::fingerprint32(key),
                          {.ring = *view.ring,
                           .self = view.address,
                           .awaited = &view.awaited,
                           .can_host = has_its_type,
                           .has_joined = view.has_joined});
}

bool has_type_of(const api::View& view, std::string_view key) {
  const api::MemberView* const self = api::member_at(view, view.address);
  return self != nullptr && has_type(self->actor_types, hash_of_type(key));
}

// --- reminders as messages

namespace {

constexpr std::string_view reminder_prefix = "reminder:";
// The due time in an actor's document for a reminder whose details are in the outbox.
constexpr WallTime in_outbox_placeholder{Millis(253'402'300'799'999)};  // the end of the year 9999

// Returns the messages in the outbox that are reminders, keyed by reminder name.
std::map<std::string_view, messages::MessagePtr> reminders_in(const messages::OutboxPtr& outbox) {
  std::map<std::string_view, messages::MessagePtr> found;
  for (const messages::MessagePtr& message : messages::messages_of(outbox))
    if (std::string_view name = message->name; take_prefix(name, reminder_prefix)) found[name] = message;
  return found;
}

}  // namespace

std::optional<Reminder> reminder_in(const messages::Message& message) {
  auto holder =
      message.body && message.body->type() == document_type ? decode(message.body->bytes()) : std::nullopt;
  return holder && !holder->reminders.empty() ? std::optional(std::move(holder->reminders.front()))
                                              : std::nullopt;
}

std::optional<Document> document_in(const keys::StateSnapshot& snapshot) {
  if (snapshot.value == nullptr) return Document();
  auto document = snapshot.value->type() == document_type ? decode(snapshot.value->bytes()) : std::nullopt;
  if (!document) return std::nullopt;
  const auto messages = reminders_in(messages::outbox_of(snapshot.parts));
  for (Reminder& each : document->reminders)
    if (const auto found = messages.find(each.name);
        found != messages.end() && each.schedule.due == in_outbox_placeholder)
      each = reminder_in(*found->second).value_or(each);
  std::erase_if(document->reminders,
                [](const Reminder& each) { return each.schedule.due == in_outbox_placeholder; });
  return document;
}

keys::Change change_to(Document document, const std::string& key, const keys::StateSnapshot& snapshot,
                       WallTime now, Rng& rng) {
  keys::Change change{.value = keys::ValuePtr(), .is_conditional = true, .alarm = WallTime{}};
  auto former = reminders_in(messages::outbox_of(snapshot.parts));
  for (Reminder& each : document.reminders) {
    const auto body = keys::Value::make(encode({.state = {}, .reminders = {each}}), document_type);
    if (const auto had = former.extract(each.name); !had || *had.mapped()->body != *body)
      change.operations.add(messages::MessageChange{
          .message = messages::Message{.id = keys::delivery_id(each.due(), key, rng),
                                       .receiver = key,
                                       .name = std::string(reminder_prefix) + each.name,
                                       .queue = std::string(messages::reminder_queue),
                                       .body = body,
                                       .due = each.due(),
                                       .failures = each.failures}});
    each = {.name = each.name, .schedule = {.due = in_outbox_placeholder}};
  }
  for (const auto& [name, message] : former) change.operations.add(messages::MessageChange{message->id});
  if (document.empty()) return change;
  change.value = keys::Value::make(encode(document), document_type);
  change.lifetime = document.lifetime(now);
  return change;
}

}  // namespace ringside::dapr
