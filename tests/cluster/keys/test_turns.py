"""When a key's turn begins and ends, and that a client or a key can harm no other key."""
import collections
import contextlib
import queue
import select
import socket
import threading

import pytest

from keyed import WAIT_SECONDS, TwoHosts, state
from support import fetch, free_port, metric, route, wait_until

pytestmark = pytest.mark.keyed


def status_of(client):
    return int(client.recv(65536).split()[1])


class Survival(TwoHosts):
    """Responses that end at an unusual moment."""

    def test_a_refused_response_without_a_body_harms_no_other_request(self):
        def answer(method, headers, body):
            if body == b"stale":
                state(host, headers["Ringside-Key"], "PUT", b"newer")
            fields = {b"large": {"Ringside-State": "x" * 5000}, b"time": {"Ringside-Alarm": "tomorrow"}, b"stale": {"Ringside-State": "2"}}
            return (fields[body], b"") if method == "PUT" else ({}, b"hello")

        self.start(answer)
        host = self.owner("cart")
        others = self.keys_of(host, 4)
        for body, status in ((b"large", 502), (b"time", 502), (b"stale", 409)):
            self.assertEqual(host.get(route("cart"), method="PUT", body=body, timeout=WAIT_SECONDS).status, status)
            self.assertEqual([host.get(route(key), timeout=WAIT_SECONDS).body for key in others], [b"hello"] * 4)

    def test_a_key_with_state_is_served_by_its_owner_although_the_caller_prefers_the_local_app(self):
        hosts = self.start(lambda *_: ({}, b""))
        answer = hosts[0].get(route(self.keys_of(hosts[1], 1)[0]), headers={"Ringside-Route": "prefer-local"}, timeout=WAIT_SECONDS)
        self.assertEqual((answer["Ringside-Served-By"], answer["Ringside-Forward-Attempts"]), (hosts[1].name, "1"))

    def test_an_event_stream_that_the_app_has_got_does_not_count_as_unexecuted_when_its_key_moves(self):
        arrived, release = threading.Event(), threading.Event()
        self.addCleanup(release.set)

        def answer(*_):
            arrived.set()
            release.wait()
            return {}, b""

        self.start(answer)
        owner, body = self.owner("k"), "x" * 500_000  # too large for another attempt
        client = self.send_raw(owner, "k", f"Accept: text/event-stream\r\nContent-Length: {len(body)}\r\n\r\n{body}", "GET")
        self.assertTrue(arrived.wait(WAIT_SECONDS))
        owner.get("/v1/drain", method="POST")
        self.assertIn(b"ringside-executed: maybe", client.recv(65536).lower())

    def test_a_head_that_waits_for_the_length_of_its_body_outlives_a_change_of_the_ring(self):
        """Only AddressSanitizer is sure to notice a read of the former view."""
        host = self.start_alone(lambda *_: ({}, b""))
        for weight in (2, 3) * 3:
            with socket.create_connection(("127.0.0.1", host.api_port), timeout=WAIT_SECONDS) as client:
                client.sendall(b"POST /v1/local/ HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n")
                self.assertLess(host.get("/v1/self", method="PATCH", body=b'{"weight": %d}' % weight).status, 300)
                with contextlib.suppress(BrokenPipeError):  # on a slow machine the head has left, and has been answered
                    client.sendall(b"0\r\n\r\n")
                self.assertEqual(status_of(client), 200)


