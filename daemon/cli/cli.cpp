// The table of operator commands with their help texts, and the code that dispatches a command line to them.
#include "daemon/cli/cli.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <iostream>
#include <thread>

#include "daemon/base/text.hpp"
#include "daemon/cli/extension.hpp"
#include "daemon/cli/http_client.hpp"
#if RINGSIDE_DAPR
#include "daemon/dapr/commands/commands.hpp"
#endif

namespace ringside::cli {

Run run_with_app, members, lookup, inspect, ring, plan, partitions, call, send_message, ask_apps, route,
    state, alarms, messages, queues, schedules, failures, status, wait, drain, leave, events, logs, labels,
    weight, reload, log_level, join, evict, keygen, keyring, token, cert, validate, config, version;

namespace {

using Common = Command::Common;

constexpr std::array table_of_commands{
    Command{.text = R"(agent [-c FILE] [FLAGS]
run the daemon
)",
            .settings = true,
            .topic = "Start"},
    Command{.run = run_with_app,
            .text = R"(run [FLAGS] -- CMD...
run your app together with its daemon

Starts the daemon and then your app, CMD. The app should listen on the port in the PORT environment variable, and also
gets RINGSIDE_ADDR and RINGSIDE_NODE_NAME. If it doesn't read PORT, put {port} in the command, or name a fixed port with
--app-port. With --dapr, it also gets the variables that `dapr run` sets: DAPR_HTTP_PORT, DAPR_GRPC_PORT, APP_PORT and APP_ID.

Instances on this machine that have the same --app-id form a cluster automatically. Use --join to reach other hosts.
Known members and cluster keys are saved in ~/.local/state/ringside (or under $XDG_STATE_HOME). On SIGTERM or Ctrl-C,
ringside drains the node before it stops the app.

You can also pass any flag of `ringside agent`.

Exits with the app's exit code, or 128+N if the app was killed by signal N. Exits with 126 or 127 if the app can't be
started, and with 125 if the daemon fails.

  ringside run --app-port 5000 -- python3 app.py
  ringside run --state -- uvicorn app:app --port {port}
  ringside run --listen-peer 0.0.0.0:7601 --insecure --join dns://app:7601 -- gunicorn app:app
  ringside run --dapr --state -- python3 counter.py

      --app-id ID             name of the app (default: the name of the current directory, or none with PostgreSQL)
      --restart               restart the app or the daemon whenever it exits (a crashed daemon is always restarted)
)",
            .common = Common::help,
            .settings = true,
            .starts = true},

