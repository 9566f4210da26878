"""Sessions that an app creates stay at the host where they began, while other hosts join, leave and return."""
import collections
import concurrent.futures
import contextlib
import http.server
import re
import signal
import socket
import socketserver
import threading

import pytest

from support import ClusterTest, fetch, free_port, metric, wait_until

pytestmark = pytest.mark.data_plane
ROUTES = """
routes:
  - {match: "/shop/**", session: {cookie: sid}}
  - {match: "/mcp/**", session: {header: Mcp-Session-Id}}
  - {match: "/**", session: cookie}
"""
WAIT_SECONDS = 20  # seconds: a bound, not an expectation


class App:
    """Creates a session for each request without a known one. Its ids are `NAME-NUMBER`. For other paths it counts requests."""

    def __init__(self, test, name):
        self.sessions, self.asked, self.counts = set(), [], collections.Counter()
        self.busy, self.go_on = threading.Event(), threading.Event()
        self.connections = []
        app = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def setup(self):
                super().setup()
                app.connections.append(self.request)

            def do_GET(self):
                app.asked.append(dict(self.headers))
                if self.path.endswith("/slow"):
                    app.busy.set()
                    app.go_on.wait(WAIT_SECONDS)
                cookie = re.search(r"sid=([^;]*)", self.headers.get("Cookie", ""))
                session = cookie[1] if cookie else self.headers.get("Mcp-Session-Id")
                known = session in app.sessions
                if not known:
                    session = f"{name}-{len(app.sessions)}"
                    app.sessions.add(session)
                body = f"{name} {'knows' if known else 'made'} {session}".encode()
                if self.path.startswith("/games"):
                    app.counts[self.path] += 1
                    body = f"{name} {app.counts[self.path]}".encode()
                self.send_response(200)
                if not known and self.path.startswith("/shop"):
                    self.send_header("Set-Cookie", f"sid={session}; Path=/shop")
                if not known and self.path.startswith("/mcp"):
                    self.send_header("Mcp-Session-Id", session)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def do_DELETE(self):
                self.send_response(204)
                self.end_headers()

            def log_message(self, *_):
                pass

        self.handler, self.port = Handler, 0
        self.listen()
        self.address = f"127.0.0.1:{self.port}"
        test.addCleanup(self.end)

    def listen(self):
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", self.port), self.handler)
        self.server.daemon_threads = True
        self.port = self.server.server_port
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def end(self):
        self.server.shutdown()
        self.server.server_close()
        self.sessions.clear()
        self.counts.clear()

    def disconnect(self):
        for connection in self.connections:
            with contextlib.suppress(OSError):  # it is closed already
                connection.shutdown(socket.SHUT_RDWR)


class Browser:
    """Stores the cookies that it gets."""

    def __init__(self, path="/shop/cart"):
        self.path, self.cookies = path, {}

    def visit(self, host, method="GET"):
        headers = {"Cookie": "; ".join(f"{name}={value}" for name, value in self.cookies.items())} if self.cookies else {}
        answer = fetch(host.ingress_port, self.path, method=method, headers=headers)
        for cookie in answer.headers.get_all("Set-Cookie", []):
            name, _, value = cookie.partition(";")[0].partition("=")
            self.cookies[name] = value
        return answer.status, answer.body.decode()


