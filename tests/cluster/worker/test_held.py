"""Long polls and event streams wait for news by design: they take no request's place, and end when their key moves.

RINGSIDE_HELD sets how many of each there are (default 400); 5000 of each need 20,100 open files."""
import asyncio
import os
import signal
import threading

import pytest

from support import ClusterTest, fetch, free_port, metric, wait_until

pytestmark = [pytest.mark.data_plane, pytest.mark.sanitized]
COUNT = int(os.environ.get("RINGSIDE_HELD", 400))
ROUTES = """
routes:
  - {match: "/{room}/poll", key: "{room}", long_poll: true}
  - {match: "/{room}/**", key: "{room}"}
"""
WAIT_SECONDS = 60  # seconds: a bound, not an expectation

# The apps and clients of all tests: thousands of connections need one thread.
LOOP = asyncio.new_event_loop()
threading.Thread(target=LOOP.run_forever, daemon=True).start()


class App:
    """Holds polls and event streams until their client leaves, and answers all else at once."""

    def __init__(self):
        self.held, self.began = set(), 0

        async def serve(reader, writer):
            try:
                while head := await reader.readuntil(b"\r\n\r\n"):
                    path = head.split()[1].decode()
                    if path.endswith(("poll", "events", "silent")):
                        self.held.add(writer)
                        self.began += 1
                        if path.endswith("events"):
                            writer.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\ndata: hello\n\n")
                        await reader.read()
                        break
                    writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
            except (asyncio.IncompleteReadError, ConnectionError):
                pass
            finally:
                self.held.discard(writer)
                writer.close()

        self.server = asyncio.run_coroutine_threadsafe(asyncio.start_server(serve, "127.0.0.1", 0, backlog=4096), LOOP).result()
        self.address = "127.0.0.1:%d" % self.server.sockets[0].getsockname()[1]


class Waiting:
    """Clients that wait."""

    def __init__(self, port, paths):
        self.heads, self.ended, self.writers = [], [], []

        async def ask(path, gate):
            async with gate:
                reader, writer = await asyncio.open_connection("127.0.0.1", port)
            self.writers.append(writer)
            accept = "*/*" if path.endswith("poll") else "text/event-stream"
            writer.write(f"GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nAccept: {accept}\r\n\r\n".encode())
            try:
                head = await reader.readuntil(b"\r\n\r\n")
                self.heads.append(head.decode())
                await reader.read()
            except (asyncio.IncompleteReadError, ConnectionError):
                head = b""
            writer.close()
            self.ended.append((path, head.decode()))

        async def ask_all():
            gate = asyncio.Semaphore(100)
            await asyncio.gather(*(ask(path, gate) for path in paths))
        self.task = asyncio.run_coroutine_threadsafe(ask_all(), LOOP)

    def leave(self):
        LOOP.call_soon_threadsafe(lambda: [writer.close() for writer in self.writers])


class Held(ClusterTest):
    def start(self, names):
        settings = self.folder / "ringside.yaml"
        settings.write_text(ROUTES, encoding="utf-8")
        for name in names:
            app = App()
            host = self.cluster.add(name, app_address=app.address)
            host.held_by, host.ingress_port = app, free_port()
            host.flags += ["-c", settings, "--listen-ingress", f"127.0.0.1:{host.ingress_port}", "--workers", "2", "--drain-notice", "1s"]
        self.cluster.start()
        self.cluster.wait_agreed()
        return self.cluster.hosts

    def rooms(self, host, owner):
        return [room for room in (f"room-{i}" for i in range(200)) if host.owner(room) == owner]

    def test_thousands_that_wait_at_one_key_are_in_nobodys_way(self):
        a, b = self.start("ab")
        room = self.rooms(a, "b")[0]
        waiting = Waiting(a.ingress_port, [f"/{room}/poll", f"/{room}/events"] * COUNT)
        app = b.held_by
        wait_until(lambda: len(app.held) == 2 * COUNT, WAIT_SECONDS, "all of them wait at the app", [a.daemon, b.daemon])
        self.assertEqual({fetch(host.ingress_port, f"/{room}/now").status for host in (a, b) for _ in range(20)}, {200})
        self.assertEqual(len(waiting.heads), COUNT)
        waiting.leave()
        wait_until(lambda: not app.held, WAIT_SECONDS, "the app knows that they have gone", [a.daemon, b.daemon])
        self.assertEqual(app.began, 2 * COUNT, "none was repeated")
        wait_until(lambda: metric(b, "ringside_request_streams") == 0, WAIT_SECONDS, "nothing is left", [b.daemon])

    def test_they_end_when_their_key_moves(self):
        a, b = self.start("ab")
        rooms = self.rooms(a, "b")[:10]
        waiting = Waiting(a.ingress_port, [f"/{room}/{what}" for room in rooms for what in ("poll", "events")])
        wait_until(lambda: len(b.held_by.held) == 20, WAIT_SECONDS, "all of them wait at b", [a.daemon, b.daemon])
        b.daemon.kill(signal.SIGTERM)
        wait_until(lambda: len(waiting.ended) == 20, WAIT_SECONDS, "all have ended", [a.daemon])
        for path, head in waiting.ended:
            if path.endswith("poll"):
                self.assertIn("503", head.split("\r\n")[0])
                self.assertIn("Ringside-Error: key_moved", head)
        self.assertEqual(b.daemon.wait(), 0)

    def test_a_poll_that_the_last_member_ends_may_have_been_executed(self):
        a, = self.start("a")
        waiting = Waiting(a.ingress_port, ["/room/poll"])
        wait_until(lambda: a.held_by.held, WAIT_SECONDS, "it waits at the app", [a.daemon])
        a.daemon.kill(signal.SIGTERM)
        wait_until(lambda: waiting.ended, WAIT_SECONDS, "it has ended", [a.daemon])
        self.assertIn("Ringside-Error: key_moved", waiting.ended[0][1])

    def test_an_event_stream_that_has_not_begun_is_asked_for_at_the_new_owner(self):
        """A browser that gets an error instead never asks again."""
        a, b = self.start("ab")
        rooms = self.rooms(a, "b")[:10]
        waiting = Waiting(a.ingress_port, [f"/{room}/silent" for room in rooms])
        wait_until(lambda: len(b.held_by.held) == 10, WAIT_SECONDS, "all of them wait at b", [a.daemon, b.daemon])
        b.daemon.kill(signal.SIGTERM)
        wait_until(lambda: len(a.held_by.held) == 10, WAIT_SECONDS, "all of them wait at a", [a.daemon])
        self.assertEqual(waiting.ended, [])
