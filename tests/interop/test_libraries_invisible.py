"""The libraries of proto/clients don't change how an app behaves.

Each app runs three times: without ringside's middleware, with it outside the app's other middleware, and with it inside.
A client must see the same from all three. It talks to the apps directly, because the daemon would hide some differences.
"""
import hashlib
import http.server
import itertools
import json
import os
import random
import re
import shutil
import signal
import socket
import sys
import zlib

import mixed  # noqa: F401 (finds `support`)
import peers
import test_libraries as libraries
from support import ClusterTest, fetch, free_port, serve, wait_until
from processes import Process, accepts

WAIT_SECONDS = 60  # a bound, not an expectation
PLACES = ("outer", "inner")
# How the handler changes its turn. A large value needs a call of the API, for which the response has to wait.
CHANGES = {"no change": {}, "small value": {"X-Change": "1"}, "large value": {"X-Change": "5000"}}
EVENTS = {"job": {"Ringside-Message-Id": "1"}, "alarm": {"Ringside-Alarm": "2040-01-01T00:00:00Z"},
          "socket message": {"Ringside-Socket-Event": "message", "Ringside-Socket": "1"}}
# What the client asks for. It repeats each request on the same connection, with the cookies and the ETag that it got.
REQUESTS = {"gzip": ("POST", {"Accept-Encoding": "gzip"}), "get": ("GET", {"Accept-Encoding": "gzip"}), "plain": ("GET", {}),
            "range": ("GET", {"Range": "bytes=5-99"}), "head": ("HEAD", {})}
# A job's response is held until its handler ends, and becomes a 500 if that fails. So these would differ on purpose.
NOT_FOR_JOBS = re.compile("endless|events|large|fails|throws|unrecovered|hijacks")
NOT_FOR_HEAD = ("endless", "events", "hijacks", "trailers")


def unframed(responses):
    return [each | {"headers": [field for field in each.get("headers", []) if field[0] not in ("content-length", "transfer-encoding")]}
            for each in responses]


class Client:
    """Records everything that a response consists of, including interim responses, trailers, and a missing end."""

    def __init__(self, port):
        sys.path.append(str(peers.need("libraries/python")))
        import h11
        sys.path.pop()
        self.h11, self.port, self.socket, self.learned = h11, port, None, {}

    def close(self):
        if self.socket:
            self.socket.close()
        self.socket = None

    def events(self, method, path, headers):
        if not self.socket:
            self.socket, self.parser = socket.create_connection(("127.0.0.1", self.port), WAIT_SECONDS), self.h11.Connection(self.h11.CLIENT)
        body = b"x" * 2000 * (method == "POST")
        headers = {"Host": "app", "Origin": "http://app", "Content-Length": str(len(body)), **headers, **self.learned}
        events = [self.h11.Request(method=method, target=path, headers=list(headers.items())), self.h11.Data(body), self.h11.EndOfMessage()]
        self.socket.sendall(b"".join(map(self.parser.send, events)))
        while True:
            if (event := self.parser.next_event()) is self.h11.NEED_DATA:
                self.parser.receive_data(self.socket.recv(1 << 20))
            else:
                yield event

    def ask(self, method, path, headers):
        """Returns what a client would see, and ringside's own headers. It stops reading an endless body at `<stop>`."""
        seen, ours, body, decode = {"interim": [], "end": "broken"}, {}, bytearray(), bytes
        try:
            for event in self.events(method, path, headers):
                if isinstance(event, self.h11.InformationalResponse):
                    seen["interim"].append((event.status_code, sorted(event.headers)))
                elif isinstance(event, self.h11.Response):
                    fields = [(name.decode(), text.decode()) for name, text in event.headers]
                    ours = {name: text for name, text in fields if name.startswith("ringside-")}
                    seen |= {"status": event.status_code, "reason": event.reason, "headers": self.read_headers(fields)}
                    if ("content-encoding", "gzip") in fields:
                        decode = zlib.decompressobj(31).decompress
                elif isinstance(event, self.h11.Data):
                    body += (part := decode(event.data))
                    if (stop := body.find(b"<stop>", max(0, len(body) - len(part) - 6))) >= 0:
                        body, seen["end"] = body[:stop], "stopped"
                        break
                else:
                    seen["end"] = sorted(event.headers)
                    break
        except (self.h11.RemoteProtocolError, ConnectionError):
            pass  # the response stays "broken"
        if self.parser.their_state is self.h11.DONE and seen.get("status", 500) < 400:  # some servers close after an error without saying so
            self.parser.start_next_cycle()
        else:
            self.close()
        return seen | {"body": (bytes(body[:60]), len(body), hashlib.sha1(body).hexdigest())}, ours

    def read_headers(self, fields):
        """Leaves out what differs between any two runs: times, signed cookies, and the length of Django's randomly padded gzip."""
        if cookies := [text.split(";")[0] for name, text in fields if name == "set-cookie"]:
            self.learned["Cookie"] = "; ".join(cookies)
        self.learned |= {"If-None-Match": text for name, text in fields if name == "etag"}
        ignored = ("date", "content-length") if ("content-encoding", "gzip") in fields else ("date",)
        return sorted((name, re.sub(r"=[^;]*", "", text) if name == "set-cookie" else text)
                      for name, text in fields if name not in ignored and not name.startswith("ringside-"))


