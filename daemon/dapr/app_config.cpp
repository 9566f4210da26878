#include "daemon/dapr/app_config.hpp"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <span>
#include <utility>

#include "daemon/base/hex.hpp"
#include "daemon/base/text.hpp"
#include "daemon/dapr/actor_name.hpp"
#include "daemon/dapr/schedule.hpp"
#include "daemon/ring/hash.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::dapr {
namespace {

using Json = nlohmann::ordered_json;
constexpr int hash_digits = 8;
constexpr std::size_t label_bytes = 256;  // the largest label that peers accept (ringpop::Limits)
constexpr char filter_mark = '*';
constexpr std::size_t filter_digits = label_bytes - 1;

// Returns the positions of a type's bits in the Bloom filter. Position n is bit n % 4 of hex digit n / 4.
std::array<std::size_t, 7> bloom_bits_of(std::uint32_t hash) noexcept {
  std::array<std::size_t, 7> bits{};
  for (std::size_t& bit : bits) {
    bit = (hash >> 8) % (4 * filter_digits);
    hash = hash * 1'664'525 + 1'013'904'223;
  }
  return bits;
}

std::string bloom_filter_of(const AppConfig& config) {
  std::array<unsigned, filter_digits> digits{};
  for (const ActorType& type : config.types)
    for (const std::size_t bit : bloom_bits_of(hash_of_type(type.keys))) digits[bit / 4] |= 1U << bit % 4;
  std::string label(1, filter_mark);
  for (const unsigned digit : digits) append_hex(label, digit, 1);
  return label;
}

// One sentence for each setting that cannot be used.
using Ignored = std::vector<std::string>;
constexpr std::size_t ignored_max = 20;

// Returns the setting `name`, or null if the app has not set it (missing, null, "" or 0).
const Json* find_setting(const Json& from, const char* name) {
  const auto found = from.find(name);
  return found == from.end() || found->is_null() || *found == "" || *found == 0 ? nullptr : &*found;
}

void report_ignored(Ignored& ignored, std::string_view name, const Json& value, std::string_view wanted) {
  // For a list or object, the message shows only the JSON type, because dump() is recursive and could
  // overflow the stack.
  const std::string found = value.is_structured() ? std::string("a JSON ") + value.type_name()
                            : value.is_string()   ? quote(value.get_ref<const std::string&>())
                                                  : value.dump();
  std::string sentence = std::string(name) + " must be " + std::string(wanted) + ", not " + found;
  if (ignored.size() < ignored_max && std::ranges::find(ignored, sentence) == ignored.end())
    ignored.push_back(std::move(sentence));
}

std::span<const Json> list_in(const Json& from, const char* name, Ignored& ignored) {
  const Json* const list = find_setting(from, name);
  if (list == nullptr) return {};
  if (list->is_array()) return list->get_ref<const Json::array_t&>();
  report_ignored(ignored, name, *list, "a list");
  return {};
}

void read_reentrancy(const Json& from, ActorType& type, Ignored& ignored) {
  if (!from.is_object()) return report_ignored(ignored, "reentrancy", from, "an object");
  if (const Json* const enabled = find_setting(from, "enabled")) {
    if (enabled->is_boolean())
      type.reentrant = enabled->get<bool>();
    else
      report_ignored(ignored, "reentrancy.enabled", *enabled, "true or false");
  }
  if (const Json* const depth = find_setting(from, "maxStackDepth")) {
    if (depth->is_number_unsigned() && std::in_range<int>(depth->get<std::uint64_t>()))
      type.stack_depth = depth->get<int>();
    else
      report_ignored(ignored, "reentrancy.maxStackDepth", *depth, "a number from 1 to 2147483647");
  }
}

void read_type_settings(const Json& from, ActorType& type, Ignored& ignored) {
  if (const Json* const idle = find_setting(from, "actorIdleTimeout")) {
    const auto step = parse_step(idle->is_string() ? idle->get<std::string>() : "");
    if (!step || step->months != 0)
      report_ignored(ignored, "actorIdleTimeout", *idle, "a duration such as 1h30m, of at most 100 years");
    else if (!step->is_zero())
      type.idle_timeout = step->time;
  }
  if (const Json* const reentrancy = find_setting(from, "reentrancy"))
    read_reentrancy(*reentrancy, type, ignored);
}

bool lists_type(const Json& item, const std::string& type) {
  const auto entities = item.find("entities");
  return entities != item.end() && entities->is_array() &&
         std::ranges::find(*entities, Json(type)) != entities->end();
}

}  // namespace

const ActorType* AppConfig::type_of(std::string_view key) const {
  const auto found =
      std::ranges::find_if(types, [key](const ActorType& type) { return key.starts_with(type.keys); });
  return found == types.end() ? nullptr : &*found;
}

std::optional<ParsedConfig> parse_app_config(std::string_view json) {
  const Json config = Json::parse(json, nullptr, false);
  if (!config.is_object()) return std::nullopt;
  ParsedConfig result;
  const auto per_type_configs = list_in(config, "entitiesConfig", result.ignored);
  for (const Json& item : per_type_configs)
    if (!item.is_object()) report_ignored(result.ignored, "an item of entitiesConfig", item, "an object");
  for (const Json& entity : list_in(config, "entities", result.ignored)) {
    if (!entity.is_string() || entity.get_ref<const std::string&>().empty()) {
      report_ignored(result.ignored, "an item of entities", entity, "the name of a type");
      continue;
    }
    ActorType type{.name = entity.get<std::string>()};
    type.keys = type_part(key_of({type.name, "x"}));
    const Json* settings = &config;
    for (const Json& item : per_type_configs)
      if (item.is_object() && lists_type(item, type.name)) settings = &item;
    read_type_settings(*settings, type, result.ignored);
    result.config.types.push_back(std::move(type));
  }
  return result;
}

std::uint32_t hash_of_type(std::string_view key) noexcept {
  return ring::fingerprint32(type_part(key));
}

std::string label_of(const AppConfig& config) {
  if (config.types.size() * hash_digits > label_bytes) return bloom_filter_of(config);
  std::string label;
  for (const ActorType& type : config.types) append_hex(label, hash_of_type(type.keys), hash_digits);
  return label;
}

bool has_type(std::string_view label, std::uint32_t hash) noexcept {
  if (label.size() == label_bytes && label.front() == filter_mark)
    return std::ranges::all_of(bloom_bits_of(hash), [label](std::size_t bit) {
      return (http::hex_value(label[1 + bit / 4]) & 1 << bit % 4) != 0;
    });
  const std::string wanted = hex(hash, hash_digits);
  for (; label.size() >= wanted.size(); label.remove_prefix(wanted.size()))
    if (label.starts_with(wanted)) return true;
  return false;
}

}  // namespace ringside::dapr
