// /admin/config/get and /admin/config/set: the settings of this node under ringpop-node's names (spec B.2).
// Pure; the control plane applies changes. A setting that cannot change at run time is rejected, and the
// error names the option to restart with.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/api/ringpop/ringpop_admin.hpp"
#include "daemon/base/result.hpp"
#include "daemon/config/config.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::api {

// TEST_KEY only tests that setting a value works. ringpop-node guarantees that it always exists.
inline constexpr std::int64_t test_key_default = 100;

struct RunningSettings {
  const config::Config& config;
  obs::Level log_level;
  std::int64_t test_key = test_key_default;
};
// `body`: a list of names; anything else requests all settings. Unknown names are omitted.
[[nodiscard]] RingpopAnswer get_settings(std::string_view body, const RunningSettings&);

struct SettingsChange {
  std::optional<obs::Level> log_level;
  std::optional<std::int64_t> test_key;
};
// All or nothing. The error is one sentence that names the setting.
[[nodiscard]] Result<SettingsChange, std::string> read_settings_change(std::string_view body);

}  // namespace ringside::api
