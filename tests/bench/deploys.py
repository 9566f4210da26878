#!/usr/bin/env python3
"""The benchmark of deploys: `scripts/dev bench deploys`.

Each row has 100 keys, whose handlers take 2 to 10 s and change the state. Three hosts with default settings are restarted one by one,
become six, and become three again. A cell has the POSTs and messages that failed, that ran beside another turn of their key, and that
ran twice. Any of them fails the benchmark. All rows run at the same time, for about four minutes.

Clients use the hosts that are ready, and repeat no request. A host that stops waits only 30 s (drain.timeout) for the requests
that have entered through it. So a random POST whose key then has more than 25 s of work enters through a gateway that keeps running.
"""
import argparse
import asyncio
import collections
import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import random
import resource
import signal
import sys
import tempfile
import time
from dataclasses import dataclass, field

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "cluster"))
from placed import LOOP, App, complete, lines, read_body, read_head  # noqa: E402
from postgres import Postgres  # noqa: E402
from support import Cluster, free_port  # noqa: E402

SHORTEST, LONGEST, INTERVAL, MOST_WORK = 2, 10, 15, 25  # seconds
PATIENCE = 90  # seconds: a bound, not an expectation
ROWS = {"waiting": "one client that waits for each answer", "messages": "the same, and a message every 15 s",
        "random": "a POST every 15 s, at random", "idempotent": "the same with Idempotency-Key", "stay": "the same with pin: true",
        "dapr": "the same for Dapr's actors"}
# The rows of each cluster. A route with `pin` changes how all keys of its cluster move.
SITES = {"plain": ("waiting", "messages", "random", "idempotent"), "stay": ("stay",), "dapr": ("dapr",)}
STEPS = ("rolling restart of 3", "3 to 6 hosts", "6 to 3")
STORES = ("file", "postgres")


@dataclass(eq=False)
class Job:
    """A POST or a message. Its body is its number."""
    number: int
    row: str
    key: str
    seconds: float
    step: str  # in which it has last run or failed
    hosts: list = field(default_factory=list)  # one for each run
    overlapped: bool = False
    error: str = ""


async def request(port, method, path, body="", headers=None):
    """The status and the body. Without a response they are 0 and the reason."""
    try:
        async with asyncio.timeout(PATIENCE):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            with contextlib.closing(writer):
                writer.write(lines(f"{method} {path} HTTP/1.1", {"Host": "localhost", "Content-Length": len(body), **(headers or {})})
                             + body.encode())
                first, fields = await read_head(reader)
                return int(first.split()[1]), (await read_body(reader, fields)).decode()
    except (OSError, EOFError) as error:
        return 0, repr(error)


class SlowApp(App):
    def __init__(self, name, site):
        super().__init__(name)
        self.site, self.sidecar = site, free_port()  # the port of listen.ingress or listen.dapr

    async def accept(self, reader, writer):
        with contextlib.suppress(asyncio.CancelledError):  # by abort()
            await super().accept(reader, writer)

    async def serve(self, reader, writer):
        first, asked = await read_head(reader)
        method, path, _ = first.split()
        body = await read_body(reader, asked)
        status, fields, text = 200, {}, ""
        if method == "POST":
            fields = {"Ringside-State": await self.work(self.site.jobs[int(body)], int(asked.get("ringside-state", 0)))}
        elif path.endswith("/method/work"):
            status, text = await self.act(self.site.jobs[int(body)])
        elif path == "/dapr/config":
            text = json.dumps({"entities": ["agent"]})
        writer.write(lines(f"HTTP/1.1 {status} Done", {**fields, "Content-Length": len(text.encode())}) + text.encode())
        return True

    async def act(self, job):
        """Reads, works and saves, as Dapr's SDKs do."""
        state = f"/v1.0/actors/agent/{job.key}/state"
        status, text = await request(self.sidecar, "GET", f"{state}/count")
        if status not in (200, 204):
            return 500, f"the actor's read got {status} {text}"
        save = [{"operation": "upsert", "request": {"key": "count", "value": await self.work(job, int(text or 0))}}]
        status, text = await request(self.sidecar, "POST", state, json.dumps(save))
        return (200, "") if status == 204 else (500, f"the actor's save got {status} {text}")

    async def work(self, job, count):
        """Returns the next count."""
        if count != self.site.counts[job.key]:
            job.error = f"{job.key} has had {self.site.counts[job.key]} turns, and {self.name} has got the count {count}"
        running = self.site.running[job.key]
        for other in running:
            job.overlapped = other.overlapped = True
        job.hosts.append(self.name)
        running.append(job)
        try:
            await asyncio.sleep(job.seconds)
        finally:
            running.remove(job)
            job.step = self.site.step
        self.site.counts[job.key] = count + 1
        return count + 1

    async def abort(self):
        """A host's app ends after its daemon."""
        while self.tasks:
            self.tasks.pop().cancel()


