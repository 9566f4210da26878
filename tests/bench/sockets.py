#!/usr/bin/env python3
"""The benchmark of sockets: `scripts/dev bench sockets`.

One member with the file store and default settings stands beside other servers that hold WebSockets. A message has 100 bytes. CPU is the
user and system time of the server, without its app and its clients. Those share its cores, so CPU compares better than the rates.
Ratios are those of the medians. A missed target does not fail the benchmark; a closed socket, a missing message or a wrong count does.

  echo       each message goes to an app in Node.js, and its response goes back
  state      each message also adds 1 to the state of its room. workerd runs that handler itself, and writes a row to SQLite.
             It syncs before it replies; --flags='--state-fsync 0s' makes ringside do the same
  broadcast  a POST sends a message to all sockets of one room
  memory     the anonymous memory that an idle socket adds, without the kernel's buffers and without a forced garbage collection
  idle       ringside's CPU and writes while many sockets only answer pings, beside a member without sockets

All parts but `broadcast` run with all sockets in one room, and with a room for each. The messages of one room take turns in ringside
and workerd. The other servers pass them to the app together.
"""
import argparse
import concurrent.futures
import contextlib
import functools
import pathlib
import resource
import shlex
import sys
import time
import unittest

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path[:0] = [str(ROOT / "scripts" / "lib")]
sys.path += [str(ROOT / "tests" / name) for name in ("interop", "support")]
import measure  # noqa: E402
from messages import in_turn  # noqa: E402
from socket_servers import SERVERS, Centrifugo, Pushpin, Ringside, Workerd, Ws  # noqa: E402
from streams import at_most  # noqa: E402

MOST_OF_ECHO, MOST_OF_STATE, MOST_OF_BROADCAST, MOST_KIB, MOST_IDLE_PERCENT = 0.4, 0.45, 0.8, 8, 2
FIRST_SOCKETS = 100  # they load the code and open the connections to the app
FIRST_WARMUPS = 10  # a fresh server warms up longer, for the compilers of Node.js and workerd
LAYOUTS = {"one": [False], "each": [True], "both": [False, True]}  # whether each socket has a room of its own


def in_rooms(sockets, apart):
    return f"{sockets:,} sockets in {f'{sockets:,} rooms' if apart else '1 room'}"


def report(title, results, options, table):
    """Prints table(title, results). In JSON each name has the title, because the parts have the same candidates."""
    if results:
        measure.report({f"{title}: {name}": rounds for name, rounds in results.items()}, options, lambda *_: table(title, results))
        sys.stdout.flush()


# --- processor time

class Load:
    """A command of the clients, which is measured in rounds. `total` also counts the steps of the warm-ups."""

    def __init__(self, server, command, **values):
        self.server, self.total = server, 0
        self.ask = functools.partial(server.ask, command, **values)

    def run(self, seconds):
        start, cpu = time.monotonic(), self.server.cpu_seconds()
        result = self.ask(seconds=seconds)
        self.total += result["total"]
        return result | {"cpu_us": 1e6 * (self.server.cpu_seconds() - cpu) / result["total"],
                         "rps": result["total"] / (time.monotonic() - start), "errors": 0}

    def one_round(self, options):
        self.run(options.warmup * (1 if self.total else FIRST_WARMUPS))
        return self.run(options.seconds)


def side_by_side(loads, options):
    return in_turn({load.server.name: functools.partial(load.one_round, options) for load in loads}, options)


def cpu_table(base, limit, title, results):
    print(f"\n{title:<52}{'a second':>9}{'p50 ms':>8}{'CPU us':>11} {'':<22}{'x ' + base.name:>12}   target")
    for name, rounds in results.items():
        cpu, each = measure.median(rounds, "cpu_us"), [result["cpu_us"] for result in rounds]
        line = (f"{name:<52}{measure.median(rounds, 'rps'):>9,.0f}{measure.median(rounds, 'p50_ms'):>8.1f}{cpu:>11,.1f} "
                f"{f'[{min(each):,.0f} .. {max(each):,.0f}]':<22}")
        if base.name in results:
            ratio = cpu / measure.median(results[base.name], "cpu_us")
            line += f"{ratio:>12.3f}   {at_most(ratio, limit) if limit and name == Ringside.name else ''}"
        print(line.rstrip())


