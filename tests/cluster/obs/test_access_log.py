"""What a daemon reports about each request: the access log and its formats, Server-Timing, traceparent. Requests enter at a,
whose app answers with the serving node; b logs in the common format.
"""
import json
import re
import signal
import socket
import shutil
import subprocess

import pytest

from keyed import WAIT_SECONDS
from senders import OwnMembers, call, send
from support import ECHO, ClusterTest, fetch, free_port, route, run, wait_until

CUT = b"POST /v1/route/user:1/x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\nonly"
TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
ROUTES = """routes:
  - {match: "/session", session: {header: X-Session}}
  - {match: "/cookie", key: "user-{cookie:sid}"}
  - {match: "/either", key: ["user-{query:user}", "user-{cookie:sid}"]}
  - {match: "/bearer", key: "user-{header:authorization ~ Bearer (.+)}"}
  - {match: "/api", key: "user-{header:X-Api-Key}"}
  - {match: "/second", key: "user-{json:/sid}"}
  - {match: "/json", key: "json-{json:/session_token}"}
  - {match: "/jwt", key: "jwt-{header:X-JWT-Assertion}"}
  - {match: "/plan", key: "plan-{header:X-Subscription-Key}"}
  - {match: "/chat", key: "chat-{json:/session}"}
  - {match: "/tenant", key: "{header:X-Tenant}"}
"""


