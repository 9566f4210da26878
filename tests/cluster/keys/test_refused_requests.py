"""Refused requests leave nothing behind, and the stored responses of a key have a limit (daemon/decisions/0097)."""
import socket
import threading
import unittest

import pytest

from keyed import WAIT_SECONDS, TwoHosts, state
from placed import add_host, ask, reply
from postgres import programs
from stores import new_server, sql, store_of
from support import ClusterTest, route, wait_until

pytestmark = pytest.mark.keyed
ROUTES = """
dev: true
routes:
  - {match: "/rooms/{room}", key: "{room}", pin: 24h, upgrade: true}
"""
WEBSOCKET = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "a" * 22 + "=="}
FULL = (429, "idempotency_full")


def metric(host, name):
    return next(int(line.split()[-1]) for line in host.get("/metrics").body.decode().splitlines() if line.startswith(name + " "))


class Stays(ClusterTest):
    def add(self, name):
        return add_host(self.cluster, name, ROUTES, self.addCleanup, "--state-store", store_of(self.folder))

    def wait_for(self, name, counts):
        hosts = self.cluster.hosts
        wait_until(lambda: [metric(host, name) for host in hosts] == counts, WAIT_SECONDS, f"{name} is {counts}",
                   [host.daemon for host in hosts])

    def test_only_an_accepted_request_makes_its_key_stay(self):
        host = self.add("a")
        self.cluster.start()
        self.assertEqual(ask(host, "/rooms/game").status, 200)
        self.assertEqual(ask(host, "/rooms/" + "x" * 4000)["Ringside-Error"], "bad_key")
        for status in (307, 401, 404, 500):
            for room in ("game", status):
                self.assertEqual(ask(host, f"/rooms/{room}", reply(status=status)).status, status)
        self.assertEqual(ask(host, "/rooms/socket", WEBSOCKET | reply(status=403)).status, 403)
        self.wait_for("ringside_keys_placed", [1])

        with socket.create_connection(("127.0.0.1", host.ingress_port)) as client:
            client.sendall(b"POST /rooms/left HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\n")
            self.wait_for("ringside_keys_placed", [2])
        self.wait_for("ringside_keys_placed", [1])


