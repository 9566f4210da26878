#!/usr/bin/env python3
"""The benchmark of writes: `scripts/dev bench writes`.

A stateful service mostly receives POST requests. They take two hops here: an entry without an app, then the owner of all keys, then its
app, which counts them. Each ringside has one worker and default settings otherwise. Ratios are those of the medians. A missed target
does not fail the benchmark; a failed request does. --warmup is a pause before each run of wrk.

  rates    an app in Go, the file store, 64 clients of wrk, 10,000 keys or one; beside two HAProxies in a row
  apps     the same with Node.js and with uvicorn: POST requests as a share of GET requests
  latency  PostgreSQL is 20 ms away, one client, one key in memory: the time of a POST, in round trips to the store
  memory   what a key in memory costs beside its value, and the size of the idle daemon
"""
import argparse
import contextlib
import functools
import http.client
import math
import pathlib
import re
import shutil
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
import unittest
import uuid
from dataclasses import dataclass

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
sys.path[:0] = [str(ROOT / "scripts" / "lib")]
sys.path += [str(ROOT / "tests" / name) for name in ("interop", "scenarios", "support")]
import measure  # noqa: E402
import peers  # noqa: E402
import postgres  # noqa: E402
from cluster import fetch  # noqa: E402
from due_alarms import FIRST_VERSION, slice_of  # noqa: E402
from overload import metrics  # noqa: E402
from processes import anonymous_bytes, free_port, resident_bytes  # noqa: E402
from proxies import Bench, Scenario  # noqa: E402
from relay import Relay, Weather  # noqa: E402
from state import verdict  # noqa: E402

CLIENTS, KEYS = 64, 10_000
ROUND_TRIP = "round trip (SELECT 1)"
MOST_ROUND_TRIPS = 1.2
MOST_BYTES_BESIDE_VALUE = 300
KEYS_AT_ONCE = 100_000  # for one start of bench_load, which prepares a request for each


@dataclass
class Row:
    way: str  # direct, haproxy, plain (ringsides without a store) or state
    method: str
    base: str  # the row that it is compared with
    target: float = 0  # the least ratio to that row
    path: str = "/"
    keys: int = KEYS
    idempotency_key: bool = False


HAPROXY, SLOW_HAPROXY = "HAProxy POST", "HAProxy slow GET, one key"
RATES = {
    "direct POST": Row("direct", "POST", HAPROXY),
    HAPROXY: Row("haproxy", "POST", HAPROXY),
    "POST": Row("plain", "POST", HAPROXY, 1.7),
    "GET": Row("plain", "GET", HAPROXY, 1.87),
    "POST with state": Row("state", "POST", HAPROXY, 1.4),
    "POST with state and Idempotency-Key": Row("state", "POST", HAPROXY, 1.1, idempotency_key=True),
    "POST with state, one key": Row("state", "POST", HAPROXY, 0.6, keys=1),
    SLOW_HAPROXY: Row("haproxy", "GET", SLOW_HAPROXY, path="/slow", keys=1),
    "slow GET with state, one key": Row("state", "GET", SLOW_HAPROXY, 0.9, path="/slow", keys=1),
}
APPS = {
    "GET": Row("plain", "GET", "GET"),
    "POST": Row("plain", "POST", "GET", 0.9),
    "POST with state": Row("state", "POST", "GET", 0.9),
}


class WritesBench(Bench):
    """One app, and the ways to it. `app` is its command without the port."""

    def __init__(self, build, folder, app):
        super().__init__(build, folder)
        self.app_command, self.app_port = app, free_port()

    def __enter__(self):
        self.spawn("app", [*self.app_command, self.app_port], self.app_port)
        return self

    def direct(self):
        return Scenario("direct", self.app_port, [])

    def haproxy(self):
        """Each has two servers at one address, so that it hashes the key as it would in a cluster."""
        owner, entry = free_port(), free_port()
        daemons = [self.start_haproxy(name, port, [("a", target), ("b", target)])
                   for name, port, target in (("owner", owner, self.app_port), ("entry", entry, owner))]
        return Scenario("haproxy", entry, [], daemons)

    def plain(self):
        return self.two_hops("plain")

    def state(self, store=None):
        way = self.two_hops("state", "--state-store", store or f"file:{self.folder}/state.db")
        counts = [fetch(way.port, "/", "POST", {"Ringside-Key": "k0"}).body for _ in range(2)]
        if counts != [b"1", b"2"]:
            sys.exit(f"bench: the app does not count in its state: it answered {counts}")
        return way

    def two_hops(self, name, *flags):
        cluster = self.other_cluster(name)
        self.add_owner(cluster, *flags)
        entry = cluster.add("entry", flags=["--workers", "1", *flags])
        cluster.start()
        for host in cluster.hosts:
            host.version_of_ring(1)
        return Scenario(name, entry.api_port, [], cluster.processes())

    def add_owner(self, cluster, *flags):
        """The app is named by a flag, because app_address would change the settings of the health check."""
        return cluster.add("owner", flags=["--workers", "1", "--app-port", self.app_port, *flags])


