// The order of the flushes at the end of an iteration, and how many handlers they need.
#include "daemon/net/write_batch.hpp"

#include <catch2/catch.hpp>
#include <functional>
#include <string>

namespace ringside::net::write_batch_test {
namespace {

struct Output final : Flushable {
  Output(std::string& all, char letter) : flushed(all), name(letter) {}
  void flush() override {
    flushed += name;
    then();
  }

  std::string& flushed;
  char name;
  std::function<void()> then = [] {};
};

struct Loop {
  boost::asio::io_context io{1};
  WriteBatch batch{io};
  std::string flushed;
  Output link{flushed, 'l'}, session{flushed, 's'};
};

}  // namespace

TEST_CASE_METHOD(Loop, "a handler that the batch has posted ends with its flushes, links first") {
  batch.post([this] {
    batch.flush(session);
    batch.flush(session);
    batch.flush_link(link);
    flushed += '-';
  });
  CHECK(io.poll() == 1);
  CHECK(flushed == "-ls");
}

TEST_CASE_METHOD(Loop, "a session that the flush of a link schedules needs no further handler") {
  link.then = [this] { batch.flush(session); };
  batch.flush_link(link);
  CHECK(io.poll() == 1);
  CHECK(flushed == "ls");
}

TEST_CASE_METHOD(Loop, "a link that the flush of a session schedules is flushed by the next handler") {
  session.then = [this] { batch.flush_link(link); };
  batch.flush(session);
  CHECK(io.poll() == 2);
  CHECK(flushed == "sl");
}

}  // namespace ringside::net::write_batch_test
