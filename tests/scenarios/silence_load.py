"""The app and the clients of long_silence.py. Requests leave when they are due, because many get no answer during a fault."""
import asyncio
import collections
import contextlib
import itertools
import sys
import time

from scenario import ROOT
from placed import LOOP, complete, lines, read_body, read_head

sys.path.append(str(ROOT / "tests" / "support"))
import counts  # noqa: E402

PACE = 0.2  # seconds between two reads through a member
PATIENCE = 4  # seconds until a client gives up


@contextlib.contextmanager
def counting_app(path):
    """Yields its address. A POST adds one to the value, and each answer has the value."""
    async def serve(reader, writer):
        tasks.add(asyncio.current_task())  # the loop has only weak references
        with contextlib.suppress(OSError, EOFError), contextlib.closing(writer):
            while True:
                first, fields = await read_head(reader)
                adds = first.startswith("POST")
                count = str(int(fields.get("ringside-state", 0)) + adds)
                writer.write(lines("HTTP/1.1 200 OK", {"Content-Length": len(count)} | ({"Ringside-State": count} if adds else {})) + count.encode())
        tasks.discard(asyncio.current_task())

    tasks, server = set(), complete(asyncio.start_unix_server(serve, path))
    try:
        yield f"unix:{path}"
    finally:
        LOOP.call_soon_threadsafe(server.close)


class Load:
    """Each member owns two keys at first, and all keys are read through all members. One of the two is also changed through all.
    The other has a single writer, since a member that writes a key notices by that alone that its copy is outdated."""

    def __init__(self, hosts):
        def two_keys(host):
            return itertools.islice((key for key in map(str, itertools.count()) if host.owner(key) == host.name), 2)

        self.hosts = hosts
        self.shared, single = zip(*map(two_keys, hosts))
        self.writers = dict(zip(single, hosts))
        self.without_store = frozenset()  # the names of the members whose reads may be outdated
        self.confirmed = collections.Counter()  # the highest number of each key
        self.succeeded = collections.Counter()  # by method, entry and key: when the latest successful request began
        self.served = collections.Counter()  # the same by the name of the serving member
        self.changes, self.reads, self.outdated = [], 0, []
        self.over = False
        self.running = asyncio.run_coroutine_threadsafe(self.run(), LOOP)

    def stop(self):
        self.over = True
        self.running.result()

    def serves(self, method, entries, since):
        return all(self.succeeded[method, entry.name, key] > since for entry in entries for key in self.shared)

    def balance(self):
        """After stop(). The final values come from a change, which the store checks, and not from memory."""
        last = [complete(self.change(self.hosts[0], key)) for key in (*self.shared, *self.writers)]
        assert all(each["status"] == 200 for each in last), last
        return counts.compare(self.changes, {each["key"]: int(each["said"]) for each in last})

    async def run(self):
        paths = itertools.product(("/v1/route/{}/", "/v1/state/{}"), (*self.shared, *self.writers))
        async with asyncio.TaskGroup() as tasks:
            for (path, read), shared, single in zip(*map(itertools.cycle, (paths, self.shared, list(self.writers)))):
                if self.over:
                    return
                tasks.create_task(self.change(self.writers[single], single))
                for entry in self.hosts:
                    tasks.create_task(self.read(entry, path, read))
                    tasks.create_task(self.change(entry, shared))
                await asyncio.sleep(PACE)

    async def send(self, entry, method, path, key):
        """Returns a record for counts.compare."""
        began, status, fields, body, error = time.monotonic(), 0, {}, b"", ""
        try:
            async with asyncio.timeout(PATIENCE):
                reader, writer = await asyncio.open_unix_connection(entry.api_socket)
                with contextlib.closing(writer):
                    writer.write(lines(f"{method} {path.format(key)} HTTP/1.1", {"Host": "localhost", "Content-Length": 0}))
                    first, fields = await read_head(reader)
                    body, status = await read_body(reader, fields), int(first.split()[1])
        except (OSError, EOFError) as why:
            error = type(why).__name__
        server = fields.get("ringside-served-by", entry.name)
        if status == 200:
            self.succeeded[method, entry.name, key] = max(self.succeeded[method, entry.name, key], began)
            self.served[server] = max(self.served[server], began)
        return {"key": key, "due": began, "ended": time.monotonic(), "status": status, "said": body, "error": error, "server": server,
                "code": fields.get("ringside-error"), "executed": fields.get("ringside-executed", "maybe")}

    async def change(self, entry, key):
        record = await self.send(entry, "POST", "/v1/route/{}/", key)
        self.changes.append(record)
        if record["status"] == 200:
            self.confirmed[key] = max(self.confirmed[key], int(record["said"]))
        return record

    async def read(self, entry, path, key):
        confirmed, excused = self.confirmed[key], self.without_store
        record = await self.send(entry, "GET", path, key)
        if record["status"] in (200, 404) and record["server"] not in excused | self.without_store:
            self.reads += 1
            if (value := int(record["said"]) if record["status"] == 200 else 0) < confirmed:
                self.outdated.append(f"at {time.strftime('%T')}, {path.format(key)} through {entry.name} got {value} from {record['server']}, "
                                     f"after {confirmed} was confirmed")
