"""A turn is one transaction: the calls with its Ringside-Call-Chain are committed with its response, or not at all."""
import json
import select
import socket
import threading

import pytest

from keyed import WAIT_SECONDS, TwoHosts, state
from senders import CRASH, Hold, OwnMembers, SharedMembers, SharedMembersOnServer, append, call, cancel, outcome, retry, send
from support import route
from keys.test_shared_turns import at_once
from keys.test_turns import status_of

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
LARGEST_MESSAGE = b"x" * 256 * 1024
LARGE = bytes(range(250)) * 2000
ACCEPTED, STORED, ABORTED, CHANGED = (202, None), (204, None), (409, "turn_aborted"), (409, "state_changed")
TURN_MESSAGES = 10_000


def late_calls(request, receiver):
    """Makes each kind of writing call with the request's chain."""
    return [outcome(answer) for answer in (
        request.send(receiver, b"late"), request.state("PUT", b"late"), request.state("DELETE"),
        state(request.host, receiver, "PUT", b"late", **request.chain), cancel(request.host, request.key, "any", **request.chain),
        retry(request.host, request.key, "any", **request.chain))]


def begin_call(test, request, method, path, length):
    """Sends the head of a call with the request's chain. Returns the connection and the first status: 100 asks for the body."""
    client = test.enterContext(socket.create_connection(("127.0.0.1", request.host.api_port), timeout=WAIT_SECONDS))
    client.sendall(f"{method} {path} HTTP/1.1\r\nHost: localhost\r\nRingside-Call-Chain: {request.headers['Ringside-Call-Chain']}\r\n"
                   f"Expect: 100-continue\r\nContent-Length: {length}\r\n\r\n".encode())
    return client, status_of(client)


class Core:
    """These cases run with a file and with PostgreSQL."""

    def send_and_put(self, request, receiver):
        self.assertEqual(request.send(receiver, b"credit").json()["key"], request.key)
        self.assertEqual(outcome(request.state("PUT", LARGE)), ACCEPTED)

    def test_a_turn_that_fails_has_done_nothing_and_its_repeat_does_everything_once(self):
        for end, status in ((CRASH, 502), (500, 500), (503, 503)):
            with self.subTest(end):
                key, receiver = self.key(self.b), self.key(self.a)
                state(self.a, key, "PUT", b"old")

                def run(result, **headers):
                    return self.turn(key, lambda request: self.send_and_put(request, receiver) or result, **headers)

                self.assertEqual([run(end).status, run(end, Idempotency_Key="1").status], [status] * 2)
                self.assertEqual(self.value(key), b"old")
                self.assert_nothing_sent(key, receiver)
                repeats = [run(200, Idempotency_Key="1") for _ in range(2)]
                self.assertEqual([(each.status, each["Ringside-Repeat"]) for each in repeats], [(200, None), (200, "replayed")])
                self.wait_states(key)
                self.assertEqual((self.value(key), self.value(receiver), self.bodies(receiver)), (LARGE, b"credit", [b"credit"]))

    def call_during_commit(self, conflicts=False, waits_for_end=False):
        """Sends in a turn, and again while its commit waits for a lock. Returns key, receiver and the statuses of turn and call."""
        receiver = self.key(self.a)
        hold = Hold(self, lambda request: self.sent(request.send(receiver, b"1")))
        key = self.key(self.b, hold)
        state(self.a, key, "PUT", b"old")
        answer = self.in_background(self.post, key, b"+")
        request = hold.arrived()
        if conflicts:
            self.sql(f"UPDATE ringside_state SET version = version + 16777216, value = NULL WHERE key = '{key}'")
        with self.locked(key):
            hold.release()
            self.wait(lambda: answer.done() or "commit" in self.steps(key), "the commit has begun")
            client, status = begin_call(self, request, "POST", f"/v1/send/{receiver}/in", 1)
            if status == 100:
                client.sendall(b"2")
                select.select([client], [], [], 0.1)  # a time in which the call must not be accepted
            if waits_for_end:
                answer.result()
            self.assertEqual(self.bodies(receiver), [])
        return key, receiver, answer.result().status, status_of(client) if status == 100 else status

    def test_a_call_during_a_slow_commit_is_stored_on_its_own_afterwards(self):
        # On a busy machine the lock may last longer than a commit waits for it.
        key, receiver, *statuses = self.wait(lambda: (result := self.call_during_commit())[2] != 503 and result, "a commit succeeds")
        self.assertEqual(statuses, [200, 202])
        self.wait_states(key)
        self.wait_states(receiver)
        self.assertEqual((self.value(key), {each.body: each.headers["Ringside-Sender"] for each in self.apps.requests[receiver]}),
                         (b"old+", {b"1": key, b"2": None}))

    def test_a_call_during_a_commit_that_meets_a_conflict_is_refused(self):
        key, receiver, *statuses = self.wait(lambda: (result := self.call_during_commit(conflicts=True))[2] != 503 and result, "a commit ends")
        self.assertEqual((statuses, self.value(key)), ([409, 409], None))
        self.assert_nothing_sent(key, receiver)


