#!/usr/bin/env python3
"""The benchmark of messages: `scripts/dev bench messages`.

A transfer is a turn that debits an account and sends a message, and the turn that credits another (transfers.go, transfers.js). Each
ringside has one worker, the file store, and default settings otherwise. Ratios are those of the medians. A missed target does not fail
the benchmark; a failed request or a wrong account does.

  latency           one transfer at a time: from the sender's commit to the receiver's app at another member. The time begins when
                    the sender's app writes its response, which precedes the commit, so it is an upper bound
  rates             transfers a second, until all are credited and no message is left; beside POST requests that change the state
                    of the same app, in Go and in Node.js
  effects           the app in Node.js at one member: a message as an effect, beside one by the API. With the daemon's processor time
  restate           the app in Node.js, beside the same with one-way calls between virtual objects on one server of Restate
  waiting           messages that are due next week: the memory and the reads of a member, beside an empty store
  waiting-postgres  the same with PostgreSQL, which counts the rows that it reads
  burst             messages that are due within one second, at three members with an app in C++ each; beside as many alarms
"""
import argparse
import contextlib
import functools
import itertools
import json
import os
import pathlib
import re
import shutil
import sqlite3
import statistics
import sys
import tempfile
import time
import unittest

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
sys.path[:0] = [str(ROOT / "scripts" / "lib")]
sys.path += [str(ROOT / "tests" / name) for name in ("interop", "support")]
import bank_hosts  # noqa: E402
import measure  # noqa: E402
import peers  # noqa: E402
from cluster import Cluster, fetch  # noqa: E402
from due_alarms import FIRST_VERSION, slice_of, write_alarms  # noqa: E402
from keys import alarm_app  # noqa: E402
from overload import metrics  # noqa: E402
from postgres import Postgres  # noqa: E402
from processes import Process, accepts, cpu_seconds, free_port, wait_until  # noqa: E402
from proxies import KEYS, Scenario  # noqa: E402
from state import verdict  # noqa: E402
from writes import anonymous_bytes  # noqa: E402

CLIENTS = 64
MOST_MS, LEAST_OF_POSTS, LEAST_OF_RESTATE = 3, 0.35, 5
LEAST_OF_API, MOST_TIME_OF_API = 1.5, 0.85
WAITING_OF_KEY = 10
WEEK_MS = 7 * 24 * 3600 * 1000

runs = itertools.count()  # each run of the clients has accounts of its own


def new_folder(ends):
    return pathlib.Path(ends.enter_context(tempfile.TemporaryDirectory(prefix="ringside-bench-")))


def new_cluster(ends, binary):
    return ends.enter_context(Cluster(binary, new_folder(ends)))


def flags_of(cluster, store=None):
    return ["--workers", "1", "--state-store", store or f"file:{cluster.folder}/state.db"]


def start_bank(ends, options, members, app, *flags):
    cluster = new_cluster(ends, options.binary)
    bank_hosts.start(cluster, [f"m{number}" for number in range(members)], app, [*flags_of(cluster), *flags])
    return cluster


def in_turn(ways, options):
    """{name: [a result for each round]}. `ways` has a function for each name, which measures one round."""
    results = {name: [] for name in ways}
    for number in range(options.rounds):
        for name, one_round in ways.items():
            print(f"round {number + 1} of {options.rounds}: {name}", file=sys.stderr, flush=True)
            results[name].append(one_round())
    return results


def rate_table(title, base, targets, results, _):
    """`targets`: the least ratio to the row `base`, by name."""
    print(f"\n{title:<46}{'a second':>10} {'':<21}{'ratio':>7}   target")
    for name, rounds in results.items():
        rate = measure.median(rounds, "rps")
        ratio = round(rate / measure.median(results[base], "rps"), 2)
        target = verdict(ratio, targets[name]) if name in targets else ""
        print(f"{name:<46}{rate:>10,.0f} {measure.spread(rounds):<21}{ratio:>7.2f}   {target}".rstrip())


# --- transfers

