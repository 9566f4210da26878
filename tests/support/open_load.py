"""Requests in an open loop behind a load balancer: they leave when they are due, however long the answers take.

The balancer is the plain one that people have in front of a cluster: it asks every node's /v1/readyz ten times a second
and sends requests, in turn, to those that are ready, over connections that are kept. It repeats nothing that it has sent.
GET and POST take turns, each with an id of its own in X-Id; what became of each is a line of JSON in a file, for
tests/support/ledger.py and tests/support/counts.py.
"""
import asyncio
import collections
import concurrent.futures
import itertools
import json
import select
import socket
import threading
import time
from urllib.parse import quote

KEYS = [f"user:{i}" for i in range(200)]
ASK_EVERY = 0.1
IN_FLIGHT = 2000  # further requests wait, which shows in their latency
TIMEOUT = 15
MOST_HOSTS = 32  # that are checked at once


def is_open(writer):
    """Asks the kernel, because after a pause of this process asyncio has not seen the server's close yet."""
    if writer.is_closing():
        return False
    poll = select.poll()
    poll.register(writer.get_extra_info("socket"), select.POLLRDHUP)
    return not poll.poll(0)


def readiness(port):
    """The status of /v1/readyz; 0: the connection has failed; None: no answer within a second."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=1) as connection, connection.makefile("rb") as response:
            connection.sendall(b"GET /v1/readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
            return int(response.readline().split()[1])
    except TimeoutError:
        return None
    except (OSError, IndexError):
        return 0


class OpenLoad:
    def __init__(self, hosts, rate, record, keys=KEYS, methods=("GET", "POST"), path="/"):
        """`hosts`: names to API ports; may be changed by put() and take(). `record`: path of the file."""
        self.hosts, self.rate, self.record = dict(hosts), rate, record
        self.keys, self.methods, self.path = keys, methods, path
        self.ready = {}  # the hosts that passed the last health check. Two threads read it, so it's only ever replaced
        self.rotation = itertools.count()
        self.pools = collections.defaultdict(list)
        self.sent = self.ended = self.failed = 0
        self.checks = 0  # completed rounds of /v1/readyz
        self.stopping = False
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self._main, daemon=True)
        self.thread.start()

    def put(self, name, port):
        self.hosts = self.hosts | {name: port}

    def take(self, name):
        self.hosts = {other: port for other, port in self.hosts.items() if other != name}

    def stop(self):
        """Waits for the answers that are still due."""
        self.stopping = True
        self.thread.join(60)
        if self.thread.is_alive():
            raise TimeoutError("the load does not end")

    def _close_idle_connections(self, keep):
        for name in self.pools.keys() - keep:
            for _, writer in self.pools.pop(name):
                writer.close()

    def _main(self):
        with open(self.record, "w", encoding="ascii", buffering=1 << 16) as self.file:
            self.loop.run_until_complete(self._run())
        self.loop.close()

    async def _run(self):
        is_done = threading.Event()
        checker = threading.Thread(target=self._check_health, args=[is_done], daemon=True)
        checker.start()
        while not self.ready:
            await asyncio.sleep(0.01)
        tasks, first, number = set(), time.monotonic(), 0
        while not self.stopping:
            due = first + number / self.rate
            if due > time.monotonic():
                await asyncio.sleep(due - time.monotonic())
            while len(tasks) >= IN_FLIGHT:
                await asyncio.sleep(0.01)
            task = asyncio.create_task(self._send(number, due))
            tasks.add(task)
            task.add_done_callback(tasks.discard)
            number += 1
        await asyncio.gather(*tasks)
        is_done.set()
        checker.join()
        self._close_idle_connections(keep=())

    def _check_health(self, is_done):
        """Runs in a thread of its own. On a busy machine the loop falls seconds behind, which is longer than a drain takes. A
        balancer that learned of a drain that late would send requests on connections that the host is just closing."""
        with concurrent.futures.ThreadPoolExecutor(MOST_HOSTS) as threads:
            while True:
                hosts = self.hosts
                statuses = dict(zip(hosts, threads.map(readiness, hosts.values())))
                is_paused = 204 not in statuses.values()  # if all are silent, the whole machine has paused
                self.ready = {name: hosts[name] for name, status in statuses.items()
                              if status == 204 or (status is None and is_paused and name in self.ready)}
                self.checks += 1
                self.loop.call_soon_threadsafe(lambda: self._close_idle_connections(keep=self.ready))
                if is_done.wait(ASK_EVERY):
                    return

    def _is_usable(self, name):
        """A host that was taken out gets no more requests, even before the next health check."""
        return name in self.ready and name in self.hosts

    async def _connection(self):
        """To the next ready host. One that refuses, closes or stops being ready is passed over: nothing was sent to it."""
        tried = set()
        while hosts := [host for host in self.ready.items() if host not in tried and self._is_usable(host[0])]:
            name, port = hosts[next(self.rotation) % len(hosts)]
            tried.add((name, port))
            pool = self.pools[name]
            while pool:
                reader, writer = pool.pop()
                if is_open(writer):
                    return name, reader, writer
                writer.close()
            try:
                reader, writer = await asyncio.open_connection("127.0.0.1", port)
            except OSError:
                continue
            if self._is_usable(name) and is_open(writer):
                return name, reader, writer
            writer.close()
        raise ConnectionError("no host is ready")

    async def _send(self, number, due):
        request = {"id": str(number), "method": self.methods[number % len(self.methods)], "key": self.keys[number % len(self.keys)],
                   "due": due, "status": 0, "executed": "no"}
        self.sent += 1
        try:
            async with asyncio.timeout(TIMEOUT):
                await self._exchange(request)
        except (OSError, asyncio.IncompleteReadError, TimeoutError) as error:
            request["error"] = repr(error)
        request["ended"] = time.monotonic()
        self.ended += 1
        self.failed += request["status"] != 200
        self.file.write(json.dumps(request) + "\n")

    async def _exchange(self, request):
        request["entry"], reader, writer = await self._connection()
        try:
            body = b"" if request["method"] == "GET" else b"body"
            request["executed"] = "maybe"
            writer.write(f"{request['method']} /v1/route/{quote(request['key'])}{self.path} HTTP/1.1\r\nHost: localhost\r\n"
                         f"X-Id: {request['id']}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)
            head = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1").split("\r\n")
            fields = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in head[1:])}
            content = await reader.readexactly(int(fields.get("content-length", 0)))
        except BaseException:
            writer.close()
            raise
        request["status"] = int(head[0].split()[1])
        request["served_by"] = fields.get("ringside-served-by", "")
        request["said"] = content.decode("utf-8", "replace")
        if request["status"] != 200:
            request["executed"], request["code"] = fields.get("ringside-executed", "maybe"), fields.get("ringside-error", "")
        if fields.get("connection", "").lower() == "close" or not self._is_usable(request["entry"]):
            writer.close()
        else:
            self.pools[request["entry"]].append((reader, writer))
