#include "daemon/trace/settings.hpp"

#include <catch2/catch.hpp>

namespace trace_settings_test {

using namespace ringside;
using Environment = std::vector<std::pair<std::string, std::string>>;

namespace {

auto read(Environment environment) {
  environment.emplace_back("OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector:4318");  // the first entry counts
  return trace::read_settings(environment, "a", "1.2.3");
}

trace::Settings settings_of(Environment environment) {
  const auto settings = read(std::move(environment));
  REQUIRE((settings && *settings));
  return **settings;
}

}  // namespace

TEST_CASE("the general endpoint gets the path of traces, and their own endpoint is taken as it is") {
  const auto [name, url, address, path] = GENERATE(table<std::string, std::string, std::string, std::string>({
      {"ENDPOINT", "http://localhost:4318", "localhost:4318", "/v1/traces"},
      {"ENDPOINT", " http://[::1]:4318/ ", "[::1]:4318", "/v1/traces"},
      {"ENDPOINT", "https://example.com/otlp?x=1", "https://example.com:443", "/otlp/v1/traces?x=1"},
      {"TRACES_ENDPOINT", "http://example.com", "example.com:80", "/"},
      {"TRACES_ENDPOINT", "http://example.com/spans", "example.com:80", "/spans"},
      {"TRACES_ENDPOINT", "", "collector:4318", "/v1/traces"},
  }));
  const auto settings = settings_of({{"OTEL_EXPORTER_OTLP_" + name, url}});
  CHECK(settings.address.to_string() == address);
  CHECK(settings.path == path);
}

TEST_CASE("traces are off without an endpoint, and when a variable says so") {
  const auto off = read({GENERATE(values<Environment::value_type>({{"OTEL_EXPORTER_OTLP_ENDPOINT", ""},
                                                                   {"OTEL_SDK_DISABLED", "TRUE"},
                                                                   {"OTEL_TRACES_EXPORTER", "none"}}))});
  CHECK((off && !*off));
  CHECK(read({{"OTEL_SDK_DISABLED", "false"}, {"OTEL_TRACES_EXPORTER", "console, otlp"}})->has_value());
}

TEST_CASE("headers and attributes are percent-decoded, and the service's name has precedence") {
  const auto settings =
      settings_of({{"OTEL_EXPORTER_OTLP_HEADERS", "Authorization=Basic%20YQ==, x-team = 7,"},
                   {"OTEL_EXPORTER_OTLP_TIMEOUT", "250"},
                   {"OTEL_RESOURCE_ATTRIBUTES", "service.name=other,zone=eu%2C1"},
                   {"OTEL_SERVICE_NAME", "shop"}});
  CHECK(settings.fields == "Authorization: Basic YQ==\r\nx-team: 7\r\n");
  CHECK(settings.timeout == Millis(250));
  CHECK(settings.resource == std::map<std::string, std::string>{{"ringside.version", "1.2.3"},
                                                                {"service.instance.id", "a"},
                                                                {"service.name", "shop"},
                                                                {"zone", "eu,1"}});
}

TEST_CASE("a setting that cannot be followed is named, without a secret") {
  const auto [name, value] = GENERATE(table<std::string, std::string>({
      {"OTEL_EXPORTER_OTLP_ENDPOINT", "secret:4318"},
      {"OTEL_EXPORTER_OTLP_ENDPOINT", "http://me:secret@collector"},
      {"OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector:secret"},
      {"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://collector/a secret"},
      {"OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"},
      {"OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", "client.pem"},
      {"OTEL_EXPORTER_OTLP_HEADERS", "secret"},
      {"OTEL_EXPORTER_OTLP_HEADERS", "a b=secret"},
      {"OTEL_EXPORTER_OTLP_HEADERS", "a=secret%0A"},
      {"OTEL_EXPORTER_OTLP_TIMEOUT", "10s"},
      {"OTEL_RESOURCE_ATTRIBUTES", "zone=%FF"},
      {"OTEL_TRACES_SAMPLER", "jaeger_remote"},
  }));
  const auto settings = read({{name, value}});
  REQUIRE(!settings);
  CHECK_THAT(settings.error(), Catch::StartsWith(name + " ") && !Catch::Contains("secret"));
}

TEST_CASE("each sampler decides as the specification says") {
  // Of a sampled caller, an unsampled caller, and two new traces with a low and a high id.
  const auto [name, decisions] =
      GENERATE(table<std::string, std::string>({{"", "ynyy"},
                                                {"always_on", "yyyy"},
                                                {"always_off", "nnnn"},
                                                {"traceidratio", "nyyn"},
                                                {"parentbased_always_on", "ynyy"},
                                                {"ParentBased_Always_Off", "ynnn"},
                                                {"parentbased_traceidratio", "ynyn"}}));
  const auto sampler =
      settings_of({{"OTEL_TRACES_SAMPLER", name}, {"OTEL_TRACES_SAMPLER_ARG", "0.25"}}).sampler;
  const std::uint64_t high = trace::Sampler::all / 4, low = high - 1;
  std::string made;
  for (const bool sampled :
       {sampler.samples({1, high, 1, true}, true), sampler.samples({1, low, 1, false}, true),
        sampler.samples({1, low, 1}, false), sampler.samples({1, high, 1}, false)})
    made += sampled ? 'y' : 'n';
  CHECK(made == decisions);
  for (const char* wrong : {"1.5", "-1", "nan", "10%"})
    CHECK(!read({{"OTEL_TRACES_SAMPLER", "traceidratio"}, {"OTEL_TRACES_SAMPLER_ARG", wrong}}));
}

}  // namespace trace_settings_test
