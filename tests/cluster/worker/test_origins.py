"""Origins: what ringside's own requests tell the app (decisions/0118)."""
import http.server
import json

import pytest

from keyed import state
from senders import OwnMembers, call, send
from stores import store_of
from support import free_port, serve

NAMES = ("Host", "X-Forwarded-Host", "X-Forwarded-Proto", "Origin", "Sec-Fetch-Site", "Ringside-Internal")


def site_of(headers):
    """Each header with all its values, so that a duplicate shows."""
    return {name: headers.get_all(name) for name in NAMES}


def site(origin, **other):
    scheme, _, host = origin.partition("://")
    values = dict(zip(NAMES, (host, host, scheme, origin, "same-origin", "1")))
    return {name: [other.get(name.replace("-", "_"), value)] for name, value in values.items()}


class OwnRequests(OwnMembers):
    def test_jobs_and_alarms_have_the_origin_of_the_member_that_serves_them(self):
        self.a = self.add("a")
        b = self.add("b", "--app-origin", "http://shop.example:8080")
        self.restart(self.a, b)
        for owner, other, origin in ((self.a, b, "https://localhost"), (b, self.a, "http://shop.example:8080")):
            key = self.key(owner)
            self.send_from(self.key(other), key, b"m")
            self.wait_value(key, b"m")
            self.sent(send(other, key, b""))
            state(other, key, "PUT", b"m", Ringside_Alarm="0s")
            self.wait(lambda key=key: len(self.apps.requests[key]) == 3, "two jobs and the alarm have come")
            self.assertEqual([site_of(each.headers) for each in self.apps.requests[key]], [site(origin)] * 3)

    def test_the_origin_defaults_to_a_name_of_the_ingress(self):
        for number, (flags, origin) in enumerate((
                (["--ingress-hosts", "*.shop.example,Shop.Example,other.example"], "https://shop.example"),
                (["--ingress-hosts", "*.shop.example"], "https://www.shop.example"),
                (["--ingress-hosts", "shop.example", "--app-origin", "https://localhost"], "https://localhost"))):
            with self.subTest(flags):
                self.a = self.add(f"m{number}", "--listen-ingress", f"127.0.0.1:{free_port()}", *flags, store=f"file:{self.folder}/{number}.db")
                self.a.start_daemon()
                self.cluster.wait_ready(self.a)
                self.sent(send(self.a, key := self.key()))
                self.wait_value(key, b"m")
                self.assertEqual(site_of(self.apps.requests[key][0].headers), site(origin))

    @pytest.mark.dapr
    def test_health_checks_webhooks_drain_notices_and_calls_for_dapr_have_it_too(self):
        seen = {}

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                seen[self.path] = site_of(self.headers)
                self.send_response(200)
                self.end_headers()
                self.wfile.write(b"{}")

            do_POST = do_GET

        a = self.cluster.add("a", app_address=serve(self, Handler), checks_health=True, flags=[
            "--app-origin", "https://shop.example", "--app-health-path", "/up", "--drain-app-path", "/drain", "--state-store", store_of(self.folder),
            "--events-webhooks", '[{url: "/hook"}]', "--listen-dapr", f"127.0.0.1:{free_port()}"])
        self.restart(a, self.add("b", "--listen-dapr", f"127.0.0.1:{free_port()}"))
        a.get("/v1/drain", method="POST")
        expected = dict.fromkeys(("/up", "/hook", "/drain", "/dapr/config"), site("https://shop.example"))
        self.wait(lambda: seen.keys() == expected.keys(), "all of them have come")
        self.assertEqual(seen, expected)

    def test_an_app_that_registers_itself_can_name_its_origin(self):
        self.start()
        answer = call(self.a, "PUT", "/v1/app", json.dumps({"address": self.a.app_address, "origin": "https://shop.example"}))
        self.assertEqual(answer.json().get("origin"), "https://shop.example", answer.body)
