"""The app and the client of actor_cases.py in one: it answers the sidecar, calls the sidecar's API, and compares what both sides see."""
import contextlib
import json
import threading
import time
import uuid
from collections import namedtuple
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from email.message import Message
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler
from urllib.parse import quote, unquote, urlsplit

from support import AppServer, Timeout, wait_until

IDLE = 3  # seconds until an actor of the type "brief" is deactivated
CONFIG = {
    "entities": ["plain", "brief", "nested", "shallow"],
    "actorIdleTimeout": f"{IDLE}s",
    "actorScanInterval": "30s",
    "drainOngoingCallTimeout": "10s",
    "drainRebalancedActors": True,
    "entitiesConfig": [
        {"entities": ["plain"], "actorIdleTimeout": "24h"},
        {"entities": ["nested"], "reentrancy": {"enabled": True}},
        {"entities": ["shallow"], "reentrancy": {"enabled": True, "maxStackDepth": 3}},
    ],
}

apps = []  # one for each host
sidecars = []  # their addresses
actors = {}  # by type and id
Answer = namedtuple("Answer", "status headers body")
background = ThreadPoolExecutor(64)


class Fault(Exception):
    """The sidecar does something else than Dapr."""


@dataclass
class Request:
    """A request that an app got from its sidecar."""
    host: int
    verb: str
    path: str
    headers: Message
    body: bytes
    start: float = field(default_factory=time.time)
    end: float = float("inf")


def reply(body=b"", status=200, headers=()):
    """An answer of the app; headers are pairs of name and value."""
    return Answer(status, headers, body)


class App(AppServer):
    """The app beside one sidecar."""

    def __init__(self, port):
        super().__init__(("127.0.0.1", port), Handler)
        self.host = len(apps)
        self.healthy = True
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = -1

    def respond(self):
        request = Request(self.server.host, self.command, self.path, self.headers, self.read_body())
        kind_and_id = tuple(unquote(part) for part in urlsplit(self.path).path.split("/")[2:4])
        if self.path == "/dapr/config":
            answer = reply(json.dumps(CONFIG).encode(), headers=[("Content-Type", "application/json")])
        elif self.path == "/healthz":
            answer = reply(status=200 if self.server.healthy else 503)
        else:
            answer = actors[kind_and_id].respond(request) if kind_and_id in actors else reply()
        self.send_response_only(answer.status)
        for name, value in answer.headers:
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(answer.body)))
        self.end_headers()
        self.wfile.write(answer.body)

    do_GET = do_PUT = do_POST = do_DELETE = respond

    def read_body(self):
        if "chunked" not in self.headers.get("Transfer-Encoding", ""):
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size + 2)[:-2]
        self.rfile.readline()
        return body

    def log_message(self, *_):
        pass


def ask(verb, path, body=None, headers=None, host=0, timeout=30):
    """Sends a request to the sidecar of a host."""
    if isinstance(body, (dict, list, tuple)):
        body = json.dumps(body, ensure_ascii=False)
    connection = HTTPConnection(sidecars[host], timeout=timeout)
    try:
        connection.request(verb, path, body.encode() if isinstance(body, str) else body, headers or {})
        answer = connection.getresponse()
        return Answer(answer.status, answer.headers, answer.read())
    finally:
        connection.close()


