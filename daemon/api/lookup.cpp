// The endpoints that look up owners. GET takes one key in the path or query, with the optional parameters `n`
// (number of owners) and `explain`. POST takes many keys and groups them by owner.
#include <algorithm>
#include <optional>

#include "daemon/api/answers.hpp"
#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/ring/hash.hpp"
#include "proto/http/message.hpp"

namespace ringside::api {
namespace {

// Returns an error message if the key is invalid.
std::optional<std::string> key_validation_error(std::string_view key) {
  if (key.empty()) return "the key is empty";
  if (key.size() > limits::key_bytes)
    return "the key has " + std::to_string(key.size()) + " bytes, but the limit is " +
           std::to_string(limits::key_bytes) + " bytes";
  return std::nullopt;
}

// Returns an error response if this node cannot name an owner now.
std::optional<Response> refusal_if_not_serving(const View& view, std::string_view key) {
  if (view.phase == Phase::joining)
    return problem(
        Code::not_joined,
        view.phase_reason.empty() ? "the first attempt to join has not finished yet" : view.phase_reason,
        key);
  if (!view.has_joined) return problem(Code::draining, view.phase_reason, key);  // draining before it joined
  if (view.ring->servers().empty())
    return problem(Code::no_owner,
                   "the ring is empty, with " + std::to_string(view.members.size()) + " members known", key);
  return std::nullopt;
}

Result<std::size_t, std::string> parse_count(std::string_view text, std::size_t max) {
  const auto n = parse_integer(text);
  if (!n || *n < 1 || static_cast<std::size_t>(*n) > max)
    return "n must be a number from 1 to " + std::to_string(max) + ", not " + quote(text);
  return static_cast<std::size_t>(*n);
}

std::vector<MemberId> owners_of(const ring::Snapshot& ring, std::string_view key, std::size_t n) {
  std::vector<MemberId> ids(std::min(n, ring.servers().size()));
  ids.resize(ring.owners(key, ids));
  return ids;
}

Json owner_json(const View& view, const ring::Server& server) {
  const MemberView* member = member_at(view, server.address);
  const Json labels = member == nullptr ? Json::object() : labels_json(member->labels);
  return {{"name", server.name}, {"address", server.address}, {"labels", labels}};
}

Json point_json(const ring::Snapshot& ring, std::size_t position) {
  const auto& point = ring.points()[position];
  return {{"position", position}, {"hash", hex32(point.hash)}, {"member", ring.server(point.server).name}};
}

// Lists the ring point at `position`, which owns the key, and up to two neighbours on each side.
Json neighbouring_points_json(const ring::Snapshot& ring, std::size_t position) {
  const std::size_t count = ring.points().size();
  const std::size_t shown = std::min<std::size_t>(count, 5);
  Json around = Json::array();
  for (std::size_t i = 0; i < shown; ++i)
    around.push_back(point_json(ring, (position + count - shown / 2 + i) % count));
  return around;
}

// Walks the ring from `position` and lists the first point of each server, up to `servers` items.
Json walk_json(const ring::Snapshot& ring, std::size_t position, std::size_t servers) {
  const std::size_t count = ring.points().size();
  std::vector<bool> is_listed(ring.servers().size());
  Json walk = Json::array();
  for (std::size_t i = 0; i < count && walk.size() < servers; ++i) {
    const std::size_t at = (position + i) % count;
    const MemberId id = ring.points()[at].server;
    if (is_listed[id.value]) continue;
    is_listed[id.value] = true;
    walk.push_back(point_json(ring, at));
  }
  return walk;
}

// Lists the members that are not in the ring. Each one's status and app state show the reason.
Json members_outside_ring_json(const View& view) {
  Json absent = Json::array();
  for (const auto& member : view.members) {
    if (view.ring->find_address(member.address)) continue;
    absent.push_back({{"name", member.name},
                      {"address", member.address},
                      {"status", to_string(shown_status(member))},
                      {"app", to_string(member.app)}});
  }
  return absent;
}

Json explain_json(const View& view, std::uint32_t hash, std::size_t n) {
  const ring::Snapshot& ring = *view.ring;
  const std::size_t position = ring.position(hash);
  const auto& point = ring.points()[position];
  Json shares = Json::object();
  for (std::uint32_t i = 0; i < ring.servers().size(); ++i)
    shares[ring.servers()[i].name] = ring.share_ppm(MemberId{i}) / 1e6;
  const std::string why = "the first of " + std::to_string(ring.points().size()) + " points at or after " +
                          hex32(hash) + " is " + hex32(point.hash) + " of " + ring.server(point.server).name;
  return {{"position", position},
          {"points", ring.points().size()},
          {"why", why},
          {"around", neighbouring_points_json(ring, position)},
          {"walk", walk_json(ring, position, std::max<std::size_t>(n, 3))},
          {"not_in_ring", members_outside_ring_json(view)},
          {"shares", std::move(shares)}};
}

// Extracts the key from the path or the query, and validates it. The error is the response to send.
Result<std::string, Response> key_in_request(const Call& call) {
  std::optional<std::string> key;
  // "/v1/lookup/" names an empty key in the path, so ?key= is read only without the trailing '/'.
  const bool is_in_query = call.rest.empty() && !call.request.path.ends_with('/');
  if (is_in_query) {
    key = call.query.get("key");
    if (!key) return problem(Code::missing_key, "the key is missing; put it in the path or in ?key=");
  } else {
    if (call.rest.find('/') != std::string_view::npos)
      return problem(Code::bad_key, "write a '/' inside the key as %2F", call.rest);
    key = http::percent_decode(call.rest);
    if (!key)
      return problem(Code::bad_key, "the path has a % that is not followed by two hex digits", call.rest);
  }
  if (auto fault = key_validation_error(*key))
    return problem(Code::bad_key, *fault, key->substr(0, limits::key_bytes));
  return std::move(*key);
}

struct LookupBatch {
  std::vector<std::string> shown;  // the keys as the caller wrote them
  std::vector<std::string> keys;   // the decoded keys, which are hashed
  std::size_t n = 1;
  bool percent = false;
};

// Decodes and validates the item at `index` of the request's "keys" array.
Result<std::string, Response> decode_batch_key(const Json& item, std::size_t index, bool percent) {
  const std::string where = "keys[" + std::to_string(index) + "]";
  if (!item.is_string()) return problem(Code::bad_request, where + " is not a string");
  std::string text = item.get<std::string>();
  if (percent) {
    auto decoded = http::percent_decode(text);
    if (!decoded)
      return problem(Code::bad_key, where + " has a % that is not followed by two hex digits", text);
    text = std::move(*decoded);
  }
  if (auto fault = key_validation_error(text)) return problem(Code::bad_key, where + ": " + *fault);
  return text;
}

Result<LookupBatch, Response> parse_batch(std::string_view text) {
  Json body;
  if (const auto fault = read_json(text, body)) return problem(Code::bad_request, *fault);
  if (!field_of(body, "keys").is_array())
    return problem(Code::bad_request, R"(the body must look like {"keys": ["user:42"], "n": 1})");
  if (body["keys"].size() > limits::lookup_keys)
    return problem(Code::body_too_large, std::to_string(body["keys"].size()) +
                                             " keys in one request, but the limit is " +
                                             std::to_string(limits::lookup_keys) + " keys");
  LookupBatch batch;
  auto n = parse_count(body.contains("n") ? dump(body["n"]) : "1", limits::lookup_many_owners);
  if (!n) return problem(Code::bad_request, n.error());
  batch.n = *n;
  if (body.contains("key_encoding") && body["key_encoding"] != "percent")
    return problem(Code::bad_request, "key_encoding must be \"percent\"");
  batch.percent = body.contains("key_encoding");
  for (const Json& item : body["keys"]) {
    auto key = decode_batch_key(item, batch.keys.size(), batch.percent);
    if (!key) return std::move(key).error();
    batch.shown.push_back(item.get<std::string>());
    batch.keys.push_back(std::move(*key));
  }
  return batch;
}

// Serves GET /v1/lookup/{key}?at=. `text` is the value of `at`: either how long ago, as a duration, or a
// timestamp.
Response look_up_past_owner(const Call& call, const std::string& key, std::string_view text) {
  if (call.query.get("n") || call.query.flag("explain") || call.query.get("index"))
    return problem(Code::bad_request,
                   "n, explain and index only apply to the current ring, so they cannot be combined with the "
                   "parameter 'at'",
                   key);
  const auto ago = parse_duration(text);
  const auto at = ago ? std::optional(call.context.now - std::min(*ago, call.context.now.time_since_epoch()))
                      : parse_rfc3339(text);
  if (!at)
    return problem(
        Code::bad_request,
        "at must be a duration such as 10m or an RFC 3339 time such as 2026-01-02T03:04:05Z, not " +
            quote(text),
        key);
  if (*at > call.context.now)
    return problem(Code::bad_request, "at is in the future; this node's time is " + rfc3339(call.context.now),
                   key);
  return admin_command(&Admin::find_past_owner, key, *at);
}

}  // namespace

Response lookup_page(const Call& call) {
  const View& view = call.context.view;
  const auto key = key_in_request(call);
  if (!key) return key.error();
  if (const auto at = call.query.get("at")) return look_up_past_owner(call, *key, *at);
  const auto n = parse_count(call.query.get("n").value_or("1"), limits::members);
  if (!n) return problem(Code::bad_request, n.error(), *key);
  if (auto refusal = refusal_if_not_serving(view, *key)) return *refusal;

  const ring::Snapshot& ring = *view.ring;
  const std::uint32_t hash = ring::fingerprint32(*key);
  Json owners = Json::array();
  const auto ids = owners_of(ring, *key, *n);
  for (const MemberId id : ids) owners.push_back(owner_json(view, ring.server(id)));
  Json body;
  put_key(body, *key);
  body["hash"] = hex32(hash);
  body["owner"] = owners.front();
  body["owners"] = std::move(owners);
  body["local"] = ring.server(ids.front()).address == view.address;
  const std::string holder = call.context.served_by ? call.context.served_by(*key) : std::string();
  if (!holder.empty() && holder != ring.server(ids.front()).name) body["pinned_to"] = holder;
  body["version"] = ring.version();
  body["checksum"] = hex32(ring.checksum());
  if (call.query.flag("explain")) body["explain"] = explain_json(view, hash, *n);
  return json_response_with_index(call.context, body);
}

// GET /v1/owners/{key}: asks each member who owns the key, to show whether they agree.
Response owners_page(const Call& call) {
  const auto key = key_in_request(call);
  if (!key) return key.error();
  if (auto refusal = refusal_if_not_serving(call.context.view, *key)) return *refusal;
  if (!owner_lookup_body(*key))
    return problem(Code::bad_key, "this call only supports keys that are valid UTF-8");
  return admin_command(&Admin::ask_owners, *key);
}

Response key_page(const Call& call) {
  const auto key = key_in_request(call);
  if (!key) return key.error();
  if (call.context.view.phase == Phase::joining) return *refusal_if_not_serving(call.context.view, *key);
  return admin_command(&Admin::inspect_key, *key, call.request.role >= Role::app);
}

Response failed_turns_page(const Call& call) {
  if (const auto refusal = refuse_other_parameters(call.query, {})) return render(*refusal);
  return admin_command(&Admin::list_failed_turns);
}

Response erase_turn_details(const Call& call) {
  if (const auto refusal = refuse_other_parameters(call.query, {"prefix"})) return render(*refusal);
  const std::string_view prefix = call.query.get("prefix").value_or("");
  if (key_validation_error(prefix))
    return problem(Code::bad_request, "give the keys' prefix, as in DELETE /v1/keys?prefix=user:17:");
  return admin_command(&Admin::erase_turn_details, obs::ErasedKeys{std::string(prefix), true});
}

Response lookup_many(const Call& call) {
  const View& view = call.context.view;
  if (call.request.body.size() > limits::api_body_bytes)
    return problem(Code::body_too_large,
                   "the body of a lookup is limited to " + std::to_string(limits::api_body_bytes) + " bytes");
  auto batch = parse_batch(call.request.body);
  if (!batch) return std::move(batch).error();
  if (auto refusal = refusal_if_not_serving(view, {})) return *refusal;

  const ring::Snapshot& ring = *view.ring;
  std::vector<std::vector<std::string>> by_server(ring.servers().size());
  for (std::size_t i = 0; i < batch->keys.size(); ++i)
    for (const MemberId id : owners_of(ring, batch->keys[i], batch->n))
      by_server[id.value].push_back(batch->shown[i]);
  Json by_owner = Json::object();
  for (std::size_t i = 0; i < by_server.size(); ++i)
    if (!by_server[i].empty()) by_owner[ring.servers()[i].name] = std::move(by_server[i]);
  Json body;
  body["by_owner"] = std::move(by_owner);
  if (batch->percent) body["key_encoding"] = "percent";
  body["version"] = ring.version();
  body["checksum"] = hex32(ring.checksum());
  return json_response_with_index(call.context, body);
}

}  // namespace ringside::api