class CoreOnServer(Core, SharedMembersOnServer):
    def test_a_call_during_a_commit_that_is_given_up_is_refused(self):
        key, receiver, *statuses = self.call_during_commit(waits_for_end=True)
        self.assertEqual(statuses, [503, 409])
        self.wait_value(key, b"old")
        self.assert_nothing_sent(key, receiver)


class Calls(Core, SharedMembers):
    flags = ("--state-outbox-max", "8MiB")

    def test_later_calls_of_the_turn_see_earlier_ones(self):
        def handler(request):
            self.assertEqual(outcome(request.state("PUT", b"1", If_None_Match="*", Content_Type="text/x")), ACCEPTED)
            self.assertEqual((request.state().body, request.state()["Content-Type"]), (b"1", "text/x"))
            self.assertEqual(request.state("PUT", b"2", If_None_Match="*").status, 412)
            self.assertEqual((outcome(request.state("DELETE")), request.state().status), (ACCEPTED, 404))
            self.assertEqual(outcome(request.state("PUT", b"3")), ACCEPTED)
            withdrawn = self.sent(request.send(receiver, b"withdrawn"))
            self.assertEqual([cancel(request.host, key, withdrawn, **request.chain).status for _ in range(2)], [202, 404])
            for body in (b"replaced", b"named"):
                self.sent(request.send(receiver, body, Ringside_Name="n"))
            self.assertEqual(len({self.sent(request.send(receiver, b"-once", Idempotency_Key="1")) for _ in range(2)}), 1)
            self.assertEqual(outcome(request.send(receiver, b"other", Idempotency_Key="1")), (422, "idempotency_mismatch"))

        key, receiver = self.key(self.b), self.key()
        self.assertEqual(self.turn(key, handler).status, 200)
        self.wait_states(key)
        self.assertEqual((self.value(key), self.value(receiver)), (b"3", b"named-once"))

    def test_a_response_below_500_commits(self):
        for status in (302, 404, 429):
            key, receiver = self.key(), self.key()
            self.assertEqual(self.turn(key, lambda request: self.send_and_put(request, receiver) or status).status, status)
            self.assertEqual(self.value(key), LARGE)
            self.wait_value(receiver, b"credit")

    def test_the_turn_of_an_alarm_sends_and_sets_the_next_alarm_by_a_call(self):
        def ring(request):
            self.sent(request.send(receiver))
            self.assertEqual(outcome(request.state("PUT", b"rung", Ringside_Alarm="1h")), ACCEPTED)

        key, receiver = self.key(handler=ring), self.key()
        state(self.a, key, "PUT", b"set", Ringside_Alarm="1ms")
        self.wait_value(receiver, b"m")
        self.wait_states(key, "waiting")
        self.assertEqual((self.value(key), self.listed(key, "name"), len(self.apps.requests[key])), (b"rung", ["alarm"], 1))

    def test_a_delete_in_the_turn_removes_the_alarm_unless_a_later_step_sets_one(self):
        def handler(request):
            for method in methods:
                self.assertEqual(outcome(request.state(method, b"2" if method == "PUT" else None)), ACCEPTED)
            return 200, fields

        for methods, fields, names in ((["PUT"], {}, ["alarm"]), (["DELETE"], {}, []), (["DELETE", "PUT"], {}, []),
                                       (["DELETE"], {"Ringside-Alarm": "2h"}, ["alarm"])):
            key = self.key()
            state(self.a, key, "PUT", b"1", Ringside_Alarm="1h")
            self.assertEqual((self.turn(key, handler).status, self.listed(key, "name")), (200, names), methods)

    def test_a_cancel_and_a_retry_count_only_if_their_turn_commits(self):
        def handler(request):
            self.assertEqual([cancel(request.host, key, "later", **request.chain).status,
                              cancel(request.host, key, "alarm", **request.chain).status,
                              retry(request.host, key, "dead", **request.chain).status], [202] * 3)
            return status

        key, receiver = self.key(), self.key(handler=lambda _: 400)
        state(self.a, key, "PUT", b"1", Ringside_Alarm="1h")
        self.send_from(key, receiver, b"later", Ringside_Name="later", Ringside_Delay="1h")
        self.send_from(key, receiver, b"dead", Ringside_Name="dead")
        self.wait_states(key, "waiting", "waiting", "dead")
        self.apps.handlers[receiver], before = append, self.listed(key)
        for status in (500, 200):
            self.assertEqual(self.listed(key), before)
            self.assertEqual(self.turn(key, handler).status, status)
        self.wait_states(key)
        self.assertEqual(self.value(receiver), b"dead")

    def test_a_turn_whose_response_is_refused_has_done_nothing(self):
        for fields, expected in (({"Ringside-State": "again"}, CHANGED), ({"Ringside-Alarm": "soon"}, (502, "app_error"))):
            key, receiver = self.key(), self.key()
            self.assertEqual(outcome(self.turn(key, lambda request: self.send_and_put(request, receiver) or (200, fields))), expected)
            self.assertEqual((self.value(key), outcome(self.apps.requests[key][0].send(receiver))), (None, ABORTED))
            self.assert_nothing_sent(key, receiver)

    def test_a_turn_whose_value_is_changed_or_erased_meanwhile_has_done_nothing(self):
        for method, query, left in (("PUT", "", b"other"), ("DELETE", "", None), ("POST", "?erase=true", None)):
            def handler(request):
                self.send_and_put(request, receiver)
                self.assertEqual(call(self.a, method, f"/v1/state/{key}{query}", left).status, 204)

            key, receiver = self.key(), self.key()
            state(self.a, key, "PUT", b"old")
            self.assertEqual((outcome(self.turn(key, handler)), self.value(key)), (CHANGED, left))
            self.assert_nothing_sent(key, receiver)

    def test_a_turn_that_only_sends_does_not_bring_back_an_erased_key(self):
        def handler(request):
            self.sent(request.send(receiver))
            self.assertEqual(call(request.host, "POST", f"/v1/state/{key}?erase=true").status, 204)

        key, receiver = self.key(), self.key()
        state(self.a, key, "PUT", b"old")
        self.assertEqual(outcome(self.turn(key, handler)), CHANGED)
        self.assert_nothing_sent(key, receiver)

    def test_a_response_that_removes_the_alarm_conflicts_with_the_erasure_by_another_client(self):
        key = self.key(handler=lambda _: call(self.a, "POST", f"/v1/state/{key}?erase=true") and (200, {"Ringside-Alarm": "off"}))
        state(self.a, key, "PUT", b"old", Ringside_Alarm="1h")
        self.assertEqual(outcome(self.post(key)), CHANGED)

    def test_a_turn_that_erases_its_own_key_can_report_that(self):
        def handler(request):
            self.assertEqual(call(request.host, "POST", f"/v1/state/{key}?erase=true", **request.chain).status, 204)
            self.assertEqual(self.value(key), None)  # the erasure has joined no turn
            self.sent(request.send(receiver, b"erased"))

        key, receiver = self.key(), self.key()
        state(self.a, key, "PUT", b"old")
        self.assertEqual(self.turn(key, handler).status, 200)
        self.wait_value(receiver, b"erased")

    def test_a_message_that_erases_its_key_and_deletes_the_value_runs_once(self):
        def handler(request):
            call(request.host, "POST", f"/v1/state/{request.key}?erase=true", **request.chain)
            self.sent(request.send(receiver, b"."))
            return 200, {"Ringside-State": ""}

        receiver, keys = self.key(), [self.key(handler=handler) for _ in range(2)]
        for key in keys:
            state(self.a, key, "PUT", b"old")
        self.send_from(keys[0], keys[0], b"m")
        self.send_from(self.key(), keys[1], b"m")
        self.wait_value(receiver, b"..")
        self.assertEqual([(self.bodies(key), self.value(key)) for key in keys], [([b"m"], None)] * 2)

    def test_a_turn_that_erases_its_key_may_delete_the_value_or_the_alarm_by_any_means(self):
        for deletes, fields in ((True, {}), (False, {"Ringside-Alarm": "off"})):
            def handler(request):
                call(request.host, "POST", f"/v1/state/{key}?erase=true", **request.chain)
                if deletes:
                    self.assertEqual(outcome(request.state("DELETE")), ACCEPTED)
                self.sent(request.send(receiver, b"erased"))
                return 200, fields

            key, receiver = self.key(), self.key()
            state(self.a, key, "PUT", b"old")
            self.assertEqual(self.turn(key, handler).status, 200, fields)
            self.wait_value(receiver, b"erased")

    def test_a_message_may_cancel_another_and_then_erase_its_key(self):
        def handler(request):
            self.assertEqual(cancel(request.host, key, "rent", **request.chain).status, 202)
            call(request.host, "POST", f"/v1/state/{key}?erase=true", **request.chain)
            self.sent(request.send(receiver, b"closed"))

        key, receiver = self.key(handler=handler), self.key()
        self.sent(send(self.a, key, Ringside_Name="rent", Ringside_Delay="1h"))
        self.sent(send(self.a, key))
        self.wait_value(receiver, b"closed")

    def test_an_erasure_does_not_let_two_cancellations_of_a_message_succeed(self):
        def handler(request):
            self.assertEqual([cancel(request.host, key, "rent", **chain).status for chain in (request.chain, {})], [202, 204])
            call(request.host, "POST", f"/v1/state/{key}?erase=true", **request.chain)
            self.sent(request.send(receiver, b"refund"))

        key, receiver = self.key(), self.key()
        state(self.a, key, "PUT", b"old")
        self.sent(send(self.a, key, Ringside_Name="rent", Ringside_Delay="1h"))
        self.assertEqual(outcome(self.turn(key, handler)), CHANGED)
        self.assert_nothing_sent(key, receiver)

    def test_a_delete_of_a_value_that_was_made_during_the_turn_is_not_lost_silently(self):
        def handler(request):
            state(self.a, key, "PUT", b"outside")
            self.assertEqual((outcome(request.state("DELETE")), request.state().status), (ACCEPTED, 404))

        key = self.key()
        self.assertEqual((outcome(self.turn(key, handler)), self.value(key)), (CHANGED, b"outside"))

    def test_if_match_knows_the_present_version_and_the_puts_of_the_turn(self):
        def handler(request):
            self.sent(send(self.a, key, b"", Ringside_Delay="1h"))
            present = state(self.a, key)["ETag"]
            first = request.state("PUT", b"1", If_Match=present)
            self.assertEqual((first.status, request.state()["ETag"]), (202, first["ETag"]))
            self.assertEqual([request.state("PUT", b"2", If_Match=tag).status for tag in (old, present, first["ETag"])], [412, 412, 202])

        key = self.key()
        old = state(self.a, key, "PUT", b"0")["ETag"]
        self.assertEqual((self.turn(key, handler).status, self.value(key)), (200, b"2"))

    def test_a_cancel_takes_the_present_message_of_its_name(self):
        def handler(request):
            self.sent(send(self.a, key, b"second", Ringside_Delay="1h", Ringside_Name="due"))
            self.assertEqual(outcome(cancel(request.host, key, "due", **request.chain)), ACCEPTED)

        key = self.key()
        self.sent(send(self.a, key, b"first", Ringside_Delay="1h", Ringside_Name="due"))
        self.assertEqual((self.turn(key, handler).status, self.listed(key)), (200, []))

    def test_a_turn_conflicts_if_the_message_that_it_cancels_is_gone_at_its_commit(self):
        def handler(request):
            self.assertEqual(outcome(cancel(request.host, key, "due", **request.chain)), ACCEPTED)
            self.sent(request.send(receiver, b"refund"))
            self.assertEqual(outcome(cancel(self.a, key, "due")), STORED)

        key, receiver = self.key(), self.key()
        self.sent(send(self.a, key, b"", Ringside_Delay="1h", Ringside_Name="due"))
        self.assertEqual(outcome(self.turn(key, handler)), CHANGED)
        self.assert_nothing_sent(key, receiver)

    def test_messages_that_come_and_go_during_a_turn_do_not_conflict_with_it(self):
        def handler(request):
            shown = request.state()["ETag"]
            hold.release()
            self.wait_states(key)
            self.sent(send(self.a, key, b"", Ringside_Delay="1h", Ringside_Name="outside"))
            self.assertEqual(state(self.a, key)["ETag"], shown)
            self.sent(request.send(key, b"", Ringside_Delay="1h", Ringside_Name="inside"))
            return (200, {"Ringside-State": "new"}) if by_field else self.assertEqual(request.state("PUT", b"new", If_Match=shown).status, 202)

        for by_field in (True, False):
            hold, key = Hold(self), self.key()
            state(self.a, key, "PUT", b"old")
            self.send_from(key, self.key(handler=hold), b"m")
            self.assertEqual(self.turn(key, handler).status, 200)
            self.assertEqual((self.value(key), self.listed(key, "name")), (b"new", ["outside", "inside"]))

    def test_calls_without_the_chain_and_puts_for_other_keys_stay_although_the_turn_fails(self):
        def handler(request):
            self.assertEqual(send(request.host, receiver).json()["key"], receiver)
            self.assertEqual(outcome(state(request.host, other, "PUT", b"kept", **request.chain)), STORED)
            return 500

        key, receiver, other = self.key(self.a), self.key(), self.key(self.b)
        self.assertEqual((self.turn(key, handler).status, self.value(other)), (500, b"kept"))
        self.wait_value(receiver, b"m")

    def test_a_request_that_comes_back_to_its_key_is_a_transaction_of_its_own(self):
        def outer(request):
            self.send_and_put(request, receiver)
            self.assertEqual(call(request.host, "POST", route(key, "/inner"), b"inner", **request.chain).status, 200)

        key, receiver = self.key(self.b), self.key()
        self.assertEqual((outcome(self.turn(key, outer)), self.value(key)), (CHANGED, b"inner"))
        self.assert_nothing_sent(key, receiver)

    def test_a_call_may_come_in_chunks_and_give_the_value_a_lifetime(self):
        def handler(request):
            self.sent(request.send(receiver, iter([b"a", b"b"])))
            self.assertEqual(outcome(request.state("PUT", iter([LARGE, LARGE]), Ringside_State_TTL="1h")), ACCEPTED)

        key, receiver = self.key(), self.key()
        self.assertEqual((self.turn(key, handler).status, self.value(key)), (200, LARGE * 2))
        self.assertIn("expires", call(self.a, "GET", f"/v1/state?prefix={key}").json()["keys"][0])
        self.wait_value(receiver, b"ab")

    def test_reads_that_run_together_each_commit_their_messages(self):
        receiver, all_inside = self.key(), threading.Barrier(4, timeout=WAIT_SECONDS)

        def handler(request):
            self.sent(request.send(receiver, b"."))
            all_inside.wait()

        key = self.key(handler=handler)
        self.assertEqual(at_once(lambda _: call(self.a, "GET", route(key)).status, range(4)), [200] * 4)
        self.wait_states(key)
        self.assertEqual(self.value(receiver), b"....")

    def test_reads_that_run_together_cannot_overfill_the_outbox(self):
        both_inside = threading.Barrier(2, timeout=WAIT_SECONDS)

        def handler(request):
            if {request.send(key, LARGEST_MESSAGE, Ringside_Delay="1h").status for _ in range(20)} != {202}:
                return 507
            both_inside.wait()
            return 200

        key = self.key(handler=handler)
        self.assertEqual(sorted(at_once(lambda _: call(self.a, "GET", route(key)).status, range(2))), [200, 507])
        self.assertEqual(len(self.listed(key)), 20)

    def test_the_messages_that_a_turn_replaces_count_for_its_limit_of_bytes(self):
        def handler(request):
            statuses = [request.send(key, LARGEST_MESSAGE, Ringside_Name="n", Ringside_Delay="1h").status for _ in range(128)]
            self.assertEqual(statuses, [202] * 127 + [429])

        key = self.key()
        self.assertEqual((self.turn(key, handler).status, self.listed(key, "name")), (200, ["n"]))

    def test_each_attempt_of_a_request_has_its_own_transaction(self):
        def handler(request):
            self.sent(request.send(receiver, b"."))
            first = self.apps.requests[key][0]
            return CRASH if request is first else self.assertEqual(outcome(first.send(receiver, b"late")), ABORTED)

        receiver = self.key()
        key = self.key(self.a, handler)
        self.wait(lambda: call(self.a, "GET", route(key), Idempotency_Key="1").status == 200, "an attempt succeeds")
        self.wait_states(key)
        self.assertEqual(self.value(receiver), b".")

    def test_a_turn_commits_although_its_client_has_left(self):
        receiver = self.key()
        hold = Hold(self, after=lambda request: self.send_and_put(request, receiver))
        key = self.key(self.b, hold)
        self.assertEqual(self.post(key, Ringside_Timeout="300ms").status, 504)
        hold.arrived()
        hold.release()
        self.wait_value(receiver, b"credit")
        self.assertEqual(self.value(key), LARGE)

    def test_a_turn_sends_at_most_ten_thousand_messages(self):
        def handler(request):
            most = json.dumps([{"send": key, "delay": "1h"}] * (TURN_MESSAGES - 100)).encode()
            self.assertEqual(call(request.host, "POST", "/v1/effects", most, **request.chain).status, 202)
            at_once(lambda _: [self.sent(request.send(key, Ringside_Delay="1h")) for _ in range(25)], range(4))
            self.assertEqual(outcome(request.send(key)), (429, "outbox_full"))

        key = self.key()
        self.assertEqual(self.turn(key, handler).status, 200)
        self.assertEqual(call(self.a, "POST", f"/v1/state/{key}?erase=true").json(), {"messages": TURN_MESSAGES})

    def test_a_call_that_is_too_large_is_refused_and_the_turn_goes_on(self):
        def handler(request):
            self.assertEqual(outcome(request.send(key, b"x" * (256 * 1024 + 1))), (413, "body_too_large"))
            self.assertEqual(request.state("PUT", b"x" * (1024 * 1024 + 1)).status, 413)
            self.assertEqual(outcome(request.state("PUT", b"x" * 1024 * 1024)), ACCEPTED)

        key = self.key()
        self.assertEqual((self.turn(key, handler).status, self.listed(key), len(self.value(key))), (200, [], 1024 * 1024))


