#!/usr/bin/env python3
"""The benchmark of PostgreSQL stores: `scripts/dev bench store`.

The set-up is that of `bench writes`: wrk, an entry, the owner of 10,000 keys, and an app in Go that counts in Ringside-State. The ringsides
have one worker and default settings otherwise. Ratios are those of the medians. A missed target does not fail the benchmark; a failed
request does.

  citus    changes a second on Citus with two workers, beside a plain server of the same installation; 64 clients; needs RINGSIDE_CITUS
  against  changes a second with PostgreSQL 2 ms away and 256 clients, beside the ringside that --against names
  latency  PostgreSQL is 20 ms away, 64 clients: the time of a change, in round trips to the store
"""
import argparse
import contextlib
import math
import pathlib
import shutil
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent.parent / "scripts" / "lib")]
import citus  # noqa: E402
import measure  # noqa: E402
import postgres  # noqa: E402
from proxies import Scenario  # noqa: E402
from state import verdict  # noqa: E402
from writes import CLIENTS, KEYS, Relay, Weather, bench_of, go_app, time_selects  # noqa: E402

WITH_ID = ", Idempotency-Key"
CITUS_TARGET, AGAINST_TARGET = 0.6, 1.5
AGAINST_CLIENTS, AGAINST_DELAY = 256, 2  # ms


def start(stack, options, store, binary=None):
    """An app and two ringsides. All keys are in the owner's memory afterwards, so that the rounds measure changes only."""
    bench = stack.enter_context(bench_of(go_app, options))
    bench.binary = binary or bench.binary
    way = bench.state(store)
    left = [f"k{number}" for number in range(KEYS)]
    while left:  # bench_load runs for a time, so each start continues where the last one ended
        done = measure.measure(Scenario("first changes", way.port, left, way.daemons),
                               [options.build / "bench_load", way.port, CLIENTS, 0, 0.5, "POST", "/v1/route/{}/"])
        if done["errors"]:
            sys.exit(f"bench: {done['errors']} of the first changes have failed\n{way.daemons[0].tail()}")
        del left[:done["total"]]
    return way


def rounds(ways, clients, options):
    """Each way is measured without and with an Idempotency-Key."""
    def command(scenario):
        return [sys.executable, HERE / "wrk_load.py", scenario.port, clients, "POST", "/", KEYS, options.warmup, options.seconds,
                *(["--idempotency-key"] if scenario.name.endswith(WITH_ID) else [])]

    return measure.rounds([Scenario(name + suffix, way.port, [], way.daemons) for suffix in ("", WITH_ID) for name, way in ways.items()],
                          command, options.rounds)


def rate_table(title, results, base, targets):
    """`targets`: the least ratio to `base` for the names of rows."""
    print(f"\n{title:<38}{'changes/s':>11} {'':<21}{'CPU us':>8}{'failed':>8}{f'x {base}':>11}   target")
    for name, each in results.items():
        rate = measure.median(each, "rps")
        ratio = round(rate / (measure.median(results[base + WITH_ID * name.endswith(WITH_ID)], "rps") or math.nan), 2)
        print(f"{name:<38}{rate:>11,.0f} {measure.spread(each):<21}{measure.median(each, 'cpu_us'):>8.1f}"
              f"{sum(r['errors'] for r in each):>8}{ratio:>11.2f}   {verdict(ratio, targets[name]) if name in targets else ''}".rstrip())


def on_citus(options):
    with contextlib.ExitStack() as stack:
        servers = {"plain": postgres.Postgres(folder_of_programs=citus.installation()), "Citus": citus.Citus()}
        results = rounds({name: start(stack, options, stack.enter_context(server).store()) for name, server in servers.items()}, CLIENTS, options)
    measure.report(results, options, lambda *_: rate_table(f"{CLIENTS} clients", results, "plain",
                                                           {"Citus": CITUS_TARGET, "Citus" + WITH_ID: CITUS_TARGET}))


def distant(stack, options, delay, binary=None):
    """Returns the way and its store. The delay begins after the start, which takes many round trips."""
    server, relay = stack.enter_context(postgres.Postgres()), stack.enter_context(Relay())
    store = server.store(port=relay.add("postgres", "127.0.0.1", server.port).rpartition(":")[2])
    way = start(stack, options, store, binary)
    relay.set_both(["?"], ["postgres"], Weather(delay=delay / 2 / 1000))
    return way, store


def against(options):
    with contextlib.ExitStack() as stack:
        other, _ = distant(stack, options, AGAINST_DELAY, options.against.resolve())
        this, store = distant(stack, options, AGAINST_DELAY)
        trip = time_selects(store, options.seconds, AGAINST_DELAY)["p50_ms"]
        results = rounds({"other": other, "this": this}, AGAINST_CLIENTS, options)
    measure.report(results, options, lambda *_: rate_table(f"round trip {trip:.1f} ms, {AGAINST_CLIENTS} clients", results, "other",
                                                           {"this": AGAINST_TARGET}))


def latency(options):
    with contextlib.ExitStack() as stack:
        way, store = distant(stack, options, options.delay)
        trip = time_selects(store, options.seconds, options.delay)["p50_ms"]
        results = rounds({"POST": way}, CLIENTS, options)
    measure.report(results, options, lambda *_: latency_table(results, trip))


def latency_table(results, trip):
    print(f"\n{f'round trip {trip:.1f} ms, {CLIENTS} clients':<38}{'changes/s':>11} {'':<21}{'p50 ms':>8}{'failed':>8}{'round trips':>13}")
    for name, each in results.items():
        p50 = measure.median(each, "p50_ms")
        print(f"{name:<38}{measure.median(each, 'rps'):>11,.0f} {measure.spread(each):<21}{p50:>8.1f}"
              f"{sum(r['errors'] for r in each):>8}{p50 / trip:>13.2f}")


PARTS = {"citus": on_citus, "against": against, "latency": latency}


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev bench store", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    measure.add_options(parser, ",".join(PARTS))
    parser.add_argument("--against", type=pathlib.Path, metavar="PROGRAM", help="another ringside; the target is for that of commit 4544ebd")
    parser.add_argument("--delay", type=float, default=20, help="latency: ms that are added to a round trip (default %(default)s)")
    options, parts = measure.parse_parts(parser, PARTS, "delay")
    if not (shutil.which("go") and shutil.which("wrk") and postgres.programs()):
        sys.exit("bench: go, wrk or PostgreSQL is not installed; run `scripts/bootstrap bench`")
    skipped = {"citus": not citus.installation() and citus.MISSING, "against": not options.against and "--against names no program"}
    for name in parts:
        if skipped.get(name):
            print(f"{name} is skipped: {skipped[name]}", file=sys.stderr)
        else:
            PARTS[name](options)


if __name__ == "__main__":
    main()
