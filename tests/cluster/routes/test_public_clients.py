"""What a client cannot make the app believe, and what the app never sees of ringside's own business."""
import json
import socket
import subprocess
import sys

import pytest

from support import ROOT, ClusterTest, fetch, free_port, route, run, wait_until

sys.path.insert(0, str(ROOT / "tests" / "support"))
from recorder import Recorder  # noqa: E402

pytestmark = [pytest.mark.keyed, pytest.mark.sanitized]
WAIT_SECONDS = 20  # seconds: a bound, not an expectation
ALL_PATHS = '[{match: "/**", key: "{header:X-User}"}]'
USER = {"X-User": "u"}


class PublicClients(ClusterTest):
    """The app of `owner` records what it gets. `entry` has listen.ingress too, but neither an app nor a store."""

    def start(self, *flags, routes=ALL_PATHS):
        self.app = Recorder()
        self.addCleanup(self.app.close)
        self.owner = self.cluster.add("owner", app_address=f"127.0.0.1:{self.app.port}", flags=flags)
        self.entry = self.cluster.add("entry")
        for host in self.cluster.hosts:
            host.ingress_port = free_port()
            host.flags += ["--listen-ingress", f"127.0.0.1:{host.ingress_port}", "--routes", routes]
        self.cluster.start()
        wait_until(lambda: fetch(self.entry.api_port, route("k", "/ready")).status == 200, WAIT_SECONDS, "the entry reaches the app")
        self.app.reset()

    def raw(self, host, request):
        """The response to these bytes, which ask for the end of the connection."""
        with socket.create_connection(("127.0.0.1", host.ingress_port), WAIT_SECONDS) as connection:
            connection.sendall(request)
            return connection.makefile("rb").read()


class Headers(PublicClients):
    def test_no_spelling_of_a_header_of_ringside_reaches_the_app_in_a_head_or_in_trailers(self):
        self.start()
        for name in ("Ringside-State", "Ringside-App-Token", "X-Forwarded-For", "Dapr-Reentrancy-Id"):
            fields = "".join(f"{name.replace('-', sign)}: hello\r\n" for sign in "-!#$%&'*+.^_`|~") + "X.Mine: kept\r\n"
            for host in self.cluster.hosts:
                response = self.raw(host, ("POST / HTTP/1.1\r\nHost: a\r\nX-User: u\r\nConnection: close\r\n"
                                           f"Transfer-Encoding: chunked\r\n{fields}\r\n1\r\nx\r\n0\r\n{fields}\r\n").encode())
                self.assertIn(b" 200 ", response)
                message = self.app.taken()[-1]
                self.assertNotIn(b"hello", message.head + message.wire)
                self.assertEqual((message.head + message.wire).lower().count(b"x.mine: kept"), 2)


