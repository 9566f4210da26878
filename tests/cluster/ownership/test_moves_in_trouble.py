"""Turns while more than the ring changes: all members leave, one is outvoted, an app is unhealthy, or an operator steps in."""
import json
import signal

import pytest

from keyed import WAIT_SECONDS
from ownership.move_case import LONGEST_TURN, MoveTest
from store_case import logged
from support import fetch, metric, route

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]


class AllMembersLeave(MoveTest):
    def start_two(self, *flags):
        """The first of the two stands in first, and the second owns `self.key`."""
        hosts = sorted(self.start(*flags), key=lambda host: host.peer)
        self.key = self.key_of(hosts[1].name)
        return hosts

    def test_one_member_stands_in_and_awaits_the_turns_of_the_others(self):
        stand_in, other = hosts = self.start_two("--drain-app-first", "true")
        first = self.begin(other, "first")
        for host in hosts:
            host.daemon.kill(signal.SIGTERM)
            self.wait_weight(host, None)
        self.close_gate("second")
        second = self.queue(stand_in, "second", at=stand_in)
        self.gates["first"].set()
        self.assert_answer(first, other, 1)
        self.run_of("second")
        third = self.queue(other, "third", at=stand_in)
        self.gates["second"].set()
        self.assert_answer(second, stand_in, 2)
        self.assert_answer(third, stand_in, 3)

    def test_a_call_awaits_a_turn_and_runs_while_all_members_drain(self):
        stand_in, other = self.start_two()
        first = self.begin(other, "first")
        self.begin(stand_in, "caller", key=self.key_of(stand_in.name))
        for host in (other, stand_in):
            self.drain(host)
        called = self.clients.submit(self.call, stand_in, "POST", route(self.key), "called", self.run_of("caller").chain)
        self.wait(lambda: metric(other, "ringside_turn_waiting") == 1, "the call waits beside the turn")
        self.gates["first"].set()
        self.assert_answer(first, other, 1)
        self.assert_answer(called, stand_in, 2)

    def check_handler_keeps_the_api(self, headers):
        _, last = hosts = self.start_two()
        first = self.begin(last, "first", {"X-Look": "1"} | headers)
        for host in hosts:
            host.daemon.kill(signal.SIGTERM)
        self.wait(lambda: self.post(last, "new", key="another").result()["Ringside-Error"] == "no_owner", "new requests are refused")
        self.call(last, "PUT", f"/v1/state/{self.key}", "7")
        self.call(last, "POST", route("another"), "called", self.run_of("first").chain)
        self.gates["first"].set()
        self.assert_answer(first, last, 0)
        self.assertEqual([host.daemon.wait(WAIT_SECONDS) for host in hosts], [0, 0])

    def test_a_long_turn_keeps_the_api_after_new_requests_are_refused(self):
        self.check_handler_keeps_the_api({})

    def test_so_does_a_handler_that_streams_its_response(self):
        self.check_handler_keeps_the_api({"X-Stream": "1"})


class OutvotedMember(MoveTest):
    def test_it_ends_its_event_streams_and_stores_no_turn(self):
        a, b = self.start("--dev")
        self.key = self.key_of("b")
        self.close_gate("events")
        events = self.clients.submit(fetch, b.ingress_port, f"/{self.key}", "GET", {"X-Events": "1"}, None, LONGEST_TURN)
        self.run_of("")
        late = self.begin(b, "late", {"Ringside-Timeout": f"{LONGEST_TURN}s"})
        self.call(b, "PUT", "/v1/faults/*", b'{"drop": true}')
        self.assertEqual(events.result(2 * WAIT_SECONDS).status, 200)
        self.wait(lambda: b.get("/v1/readyz").status == 503, "b is outvoted")
        self.gates["late"].set()
        self.assertEqual(late.result(WAIT_SECONDS).status, 409)
        self.assert_answer(self.post(a, "next"), a, 1)


class BrokenLink(MoveTest):
    def test_a_call_comes_back_to_its_turn_and_the_queue_moves(self):
        a, b, c = hosts = self.start("--dev", names="abc")
        first = self.begin(c, "first", {"X-Look": "1"})
        second = self.queue(c, "second", at=a)
        self.call(a, "PUT", "/v1/faults/b", b'{"drop": true}')
        self.call(b, "PUT", "/v1/faults/a", b'{"drop": true}')
        self.drain(a)
        for count, entry in enumerate(reversed(hosts), 1):
            back = self.clients.submit(self.call, entry, "POST", route(self.key), f"back {count}", self.run_of("first").chain)
            self.assert_answer(back, a, count)
        self.gates["first"].set()
        self.assert_answer(first, a, 0)
        self.assert_answer(second, b, 4)


