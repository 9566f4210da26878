// The table of all options. Each row links a field of Config to its path in the file, its flag and its
// environment variable. It also gives the option's range, unit and help text, and the reason for its default.
// Loading, --help, `config show` and config/ringside.yaml are all driven by this table. A field's type
// selects its parser.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "daemon/config/config.hpp"

namespace ringside::config {

// Units for the Range of a duration, which is in milliseconds.
inline constexpr std::int64_t second = 1000;
inline constexpr std::int64_t minute = 60 * second;
inline constexpr std::int64_t hour = 60 * minute;

using List = std::vector<std::string>;
using Map = std::vector<std::pair<std::string, std::string>>;
using Webhooks = std::vector<Webhook>;

template <class T>
using Access = T& (*)(Config&);
using Field = std::variant<Access<std::string>, Access<int>, Access<std::int64_t>, Access<bool>,
                           Access<Millis>, Access<Percent>, Access<List>, Access<Map>, Access<routes::Rules>,
                           Access<Webhooks>, Access<QueueLimits>, Access<ChecksumDialect>,
                           Access<GossipProfile>, Access<Identity>, Access<GoodbyeStatus>,
                           Access<AppProtocol>, Access<AppCheck>, Access<WithoutKey>, Access<ForwardCheck>,
                           Access<TlsMode>, Access<PlainPeers>, Access<ForwardedFields>, Access<NetIo>,
                           Access<LogLevel>, Access<LogFormat>, Access<AccessLogFormat>, Access<Traceparent>>;

struct Range {  // an option's inclusive bounds; milliseconds for durations, bytes for sizes
  std::int64_t least = 0;
  std::int64_t most = std::numeric_limits<std::int64_t>::max();
  const char* unit = "";  // what a plain number counts: "requests"
};

// Checks and describes a string value, or one item of a list or map.
struct Syntax {
  const char* placeholder = "";                        // stands for the value in the help: "ADDRESS"
  std::string (*check)(const std::string&) = nullptr;  // returns the error, or an empty string
  bool is_local = false;  // the value is a local file's path, so it may differ between members
};
inline constexpr Syntax local_file{.placeholder = "FILE", .is_local = true};

// Alternative names of an option: a shorter flag and, optionally, a second environment variable.
struct Alias {
  std::string_view name{};    // the flag's name without "--"; empty: the option has no alias
  const char* value = "";     // the value that the alias implies if none is given: --state means file
  const char* prefix = "";    // prepended to the flag's value: --app-port 5000 means localhost:5000
  const char* variable = "";  // a second environment variable for the option; may be empty
};

struct Option {
  std::string_view path;  // "gossip.suspect_timeout"
  Field field;
  std::string_view help;    // what the option does, for --help and config/ringside.yaml
  std::string_view reason;  // why the default was chosen; printed after "Default 5s: "
  Range range = {};         // allowed values of a number, duration or size
  Syntax syntax = {};
  Alias alias = {};
  // True if a reload applies the option without a restart. Workers see only the startup configuration, so the
  // control thread must send them the new value of any live option that they use (app/running_config.cpp).
  bool live = false;
  bool per_member = false;  // the value differs between members: an identity, address or path
  // Whether members are expected to have the same value. digest() (about.hpp) covers only such options.
  [[nodiscard]] bool is_shared() const { return !per_member && !syntax.is_local; }
};

std::span<const Option> options();
const Option* find_option(std::string_view path);

std::string flag_of(std::string_view path);      // --gossip-suspect-timeout
std::string variable_of(std::string_view path);  // RINGSIDE_GOSSIP_SUSPECT_TIMEOUT
std::string form_of(const Option&);              // syntax of the value: DURATION, go|node, HOST:PORT,...
std::string range_of(const Option&);             // "10ms to 1m"; empty if there are no bounds

// Whether the field of the option has the type T.
template <class T>
bool has_type(const Option& option) {
  return std::holds_alternative<Access<T>>(option.field);
}

// An option's value as read from the file, a variable or a flag, before assign() checks and stores it.
using Raw = std::variant<std::string, List, Map, routes::Rules, Webhooks, QueueLimits>;
// Sets the option's field in the Config. On error, returns a message and changes nothing. A list or a map may
// also be given as one comma-separated string.
std::optional<std::string> assign(const Option&, Config&, const Raw&);
// Returns the option's value in the form that assign() accepts.
Raw value_of(const Option&, const Config&);
// Returns the value of the option at `path` as text. The option must not be a list or a map.
std::string text_of(std::string_view path, const Config&);

}  // namespace ringside::config
