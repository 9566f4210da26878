// Parses and renders the Durable Streams protocol, to which the section numbers refer. A stream is stored as
// chunks (runs of whole appends), followed by a short tail. A page is a range of a stream's bytes, fetched
// from the key's owner in one request. A turn is a request's exclusive access to its key, and its changes are
// committed together. An effect is an action that the app requests in its response.
#include "daemon/streams/wire.hpp"

#include <algorithm>
#include <charconv>

#include "daemon/api/json_body.hpp"
#include "daemon/api/query.hpp"
#include "daemon/base/hex.hpp"
#include "daemon/base/text.hpp"
#include "daemon/base/utf8.hpp"
#include "daemon/json/text.hpp"
#include "daemon/streams/limits.hpp"
#include "proto/http/syntax.hpp"
#include "proto/websocket/frames.hpp"

namespace ringside::streams {
namespace {

// A stream contains data from the app's users, so a browser must not be able to run it as one of the app's
// pages (section 12.7).
api::Fields browser_safety_fields() {
  return {{"X-Content-Type-Options", "nosniff"}, {"Cross-Origin-Resource-Policy", "same-origin"}};
}

api::Problem stream_problem(api::Code code, std::string detail, const api::Fields& more = {}) {
  api::Problem refusal{.code = code, .detail = std::move(detail), .fields = browser_safety_fields()};
  refusal.fields.insert(refusal.fields.end(), more.begin(), more.end());
  return refusal;
}

api::Problem malformed_call(std::string detail) {
  return stream_problem(api::Code::bad_request, std::move(detail));
}

api::Problem missing_stream_error() {
  return stream_problem(api::Code::no_stream, "the stream was never created, was deleted, or has expired");
}

api::Problem lost_data_error() {
  return stream_problem(api::Code::stream_gone,
                        "the data was deleted during the read, or the store has lost part of it");
}

api::Problem inside_message_error() {
  return stream_problem(api::Code::bad_offset, "the offset is inside a message");
}

// Parses a number as the protocol writes it: without a sign or leading zeros, and small enough for JavaScript
// to represent exactly.
std::optional<std::int64_t> parse_plain_number(std::string_view text) {
  std::int64_t number = -1;
  std::from_chars(text.data(), text.data() + text.size(), number);
  if (number < 0 || number >> 53 != 0 || std::to_string(number) != text) return std::nullopt;
  return number;
}

constexpr std::int64_t most_continuation_bytes = 3;  // of one UTF-8 character

// Whether the stream holds UTF-8 text and `byte` is a continuation byte.
bool is_inside_character(const Stream& stream, char byte) {
  const std::string_view type = stream.type;
  const auto charset = type.find('=');
  return (byte & 0xc0) == 0x80 && holds_text(type) &&
         (charset == type.npos || http::equals_ignore_case(type.substr(charset + 1), "utf-8"));
}

// Converts a JSON body to the stored form, with one message per line. Numbers and strings are kept exactly as
// written. Returns an empty string for `[]`, and nullopt for invalid JSON.
std::optional<std::string> json_lines(std::string body) {
  if (!json::is_valid(body)) return std::nullopt;
  std::ranges::replace_if(body, [](char c) { return c == '\n' || c == '\r'; }, ' ');
  std::string_view messages = http::trim(body);
  if (const auto elements = json::elements_of_validated(messages)) {
    for (std::size_t i = 1; i < elements->size(); ++i)
      body[body.rfind(',', static_cast<std::size_t>((*elements)[i].data() - body.data()))] = '\n';
    messages = http::trim(messages.substr(1, messages.size() - 2));
  }
  return messages.empty() ? "" : std::string(messages) + "\n";
}

// Checks that the headers of a PUT or POST are supported, allowed with the method, not repeated and not too
// long. Their values are parsed elsewhere.
std::optional<api::Problem> validate_fields(const http::RequestHead& head, bool creates) {
  const std::string_view creating_method = creates ? head.method : "PUT";
  const std::pair<std::string_view, std::string_view> methods[] = {{"Content-Type", head.method},
                                                                   {"Stream-TTL", creating_method},
                                                                   {"Stream-Expires-At", creating_method},
                                                                   {"Ringside-Retention", creating_method},
                                                                   {"Stream-Seq", "POST"},
                                                                   {"Producer-Id", "POST"},
                                                                   {"Producer-Epoch", "POST"},
                                                                   {"Producer-Seq", "POST"}};
  for (const auto& [name, method] : methods) {
    int count = 0;
    for (const http::Field& field : head.fields) {
      if (!http::equals_ignore_case(field.name, name)) continue;
      if (head.method != method)
        return malformed_call(std::string(name) + " is only allowed with " + std::string(method));
      if (++count > 1 || field.value.empty() || field.value.size() > limits::stream_field_bytes)
        return malformed_call(std::string(name) + " must be a single value of 1 to " +
                              std::to_string(limits::stream_field_bytes) + " bytes");
    }
  }
  for (const std::string_view name : {"stream-forked-from", "stream-fork-offset", "stream-fork-sub-offset"})
    if (http::find(head.fields, name))
      return stream_problem(api::Code::not_implemented, "streams cannot be forked");
  if (http::find(head.fields, "content-encoding").value_or("identity") != "identity")
    return malformed_call(
        "only a stream's Content-Type is stored, so send the data without Content-Encoding");
  return std::nullopt;
}

// Parses a TTL. A plain number of seconds is accepted only in the Stream-TTL header, where the protocol
// requires it. Durations are rounded up to whole seconds, because responses report the TTL in that same
// header.
Result<Millis, std::string> parse_stream_ttl(std::string_view text, api::Spelling spelling) {
  const bool is_seconds = spelling == api::Spelling::headers && parse_plain_number(text);
  const auto ttl = parse_duration(std::string(text) + (is_seconds ? "s" : ""));
  if (!ttl) return ttl.error();
  return Millis(std::chrono::ceil<std::chrono::seconds>(*ttl));
}

std::optional<api::Problem> read_expiry(const api::Arguments& arguments, auto& into) {
  const auto ttl = arguments.get(option::ttl), at = arguments.get(option::expires_at);
  if (ttl && at)
    return malformed_call(arguments.name_of(option::ttl) + " cannot be combined with " +
                          arguments.name_of(option::expires_at));
  if (ttl) {
    const auto lifetime = parse_stream_ttl(*ttl, arguments.spelling());
    if (!lifetime) return malformed_call(arguments.name_of(option::ttl) + ": " + lifetime.error());
    into.lifetime = *lifetime;
  }
  const auto time = at ? parse_rfc3339(*at) : WallTime::max();
  if (!time)
    return malformed_call(arguments.name_of(option::expires_at) +
                          " must be a time with a zone, such as 2030-01-02T03:04:05Z");
  into.expires = *time;
  return std::nullopt;
}

// Parses Ringside-Retention. A unit is required, because a plain number could mean messages, bytes or
// seconds.
std::optional<api::Problem> read_retention(const api::Arguments& arguments, RetentionLimits& into) {
  for (std::string_view rest = arguments.get(option::retention).value_or(""); !rest.empty();) {
    const std::string_view text = http::next_element(rest);
    if (const auto size = parse_size(text); text.ends_with('B') && size && *size > 0 && into.bytes == 0)
      into.bytes = *size;
    else if (const auto age = parse_duration(text);
             age && *age > Millis::zero() && into.age == Millis::zero())
      into.age = *age;
    else
      return malformed_call(arguments.name_of(option::retention) +
                            " must be a size such as 1MiB, an age such as 7d, or both separated by a comma");
  }
  return std::nullopt;
}

std::optional<api::Problem> read_producer(const std::vector<http::Field>& fields, StreamChange& into) {
  const auto id = http::find(fields, "producer-id"), epoch = http::find(fields, "producer-epoch"),
             seq = http::find(fields, "producer-seq");
  if (!id && !epoch && !seq) return std::nullopt;
  if (!id || !epoch || !seq)
    return malformed_call("Producer-Id, Producer-Epoch and Producer-Seq must be sent together");
  if (!parse_plain_number(*epoch) || !parse_plain_number(*seq))
    return malformed_call("Producer-Epoch and Producer-Seq must be whole numbers from 0 to 2^53-1");
  into.producer = Producer{http::percent_encode(*id), *parse_plain_number(*epoch), *parse_plain_number(*seq)};
  return std::nullopt;
}

void add_end_fields(api::Fields& fields, const Stream& stream, std::int64_t end) {
  fields.emplace_back("Stream-Next-Offset", to_string({stream.offset_id(), end}));
  if (stream.is_closed && end == stream.length) fields.emplace_back("Stream-Closed", "true");
}

void add_expiry_fields(api::Fields& fields, const Stream& stream) {
  if (stream.lifetime)
    fields.emplace_back("Stream-TTL", std::to_string(stream.lifetime->count() / 1000));
  else if (stream.expires != WallTime::max())
    fields.emplace_back("Stream-Expires-At", rfc3339(stream.expires));
}

std::optional<api::Problem> read_settings(const api::Arguments& arguments, StreamChange& change) {
  change.seq = arguments.get(option::seq).value_or("");
  if (change.kind == StreamChange::Kind::create || change.creates)
    if (auto validation_error = read_expiry(arguments, change)) return validation_error;
  return read_retention(arguments, change.retention);
}

// Adds the type and the data to a change whose other fields are complete.
Result<StreamChange, api::Problem> with_data(StreamChange change, const api::Arguments& arguments,
                                             std::string body) {
  using enum StreamChange::Kind;
  const api::Spelling spelling = arguments.spelling();
  const auto type = arguments.get(api::content_type);
  // If a turn closes a stream before anything was appended, the stream gets the type that its readers have
  // assumed.
  change.type = type.value_or(change.creates ? "application/json" : "application/octet-stream");
  if (!std::ranges::all_of(change.type, [](char c) { return c >= ' ' && c <= '~'; }))
    return malformed_call(api::option_name(spelling, api::content_type) + " must be printable ASCII");
  if (body.empty() && (change.kind == create || change.closes)) return change;

  const char* const needs_data_error =
      spelling == api::Spelling::effect
          ? "an append needs non-empty data in json, text or base64; to close the stream without data, use a "
            "close effect"
          : "an append needs data; to close the stream, send Stream-Closed: true without a body";
  // An effect with a body always has a content type, so an effect without a type is missing its data.
  if (change.kind == append && !type)
    return malformed_call(spelling == api::Spelling::effect
                              ? needs_data_error
                              : "an append needs the Content-Type of its stream");
  const auto data = !body.empty() && holds_json(change.type) ? json_lines(std::move(body)) : std::move(body);
  if (!data)
    return malformed_call(std::string(spelling == api::Spelling::effect
                                          ? "the stream's type is JSON, but the data"
                                          : "the body") +
                          " is not JSON, or has a number beyond the range of a double");
  if (data->empty() && change.kind == append) return malformed_call(needs_data_error);
  if (!data->empty()) change.data = keys::Value::make(*data);
  return change;
}

std::string expiry_text(const Stream& stream, api::Spelling spelling) {
  if (stream.lifetime)
    return api::option_name(spelling, option::ttl) + " " + print_duration(*stream.lifetime);
  if (stream.expires == WallTime::max()) return "no expiry";
  return api::option_name(spelling, option::expires_at) + " " + rfc3339(stream.expires);
}

std::string settings_text(const Stream& stream, api::Spelling spelling) {
  return std::string("the existing stream is ") + (stream.is_closed ? "closed" : "open") + ", with " +
         api::option_name(spelling, api::content_type) + " " + stream.type + " and " +
         expiry_text(stream, spelling) +
         (stream.retention.limits ? ", and keeps " + retention_text(stream.retention.limits)
                                  : ", and keeps all data");
}

// Returns the stream's bytes starting at `from`, adding whole chunks until a page is full. Sets `before` to
// the byte just before `from`, if that byte is in the same chunk.
Result<std::string, api::Problem> bytes_at(const Stream& stream, std::span<const Chunk> chunks,
                                           std::int64_t from, char& before) {
  std::string page;
  const auto add = [&](std::int64_t start, std::string_view bytes) {
    const std::int64_t skipped = from + std::ssize(page) - start;
    if (skipped < 0 || skipped >= std::ssize(bytes) || std::ssize(page) >= limits::stream_page_bytes) return;
    if (skipped > 0) before = bytes[static_cast<std::size_t>(skipped - 1)];
    page += bytes.substr(static_cast<std::size_t>(skipped));
  };
  for (const Chunk& chunk : chunks) add(chunk.start, chunk.bytes->bytes());
  add(stream.tail_start(), stream.tail);
  if (page.empty() && from < stream.length) return lost_data_error();
  return page;
}

bool is_offset(std::string_view text) {
  return text == "-1" || text == "now" || parse_offset(text);
}

// Parses `last` and `limit`. A client may repeat its original parameters when it resumes from an offset that
// it was given, so `last` is ignored if the request has such an offset.
std::optional<api::Problem> read_last_and_limit(const api::Query& query, StreamRead& into) {
  const auto last = query.get("last"), limit = query.get("limit");
  if (last && !parse_plain_number(*last)) return malformed_call("last must be a whole number, 0 or more");
  if (limit && parse_plain_number(*limit).value_or(0) == 0)
    return malformed_call("limit must be a whole number, 1 or more");
  if (last && !parse_offset(into.offset)) into.last = parse_plain_number(*last);
  if (limit) into.limit = parse_plain_number(*limit);
  return std::nullopt;
}

// Parses `before`, once the rest of the read is known. `limit` would cut off the newest messages of the page,
// and last=0 would look like the beginning of the stream.
std::optional<api::Problem> read_before(const api::Query& query, StreamRead& into) {
  const auto before = query.get("before");
  if (!before) return std::nullopt;
  if (into.mode != StreamRead::Mode::catch_up || query.get("offset") || into.limit)
    return malformed_call(
        "before cannot be combined with offset, limit, live or server-sent events; use last=N&before=OFFSET");
  if (into.last.value_or(0) == 0)
    return malformed_call("before needs a page size of 1 or more, as in last=50&before=OFFSET");
  into.before = parse_offset(*before);
  if (into.before) return std::nullopt;
  return stream_problem(
      api::Code::bad_offset,
      "before must be the Stream-Start-Offset or Stream-Next-Offset of an earlier response");
}

std::string start_offset_member(const StreamPage& page) {
  return R"(,"streamStartOffset":")" + page.start_offset() + '"';
}

}  // namespace

