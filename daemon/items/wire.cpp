#include "daemon/items/wire.hpp"

#include <algorithm>

#include "daemon/api/query.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/base/utf8.hpp"
#include "daemon/json/text.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::items {
namespace {

using api::Code;
using api::Problem;
using Bound = std::optional<std::string_view>;

Problem bad_request(std::string detail, std::string_view remedy = {}) {
  return {.code = Code::bad_request, .detail = std::move(detail), .remedy = remedy};
}

// What follows `items_path`/{key} in a request's target.
struct Target {
  explicit Target(std::string_view text) : query(text) {
    std::string_view path = take_until(query, '?').substr(items_path.size());
    take_prefix(path, "/");
    if (const auto slash = path.find('/'); slash != path.npos) encoded_name = path.substr(slash + 1);
  }

  std::string_view query;
  std::optional<std::string_view> encoded_name;  // nullopt: the call is for the collection
};

std::optional<Problem> check_name(std::string_view key, std::string_view name) {
  if (name.empty()) return bad_request("an item's name cannot be empty");
  if (!is_utf8(name) || name.find('\0') != name.npos)
    return bad_request("the name of " + describe_item(name) + " must be UTF-8 without NUL");
  if (name.size() > limits::item_name_bytes)
    return bad_request("the name of " + describe_item(name) + " has " + std::to_string(name.size()) +
                           " bytes, and the limit is " + std::to_string(limits::item_name_bytes),
                       "Use a shorter name, such as a hash, and keep the long one in the item's content.");
  // Both are in one index entry, whose size PostgreSQL limits. Encoding at most triples the key.
  if (3 * key.size() + name.size() <= limits::state_key_bytes) return std::nullopt;
  std::string encoded_key;
  http::encode_value(key, encoded_key);
  if (encoded_key.size() + name.size() <= limits::state_key_bytes) return std::nullopt;
  return bad_request("the name of " + describe_item(name) + " and the percent-encoded key are limited to " +
                     std::to_string(limits::state_key_bytes) + " bytes together");
}

Result<std::string, Problem> name_in_path(std::string_view key, const Target& target) {
  auto name = http::percent_decode(*target.encoded_name);
  if (!name) return bad_request("the item's name has a % that is not followed by two hex digits");
  if (auto problem = check_name(key, *name)) return std::move(*problem);
  if (!target.query.empty())
    return bad_request("a call for one item takes no parameters",
                       "If the ? is part of the name, write it as %3F.");
  return std::move(*name);
}

bool is_json_type(std::string_view content_type) {
  const std::string type = http::media_type(content_type);
  return type == "application/json" || type.ends_with("+json");
}

bool is_nested_too_deeply(std::string_view json) {
  std::size_t depth = 0;
  bool in_string = false;
  for (std::size_t i = 0; i < json.size() && depth <= limits::item_json_depth; ++i) {
    const char c = json[i];
    if (c == '\\') ++i;
    if (c == '"') in_string = !in_string;
    if (!in_string && (c == '[' || c == '{')) ++depth;
    if (!in_string && (c == ']' || c == '}') && depth > 0) --depth;
  }
  return depth > limits::item_json_depth;
}

// Other control characters take six bytes each in JSON, so with many of them a page would grow several times over.
bool is_plain_text(std::string_view content) {
  const auto is_control = [](unsigned char c) { return c < ' ' && c != '\t' && c != '\n' && c != '\r'; };
  return is_utf8(content) && std::ranges::count_if(content, is_control) <= std::ssize(content) / 10;
}

Result<ItemChange, Problem> make_put(std::string name, std::string_view content, std::string_view type) {
  if (content.size() > limits::item_bytes)
    return Problem{
        .code = Code::body_too_large,
        .detail = describe_item(name) + " is larger than the limit of " + print_size(limits::item_bytes),
        .remedy = "Split it into several items, or keep it in an object store."};
  const auto is_printable = [](char c) { return c >= ' ' && c <= '~'; };
  if (type.size() > limits::item_type_bytes || !std::ranges::all_of(type, is_printable))
    return bad_request("the media type of " + describe_item(name) + " must be ASCII, and at most " +
                       std::to_string(limits::item_type_bytes) + " bytes");
  if (is_json_type(type) && is_nested_too_deeply(content))
    return bad_request("the JSON of " + describe_item(name) + " is nested more than " +
                       std::to_string(limits::item_json_depth) + " levels deep");
  return ItemChange(
      Put{std::move(name), keys::Value::make(content, type.empty() ? "application/octet-stream" : type)});
}

// A bound may be a name with a suffix, such as the last code point, so it may be a little longer than a name.
Result<Range, Problem> make_range(Bound prefix, Bound start, Bound end) {
  for (const Bound& bound : {prefix, start, end})
    if (bound && (bound->size() > 2 * limits::item_name_bytes || !is_utf8(*bound)))
      return bad_request("prefix, start and end must be UTF-8 of at most " +
                         std::to_string(2 * limits::item_name_bytes) + " bytes");
  if (end == "") return bad_request("end cannot be empty", "Leave it out to include the last item.");
  if (start && end && *start > *end)
    return bad_request("start comes after end", "Swap them. They keep their meaning even with reverse=true.");
  return Range::of_prefix(prefix.value_or(""))
      .intersection({std::string(start.value_or("")), std::string(end.value_or(after_all_names))});
}

// An empty selection is refused, because it may be an unset variable, and would delete everything.
Result<ItemChange, Problem> make_range_deletion(Bound prefix, Bound start, Bound end) {
  if (!prefix && start.value_or("").empty() && !end)
    return bad_request("deleting a range needs a prefix, a start or an end",
                       "To delete all items, give an empty prefix.");
  auto range = make_range(prefix, start, end);
  if (!range) return std::move(range).error();
  return ItemChange(std::move(*range));
}

Result<api::Query, Problem> parse_query(const Target& target) {
  auto query = api::Query::parse(target.query);
  if (!query) return bad_request(query.error());
  return std::move(*query);
}

Result<ItemChange, Problem> parse_range_deletion(const Target& target) {
  const auto query = parse_query(target);
  if (!query) return query.error();
  for (std::string_view rest = target.query; !rest.empty();)
    if (const auto parameter = take_until(rest, '&');
        !parameter.empty() && parameter.find('=') == parameter.npos)
      return bad_request("the parameter " + quote(parameter) + " needs a value");
  const std::vector<std::string_view> known{"prefix", "start", "end"};
  if (auto refusal = api::refuse_other_parameters(*query, known, known)) return std::move(*refusal);
  return make_range_deletion(query->get("prefix"), query->get("start"), query->get("end"));
}

Result<std::vector<ItemChange>, Problem> parse_batch(std::string_view key, std::string_view body) {
  constexpr const api::EffectSyntax* kinds[] = {&put_effect, &delete_effect, &delete_range_effect};
  const auto elements = json::elements_of(body);
  if (!elements)
    return bad_request(
        "the body must be a JSON array of put, delete and delete_range effects, in UTF-8 and with no number "
        "beyond the range of a double",
        "To store a single item, use PUT /v1/items/{key}/{name}.");
  if (elements->size() > limits::turn_item_changes)
    return Problem{.code = Code::body_too_large,
                   .detail = "one call can make at most " + std::to_string(limits::turn_item_changes) +
                             " changes to items",
                   .remedy = "Send them in several calls."};
  std::vector<api::Effect> effects;
  if (auto parsed = api::parse_effects(body, kinds, effects); !parsed) return bad_request(parsed.error());
  std::vector<ItemChange> changes;
  for (const api::Effect& effect : effects) {
    auto change = parse_effect(key, effect);
    if (!change) {
      Problem problem = std::move(change).error();
      problem.detail = api::name_of(effect, changes.size()) + ": " + problem.detail;
      return problem;
    }
    changes.push_back(std::move(*change));
  }
  return changes;
}

Result<ItemRead, Problem> read_of_names(std::string_view key, std::vector<std::string> names) {
  if (names.size() > limits::item_names)
    return bad_request("one call can read at most " + std::to_string(limits::item_names) + " items by name");
  for (const std::string& name : names)
    if (auto problem = check_name(key, name)) return std::move(*problem);
  std::ranges::sort(names);
  names.erase(std::ranges::unique(names).begin(), names.end());
  Range range{names.front(), names.back() + '\0'};
  return ItemRead{std::move(range), std::move(names)};
}

Result<ItemRead, Problem> read_of_range(const api::Query& query) {
  const std::vector<std::string_view> known{"prefix",  "start",      "end",   "after", "limit",
                                            "reverse", "names_only", "count", "name"};
  if (auto refusal = api::refuse_other_parameters(
          query, known, {"prefix", "start", "end", "reverse", "names_only", "count"}))
    return std::move(*refusal);
  for (const std::string_view flag : {"reverse", "names_only", "count"})
    if (const auto value = query.get(flag);
        value && !query.flag(flag) && value != "false" && value != "False" && value != "0")
      return bad_request(std::string(flag) + " must be true or false, not " + quote(*value));

  auto range = make_range(query.get("prefix"), query.get("start"), query.get("end"));
  if (!range) return std::move(range).error();
  ItemRead read{.range = std::move(*range), .reverse = query.flag("reverse")};
  if (const auto after = query.get("after")) read.range = read.range.beyond(*after, read.reverse);
  if (query.flag("names_only")) read.wants = ItemRead::Wants::names;
  if (query.flag("count")) read.wants = ItemRead::Wants::count;
  const auto limit = query.get("limit");
  if (!limit) return read;
  if (read.wants == ItemRead::Wants::count) return bad_request("a count has no limit");
  const std::int64_t most = integer_or(*limit, 0);
  if (most < 1 || std::cmp_greater(most, limits::item_page))
    return bad_request(
        "limit must be a number from 1 to " + std::to_string(limits::item_page) + ", not " + quote(*limit),
        "For more items, follow the page's `next` link.");
  read.limit = static_cast<std::size_t>(most);
  return read;
}

// JSON is embedded as it is, so that numbers keep all their digits.
void append_entry(std::string& out, const Item& item) {
  out.append("{\"name\":")
      .append(json::quoted(item.name))
      .append(",\"type\":")
      .append(json::quoted(item.type));
  const std::string_view content = item.content ? item.content->bytes() : "";

  if (!item.content)
    out.append(",\"bytes\":").append(std::to_string(item.bytes));
  else if (is_json_type(item.type) && json::is_valid(content))
    out.append(",\"json\":").append(content);
  else if (http::media_type(item.type).starts_with("text/") && is_plain_text(content))
    out.append(",\"text\":").append(json::quoted(content));
  else
    out.append(",\"base64\":\"").append(encode_padded_base64(content)).append("\"");
  out += '}';
}

// Returns the same target with another value for `after`. That makes one bound redundant, which is dropped so that the link stays short enough for a request.
std::string link_after(std::string_view target, std::string_view name, bool reverse) {
  std::string link = std::string(take_until(target, '?')) + '?';
  while (!target.empty()) {
    const std::string_view parameter = take_until(target, '&');
    const auto field = http::percent_decode(parameter.substr(0, parameter.find('=')));
    if (!parameter.empty() && field != "after" && field != (reverse ? "end" : "start"))
      link.append(parameter).append("&");
  }
  // A client may have left some bytes of a character unescaped, and JSON can't hold those on their own.
  std::string ascii;
  for (const char& c : link)
    ascii += static_cast<unsigned char>(c) < 0x80 ? std::string(1, c) : http::percent_encode({&c, 1});
  return ascii + "after=" + http::percent_encode(name);
}

}  // namespace