@contextlib.contextmanager
def bench_of(app, options):
    """`app` gets the folder, and returns the app's command."""
    with tempfile.TemporaryDirectory(prefix="ringside-bench-") as folder, WritesBench(options.build, folder, app(folder)) as bench:
        yield bench


def go_app(folder):
    program = pathlib.Path(folder) / "counter_app"
    subprocess.run(["go", "build", "-o", program, HERE / "counter_app.go"], check=True)
    return [program]


def node_app(_):
    return ["node", HERE / "counter_app.js"]


def uvicorn_app(_):
    try:
        packages = peers.need("frameworks/counter")
    except unittest.SkipTest as missing:
        sys.exit(f"bench: uvicorn is fetched by pip, which `scripts/bootstrap bench` installs: {missing}")
    return ["env", f"PYTHONPATH={packages}", sys.executable, HERE / "counter_app.py", "uvicorn", "header", "app"]


def load_command(rows, options, scenario):
    row = rows[scenario.name]
    return [sys.executable, HERE / "wrk_load.py", scenario.port, CLIENTS, row.method, row.path, row.keys, options.warmup,
            options.seconds, *(["--idempotency-key"] if row.idempotency_key else [])]


def compare(title, app, rows, reference, options):
    with bench_of(app, options) as bench:
        ways = {name: bench.scenarios(row.way) for name, row in rows.items()}
        scenarios = [Scenario(name, way.port, [], way.daemons) for name, way in ways.items()]
        results = measure.rounds(scenarios, functools.partial(load_command, rows, options), options.rounds)
    measure.report(results, options, lambda *_: rate_table(title, rows, reference, results))


def rate_table(title, rows, reference, results):
    print(f"\n{f'{title}, {CLIENTS} clients':<38}{'requests/s':>11} {'':<21}{'CPU us':>8}{'failed':>8}{f'x {reference}':>11}   target")
    for name, rounds in results.items():
        row, rate, cpu = rows[name], measure.median(rounds, "rps"), measure.median(rounds, "cpu_us")
        ratio = round(rate / (measure.median(results[row.base], "rps") or math.nan), 2)
        print(f"{name:<38}{rate:>11,.0f} {measure.spread(rounds):<21}{f'{cpu:.1f}' if cpu else '-':>8}"
              f"{sum(r['errors'] for r in rounds):>8}{ratio:>11.2f}   {verdict(ratio, row.target) if row.target else ''}".rstrip())


def rates(options):
    compare("Go", go_app, RATES, "HAProxy", options)


def apps(options):
    compare("Node.js", node_app, APPS, "GET", options)
    compare("uvicorn", uvicorn_app, APPS, "GET", options)


def time_selects(store, seconds, delay):
    """The round trip as a client of PostgreSQL sees it: the relay adds a little to the delay that it was given."""
    count = math.ceil(1000 * seconds / delay)
    done = subprocess.run([postgres.programs() / "psql", "--no-psqlrc", store], input="\\timing\n" + "SELECT 1;\n" * count,
                          stdout=subprocess.PIPE, text=True, env={"LC_ALL": "C"}, check=True)
    return {"p50_ms": statistics.median(float(ms) for ms in re.findall(r"Time: ([\d.]+) ms", done.stdout)), "errors": 0}


def time_posts(port, options, idempotency_key):
    times, errors, end = [], 0, time.monotonic() + options.seconds
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        while (began := time.monotonic()) < end:
            headers = {"Ringside-Key": "k0", **({"Idempotency-Key": str(uuid.uuid4())} if idempotency_key else {})}
            connection.request("POST", "/", b"{}", headers)
            response = connection.getresponse()
            response.read()
            times.append(1000 * (time.monotonic() - began))
            errors += response.status != 200
    return {"p50_ms": statistics.median(times), "errors": errors}


def latency(options):
    with postgres.Postgres() as server, Relay() as relay, bench_of(go_app, options) as bench:
        store = server.store(port=relay.add("postgres", "127.0.0.1", server.port).rpartition(":")[2])
        port = bench.state(store).port
        # The delay begins now, because a start takes many round trips. "?" stands for all clients that the relay does not know.
        relay.set_both(["?"], ["postgres"], Weather(delay=options.delay / 2 / 1000))
        ways = {ROUND_TRIP: lambda: time_selects(store, options.seconds, options.delay),
                "POST with state": lambda: time_posts(port, options, idempotency_key=False),
                "POST with state and Idempotency-Key": lambda: time_posts(port, options, idempotency_key=True)}
        results = {name: [] for name in ways}
        for number in range(options.rounds):
            print(f"round {number + 1} of {options.rounds}: latency", file=sys.stderr, flush=True)
            for name, one_round in ways.items():
                results[name].append(one_round())
    measure.report(results, options, latency_table)


