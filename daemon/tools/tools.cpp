#include "daemon/tools/tools.hpp"

#include <array>

namespace ringside::tools {

cli::Run dev, echo, bench, top, simulate, debug, completion;

namespace {

using cli::Command;
using Common = cli::Command::Common;

constexpr std::array table_of_tools{
    Command{.run = debug,
            .text = R"(debug bundle
write diagnostics to a tar file, for a bug report

Members, ring, configuration, statistics, metrics, events and the end of the log. The file contains no secrets, but names,
addresses and keys of requests.

  ringside debug bundle --file node-a.tar

      --file FILE             name of the file (ringside-NODE-TIME.tar)
)",
            .topic = "Diagnosis and development"},
    Command{.run = top, .text = R"(top
show the members with their requests and errors per second, and the slowest keys

On a terminal the screen is updated; with -o json a line of JSON is printed each time. Requests that other members have
sent are in LOCAL/S, too. P99 MS includes the time at other members. The times of keys are means of the last 5 to 10 seconds.

  ringside top --every 5s

      --every DURATION        time between updates (2s)
      --times N               exit after N updates (0: never)
      --browser               open the page of the node instead, which shows more; without a screen, print its link
)"},
    Command{.run = bench, .text = R"(bench
measure requests per second, latency and errors through a node

Each connection sends its next request when it has the response to the last one. The requests reach the apps. Exit code 1
if any request failed: no response, status 500 or higher, or a response from ringside itself.

  ringside bench --connections 64 --duration 30s --path /cart

  -c, --connections N         concurrent connections (16)
      --duration DURATION     length of the measurement (10s)
      --keys N                number of different keys, chosen at random: key:0 to key:N-1 (10000)
      --path PATH             path at the app (/)
  -X, --method METHOD         method, without a body (GET)
)"},
    Command{.run = echo,
            .text = R"(echo
run a test app that returns each request as JSON

The JSON has the name of the app (RINGSIDE_NODE_NAME), method, path, headers and the size of the body.

  ringside run -- ringside echo

      --listen HOST:PORT      where it listens (127.0.0.1 with the port in PORT, or 5000)
)",
            .common = Common::help},
    Command{.run = dev,
            .text = R"(dev [-n N] [FLAGS] [-- CMD...]
start a test cluster in this terminal

Starts nodes n1, n2, ... with an app each: CMD, which gets PORT, RINGSIDE_ADDR and RINGSIDE_NODE_NAME, or by default
`ringside echo`. {port} in CMD is replaced by the value of PORT. Also takes every flag of `ringside agent`, for all nodes.

Keys:

  1-9          select a node
  k  s  c      kill it, stop it (it hangs), or continue and restart it
  p  h         disconnect it from the other nodes, reconnect all
  +  -         add a node, drain the selected one
  l  q         load on or off, quit

Without a terminal it reads commands from standard input, one per line: kill 2, status, quit.

  ringside dev -n 5
  ringside dev -n 3 --gossip-suspect-timeout 2s -- python3 app.py

  -n, --nodes N               number of nodes (3)
)",
            .common = Common::help,
            .settings = true,
            .starts = true},
    Command{.run = simulate,
            .text = R"(simulate [-c FILE]
simulate a cluster with your settings, and faults

Runs the gossip and ring code of the daemon in virtual time, without a network. Reads the settings as `ringside agent` does:
from the file, flags and the environment. The same settings and seed give the same result. Exit code 1 if the nodes still
disagree ten seconds after the end.

  ringside simulate -c ringside.yaml --nodes 50 --loss 5% --kill 3 --partition 40/60@30s --minutes 10

  -n, --nodes N               number of nodes (10)
  -m, --minutes N             simulated time after the start of the cluster (10)
      --loss PERCENT          share of messages that are lost
      --kill N                number of nodes that are killed, one after the other
      --freeze PERCENT        share of nodes that hang at any time, each for five seconds
      --partition A/B@TIME    disconnect A percent of the nodes from the others at TIME, for 30s; A/B@TIME+DURATION
      --churn DURATION        time after which one node joins and another leaves, again and again
      --seed N                seed of the random numbers (1)
      --trace                 print a line for each message and event on standard error
)",
            .common = Common::output,
            .settings = true},
    Command{.run = completion,
            .text = R"(completion bash|zsh|fish
print the script with which a shell completes commands, flags and values

  bash: ringside completion bash > ~/.local/share/bash-completion/completions/ringside
  zsh:  ringside completion zsh > _ringside, in a folder of $fpath
  fish: ringside completion fish > ~/.config/fish/completions/ringside.fish
)",
            .common = Common::help},
};

}  // namespace

std::span<const cli::Command> commands() {
  return table_of_tools;
}

}  // namespace ringside::tools
