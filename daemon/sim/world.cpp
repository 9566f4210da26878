// Simulates a whole cluster in one process, on a virtual clock. The trace hash is a running hash of all
// events, which shows whether two runs were identical. A frozen host is one whose process is paused.
#include "daemon/sim/world.hpp"

#include <algorithm>
#include <cassert>

#include "daemon/swim/member.hpp"

namespace ringside::sim {
namespace {

constexpr WallTime wall_clock_start{std::chrono::sys_days{std::chrono::year(2026) / 1 / 1}};

// The kinds of events that are mixed into the trace hash.
enum class Step : std::uint8_t { start, kill, send, arrive, reply, complete, wake, notice, app };

// --- Conversion of messages and notices to integers for the trace hash, and to readable trace lines.

template <class... Fs>
struct Overloaded : Fs... {
  using Fs::operator()...;
};
template <class... Fs>
Overloaded(Fs...) -> Overloaded<Fs...>;

std::uint64_t pack(std::uint32_t checksum, std::size_t records) {
  return (std::uint64_t{checksum} << 32) | static_cast<std::uint32_t>(records);
}

std::string with_change_count(const char* what, std::size_t records) {
  return std::string(what) + " with " + std::to_string(records) + " changes";
}

std::string status_text(std::optional<ringpop::Status> status) {
  return status ? std::string(to_string(*status)) : "unknown";
}

// Condenses a request for the trace hash. Its record count and checksum reveal differences in node state.
std::uint64_t fingerprint(const ringpop::Request& request) {
  return std::visit(
      Overloaded{
          [](const ringpop::Join& join) { return static_cast<std::uint64_t>(join.incarnation); },
          [](const ringpop::Ping& ping) { return pack(ping.checksum, ping.changes.size()); },
          [](const ringpop::PingReq& ping_req) { return pack(ping_req.checksum, ping_req.changes.size()); }},
      request);
}

std::uint64_t fingerprint(const ringpop::Response& response) {
  return std::visit(
      Overloaded{[](const ringpop::JoinResponse& join) {
                   return pack(join.membership_checksum, join.membership.size());
                 },
                 [](const ringpop::PingResponse& ping) { return pack(ping.checksum, ping.changes.size()); },
                 [](const ringpop::PingReqResponse& ping_req) {
                   return pack(ping_req.ping_status + 2U * ping_req.refused, ping_req.changes.size());
                 },
                 [](const ringpop::Rejection& rejection) { return std::uint64_t{rejection.type.size()}; }},
      response);
}

std::string describe(const ringpop::Request& request) {
  return std::visit(
      Overloaded{[](const ringpop::Join&) { return std::string("join"); },
                 [](const ringpop::Ping& ping) { return with_change_count("ping", ping.changes.size()); },
                 [](const ringpop::PingReq& ping_req) {
                   return with_change_count("ping-req", ping_req.changes.size()) + " for " + ping_req.target;
                 }},
      request);
}

std::string describe(const ringpop::Response& response) {
  return std::visit(
      Overloaded{[](const ringpop::JoinResponse& join) {
                   return with_change_count("join answer", join.membership.size());
                 },
                 [](const ringpop::PingResponse& ping) {
                   return with_change_count("ping answer", ping.changes.size());
                 },
                 [](const ringpop::PingReqResponse& ping_req) {
                   return with_change_count("ping-req answer", ping_req.changes.size()) +
                          (ping_req.ping_status ? ", reached "
                           : ping_req.refused   ? ", was refused by "
                                                : ", did not reach ") +
                          ping_req.target;
                 },
                 [](const ringpop::Rejection& rejection) { return "refusal " + rejection.type; }},
      response);
}

std::string describe(const swim::Notice& notice) {
  return std::visit(
      Overloaded{
          [](const swim::MemberChanged& m) {
            return m.address + " " + status_text(m.before) + " -> " + status_text(m.after) + " at " +
                   std::to_string(m.incarnation) + ", says " + m.source;
          },
          [](const swim::RingInputChanged&) { return std::string("ring changed"); },
          [](const swim::JoinRound& round) {
            return "join round: asked " + std::to_string(round.asked) + ", joined " +
                   std::to_string(round.joined) + (round.last_error.empty() ? "" : ", " + round.last_error);
          },
          [](const swim::JoinComplete& join) { return "joined through " + std::to_string(join.joined); },
          [](const swim::ProbeFailed& probe) { return "no answer from " + probe.target; },
          [](const swim::ProbeInconclusive& probe) { return "nobody can say anything of " + probe.target; },
          [](const swim::DeathProved& death) {
            return "proved the death of " + death.address + " at " + std::to_string(death.incarnation) +
                   " with " + std::to_string(death.witnesses) + " witnesses";
          },
          [](const swim::Refuted& refuted) { return "refuted with " + std::to_string(refuted.incarnation); },
          [](const swim::FullSync& sync) {
            return (sync.reverse ? "full sync from " : "full sync to ") + sync.peer + " of " +
                   std::to_string(sync.members);
          },
          [](const swim::Damped& damped) {
            return "damps itself at " + std::to_string(damped.score) + " points for " +
                   std::to_string(damped.millis) + " ms";
          },
          [](const swim::DampingEnded&) { return std::string("is damped no longer"); },
          [](const swim::NameConflict& conflict) {
            return "name " + conflict.name + " is also used by " + conflict.other_address;
          },
          [](const swim::ReachabilityChecked& check) {
            return check.address + (check.reachable ? " is reached by " : " is not reached by ") +
                   check.helper;
          },
          [](const swim::MemberUnreachable& member) {
            return member.address + " says that nobody reaches it";
          },
          [](const swim::HealDue&) { return std::string("looks for lost partitions"); },
          [](const swim::HealEnded& heal) {
            return "heal: reached " + std::to_string(heal.reached) + ", failed " +
                   std::to_string(heal.failed) + (heal.last_error.empty() ? "" : ", " + heal.last_error);
          },
          [](const swim::OtherDialect& dialect) {
            return dialect.peer + " speaks " + (dialect.peer_is_go ? "go" : "node") + " checksums";
          },
          [](const swim::ProcessPaused& overslept) {
            return "overslept by " + std::to_string(overslept.millis) + " ms";
          },
          [](const swim::ChangesRefused& refused) {
            return "refused changes: " + std::to_string(refused.above_cap) + " above the cap, " +
                   std::to_string(refused.ahead_of_time) + " ahead of time, " +
                   std::to_string(refused.bad_address) + " with a bad address, " +
                   std::to_string(refused.too_many_new) + " new ones too many";
          }},
      notice);
}

}  // namespace

std::string numbered_address(std::size_t number) {
  return "10.0." + std::to_string(number / 250) + "." + std::to_string(number % 250 + 1) + ":7601";
}

std::vector<std::string> first_addresses(std::size_t count) {
  std::vector<std::string> addresses;
  for (std::size_t i = 0; i < count; ++i) addresses.push_back(numbered_address(i));
  return addresses;
}

void World::add_to_trace_hash(auto... words) {
  for (const std::uint64_t word : {static_cast<std::uint64_t>(words)...}) {  // splitmix64's mixing step
    std::uint64_t z = (trace_hash_ ^ word) + 0x9e3779b97f4a7c15U;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9U;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebU;
    trace_hash_ = z ^ (z >> 31);
  }
}

HostId World::add(std::string address, swim::Config config) {
  const HostId id{static_cast<std::uint32_t>(hosts_.size())};
  hosts_.emplace_back().config = std::move(config);
  renumber(id, std::move(address));
  return id;
}

void World::start(HostId id, std::vector<std::string> seeds) {
  Host& h = host(id);
  assert(!h.node);
  add_to_trace_hash(Step::start, id.value, ticks());
  ++h.life;
  h.is_powered_off = false;
  h.wake_at = never;
  h.node = std::make_unique<swim::Node>(h.address, h.config, rng_.fork(), now_at(id));
  h.seeds = std::move(seeds);
  if (on_start) on_start(id);
  h.node->join(now_at(id), h.seeds, outbox_);
  carry_out_outbox(id);
}

void World::kill(HostId id) {
  const auto unanswered_requests = std::exchange(host(id).unanswered_requests, {});
  power_off(id);
  host(id).is_powered_off = false;
  for (const auto& [reply_id, caller] : unanswered_requests)
    answer_later(id, caller, make_error_code(Errc::connection_lost));
  for (const HostId other : running()) break_connection(id, other);
}

void World::power_off(HostId id) {
  Host& h = host(id);
  assert(h.node);
  add_to_trace_hash(Step::kill, id.value, ticks());
  h.is_powered_off = true;
  h.node.reset();
  h.open.clear();
  h.unanswered_requests.clear();
}

void World::break_connection(HostId from, HostId at) {
  transmit(from, at, [this, at, address = host(from).address] {
    if (!is_running(at)) return;
    host(at).node->connection_lost(now_at(at), address, outbox_);
    carry_out_outbox(at);
  });
}

void World::renumber(HostId id, std::string address) {
  hosts_by_address_[address] = id;
  host(id).address = std::move(address);
}

void World::notice_address(HostId id) {
  Host& h = host(id);
  if (!h.node || h.node->self() == h.address) return;
  h.node->move(now_at(id), h.address, outbox_);
  carry_out_outbox(id);
}

void World::leave(HostId id) {
  host(id).node->leave(now_at(id), outbox_);
  carry_out_outbox(id);
}

void World::say_goodbye(HostId id) {
  host(id).node->say_goodbye(now_at(id), CommandId{}, outbox_);
  carry_out_outbox(id);
}

void World::set_app(HostId id, swim::App app) {
  add_to_trace_hash(Step::app, id.value, app, ticks());
  host(id).node->set_app(now_at(id), app, outbox_);
  carry_out_outbox(id);
}

void World::cut(std::span<const HostId> some, std::span<const HostId> others) {
  for (const HostId a : some)
    for (const HostId b : others) {
      network_.cut(a, b);
      network_.cut(b, a);
    }
}

void World::run_for(Duration time) {
  const Instant end = now_ + time;
  while (queue_.next() <= end) {
    assert(queue_.next() >= now_);
    now_ = queue_.next();
    ++events_;
    queue_.pop()();
  }
  now_ = end;
}

bool World::run_until(const std::function<bool()>& condition, Duration limit, Duration step) {
  const Instant end = now_ + limit;
  while (!condition()) {
    if (now_ >= end) return false;
    run_for(std::min(step, end - now_));
  }
  return true;
}

Now World::now_at(HostId id) const {
  const auto since_start = std::chrono::duration_cast<Millis>(now_ - Instant{});
  return {now_, wall_clock_start + since_start + host(id).clock_offset};
}

void World::when_awake(HostId id, EventQueue::Action action) {
  Host& h = host(id);
  if (h.frozen_until > now_) {  // retry after the freeze, because the host may have been frozen again by then
    queue_.plan(h.frozen_until,
                [this, id, action = std::move(action)]() mutable { when_awake(id, std::move(action)); });
    return;
  }
  if (h.time_per_event > Duration{}) h.frozen_until = now_ + h.time_per_event;
  action();
}

void World::carry_out_outbox(HostId id) {
  swim::Outbox out = std::exchange(outbox_, {});
  bool heal_due = false;
  for (const swim::Notice& notice : out.notices) {
    add_to_trace_hash(Step::notice, id.value, notice.index());
    if (trace_line) write_trace_line(id, "!! " + describe(notice));
    if (on_notice) on_notice(id, notice);
    heal_due = heal_due || std::holds_alternative<swim::HealDue>(notice);
  }
  if (on_measure)
    for (const swim::Measure& measure : out.measures) on_measure(id, measure);
  for (swim::Send& message : out.sends) send(id, std::move(message));
  for (swim::Reply& message : out.replies) reply(id, std::move(message));
  if (!heal_due) return plan_wake(id);
  host(id).node->heal(now_at(id), std::nullopt, host(id).seeds, outbox_);
  carry_out_outbox(id);
}

void World::send(HostId from, swim::Send message) {
  Host& h = host(from);
  const Caller caller{from, h.life, message.call};
  h.open.insert(message.call);
  add_to_trace_hash(Step::send, ticks(), from.value, message.body.index(), fingerprint(message.body));
  if (on_send) on_send(from, message);
  if (trace_line) write_trace_line(from, "-> " + message.to + " " + describe(message.body));
  queue_.plan(message.deadline, [this, caller] {
    when_awake(caller.host, [this, caller] { complete_call(caller, make_error_code(Errc::timed_out)); });
  });

  const auto place = hosts_by_address_.find(message.to);
  if (place == hosts_by_address_.end())  // unknown address: the connection is refused
    return answer_later(from, caller, make_error_code(Errc::refused));
  const HostId to = place->second;
  if (network_.refuses(from, to)) return answer_later(to, caller, make_error_code(Errc::refused));
  if (network_.breaks()) {
    answer_later(to, caller, make_error_code(Errc::connection_lost));
    return break_connection(to, from);
  }
  auto arrival = [this, caller, to, message = std::move(message)] { deliver_request(caller, to, message); };
  if (network_.doubles()) transmit(from, to, arrival);
  transmit(from, to, std::move(arrival));
}

void World::transmit(HostId from, HostId to, EventQueue::Action arrival) {
  const auto delay = network_.pass(from, to);
  if (!delay) return;
  queue_.plan(
      std::max(now_, host(from).stalled_until) + *delay,
      [this, to, arrival = std::move(arrival)]() mutable { deliver_when_ready(to, std::move(arrival)); });
}

void World::deliver_when_ready(HostId to, EventQueue::Action arrival) {
  const Host& h = host(to);
  const bool stalled = h.stalled_until > now_;
  if (!stalled && h.frozen_until <= now_) return when_awake(to, std::move(arrival));
  // The message arrives 1 us after a freeze ends, so that overdue timers fire before the node can read it.
  queue_.plan(
      stalled ? h.stalled_until : h.frozen_until + std::chrono::microseconds(1),
      [this, to, arrival = std::move(arrival)]() mutable { deliver_when_ready(to, std::move(arrival)); });
}

void World::deliver_request(Caller caller, HostId at, const swim::Send& message) {
  Host& h = host(at);
  if (h.is_powered_off && h.address == message.to) return;
  if (!h.node || h.address != message.to) return answer_later(at, caller, make_error_code(Errc::refused));
  add_to_trace_hash(Step::arrive, ticks(), at.value, caller.host.value);
  const ReplyId id{++h.last_reply};
  h.unanswered_requests.emplace(id, caller);
  h.node->on_request(now_at(at), id, message.body, outbox_);
  carry_out_outbox(at);
}

void World::reply(HostId from, swim::Reply message) {
  Host& h = host(from);
  const auto item = h.unanswered_requests.extract(message.to);
  if (item.empty()) return contract_violations_.push_back(h.address + " answered a request twice");
  if (on_reply) on_reply(from, message);
  add_to_trace_hash(Step::reply, ticks(), from.value, message.body.index(), fingerprint(message.body));
  if (trace_line)
    write_trace_line(from, "=> " + host(item.mapped().host).address + " " + describe(message.body));
  answer_later(from, item.mapped(), std::move(message.body));
}

void World::answer_later(HostId from, Caller caller, Result<ringpop::Response> answer) {
  transmit(from, caller.host, [this, caller, answer = std::move(answer)]() mutable {
    complete_call(caller, std::move(answer));
  });
}

void World::complete_call(Caller caller, Result<ringpop::Response> answer) {
  Host& h = host(caller.host);
  if (!h.node || h.life != caller.life || h.open.erase(caller.call) == 0) return;
  add_to_trace_hash(Step::complete, ticks(), caller.host.value, caller.call.value, answer.has_value());
  h.node->on_response(now_at(caller.host), caller.call, std::move(answer), outbox_);
  carry_out_outbox(caller.host);
}

void World::plan_wake(HostId id) {
  Host& h = host(id);
  // The node's deadline may be in the past, because a confirmed suspicion gets a shorter timeout.
  const Instant deadline = std::max(now_, h.node->next_deadline());
  if (deadline >= h.wake_at) return;  // an earlier wake-up is planned, and it will plan the next one
  h.wake_at = deadline;
  queue_.plan(deadline,
              [this, id, deadline] { when_awake(id, [this, id, deadline] { wake(id, deadline); }); });
}

void World::wake(HostId id, Instant planned) {
  Host& h = host(id);
  if (!h.node || h.wake_at != planned) return;
  h.wake_at = never;
  if (h.node->next_deadline() <= now_) {
    add_to_trace_hash(Step::wake, ticks(), id.value);
    h.node->on_deadline(now_at(id), outbox_);
    if (h.node->next_deadline() <= now_) {
      contract_violations_.push_back(h.address + " has a deadline that is over, after on_deadline");
      kill(id);  // otherwise the node would be woken in an endless loop
      outbox_.clear();
      return;
    }
  }
  carry_out_outbox(id);
}

void World::write_trace_line(HostId id, const std::string& text) const {
  const auto micros = std::chrono::duration_cast<std::chrono::microseconds>(elapsed()).count();
  trace_line(std::to_string(micros) + "us " + host(id).address + " " + text);
}

std::vector<HostId> World::running() const {
  std::vector<HostId> ids;
  for (std::uint32_t i = 0; i < hosts_.size(); ++i)
    if (hosts_[i].node) ids.push_back(HostId{i});
  return ids;
}

std::optional<HostId> World::running_at(const std::string& address) const {
  const auto place = hosts_by_address_.find(address);
  const bool runs =
      place != hosts_by_address_.end() && is_running(place->second) && host(place->second).address == address;
  return runs ? std::optional(place->second) : std::nullopt;
}

bool World::converged() const {
  const auto ids = running();
  if (ids.empty()) return false;
  const std::uint32_t checksum = node(ids.front()).checksum();
  for (const HostId id : ids)
    if (node(id).checksum() != checksum || node(id).unverified_count() > 0) return false;

  std::set<std::string> members;
  for (const swim::MemberRow& row : node(ids.front()).members())
    if (reachable(row.status)) members.insert(row.address);
  return members.size() == ids.size() &&
         std::ranges::all_of(ids, [&](HostId id) { return members.contains(address(id)); });
}

}  // namespace ringside::sim
