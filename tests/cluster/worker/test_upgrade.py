"""WebSockets through real daemons: they stay at the owner where they were opened, and are closed with 1012 when it leaves."""
import base64
import hashlib
import select
import signal
import time

from worker.http_cases import WAIT_SECONDS, Client, Recorder
from support import ClusterTest, free_port, metric, wait_until

KEY = base64.b64encode(b"sixteen bytes!!!").decode()
RESTARTING = (1012).to_bytes(2, "big")  # the code of a close frame


def accept_of(key):
    return base64.b64encode(hashlib.sha1(key.encode() + b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11").digest()).decode()


def frame(opcode, payload, masked):
    head = bytes([0x80 | opcode, (0x80 if masked else 0) | len(payload)])
    if not masked:
        return head + payload
    mask = b"\x12\x34\x56\x78"
    return head + mask + bytes(byte ^ mask[i % 4] for i, byte in enumerate(payload))


class WebSocket(Client):
    def __init__(self, port, key, path="/chat"):
        super().__init__(port)
        self.send(f"GET {path} HTTP/1.1\r\nHost: localhost\r\nRingside-Key: {key}\r\nConnection: Upgrade\r\n"
                  f"Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {KEY}\r\n\r\n".encode())
        self.status, self.fields, _ = self.reply(interim=True)

    def say(self, text):
        self.send(frame(1, text, masked=True))

    def next(self):
        """Opcode and payload of one short frame."""
        first, length = self.exactly(2)
        return first & 15, self.exactly(length & 127)


class Echo:
    """An app that sends its name and then echoes the content of WebSocket frames."""

    def __init__(self, name):
        self.name, self.closed = name, []
        self.recorder = Recorder()
        self.recorder.reset(self.serve)

    def serve(self, message, connection):
        key = message.values(b"sec-websocket-key")[0].decode()
        connection.sendall(f"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n"
                           f"Sec-WebSocket-Accept: {accept_of(key)}\r\n\r\n".encode() + frame(1, self.name.encode(), False))
        stream = connection.makefile("rb")
        while head := stream.read(2):
            mask = stream.read(4)
            payload = bytes(byte ^ mask[i % 4] for i, byte in enumerate(stream.read(head[1] & 127)))
            if head[0] & 15 == 8:
                self.closed.append(payload)
                break
            connection.sendall(frame(head[0] & 15, payload, False))
        return False


class Upgrades(ClusterTest):
    def setUp(self):
        super().setUp()
        self.apps = {name: Echo(name) for name in "ab"}
        for name, app in self.apps.items():
            self.addCleanup(app.recorder.close)
            self.cluster.add(name, app_address=f"127.0.0.1:{app.recorder.port}")
        self.cluster.start()
        self.cluster.wait_agreed()
        self.a, self.b = self.cluster.hosts
        self.key_of = {}
        for number in range(100):
            self.key_of.setdefault(self.a.owner(f"user:{number}"), f"user:{number}")

    def test_a_websocket_reaches_the_owner_from_every_entry(self):
        for entry in self.cluster.hosts:
            for owner, key in self.key_of.items():
                with self.subTest(entry=entry.name, owner=owner), WebSocket(entry.api_port, key) as client:
                    self.assertEqual(client.status, 101)
                    self.assertEqual(client.fields[b"sec-websocket-accept"], [accept_of(KEY).encode()])
                    self.assertEqual(client.fields[b"ringside-served-by"], [owner.encode()])
                    self.assertEqual(client.next(), (1, owner.encode()))
                    for number in range(100):
                        client.say(f"message {number}".encode())
                        self.assertEqual(client.next(), (1, f"message {number}".encode()))

    def test_when_the_owner_leaves_its_websockets_are_closed_and_reconnect_to_the_next_owner(self):
        key = self.key_of["b"]
        with WebSocket(self.a.api_port, key) as client, WebSocket(self.a.api_port, self.key_of["a"]) as other:
            self.assertEqual((client.next(), other.next()), ((1, b"b"), (1, b"a")))
            self.assertEqual(metric(self.a, "ringside_upgraded_connections"), 2)
            self.b.daemon.kill(signal.SIGTERM)
            opcode, payload = client.next()
            self.assertEqual((opcode, payload[:2]), (8, RESTARTING), payload)
            self.assertEqual(client.rest(), b"")
            wait_until(lambda: self.apps["b"].closed, WAIT_SECONDS, "the app hears that it is over", [self.a.daemon])
            self.assertEqual(self.apps["b"].closed[0][:2], RESTARTING)
            self.assertEqual(self.b.daemon.wait(), 0)
            with WebSocket(self.a.api_port, key) as again:
                self.assertEqual(again.next(), (1, b"a"))
            other.say(b"still here")
            self.assertEqual(other.next(), (1, b"still here"))
        wait_until(lambda: metric(self.a, "ringside_upgraded_connections") == 0, WAIT_SECONDS, "no tunnel is left", [self.a.daemon])

    def test_when_the_owner_dies_its_websockets_break_off(self):
        with WebSocket(self.a.api_port, self.key_of["b"]) as client:
            self.assertEqual(client.next(), (1, b"b"))
            self.b.daemon.kill()
            self.assertEqual(client.rest(), b"")
            self.assertTrue(client.was_reset, "a broken tunnel looks like one that has ended")


class PassingThrough(ClusterTest):
    """WebSockets enter at a, which stops. They live on b, which stays."""

    def open_websockets(self, timeout):
        """Returns a, and one WebSocket each of a key, of a key that stays and of a session."""
        routes = ('[{match: "/keys/{key}", key: "{key}", upgrade: true}, {match: "/games/{room}", key: "room:{room}", pin: true}, '
                  '{match: "/**", session: cookie}]')
        app, port = Echo("b"), free_port()
        self.addCleanup(app.recorder.close)
        a = self.cluster.add("a", flags=["--routes", routes, "--listen-ingress", f"127.0.0.1:{port}", "--drain-notice", "0s",
                                         "--drain-timeout", timeout])
        self.cluster.add("b", app_address=f"127.0.0.1:{app.recorder.port}", flags=["--routes", routes, "--listen-ingress", "127.0.0.1:0"])
        self.cluster.start()
        self.cluster.wait_agreed()
        clients = [self.enterContext(WebSocket(port, "", path)) for path in ("/keys/1", "/games/1", "/session")]
        self.assertEqual([client.status for client in clients], [101] * 3)
        self.assertEqual({client.next() for client in clients}, {(1, b"b")})
        return a, clients

    def test_they_get_the_whole_drain_timeout_and_then_1012(self):
        a, clients = self.open_websockets("2s")
        began = time.monotonic()
        a.daemon.kill(signal.SIGTERM)
        select.select([client.socket for client in clients], [], [], WAIT_SECONDS)
        self.assertGreaterEqual(time.monotonic() - began, 2)
        for client in clients:
            opcode, payload = client.next()
            self.assertEqual((opcode, payload[:2], client.rest()), (8, RESTARTING, b""))
            client.socket.close()
        self.assertEqual(a.daemon.wait(WAIT_SECONDS), 0)

    def test_they_carry_messages_and_the_host_exits_with_the_last_of_them(self):
        a, clients = self.open_websockets("10m")
        a.daemon.kill(signal.SIGTERM)
        for client in clients:
            time.sleep(0.7)  # a must not close anything meanwhile
            client.say(b"still here")
            self.assertEqual(client.next(), (1, b"still here"))
            client.send(frame(8, b"", masked=True))
            client.rest()
            client.socket.close()
        self.assertEqual(a.daemon.wait(WAIT_SECONDS), 0)
