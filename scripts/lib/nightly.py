"""Runs the tests that take too long for every change, the shortest first; together over six hours. Each part is a command
that can be run alone. Continues after a failure, and lists the failed parts at the end."""
import argparse
import os
import pathlib
import subprocess
import sys
import time
from dataclasses import dataclass, field

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
# The tests that take their store from tests/cluster/stores.py.
OF_STATE = """
    keys/test_state keys/test_state_faults keys/test_state_grpc keys/test_state_rolling keys/test_repeats keys/test_stored_responses keys/test_turns
    keys/test_shared_turns keys/test_response_fields keys/test_computed_times keys/test_transactions store/test_rows ownership/test_stay
    ownership/test_moves messages/test_alarms messages/test_sends messages/test_jobs messages/test_job_tools messages/test_causes streams/test_calls
    streams/test_faults streams/test_stores streams/test_moves sockets/test_sockets dapr/test_dapr dapr/test_faults
    items/test_semantics items/test_stores items/test_large_keys steps/test_steps enqueue/test_sql_function""".split()


@dataclass
class Part:
    what: str
    command: list
    environment: dict = field(default_factory=dict)


PARTS = {
    "uring": Part("the release build on io_uring: `scripts/test --all` runs its data plane on epoll", ["scripts/test", "--slow"]),
    "transfer": Part("bodies of 1 GiB through two hops, up and down, each with its checksum",
                     ["scripts/dev", "test", "tests/cluster/worker/test_long_bodies.py", "-sv"], {"RINGSIDE_TRANSFER_MIB": "1024"}),
    "connections": Part("100,000 requests to apps that close connections at any time, or send bodies after HEAD",
                        ["scripts/dev", "test", "tests/cluster/worker/test_app_connections.py", "-sv"], {"RINGSIDE_APP_REQUESTS": "100000"}),
    "idle": Part("what 10,000 idle connections cost", ["scripts/dev", "bench", "idle"]),
    "distinct-keys": Part("a million distinct keys without state: the daemon grows by less than 2 MiB",
                          ["scripts/dev", "test", "tests/cluster/keys/test_slow_keys.py", "-sv", "-k", "distinct"],
                          {"RINGSIDE_DISTINCT_KEYS": "1000000"}),
    "learned-keys": Part("100,000 learned keys are found after a join and a death, and cost at most 200 bytes each; the limit of 250,000",
                         ["scripts/dev", "test", "tests/cluster/ownership/test_learned_keys.py", "-sv", "-k", "Many"],
                         {"RINGSIDE_LEARNED_KEYS": "100000"}),
    "overload": Part("twice what an app can take, for 60 s", ["scripts/dev", "bench", "overload", "--seconds", "60"]),
    "deploys": Part("restarts and scaling with turns of 2 to 10 s, for each store: none fails, overlaps or runs twice",
                    ["scripts/dev", "bench", "deploys"]),
    "without-dapr": Part("a build without the adapter for Dapr passes all other tests", ["scripts/test", "--slow", "--without-dapr"],
                         {"RINGSIDE_BUILD": "build/without-dapr"}),
    "without-features": Part("with sockets, streams, steps, items and enqueue deleted one after another, the rest builds and passes its tests",
                             ["python3", "scripts/lib/delete_features.py"]),
    "package": Part("in a fresh Debian: the Debian package installed, upgraded and purged; the quick start from the wheel and from npm in 30 s",
                    ["scripts/dev", "package", "--try"]),
    "arm64": Part("the arm64 build under QEMU: the hash and wire vectors, its packages, and a cluster with an x86-64 member",
                  ["scripts/dev", "test", "arm64"]),
    "fresh-systems": Part("scripts/demo and scripts/test in a fresh Debian 12 and 13; the archive of the former on a bare Debian 13",
                          ["python3", "scripts/lib/fresh_systems.py"]),
    "frameworks": Part("every recipe of the guide, with real servers and clients, while hosts are drained, join and are killed",
                       ["scripts/dev", "interop", "frameworks"]),
    "scenarios": Part("long cuts, splits and pauses, 100 of them with PostgreSQL; half an hour with a fault every minute (RINGSIDE_SOAK_MINUTES)",
                      ["scripts/dev", "scenarios", "--long"]),
    "starts": Part("30 daemons started at once, 100 times", ["scripts/dev", "scenarios", "30_that_start"], {"RINGSIDE_STARTS": "100"}),
    "database-starts": Part("five members with only a database URL and a key start at once, 50 times, and again with new addresses",
                            ["scripts/dev", "test", "tests/scenarios/test_database.py", "-sv", "-k", "five"], {"RINGSIDE_STARTS": "50"}),
    "rolling": Part("twenty rounds of restarts, and of three members to six and back, under load",
                    ["scripts/dev", "test", "tests/cluster/app/test_rolling.py", "-sv"], {"RINGSIDE_ROLLING_ROUNDS": "20"}),
    "replace-members": Part("100 members, each replaced once by one of a new name and address, ten at a time, under load",
                            ["scripts/dev", "test", "tests/cluster/swim/test_replacement.py", "-sv", "-k", "replaced_once"],
                            {"RINGSIDE_MEMBERS": "100", "RINGSIDE_AT_ONCE": "10"}),
    "kubernetes": Part("20 rollouts, three more with long turns, crashes, a changed ConfigMap and a new key on a real node, under load",
                       ["scripts/dev", "test", "kubernetes"], {"RINGSIDE_KUBE_ROLLOUTS": "20"}),
    "state": Part("apps, ringsides or both killed 200 times for each store, while clients change states 2,000 times a second",
                  ["scripts/dev", "test", "tests/cluster/keys/test_state_faults.py", "-sv"],
                  {"RINGSIDE_STATE_ROUNDS": "200", "RINGSIDE_LOAD_RATE": "2000",
                   "RINGSIDE_STATE_FAULTS": "kill_app,kill_ringside,kill_both"}),
    "backups": Part("50 backups of a bank under load, copies that are killed at 20 points, and a copy of a million keys, with each store",
                    ["scripts/dev", "test", "tests/cluster/store/test_backup_faults.py", "tests/cluster/streams/test_backup_faults.py", "-sv"],
                    {"RINGSIDE_BACKUPS": "50", "RINGSIDE_BACKUP_KILLS": "20", "RINGSIDE_BACKUP_KEYS": "1000000"}),
    "state-stops": Part("the owner of changing states stopped for 3 s and woken, 200 times for each store",
                        ["scripts/dev", "test", "tests/cluster/keys/test_state_faults.py", "-sv"],
                        {"RINGSIDE_STATE_ROUNDS": "200", "RINGSIDE_STATE_FAULTS": "stop_ringside", "RINGSIDE_STATE_STOP": "3"}),
    "state-rolling": Part("500,000 changes of 100,000 states while hosts are restarted one by one",
                          ["scripts/dev", "test", "tests/cluster/keys/test_state_rolling.py", "-sv"],
                          {"RINGSIDE_STATE_KEYS": "100000", "RINGSIDE_STATE_REQUESTS": "500000", "RINGSIDE_LOAD_RATE": "1000"}),
    "alarms": Part("100,000 alarms that are due within a second while a host is killed",
                   ["scripts/dev", "test", "tests/cluster/messages/test_alarms.py", "-sv"], {"RINGSIDE_ALARMS": "100000"}),
    "store-lock": Part("a row of PostgreSQL locked for 60 s: 99.9 % of the other keys' changes succeed, on at most 5 connections a member",
                       ["scripts/dev", "test", "tests/cluster/store/test_load.py", "-sv", "-k", "locked"], {"RINGSIDE_LOCK_SECONDS": "60"}),
    "store-alarms": Part("20,000 alarms cost at most 1.5 rows read each, with 1, 3 and 9 members",
                         ["scripts/dev", "test", "tests/cluster/store/test_load.py", "-sv", "-k", "each_alarm"],
                         {"RINGSIDE_ALARM_ROWS": "20000", "RINGSIDE_ALARM_SECONDS": "20", "RINGSIDE_ALARM_MEMBERS": "1,3,9"}),
    "repeats": Part("a million requests, each sent one to three times while hosts and apps are killed, count once",
                    ["scripts/dev", "test", "tests/cluster/keys/test_repeats.py", "-sv"], {"RINGSIDE_REPEATS": "1000000"}),
    "transfers": Part("a million transfers by messages while apps and hosts are killed 200 times, for each store: each is credited once",
                      ["scripts/dev", "test", "tests/cluster/messages/test_transfers.py", "-sv"],
                      {"RINGSIDE_TRANSFERS": "1000000", "RINGSIDE_ACCOUNTS": "1000", "RINGSIDE_KILLS": "200"}),
    "shop": Part("the Django shop while apps and members are killed 200 times: each committed order ships once; the time from commit to handler",
                 ["scripts/dev", "test", "tests/interop/test_shop.py", "-sv"], {"RINGSIDE_SHOP_KILLS": "200"}),
    "poison": Part("10,000 good messages have one effect each, beside three that kill their app, or their app and ringside",
                   ["scripts/dev", "test", "tests/cluster/messages/test_poison.py", "-sv", "-k", "among_many"], {"RINGSIDE_GOOD_MESSAGES": "10000"}),
    "dead-messages": Part("100,000 dead messages, for each store: the gauges, and one command that retries those of a path",
                          ["scripts/dev", "test", "tests/cluster/messages/test_dead_messages.py", "-sv"], {"RINGSIDE_DEAD_MESSAGES": "100000"}),
    "backlog": Part("one key drains a million jobs in order through a rolling restart, within state.memory and while serving requests",
                    ["scripts/dev", "bench", "backlog"]),
    "cancels": Part("how soon a cancellation at each member closes the app's connection",
                    ["scripts/dev", "test", "tests/cluster/messages/test_job_stops.py", "-sv", "-k", "any_member"], {"RINGSIDE_CANCELS": "200"}),
    "retention": Part("a stream that keeps 1 MiB takes 1 GB of appends while readers follow, for each store",
                      ["scripts/dev", "test", "tests/cluster/streams/test_reads.py", "-sv", "-k", "bounds"], {"RINGSIDE_RETAINED_MB": "1000"}),
    "stream-clients": Part("real clients follow a stream of 10,000 messages while its owner is killed 20 times, for each store",
                           ["scripts/dev", "test", "tests/interop/test_stream_clients.py", "-sv"], {"RINGSIDE_STREAM_KILLS": "20"}),
    "citus": Part("the tests of Citus, and those of keyed state with Citus as their store; skipped without RINGSIDE_CITUS",
                  ["scripts/dev", "test", "tests/cluster/store/test_citus.py", "tests/cluster/streams/test_citus.py", "-v",
                   *(f"tests/cluster/{name}.py" for name in OF_STATE),
                   *(f"tests/cluster/messages/test_backlogs.py::{name}" for name in ("Backlogs", "Restarts"))],
                  {"RINGSIDE_TEST_STORE": "citus"}),
    "dapr": Part("hosts of Dapr actors killed 200 times under load",
                 ["scripts/dev", "test", "tests/cluster/dapr/test_dapr.py", "-sv"], {"RINGSIDE_DAPR_KILLS": "200"}),
    "dapr-sdks": Part("an actor written with each of Dapr's SDKs, unchanged on ringside",
                      ["scripts/dev", "test", "tests/interop/test_dapr_apps.py", "-sv"], {"RINGSIDE_DAPR_SDKS": "all"}),
    "model-servers": Part("ten conversations of OpenAI's client on three llama-server: a key from the body finds the cache",
                          ["scripts/dev", "test", "tests/interop/long_llama.py", "-sv"]),
    "presence": Part("the example of players that are online: 40,000 of them for ten minutes, with restarts and a kill",
                     ["scripts/dev", "test", "tests/cluster/keys/test_examples.py", "-sv"],
                     {"EXAMPLES_PLAYERS": "40000", "EXAMPLES_RATE": "2000", "EXAMPLES_MINUTES": "10", "EXAMPLES_OFFLINE": "30"}),
    "power-cuts": Part("200 power cuts while states change",
                       ["scripts/dev", "test", "tests/cluster/store/test_power.py", "-sv"], {"RINGSIDE_POWER_CUTS": "200"}),
    "linearizable": Part("the history of states, checked by porcupine, while hosts are killed, stopped and restarted 50 times",
                         ["scripts/dev", "test", "tests/interop/test_linearizable.py", "-sv"], {"RINGSIDE_STATE_ROUNDS": "50"}),
    "nemesis-sync": Part("200 faults of members, PgBouncer and PostgreSQL with a synchronous standby: nothing confirmed is lost",
                         ["scripts/dev", "nemesis", "sync", "--faults", "200"]),
    "nemesis-async": Part("the same with an asynchronous standby that lags: members report each loss",
                          ["scripts/dev", "nemesis", "async", "--faults", "200"]),
    "nemesis-patroni": Part("200 faults of members, etcd and Patroni in synchronous mode: nothing confirmed is lost",
                            ["scripts/dev", "nemesis", "patroni", "--faults", "200"]),
    "seeds": Part("5,000 simulated clusters with faults, of seeds that no other night had", ["scripts/dev", "seeds", "5000"]),
    "simulator": Part("whole daemons in virtual time for an hour, with seeds that no other night had",
                      ["scripts/dev", "simulator", "--seed", str(int(time.time())), "--seconds", "3600"]),
    "simulator-outboxes": Part("the same for half an hour, with long outboxes and shared commits in every seed",
                               ["scripts/dev", "simulator", "--outboxes", "--seed", str(int(time.time())), "--seconds", "1800"]),
    "budgets": Part("1,000 simulated members: how soon they agree, and what gossip costs, also while they come and go",
                    ["scripts/dev", "budgets", "--nightly"]),
    "mutations": Part("whether the simulator finds the faults planted in the core", ["scripts/dev", "sim", "--mutations"]),
    "request-mutations": Part("whether the unit tests find the faults planted in the life of a request",
                              ["scripts/dev", "sim", "--mutations", "--request"]),
    "enqueue-mutations": Part("whether the unit tests find the faults planted in the import of jobs from SQL",
                              ["scripts/dev", "sim", "--mutations", "--enqueue"]),
    "simulator-planted": Part("whether the simulator of whole daemons finds the faults planted in them", ["tests/simulator/planted.py"]),
    "loss": Part("1,000 simulated hours of loss without a false alarm", ["scripts/dev", "sim", "--lossy-hours", "1000"]),
    "suite": Part("all groups, slow variants and runs under sanitizers, of which CI runs a part", ["scripts/test", "--nightly"]),
    "monkey": Part("random clients, apps and faults for an hour", ["scripts/dev", "monkey", "3600"]),
    "monkey-asan": Part("the same under AddressSanitizer; the part `suite` builds it", ["tests/monkey/monkey.py", "3600", "2"],
                        {"RINGSIDE_BINARY": "build/asan/ringside"}),
    "planted": Part("whether the random tester finds the faults planted in the daemon", ["tests/monkey/planted.py"]),
    "fuzz": Part("every fuzz target for an hour", ["scripts/dev", "fuzz", "--seconds", "3600"]),
}


def run(name):
    part = PARTS[name]
    settings = [f"{variable}={value}" for variable, value in part.environment.items()]
    print(f"\n== {name}: {part.what}\n   {' '.join(settings + part.command)}", flush=True)
    started = time.monotonic()
    code = subprocess.run(part.command, cwd=ROOT, env={**os.environ, **part.environment}, stdin=subprocess.DEVNULL,
                          check=False).returncode
    print(f"   {'passed' if code == 0 else f'FAILED (exit code {code})'} in {time.monotonic() - started:.0f} s", flush=True)
    return code == 0


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev nightly", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter,
                                     epilog="\n".join(f"  {name:<19}{part.what}" for name, part in PARTS.items()))
    parser.add_argument("parts", nargs="*", metavar="part", help="only these, in this order (all)")
    chosen = parser.parse_args().parts or list(PARTS)
    if unknown := [name for name in chosen if name not in PARTS]:
        parser.error(f"unknown part '{unknown[0]}' ({', '.join(PARTS)})")
    failed = [name for name in chosen if not run(name)]
    print(f"\n{len(chosen) - len(failed)} passed, {len(failed)} failed{': ' if failed else ''}{', '.join(failed)}")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
