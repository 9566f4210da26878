#include "daemon/security/cluster_key.hpp"

#include <algorithm>
#include <charconv>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/security/secret.hpp"

namespace ringside::security {
namespace {

constexpr std::size_t id_digits = 8;
constexpr std::string_view version_line = "ringside-keyring 1";

bool parse_hex(std::string_view text, std::array<unsigned char, 32>& bytes) {
  if (text.size() != 2 * bytes.size()) return false;
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    const char* const pair = text.data() + 2 * i;
    if (std::from_chars(pair, pair + 2, bytes[i], 16).ptr != pair + 2) return false;
  }
  return true;
}

std::string id_of(const std::array<unsigned char, 32>& bytes) {
  const auto digest = sha256({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
  return hex(digest).substr(0, id_digits);
}

std::string checksum_line(std::string_view lines) {
  return "sha256 " + hex(sha256(lines)) + "\n";
}

}  // namespace

Result<ClusterKeys, std::string> parse_cluster_keys(std::string_view text) {
  ClusterKeys keys;
  for (const auto& [number, line] : secret_lines(text)) {
    const std::string where = "line " + std::to_string(number);
    ClusterKey key;
    if (!parse_hex(line, key.bytes))
      return where + " is not a key of 64 hex digits; `ringside keygen` creates one";
    key.id = id_of(key.bytes);
    if (std::ranges::any_of(keys, [&](const auto& known) { return known.id == key.id; }))
      return where + " repeats the key " + key.id + "; remove one of them";
    if (keys.size() == limits::cluster_keys)
      return "there are more than " + std::to_string(limits::cluster_keys) +
             " keys; remove those that no member uses any more";
    keys.push_back(std::move(key));
  }
  if (keys.empty()) return std::string("there is no key in it; `ringside keygen` creates one");
  return keys;
}

std::string new_key_text() {
  return hex(random_bytes<32>()) + "\n";
}

std::vector<std::string> Keyring::ids() const {
  std::vector<std::string> all;
  for (const auto& key : keys_) all.push_back(key.id);
  return all;
}

Result<void, std::string> Keyring::install(const ClusterKey& key) {
  const auto known = std::ranges::find(keys_, key.id, &ClusterKey::id);
  if (known != keys_.end()) {
    if (known->bytes == key.bytes) return {};
    return "another key has the id " + key.id + " already; create a new one";
  }
  if (keys_.size() >= limits::cluster_keys)
    return "it has " + std::to_string(limits::cluster_keys) + " keys, the maximum; remove one first";
  keys_.push_back(key);
  return {};
}

Result<void, std::string> Keyring::use(std::string_view id) {
  const auto found = std::ranges::find(keys_, id, &ClusterKey::id);
  if (found == keys_.end()) return "it has no key " + std::string(id) + "; install that first";
  std::rotate(keys_.begin(), found, found + 1);
  return {};
}

Result<void, std::string> Keyring::remove(std::string_view id) {
  const auto found = std::ranges::find(keys_, id, &ClusterKey::id);
  if (found == keys_.end()) return {};
  if (found == keys_.begin())
    return "it makes outgoing connections with the key " + std::string(id) + "; use another one first";
  keys_.erase(found);
  return {};
}

std::string to_text(const StoredKeyring& stored) {
  std::string text = std::string(version_line) + "\n";
  for (const auto& id : stored.file_ids) text += "file " + id + "\n";
  for (const auto& key : stored.keys) text += "key " + hex(key.bytes) + "\n";
  return text + checksum_line(text);
}

Result<StoredKeyring, std::string> parse_stored_keyring(std::string_view text) {
  const auto last = text.rfind("sha256 ");
  if (last == std::string_view::npos || text.substr(last) != checksum_line(text.substr(0, last)))
    return std::string("its checksum is wrong, so it was truncated or edited");
  std::string_view rest = text.substr(0, last);
  if (take_until(rest, '\n') != version_line)
    return std::string("it was written by another version of ringside");
  StoredKeyring stored;
  std::string keys;
  while (!rest.empty()) {
    auto line = take_until(rest, '\n');
    if (take_prefix(line, "file "))
      stored.file_ids.emplace_back(line);
    else if (take_prefix(line, "key "))
      keys += std::string(line) + "\n";
    else
      return std::string("it contains a line that this version of ringside does not recognise");
  }
  auto parsed = parse_cluster_keys(keys);
  if (!parsed) return std::move(parsed).error();
  stored.keys = std::move(*parsed);
  return stored;
}

bool overrides_key_file(const StoredKeyring& stored, const ClusterKeys& file) {
  return std::ranges::equal(stored.file_ids, file, {}, {}, &ClusterKey::id);
}

}  // namespace ringside::security
