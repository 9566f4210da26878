"""Requests with an Idempotency-Key: which repeats get the stored response, and which are refused."""
import contextlib
import http.client
import threading
import unittest

from keyed import PATIENCE, TwoHosts, state
from support import route


class Repeats(TwoHosts):
    """Requests with an Idempotency-Key run once."""

    @staticmethod
    def send(host, body, name="1", path="/pay", **headers):
        reply = host.get(route("k") + path, method="POST", body=body, headers={"Idempotency-Key": name, **headers}, timeout=PATIENCE)
        return reply.status, reply.body, reply["Ringside-Repeat"] or reply["Ringside-Error"]

    def test_a_repeat_gets_the_first_answer_at_every_member_and_after_the_death_of_the_owner(self):
        runs = []

        def answer(_, headers, body):
            runs.append(body)
            count = int(headers.get("Ringside-State", 0)) + 1
            return {"Ringside-State": count, "X-Count": count}, b"paid " + body

        hosts = self.start(answer)
        self.assertEqual(self.send(hosts[0], b"1"), (200, b"paid 1", None))
        self.assertEqual([self.send(host, b"1") for host in hosts], [(200, b"paid 1", "replayed")] * 2)
        owner = self.owner("k")
        other = next(host for host in hosts if host is not owner)
        owner.daemon.stop()
        self.assertEqual(self.send(other, b"1"), (200, b"paid 1", "replayed"))
        self.assertEqual(self.send(other, b"4", name="2"), (200, b"paid 4", None))
        self.assertEqual(self.send(other, b"5", path="/refund"), (200, b"paid 5", None))
        self.assertEqual((runs, state(other, "k").body), ([b"1", b"4", b"5"], b"3"))

    def test_an_answer_that_is_too_large_is_given_once_and_an_unfinished_one_runs_again(self):
        runs = []

        def answer(_, __, body):
            runs.append(body)
            if body == b"busy":
                return {}, b"", 503
            return {}, b"x" * int(body)

        host = self.start(answer, "--state-answer-max", "1000")[0]
        self.assertEqual(self.send(host, b"1000")[2], None)
        self.assertEqual(self.send(host, b"1000")[1:], (b"x" * 1000, "replayed"))
        self.assertEqual(self.send(host, b"300000", name="2"), (200, b"x" * 300000, "too-large"))
        self.assertEqual(self.send(host, b"300000", name="2")[::2], (409, "answer_not_kept"))
        self.assertEqual([self.send(host, b"busy", name="3")[0] for _ in range(2)], [503] * 2)
        self.assertEqual(runs, [b"1000", b"300000", b"busy", b"busy"])

    def test_a_request_whose_app_stores_the_state_by_put_runs_once(self):
        runs = []

        def answer(*_):
            runs.append(state(host, "k", "PUT", b"large").status)
            return {}, b"stored"

        host = self.start(answer)[0]
        self.assertEqual([self.send(host, b"") for _ in range(2)], [(200, b"stored", None), (200, b"stored", "replayed")])
        self.assertEqual(runs, [204])

    def test_an_answer_goes_only_to_a_repeat_with_the_same_credentials(self):
        runs = []

        def answer(_, headers, __):
            runs.append(headers["Authorization"])
            return ({}, b"receipt") if headers["Authorization"] else ({}, b"", 401)

        host = self.start(answer)[0]
        self.assertEqual(self.send(host, b""), (401, b"", None))
        self.assertEqual(self.send(host, b"", Authorization="Bearer 1"), (200, b"receipt", None))
        for others in ({}, {"Authorization": "Bearer 2"}, *({"Authorization": "Bearer 1", name: "2"} for name in (
                "Cookie", "X-Api-Key", "X-Tenant", "X-Retry-Token"))):
            self.assertEqual(self.send(host, b"", **others)[::2], (409, "answer_not_kept"))
        again = host.get(route("k") + "/pay", method="POST", headers={"Idempotency-Key": "1", "Authorization": "Bearer 1"})
        self.assertEqual((again.body, again["Ringside-Credentials"], runs), (b"receipt", None, [None, "Bearer 1"]))

    def test_a_stream_changes_the_state_once_and_is_passed_on_before_its_end(self):
        was_read = threading.Event()

        def lines():
            yield b"first\n"
            was_read.wait(PATIENCE)
            yield b"last\n"

        host = self.start(lambda *_: ({"Ringside-State": "begun"}, lines()))[0]
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", host.api_port, timeout=PATIENCE / 2)) as client:
            client.request("POST", route("k") + "/pay", headers={"Idempotency-Key": "1"})
            reply = client.getresponse()
            self.assertEqual((reply.headers["Ringside-Repeat"], reply.readline()), ("stream", b"first\n"))
            self.assertEqual(state(host, "k").body, b"begun")
            was_read.set()
            self.assertEqual(reply.read(), b"last\n")
        self.assertEqual(self.send(host, b"")[::2], (409, "answer_not_kept"))

    def test_the_repeat_of_a_long_upload_gets_its_answer_and_says_which_way_it_took(self):
        hosts = self.start(lambda _, __, body: ({}, b"%d" % len(body)))
        upload = bytes(16_000_000)
        self.assertEqual(self.send(hosts[0], upload), (200, b"16000000", None))
        for host in hosts * 2:
            again = host.get(route("k") + "/pay", method="POST", body=upload, headers={"Idempotency-Key": "1"}, timeout=PATIENCE)
            self.assertEqual((again.body, again["Ringside-Repeat"], again["Ringside-Hops"]),
                             (b"16000000", "replayed", "0" if host is self.owner("k") else "1"))

    def test_a_repeat_with_another_body_is_refused(self):
        runs = []
        hosts = self.start(lambda _, __, body: runs.append(len(body)) or ({}, b"x" * (100_000 if body == b"large" else 1)))
        long = bytes(1_000_000)
        for name, (first, other) in enumerate(((b"100", b"250"), (b"100", b""), (b"", b"1"), (long + b"a", long + b"b"),
                                               (b"large", b"other"))):
            self.assertEqual(self.send(hosts[0], first, str(name))[0], 200)
            for host in hosts:
                with self.subTest(name=name, host=host.name):
                    self.assertEqual(self.send(host, other, str(name))[::2], (422, "idempotency_mismatch"))
        self.assertEqual(runs, [3, 3, 0, len(long) + 1, 5])

    def test_a_repeat_may_differ_in_framing_tracing_and_counters(self):
        hosts = self.start(lambda _, __, body: ({}, b"paid " + body))
        self.assertEqual(self.send(hosts[0], b"100", Accept="*/*", Authorization="Bearer 1"), (200, b"paid 100", None))
        again = {"authorization": "Bearer 1", "accept": "*/*", "X-Request-Id": "2", "X-Stainless-Retry-Count": "1",
                 "traceparent": f"00-{'1' * 32}-{'2' * 16}-01", "Expect": "100-continue", "Ringside-Timeout": "10s"}
        for host in hosts:
            self.assertEqual(self.send(host, iter([b"1", b"00"]), **again), (200, b"paid 100", "replayed"))


if __name__ == "__main__":
    unittest.main()
