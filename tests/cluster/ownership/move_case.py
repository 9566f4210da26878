"""The base of tests in which keys move. The apps keep a handler running until the test opens its gate."""
import concurrent.futures
import itertools
import json
import threading
import time
from dataclasses import dataclass

from keyed import WAIT_SECONDS, App, state
from stores import store_of
from support import ClusterTest, fetch, free_port, metric, wait_until

QUIET = 0.8  # seconds in which a handler must not begin
LONGEST_TURN = 120  # seconds


@dataclass
class Run:
    """One call of a handler. Its name is the body of the request, or `alarm`."""
    name: str
    host: str
    key: str
    chain: dict  # the header that makes a call part of this turn
    began: float
    ended: float = None


class MoveTest(ClusterTest):
    """Each handler adds one to the value, and answers with the sum. With X-Look it changes nothing. With X-Stream its gate is
    behind the head of the response. With X-Seconds it takes that long. With X-Events it begins an event stream instead."""
    has_store = True

    def setUp(self):
        self.clients = self.enterContext(concurrent.futures.ThreadPoolExecutor(16))  # the daemons end first, and so all requests
        super().setUp()
        self.runs, self.gates = [], {}

    def answer(self, host, headers, body):
        run = Run("alarm" if "Ringside-Alarm" in headers else body.decode(), host, headers["Ringside-Key"],
                  {"Ringside-Call-Chain": headers["Ringside-Call-Chain"]}, time.monotonic())
        self.runs.append(run)
        changes = self.has_store and "X-Look" not in headers
        count = int(headers.get("Ringside-State", 0)) + changes

        def work():
            time.sleep(float(headers.get("X-Seconds", 0)))
            if run.name in self.gates:
                self.gates[run.name].wait()
            run.ended = time.monotonic()
            yield str(count).encode()

        def events():
            yield b"data: first\n\n"
            self.gates["events"].wait()

        if "X-Events" in headers and next(work()):
            return {"Content-Type": "text/event-stream"}, events()
        return {"Ringside-State": count} if changes else {}, work() if "X-Stream" in headers else next(work())

    def app_options(self, address):
        """The options and flags of a host with this app."""
        return {"app_address": address}, []

    def start(self, *flags, names="ab", **of_route):
        """`self.key` then has the hosts as its owners in the order of `names`."""
        file = self.folder / "ringside.yaml"
        file.write_text(json.dumps({"routes": [{"match": "/{key}", "key": "{key}", **of_route}]}), encoding="ascii")
        store = ["--state-store", store_of(self.folder)] if self.has_store else []
        for name in names:
            app, port = App(self, lambda _, headers, body, name=name: self.answer(name, headers, body)), free_port()
            options, app_flags = self.app_options(app.address)
            host = self.cluster.add(name, **options, flags=[
                "-c", file, "--listen-ingress", f"127.0.0.1:{port}", "--workers", "2", "--drain-notice", "100ms", *store, *app_flags, *flags])
            host.ingress_port = port
        self.cluster.start()
        for host in self.cluster.hosts:
            self.wait_weight(host, 1)
        self.unused = map(str, itertools.count())
        self.key = self.key_of(names)
        return self.cluster.hosts

    def key_of(self, names):
        """A new key with these owners in this order."""
        def owners(key):
            return [each["name"] for each in self.cluster.hosts[0].get(f"/v1/lookup/{key}?n={len(names)}").json()["owners"]]
        return next(key for key in self.unused if owners(key) == list(names))

    def wait(self, condition, what):
        return wait_until(condition, WAIT_SECONDS, what)

    def wait_weight(self, host, weight):
        """Until all rings have the host with this weight. None: they lack it."""
        def weights():
            return {{each["name"]: each["weight"] for each in other.ring()["members"]}.get(host.name) for other in self.cluster.hosts}
        self.wait(lambda: weights() == {weight}, f"{host.name} has the weight {weight} in all rings")

    def drain(self, host):
        self.assertEqual(host.get("/v1/drain", method="POST").status, 202)
        self.wait_weight(host, None)

    def join(self, host):
        self.assertEqual(host.get("/v1/drain", method="DELETE").status, 204)
        self.wait_weight(host, 1)

    def weigh(self, host, weight):
        host.get("/v1/self", method="PATCH", headers={"Content-Type": "application/json"}, body=json.dumps({"weight": weight}))
        self.wait_weight(host, weight)

    def post(self, entry, name, headers=None, key=None):
        """Returns the future of the answer."""
        return self.clients.submit(fetch, entry.ingress_port, f"/{key or self.key}", "POST", headers, name, LONGEST_TURN)

    def call(self, entry, method, path, body=None, headers=None):
        """A call of the API that must succeed."""
        answer = entry.get(path, method=method, body=body, headers=headers, timeout=WAIT_SECONDS)
        self.assertLess(answer.status, 300, f"{method} {path} at {entry.name}: {answer.body}")
        return answer

    def close_gate(self, name):
        self.gates[name] = threading.Event()
        self.addCleanup(self.gates[name].set)

    def run_of(self, name):
        return self.wait(lambda: next((run for run in self.runs if run.name == name), None), f"the handler of {name} begins")

    def begin(self, entry, name, headers=None, key=None):
        """Like post, but returns when the handler waits at its gate."""
        self.close_gate(name)
        request = self.post(entry, name, headers, key)
        self.run_of(name)
        return request

    def queue(self, entry, name, at, headers=None):
        """Like post, but returns when the request has waited for a while at the host `at`."""
        ran, waiting = self.ran(), metric(at, "ringside_turn_waiting") + 1
        request = self.post(entry, name, headers)
        self.wait(lambda: request.done() or metric(at, "ringside_turn_waiting") == waiting, f"{name} waits at {at.name}")
        self.assert_only_ran(*ran)
        self.assertIsNone(request.result() if request.done() else None)
        return request

    def ran(self):
        return [f"{run.name} at {run.host}" for run in self.runs if run.key == self.key]

    def assert_only_ran(self, *runs):
        time.sleep(QUIET)
        self.assertEqual(self.ran(), list(runs))

    def assert_answer(self, request, host, count):
        answer = request.result(WAIT_SECONDS)
        self.assertEqual((answer.status, answer.body.decode(), answer["Ringside-Served-By"]), (200, str(count * self.has_store), host.name))

    def assert_value(self, count):
        self.assertEqual({state(host, self.key).body for host in self.cluster.hosts}, {str(count).encode()})

    def check_turn_is_awaited(self, former, following, move, headers=None, entry=None):
        first = self.begin(entry or following, "first", headers)
        move()
        second = self.queue(former, "second", at=following)
        self.gates["first"].set()
        self.assert_answer(first, former, 1)
        self.assert_answer(second, following, 2)
        self.assertEqual(self.ran(), [f"first at {former.name}", f"second at {following.name}"])
