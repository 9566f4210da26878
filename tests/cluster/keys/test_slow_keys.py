"""Why a key is slow, and who owned it: `top`, /v1/keys, `status`, gauges, Server-Timing and `lookup --at`.

The test of memory sends RINGSIDE_DISTINCT_KEYS keys (20,000); `scripts/dev nightly distinct-keys` has a million.
"""
import collections
import datetime
import http.client
import itertools
import json
import os
import re
import signal
import socket
import sys
import threading
import unittest
from urllib.parse import quote

import pytest

from keyed import WAIT_SECONDS, App, TwoHosts, state
from support import ECHO, ROOT, ClusterTest, fetch, free_port, metric, resident_bytes, route, run, sanitized, wait_until

pytestmark = pytest.mark.keyed
DISTINCT_KEYS = int(os.environ.get("RINGSIDE_DISTINCT_KEYS", "20000"))
MOST_GROWTH = 2 << 20  # bytes; the text of 20,000 keys alone is more


def cli(host, *arguments):
    return run(*arguments, "--addr", host.api_address, timeout=WAIT_SECONDS)


def activity(host, key):
    return host.get(f"/v1/keys/{quote(key, safe='')}", timeout=WAIT_SECONDS).json()


def response_of(client):
    response = http.client.HTTPResponse(client)
    response.begin()
    return response


def steps_of(response):
    """The steps in the serving member's Server-Timing, in their order, with their milliseconds."""
    return {name: float(ms) for name, ms in re.findall(r'(\w+);(?:desc="\w+";)?dur=([\d.]+)', response.headers.get_all("Server-Timing")[0])}


def now():
    return datetime.datetime.now(datetime.UTC)


