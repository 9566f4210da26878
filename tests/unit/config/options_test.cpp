// The option table covers exactly the fields of Config, its names are unique, and each row can be set from
// each source.
#include "daemon/config/options.hpp"

#include <catch2/catch.hpp>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <sstream>

#include "daemon/config/load.hpp"
#include "daemon/config/show.hpp"
#include "daemon/config/sources.hpp"

namespace options_test {

using namespace ringside;
using namespace ringside::config;

namespace {

// A valid value of each option that differs from its default: as text, and as YAML if that has another form.
struct Sample {
  const char* path;
  const char* text;
  const char* yaml = nullptr;
  std::vector<std::string> besides{};  // flags that the value requires
};
const std::vector<std::string> https{"--listen-ingress", "https://127.0.0.1:8443"};
const std::vector<Sample> samples = {
    {"cluster", "shop"},
    {"node.name", "a.b_c-1"},
    {"node.labels", "rack=r1,zone=eu", "{zone: eu, rack: r1}"},
    {"node.data_dir", "/var/lib/ringside"},
    {"node.weight", "2"},
    {"listen.api", "unix:/run/x.sock,[::1]:7000", "['unix:/run/x.sock', '[::1]:7000']"},
    {"listen.peer", "127.0.0.1:9000"},
    {"listen.ingress", "127.0.0.1:8080,unix:/run/i.sock", "['127.0.0.1:8080', 'unix:/run/i.sock']"},
    {"listen.tchannel", "127.0.0.1:7602,unix:/run/t.sock", "['127.0.0.1:7602', 'unix:/run/t.sock']"},
    {"listen.telemetry",
     "127.0.0.1:9600,https://127.0.0.1:9601",
     "['127.0.0.1:9600', 'https://127.0.0.1:9601']",
     {"--listen-tls-cert", "c", "--listen-tls-key", "k"}},
    {"listen.dapr", "127.0.0.1:3501", "['127.0.0.1:3501']", {"--state"}},
    {"listen.tls.cert", "api.pem", nullptr, {https[0], https[1], "--listen-tls-key", "k"}},
    {"listen.tls.key", "api-key.pem", nullptr, {https[0], https[1], "--listen-tls-cert", "c"}},
    {"advertise", "10.0.0.1:7601"},
    {"join.seeds", "10.0.0.5,dns://ring:7601,srv://ring,file:/etc/seeds",
     "[10.0.0.5, 'dns://ring:7601', srv://ring, 'file:/etc/seeds']"},
    {"join.refresh", "5s"},
    {"join.alone", "true"},
    {"join.min_members", "3"},
    {"join.timeout", "30s"},
    {"gossip.period", "1s"},
    {"gossip.ping_timeout", "1.25s"},
    {"gossip.ping_req_timeout", "6s"},
    {"gossip.suspect_timeout", "10s"},
    {"gossip.checksum", "node"},
    {"gossip.reap.faulty", "2h"},
    {"gossip.reap.tombstone", "90s"},
    {"gossip.heal.period", "1m"},
    {"gossip.proof_of_death", "false"},
    {"gossip.damping.enabled", "false"},
    {"gossip.profile", "ringpop"},
    {"ring.points", "160"},
    {"ring.identity", "address"},
    {"ring.without_app", "true"},
    {"app.id", "shop"},
    {"app.address", "unix:/run/app.sock"},
    {"app.protocol", "tchannel"},
    {"app.connect_timeout", "1s"},
    {"app.max_concurrency", "20"},
    {"app.key_concurrency", "3"},
    {"app.grace", "2s"},
    {"app.alarm_path", "/due"},
    {"app.health.path", "/health?deep=1"},
    {"app.origin", "http://shop.example:8080"},
    {"app.health.check", "connection"},
    {"app.health.interval", "10s"},
    {"app.health.timeout", "250ms"},
    {"app.health.fail", "1"},
    {"app.health.pass", "2"},
    {"app.health.required", "false"},
    {"app.queue", "0"},
    {"ingress.hosts", "shop.example,*.shop.example", "[shop.example, '*.shop.example']"},
    {"ingress.forwarded", "off"},
    {"ingress.trusted", "10.0.0.0/8,unix", "[10.0.0.0/8, unix]"},
    {"ingress.ping_interval", "10s"},
    {"ingress.proxy_protocol", "true", nullptr, {"--ingress-trusted", "10.0.0.0/8"}},
    {"routes", R"([{match: "/users/{id}/**", methods: [GET], key: "user:{id}", timeout: 2s, retry: 0}, )"
               R"({match: "/**", on_missing_key: random, concurrency: 100}])"},
    {"forward.timeout", "800ms"},
    {"forward.idle_timeout", "10s"},
    {"forward.max_hops", "1"},
    {"forward.check", "view"},
    {"forward.without_key", "local"},
    {"forward.retry.max", "0"},
    {"forward.retry.budget", "5%"},
    {"forward.retry.buffer", "0"},
    {"forward.breaker.failures", "0"},
    {"forward.in_flight", "10"},
    {"forward.in_flight_per_owner", "5"},
    {"forward.queue_per_key", "1"},
    {"forward.queue_wait", "0s"},
    {"forward.long_lived", "0"},
    {"forward.body_max", "64KiB"},
    {"state.store", "file:/srv/state.db"},
    {"state.password_file", "/etc/password", nullptr, {"--state-store=postgres://shop@db/shop"}},
    {"state.fsync", "0s"},
    {"state.memory", "128MiB"},
    {"state.value_max", "64KiB"},
    {"state.ttl", "720h"},
    {"state.idempotency_ttl", "1h"},
    {"state.idempotency_max_response", "0"},
    {"state.idempotency_max_per_key", "0"},
    {"state.stream_max", "16MiB"},
    {"state.outbox_max", "64MiB"},
    {"queues", R"([{match: "export:*", concurrency: 5}, {match: openai, rate: 100/1m}])"},
    {"dapr.apps", "shop=10.0.0.5:3500,till=till:3500", "{shop: '10.0.0.5:3500', till: 'till:3500'}"},
    {"ringpop.enforce_checksum", "false"},
    {"ringpop.enforce_keys", "true"},
    {"net.io", "epoll"},
    {"workers", "4"},
    {"dev", "true"},
    {"drain.timeout", "0s"},
    {"drain.notice", "0s"},
    {"drain.app_path", "/drain"},
    {"drain.app_timeout", "3s"},
    {"drain.app_first", "true"},
    {"drain.status", "faulty"},
    {"security.api_hosts", "ring-a,*.shop.example,localhost:8080",
     "[ring-a, '*.shop.example', 'localhost:8080']"},
    {"security.api_origins", "https://shop.example,http://[::1]:3000",
     "['https://shop.example', 'http://[::1]:3000']"},
    {"security.cluster_key_file", "/run/secrets/ring_key"},
    {"security.tls.mode", "off"},
    {"security.tls.plain", "accept"},
    {"security.tls.ca", "ca.pem"},
    {"security.tls.cert", "node.pem"},
    {"security.tls.key", "node-key.pem"},
    {"security.allow_cidrs", "10.0.0.0/8,2001:db8::1", "[10.0.0.0/8, '2001:db8::1']"},
    {"security.api_token_file", "/run/secrets/ring_token"},
    {"security.app_token_file", "/run/secrets/app_token"},
    {"security.insecure", "true"},
    {"events.webhooks",
     R"([{url: "http://127.0.0.1:5000/x", types: ["ring-*"], secret_file: "/s"}, {url: "http://[::1]/"}])"},
    {"observability.log.level", "debug"},
    {"observability.log.format", "json"},
    {"observability.access_log.file", "-", "'-'"},
    {"observability.access_log.format", "common"},
    {"observability.access_log.sample", "10%"},
    {"observability.metrics", "false"},
    {"observability.server_timing", "true"},
    {"observability.traceparent", "make"},
    {"observability.statsd.address", "localhost:8125"},
    {"observability.statsd.file", "/var/tmp/stats"},
    {"observability.statsd.prefix", "ringpop.host-1"},
};

Result<std::string> no_file(const std::string&) {
  return boost::system::errc::make_error_code(boost::system::errc::no_such_file_or_directory);
}

// "gossip.period" and "1s" as nested YAML.
std::string as_yaml(std::string path, const std::string& value) {
  std::string out, indent;
  for (auto dot = path.find('.'); dot != path.npos; dot = path.find('.')) {
    out += indent + path.substr(0, dot) + ":\n";
    indent += "  ";
    path.erase(0, dot + 1);
  }
  return out + indent + path + ": " + value + "\n";
}

Loaded must(const Result<Loaded, std::vector<Problem>>& result) {
  if (!result) FAIL(render_problems(result.error()));
  return *result;
}

// The paths of all members of Config. Parses the text of the headers, since C++ cannot list members. Structs with a
// name of their own (AppSettings, swim::Settings) come before Config.
std::vector<std::string> fields_of_config() {
  std::stringstream header;
  for (const char* file : {"/daemon/swim/settings.hpp", "/daemon/config/config.hpp"}) {
    std::ifstream text(std::string(RINGSIDE_SOURCE_DIR) + file);
    REQUIRE(text);
    header << text.rdbuf();
  }
  const std::regex leaf(R"(^\s+([\w:<>, ]+?) (\w+)(\{.*\}| = [^;]+)?;)"),
      begin(R"(^struct (Config|\w*Settings|Lifeguard|Damping) (: swim::(\w+) )?\{)"),
      inner_begin(R"(^\s+struct (\w+ )?\{\s*$)"), one_line(R"(^\s+struct \{ \w+ (\w+).*\} (\w+);)");
  std::vector<std::vector<std::string>> open;
  std::map<std::string, std::vector<std::string>> parts;
  std::string part;  // being parsed
  std::smatch match;
  for (std::string line; std::getline(header, line);) {
    line = line.substr(0, (" " + line).find(" //"));  // a URL is no comment
    if (std::regex_search(line, match, begin)) {
      part = match[1];
      open.assign(1, parts[match[3]]);  // the fields of its base, if it has one
    } else if (std::regex_search(line, inner_begin)) {
      if (!open.empty()) open.emplace_back();
    } else if (open.empty()) {
      continue;
    } else if (std::regex_search(line, match, one_line)) {
      open.back().push_back(match[2].str() + "." + match[1].str());
    } else if (line.starts_with("};")) {
      if (part == "Config") return open.front();
      parts[part] = open.front();
      open.clear();
    } else if (const auto close = line.find("} "); close != line.npos && line.find('{') == line.npos) {
      const auto inner = open.back();
      open.pop_back();
      const auto name = line.substr(close + 2, line.find(';') - close - 2);
      for (const auto& field : inner) open.back().push_back(name + "." + field);
    } else if (std::regex_search(line, match, leaf)) {
      const std::string type = match[1];
      const auto own = parts.find(type.substr(type.rfind(':') + 1));
      if (own == parts.end()) open.back().push_back(match[2].str());
      if (own != parts.end())
        for (const auto& field : own->second) open.back().push_back(match[2].str() + "." + field);
    }
  }
  return {};
}

}  // namespace

TEST_CASE("the table has a row for every field of Config that users may set, and for nothing more") {
  std::vector<std::string> rows;
  for (const auto& option : options()) rows.emplace_back(option.path);
  auto fields = fields_of_config();
  // These keep their defaults, or follow gossip.profile.
  const std::regex internal(
      "gossip.(ping_timeout_min|ping_req_size|heal.(lonely_period|doubt)|catch_up|death_fanout|"
      "retransmit_mult|full_sync_pause|lifeguard.(health_max|confirmations|suspect_factor|buddy|oversleep)|"
      "damping.(suppress|reuse|half_life|max_share)|newcomers|verify_newcomers|label_nonce)|"
      "forward.(retry.backoff|retry.backoff_max|breaker.open)");
  std::erase_if(fields, [&](const std::string& field) { return std::regex_match(field, internal); });
  CHECK(rows == fields);
}

TEST_CASE("no two options share a flag or a variable, and each has a help text") {
  std::set<std::string> flags{"--config"}, variables;
  for (const auto& option : options()) {
    CAPTURE(option.path);
    CHECK(flags.insert(flag_of(option.path)).second);
    CHECK(variables.insert(variable_of(option.path)).second);
    if (!option.alias.name.empty()) CHECK(flags.insert("--" + std::string(option.alias.name)).second);
    CHECK(option.help.ends_with('.'));
    CHECK(option.reason.ends_with('.'));
    if (has_type<List>(option) || has_type<Map>(option)) CHECK(option.syntax.check != nullptr);
  }
}

TEST_CASE("the default of every option is within its own range and syntax") {
  for (const auto& option : options()) {
    CAPTURE(option.path);
    Config config;
    const auto value = value_of(option, config);
    CHECK(assign(option, config, value) == std::nullopt);
    CHECK(value_of(option, config) == value);
  }
}

TEST_CASE("every option can be set by flag, by variable and in the file, and reports its source") {
  REQUIRE(samples.size() == options().size());
  for (const auto& sample : samples) {
    CAPTURE(sample.path);
    if (!RINGSIDE_DAPR && std::string_view(sample.path).find("dapr") != std::string_view::npos) continue;
    const auto& option = *find_option(sample.path);
    Config expected;
    REQUIRE(assign(option, expected, std::string(sample.text)) == std::nullopt);
    REQUIRE(value_of(option, expected) != value_of(option, Config{}));
    const auto holds = [&](const Loaded& loaded, Source source, const std::string& origin) {
      CHECK(value_of(option, loaded.config) == value_of(option, expected));
      CHECK(loaded.origin_of(sample.path).source == source);
      CHECK(loaded.origin_of(sample.path).to_string() == origin);
    };
    const auto with = [&](const std::vector<std::string>& own) {
      auto flags = sample.besides;
      flags.insert(flags.end(), own.begin(), own.end());
      return flags;
    };
    holds(must(load(with({flag_of(option.path) + "=" + sample.text}), {}, no_file)), Source::flag,
          flag_of(option.path));
    if (!has_type<bool>(option))
      holds(must(load(with({flag_of(option.path), sample.text}), {}, no_file)), Source::flag,
            flag_of(option.path));
    holds(must(load(with({}), {{variable_of(option.path), sample.text}}, no_file)), Source::environment,
          variable_of(option.path));
    const auto yaml = as_yaml(sample.path, sample.yaml != nullptr ? sample.yaml : sample.text);
    const auto line = std::count(yaml.begin(), yaml.end(), '\n');
    holds(
        must(load(with({"-c", "r.yaml"}), {}, [&](const std::string&) { return Result<std::string>(yaml); })),
        Source::file, "r.yaml:" + std::to_string(line));
    CHECK(value_of(option, must(load({}, {}, no_file)).config) == value_of(option, Config{}));
  }
}

TEST_CASE("flags override variables, variables the file, and the file the defaults") {
  const auto file = [](const std::string&) { return Result<std::string>("ring: {points: 2}\n"); };
  const Environment variable = {{"RINGSIDE_RING_POINTS", "3"}};
  using Arguments = std::vector<std::string>;
  CHECK(must(load(Arguments{}, {}, file)).config.ring.points == 100);
  CHECK(must(load(Arguments{"-c", "f"}, {}, file)).config.ring.points == 2);
  CHECK(must(load(Arguments{"--config=f"}, variable, file)).config.ring.points == 3);
  CHECK(must(load(Arguments{"--ring-points", "4", "-cf"}, variable, file)).config.ring.points == 4);
}

TEST_CASE("short flags equal their long forms, and repeated --join flags are combined") {
  const auto loaded =
      must(load(std::vector<std::string>{"--name", "a", "--join", "b:1,c", "--join-seeds=d", "--app-port",
                                         "5000", "--insecure", "--listen-peer", "0.0.0.0:7601"},
                {}, no_file));
  CHECK(loaded.config.node.name == "a");
  CHECK(loaded.config.join.seeds == std::vector<std::string>{"b:1", "c", "d"});
  CHECK(loaded.config.app.address == "localhost:5000");
  CHECK(loaded.origin_of("app.address").to_string() == "--app-port");
  CHECK(loaded.config.security.insecure);
}

}  // namespace options_test
