// Cluster-wide admin commands: evict members, heal partitions, query every member.
#include <algorithm>
#include <utility>

#include "daemon/api/answers.hpp"
#include "daemon/api/report.hpp"
#include "daemon/api/ringpop/ringpop_admin.hpp"
#include "daemon/control/ask_each.hpp"
#include "daemon/control/control_plane_state.hpp"
#include "daemon/obs/log.hpp"
#include "proto/ringpop/codec.hpp"

namespace ringside::control {
namespace {

using api::Code;

// Members that have left or are faulty cannot be asked.
bool can_be_asked(const api::MemberView& member) {
  return !member.self && (reachable(member.status) || api::shown_status(member) == ringpop::Status::alive);
}

// Why swim::Node::heal() did not begin.
api::Response heal_refused(const std::string& error) {
  return api::render({.code = Code::conflict, .detail = error});
}

// The first member is this node. `take` receives the response body of each other member.
template <class Member>
void ask_members(net::TchannelPeers& peers, std::shared_ptr<std::vector<Member>> members,
                 const tchannel::CallRequest& question, void (*take)(Member&, const std::string& body),
                 std::function<void()> done) {
  const auto ask = [&peers, members, question, take](std::size_t index, std::function<void()> answered) {
    Member& member = (*members)[index + 1];
    peers.call(member.address, question, Clock::now() + limits::member_ask_time,
               [members, &member, take, answered = std::move(answered)](const net::CallResult& result) {
                 if (result) take(member, result->arg3);
                 answered();
               });
  };
  ask_each(members->size() - 1, limits::member_asks, ask, std::move(done));
}

}  // namespace

api::Response ControlPlane::State::evict(const std::string& member) {
  obs::log(obs::Level::info, "evicting", {{"member", member}});
  step([&](swim::Node& core, Now time, swim::Outbox& out) { core.evict(time, member, out); });
  return api::evicted_answer(member);
}

std::size_t ControlPlane::State::forget_faulty() {
  std::size_t members = 0;
  step([&](swim::Node& core, Now time, swim::Outbox& out) { members = core.reap(time, out); });
  obs::log(obs::Level::info, "reaped", {{"members", std::uint64_t{members}}});
  return members;
}

api::Response ControlPlane::State::reap() {
  return api::reaped_answer(forget_faulty());
}

void ControlPlane::State::heal_with_seeds(TaskDone done) {
  seeds->ask(
      [this, done = std::move(done)](const std::vector<std::string>& hosts) { heal_with(hosts, done); });
}

void ControlPlane::State::heal_with(const std::vector<std::string>& hosts, TaskDone done) {
  step([&](swim::Node& core, Now time, swim::Outbox& out) {
    core.heal(time, done ? std::optional(ticket(std::move(done))) : std::nullopt, hosts, out);
  });
}

void ControlPlane::State::heal(api::Reply reply) {
  heal_with_seeds([reply = std::move(reply)](const swim::Done& done) {
    reply(done.error.empty() ? api::healed_answer(done.targets) : heal_refused(done.error));
  });
}

void ControlPlane::State::join(const std::vector<std::string>& peers_to_join, api::Reply reply) {
  if (std::exchange(resolving_peers, true))
    return reply(api::render({.code = Code::overloaded, .detail = "another join is under way on this node"}));
  peer_resolver->resolve(peers_to_join, [this, reply = std::move(reply)](const net::Resolved& resolved) {
    resolving_peers = false;
    join_found(resolved, reply);
  });
}

// Joining members of another cluster is the same as healing a partition with the seeds.
void ControlPlane::State::join_found(const net::Resolved& resolved, const api::Reply& reply) {
  heal_with(resolved.addresses, [this, resolved, reply](const swim::Done& done) {
    if (!done.error.empty()) return reply(heal_refused(done.error));
    publish();
    std::vector<api::JoinedPeer> joined;
    for (const std::string& address : resolved.addresses) {
      const auto* member = api::member_at(*view, address);
      const bool known = member != nullptr && (member->status == ringpop::Status::alive ||
                                               api::shown_status(*member) == ringpop::Status::alive);
      const bool reached = known || std::ranges::find(done.targets, address) != done.targets.end();
      joined.push_back({address, reached ? "" : "it did not answer a join; the log of both has why"});
    }
    for (const auto& failure : resolved.failures) joined.push_back({failure.seed, failure.cause});
    reply(api::joined_answer(joined));
  });
}

void ControlPlane::State::find_partitions(api::Reply reply) {
  publish();
  auto members = std::make_shared<std::vector<api::AskedMember>>();
  members->push_back({view->name, view->address, view->membership_checksum});
  for (const auto& member : view->members)
    if (can_be_asked(member)) members->push_back({member.name, member.address, {}});
  ask_members<api::AskedMember>(
      *peers, members, json_call(ringpop::service, "/admin/stats", ""),
      [](api::AskedMember& member, const std::string& body) {
        member.checksum = api::membership_checksum_in(body);
      },
      [members, reply = std::move(reply)] { reply(api::partitions_answer(*members)); });
}

void ControlPlane::State::ask_owners(const std::string& key, api::Reply reply) {
  publish();
  const std::string question = api::owners_question(key).value_or("{}");  // the API has checked the key
  auto members = std::make_shared<std::vector<api::ToldOwner>>();
  members->push_back({view->name, view->address,
                      api::answer_ringpop_admin("/admin/lookup", question, *view, nullptr)->body});
  for (const auto& member : view->members)
    if (can_be_asked(member)) members->push_back({member.name, member.address, {}});
  ask_members<api::ToldOwner>(
      *peers, members, json_call(ringpop::service, "/admin/lookup", question),
      [](api::ToldOwner& member, const std::string& body) { member.answer = body; },
      [now_shown = view, key, members, reply = std::move(reply)] {
        reply(api::owners_answer(*now_shown, key, *members));
      });
}

void ControlPlane::State::report_cluster(api::Reply reply) {
  publish();
  auto members = std::make_shared<std::vector<api::Reported>>();
  members->push_back({view->address});
  for (const auto& member : view->members)
    if (can_be_asked(member) && !is_ringpop(member.kind)) members->push_back({member.address});
  report([this, members, reply = std::move(reply)](std::string own) {
    members->front().report = std::move(own);
    ask_members<api::Reported>(
        *peers, members, json_call(net::ringside_service, api::report_endpoint, ""),
        [](api::Reported& member, const std::string& body) { member.report = body; },
        [now_shown = view, members, reply] { reply(api::cluster_answer(*now_shown, *members)); });
  });
}

void ControlPlane::State::receive_report_call(const net::IncomingCall& call) {
  report([responder = call.responder](std::string own) { responder.answer(0, std::move(own)); });
}

void ControlPlane::State::report(std::function<void(std::string)> done) {
  workers.gather_stats(
      [self = shared_from_this(), done = std::move(done)](const std::shared_ptr<const api::Stats>& stats) {
        boost::asio::post(self->io, [self, stats, done] {
          if (!self->stopped) done(api::report({*self->view, self->all_metrics, now().wall}, *stats));
        });
      });
}

void ControlPlane::State::change_keyring(const api::KeyringVerb& verb, api::Reply reply) {
  keys.change(verb, std::move(reply));
}

}  // namespace ringside::control
