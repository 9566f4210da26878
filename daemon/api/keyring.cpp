// The /v1/keyring endpoints, which list and rotate the cluster keys (the secrets that members share).
#include "daemon/api/keyring.hpp"

#include <algorithm>
#include <array>
#include <set>

#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/limits.hpp"

namespace ringside::api {
namespace {

using CommandKind = KeyringCommand::Kind;

constexpr std::array<std::string_view, 4> verb_names = {"list", "install", "use",
                                                        "remove"};  // by CommandKind
constexpr std::size_t id_digits = 8;
constexpr std::size_t key_digits = 64;

bool is_id(std::string_view text) {
  return text.size() == id_digits && text.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

bool has_key(const MemberKeys& member, std::string_view id) {
  return std::ranges::find(member.ids, id) != member.ids.end();
}

Response bad_id_response(std::string_view found) {
  return problem(Code::bad_request,
                 "'" + std::string(found) +
                     "' is not a key id; expected 8 hex digits, as shown by `ringside keyring list`");
}

}  // namespace

Response keyring_page(const Call&) {
  return admin_command(&Admin::change_keyring, KeyringCommand{});
}

// Error messages never quote the request's body, which may hold a secret cluster key.
Response install_key(const Call& call) {
  if (auto refusal = refuse_if_oversized(call, "one key, or its id")) return *refusal;
  auto key = only_text(parse_json(call.request.body), "key");
  if (!key) return problem(Code::bad_request, R"(the body must look like {"key": "64 hex digits"})");
  if (key->size() != key_digits || key->find_first_not_of("0123456789abcdefABCDEF") != std::string::npos)
    return problem(Code::bad_request, "the key must be 64 hex digits; generate one with `ringside keygen`");
  return admin_command(&Admin::change_keyring,
                       KeyringCommand{.kind = CommandKind::install, .key = std::move(*key)});
}

Response use_key(const Call& call) {
  if (auto refusal = refuse_if_oversized(call, "one key, or its id")) return *refusal;
  auto id = only_text(parse_json(call.request.body), "id");
  if (!id) return problem(Code::bad_request, R"(the body must look like {"id": "1a2b3c4d"})");
  if (!is_id(*id)) return bad_id_response(*id);
  return admin_command(&Admin::change_keyring,
                       KeyringCommand{.kind = CommandKind::use, .id = std::move(*id)});
}

Response remove_key(const Call& call) {
  if (!is_id(call.rest)) return bad_id_response(call.rest);
  return admin_command(&Admin::change_keyring,
                       KeyringCommand{.kind = CommandKind::remove, .id = std::string(call.rest)});
}

std::vector<std::string> validation_errors(const KeyringCommand& verb, std::span<const MemberKeys> members) {
  std::vector<std::string> all;
  if (verb.kind != CommandKind::use && verb.kind != CommandKind::remove) return all;
  std::set<std::string_view> primary_ids;
  for (const MemberKeys& member : members)
    if (!member.ids.empty()) primary_ids.insert(member.ids.front());
  const bool any_member_has_key =
      std::ranges::any_of(members, [&](const auto& member) { return has_key(member, verb.id); });
  if (!any_member_has_key) all.push_back("no member has the key " + verb.id);
  for (const MemberKeys& member : members) {
    if (!member.ringside) continue;
    if (!member.reason.empty()) {
      all.push_back(member.name + ": its keys are unknown: " + member.reason);
    } else if (verb.kind == CommandKind::use) {
      if (any_member_has_key && !has_key(member, verb.id))
        all.push_back(member.name + " lacks it; install it again");
    } else if (member.ids.front() == verb.id) {
      all.push_back(member.name + " still uses it for outgoing connections; switch to another key first");
    } else {
      for (const std::string_view id : primary_ids)
        if (id != verb.id && !has_key(member, id))
          all.push_back(member.name + " lacks the key " + std::string(id) +
                        ", which other members use for outgoing connections; install that key first");
    }
  }
  return all;
}

Response keyring_answer(std::span<const MemberKeys> members) {
  std::vector<MemberKeys> sorted(members.begin(), members.end());
  std::ranges::sort(sorted, {}, [](const auto& member) { return std::pair(member.name, member.address); });
  Json rows = Json::array();
  bool all = true;
  for (const MemberKeys& member : sorted) {
    Json row{{"name", member.name}, {"address", member.address}, {"ok", member.reason.empty()}};
    if (member.reason.empty()) {
      row["primary"] = member.ids.front();
      row["keys"] = member.ids;
    } else {
      row["reason"] = member.reason;
      all = false;
    }
    rows.push_back(std::move(row));
  }
  return json_response({{"nodes", std::move(rows)}}, all ? 200 : 207);
}

Response keyring_refusal(std::string detail, std::vector<std::string> errors) {
  return render({.code = Code::keyring_refused, .detail = std::move(detail), .errors = std::move(errors)});
}

std::string to_json(const KeyringCommand& verb) {
  Json body{{"verb", verb_names[static_cast<std::size_t>(verb.kind)]}};
  if (!verb.id.empty()) body["id"] = verb.id;
  if (!verb.key.empty()) body["key"] = verb.key;
  return dump(body);
}

Result<KeyringCommand, std::string> read_keyring_command(std::string_view json) {
  const Json body = parse_json(json);
  const auto name = std::ranges::find(verb_names, text_at(body, "verb"));
  if (name == verb_names.end())
    return std::string("this version of ringside does not support that operation");
  KeyringCommand verb{.kind = static_cast<CommandKind>(name - verb_names.begin()),
                      .id = text_at(body, "id"),
                      .key = text_at(body, "key")};
  const bool names_key = verb.kind == CommandKind::use || verb.kind == CommandKind::remove;
  if (names_key ? !is_id(verb.id) : verb.kind == CommandKind::install && verb.key.empty())
    return std::string("the body does not contain a key");
  return verb;
}

std::string ids_to_json(std::span<const std::string> ids) {
  return dump({{"keys", ids}});
}

Result<std::vector<std::string>, std::string> read_ids(std::string_view json) {
  const Json body = parse_json(json);
  std::vector<std::string> ids;
  if (field_of(body, "keys").is_array())
    for (const Json& id : body["keys"])
      if (id.is_string() && is_id(id.get<std::string>())) ids.push_back(id.get<std::string>());
  if (ids.empty() || ids.size() > limits::cluster_keys)
    return std::string("this version of ringside cannot parse its response");
  return ids;
}

std::string read_refusal(std::string_view json) {
  const auto message = text_at(parse_json(json), "message");
  return message.empty() ? "it refused without giving a reason" : message;
}

}  // namespace ringside::api
