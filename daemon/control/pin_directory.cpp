// Keeps each owner informed of which members its keys are pinned to. A pinned key stays on one member while
// it is in use, even if the ring changes. Its owner on the ring records that member, so that requests can be
// routed there.
#include "daemon/control/pin_directory.hpp"

#include "daemon/control/control_plane.hpp"
#include "daemon/control/peer_calls.hpp"
#include "daemon/key_service/key_service.hpp"

namespace ringside::control {
namespace {

using ownership::Announced;

// Whether a round of /held-keys calls has confirmed that all members have this ring. Until then, a member may
// still ask the former owner where a key is pinned.
bool is_ring_agreed(const api::View& view) {
  return std::ranges::all_of(view.awaited.former, [&](const auto& each) { return each.ring == view.ring; });
}

}  // namespace

void PinDirectory::stop() {
  send_timer_.cancel();
  tick_timer_.cancel();
}

void PinDirectory::announce(std::string key, std::function<void(Announced)> done) {
  waiting_.push_back({std::move(key), std::move(done), Clock::now() + limits::announce_time});
  if (!send_timer_.pending()) send_timer_.after({});
}

// The owner is looked up again for each call. A new owner asks this node for its pinned keys anyway, but it
// may have done so before this key was created.
void PinDirectory::send_waiting_announcements() {
  const ring::Snapshot& ring = *plane_.view->ring;
  const Instant now = Clock::now();
  if (!is_ring_agreed(*plane_.view) && !waiting_.empty() && now < waiting_.front().until)
    return send_timer_.after(limits::holders_ask_pause);
  std::map<std::string, std::vector<Announcement>> calls;
  for (Announcement& each : std::exchange(waiting_, {})) {
    const auto id = ring.owner(each.key);
    const std::string& owner = id ? ring.server(*id).address : plane_.self;
    if (owner == plane_.self || now >= each.until)
      each.done(owner == plane_.self ? Announced::known : Announced::unknown);
    else
      (owners_being_called_.contains(owner) || calls[owner].size() == limits::keys_per_call ? waiting_
                                                                                            : calls[owner])
          .push_back(std::move(each));
  }
  for (auto& [owner, announcements] : calls) send_announcements_to(owner, std::move(announcements));
}

void PinDirectory::send_announcements_to(const std::string& owner, std::vector<Announcement> announcements) {
  ownership::HeldAnswer message;
  bool is_urgent = false;
  for (const Announcement& each : announcements) {
    message.keys.push_back(each.key);
    if (each.is_awaited) message.in_use.push_back(each.key);
    is_urgent = is_urgent || Clock::now() >= each.until - limits::announce_time / 2;
  }
  auto call = json_call(net::ringside_service, ownership::learned_keys_endpoint, ownership::to_text(message));
  call.headers.emplace_back(ownership::member_header, plane_.view->name);
  // Time is running out, and an owner that never records the pin would serve the key too.
  if (is_urgent) call.arg2 = "now";
  owners_being_called_.insert(owner);
  plane_.peers->call(
      owner, std::move(call), Clock::now() + limits::announce_call_time,
      [this, owner, announcements = std::move(announcements)](const net::CallResult& result) mutable {
        owners_being_called_.erase(owner);
        if (!result &&
            !result.error().message.starts_with(tchannel::to_string(tchannel::ErrorCode::bad_request))) {
          std::ranges::move(announcements, std::back_inserter(waiting_));
          return send_timer_.after(limits::holders_ask_pause);
        }
        Duration pause{};
        const bool is_understood = result && result->code == 0 && result->arg3.size() == announcements.size();
        for (std::size_t i = 0; i < announcements.size(); ++i) {
          const auto answer = is_understood ? static_cast<Announced>(result->arg3[i]) : Announced::unknown;
          announcements[i].is_awaited = answer == Announced::in_use;
          if (announcements[i].is_awaited) plane_.handover_driver_.await_learned(announcements[i].key, owner);
          if (answer == Announced::later) pause = limits::holders_ask_pause;
          if (answer == Announced::in_use || answer == Announced::later)
            waiting_.push_back(std::move(announcements[i]));
          else
            announcements[i].done(answer);
        }
        send_timer_.after(pause);
      });
}

// Records that the key is pinned to `sender`, even if this node's ring names a different owner, because the
// sender may have seen a ring change first. If the key is in use here, it is recorded only once the sender is
// waiting for its release, because requests are routed to the sender as soon as the pin is recorded.
Announced PinDirectory::record_pin(const std::string& key, std::string_view sender, bool is_awaited,
                                   bool& is_open_here) const {
  keys::KeyService& service = plane_.workers_.key_service();
  const api::MemberView* const member = api::find_member(*plane_.view, sender);
  const auto lives_elsewhere = [&](const keys::Table& table) {
    const std::string former = table.former_owner_of(key);
    const bool is_at_sender = member != nullptr && former == member->address;
    return table.has_client_turn(key) || (!former.empty() && !is_at_sender);
  };
  if (service.with_key(key, lives_elsewhere)) return Announced::taken;
  const bool is_held_here = service.holder(key, ownership::PinUse::visit, Clock::now()).here;
  if (member != nullptr && !is_held_here &&
      plane_.handover_driver_.hand_over_learned(key, member->address, is_awaited))
    return Announced::in_use;

  Announced result{};
  service.use_pin(key, [&](ownership::Pin& pin) {
    const ownership::Holder known = pin.holder(Clock::now());
    const bool is_taken = known.here || (!known.is_hint && known.member != sender &&
                                         api::is_serving_holder(*plane_.view, known.member));
    const bool is_full = service.is_full() && (known.is_hint || known.member != sender);
    result = is_taken ? Announced::taken : is_full ? Announced::full : Announced::known;
    if (result == Announced::known) pin.record(sender, Clock::now());
    is_open_here = is_open_here || pin.is_open();
  });
  return result;
}

void PinDirectory::receive(const net::IncomingCall& call) const {
  const auto message = ownership::read_held_answer(call.request.arg3);
  const std::string_view sender = tchannel::find(call.request.headers, ownership::member_header);
  const bool announces = call.request.arg1 == ownership::learned_keys_endpoint;
  if (!message || (announces && sender.empty()) || std::ranges::any_of(message->keys, &std::string::empty))
    return reject(call.responder, "ringside.bad-request", "no keys, or no member");
  if (announces && plane_.view->has_turns && !is_ring_agreed(*plane_.view) && call.request.arg2 != "now")
    return call.responder.answer(0, std::string(message->keys.size(), static_cast<char>(Announced::later)));
  keys::KeyService& service = plane_.workers_.key_service();
  const Instant now = Clock::now();
  std::string answer;
  bool is_open_here = false;
  for (const std::string& key : message->keys) {
    if (announces)
      answer += static_cast<char>(
          record_pin(key, sender, std::ranges::count(message->in_use, key) > 0, is_open_here));
    else if (const ownership::Holder held = service.holder(key, ownership::PinUse::visit, now); held.here)
      answer += held.is_provisional ? 'p' : 'y';
    else
      answer += service.is_in_use(key) ? 'p' : 'n';
  }
  // Closes the streams of keys that are now pinned to another member.
  if (is_open_here) plane_.workers_.give_up_keys({});
  call.responder.answer(0, std::move(answer));
}

void PinDirectory::tick() {
  tick_timer_.after(std::chrono::seconds(1));
  keys::KeyService& service = plane_.workers_.key_service();
  service.loads.count_sessions(static_cast<std::uint32_t>(plane_.all_metrics.sessions.count(Clock::now())));
  service.loads.with(
      [this](ownership::Loads& loads, ownership::Load) { loads.keep_only(*plane_.view->ring); });
  if (!service.has_pins()) return;
  ownership::Pins::ByMember unchecked;
  service.in_shards(keys::all_shards,
                    [&](keys::Table& table, std::size_t) { table.pins().take_unchecked(unchecked); });
  for (auto& [member, names] : unchecked)
    for (auto rest = std::span(names); !rest.empty();) {
      const auto batch = rest.first(std::min(rest.size(), limits::keys_per_call));
      verify_pins(member, {batch.begin(), batch.end()});
      rest = rest.subspan(batch.size());
    }
}

// Asks `member` whether these keys are still pinned to it. If the call fails, the directory entries remain
// until their next check.
void PinDirectory::verify_pins(const std::string& member, std::vector<std::string> names) const {
  const Instant asked_at = Clock::now();
  const auto apply = [&service = plane_.workers_.key_service(), member, names,
                      asked_at](std::string_view answer) {
    for (std::size_t i = 0; i < names.size() && answer.size() == names.size(); ++i)
      service.use_pin(names[i], [&](ownership::Pin& pin) {
        if (answer[i] == 'n') pin.forget(member, asked_at);
        if (answer[i] == 'y') pin.confirm(member, asked_at);
      });
  };
  if (!api::is_serving_holder(*plane_.view, member)) return apply(std::string(names.size(), 'n'));
  plane_.peers->call(api::find_member(*plane_.view, member)->address,
                     json_call(net::ringside_service, ownership::still_held_endpoint,
                               ownership::to_text(ownership::HeldAnswer{0, std::move(names)})),
                     asked_at + limits::holders_ask_time, [apply](const net::CallResult& result) {
                       if (result && result->code == 0) apply(result->arg3);
                     });
}

}  // namespace ringside::control