// The separator is "-" because with "_", the Yjs server (y-durable-streams 0.2.7) would compute offsets of
// its own.
std::string to_string(StreamOffset offset) {
  return hex(static_cast<std::uint64_t>(offset.id), 16) + "-" +
         hex(static_cast<std::uint64_t>(offset.position), 12);
}

std::optional<StreamOffset> parse_offset(std::string_view text) {
  StreamOffset offset;
  std::string_view rest = text;
  for (std::int64_t* number : {&offset.id, &offset.position}) {
    const std::string_view digits = take_until(rest, '-');
    std::from_chars(digits.data(), digits.data() + digits.size(), *number, 16);
  }
  return to_string(offset) == text ? std::optional(offset) : std::nullopt;
}

Result<std::string, api::Problem> stream_name(std::string_view key, std::string_view encoded) {
  take_prefix(encoded, "/");
  const auto name = http::percent_decode(encoded);
  const auto is_control = [](unsigned char c) { return c < ' ' || c == 0x7f; };
  if (!name || name->size() > limits::stream_field_bytes || !is_utf8(*name) ||
      std::ranges::any_of(*name, is_control))
    return malformed_call(
        "a stream name must be percent-encoded UTF-8 without control characters, and at most " +
        std::to_string(limits::stream_field_bytes) + " bytes");
  if (("/" + std::string(key) + "/" + *name + "/").find("/__ds/") != name->npos)
    return stream_problem(api::Code::not_implemented,
                          "__ds is reserved for subscriptions, which ringside does not support");
  std::string both;
  http::encode_value(std::string(key) + *name, both);
  if (both.size() > limits::state_key_bytes)
    return stream_problem(api::Code::bad_key, "a key and its stream name are limited to " +
                                                  std::to_string(limits::state_key_bytes) +
                                                  " bytes together");
  return *name;
}

