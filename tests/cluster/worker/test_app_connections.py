"""Apps that treat their connections badly: no request is lost, none gets the answer of another, and no POST runs twice.

RINGSIDE_APP_REQUESTS is the number of requests of each long test (`scripts/dev nightly connections`: 100,000)."""
import asyncio
import collections
import concurrent.futures
import contextlib
import http.client
import http.server
import itertools
import os
import random
import select
import socket
import struct
import threading
import time

import pytest

from support import ClusterTest, cpu_seconds, fetch, metric, route, wait_until

pytestmark = pytest.mark.data_plane
REQUESTS = int(os.environ.get("RINGSIDE_APP_REQUESTS", "4000"))
CLIENTS = 50
WAIT_SECONDS = 30  # a bound, not an expectation
TRIAL_SECONDS = 1  # POSTs use kept connections once the app has closed none for this long


class Requests:
    """An app and its clients in one event loop. The clients send requests through ringside, each on a connection that it keeps.
    Each request has its own number, and the app answers with it."""

    def __init__(self, seed):
        self.seed, self.random = seed, random.Random(seed)
        self.read = collections.Counter()  # how often the app has read each number
        self.next_number = 0
        self.wrong = collections.Counter()
        self.executed = []  # the Ringside-Executed of each wrong answer
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
        self.listener.setblocking(False)
        self.port = self.listener.getsockname()[1]

    # --- the app: subclasses define how it treats its connections
    async def idle_time(self):
        """None: wait until the other side closes it."""
        return None

    async def receive(self, connection, timeout):
        return await asyncio.wait_for(asyncio.get_running_loop().sock_recv(connection, 65536), timeout)

    def keeps(self, head, is_first):
        """Whether the connection stays open after the answer to this request."""
        return True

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
                for served in itertools.count():
                    while b"\r\n\r\n" not in buffer:
                        data = await self.receive(connection, timeout)
                        if not data:
                            return
                        buffer += data
                        timeout = None
                    head, _, buffer = buffer.partition(b"\r\n\r\n")
                    method, target, _ = head.split(b" ", 2)
                    while method == b"POST" and len(buffer) < 5:
                        buffer += await loop.sock_recv(connection, 65536)
                    buffer = buffer[5:] if method == b"POST" else buffer
                    number = int(target.strip(b"/"))
                    self.read[number] += 1
                    await self.answer(connection, method, number)
                    if not self.keeps(head, served == 0):
                        return
                    timeout = await self.idle_time()
            except (OSError, asyncio.TimeoutError):  # ringside may close a connection, and we do
                pass

    # --- the clients
    def goes_on(self):
        return self.next_number < REQUESTS

    async def ask(self, port, methods):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        while self.goes_on():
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
                self.executed.append(head.partition("ringside-executed: ")[2].partition("\r\n")[0])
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


class SometimesClosingApp(ClosingApp):
    """Leaves some idle connections open, so a trial can succeed. It closes the others without reading what has just arrived.
    It begins with that when `shared_first` requests have come on kept connections. REQUESTS more follow."""

    def __init__(self, seed, shared_first):
        super().__init__(seed)
        self.shared_first, self.deadline = shared_first, time.monotonic() + WAIT_SECONDS
        self.shared = self.closed = 0
        self.began_at = None if shared_first else 0  # the number of requests before the first closing

    def goes_on(self):
        return time.monotonic() < self.deadline if self.began_at is None else self.next_number < self.began_at + REQUESTS

    def keeps(self, head, is_first):
        self.shared += not is_first
        if self.began_at is None and self.shared >= self.shared_first:
            self.began_at = self.next_number
        return b"connection: close" not in head.lower()

    async def idle_time(self):
        return None if self.began_at is None or self.random.random() < 0.25 else await super().idle_time()

    async def receive(self, connection, timeout):
        loop, readable = asyncio.get_running_loop(), asyncio.Event()
        loop.add_reader(connection, readable.set)
        try:
            await asyncio.wait_for(readable.wait(), timeout)
        except asyncio.TimeoutError:
            self.closed += 1
            raise
        finally:
            loop.remove_reader(connection)
        return connection.recv(65536)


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

    def check_posts(self, app):
        asyncio.run(app.run(self.host(app.port).api_port, ["POST"]))
        print(f"\nseed {app.seed}: {app.next_number} POSTs, {app.shared} on kept connections, {app.closed} connections closed by the app, "
              f"{len(app.executed)} POSTs failed")
        self.assertIsNotNone(app.began_at, "POSTs have not come to share connections")
        self.assertEqual([number for number, times in app.read.items() if times > 1], [])
        self.assertLessEqual(len(app.executed), 3, app.wrong)
        self.assertLessEqual(set(app.executed), {"maybe"}, app.wrong)

    def test_no_post_runs_twice_and_at_most_three_fail_if_the_app_closes_kept_connections_from_the_start(self):
        self.check_posts(SometimesClosingApp(7, shared_first=0))

    def test_no_post_runs_twice_and_at_most_three_fail_if_the_app_closes_kept_connections_once_posts_share_them(self):
        self.check_posts(SometimesClosingApp(7, shared_first=4 * CLIENTS))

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


Arrival = collections.namedtuple("Arrival", "method number is_on_kept asks_to_close")


