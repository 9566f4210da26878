"""Shared by the tests of held sockets, also outside cluster/: a client of raw frames, a reader of events, and members with a gateway."""
import collections
import contextlib
import http.client
import io
import socket
import struct
import time

from followers import StreamSteps
from keyed import WAIT_SECONDS
from senders import Hold, OwnMembers, SharedMembersWithGateway, call, respond, send
from stores import store_of
from support import free_port, wait_until

CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG = 0, 1, 2, 8, 9, 10
MASK = b"\x91\x07\xe4\x5a"
# The key is that of the example in RFC 6455, section 1.3.
UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ=="}
EVENT_SOURCE = {"Accept": "text/event-stream", "Cache-Control": "no-cache", "Sec-Fetch-Dest": "empty", "Sec-Fetch-Mode": "cors"}  # as in a browser
ROUTES = """routes:
  - {match: "/rooms/{room}/ws", key: "{room}", socket: true, origins: ["https://app.example"]}
  - {match: "/rooms/{room}/public", key: "{room}", socket: true, origins: ["*"]}
  - {match: "/rooms/{room}/brief", key: "{room}", socket: true, timeout: 2s}
"""
LOSS_SECONDS = 30  # the promise: a socket whose entry has vanished gets its close within this time

Closed = collections.namedtuple("Closed", "code reason", defaults=[""])
Pong = collections.namedtuple("Pong", "payload")


