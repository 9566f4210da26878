"""The deactivations of actors that move."""
import concurrent.futures
import itertools
import threading

import pytest

from keyed import WAIT_SECONDS
from support import fetch, metric
from dapr.test_faults import App, Sidecar, upsert

pytestmark = [pytest.mark.keyed, pytest.mark.dapr]


class Deactivations(Sidecar):
    def setUp(self):
        self.clients = self.enterContext(concurrent.futures.ThreadPoolExecutor(16))  # the daemons end first, and so all calls
        super().setUp()

    def start_two(self, *flags, **options):
        """`self.actors` then yields new actors of the first host."""
        self.next_app = App(self)
        self.add("b", self.next_app, "--drain-notice", "100ms", **options)
        self.start("--drain-notice", "100ms", "--drain-timeout", "2m", *flags, **options)
        self.wait(lambda: len(self.host.ring()["members"]) == 2, "b is in the ring")
        name = next(name for name in map("probe{}".format, itertools.count()) if self.host.owner(f"dapr/T/{name}") == "b")
        self.wait(lambda: self.ask("PUT", f"{name}/method/m") and self.next_app.got(name), "the type of b is known")
        self.actors = (name for name in map(str, itertools.count()) if self.host.owner(f"dapr/T/{name}") == "a")

    def activate(self, count):
        names = list(itertools.islice(self.actors, count))
        for name in names:
            self.call(name)
        self.app.requests.clear()
        return names

    def gate(self, part, app=None):
        """Requests with this text in their verb and path each wait for one release() of the result."""
        app = app or self.app
        gate, before = threading.Semaphore(0), app.answer
        self.addCleanup(gate.release, 100)

        def answer(request):
            if part in f"{request.verb} {request.path}":
                gate.acquire()
            return before(request)

        app.answer = answer
        return gate

    def begin_long_call(self, actor):
        call = self.clients.submit(self.call, actor, "long")
        self.wait(lambda: self.app.got(f"/{actor}/method/long"), "the call runs")
        return call

    def drain(self):
        self.host.get("/v1/drain", method="POST")
        self.wait(lambda: self.host.get("/v1/drain").json()["state"] == "finishing", "the actors have moved")

    def test_one_that_waits_for_its_caller_is_given_up_before_the_call_times_out(self):
        self.start_two(timeout=12)
        child, = self.activate(1)
        self.gate("DELETE")
        self.drain()
        self.wait(lambda: self.app.got("DELETE"), "the deactivation runs")
        self.assertEqual(self.ask("POST", f"{child}/state", [upsert("k", 1)]).status, 204)
        self.gate("long", self.next_app)
        self.clients.submit(self.ask, "PUT", "parent/method/long")
        self.call(child)
        self.assertTrue(self.next_app.got(f"/{child}/"))
        self.assertGreaterEqual(self.ask("POST", f"{child}/state", [upsert("k", 2)]).status, 400)
        self.assertEqual(self.ask("GET", f"{child}/state/k").body, b"1")

    def test_it_is_given_up_too_if_its_own_call_times_out_and_is_repeated(self):
        self.start_two(timeout=12)
        child, = self.activate(1)
        self.gate("DELETE")
        self.gate("long", self.next_app)
        self.drain()
        call = self.clients.submit(self.call, child)
        while not call.done():
            self.assertRaises(TimeoutError, fetch, self.host.dapr_port, "/v1.0/actors/T/parent/method/long", "PUT", timeout=1.5)
        call.result()

    def test_one_that_is_only_slow_keeps_its_actor(self):
        self.assert_slow_one_saves(timeout=14, seconds=8, beside_long_call=False)

    def test_it_has_half_of_the_timeout_beside_a_long_call_of_its_app(self):
        self.assert_slow_one_saves(timeout=24, seconds=8, beside_long_call=True)

    def assert_slow_one_saves(self, timeout, seconds, beside_long_call):
        self.start_two(timeout=timeout)
        child, = self.activate(1)
        gate = self.gate("DELETE")
        self.drain()
        self.wait(lambda: self.app.got("DELETE"), "the deactivation runs")
        if beside_long_call:
            self.gate("long", self.next_app)
            self.clients.submit(self.ask, "PUT", "other/method/long")
        call = self.clients.submit(self.call, child)
        self.assertRaises(TimeoutError, call.result, seconds)
        self.assertEqual(self.ask("POST", f"{child}/state", [upsert("k", 1)]).status, 204)
        gate.release()
        call.result(WAIT_SECONDS)

    def test_they_pass_an_app_whose_slots_are_taken_one_at_a_time(self):
        self.start_two("--app-max-concurrency", "1", "--app-queue", "1")
        parent, *children = self.activate(4)
        self.gate("long")
        gate = self.gate("DELETE")
        self.begin_long_call(parent)
        self.drain()
        calls = [self.clients.submit(self.call, child) for child in children]
        for count in (1, 2, 3):
            self.wait(lambda: (len(self.app.got("DELETE")), metric(self.host, "ringside_app_queue")) == (count, 3 - count),
                      "one more runs, and the others wait")
            gate.release()
        for call in calls:
            call.result(WAIT_SECONDS)

    def test_they_use_half_of_the_slots_until_a_draining_host_has_no_other_work(self):
        self.start_two("--app-max-concurrency", "4")
        *_, busy = self.activate(9)
        gate, deactivations = self.gate("long"), self.gate("DELETE")
        call = self.begin_long_call(busy)
        self.drain()
        self.assertLessEqual(len(self.app.got("DELETE")), 2)
        gate.release()
        call.result(WAIT_SECONDS)
        deactivations.release()
        self.wait(lambda: len(self.app.got("DELETE")) == 5, "four run at once")