class Waits(TwoHosts):
    """The app keeps requests with X-Hang until the test releases them. It stores a value for each POST."""

    def setUp(self):
        super().setUp()
        self.release, self.arrived = threading.Event(), threading.Semaphore(0)
        self.addCleanup(self.release.set)

    def answer(self, method, headers, _):
        if "X-Hang" in headers:
            self.arrived.release()
            self.release.wait()
        return {"Ringside-State": "1"} if method == "POST" else {}, b""

    def post(self, host, key, request_id):
        return self.send_raw(host, key, f"X-Hang: 1\r\nX-Request-Id: {request_id}\r\nContent-Length: 0\r\n\r\n")

    def block(self, host, key, behind):
        """Returns the connections of one request at the app, and of those that wait behind it."""
        clients = [self.post(host, key, "r0")]
        self.assertTrue(self.arrived.acquire(timeout=WAIT_SECONDS))
        for count in range(1, behind + 1):
            clients.append(self.post(host, key, f"r{count}"))
            wait_until(lambda: activity(host, key)["waiting"] == count, WAIT_SECONDS, f"{count} requests wait")
        return clients

    def finish(self, clients):
        self.release.set()
        responses = [response_of(client) for client in clients]
        self.assertEqual({response.status for response in responses}, {200})
        return responses

    def test_a_key_whose_handler_hangs_is_found_from_every_member(self):
        a, b, c = hosts = self.start(self.answer, "--observability-server-timing", "true", names="abc")
        key, = self.keys_of(b, 1)
        self.assertNotIn("waited", cli(b, "status")[1])
        clients = self.block(a, key, behind=3)
        wait_until(lambda: b.get("/v1/stats").json()["longest_wait_ms"] >= 1000, WAIT_SECONDS, "a request has waited for a second")

        for host in hosts:
            for number in range(50):  # for each member again, because a key is listed only for seconds
                self.assertEqual(host.get(route(f"fast:{number}"), timeout=WAIT_SECONDS).status, 200)
            with self.subTest("top", asked=host.name):
                code, out, err = cli(host, "top", "--times", "1", "--every", "100ms", "-o", "json")
                self.assertEqual(code, 0, err)
                first, *others = json.loads(out)["slow_keys"]
                self.assertEqual([first[name] for name in ("key", "node", "requests", "waiting", "running")], [key, "b", 4, 3, 1])
                self.assertGreaterEqual(first["longest_wait_ms"], 1000)
                self.assertGreaterEqual(first["app_ms"], 1000)
                self.assertGreaterEqual(first["waited_ms"], 1000 / 4)
                self.assertEqual({entry["key"].partition(":")[0] for entry in others}, {"fast"})
            with self.subTest("/v1/keys", asked=host.name):
                seen = activity(host, key)
                self.assertEqual([seen[name] for name in ("owner", "pinned_to", "alarm", "waiting", "running", "silent")],
                                 ["b", None, None, 3, 1, []])
                self.assertEqual([[request[name] for name in ("node", "request_id", "method", "path", "step")] for request in seen["requests"]],
                                 [["b", f"r{i}", "POST", "/", "turn" if i else "app"] for i in range(4)])
                self.assertGreaterEqual(seen["requests"][0]["step_ms"], 1000)
                self.assertEqual(seen["recent"]["requests"], 4)
        with self.subTest("the command line"):
            self.assertRegex(cli(c, "top", "--times", "1", "--every", "100ms")[1], rf"(?s)APP P99 MS.*LONGEST MS\n{key} +b +4 +3 +1 ")
            self.assertRegex(cli(c, "inspect", key)[1], r"(?s)r0.*r1.*r2.*r3")
            self.assertIn("waited", cli(b, "status")[1])
        with self.subTest("gauges"):
            self.assertEqual([metric(host, "ringside_turn_waiting") for host in hosts], [0, 3, 0])
            self.assertEqual({member["name"]: member["report"]["traffic"]["waiting"] for member in c.get("/v1/cluster").json()["members"]},
                             {"a": 0, "b": 3, "c": 0})

        first, second, *_ = map(steps_of, self.finish(clients))
        self.assertGreaterEqual(first["app"], 1000)
        self.assertEqual(list(second), ["turn", "app", "commit", "ringside"])
        self.assertGreaterEqual(second["turn"], 1000)
        self.assertLessEqual(second["turn"] + second["app"] + second["commit"], second["ringside"] + 0.01)  # each is rounded
        wait_until(lambda: not activity(c, key)["requests"], WAIT_SECONDS, "the key has no open request")
        self.assertEqual(metric(b, "ringside_turn_waiting"), 0)
        self.assertGreaterEqual(metric(b, "ringside_turn_wait_seconds_count"), 3)
        self.assertGreaterEqual(metric(b, "ringside_turn_wait_seconds_sum"), 1)
        self.assertGreaterEqual(metric(b, "ringside_app_seconds_sum"), 1)
        self.assertEqual(c.get("/v1/cluster").json()["slow_keys"][0]["key"], key)  # requests that have ended count as well

    def test_a_request_that_waits_for_a_busy_app_does_not_wait_for_a_turn(self):
        # The request must wait until the test releases the app, however slow the machine is.
        host = self.start_alone(self.answer, "--app-max-concurrency", "1", "--forward-queue-wait", "20s",
                                "--observability-server-timing", "true")
        clients = [*self.block(host, "busy", behind=0), self.post(host, "other", "r1")]
        wait_until(lambda: [request["step"] for request in activity(host, "other")["requests"]] == ["queue"], WAIT_SECONDS,
                   "the request waits for the app")
        self.assertEqual((activity(host, "other")["waiting"], metric(host, "ringside_turn_waiting")), (1, 0))
        self.assertIn("queue", steps_of(self.finish(clients)[1]))

    def test_the_requests_of_a_draining_member_are_seen_from_the_others(self):
        a, b = self.start(self.answer)
        key, = self.keys_of(b, 1)
        clients = self.block(a, key, behind=0)
        b.daemon.kill(signal.SIGTERM)
        wait_until(lambda: a.owner(key) == "a", WAIT_SECONDS, "a owns the key")
        self.assertEqual([(request["node"], request["step"]) for request in activity(a, key)["requests"]], [("b", "app")])
        slowest, = wait_until(lambda: a.get("/v1/cluster").json()["slow_keys"], WAIT_SECONDS, "a key is listed")
        self.assertEqual((slowest["key"], slowest["node"]), (key, "b"))
        self.finish(clients)
        self.assertEqual(b.daemon.wait(WAIT_SECONDS), 0)
        wait_until(lambda: a.get("/v1/cluster").json()["asked"] == 1, WAIT_SECONDS, "b is not asked any more")

    def test_a_request_that_gives_up_leaves_the_queue(self):
        host = self.start_alone(self.answer)
        running, leaving = self.block(host, "k", behind=1)
        self.assertEqual(host.get(route("k"), method="POST", headers={"Ringside-Timeout": "50ms"})["Ringside-Executed"], "no")
        leaving.close()
        wait_until(lambda: activity(host, "k")["waiting"] == 0 == metric(host, "ringside_turn_waiting"), WAIT_SECONDS, "no request waits")
        self.finish([running])

    def test_any_bytes_are_a_key_and_a_query_is_not_shown(self):
        a, b = self.start(self.answer)
        for key, shown in ((b"\xff/\x1b[2J", "%FF"), (b"\x1b[2J\n", "\x1b"), (b"k" * 2000, "k" * 128)):
            with self.subTest(key=key[:8]):
                client = self.enterContext(socket.create_connection(("127.0.0.1", a.api_port), timeout=WAIT_SECONDS))
                client.sendall(f"GET {route(key, '/cart?token=secret')} HTTP/1.1\r\nHost: localhost\r\nX-Hang: 1\r\n\r\n".encode())
                self.assertTrue(self.arrived.acquire(timeout=WAIT_SECONDS))
                for host in (a, b):
                    seen = activity(host, key)
                    self.assertEqual([request["path"] for request in seen["requests"]], ["/cart"])
                    self.assertEqual((seen["recent"]["key"][:len(shown)], seen["recent"]["bytes"]), (shown, len(key)))
        for command in (["top", "--times", "1", "--every", "100ms"], ["inspect", "\x1b[2J\n"]):
            code, out, err = cli(a, *command)
            self.assertEqual(code, 0, err)
            self.assertIn("2J", out)
            self.assertNotIn("\x1b", out)  # a terminal would obey it

    def test_a_member_that_does_not_answer_is_named(self):
        a, b = self.start(self.answer)
        b.daemon.kill(signal.SIGSTOP)
        self.assertEqual(activity(a, "k")["silent"], ["b"])

    def test_the_alarm_of_a_key_is_shown_also_if_the_key_is_not_in_memory(self):
        a, b = self.start(self.answer)
        key, = self.keys_of(b, 1)
        due = (now() + datetime.timedelta(days=1)).replace(microsecond=0)
        self.assertEqual(state(a, key, "PUT", b"v", Ringside_Alarm=due.isoformat()).status, 204)

        def assert_alarm():
            # The store keeps the time by its own clock, so it may differ by the time of a round trip.
            self.assertAlmostEqual(datetime.datetime.fromisoformat(activity(a, key)["alarm"]), due, delta=datetime.timedelta(seconds=WAIT_SECONDS))

        assert_alarm()
        b.get("/v1/drain", method="POST")
        wait_until(lambda: a.owner(key) == "a", WAIT_SECONDS, "a owns the key")
        self.assertEqual(metric(a, "ringside_state_keys"), 0)
        assert_alarm()
        self.assertEqual(state(a, key, "DELETE").status, 204)
        self.assertIsNone(activity(a, key)["alarm"])