class Actor:
    """An actor as its callers see it, and what the app was asked to do for it."""

    def __init__(self, kind="plain", name=None):
        self.name = name or uuid.uuid4().hex[:12]
        self.path = f"/actors/{kind}/{quote(self.name, safe='')}"
        self.host = 0
        self.requests = []
        self.method = lambda request: reply()  # what the app answers to calls, timers and reminders
        self.schedules = set()
        actors[kind, self.name] = self

    def respond(self, request):
        self.host = request.host
        self.requests.append(request)
        try:
            return reply() if request.verb == "DELETE" else self.method(request)
        finally:
            request.end = time.time()

    def call(self, method="hello", body=None, verb="POST", **more):
        return ask(verb, f"/v1.0{self.path}/method/{method}", body, **more)

    def save(self, *operations, verb="POST"):
        """Changes the state in one transaction, at the sidecar that hosts the actor, as its app would."""
        return ask(verb, f"/v1.0{self.path}/state", operations, host=self.host)

    def read(self, key, host=0):
        return ask("GET", f"/v1.0{self.path}/state/{quote(key, safe='')}", host=host)

    def schedule(self, name, settings, verb="POST", host=0):
        """Registers a timer or reminder; the name is like timers/NAME."""
        self.schedules.add(name)
        return ask(verb, f"/v1.0{self.path}/{name}", settings, host=host)

    def cancel(self, name):
        return ask("DELETE", f"/v1.0{self.path}/{name}")

    def wait(self, part, count=1, seconds=15):
        """Waits for so many requests with this text in their verb and path, and returns them."""
        def found():
            return [request for request in list(self.requests) if part in f"{request.verb} {request.path}"]
        try:
            wait_until(lambda: len(found()) >= count, seconds, "requests")
        except Timeout:
            raise Fault(f"the app got {len(found())} requests with {part!r} in {seconds} s; Dapr sends {count}") from None
        return found()


def active(kind="plain", host=0):
    """A new actor that has been called once and lives at the host given."""
    while True:
        actor = Actor(kind)
        check("status of a first call", actor.call().status, 200)
        if actor.host == host:
            actor.requests.clear()
            return actor


def upsert(key, value, **more):
    return {"operation": "upsert", "request": {"key": key, "value": value, **more}}


def delete(key):
    return {"operation": "delete", "request": {"key": key}}


def slow(seconds):
    """A method that takes its time."""
    return lambda request: time.sleep(seconds) or reply()


def check(what, seen, dapr):
    """Ends the case with a fault unless the value seen is that of Dapr."""
    if seen != dapr:
        raise Fault(f"{what}: {seen!r}; Dapr: {dapr!r}")


def check_error(answer, status, code):
    """Checks an error that the sidecar reports: JSON with a code and a message."""
    if answer.status != status or not answer.body.startswith(b"{"):
        raise Fault(f"status {answer.status}, {answer.body[:200]}; Dapr: {status} with {code}")
    check("code of the error", json.loads(answer.body).get("errorCode"), code)
    check("type of its message", type(json.loads(answer.body).get("message")), str)


def check_times(requests, start, *due):
    """Checks that one request comes at each time that was promised to the app (seconds after start), or up to 2 s later on a
    busy machine."""
    time.sleep(max(0, start + due[-1] + 2 - time.time()))
    seen = [round(request.start - start, 1) for request in requests]
    if len(seen) != len(due) or not all(-0.2 <= at - wanted <= 2 for at, wanted in zip(seen, due)):
        raise Fault(f"the app was called after {seen} s; Dapr: after {list(due)} s")


def check_turns(requests):
    """Checks that each request ended before the next one began."""
    requests = sorted(requests, key=lambda request: request.start)
    check("calls that overlap", sum(one.end > other.start for one, other in zip(requests, requests[1:])), 0)


def wait_until_ready(seconds=60):
    """Waits until calls at every sidecar reach every app."""
    def all_reached():
        actor = Actor()
        for sidecar in range(len(apps)):
            with contextlib.suppress(OSError):
                if actor.call(host=sidecar, timeout=1).status == 200:
                    reached.add((sidecar, actor.host))
        return len(reached) == len(apps) ** 2
    reached = set()
    try:
        wait_until(all_reached, seconds, "the sidecars are ready")
    except Timeout:
        raise Fault(f"after {seconds} s these sidecars reach these apps: {sorted(reached) or 'none'}") from None


def wait_for_host(actor, host, seconds=30):
    """Calls an actor until it answers from the host given."""
    def has_moved():
        with contextlib.suppress(OSError):
            actor.call(timeout=1)
        return actor.host == host
    wait_until(lambda: actor.host == host or has_moved(), seconds, "the actor is at the other host, as with Dapr within 10 s")