class KeptConnections(ClusterTest):
    """When POSTs use kept connections, and what becomes of a POST whose connection the app closes."""

    def start(self, *flags, fields="", unix=False):
        """`fields` are added to each answer of the app."""
        self.fields, self.arrivals, self.numbers = fields, [], itertools.count()
        self.endings = []  # for the next request on a kept connection: a function that replaces its answer
        path = self.folder / "app.sock"
        listener = self.enterContext(socket.create_server(str(path), family=socket.AF_UNIX) if unix else
                                     socket.create_server(("127.0.0.1", 0)))
        self.addCleanup(listener.shutdown, socket.SHUT_RD)  # ends accept()
        threading.Thread(target=self.accept, args=[listener], daemon=True).start()
        self.host = self.cluster.add("a", app_address=f"unix:{path}" if unix else f"127.0.0.1:{listener.getsockname()[1]}",
                                     flags=["--workers", "1", *flags])
        self.cluster.start()

    def accept(self, listener):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=[listener.accept()[0]], daemon=True).start()

    def serve(self, connection):
        with connection, contextlib.suppress(OSError):
            is_kept = False
            while connection.recv(1, socket.MSG_PEEK):
                if is_kept and self.endings:
                    self.endings.pop()(connection)
                    return
                arrival = self.read(connection, is_kept)
                connection.sendall(f"HTTP/1.1 200 OK\r\n{self.fields}Content-Length: 2\r\n\r\nok".encode())
                if arrival.asks_to_close:
                    return
                is_kept = True

    def read(self, connection, is_kept=True):
        with connection.makefile("rb") as reader:
            method, target, _ = reader.readline().decode().split()
            fields = http.client.parse_headers(reader)
            reader.read(int(fields.get("Content-Length", 0)))
        arrival = Arrival(method, int(target.strip("/")), is_kept, fields["Connection"] == "close")
        self.arrivals.append(arrival)
        return arrival

    def send(self, method="POST", body=b"hello"):
        """Returns the answer, and each arrival of this request at the app."""
        number = next(self.numbers)
        answer = self.host.get(route("k", f"/{number}"), method=method, body=body if method == "POST" else None, timeout=WAIT_SECONDS)
        return answer, [each for each in self.arrivals if each.number == number]

    def served(self, *request):
        """Sends a request that must run once and succeed. Returns its arrival."""
        answer, arrivals = self.send(*request)
        self.assertEqual((answer.status, answer.body, len(arrivals)), (200, b"ok", 1))
        return arrivals[0]

    def wait_until_shared(self):
        wait_until(lambda: self.served().is_on_kept, WAIT_SECONDS, "a POST uses a kept connection", [self.host.daemon])

    def test_posts_come_to_share_connections_unless_their_body_is_too_large_to_be_sent_again(self):
        self.start("--forward-retry-buffer", "4KiB")
        self.wait_until_shared()
        for _ in range(3):
            self.assertFalse(self.served("POST", bytes(4097)).is_on_kept)
            self.wait_until_shared()

    def check_only_gets_share(self):
        until = time.monotonic() + 2 * TRIAL_SECONDS

        def has_tried_enough():
            self.assertFalse(self.served().is_on_kept)
            return self.served("GET").is_on_kept and time.monotonic() > until

        wait_until(has_tried_enough, WAIT_SECONDS, "GETs use kept connections", [self.host.daemon])

    def test_posts_share_no_connection_over_a_unix_socket(self):
        self.start(unix=True)
        self.check_only_gets_share()

    def test_posts_share_no_connection_to_apache(self):
        self.start(fields="Server: Apache/2.4\r\n")
        self.check_only_gets_share()

    def send_until_ended(self, ending, body):
        """Returns what send() does, for the POST that meets `ending`. On a slow machine a kept connection can expire before that."""
        self.start()
        self.wait_until_shared()
        self.endings.append(ending)

        def ended():
            sent = self.send("POST", body)
            return not self.endings and sent

        return wait_until(ended, WAIT_SECONDS, "a POST uses a kept connection", [self.host.daemon])

    def test_a_post_that_the_app_has_not_read_is_sent_again(self):
        answer, arrivals = self.send_until_ended(lambda connection: None, b"hello")
        self.assertEqual((answer.status, answer.body, [each.is_on_kept for each in arrivals]), (200, b"ok", [False]))
        self.assertNotIn("app_reuse_paused", self.host.daemon.log())

    def check_post_is_lost(self, ending):
        """Returns, for each time that the app has read the whole POST, whether it came on a kept connection."""
        answer, _ = self.send_until_ended(ending, b"")  # an app that closes before a late body pauses reuse only briefly
        self.assertEqual((answer.status, answer["Ringside-Executed"]), (502, "maybe"))
        self.assert_logs(self.host.daemon, "app_reuse_paused")
        lost = next(self.numbers) - 1
        for _ in range(5):
            self.served("GET")  # leaves a kept connection
            later = self.served()
            self.assertEqual((later.is_on_kept, later.asks_to_close), (False, True))
        return [each.is_on_kept for each in self.arrivals if each.number == lost]

    def test_a_post_that_the_app_has_read_before_it_closed_is_not_sent_again(self):
        self.assertEqual(self.check_post_is_lost(self.read), [True])

    def test_a_post_that_the_app_has_read_before_a_reset_is_not_sent_again(self):
        def reset(connection):
            self.read(connection)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

        self.assertEqual(self.check_post_is_lost(reset), [True])

    def test_a_post_of_which_the_app_has_read_one_byte_is_not_sent_again(self):
        self.assertEqual(self.check_post_is_lost(lambda connection: connection.recv(1)), [])

    def test_a_post_that_the_app_reads_after_it_has_ended_its_output_is_not_sent_again(self):
        has_read = threading.Event()

        def linger(connection):
            connection.shutdown(socket.SHUT_WR)
            ended = select.poll()
            ended.register(connection, select.POLLRDHUP)
            ended.poll(WAIT_SECONDS * 1000)  # the request is still unread when ringside reacts
            self.read(connection)
            has_read.set()

        on_kept = self.check_post_is_lost(linger)
        self.assertTrue(has_read.wait(WAIT_SECONDS))
        self.assertNotIn(False, on_kept)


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
