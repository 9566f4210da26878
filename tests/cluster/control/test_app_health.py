"""The app's health decides whether its member owns keys: apps that die and return under load, stay away, or start late.

RINGSIDE_LOAD_RATE and RINGSIDE_LOAD_SECONDS run the first one at full size: 2000 and 20.
"""
import asyncio
import collections
import itertools
import json
import os
import signal
import socket
import socketserver
import sys
import threading
import time

from keyed import App
from support import ECHO, ROOT, ClusterTest, metric, route, run, wait_until

RATE = float(os.environ.get("RINGSIDE_LOAD_RATE", 300))
SECONDS = float(os.environ.get("RINGSIDE_LOAD_SECONDS", 4))
KEYS = [f"user:{i}" for i in range(60)]

# One thread, HTTP/1.0, five connections in its queue. usage: ... NAME PORT
ONE_CONNECTION = """
import http.server, sys, time
class App(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        time.sleep(float(self.path.removeprefix("/slow/")) if self.path.startswith("/slow/") else 0)
        self.send_response(200)
        self.end_headers()
http.server.HTTPServer(("127.0.0.1", int(sys.argv[2])), App).serve_forever()
"""
# An app that only accepts its own host name.
PARTICULAR = """
import http.server, sys
class App(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        known = self.headers["Host"] == "shop.example"
        self.send_response(200 if known else 400)
        self.end_headers()
        self.wfile.write(b"" if known else b"no site is called " + self.headers["Host"].encode())
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), App).serve_forever()
"""

Sent = collections.namedtuple("Sent", "id method began ended status served_by body")


class Load:
    """Requests at a fixed rate, GET and POST in turn, over kept connections to all entries. Each has an id."""

    def __init__(self, ports, rate, connections=64):
        self.ports, self.rate, self.connections = ports, rate, connections
        self.sent, self.stopping = [], False
        self.thread = threading.Thread(target=lambda: asyncio.run(self.run()), daemon=True)
        self.thread.start()

    async def run(self):
        self.numbers, self.first = itertools.count(), time.monotonic()
        await asyncio.gather(*(self.client(self.ports[i % len(self.ports)]) for i in range(self.connections)))

    async def client(self, port):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        while not self.stopping:
            number = next(self.numbers)
            await asyncio.sleep(self.first + number / self.rate - time.monotonic())
            method = "GET" if number % 2 == 0 else "POST"
            body = b"" if method == "GET" else b"Content-Length: 4\r\n"
            began = time.monotonic()
            writer.write(f"{method} {route(KEYS[number % len(KEYS)])} HTTP/1.1\r\nHost: localhost\r\nX-Id: {number}\r\n".encode()
                         + body + b"\r\n" + (b"" if method == "GET" else b"body"))
            head = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1").split("\r\n")
            fields = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in head[1:])}
            content = await reader.readexactly(int(fields.get("content-length", 0)))
            self.sent.append(Sent(str(number), method, began, time.monotonic(), int(head[0].split()[1]),
                                  fields.get("ringside-served-by"), content))
        writer.close()

    def stop(self):
        self.stopping = True
        self.thread.join(30)


def lives(journal):
    """What ran in each process of the app: a list of {id: [words]}."""
    all_lives = []
    with open(journal, encoding="ascii") as file:
        for line in file:
            word, request = line.split()[:2]
            if word == "start":
                all_lives.append(collections.defaultdict(list))
            else:
                all_lives[-1][request].append(word)
    return all_lives


