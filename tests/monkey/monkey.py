#!/usr/bin/env python3
"""Plays unusual clients, apps and faults against three ringsides, until the time is over or a promise is broken.

The time is divided into rounds, each with a new cluster. The seed fixes the clusters and the scripts, but not their timing.
choices.py lists the names for --with and --without. RINGSIDE_BINARY names the program (build/release/ringside).
Exit code: 0 nothing was found, 1 a violation, 2 wrong usage or something is missing.
"""
import argparse
import asyncio
import contextlib
import logging
import math
import os
import pathlib
import random
import resource
import signal
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path += [str(ROOT / "scripts" / "lib"), str(ROOT / "tests" / "support")]
import otlp  # noqa: E402
from choices import NAMES, SWITCHES, Choices  # noqa: E402
from cluster import clean_environment  # noqa: E402
from postgres import Postgres, programs  # noqa: E402
from rounds import Round  # noqa: E402

BINARY = pathlib.Path(os.environ.get("RINGSIDE_BINARY", ROOT / "build" / "release" / "ringside")).resolve()
SHORTEST_ROUND, LONGEST_ROUND = 10, 120  # seconds; the latter bounds the memory of the tester and the size of the logs
USUAL_ROUNDS = 6


def parse_arguments():
    def names(text):
        return set(text.split(","))

    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("seconds", nargs="?", type=float, default=30, help="of play, without starts and stops (30)")
    parser.add_argument("seed", nargs="?", type=int, default=1, help="(1)")
    parser.add_argument("--without", type=names, default=set(), metavar="A,B", help="choices and switches to leave out")
    parser.add_argument("--with", type=names, default=set(), metavar="A,B", dest="forced",
                        help="choices that replace the others of their groups, such as postgres, grpc or dapr")
    parser.add_argument("--round", type=int, metavar="N", help="plays only this round of the run")
    options = parser.parse_args()
    if unknown := (options.without - NAMES - set(SWITCHES)) | (options.forced - NAMES):
        parser.error(f"unknown names: {', '.join(sorted(unknown))}")
    if not BINARY.is_file():
        parser.error(f"{BINARY} does not exist; build it, or set RINGSIDE_BINARY")
    if "postgres" not in options.without and not programs():
        parser.error("PostgreSQL is missing; run `scripts/bootstrap test`, or add `--without postgres`")
    if "traces" not in options.without:
        try:
            otlp.definitions()
        except unittest.SkipTest as missing:
            print(f"playing without traces: {missing}")
            options.without.add("traces")
    return options


def number_of_rounds(seconds):
    return max(1, min(USUAL_ROUNDS, int(seconds // SHORTEST_ROUND)), math.ceil(seconds / LONGEST_ROUND))


def play_round(title, certificates, choices, setup, seconds, seed):
    """Returns whether the round ended without a violation."""
    with contextlib.ExitStack() as cleanup:
        folder = pathlib.Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="ringside-monkey-")))
        postgres = cleanup.enter_context(Postgres(fsync=False)) if setup["store"] == "postgres" else None
        receiver = cleanup.enter_context(otlp.Receiver()).start() if choices.is_on("traces") else None
        this = Round(BINARY, folder, certificates, postgres, receiver, choices, setup, seed)
        for member in this.members:
            cleanup.callback(member.kill)
        print(f"{title}: {this.describe()}", flush=True)

        async def play():
            await this.run(seconds)
            return this.context.violation and this.report()  # before the end of the apps fills the logs

        report = asyncio.run(play())
        counts = ", ".join(f"{count} {name}" for name, count in this.context.counts.most_common())
        print(f"  calm for {this.context.calm.calm_seconds:.0f} of {seconds:.0f} s; {counts}", flush=True)
        if report:
            print(report)
        return not report


def main():
    options = parse_arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # a stopped PostgreSQL would stay otherwise
    logging.getLogger("asyncio").setLevel(logging.CRITICAL)  # it warns about each write to a broken connection
    most_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    rng, choices = random.Random(options.seed), Choices(options.forced, options.without)
    rounds = number_of_rounds(options.seconds)
    with tempfile.TemporaryDirectory(prefix="ringside-monkey-") as certificates:
        for words in (["ca"], ["node", "localhost"]):
            subprocess.run([BINARY, "cert", *words], cwd=certificates, env=clean_environment(), stdout=subprocess.DEVNULL,
                           check=True)
        for number in range(1, rounds + 1):
            setup, seed = choices.deal_cluster(rng), rng.random()
            if options.round not in (None, number):
                continue
            title = f"seed {options.seed}, round {number} of {rounds}"
            if not play_round(title, pathlib.Path(certificates), choices, setup, options.seconds / rounds, seed):
                again = "" if options.round else f"; the same arguments with `--round {number}` play only this one"
                print(f"{title}: FAILED{again}")
                return 1
    print(f"seed {options.seed}: no violation")
    return 0


if __name__ == "__main__":
    sys.exit(main())
