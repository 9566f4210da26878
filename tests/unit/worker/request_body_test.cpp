// How much memory the body of a request leaves behind in a connection that may be idle for long.
#include "daemon/worker/request/request_body.hpp"

#include <catch2/catch.hpp>

#include "daemon/base/limits.hpp"

namespace request_body_test {

using namespace ringside;

TEST_CASE("a large body that was kept for another attempt leaves no memory behind") {
  worker::RequestBody body;
  body.begin(false, limits::replay_bytes);
  body.add(std::string(limits::replay_bytes, 'x'));
  CHECK(body.kept().size() == limits::replay_bytes);
  SECTION("when the request is over") {
    body.free_memory();
  }
  SECTION("when more comes than is kept") {
    body.add("x");
    CHECK_FALSE(body.replayable());
  }
  CHECK(body.kept().capacity() < 100);
}

TEST_CASE("a waiting request counts with the announced length of its body, at most with the whole buffer") {
  worker::RequestBody body;
  body.begin(false, 100);
  CHECK(body.bytes({http::BodyKind::length, 1}) == 1);
  CHECK(body.bytes({http::BodyKind::length, 101}) == 100);
  CHECK(body.bytes({http::BodyKind::chunked}) == 100);
  body.add("abc");
  body.end({});
  CHECK(body.bytes({http::BodyKind::chunked}) == 3);
}

}  // namespace request_body_test
