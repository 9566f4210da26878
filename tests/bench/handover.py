#!/usr/bin/env python3
"""What the handover of keys costs: `scripts/dev bench handover`. --only chooses among the parts:

  idle        the longest wait of a key that is idle when it moves, in a drain and in a join
  release     from the end of a turn at the former owner to the beginning of the next one at the new owner
  crowd       the time of other keys' requests during the drain of a member with 100,000 keys in memory, 500 of them in long turns
  statements  the statements a second that 30 idle members send to PostgreSQL

`idle` and `statements` also measure the ringside that --against names. A failed request fails the benchmark; a missed target does not.
"""
import argparse
import asyncio
import collections
import contextlib
import itertools
import pathlib
import resource
import statistics
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "cluster"))
from placed import WAIT_SECONDS, App, Client, complete, for_each, lines, read_head  # noqa: E402
from postgres import Postgres  # noqa: E402
from support import Cluster, free_port, metric, wait_until  # noqa: E402
import measure  # noqa: E402

PACE = 0.002  # seconds between two measured requests of a client


class GatedApp(App):
    """It stores a value. A request with X-Gate first waits for the gate of its key."""

    def __init__(self, name):
        super().__init__(name)
        self.gates, self.began = collections.defaultdict(asyncio.Event), {}

    async def serve(self, reader, writer):
        _, asked = await read_head(reader)
        key = asked["ringside-key"]
        self.began[key] = time.monotonic()
        if "x-gate" in asked:
            await self.gates[key].wait()
        count = int(asked.get("ringside-state", 0)) + 1
        writer.write(lines("HTTP/1.1 200 OK", {"Ringside-State": count, "X-App": self.name, "Content-Length": 0}))
        return True


@contextlib.contextmanager
def new_cluster(binary):
    with tempfile.TemporaryDirectory(prefix="ringside-bench-") as folder, Cluster(binary, folder) as cluster:
        yield cluster


@contextlib.contextmanager
def two_hosts(binary, weight=1):
    """`weight` is that of the first."""
    with new_cluster(binary) as cluster:
        file = cluster.folder / "ringside.yaml"
        file.write_text(f"routes: [{{match: '/{{id}}', key: '{{id}}'}}]\nstate: {{store: 'file:{cluster.folder}/state.db'}}", encoding="utf-8")
        for name, its_weight in (("a", weight), ("b", 1)):
            app, port = GatedApp(name), free_port()
            host = cluster.add(name, app_address=app.address, flags=[
                "-c", file, "--listen-ingress", f"127.0.0.1:{port}", "--node-weight", its_weight])
            host.own_app, host.ingress_port = app, port
        cluster.start()
        cluster.wait_agreed()
        yield cluster.hosts


def keys_of(host, count):
    return list(itertools.islice((key for key in map(str, itertools.count()) if host.owner(key) == host.name), count))


def programs(options):
    return {"this build": options.build / "ringside"} | ({str(options.against): options.against.resolve()} if options.against else {})


def post(client, entry, key, headers=None):
    return asyncio.create_task(client.send(entry, f"/{key}", headers, "POST"))


async def until(condition, what):
    await asyncio.to_thread(wait_until, condition, WAIT_SECONDS, what, pause=0.05)


async def set_drained(host, other, drained):
    await asyncio.to_thread(host.get, "/v1/drain", method="POST" if drained else "DELETE")
    await asyncio.to_thread(other.version_of_ring, 1 if drained else 2)


async def times_during(work, entry, *groups):
    """Returns the milliseconds of the requests for each group of keys. One client asks for a group's keys in turn."""
    async def times_of(keys):
        client, times = Client(), []
        for key in itertools.takewhile(lambda _: not times or not task.done(), itertools.cycle(keys)):
            began = time.monotonic()
            await post(client, entry, key)
            times.append(1000 * (time.monotonic() - began))
            await asyncio.sleep(PACE)
        return times

    task = asyncio.create_task(work)
    return (await asyncio.gather(task, *map(times_of, groups)))[1:]


def idle(options):
    async def move(a, b, drained):
        await set_drained(a, b, drained)
        await asyncio.sleep(0.5)

    longest = collections.defaultdict(list)
    with contextlib.ExitStack() as stack:
        clusters = {name: stack.enter_context(two_hosts(binary)) for name, binary in programs(options).items()}
        keys = {name: keys_of(a, 200) for name, (a, _) in clusters.items()}
        for _, how, (name, (a, b)) in itertools.product(range(options.rounds), ("drain", "join"), clusters.items()):
            times, = complete(times_during(move(a, b, how == "drain"), b, keys[name]))
            longest[how, name].append(max(times))
    print("the longest request of idle keys in a move, in ms (target: no more than with commit a09b4011)")
    for (how, name), each in longest.items():
        print(f"  {f'{how}, {name}':<44}median {statistics.median(each):.1f} [{min(each):.1f} .. {max(each):.1f}]")


async def begin_turns(owner, keys):
    turns = [post(Client(), owner, key, {"X-Gate": 1}) for key in keys]
    await until(lambda: len(owner.own_app.gates) == len(keys), "the long turns have begun")
    return turns


