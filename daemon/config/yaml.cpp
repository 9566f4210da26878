// Parses YAML, and guards against two endless loops in yaml-cpp. Some bytes, such as 0x04, can make it loop,
// so check_text() refuses them first. An extra closing bracket yields an endless series of documents, so only
// two are read. Nesting and aliases need no guard: yaml-cpp limits the depth and does not copy aliases.
#include "daemon/config/yaml.hpp"

#include <yaml-cpp/eventhandler.h>

#include <algorithm>
#include <sstream>

#include "daemon/base/joined.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/base/utf8.hpp"

namespace ringside::config {
namespace {

// False for control bytes other than tab, LF and CR, and for 0xFE and 0xFF, which never occur in UTF-8.
bool is_text(char c) {
  const auto byte = static_cast<unsigned char>(c);
  return c == '\t' || c == '\n' || c == '\r' || (byte >= 0x20 && byte != 0x7f && byte < 0xfe);
}

void check_text(const std::string& text) {
  YAML::Mark mark;
  if (text.size() > limits::config_bytes)
    throw YAML::ParserException(mark, "it has more than " + std::to_string(limits::config_bytes) + " bytes");
  for (const char c : text) {
    if (!is_text(c))
      throw YAML::ParserException(mark, "found a byte that is not text; the file must be UTF-8");
    ++mark.column;
    if (c == '\n') ++mark.line, mark.column = 0;
  }
}

// Records where a document begins, and refuses scalars that are not UTF-8. A check of the file's bytes would
// miss the escapes \_ and \N, which yaml-cpp 0.7 decodes to Latin-1.
class DocumentCheck : public YAML::EventHandler {
 public:
  void OnDocumentStart(const YAML::Mark& mark) override { at = mark; }
  void OnDocumentEnd() override {}
  void OnNull(const YAML::Mark&, YAML::anchor_t) override {}
  void OnAlias(const YAML::Mark&, YAML::anchor_t) override {}
  void OnScalar(const YAML::Mark& mark, const std::string&, YAML::anchor_t,
                const std::string& text) override {
    if (!is_utf8(text))
      throw YAML::ParserException(
          mark, "found a string that is not UTF-8; convert it, or use escapes such as \\u00a0");
  }
  void OnSequenceStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                       YAML::EmitterStyle::value) override {}
  void OnSequenceEnd() override {}
  void OnMapStart(const YAML::Mark&, const std::string&, YAML::anchor_t, YAML::EmitterStyle::value) override {
  }
  void OnMapEnd() override {}

  YAML::Mark at = YAML::Mark::null_mark();
};

}  // namespace

std::pair<YAML::Node, YAML::Mark> load_yaml(const std::string& text) {
  check_text(text);
  std::istringstream stream(text);
  YAML::Parser parser(stream);
  DocumentCheck first, other;
  if (parser.HandleNextDocument(first)) parser.HandleNextDocument(other);
  return {YAML::Load(text), other.at};
}

Problem problem_at(const YAML::Mark& mark, std::string_view path, const std::string& message,
                   const std::string& suggestion) {
  const bool known = !mark.is_null();
  return {"", known ? mark.line + 1 : 0, known ? mark.column + 1 : 0, std::string(path), message, suggestion};
}

bool ListReader::expect_list(const YAML::Node& node) {
  if (!node.IsSequence()) refuse(node.Mark(), "expected a list of " + noun + "s", "e.g. - " + example);
  return node.IsSequence();
}

ListReader::Marks ListReader::read_item(const YAML::Node& item, const FieldHandler& on_field) {
  ++number;
  Marks marks{{"", item.Mark()}};
  if (!item.IsMap()) {
    refuse(item.Mark(), "expected a map", "e.g. " + example);
    return marks;
  }
  for (const auto& pair : item) {
    const YAML::Mark key = pair.first.Mark();
    const std::string& name = pair.first.Scalar();
    if (!pair.first.IsScalar()) {
      refuse(key, "a key must be a plain string");
    } else if (std::ranges::find(keys, name) == keys.end()) {
      const auto similar_key = closest(name, keys);
      refuse(key, "unknown option " + quote(name),
             similar_key.empty() ? "a " + noun + " has " + joined(keys, ", ")
                                 : "did you mean " + similar_key + "?");
    } else if (!marks.emplace(name, key).second) {
      refuse(key, name + " is given twice", "remove one of them");
    } else {
      on_field(name, key, pair.second);
    }
  }
  return marks;
}

void ListReader::refuse(const YAML::Mark& mark, const std::string& message, const std::string& suggestion) {
  const std::string which = number == 0 ? "" : noun + " " + std::to_string(number) + ": ";
  problems.push_back(problem_at(mark, path, which + message, suggestion));
}

}  // namespace ringside::config
