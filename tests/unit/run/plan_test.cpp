// What follows from a slot, and what the user has set.
#include "daemon/run/plan.hpp"

#include <catch2/catch.hpp>
#include <set>

#if RINGSIDE_DAPR
#include "daemon/dapr/commands/commands.hpp"
#endif

namespace plan_test {

using namespace ringside;

namespace {

using Words = std::vector<std::string>;

struct Made {
  Words arguments;
  config::Environment environment{};
  int slot = 1;
  std::set<std::uint16_t> taken{};
  std::string data_dir{};

  [[nodiscard]] Result<run::Plan, std::string> plan() const {
    const auto loaded = config::load(arguments, environment, config::read_file);
    REQUIRE(loaded.has_value());
    int offers = 0;
    const run::PlanInput input{arguments, *loaded, environment,         "shop",  "shop-1f2e",
                               "my host", slot,    "/run/shop/1.seeds", data_dir};
    const run::Ports ports{
        [this](std::uint16_t port) { return !taken.contains(port); },
        [&] { return static_cast<std::uint16_t>(20'000 + offers++ / 2); }};  // each port twice
    auto plan = run::make_plan(input, ports);
#if RINGSIDE_DAPR
    if (plan) dapr_commands::amend_plan(input, ports, *plan);
#endif
    return plan;
  }
};

std::string value_of(const config::Environment& all, std::string_view name) {
  std::string found = "(unset)";
  for (const auto& [variable, value] : all)
    if (variable == name) found = found == "(unset)" ? value : "(twice)";
  return found;
}

}  // namespace

TEST_CASE("with a database, the instances are not limited to this machine") {
  const Words database{"--state-store=postgres://db/shop", "--cluster-key-file=key"};
  const auto plan = Made{.arguments = database, .slot = 2}.plan();
  REQUIRE(plan.has_value());
  CHECK(plan->daemon_arguments == Words{database[0], database[1], "--name=my-host-2",
                                        "--listen-api=127.0.0.1:7602", "--listen-peer=0.0.0.0:7603",
                                        "--app-port=20000", "--app-id=shop"});
}

TEST_CASE("name and ports follow from the slot") {
  const auto first = Made{{}}.plan();
  REQUIRE(first.has_value());
  CHECK(first->daemon_arguments == Words{"--name=my-host-1", "--listen-api=127.0.0.1:7600",
                                         "--listen-peer=127.0.0.1:7601", "--app-port=20000", "--app-id=shop",
                                         "--cluster=shop-1f2e", "--join=file:/run/shop/1.seeds",
                                         "--join-alone=true"});
  CHECK(first->api == "http://127.0.0.1:7600");
  CHECK(first->peer == "127.0.0.1:7601");
  CHECK(first->app == "localhost:20000");
  const auto second = Made{.arguments = {}, .slot = 2}.plan();
  CHECK(second->name == "my-host-2");
  CHECK(second->api == "http://127.0.0.1:7602");
  CHECK(second->peer == "127.0.0.1:7603");
}

#if RINGSIDE_DAPR
TEST_CASE("an app for Dapr is told where its sidecar is, by the names that Dapr has for it") {
  const auto plan = Made{.arguments = {"--dapr", "--state"},
                         .environment = {{"DAPR_HTTP_ENDPOINT", "http://other:1"}, {"APP_PORT", "1"}},
                         .slot = 2}
                        .plan();
  REQUIRE(plan.has_value());
  CHECK(plan->note == ", for Dapr's SDKs 127.0.0.1:3501");
  CHECK(std::ranges::count(plan->daemon_arguments, "--dapr") == 0);
  CHECK(std::ranges::count(plan->daemon_arguments, "--listen-dapr=127.0.0.1:3501") == 1);
  for (const char* name : {"DAPR_HTTP_PORT", "DAPR_GRPC_PORT"})
    CHECK(value_of(plan->app_environment, name) == "3501");
  CHECK(value_of(plan->app_environment, "APP_ID") == "shop");
  CHECK(value_of(plan->app_environment, "APP_PORT") == value_of(plan->app_environment, "PORT"));
  CHECK(value_of(plan->app_environment, "DAPR_HTTP_ENDPOINT") == "(unset)");
  const auto own = Made{.arguments = {"--listen-dapr=127.0.0.1:4000", "--state"}}.plan();
  CHECK(value_of(own->app_environment, "DAPR_HTTP_PORT") == "4000");
  CHECK(value_of(Made{{}}.plan()->app_environment, "DAPR_HTTP_PORT") == "(unset)");
}
#endif

TEST_CASE("what outlives the instance is kept in the slot's folder, unless the user named another") {
  const auto plan = Made{.arguments = {}, .data_dir = "/state/shop/1"}.plan();
  CHECK(std::ranges::count(plan->daemon_arguments, "--node-data-dir=/state/shop/1") == 1);
  for (const Words& words : {Words{}, Words{"--node-data-dir", "/mine"}}) {
    const auto loaded = config::load(words, {}, config::read_file);
    CHECK(run::is_set(*loaded, "node.data_dir") != words.empty());
  }
}

TEST_CASE("a port that is taken is replaced by any other") {
  const auto plan = Made{.arguments = {}, .taken = {7600}}.plan();
  CHECK(plan->api == "http://127.0.0.1:20000");
  CHECK(plan->app == "localhost:20001");
  CHECK(plan->peer == "127.0.0.1:7601");
}

TEST_CASE("what the user has set stays as it is") {
  const Words flags{"--name",     "a",    "--listen-api", "0.0.0.0:80", "--listen-peer", "[::]:81",
                    "--app-port", "5000", "--join",       "b:1",        "--insecure",    "--app-id=depot"};
  const auto plan = Made{flags}.plan();
  REQUIRE(plan.has_value());
  CHECK(plan->daemon_arguments == flags);
  CHECK(plan->api == "http://127.0.0.1:80");  // where the app dials it
  CHECK(plan->peer == "127.0.0.1:81");
  CHECK(value_of(plan->app_environment, "PORT") == "5000");
}

TEST_CASE("settings of the environment count as the user's") {
  const auto plan =
      Made{.arguments = {}, .environment = {{"RINGSIDE_NODE_NAME", "b"}, {"RINGSIDE_CLUSTER", "c"}}}.plan();
  CHECK(plan->name == "b");
  for (const auto* flag : {"--name=", "--cluster="})
    CHECK(std::ranges::none_of(plan->daemon_arguments,
                               [flag](const std::string& word) { return word.starts_with(flag); }));
}

TEST_CASE("the app's environment has where its ringside is, and no settings of ours") {
  const auto plan = Made{.arguments = {"--listen-api", "unix:/run/api.sock"},
                         .environment = {{"PATH", "/bin"},
                                         {"PORT", "1"},
                                         {"RINGSIDE_ADDR", "old"},
                                         {"RINGSIDE_WORKERS", "3"},
                                         {"RINGSIDE_API_TOKEN_FILE", "/t"},
                                         {"RINGSIDE_CA_FILE", "/ca.pem"},
                                         {"RINGSIDE_SECURITY_APP_TOKEN_FILE", "/u"}}}
                        .plan();
  REQUIRE(plan.has_value());
  const auto& environment = plan->app_environment;
  CHECK(value_of(environment, "PATH") == "/bin");
  CHECK(value_of(environment, "PORT") == "20000");
  CHECK(value_of(environment, "RINGSIDE_ADDR") == "unix:///run/api.sock");
  CHECK(value_of(environment, "RINGSIDE_NODE_NAME") == "my-host-1");
  CHECK(value_of(environment, "RINGSIDE_API_TOKEN_FILE") == "/t");
  CHECK(value_of(environment, "RINGSIDE_CA_FILE") == "/ca.pem");
  CHECK(value_of(environment, "RINGSIDE_APP_TOKEN_FILE") == "/u");
  CHECK(value_of(environment, "RINGSIDE_WORKERS") == "(unset)");
}

TEST_CASE("an app on a unix socket gets no PORT, and keeps one that was there") {
  const auto plan =
      Made{.arguments = {"--app-address", "unix:/app.sock"}, .environment = {{"PORT", "8000"}}}.plan();
  CHECK(value_of(plan->app_environment, "PORT") == "8000");
}

TEST_CASE("a listener without a port is refused, since the app could not be told") {
  const auto plan = Made{{"--listen-api", "127.0.0.1:0"}}.plan();
  REQUIRE(!plan.has_value());
  CHECK(plan.error() ==
        "listen.api is 127.0.0.1:0; under `ringside run` it needs a port, which is passed to the app");
}

TEST_CASE("text becomes a name by replacing what a name cannot hold") {
  CHECK(run::as_name("my app/2.0_x-y", 63) == "my-app-2.0_x-y");
  CHECK(run::as_name("abcdef", 3) == "abc");
}

TEST_CASE("every folder's name makes an app-id") {
  const auto& [name, id] =
      GENERATE(table<std::string, std::string>({{"shop", "shop"},
                                                {"my shop.2", "my-shop.2"},
                                                {"\xc3\xbc"
                                                 "ber-app",
                                                 "ber-app"},
                                                {"\xe5\x95\x86\xe5\xba\x97", "app"},
                                                {"--help", "help"},
                                                {"..", "app"},
                                                {"", "app"},
                                                {std::string(255, 'x'), std::string(63, 'x')}}));
  CHECK(run::app_id_of_folder(name) == id);
}

}  // namespace plan_test
