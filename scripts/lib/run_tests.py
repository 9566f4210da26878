"""The steps behind scripts/test. Without options: style, unit tests, simulated clusters, clusters of real processes,
documents, the demo. Goes on after a failure, so that one run tells all; ends with the count of test cases.

Tests with real processes mostly wait for clocks. So they run while the rest is compiled, which has the lower priority.
A test that fails is never run again. With CI set, a skip that tests/skips.txt does not list is a failure.
"""
import argparse
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
BUILDS = pathlib.Path(os.environ.get("RINGSIDE_BUILD") or ROOT / "build")
UNIT_TESTS = ["test_proto", "test_core", "test_state", "test_service", "test_net", "test_fuzz"]
UNDER = {"test_state": [sys.executable, "scripts/lib/postgres.py"]}  # what starts it
FUZZ_SECONDS = 30  # for each target, two at a time
FUZZ_SEED = "1"  # a change is judged by what it does, not by luck; the nightly verb draws its seeds
BENCH_PROGRAMS = ["bench_actor_app", "bench_app", "bench_load", "bench_open_load", "bench_relay", "bench_ring", "bench_tchannel_app",
                  "bench_tchannel_load"]
SIMULATOR = BUILDS / "release" / "ringside_sim"
PROCESS_TESTS = ["tests/cluster", "tests/interop", "tests/packaging", "tests/docs", "tests/browser",
                 "tests/scenarios", "tests/monkey"]
LONG = {"tests/interop/test_app_servers.py": "24 set-ups of app servers beside HAProxy",  # file -> what it is
        "tests/interop/test_frameworks.py": "stateful frameworks while hosts come and go"}
# The files that test the data plane. With --all, the release build runs them on epoll, and the sanitized one on io_uring.
DATA_PLANE = [*(f"tests/cluster/test_{name}.py" for name in (
    "app_connections", "clients", "dapr", "drain", "event_streams", "forwarding", "held", "hostile_peers", "http2", "http_cases",
    "http_replies", "http_rules", "https", "ingress", "keys", "killed_owner", "leaving_clients", "next_owner", "proxy_protocol", "redirects", "rolling",
    "scatter", "security", "sessions", "slow_readers", "state", "streams", "tchannel")),
    *(f"tests/interop/test_{name}.py" for name in ("grpc", "relay", "websocket")), "tests/scenarios/test_requests.py"]
# The files that test keyed state. They also run under ThreadSanitizer.
KEYED = [f"tests/cluster/test_{name}.py" for name in (
    "dapr", "turns", "state", "stay", "alarms", "state_faults", "repeats", "response_fields", "stored_responses", "state_grpc",
    "public_clients", "dapr_faults", "state_rows")]
# With --all, every file outside these folders also runs under AddressSanitizer and UBSan.
RELEASE_ONLY = {"tests/packaging": "tests the packages and images, which contain the release build"}
SKIPS = ROOT / "tests" / "skips.txt"
MONKEY = "tests/monkey/test_monkey.py"
MONKEY_SECONDS = {"release": "30", "asan": "180", "tsan": "30"}
ON_EPOLL = {"RINGSIDE_NET_IO": "epoll"}
ONLY_ALL = [*LONG.values(), "real processes on epoll as well as on io_uring", "the unit tests compiled by clang, with AddressSanitizer and UBSan", "threads under ThreadSanitizer",
            "real processes under these sanitizers", "fuzzing"]
SANITIZED = {"asan": [*UNIT_TESTS, "fuzzers", "ringside"], "tsan": ["test_net", "ringside"]}
FIRST_LINES = 20
WERROR = "ON" if os.environ.get("CI") else "OFF"
ENVIRONMENT = {**os.environ, "UBSAN_OPTIONS": "print_stacktrace=1"}


class Count:
    adding = threading.Lock()
    passed = failed = 0
    failures = []  # where, and three lines of what was said: from the exception on, or else the last ones
    skipped = []  # reasons

    def succeed(self, times=1):
        with self.adding:
            self.passed += times

    def fail(self, where, output, times=1):
        with self.adding:
            self.failed += times
        self.failures.append((where, self.excerpt(output)))

    @staticmethod
    def excerpt(output):
        lines = [line for line in output.splitlines() if line.strip()]
        at = next((i for i, line in enumerate(lines) if re.match(r"\w*(Error|Exception)\b", line)), max(0, len(lines) - 3))
        return lines[at:at + 3]


count = Count()


