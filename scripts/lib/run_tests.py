"""The steps behind scripts/test: builds, CTest for the C++ tests and the checks, pytest for the tests with real processes.
Goes on after a failure, so that one run tells all, and never runs a test again. Ends with the skips, the failures and the count.
With CI set, a skip that tests/skips.txt does not list is a failure. Logs and XML files are kept in build/results.

Tests with real processes mostly wait for clocks. So they run while the rest is compiled, which has the lower priority.
"""
import argparse
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time
from typing import NamedTuple

import results
import selection
from results import Result
from selection import GROUPS
from steps import ALONE, Lane, Step, run_all

CLOCKS = Lane("clocks", 1)  # tests with real clocks, and work at the normal priority that would disturb them
COMPILER = Lane("compiler", 1)  # gets only the processor time that the others leave
BESIDE = Lane("beside", 2)
WITHOUT_CLOCKS = {"simulator", "slow", "gossip", "unit"}  # CTest labels that only compute, so they get the compilers' low priority

# Workers of pytest; each runs one file at a time.
FILES_AT_ONCE = 4
SANITIZED_FILES_AT_ONCE = 3
HEAVY_FILES_AT_ONCE = 2
UNITS_AT_ONCE = 2  # entries of CTest; they compute, so more of them than cores gain nothing
TEST_SECONDS = 900  # a Python test that takes longer hangs; tests/CMakeLists.txt has the limits of CTest
STEP_SECONDS = 7200
ONLY_CI = "clang, AddressSanitizer and UBSan with all assertions; the data plane on epoll; the tests with the marker `long`"
ONLY_NIGHTLY = ("the tests with the marker `nightly`; under the sanitizers, the tests without the marker "
                "`sanitized`; unit tests under ThreadSanitizer")

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
BUILDS = pathlib.Path(os.environ.get("RINGSIDE_BUILD") or ROOT / "build").resolve()
RESULTS = BUILDS / "results"
BENCHMARKS = ["bench_actor_app", "bench_app", "bench_load", "bench_open_load", "bench_relay", "bench_ring", "bench_ring_change",
              "bench_tchannel_app", "bench_tchannel_load"]

found = []  # the results of all steps
for_pytest = {}  # variables; the daemon refuses those that it does not know, so other steps do not get them


class Ended(NamedTuple):
    code: int
    output: str
    times: str


def file_of(step, suffix):
    return RESULTS / f"{step.replace(' ', '-')}.{suffix}"


def run(step, command, environment=None, shown=False, patient=False):
    """The command has a process group, which ends with it and with this program."""
    print(f"== {step}\n", end="", flush=True)
    started, log = time.monotonic(), file_of(step, "log")
    bounded = ["setpriv", "--pdeathsig", "INT", "timeout", "--signal=INT", "--kill-after=60", STEP_SECONDS,
               *(["nice", "-n", "19"] if patient else []), *command]
    with (open(log, "w", encoding="utf-8", buffering=1) as file,
          subprocess.Popen([str(word) for word in bounded], cwd=ROOT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                           stderr=subprocess.STDOUT, text=True, errors="replace", start_new_session=patient,
                           env={**os.environ, "UBSAN_OPTIONS": "print_stacktrace=1", **(environment or {})}) as child):
        if patient:
            # Where Linux has autogroups (sched(7)), `nice` counts only within a session, and each daemon under test has its own.
            with contextlib.suppress(OSError):
                pathlib.Path(f"/proc/{child.pid}/autogroup").write_text("19", encoding="ascii")
        for line in child.stdout:
            file.write(line)
            if shown:
                print(line, end="", flush=True)
        _, status, usage = os.wait4(child.pid, 0)
        child.returncode = os.waitstatus_to_exitcode(status)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(child.pid, signal.SIGKILL)
    times = f"{time.monotonic() - started:.0f} s, {usage.ru_utime + usage.ru_stime:.0f} s of CPU"
    return Ended(child.returncode, log.read_text(encoding="utf-8"), times)


def record(step, ended, new=()):
    """Keeps the results of a step. A bad exit code is a failure even if no result explains it."""
    if ended.code != 0 and not any(result.outcome == "failed" for result in new):
        new = [*new, Result(step, f"exit code {ended.code}", "failed", results.cause(ended.output))]
    found.extend(new)
    print(f"   {step}: {results.count(new) if new else 'done'} in {ended.times}\n", end="", flush=True)
    return ended.code == 0


