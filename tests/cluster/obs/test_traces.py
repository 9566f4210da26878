"""Spans that members send by OTLP: their contents, sampling, the links of alarms, the settings, and receivers that fail."""
import contextlib
import http.client
import itertools
import secrets
import signal
import socket
import ssl
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from keyed import WAIT_SECONDS, App, state
from store_case import FileTest, ServerTest, StoreTest, keys_of, logged
from support import ROOT, fetch, free_port, metric, route, run

sys.path.insert(0, str(ROOT / "tests" / "support"))
from otlp import Receiver  # noqa: E402

pytestmark = pytest.mark.keyed
CALLER = "b7ad6b7169203331"  # the id of a caller's span
QUEUE_BYTES = 4 << 20


def traceparent(trace, sampled=True):
    return {"traceparent": f"00-{trace}-{CALLER}-{sampled:02}"}


def new_trace():
    return secrets.token_hex(16)


def spans_total(host, result):
    return metric(host, f'ringside_spans_total{{result="{result}"}}')


class Tracing(StoreTest):
    """Members that send to self.receiver. Their app answers with the traceparent that it got, and follows the request's headers:
    X-Status is its status, X-Alarm its Ringside-Alarm, X-Hold makes it wait for self.released, and X-Break cuts its body short."""

    def setUp(self):
        self.receiver = self.enterContext(Receiver())
        super().setUp()
        self.held, self.released = [], threading.Event()  # held: the keys of requests, or "post"
        self.addCleanup(self.released.set)
        self.app = App(self, self.answer)
        self.alarms = {}  # the trace of each, by key

    def tearDown(self):
        self.assertEqual(self.receiver.flaws(), [])

    def hold(self, what):
        self.held.append(what)
        self.released.wait()

    def answer(self, _method, headers, _body):
        if "Ringside-Alarm" in headers:
            self.alarms[headers["Ringside-Key"]] = headers["traceparent"].split("-")[1]
        if "X-Hold" in headers:
            self.hold(headers["Ringside-Key"])
        if "X-Break" in headers:
            return b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhalf"
        fields = {"Ringside-Alarm": headers["X-Alarm"]} if "X-Alarm" in headers else {}
        return fields, headers.get("traceparent", "").encode(), int(headers.get("X-Status", 200))

    def member(self, name, *flags, **variables):
        """Adds a member. The names of the variables lack their OTEL_."""
        environment = {f"OTEL_{name}": str(value) for name, value in {"EXPORTER_OTLP_ENDPOINT": self.receiver.url, **variables}.items()}
        return self.add(name, None, *flags, app_address=self.app.address, environment=environment)

    def start_members(self, names, *flags, **variables):
        hosts = [self.member(name, *flags, **variables) for name in names]
        self.start()
        return hosts

    def ask(self, host, key, method="GET", path="/", **headers):
        return host.get(route(key, path), method=method, timeout=WAIT_SECONDS,
                        headers={name.replace("_", "-"): value for name, value in headers.items()})

    def request_span(self, trace, host):
        [span] = self.wait(lambda: [span for span in self.receiver.of_trace(trace) if span.is_request and span.member == host.name],
                           f"the span of {host.name} in the trace {trace}")
        return span

    def warm_up(self, host, key):
        """The first request of a key waits for its value, and perhaps for an owner that has just started."""
        self.ask(host, key, **traceparent(new_trace(), sampled=False))

    def wait_traces(self, traces, *hosts):
        for trace, host in itertools.product(traces, hosts):
            self.request_span(trace, host)

    def steps(self, span):
        return [step.name for step in self.receiver.children(span)]

    def stop(self, *hosts):
        """A test that expects no further spans stops the members first, so that they send what they have."""
        for host in hosts:
            host.daemon.kill(signal.SIGTERM)
        self.assertEqual([host.daemon.wait(WAIT_SECONDS) for host in hosts], [0] * len(hosts))


