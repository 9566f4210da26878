"""What an operator learns about one key: its recent turns, the lists of what it has, and `ringside inspect`."""
import base64
import contextlib
import datetime
import http.client
import json
import signal
import socket
import struct
import sys

import pytest

from keyed import WAIT_SECONDS, state
from senders import CRASH, Hold, OwnMembers, SharedMembers, SharedMembersOnServer, SharedMembersWithGateway, call, outcome, respond, send, stop_daemon
from support import ROOT, route
from api.test_api import DocumentSteps
from keys.test_slow_keys import activity

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
SHOWN = 32  # reads in an answer, and as many other turns
KEPT = 16_384  # turns of a worker
MIB = 1 << 20
CONTROLS = "\x1b[2J\x1b]0;title\x07\r\b\x7f\u009b31m"


class HistorySteps(DocumentSteps):
    def documented(self, schema, value):
        self.fits(self.document(), {"$ref": f"#/components/schemas/{schema}"}, value, schema)
        return value

    def turns(self, key, count):
        """Returns the key's turns, the oldest first. A client may have its response before the turn is recorded."""
        seen = self.wait(lambda: len((found := activity(self.a, key))["turns"]) >= count and found, f"{key} has {count} turns")
        self.assertEqual(len(seen["turns"]), count, seen["turns"])
        return self.documented("KeyActivity", seen)["turns"][::-1]

    def inquire(self, host, key, silent=()):
        """A member that answers late counts as silent too."""
        return self.wait(lambda: (seen := call(host, "GET", f"/v1/keys?key={key}").json())["silent"] == list(silent) and seen, f"only {silent} are silent")

    def failures(self, key, *counts):
        """Returns the key's failed turns, the oldest first, once they have these counts."""
        def has_counts():
            found = activity(self.a, key)
            return [each["count"] for each in found["failed_turns"][::-1]] == list(counts) and found

        seen = self.wait(has_counts, f"the failures of {key} have the counts {counts}")
        return self.documented("KeyActivity", seen)["failed_turns"][::-1]

    def assert_turns(self, key, fields, *rows):
        self.assertEqual([tuple(turn.get(name) for name in fields.split()) for turn in self.turns(key, len(rows))], list(rows))

    def version(self, key):
        return state(self.a, key)["ETag"].strip('"')

    def inspect(self, key):
        return json.loads(self.ringside("inspect", key, "-o", "json"))

    def pages(self, path, schema):
        page = self.documented(schema, call(self.a, "GET", path).json())
        return [page, *(self.pages(page["next"], schema) if "next" in page else [])]


