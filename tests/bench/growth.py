#!/usr/bin/env python3
"""A store that has run for months: `scripts/dev bench growth [PROGRAM]`.

  sweep  The store has --rows expired responses of 10,000 keys, and a fifth as many expired values and streams each. A member starts,
         and sweeps for --seconds. Meanwhile one client changes keys and sets their alarms. Then it reads one page of the list of keys.
  idle   PostgreSQL has a fiftieth as many alarms, which are far from due: the pages that an idle member reads in a second.

With PROGRAM, that ringside follows with a store of its own. A failed request or a missing alarm of this build fails the benchmark.
The default size needs about 5 GB of disk.
"""
import argparse
import contextlib
import datetime
import http.server
import math
import pathlib
import sqlite3
import sys
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent.parent / "scripts" / "lib")]
import measure  # noqa: E402
import postgres  # noqa: E402
from cluster import route  # noqa: E402
from messages import flags_of, new_cluster  # noqa: E402
from processes import Timeout, wait_until  # noqa: E402

STORES = ("file", "postgres")
DAY = 86_400_000


class App(http.server.BaseHTTPRequestHandler):
    """Each request sets an alarm that is too distant for a timer in memory, so that a poll of the store has to find it."""
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        self.send_response(204)
        if due := self.headers["Ringside-Alarm"]:
            self.server.late[self.headers["Ringside-Key"]] = time.time() - datetime.datetime.fromisoformat(due).timestamp()
        else:
            self.send_header("Ringside-Alarm", "3s")
        self.end_headers()

    def log_message(self, *_):
        pass


class Member:
    """A ringside that has created its tables, and is stopped."""

    def __init__(self, ends, program, store):
        self.server = ends.enter_context(postgres.Postgres()) if store == "postgres" else None
        self.app = ends.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), App))
        self.app.late = {}
        threading.Thread(target=self.app.serve_forever, daemon=True).start()
        ends.callback(self.app.shutdown)
        self.cluster = new_cluster(ends, program)
        self.host = self.cluster.add("a", app_address=f"127.0.0.1:{self.app.server_port}",
                                     flags=flags_of(self.cluster, self.server and self.server.store()))
        self.cluster.start()
        self.stop()

    def start(self):
        self.host.start_daemon()
        self.cluster.wait_ready(self.host, 60)

    def stop(self):
        self.host.daemon.kill()
        self.host.daemon.wait()
        if self.server:
            others = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
            wait_until(lambda: self.sql(others) == "0", 60, "the sessions have ended, and have reported their statistics")

    def sql(self, text):
        """Returns the first value of the result."""
        if self.server:
            return self.server.sql(text)
        with contextlib.closing(sqlite3.connect(self.cluster.folder / "state.db", isolation_level=None)) as file:
            file.executescript("PRAGMA journal_mode = OFF; PRAGMA cache_size = -1000000")
            return (file.execute(text).fetchone() or [None])[0]

    def insert(self, into, count, columns):
        """`columns` may use the number `i` of the row."""
        self.sql(f"INSERT INTO {into} WITH RECURSIVE s (i) AS (SELECT CAST(1 AS bigint) UNION ALL SELECT i + 1 FROM s WHERE i < {count}) "
                 f"SELECT {columns} FROM s")
        if self.server:
            self.sql(f"VACUUM ANALYZE {into.split()[0]}")