    Command{.run = members,
            .text = R"(members [NAME]
list the members of the cluster, or show one of them

      --status STATUS         filter by status: alive, suspect, faulty, leave or tombstone (repeatable)
      --label TEST            filter by label: name==value or name!=value (repeatable)
  -w, --wide                  also show each member's version, ping time, flap score, weight and incarnation
)",
            .topic = "Members and keys"},
    Command{.run = lookup, .text = R"(lookup KEY
show which member owns a key, now or in the past

  ringside lookup cart:7 --at 10m

  -n, --owners N              show the first N owners, in failover order
      --explain               show the ring points around the key, and any members that aren't in the ring
      --all-nodes             ask every member who the owner is, and exit with 1 if they disagree
      --at TIME               show the owner at a past time, and why it changed: 10m (ago) or 2026-01-02T03:04:05Z
)"},
    Command{.run = inspect, .text = R"(inspect KEY
show a key's stored data, requests, recent turns, messages and sockets

Each turn is shown with what triggered it and the effects that it committed. Failed turns are listed separately, with the
start of your app's response. Turns are only kept in memory, on the members that served them.

This doesn't wait for the key's turn, so you can use it on a key that is stuck.

  ringside inspect order:4711
)"},
    Command{.run = ring, .text = R"(ring
show the ring's members, their shares of the keys and its checksum

  ringside ring --ranges self
  ringside ring --keys keys.txt

      --points                list every point on the ring
      --ranges NODE           list the hash ranges that NODE owns; use self for the node you're connected to
      --distribution          show how evenly keys are distributed
      --keys FILE             like --distribution, but also count the keys in FILE (one per line, - for stdin) by owner
)"},
    Command{.run = plan, .text = R"(plan --add NAME --remove NAME
preview which keys would move if members joined or left

This is a dry run, so it doesn't change the cluster.

  ringside plan --add d:2 --remove b

      --add NAME[:WEIGHT]     a member to add, with an optional weight that defaults to 1 (repeatable)
      --remove NAME           a member to remove (repeatable)
)"},
    Command{.run = partitions, .text = R"(partitions
check whether all members see the same cluster

Use this to detect a network partition. Exits with 1 if the members disagree, or if a setting is keeping a member out of
the ring.

      --heal                  instead of checking, search the seeds for a lost partition and merge with it
)"},

    Command{.run = call,
            .text = R"(call KEY /path
send an HTTP request to the owner of a key

Prints the response body to stdout and the Ringside-* headers to stderr. Exits with 1 if the status is 500 or higher, or
if the response came from ringside instead of your app.

  -X, --request METHOD        HTTP method (default: GET, or POST with --data)
  -d, --data DATA             request body: text, @FILE, or @- for stdin; sent as form data unless -H sets Content-Type
  -H, --header 'NAME: VALUE'  add a request header (repeatable)
  -i, --include               print the status line and headers to stdout before the body
      --timeout DURATION      how long to wait for the response to start, and for each chunk of its body (default: 30s)
)",
            .topic = "Requests"},
    Command{.run = send_message, .text = R"(send KEY /path
queue a message for a key, to be delivered as a POST

Stores the message and prints its ID. Delivery is at least once, with retries, and the state change that the message
causes is applied exactly once.

  ringside send account:7 /deposit -d 100
  ringside send report:sales /build --cron '0 2 * * * Europe/Berlin' --name nightly

  -d, --data DATA             message body: text, @FILE, or @- for stdin; sent as form data unless -H sets Content-Type
  -H, --header 'NAME: VALUE'  set Content-Type or Idempotency-Key (repeatable)
      --delay TIME            deliver after a delay such as 10m, or at a time such as 2026-12-24T18:00:00Z
      --every DURATION        deliver repeatedly, at this interval
      --cron EXPRESSION       deliver on a five-field cron schedule, optionally followed by a time zone
      --name NAME             name the message, replacing any message of the same name on this key
      --timeout DURATION      timeout for each attempt (default: forward.timeout)
      --max-attempts N        dead-letter the message after N attempts (default: keep retrying for 24 hours)
      --queue NAME            put the message in this queue (default: the first segment of its path)
      --deadline TIME         drop the message if it hasn't started this long after it was due, or by this time
      --on-dead PATH          notify the key at this path if the message is dead-lettered
)"},
    Command{.run = ask_apps, .text = R"(ask [METHOD] /path
send an HTTP request to every instance and print the responses

Prints each response to stdout as `MEMBER: BODY` as soon as it arrives. If an instance doesn't respond, the reason goes
to stderr and the command exits with 1.

  ringside ask /online
  ringside ask POST /reload
  ringside ask /cart --key user:1 --key user:2

      --key KEY               ask the owner of this key instead of every instance (repeatable)
      --label NAME=VALUE      ask only the instances whose member has this label
      --min N                 fail without printing any responses if fewer than N instances respond
      --timeout DURATION      how long to wait for all responses (default: 10s)
  -X, --request METHOD        HTTP method (default: GET, or POST with --data)
  -d, --data DATA             request body: text, @FILE, or @- for stdin; sent as form data unless -H sets Content-Type
  -H, --header 'NAME: VALUE'  add a request header (repeatable)
)"},
    Command{.run = route,
            .text = R"(route METHOD URL -c FILE
show which route and key a request to listen.ingress would get

Loads the routes from the file, flags and environment, just as `ringside agent` does. You don't need a running node, but
if there is one at --addr, the key's owner is shown too. Exits with 1 if the request would be rejected.

  ringside route --explain GET '/users/42/cart?x=1' -H 'X-Tenant: acme' -c ringside.yaml

      --explain               show every route that was tried, where the key came from, and the limits that apply
  -H, --header 'NAME: VALUE'  add a request header (repeatable)
  -d, --data DATA             request body: text, @FILE, or @- for stdin
      --response DATA         show the keys that `learn` finds in this response: `curl -i` output, as text or @FILE
)",
            .settings = true},
    Command{.run = state,
            .text = R"(state get|set|rm|ls|check|copy|restore|renew|import [KEY|PREFIX] [VALUE...]
read and change the state of keys, or manage a store

`get`, `set`, `ls` and `rm` work on keys in the running cluster. `rm` deletes a key's state and its alarm, and exits with 4
if there was nothing to delete. Add --all to erase everything stored for the key, such as when you delete a user's data.

`check STORE` tests whether a member could use the store from this host as this user, and whether a failover could lose
changes. Write STORE as you would in state.store, or pass your configuration with -c FILE instead. It doesn't need a running
node, and exits with 1 if the store is unusable.

`copy SOURCE TARGET` makes the target an exact copy of a snapshot of the source. Use it to take a backup, restore one, or
move from a file to a database. It doesn't need a running node. The source can be in use unless it's on Citus, but the
target must be idle.

`restore BACKUP KEY` resets one key's data in the running cluster to what the backup contains, except for its messages,
alarm and stored responses. That takes several writes, so it isn't atomic: stop the key's traffic first.

`renew STORE` is for a store that you've restored with the database's own tools. It makes members discard what they have
cached, and stream readers get a 410 for offsets that the restore lost.

`import SOURCE... STORE` migrates one app's actors from Dapr. It reads their state from dapr-redis://HOST:PORT/DB or
dapr-postgres://USER@HOST/DATABASE, and their reminders from the scheduler's etcd at dapr-scheduler://HOST:PORT. For a Redis
password, add ?passfile=FILE. It's a dry run unless you pass --write. If anything can't be imported, it lists every problem
and fails without writing.

  ringside state get user:42
  ringside state set user:42 '{"cart": []}' --ttl 30m
  ringside state rm user:42
  ringside state rm --all user:42
  ringside state rm --all --prefix conv:eve:
  ringside state ls user:
  ringside state check postgres://app@db/shop
  ringside state check -c ringside.yaml
  ringside state copy file:/var/lib/ringside/shop/state.db postgres://app@db/shop
  ringside state copy file:/var/lib/ringside/shop/state.db file:/backup/monday.db
  ringside state get user:42 --from file:/backup/monday.db
  ringside state restore file:/backup/monday.db user:42
  ringside state renew postgres://app@db/shop
  ringside state import dapr-redis://localhost:6379 file:/var/lib/ringside/shop/state.db --dapr-app shop

      --ttl DURATION          with set: delete the state once it has gone unchanged for this long
      --version-is VERSION    with set: write only if the key is at this version; 0 means it must have no state
      --all                   with rm: also erase the key's other data, such as messages, streams and stored responses
      --cancel-incoming       with rm: first cancel any messages that are on their way to the key
      --prefix PREFIX         with rm and restore: apply to every key with this prefix, one at a time
      --values                with ls: also show the values, which are truncated in table output
      --from STORE            with get and ls: read from this backup instead of the cluster
      --replace               with copy: overwrite a non-empty target; with restore: also clear keys missing from the backup; with import:
                              overwrite actors that already exist
  -c, --config FILE           with check and renew: use the store and password file of this configuration instead of STORE
      --password-file FILE    with get, ls, check, copy, restore, renew and import: file containing the PostgreSQL password
      --dapr-app ID           with import: the app's Dapr app-id
      --write                 with import: actually write the actors to the store; with check: create the tables first
      --incomplete            with import: write whatever can be imported despite problems; the command still fails
      --no-reminders          with import: skip the scheduler, because the app has no reminders
      --value-max SIZE        with import: the cluster's state.value_max (default: 1MiB)
)"},

    Command{.run = alarms, .text = R"(alarms
list pending alarms, soonest first

Your app sets a key's alarm with the Ringside-Alarm header. An alarm with a time in the past has been sent to the app,
but the app hasn't handled it successfully yet.
)"},
    Command{.run = messages, .text = R"(messages [KEY]
list, inspect, retry, cancel or pause undelivered messages

A message sent during a turn is stored in the outbox of the key that sent it. Any other message is stored under the key
that receives it. A PATH or QUEUE can end in * to match a prefix.

  ringside messages --failing
  ringside messages account:7 --cancel rent
  ringside messages --state dead --path /invoice --retry-all
  ringside messages --pause /invoice

      --failing               only messages whose last attempt failed, including dead letters
      --state STATE           only messages in this state: waiting, running, paused, failing or dead
      --prefix PREFIX         only messages stored under keys with this prefix
      --receiver KEY          only messages addressed to this key
      --path PATH             only messages addressed to this path
      --queue QUEUE           only messages in this queue
      --cause TEXT            only messages whose last error contains this text
      --response TEXT         only messages whose last error response from the app contains this text
      --show ID               print the key's message with this ID or name, including its body
      --cancel ID             cancel a message, aborting any delivery in progress
      --retry ID              run a waiting, failing or dead-lettered message now; a schedule gets an extra run
      --cancel-all            cancel every matching message, after asking for confirmation
      --retry-all             retry every matching message that is failing or dead-lettered
      --dry-run               list what --cancel-all or --retry-all would affect, without changing anything
      --yes                   don't ask for confirmation
      --pause PATH            pause delivery to this path across the whole cluster
      --resume PATH           resume delivery to a paused path
)"},
    Command{.run = queues, .text = R"(queues [PREFIX]
list, pause or resume the queues of messages

DUE counts the messages that are running or waiting to run, and AGE is how long the oldest of them has been due. RATE is
the number of attempts in the last minute. A QUEUE can end in * to match a prefix.

  ringside queues
  ringside queues export:
  ringside queues --pause 'export:*'

      --pause QUEUE           pause this queue across the whole cluster
      --resume QUEUE          resume a paused queue
)"},
    Command{.run = schedules, .text = R"(schedules [PREFIX]
list the messages that repeat, with their next run

Give a PREFIX to list only the schedules that are stored under keys with that prefix. To run one now, use
`ringside messages KEY --retry ID`, and to stop it, use `ringside messages KEY --cancel ID`.

  ringside schedules report:
)"},
    Command{.run = failures, .text = R"(failures
count failing and dead-lettered messages by queue and cause

Shows the largest groups first, each with its newest message and the start of your app's response to it. Once you've fixed
a cause, retry its messages with `ringside messages --queue QUEUE --cause TEXT --retry-all`.

      --turns                 instead, list the newest failed requests, alarms and socket events of all keys
)"},

    Command{.run = status,
            .text = R"(status [OTHER_API_ADDRESS...]
show a node's status and whether its cluster agrees

Pass the API addresses of other nodes to compare them directly, which works even if they can't reach each other. Exits
with 1 if they disagree.

      --ready                 only check readiness, and exit with 0 if the node is ready; useful in health checks
)",
            .topic = "Nodes"},
    Command{.run = wait, .text = R"(wait
wait until a node is ready or the cluster has formed

You can pass any of these conditions to --for:

  ready        the node is ready (the default)
  outbound     the node can forward requests from its app
  members=N    N members are alive and their apps are up
  stable       no member is suspect, and neither the members nor the ring have changed for 3s

      --for CONDITION         the condition to wait for
      --timeout DURATION      give up after this long and exit with 5 (default: 30s)
)"},
    Command{.run = drain, .text = R"(drain
take a node out of the ring and wait for its requests to finish

The node's keys move to other members without losing any requests. Requests in progress finish, new ones are forwarded,
and the app can still send its own. The daemon stays drained until you run `ringside drain --cancel`, or stop it with
`ringside leave` or SIGTERM.

      --cancel                put the node back in the ring
      --timeout DURATION      abort any requests still running after this long (default: the node's drain.timeout)
)"},
    Command{.run = leave, .text = R"(leave
shut a node down gracefully, as SIGTERM does

      --timeout DURATION      abort any requests still running after this long (default: the node's drain.timeout)
)"},
    Command{.run = events, .text = R"(events
print membership, ring and app events

Prints the last 1,024 events.

  ringside events -f --types 'ring-*,member-*'
  ringside events -f --types member-faulty --count 1 --for 1h

  -f, --follow                keep printing new events, even if the node restarts
      --types TYPES           only these event types, separated by commas, such as ring-*,member-join
      --count N               exit after N events
      --for DURATION          exit after this long
)"},
    Command{.run = logs, .text = R"(logs
print a node's log

Prints the last 1,024 lines. --level only affects what you see here, and leaves the node's own log level unchanged.

  ringside logs -f --level debug

  -f, --follow                keep printing new lines
      --level LEVEL           lowest level to print: trace, debug, info (default), warn or error
)"},
    Command{.run = labels, .text = R"(labels get|set|rm [KEY[=VALUE]...]
show or change a node's labels

Other members see a change immediately. It lasts until the node restarts, when the labels go back to node.labels.

  ringside labels set zone=eu rack=r1
  ringside labels get zone
)"},
    Command{.run = weight, .text = R"(weight N
set a node's share of the keys, as a multiple of the usual share

Keys start moving immediately. The change lasts until the node restarts, when the weight goes back to node.weight. You
can't use weights in a cluster that has Ringpop members.

  ringside weight 2
)"},
    Command{.run = reload, .text = R"(reload
reload the configuration, as SIGHUP does

Rereads the configuration file, combined with the environment and flags that the daemon was started with. It also rereads
keys and tokens, and reopens log files. The output lists which options were applied and which need a restart. If there
are any errors, nothing changes.
)"},
    Command{.run = log_level, .text = R"(log-level trace|debug|info|warn|error
set the log level until the next reload or restart
)"},

    Command{.run = join,
            .text = R"(join PEER...
merge a node's cluster with the clusters of the given peers

Write each PEER as you would in join.seeds. Exits with 1 if none of them can be reached.
)",
            .topic = "Repair"},
    Command{.run = evict, .text = R"(evict [NODE]
remove a member that isn't coming back, or all faulty members

      --force                 evict the member even if it's alive or suspect; it will rejoin if it's still running
      --faulty                evict all faulty members instead of NODE
)"},

    Command{.run = keygen,
            .text = R"(keygen
create a cluster key for security.cluster_key_file

Create the key once, and copy it to every member:

  ringside keygen --to ring_key

      --to FILE               write the key to a file that only you can read; an existing key is never overwritten
)",
            .common = Common::help,
            .topic = "Keys, tokens and certificates"},
    Command{.run = keyring, .text = R"(keyring list|install|use|remove [ID|FILE]
list or rotate the cluster keys on all members

Rotates keys without a restart. You can refer to a key by its file or its ID, except that `install` needs the file. Exits
with 1 unless the command succeeds on every member.

  ringside keygen > new_key && chmod 600 new_key
  ringside keyring install new_key      every member accepts the new key
  ringside keyring use new_key          every member uses it for outgoing connections
  ringside keyring remove ring_key      every member stops accepting the old key
)"},
    Command{.run = token,
            .text = R"(token new
create an API token for security.api_token_file

A token with the app role is printed without the role name, so your app can send the file's contents as they are.

  ringside token new --to ring_token
  ringside token new --role ops >> ring_token

      --role ROLE             the token's role: app (default), read or ops
      --to FILE               write the token to a file that only you can read; an existing token is never overwritten
)",
            .common = Common::help},
    Command{.run = cert,
            .text = R"(cert ca|node [NAME]
create certificates for listen.tls or security.tls.mode: certs

`ringside cert ca` creates a certificate authority in ca.pem and ca-key.pem. `ringside cert node NAME` then uses it to sign
a certificate, which it writes to NAME.pem and NAME-key.pem. NAME is either a member's node.name, or the host name or IPv4
address that HTTPS clients connect to. Existing files are never overwritten.

      --folder FOLDER         directory for the files (default: the current directory)
      --days N                days until the certificate expires (default: 3650 for ca, 365 for node)
)",
            .common = Common::help},

    Command{.run = validate,
            .text = R"(validate -c FILE
check a configuration for errors

Reads environment variables and accepts the same flags as `ringside agent`, so it checks exactly what the daemon would use.
)",
            .common = Common::output,
            .settings = true,
            .topic = "Configuration"},
    Command{.run = config,
            .text = R"(config show|default
print the effective configuration, or the defaults with comments

`show` combines -c FILE, environment variables and any flags of `ringside agent`, just as the daemon would.

      --origin                show where each value comes from
)",
            .common = Common::output,
            .settings = true},
    Command{.run = version,
            .text = R"(version
print the version
)",
            .common = Common::output},
};

