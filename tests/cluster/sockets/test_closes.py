"""The end of a held socket: its last messages, the order of its close event and later opens, expiry, and closing a whole room."""
import concurrent.futures
import datetime
import fcntl
import itertools
import json
import signal
import socket
import termios
import threading
import time

import pytest

from keyed import WAIT_SECONDS
from senders import CRASH, Hold, SharedMembersOnServer, call, outcome, respond, stop_daemon
from socket_case import PING, TEXT, Closed, OwnRooms, Pong, SharedRooms, WebSocket, broadcast, close_frame, echo, event_of, frame, read_events
from support import metric

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
EXPIRED = Closed(1012, "the socket has expired")
NOBODY = "0123456789abcdef" * 2


class LastMessages(SharedRooms):
    def write_all(self, client, data):
        """Returns when the entry's kernel has the data, because a reset discards whatever the client has not sent yet."""
        client.write(data)
        self.wait(lambda: not any(fcntl.ioctl(client.socket, termios.TIOCOUTQ, bytes(4))), "TCP has delivered everything")

    def test_a_ping_is_answered_while_messages_wait(self):
        key = self.room()
        batches = {self.connect(key, host): messages for host in (self.gateway, self.a)
                   for messages in (["a", "b"], [str(number) for number in range(100)], ["t" * 100_000] * 8)}
        job = self.occupy(key)
        for client, messages in batches.items():
            client.send(*messages)
            client.write(frame(PING, b"alive?"))
            client.expect(Pong(b"alive?"))
        job.release()
        for client, messages in batches.items():
            client.expect(*messages)

    def check_last_messages(self, count=3, size=1, end="ws", leave=WebSocket.vanish):
        """Two clients send messages and a Close frame while a job has their key. The room has output for them meanwhile."""
        messages = [str(number).rjust(size).encode() for number in range(count)]
        clients = [self.connect(self.room(), host, end=end) for host in (self.gateway, self.a)]
        jobs = [self.occupy(client.key) for client in clients]
        for client in clients:
            self.write_all(client, b"".join(frame(TEXT, each) for each in messages) + close_frame(1001, b"tab closed"))
            leave(client)
        for _ in range(4):  # longer than the timeout of the brief route, and than an entry waits for a client that has vanished
            time.sleep(1)
            for client in clients:
                self.push(client.key, b"progress")
        for job in jobs:
            job.release()
        for client in clients:
            closed = self.close_of(client)
            self.assertEqual([each.body for each in self.apps.requests[client.key] if event_of(each) in ("message", "close")],
                             [*messages, b"tab closed"])
            self.assertEqual(closed.code, 1001)

    def test_messages_before_a_close_frame_reach_the_app_after_the_connection_has_ended(self):
        self.check_last_messages()

    def test_40_kb_of_messages_before_a_close_frame_survive_a_reset(self):
        self.check_last_messages(count=40, size=1000, leave=WebSocket.reset)

    def test_messages_before_a_close_frame_wait_for_longer_than_the_timeout_of_their_route(self):
        self.check_last_messages(end="brief", leave=lambda _: None)

    def test_a_few_messages_reach_the_app_even_if_the_connection_breaks_without_a_close_frame(self):
        client = self.connect(self.room())
        job = self.occupy(client.key)
        self.write_all(client, frame(TEXT, b"a") + frame(TEXT, b"b") + frame(TEXT, b"c"))
        client.reset()
        time.sleep(3)  # longer than an entry spends on the flood of a client that has vanished
        job.release()
        self.assertEqual((self.close_of(client).code, self.messages(client.key)), (1006, [b"a", b"b", b"c"]))


