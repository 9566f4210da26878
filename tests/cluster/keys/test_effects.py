"""Ringside-Effects, and the characters of Ringside-State (config/guide/concepts/effects.md). ../streams has the cases with appends."""
import json

import pytest

from keyed import state
from senders import SharedMembers, call, outcome, send

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
REFUSED = (502, "effect_refused")


def effects(*listed, status=200):
    """A handler that also sets the value."""
    return lambda _: (status, {"Ringside-State": "v", "Ringside-Effects": json.dumps(listed)})


class Effects(SharedMembers):
    def test_a_send_has_the_options_and_the_trace_of_the_same_call(self):
        key, receiver = self.key(), self.key()
        options = {"name": "n", "delay": "2040-01-01T00:00:00Z", "cron": "0 2 * * *", "timeout": "5m", "max_attempts": 3, "on_dead": "/d"}
        self.turn(key, effects({"send": receiver, "path": "/in", "text": "m", "type": "a/b", **options}))
        by_effect = call(self.a, "GET", f"/v1/messages/{key}/n").json()
        self.assertEqual((self.turn(key, effects({"cancel": "n", "receiver": receiver})).status, self.listed(key)), (200, []))
        self.send_from(key, receiver, b"m", Content_Type="a/b", **{f"Ringside_{name}": str(value) for name, value in options.items()})
        self.assertEqual({**by_effect, "id": 0}, {**call(self.a, "GET", f"/v1/messages/{key}/n").json(), "id": 0})
        trace = {"traceparent": f"00-{'1' * 32}-{'2' * 16}-01", "tracestate": "a=1", "baggage": "b=2"}
        self.turn(key, effects({"send": receiver, "text": "m"}), **trace)
        self.wait_value(receiver, b"m")
        self.assertEqual({name: self.apps.requests[receiver][0].headers[name] for name in trace}, trace)

    def test_a_long_baggage_of_the_client_does_not_reach_the_receiver(self):
        receiver = self.key()
        self.turn(self.key(), effects({"send": receiver, "text": "m"}), baggage="a=1,b=" + "x" * 2000, tracestate="c=" + "x" * 2000)
        self.wait_value(receiver, b"m")
        self.assertEqual([self.apps.requests[receiver][0].headers[name] for name in ("baggage", "tracestate")], ["a=1", None])

    def test_a_turn_has_the_limit_of_its_calls(self):
        answer = self.turn(self.key(), lambda request: post_effects(request, delayed("k", 9998)) and effects(*[{"send": "k"}] * 3)(request))
        self.assertRegex(answer.json()["detail"], "effect 3 .*outbox_full")

    def test_a_delivery_with_a_wrong_effect_fails(self):
        key = self.key(handler=effects({"cancel": "none"}))
        self.sent(send(self.a, key, Ringside_Max_Attempts="1"))
        self.assertEqual(self.wait_failures(key)["cause"], "effect_refused")

    def test_a_value_reaches_the_app_in_ascii_or_is_announced(self):
        for value, expected in (('["Käse 😀", 1.50, "\\ud83d"]', '["K\\u00e4se \\ud83d\\ude00", 1.50, "\\ud83d"]'), ("Käse", None), (f'"{"ä" * 1000}"', None)):
            key = self.key(handler=lambda _: (200, {"Ringside-State": "v"}))
            state(self.a, key, "PUT", value.encode())
            status, headers = self.post(key).status, self.apps.requests[key][0].headers
            self.assertEqual((status, headers["Ringside-State"], headers["Ringside-State-Length"]),
                             (200, expected, None) if expected else (502, None, str(len(value.encode()))))


def post_effects(request, listed):
    body = listed if isinstance(listed, bytes) else json.dumps(listed).encode()
    return call(request.host, "POST", "/v1/effects", body, **request.chain)


def delayed(receiver, count, **options):
    return [{"send": receiver, "delay": "1h", "text": str(number), **options} for number in range(count)]


