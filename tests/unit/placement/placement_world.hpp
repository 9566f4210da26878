// A cluster in virtual time that exercises the placement of keys (daemon/decisions/0067, 0092). keys::place(),
// keys::Table, forward::Routing and the ring are the real ones. The shells around them are modelled; each section
// of placement_world.cpp names its original.
//
// The seed determines 2 to 5 members, their joins, drains and kills, and when each member learns of them. It also
// determines the requests of a route with `stay`, visits, calls of /v1/state, actor calls, alarms, reminders and
// lookups. The cluster has a store, which never fails here (tests/unit/keys/world.hpp), and no partitions.
//
// Options::has_offers adds grants, requests that arrive together, `stay: 0s`, a learned key, the check of the
// directory's entries, requests that the app refuses, and connections that break. Only actors are looked up then.
//
// Terms:
// - A key *runs* at a member while its app has a request for the key, and when /v1/state changes it there.
// - A key *stays* at a member from the start of a request with `stay` in its app, until its idle time after the
//   end of the last accepted one, and during visits that began in that time. A learned key stays from the moment at which
//   a client knows it. The stay also ends with the member's process,
//   or when the member is told that its claim has lost. The simulator records this itself, without keys::Stay.
// - The members *agree* while each one knows the true status of all (so they have the same ring), no round of
//   /held-keys is open or planned, and no /lost-keys is in flight. A round is open while it finds keys in use.
//
// Invariants:
// 1. While the members agree, no key begins to run at one member while it runs at another. A request of a claim
//    that has lost does not count, nor does a visit that began away from the key's stay while 2 was suspended.
// 2. While a key stays at a member, it begins to run at no other, even if the members do not agree. This is
//    suspended only from a round that timed out on a living member until the next agreement. Only a kill that the
//    members detect at different times causes such a round; a join or a drain never does. Otherwise a stay loses
//    to a claim only if it began during the round that brought the claim, which is outdated by then.
// 3. A request that begins and ends within one agreement is served, if its connection does not break and it is no
//    call of an actor without a host. An actor runs in an app that has its type.
// 4. Within one agreement, a lookup at the key's owner names the owner, the actor's host, or a holder that the owner
//    has heard of and that has not refused it a request since. The next request runs at the named member, or at
//    the owner if the named holder's stay has ended.
// 5. No alarm or reminder is early, or 30 seconds late within one agreement. In the end all are delivered, unless
//    no member has the actor's type. Every request has ended, the members agree, and the directory is empty.
// 6. No member holds a key whose app has only refused requests for it, once these have ended. The owner
//    does not count such a grant as confirmed.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ringside::placement_world {

// A sample of runs has to reach all of these.
enum class Situation : std::uint8_t {
  join,
  drain,
  kill,
  holder_killed,
  runs_at_holder,
  runs_at_draining_holder,
  visit_at_holder,
  state_call_at_holder,
  alarm_at_holder,
  alarm_at_owner,
  holder_asked_for_alarm,
  stay_kept_by_open_request,
  holder_learned,
  holder_refuses,
  handover_awaited,
  key_in_use_elsewhere,
  turn_awaited,
  moved_while_queued,
  round_timed_out,
  claim_lost,
  overlap_without_agreement,
  actor_at_host,
  actor_without_host,
  reminder_at_owner,
  reminder_at_host,
  lookup_of_owner,
  lookup_of_holder,
  lookup_of_host,
  lookup_of_former_holder,
  host_awaits_handover,
  last_host_gone_during_call,
  outdated_claim_wins,
  grant_accepted,
  grant_followed,
  grant_refused,
  grant_of_other_ring,
  grant_unanswered,
  entry_checked,
  grant_confirmed,
  refusal_ends_stay,
  refusal_within_stay,
  learned_key_found,
  count_
};
inline constexpr std::array<std::string_view, static_cast<std::size_t>(Situation::count_)> situation_names{
    "join",
    "drain",
    "kill",
    "holder killed",
    "runs at holder",
    "runs at draining holder",
    "visit at holder",
    "state call at holder",
    "alarm at holder",
    "alarm at owner",
    "holder asked for alarm",
    "stay kept by open request",
    "holder learned",
    "holder refuses",
    "handover awaited",
    "key in use elsewhere",
    "turn awaited",
    "moved while queued",
    "round timed out",
    "claim lost",
    "overlap without agreement",
    "actor at host",
    "actor without host",
    "reminder at owner",
    "reminder at host",
    "lookup of owner",
    "lookup of holder",
    "lookup of host",
    "lookup of former holder",
    "host awaits handover",
    "last host gone during call",
    "outdated claim wins",
    "grant accepted",
    "grant followed",
    "grant refused",
    "grant of other ring",
    "grant unanswered",
    "entry checked",
    "grant confirmed",
    "refusal ends stay",
    "refusal within stay",
    "learned key found"};

struct Options {
  bool has_offers = false;
  bool is_traced = false;
};

struct Played {
  std::string violation;           // the first one, which ends the run; empty: a good run
  std::vector<std::string> trace;  // a line for each event, with Options::is_traced
  std::array<std::uint64_t, situation_names.size()> situations{};
};

[[nodiscard]] Played play(std::uint64_t seed, const Options& = {});

}  // namespace ringside::placement_world
