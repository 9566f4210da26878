"""Messages: what the receiver gets, their order, failures and limits. The simulator has them with killed members."""
import datetime
import threading
import time
from unittest.mock import ANY

import pytest

from keyed import WAIT_SECONDS, state
from senders import PATIENT, Hold, OwnMembers, SharedMembers, SharedMembersOnServer, append, call, cancel, outcome, retry, send
from stores import store_of
from support import metric, run
from keys.test_shared_turns import at_once

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
MESSAGE_BYTES, OUTBOX_MESSAGES, OUTBOX_BYTES = 256 * 1024, 2000, 8 * 1024 * 1024
OUTBOX_IN_FLIGHT, RECEIVER_IN_FLIGHT = 16, 8
LATER = {"Ringside_Delay": "1h"}
FORGED = {"Ringside-Message-Id": "0123456789abcdef" * 2, "Ringside-Sender": "bank"}


def seconds_of(text):
    return datetime.datetime.fromisoformat(text).timestamp()


def fail_first(*results):
    """A handler that ends its first requests with these results, each of which asks for a change."""
    results = list(results)

    def handler(request):
        result = results.pop(0) if results else 200
        return result, append(request)[1]

    return handler


class Core:
    """These cases run with a file and with PostgreSQL."""

    def test_the_receiver_gets_body_type_path_and_query_and_no_other_field(self):
        receiver, body = self.key(self.b, lambda _: 204), bytes(range(256))
        answer = send(self.a, receiver, body, "/a%20b/c?d=e&f", Content_Type="image/png", Authorization="secret", Cookie="c", X_Own="1")
        self.assertEqual((answer.status, answer.json()["key"]), (202, receiver))
        self.assertRegex(answer.json()["id"], "^[0-9a-f]{32}$")
        self.wait_states(receiver)
        [got] = self.apps.requests[receiver]
        self.assertEqual((got.host, got.method, got.path, got.body, got.headers["Content-Type"], got.id),
                         (self.b, "POST", "/a%20b/c?d=e&f", body, "image/png", answer.json()["id"]))
        self.assertEqual([name for name in ("Authorization", "Cookie", "X-Own", *list(FORGED)[1:]) if name in got.headers], [])

    def test_a_message_of_a_turn_names_its_sender_and_leaves_both_etags_alone(self):
        for host in (self.a, self.b):
            hold = Hold(self, after=lambda _: 200)
            key, receiver = self.key(self.a), self.key(host, hold)
            tags = [state(self.a, each, "PUT", b"1")["ETag"] for each in (key, receiver)]
            [message] = self.send_from(key, receiver, b"m")
            got = hold.arrived()
            self.assertEqual((got.host, got.id, got.headers["Ringside-Sender"]), (host, message, key))
            self.assertEqual([self.listed(key, "id"), self.listed(key, "receiver"), self.listed(receiver)], [[message], [receiver], []])
            self.assertEqual(state(self.a, key)["ETag"], tags[0])
            hold.release()
            self.wait_states(key)
            self.assertEqual(state(self.a, receiver)["ETag"], tags[1])

    def test_a_refused_message_is_dead_blocks_nothing_and_is_out_of_order_when_retried(self):
        for status, to_itself in ((400, False), (302, False), (409, True)):
            receiver = self.key(self.b, fail_first(status))
            key = receiver if to_itself else self.key(self.a)
            dead, _ = self.send_from(key, receiver, b"1", b"2")
            self.wait_states(key, "dead")
            self.assertEqual(self.listed(key), [{"key": key, "id": dead, "receiver": receiver, "state": "dead", "path": "/in", "queue": "in", "failures": 1,
                                                 "cause": f"status {status}", "attempts": 1, "scheduled_at": ANY, "died": ANY}])
            self.assertEqual(retry(self.a, key, dead).status, 204)
            self.wait_states(key)
            self.assertEqual((self.value(receiver), retry(self.a, key, dead).status), (b"21", 404))

    def test_a_name_replaces_and_cancels_a_message_of_its_own_outbox_only(self):
        key, other, name = self.key(self.b), self.key(), "a/b c%"
        ids = [self.sent(send(self.a, each, b"old", Ringside_Name=name, **LATER)) for each in (key, key, other)]
        self.assertEqual((self.listed(key, "id"), retry(self.a, key, ids[0]).status), (ids[1:2], 404))
        self.sent(send(self.a, key, b"new", Ringside_Name=name))
        self.wait_states(key)
        self.assertEqual((self.value(key), self.listed(other, "name")), (b"new", [name]))
        self.assertEqual([cancel(self.a, other, name).status for _ in range(2)], [204, 404])
        self.assertEqual(self.listed(other), [])

    def test_keys_names_and_causes_may_be_any_bytes(self):
        key = self.key()
        self.apps.handlers["\ufffd\0/'"] = lambda _: (301, {"Location": "/\xff"})
        self.send_from(key, b"\xff\0/'", b"m", Ringside_Name=b"\xfe'\\")
        self.wait_states(key, "dead")
        self.assertEqual((self.listed(key, "receiver_encoding"), cancel(self.a, key, b"\xfe'\\").status), (["percent"], 204))
        self.assertEqual(self.listed(key), [])

    def test_a_receiver_whose_key_is_too_long_for_the_store_is_refused(self):
        key, receiver = self.key(), "%" * 1000  # three times as long in Ringside-Key
        self.assertEqual(outcome(send(self.a, receiver)), (400, "bad_key"))
        self.turn(key, lambda request: self.assertEqual(outcome(request.send(receiver)), (400, "bad_key")))
        self.assertEqual(self.listed(key), [])

    def test_a_repeated_send_is_one_message_also_after_its_delivery(self):
        key = self.key(self.b)
        ids = at_once(lambda host: self.sent(send(host, key, Idempotency_Key="1")), [self.a, self.b] * 3)
        self.wait_states(key)
        self.assertEqual(set(ids), {self.sent(send(self.a, key, Idempotency_Key="1"))})
        self.assertEqual(outcome(send(self.a, key, b"other", Idempotency_Key="1")), (422, "idempotency_mismatch"))
        for other in ({"Ringside_Name": "n"}, {"Ringside_Every": "1h"}):
            self.assertEqual(outcome(send(self.a, key, Idempotency_Key="1", **other)), (422, "idempotency_mismatch"))
        self.assertEqual((self.listed(key), self.value(key)), ([], b"m"))
        call(self.a, "POST", f"/v1/state/{key}?erase=true")
        self.assertEqual(send(self.a, key, Idempotency_Key="1")["Ringside-Error"], "response_not_stored")

    def test_erasure_removes_the_messages_and_a_delete_keeps_them(self):
        key, receiver = self.key(self.b), self.key(handler=lambda _: 400)
        state(self.a, key, "PUT", b"1", Ringside_Alarm="1h")
        self.send_from(key, receiver, b"later", **LATER)
        self.send_from(key, receiver, b"dead")
        self.wait_states(key, "waiting", "waiting", "dead")
        self.assertEqual((state(self.a, key, "DELETE").status, self.listed(key, "state")), (204, ["waiting", "dead"]))
        erased = call(self.a, "POST", f"/v1/state/{key}?erase=true")
        self.assertEqual((erased.status, erased.json(), self.listed(key)), (200, {"messages": 2}, []))
        self.assertNotIn(key, [each["key"] for each in call(self.a, "GET", "/v1/messages").json()["messages"]])
        self.assertEqual(call(self.a, "POST", f"/v1/state/{key}?erase=true").status, 204)

    def test_the_pages_have_each_message_once_and_no_alarm(self):
        def paged(path):
            page = call(self.b, "GET", path).json()
            return [each["id"] for each in page["messages"] if each["key"] in keys] + (paged(page["next"]) if "next" in page else [])

        keys = [self.key() + suffix for suffix in ("", "-&=+ %")]
        self.apps.handlers.update(dict.fromkeys(keys, lambda _: 400))
        waiting = [self.sent(send(self.a, key, **LATER)) for key in keys * 3]
        dead = [self.sent(send(self.a, key)) for key in keys]
        state(self.a, keys[0], "PUT", b"1", Ringside_Alarm="1h")
        self.wait(lambda: sorted(paged("/v1/messages?limit=1&failing=true")) == sorted(dead), "the dead messages are listed")
        self.assertCountEqual(paged("/v1/messages?limit=2"), waiting + dead)
        self.assertEqual(paged(f"/v1/messages?key={keys[0]}&failing=true"), dead[:1])
        self.assertEqual(self.listed(keys[0], "name"), ["alarm", None, None, None, None])
        self.assertEqual((cancel(self.a, keys[0], "alarm").status, len(self.listed(keys[0]))), (204, 4))


