"""Clients send each request one to three times, also at the same moment, while hosts and apps are killed. Each request counts
once, and all its answers are alike.

RINGSIDE_REPEATS requests (2,000); `scripts/dev nightly repeats` has a million.
"""
import asyncio
import itertools
import os
import random
import sys
import threading

import pytest

from stores import store_of
from support import ROOT, ClusterTest, route

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
REQUESTS = int(os.environ.get("RINGSIDE_REPEATS", 2000))
CLIENTS = 32
KEYS = 1000
WAIT_SECONDS = 20  # seconds: a bound, not an expectation


class Client:
    """Sends requests one after the other until each has an answer of the app."""

    def __init__(self, ports, seed):
        self.ports, self.random, self.connections = ports, random.Random(seed), {}
        self.sent = self.failed = 0

    async def post(self, number):
        port = self.random.choice(self.ports)
        self.sent += 1
        try:
            if port not in self.connections:
                self.connections[port] = await asyncio.open_connection("127.0.0.1", port)
            reader, writer = self.connections[port]
            writer.write(f"POST {route(f'k{number % KEYS}')} HTTP/1.1\r\nHost: 127.0.0.1\r\nIdempotency-Key: {number}\r\n"
                         "Content-Length: 0\r\n\r\n".encode())
            async with asyncio.timeout(WAIT_SECONDS):
                head = (await reader.readuntil(b"\r\n\r\n")).lower()
                body = await reader.readexactly(int(head.partition(b"content-length: ")[2].partition(b"\r")[0]))
            if head.split(b" ", 2)[1] == b"200":
                return int(body)
        except (OSError, EOFError, TimeoutError, asyncio.IncompleteReadError):
            if gone := self.connections.pop(port, None):
                gone[1].close()
        self.failed += 1
        await asyncio.sleep(0.01)
        return None

    async def until_answered(self, number):
        while (answer := await self.post(number)) is None:
            pass
        return answer


async def send_all(ports, progress):
    """Returns how often requests were sent, how often this failed, and the answers to each request that differ."""
    numbers, different = itertools.count(), []
    clients = [(Client(ports, seed), Client(ports, -seed - 1)) for seed in range(CLIENTS)]

    async def go(one, other):
        while (number := next(numbers)) < REQUESTS:
            progress[0] = number
            answers = await asyncio.gather(one.until_answered(number),
                                           *([other.until_answered(number)] if one.random.random() < 0.5 else []))
            if one.random.random() < 0.5:
                answers.append(await one.until_answered(number))
            if len(set(answers)) > 1:
                different.append((number, answers))

    await asyncio.gather(*(go(*pair) for pair in clients))
    everyone = [each for pair in clients for each in pair]
    for each in everyone:
        for _, writer in each.connections.values():
            writer.close()
    return sum(each.sent for each in everyone), sum(each.failed for each in everyone), different


class Repeats(ClusterTest):
    def test_each_request_counts_once_through_kills(self):
        for name in "abc":
            self.cluster.add(name, app_command=[sys.executable, ROOT / "tests" / "apps" / "counter.py"],
                             flags=["--state-store", store_of(self.folder), "--workers", "1", "--gossip-damping-enabled", "false"])
        self.cluster.start()
        self.cluster.wait_agreed()
        progress, result = [0], []
        ports = [host.api_port for host in self.cluster.hosts]
        clients = threading.Thread(target=lambda: result.append(asyncio.run(send_all(ports, progress))), daemon=True)
        clients.start()
        kills = 0
        for host in itertools.cycle(self.cluster.hosts):
            goal = progress[0] + max(REQUESTS // 40, 400)
            while clients.is_alive() and progress[0] < goal:
                clients.join(0.05)
            if not clients.is_alive():
                break
            if kills % 2:
                host.app.stop()
                host.start_app()
            else:
                host.kill()
                host.start_app()
                host.start_daemon()
                self.cluster.wait_ready(host)
            kills += 1
        sent, failed, different = result[0]
        counts = [int(self.cluster.hosts[0].get(f"/v1/state/k{key}", timeout=WAIT_SECONDS).body) for key in range(min(KEYS, REQUESTS))]
        print(f"\n{REQUESTS} requests, sent {sent} times, {failed} times without an answer of the app, {kills} kills")
        self.assertEqual(different, [])
        self.assertEqual(counts, [len(range(key, REQUESTS, KEYS)) for key in range(len(counts))])
        self.assertGreater(kills, 1)
