"""Ringside-Effects with appends and closes, and live appends (config/guide/concepts/effects.md)."""
import json
import signal
import socket
import threading

import pytest

from followers import JSON, MISSING, Follower, StreamSteps, in_turn, path_of, stream
from keyed import WAIT_SECONDS
from senders import PATIENT, Hold, OwnMembers, SharedMembers, SharedMembersOnServer, call, cancel, outcome, send
from support import fetch, free_port, metric, route
from keys.test_effects import REFUSED, effects

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
ABORTED = (409, "turn_aborted")


def live(request, key, body, **headers):
    return outcome(stream(request.host, key, "POST", body, Ringside_Live="true", **request.chain, **headers))


class Core(StreamSteps):
    """These cases run with a file and with PostgreSQL."""

    def test_effects_are_stored_with_the_value_and_once(self):
        key, receiver = self.key(self.b), self.key(self.a)
        handler = effects({"send": receiver, "path": "/in?a=1", "json": 30}, {"append": "a/b", "json": [1, {"a": 2}]},
                          {"append": "a/b", "json": 3}, {"close": "a/b"}, {"append": "", "base64": "AP8="}, {"close": "empty"})
        for repeat in (None, "replayed"):
            answer = self.turn(key, handler, Idempotency_Key="1")
            self.assertEqual((answer.status, answer["Ringside-Repeat"], answer["Ringside-Effects"]), (200, repeat, None))
        self.wait_states(key)
        [got] = self.apps.requests[receiver]
        self.assertEqual((got.path, got.body, got.headers["Content-Type"], got.headers["Ringside-Sender"]), ("/in?a=1", b"30", JSON, key))
        self.assertEqual([(each.json(), each["Stream-Closed"]) for each in (stream(self.a, key, name=name) for name in ("a/b", "empty"))],
                         [([1, {"a": 2}, 3], "true"), ([], "true")])
        self.assertEqual((self.content(key), self.value(key)), (b"\0\xff", b"v"))

    def test_appends_by_effects_are_counted(self):
        def counts():
            return [metric(self.b, f"ringside_stream_{name}_total") for name in ("appends", "appended_bytes")]

        before = counts()
        handler = effects({"append": "", "base64": "AP8="}, {"append": "", "base64": "AA=="}, {"close": "empty"})
        self.assertEqual(self.turn(self.key(self.b), handler).status, 200)
        self.assertEqual([now - then for now, then in zip(counts(), before)], [2, 3])

    def test_the_notice_of_a_death_cancels_the_dead_message(self):
        def compensate(request):
            return effects({"cancel": "none", "if_exists": True}, {"cancel": json.loads(request.body)["id"]}, {"append": "", "text": "undone"})(request)

        key = self.key(self.b, compensate)
        self.turn(key, effects({"send": self.key(handler=lambda _: 400), "on_dead": "/undo"}))
        self.wait_states(key)
        self.assertEqual(self.content(key), b"undone")


class CoreOnServer(Core, SharedMembersOnServer):
    pass


