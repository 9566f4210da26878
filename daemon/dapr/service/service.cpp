#include "daemon/dapr/service/service.hpp"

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

void Service::scan(const std::function<void(Actors&, keys::Key&)>& visit) {
  keys_.scan(keys::Table::List::resident, [&](keys::Table&, keys::Key& key) {
    if (key.attachment) visit(shards_[keys_.shard_of(key.hash)], key);
  });
}

void Service::on_view(const api::View& view) {
  if (!is_on_) return;
  // Only a new app process makes this node forget its actors. An app that was merely unhealthy keeps them.
  if (const AppConfig* const app = app_of(view); app != nullptr && !app->process.empty()) {
    const std::string former = std::exchange(process_, app->process);
    if (!former.empty() && former != process_) {
      use_all(&Actors::new_process);
      scan(&Actors::forget);
    }
  }

  std::string types;
  for (const api::MemberView& member : view.members) types.append(member.actor_types).append(",");
  if (view.ring == ring_ && types == types_) return;
  types_ = std::move(types);
  ring_ = view.ring;
  if (ring_->servers().empty()) return;
  const Instant now = Clock::now();
  scan([&](Actors& actors, keys::Key& key) {
    if (place_of_actor(view, key.name).member.address != view.address) actors.release(key, now);
  });
}

keys::Place place_of_actor(const api::View& view, std::string_view key) {
  const auto has_its_type = [&view, type = hash_of_type(key)](std::string_view address) {
    const api::MemberView* const member = api::member_at(view, address);
    return member != nullptr && has_type(member->actor_types, type);
  };
  return keys::place(key, ring::fingerprint32(key),
                     {.ring = *view.ring,
                      .self = view.address,
                      .handover_rings = view.holder_rings,
                      .can_host = has_its_type,
                      .has_joined = view.has_joined});
}

std::optional<Document> document_in(const keys::Seen& seen) {
  if (seen.value == nullptr) return Document();
  if (seen.value->type() != document_type) return std::nullopt;
  return decode(seen.value->bytes());
}

keys::Change change_to(const Document& document, const keys::Seen& seen, WallTime now) {
  if (document.empty()) return {.value = keys::ValuePtr(), .over = seen.version};
  const Reminder* const next = document.next_reminder();
  return {.value = keys::Value::make(encode(document), document_type),
          .lifetime = document.lifetime(now),
          .over = seen.version,
          .alarm = next == nullptr ? WallTime{} : next->due()};
}

}  // namespace ringside::dapr
