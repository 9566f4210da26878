// The queue of spans, and the receiver's response. tests/cluster/obs/test_traces.py decodes the spans themselves.
#include "daemon/trace/span_queue.hpp"

#include <catch2/catch.hpp>

namespace span_queue_test {

using namespace ringside;

TEST_CASE("a full queue drops and counts new spans, and takes spans again once a batch has left") {
  trace::SpanQueue queue({});
  const std::string name(1000, 'n');
  const trace::Span span{
      .context = {1, 1, 1}, .name = name, .kind = trace::Span::Kind::server, .start = {}, .end = {}};
  const std::uint64_t added = limits::span_batches * limits::span_batch_bytes / name.size();
  for (std::uint64_t i = 0; i < added; ++i) queue.add(span);
  const std::uint64_t dropped = queue.take_dropped();
  CHECK(dropped > 0);

  std::uint64_t taken = queue.take(true).count;
  queue.add(span);
  CHECK(queue.take_dropped() == 0);
  for (std::size_t i = 1; i < limits::span_batches; ++i) taken += queue.take(true).count;
  CHECK(taken + dropped == added);
  CHECK(queue.take(true).count == 0);
  CHECK(queue.take(false).count == 1);
}

TEST_CASE("a partial success says how many spans were rejected, and any other body says nothing") {
  const std::string partial = "\x0a\x07\x08\x02\x12\x03old";
  CHECK(trace::parse_rejections(partial).spans == 2);
  CHECK(trace::parse_rejections(partial).message == "old");
  for (const std::string& other : {std::string(), std::string("{}"), std::string("OK"), partial.substr(0, 5)})
    CHECK(trace::parse_rejections(other).spans == 0);
}

}  // namespace span_queue_test