std::string read_name(std::string_view field, std::string_view json, api::Effect& effect) {
  if (json::without_lone_surrogates(json)) return "has a lone surrogate, which UTF-8 cannot represent";
  return api::read_string(field, json, effect);
}

std::string read_range(std::string_view, std::string_view json, api::Effect& effect) {
  constexpr std::string_view bounds[] = {"prefix", "start", "end"};
  const auto members = json::members_of_validated(json);
  if (!members) return "must be an object with prefix, start or end";
  for (const auto& [name, value] : *members) {
    const auto* const bound = std::ranges::find(bounds, name);
    if (bound == std::end(bounds) || effect.get(*bound))
      return "can only have prefix, start and end, once each, but has " + quote(name);
    if (const std::string fault = value == "null" ? "" : read_name(*bound, value, effect); !fault.empty())
      return "has a field " + quote(name) + " that " + fault;
  }
  return {};
}

Result<ItemChange, Problem> parse_effect(std::string_view key, const api::Effect& effect) {
  const std::string_view verb = effect.syntax->verb();
  if (verb == delete_range_effect.verb())
    return make_range_deletion(effect.get("prefix"), effect.get("start"), effect.get("end"));
  std::string name(effect.subject());
  if (auto problem = check_name(key, name)) return std::move(*problem);
  if (verb == delete_effect.verb()) return ItemChange(Put{std::move(name), nullptr});
  return make_put(std::move(name), effect.body, effect.get("type").value_or(""));
}