class CoreOnServer(Core, SharedMembersOnServer):
    pass


class Sends(Core, SharedMembers):
    flags = ("--state-outbox-max", str(OUTBOX_BYTES))

    def test_a_delayed_message_is_not_early_and_holds_up_no_other(self):
        arrivals = {}
        key = self.key(handler=lambda request: arrivals.update({request.body: time.time()}))
        self.sent(send(self.a, key, b"far", Ringside_Delay="2099-01-01T01:00:00+01:00"))
        began = time.time()
        for body, delay in ((b"past", "2020-01-01T00:00:00Z"), (b"soon", "300ms"), (b"now", None)):
            self.sent(send(self.a, key, body, **{"Ringside-Delay": delay} if delay else {}))
        self.wait_states(key, "waiting")
        self.assertEqual((sorted(arrivals), self.listed(key, "due")), ([b"now", b"past", b"soon"], ["2099-01-01T00:00:00.000Z"]))
        self.assertGreaterEqual(arrivals[b"soon"], began + 0.299)

    def test_a_failing_message_shows_its_cause_waits_longer_each_time_and_can_be_cancelled(self):
        arrivals = []
        key = self.key(handler=lambda request: (arrivals.append(time.time()) or 503) if request.body == b"1" else append(request))
        first, _ = (self.sent(send(self.a, key, body)) for body in (b"1", b"2"))
        message = self.wait(lambda: (each := self.listed(key)[0]).get("failures", 0) >= 2 and each["state"] != "running" and each,
                            "it has failed twice")
        self.assertEqual((message["state"], message["cause"], self.value(key)), ("failing", "status 503", None))
        self.assertGreaterEqual(arrivals[1] - arrivals[0], 0.999)
        self.assertGreaterEqual(seconds_of(message["due"]) - arrivals[1], 1.999)
        self.assertEqual(cancel(self.a, key, first).status, 204)
        self.wait_value(key, b"2")

    def test_a_message_that_is_cancelled_or_replaced_in_flight_does_not_come_back(self):
        for end in (200, 500):
            for to_itself in (True, False):
                hold = Hold(self, after=lambda _: end)
                receiver = self.key(handler=hold)
                key = receiver if to_itself else self.key()
                self.send_from(key, receiver, b"m", Ringside_Name="n", Ringside_Every="100ms")
                hold.arrived()
                self.assertEqual(cancel(self.a, key, "n").status, 204)
                replacement = self.sent(send(self.a, key, Ringside_Name="n", **LATER))
                hold.release()
                self.post(receiver)  # waits for the turn of the message
                self.assertEqual([(each["id"], each["state"]) for each in self.listed(key)], [(replacement, "waiting")])

    def test_a_message_that_is_cancelled_while_it_waits_for_its_own_key_does_not_arrive(self):
        hold = Hold(self)
        key = self.key(handler=hold)
        self.in_background(self.post, key)
        hold.arrived()
        first, _ = (self.sent(send(self.a, key, body)) for body in (b"1", b"2"))
        self.wait(lambda: "turn" in self.steps(key), "the message waits for its turn")
        self.assertEqual(cancel(self.a, key, first).status, 204)
        hold.release()
        self.wait_states(key)
        self.assertEqual(self.bodies(key), [b"2"])

    def test_wrong_calls_are_refused_and_store_nothing(self):
        key = self.key(self.b)
        for fields in ({"Ringside-Delay": "soon"}, {"Ringside-Delay": "off"}, {"Ringside-Every": "99ms"},
                       {"Ringside-Every": "0s"}, {"Ringside-Name": "alarm"}, {"Ringside-Name": ""}, {"Ringside-Name": "n" * 257},
                       {"Content-Type": "t" * 257}, {"Content-Encoding": "gzip"}, {"Ringside-Alarm": "1h"},
                       {"If-Match": "*"}, {"If-None-Match": "*"}):
            self.assertEqual(outcome(send(self.a, key, **fields)), (400, "bad_request"), fields)
        self.assertEqual(outcome(send(self.a, key, path="/" + "p" * 2048)), (400, "bad_request"))
        for path in ("/alarm", "/alarm?x", "/x/../alarm", "/%61larm", "//alarm"):
            self.assertEqual(outcome(send(self.a, key, path=path)), (403, "reserved_path"), path)
        self.assertEqual(outcome(send(self.a, key, b"x" * (MESSAGE_BYTES + 1))), (413, "body_too_large"))
        state(self.a, key, "PUT", b"kept")
        for method, path, status in (("GET", f"/v1/send/{key}/in", 405), ("POST", "/v1/send/", 400), ("DELETE", f"/v1/messages/{key}", 400),
                                     ("DELETE", "/v1/messages", 400), ("PUT", f"/v1/messages/{key}/n", 405),
                                     ("GET", "/v1/messages?limit=0", 400), ("GET", "/v1/messages?after=x", 400)):
            self.assertEqual(call(self.a, method, path).status, status, path)
        self.assertEqual(outcome(self.post(key, b"now", **LATER)), (400, "bad_request"))
        self.assertEqual((self.listed(key), self.apps.requests[key], self.value(key)), ([], [], b"kept"))

    def test_a_message_at_each_limit_arrives_and_one_with_a_path_of_the_api_reaches_the_app(self):
        key, receiver = self.key(self.a), self.key(self.b, lambda _: 200)
        self.send_from(key, receiver, b"x" * MESSAGE_BYTES, path="/" + "p" * 2047, Ringside_Name="n" * 256, Content_Type="t" * 256)
        for path in (f"/v1/state/{receiver}?erase=true", f"/v1/send/{key}/in", "", "?q"):
            self.send_from(key, receiver, b"", path=path)
        self.wait_states(key)
        self.assertEqual([(each.path, len(each.body)) for each in self.apps.requests[receiver]], [
            ("/" + "p" * 2047, MESSAGE_BYTES), (f"/v1/state/{receiver}?erase=true", 0), (f"/v1/send/{key}/in", 0), ("/", 0), ("/?q", 0)])

    def test_a_full_outbox_takes_only_replacements_until_a_message_leaves(self):
        for body, most in ((b"", OUTBOX_MESSAGES), (b"x" * MESSAGE_BYTES, OUTBOX_BYTES // MESSAGE_BYTES - 1)):
            name = {} if body else {"Ringside_Name": "n"}  # only named messages are limited in number
            key = self.key(self.a)
            self.sent(send(self.a, key, body, Ringside_Name="n", **LATER))
            for first in range(1, most, 100):
                self.turn(key, lambda request: [self.sent(request.send(f"to{number}", body, **name, **LATER))
                                                for number in range(first, min(first + 100, most))] and 200)
            self.assertEqual(outcome(send(self.b, key, body, **dict.fromkeys(name, "other"))), (429, "outbox_full"))
            self.turn(key, lambda request: self.assertEqual(outcome(request.send("other", body, **name)), (429, "outbox_full")))
            self.sent(send(self.a, key, body, Ringside_Name="n", **LATER))
            self.assertEqual(call(self.a, "DELETE", f"/v1/messages/{key}/n?receiver={key}").status, 204)
            self.sent(send(self.a, key, body, **name, **LATER))
            self.assertEqual(call(self.a, "POST", f"/v1/state/{key}?erase=true").json(), {"messages": most})

    def test_a_full_outbox_empties_although_its_handler_sends(self):
        def pass_on(request):
            self.sent(request.send(receiver, request.body))

        hold, body, most = Hold(self, after=pass_on), b"x" * MESSAGE_BYTES, OUTBOX_BYTES // MESSAGE_BYTES - 1
        key, receiver = self.key(handler=hold), self.key(handler=lambda _: 200)
        self.assertEqual([send(self.a, key, body).status for _ in range(most + 1)], [202] * most + [429])
        hold.release()
        for count in range(most):  # not by listing the outbox, which reads all its megabytes each time
            self.wait(lambda count=count: len(self.bodies(receiver)) > count, "the next message has been passed on")
        self.wait_states(key)
        self.assertEqual(len(self.bodies(receiver)), most)

    def test_the_turns_of_messages_fill_an_outbox_to_twice_its_limit(self):
        def fill(request):
            statuses.extend(request.send("other", b"x" * MESSAGE_BYTES, **LATER).status for _ in range(most // 3 + 1))

        statuses, most = [], 2 * OUTBOX_BYTES // MESSAGE_BYTES - 1
        key = self.key(self.a, handler=fill)
        self.send_from(self.key(self.a), key, b"1", b"2", b"3")
        self.wait(lambda: len(statuses) >= most + 3, "three handlers have sent")
        self.assertEqual(statuses, [202] * most + [429] * 3)

    def test_the_command_line_sends_lists_retries_cancels_and_erases(self):
        ringside, key = self.ringside, self.key(self.b, fail_first(400))
        dead = ringside("send", key, "/in?q", "-d", "1", "-H", "Content-Type: text/x").strip()
        later = ringside("send", key, "/later", "--delay", "1h", "--every", "24h", "--name", "nightly").strip()
        self.wait_states(key, "waiting", "dead")
        self.assertEqual(self.apps.requests[key][0].headers["Content-Type"], "text/x")
        self.assertRegex(ringside("messages", key), rf"{later} +nightly +{key} +/later +waiting.*\n{key} +{dead} .*/in\?q +dead .*status 400")
        self.assertEqual([each in ringside("messages", "--failing") for each in (dead, later)], [True, False])
        ringside("messages", key, "--retry", dead)
        self.wait_value(key, b"1")
        ringside("messages", key, "--cancel", "nightly")
        self.assertIn("no message", ringside("messages", key, "--cancel", "nightly", code=4))
        ringside("messages", "--cancel", "nightly", code=2)
        self.assertIn("100ms", ringside("send", key, "/in", "--every", "1ms", code=1))
        ringside("send", key, "/in", "--delay", "1h")
        self.assertIn("erased 1 message ", ringside("state", "rm", key, "--all"))


class Faults(OwnMembers):
    def lose_reply(self):
        """Leaves a store in which a message has had its effect and is still stored. Returns sender and receiver."""
        self.start("a", "--state-idempotency-ttl", "0s")
        hold = Hold(self)
        key, receiver = self.key(), self.key(handler=hold)
        self.send_from(key, receiver, b"1")
        self.sql("CREATE TABLE kept AS SELECT * FROM ringside_messages")
        hold.release()
        self.wait_states(key)
        self.a.kill()
        for statement in ("INSERT INTO ringside_messages SELECT * FROM kept", "DROP TABLE kept",
                          f"UPDATE ringside_state SET next_message = 1 WHERE key = '{key}'"):
            self.sql(statement)
        return key, receiver

    def test_a_copy_of_the_store_has_messages_and_receipts(self):
        key, receiver = self.lose_reply()
        copy = f"file:{self.folder}/copy.db"
        for words in ([], ["--replace"]):
            code, _, said = run("state", "copy", *words, store_of(self.folder), copy)
            self.assertEqual(code, 0, said)
        self.a.flags[1] = copy
        self.restart(self.a)
        self.wait(lambda: metric(self.a, 'ringside_messages_total{result="delivered"}') == 1, "the message of the copy is delivered")
        self.wait_states(key)
        self.assertEqual((self.value(receiver), self.bodies(receiver)), (b"1", [b"1"]))

    def test_a_restored_backup_delivers_its_messages_again(self):
        self.start()
        key, receiver = self.key(), self.key(handler=lambda _: 503)
        self.send_from(key, receiver, b"1")
        self.wait_states(key, "failing")
        backup = f"file:{self.folder}/backup.db"
        self.a.kill()
        self.assertEqual(run("state", "copy", store_of(self.folder), backup)[0], 0)
        self.apps.handlers[receiver] = append
        self.restart(self.a)
        self.wait_states(key)
        self.a.kill()
        self.assertEqual(run("state", "copy", "--replace", backup, store_of(self.folder))[0], 0)
        self.restart(self.a)
        self.wait_states(key)
        self.assertEqual(self.value(receiver), b"1")

    def test_a_burst_of_messages_does_not_overload_an_app_with_few_slots(self):
        self.start("a", "--app-max-concurrency", "1", "--app-queue", "1")
        key, receivers = self.key(), [self.key() for _ in range(16)]
        self.assertEqual(self.turn(key, lambda request: [self.sent(request.send(each)) for each in receivers] and 200).status, 200)
        self.wait_states(key)
        self.assertEqual([metric(self.a, f'ringside_messages_total{{result="{each}"}}') for each in ("delivered", "failed")], [16, 0])

    def test_a_message_that_is_gone_counts_as_failed_only_if_it_has_run(self):
        def erase_and_set(request):
            call(self.a, "POST", f"/v1/state/{request.key}?erase=true", **request.chain)
            return 200, {"Ringside-State": "new"}

        self.start()
        hold = Hold(self)
        key = self.key(handler=hold)
        self.in_background(self.post, key)
        hold.arrived()
        first, _ = (self.sent(send(self.a, key)) for _ in range(2))
        self.wait(lambda: "turn" in self.steps(key), "the message waits for its turn")
        cancel(self.a, key, first)
        hold.release()
        self.wait_states(key)
        self.sent(send(self.a, erased := self.key(handler=erase_and_set)))
        self.assert_logs(self.a.daemon, f'message_failed key={erased} receiver={erased} path=/in cause="an attempt stored nothing')
        self.assertEqual(metric(self.a, 'ringside_messages_total{result="failed"}'), 1)

    def test_overloads_are_no_failures(self):
        self.start("a", "--app-max-concurrency", "1", "--app-queue", "0", *PATIENT)
        hold, key = Hold(self), self.key()
        self.in_background(self.turn, self.key(), hold)
        hold.arrived()
        self.sent(send(self.a, key))
        self.wait(lambda: self.steps(key) == ["queue"], "the message waits for the app")
        self.assertEqual((self.listed(key, "failures"), metric(self.a, 'ringside_messages_total{result="failed"}')), ([None], 0))
        hold.release()
        self.wait_value(key, b"m")

    def test_an_app_that_hangs_with_hundreds_of_keys_does_not_block_the_messages_of_another_member(self):
        a, b = self.start("ab", *PATIENT)
        hold = Hold(self)
        for _ in range(13):
            receivers = [self.key(b, hold) for _ in range(16)]
            self.turn(self.key(a), lambda request, receivers=receivers: [self.sent(request.send(each)) for each in receivers] and 200)
        self.wait(lambda: len(hold.requests) == 128, "the limit for one member is reached")
        self.sent(send(a, key := self.key(a)))
        self.wait_value(key, b"m")
        self.assertEqual(len(hold.requests), 128)

    def test_a_few_receivers_that_hang_with_many_senders_do_not_block_their_member(self):
        a, b = self.start("ab", *PATIENT)
        hold = Hold(self)
        receivers = [self.key(b, hold) for _ in range(OUTBOX_IN_FLIGHT)]
        for _ in range(RECEIVER_IN_FLIGHT + 1):
            self.turn(self.key(a), lambda request: [self.sent(request.send(each)) for each in receivers] and 200)
        self.send_from(self.key(a), other := self.key(b), b"m")
        self.wait_value(other, b"m")

    def test_a_message_is_dead_after_a_day_of_failures_which_are_counted_and_logged(self):
        self.start()
        key, receiver = self.key(), self.key(handler=lambda request: 503 if request.body == b"1" else append(request))
        self.send_from(key, receiver, b"1", b"2", path="/in?secret")
        self.wait_states(key, "failing", "waiting")
        self.assertGreaterEqual(metric(self.a, 'ringside_messages_total{result="failed"}'), 1)
        self.assert_logs(self.a.daemon, f'message_failed key={key} receiver={receiver} path=/in cause="status 503"')
        self.a.kill()
        self.sql(f"UPDATE ringside_messages SET failing_since = failing_since - {24 * 3_600_000} WHERE failures > 0")
        self.restart(self.a)
        self.wait_states(key, "dead")
        self.assertEqual([metric(self.a, f'ringside_messages_total{{result="{each}"}}') for each in ("delivered", "failed", "dead")], [1, 0, 1])
        self.assert_logs(self.a.daemon, f"message_dead key={key} receiver={receiver} path=/in ")
        self.assertEqual(self.value(receiver), b"2")

    def test_a_receiver_that_hangs_with_hundreds_of_senders_does_not_block_another_key(self):
        self.start("a", *PATIENT)
        hold = Hold(self)
        receiver, other = self.key(handler=hold), self.key()
        senders = [self.key() for _ in range(1020)]
        together = threading.Barrier(RECEIVER_IN_FLIGHT)  # after a second the receiver would get no further delivery
        at_once(lambda key: self.turn(key, lambda request: (self.sent(request.send(receiver, b".")), together.wait(WAIT_SECONDS)) and 200),
                senders[:RECEIVER_IN_FLIGHT])
        at_once(lambda part: [self.send_from(key, receiver, b".") for key in senders[RECEIVER_IN_FLIGHT + part::4]], range(4))
        self.send_from(self.key(), other, b"m")
        self.wait_value(other, b"m")
        self.assertEqual(len(self.steps(receiver)), RECEIVER_IN_FLIGHT)
        self.assertEqual(call(self.a, "GET", "/v1/messages?failing=true").json()["messages"], [])
        self.assertEqual(cancel(self.a, senders[500], self.listed(senders[500], "id")[0]).status, 204)
        hold.release()
        self.wait(lambda: not call(self.a, "GET", "/v1/messages?limit=1").json()["messages"], "all messages are delivered")
        self.assertEqual(self.value(receiver), b"." * (len(senders) - 1))
        self.assertEqual(metric(self.a, 'ringside_messages_total{result="failed"}'), 0)
