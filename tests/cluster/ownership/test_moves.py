"""A key moves only between its turns."""
import concurrent.futures
import itertools
import json
import signal
import time

import pytest

from keyed import WAIT_SECONDS
from ownership.move_case import LONGEST_TURN, QUIET, MoveTest
from store_case import logged
from support import fetch, metric, route
from keys.test_slow_keys import activity, cli, steps_of

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]


class Arrivals(MoveTest):
    def test_the_only_seed_is_found_after_its_restart_and_awaits_a_turn(self):
        a, b, _ = self.start(names="abc")
        a.daemon.kill(signal.SIGTERM)
        self.assertEqual(a.daemon.wait(WAIT_SECONDS), 0)
        first = self.begin(b, "first")
        a.seeds = []
        a.start_daemon()
        self.cluster.wait_ready(a, WAIT_SECONDS)
        second = self.queue(a, "second", at=a)
        self.gates["first"].set()
        self.assert_answer(first, b, 1)
        self.assert_answer(second, a, 2)
        self.assertFalse(logged(a, "outvoted"))

    def test_a_member_that_returns_from_a_pause_awaits_the_turn_of_the_one_that_took_its_key(self):
        a, b, _ = self.start("--gossip-suspect-timeout", "2s", names="abc")
        a.daemon.kill(signal.SIGSTOP)
        self.wait(lambda: b.owner(self.key) == "b", "b has taken the key")
        first = self.begin(b, "first")
        a.daemon.kill(signal.SIGCONT)
        self.wait_weight(a, 1)
        second = self.queue(b, "second", at=a)
        self.gates["first"].set()
        self.assert_answer(first, b, 1)
        self.assert_answer(second, a, 2)

    def test_a_member_that_wakes_does_not_start_a_message_that_runs_at_another(self):
        a, b, _ = self.start("--gossip-suspect-timeout", "2s", names="abc")
        self.close_gate("job")
        self.call(a, "POST", f"/v1/send/{self.key}/job", "job", {"Ringside-Delay": "1900ms"})
        a.daemon.kill(signal.SIGSTOP)
        self.run_of("job")
        a.daemon.kill(signal.SIGCONT)
        self.wait_weight(a, 1)
        following = self.queue(b, "next", at=a)
        self.gates["job"].set()
        self.assert_answer(following, a, 2)
        self.assertEqual(self.ran(), ["job at b", "next at a"])

    def test_a_member_that_starts_awaits_a_turn_at_an_app_that_was_taken_away(self):
        a, b = self.start()
        b.daemon.kill(signal.SIGTERM)
        self.assertEqual(b.daemon.wait(WAIT_SECONDS), 0)
        self.check_turn_is_awaited(a, b, lambda: (self.call(a, "DELETE", "/v1/app"), self.cluster.start([b])), entry=a)
        self.wait(lambda: any(member.get("app") == "none" for member in b.members()), "a is known to have no app")

    def test_a_large_upload_that_began_slowly_follows_its_key_through_several_moves(self):
        def upload():
            yield b"x" * 50_000
            time.sleep(1.5)  # the owner asks for the body after a second
            yield b"x" * 50_000
        a, b, c = self.start(names="abc")
        first = self.begin(c, "first")
        second = self.queue(c, upload(), at=a, headers={"Content-Length": "100000"})
        for host in (a, b):
            self.drain(host)
            self.assert_only_ran("first at a")
        self.assertEqual(metric(a, 'ringside_requests_total{path="forwarded"}'), 0)
        self.gates["first"].set()
        self.assert_answer(first, a, 1)
        self.assert_answer(second, c, 2)

    def test_a_queue_that_moves_at_once_is_not_refused_as_overload(self):
        a, _ = self.start("--forward-in-flight-per-owner", "1")
        first = self.begin(a, "first")
        queued = [self.queue(a, str(number), at=a) for number in range(3)]
        self.drain(a)
        self.assert_only_ran("first at a")
        self.gates["first"].set()
        self.assertEqual([each.result(WAIT_SECONDS).status for each in (first, *queued)], [200] * 4)