class Section:
    """What a step prints. It comes out in one piece at the end, since steps run side by side."""

    printing = threading.Lock()

    def __init__(self, title):
        self.title, self.lines, self.started = title, [], time.monotonic()

    def say(self, text):
        self.lines.append(f"   {text}")

    def tail(self, text, lines=80):
        """The end of the text, after its first lines, which have the traceback of a failed test."""
        shown = text.splitlines()
        if len(shown) > lines + FIRST_LINES:
            shown[FIRST_LINES:-lines] = ["..."]
        self.lines += ["   | " + line for line in shown]

    def end(self, text):
        self.say(f"{text} in {time.monotonic() - self.started:.0f} s")
        with self.printing:
            print("", f"== {self.title}", *self.lines, sep="\n", flush=True)


def run(command, timeout=1800, more_environment=None, patient=False):
    """Exit code and output; 124 when it took too long. A patient command leaves the processors to the others."""
    command = [*(["nice", "-n", "19"] if patient else []), *(str(word) for word in command)]
    try:
        done = subprocess.run(command, cwd=ROOT, env={**ENVIRONMENT, **(more_environment or {})}, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
                              timeout=timeout, check=False)
        return done.returncode, done.stdout
    except subprocess.TimeoutExpired as late:
        return 124, (late.stdout or b"").decode(errors="replace") + f"\nstopped after {timeout} s"


def one(title, command, timeout=1800, patient=False):
    """A command that counts as one test."""
    section = Section(title)
    code, output = run(command, timeout, patient=patient)
    if code == 0:
        count.succeed()
    else:
        count.fail(title, output)
        section.tail(output)
    section.end("passed" if code == 0 else f"FAILED (exit code {code})")


def build(preset, targets, patient=False):
    """A build that works is no test passed; one that does not is a failure, and what needs it is left out."""
    section = Section(f"build {preset}: {' '.join(targets)}")
    code, output = run(["cmake", "--preset", preset, "-B", BUILDS / preset, f"-DRINGSIDE_WERROR={WERROR}"])
    if code == 0:
        code, output = run(["ninja", "-C", BUILDS / preset, *targets], timeout=3600, patient=patient)
    if code != 0:
        count.fail(f"build {preset}", output)
        section.tail(output)
    elif "warning:" in output:
        section.say(f"{output.count('warning:')} warnings; CI would refuse them")
    section.end("built" if code == 0 else "FAILED to build")
    return code == 0


def io_of(environment):
    return " on epoll" if ON_EPOLL.items() <= environment.items() else ""


def units(preset, *commands):
    """Catch2 binaries, two at a time; their test cases are counted one by one. Only test_net waits for real clocks."""
    section = Section(f"{', '.join(' '.join(command) for command in commands)} ({preset})")
    runs = [(command, {}) for command in commands] + [(command, ON_EPOLL) for command in commands if command[0] == "test_net"]
    with ThreadPoolExecutor(2) as pool:
        done = [pool.submit(run, [*UNDER.get(name, []), BUILDS / preset / name, *arguments], more_environment=environment,
                            patient=name != "test_net")
                for (name, *arguments), environment in runs]
    for (command, environment), result in zip(runs, done):
        count_unit(section, command[0] + io_of(environment), *result.result())
    section.end("all of them")


def count_unit(section, name, code, output):
    all_passed = re.search(r"All tests passed \(\d+ assertions? in (\d+) test cases?\)", output)
    # The summary's columns are "test cases: 12 | 11 passed | 1 failed"; any of them but the first may be missing.
    some_failed = re.search(r"^test cases:\s*(\d+)(?: \|\s*(\d+) passed)?", output, re.MULTILINE)
    if code == 0 and all_passed:
        passed, failed = int(all_passed[1]), 0
    elif some_failed:
        passed = int(some_failed[2] or 0)
        failed = max(1, int(some_failed[1]) - passed)
    else:
        passed, failed = 0, 1  # no summary: it crashed, or ran nothing
    skipped = re.findall(r"^skipped: (.*)$", output, re.MULTILINE)  # Catch counts them as passed
    count.skipped += skipped
    passed = max(0, passed - len(skipped))
    count.succeed(passed)
    section.say(f"{name}: {passed} passed, {failed} failed, {len(skipped)} skipped")
    if failed:
        where = re.findall(r"^(\S+\.cpp:\d+): FAILED", output, re.MULTILINE)
        count.fail(f"{name} {' '.join(where)}", output, failed)
        section.tail(output)