class Differential:
    """The tests of each adapter. `command` starts its app."""

    def setUp(self):
        super().setUp()
        (self.home / "page.html").write_text("<p>hello</p>" * 500)
        (self.home / "large.bin").write_bytes(random.Random(1).randbytes(300_000))
        self.stored, self.refuses, self.apps, self.ports = set(), False, {}, {}
        test = self

        class Api(http.server.BaseHTTPRequestHandler):
            def do_PUT(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                test.stored.add(self.headers["Ringside-Call-Chain"])
                self.send_response(409 if test.refuses else 202)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_):
                pass

        api = serve(self, Api)
        for place in ("none", *PLACES):
            self.ports[place] = free_port()
            app = self.apps[place] = Process(place, ["sh", "-c", f"exec {self.command}"], self.folder / f"{place}.log", cwd=self.home, env={
                **self.environment, "PORT": str(self.ports[place]), "PLACE": place, "RINGSIDE_ADDR": f"http://{api}"})
            self.addCleanup(app.stop)
            self.addCleanup(lambda app=app: app.running() and os.killpg(app.pid, signal.SIGKILL))  # Gunicorn has a worker
        wait_until(lambda: all(map(accepts, self.ports.values())), WAIT_SECONDS, "the apps listen", self.apps.values())
        self.kinds = json.loads(fetch(self.ports["none"], "/", timeout=WAIT_SECONDS).body)

    def observe(self, place, kind, method, headers):
        """What the client sees of two requests in a row. Each response below 500 must also have stored the turn's change."""
        client, seen = Client(self.ports[place]), []
        try:
            for _ in range(2):
                chain = os.urandom(8).hex()
                response, ours = client.ask(method, f"/{kind}", {"Ringside-Key": "k", "Ringside-Call-Chain": chain, **headers})
                seen.append(response)
                if place != "none" and response.get("status", 500) < 500:
                    change = headers.get("X-Change")
                    self.assertEqual((ours, chain in self.stored), ({"ringside-state": '["x"]'} if change == "1" else {}, change == "5000"),
                                     f"{kind}, {place}, {headers}")
        finally:
            client.close()
        self.assertTrue(self.apps[place].running(), self.apps[place].tail())
        return seen

    def keeps_framing(self, kind, turn):
        """Whether the choice between Content-Length and chunks must stay. A server knows the length of a response that was held to its end."""
        return turn != "job"

    def test_a_client_sees_the_same_with_and_without_the_middleware(self):
        kinds, differences = [kind for kind in self.kinds if "job_" not in kind], []
        self.assertGreaterEqual(len(kinds), 20)
        for kind, (request, (method, headers)) in itertools.product(kinds, REQUESTS.items()):
            if (kind == "large" and request != "plain") or (kind in NOT_FOR_HEAD and method == "HEAD"):
                continue
            turns = CHANGES if request in ("gzip", "plain") else {"large value": CHANGES["large value"]}
            if request == "gzip" and not NOT_FOR_JOBS.search(kind):
                turns = turns | {"job": EVENTS["job"] | CHANGES["large value"]}
            without = self.observe("none", kind, method, headers)
            for place, (name, turn) in itertools.product(PLACES, turns.items()):
                expected, seen = without, self.observe(place, kind, method, headers | turn)
                if not self.keeps_framing(kind, name):
                    expected, seen = unframed(expected), unframed(seen)
                if seen != expected:
                    parts = {part: (a.get(part), b.get(part)) for a, b in zip(expected, seen) for part in a | b if a.get(part) != b.get(part)}
                    differences.append(f"{kind}, {request}, {place}, {name}: {parts}")
        self.assertFalse(differences, "without and with the middleware:\n" + "\n".join(differences))

    def statuses(self, kind, headers):
        return [fetch(self.ports[place], f"/{kind}", "POST", {"Ringside-Key": "k", **headers}, b"", WAIT_SECONDS).status for place in PLACES]

    def test_a_job_an_alarm_or_a_socket_event_that_fails_after_its_head_gets_500(self):
        kinds = [kind for kind in self.kinds if "job_fails" in kind]
        self.assertTrue(kinds)
        for kind in kinds:
            for event, headers in EVENTS.items():
                self.assertEqual(self.statuses(kind, headers | CHANGES["small value"]), [500, 500], f"{kind}, {event}")

    def test_the_response_to_a_job_is_not_buffered_without_limit(self):
        self.assertEqual(self.statuses("endless", EVENTS["job"]), [500, 500])

    def test_a_turn_that_cannot_be_stored_gets_500_and_the_app_lives(self):
        self.refuses = True
        for kind in ("empty", "text", "file" if "file" in self.kinds else "pipe", "chunks", "endless", "session"):
            self.assertEqual(self.statuses(kind, CHANGES["large value"]), [500, 500], kind)
        self.assertEqual(self.statuses("text", CHANGES["small value"]), [200, 200])