class EmptyRing(TwoHosts):
    """All members drain or leave."""

    @staticmethod
    def drain(hosts):
        for host in hosts:
            host.get("/v1/drain", method="POST")
        wait_until(lambda: not any(member["in_ring"] for host in hosts for member in host.members()), WAIT_SECONDS, "the rings are empty",
                   [host.daemon for host in hosts])

    def test_the_last_member_serves_keys_while_it_leaves(self):
        host = self.start_alone(lambda *_: ({"Ringside-State": "1"}, b"served"), "--drain-notice", "1m", "--drain-timeout", "2m")
        host.get("/v1/leave", method="POST")
        wait_until(lambda: not any(member["in_ring"] for member in host.members()), WAIT_SECONDS, "the ring is empty", [host.daemon])
        answer = host.get(route("cart"), method="POST", headers={"Ringside-Timeout": "10s"}, timeout=WAIT_SECONDS)
        self.assertEqual((answer.status, answer.body), (200, b"served"))
        host.kill()

    def test_requests_that_have_waited_for_an_owner_wait_for_a_full_queue_of_the_last_member(self):
        release = threading.Event()
        self.addCleanup(release.set)
        hosts = self.start(lambda *_: ({}, b"") if release.wait() else None, "--forward-queue-per-key", "1",
                           "--drain-notice", "1m", "--drain-timeout", "2m")
        last, other = sorted(hosts, key=lambda host: host.peer)  # the lower address stands in
        self.drain([last, other])
        clients = [self.send_raw(last, "k") for _ in range(5)]
        wait_until(lambda: metric(last, "ringside_owner_waiting") == 5, WAIT_SECONDS, "the requests wait", [last.daemon])
        last.get("/v1/leave", method="POST")
        wait_until(lambda: metric(last, "ringside_app_requests_open") == 2 and metric(last, "ringside_owner_waiting") == 3,
                   WAIT_SECONDS, "two requests are admitted, and the others wait", [last.daemon])
        release.set()
        self.assertEqual([status_of(client) for client in clients], [200] * 5)
        last.kill()

    def test_no_queued_turn_begins_when_the_last_member_cuts_the_running_ones(self):
        release = threading.Event()
        self.addCleanup(release.set)
        host = self.start_alone(lambda *_: ({}, b"") if release.wait() else None, "--drain-timeout", "2s", "--drain-notice", "100ms")
        clients = [self.send_raw(host, f"k{number % 11}") for number in range(33)]
        wait_until(lambda: metric(host, "ringside_app_requests_open") == 33, WAIT_SECONDS, "all run or are queued", [host.daemon])
        host.get("/v1/leave", method="POST")
        self.assertCountEqual([status_of(client) for client in clients], [504] * 11 + [503] * 22)

    def status_of_waiting_request_after_leave(self, is_last):
        hosts = self.start(lambda *_: ({}, b""))
        self.drain(hosts)
        wait_until(lambda: hosts[0].get("/v1/drain").json()["state"] == "drained", WAIT_SECONDS, "it has drained", [hosts[0].daemon])
        client = self.send_raw(hosts[0], "k")
        wait_until(lambda: metric(hosts[0], "ringside_owner_waiting") == 1, WAIT_SECONDS, "the request waits", [hosts[0].daemon])
        if is_last:
            hosts[1].get("/v1/leave", method="POST")
            self.assertEqual(hosts[1].daemon.wait(WAIT_SECONDS), 0)
        hosts[0].get("/v1/leave", method="POST")
        return status_of(client)

    def test_a_request_that_waits_for_an_owner_is_served_when_the_last_member_leaves(self):
        self.assertEqual(self.status_of_waiting_request_after_leave(is_last=True), 200)

    def test_it_is_refused_if_another_member_may_stand_in(self):
        self.assertEqual(self.status_of_waiting_request_after_leave(is_last=False), 503)

    def test_a_handler_can_call_its_key_while_the_only_member_drains(self):
        def answer(method, headers, _):
            if method == "GET":
                return {}, b"inner"
            self.drain([host])
            return {}, host.get(route("k"), headers={"Ringside-Call-Chain": headers["Ringside-Call-Chain"]}, timeout=WAIT_SECONDS).body

        host = self.start_alone(answer)
        self.assertEqual(host.get(route("k"), method="POST", timeout=WAIT_SECONDS).body, b"inner")