StreamPath stream_path(std::string_view target) {
  const std::string_view path = take_until(target, '?').substr(stream_prefix.size());
  const std::size_t last = std::min(path.rfind('/'), path.size());
  return {path.substr(0, last), path.substr(last)};
}

std::string retention_text(RetentionLimits limits) {
  std::string text = limits.bytes > 0 ? print_size(limits.bytes) : "";
  if (limits.age > Millis::zero()) text += (text.empty() ? "" : ", ") + print_duration(limits.age);
  return text;
}

// --- changes

Result<StreamChange, api::Problem> parse_stream_change(const http::RequestHead& head, std::string body,
                                                       bool is_part_of_turn) {
  using enum StreamChange::Kind;
  if (http::find(head.fields, "if-match") || http::find(head.fields, "if-none-match"))
    return malformed_call("streams do not support If-Match or If-None-Match on writes; use Stream-Seq");
  if (head.method == "DELETE") return StreamChange{.kind = remove};
  if (head.method != "PUT" && head.method != "POST")
    return stream_problem(api::Code::method_not_allowed, "a stream supports PUT, POST, GET, HEAD and DELETE",
                          {{"Allow", "PUT, POST, GET, HEAD, DELETE, OPTIONS"}});
  StreamChange change{.kind = head.method == "PUT" ? create : append};
  change.creates = is_part_of_turn && change.kind == append;
  const api::Arguments arguments(head.fields);
  auto validation_error = validate_fields(head, is_part_of_turn);
  if (!validation_error) validation_error = read_settings(arguments, change);
  if (!validation_error) validation_error = read_producer(head.fields, change);
  if (validation_error) return std::move(*validation_error);
  change.closes = http::equals_ignore_case(http::find(head.fields, "stream-closed").value_or(""), "true");
  return with_data(std::move(change), arguments, std::move(body));
}

