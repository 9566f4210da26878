#include "daemon/api/ringpop/ringpop_settings.hpp"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

namespace ringside::api {
namespace {

using PlainJson = nlohmann::json;
using R = RunningSettings;

constexpr std::array<std::string_view, 5> level_names{"trace", "debug", "info", "warn", "error"};

std::string_view name_of(obs::Level level) {
  return level_names.at(static_cast<std::size_t>(level));
}

enum class SettingKind : std::uint8_t {
  log_level,  // can be set
  test_key,   // can be set
  option,     // needs a restart
  constant,   // there is no option
};
struct Setting {
  std::string_view name;
  PlainJson (*value)(const R&);
  SettingKind kind = SettingKind::constant;
  std::string_view option = "";
};

const std::array setting_table{
    Setting{"TEST_KEY", [](const R& r) -> PlainJson { return r.test_key; }, SettingKind::test_key},
    Setting{"defaultLogLevel", [](const R& r) -> PlainJson { return name_of(r.log_level); },
            SettingKind::log_level},
    Setting{"gossipLogLevel", [](const R& r) -> PlainJson { return name_of(r.log_level); },
            SettingKind::log_level},
    Setting{"autoGossip", [](const R&) -> PlainJson { return true; }},
    Setting{"backpressureEnabled", [](const R&) -> PlainJson { return true; }},
    Setting{"dampScoringEnabled", [](const R&) -> PlainJson { return false; }},
    Setting{"discoverProviderHealerBaseProbability", [](const R&) -> PlainJson { return 3; }},
    Setting{"discoverProviderHealerMaxFailures", [](const R&) -> PlainJson { return 10; }},
    Setting{"discoverProviderHealerPeriod",
            [](const R& r) -> PlainJson { return r.config.gossip.heal.period.count(); }, SettingKind::option,
            "gossip.heal.period"},
    Setting{"discoverProviderHealerPeriodicEnabled", [](const R&) -> PlainJson { return true; }},
    Setting{"isCrossPlatform", [](const R&) -> PlainJson { return true; }},
    Setting{"joinDelayMax", [](const R&) -> PlainJson { return 60'000; }},
    Setting{"joinDelayMin", [](const R&) -> PlainJson { return 100; }},
    Setting{"maxInflightRequests", [](const R& r) -> PlainJson { return r.config.forward.in_flight; },
            SettingKind::option, "forward.in_flight"},
    Setting{"memberBlacklist", [](const R&) -> PlainJson { return PlainJson::array(); }},
    Setting{"membershipUpdateRollupEnabled", [](const R&) -> PlainJson { return false; }},
    Setting{"selfEvictionMaxPingRatio", [](const R&) -> PlainJson { return 0.4; }},
    Setting{"selfEvictionPingEnabled", [](const R&) -> PlainJson { return true; }},
};

const Setting* find(std::string_view name) {
  const auto* found = std::ranges::find(setting_table, name, &Setting::name);
  return found == setting_table.end() ? nullptr : found;
}

// Returns an error message; empty: the value is accepted.
std::string take(const Setting& setting, const PlainJson& value, SettingsChange& change) {
  const std::string name(setting.name);
  switch (setting.kind) {
    case SettingKind::log_level: {
      const auto* level =
          value.is_string()
              ? std::ranges::find(level_names, std::string_view(value.get_ref<const std::string&>()))
              : level_names.end();
      if (level == level_names.end()) return name + " must be one of trace, debug, info, warn, error";
      change.log_level = static_cast<obs::Level>(level - level_names.begin());
      return "";
    }
    case SettingKind::test_key:
      if (!value.is_number_integer()) return name + " must be an integer";
      change.test_key = value.get<std::int64_t>();
      return "";
    case SettingKind::option:
      return name + " cannot change while this node runs; restart it with " + std::string(setting.option);
    case SettingKind::constant: return name + " cannot be changed: ringside has no such option";
  }
  return "";
}

}  // namespace

RingpopAnswer get_settings(std::string_view body, const RunningSettings& running) {
  const auto wanted = PlainJson::parse(body, nullptr, false);
  PlainJson answer = PlainJson::object();
  const auto names = [&](std::string_view name) {
    return std::ranges::any_of(wanted, [&](const PlainJson& entry) {
      return entry.is_string() && entry.get_ref<const std::string&>() == name;
    });
  };
  for (const Setting& setting : setting_table)
    if (!wanted.is_array() || names(setting.name)) answer[std::string(setting.name)] = setting.value(running);
  return {true, answer.dump()};
}

Result<SettingsChange, std::string> read_settings_change(std::string_view body) {
  const auto wanted = PlainJson::parse(body, nullptr, false);
  if (!wanted.is_object()) return std::string("the body must be an object of settings");
  SettingsChange change;
  for (const auto& [name, value] : wanted.items()) {
    const Setting* setting = find(name);
    if (setting == nullptr) return "ringside has no setting '" + name.substr(0, 64) + "'";
    if (auto wrong = take(*setting, value, change); !wrong.empty()) return wrong;
  }
  return change;
}

}  // namespace ringside::api
