#include "daemon/dapr/app_config.hpp"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "daemon/base/hex.hpp"
#include "daemon/dapr/actor_name.hpp"
#include "daemon/dapr/schedule.hpp"
#include "daemon/ring/hash.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::dapr {
namespace {

using Json = nlohmann::ordered_json;
constexpr int hash_digits = 8;
constexpr std::size_t label_bytes = 256;  // ringpop::Limits::label_bytes_max
constexpr char filter_mark = '*';
constexpr std::size_t filter_digits = label_bytes - 1;

// The bits of a type in the filter. Bit n is the value 1 << n % 4 of the digit n / 4.
std::array<std::size_t, 7> bits_of(std::uint32_t hash) noexcept {
  std::array<std::size_t, 7> bits{};
  for (std::size_t& bit : bits) {
    bit = (hash >> 8) % (4 * filter_digits);
    hash = hash * 1'664'525 + 1'013'904'223;
  }
  return bits;
}

std::string filter_of(const AppConfig& config) {
  std::array<unsigned, filter_digits> digits{};
  for (const ActorType& type : config.types)
    for (const std::size_t bit : bits_of(hash_of_type(type.keys))) digits[bit / 4] |= 1U << bit % 4;
  std::string label(1, filter_mark);
  for (const unsigned digit : digits) append_hex(label, digit, 1);
  return label;
}

void take_settings(const Json& from, ActorType& type) {
  if (const auto idle = from.find("actorIdleTimeout"); idle != from.end() && idle->is_string())
    if (const auto time = parse_step(idle->get_ref<const std::string&>()); time && !time->is_zero())
      type.idle_timeout = time->time;
  const auto reentrancy = from.find("reentrancy");
  if (reentrancy == from.end() || !reentrancy->is_object()) return;
  const auto enabled = reentrancy->find("enabled"), depth = reentrancy->find("maxStackDepth");
  type.reentrant = enabled != reentrancy->end() && enabled->is_boolean() && enabled->get<bool>();
  if (depth != reentrancy->end() && depth->is_number_integer() && depth->get<int>() > 0)
    type.stack_depth = depth->get<int>();
}

bool names(const Json& entry, const std::string& type) {
  const auto entities = entry.find("entities");
  return entities != entry.end() && entities->is_array() &&
         std::ranges::find(*entities, Json(type)) != entities->end();
}

}  // namespace

const ActorType* AppConfig::type_of(std::string_view key) const {
  const auto found =
      std::ranges::find_if(types, [key](const ActorType& type) { return key.starts_with(type.keys); });
  return found == types.end() ? nullptr : &*found;
}

std::optional<AppConfig> parse_app_config(std::string_view json) {
  const Json config = Json::parse(json, nullptr, false);
  if (!config.is_object()) return std::nullopt;
  AppConfig result;
  const auto entities = config.find("entities");
  if (entities == config.end() || !entities->is_array()) return result;
  const auto own = config.find("entitiesConfig");
  for (const Json& entity : *entities) {
    if (!entity.is_string() || entity.get_ref<const std::string&>().empty()) continue;
    ActorType type{.name = entity.get<std::string>()};
    type.keys = type_part(key_of({type.name, "x"}));
    const Json* settings = &config;
    if (own != config.end() && own->is_array())
      for (const Json& entry : *own)
        if (entry.is_object() && names(entry, type.name)) settings = &entry;
    take_settings(*settings, type);
    result.types.push_back(std::move(type));
  }
  return result;
}

std::uint32_t hash_of_type(std::string_view key) noexcept {
  return ring::fingerprint32(type_part(key));
}

std::string label_of(const AppConfig& config) {
  if (config.types.size() * hash_digits > label_bytes) return filter_of(config);
  std::string label;
  for (const ActorType& type : config.types) append_hex(label, hash_of_type(type.keys), hash_digits);
  return label;
}

bool has_type(std::string_view label, std::uint32_t hash) noexcept {
  if (label.size() == label_bytes && label.front() == filter_mark)
    return std::ranges::all_of(bits_of(hash), [label](std::size_t bit) {
      return (http::hex_value(label[1 + bit / 4]) & 1 << bit % 4) != 0;
    });
  const std::string wanted = hex(hash, hash_digits);
  for (; label.size() >= wanted.size(); label.remove_prefix(wanted.size()))
    if (label.starts_with(wanted)) return true;
  return false;
}

}  // namespace ringside::dapr
