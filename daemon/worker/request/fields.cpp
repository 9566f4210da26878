// Rewrites the headers of requests and responses at each hop. The entry node is the member that the client is
// connected to. Ringside-Passport is the header in which members pass on a request's hop count, origin and
// id. A key's turn is a request's right to use the key, a pinned key stays on one member even if the ring
// changes, and effects are actions that the app's response asks ringside to commit with the turn.
#include "daemon/worker/request/fields.hpp"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <limits>

#include "daemon/base/hex.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/worker/request/grpc.hpp"
#include "proto/http/names.hpp"
#include "proto/http/syntax.hpp"
#include "proto/http1/framing_fields.hpp"

namespace ringside::worker {
namespace {

// Headers that are listed in Connection are normally removed. This one is kept, because routing depends on
// it.
constexpr std::string_view routing_key_header = "ringside-key";

constexpr std::string_view no_client = "-";  // in Ringside-Passport: no client address

// Whether this Connection value lists a header other than the standard hop-by-hop ones, which are always
// removed.
bool lists_custom_header(std::string_view value) noexcept {
  while (!value.empty()) {
    const auto option = http::next_element(value);
    if (option.empty() || http::equals_ignore_case(option, "close")) continue;
    if (!http::is_hop_by_hop(http::name_of(option))) return true;
  }
  return false;
}

// Parses Ringside-Passport into `metadata`. Returns the HTTP version that the client used at the entry node.
[[gnu::flatten]] std::string_view parse_passport(std::string_view text, Metadata& metadata) {
  const auto hops = take_until(text, ' ');
  std::from_chars(hops.data(), hops.data() + hops.size(), metadata.hops);
  metadata.hops = std::max(metadata.hops, 1);
  const auto version = take_until(text, ' ');
  metadata.from = take_until(text, ' ');
  metadata.client = take_until(text, ' ');
  if (metadata.client == no_client) metadata.client.clear();
  metadata.request_id = text;
  return version;
}

// Decrements Max-Forwards for the next hop. A value that is not a number is passed on unchanged, and the
// result is then false.
bool decrement_max_forwards(std::string_view value, Metadata& metadata) {
  const auto left = http1::parse_length(value);
  if (left) metadata.max_forwards = std::to_string(*left - (*left > 0));
  return left.has_value();
}

// Parses Ringside-Retry. A value that is not a number gives 0, because not retrying is the safe choice.
int parse_retries(std::string_view value) noexcept {
  std::uint16_t number = 0;
  const auto parsed = std::from_chars(value.data(), value.data() + value.size(), number);
  if (parsed.ptr != value.data() + value.size()) return 0;
  return parsed.ec == std::errc::result_out_of_range ? std::numeric_limits<std::uint16_t>::max() : number;
}

template <class Value>
struct AllowedValue {
  std::string_view text;
  Value value;
};
constexpr std::array<AllowedValue<forward::Place>, 3> route_header_values = {
    {{"owner", forward::Place::owner},
     {"local-only", forward::Place::local_only},
     {"prefer-local", forward::Place::prefer_local}}};
constexpr std::array<AllowedValue<config::ForwardCheck>, 3> check_header_values = {
    {{"key", config::ForwardCheck::key},
     {"view", config::ForwardCheck::view},
     {"none", config::ForwardCheck::none}}};

// Sets `value` from the entry of `words` that matches `text`. If the header is invalid or repeated, writes an
// error message to `fault`.
template <class Words, class Value>
void parse_enum_header(std::string_view field, std::string_view text, const Words& words,
                       std::optional<Value>& value, std::string& fault) {
  const auto found = std::ranges::find(words, text, [](const auto& word) { return word.text; });
  if (found != words.end() && !value) {
    value = found->value;
    return;
  }
  fault.assign(field).append(value ? " appears more than once" : " is '" + std::string(text) + "'");
  fault += "; expected one of";
  for (const auto& word : words) fault.append(&word == words.data() ? " " : ", ").append(word.text);
}

// Returns false unless all of `text` is a hexadecimal number.
bool parse_hex_u32(std::string_view text, std::uint32_t& number) {
  const auto parsed = std::from_chars(text.data(), text.data() + text.size(), number, 16);
  return parsed.ec == std::errc() && parsed.ptr == text.data() + text.size();
}

// Reads Ringside-Check: what the entry node wants this node to check.
// For an unknown word the default applies: the key's ownership is checked.
void parse_check_header(std::string_view value, Metadata& metadata) {
  const auto word = take_until(value, ' ');
  if (word == "none") metadata.check = config::ForwardCheck::none;
  if (word == "view" && parse_hex_u32(value, metadata.ring)) metadata.check = config::ForwardCheck::view;
}

void parse_offer_header(std::string_view value, Metadata& metadata) {
  Offer offer{.spills = take_until(value, ' ') == "requests"};
  if (parse_hex_u32(take_until(value, ' '), offer.bound) && parse_hex_u32(take_until(value, ' '), offer.ring))
    metadata.offer = offer;
}

// Reads a header that carries a setting of the entry node's route, or an option of the caller. Returns false
// if the header is neither.
bool parse_entry_node_header(std::string_view name, std::string_view value, Metadata& metadata) {
  if (http::equals_ignore_case(name, "ringside-route-timeout")) {
    if (const auto timeout = parse_duration(value))
      metadata.response_timeout = std::clamp(*timeout, Millis::zero(), Millis(limits::timeout_max));
  } else if (http::equals_ignore_case(name, "ringside-keyless")) {
    metadata.keyless = true;
  } else if (http::equals_ignore_case(name, "ringside-secured")) {
    metadata.secured = true;
  } else if (http::equals_ignore_case(name, "ringside-check")) {
    parse_check_header(value, metadata);
  } else if (http::equals_ignore_case(name, "ringside-session")) {
    metadata.session = routes::parse_session(value);
  } else if (http::equals_ignore_case(name, "ringside-long-poll")) {
    metadata.is_long_poll = true;
  } else if (http::equals_ignore_case(name, "ringside-turn")) {
    metadata.turn = routes::parse_turn(value).value_or(routes::TurnMode::exclusive);
  } else if (http::equals_ignore_case(name, "ringside-pin")) {
    metadata.uses_pin = value != "visit";
    metadata.to_holder = value == "held" || value == "visit";
  } else if (http::equals_ignore_case(name, "ringside-pin-time")) {
    if (const auto time = parse_duration(value)) metadata.pin_time = std::min(*time, Millis(limits::pin_max));
  } else if (http::equals_ignore_case(name, "ringside-learn")) {
    metadata.learns = true;
  } else if (http::equals_ignore_case(name, "ringside-direct")) {
    metadata.direct = value == "wanted" ? Direct::wanted : Direct::possible;
  } else if (http::equals_ignore_case(name, "ringside-pinned-to")) {
    metadata.holder = value;
  } else if (http::equals_ignore_case(name, "ringside-offer")) {
    parse_offer_header(value, metadata);
  } else if (http::equals_ignore_case(name, "ringside-state-call")) {
    metadata.is_state_call = true;
  } else if (http::equals_ignore_case(name, "ringside-call-id")) {
    metadata.call_id = value;
  } else if (http::equals_ignore_case(name, "ringside-node")) {
    metadata.node = value;
  } else if (http::equals_ignore_case(name, "ringside-message-id")) {
    metadata.delivery = value;
  } else if (http::equals_ignore_case(name, "ringside-sender")) {
    metadata.sender = value;
  } else if (http::equals_ignore_case(name, "ringside-age")) {
    if (std::uint32_t age = 0; parse_hex_u32(value, age)) metadata.age = std::chrono::microseconds(age);
  } else if (http::equals_ignore_case(name, "ringside-abort")) {
    metadata.aborts = true;
  } else if (http::equals_ignore_case(name, "ringside-detour")) {
    metadata.came_as_detour = true;
  } else {
    return false;
  }
  return true;
}

// Reads one of the caller's optional override headers. Returns false if the header is not one.
bool parse_override_header(std::string_view name, std::string_view value, Overrides& overrides) {
  if (http::equals_ignore_case(name, "ringside-route")) {
    parse_enum_header("Ringside-Route", value, route_header_values, overrides.place, overrides.fault);
  } else if (http::equals_ignore_case(name, "ringside-check")) {
    parse_enum_header("Ringside-Check", value, check_header_values, overrides.check, overrides.fault);
  } else if (http::equals_ignore_case(name, "ringside-app")) {
    if (value.empty() || !overrides.app.empty())
      overrides.fault = "Ringside-App is empty or appears more than once; it must name one app";
    overrides.app = value;
  } else {
    return false;
  }
  return true;
}

constexpr std::string_view x_forwarded_for_header = "x-forwarded-for";
constexpr std::string_view forwarded_header = "forwarded";

std::string_view scheme(bool secured) {
  return secured ? "https" : "http";
}

// Removes all headers called `name` and joins their values in `joined` (RFC 9110 5.3). Returns false if there
// were none.
bool remove_and_join(http::RequestHead& head, std::string_view name, std::string& joined) {
  joined.clear();
  for (const auto& field : head.fields)
    if (http::equals_ignore_case(field.name, name)) (joined += joined.empty() ? "" : ", ") += field.value;
  return std::erase_if(head.fields, [name](const http::Field& field) {
           return http::equals_ignore_case(field.name, name);
         }) > 0;
}

// RFC 7239 4: an IPv6 address is bracketed and quoted. A client without an address is "unknown".
void append_forwarded_element(std::string& elements, const std::string& address, bool secured) {
  elements += elements.empty() ? "for=" : ", for=";
  if (address == "unix") {
    elements += "unknown";
  } else if (address.find(':') != std::string::npos) {
    elements += "\"[" + address + "]\"";
  } else {
    elements += address;
  }
  elements.append(";proto=").append(scheme(secured));
}

}  // namespace

void OwnedHead::assign(const http::RequestHead& head) {
  std::size_t size = head.method.size() + head.target.size() + head.authority.size() + head.upgrade.size();
  for (const auto& field : head.fields) size += field.name.size() + field.value.size();
  if (bytes_.size() < size) bytes_.resize(size);
  auto copy_to_storage = [to = bytes_.data()](std::string_view text) mutable {
    return std::string_view(std::exchange(to, std::copy_n(text.data(), text.size(), to)), text.size());
  };
  head_.method = copy_to_storage(head.method);
  head_.target = copy_to_storage(head.target);
  head_.authority = copy_to_storage(head.authority);
  head_.fields = head.fields;
  for (auto& field : head_.fields)
    field = {copy_to_storage(field.name), copy_to_storage(field.value), field.known};
  head_.framing = head.framing;
  head_.http10 = head.http10;
  head_.http2 = head.http2;
  head_.keep_alive = head.keep_alive;
  head_.expect_continue = head.expect_continue;
  head_.upgrade = copy_to_storage(head.upgrade);
  head_.takes_trailers = head.takes_trailers;
}

OwnedResponseHead::OwnedResponseHead(const http::ResponseHead& head) : head_(head) {
  std::size_t size = head.reason.size() + head.upgrade.size();
  for (const auto& field : head.fields) size += field.name.size() + field.value.size();
  bytes_ = std::make_unique_for_overwrite<char[]>(size);
  auto copy_to_storage = [to = bytes_.get()](std::string_view& text) mutable {
    text = {std::exchange(to, std::copy_n(text.data(), text.size(), to)), text.size()};
  };
  copy_to_storage(head_.reason);
  copy_to_storage(head_.upgrade);
  for (auto& field : head_.fields) {
    copy_to_storage(field.name);
    copy_to_storage(field.value);
  }
}

bool is_ringside_field(std::string_view name) noexcept {
  return http::is_ringside(http::name_of(name));
}

std::string_view version_of(const http::RequestHead& head) noexcept {
  return head.http2 ? "2" : head.http10 ? "1.0" : "1.1";
}

[[gnu::flatten]] void append_via(std::string& via, std::string_view version, std::string_view name) {
  if (!via.empty()) via += ", ";
  via.append(version).append(" ").append(name);
}

[[gnu::flatten]] void write_metadata(const Metadata& metadata, int hops, std::string_view version,
                                     std::string& out) {
  std::array<char, 12> digits;
  const auto end = std::to_chars(digits.data(), digits.data() + digits.size(), hops).ptr;
  out.clear();
  out.append(digits.data(), static_cast<std::size_t>(end - digits.data()));
  out.append(" ").append(version).append(" ").append(metadata.from).append(" ");
  out.append(metadata.client.empty() ? no_client : metadata.client).append(" ").append(metadata.request_id);
}

void Metadata::clear() {
  from.clear();
  client.clear();
  secured = false;
  hops = 0;
  timeout = {};
  age = {};
  fault.clear();
  retries = -1;
  request_id.clear();
  via.clear();
  repeatable = false;
  max_forwards.clear();
  response_timeout.reset();
  turn.reset();
  aborts = keyless = false;
  session.reset();
  check = config::ForwardCheck::key;
  ring = 0;
  node.clear();
  is_long_poll = uses_pin = to_holder = learns = came_as_detour = is_state_call = false;
  pin_time = limits::pin_idle;
  offer.reset();
  direct = Direct::no;
  holder.clear();
  call_id.clear();
  state_ttl.clear();
  alarm.clear();
  callers.clear();
  delivery.clear();
  sender.clear();
  feature_fields.clear();
}

void Overrides::clear() {
  place.reset();
  check.reset();
  app.clear();
  fault.clear();
}

void write_check(config::ForwardCheck check, std::uint32_t ring, std::string& out) {
  if (check == config::ForwardCheck::none) {
    out = "none";
    return;
  }
  std::array<char, 8> digits;
  const auto end = std::to_chars(digits.data(), digits.data() + digits.size(), ring, 16).ptr;
  out.assign("view ").append(digits.data(), end);
}

std::string to_text(const Offer& offer) {
  return (offer.spills ? "requests " : "keys ") + hex(offer.bound, 8) + " " + hex(offer.ring, 8);
}

void remove_fields(http::RequestHead& head, http::Name name) {
  std::erase_if(head.fields, [name](const http::Field& field) { return field.known == name; });
}

void take_metadata(http::RequestHead& head, bool from_peer, Metadata& metadata, bool keep_forwarding,
                   Overrides* overrides) {
  metadata.clear();
  if (from_peer) metadata.hops = 1;  // the minimum, because a peer has forwarded the request
  std::string_view version;
  metadata.repeatable = http::is_idempotent(head.method);
  std::optional<Millis> grpc_timeout;
  const bool connection_lists_headers =
      std::any_of(head.fields.begin(), head.fields.end(), [](const http::Field& field) {
        return field.known == http::Name::connection && lists_custom_header(field.value);
      });
  if (connection_lists_headers) http::remove_hop_by_hop(head.fields, routing_key_header);
  std::erase_if(head.fields, [&](const http::Field& field) {
    const auto [name, value, known] = field;
    switch (known) {
      case http::Name::ringside_timeout:
        if (!from_peer && metadata.timeout > Millis::zero())
          metadata.fault = "Ringside-Timeout appears more than once";
        else if (const auto timeout = parse_timeout(value))
          metadata.timeout = *timeout;
        else if (!from_peer)
          metadata.fault = timeout.error();
        return true;
      case http::Name::ringside_retry: metadata.retries = parse_retries(value); return true;
      case http::Name::grpc_timeout: grpc_timeout = parse_grpc_timeout(value); return false;
      case http::Name::idempotency_key:  // an empty Idempotency-Key can't identify a retry
        metadata.repeatable = metadata.repeatable || !value.empty();
        return false;
      case http::Name::x_request_id:
        if (value.size() <= limits::request_id_bytes && http::all_of(value, http::token_byte))
          metadata.request_id = value;
        return true;
      case http::Name::via:
        if (!metadata.via.empty()) metadata.via += ", ";
        metadata.via += value;
        return true;
      case http::Name::max_forwards:
        return !from_peer && head.method == "OPTIONS" && decrement_max_forwards(value, metadata);
      case http::Name::ringside_passport:
        if (from_peer) version = parse_passport(value, metadata);
        return true;
      case http::Name::ringside_state_ttl:
        if (from_peer || overrides != nullptr) metadata.state_ttl = value;
        return true;
      case http::Name::ringside_alarm:
        if (from_peer || overrides != nullptr) metadata.alarm = value;
        return true;
      case http::Name::ringside:
        // All of these are ignored on listen.ingress, where a client could use them to join another request's
        // transaction.
        if (from_peer ? parse_entry_node_header(name, value, metadata)
                      : overrides == nullptr || parse_override_header(name, value, *overrides))
          return true;
        if (http::equals_ignore_case(name, "ringside-call-chain"))
          metadata.callers = value;
        else
          metadata.feature_fields.push_back(field);
        return true;
      default:
        return http::is_hop_by_hop(known) || http::is_ringside(known) ||
               (!keep_forwarding && !from_peer && http::is_forwarding(known));
    }
  });
  // The entry node sends no Via if it would be the only node listed. This node adds that element instead.
  if (metadata.hops == 1 && metadata.via.empty() && !version.empty())
    append_via(metadata.via, version, metadata.from);
  if (grpc_timeout && metadata.timeout == Millis::zero())
    metadata.timeout = std::min(*grpc_timeout, Millis(limits::timeout_max));
}

void fit_head(http::RequestHead& head, std::size_t client_field_count) {
  // The margin is for uWSGI, whose 4 KiB limit also counts its own variables and a prefix on each header
  // name.
  constexpr std::size_t margin = 320, added_bytes_max = 1024;
  constexpr std::size_t fields_max = 100 - 3;  // leaves room for Host, the framing and Connection
  constexpr std::array<std::string_view, 6> dispensable = {"Ringside-Hops",    "Ringside-From",
                                                           "Ringside-Owner",   "Ringside-Deadline",
                                                           "X-Forwarded-Host", "X-Request-Id"};
  const auto bytes = [](const http::Field& field) { return field.name.size() + field.value.size() + 4; };
  auto& fields = head.fields;
  std::size_t size = head.method.size() + head.target.size() + head.authority.size() + 24;
  for (std::size_t i = 0; i < client_field_count; ++i) size += bytes(fields[i]);
  const auto limit = std::ranges::lower_bound(usual_head_limits, size);
  const std::size_t room = limit == usual_head_limits.end() ? added_bytes_max : *limit - size;
  if (room >= margin + added_bytes_max && fields.size() <= fields_max) return;
  std::size_t added_bytes = margin;
  for (std::size_t i = client_field_count; i < fields.size(); ++i) added_bytes += bytes(fields[i]);
  for (const auto name : dispensable) {
    if ((limit == usual_head_limits.end() || added_bytes <= room) && fields.size() <= fields_max) return;
    const auto found =
        std::find_if(fields.begin() + static_cast<std::ptrdiff_t>(client_field_count), fields.end(),
                     [name](const http::Field& field) { return field.name == name; });
    if (found == fields.end()) continue;
    added_bytes -= bytes(*found);
    fields.erase(found);
  }
}

[[gnu::flatten]] ResponseMetadata take_reply(http::ResponseHead& head,
                                             std::span<const ResponseField* const> feature_headers) {
  ResponseMetadata found_metadata;
  bool connection_lists_headers = false;
  std::erase_if(head.fields, [&](const http::Field& field) {
    const auto [name, value, known] = field;
    switch (known) {
      case http::Name::connection:
        connection_lists_headers = connection_lists_headers || lists_custom_header(value);
        return !connection_lists_headers;
      case http::Name::content_type: found_metadata.content_type = value; return false;
      case http::Name::x_request_id: found_metadata.has_request_id = true; return false;
      case http::Name::ringside_served_by: found_metadata.served_by = value; return true;
      case http::Name::ringside_effects:
        found_metadata.has_effects = lists_effects(field) || found_metadata.has_effects;
        return true;
      case http::Name::ringside_hops: found_metadata.hops = value; return true;
      case http::Name::ringside_error: found_metadata.error = value; return true;
      case http::Name::ringside_executed: found_metadata.executed = value; return true;
      case http::Name::ringside:
        if (http::equals_ignore_case(name, "ringside-repeat")) found_metadata.repeat = value;
        if (http::equals_ignore_case(name, "ringside-load")) found_metadata.load = value;
        if (http::equals_ignore_case(name, "ringside-pinned-to")) found_metadata.holder = value;
        for (const ResponseField* each : feature_headers)
          if (http::equals_ignore_case(name, each->name)) {
            std::erase_if(found_metadata.feature_fields,
                          [each](const http::Field& earlier) { return earlier.name == each->name; });
            found_metadata.feature_fields.push_back({each->name, value, known});
          }
        if (http::equals_ignore_case(name, "ringside-state-unchecked")) found_metadata.is_unchecked = true;
        return true;
      default: return http::is_hop_by_hop(known) || http::is_ringside(known);
    }
  });
  if (connection_lists_headers) http::remove_hop_by_hop(head.fields);
  return found_metadata;
}

http::Trailers without_own_fields(http::Trailers trailers) {
  std::erase_if(trailers, [](const http::Field& field) { return http::is_ringside(field.known); });
  return trailers;
}

Result<WallTime, std::string> parse_alarm(std::string_view text, WallTime now) {
  if (text == "off") return WallTime{};
  if (const auto time = parse_rfc3339(text)) return std::max(*time, WallTime{} + Millis(1));
  const auto delay = parse_time_left(text);
  if (delay) return now + std::max(*delay, Millis::zero());
  if (text.starts_with('P')) return delay.error();  // it is meant as a period of ISO 8601
  return "'" + std::string(text) + "' must be a duration such as 30s, a time with a zone such as " +
         rfc3339(now) + ", or off";
}

Result<Millis, std::string> parse_timeout(std::string_view text, std::string_view name) {
  const auto timeout = parse_ttl(text);
  if (!timeout) return std::string(name) + ": " + timeout.error();
  return std::min(*timeout, Millis(limits::timeout_max));
}

Result<Millis, std::string> parse_ttl(std::string_view text) {
  auto limit = parse_time_left(text);
  if (limit && *limit < Millis::zero()) return Millis(1);
  return limit;
}

bool ends_here(const http::RequestHead& head) {
  if (head.method != "OPTIONS") return false;
  const auto left = http::find(head.fields, http::Name::max_forwards);
  return left && http1::parse_length(*left) == 0;
}

void append_forwarded(http::RequestHead& head, const Client& client, ForwardedStore& store) {
  if (client.forwarded != config::ForwardedFields::append) return;
  auto& fields = head.fields;
  remove_and_join(head, x_forwarded_for_header, store.addresses);
  (store.addresses += store.addresses.empty() ? "" : ", ") += client.address;
  fields.push_back({"X-Forwarded-For", store.addresses, http::Name::x_forwarded});
  if (remove_and_join(head, forwarded_header, store.elements)) {
    append_forwarded_element(store.elements, client.address, client.secured);
    fields.push_back({"Forwarded", store.elements});
  }
  if (!http::find(fields, "x-forwarded-proto"))
    fields.push_back({"X-Forwarded-Proto", scheme(client.secured), http::Name::x_forwarded});
  if (!head.authority.empty() && !http::find(fields, "x-forwarded-host"))
    fields.push_back({"X-Forwarded-Host", head.authority, http::Name::x_forwarded});
}

void put_forwarded(http::RequestHead& head, std::string_view address, bool secured) {
  head.fields.push_back({"X-Forwarded-For", address, http::Name::x_forwarded});
  head.fields.push_back({"X-Forwarded-Proto", scheme(secured), http::Name::x_forwarded});
  if (!head.authority.empty())
    head.fields.push_back({"X-Forwarded-Host", head.authority, http::Name::x_forwarded});
}

bool is_forwarded_from_tls(const http::RequestHead& head) {
  const auto first_of = [&head](std::string_view name) {
    std::string_view list = http::find(head.fields, name).value_or("");
    return http::next_element(list);
  };
  const auto says_tls = [](std::string_view pair) {
    pair = http::trim(pair);
    return http::equals_ignore_case(pair, "proto=https") ||
           http::equals_ignore_case(pair, R"(proto="https")");
  };
  return http::equals_ignore_case(first_of("x-forwarded-proto"), "https") ||
         std::ranges::any_of(split(first_of(forwarded_header), ';'), says_tls);
}

std::optional<trace::SpanContext> caller_span(const http::RequestHead& head) {
  if (std::ranges::count(head.fields, http::Name::traceparent, &http::Field::known) != 1) return std::nullopt;
  return trace::parse_traceparent(*http::find(head.fields, http::Name::traceparent));
}

void put_traceparent(http::RequestHead& head, std::string_view text, bool is_new_trace) {
  remove_fields(head, http::Name::traceparent);
  if (is_new_trace) remove_fields(head, http::Name::tracestate);
  head.fields.push_back({"traceparent", text, http::Name::traceparent});
}

}  // namespace ringside::worker
