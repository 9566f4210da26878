#!/usr/bin/env python3
"""The benchmark of Dapr's actors: `scripts/dev bench dapr`.

An actor counts its calls, in an app in C++ (actor_app.cpp) that saves the count in each call. Its sidecar is a ringside with
`listen.dapr` and a file as the store, or Dapr's own with SQLite or Redis. RINGSIDE_DAPRD names a folder with Dapr's programs; without it
only ringside is measured.

  many  10,000 actors, 64 clients
  one   one actor, 64 clients
  calm  10,000 actors, one client
"""
import argparse
import contextlib
import http.client
import json
import pathlib
import random
import shutil
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path[:0] = [str(ROOT / "scripts" / "lib")]
import daprd  # noqa: E402
import measure  # noqa: E402
from cluster import Cluster  # noqa: E402
from processes import Process, accepts, cpu_seconds, free_port, wait_until  # noqa: E402
from proxies import Scenario  # noqa: E402

OURS, SQLITE, REDIS = "ringside, file", "Dapr, SQLite", "Dapr, Redis"
PARTS = {"many": (10_000, 64), "one": (1, 64), "calm": (10_000, 1)}  # actors, clients
PATH = "/v1.0/actors/counter/{}/method/count"


class Stands:
    """Starts the sidecars and their apps. Leaving the `with` block ends them."""

    def __init__(self, build, folder):
        self.build, self.folder, self.ends, self.apps = build, pathlib.Path(folder), contextlib.ExitStack(), {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.ends.close()

    def spawn(self, name, argv, port):
        process = Process(name, argv, self.folder / f"{name}.log")
        self.ends.callback(process.stop)
        wait_until(lambda: accepts(port), 10, f"{name} listens", [process])
        return process

    def app(self, name, sidecar):
        port = free_port()
        self.apps[name] = self.spawn(f"app-of-{name}".replace(" ", "-"), [self.build / "bench_actor_app", port, sidecar], port)
        return port

    def ringside(self):
        sidecar = free_port()
        cluster = self.ends.enter_context(Cluster(self.build / "ringside", self.folder))
        cluster.add("a", app_address=f"127.0.0.1:{self.app(OURS, sidecar)}",
                    flags=["--listen-dapr", f"127.0.0.1:{sidecar}", "--state-store", f"file:{self.folder}/ringside.db"])
        cluster.start()
        return sidecar, cluster.processes()

    def dapr(self, name, redis_port=None):
        sidecar = free_port()
        dapr = daprd.Dapr(self.folder / ("redis" if redis_port else "sqlite"), redis_port)
        self.ends.callback(dapr.stop)
        dapr.add(self.app(name, sidecar), sidecar)
        return sidecar, list(dapr.processes)

    def all(self):
        """{name: (port, processes beside the app)}"""
        found = {OURS: self.ringside()}
        if not daprd.PROGRAMS:
            print("skipped: Dapr (RINGSIDE_DAPRD does not name a folder with its programs)", file=sys.stderr)
            return found
        found[SQLITE] = self.dapr(SQLITE)
        if shutil.which("redis-server"):
            port = free_port()
            redis = self.spawn("redis", ["redis-server", "--bind", "127.0.0.1", "--port", port, "--dir", self.folder, "--save", "",
                                         "--appendonly", "yes", "--appendfsync", "everysec"], port)
            found[REDIS] = self.dapr(REDIS, port)
            found[REDIS][1].append(redis)
        return found


def count(port, actor):
    """Calls the actor once. None: it is not there yet."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
    try:
        connection.request("POST", PATH.format(actor))
        response = connection.getresponse()
        return int(response.read()) if response.status == 200 else None
    except OSError:
        return None
    finally:
        connection.close()


def run(part, stands, standing, options):
    actors, clients = PARTS[part]
    names = [f"{part}-{n}" for n in range(actors)]
    scenarios = [Scenario(name, port, random.sample(names, actors), processes) for name, (port, processes) in standing.items()]
    app_before = {name: cpu_seconds(app.pid) for name, app in stands.apps.items()}
    results = measure.rounds(scenarios, lambda s: [options.build / "bench_load", s.port, clients, options.warmup, options.seconds,
                                                   "POST", PATH], options.rounds)
    for name, rounds in results.items():
        calls = sum(r["total"] for r in rounds)
        rounds[-1]["app_us"] = 1e6 * (cpu_seconds(stands.apps[name].pid) - app_before[name]) / calls
        if name == OURS and actors == 1 and count(standing[name][0], names[0]) != calls + 1:
            sys.exit(f"bench: {name}: the counter is not the number of calls")
    if options.json:
        print(json.dumps(results, indent=1))
    else:
        table(part, results)
    if errors := sum(r["errors"] for r in results[OURS]):
        sys.exit(f"bench: {OURS}: {errors} calls failed")


def table(part, results):
    actors, clients = PARTS[part]
    print(f"\n{f'actors: {actors:,}, clients: {clients}':<32}{'calls/s':>9} {'':<19}{'p50 ms':>8}{'p99 ms':>8}{'CPU us':>8}{'MiB':>7}{'app us':>8}{'failed':>8}"
          "   ringside / this: calls/s, p50, CPU, MiB")
    ours = results[OURS]
    for name, rounds in results.items():
        ratios = [measure.median(ours, field) / measure.median(rounds, field) for field in ("rps", "p50_us", "cpu_us", "rss_mib")]
        print(f"{name:<32}{measure.median(rounds, 'rps'):>9,.0f} {measure.spread(rounds):<19}"
              f"{measure.median(rounds, 'p50_us') / 1000:>8.2f}{measure.median(rounds, 'p99_us') / 1000:>8.2f}"
              f"{measure.median(rounds, 'cpu_us'):>8.1f}{measure.median(rounds, 'rss_mib'):>7.0f}{rounds[-1]['app_us']:>8.1f}{sum(r['errors'] for r in rounds):>8}"
              + ("" if name == OURS else "   " + ", ".join(f"{ratio:.2f}" for ratio in ratios)))


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev bench dapr", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    measure.add_options(parser, ",".join(PARTS))
    options = parser.parse_args()
    options.build = pathlib.Path(options.build).resolve()
    if not options.json:
        print(f"{options.rounds} interleaved rounds of {options.seconds:g} s; medians, spread of the rounds in brackets; CPU of a call and "
              "memory are those of all processes beside the app")
    with tempfile.TemporaryDirectory(prefix="ringside-bench-") as folder, Stands(options.build, folder) as stands:
        standing = stands.all()
        for name, (port, processes) in standing.items():
            wait_until(lambda port=port: count(port, "first"), 60, f"{name}: the app has the actors", processes)
        for part in options.only.split(","):
            run(part, stands, standing, options)


if __name__ == "__main__":
    main()
