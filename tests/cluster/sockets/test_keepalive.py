"""What keeps a held socket alive: pings, patience with slow readers, and the heartbeats of a route."""
import contextlib
import json
import socket
import time

import pytest

from followers import MIB
from senders import call
from socket_case import BINARY, CONTINUATION, PING, PONG, ROUTES, TEXT, OwnRooms, SharedRooms, frame, read_event, total
from stores import store_of
from support import ClusterTest, free_port, run

pytestmark = [pytest.mark.keyed, pytest.mark.data_plane, pytest.mark.sanitized]
STALL_SECONDS = 10  # after this time without progress, a client that is far behind is closed
HEARTBEATS = ROUTES + """  - {match: "/rooms/{room}/sends", key: "{room}", socket: true, heartbeat: {send: '{"type":"ping"}', every: 1s}}
  - {match: "/rooms/{room}/answers", key: "{room}", socket: true, heartbeat: {receive: "ping é", reply: pong}}
  - {match: "/rooms/{room}/drops", key: "{room}", socket: true, heartbeat: {receive: "ping é"}}
  - {match: "/rooms/{room}/signalr", key: "{room}", socket: true, heartbeat: {send: "{\\"type\\":6}\\x1e", every: 1s, receive: "{\\"type\\":6}\\x1e"}}
"""
BEAT, SIGNALR = '{"type":"ping"}', '{"type":6}\x1e'


class Pings(SharedRooms):
    flags = ("--ingress-ping-interval", "2s")

    def test_every_socket_is_pinged_at_the_interval_also_while_its_message_waits(self):
        key, began = self.room(), time.monotonic()
        idle, waiting, reader = self.connect(key), self.connect(key), self.listen(key)
        job = self.occupy(key)
        waiting.send("a", "b")
        for _ in range(3):
            for client in (idle, waiting):
                opcode, payload = client.read_frame()
                self.assertEqual(opcode, PING)
                client.write(frame(PONG, payload))
            self.assertEqual(next(line for line in reader if line != b"\n")[:1], b":")
        self.assertTrue(3 < time.monotonic() - began < 24, "three pings take about 6 s, and less than one default interval")
        job.release()
        waiting.expect("a", "b")
        self.push(key, b"first")
        self.assertEqual(read_event(reader), ("message", "first"))

    def test_a_client_that_only_sends_is_pinged_and_needs_no_pong(self):
        """A proxy may time the two directions separately. A long upload leaves no room for a pong."""
        key = self.room(message=lambda _: None)
        talker, uploader, silent = self.connect(key), self.connect(key), self.connect(key)
        uploader.write(frame(BINARY, bytes(MIB))[:14])

        def go_on():
            talker.send("m")
            uploader.write(b"x")
            time.sleep(0.2)
            return silent.id not in self.sockets(key)

        self.wait(go_on, "the silent client is given up")
        for _ in range(10):
            go_on()
        self.assertEqual((self.close_of(silent).code, talker.read_frame()[0]), (1006, PING))
        self.assertCountEqual(self.sockets(key), [talker.id, uploader.id])

    def test_a_client_that_reads_slowly_gets_a_large_snapshot(self):
        """Its pings are stuck behind the snapshot, so only its reading shows that it is alive."""
        parts = [letter * 1_000_000 for letter in "abcdefgh"]

        def snapshot(request):
            for part in parts:
                self.assertEqual(call(request.host, "POST", f"/v1/sockets/{request.key}", part, **request.chain).status, 202)

        key = self.room()
        client, reader = self.connect(key), self.listen(key)
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        self.assertEqual(self.turn(key, snapshot).status, 200)
        while (head := client.read(2))[0] & 15 == PING:
            client.read(head[1])
        self.assertEqual(int.from_bytes(client.read(8)), len(parts[0]))
        pieces = 5 * (STALL_SECONDS + 4)
        for _ in range(pieces):  # 70 KB a second
            time.sleep(0.2)
            client.read(14_000)
            reader.read(50_000)
        client.read(len(parts[0]) - pieces * 14_000)
        self.assertEqual([client.next() == part for part in parts[1:]], [True] * 7)
        while read_event(reader)[1] != parts[-1]:
            pass
        client.echo()
        self.assertCountEqual(self.sockets(key), [client.id, reader.id])


