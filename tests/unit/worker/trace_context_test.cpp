// Which traceparent is valid (W3C Trace Context 3.2), and what a request without one gets.
#include <catch2/catch.hpp>

#include "daemon/worker/request/fields.hpp"

namespace trace_context_test {

using namespace ringside;

namespace {

const std::string good = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

std::string with(std::size_t at, char c) {
  auto text = good;
  text[at] = c;
  return text;
}

}  // namespace

TEST_CASE("a traceparent is validated according to W3C Trace Context") {
  struct Row {
    std::string text;
    bool valid;
  };
  const auto row = GENERATE(values<Row>({
      {good, true},
      {with(54, '0'), true},
      {"cc" + good.substr(2), true},            // a later version
      {"cc" + good.substr(2) + "-more", true},  // which may have more fields
      {"cc" + good.substr(2) + "x", false},
      {good + "-more", false},
      {"ff" + good.substr(2), false},
      {"0g" + good.substr(2), false},
      {good.substr(0, 54), false},
      {"", false},
      {with(3, 'A'), false},  // upper case
      {with(40, 'g'), false},
      {with(53, 'x'), false},
      {with(2, '_'), false},
      {with(35, '_'), false},
      {with(52, '_'), false},
      {"00-" + std::string(32, '0') + "-00f067aa0ba902b7-01", false},
      {"00-4bf92f3577b34da6a3ce929d0e0e4736-" + std::string(16, '0') + "-01", false},
  }));
  INFO(row.text);
  CHECK(trace::parse_traceparent(row.text).has_value() == row.valid);
}

TEST_CASE("a request has a caller's span if it has exactly one traceparent, which is valid") {
  struct Row {
    std::vector<http::Field> fields;
    bool has_span;
  };
  const auto row = GENERATE(values<Row>({
      {{{"Traceparent", good}, {"tracestate", "a=1"}}, true},
      {{}, false},
      {{{"tracestate", "a=1"}}, false},
      {{{"traceparent", "nonsense"}, {"tracestate", "a=1"}}, false},
      {{{"traceparent", good}, {"traceparent", good}}, false},
  }));
  http::RequestHead head;
  head.fields = row.fields;
  const auto span = worker::caller_span(head);
  REQUIRE(span.has_value() == row.has_span);
  if (!span) return;
  std::string printed;
  trace::print_traceparent(*span, printed);
  CHECK(printed == good);
}

}  // namespace trace_context_test
