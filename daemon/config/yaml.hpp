// YAML parsing for the file, and for options that are lists of maps (routes, events.webhooks). These options
// use the same YAML in the file and as one text in a flag or a variable. Private to config/.
#pragma once

#include <yaml-cpp/yaml.h>

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "daemon/config/sources.hpp"

namespace ringside::config {

// Parses the first document, and sets `second` to the start of a second one (a null mark if there is none).
// Throws YAML::Exception, with the position, if the text is not YAML.
YAML::Node load_yaml(const std::string& text, YAML::Mark& second);

// `mark`: the position in the file, or a null mark.
Problem problem_at(const YAML::Mark& mark, std::string_view path, const std::string& message,
                   const std::string& suggestion);

// Checks the shape of a list of maps, and collects the problems of its entries.
struct ListReader {
  using Marks = std::map<std::string, YAML::Mark>;  // positions of the keys of a map; "": of the map itself
  using TakeField =
      std::function<void(const std::string& name, const YAML::Mark& key, const YAML::Node& value)>;

  std::string path;               // of the option
  std::string noun;               // for one entry: "route"
  std::string example;            // of one entry
  std::vector<std::string> keys;  // that an entry may have
  std::size_t number = 0;         // of the entry that problems belong to, from 1; 0: the list itself
  std::vector<Problem> problems{};

  // Reports a problem unless `node` is a list.
  [[nodiscard]] bool expect_list(const YAML::Node& node);
  // Reads the next entry. `take` gets each key that is known and not repeated.
  Marks read_entry(const YAML::Node& entry, const TakeField& take);
  void refuse(const YAML::Mark& mark, const std::string& message, const std::string& suggestion = "");
};

// Parses the value of the option `path` from a text. An empty text is an empty list.
template <class T>
Found<T> read_list(const std::string& text, std::string_view path, Found<T> (*read)(const YAML::Node&)) {
  const auto wrong = [&](const std::string& what) {
    return Found<T>{{}, {problem_at(YAML::Mark::null_mark(), path, what, "")}};
  };
  try {
    YAML::Mark second;
    const auto document = load_yaml(text, second);
    if (!second.is_null()) return wrong("a second YAML document");
    return document.IsNull() ? Found<T>{} : read(document);
  } catch (const YAML::Exception& error) {
    return wrong("not valid YAML: " + error.msg);
  }
}

}  // namespace ringside::config