class TwoMeanings(PublicClients):
    ROUTES = """[{match: "/k/{k}/**", key: "{k}"}, {match: /query, key: "{query:id}"},
                 {match: /header, key: "{header:X-User}"}, {match: /cookie, key: "{cookie:id}"}, {match: /json, key: "{json:/id}"},
                 {match: "/**", on_missing_key: random}]"""

    def curl(self, path, *flags):
        """The body of the response over HTTP/2."""
        return subprocess.run(["curl", "-s", "--noproxy", "*", "--http2-prior-knowledge", "--path-as-is", *flags,
                               f"http://127.0.0.1:{self.entry.ingress_port}{path}"],
                              capture_output=True, check=True, timeout=WAIT_SECONDS).stdout

    def test_a_path_that_could_name_another_key_or_route_does_not_reach_the_app(self):
        self.start(routes=self.ROUTES)
        for path in ("/k/a/../b/page", "/k/a/%2e%2e/b", "/k/a/..;v/b", "/k/a%2Fb", "/k/a;v/page", "/x/../k/b", "/%6b/b", "/K/b", "/k//b",
                     "/header/", "http://shop/k/a/../b"):
            with self.subTest(path):
                answer = fetch(self.entry.ingress_port, path)
                self.assertEqual((answer.status, answer["Ringside-Error"]), (400, "bad_request"))
        self.assertIn(b"has the segment '..'", self.curl("/k/a/../b/page"))
        self.assertIn(b" 400 ", self.raw(self.entry, b"GET /k/a#/b HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"))
        self.assertEqual(self.app.taken(), [])
        code, out, _ = run("route", "--explain", "GET", "/k/a;v/page", "--routes", self.ROUTES)
        self.assertEqual(code, 1)
        self.assertIn("400 bad_request\nbecause   a server could read the request as GET /k/a/page, for another key", out)

    def test_a_key_that_the_app_could_read_differently_does_not_reach_it(self):
        self.start(routes=self.ROUTES)
        for path, fields, body in (("/query?id=a&id[]=b", "", ""), ("/query?id=a&x;id=b", "", ""),
                                   ("/header", "X-User: a\r\nX_User: b\r\n", ""),
                                   ("/header", "X-User: a\r\nConnection: X-User\r\n", ""),
                                   ("/cookie", "Cookie: x=1\r\nCookie: id=a\r\n", ""), ("/cookie", "Cookie: id=a; x=1, id=b\r\n", ""),
                                   ("/json", "", '{"id": "a", "ID": "b"}')):
            with self.subTest(path=path, fields=fields):
                head = f"POST {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n{fields}Content-Length: {len(body)}\r\n\r\n"
                self.assertIn(b"bad_key", self.raw(self.entry, (head + body).encode()))
        self.assertEqual(self.app.taken(), [])

    def test_a_request_with_one_meaning_reaches_the_app_as_it_was_sent(self):
        self.start(routes='[{match: "/docs/{name...}", key: "{name}"}, ' + self.ROUTES[1:])
        keys = {"/k/%61/x%2Fy//z;v": "a", "/docs/a%2Fb": "a/b", "/docs/a/b": "a/b", "/query?id=a&x=/../;y": "a"}
        for path in keys:
            self.assertEqual(fetch(self.entry.ingress_port, path).status, 200)
        self.curl("/cookie", "-H", "Cookie: x=1", "-H", "Cookie: id=a")  # HTTP/2 may split the field
        self.assertEqual(fetch(self.entry.api_port, route("a", "/x/../y")).status, 200)  # this key is not in the app's path
        self.assertEqual({message.target.decode(): message.values(b"ringside-key")[0].decode() for message in self.app.taken()},
                         {**keys, "/cookie": "a", "/x/../y": "a"})