class LeavingEntry(OwnRooms):
    """The entry has to exit while a job keeps the key's turn, so its sockets' last messages wait in the key's outbox."""

    def leave_with(self, *messages, is_confirmed=True, notice="0s", **handlers):
        """Returns the client once its entry has exited, and the key's job has ended."""
        self.start("a", "--drain-timeout", "8s", "--drain-notice", notice)
        client = self.connect(self.room(open=respond(Ringside_Socket_State="nobody"), **handlers))
        job = self.occupy(client.key)
        client.send(*messages)
        client.write(frame(PING, b"read") + close_frame(1001, b"tab closed"))
        client.expect(Pong(b"read"))
        self.entry.daemon.kill(signal.SIGTERM)
        self.assertEqual(client.is_close_confirmed(), is_confirmed)
        client.vanish()
        self.assertEqual(self.entry.daemon.wait(WAIT_SECONDS), 0)
        self.again = self.dial(client.key, self.a, end="ws?again")
        self.wait(lambda: call(self.a, "GET", f"/v1/keys/{client.key}").json()["waiting"] == 1, "the new open waits for the job")
        job.release()
        return client

    def history(self, key):
        return [(event_of(each), each.body) for each in list(self.apps.requests[key]) if event_of(each) != "plain"][1:]

    def test_messages_before_a_close_frame_outlive_their_entry(self):
        messages = [b"\xff\x00", b"b" * 300_000, *(str(number).encode() for number in range(14))]
        client = self.leave_with(messages[0], *(each.decode() for each in messages[1:]),
                                 message=lambda request: (200, {"Ringside-Socket-State": len(request.body)}))
        self.assertEqual((self.close_of(client), self.again.response()), (Closed(1001, "tab closed"), (101, None)))
        self.assertEqual(self.history(client.key), [*(("message", each) for each in messages), ("close", b"tab closed"), ("open", b"")])
        events = self.events(client.key, "message") + self.events(client.key, "close")
        self.assertEqual([each.headers["Ringside-Socket-State"] for each in events], ["nobody", *(str(len(each)) for each in messages)])
        self.assertEqual([each.headers["Content-Type"] for each in events[:2]], ["application/octet-stream", "text/plain; charset=utf-8"])
        self.assertEqual({each.headers["Ringside-Socket"] for each in events}, {client.id})

    def test_a_message_that_fails_keeps_its_place_but_delays_no_open(self):
        def fails_until_the_open(request):
            return 503 if request.body == b"b" and len(self.events(request.key, "open")) < 2 else None

        client = self.leave_with("a", "b", "c", message=fails_until_the_open)
        self.assertEqual(self.close_of(client).code, 1001)
        history = [each for each, _ in itertools.groupby(self.history(client.key))]
        self.assertEqual([body or event for event, body in history], [b"a", b"b", "open", b"b", b"c", b"tab closed"])

    def test_a_long_backlog_is_delivered_but_delays_no_open(self):
        messages = [str(number) for number in range(200)]
        client = self.leave_with(*messages, is_confirmed=False)
        self.assertEqual((self.close_of(client).code, self.messages(client.key)), (1001, [each.encode() for each in messages]))
        self.assertLess(self.history(client.key).index(("open", b"")), 100)

    def test_a_refused_message_drops_the_later_ones(self):
        client = self.leave_with("wrong password", "secret", message=respond(status=403))
        self.assertEqual((self.close_of(client).code, self.messages(client.key)), (1008, [b"wrong password"]))

    def test_a_disconnect_drops_the_later_messages(self):
        client = self.leave_with("wrong password", "secret",
                                 message=lambda request: respond({"disconnect": request.headers["Ringside-Socket"], "code": 4401})(request))
        self.assertEqual((self.close_of(client).code, self.messages(client.key)), (4401, [b"wrong password"]))

    def test_a_client_that_has_not_been_told_to_leave_can_go_on_sending(self):
        self.start("a", "--drain-timeout", "20s", "--drain-notice", "0s")
        idle, client = self.connect(self.room()), self.connect(self.room())
        last = self.connect(idle.key)
        job = self.occupy(client.key)
        client.send("before")
        client.write(frame(PING, b"read"))
        client.expect(Pong(b"read"))
        self.entry.daemon.kill(signal.SIGTERM)
        self.assertEqual([each.next().code for each in (idle, last)], [1012, 1012])  # sockets are closed oldest first
        client.send("after")
        client.write(frame(PING, b"still open"))
        client.expect(Pong(b"still open"))
        job.release()
        client.expect("before", "after")
        self.assertEqual(client.next().code, 1012)

    def check_unread_input(self, count, size, releases_early):
        """The client sends more than ringside buffers for a socket, so its last messages are still unread when the drain begins."""
        self.start("a", "--drain-timeout", "16s", "--drain-notice", "0s")
        client, idle = self.connect(self.room(message=respond())), self.connect(self.room())
        job = self.occupy(client.key)
        messages = [b"%d" % (number % 10) * size for number in range(count)]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(client.write, b"".join(frame(TEXT, each) for each in messages) + close_frame(1001))
            self.wait(lambda: metric(self.entry, "ringside_sockets_bytes") >= 1 << 20, "the socket's queue is full")
            self.entry.daemon.kill(signal.SIGTERM)
            self.assertEqual(idle.next().code, 1012)  # sockets are closed oldest first
            if releases_early:
                job.release()
            self.assertTrue(client.is_close_confirmed())
        job.release()
        self.assertEqual(self.close_of(client).code, 1001)
        self.assertTrue(self.messages(client.key) == messages, f"the app got {len(self.messages(client.key))} of {count} messages")

    def test_a_socket_with_a_half_read_message_is_not_idle(self):
        self.check_unread_input(2, 1 << 20, releases_early=True)

    def test_unread_messages_are_deferred_too(self):
        self.check_unread_input(13, 100_000, releases_early=False)

    def test_a_client_that_does_not_read_cannot_hold_up_its_own_messages(self):
        self.start("a", "--drain-timeout", "10m", "--drain-notice", "0s")
        client = self.connect(self.room(message=respond()))
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        for _ in range(6):
            self.push(client.key, b"x" * 1_000_000)
        self.wait(lambda: metric(self.entry, 'ringside_socket_messages_total{direction="out"}') == 6, "the output has reached the entry")
        client.send("a")
        self.wait(lambda: metric(self.entry, 'ringside_socket_messages_total{direction="in"}') == 1, "the entry has the message")
        self.entry.daemon.kill(signal.SIGTERM)
        self.assertEqual((self.close_of(client).code, self.messages(client.key)), (1012, [b"a"]))

    def test_messages_are_deferred_even_if_the_notice_period_takes_all_of_the_drain(self):
        client = self.leave_with("a", "b", notice="8s")
        self.assertEqual((self.close_of(client).code, self.messages(client.key)), (1001, [b"a", b"b"]))

    def test_a_message_that_waits_for_its_retry_is_not_lost(self):
        self.start("a", "--drain-timeout", "2s", "--drain-notice", "0s")
        client = self.connect(self.room(message=respond(status=503, Retry_After="5")))
        client.write(frame(TEXT, b"later") + close_frame(1001))
        self.wait(lambda: self.messages(client.key), "the app has declined the message")
        self.on(client.key)
        self.entry.daemon.kill(signal.SIGTERM)
        self.assertEqual((self.close_of(client).code, self.messages(client.key)), (1001, [b"later"] * 2))

    def test_a_message_whose_handler_is_running_changes_the_state_once(self):
        self.start("a", "--drain-timeout", "4s", "--drain-notice", "0s")

        def count(request):
            return 200, {"Ringside-State": int(request.value or 0) + 1}

        hold = Hold(self, after=count)
        client = self.connect(self.room(message=hold))
        client.write(frame(TEXT, b"slow") + close_frame(1001))
        hold.arrived()
        self.on(client.key, message=count)
        self.entry.daemon.kill(signal.SIGTERM)
        self.assertTrue(client.is_close_confirmed())
        hold.release()
        self.assertEqual((self.close_of(client).code, self.value(client.key)), (1001, b"1"))

    def test_messages_that_can_be_neither_handled_nor_stored_are_logged(self):
        self.start("a", "--drain-timeout", "2s", "--drain-notice", "0s")
        client = self.connect(self.room())
        stop_daemon(self.a)
        client.write(frame(TEXT, b"lost") + frame(PING, b"read") + close_frame(1001))
        client.expect(Pong(b"read"))
        self.entry.daemon.kill(signal.SIGTERM)
        self.assertFalse(client.is_close_confirmed())
        self.entry.daemon.wait(WAIT_SECONDS)
        self.a.daemon.kill(signal.SIGCONT)
        self.assertIn("socket_messages_dropped", self.entry.daemon.log())