class Lists(SharedMembers):
    """POST /v1/effects"""

    def turn_with(self, key, *lists, status=200):
        """Returns the turn's response, and those of its calls. The handler ignores their errors."""
        calls = []
        answer = self.turn(key, lambda request: calls.extend(post_effects(request, each) for each in lists) or (status, {"Ringside-State": "v"}))
        return answer, calls

    def test_lists_join_the_turn_in_order_and_before_the_header(self):
        key, receiver = self.key(self.b), self.key()
        sends = [{"send": receiver, "text": f"{number % 10}", "path": "/in?" + "x" * 900} for number in range(120)]

        def handler(request):
            for listed in (sends[:100], [], sends[100:], [{"put": "item", "json": "é]\","}]):
                self.assertEqual(post_effects(request, listed).status, 202)
            self.assert_nothing_sent(key, receiver)
            return 200, {"Ringside-Effects": json.dumps([{"send": receiver, "text": "!"}])}

        self.assertEqual(self.turn(key, handler).status, 200)
        self.wait_value(receiver, b"0123456789" * 12 + b"!")
        self.assertEqual(call(self.a, "GET", f"/v1/items/{key}/item").json(), "é]\",")

    def test_a_failed_turn_stores_none_of_its_list(self):
        key = self.key()
        answer, (posted,) = self.turn_with(key, delayed("k", 3), status=503)
        self.assertEqual((answer.status, posted.status, self.listed(key)), (503, 202, []))

    def test_a_refused_list_names_the_effect_and_fails_the_turn(self):
        good = delayed("k", 900)
        for listed, status, words in ((good + [{"send": "k", "cron": "never"}], 400, r"effect 901 \(send\).*'cron'"),
                                      (good + [{"sned": "k"}], 400, "effect 901 must be an object with"),
                                      (good + [{"cancel": "none"}], 404, r"effect 901 \(cancel\)"),
                                      (json.dumps(good).encode()[:-1], 400, "malformed at effect 900"),
                                      (b"", 400, "JSON array"), (b'{"send": "k"}', 400, "JSON array"),
                                      (b"[" * 1_000_000 + b"]" * 1_000_000, 400, "effect 1 must be an object")):
            key = self.key()
            answer, (posted, later) = self.turn_with(key, listed, delayed("k", 1))
            self.assertEqual((posted.status, later.status, outcome(answer)), (status, 202, REFUSED), words)
            self.assertRegex(posted.json()["detail"], words)
            self.assertEqual((self.listed(key), self.value(key)), ([], None))
            self.assertEqual(self.turn_with(key, delayed("k", 1))[0].status, 200)

    def test_a_body_can_have_32_mib(self):
        for size, statuses in ((32 << 20, (202, 200)), ((32 << 20) + 1, (413, 502))):
            answer, (posted,) = self.turn_with(self.key(), json.dumps(delayed("k", 1)).encode().ljust(size))
            self.assertEqual((posted.status, answer.status), statuses)

    def test_a_response_that_overtakes_its_list_commits_all_of_it_or_nothing(self):
        key, calls = self.key(), []
        listed = delayed("k", 1) + [{"cancel": "none", "if_exists": True}] * 20_000 + delayed("k", 1)

        def handler(request):
            calls.append(self.in_background(post_effects, request, [{"put": "begun", "json": 1}, *listed]))
            self.wait(lambda: call(request.host, "GET", f"/v1/items/{key}/begun", **request.chain).status == 200, "the list has begun")

        answer = self.turn(key, handler)
        self.assertIn((answer.status, calls[0].result().status, len(self.listed(key))), ((200, 202, 2), (502, 409, 0)))

    def test_a_list_needs_a_turn(self):
        key = self.key()
        self.turn(key, lambda _: None)
        for headers in ({}, self.apps.requests[key][0].chain):
            answer = call(self.apps.requests[key][0].host, "POST", "/v1/effects", json.dumps(delayed(key, 1)).encode(), **headers)
            self.assertEqual(outcome(answer), (409, "conflict"))
            self.assertIn("Ringside-Call-Chain", answer.json()["detail"])
        self.assertEqual((self.listed(key), call(self.a, "GET", "/v1/effects").status), ([], 405))