class Holder(ClusterTest):
    def test_a_key_that_stays_has_a_holder_beside_its_owner(self):
        settings = self.folder / "ringside.yaml"
        settings.write_text('routes: [{match: "/{room}", key: "{room}", pin: true}]', encoding="utf-8")
        app, ingress = App(self, lambda *_: ({}, b"")).address, free_port()
        a = self.cluster.add("a", app_address=app, flags=["-c", settings, "--listen-ingress", f"127.0.0.1:{ingress}"])
        self.cluster.start()
        rooms = [f"room-{number}" for number in range(10)]
        self.assertEqual({fetch(ingress, f"/{room}", timeout=WAIT_SECONDS).status for room in rooms}, {200})
        b = self.cluster.add("b", app_address=app, flags=["-c", settings, "--listen-ingress", f"127.0.0.1:{free_port()}"])
        self.cluster.start([b])
        self.cluster.wait_agreed()
        room = next(room for room in rooms if a.owner(room) == "b")
        for host in (a, b):
            seen = activity(host, room)
            self.assertEqual((seen["owner"], seen["pinned_to"]), ("b", "a"), host.name)
        self.assertIsNone(activity(b, "unused")["pinned_to"])
        self.assertTrue(b.get(f"/v1/lookup/{room}?at=0s").json()["may_be_pinned"])