class Order(SharedRooms):
    def visit(self, key, name, host=None):
        return self.connect(key, host, end=f"ws?{name}")

    def leave(self, *clients):
        for client in clients:
            client.write(close_frame(1001))
        for client in clients:
            self.assertEqual(client.rest()[-1].code, 1001)
            client.vanish()

    def history(self, key):
        """The first attempt of each open and close, as in "open ann"."""
        events = [each for each in list(self.apps.requests[key]) if event_of(each) in ("open", "close")]
        return list(dict.fromkeys(f"{event_of(each)} {each.path.partition('?')[2]}" for each in events))

    def test_the_close_of_a_reloaded_page_comes_before_its_new_open(self):
        for old, new in ((self.gateway, self.gateway), (self.a, self.b)):
            key = self.room(close=lambda request: time.sleep(0.7) if request.path.endswith("bob") else None)
            ann, bob = self.visit(key, "ann", old), self.visit(key, "bob")
            self.leave(bob)
            self.wait(lambda: self.events(key, "close"), "the app is busy with Bob's close")
            self.leave(ann)
            self.visit(key, "ann-again", new)
            self.assertEqual(self.history(key), ["open ann", "open bob", "close bob", "close ann", "open ann-again"])

    def wait_for_queue(self, key, length):
        self.wait(lambda: call(self.a, "GET", f"/v1/keys/{key}").json()["waiting"] == length, f"{length} requests wait for the key")

    def reload_without_waiting(self, key, old, new, messages):
        """A browser does not wait for our Close frame. Returns the new socket once its open and the old one's first message are queued."""
        ann = self.visit(key, "ann", old)
        job = self.occupy(key)
        ann.write(b"".join(frame(TEXT, b"bye") for _ in range(messages)) + close_frame(1001))
        ann.vanish()
        self.wait_for_queue(key, 1)
        again = self.dial(key, new, end="ws?ann-again")
        self.wait_for_queue(key, 2)
        job.release()
        return again

    def test_a_close_behind_pending_messages_comes_before_the_new_open(self):
        for old, new, messages in ((self.gateway, self.gateway, 1), (self.a, self.b, 3), (self.b, self.a, 16)):
            key = self.room()
            self.assertEqual(self.reload_without_waiting(key, old, new, messages).response(), (101, None))
            self.assertEqual((self.history(key), len(self.messages(key))), (["open ann", "close ann", "open ann-again"], messages))

    def test_an_open_waits_neither_for_a_long_backlog_nor_for_a_failing_message(self):
        for messages, handler in ((17, echo), (1, respond(status=503, Retry_After="30"))):
            key = self.room(message=handler)
            self.assertEqual(self.reload_without_waiting(key, self.gateway, self.a, messages).response(), (101, None))
            self.assertEqual(self.history(key)[:2], ["open ann", "open ann-again"])

    def test_all_closes_of_a_large_room_come_before_a_later_open(self):
        key = self.room(close=lambda _: time.sleep(0.005))
        self.leave(*[self.visit(key, number) for number in range(150)])
        self.visit(key, "late")
        self.assertEqual(self.history(key).index("open late"), 300)

    def test_the_close_of_a_socket_that_the_app_has_closed_comes_before_a_later_open(self):
        key = self.room(close=lambda _: time.sleep(0.2))
        clients = [self.visit(key, number) for number in range(3)]
        self.turn(key, respond(*({"disconnect": client.id} for client in clients)))
        clients[-1].expect(Closed(1000))
        self.visit(key, "late")
        self.assertEqual(self.history(key).index("open late"), 6)

    def test_a_close_that_fails_delays_neither_opens_nor_other_closes(self):
        for failure in (500, 404, (503, {"Retry-After": "3600"}), CRASH):
            with self.subTest(failure):
                key = self.room(close=lambda request, failure=failure: failure if request.path.endswith("bob") else None)
                ann, bob = self.visit(key, "ann"), self.visit(key, "bob")
                self.leave(bob)
                self.visit(key, "eve").echo()
                self.leave(ann)
                self.visit(key, "ann-again").echo()
                self.assertEqual(self.history(key)[2:], ["close bob", "open eve", "close ann", "open ann-again"])
                self.on(key)

    def test_a_failing_job_of_the_key_does_not_hold_its_closes_back(self):
        key = self.room(plain=respond(status=503, Retry_After="3600"))
        ann = self.visit(key, "ann")
        self.send_from(key, key, b"job")
        self.wait_failures(key)
        self.leave(ann)
        self.visit(key, "ann-again")
        self.assertEqual(self.history(key), ["open ann", "close ann", "open ann-again"])

    def test_a_paused_close_does_not_delay_opens(self):
        key = self.room()
        ann = self.visit(key, "ann")
        self.ringside("messages", "--pause", f"/rooms/{key}/*")
        self.leave(ann)
        self.visit(key, "ann-again").echo()
        self.assertEqual(self.events(key, "close"), [])
        self.ringside("messages", "--resume", f"/rooms/{key}/*")
        self.assertEqual(self.close_of(ann).code, 1001)


