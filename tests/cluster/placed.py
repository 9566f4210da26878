"""Shared by the tests of placement: an app that answers as the request tells it, and a client for many requests.

Both use asyncio in the test's process, so ten hosts need only ten daemons.
"""
import asyncio
import collections
import contextlib
import hashlib
import json
import threading

from support import SharedClusterTest, fetch, free_port

WAIT_SECONDS = 60  # seconds: a bound, not an expectation
PAUSE = 0.05  # seconds between the pieces of a response, so that ringside reads them one by one

LOOP = asyncio.new_event_loop()
threading.Thread(target=LOOP.run_forever, daemon=True).start()


def complete(work):
    """Runs a coroutine beside the apps, and returns its result."""
    return asyncio.run_coroutine_threadsafe(work, LOOP).result()


def reply(fields=None, body="", status=200, pieces=None, stays_open=False, padding=0):
    """The request header that tells the app its answer. `pieces` are sent as chunks. `padding` spaces follow the body."""
    return {"X-Reply": json.dumps({"status": status, "fields": fields or {}, "body": body, "pieces": pieces, "stays_open": stays_open,
                                   "padding": padding})}


def lines(first, fields):
    return "".join([first, "\r\n", *(f"{name}: {value}\r\n" for name, value in fields.items()), "\r\n"]).encode("latin-1")


async def read_head(reader):
    first, *rest = (await reader.readuntil(b"\r\n\r\n"))[:-4].decode("latin-1").split("\r\n")
    return first, {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in rest)}


async def read_body(reader, fields):
    if "transfer-encoding" not in fields:
        return await reader.readexactly(int(fields.get("content-length", 0)))
    body = bytearray()
    while size := int(await reader.readline(), 16):
        body += (await reader.readexactly(size + 2))[:-2]
    await reader.readline()
    return bytes(body)


class App:
    """Its responses say what it has got: X-App, X-Key, X-State, X-Path, X-Accept-Encoding and X-Sha256."""

    def __init__(self, name):
        self.name, self.requests, self.tasks = name, 0, set()
        self.server = complete(asyncio.start_server(self.accept, "127.0.0.1", 0, backlog=1024))
        self.address = f"127.0.0.1:{self.server.sockets[0].getsockname()[1]}"

    def close(self):
        LOOP.call_soon_threadsafe(self.server.close)

    async def accept(self, reader, writer):
        self.tasks.add(asyncio.current_task())  # the loop has only weak references
        with contextlib.suppress(OSError, EOFError), contextlib.closing(writer):
            while await self.serve(reader, writer):
                pass
        self.tasks.discard(asyncio.current_task())

    async def serve(self, reader, writer):
        first, asked = await read_head(reader)
        if "expect" in asked:
            writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        digest = hashlib.sha256(await read_body(reader, asked)).hexdigest()
        self.requests += 1
        told = json.loads(asked.get("x-reply") or reply()["X-Reply"])
        status = f"HTTP/1.1 {told['status']} Told"
        fields = {"X-App": self.name, "X-Key": asked.get("ringside-key", "none"), "X-State": asked.get("ringside-state", "none"),
                  "X-Path": first.split()[1], "X-Accept-Encoding": asked.get("accept-encoding", "none"), "X-Sha256": digest,
                  **told["fields"]}
        if told["pieces"] is None:
            body = told["body"].encode() + b" " * told["padding"]
            writer.write(lines(status, {**fields, "Content-Length": len(body)}) + body)
            return True
        writer.write(lines(status, {**fields, "Transfer-Encoding": "chunked"}))
        for piece in told["pieces"]:
            await asyncio.sleep(PAUSE)
            writer.write(b"%x\r\n%s\r\n" % (len(piece.encode()), piece.encode()))
        if told["stays_open"]:
            await reader.read()
            return False
        writer.write(b"0\r\n\r\n")
        return True


def add_host(cluster, name, settings, cleanup, *flags):
    """Adds a host with an App (`own_app`) and a public listener (`ingress_port`). `settings` is the text of its file."""
    file = cluster.folder / "ringside.yaml"
    if not file.exists():
        file.write_text(settings, encoding="utf-8")
    app, port = App(name), free_port()
    cleanup(app.close)
    host = cluster.add(name, app_address=app.address, flags=["-c", file, "--listen-ingress", f"127.0.0.1:{port}", *flags])
    host.own_app, host.ingress_port = app, port
    return host


def ask(host, path, headers=None, body=None, method=None):
    """One request to the public listener; a POST if it has a body."""
    return fetch(host.ingress_port, path, method or ("GET" if body is None else "POST"), headers, body, WAIT_SECONDS)


class SharedHosts(SharedClusterTest):
    """One cluster for the tests of a class, with a host for each letter of `names`."""

    names, settings, flags = "abc", "", ("--workers", "2")

    @classmethod
    def make_cluster(cls, cluster):
        flags = [str(flag).format(folder=cluster.folder) for flag in cls.flags]
        cls.hosts = [add_host(cluster, name, cls.settings, cls.addClassCleanup, *flags) for name in cls.names]


class Client:
    """Keeps its connections to the public listeners."""

    def __init__(self):
        self.idle = collections.defaultdict(list)

    async def send(self, host, path, headers=None, method="GET"):
        """Returns the fields of a successful response, with lower-case names."""
        idle = self.idle[host.ingress_port]
        async with asyncio.timeout(2 * WAIT_SECONDS):
            # The oldest first, because ringside closes a connection that stays idle.
            reader, writer = idle.pop(0) if idle else await asyncio.open_connection("127.0.0.1", host.ingress_port)
            writer.write(lines(f"{method} {path} HTTP/1.1", {"Host": "localhost", "Content-Length": 0, **(headers or {})}))
            first, fields = await read_head(reader)
            body = await read_body(reader, fields)
        idle.append((reader, writer))
        if first.split()[1] != "200":
            raise AssertionError(f"{method} {path[:100]} through {host.name}: {first} {body}")
        return fields


def for_each(items, work, at_once=64):
    """Runs the coroutine function `work(client, item)` for all items, some at a time. Returns the result of each item."""
    async def run():
        client, left, results = Client(), iter(items), {}

        async def take_items():
            for item in left:
                results[item] = await work(client, item)

        tasks = [asyncio.create_task(take_items()) for _ in range(at_once)]
        try:
            await asyncio.gather(*tasks)
        finally:
            for task in tasks:
                task.cancel()
            for connections in client.idle.values():
                for _, writer in connections:
                    writer.close()
        return results

    return complete(run())
