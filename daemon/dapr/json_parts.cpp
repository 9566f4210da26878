#include "daemon/dapr/json_parts.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "proto/http/message.hpp"

namespace ringside::dapr {
namespace {

constexpr std::string_view spaces = " \t\r\n";

// Walks through a text that is known to be valid JSON.
class Walker {
 public:
  explicit Walker(std::string_view text) : text_(text) { skip_spaces(); }

  [[nodiscard]] char next() const { return at_ < text_.size() ? text_[at_] : '\0'; }
  void step() {
    ++at_;
    skip_spaces();
  }
  std::string_view take_value() {
    const std::size_t begin = at_;
    std::size_t depth = 0;
    do {
      const char c = text_[at_];
      if (c == '"') {
        skip_string();
      } else if (c == '{' || c == '[') {
        ++depth;
        ++at_;
      } else if (c == '}' || c == ']') {
        --depth;
        ++at_;
      } else if (depth > 0) {
        ++at_;
      } else {
        at_ = std::min(text_.find_first_of(",]} \t\r\n", at_), text_.size());
      }
    } while (depth > 0);
    const auto value = text_.substr(begin, at_ - begin);
    skip_spaces();
    return value;
  }

 private:
  void skip_spaces() { at_ = std::min(text_.find_first_not_of(spaces, at_), text_.size()); }
  void skip_string() {
    for (++at_; text_[at_] != '"'; ++at_)
      if (text_[at_] == '\\') ++at_;
    ++at_;
  }

  std::string_view text_;
  std::size_t at_ = 0;
};

}  // namespace

std::optional<Members> members_of(std::string_view json) {
  Walker walker(json);
  if (walker.next() != '{' || !nlohmann::ordered_json::accept(json)) return std::nullopt;
  Members members;
  for (walker.step(); walker.next() != '}';) {
    auto name = string_of(walker.take_value());
    walker.step();  // the colon
    members.emplace_back(std::move(*name), walker.take_value());
    if (walker.next() == ',') walker.step();
  }
  return members;
}

std::optional<std::vector<std::string_view>> elements_of(std::string_view json) {
  Walker walker(json);
  if (walker.next() != '[' || !nlohmann::ordered_json::accept(json)) return std::nullopt;
  std::vector<std::string_view> elements;
  for (walker.step(); walker.next() != ']';) {
    elements.push_back(walker.take_value());
    if (walker.next() == ',') walker.step();
  }
  return elements;
}

std::string_view member(const Members& members, std::string_view name) {
  const auto found = std::find_if(members.rbegin(), members.rend(), [name](const auto& each) {
    return http::equals_ignore_case(each.first, name);
  });
  return found == members.rend() ? std::string_view() : found->second;
}

std::optional<std::string> string_of(std::string_view json) {
  if (!json.starts_with('"')) return std::nullopt;
  if (json.size() >= 2 && json.find('\\') == json.npos) return std::string(json.substr(1, json.size() - 2));
  auto text = nlohmann::ordered_json::parse(json, nullptr, false);
  if (!text.is_string()) return std::nullopt;
  return std::move(text.get_ref<std::string&>());
}

std::string to_json(std::string_view text) {
  return nlohmann::ordered_json(text).dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

}  // namespace ringside::dapr
