// drain, leave: a node leaves the ring without losing a request, and its progress is shown.

#include "daemon/base/text.hpp"
#include "daemon/cli/api_client.hpp"
#include "proto/http/message.hpp"

namespace ringside::cli {
namespace {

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

// Sends `start`, and shows the progress until the node is drained or, with `leaves`, until it no longer
// responds.
int follow_drain(Terminal& terminal, const Arguments& arguments, const ApiCall& start, bool leaves) {
  const Endpoint api = api_address(terminal, arguments);
  std::string body = body_of(fetch_or_stop(api, request_for(terminal, start)));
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
    auto response = fetch(api, request_for(terminal, {"/v1/drain"}), ask_timeout);
    if (!response && leaves) {
      progress.done("left: the node accepts no more requests, and its daemon stops");
      break;
    }
    if (!response || response->status != 200) {
      progress.done("");
      throw response ? Stop(failed, problem_text(*response)) : response.error().stop();
    }
    body = std::move(response->body);
  }
  if (!wants_text(arguments)) terminal.out << body;
  return ok;
}

std::optional<std::string> drain_timeout(const Arguments& arguments) {
  if (!arguments.has("--timeout")) return std::nullopt;
  return print_duration(arguments.duration("--timeout", Millis{}));
}

}  // namespace

int drain(Terminal& terminal, const Arguments& arguments) {
  arguments.allow_one_of({"--cancel", "--timeout"});
  const auto timeout = drain_timeout(arguments);
  if (!arguments.has("--cancel"))
    return follow_drain(terminal, arguments,
                        {"/v1/drain", "POST", timeout ? Json{{"timeout", *timeout}} : Json()}, false);
  body_of(fetch_or_stop(api_address(terminal, arguments), request_for(terminal, {"/v1/drain", "DELETE"})));
  print(terminal, arguments, R"({"state":"none"})", "", [] { return "the node is back in the ring\n"; });
  return ok;
}

int leave(Terminal& terminal, const Arguments& arguments) {
  const auto timeout = drain_timeout(arguments);
  const std::string query = timeout ? "?wait=" + http::percent_encode(*timeout) : "";
  return follow_drain(terminal, arguments, {"/v1/leave" + query, "POST"}, true);
}

}  // namespace ringside::cli
