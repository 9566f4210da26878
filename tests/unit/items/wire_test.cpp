// The calls and effects of items, and the pages that answer reads.
#include "daemon/items/wire.hpp"

#include <nlohmann/json.hpp>

#include "tests/unit/items/model.hpp"

namespace ringside::items::wire_test {
namespace {

using Catch::Contains;
using namespace reference;

// Describes the changes of a call for the key "k", or its error. `rest` follows the key in the target.
std::string parsed(std::string_view method, const std::string& rest, std::string_view body = {},
                   std::vector<http::Field> fields = {}) {
  const std::string target = "/v1/items/k" + rest;
  http::RequestHead head;
  head.method = method;
  head.target = target;
  head.fields = std::move(fields);
  const auto changes = parse_changes("k", head, body);
  if (!changes) return std::to_string(api::row(changes.error().code).status) + " " + changes.error().detail;
  std::string text;
  for (const ItemChange& change : *changes) {
    if (const auto* range = std::get_if<Range>(&change))
      text += "[" + range->start + "," + range->end + ");";
    else if (const Put& each = std::get<Put>(change); each.content)
      text.append(each.name + "=").append(each.content->bytes()).append(" ").append(each.content->type()) +=
          ';';
    else
      text += "-" + each.name + ";";
  }
  return text;
}

ItemRead read_of(const std::string& target) {
  const auto read = parse_read("k", target);
  INFO((read ? "" : read.error().detail));
  REQUIRE(read.has_value());
  return *read;
}

std::string page_of(const std::string& target, const Changes& changes) {
  Overlay overlay;
  overlay.add(changes);
  return render_page(Scan(read_of(target), overlay, true), target);
}

ItemChange typed(std::string name, std::string_view content, std::string_view type) {
  return Put{std::move(name), keys::Value::make(content, type)};
}

}  // namespace

TEST_CASE("PUT and DELETE change one item or a range") {
  CHECK(parsed("PUT", "/a/b%20c+", "x", {{"Content-Type", "a/b", http::Name::content_type}}) ==
        "a/b c+=x a/b;");
  CHECK(parsed("PUT", "/a") == "a= application/octet-stream;");
  CHECK(parsed("DELETE", "/%C3%A4") == "-\xc3\xa4;");
  CHECK(parsed("DELETE", "?prefix=") == "[,\xff);");
  CHECK(parsed("DELETE", "?end=b") == "[,b);");
  CHECK(parsed("DELETE", "?prefix=a&start=a1&end=b") == "[a1,a\xff);");
}

TEST_CASE("a POST has the effects of items, in their order") {
  CHECK(
      parsed("POST", "",
             R"([{"put": "a", "json": 12345678901234567890}, {"delete": "a"}, {"put": "b", "base64": "eA=="},
                               {"delete_range": {"start": "c", "end": null}}, {"put": "d", "text": "y", "type": "a/b"}])") ==
      "a=12345678901234567890 application/json;-a;b=x application/octet-stream;[c,\xff);d=y a/b;");
  CHECK(parsed("POST", "", "[]").empty());
}

TEST_CASE("a bad change is refused with its reason") {
  const auto [method, rest, body, reason] =
      GENERATE(table<std::string, std::string, std::string, std::string>({
          {"PUT", "/", "", "cannot be empty"},
          {"PUT", "/a%00", "", "UTF-8 without NUL"},
          {"PUT", "/%FF", "", "UTF-8 without NUL"},
          {"PUT", "/a%2", "", "two hex digits"},
          {"PUT", "/a?b", "", "takes no parameters"},
          {"PUT", "", "", "405 "},
          {"POST", "/a", "[]", "405 "},
          {"DELETE", "/a", "x", "cannot have a body"},
          {"DELETE", "", "", "needs a prefix, a start or an end"},
          {"DELETE", "?start=", "", "needs a prefix, a start or an end"},
          {"DELETE", "?prefix=a&end=", "", "end cannot be empty"},
          {"DELETE", "?start=b&end=a", "", "start comes after end"},
          {"DELETE", "?prefix=a&limit=1", "", "limit"},
          {"POST", "?prefix=a", "[]", "takes no parameters"},
          {"POST", "", R"({"delete": "a"})", "JSON array"},
          {"POST", "", R"([{"send": "a"}])", "400 "},
          {"POST", "", R"([{"delete": "\ud800"}])", "lone surrogate"},
          {"POST", "", R"([{"delete_range": {}}])", "needs a prefix, a start or an end"},
          {"POST", "", R"([{"delete_range": {"prefix": "", "until": "b"}}])", "until"},
          {"POST", "", R"([{"delete_range": {"end": "a", "end": "b"}}])", "once each"},
      }));
  CAPTURE(method, rest, body);
  CHECK_THAT(parsed(method, rest, body), Catch::StartsWith("4") && Contains(reason));
}

