#include "daemon/routes/json_pointer.hpp"

#include <nlohmann/json.hpp>
#include <utility>

#include "daemon/base/hex.hpp"
#include "daemon/base/text.hpp"
#include "daemon/json/text.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::routes {
namespace {

// Returns the name in lower case. Unicode's case folding also maps the Kelvin sign and the long s to ASCII.
std::string folded_name(std::string_view name) {
  std::string out;
  while (!name.empty()) {
    if (take_prefix(name, "\u212A")) {
      out += 'k';
    } else if (take_prefix(name, "\u017F")) {
      out += 's';
    } else {
      out += http::lower(name.front());
      name.remove_prefix(1);
    }
  }
  return out;
}

// Follows the pointer through the events of nlohmann's SAX parser. A handler that returns false stops the
// parser.
class JsonSearch {
 public:
  JsonSearch(const JsonPointer& pointer, JsonValue& found) : pointer_(pointer), found_(found) {}

  bool null() { return on_scalar('0', ""); }
  bool boolean(bool value) { return on_scalar('b', value ? "true" : "false"); }
  bool number_integer(std::int64_t value) { return on_scalar('n', std::to_string(value)); }
  bool number_unsigned(std::uint64_t value) { return on_scalar('n', std::to_string(value)); }
  bool number_float(double, const std::string& written) { return on_scalar('n', written); }
  bool string(const std::string& value) { return on_scalar('s', value); }
  bool start_object(std::size_t) { return open_container('{'); }
  bool start_array(std::size_t) { return open_container('['); }
  bool end_object() { return close_container(); }
  bool end_array() { return close_container(); }
  static bool binary(const auto&) { return false; }
  static bool parse_error(std::size_t, const std::string&, const auto&) { return false; }

  bool key(const std::string& name) {
    if (record_for_hash('k', name) || depth_ != followed_depth_) return true;
    if (const std::string& wanted = pointer_[depth_ - 1]; name != wanted) {
      found_.has_look_alike = found_.has_look_alike || folded_name(name) == folded_name(wanted);
      return true;
    }
    found_.has_duplicate_name = std::exchange(selected_name_depth_, depth_) >= depth_;
    is_next_value_selected_ = true;
    return !found_.has_duplicate_name;
  }

 private:
  // Call once at the start of each value. Returns whether the pointer leads to it or through it.
  bool is_selected() {
    if (depth_ != followed_depth_) return false;
    if (depth_ == 0) return true;
    return index_ ? std::to_string((*index_)++) == pointer_[depth_ - 1]
                  : std::exchange(is_next_value_selected_, false);
  }

  // If the pointer selects an object or array, records the events inside it so that it can be hashed. Returns
  // false for an event outside that container.
  bool record_for_hash(char kind, std::string_view text = {}) {
    if (recorded_events_)
      recorded_events_->append(1, kind).append(std::to_string(text.size())).append(":").append(text);
    return recorded_events_.has_value();
  }

  bool on_scalar(char kind, std::string_view text) {
    if (!record_for_hash(kind, text) && is_selected() && depth_ == pointer_.size()) found_.text = text;
    return true;
  }

  bool open_container(char bracket) {
    if (!record_for_hash(bracket) && is_selected()) {
      if (depth_ == pointer_.size()) {
        recorded_events_.emplace(1, bracket);
      } else {
        ++followed_depth_;
        index_ = bracket == '[' ? std::optional<std::size_t>(0) : std::nullopt;
      }
    }
    ++depth_;
    return true;
  }

  bool close_container() {
    --depth_;
    if (record_for_hash(')') && depth_ == pointer_.size())
      found_.text = hash_text(*std::exchange(recorded_events_, {}));
    if (followed_depth_ > depth_) {
      --followed_depth_;
      index_.reset();  // no later element of the parent can be selected
    }
    return true;
  }

  const JsonPointer& pointer_;
  JsonValue& found_;
  std::size_t depth_ = 0;                // number of open containers
  std::size_t followed_depth_ = 0;       // how many of the open containers are on the pointer's path
  std::size_t selected_name_depth_ = 0;  // depth of the last name that the pointer has selected
  bool is_next_value_selected_ = false;  // the next value belongs to the name just selected
  // The index of the next element, if the innermost container on the pointer's path is an array.
  std::optional<std::size_t> index_;
  std::optional<std::string> recorded_events_;
};

}  // namespace

std::optional<JsonPointer> parse_json_pointer(std::string_view text) {
  if (!text.starts_with('/')) return std::nullopt;
  JsonPointer pointer;
  while (!text.empty()) {
    if (take_prefix(text, "/")) {
      pointer.emplace_back();
    } else if (text.starts_with("~0") || text.starts_with("~1")) {
      pointer.back() += text[1] == '0' ? '~' : '/';
      text.remove_prefix(2);
    } else if (text.starts_with('~')) {
      return std::nullopt;
    } else {
      pointer.back() += text.front();
      text.remove_prefix(1);
    }
  }
  return pointer;
}

JsonValue find_json(std::string_view text, const JsonPointer& pointer) {
  JsonValue found;
  JsonSearch search(pointer, found);
  const auto repaired = json::without_lone_surrogates(text);
  if (repaired) text = *repaired;
  // Strip a trailing number, because the text may have been cut off in the middle of it. A complete object or
  // array never ends with a number.
  const std::string_view safe = text.substr(0, text.find_last_not_of("0123456789+-.eE") + 1);
  found.is_valid =
      nlohmann::ordered_json::sax_parse(safe.begin(), safe.end(), &search) && safe.size() == text.size();
  // Reject a value that itself contained a lone surrogate, because parsers decode those in different ways.
  return repaired && found.text.find("\uFFFD") != text.npos ? JsonValue() : found;
}

// Some parsers also accept UTF-16 and UTF-32 (RFC 4627 3). Those encodings return true here, so that the
// caller goes on to detect them as invalid JSON.
bool may_be_json(std::string_view start) {
  using namespace std::string_view_literals;
  const auto first = start.find_first_not_of(" \t\r\n\xEF\xBB\xBF\xFE\xFF\0"sv);  // also byte order marks
  if (first == start.npos) return true;
  const bool is_wide = start.find_first_of("\xFE\xFF\0"sv) < first;
  return (start[first] == '{' || start[first] == '[') &&
         (!is_wide || first + 1 == start.size() || start[first + 1] == 0);
}

std::string hash_text(std::string_view text) {
  std::uint64_t hash = 0xcbf29ce484222325;
  for (const char c : text) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
  return "#" + hex(hash, 16);
}

}  // namespace ringside::routes