class RecentTurns(HistorySteps, SharedMembersWithGateway):
    def test_every_member_shows_a_request_with_the_version_that_it_has_made(self):
        key = self.key(self.b)
        call(self.a, "POST", route(key, "/pay?card=secret"), b"v", X_Request_Id="r1")
        turn, = self.turns(key, 1)
        for host in (self.b, self.gateway):
            self.assertEqual([each["request_id"] for each in self.inquire(host, key)["turns"]], ["r1"])
        self.assertAlmostEqual(datetime.datetime.fromisoformat(turn.pop("at")), datetime.datetime.now(datetime.UTC),
                               delta=datetime.timedelta(minutes=5))
        self.assertGreaterEqual(turn.pop("took_ms"), turn.pop("waited_ms"))
        self.assertEqual(turn, {"kind": "request", "method": "POST", "path": "/pay", "status": 200, "node": "b",
                                "version": self.version(key), "changed": True, "request_id": "r1",
                                "trigger": {"kind": "client", "name": "127.0.0.1"}})

    def test_only_a_turn_that_sets_or_deletes_the_value_has_changed_it(self):
        key = self.key(self.b)
        self.post(key)
        self.post(key, b"1")
        first = self.version(key)
        call(self.a, "GET", route(key))
        self.turn(key, respond(Ringside_Alarm="1h"))
        self.turn(key, lambda request: request.state("PUT", b"2").status)
        second = self.version(key)
        for _ in range(2):
            self.turn(key, respond(Ringside_State=""))
        self.assert_turns(key, "method changed version", ("POST", False, None), ("POST", True, first), ("GET", False, first),
                          ("POST", False, first), ("POST", True, second), ("POST", True, None), ("POST", False, None))

    def test_a_negative_lifetime_is_a_deletion(self):
        self.post(key := self.key(self.b), b"v")
        first = self.version(key)
        self.turn(key, respond(Ringside_State_TTL="-1s"))
        self.assert_turns(key, "changed version", (True, first), (True, None))

    def test_a_changing_call_and_an_alarm_are_turns_and_a_reading_call_is_none(self):
        key = self.key(self.b)
        state(self.a, key)
        state(self.a, key, "PUT", b"v", Ringside_Alarm="0s")
        self.assertCountEqual([(turn["kind"], turn["method"], turn["status"], turn["changed"], turn["version"]) for turn in self.turns(key, 2)],
                              [("call", "PUT", 204, True, self.version(key)), ("alarm", "POST", 200, False, self.version(key))])

    def test_each_attempt_of_a_message_is_a_turn_of_its_receiver(self):
        results = iter([503, (200, {"Ringside-State": "v"})])
        sender, receiver = self.key(self.a), self.key(self.b, lambda _: next(results))
        self.send_from(sender, receiver, b"m")
        self.assert_turns(receiver, "kind path status changed node", ("message", "/in", 503, False, "b"), ("message", "/in", 200, True, "b"))
        self.assert_turns(sender, "kind changed", ("request", False))

    def test_a_failed_handler_has_changed_nothing(self):
        key = self.key(self.b)
        self.turn(key, respond(status=500, Ringside_State="lost"))
        self.turn(key, lambda _: CRASH)
        self.turn(key, respond(Ringside_State="lost", Ringside_Alarm="nonsense"))
        self.assert_turns(key, "error changed version", (None, False, None), ("app_error", False, None), ("app_error", False, None))
        self.assertEqual(self.turns(key, 3)[0]["status"], 500)

    def test_a_stored_answer_is_marked(self):
        key = self.key(self.b)
        for _ in range(2):
            self.post(key, b"v", Idempotency_Key="1")
        self.assert_turns(key, "status replayed changed", (200, None, True), (200, True, False))

    def test_the_change_of_a_turn_whose_client_has_left_is_shown(self):
        for owner in (self.a, self.b):
            key = self.key(owner, hold := Hold(self))
            with socket.create_connection(("127.0.0.1", self.a.api_port), WAIT_SECONDS) as client:
                client.sendall(f"POST {route(key)} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv".encode())
                hold.arrived()
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # the close is a reset
            self.turns(key, 0)
            hold.release()
            self.wait_value(key, b"v")
            self.assert_turns(key, "status changed version", (200, True, self.version(key)))

    def test_timeouts_show_whether_the_handler_has_run(self):
        key = self.key(self.a, hold := Hold(self))
        self.assertEqual(self.value(key), None)  # the request need not wait for the store
        ran = self.post(key, b"v", Ringside_Timeout="2s")
        hold.arrived()
        waited = self.post(key, Ringside_Timeout="1s")  # the wait for a body would use up a part of that time
        self.assertGreaterEqual(self.turns(key, 1)[0]["waited_ms"], 500)
        hold.release()
        self.assert_turns(key, "error changed", (waited["Ringside-Error"], False), (ran["Ringside-Error"], True))
        last = self.turns(key, 2)[-1]
        self.assertEqual((ran.status, last["status"]), (504, 200))
        self.assertGreaterEqual(last["took_ms"], 2000)

    def test_a_change_is_unknown_if_the_request_ends_before_the_store_answers(self):
        for method, path in (("POST", route), ("PUT", "/v1/state/{}".format)):
            self.post(key := self.key(self.a), b"v")
            with self.locked(key):
                self.assertEqual(call(self.a, method, path(key), b"w", Ringside_Timeout="1s").status, 504)
                last = self.turns(key, 2)[-1]
            self.assertEqual((last["method"], last["changed"], last["version"]), (method, None, None))
            self.assertIn("maybe changed", self.ringside("inspect", key))
            self.wait(lambda: state(self.a, key).status == 200, "the late write has ended")  # until then changes are refused

    def test_reads_do_not_displace_a_get_or_an_event_stream_that_has_changed_the_value(self):
        key = self.key(self.a)
        call(self.a, "GET", route(key, "/get"), b"1")
        call(self.a, "GET", route(key, "/events"), b"2", Accept="text/event-stream")
        for _ in range(SHOWN):
            call(self.a, "GET", route(key, "/read"))
        self.assert_turns(key, "path changed", ("/get", True), ("/events", True), *[("/read", False)] * SHOWN)

    def test_an_event_stream_that_changes_nothing_is_no_turn(self):
        key = self.key(self.b)
        self.assertEqual(call(self.a, "GET", route(key), Accept="text/event-stream").status, 200)
        self.post(key)
        self.assert_turns(key, "method", ("POST",))

    def test_a_long_path_and_a_long_id_are_cut(self):
        key = self.key(self.b)
        call(self.a, "POST", route(key, "/" + "p" * 200), X_Request_Id="i" * 100)
        self.assert_turns(key, "path request_id", ("/" + "p" * 71, "i" * 36))

    def test_an_erasure_leaves_the_turns_which_have_no_content(self):
        key = self.key(self.b)
        call(self.a, "POST", route(key, "/rename?to=Evelyn"), b"Evelyn")
        call(self.a, "POST", f"/v1/state/{key}?erase=true")
        self.assert_turns(key, "kind changed", ("request", True), ("call", True))
        self.assertNotIn("Evelyn", str(activity(self.a, key)))

    def test_a_busy_key_shows_its_newest_turns_and_its_reads_do_not_displace_the_others(self):
        busy, count = self.key(self.a), 3 * SHOWN
        for method in ("POST", "GET"):
            for number in range(count):
                call(self.a, method, route(busy, f"/{number}"))
        self.wait(lambda: not self.steps(busy), "the last request has ended")
        self.assert_turns(busy, "method path", *((method, f"/{number}") for method in ("POST", "GET") for number in range(count - SHOWN, count)))


