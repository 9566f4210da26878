#!/usr/bin/env python3
"""This build beside another ringside, in the set-ups of the other benchmarks: `scripts/dev bench against PROGRAM`.

It shows whether a change has cost speed. Both programs are measured in turn, in many short rounds, because a shared machine drifts
within seconds. Two starts of one program can differ by several percent, so each set-up is started anew several times.
"this / other" is the ratio of the medians. "paired" compares each round with its neighbour, so drift affects it less; its standard error
follows it. With this build as PROGRAM the table shows the machine's noise. With six starts, the 95 % interval is 2.6 standard errors to each side.
A median of short rounds hides rare stalls, such as a checkpoint of the store. Check the rows with a store also with --seconds 1.
"""
import argparse
import contextlib
import functools
import json
import pathlib
import random
import statistics
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path[:0] = [str(ROOT / "scripts" / "lib")]
import dapr  # noqa: E402
import forward  # noqa: E402
import measure  # noqa: E402
import tchannel  # noqa: E402  before keys, which adds a folder with another tchannel.py to the path
import keys  # noqa: E402
import state  # noqa: E402
from processes import wait_until  # noqa: E402
from proxies import KEYS, Bench, Scenario  # noqa: E402

BODY_BYTES = 256 << 20
ALARMS = 30_000


class Side:
    """One start of one program. Each set-up returns a function that measures a round, and lasts until `ends` is closed."""

    def __init__(self, program, options, ends):
        self.options, self.ends = options, ends
        self.folder = pathlib.Path(ends.enter_context(tempfile.TemporaryDirectory(prefix="ringside-bench-")))
        self.build = self.folder / "build"  # the program, with the apps and load generators of this build
        self.build.mkdir()
        (self.build / "ringside").symlink_to(program)
        for tool in options.build.glob("bench_*"):
            (self.build / tool.name).symlink_to(tool)

    def load(self, scenario, clients, *request):
        command = [self.build / "bench_load", scenario.port, clients, self.options.warmup, self.options.seconds, *request]
        return lambda: measure.measure(scenario, command)

    def proxies(self):
        return self.ends.enter_context(Bench(self.build, self.folder))

    def stands(self, databases=()):
        return self.ends.enter_context(state.Stands(self.build, self.folder, state.peers.need("frameworks/counter"), databases))

    def forward(self, candidate, clients, hops=2):
        return self.load(self.proxies().scenarios(candidate)[0 if hops == 1 else -1], clients)

    def body(self):
        return functools.partial(forward.download, self.proxies().ringside()[-1], BODY_BYTES)

    def tchannel(self):
        scenario = self.ends.enter_context(tchannel.TchannelBench(self.build, self.folder)).tchannel()[-1]
        command = [self.build / "bench_tchannel_load", scenario.port, 8, 8, self.options.warmup, self.options.seconds]
        return lambda: measure.measure(scenario, command)

    def writes(self, store, count, clients, server="uvicorn"):
        found = self.stands(["postgres"] if store == state.OWN_POSTGRES else []).scenarios("writes", server, [store], count)
        if not found:
            raise unittest.SkipTest("its store is not installed")
        return self.load(found[0], clients, "POST")

    def shared(self):
        stands = self.stands()
        cluster = stands.cluster("shared", "file", [stands.app("uvicorn")] * 4)
        return self.load(state.scenario("shared", cluster, state.NAMES), state.CLIENTS, "POST")

    def reads(self):
        scenario = state.scenario("reads", self.stands().cluster("reads", "file", [self.proxies().app["a"]]), state.NAMES)
        state.store_values(scenario.port)
        return self.load(scenario, state.CLIENTS)

    def actors(self, part):
        count, clients = dapr.PARTS[part]
        port, processes = self.ends.enter_context(dapr.Stands(self.build, self.folder)).ringside()
        wait_until(lambda: dapr.count(port, "first"), 60, "the app has the actors", processes)
        names = [f"{part}-{n}" for n in range(count)]
        for_all = [self.build / "bench_load", port, 64, 0, 0.2, "POST", dapr.PATH]
        activated = 0
        while activated < count:
            activated += measure.measure(Scenario(part, port, names[activated:]), for_all)["total"]
        # A round is too short to call all actors, so each has them in another order.
        return lambda: self.load(Scenario(part, port, random.sample(names, count)), clients, "POST", dapr.PATH)()

    def alarms(self):
        cluster = keys.start(self.ends, self.build, "abc", keys.alarm_app(self.build))
        return functools.partial(keys.burst, cluster, ALARMS)

    def calls(self):
        a, b = keys.start(self.ends, self.build, "ab", keys.CALLING_APP).hosts
        pair = [next(key for key in KEYS if a.owner(key) == name) for name in "ab"]
        ports = a.api_port, a.api_port, b.api_port
        return lambda: {"rps": 1000 / statistics.median(keys.times_of(ports, pair, self.options.seconds))}