class Effects(Core, SharedMembers):
    def test_a_get_with_the_query_of_a_reader_changes_its_key_only_in_a_turn(self):
        def read(request):
            self.assertEqual(request.state("PUT", request.value + "2").status, 202)
            return 200, {"Ringside-Effects": '[{"append": "/", "text": "x"}]'}

        hold = Hold(self)
        key = self.key(self.b, lambda request: (hold if request.method == "POST" else read)(request))
        posted = self.in_background(self.post, key, b"1")
        hold.arrived()
        got = self.in_background(call, self.a, "GET", route(key, "/?offset=-1"))
        self.wait(lambda: len(self.apps.requests[key]) == 2 and "turn" in self.steps(key), "the GET has run, and waits")
        hold.release()
        self.assertEqual((posted.result().status, got.result().status, self.value(key), self.content(key)), (200, 200, b"12", b"x"))

    def test_a_wrong_effect_fails_the_whole_turn_and_is_named(self):
        key, receiver = self.key(self.b), self.key()
        self.create(key, name="closed", Stream_Closed="true")
        for wrong, word in (
                (7, "an object"), ({"send": "k", "dealy": "1s"}, "'dealy'.*did you mean 'delay'"),
                ({"send": "k", "body": "1"}, "its fields are send, path, json"), ({"send": "k", "append": "s"}, "'append'"), ({"send": ""}, "bad_key"),
                ({"send": "k" * 3000}, "bad_key"), ({"send": 7}, "string"), ({"send": "k", "path": "/a b"}, "path"), ({"send": "k", "type": "a\nb"}, "control"),
                ({"send": "k", "path": "/alarm"}, "reserved_path"), ({"send": "k", "delay": "soon"}, "'delay'"), ({"send": "k", "timeout": "-1s"}, "'timeout'"),
                ({"send": "k", "json": 1, "text": ""}, "second body"), ({"send": "k", "base64": "?"}, "base64"), ({"cancel": "none"}, "not_found.*if_exists"),
                ({"append": "closed", "text": "1"}, "stream_conflict"), ({"append": "s", "json": []}, "needs non-empty data")):
            answer = self.turn(key, effects({"send": receiver}, {"append": "", "text": "1"}, wrong))
            self.assertEqual(outcome(answer), REFUSED, wrong)
            self.assertRegex(answer.json()["detail"], f"effect 3.*{word}")
        for text in ("[", "{}", '[{"send": "a", "send": "b"}]', '[{"send": "\xe4"}]'):
            self.assertEqual(outcome(self.turn(key, lambda _: (200, {"Ringside-Effects": text}))), REFUSED, text)
        self.assertEqual(self.turn(key, effects({"send": receiver}, status=500)).status, 500)
        self.assertEqual((self.value(key), self.content(key)), (None, MISSING))
        self.assert_nothing_sent(key, receiver)

    def test_a_streams_ttl_is_a_duration_rounded_up_to_seconds(self):
        key = self.key(self.b)
        for ttl, seconds in (("1h", "3600"), ("30d", "2592000"), ("PT15M", "900"), ("1m500ms", "61")):
            with self.subTest(ttl):
                self.assertEqual(self.turn(key, effects({"append": f"effect-{ttl}", "text": "1", "ttl": ttl})).status, 200)
                self.create(key, name=f"call-{ttl}", Stream_TTL=ttl)
                self.assertEqual([stream(self.a, key, name=f"{way}-{ttl}")["Stream-TTL"] for way in ("effect", "call")], [seconds] * 2)
        answer = self.turn(key, effects({"append": "bare", "text": "1", "ttl": 60}))
        self.assertEqual(outcome(answer), REFUSED)
        self.assertIn("'ttl': '60' needs a unit", answer.json()["detail"])
        for ttl in ("abc", "-1", "00060", "+60", "60.5", "1e3", "-1h", "201y"):  # Durable Streams requires 400 for the first six
            self.assertEqual(outcome(stream(self.a, key, "PUT", name="bad", Stream_TTL=ttl)), (400, "bad_request"), ttl)

    def test_effects_follow_the_calls_in_the_order_of_their_fields_up_to_32_kib(self):
        def handler(request):
            self.assertEqual(in_turn(request, "POST", b"0").status, 202)
            return 200, {"Ringside-Effects": first, "ringside-effects": '[{"append":"","text":"3"}' + " " * (size - len(first) - 26) + "]"}

        first = '[{"append":"","text":"ä"}], [{"append":"","text":"2"}]'.encode().decode("latin-1")
        for size, status, content in ((32768, 200, "0ä23".encode()), (32769, 502, MISSING)):
            key = self.key(self.b)
            self.assertEqual((self.turn(key, handler).status, self.content(key)), (status, content))

    def test_effects_need_a_turn(self):
        key = self.key(self.b, effects({"append": "", "text": "1"}))
        self.assertEqual(outcome(call(self.a, "GET", route(key), Accept="text/event-stream")), REFUSED)
        self.apps.handlers[""] = lambda request: (200, {"Ringside-Effects": request.body.decode()})
        self.addCleanup(self.apps.handlers.pop, "")
        self.assertEqual([call(self.a, "POST", "/v1/local/", body).status for body in ('[{"send": "k"}]', "[]", "null")], [502, 200, 200])
        self.assertEqual((self.value(key), self.content(key)), (None, MISSING))

    # --- live appends

    def test_a_live_append_is_stored_at_once_and_only_during_its_turn(self):
        def handler(request):
            for target in (key, other):
                self.assertEqual([live(request, target, body) for body in (b"1", b"2")], [(204, None)] * 2)
                self.assertEqual(self.content(target), b"12")
            return status, {"Ringside-State": "v"}

        for status in (200, 500):
            key, other = self.key(self.a), self.key(self.b)
            self.assertEqual(self.turn(key, handler).status, status)
            self.assertEqual([(live(self.apps.requests[key][0], each, b"3"), self.content(each)) for each in (key, other)], [(ABORTED, b"12")] * 2)

    def test_a_live_append_may_create_the_stream_of_the_turns_own_appends(self):
        def handler(request):
            self.assertEqual([in_turn(request, "POST", b"2").status, in_turn(request, "POST", b"3").status, live(request, key, b"1")[0]], [202, 202, 204])

        key = self.key()
        self.assertEqual((self.turn(key, handler).status, self.content(key)), (200, b"123"))

    def test_a_live_append_whose_turn_is_cancelled_during_its_upload_stores_nothing(self):
        for owner in (self.a, self.b):
            hold = Hold(self)
            key, other = self.key(self.a, hold), self.key(owner)
            sent, request = self.sent(send(self.a, key)), hold.arrived()
            with socket.create_connection(("127.0.0.1", self.a.api_port), WAIT_SECONDS) as client:
                client.sendall(f"POST {path_of(other)} HTTP/1.1\r\nHost: localhost\r\nContent-Type: text/plain\r\nContent-Length: 2\r\n"
                               f"Ringside-Live: true\r\nRingside-Call-Chain: {request.headers['Ringside-Call-Chain']}\r\n\r\n1".encode())
                self.wait(lambda: metric(self.a, "ringside_requests_in_flight") == 2, "the append has begun")
                cancel(self.a, key, sent)
                self.assertTrue(request.is_closed())
                client.sendall(b"2")
                self.assertEqual((client.recv(12), self.content(other)), (b"HTTP/1.1 409", MISSING))

    def test_a_live_append_is_refused_if_its_turn_would_undo_it_or_its_key_is_erased(self):
        def handler(request):
            self.assertEqual([in_turn(request, "PUT", name="own").status, live(request, key, b"1", name="own")], [202, (409, "stream_conflict")])
            self.assertEqual(live(request, key, b"1"), (204, None))
            call(self.a, "POST", f"/v1/state/{key}?erase=true")
            self.assertEqual(live(request, key, b"2"), ABORTED)

        self.turn(key := self.key(self.b), handler)
        self.assertEqual(self.content(key), MISSING)

    def test_reads_that_share_a_turn_append_side_by_side(self):
        def handler(request):
            for _ in range(2):
                together.wait(WAIT_SECONDS)
                self.assertEqual(live(request, key, b"1"), (204, None))

        key, together = self.key(handler=handler), threading.Barrier(2)
        self.assertEqual([each.result().status for each in [self.in_background(call, self.a, "GET", route(key)) for _ in range(2)]], [200] * 2)

    def test_only_an_append_with_a_chain_can_be_live(self):
        key, chain = self.key(), {"Ringside_Call_Chain": "1" * 16}
        answers = [stream(self.a, key, "POST", b"1", Ringside_Live="true"), stream(self.a, key, "POST", b"1", Ringside_Live="yes", **chain),
                   stream(self.a, key, "PUT", Ringside_Live="true", **chain), send(self.a, key, Ringside_Live="true", **chain)]
        self.assertEqual([outcome(each) for each in answers], [(400, "bad_request")] * 4)
        self.assertEqual(outcome(stream(self.a, key, "POST", b"1")), MISSING)


