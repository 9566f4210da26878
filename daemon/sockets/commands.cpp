#include "daemon/sockets/commands.hpp"

#include "daemon/cli/http_client.hpp"
#include "daemon/cli/render.hpp"
#include "daemon/cli/state.hpp"

// These helpers are in a namespace of the command line, whose vocabulary they use throughout.
namespace ringside::cli::sockets_command {
namespace {

std::string render_sockets(const Json& sockets) {
  return table_of(
      sockets, {{"KEY", "key"}, {"ID", "id"}, {"ENTRY", "entry"}, {"OPENED", "opened"}, {"STATE", "state"}});
}

void run(const Context& cli) {
  const auto& words = cli.words;
  const auto path_of = [](const std::string& key) {
    if (key.empty()) throw Stop(usage, "the key is empty");
    return "/v1/sockets/" + http::percent_encode(key);
  };
  const auto to = cli.get("--to"), code = cli.get("--code");
  const bool all = cli.has("--all");
  if (words.size() <= 1 && !to && !code && !all) {
    const Json listed = fetch_all(cli, words.empty() ? "/v1/sockets" : path_of(words[0]), "sockets");
    return print(cli, Json{{"sockets", listed}}.dump(), "sockets", [&] { return render_sockets(listed); });
  }
  const bool sends = words.size() == 3 && words[0] == "send" && !code && !all;
  if (!sends && !(words.size() == (all ? 2 : 3) && words[0] == "close" && !to))
    throw Stop(usage,
               "usage: ringside sockets [KEY], sockets send KEY TEXT [--to ID], or sockets close KEY "
               "ID|--all [--code N]");
  HttpRequest request(path_of(words[1]), sends ? "POST" : "DELETE");
  if (sends ? to.has_value() : !all) request.target += "/" + http::percent_encode(sends ? *to : words[2]);
  if (code) request.target += "?code=" + http::percent_encode(*code);
  if (sends) request.body = words[2];
  body_of(fetch(api_address(cli), request));
}

constexpr Command commands[] = {
    Command{.run = run, .text = R"(sockets [WHAT] [KEY] [TEXT]
list, send to or close the sockets that ringside holds

  ringside sockets [KEY]            list all sockets, or those of one key
  ringside sockets send KEY TEXT    send TEXT to every socket of the key
  ringside sockets close KEY ID     close one socket; use --all instead of ID to close all of the key's sockets

      --to ID                 with send: send to this socket only
      --all                   with close: close all of the key's sockets
      --code N                with close: the WebSocket close code (default: 1000)
)"},
};
constexpr InspectedList inspected_lists[] = {
    {"sockets", "/v1/sockets?limit=100&key={key}", "sockets", render_sockets}};
constexpr Extension extension{commands, inspected_lists};

}  // namespace
}  // namespace ringside::cli::sockets_command

const ringside::cli::Extension& ringside::sockets::command_line() {
  return cli::sockets_command::extension;
}