class Site:
    """A cluster and its clients. play() deploys in its own thread. The clients and the apps run in LOOP."""

    def __init__(self, name, rows, binary, folder, store, options):
        self.rows, self.options, self.cluster = rows, options, Cluster(binary, folder)
        self.jobs, self.running, self.counts = [], collections.defaultdict(list), collections.Counter()
        self.through_gateway = 0
        self.entries, self.step, self.over = [], STEPS[0], False
        settings = {"state": {"store": store}}
        if name != "dapr":
            settings["routes"] = [{"match": "/agents/{id}", "key": "{id}", **({"pin": True} if name == "stay" else {})}]
        (folder / "ringside.yaml").write_text(json.dumps(settings), encoding="utf-8")
        for letter in "abcdefg":
            app = SlowApp(letter, self)
            host = self.cluster.add(letter, flags=["-c", folder / "ringside.yaml", *(["--app-address", app.address] if letter != "g" else []),
                                                   "--listen-dapr" if name == "dapr" else "--listen-ingress", f"127.0.0.1:{app.sidecar}"])
            host.own_app = app
        self.gateway = host

    def scaled(self, seconds):
        return seconds / self.options.speed

    def duration(self, chance):
        return self.scaled(chance.uniform(SHORTEST, LONGEST))

    async def send(self, row, number, seconds, as_message=False, entry=None):
        key = f"{row}-{number}"
        job, entry = Job(len(self.jobs), row, key, seconds, self.step), entry or random.choice(self.entries)
        self.jobs.append(job)
        port, path = entry.own_app.sidecar, f"/agents/{key}"
        if as_message:
            port, path = entry.api_port, f"/v1/send/{key}/work"
        elif row == "dapr":
            path = f"/v1.0/actors/agent/{key}/method/work"
        began = time.monotonic()
        status, text = await request(port, "POST", path, str(job.number), {"Idempotency-Key": job.number} if row == "idempotent" else {})
        if status != (202 if as_message else 200):
            job.step, job.error = self.step, f"{path} through {entry.name}, after {time.monotonic() - began:.1f} s: {status} {text.strip()}"

    async def waiting_client(self, row, key, chance):
        while not self.over:
            seconds = self.duration(chance)
            await asyncio.gather(self.send(row, key, seconds), asyncio.sleep(seconds))  # a refusal does not speed it up

    async def sender_of_messages(self, row, key, chance):
        await asyncio.sleep(self.scaled(chance.uniform(0, INTERVAL)))
        while not self.over:
            await self.send(row, key, self.duration(chance), as_message=True)
            await asyncio.sleep(self.scaled(INTERVAL))

    async def random_clients(self, row, tasks, chance):
        # The work is computed from the handlers' times alone, so a slow ringside does not get other requests.
        busy_until, due = collections.defaultdict(float), time.monotonic()
        while not self.over:
            key, seconds = chance.randrange(self.options.keys), self.duration(chance)
            busy_until[key] = max(busy_until[key], due) + seconds
            is_long = busy_until[key] - due > self.scaled(MOST_WORK)
            self.through_gateway += is_long
            tasks.create_task(self.send(row, key, seconds, entry=self.gateway if is_long else None))
            due += chance.expovariate(self.options.keys / self.scaled(INTERVAL))
            await asyncio.sleep(due - time.monotonic())

    async def load(self):
        clients_of_key = {"waiting": [self.waiting_client], "messages": [self.waiting_client, self.sender_of_messages]}
        async with asyncio.TaskGroup() as tasks:
            for row in self.rows:
                chance = random.Random(f"{self.options.seed} {row}")
                if row in clients_of_key:
                    for client, key in itertools.product(clients_of_key[row], range(self.options.keys)):
                        tasks.create_task(client(row, key, chance))
                else:
                    tasks.create_task(self.random_clients(row, tasks, chance))
        deadline = time.monotonic() + PATIENCE
        while (missing := [job for job in self.jobs if not job.hosts and not job.error]) and time.monotonic() < deadline:
            await asyncio.sleep(0.2)
        for job in missing:
            job.error = "it was accepted, and has not run"
        while any(self.running.values()) and time.monotonic() < deadline:  # a second run would follow the first
            await asyncio.sleep(1)

    def start(self, hosts):
        self.cluster.start(hosts)
        self.entries = self.entries + hosts

    def stop(self, hosts):
        self.entries = [host for host in self.entries if host not in hosts]
        for host in hosts:
            host.daemon.kill(signal.SIGTERM)
        for host in hosts:
            if host.daemon.wait(PATIENCE) != 0:
                raise RuntimeError(host.daemon.tail())
            complete(host.own_app.abort())

    def restart(self, hosts):
        for host in hosts:
            self.stop([host])
            self.start([host])

    def play(self):
        first, more = self.cluster.hosts[:3], self.cluster.hosts[3:6]
        with self.cluster:
            self.start(first)
            self.cluster.start([self.gateway])
            for host in *first, self.gateway:
                host.version_of_ring(len(first))
            load = asyncio.run_coroutine_threadsafe(self.load(), LOOP)
            time.sleep(self.scaled(LONGEST))
            for self.step, deploy, hosts in zip(STEPS, (self.restart, self.start, self.stop), (first, more, more)):
                deploy(hosts)
                time.sleep(self.scaled(2 * LONGEST))  # the turns of the move end, and those that have waited for them
            self.over = True
            load.result()
        if not {host.name for host in more} & {name for job in self.jobs for name in job.hosts} and self.rows != ["stay"]:
            raise RuntimeError("no key has moved to a new host")

    def cell(self, row, step):
        jobs = [job for job in self.jobs if (job.row, job.step) == (row, step)]
        failed, overlapped = sum(bool(job.error) for job in jobs), sum(job.overlapped for job in jobs)
        shares = [f"{count} ({100 * count / len(jobs):.1f} %)" if count else "0" for count in (failed, overlapped)]
        return f"{' / '.join(shares)} / {sum(len(job.hosts) > 1 for job in jobs)} of {len(jobs)}"

    def faults(self):
        return [job for job in self.jobs if job.error or job.overlapped or len(job.hosts) > 1]


