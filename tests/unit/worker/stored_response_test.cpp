// Stored responses for repeated requests: which requests have one, and how a response is encoded.
#include "daemon/worker/state/stored_response.hpp"

#include <catch2/catch.hpp>

namespace ringside::stored_response_test {
namespace {

using namespace worker;

http::RequestHead request(std::string_view method, std::string_view target, std::string_view name) {
  http::RequestHead head;
  head.method = method;
  head.target = target;
  if (!name.empty()) head.fields.push_back({"idempotency-key", name});
  return head;
}

}  // namespace

TEST_CASE("a request is the same if key, Idempotency-Key, method and target are") {
  const auto first = repeat_id(request("POST", "/pay", "1"), "user:1");
  CHECK(first);
  CHECK(first == repeat_id(request("POST", "/pay", "1"), "user:1"));
  for (const auto& other :
       {repeat_id(request("POST", "/pay", "2"), "user:1"), repeat_id(request("PUT", "/pay", "1"), "user:1"),
        repeat_id(request("POST", "/pay?a", "1"), "user:1"),
        repeat_id(request("POST", "/pay", "1"), "user:2"), repeat_id(request("POST", "/pay", "r:1"), "use")})
    CHECK((other && other != first));
  CHECK_FALSE(repeat_id(request("POST", "/pay", ""), "user:1"));
  CHECK_FALSE(repeat_id(request("GET", "/pay", "1"), "user:1"));
}

TEST_CASE("every field of a repeat is compared, except those that change with each attempt") {
  for (const auto* name :
       {"traceparent", "X-B3-TraceId", "sentry-trace", "x-datadog-parent-id", "X-Amzn-Trace-Id",
        "X-Correlation-ID", "x-ms-client-request-id", "X-Stainless-Retry-Count", "x-envoy-attempt-count",
        "grpc-previous-rpc-attempts", "grpc-timeout", "X-Forwarded-For", "CF-Ray", "Upstash-Retried",
        "X-CloudTasks-TaskRetryCount", "Date"})
    CHECK(changes_with_each_try(name));
  for (const auto* name : {"Authorization", "Cookie", "X-Api-Key", "X-Forwarded-User",
                           "X-Forwarded-Client-Cert", "Cf-Access-Jwt-Assertion", "X-Retry-Token", "X-Tenant",
                           "X-Spanish", "X-Datadog-Apikey", "X-Trace-User", "Content-Type"})
    CHECK_FALSE(changes_with_each_try(name));
}

TEST_CASE("a fingerprint depends neither on the order and case of fields nor on the pieces of the body") {
  auto head = request("POST", "/pay", "1"), other = head;
  const auto id = repeat_id(head, "k");
  head.fields = {{"A", "1"}, {"B", "2"}};
  other.fields = {{"b", "2"}, {"a", "1"}};
  Fingerprint one(head, id), same(other, id);
  one.add_body("100");
  for (const auto* piece : {"1", "", "00"}) same.add_body(piece);
  CHECK((one.credentials() == same.credentials() && one.body() == same.body()));
  same.add_body("0");
  other.fields = {{"a", "2"}, {"b", "1"}};
  CHECK((one.credentials() != Fingerprint(other, id).credentials() && one.body() != same.body()));
}

// openai 3.76.1 for Python does this (findings/openai-retry-changes-the-body.sh).
TEST_CASE("a repeat of a multipart body may have another boundary, wherever the body is cut") {
  const auto digests = [](const std::string& boundary, const std::string& amount, std::size_t piece) {
    auto head = request("POST", "/pay", "1");
    const std::string type = "multipart/form-data; boundary=" + boundary;
    head.fields.push_back({"Content-Type", type});
    Fingerprint fingerprint(head, repeat_id(head, "k"));
    const std::string body = "--" + boundary + "\r\n\r\n" + amount + "\r\n--" + boundary + "--\r\n";
    for (std::size_t at = 0; at < body.size(); at += piece) fingerprint.add_body(body.substr(at, piece));
    return fingerprint.credentials() + fingerprint.body();
  };
  for (std::size_t piece = 1; piece < 40; ++piece) {
    REQUIRE(digests("first", "100", piece) == digests("the-second", "100", 1000));
    REQUIRE(digests("first", "100", piece) != digests("first", "250", piece));
  }
}

TEST_CASE("a response comes back from its bytes with all fields, its body and its trailers") {
  http::ResponseHead head;
  head.status = 201;
  head.reason = "Made";
  head.fields = {{"Set-Cookie", "a=1"}, {"Set-Cookie", "b=2"}, {"Content-Type", "text/plain"}};
  const std::string body("\0 HTTP/1.1\r\n\r\n\xff", 15);
  SECTION("of a known length") {
    head.framing = {http::BodyKind::length, body.size()};
    auto response = parse_response(to_bytes(head, body, {}));
    REQUIRE(response);
    CHECK((response->head.get().status == 201 && response->head.get().reason == "Made"));
    take_reply(response->head.get());  // as for every response: the framing is separate
    CHECK(response->head.get().fields == head.fields);
    CHECK(response->body == body);
    CHECK((response->trailers && response->trailers->get().empty()));
  }
  SECTION("with trailers") {
    head.framing = {http::BodyKind::chunked, 0};
    const auto response = parse_response(to_bytes(head, body, {{"grpc-status", "0"}}));
    REQUIRE((response && response->trailers));
    CHECK(response->body == body);
    CHECK(response->trailers->get() == http::Trailers{{"grpc-status", "0"}});
  }
  SECTION("without a body") {
    head.status = 204;
    const auto response = parse_response(to_bytes(head, "", {}));
    REQUIRE(response);
    CHECK_FALSE(response->trailers);
  }
  CHECK_FALSE(parse_response(""));
}

}  // namespace ringside::stored_response_test