TEST_CASE("a change with a condition is refused rather than made unconditionally") {
  CHECK_THAT(parsed("PUT", "/a", "", {{"If-None-Match", "*"}}), Contains("400 items have no versions"));
}

TEST_CASE("names and contents are accepted up to their limits") {
  const std::string name(limits::item_name_bytes, 'n'), content(limits::item_bytes, 'x');
  CHECK(parsed("PUT", "/" + name, content).starts_with(name + "=x"));
  CHECK_THAT(parsed("PUT", "/n" + name), Contains("has 1025 bytes, and the limit is 1024"));
  CHECK_THAT(parsed("PUT", "/big", content + "x"), Catch::StartsWith("413 ") && Contains("big"));
  const std::size_t room = limits::state_key_bytes - name.size();
  CHECK(parse_read(std::string(room, 'k'), "/v1/items/k/" + name).has_value());
  CHECK_FALSE(parse_read(std::string(room - 1, 'k') + "%", "/v1/items/k/" + name).has_value());
}

TEST_CASE("a read selects names or a range") {
  CHECK(read_of("/v1/items/k/a/b").names == std::vector<std::string>{"a/b"});
  CHECK(read_of("/v1/items/k?name=b&name=a+&name=b").names == std::vector<std::string>{"a+", "b"});
  const ItemRead all = read_of("/v1/items/k");
  CHECK((all.range == Range() && all.limit == 100 && all.wants == ItemRead::Wants::contents && !all.reverse));
  const ItemRead down = read_of("/v1/items/k?start=a&end=z&after=m&reverse=true&names_only=true&limit=1000");
  CHECK((down.range == Range{"a", "m"} && down.limit == 1000 && down.wants == ItemRead::Wants::names &&
         down.reverse));
  CHECK(read_of("/v1/items/k?count=true&prefix=a").wants == ItemRead::Wants::count);
}

TEST_CASE("a bad read is refused") {
  const std::string query =
      GENERATE("limit=0", "limit=1001", "limit=x", "reverse=maybe", "count=true&limit=5",
               "name=", "name=a&limit=1", "prefix=%FF", "prefx=a", "end=");
  CAPTURE(query);
  CHECK_FALSE(parse_read("k", "/v1/items/k?" + query).has_value());
}

TEST_CASE("a page shows each content as JSON, text or base64, depending on its type and validity") {
  const Changes changes{typed("a", "[1.000000000000000000001]", "application/json"),
                        typed("b", "{", "application/json"), typed("c", "\"\n", "text/plain"),
                        typed("d", "\xff", "text/plain")};
  CHECK(
      page_of("/v1/items/k", changes) ==
      R"({"items":[{"name":"a","type":"application/json","json":[1.000000000000000000001]},)"
      R"({"name":"b","type":"application/json","base64":"ew=="},{"name":"c","type":"text/plain","text":"\"\n"},)"
      R"({"name":"d","type":"text/plain","base64":"/w=="}],"next":null})"
      "\n");
  CHECK(page_of("/v1/items/k?prefix=c&names_only=true", changes) ==
        R"({"items":[{"name":"c","type":"text/plain","bytes":2}],"next":null})"
        "\n");
  CHECK(page_of("/v1/items/k?name=x", changes) == "{\"items\":[]}\n");
  CHECK(page_of("/v1/items/k?count=true&start=b", changes) == "{\"count\":3}\n");
}

TEST_CASE("the links of pages lead through all items of the range") {
  const bool reverse = GENERATE(false, true);
  std::vector<std::string> names{"p", "p %&+=?#", "p/", "p\xc3\xa4"}, seen;
  Changes changes{put_of("o", ""), put_of("q", "")};
  for (const std::string& name : names) changes.push_back(put_of(name, ""));
  for (nlohmann::json next =
           std::string("/v1/items/k?limit=1&prefix=p&reverse=") + (reverse ? "true" : "false");
       !next.is_null() && seen.size() < 9;) {
    const auto page = nlohmann::json::parse(page_of(next.get<std::string>(), changes));
    seen.push_back(page.at("items").at(0).at("name").get<std::string>());
    next = page.at("next");
  }
  if (reverse) std::ranges::reverse(names);
  CHECK(seen == names);
}

}  // namespace ringside::items::wire_test
