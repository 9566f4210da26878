"""The API in Chromium under a host name. Over plain HTTP, the browser sends such an origin no Sec-Fetch-* headers."""
import unittest

from test_page import MISSING, Page
from keyed import App, state
from support import ClusterTest, route


class Tab(Page):
    FLAGS = ("--host-resolver-rules=MAP * 127.0.0.1", "--no-proxy-server")

    def visit(self, url):
        self.browser.get(url)


@unittest.skipIf(MISSING, f"not installed: {', '.join(MISSING)}")
class ForeignPages(ClusterTest):
    def setUp(self):
        super().setUp()
        self.requests = []
        app = App(self, lambda method, headers, body: self.requests.append(headers["Ringside-Key"]) or ({}, b""))
        self.host = self.cluster.add("ring-a", app_address=app.address, flags=["--state-store", f"file:{self.folder}/state.db"])
        self.cluster.start()
        self.api = f"http://ring-a:{self.host.api_port}"

    def test_another_site_cannot_reach_the_app_but_the_operator_can_use_the_api(self):
        page = "".join(f'<{tag} src="{self.api}{route(f"{tag}-{policy}")}" referrerpolicy="{policy}"></{tag}>'
                       for tag in ("img", "script", "iframe") for policy in ("origin", "no-referrer"))
        site = App(self, lambda *_: ({"Content-Type": "text/html"}, f"<title>other</title>{page}".encode()))
        tab = Tab(self, f"http://{site.address.replace('127.0.0.1', 'other.example')}/")  # returns when all have loaded or failed
        self.assertEqual((tab.browser.title, self.requests), ("other", []))

        tab.visit(f"{self.api}/v1/members")
        self.assertIn('"members"', tab.text("body"))
        tab.visit(f"{self.api}/ui")
        tab.shows("body", "Connected to ring-a")

    def test_a_stored_page_runs_no_script(self):
        page = b"<title>stored</title><script>document.title = 'ran'</script>"
        self.assertEqual(state(self.host, "page", "PUT", page, Content_Type="text/html").status, 204)
        self.assertEqual(Tab(self, f"{self.api}/v1/state/page").browser.title, "stored")