def process_tests(file, environment, preset="release"):
    """The tests of one file that start real processes, as a run of their own: one that hangs costs no result of others."""
    section = Section(f"{file.relative_to(ROOT)}{io_of(environment)} ({preset})")
    environment = {**environment, "RINGSIDE_BINARY": str(BUILDS / preset / "ringside"), "RINGSIDE_MONKEY_SECONDS": MONKEY_SECONDS[preset]}
    code, output = run([sys.executable, "-u", "-m", "unittest", "discover", "-v", "-s", file.parent, "-t", file.parent, "-p", file.name],
                       1200, environment)
    ran = re.search(r"^Ran (\d+) tests?", output, re.MULTILINE)
    skipped = re.findall(r"^(.*) \.\.\. skipped ['\"](.*)['\"]$", output, re.MULTILINE)
    # A test with several bad subtests is one failed test.
    reports = {}
    for report in re.split(r"^={70}$", output, flags=re.MULTILINE)[1:]:
        if what := re.match(r"\s*(?:FAIL|ERROR): (\S+ \(\S+\))", report):
            reports.setdefault(what[1], report.split("\nRan ")[0].rstrip("-\n"))
    total = int(ran[1]) if ran else 0
    if not reports and (code != 0 or total == 0 and not skipped):
        reports[file.name] = output
    for test, report in reports.items():
        count.fail(f"{test}, {preset}{io_of(environment)}", report)
        section.tail(report)
    count.skipped += [f"{test.strip()}: {reason}" for test, reason in skipped]
    # What fails or skips a whole class is not one of the tests that ran.
    others = [test for test in [*reports, *(test for test, _ in skipped)] if not test.startswith(("setUpClass", "setUpModule"))]
    passed = max(0, total - len(others))
    count.succeed(passed)
    section.end(f"{passed} passed, {len(reports)} failed, {len(skipped)} skipped")


def sanitized_processes(presets, files, peers):
    """A test may not notice that a daemon has ended, so every report of a sanitizer or of an assertion is a failure of its own."""
    with tempfile.TemporaryDirectory() as folder:
        options = f"log_path={folder}/report:handle_abort=1:halt_on_error=1:print_stacktrace=1"
        environment = {**peers, **{f"{name}_OPTIONS": options for name in ("ASAN", "UBSAN", "TSAN")}}
        wanted = {"asan": [file for file in files if str(file.parent.relative_to(ROOT)) not in RELEASE_ONLY],
                  "tsan": [ROOT / file for file in (MONKEY, *KEYED)]}
        runs = [(file, environment, preset) for preset in presets for file in wanted[preset]]
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda each: process_tests(*each), runs))
        for report in pathlib.Path(folder).iterdir():
            section, text = Section("the report of a sanitizer"), report.read_text(errors="replace")
            count.fail(section.title, text)
            section.tail(text, 120)
            section.end("FAILED")


def check_skips():
    """A test that is skipped because a tool could not be installed would otherwise be missed for ever."""
    lines = SKIPS.read_text(encoding="utf-8").splitlines()
    listed = [re.compile(line) for line in lines if line and not line.startswith("#")]
    for skip in dict.fromkeys(count.skipped):
        if not any(pattern.search(skip) for pattern in listed):
            count.fail(f"a skip that {SKIPS.relative_to(ROOT)} does not list", skip)


def missing_peers():
    """The programs of others that the interop tests need, fetched once for all of them; what cannot be had is named."""
    section = Section("what the interop tests fetch from npm, Go and GitHub")
    code, output = run([sys.executable, "tests/interop/peers.py"], 900)
    missing = output.strip().splitlines()[-1] if code == 0 else "{}"
    for name, reason in json.loads(missing).items():
        section.say(f"{name} is missing, its tests are skipped: {reason}")
    section.end("asked for")
    return {"RINGSIDE_MISSING_PEERS": missing}


def style():
    one("layers: the check finds planted mistakes", [sys.executable, "scripts/check_layers.py", "--self-test"])
    one("layers: who includes whom", [sys.executable, "scripts/check_layers.py"])
    one("mutations: each still fits the code", [sys.executable, "scripts/lib/mutations.py", "--fit"])
    one("faults for the random tester: each still fits the code", [sys.executable, "tests/monkey/planted.py", "--fit"])
    one("format (scripts/dev fmt repairs it)", [sys.executable, "scripts/lib/format_check.py"])


def plain_units():
    """With assertions, by the compiler that users have. The core's tests run in the release build."""
    names = [name for name in UNIT_TESTS if name != "test_core"]
    if build("dev", names, patient=True):
        units("dev", *([name] for name in names))