def release(options):
    async def delays(a, b, keys):
        turns, times = await begin_turns(a, keys), []
        await set_drained(a, b, True)
        following = [post(Client(), b, key) for key in keys]
        await asyncio.sleep(0.5)
        for key, *requests in zip(keys, turns, following):
            await asyncio.sleep(0.037)  # in step with no timer of the daemon
            ended = time.monotonic()
            a.own_app.gates[key].set()
            await asyncio.gather(*requests)
            times.append(1000 * (b.own_app.began[key] - ended))
        return times

    with two_hosts(options.build / "ringside") as (a, b):
        times = complete(delays(a, b, keys_of(a, 50)))
    if min(times) < 0:
        raise RuntimeError("a turn has begun before the former one had ended")
    print("from the end of a turn to the next one at the new owner, in ms (target: a median of at most 20)")
    print(f"  median {statistics.median(times):.1f} [{min(times):.1f} .. {max(times):.1f}]")


def crowd(options):
    async def drain():
        await set_drained(a, b, True)
        await asyncio.sleep(options.seconds)

    async def end_turns():
        for key in busy:
            a.own_app.gates[key].set()
            await asyncio.sleep(options.seconds / len(busy))

    async def phases():
        turns = await begin_turns(a, busy)
        times = {"before the drain": await times_during(asyncio.sleep(options.seconds), b, *others.values()),
                 "while the turns run": await times_during(drain(), b, *others.values()),
                 "while the turns end": await times_during(end_turns(), b, *others.values())}
        await asyncio.gather(*turns)
        return times

    async def fill(client, key):
        owned[(await post(client, a, key))["x-app"]].append(key)

    owned = {"a": [], "b": []}
    with two_hosts(options.build / "ringside", weight=8) as (a, b):
        for_each(itertools.takewhile(lambda _: len(owned["a"]) < options.keys, map(str, itertools.count())), fill)
        busy, others = owned["a"][:options.turns], {"idle keys that move": owned["a"][options.turns:], "keys that do not move": owned["b"]}
        print(f"requests in ms; the draining member has {metric(a, 'ringside_state_keys'):,.0f} keys in memory, {len(busy)} in long turns")
        results = complete(phases())
    print(f"  {'':<44}{'p50':>8}{'p99':>8}{'worst':>8}")
    for (index, group), (phase, of_groups) in itertools.product(enumerate(others), results.items()):
        times = sorted(of_groups[index])
        print(f"  {f'{group}, {phase}':<44}{statistics.median(times):>8.1f}{times[len(times) * 99 // 100]:>8.1f}{times[-1]:>8.1f}")


def statements(options):
    print(f"statements a second of {options.members} idle members (target: at most {options.members} more than with commit a09b4011)")
    settings = {"shared_preload_libraries": "pg_stat_statements", "max_connections": 10 + 8 * options.members}
    for name, binary in programs(options).items():
        with Postgres(fsync=False, settings=settings) as server, new_cluster(binary) as cluster:
            server.sql("CREATE EXTENSION pg_stat_statements")
            for number in range(options.members):  # nothing is forwarded
                cluster.add(f"n{number}", app_address="127.0.0.1:9", flags=["--workers", "1", "--state-store", server.store()])
            cluster.start()
            cluster.wait_agreed(WAIT_SECONDS)
            time.sleep(2 * options.seconds)  # the work of the start ends
            server.sql("SELECT pg_stat_statements_reset()")
            time.sleep(4 * options.seconds)
            rate = server.sql("""SELECT coalesce(sum(calls), 0) / (SELECT extract(epoch FROM now() - stats_reset) FROM pg_stat_statements_info)
                                 FROM pg_stat_statements WHERE query NOT LIKE '%pg_stat_statements%'""")
            print(f"  {name:<44}{float(rate):.1f}")


PARTS = {"idle": idle, "release": release, "crowd": crowd, "statements": statements}


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev bench handover", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build/release", help="folder of the release build")
    parser.add_argument("--against", type=pathlib.Path, metavar="PROGRAM", help="another ringside")
    parser.add_argument("--only", default=",".join(PARTS), help="comma-separated parts (default %(default)s)")
    parser.add_argument("--rounds", type=int, default=15, help="idle: drains and joins (default %(default)s)")
    parser.add_argument("--seconds", type=float, default=5, help="crowd: of each phase; statements are counted four times as long (default 5)")
    parser.add_argument("--keys", type=int, default=100_000, help="crowd: keys in memory (default %(default)s)")
    parser.add_argument("--turns", type=int, default=500, help="crowd: long turns (default %(default)s)")
    parser.add_argument("--members", type=int, default=30, help="statements: idle members (default %(default)s)")
    options, parts = measure.parse_parts(parser, PARTS, "turns", "members")
    if options.keys <= options.turns:
        parser.error("--keys must be greater than --turns")
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    for name in parts:
        PARTS[name](options)


if __name__ == "__main__":
    main()