def frame(opcode, payload=b"", final=True):
    """A client's frame. `opcode` may include reserved bits."""
    size = len(payload)
    length = bytes([0x80 | size]) if size < 126 else b"\xfe" + size.to_bytes(2) if size < 65536 else b"\xff" + size.to_bytes(8)
    masked = int.from_bytes(payload) ^ int.from_bytes((MASK * (size // 4 + 1))[:size])
    return bytes([final << 7 | opcode]) + length + MASK + masked.to_bytes(size)


def close_frame(code, reason=b""):
    return frame(CLOSE, code.to_bytes(2) + reason)


def handshake(path, headers=None):
    """A header with the value None is left out."""
    fields = {"Host": "rooms.example", **UPGRADE, **(headers or {})}
    lines = "".join(f"{name}: {value}\r\n" for name, value in fields.items() if value is not None)
    return f"GET {path} HTTP/1.1\r\n{lines}\r\n".encode()


class WebSocket:
    """Sends a handshake. It reads only when the test asks, and checks the form of each frame."""

    def __init__(self, test, port, path, headers=None, tls=None):
        self.test, self.socket = test, socket.create_connection(("127.0.0.1", port), timeout=WAIT_SECONDS + LOSS_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="localhost")
        self.file, self.write = self.socket.makefile("rb"), self.socket.sendall
        test.addCleanup(self.vanish)
        self.write(handshake(path, headers))

    def response(self):
        """Sets `headers` and `body`. Returns the status and Ringside-Error."""
        status = int(self.file.readline().split()[1])
        self.headers = http.client.parse_headers(self.file)
        self.body = self.read(int(self.headers.get("Content-Length", 0)))
        return status, self.headers["Ringside-Error"]

    def read(self, size):
        data = self.file.read(size)
        self.test.assertEqual(len(data), size, "the connection has ended")
        return data

    def read_frame(self):
        """Returns the opcode and the payload."""
        first, size = self.read(2)
        self.test.assertEqual((first & 0xf0, size & 0x80), (0x80, 0), "a frame is final, and has no reserved bit and no mask")
        if size >= 126:
            width, least = (2, 126) if size == 126 else (8, 65536)
            size = int.from_bytes(self.read(width))
            self.test.assertGreaterEqual(size, least, "a length has its shortest form")
        return first & 15, self.read(size)

    def next(self):
        """Returns a str, bytes, Pong or Closed. It answers pings on the way, but not for ever."""
        deadline = time.monotonic() + WAIT_SECONDS + LOSS_SECONDS
        while time.monotonic() < deadline:
            opcode, payload = self.read_frame()
            if opcode == CLOSE:
                return Closed(int.from_bytes(payload[:2]) if payload else None, payload[2:].decode())
            if opcode != PING:
                return {TEXT: bytes.decode, BINARY: bytes, PONG: Pong}[opcode](payload)
            self.write(frame(PONG, payload))
        raise AssertionError("the socket gets only pings")

    def rest(self):
        """Returns all further messages. The last is a Closed."""
        messages = [self.next()]
        while not isinstance(messages[-1], Closed):
            messages.append(self.next())
        return messages

    def expect(self, *messages):
        for message in messages:
            self.test.assertEqual(self.next(), message)

    def send(self, *messages):
        self.write(b"".join(frame(TEXT, each.encode()) if isinstance(each, str) else frame(BINARY, each) for each in messages))

    def echo(self, message="echo"):
        """The output of a key has one order, so this also shows that no other output was on its way."""
        self.send(message)
        self.expect(message)

    def is_close_confirmed(self):
        """Call this after sending a Close frame. Returns True if the server answers with its own, and False if it just disconnects."""
        with contextlib.suppress(ConnectionResetError):
            while self.file.peek(1):
                if self.read_frame()[0] == CLOSE:
                    return True
        return False

    def vanish(self):
        self.file.close()
        self.socket.close()

    def reset(self):
        """Ends the connection with a TCP reset."""
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.vanish()


def read_line(file):
    """Returns b"" at the end of a response, and sets `file.broke_off` if that end was not clean."""
    try:
        return file.readline()
    except (ConnectionResetError, http.client.IncompleteRead):
        file.broke_off = True
        return b""


def read_event(file):
    """Returns the name and the data of the next server-sent event, or None at the end."""
    name, data = "message", []
    while line := read_line(file).decode():
        field, _, value = line.removesuffix("\n").partition(":")
        if line == "\n" and data:
            return name, "\n".join(data)
        if field == "event":
            name = value.removeprefix(" ")
        if field == "data":
            data.append(value.removeprefix(" "))
    return None


def read_events(file):
    """Returns all events up to the end of the stream."""
    return list(iter(lambda: read_event(file), None))


def echo(request):
    return 200, {"Content-Type": request.headers["Content-Type"]}, request.body


def broadcast(text):
    return {"broadcast": True, "text": text}


def event_of(request):
    return request.headers.get("Ringside-Socket-Event", "plain")


def total(host, name):
    """The sum of a metric over its labels."""
    lines = host.get("/metrics").body.decode().splitlines()
    return sum(float(line.rpartition(" ")[2]) for line in lines if line.startswith((name + "{", name + " ")))


def with_ingress(host, routes=ROUTES):
    """Gives a host that has not started these routes, and the port `host.ingress`."""
    file = host.folder / f"{host.name}.yaml"
    file.write_text(routes)
    host.ingress = free_port()
    host.flags += ["-c", file, "--listen-ingress", f"127.0.0.1:{host.ingress}"]
    return host


class SocketSteps(StreamSteps):
    """Adds to senders.Steps. Clients connect to self.entry, unless a test names another host."""
    routes = ROUTES

    def room(self, **handlers):
        """Returns a new key of self.a, with the handlers of on()."""
        key = self.key(self.a)
        self.on(key, **handlers)
        return key

    def on(self, key, **handlers):
        """Replaces the key's handlers. They have the names of the events, or `plain`. A message is echoed by default."""
        self.apps.handlers[key] = lambda request: {"message": echo, **handlers}.get(event_of(request), respond())(request)

    def occupy(self, key):
        """Starts a job that keeps the key's turn. Returns its Hold."""
        hold, former = Hold(self, after=respond()), self.apps.handlers[key]
        self.apps.handlers[key] = lambda request: (hold if request.path == "/job" else former)(request)
        self.sent(send(self.a, key, path="/job"))
        hold.arrived()
        return hold

    def dial(self, key, host=None, end="ws", **headers):
        fields = {name.replace("_", "-"): value for name, value in headers.items()}
        return WebSocket(self, (host or self.entry).ingress, f"/rooms/{key}/{end}", fields)

    def connect(self, key, host=None, **options):
        client = self.dial(key, host, **options)
        self.assertEqual(client.response(), (101, None), client.body)
        return self.identified(client, key)

    def dial_events(self, key, end="ws", **headers):
        """Returns the response to an EventSource, whatever its status."""
        connection = http.client.HTTPConnection("127.0.0.1", self.entry.ingress, timeout=WAIT_SECONDS)
        self.addCleanup(connection.close)
        connection.request("GET", f"/rooms/{key}/{end}", headers=EVENT_SOURCE | headers)
        response = self.enterContext(connection.getresponse())
        response.vanish = connection.close
        return response

    def listen(self, key, end="ws", **headers):
        """Returns the response to an EventSource that the app has accepted."""
        response = self.dial_events(key, end, **headers)
        self.assertEqual((response.status, response.headers["Content-Type"]), (200, "text/event-stream"))
        return self.identified(response, key)

    def identified(self, client, key):
        """Gives the client the `key`, and the `id` of the key's last open."""
        client.key, client.id = key, self.events(key, "open")[-1].headers["Ringside-Socket"]
        return client

    def events(self, key, name):
        return [request for request in list(self.apps.requests[key]) if event_of(request) == name]

    def messages(self, key):
        """The body of each attempt to deliver a socket message."""
        return [request.body for request in self.events(key, "message")]

    def sockets(self, key, field="id"):
        return [each[field] for each in call(self.a, "GET", f"/v1/sockets/{key}").json()["sockets"]]

    def push(self, target, body, **headers):
        """Sends text without a turn. `target` is the path below /v1/sockets."""
        answer = call(self.a, "POST", f"/v1/sockets/{target}", body, **headers)
        self.assertEqual(answer.status, 204, answer.body)

    def close_of(self, client):
        """Waits for the socket's close event, and checks that there is no other. Returns Closed."""
        def closes():
            return [each for each in self.events(client.key, "close") if each.headers["Ringside-Socket"] == client.id]

        wait_until(lambda: self.tearDown() or closes(), LOSS_SECONDS, "the app has the close")
        self.wait_states(client.key)
        self.assertEqual(len({each.id for each in closes()}), 1)
        self.assertNotIn(client.id, self.sockets(client.key))
        return Closed(int(closes()[0].headers["Ringside-Socket-Code"]), closes()[0].body.decode())

    def assert_closed(self, client, code):
        """The client's next frame and the app's close event have this code."""
        last = client.next()
        self.assertIsInstance(last, Closed)
        client.vanish()
        self.assertEqual((last.code, self.close_of(client).code), (code, code), last.reason)

    def assert_turned_away(self, client, code=1013):
        """The handshake succeeds, and the first frame invites the client to reconnect. Returns Ringside-Error."""
        status, error = client.response()
        self.assertEqual(status, 101, client.body)
        opcode, payload = client.read_frame()
        self.assertEqual((opcode, int.from_bytes(payload[:2])), (CLOSE, code), payload)
        return error

    def assert_told_to_retry(self, response):
        """An EventSource reconnects after a 200 that ends, but never after an error status. Returns Ringside-Error."""
        self.assertEqual((response.status, response.headers["Content-Type"]), (200, "text/event-stream"))
        body = b"".join(iter(lambda: read_line(response), b""))
        self.assertTrue(getattr(response, "broke_off", False), "a client built on fetch() takes a clean end as final")
        self.assertRegex(body, rb"(?m)^retry: ?[1-9]\d*\n")
        self.assertNotIn("message", [name for name, _ in read_events(io.BytesIO(body))])
        return response.headers["Ringside-Error"]


class SharedRooms(SocketSteps, SharedMembersWithGateway):
    """All members have the routes. self.entry is the gateway."""

    @classmethod
    def make_cluster(cls, cluster):
        super().make_cluster(cluster)
        for host in cluster.hosts:
            with_ingress(host, cls.routes)
        cls.entry = cls.gateway


class OwnRooms(SocketSteps, OwnMembers):
    def start(self, names="a", *flags, **options):
        """Starts members with these names, and returns them. self.entry becomes a gateway with one worker."""
        hosts = [with_ingress(self.add(name, *flags, **options), self.routes) for name in names]
        self.a = hosts[0]
        self.entry = self.cluster.add("gateway", flags=["--state-store", store_of(self.folder), "--workers", "1", *flags], **options)
        self.restart(*hosts, with_ingress(self.entry, self.routes))
        return hosts