class Spans(Tracing, FileTest):
    def setUp(self):
        super().setUp()
        self.receiver.start()

    def test_each_member_continues_the_trace_of_the_caller(self):
        a, b = self.start_members("ab")
        [key], trace = keys_of(b, 1), new_trace()
        self.warm_up(a, key)
        answer = self.ask(a, key, path="/cart?password=planted", X_Request_Id="r1", **traceparent(trace))
        at_entry, at_owner = self.request_span(trace, a), self.request_span(trace, b)
        self.assertEqual((self.steps(at_entry), self.steps(at_owner)), (["forward"], ["app"]))
        [forward], [app] = self.receiver.children(at_entry), self.receiver.children(at_owner)
        self.assertEqual((at_entry.parent, at_owner.parent, answer.body.decode()), (CALLER, forward.id, f"00-{trace}-{app.id}-01"))
        self.assertEqual(forward.attributes["ringside.member"], "b")
        for span in (at_entry, at_owner):
            self.assertEqual((span.name, span.kind, span.is_error, span.resource["service.name"]), ("GET", "SERVER", False, "ringside"))
            self.assertEqual(span.attributes, {"http.request.method": "GET", "url.path": "/cart", "http.response.status_code": 200,
                                               "ringside.key": key, "ringside.request_id": "r1"})
        self.assertEqual({post.path for post in self.receiver.posts}, {"/v1/traces"})
        self.wait(lambda: spans_total(a, "sent") == 2, "a counts its spans")

    def test_a_request_that_waits_for_a_full_app_has_a_span_for_that(self):
        [a], trace = self.start_members("a", "--app-max-concurrency", "1", "--forward-queue-wait", "1m"), new_trace()
        self.warm_up(a, "other")
        with ThreadPoolExecutor() as pool:
            pool.submit(self.ask, a, "one", X_Hold="1")
            self.wait(lambda: self.held, "the app is full")
            pool.submit(self.ask, a, "other", **traceparent(trace))
            self.wait(lambda: metric(a, "ringside_app_queue"), "the other request waits")
            self.released.set()
        self.assertEqual(self.steps(self.request_span(trace, a)), ["wait for app", "app"])

    def test_a_change_by_the_api_has_a_span_for_its_commit_at_the_owner(self):
        a, b = self.start_members("ab")
        [key] = keys_of(b, 1)
        self.warm_up(a, key)
        for method, body, steps in (("PUT", b"v" * 500_000, ["wait for body", "commit", "response"]), ("GET", None, ["response"]),
                                    ("DELETE", None, ["commit", "response"])):
            with self.subTest(method):
                trace = new_trace()
                self.assertLess(state(a, key, method, body, **traceparent(trace)).status, 300)
                self.assertEqual([self.steps(self.request_span(trace, host)) for host in (a, b)], [["forward"], steps])

    def test_a_span_tells_how_its_request_failed(self):
        [a] = self.start_members("a")
        cases = [({"X-Status": "404"}, 404, None, False), ({"X-Status": "503"}, 503, "503", True), ({"X-Break": "1"}, 200, "aborted", True),
                 ({"X-Hold": "1", "Ringside-Timeout": "1s"}, 504, "timeout", True), ({"X-Hold": "1"}, None, "client_left", False)]
        traces = [new_trace() for _ in cases]
        for trace, (headers, status, *_) in zip(traces, cases):
            self.warm_up(a, trace)
            head = "".join(f"{name}: {value}\r\n" for name, value in {**headers, **traceparent(trace)}.items())
            with socket.create_connection(("127.0.0.1", a.api_port), timeout=WAIT_SECONDS) as client:
                client.sendall(f"GET {route(trace)} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{head}\r\n".encode())
                if status:
                    with contextlib.suppress(ConnectionResetError):
                        client.makefile("rb").read()
                else:
                    self.wait(lambda: trace in self.held, "the request is at the app")
        self.wait(lambda: metric(a, "ringside_client_connections") == 1, "the daemon knows that the client has left")
        self.released.set()
        for trace, (headers, *expected) in zip(traces, cases):
            with self.subTest(headers):
                span = self.request_span(trace, a)
                self.assertEqual([*map(span.attributes.get, ("http.response.status_code", "error.type")), span.is_error], expected)

    def test_a_key_that_is_no_utf_8_or_is_truncated_does_not_spoil_its_batch(self):
        """A receiver refuses the whole body if one string in it is invalid."""
        [a] = self.start_members("a")
        shown = {b"\xffkey": "%FFkey", b"\xed\xa0\x80": "%ED%A0%80", "é" * 200: "é" * 128, "x" + "é" * 200: "x" + "é" * 127}
        traces = {key: new_trace() for key in shown}
        for key, trace in traces.items():
            self.assertEqual(self.ask(a, key, path="/caf%E9", X_Request_Id="\xfe", **traceparent(trace)).status, 200)
        for key, trace in traces.items():
            attributes = self.request_span(trace, a).attributes
            self.assertEqual((attributes["ringside.key"], attributes["url.path"]), (shown[key], "/caf%E9"))

    def test_the_key_and_the_path_of_a_session_are_in_no_span(self):
        port = free_port()
        [a] = self.start_members("a", "--listen-ingress", f"127.0.0.1:{port}", "--routes", '[{match: "/**", session: cookie}]')
        cookie, trace = fetch(port, "/")["Set-Cookie"].partition(";")[0], new_trace()
        self.assertEqual(fetch(port, "/", headers={"Cookie": cookie, **traceparent(trace)}).status, 200)
        self.assertEqual(sorted(self.request_span(trace, a).attributes),
                         ["http.request.method", "http.response.status_code", "ringside.request_id"])

    def test_by_default_the_caller_decides_and_a_request_without_one_is_traced(self):
        a, b = self.start_members("ab")
        [key], unsampled = keys_of(b, 1), traceparent(new_trace(), sampled=False)
        self.assertEqual(self.ask(a, key, **unsampled).body.decode(), unsampled["traceparent"])
        no_callers = [{}, {}, {"traceparent": "nonsense"}, traceparent("0" * 32)]
        traces = [self.ask(a, key, **headers).body.decode().split("-")[1] for headers in no_callers]
        self.wait_traces(traces, a, b)
        self.stop(a, b)
        self.assertEqual(sorted(span.trace for span in self.receiver.spans if span.is_request), sorted(traces * 2))
        self.assertEqual(sorted(span.trace for span in self.receiver.spans if not span.parent), sorted(set(traces)))

    def test_the_requests_of_a_scatter_are_in_the_trace_of_its_caller(self):
        host = self.member("c")
        self.start([host])
        trace = "5c" * 16
        reply = host.get("/v1/scatter", method="POST", headers={"traceparent": f"00-{trace}-{'1' * 16}-01"},
                         body='{"path": "/", "keys": ["k"]}')
        self.assertEqual(reply.status, 200)
        self.wait_traces([trace], host)

    def test_the_sampler_decides_as_its_name_says(self):
        # Whether a request is traced: with a sampled caller, with an unsampled one, and without one.
        samplers = {("always_on", ""): [True, True, True], ("always_off", ""): [False, False, False],
                    ("parentbased_always_off", ""): [True, False, False], ("traceidratio", "0"): [False, False, False],
                    ("traceidratio", "1"): [True, True, True], ("parentbased_traceidratio", "0"): [True, False, False]}
        hosts = [self.member(f"m{number}", TRACES_SAMPLER=name, TRACES_SAMPLER_ARG=ratio) for number, (name, ratio) in enumerate(samplers)]
        self.start()
        for host in hosts:
            for number, headers in enumerate([traceparent(new_trace()), traceparent(new_trace(), sampled=False), {}]):
                self.ask(host, keys_of(host, 1)[0], X_Request_Id=f"{host.name}-{number}", **headers)

        def traced():
            return {span.attributes["ringside.request_id"] for span in self.receiver.spans if span.is_request}

        expected = {f"{host.name}-{number}" for host, row in zip(hosts, samplers.values()) for number in range(3) if row[number]}
        self.wait(lambda: traced() >= expected, "the spans of the sampled requests")
        self.stop(*hosts)
        self.assertEqual(traced(), expected)

    def test_a_ratio_gives_that_share_of_whole_traces(self):
        """As the second member, a follows the flag of the first, and b decides again by the id of the trace."""
        a, b = (self.member(name, TRACES_SAMPLER=sampler, TRACES_SAMPLER_ARG="0.25")
                for name, sampler in (("a", "parentbased_traceidratio"), ("b", "traceidratio")))
        self.start()
        ways = [(a, *keys_of(b, 1)), (b, *keys_of(a, 1))]
        at_app = [self.ask(entry, key).body.decode().split("-") for entry, key in ways * 150]
        sampled = {trace for _, trace, _, flags in at_app if flags == "01"}
        self.assertAlmostEqual(len(sampled), 75, delta=45)  # six standard deviations
        self.wait_traces(sampled, a, b)
        self.stop(a, b)
        self.assertEqual({span.trace for span in self.receiver.spans}, sampled)

    def test_a_member_sends_its_last_spans_when_it_is_stopped(self):
        [a], trace = self.start_members("a"), new_trace()
        state(a, "k", **traceparent(trace))
        self.stop(a)
        self.wait_traces([trace], a)  # the receiver may still be decoding
        self.assertEqual([span.trace for span in self.receiver.spans], [trace])


