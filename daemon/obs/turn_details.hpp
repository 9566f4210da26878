// What led to a turn and what came of it, for developers who follow a request from key to key (decisions/0142).
// A turn is the handling of one request while it has exclusive access to its key.
//
// These details may be personal data. Like the key's value, they need the role `app`, and an erasure removes them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/limits.hpp"

namespace ringside::obs {

// A turn's trigger, or one of its effects. Whichever of the last three fields don't apply are empty.
struct TurnLink {
  std::string_view kind;    // such as "client" or "send"
  std::string_view key{};   // the key at the other end
  std::string_view name{};  // such as a path, or the name of a stream
  std::string_view id{};    // of a message or a socket

  friend bool operator==(const TurnLink&, const TurnLink&) = default;
};

// A bounded list of links. Every turn records at least one, so they are packed into a single reusable buffer.
class TurnLinks {
 public:
  // Copies the link, and truncates each field to limits::turn_link_field_bytes. Once a link doesn't fit into
  // limits::turn_links_bytes, it and all later ones are only counted.
  void add(const TurnLink& link) {
    const auto fields = {cut(link.kind), cut(link.key), cut(link.name), cut(link.id)};
    std::size_t size = packed_.size();
    for (const std::string_view field : fields) size += 1 + field.size();
    if (omitted_ > 0 || size > limits::turn_links_bytes) return void(++omitted_);
    packed_.resize_and_overwrite(size, [&, used = packed_.size()](char* bytes, std::size_t) {
      char* next = bytes + used;
      for (const std::string_view field : fields) {
        *next++ = static_cast<char>(field.size());
        next = std::ranges::copy(field, next).out;
      }
      return size;
    });
  }
  void clear() {
    packed_.clear();
    omitted_ = 0;
  }

  // The links in the order of add(). They point into this object.
  [[nodiscard]] std::vector<TurnLink> listed() const {
    std::vector<TurnLink> links;
    std::string_view rest = packed_;
    const auto take = [&rest] {
      const std::string_view field = rest.substr(1, static_cast<std::uint8_t>(rest.front()));
      rest.remove_prefix(1 + field.size());
      return field;
    };
    while (!rest.empty()) links.push_back({take(), take(), take(), take()});
    return links;
  }
  [[nodiscard]] std::size_t omitted() const { return omitted_; }
  [[nodiscard]] static bool may_be_truncated(std::string_view field) {
    return field.size() == limits::turn_link_field_bytes;
  }

 private:
  static_assert(limits::turn_link_field_bytes <= UINT8_MAX);
  static std::string_view cut(std::string_view field) {
    return field.substr(0, limits::turn_link_field_bytes);
  }

  std::string packed_;  // each field is a byte with its size, followed by its text
  std::size_t omitted_ = 0;
};

struct TurnDetails {
  std::string key{};       // truncated to limits::turn_link_field_bytes
  TurnLinks trigger{};     // exactly one link, or none after an erasure
  TurnLinks effects{};     // what the turn committed, apart from the key's value
  std::string response{};  // if the turn failed: the start of the error response
};

// The keys whose details are to be removed.
struct ErasedKeys {
  std::string text;  // one key, or their prefix
  bool is_prefix = false;

  // Compares only as much as TurnDetails::key has room for, so in doubt it erases too much.
  [[nodiscard]] bool has(std::string_view key) const {
    const auto wanted = std::string_view(text).substr(0, limits::turn_link_field_bytes);
    return key.substr(0, is_prefix ? wanted.size() : limits::turn_link_field_bytes) == wanted;
  }
};

}  // namespace ringside::obs
