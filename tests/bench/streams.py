#!/usr/bin/env python3
"""The benchmark of streams: `scripts/dev bench streams`.

A message has 100 bytes. Each ringside has one worker, the file store, and default settings otherwise. Ratios are those of the medians.
A missed target does not fail the benchmark; a failed request or a missing message does.

  cost           one append at a time to a long stream, beside a new stream in another store: its time, and the bytes that the
                 member writes
  cost-postgres  the same with PostgreSQL, and the bytes of its write-ahead log
  appends        appends a second to one stream, beside the protocol's reference server with its file store. That server syncs
                 before it answers, so ringside has state.fsync 0s
  delay          from the start of an append until its events have reached the socket of an SSE reader; the same two servers
  idle           SSE readers that the app has admitted by Ringside-Stream: the memory for each, and the connections at the app
  volume         the memory of a member that has stored many bytes and has read them back, beside state.memory
"""
import argparse
import base64
import concurrent.futures
import contextlib
import functools
import http.client
import http.server
import itertools
import os
import pathlib
import random
import re
import resource
import shutil
import socket
import statistics
import struct
import sys
import threading
import time
import unittest

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
sys.path[:0] = [str(ROOT / "scripts" / "lib")]
sys.path += [str(ROOT / "tests" / name) for name in ("interop", "support")]
import measure  # noqa: E402
import peers  # noqa: E402
from messages import flags_of, in_turn, new_cluster, new_folder, rate_table  # noqa: E402
from postgres import Postgres  # noqa: E402
from processes import Process, accepts, cpu_seconds, free_port, resident_bytes, wait_until  # noqa: E402
from proxies import Scenario  # noqa: E402
from state import verdict  # noqa: E402

CLIENTS, MESSAGE_BYTES, MEMORY_MIB = 64, 100, 64
MOST_WRITTEN, LEAST_OF_APPENDS, MOST_OF_DELAY, MOST_READER_KIB = 16_000, 10, 0.1, 10
CHUNK_MESSAGES = 11  # so many exceed limits::stream_tail_bytes, and become a chunk
OURS, REFERENCE = "ringside, state.fsync 0s", "reference server"
SO_TIMESTAMPNS, TIMESPEC = 35, struct.Struct("ll")  # Python does not name this option
AT_ONCE = 16  # readers that connect; ringside may keep as many connections to the app for its next requests
PATIENCE = 60

new_paths = (f"/v1/stream/key-{number}" for number in itertools.count())


def text(size=MESSAGE_BYTES, seed=None):
    """Random, so that a store cannot compress it."""
    return base64.b64encode(random.Random(seed).randbytes(size))[:size]


def at_most(value, limit):
    return verdict(value, limit, float.__le__)


def proc_number(process, file, name):
    return int(re.search(rf"{name}:\s*(\d+)", pathlib.Path(f"/proc/{process.pid}/{file}").read_text(encoding="utf-8"))[1])


def start_member(ends, options, *flags, store=None):
    """Its app gets no request. Only a member with an app owns keys."""
    cluster = new_cluster(ends, options.binary)
    host = cluster.add("a", app_address=App(ends).address, flags=[*flags_of(cluster, store), *flags])
    cluster.start()
    return host


class App(http.server.ThreadingHTTPServer):
    """Lets each client read the stream `log` of its key."""
    request_queue_size = 1024

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def handle(self):
            with contextlib.suppress(ConnectionError):
                super().handle()
            self.server.connections.discard(self)

        def do_GET(self):
            self.server.connections.add(self)
            self.wfile.write(b"HTTP/1.1 200 OK\r\nRingside-Stream: log\r\nContent-Length: 0\r\n\r\n")

    def __init__(self, ends):
        super().__init__(("127.0.0.1", free_port()), self.Handler)
        self.address, self.connections = f"127.0.0.1:{self.server_port}", set()
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()
        ends.enter_context(self)
        ends.callback(self.shutdown)


