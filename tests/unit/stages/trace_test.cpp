// What the stage sends on. tests/cluster/obs/test_traces.py checks the spans with a receiver.
#include "daemon/trace/span_queue.hpp"
#include "tests/unit/stages/rig.hpp"

namespace trace_test {

using namespace stages_rig;

namespace {

const std::string sampled = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

struct Queue {
  explicit Queue(trace::Sampler sampler) : spans(sampler) {}
  trace::SpanQueue spans;
};
struct Traced : Queue, Rig {  // the queue outlives the requests
  explicit Traced(void (*configure)(Config&), trace::Sampler sampler = {}) : Queue(sampler), Rig(configure) {
    context.spans = &spans;
  }
};

}  // namespace

TEST_CASE("each attempt of a sampled request has a span of its own in the caller's trace") {
  Traced rig(with_store);
  rig.send({.method = "PUT", .fields = {{"traceparent", sampled}, {"tracestate", "a=1"}}});
  rig.put("k", "theirs");
  rig.at(0).respond(200, {{"Ringside-State", "stale"}});
  rig.serve_writes();
  rig.run_until([&] { return rig.tries.size() == 2; });
  const std::set<std::string> parents{sampled, rig.tries[0]["traceparent"], rig.tries[1]["traceparent"]};
  CHECK(parents.size() == 3);
  for (const std::string& parent : parents)
    CHECK((parent.starts_with(sampled.substr(0, 36)) && parent.ends_with("-01")));
  CHECK(rig.tries[1]["tracestate"] == "a=1");
}

TEST_CASE("a request that is not sampled has no spans, and the app learns of the decision") {
  Traced rig(with_turns, {.share = 0});
  const std::string unsampled = sampled.substr(0, 53) + "00";
  rig.send({.fields = {{"traceparent", unsampled}}});
  rig.at(0).respond();
  rig.send({.fields = {{"traceparent", "nonsense"}, {"tracestate", "a=1"}}});
  rig.at(1).respond();
  CHECK(rig.tries[0]["traceparent"] == unsampled);
  CHECK_THAT(rig.tries[1]["traceparent"], Catch::EndsWith("-00"));
  CHECK(rig.tries[1]["tracestate"] == "none");
  CHECK(rig.spans.take(false).count == 0);
}

TEST_CASE("an alarm keeps the span that has set it, until the alarm changes") {
  Traced rig(with_store, {.share = 0});
  const auto change = [&](const Fields& request, const Fields& response) {
    rig.send({.fields = request});
    rig.at(rig.tries.size() - 1).respond(200, response);
    rig.serve_writes();
    const keys::ValuePtr& span = rig.rows["k"].alarm_trace;
    return span ? std::string(span->bytes().substr(0, 36)) : "none";
  };
  const Fields traced{{"traceparent", sampled}};
  CHECK(change(traced, {{"Ringside-State", "1"}}) == "none");
  CHECK(change(traced, {{"Ringside-Alarm", "1h"}}) == sampled.substr(0, 36));
  CHECK(change({}, {{"Ringside-State", "2"}}) == sampled.substr(0, 36));
  CHECK(change({}, {{"Ringside-Alarm", "2h"}}) == "none");
  CHECK(change(traced, {{"Ringside-Alarm", "1h"}}) == sampled.substr(0, 36));
  CHECK(change(traced, {{"Ringside-State", ""}}) == "none");
}

}  // namespace trace_test