def optimised():
    """Long simulations need an optimised build; allocations are counted in what users run."""
    if not build("release", ["test_core", "test_allocations", "ringside_sim_tool", *BENCH_PROGRAMS], patient=True):
        return
    units("release", ["test_core", "*"], ["test_allocations"])
    for title, command in (
            ("the seeds that found something once", [SIMULATOR, "--regressions", "tests/sim/regressions.txt"]),
            ("how soon clusters agree, and what gossip costs, within the budgets", [sys.executable, "scripts/lib/budgets.py"]),
            ("200 seeds, 0 violations", [SIMULATOR, "--count", "200", "--twice-every", "100"]),
            ("an hour of loss without a false alarm", [SIMULATOR, "--lossy-hours", "1"])):
        one(f"simulator: {title}", command, 600, patient=True)


def alone():
    """What measures, and so wants the machine for itself."""
    for name, candidates, more in (("forward", "direct,relay,ringside,ringside_epoll,ringside_unix,ringside_tls", ["--connections", "16,1", "--body", "16"]),
                                   ("tchannel", "direct,relay,tchannel,http", []), ("state", "hot,cold", []),
                                   ("keys", "alarms,calls", ["--alarms", "1000"])):
        one(f"benchmark {name}: still runs",
            [sys.executable, f"tests/bench/{name}.py", "--build", BUILDS / "release", "--rounds", "1", "--seconds", "0.3",
             "--warmup", "0.1", "--only", candidates, *more], 120)
    one("benchmark ring: still runs",
        [sys.executable, "tests/bench/ring.py", "--build", BUILDS / "release", "--rounds", "1", "--seconds", "0.01"], 120)
    one("overload: twice an app's capacity for 5 s",
        [sys.executable, "tests/bench/overload.py", "--build", BUILDS / "release", "--seconds", "5", "--loose"], 120)
    one("demo", ["scripts/demo"], 600)


def main():
    parser = argparse.ArgumentParser(prog="scripts/test", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--all", action="store_true", help=f"besides: {'; '.join(ONLY_ALL)}")
    parser.add_argument("--fuzz-seconds", type=int, default=FUZZ_SECONDS, help=f"for each fuzz target (default {FUZZ_SECONDS})")
    options = parser.parse_args()
    started = time.monotonic()
    files = [file for folder in PROCESS_TESTS for file in (ROOT / folder).glob("test_*.py")
             if options.all or str(file.relative_to(ROOT)) not in LONG]
    files.sort(key=lambda file: file.stat().st_size, reverse=True)  # so that none of the long ones is left for the end
    with ThreadPoolExecutor(1) as beside:
        environment, others = beside.submit(missing_peers), [beside.submit(style)]
        released = build("release", ["ringside", "ringside_pages"])
        if released:
            others.append(beside.submit(optimised))
        if not options.all:  # else the sanitized builds have these tests
            others.append(beside.submit(plain_units))
        sanitized = {preset: beside.submit(build, preset, targets, patient=True)
                     for preset, targets in SANITIZED.items() if options.all}
        if released:
            runs = [(file, ON_EPOLL if options.all and str(file.relative_to(ROOT)) in DATA_PLANE else {}) for file in files]
            with ThreadPoolExecutor(2) as pool:
                list(pool.map(lambda each: process_tests(each[0], {**environment.result(), **each[1]}), runs))
        for other in others:
            other.result()
    # The second compiler: above all, the simulator's trace hashes are those of g++.
    if options.all and sanitized["asan"].result():
        units("asan", *([name] for name in UNIT_TESTS))
        one("fuzzing: the targets find nothing, the canary's fault is found",
            [sys.executable, "scripts/lib/fuzz.py", "--seconds", str(options.fuzz_seconds), "--seed", FUZZ_SEED])
    if options.all and sanitized["tsan"].result():
        units("tsan", ["test_net"])
    sanitized_processes([preset for preset, built in sanitized.items() if built.result()], files, environment.result())
    if released:
        alone()
    if os.environ.get("CI"):
        check_skips()

    print(f"\nall of it took {time.monotonic() - started:.0f} s")
    if not options.all:
        print(f"left out, `scripts/test --all` runs it: {'; '.join(ONLY_ALL)}")
    for reason in dict.fromkeys(count.skipped):
        print(f"skipped: {reason}")
    for where, lines in count.failures:
        print(f"failed: {where}", *(f"  {line}" for line in lines), sep="\n")
    skipped = f", {len(count.skipped)} skipped" if count.skipped else ""
    print(f"{count.passed} passed, {count.failed} failed{skipped}")
    sys.exit(1 if count.failed or not count.passed else 0)


if __name__ == "__main__":
    main()