std::string overview_text(std::span<const Command> all) {
  std::string out = "ringside COMMAND: routes every request for a key to the app instance that owns it\n";
  for (const Command& command : all) {
    if (!command.topic.empty()) out += "\n" + std::string(command.topic) + "\n";
    out += padded("  ringside " + std::string(command.name()) + " " + std::string(command.words()), 46) +
           "  " + std::string(command.summary()) + "\n";
  }
  return out +
         "\nRun `ringside COMMAND --help` for details of a command.\nCommands connect to the node at --addr "
         "or RINGSIDE_ADDR (default: 127.0.0.1:7600). If it needs a token or a CA,\nuse --token-file or "
         "RINGSIDE_API_TOKEN_FILE, and --ca-file or RINGSIDE_CA_FILE.\nExit codes: 0 success, 1 failure, 2 "
         "invalid usage, 3 node unreachable, 4 not found, 5 timed out.\n";
}

std::string unknown_command_error(std::string_view word, std::span<const Command> all) {
  std::vector<std::string> names;
  for (const Command& command : all) names.emplace_back(command.name());
  // Users of the guide may try `jobs`, but the command line calls jobs messages.
  const std::string suggestion = word == "jobs" ? "messages" : closest(word, names);
  return "unknown command " + quote(word) + (suggestion.empty() ? "" : "; did you mean " + suggestion + "?") +
         " (see `ringside help`)";
}