class StoredResponses(TwoHosts):
    def setUp(self):
        super().setUp()
        self.runs, self.delivered = 0, threading.Event()

    def answer(self, _, headers, body):
        """The body of a request is the status and the size of its response."""
        self.runs += 1
        if body == b"message":
            self.delivered.set()
            return {}, b""
        status, size = map(int, body.split())
        return {"Ringside-State": "1"} if "X-Change" in headers else {}, b"x" * size, status

    def send(self, host, name, status=200, size=0, key="k", **headers):
        self.reply = host.get(route(key), method="POST", body=b"%d %d" % (status, size), timeout=WAIT_SECONDS,
                              headers={"Idempotency-Key": str(name), **headers})
        return self.reply.status, self.reply["Ringside-Error"] or self.reply["Ringside-Repeat"]

    def fill(self, host, size=0, key="k"):
        """Returns the number of requests that were served."""
        for name in range(2000):
            if (outcome := self.send(host, name, size=size, key=key)) != (200, None):
                self.assertEqual(outcome, FULL)
                return name
        return self.fail("the key has no limit")

    def test_a_refusal_is_stored_only_for_a_key_with_a_row_or_with_a_change(self):
        host = self.start_alone(self.answer)
        self.assertEqual([self.send(host, 1, 404) for _ in range(2)], [(404, None)] * 2)
        self.assertEqual([self.send(host, 1, 307) for _ in range(2)], [(307, None)] * 2)
        self.assertEqual([sql(self.folder, f"SELECT * FROM {table} WHERE key = 'k'") for table in ("ringside_state", "ringside_answers")],
                         ["", ""])
        self.assertEqual([self.send(host, 2, 402, **{"X-Change": "1"}) for _ in range(2)], [(402, None), (402, "replayed")])
        self.assertEqual([self.send(host, 3, 404) for _ in range(2)], [(404, None), (404, "replayed")])

    def test_refusals_do_not_use_up_the_limit_of_a_key(self):
        host = self.start_alone(self.answer, "--state-idempotency-max-per-key", "32KiB")
        self.assertEqual(self.send(host, "first"), (200, None))
        self.assertEqual({self.send(host, f"stranger-{name}", 404, 500) for name in range(100)}, {(404, None)})
        self.assertEqual({self.send(host, f"redirected-{name}", 307, 500) for name in range(100)}, {(307, None)})
        self.assertEqual(self.send(host, "second"), (200, None))
        self.assertLess(int(sql(self.folder, "SELECT count(*) FROM ringside_answers")), 6)

    def test_a_redirect_after_a_post_is_stored_like_any_success(self):
        host = self.start_alone(self.answer, "--state-idempotency-max-per-key", "32KiB")
        self.assertEqual(self.send(host, "first", 200, 8000), (200, None))
        self.assertEqual([self.send(host, "order", 303) for _ in range(2)], [(303, None), (303, "replayed")])

    def test_the_default_limit_is_64_mib(self):
        self.assertAlmostEqual(self.fill(self.start_alone(self.answer), 65_000), 1024, delta=10)

    def test_at_the_limit_only_a_new_idempotency_key_is_refused(self):
        host = self.start_alone(self.answer, "--state-idempotency-max-per-key", "8KiB")
        served = self.fill(host)
        self.assertEqual((self.runs, self.reply["Ringside-Executed"]), (served, "no"))
        self.assertAlmostEqual(int(self.reply["Retry-After"]), 24 * 3600, delta=600)
        self.assertEqual(metric(host, 'ringside_overload_refusals_total{limit="idempotency_max_per_key"}'), 1)
        self.assertEqual({self.send(host, name) for name in range(served)}, {(200, "replayed")})
        self.assertEqual(self.send(host, "new", key="other"), (200, None))
        self.assertEqual(host.get(route("k"), method="POST", body=b"200 0").status, 200)
        refusal = host.get("/v1/send/k/in", method="POST", body=b"message", headers={"Idempotency-Key": "new"})
        self.assertEqual((refusal.status, refusal["Ringside-Error"]), FULL)
        self.assertEqual(host.get("/v1/send/k/in", method="POST", body=b"message").status, 202)
        self.assertTrue(self.delivered.wait(WAIT_SECONDS))

    def test_expired_responses_make_room(self):
        host = self.start_alone(self.answer, "--state-idempotency-max-per-key", "1", "--state-idempotency-ttl", "1s")
        self.fill(host)
        wait_until(lambda: self.send(host, "new") == (200, None), WAIT_SECONDS, "the key has room", [host.daemon])

    def check_limit_lasts(self, store=None):
        """The sizes of up to 32 responses come with the row, and more are listed."""
        hosts = self.start(self.answer, "--state-idempotency-max-per-key", "32KiB", "--state-memory", "1MiB", store=store)
        owner, other = hosts
        few, many, large = self.keys_of(owner, 3)
        self.assertLess(self.fill(other, 5000, few), 32)
        self.assertGreater(self.fill(other, 0, many), 32)
        self.assertEqual(state(owner, large, "PUT", bytes(1 << 20)).status, 204)
        wait_until(lambda: metric(owner, "ringside_state_keys") == 0, WAIT_SECONDS, "all keys are evicted", [owner.daemon])
        self.assertEqual([self.send(other, "new", key=key) for key in (few, many)], [FULL] * 2)
        owner.daemon.stop()
        self.assertEqual([self.send(other, "new", key=key) for key in (few, many)], [FULL] * 2)
        self.assertEqual(self.send(other, 0, key=many), (200, "replayed"))

    def test_the_limit_lasts_after_an_eviction_and_a_move_with_a_file(self):
        self.check_limit_lasts()

    @unittest.skipUnless(programs(), "PostgreSQL is not installed")
    def test_the_limit_lasts_after_an_eviction_and_a_move_with_postgresql(self):
        self.check_limit_lasts(self.enterContext(new_server(fsync=False)).store())
