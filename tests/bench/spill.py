#!/usr/bin/env python3
"""The benchmark of popular keys: `scripts/dev bench spill`.

Ten apps have 4 slots each, and need 20 ms for a request. Further requests wait in the app. Clients ask for 1,000 keys, whose
popularity follows Zipf's law with the exponent 1.0. They send in an open loop with Poisson arrivals, through three entries.

  haproxy  three HAProxys with `hash-type consistent` and `hash-balance-factor 125`
  spill    ten ringsides with default settings, three of which are the entries, and a route with `spill: true`
  ring     the same ringsides, and a route without it

All candidates of a round get the same requests at the same times. Each round has other names for the keys, because it is luck
whether two popular keys have one owner. A key's owner at HAProxy is the server that an idle HAProxy chooses. Times are those of
the requests that were served. A missed target or a refusal does not fail the benchmark; any other failed request does.
"""
import argparse
import contextlib
import http.client
import math
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent.parent / "scripts" / "lib"))
import measure  # noqa: E402
from overload import metrics  # noqa: E402
from processes import accepts, free_port, wait_until  # noqa: E402
from proxies import Bench, Scenario  # noqa: E402
from state import verdict  # noqa: E402

APPS, SLOTS, WORK_MS, ENTRIES, KEYS = 10, 4, 20, 3, 1000
CAPACITY = APPS * SLOTS * 1000 / WORK_MS
NAMES = {"haproxy": "HAProxy, hash-balance-factor 125", "spill": "ringside, spill", "ring": "ringside, no spill"}

HAPROXY = """
defaults
  mode http
  timeout connect 5s
  timeout client 60s
  timeout server 60s
listen entry
  bind 127.0.0.1:{port}
  balance hdr(X-Key)
  hash-type consistent
  hash-balance-factor 125
{servers}
"""
ROUTES = {"spill": '{match: /spill, key: "{header:X-Key}", spill: true}', "ring": '{match: /ring, key: "{header:X-Key}"}'}


class SpillBench(Bench):
    def __init__(self, options, folder):
        super().__init__(options.build, folder)
        self.cluster.binary = options.binary or self.binary
        self.routes = [route for name, route in ROUTES.items() if name in options.only.split(",")]
        self.program, self.app = self.folder / "spill", {f"app{number}": free_port() for number in range(APPS)}

    def __enter__(self):
        subprocess.run(["go", "build", "-o", self.program, HERE / "spill.go"], check=True)
        ports = list(self.app.values())
        apps = self.spawn("apps", [self.program, "apps", SLOTS, WORK_MS, *(f"{name}={port}" for name, port in self.app.items())], ports[0])
        wait_until(lambda: all(map(accepts, ports)), 10, "the apps listen", [apps])
        return self

    def haproxy(self):
        """The entries' ports, the processes, and a function that gives the owners of keys."""
        ports = [free_port() for _ in range(ENTRIES)]
        servers = "\n".join(f"  server {name} 127.0.0.1:{port}" for name, port in self.app.items())
        configs = {port: self.write(f"haproxy-{port}.cfg", HAPROXY.format(port=port, servers=servers)) for port in ports}
        daemons = [self.spawn(f"haproxy {port}", ["haproxy", "-db", "-f", config], port) for port, config in configs.items()]

        def owners(keys):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", ports[0], timeout=60)) as connection:
                for key in keys:
                    connection.request("GET", "/idle", headers={"X-Key": key})
                    yield connection.getresponse().read().decode()

        return ports, daemons, owners

    def ringside(self):
        """The same. The app is named by a flag, because app_address would change the settings of the health check."""
        config, ports = self.write("routes.yaml", f"routes: [{', '.join(self.routes)}]"), [free_port() for _ in self.app]
        hosts = [self.cluster.add(name, flags=["--config", config, "--app-port", app_port, "--listen-ingress", f"127.0.0.1:{port}"])
                 for (name, app_port), port in zip(self.app.items(), ports)]
        self.cluster.start()
        for host in hosts:
            host.version_of_ring(APPS)
        return ports[:ENTRIES], self.cluster.processes(), lambda keys: map(hosts[0].owner, keys)

    def refused_offers(self):
        return sum(metrics(host).get("ringside_offers_refused_total", 0) for host in self.cluster.hosts)

    def round(self, candidate, number, options):
        ports, daemons, owners = self.scenarios("haproxy" if candidate == "haproxy" else "ringside")
        keys = [f"key-{number}-{rank}" for rank in range(KEYS)]
        scenario = Scenario(NAMES[candidate], ports[0], [f"{key} {owner}" for key, owner in zip(keys, owners(keys))], daemons)
        before = self.refused_offers()
        result = measure.measure(scenario, [self.program, "load", f"/{candidate}", options.load * CAPACITY, options.warmup, options.seconds,
                                            number, *ports])
        return result | {"owner_percent": 100 * result["at_owner"] / max(result["sent"], 1),
                         "refused_offers_each": (self.refused_offers() - before) / result["total"]}