// Prints `message` as one line on standard error and returns `exit`.
int fail(Terminal& terminal, Exit exit, std::string_view message) {
  terminal.err << "ringside: " << message << "\n" << std::flush;
  return exit;
}

int run_command(const Command& command, std::span<const char* const> args, const Handlers& handlers,
                Terminal& terminal) try {
  Context cli{terminal, parse_arguments(command, args)};
  if (cli.has("--help")) {
    cli.out << command.help();
    return ok;
  }
  cli.token = load_token(cli);
  cli.handlers = &handlers;
  command.run(cli);
  return ok;
} catch (const Stop& stop) {
  return *stop.what() == '\0' ? stop.code() : fail(terminal, stop.code(), stop.what());
} catch (const std::exception& error) {  // the likely cause is a JSON response without an expected field
  const std::string text =
      "unexpected response; is the daemon running a version other than " RINGSIDE_VERSION;
  return fail(terminal, failed, text + "? (" + error.what() + ")");
}

}  // namespace

std::vector<Command> commands(const Handlers& handlers) {
  // The commands of features are listed after those for a key's state, which come just before this topic.
  const auto split = std::ranges::find(table_of_commands, "Nodes", &Command::topic);
  std::vector<Command> all(table_of_commands.begin(), split);
  for (const Extension* each : handlers.extensions)
    all.insert(all.end(), each->commands.begin(), each->commands.end());
  all.insert(all.end(), split, table_of_commands.end());
  all.insert(all.end(), handlers.tools.begin(), handlers.tools.end());
  return all;
}

