#!/usr/bin/env python3
"""One key drains a long backlog through a rolling restart: `scripts/dev bench backlog [JOBS]`.

Three members share a PostgreSQL server. A key sends jobs to itself, 100 in each turn. For the short backlogs, each turn's jobs are handled
before the next turn. For the long one, delivery is paused until all jobs are stored, and each member is restarted while they drain.
The cost of a job is the processor time of the daemons, the server and the app for sending and delivering it. The long backlog's includes the restarts.

The key also gets five requests a second throughout. The benchmark fails if a job is lost, repeated or out of order, if a request fails,
or if a member's cache exceeds state.memory. A missed target for the cost doesn't fail it.
"""
import argparse
import contextlib
import itertools
import os
import pathlib
import signal
import sys
import tempfile
import time
from dataclasses import dataclass

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
sys.path.insert(0, str(ROOT / "scripts" / "lib"))
from cluster import Cluster, fetch, route  # noqa: E402
from costs import server_seconds  # noqa: E402
from postgres import Postgres  # noqa: E402
from processes import Process, accepts, cpu_seconds, free_port, wait_until  # noqa: E402
from state import verdict  # noqa: E402
from streams import proc_number  # noqa: E402

MEMBERS, TURN, SHORT_JOBS, WARMUP_JOBS = 3, 100, 20_000, 2000
MEMORY_MIB = 64  # the default of state.memory
CHECK_PERIOD, STUCK_SECONDS = 0.2, 120


@dataclass
class Usage:
    """Seconds so far: of the clock, and of processor time."""
    wall: float
    daemons: float
    store: float
    app: float


def report(title, jobs, begin, end):
    """Prints a row, and returns its processor time per job in microseconds."""
    daemons, store, app = ((getattr(end, name) - getattr(begin, name)) / jobs * 1e6 for name in ("daemons", "store", "app"))
    print(f"{title:32}{jobs:10,}{jobs / (end.wall - begin.wall):9,.0f}{daemons:12.0f}{store:10.0f}{app:8.0f}{daemons + store + app:10.0f}", flush=True)
    return daemons + store + app