def configure(preset, options):
    def action(step):
        settings = {"WERROR": "ON" if os.environ.get("CI") else "OFF", "DAPR": "OFF" if os.environ.get("RINGSIDE_WITHOUT_DAPR") else "ON",
                    "FUZZ_SECONDS": options.fuzz_seconds, "SIMULATOR_SECONDS": 180 if options.sanitized else 30}
        shutil.rmtree(BUILDS / preset / "catch", ignore_errors=True)  # results of an earlier run; CMake makes the folder again
        return record(step, run(step, ["cmake", "--preset", preset, "-B", BUILDS / preset,
                                       *(f"-DRINGSIDE_{name}={value}" for name, value in settings.items())]))

    return Step(f"configure {preset}", BESIDE, action)


def build(preset, what, targets, lane=COMPILER):
    """All other builds of a preset need that of the daemon and share a lane, so Ninja never runs twice in one folder."""
    def action(step):
        ended = run(step, ["ninja", "-C", BUILDS / preset, *targets], patient=lane == COMPILER)
        if ended.code == 0 and "warning:" in ended.output:
            print(f"   {step}: {ended.output.count('warning:')} warnings; CI would refuse them")
        return record(step, ended)

    return Step(f"build {preset} {what}", lane, action, (f"configure {preset}" if what == "daemon" else f"build {preset} daemon",))


def ctest(preset, label, lane, *choice, needs=None):
    def action(step):
        junit = file_of(step, "xml")
        ended = run(step, ["ctest", "--test-dir", BUILDS / preset, "-L", f"^{label}$", *choice, "-j", UNITS_AT_ONCE, "--no-tests=error",
                           "--output-on-failure", "--test-output-truncation", "head", "--output-junit", junit],
                    shown=True, patient=label in WITHOUT_CLOCKS)
        return record(step, ended, list(results.of_ctest(preset, junit, BUILDS / preset / "catch")))

    return Step(f"ctest {preset} {label}", lane, action, needs or (f"build {preset} {label}",))


def pytest(where, files, markers, workers, **settings):
    """`where` begins with the preset. A test may not notice that a daemon has ended, so every report of a sanitizer or of an
    assertion is a failure of its own."""
    preset = where.split()[0]

    def action(step):
        junit = file_of(step, "xml")
        environment = {**for_pytest, **settings, "RINGSIDE_BINARY": str(BUILDS / preset / "ringside")}
        if preset != "release":
            options = f"log_path={RESULTS}/report-{preset}:handle_abort=1:halt_on_error=1:print_stacktrace=1"
            environment |= {f"{name}_OPTIONS": options for name in ("ASAN", "UBSAN", "TSAN")}
        ended = run(step, ["pytest", *files, "-m", markers, "-n", workers, f"--timeout={TEST_SECONDS}", "--quiet", "--durations=10",
                           "--continue-on-collection-errors", f"--junitxml={junit}"], environment, shown=True)
        reports = [Result(where, f"the sanitizer's {file.name}", "failed", file.read_text(errors="replace"))
                   for file in sorted(RESULTS.glob(f"report-{preset}.*"))]
        return record(step, ended, [*results.of_pytest(where, junit), *reports])

    return Step(f"pytest {where}", CLOCKS, action, (f"build {preset} daemon", "fetch peers"))


def fetch_peers(step):
    """The programs of others that the interop tests need, fetched once for all of them; what cannot be had is named."""
    ended = run(step, [sys.executable, "tests/interop/peers.py"])
    if ended.code == 0:
        for_pytest["RINGSIDE_MISSING_PEERS"] = ended.output.strip().splitlines()[-1]
        for name, reason in json.loads(for_pytest["RINGSIDE_MISSING_PEERS"]).items():
            print(f"   {name} is missing, its tests are skipped: {reason}")
    record(step, ended)
    return True  # most tests need no peer


