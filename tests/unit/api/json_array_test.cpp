// json::ArrayReader, which reads the body of POST /v1/effects.
#include <catch2/catch.hpp>

#include "daemon/json/text.hpp"

namespace ringside::json_array_test {
namespace {

std::optional<std::vector<std::string_view>> read_all(std::string_view text) {
  json::ArrayReader reader(text);
  std::vector<std::string_view> elements;
  while (const auto element = reader.next()) {
    if (element->empty()) return elements;
    elements.push_back(*element);
  }
  return std::nullopt;
}

}  // namespace

TEST_CASE("reading an array in steps agrees with validating it as a whole") {
  const std::string whole = R"( [ {"a": ["],\"\\", {}]} ,1,"" , [[]],null ] )";
  std::vector<std::string> texts{whole, "[]",    "[ ]", "",    "[,]",       "[1,]",
                                 "[]]", "[] []", "{}",  "[}]", "[\"\xff\"]"};
  for (std::size_t at = 0; at < whole.size(); ++at) {
    texts.push_back(whole.substr(0, at));
    texts.push_back(std::string(whole).erase(at, 1));
    for (const char c : std::string_view("[]{},\"\\ 1"))
      texts.push_back(std::string(whole).replace(at, 1, 1, c));
  }
  REQUIRE(read_all(whole).value().size() == 5);
  for (const std::string& text : texts) {
    CAPTURE(text);
    CHECK(read_all(text) == json::elements_of(text));
  }
}

}  // namespace ringside::json_array_test