Result<StreamChange, api::Problem> parse_stream_effect(api::Effect& effect, bool closes) {
  const api::Arguments arguments(effect);
  for (const api::Option& each :
       {api::content_type, option::ttl, option::expires_at, option::retention, option::seq})
    if (auto fault = arguments.check(each, limits::stream_field_bytes))
      return malformed_call(std::move(*fault));
  StreamChange change{.kind = StreamChange::Kind::append, .closes = closes, .creates = true};
  if (auto validation_error = read_settings(arguments, change)) return std::move(*validation_error);
  return with_data(std::move(change), arguments, std::move(effect.body));
}

Result<api::Response, api::Problem> stream_response(const StreamChange& change, StreamVerdict verdict,
                                                    const StreamPtr& stream, api::Spelling spelling) {
  using enum StreamVerdict;
  const auto known = stream && change.producer ? stream->producer(change.producer->id) : std::nullopt;
  const std::string epoch = known ? std::to_string(known->epoch) : "",
                    next = std::to_string(known ? known->seq + 1 : 0);
  api::Fields end;
  if (stream) add_end_fields(end, *stream, stream->length);
  switch (verdict) {
    case applies:
    case repeated: break;
    case missing: return missing_stream_error();
    case differs: return stream_problem(api::Code::stream_conflict, settings_text(*stream, spelling));
    case closed: return stream_problem(api::Code::stream_conflict, "the stream is closed", end);
    case stale_seq:
      return stream_problem(api::Code::stream_conflict, api::option_name(spelling, option::seq) +
                                                            " must sort after " + quote(stream->seq));
    case stale_turn:
      return stream_problem(api::Code::turn_aborted,
                            "a later turn of the same key has appended to the stream");
    case bad_epoch: return malformed_call("a new Producer-Epoch must begin with Producer-Seq: 0");
    case stale_epoch:
      return stream_problem(api::Code::stale_producer, "the producer is already at epoch " + epoch,
                            {{"Producer-Epoch", epoch}});
    case gap:
      return stream_problem(
          api::Code::stream_conflict, "the next Producer-Seq of this producer is " + next,
          {{"Producer-Expected-Seq", next}, {"Producer-Received-Seq", std::to_string(change.producer->seq)}});
    case too_long:
      return stream_problem(
          api::Code::stream_full,
          "a stream is limited to " + print_size(change.length_max) + " (state.stream_max)");
    case too_many:
      return stream_problem(api::Code::stream_full,
                            "a key can have at most " + std::to_string(limits::key_streams) + " streams");
    case busy:
      return stream_problem(api::Code::overloaded, print_size(limits::streams_unstored_bytes) +
                                                       " of the key's appends are waiting for the store");
  }
  api::Response response{.status = verdict == applies && known && change.data ? 200 : 204,
                         .headers = browser_safety_fields()};
  response.headers.insert(response.headers.end(), end.begin(), end.end());
  if (known) {
    response.headers.emplace_back("Producer-Epoch", epoch);
    response.headers.emplace_back("Producer-Seq", std::to_string(known->seq));
  }
  if (change.kind == StreamChange::Kind::create) {
    response.status = verdict == applies ? 201 : 200;
    response.headers.emplace_back("Content-Type", stream ? stream->type : change.type);
  }
  return response;
}