def latency(ends, options):
    cluster = start_bank(ends, options, 2, [options.program])
    a, b = cluster.hosts
    sender, receiver = (next(key for key in KEYS if a.owner(key) == host.name) for host in cluster.hosts)

    def one_round(path):
        for seconds in (options.warmup, options.seconds):
            result = measure.measure(Scenario(path, a.api_port, [], cluster.processes()),
                                     [options.program, "latency", path, seconds, a.api_port, sender, receiver, b.app_port])
        return result

    ways = {"POST, from a client of the first member": lambda: one_round("/deposit"),
            "message, from the sender's response": lambda: one_round("/transfer")}
    measure.report(in_turn(ways, options), options, latency_table)


def latency_table(results, _):
    base, ours = results.values()
    print(f"\n{'to the app of a second member':<46}{'p50 ms':>10} {'':<21}{'p99 ms':>7}{'p50 x POST':>12}   target")
    for name, rounds in results.items():
        medians = [each["p50_ms"] for each in rounds]
        p50 = statistics.median(medians)
        print(f"{name:<46}{p50:>10.2f} {f'[{min(medians):.2f} .. {max(medians):.2f}]':<21}{measure.median(rounds, 'p99_ms'):>7.2f}"
              f"{p50 / measure.median(base, 'p50_ms'):>12.2f}   {verdict(p50, MOST_MS, float.__le__) if rounds is ours else ''}".rstrip())
    print("   the sender's response precedes its commit, so the time from the commit is shorter")


def load(options, processes, *arguments):
    """One round, after a warm-up. `arguments`: more flags of the clients, and the ports."""
    for seconds in filter(None, (options.warmup, options.seconds)):
        result = measure.measure(Scenario("transfers", 0, [], processes), [
            options.program, "load", f"-seconds={seconds}", f"-accounts={options.accounts}", f"-clients={CLIENTS}",
            f"-prefix=run{next(runs)}-", *arguments])
        if result["errors"]:
            sys.exit(f"bench: the accounts are wrong:\n{result['faults']}")
    return result


def load_of(cluster, options, *flags):
    return functools.partial(load, options, cluster.processes(), *flags, *(host.api_port for host in cluster.hosts))


def rates(_, options):
    for language, app in (("Go", [options.program]), ("Node.js", bank_hosts.IN_NODE)):
        with contextlib.ExitStack() as ends:
            cluster = start_bank(ends, options, options.members, app)
            results = in_turn({"POST with state": load_of(cluster, options, "-deposits"), "transfers": load_of(cluster, options)}, options)
        measure.report(results, options, functools.partial(rate_table, f"{language}, members: {options.members}, {CLIENTS} clients",
                                                           "POST with state", {"transfers": LEAST_OF_POSTS}))


def effects(ends, options):
    def way(*flags):
        [host] = start_bank(ends, options, 1, [*bank_hosts.IN_NODE, *flags]).hosts
        return functools.partial(load, options, [host.daemon], host.api_port)

    measure.report(in_turn({"by the API": way("--api"), "by an effect": way()}, options), options, effects_table)


def effects_table(results, options):
    rate_table(f"transfers in Node.js, {CLIENTS} clients", "by the API", {"by an effect": LEAST_OF_API}, results, options)
    by_api, by_effect = (measure.median(rounds, "cpu_us") for rounds in results.values())
    print(f"processor time of ringside for one: {by_effect:.0f} µs against {by_api:.0f} µs, ratio {by_effect / by_api:.2f}   "
          f"{verdict(by_effect / by_api, MOST_TIME_OF_API, float.__le__)}")


