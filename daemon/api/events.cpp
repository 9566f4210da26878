// Computes events by comparing two views (snapshots of the ring, the members and the app), and maintains the
// event log. Members are shown as gossip describes them. Member events use the same fields as state_json(),
// so that a client can apply them to the state.
#include "daemon/api/events.hpp"

#include <charconv>
#include <functional>

#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/ring/ranges.hpp"

namespace ringside::api {
namespace {

using ringpop::Status;

Json member_event_json(const MemberView& member) {
  return {{"name", member.name},
          {"address", member.address},
          {"status", to_string(shown_status(member))},
          {"app", to_string(member.app)},
          {"incarnation", member.incarnation},
          {"self", member.self},
          {"damped", member.damped},
          {"weight", member.weight},
          {"labels", labels_json(member.labels)}};
}

bool are_shown_alike(const MemberView& a, const MemberView& b) {
  return a.name == b.name && shown_status(a) == shown_status(b) && a.app == b.app &&
         a.incarnation == b.incarnation && a.labels == b.labels && a.weight == b.weight &&
         a.damped == b.damped;
}

EventType member_event_type(const MemberView* before, const MemberView& after) {
  const Status now = shown_status(after);
  if (after.damped && !(before != nullptr && before->damped)) return EventType::member_damped;
  const auto was = [before](Status status) { return before != nullptr && shown_status(*before) == status; };
  if (was(now)) return EventType::member_update;
  switch (now) {
    case Status::alive: return was(Status::suspect) ? EventType::member_update : EventType::member_join;
    case Status::suspect: return EventType::member_suspect;
    case Status::faulty: return EventType::member_faulty;
    case Status::leave: return EventType::member_leaving;
    case Status::tombstone: return was(Status::leave) ? EventType::member_left : EventType::member_reaped;
  }
  return EventType::member_update;
}

// How many of the other members are faulty, and how many are reachable.
struct MemberCounts {
  std::size_t faulty = 0, living = 0;
  // True if most other members are faulty: a partition is more likely than so many simultaneous failures. A
  // single faulty member never counts as a partition, even in a cluster of two.
  [[nodiscard]] bool suggests_partition() const { return faulty >= 2 && faulty > living; }
};
MemberCounts count_members(const View& view) {
  MemberCounts count;
  for (const MemberView& member : view.members) {
    if (member.self) continue;
    const Status status = shown_status(member);
    if (status == Status::faulty) ++count.faulty;
    if (reachable(status)) ++count.living;
  }
  return count;
}

using AddEvent = std::function<void(EventType, Json)>;

// Adds an event for each changed member. Walks both member lists in step: they are sorted by address.
void add_member_events(const View& before, const View& after, const AddEvent& add) {
  // Reports a member that is missing from `after`. Skips a tombstone, whose removal was reported earlier.
  const auto add_removal_event = [&](const MemberView& member) {
    if (shown_status(member) == Status::tombstone) return;
    Json body = member_event_json(member);
    body["before"] = to_string(shown_status(member));
    body["status"] = to_string(Status::tombstone);
    add(shown_status(member) == Status::leave ? EventType::member_left : EventType::member_reaped,
        std::move(body));
  };
  auto old = before.members.begin();
  for (const MemberView& member : after.members) {
    for (; old != before.members.end() && old->address < member.address; ++old) add_removal_event(*old);
    const MemberView* was = old != before.members.end() && old->address == member.address ? &*old++ : nullptr;
    const bool is_reported =
        shown_status(member) != Status::tombstone ||
        (was != nullptr && shown_status(*was) != Status::tombstone);  // report a tombstone once
    if (!is_reported || (was != nullptr && are_shown_alike(*was, member))) continue;
    Json body = member_event_json(member);
    body["before"] = was == nullptr ? Json() : Json(to_string(shown_status(*was)));
    add(member_event_type(was, member), std::move(body));
  }
  for (; old != before.members.end(); ++old) add_removal_event(*old);
}

// Lists the servers that were added, removed or reweighted between two views. The loop relies on both rings'
// servers being sorted by address. A renamed server is listed as removed and added.
Json causes_json(const View& before, const View& after) {
  Json list = Json::array();
  const auto cause = [&](const ring::Server& server, std::string_view what) {
    Json one{{"name", server.name}, {"address", server.address}, {"change", what}};
    if (const MemberView* member = member_at(after, server.address)) {
      one["status"] = to_string(shown_status(*member));
      one["app"] = to_string(member->app);
    }
    list.push_back(std::move(one));
  };
  const auto old = before.ring->servers();
  const auto now = after.ring->servers();
  for (std::size_t i = 0, j = 0; i < old.size() || j < now.size();) {
    const bool is_same_server =
        i < old.size() && j < now.size() && old[i].address == now[j].address && old[i].name == now[j].name;
    if (is_same_server) {
      if (old[i].weight != now[j].weight) cause(now[j], "weight");
      ++i;
      ++j;
    } else if (j == now.size() || (i < old.size() && old[i].address <= now[j].address)) {
      cause(old[i++], "removed");
    } else {
      cause(now[j++], "added");
    }
  }
  return list;
}

Json ring_event_json(const View& before, const View& after) {
  const auto ranges_before = ranges_at(*before.ring, after.address);
  const auto ranges_after = ranges_at(*after.ring, after.address);
  return {{"version", after.ring->version()},
          {"previous", before.ring->version()},
          {"checksum", hex32(after.ring->checksum())},
          {"gained", ranges_json(ring::difference(ranges_after, ranges_before))},
          {"lost", ranges_json(ring::difference(ranges_before, ranges_after))},
          {"cause", causes_json(before, after)}};
}

}  // namespace

std::vector<PendingEvent> events_between(const View& before, const View& after, WallTime now) {
  std::vector<PendingEvent> pending;
  const AddEvent add = [&](EventType type, Json body) {
    body["index"] = after.index;
    body["at"] = rfc3339(now);
    pending.push_back({type, dump(body)});
  };
  add_member_events(before, after, add);
  if (const MemberCounts counts = count_members(after);
      counts.suggests_partition() != count_members(before).suggests_partition())
    add(counts.suggests_partition() ? EventType::partition_detected : EventType::partition_healed,
        {{"faulty", counts.faulty}, {"living", counts.living}});
  const AppState app = after.app.state;
  if (app != before.app.state && app != AppState::none && app != AppState::starting)
    add(app == AppState::up ? EventType::app_up : EventType::app_down, app_state_json(after.app));
  if (before.ring->version() != after.ring->version())
    add(EventType::ring_changed, ring_event_json(before, after));
  if (before.phase != Phase::draining && after.phase == Phase::draining)
    add(EventType::draining, Json::object());
  return pending;
}

bool views_look_the_same(const View& a, const View& b) {
  return a.ring->version() == b.ring->version() && a.members == b.members &&
         a.membership_checksum == b.membership_checksum && a.phase == b.phase &&
         a.phase_reason == b.phase_reason && a.warnings == b.warnings && a.app.state == b.app.state &&
         a.app.since == b.app.since && a.app.reason == b.app.reason && a.app.required == b.app.required &&
         a.app_id == b.app_id && a.app_settings == b.app_settings && a.drain == b.drain;
}

std::shared_ptr<const EventLog> EventLog::with(std::vector<PendingEvent> pending) const {
  auto log = std::make_shared<EventLog>(*this);
  for (PendingEvent& one : pending) {
    log->bytes_ += one.data.size();
    log->kept_.push_back(std::make_shared<const Event>(Event{++log->last_, one.type, std::move(one.data)}));
  }
  std::size_t dropped = 0;
  while (log->kept_.size() - dropped > limits::events_kept ||
         (log->bytes_ > limits::events_kept_bytes && dropped < log->kept_.size()))
    log->bytes_ -= log->kept_[dropped++]->data.size();
  log->kept_.erase(log->kept_.begin(), log->kept_.begin() + static_cast<std::ptrdiff_t>(dropped));
  return log;
}

std::optional<std::span<const EventPtr>> EventLog::after(std::uint64_t number) const noexcept {
  if (number > last_ || last_ - number > kept_.size()) return std::nullopt;
  return std::span(kept_).last(static_cast<std::size_t>(last_ - number));
}

std::string event_id(const View& view, std::uint64_t number) {
  return view.boot_id + "-" + std::to_string(number);
}

std::optional<std::uint64_t> event_number(const View& view, std::string_view id) {
  if (!take_prefix(id, view.boot_id + "-")) return std::nullopt;
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(id.data(), id.data() + id.size(), number);
  if (error != std::errc{} || end != id.data() + id.size()) return std::nullopt;
  return number;
}

std::string state_json(const View& view, std::string_view reason, WallTime now) {
  Json members = Json::array();
  for (const MemberView& member : view.members)
    if (shown_status(member) != Status::tombstone) members.push_back(member_event_json(member));
  const Json ring{{"version", view.ring->version()},
                  {"checksum", hex32(view.ring->checksum())},
                  {"ranges", ranges_json(ranges_at(*view.ring, view.address))}};
  return dump({{"reason", reason},
               {"name", view.name},
               {"phase", phase_name(view.phase)},
               {"ring", ring},
               {"app", app_state_json(view.app)},
               {"members", std::move(members)},
               {"index", view.index},
               {"at", rfc3339(now)}});
}

}  // namespace ringside::api
