// Where spans go, and which requests get them. The settings are OpenTelemetry's environment variables
// (specification: "Environment Variable Specification" and "OpenTelemetry Protocol Exporter"), because an app and its
// ringside usually share them (decisions/0091).
#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>

#include "daemon/base/address.hpp"
#include "daemon/base/result.hpp"
#include "daemon/base/time.hpp"
#include "daemon/trace/context.hpp"

namespace ringside::trace {

struct Sampler {
  static constexpr std::uint64_t all = std::uint64_t{1}
                                       << 56;  // W3C Trace Context level 2 has 56 random bits

  bool follows_caller = true;
  std::uint64_t share = all;  // of the other traces, from 0 to `all`

  // The share goes by the trace's id, so that all members decide alike.
  [[nodiscard]] bool samples(const SpanContext& context, bool is_callers) const {
    return is_callers && follows_caller ? context.sampled : context.trace_low % all < share;
  }
};

struct Settings {
  Address address;              // of the receiver; Address::tls for https
  std::string authority, path;  // as in the URL
  std::string fields{};         // header lines for the receiver, each with its CRLF; they may be secret
  std::string ca_file{};        // empty: the system's authorities
  Millis timeout{10'000};       // of one export
  std::map<std::string, std::string> resource{};  // the attributes of this process, in UTF-8
  Sampler sampler{};
};

// `node` and `version` describe this process. nullopt: no traces are wanted. The error is one sentence with the
// variable and the remedy. It does not quote a URL or headers, which may contain a secret.
[[nodiscard]] Result<std::optional<Settings>, std::string> read_settings(
    std::span<const std::pair<std::string, std::string>> environment, std::string_view node,
    std::string_view version);

}  // namespace ringside::trace