def play(binary, folder, options):
    """Returns the sites of each store."""
    tables = collections.defaultdict(list)
    with Postgres(settings={"max_connections": 200}) if "postgres" in options.stores else contextlib.nullcontext() as server:
        for store in options.stores:
            for name, possible in SITES.items():
                if not (rows := [row for row in possible if row in options.only]):
                    continue
                own = folder / f"{store}-{name}"
                own.mkdir(parents=True)
                url = f"file:{own}/state.db"
                if store == "postgres":
                    server.sql(f"CREATE DATABASE {name}")
                    url = server.store(database=name)
                tables[store].append(Site(name, rows, binary.resolve(), own, url, options))
        sites = sum(tables.values(), [])
        with concurrent.futures.ThreadPoolExecutor(len(sites)) as threads:
            list(threads.map(Site.play, sites))
    return tables


def print_table(title, sites):
    print(f"\n{title}: failed / overlapped at two apps / ran twice")
    rows = [(ROWS[row], *(site.cell(row, step) for step in STEPS)) for site in sites for row in site.rows]
    for cells in [("traffic of a key", *STEPS), *rows]:
        print("".join(f"{cell:<42}" for cell in cells).rstrip())
    print(f"{sum(site.through_gateway for site in sites)} random POSTs entered through the gateway")


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev bench deploys", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=pathlib.Path, default="build/release", help="folder of the release build")
    parser.add_argument("--against", type=pathlib.Path, metavar="PROGRAM", help="another ringside, whose tables are printed too")
    parser.add_argument("--only", default=",".join(ROWS), help="comma-separated rows (default %(default)s)")
    parser.add_argument("--stores", default=",".join(STORES), help="comma-separated (default %(default)s)")
    parser.add_argument("--keys", type=int, default=100, help="of each row (default %(default)s)")
    parser.add_argument("--speed", type=float, default=1, help="divides the times of handlers and clients (default %(default)s)")
    parser.add_argument("--seed", type=int, default=1, help="of these times (default %(default)s)")
    parser.add_argument("--logs", type=pathlib.Path, metavar="FOLDER", help="a new folder that keeps the daemons' logs")
    options = parser.parse_args()
    options.only, options.stores = options.only.split(","), options.stores.split(",")
    if unknown := (set(options.only) - set(ROWS)) | (set(options.stores) - set(STORES)):
        parser.error(f"unknown row or store '{unknown.pop()}'")
    if options.keys <= 0 or options.speed <= 0:
        parser.error("--keys and --speed must be greater than 0")

    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    with tempfile.TemporaryDirectory(prefix="ringside-bench-") as temporary:
        folder = pathlib.Path(options.logs or temporary).resolve()
        ours = play(options.build / "ringside", folder, options)
        theirs = play(options.against, folder / "against", options) if options.against else {}
    faults = [(store, job) for store, sites in ours.items() for site in sites for job in site.faults()]
    for store, job in faults:
        print(f"{store}, {job.step}: {job.key} ran at [{', '.join(job.hosts)}]{', overlapped' * job.overlapped}. {job.error}")
    for program, tables in (("this build", ours), (options.against, theirs)):
        for store, sites in tables.items():
            print_table(f"{program}, {store}", sites)
    if faults:
        sys.exit(f"\n{len(faults)} POSTs and messages have noticed a deploy")


if __name__ == "__main__":
    main()