ROWS = {
    "one-hop": lambda side: side.forward("ringside", 64, hops=1),
    "two-hops": lambda side: side.forward("ringside", 64),
    "one-client": lambda side: side.forward("ringside", 1),
    "epoll": lambda side: side.forward("ringside_epoll", 64),
    "unix": lambda side: side.forward("ringside_unix", 64),
    "tls": lambda side: side.forward("ringside_tls", 64),
    "body": Side.body,
    "tchannel": Side.tchannel,
    "reads": Side.reads,
    "writes-file": lambda side: side.writes(state.FILE, state.KEYS, state.CLIENTS),
    "writes-postgres": lambda side: side.writes(state.OWN_POSTGRES, state.KEYS, state.CLIENTS),
    "writes-http.server": lambda side: side.writes(state.FILE, state.KEYS, state.CLIENTS, "http.server"),
    "hot-file": lambda side: side.writes(state.FILE, 1, state.HOT_CLIENTS),
    "hot-postgres": lambda side: side.writes(state.OWN_POSTGRES, 1, state.HOT_CLIENTS),
    "shared": Side.shared,
    "actors-many": lambda side: side.actors("many"),
    "actors-one": lambda side: side.actors("one"),
    "actors-calm": lambda side: side.actors("calm"),
    "alarms": Side.alarms,
    "calls": Side.calls,
}


def run_start(row, programs, options):
    """{side: the rate of each round}. The order is random, so that neither side gains from being first."""
    def in_any_order():
        return random.sample(list(programs), len(programs))

    rates = {side: [] for side in programs}
    with contextlib.ExitStack() as ends:
        round_of = {side: ROWS[row](Side(programs[side], options, ends)) for side in in_any_order()}
        for _ in range(1 + options.rounds):
            for side in in_any_order():
                result = round_of[side]()
                if result.get("errors"):
                    sys.exit(f"bench: {row}: {result['errors']} requests to {programs[side]} have failed")
                rates[side].append(result["rps"])
    return {side: each[1:] for side, each in rates.items()}  # the first round fills the caches


def median_rate(starts, side):
    return statistics.median(rate for start in starts for rate in start[side])


def paired_ratio(starts):
    """As text, with its standard error. The rounds of one start are not independent, so each start counts as one sample."""
    ratios = [statistics.median(this / other for this, other in zip(start["this"], start["other"])) for start in starts]
    error = f" +- {statistics.stdev(ratios) / len(ratios) ** 0.5:.3f}" if len(ratios) > 1 else ""
    return f"{statistics.geometric_mean(ratios):.3f}{error}"


def print_row(row, starts):
    this, other = median_rate(starts, "this"), median_rate(starts, "other")
    print(f"{row:<20}{this:>10,.0f}{other:>10,.0f}{this / other:>14.3f}    {paired_ratio(starts)}", flush=True)


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev bench against", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", metavar="PROGRAM", type=pathlib.Path, help="the other ringside, such as a build of an earlier commit")
    parser.add_argument("--starts", type=int, default=6, help="of each set-up, each with --rounds rounds (default %(default)s)")
    measure.add_options(parser, ",".join(ROWS))
    parser.set_defaults(rounds=20, seconds=0.1, warmup=0.02)
    options = parser.parse_args()
    options.build = pathlib.Path(options.build).resolve()
    rows = options.only.split(",")
    if unknown := set(rows) - set(ROWS):
        parser.error(f"unknown row '{unknown.pop()}' ({', '.join(ROWS)})")
    if not options.program.is_file():
        parser.error(f"{options.program} is no file; name a ringside program")
    programs = {"this": options.build / "ringside", "other": options.program.resolve()}

    if not options.json:
        print(f"{options.starts} starts with {options.rounds} rounds of {options.seconds:g} s; medians of requests, MiB or alarms a second\n"
              f"{'':<20}{'this':>10}{'other':>10}{'this / other':>14}{'paired':>10}")
    for row in rows:
        try:
            starts = [run_start(row, programs, options) for _ in range(options.starts)]
        except unittest.SkipTest as missing:
            print(f"skipped: {row}: {missing}", file=sys.stderr)
            continue
        if options.json:
            print(json.dumps({row: starts}), flush=True)
        else:
            print_row(row, starts)


if __name__ == "__main__":
    main()