def sweep(member, options):
    past = int(time.time() * 1000) - 3 * DAY
    counts = {"answers": options.rows, "state": options.rows // 5, "streams": options.rows // 5}
    new_id = "md5(CAST(i AS text))" if member.server else "lower(hex(randomblob(16)))"
    member.insert("ringside_answers (id, key, answer, expires, slice)", counts["answers"],
                  f"{new_id}, 'k' || (i * 7919 % 10000), '{'x' * 230}', {past} + i, 0")
    member.insert("ringside_state (key, slice, version, was, value, type, expires, changed)", counts["state"],
                  f"'old' || i, 0, 1, 0, 'value', '', {past} + i, 0")
    member.insert("ringside_streams (key, slice, name, version, type, length, closed, lifetime, expires, tail)", counts["streams"],
                  f"'old' || i, 0, '', i, '', 4, 0, 1, {past} + i, 'tail'")

    def timed(path, method):
        sent = time.monotonic()
        return member.host.get(path, method=method, timeout=60).status < 300, time.monotonic() - sent
    began, changes = time.monotonic(), []
    member.start()
    while not changes or time.monotonic() < began + options.seconds:
        changes.append(timed(route(f"new{len(changes)}"), "POST"))
        time.sleep(0.02)

    def missing():
        return sum(good and f"new{number}" not in member.app.late for number, (good, _) in enumerate(changes))
    with contextlib.suppress(Timeout):  # they are reported below
        wait_until(lambda: not missing(), 10, "the alarms have come")
    page = timed("/v1/state?prefix=old", "GET")
    seconds = time.monotonic() - began
    member.stop()
    left = {table: int(member.sql(f"SELECT count(*) FROM ringside_{table} WHERE expires > 0 AND expires < {past + DAY}")) for table in counts}
    return {**{f"{table} removed a second": (counts[table] - left[table]) / seconds for table in counts},
            "slowest change, ms": 1000 * max(took for _, took in changes), "latest alarm, ms": 1000 * max(member.app.late.values(), default=0),
            "missing alarms": missing(), "page of keys, ms": 1000 * page[1],
            "failed requests": sum(not good for good, _ in [*changes, page])}


def idle(member, options):
    member.insert("ringside_state (key, slice, version, was, type, expires, changed, alarm)", options.rows // 50,
                  f"'k' || i, i % 4096, 1, 0, '', 0, 0, {int(time.time() * 1000) + DAY} + i")
    pages = "SELECT sum(heap_blks_read + heap_blks_hit + idx_blks_read + idx_blks_hit) FROM pg_statio_user_tables"
    before = int(member.sql(pages))
    member.start()
    time.sleep(options.seconds)
    member.stop()
    return {"pages read a second": (int(member.sql(pages)) - before) / options.seconds}


def table(results, _):
    print(f"\n{'':<44}{'this':>11}{'other':>11}{'ratio':>11}")
    for name, rounds in results.items():
        for field in sorted(rounds[0].keys() - {"errors"}) if name.endswith(" this") else []:
            this = measure.median(rounds, field)
            line = f"{name.removesuffix(' this'):<16}{field:<28}{this:>11,.0f}"
            if others := results.get(name.replace(" this", " other")):
                other = measure.median(others, field)
                line += f"{other:>11,.0f}{this / (other or math.nan):>11.3f}"
            print(line)


def main():
    parts = {"sweep": sweep, "idle": idle}
    parser = argparse.ArgumentParser(prog="scripts/dev bench growth", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", nargs="?", type=pathlib.Path, metavar="PROGRAM", help="another ringside")
    measure.add_options(parser, ",".join(parts))
    parser.add_argument("--rows", type=int, default=5_000_000)
    parser.add_argument("--store", choices=STORES, help="only this store")
    parser.set_defaults(rounds=1, seconds=30)
    options, chosen = measure.parse_parts(parser, parts, "rows")
    programs = {"this": options.build / "ringside", **({"other": options.program.resolve()} if options.program else {})}
    runs = [(store, part) for store in STORES for part in chosen if options.store in (None, store) and (store, part) != ("file", "idle")]
    results = {}
    for store, part in runs * options.rounds:
        for name, program in programs.items():
            print(store, part, name, file=sys.stderr, flush=True)
            with contextlib.ExitStack() as ends:
                result = parts[part](Member(ends, program, store), options)
            errors = result.get("failed requests", 0) + result.get("missing alarms", 0) if name == "this" else 0
            results.setdefault(f"{store} {part} {name}", []).append({**result, "errors": errors})
    measure.report(results, options, table)


if __name__ == "__main__":
    main()
