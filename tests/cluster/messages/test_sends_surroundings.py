"""Messages together with other features: the ingress, keys that stay, traces and gRPC."""
import json
import subprocess
import sys

import pytest

from keyed import WAIT_SECONDS
from senders import OwnMembers, send
from stores import store_of
from support import ROOT, fetch, free_port, route
from messages.test_sends import FORGED
from keys.test_state_grpc import PROGRAM as GRPC_PROGRAM
from obs.test_traces import new_trace, traceparent

sys.path.insert(0, str(ROOT / "tests" / "support"))
from otlp import Receiver  # noqa: E402

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]


class Surroundings(OwnMembers):
    def test_no_client_sets_the_fields_of_a_delivery_or_sends_through_the_ingress(self):
        port = free_port()
        self.a = self.add("a", "--listen-ingress", f"127.0.0.1:{port}", "--routes", '[{match: "/**", key: "{header:X-Key}"}]')
        b = self.add("b")
        self.restart(self.a, b)
        for key in (self.key(self.a), self.key(b)):
            for fields in (FORGED, {name.replace("-", "_"): value for name, value in FORGED.items()}):
                self.a.get(route(key), method="POST", body=b".", headers=fields)
                fetch(port, f"/v1/send/{key}/in", "POST", fields | {"X-Key": key, "Ringside-Delay": "1h"}, b".")
            message = self.sent(send(self.a, key, b".", **FORGED))
            self.wait_states(key)
            self.assertEqual(self.value(key), b".....")  # no forged id has counted as a receipt
            forged = {name.lower() for name in (*FORGED, "Ringside-Delay")}
            self.assertEqual([value for request in self.apps.requests[key] for name, value in request.headers.items()
                              if name.lower().replace("_", "-") in forged], [message])

    def test_a_key_that_stays_gets_and_sends_its_messages_at_its_holder(self):
        port, routes = free_port(), ["--routes", '[{match: "/{room}", key: "{room}", pin: true}]']
        self.start("a", "--listen-ingress", f"127.0.0.1:{port}", *routes)
        rooms = [f"room-{number}" for number in range(30)]
        self.assertEqual({fetch(port, f"/{room}").status for room in rooms}, {200})
        b = self.add("b", "--listen-ingress", "127.0.0.1:0", *routes)
        self.restart(b)
        room, key = next(room for room in rooms if b.owner(room) == "b"), self.key(b)
        self.send_from(key, room, b"1")
        self.wait_states(key)
        self.sent(send(b, room, b"2"))
        self.send_from(room, key, b"m", Ringside_Delay="2500ms")  # so late that only a poll finds it
        self.wait_states(room)
        self.assertEqual((self.value(room), self.bodies(key), {each.host.name for each in self.apps.requests[room]}), (b"12", [b"m"], {"a"}))

    def test_a_message_continues_the_trace_of_its_sender_and_a_delayed_one_links_to_it(self):
        spans = self.enterContext(Receiver())
        spans.start()
        a, b = self.start("ab", environment={"OTEL_EXPORTER_OTLP_ENDPOINT": spans.url})
        key, now, later, trace = self.key(a), self.key(b), self.key(b), new_trace()

        def span_at_a(trace, name):
            return self.wait(lambda: [each for each in spans.of_trace(trace) if (each.name, each.member) == (name, "a")], f"a span {name}")[0]

        self.turn(key, lambda request: (request.send(now), request.send(later, Ringside_Delay="1ms")) and None, **traceparent(trace))
        self.wait_states(key)
        traces = [self.apps.requests[each][0].headers["traceparent"].split("-")[1] for each in (now, later)]
        self.assertEqual([each == trace for each in traces], [True, False])
        sender = span_at_a(trace, "POST").id
        self.assertEqual([((span := span_at_a(each, "message")).kind, span.parent, span.links) for each in traces],
                         [("CONSUMER", sender, []), ("CONSUMER", "", [(trace, sender)])])
        self.assertEqual(spans.flaws(), [])

    def test_tracestate_and_baggage_travel_with_traceparent(self):
        a, b = self.start("ab", environment={"OTEL_EXPORTER_OTLP_ENDPOINT": self.enterContext(Receiver()).start().url})
        key, receiver, trace = self.key(a), self.key(b), new_trace()
        context = {"tracestate": "ot=th:8, x=y", "baggage": "tenant=a%20b"}
        self.sent(send(a, receiver, **traceparent(trace), **context))
        self.turn(key, lambda request: self.sent(request.send(receiver)) and None, **traceparent(trace), **context)
        self.wait_value(receiver, b"mm")
        for request in self.apps.requests[receiver]:
            self.assertEqual(({name: request.headers[name] for name in context}, request.headers["traceparent"][3:35]), (context, trace))

    def test_a_member_without_traces_passes_on_the_trace_of_a_message(self):
        spans = self.enterContext(Receiver()).start()
        a, b = self.add("a", environment={"OTEL_EXPORTER_OTLP_ENDPOINT": spans.url}), self.add("b")
        self.a = a
        self.restart(a, b)
        key, trace = self.key(b), new_trace()
        receiver = self.key(a, handler=lambda _: 503)
        self.turn(key, lambda request: self.sent(request.send(receiver)) and None, **traceparent(trace))
        [sender] = self.wait(lambda: [each for each in spans.of_trace(trace) if each.is_request], "the span of the sender")

        # The message now looks as if `a` had run the turn, and `b` had then taken over the key.
        b.kill()
        self.sql(f"UPDATE ringside_messages SET request = 'so\n/moved\n\n00-{trace}-{sender.id}-01\n'")
        self.restart(b)
        self.wait(lambda: [each for each in spans.children(sender) if each.kind == "SERVER"], "the receiver's span below the sender's")
        self.assertEqual(spans.flaws(), [])

    def test_a_message_of_grpc_is_a_call_whose_status_decides(self):
        self.a = self.cluster.add("a", app_command=GRPC_PROGRAM, flags=["--state-store", store_of(self.folder), "--app-protocol", "h2c",
                                                                        "--app-health-check", "connection"])
        self.restart(self.a)
        expected = {f"{status}-{only}": states for status, states in ((0, []), (9, ["dead"]), (16, ["dead"]), (10, ["failing"]), (14, ["failing"]))
                    for only in (False, True)}
        for key in expected:
            wish = json.dumps({"trailers": {"grpc-status": key.split("-")[0], "ringside-state": "new"}, "only": "True" in key}).encode()
            self.sent(send(self.a, key, len(wish).to_bytes(5, "big") + wish, "/shop.Cart/Add", Content_Type="application/grpc"))
        for key, states in expected.items():
            self.wait_states(key, *states)
            self.assertEqual(self.value(key), None if states else b"new")
        for status, states, value in ((9, ["dead"], None), (0, [], b"new")):
            wish = json.dumps({"head": {"ringside-state": "new"}, "bytes": 5 << 20, "trailers": {"grpc-status": status}}).encode()
            key = f"large-{status}"
            self.sent(send(self.a, key, len(wish).to_bytes(5, "big") + wish, "/shop.Cart/Add", Content_Type="application/grpc"))
            self.wait_states(key, *states)
            self.assertEqual(self.value(key), value)
        wish = {"metadata": {":path": "/v1/send/k/shop.Cart/Add"}, "message": {"head": {"ringside-state": "called"}}}
        result = json.loads(subprocess.run([*GRPC_PROGRAM, "call", str(self.a.api_port), json.dumps(wish)], capture_output=True,
                                           timeout=WAIT_SECONDS, check=True).stdout)
        self.assertEqual((result["status"], result["bytes"]), ("0", 5))
        self.wait_value("k", b"called")