def start_restate(ends, options):
    """Returns a function that measures one round. Restate has its defaults, except for addresses and telemetry. Its SDK
    would log each call, which our app does not."""
    try:
        modules = peers.need("bench/restate") / "node_modules"
    except unittest.SkipTest as missing:
        sys.exit(f"bench: {missing}")
    folder, (ingress, admin, fabric, app_port, count_port) = new_folder(ends), (free_port() for _ in range(5))
    settings = {"RESTATE_DISABLE_TELEMETRY": "true", "RESTATE_BIND_ADDRESS": f"127.0.0.1:{fabric}", "RESTATE_ADVERTISED_HOST": "127.0.0.1",
                "RESTATE_INGRESS__BIND_ADDRESS": f"127.0.0.1:{ingress}", "RESTATE_ADMIN__BIND_ADDRESS": f"127.0.0.1:{admin}"}
    of_app, processes = {"NODE_PATH": str(modules), "RESTATE_LOGGING": "WARN"}, []
    for name, command, environment in (("restate", modules.glob("@restatedev/restate-server-*/bin/restate-server"), settings),
                                       ("app", [*bank_hosts.IN_NODE, "restate", app_port, count_port], of_app)):
        processes.append(Process(name, command, folder / f"{name}.log", env={"PATH": os.environ["PATH"], **environment}, cwd=folder))
        ends.callback(processes[-1].stop)

    def post(port, path, body):
        return fetch(port, path, "POST", {"Content-Type": "application/json"}, json.dumps(body), timeout=60).status in (200, 201)

    wait_until(lambda: all(map(accepts, (ingress, admin, app_port))), 60, "Restate and its app listen", processes)
    wait_until(lambda: post(admin, "/deployments", {"uri": f"http://127.0.0.1:{app_port}"}), 60, "Restate knows the app", processes, 0.2)
    wait_until(lambda: all(post(ingress, f"/account/{key}/show", {}) for key in KEYS[:200]), 60, "all partitions answer", processes, 0.2)
    return functools.partial(load, options, processes, f"-restate={count_port}", ingress)


def restate(ends, options):
    """Restate syncs its log before it answers. ringside does that only with state.fsync 0s, so that is a row too."""
    ways = {"Restate, one server": start_restate(ends, options),
            "ringside, one member": load_of(start_bank(ends, options, 1, bank_hosts.IN_NODE), options),
            "ringside, one member, state.fsync 0s": load_of(start_bank(ends, options, 1, bank_hosts.IN_NODE, "--state-fsync", "0s"), options),
            "ringside, three members": load_of(start_bank(ends, options, 3, bank_hosts.IN_NODE), options)}
    measure.report(in_turn(ways, options), options, functools.partial(
        rate_table, f"transfers in Node.js, {CLIENTS} clients", "Restate, one server", {"ringside, one member": LEAST_OF_RESTATE}))


# --- messages that are written straight into a store: requests would take much longer

def senders(count):
    """Rows of the table `senders`. The keys ascend, so that each index only grows at its end."""
    return [(number, key := f"key-{number:08}", slice_of(key)) for number in range(count)]


def inserts(each, due, receiver, in_postgres=False):
    """The statements that give each of `senders` this many messages. `due` and `receiver` are expressions of SQL.
    daemon/messages/tables.cpp describes the columns, and daemon/messages/model/outbox.hpp the id."""
    numbers = ", ".join(f"({number})" for number in range(1, each + 1))
    fields = ((due, 12), ("slice", 4), ("n", 8), ("column1", 8))
    digits = " || ".join(f"lpad(to_hex({value}), {width}, '0')" if in_postgres else f"printf('%0{width}x', {value})"
                         for value, width in fields)
    request = "CAST('s\n/due\n\n\n' AS " + ("bytea)" if in_postgres else "BLOB)")
    return [f"""INSERT INTO ringside_state (key, version, was, type, expires, changed, slice, next_message)
                SELECT key, {FIRST_VERSION}, 0, '', 0, 0, slice, {due} FROM senders""",
            f"""INSERT INTO ringside_messages (key, slice, number, id, name, receiver, request, due, every, failures, failing_since, cause, queue)
                SELECT key, slice, column1, {digits}, '', {receiver}, {request}, {due}, 0, 0, 0, '', 'due'
                FROM senders CROSS JOIN (VALUES {numbers}) AS numbers"""]


def write_to_file(file, rows, statements, *pragmas):
    with contextlib.closing(sqlite3.connect(file, timeout=20)) as store, store:
        for statement in (*pragmas, "CREATE TEMPORARY TABLE senders (n, key, slice)"):
            store.execute(statement)
        store.executemany("INSERT INTO senders VALUES (?, ?, ?)", rows)
        for statement in statements:
            store.execute(statement)


