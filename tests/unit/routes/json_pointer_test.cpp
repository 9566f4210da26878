// The search without a document, beside nlohmann's own pointers.
#include "daemon/routes/json_pointer.hpp"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "daemon/base/rng.hpp"

namespace json_pointer_test {

using namespace ringside;
using namespace ringside::routes;
using Json = nlohmann::json;

namespace {

// Few names, so that a random pointer often leads somewhere, and a name occurs at several depths.
constexpr std::array<const char*, 4> names{"0", "1", "a/~", ""};

Json any_value(Rng& rng, int depth) {
  switch (depth == 0 ? 4 + rng.below(2) : rng.below(depth < 3 ? 8 : 4)) {
    case 0: return rng.chance(1, 2) ? Json() : Json(rng.chance(1, 2));
    case 1: return static_cast<int>(rng.below(2000)) - 1000;
    case 2: return static_cast<double>(rng.below(1000)) / 8;
    case 3: return names[rng.below(names.size())];
    case 4:
    case 6: {
      Json array = Json::array();
      for (auto count = rng.below(4); count > 0; --count) array.push_back(any_value(rng, depth + 1));
      return array;
    }
    default: {
      Json object = Json::object();
      for (const char* name : names)
        if (rng.chance(2, 3)) object[name] = any_value(rng, depth + 1);
      return object;
    }
  }
}

// nlohmann's contains() throws for an empty token in an array.
std::string expected(const Json& document, const Json::json_pointer& pointer) try {
  if (!document.contains(pointer)) return "";
  const Json& value = document.at(pointer);
  if (value.is_structured()) return find_json("[" + value.dump() + "]", {"0"}).text;
  return value.is_null() ? "" : value.is_string() ? value.get<std::string>() : value.dump();
} catch (const Json::exception&) {
  return "";
}

}  // namespace

TEST_CASE("a pointer finds what nlohmann's pointer finds, and in the start of a text that or nothing") {
  Rng rng(1);
  int found = 0;
  for (int i = 0; i < 1500; ++i) {
    const Json document = any_value(rng, 0);
    Json::json_pointer pointer;
    for (auto count = 1 + rng.below(3); count > 0; --count)
      pointer /= std::string(names[rng.below(names.size())]);
    const std::string text = document.dump(rng.chance(1, 2) ? 1 : -1), path = pointer.to_string();
    const std::string start = text.substr(0, rng.below(text.size()));
    CAPTURE(text, path, start);
    const JsonPointer tokens = parse_json_pointer(path).value();
    const JsonValue whole = find_json(text, tokens), part = find_json(start, tokens);
    REQUIRE(whole.text == expected(document, pointer));
    REQUIRE((whole.is_valid && !whole.has_duplicate_name));
    REQUIRE((!part.is_valid && (part.text.empty() || part.text == whole.text)));
    found += !whole.text.empty();
  }
  CHECK(found > 200);
}

TEST_CASE("a pointer begins with a slash, and has no other escapes than ~0 and ~1") {
  CHECK(parse_json_pointer("/~01//a") == JsonPointer{"~1", "", "a"});
  for (const char* text : {"", "a", "/~", "/~2"}) CHECK_FALSE(parse_json_pointer(text));
}

TEST_CASE("deep nesting does not exhaust the stack") {
  const std::string deep = std::string(100'000, '[') + std::string(100'000, ']');
  const JsonValue found = find_json(deep, {"0"});
  CHECK(found.is_valid);
  CHECK(found.text.starts_with('#'));
}

}  // namespace json_pointer_test