Result<std::vector<ItemChange>, Problem> parse_changes(std::string_view key, const http::RequestHead& head,
                                                       std::string_view body) {
  const Target target(head.target);
  const auto as_list = [](Result<ItemChange, Problem> change) -> Result<std::vector<ItemChange>, Problem> {
    if (!change) return std::move(change).error();
    return std::vector{std::move(*change)};
  };
  if (head.method != "DELETE" && head.method != (target.encoded_name ? "PUT" : "POST"))
    return Problem{
        .code = Code::method_not_allowed,
        .detail =
            "/v1/items/{key}/{name} supports GET, PUT and DELETE, and /v1/items/{key} supports GET, "
            "POST and DELETE",
        .fields = {{"Allow", target.encoded_name ? "GET, HEAD, PUT, DELETE" : "GET, HEAD, POST, DELETE"}}};
  if (http::find(head.fields, "if-match") || http::find(head.fields, "if-none-match"))
    return bad_request("items have no versions, so a change cannot have If-Match or If-None-Match",
                       "Read and change the item in a handler, whose turn is a transaction.");
  if (http::find(head.fields, "content-encoding").value_or("identity") != "identity")
    return bad_request("a change to items cannot have a Content-Encoding",
                       "Send the body as it is. To store compressed data, say so in its media type.");
  if (head.method == "DELETE" && !body.empty()) return bad_request("a DELETE cannot have a body");
  if (!target.encoded_name && head.method == "DELETE") return as_list(parse_range_deletion(target));
  if (!target.encoded_name)
    return target.query.empty() ? parse_batch(key, body)
                                : bad_request("a POST of changes takes no parameters");

  auto name = name_in_path(key, target);
  if (!name) return std::move(name).error();
  if (head.method == "DELETE") return as_list(ItemChange(Put{std::move(*name), nullptr}));
  return as_list(
      make_put(std::move(*name), body, http::find(head.fields, http::Name::content_type).value_or("")));
}

