"""Each Ringside-* field of an app's response has its effect, or causes an error or a warning that names it."""
import json
import threading

import pytest

from keyed import WAIT_SECONDS, TwoHosts, state
from support import metric, route, wait_until

pytestmark = pytest.mark.keyed


def raw(*fields, status=200, trailer="", before=""):
    """A response as the text that the app of these tests sends back."""
    return (f"{before}HTTP/1.1 {status} Some\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n" +
            "".join(f"{field}\r\n" for field in fields) + f"\r\n2\r\nok\r\n0\r\n{trailer}\r\n")


class Fields(TwoHosts):
    def setUp(self):
        super().setUp()
        self.host = self.start_alone(lambda _, __, body: body)

    def post(self, response, key="k", **headers):
        return self.host.get(route(key), method="POST", body=response.encode(), headers=headers, timeout=WAIT_SECONDS)

    def test_an_error_of_the_app_changes_nothing(self):
        state(self.host, "k", "PUT", b"100")
        for status, headers in ((500, {}), (503, {"Idempotency-Key": "1"}), (599, {})):
            reply = self.post(raw("Ringside-State: 90", "Ringside-Alarm: 1h", status=status), **headers)
            self.assertEqual((reply.status, reply.body, reply["Ringside-Error"]), (status, b"ok", None))
        self.post(raw("Ringside-State: 90", "Content-Type: application/grpc-web", "grpc-status: 13"))
        self.assertEqual((state(self.host, "k").body, self.host.get("/v1/alarms").json()["alarms"]), (b"100", []))
        self.assert_logs(self.host.daemon, 'field=Ringside-State cause="the response is an error')
        self.assertEqual(self.post(raw("Ringside-State: 90", status=402)).status, 402)
        self.assertEqual(state(self.host, "k").body, b"90")

    def test_two_different_values_are_refused(self):
        for name, one, other in (("Ringside-State", "1", "2"), ("Ringside-Alarm", "1h", "2h"), ("Ringside-State-TTL", "1h", "2h")):
            reply = self.post(raw(f"{name}: {one}", f"{name}: {other}"))
            self.assertEqual(reply.status, 502)
            self.assertIn(f"{name} in the app's response appears twice", reply.json()["detail"])
        self.assertEqual(state(self.host, "k").status, 404)
        self.assertEqual(self.post(raw("Ringside-State: 1", "Ringside-State: 1")).status, 200)

    def test_json_in_latin_1_is_refused_because_the_next_request_could_not_carry_it(self):
        for encoding, status in (("utf-8", 200), ("latin-1", 502)):
            reply = self.host.get(route("k"), method="POST", body=raw(f'Ringside-State: ["{encoding}", "café"]').encode(encoding))
            self.assertEqual(reply.status, status)
        self.assertIn("not in ASCII or UTF-8", reply.json()["detail"])
        self.assertEqual(state(self.host, "k").json(), ["utf-8", "café"])

    def test_a_lifetime_alone_is_that_of_the_present_value(self):
        self.post(raw("Ringside-State: online"))
        self.post(raw("Ringside-State-TTL: 1ms"))
        wait_until(lambda: state(self.host, "k").status == 404, WAIT_SECONDS, "the value expires")
        self.post(raw("Ringside-State-TTL: 1h"))
        self.assertEqual(state(self.host, "k").status, 404)
        self.assert_logs(self.host.daemon, 'field=Ringside-State-TTL cause="the key has no state')

    def test_a_field_without_an_effect_is_logged(self):
        cases = {'field=Ringside-Stat cause="a response can set': raw("Ringside-Stat: 1"),
                 'field=Ringside_State cause="a response can set': raw("Ringside_State: 1"),
                 'field=Ringside-State cause="it is a trailer': raw(trailer="Ringside-State: 1\r\n"),
                 'field=Ringside-Alarm cause="it is in an interim': raw(before="HTTP/1.1 103 Hints\r\nRingside-Alarm: 1s\r\n\r\n")}
        for line, response in cases.items():
            self.assertEqual(self.post(response).body, b"ok")
            self.assert_logs(self.host.daemon, line)
        self.assertEqual(self.post(raw(trailer="Ringside-Alarm: 1h\r\n"), **{"Idempotency-Key": "1"}).body, b"ok")
        self.assert_logs(self.host.daemon, 'field=Ringside-Alarm cause="it is a trailer')
        self.host.get("/v1/local/", method="POST", body=raw("Ringside-State: 1").encode())
        self.assert_logs(self.host.daemon, 'field=Ringside-State cause="the request has no key')
        self.assertEqual(state(self.host, "k").status, 404)

    def test_a_trailer_of_ringside_does_not_reach_the_client(self):
        response = raw(trailer="Ringside-State: private\r\nX-Sum: 1\r\n")
        client = self.send_raw(self.host, "k", f"Connection: close\r\nTE: trailers\r\nContent-Length: {len(response)}\r\n\r\n{response}")
        self.assertTrue(b"".join(iter(lambda: client.recv(65536), b"")).endswith(b"\r\n0\r\nX-Sum: 1\r\n\r\n"))

    def test_a_refusal_of_a_head_that_the_value_has_made_large_says_so(self):
        state(self.host, "k", "PUT", b"small")
        self.assertEqual(self.post(raw(status=431)).status, 431)
        state(self.host, "k", "PUT", b"v" * 4000)
        reply = self.post(raw(status=431))
        self.assertEqual((reply.status, reply["Ringside-Error"]), (502, "app_error"))
        self.assertIn("4000 of them in Ringside-State", reply.json()["detail"])
        self.assertEqual(self.post(raw(status=400), Cookie="c" * 1000).status, 400)
        self.assert_logs(self.host.daemon, "with 400; its headers were about")


