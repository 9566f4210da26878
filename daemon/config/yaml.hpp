// YAML parsing for the file, and for options that are lists of maps (routes, events.webhooks). These options
// use the same YAML in the file and as one text in a flag or a variable. Private to config/.
#pragma once

#include <yaml-cpp/yaml.h>

#include <string>
#include <string_view>

#include "daemon/config/sources.hpp"

namespace ringside::config {

// Parses the first document, and sets `second` to the start of a second one (a null mark if there is none).
// Throws YAML::Exception, with the position, if the text is not YAML.
YAML::Node load_yaml(const std::string& text, YAML::Mark& second);

// A text in double quotes, as YAML.
std::string in_quotes(const std::string& text);

// `mark`: the position in the file, or a null mark.
Problem problem_at(const YAML::Mark& mark, std::string_view path, const std::string& message,
                   const std::string& suggestion);

// Parses the value of the option `path` from a text. An empty text is an empty list.
template <class Found>
Found read_list(const std::string& text, std::string_view path, Found (*read)(const YAML::Node&)) {
  const auto wrong = [&](const std::string& what) {
    return Found{{}, {problem_at(YAML::Mark::null_mark(), path, what, "")}};
  };
  try {
    YAML::Mark second;
    const auto document = load_yaml(text, second);
    if (!second.is_null()) return wrong("a second YAML document");
    return document.IsNull() ? Found{} : read(document);
  } catch (const YAML::Exception& error) {
    return wrong("not valid YAML: " + error.msg);
  }
}

}  // namespace ringside::config
