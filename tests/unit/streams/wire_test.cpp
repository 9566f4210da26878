#include "daemon/streams/wire.hpp"

#include <catch2/catch.hpp>

#include "daemon/base/limits.hpp"
#include "daemon/base/text.hpp"
#include "daemon/streams/limits.hpp"

namespace ringside::wire_test {
namespace {

using namespace std::literals;
using Mode = streams::StreamRead::Mode;

// `fields` is as in "A=1|B=2".
http::RequestHead request(std::string_view method, std::string_view target, std::string_view fields) {
  http::RequestHead head;
  head.method = method;
  head.target = target;
  while (!fields.empty()) {
    std::string_view value = take_until(fields, '|');
    const std::string_view name = take_until(value, '=');
    head.fields.emplace_back(name, value);
  }
  return head;
}

std::string code_of(const api::Problem& problem) {
  return std::string(api::row(problem.code).name);
}

std::string field(const api::Response& response, std::string_view name) {
  for (const auto& each : response.headers)
    if (each.first == name) return each.second;
  return "-";
}

streams::StreamPage page_of(const char* type, const std::string& bytes) {
  streams::StreamPage page;
  page.stream = {.id = 1, .type = type, .length = std::ssize(bytes)};
  page.bytes = bytes;
  return page;
}

std::string with_line_feeds(std::string_view text) {
  std::string result;
  for (std::size_t i = 0; i < text.size(); ++i)
    if (text.substr(i, 2) != "\r\n") result += text[i] == '\r' ? '\n' : text[i];
  return result;
}

// Reads events as a browser does, and returns "TYPE|ID|DATA" for each.
std::vector<std::string> events_in(const std::string& body) {
  const std::string text = with_line_feeds(body);
  std::vector<std::string> events;
  std::string type, id, data;
  for (std::string_view rest = text; !rest.empty();) {
    std::string_view line = take_until(rest, '\n');
    if (line.empty() && !data.empty()) {
      data.pop_back();
      events.push_back(std::exchange(type, {}) + "|" + id + "|" + std::exchange(data, {}));
    }
    const std::string_view name = take_until(line, ':');
    take_prefix(line, " ");
    if (name == "event") type = line;
    if (name == "id") id = line;
    if (name == "data") data.append(line).push_back('\n');
  }
  return events;
}

std::string offset(std::int64_t position, std::int64_t id = 1) {
  return streams::to_string(streams::StreamOffset{id, position});
}

}  // namespace

TEST_CASE("an offset has one spelling, sorts by position, and is valid only in its stream") {
  CHECK(offset(255) == "0000000000000001-0000000000ff");
  CHECK(offset(limits::state_stream_max - 1) < offset(limits::state_stream_max));
  for (const char* text : {"", "1-ff", "0000000000000001-0000000000FF", "0000000000000001-0000000000ff-",
                           "0000000000000001--00000000001", "ffffffffffffffff-000000000000"}) {
    CAPTURE(text);
    CHECK_FALSE(streams::parse_offset(text).has_value());
  }
  auto stream = std::make_shared<const streams::Stream>(page_of("a/b", "abc").stream);
  const auto position = [&](const std::string& text) {
    const auto found = streams::position_in(stream, text);
    return found ? std::to_string(*found) : code_of(found.error());
  };
  CHECK(position("-1") == "0");
  CHECK(position("now") == "3");
  CHECK(position(offset(3)) == "3");
  CHECK(position(offset(4)) == "bad_offset");
  CHECK(position(offset(0, 2)) == "stream_gone");
  stream = nullptr;
  CHECK(position("-1") == "no_stream");
}

TEST_CASE("after copies of the store an offset is right up to where its stream has forked, and gone beyond") {
  streams::Stream stream{.id = 100, .length = 30, .forks = " 10 1000 20 2000"};
  const auto position = [&](std::int64_t id, std::int64_t at) {
    const auto found =
        streams::position_in(std::make_shared<const streams::Stream>(stream), streams::to_string({id, at}));
    return found ? std::to_string(*found) : code_of(found.error());
  };
  CHECK(stream.offset_id() == 2100);
  CHECK((position(100, 10) == "10" && position(1100, 20) == "20" && position(2100, 30) == "30"));
  for (const auto& [id, at] : {std::pair(100, 11), {100, 99}, {1100, 21}, {1600, 5}})
    CHECK(position(id, at) == "stream_gone");
  CHECK(position(2100, 31) == "bad_offset");
  stream.id = std::numeric_limits<std::int64_t>::max();
  CHECK(position(stream.offset_id(), 30) == "30");
}

TEST_CASE("the name of a stream is the decoded last segment of its path") {
  const std::string longest = "/" + std::string(limits::stream_field_bytes, 'n'), longer = longest + "n";
  const std::string_view cases[][2] = {{"?a=/b", ""},
                                       {"/", ""},
                                       {"/a%2Fb%20c?d", "a/b c"},
                                       {"/a/b", "b"},
                                       {"/%ff", "bad_request"},
                                       {"/%0a", "bad_request"},
                                       {"/%4", "bad_request"},
                                       {"/a/__ds", "not_implemented"},
                                       {"/a__ds", "a__ds"},
                                       {longest, std::string_view(longest).substr(1)},
                                       {longer, "bad_request"}};
  for (const auto& [rest, expected] : cases) {
    const std::string target = "/v1/stream/k"s.append(rest);
    CAPTURE(target);
    const auto name = streams::stream_name("k", streams::stream_path(target).name);
    CHECK((name ? *name : code_of(name.error())) == expected);
  }
}

TEST_CASE("a request to change a stream gives the bytes to store, or is refused") {
  constexpr std::string_view json = "Content-Type=Application/JSON; charset=utf-8", bad = "bad_request";
  constexpr std::string_view cases[][4] = {
      {"PUT", "", "[\n", "[\n"},
      {"PUT", json, "[ ]", "-"},
      {"PUT", "Stream-TTL=0", "", "-"},
      {"PUT", "Stream-TTL=1h", "", "-"},
      {"PUT", "Stream-TTL=01", "", bad},
      {"PUT", "Stream-TTL=+60", "", bad},
      {"PUT", "Stream-TTL=60.5", "", bad},
      {"PUT", "Stream-TTL=1e3", "", bad},
      {"PUT", "Stream-TTL=-1", "", bad},
      {"PUT", "Stream-TTL=9007199254740991", "", bad},
      {"PUT", "Stream-TTL=1|Stream-TTL=1", "", bad},
      {"PUT", "Stream-Expires-At=2030-01-02T03:04:05Z", "", "-"},
      {"PUT", "Stream-Expires-At=2030-01-02T03:04:05Z|Stream-TTL=1", "", bad},
      {"PUT", "Stream-Expires-At=soon", "", bad},
      {"PUT", "Stream-Seq=1", "", bad},
      {"PUT", "Content-Type=a/\xff", "", bad},
      {"PUT", "Content-Encoding=gzip", "x", bad},
      {"PUT", "Stream-Forked-From=/a", "", "not_implemented"},
      {"POST", "", "x", bad},
      {"POST", "Stream-Closed=TRUE", "", "-"},
      {"POST", "Stream-Closed=yes|Content-Type=a/b", "", bad},
      {"POST", json, " [1.50,\r\n[2]]\n", "1.50\n  [2]\n"},
      {"POST", json, "[[]]", "[]\n"},
      {"POST", json, "{}", "{}\n"},
      {"POST", json, "[]", bad},
      {"POST", json, "1,2", bad},
      {"POST", json, "1\0x"sv, bad},
      {"POST", json, "\xef\xbb\xbf{}", bad},
      {"POST", "Content-Type=a/b|Producer-Id=p|Producer-Epoch=0", "x", bad},
      {"POST", "Content-Type=a/b|Producer-Id=|Producer-Epoch=0|Producer-Seq=0", "x", bad},
      {"POST", "Content-Type=a/b|Producer-Id=p|Producer-Epoch=0|Producer-Seq=9007199254740991", "x", "x"},
      {"POST", "Content-Type=a/b|Producer-Id=p|Producer-Epoch=0|Producer-Seq=9007199254740992", "x", bad},
      {"DELETE", "", "", "-"},
      {"DELETE", "If-Match=*", "", bad},
      {"PATCH", "", "", "method_not_allowed"}};
  for (const auto& each : cases) {
    CAPTURE(each[0], each[1], each[2]);
    const auto change = streams::parse_stream_change(request(each[0], "/", each[1]), std::string(each[2]));
    CHECK((!change ? code_of(change.error()) : std::string(change->data ? change->data->bytes() : "-")) ==
          each[3]);
  }
}

TEST_CASE("the response to a producer's append tells it how to go on") {
  using enum streams::StreamVerdict;
  const auto change = streams::parse_stream_change(
      request("POST", "/", "Content-Type=a/b|Producer-Id=p q|Producer-Epoch=1|Producer-Seq=9"), "x");
  REQUIRE(change.has_value());
  const auto stream =
      std::make_shared<const streams::Stream>(streams::Stream{.is_closed = true, .producers = "\np%20q 2 4"});
  const struct {
    streams::StreamVerdict verdict;
    int status;
    const char *name, *value;
  } cases[] = {{applies, 200, "Producer-Epoch", "2"},
               {repeated, 204, "Producer-Seq", "4"},
               {closed, 409, "Stream-Closed", "true"},
               {stale_epoch, 403, "Producer-Epoch", "2"},
               {gap, 409, "Producer-Expected-Seq", "5"},
               {gap, 409, "Producer-Received-Seq", "9"},
               {differs, 409, "Stream-Closed", "-"},
               {stale_seq, 409, "Stream-Closed", "-"},
               {bad_epoch, 400, "Ringside-Executed", "no"},
               {missing, 404, "Ringside-Error", "no_stream"},
               {too_long, 413, "Ringside-Error", "stream_full"},
               {busy, 503, "Ringside-Error", "overloaded"}};
  for (const auto& each : cases) {
    CAPTURE(each.verdict);
    const auto result = streams::stream_response(*change, each.verdict, stream);
    const api::Response response = result ? *result : api::render(result.error());
    CHECK(response.status == each.status);
    CHECK(field(response, each.name) == each.value);
    CHECK(field(response, "X-Content-Type-Options") == "nosniff");
  }
}

TEST_CASE("a request to read a stream gives a mode and an offset, or is refused") {
  constexpr const char* modes[] = {"metadata ", "catch_up ", "long_poll ", "events "};
  constexpr std::string_view cases[][3] = {
      {"/", "Last-Event-ID=closed", "catch_up -1"},
      {"/", "Accept=text/event-stream", "events -1"},
      {"/?offset=now&live=long-poll", "Accept=text/event-stream", "long_poll now"},
      {"/?offset=-1&live=sse", "Last-Event-ID=closed", "events closed"},
      {"/?offset=-1&live=sse", "Last-Event-ID=7", "bad_offset"},
      {"/?offset=closed", "", "bad_offset"},
      {"/?offset=", "", "bad_offset"},
      {"/?offset=-1&offset=-1", "", "bad_request"},
      {"/?offset=-1&live=yes", "", "bad_request"},
      {"/?live=sse", "", "bad_request"}};
  for (const auto& each : cases) {
    CAPTURE(each[0], each[1]);
    const auto read = streams::parse_stream_read(request("GET", each[0], each[1]));
    CHECK((read ? modes[static_cast<int>(read->mode)] + read->offset : code_of(read.error())) == each[2]);
  }
}

TEST_CASE("before needs a page size and an offset, and only works in a plain read") {
  const std::string before = "before=" + offset(4);
  const std::string cases[][3] = {{"last=2&" + before, "", "4"},
                                  {before, "", "bad_request"},
                                  {"last=0&" + before, "", "bad_request"},
                                  {"last=2&offset=now&" + before, "", "bad_request"},
                                  {"last=2&limit=1&" + before, "", "bad_request"},
                                  {"last=2&live=long-poll&" + before, "", "bad_request"},
                                  {"last=2&" + before, "Accept=text/event-stream", "bad_request"},
                                  {"last=2&before=now", "", "bad_offset"},
                                  {"last=2&before=", "", "bad_offset"}};
  for (const auto& [query, fields, expected] : cases) {
    CAPTURE(query, fields);
    const auto read = streams::parse_stream_read(request("GET", "/?" + query, fields));
    CHECK((read ? std::to_string(read->before.value().position) : code_of(read.error())) == expected);
  }
  CHECK(streams::has_stream_query("/?last=2&" + before));
  CHECK(!streams::has_stream_query("/?last=2&before=2030-01-02"));
}

TEST_CASE("Ringside-Stream has a name, and may have a type and one position") {
  const std::string cases[][2] = {
      {"a%20b", "a%20b|||-1"},
      {"a;last=0;", "a|||0"},
      {"a; offset=" + offset(4), "a||" + offset(4) + "|-1"},
      {"a; offset=now; type=a/b", "a|a/b|now|-1"},
      {"a; type=text/plain;charset=utf-8; last=5", "a|text/plain; charset=utf-8||5"}};
  for (const auto& [value, expected] : cases) {
    const auto named = streams::parse_named_stream(value);
    REQUIRE(named.has_value());
    CHECK(std::string(named->name) + "|" + named->type + "|" + std::string(named->offset) + "|" +
              std::to_string(named->last.value_or(-1)) ==
          expected);
  }
  for (const std::string& wrong :
       {"last"s, "last=-1"s, "offset="s, "offset=7"s, "offset=closed"s, "offset=now; last=1"s,
        "last=1; last=1"s, "lats=1"s, "type="s, "type=a/b; type=a/b"s, "type=" + std::string(257, 'a')}) {
    CAPTURE(wrong);
    CHECK(!streams::parse_named_stream("a; " + wrong).has_value());
  }
}

TEST_CASE("a client's own position replaces the one that the app has chosen") {
  const std::string cases[][4] = {{"last=5", "/", "", "-1 5"},
                                  {"last=5", "/?live=sse", "", "-1 5"},
                                  {"offset=now", "/?live=long-poll", "", "now -1"},
                                  {"last=5", "/?offset=-1", "", "-1 -1"},
                                  {"offset=" + offset(4), "/?last=2", "", "-1 2"},
                                  {"last=5", "/?live=sse", "Last-Event-ID=" + offset(4), offset(4) + " -1"},
                                  {"offset=now", "/?live=sse", "Last-Event-ID=closed", "closed -1"}};
  for (const auto& [position, target, fields, expected] : cases) {
    CAPTURE(position, target, fields);
    const auto read = streams::parse_stream_read(request("GET", target, fields),
                                                 *streams::parse_named_stream("a;" + position));
    REQUIRE(read.has_value());
    CHECK(read->offset + " " + std::to_string(read->last.value_or(-1)) == expected);
  }
}

TEST_CASE("a backward search stops between messages or characters, and within the retained data") {
  constexpr const char *json = "application/json", *text = "text/plain";
  const struct {
    const char *type, *bytes;
    std::int64_t retained_from, count, end;
    const char* expected;
  } cases[] = {{json, "1\n22\n3\n", 0, 1, 5, "2"},
               {json, "1\n22\n3\n", 0, 2, 5, "0"},
               {json, "1\n22\n3\n", 0, 99, 5, "0"},
               {json, "1\n22\n3\n", 0, 1, 0, "0"},
               {json, "1\n22\n3\n", 0, 1, 4, "bad_offset"},
               {json, "1\n22\n3\n", 0, 99, 4, "bad_offset"},
               {json, "1\n22\n3\n", 2, 2, 5, "2"},
               {json, "1\n22\n3\n", 5, 1, 2, "2"},
               {text, "a€bc", 0, 2, 5, "4"},
               {text, "a€bc", 0, 1, 4, "1"},
               {text, "a€bc", 0, 1, 3, "1"},
               {text, "a€bc", 2, 1, 4, "2"},
               {"a/b", "a€bc", 0, 1, 4, "3"}};
  for (const auto& each : cases) {
    CAPTURE(each.type, each.retained_from, each.count, each.end);
    streams::Stream stream = page_of(each.type, each.bytes).stream;
    stream.tail = each.bytes;
    stream.retention.start = each.retained_from;
    streams::BackwardSearch search(stream, each.count, each.end, {});
    std::optional<api::Problem> problem;
    while (!problem && !search.is_done()) problem = search.take(stream, {});
    CHECK((problem ? code_of(*problem) : std::to_string(search.position())) == each.expected);
  }
}

TEST_CASE("an offset from before a restore is valid only within the data that the backup had") {
  const auto stream =
      std::make_shared<const streams::Stream>(streams::Stream{.id = 1, .length = 9, .forks = " 4 77"});
  CHECK(*streams::position_of(stream, {1, 4}) == 4);
  CHECK(code_of(streams::position_of(stream, {1, 5}).error()) == "stream_gone");
  CHECK(*streams::position_of(stream, {stream->offset_id(), 2}) == 2);
}

TEST_CASE("the pages of a JSON stream begin between appends, and add up to one array") {
  const std::string large(static_cast<std::size_t>(limits::stream_page_bytes), '9');
  streams::Stream stream = page_of("application/json", "1\n2\n" + large + "\n3,4\n").stream;
  stream.chunks = streams::Chunks({{0, keys::Value::make("1\n2\n")}, {4, keys::Value::make(large + "\n")}});
  stream.tail = "3,4\n";
  stream.is_closed = true;
  std::string body;
  for (const std::int64_t from : {std::int64_t{2}, stream.tail_start()}) {
    const auto sent = streams::page_response(stream, stream.chunks, from);
    REQUIRE(sent.has_value());
    http::ResponseHead head;
    head.status = sent->status;
    for (const auto& [name, value] : sent->headers) head.fields.emplace_back(name, value);
    streams::StreamPage page = streams::parse_page(head).value();
    page.bytes = sent->body;
    CHECK(page.is_last() == (from != 2));
    body += streams::body_part(page, body.empty(), stream.length);
  }
  CHECK((body == "[2," + large + ",3,4]"));
  CHECK(streams::body_part(page_of("application/json", ""), true, 0) == "[]");
  CHECK(code_of(streams::page_response(stream, stream.chunks, 1).error()) == "bad_offset");
  CHECK(code_of(streams::page_response(stream, {}, 0).error()) == "stream_gone");
}

TEST_CASE("a cached read of a stream is valid until the stream grows, is closed or is replaced") {
  const streams::StreamPage page = page_of("a/b", "abc");
  streams::StreamRead read{.offset = "-1"};
  read.if_none_match = field(streams::read_response(read, page, 3), "ETag");
  CHECK(streams::read_response(read, page, 3).status == 304);
  std::vector others(3, page);
  others[0].stream.length = 4;
  others[1].stream.is_closed = true;
  others[2].stream.id = 2;
  for (const auto& other : others) CHECK(streams::read_response(read, other, 3).status == 200);
  CHECK(field(streams::read_response({Mode::catch_up, "now"}, page, 3), "Cache-Control") == "no-store");
  CHECK(streams::read_response({Mode::long_poll, "-1"}, page_of("a/b", ""), 0).status == 204);
}

TEST_CASE("a browser gets a stream's bytes back from its events, and no bytes can forge an event") {
  constexpr std::string_view pieces[] = {"\n",    "\r",  " ", ":", "x", "\0"sv, "event: control",
                                         "data:", "id:1"};
  for (std::uint64_t seed = 0; seed < 500; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    std::string bytes;
    for (auto count = 1 + rng.below(12); count > 0; --count) bytes += pieces[rng.below(std::size(pieces))];
    const bool is_text = rng.chance(3, 4), is_closed = rng.chance(1, 2);
    streams::StreamPage page = page_of(is_text ? "text/plain" : "a/b", bytes);
    page.stream.is_closed = is_closed;
    const std::string end = offset(std::ssize(bytes));
    const auto events = events_in(streams::data_event(page) + streams::control_event(page, 7));
    REQUIRE(events.size() == 2);
    REQUIRE(events[0] ==
            "data|" + end + "|" + (is_text ? with_line_feeds(bytes) : encode_padded_base64(bytes)));
    const std::string control = R"(|{"streamNextOffset":")" + end +
                                (is_closed ? R"(","streamClosed":true)" : R"(","streamCursor":"7")") +
                                R"(,"upToDate":true})";
    REQUIRE(events[1] == "control|" + (is_closed ? "closed" : end) + control);
  }
}

}  // namespace ringside::wire_test
