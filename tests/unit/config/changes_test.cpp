// Which options a reload changes, at once or after a restart.

#include <catch2/catch.hpp>

#include "daemon/config/load.hpp"
#include "daemon/config/show.hpp"

namespace changes_test {

using namespace ringside;
using namespace ringside::config;

namespace {

Loaded must_load(const std::string& yaml) {
  const auto loaded = load(std::vector<std::string>{"-c", "r.yaml"}, {},
                           [&](const std::string&) { return Result<std::string>(yaml); });
  if (!loaded) FAIL(render_problems(loaded.error()));
  return *loaded;
}

}  // namespace

TEST_CASE("a change has the old value, the new value and the new one's source") {
  const auto before = must_load("workers: 2\n");
  const auto after = must_load("workers: 2\nobservability: {log: {level: debug}}\nnode: {name: b}\n");
  CHECK(changes(before, before).empty());
  const auto all = changes(before, after);
  REQUIRE(all.size() == 2);
  CHECK(all[0].option->path == "node.name");
  CHECK_FALSE(all[0].option->live);
  CHECK(all[1].option->path == "observability.log.level");
  CHECK(all[1].option->live);
  CHECK(all[1].from == "info");
  CHECK(all[1].to == "debug");
  CHECK(all[1].origin == "r.yaml:2");
  const auto mix = with_reloadable_options(before, after);
  REQUIRE(mix.has_value());
  CHECK(mix->config.observability.log.level == LogLevel::debug);
  CHECK(mix->config.node.name.empty());
}

TEST_CASE("API tokens can be removed only together with the listener that other hosts reach") {
  const auto open = must_load("listen: {api: [0.0.0.0:7600]}\nsecurity: {api_token_file: /t}\n");
  const auto mix = with_reloadable_options(open, must_load("listen: {api: [127.0.0.1:7600]}\n"));
  REQUIRE_FALSE(mix.has_value());
  CHECK_THAT(render_problems(mix.error()), Catch::Contains("keeps its old value until a restart"));
}

TEST_CASE("a reload can't allow plaintext on a peer port that is only public by default") {
  const std::string plain = GENERATE("accept", "dial");
  const auto reload = [&](const std::string& listen, const std::vector<std::string>& flags) {
    const auto with = [&](const std::string& mode) {
      std::vector<std::string> arguments{"-c", "r.yaml"};
      arguments.insert(arguments.end(), flags.begin(), flags.end());
      const auto loaded = load(arguments, {}, [&](const std::string&) {
        return listen +
               "state: {store: 'postgres://db/shop'}\nsecurity: {cluster_key_file: /k, tls: {plain: " + mode +
               "}}\n";
      });
      REQUIRE(loaded.has_value());
      return *loaded;
    };
    return with_reloadable_options(with("refuse"), with(plain));
  };
  for (const auto& refused : {reload("", {}), reload("", {"--listen-peer", "0.0.0.0:7603"})}) {
    REQUIRE_FALSE(refused.has_value());
    CHECK_THAT(render_problems(refused.error()), Catch::Contains("without a key or certificate"));
  }
  CHECK(reload("listen: {peer: 0.0.0.0:7601}\n", {}).has_value());
  CHECK(reload("", {"--listen-peer", "127.0.0.1:7603"}).has_value());
}

}  // namespace changes_test
