"""Draining and leaving: over the API, by commands, by signals."""
import concurrent.futures
import contextlib
import http.client
import json
import signal
import socket
import threading
import time
from urllib.parse import unquote

import pytest

from keyed import WAIT_SECONDS, App
from support import ClusterTest, ECHO, fetch, free_port, metric, receiver, route, run, wait_until

pytestmark = pytest.mark.data_plane


class Drain(ClusterTest):
    def two(self, *flags):
        for name in "ab":
            self.cluster.add(name, app_command=ECHO, flags=list(flags))
        self.cluster.start()
        self.cluster.wait_agreed()
        return self.cluster.hosts

    def key_of(self, host, asked):
        return next(f"k{i}" for i in range(1000) if asked.owner(f"k{i}") == host.name)

    def state(self, host):
        return host.get("/v1/drain").json()["state"]

    def in_background(self, host, path):
        """Sends a request, and returns when the app has it; the answer is added to the list."""
        app_count = lambda: fetch(self.app_of.app_port, "/count").json()["count"]  # noqa: E731
        before, answers = app_count(), []

        def ask():
            answers.append(host.get(path, timeout=60))

        thread = threading.Thread(target=ask)
        thread.start()
        self.addCleanup(thread.join)
        wait_until(lambda: app_count() > before, 5, "the app has the request", [host.daemon])
        return thread, answers

    def test_a_drained_member_owns_no_keys_and_still_forwards_until_it_is_resumed(self):
        a, b = self.two()
        key = self.key_of(b, a)
        started = b.get("/v1/drain", method="POST", body='{"timeout":"20s"}')
        self.assertEqual((started.status, started.json()["state"], started.json()["leaving"]), (202, "announcing", False))
        self.assertEqual(b.answers("/v1/readyz"), 503)
        self.assertEqual(b.get("/v1/readyz")["Ringside-Error"], "draining")
        self.assertIn("drain --cancel", b.get("/v1/readyz").json()["reasons"][0])
        self.assertEqual([b.answers("/v1/livez"), b.answers("/v1/outboundz")], [204, 204])
        wait_until(lambda: self.state(b) == "drained", 10, "b is drained", [b.daemon])
        self.assertEqual([m["name"] for m in a.ring()["members"]], ["a"])
        for entry in (a, b):
            answer = entry.get(route(key, "/echo"))
            self.assertEqual((answer.status, answer["Ringside-Served-By"], answer["Connection"]), (200, "a", "close" if entry is b else None))
        self.assertTrue(b.daemon.running())
        self.assertEqual(metric(b, "ringside_draining"), 1)
        self.assertEqual(b.get("/v1/drain", method="DELETE").status, 204)
        wait_until(b.ready, 5, "b is ready again", [b.daemon])
        self.cluster.wait_agreed()
        self.assertEqual(a.get(route(key, "/echo"))["Ringside-Served-By"], "b")
        self.assertEqual(metric(b, "ringside_draining"), 0)
        again = b.get("/v1/drain", method="DELETE")
        self.assertEqual((again.status, again["Ringside-Error"]), (409, "conflict"))

    def test_kept_connections_are_told_to_close_from_the_start_of_a_drain_until_it_is_cancelled(self):
        a, b = (self.cluster.add(name, app_command=ECHO, flags=["--workers", "1"]) for name in "ab")
        port = free_port()
        b.flags += ["--listen-ingress", f"127.0.0.1:{port}"]
        self.cluster.start()
        self.cluster.wait_agreed()
        self.assertEqual([host.get("/v1/config").json()["drain"]["notice"] for host in (a, b)], ["1s", "5s"])
        clients = [self.enterContext(contextlib.closing(http.client.HTTPConnection("127.0.0.1", each, timeout=WAIT_SECONDS)))
                   for each in (port, b.api_port)]

        def closes(client):
            client.request("POST", "/echo", headers={"Ringside-Key": "k"})
            response = client.getresponse()
            self.assertEqual(response.status, 200, response.read())
            return response.will_close

        self.assertEqual(list(map(closes, clients)), [False, False])
        b.get("/v1/drain", method="POST")
        wait_until(lambda: not b.ready(), WAIT_SECONDS, "b is being drained", [b.daemon])
        self.assertEqual(list(map(closes, clients)), [True, True])
        self.assertEqual(run("drain", "--addr", b.api_address, "--cancel")[0], 0)
        wait_until(b.ready, WAIT_SECONDS, "b is ready again", [b.daemon])
        self.assertEqual(list(map(closes, clients)), [False, False])

    def test_a_drain_waits_only_for_requests_at_the_app(self):
        a, b = self.app_of_last(self.two())
        thread, answers = self.in_background(a, route(self.key_of(b, a), "/slow/3"))
        b.get("/v1/drain", method="POST")
        wait_until(lambda: self.state(b) == "finishing", 5, "b has told the others", [b.daemon])
        progress = b.get("/v1/drain").json()
        self.assertEqual(progress["in_flight"] + progress["streams"], 1)
        self.assertEqual(a.get(route(self.key_of(a, a), "/echo")).status, 200)
        thread.join()
        self.assertEqual((answers[0].status, answers[0]["Ringside-Served-By"]), (200, "b"))
        wait_until(lambda: self.state(b) == "drained", 5, "b is drained", [b.daemon])
        self.assertEqual(metric(b, "ringside_drain_cut_total"), 0)

    def app_of_last(self, hosts):
        self.app_of = hosts[-1]
        return hosts

    def test_at_the_deadline_open_requests_are_aborted_with_a_reason(self):
        a, b = self.app_of_last(self.two())
        thread, answers = self.in_background(a, route(self.key_of(b, a), "/slow/40"))
        b.get("/v1/drain", method="POST", body='{"timeout":"2s"}')
        thread.join()
        problem = answers[0].json()
        self.assertEqual((answers[0].status, problem["code"], problem["executed"]), (504, "timeout", "maybe"))
        wait_until(lambda: self.state(b) == "drained", 5, "b is drained", [b.daemon])
        self.assertEqual(metric(b, "ringside_drain_cut_total"), 1)
        self.assert_logs(b.daemon, "drain_timed_out")

    def test_a_get_leaves_an_app_that_is_found_to_hang_during_the_drain(self):
        a, b = self.two("--workers", "1", "--app-grace", "0s")
        key = self.key_of(b, a)
        b.app.kill(signal.SIGSTOP)
        with concurrent.futures.ThreadPoolExecutor() as clients:
            try:
                asking = [clients.submit(a.get, route(key, "/echo"), timeout=2 * WAIT_SECONDS) for _ in range(2)]  # the older one stays
                wait_until(lambda: metric(b, "ringside_app_requests_open") == 2 or a.owner(key) == "a", WAIT_SECONDS, "both are at the app")
                b.get("/v1/drain", method="POST", body='{"timeout":"10m"}')
                answer = next(concurrent.futures.as_completed(asking, WAIT_SECONDS)).result()
            finally:
                b.app.kill(signal.SIGCONT)
        self.assertEqual((answer.status, answer["Ringside-Served-By"]), (200, "a"))

    def test_an_idle_member_that_leaves_at_once_does_not_warn_of_aborted_requests(self):
        _, b = self.two()
        b.daemon.kill(signal.SIGQUIT)
        self.assertEqual(b.daemon.wait(30), 0)
        self.assertNotIn("drain_timed_out", b.daemon.log())

    def test_a_leaving_member_serves_its_apps_calls_until_the_last_request_is_done(self):
        a, b = self.app_of_last(self.two())
        thread, answers = self.in_background(a, route(self.key_of(b, a), "/slow/4"))
        b.daemon.kill(signal.SIGTERM)
        wait_until(lambda: self.state(b) == "finishing", 5, "b has told the others", [b.daemon])
        b.daemon.kill(signal.SIGTERM)  # has no further effect
        while thread.is_alive():
            out = b.get(route("any", "/echo"))
            if not answers:
                self.assertEqual((out.status, out["Ringside-Served-By"], out["Connection"]), (200, "a", "close"))
            self.assertIn(b.answers("/v1/outboundz"), (204, None))
            thread.join(0.1)
            if not thread.is_alive():
                break
        self.assertEqual(answers[0].status, 200)
        self.assertEqual(b.daemon.wait(10), 0, b.daemon.tail())
        self.assert_logs(b.daemon, "still_leaving")

    def test_a_member_whose_drain_and_leave_do_not_fit_says_so(self):
        a, b = self.app_of_last(self.two())
        self.in_background(b, route(self.key_of(b, a), "/slow/3"))
        self.assertEqual(b.get("/v1/leave?wait=20s", method="POST").status, 202)
        self.assertEqual(b.get("/v1/leave", method="POST").status, 202)
        for method in ("POST", "DELETE"):
            answer = b.get("/v1/drain", method=method)
            self.assertEqual((answer.status, answer["Ringside-Error"]), (409, "conflict"), method)
        for path, body in (("/v1/drain", '{"timeout":5}'), ("/v1/drain", "no"), ("/v1/leave?wait=soon", "")):
            self.assertEqual(b.get(path, method="POST", body=body).status, 400, path)
        self.assertEqual(b.daemon.wait(20), 0, b.daemon.tail())

    def with_app_that_is_told(self, take_notice, *flags):
        """a, and b whose app passes the notice of a drain to `take_notice`; keys of b that b has served."""
        def answer(headers, body):
            if "Ringside-Key" not in headers:
                take_notice(json.loads(body))
            return 200

        app = receiver(self, answer)
        a = self.cluster.add("a", app_command=ECHO)
        b = self.cluster.add("b", app_address=f"127.0.0.1:{app.server_port}", flags=["--drain-app-path", "/drain", *flags])
        self.cluster.start()
        self.cluster.wait_agreed()
        keys = [key for key in (f"room:{i} é" for i in range(20)) if a.owner(key) == "b"]
        for key in keys:
            self.assertEqual(a.get(route(key), method="POST", body=b"")["Ringside-Served-By"], "b")
        return a, b, keys

    def test_an_app_that_is_told_of_a_drain_keeps_its_keys_until_it_has_answered(self):
        notices, saved = [], threading.Event()
        self.addCleanup(saved.set)

        def take_notice(notice):
            notices.append(notice)
            saved.wait(20)

        a, b, keys = self.with_app_that_is_told(take_notice, "--drain-app-timeout", "20s")
        b.get("/v1/drain", method="POST")
        wait_until(lambda: notices, 5, "the app is told", [b.daemon])
        self.assertEqual((self.state(b), b.answers("/v1/readyz")), ("preparing", 503))
        self.assertEqual(a.get(route(keys[0]), method="POST", body=b"")["Ringside-Served-By"], "b")
        saved.set()
        wait_until(lambda: self.state(b) == "drained", 10, "b is drained", [b.daemon])
        self.assertEqual(a.get(route(keys[0]), method="POST", body=b"")["Ringside-Served-By"], "a")
        self.assertEqual(len(notices), 1)
        self.assertRegex(notices[0].pop("deadline"), r"^\d{4}-\d\d-\d\dT")
        self.assertEqual({**notices[0], "keys": sorted(unquote(key) for key in notices[0]["keys"])},
                         {"node": "b", "leaving": False, "complete": True, "keys": sorted(keys)})

    def test_an_app_that_does_not_answer_keeps_its_leaving_member_for_its_time_only(self):
        ended = threading.Event()
        self.addCleanup(ended.set)
        _, b, _ = self.with_app_that_is_told(lambda _: ended.wait(30), "--drain-app-timeout", "300ms")
        b.daemon.kill(signal.SIGTERM)
        self.assertEqual(b.daemon.wait(10), 0, b.daemon.tail())
        self.assert_logs(b.daemon, "app_not_prepared")

    def test_a_second_ctrl_c_ends_the_wait(self):
        a = self.cluster.add("a", app_command=ECHO)
        self.cluster.start()
        self.app_of = a
        thread, answers = self.in_background(a, route("k", "/slow/40"))
        a.daemon.kill(signal.SIGINT)
        wait_until(lambda: a.answers("/v1/livez") is None, 5, "a takes nothing new", [a.daemon])
        a.daemon.kill(signal.SIGINT)
        self.assertEqual(a.daemon.wait(10), 0, a.daemon.tail())
        thread.join()
        self.assertEqual(answers[0].json()["executed"], "maybe")

    def test_an_app_that_is_to_end_first_keeps_its_leaving_ringside(self):
        a, b = self.two("--drain-app-first", "true", "--app-health-interval", "100ms")
        b.daemon.kill(signal.SIGTERM)
        wait_until(lambda: self.state(b) == "finishing", 5, "b has told the others", [b.daemon])
        began = time.monotonic()
        wait_until(lambda: time.monotonic() - began > 1.5, 5, "b has had time to go", [b.daemon])
        self.assertEqual(b.get(route("any", "/echo"))["Ringside-Served-By"], "a")
        b.app.kill(signal.SIGTERM)
        self.assertEqual(b.daemon.wait(10), 0, b.daemon.tail())

    def test_the_verbs_show_how_far_it_is(self):
        a, b = self.two()
        address = f"127.0.0.1:{b.api_port}"
        code, out, err = run("drain", "--addr", address, "--timeout", "20s", timeout=20)
        self.assertEqual((code, out), (0, ""), err)
        self.assertRegex(err, r"^announcing: 0 requests at the app, \S+ left\n(.*\n)*drained: the app has no requests left")
        self.assertEqual(run("drain", "--addr", address, "--cancel")[:2], (0, "the node is back in the ring\n"))
        code, _, err = run("drain", "--addr", address, "--cancel")
        self.assertEqual(code, 1)
        self.assertIn("this node is not draining", err)
        self.assertEqual(run("drain", "--addr", address, "--timeout", "soon")[0], 2)
        code, out, err = run("leave", "--addr", address, "-o", "json", timeout=20)
        self.assertEqual(code, 0, err)
        self.assertIn('"leaving":true', out)
        self.assertEqual(b.daemon.wait(20), 0, b.daemon.tail())
        self.assertEqual(run("leave", "--addr", address)[0], 3)
        wait_until(lambda: {m["name"]: m["status"] for m in a.members()}["b"] == "leave", 5, "a knows", [a.daemon])

    def test_a_connection_made_at_the_last_moment_is_served_or_refused(self):
        """It is never reset with its request unread: until the listener closes, queued connections are accepted."""
        a = self.cluster.add("a", app_command=ECHO, flags=["--drain-notice", "0s"])
        self.cluster.start()
        a.daemon.kill(signal.SIGTERM)
        served = refused = 0
        while not refused:
            try:
                with socket.create_connection(("127.0.0.1", a.api_port), timeout=5) as client:
                    client.sendall(b"GET /v1/livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
                    self.assertTrue(client.recv(4096).startswith(b"HTTP/1.1 204"))
                    served += 1
            except ConnectionRefusedError:
                refused += 1
        self.assertEqual(a.daemon.wait(10), 0)


class Drained(ClusterTest):
    """GET /v1/drained, the preStop hook of an app. The app of b has one request until `go_on` is set."""

    def setUp(self):
        super().setUp()
        busy, self.go_on, self.telemetry = threading.Event(), threading.Event(), free_port()

        def answer(*_):
            busy.set()
            self.go_on.wait(3 * WAIT_SECONDS)
            return {}, b"done"

        self.b = self.cluster.add("b", app_address=App(self, answer).address,
                                  flags=["--listen-telemetry", f"127.0.0.1:{self.telemetry}", "--drain-notice", "0s"])
        self.cluster.start()
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(4))
        self.addCleanup(self.b.kill)
        self.addCleanup(self.go_on.set)
        self.request = self.pool.submit(self.b.get, route("k"), method="POST", timeout=3 * WAIT_SECONDS)
        self.assertTrue(busy.wait(WAIT_SECONDS))

    def hooks(self):
        return [self.pool.submit(fetch, port, "/v1/drained", timeout=2 * WAIT_SECONDS) for port in (self.telemetry, self.b.api_port)]

    def check_waiting(self, hooks):
        self.assertFalse(concurrent.futures.wait(hooks, timeout=0.5).done)

    def check_answered_after_the_request(self, begin_drain):
        hooks = self.hooks()
        self.check_waiting(hooks)  # Kubernetes starts the hooks of the app and of the sidecar at the same moment
        begin_drain()
        self.check_waiting(hooks)
        self.go_on.set()
        self.assertEqual([each.result().status for each in (self.request, *hooks)], [200, 204, 204])

    def test_it_returns_when_the_drain_is_over_and_at_once_afterwards(self):
        self.check_answered_after_the_request(lambda: self.b.get("/v1/drain", method="POST"))
        self.assertEqual([hook.result().status for hook in self.hooks()], [204, 204])

    def test_it_returns_before_a_stopping_member_exits(self):
        self.check_answered_after_the_request(lambda: self.b.daemon.kill(signal.SIGTERM))
        self.assertEqual(self.b.daemon.wait(WAIT_SECONDS), 0)

    def test_it_is_refused_when_the_drain_is_cancelled_and_starts_none_itself(self):
        idle = self.start_host("idle")  # one test for both, because each refusal takes 10 s
        self.cluster.wait_ready(idle)
        self.b.get("/v1/drain", method="POST")
        hooks = [*self.hooks(), self.pool.submit(idle.get, "/v1/drained", timeout=2 * WAIT_SECONDS)]
        self.check_waiting(hooks)
        self.b.get("/v1/drain", method="DELETE")
        self.assertEqual([hook.result().status for hook in hooks], [409] * 3)
        self.assertEqual((idle.ready(), metric(idle, "ringside_draining")), (True, 0))