class Beginning(TwoHosts):
    def test_a_stalled_upload_does_not_hold_its_key(self):
        hosts = self.start(lambda _, __, body: ({}, b"got " + body.strip(b"\0")))
        uploads = {"small": ("Content-Length: 5\r\n\r\nhel", b"lo"),
                   "large": ("Content-Length: 100000\r\n\r\nhel", b"lo" + bytes(99_995)),
                   "chunked": ("Transfer-Encoding: chunked\r\n\r\n3\r\nhel\r\n", b"2\r\nlo\r\n0\r\n\r\n"),
                   "grpc": ("Content-Type: application/grpc\r\nContent-Length: 10\r\n\r\n\0\0\0\0\0", b"hello"),
                   "announced": ("Content-Length: 5\r\nExpect: 100-continue\r\n\r\n", b"hello")}
        owner = self.owner("room")
        for name, (begin, rest) in uploads.items():
            for host in hosts:
                with self.subTest(name, host=host.name), self.send_raw(host, "room", "Connection: close\r\n" + begin) as client:
                    wait_until(lambda: metric(owner, "ringside_app_requests_open") == 1, WAIT_SECONDS, "the owner has the upload")
                    self.assertEqual(host.get(route("room"), timeout=WAIT_SECONDS / 2).body, b"got ")
                    client.sendall(rest)
                    self.assertTrue(b"".join(iter(lambda: client.recv(65536), b"")).endswith(b"got hello"))


class End(TwoHosts):
    """The app counts, and answers when the test lets it."""

    def setUp(self):
        super().setUp()
        self.began, self.release, self.running = queue.Queue(), threading.Semaphore(0), collections.Counter()
        self.addCleanup(self.release.release, 1000)

    def answer(self, _, headers, __):
        key = headers["Ringside-Key"]
        self.running[key] += 1
        self.began.put(self.running[key])
        self.release.acquire(timeout=WAIT_SECONDS)
        self.running[key] -= 1
        return {"Ringside-State": int(headers.get("Ringside-State", 0)) + 1}, b"counted"

    def check_the_turn_goes_on(self, key, count=b"2"):
        """The app has one request whose client is gone."""
        owner = self.owner(key)
        following = self.send_raw(owner, key)
        wait_until(lambda: not self.began.empty() or metric(owner, "ringside_request_streams") == 1, WAIT_SECONDS,
                   "the next request waits or runs")
        self.release.release(2)
        self.assertEqual((status_of(following), self.began.get(timeout=WAIT_SECONDS)), (200, 1))
        self.assertEqual(state(owner, key).body, count)

    def test_the_turn_outlasts_a_short_timeout_of_the_client(self):
        hosts = self.start(self.answer)
        for key, (host, method) in zip(self.keys_of(hosts[0], 4), [(host, method) for host in hosts for method in ("POST", "GET")]):
            with self.subTest(host=host.name, method=method):
                late = host.get(route(key), method=method, headers={"Ringside-Timeout": "3s"}, timeout=WAIT_SECONDS)
                self.assertEqual((late.status, late["Ringside-Executed"], self.began.get(timeout=WAIT_SECONDS)), (504, "maybe", 1))
                self.check_the_turn_goes_on(key)

    def test_the_turn_outlasts_a_client_that_breaks_its_upload_off_and_nothing_of_it_is_stored(self):
        host = self.start_alone(self.answer)
        with self.send_raw(host, "k", "X-Unread: 1\r\nContent-Length: 100000\r\nExpect: 100-continue\r\n\r\n"):
            self.began.get(timeout=WAIT_SECONDS)
        wait_until(lambda: metric(host, "ringside_requests_abandoned_total") > 0, WAIT_SECONDS, "the client is gone")
        self.check_the_turn_goes_on("k", count=b"1")

    def test_a_short_timeout_of_the_client_does_not_shorten_the_longer_turn_of_a_route(self):
        port = free_port()
        host = self.start_alone(self.answer, "--forward-timeout", "1s", "--listen-ingress", f"127.0.0.1:{port}",
                                "--routes", '[{match: "/{key}", key: "{key}", timeout: 60s}]')
        self.assertEqual(fetch(port, "/k", "POST", {"Ringside-Timeout": "3s"}, timeout=WAIT_SECONDS).status, 504)
        self.release.release()
        wait_until(lambda: state(host, "k").body == b"1", WAIT_SECONDS, "the change is stored", [host.daemon])

    def test_an_upload_that_has_used_up_its_turn_ends_when_others_wait(self):
        host = self.start_alone(self.answer, "--forward-timeout", "1s")
        upload = self.send_raw(host, "k", "X-Unread: 1\r\nRingside-Timeout: 1h\r\nContent-Length: 100000\r\n\r\n" + "x" * 70000)
        self.began.get(timeout=WAIT_SECONDS)
        self.assertFalse(select.select([upload], [], [], 2)[0], "an upload that delays nobody has been ended")
        waiting = self.send_raw(host, "k", "Ringside-Timeout: 1h\r\n\r\n")
        self.assertEqual(status_of(upload), 504)
        self.release.release(2)
        self.assertEqual(status_of(waiting), 200)

    def test_a_request_without_a_client_has_a_time_limit_on_a_route_without_one(self):
        port = free_port()
        host = self.start_alone(self.answer, "--forward-timeout", "2s", "--listen-ingress", f"127.0.0.1:{port}",
                                "--routes", '[{match: "/{key}", key: "{key}", timeout: 0}]')
        with self.assertRaises(TimeoutError):
            fetch(port, "/k", "POST", timeout=1)
        self.began.get(timeout=WAIT_SECONDS)
        wait_until(lambda: metric(host, "ringside_app_requests_open") == 0, WAIT_SECONDS / 2, "the request has ended", [host.daemon])

    def test_a_stream_for_a_client_that_has_left_is_stored_and_closed(self):
        began, left, closed = threading.Event(), threading.Event(), threading.Event()

        def events():
            try:
                while not closed.wait(0.01):
                    yield b"data: x\n\n"
            finally:
                closed.set()

        def answer(*_):
            began.set()
            left.wait(WAIT_SECONDS)
            return {"Content-Type": "text/event-stream", "Ringside-State": "begun"}, events()

        self.addCleanup(closed.set)
        host = self.start_alone(answer)
        with self.send_raw(host, "k"):
            self.assertTrue(began.wait(WAIT_SECONDS))
        wait_until(lambda: metric(host, "ringside_requests_abandoned_total") > 0, WAIT_SECONDS, "the client is gone")
        left.set()
        wait_until(lambda: state(host, "k").body == b"begun" and metric(host, "ringside_app_connections") == 0, WAIT_SECONDS,
                   "the state is stored, and the stream is closed", [host.daemon])