api::Response stream_preflight() {
  return {.status = 204,
          .headers = {{"Access-Control-Allow-Methods", "PUT, POST, GET, HEAD, DELETE"},
                      {"Access-Control-Allow-Headers", "*"}}};
}

// --- reads

// Any other parameter that follows `type` belongs to the media type, as in type=text/plain; charset=utf-8.
Result<NamedStream, std::string> parse_named_stream(std::string_view field) {
  NamedStream named{.name = http::trim(take_until(field, ';'))};
  while (!field.empty()) {
    const std::string_view parameter = http::trim(take_until(field, ';'));
    std::string_view value = parameter;
    const std::string_view name = take_until(value, '=');
    if (name == "offset" || name == "last") {
      if (!named.offset.empty() || named.last) return std::string("it can have only one offset or last");
      if (name == "last" && !(named.last = parse_plain_number(value)))
        return "last must be a whole number, 0 or more: " + quote(value);
      if (name == "offset" && !is_offset(named.offset = value))
        return "offset must be -1, now or an offset that ringside has returned: " + quote(value);
    } else if (name == "type") {
      if (!named.type.empty() || value.empty()) return std::string("type must be one media type");
      named.type = value;
    } else if (!parameter.empty()) {
      if (named.type.empty()) return "it has an unknown parameter: " + quote(name);
      named.type.append("; ").append(parameter);
    }
  }
  if (named.type.size() > limits::stream_field_bytes)
    return "type is limited to " + print_size(limits::stream_field_bytes);
  return named;
}

