#!/usr/bin/env python3
"""The benchmark of keyed state: `scripts/dev bench state`.

An app counts the requests of each key (counter_app.py). The count is in the header Ringside-State, and ringside stores it in a file or
in PostgreSQL. Beside it stands the same app with the count in Redis (GET and SET) or in PostgreSQL (INSERT ON CONFLICT), behind a
ringside, too. Redis and the file are safe from a power cut after a second, PostgreSQL before each answer. After the rounds each counter
must equal the number of answers.

  counter  100 keys, 16 clients, with http.server and with uvicorn
  hot      one key, 64 clients, with uvicorn
  reads    GET requests with and without state, with uvicorn and with an app in C++
  cold     the first request for a key after the ring has changed, beside requests for keys that stayed
  shared   four ringsides with an app each write to one file: the longest time that a request waited
"""
import argparse
import contextlib
import http.client
import json
import pathlib
import random
import shutil
import statistics
import sys
import tempfile
import time
import unittest

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path[:0] = [str(ROOT / "scripts" / "lib"), str(ROOT / "tests" / "interop")]
import measure  # noqa: E402
import peers  # noqa: E402
import postgres  # noqa: E402
from cluster import Cluster, fetch  # noqa: E402
from processes import Process, accepts, free_port, wait_until  # noqa: E402
from proxies import Scenario  # noqa: E402

APP = ROOT / "tests" / "bench" / "counter_app.py"
KEYS, CLIENTS, HOT_CLIENTS = 100, 16, 64
NAMES = [f"key-{n}" for n in range(KEYS)]
IN_TURN = 20_000  # keys of the load generator, at random
MOVED_KEYS = 400  # of each round of `cold`; half of them move

FILE, OWN_POSTGRES = "Ringside-State, file", "Ringside-State, PostgreSQL"
REDIS, POSTGRES, NONE = "app with Redis", "app with PostgreSQL", "no store"
# Whose count it is: the store of ringside, and that of the app.
STORES = {FILE: ("file", "header"), OWN_POSTGRES: ("postgres", "header"), REDIS: (None, "redis"),
          POSTGRES: (None, "postgres"), NONE: (None, "header")}

# (part, candidate): least ratios to a base; base None: requests a second
GOALS = {
    ("http.server", FILE): [(REDIS, 1.5), (POSTGRES, 1.4)],
    ("http.server", OWN_POSTGRES): [(POSTGRES, 1.3)],
    ("uvicorn", FILE): [(REDIS, 2), (POSTGRES, 3), (None, 11_000)],
    ("uvicorn", OWN_POSTGRES): [(POSTGRES, 2)],
    ("hot", FILE): [(None, 6000)],
    ("hot", OWN_POSTGRES): [(None, 4000)],
    ("reads, uvicorn", FILE): [(NONE, 0.9)],
    ("reads, C++", FILE): [(NONE, 0.9)],
}
COLD_MORE_MS = {50: 0.2, 99: 2}
LONGEST_WAIT_MS = 200


class Stands:
    """Starts databases, ringsides and apps. Leaving the `with` block ends them."""

    def __init__(self, build, folder, packages, databases=("redis", "postgres")):
        self.build, self.folder, self.packages = build, pathlib.Path(folder), packages
        self.ends = contextlib.ExitStack()
        self.urls = {"header": "header"}
        self.databases = set(databases)
        self.server, self.stores = None, 0

    def __enter__(self):
        if "redis" in self.databases and shutil.which("redis-server"):
            self.urls["redis"] = self.start_redis()
        if "postgres" in self.databases and postgres.programs():
            self.server = self.ends.enter_context(postgres.Postgres())
            self.urls["postgres"] = self.url_without_password(self.server)
        for name in self.databases - set(self.urls):
            print(f"skipped: {name} is not installed (scripts/bootstrap bench)", file=sys.stderr)
        return self

    def __exit__(self, *_):
        self.ends.close()

    def start_redis(self):
        port = free_port()
        redis = Process("redis", ["redis-server", "--bind", "127.0.0.1", "--port", port, "--dir", self.folder, "--save", "",
                                  "--appendonly", "yes", "--appendfsync", "everysec"], self.folder / "redis.log")
        self.ends.callback(redis.stop)
        wait_until(lambda: accepts(port), 10, "Redis listens", [redis])
        return f"redis://127.0.0.1:{port}"

    def url_without_password(self, server):
        file = self.folder / "passfile"
        file.touch(0o600)
        file.write_text(f"*:*:*:*:{server.password}\n", encoding="ascii")
        return server.url.replace(f":{server.password}@", "@") + f"?passfile={file}"

    def new_store(self):
        """Clusters that shared one would take each other for the sides of a split."""
        self.stores += 1
        self.server.sql(f"CREATE DATABASE store{self.stores}")
        return self.server.store(database=f"store{self.stores}")

    def app(self, server, store="header"):
        return ["env", f"PYTHONPATH={self.packages}", sys.executable, APP, server, self.urls[store]]

    def cluster(self, name, store, apps, workers=0):
        """Ringsides, one for each of these apps; an app is a command, or the port of one that runs."""
        folder = self.folder / name.replace(" ", "-")
        folder.mkdir()
        cluster = self.ends.enter_context(Cluster(self.build / "ringside", folder))
        flags = ["--workers", str(workers)]
        if store:
            flags += ["--state-store", f"file:{folder}/state.db" if store == "file" else self.new_store()]
        for number, app in enumerate(apps):
            where = {"app_address": f"127.0.0.1:{app}"} if isinstance(app, int) else {"app_command": app}
            cluster.add("abcd"[number], flags=flags, **where)
        cluster.start()
        cluster.wait_agreed()
        return cluster

    def scenarios(self, part, server, names, keys):
        """One ringside and one app for each name whose store is installed."""
        found = []
        for name in names:
            store, app_store = STORES[name]
            if {store, app_store} - {None, "file"} <= set(self.urls):
                cluster = self.cluster(f"{part} {name}", store, [self.app(server, app_store)])
                found.append(scenario(name, cluster, [f"{part}-{name}-{n}".replace(" ", "") for n in range(keys)]))
        return found


