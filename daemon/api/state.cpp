// The endpoints that show this node's view of the ring, the members, itself and its app.
#include <algorithm>
#include <array>

#include "daemon/api/answers.hpp"
#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/text.hpp"
#include "proto/http/message.hpp"

namespace ringside::api {
namespace {

using ringpop::statuses;

// The filter of GET /v1/members. A member must have one of the statuses (?status=alive&status=suspect) and
// pass all label tests (?label=zone==eu&label=tier!=gold).
struct MemberFilter {
  struct LabelTest {
    std::string key, value;
    bool equal;
  };
  std::vector<std::string_view> status;
  std::vector<LabelTest> labels;

  [[nodiscard]] bool matches(const MemberView& member) const {
    if (!status.empty() && std::ranges::find(status, to_string(shown_status(member))) == status.end())
      return false;
    return std::ranges::all_of(labels, [&](const LabelTest& test) {
      return test.equal == std::ranges::any_of(member.labels, [&](const auto& label) {
               return label.first == test.key && label.second == test.value;
             });
    });
  }
};

Result<MemberFilter, std::string> parse_filter(const Query& query) {
  MemberFilter filter;
  for (const std::string_view status : query.all("status")) {
    if (std::ranges::none_of(statuses, [&](ringpop::Status s) { return to_string(s) == status; }))
      return "status must be one of alive, suspect, faulty, leave, tombstone, not '" + std::string(status) +
             "'";
    filter.status.push_back(status);
  }
  for (const std::string_view label : query.all("label")) {
    const auto op = std::min(label.find("=="), label.find("!="));
    if (op == std::string_view::npos || op == 0)
      return "label must be name==value or name!=value, not '" + std::string(label) + "'";
    filter.labels.push_back(
        {std::string(label.substr(0, op)), std::string(label.substr(op + 2)), label[op] == '='});
  }
  return filter;
}

Json status_counts_json(const View& view) {
  Json counts = Json::object();
  for (const ringpop::Status status : statuses)
    counts[std::string(to_string(status))] =
        std::ranges::count_if(view.members, [&](const MemberView& m) { return shown_status(m) == status; });
  return counts;
}

constexpr std::array protocol_names{"http1", "tchannel", "h2c"};  // indexed by config::AppProtocol

Json app_json(const View& view) {
  Json json{{"address", view.app_settings.address.empty() ? Json() : Json(view.app_settings.address)}};
  json.update(app_state_json(view.app));
  return json;
}

}  // namespace

Json labels_json(const ringpop::Labels::List& labels) {
  Json json = Json::object();
  for (const auto& [key, value] : labels) json[key] = value;
  return json;
}

Json app_state_json(const AppView& app) {
  Json json{{"state", to_string(app.state)}};
  if (app.state != AppState::none) json["since"] = rfc3339(app.since);
  if (!app.reason.empty()) json["reason"] = app.reason;
  return json;
}

Json ranges_json(const std::vector<ring::Range>& ranges) {
  Json list = Json::array();
  for (const ring::Range& range : ranges)
    list.push_back({{"from", hex32(range.from)}, {"to", hex32(range.to)}});
  return list;
}

Json member_json(const View& view, const MemberView& member) {
  Json json;
  json["name"] = member.name;
  json["address"] = member.address;
  json["status"] = to_string(shown_status(member));
  json["app"] = to_string(member.app);
  json["incarnation"] = member.incarnation;
  json["in_ring"] = view.ring->find_address(member.address).has_value();
  json["damped"] = member.damped;
  json["unreachable"] = member.unreachable;
  const auto measured = view.measured.find(member.address);
  json["damp_score"] = damp_score(view, member.address);
  if (measured != view.measured.end() && measured->second.rtt)
    json["rtt"] = print_measured(*measured->second.rtt);
  json["weight"] = member.weight;
  json["share"] = share_at(*view.ring, member.address);
  json["self"] = member.self;
  // Such a node may still be in its own ring, so its status and share don't show that it serves nothing.
  if (member.self && view.phase == Phase::joining) json["not_serving"] = view.phase_reason;
  json["kind"] = to_string(member.kind);
  if (!member.version.empty()) json["ringside_version"] = member.version;
  json["labels"] = labels_json(member.labels);
  return json;
}

Response ring_page(const Call& call) {
  const View& view = call.context.view;
  const ring::Snapshot& ring = *view.ring;
  Json members = Json::array();
  for (std::uint32_t i = 0; i < ring.servers().size(); ++i) {
    const ring::Server& server = ring.servers()[i];
    members.push_back({{"name", server.name},
                       {"address", server.address},
                       {"weight", server.weight},
                       {"share", ring.share_ppm(MemberId{i}) / 1e6}});
  }
  Json body;
  body["version"] = ring.version();
  body["checksum"] = hex32(ring.checksum());
  body["hash"] = "farmhash-fingerprint32";
  body["identity"] = view.identity;
  body["points"] = view.points;
  body["members"] = std::move(members);
  if (call.query.flag("points")) {
    body["replica_checksum"] = hex32(ring.replica_checksum());
    Json points = Json::array();
    for (const auto& point : ring.points())
      points.push_back({{"hash", hex32(point.hash)}, {"member", ring.server(point.server).name}});
    body["point_list"] = std::move(points);
  }
  return json_response_with_index(call.context, body);
}

Response members_page(const Call& call) {
  const View& view = call.context.view;
  const auto filter = parse_filter(call.query);
  if (!filter) return problem(Code::bad_request, filter.error());
  Json members = Json::array();
  for (const MemberView& member : view.members)
    if (filter->matches(member)) members.push_back(member_json(view, member));
  return json_response_with_index(call.context, {{"version", view.index},
                                                 {"checksum", hex32(view.membership_checksum)},
                                                 {"members", std::move(members)}});
}

// A member that changes its address is briefly listed twice. find_member() prefers the one in the ring.
Result<const MemberView*, Response> member_in_path(const View& view, std::string_view raw) {
  const auto name = http::percent_decode(raw);
  if (!name) return problem(Code::bad_request, "the path has a % that is not followed by two hex digits");
  const MemberView* found = find_member(view, *name);
  if (found == nullptr) return problem(Code::unknown_node, "no member is called '" + *name + "'");
  return found;
}

Response member_page(const Call& call) {
  const auto found = member_in_path(call.context.view, call.rest);
  if (!found) return found.error();
  return json_response_with_index(call.context, member_json(call.context.view, **found));
}

Response self_page(const Call& call) {
  return self_answer(call.context);
}

Response self_answer(const Context& context) {
  const View& view = context.view;
  Json body;
  body["name"] = view.name;
  body["address"] = view.address;
  body["cluster"] = view.cluster;
  if (const MemberView* self = member_at(view, view.address)) {
    body["weight"] = self->weight;
    body["labels"] = labels_json(self->labels);
  }
  body["phase"] = phase_name(view.phase);
  if (!view.phase_reason.empty()) body["reason"] = view.phase_reason;
  body["warnings"] = Json::array();
  for (const Warning& warning : view.warnings)
    body["warnings"].push_back({{"code", warning.code}, {"detail", warning.detail}});
  body["ringside_version"] = RINGSIDE_VERSION;
  body["boot_id"] = view.boot_id;
  body["pid"] = view.pid;
  body["started"] = rfc3339(view.started);
  body["uptime"] = print_duration(std::max(Millis{0}, context.now - view.started));
  body["identity"] = view.identity;
  body["ring"] = {{"version", view.ring->version()},
                  {"checksum", hex32(view.ring->checksum())},
                  {"members", view.ring->servers().size()},
                  {"points", view.points}};
  body["membership"] = {{"checksum", hex32(view.membership_checksum)},
                        {"by_status", status_counts_json(view)}};
  body["local_health"] = {{"score", view.local_health}, {"max", view.local_health_max}};
  if (view.settings) {
    body["config_digest"] = view.settings->digest;
    body["features"] = labels_json(view.settings->features);
  }
  body["app"] = app_json(view);
  body["api_listeners"] = view.api_listeners;
  body["io"] = view.io;
  return json_response_with_index(context, body);
}

Response app_page(const Call& call) {
  return app_answer(call.context, 200);
}

Response app_answer(const Context& context, int status) {
  const View& view = context.view;
  Json body = app_json(view);
  if (const auto id = app_id_of(view); !id.empty()) body["id"] = id;
  body["origin"] = view.app_settings.origin;
  body["protocol"] = protocol_names.at(static_cast<std::size_t>(view.app_settings.protocol));
  body["in_ring"] = view.ring->find_address(view.address).has_value();
  body["grace"] = print_duration(view.app_settings.grace);
  const auto& health = view.app_settings.health;
  body["health"] = {{"path", health.path},
                    {"check", health.check == config::AppCheck::response ? "response" : "connection"},
                    {"interval", print_duration(health.interval)},
                    {"timeout", print_duration(health.timeout)},
                    {"fail", health.fail},
                    {"pass", health.pass},
                    {"required", health.required}};
  return json_response_with_index(context, body, status);
}

}  // namespace ringside::api
