// Calls of /v1/items. The payload is the part of the target after the key, and then a line feed and the body. Flags 0
// and 1 choose the method. A call is refused with a reason, or has only names that the store and JSON can hold. Whatever
// it puts can be read back through valid pages.
#include <array>
#include <nlohmann/json.hpp>

#include "daemon/base/text.hpp"
#include "daemon/base/utf8.hpp"
#include "daemon/items/wire.hpp"
#include "tests/fuzz/targets.hpp"

namespace ringside::fuzz {
namespace {

void check_item_name(std::string_view name) {
  require(!name.empty() && name.size() <= limits::item_name_bytes && is_utf8(name) &&
              name.find('\0') == name.npos,
          "an item with a bad name");
}

// Follows the links from `target`, and returns how many items the pages have.
std::size_t count_in_pages(std::string target, const items::Overlay& overlay) {
  for (std::size_t count = 0;;) {
    const auto read = items::parse_read("k", target);
    require(read.has_value(), "a link that is refused");
    for (const std::string& name : read->names) check_item_name(name);
    const items::Scan scan(*read, overlay, true);
    const auto page = nlohmann::json::parse(items::render_page(scan, target), nullptr, false);
    require(page.is_object(), "a page that is no JSON");
    count += scan.count();
    require(count <= overlay.items().size(), "pages that repeat an item");
    if (!scan.has_more()) return count;
    target = page.at("next").get<std::string>();
  }
}

void check_item_read(const std::string& target) {
  if (const auto read = items::parse_read("k", target); !read)
    return require(!read.error().detail.empty(), "a refusal without a reason");
  items::Overlay overlay;
  for (const char* name : {"a", "a&b", "a/b", "z", "\xc3\xa4"})
    overlay.add(std::array<items::ItemChange, 1>{items::Put{name, keys::Value::make("x")}});
  count_in_pages(target, overlay);
}

}  // namespace

void items_call(const Input& input) {
  std::string_view body = input.payload().substr(0, 4096);  // a JSON value is destroyed recursively
  const std::string_view rest = take_until(body, '\n');
  const bool is_delimited = rest.starts_with('/') || rest.starts_with('?');
  const std::string target = "/v1/items/k" + std::string(is_delimited ? rest : "");
  http::RequestHead head;
  head.method = std::array{"GET", "PUT", "DELETE", "POST"}[input.flags() % 4];
  head.target = target;
  if (head.method == "GET") return check_item_read(target);

  const auto changes = items::parse_changes("k", head, body);
  if (!changes) return require(!changes.error().detail.empty(), "a refusal without a reason");
  items::Overlay overlay;
  overlay.add(*changes);
  std::size_t count = 0;
  for (const auto& [name, content] : overlay.items()) {
    check_item_name(name);
    if (content) ++count;
  }
  require(count_in_pages("/v1/items/k?limit=2", overlay) == count, "pages that miss an item");
}

const FeatureTarget items_call_target("items_call", items_call);

}  // namespace ringside::fuzz