class AlarmLinks:
    def test_an_alarm_is_linked_to_the_request_that_set_it_also_at_the_next_owner(self):
        self.receiver.start()
        a, b = self.start_members("ab")
        by_response, by_put, replaced, unsampled = keys = keys_of(b, 4)
        traces = {key: new_trace() for key in keys}
        self.ask(a, by_response, "POST", X_Alarm="1h", **traceparent(traces[by_response]))
        self.ask(a, by_response, "POST")
        state(a, by_put, "PUT", b"1", Ringside_Alarm="1h", **traceparent(traces[by_put]))
        state(a, by_put, "PUT", b"2")
        for key in (replaced, unsampled):
            self.ask(a, key, "POST", X_Alarm="2h")
            self.ask(a, key, "POST", X_Alarm="1h", **traceparent(traces[key], sampled=key != unsampled))
        expected = {key: [] if key == unsampled else [(traces[key], self.request_span(traces[key], b).id)] for key in keys}
        b.kill()
        self.execute("UPDATE ringside_state SET alarm = 1 WHERE alarm > 0")  # the hour has passed

        self.wait(lambda: len(self.alarms) == len(keys), "the app gets the alarms")
        alarms = [self.request_span(self.alarms[key], a) for key in keys]
        self.assertEqual({span.attributes["ringside.key"]: span.links for span in alarms}, expected)
        self.assertEqual({(span.name, span.kind, span.parent) for span in alarms}, {("alarm", "CONSUMER", "")})
        self.assertFalse({span.trace for span in alarms} & set(traces.values()))

    def test_an_alarm_is_linked_at_the_owner_that_has_the_key_in_memory(self):
        self.receiver.start()
        [a], trace = self.start_members("a"), new_trace()
        self.ask(a, "k", "POST", X_Alarm="1ms", **traceparent(trace))
        self.wait(lambda: self.alarms, "the app gets the alarm")
        self.assertEqual(self.request_span(self.alarms["k"], a).links, [(trace, self.request_span(trace, a).id)])


