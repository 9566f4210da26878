"""Readers and producers of streams while keys move, members die, the store is away, or another reader stalls."""
import contextlib
import http.client
import signal
import socket
import threading

import pytest

from followers import MIB, Follower, StreamSteps, in_turn, path_of, producer, stream
from keyed import WAIT_SECONDS
from senders import PATIENT, Hold, OwnMembers, call, outcome
from store_case import needs_postgres
from stores import new_server
from support import fetch, free_port, metric, route

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]


class Faults(StreamSteps, OwnMembers):
    def drain(self, host):
        call(host, "POST", "/v1/drain", b'{"timeout":"10m"}')
        self.wait(lambda: call(host, "GET", "/v1/drain").json()["state"] == "drained", f"{host.name} is drained")

    def test_readers_keep_their_connections_while_the_owner_is_drained_returns_dies_and_joins(self):
        a, b = self.start("ab", "--drain-notice", "0s")
        key = self.key(b, lambda _: (200, {"Ringside-Stream": "/"}))
        self.create(key)
        readers = [self.follow(key), Follower(self, a.api_port, route(key))]
        steps = ((lambda: None, b), (lambda: self.drain(b), a), (lambda: call(b, "DELETE", "/v1/drain"), b), (b.kill, a), (lambda: self.restart(b), b))
        for seq, (step, owner) in enumerate(steps):
            step()
            self.wait(lambda: a.owner(key) == owner.name, f"{owner.name} owns the key")
            self.assertIn(stream(a, key, "POST", b"%d" % seq, **producer(seq)).status, (200, 204))
            for reader in readers:
                reader.expect(b"01234"[:seq + 1])
        self.assertEqual(len(self.apps.requests[key]), 1)

    def test_readers_delay_neither_a_drain_nor_the_exit_and_can_resume_elsewhere(self):
        a, b = self.start("ab", "--drain-notice", "0s", "--drain-timeout", "10m")
        keys = [self.key(a), self.key(b)]
        for key in keys:
            self.create(key, b"0")
        staying, leaving = ([self.follow(key, host) for key in keys] for host in (a, b))
        for reader in staying + leaving:
            reader.expect(b"0")
        self.create("large", b"\n" * 2_000_000)  # 12 MB as events
        stalled = self.enterContext(socket.create_connection(("127.0.0.1", b.api_port), WAIT_SECONDS))
        stalled.sendall(f"GET {path_of('large')}?offset=-1&live=sse HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        stalled.recv(1)
        b.daemon.kill(signal.SIGTERM)
        self.assertEqual(b.daemon.wait(15), 0)  # a request for a page would end by itself after 20 s
        for key, stayed, left in zip(keys, staying, leaving):
            self.assertEqual(left.wait_end(), "ended")
            self.append(key, b"1")
            stayed.expect(b"01")
            self.follow(key, offset=left.ids[-1]).expect(b"1")

    def test_the_appends_of_a_handler_do_not_fail_its_turn_when_the_key_has_moved(self):
        a, b = self.start("ab", "--drain-notice", "0s", *PATIENT)
        key = self.key(b, hold := Hold(self))
        self.create(key)
        reader, turn = self.follow(key), self.in_background(self.post, key, b"value")
        hold.arrived()
        call(b, "POST", "/v1/drain", b'{"timeout":"10m"}')
        self.wait(lambda: a.owner(key) == b.owner(key) == "a", "the key has moved")
        self.assertEqual(stream(b, key, "POST", b"token").status, 204)
        slow = http.client.HTTPConnection("127.0.0.1", b.api_port, timeout=WAIT_SECONDS)  # its body comes after the turn
        self.addCleanup(slow.close)
        slow.request("POST", path_of(key), headers={"Content-Type": "text/plain", "Content-Length": "1", "Expect": "100-continue"})
        self.assertIn(b" 100 ", slow.sock.recv(100))
        hold.release()
        self.assertEqual((turn.result().status, self.value(key)), (200, b"value"))
        reader.expect(b"token")
        slow.send(b"!")
        self.assertEqual(slow.getresponse().headers["Ringside-Served-By"], "a")
        reader.expect(b"token!")

    def test_a_turn_does_not_append_to_a_later_stream_of_the_same_name(self):
        def handler(request):
            self.assertEqual(in_turn(request, "POST", b"old").status, 202)
            self.assertEqual(stream(self.a, "k", "DELETE").status, 204)
            self.create("k", b"new")

        self.start()
        self.create("k")
        self.assertEqual((outcome(self.turn("k", handler)), self.content("k")), ((409, "state_changed"), b"new"))

    def test_a_key_with_only_an_expired_stream_is_listed_so_that_it_can_be_erased(self):
        self.start()
        self.create("k", b"secret", Stream_TTL="0")
        self.assertEqual([each["key"] for each in call(self.a, "GET", "/v1/state").json()["keys"]], ["k"])

    def test_the_policy_of_the_app_does_not_replace_the_sandbox(self):
        self.start()
        key = self.key(handler=lambda _: (200, {"Ringside-Stream": "/", "Content-Security-Policy": "img-src *"}))
        self.create(key)
        connection = http.client.HTTPConnection("127.0.0.1", self.a.api_port, timeout=WAIT_SECONDS)
        self.addCleanup(connection.close)
        connection.request("GET", route(key))
        self.assertEqual(connection.getresponse().headers.get_all("Content-Security-Policy"), ["sandbox", "img-src *"])

    @pytest.mark.release_only
    def test_stalled_readers_are_disconnected_when_their_pages_exceed_the_limit(self):
        self.a = self.add("a")
        self.a.flags[self.a.flags.index("--workers") + 1] = "1"  # a worker checks its limit only when it gets a page
        self.restart(self.a)
        self.create("k", b"\n" * 2_050_000)  # 14 MiB as events with the connection's buffer, so 18 readers of one worker fit
        for _ in range(22):
            client = self.enterContext(socket.create_connection(("127.0.0.1", self.a.api_port), WAIT_SECONDS))
            client.sendall(f"GET {path_of('k')}?offset=-1&live=sse HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
            with contextlib.suppress(ConnectionResetError):  # on a busy machine a reader beyond the limit is dropped before its first byte
                client.recv(1)
        self.wait(lambda: self.content("k", "now") == b"" and metric(self.a, "ringside_stream_slow_readers_total") >= 4, "some are dropped")
        self.assertGreaterEqual(metric(self.a, "ringside_stream_readers"), 18)

    def test_producers_that_never_retry_append_exactly_once_across_the_death_of_the_owner(self):
        def produce(name):
            while not stop.is_set():
                word = f"{name}{len(words[name]):050}".encode()
                answer = stream(a, key, "POST", word + b" ", **producer(len(words[name]), name=name))
                self.assertIn(answer.status, (200, 204), answer.body)
                words[name].append(word)

        def wait_progress():
            goals = {name: len(words[name]) + 20 for name in words}
            self.wait(lambda: any(each.done() for each in producers) or all(len(words[name]) >= goals[name] for name in words), "all append")

        a, b = self.start("ab")
        key, words, stop = self.key(b), {name: [] for name in "pqrs"}, threading.Event()
        self.addCleanup(stop.set)
        self.create(key)
        self.assertEqual(stream(a, key, "POST", b"first ", **producer(0, name="early")).status, 200)
        reader, producers = self.follow(key), [self.in_background(produce, name) for name in words]
        wait_progress()
        b.kill()
        wait_progress()
        stop.set()
        for each in producers:
            each.result()
        self.assertEqual(stream(a, key, "POST", b"first ", **producer(0, name="early")).status, 204)
        content = self.content(key)
        self.assertEqual({name: [word for word in content.split() if word[0] == ord(name)] for name in words}, words)
        reader.expect(content)

    def test_the_stream_of_a_key_that_stays_is_served_by_its_holder(self):
        port, routes = free_port(), ["--routes", '[{match: "/{room}", key: "{room}", pin: true}]']
        self.start("a", "--listen-ingress", f"127.0.0.1:{port}", *routes)
        rooms = [f"room-{number}" for number in range(30)]
        self.assertEqual({fetch(port, f"/{room}").status for room in rooms}, {200})
        port = free_port()
        b = self.add("b", "--listen-ingress", f"127.0.0.1:{port}", *routes)
        self.restart(b)
        room = next(room for room in rooms if b.owner(room) == "b")
        self.apps.handlers[room] = lambda _: (200, {"Ringside-Stream": "/"})
        self.create(room)
        readers = [self.follow(room), self.follow(room, b), Follower(self, port, f"/{room}")]
        for count, host in enumerate((self.a, b), 1):
            self.assertEqual(stream(host, room, "POST", b".").status, 204)
            for reader in readers:
                reader.expect(b"." * count)
        self.assertEqual([metric(host, "ringside_stream_appends_total") for host in (self.a, b)], [2, 0])

    def test_a_reader_that_stalls_is_disconnected_and_the_others_go_on(self):
        self.start()
        self.fill("k", 12 * MIB)  # more than the kernel's buffers take
        self.a.kill()
        self.a.flags += ["--forward-idle-timeout", "1s"]
        self.restart(self.a)
        reader, responses = self.follow("k", offset="now"), []
        for query in ("", "?offset=-1&live=sse"):
            client = self.enterContext(socket.socket())
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 * 1024)
            client.settimeout(WAIT_SECONDS)
            client.connect(("127.0.0.1", self.a.api_port))
            client.sendall(f"GET {path_of('k')}{query} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
            responses.append(self.enterContext(http.client.HTTPResponse(client)))
            responses[-1].begin()
        self.append("k", b"1")
        reader.expect(b"1")
        self.wait(lambda: [metric(self.a, f"ringside_stream_{name}") for name in ("slow_readers_total", "readers")] == [2, 1], "both are dropped")
        for response in responses:
            self.assertRaises((http.client.IncompleteRead, ConnectionError), response.read)
        self.append("k", b"2")
        reader.expect(b"12")

    @needs_postgres
    def test_while_the_store_is_away_appends_are_refused_and_readers_wait(self):
        server = self.enterContext(new_server(fsync=False))
        a, b = self.start("ab", store=server.store())
        key = self.key(b)
        data = self.fill(key, 500_000)  # its start is not in memory
        readers = [self.follow(key, host, "now") for host in (a, b)]
        server.stop()
        late = self.in_background(self.follow, key)
        refusal = stream(a, key, "POST", b"1", **producer(0))
        self.assertIn(outcome(refusal), ((503, "store_unreachable"), (503, "state_unconfirmed")))  # the latter: the owner has tried to write
        self.assertEqual(([(each.data, each.end) for each in readers], late.done()), ([(b"", None)] * 2, False))
        server.start()
        self.wait(lambda: stream(a, key, "POST", b"1", **producer(0)).status in (200, 204), "the repeat is stored")
        for reader in readers:
            reader.expect(b"1")
        late.result().expect(data + b"1")

    def test_a_reader_that_waits_renews_the_lifetime_of_its_stream(self):
        def outlives_an_unread_stream(seconds):
            key = self.key(b)
            self.create(key, Stream_TTL=str(seconds))
            self.in_background(self.follow, key)
            self.create(key, name="unread", Stream_TTL=str(2 * seconds))
            self.wait(lambda: stream(a, key, "HEAD", name="unread").status == 404, "the stream without a reader has expired")
            return stream(a, key, "HEAD").status == 200

        a, b = self.start("ab")
        self.assertTrue(any(map(outlives_an_unread_stream, (1, 3, 7))))  # on a busy machine a short lifetime may end between two renewals