class UnhealthyApp(MoveTest):
    """The health page of an app fails, and its handlers go on."""
    unhealthy = None

    def app_options(self, address):
        return {}, ["--app-address", address, "--app-health-path", "/health"]

    def answer(self, host, headers, body):
        if "Ringside-Key" not in headers:
            if host == self.unhealthy and "health" in self.gates:
                self.gates["health"].wait()
            return {}, b"", 503 if host == self.unhealthy else 200
        return super().answer(host, headers, body)

    def fail_health(self, host):
        self.unhealthy = host.name
        self.wait_weight(host, None)

    def test_a_call_comes_back_to_the_turn(self):
        a, b = self.start()
        first = self.begin(b, "first", {"X-Look": "1"})
        self.fail_health(a)
        self.assert_answer(self.clients.submit(self.call, b, "POST", route(self.key), "back", self.run_of("first").chain), a, 1)
        self.gates["first"].set()
        self.assert_answer(first, a, 0)

    def test_the_turn_of_a_read_is_awaited(self):
        a, b = self.start()
        for number in range(6):  # the oldest request of each worker stays even at an app that hangs
            self.begin(b, f"older {number}", key=self.key_of("a"))
        self.close_gate("")
        read = self.clients.submit(fetch, b.ingress_port, f"/{self.key}", "GET", None, None, LONGEST_TURN)
        self.run_of("")
        self.fail_health(a)
        second = self.queue(b, "second", at=b)
        self.gates[""].set()
        self.assert_answer(read, a, 1)
        self.assert_answer(second, b, 2)

    def test_the_turn_of_a_read_is_awaited_at_a_silent_app(self):
        self.close_gate("health")
        self.test_the_turn_of_a_read_is_awaited()

    def test_the_turn_of_a_holder_is_awaited(self):
        owner, holder = self.start(pin=True)
        self.drain(owner)
        self.assert_answer(self.post(owner, "begins"), holder, 1)
        self.join(owner)
        self.assert_answer(self.post(owner, "stays"), holder, 2)
        first = self.begin(owner, "first")
        second = self.queue(owner, "second", at=holder)
        self.fail_health(holder)
        self.assert_only_ran("begins at b", "stays at b", "first at b")
        self.gates["first"].set()
        self.assert_answer(first, holder, 3)
        self.assert_answer(second, owner, 4)


class OtherChanges(MoveTest):
    def answer(self, host, headers, body):
        fields, content = super().answer(host, headers, body)
        return {**fields, "X-Made": headers["X-Make"]} if "X-Make" in headers else fields, content

    def test_a_member_in_a_turn_is_evicted_only_by_force(self):
        def drain_and_evict():
            self.drain(a)
            self.assertEqual(b.get("/v1/members/a", method="DELETE").status, 409)
        a, b = self.start()
        self.check_turn_is_awaited(a, b, drain_and_evict)

    def test_a_turn_is_awaited_when_its_app_is_taken_away(self):
        def remove_app():
            self.call(a, "DELETE", "/v1/app")
            self.wait_weight(a, None)
        a, b = self.start()
        self.check_turn_is_awaited(a, b, remove_app)

    def test_a_new_stay_takes_no_key_from_its_turn(self):
        a, _ = hosts = self.start()
        keys = [self.key_of("a") for _ in range(8)]  # so many that b would get some
        for key in keys:
            self.begin(a, key, key=key)
        (self.folder / "ringside.yaml").write_text(json.dumps({"routes": [{"match": "/{key}", "key": "{key}", "pin": True}]}), encoding="ascii")
        for host in hosts:
            self.call(host, "POST", "/v1/reload")
        for key in keys:
            self.post(a, "second", key=key)
        self.wait(lambda: metric(a, "ringside_turn_waiting") == len(keys), "all wait behind their turns")

    def test_a_response_takes_no_key_from_its_turn(self):
        a, b = self.start(learn="{header:X-Made}")
        first = self.begin(a, "first")
        self.assert_answer(self.post(b, "names", {"X-Make": self.key}, self.key_of("b")), b, 1)
        self.assertIn("has a turn running there", str(self.wait(lambda: logged(b, "key_not_learned"), "b logs the cause")))
        second = self.queue(b, "second", at=a)
        self.gates["first"].set()
        self.assert_answer(first, a, 1)
        self.assert_answer(second, a, 2)
