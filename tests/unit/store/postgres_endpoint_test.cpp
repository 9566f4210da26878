// Which host of PostgreSQL is tried first, and when a login may be repeated.
#include "daemon/store/postgres_endpoint.hpp"

#include <catch2/catch.hpp>
#include <thread>

namespace ringside::postgres_endpoint_test {
namespace {

using namespace std::chrono_literals;
using store::PgEndpoint;
using store::PgSettings;

const store::Failure wrong_password{"wrong password", true};

// As in "HOST/HOSTADDR/PORT".
std::string order(const PgEndpoint& endpoint) {
  auto login = endpoint.next_login();
  REQUIRE(login.has_value());
  CHECK(login->at("user") == "u");
  return (*login)["host"] + "/" + (*login)["hostaddr"] + "/" + (*login)["port"];
}

// Returns for how long a refusal has paused the logins. A busy machine can only make that longer.
Duration pause_after(PgEndpoint& endpoint, const store::Failure& failure) {
  const Instant begun = Clock::now();
  endpoint.record_refused_login(failure);
  while (!endpoint.next_login()) std::this_thread::sleep_for(1ms);
  return Clock::now() - begun;
}

}  // namespace

TEST_CASE("a silent host is tried last, and the host of the last login first") {
  struct Case {
    PgSettings settings;
    std::string host, port, after_silence, after_login;
  };
  for (auto [settings, host, port, after_silence, after_login] : std::vector<Case>{
           {{{"host", "a"}}, "a", "5432", "a//", "a//"},
           {{{"host", "a,b,c"}, {"port", "1,2,3"}}, "a", "1", "b,c,a//2,3,1", "a,b,c//1,2,3"},
           {{{"host", "a,b,c"}, {"port", "1,2,3"}}, "c", "3", "a,b,c//1,2,3", "c,a,b//3,1,2"},
           {{{"host", "a,b,c"}, {"port", "1"}}, "b", "1", "c,a,b//1", "b,c,a//1"},
           {{{"host", "a,a,a"}, {"port", "1,2,3"}}, "a", "2", "a,a,a//3,1,2", "a,a,a//2,3,1"},
           {{{"host", "a,b,c"}, {"port", "1,,3"}}, "b", "5432", "c,a,b//3,1,", "b,c,a//,3,1"},
           {{{"hostaddr", "x,y,z"}}, "y", "5432", "/z,x,y/", "/y,z,x/"},
           {{{"host", "a,b"}, {"hostaddr", "x,y"}}, "a", "5432", "b,a/y,x/", "a,b/x,y/"},
       }) {
    settings["user"] = "u";
    PgEndpoint endpoint(settings);
    CHECK(order(endpoint) == settings["host"] + "/" + settings["hostaddr"] + "/" + settings["port"]);
    for (int connection = 0; connection < store::connections_per_server; ++connection) {
      endpoint.record_silent_host(host, port);
      CHECK(order(endpoint) == after_silence);
    }
    endpoint.record_login(host, port);
    CHECK(order(endpoint) == after_login);
  }
}

TEST_CASE("the pause after a refused login doubles") {
  PgEndpoint endpoint({});
  CHECK(pause_after(endpoint, wrong_password) >= 100ms);
  CHECK(pause_after(endpoint, wrong_password) >= 200ms);
}

TEST_CASE("a full server pauses no logins, because another session may just have given up its connection") {
  PgEndpoint endpoint({});
  for (int i = 0; i < 100; ++i) endpoint.record_refused_login({.text = "full", .lacks_connections = true});
  CHECK(endpoint.next_login().has_value());
}

TEST_CASE("a login during a pause gets the last refusal") {
  PgEndpoint endpoint({});
  for (int i = 0; i < 100; ++i) endpoint.record_refused_login(wrong_password);
  const auto paused = endpoint.next_login();
  REQUIRE_FALSE(paused.has_value());
  CHECK(paused.error().text == wrong_password.text);
  CHECK(paused.error().is_permanent);
}

TEST_CASE("a server that is down causes no pause") {
  PgEndpoint endpoint({});
  for (int i = 0; i < 100; ++i) endpoint.record_refused_login({"connection refused"});
  CHECK(endpoint.next_login().has_value());
}

}  // namespace ringside::postgres_endpoint_test