class Callbacks(PublicClients):
    def with_store(self):
        return "--state-store", f"file:{self.folder}/state.db"

    def assert_refused(self, answer, option):
        self.assertEqual((answer.status, answer["Ringside-Error"]), (403, "reserved_path"), answer.body)
        self.assertIn(option, answer.json()["detail"])

    @pytest.mark.dapr
    def test_no_kind_of_route_serves_a_callback_whichever_host_is_the_entry(self):
        hooks = '[{url: "/hook", types: [app-down]}]'
        for kind in ('key: "{header:X-User}"', "on_missing_key: random", "session: cookie", "node: owner"):
            with self.subTest(kind):
                self.cluster.stop()
                self.setUp()
                self.start(*self.with_store(), "--drain-app-path", "/drain", "--events-webhooks", hooks, "--listen-dapr",
                           f"127.0.0.1:{free_port()}", routes=f'[{{match: "/**", {kind}}}]')
                for host in self.cluster.hosts:
                    for path, option in (("/alarm", "app.alarm_path"), ("/Alarm.json?x=1", "app.alarm_path"),
                                         ("http://shop/alarm", "app.alarm_path"), ("/drain/", "drain.app_path"),
                                         ("/hook", "events.webhooks"), ("/dapr/config", "listen.dapr"),
                                         ("/actors/Cart/7/method/Get", "listen.dapr")):
                        self.assert_refused(fetch(host.ingress_port, path, "POST", {**USER, "Dapr-Reentrancy-Id": "1"}), option)
                    for path in ("/alarms", "/alarm-clock", "/actors"):
                        self.assertEqual(fetch(host.ingress_port, path, "POST", USER).status, 200)
                self.assertEqual({message.target for message in self.app.taken() if message.method == b"POST"},
                                 {b"/alarms", b"/alarm-clock", b"/actors"})

    def test_http2_and_upgrades_are_refused_too(self):
        self.start(*self.with_store(), routes='[{match: "/**", key: k, upgrade: true}]')
        curl = subprocess.run(["curl", "-s", "--noproxy", "*", "--http2-prior-knowledge", "-XPOST",
                               f"http://127.0.0.1:{self.owner.ingress_port}/alarm"], capture_output=True, check=True, timeout=WAIT_SECONDS)
        self.assertIn(b"reserved_path", curl.stdout)
        self.assert_refused(fetch(self.entry.ingress_port, "/alarm", headers={"Connection": "upgrade", "Upgrade": "chat"}), "app.alarm_path")
        self.assertEqual(self.app.taken(), [])

    @pytest.mark.dapr
    def test_an_app_that_passes_a_path_on_cannot_reach_a_callback_and_the_real_alarm_does(self):
        dapr_port = free_port()
        self.start(*self.with_store(), "--app-id", "shop", "--listen-dapr", f"127.0.0.1:{dapr_port}")
        for path in (route("k", "/alarm"), "/v1/local/alarm", "/v1/nodes/owner/alarm"):
            self.assert_refused(self.owner.get(path, method="POST"), "app.alarm_path")
        self.assertIn(b"reserved_path", self.owner.get("/v1/scatter", method="POST", body=json.dumps({"path": "/alarm"})).body)
        for path in ("invoke/shop/method/alarm", "invoke/shop/method/actors/Cart/7/method/Get", "actors/Cart/7/method/remind/pay",
                     "actors/Cart/7/method/timer/tick"):
            answer = fetch(dapr_port, f"/v1.0/{path}", "PUT", {"Dapr-Reentrancy-Id": "1"})
            self.assertIn(b"only ringside may call", answer.body)

        def callbacks():
            return [message.target for message in self.app.taken() if message.target != b"/dapr/config"]
        self.assertEqual(callbacks(), [])
        self.owner.get("/v1/state/k", method="PUT", body=b"v", headers={"Ringside-Alarm": "0s"})
        wait_until(lambda: callbacks() == [b"/alarm"], WAIT_SECONDS, "the alarm has come")

    @pytest.mark.dapr
    def test_the_path_of_an_actor_cannot_have_a_parent_segment(self):
        dapr_port = free_port()
        self.start(*self.with_store(), "--listen-dapr", f"127.0.0.1:{dapr_port}")
        for path in ("7/method/a/../b", "7/method/%2e%2e", "../method/Get", "7/reminders/..", "7/timers/.."):
            answer = fetch(dapr_port, f"/v1.0/actors/Cart/{path}", "PUT")
            self.assertEqual((answer.status, b"segment" in answer.body), (400, True), path)

    @pytest.mark.dapr
    def test_a_client_that_chooses_its_key_cannot_take_the_turn_of_an_actor(self):
        self.start(*self.with_store(), "--listen-dapr", f"127.0.0.1:{free_port()}")
        for host in self.cluster.hosts:
            answer = fetch(host.ingress_port, "/page", "POST", {"X-User": "dapr/Cart/7", "Dapr-Reentrancy-Id": "1"})
            self.assertEqual((answer.status, answer["Ringside-Error"]), (400, "bad_key"))

    def test_without_a_store_the_path_of_alarms_is_an_ordinary_one(self):
        self.start()
        self.assertEqual(fetch(self.owner.ingress_port, "/alarm", "POST", USER).status, 200)

    def test_a_callback_at_the_root_leaves_the_home_page_and_all_other_paths(self):
        self.start(*self.with_store(), "--app-alarm-path", "/")
        self.assert_refused(fetch(self.owner.ingress_port, "/", "POST", USER), "app.alarm_path")
        for method, path in (("GET", "/"), ("POST", "/cart")):
            self.assertEqual(fetch(self.owner.ingress_port, path, method, USER).status, 200)

    def test_a_reload_opens_no_callback_and_refuses_a_route_that_names_one(self):
        settings, port = self.folder / "ringside.yaml", free_port()
        settings.write_text("routes: [{match: /cart, key: k}]")
        host = self.start_host("a", "-c", settings, *self.with_store(), "--listen-ingress", f"127.0.0.1:{port}")
        settings.write_text('routes: [{match: "/**", key: k}]')
        self.assertEqual(run("reload", "--addr", host.api_address)[0], 0)
        wait_until(lambda: fetch(port, "/alarm", "POST").status != 404, WAIT_SECONDS, "the new route is in force")
        self.assert_refused(fetch(port, "/alarm", "POST"), "app.alarm_path")
        settings.write_text("routes: [{match: /alarm, key: k}]")
        code, out, err = run("reload", "--addr", host.api_address)
        self.assertNotEqual(code, 0)
        self.assertIn("route 1 (/alarm) can never serve a request: only ringside may call the app at /alarm (app.alarm_path)", out + err)

    def test_ringside_route_explains_the_refusal(self):
        code, out, _ = run("route", "POST", "/alarm", "-H", "X-User: u", "--routes", ALL_PATHS, *self.with_store())
        self.assertEqual(code, 1)
        self.assertIn("403 reserved_path\nbecause   only ringside may call the app at /alarm (app.alarm_path)", out)


