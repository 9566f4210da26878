"""Routes with `spill`: a request goes to the owner of its key, unless that has clearly more requests in flight than the mean."""
import collections
import concurrent.futures
import hashlib
import http.client
import json
import math
import random
import threading

import pytest

from conversations import wait_idle
from keyed import WAIT_SECONDS, App
from support import ClusterTest, fetch, free_port, metric, run, wait_until

pytestmark = pytest.mark.data_plane
ROUTES = 'routes: [{match: "/**", key: ["{header:X-Key}", "{json:/key}"], spill: true}]'
# A ping may report a request that ends a moment later. That raises the mean at its receiver, but not this bound.
BOUND_OF_ONE = ("--app-max-concurrency", "1", "--forward-queue-wait", "10s")


class Spill(ClusterTest):
    def start(self, *flags, entries=""):
        """Starts the hosts a, b and c with apps, and `entries` without. Returns the owner of the key `hot`, and the other two."""
        self.arrived, self.may_end = [], threading.Event()
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(64))
        self.addCleanup(self.may_end.set)
        config = self.folder / "routes.yaml"
        config.write_text(ROUTES)
        for name in "abc" + entries:
            port, app = free_port(), None if name in entries else App(self, lambda *request, name=name: self.answer(name, *request))
            host = self.cluster.add(name, app_address=app and app.address,
                                    flags=["--config", config, "--listen-ingress", f"127.0.0.1:{port}", *flags])
            host.ingress_port = port
        self.cluster.start()
        self.cluster.wait_agreed()
        owner = self.cluster.hosts[0].owner("hot")
        return sorted(self.cluster.hosts[:3], key=lambda host: host.name != owner)

    def answer(self, name, _, headers, body):
        """X-Hold says what waits for `may_end`: the whole response, or the end of its body."""
        def stream():
            yield b"data: first\n\n"
            self.may_end.wait()
            yield b"data: last\n\n"

        self.arrived.append(name)
        if headers["X-Hold"] == "end":
            return {"Content-Type": "text/event-stream"}, stream()
        if headers["X-Hold"] == "response":
            self.may_end.wait()
        return {}, json.dumps({"app": name, "key": headers["Ringside-Key"], "sha256": hashlib.sha256(body).hexdigest()}).encode()

    def ask(self, entry, key="hot", hold="", method="POST"):
        """Returns the name of the app that has answered."""
        answer = fetch(entry.ingress_port, "/", method, {"X-Key": key, "X-Hold": hold}, timeout=3 * WAIT_SECONDS)
        self.assertEqual(answer.status, 200, answer.body)
        self.assertEqual((answer.json()["app"], answer.json()["key"]), (answer["Ringside-Served-By"], key))
        return answer["Ringside-Served-By"]

    def hold(self, entry, method="POST"):
        """Sends a request, and returns its future when an app has it."""
        before = len(self.arrived)
        future = self.pool.submit(self.ask, entry, hold="response", method=method)
        wait_until(lambda: len(self.arrived) > before or (future.done() and future.result()), WAIT_SECONDS, "an app has the request")
        return future

    def release(self, futures):
        self.may_end.set()
        return [future.result() for future in futures]

    def open_stream(self, entry):
        connection = http.client.HTTPConnection("127.0.0.1", entry.ingress_port, timeout=WAIT_SECONDS)
        self.addCleanup(connection.close)
        connection.request("POST", "/", headers={"X-Key": "hot", "X-Hold": "end"})
        stream = connection.getresponse()
        self.assertEqual((stream.status, stream.readline(), stream.readline()), (200, b"data: first\n", b"\n"))
        return connection, stream

    def assert_owner_serves(self, owner, key="hot"):
        """The first request through each entry, once the cluster is idle."""
        for entry in self.cluster.hosts:
            wait_idle([host.api_port for host in self.cluster.hosts])
            self.assertEqual(self.ask(entry, key), owner, f"{key} through {entry.name}")

    def test_an_idle_cluster_uses_the_owner(self):
        self.start(entries="e")
        for key in map(str, range(12)):
            self.assert_owner_serves(self.cluster.hosts[0].owner(key), key)
        self.assertEqual([metric(host, "ringside_offers_refused_total") for host in self.cluster.hosts], [0] * 4)

    def test_a_popular_key_uses_all_hosts_and_returns_to_its_owner(self):
        owner, entry, _ = self.start()
        served = self.release([self.hold(entry) for _ in range(24)])
        counts = collections.Counter(served)
        self.assertEqual((served[0], set(counts)), (owner.name, set("abc")))
        self.assertLessEqual(max(counts.values()), math.ceil(1.25 * 24 / 3), served)
        self.assert_owner_serves(owner.name)

    def test_a_burst_through_all_entries_uses_all_hosts_and_each_request_runs_once(self):
        self.start()
        futures = [self.pool.submit(self.ask, entry, hold="response") for entry in self.cluster.hosts * 16]
        wait_until(lambda: len(self.arrived) >= 48 or any(each.done() for each in futures), WAIT_SECONDS, "the apps have all requests")
        served = self.release(futures)
        self.assertEqual((set(served), sorted(served)), (set("abc"), sorted(self.arrived)))

    def test_no_request_is_refused_while_an_app_is_below_its_max_concurrency(self):
        """Without that limit, the owner would take a fifth request, and refuse it after forward.queue_wait."""
        self.start("--app-max-concurrency", "4")
        served = self.release([self.hold(entry) for entry in self.cluster.hosts * 4])
        self.assertEqual(collections.Counter(served), {"a": 4, "b": 4, "c": 4})

    def test_a_streamed_answer_counts_until_its_end(self):
        owner, entry, other = self.start(*BOUND_OF_ONE)
        _, stream = self.open_stream(entry)
        self.assertEqual(stream.headers["Ringside-Served-By"], owner.name)
        for through in (owner, entry, other):
            self.assertNotEqual(self.ask(through), owner.name, through.name)
        self.may_end.set()
        self.assertEqual(stream.read(), b"data: last\n\n")
        self.assert_owner_serves(owner.name)

    def test_a_streamed_answer_counts_no_longer_when_its_client_has_left(self):
        owner, entry, _ = self.start(*BOUND_OF_ONE)
        connection, stream = self.open_stream(entry)
        self.assertNotEqual(self.ask(entry), owner.name)
        stream.close()
        connection.close()
        self.assert_owner_serves(owner.name)

    def test_a_large_body_arrives_byte_for_byte_after_a_refusal(self):
        """The key is at the end of the body, at its start, or in a header."""
        owner, *_ = self.start(*BOUND_OF_ONE, entries="efg")
        held, text = self.hold(owner), random.Random(1).randbytes(450_000).hex()
        bodies = [json.dumps(fields).encode() for fields in ({"text": text, "key": "hot"}, {"key": "hot", "text": text}, {"text": text})]
        for entry, body, headers in zip(self.cluster.hosts[3:], bodies, ({}, {}, {"X-Key": "hot"})):
            with self.subTest(entry=entry.name):
                before = len(self.arrived)
                answer = fetch(entry.ingress_port, "/", "POST", headers, body, WAIT_SECONDS)
                self.assertEqual((answer.status, answer.json().get("sha256")), (200, hashlib.sha256(body).hexdigest()), answer.body)
                self.assertEqual(self.arrived[before:], [answer["Ringside-Served-By"]])
                self.assertNotEqual(answer["Ringside-Served-By"], owner.name)
                self.assertGreater(metric(entry, "ringside_offers_refused_total"), 0)
        self.assertEqual(self.release([held]), [owner.name])

    def test_a_drained_member_finishes_its_requests_and_gets_no_others(self):
        owner, *others = self.start()
        held = [self.hold(others[0]) for _ in range(9)]
        first = list(self.arrived)
        drained = next(host for host in others if host.name in first)
        self.assertEqual(drained.get("/v1/drain", method="POST", body='{"timeout":"5m"}').status, 202)
        held += [self.hold(entry) for entry in self.cluster.hosts]
        for host in self.cluster.hosts:
            host.version_of_ring(2)
        held += [self.hold(entry) for entry in self.cluster.hosts * 3]
        served = self.release(held)
        self.assertEqual(served[:9], first)
        self.assertNotIn(drained.name, served[12:])
        self.assertEqual(self.arrived, served)
        wait_until(lambda: drained.get("/v1/drain").json()["state"] == "drained", WAIT_SECONDS, "the member is drained")
        self.assert_owner_serves(owner.name)

    def test_a_killed_owner_loses_no_request_that_may_be_repeated(self):
        self.kill_one(is_owner=True)

    def test_a_killed_member_that_took_a_spilled_request_loses_none_either(self):
        self.kill_one(is_owner=False)

    def kill_one(self, is_owner):
        self.start(entries="e")
        entry = self.cluster.hosts[3]
        held = [self.hold(entry, "GET") for _ in range(4)]
        victim = next(host for host in self.cluster.hosts if host.name == self.arrived[0 if is_owner else 1])
        victim.kill()
        later = [self.pool.submit(self.ask, entry, method="GET") for _ in range(6)]
        self.assertNotIn(victim.name, self.release(held + later))


class Configuration(ClusterTest):
    def validate(self, text):
        config = self.folder / "ringside.yaml"
        config.write_text(text)
        code, out, errors = run("validate", "-c", config, "--listen-ingress", "127.0.0.1:8080")
        return code, (out + errors).replace(str(config), "")

    def test_spill_is_refused_with_everything_that_needs_a_single_owner(self):
        key = 'key: "{header:X-Key}"'
        for fields, options in [(key, f"state: {{store: 'file:{self.folder}/state.db'}}"), (key, "app: {key_concurrency: 1}"),
                                (f"{key}, pin: true", ""), (f'{key}, learn: "{{header:Location}}"', ""), ("session: {cookie: id}", ""),
                                ('node: "{header:X-Node}"', ""), (f"{key}, turn: exclusive", "app: {key_concurrency: 1}")]:
            with self.subTest(fields=fields, options=options):
                code, text = self.validate(f'routes: [{{match: "/x", {fields}, spill: false}}]\n{options}')
                self.assertEqual(code, 0, text)
                code, text = self.validate(f'routes: [{{match: "/x", {fields}, spill: true}}]\n{options}')
                self.assertNotEqual(code, 0)
                self.assertIn("spill", text)
