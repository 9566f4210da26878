#include "daemon/trace/settings.hpp"

#include <algorithm>
#include <charconv>

#include "daemon/base/text.hpp"
#include "daemon/base/utf8.hpp"
#include "proto/http/message.hpp"
#include "proto/http/syntax.hpp"

namespace ringside::trace {
namespace {

using CheckResult = Result<void, std::string>;
using Pairs = std::vector<std::pair<std::string, std::string>>;

struct Variable {
  std::string name;
  std::string_view value;  // empty counts as unset, as the specification requires

  [[nodiscard]] bool is(std::string_view word) const { return http::equals_ignore_case(value, word); }
};

struct Variables {
  std::span<const Pairs::value_type> all;

  [[nodiscard]] Variable get(std::string name) const {
    const auto found = std::ranges::find(all, name, &Pairs::value_type::first);
    return {std::move(name), found == all.end() ? std::string_view() : http::trim(found->second)};
  }
  // Returns the exporter variable that is specific to traces if it is set, and otherwise the general one.
  [[nodiscard]] Variable exporter_variable(const std::string& suffix) const {
    Variable for_traces = get("OTEL_EXPORTER_OTLP_TRACES_" + suffix);
    return for_traces.value.empty() ? get("OTEL_EXPORTER_OTLP_" + suffix) : for_traces;
  }
};

// Reads "name=value,name=value", with percent-encoded values.
std::optional<Pairs> parse_pairs(std::string_view text) {
  Pairs pairs;
  while (!text.empty()) {
    std::string_view item = http::next_element(text);
    if (item.empty()) continue;
    if (item.find('=') == item.npos) return std::nullopt;
    const std::string_view name = http::trim(take_until(item, '='));
    auto value = http::percent_decode(http::trim(item));
    if (name.empty() || !value) return std::nullopt;
    pairs.emplace_back(name, std::move(*value));
  }
  return pairs;
}

bool is_tracing_enabled(const Variables& variables) {
  const Variable exporters = variables.get("OTEL_TRACES_EXPORTER");
  const auto is_otlp = [](const std::string& name) {
    return http::equals_ignore_case(http::trim(name), "otlp");
  };
  return !variables.exporter_variable("ENDPOINT").value.empty() &&
         !variables.get("OTEL_SDK_DISABLED").is("true") &&
         (exporters.value.empty() || std::ranges::any_of(split(exporters.value, ','), is_otlp));
}

CheckResult check_protocol(const Variables& variables, Settings&) {
  // http/json is allowed because such a receiver also accepts protobuf, at the same URL.
  if (const Variable protocol = variables.exporter_variable("PROTOCOL");
      !protocol.value.empty() && !protocol.is("http/protobuf") && !protocol.is("http/json"))
    return protocol.name + " is " + quote(protocol.value) +
           ", and ringside sends OTLP only over HTTP; set it to http/protobuf, and the endpoint to the "
           "receiver's port "
           "for HTTP, usually 4318";
  if (const Variable certificate = variables.exporter_variable("CLIENT_CERTIFICATE");
      !certificate.value.empty())
    return certificate.name +
           " is set, and ringside has no client certificate for traces; send them to a collector "
           "on this host";
  return {};
}

CheckResult read_endpoint(const Variables& variables, Settings& settings) {
  const Variable endpoint = variables.exporter_variable("ENDPOINT");
  const std::string error_text = endpoint.name + " is not a URL like http://localhost:4318";
  std::string_view rest = endpoint.value;
  const bool tls = take_prefix(rest, "https://");
  if (!tls && !take_prefix(rest, "http://")) return error_text + "; begin it with http:// or https://";
  if (std::ranges::any_of(rest, [](unsigned char c) { return c <= ' ' || c >= 0x7F || c == '#'; }))
    return error_text + "; percent-encode spaces and other special characters";
  settings.authority = rest.substr(0, rest.find_first_of("/?"));
  rest.remove_prefix(settings.authority.size());
  if (settings.authority.find('@') != std::string::npos)
    return endpoint.name + " has a user name; put the credentials in OTEL_EXPORTER_OTLP_HEADERS";
  auto address = parse_address(settings.authority, tls ? 443 : 80);
  if (!address || address->is_unix()) return error_text + "; correct its host and port";
  settings.address = std::move(*address);
  settings.address.tls = tls;

  const std::string_view path = rest.substr(0, rest.find('?'));
  settings.path = path.empty() ? "/" : path;
  if (endpoint.name == "OTEL_EXPORTER_OTLP_ENDPOINT")
    settings.path += settings.path.ends_with('/') ? "v1/traces" : "/v1/traces";
  settings.path += rest.substr(path.size());
  settings.ca_file = variables.exporter_variable("CERTIFICATE").value;
  return {};
}

CheckResult read_headers(const Variables& variables, Settings& settings) {
  const Variable headers = variables.exporter_variable("HEADERS");
  const std::string error_text =
      headers.name + " is not in the form name=value,name=value; percent-encode ',' and '%' in values";
  const auto pairs = parse_pairs(headers.value);
  if (!pairs) return error_text;
  for (const auto& [name, value] : *pairs) {
    if (!http::all_of(name, http::token_byte) ||
        std::ranges::any_of(value, [](unsigned char c) { return c < ' ' || c == 0x7F; }))
      return error_text;
    settings.fields += name + ": " + value + "\r\n";
  }
  return {};
}

CheckResult read_timeout(const Variables& variables, Settings& settings) {
  const Variable timeout = variables.exporter_variable("TIMEOUT");
  if (timeout.value.empty()) return {};
  const auto millis = parse_integer(timeout.value);
  if (!millis || *millis < 0)
    return timeout.name + " is " + quote(timeout.value) + "; set it to a number of milliseconds";
  // The specification allows 0 to mean no limit.
  settings.timeout = *millis == 0 ? duration_max : std::min(Millis(*millis), duration_max);
  return {};
}

CheckResult read_resource(const Variables& variables, Settings& settings) {
  const Variable attributes = variables.get("OTEL_RESOURCE_ATTRIBUTES"),
                 service = variables.get("OTEL_SERVICE_NAME");
  auto pairs = parse_pairs(attributes.value);
  if (!pairs)
    return attributes.name +
           " is not in the form name=value,name=value; percent-encode ',' and '%' in values";
  if (!service.value.empty()) pairs->emplace_back("service.name", service.value);
  for (auto& [name, value] : *pairs) {
    if (!is_utf8(name) || !is_utf8(value))
      return attributes.name + " or " + service.name + " is not UTF-8; correct it";
    settings.resource[name] = std::move(value);
  }
  return {};
}

CheckResult read_sampler(const Variables& variables, Settings& settings) {
  Variable sampler = variables.get("OTEL_TRACES_SAMPLER");
  if (sampler.value.empty()) return {};
  const std::string written = quote(sampler.value);
  constexpr std::string_view by_parent = "parentbased_";
  settings.sampler.follows_caller =
      http::equals_ignore_case(sampler.value.substr(0, by_parent.size()), by_parent);
  if (settings.sampler.follows_caller) sampler.value.remove_prefix(by_parent.size());
  if (sampler.is("always_off")) settings.sampler.share = 0;
  if (sampler.is("always_off") || sampler.is("always_on")) return {};
  if (!sampler.is("traceidratio"))
    return sampler.name + " is " + written +
           "; set it to always_on, always_off or traceidratio, or to one of these after parentbased_";

  const Variable argument = variables.get("OTEL_TRACES_SAMPLER_ARG");
  if (argument.value.empty()) return {};
  const char* const end = argument.value.data() + argument.value.size();
  double ratio = -1;
  if (std::from_chars(argument.value.data(), end, ratio).ptr != end || !(ratio >= 0 && ratio <= 1))
    return argument.name + " is " + quote(argument.value) + "; set it to a number from 0 to 1";
  settings.sampler.share = static_cast<std::uint64_t>(ratio * static_cast<double>(Sampler::all));
  return {};
}

}  // namespace

Result<std::optional<Settings>, std::string> read_settings(std::span<const Pairs::value_type> environment,
                                                           std::string_view node, std::string_view version) {
  const Variables variables{environment};
  if (!is_tracing_enabled(variables)) return std::optional<Settings>();
  Settings settings;
  settings.resource = {{"service.name", "ringside"},
                       {"service.instance.id", std::string(node)},
                       {"ringside.version", std::string(version)}};
  for (const auto read :
       {check_protocol, read_endpoint, read_headers, read_timeout, read_resource, read_sampler})
    if (auto done = read(variables, settings); !done) return std::move(done).error();
  return std::optional(std::move(settings));
}

}  // namespace ringside::trace
