#include "daemon/control/cluster_keys.hpp"

#include <algorithm>
#include <utility>

#include "daemon/base/limits.hpp"
#include "daemon/control/ask_each.hpp"
#include "daemon/control/control_plane_state.hpp"

namespace ringside::control {
namespace {

using VerbKind = api::KeyringVerb::Kind;
using ringpop::Status;

bool has_keys_to_ask_for(const api::MemberView& member) {
  return !member.self && member.status != Status::faulty && member.status != Status::tombstone;
}

void note_answer(api::MemberKeys& row, const net::CallResult& result) {
  if (!result) {
    row.reason = "it did not answer: " + result.error().message;
  } else if (result->arg3.size() > limits::tchannel_tool_bytes) {
    row.reason = "its answer is too large";
  } else if (result->code != 0) {
    row.reason = api::read_refusal(result->arg3);
  } else if (auto ids = api::read_ids(result->arg3)) {
    row.ids = std::move(*ids);
  } else {
    row.reason = ids.error();
  }
}

}  // namespace

void ClusterKeys::change(const api::KeyringVerb& verb, api::Reply reply) {
  if (verb.kind == VerbKind::list) return tell_all(verb, reply);
  if (std::exchange(changing_, true))
    return reply(api::keyring_refusal("another change of the keys is under way on this node"));
  const api::Reply done = [this, reply = std::move(reply)](api::Response response) {
    changing_ = false;
    reply(std::move(response));
  };
  if (verb.kind == VerbKind::install) return tell_all(verb, done);
  ask_all({}, [this, verb, done](const Rows& rows) {
    if (!rows.front().reason.empty()) return done(api::keyring_refusal(rows.front().reason));
    auto errors = api::objections(verb, rows);
    if (errors.empty()) return tell_all(verb, done);
    const std::string what = verb.kind == VerbKind::use ? " cannot be used yet" : " cannot be removed";
    const auto count = errors.size();
    done(api::keyring_refusal("the key " + verb.id + what + ": " + std::to_string(count) +
                                  (count == 1 ? " reason" : " reasons") + " against it; nothing was changed",
                              std::move(errors)));
  });
}

void ClusterKeys::tell_all(const api::KeyringVerb& verb, const api::Reply& reply) {
  ask_all(verb, [reply](const Rows& rows) {
    const std::string& own_refusal = rows.front().reason;
    reply(own_refusal.empty() ? api::keyring_answer(rows) : api::keyring_refusal(own_refusal));
  });
}

// Starts with this member, whose row is the first. If it fails, the others are not asked.
void ClusterKeys::ask_all(const api::KeyringVerb& verb, Done done) {
  plane_.settings.change_keys(verb, [this, verb, done = std::move(done)](api::Configuration::KeyIds own) {
    plane_.publish();
    api::MemberKeys row{.name = plane_.view->name, .address = plane_.view->address};
    if (!own) {
      row.reason = std::move(own).error();
      return done({std::move(row)});
    }
    row.ids = std::move(*own);
    ask_others(verb, std::move(row), done);
  });
}

void ClusterKeys::ask_others(const api::KeyringVerb& verb, api::MemberKeys own, const Done& done) {
  const auto rows = std::make_shared<Rows>(Rows{std::move(own)});
  std::vector<std::size_t> asked;  // rows
  for (const auto& member : plane_.view->members) {
    if (!has_keys_to_ask_for(member)) continue;
    api::MemberKeys row{.name = member.name, .address = member.address};
    row.ringside = !is_ringpop(plane_.kinds.of(member.address));
    if (row.ringside) {
      asked.push_back(rows->size());
      row.left = api::shown_status(member) == Status::leave;
    } else {
      row.reason = "not a ringside";
    }
    rows->push_back(std::move(row));
  }
  const auto ask = [this, rows, asked, body = api::to_json(verb)](std::size_t index,
                                                                  std::function<void()> answered) {
    api::MemberKeys& row = (*rows)[asked[index]];
    plane_.peers->call_secured(row.address, json_call(net::ringside_service, api::keyring_endpoint, body),
                               Clock::now() + limits::keyring_ask_time,
                               [rows, &row, answered = std::move(answered)](const net::CallResult& result) {
                                 note_answer(row, result);
                                 answered();
                               });
  };
  ask_each(asked.size(), limits::keyring_asks, ask, [rows, done] {
    std::erase_if(*rows, [](const api::MemberKeys& row) { return row.left && !row.reason.empty(); });
    done(*rows);
  });
}

void ClusterKeys::receive(const net::IncomingCall& call) const {
  const auto refuse = [responder = call.responder](const std::string& why) {
    responder.answer(1, rejection_body("ringside.keys-refused", why));
  };
  if (!call.secured) return refuse("keys are a matter for members that talk in TLS");
  if (call.request.arg3.size() > limits::tchannel_tool_bytes) return refuse("the body is too large");
  const auto verb = api::read_keyring_verb(call.request.arg3);
  if (!verb) return refuse(verb.error());
  plane_.settings.change_keys(*verb,
                              [refuse, responder = call.responder](const api::Configuration::KeyIds& ids) {
                                if (!ids) return refuse(ids.error());
                                responder.answer(0, api::ids_to_json(*ids));
                              });
}

}  // namespace ringside::control
