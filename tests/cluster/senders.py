"""Shared by the tests of messages and transactions: members whose app the test plays key by key, and the calls of that app."""
import collections
import concurrent.futures
import contextlib
import fcntl
import http.server
import itertools
import json
import os
import select
import signal
import sqlite3
import threading
from urllib.parse import quote, unquote

from keyed import WAIT_SECONDS, state
from store_case import needs_postgres
from stores import ON_CITUS, citus_of_module, new_server, sql, store_of
from support import ClusterTest, SharedClusterTest, route, run, serve, wait_until

CRASH = "crash"  # as the result of a handler: the app closes the connection without a response
PATIENT = ["--forward-timeout", "2m"]  # a turn must not end because the test is slow
ROOMY = ["--state-memory", "2GiB"]  # a full outbox that does not fit its share of the cache is read again for each message
NUMBERS = itertools.count()
LOCK = "UPDATE ringside_state SET type = type WHERE key = '{}'"


def call(host, method, path, body=None, **headers):
    return host.get(path, method=method, body=body, timeout=WAIT_SECONDS,
                    headers={name.replace("_", "-"): value for name, value in headers.items()})


def send(host, receiver, body=b"m", path="/in", **headers):
    return call(host, "POST", f"/v1/send/{quote(receiver, safe='')}{path}", body, **headers)


def cancel(host, key, which, **headers):
    return call(host, "DELETE", f"/v1/messages/{quote(key, safe='')}/{quote(which, safe='')}", **headers)


def retry(host, key, which, **headers):
    return call(host, "POST", f"/v1/messages/{quote(key, safe='')}/{quote(which, safe='')}/retry", **headers)


def outcome(answer):
    return answer.status, answer["Ringside-Error"]


def append(request):
    """The default handler. The key's value shows each effect of a POST, in their order."""
    return 200, {"Ringside-State": request.value + request.body.decode()} if request.body else {}


def respond(*effects, status=200, body=b"", **headers):
    """Returns a handler that gives this response."""
    fields = {name.replace("_", "-"): value for name, value in headers.items()}
    return lambda _: (status, fields | ({"Ringside-Effects": json.dumps(effects)} if effects else {}), body)