def scenario(name, cluster, keys):
    return Scenario(name, cluster.hosts[0].api_port, random.choices(keys, k=IN_TURN), cluster.processes())


def counted(port, keys):
    """The sum of the counters."""
    connection = http.client.HTTPConnection("127.0.0.1", port)
    total = 0
    for key in set(keys):
        connection.request("GET", "/counter", headers={"Ringside-Key": key})
        total += int(connection.getresponse().read())
    connection.close()
    return total


def run(scenarios, options, clients, method="POST"):
    """{name: rounds}; the last round has the number of changes that were lost in all of them."""
    results = measure.rounds(scenarios, lambda s: [options.build / "bench_load", s.port, clients, options.warmup,
                                                   options.seconds, method], options.rounds)
    for each in scenarios:
        if method == "GET" or each.name == NONE:
            continue
        lost = sum(r["total"] for r in results[each.name]) - counted(each.port, each.keys)
        results[each.name][-1]["lost"] = lost
        if lost and each.name != REDIS:
            sys.exit(f"bench: {each.name}: {lost} of the requests that were answered are missing in the counters")
    return results


def verdict(value, limit, better=float.__ge__):
    return f"{'reached' if better(float(value), float(limit)) else 'missed'}: {limit:,g}"


def report(part, title, results, options):
    measure.report(results, options, lambda *_: table(part, title, results))


def table(part, title, results):
    bases = {name: "x " + name.removeprefix("app with ") for name in (REDIS, POSTGRES, NONE) if name in results}
    print(f"\n{title:<36}{'requests/s':>11} {'':<19}{'p50 ms':>8}{'p99 ms':>8}{'longest':>9}{'CPU us':>8}{'lost':>7}"
          + "".join(f"{text:>14}" for text in bases.values()) + "   goals")
    for name, rounds in results.items():
        goals = []
        for base, least in GOALS.get((part, name), []):
            if base is None:
                goals.append(f"{verdict(measure.median(rounds, 'rps'), least)} requests/s")
            elif base in results:
                goals.append(f"{verdict(measure.ratio(rounds, results[base]), least)} {bases[base]}")
        print(f"{name:<36}{measure.median(rounds, 'rps'):>11,.0f} {measure.spread(rounds):<19}"
              f"{measure.median(rounds, 'p50_us') / 1000:>8.2f}{measure.median(rounds, 'p99_us') / 1000:>8.2f}"
              f"{max(r['max_us'] for r in rounds) / 1000:>9.1f}{measure.median(rounds, 'cpu_us'):>8.1f}"
              f"{rounds[-1].get('lost', '-'):>7}"
              + "".join(f"{measure.ratio(rounds, results[base]):>14}" for base in bases) + f"   {'; '.join(goals)}".rstrip())


def counter(stands, options):
    for server in ("http.server", "uvicorn"):
        results = run(stands.scenarios(server, server, STORES, KEYS), options, CLIENTS)
        report(server, f"{server}, {KEYS} keys, {CLIENTS} clients", results, options)


def hot(stands, options):
    results = run(stands.scenarios("hot", "uvicorn", STORES, 1), options, HOT_CLIENTS)
    report("hot", f"uvicorn, one key, {HOT_CLIENTS} clients", results, options)


def store_values(port):
    for key in NAMES:
        if fetch(port, f"/v1/state/{key}", "PUT", body="1").status // 100 != 2:
            sys.exit(f"bench: the state of {key} was not stored")