class FastApi(libraries.Python, Differential, ClusterTest):
    command = f"{libraries.UVICORN} handlers:with_fastapi"


class Flask(libraries.Python, Differential, ClusterTest):
    command = f"{libraries.GUNICORN} 'handlers:with_flask()'"


class Django(libraries.Python, Differential, ClusterTest):
    command = f"{libraries.GUNICORN} 'handlers:with_django()'"


class DjangoAsgi(libraries.Python, Differential, ClusterTest):
    command = f"{libraries.UVICORN} handlers:with_django_asgi"


class JavaScript(libraries.JavaScript):
    @classmethod
    def install(cls):
        super().install()
        shutil.copy(libraries.APPS / "handlers.mjs", cls.home)


class Express(JavaScript, Differential, ClusterTest):
    command = "node handlers.mjs express $PLACE"

    def test_a_job_may_work_on_for_longer_than_the_keep_alive_timeout(self):
        client = Client(self.ports["outer"])
        self.addCleanup(client.close)
        for kind in ("job_outlasts_the_idle_timeout", "text"):
            self.assertEqual(client.ask("POST", f"/{kind}", EVENTS["job"])[0].get("status"), 200, kind)


class NodeHttp(JavaScript, Differential, ClusterTest):
    command = "node handlers.mjs listener $PLACE"


class FetchApi(JavaScript, Differential, ClusterTest):
    command = "node handlers.mjs fetch $PLACE"

    def keeps_framing(self, kind, turn):
        """A Response that gets headers is copied, and the Fetch API can only copy a body as a stream. Hono's server then guesses by timing."""
        return kind == "sized_file" or (turn == "no change" and kind not in ("echo", "file"))


class NetHttp(libraries.Go, Differential, ClusterTest):
    command = "./handlers"

    @classmethod
    def install(cls):
        shutil.copy(peers.need("libraries/go"), cls.home / "handlers")