class ChangingMembers(HistorySteps, OwnMembers):
    def test_the_turns_of_a_key_that_moves_are_in_order_and_a_silent_member_is_named(self):
        a, b = self.start("ab")
        key = self.key(b)
        self.post(key, b"1")
        for method, owner in (("POST", "a"), ("DELETE", "b")):
            call(b, method, "/v1/drain")
            self.wait(lambda owner=owner: a.owner(key) == b.owner(key) == owner, f"{owner} owns the key")
            self.assertEqual(self.post(key, b"2").status, 200)
        self.assertEqual([turn["node"] for turn in self.turns(key, 3) if turn["changed"]], ["b", "a", "b"])

        stop_daemon(b)
        seen = self.inquire(a, key, silent=["b"])
        b.daemon.kill(signal.SIGCONT)
        self.assertEqual([turn["node"] for turn in seen["turns"]], ["a"])


class Values(HistorySteps, SharedMembers):
    def setUp(self):
        super().setUp()
        self.prefix = self.key() + ":"

    def put(self, **values):
        for name, value in values.items():
            self.assertEqual(state(self.b, self.prefix + name, "PUT", value).status, 204)

    def values(self, query):
        """Returns each page that has keys as {name: value}. A value is bytes if it came in base64."""
        return [{item["key"].removeprefix(self.prefix): base64.b64decode(item["value"]) if "value_encoding" in item else item.get("value")
                 for item in page["keys"]} for page in self.pages(f"/v1/state?prefix={self.prefix}&{query}", "StateKeys") if page["keys"]]

    def test_text_is_a_string_and_other_bytes_are_base64(self):
        texts = {"json": '{"a": 1}', "wide": "gr\u00fcn \U0001f375", "controls": "\0" + CONTROLS, "large": "x" * 5000}
        others = {"all": bytes(range(256)) * 20, "cut": b"tea \xf0\x9f", "surrogate": b"\xed\xa0\x80"}
        self.put(**{name: text.encode() for name, text in texts.items()}, **others)
        self.assertEqual(self.values("values=true"), [texts | others])
        for query in ("", "values=false"):
            self.assertEqual(self.values(query), [dict.fromkeys(texts | others)])

    def test_further_pages_have_values_too(self):
        self.put(a=b"1", b=b"2", c=b"3")
        self.assertEqual(self.values("values=true&limit=2"), [{"a": "1", "b": "2"}, {"c": "3"}])

    def test_a_page_ends_once_its_values_exceed_4_mib(self):
        self.put(**{name: name.encode() * (MIB - 1) for name in "abcdefg"})
        pages = self.values("values=true")
        self.assertEqual(["".join(page) for page in pages], ["abcde", "fg"])
        self.assertTrue(all(value == name * (MIB - 1) for page in pages for name, value in page.items()))
        self.assertEqual(len(self.values("")), 1)

    def test_a_key_without_a_value_shows_none_and_an_expired_one_only_on_demand(self):
        self.sent(send(self.a, self.prefix + "message", Ringside_Delay="1h"))
        for name, headers in {"expired": {}, "alarm": {"Ringside_Alarm": "1h"}}.items():
            state(self.a, self.prefix + name, "PUT", b"old", Ringside_State_TTL="1ms", **headers)
        self.wait(lambda: self.values("values=true") == [{"alarm": None, "message": None}], "the values have expired")
        self.assertEqual(self.values("values=true&expired=true")[0]["expired"], "old")

    def test_stored_answers_have_no_values(self):
        self.assertEqual(outcome(call(self.a, "GET", "/v1/state?values=true&answered=true")), (400, "bad_request"))

    def test_the_command_prints_a_line_for_each_value_and_no_control_character(self):
        self.put(a=b"green tea", b=f"x\n{CONTROLS}".encode(), c=b"\xff\x9b")
        _, *lines = self.ringside("state", "ls", self.prefix, "--values").splitlines()
        self.assertEqual([line.isprintable() for line in lines], [True] * 3, lines)
        self.assertIn("green tea", lines[0])
        self.assertNotIn("green tea", self.ringside("state", "ls", self.prefix))