def table(results, options):
    def with_spread(rounds, field):
        values = [each[field] for each in rounds]
        return f"{statistics.median(values):>10.1f} {f'[{min(values):.1f} .. {max(values):.1f}]':<18}"

    print(f"{options.load * CAPACITY:,.0f} requests/s, {100 * options.load:g} % of the capacity; {options.rounds} interleaved rounds of "
          f"{options.seconds:g} s; medians, spread of the rounds in brackets\n"
          f"refused is the sum of all rounds; CPU is that of all proxies for one request\n\n"
          f"{'':<34}{'refused':>18}{'p50 ms':>9}{'p99 ms':>10}{'':<19}{'at owner %':>10}{'':<19}{'CPU us':>6}")
    for name, rounds in results.items():
        refused = f"{sum(each['refused'] for each in rounds):,} of {sum(each['sent'] for each in rounds):,}"
        print(f"{NAMES[name]:<34}{refused:>18}{measure.median(rounds, 'p50_ms'):>9.1f}{with_spread(rounds, 'p99_ms')}"
              f"{with_spread(rounds, 'owner_percent')}{measure.median(rounds, 'cpu_us'):>6.0f}")
    if "spill" not in results:
        return
    refused = sum(each["refused"] for each in results["spill"])
    print(f"\nspill: {refused:,} refused, {verdict(refused, 0, float.__le__)}\n"
          f"   members refused {measure.median(results['spill'], 'refused_offers_each'):.2f} offers for each request")
    if "haproxy" in results:
        p50, p99, owner = (round(measure.median(results["spill"], field) / (measure.median(results["haproxy"], field) or math.nan), 2)
                           for field in ("p50_ms", "p99_ms", "owner_percent"))
        print(f"   p50       {p50:.2f} x HAProxy\n   p99       {p99:.2f} x HAProxy, {verdict(p99, 1, float.__le__)}\n"
              f"   at owner  {owner:.2f} x HAProxy, {verdict(owner, 1)}")


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev bench spill", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    measure.add_options(parser, ",".join(NAMES))
    parser.add_argument("--binary", type=pathlib.Path, help="another ringside than that of --build")
    parser.add_argument("--load", type=float, default=0.7, help="share of the apps' capacity (default %(default)s)")
    parser.set_defaults(rounds=7, seconds=5, warmup=1)
    options, chosen = measure.parse_parts(parser, NAMES, "load")
    if missing := [program for program in {"go", "haproxy"} & {"go", *chosen} if not shutil.which(program)]:
        sys.exit(f"bench: not installed, or not on the PATH: {', '.join(missing)}; run `scripts/bootstrap bench`")
    results = {name: [] for name in chosen}
    with tempfile.TemporaryDirectory(prefix="ringside-bench-") as folder, SpillBench(options, folder) as bench:
        for number in range(options.rounds):
            for name in chosen:
                print(f"round {number + 1} of {options.rounds}: {NAMES[name]}", file=sys.stderr, flush=True)
                results[name].append(bench.round(name, number, options))
    measure.report(results, options, table)


if __name__ == "__main__":
    main()