class OneAppAtATime(MoveTest):
    def test_a_turn_is_awaited_after_a_drain(self):
        a, b = self.start()
        self.check_turn_is_awaited(a, b, lambda: self.drain(a))

    def test_a_turn_is_awaited_by_a_member_that_has_just_started(self):
        a, b = self.start()
        a.daemon.kill(signal.SIGTERM)
        self.assertEqual(a.daemon.wait(WAIT_SECONDS), 0)
        first = self.begin(b, "first")
        self.cluster.start([a])
        self.wait_weight(a, 1)
        second = self.queue(b, "second", at=a)
        self.gates["first"].set()
        self.assert_answer(first, b, 1)
        self.assert_answer(second, a, 2)

    def test_a_turn_is_awaited_after_a_new_weight(self):
        a, b = self.start()
        keys = [self.key_of("a") for _ in range(10)]
        self.weigh(b, 16)
        self.key = next(key for key in keys if a.owner(key) == "b")
        self.weigh(b, 1)
        self.check_turn_is_awaited(a, b, lambda: self.weigh(b, 16))

    def test_a_turn_is_awaited_while_its_draining_host_pauses_for_less_than_a_suspicion(self):
        def drain_and_pause():
            self.drain(a)
            a.daemon.kill(signal.SIGSTOP)
            time.sleep(5)
            a.daemon.kill(signal.SIGCONT)
        a, b = self.start("--gossip-suspect-timeout", "10s")
        self.check_turn_is_awaited(a, b, drain_and_pause)

    def test_a_member_that_lives_and_never_reports_is_logged_as_overdue(self):
        a, b = self.start("--gossip-suspect-timeout", "2m", "--forward-timeout", "3s")
        a.daemon.kill(signal.SIGSTOP)
        self.call(b, "PATCH", "/v1/self", json.dumps({"weight": 2}), {"Content-Type": "application/json"})
        line, = self.wait(lambda: logged(b, "handover_overdue"), "b ends its wait")
        self.assertRegex(str(line), r"member\W+a\b")
        a.daemon.kill(signal.SIGCONT)

    def test_a_turn_is_awaited_at_a_host_that_evicts_itself(self):
        a, b = self.start("--drain-status", "faulty")
        first = self.begin(b, "first")
        a.daemon.kill(signal.SIGTERM)
        self.wait_weight(a, None)
        second = self.queue(b, "second", at=b)
        self.gates["first"].set()
        self.assert_answer(first, a, 1)
        self.assert_answer(second, b, 2)
        self.wait(lambda: any(member["status"] == "faulty" for member in b.members()), "a has evicted itself")

    def test_a_large_request_that_has_waited_at_a_leaving_host_does_not_pass_through_it(self):
        a, b, c = self.start(names="abc")
        first = self.begin(c, "first")
        self.drain(a)
        second = self.queue(c, "x" * 200_000, at=b)
        b.daemon.kill(signal.SIGTERM)
        self.assertEqual(b.daemon.wait(WAIT_SECONDS), 0)
        self.gates["first"].set()
        self.assert_answer(first, a, 1)
        self.assert_answer(second, c, 2)

    def test_an_event_stream_ends_if_its_key_has_moved_before_its_head(self):
        a, b = self.start(turn="body")
        self.drain(a)
        self.close_gate("")
        self.close_gate("events")
        self.clients.submit(fetch, b.ingress_port, f"/{self.key}", "GET", {"X-Events": "1"}, None, LONGEST_TURN)
        self.run_of("")
        self.join(a)
        second = self.queue(b, "second", at=a)
        self.gates[""].set()
        self.assert_answer(second, a, 1)

    def test_a_turn_is_awaited_after_two_moves(self):
        a, b, c = self.start(names="abc")
        self.check_turn_is_awaited(a, c, lambda: [self.drain(host) for host in (a, b)])

    def test_with_turn_body_the_end_of_the_response_is_awaited(self):
        a, b = self.start(turn="body")
        self.drain(a)
        self.check_turn_is_awaited(b, a, lambda: self.join(a), {"X-Stream": "1"})

    def test_a_key_moves_and_returns_within_one_turn(self):
        a, b = self.start()
        first = self.begin(b, "first")
        self.drain(a)
        second = self.queue(b, "second", at=b)
        self.join(a)
        self.assert_only_ran("first at a")
        self.gates["first"].set()
        self.assert_answer(first, a, 1)
        self.assert_answer(second, a, 2)
        self.drain(a)
        self.assert_answer(self.post(a, "third"), b, 3)

    def test_a_request_with_an_idempotency_key_survives_two_moves(self):
        a, b, c, entry = self.start(names="abcd")
        self.drain(a)
        self.drain(b)
        look = self.begin(entry, "look", {"X-Look": "1"})
        self.close_gate("pay")
        pay = self.queue(entry, "pay", at=c, headers={"Idempotency-Key": "payment"})
        self.join(b)
        self.gates["look"].set()
        self.assert_answer(look, c, 0)
        self.run_of("pay")
        self.join(a)
        other = self.queue(entry, "other", at=a)
        self.gates["pay"].set()
        self.assert_answer(pay, b, 1)
        self.assert_answer(other, a, 2)
        self.assertEqual(self.ran(), ["look at c", "pay at b", "other at a"])

    def check_stop_does_not_repeat(self, name):
        a, b = self.cluster.hosts
        self.run_of(name)
        a.daemon.kill(signal.SIGTERM)
        b.version_of_ring(1)
        time.sleep(2)  # b looks for due messages once a second
        self.assert_only_ran(f"{name} at a")
        self.gates[name].set()
        self.assertEqual(a.daemon.wait(WAIT_SECONDS), 0)
        self.assert_answer(self.post(b, "next"), b, 2)
        self.assert_only_ran(f"{name} at a", "next at b")

    def test_a_running_message_is_not_started_again_by_a_deploy(self):
        _, b = self.start()
        self.close_gate("invoice")
        self.call(b, "POST", f"/v1/send/{self.key}/", "invoice")
        self.check_stop_does_not_repeat("invoice")
        self.assertEqual(b.get("/v1/messages").json()["messages"], [])

    def test_a_running_alarm_is_not_started_again_by_a_deploy(self):
        _, b = self.start()
        self.close_gate("alarm")
        self.call(b, "PUT", f"/v1/state/{self.key}", "0", {"Ringside-Alarm": "0s"})
        self.check_stop_does_not_repeat("alarm")

    def test_the_wait_ends_with_the_deadline_of_the_turn(self):
        seconds = 4
        a, b = self.start("--forward-timeout", f"{seconds}s")
        sent = time.monotonic()
        first = self.begin(b, "first")
        self.drain(a)
        self.call(b, "POST", f"/v1/send/{self.key}/", "message")
        self.assertGreater(self.run_of("message").began - sent, seconds - 0.1)
        self.assertEqual(first.result(WAIT_SECONDS).status, 504)
        self.gates["first"].set()
        self.assert_answer(self.post(b, "next"), b, 2)