class Reconnects(SharedRooms):
    USERS = 4

    def reconnect(self, key, user, count):
        """Reloads a page until the server has confirmed `count` closes. Returns the numbers of those visits."""
        hosts, confirmed = itertools.cycle(host for host in self.cluster.hosts for _ in range(2)), []
        for visit in range(2 * count):
            client = self.dial(key, next(hosts), end=f"ws?{user}-{visit}")
            self.assertEqual(client.response(), (101, None))
            if len(confirmed) == count:
                return confirmed
            client.write(frame(TEXT, b"bye") + close_frame(1001))
            if client.is_close_confirmed():
                confirmed.append(visit)
            client.vanish()
        self.fail(f"only {len(confirmed)} of {2 * count} closes were confirmed")

    def test_a_confirmed_close_precedes_the_next_open_in_1000_reconnects_to_a_busy_room(self):
        """Each user alternates between the same entry and another one. A few closes fail, and only their retries may come later."""
        def close(request):
            is_first = request.path not in attempted
            attempted.add(request.path)
            return 500 if is_first and request.path.endswith("77") else None

        def chat(client):
            while not over.is_set():
                client.echo()

        attempted, over = set(), threading.Event()
        key = self.room(close=close, message=lambda request: (200, {"Ringside-State": int(request.value or 0) + 1}, request.body))
        self.addCleanup(over.set)
        chats = [self.in_background(chat, self.connect(key, host)) for host in (self.gateway, self.b)]
        with concurrent.futures.ThreadPoolExecutor(self.USERS) as pool:
            confirmed = list(pool.map(lambda user: self.reconnect(key, user, 1000 // self.USERS), range(self.USERS)))
        over.set()
        for each in chats:
            each.result()
        first = {}
        for place, request in enumerate(list(self.apps.requests[key])):
            first.setdefault((event_of(request), request.path.partition("?")[2]), place)
        late = [(user, visit) for user, visits in enumerate(confirmed) for visit in visits
                if first.get(("close", f"{user}-{visit}"), float("inf")) > first["open", f"{user}-{visit + 1}"]]
        self.assertEqual(len(late), 0, late[:10])


@pytest.mark.nightly
class ReconnectsOnServer(Reconnects, SharedMembersOnServer):
    pass


class Unconfirmed(OwnRooms):
    def test_a_close_frame_is_not_answered_while_the_owner_cannot_store_the_close(self):
        self.start()
        client = self.connect(self.room())
        stop_daemon(self.a)
        client.write(close_frame(4000, b"bye"))
        self.assertFalse(client.is_close_confirmed())
        self.a.daemon.kill(signal.SIGCONT)
        self.assertEqual(self.close_of(client), (4000, "bye"))


class Expiry(SharedRooms):
    def test_a_socket_expires_after_the_ttl_of_its_open(self):
        key, began = self.room(), time.monotonic()
        lasting = self.connect(key)
        self.on(key, open=respond(Ringside_Socket_TTL="2s"))
        clients, reader = [self.connect(key, host) for host in (self.gateway, self.a)], self.listen(key)
        self.assertEqual([each.headers["Ringside-Socket-TTL"] for each in (*clients, reader)], [None] * 3)
        for client in clients:
            client.expect(EXPIRED)
            self.assertGreater(time.monotonic() - began, 2)
        self.assertEqual([(name, json.loads(data)) for name, data in read_events(reader)], [("close", EXPIRED._asdict())])
        self.assertEqual([self.close_of(each) for each in (*clients, reader)], [EXPIRED] * 3)
        lasting.echo()

    def test_the_response_to_a_message_sets_extends_or_shortens_the_ttl(self):
        def set_ttl(request):
            return echo(request) if request.body == b"echo" else (200, {"Ringside-Socket-TTL": request.body.decode()})

        key = self.room(message=set_ttl)
        fresh = self.connect(key)
        self.on(key, open=respond(Ringside_Socket_TTL="1h"), message=set_ttl)
        shortened = self.connect(key, self.a)
        self.on(key, open=respond(Ringside_Socket_TTL="4s"), message=set_ttl)
        extended = self.connect(key)
        extended.send("1h")
        unchanged = self.connect(key)
        unchanged.echo()
        for client in (fresh, shortened):
            client.send("1s")
        for client in (fresh, shortened, unchanged):
            client.expect(EXPIRED)
        extended.echo()

    def test_the_list_shows_the_expiry_and_a_ttl_of_zero_removes_it(self):
        key = self.room(open=respond(Ringside_Socket_TTL="1h"), message=respond(body=b"m", Ringside_Socket_TTL="0s"))
        client = self.connect(key)
        left = datetime.datetime.fromisoformat(self.sockets(key, "expires")[0]) - datetime.datetime.now(datetime.UTC)
        self.assertAlmostEqual(left.total_seconds(), 3600, delta=120)
        client.echo("m")
        self.assertNotIn("expires", call(self.a, "GET", f"/v1/sockets/{key}").json()["sockets"][0])
        client.echo("m")

    def test_a_message_that_is_not_committed_does_not_extend_the_ttl(self):
        client = self.connect(self.room(open=respond(Ringside_Socket_TTL="2s"), message=respond(status=429, Ringside_Socket_TTL="1h")))
        client.send("refresh")
        client.expect(EXPIRED)

    def test_a_socket_expires_while_its_key_is_busy(self):
        client = self.connect(self.room(open=respond(Ringside_Socket_TTL="2s")))
        job = self.occupy(client.key)
        client.send("waits")
        client.expect(EXPIRED)
        job.release()
        self.assertEqual(self.close_of(client), EXPIRED)

    def test_a_negative_ttl_expires_at_once_and_a_huge_one_does_not_overflow(self):
        """An app may compute the TTL from a token that has just expired."""
        late, lasting = (self.connect(self.room(open=respond(Ringside_Socket_TTL=ttl))) for ttl in ("-1s", "9" * 30 + "s"))
        self.assertEqual((late.next(), self.close_of(late)), (EXPIRED, EXPIRED))
        lasting.echo()

    def test_a_malformed_ttl_fails_the_turn(self):
        """Ignoring it would leave a socket open after its token has expired."""
        for ttl in ("soon", "15 minutes", ""):
            with self.subTest(ttl):
                bad = respond(body=b"never", Ringside_Socket_TTL=ttl, Ringside_State="never")
                client = self.connect(self.room(message=bad))
                client.send("m")
                self.assert_closed(client, 1011)
                self.on(client.key, open=bad)
                refused = self.dial(client.key)
                status, error = refused.response()
                self.assertIsNotNone(error, status)
                self.assertEqual((self.value(client.key), self.sockets(client.key)), (None, []))


class WholeRooms(SharedRooms):
    def setUp(self):
        super().setUp()
        self.room_key = self.room()
        self.path, self.clients = f"/v1/sockets/{self.room_key}", [self.connect(self.room_key, host) for host in self.cluster.hosts]
        self.stranger = self.connect(self.room())

    def assert_all_closed(self, closed, clients=None):
        for client in clients or self.clients:
            client.expect(closed)
            self.assertEqual(self.close_of(client), closed)
        self.stranger.echo()

    def test_one_effect_closes_all_sockets_after_the_earlier_output(self):
        reader = self.listen(self.room_key)
        answer = self.turn(self.room_key, respond(broadcast("last"), {"disconnect": True}, broadcast("never"), Ringside_State="kept"))
        self.assertEqual(answer.status, 200, answer.body)
        for client in self.clients:
            client.expect("last")
        self.assert_all_closed(Closed(1000))
        self.assertEqual(([name for name, _ in read_events(reader)], self.close_of(reader)), (["message", "close"], (1000, "")))
        self.assertEqual(self.value(self.room_key), b"kept")
        self.connect(self.room_key).echo()

    def test_an_open_can_close_all_other_sockets(self):
        self.on(self.room_key, open=lambda request: respond(
            {"disconnect": True, "except": request.headers["Ringside-Socket"], "code": 4001, "reason": "signed in elsewhere"})(request))
        newest = self.connect(self.room_key)
        self.assert_all_closed(Closed(4001, "signed in elsewhere"))
        newest.echo()

    def test_a_large_room_gets_one_close_event_for_each_socket(self):
        self.clients += [self.connect(self.room_key) for _ in range(200)]
        self.assertEqual(self.turn(self.room_key, respond({"disconnect": True, "code": 4000})).status, 200)
        self.assertEqual({client.next() for client in self.clients}, {Closed(4000)})
        self.wait(lambda: len(self.events(self.room_key, "close")) >= len(self.clients), "the app has the closes")
        self.assertCountEqual([each.headers["Ringside-Socket"] for each in self.events(self.room_key, "close")], [each.id for each in self.clients])

    def test_the_api_closes_all_sockets_without_waiting_for_the_turn(self):
        spared, *others = self.clients
        job = self.occupy(self.room_key)
        self.assertEqual(call(self.b, "DELETE", f"{self.path}?except={spared.id}&code=4002&reason=room%20closed").status, 204)
        for client in others:
            client.expect(Closed(4002, "room closed"))
        job.release()
        self.assertEqual({self.close_of(client) for client in others}, {(4002, "room closed")})
        spared.echo()
        self.assertEqual([call(self.gateway, "DELETE", self.path).status for _ in range(2)], [204, 204])
        self.assert_all_closed(Closed(1000), [spared])

    def test_a_call_in_a_turn_closes_them_after_the_commit_or_never(self):
        def close_all(request):
            self.assertEqual(call(request.host, "DELETE", self.path, **request.chain).status, 202)
            return int(request.headers["Status"])

        self.turn(self.room_key, close_all, Status="500")
        for client in self.clients:
            client.echo()
        self.turn(self.room_key, close_all, Status="200")
        self.assert_all_closed(Closed(1000))

    def test_the_command_closes_all_sockets_only_if_it_is_told_to(self):
        for words in ([], [self.clients[0].id, "--all"]):
            self.assertIn("--all", self.ringside("sockets", "close", self.room_key, *words, code=2))
        self.ringside("sockets", "close", self.room_key, "--all", "--code", "4003")
        self.assert_all_closed(Closed(4003))

    def test_a_malformed_request_closes_nothing(self):
        for effect in ({"disconnect": False}, {"disconnect": 1}, {"disconnect": ""}, {"disconnect": "true"}, {"disconnect": True, "code": 1006},
                       {"disconnect": True, "reason": "r" * 124}, {"disconnect": True, "except": ""}, {"disconnect": True, "except": 7},
                       {"disconnect": self.clients[0].id, "except": NOBODY}):
            with self.subTest(effect):
                self.assertEqual(outcome(self.turn(self.room_key, respond(effect))), (502, "effect_refused"))
        for rest in ("?code=1006", "?code=", "?except=", "?reason=%ff"):
            with self.subTest(rest):
                self.assertEqual(call(self.a, "DELETE", self.path + rest).status, 400)
        # An id that is empty by mistake must not close the whole room.
        self.assertIn(call(self.a, "DELETE", f"{self.path}/").status, (400, 404))
        self.assertEqual(outcome(self.turn(self.room_key, respond({"disconnect": True, "except": NOBODY}, status=500))), (500, None))
        for client in self.clients:
            client.echo()