// A browser's EventSource doesn't send the protocol's parameters, and always reconnects with its original
// URL. So Accept also selects events, and Last-Event-ID overrides the offset.
Result<StreamRead, api::Problem> parse_stream_read(const http::RequestHead& head, const NamedStream& named) {
  using enum StreamRead::Mode;
  if (head.method == "HEAD") return StreamRead{metadata, "now"};
  std::string_view text = head.target;
  take_until(text, '?');
  const auto query = api::Query::parse(text);
  if (!query) return malformed_call(query.error());
  const auto live = query->get("live");
  if (live && live != "sse" && live != "long-poll") return malformed_call("live must be sse or long-poll");
  const bool has_position = query->get("offset") || query->get("last") || query->get("before");
  if (query->all("offset").size() > 1 || (live && !has_position && named.offset.empty() && !named.last))
    return malformed_call("exactly one offset is required; use -1 for the start of the stream");
  const bool is_browser = http::accepts_event_stream(head.fields);
  StreamRead read{.mode = live == "long-poll"  ? long_poll
                          : live || is_browser ? events
                                               : catch_up,
                  .offset = std::string(query->get("offset").value_or("-1")),
                  .cursor = parse_plain_number(query->get("cursor").value_or("")).value_or(0),
                  .if_none_match = std::string(http::find(head.fields, "if-none-match").value_or(""))};
  const auto last = read.mode == events ? http::find(head.fields, "last-event-id").value_or("") : "";
  if (!last.empty()) read.offset = last;
  if (last != last_event && !is_offset(read.offset))
    return stream_problem(api::Code::bad_offset, "the offset is not a valid stream offset");
  if (auto validation_error = read_last_and_limit(*query, read)) return std::move(*validation_error);
  if (auto validation_error = read_before(*query, read)) return std::move(*validation_error);
  if (has_position || !last.empty()) return read;
  if (!named.offset.empty()) read.offset = named.offset;
  read.last = named.last;
  return read;
}

bool has_stream_query(std::string_view target) {
  for (take_until(target, '?'); !target.empty();)
    if (std::string_view pair = take_until(target, '&');
        pair == "live=sse" || pair == "live=long-poll" ||
        (take_prefix(pair, "offset=") ? is_offset(pair) : take_prefix(pair, "before=") && parse_offset(pair)))
      return true;
  return false;
}

Result<std::int64_t, api::Problem> position_of(const StreamPtr& stream, StreamOffset offset) {
  if (!stream) return missing_stream_error();
  const bool is_of_missing_stream = offset.id == 0 && offset.position == 0;  // see StreamRead::empty_type
  if (!is_of_missing_stream && !stream->has_offset(offset.id, offset.position))
    return stream_problem(api::Code::stream_gone,
                          "the offset belongs to another stream, to an earlier stream with this name, or to "
                          "appends that were undone by a restore");
  if (offset.position > stream->length)
    return stream_problem(api::Code::bad_offset, "the offset is beyond the end of the stream");
  return offset.position;
}

Result<std::int64_t, api::Problem> position_in(const StreamPtr& stream, std::string_view offset,
                                               WallTime now) {
  if (!stream) return missing_stream_error();
  const auto named = parse_offset(offset);
  const std::int64_t start = stream->retention.start_at(now);
  if (!named) return offset == "now" ? stream->length : start;
  auto position = position_of(stream, *named);
  if (position && *position < start)
    return stream_problem(api::Code::stream_gone,
                          "the stream keeps only " + retention_text(stream->retention.limits));
  return position;
}

BackwardSearch::BackwardSearch(const Stream& stream, std::int64_t count, std::int64_t end, WallTime now)
    : count_(count),
      start_(std::min(end, stream.retention.start_at(now))),
      end_(end),
      from_(std::max(start_, end - count)),
      until_(from_),
      newlines_left_(count + 1) {
  const bool is_json = holds_json(stream.type);
  // Even if all messages are wanted, only a scan can tell whether a client's `end` is between two of them.
  const bool wants_all = from_ == start_ && (!is_json || end == stream.length);
  if (count == 0 || wants_all || !holds_text(stream.type)) return;
  from_ = std::max(start_, is_json ? end - limits::stream_page_bytes / 4 : from_ - most_continuation_bytes);
  until_ = end;
}

// Leaves out a character that `count_` would split, unless nothing else is left: an empty page would look like
// the beginning of the stream. `bytes` begin at `from_`.
std::int64_t BackwardSearch::start_of_text(const Stream& stream, std::string_view bytes) const {
  const auto is_inside = [&](std::int64_t at) {
    return at < std::min(end_, from_ + std::ssize(bytes)) &&
           is_inside_character(stream, bytes[static_cast<std::size_t>(at - from_)]);
  };
  const std::int64_t wanted = end_ - count_;
  std::int64_t at = wanted;
  while (at < wanted + most_continuation_bytes && is_inside(at)) ++at;
  if (at < end_) return at;
  at = wanted;
  while (at > from_ && is_inside(at)) --at;
  return at;
}