def write_waiting(cluster, server, rows):
    statements = inserts(WAITING_OF_KEY, f"{int(time.time() * 1000) + WEEK_MS} + n", "'other-' || key", in_postgres=bool(server))
    if not server:
        write_to_file(cluster.folder / "state.db", rows, statements, "PRAGMA journal_mode=OFF", "PRAGMA synchronous=OFF")
        return
    (file := cluster.folder / "senders").write_text("".join(f"{n}\t{key}\t{part}\n" for n, key, part in rows), encoding="ascii")
    for statement in ("CREATE UNLOGGED TABLE senders (n bigint, key text, slice bigint)", f"\\copy senders FROM '{file}'", *statements,
                      "DROP TABLE senders", "ANALYZE"):
        server.sql(statement)


def rows_read(server):
    """Rows of tables and entries of indexes. A session reports its counts when it ends."""
    wait_until(lambda: server.sql("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'ringside'") == "0", 60,
               "the member's sessions have ended")
    return int(server.sql("""SELECT (SELECT sum(seq_tup_read) FROM pg_stat_user_tables WHERE relname !~ '_(store|members)$') +
                                    (SELECT sum(idx_tup_read) FROM pg_stat_user_indexes WHERE relname !~ '_(store|members)$')"""))


def watch_member(options, keys, in_postgres):
    """What a member has used from its start until --watch has passed. Its first start only creates the tables."""
    with contextlib.ExitStack() as ends:
        server = ends.enter_context(Postgres(fsync=False)) if in_postgres else None
        cluster, rows = new_cluster(ends, options.binary), senders(keys)
        host = cluster.add("a", app_command=alarm_app(options.build), flags=flags_of(cluster, server and server.store()))
        cluster.start()
        host.kill()
        write_waiting(cluster, server, rows)
        before = server and rows_read(server)
        cluster.start()
        time.sleep(options.watch)
        pid, counts = host.daemon.pid, metrics(host)
        result = {"anonymous KiB": anonymous_bytes(pid) // 1024, "keys in memory": counts["ringside_state_keys"],
                  "keys read": counts["ringside_state_reads_total"], "CPU ms": 1000 * cpu_seconds(pid)}
        if server:
            host.kill()
            result["rows read"] = rows_read(server) - before
            cluster.start()
        else:  # SQLite counts no rows, but it gets each page by a system call
            result["KiB read"] = int(re.search(r"rchar: (\d+)", pathlib.Path(f"/proc/{pid}/io").read_text(encoding="ascii"))[1]) // 1024
        if rows and len(listed := host.get(f"/v1/messages?key={rows[-1][1]}").json()["messages"]) != WAITING_OF_KEY:
            sys.exit(f"bench: the member does not see the messages that were written: it lists {listed}")
        host.kill()
        if rows and server and rows_read(server) < before + result["rows read"] + WAITING_OF_KEY:
            sys.exit("bench: PostgreSQL has not counted the rows of that listing: these figures mean nothing")
        return result | {"errors": 0}


