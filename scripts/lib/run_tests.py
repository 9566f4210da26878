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
from concurrent.futures import ThreadPoolExecutor

import results
from results import Result

FILES_AT_ONCE = 2  # workers of pytest; each runs one file at a time
SHORT_FILES_AT_ONCE = 4  # without the long tests and the sanitizers, most of the time is spent waiting
UNITS_AT_ONCE = 2  # entries of CTest; they compute, so more of them than cores gain nothing
TEST_SECONDS = 900  # a Python test that takes longer hangs; tests/CMakeLists.txt has the limits of CTest
STEP_SECONDS = 7200
MONKEY_SECONDS = {"release": "30", "asan": "180", "tsan": "30"}
ONLY_ALL = ("app servers, stateful frameworks, Dapr's SDKs, containers, Kubernetes and the browser; epoll as well as io_uring; "
            "the benchmarks, briefly; unit tests and real processes with assertions, under AddressSanitizer, UBSan and "
            "ThreadSanitizer; clang; fuzzing")
ONLY_NIGHTLY = ("the tests with the marker `nightly`; the slow simulations; under the sanitizers, the tests without the marker "
                "`sanitized`; unit tests under ThreadSanitizer")

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
BUILDS = pathlib.Path(os.environ.get("RINGSIDE_BUILD") or ROOT / "build").resolve()
RESULTS = BUILDS / "results"
UNIT_TESTS = ["test_proto", "test_state", "test_service", "test_net", "test_fuzz"]  # and test_core, which wants an optimised build
OPTIMISED = ["test_core", "test_allocations", "ringside_sim_tool", "ringside_simulator"]
BENCHMARKS = ["bench_actor_app", "bench_app", "bench_load", "bench_open_load", "bench_relay", "bench_ring", "bench_ring_change",
              "bench_tchannel_app", "bench_tchannel_load"]
SANITIZED = {"asan": [*UNIT_TESTS, "test_core", "fuzzers", "ringside", "ringside_simulator"], "tsan": ["ringside"]}
PATIENT = ["nice", "-n", "19"]

found = []  # the results of all steps


def run(step, command, environment=None, shown=False):
    """Returns the exit code and the output. The command has a process group, which ends with it and with this program."""
    print(f"== {step}\n", end="", flush=True)
    bounded = ["setpriv", "--pdeathsig", "INT", "timeout", "--signal=INT", "--kill-after=60", STEP_SECONDS, *command]
    log = RESULTS / f"{step.replace(' ', '-')}.log"
    with (open(log, "w", encoding="utf-8", buffering=1) as file,
          subprocess.Popen([str(word) for word in bounded], cwd=ROOT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                           stderr=subprocess.STDOUT, text=True, errors="replace",
                           env={**os.environ, "UBSAN_OPTIONS": "print_stacktrace=1", **(environment or {})}) as child):
        for line in child.stdout:
            file.write(line)
            if shown:
                print(line, end="", flush=True)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(child.pid, signal.SIGKILL)
    return child.returncode, log.read_text(encoding="utf-8")


def record(step, started, code, output, new):
    """Keeps the results of a step. A bad exit code is a failure even if no result explains it."""
    if code != 0 and not any(result.outcome == "failed" for result in new):
        new = [*new, Result(step, f"exit code {code}", "failed", results.cause(output))]
    found.extend(new)
    print(f"   {step}: {results.count(new) if new else 'done'} in {time.monotonic() - started:.0f} s\n", end="", flush=True)


def prepare(step, command):
    """A step that works is no test passed. One that does not is a failure, and what needs it is left out."""
    started = time.monotonic()
    code, output = run(step, command)
    if code == 0 and "warning:" in output:
        print(f"   {step}: {output.count('warning:')} warnings; CI would refuse them")
    record(step, started, code, output, [])
    return code == 0