class AlarmLinksInFile(AlarmLinks, Tracing, FileTest):
    pass


class AlarmLinksInPostgres(AlarmLinks, Tracing, ServerTest):
    pass


class Settings(Tracing, FileTest):
    def test_the_receiver_gets_the_headers_and_nobody_else_does(self):
        self.receiver.start().answer = lambda: 200 if self.receiver.posts else 503  # so that a failure is logged
        [a] = self.start_members("a", "--observability-log-level", "trace",
                                 EXPORTER_OTLP_TRACES_ENDPOINT=f"{self.receiver.url}/own?token=planted-in-the-query",
                                 EXPORTER_OTLP_HEADERS="X-General=planted", SERVICE_NAME="shop",
                                 EXPORTER_OTLP_TRACES_HEADERS="Authorization=Basic%20planted==, X-Team = a%2Cb+c",
                                 RESOURCE_ATTRIBUTES="service.name=other,service.instance.id=pod-1,team=a%20b")
        self.ask(a, "k")
        self.assert_logs(a.daemon, "traces_back")
        post = self.receiver.posts[-1]
        self.assertEqual((post.path, post.headers["Authorization"], post.headers["X-Team"], post.headers["X-General"]),
                         ("/own?token=planted-in-the-query", "Basic planted==", "a,b+c", None))
        self.assertLessEqual({"service.name": "shop", "service.instance.id": "pod-1", "team": "a b"}.items(),
                             self.receiver.spans[0].resource.items())
        bundle = self.folder / "bundle.tar"
        self.assertEqual(run("debug", "bundle", "--file", bundle, "--addr", a.api_address, timeout=WAIT_SECONDS)[0], 0)
        self.assertIn(b"traces_failed", bundle.read_bytes())
        self.assertNotIn(b"planted", bundle.read_bytes())
        self.assertNotIn("planted", a.daemon.log())

    def test_a_receiver_at_https_gets_spans_only_if_its_certificate_is_trusted_and_has_its_name(self):
        for words in (["ca"], ["node", "localhost"]):
            self.assertEqual(run("cert", *words, "--folder", self.folder)[0], 0)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.folder / "localhost.pem", self.folder / "localhost-key.pem")
        port, trust = self.receiver.start(tls).port, {"EXPORTER_OTLP_CERTIFICATE": self.folder / "ca.pem"}
        good, *bad = [self.member("good", EXPORTER_OTLP_ENDPOINT=f"https://localhost:{port}/base/", **trust),
                      self.member("other-name", EXPORTER_OTLP_ENDPOINT=f"https://127.0.0.1:{port}", **trust),
                      self.member("no-ca", EXPORTER_OTLP_ENDPOINT=f"https://localhost:{port}")]
        self.start()
        for host in (good, *bad):
            self.ask(host, keys_of(host, 1)[0])
        self.wait(lambda: spans_total(good, "sent"), "the spans are sent")
        for host in bad:
            self.wait_logged(host, "traces_failed", "OTEL_EXPORTER_OTLP_CERTIFICATE")
        self.assertEqual(({span.member for span in self.receiver.spans}, self.receiver.posts[0].path), ({"good"}, "/base/v1/traces"))

    def test_a_failed_tls_handshake_is_logged_with_its_cause(self):
        handshake_failure = bytes([21, 3, 3, 0, 2, 2, 40])  # an alert, RFC 8446 6
        cases = {"plain": (b"HTTP/1.1 400 Bad Request\r\n\r\n", "use http://"), "closes": (b"", "closed the connection during"),
                 "refuses": (handshake_failure, "refused the TLS connection")}
        servers = [self.enterContext(socket.create_server(("127.0.0.1", 0))) for _ in cases]
        hosts = [self.member(name, EXPORTER_OTLP_ENDPOINT=f"https://127.0.0.1:{server.getsockname()[1]}") for name, server in zip(cases, servers)]
        self.start()
        for host, server, (reply, cause) in zip(hosts, servers, cases.values()):
            with self.subTest(host.name):
                self.ask(host, keys_of(host, 1)[0])
                server.settimeout(WAIT_SECONDS)
                with server.accept()[0] as connection:
                    connection.sendall(reply)
                    connection.shutdown(socket.SHUT_WR)
                    self.assert_logs(host.daemon, "traces_failed")
                self.assertIn(cause, logged(host, "traces_failed")[0])

    def test_a_setting_that_cannot_be_followed_ends_the_traces_and_not_the_daemon(self):
        self.receiver.start()
        warned = {"EXPORTER_OTLP_PROTOCOL": "grpc", "EXPORTER_OTLP_CLIENT_CERTIFICATE": "client.pem", "TRACES_SAMPLER": "jaeger_remote",
                  "EXPORTER_OTLP_TRACES_ENDPOINT": "collector:4318", "EXPORTER_OTLP_HEADERS": "Authorization=planted%0D%0AX:1"}
        settings = {**warned, "SDK_DISABLED": "true", "TRACES_EXPORTER": "none"}
        hosts = {name: self.member(name.lower(), **{name: value}) for name, value in settings.items()}
        self.start()
        for host in hosts.values():
            caller = traceparent(new_trace())
            self.assertEqual(self.ask(host, "k", **caller).body.decode(), caller["traceparent"])
        self.stop(*hosts.values())
        self.assertEqual(self.receiver.posts, [])
        for name, host in hosts.items():
            with self.subTest(name):
                self.assertEqual([f"OTEL_{name}" in line for line in logged(host, "traces_off")], [True] * (name in warned))
                self.assertNotIn("planted", host.daemon.log())


