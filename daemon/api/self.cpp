// Admin commands that affect only this node: its labels and weight, its app, its configuration and its log.
#include <algorithm>
#include <array>
#include <map>

#include "daemon/api/answers.hpp"
#include "daemon/api/json_body.hpp"
#include "daemon/api/reads.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/config/syntax.hpp"
#include "daemon/obs/log_tap.hpp"

namespace ringside::api {
namespace {

// --- the body of PATCH /v1/self. The functions return an error message; empty: success.

std::string read_labels(const Json& labels, SelfPatch& patch) {
  if (labels.is_null()) {
    patch.without_labels = true;
    return "";
  }
  if (!labels.is_object()) return R"(labels must look like {"zone": "eu"})";
  for (const auto& [key, value] : labels.items()) {
    if (value.is_null()) {
      patch.labels.emplace_back(key, std::nullopt);
      continue;
    }
    if (!value.is_string()) return "label '" + key + "' must be a string, or null to remove it";
    auto text = value.get<std::string>();
    if (key.find('=') != std::string::npos) return "label '" + key + "': the name cannot contain =";
    if (auto error_text = config::check_label(key + "=" + text); !error_text.empty()) return error_text;
    patch.labels.emplace_back(key, std::move(text));
  }
  return "";
}

std::string read_weight(const Json& weight, SelfPatch& patch) {
  const bool fits =
      weight.is_null() || (weight.is_number_integer() && weight >= 1 && weight <= limits::weight);
  if (!fits) return "weight must be a whole number from 1 to " + std::to_string(limits::weight);
  patch.weight = weight.is_null() ? 1 : weight.get<int>();
  return "";
}

// --- the body of PUT /v1/app. Its fields stand for options ("address" for app.address), so the configuration
// parser validates their values later. Here only their JSON types are checked.

enum class JsonType { text, number, flag };
struct Field {
  std::string_view name;
  JsonType type;
};
constexpr std::array app_fields{Field{"address", JsonType::text}, Field{"origin", JsonType::text},
                                Field{"protocol", JsonType::text}};
constexpr std::array health_fields{Field{"path", JsonType::text},     Field{"check", JsonType::text},
                                   Field{"interval", JsonType::text}, Field{"timeout", JsonType::text},
                                   Field{"fail", JsonType::number},   Field{"pass", JsonType::number},
                                   Field{"required", JsonType::flag}};

std::string read_field(std::span<const Field> fields, const std::string& option_prefix,
                       const std::string& name, const Json& value, AppOverrides& into) {
  const auto field = std::ranges::find(fields, name, &Field::name);
  if (field == fields.end()) return "there is no field '" + name + "'";
  if (field->type == JsonType::text && !value.is_string()) return name + " must be a string";
  if (field->type == JsonType::number && !value.is_number_integer()) return name + " must be a whole number";
  if (field->type == JsonType::flag && !value.is_boolean()) return name + " must be true or false";
  into.settings.emplace_back(option_prefix + name,
                             value.is_string() ? value.get<std::string>() : value.dump());
  return "";
}

std::string read_overrides(const Json& body, AppOverrides& overrides) {
  for (const auto& [name, value] : body.items()) {
    if (name == "id") {
      overrides.id = text_at(body, "id");
      if (!value.is_string() || overrides.id.size() > limits::name_bytes)
        return "id must be a string of at most " + std::to_string(limits::name_bytes) + " bytes";
    } else if (name == "health") {
      if (!value.is_object()) return R"(health must look like {"path": "/health", "interval": "2s"})";
      for (const auto& [part, field_value] : value.items())
        if (auto error_text = read_field(health_fields, "app.health.", part, field_value, overrides);
            !error_text.empty())
          return "health: " + error_text;
    } else if (auto error_text = read_field(app_fields, "app.", name, value, overrides);
               !error_text.empty()) {
      return error_text;
    }
  }
  if (text_at(body, "address").empty()) return "address is required; to remove the app, use DELETE /v1/app";
  return "";
}

Json changes_json(std::span<const SettingChange> changes) {
  Json all = Json::array();
  for (const SettingChange& change : changes)
    all.push_back(
        {{"option", change.option}, {"from", change.from}, {"to", change.to}, {"origin", change.origin}});
  return all;
}

}  // namespace

// --- labels and weight

// The body is a merge patch (RFC 7396): omitted fields are unchanged, and null removes a value. The control
// thread applies the patch to the current values, so that two concurrent patches both take effect.
Response patch_self(const Call& call) {
  if (auto refusal = refuse_if_oversized(call, "a few labels")) return *refusal;
  const Json body = parse_json(call.request.body);
  if (!body.is_object())
    return problem(Code::bad_request, R"(the body must look like {"labels": {"zone": "eu"}, "weight": 2})");
  SelfPatch patch;
  for (const auto& [key, value] : body.items()) {
    const std::string error_text = key == "labels" ? read_labels(value, patch)
                                   : key == "weight"
                                       ? read_weight(value, patch)
                                       : "'" + key + "' cannot be changed; only labels and weight can";
    if (!error_text.empty()) return problem(Code::bad_setting, error_text);
  }
  return admin_command(&Admin::change_self, patch);
}

Result<LabelsAndWeight, Response> patched(const View& view, const LabelsAndWeight& existing,
                                          const SelfPatch& patch) {
  std::map<std::string, std::string> labels;
  if (!patch.without_labels) labels.insert(existing.labels.begin(), existing.labels.end());
  for (const auto& [key, value] : patch.labels) {
    if (value)
      labels[key] = *value;
    else
      labels.erase(key);
  }
  const LabelsAndWeight wanted{ringpop::Labels::List(labels.begin(), labels.end()),
                               patch.weight.value_or(existing.weight)};
  if (wanted.labels.size() > limits::labels)
    return problem(Code::bad_setting, std::to_string(wanted.labels.size()) +
                                          " labels are too many; the limit is " +
                                          std::to_string(limits::labels));
  if (view.identity == "address" && (!wanted.labels.empty() || wanted.weight != 1))
    return problem(Code::conflict,
                   "members cannot have labels or a weight with ring.identity: address, which exists for "
                   "compatibility with ringpop-node");
  if (wanted.weight == 1) return wanted;
  if (const MemberView* peer = ringpop_member(view))
    return problem(Code::conflict,
                   "the member at " + peer->address +
                       " is a Ringpop node, which does not support weights, so the two would disagree about "
                       "who owns a key. The weight must stay 1 while that node is a member");
  return wanted;
}

// --- the app

Response register_app(const Call& call) {
  if (auto refusal = refuse_if_oversized(call, "the app's address and health check settings"))
    return *refusal;
  const Json body = parse_json(call.request.body);
  if (!body.is_object())
    return problem(Code::bad_request, R"(the body must look like {"address": "127.0.0.1:5000"})");
  AppOverrides overrides;
  if (auto error_text = read_overrides(body, overrides); !error_text.empty())
    return problem(Code::bad_request, std::move(error_text));
  return admin_command(&Admin::register_app, overrides);
}

Response bad_app_answer(std::vector<std::string> errors) {
  return render({.code = Code::bad_setting,
                 .detail = "the registration is invalid; the previous one stays in effect",
                 .errors = std::move(errors)});
}

// --- the configuration

Response config_page(const Call& call) {
  const auto& shown = call.context.view.settings;
  return {.body = shown ? shown->json : "{}\n"};
}

Response reload_config(const Call&) {
  return admin_command(
      [](Admin& admin, const Reply& reply) { admin.configuration().reload("POST /v1/reload", reply); });
}

Response set_log_level(const Call& call) {
  if (auto refusal = refuse_if_oversized(call, "the log level")) return *refusal;
  const auto word = only_text(parse_json(call.request.body), "level");
  if (!word) return problem(Code::bad_request, R"(the body must look like {"level": "debug"})");
  const auto level = obs::parse_level(*word);
  if (!level)
    return problem(Code::bad_setting,
                   "level: expected trace, debug, info, warn or error, found '" + *word + "'");
  return admin_command([level = *level](Admin& admin) { return admin.configuration().set_log_level(level); });
}

Response reloaded_answer(std::span<const SettingChange> applied,
                         std::span<const SettingChange> needs_restart) {
  return json_response({{"applied", changes_json(applied)}, {"needs_restart", changes_json(needs_restart)}});
}

Response not_reloaded_answer(std::vector<std::string> errors) {
  const auto count = errors.size();
  return render({.code = Code::bad_setting,
                 .detail = std::to_string(count) + (count == 1 ? " problem" : " problems") +
                           " in the configuration; nothing was changed",
                 .errors = std::move(errors)});
}

Response log_level_answer(obs::Level level, obs::Level before) {
  return json_response({{"level", obs::to_string(level)}, {"before", obs::to_string(before)}});
}

// --- the log

// GET /v1/logs: the most recent log lines, and with ?follow=true new lines as they are written.
Response logs_page(const Call& call) {
  const std::string_view word = call.query.get("level").value_or("info");
  const auto level = obs::parse_level(word);
  if (!level)
    return problem(Code::bad_request,
                   "level must be trace, debug, info, warn or error, not '" + std::string(word) + "'");
  const std::string_view follow = call.query.get("follow").value_or("false");
  if (follow != "true" && follow != "false")
    return problem(Code::bad_request, "follow must be true or false, not '" + std::string(follow) + "'");
  Response response{.content_type = std::string(obs::log_content_type()),
                    .headers = {{"Cache-Control", "no-store"}}};
  if (follow == "false") {
    if (call.context.recent_log != nullptr) response.body = call.context.recent_log(*level);
    if (response.body.empty()) response.body = "\n";  // a response with a content type needs a body
    return response;
  }
  if (call.context.logs_full)
    return overloaded_response(Later::logs,
                               std::to_string(limits::log_streams) +
                                   " clients are already reading the log on this worker, which is the limit");
  response.later = Later::logs;
  response.log_level = *level;
  return response;
}

}  // namespace ringside::api
