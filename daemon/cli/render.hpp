// Renders the API's JSON as human-readable text. The functions are pure. They throw if the JSON lacks a
// required field, and cli::run reports that to the user.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace ringside::cli {

// `wide`: with measurements, version and incarnation of each member.
[[nodiscard]] std::string render_members(std::string_view members_json, bool wide = false);
[[nodiscard]] std::string render_member(std::string_view member_json, bool wide = false);
// With `wanted` 1 the next owner is shown too, if the JSON has it.
[[nodiscard]] std::string render_lookup(std::string_view lookup_json, std::size_t wanted);
[[nodiscard]] std::string render_owners(std::string_view owners_json);
[[nodiscard]] std::string render_ring(std::string_view ring_json);
[[nodiscard]] std::string render_partitions(std::string_view partitions_json);
[[nodiscard]] std::string render_keys(std::string_view keyring_json);
[[nodiscard]] std::string render_self(std::string_view self_json);
// Whether nodes agree, from their /v1/self.
struct Agreement {
  bool agrees = true;
  std::string text;
};
[[nodiscard]] Agreement compare(const std::vector<std::string>& self_jsons);

}  // namespace ringside::cli