class WithoutStore(MoveTest):
    has_store = False

    def test_a_turn_of_key_concurrency_is_awaited(self):
        a, b = self.start("--app-key-concurrency", "1")
        self.check_turn_is_awaited(a, b, lambda: self.drain(a))

    def test_the_turn_of_a_route_is_awaited(self):
        a, b = self.start("--app-key-concurrency", "1", turn="exclusive")
        self.drain(a)
        self.check_turn_is_awaited(b, a, lambda: self.join(a))

    def test_with_turn_body_the_end_of_the_response_is_awaited(self):
        a, b = self.start("--app-key-concurrency", "1", turn="body")
        self.check_turn_is_awaited(a, b, lambda: self.drain(a), {"X-Stream": "1"})


class DuringTheWait(MoveTest):
    def test_other_keys_are_served_and_each_is_released_with_its_own_turn(self):
        a, b = self.start()
        idle, shorter, unmoved = self.key_of("a"), self.key_of("a"), self.key_of("b")
        self.assert_answer(self.post(b, "idle", key=idle), a, 1)
        self.begin(b, "first")
        self.begin(b, "shorter", key=shorter)
        self.drain(a)
        self.queue(b, "second", at=b)
        self.gates["shorter"].set()
        for key, count in ((idle, 2), (shorter, 2), (unmoved, 1)):
            self.assert_answer(self.post(b, "other", key=key), b, count)
        self.assert_only_ran("first at a")

    def test_the_queue_keeps_its_order(self):
        a, b, c = self.start(names="abc")
        self.begin(c, "first")
        queued = []
        for entry in (c, b, c, a):
            queued.append(self.queue(entry, f"through {entry.name}", at=a))
            # Ringside-Age lacks the time on a link, so it can order only requests that are further apart than that.
            self.wait(lambda: min(each["age_ms"] for each in a.get(f"/v1/keys/{self.key}").json()["requests"]) > 500, "it has an age")
        self.drain(a)
        self.wait(lambda: metric(b, "ringside_turn_waiting") == len(queued), "the requests have moved")
        # That gauge also counts those that wait for the former owner's report, and are not yet in the key's queue.
        self.wait(lambda: metric(b, "ringside_owner_waiting") == 0, "they are in the queue")
        self.gates["first"].set()
        for count, request in enumerate(queued, start=2):
            self.assert_answer(request, b, count)

    def check_event_stream_follows_turn(self, **of_route):
        a, b, c = self.start("--drain-timeout", "14s", names="abc", **of_route)
        self.close_gate("events")
        first = self.begin(c, "first")
        self.drain(a)
        self.queue(c, "second", at=a if of_route else b)
        self.wait(lambda: metric(a, "ringside_keys_pinned") == 0, "the key does not stay")
        events = self.clients.submit(fetch, c.ingress_port, f"/{self.key}", "GET",
                                     {"X-Events": "1", "Accept": "text/event-stream"}, None, LONGEST_TURN)
        self.assertEqual(self.run_of("").host, "a")
        self.assert_only_ran("first at a", " at a")
        self.assertFalse(events.done())
        self.gates["first"].set()
        self.assert_answer(first, a, 1)
        self.assertEqual(events.result(WAIT_SECONDS).body, b"data: first\n\n")
        self.assertEqual(metric(a, "ringside_drain_cut_total"), 0)

    def test_an_event_stream_is_served_beside_the_turn_and_ends_with_the_release(self):
        self.check_event_stream_follows_turn()

    def test_so_is_that_of_a_key_whose_stay_has_ended(self):
        self.check_event_stream_follows_turn(pin=True)

    def test_a_call_from_the_turn_through_another_key_returns_to_the_former_owner(self):
        a, b = self.start()
        other = self.key_of("b")
        first = self.begin(b, "first", {"X-Look": "1"})
        self.drain(a)
        second = self.queue(b, "second", at=b)
        self.close_gate("there")
        there = self.clients.submit(self.call, a, "POST", route(other), "there", self.run_of("first").chain)
        self.assert_answer(self.clients.submit(self.call, b, "POST", route(self.key), "back", self.run_of("there").chain), a, 1)
        self.gates["there"].set()
        self.assert_answer(there, b, 1)
        self.assert_only_ran("first at a", "back at a")
        self.gates["first"].set()
        self.assert_answer(first, a, 0)
        self.assert_answer(second, b, 2)

    def test_the_value_is_read_and_written_through_every_member(self):
        a, b, _ = hosts = self.start(names="abc")
        first = self.begin(b, "first", {"X-Look": "1"})
        self.drain(a)
        second = self.queue(b, "second", at=b)
        for value, host in enumerate(hosts, start=10):
            self.call(host, "PUT", f"/v1/state/{self.key}", str(value))
            self.assert_value(value)
        self.gates["first"].set()
        self.assert_answer(first, a, 0)
        self.assert_answer(second, b, 13)

    def test_a_message_is_accepted_and_runs_after_the_turn(self):
        a, b = self.start()
        first = self.begin(b, "first")
        self.drain(a)
        self.call(b, "POST", f"/v1/send/{self.key}/", "message")
        self.assert_only_ran("first at a")
        self.gates["first"].set()
        self.assert_answer(first, a, 1)
        self.assertEqual(self.run_of("message").host, "b")
        self.assert_answer(self.post(b, "next"), b, 3)

    def test_a_repeating_message_to_another_key_does_not_fail_the_only_writer(self):
        a, b = self.start()
        order = self.begin(b, "order")
        self.call(a, "POST", f"/v1/send/{self.key_of('b')}/", "tick", self.run_of("order").chain | {"Ringside-Every": "1s"})
        self.gates["order"].set()
        self.assert_answer(order, a, 1)
        first = self.begin(b, "first")
        self.drain(a)
        time.sleep(2)  # the message becomes due
        self.gates["first"].set()
        self.assert_answer(first, a, 2)
        before = len(self.runs)
        self.wait(lambda: len(self.runs) >= before + 2, "the message goes on repeating")

    def test_the_wait_shows_in_the_slow_keys_and_in_server_timing(self):
        a, b = self.start("--observability-server-timing", "true")
        self.begin(b, "first")
        self.drain(a)
        second = self.queue(b, "second", at=b)
        least = 900 * QUIET  # milliseconds
        for host in (a, b):
            self.assertCountEqual([(each["node"], each["step"]) for each in activity(host, self.key)["requests"]], [("a", "app"), ("b", "turn")])
        slow = json.loads(cli(b, "top", "--times", "1", "--every", "100ms", "-o", "json")[1])["slow_keys"]
        self.assertEqual([(each["key"], each["node"], each["waiting"]) for each in slow if each["longest_wait_ms"] > least], [(self.key, "b", 1)])
        self.gates["first"].set()
        self.assertGreater(steps_of(second.result(WAIT_SECONDS))["turn"], least)
        self.assertEqual(metric(b, "ringside_turn_waiting"), 0)

    def test_requests_count_in_the_queue_of_their_key(self):
        a, b = self.start("--forward-queue-per-key", "1")
        self.begin(a, "first")
        self.drain(a)
        self.queue(b, "second", at=b)
        more = [self.post(b, "more") for _ in range(2)]  # each of the two workers has one place
        self.assertEqual(next(concurrent.futures.as_completed(more, WAIT_SECONDS)).result()["Ringside-Error"], "key_queue_full")