std::optional<api::Problem> BackwardSearch::take(const Stream& stream, std::span<const Chunk> chunks) {
  char before = 0;
  const auto bytes = bytes_at(stream, chunks, from_, before);
  if (!bytes) return bytes.error();
  if (!holds_json(stream.type)) {
    from_ = until_ = start_of_text(stream, *bytes);
    return std::nullopt;
  }
  if (from_ + std::ssize(*bytes) < until_) return lost_data_error();
  if (until_ == end_ && (*bytes)[static_cast<std::size_t>(end_ - from_ - 1)] != '\n')
    return inside_message_error();
  for (; until_ > from_; --until_)
    if ((*bytes)[static_cast<std::size_t>(until_ - from_ - 1)] == '\n' && --newlines_left_ == 0) break;
  from_ = newlines_left_ == 0 ? until_ : std::max(start_, until_ - limits::stream_page_bytes);
  if (end_ - until_ <= limits::stream_last_bytes) return std::nullopt;
  return stream_problem(api::Code::bad_offset, "the requested last messages are larger than " +
                                                   print_size(limits::stream_last_bytes) + "; ask for fewer");
}

Result<api::Response, api::Problem> page_response(const Stream& stream, std::span<const Chunk> chunks,
                                                  std::int64_t from, std::optional<std::int64_t> until) {
  api::Response page{.content_type = "application/octet-stream",
                     .headers = {{"Stream-Type", stream.type}, {"Stream-Start", std::to_string(from)}}};
  add_end_fields(page.headers, stream, stream.length);
  add_expiry_fields(page.headers, stream);
  if (from == until) return page;
  char before = '\n';
  auto bytes = bytes_at(stream, chunks, from, before);
  if (!bytes) return bytes.error();
  page.body = std::move(*bytes);
  if (until && *until - from < std::ssize(page.body))
    page.body.resize(static_cast<std::size_t>(*until - from));
  if (before != '\n' && holds_json(stream.type)) return inside_message_error();
  return page;
}

std::optional<StreamPage> parse_page(const http::ResponseHead& head) {
  const auto field = [&head](std::string_view name) { return http::find(head.fields, name).value_or(""); };
  const auto end = parse_offset(field("stream-next-offset"));
  const auto start = parse_plain_number(field("stream-start"));
  if (head.status != 200 || !end || !start) return std::nullopt;
  StreamPage page{{.id = end->id,
                   .type = std::string(field("stream-type")),
                   .length = end->position,
                   .is_closed = !field("stream-closed").empty()},
                  *start};
  return read_expiry(api::Arguments(head.fields), page.stream) ? std::nullopt : std::optional(page);
}

std::int64_t next_cursor(std::int64_t sent, WallTime now, Rng& rng) {
  using namespace std::chrono;
  const std::int64_t interval = (now - sys_days(2024y / October / 9)) / 20s;
  return sent < interval ? interval : sent + 1 + static_cast<std::int64_t>(rng.below(1h / 20s));
}

// A catch-up read returns everything up to the end of the stream, because the protocol's clients assume that
// the first response is complete.
std::int64_t end_of_read(const StreamRead& read, const StreamPage& page) {
  if (read.before) return read.before->position;
  const std::int64_t most = read.mode == StreamRead::Mode::catch_up ? page.stream.length : page.end();
  if (!read.limit) return most;
  if (!holds_text(page.stream.type) || most - page.start <= *read.limit)
    return std::min(most, page.start + *read.limit);
  if (!holds_json(page.stream.type)) {  // don't split a character: responses may be decoded separately
    auto size = std::min(page.bytes.size(), static_cast<std::size_t>(*read.limit));
    for (int i = 0;
         i < most_continuation_bytes && size > 1 && is_inside_character(page.stream, page.bytes[size]); ++i)
      --size;
    return page.start + static_cast<std::int64_t>(size);
  }
  std::int64_t left = *read.limit;
  const auto last = std::ranges::find_if(page.bytes, [&left](char c) { return c == '\n' && --left == 0; });
  return std::min(page.end(), page.start + (last - page.bytes.begin()) + 1);
}

// Caches must revalidate every response, because the app decides who may read the stream.
api::Response read_response(const StreamRead& read, const StreamPage& page, std::int64_t until) {
  using enum StreamRead::Mode;
  const Stream& stream = page.stream;
  api::Response response{.headers = browser_safety_fields()};
  api::Fields& fields = response.headers;
  fields.emplace_back("Content-Type", read.mode == events ? "text/event-stream" : stream.type);
  if (read.last) fields.emplace_back("Stream-Start-Offset", page.start_offset());
  if (read.mode == events) {
    fields.emplace_back("Cache-Control", "private, no-cache, no-transform");
    fields.emplace_back("X-Accel-Buffering", "no");
    if (!holds_text(stream.type)) fields.emplace_back("Stream-SSE-Data-Encoding", "base64");
    return response;
  }
  fields.emplace_back("Content-Security-Policy", "sandbox");
  add_end_fields(fields, stream, until);
  add_expiry_fields(fields, stream);
  if (until == stream.length) fields.emplace_back("Stream-Up-To-Date", "true");
  if (read.mode == long_poll) fields.emplace_back("Stream-Cursor", std::to_string(read.cursor));
  if (read.mode == long_poll && page.bytes.empty()) response.status = 204;
  const bool has_tag = read.offset != "now" && response.status == 200;
  fields.emplace_back("Cache-Control", has_tag ? "private, no-cache" : "no-store");
  if (!has_tag) return response;
  const char* const state = until < stream.length ? ":p" : stream.is_closed ? ":c" : "";
  const std::string tag = '"' + page.start_offset() + ":" + std::to_string(until) + state + '"';
  fields.emplace_back("ETag", tag);
  if (read.if_none_match == "*" || read.if_none_match.find(tag) != tag.npos) response.status = 304;
  return response;
}