def echoes(title, kinds, limit, options, counts=False):
    """`limit` is ringside's greatest ratio to the first of `kinds`. It doesn't apply in a crowded room, whose messages take turns."""
    for apart in LAYOUTS[options.rooms]:
        with contextlib.ExitStack() as ends:
            loads = [Load(kind(ends, options, counts), "echo", message=kind.message) for kind in kinds if kind in options.peers]
            for load in loads:
                load.server.connect(options.clients, apart)
            results = side_by_side(loads, options)
            for load in loads:
                if counts and (counted := load.server.counted()) != load.total:
                    sys.exit(f"bench: {load.server.name} has echoed {load.total} messages, and its rooms have counted {counted}")
        report(f"{title}, {in_rooms(options.clients, apart)}", results, options, functools.partial(cpu_table, kinds[0], limit if apart else None))


def broadcast(options):
    with contextlib.ExitStack() as ends:
        servers = [kind(ends, options) for kind in options.peers]
        for server in servers:
            server.connect(options.listeners, apart=False)
            if isinstance(server, Pushpin):  # it subscribes a socket after the handshake, and confirms that to nobody
                server.ask("rest", seconds=options.settle)
        results = side_by_side([Load(server, "broadcast", **server.publication(*server.rooms)) for server in servers], options)
    report(f"broadcast to {in_rooms(options.listeners, False)}", results, options, functools.partial(cpu_table, Centrifugo, MOST_OF_BROADCAST))


# --- idle sockets

def memory(options):
    results = {}
    for apart in LAYOUTS[options.rooms]:
        for kind in options.peers:
            count = min(options.sockets, kind.most_rooms) if apart else options.sockets
            name = f"{kind.name}, {in_rooms(count, apart)}"
            print(f"memory: {name}", file=sys.stderr, flush=True)
            with contextlib.ExitStack() as ends:
                server = kind(ends, options)
                server.connect(FIRST_SOCKETS, apart)
                before = server.memory_bytes()
                server.connect(count, apart)
                server.ask("rest", seconds=options.settle)
                results[name] = [{"before_mib": before / 2**20, "kib": (server.memory_bytes() - before) / 1024 / count, "errors": 0}]
    report(f"memory, {options.settle:g} s after the last open", results, options, memory_table)


def memory_table(title, results):
    print(f"\n{title:<52}{'MiB before':>11}{'KiB a socket':>14}   target")
    for name, (result,) in results.items():
        target = at_most(result["kib"], MOST_KIB) if name.startswith(Ringside.name) else ""
        print(f"{name:<52}{result['before_mib']:>11.1f}{result['kib']:>14.1f}   {target}".rstrip())


def watch(options, member):
    member.ask("rest", seconds=options.settle)
    writes, commits, cpu, start = member.key_writes(), member.commits(), member.cpu_seconds(), time.monotonic()
    if member.rooms and not (writes and commits):
        sys.exit("bench: the writes of the opens were not counted: these figures mean nothing")
    pings = member.ask("rest", seconds=options.watch)
    return [{"cpu_percent": 100 * (member.cpu_seconds() - cpu) / (time.monotonic() - start), "commits": member.commits() - commits,
             "key_writes": member.key_writes() - writes, "pings": pings / options.idle, "mib": member.memory_bytes() / 2**20, "errors": 0}]


def idle(options):
    """The members are watched at the same time. Each has a store of its own."""
    if Ringside not in options.peers:
        return
    with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.ExitStack() as ends:
        members = {"no sockets": Ringside(ends, options)}
        for apart in LAYOUTS[options.rooms]:
            name = in_rooms(options.idle, apart)
            print(f"idle: {name}", file=sys.stderr, flush=True)
            members[name] = Ringside(ends, options)
            members[name].connect(options.idle, apart)
        results = dict(zip(members, pool.map(functools.partial(watch, options), members.values())))
    report(f"ringside, idle for {options.watch:g} s", results, options, idle_table)


