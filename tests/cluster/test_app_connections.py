"""Apps that treat their connections badly: no request is lost, and none gets the answer of another.

RINGSIDE_APP_REQUESTS is the number of requests of the two long tests (`scripts/dev nightly connections`: 100,000)."""
import asyncio
import collections
import concurrent.futures
import http.server
import os
import random
import socket
import threading
import time
import unittest

import pytest

from support import ClusterTest, cpu_seconds, fetch, metric, route, wait_until

pytestmark = pytest.mark.data_plane
REQUESTS = int(os.environ.get("RINGSIDE_APP_REQUESTS", "4000"))
CLIENTS = 50
WAIT_SECONDS = 30  # a bound, not an expectation


class Requests:
    """An app and its clients in one event loop. The clients send requests through ringside, each on a connection that it keeps.
    Each request has its own number, and the app answers with it."""

    def __init__(self, seed):
        self.seed, self.random = seed, random.Random(seed)
        self.read = set()       # numbers that the app has read
        self.next_number = 0
        self.wrong = collections.Counter()
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
        self.listener.setblocking(False)
        self.port = self.listener.getsockname()[1]

    # --- the app: subclasses define how it treats its connections
    async def idle_time(self):
        """None: wait until the other side closes it."""
        return None

    async def answer(self, connection, method, number):
        raise NotImplementedError

    async def accept(self):
        loop = asyncio.get_running_loop()
        while True:
            connection, _ = await loop.sock_accept(self.listener)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.serving.add(task := asyncio.create_task(self.serve(connection)))
            task.add_done_callback(self.serving.discard)

    async def serve(self, connection):
        loop, buffer, timeout = asyncio.get_running_loop(), b"", None
        with connection:
            try:
                while True:
                    while b"\r\n\r\n" not in buffer:
                        data = await asyncio.wait_for(loop.sock_recv(connection, 65536), timeout)
                        if not data:
                            return
                        buffer += data
                        timeout = None
                    head, _, buffer = buffer.partition(b"\r\n\r\n")
                    method, target, _ = head.split(b" ", 2)
                    while method == b"POST" and len(buffer) < 5:
                        buffer += await loop.sock_recv(connection, 65536)
                    buffer = buffer[5:] if method == b"POST" else buffer
                    self.read.add(number := int(target.strip(b"/")))
                    await self.answer(connection, method, number)
                    timeout = await self.idle_time()
            except (OSError, asyncio.TimeoutError):  # ringside may close a connection, and we do
                pass

    # --- the clients
    async def ask(self, port, methods):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        while self.next_number < REQUESTS:
            self.next_number += 1
            number, method = self.next_number, self.random.choice(methods)
            body = "hello" if method == "POST" else ""
            writer.write(f"{method} {route(f'k{number % 100}', f'/{number}')} HTTP/1.1\r\nHost: localhost\r\n"
                         f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
            head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
            length = int(head.partition("content-length: ")[2].partition("\r\n")[0] or 0)
            body = (await reader.readexactly(length)).decode() if method != "HEAD" else str(number)
            own = f"\r\nx-number: {number}\r\n" in head and body == str(number)
            if not own:
                self.wrong[f"{method}, {'read' if number in self.read else 'not read'} by the app: {head[9:12]} {body}"] += 1
        writer.close()

    async def run(self, port, methods):
        self.serving = set()
        app = asyncio.create_task(self.accept())
        try:
            await asyncio.gather(*(self.ask(port, methods) for _ in range(CLIENTS)))
        finally:
            app.cancel()
            for task in list(self.serving):
                task.cancel()


class ClosingApp(Requests):
    """Closes idle connections at random times without an announcement."""

    async def idle_time(self):
        return self.random.choice((0, 0.0002, 0.001, self.random.uniform(0, 0.02)))

    async def answer(self, connection, method, number):
        body = str(number).encode()
        await asyncio.get_running_loop().sock_sendall(
            connection, b"HTTP/1.1 200 OK\r\nX-Number: %s\r\nContent-Length: %d\r\n\r\n%s" % (body, len(body), body))


class TalkativeApp(Requests):
    """Sends a body behind its answer to HEAD as well, at once or a moment later."""

    async def answer(self, connection, method, number):
        loop, body = asyncio.get_running_loop(), str(number).encode()
        await loop.sock_sendall(
            connection, b"HTTP/1.1 200 OK\r\nX-Number: %s\r\nContent-Length: %d\r\n\r\n" % (body, len(body)))
        if pause := self.random.choice((0, 0, 0, 0.0005, 0.002)):
            await asyncio.sleep(pause)
        await loop.sock_sendall(connection, body)


class Http11(http.server.BaseHTTPRequestHandler):
    """Keeps its connection, and occupies the process that serves it."""
    protocol_version = "HTTP/1.1"
    seconds = 0

    def do_GET(self):
        time.sleep(self.seconds)
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()

    def log_message(self, *_):
        pass


class Slow(Http11):
    seconds = 0.005


class AppConnections(ClusterTest):
    def host(self, port, *flags):
        host = self.cluster.add("a", app_address=f"127.0.0.1:{port}", flags=["--workers", "4", *flags])
        self.cluster.start()
        return host

    def play(self, requests, methods):
        host = self.host(requests.port)
        with self.subTest(seed=requests.seed):
            asyncio.run(requests.run(host.api_port, methods))
            self.assertEqual(requests.wrong, {})
            self.assertEqual(requests.next_number, REQUESTS)

    def test_no_request_is_lost_by_an_app_that_closes_idle_connections_at_any_time(self):
        self.play(ClosingApp(7), ["POST", "POST", "GET"])

    def test_every_client_gets_its_own_answers_from_an_app_that_sends_bodies_after_head(self):
        self.play(TalkativeApp(7), ["HEAD", "GET", "POST"])

    def serve(self, processes, handler):
        """An app with this many processes, each of which serves one connection until it ends; threads are enough here."""
        listener = socket.create_server(("127.0.0.1", 0), backlog=128)
        self.addCleanup(listener.close)

        def process():
            while True:
                try:
                    connection = listener.accept()[0]
                except OSError:
                    return
                with connection:
                    handler(connection, None, None)

        for _ in range(processes):
            threading.Thread(target=process, daemon=True).start()
        return listener.getsockname()[1]

    def ask(self, host, method, number):
        return fetch(host.api_port, route(f"k{number}"), method, body=b"x" if method == "POST" else None,
                     timeout=WAIT_SECONDS).status

    def test_an_app_with_one_connection_gets_every_request(self):
        for flags in ([], ["--app-max-concurrency", "1", "--forward-queue-wait", "10s"]):
            with self.subTest(flags=flags):
                host = self.host(self.serve(1, Http11), *flags)
                one_by_one = [self.ask(host, ("GET", "POST")[i % 2], i) for i in range(40)]
                self.assertEqual(one_by_one, [200] * 40)
                with concurrent.futures.ThreadPoolExecutor(8) as pool:
                    at_once = list(pool.map(lambda i: self.ask(host, "GET", i), range(200)))
                self.assertEqual(at_once, [200] * 200)
                self.cluster.stop()
                self.cluster.hosts.clear()

    def test_an_app_of_few_processes_answers_more_clients_than_it_has(self):
        host = self.host(self.serve(4, Slow))
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            for _ in range(4):
                self.assertEqual(list(pool.map(lambda i: self.ask(host, "GET", i), range(64))), [200] * 64)


class ConnectErrors(ClusterTest):
    def test_an_error_that_occurs_at_once_is_not_retried_without_a_pause(self):
        path = self.folder / "app.sock"
        self.enterContext(socket.create_server(str(path), family=socket.AF_UNIX))
        host = self.cluster.add("a", app_address=f"unix:{path}", flags=["--app-health-interval", "1m"])
        self.cluster.start()
        wait_until(lambda: metric(host, "ringside_app_up") == 1, WAIT_SECONDS, "the app is up", [host.daemon])
        path.unlink()
        path.symlink_to(path)
        before = cpu_seconds(host.daemon.pid)
        answer = host.get(route("k"), headers={"Ringside-Timeout": "3s"}, timeout=WAIT_SECONDS)
        self.assertLess(cpu_seconds(host.daemon.pid) - before, 0.3)
        self.assertEqual((answer.status, answer["Ringside-Executed"]), (503, "no"))
        self.assertIn("symbolic links", answer.json()["detail"])


if __name__ == "__main__":
    unittest.main()