class ValuesOutsideTheHeader(TwoHosts):
    def test_a_response_replaces_such_a_value_only_after_the_app_has_read_it(self):
        def answer(_, headers, body):
            wish, key = json.loads(body), headers["Ringside-Key"]
            if "chain" in wish:
                state(hosts[wish["host"]], key, **{"Ringside-Call-Chain": headers["Ringside-Call-Chain"]} if wish["chain"] else {})
            return {"Ringside-State": wish["value"]}, headers["Ringside-State-Length"].encode()

        def post(**wish):
            return hosts[0].get(route("k"), method="POST", body=json.dumps(wish), timeout=WAIT_SECONDS)

        hosts = self.start(answer)
        for host, value in enumerate((b"41\n", b"4" * 5000)):
            state(hosts[0], "k", "PUT", value)
            for wish in ({"value": "1"}, {"value": ""}, {"value": "1", "chain": False, "host": host}):
                refused = post(**wish)
                self.assertEqual((refused.status, state(hosts[0], "k").body), (502, value))
                self.assertIn("Ringside-Call-Chain", refused.json()["remedy"])
            self.assertEqual(post(value="42", chain=True, host=host).body, b"%d" % len(value))
            self.assertEqual(state(hosts[0], "k").body, b"42")

    def test_a_lifetime_alone_applies_to_a_value_that_the_request_has_put_and_to_no_other(self):
        def answer(_, headers, body):
            state(host, "k", "PUT", b"newer", **{"Ringside-Call-Chain": headers["Ringside-Call-Chain"]} if body else {})
            return {"Ringside-State-TTL": "1h"}, b""

        host = self.start_alone(answer)
        for body, status in ((b"", 409), (b"own", 200)):
            self.assertEqual(host.get(route("k"), method="POST", body=body, timeout=WAIT_SECONDS).status, status)
            self.assertEqual("expires" in host.get("/v1/state").json()["keys"][0], status == 200)

    def test_a_request_that_conflicts_with_its_own_call_does_not_run_again(self):
        runs = []

        def answer(_, headers, __):
            runs.append(state(host, "k", "PUT", b"put", Ringside_Call_Chain=headers["Ringside-Call-Chain"]).status)
            return {"Ringside-State": "answered"}, b""

        host = self.start_alone(answer)
        refused = host.get(route("k"), method="POST", headers={"Idempotency-Key": "1"}, timeout=WAIT_SECONDS)
        self.assertEqual((refused.status, runs), (409, [202]))
        self.assertEqual(state(host, "k").status, 404)
        self.assertIn("a call from the same request", refused.json()["detail"])

    def test_an_alarm_whose_key_is_deleted_while_it_runs_has_not_failed(self):
        def answer(_, headers, __):
            if headers["Ringside-Key"] == "deleted":
                state(host, "deleted", "DELETE")
                return {"Ringside-State": "rung"}, b""
            return {}, b"", 500

        host = self.start_alone(answer)
        state(host, "deleted", "PUT", b"1", Ringside_Alarm="1ms")
        wait_until(lambda: state(host, "deleted").status == 404, WAIT_SECONDS, "the alarm has run")
        state(host, "failing", "PUT", b"1", Ringside_Alarm="1s")
        self.assert_logs(host.daemon, "alarm_failed")
        self.assertNotIn("key=deleted", host.daemon.log())

    def test_a_delete_removes_a_value_that_has_expired_during_a_turn(self):
        def answer(_, headers, __):
            wait_until(lambda: state(host, "k").status == 404, WAIT_SECONDS, "the value has expired")
            state(host, "k", "DELETE")
            return {"Ringside-State-TTL": "1h"}, b""

        host = self.start_alone(answer)
        state(host, "k", "PUT", b"cart", Ringside_State_TTL="1s")
        host.get(route("k"), method="POST", timeout=WAIT_SECONDS)
        self.assertEqual(state(host, "k").status, 404)

    def test_a_delete_removes_an_alarm_without_a_value(self):
        host = self.start_alone(lambda *_: ({"Ringside-Alarm": "1h"}, b""))
        self.assertEqual(host.get(route("k"), method="POST", timeout=WAIT_SECONDS).status, 200)
        self.assertEqual(state(host, "k", "DELETE").status, 204)
        self.assertEqual(host.get("/v1/alarms").json(), {"alarms": []})

    def test_a_lifetime_alone_keeps_a_value_that_expires_during_the_turn(self):
        def answer(_, headers, __):
            wait_until(lambda: state(host, "k").status == 404, WAIT_SECONDS, "the value has expired")
            return {"Ringside-State-TTL": "1h"}, headers.get("Ringside-State", "").encode()

        def app_has_seen_it():
            state(host, "k", "PUT", b"cart", Ringside_State_TTL="1s")
            return host.get(route("k"), method="POST", timeout=WAIT_SECONDS).body == b"cart"

        host = self.start_alone(answer)
        wait_until(app_has_seen_it, WAIT_SECONDS, "a turn begins before the value expires", [host.daemon])
        self.assertEqual(state(host, "k").body, b"cart")

    def test_an_alarm_alone_conflicts_with_an_erasure_during_the_turn(self):
        def answer(*_):
            host.get("/v1/state/k?erase=true", method="POST", timeout=WAIT_SECONDS)
            return {"Ringside-Alarm": "1h"}, b""

        host = self.start_alone(answer)
        self.assertEqual(host.get(route("k"), method="POST", timeout=WAIT_SECONDS)["Ringside-Error"], "state_changed")
        self.assertEqual(host.get("/v1/alarms").json()["alarms"], [])

    def test_a_put_in_the_turn_does_not_conflict_with_alarms(self):
        alarms = []

        def answer(_, headers, __):
            next_alarm = {"Ringside-Alarm": "1h"} if "Ringside-Alarm" in headers and headers["Ringside-Key"] == "again" else {}
            state(host, headers["Ringside-Key"], "PUT", b"x" * 5000, **next_alarm)
            if "Ringside-Alarm" not in headers:
                return {"Ringside-Alarm": "1ms"}, b""
            alarms.append(headers["Ringside-Key"])
            return {}, b""

        host = self.start_alone(answer)
        self.assertEqual([host.get(route(key), method="POST", timeout=WAIT_SECONDS).status for key in ("again", "once")], [200, 200])
        wait_until(lambda: metric(host, 'ringside_alarms_total{result="over"}') == 2, WAIT_SECONDS, "both alarms are over", [host.daemon])
        self.assertEqual(([each["key"] for each in host.get("/v1/alarms").json()["alarms"]], sorted(alarms)), (["again"], ["again", "once"]))