class Client(contextlib.AbstractContextManager):
    """Requests on one connection."""

    def __init__(self, port):
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)

    def __exit__(self, *_):
        self.connection.close()

    def open(self, method, path, body=None):
        self.connection.request(method, path, body, {"Content-Type": "text/plain"})
        response = self.connection.getresponse()
        if response.status >= 300:
            sys.exit(f"bench: {method} {path}: {response.status} {response.read()!r}")
        return response

    def create(self, path):
        self.open("PUT", path).read()
        return path

    def append(self, path, body):
        """Returns the milliseconds that it took."""
        start = time.perf_counter()
        self.open("POST", path, body).read()
        return 1000 * (time.perf_counter() - start)


def for_each(port, paths, work, clients=8):
    """Calls work(client, path)."""
    def share(number):
        with Client(port) as client:
            for path in paths[number::clients]:
                work(client, path)

    with concurrent.futures.ThreadPoolExecutor(clients) as pool:
        list(pool.map(share, range(clients)))


def arrival(reader, message=b""):
    """Reads `message` and the control event after it. Returns when that reached the socket, in nanoseconds. The kernel notes the
    time, so the speed of this program is not part of it."""
    seen = b""
    while message not in seen or b"streamNextOffset" not in seen[seen.index(message):]:
        piece, notes, *_ = reader.recvmsg(4096, socket.CMSG_SPACE(TIMESPEC.size))
        seen += piece
        if not piece or re.match(rb"HTTP/1.1 [^2]", seen):
            sys.exit(f"bench: the response to a reader has ended: {seen!r}")
    if not notes:  # the kernel begins to note times a moment after the first socket has asked for them
        return time.time_ns()
    seconds, nanoseconds = TIMESPEC.unpack(notes[0][2])
    return seconds * 10**9 + nanoseconds


def connect(ends, port, path):
    reader = ends.enter_context(socket.create_connection(("127.0.0.1", port), timeout=PATIENCE))
    reader.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    reader.sendall(f"GET {path}?offset=-1&live=sse HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n"
                   "User-Agent: Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101\r\n"
                   "Cookie: session=0123456789abcdef0123456789abcdef\r\n\r\n".encode())
    return reader


def follow(ends, port, paths):
    """A socket for each path, which has read its stream up to the end."""
    readers = []
    for first in range(0, len(paths), AT_ONCE):
        readers += [connect(ends, port, path) for path in paths[first:first + AT_ONCE]]
        for reader in readers[first:]:
            arrival(reader)
    return readers


def time_cells(rounds, base):
    """The median with its spread, and its ratio to that of `base`."""
    medians = [each["p50_ms"] for each in rounds]
    p50 = statistics.median(medians)
    return f"{p50:>10.2f} {f'[{min(medians):.2f} .. {max(medians):.2f}]':<21}{p50 / measure.median(base, 'p50_ms'):>7.3f}"


# --- the cost of one append