def latency_table(results, options):
    print(f"\n{f'PostgreSQL {options.delay:g} ms away, one client':<38}{'p50 ms':>11} {'':<21}{'failed':>8}{'round trips':>19}   target")
    for name, rounds in results.items():
        medians = [each["p50_ms"] for each in rounds]
        trips = round(statistics.median(medians) / measure.median(results[ROUND_TRIP], "p50_ms"), 2)
        target = "" if name == ROUND_TRIP else verdict(trips, MOST_ROUND_TRIPS, float.__le__)
        print(f"{name:<38}{statistics.median(medians):>11.2f} {f'[{min(medians):.2f} .. {max(medians):.2f}]':<21}"
              f"{sum(r['errors'] for r in rounds):>8}{trips:>19.2f}   {target}".rstrip())


def write_values(file, keys, size):
    """Straight into the file: requests would take much longer."""
    value = b"x" * size
    with contextlib.closing(sqlite3.connect(file)) as store, store:
        store.executemany("INSERT INTO ringside_state (key, version, was, value, type, expires, changed, slice) VALUES (?, ?, 0, ?, '', 0, 0, ?)",
                          ((key, FIRST_VERSION, value, slice_of(key)) for key in keys))


def read_all(host, keys, options):
    """Returns the number of failed requests. bench_load runs for a time, so each start continues where the last one ended."""
    command = [options.build / "bench_load", host.api_port, CLIENTS, 0, options.seconds, "GET", "/v1/state/{}"]
    read = errors = 0
    while read < len(keys):
        some = keys[read:read + KEYS_AT_ONCE]
        result = measure.measure(Scenario("memory", host.api_port, some, [host.daemon]), command)
        read += min(result["total"], len(some))
        errors += result["errors"]
    return errors


def owner_of_values(bench, keys, size):
    """A daemon that has just started, with a store that has these keys. Its first start only creates the tables."""
    file = bench.folder / "state.db"
    host = bench.add_owner(bench.cluster, "--state-store", f"file:{file}", "--state-memory", "1TiB")
    bench.cluster.start()
    host.kill()
    write_values(file, keys, size)
    bench.cluster.start()
    return host


def memory(options):
    keys = [f"user:{number}" for number in range(options.keys)]
    with bench_of(go_app, options) as bench:
        host = owner_of_values(bench, keys, options.value)
        pid = host.daemon.pid
        result = {"idle_resident": resident_bytes(pid), "idle_anonymous": anonymous_bytes(pid)}
        result["errors"] = read_all(host, keys, options)
        result["growth"] = anonymous_bytes(pid) - result["idle_anonymous"]
        in_memory = metrics(host)["ringside_state_keys"]
    measure.report({"memory": [result]}, options, lambda *_: memory_table(result, options))
    if in_memory != len(keys):
        sys.exit(f"bench: {in_memory:,.0f} of {len(keys):,} keys are in memory: these figures mean nothing")


def memory_table(result, options):
    beside = round(result["growth"] / options.keys - options.value)
    print(f"\n{options.keys:,} keys in memory, with values of {options.value:,} bytes\n"
          f"   idle daemon: {result['idle_resident'] / 2**20:.1f} MiB resident, "
          f"{result['idle_anonymous'] / 2**20:.1f} MiB of it anonymous\n"
          f"   growth of the anonymous memory: {result['growth'] / 2**20:.1f} MiB\n"
          f"   for each key beside its value: {beside:,} bytes, {verdict(beside, MOST_BYTES_BESIDE_VALUE, float.__le__)} bytes")


PARTS = {"rates": rates, "apps": apps, "latency": latency, "memory": memory}
PROGRAMS = {"rates": ["go", "wrk", "haproxy"], "apps": ["node", "wrk"], "latency": ["go"], "memory": ["go"]}


def check_programs(parts):
    missing = sorted({program for part in parts for program in PROGRAMS[part] if not shutil.which(program)})
    if "latency" in parts and not postgres.programs():
        missing.append("PostgreSQL")
    if missing:
        sys.exit(f"bench: not installed, or not on the PATH: {', '.join(missing)}; run `scripts/bootstrap bench`")


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev bench writes", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    measure.add_options(parser, ",".join(PARTS))
    parser.add_argument("--delay", type=float, default=20, help="latency: ms that are added to a round trip (default %(default)s)")
    parser.add_argument("--keys", type=int, default=1_000_000, help="memory: the number of keys (default 1,000,000)")
    parser.add_argument("--value", type=int, default=100, help="memory: bytes of each value (default %(default)s)")
    options, parts = measure.parse_parts(parser, PARTS, "delay", "keys")
    check_programs(parts)
    if not options.json:
        print(f"{options.rounds} interleaved rounds of {options.seconds:g} s; medians, spread of the rounds in brackets; CPU is that of "
              f"both proxies for one request")
    for name in parts:
        PARTS[name](options)


if __name__ == "__main__":
    main()
