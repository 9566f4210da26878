// YAML parsing for the configuration file, and for the options that are lists of maps (routes, queues,
// events.webhooks). Those options take the same YAML whether they are in the file, a flag or a variable.
// Private to config/.
#pragma once

#include <yaml-cpp/yaml.h>

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "daemon/config/sources.hpp"

namespace ringside::config {

// Returns the first document, and the start of a second one (a null mark if there is none).
// Throws YAML::Exception, with the position, if the text is not YAML.
std::pair<YAML::Node, YAML::Mark> load_yaml(const std::string& text);

// Creates a Problem at `mark`, which is a position in the file or a null mark.
Problem problem_at(const YAML::Mark& mark, std::string_view path, const std::string& message,
                   const std::string& suggestion);

// Checks the shape of a list of maps, and collects the problems of its items.
struct ListReader {
  using Marks = std::map<std::string, YAML::Mark>;  // key -> position in the YAML; "" -> the map's position
  using FieldHandler =
      std::function<void(const std::string& name, const YAML::Mark& key, const YAML::Node& value)>;

  std::string path;               // the option's path
  std::string noun;               // what messages call one item: "route"
  std::string example;            // an example item, for messages
  std::vector<std::string> keys;  // the keys that an item may have
  std::size_t number = 0;         // the item that new problems belong to, from 1; 0: the list itself
  std::vector<Problem> problems{};

  // Reports a problem unless `node` is a list.
  [[nodiscard]] bool expect_list(const YAML::Node& node);
  // Reads the next item. `on_field` gets each key that is known and not repeated.
  Marks read_item(const YAML::Node& item, const FieldHandler& on_field);
  void refuse(const YAML::Mark& mark, const std::string& message, const std::string& suggestion = "");
};

// The parsed value of an option that is a list of maps, or its problems. The caller sets Problem::source.
template <class T>
using Found = Result<T, std::vector<Problem>>;
Found<routes::Rules> read_routes(const YAML::Node&);
Found<QueueLimits> read_queue_limits(const YAML::Node&);
Found<Webhooks> read_webhooks(const YAML::Node&);

}  // namespace ringside::config