std::string body_part(const StreamPage& page, bool is_first, std::int64_t until) {
  std::string part = page.bytes.substr(0, static_cast<std::size_t>(until - page.start));
  if (!holds_json(page.stream.type)) return part;
  if (!part.empty()) part.pop_back();
  std::ranges::replace(part, '\n', ',');
  return (is_first ? "[" : ",") + part + (page.end() >= until ? "]" : "");
}

// Clients strip one space after the colon, and also treat a lone CR as a line break (HTML, "Parsing an event
// stream").
std::string data_lines(std::string_view text) {
  std::string event;
  for (std::string_view rest = text;;) {
    const std::string_view line(rest.begin(),
                                std::ranges::find_if(rest, [](char c) { return c == '\r' || c == '\n'; }));
    event.append(line.starts_with(' ') ? "data: " : "data:").append(line).append("\n");
    rest.remove_prefix(line.size());
    if (rest.empty()) break;
    rest.remove_prefix(rest.starts_with("\r\n") ? 2 : 1);
  }
  return event;
}

std::string data_event(const StreamPage& page) {
  if (page.bytes.empty()) return {};
  const std::string text =
      holds_text(page.stream.type) ? body_part(page, true, page.end()) : encode_padded_base64(page.bytes);
  return "event: data\n" + data_lines(text) + "id:" + to_string({page.stream.id, page.end()}) + "\n\n";
}

std::string control_event(const StreamPage& page, std::int64_t cursor, bool tells_start) {
  const std::string offset = to_string({page.stream.id, page.end()});
  return "event: control\ndata:{\"streamNextOffset\":\"" + offset +
         (page.is_last() ? R"(","streamClosed":true)"
                         : R"(","streamCursor":")" + std::to_string(cursor) + '"') +
         (page.is_up_to_date() ? R"(,"upToDate":true)" : "") +
         (tells_start ? start_offset_member(page) : "") +
         "}\nid:" + (page.is_last() ? std::string(last_event) : offset) + "\n\n";
}

std::string data_frames(const StreamPage& page) {
  using websocket::Opcode;
  if (page.bytes.empty()) return {};
  if (!holds_json(page.stream.type))
    return websocket::frame(
        holds_text(page.stream.type) && is_utf8(page.bytes) ? Opcode::text : Opcode::binary, page.bytes);
  std::string frames;
  for (std::string_view rest = page.bytes; !rest.empty();)
    frames += websocket::frame(Opcode::text, http::trim(take_until(rest, '\n')));
  return frames;
}

std::string control_frame(const StreamPage& page, bool tells_start) {
  return websocket::frame(websocket::Opcode::text,
                          R"({"streamNextOffset":")" + to_string(StreamOffset{page.stream.id, page.end()}) +
                              '"' + (tells_start ? start_offset_member(page) : "") + "}");
}

// --- the list of streams

std::string stream_list(const store::Page<KeyedStream>& page, int limit) {
  api::Json streams = api::Json::array();
  for (const auto& [key, stream] : page.items) {
    api::Json& each = streams.emplace_back();
    api::put_key(each, key);
    each["name"] = stream->name;
    each["type"] = stream->type;
    each["bytes"] = stream->length - stream->retention.start;
    each["offset"] = to_string({stream->offset_id(), stream->length});
    each["state"] = stream->is_closed ? "closed" : "open";
    if (stream->retention.limits) each["retention"] = retention_text(stream->retention.limits);
    if (stream->expires != WallTime::max()) each["expires"] = rfc3339(stream->expires);
  }
  api::Json body{{"streams", std::move(streams)}};
  if (page.last)
    body["next"] = "/v1/streams?limit=" + std::to_string(limit) +
                   "&after=" + http::percent_encode(page.last->key) +
                   "&after_name=" + http::percent_encode(page.last->stream->name);
  return api::dump(body) + "\n";
}

}  // namespace ringside::streams