def idle_table(title, results):
    (base,), *_ = results.values()
    print(f"\n{title:<36}{'MiB':>7}{'pings a socket':>16}{'% of a core':>13}{'commits':>9}{'writes of keys':>16}   targets")
    for name, (result,) in results.items():
        # The members renew their leases at different moments, so one more renewal may fall into the watched time.
        beyond_lease = max(result["key_writes"], result["commits"] - base["commits"] - 1)
        targets = f"{at_most(result['cpu_percent'], MOST_IDLE_PERCENT)} %; {at_most(beyond_lease, 0)} writes beyond the lease"
        print(f"{name:<36}{result['mib']:>7.1f}{result['pings']:>16.1f}{result['cpu_percent']:>13.2f}{result['commits']:>9,}"
              f"{result['key_writes']:>16,.0f}   {'' if result is base else targets}".rstrip())


PARTS = {"echo": functools.partial(echoes, "echo", [Centrifugo, Ws, Pushpin, Ringside], MOST_OF_ECHO),
         "state": functools.partial(echoes, "echo that changes the state", [Workerd, Ringside], MOST_OF_STATE, counts=True),
         "broadcast": broadcast, "memory": memory, "idle": idle}


def servers_of(text):
    try:
        return [SERVERS[name] for name in text.split(",")]
    except KeyError as unknown:
        raise argparse.ArgumentTypeError(f"unknown server {unknown} ({', '.join(SERVERS)})") from None


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev bench sockets", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    measure.add_options(parser, ",".join(PARTS))
    parser.add_argument("--binary", type=pathlib.Path, help="another ringside than that of --build; nothing is built then")
    parser.add_argument("--flags", type=shlex.split, default=[], help="further options of ringside, such as --flags='--workers 1'")
    parser.add_argument("--peers", type=servers_of, default="centrifugo,workerd,ws,ringside",
                        help="comma-separated servers (default %(default)s). pushpin needs the distribution's package")
    parser.add_argument("--rooms", choices=LAYOUTS, default="both", help="one room for all sockets, or one for each (default %(default)s)")
    parser.add_argument("--clients", type=int, default=64, help="echo, state: sockets with one message in flight each (default %(default)s)")
    parser.add_argument("--listeners", type=int, default=1000, help="broadcast: the number of sockets (default 1,000)")
    parser.add_argument("--sockets", type=int, default=5000, help="memory: the number of sockets (default 5,000)")
    parser.add_argument("--settle", type=float, default=5, help="memory, idle: seconds after the last open (default %(default)s)")
    parser.add_argument("--idle", type=int, default=15_000, help="idle: the number of sockets (default 15,000)")
    parser.add_argument("--watch", type=float, default=77, help="idle: seconds. A socket gets a ping every 25 s (default %(default)s)")
    parser.set_defaults(seconds=1.5, warmup=0.3)
    options, parts = measure.parse_parts(parser, PARTS, "clients", "listeners", "sockets", "idle", "watch")
    options.binary = (options.binary or options.build / "ringside").resolve()
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))  # for the servers, too
    sockets = {"broadcast": options.listeners, "memory": options.sockets, "idle": options.idle}
    # ringside gives sockets at most 80 % of its descriptors.
    if hard < (needed := 500 + max(sockets.get(name, options.clients) for name in parts) * 5 // 4):
        sys.exit(f"bench: the sockets need {needed} descriptors, and the hard limit is {hard}")
    if not options.json:
        print(f"CPU of the server for one echo or broadcast: {options.rounds} interleaved rounds; medians, spread of the rounds in brackets")
    try:
        for name in parts:
            PARTS[name](options)
    except unittest.SkipTest as missing:
        sys.exit(f"bench: {missing}")


if __name__ == "__main__":
    main()
