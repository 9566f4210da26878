"""The load with which pgo.py trains the code of keys: changes, stored responses, messages, streams and held sockets.

The benchmarks of these need Go, Node.js and wrk, which the build of the image lacks. So the app and the clients are here. They may be
slow, because a profile counts branches and not time. `pgo_keys.py RINGSIDE` only shows that each load still runs.
"""
import asyncio
import json
import pathlib
import sys
import tempfile

from cluster import Cluster
from processes import free_port

CLIENTS, KEYS = 64, 2000
TEXT = b"0123456789" * 10
ROUTES = [{"match": f"/{event}/{{room}}", "key": "{room}", "socket": True} for event in ("echo", "count")]
UPGRADE = {"Upgrade": "websocket", "Connection": "Upgrade", "Sec-WebSocket-Version": 13, "Sec-WebSocket-Key": "A" * 22 + "=="}


class Connection:
    """One end of an HTTP/1.1 connection. All bodies have a Content-Length."""

    def __init__(self, reader, writer):
        self.reader, self.writer = reader, writer

    @classmethod
    async def to(cls, port):
        return cls(*await asyncio.open_connection("127.0.0.1", port))

    def write(self, first_line, fields, body):
        lines = [first_line, *(f"{name}: {value}" for name, value in {**fields, "Content-Length": len(body)}.items())]
        self.writer.write("\r\n".join([*lines, "", ""]).encode() + body)

    async def read(self):
        """Returns the second word of the first line, which is the target or the status, the fields and the body."""
        first_line, *lines = (await self.reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
        fields = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
        return first_line.split()[1], fields, await self.reader.readexactly(int(fields.get("content-length", 0)))

    async def call(self, method, target, fields=None, body=TEXT):
        self.write(f"{method} {target} HTTP/1.1", {"Host": "localhost", "Content-Type": "text/plain", **(fields or {})}, body)
        status, _, body = await self.read()
        if int(status) >= 300:
            raise RuntimeError(f"{method} {target} got {status}: {body.decode()}")

    async def echo(self):
        """Sends TEXT in a frame whose mask is zero, and reads the reply."""
        self.writer.write(bytes([0x81, 0x80 | len(TEXT), 0, 0, 0, 0]) + TEXT)
        if await self.reader.readexactly(2 + len(TEXT)) != bytes([0x81, len(TEXT)]) + TEXT:
            raise RuntimeError("a socket did not get its echo")


async def serve_app(host, *streams):
    """Echoes the body, and counts the requests of each key. /echo/ and /read count nothing. /transfer also sends a message."""
    caller, ringside = Connection(*streams), None
    try:
        while True:
            target, fields, body = await caller.read()
            if target == "/transfer":
                ringside = ringside or await Connection.to(host.api_port)
                await ringside.call("POST", f"/v1/send/to-{fields['ringside-key']}/deposit",
                                    {"Ringside-Call-Chain": fields["ringside-call-chain"]})
            counts = "ringside-key" in fields and not target.startswith(("/echo/", "/read"))
            caller.write("HTTP/1.1 200 OK", {"Content-Type": "text/plain",
                                             **({"Ringside-State": int(fields.get("ringside-state", 0)) + 1} if counts else {})}, body)
    except (asyncio.IncompleteReadError, ConnectionError, asyncio.CancelledError):  # the connection or the training has ended
        caller.writer.close()


async def send_requests(port, client, steps):
    ringside = await Connection.to(port)
    keys = [f"key-{(step * CLIENTS + client) % KEYS}" for step in range(steps)]
    for key in keys:
        await ringside.call("POST", f"/v1/route/{key}/")
    for key in keys:
        await ringside.call("GET", f"/v1/route/{key}/read", body=b"")
    for step, key in enumerate(keys):
        await ringside.call("POST", f"/v1/route/{key}/", {"Idempotency-Key": f"{client}-{step}"})
    for key in keys:
        await ringside.call("POST", f"/v1/route/{key}/transfer")
    for step in range(steps):
        await ringside.call("POST" if step else "PUT", f"/v1/stream/writer-{client}/log")
    ringside.writer.close()


async def send_messages(port, client, steps):
    for path in (f"/{event}/{room}" for event in ("echo", "count") for room in ("crowded", f"room-{client}")):
        socket = await Connection.to(port)
        await socket.call("GET", path, UPGRADE, b"")
        for _ in range(steps):
            await socket.echo()
        socket.writer.close()


async def train(binary, folder, steps, stop):
    """Runs the loads against one member of two, `steps` times for each client, and then calls stop(daemons)."""
    (config := folder / "routes.yaml").write_text(json.dumps({"routes": ROUTES}), encoding="ascii")
    with Cluster(binary, folder) as cluster:
        ingress_ports = [free_port(), free_port()]
        for name, ingress_port in zip("ab", ingress_ports):
            app_port = free_port()
            host = cluster.add(name, app_address=f"127.0.0.1:{app_port}", flags=[
                "--config", config, "--state-store", f"file:{folder}/state.db", "--listen-ingress", f"127.0.0.1:{ingress_port}"])
            await asyncio.start_server(lambda *streams, host=host: serve_app(host, *streams), "127.0.0.1", app_port)
        # These wait in a thread, because the apps have to answer meanwhile.
        await asyncio.to_thread(cluster.start)
        await asyncio.to_thread(cluster.wait_agreed)
        await asyncio.gather(*(send_requests(cluster.hosts[0].api_port, client, steps) for client in range(CLIENTS)))
        await asyncio.gather(*(send_messages(ingress_ports[0], client, steps) for client in range(CLIENTS)))
        await asyncio.to_thread(stop, [host.daemon for host in cluster.hosts])


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="ringside-pgo-") as scratch:
        asyncio.run(train(sys.argv[1], pathlib.Path(scratch), 2, lambda daemons: None))