def process_steps(options, groups):
    """The daemons, and the tests with real processes. These take longest, so their builds come first."""
    def without(names):
        return ["tests", *(f"--ignore={file}" for name in names for file in selection.files_of(name))]

    left_out = [name for name in GROUPS if name not in groups]
    yield build("release", "daemon", ["ringside", "ringside_portable", "ringside_pages", "cron_times"], CLOCKS)
    if not options.sanitized:
        yield pytest("release", without(left_out), "not long and not nightly", FILES_AT_ONCE)
        return

    due = "(drawn or not nightly)"
    heavy = [name for name in groups if GROUPS[name].heavy and GROUPS[name].files]
    apart = heavy if len(heavy) > 1 else []  # they would all start at once, and overload the machine
    in_release = due if "both builds" in groups else f"{due} and (release_only or not sanitized)"
    yield pytest("release", without(left_out + apart), f"not data_plane and {in_release}", FILES_AT_ONCE)
    yield pytest("release on epoll", without(left_out + apart), f"data_plane and {in_release}", FILES_AT_ONCE, RINGSIDE_NET_IO="epoll")
    if apart:
        yield pytest("release heavy", [file for name in apart for file in selection.files_of(name)], due, HEAVY_FILES_AT_ONCE)

    repeated = f"(drawn or sanitized) and not release_only and {due}"
    yield build("asan", "daemon", ["ringside"])
    yield pytest("asan", without(left_out), repeated, SANITIZED_FILES_AT_ONCE, RINGSIDE_MONKEY_SECONDS="180" if options.all else "60")
    if "races" in groups or "brief races" in groups:
        markers = f"keyed and {repeated}" + ("" if "races" in groups else " and (drawn or monkey)")
        yield configure("tsan", options)
        yield build("tsan", "daemon", ["ringside"])
        yield pytest("tsan", without(left_out), markers, SANITIZED_FILES_AT_ONCE)


def ctest_steps(options, groups):
    """tests/CMakeLists.txt has the labels. Long runs come first, so that both cores are busy to the end."""
    yield build("release", "simulator", ["ringside_simulator"])
    yield ctest("release", "simulator", BESIDE)
    if options.sanitized:
        yield build("asan", "simulator", ["ringside_simulator"])
        yield ctest("asan", "simulator", BESIDE, needs=("build asan simulator", "build release simulator"))
    if "slow simulations" in groups:
        yield build("release", "slow", ["test_core"])
        yield ctest("release", "slow", BESIDE)

    # Unit tests are compiled in one build only. Under a sanitizer, those with real clocks fill both cores.
    units, lane = ("asan", CLOCKS) if options.sanitized else ("release", BESIDE)
    features = sorted(f"test_{file.parent.name}" for file in ROOT.glob("daemon/*/feature.cpp"))
    yield build(units, "clocks", ["test_net", "test_state", "test_service", *features])
    yield ctest(units, "clocks", lane, *([] if "epoll" in groups else ["-E", "_on_epoll$"]))
    if "gossip" in groups:
        yield build("release", "gossip", ["test_core", "ringside_sim_tool"])
        yield ctest("release", "gossip", BESIDE)
    yield build(units, "unit", ["test_proto", "test_fuzz", *(["test_core"] if options.sanitized else [])])
    yield ctest(units, "unit", BESIDE)
    if "fuzzing" in groups:
        yield build("asan", "fuzzing", ["fuzzers"])
        yield ctest("asan", "fuzzing", CLOCKS)
    if options.nightly:
        yield build("tsan", "clocks", ["test_net"])
        yield ctest("tsan", "clocks", CLOCKS, "-R", "^test_net")
    yield build("release", "allocations", ["test_allocations"])
    yield ctest("release", "allocations", BESIDE)
    if "benchmarks" in groups:
        yield build("release", "benchmarks", BENCHMARKS)
        yield ctest("release", "benchmarks", ALONE)
    yield ctest("release", "demo", ALONE, needs=("build release daemon",))


def plan(options, groups):
    return [configure("release", options), Step("fetch peers", BESIDE, fetch_peers),
            *([configure("asan", options)] if options.sanitized else []),
            ctest("release", "style", BESIDE, needs=("configure release",)),
            *process_steps(options, groups), *ctest_steps(options, groups)]