Result<ItemRead, Problem> parse_read(std::string_view key, std::string_view text) {
  const Target target(text);
  if (target.encoded_name) {
    auto name = name_in_path(key, target);
    return name ? read_of_names(key, {std::move(*name)}) : name.error();
  }
  const auto query = parse_query(target);
  if (!query) return query.error();
  const auto names = query->all("name");
  if (names.empty()) return read_of_range(*query);
  if (names.size() < query->parts().size()) return bad_request("a read by name takes no other parameters");
  return read_of_names(key, {names.begin(), names.end()});
}

bool names_one_item(std::string_view target) {
  return Target(target).encoded_name.has_value();
}

std::string describe_item(std::string_view name) {
  constexpr std::size_t shown_bytes = 100;
  std::string shown;
  http::encode_value(name.substr(0, shown_bytes), shown);
  return "the item " + quote(name.size() > shown_bytes ? shown + "..." : shown);
}

std::string render_page(const Scan& scan, std::string_view target) {
  if (scan.read().wants == ItemRead::Wants::count)
    return "{\"count\":" + std::to_string(scan.count()) + "}\n";
  std::string page = "{\"items\":[";
  for (const Item& item : scan.items()) {
    if (&item != &scan.items().front()) page += ',';
    append_entry(page, item);
  }
  page += ']';
  if (scan.read().names.empty())
    page += ",\"next\":" +
            (scan.has_more() ? json::quoted(link_after(target, scan.items().back().name, scan.read().reverse))
                             : "null");
  return page + "}\n";
}

}  // namespace ringside::items