class Members(StreamSteps, OwnMembers):
    def test_a_turn_whose_key_was_taken_during_a_pause_appends_no_more(self):
        _, b, c = self.start("abc", *PATIENT)
        key, other = self.key(b, hold := Hold(self)), self.key(c)
        self.in_background(call, b, "POST", route(key))
        self.assertEqual(live(hold.arrived(), key, b"1"), (204, None))
        b.daemon.child.send_signal(signal.SIGSTOP)
        self.addCleanup(b.daemon.child.send_signal, signal.SIGCONT)
        self.wait(lambda: "b" not in (self.a.owner(key), c.owner(key)), "the key has moved")
        self.assertEqual(call(self.a, "POST", f"/v1/state/{key}?erase=true").status, 204)
        b.daemon.child.send_signal(signal.SIGCONT)
        self.assertEqual([(live(hold.arrived(), each, b"2"), self.content(each)) for each in (other, key)], [(ABORTED, MISSING)] * 2)

    def test_a_turn_lasts_as_long_as_its_route_says(self):
        port = free_port()
        self.start("a", *PATIENT, "--listen-ingress", f"127.0.0.1:{port}", "--routes", json.dumps(
            [{"match": f"/{turn}/{{id}}", "key": "{id}", "turn": turn} for turn in ("exclusive", "body", "none")]))
        for turn, expected in (("exclusive", ABORTED), ("body", (204, None)), ("none", ABORTED)):
            hold = Hold(self, lambda request: request.connection.sendall(b"HTTP/1.1 200 -\r\nContent-Type: text/event-stream\r\n\r\n"))
            key = self.key(handler=hold)
            Follower(self, port, f"/{turn}/{key}")
            self.assertEqual(live(hold.arrived(), key, b"1"), expected, turn)
        key = self.key(handler=lambda _: (200, {"Ringside-Effects": '[{"send": "k"}]'}))
        self.assertEqual(outcome(fetch(port, f"/none/{key}", "POST")), REFUSED)