class Sessions(ClusterTest):
    def setUp(self):
        super().setUp()
        self.settings = self.folder / "ringside.yaml"
        self.settings.write_text(ROUTES, encoding="utf-8")
        self.apps = {}
        self.hosts = [self.add(name) for name in "abc"]
        self.cluster.start()
        self.cluster.wait_agreed()

    def add(self, name):
        self.apps[name] = App(self, name)
        host = self.cluster.add(name, app_address=self.apps[name].address)
        host.ingress_port = free_port()
        host.flags += ["-c", self.settings, "--listen-ingress", f"127.0.0.1:{host.ingress_port}", "--workers", "1",
                       "--forward-queue-per-key", "1", "--dev", "--drain-notice", "1s"]
        return host

    def restart_without_grace(self, host):
        """Afterwards the host leaves the ring as soon as its app is down."""
        host.kill()
        host.flags += ["--app-grace", "0s"]
        host.app_command = ["not started"]  # a host with an app of its own requires that app's health
        host.start_daemon()
        self.cluster.wait_ready(host)
        self.cluster.wait_agreed()

    def begin(self, count=30, path="/shop/cart"):
        """Browsers with a session each, and the app that has it."""
        browsers = [Browser(path) for _ in range(count)]
        homes = [browser.visit(self.hosts[number % 3])[1].split()[0] for number, browser in enumerate(browsers)]
        self.assertEqual(set(homes), {"a", "b", "c"})
        return list(zip(browsers, homes))

    def check(self, sessions, hosts):
        for browser, home in sessions:
            for host in hosts:
                status, text = browser.visit(host)
                self.assertEqual((status, text.split()[:2]), (200, [home, "knows"]), browser.cookies)

    def test_a_session_is_found_from_every_host_and_stays_when_others_join_and_return(self):
        sessions = self.begin()
        self.check(sessions, self.hosts)
        self.assertFalse([asked for app in self.apps.values() for asked in app.asked if "~" in asked.get("Cookie", "")])
        late = self.add("d")
        self.cluster.start([late])
        self.cluster.wait_agreed()
        self.check(sessions, [*self.hosts, late])
        late.daemon.kill(signal.SIGTERM)
        self.assertEqual(late.daemon.wait(), 0)
        self.check(sessions, self.hosts)

    def test_ids_in_a_header_and_apps_without_ids(self):
        marked = fetch(self.hosts[0].ingress_port, "/mcp/x")["Mcp-Session-Id"]
        for host in self.hosts:
            self.assertIn(b"knows", fetch(host.ingress_port, "/mcp/x", headers={"Mcp-Session-Id": marked}).body)
        browser = Browser("/else")
        home = browser.visit(self.hosts[0])[1].split()[0]
        self.assertEqual(list(browser.cookies), ["ringside_session"])
        for _ in range(3):
            self.assertEqual({browser.visit(host)[1].split()[0] for host in self.hosts}, {home})

    def test_a_drain_waits_for_sessions_and_new_ones_begin_elsewhere(self):
        sessions = self.begin()
        leaving = self.hosts[1]
        of_b = [browser for browser, home in sessions if home == "b"]
        leaving.daemon.kill(signal.SIGTERM)
        wait_until(lambda: leaving.get("/v1/drain").json()["state"] == "finishing", WAIT_SECONDS, "it has left the ring", [leaving.daemon])
        self.check(sessions, self.hosts)
        self.assertEqual(leaving.get("/v1/drain").json()["sessions"], len(of_b))
        self.assertEqual({Browser().visit(host)[1].split()[0] for host in self.hosts for _ in range(8)}, {"a", "c"})
        for browser in of_b:
            self.assertEqual(browser.visit(self.hosts[0], "DELETE")[0], 204)
        self.assertEqual(leaving.daemon.wait(), 0)

    def test_a_request_at_a_draining_host_that_vanishes_goes_to_another_host(self):
        a, b, _ = self.hosts
        browser = next(browser for browser, home in self.begin() if home == "b")
        self.assertEqual(b.get("/v1/drain", method="POST").status, 202)
        wait_until(lambda: not any(member["in_ring"] for member in a.members() if member["name"] == "b"), WAIT_SECONDS, "b has left", [a.daemon])
        cookie = {"Cookie": f"sid={browser.cookies['sid']}"}
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            self.apps["a"].go_on.set()
            self.apps["c"].go_on.set()
            answer = pool.submit(fetch, a.ingress_port, "/shop/slow", headers=cookie, timeout=2 * WAIT_SECONDS)
            self.assertTrue(self.apps["b"].busy.wait(WAIT_SECONDS))
            b.daemon.kill(signal.SIGSTOP)
            self.addCleanup(b.kill)
            self.assertIn(answer.result().body.split()[0], (b"a", b"c"))

    def test_sessions_leave_a_draining_host_before_its_next_app_is_up(self):
        a, b, _ = self.hosts
        self.restart_without_grace(b)
        browser = next(browser for browser, home in self.begin() if home == "b")
        self.assertEqual(b.get("/v1/drain", method="POST").status, 202)
        self.apps["b"].end()
        self.apps["b"].disconnect()
        wait_until(lambda: "app_down" in b.daemon.log(), WAIT_SECONDS, "b's app is down", [b.daemon])
        cookies, received = dict(browser.cookies), 'ringside_requests_total{path="received"}'

        def avoids_b():
            browser.cookies, before = dict(cookies), metric(b, received)
            return browser.visit(a)[0] == 200 and metric(b, received) == before

        wait_until(avoids_b, WAIT_SECONDS, "a no longer sends the session to b", [a.daemon])

    def test_users_of_a_dead_host_find_one_new_host_even_with_their_old_cookie(self):
        sessions = self.begin()
        self.hosts[1].kill()
        left = [self.hosts[0], self.hosts[2]]
        for browser, home in sessions:
            if home != "b":
                continue
            old = dict(browser.cookies)
            homes = set()
            for host in left * 2:
                browser.cookies = dict(old)
                homes.add(browser.visit(host)[1].split()[0])
            self.assertEqual(len(homes), 1, old)

    def test_users_whose_app_is_down_find_a_new_host_also_through_its_own_ringside(self):
        b = self.hosts[1]
        self.restart_without_grace(b)
        browser = next(browser for browser, home in self.begin() if home == "b")
        self.apps["b"].end()
        self.apps["b"].disconnect()
        wait_until(lambda: not any(member["in_ring"] for member in self.hosts[1].members() if member["name"] == "b"), 60,
                   "b has left the ring", [self.hosts[1].daemon])
        self.assertIn(browser.visit(b)[1].split()[0], ("a", "c"))

    def test_users_find_a_new_host_through_a_ringside_that_has_returned_without_its_app(self):
        """Behind a unix socket an app's restarts are not seen, so the marks of its sessions stay valid."""
        b, path = self.hosts[1], self.folder / "b.sock"
        server = socketserver.ThreadingUnixStreamServer(str(path), self.apps["b"].handler)
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        b.kill()
        b.app_address, b.app_command = f"unix:{path}", ["not started"]
        b.start_daemon()
        self.cluster.wait_ready(b)
        self.cluster.wait_agreed()
        browser = next(browser for browser, home in self.begin() if home == "b")
        b.kill()
        server.shutdown()
        server.server_close()
        earlier = len(b.daemon.log())
        b.start_daemon()
        wait_until(lambda: all(event in b.daemon.log()[earlier:] for event in ("app_not_up_yet", "serving")), WAIT_SECONDS, "b is back", [b.daemon])
        self.assertEqual(browser.visit(b)[0], 200)

    def test_a_request_that_cannot_reach_the_host_of_its_session_takes_a_detour(self):
        a, b, _ = self.hosts
        sessions = [(browser, home) for browser, home in self.begin() if home == "a"]
        for sender, receiver in (a, b), (b, a):
            self.assertLess(sender.get(f"/v1/faults/{receiver.peer}", method="PUT", body=b'{"drop": true}').status, 300)
        self.check(sessions, self.hosts)
        self.assertGreater(metric(b, "ringside_request_detours_total"), 0)
        a.kill()  # b cannot notice that by itself, and c refuses the detour
        self.assertEqual({browser.visit(b)[0] for browser, _ in sessions}, {200})

    def test_a_host_that_returns_without_its_sessions_takes_nobody_back(self):
        sessions = self.begin()
        dead = self.hosts[1]
        of_b = [browser for browser, home in sessions if home == "b"]
        cookies = [dict(browser.cookies) for browser in of_b]  # some clients never take a new one
        dead.daemon.kill(signal.SIGKILL)
        dead.daemon.wait()
        self.apps["b"].end()
        left = [self.hosts[0], self.hosts[2]]

        def homes(hosts):
            found = []
            for browser, old in zip(of_b, cookies):
                seen = set()
                for host in hosts:
                    browser.cookies = dict(old)
                    seen.add(browser.visit(host)[1].split()[0])
                self.assertEqual(len(seen), 1, old)
                found += seen
            return found
        new = homes(left * 2)
        self.apps["b"].listen()
        dead.start_daemon()
        self.cluster.wait_ready(dead)
        self.cluster.wait_agreed()
        self.assertEqual(homes([*self.hosts, *self.hosts]), new)

    def test_sessions_survive_a_restart_of_ringside_alone(self):
        sessions = self.begin()
        restarted = self.hosts[1]
        restarted.daemon.kill(signal.SIGKILL)
        restarted.daemon.wait()
        restarted.start_daemon()
        self.cluster.wait_ready(restarted)
        self.cluster.wait_agreed()
        self.check(sessions, self.hosts)

    def test_a_host_that_refuses_a_request_keeps_the_session(self):
        browser, home = next((browser, home) for browser, home in self.begin() if home == "b")
        slow = Browser("/shop/slow")
        slow.cookies = dict(browser.cookies)
        visitor = threading.Thread(target=slow.visit, args=[self.hosts[0]])
        visitor.start()
        self.assertTrue(self.apps[home].busy.wait(WAIT_SECONDS))
        self.assertEqual([browser.visit(host)[0] for host in self.hosts], [429] * 3)
        self.apps[home].go_on.set()
        visitor.join()
        self.check([(browser, home)], self.hosts)

    def test_forged_marks_reach_no_other_host_than_any_id_would(self):
        for value in ("x~aaaaaaaa", "x~", "x" * 4096, "x~k7q2mx4d~k7q2mx4d"):
            homes = {fetch(host.ingress_port, "/shop/x", headers={"Cookie": f"sid={value}"}).body.split()[0] for host in self.hosts}
            self.assertEqual(len(homes), 1, value)

    def test_the_metric_counts_active_sessions(self):
        sessions = self.begin()
        self.check(sessions, self.hosts[:1])
        self.assertEqual(sum(metric(host, "ringside_sessions") for host in self.hosts), len(sessions))