def configure(preset, *settings):
    werror = f"-DRINGSIDE_WERROR={'ON' if os.environ.get('CI') else 'OFF'}"
    dapr = f"-DRINGSIDE_DAPR={'OFF' if os.environ.get('RINGSIDE_WITHOUT_DAPR') else 'ON'}"
    shutil.rmtree(BUILDS / preset / "catch", ignore_errors=True)  # results of an earlier run; CMake makes the folder again
    return prepare(f"configure {preset}", ["cmake", "--preset", preset, "-B", BUILDS / preset, werror, dapr, *settings])


def simulator_time(everything):
    return f"-DRINGSIDE_SIMULATOR_SECONDS={180 if everything else 60}"


def build(preset, targets, under=()):
    return prepare(f"build {preset} from {targets[0]}", [*under, "ninja", "-C", BUILDS / preset, *targets])


def ctest(preset, label, *choice):
    step, started = f"ctest {preset} {label}", time.monotonic()
    junit, catch = RESULTS / f"{step.replace(' ', '-')}.xml", BUILDS / preset / "catch"
    code, output = run(step, ["ctest", "--test-dir", BUILDS / preset, "-L", f"^{label}$", *choice, "-j", UNITS_AT_ONCE,
                              "--no-tests=error", "--output-on-failure", "--test-output-truncation", "head", "--output-junit", junit],
                       shown=True)
    record(step, started, code, output, list(results.of_ctest(preset, junit, catch)))


def pytest(preset, markers, environment, on_epoll=False, workers=FILES_AT_ONCE):
    """A test may not notice that a daemon has ended, so every report of a sanitizer or of an assertion is a failure of its own."""
    where = f"{preset} on epoll" if on_epoll else preset
    step, started = f"pytest {where}", time.monotonic()
    junit = RESULTS / f"{step.replace(' ', '-')}.xml"
    environment = {**environment, "RINGSIDE_BINARY": str(BUILDS / preset / "ringside"), "RINGSIDE_MONKEY_SECONDS": MONKEY_SECONDS[preset]}
    if on_epoll:
        environment["RINGSIDE_NET_IO"] = "epoll"
    if preset in SANITIZED:
        options = f"log_path={RESULTS}/report-{preset}:handle_abort=1:halt_on_error=1:print_stacktrace=1"
        environment |= {f"{name}_OPTIONS": options for name in ("ASAN", "UBSAN", "TSAN")}
    code, output = run(step, ["pytest-3", "tests", "-m", markers, "-n", workers, f"--timeout={TEST_SECONDS}", "--quiet",
                              "--durations=10", "--continue-on-collection-errors", f"--junitxml={junit}"], environment, shown=True)
    reports = [Result(where, f"the sanitizer's {file.name}", "failed", file.read_text(errors="replace"))
               for file in sorted(RESULTS.glob(f"report-{preset}.*"))]
    record(step, started, code, output, [*results.of_pytest(where, junit), *reports])


def missing_peers():
    """The programs of others that the interop tests need, fetched once for all of them; what cannot be had is named."""
    code, output = run("fetch the peers of the interop tests", [sys.executable, "tests/interop/peers.py"])
    missing = output.strip().splitlines()[-1] if code == 0 else "{}"
    for name, reason in json.loads(missing).items():
        print(f"   {name} is missing, its tests are skipped: {reason}")
    return {"RINGSIDE_MISSING_PEERS": missing}


def optimised(nightly):
    """Long simulations need an optimised build; allocations are counted in what users run."""
    if build("release", OPTIMISED, PATIENT):
        ctest("release", "optimised")
        if nightly:
            ctest("release", "nightly")


def plain_units():
    """With the libraries of the release build, so that the daemon is compiled only once. Each group runs while the next is
    built. The longest runs come first, so that both cores are busy to the end."""
    groups = [(["test_net"], "threads", "-E", "_on_epoll$"),
              (OPTIMISED, "optimised"),
              (UNIT_TESTS, "unit", "-LE", "threads")]
    with ThreadPoolExecutor(len(groups)) as beside:
        runs = [beside.submit(ctest, "release", *choice) for targets, *choice in groups if build("release", targets, PATIENT)]
    for each in runs:
        each.result()


def sanitized_build(preset, fuzz_seconds):
    return configure(preset, f"-DRINGSIDE_FUZZ_SECONDS={fuzz_seconds}", simulator_time(True)) and build(preset, SANITIZED[preset], PATIENT)


