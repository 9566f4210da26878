// A reload beside Ringpop nodes: what they do not support is refused before a restart applies it.
#include "daemon/app/running_config.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <catch2/catch.hpp>

#include "tests/support/api_call.hpp"
#include "tests/support/temp_dir.hpp"

namespace running_config_test {

using namespace ringside;
using Catch::Contains;

namespace {

// The configuration of a daemon, from a file that the test rewrites, with a Ringpop node as a member or
// without.
struct Daemon final : app::ConfigUser {
  std::string file, member, error;
  int applied = 0;
  boost::asio::io_context io;
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> running{io.get_executor()};
  app::RunningConfig settings;

  Daemon(std::string text, std::string ringpop)
      : file(std::move(text)), member(std::move(ringpop)), settings(io, sources(), *load(), *this) {}
  void use_secrets(const app::Secrets&) override { ++applied; }
  void show_config(const config::Config&) override {}
  void show_reload_error(std::string text) override { error = std::move(text); }
  [[nodiscard]] std::string ringpop_member() const override { return member; }
  app::RunningConfig::Sources sources() {
    return {{"-c", "r.yaml"}, {}, [this](const std::string&) -> Result<std::string> { return file; }};
  }
  api::Response reload() {
    std::optional<api::Response> answered;
    settings.reload("test", [&](const api::Response& response) { answered = response; });
    while (!answered) io.run_one_for(std::chrono::seconds(10));
    return *answered;
  }
  Result<config::Loaded, std::vector<config::Problem>> load() {
    const auto from = sources();
    return config::load(from.arguments, from.environment, from.read_file);
  }
};

}  // namespace

TEST_CASE("another number of points, or another weight, is refused while a Ringpop node is a member") {
  for (const auto& [text, what] :
       {std::pair{"ring: {points: 200}", "ring.points: 200"}, {"node: {weight: 2}", "node.weight: 2"}}) {
    CAPTURE(what);
    Daemon beside("cluster: c", "10.0.0.9:3000");
    beside.file = std::string("cluster: c\n") + text;
    const auto refused = beside.reload();
    CHECK(refused.status == 422);
    CHECK_THAT(refused.body, Contains(what) && Contains("10.0.0.9:3000"));
    CHECK(beside.applied == 0);
    CHECK_THAT(beside.error, Contains(what));
    Daemon alone("cluster: c", "");
    alone.file = beside.file;
    CHECK(alone.reload().status == 200);
    CHECK(alone.applied == 1);
  }
}

TEST_CASE("what was so at the start, and what goes back to Ringpop's, is not in the way of a reload") {
  Daemon beside("ring: {points: 200}", "10.0.0.9:3000");
  CHECK(beside.reload().status == 200);
  beside.file = "ring: {points: 100}";
  CHECK(beside.reload().status == 200);
}

TEST_CASE("a reload that waits for a secret from a pipe does not hold up the thread that gossips") {
  const test::TempDir folder;
  const std::string pipe = folder.path("token");
  REQUIRE(::mkfifo(pipe.c_str(), 0600) == 0);
  Daemon daemon("security: {api_token_file: " + pipe + "}", "");
  std::optional<int> status;
  daemon.settings.reload("test", [&](const api::Response& response) { status = response.status; });
  int writer = -1;
  const Instant deadline = Clock::now() + std::chrono::seconds(4);  // the pipe is given up after 5 s
  while (writer < 0 && Clock::now() < deadline) {                   // until the reload has opened it
    writer = ::open(pipe.c_str(), O_WRONLY | O_NONBLOCK | O_CLOEXEC);
    daemon.io.poll();
  }
  REQUIRE(writer >= 0);
  CHECK(!status);
  const std::string token = "a-token-of-enough-letters";
  REQUIRE(::write(writer, token.data(), token.size()) == static_cast<ssize_t>(token.size()));
  ::close(writer);
  while (!status) daemon.io.run_one_for(std::chrono::seconds(10));
  CHECK(*status == 200);
}

}  // namespace running_config_test