def start_cost(ends, options, in_postgres, length):
    """Returns a function that measures one round. The long stream has the chunks that single messages would have made."""
    server = ends.enter_context(Postgres()) if in_postgres else None
    host = start_member(ends, options, store=server and server.store())
    long, chunk = next(new_paths), CHUNK_MESSAGES * MESSAGE_BYTES
    for_each(host.api_port, [long], Client.create)
    for_each(host.api_port, [long] * (length // chunk), lambda client, path: client.append(path, text(chunk)), 1)

    def written():
        """SQLite writes each page by a system call, also in a checkpoint."""
        return int(server.sql("SELECT pg_current_wal_insert_lsn() - '0/0'")) if server else proc_number(host.daemon, "io", "wchar")

    def one_round():
        with Client(host.api_port) as client:
            path = long if length else client.create(next(new_paths))
            before = written()
            times = [client.append(path, text()) for _ in range(20 * CHUNK_MESSAGES)]
            marks = [written()]
            for _ in range(CHUNK_MESSAGES):
                client.append(path, text())
                marks.append(written())
        mean = (marks[0] - before) / len(times)
        if mean < MESSAGE_BYTES:
            sys.exit("bench: the writes of the store were not counted: these figures mean nothing")
        return {"p50_ms": statistics.median(times), "bytes": mean, "most_bytes": max(b - a for a, b in zip(marks, marks[1:])), "errors": 0}

    return one_round


def cost(ends, options, in_postgres=False):
    ways = {"to a new stream": start_cost(ends, options, in_postgres, 0),
            f"to a stream of {options.long:g} MB": start_cost(ends, options, in_postgres, int(options.long * 1e6))}
    measure.report(in_turn(ways, options), options, functools.partial(cost_table, "PostgreSQL" if in_postgres else "file"))


def cost_table(store, results, _):
    base, _ = results.values()
    print(f"\n{f'{store}, one append':<46}{'p50 ms':>10} {'':<21}{'ratio':>7}{f'most of {CHUNK_MESSAGES}':>12}{'mean bytes':>12}   target")
    for name, rounds in results.items():
        mean = statistics.mean(each["bytes"] for each in rounds)  # a median would leave the checkpoints out
        print(f"{name:<46}{time_cells(rounds, base)}{measure.median(rounds, 'most_bytes'):>12,.0f}{mean:>12,.0f}   {at_most(mean, MOST_WRITTEN)}")


# --- beside the reference server

def start_reference(ends):
    try:
        modules = peers.need("bench/durable_streams") / "node_modules"
    except unittest.SkipTest as missing:
        sys.exit(f"bench: {missing}")
    folder, port = new_folder(ends), free_port()
    program = f"new (require('@durable-streams/server').DurableStreamTestServer)({{port: {port}, dataDir: 'data'}}).start()"
    server = Process(REFERENCE, ["node", "-e", program], folder / "log", env={"PATH": os.environ["PATH"], "NODE_PATH": str(modules)}, cwd=folder)
    ends.callback(server.stop)
    wait_until(lambda: accepts(port), PATIENCE, "the reference server listens", [server])
    return Scenario(REFERENCE, port, [], [server])


def side_by_side(ends, options, one_round):
    host = start_member(ends, options, "--state-fsync", "0s")
    servers = [*([] if options.alone else [start_reference(ends)]), Scenario(OURS, host.api_port, [], [host.daemon])]
    return in_turn({server.name: functools.partial(one_round, server, options) for server in servers}, options)


def appends_round(server, options):
    for seconds in filter(None, (options.warmup, options.seconds)):
        with Client(server.port) as client:
            path = client.create(next(new_paths))
        result = measure.measure(server, [sys.executable, HERE / "wrk_load.py", server.port, CLIENTS, "POST", path, 0, 0, seconds,
                                          "--text", text().decode()])
        with Client(server.port) as client:
            client.append(path, text())  # waits behind the requests that wrk has abandoned
            if (stored := len(client.open("GET", path).read()) // MESSAGE_BYTES) <= result["total"]:
                sys.exit(f"bench: {server.name} has confirmed {result['total'] + 1} appends, and its stream has {stored}")
    return result


def appends(ends, options):
    measure.report(side_by_side(ends, options, appends_round), options, appends_table)


def appends_table(results, options):
    title = f"appends to one stream, {CLIENTS} clients"
    if options.alone:
        print(f"\n{title}: {measure.median(results[OURS], 'rps'):,.0f} a second {measure.spread(results[OURS])}")
    else:
        rate_table(title, REFERENCE, {OURS: LEAST_OF_APPENDS}, results, options)


def delay_round(server, options):
    """The next append begins when all readers have the last one, so no delay includes a backlog."""
    with contextlib.ExitStack() as ends:
        path = ends.enter_context(Client(server.port)).create(next(new_paths))
        readers = follow(ends, server.port, [path] * options.readers)
        for seconds in (options.warmup, options.seconds):
            delays, end = [], time.monotonic() + seconds
            while not delays or time.monotonic() < end:
                with Client(server.port) as client:  # Node.js would close a connection that is idle during a slow delivery
                    client.open("HEAD", path).read()
                    message, start = text(), time.time_ns()
                    client.append(path, message)
                # The last reader is read first. Otherwise the server would have to wake this program for each reader.
                delays.append([(arrival(reader, message) - start) / 1e6 for reader in reversed(readers)])
    with Client(server.port) as client:  # the reference server would still work for these readers during the next rounds
        client.open("DELETE", path).read()
    return {"p50_ms": statistics.median(itertools.chain(*delays)), "last_ms": statistics.median(map(max, delays)), "errors": 0}


def delay(ends, options):
    measure.report(side_by_side(ends, options, delay_round), options, delay_table)


def delay_table(results, options):
    base, *_ = results.values()
    print(f"\n{f'from an append to {options.readers:,} readers':<46}{'p50 ms':>10} {'':<21}{'ratio':>7}{'last reader':>13}{'ratio':>7}   target")
    for name, rounds in results.items():
        p50, last = (measure.median(rounds, field) / measure.median(base, field) for field in ("p50_ms", "last_ms"))
        print(f"{name:<46}{time_cells(rounds, base)}{measure.median(rounds, 'last_ms'):>13.2f}{last:>7.3f}   "
              f"{'' if rounds is base else at_most(max(p50, last), MOST_OF_DELAY)}".rstrip())


# --- memory

def memory_table(title, judged, limit, results, _):
    columns = [name for name in next(iter(results.values()))[0] if name != "errors"]
    print(f"\n{title:<46}" + "".join(f"{name:>17}" for name in columns) + "   target")
    for name, (result,) in results.items():
        print(f"{name:<46}" + "".join(f"{round(result[column], 1):>17,g}" for column in columns) + f"   {at_most(result[judged], limit)}")


def watch_readers(options, streams, members):
    """The readers connect to the last member. The first member owns all keys. A message at the end shows that
    each reader was still served."""
    with contextlib.ExitStack() as ends:
        app, cluster, ingress = App(ends), new_cluster(ends, options.binary), free_port()
        (config := cluster.folder / "config.yaml").write_text('routes:\n  - {match: "/rooms/{id}", key: "{id}"}\n', encoding="ascii")
        flags = [*flags_of(cluster), "--config", config]
        owner = cluster.add("a", app_address=app.address, flags=flags)
        entry = cluster.add("b", flags=flags) if members > 1 else owner
        entry.flags += ["--listen-ingress", f"127.0.0.1:{ingress}"]
        cluster.start()
        cluster.wait_agreed()
        paths, pids = [f"/v1/stream/room-{number}/log" for number in range(streams)], [host.daemon.pid for host in cluster.hosts]
        for_each(owner.api_port, paths, Client.create)
        follow(ends, ingress, ["/rooms/room-0"])  # the first reader loads the code
        before = list(map(resident_bytes, pids))
        readers = follow(ends, ingress, [f"/rooms/room-{number % streams}" for number in range(options.idle)])
        connections, cpu = len(app.connections), sum(map(cpu_seconds, pids))
        time.sleep(options.watch)
        each = [(resident_bytes(pid) - was) / 1024 / options.idle for pid, was in zip(pids, before)]
        result = {"app connections": connections, "CPU %": 100 * (sum(map(cpu_seconds, pids)) - cpu) / options.watch,
                  "KiB at the owner": each[0], "KiB in all": sum(each), "errors": 0}
        message = text()
        for_each(owner.api_port, paths, lambda client, path: client.append(path, message))
        for reader in readers:
            arrival(reader, message)
        return result


def idle(_, options):
    results = {f"{what}, {where}": [watch_readers(options, streams, members)]
               for what, streams in (("one stream", 1), ("a stream each", options.idle))
               for where, members in (("at the owner", 1), ("through another member", 2))}
    measure.report(results, options, functools.partial(
        memory_table, f"{options.idle:,} readers, idle for {options.watch:g} s; KiB for each", "KiB in all", MOST_READER_KIB))


def fill_and_read(options, streams, pieces, size):
    """What the resident set has grown by, in MiB."""
    def fill(client, path):
        client.create(path)
        for number in range(pieces):
            client.append(path, text(size, f"{path} {number}"))

    def read(client, path):
        response = client.open("GET", path)
        if any(response.read(size) != text(size, f"{path} {number}") for number in range(pieces)) or response.read():
            sys.exit(f"bench: {path} differs from what was appended")

    with contextlib.ExitStack() as ends:
        host = start_member(ends, options, "--state-memory", f"{MEMORY_MIB}MiB")
        paths, before, sizes = list(itertools.islice(new_paths, streams)), resident_bytes(host.daemon.pid), {}
        for name, work in (("written", fill), ("read back", read)):
            for_each(host.api_port, paths, work)
            sizes[name] = resident_bytes(host.daemon.pid)
        sizes["peak"] = max(1024 * proc_number(host.daemon, "status", "VmHWM"), *sizes.values())
        return {name: (resident - before) / 2**20 for name, resident in sizes.items()} | {"errors": 0}


def volume(_, options):
    results = {}
    for length, size in ((options.volume * 10**6 // 8, 62_500), (500_000, 50_000), (20_000, 20_000)):
        streams = options.volume * 10**6 // length
        results[f"{streams:,} streams of {length // 1000:,} KB"] = [fill_and_read(options, streams, length // size, size)]
    measure.report(results, options, functools.partial(memory_table, f"{options.volume:,} MB of streams; MiB more memory", "peak", MEMORY_MIB))


PARTS = {"cost": cost, "cost-postgres": functools.partial(cost, in_postgres=True), "appends": appends, "delay": delay, "idle": idle,
         "volume": volume}


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev bench streams", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    measure.add_options(parser, ",".join(PARTS))
    parser.add_argument("--binary", type=pathlib.Path, help="another ringside than that of --build")
    parser.add_argument("--long", type=float, default=10, help="cost: MB of the long stream (default %(default)s)")
    parser.add_argument("--alone", action="store_true", help="appends, delay: without the reference server")
    parser.add_argument("--readers", type=int, default=1000, help="delay: the number of readers (default 1,000)")
    parser.add_argument("--idle", type=int, default=10_000, help="idle: the number of readers (default 10,000)")
    parser.add_argument("--watch", type=float, default=25, help="idle: seconds for which they wait. A member asks the owner again "
                        "after 20 s (default %(default)s)")
    parser.add_argument("--volume", type=int, default=1000, help="volume: MB of all streams (default 1,000)")
    parser.set_defaults(seconds=3, warmup=1)
    options, parts = measure.parse_parts(parser, PARTS, "long", "readers", "idle", "watch", "volume")
    options.binary = (options.binary or options.build / "ringside").resolve()
    if "appends" in parts and not shutil.which("wrk"):
        sys.exit("bench: not installed, or not on the PATH: wrk; run `scripts/bootstrap bench`")
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))  # for the servers, too
    if hard < (needed := 500 + max(options.idle * ("idle" in parts), options.readers * ("delay" in parts))):
        sys.exit(f"bench: the readers need {needed} descriptors, and the hard limit is {hard}")
    if not options.json:
        print(f"times and rates: {options.rounds} interleaved rounds; medians, spread of the rounds in brackets")
    for name in parts:
        with contextlib.ExitStack() as ends:
            PARTS[name](ends, options)
        sys.stdout.flush()


if __name__ == "__main__":
    main()