def sanitized_units(built):
    """With a warm compiler cache these run while the release build's tests wait. They also try the second compiler: above all,
    the simulator's trace hashes must be those of g++."""
    if built.result():
        ctest("asan", "unit", "-LE", "threads")


def sanitized_tests(built, peers, nightly):
    """The tests with real processes under AddressSanitizer take as long as all the others, which therefore run beside them.
    Only the unit tests with threads run before: under that sanitizer they fill both cores, and their workers have real clocks."""
    chosen = "not release_only" if nightly else "sanitized and not release_only and not nightly"
    if "asan" in built:
        ctest("asan", "threads")
    with ThreadPoolExecutor(1) as beside:
        longest = beside.submit(pytest, "asan", chosen, peers) if "asan" in built else None
        if "asan" in built:
            ctest("asan", "fuzzing")
        if "tsan" in built:
            if nightly and build("tsan", ["test_net"], PATIENT):
                ctest("tsan", "threads")
            pytest("tsan", f"keyed and {chosen}", peers)
    if longest:
        longest.result()


def run_steps(everything, nightly, fuzz_seconds):
    by_day = "" if nightly else " and not nightly"
    with ThreadPoolExecutor(1) as beside:
        peers = beside.submit(missing_peers)
        configured = configure("release", simulator_time(everything))
        others = [beside.submit(ctest, "release", "style")] if configured else []
        released = configured and build("release", ["ringside", "ringside_pages"])
        if released and everything:  # the sanitized builds have the other unit tests
            others += [beside.submit(optimised, nightly), beside.submit(build, "release", BENCHMARKS, PATIENT)]
        elif released:
            others.append(beside.submit(plain_units))
        builds = {preset: beside.submit(sanitized_build, preset, fuzz_seconds) for preset in SANITIZED if everything}
        if everything:
            others.append(beside.submit(sanitized_units, builds["asan"]))
        if released and everything:
            pytest("release", "not data_plane" + by_day, peers.result())
            pytest("release", "data_plane" + by_day, peers.result(), on_epoll=True)
        elif released:
            pytest("release", "not long" + by_day, peers.result(), workers=SHORT_FILES_AT_ONCE)
        for other in others:
            other.result()
    sanitized_tests([preset for preset, job in builds.items() if job.result()], peers.result(), nightly)
    if released:
        ctest("release", "alone", *([] if everything else ["-R", "^demo$"]))


def main():
    parser = argparse.ArgumentParser(prog="scripts/test", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--all", action="store_true", help=f"besides: {ONLY_ALL}")
    parser.add_argument("--nightly", action="store_true", help=f"--all, and besides: {ONLY_NIGHTLY}")
    parser.add_argument("--fuzz-seconds", type=int, default=15, help="for each fuzz target, two at a time (default %(default)s)")
    parser.add_argument("--without-dapr", action="store_true", help="build without the adapter for Dapr, and leave out its tests")
    options = parser.parse_args()
    options.all |= options.nightly
    if options.without_dapr:
        os.environ["RINGSIDE_WITHOUT_DAPR"] = "1"
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # an exception would wait for the steps of the other thread
    started = time.monotonic()
    shutil.rmtree(RESULTS, ignore_errors=True)
    RESULTS.mkdir(parents=True)
    run_steps(options.all, options.nightly, options.fuzz_seconds)
    if os.environ.get("CI"):
        found.extend(results.unlisted_skips(found, ROOT / "tests" / "skips.txt"))

    print(f"\nall of it took {time.monotonic() - started:.0f} s")
    if not options.all:
        print(f"left out, `scripts/test --all` runs it: {ONLY_ALL}")
    elif not options.nightly:
        print(f"left out, `scripts/test --nightly` runs it: {ONLY_NIGHTLY}")
    print(*results.summary(found), sep="\n")
    outcomes = {result.outcome for result in found}
    sys.exit(1 if "failed" in outcomes or "passed" not in outcomes else 0)


if __name__ == "__main__":
    main()