def stop_daemon(host):
    """Sends SIGSTOP between two writes. During a write it would lock the store's file for all members."""
    with open(host.folder / "state.db-lock", "ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        host.daemon.kill(signal.SIGSTOP)
        os.waitid(os.P_PID, host.daemon.pid, os.WSTOPPED)


class Request:
    """A request at the app. Its calls go to the app's own ringside, and carry its Ringside-Call-Chain."""

    def __init__(self, host, method, path, headers, body, connection):
        self.host, self.method, self.path, self.headers, self.body, self.connection = host, method, path, headers, body, connection
        self.key, self.value = unquote(headers.get("Ringside-Key", "")), headers.get("Ringside-State", "")
        self.id, self.chain = headers["Ringside-Message-Id"], {"Ringside-Call-Chain": headers["Ringside-Call-Chain"]}

    def send(self, *arguments, **headers):
        return send(self.host, *arguments, **headers, **self.chain)

    def is_closed(self, seconds=WAIT_SECONDS):
        """Whether ringside closes the connection within this time. The handler must not have returned."""
        poll = select.poll()
        poll.register(self.connection, select.POLLRDHUP)
        return bool(poll.poll(seconds * 1000))

    def state(self, method="GET", body=None, **headers):
        return state(self.host, self.key, method, body, **headers, **self.chain)


class Apps:
    """The apps of all members. `handlers[key](request)` returns a status, a status with header fields and perhaps a body, CRASH,
    or None for 200."""

    def __init__(self):
        self.handlers, self.requests, self.errors = {}, collections.defaultdict(list), []

    def add(self, test, cluster, name, *flags, **options):
        apps = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                result = apps.handle(Request(host, self.command, self.path, self.headers,
                                             self.rfile.read(int(self.headers.get("Content-Length", 0))), self.connection))
                self.close_connection = result == CRASH
                if result != CRASH:
                    status, fields, *rest = result if isinstance(result, tuple) else (result or 200, {})
                    body = rest[0] if rest else b""
                    lines = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
                    length = "" if "Transfer-Encoding" in fields else f"Content-Length: {len(body)}\r\n"
                    self.wfile.write(f"HTTP/1.1 {status} -\r\n{lines}{length}\r\n".encode("latin-1") + body)

            do_HEAD = do_POST = do_GET

        host = cluster.add(name, app_address=serve(test, Handler), flags=list(flags), **options)
        return host

    def handle(self, request):
        self.requests[request.key].append(request)
        try:
            return self.handlers.get(request.key, append)(request)
        except AssertionError as error:
            self.errors.append(error)
            return 500


class Hold:
    """A handler that runs `before`, waits for release(), and then runs `after`."""

    def __init__(self, test, before=lambda _: None, after=append):
        self.test, self.before, self.after, self.requests, self.released = test, before, after, [], threading.Event()
        test.addCleanup(self.release)

    def __call__(self, request):
        self.before(request)
        self.requests.append(request)
        self.released.wait()
        return self.after(request)

    def arrived(self):
        return self.test.wait(lambda: self.requests, "the app has the request")[0]

    def release(self):
        self.released.set()


class Steps:
    """The steps of a test. It has self.apps and the member self.a."""

    def tearDown(self):
        if self.apps.errors:
            raise self.apps.errors.pop(0)

    def wait(self, condition, what):
        return wait_until(lambda: self.tearDown() or condition(), WAIT_SECONDS, what)

    def key(self, owner=None, handler=None):
        """Returns a key that no test has used."""
        key = next(key for key in (f"key:{number}" for number in NUMBERS) if owner is None or self.a.owner(key) == owner.name)
        self.apps.handlers[key] = handler or append
        return key

    def post(self, key, body=None, **headers):
        return call(self.a, "POST", route(key), body, **headers)

    def in_background(self, work, *arguments, **options):
        pool = concurrent.futures.ThreadPoolExecutor(1)
        self.addCleanup(pool.shutdown, wait=False)
        return pool.submit(work, *arguments, **options)

    def turn(self, key, handler, **headers):
        """Runs one request of the key with this handler. Messages to the key still get the former one."""
        former = self.apps.handlers.get(key, append)
        self.apps.handlers[key] = lambda request: (handler if request.path == "/" else former)(request)
        answer = self.post(key, **headers)
        self.apps.handlers[key] = former
        self.tearDown()
        return answer

    def sent(self, answer):
        """Returns the id of a message that was accepted."""
        self.assertEqual(answer.status, 202, answer.body)
        return answer.json()["id"]

    def send_from(self, key, receiver, *bodies, **headers):
        """Sends the messages in one turn of the key. Returns their ids."""
        ids = []
        answer = self.turn(key, lambda request: ids.extend(self.sent(request.send(receiver, body, **headers)) for body in bodies))
        self.assertEqual(answer.status, 200, answer.body)
        return ids

    def value(self, key):
        answer = state(self.a, key)
        return answer.body if answer.status == 200 else None if answer.status == 404 else outcome(answer)

    def wait_value(self, key, value):
        self.wait(lambda: self.value(key) == value, f"the value of {key} is {value}")

    def listed(self, key, field=None):
        messages = call(self.a, "GET", f"/v1/messages?key={quote(key, safe='')}").json()["messages"]
        return [message.get(field) for message in messages] if field else messages

    def wait_failures(self, key, count=1):
        """Returns the key's first message."""
        def has_failed():
            listed = self.listed(key)  # a socket's close event is stored some time after its client has left
            return listed and listed[0].get("failures", 0) >= count and listed[0]

        return self.wait(has_failed, f"{key} has {count} failures")

    def ringside(self, *words, code=0, **options):
        """Returns all that the command has printed."""
        result = run(*words, "--addr", self.a.api_address, timeout=WAIT_SECONDS, **options)
        self.assertEqual(result[0], code, result)
        return result[1] + result[2]

    def wait_states(self, key, *states):
        self.wait(lambda: self.listed(key, "state") == list(states), f"the messages of {key} are {states}")

    def bodies(self, key):
        """Those of the deliveries that the key's app has got."""
        return [request.body for request in list(self.apps.requests[key]) if request.id]

    def assert_nothing_sent(self, key, receiver):
        """A message is listed until it has been delivered, so the order of these checks leaves no gap."""
        self.assertEqual((self.listed(key), self.listed(receiver), self.bodies(receiver)), ([], [], []))

    def steps(self, key):
        """Those of the key's open requests."""
        return [request["step"] for request in call(self.a, "GET", f"/v1/keys/{quote(key, safe='')}").json()["requests"]]


class OwnMembers(Steps, ClusterTest):
    """Each test starts its own members."""

    def setUp(self):
        super().setUp()
        self.apps = Apps()

    def add(self, name, *flags, store=None, **options):
        return self.apps.add(self, self.cluster, name, "--state-store", store or store_of(self.folder), "--workers", "2", *flags, **options)

    def start(self, names="a", *flags, **options):
        hosts = [self.add(name, *flags, **options) for name in names]
        self.a = hosts[0]
        self.restart(*hosts)
        return hosts

    def restart(self, *hosts):
        self.cluster.start(hosts)
        self.cluster.wait_agreed()

    def sql(self, statement):
        return sql(self.folder, statement)


class SharedMembers(Steps, SharedClusterTest):
    """The tests of a class share the members a and b, which have several workers."""
    flags = ()

    @classmethod
    def store(cls):
        return store_of(cls.shared_folder)

    @classmethod
    def make_cluster(cls, cluster):
        class Cleaner:
            addCleanup = cls.addClassCleanup

        cls.apps, store = Apps(), cls.store()
        cls.a, cls.b = (cls.apps.add(Cleaner, cluster, name, "--state-store", store, "--workers", "3", *PATIENT, *ROOMY, *cls.flags)
                        for name in "ab")

    def sql(self, statement):
        return sql(self.shared_folder, statement)

    @contextlib.contextmanager
    def locked(self, key):
        """Locks the key's row, or the whole file."""
        if ON_CITUS:
            with citus_of_module().coordinator.transaction(LOCK.format(key)):
                yield
            return
        with contextlib.closing(sqlite3.connect(self.shared_folder / "state.db", timeout=WAIT_SECONDS)) as file:
            file.execute(LOCK.format(key))
            yield


class SharedMembersWithGateway(SharedMembers):
    """The tests of a class share the members a and b and a gateway, which have several workers."""

    @classmethod
    def make_cluster(cls, cluster):
        class Cleaner:
            addCleanup = cls.addClassCleanup

        cls.apps, flags = Apps(), ["--state-store", cls.store(), "--workers", "2", *PATIENT, *cls.flags]
        cls.a, cls.b = (cls.apps.add(Cleaner, cluster, name, *flags) for name in "ab")
        cls.gateway = cluster.add("gateway", flags=flags)


@needs_postgres
class SharedMembersOnServer(SharedMembers):
    @classmethod
    def store(cls):
        cls.server = cls.enterClassContext(new_server(fsync=False))
        return cls.server.store()

    def sql(self, statement):
        return self.server.sql(statement)

    def locked(self, key):
        return (self.server.coordinator if ON_CITUS else self.server).transaction(LOCK.format(key))
