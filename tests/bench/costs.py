#!/usr/bin/env python3
"""What one stored operation costs: `scripts/dev bench costs [PROGRAM]`.

The cost is the processor time of the daemon plus that of the PostgreSQL server. The app and the clients do not count. Work that is done
shortly after the last request does. There is one member with one worker and default settings otherwise, and wrk has 64 clients.

With PROGRAM, the rounds of the two ringsides alternate, and the ratio is that of the medians. Use 15 rounds for a comparison: with three,
one program against itself gave 0.81 to 1.28. A failed request fails the benchmark. --warmup is a pause after each run of wrk.

"WAL bytes" is how far PostgreSQL's log has advanced. SQLite overwrites its log, so for the file it is what the daemon has passed to
write(): the log, and the pages that checkpoints have copied from it. SQLite's processor time is part of the daemon's.

  change          a turn that changes a counter; 10,000 keys
  idempotent      the same with an Idempotency-Key
  transfer        a change, a message, and its delivery, which is a change of another key
  append          100 bytes to a stream; 64 keys
  large-append    the same beside a value of 256 KiB
  large-transfer  a message from a key with a value of 256 KiB, and its delivery; 64 keys
"""
import argparse
import base64
import contextlib
import functools
import math
import os
import pathlib
import shutil
import sys
import time
from dataclasses import dataclass

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent.parent / "scripts" / "lib")]
import measure  # noqa: E402
import postgres  # noqa: E402
from cluster import fetch  # noqa: E402
from messages import flags_of, in_turn, new_cluster, new_folder  # noqa: E402
from processes import Process, cpu_seconds, free_port, wait_until  # noqa: E402
from proxies import Scenario  # noqa: E402
from streams import proc_number  # noqa: E402
from writes import CLIENTS, KEYS, go_app  # noqa: E402

STORES = ("file", "postgres")
FEW_KEYS = 64


@dataclass
class Operation:
    path: str
    keys: int
    flags: tuple = ()  # of wrk_load.py


ROWS = {
    "change": Operation("/v1/route/k{}/", KEYS),
    "idempotent": Operation("/v1/route/k{}/", KEYS, ("--idempotency-key",)),
    "transfer": Operation("/v1/route/k{}/transfer", KEYS),
    "append": Operation("/v1/stream/small{}/log", FEW_KEYS),
    "large-append": Operation("/v1/stream/large{}/log", FEW_KEYS),
    "large-transfer": Operation("/v1/route/large{}/transfer", FEW_KEYS),
}


def server_seconds(server):
    """The processor time of all processes of a server. That of a process that has ended is counted with its parent."""
    seconds = 0
    for pid in [*postgres.children(server.process.pid), server.process.pid]:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            seconds += cpu_seconds(pid, with_children=True)
    return seconds


class Member:
    """A ringside with an app and a store of its own. `server` is None for the file."""

    def __init__(self, ends, name, program, app, server):
        self.server, self.app_port = server, free_port()
        cluster = new_cluster(ends, program)
        if server:
            server.sql(f"CREATE DATABASE {name}")
        self.host = cluster.add(name, flags=[*flags_of(cluster, server and server.store(database=name)), "--app-port", self.app_port])
        ends.callback(Process("app", [*app, self.app_port, self.host.api_port], cluster.folder / "app.log").stop)
        cluster.start()
        self.host.version_of_ring(1)
        for number in range(FEW_KEYS):
            self.put(f"/v1/state/large{number}", base64.b64encode(os.urandom(192 * 1024)))
            for key in (f"small{number}", f"large{number}"):
                self.put(f"/v1/stream/{key}/log", b"")

    def put(self, path, body):
        answer = fetch(self.host.api_port, path, "PUT", {"Content-Type": "text/plain"}, body)
        if answer.status >= 300:
            sys.exit(f"bench: PUT {path} got {answer.status}\n{self.host.daemon.tail()}")

    def deposits(self):
        return int(fetch(self.app_port, "/deposits").body)

    def seconds(self):
        return cpu_seconds(self.host.daemon.pid), server_seconds(self.server) if self.server else 0

    def wal_bytes(self):
        return int(self.server.sql("SELECT pg_current_wal_lsn() - '0/0'")) if self.server else proc_number(self.host.daemon, "io", "wchar")

    def one_round(self, operation, options):
        port, daemons = self.host.api_port, [self.host.daemon]
        wal, deposited, before = self.wal_bytes(), self.deposits(), self.seconds()  # in this order, psql's session is not counted
        result = measure.measure(Scenario(operation.path, port, [], daemons), [
            sys.executable, HERE / "wrk_load.py", port, CLIENTS, "POST", operation.path, operation.keys, 0, options.seconds,
            "--text", "x" * 100, *operation.flags])
        if operation.path.endswith("/transfer"):
            wait_until(lambda: self.deposits() - deposited >= result["total"], 60, "the deposits arrive", daemons, pause=0.05)
        time.sleep(options.warmup)
        done = result["total"] or math.nan
        daemon, database = (1e6 * (end - start) / done for start, end in zip(before, self.seconds()))
        return {**result, "cpu_us": daemon + database, "daemon_us": daemon, "database_us": database, "wal_bytes": (self.wal_bytes() - wal) / done}


def rounds_on(store, rows, app, options):
    programs = {"this": options.build / "ringside", **({"other": options.program.resolve()} if options.program else {})}
    results = {}
    with contextlib.ExitStack() as ends:
        server = ends.enter_context(postgres.Postgres()) if store == "postgres" else None
        members = {name: Member(ends, name, program, app, server) for name, program in programs.items()}
        for row in rows:
            results |= in_turn({f"{store} {row} {name}": functools.partial(member.one_round, ROWS[row], options)
                                for name, member in members.items()}, options)
    return results


def table(results, options):
    columns = {"cpu_us": "CPU us", "daemon_us": "daemon", "database_us": "database", "wal_bytes": "WAL bytes", "rps": "a second"}
    titles = [*columns.values(), "failed", *(["CPU ratio"] if options.program else [])]
    print(f"\n{'for one operation':<31}" + "".join(f"{title:>11}" for title in titles))
    for name, rounds in results.items():
        store, row, program = name.split()
        line = f"{store:<10}{row:<16}{program:<5}" + "".join(f"{measure.median(rounds, field):>11,.0f}" for field in columns)
        line += f"{sum(each['errors'] for each in rounds):>11}"
        if options.program and program == "this":
            other = measure.median(results[f"{store} {row} other"], "cpu_us")
            line += f"{measure.median(rounds, 'cpu_us') / (other or math.nan):>11.3f}"
        print(line)


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev bench costs", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", nargs="?", type=pathlib.Path, metavar="PROGRAM", help="another ringside")
    measure.add_options(parser, ",".join(ROWS))
    parser.add_argument("--store", choices=STORES, help="only this store")
    parser.set_defaults(rounds=3, seconds=3, warmup=1.2)
    options, rows = measure.parse_parts(parser, ROWS)
    if not (shutil.which("go") and shutil.which("wrk") and postgres.programs()):
        sys.exit("bench: go, wrk or PostgreSQL is not installed; run `scripts/bootstrap bench`")
    results = {}
    with contextlib.ExitStack() as ends:
        app = go_app(new_folder(ends))
        for store in [options.store] if options.store else STORES:
            results |= rounds_on(store, rows, app, options)
    measure.report(results, options, table)


if __name__ == "__main__":
    main()
