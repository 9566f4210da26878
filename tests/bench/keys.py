#!/usr/bin/env python3
"""The benchmark of alarms and of calls among keys: `scripts/dev bench keys`.

  alarms  many alarms are due within one second, at three members with an app in C++ each; beside GET requests for the same apps
  calls   key A calls key B at another member, and B calls A (calling_app.py); beside the same calls from app to app without ringside
"""
import argparse
import contextlib
import itertools
import pathlib
import sqlite3
import statistics
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path[:0] = [str(ROOT / "scripts" / "lib"), str(ROOT / "tests" / "support")]
import measure  # noqa: E402
from calling_app import call  # noqa: E402
from cluster import Cluster  # noqa: E402
from due_alarms import write_alarms  # noqa: E402
from processes import wait_until  # noqa: E402
from proxies import KEYS, Scenario  # noqa: E402

CALLING_APP = [sys.executable, ROOT / "tests" / "bench" / "calling_app.py"]
CLIENTS = 64
DAPR_REMINDERS = 15_463  # a second, as Dapr has published for a cluster

bursts = itertools.count()  # each burst has keys of its own


def start(ends, build, names, app):
    """A cluster with a store of its own, until `ends` is closed."""
    folder = ends.enter_context(tempfile.TemporaryDirectory(prefix="ringside-bench-"))
    cluster = ends.enter_context(Cluster(build / "ringside", folder))
    for name in names:
        cluster.add(name, app_command=app, flags=["--workers", "1", "--state-store", f"file:{folder}/state.db"])
    cluster.start()
    cluster.wait_agreed()
    return cluster


def alarm_app(build):
    return ["sh", "-c", 'exec "$0" "$2" "$1"', build / "bench_app"]  # it takes the port first


def burst(cluster, count):
    """Alarms a second, from the time at which the first is due until the store has none left."""
    file, number = cluster.folder / "state.db", next(bursts)
    first = write_alarms(file, [f"round-{number}-{n}" for n in range(count)], after=2)
    with contextlib.closing(sqlite3.connect(f"file:{file}?mode=ro", uri=True)) as store:
        wait_until(lambda: not store.execute("SELECT 1 FROM ringside_state WHERE alarm > 0 LIMIT 1").fetchall(), 120,
                   "no alarm is left", cluster.processes())
    return {"rps": count / (time.time() - first), "errors": 0}


def alarms(ends, options):
    cluster = start(ends, options.build, "abc", alarm_app(options.build))
    entry = cluster.hosts[0]
    requests = Scenario("requests", entry.api_port, KEYS, cluster.processes())
    results = {"alarms": [], "requests": []}
    for number in range(options.rounds):
        print(f"round {number + 1} of {options.rounds}: alarms", file=sys.stderr, flush=True)
        results["alarms"].append(burst(cluster, options.alarms))
        results["requests"].append(measure.measure(requests, [options.build / "bench_load", entry.api_port, CLIENTS, options.warmup,
                                                              options.seconds]))
    measure.report(results, options, alarm_table)


def alarm_table(results, options):
    print(f"\n{f'{options.alarms:,} alarms, three members':<36}{'a second':>11} {'':<21}{'x requests':>11}")
    for name, rounds in results.items():
        print(f"{name:<36}{measure.median(rounds, 'rps'):>11,.0f} {measure.spread(rounds):<21}"
              f"{measure.ratio(rounds, results['requests']):>11}")
    print(f"   Dapr publishes {DAPR_REMINDERS:,} reminders a second, on other machines")


def times_of(ports, keys, seconds):
    """Milliseconds of A -> B -> A, again and again. `ports`: where the client, A and B send their calls."""
    a, b = keys
    times, end = [], time.monotonic() + seconds
    while (began := time.monotonic()) < end:
        answer = call(ports[0], a, f"{ports[1]}/{b} {ports[2]}/{a}".encode(), None)
        times.append(1000 * (time.monotonic() - began))
        if answer != f"{a} {b} {a}".encode():
            sys.exit(f"bench: the calls were not answered well: {answer!r}")
    return times


def calls(ends, options):
    a, b = start(ends, options.build, "ab", CALLING_APP).hosts
    keys = [next(key for key in KEYS if a.owner(key) == name) for name in "ab"]
    ways = {"from app to app": (a.app_port, b.app_port, a.app_port), "through ringside": (a.api_port, a.api_port, b.api_port)}
    results = {name: [] for name in ways}
    for number in range(options.rounds):
        print(f"round {number + 1} of {options.rounds}: calls", file=sys.stderr, flush=True)
        for name, ports in ways.items():
            times_of(ports, keys, options.warmup)
            times = sorted(times_of(ports, keys, options.seconds))
            results[name].append({"p50_ms": statistics.median(times), "p99_ms": times[len(times) * 99 // 100], "errors": 0})
    measure.report(results, options, call_table)


def call_table(results, _):
    print(f"\n{'A -> B -> A, two members':<36}{'p50 ms':>11} {'':<21}{'p99 ms':>11}{'p50 x app to app':>18}")
    for name, rounds in results.items():
        medians = [each["p50_ms"] for each in rounds]
        ratio = statistics.median(ours / base["p50_ms"] for ours, base in zip(medians, results["from app to app"]))
        print(f"{name:<36}{statistics.median(medians):>11.2f} {f'[{min(medians):.2f} .. {max(medians):.2f}]':<21}"
              f"{measure.median(rounds, 'p99_ms'):>11.2f}{ratio:>18.2f}")


PARTS = {"alarms": alarms, "calls": calls}


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev bench keys", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    measure.add_options(parser, ",".join(PARTS))
    parser.add_argument("--alarms", type=int, default=100_000, help="in each round (default 100,000)")
    options, parts = measure.parse_parts(parser, PARTS)
    if not options.json:
        print(f"{options.rounds} interleaved rounds; medians, spread of the rounds in brackets")
    for name in parts:
        with contextlib.ExitStack() as ends:
            PARTS[name](ends, options)


if __name__ == "__main__":
    main()