class ValuesOnServer(Values, SharedMembersOnServer):
    pass


class Inspect(HistorySteps, SharedMembersWithGateway):
    def test_a_message_moves_the_time_of_the_last_write_but_not_the_version(self):
        state(self.a, key := self.key(), "PUT", b"v")
        before = self.inspect(key)["state"]
        self.sent(send(self.a, key, Ringside_Delay="1h"))
        after = self.inspect(key)["state"]
        self.assertEqual(after["version"], before["version"])
        self.assertGreater(after["changed"], before["changed"])
        self.assertRegex(self.ringside("inspect", key), f"\nwritten +{after['changed']}")

    def test_only_the_beginning_of_a_long_value_is_printed(self):
        key, value = self.key(), "first" + "\u20ac" * 20_000 + "last"
        state(self.a, key, "PUT", value.encode())
        text = self.ringside("inspect", key)
        self.assertEqual(("first" in text, "\u20aclast" in text), (True, False))
        self.assertEqual(self.inspect(key)["state"]["value"], value)


class InspectOnServer(Inspect, SharedMembersOnServer):
    pass


class WithoutStore(HistorySteps, OwnMembers):
    def test_turns_have_no_version_and_the_other_parts_say_what_is_missing(self):
        self.a = self.apps.add(self, self.cluster, "a", "--app-key-concurrency", "1")
        self.cluster.start()
        call(self.a, "POST", route("k", "/pay"))
        self.assert_turns("k", "path status version changed", ("/pay", 200, None, False))
        text = self.ringside("inspect", "k")
        self.assertIn("/pay", text)
        self.assertIn("store", text)

    @pytest.mark.nightly
    def test_a_key_with_more_turns_than_a_worker_keeps_does_not_displace_other_keys(self):
        self.a = self.cluster.add("a", app_command=[sys.executable, ROOT / "tests" / "apps" / "counter.py"],
                                  flags=["--app-key-concurrency", "1", "--workers", "1"])
        self.cluster.start()
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.a.api_port, timeout=WAIT_SECONDS)) as client:
            for key in ["quiet", *["busy"] * (KEPT + 1)]:
                client.request("GET", route(key))
                client.getresponse().read()
        self.assertEqual(activity(self.a, "busy")["turns"][0]["status"], 200)
        self.turns("quiet", 1)
