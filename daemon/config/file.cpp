// Parses the YAML file: walks the document along the option table, and records the line and column of each
// value.

#include <algorithm>
#include <map>

#include "daemon/base/text.hpp"
#include "daemon/config/yaml.hpp"

namespace ringside::config {
namespace {

// Returns the option path that is most similar to an unknown one; empty: none.
std::string closest_path(const std::string& path) {
  std::vector<std::string> known;
  for (const auto& option : options()) {
    const std::string full(option.path);
    known.push_back(full);
    for (auto dot = full.find('.'); dot != full.npos; dot = full.find('.', dot + 1))
      known.push_back(full.substr(0, dot));
  }
  if (auto similar_path = closest(path, known); !similar_path.empty()) return similar_path;
  // The option may be in the wrong section (forward.suspect_timeout), so compare only the paths' last parts.
  const auto last_component = [](const std::string& full) { return full.substr(full.rfind('.') + 1); };
  const auto found = std::ranges::find(known, last_component(path), last_component);
  return found == known.end() ? "" : *found;
}

class FileParser {
 public:
  explicit FileParser(const std::string& file) : file_(file) {}

  Findings run(const std::string& text) {
    try {
      const auto [document, next] = load_yaml(text);
      if (!next.is_null())
        refuse(next, "", "found a second YAML document", "put all options in one document");
      if (document.IsMap())
        read_section("", document);
      else if (!document.IsNull())  // null: an empty file, or comments only
        refuse(document.Mark(), "", "expected options as key: value", "");
    } catch (const YAML::Exception& error) {
      refuse(error.mark, "", "not valid YAML: " + error.msg,
             error.msg == YAML::ErrorMsg::END_OF_MAP_FLOW
                 ? "close the braces, and quote any value that contains braces"
                 : "");
    }
    return std::move(findings_);
  }

 private:
  void read_section(const std::string& prefix, const YAML::Node& map) {
    std::map<std::string, int> lines;  // key -> line of its first occurrence
    for (const auto& pair : map) {
      const auto& key = pair.first;
      if (!key.IsScalar()) {
        refuse(key.Mark(), prefix, "a key must be a plain string", "");
        continue;
      }
      const auto path = prefix.empty() ? key.Scalar() : prefix + "." + key.Scalar();
      const auto [first, is_new] = lines.emplace(key.Scalar(), key.Mark().line + 1);
      if (is_new)
        read_pair(path, key.Mark(), pair.second, key.Scalar().find('.') != std::string::npos);
      else
        refuse(key.Mark(), path, "given twice, first on line " + std::to_string(first->second),
               "remove one of them");
    }
  }

  void read_pair(const std::string& path, const YAML::Mark& key, const YAML::Node& value, bool dotted) {
    if (dotted) return refuse(key, path, "unknown option", "sections are nested, not written with dots");
    if (const auto* option = find_option(path)) return read_option(*option, key, value);
    const auto is_below = [&path](const Option& option) { return option.path.starts_with(path + "."); };
    if (std::ranges::any_of(options(), is_below)) {
      if (value.IsMap()) return read_section(path, value);
      if (value.IsNull()) return;  // a section whose options are all commented out
      return refuse(value.Mark(), path, "is a section; expected options below it", "");
    }
    const auto similar_path = closest_path(path);
    refuse(key, path, "unknown option", similar_path.empty() ? "" : "did you mean " + similar_path + "?");
  }

  void read_option(const Option& option, const YAML::Mark& key, const YAML::Node& value) {
    const std::string path(option.path);
    if (value.IsNull()) return refuse(key, path, "has no value", "add a value or remove the line");
    if (has_type<List>(option)) return read_list(option, key, value);
    if (has_type<Map>(option)) return read_map(option, key, value);
    if (has_type<routes::Rules>(option)) return record_result(option, key, read_routes(value));
    if (has_type<QueueLimits>(option)) return record_result(option, key, read_queue_limits(value));
    if (has_type<Webhooks>(option)) return record_result(option, key, read_webhooks(value));
    if (!value.IsScalar())
      return refuse(value.Mark(), path,
                    "expected " + form_of(option) + ", found a " + (value.IsMap() ? "section" : "list"), "");
    record_value(option, key, value.Scalar());
  }

  void read_list(const Option& option, const YAML::Mark& key, const YAML::Node& value) {
    const std::string path(option.path);
    if (!value.IsSequence() && !value.IsScalar())
      return refuse(value.Mark(), path, "expected a list", "e.g. [a, b]");
    std::vector<YAML::Node> nodes(value.begin(), value.end());
    if (value.IsScalar() && !value.Scalar().empty()) nodes.push_back(value);  // a scalar: a list of one
    List list;
    const std::size_t problems = findings_.problems.size();
    for (const auto& node : nodes) {
      const auto error_text =
          node.IsScalar() ? check_item(option, List{node.Scalar()}) : "list items must be strings";
      if (!error_text.empty()) refuse(node.Mark(), path, error_text, "");
      if (node.IsScalar()) list.push_back(node.Scalar());
    }
    if (findings_.problems.size() == problems) record_value(option, key, list);
  }

  void read_map(const Option& option, const YAML::Mark& key, const YAML::Node& value) {
    const std::string path(option.path);
    if (!value.IsMap()) return refuse(value.Mark(), path, "expected a map", "e.g. {zone: eu, rack: r1}");
    Map map;
    const std::size_t problems = findings_.problems.size();
    for (const auto& pair : value) {
      const auto &name = pair.first, &text = pair.second;
      std::string error_text = "map values must be strings";
      if (name.IsScalar() && text.IsScalar()) {
        error_text = check_item(option, Map{std::pair(name.Scalar(), text.Scalar())});
        map.emplace_back(name.Scalar(), text.Scalar());
      }
      if (!error_text.empty()) refuse(name.Mark(), path, error_text, "");
    }
    if (findings_.problems.size() == problems) record_value(option, key, map);
  }

  template <class T>
  void record_result(const Option& option, const YAML::Mark& key, Found<T> found) {
    if (found) return record_value(option, key, std::move(*found));
    for (const Problem& problem : found.error()) report(problem);
  }

  // Checks one item of a list or map, so that an error points at the item. load.cpp checks the whole value.
  static std::string check_item(const Option& option, const Raw& value) {
    Config scratch;
    return assign(option, scratch, value).value_or("");
  }

  void record_value(const Option& option, const YAML::Mark& key, Raw value) {
    findings_.given.push_back(
        {&option, std::move(value), {Source::file, file_, key.line + 1, key.column + 1}});
  }

  void refuse(const YAML::Mark& mark, const std::string& path, const std::string& message,
              const std::string& suggestion) {
    report(problem_at(mark, path, message, suggestion));
  }

  void report(Problem problem) {
    problem.source = file_;
    findings_.problems.push_back(std::move(problem));
  }

  std::string file_;
  Findings findings_;
};

}  // namespace

Findings read_yaml(const std::string& name, const std::string& text) {
  return FileParser(name).run(text);
}

}  // namespace ringside::config