int run(std::span<const char* const> args, const Handlers& handlers, Terminal& terminal) {
  const std::vector<Command> all = commands(handlers);
  if (args.empty()) {
    terminal.err << overview_text(all);
    return usage;
  }
  std::string_view name = args[0];
  if (name == "--version") {
    version({terminal, {}});
    return ok;
  }
  const bool wants_help = name == "help" || name == "--help" || name == "-h";
  if (wants_help && args.size() == 1) {
    terminal.out << overview_text(all);
    return ok;
  }
  if (wants_help) name = args[1];
  const auto command = std::ranges::find(all, name, &Command::name);
  if (command == all.end()) return fail(terminal, usage, unknown_command_error(name, all));
  if (!wants_help && command->run != nullptr)
    return run_command(*command, args.subspan(1), handlers, terminal);
  const auto is_help = [](std::string_view word) { return word == "--help" || word == "-h"; };
  if (!wants_help && std::ranges::none_of(args, is_help)) return handlers.agent(args.subspan(1));
  terminal.out << command->help();
  return ok;
}

int run(std::span<const char* const> args, const Handlers& handlers) {
  Terminal terminal{std::cout,
                    std::cerr,
                    std::cin,
                    config::environment(::environ),
                    [] { return Clock::now(); },
                    [](Duration duration) { std::this_thread::sleep_for(duration); },
                    ::isatty(STDERR_FILENO) == 1};
  return run(args, handlers, terminal);
}

void version(const Context& cli) {
  print(cli, R"({"version":")" RINGSIDE_VERSION R"("})", "",
        [] { return "ringside " RINGSIDE_VERSION "\n"; });
}

void import_state([[maybe_unused]] const Context& cli) {
#if RINGSIDE_DAPR
  dapr_commands::import_actors(cli);
#else
  throw Stop(
      usage,
      "this binary was built without Dapr, so it has no `state import`; use a build with RINGSIDE_DAPR");
#endif
}

run::Plan plan_instance(const run::PlanInput& input, const run::Ports& ports) {
  run::Plan planned = value_of(run::make_plan(input, ports));
#if RINGSIDE_DAPR
  dapr_commands::amend_plan(input, ports, planned);
#else
  if (!input.loaded.config.listen.dapr.empty())
    throw Stop(usage,
               "this binary was built without Dapr; leave out --dapr and listen.dapr, or use a build with "
               "RINGSIDE_DAPR");
#endif
  return planned;
}

}  // namespace ringside::cli
