// Parses the calls and effects of items, and renders their responses (proto/openapi.yaml, /v1/items). No I/O
// happens here. An effect is an action that the app requests in the Ringside-Effects header of its response.
#pragma once

#include "daemon/api/effects.hpp"
#include "daemon/api/problem.hpp"
#include "daemon/items/model/scan.hpp"

namespace ringside::items {

inline constexpr std::string_view items_path = "/v1/items";

// Like api::read_string, but it rejects a lone surrogate, which would otherwise become another item's name.
api::FieldReader read_name;
api::FieldReader read_range;  // an object with `prefix`, `start` or `end`

inline constexpr api::Option put_options[] = {
    {"put", {}, read_name}, api::json_body, api::text_body, api::base64_body, api::content_type};
inline constexpr api::Option delete_options[] = {{"delete", {}, read_name}};
inline constexpr api::Option delete_range_options[] = {{"delete_range", {}, read_range}};
inline constexpr api::EffectSyntax put_effect{put_options, true}, delete_effect{delete_options},
    delete_range_effect{delete_range_options};

// The errors of these three functions name the item and the limit that it has exceeded.

// Converts an effect with one of the syntaxes above.
[[nodiscard]] Result<ItemChange, api::Problem> parse_effect(std::string_view key, const api::Effect&);
// Parses a PUT, DELETE or POST whose target begins with `items_path`/{key}.
[[nodiscard]] Result<std::vector<ItemChange>, api::Problem> parse_changes(std::string_view key,
                                                                          const http::RequestHead&,
                                                                          std::string_view body);
// Parses the target of a GET.
[[nodiscard]] Result<ItemRead, api::Problem> parse_read(std::string_view key, std::string_view target);

// Whether the target names one item in its path, as opposed to the key's collection.
[[nodiscard]] bool names_one_item(std::string_view target);
[[nodiscard]] std::string describe_item(std::string_view name);  // for errors, with a long name shortened

// Returns the JSON response to a GET of the collection, whose scan is complete.
[[nodiscard]] std::string render_page(const Scan&, std::string_view target);

}  // namespace ringside::items