def reads(stands, options):
    port = free_port()
    app = Process("app", [options.build / "bench_app", port, "a"], stands.folder / "app.log")
    stands.ends.callback(app.stop)
    wait_until(lambda: accepts(port), 10, "the app listens", [app])
    for server, where in (("uvicorn", stands.app("uvicorn")), ("C++", port)):
        scenarios = [scenario(name, stands.cluster(f"{server} {name}", STORES[name][0], [where]), NAMES) for name in (FILE, NONE)]
        store_values(scenarios[0].port)
        results = run(scenarios, options, CLIENTS, "GET")
        if server == "uvicorn" and counted(scenarios[0].port, NAMES) != KEYS:
            sys.exit("bench: the app did not get the state of all keys")
        report(f"reads, {server}", f"{server}, only reads", results, options)


def shared(stands, options):
    scenarios = [scenario(name, stands.cluster(name, STORES[name][0], [stands.app("uvicorn")] * 4), NAMES)
                 for name in (FILE, NONE)]
    results = run(scenarios, options, CLIENTS)
    report("shared", "four ringsides, one file", results, options)
    if not options.json:
        longest = max(r["max_us"] for r in results[FILE]) / 1000
        print(f"   longest time that a request waited: {longest:.1f} ms, {verdict(longest, LONGEST_WAIT_MS, float.__le__)} ms")


def ask(connection, key):
    """Milliseconds."""
    began = time.perf_counter()
    connection.request("POST", "/counter", headers={"Ringside-Key": key})
    connection.getresponse().read()
    return 1000 * (time.perf_counter() - began)


def cold(stands, options):
    """b leaves the ring and returns. Then its keys are cold, and those of a are warm."""
    cluster = stands.cluster("cold", "file", [stands.app("uvicorn")] * 2)
    a, b = cluster.hosts
    times = {"cold": [], "warm": []}
    for number in range(options.rounds):
        print(f"round {number + 1} of {options.rounds}: cold keys", file=sys.stderr, flush=True)
        b.get("/v1/drain", method="POST")
        wait_until(lambda: b.get("/v1/drain").json()["state"] == "drained", 10, "b is drained", [b.daemon])
        at = {host.name: http.client.HTTPConnection("127.0.0.1", host.api_port) for host in cluster.hosts}
        keys = [f"key-{number}-{n}" for n in range(MOVED_KEYS)]
        for key in keys:
            ask(at["a"], key)
        b.get("/v1/drain", method="DELETE")
        cluster.wait_agreed()
        owners = {key: b.owner(key) for key in keys}
        at["b"].connect()
        for key, owner in owners.items():
            if owner == "a":  # in its first seconds, a reads all keys again after a member has joined
                ask(at["a"], key)
            times["cold" if owner == "b" else "warm"].append(ask(at[owner], key))
        for connection in at.values():
            connection.close()
        lost = 2 * len(keys) + list(owners.values()).count("a") - counted(a.api_port, keys)
        if lost:
            sys.exit(f"bench: cold keys: {lost} of the requests that were answered are missing in the counters")
    if options.json:
        print(json.dumps(times))
    else:
        cold_table(times)


def cold_table(times):
    print(f"\n{'after a change of the ring':<36}{'p50 ms':>11}{'p99 ms':>11}{'requests':>10}")
    figures = {name: {p: statistics.quantiles(each, n=100)[p - 1] for p in COLD_MORE_MS} for name, each in times.items()}
    for name, of_it in figures.items():
        print(f"{f'request for a {name} key':<36}{of_it[50]:>11.2f}{of_it[99]:>11.2f}{len(times[name]):>10}")
    for p, most in COLD_MORE_MS.items():
        more = figures["cold"][p] - figures["warm"][p]
        print(f"   p{p} of a cold key: {more:.2f} ms more, {verdict(more, most, float.__le__)} ms")


PARTS = {"counter": counter, "hot": hot, "reads": reads, "cold": cold, "shared": shared}


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev bench state", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    measure.add_options(parser, ",".join(PARTS))
    options = parser.parse_args()
    options.build = pathlib.Path(options.build).resolve()
    try:
        packages = peers.need("frameworks/counter")
    except unittest.SkipTest as missing:
        print(f"skipped: {missing}")
        return

    if not options.json:
        print(f"{options.rounds} interleaved rounds of {options.seconds:g} s; medians, spread of the rounds in brackets; CPU is that "
              f"of the ringsides and apps")
    for name in options.only.split(","):
        with tempfile.TemporaryDirectory(prefix="ringside-bench-") as folder, Stands(options.build, folder, packages) as stands:
            PARTS[name](stands, options)


if __name__ == "__main__":
    main()