def choose(options):
    """The groups with their reasons, and the parts of the nightly tests."""
    by_day = [name for name in GROUPS if name != "slow simulations"]
    if options.nightly:
        return dict.fromkeys(GROUPS, "--nightly"), range(1, selection.NIGHTLY_PARTS + 1)
    if options.all:
        return dict.fromkeys(by_day, "--all"), []
    if not options.changed:
        return {"gossip": "by default", **({"slow": "--slow"} if options.slow else {})}, []
    base, paths = selection.change(options.base)
    groups, part = selection.choose(paths, options.hash or "".join(selection.git("rev-parse", "HEAD")))
    if not paths:
        return dict.fromkeys(by_day, "git shows no change"), [part]
    print(f"{len(paths)} files differ from {base}")
    return groups, [part]


def omissions(options, groups, parts):
    if not options.sanitized:
        yield f"left out, `scripts/test --changed` runs it: {ONLY_CI}"
    if not options.nightly:
        yield f"groups left out: {', '.join(name for name in GROUPS if name not in groups) or 'none'}"
        exception = f" except for part {parts[0]} of {selection.NIGHTLY_PARTS} of pytest in the chosen groups" if parts else ""
        yield f"left out{exception}: {ONLY_NIGHTLY}"
        yield "`scripts/test --nightly` runs everything"


def parse_options():
    parser = argparse.ArgumentParser(prog="scripts/test", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter,
                                     epilog="scripts/lib/selection.py lists the groups.", allow_abbrev=False)
    add = parser.add_argument
    add("--slow", action="store_true", help="besides: the slow files of the tests with real processes")
    add("--changed", action="store_true", help=f"what CI runs. --slow, and besides: {ONLY_CI}; the groups that the changed paths "
        "choose; one more group and a part of --nightly, both drawn from the commit's hash")
    add("--all", action="store_true", help="the same with all groups except the slow simulations, and with no part of --nightly")
    add("--nightly", action="store_true", help=f"everything. --all, and besides: the slow simulations; {ONLY_NIGHTLY}")
    add("--base", help="the commit with which --changed compares "
        "(default: the upstream branch if the checkout differs from it, or the parent commit)")
    add("--hash", help="--changed draws from this text in place of the commit's hash")
    add("--dry-run", action="store_true", help="only print the choice and the steps")
    add("--fuzz-seconds", type=int, default=15, help="for each fuzz target, two at a time (default %(default)s)")
    add("--without-dapr", action="store_true", help="build without the adapter for Dapr, and leave out its tests")
    options = parser.parse_args()
    if (options.base or options.hash) and not options.changed:
        parser.error("--base and --hash need --changed")
    if options.base and not selection.git("merge-base", options.base, "HEAD"):
        parser.error(f"--base: this clone has no history in common with {options.base}; check the name, or fetch it")
    options.all |= options.nightly
    options.sanitized = options.all or options.changed
    return options


def main():
    options = parse_options()
    groups, parts = choose(options)
    steps = plan(options, groups)
    print(*(f"group {name}: {reason}" for name, reason in groups.items()), *omissions(options, groups, parts), sep="\n")
    if options.dry_run:
        print(f"\n{'step':<28}{'lane':<10}needs")
        print(*(f"{step.name:<28}{step.lane.name:<10}{', '.join(step.needs)}" for step in steps), sep="\n")
        return
    for_pytest["RINGSIDE_NIGHTLY_PARTS"] = " ".join(map(str, parts))
    if options.without_dapr:
        os.environ["RINGSIDE_WITHOUT_DAPR"] = "1"
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # an exception would wait for the steps of the other threads
    started = time.monotonic()
    shutil.rmtree(RESULTS, ignore_errors=True)
    RESULTS.mkdir(parents=True)
    for step in run_all(steps):
        found.append(Result("not run", step, "failed", "a step that it needs has not succeeded"))
    if os.environ.get("CI"):
        found.extend(results.unlisted_skips(found, ROOT / "tests" / "skips.txt"))

    used = os.times()
    print(f"\nall of it took {time.monotonic() - started:.0f} s, {used.children_user + used.children_system:.0f} s of CPU")
    print(*omissions(options, groups, parts), sep="\n")
    print(*results.summary(found), sep="\n")
    outcomes = {result.outcome for result in found}
    sys.exit(1 if "failed" in outcomes or "passed" not in outcomes else 0)


if __name__ == "__main__":
    main()
