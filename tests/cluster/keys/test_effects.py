"""Ringside-Effects, and the characters of Ringside-State (config/guide/concepts/effects.md). ../streams has the cases with appends."""
import json

import pytest

from keyed import state
from senders import SharedMembers, call, send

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
        answer = self.turn(self.key(), effects(*[{"send": "k"}] * 1001))
        self.assertRegex(answer.json()["detail"], "effect 1001 .*outbox_full")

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