class ConfirmedChanges(MoveTest):
    def test_a_read_shows_the_write_of_a_former_owner_that_has_stood_still(self):
        a, b = self.start()
        self.assert_answer(self.post(b, "first"), a, 1)
        second = self.begin(b, "second")
        self.drain(a)
        self.assert_value(1)
        a.daemon.kill(signal.SIGSTOP)
        time.sleep(0.6)  # a question of b fails, but nobody is suspected
        a.daemon.kill(signal.SIGCONT)
        self.assert_only_ran("first at a", "second at a")
        self.assert_value(1)
        self.gates["second"].set()
        self.assert_answer(second, a, 2)
        self.assert_value(2)
        self.assert_answer(self.post(b, "look", {"X-Look": "1"}), b, 2)


class KeysThatStay(MoveTest):
    def check_no_turn_is_cut(self, drain):
        """Three clients keep the key busy, so that it is never idle."""
        timeout = 6
        a, b = self.start("--drain-timeout", f"{timeout}s", pin=True)
        answers = []

        def keep_busy():
            while not any(run.host == "b" for run in self.runs):
                answers.append(self.post(b, "step", {"X-Seconds": "0.4"}).result())

        clients = [self.clients.submit(keep_busy) for _ in range(3)]
        self.wait(lambda: answers, "the key stays")
        began = time.monotonic()
        drain(a)
        for client in clients:
            client.result(WAIT_SECONDS)
        self.assertEqual([answer.body for answer in answers if answer.status != 200], [])
        self.assertCountEqual([int(answer.body) for answer in answers], range(1, len(self.runs) + 1))
        self.assertEqual([(run, later) for run, later in itertools.pairwise(self.runs) if later.began < run.ended], [])
        self.assertGreater(next(run.began for run in self.runs if run.host == "b") - began, timeout / 2 - 0.1)

    def test_a_waiting_request_does_not_depend_on_the_owner_that_it_has_passed(self):
        owner, holder, entry = self.start(names="abc", pin=True)
        self.drain(owner)
        first = self.begin(holder, "first")
        self.join(owner)
        second = self.queue(entry, "second", at=holder)
        third = self.queue(holder, "third", at=holder)
        owner.daemon.kill(signal.SIGTERM)
        self.assertEqual(owner.daemon.wait(WAIT_SECONDS), 0)
        self.gates["first"].set()
        for count, request in enumerate((first, second, third), start=1):
            self.assert_answer(request, holder, count)

    def test_a_drain_ends_between_two_turns(self):
        self.check_no_turn_is_cut(self.drain)

    def test_a_stop_ends_between_two_turns(self):
        self.check_no_turn_is_cut(lambda host: host.daemon.kill(signal.SIGTERM))