class EarlierOwners(ClusterTest):
    def add(self, name):
        host = self.cluster.add(name, app_command=ECHO, flags=["--workers", "1"])
        self.cluster.start([host])
        wait_until(lambda: all(any(m["name"] == name and m["in_ring"] for m in other.members()) for other in self.cluster.hosts
                               if other.daemon.running()), WAIT_SECONDS, f"all members have {name} in their ring")
        return host

    @staticmethod
    def moment(host, key):
        """A time after all changes that the host has seen. Its record has milliseconds."""
        first = host.get(f"/v1/lookup/{key}?at=0s").json()["at"]
        return wait_until(lambda: (at := host.get(f"/v1/lookup/{key}?at=0s").json()["at"]) > first and at, WAIT_SECONDS, "the clock advances")

    def lookup(self, host, key, at):
        code, out, err = cli(host, "lookup", key, "--at", at, "-o", "json")
        self.assertEqual(code, 0, err)
        answer = json.loads(out)
        return answer, [(change["from"], change["to"], change["cause"]) for change in answer["changes"]]

    def test_the_owner_of_a_time_is_named_with_the_join_the_drain_and_the_kill_that_changed_it(self):
        a = self.add("a")
        alone = self.moment(a, "k")
        b = self.add("b")
        key = next(key for key in map(str, itertools.count()) if a.owner(key) == "b")

        def owned_by(name):
            wait_until(lambda: a.owner(key) == name, WAIT_SECONDS, f"{name} owns the key")
            return self.moment(a, key)

        joined = owned_by("b")
        b.get("/v1/drain", method="POST")
        drained = owned_by("a")
        b.get("/v1/drain", method="DELETE")
        returned = owned_by("b")
        b.kill()
        killed = owned_by("a")

        join, drain, kill = ("a", "b", "b joined"), ("b", "a", "b left"), ("b", "a", "b failed")
        for at, owner, changes in ((joined, "b", [join, drain, join, kill]), (drained, "a", [drain, join, kill]),
                                   (returned, "b", [join, kill]), (killed, "a", [kill]), ("0s", "a", [kill])):
            with self.subTest(at=at):
                answer, seen = self.lookup(a, key, at)
                self.assertEqual((answer["owner"], answer["node"], answer["may_be_pinned"], answer["more"], seen), (owner, "a", False, 0, changes))
        self.assertEqual(self.lookup(a, key, alone)[0]["owner"], "a")
        self.assertRegex(cli(a, "lookup", key, "--at", returned)[1], r"(?s)b joined.*b failed")

        answer, seen = self.lookup(self.add("late"), key, returned)
        self.assertEqual((answer["owner"], answer["node"], seen[:2]), ("b", "a", [join, kill]))

    def test_a_time_that_is_wrong_or_not_on_record_is_refused(self):
        a = self.add("a")
        tomorrow = (now() + datetime.timedelta(days=1)).isoformat()
        for at in ("yesterday", "10", "", "-5m", "2026-13-01T00:00:00Z", tomorrow):
            with self.subTest(at=at):
                self.assertEqual(a.get(f"/v1/lookup/k?at={quote(at)}")["Ringside-Error"], "bad_request")
        code, out, err = cli(a, "lookup", "k", "--at", "yesterday")
        self.assertEqual((code in (1, 2), out), (True, ""))
        self.assertIn("RFC 3339", err)
        code, out, err = cli(a, "lookup", "k", "--at", "24h")
        self.assertEqual((code, out), (4, ""))
        self.assertIn(self.lookup(a, "k", "0s")[0]["known_since"], err)


@unittest.skipIf(sanitized(), "a sanitizer's memory is not the daemon's")
class Memory(ClusterTest):
    def test_distinct_keys_without_state_do_not_make_the_daemon_grow(self):
        host = self.cluster.add("a", app_command=[sys.executable, ROOT / "tests" / "apps" / "counter.py"], flags=["--workers", "1"])
        self.cluster.start()
        clients = [self.enterContext(socket.create_connection(("127.0.0.1", host.api_port), timeout=WAIT_SECONDS)) for _ in range(20)]
        numbers, statuses = itertools.count(), collections.Counter()

        def send(count):
            for _ in range(count // len(clients)):
                for client in clients:
                    client.sendall(b"GET /v1/route/%0120d/ HTTP/1.1\r\nHost: localhost\r\n\r\n" % next(numbers))
                for client in clients:
                    head = b""
                    while not head.endswith(b"\r\n\r\n"):  # the body is empty
                        piece = client.recv(4096)
                        self.assertTrue(piece, head)
                        head += piece
                    statuses[head.split()[1]] += 1

        send(2000)  # fills the tables that have a limit
        before = resident_bytes(host.daemon.pid)
        send(DISTINCT_KEYS)
        growth = resident_bytes(host.daemon.pid) - before
        print(f"\n{DISTINCT_KEYS:,} distinct keys: the daemon grew by {growth / 1024:,.0f} KiB, from {before / 1024:,.0f} KiB")
        self.assertEqual(list(statuses), [b"200"])
        self.assertEqual(len(host.get("/v1/stats").json()["slow_keys"]), 20)
        self.assertLess(growth, MOST_GROWTH)