class AccessLog(ClusterTest):
    def start(self, *flags):
        self.log = self.folder / "access.log"
        self.common = self.folder / "common.log"
        self.a = self.cluster.add("a", app_command=ECHO, flags=["--observability-access-log-file", self.log, *flags])
        self.b = self.cluster.add("b", app_command=ECHO, flags=["--observability-access-log-file", self.common,
                                                                "--observability-access-log-format", "common", *flags])
        self.cluster.start()
        self.cluster.wait_agreed()
        self.key_of = {self.a.owner(f"user:{n}"): f"user:{n}" for n in range(50)}

    def lines(self, path=None):
        return (path or self.log).read_text().splitlines()

    def line_of(self, target):
        found = []

        def there():
            found[:] = [each for each in map(json.loads, self.lines()) if each.get("target") == target]
            return found
        wait_until(there, 10, f"a line about {target}", [self.a.daemon])
        self.assertEqual(len(found), 1)
        return found[0]

    def test_probes_and_scrapes_of_the_telemetry_listener_have_no_line(self):
        port, self.log = free_port(), self.folder / "access.log"
        self.a = self.cluster.add("a", app_command=ECHO, flags=["--observability-access-log-file", self.log, "--workers", "1",
                                                                "--listen-telemetry", f"127.0.0.1:{port}"])
        self.cluster.start()
        for path in ("/livez", "/v1/livez", "/v1/readyz", "/v1/outboundz", "/metrics"):
            self.assertIn(fetch(port, path).status, (200, 204))
        self.a.get("/v1/members?last")
        self.line_of("/v1/members?last")
        self.assertEqual({json.loads(line)["listener"] for line in self.lines()}, {"api"})

    def test_a_line_for_each_request_of_a_client(self):
        self.start()
        far = route(self.key_of["b"], "/echo/far?x=1")
        answer = self.a.get(far, method="POST", body=b"hello", headers={"X-Request-Id": "id-1"})
        self.assertEqual(answer.status, 200)
        line = self.line_of(far)
        self.assertRegex(line.pop("ts"), r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$")
        self.assertGreater(line.pop("took_ms"), 0)
        self.assertEqual(line, {"listener": "api", "client": "127.0.0.1", "http": "1.1", "method": "POST",
                                "host": f"127.0.0.1:{self.a.api_port}", "target": far, "status": 200, "bytes_in": 5,
                                "bytes_out": len(answer.body), "owner": "b", "served_by": "b", "hops": 1, "attempts": 1,
                                "request_id": "id-1", "kind": "request", "key": self.key_of["b"]})
        self.assertEqual(self.b.get(route(self.key_of["b"], "/echo/near")).status, 200)
        pattern = r'127\.0\.0\.1 - user(:|%3A)\d+ \[\d\d/\w{3}/\d{4}:\d\d:\d\d:\d\d \+0000\] "GET /v1/route/\S+/echo/near HTTP/1\.1" 200 \d+'
        wait_until(lambda: any(re.fullmatch(pattern, each) for each in self.lines(self.common)), 10, "b's line", [self.b.daemon])
        self.assertFalse([each for each in self.lines(self.common) if "/echo/far" in each], "a peer is no client")

        self.a.get("/v1/members?x=2")
        self.assertEqual(self.line_of("/v1/members?x=2")["status"], 200)
        with socket.create_connection(("127.0.0.1", self.a.api_port), 10) as client:
            client.sendall(b"nonsense\r\n\r\n")
            self.assertIn(b"400 Bad Request", client.recv(4096))
        wait_until(lambda: any('"status":400' in each and '"method"' not in each for each in self.lines()), 10, "the 400",
                   [self.a.daemon])
        with socket.create_connection(("127.0.0.1", self.a.api_port), 10) as client:
            client.sendall(CUT)
        self.assertTrue(self.line_of("/v1/route/user:1/x")["cut"])
        if shutil.which("curl"):
            target = route(self.key_of["b"], "/echo/h2")
            subprocess.run(["curl", "-s", "--http2-prior-knowledge", f"http://127.0.0.1:{self.a.api_port}{target}"], check=True,
                           capture_output=True, timeout=30)
            line = self.line_of(target)
            self.assertEqual((line["http"], line["status"], line["served_by"]), ("2", 200, "b"))

    def test_sighup_starts_a_new_file_after_the_old_one_was_renamed(self):
        self.start()
        self.a.get("/v1/members?n=1")
        self.line_of("/v1/members?n=1")
        old = self.log.rename(self.folder / "access.log.1")
        self.a.get("/v1/members?n=2")
        wait_until(lambda: "?n=2" in old.read_text(), 10, "the old file is still written", [self.a.daemon])
        self.a.daemon.kill(signal.SIGHUP)
        wait_until(lambda: "logs_reopened" in self.a.daemon.log(), 10, "the signal is heard", [self.a.daemon])
        self.a.get("/v1/members?n=3")
        wait_until(self.log.exists, 10, "there is a new file", [self.a.daemon])
        self.line_of("/v1/members?n=3")
        self.assertNotIn("?n=3", old.read_text())

    def test_a_sample_leaves_requests_out(self):
        self.start("--observability-access-log-sample", "10%")
        for n in range(300):
            self.a.get(f"/v1/livez?n={n}")
            self.assertEqual(self.a.get("/v1/route/%zz").status, 400)  # its head was read: a line names it, or there is none
        self.a.daemon.stop()
        self.assertEqual([each for each in self.lines() if "method" not in json.loads(each)], [])
        logged = [each for each in self.lines() if "/v1/livez?n=" in each]
        self.assertTrue(5 <= len(logged) <= 75, len(logged))  # 30 expected, standard deviation 5.2

    def test_a_file_that_cannot_be_opened_is_named(self):
        (self.folder / "file").write_text("no folder")
        code, _, errors = run("agent", "--observability-access-log-file", self.folder / "file" / "log")
        self.assertEqual(code, 1)
        self.assertIn("observability.access_log.file", errors)
        self.assertIn("file/log", errors)

    def test_replies_contain_the_time_of_app_and_members(self):
        self.start("--observability-server-timing", "true")
        timing = self.a.get(route(self.key_of["b"], "/echo")).headers.get_all("Server-Timing")
        match = re.fullmatch(r'app;dur=([\d.]+), ringside;desc="b";dur=([\d.]+); ringside;desc="a";dur=([\d.]+)', "; ".join(timing))
        self.assertTrue(match, timing)
        app, b, a = map(float, match.groups())
        self.assertTrue(0 < app <= b <= a, timing)

    def test_a_trace_is_forwarded_or_created(self):
        self.start("--observability-traceparent", "make")

        def seen(**headers):
            said = self.a.get(route(self.key_of["b"], "/echo"), headers=headers).json()["headers"]
            return {name.lower(): value for name, value in said}.get("traceparent")
        self.assertEqual(seen(traceparent=TRACE), TRACE)
        made = {seen(), seen(), seen(traceparent="nonsense")}
        self.assertEqual(len(made), 3)
        for each in made:
            self.assertRegex(each, r"^00-[0-9a-f]{32}-[0-9a-f]{16}-00$")


class LoggingMembers(OwnMembers):
    """Each member has the routes and a log of its own."""
    routes = ROUTES

    def add(self, name, *flags):
        settings, ingress = self.folder / "routes.yaml", free_port()
        settings.write_text(self.routes)
        host = super().add(name, "-c", settings, "--listen-ingress", f"127.0.0.1:{ingress}", "--drain-notice", "0s",
                           "--observability-access-log-file", self.folder / f"{name}.access", *flags)
        host.ingress = ingress
        return host

    def final_log(self, host):
        """Stops the member, so that no line is still to come."""
        host.daemon.kill(signal.SIGTERM)
        self.assertEqual(host.daemon.wait(WAIT_SECONDS), 0)
        return (self.folder / f"{host.name}.access").read_text()

    def final_lines(self, host):
        return [json.loads(line) for line in self.final_log(host).splitlines()]

    def assert_lines(self, lines, key, fields, *rows):
        self.assertCountEqual([tuple(line.get(name) for name in fields.split()) for line in lines if line.get("key") == key], rows)


@pytest.mark.keyed
@pytest.mark.sanitized
class KeysInTheLog(LoggingMembers):
    def test_a_search_for_a_key_finds_its_request_each_attempt_of_its_message_and_its_alarm(self):
        a, b = self.start("ab")
        results = iter([200, 503, (200, {"Ringside-Alarm": "0s"}), 204])
        shop, order = self.key(a), self.key(b, lambda _: next(results))
        call(a, "POST", "/place", Ringside_Key=order)
        message, = self.send_from(shop, order, b"m", path="/pay")
        self.wait_states(shop)
        self.wait_states(order)
        fields = "kind target status message_id sender listener client"
        self.assert_lines(self.final_lines(b), order, fields, ("alarm", "/alarm", 204, None, None, None, None))
        self.assert_lines([line for line in self.final_lines(a) if not line["target"].startswith("/v1/")], order, fields,
                          ("request", "/place", 200, None, None, "api", "127.0.0.1"),
                          *(("message", "/pay", status, message, shop, None, None) for status in (503, 200)))

    def test_a_key_is_a_secret_by_the_name_of_its_source_or_by_another_route(self):
        a, = self.start()
        headers = {"Content-Type": "application/json", "X-JWT-Assertion": "secret", "X-Subscription-Key": "secret"}
        body = json.dumps({"sid": "secret", "session_token": "secret", "session": "7"}).encode()
        hidden = ["/second", "/json", "/jwt", "/plan"]
        for path in (*hidden, "/chat"):
            self.assertEqual(fetch(a.ingress, path, method="POST", body=body, headers=headers, timeout=WAIT_SECONDS).status, 200, path)
        lines = self.final_lines(a)
        self.assertCountEqual([line["target"] for line in lines if "key_hash" in line], hidden)
        self.assert_lines(lines, "chat-7", "target", ("/chat",))

    def test_the_target_of_a_call_of_the_api_has_no_secret_key(self):
        a, = self.start()
        for target in ("/v1/state/user-secret", "/v1/route/user-secret/cart?of=user-secret"):
            call(a, "GET", target)
        self.assertCountEqual([line["target"] for line in self.final_lines(a) if "key_hash" in line], ["/v1/state/-", "/v1/route/-/cart"])

    def test_any_bytes_of_a_key_stay_in_their_field(self):
        a, = self.start()
        for key in (b'a"\n\\', b"a\xff"):
            call(a, "GET", route(key))
        self.assertCountEqual([(line["key"], line.get("key_encoding")) for line in self.final_lines(a) if "key" in line],
                              [('a"\n\\', None), ("a%FF", "percent")])

    def test_the_common_format_has_the_key_as_the_user(self):
        a, = self.start("a", "--observability-access-log-format", "common")
        self.sent(send(a, key := 'a "b\n'))
        self.wait_states(key)
        fetch(a.ingress, "/cookie", headers={"Cookie": "sid=secret"}, timeout=WAIT_SECONDS)
        log = self.final_log(a)
        self.assertRegex(log, r'(?m)^- - a%20%22b%0A \[[^]]+\] "POST /in HTTP/[\d.]+" 200 \S+$')
        self.assertRegex(log, r'(?m)^127\.0\.0\.1 - - \[[^]]+\] "GET /cookie ')