class Heartbeats(SharedRooms):
    routes = HEARTBEATS

    def test_the_text_is_sent_periodically_while_the_key_is_busy(self):
        key, began = self.room(), time.monotonic()
        clients, reader = [self.connect(key, host, end="sends") for host in (self.gateway, self.a)], self.listen(key, "sends")
        other = self.connect(key)
        job = self.occupy(key)
        clients[0].send("waits")
        for client in clients:
            client.expect(BEAT, BEAT, BEAT)
        self.assertEqual([read_event(reader) for _ in range(3)], [("message", BEAT)] * 3)
        self.assertGreater(time.monotonic() - began, 1.9)
        job.release()
        other.echo()

    def test_the_first_message_of_the_app_comes_before_any_heartbeat(self):
        client = self.connect(self.room(open=lambda _: time.sleep(1.5) or (200, {}, b"welcome")), end="sends")
        client.expect("welcome", BEAT)

    def test_a_heartbeat_of_the_client_is_answered_without_a_turn_and_overtakes_waiting_messages(self):
        client = self.connect(self.room(), end="answers")
        job = self.occupy(client.key)
        client.send("a", "ping é", "b", "ping é")
        client.write(frame(TEXT, b"ping \xc3", final=False) + frame(CONTINUATION, b"\xa9"))
        client.expect("pong", "pong", "pong")
        job.release()
        client.expect("a", "b")
        self.assertEqual(self.messages(client.key), [b"a", b"b"])

    def test_a_heartbeat_without_a_reply_is_dropped(self):
        client = self.connect(self.room(), end="drops")
        client.send("ping é")
        client.echo()
        self.assertEqual(self.messages(client.key), [b"echo"])

    def test_only_the_exact_text_on_that_route_is_a_heartbeat(self):
        key = self.room()
        client = self.connect(key, end="answers")
        for message in ("ping", "ping é ", "PING é", "ping é".encode(), "pong"):
            client.echo(message)
        self.connect(key).echo("ping é")

    def test_an_empty_message_is_no_heartbeat_on_a_route_that_only_sends(self):
        client = self.connect(self.room(), end="sends")
        client.send("", BEAT)
        self.wait(lambda: self.messages(client.key) == [b"", BEAT.encode()], "the app has both messages")


class WithoutOwner(OwnRooms):
    routes = HEARTBEATS

    def test_heartbeats_go_on_while_the_key_has_no_owner(self):
        self.start()
        key = self.room()
        signalr, client = self.connect(key, end="signalr"), self.connect(key, end="answers")
        self.a.kill()
        for _ in range(3):
            signalr.send(SIGNALR)
            signalr.expect(SIGNALR)
            client.send("ping é")
            client.expect("pong")
        self.restart(self.a)
        client.echo()
        self.assertEqual(self.messages(key), [b"echo"])

    def test_the_replies_to_a_client_that_does_not_read_are_limited(self):
        self.routes = ROUTES + '  - {match: "/rooms/{room}/loud", key: "{room}", socket: true, heartbeat: {receive: p, reply: %s}}\n' % ("r" * 200)
        self.start()
        client = self.connect(self.room(), end="loud")
        client.socket.settimeout(2)
        with contextlib.suppress(OSError):
            for _ in range(50):
                client.write(frame(TEXT, b"p") * 10_000)
                self.assertLess(total(self.entry, "ringside_sockets_bytes"), 40 * MIB)


class Settings(ClusterTest):
    def objection(self, *flags, **fields):
        """What `ringside validate` says about a route with these fields, or None if it accepts them."""
        routes = json.dumps([{"match": "/{room}", "key": "{room}", "socket": True, **fields}])
        code, out, said = run("validate", "--routes", routes, "--listen-ingress", f"127.0.0.1:{free_port()}",
                              "--state-store", store_of(self.folder), *flags)
        return out + said if code else None

    def test_an_incomplete_or_malformed_heartbeat_is_refused(self):
        self.assertIsNone(self.objection(heartbeat={"send": "a", "every": "3s", "receive": "b", "reply": "c"}))
        cases = [({"send": "a"}, "every"), ({"every": "3s"}, "send"), ({"reply": "c"}, "receive"), ({"receive": "b", "answer": "c"}, "answer"),
                 *(({"send": "a", "every": every}, "every") for every in ("0s", "-1s", "often", "1ms")),
                 ({"send": "", "every": "3s"}, "send"), ({"send": {"type": "ping"}, "every": "3s"}, "send"),
                 ({}, "heartbeat"), ("ping", "heartbeat"), (True, "heartbeat")]
        for heartbeat, named in cases:
            with self.subTest(heartbeat):
                self.assertIn(named, self.objection(heartbeat=heartbeat) or "")

    def test_a_heartbeat_needs_a_socket_route(self):
        self.assertRegex(self.objection(socket=False, upgrade=True, heartbeat={"receive": "b"}), "(?s)(?=.*heartbeat).*socket: true")

    def test_a_ping_interval_must_be_a_positive_duration(self):
        self.assertIsNone(self.objection("--ingress-ping-interval=5m"))
        for value in ("0s", "-1s", "often"):
            with self.subTest(value):
                self.assertRegex(self.objection(f"--ingress-ping-interval={value}") or "", "ping.interval")