class FailingReceivers(Tracing, FileTest):
    """A read of /v1/state has exactly one span, so two posts never share the spans of one."""

    def test_spans_are_kept_while_the_receiver_is_away_or_busy_and_are_sent_once(self):
        [a], trace = self.start_members("a"), new_trace()
        state(a, "k", **traceparent(trace))
        self.assert_logs(a.daemon, "traces_failed")
        self.receiver.answer = lambda: 200 if self.receiver.posts else 429
        self.receiver.start()
        self.assert_logs(a.daemon, "traces_back")
        self.stop(a)
        self.assertEqual(([post.status for post in self.receiver.posts], len(self.receiver.of_trace(trace))), ([429, 200], 1))
        self.assertEqual(len(logged(a, "traces_failed")), 1)

    def test_the_export_obeys_retry_after(self):
        times = []
        busy = App(self, lambda *_: times.append(time.monotonic()) or ({"Retry-After": 4}, b"", 429))
        [a] = self.start_members("a", EXPORTER_OTLP_TRACES_ENDPOINT=f"http://{busy.address}/")
        state(a, "k")
        self.wait(lambda: len(times) >= 2, "the spans are sent again")
        self.assertGreaterEqual(times[1] - times[0], 3.99)

    def test_spans_that_the_receiver_refuses_are_counted_and_not_sent_again(self):
        self.receiver.start().answer = lambda: 200 if self.receiver.posts else 400
        [a], trace = self.start_members("a"), new_trace()
        state(a, "k")
        self.wait_logged(a, "traces_failed", "400")
        state(a, "k", **traceparent(trace))
        self.wait(lambda: spans_total(a, "sent"), "later spans are sent")
        self.assertEqual([spans_total(a, result) for result in ("sent", "refused", "dropped")], [1, 1, 0])
        self.assertEqual({span.trace for span in self.receiver.spans}, {trace})

        self.receiver.reply.partial_success.rejected_spans = 1
        self.receiver.reply.partial_success.error_message = "over the quota"
        state(a, "k")
        self.wait_logged(a, "spans_refused", "over the quota")
        self.assertEqual([spans_total(a, result) for result in ("sent", "refused")], [1, 2])

    def test_requests_go_on_while_the_receiver_hangs_and_their_spans_are_dropped(self):
        self.receiver.start().answer = lambda: self.hold("post") or 200
        [a] = self.start_members("a", EXPORTER_OTLP_TIMEOUT=3_600_000)
        state(a, "k")
        self.wait(lambda: self.held, "the receiver hangs")
        client = http.client.HTTPConnection("127.0.0.1", a.api_port, timeout=WAIT_SECONDS)
        self.addCleanup(client.close)
        requests, key = 0, "%FF" * 256  # the key makes the spans large
        while not spans_total(a, "dropped"):
            self.assertLess(requests * len(key), 2 * QUEUE_BYTES, "the queue has no limit")
            for _ in range(100):
                client.request("GET", f"/v1/state/{key}")
                self.assertEqual((answer := client.getresponse()).status, 404, answer.read())
                requests += 1
        self.released.set()
        self.wait(lambda: spans_total(a, "sent") + spans_total(a, "dropped") == 1 + requests, "each span is sent or dropped")
        self.assertEqual(len(self.receiver.spans), spans_total(a, "sent"))
        self.assertAlmostEqual(sum(post.size for post in self.receiver.posts) / QUEUE_BYTES, 1, delta=0.1)  # all that it has kept
        state(a, "k", **traceparent(trace := new_trace()))
        self.request_span(trace, a)

    def test_a_post_that_gets_no_answer_in_time_is_repeated(self):
        self.receiver.start().answer = lambda: self.hold("post") or 503
        [a] = self.start_members("a", EXPORTER_OTLP_TIMEOUT=200)
        state(a, "k")
        self.wait(lambda: len(self.held) > 1, "the second post")
        self.wait_logged(a, "traces_failed", "OTEL_EXPORTER_OTLP_TIMEOUT")

    def test_a_receiver_that_hangs_does_not_keep_a_member_from_stopping(self):
        self.receiver.start().answer = lambda: self.hold("post") or 503
        [a] = self.start_members("a", EXPORTER_OTLP_TIMEOUT=3_600_000)
        state(a, "k")
        self.wait(lambda: self.held, "the receiver hangs")
        state(a, "k")
        self.stop(a)