class AppHealth(ClusterTest):
    def add(self, name, *flags):
        journal = self.cluster.folder / f"journal-{name}"
        host = self.cluster.add(name, app_command=[sys.executable, ROOT / "tests" / "apps" / "journal.py", journal],
                                flags=["--workers", "2", *flags])
        host.journal = journal
        return host

    def test_an_app_killed_and_restarted_under_load_fails_no_get_and_runs_nothing_twice(self):
        a, b = self.add("a", "--forward-in-flight", "8192"), self.add("b", "--forward-in-flight", "8192")
        self.cluster.start()
        self.cluster.wait_agreed()
        rings = {host.name: host.version_of_ring(size=2) for host in (a, b)}
        load = Load([a.api_port, b.api_port], RATE)
        wait_until(lambda: len(load.sent) > RATE * SECONDS / 3, 60, "a third of the load", [a.daemon, b.daemon])
        killed_at = time.monotonic()
        b.app.kill(signal.SIGKILL)
        b.app.wait()
        dead_at = time.monotonic()
        down = a.get("/v1/app").json()["state"], wait_until(
            lambda: metric(b, "ringside_app_waiting") > 0, 10, "requests wait for the app", [b.daemon])
        self.assertEqual(down[0], "up")
        b.start_app()
        back_at = time.monotonic()
        wait_until(lambda: metric(b, "ringside_app_waiting") == 0, 10, "nobody waits any more", [b.daemon])
        wait_until(lambda: time.monotonic() - back_at > SECONDS / 3, SECONDS + 10, "more load", [a.daemon, b.daemon])
        load.stop()

        journals = {host.name: lives(host.journal) for host in (a, b)}
        self.assertEqual([len(journals["a"]), len(journals["b"])], [1, 2])
        ran = collections.Counter()
        inside = set()  # started and not finished when the app died
        for life in itertools.chain(*journals.values()):
            ran.update(request for request, words in life.items() for word in words if word == "begin")
        for request, words in journals["b"][0].items():
            if words[-1] == "begin":
                inside.add(request)
        failed = [s for s in load.sent if s.status != 200]
        waited = [s for s in load.sent if s.began < back_at and s.ended > back_at]
        print(f"\n{len(load.sent)} requests, {len(load.sent) / (load.sent[-1].ended - load.first):.0f}/s; app away "
              f"{back_at - killed_at:.2f} s; {len(inside)} were inside it; {len(waited)} waited for it; "
              f"{len(failed)} failed: {collections.Counter((s.method, s.status) for s in failed)}")
        self.assertEqual([s for s in failed if s.method == "GET"], [])
        for sent in failed:
            self.assertEqual((sent.method, sent.status), ("POST", 502), sent)
            self.assertEqual(json.loads(sent.body)["executed"], "maybe", sent)
            # The guide promises that only requests inside the app fail. A busy daemon may take a second to notice its death.
            self.assertTrue(killed_at < sent.ended and sent.began < dead_at + 1, f"{sent}, killed at {killed_at}")
        for sent in load.sent:
            times = ran[sent.id]
            if sent.status == 200:
                allowed = (1, 2) if sent.method == "GET" and sent.id in inside else (1,)
                self.assertIn(times, allowed, sent)
            else:
                self.assertIn(times, (0, 1), sent)
        self.assertTrue(waited)
        self.assertEqual({host.name: host.ring()["version"] for host in (a, b)}, rings, "no key moved")

    def test_an_app_that_stays_away_gives_its_keys_to_the_next_owner_and_gets_them_back(self):
        a, b = self.add("a", "--app-grace", "1s"), self.add("b", "--app-grace", "1s")
        self.cluster.start()
        self.cluster.wait_agreed()
        keys = [key for key in KEYS if a.owner(key) == "b"]
        b.app.kill(signal.SIGKILL)
        b.app.wait()
        answers = []
        waiting = threading.Thread(target=lambda: answers.append(a.get(route(keys[0]), method="POST", body=b"x",
                                                                       headers={"X-Id": "one"})))
        waiting.start()
        wait_until(lambda: b.get("/v1/app").json()["state"] == "down", 10, "b gives its app up", [b.daemon])
        verdict = time.monotonic()
        wait_until(lambda: all(a.get(route(k))["Ringside-Served-By"] == "a" for k in keys), 10, "a answers for b", [a.daemon])
        moved_in = time.monotonic() - verdict
        # The guide promises that the keys move when app.grace ends. The margin is less than a suspicion of b would take (5 s).
        self.assertLess(moved_in, 4)
        waiting.join()
        self.assertEqual((answers[0].status, answers[0]["Ringside-Served-By"]), (200, "a"), answers[0])

        # b may have forwarded its requests before a knew.
        seen = {"b": ("alive", "down", False), "a": ("alive", "up", True)}
        wait_until(lambda: seen == {m["name"]: (m["status"], m["app"], m["in_ring"]) for m in a.members()}, 10, "a knows",
                   [a.daemon])
        unready = b.get("/v1/readyz")
        self.assertEqual((unready.status, unready["Ringside-Error"]), (503, "app_down"))
        self.assertIn(f"the app at {b.app_address} has been down since ", unready.json()["reasons"][0])
        self.assertEqual(b.answers("/v1/livez"), 204)
        self.assertEqual(b.get(route(keys[0]))["Ringside-Served-By"], "a")  # b still accepts requests
        _, listed, _ = run("members", "--addr", f"http://127.0.0.1:{a.api_port}")
        self.assertRegex(listed, r"(?m)^b +alive +down ")
        self.assert_logs(b.daemon, "app_down")

        b.start_app()
        wait_until(lambda: all(a.get(route(k))["Ringside-Served-By"] == "b" for k in keys), 10, "b answers again", [b.daemon])
        self.cluster.wait_agreed()
        print(f"\nkeys of the dead app answered by the next owner {moved_in:.2f} s after the verdict")

    def test_a_member_whose_app_starts_late_owns_no_keys_and_forwards_requests(self):
        a = self.add("a")
        b = self.cluster.add("b", app_command=ECHO)
        for host in (a, b):
            host.seeds = [a.peer, b.peer]
        a.start_app()
        a.start_daemon()
        b.start_daemon()  # its app has not started
        self.cluster.wait_ready(a)
        wait_until(lambda: b.answers("/v1/outboundz") == 204, 10, "b takes calls from its app", [b.daemon])
        wait_until(lambda: sorted((m["name"], m["status"], m["app"]) for m in b.members()) ==
                   [("a", "alive", "up"), ("b", "alive", "down")], 10, "b knows both", [b.daemon])
        for key in KEYS:
            self.assertEqual(b.get(route(key))["Ringside-Served-By"], "a")
        unready = b.get("/v1/readyz")
        self.assertEqual(unready.status, 503)
        self.assertIn("has not started yet", unready.json()["reasons"][0])
        b.start_app()
        self.cluster.wait_ready(b)
        self.cluster.wait_agreed()
        self.assertEqual({a.owner(key) for key in KEYS}, {"a", "b"})

    def test_an_app_that_answers_503_while_it_loads_gets_no_keys_and_keeps_them_after_a_later_503(self):
        status = 503
        app = App(self, lambda *_: ({}, b"", status))

        def checks(result):
            return metric(b, f'ringside_app_probes_total{{result="{result}"}}')

        a = self.add("a")
        self.cluster.start()
        b = self.cluster.add("b", flags=["--app-address", app.address, "--app-health-interval", "100ms", "--app-health-fail", "1"])
        b.seeds = [a.peer]
        b.start_daemon()
        wait_until(lambda: b.answers("/v1/outboundz") == 204, 10, "b has joined", [b.daemon])
        wait_until(lambda: checks("passed") + checks("failed") > 0, 20, "the app is checked", [b.daemon])
        self.assertFalse(b.ready())
        self.assertEqual({host.get(route(key))["Ringside-Served-By"] for key in KEYS for host in (a, b)}, {"a"})
        status = 404
        a.version_of_ring(size=2)
        status, passed = 503, checks("passed")  # an app that is up may be overloaded
        wait_until(lambda: checks("passed") > passed, 20, "the app passes another check", [b.daemon])
        self.assertTrue(b.ready())

    def test_an_app_that_hangs_loses_its_keys_and_gets_them_back(self):
        for name in "ab":
            self.cluster.add(name, app_command=ECHO)
        self.cluster.start()
        self.cluster.wait_agreed()
        a, b = self.cluster.hosts
        keys = [key for key in KEYS if a.owner(key) == "b"]
        b.app.kill(signal.SIGSTOP)
        stopped = time.monotonic()
        wait_until(lambda: all(a.owner(key) == "a" for key in keys), 30, "a owns the keys", [a.daemon, b.daemon])
        took = time.monotonic() - stopped
        print(f"\nthe keys of an app that hangs have moved after {took:.1f} s")
        # The defaults of app.health promise 9 s: three checks, each with an interval of 2 s and a timeout of 1 s. The rest is margin.
        self.assertLess(took, 15)
        self.assertIn("no response within 1s", b.get("/v1/app").json()["reason"])
        self.assertEqual({a.get(route(key))["Ringside-Served-By"] for key in keys}, {"a"})
        b.app.kill(signal.SIGCONT)
        wait_until(lambda: all(a.owner(key) == "b" for key in keys), 15, "b owns them again", [a.daemon, b.daemon])

    def test_an_app_with_one_connection_keeps_its_keys_during_a_long_request(self):
        app = self.cluster.folder / "one.py"
        app.write_text(ONE_CONNECTION)
        a = self.cluster.add("a", app_command=[sys.executable, app], flags=[  # it would count as hanging after half a second
            "--app-health-interval", "100ms", "--app-health-timeout", "100ms", "--app-grace", "200ms"])
        self.cluster.start()
        version = a.version_of_ring(size=1)
        answers = []
        asking = [threading.Thread(target=lambda path=path: answers.append(a.get(route("k", path), timeout=30).status))
                  for path in ("/slow/4", "/", "/")]
        for thread in asking:
            thread.start()
        for thread in asking:
            thread.join()
        self.assertEqual(answers, [200] * 3)
        self.assertEqual(a.ring()["version"], version)
        self.assertNotIn("app_restarting", a.daemon.log())

    def test_a_program_that_does_not_speak_http_is_not_an_app(self):
        with socket.create_server(("127.0.0.1", 0)) as other:
            def greet():
                while True:
                    connection, _ = other.accept()
                    with connection:
                        connection.sendall(b"SSH-2.0-OpenSSH_9.2\r\n")
            threading.Thread(target=greet, daemon=True).start()
            a = self.cluster.add("a", flags=["--app-port", other.getsockname()[1]])
            a.start_daemon()
            wait_until(lambda: "app_not_up_yet" in a.daemon.log(), 10, "it says that this is no app", [a.daemon])
            self.assert_logs(a.daemon, "malformed response")
            self.assertEqual((a.get("/v1/app").json()["state"], a.answers("/v1/readyz")), ("starting", 503))

    def test_apps_that_fail_at_their_root_or_never_answer_it_are_healthy(self):
        class HangUp(socketserver.BaseRequestHandler):
            def handle(self):
                self.request.recv(4096)

        class Silence(socketserver.BaseRequestHandler):  # as servers that only take WebSockets and a few paths
            def handle(self):
                while self.request.recv(4096):
                    pass

        for name, handler in (("a", HangUp), ("b", Silence)):
            server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler)
            self.addCleanup(server.server_close)
            self.addCleanup(server.shutdown)
            threading.Thread(target=server.serve_forever, daemon=True).start()
            self.cluster.add(name, flags=["--app-port", server.server_address[1], "--app-health-interval", "100ms"])
        self.cluster.start()
        probes = 'ringside_app_probes_total{result="passed"}'
        for host in self.cluster.hosts:
            wait_until(lambda host=host: metric(host, probes) > 50, 20, "probes for longer than 4 s", [host.daemon])
            self.assertEqual(host.get("/v1/app").json()["state"], "up")
            self.assertNotIn("app_restarting", host.daemon.log())

    def test_the_log_has_the_reason_why_a_health_check_failed(self):
        a = self.cluster.add("a", app_command=[sys.executable, "-c", PARTICULAR], flags=["--app-health-path", "/up"])
        a.start_app()
        a.start_daemon()
        wait_until(lambda: "GET /up returned 400: no site is called localhost" in a.daemon.log(), 10, "it says why", [a.daemon])
        self.assertIn("set app.origin", a.daemon.log())
        a.daemon.stop()
        a.flags += ["--app-origin", "https://shop.example"]
        a.start_daemon()
        self.cluster.wait_ready(a)

    def test_a_configured_health_page_decides(self):
        page = "/health"
        a = self.cluster.add("a", app_command=ECHO, flags=["--app-health-path", page, "--app-health-interval", "100ms"])
        self.cluster.start()
        self.assertEqual(a.get("/v1/app").json()["health"]["path"], page)
        self.assertGreater(metric(a, 'ringside_app_probes_total{result="passed"}'), 0)

    def test_a_health_check_times_out(self):
        for name, timeout in (("a", "5s"), ("b", "100ms")):
            self.cluster.add(name, app_command=ECHO, flags=["--app-health-path", "/slow/1", "--app-health-interval", "100ms",
                                                            "--app-health-timeout", timeout])
        for host in self.cluster.hosts:
            host.start_app()
            host.start_daemon()
        a, b = self.cluster.hosts
        self.cluster.wait_ready(a)
        wait_until(lambda: b.answers("/v1/livez"), 15, "b answers", [b.daemon])
        wait_until(lambda: metric(b, 'ringside_app_probes_total{result="failed"}') >= 3, 10, "b's app is too slow", [b.daemon])
        self.assertIn("no response within 100ms", json.dumps(b.get("/v1/app").json()))
        self.assertEqual(b.get("/readyz").status, 503)