class Isolation(TwoHosts):
    def test_the_queues_of_slow_keys_close_neither_their_owner_nor_the_entry(self):
        release = threading.Event()
        self.addCleanup(release.set)

        def answer(method, *_):
            if method == "POST":
                release.wait(3 * WAIT_SECONDS)
            return {}, b"done"

        entry, owner = self.start(answer, "--forward-in-flight", "16", "--forward-in-flight-per-owner", "8")
        *slow, healthy = self.keys_of(owner, 5)
        clients = []
        for waiting in range(6):
            clients += [self.send_raw(entry, key) for key in slow]
            wait_until(lambda: select.select(clients, [], [], 0)[0] or metric(entry, "ringside_request_streams") >= waiting * len(slow)
                       and metric(owner, "ringside_requests_in_flight") == len(slow), WAIT_SECONDS, "the requests wait", [entry.daemon])
        self.assertEqual([host.get(route(healthy), timeout=WAIT_SECONDS).body for host in (entry, owner)], [b"done"] * 2)
        release.set()
        self.assertEqual({status_of(client) for client in clients}, {200})

    def test_stalled_uploads_close_neither_their_owner_nor_the_entry(self):
        entry, owner = self.start(lambda *_: ({}, b"done"), "--forward-in-flight", "4", "--forward-in-flight-per-owner", "4")
        stalled, healthy = self.keys_of(owner, 2)
        for count in (4, 8):
            for _ in range(4):
                self.send_raw(entry, stalled, "Content-Length: 100\r\n\r\nx")
            # Each member has an upload in flight for its first 100 ms there, and the owner gets it later.
            wait_until(lambda: all(metric(host, "ringside_request_streams") == count for host in (entry, owner)), WAIT_SECONDS / 2,
                       "the uploads wait", [entry.daemon])
        self.assertEqual([host.get(route(healthy), timeout=WAIT_SECONDS).body for host in (entry, owner)], [b"done"] * 2)