class LateCalls(SharedMembers):
    def test_after_the_commit_a_call_is_stored_on_its_own(self):
        key, receiver = self.key(self.b), self.key(self.a)
        self.post(key)
        [request] = self.apps.requests[key]
        self.assertEqual((outcome(request.state("PUT", b"late")), self.value(key)), (STORED, b"late"))
        self.assertEqual(request.send(receiver).json()["key"], receiver)
        self.wait_value(receiver, b"m")
        self.assertIsNone(self.apps.requests[receiver][0].headers["Ringside-Sender"])

    def test_after_an_abort_each_writing_call_is_refused_and_a_read_is_served(self):
        for end in (500, CRASH):
            key, receiver = self.key(self.b, lambda _: end), self.key(self.a)
            state(self.a, key, "PUT", b"old")
            self.post(key)
            [request] = self.apps.requests[key]
            self.assertEqual(late_calls(request, receiver), [ABORTED] * 6)
            self.assertEqual((request.state().body, self.value(receiver)), (b"old", None))
            self.assert_nothing_sent(key, receiver)

    def test_a_chain_that_the_member_does_not_know_is_refused(self):
        def handler(request):
            self.assertEqual(outcome(send(self.a, receiver, **request.chain)), ABORTED)
            self.assertEqual(outcome(state(self.a, key, "PUT", b"1", **request.chain)), ABORTED)

        key, receiver = self.key(self.b), self.key(self.b)
        self.assertEqual((self.turn(key, handler).status, self.value(key)), (200, None))
        for chain in ("0123456789abcdef", "0" * 16, "f" * 16, "nonsense"):
            self.assertEqual(outcome(send(self.a, receiver, Ringside_Call_Chain=chain)), ABORTED, chain)
        self.assert_nothing_sent(key, receiver)

    def upload_across(self, end, method, path):
        """The turn ends with `end` in the middle of the upload of a call. Returns the key, a key of the other member, and the status."""
        hold = Hold(self, after=lambda _: end)
        key, other = self.key(self.b, hold), self.key(self.a, lambda _: None)
        answer = self.in_background(self.post, key)
        client, status = begin_call(self, hold.arrived(), method, path.format(key=key, other=other), 200_000)
        self.assertEqual(status, 100)
        client.sendall(LARGE[:100_000])
        hold.release()
        self.assertEqual(answer.result().status, end)
        client.sendall(LARGE[100_000:200_000])
        return key, other, status_of(client)

    def test_a_call_whose_upload_spans_the_commit_is_stored_on_its_own(self):
        key, _, status = self.upload_across(200, "PUT", "/v1/state/{key}")
        self.assertEqual((status, self.value(key)), (204, LARGE[:200_000]))
        _, receiver, status = self.upload_across(200, "POST", "/v1/send/{other}/in")
        self.assertEqual(status, 202)
        self.wait_states(receiver)
        self.assertEqual([(each.body, each.headers["Ringside-Sender"]) for each in self.apps.requests[receiver]], [(LARGE[:200_000], None)])

    def test_a_call_whose_upload_spans_the_abort_is_refused(self):
        for method, path in (("PUT", "/v1/state/{key}"), ("POST", "/v1/send/{other}/in")):
            key, receiver, status = self.upload_across(500, method, path)
            self.assertEqual((status, self.value(key)), (409, None))
            self.assert_nothing_sent(key, receiver)