def waiting(_, options, in_postgres=False):
    keys = max(options.waiting // WAITING_OF_KEY, 1)
    ways = {"empty store": 0, f"{keys * WAITING_OF_KEY:,} messages of {keys:,} keys": keys}
    results = {name: [watch_member(options, count, in_postgres)] for name, count in ways.items()}
    measure.report(results, options, functools.partial(waiting_table, "PostgreSQL" if in_postgres else "file"))


def waiting_table(store, results, options):
    columns = [name for name in results["empty store"][0] if name != "errors"]
    print(f"\n{f'{store}, the first {options.watch:g} s of a member':<46}" + "".join(f"{name:>16}" for name in columns))
    for name, (result,) in results.items():
        print(f"{name:<46}" + "".join(f"{result[column]:>16,.0f}" for column in columns))


def one_burst(options, binary, rows, receiver=None):
    """Deliveries a second, from the time at which the first is due until the store has none left. No `receiver`: alarms. Each burst
    has a new store, so that none pays for the receipts of another."""
    with contextlib.ExitStack() as ends:
        cluster = new_cluster(ends, binary)
        for name in "abc":
            cluster.add(name, app_command=alarm_app(options.build), flags=flags_of(cluster))
        cluster.start()
        cluster.wait_agreed()
        file, column = cluster.folder / "state.db", "next_message" if receiver else "alarm"
        if receiver:
            first = time.time() + options.lead
            write_to_file(file, rows, inserts(1, f"{int(first * 1000)} + n * 1000 / {len(rows)}", receiver))
        else:
            first = write_alarms(file, [key for _, key, _ in rows], options.lead)
        with contextlib.closing(sqlite3.connect(f"file:{file}?mode=ro", uri=True)) as store:
            wait_until(lambda: not store.execute(f"SELECT 1 FROM ringside_state WHERE {column} > 0 LIMIT 1").fetchall(),
                       120 + options.lead, "all are delivered", cluster.processes())
        rate = len(rows) / (time.time() - first)
        if receiver:
            wait_until(lambda: sum(metrics(host)['ringside_messages_total{result="delivered"}'] for host in cluster.hosts) >= len(rows),
                       10, "the members count each message as delivered", cluster.processes())
        return {"rps": rate, "errors": 0}


def burst(_, options):
    rows, own = senders(options.due), "messages of each key to itself"
    ways = {f"alarms of {options.against.name}": lambda: one_burst(options, options.against.resolve(), rows)} if options.against else {}
    ways |= {"alarms": lambda: one_burst(options, options.binary, rows),
             own: lambda: one_burst(options, options.binary, rows, "key"),
             "messages to other keys": lambda: one_burst(options, options.binary, rows, "'other-' || key")}
    base, *others = ways
    measure.report(in_turn(ways, options), options, functools.partial(
        rate_table, f"{options.due:,} due within a second, three members", base, dict.fromkeys(others, 1)))


PARTS = {"latency": latency, "rates": rates, "effects": effects, "restate": restate, "waiting": waiting,
         "waiting-postgres": functools.partial(waiting, in_postgres=True), "burst": burst}
PROGRAMS = {"latency": ["go"], "rates": ["go", "node"], "effects": ["go", "node"], "restate": ["go", "node", "npm"]}


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev bench messages", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    measure.add_options(parser, ",".join(PARTS))
    parser.add_argument("--binary", type=pathlib.Path, help="another ringside than that of --build")
    parser.add_argument("--members", type=int, default=3, help="rates: the number of members (default %(default)s)")
    parser.add_argument("--accounts", type=int, default=1000, help="rates, restate: the number of accounts (default 1,000)")
    parser.add_argument("--waiting", type=int, default=10_000_000, help="waiting: the number of messages (default 10,000,000)")
    parser.add_argument("--watch", type=float, default=10, help="waiting: seconds for which the member runs (default %(default)s)")
    parser.add_argument("--due", type=int, default=100_000, help="burst: the number of messages (default 100,000)")
    parser.add_argument("--lead", type=float, default=5, help="burst: seconds until the first is due. Members read 2 s ahead, so "
                        "writing them should end before that (default %(default)s)")
    parser.add_argument("--against", type=pathlib.Path, help="burst: compare with the alarms of this ringside")
    parser.set_defaults(seconds=3, warmup=1)
    options, parts = measure.parse_parts(parser, PARTS, "members", "accounts", "waiting", "watch", "due", "lead")
    options.binary = (options.binary or options.build / "ringside").resolve()
    programs = {program for part in parts for program in PROGRAMS.get(part, [])}
    if missing := sorted(program for program in programs if not shutil.which(program)):
        sys.exit(f"bench: not installed, or not on the PATH: {', '.join(missing)}; run `scripts/bootstrap bench`")
    if not options.json:
        print(f"{options.rounds} interleaved rounds of {options.seconds:g} s; medians, spread of the rounds in brackets")
    with tempfile.TemporaryDirectory(prefix="ringside-bench-") as folder:
        options.program = bank_hosts.build(folder) if "go" in programs else None
        for name in parts:
            with contextlib.ExitStack() as ends:
                PARTS[name](ends, options)


if __name__ == "__main__":
    main()