class Marks(PublicClients):
    ROUTES = """[{match: "/shop/**", session: {cookie: sid}}, {match: "/basket/**", session: {cookie: sid}},
                 {match: "/mcp", session: {header: Mcp-Session-Id}}, {match: "/rooms/{room}", key: "{room}"},
                 {match: "/mine", key: "{cookie:sid}"}, {match: "/pictures/**", on_missing_key: random},
                 {match: "/node", node: owner}, {match: "/**", session: {own_cookie: host}}]"""
    PATHS = ("/shop/cart", "/mcp", "/rooms/tea", "/mine", "/pictures/logo.png", "/node", "/about")

    def test_the_app_sees_no_mark_on_any_route(self):
        self.start(routes=self.ROUTES)
        headers = {"Cookie": "sid=7~k7q2mx4d; host=8~k7q2mx4d; ringside_session=9~k7q2mx4d; theme=dark", "Mcp-Session-Id": "6~k7q2mx4d"}
        for host in self.cluster.hosts:
            for path in self.PATHS:
                self.assertEqual(fetch(host.ingress_port, path, headers=headers).status, 200)
                message = self.app.taken()[-1]
                self.assertEqual((message.values(b"Cookie"), message.values(b"Mcp-Session-Id")), ([b"sid=7; theme=dark"], [b"6"]))
                self.assertNotIn(b"k7q2mx4d", message.head)

    def test_an_id_that_the_app_sets_on_any_route_gets_one_mark_and_a_repeated_id_keeps_its_own(self):
        self.start(routes=self.ROUTES)
        self.app.reset(b"HTTP/1.1 204 No Content\r\nSet-Cookie: sid=7; Path=/\r\nMcp-Session-Id: 6\r\n\r\n")
        for host in self.cluster.hosts:
            mark = fetch(host.ingress_port, "/shop/cart")["Set-Cookie"].removeprefix("sid=7~")[:8]
            for path in self.PATHS:
                answer = fetch(host.ingress_port, path, headers={"Cookie": "sid=forgotten~k7q2mx4d"})
                self.assertEqual((answer["Set-Cookie"], answer["Mcp-Session-Id"]), (f"sid=7~{mark}; Path=/", f"6~{mark}"), path)
                answer = fetch(host.ingress_port, path, headers={"Cookie": "sid=7~k7q2mx4d"})
                self.assertEqual(answer["Set-Cookie"], f"sid=7~{mark if path == '/shop/cart' else 'k7q2mx4d'}; Path=/", path)


class OwnCookie(PublicClients):
    def test_it_is_secure_if_a_trusted_balancer_says_that_the_client_spoke_tls(self):
        self.start("--ingress-trusted", "127.0.0.1", routes='[{match: "/**", session: cookie}]')
        for name, value, secure in (("X-Forwarded-Proto", "https", True), ("X-Forwarded-Proto", "HTTPS, http", True),
                                    ("X-Forwarded-Proto", "http", False), ("Forwarded", 'for=192.0.2.1;proto="https"', True),
                                    ("Forwarded", "for=192.0.2.1;proto=http, for=192.0.2.2;proto=https", False)):
            self.assertEqual("; Secure" in fetch(self.owner.ingress_port, "/", headers={name: value})["Set-Cookie"], secure, value)
            self.assertNotIn("; Secure", fetch(self.entry.ingress_port, "/", headers={name: value})["Set-Cookie"])  # it trusts nobody

    def test_secure_and_partitioned_can_be_configured(self):
        self.start(routes='[{match: "/**", session: {own_cookie: "host; SameSite=None; Secure; Partitioned"}}]')
        self.assertRegex(fetch(self.entry.ingress_port, "/")["Set-Cookie"], "; SameSite=None; HttpOnly; Secure; Partitioned$")
