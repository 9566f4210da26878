// Renders the slowest keys, and one key's in-flight requests and recent turns, as JSON. A turn is the
// exclusive right to handle a request for a key. Each member describes its own activity in a report, and the
// member that the client asked merges the reports.
#include "daemon/api/key_activity.hpp"

#include <cmath>

#include "daemon/api/json_body.hpp"
#include "daemon/api/stats.hpp"
#include "daemon/base/stable_sort.hpp"
#include "daemon/base/text.hpp"
#include "daemon/ring/hash.hpp"
#include "daemon/store/store.hpp"

namespace ringside::api {
namespace {

double rounded_ms(Duration time) {
  return std::round(std::chrono::duration<double, std::milli>(time).count() * 10) / 10;
}

Json key_load_json(const View& view, const KeyLoads::value_type& item) {
  const auto& [key, load] = item;
  Json json;
  put_key(json, key.second);
  json.update({{"bytes", load.bytes},
               {"node", view.name},
               {"requests", load.times.requests},
               {"waiting", load.waiting},
               {"running", load.running},
               {"waited_ms", rounded_ms(load.times.mean_waited())},
               {"app_ms", rounded_ms(load.times.mean_app())},
               {"commit_ms", rounded_ms(load.times.mean_commit())},
               {"longest_ms", rounded_ms(load.times.longest)},
               {"longest_wait_ms", rounded_ms(load.times.longest_wait)}});
  return json;
}

std::string_view step_name(obs::Step step) {
  switch (step) {
    case obs::Step::turn: return "turn";
    case obs::Step::queue: return "queue";
    case obs::Step::app: return "app";
    case obs::Step::commit: return "commit";
    case obs::Step::response: return "response";
    case obs::Step::routing:
    case obs::Step::owner:
    case obs::Step::forward:
    case obs::Step::body: break;  // of these, only `body` occurs at the serving member
  }
  return "body";
}

// Other members' reports may have any shape, so a missing number counts as 0.
double number_at(const Json& json, const char* name) {
  const Json& field = field_of(json, name);
  return field.is_number() ? field.get<double>() : 0;
}

std::uint64_t count_at(const Json& json, const char* name) {
  const Json& field = field_of(json, name);
  return field.is_number_unsigned() ? field.get<std::uint64_t>() : 0;
}

void append_objects(std::vector<Json>& all, const Json& list) {
  if (!list.is_array()) return;
  for (const Json& each : list)
    if (each.is_object()) all.push_back(each);
}

const std::string& name_of_sender(const View& view, const MemberReport& report) {
  const MemberView* const member = member_at(view, report.address);
  return member == nullptr ? report.address : member->name;
}

std::string timestamp_of(const KeyInquiry& inquiry, Instant time) {
  const auto& [steady, wall] = inquiry.clocks;
  return rfc3339(wall - std::chrono::floor<Millis>(steady - time));
}

std::string_view whole_characters_of(std::string_view field) {
  return obs::TurnLinks::may_be_truncated(field) ? without_split_character(field) : field;
}

void put_truncated_key(Json& json, std::string_view key) {
  put_key(json, whole_characters_of(key));
  if (obs::TurnLinks::may_be_truncated(key)) json["key_truncated"] = true;
}

Json link_json(const obs::TurnLink& link) {
  Json json{{"kind", link.kind}};
  if (!link.key.empty()) put_truncated_key(json, link.key);
  if (!link.name.empty()) json["name"] = whole_characters_of(link.name);
  if (!link.id.empty()) json["id"] = link.id;
  return json;
}

void put_details(Json& json, const obs::TurnDetails& details) {
  for (const obs::TurnLink& trigger : details.trigger.listed()) json["trigger"] = link_json(trigger);
  for (const obs::TurnLink& effect : details.effects.listed()) json["effects"].push_back(link_json(effect));
  if (details.effects.omitted() > 0) json["effects_omitted"] = details.effects.omitted();
  if (!details.response.empty()) json["response"] = details.response;
}

Json turn_json(const View& view, const KeyInquiry& inquiry, const obs::RecentTurn& turn) {
  const obs::TurnResult& result = turn.result;
  Json json{{"at", timestamp_of(inquiry, turn.ended)},
            {"kind", name_of(turn.kind)},
            {"method", turn.method.view()},
            {"path", turn.path.view()},
            {"status", result.status != 0 ? Json(result.status) : Json()},
            {"took_ms", rounded_ms(turn.took)},
            {"waited_ms", rounded_ms(turn.waited)},
            {"node", view.name},
            {"version", result.version != 0 ? Json(to_string(keys::Version{result.version})) : Json()},
            {"changed", result.has_changed ? Json(*result.has_changed) : Json()},
            {"request_id", turn.request_id.view()}};
  if (!result.error.empty()) json["error"] = result.error;
  if (result.is_replay) json["replayed"] = true;
  if (result.has_failed) json["failed"] = true;
  if (inquiry.has_details) put_details(json, turn.details);
  return json;
}

void sort_newest_first(std::vector<Json>& turns) {
  stable_sort(turns, [](const Json& a, const Json& b) { return text_at(a, "at") > text_at(b, "at"); });
}

// Returns the most recent turns, newest first. Reads are limited separately from other turns, because
// otherwise a polling client would push every state change out of the list.
Json newest_turns(std::vector<Json> turns) {
  sort_newest_first(turns);
  Json newest = Json::array();
  std::size_t reads = 0, others = 0;
  for (Json& turn : turns) {
    const bool is_read = (text_at(turn, "method") == "GET" || text_at(turn, "method") == "HEAD") &&
                         field_of(turn, "changed") == false;
    if (++(is_read ? reads : others) <= limits::key_turns) newest.push_back(std::move(turn));
  }
  return newest;
}

// Sorts by the exact times first, because newest_turns() sorts by the field `at`, which is only precise to a
// millisecond.
Json turns_json(const View& view, const KeyInquiry& inquiry) {
  std::vector<obs::RecentTurn> found = inquiry.turns;
  stable_sort(found, [](const auto& a, const auto& b) { return a.ended > b.ended; });
  std::vector<Json> turns;
  for (const obs::RecentTurn& turn : found) turns.push_back(turn_json(view, inquiry, turn));
  return newest_turns(std::move(turns));
}

// Returns the most recent failures, newest first. Each worker has counted its own, so one member may have several
// entries for the same failure, which are merged here. A list of several keys also merges each key's responses.
// Only a few entries may share a path and status, so that one widespread failure doesn't hide the others.
Json newest_failures(std::vector<Json> failures, std::size_t most) {
  sort_newest_first(failures);
  Json newest = Json::array();
  for (Json& failure : failures) {
    const auto agrees_in = [&failure](const Json& other, std::initializer_list<const char*> names) {
      return std::ranges::all_of(
          names, [&](const char* name) { return field_of(other, name) == field_of(failure, name); });
    };
    const auto is_variant = [&](const Json& each) {
      return agrees_in(each, {"kind", "method", "path", "status", "error"});
    };
    const auto same = std::ranges::find_if(newest, [&](const Json& each) {
      return is_variant(each) &&
             (failure.contains("key") ? agrees_in(each, {"key"}) : agrees_in(each, {"node", "response"}));
    });
    if (same != newest.end()) {
      (*same)["count"] = count_at(*same, "count") + count_at(failure, "count");
      (*same)["first_at"] = std::min(text_at(*same, "first_at"), text_at(failure, "first_at"));
    } else if (newest.size() < most &&
               std::cmp_less(std::ranges::count_if(newest, is_variant), limits::failure_variants)) {
      newest.push_back(std::move(failure));
    }
  }
  return newest;
}

Json failed_turns_json(const View& view, const KeyInquiry& inquiry) {
  std::vector<Json> failures;
  for (const obs::FailedTurns& each : inquiry.failed_turns) {
    Json& json = failures.emplace_back(turn_json(view, inquiry, each.last));
    json["count"] = each.count;
    json["first_at"] = timestamp_of(inquiry, each.first_ended);
    if (inquiry.key.empty()) put_truncated_key(json, each.last.details.key);
  }
  return newest_failures(std::move(failures),
                         inquiry.key.empty() ? limits::failures_shown : limits::key_failures);
}

}  // namespace

Json slow_keys_json(const View& view, const KeyLoads& loads) {
  std::vector<const KeyLoads::value_type*> keys;
  for (const auto& item : loads)
    if (item.second.bytes > 0) keys.push_back(&item);
  const auto slowness = [](const KeyLoads::value_type* item) {
    const obs::KeyTimes& times = item->second.times;
    return times.mean_waited() + times.mean_app() + times.mean_commit();
  };
  stable_sort(keys, [&](const auto* a, const auto* b) { return slowness(a) > slowness(b); });
  keys.resize(std::min(keys.size(), limits::slow_keys_shown));
  Json list = Json::array();
  for (const auto* item : keys) list.push_back(key_load_json(view, *item));
  return list;
}

double longest_wait_ms(const KeyLoads& loads) {
  Duration longest{};
  for (const auto& [key, load] : loads) longest = std::max(longest, load.times.longest_wait);
  return rounded_ms(longest);
}

Json slowest_keys_of(const std::vector<Json>& reports) {
  std::vector<Json> keys;
  for (const Json& report : reports) append_objects(keys, field_of(report, "slow_keys"));
  const auto slowness = [](const Json& key) {
    return number_at(key, "waited_ms") + number_at(key, "app_ms") + number_at(key, "commit_ms");
  };
  stable_sort(keys, [&](const Json& a, const Json& b) { return slowness(a) > slowness(b); });
  keys.resize(std::min(keys.size(), limits::slow_keys_shown));
  return keys;
}

std::string to_json(const KeyReportRequest& question) {
  return dump({{"key", http::percent_encode(question.key)},
               {"at", rfc3339(question.at)},
               {"details", question.has_details},
               {"prefix", question.is_prefix}});
}

std::optional<KeyReportRequest> read_key_report_request(std::string_view text) {
  const Json json = parse_json(text.substr(0, limits::tchannel_tool_bytes));
  auto key = http::percent_decode(text_at(json, "key"));
  const auto at = parse_rfc3339(text_at(json, "at"));
  const bool is_prefix = field_of(json, "prefix") == true;
  if (!key || (key->empty() && !is_prefix) || key->size() > limits::key_bytes || !at) return std::nullopt;
  return KeyReportRequest{std::move(*key), *at, field_of(json, "details") == true, is_prefix};
}

std::string key_report(const View& view, const Stats& stats) {
  std::vector<OpenRequest> open = stats.inquiry->requests;
  stable_sort(open, [](const OpenRequest& a, const OpenRequest& b) { return a.age > b.age; });
  Json requests = Json::array();
  for (const OpenRequest& request : std::span(open).first(std::min(open.size(), limits::key_requests_shown)))
    requests.push_back({{"node", view.name},
                        {"request_id", request.id},
                        {"method", request.method},
                        {"path", request.path},
                        {"step", step_name(request.step)},
                        {"age_ms", rounded_ms(request.age)},
                        {"step_ms", rounded_ms(request.in_step)}});
  return dump({{"holds", stats.inquiry->is_held},
               {"slow_keys", slow_keys_json(view, stats.key_loads)},
               {"requests", std::move(requests)},
               {"turns", turns_json(view, *stats.inquiry)},
               {"failed_turns", failed_turns_json(view, *stats.inquiry)}});
}

std::string failed_turns_report(const View& view, const Stats& stats) {
  return dump({{"failed_turns", failed_turns_json(view, *stats.inquiry)}});
}

Response failed_turns_answer(const View& view, std::span<const MemberReport> all) {
  Json silent = Json::array();
  std::vector<Json> failures;
  for (const MemberReport& each : all) {
    const Json report = parse_json(each.report.value_or(""));
    if (!report.is_object()) silent.push_back(name_of_sender(view, each));
    append_objects(failures, field_of(report, "failed_turns"));
  }
  return json_response({{"failed_turns", newest_failures(std::move(failures), limits::failures_shown)},
                        {"silent", std::move(silent)}});
}

Response key_answer(const View& view, const KeyReportRequest& question,
                    const Result<WallTime, std::string>& alarm, std::span<const MemberReport> all) {
  const std::string& key = question.key;
  Json holder, silent = Json::array();
  std::vector<Json> reports, requests, turns, failures;
  for (const MemberReport& each : all) {
    const std::string& name = name_of_sender(view, each);
    const Json& report = reports.emplace_back(parse_json(each.report.value_or("")));
    if (!report.is_object()) silent.push_back(name);
    if (field_of(report, "holds") == true) holder = name;
    append_objects(requests, field_of(report, "requests"));
    append_objects(turns, field_of(report, "turns"));
    append_objects(failures, field_of(report, "failed_turns"));
  }
  stable_sort(requests,
              [](const Json& a, const Json& b) { return number_at(a, "age_ms") > number_at(b, "age_ms"); });
  const Json loads = slowest_keys_of(reports);
  const auto sum_of = [&](const char* name) {
    std::uint64_t sum = 0;
    for (const Json& load : loads) sum += count_at(load, name);
    return sum;
  };
  const auto owner = view.ring->owner(key);
  Json body;
  put_key(body, key);
  body.update({{"hash", hex32(ring::fingerprint32(key))},
               {"owner", owner ? Json(view.ring->server(*owner).name) : Json()},
               {"pinned_to", std::move(holder)},
               {"alarm", alarm && *alarm != WallTime{} ? Json(rfc3339(*alarm)) : Json()},
               {"waiting", sum_of("waiting")},
               {"running", sum_of("running")},
               {"recent", loads.empty() ? Json() : loads.front()},
               {"requests", requests},
               {"turns", newest_turns(std::move(turns))},
               {"failed_turns", newest_failures(std::move(failures), limits::key_failures)},
               {"details", question.has_details},
               {"silent", std::move(silent)}});
  if (!alarm) body["alarm_error"] = alarm.error();
  return json_response(body);
}

}  // namespace ringside::api