class FailingAlarms(TwoHosts):
    def test_alarms_that_hang_do_not_stop_those_of_other_keys(self):
        release = threading.Event()
        self.addCleanup(release.set)

        def answer(_, headers, __):
            if headers["Ringside-Key"] != "healthy":
                release.wait(3 * WAIT_SECONDS)
            return {"Ringside-State": "rung"}, b""

        host = self.start_alone(answer)
        for key in [*map(str, range(70)), "healthy"]:
            state(host, key, "PUT", b"set", Ringside_Alarm="1ms")
        wait_until(lambda: state(host, "healthy").body == b"rung", WAIT_SECONDS, "the healthy alarm has come", [host.daemon])
        self.assert_logs(host.daemon, "alarms_slow")

    def test_a_response_to_an_alarm_that_never_ends_is_closed(self):
        release = threading.Event()
        self.addCleanup(release.set)
        host = self.start_alone(lambda *_: ({"Content-Type": "text/event-stream"}, iter(lambda: release.wait(3 * WAIT_SECONDS), True)),
                                "--forward-timeout", "2s")
        state(host, "k", "PUT", b"set", Ringside_Alarm="1ms")
        wait_until(lambda: metric(host, 'ringside_alarms_total{result="over"}') == 1, WAIT_SECONDS, "the alarm has ended", [host.daemon])

    def test_the_log_names_the_key_and_the_target_of_a_redirect(self):
        host = self.start_alone(lambda *_: ({"Location": "https://shop.example/alarm"}, b"", 301))
        state(host, "auction", "PUT", b"open", Ringside_Alarm="1ms")
        self.assert_logs(host.daemon, 'key=auction path=/alarm cause="status 301, a redirect to https://shop.example/alarm" remedy=')