class EndedTurns(OwnMembers):
    def test_a_turn_that_times_out_has_done_nothing_and_its_handler_can_do_nothing(self):
        self.start("a", "--forward-timeout", "1s")
        receiver = self.key()
        hold = Hold(self, lambda request: (request.send(receiver), request.state("PUT", LARGE)))
        key = self.key(handler=hold)
        self.assertEqual(outcome(self.post(key)), (504, "timeout"))
        self.assertEqual(late_calls(hold.arrived(), receiver), [ABORTED] * 6)
        hold.release()
        self.assertEqual(self.value(key), None)
        self.assert_nothing_sent(key, receiver)

    def test_a_handler_that_outlives_its_ringside_can_do_nothing(self):
        self.start()
        receiver = self.key()
        hold = Hold(self, lambda request: self.sent(request.send(receiver)))
        key = self.key(handler=hold)
        self.in_background(self.post, key)
        request = hold.arrived()
        self.a.kill()
        self.restart(self.a)
        self.assertEqual(late_calls(request, receiver), [ABORTED] * 6)
        self.assert_nothing_sent(key, receiver)


class Streams(TwoHosts):
    def test_a_call_while_the_body_of_the_response_is_sent_has_its_effect(self):
        def answer(_, headers, __):
            def chunks():
                yield b"put: "
                yield b"%d" % state(host, headers["Ringside-Key"], "PUT", b"late", Ringside_Call_Chain=headers["Ringside-Call-Chain"]).status

            return {}, chunks()

        host = self.start_alone(answer)
        for key, headers in (("plain", {}), ("repeatable", {"Idempotency-Key": "1"})):
            self.assertIn(call(host, "POST", route(key), **headers).body, (b"put: 202", b"put: 204"), key)
            self.assertEqual(state(host, key).body, b"late")

    def test_the_calls_of_an_event_stream_join_no_turn(self):
        def answer(_, headers, __):
            chain = {"Ringside-Call-Chain": headers["Ringside-Call-Chain"] or ""}
            statuses.append(state(host, "k", "PUT", b"kept", **chain).status)
            return {}, b"", 500

        statuses, host = [], self.start_alone(answer)
        self.assertEqual(call(host, "GET", route("k"), Accept="text/event-stream").status, 500)
        self.assertEqual((statuses, state(host, "k").body), ([204], b"kept"))
