// drain, leave: a node leaves the ring without losing a request, and its progress is shown.
#include <nlohmann/json.hpp>

#include "daemon/base/text.hpp"
#include "daemon/cli/api_client.hpp"
#include "daemon/cli/output.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {
namespace {

using Json = nlohmann::ordered_json;

constexpr Millis drain_poll_interval{200};

std::string progress_text(const Json& drain) {
  const auto streams = drain.at("streams").get<std::uint64_t>();
  return drain.at("state").get<std::string>() + ": " +
         plural(drain.at("in_flight").get<std::uint64_t>(), "request") +
         (streams == 0 ? "" : " and " + plural(streams, "stream")) + " at the app";
}

std::string drained_text(const Json& drain) {
  const auto aborted = drain.value("cut", std::uint64_t{0});
  return (aborted == 0 ? "drained: the app has no requests left"
                       : "drained: " + plural(aborted, "request") + " had not finished in time and " +
                             (aborted == 1 ? "was" : "were") + " aborted, but the app may still work on " +
                             (aborted == 1 ? "it" : "them")) +
         "; `ringside drain --cancel` returns the node to the ring";
}

// Shows the progress until the node is drained or, with `leaves`, until it no longer responds. `body` is the
// drain state that the API returned.
int follow_drain(Terminal& terminal, const Arguments& arguments, std::string body, bool leaves) {
  const Endpoint api = api_address(terminal, arguments);
  Progress progress(terminal);
  for (;;) {
    const Json drain = Json::parse(body);
    const std::string state = drain.at("state");
    if (state == "none") {
      progress.done("");
      throw Stop(failed, "the drain was cancelled");
    }
    if (state == "drained" && !leaves) {
      progress.done(drained_text(drain));
      break;
    }
    progress.show(progress_text(drain), drain.at("left").get<std::string>() + " left");
    terminal.sleep(drain_poll_interval);
    auto response = fetch(api, request_for(terminal, "/v1/drain"), ask_timeout);
    if (!response && leaves) {
      progress.done("left: the node accepts no more requests, and its daemon stops");
      break;
    }
    if (!response || response->status != 200) {
      progress.done("");
      throw response ? Stop(failed, problem_text(*response)) : stop_for(response.error());
    }
    body = std::move(response->body);
  }
  if (!for_people(arguments)) terminal.out << body;
  return ok;
}

std::optional<std::string> drain_timeout(const Arguments& arguments) {
  if (!arguments.has("--timeout")) return std::nullopt;
  return print_duration(arguments.duration("--timeout", Millis{}));
}

}  // namespace

int drain(Terminal& terminal, const Arguments& arguments) {
  const auto timeout = drain_timeout(arguments);
  if (!arguments.has("--cancel"))
    return follow_drain(terminal, arguments,
                        tell(terminal, arguments, "POST", "/v1/drain",
                             timeout ? Json{{"timeout", *timeout}}.dump() : std::string()),
                        false);
  if (timeout) throw Stop(usage, "--cancel cannot be combined with --timeout");
  (void)tell(terminal, arguments, "DELETE", "/v1/drain");
  print(terminal, arguments, R"({"state":"none"})", "", [] { return "the node is back in the ring\n"; });
  return ok;
}

int leave(Terminal& terminal, const Arguments& arguments) {
  const auto timeout = drain_timeout(arguments);
  return follow_drain(terminal, arguments,
                      tell(terminal, arguments, "POST",
                           "/v1/leave" + (timeout ? "?wait=" + http::percent_encode(*timeout) : "")),
                      true);
}

}  // namespace ringside::cli