class Run:
    def __init__(self, cluster, server, app, app_port):
        self.cluster, self.server, self.app, self.app_port = cluster, server, app, app_port
        self.serving, self.ended_seconds = list(cluster.hosts), 0
        self.latencies, self.peak_cache, self.peak_resident = [], 0, 0
        self.checked_at = self.advanced_at = time.monotonic()
        self.done = 0  # the key's value at the last check

    def usage(self):
        daemons = self.ended_seconds + sum(cpu_seconds(host.daemon.pid) for host in self.cluster.hosts)
        return Usage(time.monotonic(), daemons, server_seconds(self.server), cpu_seconds(self.app.pid))

    def request(self, host, method, path):
        answer = fetch(host.api_port, path, method, timeout=STUCK_SECONDS)
        if not self.app.running():
            sys.exit(self.app.tail())
        if answer.status >= 300:
            sys.exit(f"{method} {path} got {answer.status} from {host.name}: {answer.body.decode()}\n{host.daemon.tail()}")
        return answer

    def check(self, key):
        """If it's time, sends the key a request and samples the members' memory."""
        began = time.monotonic()
        if began < self.checked_at + CHECK_PERIOD:
            return
        done = int(self.request(self.serving[len(self.latencies) % len(self.serving)], "POST", route(key, "/next"))["Next-Job"])
        self.checked_at = time.monotonic()
        self.latencies.append(self.checked_at - began)
        if done != self.done:
            self.done, self.advanced_at = done, self.checked_at
        for host in self.serving:
            metrics = self.request(host, "GET", "/metrics").body.decode()
            cache = int(metrics.partition("\nringside_state_bytes ")[2].split()[0])
            if cache > MEMORY_MIB << 20:
                sys.exit(f"{host.name} caches {cache:,} bytes, but state.memory is {MEMORY_MIB} MiB")
            self.peak_cache = max(self.peak_cache, cache)
            self.peak_resident = max(self.peak_resident, 1024 * proc_number(host.daemon, "status", "VmHWM"))

    def wait(self, key, condition, what):
        self.advanced_at = time.monotonic()
        while not condition():
            time.sleep(CHECK_PERIOD)
            self.check(key)
            if time.monotonic() > self.advanced_at + STUCK_SECONDS:
                sys.exit(f"gave up waiting until {what}: {self.done:,} jobs are done, and {self.stored(key):,} are stored")

    def stored(self, key):
        return int(self.server.sql(f"SELECT count(*) FROM ringside_messages WHERE key = '{key}'"))

    def send(self, key, jobs, drains_each_turn):
        owner = next(host for host in self.serving if host.name == self.serving[0].owner(key))
        for first in range(0, jobs, TURN):
            self.request(owner, "POST", route(key, f"/send/{first}/{TURN}"))
            if drains_each_turn:
                try:
                    fetch(self.app_port, f"/wait/{key}/{first + TURN}", timeout=STUCK_SECONDS)
                except OSError as error:
                    sys.exit(f"job {first + TURN - 1} of {key} hasn't arrived: {error}\n{self.app.tail()}")
            self.check(key)

    def verify(self, key, jobs):
        self.wait(key, lambda: self.stored(key) == 0, "the outbox is empty")
        if (done := int(self.request(self.serving[0], "GET", f"/v1/state/{key}").body)) != jobs:
            sys.exit(f"{key} has handled {done:,} of {jobs:,} jobs")

    def restart(self, host, key):
        self.serving.remove(host)
        host.daemon.kill(signal.SIGTERM)
        # WNOWAIT keeps the process in /proc, where its final processor time is.
        self.wait(key, lambda: os.waitid(os.P_PID, host.daemon.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT), f"{host.name} has stopped")
        self.ended_seconds += cpu_seconds(host.daemon.pid)
        host.daemon.wait()
        host.start_daemon()
        self.wait(key, lambda: host.ready() and self.cluster.agree(), f"{host.name} has rejoined")
        self.serving.append(host)

    def short_backlogs(self, jobs):
        self.send("warmup", WARMUP_JOBS, drains_each_turn=True)
        begin = self.usage()
        self.send("short", jobs, drains_each_turn=True)
        cost = report(f"backlogs of {TURN}", jobs, begin, self.usage())
        self.verify("short", jobs)
        return cost

    def long_backlog(self, jobs):
        key, self.done = "long", 0
        self.request(self.serving[0], "PUT", "/v1/pauses/job")
        begin = self.usage()
        self.send(key, jobs, drains_each_turn=False)
        report("long backlog: sending", jobs, begin, last := self.usage())
        self.request(self.serving[0], "DELETE", "/v1/pauses/job")

        # The owner goes first, so that the backlog moves even if it's too short to outlast all three restarts.
        owner, reported = self.serving[0].owner(key), 0
        restarts = dict(zip(itertools.count(3, 2), sorted(self.serving, key=lambda host: host.name != owner)))
        for tenth in range(1, 11):
            if host := restarts.get(tenth):
                if self.done == jobs:
                    print(f"  the backlog was gone before {host.name} restarted")
                self.restart(host, key)
            self.wait(key, lambda tenth=tenth: self.done >= jobs * tenth // 10, "the backlog has drained")
            if self.done > reported:
                title = f"  draining to {self.done / jobs:.0%}" + (f", {host.name} restarts" if host else "")
                report(title, self.done - reported, last, last := self.usage())
                reported = self.done
        cost = report("long backlog: in all", jobs, begin, last)
        self.verify(key, jobs)
        return cost


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("jobs", nargs="?", type=int, default=1_000_000, help="in the long backlog (default %(default)s)")
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build" / "release")
    parser.add_argument("--binary", type=pathlib.Path, help="a ringside to use instead of the build's")
    options = parser.parse_args()
    if options.jobs <= 0 or options.jobs % TURN:
        parser.error(f"the number of jobs must be a positive multiple of {TURN}")
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ringside-bench-")))
        server, port = stack.enter_context(Postgres()), free_port()
        app = Process("app", ["node", HERE / "backlog_app.js", port], folder / "app.log")
        stack.callback(app.stop)
        wait_until(lambda: accepts(port), 60, "the app listens", [app])
        cluster = stack.enter_context(Cluster(options.binary or options.build / "ringside", folder))
        for number in range(MEMBERS):
            cluster.add(f"m{number}", app_address=f"127.0.0.1:{port}", flags=["--state-store", server.store(), "--state-memory", f"{MEMORY_MIB}MiB"])
        cluster.start()
        cluster.wait_agreed()

        run = Run(cluster, server, app, port)
        print(f"{'':32}{'jobs':>10}{'per s':>9}{'daemons us':>12}{'store us':>10}{'app us':>8}{'total us':>10}")
        short = run.short_backlogs(min(options.jobs, SHORT_JOBS))
        run.latencies.clear()
        ratio = run.long_backlog(options.jobs) / short
        times = sorted(run.latencies)
        print(f"\nall {options.jobs:,} jobs took effect once and in order")
        print(f"cost of a job: {ratio:.2f} x that in a backlog of {TURN} ({verdict(ratio, 1.5, float.__le__)})")
        print(f"requests to the key: {len(times):,}, none failed; p50 {times[len(times) // 2] * 1000:.0f} ms, longest {times[-1] * 1000:.0f} ms")
        print(f"peak of any member: {run.peak_cache / 2**20:.2f} MiB cached (state.memory is {MEMORY_MIB} MiB), "
              f"{run.peak_resident / 2**20:.0f} MiB resident")


if __name__ == "__main__":
    main()
