// Cluster-wide admin commands, which evict members, heal partitions, query every member and change the
// cluster keys.
//
// Also admin commands for this node, which change its labels, weight and app, or inject faults for tests.
// These changes are not persisted, so the configuration applies again after a restart.
//
// Cluster keys are the shared secrets that secure connections between members. A pinned key stays on one
// member while it is in use, even if the ring changes.
#include <algorithm>

#include "daemon/api/ringpop/ringpop_admin.hpp"
#include "daemon/api/stats.hpp"
#include "daemon/base/joined.hpp"
#include "daemon/control/control_plane.hpp"
#include "daemon/control/peer_calls.hpp"
#include "daemon/obs/log.hpp"
#include "proto/ringpop/codec.hpp"

namespace ringside::control {
namespace {

using api::Code;
using obs::Level;
using ringpop::Status;

// Whether a cluster-wide query goes to `member`. It skips this node, faulty members and those that have left.
bool can_be_asked(const api::MemberView& member) {
  return !member.self && (reachable(member.status) || api::shown_status(member) == Status::alive);
}

api::Response conflict_response(const std::string& why) {
  return api::render({.code = Code::conflict, .detail = why});
}

// Sends the same call to many members, `max_in_flight` at a time. Each member's result is stored in its Row.
template <class Row>
struct Survey {
  std::vector<Row> rows;  // one per member; rows[0] is this node's row, which the caller fills in advance
  // Sends the question to the row's member and calls back later. Returns false if it skips the member.
  std::function<bool(const Row&, net::CallDone)> send_query;
  void (*store_result)(Row&, const net::CallResult&);
  std::function<void(std::vector<Row>&)> done;
  std::size_t max_in_flight = limits::member_asks;
  std::size_t next = 1, in_flight = 0;
};

template <class Row>
void advance_survey(const std::shared_ptr<Survey<Row>>& survey) {
  while (survey->next < survey->rows.size() && survey->in_flight < survey->max_in_flight) {
    Row& row = survey->rows[survey->next++];
    const bool asked = survey->send_query(row, [survey, &row](const net::CallResult& result) {
      survey->store_result(row, result);
      --survey->in_flight;
      advance_survey(survey);
    });
    if (asked) ++survey->in_flight;
  }
  if (survey->in_flight == 0) survey->done(survey->rows);
}

template <class Row>
void start_survey(Survey<Row> survey) {
  advance_survey(std::make_shared<Survey<Row>>(std::move(survey)));
}

// A Survey::ask that sends `question` to every member.
auto make_survey_sender(net::TchannelPeers& peers, tchannel::CallRequest question) {
  return [&peers, question = std::move(question)](const auto& row, net::CallDone done) {
    peers.call(row.address, question, Clock::now() + limits::member_ask_time, std::move(done));
    return true;
  };
}

void store_keyring_result(api::MemberKeys& row, const net::CallResult& result) {
  if (!result) {
    row.reason = "it did not respond: " + result.error().message;
  } else if (result->arg3.size() > limits::tchannel_tool_bytes) {
    row.reason = "its response is too large";
  } else if (result->code != 0) {
    row.reason = api::read_refusal(result->arg3);
  } else if (auto ids = api::read_ids(result->arg3)) {
    row.ids = std::move(*ids);
  } else {
    row.reason = ids.error();
  }
}

}  // namespace

api::Response ControlPlane::evict(const std::string& member) {
  obs::log(Level::info, "evicting", {{"member", member}});
  step(&swim::Node::evict, member);
  return api::evicted_answer(member);
}

std::size_t ControlPlane::forget_faulty() {
  std::size_t members = 0;
  step([&](swim::Node& core, Now time, swim::Outbox& out) { members = core.reap(time, out); });
  obs::log(Level::info, "reaped", {{"members", std::uint64_t{members}}});
  return members;
}

void ControlPlane::heal_with_seeds(TaskDone done) {
  seeds->ask(
      [this, done = std::move(done)](const std::vector<std::string>& hosts) { heal_with(hosts, done); });
}

void ControlPlane::heal_with(const std::vector<std::string>& hosts, TaskDone done) {
  step(&swim::Node::heal, done ? std::optional(command_id(std::move(done))) : std::nullopt, hosts);
}

void ControlPlane::heal(api::Reply reply) {
  heal_with_seeds([reply = std::move(reply)](const swim::Done& done) {
    reply(done.error.empty() ? api::healed_answer(done.targets) : conflict_response(done.error));
  });
}

void ControlPlane::join(const std::vector<std::string>& peers_to_join, api::Reply reply) {
  if (std::exchange(resolving_peers, true))
    return reply(
        api::render({.code = Code::overloaded, .detail = "another join is in progress on this node"}));
  peer_resolver->resolve(peers_to_join, [this, reply = std::move(reply)](const net::Resolved& resolved) {
    resolving_peers = false;
    join_resolved_peers(resolved, reply);
  });
}

// Joins the resolved peers. Uses heal_with(), because joining is the same operation as healing a partition.
void ControlPlane::join_resolved_peers(const net::Resolved& resolved, const api::Reply& reply) {
  heal_with(resolved.addresses, [this, resolved, reply](const swim::Done& done) {
    if (!done.error.empty()) return reply(conflict_response(done.error));
    publish();
    std::vector<api::JoinedPeer> joined;
    for (const std::string& address : resolved.addresses) {
      const auto* member = api::member_at(*view, address);
      const bool known = member != nullptr &&
                         (member->status == Status::alive || api::shown_status(*member) == Status::alive);
      const bool reached = known || std::ranges::find(done.targets, address) != done.targets.end();
      joined.push_back(
          {address, reached ? "" : "it did not respond to the join; check the logs of both members"});
    }
    for (const auto& failure : resolved.failures) joined.push_back({failure.seed, failure.cause});
    reply(api::joined_answer(joined));
  });
}

void ControlPlane::find_partitions(api::Reply reply) {
  publish();
  std::vector<api::AskedMember> rows{{view->name, view->address, view->membership_checksum}};
  for (const auto& member : view->members)
    if (can_be_asked(member)) rows.push_back({member.name, member.address, {}});
  const auto store_result = [](api::AskedMember& row, const net::CallResult& result) {
    if (result) row.checksum = api::membership_checksum_in(result->arg3);
  };
  start_survey<api::AskedMember>({std::move(rows),
                                  make_survey_sender(*peers, json_call(ringpop::service, "/admin/stats", "")),
                                  store_result, [reply, warnings = view->warnings](const auto& all) {
                                    reply(api::partitions_answer(all, warnings));
                                  }});
}

void ControlPlane::ask_owners(const std::string& key, api::Reply reply) {
  publish();
  const std::string question = api::owner_lookup_body(key).value_or("{}");  // the API has checked the key
  const std::string own_report = api::answer_ringpop_admin("/admin/lookup", question, *view, nullptr)->body;
  std::vector<api::OwnerLookupResult> rows{{view->name, view->address, own_report}};
  for (const auto& member : view->members)
    if (can_be_asked(member)) rows.push_back({member.name, member.address, {}});
  const auto store_result = [](api::OwnerLookupResult& row, const net::CallResult& result) {
    if (result) row.answer = result->arg3;
  };
  start_survey<api::OwnerLookupResult>(
      {std::move(rows), make_survey_sender(*peers, json_call(ringpop::service, "/admin/lookup", question)),
       store_result,
       [shown = view, key, reply](const auto& all) { reply(api::owners_answer(*shown, key, all)); }});
}

bool ControlPlane::can_query(const api::MemberView& member) const {
  // A draining member has left the ring, but still has requests in flight and pinned keys.
  const bool serves = !member.self && !member.unreachable && api::still_serves(*view, member);
  return (can_be_asked(member) || serves) && !is_ringpop(member.kind);
}

void ControlPlane::query_ringside_members(std::string_view endpoint, std::string question,
                                          std::string own_report,
                                          std::function<void(std::vector<api::MemberReport>&)> done) {
  std::vector<api::MemberReport> rows{{view->address, std::move(own_report)}};
  for (const auto& member : view->members)
    if (can_query(member)) rows.push_back({member.address});
  const auto store_result = [](api::MemberReport& row, const net::CallResult& result) {
    if (result && result->code == 0) row.report = result->arg3;
  };
  start_survey<api::MemberReport>(
      {std::move(rows),
       make_survey_sender(*peers, json_call(net::ringside_service, endpoint, std::move(question))),
       store_result, std::move(done)});
}

void ControlPlane::report_cluster(api::Reply reply) {
  publish();
  report([this, reply](std::string own_report) {
    query_ringside_members(
        api::report_endpoint, "", std::move(own_report),
        [shown = view, reply](const auto& all) { reply(api::cluster_answer(*shown, all)); });
  });
}

void ControlPlane::report(std::function<void(std::string)> done) {
  workers_.gather_stats([this, done = std::move(done)](const std::shared_ptr<const api::Stats>& stats) {
    post([this, stats, done] { done(api::report({*view, all_metrics, now().wall}, *stats)); });
  });
}

// Changes the cluster keys on all members. Asks every member for its keys, rejects a change that would
// disconnect members (api/keyring.hpp), sends the change to every member, and responds with a row for each.
// The calls belong to the service `ringside` and require TLS, so both sides must already have a cluster key.
void ControlPlane::change_keyring(const api::KeyringCommand& command, api::Reply reply) {
  using Kind = api::KeyringCommand::Kind;
  const auto apply = [this, command](const api::Reply& to) {
    send_keyring_command(command, [to](const auto& rows) {
      const std::string& own_refusal = rows.front().reason;
      to(own_refusal.empty() ? api::keyring_answer(rows) : api::keyring_refusal(own_refusal));
    });
  };
  if (command.kind == Kind::list) return apply(reply);
  if (std::exchange(changing_keys, true))
    return reply(api::keyring_refusal("another keyring change is in progress on this node"));
  const api::Reply done = [this, reply = std::move(reply)](api::Response response) {
    changing_keys = false;
    reply(std::move(response));
  };
  if (command.kind == Kind::install) return apply(done);
  send_keyring_command({}, [apply, command, done](const auto& rows) {
    if (!rows.front().reason.empty()) return done(api::keyring_refusal(rows.front().reason));
    auto errors = api::validation_errors(command, rows);
    if (errors.empty()) return apply(done);
    const std::string what = command.kind == Kind::use ? " cannot be used yet" : " cannot be removed";
    const auto count = errors.size();
    done(api::keyring_refusal("the key " + command.id + what + ": " + std::to_string(count) +
                                  (count == 1 ? " reason" : " reasons") + " against it; nothing was changed",
                              std::move(errors)));
  });
}

// Runs a keyring command on this node (the first row) and, if that succeeds, on the other members.
void ControlPlane::send_keyring_command(const api::KeyringCommand& command, OnKeys done) {
  const auto question = json_call(net::ringside_service, api::keyring_endpoint, api::to_json(command));
  const auto send_query = [this, question](const api::MemberKeys& row, net::CallDone answered) {
    if (row.ringside)
      peers->call_secured(row.address, question, Clock::now() + limits::keyring_ask_time,
                          std::move(answered));
    return row.ringside;
  };
  const auto drop_departed_and_finish = [done](std::vector<api::MemberKeys>& rows) {
    std::erase_if(rows, [](const api::MemberKeys& row) { return row.left && !row.reason.empty(); });
    done(rows);
  };
  settings_.change_keys(
      command, [this, send_query, drop_departed_and_finish, done](api::Configuration::KeyIds own_report) {
        publish();
        if (!own_report)
          return done({{.name = view->name, .address = view->address, .reason = own_report.error()}});
        std::vector<api::MemberKeys> rows{
            {.name = view->name, .address = view->address, .ids = std::move(*own_report)}};
        for (const auto& member : view->members) {
          if (member.self || member.status == Status::faulty || member.status == Status::tombstone) continue;
          const bool is_ringside = !is_ringpop(kinds.of(member.address));
          rows.push_back({.name = member.name,
                          .address = member.address,
                          .reason = is_ringside ? "" : "not a ringside",
                          .ringside = is_ringside,
                          .left = is_ringside && api::shown_status(member) == Status::leave});
        }
        start_survey<api::MemberKeys>({std::move(rows), send_query, store_keyring_result,
                                       drop_departed_and_finish, limits::keyring_asks});
      });
}

void ControlPlane::receive_keyring_command(const net::IncomingCall& call) {
  const auto refuse = [responder = call.responder](const std::string& why) {
    reject(responder, "ringside.keys-refused", why);
  };
  if (!call.secured) return refuse("the keyring can only be managed over TLS between members");
  if (call.request.arg3.size() > limits::tchannel_tool_bytes) return refuse("the body is too large");
  const auto command = api::read_keyring_command(call.request.arg3);
  if (!command) return refuse(command.error());
  settings_.change_keys(*command,
                        [refuse, responder = call.responder](const api::Configuration::KeyIds& ids) {
                          if (!ids) return refuse(ids.error());
                          responder.answer(0, api::ids_to_json(*ids));
                        });
}

api::Response ControlPlane::change_self(const api::SelfPatch& patch) {
  if (drain.leaving()) return conflict_response("this node is leaving");
  publish();
  auto wanted = api::patched(*view, labels_and_weight, patch);
  if (!wanted) return std::move(wanted).error();
  if (*wanted != labels_and_weight) {
    labels_and_weight = std::move(*wanted);
    const auto labels =
        joined(labels_and_weight.labels, ",", [](const auto& l) { return l.first + "=" + l.second; });
    obs::log(Level::info, "self_changed", {{"labels", labels}, {"weight", labels_and_weight.weight}});
    step(&swim::Node::set_labels_and_weight, labels_and_weight.labels, labels_and_weight.weight);
    publish();
  }
  return api::self_answer({*view, all_metrics, now().wall});
}

api::Response ControlPlane::register_app(const api::AppOverrides& overrides) {
  if (drain.leaving()) return conflict_response("this node is leaving");
  auto wanted = settings_.read_app(overrides);
  if (!wanted) return api::bad_app_answer(std::move(wanted).error());
  const bool is_new = app->settings().address.empty();
  obs::log(Level::info, "app_registered", {{"id", overrides.id}, {"app", wanted->address}});
  switch_app(overrides.id, *wanted);
  return api::app_answer({*view, all_metrics, now().wall}, is_new ? 201 : 200);
}

api::Response ControlPlane::unregister_app() {
  if (app->settings().address.empty()) return api::no_content();
  obs::log(Level::info, "app_unregistered",
           {{"app", app->settings().address}, {"meaning", "its keys move to other members"}});
  switch_app("", {});
  return api::no_content();
}

void ControlPlane::switch_app(std::string id, const config::AppSettings& to) {
  view_maker.base.app_id = std::move(id);
  if (to != app->settings()) app->move(to);
  publish();
}

api::Response ControlPlane::set_fault(const std::string& peer, const std::optional<Fault>& fault) {
  FaultsPtr& faults = view_maker.base.faults;
  Faults changed = faults ? *faults : Faults{};
  const bool all = peer == "*";
  if (!fault) {
    changed.by_address.erase(peer);
    if (all) changed = {};
  } else if (all) {
    changed.others = *fault;
  } else {
    changed.by_address[peer] = *fault;
  }
  if (changed.by_address.size() > limits::faults)
    return conflict_response("at most " + std::to_string(limits::faults) +
                             " faults at once; * stands for all members");
  faults = changed.empty() ? nullptr : std::make_shared<const Faults>(std::move(changed));
  const Fault shown = fault.value_or(Fault{});
  obs::log(Level::warn, fault ? "fault_made" : "fault_mended",
           {{"peer", peer}, {"drop", shown.drop}, {"delay_ms", shown.delay.count()}});
  peers->set_faults(faults);
  publish();
  return api::faults_answer(faults);
}

}  // namespace ringside::control
